//! For tests: recounts all that the index keeps up to date step by step.

use super::Index;
use super::census::Expiry;
use super::entry::Entry;
use super::shelf::Shelf;
use super::weight::{Weight, bytes_of};

impl Index {
    /// Checks the sizes and hash trees of the shards, and that entries and cached values point to each other.
    pub(crate) fn audit(&self) {
        let mut cached = Vec::new();
        let stored = self.shelves.iter().flat_map(|(&id, all)| all.iter().map(move |it| (id, it, true)));
        let shelves: Vec<_> = stored.chain(self.dropped.iter().map(|(id, it)| (*id, it, false))).collect();
        for &(keyspace, shelf, is_stored) in &shelves {
            let mut weight = Weight::default();
            for (tag, handle) in shelf.iter() {
                let entry = Entry::new(self.arena.get(handle));
                let (key, outline) = ((keyspace, entry.key()), entry.outline(&self.actors));
                weight.note(key, 0, bytes_of(key, outline.siblings(), shelf.horizon.at(tag)));
                weight.note_expiry(key, None, Some(Expiry::of(outline.siblings())));
                let contents = outline.siblings().iter().map(|sibling| sibling.content);
                cached.extend(contents.filter_map(|it| Some((handle, it.slot?, it.kind.value_bytes()))));
            }
            assert!(!is_stored || weight == shelf.weight, "{weight:?} is kept as {:?}", shelf.weight);
            if is_stored {
                let leaves = self.sum_leaves(shelf);
                assert_eq!(shelf.tree.root(), leaves.into_iter().fold(0, u64::wrapping_add));
                assert_eq!(shelf.tree.leaves().unwrap_or(leaves), leaves);
            }
        }
        assert_eq!(shelves.iter().map(|it| it.1).map(Shelf::footprint).sum::<usize>(), self.shelf_bytes);
        self.cache.audit(&cached);
    }

    /// The most pages that the entries have taken at one time.
    pub(crate) fn pages_ever(&self) -> usize {
        self.arena.pages_ever()
    }

    pub(crate) fn is_defragmenting(&self) -> bool {
        self.defragmenting.is_some()
    }
}
