//! Asking a node for the names of the keys that have changed in its copies (`docs/design/watch.md`).

use crate::limits::KEY_BYTES_MAX;
use crate::limits::watch::NAMES_MAX;
use crate::types::{Incarnation, Key, KeyspaceId, SectorId};
use crate::wire::field::{List, Max, Optional};
use crate::wire::layout::{enums, structs};
use crate::wire::watch::Watched;

/// A point in one node's sequence of changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Bookmark {
    pub life: Incarnation,
    /// The number of the next entry in the node's ring buffer of changed keys.
    pub number: u64,
    /// A durable log position. The records of all later changes come after it.
    pub log: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Poll {
    pub keyspace: KeyspaceId,
    pub keys: Watched,
    pub since: Since,
    /// How long the node may wait for a change before it replies, in milliseconds.
    pub wait_ms: u32,
}

/// The changes that a poll asks for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Since {
    /// Report no changes. The poll only asks for the node's current position in its sequence of changes.
    Now,
    /// All changes that the node has ever had.
    Start,
    Bookmark(Bookmark),
    /// The remaining changes of an index scan that an earlier reply began.
    Walk(Walk),
}

/// The state of a scan of a node's index, for changes that are no longer in its ring buffer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Walk {
    /// The scan reports the keys that have a record at or after this log position.
    pub log: u64,
    pub sector: SectorId,
    /// Which of a shard's two passes the scan is in: false for the stored keys, and true for the keys whose latest
    /// record has no value.
    pub is_valueless: bool,
    pub after: Option<Key>,
    /// The node's position in its sequence of changes when the scan began. Polling continues from there after the scan.
    pub then: Bookmark,
}

/// The reply to a poll.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Names {
    /// A page of changed keys. A key may be listed several times.
    Page { keys: Vec<Key>, next: Since, has_more: bool },
    /// The node cannot tell what has changed.
    Gap,
    /// Ask again later.
    Busy,
}

structs! {
    Bookmark { life, number, log }
    Poll { keyspace, keys, since, wait_ms }
    Walk { log, sector, is_valueless, after: Optional<Max<KEY_BYTES_MAX>>, then }
}

enums! {
    Since, "start of a poll" { 1 => Now, 2 => Start, 3 => Bookmark(bookmark), 4 => Walk(walk) }
    Names, "names" { 1 => Page { keys: List<NAMES_MAX, Max<KEY_BYTES_MAX>>, next, has_more }, 2 => Gap, 3 => Busy }
}
