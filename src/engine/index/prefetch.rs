//! Loads the memory that a group of keys will need into the processor's cache.
//!
//! With many keys, a lookup is a chain of cache misses: the shard's hash table, its slot, the entry, the value. One by
//! one, requests wait for each miss in turn. Here each step is taken for all keys before the next step. These loads are
//! independent, so the processor overlaps them. Prefetching changes no state and is optional.

use super::arena::{Arena, Handle};
use super::entry::Entry;
use super::{HashedKey, Index};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use std::cmp::Ordering;
use std::hint::black_box;

/// What to prefetch in addition to a key's index entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Prefetch {
    /// Only the index entry.
    Outline,
    /// The cached value, for a read.
    Value,
    /// The cached value and the hash tree leaf, for a write.
    Leaf,
}

impl Index {
    /// Prefetches for the first [`PREFETCHED_KEYS`] keys. The loops are short, so that many misses are in flight.
    #[inline]
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = (HashedKey<'a>, Prefetch)>) {
        let (mut shelves, mut count, mut seen) = ([None; PREFETCHED_KEYS], 0, 0);
        for (found, (key, need)) in shelves.iter_mut().zip(keys) {
            *found = self.shelf(key.shard).map(|shelf| (shelf, key.tag(), need));
            count += 1;
        }
        let shelves = || shelves.iter().take(count).flatten();
        for &(shelf, tag, need) in shelves() {
            seen ^= shelf.prefetch(tag, need == Prefetch::Leaf);
        }
        let mut entries: [&[u8]; PREFETCHED_KEYS] = Default::default();
        for (entry, &(shelf, tag, _)) in entries.iter_mut().zip(shelves()) {
            let handle = shelf.seek(tag, |_| Ordering::Equal).ok().and_then(|at| shelf.handle_at(at));
            *entry = handle.map(|handle| self.arena.get(handle)).unwrap_or_default();
        }
        touch(entries.iter().take(count));
        let mut values: [&[u8]; PREFETCHED_KEYS] = Default::default();
        for ((value, entry), &(.., need)) in values.iter_mut().zip(&entries).zip(shelves()) {
            if need != Prefetch::Outline {
                let memory = Entry::new(entry)
                    .first_value()
                    .and_then(|(slot, bytes)| self.cache.memory_of(slot, bytes));
                *value = memory.unwrap_or_default();
            }
        }
        touch(values.iter().take(count));
        black_box(seen);
    }

    /// Yields the slots of a scan of this index unchanged, and prefetches their entries into the CPU's cache.
    pub(super) fn read_ahead(
        &self,
        slots: impl Iterator<Item = (u32, Handle)> + Clone,
    ) -> impl Iterator<Item = (u32, Handle)> {
        read_ahead(&self.arena, slots)
    }
}

/// Yields the slots of an index scan unchanged, and prefetches their entries, which are scattered over the arena.
/// Prefetching begins at the second slot, because many callers want only one.
pub(super) fn read_ahead(
    arena: &Arena,
    mut slots: impl Iterator<Item = (u32, Handle)> + Clone,
) -> impl Iterator<Item = (u32, Handle)> {
    (0..).map_while(move |at: usize| {
        if at % PREFETCHED_KEYS == 1 {
            entries(arena, slots.clone().map(|(_, handle)| handle));
        }
        slots.next()
    })
}

/// Prefetches the entries of the first [`PREFETCHED_KEYS`] handles, which may be stale.
pub(super) fn entries(arena: &Arena, handles: impl Iterator<Item = Handle>) {
    let mut entries: [&[u8]; PREFETCHED_KEYS] = Default::default();
    for (entry, handle) in entries.iter_mut().zip(handles) {
        *entry = arena.get(handle);
    }
    touch(entries.iter());
}

/// Loads the first, middle and last byte of each slice. That covers every cache line of a slice of up to 128 bytes.
#[inline(always)]
fn touch<'a>(slices: impl Iterator<Item = &'a &'a [u8]>) {
    let used = slices.filter(|bytes| !bytes.is_empty());
    // The result means nothing. It keeps the compiler from dropping the loads.
    black_box(used.fold(0, |seen, bytes| seen ^ bytes[0] ^ bytes[bytes.len() / 2] ^ bytes[bytes.len() - 1]));
}
