//! A task's local copy of keys and of their collections' B-tree pages, and the tentative executions (*trials*) of
//! commands on that copy.
//!
//! Data that a command asks for and the snapshot lacks is noted, and treated as absent. Such a trial is discarded, and
//! is repeated once the missing data has been fetched. So a round trip is needed only for reads that depend on earlier
//! reads, and not for each key.

use super::io::Database;
use super::task::TaskContext;
use bytes::Bytes;
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::wire::peer::Publication;
use gtstore_values::commands::{Kind, Lack, Lister, Listings, Stored, Surroundings, View};
use gtstore_values::events::{Event, Journal, KeyEvent};
use gtstore_values::loans::EVERY_SLOT;
use gtstore_values::pages::{Page, PageCache, PageName, Pages, collection_id, owner_of, pages_below_head};
use gtstore_values::scripts::Interpreter;
use gtstore_values::single_key::{Change, FETCHED_PAGES_MAX, Fetched, Mark, PageCopy, Reprieve, Seen};
use gtstore_values::step::StepLimits;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;

/// The pages of a string that are fetched only as they are needed. That covers one probe of a Bloom filter.
const SINGLE_PAGES_MAX: usize = 8;

/// The keys, pages and listings of one database that have been fetched.
#[derive(Debug, Default)]
pub(super) struct Snapshot {
    keys: BTreeMap<Key, FetchedKey>,
    pub(super) listings: Listings,
}

#[derive(Debug)]
struct FetchedKey {
    seen: Seen,
    pages: BTreeMap<Bytes, Option<Bytes>>,
}

/// The inputs that stay fixed while one attempt executes its commands repeatedly. Otherwise a script could ask for
/// other keys each time.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrialOptions {
    pub(super) now: WallMs,
    pub(super) seed: u64,
    pub(super) page_bytes: usize,
    /// Keyspace notifications are on.
    pub(super) notifies: bool,
    /// The receivers of messages are counted by the node's questions from this number on.
    pub(super) first_question: u64,
}

/// One execution of commands on a snapshot. Their changes are noted, and the snapshot stays as it is.
#[derive(Debug)]
pub(super) struct Trial<'a> {
    database: &'a Database,
    snapshot: &'a Snapshot,
    options: TrialOptions,
    cx: &'a TaskContext<'a>,
    collections_made: Cell<u64>,
    /// Whether the changes of some client's commands have been kept.
    has_changes: Cell<bool>,
    notes: RefCell<Notes>,
}

/// What one tentative execution of commands has read and changed, and which data it lacked.
#[derive(Debug, Default)]
pub(super) struct Notes {
    /// The keys that must be fetched, each with the B-tree pages that are needed of its collection.
    pub(super) wanted: BTreeMap<Key, Vec<Bytes>>,
    pub(super) wanted_listing: Option<Lack>,
    /// Whether the node is still counting the receivers of a script's message.
    pub(super) lacks_receivers: bool,
    pub(super) used: BTreeMap<Key, Used>,
}

/// A key that commands have read.
#[derive(Debug, Default)]
pub(super) struct Used {
    pub(super) change: Change,
    pub(super) pages: Vec<PageCopy>,
    pub(super) events: Vec<Event>,
    /// Records that the value's expiry was postponed for the commands, because only the key's leader may expire it. The
    /// true expiry is restored when a change is kept.
    reprieve: Reprieve,
}

impl FetchedKey {
    /// Further pages of a string to fetch with the `missed` one. A script stops at each page that it lacks, so one that
    /// has needed several gets ever more of them in advance.
    fn pages_ahead(&self, owner: &[u8], missed: &[u8]) -> Vec<Bytes> {
        let is_worth = |it: &&Stored| it.kind == Kind::PagedString && self.pages.len() >= SINGLE_PAGES_MAX;
        let Some((Stored { kind, bytes, .. }, name)) =
            self.seen.stored.as_ref().filter(is_worth).zip(PageName::of(missed))
        else {
            return Vec::new();
        };
        let keys = pages_below_head(owner, *kind, bytes).into_iter().map(|number| name.key(number));
        let lacking = keys.filter(|key| key != missed && !self.pages.contains_key(key));
        lacking.take((4 * self.pages.len()).min(FETCHED_PAGES_MAX - 1)).collect()
    }
}

impl Snapshot {
    /// Adds a fetched key. Returns whether the key has changed since an earlier fetch, whose pages are then dropped.
    pub(super) fn add(&mut self, key: Key, Fetched { seen, pages }: Fetched) -> bool {
        let earlier = self.keys.remove(&key);
        let has_changed = earlier.as_ref().is_some_and(|earlier| earlier.seen.mark != seen.mark);
        let mut all = earlier.filter(|_| !has_changed).map(|earlier| earlier.pages).unwrap_or_default();
        all.extend(pages.into_iter().map(|page| (page.key, page.bytes)));
        self.keys.insert(key, FetchedKey { seen, pages: all });
        has_changed
    }

    /// Drops the keys and their pages, and keeps the listings.
    pub(super) fn forget_keys(&mut self) {
        self.keys.clear();
    }

    /// Each key with the version and expiry that it had when it was fetched.
    pub(super) fn marks(&self) -> impl Iterator<Item = (&Key, Mark)> {
        self.keys.iter().map(|(key, fetched)| (key, fetched.seen.mark))
    }

    /// The bytes of memory of the snapshot's values, pages and listings.
    pub(super) fn bytes(&self) -> usize {
        let bytes = |FetchedKey { seen, pages }: &FetchedKey| -> usize {
            seen.stored.iter().map(|it| &it.bytes).chain(pages.values().flatten()).map(Bytes::len).sum()
        };
        self.keys.values().map(bytes).sum::<usize>() + self.listings.bytes()
    }
}

impl<'a> Trial<'a> {
    pub(super) fn new(
        database: &'a Database,
        snapshot: &'a Snapshot,
        options: TrialOptions,
        cx: &'a TaskContext<'a>,
    ) -> Self {
        Self {
            database,
            snapshot,
            options,
            cx,
            collections_made: Cell::new(0),
            has_changes: Cell::new(false),
            notes: RefCell::default(),
        }
    }

    /// Records the changes that one client's commands have made in `view`, so that later clients' commands see them.
    pub(super) fn keep(&self, view: &mut View<'_>) {
        let used = &mut self.notes.borrow_mut().used;
        for (key, stored) in view.take_changes() {
            let used = used.entry(key).or_default();
            used.change = Some(used.reprieve.revoke(stored));
            self.has_changes.set(true);
        }
    }

    /// Ends the trial, and adds the changed pages and the events from its page cache to the notes.
    pub(super) fn finish(&self, page_cache: PageCache<'_>) -> Notes {
        let mut notes = self.notes.take();
        for KeyEvent { key, event, .. } in page_cache.journal().into_iter().flat_map(Journal::take) {
            notes.used.entry(key).and_modify(|used| used.events.push(event));
        }
        for (key, bytes) in page_cache.into_changes() {
            let Some((name, used)) =
                PageName::of_page_or_loan(&key).and_then(|it| Some((it, notes.used.get_mut(it.owner)?)))
            else {
                continue;
            };
            // Skip the changed pages of a collection that was deleted or replaced. Background cleanup removes its
            // pages.
            let is_needed = |it: &Stored| collection_id(it.kind, &it.bytes) == Some(name.id);
            if name.is_of_loans() || used.change.iter().flatten().any(is_needed) {
                used.pages.push(PageCopy { key, bytes });
            }
        }
        notes
    }
}

impl Surroundings for Trial<'_> {
    fn stopwatch(&self) -> Option<&gtstore_values::timing::Stopwatch> {
        self.cx.stopwatch
    }

    fn fetch(&self, key: &Bytes) -> Option<Option<Stored>> {
        if key.len() > self.cx.key_bytes_max() {
            return Some(None);
        }
        let (notes, fetched) = (&mut *self.notes.borrow_mut(), self.snapshot.keys.get(key));
        if fetched.is_none() {
            notes.wanted.entry(key.clone()).or_default();
        }
        let used = notes.used.entry(key.clone()).or_default();
        let mut stored = used.change.clone().unwrap_or_else(|| fetched?.seen.stored.clone());
        used.reprieve = Reprieve::grant(&mut stored, self.options.now);
        Some(stored)
    }

    /// Offers no key listings once an earlier client's commands have changed something in this trial, because the
    /// fetched listings do not show those changes. A script that needs a listing is then left for the next commit.
    fn lister(&self) -> Option<&dyn Lister> {
        if self.has_changes.get() { None } else { Some(self) }
    }

    fn interpreter(&self) -> Option<&Interpreter> {
        Some(self.cx.scripts)
    }

    fn receivers(&self, message: &Publication) -> u32 {
        let count = self.cx.local.node.receivers(message, self.options.first_question);
        self.notes.borrow_mut().lacks_receivers |= count.is_none();
        count.unwrap_or(1)
    }

    fn write_quorum(&self) -> u8 {
        self.cx.write_quorum(self.database)
    }

    fn database(&self) -> Option<u8> {
        gtstore_protocol::ring::database_number(self.database.keyspace())
    }
}

impl Lister for Trial<'_> {
    fn listings(&self) -> &Listings {
        &self.snapshot.listings
    }

    fn want(&self, lack: Lack) {
        self.notes.borrow_mut().wanted_listing.get_or_insert(lack);
    }

    fn sectors(&self) -> usize {
        self.cx.sectors()
    }
}

impl Pages for Trial<'_> {
    fn get(&self, key: &[u8]) -> Page {
        let Some((owner, fetched)) = self.snapshot.keys.get_key_value(owner_of(key)) else {
            return Page::Missing;
        };
        if let Some(page) = fetched.pages.get(key) {
            return page.clone().map_or(Page::Missing, Page::Here);
        }
        let mut notes = self.notes.borrow_mut();
        let wanted = notes.wanted.entry(owner.clone()).or_default();
        if wanted.is_empty() {
            wanted.push(Bytes::copy_from_slice(key));
            wanted.extend(fetched.pages_ahead(owner, key));
        } else if wanted.len() < FETCHED_PAGES_MAX && !wanted.iter().any(|other| other == key) {
            wanted.push(Bytes::copy_from_slice(key));
        }
        Page::Later
    }

    fn loan_slots(&self, _owner: &[u8], _count_max: usize) -> Vec<u64> {
        vec![EVERY_SLOT]
    }

    fn new_id(&self) -> u64 {
        self.collections_made.set(self.collections_made.get() + 1);
        XxHash3_64::oneshot(
            [self.options.seed, self.collections_made.get()].map(u64::to_le_bytes).as_flattened(),
        )
    }

    fn page_bytes(&self) -> usize {
        self.options.page_bytes
    }

    fn limits(&self) -> StepLimits {
        StepLimits::short(self.cx.local.table.map(|table| table.level).unwrap_or_default())
            .for_values_of(self.cx.string_bytes_max(self.database))
            .within(self.cx.local.node.step_memory_bytes())
    }
}
