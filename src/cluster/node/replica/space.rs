//! Refuses writes in stages as free disk space or memory shrinks, so that neither fills up.
//!
//! ```text
//! Enough --free below the reserve--> Low: no puts; deletes, copies from peers and reads go on
//!    ^                                |    --free below half of it--> of copies from peers, tombstones alone
//!    |                                |    --free below an eighth--> no copies from peers at all
//!    '---free a quarter above it------'
//!                                     Full, whatever is free: nothing can be written
//! ```
//! The reserve is for deletes, without which a full disk could never be emptied, and for compaction, which rewrites a
//! segment's live records before it removes the segment. Strong writes wait for compaction when it needs that space.
//!
//! Memory has the same three stages, which `memory.rs` decides: see [`Pressure`].

use super::Replica;
use super::memory::Reading;
use gtstore_engine::{DiskEvent, HashedKey};
use gtstore_protocol::limits::SPACE_PERCENT_TIGHT;
use gtstore_protocol::memory::{Allowance, Budget, MemoryFigures, Pressure};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Dot, Room, WallMs};
use gtstore_protocol::version::{Content, Object, ObjectRef};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::manager::Capacity;
use gtstore_protocol::wire::peer::{Entry, Frame, Motion, Refusal};
use gtstore_values::pages::PageName;
use gtstore_values::register::is_reserved;

/// Estimated bytes of one record in an index file, with a short key.
const INDEX_RECORD_BYTES: u64 = 48;
/// A Paxos proposal of up to this many bytes may use the last free space. It may be the delete that frees more.
const SMALL_FRAME_BYTES: usize = 64 << 10;
/// How often a new leader's recovery of a held frame logs that frame: to adopt it, and to apply it.
const RECOVERY_COPIES: u64 = 2;
/// How often a held frame is logged at most: once when it is proposed, and again by a recovery.
const HELD_COPIES: u64 = 1 + RECOVERY_COPIES;
/// A leader proposes a frame only if it has space for this many copies. That is more than a vote needs, so that an
/// owner with a little less space agrees too.
const LEADER_COPIES: u64 = HELD_COPIES + 1;

/// A node's disk in bytes, for monitoring.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskFigures {
    /// The bytes that the node can still write; `None` if the disk's size is unknown.
    pub free: Option<u64>,
    /// The size of the disk or of the node's quota.
    pub size: Option<u64>,
    /// The bytes that puts must leave free.
    pub reserve: u64,
}

/// The disk's free space, as last reported.
#[derive(Clone, Copy, Debug)]
pub(super) struct Space {
    figures: DiskFigures,
    is_low: bool,
    /// Whether less than half of the reserve is free. `is_last` means less than an eighth.
    is_scarce: bool,
    is_last: bool,
    is_full: bool,
}

impl Space {
    pub(super) fn new(reserve: u64) -> Self {
        let figures = DiskFigures { free: None, size: None, reserve };
        Self { figures, is_low: false, is_scarce: false, is_last: false, is_full: false }
    }

    pub(super) fn on_disk(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Full => self.is_full = true,
            DiskEvent::Room => self.is_full = false,
            DiskEvent::Free(bytes) => self.look(bytes),
            DiskEvent::Size(bytes) => self.figures.size = Some(bytes),
            DiskEvent::Written(_) | DiskEvent::Synced(_) => {}
        }
    }

    /// Updates the state from the free bytes. `is_low` has hysteresis, so that it does not flip with every byte.
    fn look(&mut self, free: u64) {
        let reserve = self.figures.reserve;
        self.figures.free = Some(free);
        (self.is_scarce, self.is_last) = (free < reserve / 2, free < reserve / 8);
        let enough = reserve.saturating_add(reserve / 4);
        if !self.is_low && free < reserve {
            log::warn!(
                "{free} bytes are free on the disk, below the reserve of {reserve}: puts are refused until \
                 {enough} are free; deletes and reads go on"
            );
            self.is_low = true;
        } else if self.is_low && free >= enough {
            log::info!("{free} bytes are free on the disk again: puts are taken");
            self.is_low = false;
        }
    }

    /// Whether a put or a delete is accepted.
    fn takes(self, is_delete: bool) -> bool {
        !self.is_full && (is_delete || !self.is_low)
    }

    /// The free bytes that large frames leave to small ones.
    fn margin(self) -> u64 {
        self.figures.reserve / 16
    }

    /// The state that the node reports.
    pub(super) fn room(self) -> Room {
        match (self.is_full, self.is_low) {
            (true, _) => Room::Full,
            (false, true) => Room::Low,
            (false, false) => Room::Enough,
        }
    }

    /// Whether the disk has room for an object from a move, a hint or a repair. Tombstones free space only through
    /// compaction, so they must leave it some room.
    fn takes_copy(self, object: &Object) -> bool {
        !self.is_full && (!self.is_scarce || !self.is_last && is_deleted(object))
    }
}

/// Whether the disk has space to log a frame `copies` times, and still has `margin` bytes free afterwards. A frame of
/// up to [`SMALL_FRAME_BYTES`] always fits, as does any frame if the free space is unknown.
#[inline]
fn fits(frame_bytes: usize, copies: u64, margin: u64, free: impl FnOnce() -> Option<u64>) -> bool {
    frame_bytes <= SMALL_FRAME_BYTES || free().is_none_or(|free| frame_bytes as u64 * copies + margin <= free)
}

fn is_deleted(object: &Object) -> bool {
    object
        .siblings()
        .iter()
        .all(|sibling| sibling.content == Content::Tombstone || sibling.expiry == Some(WallMs::DELETED))
}

impl Replica {
    /// Takes a reading of the memory, and fits the cache into what is left, up to `cache_bytes`.
    pub fn note_memory(&mut self, resident: u64, buffer_bytes: u64, cache_bytes: u64) {
        let held = self.engine.memory();
        let buffers = held.buffer_bytes + buffer_bytes;
        self.memory.look(Reading { keys: held.index_bytes, cache: held.cache_bytes, buffers, resident });
        self.engine.set_cache_bytes(self.memory.cache_bytes_max().min(cache_bytes));
        self.engine.set_pressure(self.pressure());
    }

    pub fn allowance(&self) -> Allowance {
        self.memory.allowance()
    }

    pub fn pressure(&self) -> Pressure {
        self.memory.pressure()
    }

    pub fn memory_figures(&self) -> MemoryFigures {
        self.memory.figures()
    }

    /// The state of the disk, as the node reports it.
    pub fn room(&self) -> Room {
        self.space.room()
    }

    /// The disk's space, as last reported.
    pub fn disk_figures(&self) -> DiskFigures {
        self.space.figures
    }

    /// The figures that the manager checks moves against; `None` if the disk has no size. Garbage counts as room,
    /// because a filling disk is compacted.
    pub fn disk_space(&self) -> Option<Capacity> {
        let ((log_bytes, live_bytes), DiskFigures { free, reserve, .. }) =
            (self.engine.log_bytes(), self.space.figures);
        let garbage = log_bytes.saturating_sub(live_bytes.saturating_mul(SPACE_PERCENT_TIGHT) / 100);
        // Keys of `memory` keyspaces are in no file, and an index file is never larger than its segment.
        let index_bytes = self.engine.size().0.saturating_mul(INDEX_RECORD_BYTES).min(live_bytes);
        let room_bytes = free?.saturating_add(garbage).saturating_sub(reserve);
        Some(Capacity { data_bytes: live_bytes + index_bytes, room_bytes })
    }

    /// The same figures for the memory; `None` if the budget has no limit.
    pub fn memory_space(&self) -> Option<Capacity> {
        let MemoryFigures { budget_bytes, used_bytes, key_bytes, used_bytes_max, .. } = self.memory.figures();
        let room_bytes = used_bytes_max.saturating_sub(used_bytes);
        (budget_bytes != Budget::default().bytes).then_some(Capacity { data_bytes: key_bytes, room_bytes })
    }

    /// Whether an object from a move, a hint or a repair fits on the disk and in memory. The limits are more generous
    /// than for puts.
    pub fn takes_copy(&self, object: &Object, durability: Durability) -> bool {
        let has_memory =
            || durability != Durability::Memory || !self.engine.is_memory_used_up() || is_deleted(object);
        let is_in_budget = match self.pressure() {
            Pressure::Ample | Pressure::Tight | Pressure::Short => true,
            Pressure::Scarce => is_deleted(object),
            Pressure::Last => false,
        };
        self.space.takes_copy(object) && is_in_budget && has_memory()
    }

    /// Refuses a client's write that has no room, before anything is stored.
    pub fn check_space(&self, is_delete: bool, durability: Durability) -> Result<(), Rejection> {
        if self.engine.is_disk_behind(durability) {
            return Err(Rejection::Overloaded);
        }
        let is_full = || durability == Durability::Memory && self.engine.is_memory_full();
        if !is_delete && (self.pressure().refuses_puts() || is_full()) {
            return Err(Rejection::OutOfMemory);
        }
        if self.space.takes(is_delete) {
            Ok(())
        } else {
            Err(Rejection::DiskFull { node: self.identity.node })
        }
    }

    /// Refuses a Paxos vote if the disk is too far behind or has no room for it. Unlike a client's put, a vote that
    /// adds a value may use all but the last eighth of the disk's reserve, because even a strong read may have to write
    /// a value again.
    pub(super) fn check_space_for_vote(
        &self,
        adds_value: bool,
        durability: Durability,
    ) -> Result<(), Refusal> {
        if self.engine.is_disk_behind(durability) {
            return Err(Refusal::Overloaded);
        }
        if self.space.is_full || adds_value && self.space.is_last { Err(Refusal::Full) } else { Ok(()) }
    }

    /// Refuses a Paxos proposal that would fill the disk. A write that finds the disk full holds up all writes behind
    /// it, those of compaction too.
    #[inline]
    pub(super) fn check_space_for_frame(&self, motion: &Motion) -> Result<(), Refusal> {
        let (frame, copies, margin) = match motion {
            Motion::Accept(frame) => (frame, 1, self.space.margin()),
            Motion::Hold(frame) => (frame, HELD_COPIES, self.space.margin()),
            // The frame's shards serve nothing until it is recovered, so it may use the margin.
            Motion::Adopt(frame) => (frame, RECOVERY_COPIES, 0),
            _ => return Ok(()),
        };
        let fits = fits(frame.bytes().len(), copies, margin, || self.engine.unclaimed_bytes());
        if fits { Ok(()) } else { Err(Refusal::Full) }
    }

    /// Whether this node, as a leader, has the disk space to propose a frame of this size now.
    #[inline]
    pub fn may_propose(&self, bytes: usize) -> bool {
        fits(bytes, LEADER_COPIES, self.space.margin(), || self.engine.unclaimed_bytes())
    }

    /// Like [`may_propose`](Self::may_propose), once the compaction under way has ended.
    pub fn may_propose_soon(&self, bytes: usize) -> bool {
        fits(bytes, LEADER_COPIES, self.space.margin(), || self.engine.free_after_compaction())
    }

    /// Whether a Paxos proposal would add to the node's memory use for long. A change of an existing key does not,
    /// except in a `memory` keyspace, so a list pop succeeds at any memory pressure. The short-lived internal keys for
    /// retries and transactions do not count either.
    #[cold]
    pub(super) fn takes_memory(&self, frame: &Frame, durability: Durability) -> bool {
        let has_value = |entry: &Entry<'_>| entry.envelope.as_ref().is_some_and(|it| !it.is_tombstone());
        frame.entries().filter(has_value).any(|Entry { sector, key, .. }| {
            let is_data = !is_reserved(key) || PageName::of(key).is_some();
            let is_new = !self.engine.has(HashedKey::new((frame.keyspace, sector), key));
            is_data
                && (is_new
                    || durability == Durability::Memory
                    || self.planted.is(Mutant::RefusePopsWithoutMemory))
        })
    }

    /// Whether there is room for a coordinator's write `dot`, or for the whole object if there is no dot.
    pub(super) fn has_space_for(
        &self,
        object: &ObjectRef<'_>,
        dot: Option<Dot>,
        durability: Durability,
    ) -> bool {
        let brings = |sibling_dot| dot.is_none_or(|dot| dot == sibling_dot);
        let is_delete = object
            .siblings()
            .iter()
            .filter(|sibling| brings(sibling.dot))
            .all(|sibling| sibling.content.is_none());
        if durability == Durability::Memory && !is_delete && self.engine.is_memory_full() {
            return false;
        }
        self.space.takes(is_delete) && (is_delete || !self.pressure().refuses_puts())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use gtstore_protocol::types::Stamp;
    use gtstore_protocol::version::{Sibling, VersionVector};

    #[test]
    fn puts_wait_for_a_quarter_more_than_the_reserve_and_deletes_only_for_a_full_disk() {
        let mut space = Space::new(1000);
        let (put, delete) = (false, true);
        for (free, takes_puts) in [(1000, true), (999, false), (1249, false), (1250, true), (1000, true)] {
            space.on_disk(DiskEvent::Free(free));
            assert_eq!((space.takes(put), space.takes(delete)), (takes_puts, true), "{free} free");
            assert_eq!(space.room(), if takes_puts { Room::Enough } else { Room::Low });
        }
        let copy = |content| {
            let sibling = Sibling { dot: Dot::default(), stamp: Stamp(1), expiry: None, content };
            Object::from_parts(VersionVector::default(), vec![sibling])
        };
        let (value, tombstone) = (copy(Content::Value(Bytes::new())), copy(Content::Tombstone));
        for (free, takes_values) in [(500, true), (499, false), (500, true)] {
            space.on_disk(DiskEvent::Free(free));
            assert!(space.takes(delete) && space.takes_copy(&tombstone));
            assert_eq!(space.takes_copy(&value), takes_values, "{free} free");
        }
        space.on_disk(DiskEvent::Free(124));
        assert!(space.takes(delete) && !space.takes_copy(&tombstone));
        space.on_disk(DiskEvent::Free(2000));
        space.on_disk(DiskEvent::Full);
        assert!(!space.takes(put) && !space.takes(delete) && !space.takes_copy(&tombstone));
        space.on_disk(DiskEvent::Room);
        assert!(space.takes(put) && space.takes_copy(&value));
    }
}
