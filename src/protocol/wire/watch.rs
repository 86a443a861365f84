//! The messages of a watch, between a client and any node (`docs/design/watch.md`).
//!
//! A node understands them if it has the capability [`WATCHES`](super::hello::WATCHES). The request id identifies the
//! watch on its connection, so a watch has one request in flight at a time.

use super::field::{Clipped, List, Max};
use super::layout::{enums, messages, structs};
use crate::client::Entry;
use crate::limits::watch::{BATCH_EVENTS_MAX, POSITION_BYTES_MAX};
use crate::limits::{KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, SIBLINGS_DECODED_MAX, TEXT_BYTES_MAX};
use crate::types::{Key, WallMs};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use std::fmt;
use twox_hash::XxHash3_64;

/// The keys that a watch is about.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Watched {
    /// A whole key, or a prefix.
    pub bytes: Key,
    /// Whether `bytes` is a prefix rather than a whole key.
    pub is_prefix: bool,
}

/// Where a watch begins.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum WatchFrom {
    /// Report the keys that exist now, and then the changes.
    Present,
    /// Report only the changes that follow [`WatchEvent::Synced`].
    Changes,
    /// Resume at a position that an earlier watch of the same keys has reached.
    Position(WatchPosition),
}

/// A resume point of a watch. It is valid at every node of its cluster, and can be stored as text: see [`fmt::Display`]
/// and [`std::str::FromStr`].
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
        /// The key's values and context, as a get would return them.
        entry: Entry,
    },
    /// The key is a Redis collection. Read it through the Redis port.
    #[non_exhaustive]
    Collection {
        /// The key.
        key: Key,
        /// The Redis type: `hash`, `list`, `set`, `zset` or `stream`. It is `string` for a string of over 1 MiB, which
        /// a get cannot return.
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
    /// The watch starts over, and lists every key with the prefix again. At the next [`Synced`](Self::Synced), forget
    /// the keys that have not been reported since this event.
    Reset,
    /// The watch has caught up, after its start or after a [`Reset`](Self::Reset).
    Synced,
    /// A hash of a key's values, or 0 if the key does not exist. A watch that asked for digests gets this event in
    /// place of `Put`, `Collection` and `Deleted`.
    #[doc(hidden)]
    Digest { key: Key, digest: u64 },
}

/// The keyspace and the keys of a watch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subject {
    /// The keyspace's name; empty for `default`.
    pub keyspace: String,
    pub keys: Watched,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WatchRequest {
    /// Reply once there are events, or after `wait_ms`. The first request of a watch begins it at `from`.
    Next { subject: Subject, from: WatchFrom, wait_ms: u32 },
    /// Like `Next`, for a watch that gets digests instead of values. It needs [`MIRRORS`](super::hello::MIRRORS).
    NextDigests { subject: Subject, from: WatchFrom, wait_ms: u32 },
    /// Forget the watch. It gets no reply.
    End,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WatchReply {
    /// The next events. The batch is empty if none came within `wait_ms`.
    Batch(Batch),
    /// This node cannot serve watches now, and another may.
    Unavailable(String),
    /// The watch has ended. Trying another node would not help.
    Refused { cause: Cause, text: String },
}

/// Why a watch is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Cause {
    UnknownKeyspace,
    /// The key or the position is invalid.
    Invalid,
    /// The user may not read the keys.
    Forbidden,
    /// The node has too many watches.
    TooMany,
}

/// The next events of a watch.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Batch {
    /// The events, in order. A `Reset` is always the only event of its batch.
    pub events: Vec<WatchEvent>,
    /// The position from which to resume after these events, if the watch has one yet.
    pub position: Option<WatchPosition>,
    /// Every change older than this many milliseconds has been sent. `None` while no such bound is known.
    pub lag_ms: Option<u32>,
    /// True if the node reaches fewer than half of the members, so that it may be missing changes.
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

    /// Whether `key` is one of the watched keys.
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
    /// The key that the event is about, if any.
    #[must_use]
    pub fn key(&self) -> Option<&Key> {
        match self {
            Self::Put { key, .. } | Self::Collection { key, .. } | Self::Deleted { key } => Some(key),
            Self::Digest { key, .. } => Some(key),
            Self::Reset | Self::Synced => None,
        }
    }

    /// The bytes of the event's key and values.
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
    /// Wraps an encoded position. Only nodes interpret the bytes.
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

/// The digest of a key's values, each with its expiry. It does not depend on their order, so two clusters with the same
/// values get the same digest.
#[must_use]
pub fn digest_of_values<'a>(values: impl IntoIterator<Item = (&'a [u8], Option<WallMs>)>) -> u64 {
    let digest = |(value, expiry): (_, Option<WallMs>)| {
        XxHash3_64::oneshot_with_seed(expiry.unwrap_or_default().0, value)
    };
    values.into_iter().map(digest).fold(0, u64::wrapping_add)
}

/// The digest of a Redis collection, or of a string that is too long for a get. It hashes the version instead of the
/// contents, so it cannot be compared between clusters.
#[must_use]
pub fn digest_of_collection(version: u64, expiry: Option<WallMs>) -> u64 {
    XxHash3_64::oneshot_with_seed(expiry.unwrap_or_default().0, &version.to_le_bytes())
}

/// The error for a position that cannot be read.
pub const NO_POSITION: &str = "the position is not one that a watch has given; begin without it";

type Name = Max<KEY_BYTES_MAX>;

messages! {
    WatchRequest {
        0xd2 => Next { subject, from, wait_ms },
        0xd3 => End,
        0xd5 => NextDigests { subject, from, wait_ms },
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
        6 => Digest { key: Name, digest },
    }
    Cause, "cause of a refusal" { 1 => UnknownKeyspace, 2 => Invalid, 3 => Forbidden, 4 => TooMany }
}
