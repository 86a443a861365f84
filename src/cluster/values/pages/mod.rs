//! Large collections, as B-trees whose pages are registers beside their key (`docs/design/collections.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | where pages come from, and the changes that one atomic step makes to them |
//! | `table` | the pages that the step has used, and the log that undoes its changes |
//! | `memory` | the memory that the step holds |
//! | `name` | a page's key |
//! | `node` | a page's bytes |
//! | `read`, `edit` | searching and changing one tree |
//! | `path` | the same for one key, in place |
//! | `head` | the key's own value, and the trees of each kind of collection |
//! | `element` | looking up or changing one name in those trees |
//! | `links` | which pages a head or a page refers to, for mirrors and for copies |
//! | `stream` | the same for a stream |
//! | `string` | a large string, whose pages have a fixed size and form no tree |
//! | `fields` | the trees of a hash whose fields expire |
//!
//! A key's value and its pages may be damaged or forged, in a backup or a request, so no bytes may cause a panic or
//! endless work.

mod edit;
mod element;
mod fields;
mod head;
mod links;
mod memory;
mod name;
mod node;
mod path;
mod read;
pub(super) mod stream;
mod string;
mod table;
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
use crate::footprint::Footprint;
use crate::limits::{PAGES_READ_BYTES_MAX, PAGES_WRITTEN_BYTES_MAX};
use crate::loans::{EVERY_SLOT, parse_key, suits};
use crate::lookups::Lookups;
use crate::step::StepLimits;
use bytes::Bytes;
use gtstore_protocol::limits::{BESIDE_VALUE_BYTES, CARRIED_BYTES_MAX, LARGE_COMMAND_BYTES_MAX};
use std::cell::{Cell, RefCell};
use std::ops::Range;
use table::{Asked, SlotId, Table};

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
/// The bytes of a page that cost one such step when a list is searched again. A search only compares the elements.
const SEARCHED_BYTES_PER_STEP: usize = 4;
/// The work that is charged for finding a page that need not be searched, in the same steps.
const FIND_STEPS: usize = 1000;
/// The least number of bytes that is charged for writing or deleting a page.
const WRITTEN_BYTES_MIN: usize = 384;
/// The bytes that a page takes in a Paxos proposal, besides its key and its content.
const ENTRY_BYTES: usize = 64;

/// The source of B-tree pages, as they were before the commands that are now running.
pub trait Pages {
    /// The page with this key.
    fn get(&self, key: &[u8]) -> Page;

    /// The slots in which a client's key may have loans, up to this many.
    fn loan_slots(&self, _owner: &[u8], _count_max: usize) -> Vec<u64> {
        Vec::new()
    }

    /// An id that no collection of this shard has had.
    fn new_id(&self) -> u64;

    /// The size at which a page is split, and a collection no longer stays in its key's value.
    fn page_bytes(&self) -> usize;

    /// The limits of the step that uses these pages.
    fn limits(&self) -> StepLimits {
        StepLimits::default()
    }

    /// The clock that times a command; `None` if none is timed.
    fn clock(&self) -> Option<crate::timing::Clock> {
        None
    }

    /// The state that a leader keeps in memory for mirrors, which copy keys to a standby cluster; `None` if this is no
    /// leader.
    fn memory(&self) -> Option<&dyn Memory> {
        None
    }

    /// The count that [`keep_count`](Self::keep_count) was given for this stored value of a key, if it is still known.
    fn kept_count(&self, _key: &[u8], _value: &[u8]) -> Option<i64> {
        None
    }

    /// Remembers what PFCOUNT answers for a stored value, which is a flat sketch or the head of one.
    fn keep_count(&self, _key: &[u8], _value: &[u8], _count: i64) {}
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
    /// The step would take more memory than its limit.
    HoldsTooMuch,
    /// A page would not fit the messages and files that carry one element.
    ElementTooLarge,
}

/// The pages as the commands of one atomic operation see them, including their uncommitted changes. Each page is
/// fetched once, until the step has read 16 MiB.
pub struct PageCache<'a> {
    source: &'a dyn Pages,
    limits: StepLimits,
    table: RefCell<Table>,
    /// A buffer for the items that a change in place inserts, which is kept to save allocations.
    new_items: RefCell<Vec<u8>>,
    effort: RefCell<Effort>,
    footprint: Cell<Footprint>,
    has_lacked_memory: Cell<bool>,
    is_late: Cell<bool>,
    /// The keyspace events of the commands that use this cache; `None` while keyspace notifications are off.
    journal: Option<Journal>,
    lookups: Cell<Lookups>,
}

/// The work that has been spent on pages. An undo does not lower it.
#[derive(Default)]
struct Effort {
    /// The bytes of the distinct pages that have been read.
    read_bytes: usize,
    /// The bytes of the pages that the present command has visited, with repetitions.
    visited_bytes: usize,
    steps: usize,
    /// The bytes of the largest page so far, if that is a large element.
    largest_bytes: usize,
}

/// A state of a [`PageCache`] to which it can return.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bookmark(usize, usize);

impl<'a> PageCache<'a> {
    pub(crate) fn clock(&self) -> Option<crate::timing::Clock> {
        self.source.clock()
    }

    #[must_use]
    pub fn new(source: &'a dyn Pages) -> Self {
        Self {
            source,
            limits: source.limits(),
            table: RefCell::default(),
            new_items: RefCell::default(),
            effort: RefCell::default(),
            footprint: Cell::default(),
            has_lacked_memory: Cell::new(false),
            is_late: Cell::new(false),
            journal: None,
            lookups: Cell::default(),
        }
    }

    /// The keys that the commands which use this cache have found and missed.
    #[must_use]
    pub fn lookups(&self) -> Lookups {
        self.lookups.get()
    }

    #[inline]
    pub(crate) fn count(&self, lookups: Lookups) {
        self.lookups.set(self.lookups.get() + lookups);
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

    /// Whether any page has been read or written, or any reply holds memory.
    pub fn is_used(&self) -> bool {
        self.steps() > 0 || self.footprint.get().replies > 0
    }

    /// An upper bound on the bytes that the changed pages take in a Paxos proposal.
    pub fn written_bytes(&self) -> usize {
        self.table.borrow().written_bytes()
    }

    pub fn mark(&self) -> Bookmark {
        Bookmark(self.table.borrow().mark(), self.journal().map_or(0, Journal::len))
    }

    /// Undoes the page changes and drops the keyspace events since a bookmark.
    pub fn undo(&self, mark: Bookmark) {
        self.journal.iter().for_each(|journal| journal.truncate(mark.1));
        self.table.borrow_mut().undo(mark.0);
    }

    /// Takes back all changes, and resets the work that was counted, as in a new cache.
    pub fn start_over(&self) {
        self.journal.iter().for_each(|journal| journal.truncate(0));
        self.table.take();
        self.effort.take();
        self.footprint.take();
    }

    /// The changed pages by their keys, in an order that depends only on the commands; none for one that is deleted.
    pub fn into_changes(self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> + use<> {
        self.table.into_inner().into_changes()
    }

    /// A page to send to another node; `None` if it is missing or [not in memory yet](Self::is_late).
    pub(super) fn copy(&self, key: &[u8]) -> Option<Bytes> {
        self.begin_command();
        self.get(key).ok()
    }

    /// Writes or deletes a page as another node has requested. Returns false if the page is too large, or exceeds the
    /// limit on written bytes.
    pub(super) fn replace(&self, key: Bytes, page: Option<Bytes>) -> bool {
        if let Some((owner, EVERY_SLOT)) = parse_key(&key) {
            self.cancel_loans(owner);
            return true;
        }
        self.set(key, page, false).is_ok()
    }

    /// The loan in a slot of a client's key; `None` if there is none.
    pub(super) fn loan(&self, owner: &[u8], slot: u64) -> Result<Option<Bytes>, Fault> {
        match self.read_unsearched(PageName::of_loans(owner), slot) {
            Err(Fault::Damaged) => Ok(None),
            read => read.map(Some),
        }
    }

    /// Writes or deletes the loan in a slot. The change stays even if it exceeds the step's limit on written bytes,
    /// because it belongs to a change of the collection that has been made. Any one element fits a loan, also one
    /// from before its keyspace's limit was lowered. A loan of several that are larger than any page leaves it empty.
    pub(super) fn put_loan(&self, owner: &[u8], slot: u64, loan: Option<Bytes>) {
        let of_largest =
            (self.effort.borrow().largest_bytes + BESIDE_VALUE_BYTES).min(LARGE_COMMAND_BYTES_MAX);
        let loan = loan.filter(|loan| loan.len() <= self.limits.page_bytes_max().max(of_largest));
        let _ = self.write_any_size((PageName::of_loans(owner), slot), loan, false);
    }

    /// The slots in which a client's key may have loans: up to `count_max` stored ones, and those of this step.
    pub(super) fn loan_slots(&self, owner: &[u8], count_max: usize) -> Vec<u64> {
        let mut slots = if suits(owner) { self.source.loan_slots(owner, count_max) } else { Vec::new() };
        slots.extend(self.table.borrow().written(PageName::of_loans(owner)).take(count_max));
        slots
    }

    /// Deletes all loans of a client's key.
    pub(super) fn cancel_loans(&self, owner: &[u8]) {
        self.loan_slots(owner, usize::MAX).into_iter().for_each(|slot| self.put_loan(owner, slot, None));
    }

    pub(crate) fn memory(&self) -> Option<&'a dyn Memory> {
        self.source.memory()
    }

    pub(crate) fn kept_count(&self, key: &[u8], value: &[u8]) -> Option<i64> {
        self.source.kept_count(key, value)
    }

    pub(crate) fn keep_count(&self, key: &[u8], value: &[u8], count: i64) {
        self.source.keep_count(key, value, count);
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

    /// Resets the count of page bytes visited, since each command has its own limit for that.
    pub(super) fn begin_command(&self) {
        self.effort.borrow_mut().visited_bytes = 0;
    }

    fn get(&self, key: &[u8]) -> Result<Bytes, Fault> {
        let (name, number) =
            PageName::of_page_or_loan(key).zip(PageName::number_of(key)).ok_or(Fault::Damaged)?;
        self.read(name, number)
    }

    fn set(&self, key: Bytes, page: Option<Bytes>, is_new: bool) -> Result<(), Fault> {
        let (name, number) =
            PageName::of_page_or_loan(&key).zip(PageName::number_of(&key)).ok_or(Fault::Damaged)?;
        self.write((name, number), page, is_new)
    }

    fn read(&self, name: PageName<'_>, number: u64) -> Result<Bytes, Fault> {
        let table = &mut *self.table.borrow_mut();
        let (slot, _) = self.visit(table, name, number)?;
        let page = table.page(slot).map(|page| table.share(slot, page));
        // A long step may scan far more than this, and should not hold all of it in memory.
        if self.effort.borrow().read_bytes > PAGES_READ_BYTES_MAX {
            table.release(slot);
        }
        page.ok_or(Fault::Damaged)
    }

    /// Reads a page of a string, at a fixed cost. It does not count as a visit, since such pages lead to no others.
    fn read_unsearched(&self, name: PageName<'_>, number: u64) -> Result<Bytes, Fault> {
        let Effort { steps, visited_bytes, .. } = *self.effort.borrow();
        let page = self.read(name, number);
        let effort = &mut *self.effort.borrow_mut();
        (effort.steps, effort.visited_bytes) = (steps + FIND_STEPS, visited_bytes);
        page
    }

    /// Runs the search of a list. Only the pages that it is the first to read cost the usual work.
    fn searching<T>(&self, search: impl FnOnce() -> T) -> T {
        let Effort { steps, visited_bytes, read_bytes, .. } = *self.effort.borrow();
        let result = search();
        if !self.limits.has_cheap_searches() {
            return result;
        }
        let effort = &mut *self.effort.borrow_mut();
        effort.steps = steps
            + (effort.read_bytes - read_bytes) * VISITED_BYTE_STEPS
            + (effort.visited_bytes - visited_bytes) / SEARCHED_BYTES_PER_STEP;
        result
    }

    /// Replaces or deletes a page. `is_new` says that it has not existed before.
    fn write(
        &self,
        (name, number): (PageName<'_>, u64),
        page: Option<Bytes>,
        is_new: bool,
    ) -> Result<(), Fault> {
        let bytes = page.as_ref().map_or(0, Bytes::len);
        // An element that the step has read may be from before its keyspace's limit was lowered.
        if bytes > self.limits.page_bytes_max() && bytes > self.effort.borrow().largest_bytes {
            return Err(Fault::ElementTooLarge);
        }
        self.write_any_size((name, number), page, is_new)
    }

    fn write_any_size(
        &self,
        (name, number): (PageName<'_>, u64),
        page: Option<Bytes>,
        is_new: bool,
    ) -> Result<(), Fault> {
        let bytes = page.as_ref().map_or(0, Bytes::len);
        let table = &mut *self.table.borrow_mut();
        let slot = table.slot(name, number);
        table.write(slot, page, is_new);
        self.effort.borrow_mut().note_size(bytes);
        self.count_write(table)
    }

    /// Replaces a range of the bytes of a page that was visited, and that holds no large element before or after.
    fn edit(&self, table: &mut Table, slot: SlotId, range: Range<usize>, bytes: &[u8]) -> Result<(), Fault> {
        table.edit(slot, range, bytes);
        self.count_write(table)
    }

    /// Counts a visit to a page, and gets it from the source if this is the first. Returns its slot, which has no page
    /// if the step has deleted it, and the bytes that were charged.
    fn visit(&self, table: &mut Table, name: PageName<'_>, number: u64) -> Result<(SlotId, usize), Fault> {
        let effort = &mut *self.effort.borrow_mut();
        if effort.visited_bytes > VISITS_MAX * effort.beside_largest(self.limits.read_bytes()) {
            return Err(Fault::ReadsTooMuch);
        }
        let slot = table.slot(name, number);
        if table.knows(slot) {
            return Ok((slot, effort.count_visit(table.page(slot))));
        }
        let asked = table.asked(slot);
        let page = match if asked == Asked::Late { Page::Later } else { self.source.get(table.key(slot)) } {
            Page::Here(page) => Ok(page),
            Page::Missing => Err(Fault::Damaged),
            Page::Later => Err(Fault::Later),
        };
        let bytes = effort.count_visit(page.as_deref().ok());
        if asked == Asked::Never {
            if effort.read_bytes + bytes > effort.beside_largest(self.limits.read_bytes()) {
                return Err(Fault::ReadsTooMuch);
            }
            self.check_memory(table, effort)?;
            effort.read_bytes += bytes;
        }
        let fault = page.as_ref().err().copied();
        self.is_late.set(self.is_late() || fault == Some(Fault::Later));
        table.note_read(slot, page);
        fault.map_or(Ok((slot, bytes)), Err)
    }

    fn count_write(&self, table: &Table) -> Result<(), Fault> {
        let effort = &mut *self.effort.borrow_mut();
        effort.steps += WRITE_STEPS;
        let bytes_max = self.limits.bytes(effort.beside_largest(PAGES_WRITTEN_BYTES_MAX));
        if table.written_bytes() > bytes_max {
            Err(Fault::WritesTooMuch)
        } else {
            self.check_memory(table, effort)
        }
    }

    /// Counts earlier visits of this command once more.
    fn count_visits(&self, bytes: usize) {
        self.effort.borrow_mut().add_visited(bytes);
    }

    /// Takes back the count of visits that this command is about to repeat.
    fn uncount_visits(&self, bytes: usize) {
        let effort = &mut *self.effort.borrow_mut();
        effort.visited_bytes -= bytes;
        effort.steps -= VISITED_BYTE_STEPS * bytes;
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

    /// Returns the bytes that are charged.
    fn count_visit(&mut self, page: Option<&[u8]>) -> usize {
        let bytes = page.map_or(0, <[u8]>::len).max(READ_BYTES_MIN);
        self.note_size(bytes);
        self.add_visited(bytes);
        bytes
    }

    fn add_visited(&mut self, bytes: usize) {
        self.visited_bytes += bytes;
        self.steps += VISITED_BYTE_STEPS * bytes;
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
