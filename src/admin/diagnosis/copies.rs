//! The findings about copies that are missing, behind or damaged, and about deleted or expired keys that are not
//! reaped.

use crate::finding::{Finding, count_of, names};
use crate::survey::{Survey, answered};
use gtstore_protocol::ring::{Sector, Slot, Table};
use gtstore_protocol::text::{counted, human_bytes};
use gtstore_protocol::types::{NodeId, Room};
use gtstore_protocol::wire::client::NodeStatus;
use std::collections::{BTreeMap, BTreeSet};

/// While no member is absent, a backlog of tombstones that are overdue for removal is reported only if it has at least
/// this many keys and is `BACKLOG_MS_MIN` old. Smaller backlogs are normal: a few tombstones miss a round of removal
/// now and then, and none are removed from a sector while it moves.
const BACKLOG_KEYS_MIN: u64 = 100;
const BACKLOG_MS_MIN: u64 = 30_000;

/// The finding about an evicted member that still owns some sectors.
pub(super) fn evicted((node, sectors): (NodeId, u16)) -> Finding {
    let owned = counted(sectors.into(), "sector");
    let text = format!("node {node} is evicted: its copies of {owned} are being rebuilt");
    let advice = "The copies of an evicted node are rebuilt automatically: 'gtstore cluster transfers' shows the \
                  progress.";
    let step = "Wait, and stop no node meanwhile. 'gtstore cluster transfers' shows the progress.";
    Finding::new("given_up", text, advice).with_step(step).about(node).counting(sectors.into())
}

/// The sectors that have no copy on a live node, and those that have too few.
pub(super) fn missing(n: u8, sectors: &[Sector], up: &BTreeSet<NodeId>) -> Vec<Finding> {
    let (mut short, mut fewest, mut lost, mut owners) = (0, usize::MAX, 0, BTreeSet::new());
    for sector in sectors.iter().filter(|sector| !sector.slots.is_empty()) {
        let live = sector.holders(n.into()).filter(|node| up.contains(node)).count();
        if live == 0 {
            lost += 1;
            owners.extend(sector.holders(n.into()));
        } else if live < n.into() {
            short += 1;
            fewest = fewest.min(live);
        }
    }
    let have = |sectors| count_of(sectors, "sector has", "sectors have");
    let mut findings = Vec::new();
    if lost > 0 {
        let text = format!("{} no copy on a node that is up; their owners: {}", have(lost), names(&owners));
        let advice =
            "A sector with no copy on a node that is up cannot be read until one of its owners is back.";
        findings.push(Finding::new("lost", text, advice).counting(lost));
    }
    if short > 0 {
        let text =
            format!("{} fewer than {n} copies on nodes that are up (the fewest: {fewest})", have(short));
        let advice =
            "Sectors have all their copies again when their owners are back, or their copies rebuilt.";
        findings.push(Finding::new("short", text, advice).counting(short));
    }
    findings
}

/// A change of the number of copies or of a placement that waits for owners that are down.
pub(super) fn stuck_resize(table: &Table, up: &BTreeSet<NodeId>) -> Option<Finding> {
    let awaited = &table.redistributing_owners() - up;
    let what = if table.resize.next.is_empty() { "a placement" } else { "the number of copies" };
    let text = format!("the change of {what} waits for {}", names(&awaited));
    let advice = "A change of the number of copies or of a placement needs all owners: bring them back, replace them, \
                  or run 'gtstore cluster cancel'.";
    (!awaited.is_empty()).then(|| Finding::new("copies_stuck", text, advice).about_all(&awaited))
}

/// The finding about keyspaces whose copies span too few zones, because a change of N has left them with fewer copies
/// than another keyspace.
pub(super) fn few_zones(table: &Table) -> Option<Finding> {
    let is_changed = !table.resize.first_n.is_empty() && !table.is_moving();
    let keyspaces = is_changed.then(|| table.keyspaces_in_few_zones()).filter(|names| !names.is_empty())?;
    let text = format!("copies share a zone, although another zone has none, in: {}", keyspaces.join(", "));
    let advice = "Only the keyspaces with the most copies are spread over the zones: give all the same number with \
                  'gtstore cluster copies N'.";
    Some(Finding::new("zones", text, advice))
}

/// The hints that wait for each node, summed over all holders.
pub(super) fn owed(
    survey: &Survey,
    no_room: &BTreeMap<NodeId, Room>,
    up: &BTreeSet<NodeId>,
) -> impl Iterator<Item = Finding> {
    let mut owed: BTreeMap<NodeId, (u64, u64, BTreeSet<NodeId>)> = BTreeMap::new();
    for (&holder, kept) in &survey.hints {
        for hint in kept.iter().filter(|hint| hint.hints > 0) {
            let (hints, bytes, holders) = owed.entry(hint.owed_to).or_default();
            *hints += hint.hints;
            *bytes += hint.bytes;
            holders.insert(holder);
        }
    }
    owed.into_iter().map(move |(node, (hints, bytes, holders))| {
        let (writes, bytes, holders) = (counted(hints, "write"), human_bytes(bytes), names(&holders));
        let text = format!("node {node} is owed {writes} ({bytes} of hints, kept by {holders})");
        // A write to a sector copy that is moving goes to both the old and the new owner. If one of the two is down,
        // the move is stuck, and the hints for the other one cannot be delivered although it is up.
        let is_held_up = up.contains(&node) && stuck_moves(survey, up).any(|(mover, _)| mover == node);
        let advice = if survey.table.as_ref().is_some_and(|table| table.is_lost(node)) {
            "Hints for an evicted node go to the other owners automatically."
        } else if no_room.contains_key(&node) {
            "Hints for a node whose disk or memory is full are delivered automatically once it has room."
        } else if survey.successor(node).is_some() || is_held_up {
            "Hints for a node that lost its directory, or whose sectors are moving, are delivered when that node \
             is back or is evicted: see 'gtstore help cluster replace'."
        } else {
            "Hints are delivered automatically when their node is back."
        };
        Finding::new("hints", text, advice).about(node).counting(hints)
    })
}

/// The moves of sector copies that wait for a node that is down. Each pair is the other node of the move, and the node
/// that is down.
fn stuck_moves(survey: &Survey, up: &BTreeSet<NodeId>) -> impl Iterator<Item = (NodeId, NodeId)> {
    survey.table.iter().flat_map(|table| {
        let moves = table.sectors.iter().flat_map(|sector| &sector.slots).filter_map(|slot| match *slot {
            Slot::Moving { old, new, .. } => Some([(old, new), (new, old)]),
            Slot::Settled(_) => None,
        });
        moves.flatten().filter(|&(_, other)| !up.contains(&other) && !table.is_lost(other))
    })
}

/// Nodes that lack writes, as reported by the nodes that keep no hints for them.
pub(super) fn lacking(survey: &Survey) -> impl Iterator<Item = Finding> {
    let mut lacking: BTreeMap<NodeId, u64> = BTreeMap::new();
    for hint in survey.hints.values().flatten().filter(|hint| hint.lacking > 0) {
        *lacking.entry(hint.owed_to).or_default() += u64::from(hint.lacking);
    }
    lacking.into_iter().map(|(node, count)| {
        let copies = count_of(count, "copy", "copies");
        let text = format!(
            "node {node} lacks writes for which there are no hints: {copies} of sectors to compare with its own"
        );
        let advice = "Strong writes, and those that did not fit into the hints ('--hint-bytes'), are repaired \
                      automatically when the node is back. While hints are full, a write that needs fallbacks for two \
                      owners may fail: restart or replace the node soon.";
        Finding::new("hints_dropped", text, advice).about(node).counting(count)
    })
}

pub(super) fn damaged(row: &NodeStatus) -> Option<Finding> {
    let (node, sectors) = (row.node, u64::from(row.vitals.damaged));
    let are = count_of(sectors, "sector is", "sectors are");
    let text = format!("node {node} has found its log damaged: {are} in quarantine, to be filled again");
    let advice = "The other owners serve and repair damaged sectors: keep them all up. A sector that stays in \
                  quarantine has another damaged copy, or no other copy. Save its data with 'gtstore-storage --dump \
                  DIR --keyspace NAME' and with export ('-r 1' reads a single copy), and import both, in this order, \
                  into a new cluster.";
    let step = "Keep all nodes up, because the other owners repair the damaged sectors. If a sector stays in \
                quarantine, 'gtstore health --details' says how to save its data.";
    (sectors > 0).then(|| Finding::new("damaged", text, advice).with_step(step).about(node).counting(sectors))
}

/// The finding about a node that is running anti-entropy after its own outage or a peer's.
pub(super) fn refilling(row: &NodeStatus) -> Option<Finding> {
    let (node, count) = (row.node, u64::from(row.vitals.forgetful));
    let copies = count_of(count, "copy", "copies");
    let text = format!(
        "node {node} was away, or others were, and compares its copies with theirs: {copies} of sectors to go"
    );
    let advice = "Stop no other node until the returned one has compared its copies, which takes a moment. Writes \
                  that it missed, or held only in memory, may exist only on the other nodes. After a loss of data it \
                  votes on strong keys again only once all their owners are up, or replaced.";
    (count > 0).then(|| Finding::new("refilling", text, advice).about(node).counting(count))
}

/// The finding about tombstones and expired keys that are due for removal but cannot be removed yet, with the cause.
pub(super) fn unreaped(survey: &Survey, up: &BTreeSet<NodeId>) -> Option<Finding> {
    const FOR_MOVES: &str = "Dead keys stay in memory while their sector moves: see 'gtstore cluster transfers'. If a \
                             move is stuck, bring its nodes back, replace them, or run 'gtstore cluster cancel'.";
    const FOR_MEMBERS: &str = "Bring the members back that deleted keys wait for, give them disk space, or replace \
                               them. Once a member has been down for --reap-after, only the keys that it has written \
                               wait, if most members and most owners of a key are up. In an lww keyspace, its \
                               sectors' deleted keys wait too, until their room is needed.";
    let reports =
        || answered(&survey.reports).map(|(_, report)| report).filter(|report| report.backlog.waiting > 0);
    let age_ms = reports().map(|report| report.condition.backlog_ms).max()?;
    let keys = reports().fold(0, |sum: u64, report| sum.saturating_add(report.backlog.waiting));
    let awaited: BTreeSet<NodeId> = reports().flat_map(|report| &report.backlog.awaited).copied().collect();
    let excluded: BTreeSet<NodeId> = reports().flat_map(|report| &report.backlog.excluded).copied().collect();
    let stuck: BTreeSet<NodeId> = stuck_moves(survey, up).map(|(_, absent)| absent).collect();
    let finding = |cause: &str, advice| {
        let wait = count_of(keys, "deleted or expired key waits", "deleted or expired keys wait");
        Finding::new("unreaped", format!("{wait} for {cause}"), advice).counting(keys)
    };
    Some(if !stuck.is_empty() && awaited.is_subset(&stuck) {
        finding(&format!("moves that cannot finish without {}", names(&stuck)), FOR_MOVES).about_all(&stuck)
    } else if !awaited.is_empty() {
        let members = &awaited | &excluded;
        finding(&names(&members), FOR_MEMBERS).about_all(&members)
    } else if !excluded.is_empty() {
        finding(&format!("{}; reaping of the others goes on", names(&excluded)), FOR_MEMBERS)
            .about_all(&excluded)
    } else if keys < BACKLOG_KEYS_MIN || age_ms < BACKLOG_MS_MIN {
        return None;
    } else if survey.status.moving > 0 {
        finding("the sectors that are moving", FOR_MOVES)
    } else {
        let advice = "Dead keys that are not reaped take memory. After a node's restart, expired keys wait for \
                      --reap-after. Otherwise look for a node that stalls or is overloaded, and run \
                      'gtstore repair'. If they keep growing, delete and expire fewer keys, or add nodes.";
        finding("reaping, although all members are up and no sector moves", advice)
    })
}
