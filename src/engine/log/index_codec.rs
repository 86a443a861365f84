//! The compact encoding of *outlines*, which are log records without their values, in index files.
//!
//! ```text
//! outline  | record's length | kind u8 | ...
//! merge    | 1 | keyspace | sector | length, key | count, context | count, kept dots | count, added
//! staged   | 5 | as for a merge
//! commit   | 6 | start | end
//! batch    | 2 | watermark
//! shelf    | 3 | keyspace | sector | fence | dropped below | needs a rebuild, 0 or 1
//! dot      | node | incarnation | sequence                    also an entry of a context
//! added    | dot | stamp u64 | flags u8 | expiry u64, if flagged | value's length, if flagged
//! ```
//! Numbers whose width is not given are varints: seven bits a byte, low ones first (LEB128).
//! Records follow each other without a gap, so that lengths give positions.

#![warn(clippy::indexing_slicing, clippy::cast_possible_truncation)]

use super::record::{BadStretch, OutlineRecord, RecordOutline, ShelfRecord, Staged, Votes};
use crate::index::outline::{Kind, Location};
use crate::limits::STORED_KEY_BYTES_MAX;
use bytes::Bytes;
use gtstore_protocol::leb128;
use gtstore_protocol::limits::{ACTORS_MAX, SIBLINGS_DECODED_MAX};
use gtstore_protocol::types::{
    Actor, Ballot, Dot, Incarnation, KeyspaceId, NodeId, SectorId, Stamp, Term, WallMs,
};
use gtstore_protocol::version::{Sibling, VersionVector};

const MERGE: u8 = 1;
const BATCH: u8 = 2;
const SHELF: u8 = 3;
const SETTLED: u8 = 4;
const STAGED: u8 = 5;
const COMMIT: u8 = 6;
const HAS_VALUE: u8 = 1;
const HAS_EXPIRY: u8 = 2;

/// Appends an outline.
pub(crate) fn encode(out: &mut Vec<u8>, outline: &RecordOutline) {
    leb128::write(out, u64::from(outline.location.bytes));
    match &outline.record {
        OutlineRecord::Merge { keyspace, sector, key, context, kept, added, is_staged } => {
            out.push(if *is_staged { STAGED } else { MERGE });
            leb128::write(out, u64::from(keyspace.0));
            leb128::write(out, u64::from(sector.0));
            leb128::write(out, key.len() as u64);
            out.extend_from_slice(key);
            leb128::write(out, context.entries().len() as u64);
            context.entries().iter().for_each(|&(actor, seq)| encode_dot(out, Dot { actor, seq }));
            leb128::write(out, kept.len() as u64);
            kept.iter().for_each(|&dot| encode_dot(out, dot));
            leb128::write(out, added.len() as u64);
            added.iter().for_each(|sibling| encode_added(out, sibling));
        }
        OutlineRecord::Batch { watermark } => {
            out.push(BATCH);
            leb128::write(out, *watermark);
        }
        OutlineRecord::Shelf(shelf) => {
            out.push(SHELF);
            leb128::write(out, u64::from(shelf.keyspace.0));
            leb128::write(out, u64::from(shelf.sector.0));
            leb128::write(out, shelf.fence);
            leb128::write(out, shelf.dropped_below);
            out.push(u8::from(shelf.needs_rebuild));
            if shelf.keyspace.is_strong() {
                let Votes { promised, floor, reaped, is_learner } = shelf.votes;
                [promised.0, floor.0, reaped.0].into_iter().for_each(|number| leb128::write(out, number));
                out.push(u8::from(is_learner));
            }
        }
        OutlineRecord::Commit(range) => {
            out.push(COMMIT);
            leb128::write(out, range.start);
            leb128::write(out, range.end);
        }
        OutlineRecord::Settled(stretch) => {
            out.push(SETTLED);
            leb128::write(out, stretch.position);
            leb128::write(out, stretch.end);
        }
    }
}

fn encode_dot(out: &mut Vec<u8>, dot: Dot) {
    leb128::write(out, u64::from(dot.actor.node.0));
    leb128::write(out, u64::from(dot.actor.incarnation.0));
    leb128::write(out, dot.seq);
}

fn encode_added(out: &mut Vec<u8>, sibling: &Sibling<Kind>) {
    encode_dot(out, sibling.dot);
    out.extend_from_slice(&sibling.stamp.0.to_le_bytes());
    let expiry = if sibling.expiry.is_some() { HAS_EXPIRY } else { 0 };
    let value = match sibling.content {
        Kind::Value(_) => HAS_VALUE,
        Kind::Tombstone | Kind::Emptied => 0,
    };
    out.push(expiry | value);
    if let Some(at) = sibling.expiry {
        out.extend_from_slice(&at.0.to_le_bytes());
    }
    match sibling.content {
        Kind::Value(bytes) => leb128::write(out, u64::from(bytes)),
        Kind::Tombstone | Kind::Emptied => {}
    }
}

/// Reads outlines one after the other, using the same allocations for each.
#[derive(Debug)]
pub(crate) struct Outlines {
    bytes: Bytes,
    at: usize,
    position: u64,
    spare: Vec<Lists>,
}

/// Empty buffers for decoding a merge outline.
#[derive(Debug, Default)]
struct Lists {
    context: VersionVector,
    kept: Vec<Dot>,
    added: Vec<Sibling<Kind>>,
}

impl Outlines {
    /// A reader of the outlines in `bytes`. The first one describes the record at log position `position`.
    pub(crate) fn new(bytes: Bytes, position: u64) -> Self {
        Self { bytes, at: 0, position, spare: Vec::new() }
    }

    /// Adds the next piece of the input. An outline that was cut short by the end of the last piece can then be read.
    pub(crate) fn extend(&mut self, piece: &[u8]) {
        self.bytes = [self.bytes.get(self.at..).unwrap_or_default(), piece].concat().into();
        self.at = 0;
    }

    /// Log position after the last record read.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Whether everything was read.
    pub(crate) fn is_done(&self) -> bool {
        self.at >= self.bytes.len()
    }

    /// The next outline; `None` at the end or on invalid input. Pass it to [`recycle`](Self::recycle) afterwards.
    pub(crate) fn next(&mut self) -> Option<RecordOutline> {
        let mut fields = Fields { bytes: &self.bytes, at: self.at };
        let bytes = fields.small()?;
        let record = match fields.u8()? {
            kind @ (MERGE | STAGED) => {
                merge(&self.bytes, &mut fields, self.spare.pop().unwrap_or_default(), kind == STAGED)?
            }
            COMMIT => OutlineRecord::Commit(Staged { start: fields.varint()?, end: fields.varint()? }),
            BATCH => OutlineRecord::Batch { watermark: fields.varint()? },
            SHELF => {
                let (keyspace, sector) = (KeyspaceId(fields.u16()?), SectorId(fields.u16()?));
                let (fence, dropped_below, needs_rebuild) =
                    (fields.varint()?, fields.varint()?, fields.flag()?);
                let mut votes = Votes::default();
                if keyspace.is_strong() {
                    let (promised, floor) = (Term(fields.varint()?), Ballot(fields.varint()?));
                    votes = Votes {
                        promised,
                        floor,
                        reaped: Stamp(fields.varint()?),
                        is_learner: fields.flag()?,
                    };
                }
                OutlineRecord::Shelf(ShelfRecord {
                    keyspace,
                    sector,
                    fence,
                    dropped_below,
                    needs_rebuild,
                    votes,
                })
            }
            SETTLED => {
                OutlineRecord::Settled(BadStretch { position: fields.varint()?, end: fields.varint()? })
            }
            _ => return None,
        };
        let location = Location { position: self.position, bytes };
        self.position = self.position.checked_add(u64::from(bytes))?;
        self.at = fields.at;
        Some(RecordOutline { location, record })
    }

    /// Takes an outline back, to use its allocations for a later one.
    pub(crate) fn recycle(&mut self, outline: RecordOutline) {
        match outline.record {
            OutlineRecord::Merge { mut context, mut kept, mut added, .. } => {
                context.clear();
                kept.clear();
                added.clear();
                self.spare.push(Lists { context, kept, added });
            }
            OutlineRecord::Batch { .. }
            | OutlineRecord::Shelf(_)
            | OutlineRecord::Settled(_)
            | OutlineRecord::Commit(_) => {}
        }
    }
}

fn merge(bytes: &Bytes, fields: &mut Fields<'_>, lists: Lists, is_staged: bool) -> Option<OutlineRecord> {
    let Lists { mut context, mut kept, mut added } = lists;
    let (keyspace, sector) = (KeyspaceId(fields.u16()?), SectorId(fields.u16()?));
    let key_bytes = fields.count(STORED_KEY_BYTES_MAX)?;
    let key = bytes.slice(fields.at..fields.at + key_bytes);
    fields.at += key_bytes;
    for _ in 0..fields.count(ACTORS_MAX)? {
        context.add(fields.dot()?);
    }
    for _ in 0..fields.count(SIBLINGS_DECODED_MAX.max(ACTORS_MAX))? {
        kept.push(fields.dot()?);
    }
    for _ in 0..fields.count(SIBLINGS_DECODED_MAX)? {
        added.push(fields.added()?);
    }
    Some(OutlineRecord::Merge { keyspace, sector, key, context, kept, added, is_staged })
}

/// Fields read one after the other. Every count is checked against the bytes left.
struct Fields<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Fields<'_> {
    #[inline]
    fn u8(&mut self) -> Option<u8> {
        let byte = *self.bytes.get(self.at)?;
        self.at += 1;
        Some(byte)
    }

    #[inline]
    fn varint(&mut self) -> Option<u64> {
        let (number, rest) = leb128::split(self.bytes.get(self.at..)?)?;
        self.at = self.bytes.len() - rest.len();
        Some(number)
    }

    fn small(&mut self) -> Option<u32> {
        u32::try_from(self.varint()?).ok()
    }

    fn u16(&mut self) -> Option<u16> {
        u16::try_from(self.varint()?).ok()
    }

    fn u64(&mut self) -> Option<u64> {
        let bytes = self.bytes.get(self.at..)?.first_chunk()?;
        self.at += 8;
        Some(u64::from_le_bytes(*bytes))
    }

    fn flag(&mut self) -> Option<bool> {
        match self.u8()? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }

    /// A count of items that take at least one byte each.
    fn count(&mut self, max: usize) -> Option<usize> {
        let count = usize::try_from(self.varint()?).ok()?;
        (count <= max && count <= self.bytes.len() - self.at).then_some(count)
    }

    fn dot(&mut self) -> Option<Dot> {
        let actor = Actor { node: NodeId(self.small()?), incarnation: Incarnation(self.small()?) };
        Some(Dot { actor, seq: self.varint()? })
    }

    fn added(&mut self) -> Option<Sibling<Kind>> {
        let (dot, stamp, flags) = (self.dot()?, Stamp(self.u64()?), self.u8()?);
        if flags & !(HAS_VALUE | HAS_EXPIRY) != 0 {
            return None;
        }
        let expiry = if flags & HAS_EXPIRY == 0 { None } else { Some(WallMs(self.u64()?)) };
        let content =
            if flags & HAS_VALUE == 0 { Kind::without_value(expiry) } else { Kind::Value(self.small()?) };
        Some(Sibling { dot, stamp, expiry, content })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn outlines() -> Vec<RecordOutline> {
        let dot =
            |node, seq| Dot { actor: Actor { node: NodeId(node), incarnation: Incarnation(u32::MAX) }, seq };
        let sibling =
            |seq, expiry, content| Sibling { dot: dot(3, seq), stamp: Stamp(u64::MAX), expiry, content };
        let merge = OutlineRecord::Merge {
            keyspace: KeyspaceId(u16::MAX),
            sector: SectorId(300),
            is_staged: true,
            key: Bytes::from_static(b"key"),
            context: VersionVector::from_entries([(dot(1, 9).actor, 9), (dot(3, 7).actor, u64::MAX / 2)]),
            kept: vec![dot(1, 9), dot(u32::MAX, u64::MAX)],
            added: vec![
                sibling(1, None, Kind::Tombstone),
                sibling(1, Some(WallMs(1)), Kind::Emptied),
                sibling(2, Some(WallMs(u64::MAX)), Kind::Value(0)),
                sibling(128, None, Kind::Value(u32::MAX)),
            ],
        };
        let shelf = ShelfRecord {
            keyspace: KeyspaceId(1),
            sector: SectorId(2),
            fence: u64::MAX,
            dropped_below: 1 << 63,
            needs_rebuild: true,
            votes: Votes::default(),
        };
        let votes =
            Votes { promised: Term(3), floor: Ballot(1 << 40), reaped: Stamp(u64::MAX), is_learner: true };
        let strong = ShelfRecord { keyspace: KeyspaceId::FIRST_STRONG, votes, ..shelf };
        let records = [
            merge,
            OutlineRecord::Batch { watermark: 127 },
            OutlineRecord::Shelf(shelf),
            OutlineRecord::Shelf(strong),
            OutlineRecord::Settled(BadStretch { position: 77, end: u64::MAX }),
            OutlineRecord::Batch { watermark: u64::MAX },
        ];
        let mut position = 1000;
        let shard = |(bytes, record)| {
            let location = Location { position, bytes };
            position = location.end();
            RecordOutline { location, record }
        };
        [200, 33, 41, u32::MAX].into_iter().zip(records).map(shard).collect()
    }

    fn read_all(bytes: Bytes) -> Option<Vec<RecordOutline>> {
        let (mut all, mut outlines) = (Vec::new(), Outlines::new(bytes, 1000));
        while !outlines.is_done() {
            let outline = outlines.next()?;
            all.push(outline.clone());
            outlines.recycle(outline);
        }
        Some(all)
    }

    fn bytes_of(outlines: &[RecordOutline]) -> Vec<u8> {
        let mut bytes = Vec::new();
        outlines.iter().for_each(|outline| encode(&mut bytes, outline));
        bytes
    }

    #[test]
    fn what_is_written_is_read_back_with_allocations_used_again() {
        let twice = [outlines(), outlines()].concat();
        let read = read_all(bytes_of(&twice).into()).unwrap();
        let records =
            |list: &[RecordOutline]| list.iter().map(|each| each.record.clone()).collect::<Vec<_>>();
        assert_eq!(records(&read), records(&twice));
        assert_eq!(read[..4], outlines()[..]);
    }

    #[test]
    fn no_cut_passes_for_a_whole() {
        let bytes = Bytes::from(bytes_of(&outlines()[..1]));
        for length in 1..bytes.len() {
            assert_eq!(read_all(bytes.slice(..length)), None, "{length}");
        }
    }

    proptest! {
        #[test]
        fn no_bytes_are_too_strange_to_read(bytes: Vec<u8>) {
            let _ = read_all(bytes.into());
        }

        #[test]
        fn no_changed_byte_is_too_strange_to_read(at: prop::sample::Index, byte: u8) {
            let mut bytes = bytes_of(&outlines());
            let at = at.index(bytes.len());
            bytes[at] = byte;
            let _ = read_all(bytes.into());
        }
    }
}
