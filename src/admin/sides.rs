//! Groups the nodes into the sides of a partition, by who hears whom. A cluster without a partition has one side.

use super::survey::{MANAGER, Survey};
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::types::{Health, NodeId};
use gtstore_protocol::wire::client::ClusterStatus;
use std::collections::{BTreeMap, BTreeSet};

/// Which nodes run, and which other nodes each of them hears. The manager is not on the data path, so its view counts
/// only if no node has reported a view.
#[derive(Debug)]
pub(super) struct Hearing {
    /// The nodes that have answered the survey, and those that such a node sees as up.
    running: BTreeSet<NodeId>,
    /// The nodes that each node hears. A node that has not reported its view has no entry.
    heard_by: BTreeMap<NodeId, BTreeSet<NodeId>>,
}

impl Hearing {
    pub(super) fn of(survey: &Survey) -> Self {
        let first = Some((survey.status.observer, &survey.status)).filter(|&(node, _)| node != MANAGER);
        let views: BTreeMap<NodeId, &ClusterStatus> =
            first.into_iter().chain(survey.views.iter().map(|(&node, view)| (node, view))).collect();
        let mut running: BTreeSet<NodeId> = views.keys().copied().collect();
        for view in views.values().copied().chain(views.is_empty().then_some(&survey.status)) {
            running.extend(at_worst(view, Health::Up));
        }
        let members = survey.status.nodes.iter().filter(|row| row.state != MemberState::Lost);
        let running = &running & &members.map(|row| row.node).collect();
        let heard = |(&node, view): (&NodeId, &&ClusterStatus)| {
            (node, at_worst(view, Health::Suspected).filter(|other| running.contains(other)).collect())
        };
        Self { heard_by: views.iter().map(heard).collect(), running }
    }

    /// Whether `node` can send requests to `other`. A node that has reported no view is presumed to hear all running
    /// nodes.
    pub(super) fn hears(&self, node: NodeId, other: NodeId) -> bool {
        self.heard_by.get(&node).unwrap_or(&self.running).contains(&other)
    }

    /// The connected components of the running nodes, ordered by their lowest ids. There is always at least one.
    pub(super) fn sides(&self) -> Vec<BTreeSet<NodeId>> {
        let says = |node, other| self.heard_by.get(&node).is_some_and(|heard| heard.contains(&other));
        let (mut left, mut sides) = (self.running.clone(), Vec::new());
        while let Some(first) = left.pop_first() {
            let (mut side, mut open) = (BTreeSet::new(), vec![first]);
            while let Some(node) = open.pop() {
                side.insert(node);
                open.extend(left.extract_if(.., |&other| says(node, other) || says(other, node)));
            }
            sides.push(side);
        }
        if self.heard_by.is_empty() || sides.is_empty() { vec![self.running.clone()] } else { sides }
    }
}

fn at_worst(view: &ClusterStatus, health: Health) -> impl Iterator<Item = NodeId> {
    view.nodes.iter().filter(move |row| row.health <= health).map(|row| row.node)
}
