//! Derives findings from a survey, or from a single status.

use super::finding::{Debt, Finding, MANAGER, Sight, WaitsFor};
use super::quorum::{is_served, without_majority, without_quorum};
use super::standing::joined;
use super::survey::{Replies, Survey, answered};
use crate::limits::{CLOCK_OFFSET_MS_MAX, PREPARED_OVERDUE_MS};
use crate::ring::{MemberState, Sector, Slot, Table};
use crate::types::{Health, NodeId, Room};
use crate::wire::SelfReport;
use crate::wire::client::{ClusterStatus, NodeStatus};
use std::collections::{BTreeMap, BTreeSet};

/// All problems that a survey shows, the worst first within a kind.
pub(crate) fn diagnose(survey: &Survey) -> Vec<Finding> {
    let mut findings = Vec::from_iter(not_serving(&survey.status, survey.table.as_ref()));
    let status = data_path_view(survey);
    let no_quorum = survey.table.as_ref().and_then(|table| no_quorum(&status, table));
    let is_refused = |finding: &Finding| !matches!(finding, Finding::NoQuorum { stood_in: true, .. });
    findings.extend(no_quorum.clone().filter(is_refused));
    findings.extend(no_majority(&status, survey.table.as_ref()));
    if let Some(Err(why)) = &survey.manager {
        findings.push(Finding::NoManager { why: why.clone() });
    }
    if matches!(&survey.manager, Some(Ok(status)) if status.held_up) {
        findings.push(Finding::ManagerFull);
    }
    // The manager sees all nodes up, since they dial it.
    findings.extend(shared_addresses(survey.manager.iter().flatten().next().unwrap_or(&survey.status)));
    let mut sights: Vec<Sight> = survey.status.nodes.iter().map(|node| sight(survey, node.node)).collect();
    findings.extend(manager_cut_off(survey, &mut sights));
    let up: BTreeSet<NodeId> = sights.iter().filter(|sight| sight.is_up()).map(|sight| sight.node).collect();
    let given_up: BTreeMap<NodeId, u16> = given_up(&survey.status).collect();
    let is_amiss = |sight: &Sight| !sight.is_well() && !given_up.contains_key(&sight.node);
    findings.extend(sights.into_iter().filter(is_amiss).map(Finding::Node));
    findings.extend(given_up.iter().map(|(&node, &sectors)| Finding::GivenUp { node, sectors }));
    findings.extend(survey.table.iter().flat_map(|table| copies(table.n, &table.sectors, &up)));
    findings.extend(no_quorum.filter(|finding| !is_refused(finding)));
    let no_room: BTreeMap<NodeId, Room> = no_room(survey).filter(|entry| up.contains(&entry.0)).collect();
    findings.extend(no_room.iter().map(|(&node, &room)| Finding::NoRoom { node, room }));
    findings.extend(owed(survey, &no_room, &up));
    findings.extend(lacking(survey));
    findings.extend(self_reports(survey).filter_map(damaged));
    findings.extend(fresh_reports(survey).filter_map(forgetful));
    findings.extend(fresh_reports(survey).filter_map(overloaded));
    findings.extend(in_doubt(survey));
    findings.extend(too_far(&survey.reports));
    findings.extend(unreaped(&survey.reports));
    findings.extend(clocks(&survey.reports));
    findings.extend(ending_certificates(survey));
    findings
}

fn ending_certificates(survey: &Survey) -> impl Iterator<Item = Finding> {
    answered(&survey.postures).filter_map(|(of, posture)| {
        let expiry = posture.expiry.filter(|expiry| expiry.is_near)?;
        Some(Finding::Certificate { of, left_s: expiry.left_s })
    })
}

/// The status by which quorums are judged. The manager is not on the data path, so a node that it does not hear counts
/// as up if it answers and another node hears it.
fn data_path_view(survey: &Survey) -> ClusterStatus {
    let mut status = survey.status.clone();
    for row in status.nodes.iter_mut().filter(|_| survey.status.observer == MANAGER) {
        let Sight { answers, seen, .. } = sight(survey, row.node);
        if answers && (survey.views.len() == 1 || seen.contains_key(&Health::Up)) {
            row.health = Health::Up;
        }
    }
    status
}

/// If the manager hears no node although some answer, that is one problem, and its opinion of them does not count.
fn manager_cut_off(survey: &Survey, sights: &mut [Sight]) -> Option<Finding> {
    let Some(Ok(manager)) = &survey.manager else { return None };
    if survey.views.is_empty() || !is_lone_manager(manager) {
        return None;
    }
    for sight in sights {
        sight.seen.retain(|_, observers| {
            observers.remove(&MANAGER);
            !observers.is_empty()
        });
    }
    Some(Finding::ManagerCutOff { nodes: survey.views.keys().copied().collect() })
}

/// Whether a status is that of a manager which has members and hears none.
pub(crate) fn is_lone_manager(status: &ClusterStatus) -> bool {
    status.observer == MANAGER
        && !status.nodes.is_empty()
        && !status.nodes.iter().any(|row| row.health.is_up())
}

fn too_far(reports: &Replies<SelfReport>) -> impl Iterator<Item = Finding> {
    answered(reports).filter_map(|(node, report)| {
        let round_trip_ms = report.too_far.iter().map(|&(_, took_ms)| took_ms).max()?;
        let peers = report.too_far.iter().map(|&(peer, _)| peer).collect();
        Some(Finding::TooFar { node, peers, round_trip_ms })
    })
}

/// The keys that reaping has to leave, if members are the reason.
pub(crate) fn unreaped(reports: &Replies<SelfReport>) -> Option<Finding> {
    let backlogs =
        || answered(reports).map(|(_, report)| &report.backlog).filter(|backlog| backlog.waiting > 0);
    let keys = backlogs().fold(0, |sum: u64, backlog| sum.saturating_add(backlog.waiting));
    let mut members: BTreeSet<NodeId> = backlogs().flat_map(|backlog| &backlog.awaited).copied().collect();
    let is_excluded = members.is_empty();
    members.extend(backlogs().flat_map(|backlog| &backlog.excluded));
    (!members.is_empty()).then_some(Finding::Unreaped { keys, members, is_excluded })
}

/// The clocks that are far from the cluster's, the manager's last.
pub(crate) fn clocks(reports: &Replies<SelfReport>) -> impl Iterator<Item = Finding> {
    let nodes = answered(reports).filter_map(|(node, report)| Some((node, report.clock_offset_ms?)));
    let all = nodes.chain(manager_clock_offset_ms(reports).map(|offset_ms| (MANAGER, offset_ms)));
    all.filter(|clock| clock.1.unsigned_abs() > CLOCK_OFFSET_MS_MAX)
        .map(|(of, offset_ms)| Finding::Clock { of, offset_ms })
}

/// The manager's clock minus the cluster's: the smallest difference that a node has measured.
pub(crate) fn manager_clock_offset_ms(reports: &Replies<SelfReport>) -> Option<i64> {
    let offsets = answered(reports).filter_map(|(_, report)| report.manager_clock_offset_ms);
    offsets.min_by_key(|offset_ms| offset_ms.unsigned_abs())
}

fn in_doubt(survey: &Survey) -> Option<Finding> {
    let prepared = survey.prepared.0.iter().flatten();
    let overdue = prepared.filter(|prepared| prepared.age_ms > PREPARED_OVERDUE_MS);
    let oldest = overdue.clone().max_by_key(|prepared| prepared.age_ms)?.clone();
    Some(Finding::InDoubt { overdue: overdue.count(), oldest })
}

/// The problems that one server's status shows, without asking any other server.
pub(crate) fn diagnose_status(status: &ClusterStatus, table: Option<&Table>) -> Vec<Finding> {
    let mut findings = Vec::from_iter(not_serving(status, table));
    findings.extend(no_majority(status, table));
    findings.extend(shared_addresses(status));
    findings.extend(given_up(status).map(|(node, sectors)| Finding::GivenUp { node, sectors }));
    for row in &status.nodes {
        let (node, room) = (row.node, row.vitals.room);
        // An evicted node is expected to be down.
        if status.serving
            && row.state != MemberState::Lost
            && matches!(row.health, Health::Down | Health::CutOff)
        {
            let seen = BTreeMap::from([(row.health, BTreeSet::from([status.observer]))]);
            // A node that is cut off from the observer still answers other nodes.
            let answers = row.health == Health::CutOff;
            findings.push(Finding::Node(Sight { node, answers, replaced_by: None, seen }));
        }
        if row.health.is_up() && room != Room::Enough {
            findings.push(Finding::NoRoom { node, room });
        }
        findings.extend(damaged(row).into_iter().chain(overloaded(row)));
    }
    findings
}

/// The damaged logs that one server's status shows.
pub(crate) fn diagnose_damage(status: &ClusterStatus) -> Vec<Finding> {
    status.nodes.iter().filter_map(damaged).collect()
}

fn not_serving(status: &ClusterStatus, table: Option<&Table>) -> Option<Finding> {
    let needed = table.map_or(status.n.into(), |table| table.members_min).into();
    (!status.serving).then(|| Finding::NotServing { members: joined(status), needed })
}

/// Uses the view of the server that was asked first; others may reach more owners.
fn no_quorum(status: &ClusterStatus, table: &Table) -> Option<Finding> {
    let sectors = without_quorum(status, table).count();
    let stood_in = is_served(status, table);
    (sectors > 0).then_some(Finding::NoQuorum { sectors, observer: status.observer, stood_in })
}

fn no_majority(status: &ClusterStatus, table: Option<&Table>) -> Option<Finding> {
    let sectors = without_majority(status, table?);
    (sectors > 0).then_some(Finding::NoMajority { sectors })
}

fn shared_addresses(status: &ClusterStatus) -> impl Iterator<Item = Finding> {
    let mut by_addr: BTreeMap<&str, BTreeSet<NodeId>> = BTreeMap::new();
    for row in status.nodes.iter().filter(|row| row.health.is_up()) {
        by_addr.entry(&row.addr).or_default().insert(row.node);
    }
    let shared = by_addr.into_iter().filter(|(_, nodes)| nodes.len() > 1);
    shared.map(|(addr, nodes)| Finding::SharedAddress { addr: addr.to_owned(), nodes })
}

fn sight(survey: &Survey, node: NodeId) -> Sight {
    let manager = survey.manager.iter().flatten().map(|status| (MANAGER, status));
    let observers = survey.views.iter().map(|(&observer, status)| (observer, status)).chain(manager);
    let mut seen: BTreeMap<Health, BTreeSet<NodeId>> = BTreeMap::new();
    for (observer, status) in observers.filter(|entry| entry.0 != node) {
        if let Some(row) = status.nodes.iter().find(|row| row.node == node) {
            seen.entry(row.health).or_default().insert(observer);
        }
    }
    let answers = survey.views.contains_key(&node);
    // A process that has not joined yet may turn out to be the node itself.
    let replaced_by = survey.replaced.get(&node).copied().filter(|&other| other != NodeId(0));
    Sight { node, answers, replaced_by, seen }
}

/// Evicted members, and how many sectors each still owns.
fn given_up(status: &ClusterStatus) -> impl Iterator<Item = (NodeId, u16)> {
    let lost = status.nodes.iter().filter(|row| row.state == MemberState::Lost);
    lost.map(|row| (row.node, row.sectors.0))
}

/// Finds the sectors that have too few copies, or none, on live nodes.
fn copies(n: u8, sectors: &[Sector], up: &BTreeSet<NodeId>) -> Vec<Finding> {
    let (mut short, mut fewest, mut lost, mut owners) = (0, usize::MAX, 0, BTreeSet::new());
    for sector in sectors.iter().filter(|sector| !sector.slots.is_empty()) {
        let live = sector.holders(sector.slots.len()).filter(|node| up.contains(node)).count();
        if live == 0 {
            lost += 1;
            owners.extend(sector.holders(sector.slots.len()));
        } else if live < sector.slots.len() {
            short += 1;
            fewest = fewest.min(live);
        }
    }
    let lost = (lost > 0).then_some(Finding::Lost { sectors: lost, owners });
    let short = (short > 0).then_some(Finding::Short { sectors: short, n, fewest });
    lost.into_iter().chain(short).collect()
}

fn owed(
    survey: &Survey,
    no_room: &BTreeMap<NodeId, Room>,
    up: &BTreeSet<NodeId>,
) -> impl Iterator<Item = Finding> {
    let mut owed: BTreeMap<NodeId, Debt> = BTreeMap::new();
    for (&holder, kept) in &survey.hints {
        for hint in kept.iter().filter(|hint| hint.hints > 0) {
            let debt = owed.entry(hint.owed_to).or_default();
            debt.hints += hint.hints;
            debt.bytes += hint.bytes;
            debt.holders.insert(holder);
        }
    }
    // A process that has not joined yet may turn out to be the node itself.
    let has_successor = |node| survey.replaced.get(&node).is_some_and(|&other| other != NodeId(0));
    owed.into_iter().map(move |(node, debt)| {
        let waits_for = if survey.table.as_ref().is_some_and(|table| table.is_lost(node)) {
            WaitsFor::Heirs
        } else if no_room.contains_key(&node) {
            WaitsFor::Room
        } else if has_successor(node) || (up.contains(&node) && shares_with_absent(survey, node, up)) {
            WaitsFor::Operator
        } else {
            WaitsFor::Return
        };
        Finding::Owed { node, debt, waits_for }
    })
}

/// Nodes that lack writes, as reported by the holders that dropped their hints.
fn lacking(survey: &Survey) -> impl Iterator<Item = Finding> {
    let mut lacking: BTreeMap<NodeId, u64> = BTreeMap::new();
    for hint in survey.hints.values().flatten().filter(|hint| hint.lacking > 0) {
        *lacking.entry(hint.owed_to).or_default() += u64::from(hint.lacking);
    }
    lacking.into_iter().map(|(node, copies)| Finding::Lacking { node, copies })
}

/// Whether this node shares a moving slot with an unreachable node.
fn shares_with_absent(survey: &Survey, node: NodeId, up: &BTreeSet<NodeId>) -> bool {
    let Some(table) = &survey.table else { return false };
    let waits = |slot: &Slot| {
        let is_absent = |other: NodeId| !up.contains(&other) && !table.is_lost(other);
        slot.nodes().any(|owner| owner == node) && slot.nodes().any(is_absent)
    };
    table.sectors.iter().flat_map(|sector| &sector.slots).any(waits)
}

/// Each node's row from its own status, which is the freshest; for a silent node, the last known row.
fn self_reports(survey: &Survey) -> impl Iterator<Item = &NodeStatus> {
    survey.status.nodes.iter().map(|row| {
        let own = survey.views.get(&row.node);
        own.and_then(|status| status.nodes.iter().find(|own| own.node == row.node)).unwrap_or(row)
    })
}

fn no_room(survey: &Survey) -> impl Iterator<Item = (NodeId, Room)> {
    self_reports(survey).filter(|row| row.vitals.room != Room::Enough).map(|row| (row.node, row.vitals.room))
}

/// The self-reports of the nodes that replied. The last known backlog and load of a node that is down are stale.
fn fresh_reports(survey: &Survey) -> impl Iterator<Item = &NodeStatus> {
    self_reports(survey).filter(|row| survey.views.contains_key(&row.node))
}

fn damaged(row: &NodeStatus) -> Option<Finding> {
    (row.vitals.damaged > 0).then_some(Finding::Damaged { node: row.node, sectors: row.vitals.damaged })
}

fn forgetful(row: &NodeStatus) -> Option<Finding> {
    (row.vitals.forgetful > 0).then_some(Finding::Forgetful { node: row.node, copies: row.vitals.forgetful })
}

fn overloaded(row: &NodeStatus) -> Option<Finding> {
    (row.vitals.refused > 0).then_some(Finding::Overloaded { node: row.node, refused: row.vitals.refused })
}

/// Copies of sectors that nodes know to differ from another owner's, or have yet to compare.
pub(crate) fn repairs(survey: &Survey) -> u64 {
    self_reports(survey).map(|row| u64::from(row.vitals.repairs)).sum()
}

#[cfg(test)]
mod tests;
