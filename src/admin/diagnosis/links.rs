//! The findings about servers that are down, or do not reach each other.

use crate::certificates::shut_out;
use crate::finding::{Finding, names};
use crate::service::Side;
use crate::survey::{Dial, MANAGER, Survey};
use gtstore_protocol::limits::ROUND_TRIP_MS_MAX;
use gtstore_protocol::types::{Health, NodeId};
use gtstore_protocol::wire::SelfReport;
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::client::v1::{Denial, Denied};
use std::collections::{BTreeMap, BTreeSet};

/// One node's health as the others see it.
pub(super) struct Sight {
    pub(super) node: NodeId,
    /// Whether the node has answered the survey.
    answers: bool,
    /// The observers, grouped by the health they report. The manager is 0.
    seen: BTreeMap<Health, BTreeSet<NodeId>>,
}

impl Sight {
    pub(super) fn of(survey: &Survey, node: NodeId) -> Self {
        let manager = survey.manager.iter().flatten().map(|status| (MANAGER, status));
        let observers = survey.views.iter().map(|(&observer, status)| (observer, status)).chain(manager);
        let mut seen: BTreeMap<Health, BTreeSet<NodeId>> = BTreeMap::new();
        for (observer, status) in observers.filter(|entry| entry.0 != node) {
            if let Some(row) = status.nodes.iter().find(|row| row.node == node) {
                seen.entry(row.health).or_default().insert(observer);
            }
        }
        Self { node, answers: survey.views.contains_key(&node), seen }
    }

    /// Drops the opinions of the observers that `keeps` rejects.
    fn keep_observers(&mut self, keeps: impl Fn(NodeId) -> bool) {
        self.seen.retain(|_, observers| {
            observers.retain(|&observer| keeps(observer));
            !observers.is_empty()
        });
    }

    /// Whether we or any observer can reach the node.
    pub(super) fn is_up(&self) -> bool {
        self.answers || self.seen.contains_key(&Health::Up)
    }

    /// The worst health that any observer accepted by `counts` reports. The manager is not on the data path, so it does
    /// not count.
    pub(super) fn worst_among(&self, counts: impl Fn(NodeId) -> bool) -> Health {
        let worst = self.seen.iter().rfind(|(_, by)| by.iter().any(|&peer| peer != MANAGER && counts(peer)));
        worst.map_or(Health::Up, |(&health, _)| health)
    }

    fn text(&self) -> String {
        let node = self.node;
        let mut seen = self.seen.iter().rev();
        match (seen.next(), seen.next()) {
            (None, _) => format!("node {node} does not answer"),
            (Some((health, by)), None) if !self.is_up() => {
                format!("node {node} is {health}, as seen by {}", names(by))
            }
            (Some(_), _) => {
                let by = self.seen.iter().rev().map(|(health, by)| format!("as {health} by {}", names(by)));
                let silent = if self.answers { "" } else { " did not answer this check; it" };
                format!("node {node}{silent} is seen {}", by.collect::<Vec<_>>().join(", and "))
            }
        }
    }
}

/// The finding about a node that some server cannot reach. If the cluster is partitioned, the nodes on other sides are
/// ignored.
pub(super) fn unreached(survey: &Survey, mut sight: Sight, sides: &[Side]) -> Option<Finding> {
    let node = sight.node;
    if let Some(fault) = survey.shut_out.get(&node) {
        return Some(shut_out(node, fault));
    }
    if let Some(side) = sides.iter().find(|side| sides.len() > 1 && side.nodes.contains(&node)) {
        sight.keep_observers(|observer| observer == MANAGER || side.nodes.contains(&observer));
    }
    let deaf = sight.seen.iter().filter(|(health, _)| !health.is_up()).flat_map(|(_, observers)| observers);
    let deaf: Vec<NodeId> = deaf.copied().collect();
    let (text, advice) = match (sight.answers, &deaf[..], survey.denials.get(&node)) {
        (true, [], _) => return None,
        (false, [], Some(denial)) => denies(node, denial),
        (true, [MANAGER], _) => unheard(node, survey.dials.get(&node)),
        _ => out_of_reach(&sight, survey.successor(node)),
    };
    Some(Finding::new("node", text, advice).about(node))
}

/// Text and advice for a node that is up, but denies us the connection.
fn denies(node: NodeId, Denial { cause, why, .. }: &Denial) -> (String, &'static str) {
    if *cause == Denied::NoTls {
        let advice = "A node without TLS: restart it with --tls DIR and an invitation from 'gtstore certs invite node \
                      NAME'. Until all nodes have TLS, 'gtstore --tls off health' checks them all.";
        return (format!("node {node} has no TLS yet, so a client with TLS cannot ask it"), advice);
    }
    let advice = "A node that refuses a login which others take: 'gtstore security status' shows whether it has the \
                  latest access list, and its log says why it refuses.";
    (format!("node {node} is up, but this check cannot log in there: {why}"), advice)
}

/// Text and advice for a node that only the manager does not hear.
fn unheard(node: NodeId, dial: Option<&Dial>) -> (String, &'static str) {
    let advice = "A node that only the manager does not hear must not be replaced. If it dials the wrong address, \
                  restart it with the right one as '--manager'. Otherwise check the network between the two.";
    (format!("node {node} serves, but the manager does not hear it{}", dialed(dial, "it dials")), advice)
}

/// Text and advice for a node that at least one observer cannot reach.
fn out_of_reach(sight: &Sight, successor: Option<NodeId>) -> (String, &'static str) {
    let advice = if sight.is_up() {
        "A node that some reach and others do not: if this lasts, check the network between them."
    } else if successor.is_some() {
        "An empty node at a dead one's address takes its place within seconds, unless it has --manual or that could \
         lose writes; the manager's log says why. If the old directory still exists, mount it and restart the node. \
         If it is lost, start any other nodes that are down, and run the command above."
    } else {
        "A node that is down: if its process has ended, start it again from its data directory; its log says \
         why it ended. If the process exists, it is paused, hung or cut off from the network. If it is lost \
         for good, rebuild its copies: see 'gtstore help cluster replace'."
    };
    let instead = successor.map(|other| {
        let command = format!("gtstore cluster replace {} {other} --apply", sight.node);
        format!("; node {other} is at its address now, and '{command}' gives it its place")
    });
    (sight.text() + &instead.unwrap_or_default(), advice)
}

/// The finding that the manager does not answer, or cannot store a new table.
pub(super) fn manager(reply: &Result<ClusterStatus, String>) -> Option<Finding> {
    match reply {
        Err(why) => {
            let advice = "Start the manager again. Reads and writes go on without it; no node can join, and no \
                          keyspace be made.";
            let step = "Start the manager again, or a majority of them if there are several. If they are running, \
                        'gtstore health --details' says why they cannot be reached.";
            let cause = "the manager does not answer";
            let finding = Finding::new("manager", format!("{cause} ({why})"), advice).with_step(step);
            Some(Finding { cause: Some(cause.to_owned()), ..finding })
        }
        Ok(status) => {
            let text = "the manager can change nothing: its disk is full or stalled";
            let advice = "Free some space on the manager's disk, or check it: pending changes are then applied. Reads \
                          and writes go on.";
            status.held_up.then(|| Finding::new("manager_disk", text, advice))
        }
    }
}

/// If the manager hears no node although some nodes answer, that is a single finding. The manager's opinions are then
/// removed from `sights`.
pub(super) fn manager_cut_off(survey: &Survey, sights: &mut [Sight]) -> Option<Finding> {
    let Some(Ok(ClusterStatus { observer: MANAGER, nodes, .. })) = &survey.manager else { return None };
    if survey.views.is_empty() || nodes.is_empty() || nodes.iter().any(|row| row.health.is_up()) {
        return None;
    }
    sights.iter_mut().for_each(|sight| sight.keep_observers(|observer| observer != MANAGER));
    let answering = names(&survey.views.keys().copied().collect());
    let dials = dialed(survey.dials.values().collect::<BTreeSet<_>>(), "they dial");
    let text = format!("the manager is cut off: it hears no node, but replies come from {answering}{dials}");
    let advice = "Reads and writes go on without the manager; no node can join, and no keyspace be made. If this \
                  lasts, check the network between it and the nodes. If it has a new address, restart each node with \
                  that as '--manager'.";
    let step = "Check the network between the manager and the nodes. If the manager has a new address, restart each \
                node with that as '--manager'.";
    Some(Finding::new("manager_cut_off", text, advice).with_step(step))
}

fn dialed<'a>(dials: impl IntoIterator<Item = &'a Dial>, who: &str) -> String {
    let dial = |Dial { addr, trouble }: &Dial| {
        if trouble.is_empty() { addr.clone() } else { format!("{addr} ({trouble})") }
    };
    let dials: Vec<String> = dials.into_iter().map(dial).collect();
    if dials.is_empty() { String::new() } else { format!("; {who} {}", dials.join(" or ")) }
}

pub(super) fn shared_addresses(status: &ClusterStatus) -> impl Iterator<Item = Finding> {
    let mut by_addr: BTreeMap<&str, BTreeSet<NodeId>> = BTreeMap::new();
    for row in status.nodes.iter().filter(|row| row.health.is_up()) {
        by_addr.entry(&row.addr).or_default().insert(row.node);
    }
    by_addr.into_iter().filter(|(_, nodes)| nodes.len() > 1).map(|(addr, nodes)| {
        let nodes = names(&nodes);
        let text = format!("{nodes} advertise the same address, {addr}: only one of them is reached there");
        let advice = "Nodes with the same address: restart each with one of its own that the other machines reach, \
                      with --advertise (and --advertise-clients, if it is given).";
        Finding::new("shared_address", text, advice)
    })
}

/// The finding that a node's round trips to some peers exceed the supported maximum. Its count is the longest round
/// trip, in milliseconds.
pub(super) fn too_far((node, report): (NodeId, &SelfReport)) -> Option<Finding> {
    let round_trip_ms = report.too_far.iter().map(|&(_, took_ms)| took_ms).max()?;
    let peers = names(&report.too_far.iter().map(|&(peer, _)| peer).collect());
    let text = format!(
        "node {node} is too far from {peers}: a round trip takes {round_trip_ms} ms, and up to {ROUND_TRIP_MS_MAX} ms \
         are served"
    );
    let advice = "Forwarded requests time out between nodes that are too far apart: bring them closer together. If \
                  they are close, look for a congested link or a machine that is overloaded.";
    let step = "Look for a congested link or an overloaded machine. If there is none, move the nodes closer together.";
    Some(Finding::new("distance", text, advice).with_step(step).about(node).counting(round_trip_ms.into()))
}
