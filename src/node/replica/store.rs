//! Stores the objects that peers send: a coordinator's write, hints for an absent owner, or bulk data.
//!
//! Each handler checks the fence, the configuration and the room on the disk, then merges, and acknowledges through
//! the sync gate. A refusal is returned for the caller to send.

use super::Replica;
use super::recent::WriteName;
use crate::engine::{Outline, Ticket};
use crate::mutant::Mutant;
use crate::node::base::{Asker, Base};
use crate::node::pending::RowId;
use crate::ring::Durability;
use crate::types::{Dot, Fence, Key, NodeId, OpId};
use crate::version::{Content, Object};
use crate::wire::peer::{PeerReply, Place, Refusal, Standing, TransferRole};

impl Replica {
    /// Merges an object into a shard that this node owns. `write` names the client's write; a read repair has none.
    ///
    /// Returns the row in which this node coordinates another attempt at the same write, if there is one.
    pub fn store(
        &mut self,
        to: Asker,
        (place, fence): (Place, Fence),
        (key, object): (&Key, &Object),
        write: Option<(OpId, Dot)>,
        base: &mut Base,
    ) -> Result<Option<RowId>, Refusal> {
        self.check_fence(fence)?;
        let mut durability = base.view.check_owner(place, Some(key))?;
        let shard = place.shard();
        // An outdated shard is about to be replaced by another owner's copy.
        if self.trust.is_outdated(shard) || self.engine.is_disk_behind(durability) {
            return Err(Refusal::Overloaded);
        }
        if !self.has_space_for(object, write.map(|(_, dot)| dot), durability) {
            return Err(Refusal::Full);
        }
        if self.planted.is(Mutant::DropReplicaWrite) {
            base.reply(to, PeerReply::STORED);
            return Ok(None);
        }
        self.clock.observe(object.highest_stamp(), base.now.wall);
        let other_attempt =
            write.and_then(|(op, dot)| self.recent.note_stored(WriteName::new(op, place.keyspace, key), dot));
        let merged = self.engine.merge(shard, key, object, durability);
        let standing = match write {
            Some(_) if other_attempt.is_some() => Standing::Repeated,
            Some((_, dot)) if !merged.replaced => {
                standing_of(dot, object, &self.engine.outline(shard, key).unwrap_or_default())
            }
            Some(_) | None => Standing::Highest,
        };
        if self.planted.is(Mutant::ForgetTombstones)
            && object.siblings().iter().all(|sibling| sibling.content == Content::Tombstone)
        {
            self.engine.forget(shard, key, object.context(), durability);
        }
        if self.planted.is(Mutant::AckUnchangedAtOnce) && !merged.changed {
            durability = Durability::Memory;
        }
        self.reply_when_durable(to, PeerReply::Stored { standing }, (merged.ticket, durability), base);
        Ok(other_attempt.and_then(|attempt| attempt.row))
    }

    /// Keeps a coordinator's write as a hint for an absent owner.
    pub fn store_hint(
        &mut self,
        to: Asker,
        (place, fence): (Place, Fence),
        entry: (Key, Object),
        owed_to: NodeId,
        base: &mut Base,
    ) -> Result<(), Refusal> {
        self.check_fence(fence)?;
        self.admit_hints(place, fence, base)?;
        if !base.view.is_owner(owed_to, place.shard()) {
            return Err(Refusal::Stale(base.view.epoch()));
        }
        self.keep_hints(to, place, &[entry], owed_to, base)
    }

    /// Stores bulk data: part of a moving sector, delivered hints, a repair, or hints that a fallback passes on.
    pub fn store_bulk(
        &mut self,
        to: Asker,
        (place, fence): (Place, Fence),
        entries: &[(Key, Object)],
        role: TransferRole,
        base: &mut Base,
    ) -> Result<(), Refusal> {
        self.check_fence(fence)?;
        let TransferRole::Fallback(owed_to) = role else {
            return self.merge_bulk(to, place, entries, role, base);
        };
        if self.is_hinted_for_another(place.shard(), entries, owed_to) {
            // The sender would drop its copy, and the write would be on one disk fewer.
            return Err(Refusal::Full);
        }
        self.admit_hints(place, fence, base)?;
        // They may be owed to a former owner, and are then kept until the present ones can take them.
        self.keep_hints(to, place, entries, owed_to, base)
    }

    fn merge_bulk(
        &mut self,
        to: Asker,
        place: Place,
        entries: &[(Key, Object)],
        role: TransferRole,
        base: &mut Base,
    ) -> Result<(), Refusal> {
        let usual = base.view.check_owner(place, None)?;
        let shard = place.shard();
        // A new owner first passes on its hints for the shard. With its own copy they would be two copies on one
        // disk, while the old owner drops the third.
        let has_hints = role == TransferRole::NewOwner
            && self.has_hinted_copies_of(shard)
            && !self.planted.is(Mutant::OwnBesideKept);
        if has_hints || self.engine.is_disk_behind(usual) || self.trust.is_outdated(shard) {
            return Err(Refusal::Full);
        }
        // Bulk data is synced in an `os` keyspace, too, because the sender may drop its copy.
        let is_unlogged = usual == Durability::Memory || self.planted.is(Mutant::ChunkBeforeDurable);
        let durability = if is_unlogged { Durability::Memory } else { Durability::Sync };
        let (mut ticket, mut outcome) = (Ticket::default(), Ok(()));
        for (key, object) in entries {
            if self.takes_copy(object, usual) {
                ticket = ticket.max(self.engine.merge(shard, key, object, durability).ticket);
            } else {
                outcome = Err(Refusal::Full);
            }
        }
        outcome.map(|()| self.reply_when_durable(to, PeerReply::STORED, (ticket, durability), base))
    }

    /// Checks that this node can be a fallback for a shard.
    fn admit_hints(&mut self, place: Place, fence: Fence, base: &Base) -> Result<(), Refusal> {
        // Hints are delivered under our fence. If they were read before it, it must not be enforced.
        if fence < self.fence() {
            self.fences.void_round();
        }
        base.view.check_place(place, None)?;
        if base.view.owns(place.shard()) { Err(Refusal::Stale(base.view.epoch())) } else { Ok(()) }
    }

    fn keep_hints(
        &mut self,
        to: Asker,
        place: Place,
        entries: &[(Key, Object)],
        owed_to: NodeId,
        base: &mut Base,
    ) -> Result<(), Refusal> {
        for (key, _) in entries {
            base.view.check_place(place, Some(key))?;
        }
        let mut durability = base.view.durability(place.keyspace);
        if self.engine.is_disk_behind(durability) {
            return Err(Refusal::Overloaded);
        }
        let mut ticket = Ticket::default();
        for (key, object) in entries {
            // A node that is leaving would not stay to deliver them.
            if !base.view.is_staying() || !self.has_space_for(object, None, durability) {
                return Err(Refusal::Full);
            }
            ticket =
                ticket.max(self.keep_copy(place.shard(), key, object, owed_to, base).ok_or(Refusal::Full)?);
        }
        if self.planted.is(Mutant::HintBeforeDurable) {
            durability = Durability::Memory;
        }
        self.reply_when_durable(to, PeerReply::STORED, (ticket, durability), base);
        Ok(())
    }
}

/// How the write `dot` of an arriving object ranks among the siblings held after the merge. A write that is no longer
/// held was read and replaced by a client, and must not be raised above that.
fn standing_of(dot: Dot, object: &Object, held: &Outline) -> Standing {
    let concurrent = held.siblings().iter().filter(|sibling| !object.context().covers(sibling.dot));
    match concurrent.map(|sibling| sibling.stamp).max() {
        // An equal stamp wins too, if its actor is higher.
        Some(stamp) if held.has(dot) && stamp >= object.highest_stamp() => Standing::Below(stamp),
        Some(_) | None => Standing::Highest,
    }
}
