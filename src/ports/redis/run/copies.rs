//! Copies of the keys and pages of one database, and the commands that run on them at this node.
//!
//! What a command asks for and is not here is noted, and taken for absent. Such a run does not count, and is repeated
//! once that has been fetched. So it takes a round trip for each level of dependence, and not for each key.

use super::listing::Listing;
use bytes::Bytes;
use gtstore_cluster::values::batch::{Change, FETCHED_PAGES_MAX, Fetched, Mark, PageCopy, Reprieve, Seen};
use gtstore_cluster::values::call::Call;
use gtstore_cluster::values::commands::{Stored, Surroundings, View};
use gtstore_cluster::values::events::{Event, Journal};
use gtstore_cluster::values::pages::{Book, Page, PageName, Pages, collection_id, owner_of};
use gtstore_cluster::values::reply::Reply;
use gtstore_cluster::values::scripts::Interpreter;
use gtstore_protocol::types::{Key, WallMs};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;

/// What has been fetched.
#[derive(Debug, Default)]
pub(super) struct Copies {
    keys: BTreeMap<Key, Copy>,
    /// The replies to commands that list keys, by their words.
    listings: BTreeMap<Vec<Bytes>, Reply>,
}

#[derive(Debug)]
struct Copy {
    seen: Seen,
    pages: BTreeMap<Bytes, Option<Bytes>>,
}

/// What is equal in all runs of one attempt. Otherwise a script could ask for other keys each time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    pub(super) now: WallMs,
    pub(super) seed: u64,
    pub(super) page_bytes: usize,
    /// Keyspace notifications are on.
    pub(super) notifies: bool,
}

/// One run of commands on the copies, which it leaves as they are.
#[derive(Debug)]
pub(super) struct Trial<'a> {
    copies: &'a Copies,
    terms: Terms,
    scripts: &'a Interpreter,
    collections_made: Cell<u64>,
    notes: RefCell<Notes>,
}

/// What the commands of a trial have asked for, and done.
#[derive(Debug, Default)]
pub(super) struct Notes {
    /// The keys that are to be fetched, each with pages.
    pub(super) wanted: BTreeMap<Key, Vec<Bytes>>,
    pub(super) wanted_listing: Option<Call>,
    pub(super) used: BTreeMap<Key, Used>,
}

/// A key that commands have read.
#[derive(Debug, Default)]
pub(super) struct Used {
    pub(super) change: Change,
    pub(super) pages: Vec<PageCopy>,
    pub(super) events: Vec<Event>,
    /// That of the last view.
    reprieve: Reprieve,
}

impl Copies {
    /// Takes a key's answer. Returns whether the key has changed since an earlier one, whose pages then go.
    pub(super) fn add(&mut self, key: Key, Fetched { seen, pages }: Fetched) -> bool {
        let earlier = self.keys.remove(&key);
        let has_changed = earlier.as_ref().is_some_and(|earlier| earlier.seen.mark != seen.mark);
        let mut all = earlier.filter(|_| !has_changed).map(|earlier| earlier.pages).unwrap_or_default();
        all.extend(pages.into_iter().map(|page| (page.key, page.bytes)));
        self.keys.insert(key, Copy { seen, pages: all });
        has_changed
    }

    pub(super) fn add_listing(&mut self, call: Call, reply: Reply) {
        self.listings.insert(call.args, reply);
    }

    /// Each key with its mark.
    pub(super) fn marks(&self) -> impl Iterator<Item = (&Key, Mark)> {
        self.keys.iter().map(|(key, copy)| (key, copy.seen.mark))
    }

    /// The memory of its values, pages and listings.
    pub(super) fn bytes(&self) -> usize {
        let bytes = |Copy { seen, pages }: &Copy| -> usize {
            seen.stored.iter().map(|it| &it.bytes).chain(pages.values().flatten()).map(Bytes::len).sum()
        };
        self.keys.values().map(bytes).chain(self.listings.values().map(Reply::weight)).sum()
    }
}

impl<'a> Trial<'a> {
    pub(super) fn new(copies: &'a Copies, terms: Terms, scripts: &'a Interpreter) -> Self {
        Self { copies, terms, scripts, collections_made: Cell::new(0), notes: RefCell::default() }
    }

    /// Takes the changes of a view whose surroundings it is. Later views see them.
    pub(super) fn keep(&self, view: &mut View<'_>) {
        let used = &mut self.notes.borrow_mut().used;
        for (key, stored) in view.take_changes() {
            let used = used.entry(key).or_default();
            used.change = Some(used.reprieve.revoke(stored));
        }
    }

    /// Ends it, with the book whose source it is.
    pub(super) fn finish(&self, book: Book<'_>) -> Notes {
        let mut notes = self.notes.take();
        for (key, event) in book.journal().into_iter().flat_map(Journal::take) {
            notes.used.entry(key).and_modify(|used| used.events.push(event));
        }
        for (key, bytes) in book.into_changes() {
            let Some((name, used)) =
                PageName::of(&key).and_then(|it| Some((it, notes.used.get_mut(it.owner)?)))
            else {
                continue;
            };
            // The pages of a collection that has gone are left to the sweep.
            if used.change.iter().flatten().any(|it| collection_id(it.kind, &it.bytes) == Some(name.id)) {
                used.pages.push(PageCopy { key, bytes });
            }
        }
        notes
    }
}

impl Surroundings for Trial<'_> {
    fn fetch(&self, key: &Bytes) -> Option<Option<Stored>> {
        let (notes, copy) = (&mut *self.notes.borrow_mut(), self.copies.keys.get(key));
        if copy.is_none() {
            notes.wanted.entry(key.clone()).or_default();
        }
        let used = notes.used.entry(key.clone()).or_default();
        let mut stored = used.change.clone().unwrap_or_else(|| copy?.seen.stored.clone());
        used.reprieve = Reprieve::grant(&mut stored, self.terms.now);
        Some(stored)
    }

    fn list(&self, call: &Call) -> Option<Reply> {
        let known = self.copies.listings.get(&call.args).cloned().or_else(|| Listing::syntax_error(call));
        Some(known.unwrap_or_else(|| {
            self.notes.borrow_mut().wanted_listing.get_or_insert_with(|| call.clone());
            Reply::fixed_error("ERR the keys have not been listed yet")
        }))
    }

    fn interpreter(&self) -> Option<&Interpreter> {
        Some(self.scripts)
    }
}

impl Pages for Trial<'_> {
    fn get(&self, key: &[u8]) -> Page {
        let Some((owner, copy)) = self.copies.keys.get_key_value(owner_of(key)) else { return Page::Missing };
        if let Some(page) = copy.pages.get(key) {
            return page.clone().map_or(Page::Missing, Page::Here);
        }
        let mut notes = self.notes.borrow_mut();
        let wanted = notes.wanted.entry(owner.clone()).or_default();
        if wanted.len() < FETCHED_PAGES_MAX && !wanted.iter().any(|other| other == key) {
            wanted.push(Bytes::copy_from_slice(key));
        }
        Page::Later
    }

    fn new_id(&self) -> u64 {
        self.collections_made.set(self.collections_made.get() + 1);
        XxHash3_64::oneshot(
            [self.terms.seed, self.collections_made.get()].map(u64::to_le_bytes).as_flattened(),
        )
    }

    fn page_bytes(&self) -> usize {
        self.terms.page_bytes
    }
}
