//! The revisions of keyspaces as bytes: a wrapper around the encoded table.
//!
//! ```text
//! | format u16 | the table without its draining keyspaces | revisions | draining keyspaces | CRC-32C |
//! ```
//! Only servers need revisions. Clients get the inner table, which every release of the library reads. A table without
//! revisions has no wrapper.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Field, List};
use super::layout::structs;
use crate::limits::{KEYSPACE_IDS_MAX, KEYSPACES_MAX, MANAGER_BODY_BYTES_MAX};
use crate::ring::{Keyspace, KeyspaceSettings, Revision, Table};
use crate::types::KeyspaceId;
use bytes::Bytes;

/// Far from the numbers of the table's own formats.
pub(super) const FORMAT: u16 = 256;

/// Ids are of two kinds, eventual and strong.
const REVISIONS_MAX: usize = 2 * KEYSPACE_IDS_MAX;

structs! {
    Revision { origin, epoch, was_unsynced }
}

/// The part of an encoded table that clients are sent.
#[must_use]
pub fn client_table(bytes: &Bytes) -> Bytes {
    inner(&mut Reader::new(bytes.clone())).unwrap_or_else(|_| bytes.clone())
}

/// Adds a table's revisions to the rest of its encoding.
pub(super) fn wrap(table: &Table, inner: Bytes) -> Bytes {
    if table.revisions.is_empty() {
        return inner;
    }
    let mut out = Writer::default();
    out.u16(FORMAT);
    out.bytes(&inner);
    let revisions: Vec<_> = table.revisions.iter().map(|(&id, &revision)| (id, revision)).collect();
    Field::<List<REVISIONS_MAX>>::write(&revisions, &mut out);
    Field::<List<KEYSPACES_MAX>>::write(&table.draining().collect::<Vec<_>>(), &mut out);
    let fields = out.into_bytes();
    [&fields[..], &crc32c::crc32c(&fields).to_le_bytes()].concat().into()
}

/// Reads a wrapper whose checksum has been verified and cut off. `decode` reads the inner table.
pub(super) fn unwrap(
    fields: Bytes,
    decode: fn(Bytes) -> Result<Table, DecodeError>,
) -> Result<Table, DecodeError> {
    let mut reader = Reader::new(fields);
    let mut table = decode(inner(&mut reader)?)?;
    let revisions: Vec<(KeyspaceId, Revision)> =
        Field::<List<REVISIONS_MAX>>::read(&mut reader, "revisions")?;
    let draining: Vec<(KeyspaceId, KeyspaceSettings)> =
        Field::<List<KEYSPACES_MAX>>::read(&mut reader, "draining")?;
    reader.finish()?;
    if revisions.is_empty()
        || !revisions.is_sorted_by(|a, b| a.0 < b.0)
        || !draining.is_sorted_by(|a, b| a.0 < b.0)
    {
        return Err(DecodeError::Invalid("revision order"));
    }
    table.revisions = revisions.into_iter().collect();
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
