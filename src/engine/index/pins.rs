//! Copy-on-write snapshots of the index, for backups. A *pin* keeps the entries of strong keys as they were at one log
//! position, its *mark*.
//!
//! Values stay in the log, so only index entries are copied, each when it first changes. A pin therefore has at most
//! one entry for each key that existed at its mark.

use super::outline::{Outline, Stored};
use gtstore_protocol::types::{Key, Shard};
use std::collections::{BTreeMap, BTreeSet};

/// The id of a pin, which is a snapshot of the index for one backup.
pub type PinId = u128;

/// A shard's saved entries, keyed by hash tag and key so that they are in the same order as in the index.
pub(super) type Saved = BTreeMap<(u32, Key), Outline>;

#[derive(Debug, Default)]
pub(crate) struct Pins {
    open: BTreeMap<PinId, Pin>,
    /// The saved index entries of snapshots that have ended, which are freed a few at a time.
    ended: Vec<Saved>,
    /// An estimate of the memory of all saved entries, in bytes.
    pub(crate) bytes: usize,
    /// A bug that the simulator can plant: old entries are not saved.
    pub(crate) saves_nothing: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Pin {
    pub(crate) mark: u64,
    pub(super) saved: BTreeMap<Shard, Saved>,
    /// The shards that have been dropped since the snapshot was taken.
    pub(crate) lost: BTreeSet<Shard>,
}

impl Pin {
    /// Whether an entry of the index was written before the snapshot was taken.
    pub(super) fn predates(&self, outline: &Outline) -> bool {
        let mut locations = outline.siblings().iter().filter_map(|sibling| sibling.content.location);
        locations.all(|location| location.position < self.mark)
    }
}

impl Pins {
    /// Takes a snapshot of all strong shards at log position `mark`, unless one with this id exists.
    pub(crate) fn begin(&mut self, id: PinId, mark: u64) {
        self.open.entry(id).or_insert_with(|| Pin { mark, ..Pin::default() });
    }

    pub(crate) fn end(&mut self, id: PinId) {
        self.ended.extend(self.open.remove(&id).into_iter().flat_map(|pin| pin.saved.into_values()));
    }

    pub(crate) fn end_all(&mut self) {
        while let Some((&id, _)) = self.open.first_key_value() {
            self.end(id);
        }
    }

    /// Saves a key's old entry in every open snapshot that needs it. Call this before the entry is changed or removed.
    #[inline]
    pub(super) fn save(&mut self, (shard, tag, key): (Shard, u32, &[u8]), before: Option<&Outline>) {
        if !self.open.is_empty()
            && let Some(before) = before
        {
            self.save_in_each((shard, tag, key), before);
        }
    }

    pub(super) fn lose(&mut self, shard: Shard) {
        for pin in self.open.values_mut() {
            pin.lost.insert(shard);
        }
    }

    /// Frees up to `entries_max` saved entries of snapshots that have ended.
    pub(crate) fn free_ended(&mut self, entries_max: usize) {
        for _ in 0..entries_max {
            let Some(saved) = self.ended.last_mut() else { return };
            match saved.pop_last() {
                Some(((_, key), _)) => self.bytes -= saved_bytes(&key),
                None => drop(self.ended.pop()),
            }
        }
    }

    pub(crate) fn get(&self, id: PinId) -> Option<&Pin> {
        self.open.get(&id)
    }

    pub(crate) fn is_any_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(crate) fn has_ended(&self) -> bool {
        !self.ended.is_empty()
    }

    #[cold]
    fn save_in_each(&mut self, (shard, tag, key): (Shard, u32, &[u8]), before: &Outline) {
        if !shard.0.is_strong() || shard.0 >= super::census::FIRST_UNCOUNTED || self.saves_nothing {
            return;
        }
        for pin in self.open.values_mut().filter(|pin| pin.predates(before)) {
            // The cache slot is freed or reused when the key changes, so the saved copy must not point to it.
            let uncached = || {
                self.bytes += saved_bytes(key);
                before.map(|sibling| Stored { slot: None, ..sibling.content })
            };
            pin.saved
                .entry(shard)
                .or_default()
                .entry((tag, Key::copy_from_slice(key)))
                .or_insert_with(uncached);
        }
    }
}

/// An estimate of the memory of a saved entry. The nodes of a B-tree are about two thirds full.
fn saved_bytes(key: &[u8]) -> usize {
    size_of::<((u32, Key), Outline)>() * 3 / 2 + key.len()
}
