//! Counts the keys and bytes of one shard toward the size limit of its keyspace (`docs/design/bounds.md`).
//!
//! A key counts with the bytes of its name and its values. Tombstones do not count, nor do the results that a strong
//! key keeps for retries. An expired value counts until it is removed, or until the [sweep](super::expiry) finds it.

use super::outline::{Kind, Stored};
use gtstore_protocol::types::{KeyspaceId, WallMs};
use gtstore_protocol::version::Sibling;
use gtstore_protocol::wire::peer::{Address, Envelope};

/// The key and byte counts of one shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Weight {
    /// The number of client keys that have a value.
    pub keys: u64,
    /// The total bytes of keys and values.
    pub bytes: u64,
    /// The part of `bytes` that is in the pages of collections.
    pub page_bytes: u64,
    /// The bytes of expired memory-only values. They are not part of `bytes`, but hold memory until they are reaped.
    pub(super) expired_pinned_bytes: u64,
    /// Set when a key loses its value while the shard has collection pages. Those pages may now be orphans.
    pub(super) is_bereft: bool,
}

/// What one key adds to the fields of [`Weight`] that have the same names.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Load {
    pub(super) bytes: u64,
    pub(super) expired_pinned_bytes: u64,
}

impl Load {
    /// The load of a key whose values are treated as expired up to the time `horizon`.
    #[inline(always)]
    pub(super) fn of(key: (KeyspaceId, &[u8]), siblings: &[Sibling<Stored>], horizon: WallMs) -> Self {
        let bytes = bytes_of(key, siblings, horizon);
        let is_pinned = |it: &Sibling<Stored>| it.has_expired(horizon) && it.content.location.is_none();
        let has_pinned = siblings.iter().any(is_pinned);
        let expired_pinned_bytes = if has_pinned { bytes_of(key, siblings, WallMs(0)) - bytes } else { 0 };
        Self { bytes, expired_pinned_bytes }
    }
}

impl Weight {
    /// Updates the counts after a key's load has changed from `before` to `after`.
    #[inline(always)]
    pub(super) fn note(&mut self, key: (KeyspaceId, &[u8]), before: Load, after: Load) {
        self.expired_pinned_bytes =
            self.expired_pinned_bytes + after.expired_pinned_bytes - before.expired_pinned_bytes;
        let (before, after) = (before.bytes, after.bytes);
        if before == after {
            return;
        }
        self.bytes = self.bytes + after - before;
        if is_page(key) {
            self.page_bytes = self.page_bytes + after - before;
        } else {
            self.keys = self.keys + u64::from(after > 0) - u64::from(before > 0);
            self.is_bereft |= after == 0 && self.page_bytes > 0;
        }
    }
}

/// The bytes that one key counts toward the size limit; 0 if it has no value.
#[inline(always)]
fn bytes_of((keyspace, key): (KeyspaceId, &[u8]), siblings: &[Sibling<Stored>], horizon: WallMs) -> u64 {
    let length = |sibling: &Sibling<Stored>| match sibling.content.kind {
        Kind::Value(_) if sibling.has_expired(horizon.max(WallMs::DELETED)) => None,
        Kind::Value(bytes) if keyspace.is_strong() => {
            Some(Envelope::value_bytes(sibling.stamp, bytes).into())
        }
        Kind::Value(bytes) => Some(u64::from(bytes)),
        Kind::Tombstone | Kind::Emptied => None,
    };
    siblings
        .iter()
        .filter_map(length)
        .reduce(|sum, bytes| sum + bytes)
        .map_or(0, |sum| sum + key.len() as u64)
}

/// Whether a key is a page of a collection. Checking for an internal key is enough, because no other internal key has a
/// value.
#[inline(always)]
pub(super) fn is_page((keyspace, key): (KeyspaceId, &[u8])) -> bool {
    keyspace.is_strong() && key.starts_with(Address::PREFIX)
}
