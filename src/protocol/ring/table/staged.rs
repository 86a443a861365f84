//! The membership changes that a table holds while they are staged. `ring::change` checks and applies them.

use crate::types::{NodeId, SectorId};
use std::fmt;

/// A membership change that an operator can stage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    /// Give sectors to a waiting node.
    Join(NodeId),
    /// Have a node hand over its data and leave.
    Leave(NodeId),
    /// Evict a dead node, and rebuild its sectors from their other owners.
    Replace {
        /// The dead node. It cannot rejoin.
        dead: NodeId,
        /// The replacement. With `None` the planner chooses among all members.
        by: Option<NodeId>,
    },
    /// Give a node a range of sectors.
    Move {
        /// The node that receives the sectors.
        to: NodeId,
        /// The first sector.
        first: SectorId,
        /// The last sector, inclusive.
        last: SectorId,
    },
    /// Change a node's share of the data.
    Weight {
        /// The node whose weight changes.
        node: NodeId,
        /// The new weight. The default is 100; with 0 the node owns nothing.
        weight: u16,
    },
    /// Rebalance the sectors over the current members.
    Balance {
        /// The checksum of the load measurement to balance by, or 0 to balance by sector count.
        load: u32,
    },
}

impl Change {
    /// The nodes that the change names.
    pub fn nodes(self) -> impl Iterator<Item = NodeId> {
        let (first, second) = match self {
            Change::Join(node)
            | Change::Leave(node)
            | Change::Weight { node, .. }
            | Change::Move { to: node, .. } => (Some(node), None),
            Change::Replace { dead, by } => (Some(dead), by),
            Change::Balance { .. } => (None, None),
        };
        first.into_iter().chain(second)
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Change::Join(node) => write!(f, "node {node} joins"),
            Change::Leave(node) => write!(f, "node {node} leaves"),
            Change::Replace { dead, by: Some(by) } => write!(f, "node {by} replaces node {dead}"),
            Change::Replace { dead, by: None } => {
                write!(f, "node {dead} is evicted, and rebuilt on the others")
            }
            Change::Move { to, first, last } => write!(f, "node {to} gets sectors {first} to {last}"),
            Change::Weight { node, weight } => write!(f, "node {node} weighs {weight}"),
            Change::Balance { load: 0 } => f.write_str("sectors are spread by their number"),
            Change::Balance { .. } => f.write_str("sectors are spread by measured load"),
        }
    }
}
