//! Copies of other owners that lack writes for which hints had no room.
//!
//! An owner that misses a write is owed it, as a rule. Where nobody has room for the hint, the owner that
//! coordinated the write notes the sector instead, and compares its own copy with the other one's as soon as
//! that node answers again, before the rounds come to it: until then there is one copy less than an operator
//! thinks who restarts the next node. [`HintStatus`] and `gtstore health` tell of it.
//!
//! What is noted is in memory alone, as the count of what was dropped is. The rounds are there for the rest.
//!
//! [`HintStatus`]: crate::wire::client::HintStatus

use super::{Exchange, Purpose};
use crate::limits::{COMPARE_PLACES_MAX, COMPARE_RETRY_MS};
use crate::node::Node;
use crate::types::{Epoch, Instant, NodeId, Now, Shard};
use std::collections::{BTreeMap, BTreeSet};

/// How long after an exchange with an owner the next one is begun, in milliseconds. Longer than there is a pause
/// after it: the rounds get their turn between the two, however much is dropped meanwhile.
const AGAIN_MS: u64 = 2 * COMPARE_RETRY_MS;

/// Which copies lack something, as far as this node knows.
#[derive(Debug, Default)]
pub(super) struct Dropped {
    /// By owner; every place is one of this node's own as well, by the table of that epoch.
    lacking: BTreeSet<(NodeId, Shard)>,
    epoch: Epoch,
    /// When owners are asked again.
    again: BTreeMap<NodeId, Instant>,
}

impl Dropped {
    pub(super) fn is_empty(&self) -> bool {
        self.lacking.is_empty()
    }
}

impl Node {
    /// Another owner will not get a write of this place as a hint.
    pub(in crate::node) fn note_lacking(&mut self, owner: NodeId, at: Shard) {
        let is_first = self.anti_entropy.dropped.is_empty();
        self.anti_entropy.dropped.lacking.insert((owner, at));
        if is_first {
            self.compare_in(COMPARE_RETRY_MS);
        }
    }

    /// How many copies of an owner are known to lack something, those being compared among them.
    pub(in crate::node) fn copies_lacking(&self, owner: NodeId) -> usize {
        let is_its = |exchange: &&Exchange| exchange.purpose == Purpose::Dropped && exchange.peer == owner;
        let in_hand = self.anti_entropy.exchange.as_ref().filter(is_its);
        self.anti_entropy
            .dropped
            .lacking
            .range((owner, Shard::default())..)
            .take_while(|entry| entry.0 == owner)
            .count()
            + in_hand.map_or(0, |exchange| exchange.unfinished().len())
    }

    /// The next exchange that brings an owner what it lacks: with one that answers.
    pub(super) fn next_dropped(&mut self, now: Now) -> Option<Exchange> {
        let epoch = self.table()?.epoch;
        if self.anti_entropy.dropped.epoch != epoch {
            let mut lacking = std::mem::take(&mut self.anti_entropy.dropped.lacking);
            lacking.retain(|&(owner, at)| self.shares(at, owner));
            self.anti_entropy.dropped.lacking = lacking;
            self.anti_entropy.dropped.epoch = epoch;
        }
        let Dropped { lacking, again, .. } = &self.anti_entropy.dropped;
        // What a copy on its way lacks is sent to it, or else brought when all of it has arrived.
        let has_arrived = |&&(owner, (_, sector)): &&(NodeId, Shard)| {
            self.table().is_some_and(|table| !table.sector(sector).is_arriving(owner))
        };
        let is_due = |owner: NodeId| again.get(&owner).is_none_or(|&at| at <= now.mono);
        let mut owners = lacking.iter().filter(has_arrived).map(|entry| entry.0);
        let peer = owners.find(|&owner| self.can_compare(owner) && is_due(owner))?;
        let next =
            lacking.range((peer, Shard::default())..).take_while(|entry| entry.0 == peer).filter(has_arrived);
        let taken: Vec<(NodeId, Shard)> = next.take(COMPARE_PLACES_MAX).copied().collect();
        for entry in &taken {
            self.anti_entropy.dropped.lacking.remove(entry);
        }
        let places = taken.iter().filter_map(|&(_, at)| Some(self.sources(at)?.place)).collect();
        Some(Exchange::new(peer, places, Purpose::Dropped))
    }

    /// Whether another node owns a place beside this one.
    fn shares(&self, at: Shard, owner: NodeId) -> bool {
        self.sources(at).is_some_and(|sources| sources.others.contains(&owner))
    }

    /// An exchange for what an owner lacks has ended, well or not: what it has not come to the end of is still
    /// lacking.
    pub(super) fn note_brought(&mut self, now: Now, exchange: &Exchange) {
        let dropped = &mut self.anti_entropy.dropped;
        dropped.again.insert(exchange.peer, now.mono.after_ms(AGAIN_MS));
        let left = exchange.unfinished();
        if !left.is_empty() {
            // The table may have changed since it was begun.
            dropped.epoch = Epoch(0);
            dropped.lacking.extend(left.into_keys().map(|at| (exchange.peer, at)));
        }
    }
}
