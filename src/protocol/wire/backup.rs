//! The messages of a backup, between the program that takes it and each node (`docs/design/backup.md`).
//!
//! A server understands them if it has the capability [`BACKUPS`](super::hello::BACKUPS). If the user lacks the right,
//! the reply is [`ClientReply::Error`](super::client::ClientReply::Error).

use super::field::{List, Max, NoneIsZero, Optional, Plain};
use super::layout::{enums, messages, structs};
use super::peer::Place;
use crate::limits::backup::PAGE_KEYS_MAX;
use crate::limits::{KEY_BYTES_MAX, KEYSPACES_MAX, SECTORS_MAX};
use crate::types::{Fence, Key, WallMs};
use crate::version::Object;

/// The suffix of the name of a keyspace that a restore is filling. Only such keyspaces accept `Action::Restore`.
pub const RESTORING: &str = ".restoring";

/// A random id for one attempt at a cut, which is a snapshot of all strong shards at one instant.
pub type CutId = u128;

/// A request from the backup program to a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackupRequest {
    /// Reply with the current time.
    Greet,
    /// Start no strong request for `ms` milliseconds, and reply once those in flight are decided.
    Hold { cut: CutId, ms: u32 },
    /// Pin the strong shards: keep their current state readable as a snapshot.
    Mark { cut: CutId },
    /// Report the shards that have not changed since the `Mark` request took the snapshot.
    Check { cut: CutId },
    /// End the `Hold`, so that strong requests start again.
    Release { cut: CutId },
    /// Send keys of a shard: from the pinned snapshot if the shard is strong, and otherwise as they are now.
    Read { cut: CutId, place: Place, keys: Keys },
    /// Drop the snapshot that the node has kept for this backup. If the backup is complete, `taken` is the time of the
    /// snapshot.
    End { cut: CutId, taken: Option<WallMs> },
}

/// The keys that a read asks for. The pages of Redis collections are read in a separate pass, so that a restore writes
/// a collection's key before its pages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Keys {
    /// The keys after the given one, in index order, leaving out the pages of collections.
    After(Option<Key>),
    /// Only the pages of collections, after the given key.
    PagesAfter(Option<Key>),
    /// Exactly this key, whether or not it is a page.
    Only(Key),
}

/// A node's reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackupReply {
    /// The reply to `Greet`: a lower bound on the cluster's time, or this node's clock if it does not know that time.
    Time(WallMs),
    /// The reply to `Hold`, `Mark`, `Release` and `End`.
    Done,
    /// The reply to `Check`.
    Unchanged(Vec<ShardCopy>),
    Page(Page),
    Refused(BackupRefusal),
}

/// A strong shard that a node owns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShardCopy {
    pub place: Place,
    /// The root of the shard's hash tree, if it stayed the same from the snapshot (`Mark`) until `Check`. `None` if the
    /// backup must not rely on this copy.
    pub root: Option<u64>,
}

/// Consecutive keys of a shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    /// The keys with their objects. A strong shard leaves out its tombstones and the records of transactions.
    pub objects: Vec<(Key, Object)>,
    /// The sum of the hashes of all keys in the page's range, including those left out of `objects`.
    pub sum: u64,
    /// The last key in the page's range; `None` if the page reaches the end of the shard.
    pub last: Option<Key>,
    /// The node's counter of tombstone removal rounds. Pages read under different values must not be merged, or deleted
    /// keys could return.
    pub fence: Fence,
    /// True if the node's copy has every write that the node has acknowledged, so that a missing key is really absent.
    pub vouches: bool,
}

/// Why a node refuses a backup request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackupRefusal {
    /// The node takes part in too many backups already.
    TooMany,
    /// The node has no snapshot of this shard for this backup: it has restarted, or has dropped the snapshot for space.
    Unpinned,
    /// The node's table has other owners for the shard, or its copy is being rebuilt.
    NotServed,
    /// A value is damaged.
    Unreadable,
    /// The node's disk or its queue of reads is overloaded.
    Busy,
}

type Name = Max<KEY_BYTES_MAX>;

messages! {
    BackupRequest {
        0xe1 => Greet,
        0xe2 => Hold { cut, ms },
        0xe3 => Mark { cut },
        0xe4 => Check { cut },
        0xe5 => Release { cut },
        0xe6 => Read { cut, place, keys },
        0xe7 => End { cut, taken: NoneIsZero },
    }
    BackupReply {
        0xe9 => Time(wall),
        0xea => Done,
        0xeb => Unchanged(copies: List<{ KEYSPACES_MAX * SECTORS_MAX }>),
        0xec => Page(page),
        0xed => Refused(why),
    }
}

structs! {
    ShardCopy { place, root }
    Page { objects: List<PAGE_KEYS_MAX, (Name, Plain)>, sum, last: Optional<Name>, fence, vouches }
}

enums! {
    Keys, "keys of a read" {
        1 => After(key: Optional<Name>), 2 => PagesAfter(key: Optional<Name>), 3 => Only(key: Name),
    }
    BackupRefusal, "backup refusal" { 1 => TooMany, 2 => Unpinned, 3 => NotServed, 4 => Unreadable, 5 => Busy }
}
