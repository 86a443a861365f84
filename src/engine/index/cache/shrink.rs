//! Gives the cache's memory back: that of removed values, and the excess over a capacity that was lowered.
//!
//! One live value keeps its whole chunk. So while a fifth of the cache is dead, the live values of the emptiest chunks
//! are copied together. That copies at most four bytes for each byte that it frees, and evicts nothing. While
//! nothing is written, it goes on until a fifteenth is dead.

use super::{CHUNK_BYTES, CHUNKS_MAX, Cache, Chunk, Held, IN_ARENA, Owners, pinned_handle};
use crate::CacheSlot;
use crate::limits::{
    CACHE_CHUNKS_PER_TURN, CACHE_COPIES_PER_TURN, CACHE_DEAD_PARTS, CACHE_DEAD_PARTS_IDLE,
    CACHE_IDLE_AFTER_MS, CACHE_VALUES_PER_TURN, PINNED_KEPT_BYTES_MIN,
};
use gtstore_protocol::types::Instant;

impl Cache {
    /// Sets the capacity, to at least four chunks. [`evict_slice`](Self::evict_slice) frees any excess in steps.
    pub fn set_capacity(&mut self, bytes: usize) {
        self.wanted_bytes = bytes.max(4 * self.chunk_bytes);
        self.bytes_max = self.bytes_max.max(self.wanted_bytes);
    }

    /// Notes where the log ends, and so whether anything is being written.
    pub fn follow_log(&mut self, end: u64, now: Instant) {
        if end != self.log_end {
            (self.log_end, self.grown_at) = (end, now);
        }
        let is_idle = now >= self.grown_at.after_ms(CACHE_IDLE_AFTER_MS) && self.chunk_bytes == CHUNK_BYTES;
        self.dead_parts = if is_idle { CACHE_DEAD_PARTS_IDLE } else { CACHE_DEAD_PARTS };
    }

    /// Sets whether new memory for values comes from the allocator's heap instead of from separately mapped blocks: see
    /// [`Pool::prefers_heap`](crate::index::pool::Pool::prefers_heap).
    pub fn prefer_heap(&mut self, prefers_heap: bool) {
        (self.pool.prefers_heap, self.pinned.pool.prefers_heap) = (prefers_heap, prefers_heap);
    }

    /// Does one turn's share of giving the memory of freed chunks and pages back to the system. No slot changes.
    pub fn release(&mut self) {
        self.pinned.release();
        self.pool.shrink(&mut self.chunks, |chunk| match &mut chunk.as_mut()?.held {
            Held::Small { bytes, .. } => Some(bytes),
            Held::Large { .. } | Held::Pinned(_) => None,
        });
    }

    /// Whether [`release`](Self::release) has work.
    #[must_use]
    pub fn can_release(&self) -> bool {
        self.pool.can_shrink() || self.pinned.pool.can_shrink()
    }

    /// Does one turn's share of freeing the memory of removed values.
    pub fn compact_slice(&mut self, owners: &mut impl Owners) {
        let mut left = CACHE_VALUES_PER_TURN;
        while left > 0 && self.is_sparse() {
            let Some(number) = self.find_sparse() else { return };
            let Some(Chunk { newest, held: Held::Small { bytes, .. }, .. }) = self.take_chunk(number) else {
                return;
            };
            let values = self.sift(number, &bytes, newest, Some, owners);
            // Count a fixed cost for each chunk besides its values. Finding the chunk and copying its bytes take time
            // even if it has only a few values.
            left = left.saturating_sub(values + 2 * CACHE_CHUNKS_PER_TURN);
            self.pool.give_back(bytes);
            self.vacant.push(number as u32);
        }
    }

    /// Whether another turn would free memory. Values from log position `written` on cannot be evicted yet.
    #[must_use]
    pub fn can_shrink(&self, written: u64) -> bool {
        let oldest = || self.chunks.get(*self.queue.values().next()? as usize)?.as_ref();
        self.is_sparse() || (self.bytes > self.wanted_bytes && oldest().is_some_and(|it| it.newest < written))
    }

    /// The unused bytes in the pages that hold the small values of memory-only keyspaces. Returns 0 if there are too
    /// few for [defragmenting](Self::relocate_pinned) those pages to be worthwhile.
    #[must_use]
    pub fn sparse_pinned_bytes(&self) -> usize {
        if self.pinned.is_sparse() { self.pinned.bytes() - self.pinned.used_bytes() } else { 0 }
    }

    /// Whether the values of memory-only keyspaces take more bytes than half of the cache's current capacity. Expired
    /// ones are then freed early.
    #[must_use]
    pub fn is_short_of_memory(&self) -> bool {
        self.pinned.used_bytes() + self.pinned_large_bytes > PINNED_KEPT_BYTES_MIN.max(self.wanted_bytes / 2)
    }

    /// Moves a small memory-only value to a lower page, if one has room, and returns its new slot.
    pub fn relocate_pinned(&mut self, slot: CacheSlot) -> Option<CacheSlot> {
        let moved = self.pinned.relocate(pinned_handle(slot)?)?;
        Some(CacheSlot(IN_ARENA | u64::from(moved.0)))
    }

    /// Lowers the capacity by one turn's step towards the one that was set.
    pub(super) fn lower_capacity(&mut self) {
        let step = self.bytes.saturating_sub(CACHE_COPIES_PER_TURN * self.chunk_bytes);
        self.bytes_max = self.bytes_max.min(step).max(self.wanted_bytes);
    }

    /// Whether the cache should be compacted. Removed values must take more than one of `dead_parts` equal parts of
    /// its bytes, plus two chunks. A chunk number must also be free for the copies, because a value that is not on
    /// disk yet must not be dropped.
    fn is_sparse(&self) -> bool {
        self.bytes - self.live_bytes > self.bytes / self.dead_parts + 2 * self.chunk_bytes
            && (self.chunks.len() < CHUNKS_MAX || !self.vacant.is_empty())
    }

    /// The emptiest of the next few chunks, if it is sparse.
    fn find_sparse(&mut self) -> Option<usize> {
        let from = if self.hand < self.chunks.len() { self.hand } else { 0 };
        self.hand = from + CACHE_CHUNKS_PER_TURN;
        let next = self.chunks.iter().enumerate().skip(from).take(CACHE_CHUNKS_PER_TURN);
        let small = next.filter_map(|(number, chunk)| match chunk.as_ref()?.held {
            Held::Small { live, .. } => (self.current != Some(number as u32)).then_some((live, number)),
            Held::Large { .. } | Held::Pinned(_) => None,
        });
        let (live, number) = small.min()?;
        (self.chunk_bytes - live > self.chunk_bytes / self.dead_parts).then_some(number)
    }
}
