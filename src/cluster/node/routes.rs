//! What a request needs to know of its sector, computed once for each table.
//!
//! Sectors with the same owners get the same number, whatever the order of their slots. Their requests go to the same
//! peers and count the same replies, so they can share a batch.

use gtstore_protocol::limits::REPLICAS_MAX;
use gtstore_protocol::ring::{Copies, Sector, Slot, Table};
use gtstore_protocol::types::{Epoch, KeyspaceId, NodeId, SectorId, Shard};
use std::cell::OnceCell;
use std::collections::BTreeMap;

/// A sector, as seen from this node by a keyspace with a given number of copies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Route {
    pub conf_epoch: Epoch,
    /// A number for the sector's set of slots. Within one table, sectors with the same owners have the same number.
    pub owners: u32,
    /// Strong keys can change together in one proposal if their sectors have the same group. A group is named by the
    /// first sector with these owners. A moving sector is a group by itself.
    pub group: SectorId,
    /// This node stores the sector. Both nodes of a moving slot do.
    pub is_owner: bool,
    /// This node has a complete copy, and so may coordinate.
    pub is_holder: bool,
}

/// The routes of one table. Each part is computed when it is first needed.
#[derive(Debug, Default)]
pub struct Routes {
    /// The routes, indexed by the present and the next number of copies, then by sector.
    routes: [[OnceCell<Vec<Route>>; REPLICAS_MAX + 1]; REPLICAS_MAX + 1],
    /// By number of copies, then by sector: the holders in the order in which they lead the first strong keyspace.
    leaders: [OnceCell<Vec<Vec<NodeId>>>; REPLICAS_MAX + 1],
    /// The fallbacks, indexed by sector.
    fallbacks: OnceCell<Vec<OnceCell<Vec<NodeId>>>>,
}

impl Routes {
    /// The route of a sector for a keyspace with these copies; none if there is no such sector.
    #[inline]
    pub fn route(&self, table: &Table, me: NodeId, sector: SectorId, copies: Copies) -> Option<Route> {
        let routes = self.routes.get(usize::from(copies.now))?.get(usize::from(copies.next))?;
        let routes = routes.get_or_init(|| routes_of(table, me, copies));
        routes.get(usize::from(sector.0)).copied()
    }

    /// The same nodes as `Sector::leaders` gives, without sorting for each request.
    #[inline]
    pub fn leaders(
        &self,
        table: &Table,
        (keyspace, sector): Shard,
        n: u8,
    ) -> impl Iterator<Item = NodeId> + use<'_> {
        let of_first = |sector: &Sector| sector.leaders(KeyspaceId::FIRST_STRONG, n.into()).collect();
        let all = self
            .leaders
            .get(usize::from(n))
            .map(|all| all.get_or_init(|| table.sectors.iter().map(of_first).collect()));
        let nodes = all.and_then(|all| all.get(usize::from(sector.0))).map_or(&[][..], Vec::as_slice);
        let (last, first) = nodes
            .split_at(usize::from(keyspace.0.wrapping_sub(KeyspaceId::FIRST_STRONG.0)) % nodes.len().max(1));
        first.iter().chain(last).copied()
    }

    /// The nodes that stand in for absent owners of a sector, in order of preference.
    pub fn fallbacks(&self, table: &Table, sector: SectorId) -> &[NodeId] {
        let all = self.fallbacks.get_or_init(|| vec![OnceCell::new(); table.sectors.len()]);
        all.get(usize::from(sector.0)).map_or(&[], |known| known.get_or_init(|| table.fallbacks(sector)))
    }
}

fn routes_of(table: &Table, me: NodeId, copies: Copies) -> Vec<Route> {
    let mut numbers = BTreeMap::new();
    let routes = table.sectors.iter().zip(0..).map(|(sector, number)| {
        let slots = || sector.slots.iter().take(copies.stored().into());
        // While the number changes, the slots that count under both are not interchangeable with the others.
        let in_both = copies.now.min(copies.next);
        let mut set: Vec<_> =
            slots().zip(0..).map(|(slot, at)| (slot.holder(), slot.nodes().last(), at < in_both)).collect();
        set.sort_unstable();
        let is_moving = slots().any(|slot| slot.nodes().count() > 1);
        let owners = *numbers.entry(set).or_insert(number);
        Route {
            conf_epoch: sector.conf_epoch,
            owners,
            group: SectorId(if is_moving { number } else { owners } as u16),
            is_owner: slots().flat_map(Slot::nodes).any(|node| node == me),
            is_holder: sector.holders(copies.now.into()).any(|holder| holder == me),
        }
    });
    routes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{settled, table};

    #[test]
    fn nodes_and_clients_agree_on_the_leaders() {
        let (table, routes) = (table(1, settled(&[7, 2, 4])), Routes::default());
        for (turn, n) in (0..4).flat_map(|turn| (1..=3).map(move |n| (turn, n))) {
            let keyspace = KeyspaceId(KeyspaceId::FIRST_STRONG.0 + turn);
            assert!(
                routes
                    .leaders(&table, (keyspace, SectorId(0)), n)
                    .eq(table.sectors[0].leaders(keyspace, n.into()))
            );
        }
    }
}
