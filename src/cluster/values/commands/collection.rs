//! What commands can do with a collection, whether it is flat in its key's value or in [pages](crate::pages).
//!
//! Each method is all or nothing. A position holds only until the next change: a hash and a set have no order.
//!
//! A method whose name ends in `_in` takes what [`View::paged`] has returned for the key, so that a command of several
//! steps decodes a head once. Those methods know nothing of fields that expire.

use super::entries::{self, Entries};
use super::view::{DAMAGED, Item, NOT_PORTABLE, View};
use super::work::{
    ELEMENT_TOO_LARGE, READ_ENTRY, SCANNED_ENTRY, SORTED_ENTRY, TOO_MANY_PAGES, TOO_MUCH_WORK, is_over_budget,
};
use crate::footprint::{BUFFER, ENTRY, ITEM, TOO_MUCH_MEMORY};
use crate::kind::Kind;
use crate::limits::{ENTRIES_AT_ONCE, REBUILT_BYTES};
use crate::pages::{Fault, PageCache, Paged, copy_pages};
use crate::reply::Reply;
use bytes::Bytes;
use smallvec::SmallVec;
use std::ops::Range;

/// The number of entries that a search reads first. Each further read takes twice as many, so a search whose pages are
/// on disk seldom has to start over.
const FIRST_READ: usize = 64;

/// Names with their new values, for [`View::update`].
pub(super) type Changes<'a> = SmallVec<(&'a [u8], Option<&'a [u8]>), 2>;

impl From<Fault> for Reply {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Later => Self::fixed_error("ERR a page of the value is not in memory"),
            Fault::Damaged => DAMAGED,
            Fault::ReadsTooMuch => TOO_MUCH_WORK,
            Fault::WritesTooMuch => TOO_MANY_PAGES,
            Fault::HoldsTooMuch => TOO_MUCH_MEMORY,
            Fault::ElementTooLarge => ELEMENT_TOO_LARGE,
        }
    }
}

impl<'a> View<'a> {
    /// The number of entries; 0 if the key is missing.
    pub(super) fn len(&mut self, key: &[u8], kind: Kind) -> Result<usize, Reply> {
        if let Some(mut hash) = self.expiring(key, kind)? {
            return hash.len();
        }
        self.len_in((key, kind), self.paged(key, kind)?.as_ref())
    }

    pub(super) fn len_in(
        &mut self,
        (key, kind): (&[u8], Kind),
        paged: Option<&Paged<'a>>,
    ) -> Result<usize, Reply> {
        match paged {
            Some(paged) => Ok(paged.len()),
            None => Ok(self.entries(key, kind)?.len()),
        }
    }

    /// The entries at a range of positions, which must lie within the collection. This also holds the memory of one
    /// item of a reply for each, like [`View::pick`] and [`View::find`].
    pub(super) fn range(&mut self, key: &[u8], kind: Kind, range: Range<usize>) -> Result<Vec<Bytes>, Reply> {
        if let Some(mut hash) = self.expiring(key, kind)? {
            self.work().reserve(range.len().saturating_mul(2 * READ_ENTRY))?;
            self.hold(range.len(), ENTRY + BUFFER + ITEM)?;
            return hash.entries(&[range]);
        }
        self.range_in((key, kind), self.paged(key, kind)?.as_mut(), range)
    }

    pub(super) fn range_in(
        &mut self,
        (key, kind): (&[u8], Kind),
        paged: Option<&mut Paged<'a>>,
        range: Range<usize>,
    ) -> Result<Vec<Bytes>, Reply> {
        match paged {
            Some(_) if range.is_empty() => Ok(Vec::new()),
            Some(paged) => {
                self.work().reserve(range.len().saturating_mul(READ_ENTRY))?;
                self.hold(range.len(), ITEM)?;
                Ok(paged.read(&[range])?)
            }
            None => {
                self.hold(range.len(), ENTRY + ITEM)?;
                self.entries(key, kind).map(|entries| range.map(|at| entries.share(at)).collect())
            }
        }
    }

    /// Gives the entries at a range of positions to `take` in parts, each with its first position. Only one part is in
    /// memory at a time. `take` returns the bytes of memory that it has kept.
    pub(super) fn read_in_parts(
        &mut self,
        (key, kind): (&[u8], Kind),
        range: Range<usize>,
        mut take: impl FnMut(&mut Self, usize, Vec<Bytes>) -> Result<usize, Reply>,
    ) -> Result<(), Reply> {
        let mut late = Ok(());
        for start in range.clone().step_by(ENTRIES_AT_ONCE) {
            let (held, part) = (self.held(), start..range.end.min(start + ENTRIES_AT_ONCE));
            let kept = self.range(key, kind, part).and_then(|entries| take(self, start, entries));
            self.release_to(held);
            match kept {
                Ok(bytes) => self.hold(1, bytes)?,
                // Go on, so that one attempt asks for the pages of all parts.
                Err(error)
                    if !is_over_budget(&error) && self.page_cache().is_some_and(PageCache::is_late) =>
                {
                    late = Err(error);
                }
                Err(error) => return Err(error),
            }
        }
        late
    }

    /// The entry at a position, which must lie within the collection.
    pub(super) fn entry_in(
        &mut self,
        (key, kind): (&[u8], Kind),
        paged: Option<&mut Paged<'a>>,
        at: usize,
    ) -> Result<Bytes, Reply> {
        match paged {
            Some(_) => self.range_in((key, kind), paged, at..at + 1)?.pop().ok_or(DAMAGED),
            None => Ok(self.entries(key, kind)?.share(at)),
        }
    }

    pub(super) fn all(&mut self, key: &[u8], kind: Kind) -> Result<Vec<Bytes>, Reply> {
        let length = self.len(key, kind)?;
        self.range(key, kind, 0..length)
    }

    /// The entries at these positions, which must lie within the collection and may repeat.
    pub(super) fn pick(&mut self, key: &[u8], kind: Kind, positions: &[usize]) -> Result<Vec<Bytes>, Reply> {
        let (expiring, paged) = (self.expiring(key, kind)?, self.paged(key, kind)?);
        self.hold(positions.len(), ENTRY + ITEM)?;
        if expiring.is_none() && paged.is_none() {
            return self
                .entries(key, kind)
                .map(|entries| positions.iter().map(|&at| entries.share(at)).collect());
        }
        let mut distinct = positions.to_vec();
        distinct.sort_unstable();
        distinct.dedup();
        let entries = match expiring {
            Some(mut hash) => hash.entries(&runs(&distinct))?,
            None => paged.ok_or(DAMAGED)?.read(&runs(&distinct))?,
        };
        let entry = |at: &usize| entries.get(distinct.binary_search(at).ok()?).cloned();
        positions.iter().map(entry).collect::<Option<_>>().ok_or(DAMAGED)
    }

    /// The positions of a list's first `count` elements that equal `wanted`, among the first `compared` from one end.
    pub(super) fn search(
        &mut self,
        key: &[u8],
        wanted: &[u8],
        (is_backwards, compared): (bool, usize),
        count: usize,
    ) -> Result<Vec<usize>, Reply> {
        let mut paged = self.paged(key, Kind::List)?;
        let (length, mut found) = (self.len_in((key, Kind::List), paged.as_ref())?, Vec::new());
        for steps in doubling(length.min(compared)) {
            let range = if is_backwards { length - steps.end..length - steps.start } else { steps };
            let is_read = paged.is_some() && !self.limits().has_cheap_searches();
            let work = range.len() * (SCANNED_ENTRY + if is_read { READ_ENTRY } else { 0 });
            self.work().reserve(work)?;
            let before = found.len();
            if let Some(paged) = &mut paged {
                paged.search(range, wanted, &mut found)?;
            } else {
                let entries = self.entries(key, Kind::List)?;
                found.extend(range.filter(|&at| entries.share(at) == wanted));
            }
            if is_backwards {
                found[before..].reverse();
            }
            if found.len() >= count {
                break;
            }
        }
        found.truncate(count);
        self.hold(found.len(), ITEM)?;
        Ok(found)
    }

    /// Looks up names. Each result is a field's value, a member's score as it is stored, or empty bytes in a set;
    /// `None` if the name is absent.
    pub(super) fn find(
        &mut self,
        key: &[u8],
        kind: Kind,
        names: &[impl AsRef<[u8]>],
    ) -> Result<Vec<Option<Bytes>>, Reply> {
        self.hold(names.len(), ITEM)?;
        if self.is_expiring(key, kind) {
            return Ok(self.fields(key, names)?.into_iter().map(|field| Some(field?.value)).collect());
        }
        if let Some(mut paged) = self.paged(key, kind)? {
            self.work().reserve(names.len() * SORTED_ENTRY)?;
            return Ok(paged.find(&names.iter().map(AsRef::as_ref).collect::<Vec<_>>())?);
        }
        let entries = self.searched(key, kind, names.len())?;
        let value = |entry: Bytes| entry.slice_ref(kind.split(&entry).1);
        Ok(names
            .iter()
            .map(|name| entries.find(kind, name.as_ref()).map(|at| value(entries.share(at))))
            .collect())
    }

    pub(super) fn find_one(&mut self, key: &[u8], kind: Kind, name: &[u8]) -> Result<Option<Bytes>, Reply> {
        if !self.is_expiring(key, kind)
            && let Some(mut paged) = self.paged(key, kind)?
        {
            self.work().reserve(SORTED_ENTRY)?;
            return Ok(paged.look_up(name)?.into_value());
        }
        Ok(self.find(key, kind, &[name])?.pop().flatten())
    }

    /// How many entries of a sorted set sort below `bound`.
    pub(super) fn rank(&mut self, key: &[u8], bound: &[u8]) -> Result<usize, Reply> {
        match self.paged(key, Kind::SortedSet)? {
            Some(mut paged) => Ok(paged.rank(bound)?),
            None => Ok(self.entries(key, Kind::SortedSet)?.count_while(|entry| entry < bound)),
        }
    }

    /// Names with their values, and the next cursor. A collection that is stored as one value returns all its entries
    /// at once, as a small one does in Redis.
    pub(super) fn scan(
        &mut self,
        key: &[u8],
        kind: Kind,
        (cursor, count): (u64, usize),
    ) -> Result<(Vec<[Bytes; 2]>, u64), Reply> {
        if let Some(mut hash) = self.expiring(key, kind)? {
            return hash.scan(cursor, count);
        }
        if let Some(mut paged) = self.paged(key, kind)? {
            return Ok(paged.scan(cursor, count)?);
        }
        let pair = |entry: &Bytes| <[_; 2]>::from(kind.split(entry)).map(|part| entry.slice_ref(part));
        Ok((self.all(key, kind)?.iter().map(pair).collect(), 0))
    }

    /// Gives distinct names a value in the form that [`View::find`] returns, or removes them. Returns how many of the
    /// names existed before.
    pub(super) fn update(
        &mut self,
        key: &Bytes,
        kind: Kind,
        changes: &[(&[u8], Option<&[u8]>)],
    ) -> Result<usize, Reply> {
        if self.is_expiring(key, kind) {
            return self.update_fields(key, changes);
        }
        // As in Redis, HSET counts as a change even if the value stays, and SADD does not.
        let replaces = kind != Kind::Set;
        if let Some(mut paged) = self.paged(key, kind)? {
            self.work().reserve(changes.len() * 2 * SORTED_ENTRY)?;
            let length = paged.len();
            let had = self.change_pages(|| match changes {
                &[only] => paged.update_one(only, None),
                _ => paged.update(changes.iter().copied()),
            })?;
            if paged.len() != length || (had > 0 && replaces) {
                self.put_head(key, kind, &paged);
            }
            return Ok(had);
        }
        let held = self.held();
        self.hold(changes.len(), ENTRY + BUFFER)?;
        let entries = self.searched(key, kind, changes.len())?;
        let (mut removed, mut added, mut had) = (Vec::new(), Vec::new(), 0);
        for &(name, value) in changes {
            let at = entries.find(kind, name);
            had += usize::from(at.is_some());
            if replaces || at.is_some() != value.is_some() {
                removed.extend(at);
                added.extend(value.map(|value| kind.join(name, value)));
            }
        }
        if !removed.is_empty() || !added.is_empty() {
            let growth = entries::cost(&added) - entries::cost(removed.iter().map(|&at| entries.get(at)));
            let steps = entries.steps_to_change(removed.len() + added.len());
            self.work().charge(steps);
            self.edit(key, kind, growth, |entries| {
                entries.remove_all(removed);
                entries.insert_sorted(added);
            })?;
        }
        self.release_to(held);
        Ok(had)
    }

    /// Gives a member of a sorted set the score that `choose` returns, if any. `choose` is given the present score.
    /// Both are in their stored form. Unlike [`View::find`] and [`View::update`], this searches for the member once.
    pub(super) fn rescore(
        &mut self,
        key: &Bytes,
        member: &[u8],
        choose: impl FnOnce(Option<&[u8]>) -> Result<Option<[u8; 8]>, Reply>,
    ) -> Result<(), Reply> {
        let kind = Kind::SortedSet;
        let Some(mut paged) = self.paged(key, kind)? else {
            let score = choose(self.find_one(key, kind, member)?.as_deref())?;
            let change = score.as_ref().map(|score| (member, Some(&score[..])));
            return self.update(key, kind, change.as_slice()).map(drop);
        };
        self.work().reserve(SORTED_ENTRY)?;
        let lookup = paged.look_up(member)?;
        if let Some(score) = choose(lookup.value())? {
            self.work().reserve(2 * SORTED_ENTRY)?;
            self.change_pages(|| paged.update_one((member, Some(&score)), Some(lookup)))?;
            self.put_head(key, kind, &paged);
        }
        Ok(())
    }

    /// Removes fields or members, whose names may repeat. Returns how many were removed.
    pub(super) fn remove_names(&mut self, key: &Bytes, kind: Kind, names: &[Bytes]) -> Result<usize, Reply> {
        self.update(key, kind, &distinct(names, None))
    }

    /// Removes the entries at ascending, disjoint ranges of positions.
    pub(super) fn remove(&mut self, key: &Bytes, kind: Kind, ranges: &[Range<usize>]) -> Result<(), Reply> {
        self.remove_in((key, kind), self.paged(key, kind)?.as_mut(), ranges)
    }

    pub(super) fn remove_in(
        &mut self,
        (key, kind): (&Bytes, Kind),
        paged: Option<&mut Paged<'a>>,
        ranges: &[Range<usize>],
    ) -> Result<(), Reply> {
        let ranges: SmallVec<_, 2> = ranges.iter().filter(|range| !range.is_empty()).cloned().collect();
        let count = ranges.iter().map(Range::len).sum();
        match paged {
            Some(paged) if count > 0 => {
                let (kept, (least, most)) = (paged.len() - count, REBUILT_BYTES);
                // If most of the collection is removed, the rest is copied to new pages. The old pages are left to the
                // background cleanup, as after a DEL.
                if paged.bytes_of(count) > least.max(paged.bytes_of(kept)) && paged.bytes_of(kept) <= most {
                    let held = self.held();
                    let entries = paged.read(&gaps(&ranges, paged.len())).map_err(Reply::from);
                    match entries.and_then(|entries| self.put_in_pages(key, kind, &entries)) {
                        // The estimate uses average sizes, so the remaining entries may be too large to copy. Then fall
                        // back to removing entries from the old pages.
                        Err(error) if is_over_budget(&error) => self.release_to(held),
                        rebuilt => return rebuilt,
                    }
                }
                self.change_pages(|| paged.splice(&ranges, 0, &[]))?;
                self.put_head(key, kind, paged);
                Ok(())
            }
            None if count > 0 => {
                let entries = self.entries(key, kind)?;
                let growth = -entries::cost(ranges.iter().cloned().flatten().map(|at| entries.get(at)));
                let steps = if ranges.len() > 1 { entries.steps_to_change(count) } else { count };
                self.work().charge(steps);
                self.edit(key, kind, growth, |entries| match &ranges[..] {
                    [range] => entries.remove(range.clone()),
                    _ => entries.remove_all(ranges.iter().cloned().flatten().collect()),
                })
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Inserts elements into a list before position `at`, and removes the element at position `removed`. Both positions
    /// refer to the list before the change.
    pub(super) fn insert(
        &mut self,
        key: &Bytes,
        at: usize,
        elements: &[Bytes],
        removed: Option<usize>,
    ) -> Result<(), Reply> {
        self.insert_in(key, self.paged(key, Kind::List)?.as_mut(), (at, elements), removed)
    }

    pub(super) fn insert_in(
        &mut self,
        key: &Bytes,
        paged: Option<&mut Paged<'a>>,
        (at, elements): (usize, &[Bytes]),
        removed: Option<usize>,
    ) -> Result<(), Reply> {
        if let Some(paged) = paged {
            self.change_pages(|| paged.splice(removed.map(|at| at..at + 1).as_slice(), at, elements))?;
            self.put_head(key, Kind::List, paged);
            return Ok(());
        }
        let list = self.entries(key, Kind::List)?;
        let growth = entries::cost(elements) - entries::cost(removed.map(|at| list.get(at)));
        self.edit(key, Kind::List, growth, |list| match (elements, removed) {
            ([element], Some(removed)) if removed == at => list.replace(at, element.clone()),
            _ => {
                removed.into_iter().for_each(|at| list.remove(at..at + 1));
                let at = at - usize::from(removed.is_some_and(|removed| removed < at));
                match at {
                    0 => elements.iter().rev().for_each(|element| list.insert(0, element.clone())),
                    _ => (at..).zip(elements).for_each(|(at, element)| list.insert(at, element.clone())),
                }
            }
        })
    }

    /// Replaces a key by a collection without an expiry, and answers its length. The entries must be distinct, unless
    /// they are the elements of a list.
    pub(super) fn store(&mut self, key: &Bytes, kind: Kind, added: Vec<Bytes>) -> Result<Reply, Reply> {
        let (mut entries, count) = (Entries::new(), added.len());
        let bytes = entries.bytes().saturating_add_signed(entries::cost(&added));
        if bytes > self.flat_bytes_max() && self.page_cache_for(key).is_some() {
            self.put_in_pages(key, kind, &added)?;
            self.expire(key, None);
            crate::loans::cancel(self, key);
            return Ok(Reply::count(count));
        }
        self.check_flat(bytes)?;
        self.work().charge(count * SORTED_ENTRY);
        match kind {
            Kind::List => added.into_iter().for_each(|element| entries.insert(entries.len(), element)),
            Kind::Hash | Kind::Set | Kind::SortedSet | Kind::String | Kind::PagedString | Kind::Stream => {
                entries.insert_sorted(added);
            }
        }
        self.put(key, Item::collection(kind, entries, None));
        crate::loans::cancel(self, key);
        Ok(Reply::count(count))
    }

    /// The value of `source` in a form that `target` can take. Pages belong to their key, so they are copied. A
    /// string becomes flat.
    pub(super) fn copy_for(&mut self, source: &[u8], target: &[u8]) -> Result<Option<Item>, Reply> {
        let Some(item) = self.item(source) else { return Ok(None) };
        if item.string_head().is_some() {
            return Ok(self.string(source)?.map(|value| Item::string(value, item.expiry_ms)));
        }
        let Some((head, page_cache)) = item.head().zip(self.page_cache_for(target)) else {
            return self.portable(source);
        };
        let head = self.change_pages(|| copy_pages(page_cache, (source, target), item.kind, head))?;
        Ok(Some(Item::encoded(item.kind, head, item.expiry_ms)))
    }

    /// A key's value for a key that cannot have pages. A large collection is copied into one value.
    fn portable(&mut self, key: &[u8]) -> Result<Option<Item>, Reply> {
        let Some(item) = self.item(key).cloned() else { return Ok(None) };
        if let Some(head) = self.stream_head(key) {
            return Ok(Some(Item::encoded(Kind::Stream, self.flat_stream(key, head)?, item.expiry_ms)));
        }
        let Some(mut paged) = self.paged(key, item.kind)? else { return Ok(Some(item)) };
        if item.expiring().is_some() {
            return self.portable_fields(key, paged).map(Some);
        }
        let (mut all, mut bytes) = (Vec::new(), Entries::new().bytes());
        for range in doubling(paged.len()) {
            let entries = paged.read(&[range])?;
            bytes = bytes.saturating_add_signed(entries::cost(&entries));
            self.check_portable(bytes)?;
            all.extend(entries);
        }
        self.work().charge(all.len() * SORTED_ENTRY);
        let mut entries = Entries::new();
        match item.kind {
            Kind::List => all.into_iter().for_each(|element| entries.insert(entries.len(), element)),
            Kind::Hash | Kind::Set | Kind::SortedSet | Kind::String | Kind::PagedString | Kind::Stream => {
                entries.insert_sorted(all);
            }
        }
        Ok(Item::collection(item.kind, entries, item.expiry_ms))
    }

    /// Deletes the pages of a key whose value is about to be removed. If that exceeds the limits on one atomic write,
    /// the background cleanup deletes them later.
    pub(super) fn delete_pages(&self, key: &[u8]) {
        if let Some(head) = self.stream_head(key) {
            let _ = self.paged_stream(key, head).map(|trees| self.change_pages(|| trees.delete()));
        } else if let Ok(Some(string)) = self.paged_string(key) {
            let _ = self.change_pages(|| string.delete());
        } else if let Some(Ok(Some(paged))) = self.item(key).map(|item| self.paged(key, item.kind)) {
            let _ = self.change_pages(|| paged.delete());
        }
    }

    /// An estimate of the bytes that a key's value takes, with its pages.
    pub(super) fn size(&mut self, key: &[u8]) -> Result<Option<usize>, Reply> {
        let Some((kind, bytes)) = self.item(key).map(|item| (item.kind, item.bytes())) else {
            return Ok(None);
        };
        if kind == Kind::String {
            return self.string_len(key);
        }
        if let Some(head) = self.stream_head(key) {
            return Ok(Some(bytes + self.paged_stream(key, head)?.bytes()));
        }
        Ok(Some(bytes + self.paged(key, kind)?.map_or(0, |paged| paged.bytes_of(paged.len()))))
    }

    /// Applies a change to a collection that is stored as one value, which grows by `growth` bytes. A missing
    /// collection is created, and one that ends up empty is deleted.
    fn edit(
        &mut self,
        key: &Bytes,
        kind: Kind,
        growth: isize,
        change: impl FnOnce(&mut Entries),
    ) -> Result<(), Reply> {
        let bytes = self.entries(key, kind)?.bytes().saturating_add_signed(growth);
        if self.page_cache_for(key).is_some_and(|page_cache| bytes > page_cache.page_bytes()) {
            let mut entries = self.entries(key, kind)?.clone();
            change(&mut entries);
            let paged = self.hold(entries.len(), 2 * ENTRY).and_then(|()| {
                self.put_in_pages(key, kind, &Vec::from_iter((0..entries.len()).map(|at| entries.share(at))))
            });
            // A large flat collection waits for more memory before it moves into pages, so that it can be drained.
            if paged != Err(TOO_MUCH_MEMORY) || bytes > self.flat_bytes_max() {
                return paged;
            }
            self.put(key, Item::collection(kind, entries, self.expiry_ms(key)));
            return Ok(());
        }
        if growth > 0 {
            self.check_flat(bytes)?;
        }
        self.change_entries(key, kind, change);
        Ok(())
    }

    /// Moves a flat collection that is larger than a page into pages. It stays flat if the step has no room for them.
    pub(super) fn move_collection_into_pages(&mut self, key: &Bytes, kind: Kind) {
        let (Some(page_cache), Some(item)) = (self.page_cache_to_fit(key), self.item(key)) else { return };
        let (page_bytes, is_plain) =
            (page_cache.page_bytes(), item.head().is_none() && item.expiring().is_none());
        // The entries gain a hash each, and those of a sorted set are stored twice.
        let has_room = || page_cache.can_convert(key, 4 * item.bytes(), page_bytes, self.value_bytes_max());
        if is_plain && item.bytes() > page_bytes && has_room() {
            let _ = self.edit(key, kind, 0, |_| {});
        }
    }

    /// Replaces a key's collection by a new one in pages. Its expiry stays.
    fn put_in_pages(&mut self, key: &Bytes, kind: Kind, entries: &[Bytes]) -> Result<(), Reply> {
        let page_cache = self.page_cache_for(key).ok_or(DAMAGED)?;
        self.work().charge(entries.len() * if kind == Kind::List { SCANNED_ENTRY } else { 2 * SORTED_ENTRY });
        let paged = self.change_pages(|| Paged::build(page_cache, key, kind, entries))?;
        self.put_head(key, kind, &paged);
        Ok(())
    }

    fn put_head(&mut self, key: &Bytes, kind: Kind, paged: &Paged<'_>) {
        let expiry_ms = self.expiry_ms(key);
        self.put(key, paged.head().map(|head| Item::encoded(kind, head, expiry_ms)));
    }

    /// Runs a change to pages, and undoes it if it fails.
    pub(super) fn change_pages<T>(&self, change: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
        let mark = self.page_cache().map(|page_cache| (page_cache, page_cache.mark()));
        change().inspect_err(|_| mark.into_iter().for_each(|(page_cache, mark)| page_cache.undo(mark)))
    }

    /// A key's collection, if it is in pages.
    pub(super) fn paged(&self, key: &[u8], kind: Kind) -> Result<Option<Paged<'a>>, Reply> {
        match self.item(key).and_then(|item| Some((item.kind, item.head()?))) {
            None => Ok(None),
            Some((held, _)) if held != kind => Err(Reply::WRONG_TYPE),
            Some((_, head)) => {
                let page_cache = self.page_cache().ok_or_else(|| self.note_over_limit(NOT_PORTABLE))?;
                Ok(Some(Paged::open(page_cache, key, kind, head)?))
            }
        }
    }
}

/// The changes that give each of some names this value.
pub(super) fn distinct<'a>(names: &'a [Bytes], value: Option<&'a [u8]>) -> Changes<'a> {
    let mut changes: Changes<'a> = names.iter().map(|name| (&name[..], value)).collect();
    changes.sort_unstable();
    changes.dedup();
    changes
}

/// Joins ascending, distinct positions into ranges of consecutive ones.
pub(super) fn runs(positions: &[usize]) -> Vec<Range<usize>> {
    positions.chunk_by(|a, b| a + 1 == *b).map(|run| run[0]..run[0] + run.len()).collect()
}

/// The ranges below `length` that the ascending `ranges` do not cover.
fn gaps(ranges: &[Range<usize>], length: usize) -> Vec<Range<usize>> {
    let starts = [0].into_iter().chain(ranges.iter().map(|range| range.end));
    let ends = ranges.iter().map(|range| range.start).chain([length]);
    starts.zip(ends).map(|(start, end)| start..end).filter(|gap| !gap.is_empty()).collect()
}

/// The positions below `length`, in ranges that double in size.
pub(super) fn doubling(length: usize) -> impl Iterator<Item = Range<usize>> {
    let after = move |end: usize| (end < length).then(|| end..length.min(2 * end + FIRST_READ));
    std::iter::successors(after(0), move |range| after(range.end))
}
