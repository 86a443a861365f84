//! Tests what a change of a keyspace's number of copies does to the table, and which other changes are allowed
//! meanwhile.

use super::*;
use crate::ring::change::{enact, give_up, stage};
use crate::ring::{Change, ChangeError, Edit, Fault, Member, Slot, check_descent, plan, validate};
use crate::types::{ClusterId, DiskUuid};
use crate::wire::{client_table, decode_table, encode_table};

const DEFAULT: KeyspaceId = KeyspaceId(0);

pub(in crate::ring) fn cluster(n: u8, nodes: u32, zones: u32) -> Table {
    let mut table = Table::new(ClusterId(1), n, 64);
    for id in 1..=nodes {
        let zone = id.checked_rem(zones).map(|zone| zone.to_string()).unwrap_or_default();
        let (addr, disk_uuid, state) = (String::new(), DiskUuid(id.into()), MemberState::Normal);
        table.members.insert(NodeId(id), Member { addr, disk_uuid, zone, weight: 100, state });
    }
    table.next_node = NodeId(nodes + 1);
    plan(&table).changes.into_iter().for_each(|(id, slots)| table.sectors[usize::from(id.0)].slots = slots);
    table
}

/// Returns the table of the next epoch, with `change` applied. Asserts that it is valid, and unchanged by encoding and
/// decoding.
pub(in crate::ring) fn after(table: &Table, change: impl FnOnce(&mut Table)) -> Table {
    let mut next = Table { epoch: Epoch(table.epoch.0 + 1), ..table.clone() };
    change(&mut next);
    next.drop_unused_slots();
    assert_eq!(validate(table, &next, &BTreeSet::new()), Ok(()));
    let told = decode_table(client_table(&encode_table(&next))).unwrap();
    assert_eq!((&told.resize, &told.homes), (&next.resize, &next.homes));
    next
}

fn set(table: &mut Table, n: u8) -> Result<(), KeyspaceError> {
    table.edit_keyspace(DEFAULT, &Edit::Resize(KeyspaceSettings::majority(n)))
}

fn changing(table: &Table, n: u8) -> Table {
    after(table, |next| set(next, n).unwrap())
}

#[test]
fn new_slots_are_placed_so_that_nothing_has_to_move_afterwards() {
    for (n, next, nodes, zones) in
        [(1, 3, 3, 0), (1, 3, 7, 0), (1, 3, 6, 3), (3, 5, 9, 3), (2, 7, 8, 0), (1, 3, 5, 2)]
    {
        let before = cluster(n, nodes, zones);
        let grown = after(&changing(&before, next), Table::finish_redistribution);
        assert!(
            before.sectors.iter().zip(&grown.sectors).all(|(old, new)| new.slots.starts_with(&old.slots))
        );
        assert_eq!(
            (grown.n, plan(&grown).moved),
            (next, 0),
            "{n} to {next} on {nodes} nodes in {zones} zones"
        );
    }
}

#[test]
fn a_node_that_was_away_follows_any_later_table_and_the_first_n_stays() {
    let mut tables = vec![cluster(1, 5, 0)];
    for n in [3, 5, 3, 1, 2] {
        let joint = changing(tables.last().unwrap(), n);
        let done = after(&joint, Table::finish_redistribution);
        assert_eq!((done.n, done.copies_of(DEFAULT), done.first_n(DEFAULT)), (n, Copies::steady(n), 1));
        tables.extend([joint, done]);
    }
    let edit = Edit::Set(KeyspaceSettings { r: 1, ..KeyspaceSettings::majority(2) });
    tables.push(after(tables.last().unwrap(), |next| next.edit_keyspace(DEFAULT, &edit).unwrap()));
    for (at, later) in tables.iter().enumerate() {
        assert!(tables[..at].iter().all(|earlier| check_descent(earlier, later).is_ok()));
    }
}

#[test]
fn n_does_not_change_in_one_table() {
    let table = cluster(3, 3, 0);
    let mut skipping = changing(&table, 1);
    skipping.finish_redistribution();
    assert_eq!(validate(&table, &skipping, &BTreeSet::new()), Err(Fault::Resize(DEFAULT)));
}

#[test]
fn an_eviction_cancels_only_a_change_to_fewer_copies() {
    let evicted = |n| after(&changing(&cluster(3, 6, 0), n), |next| give_up(next, NodeId(1)));
    assert_eq!(evicted(1).copies_of(DEFAULT), Copies::steady(3));
    let growing = evicted(5);
    assert!(growing.is_redistributing() && !growing.redistributing_owners().contains(&NodeId(1)));
}

#[test]
fn moves_and_changes_of_n_wait_for_each_other() {
    let leave = |mut table: Table| {
        stage(&mut table, Change::Leave(NodeId(1))).and_then(|()| enact(&table, &[], &BTreeSet::new()))
    };
    assert_eq!(leave(changing(&cluster(1, 4, 0), 3)), Err(ChangeError::Moving(64)));
    assert_eq!(
        set(&mut leave(cluster(1, 4, 0)).unwrap(), 3),
        Err(KeyspaceError::NotNow(Table::MOVES_FIRST.into()))
    );
}

#[test]
fn a_repeat_changes_nothing_and_refusals_say_what_to_do() {
    let (table, refusal) = (cluster(1, 3, 0), |mut table, n| set(&mut table, n).unwrap_err().to_string());
    let joint = changing(&table, 3);
    assert_eq!(changing(&joint, 3).resize, joint.resize);
    assert!(refusal(joint, 2).contains("cluster cancel"));
    assert!(refusal(table.clone(), 4).contains("start more"));
    assert!(refusal(Table { level: Level::OLDEST, ..table }, 3).contains("cluster upgrade --finish"));
}

#[test]
fn a_deleted_keyspace_stops_changing_and_gives_its_slots_back() {
    let mut table = cluster(1, 3, 0);
    let id = table.create_keyspace("s", KeyspaceSettings::strong(1, crate::ring::Durability::Sync)).unwrap();
    let joint =
        after(&table, |next| next.edit_keyspace(id, &Edit::Resize(KeyspaceSettings::majority(3))).unwrap());
    assert_eq!((joint.n, joint.usual_n(), joint.clone().replace_keyspace(id)), (3, 1, None));
    let deleted = after(&joint, |next| next.edit_keyspace(id, &Edit::Delete).unwrap());
    assert_eq!((deleted.n, deleted.is_redistributing()), (1, false));
}

#[test]
fn a_narrower_keyspace_that_repeats_a_zone_is_named() {
    let mut table = cluster(3, 4, 2);
    table.create_keyspace("two", KeyspaceSettings::majority(2)).unwrap();
    for (owners, named) in [([1, 2, 3], &[][..]), ([1, 3, 2], &["two"])] {
        table.sectors.iter_mut().for_each(|it| it.slots = owners.map(|id| Slot::Settled(NodeId(id))).into());
        assert_eq!(table.keyspaces_in_few_zones(), named);
    }
}

#[test]
fn settings_that_were_read_before_a_change_of_n_do_not_undo_it() {
    let mut table = after(&changing(&cluster(1, 3, 0), 3), Table::finish_redistribution);
    let refusal = table.edit_keyspace(DEFAULT, &Edit::Set(KeyspaceSettings::majority(1))).unwrap_err();
    assert!(refusal.to_string().contains("has n 3, not 1") && !table.is_redistributing(), "{refusal}");
}
