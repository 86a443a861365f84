//! Counts brief problems, such as outages. A gauge would miss those that begin and end between two Prometheus scrapes.
//!
//! [`events`](super::events) passes on each status that it polls. `/metrics` reports the counts.

use gtstore_protocol::types::{NodeId, Room};
use gtstore_protocol::wire::client::ClusterStatus;
use std::collections::BTreeSet;

/// How often each trouble has begun since the process started.
#[derive(Debug, Default)]
pub(super) struct Troubles {
    /// How often a member that was up went down or was cut off.
    pub(super) member_outages: u64,
    /// How often this node's disk ran out of room for values.
    pub(super) disk_full: Onsets,
    /// How often this node found its log damaged.
    pub(super) damage_found: Onsets,
    members_up: BTreeSet<NodeId>,
}

/// Counts how often a condition becomes true.
#[derive(Debug, Default)]
pub(super) struct Onsets {
    pub(super) count: u64,
    holds: bool,
}

impl Onsets {
    fn note(&mut self, holds: bool) {
        self.count += u64::from(holds && !self.holds);
        self.holds = holds;
    }
}

impl Troubles {
    pub(super) fn note(&mut self, status: &ClusterStatus) {
        let (up, down): (Vec<_>, Vec<_>) = status.nodes.iter().partition(|node| node.health.is_up());
        self.member_outages += down.iter().filter(|node| self.members_up.contains(&node.node)).count() as u64;
        self.members_up = up.iter().map(|node| node.node).collect();
        if let Some(own) = status.nodes.iter().find(|node| node.node == status.observer) {
            self.disk_full.note(own.vitals.room != Room::Enough);
            self.damage_found.note(own.vitals.damaged > 0);
        }
    }
}
