//! Listing the keys of a keyspace page by page, from positions that fit the cursor of Redis' SCAN.

use crate::limits::{KEY_BYTES_MAX, SCAN_LOOKED_MAX, SECTORS_MAX};
use crate::types::{Dot, Key, KeyspaceId, SectorId};
use crate::wire::field::{List, Max};
use crate::wire::layout::structs;

/// A place in the order of all keys, which is the same on every node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Position {
    pub sector: SectorId,
    /// Its [tag](crate::ring::tag_of).
    pub tag: u32,
}

/// The request for one page.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Scan {
    pub keyspace: KeyspaceId,
    /// Where the page begins.
    pub from: Position,
    /// The number of keys at which a node stops.
    pub count: u16,
    /// List values whose time is over, too. Their end may not have been accepted yet.
    pub with_expired: bool,
}

/// The keys in one node's copies, from a position up to another.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CopyPage {
    /// In order.
    pub keys: Vec<KeyCopy>,
    /// Where the next page begins; none behind the last.
    pub next: Option<Position>,
    /// The sectors in which it may lack keys, ascending.
    pub doubted: Vec<SectorId>,
    /// By ascending sector, a digest of what the keys do not show: the dead keys that it has left out, and the term in
    /// which it has accepted the copy. A sector with neither has none.
    pub digests: Vec<(SectorId, u64)>,
}

/// One node's copy of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyCopy {
    pub key: Key,
    /// Its last write; none if only a read can tell whether it has a value.
    pub dot: Option<Dot>,
    /// It is neither deleted nor expired.
    pub is_live: bool,
}

structs! {
    Position { sector, tag }
    Scan { keyspace, from, count, with_expired }
    CopyPage { keys: List<SCAN_LOOKED_MAX>, next, doubted: List<SECTORS_MAX>, digests: List<SECTORS_MAX> }
    KeyCopy { key: Max<KEY_BYTES_MAX>, dot, is_live }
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
