//! Counts the keys and bytes of one shard toward the size limit of its keyspace (`docs/design/keyspaces.md`, "Bounds").
//!
//! A key counts with the bytes of its name and its values. Tombstones do not count, nor do the results that a strong
//! key keeps for retries. An expired value counts until it is removed, or until the [sweep](super::expiry) finds it.

use super::census::Expiry;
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
    /// The number of client keys whose values all have an expiry, including those that have expired.
    pub expiring_keys: u32,
    /// Set when a key loses its value while the shard has collection pages. Those pages may now be orphans.
    pub(super) is_bereft: bool,
}

impl Weight {
    /// Updates the counts after a key's [bytes](bytes_of) have changed from `before` to `after`.
    #[inline(always)]
    pub(super) fn note(&mut self, key: (KeyspaceId, &[u8]), before: u64, after: u64) {
        if before == after {
            return;
        }
        let is_page = is_page(key);
        // A pop must make room at once, so the loan that keeps its element for a moment does not count.
        if is_page && key.1.starts_with(Address::LOAN_PREFIX) {
            return;
        }
        self.bytes = self.bytes + after - before;
        if is_page {
            self.page_bytes = self.page_bytes + after - before;
        } else {
            self.keys = self.keys + u64::from(after > 0) - u64::from(before > 0);
            self.is_bereft |= after == 0 && self.page_bytes > 0;
        }
    }

    /// Updates the count of expiring keys after a key has changed. `None` stands for a key that is not stored.
    #[inline(always)]
    pub(super) fn note_expiry(
        &mut self,
        key: (KeyspaceId, &[u8]),
        before: Option<Expiry>,
        after: Option<Expiry>,
    ) {
        let (before, after) = (before.is_some_and(Expiry::is_timed), after.is_some_and(Expiry::is_timed));
        if before != after && !is_page(key) {
            self.expiring_keys = self.expiring_keys + u32::from(after) - u32::from(before);
        }
    }
}

/// The bytes that one key counts toward the size limit; 0 if it has no value that expires after `horizon`.
#[inline(always)]
pub(super) fn bytes_of(
    (keyspace, key): (KeyspaceId, &[u8]),
    siblings: &[Sibling<Stored>],
    horizon: WallMs,
) -> u64 {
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

/// Whether a key is a page of a collection, or a loan. Checking for an internal key is enough, because no other
/// internal key has a value.
#[inline(always)]
pub(super) fn is_page((keyspace, key): (KeyspaceId, &[u8])) -> bool {
    keyspace.is_strong() && key.starts_with(Address::PREFIX)
}
