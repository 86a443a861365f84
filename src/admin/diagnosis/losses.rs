//! The finding about `sync` keyspaces that refuse keys, because they have lost most of their copies.

use crate::finding::{Finding, names};
use crate::service::Keys;
use crate::survey::{Survey, answered};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Epoch, NodeId, SectorId};
use std::collections::BTreeSet;

/// The kind of the findings in this module. Any such finding makes the cluster unavailable.
pub(crate) const MAJORITY_LOST: &str = "majority_lost";

/// The finding about keyspaces that have lost most copies of some sectors, and refuse those keys until an operator
/// accepts the loss. Its text has the `accept-loss` command. That command names the epoch of the latest loss, so that
/// it cannot accept a loss that happens later.
pub(super) fn unaccepted(table: &Table) -> Option<Finding> {
    let (mut keys, mut nodes, mut epoch) =
        (Keys { of: table.sectors.len(), ..Keys::default() }, BTreeSet::new(), Epoch(0));
    for (&id, keyspace) in &table.keyspaces {
        let Some(loss) = table.unaccepted_loss(id) else { continue };
        keys.keyspaces.insert(keyspace.name.clone());
        keys.sectors.extend(loss.copies.sectors.iter());
        keys.shares.insert(keyspace.name.clone(), loss.copies.sectors.iter().count());
        nodes.extend(loss.copies.nodes());
        epoch = epoch.max(loss.epoch);
    }
    let all = Vec::from_iter(keys.keyspaces.iter().map(String::as_str)).join(" ");
    let command = format!("gtstore keyspace accept-loss {all} --epoch {epoch}");
    let advice = "Keys that have lost most of their copies may lack acknowledged writes, and parts of transactions. \
                  They stay refused until you accept the loss, which changes no data. Stop the programs that must not \
                  see that state first, or restore a backup instead. Until then 'get --local' reads one copy.";
    let step = "Decide whether to restore a backup, because acknowledged writes may be missing. 'gtstore get --local' \
                reads what is left of a key.";
    let last_resort = format!(
        "To go on with what is left, stop the programs that must not see older values, and run '{command}'."
    );
    let found = finding(&keys, &nodes, &format!("to go on with what is left, run '{command}'"), advice)?;
    Some(Finding { last_resort: Some(last_resort), ..found.with_step(step) })
}

/// The finding about sectors that have lost most of their copies while no manager answers. Only a manager can record a
/// loss in the routing table, so these losses are derived from the nodes' own reports.
pub(super) fn unrecorded(survey: &Survey) -> Option<Finding> {
    let table = survey.table.as_ref().filter(|_| matches!(survey.manager, Some(Err(_))))?;
    let (mut keys, mut nodes) = (Keys { of: table.sectors.len(), ..Keys::default() }, BTreeSet::new());
    let is_open = |id| table.stops_at_loss(id) && table.unaccepted_loss(id).is_none();
    for (&id, keyspace) in table.keyspaces.iter().filter(|(id, _)| is_open(**id)) {
        let learners = answered(&survey.reports).map(|(node, report)| (node, &report.condition.learning));
        let learners: Vec<_> = learners.filter(|(_, shards)| shards.keyspaces.contains(&id)).collect();
        let accepted = table.losses.get(&id).map(|loss| loss.copies.nodes()).unwrap_or_default();
        for sector in (0..=u16::MAX).map(SectorId).take(if learners.is_empty() { 0 } else { keys.of }) {
            let is_learner = |node| learners.iter().any(|it| it.0 == node && it.1.contains((id, sector)));
            let lacks = |node| is_learner(node) || table.is_lost(node);
            let mut holders = table.holders_of((id, sector));
            let is_new = holders.any(|holder| is_learner(holder) && !accepted.contains(&holder));
            if is_new && table.has_lost_majority((id, sector), lacks) {
                keys.keyspaces.insert(keyspace.name.clone());
                keys.sectors.insert(sector);
                *keys.shares.entry(keyspace.name.clone()).or_default() += 1;
                nodes.extend(table.holders_of((id, sector)).filter(|&it| lacks(it)));
            }
        }
    }
    let advice =
        "A loss can be accepted only once the manager has recorded it: start the manager, and look again.";
    finding(&keys, &nodes, "'gtstore keyspace accept-loss' needs the manager", advice)
}

fn finding(keys: &Keys, nodes: &BTreeSet<NodeId>, remedy: &str, advice: &'static str) -> Option<Finding> {
    let text = format!(
        "the strong keys of {} are refused in {}: most of their copies were lost, at {}; {remedy}",
        keys.keyspaces(),
        keys.share(),
        names(nodes)
    );
    (!keys.sectors.is_empty()).then(|| Finding {
        cause: Some(format!("most copies of some strong keys were lost, at {}", names(nodes))),
        servers: nodes.clone(),
        lost: keys.shares.clone(),
        ..Finding::new(MAJORITY_LOST, text, advice).counting(keys.sectors.len() as u64)
    })
}
