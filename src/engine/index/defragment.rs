//! Moves index entries and small memory-only values together, so that the pages of removed ones are freed.
//!
//! Keys are removed in any order, and one entry keeps its whole page. An entry does not say which hash table points to
//! it, so a pass goes through all the tables, a slice in each turn. It changes no key and nothing on disk.

use super::arena::{Arena, Handle};
use super::cache::{Cache, Owners};
use super::entry::Entry;
use super::{Index, shelf_mut};
use crate::CacheSlot;
use crate::limits::TIDIED_KEYS_PER_TURN;
use crate::shards::next_shard;
use gtstore_protocol::types::Shard;
use smallvec::SmallVec;

/// Where a pass goes on. Keys that shift past it between two turns are left to a later pass.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    shard: Shard,
    slot: usize,
}

impl Index {
    /// Does one turn's share of a pass, and begins one if that is worthwhile. Entries of dropped shards cannot be moved,
    /// so no pass begins until they are freed.
    pub(crate) fn defragment(&mut self) {
        let is_sparse = self.arena.is_sparse() || self.cache.is_pinned_sparse();
        if self.defragmenting.is_none() && is_sparse && !self.is_dropping() {
            self.defragmenting = Some(Cursor::default());
        }
        let mut looks = TIDIED_KEYS_PER_TURN;
        while looks > 0
            && let Some(from) = self.defragmenting.take()
        {
            let Some(shard) = self.places(from.shard).next() else { return };
            let Self { shelves, arena, cache, .. } = self;
            let first = if shard == from.shard { from.slot } else { 0 };
            let next = shelf_mut(shelves, shard).relocate(first, &mut looks, |it| relocate(it, arena, cache));
            self.defragmenting = match next {
                Some(slot) => Some(Cursor { shard, slot }),
                None => next_shard(shard).map(|shard| Cursor { shard, slot: 0 }),
            };
        }
    }
}

/// Moves an entry and its memory-only values where lower pages have room, and returns the entry's handle.
fn relocate(old: Handle, arena: &mut Arena, cache: &mut Cache) -> Handle {
    let handle = arena.relocate(old).unwrap_or(old);
    let slots: SmallVec<[CacheSlot; 2]> =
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
