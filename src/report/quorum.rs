//! Sectors with too few owners that are up, as one process sees them.

use crate::mutant::Planted;
use crate::register::Majority;
use crate::ring::{Sector, Table};
use crate::types::{Health, KeyspaceId, NodeId};
use crate::wire::client::{ClusterStatus, NodeStatus};
use std::collections::BTreeSet;

/// Sectors with fewer live owners than the default keyspace's R or W.
pub(crate) fn without_quorum<'a>(
    status: &ClusterStatus,
    table: &'a Table,
) -> impl Iterator<Item = &'a Sector> {
    let needed = needed(table);
    let there: BTreeSet<NodeId> = there(status).map(|row| row.node).collect();
    // Sectors without owners are reported as "not serving" instead.
    table.sectors.iter().filter(|sector| !sector.slots.is_empty()).filter(move |sector| {
        let owners = sector.slots.iter().filter(|slot| slot.nodes().all(|node| there.contains(&node)));
        owners.count() < needed
    })
}

/// The number of sectors in which some strong keyspace has no majority of live owners.
pub(crate) fn without_majority(status: &ClusterStatus, table: &Table) -> usize {
    let there: BTreeSet<NodeId> = there(status).map(|row| row.node).collect();
    let strong = table.keyspaces.range(KeyspaceId::FIRST_STRONG..);
    let copies: BTreeSet<usize> = strong.map(|(_, keyspace)| keyspace.settings.n.into()).collect();
    let lacks_one = |slots| {
        let majority = Majority::new(slots, |node| table.is_lost(node), Planted::NONE);
        !majority.decides(majority.select(|node| there.contains(&node)), 0)
    };
    table
        .sectors
        .iter()
        .filter(|sector| copies.iter().any(|&n| sector.slots.get(..n).is_some_and(lacks_one)))
        .count()
}

/// Whether enough nodes are up for a quorum, counting fallbacks. If not, every request that needs more than one
/// copy is refused.
pub(crate) fn is_served(status: &ClusterStatus, table: &Table) -> bool {
    // A node that waits to join is neither an owner nor a fallback.
    there(status).filter(|row| row.sectors.0 > 0).count() >= needed(table)
}

/// The number of sectors whose reads and writes are refused even with fallbacks.
pub(crate) fn unserved(status: &ClusterStatus, table: &Table) -> usize {
    let is_served = is_served(status, table);
    let there: BTreeSet<NodeId> = there(status).map(|row| row.node).collect();
    let has_coordinator = |sector: &Sector| sector.slots.iter().any(|slot| there.contains(&slot.holder()));
    without_quorum(status, table).filter(|sector| !is_served || !has_coordinator(sector)).count()
}

fn needed(table: &Table) -> usize {
    table.keyspace("").map_or(1, |(_, keyspace)| keyspace.settings.r.max(keyspace.settings.w)).into()
}

fn there(status: &ClusterStatus) -> impl Iterator<Item = &NodeStatus> {
    status.nodes.iter().filter(|row| matches!(row.health, Health::Up | Health::Suspected))
}
