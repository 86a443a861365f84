//! Who leads the groups of the strong keyspaces that are spread (`docs/design/keyspaces.md`, "Together or spread").
//!
//! The manager deals the leaders, and records them in the table. So nodes and clients only look them up, and a new deal
//! can begin with the old one. A group without a record has the order of [`Sector::leaders`].
//!
//! Keyspaces with N copies take turns among N deals. So several keyspaces use all nodes even if there are fewer groups
//! than nodes.

mod chosen;
mod deal;
#[cfg(test)]
mod tests;

use super::{Level, Sector, Slot, Table};
use crate::limits::{DEALT_GROUPS_MAX, REPLICAS_MAX};
use crate::types::{KeyspaceId, NodeId, Shard};
use deal::{Group, deal};
use std::collections::{BTreeMap, BTreeSet};

/// The table's record of leaders. It is empty below level 11.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Leaders {
    /// By a group's holders in ascending order: its first choices in each turn. There are as many turns as holders.
    pub(crate) groups: BTreeMap<Vec<NodeId>, Vec<Choice>>,
}

/// A group's leader and that leader's successor, as positions among the group's holders.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Choice {
    pub(crate) leader: u8,
    pub(crate) successor: u8,
}

/// All that a deal for some number of copies depends on, besides the present leaders.
#[derive(PartialEq, Eq)]
struct Demand {
    /// By the holders that they have once all moves have ended: the number of sectors.
    sizes: BTreeMap<Vec<NodeId>, u64>,
    /// The weight of each of those holders.
    weights: BTreeMap<NodeId, u64>,
}

impl Leaders {
    /// Whether no group has a record.
    #[inline]
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Which of the `n` deals a keyspace with `n` copies uses.
    #[inline]
    #[must_use]
    pub fn turn(keyspace: KeyspaceId, n: usize) -> usize {
        usize::from(keyspace.0.wrapping_sub(KeyspaceId::FIRST_STRONG.0)) % n.max(1)
    }

    /// A sector's holders in the order in which they lead it, in a spread keyspace with `n` copies.
    pub fn order(
        &self,
        sector: &Sector,
        keyspace: KeyspaceId,
        n: usize,
    ) -> impl Iterator<Item = NodeId> + use<> {
        let (mut order, count) = ([NodeId(0); REPLICAS_MAX], sector.slots.len().min(n).min(REPLICAS_MAX));
        order.iter_mut().zip(sector.leaders(keyspace, n)).for_each(|(place, node)| *place = node);
        let mut holders = order;
        holders[..count].sort_unstable();
        let turns = self.groups.get(&holders[..count]);
        if let Some(choice) = turns.and_then(|turns| turns.get(Self::turn(keyspace, count))) {
            let is_at = |node, at: u8| holders.get(usize::from(at)) == Some(&node);
            order[..count].sort_by_key(|&node| (!is_at(node, choice.leader), !is_at(node, choice.successor)));
        }
        order.into_iter().take(count)
    }
}

impl Table {
    /// The holders of a strong shard, in the order in which they are preferred as its leader. Shards of a keyspace that
    /// have the same holders have the same order. It is rotated so that it begins with an operator's choice, if any.
    pub fn leaders_of(&self, shard: Shard) -> impl Iterator<Item = NodeId> + use<> {
        static NONE: Leaders = Leaders { groups: BTreeMap::new() };
        let leaders = if self.homes.now.contains_key(&shard.0) { &NONE } else { &self.leaders };
        let order = || leaders.order(self.home_sector(shard), shard.0, self.copies_of(shard.0).now.into());
        let chosen = self.chosen_leaders.get(&shard.0);
        let first = chosen.and_then(|&chosen| order().position(|node| node == chosen)).unwrap_or(0);
        order().skip(first).chain(order().take(first))
    }

    /// Brings the record of leaders up to date, in the table that follows `before`. It changes only with the sectors'
    /// final owners, their weights, or the numbers of copies that spread keyspaces have.
    pub fn deal_leaders(&mut self, before: &Table) {
        if self.level < Level::ELEVEN {
            return;
        }
        self.drop_void_choices();
        let (served, mut groups) = (before.spread_copies(), BTreeMap::new());
        for n in self.spread_copies() {
            let demand = self.demand(n);
            let mut record = self.leaders.groups.clone();
            record.retain(|holders, _| holders.len() == n);
            let is_dealt = demand.sizes.keys().all(|holders| record.contains_key(holders));
            if !is_dealt || demand != before.demand(n) {
                // The groups that the moves will dissolve keep their leaders until then.
                let present = self.holder_sets(n);
                record.retain(|holders, _| present.contains(holders));
                let dissolving = record.keys().filter(|&holders| !demand.sizes.contains_key(holders)).count();
                if demand.sizes.len() > 1 && demand.sizes.len() + dissolving <= DEALT_GROUPS_MAX {
                    let serving = if served.contains(&n) { before.holder_sets(n) } else { BTreeSet::new() };
                    record.extend(demand.deal(n, &serving, &before.leaders));
                }
            }
            // With one group, the plain order gives each turn another leader.
            if demand.sizes.len() > 1 || self.sectors.iter().any(Sector::is_moving) {
                groups.append(&mut record);
            }
        }
        self.leaders = Leaders { groups };
    }

    /// The numbers of copies, above one, of the strong keyspaces that are spread.
    fn spread_copies(&self) -> BTreeSet<usize> {
        let spread =
            self.keyspaces.iter().filter(|(id, _)| id.is_strong() && !self.homes.now.contains_key(id));
        spread.map(|(_, keyspace)| usize::from(keyspace.settings.n)).filter(|&n| n > 1).collect()
    }

    fn holder_sets(&self, n: usize) -> BTreeSet<Vec<NodeId>> {
        self.sectors.iter().filter_map(|sector| set_of(sector, n, Slot::holder)).collect()
    }

    fn demand(&self, n: usize) -> Demand {
        let final_holder = |slot: &Slot| slot.nodes().last().unwrap_or(slot.holder());
        let mut sizes = BTreeMap::new();
        for holders in self.sectors.iter().filter_map(|sector| set_of(sector, n, final_holder)) {
            *sizes.entry(holders).or_default() += 1;
        }
        // A holder that may own nothing, as one that is evicted without a replacement, leads only as a last resort.
        let weight_of = |node: &NodeId| {
            let member = self.members.get(node).filter(|member| member.may_own());
            member.map_or(1, |member| u64::from(member.weight) << 10)
        };
        let weights = sizes.keys().flatten().map(|node| (*node, weight_of(node))).collect();
        Demand { sizes, weights }
    }
}

impl Demand {
    /// The record of each group. Those in `serving` have leaders already, by `present` or else by the plain order.
    fn deal(
        &self,
        n: usize,
        serving: &BTreeSet<Vec<NodeId>>,
        present: &Leaders,
    ) -> impl Iterator<Item = (Vec<NodeId>, Vec<Choice>)> {
        let (nodes, weights): (Vec<NodeId>, Vec<u64>) = self.weights.iter().unzip();
        let index_of = |node: NodeId| nodes.partition_point(|&other| other < node);
        let mut records = vec![Vec::with_capacity(n); self.sizes.len()];
        for keyspace in (KeyspaceId::FIRST_STRONG.0..).take(n).map(KeyspaceId) {
            let group_of = |(holders, &sectors): (&Vec<NodeId>, &u64)| {
                let sector = Sector {
                    slots: holders.iter().copied().map(Slot::Settled).collect(),
                    ..Sector::default()
                };
                let order = Vec::from_iter(present.order(&sector, keyspace, n).map(index_of));
                Group {
                    leader: order.first().copied().filter(|_| serving.contains(holders)),
                    holders: order,
                    sectors,
                }
            };
            let dealt = deal(&Vec::from_iter(self.sizes.iter().map(group_of)), &weights);
            for ((record, holders), pair) in records.iter_mut().zip(self.sizes.keys()).zip(dealt) {
                let [leader, successor] =
                    pair.map(|at| holders.partition_point(|&node| node < nodes[at]) as u8);
                record.push(Choice { leader, successor });
            }
        }
        self.sizes.keys().cloned().zip(records)
    }
}

/// One node of each of a sector's first `n` slots, in ascending order; `None` if it has fewer slots.
fn set_of(sector: &Sector, n: usize, node_of: impl Fn(&Slot) -> NodeId) -> Option<Vec<NodeId>> {
    let mut nodes = Vec::from_iter(sector.slots.get(..n)?.iter().map(node_of));
    nodes.sort_unstable();
    Some(nodes)
}
