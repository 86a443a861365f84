//! Gathers the figures of this node's disk and memory, by which [`Figures::decide`] admits a write.
//!
//! The engine knows the disk's stages ([`Reserve`](gtstore_engine::Reserve)), and `memory.rs` those of the memory.

use super::Replica;
use super::memory::Reading;
use crate::base::Base;
use crate::space::caches::Resource;
use crate::space::{self, Figures, HELD_COPIES, Haste, RECOVERY_COPIES, Verdict, Write};
use gtstore_engine::{DiskEvent, HashedKey, Kind, MemoryUse, WriteAllowance};
use gtstore_protocol::limits::SPACE_PERCENT_TIGHT;
use gtstore_protocol::memory::{Allowance, Budget, MemoryFigures, Pressure};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::text::human_bytes;
use gtstore_protocol::types::{Dot, Key, Room, Shard, WallMs};
use gtstore_protocol::version::{Content, Object, ObjectRef, Sibling};
use gtstore_protocol::wire::manager::Capacity;
use gtstore_protocol::wire::peer::{Entry, Envelope, Frame, Motion, Refusal};
use gtstore_values::pages::PageName;
use gtstore_values::register::{is_pinned, is_reserved};

/// Estimated bytes of one record in an index file, with a short key.
const INDEX_RECORD_BYTES: u64 = 48;

/// A node's disk in bytes, for monitoring.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DiskFigures {
    /// The bytes that the node could still write at the disk's last report; `None` if the disk's size is unknown.
    pub free: Option<u64>,
    /// The size of the disk or of the node's quota.
    pub size: Option<u64>,
    /// The bytes that puts must leave free.
    pub reserve: u64,
    /// The measures that are in force.
    pub pressure: Pressure,
}

impl Replica {
    /// Takes a report of the disk, after the engine has.
    pub(super) fn note_disk(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Free(bytes) => self.disk.free = Some(bytes),
            DiskEvent::Size(bytes) => self.disk.size = Some(bytes),
            DiskEvent::Full | DiskEvent::Room | DiskEvent::Written(_) | DiskEvent::Synced(_) => return,
        }
        self.follow_disk();
    }

    /// Updates the disk's stage, and logs if it changes what users see.
    #[inline]
    pub(super) fn follow_disk(&mut self) {
        let (Some(free), reserve) = (self.engine.free_bytes(), self.engine.reserve()) else { return };
        let stage = reserve.stage(free, self.disk.pressure);
        let ample_bytes = free.saturating_sub(reserve.line(Pressure::Tight)) / HELD_COPIES;
        self.ample_until = self.engine.logged_bytes().saturating_add(ample_bytes);
        if std::mem::replace(&mut self.disk.pressure, stage).refuses_puts() == stage.refuses_puts() {
            return;
        }
        self.lacks_keys &= self.refuses_puts();
        let [free, resume, reserve] = [free, reserve.resume_bytes(), reserve.bytes].map(human_bytes);
        match stage.refuses_puts() {
            true => log::warn!(
                "{free} are free on the disk, below the reserve of {reserve}; until {resume} are free, {}",
                stage.effect()
            ),
            false => log::info!("{free} are free on the disk again: {}", Pressure::Ample.effect()),
        }
    }

    /// Takes a reading of the memory, and fits the cache into what is left, up to `cache_bytes`.
    pub fn note_memory(&mut self, resident: u64, buffer_bytes: u64, cache_bytes: u64) {
        let held = self.engine.memory();
        let buffers = held.buffer_bytes + buffer_bytes;
        self.memory.look(Reading { keys: held.index_bytes, cache: held.cache_bytes, buffers, resident });
        self.engine.set_cache_bytes(self.memory.cache_bytes_max().min(cache_bytes));
        self.engine.set_pressure(self.pressure());
        self.lacks_keys &= self.refuses_puts();
    }

    pub fn allowance(&self) -> Allowance {
        self.memory.allowance()
    }

    pub fn pressure(&self) -> Pressure {
        self.memory.pressure()
    }

    /// The most memory that has been in use.
    pub fn memory_peak_bytes(&self) -> u64 {
        self.memory.peak
    }

    pub fn memory_figures(&self) -> MemoryFigures {
        self.memory.figures()
    }

    /// Notes that this node has had no room for a strong key which the other owners may have.
    #[cold]
    pub fn note_missed_key(&mut self) {
        self.lacks_keys = self.refuses_puts() && !self.planted.is(Mutant::LeadWithoutKeys);
    }

    /// Whether this node has missed strong keys, and still has no room for them. It could not serve them as a leader.
    #[inline]
    pub fn lacks_keys(&self) -> bool {
        self.lacks_keys
    }

    fn refuses_puts(&self) -> bool {
        self.disk.pressure.max(self.pressure()).refuses_puts()
    }

    /// The state of the disk, as the node reports it.
    pub fn room(&self) -> Room {
        match (self.engine.is_disk_full(), self.disk.pressure.refuses_puts()) {
            (true, _) => Room::Full,
            (false, true) => Room::Low,
            (false, false) => Room::Enough,
        }
    }

    pub fn disk_figures(&self) -> DiskFigures {
        self.disk
    }

    /// The free bytes of the disk that puts may still take; `None` if it has no size.
    pub fn put_bytes(&self) -> Option<u64> {
        self.engine.free_bytes().map(|free| free.saturating_sub(self.engine.reserve().line(Pressure::Short)))
    }

    /// The figures that the manager checks moves against; `None` if the disk has no size. Garbage counts as room,
    /// because a filling disk is compacted.
    pub fn disk_space(&self) -> Option<Capacity> {
        let (log_bytes, live_bytes) = self.engine.log_bytes();
        let kept = log_bytes.min(live_bytes.saturating_mul(SPACE_PERCENT_TIGHT) / 100);
        // Keys of `memory` keyspaces are in no file, and an index file is never larger than its segment.
        let index_bytes = self.engine.size().0.saturating_mul(INDEX_RECORD_BYTES).min(live_bytes);
        let room_bytes = self.engine.capacity_bytes()?.saturating_sub(kept + self.disk.reserve);
        Some(Capacity { data_bytes: live_bytes + index_bytes, room_bytes })
    }

    /// The same figures for the memory; `None` if the budget has no limit.
    pub fn memory_space(&self) -> Option<Capacity> {
        let MemoryFigures { budget_bytes, used_bytes, key_bytes, used_bytes_max, .. } = self.memory.figures();
        let room_bytes = used_bytes_max.saturating_sub(used_bytes);
        (budget_bytes != Budget::default().bytes).then_some(Capacity { data_bytes: key_bytes, room_bytes })
    }

    /// The use of the disk, for caches to share. `capacity` is what the log has and could still take.
    pub fn disk_resource(&self, capacity: u64) -> Resource {
        let (reserve, free) = (self.engine.reserve(), self.engine.free_bytes().unwrap_or(capacity));
        let (live, used) = (self.engine.lasting_log_bytes(), capacity.saturating_sub(free));
        Resource {
            live,
            dead: used.saturating_sub(live),
            used,
            tight: capacity.saturating_sub(reserve.line(Pressure::Tight)),
            // A compaction that begins claims up to a segment at once.
            crowded: capacity.saturating_sub(reserve.resume_bytes() + reserve.segment_bytes),
        }
    }

    /// The use of the memory, for caches to share; `None` if the budget has no limit.
    pub fn memory_resource(&self) -> Option<Resource> {
        let held = self.engine.memory();
        self.memory.resource(held.index_bytes, held.dead_bytes)
    }

    /// The use of the limit on the values of `memory` keyspaces, for caches to share. Evicted values are gone at once.
    pub fn value_resource(&self) -> Resource {
        let MemoryUse { value_bytes, value_bytes_max, .. } = self.engine.memory();
        Resource {
            live: value_bytes,
            dead: 0,
            used: value_bytes,
            tight: value_bytes_max,
            crowded: value_bytes_max,
        }
    }

    /// This node's figures for a write of this durability. They know nothing of its keyspace or of other owners.
    #[inline(always)]
    pub fn figures(&self, durability: Durability) -> Figures {
        let engine = &self.engine;
        let (disk, allowance) =
            if self.is_disk_ample() { (Pressure::Ample, None) } else { self.look_at_disk() };
        let values = if durability == Durability::Memory { engine.value_pressure() } else { Pressure::Ample };
        Figures {
            node: self.identity.node,
            disk,
            memory: self.pressure().max(values),
            free_bytes: engine.free_bytes(),
            compaction_bytes: engine.compaction_bytes(),
            garbage_bytes: engine.log_bytes().0.saturating_sub(engine.log_bytes().1),
            is_compacted: engine.is_compaction_idle(),
            owed_bytes: engine.owed_bytes(),
            small_bytes: engine.reserve().small_bytes(),
            allowance,
            is_full: engine.is_disk_full(),
            is_behind: engine.is_disk_behind(durability),
            ..Figures::default()
        }
    }

    /// Whether the disk surely has room for everything, without a closer look.
    #[inline(always)]
    pub fn is_disk_ample(&self) -> bool {
        self.engine.logged_bytes() < self.ample_until
    }

    /// The disk's stage and its allowance, with the writes of this turn. After a stall, one turn may bring in more than
    /// the whole reserve.
    #[cold]
    fn look_at_disk(&self) -> (Pressure, Option<WriteAllowance>) {
        let free = self.engine.free_bytes().filter(|_| !self.planted.is(Mutant::StageOfLastTurn));
        let stage = free.map_or(self.disk.pressure, |it| self.engine.reserve().stage(it, self.disk.pressure));
        (stage, self.engine.write_allowance())
    }

    /// A client's delete of this key. The key is looked up only at the stage at which that matters.
    #[inline]
    pub fn delete_of(&self, key: HashedKey<'_>) -> Write {
        Write::Delete { is_new: self.pressure() == Pressure::Last && !self.engine.has(key) }
    }

    /// Whether there is room for an object from a move, a hint or a repair. If reaping needs this node's copy
    /// (`is_needed`), it takes the tombstones of absent keys at any stage.
    pub fn takes_copy(
        &self,
        (shard, key): (Shard, &[u8]),
        object: &Object,
        is_needed: bool,
        durability: Durability,
    ) -> bool {
        let is_dead = |it: &Sibling| it.content == Content::Tombstone || it.expiry == Some(WallMs::DELETED);
        let length = |it: &Sibling| if let Content::Value(value) = &it.content { value.len() } else { 0 };
        let bytes = object.siblings().iter().map(length).sum();
        let write = match object.siblings().iter().all(is_dead) {
            true => {
                Write::Tombstone { is_new: !is_needed && !self.engine.has(HashedKey::new(shard, key)), bytes }
            }
            false => Write::Copy { bytes },
        };
        self.figures(durability).decide(write) == Verdict::Go
    }

    /// Decides on removing these dead keys for good.
    pub fn admit_removal<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a Key>,
        durability: Durability,
    ) -> Verdict {
        let bytes = keys.into_iter().map(|key| space::removal_bytes(key)).sum();
        if bytes == 0 || durability == Durability::Memory || self.planted.is(Mutant::ReapWithoutRoom) {
            return Verdict::Go;
        }
        self.figures(durability).decide(Write::Removal { bytes })
    }

    /// Refuses a coordinator's write `dot` without room, or the whole object if there is no dot.
    #[inline(always)]
    pub(super) fn admit_object(
        &self,
        key: HashedKey<'_>,
        (object, dot): (&ObjectRef<'_>, Option<Dot>),
        durability: Durability,
    ) -> Result<(), Refusal> {
        let mut brought = object.siblings().iter().filter(|it| dot.is_none_or(|dot| dot == it.dot));
        if brought.all(|it| it.content.is_none()) {
            return self.figures(durability).decide(self.delete_of(key)).or_refuse();
        }
        // With a constant kind of write, the compiler works out only the figures that decide on it.
        self.figures(durability).decide(Write::Put).or_refuse()
    }

    /// Refuses a Paxos vote on a frame without room. `is_spare` says whether the other owners with room are a majority.
    /// It is `None` at the leader, whose jobs have waited for compaction already.
    #[inline]
    pub(super) fn admit_frame(
        &self,
        (motion, frame): (&Motion, &Frame),
        is_spare: Option<bool>,
        durability: Durability,
        base: &Base,
    ) -> Result<(), Refusal> {
        let (haste, copies) = match motion {
            // The space for a frame that comes again is set aside already.
            Motion::Hold(_) if self.frames.has(frame.keyspace, frame.id()) => (Haste::Recovery, 0),
            Motion::Hold(_) => (Haste::Writes, HELD_COPIES),
            Motion::Accept(_) => (Haste::Reads, RECOVERY_COPIES),
            Motion::Adopt(_) if !self.adopts_in_place(frame, base) => (Haste::Recovery, RECOVERY_COPIES),
            Motion::Learn(_) if self.has_stored(frame) => (Haste::Recovery, 0),
            _ => (Haste::Recovery, 1),
        };
        let mut figures = self.figures(durability);
        if is_spare.is_none() {
            (figures.allowance, figures.is_compacted) = (None, true);
        }
        let is_spare = is_spare.unwrap_or(false);
        let bytes = frame.bytes().len();
        let is_pressed = figures.is_pressed() || !self.is_disk_ample() && bytes as u64 > figures.small_bytes;
        let (adds_bytes, adds_memory) =
            if is_pressed { self.growth(frame, is_spare, durability) } else { (false, false) };
        // A key that is written again leaves its old record as garbage, which is the room for the next time.
        let copies = if is_pressed && haste == Haste::Reads && !adds_bytes { 1 } else { copies };
        let vote = space::Vote { bytes, copies, adds_bytes, adds_memory, is_spare, haste };
        figures.decide(Write::Vote(vote)).or_refuse()
    }

    /// Whether all registers of a frame, or later ones, are stored here. Learning it again then logs nothing.
    #[cold]
    fn has_stored(&self, frame: &Frame) -> bool {
        let is_stored = |Entry { sector, ballot, key, .. }| {
            let shard = (frame.keyspace, sector);
            self.accepted(shard, self.engine.outline(shard, key).as_ref()).ballot >= ballot
        };
        frame.entries().filter(|entry| entry.envelope.is_some()).all(is_stored)
            && !self.planted.is(Mutant::ChargeStoredFrame)
    }

    /// Whether a frame would add to the node's data on the disk, and to its memory. A pop adds to neither, nor does a
    /// register that a new leader writes again. Receipts, loans and the records of transactions do not count, because
    /// they are short-lived. Nor does a key that is locked here: its lease is renewed, or its transaction ends.
    /// A small lock on a value that is stored here counts only if this owner `is_spare`, since a delete may need it.
    ///
    /// The tombstone of a key that is not held here counts if this owner `is_spare`. It then misses keys, and so takes
    /// none of the checkpoints that would remove their tombstones.
    #[cold]
    fn growth(&self, frame: &Frame, is_spare: bool, durability: Durability) -> (bool, bool) {
        let (mut added, mut removed, mut adds_key) = (0, 0, false);
        for Entry { sector, key, envelope, .. } in frame.entries() {
            let Some(envelope) = envelope.filter(|_| counts_as_data(key)) else {
                continue;
            };
            let held = self.engine.outline((frame.keyspace, sector), key);
            let winner = held.as_ref().and_then(|it| it.winner());
            if winner.is_some_and(|it| is_pinned(it.stamp)) {
                continue;
            }
            let value = winner.filter(|it| it.expiry != Some(WallMs::DELETED));
            let size = |stamp, bytes| key.len() as u64 + u64::from(Envelope::value_bytes(stamp, bytes));
            let old_bytes = match value.map(|it| (it.stamp, it.content.kind)) {
                Some((stamp, Kind::Value(bytes))) if !self.planted.is(Mutant::RefuseRewrites) => {
                    size(stamp, bytes)
                }
                _ => 0,
            };
            let new_bytes = size(envelope.stamp, u32::try_from(envelope.bytes.len()).unwrap_or(u32::MAX));
            let locks_value =
                old_bytes > 0 && is_pinned(envelope.stamp) && !self.planted.is(Mutant::RefuseLocks);
            if locks_value && !is_spare && new_bytes <= old_bytes + self.engine.reserve().small_bytes() {
                continue;
            }
            removed += old_bytes;
            if !envelope.is_tombstone() {
                added += new_bytes;
                adds_key |= held.is_none() || self.planted.is(Mutant::RefusePopsWithoutMemory);
            }
            adds_key |= held.is_none() && is_spare;
        }
        (added > removed, adds_key || durability == Durability::Memory && added > removed)
    }
}

/// Whether a strong key holds a client's data. The other keys are short-lived.
pub fn counts_as_data(key: &[u8]) -> bool {
    !is_reserved(key) || PageName::of(key).is_some()
}
