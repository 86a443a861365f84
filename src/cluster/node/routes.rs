//! What a request needs to know of its shard's owners, computed once for each table.
//!
//! Sectors with the same owners get the same number, whatever the order of their slots. Their requests go to the same
//! peers and count the same replies, so they can share a batch.

use gtstore_protocol::limits::REPLICAS_MAX;
use gtstore_protocol::ring::{Copies, Leaders, Sector, Slot, Table};
use gtstore_protocol::types::{Epoch, KeyspaceId, NodeId, SectorId, Shard};
use std::cell::OnceCell;
use std::collections::BTreeMap;

/// A shard, as seen from this node.
#[derive(Clone, Copy, Debug, Default)]
pub struct Route {
    pub conf_epoch: Epoch,
    /// A number for the shard's set of slots. Within one table, a keyspace's shards with the same owners have the same
    /// number.
    pub owners: u32,
    /// The shard's group. Strong keys can change together in one proposal if their shards have the same group. A group
    /// is named by the first sector that has these owners. A sector that is moving forms a group of its own, with the
    /// shards that are stored at its owners.
    pub group: SectorId,
    /// This node stores the shard. Both nodes of a moving slot do.
    pub is_owner: bool,
    /// This node has a complete copy, and so may coordinate.
    pub is_holder: bool,
}

/// The routes of one table. Each part is computed when it is first needed.
#[derive(Debug, Default)]
pub struct Routes {
    /// The routes, indexed by the present and the next number of copies, then by sector.
    routes: [[OnceCell<Vec<Route>>; REPLICAS_MAX + 1]; REPLICAS_MAX + 1],
    /// The keyspaces whose placement is changing. Their owners are those of no sector.
    relocations: OnceCell<BTreeMap<KeyspaceId, Relocation>>,
    /// By number of copies: the plain orders in which the holders lead the first strong keyspace.
    leaders: [Orders; REPLICAS_MAX + 1],
    /// By number of copies, then by turn: the orders that the table has dealt for spread keyspaces.
    dealt: [[Orders; REPLICAS_MAX]; REPLICAS_MAX + 1],
    /// The fallbacks, indexed by sector.
    fallbacks: OnceCell<Vec<OnceCell<Vec<NodeId>>>>,
}

/// For each sector, its holders in the order in which they lead.
type Orders = OnceCell<Vec<Vec<NodeId>>>;

/// The owners and routes of a keyspace whose placement is changing, indexed by sector.
#[derive(Debug)]
struct Relocation {
    sectors: Vec<Sector>,
    routes: Vec<Route>,
}

/// The routes of all shards of one keyspace. Code that handles many keys looks the keyspace up only once this way.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeyspaceRoutes<'a> {
    by_sector: &'a [Route],
    /// The sector whose route all shards have, if the keyspace is together.
    home: Option<SectorId>,
}

impl KeyspaceRoutes<'_> {
    /// Whether this node owns a shard, under the configuration that a peer has named. It is true only where
    /// [`View::check_owner`](crate::view::View::check_owner) succeeds, which also gives the reason for a refusal.
    #[inline]
    pub fn owns(self, sector: SectorId, conf_epoch: Epoch) -> bool {
        let route = self.of(sector);
        route.is_owner && route.conf_epoch == conf_epoch
    }

    /// The route of a shard. An unknown sector has no owners.
    #[inline]
    pub fn of(self, sector: SectorId) -> Route {
        let home = self.home.filter(|_| usize::from(sector.0) < self.by_sector.len());
        self.by_sector.get(usize::from(home.unwrap_or(sector).0)).copied().unwrap_or_default()
    }
}

impl Routes {
    /// The routes of a keyspace that has these copies.
    #[inline]
    pub fn of(&self, table: &Table, me: NodeId, keyspace: KeyspaceId, copies: Copies) -> KeyspaceRoutes<'_> {
        if let Some(relocation) = self.relocation(table, me, keyspace) {
            return KeyspaceRoutes { by_sector: &relocation.routes, home: None };
        }
        let routes = self.routes.get(usize::from(copies.now)).and_then(|it| it.get(usize::from(copies.next)));
        KeyspaceRoutes {
            by_sector: routes.map_or(&[], |it| it.get_or_init(|| routes_of(&table.sectors, me, copies))),
            home: keyspace.is_strong().then(|| table.homes.now.get(&keyspace).copied()).flatten(),
        }
    }

    /// The first `n` of the slots that `Table::slots_of` gives, without pairing nodes for each request.
    #[inline]
    pub fn slots<'a>(&'a self, table: &'a Table, me: NodeId, shard: Shard, n: u8) -> &'a [Slot] {
        match self.relocation(table, me, shard.0) {
            None => table.slots(table.home_of(shard), n),
            Some(relocation) => relocation.sectors.get(usize::from(shard.1.0)).map_or(&[], |it| &it.slots),
        }
    }

    /// The same nodes as `Table::leaders_of` gives, without sorting for each request.
    #[inline]
    pub fn leaders(&self, table: &Table, shard: Shard, n: u8) -> impl Iterator<Item = NodeId> + use<'_> {
        if !table.leaders.is_empty() && !table.homes.now.contains_key(&shard.0) {
            return self.dealt(table, shard, n.into()).iter().chain(&[][..]).copied();
        }
        let of_first = |sector: &Sector| sector.leaders(KeyspaceId::FIRST_STRONG, n.into()).collect();
        let all = self
            .leaders
            .get(usize::from(n))
            .map(|all| all.get_or_init(|| table.sectors.iter().map(of_first).collect()));
        let nodes =
            all.and_then(|all| all.get(usize::from(table.home_of(shard).0))).map_or(&[][..], Vec::as_slice);
        let chosen =
            table.chosen_leaders.get(&shard.0).and_then(|chosen| nodes.iter().position(|it| it == chosen));
        let (last, first) = nodes.split_at(chosen.unwrap_or_else(|| Leaders::turn(shard.0, nodes.len())));
        first.iter().chain(last).copied()
    }

    /// The nodes that stand in for absent owners of a sector, in order of preference.
    pub fn fallbacks(&self, table: &Table, sector: SectorId) -> &[NodeId] {
        let all = self.fallbacks.get_or_init(|| vec![OnceCell::new(); table.sectors.len()]);
        all.get(usize::from(sector.0)).map_or(&[], |known| known.get_or_init(|| table.fallbacks(sector)))
    }

    fn dealt(&self, table: &Table, (keyspace, sector): Shard, n: usize) -> &[NodeId] {
        let order = |sector: &Sector| table.leaders.order(sector, keyspace, n).collect();
        let all = self.dealt.get(n).and_then(|turns| turns.get(Leaders::turn(keyspace, n)));
        let all = all.map(|all| all.get_or_init(|| table.sectors.iter().map(order).collect()));
        all.and_then(|all| all.get(usize::from(sector.0))).map_or(&[], Vec::as_slice)
    }

    #[inline]
    fn relocation(&self, table: &Table, me: NodeId, keyspace: KeyspaceId) -> Option<&Relocation> {
        if table.homes.next.is_empty() {
            return None;
        }
        let all = || table.homes.next.keys().map(|&id| (id, Relocation::new(table, me, id))).collect();
        self.relocations.get_or_init(all).get(&keyspace)
    }
}

impl Relocation {
    fn new(table: &Table, me: NodeId, keyspace: KeyspaceId) -> Self {
        let owners_of = |shard| Sector {
            conf_epoch: table.home_sector(shard).conf_epoch,
            slots: table.slots_of(shard).into_owned(),
        };
        let sectors: Vec<Sector> = table.sector_ids().map(|sector| owners_of((keyspace, sector))).collect();
        let mut routes = routes_of(&sectors, me, table.copies_of(keyspace));
        // All moves of a change of placement finish at once, in one new table. So shards that have the same replica
        // slots now will keep equal owners, and can form one group although they are moving.
        routes.iter_mut().for_each(|route| route.group = SectorId(route.owners as u16));
        Self { sectors, routes }
    }
}

fn routes_of(sectors: &[Sector], me: NodeId, copies: Copies) -> Vec<Route> {
    let mut numbers = BTreeMap::new();
    let routes = sectors.iter().zip(0..).map(|(sector, number)| {
        let slots = || sector.slots.iter().take(copies.stored().into());
        // While N changes, a slot that counts under both the old and the new N differs from one that counts under only
        // one. So that is part of what sectors must share to get the same number.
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
    use gtstore_protocol::ring::{Durability, KeyspaceSettings, Level};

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

    #[test]
    fn nodes_and_clients_agree_on_the_leaders_that_the_table_has_dealt() {
        let before = table(1, settled(&[1, 2, 3]));
        let mut table = Table { level: Level::NEWEST, ..before.clone() };
        let owners = [[1, 2, 3], [2, 3, 4], [3, 4, 1], [4, 1, 2]];
        table.sectors = owners.map(|ids| Sector { slots: settled(&ids), ..Sector::default() }).into();
        let create = |name| table.create_keyspace(name, KeyspaceSettings::strong(3, Durability::Os)).unwrap();
        let ids = ["a", "b", "c", "d", "together"].map(create);
        table.homes.now.insert(ids[4], SectorId(2));
        table.deal_leaders(&before);
        let routes = Routes::default();
        assert!(!table.leaders.is_empty());
        for shard in ids.into_iter().flat_map(|id| table.sector_ids().map(move |sector| (id, sector))) {
            assert!(routes.leaders(&table, shard, 3).eq(table.leaders_of(shard)), "{shard:?}");
        }
    }
}
