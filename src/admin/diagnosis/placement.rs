//! Finds keyspaces with the placement `together` (all keys on one set of owners) whose owners are running out of memory
//! or disk, although the cluster has other nodes that could share the data.

use crate::finding::{Finding, names};
use crate::limits::{CROWDED_DISK_PERCENT, CROWDING_SHARE_PERCENT};
use crate::survey::{Survey, answered};
use gtstore_protocol::memory::Pressure;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{KeyspaceId, NodeId};
use gtstore_protocol::wire::StorageUse;
use std::collections::BTreeSet;

/// The keyspaces with the placement `together` (all keys on one set of owners) that could use more nodes if their
/// placement were changed to `spread`.
pub(crate) fn spreadable(table: &Table) -> impl Iterator<Item = KeyspaceId> {
    let is_spreadable = |id: &KeyspaceId| {
        table
            .keyspaces
            .get(id)
            .is_some_and(|it| !it.is_draining() && table.eligible().count() > it.settings.n.into())
    };
    table.homes.now.keys().copied().filter(is_spreadable).filter(|&id| !table.redistributes(id))
}

/// One finding for each keyspace from `spreadable` that takes up a large share (`CROWDING_SHARE_PERCENT`) of the data
/// on a node whose memory or disk is running low.
pub(super) fn crowded(survey: &Survey) -> Vec<Finding> {
    let Some(table) = &survey.table else { return Vec::new() };
    let finding = |id| {
        let crowded =
            answered(&survey.storage).filter(|&(node, used)| crowds(id, used) && is_low(survey, node, used));
        let owners: BTreeSet<NodeId> = crowded.map(|(node, _)| node).collect();
        let name = &table.keyspaces.get(&id).filter(|_| !owners.is_empty())?.name;
        let text = format!(
            "keyspace {name} is filling {}: it is kept together, so the other nodes store none of it",
            names(&owners)
        );
        let advice = "A keyspace that outgrows its owners can use all nodes: run 'gtstore keyspace set NAME \
                      --placement spread'. Commands on several keys then cost more, unless they share a hash tag.";
        Some(Finding::new("crowded", text, advice).about_all(&owners))
    };
    spreadable(table).filter_map(finding).collect()
}

fn crowds(id: KeyspaceId, used: &StorageUse) -> bool {
    let all: u128 = used.keyspaces.iter().map(|it| u128::from(it.bytes)).sum();
    let own = used.keyspaces.iter().find(|it| it.keyspace == id).map_or(0, |it| u128::from(it.bytes));
    own > 0 && own * 100 >= all * u128::from(CROWDING_SHARE_PERCENT)
}

/// Whether a node is low on memory, or its log has taken most of the disk space that it can get.
fn is_low(survey: &Survey, node: NodeId, used: &StorageUse) -> bool {
    let memory = survey.reports.get(&node).and_then(|report| report.as_ref().ok()?.memory);
    let log_bytes = u128::from(used.log_bytes);
    let is_filled =
        |free: u64| log_bytes * 100 >= (log_bytes + u128::from(free)) * u128::from(CROWDED_DISK_PERCENT);
    memory.is_some_and(|memory| memory.pressure > Pressure::Ample) || used.free_bytes.is_some_and(is_filled)
}
