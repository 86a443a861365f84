//! The storage of a stream: the key's value and its B-trees. This module handles entries and records as opaque keys and
//! values.
//!
//! ```text
//! flat        | format = 1 | facts | newest entries | records |                    facts are bytes after their length
//! head        | format = 2 | id | next page | bytes | trimmed | dropped | facts | older | leaves | newest | records
//! an item     | key | value | length of the key, u16 |                             no key begins with another
//! ```
//! Entries are in three sorted trees in a row. New ones gather in the head until they fill a leaf, and leaves gather
//! until it is worth changing the tree of the older ones, as at the end of a list. Records are in a fourth tree, which
//! stays in the head while it is small. A flat stream has only the two roots that are leaves.
//!
//! Trimming entries and dropping records only mark them in the head, for `upkeep` to delete.

mod upkeep;

use super::edit::{Put, Splice};
use super::head::{FORMAT, Paged, collection_id, take_root, write_root};
use super::name::PageName;
use super::node::{self, HEIGHT_MAX, Node, Order, Sheaf, take_number};
use super::read::{Found, overlapping};
use super::{Fault, Page, PageCache, Pages, Patience};
use crate::kind::Kind;
use crate::limits::STREAM_TRIM_STEP;
use crate::prefixed::{split_prefixed, write_prefixed};
use bytes::Bytes;
use gtstore_protocol::leb128;
use std::ops::Range;

const FLAT: u8 = 1;
const OLDER: usize = 0;
const LEAVES: usize = 1;
const NEWEST: usize = 2;
const RECORDS: usize = 3;
/// The least and the greatest height of each root.
const HEIGHTS: [(u8, u8); 4] = [(1, HEIGHT_MAX), (1, 1), (0, 0), (0, HEIGHT_MAX)];
/// About the bytes of a record, for estimates.
const RECORD_BYTES: usize = 48;
/// The number of items in the first read of a scan whose length is not known. Each further read takes twice as many.
const FIRST_READ: usize = 8;

/// A key and its value.
pub(crate) type Pair = (Bytes, Bytes);

/// The position of the first item that is not below a key, and the key's value if it has one.
pub(crate) type Place = (usize, Option<Bytes>);

/// An opened stream. It must be dropped after any of its methods has failed.
#[derive(Debug)]
pub(crate) struct Trees<'a> {
    /// The stream's counters and last ids, which the commands encode and this module only stores.
    pub(crate) facts: Bytes,
    state: State,
    sheaf: Sheaf<'a>,
}

#[derive(Clone, Debug)]
struct State {
    /// The collection id of the stream's pages; `None` if the stream is flat.
    id: Option<u64>,
    /// An estimate of the entries' bytes, including the trimmed entries.
    bytes: usize,
    /// How many entries at the start of the trees are trimmed, but not deleted yet. Positions count from the first
    /// entry after them.
    trimmed: usize,
    /// The key prefixes of consumer groups' records that are still to be deleted.
    dropped: Vec<Bytes>,
    roots: [Node; 4],
}

/// A source without pages. Its page size is unlimited, so every collection stays flat.
struct NoPages;

impl Pages for NoPages {
    fn get(&self, _: &[u8]) -> Page {
        Page::Missing
    }

    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        usize::MAX
    }
}

impl PageCache<'_> {
    /// A cache without pages, with which every collection stays in its key's value.
    pub(crate) fn blank() -> Self {
        Self::new(&NoPages)
    }
}

impl<'a> Trees<'a> {
    /// Opens a key's stream, or an empty stream if there is no value.
    pub(crate) fn open(
        page_cache: &'a PageCache<'a>,
        key: &[u8],
        value: Option<&Bytes>,
    ) -> Result<Self, Fault> {
        let id = value.and_then(|value| collection_id(Kind::Stream, value));
        let sheaf = Sheaf::new(page_cache, PageName { owner: key, id: id.unwrap_or(0) }, 0);
        let mut trees = Self { facts: Bytes::new(), state: State { id, ..State::empty() }, sheaf };
        let Some(value) = value else { return Ok(trees) };
        let take_bytes = |rest: &mut &[u8]| {
            let bytes;
            (bytes, *rest) = split_prefixed(rest).ok_or(Fault::Damaged)?;
            Ok(value.slice_ref(bytes))
        };
        let (state, mut rest) = (&mut trees.state, value.get(1..).unwrap_or_default());
        if id.is_some() && Paged::suits(key) {
            rest = &rest[size_of::<u64>()..];
            trees.sheaf.next = take_number(&mut rest)?;
            (state.bytes, state.trimmed) =
                (take_number(&mut rest)? as usize, take_number(&mut rest)? as usize);
            for _ in 0..take_number(&mut rest)? {
                state.dropped.push(take_bytes(&mut rest)?);
            }
            trees.facts = take_bytes(&mut rest)?;
            for (root, (least, most)) in state.roots.iter_mut().zip(HEIGHTS) {
                *root = take_root(value, &mut rest, least..=most)?;
            }
        } else if value.first() == Some(&FLAT) {
            trees.facts = take_bytes(&mut rest)?;
            for tree in [NEWEST, RECORDS] {
                state.roots[tree] = take_root(value, &mut rest, 0..=0)?;
            }
            state.bytes = state.roots[NEWEST].body.len();
        } else {
            return Err(Fault::Damaged);
        }
        if rest.is_empty() && state.trimmed <= state.stored() { Ok(trees) } else { Err(Fault::Damaged) }
    }

    /// Adds an entry whose key is above those of all others, also of the trimmed ones.
    pub(crate) fn append(&mut self, key: &[u8], value: &[u8]) {
        self.append_all(std::iter::once((key, value)));
    }

    /// Like [`append`](Self::append), for entries with ascending keys.
    pub(crate) fn append_all<'e>(&mut self, entries: impl Iterator<Item = (&'e [u8], &'e [u8])> + Clone) {
        let root = &mut self.state.roots[NEWEST];
        let bytes: usize = entries.clone().map(|(key, value)| key.len() + value.len() + 6).sum();
        let (mut body, mut count) = (Vec::with_capacity(root.body.len() + bytes), root.count);
        body.extend_from_slice(&root.body);
        for (key, value) in entries {
            write_prefixed(&mut body, &join(key, value));
            count += 1;
        }
        self.state.bytes += body.len() - root.body.len();
        *root = Node { height: 0, count, body: body.into() };
    }

    /// Removes the first entries.
    pub(crate) fn trim(&mut self, count: usize) {
        self.state.trimmed += count.min(self.len());
    }

    /// Removes the entries at ascending, distinct positions.
    pub(crate) fn remove(&mut self, positions: &[usize]) -> Result<(), Fault> {
        let first = positions.iter().zip(0..).take_while(|&(&position, at)| position == at).count();
        let runs = positions[first..].chunk_by(|a, b| a + 1 == *b);
        let stored = |position: usize| self.state.trimmed + position;
        self.delete_entries(&runs.map(|run| stored(run[0])..stored(run[0]) + run.len()).collect::<Vec<_>>())?;
        self.trim(first);
        Ok(())
    }

    /// Deletes all trimmed entries now, so that keys below theirs can be appended.
    pub(crate) fn forget_trimmed(&mut self) -> Result<(), Fault> {
        self.delete_trimmed(self.state.trimmed)
    }

    /// Gives records with ascending, distinct keys a value, or removes them.
    pub(crate) fn update(
        &mut self,
        changes: impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    ) -> Result<(), Fault> {
        let put = |(key, value): (Vec<u8>, Option<Vec<u8>>)| Put {
            entry: value.map(|value| join(&key, &value).into()),
            key: key.into(),
        };
        let puts: Vec<Put> = changes.map(put).collect();
        if puts.is_empty() {
            return Ok(());
        }
        let body = self.sheaf.put((&self.state.roots[RECORDS], Order::Keyed), &puts, &mut Vec::new())?;
        self.replace(RECORDS, body)
    }

    /// Marks the records with this prefix for deletion. The prefix must never be used again, and no key may continue it
    /// with the byte 255.
    pub(crate) fn drop_records(&mut self, prefix: Bytes) {
        self.state.dropped.push(prefix);
    }

    /// The entries at some positions.
    pub(crate) fn entries(&mut self, range: Range<usize>) -> Result<Vec<Pair>, Fault> {
        Ok(self.read_entries(range)?.iter().map(split).collect())
    }

    /// The records at ascending, disjoint ranges of positions, none of which is empty.
    pub(crate) fn records(&mut self, ranges: &[Range<usize>]) -> Result<Vec<Pair>, Fault> {
        let mut records = Vec::new();
        self.sheaf.read(&self.state.roots[RECORDS], 0, ranges, &mut records)?;
        Ok(records.iter().map(split).collect())
    }

    /// Where each key belongs among the entries.
    pub(crate) fn find_entries(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Place>, Fault> {
        let (sheaf, State { roots, trimmed, .. }) = (&mut self.sheaf, &self.state);
        in_order(keys, *trimmed, |mut keys, found| {
            let (mut start, mut patience) = (0, Patience::default());
            for tree in OLDER..=NEWEST {
                // The keys that belong to this tree are those below the first key of the next non-empty tree. In the
                // tree of leaves, that is its first child's separator, which is valid there, unlike in other trees.
                let next = roots[tree + 1..=NEWEST].iter().find_map(|root| {
                    let text = node::take_item(root.height, &mut &root.body[..]).ok()??.text;
                    Some(if root.height == 0 { Order::Keyed.key(text) } else { text })
                });
                let own;
                (own, keys) = keys.split_at(keys.partition_point(|&key| next.is_none_or(|next| key < next)));
                if !own.is_empty() {
                    patience.bear(sheaf.seek((&roots[tree], Order::Keyed), start, own, found))?;
                }
                start += roots[tree].count;
            }
            patience.end()
        })
    }

    /// Where each key or key prefix belongs among the records.
    pub(crate) fn find_records(&mut self, keys: &[Vec<u8>]) -> Result<Vec<Place>, Fault> {
        in_order(keys, 0, |keys, found| {
            self.sheaf.seek((&self.state.roots[RECORDS], Order::Keyed), 0, keys, found)
        })
    }

    /// The stream's roots, and access to its pages.
    pub(super) fn into_parts(self) -> (Vec<Node>, Sheaf<'a>) {
        (self.state.roots.into(), self.sheaf)
    }

    /// Deletes all pages of the stream.
    pub(crate) fn delete(mut self) -> Result<(), Fault> {
        self.sheaf.delete_trees(&self.state.roots)
    }

    pub(crate) fn len(&self) -> usize {
        self.state.stored().saturating_sub(self.state.trimmed)
    }

    /// The number of entries that Redis would keep in one node of a stream, and so would remove at once in an
    /// approximate trim.
    pub(crate) fn trim_step(&self) -> usize {
        let (count_max, bytes) = STREAM_TRIM_STEP;
        (bytes / self.state.bytes_of(1).max(1)).clamp(1, count_max)
    }

    /// The bytes of the entries and records in the key's own value.
    pub(crate) fn head_bytes(&self) -> usize {
        self.state.roots[NEWEST].body.len() + self.state.roots[RECORDS].body.len()
    }

    /// An estimate of the bytes of the stream's entries and records.
    pub(crate) fn bytes(&self) -> usize {
        self.state.bytes_of(self.len()) + self.state.roots[RECORDS].count * RECORD_BYTES
    }

    fn delete_trimmed(&mut self, count: usize) -> Result<(), Fault> {
        self.delete_entries((count > 0).then_some(0..count).as_slice())?;
        self.state.trimmed -= count;
        Ok(())
    }

    /// Deletes the entries at these positions, which here count the trimmed entries too.
    fn delete_entries(&mut self, ranges: &[Range<usize>]) -> Result<(), Fault> {
        let gone = self.state.bytes_of(ranges.iter().map(Range::len).sum());
        self.state.bytes = self.state.bytes.saturating_sub(gone);
        let (mut start, mut patience) = (0, Patience::default());
        for tree in OLDER..=NEWEST {
            let span = start..start + self.state.roots[tree].count;
            let removed = if span.is_empty() { &[] } else { overlapping(ranges, span.clone()) };
            if !removed.is_empty() {
                patience.bear(self.splice(tree, start, removed))?;
            }
            start = span.end;
        }
        patience.end()
    }

    fn splice(&mut self, tree: usize, start: usize, removed: &[Range<usize>]) -> Result<(), Fault> {
        let splice = Splice { height: 0, removed, added: None };
        let body = self.sheaf.splice((&self.state.roots[tree], Order::Keyed), start, splice)?;
        self.replace(tree, body)
    }

    fn replace(&mut self, tree: usize, body: Vec<u8>) -> Result<(), Fault> {
        let (height, (least, _)) = (self.state.roots[tree].height, HEIGHTS[tree]);
        self.state.roots[tree] = match tree {
            _ if body.is_empty() => Node::empty(least),
            OLDER | RECORDS if height > 0 => self.sheaf.root((height, Order::Keyed), body)?,
            _ => Node::of(height, body)?,
        };
        Ok(())
    }

    fn read_entries(&mut self, range: Range<usize>) -> Result<Vec<Bytes>, Fault> {
        let range = self.state.trimmed + range.start..self.state.trimmed + range.end;
        let (mut entries, mut start, mut patience) = (Vec::new(), 0, Patience::default());
        for root in &self.state.roots[OLDER..=NEWEST] {
            if range.start.max(start) < range.end.min(start + root.count) {
                patience.bear(self.sheaf.read(root, start, std::slice::from_ref(&range), &mut entries))?;
            }
            start += root.count;
        }
        patience.end().map(|()| entries)
    }

    fn encode(&self) -> Bytes {
        let State { id, bytes, trimmed, dropped, roots } = &self.state;
        let mut out = Vec::with_capacity(96 + roots.iter().map(|root| root.body.len()).sum::<usize>());
        out.push(if id.is_some() { FORMAT } else { FLAT });
        if let Some(id) = id {
            out.extend_from_slice(&id.to_be_bytes());
            for number in [self.sheaf.next, *bytes as u64, *trimmed as u64, dropped.len() as u64] {
                leb128::write(&mut out, number);
            }
            dropped.iter().for_each(|prefix| write_prefixed(&mut out, prefix));
        }
        write_prefixed(&mut out, &self.facts);
        roots[if id.is_some() { OLDER } else { NEWEST }..].iter().for_each(|root| write_root(&mut out, root));
        out.into()
    }
}

impl State {
    fn empty() -> Self {
        let roots = HEIGHTS.map(|(least, _)| Node::empty(least));
        Self { id: None, bytes: 0, trimmed: 0, dropped: Vec::new(), roots }
    }

    /// The number of entries in the trees, including the trimmed ones.
    fn stored(&self) -> usize {
        self.roots[OLDER..=NEWEST].iter().map(|root| root.count).sum()
    }

    fn bytes_of(&self, count: usize) -> usize {
        (self.bytes as u128 * count as u128 / self.stored().max(1) as u128) as usize
    }
}

/// Splits a range of positions into ranges that double in size.
pub(crate) fn doubling(all: Range<usize>) -> impl Iterator<Item = Range<usize>> {
    let after = move |end: usize| (end < all.end).then(|| end..all.end.min(2 * end - all.start + FIRST_READ));
    std::iter::successors(after(all.start), move |range| after(range.end))
}

/// Sorts the keys for a search that needs them ascending, and returns the results in their original order. The first
/// `skipped` items of the tree do not count.
fn in_order(
    keys: &[Vec<u8>],
    skipped: usize,
    search: impl FnOnce(&[&[u8]], &mut Vec<Found>) -> Result<(), Fault>,
) -> Result<Vec<Place>, Fault> {
    let mut sorted: Vec<(&[u8], usize)> = keys.iter().map(Vec::as_slice).zip(0..).collect();
    sorted.sort_unstable();
    let (sorted, origins): (Vec<&[u8]>, Vec<usize>) = sorted.into_iter().unzip();
    let (mut found, mut places) = (Vec::with_capacity(keys.len()), vec![(0, None); keys.len()]);
    search(&sorted, &mut found)?;
    for (at, Found { rank, entry }) in origins.into_iter().zip(found) {
        places[at] = (rank.saturating_sub(skipped), entry.filter(|_| rank >= skipped).map(|it| split(&it).1));
    }
    Ok(places)
}

fn join(key: &[u8], value: &[u8]) -> Vec<u8> {
    [key, value, &(key.len() as u16).to_be_bytes()].concat()
}

fn split(item: &Bytes) -> Pair {
    let key_bytes = Order::Keyed.key(item).len();
    (item.slice(..key_bytes), item.slice(key_bytes..item.len().saturating_sub(size_of::<u16>())))
}
