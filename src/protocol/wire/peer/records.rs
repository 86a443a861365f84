//! The writes of a [`Store`](super::PeerRequest::Store), and the reads of a [`Confirm`](super::PeerRequest::Confirm).
//! They stay bytes, and are read in place.
//!
//! ```text
//! record     | sector u16 | conf_epoch u64 | write id 24 | dot 16 | crc32c of body u32 | length u32 | body
//! question   | sector u16 | conf_epoch u64 | digest u64 | length u32 | key
//! ```
//! A record's body is the body of a log record. The coordinator encodes it and computes its checksum once, and every
//! owner appends both to its log unchanged. A read repair has zeros for write id and dot.

use super::Place;
use crate::limits::{KEY_BYTES_MAX, PEER_BODY_BYTES_MAX};
use crate::types::{ClientId, Dot, Epoch, KeyspaceId, OpId, SectorId};
use crate::version::{Object, ObjectRef};
use crate::wire::codec::{Cursor, DecodeError, Writer};
use crate::wire::object::{decode_dot, decode_merged, dot_bytes, encode_merge, merged_key};
use byteorder::{ByteOrder, LittleEndian};
use bytes::Bytes;
use std::{fmt, iter};

/// Bytes of a record before its body.
const HEAD_BYTES: usize = 58;
/// The size in bytes of the fields that precede the key in an encoded `Question`, which asks a replica to confirm one
/// read.
const QUESTION_HEAD_BYTES: usize = 18;

/// Writes to one keyspace, encoded.
#[derive(Clone, PartialEq, Eq)]
pub struct Records {
    pub keyspace: KeyspaceId,
    /// The encoded records, concatenated.
    pub bytes: Bytes,
}

/// One write to a replica, borrowed from the encoded batch in [`Records`].
#[derive(Clone, Copy, Debug)]
pub struct Record<'a> {
    pub place: Place,
    /// The id and dot of the client's write; `None` for a read repair.
    pub write: Option<(OpId, Dot)>,
    pub key: &'a [u8],
    /// Key and object, as the log has them.
    pub body: Body<'a>,
}

/// The body of a log record, with the checksum that its coordinator computed.
#[derive(Clone, Copy, Debug)]
pub struct Body<'a> {
    pub bytes: &'a [u8],
    /// The CRC-32C of `bytes`.
    pub crc: u32,
}

/// An encoded batch of reads in one keyspace, each of which asks a replica whether it has the same object as the
/// coordinator.
#[derive(Clone, PartialEq, Eq)]
pub struct Questions {
    pub keyspace: KeyspaceId,
    /// The encoded reads, each with a key and the digest of the coordinator's copy, concatenated.
    pub bytes: Bytes,
}

/// Asks whether an owner holds the same object as the coordinator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Question<'a> {
    pub place: Place,
    /// The digest of the coordinator's object; 0 if it has none.
    pub digest: u64,
    pub key: &'a [u8],
}

impl Records {
    #[inline]
    #[must_use]
    pub fn one(place: Place, write: Option<(OpId, Dot)>, key: &[u8], object: &Object) -> Self {
        let mut out = Writer::default();
        Record::write(&mut out, place, write, key, &object.borrowed());
        Self { keyspace: place.keyspace, bytes: out.into_bytes() }
    }

    /// The record that begins at a byte offset.
    #[inline]
    #[must_use]
    pub fn at(&self, offset: usize) -> Option<Record<'_>> {
        Record::read(self.keyspace, &mut Cursor::over(self.bytes.get(offset..)?)).ok()
    }

    /// The records in order. An error is the last item.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = Result<Record<'_>, DecodeError>> {
        items(&self.bytes, HEAD_BYTES, |cursor| Record::read(self.keyspace, cursor))
    }
}

impl<'a> Record<'a> {
    /// Appends one write to `out`, and returns the part that replicas copy to their logs. `out` must hold no values by
    /// reference, so that its bytes are contiguous.
    #[inline]
    pub fn write(
        out: &'a mut Writer,
        place: Place,
        write: Option<(OpId, Dot)>,
        key: &[u8],
        object: &ObjectRef<'_>,
    ) -> Body<'a> {
        let (start, mut head) = (out.mark(), [0; HEAD_BYTES]);
        out.raw(&head);
        encode_merge(key, object.context(), iter::empty(), object.siblings().iter().cloned(), out);
        let body = out.plain_since(start, HEAD_BYTES);
        let crc = crc32c::crc32c(body);
        LittleEndian::write_u16(&mut head[..2], place.sector.0);
        LittleEndian::write_u64(&mut head[2..10], place.conf_epoch.0);
        if let Some((op, dot)) = write {
            LittleEndian::write_u128(&mut head[10..26], op.client.0);
            LittleEndian::write_u64(&mut head[26..34], op.seq);
            head[34..50].copy_from_slice(&dot_bytes(dot));
        }
        LittleEndian::write_u32(&mut head[50..54], crc);
        LittleEndian::write_u32(&mut head[54..], u32::try_from(body.len()).unwrap_or(u32::MAX));
        out.patch(start, &head);
        Body { bytes: out.plain_since(start, HEAD_BYTES), crc }
    }

    #[inline(always)]
    fn read(keyspace: KeyspaceId, cursor: &mut Cursor<'a>) -> Result<Self, DecodeError> {
        let place = read_place(keyspace, cursor)?;
        let op = OpId { client: ClientId(cursor.u128()?), seq: cursor.u64()? };
        let dot = decode_dot(cursor)?;
        let body = Body { crc: cursor.u32()?, bytes: cursor.slice("record", PEER_BODY_BYTES_MAX)? };
        let key = merged_key(&mut Cursor::over(body.bytes))?;
        Ok(Self { place, write: (dot.seq != 0).then_some((op, dot)), key, body })
    }
}

impl<'a> Body<'a> {
    /// Whether the checksum matches.
    #[inline]
    #[must_use]
    pub fn is_intact(self) -> bool {
        crc32c::crc32c(self.bytes) == self.crc
    }

    /// The object. Its values are slices of the body.
    ///
    /// # Errors
    /// The body is not exactly one key with its whole object.
    #[inline(always)]
    pub fn object(self) -> Result<ObjectRef<'a>, DecodeError> {
        decode_merged(self.bytes)
    }
}

impl Questions {
    /// The batch's reads, in order. If one cannot be decoded, its error is the last item.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = Result<Question<'_>, DecodeError>> {
        items(&self.bytes, QUESTION_HEAD_BYTES, |cursor| {
            let place = read_place(self.keyspace, cursor)?;
            Ok(Question { place, digest: cursor.u64()?, key: cursor.slice("key", KEY_BYTES_MAX)? })
        })
    }
}

impl Question<'_> {
    #[inline]
    pub fn write(self, out: &mut Writer) {
        out.fixed::<QUESTION_HEAD_BYTES>(|head| {
            LittleEndian::write_u16(&mut head[..2], self.place.sector.0);
            LittleEndian::write_u64(&mut head[2..10], self.place.conf_epoch.0);
            LittleEndian::write_u64(&mut head[10..], self.digest);
        });
        out.bytes(self.key);
    }
}

/// Shows the objects, for the simulator's journal.
impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = |Record { place, write, key, body }: Record<'_>| {
            (place, Bytes::copy_from_slice(key), write, body.object().map(|object| object.owned()))
        };
        f.debug_list().entries(self.iter().map(|record| record.map(shown))).finish()
    }
}

impl fmt::Debug for Questions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown =
            |Question { place, digest, key }: Question<'_>| (place, Bytes::copy_from_slice(key), digest);
        f.debug_list().entries(self.iter().map(|question| question.map(shown))).finish()
    }
}

#[inline(always)]
fn read_place(keyspace: KeyspaceId, cursor: &mut Cursor<'_>) -> Result<Place, DecodeError> {
    Ok(Place { keyspace, sector: SectorId(cursor.u16()?), conf_epoch: Epoch(cursor.u64()?) })
}

/// Reads items until the bytes end, or one is invalid.
#[inline(always)]
fn items<'a, T>(
    bytes: &'a [u8],
    item_bytes_min: usize,
    read: impl Fn(&mut Cursor<'a>) -> Result<T, DecodeError>,
) -> impl Iterator<Item = Result<T, DecodeError>> {
    let mut cursor = Cursor::over(bytes);
    // Iterate over a range, so that the iterator's size hint gives callers an upper bound on the number of items.
    (0..bytes.len().div_ceil(item_bytes_min)).map_while(
        #[inline(always)]
        move |_| (cursor.left() > 0).then(|| read(&mut cursor).inspect_err(|_| cursor = Cursor::over(&[]))),
    )
}
