//! What a node stores: the part of its report that `status`, `keyspace list` and `/metrics` show.

use super::field::List;
use super::layout::structs;
use crate::limits::KEYSPACES_MAX;
use crate::types::KeyspaceId;

/// A node's disk, and its copies of each keyspace.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StorageUse {
    /// The size of the node's log in bytes, garbage included.
    pub log_bytes: u64,
    /// The bytes that the node can still write; `None` if the disk has no size.
    pub free_bytes: Option<u64>,
    /// The size of the disk or of the node's quota.
    pub size_bytes: Option<u64>,
    /// The usage of each keyspace, in id order.
    pub keyspaces: Vec<KeyspaceUse>,
}

/// The sums over a node's complete copies of one keyspace. An expired key counts until it is removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct KeyspaceUse {
    /// The keyspace.
    pub keyspace: KeyspaceId,
    /// The number of sectors of which the node has a complete copy.
    pub sectors: u32,
    /// Keys that have a value.
    pub keys: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
}

structs! {
    StorageUse { log_bytes, free_bytes, size_bytes, keyspaces: List<KEYSPACES_MAX> }
    KeyspaceUse { keyspace, sectors, keys, bytes }
}
