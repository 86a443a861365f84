//! Finds the *lapses* of each key: the times in which faults went beyond what a strong keyspace promises to survive.
//!
//! A lapse begins when a majority of the key's copies is lost at once, or when a restored owner is accepted by a peer
//! that cannot know better. A key's only owner has no such peer, so a process that runs although its clone has taken
//! over counts, too, and so does a former only owner whose table was restored with it. The lapse ends when all owners
//! vote and hold the same.

use super::copies::Copies;
use crate::ring::{Durability, Table};
use crate::sim::process::ProcId;
use crate::sim::world::{Harm, World};
use crate::types::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// Why the promise does not apply to a key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Excuse {
    /// A majority of its copies was lost at once.
    MajorityLost,
    /// An owner's directory was restored from a snapshot, and a peer could not notice.
    RestoreUnnoticed,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Lapse {
    pub(super) from_us: u64,
    pub(super) until_us: u64,
    pub(super) why: Excuse,
}

/// The losses of one key.
#[derive(Clone, Debug, Default)]
struct Losses {
    /// Nodes whose copy is lost and not yet rebuilt.
    lost: BTreeSet<NodeId>,
    lapses: Vec<Lapse>,
}

#[derive(Debug)]
pub(super) struct Lapses {
    keys: Vec<Losses>,
    /// The node that each process ran last.
    nodes: BTreeMap<ProcId, NodeId>,
    /// Nodes that a fault has harmed. No other node may claim a loss.
    harmed: BTreeSet<NodeId>,
    /// Restored nodes that no peer has told so.
    unaware: BTreeSet<NodeId>,
    /// For restored or cloned nodes: the process from whose directory the node goes on.
    admitted: BTreeMap<NodeId, ProcId>,
}

impl Lapses {
    pub(super) fn new(keys: usize) -> Self {
        Self {
            keys: vec![Losses::default(); keys],
            nodes: BTreeMap::new(),
            harmed: BTreeSet::new(),
            unaware: BTreeSet::new(),
            admitted: BTreeMap::new(),
        }
    }

    pub(super) fn of(&self, key: usize) -> &[Lapse] {
        &self.keys[key].lapses
    }

    pub(super) fn watch(&mut self, world: &mut World, table: &Table, durability: Durability) {
        self.nodes.extend(world.nodes().filter_map(|(proc, _)| Some((proc, world.node_id(proc)?))));
        let (mut hit, mut unnoticed) = (BTreeSet::new(), BTreeSet::new());
        for (proc, harm) in std::mem::take(&mut world.seen.harms) {
            let Some(&node) = self.nodes.get(&proc) else { continue };
            match harm {
                Harm::Unsynced => durability == Durability::Os && hit.insert(node),
                Harm::Dead => hit.insert(node),
                Harm::Rot => self.harmed.insert(node),
                Harm::Restored => {
                    self.admitted.insert(node, proc);
                    hit.insert(node) | self.unaware.insert(node)
                }
                Harm::Introduced { is_told: true } => self.unaware.remove(&node),
                Harm::Introduced { is_told: false } => self.unaware.contains(&node) && unnoticed.insert(node),
            };
        }
        self.harmed.extend(&hit);
        let running = world.nodes().filter_map(|(proc, _)| Some((proc, world.node_id(proc)?)));
        let is_outdated =
            |&(proc, node): &(ProcId, NodeId)| self.admitted.get(&node).is_some_and(|&other| other != proc);
        let doubled: BTreeSet<NodeId> = running.filter(is_outdated).map(|(_, node)| node).collect();
        for (key, losses) in self.keys.iter_mut().enumerate().filter(|_| !self.harmed.is_empty()) {
            let copies = Copies::of(key, table, world);
            let is_lost = |node: &NodeId| {
                hit.contains(node) || copies.is_lost(*node).unwrap_or(losses.lost.contains(node))
            };
            losses.lost = self.harmed.iter().copied().filter(is_lost).collect();
            let lost = copies.slots.iter().filter(|slot| losses.lost.contains(&slot.holder()));
            let why = if 2 * lost.count() > copies.slots.len() {
                Some(Excuse::MajorityLost)
            } else {
                let is_doubled = copies.slots.len() == 1 && copies.slots_of(&doubled) > 0;
                let is_claimed = self.unaware.iter().any(|&node| copies.is_claimed_by(node));
                (is_doubled || is_claimed || copies.slots_of(&unnoticed) > 0)
                    .then_some(Excuse::RestoreUnnoticed)
            };
            match (losses.lapses.last_mut().filter(|last| last.until_us == u64::MAX), why) {
                (None, Some(why)) => {
                    losses.lapses.push(Lapse { from_us: world.now_us, until_us: u64::MAX, why });
                }
                (Some(open), None) if copies.are_equal() => open.until_us = world.now_us,
                (Some(_), _) | (None, None) => {}
            }
        }
    }
}
