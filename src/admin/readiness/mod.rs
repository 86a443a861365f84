//! Decides whether a process is ready, for `/readyz` and the metric `gtstore_ready`.
//!
//! While all servers are ready, any one of them may stop. A missing copy or vote therefore makes exactly one server
//! unready: the one that lacks it, if that answers at all. The others stay in their load balancer.
//!
//! ```text
//! node:  starting --has its copies and votes, has caught up, and can serve--> recovered
//!        ready only to let the next node start                                ready while it can serve
//! ```
//! A node returns to `starting` only to take another's place, so another node's restart does not make it unready. A
//! manager must vote in its group. It forwards HTTP requests to nodes, so it is also unready while those cannot serve.
//!
//! A node that refuses puts still serves reads and deletes, so it is ready. Only `/readyz/drain` counts that, and only
//! at the first of such nodes, because nodes tend to fill up together.

use super::finding::names;
use super::standing::{is_served, joined};
use crate::limits::READY_ALONE_AFTER_MS;
use gtstore_protocol::ring::{MemberState, Slot, Table};
use gtstore_protocol::types::{Health, Instant, NodeId, Room};
use gtstore_protocol::wire::SelfReport;
use gtstore_protocol::wire::client::{ClusterStatus, NodeStatus};
use gtstore_protocol::wire::group::GroupView;
use std::collections::BTreeSet;

const NO_ROOM: &str = "it refuses writes for lack of disk space or memory, so stop no other node";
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
    /// A manager's view of its group; `None` if the process is a node.
    pub group: Option<GroupView>,
}

/// The answer of `/readyz`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Verdict {
    /// Why the process is not ready; empty if it is.
    pub reasons: Vec<String>,
    /// A remark on a verdict of "ready". It says either why the node cannot serve requests yet, or why no other node
    /// should be stopped although this one is ready.
    pub note: Option<String>,
}

#[derive(Debug, Default)]
pub struct Readiness {
    started: Option<Instant>,
    /// Whether this process has finished starting. A node has done so once it has caught up and can serve. A manager
    /// has done so once it has been a voting member of a group that had an acting (leading) manager.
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
            let mut reasons =
                facts.group.as_ref().map_or(Vec::new(), |group| self.judge_group(group).reasons);
            reasons.extend([facts.cannot_serve(), full, old_table(status)].into_iter().flatten());
            return unready(reasons);
        };
        if status.observer == NodeId(0) {
            return unready(vec!["this node has not joined a cluster yet".to_owned()]);
        }
        if report.is_stopping {
            return unready(vec!["this node is stopping".to_owned()]);
        }
        let succession = facts.succession_left();
        self.has_recovered &= succession.is_none();
        let mut reasons = if self.has_recovered { Vec::new() } else { facts.recovery_left(report) };
        reasons.extend(succession);
        let Some(why) = facts.cannot_serve() else {
            self.has_recovered = reasons.is_empty();
            let note = facts.missing_owners().or_else(|| facts.lacks_room().then(|| NO_ROOM.to_owned()));
            return Verdict { reasons, note: note.filter(|_| self.has_recovered) };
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

    /// Decides whether a manager is ready, by its state in the group of managers alone; the nodes are ignored. "Ready"
    /// means that this manager votes, so that another manager may be stopped.
    pub fn judge_group(&mut self, group: &GroupView) -> Verdict {
        let reason = match group.managers.iter().find(|manager| manager.id == group.observer) {
            None if group.managers.is_empty() => Some("it has not joined a group of managers yet".to_owned()),
            None => Some("it is not a member of the group of managers".to_owned()),
            Some(own) if !own.state.votes() => Some(format!("it does not vote: {}", own.why)),
            // The lack of an acting manager counts only during startup. Later it means that another manager has failed
            // and a takeover is under way, which must not make this manager unready.
            Some(_) if !self.has_recovered && group.acting().is_none() => {
                Some("no manager acts yet".to_owned())
            }
            Some(_) => None,
        };
        self.has_recovered |= reason.is_none();
        Verdict { reasons: reason.into_iter().collect(), note: None }
    }

    /// Whether the verdict depends on the manager's view. A node alone cannot tell dead peers from a partition.
    pub fn needs_manager(&self, facts: &Facts) -> bool {
        let Some(report) = facts.report.as_ref().filter(|_| !self.has_recovered) else { return false };
        facts.cannot_serve().is_some() || facts.awaited(report).any(|peer| is_down(&facts.status, peer))
    }
}

impl Verdict {
    /// The answer of `/readyz/drain` at a node that is ready but refuses puts. Only the full node with the lowest id
    /// reports unready. `earlier` has the reports of the owners with lower ids ([`Facts::earlier_owners`]). If one of
    /// them lacks memory too, or has not replied and so might, this node stays ready.
    #[must_use]
    pub fn for_drain(self, earlier: &[Option<SelfReport>]) -> Self {
        match earlier.iter().all(|report| report.as_ref().is_some_and(|report| !lacks_memory(report))) {
            true => Self { reasons: vec![NO_ROOM.to_owned()], note: None },
            false => self,
        }
    }
}

impl Facts {
    /// The addresses of the owners with lower ids than this node, which must be asked whether they lack memory. Of all
    /// full nodes, only the one with the lowest id fails `/readyz/drain`. Returns `None` if this node cannot be that
    /// one: it has room, it is the only owner, another owner is not up, or an owner with a lower id is already known to
    /// lack room.
    #[must_use]
    pub fn earlier_owners(&self) -> Option<Vec<String>> {
        let earlier = || self.other_owners().filter(|row| row.node < self.status.observer);
        let is_due = self.lacks_room()
            && self.other_owners().next().is_some()
            && self.other_owners().all(|row| row.health == Health::Up)
            && earlier().all(|row| row.vitals.room == Room::Enough);
        is_due.then(|| earlier().map(|row| row.addr.clone()).collect())
    }

    /// Whether this node holds sectors, and refuses puts.
    fn lacks_room(&self) -> bool {
        let own = self.status.nodes.iter().find(|row| row.node == self.status.observer && row.sectors.0 > 0);
        own.is_some_and(|own| {
            own.vitals.room != Room::Enough || self.report.as_ref().is_some_and(lacks_memory)
        })
    }

    fn cannot_serve(&self) -> Option<String> {
        match self.table.as_ref().filter(|_| self.status.serving) {
            None => Some("the cluster does not serve yet".to_owned()),
            Some(table) if is_served(&self.status, table) => None,
            Some(_) => Some("too few nodes are up for a quorum, fallbacks included".to_owned()),
        }
    }

    /// The peers that a starting node has yet to compare its copies with, or to reach. In a new cluster there is
    /// nothing to compare, but a peer's name may not resolve for a while.
    fn awaited(&self, report: &SelfReport) -> impl Iterator<Item = NodeId> {
        let unreached = self.other_owners().filter(|row| row.health != Health::Up).map(|row| row.node);
        report.awaited.iter().copied().chain(unreached)
    }

    /// What a node has yet to do after its start. It does not wait for peers that are down.
    fn recovery_left(&self, report: &SelfReport) -> Vec<String> {
        let is_away = |peer| {
            is_down(&self.status, peer) && self.manager.as_ref().is_none_or(|manager| is_down(manager, peer))
        };
        let awaited: BTreeSet<NodeId> = self.awaited(report).filter(|&peer| !is_away(peer)).collect();
        let comparing = (!awaited.is_empty())
            .then(|| format!("it has just started, and has yet to catch up with {}", names(&awaited)));
        let learning = (report.learners > 0)
            .then(|| format!("it does not vote yet in {} of its strong shards", report.learners));
        [comparing, learning, self.repair_left(report), old_table(&self.status)]
            .into_iter()
            .flatten()
            .collect()
    }

    /// Says that a node has damaged copies, if the others can replace them. Otherwise the wait might never
    /// end, and a shard that is damaged at all its owners would keep them all out of the load balancer.
    fn repair_left(&self, report: &SelfReport) -> Option<String> {
        let (table, withheld) = (self.table.as_ref()?, &report.condition.withheld);
        let is_damaged = |row: &NodeStatus| row.node == self.status.observer && row.vitals.damaged > 0;
        let has_source = self.status.nodes.iter().any(is_damaged)
            && withheld.keyspaces.iter().all(|&keyspace| table.copies_of(keyspace).now > 1)
            && self.other_owners().all(|row| row.health == Health::Up && row.vitals.damaged == 0);
        has_source
            .then(|| format!("it has yet to repair its copies in {} of its sectors", withheld.sectors.len()))
    }

    /// If this node is replacing a lost node, describes what is still missing; otherwise `None`. The node that it
    /// replaces is either an earlier member at the same address, or an evicted member whose sectors it receives while
    /// it joins. A member that has already joined, and only helps to rebuild a lost node's copies, replaces nobody. All
    /// members may be doing that at once, and must not all become unready.
    fn succession_left(&self) -> Option<String> {
        let (table, me) = (self.table.as_ref()?, self.status.observer);
        let own = self.status.nodes.iter().find(|row| row.node == me)?;
        let slots = || table.sectors.iter().flat_map(|sector| &sector.slots);
        let sends_here = |node| {
            slots().any(|slot| matches!(*slot, Slot::Moving { old, new, .. } if old == node && new == me))
        };
        let is_predecessor = |row: &&NodeStatus| {
            (row.node < me && row.addr == own.addr)
                || (row.state == MemberState::Lost
                    && own.state == MemberState::Joining
                    && sends_here(row.node))
        };
        let NodeStatus { node, state, sectors: (left, _), .. } = self.other_owners().find(is_predecessor)?;
        Some(match state {
            MemberState::Lost => {
                format!("it takes the place of node {node}, and has yet to rebuild {left} of its sectors")
            }
            _ => format!(
                "node {node} had this address, and its copies of {left} sectors are missing. If that lasts, run \
                 'gtstore cluster replace {node} {me} --apply'"
            ),
        })
    }

    /// Warns that the cluster cannot spare a node, although this one is ready.
    fn missing_owners(&self) -> Option<String> {
        let down: BTreeSet<NodeId> =
            self.other_owners().filter(|row| row.health == Health::Down).map(|row| row.node).collect();
        (!down.is_empty())
            .then(|| format!("the copies of {} are missing, so stop no other node", names(&down)))
    }

    /// The other members that hold sectors.
    fn other_owners(&self) -> impl Iterator<Item = &NodeStatus> {
        self.status.nodes.iter().filter(|row| row.node != self.status.observer && row.sectors.0 > 0)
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

fn lacks_memory(report: &SelfReport) -> bool {
    report.memory.is_some_and(|memory| memory.pressure.refuses_puts())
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
