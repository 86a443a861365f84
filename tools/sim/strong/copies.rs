//! Looks at the owners' copies of one strong key, or of a whole shard.

use super::workload::{KEYSPACE, key_bytes};
use crate::world::World;
use gtstore_cluster::node::Node;
use gtstore_engine::{Kind, Outline, Stored};
use gtstore_protocol::ring::{Durability, Slot, Table};
use gtstore_protocol::types::{Key, NodeId, Shard};
use gtstore_protocol::version::Sibling;
use std::collections::BTreeSet;

pub(super) struct Copies<'a> {
    world: &'a World,
    table: &'a Table,
    /// `None` for all keys of the shard.
    key: Option<Key>,
    shard: Shard,
    pub(super) durability: Durability,
    pub(super) slots: &'a [Slot],
}

impl<'a> Copies<'a> {
    pub(super) fn of(key: usize, table: &'a Table, world: &'a World) -> Self {
        let key = key_bytes(key);
        let shard = (table.keyspace(KEYSPACE).map(|(id, _)| id).unwrap_or_default(), table.sector_of(&key));
        Self { key: Some(key), ..Self::of_shard(shard, table, world) }
    }

    /// A keyspace that the table does not have as a strong one has no slots.
    pub(super) fn of_shard(shard: Shard, table: &'a Table, world: &'a World) -> Self {
        let keyspace = table.keyspaces.get(&shard.0).filter(|_| shard.0.is_strong());
        let (n, durability) =
            keyspace.map_or((0, Durability::Sync), |it| (it.settings.n, it.settings.durability));
        Self { world, table, key: None, shard, durability, slots: table.slots(shard.1, n) }
    }

    /// How many slots have one of these nodes.
    pub(super) fn slots_of(&self, nodes: &BTreeSet<NodeId>) -> usize {
        let has = |slot: &&Slot| slot.nodes().any(|node| nodes.contains(&node));
        self.slots.iter().filter(has).count()
    }

    /// Whether a node's own table makes it the key's only owner, although the key has moved on.
    pub(super) fn is_claimed_by(&self, node: NodeId) -> bool {
        let own = self.running(node).and_then(|node| node.table()).map(|table| table.slots(self.shard.1, 1));
        self.slots.len() == 1 && own == Some(&[Slot::Settled(node)]) && own != Some(self.slots)
    }

    /// Whether a node knows its copy to be lost; `None` if it is down. A shard is searched only if it `may_rot`.
    pub(super) fn is_lost(&self, node: NodeId, may_rot: bool) -> Option<bool> {
        let is_damaged = |held: Outline| held.siblings().iter().any(|sibling| sibling.content.damaged);
        let running = self.running(node)?;
        let has_damage = || match self.key {
            Some(_) => self.held_by(node).is_some_and(is_damaged),
            None => may_rot && running.engine().walk(self.shard, None).any(|(_, held)| is_damaged(held)),
        };
        Some(running.is_learner(self.shard) || has_damage())
    }

    /// Whether all owners vote, and hold the same.
    pub(super) fn are_equal(&self) -> bool {
        self.owners().all(|node| self.is_lost(node, true) == Some(false)) && self.have_one_ballot()
    }

    /// Whether all owners vote, have dropped the same value, and have marked it as damaged under a wrong clock. Their
    /// hashes are equal, so no repair starts. Only a sole owner is excused for a value that has not expired.
    pub(super) fn are_all_emptied(&self) -> bool {
        let is_sole = matches!(self.slots, [Slot::Settled(_)]);
        let has_emptied = |node| {
            let Some((running, held)) = self.running(node).zip(self.held_by(node)) else { return false };
            let past = running.engine().long_past();
            let is_emptied = |it: &Sibling<Stored>| {
                it.content.kind == Kind::Emptied && it.content.damaged && (is_sole || it.has_expired(past))
            };
            !running.is_learner(self.shard) && held.siblings().iter().all(is_emptied)
        };
        self.owners().all(has_emptied) && self.have_one_ballot()
    }

    fn have_one_ballot(&self) -> bool {
        self.ballots().windows(2).all(|pair| pair[0].1 == pair[1].1)
    }

    /// The ballot of each owner's register, if it has one.
    pub(super) fn ballots(&self) -> Vec<(NodeId, Option<u64>)> {
        let ballot = |node| Some(self.held_by(node)?.siblings().first()?.dot.seq);
        self.owners().map(|node| (node, ballot(node))).collect()
    }

    fn owners(&self) -> impl Iterator<Item = NodeId> {
        self.slots.iter().flat_map(Slot::nodes)
    }

    fn held_by(&self, node: NodeId) -> Option<Outline> {
        self.running(node)?.engine().outline(self.shard, self.key.as_ref()?)
    }

    /// The process at the node's address, and not a clone of it.
    fn running(&self, node: NodeId) -> Option<&Node> {
        let addr = &self.table.members.get(&node)?.addr;
        let is_it = |proc| self.world.node_id(proc) == Some(node) && self.world.name_of(proc) == addr;
        self.world.nodes().find(|entry| is_it(entry.0)).map(|entry| entry.1)
    }
}
