//! A map keyed by shard, for state that every request looks up. Sector numbers are dense, so they index a vector.

use gtstore_protocol::types::{KeyspaceId, SectorId, Shard};
use std::collections::BTreeMap;

/// A map with shards as keys, which iterates in their order.
#[derive(Debug)]
pub struct ShardMap<T>(BTreeMap<KeyspaceId, Vec<Option<T>>>);

impl<T> Default for ShardMap<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T> ShardMap<T> {
    /// The slot for a shard's value, which is created empty if it does not exist.
    #[inline]
    pub fn slot(&mut self, (keyspace, sector): Shard) -> &mut Option<T> {
        let (sectors, at) = (self.0.entry(keyspace).or_default(), usize::from(sector.0));
        if sectors.len() <= at {
            sectors.resize_with(at + 1, || None);
        }
        &mut sectors[at]
    }

    /// Removes a shard's value. The keyspace's vector is freed with its last value.
    pub(crate) fn remove(&mut self, shard: Shard) {
        *self.slot(shard) = None;
        if self.0.get(&shard.0).is_some_and(|sectors| sectors.iter().all(Option::is_none)) {
            self.0.remove(&shard.0);
        }
    }

    /// Keeps the keyspaces for which `keeps` holds, given their values.
    pub fn retain(&mut self, keeps: impl Fn(KeyspaceId, &[Option<T>]) -> bool) {
        self.0.retain(|&keyspace, sectors| keeps(keyspace, sectors));
    }

    pub(crate) fn keyspaces(&self) -> impl Iterator<Item = KeyspaceId> {
        self.0.keys().copied()
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.values_mut().flatten().flatten()
    }

    /// Looks up the shards of one keyspace, which it finds only once.
    #[inline]
    pub fn of<'a>(&'a self, keyspace: KeyspaceId) -> impl Fn(SectorId) -> Option<&'a T> {
        let sectors = self.0.get(&keyspace).map_or(&[][..], Vec::as_slice);
        move |sector| sectors.get(usize::from(sector.0))?.as_ref()
    }

    #[inline]
    pub fn get(&self, (keyspace, sector): &Shard) -> Option<&T> {
        self.0.get(keyspace)?.get(usize::from(sector.0))?.as_ref()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.0.values().flatten().flatten()
    }
}
