//! What the keys of one shard count toward the bound of their keyspace (`docs/design/bounds.md`).
//!
//! A key counts with its values. Tombstones do not, nor do the receipts of a strong key. A value that has expired
//! counts until it is removed, so that no clock changes the sum.

use super::outline::{Kind, Stored};
use gtstore_protocol::types::{KeyspaceId, WallMs};
use gtstore_protocol::version::Sibling;
use gtstore_protocol::wire::peer::{Address, Envelope};

/// The sums of one shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Weight {
    /// The clients' keys that have a value.
    pub keys: u64,
    /// Of all keys and values.
    pub bytes: u64,
    /// The part of those that is in the pages of collections.
    pub page_bytes: u64,
    /// A key has lost its value beside pages, which may have been its own.
    pub(super) is_bereft: bool,
}

impl Weight {
    /// A key's siblings have changed.
    #[inline(always)]
    pub(super) fn note(
        &mut self,
        key: (KeyspaceId, &[u8]),
        before: &[Sibling<Stored>],
        after: &[Sibling<Stored>],
    ) {
        let (before, after) = (bytes_of(key, before), bytes_of(key, after));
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

/// What one key counts; 0 if it has no value.
#[inline(always)]
pub(super) fn bytes_of((keyspace, key): (KeyspaceId, &[u8]), siblings: &[Sibling<Stored>]) -> u64 {
    let length = |sibling: &Sibling<Stored>| match sibling.content.kind {
        Kind::Value(_) if sibling.expiry == Some(WallMs::DELETED) => None,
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

/// Of the store's own registers, only pages have a value.
#[inline(always)]
pub(super) fn is_page((keyspace, key): (KeyspaceId, &[u8])) -> bool {
    keyspace.is_strong() && key.starts_with(Address::PREFIX)
}
