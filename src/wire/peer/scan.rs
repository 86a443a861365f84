//! Listing the keys of a keyspace page by page, from positions that fit the cursor of Redis' SCAN.

use crate::limits::{KEY_BYTES_MAX, SCAN_LOOKED_MAX};
use crate::types::{Key, KeyspaceId, SectorId};
use crate::wire::field::{List, Max};
use crate::wire::layout::structs;

/// A place in the order of all keys, which is the same on every node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Position {
    /// A key's sector.
    pub sector: SectorId,
    /// Its [tag](crate::ring::tag_of).
    pub tag: u32,
}

/// The request for one page.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scan {
    /// The keyspace.
    pub keyspace: KeyspaceId,
    /// Where the page begins.
    pub from: Position,
    /// The number of keys at which a node stops.
    pub count: u16,
    /// List values whose time is over, too. Their end may not have been accepted yet.
    pub with_expired: bool,
}

/// All keys from a position up to another. An empty page need not be the last.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyPage {
    /// In order.
    pub keys: Vec<ListedKey>,
    /// Where the next page begins; none behind the last.
    pub next: Option<Position>,
}

/// A key that has a value, or may have one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ListedKey {
    /// The key.
    pub key: Key,
    /// Otherwise only a read can tell: a transaction has locked it, or its copies differ.
    pub is_sure: bool,
}

structs! {
    Position { sector, tag }
    Scan { keyspace, from, count, with_expired }
    KeyPage { keys: List<SCAN_LOOKED_MAX>, next }
    ListedKey { key: Max<KEY_BYTES_MAX>, is_sure }
}

impl Position {
    /// The position as one number. The first is 0.
    #[must_use]
    pub fn cursor(self) -> u64 {
        u64::from(self.sector.0) << 32 | u64::from(self.tag)
    }

    /// The position with this number. One that is too high lies behind all keys.
    #[must_use]
    pub fn of_cursor(cursor: u64) -> Self {
        let sector = SectorId(u16::try_from(cursor >> 32).unwrap_or(u16::MAX));
        Self { sector, tag: u32::try_from(cursor & u64::from(u32::MAX)).unwrap_or(0) }
    }
}
