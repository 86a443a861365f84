//! Decides from which nodes a node of a large cluster gets the cluster's time. This module sends no messages.
//!
//! ```text
//! 9 members, the panel: read each other's clocks  <--  the next 72 ask two of those  <--  the next 576  <-- ...
//! ```
//! All nodes must go by the same clocks, or a lease would end early when its leader changes. If all read the panel
//! themselves, its members would need a link from every node. The order follows from the table: the oldest member of
//! each zone, then the second oldest, and so on.

use crate::limits::{CLOCK_PANEL, CLOCK_PANEL_MIN, CLOCK_RELAYS, CLOCK_TIER_GROWTH};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::NodeId;
use std::collections::BTreeMap;

/// Where the cluster's time comes from.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Source {
    /// The median of this node's clock and those of its neighbours.
    #[default]
    Neighbours,
    /// The median of this node's clock and those of the panel's other members.
    Panel(Vec<NodeId>),
    /// The time as these nodes report it, which are nearer to the panel.
    Relays(Vec<NodeId>),
}

/// The members in the order of their tiers; none in a small cluster.
#[derive(Debug, Default)]
pub(super) struct Tiers(Vec<NodeId>);

impl Source {
    /// The nodes that must be reached to get the time from this source.
    pub fn nodes(&self) -> &[NodeId] {
        match self {
            Source::Neighbours => &[],
            Source::Panel(nodes) | Source::Relays(nodes) => nodes,
        }
    }
}

impl Tiers {
    pub(super) fn new(table: &Table) -> Self {
        let mut counts = BTreeMap::<&str, usize>::new();
        let members = table.present().filter(|&(node, _)| !table.is_lost(node)).map(|(node, member)| {
            (*counts.entry(&member.zone).and_modify(|count| *count += 1).or_default(), node)
        });
        let mut order: Vec<_> = members.collect();
        order.sort_unstable();
        Self(order.into_iter().map(|(_, node)| node).collect())
    }

    /// The source of the time for the node `me`. A node that hears too few of the panel goes by its neighbours' clocks,
    /// so that keys still expire.
    pub(super) fn source(&self, me: NodeId, answers: impl Fn(NodeId) -> bool) -> Source {
        let panel = || self.0.iter().copied().take(CLOCK_PANEL);
        let is_heard = panel().filter(|&node| node == me || answers(node)).count() >= CLOCK_PANEL_MIN;
        let Some(rank) = self.0.iter().position(|&node| node == me).filter(|_| is_heard) else {
            return Source::Neighbours;
        };
        if rank < CLOCK_PANEL {
            return Source::Panel(panel().filter(|&node| node != me).collect());
        }
        let (mut tier, mut above) = (0..CLOCK_PANEL, Vec::new());
        while tier.end <= rank {
            above.push(&self.0[tier.clone()]);
            tier = tier.end..tier.end + tier.len() * CLOCK_TIER_GROWTH;
        }
        let candidates =
            above.iter().rev().flat_map(|tier| tier.iter().cycle().skip(rank % tier.len()).take(tier.len()));
        Source::Relays(candidates.copied().filter(|&node| answers(node)).take(CLOCK_RELAYS).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::super::neighbours::tests::table_of;
    use super::*;

    #[test]
    fn the_panel_spans_the_zones_and_no_node_is_asked_by_many() {
        let tiers = Tiers::new(&table_of(300));
        let panel = [101, 201, 2, 102, 202, 3, 103, 203].map(NodeId).to_vec();
        assert_eq!(tiers.source(NodeId(1), |_| true), Source::Panel(panel));
        let mut asked: Vec<_> =
            (1..=300).flat_map(|id| tiers.source(NodeId(id), |_| true).nodes().to_vec()).collect();
        asked.sort_unstable();
        assert_eq!(asked.chunk_by(|a, b| a == b).map(<[_]>::len).max(), Some(24));
    }

    #[test]
    fn a_silent_tier_is_skipped_and_a_silent_panel_is_replaced_by_the_neighbours() {
        let tiers = Tiers::new(&table_of(100));
        assert_eq!(tiers.source(NodeId(100), |node| node.0 <= 3), Source::Relays(vec![NodeId(1), NodeId(2)]));
        assert_eq!(tiers.source(NodeId(100), |node| node.0 > 7), Source::Neighbours);
    }
}
