//! A hash in pages whose fields may expire.
//!
//! ```text
//! tree 0   | hash of the name | length | name | value |             the fields that last, as in any hash
//! tree 1   | hash of the name | length | name | expiry | value |    the others
//! tree 2   | expiry | name |                                        the same, in the order of their expiry
//! ```
//! The expired fields are a prefix of tree 2, so the live fields can be numbered without them: first those of tree 0,
//! and then the rest of tree 2. Only a scan ever has to skip over expired fields.

use super::edit::Put;
use super::head::{NAMES, Paged, hash_of, named, pair};
use super::node::{Node, Order};
use super::{Fault, Patience};
use crate::expiring::{self, Field, FieldChange, TIME_BYTES, time_bytes, time_of};
use crate::footprint::{CHANGE, ENTRY};
use bytes::Bytes;
use std::ops::Range;

const TIMED: usize = 1;
pub(super) const BY_TIME: usize = 2;
/// The least height of each root.
pub(super) const HEIGHTS: &[u8] = &[1, 1, 1];

/// An opened hash, as it is at the time `now_ms`. It must be dropped after any of its methods has failed.
#[derive(Debug)]
pub(crate) struct PagedFields<'a> {
    paged: Paged<'a>,
    now_ms: u64,
}

impl<'a> PagedFields<'a> {
    /// Takes a hash with or without expiries. One without them gets two empty trees.
    pub(crate) fn new(mut paged: Paged<'a>, now_ms: u64) -> Self {
        paged.roots.resize(HEIGHTS.len(), Node::empty(1));
        Self { paged, now_ms }
    }

    /// The key's new value. It has the format of an ordinary hash in pages if no field expires, and is `None` if no
    /// field is alive.
    pub(crate) fn into_value(mut self) -> Result<Option<Bytes>, Fault> {
        let (lasting, timed) = (self.paged.roots[NAMES].count, self.paged.roots[BY_TIME].count);
        if timed == 0 {
            self.paged.roots.truncate(1);
            return Ok(self.paged.head());
        }
        let last = self.entries(BY_TIME, (lasting == 0).then(|| timed - 1..timed).as_slice())?;
        let last_ms = last.first().and_then(|entry| time_of(entry));
        let head = self.paged.head().filter(|_| last_ms.is_none_or(|last_ms| last_ms > self.now_ms));
        Ok(head.map(|head| expiring::wrap(last_ms, &head)))
    }

    /// The number of fields that have expired and are still stored.
    pub(crate) fn expired(&mut self) -> Result<usize, Fault> {
        let rank = self.paged.rank_in((BY_TIME, Order::Bytes), &time_bytes(self.now_ms.saturating_add(1)))?;
        Ok(rank.min(self.paged.roots[BY_TIME].count))
    }

    /// When the first of the fields that are alive expires.
    pub(crate) fn next_expiry_ms(&mut self) -> Result<Option<u64>, Fault> {
        let at = self.expired()?;
        let first =
            self.entries(BY_TIME, (at < self.paged.roots[BY_TIME].count).then(|| at..at + 1).as_slice())?;
        Ok(first.first().and_then(|entry| time_of(entry)))
    }

    /// The number of fields that are alive.
    pub(crate) fn len(&mut self) -> Result<usize, Fault> {
        Ok(self.paged.roots[NAMES].count + self.paged.roots[BY_TIME].count - self.expired()?)
    }

    /// The fields at ascending, disjoint ranges of positions, none of which is empty.
    pub(crate) fn read(&mut self, ranges: &[Range<usize>]) -> Result<Vec<(Bytes, Field)>, Fault> {
        let mut patience = Patience::default();
        let lasting = patience.bear(self.entries(NAMES, ranges))?.unwrap_or_default();
        let (start, expired) = (self.paged.roots[NAMES].count, self.expired()?);
        let place = |at: usize| at.saturating_sub(start) + expired;
        let later = ranges.iter().filter(|range| range.end > start);
        let names = self.names_by_time(&Vec::from_iter(later.map(|it| place(it.start)..place(it.end))))?;
        let timed = self.paged.find_in(TIMED, &Vec::from_iter(names.iter().map(|name| &name[..])))?;
        patience.end()?;
        let lasting = lasting.iter().map(|entry| {
            let [name, value] = <[_; 2]>::from(pair(entry)).map(|part| entry.slice_ref(part));
            Ok((name, Field { value, expiry_ms: None }))
        });
        let decoded =
            |(name, bytes): (_, Option<_>)| Ok((name, Field::decode(&bytes.ok_or(Fault::Damaged)?)));
        lasting.chain(names.into_iter().zip(timed).map(decoded)).collect()
    }

    /// The field of each name, if it is alive.
    pub(crate) fn find(&mut self, names: &[&[u8]]) -> Result<Vec<Option<Field>>, Fault> {
        let [lasting, timed] = [NAMES, TIMED].map(|tree| self.paged.find_in(tree, names));
        let field = |(lasting, timed): (Option<Bytes>, Option<Bytes>)| match lasting {
            Some(value) => Some(Field { value, expiry_ms: None }),
            None => timed.as_ref().map(Field::decode).filter(|field| field.is_alive(self.now_ms)),
        };
        Ok(lasting?.into_iter().zip(timed?).map(field).collect())
    }

    /// Names with their values from a cursor on, and the next cursor. The tree of fields without an expiry and the tree
    /// of those with one are both ordered by the name's hash. So a field that moves between them during a scan is
    /// returned only once.
    pub(crate) fn scan(&mut self, cursor: u64, count: usize) -> Result<(Vec<[Bytes; 2]>, u64), Fault> {
        let [lasting, timed] = [NAMES, TIMED].map(|tree| self.paged.scan_in(tree, cursor, count));
        let ((mut pairs, first), (timed, second)) = (lasting?, timed?);
        let timed = timed.into_iter().map(|[name, bytes]| (name, Field::decode(&bytes)));
        pairs.extend(timed.filter(|(_, it)| it.is_alive(self.now_ms)).map(|(name, it)| [name, it.value]));
        let next = [first, second].into_iter().filter(|&next| next > 0).min();
        pairs.retain(|[name, _]| next.is_none_or(|next| u64::from(hash_of(name)) < next));
        Ok((pairs, next.unwrap_or(0)))
    }

    /// Changes fields with distinct names. A field that has expired but is still stored is changed too.
    pub(crate) fn update(&mut self, changes: &[FieldChange]) -> Result<(), Fault> {
        let lasting = changes.iter().map(|(name, field)| {
            (&name[..], field.as_ref().filter(|it| it.expiry_ms.is_none()).map(|it| &it.value[..]))
        });
        let mut patience = Patience::default();
        patience.bear(self.paged.update(lasting))?;
        patience.bear(self.update_timed(changes))?;
        patience.end()
    }

    /// Removes the fields that expire first.
    pub(crate) fn remove_earliest(&mut self, count: usize) -> Result<(), Fault> {
        let names = self.names_by_time(std::slice::from_ref(&(0..count)))?;
        self.update_timed(&Vec::from_iter(names.into_iter().map(|name| (name, None))))
    }

    /// An estimate of the bytes that this many of the hash's fields take.
    pub(crate) fn bytes_of(&self, count: usize) -> usize {
        self.paged.bytes_of(count)
    }

    fn update_timed(&mut self, changes: &[FieldChange]) -> Result<(), Fault> {
        // A field with an expiry is in two trees, and has an old and a new entry in the tree of times.
        let held = self.paged.sheaf.page_cache.held();
        self.paged.sheaf.page_cache.hold(changes.len() * 3 * CHANGE)?;
        let put = |(name, field): &FieldChange| {
            let bytes = field.as_ref().filter(|field| field.expiry_ms.is_some()).map(Field::encode);
            let entry = Bytes::from(named(name, bytes.as_deref().unwrap_or_default()));
            Put { key: entry.slice_ref(Order::Names.key(&entry)), entry: bytes.map(|_| entry) }
        };
        let mut puts: Vec<Put> = changes.iter().map(put).collect();
        let old = self.paged.put((TIMED, Order::Names), &mut puts)?;
        let new = || puts.iter().filter_map(|put| put.entry.as_ref());
        let bytes = self.paged.bytes + new().map(Bytes::len).sum::<usize>();
        self.paged.bytes = bytes.saturating_sub(old.iter().map(Bytes::len).sum());
        let put = |entry: &Bytes, stays: bool| {
            let (name, field) = pair(entry);
            let key = Bytes::from([field.get(..TIME_BYTES).unwrap_or_default(), name].concat());
            Put { entry: stays.then(|| key.clone()), key }
        };
        let both = new().map(|entry| put(entry, true)).chain(old.iter().map(|entry| put(entry, false)));
        self.paged.put((BY_TIME, Order::Bytes), &mut both.collect())?;
        self.paged.sheaf.page_cache.release_to(held);
        Ok(())
    }

    fn names_by_time(&mut self, ranges: &[Range<usize>]) -> Result<Vec<Bytes>, Fault> {
        let name = |entry: &Bytes| entry.slice(TIME_BYTES.min(entry.len())..);
        Ok(self.entries(BY_TIME, ranges)?.iter().map(name).collect())
    }

    fn entries(&mut self, tree: usize, ranges: &[Range<usize>]) -> Result<Vec<Bytes>, Fault> {
        // Each entry becomes a name and a field, which take three times as much.
        self.paged
            .sheaf
            .page_cache
            .hold(ranges.iter().map(Range::len).sum::<usize>().saturating_mul(4 * ENTRY))?;
        let mut entries = Vec::new();
        self.paged.sheaf.read(&self.paged.roots[tree], 0, ranges, &mut entries).map(|()| entries)
    }
}
