//! Tests which nodes own a keyspace that is together, and what a change of its placement does to the table.

use super::*;
use crate::ring::change::give_up;
use crate::ring::resize::tests::{after, cluster};
use crate::ring::{Durability, Edit, Fault, KeyspaceSettings, validate};
use crate::types::Epoch;

fn database(table: &mut Table, name: &str) -> KeyspaceId {
    let id = table.create_keyspace(name, KeyspaceSettings::strong(3, Durability::Os)).unwrap();
    table.give_home(id, &BTreeSet::new());
    id
}

fn sets_of(table: &Table, id: KeyspaceId) -> BTreeSet<BTreeSet<NodeId>> {
    table.sector_ids().map(|sector| table.holders_of((id, sector)).collect()).collect()
}

fn placing(table: &Table, id: KeyspaceId, placement: Placement) -> Table {
    after(table, |next| next.edit_keyspace(id, &Edit::Place(placement)).unwrap())
}

#[test]
fn databases_take_turns_among_the_nodes_and_avoid_those_that_are_away() {
    let mut table = cluster(3, 6, 0);
    let ids = Vec::from_iter((0..6).map(|number| database(&mut table, &format!("redis-{number}"))));
    let owners = Vec::from_iter(ids.iter().flat_map(|&id| sets_of(&table, id)));
    assert_eq!(owners.len(), 6);
    for node in (1..=6).map(NodeId) {
        assert!((2..=4).contains(&owners.iter().filter(|set| set.contains(&node)).count()), "{owners:?}");
    }
    for away in (1..=6).map(NodeId) {
        table.give_home(ids[0], &[away].into());
        assert!(table.holders_of((ids[0], SectorId(0))).all(|node| node != away));
    }
}

#[test]
fn a_relocation_moves_only_the_copies_that_change_their_node() {
    let mut together = cluster(3, 6, 0);
    let id = database(&mut together, "jobs");
    let spreading = placing(&together, id, Placement::Spread);
    let spread = after(&spreading, Table::finish_redistribution);
    assert_eq!(sets_of(&spreading, id), sets_of(&together, id));
    assert_eq!(sets_of(&spread, id), sets_of(&spread, KeyspaceId(0)));
    for shard in spread.sector_ids().map(|sector| (id, sector)) {
        let [old, new] = [&together, &spread].map(|table| BTreeSet::from_iter(table.holders_of(shard)));
        let (sources, targets) = spreading.redistribution_streams(shard.1).into_keys().unzip();
        assert_eq!((sources, targets), (&old - &new, &new - &old));
        assert_eq!(BTreeSet::from_iter(spreading.slots_of(shard).iter().flat_map(Slot::nodes)), &old | &new);
    }
    let gathered = after(&placing(&spread, id, Placement::Together), Table::finish_redistribution);
    assert_eq!(sets_of(&gathered, id).len(), 1);
}

#[test]
fn where_every_node_has_a_copy_one_table_changes_the_placement() {
    let mut table = cluster(3, 3, 0);
    let id = database(&mut table, "jobs");
    let spread = placing(&table, id, Placement::Spread);
    assert_eq!((spread.placement_of(id), spread.is_moving()), (Placement::Spread, false));
}

#[test]
fn an_eviction_or_a_deletion_cancels_a_relocation_and_other_changes_wait_for_it() {
    let mut table = cluster(3, 5, 0);
    let id = database(&mut table, "jobs");
    let mut spreading = placing(&table, id, Placement::Spread);
    assert_eq!(after(&spreading, |next| give_up(next, NodeId(5))).homes, table.homes);
    assert_eq!(after(&spreading, |next| next.edit_keyspace(id, &Edit::Delete).unwrap()).homes, table.homes);
    assert!(!spreading.may_replace(id));
    for edit in [Edit::Place(Placement::Together), Edit::Resize(KeyspaceSettings::strong(2, Durability::Os))]
    {
        assert!(matches!(spreading.edit_keyspace(id, &edit), Err(KeyspaceError::NotNow(_))), "{edit:?}");
    }
    assert_eq!(spreading.edit_keyspace(id, &Edit::Place(Placement::Spread)), Ok(()));
}

#[test]
fn a_flushed_database_keeps_its_owners() {
    let mut table = cluster(3, 5, 0);
    let id = database(&mut table, "jobs");
    let successor = table.replace_keyspace(id).unwrap();
    assert_eq!(sets_of(&table, successor), sets_of(&table, id));
    table.end_draining(id);
    assert_eq!(Vec::from_iter(table.homes.now.into_keys()), [successor]);
}

#[test]
fn no_table_may_give_a_keyspace_other_owners_at_once() {
    let mut table = cluster(3, 5, 0);
    let id = database(&mut table, "jobs");
    let mut next = Table { epoch: Epoch(2), homes: Homes::default(), ..table.clone() };
    next.reconfigure();
    assert_eq!(validate(&table, &next, &BTreeSet::new()), Err(Fault::Placement(id)));
}

#[test]
fn eventual_keyspaces_and_clusters_below_level_11_stay_spread() {
    let mut table = Table { level: Level::TEN, ..cluster(3, 5, 0) };
    let (id, gather) = (database(&mut table, "jobs"), Edit::Place(Placement::Together));
    assert_eq!(table.placement_of(id), Placement::Spread);
    assert!(matches!(table.edit_keyspace(id, &gather), Err(KeyspaceError::NotNow(_))));
    assert!(matches!(table.edit_keyspace(KeyspaceId(0), &gather), Err(KeyspaceError::Invalid(_))));
}
