//! The revisions of keyspaces as bytes: a wrapper around the encoded table.
//!
//! ```text
//! | format u16 | the table without its draining keyspaces | revisions | draining keyspaces | CRC-32C |
//! ```
//! Only servers need revisions. Clients get the inner table. A table without
//! revisions has no wrapper.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Ascending, Field, List};
use super::layout::structs;
use super::level;
use crate::limits::{KEYSPACE_IDS_MAX, KEYSPACES_MAX, MANAGER_BODY_BYTES_MAX};
use crate::ring::{Keyspace, Revision, Table};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The format number of the outer layer that adds the keyspaces' revisions to an encoded table. It is far above the
/// format numbers of the table itself, so that the two cannot collide.
pub(super) const FORMAT: u16 = 256;

/// The most revisions in a table: one for each possible id, eventual or strong.
const REVISIONS_MAX: usize = 2 * KEYSPACE_IDS_MAX;

structs! {
    Revision { origin, epoch, was_unsynced }
}

/// The part of an encoded table that clients are sent.
#[must_use]
pub fn client_table(bytes: &Bytes) -> Bytes {
    let revised = level::SERVERS.inner(bytes).unwrap_or_else(|| bytes.clone());
    inner(&mut Reader::new(revised.clone())).unwrap_or(revised)
}

/// Wraps an encoded table in an outer layer that records the renames, changes and deletions of keyspaces. A table
/// without any is returned as it is.
pub(super) fn wrap(table: &Table, inner: Bytes) -> Bytes {
    if table.revisions.is_empty() {
        return inner;
    }
    let mut out = Writer::default();
    out.u16(FORMAT);
    out.bytes(&inner);
    Field::<Ascending<REVISIONS_MAX>>::write(&table.revisions, &mut out);
    Field::<List<KEYSPACES_MAX>>::write(&table.draining().collect::<Vec<_>>(), &mut out);
    summed(out)
}

/// The written bytes, followed by their CRC-32C.
pub(super) fn summed(out: Writer) -> Bytes {
    let fields = out.into_bytes();
    [&fields[..], &crc32c::crc32c(&fields).to_le_bytes()].concat().into()
}

/// Decodes a table that is wrapped in the outer layer with the keyspaces' revisions. The layer's checksum must have
/// been verified and cut off. `decode` reads the table inside.
pub(super) fn unwrap(
    fields: Bytes,
    decode: fn(Bytes) -> Result<Table, DecodeError>,
) -> Result<Table, DecodeError> {
    let mut reader = Reader::new(fields);
    let mut table = decode(inner(&mut reader)?)?;
    table.revisions = Field::<Ascending<REVISIONS_MAX>>::read(&mut reader, "revisions")?;
    let draining: BTreeMap<_, _> = Field::<Ascending<KEYSPACES_MAX>>::read(&mut reader, "draining")?;
    reader.finish()?;
    if table.revisions.is_empty() {
        return Err(DecodeError::Invalid("revisions"));
    }
    for (id, settings) in draining {
        if !table.is_deleted(id) || Keyspace::check(Keyspace::DEFAULT, &settings, table.n).is_err() {
            return Err(DecodeError::Invalid("draining keyspace"));
        }
        table.keyspaces.insert(id, Keyspace { name: String::new(), settings });
    }
    Ok(table)
}

fn inner(reader: &mut Reader) -> Result<Bytes, DecodeError> {
    if reader.u16()? != FORMAT {
        return Err(DecodeError::Invalid("table format"));
    }
    reader.bytes("table", MANAGER_BODY_BYTES_MAX)
}
