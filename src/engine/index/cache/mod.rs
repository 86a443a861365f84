//! The value cache: first in, first out, with a second chance for values that were read.
//!
//! Values are appended to chunks, with six bytes of overhead each. Eviction frees whole chunks, oldest first. A
//! value that was read since it was inserted or last moved is copied to the newest chunk instead. This approximates
//! LRU, and a read only sets one bit. A value of [`LARGE_BYTES`] or more gets its own chunk: it is copied once and
//! then shared.
//!
//! A value is addressed only by its [`CacheSlot`]. Slots are reused, so an index entry must clear its slot when the
//! value is removed or evicted. Each value records its owning entry so that eviction can update it. Removal only
//! lowers the chunk's live bytes, which avoids touching cold memory; eviction later asks each owner whether it still
//! holds its slot. [`shrink`] gives the memory of removed values back.
//!
//! Values of memory-only keyspaces are pinned: stored separately, never evicted and not counted against the
//! capacity. This module never interprets values or accesses the disk.
//!
//! ```text
//! slot     | chunk 24 bits | offset 24 bits |      chunk below 2^23
//!          | 1 | zero 15 bits | arena handle 32 bits |     small and pinned
//! chunk    | owner u32 | length 15 bits, touched | value | owner ...
//! ```

#[cfg(test)]
mod audit;
mod shrink;

use super::arena::{Arena, Handle};
use super::pool::{Buffer, Pool};
use crate::CacheSlot;
use crate::limits::{
    CACHE_COPIES_PER_TURN, CACHE_DEAD_PARTS, PINNED_SMALL_BYTES_MAX, PINNED_SMALL_BYTES_OVER,
};
use bytes::Bytes;
use gtstore_protocol::limits::PINNED_BYTES_OVER;
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::types::Instant;
use std::collections::BTreeMap;
use std::mem;

/// The log position given for a memory-only value, which has no log record and so is never evicted.
pub const PINNED: u64 = u64::MAX;

/// Bytes of a chunk, in a cache of 4 MiB or more.
const CHUNK_BYTES: usize = 256 << 10;
/// Bytes of a chunk in the smallest cache, which has four.
const CHUNK_BYTES_MIN: usize = 4 << 10;
/// Values of at least this size get their own chunk. Small caches use an eighth of a chunk instead, to limit the
/// waste at a chunk's end.
const LARGE_BYTES: usize = 16 << 10;
const CHUNKS_MAX: usize = 1 << 23;
const OFFSET_BITS: u32 = 24;
const IN_ARENA: u64 = 1 << 47;

const HEADER_BYTES: usize = 6;
const LENGTH_MASK: u16 = (1 << 15) - 1;
const TOUCHED: u16 = 1 << 15;

/// The holders of cache slots, identified by the handle passed to [`Cache::insert`].
pub trait Owners {
    /// Prefetches the first [`PREFETCHED_KEYS`] of these owners, which eviction is about to check.
    fn prefetch(&self, _owners: impl Iterator<Item = Handle>) {}
    /// Whether `owner` still holds `slot`.
    fn hold(&self, owner: Handle, slot: CacheSlot) -> bool;
    /// Tells `owner` that its value moved to `new`, or was evicted if that is `None`.
    fn change(&mut self, owner: Handle, old: CacheSlot, new: Option<CacheSlot>);
}

/// The bytes used by the values of memory-only keyspaces, which are never evicted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Pinned {
    /// The bytes of small values, which share arena pages.
    pub small: u64,
    /// The bytes of large values, which have their own allocations.
    pub large: u64,
}

impl Pinned {
    /// Whether a new value must be refused, given a capacity of `bytes_max`.
    #[must_use]
    pub fn is_full(self, bytes_max: u64) -> bool {
        self.small + self.large >= self.bytes_max(bytes_max)
    }

    /// The bytes from which new values are refused, given a `capacity`. Small values also have a limit of their own.
    #[must_use]
    pub fn bytes_max(self, capacity: u64) -> u64 {
        capacity.min(PINNED_SMALL_BYTES_MAX + self.large)
    }

    /// Whether even a replica of another node's value must be refused. This limit is higher because owners would
    /// diverge if each stopped at the same byte count, and because the remaining owners hold more after a node is
    /// evicted.
    #[must_use]
    pub fn is_used_up(self, bytes_max: u64) -> bool {
        let most = bytes_max.saturating_mul(2).saturating_add(PINNED_BYTES_OVER);
        self.small + self.large >= most || self.small >= PINNED_SMALL_BYTES_MAX + PINNED_SMALL_BYTES_OVER
    }
}

/// Cached and pinned values.
#[derive(Debug)]
pub struct Cache {
    /// The capacity that eviction keeps to. It falls in steps to `wanted_bytes`, the capacity that was last set.
    bytes_max: usize,
    wanted_bytes: usize,
    chunk_bytes: usize,
    large_bytes: usize,
    chunks: Vec<Option<Chunk>>,
    /// Numbers of chunks that were freed.
    vacant: Vec<u32>,
    /// Evictable chunks, oldest first.
    queue: BTreeMap<u64, u32>,
    next_turn: u64,
    /// The chunk number at which the search for sparse chunks goes on.
    hand: usize,
    /// The chunk that values are appended to.
    current: Option<u32>,
    /// The memory of the chunks of small values.
    pool: Pool,
    /// The log's end position when it was last seen to grow. `grown_at` is the time of that. Together they show whether
    /// the node is idle, in which case the cache is compacted further.
    log_end: u64,
    grown_at: Instant,
    /// The cache is compacted while removed values take more than `1 / dead_parts` of its bytes.
    dead_parts: usize,
    /// `bytes` is the size of all chunks in the eviction queue. `live_bytes` counts only values that were not removed.
    bytes: usize,
    live_bytes: usize,
    /// The small values of memory-only keyspaces, each prefixed with its length.
    pinned: Arena,
    /// The bytes of the large values of memory-only keyspaces.
    pinned_large_bytes: usize,
}

#[derive(Debug)]
struct Chunk {
    /// The chunk's key in the eviction queue.
    turn: u64,
    /// The highest log position of a value inserted here, not counting values moved by eviction.
    newest: u64,
    held: Held,
}

#[derive(Debug)]
enum Held {
    /// Values, each after its header. `live` is the bytes of those not yet removed, with their headers.
    Small { bytes: Buffer, live: usize },
    /// A single large value, which has the chunk to itself.
    Large { owner: Handle, value: Bytes, touched: bool },
    /// A single large value of a memory-only keyspace. Its chunk is not in the eviction queue.
    Pinned(Bytes),
}

impl Cache {
    /// A cache that keeps about `bytes_max` bytes, at least 16 KiB.
    #[must_use]
    pub fn new(bytes_max: usize) -> Self {
        let bytes_max = bytes_max.max(CHUNK_BYTES_MIN * 4);
        let chunk_bytes = (bytes_max / 16).clamp(CHUNK_BYTES_MIN, CHUNK_BYTES);
        Self {
            bytes_max,
            wanted_bytes: bytes_max,
            chunk_bytes,
            large_bytes: (chunk_bytes / 8).min(LARGE_BYTES),
            chunks: Vec::new(),
            vacant: Vec::new(),
            queue: BTreeMap::new(),
            next_turn: 0,
            hand: 0,
            current: None,
            pool: Pool::new(chunk_bytes),
            log_end: 0,
            grown_at: Instant::default(),
            dead_parts: CACHE_DEAD_PARTS,
            bytes: 0,
            live_bytes: 0,
            pinned: Arena::default(),
            pinned_large_bytes: 0,
        }
    }

    /// Caches a copy of a value, which may be a slice of a receive buffer. The value is not evicted until the
    /// record at log position `position` is written, and never if that is [`PINNED`]. The cache may exceed its
    /// capacity until [`evict`](Self::evict) is called. Returns `None`, and caches nothing, if no slot is left.
    pub fn insert(&mut self, owner: Handle, value: &[u8], position: u64) -> Option<CacheSlot> {
        if position == PINNED {
            return self.pin(value);
        }
        if value.len() < self.large_bytes {
            return self.append(Header { owner, bits: value.len() as u16 }, value, position);
        }
        let number = self.vacant_number()?;
        self.bytes += weight(value);
        self.live_bytes += weight(value);
        let held = Held::Large { owner, value: Bytes::copy_from_slice(value), touched: false };
        self.add_chunk(number, held, position);
        Some(slot_of(number, 0))
    }

    /// Overwrites a cached value in place with one of the same length, which avoids touching fresh memory. The new
    /// value is marked as read, because its chunk may be close to eviction.
    ///
    /// Returns false, and changes nothing, if the old value is large or pinned, or if the cache is more than half full.
    /// Eviction skips chunks whose values are not on disk yet, so a full cache must not have such values in every
    /// chunk.
    #[inline]
    pub fn overwrite(&mut self, slot: CacheSlot, owner: Handle, value: &[u8], position: u64) -> bool {
        if self.bytes > self.bytes_max / 2 {
            return false;
        }
        let (number, offset) = parts(slot);
        let Some(Some(Chunk { newest, held: Held::Small { bytes, .. }, .. })) = self.chunks.get_mut(number)
        else {
            return false;
        };
        let Some(old) = bytes.get_mut(offset + HEADER_BYTES..offset + HEADER_BYTES + value.len()) else {
            return false;
        };
        old.copy_from_slice(value);
        Header { owner, bits: value.len() as u16 | TOUCHED }.write(bytes, offset);
        *newest = position.max(*newest);
        true
    }

    /// Returns a value and marks it as read. Small values are copied.
    pub fn get(&mut self, slot: CacheSlot) -> Option<Bytes> {
        match self.chunks.get(parts(slot).0).and_then(Option::as_ref).map(|chunk| &chunk.held) {
            Some(Held::Large { value, .. } | Held::Pinned(value)) => {
                let value = value.clone();
                self.borrow(slot).map(|_| value)
            }
            Some(Held::Small { .. }) | None => self.borrow(slot).map(Bytes::copy_from_slice),
        }
    }

    /// Borrows a value and marks it as read.
    #[inline]
    pub fn borrow(&mut self, slot: CacheSlot) -> Option<&[u8]> {
        if let Some(handle) = pinned_handle(slot) {
            let (length, value) = self.pinned.get(handle).split_first_chunk()?;
            return value.get(..usize::from(u16::from_le_bytes(*length)));
        }
        let (number, offset) = parts(slot);
        match &mut self.chunks.get_mut(number)?.as_mut()?.held {
            Held::Small { bytes, .. } => {
                let header = Header::read(bytes, offset)?;
                if header.bits & TOUCHED == 0 {
                    Header { bits: header.bits | TOUCHED, ..header }.write(bytes, offset);
                }
                Some(header.value(bytes, offset))
            }
            Held::Large { value, touched, .. } => {
                *touched = true;
                Some(value)
            }
            Held::Pinned(value) => Some(value),
        }
    }

    /// Borrows a small value without marking it as read.
    #[inline]
    pub fn peek(&self, slot: CacheSlot, value_bytes: usize) -> Option<&[u8]> {
        self.memory_of(slot, value_bytes)?.get(HEADER_BYTES..)
    }

    /// The memory of a small value and its header, for prefetching. The value is not marked as read.
    #[must_use]
    #[inline]
    pub fn memory_of(&self, slot: CacheSlot, value_bytes: usize) -> Option<&[u8]> {
        let (number, offset) = parts(slot);
        match &self.chunks.get(number)?.as_ref()?.held {
            Held::Small { bytes, .. } => bytes.get(offset..offset + HEADER_BYTES + value_bytes),
            Held::Large { .. } | Held::Pinned(_) => None,
        }
    }

    /// Removes a value of length `value_bytes`, and frees its chunk if that is now empty.
    pub fn remove(&mut self, slot: CacheSlot, value_bytes: usize) {
        if let Some(handle) = pinned_handle(slot) {
            return self.pinned.remove(handle);
        }
        let (number, _) = parts(slot);
        let Some(chunk) = self.chunks.get_mut(number).and_then(Option::as_mut) else { return };
        let left = match &mut chunk.held {
            Held::Small { live, .. } => {
                self.live_bytes -= HEADER_BYTES + value_bytes;
                *live -= HEADER_BYTES + value_bytes;
                *live
            }
            Held::Large { value, .. } => {
                self.live_bytes -= weight(value);
                0
            }
            Held::Pinned(value) => {
                self.pinned_large_bytes -= weight(value);
                0
            }
        };
        if left == 0 {
            if let Some(Held::Small { bytes, .. }) = self.take_chunk(number).map(|chunk| chunk.held) {
                self.pool.give_back(bytes);
            }
            self.vacant.push(number as u32);
        }
    }

    /// Records the new handle of a value's owner.
    pub fn set_owner(&mut self, slot: CacheSlot, new_owner: Handle) {
        if pinned_handle(slot).is_some() {
            return;
        }
        let (number, offset) = parts(slot);
        let Some(chunk) = self.chunks.get_mut(number).and_then(Option::as_mut) else { return };
        match &mut chunk.held {
            Held::Small { bytes, .. } => {
                if let Some(header) = Header::read(bytes, offset) {
                    Header { owner: new_owner, ..header }.write(bytes, offset);
                }
            }
            Held::Large { owner, .. } => *owner = new_owner,
            Held::Pinned(_) => {}
        }
    }

    /// Evicts the oldest chunk if the cache is over capacity. Values that were read move to the newest chunk, the
    /// rest are dropped, and `owners` are updated. A chunk with a value at or beyond log position `written` is
    /// requeued, because that value is not on disk yet.
    ///
    /// Works on one chunk. Returns whether it is worth calling again at once.
    pub fn evict(&mut self, written: u64, owners: &mut impl Owners) -> bool {
        if self.bytes <= self.bytes_max {
            return false;
        }
        let Some((_, &number)) = self.queue.first_key_value() else { return false };
        let number = number as usize;
        // If the values that were not removed fill at most half of the cache, all of them are kept.
        let roomy = self.live_bytes <= self.bytes_max / 2;
        let Some(chunk) = self.chunks.get_mut(number).and_then(Option::as_mut) else { return false };
        if chunk.newest >= written {
            self.requeue(number);
            return false;
        }
        if let Held::Large { touched, .. } = &mut chunk.held
            && (mem::take(touched) || roomy)
        {
            self.requeue(number);
            return true;
        }
        // Free the chunk number only after updating all owners, so that no new slot equals an old one.
        match self.take_chunk(number).map(|chunk| chunk.held) {
            Some(Held::Small { bytes, .. }) => {
                let second_chance = |header: Header| {
                    (roomy || header.bits & TOUCHED != 0)
                        .then_some(Header { bits: header.bits & LENGTH_MASK, ..header })
                };
                // Position 0: the records are written, or the chunk would not be evicted.
                self.sift(number, &bytes, 0, second_chance, owners);
                self.pool.give_back(bytes);
            }
            Some(Held::Large { owner, value, .. }) => {
                self.live_bytes -= weight(&value);
                owners.change(owner, slot_of(number as u32, 0), None);
            }
            Some(Held::Pinned(_)) | None => {}
        }
        self.vacant.push(number as u32);
        self.bytes > self.bytes_max
    }

    /// Does one turn's share of eviction: calls [`evict`](Self::evict) at most `chunks` times. After a backup or a
    /// shard move every value is marked as read, so the whole cache is copied once before it shrinks. That copying is
    /// spread over many turns, as long as the cache is less than a quarter over its capacity.
    pub fn evict_slice(&mut self, written: u64, chunks: usize, owners: &mut impl Owners) {
        self.lower_capacity();
        let mut copied = 0;
        for _ in 0..chunks {
            let next = self.queue.values().next().and_then(|&number| self.chunks.get(number as usize));
            let is_small = matches!(next, Some(Some(Chunk { held: Held::Small { .. }, .. })));
            let before = self.bytes;
            if !self.evict(written, owners) {
                return;
            }
            copied += usize::from(is_small && self.bytes >= before);
            if copied >= CACHE_COPIES_PER_TURN
                && self.bytes.saturating_sub(self.bytes_max) < self.bytes_max / 4
            {
                return;
            }
        }
    }

    /// Bytes used by evictable values, including overhead.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes + self.chunks.capacity() * size_of::<Option<Chunk>>()
    }

    /// The bytes taken by the values of memory-only keyspaces.
    #[must_use]
    pub fn pinned_bytes(&self) -> usize {
        self.pinned.bytes() + self.pinned_large_bytes
    }

    /// The bytes used by the values of memory-only keyspaces, split into small and large.
    #[must_use]
    pub fn pinned(&self) -> Pinned {
        Pinned { small: self.pinned.bytes() as u64, large: self.pinned_large_bytes as u64 }
    }

    fn pin(&mut self, value: &[u8]) -> Option<CacheSlot> {
        match u16::try_from(value.len()) {
            Ok(length) if value.len() < self.large_bytes => {
                let handle = self.pinned.insert_with(2 + value.len(), |place| {
                    if let Some((head, rest)) = place.split_first_chunk_mut() {
                        *head = length.to_le_bytes();
                        rest.copy_from_slice(value);
                    }
                })?;
                Some(CacheSlot(IN_ARENA | u64::from(handle.0)))
            }
            Ok(_) | Err(_) => {
                let number = self.vacant_number()?;
                let held = Held::Pinned(Bytes::copy_from_slice(value));
                self.chunks[number as usize] = Some(Chunk { turn: 0, newest: PINNED, held });
                self.pinned_large_bytes += weight(value);
                Some(slot_of(number, 0))
            }
        }
    }

    /// Appends a small value to the current chunk.
    fn append(&mut self, header: Header, value: &[u8], position: u64) -> Option<CacheSlot> {
        let needed = HEADER_BYTES + value.len();
        let fits = |chunk: &Chunk| match &chunk.held {
            Held::Small { bytes, .. } => bytes.len() + needed <= self.chunk_bytes,
            Held::Large { .. } | Held::Pinned(_) => false,
        };
        let chunk_at = |number: u32| self.chunks.get(number as usize).and_then(Option::as_ref);
        let number = match self.current.filter(|&number| chunk_at(number).is_some_and(fits)) {
            Some(number) => number,
            None => {
                let number = self.vacant_number()?;
                let bytes = self.pool.take(number);
                self.add_chunk(number, Held::Small { bytes, live: 0 }, 0);
                self.bytes += self.chunk_bytes;
                self.current = Some(number);
                number
            }
        };
        let chunk = self.chunks.get_mut(number as usize)?.as_mut()?;
        let Held::Small { bytes, live } = &mut chunk.held else { return None };
        let offset = bytes.len();
        bytes.extend_from_slice(&header.to_bytes());
        bytes.extend_from_slice(value);
        *live += needed;
        chunk.newest = chunk.newest.max(position);
        self.live_bytes += needed;
        Some(slot_of(number, offset))
    }

    /// Empties a chunk that was unlinked. A value for which `keep` gives a header is copied to the current chunk, as if
    /// inserted at log position `position`, and the others are evicted. Returns the number of headers in the chunk.
    fn sift(
        &mut self,
        number: usize,
        bytes: &[u8],
        position: u64,
        keep: impl Fn(Header) -> Option<Header>,
        owners: &mut impl Owners,
    ) -> usize {
        let mut count = 0_usize;
        for (offset, header) in headers(bytes, 0) {
            if count.is_multiple_of(PREFETCHED_KEYS) {
                owners.prefetch(headers(bytes, offset).map(|(_, header)| header.owner));
            }
            count += 1;
            let slot = slot_of(number as u32, offset);
            if owners.hold(header.owner, slot) {
                self.live_bytes -= HEADER_BYTES + header.length();
                let place =
                    keep(header).and_then(|kept| self.append(kept, header.value(bytes, offset), position));
                owners.change(header.owner, slot, place);
            }
        }
        count
    }

    /// Adds a chunk at the end of the eviction queue, under a [vacant number](Self::vacant_number).
    fn add_chunk(&mut self, number: u32, held: Held, newest: u64) {
        let turn = self.next_turn;
        self.chunks[number as usize] = Some(Chunk { turn, newest, held });
        self.next_turn += 1;
        self.queue.insert(turn, number);
    }

    /// Takes a number for a new chunk.
    fn vacant_number(&mut self) -> Option<u32> {
        if self.vacant.is_empty() && self.chunks.len() < CHUNKS_MAX {
            self.chunks.push(None);
            return Some((self.chunks.len() - 1) as u32);
        }
        self.vacant.pop()
    }

    /// Unlinks a chunk. The caller adds its number to `vacant`.
    fn take_chunk(&mut self, number: usize) -> Option<Chunk> {
        let chunk = self.chunks.get_mut(number)?.take()?;
        match &chunk.held {
            Held::Small { .. } => self.bytes -= self.chunk_bytes,
            Held::Large { value, .. } => self.bytes -= weight(value),
            Held::Pinned(_) => return Some(chunk),
        }
        self.queue.remove(&chunk.turn);
        self.current = self.current.filter(|&current| current as usize != number);
        Some(chunk)
    }

    /// Moves a chunk to the end of the eviction queue without changing its contents.
    fn requeue(&mut self, number: usize) {
        let Some(chunk) = self.chunks.get_mut(number).and_then(Option::as_mut) else { return };
        self.queue.remove(&chunk.turn);
        chunk.turn = self.next_turn;
        self.next_turn += 1;
        self.queue.insert(chunk.turn, number as u32);
    }
}

/// The header of a small value.
#[derive(Clone, Copy)]
struct Header {
    owner: Handle,
    /// The length in the low 15 bits, and the `TOUCHED` flag.
    bits: u16,
}

impl Header {
    fn read(bytes: &[u8], offset: usize) -> Option<Self> {
        let &[a, b, c, d, e, f] = bytes.get(offset..)?.first_chunk::<HEADER_BYTES>()?;
        Some(Self { owner: Handle(u32::from_le_bytes([a, b, c, d])), bits: u16::from_le_bytes([e, f]) })
    }

    fn to_bytes(self) -> [u8; HEADER_BYTES] {
        let ([a, b, c, d], [e, f]) = (self.owner.0.to_le_bytes(), self.bits.to_le_bytes());
        [a, b, c, d, e, f]
    }

    fn write(self, bytes: &mut [u8], offset: usize) {
        if let Some(place) = bytes.get_mut(offset..).and_then(<[u8]>::first_chunk_mut) {
            *place = self.to_bytes();
        }
    }

    fn length(self) -> usize {
        usize::from(self.bits & LENGTH_MASK)
    }

    fn value(self, bytes: &[u8], offset: usize) -> &[u8] {
        let start = offset + HEADER_BYTES;
        bytes.get(start..start + self.length()).unwrap_or_default()
    }
}

/// Bytes that a large value uses, including its chunk.
fn weight(value: &[u8]) -> usize {
    value.len() + size_of::<Chunk>()
}

fn slot_of(number: u32, offset: usize) -> CacheSlot {
    CacheSlot(u64::from(number) << OFFSET_BITS | offset as u64)
}

/// A slot's chunk and offset.
fn parts(slot: CacheSlot) -> (usize, usize) {
    let offset = slot.0 & ((1 << OFFSET_BITS) - 1);
    ((slot.0 >> OFFSET_BITS) as usize, offset as usize)
}

fn pinned_handle(slot: CacheSlot) -> Option<Handle> {
    (slot.0 & IN_ARENA != 0).then_some(Handle(slot.0 as u32))
}

/// The offsets and headers of a chunk's values, from the one at `offset` on.
fn headers(bytes: &[u8], offset: usize) -> impl Iterator<Item = (usize, Header)> {
    let at = move |offset| Some((offset, Header::read(bytes, offset)?));
    std::iter::successors(at(offset), move |(offset, header)| at(offset + HEADER_BYTES + header.length()))
}

#[cfg(test)]
mod tests;
