//! Observes the members that were away while the others removed tombstones (reaping): for how long they did not know
//! that, and when they dropped their outdated data.

use super::World;
use crate::process::{ProcId, Running};
use gtstore_protocol::types::{Fence, NodeId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Absences {
    /// The highest fence at which any node has removed a tombstone. The fence is a cluster-wide counter by which
    /// replicas refuse data that was read before such a removal.
    reaped: Fence,
    nodes: BTreeMap<ProcId, Observed>,
}

#[derive(Debug, Default)]
struct Observed {
    adopted: Fence,
    /// The periods, in microseconds, in which this node did not know that other nodes had removed tombstones without
    /// it.
    unaware: Vec<(u64, u64)>,
    discarded: u64,
    /// When the process last dropped data, in microseconds, and the node id that it had then.
    discarded_at: Option<(u64, NodeId)>,
}

impl Absences {
    /// The number of nodes that, at some time in this period, had missed a removal of tombstones and did not know it.
    pub(crate) fn unaware_during(&self, from_us: u64, until_us: u64) -> usize {
        let overlaps = |&(from, until): &(u64, u64)| from <= until_us && from_us <= until;
        self.nodes.values().filter(|node| node.unaware.iter().any(overlaps)).count()
    }

    /// The nodes other than `spared` that have dropped data since `since_us`, because they learned that tombstones were
    /// removed while they were away.
    pub(super) fn discarders_since(
        &self,
        since_us: u64,
        spared: Option<NodeId>,
    ) -> impl Iterator<Item = ProcId> {
        let counts = move |(at_us, node): (u64, NodeId)| at_us >= since_us && Some(node) != spared;
        self.nodes
            .iter()
            .filter(move |(_, node)| node.discarded_at.is_some_and(counts))
            .map(|(&proc, _)| proc)
    }
}

impl Observed {
    fn compare(&mut self, reaped: Fence, now_us: u64) {
        match self.unaware.last_mut().filter(|period| period.1 == u64::MAX) {
            Some(period) if self.adopted >= reaped => period.1 = now_us,
            None if self.adopted < reaped => self.unaware.push((now_us, u64::MAX)),
            Some(_) | None => {}
        }
    }
}

impl World {
    /// Updates the observations of a node after it has handled an input.
    pub(super) fn notice_fence(&mut self, proc: ProcId) {
        let Running::Node(node) = &self.procs[proc.0].running else { return };
        let id = self.node_id(proc).unwrap_or_default();
        let observed = self.seen.absences.nodes.entry(proc).or_default();
        observed.adopted = node.fences().0;
        observed.compare(self.seen.absences.reaped, self.now_us);
        if std::mem::replace(&mut observed.discarded, node.discarded()) < node.discarded() {
            observed.discarded_at = Some((self.now_us, id));
        }
    }

    /// Records that a node has removed a tombstone. Every node whose fence (its count of such removal rounds) is lower
    /// is out of date from now on.
    pub(super) fn notice_reaping(&mut self, proc: ProcId) {
        let Running::Node(node) = &self.procs[proc.0].running else { return };
        let Absences { reaped, nodes } = &mut self.seen.absences;
        *reaped = node.fences().1.max(*reaped);
        // A node that is gone for good answers no read.
        for (_, observed) in nodes.iter_mut().filter(|(proc, _)| !self.gone.contains_key(proc)) {
            observed.compare(*reaped, self.now_us);
        }
    }
}
