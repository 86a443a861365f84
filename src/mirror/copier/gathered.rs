//! The pages of one collection that have been read from the source, and those that are still needed.
//!
//! The collection goes on changing while it is read. Each read also brings the pages that have changed since the last
//! one. Once no change is left and no page is missing, all pages so far belong to the head of the last read.

use crate::limits::{PAGE_OVERHEAD_BYTES, PAGE_WEIGHT_MIN};
use bytes::Bytes;
use gtstore_protocol::types::Key;
use gtstore_values::commands::Stored;
use gtstore_values::mirror::{Cursor, NAMED_PAGES_MAX, NumberedPage, Reading};
use gtstore_values::pages::{pages_below, pages_below_head};
use std::collections::{BTreeMap, BTreeSet};

/// One collection that is being read, by a mirror or by an export.
#[derive(Debug)]
pub struct Gathered {
    pub(super) key: Key,
    /// The value under the collection's own key, which refers to its pages, as of the last read.
    pub stored: Option<Stored>,
    pub cursor: Option<Cursor>,
    pub(super) is_current: bool,
    /// The pages that `take_pages` has not taken yet. `weight` is how many bytes they count for in an atomic write.
    pages: BTreeMap<u64, Option<Bytes>>,
    pub(super) weight: usize,
    /// The progress of reading the whole tree of pages. It is `None` if only the changed pages are needed, because the
    /// copy has an earlier state of the collection.
    walk: Option<Walk>,
}

#[derive(Debug, Default)]
struct Walk {
    seen: BTreeSet<u64>,
    /// The pages that a head or another page refers to, and that have not been read yet.
    wanted: BTreeSet<u64>,
}

impl Gathered {
    #[must_use]
    pub fn new(key: Key, first: Reading) -> Self {
        let walk = (!first.goes_on).then(Walk::default);
        let mut gathered = Self {
            key,
            stored: None,
            cursor: None,
            is_current: false,
            pages: BTreeMap::new(),
            weight: 0,
            walk,
        };
        gathered.add(first);
        gathered
    }

    /// Adds the result of a read that continued from the cursor.
    pub fn add(&mut self, Reading { stored, pages, cursor, is_current, .. }: Reading) {
        if let Some(Walk { seen, wanted }) = &mut self.walk {
            for page in &pages {
                seen.insert(page.number);
                wanted.remove(&page.number);
            }
            // A B-tree split may have moved an unchanged page below a parent that was read before, so the children of
            // every received page are checked.
            let below_head = stored.iter().flat_map(|it| pages_below_head(&self.key, it.kind, &it.bytes));
            let below =
                pages.iter().flat_map(|page| page.bytes.as_deref().map(pages_below).unwrap_or_default());
            wanted.extend(below_head.chain(below).filter(|number| !seen.contains(number)));
        }
        for NumberedPage { number, bytes } in pages {
            self.weight += weigh(&self.key, bytes.as_ref());
            self.weight -=
                self.pages.insert(number, bytes).map_or(0, |earlier| weigh(&self.key, earlier.as_ref()));
        }
        (self.stored, self.cursor, self.is_current) = (stored, cursor, is_current);
    }

    pub(super) fn is_patch(&self) -> bool {
        self.walk.is_none()
    }

    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_current && self.walk.as_ref().is_none_or(|walk| walk.wanted.is_empty())
    }

    /// The pages for the next read to ask for.
    #[must_use]
    pub fn wanted(&self) -> Vec<u64> {
        self.walk.iter().flat_map(|walk| &walk.wanted).take(NAMED_PAGES_MAX).copied().collect()
    }

    pub fn take_pages(&mut self) -> Vec<NumberedPage> {
        self.weight = 0;
        std::mem::take(&mut self.pages)
            .into_iter()
            .map(|(number, bytes)| NumberedPage { number, bytes })
            .collect()
    }
}

/// Returns how many bytes a page of this key counts for toward the size limit of an atomic write.
pub(super) fn weigh(key: &[u8], page: Option<&Bytes>) -> usize {
    (PAGE_OVERHEAD_BYTES + key.len() + page.map_or(0, Bytes::len)).max(PAGE_WEIGHT_MIN)
}
