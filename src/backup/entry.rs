//! A key as it is stored in a backup, and the order of keys in a backup.

use bytes::Bytes;
use gtstore_protocol::ring::{sector_of, tag_of};
use gtstore_protocol::types::{Key, KeyspaceId, SectorId, Shard, WallMs};
use gtstore_protocol::wire::backup::CutId;
use gtstore_values::pages::{PageName, owner_of};
use twox_hash::XxHash3_64;

/// A key with its values. In an incremental backup, an entry without values is a delete.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    pub keyspace: KeyspaceId,
    /// A client's key, or the internal key of a page of a collection.
    pub key: Key,
    /// The key's value, or several values if it has siblings.
    pub values: Vec<Value>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Value {
    /// The type code of a Redis collection; 0 for a plain value.
    pub kind: u8,
    /// The version of a strong key; 0 for an eventual key.
    pub version: u64,
    pub expiry: Option<WallMs>,
    pub bytes: Bytes,
}

/// An entry's sort key: by shard, then client keys before collection pages, then in the order of a node's index.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Rank {
    pub(crate) bucket: Bucket,
    pub(crate) name: Name,
}

/// The part of an entry's sort key that does not reveal the key. Few keys share a bucket.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Bucket {
    pub(crate) shard: Shard,
    pub(crate) is_page: bool,
    pub(crate) tag: u32,
}

/// The last part of an entry's sort key. Deletes that have only a hash of their key sort first, so that a reader knows
/// them before it meets any key that they may delete.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Name {
    /// The [`salted_hash`] of a key that is deleted.
    Hash(u64),
    Key(Key),
}

/// The hash that replaces a deleted key in the backup with id `run`. It is part of the file format, and must not
/// change.
pub(crate) fn salted_hash(key: &[u8], run: CutId) -> u64 {
    XxHash3_64::oneshot_with_seed(run as u64, key)
}

impl Entry {
    #[must_use]
    pub fn is_page(&self) -> bool {
        self.keyspace.is_strong() && PageName::of(&self.key).is_some()
    }

    /// The client's key that this entry belongs to: the entry's own key, or for a page the key of its collection.
    #[must_use]
    pub fn owner(&self) -> &[u8] {
        if self.keyspace.is_strong() { owner_of(&self.key) } else { &self.key }
    }

    /// The total bytes of the entry's key and values.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.len() + self.values.iter().map(|value| value.bytes.len()).sum::<usize>()
    }

    /// The entry's sector in a cluster with `sectors` sectors.
    #[must_use]
    pub fn sector(&self, sectors: u16) -> SectorId {
        sector_of(&self.key, sectors.into())
    }

    pub(crate) fn rank(&self, sectors: u16) -> Rank {
        let shard = (self.keyspace, self.sector(sectors));
        let bucket = Bucket { shard, is_page: self.is_page(), tag: tag_of(&self.key) };
        Rank { bucket, name: Name::Key(self.key.clone()) }
    }

    /// A hash of the entry's key and values. It is part of the file format, and must not change.
    pub(crate) fn digest(&self) -> u64 {
        self.values.iter().fold(XxHash3_64::oneshot(&self.key), |digest, value| {
            let numbers = [value.kind.into(), value.version, value.expiry.unwrap_or_default().0];
            let digest = XxHash3_64::oneshot_with_seed(digest, numbers.map(u64::to_le_bytes).as_flattened());
            XxHash3_64::oneshot_with_seed(digest, &value.bytes)
        })
    }
}
