//! Commands for the keys of strong keyspaces, and their effects. [`v1`](super::v1) says how they travel.

use crate::limits::{COMMAND_BYTES_MAX, LARGE_COMMAND_BYTES_MAX, VALUE_BYTES_MAX};
use crate::wire::codec::DecodeError;
use crate::wire::field::{Max, decode, encode};
use crate::wire::layout::{enums, structs};
use bytes::Bytes;
use std::fmt;

/// An atomic operation on one key of a strong keyspace.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Command {
    /// What must be true of the key.
    pub condition: Condition,
    /// What is done if it is.
    pub action: Action,
}

/// What a [`Command`] requires of its key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Condition {
    /// Nothing.
    Always,
    /// It has no value.
    Absent,
    /// It has a value.
    Exists,
    /// It has this version. A key without a value has version 0.
    Version(u64),
    /// It has this value.
    Value(Bytes),
}

/// What a [`Command`] does to its key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Action {
    /// Stores a value, with the call's lifetime or with none.
    Put(Bytes),
    /// Removes the value.
    Delete,
    /// Adds to a decimal 64-bit integer. A missing key counts as 0, and only such a key gets the call's lifetime.
    Add(i64),
    /// Appends bytes. A missing key counts as empty, and only such a key gets the call's lifetime.
    Append(Bytes),
    /// Ends the value after this many milliseconds. The version stays.
    Expire(u64),
    /// Removes the value's lifetime. The version stays.
    Persist,
    /// Reads the remaining lifetime, and changes nothing.
    Ttl,
    /// Runs Redis commands. Only the Redis port of a node sends it.
    #[doc(hidden)]
    Redis {
        /// An encoded batch of Redis commands.
        batch: Bytes,
        /// It may change the key.
        writes: bool,
        /// It may need room on the disk.
        grows: bool,
    },
    /// Starts or renews the lease of a lock. No wall clock ends or prolongs it. The version of a present value stays.
    #[doc(hidden)]
    Lease {
        /// The value that a missing key gets.
        holder: Bytes,
        /// Its length in milliseconds.
        ms: u32,
    },
    /// Stores a value of a backup, with the call's TTL or with none. Its key may be that of a page.
    #[doc(hidden)]
    Restore {
        /// The number of a Redis collection's kind, or 0.
        kind: u8,
        /// The bytes as they were stored.
        value: Bytes,
        /// The version that it had, or 0 for a page. The command is unmet unless the new one is higher.
        version: u64,
    },
}

/// The result of a [`Command`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Effect {
    /// Whether it was applied.
    pub status: Status,
    /// The key's version afterwards; 0 if it has no value. Each new value has a higher one, even after a delete.
    pub version: u64,
    /// If it was applied: the sum for [`Action::Add`], the length for [`Action::Append`], and for [`Action::Ttl`] the
    /// remaining milliseconds, or -1 without a lifetime. Otherwise 0.
    pub number: i64,
}

/// Whether a [`Command`] was applied, or why it was not.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Status {
    /// It was applied.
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
    /// Redis commands would add data to a keyspace that is at its bound.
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

    /// The value of the put that carries it.
    #[doc(hidden)]
    #[must_use]
    pub fn encoded(&self) -> Bytes {
        encode(self)
    }

    /// Whether it never changes its key.
    #[inline]
    #[doc(hidden)]
    pub fn is_read(&self) -> bool {
        self.action.is_read()
    }

    /// The cap on a command that is encoded like this. Redis commands bring their key and options beside the value,
    /// and a page has the name of its element.
    #[inline]
    #[doc(hidden)]
    pub fn bytes_max(encoded: &[u8]) -> usize {
        if matches!(encoded, [0, 7 | 9, ..]) { LARGE_COMMAND_BYTES_MAX } else { COMMAND_BYTES_MAX }
    }

    /// Whether a command that is encoded like this runs Redis commands.
    #[doc(hidden)]
    pub fn is_redis(encoded: &[u8]) -> bool {
        matches!(encoded, [0, 7, ..])
    }

    #[doc(hidden)]
    pub fn decode(value: Bytes) -> Result<Self, DecodeError> {
        decode(value)
    }
}

impl Action {
    /// Whether it needs room on the disk.
    #[inline]
    #[doc(hidden)]
    pub fn adds_value(&self) -> bool {
        match self {
            Action::Put(_) | Action::Add(_) | Action::Append(_) | Action::Restore { .. } => true,
            Action::Redis { grows, .. } => *grows,
            // A renewal names no holder, and must go on when the disk is nearly full.
            Action::Lease { holder, .. } => !holder.is_empty(),
            Action::Delete | Action::Expire(_) | Action::Persist | Action::Ttl => false,
        }
    }

    /// Whether it never changes its key.
    #[inline]
    #[doc(hidden)]
    pub fn is_read(&self) -> bool {
        match self {
            Action::Ttl => true,
            Action::Redis { writes, .. } => !writes,
            Action::Put(_) | Action::Add(_) | Action::Append(_) | Action::Lease { .. } => false,
            Action::Delete | Action::Expire(_) | Action::Persist | Action::Restore { .. } => false,
        }
    }

    /// Whether it may start a lifetime by itself.
    #[inline]
    #[doc(hidden)]
    pub fn sets_lifetime(&self) -> bool {
        match self {
            Action::Expire(_) => true,
            Action::Redis { writes, .. } => *writes,
            Action::Put(_) | Action::Add(_) | Action::Append(_) | Action::Lease { .. } => false,
            Action::Delete | Action::Persist | Action::Ttl | Action::Restore { .. } => false,
        }
    }
}

impl Effect {
    /// For the other crates of GTStore, which cannot use a struct expression.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn new(status: Status, version: u64, number: i64) -> Self {
        Self { status, version, number }
    }

    /// In a receipt: a prepared transaction held the key. The client gets [`Held`](super::Rejection::Held) for it.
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
