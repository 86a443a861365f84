//! Log records as bytes. This is format version 1.
//!
//! ```text
//! segment   | magic "GTSTLOG\0" | version u32 | start position u64 | crc32c of these 20 bytes u32 | records ...
//! record    | length of body u32 | position u64 | keyspace u16 | sector u16 | crc32c of these 16 bytes u32
//!           | crc32c of body u32 | body
//! body      | 1 | key | context | kept dots | new siblings                             a merge
//!           | 2 | durable watermark u64                                               a batch begins
//!           | 3 | fence u64 | dropped below u64 | flags u8 (bit 0: needs a rebuild)   a shard's state
//!               | promised u64 | floor u64 | reaped u64 | learner u8                ... if it is strong
//!           | 4 | position u64 | end u64                                   damage that was dealt with
//!           | 5 | as for a merge                          a staged merge, which needs a commit
//!           | 6 | start u64 | end u64                     a commit of the staged merges in that range
//! ```
//! The last record of a segment may be followed by zeros: preallocated space.
//!
//! A record contains its own log position, so stale bytes on the disk cannot pass for a current record. Keyspace
//! and sector are under the header's checksum, so the affected shard is known even if the body is damaged. Kinds 2
//! and 4 belong to no shard and use [`NO_SECTOR`]. A commit has [`ANY_SHARD`].
//!
//! A merge record lists the dots that were kept and carries only siblings that are new or have a raised stamp.
//! Replaying records in order rebuilds the object. The watermark is the log position known to be synced when the
//! batch was written: damage before it is corruption, not a torn tail. Keys, dots, contexts and siblings use the
//! wire encoding.

#![warn(clippy::indexing_slicing, clippy::cast_possible_truncation)]

use crate::ReadFault;
use crate::index::outline::{Kind, Location};
pub use crate::io::SEGMENT_HEADER_BYTES;
use crate::limits::{RECORD_BYTES_MAX, STORED_KEY_BYTES_MAX};
use bytes::{Buf, BufMut, Bytes};
use gtstore_protocol::limits::{ACTORS_MAX, SIBLINGS_DECODED_MAX};
use gtstore_protocol::types::{Ballot, Dot, Key, KeyspaceId, SectorId, Shard, Stamp, Term};
use gtstore_protocol::version::{Sibling, SiblingRef, VersionVector};
use gtstore_protocol::wire::codec::{Cursor, DecodeError, Reader, Writer};
use gtstore_protocol::wire::field::Field;
use gtstore_protocol::wire::frame::sum_of_header;
use gtstore_protocol::wire::layout::structs;
use gtstore_protocol::wire::peer::{Body, Envelope};
use gtstore_protocol::wire::{
    HAS_EXPIRY, HAS_VALUE, MERGE, decode_dot, decode_sibling, decode_vector, encode_merge, read_sibling,
};

/// Bytes before a record's body.
pub const RECORD_HEADER_BYTES: usize = 24;
/// The format this code reads and writes, of segments and of their index files.
pub const FORMAT_VERSION: u32 = 1;
/// The sector field of a record that belongs to no shard. No real sector has this number.
pub const NO_SECTOR: SectorId = SectorId(u16::MAX);
/// The shard in the header of a commit, whose loss can affect any shard.
pub(crate) const ANY_SHARD: Shard = (KeyspaceId(u16::MAX), NO_SECTOR);
/// Bytes of a record's header that its first checksum covers.
const HEADER_FIELDS_BYTES: usize = 16;
const MAGIC: [u8; 8] = *b"GTSTLOG\0";

const BATCH: u8 = 2;
pub(super) const SHELF: u8 = 3;
const SETTLED: u8 = 4;
const STAGED: u8 = 5;
const COMMIT: u8 = 6;
/// The bytes of a register's record between its key and its expiry: the context, an empty list of kept dots, the number
/// of siblings, and the sibling's dot, stamp and flags.
const REGISTER_FIELDS_BYTES: usize = (4 + 16) + 4 + 4 + (16 + 8 + 1);
/// The flag in a shard's state record which says that the shard must be rebuilt from its other owners.
const NEEDS_REBUILD: u8 = 1;

/// One entry of the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Record {
    /// The new state of a key's object.
    Merge(MergeRecord),
    /// The start of a batch of records that are written together.
    Batch {
        /// Log position up to which everything was known to be synced.
        watermark: u64,
    },
    /// The new state of a shard.
    Shelf(ShelfRecord),
    /// Damage to unknown shards was handled: every shard it could affect was dropped.
    Settled(BadStretch),
    /// A register of a held frame. It is a merge that takes effect only at a commit in the same segment.
    Staged(MergeRecord),
    /// The staged records in this range take effect now.
    Commit(Staged),
}

/// A range of the log that has only staged records.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Staged {
    /// The log position of the first record.
    pub start: u64,
    /// The log position just after the last record.
    pub end: u64,
}

/// A damaged range of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BadStretch {
    /// The log position of the first damaged byte.
    pub position: u64,
    /// The log position just after the damaged range.
    pub end: u64,
}

/// The state of a shard. The last such record in the log wins.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ShelfRecord {
    /// The keyspace.
    pub keyspace: KeyspaceId,
    /// The sector.
    pub sector: SectorId,
    /// A field of the log format that the engine stores, but neither sets nor acts on.
    pub fence: u64,
    /// The shard's merge records before this log position are void.
    pub dropped_below: u64,
    /// The shard lost data and is not served until it is rebuilt from peers.
    pub needs_rebuild: bool,
    /// The shard's consensus state, which is logged only for strong keyspaces.
    pub votes: Votes,
}

/// The consensus state that a replica has durably accepted for a whole strong shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Votes {
    /// The highest term that this replica has promised. Proposals of earlier terms are refused.
    pub promised: Term,
    /// The ballot of the last checkpoint, a proposal by which the owners accept all keys of the shard as they are.
    /// Every key, even an absent one, counts as accepted under at least this ballot.
    pub floor: Ballot,
    /// An upper bound on the stamps of the deleted and expired keys that have been removed from the shard for good.
    pub reaped: Stamp,
    /// Whether this replica may have lost its votes. It then does not count toward a majority.
    pub is_learner: bool,
}

structs! {
    Votes { promised, floor, reaped, is_learner }
    Staged { start, end }
}

/// A record without its values: what the index needs to know of it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordOutline {
    /// Where the record is.
    pub location: Location,
    /// The record's content.
    pub record: OutlineRecord,
}

/// A record's content without values.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OutlineRecord {
    /// The new state of a key's object. See [`MergeRecord`].
    Merge {
        /// The keyspace.
        keyspace: KeyspaceId,
        /// The key's sector.
        sector: SectorId,
        /// The key, as a slice of the read buffer.
        key: Key,
        /// The object's context afterwards.
        context: VersionVector,
        /// Dots of the siblings that were there before and stayed.
        kept: Vec<Dot>,
        /// Siblings whose contents this record carries, with the size of each value.
        added: Vec<Sibling<Kind>>,
        /// Whether the record takes effect only at a commit.
        is_staged: bool,
    },
    /// The new state of a shard.
    Shelf(ShelfRecord),
    /// The start of a batch of records that are written together.
    Batch {
        /// Log position up to which everything was known to be synced.
        watermark: u64,
    },
    /// Damage to unknown shards was handled: every shard that it could affect was dropped.
    Settled(BadStretch),
    /// The staged records in this range take effect now.
    Commit(Staged),
}

/// What a merge did to a key's object.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MergeRecord {
    /// The keyspace.
    pub keyspace: KeyspaceId,
    /// The key's sector.
    pub sector: SectorId,
    /// The key.
    pub key: Key,
    /// The object's context afterwards.
    pub context: VersionVector,
    /// Dots of the siblings that were there before and stayed.
    pub kept: Vec<Dot>,
    /// Siblings that were not there before, or whose stamp was raised.
    pub added: Vec<Sibling>,
}

/// Why a record could not be decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RecordError {
    /// The input ends inside the record.
    Truncated,
    /// A checksum or position does not match, or a length is impossible.
    Damaged,
    /// The checksums match but the content makes no sense: written by another version.
    Unknown(DecodeError),
}

impl Record {
    /// The shard written in the record's header.
    fn shard(&self) -> (KeyspaceId, SectorId) {
        match self {
            Record::Merge(merge) | Record::Staged(merge) => (merge.keyspace, merge.sector),
            Record::Commit(_) => ANY_SHARD,
            Record::Shelf(shelf) => (shelf.keyspace, shelf.sector),
            Record::Batch { .. } | Record::Settled(_) => (KeyspaceId(0), NO_SECTOR),
        }
    }

    /// The record without its values.
    #[must_use]
    pub fn into_outline(self) -> OutlineRecord {
        let is_staged = matches!(self, Record::Staged(_));
        match self {
            Record::Merge(merge) | Record::Staged(merge) => OutlineRecord::Merge {
                is_staged,
                keyspace: merge.keyspace,
                sector: merge.sector,
                key: merge.key,
                context: merge.context,
                kept: merge.kept,
                added: merge
                    .added
                    .iter()
                    .map(|sibling| sibling.with(Kind::of(&sibling.borrowed())))
                    .collect(),
            },
            Record::Shelf(shelf) => OutlineRecord::Shelf(shelf),
            Record::Batch { watermark } => OutlineRecord::Batch { watermark },
            Record::Settled(stretch) => OutlineRecord::Settled(stretch),
            Record::Commit(range) => OutlineRecord::Commit(range),
        }
    }
}

/// The first bytes of a segment whose first record is at `start`.
#[must_use]
pub fn segment_header(start: u64) -> [u8; SEGMENT_HEADER_BYTES] {
    let mut header = [0; SEGMENT_HEADER_BYTES];
    let mut out = header.as_mut_slice();
    out.put_slice(&MAGIC);
    out.put_u32_le(FORMAT_VERSION);
    out.put_u64_le(start);
    seal(&mut header);
    header
}

/// Writes the checksum of the preceding bytes into the last four.
fn seal(header: &mut [u8; SEGMENT_HEADER_BYTES]) {
    let (fields, mut sum) = header.split_at_mut(SEGMENT_HEADER_BYTES - 4);
    sum.put_u32_le(crc32c::crc32c(fields));
}

/// The result of checking a segment header.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SegmentHead {
    /// A segment of this format that begins at the position its name says.
    Good,
    /// Invalid, or the header of another segment. The records can still be verified individually.
    Damaged,
    /// A segment of a format that this code does not know.
    Version(u32),
}

/// Reads the first bytes of the segment that should begin at `start`.
#[must_use]
pub fn read_segment_header(bytes: &[u8], start: u64) -> SegmentHead {
    let Some((header, _)) = bytes.split_at_checked(SEGMENT_HEADER_BYTES) else { return SegmentHead::Damaged };
    let (mut fields, mut sum) = header.split_at(SEGMENT_HEADER_BYTES - 4);
    if crc32c::crc32c(fields) != sum.get_u32_le() || !fields.starts_with(&MAGIC) {
        return SegmentHead::Damaged;
    }
    fields.advance(MAGIC.len());
    match (fields.get_u32_le(), fields.get_u64_le()) {
        (FORMAT_VERSION, at) if at == start => SegmentHead::Good,
        (FORMAT_VERSION, _) => SegmentHead::Damaged,
        (other, _) => SegmentHead::Version(other),
    }
}

/// Appends a record at log position `position`; returns the bytes it took.
pub fn write_record(out: &mut Writer, position: u64, record: &Record) -> u64 {
    match record {
        Record::Merge(merge) => {
            let (kept, added) = (merge.kept.iter().copied(), merge.added.iter().map(Sibling::borrowed));
            write_merge(out, position, record.shard(), &merge.key, &merge.context, kept, added)
        }
        Record::Staged(merge) => write_framed(out, position, record.shard(), |out| {
            let (kept, added) = (merge.kept.iter().copied(), merge.added.iter().map(Sibling::borrowed));
            let kind = out.mark();
            encode_merge(&merge.key, &merge.context, kept, added, out);
            out.patch(kind, &[STAGED]);
        }),
        Record::Commit(range) => write_framed(out, position, record.shard(), |out| {
            out.u8(COMMIT);
            range.write(out);
        }),
        Record::Batch { watermark } => write_framed(out, position, record.shard(), |out| {
            out.u8(BATCH);
            out.u64(*watermark);
        }),
        Record::Shelf(shelf) => write_framed(out, position, record.shard(), |out| {
            out.u8(SHELF);
            out.u64(shelf.fence);
            out.u64(shelf.dropped_below);
            out.u8(if shelf.needs_rebuild { NEEDS_REBUILD } else { 0 });
            if shelf.keyspace.is_strong() {
                shelf.votes.write(out);
            }
        }),
        Record::Settled(stretch) => write_framed(out, position, record.shard(), |out| {
            out.u8(SETTLED);
            out.u64(stretch.position);
            out.u64(stretch.end);
        }),
    }
}

/// Appends a merge record from its parts, as [`write_record`] does from a whole one.
pub fn write_merge<'a>(
    out: &mut Writer,
    position: u64,
    shard: (KeyspaceId, SectorId),
    key: &[u8],
    context: &VersionVector,
    kept: impl Iterator<Item = Dot> + Clone,
    added: impl Iterator<Item = SiblingRef<'a>> + Clone,
) -> u64 {
    write_framed(out, position, shard, |out| encode_merge(key, context, kept, added, out))
}

/// Appends the merge record of a strong key's register, with the same bytes as [`write_merge`] but in fewer steps.
/// Returns the bytes it took.
#[inline]
pub(crate) fn write_register(
    out: &mut Writer,
    position: u64,
    is_staged: bool,
    (shard, key): (Shard, &[u8]),
    ballot: Ballot,
    Envelope { stamp, expiry, bytes }: Envelope<'_>,
) -> u64 {
    let mut fields = [0; REGISTER_FIELDS_BYTES];
    let mut rest = fields.as_mut_slice();
    // The actor of every register's dot is zero.
    let put_dot = |rest: &mut &mut [u8]| [0, ballot.0].into_iter().for_each(|number| rest.put_u64_le(number));
    rest.put_u32_le(1);
    put_dot(&mut rest);
    rest.put_u32_le(0);
    rest.put_u32_le(1);
    put_dot(&mut rest);
    rest.put_u64_le(stamp.0);
    rest.put_u8(if expiry.is_some() { HAS_VALUE | HAS_EXPIRY } else { HAS_VALUE });
    write_framed(out, position, shard, |out| {
        out.u8(if is_staged { STAGED } else { MERGE });
        out.bytes(key);
        out.raw(&fields);
        expiry.into_iter().for_each(|at| out.u64(at.0));
        out.bytes(bytes);
    })
}

/// The bytes that [`write_register`] takes.
#[inline]
pub(crate) fn register_bytes(key: &[u8], Envelope { expiry, bytes, .. }: Envelope<'_>) -> u32 {
    let fixed = RECORD_HEADER_BYTES + 1 + 4 + REGISTER_FIELDS_BYTES + expiry.map_or(0, |_| 8) + 4;
    u32::try_from(fixed + key.len() + bytes.len()).unwrap_or(u32::MAX)
}

/// Appends a merge record whose body a coordinator has encoded. Returns the bytes it took.
#[inline]
pub fn write_body(out: &mut Writer, position: u64, shard: (KeyspaceId, SectorId), body: Body<'_>) -> u64 {
    out.raw(&record_header(position, shard, body));
    out.raw(body.bytes);
    (RECORD_HEADER_BYTES + body.bytes.len()) as u64
}

/// Appends a header and the body that `body` writes. Returns their total length.
#[inline]
fn write_framed(
    out: &mut Writer,
    position: u64,
    shard: (KeyspaceId, SectorId),
    body: impl FnOnce(&mut Writer),
) -> u64 {
    let start = out.mark();
    out.raw(&[0; RECORD_HEADER_BYTES]);
    body(out);
    let bytes = out.plain_since(start, RECORD_HEADER_BYTES);
    let header = record_header(position, shard, Body { bytes, crc: crc32c::crc32c(bytes) });
    out.patch(start, &header);
    (out.len() - start.total) as u64
}

#[inline(always)]
fn record_header(position: u64, shard: (KeyspaceId, SectorId), body: Body<'_>) -> [u8; RECORD_HEADER_BYTES] {
    let mut header = [0; RECORD_HEADER_BYTES];
    let mut fields = header.as_mut_slice();
    fields.put_u32_le(u32::try_from(body.bytes.len()).unwrap_or(u32::MAX));
    fields.put_u64_le(position);
    fields.put_u16_le(shard.0.0);
    fields.put_u16_le(shard.1.0);
    let (fields, mut sums) = header.split_at_mut(HEADER_FIELDS_BYTES);
    sums.put_u32_le(fields.first_chunk().copied().map_or(0, sum_of_header));
    sums.put_u32_le(body.crc);
    header
}

/// A record header whose checksum and position have been verified.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RecordHead {
    /// Bytes of the whole record.
    pub bytes: usize,
    /// The record's shard; its sector is [`NO_SECTOR`] if it has none.
    pub shard: (KeyspaceId, SectorId),
    body_crc: u32,
}

/// Reads the header of the record that should be at `position`; `None` if that is not one.
#[must_use]
pub fn read_record_head(bytes: &[u8], position: u64) -> Option<RecordHead> {
    let (header, _) = bytes.split_at_checked(RECORD_HEADER_BYTES)?;
    let (mut fields, mut sums) = header.split_at_checked(HEADER_FIELDS_BYTES)?;
    let header_crc = crc32c::crc32c(fields);
    let length = usize::try_from(fields.get_u32_le()).ok()?;
    let written_at = fields.get_u64_le();
    if written_at != position || sums.get_u32_le() != header_crc || length > RECORD_BYTES_MAX {
        return None;
    }
    let shard = (KeyspaceId(fields.get_u16_le()), SectorId(fields.get_u16_le()));
    Some(RecordHead { bytes: RECORD_HEADER_BYTES + length, shard, body_crc: sums.get_u32_le() })
}

/// Reads the record that should be at log position `position` and begins at the front of
/// `bytes`. Returns it and the bytes it took.
///
/// # Errors
/// The record is truncated, damaged or of an unknown kind.
pub fn read_record(bytes: &Bytes, position: u64) -> Result<(Record, usize), RecordError> {
    if bytes.len() < RECORD_HEADER_BYTES {
        return Err(RecordError::Truncated);
    }
    let head = read_record_head(bytes, position).ok_or(RecordError::Damaged)?;
    if head.bytes > bytes.len() {
        return Err(RecordError::Truncated);
    }
    let body = bytes.slice(RECORD_HEADER_BYTES..head.bytes);
    if crc32c::crc32c(&body) != head.body_crc {
        return Err(RecordError::Damaged);
    }
    Ok((decode_body(head.shard, body).map_err(RecordError::Unknown)?, head.bytes))
}

/// The value that the record at `location` carries for a dot of a key, as a slice of `bytes`,
/// which begin where the record does. Everything is checked: position, checksums, key and dot.
///
/// # Errors
/// Any of these checks fails.
pub fn value_of(
    bytes: &Bytes,
    location: Location,
    shard: (KeyspaceId, SectorId),
    key: &[u8],
    dot: Dot,
) -> Result<Bytes, ReadFault> {
    let found = || {
        let head = read_record_head(bytes, location.position)?;
        let body = bytes.get(RECORD_HEADER_BYTES..head.bytes)?;
        if head.bytes as u64 != u64::from(location.bytes)
            || head.shard != shard
            || crc32c::crc32c(body) != head.body_crc
        {
            return None;
        }
        Some(bytes.slice_ref(find_value(body, key, dot).ok()??))
    };
    found().ok_or(ReadFault::Damaged)
}

/// A dot's value within a merge record's body.
fn find_value<'a>(body: &'a [u8], key: &[u8], dot: Dot) -> Result<Option<&'a [u8]>, DecodeError> {
    let mut cursor = Cursor::over(body);
    if !matches!(cursor.u8()?, MERGE | STAGED) || cursor.slice("key", STORED_KEY_BYTES_MAX)? != key {
        return Ok(None);
    }
    decode_vector(&mut cursor)?;
    for _kept in 0..cursor.u32()? {
        decode_dot(&mut cursor)?;
    }
    for _ in 0..cursor.u32()? {
        let sibling = read_sibling(&mut cursor)?;
        if sibling.dot == dot {
            return Ok(sibling.content);
        }
    }
    Ok(None)
}

fn decode_body(shard: (KeyspaceId, SectorId), body: Bytes) -> Result<Record, DecodeError> {
    let (keyspace, sector) = shard;
    let mut reader = Reader::new(body);
    let record = match reader.u8()? {
        kind @ (MERGE | STAGED) => {
            let key = reader.bytes("key", STORED_KEY_BYTES_MAX)?;
            let context = decode_vector(&mut reader)?;
            let kept_count = reader.count("kept dots", SIBLINGS_DECODED_MAX.max(ACTORS_MAX), 16)?;
            let mut kept = Vec::with_capacity(kept_count);
            for _ in 0..kept_count {
                kept.push(decode_dot(&mut reader)?);
            }
            let added_count = reader.count("added siblings", SIBLINGS_DECODED_MAX, 25)?;
            let mut added = Vec::with_capacity(added_count);
            for _ in 0..added_count {
                added.push(decode_sibling(&mut reader)?);
            }
            let merge = MergeRecord { keyspace, sector, key, context, kept, added };
            if kind == STAGED { Record::Staged(merge) } else { Record::Merge(merge) }
        }
        COMMIT => Record::Commit(Staged::read(&mut reader, "commit")?),
        BATCH => Record::Batch { watermark: reader.u64()? },
        SHELF => {
            let (fence, dropped_below) = (reader.u64()?, reader.u64()?);
            let needs_rebuild = match reader.u8()? {
                0 => false,
                NEEDS_REBUILD => true,
                _ => return Err(DecodeError::Invalid("flags of a sector's state")),
            };
            let votes =
                if keyspace.is_strong() { Votes::read(&mut reader, "votes")? } else { Votes::default() };
            Record::Shelf(ShelfRecord { keyspace, sector, fence, dropped_below, needs_rebuild, votes })
        }
        SETTLED => Record::Settled(BadStretch { position: reader.u64()?, end: reader.u64()? }),
        other => return Err(DecodeError::UnknownKind(other)),
    };
    reader.finish()?;
    Ok(record)
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::{Actor, Incarnation, NodeId, Stamp, WallMs};
    use gtstore_protocol::version::{Content, Context, Object, Replaces};

    fn object(seqs: &[u64]) -> Object {
        let mut object = Object::default();
        for &seq in seqs {
            let actor = Actor { node: NodeId(1), incarnation: Incarnation(1) };
            let content = Content::Value(Bytes::from(vec![7; 10]));
            let sibling = Sibling { dot: Dot { actor, seq }, stamp: Stamp(seq), expiry: None, content };
            object.put(Replaces::Seen(&Context::default()), &VersionVector::default(), sibling);
        }
        object
    }

    /// The record that turns one object into another.
    fn between(
        (keyspace, sector): (KeyspaceId, SectorId),
        key: &'static [u8],
        before: Option<&Object>,
        after: &Object,
    ) -> MergeRecord {
        let was_there = |sibling: &&Sibling| before.is_some_and(|object| object.has(sibling.dot));
        let (kept, added): (Vec<_>, Vec<_>) = after.siblings().iter().partition(was_there);
        MergeRecord {
            keyspace,
            sector,
            key: Key::from_static(key),
            context: after.context().clone(),
            kept: kept.into_iter().map(|sibling| sibling.dot).collect(),
            added: added.into_iter().cloned().collect(),
        }
    }

    fn bytes_of(record: &Record) -> Bytes {
        let mut out = Writer::default();
        write_record(&mut out, 500, record);
        out.into_bytes()
    }

    #[test]
    fn what_is_written_is_read_back_at_its_own_position_alone() {
        let (before, after) = (object(&[1, 2]), object(&[1, 2, 3]));
        let shard = (KeyspaceId(3), SectorId(9));
        let merge = between(shard, b"k", Some(&before), &after);
        assert_eq!((merge.kept.len(), merge.added.len()), (2, 1));
        let record = Record::Merge(merge);
        let bytes = bytes_of(&record);
        assert_eq!(read_record(&bytes, 500), Ok((record, bytes.len())));
        assert_eq!(read_record(&bytes, 501), Err(RecordError::Damaged));
    }

    #[test]
    fn no_cut_and_no_flipped_bit_passes_for_a_record() {
        let merge = between((KeyspaceId(0), SectorId(0)), b"key", None, &object(&[1]));
        let bytes = bytes_of(&Record::Merge(merge));
        for length in 0..bytes.len() {
            assert!(read_record(&bytes.slice(..length), 500).is_err());
        }
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(read_record(&Bytes::from(flipped), 500).is_err(), "bit {bit}");
        }
    }

    #[test]
    fn the_records_without_a_key_are_read_back() {
        let shelf = ShelfRecord {
            keyspace: KeyspaceId(7),
            sector: SectorId(9),
            fence: 5,
            dropped_below: u64::MAX,
            needs_rebuild: true,
            votes: Votes::default(),
        };
        let votes =
            Votes { promised: Term(3), floor: Ballot(1 << 40), reaped: Stamp(u64::MAX), is_learner: true };
        let strong = ShelfRecord { keyspace: KeyspaceId::FIRST_STRONG, votes, ..shelf };
        let settled = Record::Settled(BadStretch { position: 6, end: u64::MAX });
        let (batch, commit) =
            (Record::Batch { watermark: 77 }, Record::Commit(Staged { start: 6, end: 400 }));
        for record in [Record::Shelf(shelf), Record::Shelf(strong), batch, settled, commit] {
            let bytes = bytes_of(&record);
            assert_eq!(read_record(&bytes, 500), Ok((record.clone(), bytes.len())));
            assert_eq!(read_record_head(&bytes, 500).unwrap().shard, record.shard());
        }
    }

    #[test]
    fn a_registers_record_is_that_of_its_object_and_has_the_predicted_length() {
        let (shard, ballot, stamp) =
            ((KeyspaceId::FIRST_STRONG, SectorId(9)), Ballot(1 << 40 | 7), Stamp(99));
        for (is_staged, expiry) in [(false, None), (true, None), (true, Some(WallMs::DELETED))] {
            let sibling =
                Sibling { dot: ballot.dot(), stamp, expiry, content: Content::Value("state".into()) };
            let merge = between(shard, b"key", None, &Object::from_parts(ballot.dot().into(), vec![sibling]));
            let record = if is_staged { Record::Staged(merge) } else { Record::Merge(merge) };
            let (mut out, envelope) = (Writer::default(), Envelope { stamp, expiry, bytes: b"state" });
            let written = write_register(&mut out, 500, is_staged, (shard, b"key"), ballot, envelope);
            assert_eq!(written, u64::from(register_bytes(b"key", envelope)));
            let bytes = out.into_bytes();
            assert_eq!(bytes, bytes_of(&record));
            assert_eq!(read_record(&bytes, 500), Ok((record, bytes.len())));
        }
    }

    #[test]
    fn a_value_is_given_out_for_its_own_key_and_dot_alone() {
        let object = object(&[1, 2]);
        let shard = (KeyspaceId(3), SectorId(9));
        let merge = between(shard, b"k", None, &object);
        let dots: Vec<Dot> = object.siblings().iter().map(|sibling| sibling.dot).collect();
        let bytes = bytes_of(&Record::Merge(merge));
        let location = Location { position: 500, bytes: u32::try_from(bytes.len()).unwrap() };
        let value = value_of(&bytes, location, shard, b"k", dots[1]);
        assert_eq!(value, Ok(Bytes::from(vec![7; 10])));
        let unknown = Dot { seq: 3, ..dots[1] };
        let elsewhere = Location { position: 501, ..location };
        let longer = Location { bytes: location.bytes + 1, ..location };
        for wrong in [
            value_of(&bytes, elsewhere, shard, b"k", dots[1]),
            value_of(&bytes, longer, shard, b"k", dots[1]),
            value_of(&bytes, location, (KeyspaceId(3), SectorId(8)), b"k", dots[1]),
            value_of(&bytes, location, shard, b"j", dots[1]),
            value_of(&bytes, location, shard, b"k", unknown),
            value_of(&bytes.slice(..bytes.len() - 1), location, shard, b"k", dots[1]),
            value_of(&Bytes::new(), location, shard, b"k", dots[1]),
        ] {
            assert_eq!(wrong, Err(ReadFault::Damaged));
        }
    }

    #[test]
    fn a_segments_header_says_its_start_and_version() {
        let header = segment_header(77);
        assert_eq!(read_segment_header(&header, 77), SegmentHead::Good);
        assert_eq!(read_segment_header(&header, 78), SegmentHead::Damaged);
        assert_eq!(read_segment_header(&header[..23], 77), SegmentHead::Damaged);
        for bit in 0..header.len() * 8 {
            let mut flipped = header;
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(read_segment_header(&flipped, 77), SegmentHead::Damaged, "bit {bit}");
        }
        let mut other = header;
        other[8] = 2;
        seal(&mut other);
        assert_eq!(read_segment_header(&other, 77), SegmentHead::Version(2));
    }
}
