//! Tests how evenly leaders are dealt, and how few of them change with the table.

use super::*;
use crate::ring::{Ages, Changes, Durability, KeyspaceSettings, Member, MemberState, plan};
use crate::types::{ClusterId, DiskUuid, Epoch, SectorId};
use crate::wire::codec::{Reader, Writer};
use crate::wire::field::Field;
use crate::wire::{changed_table, decode_table, encode_table, table_sum};

const SECTORS: u16 = 1024;
const FIRST: KeyspaceId = KeyspaceId::FIRST_STRONG;

/// The next table, as the manager makes it.
fn after(table: &Table, change: impl FnOnce(&mut Table)) -> Table {
    let mut next = Table { epoch: Epoch(table.epoch.0 + 1), ..table.clone() };
    change(&mut next);
    next.deal_leaders(table);
    assert_eq!(decode_table(encode_table(&next)).as_ref(), Ok(&next));
    next
}

/// Adds a node. Nodes take turns among the zones, if there are any.
fn add(table: &mut Table, zones: u32, weight: u16) {
    let (id, addr, state) = (table.next_node, String::new(), MemberState::Normal);
    let zone = id.0.checked_rem(zones).map(|zone| format!("zone-{zone}")).unwrap_or_default();
    table.members.insert(id, Member { addr, disk_uuid: DiskUuid(0), zone, weight, state });
    table.next_node = NodeId(id.0 + 1);
}

fn create(table: &mut Table, name: &str) -> KeyspaceId {
    table.create_keyspace(name, KeyspaceSettings::strong(3, Durability::Os)).unwrap()
}

fn begin_moves(table: &mut Table) {
    for (id, slots) in plan(table).changes {
        table.sectors[usize::from(id.0)] = Sector { conf_epoch: table.epoch, slots };
    }
}

fn end_moves(sectors: &mut [Sector]) {
    for slot in sectors.iter_mut().flat_map(|sector| &mut sector.slots) {
        *slot = Slot::Settled(slot.nodes().last().unwrap());
    }
}

fn formed(level: Level, zones: u32, weights: &[u16]) -> Table {
    after(&Table { level, ..Table::new(ClusterId(1), 3, SECTORS) }, |table| {
        weights.iter().for_each(|&weight| add(table, zones, weight));
        begin_moves(table);
        create(table, "first");
    })
}

fn joining(table: &Table, zones: u32) -> Table {
    after(table, |next| {
        add(next, zones, 100);
        begin_moves(next);
    })
}

fn settled(table: &Table) -> Table {
    after(table, |next| end_moves(&mut next.sectors))
}

fn orders(table: &Table, keyspace: KeyspaceId) -> Vec<Vec<NodeId>> {
    table.sector_ids().map(|sector| table.leaders_of((keyspace, sector)).collect()).collect()
}

/// How many sectors each node leads while `dead` is down.
fn loads(table: &Table, keyspace: KeyspaceId, dead: Option<NodeId>) -> BTreeMap<NodeId, u64> {
    let mut loads = BTreeMap::new();
    for order in orders(table, keyspace) {
        *loads.entry(order.into_iter().find(|&node| Some(node) != dead).unwrap()).or_default() += 1;
    }
    loads
}

fn busiest(table: &Table, keyspace: KeyspaceId) -> u64 {
    loads(table, keyspace, None).into_values().max().unwrap()
}

/// No deal gives the busiest of equal nodes fewer sectors than this.
fn least_possible(table: &Table) -> u64 {
    let largest = table.demand(3).sizes.into_values().max().unwrap();
    largest.max(u64::from(SECTORS).div_ceil(table.members.len() as u64))
}

#[test]
fn the_nodes_of_a_new_cluster_lead_equal_shares_of_each_keyspace() {
    for (nodes, zones) in [4, 5, 6, 7, 9, 50].into_iter().flat_map(|nodes| [(nodes, 0), (nodes, 3)]) {
        let table = after(&formed(Level::NEWEST, zones, &vec![100; nodes]), |next| {
            ["second", "third"].into_iter().for_each(|name| _ = create(next, name));
        });
        for &keyspace in table.keyspaces.keys().filter(|id| id.is_strong()) {
            let (most, least) = (busiest(&table, keyspace), least_possible(&table));
            assert!(most * 100 <= least * 110, "{nodes} nodes, {zones} zones: {most} of {least}");
        }
    }
}

#[test]
fn a_node_leads_by_its_weight() {
    let table = formed(Level::NEWEST, 0, &[100, 100, 100, 100, 100, 100, 100, 200, 200]);
    for (node, load) in loads(&table, FIRST, None) {
        let share = u64::from(SECTORS) * u64::from(table.members[&node].weight) / 1100;
        assert!(load * 100 <= share * 115, "node {node} leads {load} sectors, and its share is {share}");
    }
}

#[test]
fn a_join_keeps_the_shares_even_and_most_leaders_in_place() {
    for zones in [0, 3] {
        let (mut table, mut stayed, mut changed) = (formed(Level::NEWEST, zones, &[100; 3]), 0, 0);
        for nodes in 4..=12 {
            let next = settled(&joining(&table, zones));
            let (most, least) = (busiest(&next, FIRST), least_possible(&next));
            assert!(most * 100 <= least * 125, "{nodes} nodes, {zones} zones: {most} of {least}");
            for (old, new) in orders(&table, FIRST).into_iter().zip(orders(&next, FIRST)) {
                if old.iter().all(|node| new.contains(node)) {
                    (stayed, changed) = (stayed + 1, changed + u64::from(old[0] != new[0]));
                }
            }
            table = next;
        }
        assert!(changed * 100 <= stayed * 20, "{changed} of {stayed} sectors that stayed have a new leader");
    }
}

#[test]
fn neither_the_progress_of_moves_nor_other_keyspaces_and_members_change_a_leader() {
    let mut table = joining(&formed(Level::NEWEST, 0, &[100; 6]), 0);
    let dealt = table.leaders.clone();
    for end in (128..=usize::from(SECTORS)).step_by(128) {
        table = after(&table, |next| {
            end_moves(&mut next.sectors[..end]);
            let id = create(next, &format!("other-{end}"));
            if end % 256 == 0 {
                next.give_home(id, &BTreeSet::new());
            }
            add(next, 0, 100);
        });
        assert_eq!(table.leaders, dealt);
    }
}

#[test]
fn the_groups_of_a_dead_leader_go_to_several_nodes() {
    let mut table = formed(Level::NEWEST, 0, &[100; 3]);
    (4..=9).for_each(|_| table = settled(&joining(&table, 0)));
    let mut with_several = 0;
    for &dead in table.members.keys() {
        let groups = BTreeSet::from_iter(orders(&table, FIRST).into_iter().filter(|order| order[0] == dead));
        let successors = BTreeSet::from_iter(groups.iter().map(|order| order[1]));
        with_several += usize::from(successors.len() > 1);
        let most = loads(&table, FIRST, Some(dead)).into_values().max().unwrap();
        assert!(most <= 2 * busiest(&table, FIRST), "without node {dead}, one node leads {most} sectors");
    }
    assert!(with_several > 0);

    let group = |other| Group { holders: vec![0, 1, other], sectors: 1, leader: Some(0) };
    let dealt = deal(&[group(2), group(3), group(4)], &[300, 1, 1, 1, 1]);
    assert_eq!(dealt, [[0, 1], [0, 3], [0, 4]]);
}

/// Node 0 shares sectors only with node 1, which has its share already.
#[test]
fn a_node_is_relieved_through_a_neighbour_that_has_no_room() {
    let group = |holders: [usize; 2]| Group { holders: holders.into(), sectors: 1, leader: Some(holders[0]) };
    let dealt = deal(&[group([0, 1]), group([0, 1]), group([1, 2])], &[1; 3]);
    assert_eq!(Vec::from_iter(dealt.iter().map(|pair| pair[0])), [1, 0, 2]);
}

#[test]
fn a_group_has_one_order_of_just_its_holders() {
    let table = joining(&formed(Level::NEWEST, 3, &[100; 7]), 3);
    let mut known = BTreeMap::new();
    for (sector, order) in table.sectors.iter().zip(orders(&table, FIRST)) {
        let holders = BTreeSet::from_iter(sector.holders(3));
        assert_eq!((order.len(), &BTreeSet::from_iter(order.clone())), (3, &holders));
        assert_eq!(*known.entry(holders).or_insert(order.clone()), order);
    }
}

#[test]
fn the_plain_order_holds_below_level_11_on_one_group_and_for_a_keyspace_that_is_together() {
    let old = formed(Level::TEN, 3, &[100; 6]);
    assert!(old.leaders.is_empty() && formed(Level::NEWEST, 0, &[100; 3]).leaders.is_empty());
    let raised = after(&old, |next| next.level = Level::ELEVEN);
    assert_eq!(busiest(&raised, FIRST), least_possible(&raised));
    for home in 0..6 {
        let mut table = raised.clone();
        table.homes.now.insert(FIRST, SectorId(home));
        assert!(table.leaders_of((FIRST, SectorId(9))).eq(table.sector(SectorId(home)).leaders(FIRST, 3)));
        assert!(after(&table, |_| ()).leaders.is_empty());
    }
}

#[test]
fn a_record_that_names_no_holder_is_not_decoded() {
    let table = formed(Level::NEWEST, 0, &[100; 4]);
    let damages: [fn(&mut Vec<Choice>); 3] = [
        |turns| turns[0].leader = 3,
        |turns| turns[1].successor = turns[1].leader,
        |turns| turns.truncate(2),
    ];
    for damage in damages {
        let mut table = table.clone();
        table.leaders.groups.values_mut().for_each(damage);
        assert!(decode_table(encode_table(&table)).is_err());
    }
}

#[test]
fn a_delta_carries_the_leaders_only_if_they_have_changed() {
    let first = formed(Level::NEWEST, 0, &[100; 5]);
    let second = joining(&first, 0);
    let third = after(&second, |next| add(next, 0, 100));
    let (ages, bytes) =
        (Ages::new(&first).following(&first, &second).following(&second, &third), encode_table(&third));
    for (base, has_leaders) in [(&first, true), (&second, false)] {
        let mut out = Writer::default();
        ages.changes(&third, table_sum(&bytes), base.epoch).unwrap().write(&mut out);
        let changes = Changes::read(&mut Reader::new(out.into_bytes()), "changes").unwrap();
        assert_eq!(changes.leaders.is_some(), has_leaders);
        assert_eq!(changed_table(base, &changes).as_ref(), Some(&bytes));
    }
}
