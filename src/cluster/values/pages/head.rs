//! The *head* of a large collection: the key's own value, which holds the roots of its B-trees. This file also defines
//! which trees each kind of collection has.
//!
//! ```text
//! head        | format = 2 | id u64 | next page | bytes | root | root | ...        numbers are LEB128
//! root        | height u8 | entries | length | items |
//! hash, set   one tree of | hash of the name | length | name | value |             a set has no values
//! sorted set  such a tree with scores as values, and one of | score | member |
//! list        five trees in a row: elements, leaves, the middle, leaves, elements
//! ```
//! Names are sorted by their hashes, so a hash can serve as a scan cursor that stays valid when the collection changes.
//!
//! A list's outer trees are roots alone. Pushed elements gather in the head until they fill a leaf, and leaves gather
//! until it is worth changing the middle. Pops take leaves from the middle, several at a time. So the cost of a queue
//! does not depend on its length.

use super::edit::{Put, Splice};
use super::name::{OWNER_BYTES_MAX, PageName};
use super::node::{self, HASH_BYTES, HEIGHT_MAX, Node, Order, Sheaf, take_number};
use super::read::overlapping;
use super::stream::Trees;
use super::string::{stored_pages, whole_string};
use super::{Fault, PageCache, Pages, Patience, fields};
use crate::expiring::{inner, is_expiring};
use crate::footprint::{CHANGE, ENTRY, LOOKUP, beside_longest};
use crate::kind::Kind;
use crate::prefixed::{split_prefixed, write_prefixed};
use bytes::Bytes;
use gtstore_protocol::leb128;
use smallvec::SmallVec;
use std::ops::{Range, RangeInclusive};
use twox_hash::XxHash3_64;

pub(super) const FORMAT: u8 = 2;
/// The index of a list's middle tree, which is the only one that can have any height.
const MIDDLE: usize = 2;
/// The index of the tree of names, which hashes, sets and sorted sets have. Only a sorted set has the tree of scores.
pub(super) const NAMES: usize = 0;
pub(super) const SCORES: usize = 1;

/// An opened collection that is stored in pages. It must be dropped after any of its methods has failed.
///
/// Its methods take and return entries in the same format as a small collection that is stored as one value.
#[derive(Debug)]
pub(crate) struct Paged<'a> {
    pub(super) kind: Kind,
    id: u64,
    /// An estimate of the entries' bytes. Removed entries count with the average size, since they may never be read.
    pub(super) bytes: usize,
    pub(super) roots: SmallVec<Node, 5>,
    pub(super) sheaf: Sheaf<'a>,
}

/// Whether a key's value holds only the roots of a collection whose entries are in pages.
pub(crate) fn is_head(kind: Kind, value: &[u8]) -> bool {
    kind != Kind::String && inner(kind, value).first() == Some(&FORMAT)
}

/// The id of the pages that a key's value needs, if it needs any.
#[must_use]
pub fn collection_id(kind: Kind, value: &[u8]) -> Option<u64> {
    let id = inner(kind, value).strip_prefix(&[FORMAT]).filter(|_| kind != Kind::String)?.first_chunk()?;
    Some(u64::from_be_bytes(*id))
}

/// The keys of all pages of a key's value, for checks. None if one is missing or damaged.
#[must_use]
pub fn reachable(key: &[u8], kind: Kind, value: &Bytes, source: &dyn Pages) -> Option<Vec<Bytes>> {
    let (page_cache, mut keys) = (PageCache::new(source), Vec::new());
    if kind == Kind::PagedString {
        let name = PageName { owner: key, id: collection_id(kind, value)? };
        whole_string(key, value, &page_cache)?;
        keys.extend(stored_pages(value).into_iter().map(|number| name.key(number)));
    } else if collection_id(kind, value).is_some() {
        let (mut nodes, mut sheaf) = match kind == Kind::Stream {
            true => Trees::open(&page_cache, key, Some(value)).ok()?.into_parts(),
            false => {
                Paged::open(&page_cache, key, kind, value).map(|it| (it.roots.into_vec(), it.sheaf)).ok()?
            }
        };
        while let Some(node) = nodes.pop() {
            for item in node.items().ok()?.iter().filter(|_| node.height > 0) {
                page_cache.start_over();
                nodes.push(sheaf.child(node.height, item).ok()?);
                keys.push(sheaf.name().key(item.page));
            }
        }
    }
    Some(keys)
}

impl<'a> Paged<'a> {
    /// Whether this key's collection can be stored in pages. Each page's key includes this key, so it must be short
    /// enough.
    pub(crate) fn suits(key: &[u8]) -> bool {
        // The empty key has no pages, because it is stored under another name.
        (1..=OWNER_BYTES_MAX).contains(&key.len())
    }

    /// A new collection with these entries.
    pub(crate) fn build(
        page_cache: &'a PageCache<'a>,
        key: &[u8],
        kind: Kind,
        entries: &[Bytes],
    ) -> Result<Self, Fault> {
        let (id, roots) =
            (page_cache.source.new_id(), heights(kind).iter().map(|&it| Node::empty(it)).collect());
        let mut paged =
            Self { kind, id, bytes: 0, roots, sheaf: Sheaf::new(page_cache, PageName { owner: key, id }, 0) };
        if kind == Kind::List {
            paged.splice(&[], 0, entries)?;
        } else {
            let pairs = entries.iter().map(|entry| kind.split(entry));
            paged.update(pairs.map(|(name, value)| (name, Some(value))))?;
        }
        Ok(paged)
    }

    pub(crate) fn open(
        page_cache: &'a PageCache<'a>,
        key: &[u8],
        kind: Kind,
        head: &Bytes,
    ) -> Result<Self, Fault> {
        let id = collection_id(kind, head).filter(|_| Self::suits(key)).ok_or(Fault::Damaged)?;
        let mut rest = &inner(kind, head)[1 + size_of::<u64>()..];
        let (next, bytes) = (take_number(&mut rest)?, take_number(&mut rest)? as usize);
        let mut roots = SmallVec::new();
        let heights = if is_expiring(kind, head) { fields::HEIGHTS } else { heights(kind) };
        for (at, &least) in heights.iter().enumerate() {
            let most = if kind == Kind::List && at != MIDDLE { least } else { HEIGHT_MAX };
            roots.push(take_root(head, &mut rest, least..=most)?);
        }
        let paged =
            Self { kind, id, bytes, roots, sheaf: Sheaf::new(page_cache, PageName { owner: key, id }, next) };
        if rest.is_empty() && paged.len() > 0 { Ok(paged) } else { Err(Fault::Damaged) }
    }

    /// The key's value for this collection; `None` if the collection is empty.
    pub(crate) fn head(&self) -> Option<Bytes> {
        let mut out = Vec::with_capacity(64 + self.roots.iter().map(|root| root.body.len()).sum::<usize>());
        out.push(FORMAT);
        out.extend_from_slice(&self.id.to_be_bytes());
        [self.sheaf.next, self.bytes as u64].into_iter().for_each(|number| leb128::write(&mut out, number));
        self.roots.iter().for_each(|root| write_root(&mut out, root));
        (self.len() > 0).then(|| out.into())
    }

    pub(crate) fn len(&self) -> usize {
        self.roots[self.in_order()].iter().map(|root| root.count).sum()
    }

    /// An estimate of the bytes that this many of the collection's entries take.
    pub(crate) fn bytes_of(&self, count: usize) -> usize {
        (self.bytes as u128 * count as u128 / self.len().max(1) as u128) as usize
    }

    /// The entries at ascending, disjoint ranges of positions, none of which is empty.
    pub(crate) fn read(&mut self, ranges: &[Range<usize>]) -> Result<Vec<Bytes>, Fault> {
        let mut entries = self.read_raw(ranges)?;
        if matches!(self.kind, Kind::Hash | Kind::Set) {
            for entry in &mut entries {
                let own = if self.kind == Kind::Set { Some(pair(entry).0) } else { entry.get(HASH_BYTES..) };
                *entry = entry.slice_ref(own.unwrap_or_default());
            }
        }
        Ok(entries)
    }

    /// Appends the positions in a range of a list whose elements equal `wanted`. It copies no element.
    pub(crate) fn search(
        &mut self,
        range: Range<usize>,
        wanted: &[u8],
        out: &mut Vec<usize>,
    ) -> Result<(), Fault> {
        let page_cache = self.sheaf.page_cache;
        page_cache.searching(|| {
            let (mut start, mut patience) = (0, Patience::default());
            for root in &self.roots {
                if range.start < start + root.count && start < range.end {
                    patience.bear(self.sheaf.search(root, start, (&range, wanted), out))?;
                }
                start += root.count;
            }
            patience.end()
        })
    }

    /// Looks up names. Each result is a field's value, a member's score, or empty bytes in a set; `None` if the name is
    /// absent.
    pub(crate) fn find(&mut self, names: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Fault> {
        self.find_in(NAMES, names)
    }

    pub(super) fn find_in(&mut self, tree: usize, names: &[&[u8]]) -> Result<Vec<Option<Bytes>>, Fault> {
        let page_cache = self.sheaf.page_cache;
        let held = page_cache.held();
        page_cache.hold(names.len() * LOOKUP + beside_longest(names.iter().map(|name| name.len())))?;
        let mut keys: Vec<_> = names.iter().zip(0..).map(|(name, at)| (named(name, &[]), at)).collect();
        keys.sort_unstable();
        let (keys, places): (Vec<_>, Vec<usize>) = keys.into_iter().unzip();
        let (mut found, mut values) = (Vec::with_capacity(keys.len()), vec![None; keys.len()]);
        self.sheaf.seek((&self.roots[tree], Order::Names), 0, &keys, &mut found)?;
        for (at, found) in places.into_iter().zip(found) {
            values[at] = found.entry.map(|entry| entry.slice_ref(pair(&entry).1));
        }
        page_cache.release_to(held + names.len() * ENTRY);
        Ok(values)
    }

    /// How many entries of a sorted set sort below `bound`.
    pub(crate) fn rank(&mut self, bound: &[u8]) -> Result<usize, Fault> {
        self.rank_in((SCORES, Order::Bytes), bound)
    }

    /// At least `count` names from a cursor on, if there are so many, with their values; and the next cursor.
    pub(crate) fn scan(&mut self, cursor: u64, count: usize) -> Result<(Vec<[Bytes; 2]>, u64), Fault> {
        self.scan_in(NAMES, cursor, count)
    }

    pub(super) fn scan_in(
        &mut self,
        tree: usize,
        cursor: u64,
        count: usize,
    ) -> Result<(Vec<[Bytes; 2]>, u64), Fault> {
        let length = self.roots[tree].count;
        let rank = |this: &mut Self, cursor: u64| match u32::try_from(cursor) {
            Ok(hash) => this.rank_in((tree, Order::Names), &hash.to_be_bytes()),
            Err(_) => Ok(length),
        };
        let (start, mut entries) = (rank(self, cursor)?, Vec::new());
        let read = |this: &mut Self, range: Range<usize>, entries: &mut Vec<Bytes>| match range.is_empty() {
            true => Ok(()),
            false => this.sheaf.read(&this.roots[tree], 0, &[range], entries),
        };
        read(self, start..start.saturating_add(count), &mut entries)?;
        let hash = entries.last().and_then(|entry| entry.first_chunk());
        let next = hash.map_or(u64::MAX, |&hash| u64::from(u32::from_be_bytes(hash)) + 1);
        // A cursor cannot lie between two names with equal hashes, so all such names are returned together.
        let end = rank(self, next)?;
        read(self, start + entries.len()..end, &mut entries)?;
        let pairs = entries.iter().map(|entry| <[_; 2]>::from(pair(entry)).map(|part| entry.slice_ref(part)));
        Ok((pairs.collect(), if end < length { next } else { 0 }))
    }

    /// Gives distinct names a value, or removes them. Returns how many of the names existed before.
    pub(crate) fn update<'n>(
        &mut self,
        changes: impl ExactSizeIterator<Item = (&'n [u8], Option<&'n [u8]>)> + Clone,
    ) -> Result<usize, Fault> {
        let (page_cache, trees) = (self.sheaf.page_cache, if self.kind == Kind::SortedSet { 2 } else { 1 });
        let (held, lengths) = (
            page_cache.held(),
            changes.clone().map(|(name, value)| name.len() + value.map_or(0, <[u8]>::len)),
        );
        // The bytes of a change are copied into its entry, and from there into the body of its node.
        page_cache.hold(trees * (changes.len() * CHANGE + 2 * beside_longest(lengths)))?;
        let put = |(name, value): (&[u8], Option<&[u8]>)| {
            let entry = Bytes::from(named(name, value.unwrap_or_default()));
            Put { key: entry.slice_ref(Order::Names.key(&entry)), entry: value.map(|_| entry) }
        };
        let mut puts: Vec<Put> = changes.map(put).collect();
        let old = self.put((NAMES, Order::Names), &mut puts)?;
        let new = || puts.iter().filter_map(|put| put.entry.as_ref());
        let bytes = self.bytes + new().map(Bytes::len).sum::<usize>();
        self.bytes = bytes.saturating_sub(old.iter().map(Bytes::len).sum());
        if self.kind == Kind::SortedSet {
            let put = |entry: &Bytes, stays: bool| {
                let (member, score) = pair(entry);
                let key = Bytes::from([score, member].concat());
                Put { entry: stays.then(|| key.clone()), key }
            };
            let both = new().map(|entry| put(entry, true)).chain(old.iter().map(|entry| put(entry, false)));
            self.put((SCORES, Order::Bytes), &mut both.collect())?;
        }
        page_cache.release_to(held);
        Ok(old.len())
    }

    /// Removes the entries at ascending, disjoint ranges, none of which is empty. In a list, `added` is inserted before
    /// the element that is now at position `at`.
    pub(crate) fn splice(
        &mut self,
        removed: &[Range<usize>],
        at: usize,
        added: &[Bytes],
    ) -> Result<(), Fault> {
        if self.kind != Kind::List {
            let (kind, entries) = (self.kind, self.read(removed)?);
            return self.update(entries.iter().map(|entry| (kind.split(entry).0, None))).map(drop);
        }
        self.sheaf.page_cache.hold(2 * beside_longest(added.iter().map(Bytes::len)))?;
        let (length, body) = (self.len(), node::leaf(added));
        let gone = self.bytes_of(removed.iter().map(Range::len).sum());
        self.bytes = self.bytes.saturating_sub(gone) + body.len();
        if removed.first().is_some_and(|range| range.start == 0) {
            self.take_leaves(0)?;
        }
        if removed.last().is_some_and(|range| range.end == length) {
            self.take_leaves(4)?;
        }
        let (mut start, mut patience) = (0, Patience::default());
        let mut added = (!added.is_empty()).then_some((at, &body[..]));
        for tree in 0..self.roots.len() {
            let span = start..start + self.roots[tree].count;
            let removed = if span.is_empty() { &[] } else { overlapping(removed, span.clone()) };
            let added = added.take_if(|_| at < span.end || at == 0 || tree == 4);
            if !removed.is_empty() || added.is_some() {
                patience.bear(self.splice_tree(tree, start, Splice { height: 0, removed, added }))?;
            }
            start = span.end;
        }
        patience.end()?;
        [0, 4].into_iter().try_for_each(|end| self.pass_inwards(end))
    }

    /// Deletes all pages of the collection.
    pub(crate) fn delete(mut self) -> Result<(), Fault> {
        self.sheaf.delete_trees(&self.roots)
    }

    /// The indexes of the trees that, read one after the other, give all entries in the order of their positions.
    fn in_order(&self) -> Range<usize> {
        if self.kind == Kind::Hash {
            return 0..self.roots.len().min(fields::BY_TIME);
        }
        (if self.kind == Kind::SortedSet { SCORES } else { 0 })..self.roots.len()
    }

    fn read_raw(&mut self, ranges: &[Range<usize>]) -> Result<Vec<Bytes>, Fault> {
        self.sheaf.page_cache.hold(ranges.iter().map(Range::len).sum::<usize>().saturating_mul(ENTRY))?;
        let (mut entries, mut start, mut patience) = (Vec::new(), 0, Patience::default());
        for root in &self.roots[self.in_order()] {
            let ranges = overlapping(ranges, start..start + root.count);
            if !ranges.is_empty() {
                patience.bear(self.sheaf.read(root, start, ranges, &mut entries))?;
            }
            start += root.count;
        }
        patience.end().map(|()| entries)
    }

    pub(super) fn rank_in(&mut self, (tree, order): (usize, Order), bound: &[u8]) -> Result<usize, Fault> {
        let mut found = Vec::new();
        self.sheaf.seek((self.roots.get(tree).ok_or(Fault::Damaged)?, order), 0, &[bound], &mut found)?;
        found.first().map(|found| found.rank).ok_or(Fault::Damaged)
    }

    /// Applies changes to one tree. Of several changes to one key, the first counts. Returns the entries that were
    /// replaced.
    pub(super) fn put(
        &mut self,
        (tree, order): (usize, Order),
        puts: &mut Vec<Put>,
    ) -> Result<Vec<Bytes>, Fault> {
        puts.sort_by(|a, b| a.key.cmp(&b.key));
        puts.dedup_by(|a, b| a.key == b.key);
        let (root, mut old, mut patience) = (&mut self.roots[tree], Vec::new(), Patience::default());
        // Changing a member's score is a removal and an insertion. Two changes are faster one by one than as a batch.
        for puts in puts.chunks(if puts.len() <= 2 { 1 } else { puts.len() }) {
            let body = patience.bear(self.sheaf.put((root, order), puts, &mut old))?;
            // A command without effect does not write the key's value, so it must not change any page either.
            if let Some(body) = body.filter(|body| *body != root.body) {
                *root = self.sheaf.root((root.height, order), body)?;
            }
        }
        patience.end().map(|()| old)
    }

    fn splice_tree(&mut self, tree: usize, start: usize, splice: Splice<'_>) -> Result<(), Fault> {
        let root = &mut self.roots[tree];
        let body = self.sheaf.splice((root, Order::Places), start, splice)?;
        *root = match tree {
            MIDDLE => self.sheaf.root((root.height, Order::Places), body)?,
            _ => Node::of(root.height, body)?,
        };
        Ok(())
    }

    /// Moves pushed elements from one end of a list towards its middle tree, once enough of them have accumulated in
    /// the key's own value.
    fn pass_inwards(&mut self, end: usize) -> Result<(), Fault> {
        let (leaves, page_bytes) = (end.midpoint(MIDDLE), self.sheaf.page_cache.page_bytes());
        for (source, target, bytes_max) in [(end, leaves, page_bytes / 4), (leaves, MIDDLE, page_bytes / 8)] {
            let height = self.roots[source].height;
            if self.roots[source].body.len() > bytes_max {
                let body = std::mem::replace(&mut self.roots[source], Node::empty(height)).body;
                let items = self.sheaf.lift(Order::Places, height..1, body.to_vec())?;
                let added = Some((if end == 0 { 0 } else { self.roots[target].count }, &items[..]));
                self.splice_tree(target, 0, Splice { height: 1, removed: &[], added })?;
            }
        }
        Ok(())
    }

    /// Moves some leaves from the middle of a list to an end that has nothing left to pop.
    fn take_leaves(&mut self, end: usize) -> Result<(), Fault> {
        let (leaves, mut node) = (end.midpoint(MIDDLE), self.roots[MIDDLE].clone());
        let length = node.count;
        if self.roots[end].count + self.roots[leaves].count > 0 || length == 0 {
            return Ok(());
        }
        while node.height > 1 {
            let items = node.items()?;
            let outermost = if end == 0 { items.first() } else { items.last() };
            node = self.sheaf.child(node.height, outermost.ok_or(Fault::Damaged)?)?;
        }
        let items = node.items()?;
        let count = items.len().min(1 + self.sheaf.page_cache.page_bytes() / 100);
        let taken = if end == 0 { &items[..count] } else { &items[items.len() - count..] };
        self.roots[leaves] = Node::of(1, taken.iter().flat_map(|item| item.raw).copied().collect())?;
        let count = self.roots[leaves].count;
        let removed = &[if end == 0 { 0..count } else { length - count..length }];
        self.splice_tree(MIDDLE, 0, Splice { height: 1, removed, added: None })
    }
}

/// Decodes the next B-tree root from `rest`, the unread part of the key's value `head`.
pub(super) fn take_root(head: &Bytes, rest: &mut &[u8], heights: RangeInclusive<u8>) -> Result<Node, Fault> {
    let height = *rest.split_off_first().filter(|height| heights.contains(height)).ok_or(Fault::Damaged)?;
    let count = take_number(rest)? as usize;
    let body;
    (body, *rest) = split_prefixed(rest).ok_or(Fault::Damaged)?;
    Ok(Node { height, count, body: head.slice_ref(body) })
}

pub(super) fn write_root(out: &mut Vec<u8>, root: &Node) {
    out.push(root.height);
    leb128::write(out, root.count as u64);
    write_prefixed(out, &root.body);
}

/// The least height of each of the B-trees that a collection of this kind has.
fn heights(kind: Kind) -> &'static [u8] {
    match kind {
        Kind::List => &[0, 1, 1, 1, 0],
        Kind::SortedSet => &[1, 1],
        Kind::Hash | Kind::Set | Kind::String | Kind::PagedString | Kind::Stream => &[1],
    }
}

/// The hash that orders names.
pub(super) fn hash_of(name: &[u8]) -> u32 {
    (XxHash3_64::oneshot(name) >> 32) as u32
}

/// An entry of [`Order::Names`].
pub(super) fn named(name: &[u8], value: &[u8]) -> Vec<u8> {
    let mut entry = Vec::with_capacity(HASH_BYTES + 3 + name.len() + value.len());
    entry.extend_from_slice(&hash_of(name).to_be_bytes());
    write_prefixed(&mut entry, name);
    entry.extend_from_slice(value);
    entry
}

/// The name and the value in an entry of [`Order::Names`]. Both are empty if the entry is damaged.
pub(super) fn pair(entry: &[u8]) -> (&[u8], &[u8]) {
    entry.get(HASH_BYTES..).and_then(split_prefixed).unwrap_or_default()
}
