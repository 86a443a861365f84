//! Adds up what the nodes store: the size of each keyspace, and each node's disk.

use super::json::{json_silent, object};
use super::survey::{Replies, Roster, answered};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Health, KeyspaceId};
use gtstore_protocol::wire::StorageUse;
use gtstore_protocol::wire::client::ClusterStatus;
use serde_json::{Map, Value};

/// The size of one copy of a keyspace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Size {
    pub keys: u64,
    /// The bytes of its keys and values together.
    pub bytes: u64,
}

/// The members to ask: those that are not down, since the others would only cost a timeout.
pub fn roster(status: &ClusterStatus) -> Roster {
    let is_down = |node| status.nodes.iter().any(|row| row.node == node && row.health == Health::Down);
    Roster::presumed(status).only(|node| !is_down(node))
}

/// Estimates the size of one copy of a keyspace: the mean size of the reported sector copies, times the number of
/// sectors. It is exact if the copies are equal and all owners have replied, and `None` if no copy was reported.
pub fn size_of(table: &Table, keyspace: KeyspaceId, replies: &Replies<StorageUse>) -> Option<Size> {
    let parts =
        answered(replies).filter_map(|(_, it)| it.keyspaces.iter().find(|it| it.keyspace == keyspace));
    let (copies, keys, bytes) = parts.fold((0, 0, 0), |(copies, keys, bytes), part| {
        (copies + u128::from(part.sectors), keys + u128::from(part.keys), bytes + u128::from(part.bytes))
    });
    let whole =
        |sum: u128| u64::try_from((sum * table.sectors.len() as u128 + copies / 2).checked_div(copies)?).ok();
    Some(Size { keys: whole(keys)?, bytes: whole(bytes)? })
}

/// A keyspace's fields in JSON; null where they are not known.
pub fn json_size(size: Option<Size>) -> Map<String, Value> {
    object([("keys", size.map(|it| it.keys).into()), ("bytes", size.map(|it| it.bytes).into())])
}

/// A node's fields in JSON; null where they are not known.
pub fn json_disk(used: Option<&StorageUse>) -> Map<String, Value> {
    object([
        ("log_bytes", used.map(|it| it.log_bytes).into()),
        ("disk_free_bytes", used.and_then(|it| it.free_bytes).into()),
        ("disk_size_bytes", used.and_then(|it| it.size_bytes).into()),
    ])
}

/// The name and size of each keyspace.
pub fn json_keyspaces(table: &Table, replies: &Replies<StorageUse>) -> Value {
    let rows = table.keyspaces.iter().map(|(&id, keyspace)| {
        let mut row = object([("name", keyspace.name.as_str().into())]);
        row.extend(json_size(size_of(table, id, replies)));
        row
    });
    rows.collect()
}

/// The keyspaces, the disks, and the nodes that did not reply.
pub fn json_usage(table: &Table, replies: &Replies<StorageUse>) -> Map<String, Value> {
    let nodes = answered(replies).map(|(node, used)| {
        let mut row = object([("id", node.0.into())]);
        row.extend(json_disk(Some(used)));
        row
    });
    object([
        ("keyspaces", json_keyspaces(table, replies)),
        ("nodes", nodes.collect()),
        ("silent", json_silent(replies)),
    ])
}
