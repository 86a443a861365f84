//! Large collections, as B-trees whose pages are registers beside their key (`docs/design/collections.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | where pages come from, and the changes that one atomic step makes to them |
//! | `name` | a page's key |
//! | `node` | a page's bytes |
//! | `read`, `edit` | searching and changing one tree |
//! | `head` | the key's own value, and the trees of each kind of collection |
//! | `links` | which pages a head or a page refers to, for mirrors and for copies |
//! | `stream` | the same for a stream |
//! | `string` | a large string, whose pages have a fixed size and form no tree |
//! | `fields` | the trees of a hash whose fields expire |
//!
//! A key's value and its pages may be damaged or forged, in a backup or a batch, so no bytes may cause a panic or
//! endless work.

mod edit;
mod fields;
mod head;
mod links;
mod name;
mod node;
mod read;
pub(super) mod stream;
mod string;
#[cfg(test)]
mod tests;

pub(super) use fields::PagedFields;
pub(super) use head::{Paged, is_head};
pub use head::{collection_id, reachable};
pub(super) use links::copy_pages;
pub use links::{pages_below, pages_below_head, with_collection_id};
pub(super) use name::is_page_of;
pub use name::{PageName, owner_of};
pub(super) use string::{PagedString, string_start};
pub use string::{string_length, whole_string};

use super::events::Journal;
use super::mirror::Memory;
use crate::limits::PAGES_WRITTEN_BYTES_MAX;
use crate::step::StepLimits;
use bytes::Bytes;
use gtstore_protocol::limits::CARRIED_BYTES_MAX;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use twox_hash::XxHash3_64;

/// The least number of bytes that is charged for reading a page. Finding a page takes as long as scanning this many
/// bytes.
const READ_BYTES_MIN: usize = 768;
/// One command visits at most this many times the bytes that its step may read, counting repetitions. A damaged tree
/// may lead to a page again and again.
const VISITS_MAX: usize = 2;
/// The work that is charged for visiting one byte of a page, and for writing or deleting a page, in steps of about a
/// nanosecond.
const VISITED_BYTE_STEPS: usize = 3;
const WRITE_STEPS: usize = 1000;
/// The least number of bytes that is charged for writing or deleting a page.
const WRITTEN_BYTES_MIN: usize = 384;
/// The bytes that a page takes in a Paxos proposal, besides its key and its content.
const ENTRY_BYTES: usize = 64;

/// The source of B-tree pages, as they were before the commands that are now running.
pub trait Pages {
    /// The page with this key.
    fn get(&self, key: &[u8]) -> Page;

    /// An id that no collection of this shard has had.
    fn new_id(&self) -> u64;

    /// The size at which a page is split, and a collection no longer stays in its key's value.
    fn page_bytes(&self) -> usize;

    /// The limits of the step that uses these pages.
    fn limits(&self) -> StepLimits {
        StepLimits::default()
    }

    /// The state that a leader keeps in memory for mirrors, which copy keys to a standby cluster; `None` if this is no
    /// leader.
    fn memory(&self) -> Option<&dyn Memory> {
        None
    }
}

/// What is known of a page.
#[derive(Clone, Debug)]
pub enum Page {
    Here(Bytes),
    /// The page is on disk or at a peer. The commands' results are discarded, and they run again once the page is in
    /// memory.
    Later,
    /// The page does not exist.
    Missing,
}

/// Why a command cannot go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    /// The command has asked for all the pages that it knew it would need, and some come [later](Page::Later).
    Later,
    Damaged,
    ReadsTooMuch,
    WritesTooMuch,
    /// A page would not fit the messages and files that carry one element.
    ElementTooLarge,
}

/// The pages as the commands of one atomic operation see them, including their uncommitted changes.
pub struct PageCache<'a> {
    source: &'a dyn Pages,
    limits: StepLimits,
    changes: RefCell<Changes>,
    effort: RefCell<Effort>,
    is_late: Cell<bool>,
    /// The keyspace events of the commands that use this cache; `None` while keyspace notifications are off.
    journal: Option<Journal>,
}

/// The work that has been spent on pages. An undo does not lower it.
#[derive(Default)]
struct Effort {
    /// The distinct pages that have been read, each by a hash of its key. `read_bytes` is their total size.
    read: BTreeSet<u64>,
    read_bytes: usize,
    /// The bytes of the pages that the present command has visited, with repetitions.
    visited_bytes: usize,
    steps: usize,
    /// The bytes of the largest page so far, if that is a large element.
    largest_bytes: usize,
}

#[derive(Default)]
struct Changes {
    pages: BTreeMap<Bytes, Change>,
    /// The undo log: each written page's key, with the uncommitted change that the write has replaced, if any.
    undo: Vec<(Bytes, Option<Change>)>,
    bytes: usize,
}

struct Change {
    /// The page's new bytes; `None` deletes the page.
    page: Option<Bytes>,
    /// The page did not exist before the present commands.
    is_new: bool,
}

/// A state of a [`PageCache`] to which it can return.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bookmark(usize, usize);

impl<'a> PageCache<'a> {
    #[must_use]
    pub fn new(source: &'a dyn Pages) -> Self {
        Self {
            source,
            limits: source.limits(),
            changes: RefCell::default(),
            effort: RefCell::default(),
            is_late: Cell::new(false),
            journal: None,
        }
    }

    /// Makes the cache also collect the keyspace events of the commands that use it, if `are_wanted`.
    #[must_use]
    pub fn keeping_events(self, are_wanted: bool) -> Self {
        Self { journal: are_wanted.then(Journal::default), ..self }
    }

    #[inline]
    pub fn journal(&self) -> Option<&Journal> {
        self.journal.as_ref()
    }

    /// Whether some page was not in memory. The commands' results must then be discarded.
    pub fn is_late(&self) -> bool {
        self.is_late.get()
    }

    #[inline]
    pub fn limits(&self) -> StepLimits {
        self.limits
    }

    /// Whether any page has been read or written.
    pub fn is_used(&self) -> bool {
        self.steps() > 0
    }

    /// An upper bound on the bytes that the changed pages take in a Paxos proposal.
    pub fn written_bytes(&self) -> usize {
        self.changes.borrow().bytes
    }

    pub fn mark(&self) -> Bookmark {
        Bookmark(self.changes.borrow().undo.len(), self.journal().map_or(0, Journal::len))
    }

    /// Undoes the page changes and drops the keyspace events since a bookmark.
    pub fn undo(&self, mark: Bookmark) {
        self.journal.iter().for_each(|journal| journal.truncate(mark.1));
        let changes = &mut *self.changes.borrow_mut();
        while changes.undo.len() > mark.0
            && let Some((key, before)) = changes.undo.pop()
        {
            changes.swap(key, before);
        }
    }

    /// Takes back all changes, and resets the work that was counted, as in a new cache.
    pub fn start_over(&self) {
        self.journal.iter().for_each(|journal| journal.truncate(0));
        self.changes.take();
        self.effort.take();
    }

    /// The changed pages by their keys; none for one that is deleted.
    pub fn into_changes(self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> + use<> {
        self.changes.into_inner().pages.into_iter().map(|(key, change)| (key, change.page))
    }

    /// A page to send to another node; `None` if it is missing or [not in memory yet](Self::is_late).
    pub(super) fn copy(&self, key: &[u8]) -> Option<Bytes> {
        self.begin_command();
        self.get(key).ok()
    }

    /// Writes or deletes a page as another node has requested. Returns false if the page is too large, or exceeds the
    /// limit on written bytes.
    pub(super) fn replace(&self, key: Bytes, page: Option<Bytes>) -> bool {
        self.set(key, page, false).is_ok()
    }

    pub(crate) fn memory(&self) -> Option<&'a dyn Memory> {
        self.source.memory()
    }

    pub(super) fn new_id(&self) -> u64 {
        self.source.new_id()
    }

    pub(super) fn page_bytes(&self) -> usize {
        self.source.page_bytes()
    }

    /// The work spent on pages so far, in steps of about a nanosecond.
    pub(super) fn steps(&self) -> usize {
        self.effort.borrow().steps
    }

    /// The bytes of the distinct pages that have been read, and of those that are changed.
    pub(super) fn touched_bytes(&self) -> usize {
        self.effort.borrow().read_bytes + self.written_bytes()
    }

    /// Resets the count of page bytes visited, since each command has its own limit for that.
    pub(super) fn begin_command(&self) {
        self.effort.borrow_mut().visited_bytes = 0;
    }

    fn get(&self, key: &[u8]) -> Result<Bytes, Fault> {
        let effort = &mut *self.effort.borrow_mut();
        if effort.visited_bytes > VISITS_MAX * effort.beside_largest(self.limits.read_bytes()) {
            return Err(Fault::ReadsTooMuch);
        }
        let changed = self.changes.borrow().pages.get(key).map(|change| change.page.clone());
        let is_changed = changed.is_some();
        let page =
            changed.map_or_else(|| self.source.get(key), |page| page.map_or(Page::Missing, Page::Here));
        let bytes = if let Page::Here(bytes) = &page { bytes.len() } else { 0 }.max(READ_BYTES_MIN);
        effort.note_size(bytes);
        effort.visited_bytes += bytes;
        effort.steps += VISITED_BYTE_STEPS * bytes;
        if !is_changed {
            effort.count_once(key, bytes, self.limits)?;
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
        let bytes = page.as_ref().map_or(0, Bytes::len);
        if bytes > self.limits.page_bytes_max() {
            return Err(Fault::ElementTooLarge);
        }
        let (changes, effort) = (&mut *self.changes.borrow_mut(), &mut *self.effort.borrow_mut());
        effort.note_size(bytes);
        effort.steps += WRITE_STEPS;
        let is_new = is_new || changes.pages.get(&key).is_some_and(|change| change.is_new);
        let before =
            changes.swap(key.clone(), (page.is_some() || !is_new).then_some(Change { page, is_new }));
        changes.undo.push((key, before));
        let bytes_max = self.limits.bytes(effort.beside_largest(PAGES_WRITTEN_BYTES_MAX));
        if changes.bytes > bytes_max { Err(Fault::WritesTooMuch) } else { Ok(()) }
    }
}

impl std::fmt::Debug for PageCache<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PageCache").field("written_bytes", &self.written_bytes()).finish_non_exhaustive()
    }
}

impl Effort {
    fn note_size(&mut self, page_bytes: usize) {
        if page_bytes > CARRIED_BYTES_MAX {
            self.largest_bytes = self.largest_bytes.max(page_bytes);
        }
    }

    /// Returns `bytes_max` plus room for the largest element seen so far, so that one large element never exceeds the
    /// limit by itself. The element counts twice, because a sorted set stores each member in two trees.
    fn beside_largest(&self, bytes_max: usize) -> usize {
        bytes_max + 2 * self.largest_bytes
    }

    fn count_once(&mut self, key: &[u8], bytes: usize, limits: StepLimits) -> Result<(), Fault> {
        let hash = XxHash3_64::oneshot(key);
        if !self.read.contains(&hash) {
            if self.read_bytes + bytes > self.beside_largest(limits.read_bytes()) {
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

/// Lets a search continue past pages that are not in memory, so that one attempt asks for as many pages as it can.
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
