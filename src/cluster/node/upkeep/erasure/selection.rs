//! The keys and prefixes of one erasure, and where the engine may have them: as keys, or in the names of hints.

use crate::replica::kind_of;
use gtstore_protocol::limits::erasure::{PARTS_MAX, PREFIXES_MAX};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Key, KeyspaceId, NodeId, SectorId, Shard};
use gtstore_protocol::wire::client::erasure::Part;
use gtstore_values::pages::owner_of;
use gtstore_values::register::is_reserved;
use std::collections::BTreeSet;

#[derive(Debug)]
pub(super) struct Selection {
    pub(super) keyspace: KeyspaceId,
    /// The keyspaces that were deleted before the erasure began. Any of them may have had the name of the erasure's
    /// keyspace, and so its keys.
    pub(super) deleted: BTreeSet<KeyspaceId>,
    parts: u16,
    keys: BTreeSet<Key>,
    /// The sectors of `keys`.
    sectors: BTreeSet<SectorId>,
    prefixes: Vec<Key>,
}

impl Selection {
    pub(super) fn new(keyspace: KeyspaceId, deleted: BTreeSet<KeyspaceId>) -> Self {
        Self {
            keyspace,
            deleted,
            parts: 0,
            keys: BTreeSet::new(),
            sectors: BTreeSet::new(),
            prefixes: Vec::new(),
        }
    }

    /// Adds the next part.
    pub(super) fn add(&mut self, part: Part, table: &Table) -> Result<(), &'static str> {
        // The client's rights were checked only for the keyspace that this part names.
        if part.keyspace_id != self.keyspace {
            return Err("an erasure is of one keyspace");
        }
        if self.parts >= PARTS_MAX || self.prefixes.len() + part.prefixes.len() > PREFIXES_MAX {
            return Err("the erasure has too many keys or prefixes");
        }
        self.parts += 1;
        self.sectors.extend(part.keys.iter().map(|key| table.sector_of(key)));
        // The copies do not keep the receive buffer alive.
        self.keys.extend(part.keys.iter().map(|key| Key::copy_from_slice(key)));
        self.prefixes.extend(part.prefixes.iter().map(|prefix| Key::copy_from_slice(prefix)));
        Ok(())
    }

    pub(super) fn parts(&self) -> u16 {
        self.parts
    }

    /// Whether a shard, or a pseudo-shard of hints, may have selected keys.
    pub(super) fn concerns(&self, shelf: Shard) -> bool {
        let (keyspace, sector) = kind_of(shelf).map_or(shelf, |(_, shard)| shard);
        keyspace == self.keyspace && (!self.prefixes.is_empty() || self.sectors.contains(&sector))
    }

    /// Whether the engine's entry of this name is a selected key, a hint of one, or a page of its collection.
    pub(super) fn has(&self, shelf: Shard, name: &[u8]) -> bool {
        let key =
            if kind_of(shelf).is_some() { name.get(size_of::<NodeId>()..).unwrap_or(name) } else { name };
        let key = if self.keyspace.is_strong() { owner_of(key) } else { key };
        self.concerns(shelf)
            && (self.keys.contains(key) || self.prefixes.iter().any(|prefix| key.starts_with(prefix)))
            && !(self.keyspace.is_strong() && is_reserved(key))
    }
}
