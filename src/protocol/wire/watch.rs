//! The messages of a watch, between a client and any node (`docs/design/watch.md`).
//!
//! A node reads them if it has the capability [`WATCHES`](super::hello::WATCHES). The request id names the watch on its
//! connection, so a watch has one request in flight at a time.

use super::field::{Clipped, List, Max};
use super::layout::{enums, messages, structs};
use crate::client::Entry;
use crate::limits::watch::{BATCH_EVENTS_MAX, POSITION_BYTES_MAX};
use crate::limits::{KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, SIBLINGS_DECODED_MAX, TEXT_BYTES_MAX};
use crate::types::Key;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use std::fmt;

/// The keys that a watch is about.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Watched {
    /// A key, or the first bytes of keys.
    pub bytes: Key,
    /// Which of the two.
    pub is_prefix: bool,
}

/// Where a watch begins.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum WatchFrom {
    /// With the keys that exist now.
    Present,
    /// With the changes that follow [`WatchEvent::Synced`].
    Changes,
    /// Where an earlier watch of the same keys had got to.
    Position(WatchPosition),
}

/// How far a watch has got. It is valid at every node of its cluster, and is stored as text: see [`fmt::Display`] and
/// [`std::str::FromStr`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct WatchPosition {
    bytes: Bytes,
}

/// What a watch reports.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum WatchEvent {
    /// The key has a value.
    #[non_exhaustive]
    Put {
        /// The key.
        key: Key,
        /// What a get returns.
        entry: Entry,
    },
    /// The key is a Redis collection. Read it through the Redis port.
    #[non_exhaustive]
    Collection {
        /// The key.
        key: Key,
        /// `hash`, `list`, `set`, `zset` or `stream`; `string` for one of over 1 MiB.
        kind: String,
        /// The key's version.
        version: u64,
    },
    /// The key does not exist.
    #[non_exhaustive]
    Deleted {
        /// The key.
        key: Key,
    },
    /// Every key with the prefix follows. At the next [`Synced`](Self::Synced), forget those that have not come since.
    Reset,
    /// The watch has caught up, after its start or after a [`Reset`](Self::Reset).
    Synced,
}

/// What a watch is about.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subject {
    /// Empty for `default`.
    pub keyspace: String,
    pub keys: Watched,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WatchRequest {
    /// Reply once there are events, or after `wait_ms`. The first request of a watch begins it at `from`.
    Next { subject: Subject, from: WatchFrom, wait_ms: u32 },
    /// Forget the watch. It gets no reply.
    End,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WatchReply {
    /// Events, or none after the wait.
    Batch(Batch),
    /// This node cannot serve watches now, and another may.
    Unavailable(String),
    /// The watch has ended, and no node would go on with it.
    Refused { cause: Cause, text: String },
}

/// Why a watch is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    UnknownKeyspace,
    /// The key or the position cannot be right.
    Invalid,
    /// The user may not read the keys.
    Forbidden,
    /// The node has too many watches.
    TooMany,
}

/// The next events of a watch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Batch {
    /// A reset comes alone.
    pub events: Vec<WatchEvent>,
    /// The position behind them, if there is one yet.
    pub position: Option<WatchPosition>,
    /// Every change that is older, in milliseconds, has been sent. `None` while no such age is known.
    pub lag_ms: Option<u32>,
    /// The node reaches fewer than half of the members, so another may know more.
    pub is_cut_off: bool,
}

impl Watched {
    /// One key.
    pub fn key(key: impl AsRef<[u8]>) -> Self {
        Self { bytes: Key::copy_from_slice(key.as_ref()), is_prefix: false }
    }

    /// The keys that begin with these bytes; all keys of the keyspace if there are none.
    pub fn prefix(prefix: impl AsRef<[u8]>) -> Self {
        Self { bytes: Key::copy_from_slice(prefix.as_ref()), is_prefix: true }
    }

    /// Whether a key is among them.
    #[must_use]
    #[inline]
    pub fn covers(&self, key: &[u8]) -> bool {
        if self.is_prefix { key.starts_with(&self.bytes) } else { *key == self.bytes }
    }

    /// A copy that does not keep a receive buffer alive.
    #[doc(hidden)]
    #[must_use]
    pub fn detached(&self) -> Self {
        Self { bytes: Key::copy_from_slice(&self.bytes), ..*self }
    }
}

impl WatchEvent {
    /// The key that it is about, if any.
    #[must_use]
    pub fn key(&self) -> Option<&Key> {
        match self {
            Self::Put { key, .. } | Self::Collection { key, .. } | Self::Deleted { key } => Some(key),
            Self::Reset | Self::Synced => None,
        }
    }

    /// The bytes of its key and values.
    #[doc(hidden)]
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        let values = if let Self::Put { entry, .. } = self { &entry.values[..] } else { &[] };
        self.key().map_or(0, Key::len) + values.iter().map(|version| version.value.len()).sum::<usize>()
    }

    /// The event for what a get has returned.
    #[doc(hidden)]
    #[must_use]
    pub fn of_entry(key: Key, entry: Entry) -> Self {
        if entry.values.is_empty() { Self::Deleted { key } } else { Self::Put { key, entry } }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of_collection(key: Key, kind: &str, version: u64) -> Self {
        Self::Collection { key, kind: kind.to_owned(), version }
    }
}

impl WatchPosition {
    /// Only nodes read and write the bytes.
    #[doc(hidden)]
    #[must_use]
    pub fn new(bytes: Bytes) -> Self {
        Self { bytes }
    }

    #[doc(hidden)]
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }
}

impl fmt::Display for WatchPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode(&self.bytes))
    }
}

impl std::str::FromStr for WatchPosition {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let bytes = (text.len() / 4 * 3 < POSITION_BYTES_MAX).then(|| URL_SAFE_NO_PAD.decode(text).ok());
        let bytes = bytes.flatten().filter(|bytes| !bytes.is_empty() && bytes.len() <= POSITION_BYTES_MAX);
        bytes.map(|bytes| Self::new(bytes.into())).ok_or_else(|| NO_POSITION.to_owned())
    }
}

/// The error for a position that cannot be read.
pub const NO_POSITION: &str = "the position is not one that a watch has given; begin without it";

type Name = Max<KEY_BYTES_MAX>;

messages! {
    WatchRequest {
        0xd2 => Next { subject, from, wait_ms },
        0xd3 => End,
    }
    WatchReply {
        0xda => Batch(batch),
        0xdb => Unavailable(text: Clipped<TEXT_BYTES_MAX>),
        0xdc => Refused { cause, text: Clipped<TEXT_BYTES_MAX> },
    }
}

structs! {
    Watched { bytes: Name, is_prefix }
    WatchPosition { bytes: Max<POSITION_BYTES_MAX> }
    Subject { keyspace: Max<KEYSPACE_NAME_BYTES_MAX>, keys }
    Entry { values: List<SIBLINGS_DECODED_MAX>, context, by }
    Batch { events: List<BATCH_EVENTS_MAX>, position, lag_ms, is_cut_off }
}

enums! {
    WatchFrom, "start of a watch" { 1 => Present, 2 => Changes, 3 => Position(position) }
    WatchEvent, "event" {
        1 => Put { key: Name, entry },
        2 => Collection { key: Name, kind: Max<16>, version },
        3 => Deleted { key: Name },
        4 => Reset,
        5 => Synced,
    }
    Cause, "cause of a refusal" { 1 => UnknownKeyspace, 2 => Invalid, 3 => Forbidden, 4 => TooMany }
}
