//! Adds what this node knows of a shard's other owners, and of evictions, to the figures by which a write is admitted.

use crate::env::Env;
use crate::limits::CACHE_ROOM_KEPT_MS;
use crate::space::{Figures, Shortage, Verdict, Write};
use crate::traffic::Gauge;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::quorum::{Quorum, select};
use gtstore_protocol::ring::{Durability, Slot};
use gtstore_protocol::types::{NodeId, Room, Shard};
use gtstore_protocol::wire::peer::Proposal;

impl Env {
    /// Decides on a write to a shard that this node coordinates or leads.
    #[inline(always)]
    pub fn decide(&self, write: Write, shard: Shard, durability: Durability) -> Verdict {
        match write {
            Write::Put | Write::Optional => self.figures(shard, durability).decide(write),
            _ => self.replica.figures(durability).decide(write),
        }
    }

    /// The figures for a put, apart from its keyspace's bound.
    #[inline(always)]
    pub fn figures(&self, shard: Shard, durability: Durability) -> Figures {
        Figures {
            owners: shard.0.is_strong().then(|| self.shortage_of_owners(shard)).flatten(),
            may_evict: self.traffic.usage.has_cache && !self.has_lasting_shortage(shard),
            ..self.replica.figures(durability)
        }
    }

    /// Notes which nodes are short of room although no cache is giving way.
    pub fn follow_shortages(&mut self) {
        let gauges = &self.traffic.usage.gauges;
        let is_evicting = gauges.values().any(Gauge::is_evicting);
        let is_short = |&node: &NodeId| !is_evicting && self.shortage_at(node).is_some();
        let since = |node| self.traffic.usage.short_since.get(&node).copied().unwrap_or(self.now());
        let short = self.peers.all().chain([self.me()]).filter(is_short);
        self.traffic.usage.short_since = short.map(|node| (node, since(node))).collect();
    }

    /// Whether this node, or so many owners that no majority is left, has been short of room for long. A shortage and
    /// the caches' answer to it are measured and reported at different times, so a new one says nothing yet.
    fn has_lasting_shortage(&self, shard: Shard) -> bool {
        let short_since = &self.traffic.usage.short_since;
        let lasts = |node| {
            short_since.get(&node).is_some_and(|since| since.after_ms(CACHE_ROOM_KEPT_MS) <= self.now())
        };
        self.is_planted(Mutant::RefuseBeforeEvicting)
            && !self.traffic.usage.gauges.values().any(Gauge::is_evicting)
            || !short_since.is_empty()
                && (lasts(self.me()) || shard.0.is_strong() && !self.has_majority(shard, |node| !lasts(node)))
    }

    /// What keeps a majority of a strong shard's owners from taking a new value. Once proposed, it could not be taken
    /// back.
    pub fn shortage_of_owners(&self, shard: Shard) -> Option<Shortage> {
        let shortage = self.base.view.holders(shard).find_map(|node| self.shortage_at(node))?;
        (!self.has_majority_with_room(shard, |_| true)).then_some(shortage)
    }

    /// Whether this node is short of room, and a proposal can be chosen without it.
    #[inline]
    pub fn is_spare_for(&self, Proposal { keyspace, shards, .. }: &Proposal) -> bool {
        // A peer that may lack writes may be a learner, whose vote does not count.
        let votes = |node| node != self.me() && self.peers.heartbeat(node).vitals.forgetful == 0;
        let is_chosen_without = |sector| self.has_majority_with_room((*keyspace, sector), votes);
        self.replica.figures(self.base.view.durability(*keyspace)).is_pressed()
            && shards.iter().all(|led| is_chosen_without(led.sector))
            && !self.is_planted(Mutant::VoteWhenSpare)
    }

    /// Whether the dead keys of a strong shard may be reaped only with this node's copy. A checkpoint needs a majority
    /// of equal copies, and full owners that each refused the others' tombstones would stay full for good.
    pub fn is_needed_to_reap(&self, shard: Shard) -> bool {
        shard.0.is_strong()
            && !self.has_majority_with_room(shard, |node| node != self.me())
            && !self.is_planted(Mutant::RefuseNeededTombstones)
    }

    /// What a node lacks for puts. That of a peer is known from its heartbeat.
    pub fn shortage_at(&self, node: NodeId) -> Option<Shortage> {
        let lacks_memory = match node == self.me() {
            true => self.replica.pressure().refuses_puts(),
            false => self.peers.heartbeat(node).lacks_memory,
        };
        match self.room_at(node) {
            _ if lacks_memory => Some(Shortage::Memory),
            Room::Low | Room::Full => Some(Shortage::Disk(node)),
            Room::Enough => None,
        }
    }

    /// The state of a node's disk.
    pub fn room_at(&self, node: NodeId) -> Room {
        if node == self.me() { self.replica.room() } else { self.peers.heartbeat(node).vitals.room }
    }

    fn has_majority_with_room(&self, shard: Shard, counts: impl Fn(NodeId) -> bool) -> bool {
        self.has_majority(shard, |node| counts(node) && self.shortage_at(node).is_none())
    }

    /// Whether the owners that count and that this node reaches are a majority.
    fn has_majority(&self, shard: Shard, counts: impl Fn(NodeId) -> bool) -> bool {
        let is_fit = |node| counts(node) && self.reaches(node);
        let majority = Quorum::majority(self.base.view.copies_of(shard.0), self.base.options.planted);
        majority.lack(select(self.base.view.slots_of(shard), |slot: &Slot| is_fit(slot.holder()))) == 0
    }
}
