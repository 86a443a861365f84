//! A flat collection: a sequence of byte strings, and the format in which it is stored as one value.
//!
//! ```text
//! collection  | format = 1 | length | entry | length | entry | ...      a length is LEB128, at least one entry
//! list        an entry is an element                                    in the list's order
//! set         an entry is a member                                      sorted as bytes
//! hash        | length | field | value |                                sorted as bytes
//! sorted set  | score, 8 bytes that sort as the numbers do | member |   sorted as bytes
//! ```
//! Decoding only notes where the entries are, and encoding copies unchanged runs of them in one piece.

use super::work::{SCANNED_ENTRY, SORTED_ENTRY};
use crate::kind::Kind;
use crate::prefixed::{prefixed_bytes, split_prefixed, write_prefixed};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

const FORMAT: u8 = 1;
/// Up to this many entries are inserted or removed one by one. For more, one pass over all is cheaper.
const FEW: usize = 64;

/// The entries of a missing key.
pub(super) static NONE: Entries = Entries::new();

/// A decoded flat collection. Positions given to its methods must be below its length.
#[derive(Clone, Debug)]
pub(super) struct Entries {
    pool: Pool,
    places: VecDeque<Place>,
    /// The length of the collection's encoding.
    bytes: usize,
    members: Members,
}

/// How a sorted set's member is looked up by name. A binary search cannot find it, because the entries are ordered by
/// score.
#[derive(Clone, Debug)]
enum Members {
    /// By a linear scan. The number counts the lookups so far.
    Scanned(usize),
    /// In an index, once the scans have cost as much as building it.
    Indexed(BTreeMap<Bytes, Place>),
}

/// The bytes of all entries that a collection has had since it was decoded.
#[derive(Clone, Debug)]
struct Pool {
    stored: Bytes,
    added: Vec<Bytes>,
}

#[derive(Clone, Copy, Debug)]
enum Place {
    /// `stored[start..end]`, of which the first `head` bytes are the length.
    Stored { start: u32, end: u32, head: u8 },
    /// An index of `added`.
    Added(u32),
}

impl Kind {
    /// Splits an entry into its name and its value: a field's value, or a member's score. Both may be empty if the
    /// entry is damaged.
    pub(crate) fn split(self, entry: &[u8]) -> (&[u8], &[u8]) {
        match self {
            Self::Hash => split_prefixed(entry).unwrap_or_default(),
            Self::SortedSet => (member(entry), entry.get(..size_of::<f64>()).unwrap_or_default()),
            Self::Set | Self::List | Self::String | Self::PagedString | Self::Stream => (entry, &[]),
        }
    }

    /// The entry for a name and its value.
    pub(super) fn join(self, name: &[u8], value: &[u8]) -> Bytes {
        let mut entry = Vec::with_capacity(3 + name.len() + value.len());
        if self == Self::Hash {
            write_prefixed(&mut entry, name);
            entry.extend_from_slice(value);
        } else {
            entry.extend_from_slice(value);
            entry.extend_from_slice(name);
        }
        entry.into()
    }
}

impl Pool {
    fn add(&mut self, entry: Bytes) -> Place {
        self.added.push(entry);
        Place::Added(self.added.len() as u32 - 1)
    }

    fn get(&self, place: Place) -> &[u8] {
        match place {
            Place::Stored { start, end, head } => {
                &self.stored[start as usize + usize::from(head)..end as usize]
            }
            Place::Added(index) => &self.added[index as usize],
        }
    }

    fn share(&self, place: Place) -> Bytes {
        match place {
            Place::Stored { .. } => self.stored.slice_ref(self.get(place)),
            Place::Added(index) => self.added[index as usize].clone(),
        }
    }

    fn share_member(&self, place: Place) -> Bytes {
        self.share(place).slice_ref(member(self.get(place)))
    }
}

impl Entries {
    pub(super) const fn new() -> Self {
        Self {
            pool: Pool { stored: Bytes::new(), added: Vec::new() },
            places: VecDeque::new(),
            bytes: 1,
            members: Members::Scanned(0),
        }
    }

    /// `None` if the bytes are not an encoded collection.
    pub(super) fn decode(stored: Bytes) -> Option<Self> {
        let total = u32::try_from(stored.len()).ok()?;
        let mut rest = stored.strip_prefix(&[FORMAT]).filter(|rest| !rest.is_empty())?;
        let mut places = Vec::new();
        while !rest.is_empty() {
            let (entry, after) = split_prefixed(rest)?;
            let head = (rest.len() - after.len() - entry.len()) as u8;
            places.push(Place::Stored {
                start: total - rest.len() as u32,
                end: total - after.len() as u32,
                head,
            });
            rest = after;
        }
        Some(Self {
            bytes: stored.len(),
            pool: Pool { stored, added: Vec::new() },
            places: places.into(),
            members: Members::Scanned(0),
        })
    }

    pub(super) fn insert(&mut self, at: usize, entry: Bytes) {
        self.bytes += prefixed_bytes(entry.len());
        let place = self.pool.add(entry);
        self.places.insert(at, place);
        if let Members::Indexed(index) = &mut self.members {
            index.insert(self.pool.share_member(place), place);
        }
    }

    /// Replaces an element of a list, without moving the others.
    pub(super) fn replace(&mut self, at: usize, element: Bytes) {
        self.forget(at);
        self.bytes += prefixed_bytes(element.len());
        self.places[at] = self.pool.add(element);
    }

    /// Adds entries to a sorted collection, and keeps it sorted.
    pub(super) fn insert_sorted(&mut self, added: Vec<Bytes>) {
        let is_few = added.len() <= FEW;
        for entry in added {
            let at = if is_few { self.count_while(|held| held < &entry[..]) } else { self.len() };
            self.insert(at, entry);
        }
        if !is_few {
            self.places.make_contiguous().sort_by(|&a, &b| self.pool.get(a).cmp(self.pool.get(b)));
        }
    }

    pub(super) fn remove(&mut self, range: Range<usize>) {
        range.clone().for_each(|at| self.forget(at));
        self.places.drain(range);
    }

    /// Removes the entries at distinct positions.
    pub(super) fn remove_all(&mut self, mut positions: Vec<usize>) {
        positions.sort_unstable();
        if positions.len() <= FEW {
            return positions.into_iter().rev().for_each(|at| self.remove(at..at + 1));
        }
        positions.iter().for_each(|&at| self.forget(at));
        let (mut positions, mut at) = (positions.into_iter().peekable(), 0..);
        self.places.retain(|_| at.next().and_then(|at| positions.next_if_eq(&at)).is_none());
    }

    /// Prepares for this many calls of [`Entries::find`] in a sorted set. Returns the steps of work for the preparation
    /// and the calls together.
    pub(super) fn expect_lookups(&mut self, lookups: usize) -> usize {
        let Members::Scanned(scans) = &mut self.members else { return 0 };
        *scans += lookups;
        if *scans * SCANNED_ENTRY <= SORTED_ENTRY {
            return self.len() * lookups * SCANNED_ENTRY;
        }
        self.members = Members::Indexed(
            self.places.iter().map(|&place| (self.pool.share_member(place), place)).collect(),
        );
        self.len() * SORTED_ENTRY
    }

    /// The work of inserting or removing `count` entries, in steps of about a nanosecond: at most one pass over all.
    pub(super) fn steps_to_change(&self, count: usize) -> usize {
        self.len() * SCANNED_ENTRY * count.min(FEW) / FEW
    }

    /// The position of a field or a member.
    pub(super) fn find(&self, kind: Kind, name: &[u8]) -> Option<usize> {
        match kind {
            Kind::Hash => {
                let start = kind.join(name, &[]);
                Some(self.count_while(|entry| entry < &start[..]))
                    .filter(|&at| at < self.len() && self.get(at).starts_with(&start))
            }
            Kind::SortedSet => self.rank(name),
            Kind::Set | Kind::List | Kind::String | Kind::PagedString | Kind::Stream => self.position(name),
        }
    }

    fn rank(&self, wanted: &[u8]) -> Option<usize> {
        match &self.members {
            Members::Scanned(_) => self.iter().position(|entry| member(entry) == wanted),
            Members::Indexed(index) => self.position(self.pool.get(*index.get(wanted)?)),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// The number of bytes that [`Entries::encode`] would return.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        self.pool.get(self.places[at])
    }

    /// Like [`Entries::get`], but the result shares the bytes and may outlive the collection.
    pub(super) fn share(&self, at: usize) -> Bytes {
        self.pool.share(self.places[at])
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &[u8]> + ExactSizeIterator {
        self.places.iter().map(|&place| self.pool.get(place))
    }

    /// How many sorted entries come before the first for which `is_before` is false.
    pub(super) fn count_while(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.places.partition_point(|&place| is_before(self.pool.get(place)))
    }

    /// The position of an entry in a sorted collection.
    fn position(&self, entry: &[u8]) -> Option<usize> {
        self.places.binary_search_by(|&place| self.pool.get(place).cmp(entry)).ok()
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(self.bytes);
        out.push(FORMAT);
        let mut run = 0..0;
        for &place in &self.places {
            match place {
                Place::Stored { start, end, .. } if start as usize == run.end => run.end = end as usize,
                Place::Stored { start, end, .. } => {
                    out.extend_from_slice(&self.pool.stored[run]);
                    run = start as usize..end as usize;
                }
                Place::Added(_) => {
                    out.extend_from_slice(&self.pool.stored[std::mem::take(&mut run)]);
                    write_prefixed(&mut out, self.pool.get(place));
                }
            }
        }
        out.extend_from_slice(&self.pool.stored[run]);
        out.into()
    }

    /// Accounts for an entry that is about to be removed.
    fn forget(&mut self, at: usize) {
        let entry = self.pool.get(self.places[at]);
        self.bytes -= prefixed_bytes(entry.len());
        if let Members::Indexed(index) = &mut self.members {
            index.remove(member(entry));
        }
    }
}

/// The member in an entry of a sorted set.
pub(super) fn member(entry: &[u8]) -> &[u8] {
    entry.get(size_of::<f64>()..).unwrap_or_default()
}

/// The bytes that these entries take in a collection.
pub(super) fn cost(entries: impl IntoIterator<Item = impl AsRef<[u8]>>) -> isize {
    entries.into_iter().map(|entry| prefixed_bytes(entry.as_ref().len()).cast_signed()).sum()
}
