//! A *view* is the working copy of the keys that commands run on. Keys are loaded in their stored form, and those that
//! have changed are handed back.
//!
//! A *flat* collection, which is stored as one value, is decoded by the first command that needs it, and encoded once
//! by [`View::take_changes`].

use super::entries::{self, Entries};
use super::reach::Surroundings;
use super::string_parts::Conversion;
use super::work::Work;
use crate::events::Journal;
use crate::expiring::{self, is_expiring};
use crate::kind::Kind;
use crate::loans::LoanId;
use crate::pages::{Bookmark, PageCache, Paged, is_head};
use crate::reply::Reply;
use crate::step::StepLimits;
use bytes::{Bytes, BytesMut};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use smallvec::SmallVec;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use twox_hash::XxHash3_64;

/// Up to this many keys are searched linearly, which saves most commands the allocation of an index.
const UNINDEXED_KEYS_MAX: usize = 16;

pub(super) const DAMAGED: Reply = Reply::fixed_error("ERR the key's stored value is damaged; DEL removes it");

/// The error for a command that would have to take a large collection to a key that cannot have pages.
pub(super) const NOT_PORTABLE: Reply = Reply::fixed_error(
    "ERR this command must copy a whole collection, which may then have at most 1 MiB; choose a key of 1 to 1000 bytes",
);

/// The error for a command that would add data to a keyspace that has reached its size limit. Its first sentence is the
/// one that Redis clients know.
pub const KEYSPACE_FULL: Reply = Reply::fixed_error(
    "OOM command not allowed when used memory > 'maxmemory'. The database is at its bound, and its maxmemory-policy \
     leaves no key to evict; delete keys, or see `gtstore help keyspace`",
);

/// A key's value as it is stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    /// How `bytes` are read.
    pub kind: Kind,
    /// A string, an encoded collection, or the head of either.
    pub bytes: Bytes,
    /// The key is missing from this time on, in milliseconds since 1970. At most `i64::MAX`.
    pub expiry_ms: Option<u64>,
}

/// Some keys of one database at one time. A key that was not loaded is missing.
#[derive(Debug)]
pub struct View<'a> {
    /// The pages of large collections. Without a cache, every collection is stored as one value.
    page_cache: Option<&'a PageCache<'a>>,
    /// The source of further keys. Without it, commands can use only the keys that are loaded.
    surroundings: Option<&'a dyn Surroundings>,
    /// The view has run a command that a full disk would refuse.
    pub(crate) needs_room: bool,
    /// The running script has removed something from a key, as a worker does when it takes a job from a queue. Its
    /// further commands are then allowed even if the disk or the keyspace is full, so that a full queue can be drained.
    pub(crate) is_draining: bool,
    /// The running command puts popped elements back. It has no client to try again, so it is never refused for memory.
    pub(crate) is_returning: bool,
    /// The running command is [quiet](crate::call::Call::is_quiet).
    pub(crate) is_quiet: bool,
    /// The id of the running command's loan.
    pub(crate) loan: Option<LoanId>,
    pub(crate) conversion: Conversion,
    /// A script has called SCAN.
    pub(super) has_scanned: bool,
    now_ms: u64,
    random: u64,
    /// The longest string that a key may hold.
    value_bytes_max: usize,
    /// The keyspace has reached its size limit, so commands may add no data.
    is_full: bool,
    /// The bytes of the values that have changed.
    changed_bytes: usize,
    work: Work,
    /// The error of the first command that was refused although Redis would have run it.
    over_limit: OnceCell<Reply>,
    slots: SmallVec<Slot, 1>,
    /// Each key's index in `slots`. The map is empty while there are few keys.
    index: BTreeMap<Bytes, usize>,
}

#[derive(Debug)]
struct Slot {
    key: Bytes,
    item: Option<Item>,
    is_changed: bool,
    /// Whether a command that is not quiet has changed the key.
    is_loud: bool,
    writes: u32,
}

/// A state of one key and of the pages, to which a view can return.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    item: Option<Item>,
    is_changed: bool,
    pages: Option<Bookmark>,
}

/// The value and expiry of a key that exists.
#[derive(Clone, Debug)]
pub(crate) struct Item {
    pub(super) kind: Kind,
    pub(super) expiry_ms: Option<u64>,
    content: Content,
}

#[derive(Clone, Debug)]
enum Content {
    Encoded(Bytes),
    Decoded(Entries),
    /// The head of a string that is stored in pages. The item has the kind of any other string.
    StringHead(Bytes),
}

impl Slot {
    /// Every change of a key goes through here, so that its count of writes and the view's `changed_bytes` stay right.
    #[inline]
    fn change<T>(
        &mut self,
        changed_bytes: &mut usize,
        is_changed: bool,
        change: impl FnOnce(&mut Option<Item>) -> T,
    ) -> T {
        *changed_bytes -= self.changed_bytes();
        let result = change(&mut self.item);
        (self.is_changed, self.writes) = (is_changed, self.writes.wrapping_add(is_changed.into()));
        *changed_bytes += self.changed_bytes();
        result
    }

    fn changed_bytes(&self) -> usize {
        self.item.as_ref().filter(|_| self.is_changed).map_or(0, Item::bytes)
    }
}

impl Item {
    pub(super) fn string(bytes: Bytes, expiry_ms: Option<u64>) -> Self {
        Self::encoded(Kind::String, bytes, expiry_ms)
    }

    pub(super) fn paged_string(head: Bytes, expiry_ms: Option<u64>) -> Self {
        Self { kind: Kind::String, expiry_ms, content: Content::StringHead(head) }
    }

    pub(super) fn encoded(kind: Kind, bytes: Bytes, expiry_ms: Option<u64>) -> Self {
        Self { kind, expiry_ms, content: Content::Encoded(bytes) }
    }

    /// `None` if there are no entries, since an empty collection is a missing key.
    pub(super) fn collection(kind: Kind, entries: Entries, expiry_ms: Option<u64>) -> Option<Self> {
        (!entries.is_empty()).then_some(Self { kind, expiry_ms, content: Content::Decoded(entries) })
    }

    /// The key's value, if it is the head of a collection or a string that is stored in pages.
    pub(super) fn head(&self) -> Option<&Bytes> {
        match &self.content {
            Content::Encoded(bytes) if is_head(self.kind, bytes) => Some(bytes),
            Content::StringHead(head) => Some(head),
            Content::Encoded(_) | Content::Decoded(_) => None,
        }
    }

    pub(super) fn string_head(&self) -> Option<&Bytes> {
        if let Content::StringHead(head) = &self.content { Some(head) } else { None }
    }

    /// The key's value, if it is a hash in which some field has an expiry.
    pub(super) fn expiring(&self) -> Option<&Bytes> {
        match &self.content {
            Content::Encoded(bytes) if is_expiring(self.kind, bytes) => Some(bytes),
            Content::Encoded(_) | Content::Decoded(_) | Content::StringHead(_) => None,
        }
    }

    /// The entries that [`View::entries`] has decoded.
    fn decoded(&self) -> &Entries {
        match &self.content {
            Content::Decoded(entries) => entries,
            Content::Encoded(_) | Content::StringHead(_) => &entries::NONE,
        }
    }

    /// The length of the stored value.
    pub(super) fn bytes(&self) -> usize {
        match &self.content {
            Content::Encoded(bytes) | Content::StringHead(bytes) => bytes.len(),
            Content::Decoded(entries) => entries.bytes(),
        }
    }

    pub(crate) fn stored(&self) -> Stored {
        let (kind, bytes) = match &self.content {
            Content::Encoded(bytes) => (self.kind, bytes.clone()),
            Content::Decoded(entries) => (self.kind, entries.encode()),
            Content::StringHead(head) => (Kind::PagedString, head.clone()),
        };
        Stored { kind, bytes, expiry_ms: self.expiry_ms }
    }
}

impl<'a> View<'a> {
    /// An empty view at `now_ms` since 1970. `seed` decides what SPOP and the like choose.
    #[must_use]
    pub fn new(now_ms: u64, seed: u64, value_bytes_max: usize) -> Self {
        Self {
            page_cache: None,
            surroundings: None,
            needs_room: false,
            is_draining: false,
            is_returning: false,
            is_quiet: false,
            loan: None,
            conversion: Conversion::AtOnce,
            has_scanned: false,
            now_ms,
            random: seed,
            value_bytes_max,
            is_full: false,
            changed_bytes: 0,
            work: Work::default(),
            over_limit: OnceCell::new(),
            slots: SmallVec::new(),
            index: BTreeMap::new(),
        }
    }

    /// Lets collections be in pages. Changes to pages are left in the cache, and must be stored together with
    /// [`View::take_changes`].
    #[must_use]
    pub fn with_page_cache(self, page_cache: Option<&'a PageCache<'a>>) -> Self {
        if let Some(limits) = page_cache.map(PageCache::limits).filter(|limits| limits.is_long()) {
            self.work.set_cap(limits.work());
        }
        Self { page_cache, ..self }
    }

    pub(crate) fn limits(&self) -> StepLimits {
        self.page_cache.map(PageCache::limits).unwrap_or_default()
    }

    /// If `is_full` says that the keyspace has reached its size limit, commands that add data are refused.
    #[must_use]
    pub fn full_if(self, is_full: bool) -> Self {
        Self { is_full, ..self }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.is_full
    }

    pub(crate) fn value_bytes_max(&self) -> usize {
        self.value_bytes_max
    }

    /// Lets commands [reach](View::reach) other keys, and run scripts.
    #[must_use]
    pub fn within(self, surroundings: Option<&'a dyn Surroundings>) -> Self {
        Self { surroundings, ..self }
    }

    /// Whether a full disk would have refused one of the commands that have run.
    #[must_use]
    pub fn needs_room(&self) -> bool {
        self.needs_room
    }

    /// Loads a key's stored value. A value that has expired counts as missing, and so does a hash whose fields have all
    /// expired.
    pub fn load(&mut self, key: Bytes, stored: Option<Stored>) {
        let live = stored.filter(|stored| !self.is_past(stored.expiry_ms));
        let live = live.filter(|stored| !self.is_past(expiring::last_ms(stored.kind, &stored.bytes)));
        let item = live.map(|Stored { kind, bytes, expiry_ms }| match kind == Kind::PagedString {
            true => Item::paged_string(bytes, expiry_ms),
            false => Item::encoded(kind, bytes, expiry_ms),
        });
        self.swap(&key, item, false);
    }

    /// The keys that commands have written since the last call, in order, each with its value or none if deleted.
    pub fn take_changes(&mut self) -> impl Iterator<Item = (Bytes, Option<Stored>)> {
        if self.slots.len() > 1 {
            self.slots.sort_unstable_by(|one, other| one.key.cmp(&other.key));
            self.index.values_mut().enumerate().for_each(|(at, place)| *place = at);
        }
        self.slots.iter_mut().filter_map(|slot| {
            self.changed_bytes -= slot.changed_bytes();
            slot.is_loud = false;
            let is_changed = std::mem::take(&mut slot.is_changed);
            is_changed.then(|| (slot.key.clone(), slot.item.as_ref().map(Item::stored)))
        })
    }

    /// The keys that only quiet commands have changed.
    pub(crate) fn quiet_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.slots.iter().filter(|slot| slot.is_changed && !slot.is_loud).map(|slot| &slot.key)
    }

    /// The keys that commands have written, each with the kind of its value or none if it is deleted.
    pub fn written(&self) -> impl Iterator<Item = (&Bytes, Option<Kind>)> {
        let written = self.slots.iter().filter(|slot| slot.writes > 0);
        written.map(|slot| (&slot.key, slot.item.as_ref().map(|item| item.kind)))
    }

    /// The work that commands have done on this view.
    #[must_use]
    pub fn work(&self) -> &Work {
        &self.work
    }

    /// The first error for one of this store's limits. Redis has none of them, so no application expects
    /// the rest of a MULTI to be applied.
    pub fn over_limit(&self) -> Option<&Reply> {
        self.over_limit.get()
    }

    /// Records the error of a command that exceeds one of this store's limits, and returns it.
    pub(crate) fn note_over_limit(&self, error: Reply) -> Reply {
        self.over_limit.get_or_init(|| error.clone());
        error
    }

    /// The bytes of the values that [`View::take_changes`] would return.
    pub(crate) fn changed_bytes(&self) -> usize {
        self.changed_bytes
    }
}

/// Methods for the memory (`footprint`) of the running command. A view without pages has only flat values, and no
/// limit.
impl View<'_> {
    /// Counts memory that is about to be allocated for `count` things, unless the step has no room for it.
    #[inline]
    pub(crate) fn hold(&self, count: usize, bytes_each: usize) -> Result<(), Reply> {
        Ok(self.page_cache.map_or(Ok(()), |page_cache| page_cache.hold(count.saturating_mul(bytes_each)))?)
    }

    pub(super) fn held(&self) -> usize {
        self.page_cache.map_or(0, PageCache::held)
    }

    /// Notes that the command has freed all that it holds beyond this many bytes.
    pub(super) fn release_to(&self, bytes: usize) {
        self.page_cache.into_iter().for_each(|page_cache| page_cache.release_to(bytes));
    }

    pub(super) fn memory_left(&self) -> usize {
        self.page_cache.map_or(usize::MAX, PageCache::memory_left)
    }

    /// Counts a reply for the rest of the step, as [`PageCache::hold_reply`] does.
    ///
    /// # Errors
    /// The step has no room for the reply, and is [over its limit](View::over_limit).
    pub fn hold_reply(&self, reply: &Reply, is_kept: bool) -> Result<(), Reply> {
        let held = self.page_cache.map_or(Ok(()), |page_cache| page_cache.hold_reply(reply, is_kept));
        held.map_err(|error| self.note_over_limit(error))
    }
}

/// Methods for finding the keyspace events of a command.
impl<'a> View<'a> {
    pub(crate) fn journal(&self) -> Option<&'a Journal> {
        self.page_cache?.journal()
    }

    pub(crate) fn kind_of(&self, key: &[u8]) -> Option<Kind> {
        self.item(key).map(|item| item.kind)
    }

    pub(crate) fn expires(&self, key: &[u8]) -> bool {
        self.expiry_ms(key).is_some()
    }

    /// A counter that changes whenever the key is written.
    pub(crate) fn writes_of(&self, key: &[u8]) -> u32 {
        self.place(key).map_or(0, |at| self.slots[at].writes)
    }
}

/// Methods for the commands. Each one that can fail does so before it changes anything.
impl<'a> View<'a> {
    /// Replaces a key's value and expiry, or deletes it. A value that has expired deletes it too.
    pub(super) fn put(&mut self, key: &Bytes, item: Option<Item>) {
        // Writing an expired value deletes the key. That is a change even if the key was never loaded, as for a plain
        // SET.
        if item.is_some() || self.item(key).is_some() {
            self.swap(key, item.filter(|item| !self.is_past(item.expiry_ms)), true);
        }
    }

    /// Deletes a key, and returns what it held.
    pub(super) fn take(&mut self, key: &Bytes) -> Option<Item> {
        self.item(key)?;
        self.swap(key, None, true)
    }

    /// Changes the expiry of a key, if it exists.
    pub(crate) fn expire(&mut self, key: &Bytes, expiry_ms: Option<u64>) {
        let item = self.take(key).map(|item| Item { expiry_ms, ..item });
        self.put(key, item);
    }

    pub(super) fn put_string(
        &mut self,
        key: &Bytes,
        value: Bytes,
        expiry_ms: Option<u64>,
    ) -> Result<(), Reply> {
        self.check_size(value.len())?;
        self.put(key, Some(Item::string(value, expiry_ms)));
        Ok(())
    }

    /// Writes `part` at `offset` of a flat string, which is padded with zeros. The caller has checked the new length.
    pub(super) fn patch_flat_string(&mut self, key: &Bytes, offset: usize, part: &[u8]) -> Result<(), Reply> {
        let end = offset.saturating_add(part.len());
        let held = self.flat_string(key)?;
        let length = held.map_or(0, Bytes::len).max(end);
        // A value whose buffer is not shared is patched in place, so only the first of many patches is charged for a
        // copy.
        let untouched = held.filter(|held| held.is_unique()).map_or(0, Bytes::len);
        let had = held.map_or(0, Bytes::len);
        self.work.reserve(length - had)?;
        self.work.charge(had - untouched);
        let (mut value, expiry_ms) = match self.take(key) {
            Some(Item { content: Content::Encoded(bytes), expiry_ms, .. }) => {
                (BytesMut::from(bytes), expiry_ms)
            }
            Some(Item { content: Content::Decoded(_) | Content::StringHead(_), .. }) | None => {
                (BytesMut::new(), None)
            }
        };
        value.resize(length, 0);
        value[offset..end].copy_from_slice(part);
        self.put(key, Some(Item::string(value.freeze(), expiry_ms)));
        Ok(())
    }

    /// The entries of a collection that is stored as one value; empty if the key is missing.
    pub(super) fn entries(&mut self, key: &[u8], kind: Kind) -> Result<&Entries, Reply> {
        let found = self.place(key).and_then(|at| self.slots[at].item.as_mut());
        let Some(item) = found else { return Ok(&entries::NONE) };
        if item.kind != kind {
            return Err(Reply::WRONG_TYPE);
        }
        if let Content::Encoded(bytes) = &item.content {
            self.work.charge(bytes.len());
            item.content = Content::Decoded(Entries::decode(bytes.clone()).ok_or(DAMAGED)?);
        }
        Ok(item.decoded())
    }

    /// The entries of a collection that is stored as one value, prepared for a command that looks up `lookups` names.
    pub(super) fn searched(&mut self, key: &[u8], kind: Kind, lookups: usize) -> Result<&Entries, Reply> {
        self.entries(key, kind)?;
        if kind == Kind::SortedSet
            && let Some(at) = self.place(key)
            && let Some(Item { content: Content::Decoded(entries), .. }) = &mut self.slots[at].item
        {
            self.work.charge(entries.expect_lookups(lookups));
        }
        Ok(self.item(key).map_or(&entries::NONE, Item::decoded))
    }

    /// Changes a key's entries, which [`View::entries`] must have decoded. A missing collection is created, and one
    /// that ends up empty is deleted.
    pub(super) fn change_entries(&mut self, key: &Bytes, kind: Kind, change: impl FnOnce(&mut Entries)) {
        let Some(slot) = self.place(key).map(|at| &mut self.slots[at]).filter(|slot| slot.item.is_some())
        else {
            let mut entries = Entries::new();
            change(&mut entries);
            return self.put(key, Item::collection(kind, entries, None));
        };
        slot.is_loud |= !self.is_quiet;
        slot.change(&mut self.changed_bytes, true, |item| {
            if let Some(Item { content: Content::Decoded(entries), .. }) = item {
                change(entries);
                if entries.is_empty() {
                    *item = None;
                }
            } else {
                debug_assert!(false, "the entries were not decoded");
            }
        });
    }

    /// Adds to `target` and then removes from another key. If the removal fails, `target` is restored.
    pub(super) fn transfer(
        &mut self,
        target: &Bytes,
        add: impl FnOnce(&mut Self) -> Result<(), Reply>,
        remove: impl FnOnce(&mut Self) -> Result<(), Reply>,
    ) -> Result<(), Reply> {
        // A removal can fail only if collections have pages, so the target is saved only then.
        let before = self.page_cache.map(|_| self.checkpoint(target));
        add(self)?;
        remove(self).inspect_err(|_| before.into_iter().for_each(|before| self.roll_back(target, before)))
    }

    /// Saves a key's state for [`View::roll_back`]. If the key holds a decoded collection without pages, that is
    /// copied.
    pub(crate) fn checkpoint(&self, key: &[u8]) -> Checkpoint {
        let is_changed = self.place(key).is_some_and(|at| self.slots[at].is_changed);
        Checkpoint { item: self.item(key).cloned(), is_changed, pages: self.page_cache.map(PageCache::mark) }
    }

    /// Restores a key to a saved state, and undoes the changes to all pages since that state was saved.
    pub(crate) fn roll_back(&mut self, key: &Bytes, to: Checkpoint) {
        self.page_cache.zip(to.pages).into_iter().for_each(|(page_cache, mark)| page_cache.undo(mark));
        self.swap(key, to.item, to.is_changed);
    }

    pub(crate) fn is_paged(&self, key: &[u8]) -> bool {
        self.item(key).and_then(Item::head).is_some()
    }

    /// Whether a command of this many words may get a reply of megabytes from a key. That is so if the key holds a
    /// collection in pages or a long string, or if the words may ask for one element again and again.
    pub(crate) fn may_reply_at_length(&self, key: &[u8], words: usize) -> bool {
        let is_long = |bytes: usize| bytes > VALUE_BYTES_MAX || bytes * words > 5 * VALUE_BYTES_MAX;
        self.item(key).is_some_and(|item| item.head().is_some() || is_long(item.bytes()))
    }

    /// A random number below `bound`, which is not 0.
    pub(super) fn random_below(&mut self, bound: usize) -> usize {
        (self.draw() % bound as u64) as usize
    }

    pub(crate) fn draw(&mut self) -> u64 {
        self.random = self.random.wrapping_add(1);
        XxHash3_64::oneshot(&self.random.to_le_bytes())
    }

    pub(crate) fn surroundings(&self) -> Option<&'a dyn Surroundings> {
        self.surroundings
    }

    /// The number of keys in the view, absent ones included.
    pub(super) fn key_count(&self) -> usize {
        self.slots.len()
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.now_ms
    }

    pub(super) fn item(&self, key: &[u8]) -> Option<&Item> {
        self.slots[self.place(key)?].item.as_ref()
    }

    pub(crate) fn expiry_ms(&self, key: &[u8]) -> Option<u64> {
        self.item(key)?.expiry_ms
    }

    /// The value of a key that does not hold a string in pages.
    pub(super) fn flat_string(&self, key: &[u8]) -> Result<Option<&Bytes>, Reply> {
        match self.item(key) {
            None => Ok(None),
            Some(Item { kind: Kind::String, content: Content::Encoded(bytes), .. }) => Ok(Some(bytes)),
            Some(_) => Err(Reply::WRONG_TYPE),
        }
    }

    pub(crate) fn page_cache(&self) -> Option<&'a PageCache<'a>> {
        self.page_cache
    }

    /// The page cache, if this key's collection can be stored in pages. If the limit on values is no larger than a
    /// page, every collection stays in one value, and that limit applies.
    pub(super) fn page_cache_for(&self, key: &[u8]) -> Option<&'a PageCache<'a>> {
        self.page_cache
            .filter(|page_cache| Paged::suits(key) && page_cache.page_bytes() < self.value_bytes_max)
    }

    /// Checks the size of a collection that is to become one value.
    pub(super) fn check_portable(&self, bytes: usize) -> Result<(), Reply> {
        if bytes <= self.flat_bytes_max() { Ok(()) } else { Err(self.note_over_limit(NOT_PORTABLE)) }
    }

    /// Checks the size of a string.
    pub(super) fn check_size(&self, bytes: usize) -> Result<(), Reply> {
        self.check_within(bytes, self.value_bytes_max)
    }

    /// Checks the size of a collection that stays in one value.
    pub(super) fn check_flat(&self, bytes: usize) -> Result<(), Reply> {
        self.check_within(bytes, self.flat_bytes_max())
    }

    /// The most bytes of a collection that is stored as one value. A larger one might be too large to convert to pages
    /// atomically, and could then never change.
    pub(super) fn flat_bytes_max(&self) -> usize {
        self.value_bytes_max.min(VALUE_BYTES_MAX)
    }

    fn check_within(&self, bytes: usize, bytes_max: usize) -> Result<(), Reply> {
        match bytes <= bytes_max {
            true => Ok(()),
            false => Err(self.note_over_limit(Reply::error(format!(
                "ERR value exceeds maximum allowed size: a key holds at most {bytes_max} bytes, and this one would \
                 have {bytes}; split it over several keys"
            )))),
        }
    }

    fn is_past(&self, expiry_ms: Option<u64>) -> bool {
        expiry_ms.is_some_and(|expiry_ms| expiry_ms <= self.now_ms)
    }

    #[inline]
    pub(super) fn place(&self, key: &[u8]) -> Option<usize> {
        match self.index.is_empty() {
            true => self.slots.iter().position(|slot| slot.key == key),
            false => self.index.get(key).copied(),
        }
    }

    /// Adds an absent key, and returns its index in `slots`.
    fn add_slot(&mut self, key: &Bytes) -> usize {
        self.slots.push(Slot { key: key.clone(), item: None, is_changed: false, is_loud: false, writes: 0 });
        if self.slots.len() > UNINDEXED_KEYS_MAX {
            let unindexed = self.index.len()..self.slots.len();
            self.index.extend(unindexed.map(|at| (self.slots[at].key.clone(), at)));
        }
        self.slots.len() - 1
    }

    /// Replaces a key's value and expiry, and returns the old ones.
    #[inline]
    fn swap(&mut self, key: &Bytes, item: Option<Item>, is_changed: bool) -> Option<Item> {
        let at = self.place(key).unwrap_or_else(|| self.add_slot(key));
        self.slots[at].is_loud |= is_changed && !self.is_quiet;
        self.slots[at].change(&mut self.changed_bytes, is_changed, |old| std::mem::replace(old, item))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Also guards against quadratic time: with a sorted list of keys, the largest count would move a terabyte.
    #[test]
    fn keys_come_in_any_order_and_their_changes_in_order() {
        for count in [2, UNINDEXED_KEYS_MAX, UNINDEXED_KEYS_MAX + 1, 150_000] {
            let keys: Vec<Bytes> = (0..count).map(|at| format!("{at:06}").into()).collect();
            let mut view = View::new(0, 0, VALUE_BYTES_MAX);
            for key in keys.iter().rev() {
                assert!(view.swap(key, Some(Item::string(key.clone(), None)), true).is_none());
            }
            assert!(view.take_changes().map(|(key, _)| key).eq(keys.iter().cloned()));
            assert!(keys.iter().all(|key| view.item(key).unwrap().stored().bytes == key));
        }
    }
}
