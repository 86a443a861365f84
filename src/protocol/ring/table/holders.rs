//! The choice of fallbacks. Every write that an owner misses needs the set of nodes that hold sectors, so that set
//! is cached per table.

use super::{Slot, Table};
use crate::limits::FALLBACKS_MAX;
use crate::ring::Level;
use crate::types::{NodeId, SectorId};
use std::collections::BTreeSet;
use std::sync::OnceLock;

/// The nodes that hold sectors, computed on first use. The table's sectors must not change after that: make a new
/// table from a clone.
#[derive(Debug, Default)]
pub struct Holders(OnceLock<BTreeSet<NodeId>>);

impl Clone for Holders {
    /// Returns an empty cache, because the cloned table may be changed.
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for Holders {
    /// Always equal, because the cache is derived from the rest of the table.
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Holders {}

impl Table {
    /// The nodes that stand in for a sector's unreachable owners (its fallbacks), in order. They are the nodes that
    /// store the following sectors and are not owners of this one. The scan stops once all possible fallbacks are
    /// found. From protocol level 11 on, fallbacks that share no host with an owner come first. That rule depends on
    /// the level because all nodes, whatever their release, must agree on the order.
    #[inline]
    #[must_use]
    pub fn fallbacks(&self, id: SectorId) -> Vec<NodeId> {
        let mut told: BTreeSet<NodeId> = self.sector(id).slots.iter().flat_map(Slot::nodes).collect();
        // To know when the scan can stop, count the nodes that store some sector rather than all members. The scan
        // would never find a member that stores nothing.
        let find = || self.sectors.iter().flat_map(|sector| &sector.slots).map(Slot::holder).collect();
        let count = self.holders.0.get_or_init(find).difference(&told).take(FALLBACKS_MAX).count();
        let mut fallbacks = Vec::with_capacity(count);
        let further = self.sectors.iter().cycle().skip(usize::from(id.0) + 1).take(self.sectors.len());
        for node in further.flat_map(|sector| &sector.slots).map(Slot::holder) {
            if fallbacks.len() >= count {
                break;
            }
            if told.insert(node) {
                fallbacks.push(node);
            }
        }
        if self.level >= Level::ELEVEN {
            let owners = || self.sector(id).slots.iter().filter_map(|slot| self.host(slot.holder()));
            fallbacks.sort_by_cached_key(|&node| owners().any(|host| Some(host) == self.host(node)));
        }
        fallbacks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{ClusterId, Epoch};

    #[test]
    fn nodes_of_further_sectors_stand_in_and_none_that_holds_nothing_is_looked_for() {
        let mut table = Table::new(ClusterId(1), 2, 4);
        let owners = [[1, 2], [2, 3], [3, 1], [4, 1]];
        for (sector, owners) in table.sectors.iter_mut().zip(owners) {
            sector.slots = owners.map(|node| Slot::Settled(NodeId(node))).to_vec();
        }
        let fallbacks = |table: &Table, at| table.fallbacks(SectorId(at)).iter().map(|node| node.0).collect();
        let of_each = |table: &Table| [0, 1, 2, 3].map(|at| -> Vec<u32> { fallbacks(table, at) });
        assert_eq!(of_each(&table), [vec![3, 4], vec![1, 4], vec![4, 2], vec![2, 3]]);

        // A copy starts moving to node 5. The node has no complete copy of anything yet, so the fallbacks must not
        // change.
        let mut next = table.clone();
        next.sectors[3].slots[0] = Slot::Moving { old: NodeId(4), new: NodeId(5), since: Epoch(2) };
        assert_eq!(of_each(&next), of_each(&table));
        assert_eq!(next.holders.0.get().map(BTreeSet::len), Some(4));
        next = next.clone();
        next.sectors[3].slots[0] = Slot::Settled(NodeId(5));
        assert_eq!(fallbacks(&next, 0), vec![3, 5]);
    }
}
