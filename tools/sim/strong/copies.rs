//! Looks at the owners' copies of one strong key, or of a whole shard.

use super::workload::{KEYSPACE, key_bytes};
use crate::world::World;
use gtstore_engine::{Kind, Outline, Stored};
use gtstore_node::Node;
use gtstore_protocol::ring::{Durability, Slot, Table};
use gtstore_protocol::types::{Key, NodeId, Shard};
use gtstore_protocol::version::Sibling;
use std::collections::BTreeSet;

pub(super) struct Copies<'a> {
    world: &'a World,
    table: &'a Table,
    /// The key to look at; `None` for all keys of the shard.
    key: Option<Key>,
    shard: Shard,
    durability: Durability,
    pub(super) slots: Vec<Slot>,
}

impl<'a> Copies<'a> {
    pub(super) fn of(key: usize, table: &'a Table, world: &'a World) -> Self {
        let key = key_bytes(key);
        let shard = (table.keyspace(KEYSPACE).map(|(id, _)| id).unwrap_or_default(), table.sector_of(&key));
        Self { key: Some(key), ..Self::of_shard(shard, table, world) }
    }

    /// The copies of a whole shard. It has no replicas unless its keyspace is in the table and is strong.
    pub(super) fn of_shard(shard: Shard, table: &'a Table, world: &'a World) -> Self {
        let keyspace = table.keyspaces.get(&shard.0).filter(|_| shard.0.is_strong());
        let (n, durability) =
            keyspace.map_or((0, Durability::Sync), |it| (it.settings.n, it.settings.durability));
        Self {
            world,
            table,
            key: None,
            shard,
            durability,
            slots: table.slots_of(shard).iter().take(n.into()).copied().collect(),
        }
    }

    /// Whether the keyspace has or ever had the durability `os`.
    pub(super) fn was_ever_unsynced(&self) -> bool {
        self.durability == Durability::Os || self.table.has_become_synced(self.shard.0)
    }

    /// Whether a power loss may take writes from a node that has this table on its disk.
    pub(super) fn is_unsynced_at(&self, stored: Option<&Table>) -> bool {
        let keyspace = stored.and_then(|table| table.keyspaces.get(&self.shard.0));
        let is_behind = keyspace.is_none_or(|it| it.settings.durability == Durability::Os);
        self.durability == Durability::Os || (self.was_ever_unsynced() && is_behind)
    }

    /// How many of the replica positions (slots) are held by one of these nodes, or are moving to one.
    pub(super) fn slots_of(&self, nodes: &BTreeSet<NodeId>) -> usize {
        let has = |slot: &&Slot| slot.nodes().any(|node| nodes.contains(&node));
        self.slots.iter().filter(has).count()
    }

    /// Whether this node's outdated table still names it as the key's only owner, although the current table does not.
    pub(super) fn is_claimed_by(&self, node: NodeId) -> bool {
        let own = self
            .running(node)
            .and_then(|node| node.table())
            .and_then(|table| table.slots_of(self.shard).first().copied());
        self.slots.len() == 1 && own == Some(Slot::Settled(node)) && own.as_ref() != self.slots.first()
    }

    /// Whether a node knows its copy to be lost; `None` if the node is down. A whole shard is searched for damage only
    /// if `may_rot` is set.
    pub(super) fn is_lost(&self, node: NodeId, may_rot: bool) -> Option<bool> {
        let is_damaged = |held: Outline| held.siblings().iter().any(|sibling| sibling.content.damaged);
        let running = self.running(node)?;
        let has_damage = || match self.key {
            Some(_) => self.held_by(node).is_some_and(is_damaged),
            None => may_rot && running.engine().walk(self.shard, None).any(|(_, held)| is_damaged(held)),
        };
        Some(running.is_learner(self.shard) || has_damage())
    }

    /// Whether no owner has lost its copy, and all store the key under the same Paxos ballot.
    pub(super) fn are_equal(&self) -> bool {
        self.owners().all(|node| self.is_lost(node, true) == Some(false)) && self.have_one_ballot()
    }

    /// Whether all owners vote, and all have discarded the same value and marked it as damaged, as happens under a
    /// wrong clock. Their hashes are then equal, so no repair starts. The value must have expired by now, unless the
    /// key has only one owner.
    pub(super) fn are_all_emptied(&self) -> bool {
        let is_sole = matches!(self.slots[..], [Slot::Settled(_)]);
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

    /// The Paxos ballot under which each owner stores the key, if it has the key.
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

    /// The running node at this member's address. A clone of it at another address does not count.
    fn running(&self, node: NodeId) -> Option<&Node> {
        let addr = &self.table.members.get(&node)?.addr;
        let is_it = |proc| self.world.node_id(proc) == Some(node) && self.world.name_of(proc) == addr;
        self.world.nodes().find(|entry| is_it(entry.0)).map(|entry| entry.1)
    }
}
