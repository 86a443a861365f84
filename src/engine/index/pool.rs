//! Buffers of one size, for the pages of an arena or the chunks of the cache, whose memory goes back to the system.
//!
//! An allocator keeps a small freed buffer for later, but unmaps a block that it has mapped separately. So buffers are
//! cut from such blocks. Once enough are free, the contents of the newest block move to free buffers in older ones, and
//! that block is freed. Handles and slots name a buffer's holder, so they stay valid.

use crate::limits::{POOL_BLOCK_BYTES_MAX, POOL_BLOCK_BYTES_MIN, POOL_BLOCK_PARTS, POOL_BYTES_PER_TURN};
use bytes::{Bytes, BytesMut};
use std::ops::{Deref, DerefMut};

/// The bytes of one page or chunk.
#[derive(Debug, Default)]
pub struct Buffer {
    bytes: BytesMut,
    /// The buffer's number in its pool. Those of a newer block are higher.
    place: usize,
}

impl Buffer {
    /// Zeros in an allocation of their own, which belongs to no pool.
    pub fn alone(length: usize) -> Self {
        Self { bytes: BytesMut::zeroed(length), place: usize::MAX }
    }

    /// Appends `bytes`.
    #[inline]
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Appends zeros up to `length` bytes.
    pub fn pad(&mut self, length: usize) {
        self.bytes.resize(length, 0);
    }
}

impl Deref for Buffer {
    type Target = [u8];

    #[inline(always)]
    fn deref(&self) -> &[u8] {
        &self.bytes
    }
}

impl DerefMut for Buffer {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.bytes
    }
}

/// The blocks of one arena or cache.
#[derive(Debug)]
pub struct Pool {
    buffer_bytes: usize,
    /// The place of each block's first buffer, oldest block first.
    blocks: Vec<usize>,
    /// By place, the number of the page or chunk that holds the buffer; `None` if it is free.
    holders: Vec<Option<u32>>,
    /// The buffer that was freed last is used first, because it may still be in the processor's cache.
    free: Vec<Buffer>,
    /// Whether the pool grows by single buffers from the allocator's heap, instead of by mapping new blocks. That
    /// reuses memory which the process has freed but the allocator has kept, so a node that is low on memory takes less
    /// from the system.
    pub prefers_heap: bool,
}

impl Pool {
    /// An empty pool of buffers that have room for `buffer_bytes`.
    pub fn new(buffer_bytes: usize) -> Self {
        Self { buffer_bytes, blocks: Vec::new(), holders: Vec::new(), free: Vec::new(), prefers_heap: false }
    }

    /// An empty buffer for the page or chunk with the number `holder`.
    pub fn take(&mut self, holder: u32) -> Buffer {
        let buffer = self.free.pop().unwrap_or_else(|| self.grow());
        self.holders[buffer.place] = Some(holder);
        buffer
    }

    /// Takes back a buffer of this pool.
    pub fn give_back(&mut self, mut buffer: Buffer) {
        if let Some(holder) = self.holders.get_mut(buffer.place) {
            *holder = None;
            buffer.bytes.clear();
            self.free.push(buffer);
        }
    }

    /// Does one turn's share of freeing blocks. `buffer_of` finds the buffer in one of the `holders`.
    pub fn shrink<T>(&mut self, holders: &mut [T], buffer_of: impl Fn(&mut T) -> Option<&mut Buffer>) {
        let mut left = POOL_BYTES_PER_TURN;
        while left > 0
            && let Some(first) = self.spare_block()
        {
            for place in first..self.holders.len() {
                let Some(holder) = self.holders[place] else { continue };
                let held = holders.get_mut(holder as usize).and_then(&buffer_of);
                let older = self.free.iter().rposition(|buffer| buffer.place < first);
                let (Some(held), Some(older), 1..) = (held, older, left) else { return };
                let mut target = self.free.swap_remove(older);
                target.extend_from_slice(held);
                self.holders[target.place] = Some(holder);
                self.give_back(std::mem::replace(held, target));
                left = left.saturating_sub(self.buffer_bytes);
            }
            left = left.saturating_sub((self.holders.len() - first) * self.buffer_bytes);
            self.free.retain(|buffer| buffer.place < first);
            self.holders.truncate(first);
            self.blocks.pop();
        }
    }

    /// Whether [`shrink`](Self::shrink) has work.
    pub fn can_shrink(&self) -> bool {
        self.spare_block().is_some()
    }

    /// If the newest block can be freed, returns the number of its first buffer. The older blocks must have room for
    /// its contents, and some buffers to spare. Otherwise allocating and freeing a single page over and over would map
    /// and unmap a block each time.
    fn spare_block(&self) -> Option<usize> {
        self.blocks.last().copied().filter(|first| self.free.len() > (self.holders.len() - first) * 5 / 4)
    }

    /// Adds a block, and returns its first buffer.
    #[cold]
    fn grow(&mut self) -> Buffer {
        let first = self.holders.len();
        let pool_bytes = first * self.buffer_bytes;
        let mut bytes = if self.prefers_heap || pool_bytes < POOL_BLOCK_BYTES_MIN {
            BytesMut::with_capacity(self.buffer_bytes)
        } else {
            let wanted = (pool_bytes / POOL_BLOCK_PARTS).clamp(POOL_BLOCK_BYTES_MIN, POOL_BLOCK_BYTES_MAX);
            mapped(wanted.next_multiple_of(self.buffer_bytes))
        };
        let count = bytes.capacity() / self.buffer_bytes;
        for at in (1..count).rev() {
            self.free.push(Buffer { bytes: bytes.split_off(at * self.buffer_bytes), place: first + at });
        }
        self.blocks.push(first);
        self.holders.resize(first + count, None);
        Buffer { bytes, place: first }
    }
}

/// Allocates an empty block with room for `bytes`, which goes back to the system when it is freed. glibc gives an
/// allocation of [`POOL_BLOCK_BYTES_MAX`] its own `mmap`, and keeps that mapping when the allocation shrinks. So that
/// size is allocated first, and then shrunk. With another allocator, or if address space is short, this is an ordinary
/// allocation.
fn mapped(bytes: usize) -> BytesMut {
    let mut block = Vec::<u8>::new();
    if block.try_reserve_exact(POOL_BLOCK_BYTES_MAX).is_ok() {
        block.shrink_to(bytes);
    }
    let mut block = BytesMut::from(Bytes::from(block));
    block.reserve(bytes);
    block
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES: usize = 64 << 10;

    fn filled(pool: &mut Pool, holder: u32) -> Option<Buffer> {
        let mut buffer = pool.take(holder);
        assert!(buffer.is_empty() && buffer.bytes.capacity() == BYTES);
        buffer.extend_from_slice(&[holder as u8; 1000]);
        Some(buffer)
    }

    #[test]
    fn scattered_free_buffers_free_whole_blocks_in_steps_and_the_others_keep_their_bytes() {
        let (mut pool, mut held) = (Pool::new(BYTES), Vec::new());
        for holder in 0..1000 {
            pool.prefers_heap = (500..520).contains(&holder);
            held.push(filled(&mut pool, holder));
        }
        assert!(pool.holders.len() < 1040 && pool.blocks.len() < 150 && !pool.can_shrink());
        for (_, buffer) in held.iter_mut().enumerate().filter(|(holder, _)| holder % 4 != 0) {
            pool.give_back(buffer.take().unwrap());
        }
        let mut turns = 0;
        while pool.can_shrink() {
            pool.shrink(&mut held, Option::as_mut);
            // New buffers are taken between two steps, also from the block that is being emptied.
            held.push(filled(&mut pool, 1000 + turns));
            turns += 1;
            assert!(turns < 30);
        }
        assert!(turns >= 10 && pool.holders.len() < 300, "{turns} turns, {} buffers", pool.holders.len());
        for (holder, buffer) in held.iter().enumerate() {
            let Some(buffer) = buffer else { continue };
            assert_eq!(buffer[..], [holder as u8; 1000]);
            assert_eq!(pool.holders[buffer.place], Some(holder as u32));
        }
    }

    #[test]
    fn a_buffer_that_comes_and_goes_frees_no_block() {
        let (mut pool, mut held) = (Pool::new(BYTES), Vec::new());
        for holder in 0..100 {
            let buffer = pool.take(holder);
            pool.give_back(buffer);
            assert!(!pool.can_shrink());
            held.push(filled(&mut pool, holder));
        }
    }
}
