//! Large collections, as B-trees whose pages are registers beside their key (`docs/design/collections.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | where pages come from, and the changes that one atomic step makes to them |
//! | `name` | a page's key |
//! | `node` | a page's bytes |
//! | `read`, `edit` | searching and changing one tree |
//! | `head` | the key's own value, and the trees of each kind of collection |
//! | `stream` | the same for a stream |
//! | `fields` | the trees of a hash whose fields expire |
//!
//! Heads and pages may be damaged or forged, in a backup or a batch, so no bytes may cause a panic or endless work.

mod edit;
mod fields;
mod head;
mod name;
mod node;
mod read;
pub(super) mod stream;
#[cfg(test)]
mod tests;

pub(super) use fields::PagedFields;
pub(super) use head::{Paged, is_head};
pub use head::{collection_id, reachable};
pub(super) use name::is_page_of;
pub use name::{PageName, owner_of};

use super::events::Journal;
use crate::limits::{PAGES_READ_BYTES_MAX, PAGES_WRITTEN_BYTES_MAX};
use bytes::Bytes;
use gtstore_protocol::limits::CARRIED_BYTES_MAX;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use twox_hash::XxHash3_64;

/// What reading a page counts for at least, in bytes. Finding it takes as long as passing over so many.
const READ_BYTES_MIN: usize = 768;
/// Most bytes of pages that one command visits, with repetitions. A damaged tree may lead to a page again and again.
const VISITED_BYTES_MAX: usize = 2 * PAGES_READ_BYTES_MAX;
/// Steps to visit one byte of a page, and to write or delete a page.
const VISITED_BYTE_STEPS: usize = 3;
const WRITE_STEPS: usize = 1000;
/// What writing or deleting a page counts for at least, in bytes.
const WRITTEN_BYTES_MIN: usize = 384;
/// What a page takes in a frame beside its key and its bytes.
const ENTRY_BYTES: usize = 64;

/// The pages as they were before a step.
pub trait Pages {
    /// The page with this key.
    fn get(&self, key: &[u8]) -> Page;

    /// An id that no collection of this shard has had.
    fn new_id(&self) -> u64;

    /// The size at which a page is split, and a collection no longer stays in its key's value.
    fn page_bytes(&self) -> usize;
}

/// What is known of a page.
#[derive(Clone, Debug)]
pub enum Page {
    Here(Bytes),
    /// It is on disk or at a peer. The step is dropped, and runs again once it is here.
    Later,
    /// It does not exist.
    Missing,
}

/// Why a command cannot go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    /// It has asked for all the pages that it knew it would need, and some come [later](Page::Later).
    Later,
    Damaged,
    ReadsTooMuch,
    WritesTooMuch,
    /// A page would not fit the messages and files that carry one element.
    ElementTooLarge,
}

/// The pages as one atomic step sees them, with its changes.
pub struct Book<'a> {
    source: &'a dyn Pages,
    changes: RefCell<Changes>,
    effort: RefCell<Effort>,
    is_late: Cell<bool>,
    /// Only while keyspace notifications are on.
    journal: Option<Journal>,
}

/// What has been done with pages. No undo lowers it.
#[derive(Default)]
struct Effort {
    /// The hashes of the keys of the pages that the source has given, and the bytes of those pages.
    read: BTreeSet<u64>,
    read_bytes: usize,
    /// By the present command.
    visited_bytes: usize,
    steps: usize,
}

#[derive(Default)]
struct Changes {
    pages: BTreeMap<Bytes, Change>,
    /// What each write has replaced.
    undo: Vec<(Bytes, Option<Change>)>,
    bytes: usize,
}

struct Change {
    /// None deletes the page.
    page: Option<Bytes>,
    /// The source does not have the page.
    is_new: bool,
}

/// A state of a [`Book`] to which it can return.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bookmark(usize, usize);

impl<'a> Book<'a> {
    #[must_use]
    pub fn new(source: &'a dyn Pages) -> Self {
        Self {
            source,
            changes: RefCell::default(),
            effort: RefCell::default(),
            is_late: Cell::new(false),
            journal: None,
        }
    }

    /// Has it keep the events of its step too, if they are wanted.
    #[must_use]
    pub fn keeping_events(self, are_wanted: bool) -> Self {
        Self { journal: are_wanted.then(Journal::default), ..self }
    }

    #[inline]
    pub fn journal(&self) -> Option<&Journal> {
        self.journal.as_ref()
    }

    /// Whether a page comes later, so that nothing of this step counts.
    pub fn is_late(&self) -> bool {
        self.is_late.get()
    }

    /// Whether any page has been read or written.
    pub fn is_used(&self) -> bool {
        self.steps() > 0
    }

    /// An upper bound on the bytes that its changes take in a frame.
    pub fn written_bytes(&self) -> usize {
        self.changes.borrow().bytes
    }

    pub fn mark(&self) -> Bookmark {
        Bookmark(self.changes.borrow().undo.len(), self.journal().map_or(0, Journal::len))
    }

    /// Takes back the changes since a mark.
    pub fn undo(&self, mark: Bookmark) {
        self.journal.iter().for_each(|journal| journal.truncate(mark.1));
        let changes = &mut *self.changes.borrow_mut();
        while changes.undo.len() > mark.0
            && let Some((key, before)) = changes.undo.pop()
        {
            changes.swap(key, before);
        }
    }

    /// Takes back all changes, and has as much room as a new book.
    pub fn start_over(&self) {
        self.journal.iter().for_each(|journal| journal.truncate(0));
        self.changes.take();
        self.effort.take();
    }

    /// The changed pages by their keys; none for one that is deleted.
    pub fn into_changes(self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> + use<> {
        self.changes.into_inner().pages.into_iter().map(|(key, change)| (key, change.page))
    }

    /// A page for another node; none if it is missing, or if the book [is late](Self::is_late).
    pub(super) fn copy(&self, key: &[u8]) -> Option<Bytes> {
        self.begin_command();
        self.get(key).ok()
    }

    /// Takes another node's change to a page. Returns whether there is room for it.
    pub(super) fn replace(&self, key: Bytes, page: Option<Bytes>) -> bool {
        self.set(key, page, false).is_ok()
    }

    pub(super) fn page_bytes(&self) -> usize {
        self.source.page_bytes()
    }

    /// Grows with the time that pages have taken, in steps of about a nanosecond.
    pub(super) fn steps(&self) -> usize {
        self.effort.borrow().steps
    }

    /// Gives the next command its own allowance of visits.
    pub(super) fn begin_command(&self) {
        self.effort.borrow_mut().visited_bytes = 0;
    }

    fn get(&self, key: &[u8]) -> Result<Bytes, Fault> {
        let effort = &mut *self.effort.borrow_mut();
        if effort.visited_bytes > VISITED_BYTES_MAX {
            return Err(Fault::ReadsTooMuch);
        }
        let changed = self.changes.borrow().pages.get(key).map(|change| change.page.clone());
        let is_changed = changed.is_some();
        let page =
            changed.map_or_else(|| self.source.get(key), |page| page.map_or(Page::Missing, Page::Here));
        let bytes = if let Page::Here(bytes) = &page { bytes.len() } else { 0 }.max(READ_BYTES_MIN);
        effort.visited_bytes += bytes;
        effort.steps += VISITED_BYTE_STEPS * bytes;
        if !is_changed {
            effort.count_once(key, bytes)?;
        }
        match page {
            Page::Here(bytes) => Ok(bytes),
            Page::Missing => Err(Fault::Damaged),
            Page::Later => {
                self.is_late.set(true);
                Err(Fault::Later)
            }
        }
    }

    fn set(&self, key: Bytes, page: Option<Bytes>, is_new: bool) -> Result<(), Fault> {
        if page.as_ref().is_some_and(|page| page.len() > CARRIED_BYTES_MAX) {
            return Err(Fault::ElementTooLarge);
        }
        let changes = &mut *self.changes.borrow_mut();
        self.effort.borrow_mut().steps += WRITE_STEPS;
        let is_new = is_new || changes.pages.get(&key).is_some_and(|change| change.is_new);
        let before =
            changes.swap(key.clone(), (page.is_some() || !is_new).then_some(Change { page, is_new }));
        changes.undo.push((key, before));
        if changes.bytes > PAGES_WRITTEN_BYTES_MAX { Err(Fault::WritesTooMuch) } else { Ok(()) }
    }
}

impl std::fmt::Debug for Book<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Book").field("written_bytes", &self.written_bytes()).finish_non_exhaustive()
    }
}

impl Effort {
    fn count_once(&mut self, key: &[u8], bytes: usize) -> Result<(), Fault> {
        let hash = XxHash3_64::oneshot(key);
        if !self.read.contains(&hash) {
            if self.read_bytes + bytes > PAGES_READ_BYTES_MAX {
                return Err(Fault::ReadsTooMuch);
            }
            self.read.insert(hash);
            self.read_bytes += bytes;
        }
        Ok(())
    }
}

impl Changes {
    fn swap(&mut self, key: Bytes, change: Option<Change>) -> Option<Change> {
        let key_bytes = key.len();
        let weight = |change: &Option<Change>| {
            let bytes =
                |change: &Change| ENTRY_BYTES + key_bytes + change.page.as_ref().map_or(0, Bytes::len);
            change.as_ref().map_or(0, |change| bytes(change).max(WRITTEN_BYTES_MIN))
        };
        self.bytes += weight(&change);
        let before = match change {
            Some(change) => self.pages.insert(key, change),
            None => self.pages.remove(&key),
        };
        self.bytes -= weight(&before);
        before
    }
}

/// Goes on after pages that come later, so that one attempt asks for as many as it can.
#[derive(Default)]
struct Patience {
    is_late: bool,
}

impl Patience {
    fn bear<T>(&mut self, result: Result<T, Fault>) -> Result<Option<T>, Fault> {
        self.is_late |= matches!(result, Err(Fault::Later));
        result.map(Some).or_else(|fault| if fault == Fault::Later { Ok(None) } else { Err(fault) })
    }

    fn end(self) -> Result<(), Fault> {
        if self.is_late { Err(Fault::Later) } else { Ok(()) }
    }
}
