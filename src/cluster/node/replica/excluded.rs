//! The return of a member that fence rounds have excluded (`docs/design/replication.md`, "Reaping without a member").
//!
//! ```text
//! current --another node enforces a fence that this one has not adopted--> outdated: all hints are dropped
//!   each stored shard is compared with a complete copy; siblings that may have been reaped are dropped
//! --> in doubt: shards that have dropped something are merged with every other owner's copy --> current
//! ```
//! No round reaps a key whose context names an excluded member. So the writes that this node has coordinated are never
//! dropped, and they are the ones that may exist nowhere else. `upkeep::anti_entropy` makes the comparisons.

use super::Replica;
use super::fences::Standing;
use super::hints::FIRST_SHELF;
use crate::base::Base;
use crate::view::View;
use gtstore_engine::{Outline, Stored};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Dot, Fence, Key, NodeId, Shard, Stamp};
use gtstore_protocol::version::Sibling;
use gtstore_protocol::wire::peer::{Place, ReapCandidate};

impl Replica {
    /// Takes the fence that another node enforces, and that node's bound on reaped stamps. If this node has missed the
    /// round, returns the shards that are outdated now.
    pub fn learn_fence(&mut self, enforced: Fence, reaped: Stamp, base: &mut Base) -> Option<Vec<Shard>> {
        let me = base.view.me();
        let is_member = base.view.table().is_some_and(|table| table.present().any(|(node, _)| node == me));
        if !self.has_missed(enforced) || !self.is_near(enforced) || !is_member {
            return None;
        }
        if !self.planted.is(Mutant::ReturnWithHints) {
            self.discarded += self.ledger.all().map(|(_, owed)| owed.hints).sum::<u64>();
            self.drop_all_hints();
        }
        let since = self.outdated_since().unwrap_or(self.fences.adopted);
        (self.fences.adopted, self.fences.enforced) = (enforced, enforced);
        self.fences.promised = self.fences.promised.max(enforced);
        self.raise_reaped(reaped);
        self.trust.setbacks += 1;
        self.reaped_behind.values_mut().for_each(|fence| *fence = enforced.max(*fence));
        if !self.planted.is(Mutant::ReturnUncompared) {
            self.outdate_stored();
        }
        if !self.trust.unreaped.is_empty() {
            self.fences.standing = Standing::Outdated { since };
        }
        self.store_fences(base);
        Some(self.trust.unreaped.iter().copied().collect())
    }

    /// After a restart, resumes catching up with the reaping that this node has missed. The progress of each shard is
    /// not stored, so all count as outdated or in doubt again.
    pub(super) fn resume_return(&mut self) {
        self.trust.lost_eventual = self.fences.standing != Standing::Current;
        if self.outdated_since().is_some() {
            self.outdate_stored();
        }
    }

    /// The last fence that this node had adopted before it missed rounds of reaping; `None` unless shards are still
    /// outdated by that.
    pub fn outdated_since(&self) -> Option<Fence> {
        match self.fences.standing {
            Standing::Outdated { since } => Some(since),
            Standing::Current | Standing::InDoubt => None,
        }
    }

    /// An upper bound on the fences under which this node has reaped keys of a shard. A returning member that had
    /// already adopted this fence drops nothing, since a key that is missing here was then lost or never received.
    pub fn reaped_behind(&self, shard: Shard) -> Fence {
        self.reaped_behind.get(&shard).copied().unwrap_or(Fence(u32::MAX))
    }

    /// Notes that keys of these shards are about to be reaped, behind `fence` or a later one.
    pub fn note_reaping(&mut self, places: &[(Place, Vec<ReapCandidate>)], fence: Fence) {
        for (place, _) in places {
            self.reaped_behind.entry(place.shard()).and_modify(|known| *known = fence.max(*known));
        }
    }

    /// Forgets the shards that this node no longer owns. For a new shard, and for all at the start, assumes that keys
    /// may have been reaped up to the enforced fence.
    pub(super) fn follow_ownership(&mut self, view: &View) {
        self.reaped_behind.retain(|&shard, _| view.owns(shard));
        for shard in view.owned().filter(|shard| !shard.0.is_strong()) {
            self.reaped_behind.entry(shard).or_insert(self.fences.enforced);
        }
    }

    /// Drops those siblings of a key that the other owners may have reaped while this node was away. Called when a
    /// peer's complete copy has another version of the key, which is merged next.
    pub fn drop_reaped(&mut self, shard: Shard, key: &Key, view: &View) {
        let Some(held) = self.engine.outline(shard, key) else { return };
        let stale = self.stale_dots(&held, view.me());
        if !stale.is_empty() {
            self.engine.forget_siblings(shard, key, &stale, view.durability(shard.0).unsynced());
            self.discarded += 1;
            // The dropped sibling may not have been reaped: the peer's copy may simply have missed that write. So mark
            // the shard as in doubt, which has it merged with every other owner's copy.
            self.trust.doubt(shard);
        }
    }

    /// Stores how far this node has caught up with missed rounds of reaping. That becomes durable after the keys that
    /// were dropped and fetched for it.
    pub fn record_return(&mut self, base: &mut Base) {
        let standing = match self.fences.standing {
            Standing::Outdated { .. } if self.trust.unreaped.is_empty() => Standing::InDoubt,
            Standing::InDoubt if !self.trust.doubts_eventual() => Standing::Current,
            Standing::Current | Standing::Outdated { .. } | Standing::InDoubt => return,
        };
        self.fences.standing = standing;
        self.store_fences(base);
    }

    fn outdate_stored(&mut self) {
        let stored = self.engine.places(Shard::default()).take_while(|&shard| shard < FIRST_SHELF);
        self.trust.unreaped.extend(stored.filter(|shard| !shard.0.is_strong()));
    }

    /// The dots of a key's siblings that may have been reaped. A sibling cannot have been reaped if this node
    /// coordinated it, or if its stamp is above all reaped ones. Earlier siblings of the same actor then stay too: the
    /// later dot covers them, and would replace them on other owners.
    fn stale_dots(&self, held: &Outline, me: NodeId) -> Vec<Dot> {
        let is_own = |dot: Dot| dot.actor.node == me && !self.planted.is(Mutant::ReturnWithoutOwn);
        let is_safe = |sibling: &&Sibling<Stored>| is_own(sibling.dot) || sibling.stamp > self.reaped_stamp();
        let safe = || held.siblings().iter().filter(is_safe).map(|sibling| sibling.dot);
        let is_stale = |dot: &Dot| !safe().any(|safe| safe.actor == dot.actor && safe.seq >= dot.seq);
        held.siblings().iter().map(|sibling| sibling.dot).filter(is_stale).collect()
    }
}
