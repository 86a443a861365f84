//! Knows what is free on the disk, and how much of it writes may take before compaction has had its turn.
//!
//! A pop frees space only once its segment is compacted, and first writes as much as it removes. If such writes used up
//! the disk, compaction could not rewrite a segment, and so could never remove one.
//!
//! ```text
//! enough --the disk reaches the stage `Scarce`--> writes get an allowance
//!   ^                                               |  ^
//!   '--compaction has removed enough----------------'  '--it has found nothing to do
//! ```
//! The allowance is renewed whenever compaction has nothing to do, because a disk that is full of live data can be
//! emptied only by more deletes. A compaction of many segments does not stop writes either, because they get half of
//! what each segment frees.

use crate::log::record::Record;
use crate::{DiskEvent, Engine, Reserve};
use gtstore_protocol::memory::Pressure;
use gtstore_protocol::mutant::Mutant;

/// The allowance is the free space divided by this number. Compaction leaves a fifth of that space to other writes.
const ALLOWANCE_PART: u64 = 16;
/// The smallest allowance in bytes, which a few hundred deletes take.
const ALLOWANCE_BYTES_MIN: u64 = 64 << 10;
/// How many allowances the proposals of other leaders may use. Those leaders see only their own disks, and a refusal
/// leaves this node's copy behind.
const OVERDRAWN_ALLOWANCES: u64 = 3;

/// What writes may add to a nearly full disk before compaction has had its turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Allowance {
    /// The bytes that the writes of this node's clients may still add.
    pub bytes: u64,
    /// Whether writes have gone so far beyond that, that even those of other leaders must wait.
    pub is_overdrawn: bool,
}

/// The disk's last report, and the log positions from which its use is counted.
#[derive(Debug, Default)]
pub(crate) struct Headroom {
    /// The free bytes in the last report; `None` if the disk's size is unknown.
    reported: Option<u64>,
    /// Whether a write has failed for lack of space and is still waiting. This overrides `reported`.
    is_full: bool,
    /// The end of what was written at the last report.
    measured_at: u64,
    /// Where the allowance begins. The records that compaction rewrites move it forward, so that they do not use it.
    pub(super) allowed_from: u64,
    /// The bytes that the compaction under way will free.
    pub(super) garbage_bytes: u64,
}

impl Engine {
    /// The lines between the disk's stages of pressure.
    #[inline]
    #[must_use]
    pub fn reserve(&self) -> Reserve {
        Reserve { bytes: self.settings.reserve_bytes, segment_bytes: self.settings.segment_bytes }
    }

    /// The free bytes that neither the waiting records nor the compaction under way will take; `None` if the disk's
    /// size is unknown. Every decision on disk space goes by this figure.
    #[inline]
    #[must_use]
    pub fn free_bytes(&self) -> Option<u64> {
        let Headroom { reported, measured_at, .. } = self.headroom;
        let claimed = || self.log.end().saturating_sub(measured_at) + self.bytes_to_rewrite();
        reported.map(|free| free.saturating_sub(claimed()))
    }

    /// Whether a write has failed for lack of space, and holds up all writes behind it.
    #[inline]
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        self.headroom.is_full
    }

    /// The bytes that the log has and could still take; `None` if the disk's size is unknown. It is too low from the
    /// removal of a segment until the disk's next report.
    #[must_use]
    pub fn capacity_bytes(&self) -> Option<u64> {
        self.free_bytes().map(|free| free.saturating_add(self.bytes_to_rewrite() + self.log_bytes().0))
    }

    /// What writes may add before they must wait for compaction; `None` while the disk has ample space.
    #[inline]
    #[must_use]
    pub fn write_allowance(&self) -> Option<Allowance> {
        let free = self.free_bytes().filter(|&free| free < self.reserve().line(Pressure::Tight))?;
        if self.settings.planted.is(Mutant::WriteWithoutAllowance) {
            return None;
        }
        let above_floor = free.saturating_sub(self.reserve().line(Pressure::Scarce));
        let granted = (free.min(self.settings.reserve_bytes) / ALLOWANCE_PART).max(ALLOWANCE_BYTES_MIN);
        let used = self.log.end().saturating_sub(self.headroom.allowed_from);
        Some(Allowance {
            bytes: above_floor.max(granted.saturating_sub(used)),
            is_overdrawn: above_floor == 0 && used > OVERDRAWN_ALLOWANCES * granted,
        })
    }

    /// Whether at least `bytes` are free on the disk. True if unknown.
    pub(crate) fn has_free(&self, bytes: u64) -> bool {
        if self.is_disk_full() { bytes == 0 } else { self.free_bytes().is_none_or(|free| free >= bytes) }
    }

    /// Whether the disk is at this stage of pressure, or beyond.
    pub(super) fn has_reached(&self, stage: Pressure) -> bool {
        !self.has_free(self.reserve().line(stage))
    }

    /// Whether the disk has space to rewrite `live` bytes, plus a quarter for concurrent writes.
    pub(super) fn can_rewrite(&self, live: u64) -> bool {
        self.has_free(live.saturating_mul(5) / 4)
    }

    /// Takes the disk's reports on its space.
    pub(crate) fn note_space(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Free(bytes) => {
                (self.headroom.reported, self.headroom.measured_at) =
                    (Some(bytes), self.log.written_position());
            }
            DiskEvent::Full | DiskEvent::Room => self.headroom.is_full = event == DiskEvent::Full,
            DiskEvent::Written(_) | DiskEvent::Synced(_) | DiskEvent::Size(_) => {}
        }
    }

    /// Gives writes half of the bytes that compaction has just freed, up to a whole allowance.
    pub(super) fn share_freed_bytes(&mut self) {
        let Headroom { allowed_from, garbage_bytes, .. } = self.headroom;
        if self.settings.planted.is(Mutant::KeepFreedBytes) {
            return;
        }
        self.headroom.allowed_from = self.log.end().min(allowed_from + garbage_bytes / 2);
    }

    /// Renews the allowance if the disk has space, or if compaction `is_idle`: it has just found that it can free
    /// nothing now.
    pub(super) fn renew_allowance(&mut self, is_idle: bool) {
        if self.free_bytes().is_none_or(|free| free > self.reserve().line(Pressure::Scarce)) {
            self.headroom.allowed_from = self.log.end();
        } else if is_idle {
            // Compaction sees only synced segments, so it may yet find work in what is behind the watermark.
            let watermark = self.log.watermark();
            self.headroom.allowed_from = self.headroom.allowed_from.max(watermark);
            if self.write_allowance().is_some_and(|it| it.bytes == 0) && self.has_free(1) {
                self.append(&Record::Batch { watermark }, true);
            }
        }
    }
}
