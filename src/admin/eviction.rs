//! The safeguards around evicting a node. The node must not answer any more, and the operator must consent if keys
//! would be lost. The operator is also warned that the node's certificate stays valid until it is revoked.

use super::names::{Names, mention};
use super::survey::{Replies, Roster, answered};
use gtstore_protocol::ring::{Change, Table};
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_protocol::wire::SelfReport;
use gtstore_protocol::wire::client::ClusterStatus;
use std::collections::BTreeSet;
use std::fmt;

/// The keys of a keyspace whose last complete copy an eviction drops.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Loss {
    pub keyspace: String,
    /// The number of sectors whose keys are lost. `all` is the number of sectors in the table.
    pub sectors: usize,
    pub all: usize,
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the keys of keyspace {} in {} of {} sectors", self.keyspace, self.sectors, self.all)
    }
}

pub fn evicted_by(changes: &[Change]) -> BTreeSet<NodeId> {
    let dead = |change: &Change| if let Change::Replace { dead, .. } = *change { Some(dead) } else { None };
    changes.iter().filter_map(dead).collect()
}

/// The nodes that are about to be evicted, which must be asked for their status for [`answering`].
pub fn suspects(table: &Table, dead: &BTreeSet<NodeId>) -> Roster {
    roster(table).only(|node| dead.contains(&node) && !table.is_lost(node))
}

/// The nodes that stay after the eviction, which must be asked for their reports for [`losses`].
pub fn survivors(table: &Table, dead: &BTreeSet<NodeId>) -> Roster {
    roster(table).only(|node| !dead.is_empty() && !dead.contains(&node) && !table.is_lost(node))
}

/// The reason to refuse the eviction, if one of its nodes answers under its own id. The manager's view is not enough,
/// since the manager may be cut off from nodes that run.
pub fn answering(table: &Table, views: &Replies<ClusterStatus>) -> Option<String> {
    let (node, _) =
        answered(views).find(|(node, view)| (view.observer, view.cluster_id) == (*node, table.cluster_id))?;
    Some(format!("node {node} is up: it answers; have it leave, or stop its process first"))
}

/// What to do about the certificates of evicted nodes.
pub fn certificate_note(names: &Names, dead: &BTreeSet<NodeId>) -> Option<String> {
    let first = dead.first()?;
    // The advice names a certificate by its id, since the node's successor may have the same name.
    let note = |&node: &NodeId| {
        let holder = names.holder_of(node).filter(|&it| names.held_by(it).count() == 1)?;
        Some(format!(
            "The certificate of {} stays valid, and gives access to all data. Unless its successor uses it, run \
             'gtstore certs revoke {holder}'.",
            mention(&names.label(node))
        ))
    };
    if let Some(notes) = dead.iter().map(note).collect::<Option<Vec<_>>>() {
        return Some(notes.join("\n"));
    }
    let whose =
        if dead.len() == 1 { mention(&names.label(*first)) } else { "each of these nodes".to_owned() };
    Some(format!(
        "The certificate of {whose} stays valid, and gives access to all data. Unless its successor uses it, find \
         it with 'gtstore certs list', and run 'gtstore certs revoke NAME'."
    ))
}

fn roster(table: &Table) -> Roster {
    Roster::of(table.present().map(|(node, member)| (node, member.addr.clone())))
}

/// The keyspaces that would lose keys: a node in `dead` holds some of their sectors, and no other node has a complete
/// copy.
pub fn losses(table: &Table, dead: &BTreeSet<NodeId>, reports: &Replies<SelfReport>) -> Vec<Loss> {
    let keyspaces = table.keyspaces.iter().filter(|(_, keyspace)| !keyspace.is_draining());
    let loss = keyspaces.filter_map(|(&id, keyspace)| {
        let is_lost = |&sector: &SectorId| {
            let holders = || table.holders_of((id, sector)).filter(|&node| !table.is_lost(node));
            let is_incomplete = |node: NodeId| {
                let condition = reports.get(&node).and_then(|report| Some(&report.as_ref().ok()?.condition));
                condition.is_some_and(|it| {
                    it.withheld.contains((id, sector)) || it.learning.contains((id, sector))
                })
            };
            holders().any(|node| dead.contains(&node))
                && holders().all(|node| dead.contains(&node) || is_incomplete(node))
        };
        let all = table.sectors.len();
        let lost = (0..=u16::MAX).map(SectorId).take(all).filter(is_lost).count();
        (lost > 0).then(|| Loss { keyspace: keyspace.name.clone(), sectors: lost, all })
    });
    loss.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::{Keyspace, KeyspaceSettings, Slot};
    use gtstore_protocol::types::{ClusterId, KeyspaceId};
    use gtstore_protocol::wire::Condition;

    #[test]
    fn keys_are_lost_where_the_other_copies_are_none_or_damaged() {
        let mut table = Table::new(ClusterId(1), 2, 2);
        for (sector, owners) in table.sectors.iter_mut().zip([[1, 2], [3, 1]]) {
            sector.slots = owners.map(|node| Slot::Settled(NodeId(node))).to_vec();
        }
        let (dead, mut reports) = (BTreeSet::from([NodeId(1)]), Replies::new());
        assert_eq!(losses(&table, &dead, &reports), []);

        let single = Keyspace { name: "single".to_owned(), settings: KeyspaceSettings::majority(1) };
        table.keyspaces.insert(KeyspaceId(1), single);
        let withheld = [(KeyspaceId(0), SectorId(1))].into_iter().collect();
        let condition = Condition { withheld, ..Condition::default() };
        reports.insert(NodeId(3), Ok(SelfReport { condition, ..SelfReport::default() }));
        let expected =
            ["default", "single"].map(|name| Loss { keyspace: name.to_owned(), sectors: 1, all: 2 });
        assert_eq!(losses(&table, &dead, &reports), expected);
    }
}
