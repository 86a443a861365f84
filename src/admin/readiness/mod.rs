//! Decides whether a process is ready, for `/readyz` and the metric `gtstore_ready`.
//!
//! ```text
//! node:  starting --caught up with every peer that is up, and can serve--> recovered
//!        ready only to let the next node start                             ready while it can serve
//! ```
//! A node never returns to `starting`, so another node's restart does not make it unready. The manager forwards HTTP
//! requests to nodes, and is ready while the cluster can serve.

use super::finding::names;
use super::standing::{is_served, joined};
use crate::limits::READY_ALONE_AFTER_MS;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Health, Instant, NodeId};
use gtstore_protocol::wire::SelfReport;
use gtstore_protocol::wire::client::ClusterStatus;
use std::collections::BTreeSet;

const HELD_UP: &str = "it cannot store its table: its disk is full or stalled, or too few managers answer";

/// What a process knows when it is asked.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub status: ClusterStatus,
    /// The process's table; `None` until a node has joined.
    pub table: Option<Table>,
    /// The node's report on itself; `None` if the process is a manager.
    pub report: Option<SelfReport>,
    /// The manager's view, if [`Readiness::needs_manager`] and the manager has replied.
    pub manager: Option<ClusterStatus>,
}

/// The answer of `/readyz`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Verdict {
    /// Why the process is not ready; empty if it is.
    pub reasons: Vec<String>,
    /// Why a node that counts as ready cannot serve yet.
    pub note: Option<String>,
}

#[derive(Debug, Default)]
pub struct Readiness {
    started: Option<Instant>,
    has_recovered: bool,
}

impl Readiness {
    /// Records the start of the process. Later calls change nothing.
    pub fn start(&mut self, now: Instant) -> Instant {
        *self.started.get_or_insert(now)
    }

    /// Judges the facts, and remembers a node's recovery.
    pub fn judge(&mut self, facts: &Facts, now: Instant) -> Verdict {
        let unready = |reasons| Verdict { reasons, note: None };
        let status = &facts.status;
        let Some(report) = &facts.report else {
            let full = status.held_up.then(|| HELD_UP.to_owned());
            return unready([facts.cannot_serve(), full, old_table(status)].into_iter().flatten().collect());
        };
        if status.observer == NodeId(0) {
            return unready(vec!["this node has not joined a cluster yet".to_owned()]);
        }
        if report.is_stopping {
            return unready(vec!["this node is stopping".to_owned()]);
        }
        let mut reasons = if self.has_recovered { Vec::new() } else { facts.recovery_left(report) };
        let Some(why) = facts.cannot_serve() else {
            self.has_recovered = reasons.is_empty();
            return unready(reasons);
        };
        // An orchestrator may start the next node only once this one is ready, so a node that waits for the others
        // reports ready. That is harmless, since no other node could serve the requests.
        let has_waited = now >= self.start(now).after_ms(READY_ALONE_AFTER_MS);
        if !self.has_recovered && reasons.is_empty() && has_waited && facts.are_others_not_started() {
            return Verdict { reasons, note: Some(format!("{why}; start the other nodes")) };
        }
        reasons.insert(0, why);
        unready(reasons)
    }

    /// Whether the verdict depends on the manager's view. A node alone cannot tell dead peers from a partition.
    pub fn needs_manager(&self, facts: &Facts) -> bool {
        let Some(report) = facts.report.as_ref().filter(|_| !self.has_recovered) else { return false };
        facts.cannot_serve().is_some() || report.awaited.iter().any(|&peer| is_down(&facts.status, peer))
    }
}

impl Facts {
    fn cannot_serve(&self) -> Option<String> {
        match self.table.as_ref().filter(|_| self.status.serving) {
            None => Some("the cluster does not serve yet".to_owned()),
            Some(table) if is_served(&self.status, table) => None,
            Some(_) => Some("too few nodes are up for a quorum, fallbacks included".to_owned()),
        }
    }

    /// What a node has yet to do after its start. It does not wait for peers that are down.
    fn recovery_left(&self, report: &SelfReport) -> Vec<String> {
        let is_away = |peer| {
            is_down(&self.status, peer) && self.manager.as_ref().is_none_or(|manager| is_down(manager, peer))
        };
        let awaited: BTreeSet<NodeId> =
            report.awaited.iter().copied().filter(|&peer| !is_away(peer)).collect();
        let comparing = (!awaited.is_empty())
            .then(|| format!("it has just started, and has yet to catch up with {}", names(&awaited)));
        let learning = (report.learners > 0)
            .then(|| format!("it does not vote yet in {} of its strong shards", report.learners));
        [comparing, learning, old_table(&self.status)].into_iter().flatten().collect()
    }

    /// Whether the manager hears this node, and confirms that too few others run.
    fn are_others_not_started(&self) -> bool {
        let (Some(manager), Some(table)) = (&self.manager, &self.table) else { return false };
        let is_short = match manager.serving {
            true => !is_served(manager, table),
            false => joined(manager) < table.members_min.into(),
        };
        is_short && !is_down(manager, self.status.observer)
    }
}

fn is_down(status: &ClusterStatus, node: NodeId) -> bool {
    status.nodes.iter().all(|row| row.node != node || row.health == Health::Down)
}

fn old_table(status: &ClusterStatus) -> Option<String> {
    let newest =
        status.nodes.iter().filter(|node| node.health.is_up()).map(|node| node.vitals.epoch).max()?;
    (newest > status.epoch).then(|| format!("its table has epoch {}, others have {newest}", status.epoch))
}

#[cfg(test)]
mod tests;
