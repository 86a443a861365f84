//! Encodes the changes between two tables, and applies them.

use super::field::{List, Plain, Trailing};
use super::layout::structs;
use super::level::table_level;
use super::table::{ClientAddrs, encode_table};
use crate::limits::{KEYSPACES_MAX, MEMBERS_MAX, SECTORS_MAX, STAGED_MAX};
use crate::ring::{Changes, Level, Table};
use bytes::Bytes;
use twox_hash::XxHash3_64;

/// Applies `changes` to `table` and encodes the result. Returns `None` if the epochs or the checksum show that
/// the changes were not made for this table.
#[must_use]
pub fn changed_table(table: &Table, changes: &Changes) -> Option<Bytes> {
    // Reject a delta with a deleted keyspace that is still kept, without a name. `encode_table` writes such keyspaces
    // apart from the others, so they would escape the decoder's checks.
    let has_nameless = changes.keyspaces.iter().any(|(_, keyspace)| keyspace.is_draining());
    if table.epoch < changes.since || table.epoch > changes.epoch || has_nameless {
        return None;
    }
    // Revisions and limits of keyspaces are encoded in an outer layer around the table. At protocol level 9 the
    // checksum then does not cover the table inside (see `table_sum`), so a delta cannot be verified, and the whole
    // table must be fetched.
    if table.level < Level::TEN && !(table.revisions.is_empty() && table.limits.is_empty()) {
        return None;
    }
    let bytes = encode_table(&changes.onto(table));
    (table_sum(&bytes) == changes.sum).then_some(bytes)
}

/// The checksum by which servers compare tables. At level 9 it is the CRC that the bytes end with.
///
/// From protocol level 10 on it is a hash of all bytes. The final CRC is not enough if the table is wrapped in an outer
/// layer: the inner table ends with its own CRC, which cancels the inner bytes out of the outer CRC.
#[must_use]
pub fn table_sum(bytes: &Bytes) -> u32 {
    if table_level(bytes) >= Level::TEN {
        return (XxHash3_64::oneshot(bytes) >> 32) as u32;
    }
    bytes.last_chunk().map_or(0, |sum| u32::from_le_bytes(*sum))
}

// Keyspaces and sectors are checked against the cluster's N when the resulting table is decoded.
structs! {
    Changes {
        since, epoch, sum, next_node, members: List<MEMBERS_MAX>, client_addrs: ClientAddrs,
        keyspaces: List<KEYSPACES_MAX>, sectors: List<SECTORS_MAX>, staged: List<STAGED_MAX>,
        leaders: Trailing<Plain>,
    }
}
