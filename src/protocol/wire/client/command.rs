//! Commands for the keys of strong keyspaces, and their effects. [`v1`](super::v1) says how they travel.

use super::bundle::BundledPut;
use crate::limits::bundle::BUNDLE_PUTS_MAX;
use crate::limits::{COMMAND_BYTES_MAX, LARGE_COMMAND_BYTES_MAX, VALUE_BYTES_MAX};
use crate::types::{KeyspaceId, WallMs};
use crate::wire::codec::DecodeError;
use crate::wire::field::{List, Max, decode, encode};
use crate::wire::layout::{enums, structs};
use bytes::Bytes;
use std::fmt;

/// An atomic operation on one key of a strong keyspace.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Command {
    /// What must be true of the key.
    pub condition: Condition,
    /// What is done if the condition holds.
    pub action: Action,
}

/// What a [`Command`] requires of its key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Condition {
    /// No condition: the action always runs.
    Always,
    /// The key has no value.
    Absent,
    /// The key has a value.
    Exists,
    /// The key has this version. A key without a value has version 0.
    Version(u64),
    /// The key has this value.
    Value(Bytes),
}

/// What a [`Command`] does to its key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Action {
    /// Stores a value, with the call's TTL if it has one.
    Put(Bytes),
    /// Removes the value.
    Delete,
    /// Adds to a decimal 64-bit integer. A missing key counts as 0. The call's TTL applies only if the key was missing.
    Add(i64),
    /// Appends bytes. A missing key counts as empty. The call's TTL applies only if the key was missing.
    Append(Bytes),
    /// Makes the value expire after this many milliseconds. The version does not change.
    Expire(u64),
    /// Removes the value's TTL. The version does not change.
    Persist,
    /// Reads the remaining TTL, and changes nothing.
    Ttl,
    /// Runs Redis commands. Only the Redis port of a node sends it.
    #[doc(hidden)]
    Redis {
        /// The encoded commands: a batch if they are sent to a reserved address, and otherwise a single-key action.
        batch: Bytes,
        /// Whether the commands may write.
        writes: bool,
        /// Whether the commands may need more disk space.
        grows: bool,
    },
    /// Starts or renews the lease of a lock. The lease runs on a monotonic clock, so a wrong wall clock cannot shorten
    /// or extend it. If the key has a value, its version does not change.
    #[doc(hidden)]
    Lease {
        /// The value to store if the key is missing. It is empty in a renewal.
        holder: Bytes,
        /// The length of the lease in milliseconds.
        ms: u32,
    },
    /// Stores a value from a backup, with the call's TTL if it has one. The key may be an internal one that holds a
    /// B-tree page of a Redis collection.
    #[doc(hidden)]
    Restore {
        /// The code of the Redis collection's type, or 0 for a string.
        kind: u8,
        /// The bytes as they were stored.
        value: Bytes,
        /// The value's version in the backup, or 0 for an internal page of a collection. The command ends as `Unmet`
        /// unless the key's new version would be higher.
        version: u64,
    },
    /// Reads or writes a key for a mirror, which is the process that keeps a standby copy of a keyspace. It needs
    /// protocol level 11. An eventual keyspace accepts it too, if it stores a string.
    #[doc(hidden)]
    Mirror {
        /// The expected id of the call's keyspace. The command is refused if the keyspace has another id.
        keyspace: KeyspaceId,
        /// The deadline for a write, in the cluster's time. With `None` the command only reads.
        until: Option<WallMs>,
        /// Whether the command may need more disk space.
        grows: bool,
        /// The encoded operation.
        order: Bytes,
    },
    /// Stores the values of many keys, each by itself. It needs protocol level 11, and an eventual keyspace accepts it
    /// too. The call's key is that of the first put.
    #[doc(hidden)]
    Bundle {
        /// W for these puts; 0 for the keyspace's setting.
        quorum: u8,
        /// The puts. Their keys differ, and only those with the owners of the first are sure to be tried.
        puts: Vec<BundledPut>,
    },
}

/// The result of a [`Command`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Effect {
    /// Whether the command was applied, or why it was not.
    pub status: Status,
    /// The key's version afterwards; 0 if it has no value. Each new value has a higher one, even after a delete.
    pub version: u64,
    /// If the command was applied: the sum for [`Action::Add`], the length for [`Action::Append`], and for
    /// [`Action::Ttl`] the remaining milliseconds, or -1 without a TTL. Otherwise 0.
    pub number: i64,
}

/// Whether a [`Command`] was applied, or why it was not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Status {
    /// The command was applied.
    Applied,
    /// The condition does not hold.
    Unmet,
    /// The action needs a value, and the key has none.
    Missing,
    /// The value is not a decimal 64-bit integer.
    NotANumber,
    /// The sum does not fit in 64 bits.
    Overflow,
    /// The value would be over the limit.
    TooLarge,
    /// The key holds a Redis hash, list, set, sorted set or stream.
    WrongKind,
    /// Redis commands would add data to a keyspace that has reached its size cap.
    #[doc(hidden)]
    Full,
}

structs! {
    Command { condition, action }
    Effect { status, version, number }
}

enums! {
    Condition, "condition" {
        0 => Always, 1 => Absent, 2 => Exists, 3 => Version(version), 4 => Value(value: Max<VALUE_BYTES_MAX>),
    }
    Action, "action" {
        0 => Put(value: Max<VALUE_BYTES_MAX>),
        1 => Delete,
        2 => Add(by),
        3 => Append(suffix: Max<VALUE_BYTES_MAX>),
        4 => Expire(ttl_ms),
        5 => Persist,
        6 => Ttl,
        7 => Redis { batch: Max<LARGE_COMMAND_BYTES_MAX>, writes, grows },
        8 => Lease { holder: Max<VALUE_BYTES_MAX>, ms },
        9 => Restore { kind, value: Max<LARGE_COMMAND_BYTES_MAX>, version },
        10 => Mirror { keyspace, until, grows, order: Max<LARGE_COMMAND_BYTES_MAX> },
        11 => Bundle { quorum, puts: List<BUNDLE_PUTS_MAX> },
    }
    Status, "status" {
        0 => Applied, 1 => Unmet, 2 => Missing, 3 => NotANumber, 4 => Overflow, 5 => TooLarge, 6 => WrongKind,
        7 => Full,
    }
}

impl Command {
    /// A command that takes `action` if `condition` holds.
    #[inline]
    #[must_use]
    pub fn new(condition: Condition, action: Action) -> Self {
        Self { condition, action }
    }

    /// The encoded command, which is sent as the value of a put.
    #[doc(hidden)]
    #[must_use]
    pub fn encoded(&self) -> Bytes {
        encode(self)
    }

    /// Whether the command never changes its key.
    #[inline]
    #[doc(hidden)]
    pub fn is_read(&self) -> bool {
        self.action.is_read()
    }

    /// The size cap, in bytes, for this encoded command. The Redis, restore and mirror actions get a larger cap: Redis
    /// commands carry their key and options beside the value, and a page carries the name of its element.
    #[inline]
    #[doc(hidden)]
    pub fn bytes_max(encoded: &[u8]) -> usize {
        if matches!(encoded, [0, 7 | 9 | 10, ..]) { LARGE_COMMAND_BYTES_MAX } else { COMMAND_BYTES_MAX }
    }

    /// Whether this encoded command is an [`Action::Redis`].
    #[doc(hidden)]
    pub fn is_redis(encoded: &[u8]) -> bool {
        matches!(encoded, [0, 7, ..])
    }

    /// Whether this encoded command is an [`Action::Mirror`].
    #[inline]
    #[doc(hidden)]
    pub fn is_mirror(encoded: &[u8]) -> bool {
        matches!(encoded, [0, 10, ..])
    }

    /// Whether this encoded command is an [`Action::Bundle`].
    #[inline]
    #[doc(hidden)]
    pub fn is_bundle(encoded: &[u8]) -> bool {
        matches!(encoded, [0, 11, ..])
    }

    #[doc(hidden)]
    pub fn decode(value: Bytes) -> Result<Self, DecodeError> {
        decode(value)
    }
}

impl Action {
    /// Whether the action needs more disk space.
    #[inline]
    #[doc(hidden)]
    pub fn adds_value(&self) -> bool {
        match self {
            Action::Put(_) | Action::Add(_) | Action::Append(_) | Action::Restore { .. } => true,
            Action::Bundle { .. } => true,
            Action::Redis { grows, .. } | Action::Mirror { grows, .. } => *grows,
            // A renewal has an empty `holder`, and must succeed even when the disk is nearly full.
            Action::Lease { holder, .. } => !holder.is_empty(),
            Action::Delete | Action::Expire(_) | Action::Persist | Action::Ttl => false,
        }
    }

    /// Whether the action never changes its key.
    #[inline]
    #[doc(hidden)]
    pub fn is_read(&self) -> bool {
        match self {
            Action::Ttl => true,
            Action::Redis { writes, .. } => !writes,
            Action::Mirror { until, .. } => until.is_none(),
            Action::Bundle { .. } => false,
            Action::Put(_) | Action::Add(_) | Action::Append(_) | Action::Lease { .. } => false,
            Action::Delete | Action::Expire(_) | Action::Persist | Action::Restore { .. } => false,
        }
    }

    /// Whether the action may set a TTL even if its call has none.
    #[inline]
    #[doc(hidden)]
    pub fn sets_lifetime(&self) -> bool {
        match self {
            Action::Expire(_) => true,
            Action::Redis { writes, .. } => *writes,
            Action::Mirror { until, .. } => until.is_some(),
            Action::Bundle { puts, .. } => puts.iter().any(|put| put.ttl_ms.is_some()),
            Action::Put(_) | Action::Add(_) | Action::Append(_) | Action::Lease { .. } => false,
            Action::Delete | Action::Persist | Action::Ttl | Action::Restore { .. } => false,
        }
    }
}

impl Effect {
    /// Creates an effect. The other crates of GTStore need this, because the struct is non-exhaustive.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn new(status: Status, version: u64, number: i64) -> Self {
        Self { status, version, number }
    }

    /// The result that a key remembers, for retries, when a command was refused because a prepared transaction had
    /// locked the key. The client gets [`Held`](super::Rejection::Held) instead.
    #[doc(hidden)]
    pub const HELD: Self = Self { status: Status::Unmet, version: 0, number: -1 };
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Status::Applied => "applied",
            Status::Unmet => "the condition does not hold",
            Status::Missing => "the key does not exist",
            Status::NotANumber => "the value is not a decimal 64-bit integer",
            Status::Overflow => "the sum does not fit in a signed 64-bit integer",
            Status::WrongKind => "the key holds a Redis hash, list, set, sorted set or stream",
            Status::Full => return super::Rejection::KeyspaceFull.fmt(f),
            Status::TooLarge => {
                return write!(f, "the value would be over the limit of {VALUE_BYTES_MAX} bytes");
            }
        })
    }
}
