//! Reads a key for a mirror, which copies it to a standby cluster: either with its B-tree pages from the root down, or
//! with the pages that have changed since a cursor.

use super::{Cursor, NAMED_PAGES_MAX, NumberedPage, PageChange, Reading};
use crate::commands::Stored;
use crate::limits::{MIRROR_FOLLOWED_PAGES_MIN, MIRROR_READ_BYTES_MAX};
use crate::pages::{PageName, collection_id, pages_below, pages_below_head};
use crate::single_key::Paging;
use std::collections::VecDeque;

/// Collects the pages of one reply. There is always room for at least one page.
struct Gathered<'a> {
    paging: Paging<'a>,
    id: u64,
    pages: Vec<NumberedPage>,
    bytes_left: usize,
}

/// Carries out an [`Order::Read`](super::Order::Read).
pub(crate) fn read(
    stored: Option<Stored>,
    since: Option<Cursor>,
    wanted: &[u64],
    bytes: u32,
    paging: Paging<'_>,
) -> Reading {
    let mut reading = Reading { stored, pages: Vec::new(), cursor: None, goes_on: false, is_current: true };
    let Some(Stored { kind, bytes: head, .. }) = &reading.stored else { return reading };
    let Some(id) = collection_id(*kind, head) else { return reading };
    let bytes_left = (bytes as usize).clamp(1, MIRROR_READ_BYTES_MAX);
    let (mut gathered, memory) =
        (Gathered { paging, id, pages: Vec::new(), bytes_left }, paging.page_cache.memory());
    // Ask for one more than a reply holds, to tell a full reply from the end of the changes.
    let changes = |since: Cursor| Some((since, memory?.changes(paging.key, since, NAMED_PAGES_MAX + 1)?));
    if let Some((mut cursor, changes)) = since.filter(|since| since.id == id).and_then(changes) {
        wanted.iter().for_each(|&number| _ = gathered.add(number));
        reading.is_current = gathered.add_changes(&changes, &mut cursor);
        (reading.cursor, reading.goes_on) = (Some(cursor), true);
    } else {
        let is_whole = gathered.add_trees(pages_below_head(paging.key, *kind, head).into());
        if !is_whole || gathered.pages.len() >= MIRROR_FOLLOWED_PAGES_MIN {
            reading.cursor = memory.and_then(|memory| memory.follow(paging.key, id));
        }
    }
    Reading { pages: gathered.pages, ..reading }
}

impl Gathered<'_> {
    /// Returns whether there was room for the page.
    fn add(&mut self, number: u64) -> bool {
        if self.bytes_left == 0 || self.pages.len() == NAMED_PAGES_MAX {
            return false;
        }
        let Paging { key, page_cache } = self.paging;
        let bytes = page_cache.copy(&PageName { owner: key, id: self.id }.key(number));
        // A page that is not in memory yet counts with an estimated size, so that no more pages are read from the disk
        // than the reply can hold.
        let weight = bytes.as_ref().map_or(page_cache.page_bytes() / 2, |bytes| bytes.len());
        self.bytes_left = self.bytes_left.saturating_sub(weight);
        self.pages.push(NumberedPage { number, bytes });
        true
    }

    /// Adds changed pages while there is room, and moves the cursor past them. Returns whether all were added.
    fn add_changes(&mut self, changes: &[PageChange], cursor: &mut Cursor) -> bool {
        for &PageChange { change, number } in changes {
            if !self.add(number) {
                return false;
            }
            cursor.change = change;
        }
        true
    }

    /// Adds these pages and those below them, level by level. Returns whether there was room for all.
    fn add_trees(&mut self, mut numbers: VecDeque<u64>) -> bool {
        while let Some(number) = numbers.pop_front() {
            if !self.add(number) {
                return false;
            }
            let page = self.pages.last().and_then(|page| page.bytes.as_deref());
            numbers.extend(page.map(pages_below).unwrap_or_default());
        }
        true
    }
}
