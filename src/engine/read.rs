//! The read path: [`Engine::read`] answers from the index and the cache, or requests values from the disk.
//!
//! A value that fails verification is marked as damaged here and is never served.

use super::index::outline::{Kind, Location, Outline, Stored, find};
use super::index::prefetch::Prefetch;
use super::index::{HashedKey, Spot};
use super::storage::FileName;
use super::{Engine, ReadFault, ReadId};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Dot, Key, Shard};
use gtstore_protocol::version::{Content, Few, Object, Sibling};
use std::collections::BTreeMap;

/// Identifies a value on disk by its record's log position and its dot (the id of its write). The dot alone is not
/// enough: if a client's version vector claims future writes, two keys can get the same dot.
pub type ValueName = (u64, Dot);

/// Values read from disk for one request.
pub type Loaded = BTreeMap<ValueName, Bytes>;

/// What the index has for a key. Valid until the next write to the engine.
#[derive(Debug)]
pub struct Found {
    /// The key's object without its values, if it is stored.
    pub outline: Option<Outline>,
    pub(super) spot: Spot,
}

/// The result of a read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fetched {
    /// The key is not stored.
    Absent,
    /// The object, with all requested siblings.
    Whole(Object),
    /// These values are being read from disk. Repeat the read when they have arrived.
    OnDisk(Vec<Wanted>),
    /// The key's versions are known, but a value cannot be read.
    Unreadable,
}

/// A value that is being read from disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// The disk read.
    pub read: ReadId,
    /// The write that stored the value.
    pub dot: Dot,
}

/// Where a sibling's content is available.
pub(super) enum Source {
    /// In the cache, or already loaded from disk.
    Here(Content),
    /// In a record of the log.
    OnDisk(Location),
    /// The content is damaged or lost, and cannot be read.
    Nowhere,
}

impl Engine {
    /// Prefetches the memory that requests for a group of keys will touch.
    pub fn prefetch<'a>(&self, keys: impl ExactSizeIterator<Item = (HashedKey<'a>, Prefetch)>) {
        if keys.len() > 1 {
            self.index.prefetch(keys);
        }
    }

    /// Looks a key up, to read it or to merge into it.
    #[must_use]
    #[inline(always)]
    pub fn find(&self, key: HashedKey<'_>) -> Found {
        let spot = self.index.seek_hashed(key);
        Found { outline: self.index.outline_at(spot), spot }
    }

    /// Whether a key is stored.
    #[must_use]
    pub fn has(&self, key: HashedKey<'_>) -> bool {
        self.index.seek_hashed(key).is_found()
    }

    /// A sibling's value, if it is in memory. The sibling must come from an outline that was read after the last write.
    #[inline]
    pub fn cached(&mut self, sibling: &Sibling<Stored>) -> Option<&[u8]> {
        self.index.borrow_value(sibling.content.slot.filter(|_| !sibling.content.damaged)?)
    }

    /// Like [`cached`](Self::cached), for a small value that is in the log too. The cache does not learn of the read,
    /// so it may evict the value although it is in use.
    #[must_use]
    #[inline]
    pub fn peek(&self, sibling: &Sibling<Stored>) -> Option<&[u8]> {
        self.index.peek_value(Some(sibling.content).filter(|stored| !stored.damaged)?)
    }

    /// A key's object without its values.
    #[must_use]
    pub fn outline(&self, shard: Shard, key: &[u8]) -> Option<Outline> {
        self.index.outline(shard, key)
    }

    /// The loans that have a value, in the order of their names, from the one behind `after` on. Those of a shard that
    /// has just been dropped may be among them.
    pub fn loans(&self, after: Option<&crate::LoanName>) -> impl Iterator<Item = &crate::LoanName> + use<'_> {
        self.index.loans(after)
    }

    /// Reads a key's context and the siblings that `wanted` selects, with their values. `loaded` holds the values
    /// that an earlier attempt requested from disk.
    pub fn read(
        &mut self,
        shard: Shard,
        key: &[u8],
        wanted: impl Fn(Dot) -> bool,
        loaded: &Loaded,
    ) -> Fetched {
        let Some(outline) = self.index.outline(shard, key) else { return Fetched::Absent };
        self.read_outline((shard, key), &outline, wanted, loaded)
    }

    /// Like [`read`](Self::read), for an index entry that the caller has just taken from the index or from a backup's
    /// snapshot.
    #[inline]
    pub fn read_outline(
        &mut self,
        (shard, key): (Shard, &[u8]),
        outline: &Outline,
        wanted: impl Fn(Dot) -> bool,
        loaded: &Loaded,
    ) -> Fetched {
        let mut siblings = Few::default();
        let mut on_disk = Vec::new();
        for sibling in outline.siblings().iter().filter(|sibling| wanted(sibling.dot)) {
            match self.source(sibling, loaded) {
                Source::Here(content) => siblings.push(sibling.with(content)),
                Source::OnDisk(location) => on_disk.push((sibling.dot, location)),
                Source::Nowhere if self.needs_no_bytes(shard, sibling) => {
                    siblings.push(sibling.with(Content::Tombstone));
                }
                Source::Nowhere => return Fetched::Unreadable,
            }
        }
        if on_disk.is_empty() {
            return Fetched::Whole(Object::from_sorted(outline.context().clone(), siblings));
        }
        let reads = on_disk.into_iter().map(|(dot, location)| self.fetch(shard, key, dot, location));
        Fetched::OnDisk(reads.collect())
    }

    /// Whether a sibling whose value cannot be read is served without it, like one that compaction has emptied. That
    /// holds once an eventual value has expired. The other owners may have reaped it, and then have no copy to repair
    /// it with, nor can this one be reaped before they have its version again.
    ///
    /// A wrong clock does no harm here, because each receiver judges the expiry by its own. A strong key's leader
    /// would take the register for deleted, so it writes such a key again instead.
    #[must_use]
    pub fn needs_no_bytes(&self, shard: Shard, sibling: &Sibling<Stored>) -> bool {
        !shard.0.is_strong()
            && sibling.has_expired(self.past.wall())
            && !self.settings.planted.is(Mutant::AwaitExpiredValue)
    }

    /// Where a sibling's content is available.
    pub(super) fn source(&mut self, sibling: &Sibling<Stored>, loaded: &Loaded) -> Source {
        let Stored { kind, location, slot, damaged } = sibling.content;
        if !matches!(kind, Kind::Value(_)) {
            return Source::Here(Content::Tombstone);
        }
        if damaged {
            return Source::Nowhere;
        }
        let cached = slot.and_then(|slot| self.index.value(slot));
        let read = || loaded.get(&(location?.position, sibling.dot)).cloned();
        match (cached.or_else(read), location) {
            (Some(value), _) => Source::Here(Content::Value(value)),
            (None, Some(location)) => Source::OnDisk(location),
            (None, None) => Source::Nowhere,
        }
    }

    pub(super) fn fetch(&mut self, shard: Shard, key: &[u8], dot: Dot, location: Location) -> Wanted {
        let segment = self.segments.at(location.position).map_or(0, |(start, _)| start);
        // Copy the key: it is kept until the disk replies and must not pin the receive buffer.
        let read = self.reads.value(segment, location, (shard, Key::copy_from_slice(key), dot));
        Wanted { read, dot }
    }

    /// Caches a value read from disk, unless the key has changed meanwhile.
    pub(super) fn keep_read(&mut self, shard: Shard, key: &Key, dot: Dot, location: Location, value: &Bytes) {
        let spot = self.index.seek(shard, key);
        let held = self.index.outline_at(spot);
        let held = held.as_ref().and_then(|outline| find(outline, dot));
        if held.is_some_and(|held| held.content.location == Some(location) && held.content.slot.is_none()) {
            self.index.keep_value(spot, dot, value, Some(location.position));
        }
    }

    /// Marks a value as damaged. It is never served, and a peer's copy will replace it.
    pub(super) fn note_unreadable(
        &mut self,
        shard: Shard,
        key: &Key,
        dot: Dot,
        location: Location,
        fault: ReadFault,
    ) {
        let Some(before) = self.index.outline(shard, key) else { return };
        let at_fault = |sibling: &Sibling<Stored>| {
            sibling.dot == dot && sibling.content.location == Some(location) && !sibling.content.damaged
        };
        if !before.siblings().iter().any(at_fault) {
            return;
        }
        let after = before.map(|sibling| Stored {
            damaged: sibling.content.damaged || at_fault(sibling),
            ..sibling.content
        });
        self.index.install(shard, key, Some(&before), &after);
        if let Some((start, _)) = self.segments.at(location.position) {
            self.note_damaged(start);
            log::error!(
                "a value of sector {} cannot be read back ({fault}) at log position {} in {}: it is not \
                 served from here until a peer's copy has taken its place",
                shard.1,
                location.position,
                FileName::Segment(start).to_text()
            );
        }
        self.unreadable += 1;
    }

    /// Marks a segment as damaged, which schedules copying its readable records elsewhere.
    pub(super) fn note_damaged(&mut self, segment: u64) {
        if self.segments.note_damaged(segment) {
            let file = FileName::Segment(segment).to_text();
            log::warn!("{file} is damaged: what is needed of it and can be read is written anew");
        }
    }
}
