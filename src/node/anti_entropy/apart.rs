//! Owners that this node has been apart from: each may lack what was written meanwhile.
//!
//! As a rule hints bring that. But there may have been no room for them, and who knew of it may have been started
//! again since, or have left the cluster. So all that two nodes share is compared as soon as they hear each other
//! again, before the rounds come to it; after a start that is every other node. Until then `gtstore health` is not
//! well: who restarts the next node counts on this one.

use super::{Exchange, Purpose};
use crate::limits::COMPARE_PLACES_MAX;
use crate::node::Node;
use crate::ring::Sector;
use crate::types::{Health, NodeId, Now, SectorId, Shard};
use std::collections::BTreeMap;

/// By owner, the first place that has not been compared with its copy since.
#[derive(Debug, Default)]
pub(super) struct Apart(BTreeMap<NodeId, Shard>);

impl Apart {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl Node {
    /// This node begins, with what it had when it ended.
    pub(in crate::node) fn note_absence(&mut self) {
        let others = self.table().map(|table| table.present().map(|(id, _)| id).collect::<Vec<_>>());
        let me = self.me();
        self.anti_entropy.apart = Apart(
            others.into_iter().flatten().filter(|&id| id != me).map(|id| (id, Shard::default())).collect(),
        );
    }

    /// Another node answers after a time in which it did not.
    pub(in crate::node) fn note_return(&mut self, owner: NodeId) {
        // What is being compared with it was asked for before.
        if self.anti_entropy.exchange.as_ref().is_some_and(|exchange| exchange.peer == owner) {
            self.end_exchange(self.now);
        }
        self.anti_entropy.apart.0.insert(owner, Shard::default());
        self.compare_in(0);
    }

    /// How many sectors this node shares with others that are there again, and that it is yet to be compared with.
    pub(in crate::node) fn sectors_apart(&self) -> usize {
        let is_there = |owner: &NodeId| self.peers.health(*owner) <= Health::Suspected;
        let there: Vec<NodeId> = self.anti_entropy.apart.0.keys().copied().filter(is_there).collect();
        // Asked with every answer to a probe; and those that are dead stay here.
        let Some(table) = self.table().filter(|_| !there.is_empty()) else { return 0 };
        let (me, n) = (self.me(), usize::from(u8::MAX));
        let is_shared = |sector: &&Sector| {
            sector.nodes(n).any(|node| node == me) && sector.nodes(n).any(|node| there.contains(&node))
        };
        table.sectors.iter().filter(is_shared).count()
    }

    /// An owner that is there again, and has been handed what is kept for it here: all the less differs then.
    pub(super) fn met(&self) -> Option<(NodeId, Shard)> {
        let is_ready = |owner| self.can_compare(owner) && self.ledger.of(owner).hints == 0;
        self.anti_entropy.apart.0.iter().map(|(&owner, &from)| (owner, from)).find(|entry| is_ready(entry.0))
    }

    /// The next exchange with such an owner.
    pub(super) fn next_apart(&mut self) -> Option<Exchange> {
        self.anti_entropy.apart.0.retain(|&owner, _| self.peers.is_peer(owner));
        while let Some((owner, from)) = self.met() {
            // What is behind is compared by the rebuild.
            let shared = self.shared_with(owner, from).filter(|&at| !self.is_outdated(at));
            let shared: Vec<Shard> = shared.take(COMPARE_PLACES_MAX + 1).collect();
            let next = shared.get(COMPARE_PLACES_MAX).copied();
            let places: Vec<_> = shared
                .into_iter()
                .take(COMPARE_PLACES_MAX)
                .filter_map(|at| Some(self.sources(at)?.place))
                .collect();
            if !places.is_empty() {
                return Some(Exchange::new(owner, places, Purpose::Apart { next }));
            }
            self.anti_entropy.apart.0.remove(&owner);
        }
        None
    }

    /// Places that this node and another one own, from one on. What is on its way to one of them is sent, and lacks
    /// nothing then.
    fn shared_with(&self, other: NodeId, from: Shard) -> impl Iterator<Item = Shard> + '_ {
        let me = self.me();
        let keyspaces = self
            .table()
            .into_iter()
            .flat_map(move |table| table.keyspaces.range(from.0..).map(move |entry| (table, entry)));
        keyspaces.flat_map(move |(table, (&keyspace, entry))| {
            let first = if keyspace == from.0 { from.1 } else { SectorId(0) };
            let n = usize::from(entry.settings.n);
            let sectors = table.sectors.iter().zip((0..=u16::MAX).map(SectorId)).skip(usize::from(first.0));
            let is_shared = move |sector: &Sector| {
                let owns = |node| sector.nodes(n).any(|owner| owner == node) && !sector.is_arriving(node);
                owns(me) && owns(other)
            };
            sectors.filter(move |(sector, _)| is_shared(sector)).map(move |(_, id)| (keyspace, id))
        })
    }

    /// An exchange with an owner that is there again has ended, well or not.
    pub(super) fn note_met(&mut self, now: Now, exchange: &Exchange, next: Option<Shard>) {
        match next {
            Some(next) => drop(self.anti_entropy.apart.0.insert(exchange.peer, next)),
            None => drop(self.anti_entropy.apart.0.remove(&exchange.peer)),
        }
        // What it did not come to the end of is known to differ.
        self.note_brought(now, exchange);
    }
}
