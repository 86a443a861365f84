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
    /// The number of the next name in the node's ring.
    pub number: u64,
    /// A durable log position. The records of all later changes lie behind it.
    pub log: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Poll {
    pub keyspace: KeyspaceId,
    pub keys: Watched,
    pub since: Since,
    /// How long to wait for a name.
    pub wait_ms: u32,
}

/// The changes that a poll asks for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Since {
    /// None: it wants a bookmark.
    Now,
    /// All that the node has ever had.
    Start,
    Bookmark(Bookmark),
    /// The rest of a walk.
    Walk(Walk),
}

/// A search of a node's index for changes that its ring no longer has.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Walk {
    /// It names the keys that have a record at or behind this log position.
    pub log: u64,
    pub sector: SectorId,
    /// Each shard's stored keys come first, and then those whose latest record has no value.
    pub is_valueless: bool,
    pub after: Option<Key>,
    /// Where the ring was when it began.
    pub then: Bookmark,
}

/// The reply to a poll.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Names {
    /// A key may be in it several times.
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
