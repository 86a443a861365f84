//! Moves index entries and small memory-only values together, so that the pages of removed ones are freed.
//!
//! Keys are removed in any order, and one entry keeps its whole page. An entry does not say which hash table points to
//! it, so a pass goes through all the tables, a slice in each turn. It changes no key and nothing on disk.

use super::arena::{Arena, Handle};
use super::cache::{Cache, Owners};
use super::entry::Entry;
use super::shelf::Shelf;
use super::{Index, shelf_mut};
use crate::CacheSlot;
use crate::limits::{PINNED_FREE_PARTS, TIDIED_KEYS_PER_REMOVAL, TIDIED_KEYS_PER_TURN, TIDIED_REMOVALS_MAX};
use crate::shards::next_shard;
use gtstore_protocol::types::Shard;
use smallvec::SmallVec;

/// The shard and hash table slot at which defragmenting resumes in the next turn. Keys that move to an earlier slot
/// between two turns are missed, and are left to a later pass.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Cursor {
    pub(crate) shard: Shard,
    slot: usize,
}

impl Cursor {
    /// Continues defragmenting in the hash table of `shard`, which must be the first non-empty shard at or after the
    /// cursor. Visits up to `looks` slots, and returns the position at which to resume.
    pub(crate) fn advance(
        self,
        shard: Shard,
        shelf: &mut Shelf,
        looks: &mut usize,
        relocate: impl FnMut(Handle) -> Handle,
    ) -> Option<Self> {
        match shelf.relocate(if shard == self.shard { self.slot } else { 0 }, looks, relocate) {
            Some(slot) => Some(Self { shard, slot }),
            None => next_shard(shard).map(|shard| Self { shard, slot: 0 }),
        }
    }
}

impl Index {
    /// Does one turn's share of a pass, and begins one if that is worthwhile. Entries of dropped shards cannot be
    /// moved, so no pass begins until they are freed.
    pub(crate) fn defragment(&mut self) {
        let frees_values = || self.cache.sparse_pinned_bytes() > self.arena.bytes() / PINNED_FREE_PARTS;
        if self.defragmenting.is_none() && (self.arena.is_sparse() || frees_values()) && !self.is_dropping() {
            self.defragmenting = Some(Cursor::default());
        }
        let earned = std::mem::take(&mut self.removed).min(TIDIED_REMOVALS_MAX) * TIDIED_KEYS_PER_REMOVAL;
        let mut looks = TIDIED_KEYS_PER_TURN + earned;
        while looks > 0
            && let Some(from) = self.defragmenting.take()
        {
            let Some(shard) = self.places(from.shard).next() else { break };
            let Self { shelves, shelf_bytes, arena, cache, .. } = self;
            let shelf = shelf_mut(shelves, shard);
            *shelf_bytes -= shelf.footprint();
            self.defragmenting = from.advance(shard, shelf, &mut looks, |it| relocate(it, arena, cache));
            *shelf_bytes += shelf.footprint();
        }
        self.arena.release();
    }
}

/// Moves an entry and its memory-only values where lower pages have room, and returns the entry's handle.
fn relocate(old: Handle, arena: &mut Arena, cache: &mut Cache) -> Handle {
    let handle = arena.relocate(old).unwrap_or(old);
    let slots: SmallVec<CacheSlot, 2> =
        Entry::new(arena.get(handle)).slots().filter_map(|(_, slot)| slot).collect();
    for slot in slots {
        if let Some(moved) = cache.relocate_pinned(slot) {
            arena.change(handle, slot, Some(moved));
        } else if handle != old {
            cache.set_owner(slot, handle);
        }
    }
    handle
}
