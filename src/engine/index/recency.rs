//! Index support for evicting keys from a bounded keyspace: the [sizes](mod@super::weight) of shards, and which keys
//! were not used recently.
//!
//! This is the CLOCK algorithm. A pass over a shard sets each entry's *idle* bit. A write replaces the entry and so
//! clears the bit at no cost, and a read clears it through [`Engine::touch`]. The bits are not stored on disk, so no
//! key is idle after a restart.

use super::census::Expiry;
use super::entry::{self, Entry};
use super::outline::Outline;
use super::shelf::Shelf;
use super::weight::{self, Weight};
use super::{HashedKey, Index};
use crate::Engine;
use gtstore_protocol::types::{KeyspaceId, SectorId, Shard};
use std::cmp::Ordering;

/// A candidate for eviction: a client's key that has a value and has not been used since the previous pass.
#[derive(Debug)]
pub struct IdleKey<'a> {
    /// The key.
    pub key: &'a [u8],
    /// The key's versions, without their values.
    pub outline: Outline,
    /// The bytes that the key counts toward its keyspace's size limit, not including the pages of a collection.
    pub bytes: u64,
}

/// The keys among which eviction chooses.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Among {
    /// All keys of clients.
    #[default]
    AllKeys,
    /// The keys whose values all have an expiry, and that were not [spared](Engine::spare).
    Expiring,
}

impl Among {
    /// Whether an entry may be among these keys. This decodes nothing, so a pass over other keys is cheap.
    fn may_have(self, entry: &Entry<'_>) -> bool {
        self == Self::AllKeys || entry.may_have_ttl()
    }

    fn has(self, outline: &Outline) -> bool {
        self == Self::AllKeys || Expiry::of(outline.siblings()).is_timed()
    }
}

impl Engine {
    /// The keys and bytes that a shard counts toward its keyspace's size limit.
    #[must_use]
    pub fn weight(&self, shard: Shard) -> Weight {
        self.index.shelf(shard).map(|shelf| shelf.weight).unwrap_or_default()
    }

    /// The total bytes that these sectors of a keyspace count toward its size limit.
    #[must_use]
    pub fn weigh(&self, keyspace: KeyspaceId, sectors: &[SectorId]) -> u64 {
        let shelves = self.index.shelves.get(&keyspace).map_or(&[][..], Vec::as_slice);
        sectors.iter().filter_map(|sector| shelves.get(usize::from(sector.0))).map(|it| it.weight.bytes).sum()
    }

    /// The key and byte counts of these sectors of a keyspace together.
    #[must_use]
    pub fn weight_of(&self, keyspace: KeyspaceId, sectors: &[SectorId]) -> Weight {
        let mut sum = Weight::default();
        for Weight { keys, bytes, page_bytes, .. } in sectors.iter().map(|&it| self.weight((keyspace, it))) {
            sum.keys += keys;
            sum.bytes += bytes;
            sum.page_bytes += page_bytes;
        }
        sum
    }

    /// Whether the first sweep for expired values has finished since the engine was opened. Until then, the sizes of
    /// shards may still include values that had expired before it was opened.
    #[must_use]
    pub fn has_found_expired(&self) -> bool {
        self.index.expiry.has_caught_up
    }

    /// Whether a shard may have orphaned collection pages, because one of its keys has lost its value since the last
    /// call. Clears the flag.
    pub fn take_bereft(&mut self, shard: Shard) -> bool {
        self.index.shelf_if_any(shard).is_some_and(|shelf| std::mem::take(&mut shelf.weight.is_bereft))
    }

    /// Marks a shard's keys with this [tag](gtstore_protocol::ring::tag_of) as recently used. Call this after a read.
    pub fn touch(&mut self, shard: Shard, tag: u32) {
        let Index { shelves, arena, .. } = &mut self.index;
        let Some(shelf) = shelves.get(&shard.0).and_then(|all| all.get(usize::from(shard.1.0))) else {
            return;
        };
        for (_, handle) in shelf.after(tag, |_| Ordering::Greater).take_while(|slot| slot.0 == tag) {
            entry::set_idle(arena.get_mut(handle), false);
        }
    }

    /// Whether a key has been neither read nor written since the last eviction pass marked it.
    #[must_use]
    pub fn is_idle(&self, key: HashedKey<'_>) -> bool {
        self.index.seek_hashed(key).handle.is_some_and(|it| Entry::new(self.index.arena.get(it)).is_idle())
    }

    /// The outline of a key that is idle, and is `among` the keys that may be evicted.
    #[must_use]
    pub fn candidate(&self, key: HashedKey<'_>, among: Among) -> Option<Outline> {
        let entry = Entry::new(self.index.arena.get(self.index.seek_hashed(key).handle?));
        let outline = (entry.is_idle() && among.may_have(&entry)).then(|| entry.outline(&self.index.actors));
        outline.filter(|outline| among.has(outline))
    }

    /// Takes a key out of [`Among::Expiring`] until it is next written, because its expiry is not a TTL of its own.
    pub fn spare(&mut self, key: HashedKey<'_>) {
        if let Some(handle) = self.index.seek_hashed(key).handle {
            entry::set_spared(self.index.arena.get_mut(handle));
        }
    }

    /// Runs an eviction pass over a shard from the tag `from` on: marks the keys that are `among` the candidates as
    /// idle, and calls `show` for those that were idle already. It stops after `looks` keys, counting `looks` down, or
    /// when `show` returns false. Returns the tag at which to resume, or `None` at the end of the shard.
    pub fn pass(
        &mut self,
        (shard, from): (Shard, u32),
        among: Among,
        looks: &mut usize,
        mut show: impl FnMut(IdleKey<'_>) -> bool,
    ) -> Option<u32> {
        let Index { shelves, arena, actors, .. } = &mut self.index;
        let (mut last, mut goes_on) = (None, true);
        let shelf = shelves.get(&shard.0)?.get(usize::from(shard.1.0))?;
        if among == Among::Expiring && shelf.weight.expiring_keys == 0 {
            return None;
        }
        for (tag, handle) in shelf.after(from, |_| Ordering::Greater) {
            // Stop only between different tags, because the pass resumes from a tag.
            if last.replace(tag) != Some(tag) && (*looks == 0 || !goes_on) {
                return Some(tag);
            }
            *looks = looks.saturating_sub(1);
            let entry = Entry::new(arena.get(handle));
            if !among.may_have(&entry) {
                continue;
            }
            if !entry.is_idle() {
                entry::set_idle(arena.get_mut(handle), true);
            } else if !weight::is_page((shard.0, entry.key())) {
                let (key, outline) = (entry.key(), entry.outline(actors));
                let bytes = weight::bytes_of((shard.0, key), outline.siblings(), shelf.horizon.at(tag));
                goes_on &= bytes == 0 || !among.has(&outline) || show(IdleKey { key, outline, bytes });
            }
        }
        None
    }
}

impl Index {
    fn shelf_if_any(&mut self, shard: Shard) -> Option<&mut Shelf> {
        self.shelves.get_mut(&shard.0)?.get_mut(usize::from(shard.1.0))
    }
}
