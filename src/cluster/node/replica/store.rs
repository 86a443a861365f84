//! Stores the objects that peers send: a coordinator's batch of writes, hints for an absent owner, or bulk data.
//!
//! Each handler checks the fence, the configuration and the room on the disk, then merges, and acknowledges through
//! the sync gate. A refusal is returned for the caller to send.

use super::recent::WriteName;
use super::{Replica, decode_batch, malformed};
use crate::base::{Base, Requester};
use crate::pending::RowId;
use gtstore_engine::{HashedKey, Outline, Prefetch, Ticket};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Dot, Fence, Key, KeyspaceId, NodeId};
use gtstore_protocol::version::{Object, ObjectRef};
use gtstore_protocol::wire::codec::DecodeError;
use gtstore_protocol::wire::peer::{Exception, PeerReply, Place, Record, Records, Refusal, TransferRole};

/// What has become of the records of a batch so far.
#[derive(Default)]
struct Outcome {
    records: u16,
    exceptions: Vec<(u16, Exception)>,
    /// The disk request that makes the stored records durable.
    ticket: Ticket,
    /// Rows in which this node coordinates other attempts at these writes.
    attempts: Vec<(RowId, WriteName)>,
}

impl Outcome {
    #[inline]
    fn add(&mut self, stored: Result<Option<Exception>, Refusal>) {
        if let Some(exception) = stored.unwrap_or_else(|refusal| Some(Exception::Refused(refusal))) {
            self.exceptions.push((self.records, exception));
        }
        self.records += 1;
    }

    /// The acknowledgement of the batch, or one refusal if all its records were refused for the same reason.
    fn reply(&mut self) -> Result<PeerReply, Refusal> {
        if let Some(&(_, first @ Exception::Refused(refusal))) = self.exceptions.first()
            && self.exceptions.iter().filter(|entry| entry.1 == first).count() == usize::from(self.records)
        {
            return Err(refusal);
        }
        Ok(PeerReply::Stored { exceptions: std::mem::take(&mut self.exceptions) })
    }
}

impl Replica {
    /// Merges a batch of writes into shards that this node owns, and acknowledges them together.
    ///
    /// Returns the pending batches in which this node coordinates other attempts at the same writes.
    pub fn store(
        &mut self,
        to: Requester,
        fence: Fence,
        records: &Records,
        base: &mut Base,
    ) -> Result<Vec<(RowId, WriteName)>, Refusal> {
        self.check_fence(fence)?;
        let hashed = records
            .iter()
            .map(|record| record.map(|record| (record, HashedKey::new(record.place.shard(), record.key))));
        let (mut outcome, routes) = (Outcome::default(), base.view.routes_of(records.keyspace));
        let mut durability = base.view.durability(records.keyspace);
        for group in decode_batch(hashed)?.chunks(PREFETCHED_KEYS) {
            self.recent.prefetch(
                group.iter().filter_map(|(record, key)| Some(WriteName::new(record.write?.0, *key))),
            );
            self.engine.prefetch(group.iter().map(|&(_, key)| (key, Prefetch::Leaf)));
            for (record, key) in group {
                let Place { sector, conf_epoch, .. } = record.place;
                let is_owned = routes.owns(sector, conf_epoch)
                    && base.view.table().is_some_and(|table| table.sector_of(key.bytes) == sector);
                let checked = if is_owned {
                    Ok(durability)
                } else {
                    base.view.check_owner(record.place, Some(key.bytes))
                };
                let stored =
                    checked.and_then(|durability| self.store_record(record, *key, durability, &mut outcome));
                outcome.add(stored);
            }
        }
        if self.planted.is(Mutant::AckWrittenForSynced) {
            durability = durability.unsynced();
        }
        self.reply_when_durable(to, outcome.reply()?, (outcome.ticket, durability), base);
        Ok(outcome.attempts)
    }

    /// Keeps a batch of writes as hints for an absent owner.
    pub fn store_hints(
        &mut self,
        to: Requester,
        fence: Fence,
        records: &Records,
        owed_to: NodeId,
        base: &mut Base,
    ) -> Result<(), Refusal> {
        self.check_fence(fence)?;
        let mut outcome = Outcome::default();
        for record in decode_batch(records.iter())? {
            let stored = self.admit_hints(record.place, fence, base).and_then(|()| {
                if !base.view.is_owner(owed_to, record.place.shard()) {
                    return Err(Refusal::Stale(base.view.epoch()));
                }
                outcome.ticket =
                    self.keep_hint(record.place, (record.key, &self.verify(&record)?), owed_to, base)?;
                Ok(None)
            });
            outcome.add(stored);
        }
        self.acknowledge_hints(to, outcome.reply()?, (outcome.ticket, records.keyspace), base);
        Ok(())
    }

    /// Stores bulk data: part of a moving sector, delivered hints, a repair, or hints that a fallback passes on.
    pub fn store_bulk(
        &mut self,
        to: Requester,
        (place, fence): (Place, Fence),
        entries: &[(Key, Object)],
        (role, is_needed): (TransferRole, bool),
        base: &mut Base,
    ) -> Result<(), Refusal> {
        self.check_fence(fence)?;
        let TransferRole::Fallback(owed_to) = role else {
            return self.merge_bulk(to, place, entries, (role, is_needed), base);
        };
        if self.is_hinted_for_another(place.shard(), entries, owed_to) {
            // This node already keeps one of the writes for another owner. If it accepted, the sender would drop its
            // copy, and the write would be on one disk fewer.
            return Err(Refusal::Full);
        }
        self.admit_hints(place, fence, base)?;
        // `owed_to` may no longer own the shard. The hints are stored anyway, and are kept until the present owners can
        // take them.
        let mut ticket = Ticket::default();
        for (key, object) in entries {
            ticket = self.keep_hint(place, (key, &object.borrowed()), owed_to, base)?;
        }
        self.acknowledge_hints(to, PeerReply::STORED, (ticket, place.keyspace), base);
        Ok(())
    }

    /// Tells another owner which of its shards differ here. The equal shards are confirmed only once they are synced,
    /// even in an `os` keyspace, because the sender may drop its copy.
    pub fn answer_offer(
        &mut self,
        to: Requester,
        roots: &[(Place, u64)],
        enforced: Fence,
        base: &mut Base,
    ) -> Result<(), Refusal> {
        if self.engine.is_disk_behind(Durability::Sync) {
            return Err(Refusal::Overloaded);
        }
        let mut except = Vec::new();
        for (&(place, root), at) in roots.iter().zip(0..) {
            base.view.check_owner(place, None)?;
            // Refuse if this copy is incomplete, or may still have values whose tombstones the others have reaped. The
            // sender may drop its own copy after the reply.
            if self.is_incomplete(place.shard()) || self.has_missed(enforced) {
                return Err(Refusal::Unreadable);
            }
            except.extend((root != self.engine.tree_root(place.shard())).then_some(at));
        }
        let synced = (self.engine.request_sync(), Durability::Sync);
        self.reply_when_durable(to, PeerReply::Confirmed { except }, synced, base);
        Ok(())
    }

    #[inline]
    fn store_record(
        &mut self,
        record: &Record<'_>,
        key: HashedKey<'_>,
        durability: Durability,
        outcome: &mut Outcome,
    ) -> Result<Option<Exception>, Refusal> {
        // An outdated shard is about to be replaced by another owner's copy.
        if self.trust.is_outdated(key.shard) || self.engine.is_disk_behind(durability) {
            return Err(Refusal::Overloaded);
        }
        let object = &self.verify(record)?;
        self.admit_object(key, (object, record.write.map(|(_, dot)| dot)), durability)?;
        if self.planted.is(Mutant::DropReplicaWrite) {
            return Ok(None);
        }
        let merged =
            self.engine.merge_found((key, &self.engine.find(key)), object, Some(record.body), durability);
        if merged.changed || !self.planted.is(Mutant::AckUnchangedAtOnce) {
            outcome.ticket = merged.ticket;
        }
        if self.planted.is(Mutant::ForgetTombstones)
            && object.siblings().iter().all(|sibling| sibling.content.is_none())
        {
            self.engine.forget(key.shard, &Key::copy_from_slice(key.bytes), object.context(), durability);
        }
        let Some((op, dot)) = record.write else { return Ok(None) };
        let name = WriteName::new(op, key);
        if !self.planted.is(Mutant::ForgetStoredNames)
            && let Some(other) = self.recent.note_stored(name, dot)
        {
            outcome.attempts.extend(other.row.map(|row| (row, name)));
            return Ok(Some(Exception::Repeated));
        }
        Ok(if merged.replaced {
            None
        } else {
            self.engine.find(key).outline.and_then(|held| outranked(dot, object, &held))
        })
    }

    /// A record's object, after verifying its checksum. The checksum goes to the log as it is, so a wrong one would
    /// become damage on this disk.
    #[inline(always)]
    fn verify<'a>(&self, record: &Record<'a>) -> Result<ObjectRef<'a>, Refusal> {
        if !record.body.is_intact() && !self.planted.is(Mutant::LogUnverified) {
            return Err(malformed(DecodeError::Invalid("record checksum")));
        }
        record.body.object().map_err(malformed)
    }

    fn merge_bulk(
        &mut self,
        to: Requester,
        place: Place,
        entries: &[(Key, Object)],
        (role, is_needed): (TransferRole, bool),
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
        // The old owners have already reported these changes to watches. In an eventual keyspace they are reported
        // again, since a write may have been on too few owners to be read then.
        self.engine.mute_changes(role == TransferRole::NewOwner && shard.0.is_strong());
        for (key, object) in entries {
            if self.takes_copy((shard, key), object, is_needed, usual) {
                ticket = ticket.max(self.merge_copy(shard, key, object, durability));
            } else {
                outcome = Err(Refusal::Full);
            }
        }
        self.engine.mute_changes(false);
        if durability != usual && !is_unlogged && base.view.is_resizing(shard.0) {
            // Request a sync now. While a keyspace's number of copies changes, most chunks hold nothing new, and the
            // reply to each would otherwise wait for the next periodic sync.
            ticket = self.engine.request_sync();
        }
        outcome.map(|()| self.reply_when_durable(to, PeerReply::STORED, (ticket, durability), base))
    }

    /// Checks that this node can be a fallback for a shard.
    fn admit_hints(&mut self, place: Place, fence: Fence, base: &Base) -> Result<(), Refusal> {
        base.view.check_place(place, None)?;
        self.note_hint(place.shard(), fence);
        if base.view.owns(place.shard()) { Err(Refusal::Stale(base.view.epoch())) } else { Ok(()) }
    }

    fn keep_hint(
        &mut self,
        place: Place,
        (key, object): (&[u8], &ObjectRef<'_>),
        owed_to: NodeId,
        base: &Base,
    ) -> Result<Ticket, Refusal> {
        let durability = base.view.check_place(place, Some(key))?;
        self.admit_object(HashedKey::new(place.shard(), key), (object, None), durability)?;
        // A node that is leaving the cluster would not stay to deliver the hint.
        if !base.view.is_staying() {
            return Err(Refusal::Full);
        }
        self.keep_copy(place.shard(), key, object, owed_to, base).ok_or(Refusal::Full)
    }

    fn acknowledge_hints(
        &mut self,
        to: Requester,
        reply: PeerReply,
        (ticket, keyspace): (Ticket, KeyspaceId),
        base: &mut Base,
    ) {
        let durability = if self.planted.is(Mutant::HintBeforeDurable) {
            Durability::Memory
        } else {
            base.view.durability(keyspace)
        };
        self.reply_when_durable(to, reply, (ticket, durability), base);
    }
}

/// Whether a concurrent sibling, held after the merge, outranks the write `dot` of an arriving object.
///
/// A write that another coordinator has replaced was read by a client, and must not be raised above that. But a later
/// write of its own coordinator may just have come first, in another batch or before this one was sent again. The
/// coordinator must then still learn of the higher stamp, so that the answer waits until the later write is raised.
fn outranked(dot: Dot, object: &ObjectRef<'_>, held: &Outline) -> Option<Exception> {
    let is_successor = |other: Dot| !held.has(dot) && other.actor == dot.actor && other.seq > dot.seq;
    let unseen = || held.siblings().iter().filter(|sibling| !object.context().covers(sibling.dot));
    let stamp = unseen().filter(|sibling| !is_successor(sibling.dot)).map(|sibling| sibling.stamp).max()?;
    let matters = held.has(dot) || unseen().any(|sibling| is_successor(sibling.dot));
    // An equal stamp wins too, if its actor is higher.
    (matters && stamp >= object.highest_stamp()).then_some(Exception::Below(stamp))
}
