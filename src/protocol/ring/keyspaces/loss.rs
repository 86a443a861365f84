//! The table's record that a strong keyspace has lost a majority of the copies of some sectors (level 11 and up).
//!
//! ```text
//! none --an eviction, or a leader's report--> refused --an operator accepts it--> accepted --a later loss--> refused
//! ```
//! Only a keyspace with durability `sync` refuses the keys of those sectors. The record names the affected nodes by
//! their incarnations, so that accepting one loss does not accept a later one, even of the same nodes. See
//! `docs/design/strong.md`, "Lost majorities".

use super::KeyspaceError;
use crate::limits::LOST_HOLDERS_MAX;
use crate::mutant::{Mutant, Planted};
use crate::ring::{Durability, Level, Table};
use crate::types::{Actor, Epoch, KeyspaceId, NodeId, SectorId, Shard};
use bytes::Bytes;
use std::collections::BTreeSet;

/// A keyspace's latest loss of a majority of copies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Loss {
    /// The epoch in which the loss was recorded, or last extended.
    pub epoch: Epoch,
    /// The affected sectors, and the nodes that lost their copies.
    pub copies: LostCopies,
    /// True until an operator accepts the loss. Meanwhile, requests for keys in the affected sectors are refused.
    pub is_refused: bool,
}

/// Sectors in which too few copies are left to include every acknowledged write.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LostCopies {
    /// The sectors that have lost a majority of their copies.
    pub sectors: SectorSet,
    /// The nodes that have lost their copies, sorted. An evicted node is listed with incarnation 0.
    pub holders: Vec<Actor>,
}

/// A set of sectors, with one bit for each.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SectorSet {
    pub(crate) bits: Bytes,
}

impl SectorSet {
    /// Whether the set contains a sector.
    #[inline]
    #[must_use]
    pub fn contains(&self, SectorId(sector): SectorId) -> bool {
        self.bits.get(usize::from(sector / 8)).is_some_and(|byte| byte >> (sector % 8) & 1 == 1)
    }

    /// The sectors, in order.
    pub fn iter(&self) -> impl Iterator<Item = SectorId> {
        (0..=u16::MAX).map(SectorId).take(8 * self.bits.len()).filter(|&sector| self.contains(sector))
    }

    /// The number of sectors.
    #[must_use]
    pub fn count(&self) -> usize {
        self.bits.iter().map(|byte| byte.count_ones() as usize).sum()
    }
}

impl FromIterator<SectorId> for SectorSet {
    fn from_iter<I: IntoIterator<Item = SectorId>>(sectors: I) -> Self {
        let mut bits = Vec::new();
        for SectorId(sector) in sectors {
            let at = usize::from(sector / 8);
            bits.resize(bits.len().max(at + 1), 0);
            bits[at] |= 1 << (sector % 8);
        }
        Self { bits: bits.into() }
    }
}

impl LostCopies {
    /// The ids of the nodes that have lost their copies.
    #[must_use]
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.holders.iter().map(|holder| holder.node).collect()
    }

    /// The union of this data loss and a later one. If that would list more than `LOST_HOLDERS_MAX` nodes, only those
    /// of the later loss are kept; shard leaders then report the earlier ones again.
    fn and(&self, later: &Self) -> Self {
        let holders: BTreeSet<Actor> = self.holders.iter().chain(&later.holders).copied().collect();
        Self {
            sectors: self.sectors.iter().chain(later.sectors.iter()).collect(),
            holders: if holders.len() <= LOST_HOLDERS_MAX {
                Vec::from_iter(holders)
            } else {
                later.holders.clone()
            },
        }
    }
}

impl Table {
    /// Whether requests for a shard's keys are refused, because it has lost a majority of its copies and no operator
    /// has accepted that.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn refuses(&self, (id, sector): Shard) -> bool {
        self.unaccepted_loss(id).is_some_and(|loss| loss.copies.sectors.contains(sector))
    }

    /// The keyspace's latest loss, if it still blocks requests because no operator has accepted it.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn unaccepted_loss(&self, id: KeyspaceId) -> Option<&Loss> {
        self.losses.get(&id).filter(|loss| loss.is_refused)
    }

    /// Whether a keyspace refuses the keys of sectors that have lost their majority.
    #[doc(hidden)]
    #[must_use]
    pub fn stops_at_loss(&self, id: KeyspaceId) -> bool {
        self.records_losses(id)
            && self.keyspaces.get(&id).is_some_and(|it| it.settings.durability == Durability::Sync)
    }

    /// Whether a majority of a shard's copies is lost, if `lack` is true for the nodes that have lost their data. For a
    /// copy that is moving, only the old node matters, because every write that counted for that copy is stored there.
    #[doc(hidden)]
    pub fn has_lost_majority(&self, shard: Shard, lack: impl Fn(NodeId) -> bool) -> bool {
        2 * self.holders_of(shard).filter(|&holder| lack(holder)).count() > self.copies_of(shard.0).now.into()
    }

    /// Whether the table already records that these holders have lost a shard: either the shard is refused, or the loss
    /// was accepted.
    #[doc(hidden)]
    #[must_use]
    pub fn has_recorded(&self, (id, sector): Shard, holders: &[Actor]) -> bool {
        self.losses.get(&id).is_some_and(|Loss { copies, is_refused, .. }| {
            (!is_refused || copies.sectors.contains(sector))
                && holders.iter().all(|holder| copies.holders.binary_search(holder).is_ok())
        })
    }

    /// Records a loss as of this table's epoch. If an earlier loss has not been accepted yet, the two are merged.
    ///
    /// The `conf_epoch` of the refused shards is set to this epoch, so that a leader with an older table cannot serve
    /// them once they are repaired.
    #[doc(hidden)]
    pub fn record_loss(&mut self, id: KeyspaceId, copies: &LostCopies, planted: Planted) {
        if !self.records_losses(id) {
            return;
        }
        let (epoch, is_refused) = (self.epoch, self.stops_at_loss(id));
        let all = self.unaccepted_loss(id).map(|loss| loss.copies.clone()).unwrap_or_default().and(copies);
        self.losses.insert(id, Loss { epoch, copies: all, is_refused });
        if is_refused && !planted.is(Mutant::LossWithoutEpoch) {
            for sector in copies.sectors.iter() {
                let home = usize::from(self.home_of((id, sector)).0);
                self.sectors.get_mut(home).into_iter().for_each(|home| home.conf_epoch = epoch);
            }
        }
    }

    /// Whether the table's current epoch has recorded the loss of a shard that is stored by this sector's owners. That
    /// includes every shard of a keyspace that is kept together with this sector as its home.
    pub(in crate::ring) fn has_new_loss(&self, sector: SectorId) -> bool {
        self.losses
            .iter()
            .filter(|(_, loss)| loss.epoch == self.epoch)
            .any(|(&id, loss)| self.shards_at(id, sector).any(|shard| loss.copies.sectors.contains(shard.1)))
    }

    /// Accepts a keyspace's loss. Fails if the loss was extended after `seen`, the epoch that the operator reviewed.
    pub(super) fn accept_loss(&mut self, id: KeyspaceId, seen: Epoch) -> Result<(), KeyspaceError> {
        self.level.permit(Level::ELEVEN, "accepting a loss").map_err(KeyspaceError::NotNow)?;
        if let Some(Loss { epoch, .. }) = self.unaccepted_loss(id).filter(|loss| loss.epoch > seen) {
            return Err(KeyspaceError::Outdated(format!(
                "a loss was recorded in epoch {epoch}, after epoch {seen}; nothing was accepted; see `gtstore health`"
            )));
        }
        self.losses.entry(id).and_modify(|loss| loss.is_refused = false);
        Ok(())
    }

    fn records_losses(&self, id: KeyspaceId) -> bool {
        self.level >= Level::ELEVEN
            && id.is_strong()
            && self.keyspaces.get(&id).is_some_and(|it| !it.is_draining())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Edit, KeyspaceSettings};
    use crate::types::{ClusterId, Incarnation};
    use crate::wire::{decode_table, encode_table};

    fn lose(table: &mut Table, id: KeyspaceId, sector: u16, life: u32) {
        let holders = vec![Actor { node: NodeId(1), incarnation: Incarnation(life) }];
        table.epoch.0 += 1;
        let copies = LostCopies { sectors: SectorSet::from_iter([SectorId(sector)]), holders };
        table.record_loss(id, &copies, Planted::NONE);
    }

    fn refused(table: &Table, id: KeyspaceId) -> Vec<u16> {
        (0..16).filter(|&sector| table.refuses((id, SectorId(sector)))).collect()
    }

    #[test]
    fn a_loss_grows_until_it_is_accepted_at_an_epoch_that_has_all_of_it() {
        let mut table = Table::new(ClusterId(1), 1, 16);
        let id = table.create_keyspace("bank", KeyspaceSettings::strong(1, Durability::Sync)).unwrap();
        lose(&mut table, id, 3, 1);
        let first = Edit::AcceptLoss(table.epoch);
        lose(&mut table, id, 9, 1);
        assert!(table.edit_keyspace(id, &first).is_err());
        assert_eq!(refused(&table, id), [3, 9]);
        assert_eq!(decode_table(encode_table(&table)).unwrap().losses, table.losses);

        let both = Edit::AcceptLoss(table.epoch);
        assert_eq!([table.edit_keyspace(id, &both), table.edit_keyspace(id, &both)], [Ok(()), Ok(())]);
        assert!(refused(&table, id).is_empty());
        lose(&mut table, id, 4, 2);
        assert!(table.edit_keyspace(id, &both).is_err());
        assert_eq!(refused(&table, id), [4]);
        table.edit_keyspace(id, &Edit::Delete).unwrap();
        assert!(table.losses.is_empty());
    }

    #[test]
    fn an_os_keyspace_only_records_a_loss_and_below_level_11_none_does() {
        for (level, durability, is_recorded) in
            [(Level::ELEVEN, Durability::Os, true), (Level::TEN, Durability::Sync, false)]
        {
            let mut table = Table { level, ..Table::new(ClusterId(1), 1, 16) };
            let id = table.create_keyspace("jobs", KeyspaceSettings::strong(1, durability)).unwrap();
            lose(&mut table, id, 3, 1);
            assert_eq!((table.losses.contains_key(&id), refused(&table, id)), (is_recorded, vec![]));
        }
    }
}
