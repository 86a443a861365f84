//! Other owners' shards that are known to lack writes, because hints had no room or an exchange did not finish.
//!
//! These *gaps* are compared as soon as the owner replies again, ahead of the regular rounds. Until then there is one
//! copy fewer than an operator who restarts the next node assumes, so `gtstore hints` and `gtstore health` report them.
//!
//! Gaps are kept in memory only. After a restart the other comparisons find them.

use super::exchange::{Exchange, may_begin};
use crate::env::Env;
use crate::limits::COMPARE_RETRY_MS;
use gtstore_protocol::limits::COMPARE_PLACES_MAX;
use gtstore_protocol::types::{Epoch, Instant, NodeId, Shard};
use std::collections::{BTreeMap, BTreeSet};

/// The pause between two exchanges with one owner. It leaves the regular rounds a turn, however many hints are dropped.
const AGAIN_MS: u64 = 2 * COMPARE_RETRY_MS;

#[derive(Debug, Default)]
pub(super) struct Gaps {
    /// Each owner with a shard in which it lacks writes. This node shares each of those shards by the table of `epoch`.
    lacking: BTreeSet<(NodeId, Shard)>,
    epoch: Epoch,
    again_at: BTreeMap<NodeId, Instant>,
}

impl Gaps {
    pub(super) fn add(&mut self, owner: NodeId, shard: Shard) {
        self.lacking.insert((owner, shard));
    }

    /// The next exchange, with an owner that replies.
    pub(super) fn next(&mut self, env: &Env) -> Option<Exchange> {
        let view = &env.base.view;
        if std::mem::replace(&mut self.epoch, view.epoch()) != view.epoch() {
            self.lacking.retain(|&(owner, shard)| view.shares(shard, owner));
        }
        // An eventual shard that is still being streamed is compared when it has arrived. A strong shard is compared at
        // once, because its move cannot finish until the copies are equal.
        let has_arrived =
            |&(owner, shard): &(NodeId, Shard)| shard.0.is_strong() || !view.is_arriving(shard, owner);
        let is_due = |owner: NodeId| self.again_at.get(&owner).is_none_or(|&at| at <= env.now());
        let mut owners = self.lacking.iter().copied().filter(has_arrived).map(|entry| entry.0);
        let peer = owners.find(|&owner| may_begin(owner, env) && is_due(owner))?;
        let taken: Vec<_> = self.of(peer).filter(has_arrived).take(COMPARE_PLACES_MAX).collect();
        for entry in &taken {
            self.lacking.remove(entry);
        }
        let places = taken.iter().filter(|entry| view.owns(entry.1)).map(|entry| view.place(entry.1));
        Some(Exchange::new(peer, places.collect()))
    }

    /// Notes the end of an exchange. The shards that it did not finish are gaps.
    pub(super) fn ended(&mut self, exchange: &Exchange, now: Instant) {
        let mut pause_ms = AGAIN_MS;
        let unfinished = exchange.unfinished();
        if !unfinished.is_empty() {
            unfinished.into_keys().for_each(|shard| self.add(exchange.peer, shard));
            // The table may have changed during the exchange, so force the gaps to be checked against it again.
            self.epoch = Epoch(0);
            // Each exchange that fails takes a turn. Two full owners would otherwise take all turns between them.
            let owners = BTreeSet::from_iter(self.lacking.iter().map(|entry| entry.0));
            pause_ms += (owners.len() as u64 - 1) * COMPARE_RETRY_MS;
        }
        self.again_at.insert(exchange.peer, now.after_ms(pause_ms));
    }

    /// Lets the next exchange with any owner begin at once.
    pub(super) fn end_pauses(&mut self) {
        self.again_at.clear();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.lacking.is_empty()
    }

    pub(super) fn of(&self, owner: NodeId) -> impl Iterator<Item = (NodeId, Shard)> {
        self.lacking.range((owner, Shard::default())..).copied().take_while(move |entry| entry.0 == owner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::{KeyspaceId, SectorId};
    use gtstore_protocol::wire::peer::Place;

    #[test]
    fn owners_whose_exchanges_always_fail_leave_turns_to_other_comparisons() {
        let place = Place { keyspace: KeyspaceId::FIRST_STRONG, sector: SectorId(0), conf_epoch: Epoch(1) };
        for count in 1..=4 {
            let (mut gaps, mut free_turns) = (Gaps::default(), 0);
            (1..=count).for_each(|owner| gaps.add(NodeId(owner), place.shard()));
            for now in (0..60).map(|turn| Instant(0).after_ms(turn * COMPARE_RETRY_MS)) {
                let is_due = |owner: &NodeId| gaps.again_at.get(owner).is_none_or(|&at| at <= now);
                match (1..=count).map(NodeId).find(is_due) {
                    Some(owner) => gaps.ended(&Exchange::new(owner, vec![place]), now),
                    None => free_turns += 1,
                }
            }
            assert_eq!((free_turns, gaps.again_at.len()), (60 / (count + 1), count as usize));
        }
    }
}
