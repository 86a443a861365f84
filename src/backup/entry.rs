//! A key as a backup has it, and the order in which all keys of a backup come.

use bytes::Bytes;
use gtstore_cluster::values::pages::{PageName, owner_of};
use gtstore_protocol::ring::{sector_of, tag_of};
use gtstore_protocol::types::{Key, KeyspaceId, SectorId, Shard, WallMs};
use twox_hash::XxHash3_64;

/// A key with its values. In a run that has a base, one without values is a delete.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    pub keyspace: KeyspaceId,
    /// A client's key, or that of a page of its collection.
    pub key: Key,
    /// One, unless they are siblings.
    pub values: Vec<Value>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Value {
    /// The number of a Redis collection's kind, or 0.
    pub kind: u8,
    /// That of a strong key; otherwise 0.
    pub version: u64,
    pub expiry: Option<WallMs>,
    pub bytes: Bytes,
}

/// Where an entry stands: by shard, a shard's pages after its keys, and then in the order of a node's index.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Rank {
    pub(crate) shard: Shard,
    is_page: bool,
    tag: u32,
    key: Key,
}

impl Entry {
    #[must_use]
    pub fn is_page(&self) -> bool {
        self.keyspace.is_strong() && PageName::of(&self.key).is_some()
    }

    /// The client's key: its own, or that of its collection.
    #[must_use]
    pub fn owner(&self) -> &[u8] {
        if self.keyspace.is_strong() { owner_of(&self.key) } else { &self.key }
    }

    /// The bytes of its key and values.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.key.len() + self.values.iter().map(|value| value.bytes.len()).sum::<usize>()
    }

    /// Its sector in a cluster with this many.
    #[must_use]
    pub fn sector(&self, sectors: u16) -> SectorId {
        sector_of(&self.key, sectors.into())
    }

    pub(crate) fn rank(&self, sectors: u16) -> Rank {
        let shard = (self.keyspace, self.sector(sectors));
        Rank { shard, is_page: self.is_page(), tag: tag_of(&self.key), key: self.key.clone() }
    }

    /// A hash of its key and values. It is part of the format.
    pub(crate) fn digest(&self) -> u64 {
        self.values.iter().fold(XxHash3_64::oneshot(&self.key), |digest, value| {
            let numbers = [value.kind.into(), value.version, value.expiry.unwrap_or_default().0];
            let digest = XxHash3_64::oneshot_with_seed(digest, numbers.map(u64::to_le_bytes).as_flattened());
            XxHash3_64::oneshot_with_seed(digest, &value.bytes)
        })
    }
}
