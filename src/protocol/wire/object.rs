//! Objects and contexts as bytes: the same on the wire and in the log.

use super::codec::{Cursor, DecodeError, Reader, Writer};
use super::field::Field;
use super::layout::structs;
use crate::limits::{ACTORS_MAX, KEY_BYTES_MAX, SIBLINGS_DECODED_MAX, STORED_VALUE_BYTES_MAX};
use crate::types::{Actor, Dot, Incarnation, NodeId, Stamp, WallMs};
use crate::version::{Content, Context, Few, Object, ObjectRef, Sibling, SiblingRef, VersionVector};
use bytes::BufMut;
use std::ops::Deref;

const ENTRY_BYTES: usize = 16;
const SIBLING_BYTES_MIN: usize = 16 + 8 + 1;

/// The highest sequence number of a write id (dot) that a decoder accepts. It leaves room to issue a higher one than
/// any that was accepted.
const SEQ_MAX: u64 = u64::MAX / 2;

/// The first byte of the log record of a merge.
pub const MERGE: u8 = 1;

/// The flag of a sibling that has a value.
pub const HAS_VALUE: u8 = 1;
/// The flag of a sibling that has an expiry.
pub const HAS_EXPIRY: u8 = 2;

/// A dot: node, incarnation, sequence.
#[inline]
pub(super) fn dot_bytes(dot: Dot) -> [u8; 16] {
    let mut bytes = [0; 16];
    let mut fields = bytes.as_mut_slice();
    fields.put_u32_le(dot.actor.node.0);
    fields.put_u32_le(dot.actor.incarnation.0);
    fields.put_u64_le(dot.seq);
    bytes
}

/// Reads a dot.
#[inline(always)]
pub fn decode_dot(reader: &mut Reader<impl Deref<Target = [u8]>>) -> Result<Dot, DecodeError> {
    let [a, b, c, d, e, f, g, h, seq @ ..] = reader.fixed::<16>()?;
    let (node, incarnation) = (u32::from_le_bytes([a, b, c, d]), u32::from_le_bytes([e, f, g, h]));
    let actor = Actor { node: NodeId(node), incarnation: Incarnation(incarnation) };
    Ok(Dot { actor, seq: u64::from_le_bytes(seq) })
}

/// Reads a version vector.
#[inline(always)]
pub fn decode_vector(reader: &mut Reader<impl Deref<Target = [u8]>>) -> Result<VersionVector, DecodeError> {
    let count = reader.count("version vector", ACTORS_MAX, ENTRY_BYTES)?;
    // Reject a sequence number of 0. Digests use an all-zero write id to separate the version vector from the siblings,
    // so no real write may have it.
    let entry = || decode_dot(reader).ok().filter(is_issuable).map(|dot| (dot.actor, dot.seq));
    let vector =
        VersionVector::from_sorted(count, entry).ok_or(DecodeError::Invalid("version vector entry"))?;
    // Entries must be strictly ascending, so that each vector has one encoding.
    if !vector.entries().is_sorted_by(|one, next| one.0 < next.0) {
        return Err(DecodeError::Invalid("version vector order"));
    }
    Ok(vector)
}

#[inline]
fn is_issuable(dot: &Dot) -> bool {
    (1..=SEQ_MAX).contains(&dot.seq)
}

#[inline]
pub(super) fn read_context(reader: &mut Reader<impl Deref<Target = [u8]>>) -> Result<Context, DecodeError> {
    let (key_mark, stamp) = (reader.u32()?, Stamp(reader.u64()?));
    let vector = decode_vector(reader)?;
    let own = if reader.bool("own write")? { Some(decode_dot(reader)?) } else { None };
    if own.is_some_and(|dot| !is_issuable(&dot)) {
        return Err(DecodeError::Invalid("own write"));
    }
    Ok(Context { vector, own, stamp, key_mark })
}

/// Appends a sibling's metadata, which is everything that precedes its value.
#[inline(always)]
fn encode_sibling_head(sibling: &SiblingRef<'_>, out: &mut Writer) {
    let expiry = if sibling.expiry.is_some() { HAS_EXPIRY } else { 0 };
    // Build the fixed-size fields on the stack and append them in one step. This is a hot path, since every put encodes
    // a sibling.
    let mut head = [0; SIBLING_BYTES_MIN];
    let mut fields = head.as_mut_slice();
    fields.put_slice(&dot_bytes(sibling.dot));
    fields.put_u64_le(sibling.stamp.0);
    fields.put_u8(expiry | if sibling.content.is_some() { HAS_VALUE } else { 0 });
    out.raw(&head);
    if let Some(at) = sibling.expiry {
        out.u64(at.0);
    }
}

/// Reads one sibling with its value.
#[inline]
pub fn decode_sibling(reader: &mut Reader) -> Result<Sibling, DecodeError> {
    let head = decode_sibling_head(reader)?;
    let value = if head.content { Some(reader.bytes("value", STORED_VALUE_BYTES_MAX)?) } else { None };
    Ok(head.with(value.map_or(Content::Tombstone, Content::Value)))
}

/// Reads a sibling, and borrows its value.
#[inline(always)]
pub fn read_sibling<'a>(cursor: &mut Cursor<'a>) -> Result<SiblingRef<'a>, DecodeError> {
    let head = decode_sibling_head(cursor)?;
    Ok(head.with(if head.content { Some(cursor.slice("value", STORED_VALUE_BYTES_MAX)?) } else { None }))
}

/// Reads a sibling's metadata, which precedes its value. The result's `content` is true if a value follows.
#[inline(always)]
fn decode_sibling_head(reader: &mut Reader<impl Deref<Target = [u8]>>) -> Result<Sibling<bool>, DecodeError> {
    let dot = decode_dot(reader)?;
    if !is_issuable(&dot) {
        return Err(DecodeError::Invalid("dot"));
    }
    let stamp = Stamp(reader.u64()?);
    let flags = reader.u8()?;
    if flags & !(HAS_VALUE | HAS_EXPIRY) != 0 {
        return Err(DecodeError::Invalid("sibling flags"));
    }
    let expiry = if flags & HAS_EXPIRY == 0 { None } else { Some(WallMs(reader.u64()?)) };
    Ok(Sibling { dot, stamp, expiry, content: flags & HAS_VALUE != 0 })
}

/// Appends the body of the log record of a merge. Existing siblings that are kept are listed by their dots, and new
/// ones are written in full.
#[inline(always)]
pub fn encode_merge<'a>(
    key: &[u8],
    context: &VersionVector,
    kept: impl Iterator<Item = Dot> + Clone,
    added: impl Iterator<Item = SiblingRef<'a>> + Clone,
    out: &mut Writer,
) {
    out.u8(MERGE);
    out.bytes(key);
    context.write(out);
    out.count(kept.clone().count());
    kept.for_each(|dot| dot.write(out));
    out.count(added.clone().count());
    for sibling in added {
        encode_sibling_head(&sibling, out);
        sibling.content.into_iter().for_each(|value| out.bytes(value));
    }
}

/// Reads the start of a log record that merges an object, and returns the object's key.
#[inline(always)]
pub(super) fn merged_key<'a>(cursor: &mut Cursor<'a>) -> Result<&'a [u8], DecodeError> {
    match cursor.u8()? {
        MERGE => cursor.slice("key", KEY_BYTES_MAX),
        other => Err(DecodeError::UnknownKind(other)),
    }
}

/// Reads the object from a log record that merges it. The record must carry all siblings in full, and not refer to
/// stored ones by id.
#[inline(always)]
pub(super) fn decode_merged(body: &[u8]) -> Result<ObjectRef<'_>, DecodeError> {
    let mut cursor = Cursor::over(body);
    merged_key(&mut cursor)?;
    let context = decode_vector(&mut cursor)?;
    cursor.count("kept dots", 0, 0)?;
    let siblings = match cursor.count("siblings", SIBLINGS_DECODED_MAX, SIBLING_BYTES_MIN)? {
        1 => Few::inline([read_sibling(&mut cursor)?]),
        count => (0..count).map(|_| read_sibling(&mut cursor)).collect::<Result<_, _>>()?,
    };
    cursor.finish()?;
    let is_covered = siblings.iter().all(|sibling| context.covers(sibling.dot));
    if !is_covered || !siblings.is_sorted_by(|one, next| one.dot < next.dot) {
        return Err(DecodeError::Invalid("siblings"));
    }
    Ok(Object::from_sorted(context, siblings))
}

structs! { Actor { node, incarnation } }

impl Field for Dot {
    const BYTES_MIN: usize = ENTRY_BYTES;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.raw(&dot_bytes(*self));
    }

    #[inline]
    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        decode_dot(reader)
    }
}

impl Field for VersionVector {
    const BYTES_MIN: usize = 4;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.count(self.entries().len());
        for &(actor, seq) in self.entries() {
            Dot { actor, seq }.write(out);
        }
    }

    #[inline]
    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        decode_vector(reader)
    }
}

impl Field for Context {
    const BYTES_MIN: usize = 4 + 8 + 4 + 1;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.u32(self.key_mark);
        out.u64(self.stamp.0);
        self.vector.write(out);
        out.bool(self.own.is_some());
        self.own.into_iter().for_each(|dot| dot.write(out));
    }

    #[inline]
    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        read_context(reader)
    }
}

/// An object is encoded as its version vector, followed by its siblings in the order of their write ids. Decoded values
/// are slices of the message, not copies.
impl Field for Object {
    const BYTES_MIN: usize = 4 + 4;

    fn write(&self, out: &mut Writer) {
        self.context().write(out);
        out.count(self.siblings().len());
        for sibling in self.siblings() {
            encode_sibling_head(&sibling.borrowed(), out);
            if let Content::Value(value) = &sibling.content {
                out.value(value);
            }
        }
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        let context = decode_vector(reader)?;
        let count = reader.count("siblings", SIBLINGS_DECODED_MAX, SIBLING_BYTES_MIN)?;
        let mut siblings = Few::default();
        for _ in 0..count {
            siblings.push(decode_sibling(reader)?);
        }
        if !siblings.is_sorted_by(|a: &Sibling, b| a.dot < b.dot) {
            return Err(DecodeError::Invalid("sibling order"));
        }
        Ok(Object::from_parts(context, siblings))
    }
}
