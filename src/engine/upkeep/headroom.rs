//! Holds writes back on a nearly full disk, so that they do not take the space that compaction needs.
//!
//! A pop frees space only once its segment is compacted, and first writes as much as it removes. If such writes used up
//! the disk, compaction could not rewrite a segment, and so could never remove one.
//!
//! ```text
//! ample --the free space, less what compaction will rewrite, is below the floor--> short: writes get an allowance
//!   ^                                                                                |  ^
//!   '--compaction has removed enough-------------------------------------------------'  '--it has found nothing to do
//! ```
//! The floor is three quarters of the reserve. The allowance is renewed whenever compaction has nothing to do, because
//! a disk that is full of live data can be emptied only by more deletes. A compaction of many segments does not stop
//! writes either, because they get half of what each segment frees.

use crate::Engine;
use crate::log::record::Record;

/// The allowance is the free space divided by this number. Compaction leaves a fifth of that space to other writes.
const ALLOWANCE_PART: u64 = 16;
/// The smallest allowance in bytes, which a few hundred deletes take.
const ALLOWANCE_BYTES_MIN: u64 = 64 << 10;
/// How many allowances the proposals of other leaders may use. Those leaders see only their own disks, and a refusal
/// leaves this node's copy behind.
const OVERDRAWN_ALLOWANCES: u64 = 3;

/// The log positions from which the use of the disk is counted.
#[derive(Debug, Default)]
pub(crate) struct Headroom {
    /// The end of what was written when the free space was last reported.
    pub(super) measured_at: u64,
    /// Where the allowance begins. The records that compaction rewrites move it forward, so that they do not use it.
    pub(super) allowed_from: u64,
    /// The bytes that the compaction under way will free.
    pub(super) garbage_bytes: u64,
}

impl Engine {
    /// The bytes that writes may add before they must wait for compaction; `None` unless the disk is nearly full.
    #[inline]
    #[must_use]
    pub fn writable_bytes(&self) -> Option<u64> {
        let free = self.free_ahead().filter(|&free| free < self.tight_bytes())?;
        Some(self.above_floor(free).max(self.allowance(free).saturating_sub(self.allowance_used())))
    }

    /// Whether writes have gone so far beyond [`writable_bytes`](Self::writable_bytes) that even those of other leaders
    /// must wait for compaction.
    #[inline]
    #[must_use]
    pub fn is_overdrawn(&self) -> bool {
        self.free_ahead().filter(|&free| free < self.tight_bytes()).is_some_and(|free| {
            self.above_floor(free) == 0 && self.allowance_used() > OVERDRAWN_ALLOWANCES * self.allowance(free)
        })
    }

    /// The free bytes that neither waiting records nor the compaction under way will take; `None` if the disk's size is
    /// unknown.
    #[must_use]
    pub fn unclaimed_bytes(&self) -> Option<u64> {
        self.free_ahead().map(|free| free.saturating_sub(self.bytes_to_rewrite()))
    }

    /// The free bytes once the compaction under way has removed its segment; `None` if the disk's size is unknown.
    #[must_use]
    pub fn free_after_compaction(&self) -> Option<u64> {
        self.unclaimed_bytes().map(|free| free.saturating_add(self.bytes_to_remove()))
    }

    /// The free bytes on the disk once the whole log is written.
    #[inline]
    fn free_ahead(&self) -> Option<u64> {
        let unmeasured = self.log.end().saturating_sub(self.headroom.measured_at);
        self.compaction.free().map(|free| free.saturating_sub(unmeasured))
    }

    /// Gives writes half of the bytes that compaction has just freed, up to a whole allowance.
    pub(super) fn share_freed_bytes(&mut self) {
        let Headroom { allowed_from, garbage_bytes, .. } = self.headroom;
        self.headroom.allowed_from = self.log.end().min(allowed_from + garbage_bytes / 2);
    }

    /// Renews the allowance if the disk has space, or if compaction `is_idle`: it has just found that it can free
    /// nothing now.
    pub(super) fn renew_allowance(&mut self, is_idle: bool) {
        if self.free_ahead().is_none_or(|free| self.above_floor(free) > 0) {
            self.headroom.allowed_from = self.log.end();
        } else if is_idle {
            // Compaction sees only synced segments, so it may yet find work in what is behind the watermark.
            let watermark = self.log.watermark();
            self.headroom.allowed_from = self.headroom.allowed_from.max(watermark);
            if self.writable_bytes() == Some(0) && self.compaction.has_free(1) {
                self.append(&Record::Batch { watermark }, true);
            }
        }
    }

    /// The free bytes that writes leave to compaction while it has work.
    pub(super) fn floor_bytes(&self) -> u64 {
        self.settings.reserve_bytes / 4 * 3
    }

    fn above_floor(&self, free: u64) -> u64 {
        free.saturating_sub(self.floor_bytes() + self.bytes_to_rewrite())
    }

    fn allowance(&self, free: u64) -> u64 {
        (free.min(self.settings.reserve_bytes) / ALLOWANCE_PART).max(ALLOWANCE_BYTES_MIN)
    }

    fn allowance_used(&self) -> u64 {
        self.log.end().saturating_sub(self.headroom.allowed_from)
    }
}
