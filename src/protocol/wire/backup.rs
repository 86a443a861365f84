//! The messages of a backup, between the program that takes it and each node (`docs/design/backup.md`).
//!
//! A server reads them if it has the capability [`BACKUPS`](super::hello::BACKUPS). Its door refuses them with
//! [`ClientReply::Error`](super::client::ClientReply::Error).

use super::field::{List, Max, NoneIsZero, Optional, Plain};
use super::layout::{enums, messages, structs};
use super::peer::Place;
use crate::limits::backup::PAGE_KEYS_MAX;
use crate::limits::{KEY_BYTES_MAX, KEYSPACES_MAX, SECTORS_MAX};
use crate::types::{Fence, Key, WallMs};
use crate::version::Object;

/// The end of the name of a keyspace that a restore is filling. No other takes the action that restores a key.
pub const RESTORING: &str = ".restoring";

/// Names one try at a cut. It is random.
pub type CutId = u128;

/// What a node is asked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackupRequest {
    /// Reply with the time.
    Greet,
    /// Begin no strong request for this long, and reply when those in flight are decided.
    Hold { cut: CutId, ms: u32 },
    /// Pin the strong shards as they are now.
    Mark { cut: CutId },
    /// Report the shards that have not changed since the mark.
    Check { cut: CutId },
    /// End the hold.
    Release { cut: CutId },
    /// Send keys of a shard: of the pin if it is strong, and otherwise as they are now.
    Read { cut: CutId, place: Place, keys: Keys },
    /// Drop the pin. `taken` is the time of a backup that is now whole.
    End { cut: CutId, taken: Option<WallMs> },
}

/// The keys that a read asks for. Pages of collections come in a pass of their own, so that a restore writes a
/// collection's key before its pages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Keys {
    /// Those after this one in the order of the index, without pages.
    After(Option<Key>),
    /// The pages after this key.
    PagesAfter(Option<Key>),
    /// This one, whatever it is.
    Only(Key),
}

/// A node's reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BackupReply {
    /// To `Greet`: a lower bound on the cluster's time, or else this node's.
    Time(WallMs),
    /// To `Hold`, `Mark`, `Release` and `End`.
    Done,
    /// To `Check`.
    Unchanged(Vec<ShardCopy>),
    Page(Page),
    Refused(BackupRefusal),
}

/// A strong shard that a node owns.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShardCopy {
    pub place: Place,
    /// The hash root that it had from the mark to the check; `None` if the copy proves nothing.
    pub root: Option<u64>,
}

/// Consecutive keys of a shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    /// A strong shard leaves out its tombstones and the records of transactions.
    pub objects: Vec<(Key, Object)>,
    /// The sum of the hashes of all keys that the page covers, those that are left out too.
    pub sum: u64,
    /// The last key that was walked, unless that is the shard's last.
    pub last: Option<Key>,
    /// The fence that the node enforces.
    pub fence: Fence,
    /// The copy has every write that the node has acknowledged.
    pub vouches: bool,
}

/// Why a node does not do what it is asked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BackupRefusal {
    /// It takes part in too many backups.
    TooMany,
    /// It has no pin of this cut and shard: it has restarted, or has needed the room.
    Unpinned,
    /// Its table has other owners for the shard, or its copy is being rebuilt.
    NotServed,
    /// A value is damaged.
    Unreadable,
    /// Its disk or its queue of reads is overloaded.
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
