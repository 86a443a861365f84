//! The method of [`Store`] that says where keys are stored.

use super::Store;
use crate::{Error, KeyspaceInfo, NodeId, SectorId, Target};

/// Where a key is stored, from [`Store::owners`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Owners {
    /// The key's sector: the slice of the hash space that the key falls in.
    pub sector: SectorId,
    /// The nodes with a complete copy of the key's sector, up or not, in order of preference. It is empty while a new
    /// cluster has too few members to assign owners.
    pub nodes: Vec<NodeId>,
}

impl Store {
    /// Where keys of this store's keyspace are stored, or would be. It takes one request for any number of keys.
    ///
    /// # Errors
    /// No server replies, or the keyspace does not exist.
    pub fn owners<K: AsRef<[u8]>>(
        &mut self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Vec<Owners>, Error> {
        let table = self.table(Target::Any)?;
        let keyspace = KeyspaceInfo::named(&table, &self.options.keyspace)?;
        let owners = keys.into_iter().map(|key| {
            let sector = table.sector_of(key.as_ref());
            Owners { sector, nodes: table.holders_of((keyspace.id, sector)).collect() }
        });
        Ok(owners.collect())
    }
}
