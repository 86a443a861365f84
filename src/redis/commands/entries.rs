//! A collection as a sequence of byte strings, and the format in which it is stored.
//!
//! ```text
//! collection  | format = 1 | length | entry | length | entry | ...      a length is LEB128, at least one entry
//! list        an entry is an element                                    in the list's order
//! set         an entry is a member                                      sorted as bytes
//! hash        | length | field | value |                                sorted as bytes
//! sorted set  | score, 8 bytes that sort as the numbers do | member |   sorted as bytes
//! ```
//! Decoding only notes where the entries are, and encoding copies unchanged runs of them in one piece.

use bytes::Bytes;
use std::collections::VecDeque;
use std::ops::Range;

const FORMAT: u8 = 1;
/// Up to this many entries are inserted or removed one by one. For more, one pass over all is cheaper.
const FEW: usize = 16;

/// The entries of a missing key.
pub(super) static NONE: Entries = Entries::new();

/// A decoded collection. A position must be below its length.
#[derive(Clone, Debug)]
pub(super) struct Entries {
    pool: Pool,
    places: VecDeque<Place>,
    /// The length of its encoding.
    bytes: usize,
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
}

impl Entries {
    pub(super) const fn new() -> Self {
        Self { pool: Pool { stored: Bytes::new(), added: Vec::new() }, places: VecDeque::new(), bytes: 1 }
    }

    /// None if the bytes are no collection.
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
        Some(Self { bytes: stored.len(), pool: Pool { stored, added: Vec::new() }, places: places.into() })
    }

    pub(super) fn insert(&mut self, at: usize, entry: Bytes) {
        self.bytes += prefixed_bytes(entry.len());
        self.places.insert(at, self.pool.add(entry));
    }

    /// Adds entries to sorted ones.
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
        for place in self.places.drain(range) {
            self.bytes -= prefixed_bytes(self.pool.get(place).len());
        }
    }

    /// Removes the entries at distinct positions.
    pub(super) fn remove_all(&mut self, mut positions: Vec<usize>) {
        positions.sort_unstable();
        if positions.len() <= FEW {
            return positions.into_iter().rev().for_each(|at| self.remove(at..at + 1));
        }
        self.bytes -= cost(positions.iter().map(|&at| self.get(at))).unsigned_abs();
        let (mut positions, mut at) = (positions.into_iter().peekable(), 0..);
        self.places.retain(|_| at.next().and_then(|at| positions.next_if_eq(&at)).is_none());
    }

    pub(super) fn len(&self) -> usize {
        self.places.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// The length of [`Entries::encode`].
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn get(&self, at: usize) -> &[u8] {
        self.pool.get(self.places[at])
    }

    /// An entry that outlives the collection. It is not copied.
    pub(super) fn share(&self, at: usize) -> Bytes {
        match self.places[at] {
            Place::Stored { .. } => self.pool.stored.slice_ref(self.get(at)),
            Place::Added(index) => self.pool.added[index as usize].clone(),
        }
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = &[u8]> + ExactSizeIterator {
        self.places.iter().map(|&place| self.pool.get(place))
    }

    /// How many sorted entries come before the first for which `is_before` is false.
    pub(super) fn count_while(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.places.partition_point(|&place| is_before(self.pool.get(place)))
    }

    /// The position of an entry among sorted ones.
    pub(super) fn position(&self, entry: &[u8]) -> Option<usize> {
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
}

/// The bytes that these entries take in a collection.
pub(super) fn cost(entries: impl IntoIterator<Item = impl AsRef<[u8]>>) -> isize {
    entries.into_iter().map(|entry| prefixed_bytes(entry.as_ref().len()).cast_signed()).sum()
}

fn prefixed_bytes(length: usize) -> usize {
    length.max(1).ilog2() as usize / 7 + 1 + length
}

pub(super) fn write_prefixed(out: &mut Vec<u8>, bytes: &[u8]) {
    let mut length = bytes.len();
    while length >= 0x80 {
        out.push(length as u8 | 0x80);
        length >>= 7;
    }
    out.push(length as u8);
    out.extend_from_slice(bytes);
}

/// The string that `bytes` begin with, after its length, and the rest.
pub(super) fn split_prefixed(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut length = 0;
    for (at, &byte) in bytes.iter().enumerate().take(4) {
        length |= usize::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            // A length has one spelling, so that sizes can be computed.
            return bytes[at + 1..].split_at_checked(length).filter(|_| byte != 0 || at == 0);
        }
    }
    None
}
