//! The encoding of keyspace limits: a wrapper around the encoded table, which in turn is inside the wrapper of the
//! [revisions](super::revisions).
//!
//! ```text
//! | format u16 | the table | limits | CRC-32C |
//! ```
//! A table in which all keyspaces have the defaults has no wrapper. Clients of earlier releases get the inner table.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Ascending, Field};
use super::layout::{enums, structs};
use super::revisions::summed;
use super::table::checked;
use crate::limits::{KEYSPACES_MAX, MANAGER_BODY_BYTES_MAX};
use crate::ring::{KeyspaceLimits, Table, WhenFull};
use bytes::Bytes;

const FORMAT: u16 = 257;

structs! {
    KeyspaceLimits { bytes_max, when_full, value_bytes_max }
}

enums! {
    WhenFull, "policy of a full keyspace" { 1 => Refuse, 2 => Evict }
}

/// Wraps an encoded table in an outer layer that holds the keyspaces' limits. A table without limits is returned as it
/// is.
pub(super) fn wrap(table: &Table, inner: Bytes) -> Bytes {
    if table.limits.is_empty() {
        return inner;
    }
    let mut out = Writer::default();
    out.u16(FORMAT);
    out.bytes(&inner);
    Field::<Ascending<KEYSPACES_MAX>>::write(&table.limits, &mut out);
    summed(out)
}

/// Decodes a table that may be wrapped in the outer layer with the keyspaces' limits. `decode` reads the table inside.
pub(super) fn unwrap(
    bytes: Bytes,
    decode: fn(Bytes) -> Result<Table, DecodeError>,
) -> Result<Table, DecodeError> {
    let Some((inner, mut reader)) = open(&bytes)? else { return decode(bytes) };
    let mut table = decode(inner)?;
    table.limits = Field::<Ascending<KEYSPACES_MAX>>::read(&mut reader, "limits")?;
    reader.finish()?;
    let is_valid = |(&id, &limits): (_, &KeyspaceLimits)| {
        table.keyspaces.contains_key(&id) && limits != KeyspaceLimits::DEFAULT && limits.check(id).is_ok()
    };
    if table.limits.is_empty() || !table.limits.iter().all(is_valid) {
        return Err(DecodeError::Invalid("limits"));
    }
    Ok(table)
}

/// The encoded table inside a limits wrapper; `None` if the bytes are not such a wrapper.
pub(super) fn inner(bytes: &Bytes) -> Option<Bytes> {
    open(bytes).ok()?.map(|(inner, _)| inner)
}

/// Opens a limits wrapper: returns the inner table and a reader positioned at the limits. `None` if there is no
/// wrapper.
fn open(bytes: &Bytes) -> Result<Option<(Bytes, Reader)>, DecodeError> {
    if !bytes.starts_with(&FORMAT.to_le_bytes()) {
        return Ok(None);
    }
    let mut reader = Reader::new(checked(bytes)?);
    reader.u16()?;
    Ok(Some((reader.bytes("table", MANAGER_BODY_BYTES_MAX)?, reader)))
}
