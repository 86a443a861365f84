//! The number of distinct sets of owners.

use super::*;

/// The number of distinct sets of owners in a keyspace with this many copies.
fn sets(table: &Table, copies: usize) -> usize {
    distinct(table.sectors.iter().map(|sector| sector.holders(copies).collect::<BTreeSet<_>>()))
}

/// Adds a node, assigning zones round-robin among `zones` zones. If `zones` is 0, the node has no zone.
fn add_in_turn(table: &mut Table, zones: usize, weight: u16) {
    let zone = table.members.len().checked_rem(zones).map(|zone| format!("zone-{zone}"));
    add(table, &zone.unwrap_or_default(), weight);
}

fn leaving(table: &Table, id: NodeId) -> Table {
    let mut table = table.clone();
    table.members.get_mut(&id).expect("member").state = MemberState::Leaving;
    table
}

/// Nine nodes that use nearly all 84 possible sets of three owners, as earlier releases placed them.
fn scattered() -> Table {
    let mut table = cluster(9, 3, 1024);
    let dice = &mut Dice::new(1);
    for sector in &mut table.sectors {
        let mut left: Vec<_> = (1..=9).map(NodeId).collect();
        sector.slots = (0..3).map(|_| Slot::Settled(left.swap_remove(dice.throw(left.len())))).collect();
    }
    settled(&table)
}

#[test]
fn a_new_cluster_has_no_more_sets_than_nodes() {
    for nodes in [3, 4, 5, 6, 9, 20, 50] {
        let count = sets(&settled(&cluster(nodes, 3, 1024)), 3);
        assert!(count <= nodes, "{count} sets of {nodes} nodes");
    }
}

#[test]
fn other_numbers_of_copies_have_few_sets_too() {
    for (n, factor) in [(2, 3), (4, 2), (5, 2)] {
        let count = sets(&settled(&cluster(12, n, 256)), usize::from(n));
        assert!(count <= factor * 12, "{count} sets of {n} owners");
    }
    // A keyspace with two copies uses only the first two owners of each sector, so each set of three owners yields at
    // most three pairs.
    assert!(sets(&settled(&cluster(20, 3, 256)), 2) <= 3 * 20);
}

#[test]
#[ignore = "slow without optimisation"]
fn sets_stay_few_while_nodes_join_one_by_one() {
    let mut table = settled(&cluster(3, 3, 1024));
    for nodes in 4..=50 {
        add(&mut table, "", 100);
        table = settled(&table);
        let (count, factor) = (sets(&table, 3), [2, 3, 4][usize::from(nodes > 9) + usize::from(nodes > 20)]);
        assert!(count <= factor * nodes, "{count} sets of {nodes} nodes");
    }
}

#[test]
fn sets_stay_few_when_several_nodes_join_at_once() {
    for steps in [&[6][..], &[3, 3], &[2, 2, 2]] {
        let mut table = settled(&cluster(3, 3, 1024));
        for &joining in steps {
            (0..joining).for_each(|_| add_in_turn(&mut table, 0, 100));
            table = settled(&table);
        }
        assert!(sets(&table, 3) <= 18, "{} sets after {steps:?}", sets(&table, 3));
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn sets_stay_few_with_zones_or_weights() {
    let uneven = [50, 87, 124, 61, 98, 135, 72, 109, 146];
    for (zones, weights) in [(3, [100; 9]), (4, [100; 9]), (0, uneven), (3, uneven)] {
        let mut formed = cluster(0, 3, 1024);
        let mut grown = formed.clone();
        for weight in weights {
            add_in_turn(&mut formed, zones, weight);
            add_in_turn(&mut grown, zones, weight);
            grown = settled(&grown);
        }
        let counts = [sets(&settled(&formed), 3), sets(&grown, 3)];
        assert!(counts.iter().all(|&count| count <= 24), "{counts:?} in {zones} zones, weights {weights:?}");
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn sets_do_not_pile_up_as_nodes_come_and_go() {
    let mut table = settled(&cluster(9, 3, 1024));
    let dice = &mut Dice::new(7);
    for round in 0..20 {
        let members: Vec<_> = loads(&table).into_keys().collect();
        table = settled(&leaving(&table, members[dice.throw(members.len())]));
        assert!(sets(&table, 3) <= 24, "{} sets after leave {round}", sets(&table, 3));
        add(&mut table, "", 100);
        table = settled(&table);
        assert!(sets(&table, 3) <= 18, "{} sets after join {round}", sets(&table, 3));
    }
}

#[test]
fn a_successor_takes_over_the_sets_of_a_dead_node() {
    let mut table = settled(&cluster(9, 3, 1024));
    table.members.get_mut(&NodeId(4)).expect("member").state = MemberState::Lost;
    add(&mut table, "", 100);
    assert_eq!(sets(&settled(&table), 3), 9);
}

/// If two nodes owned exactly the same sectors, neither could take over any from the other, which would cost extra
/// moves.
#[test]
#[ignore = "slow without optimisation"]
fn few_sets_cost_no_moves_when_a_node_leaves_later() {
    let mut grown = settled(&cluster(3, 3, 256));
    for nodes in 4..=12 {
        add(&mut grown, "", 100);
        grown = settled(&grown);
        for table in [&settled(&cluster(nodes, 3, 256)), &grown] {
            for &id in table.members.keys() {
                let table = leaving(table, id);
                assert_eq!(plan(&table).moved, fewest_moves(&table), "node {id} of {nodes}");
            }
        }
    }
}

#[test]
fn a_balanced_table_with_many_sets_is_left_alone() {
    let table = scattered();
    assert!(sets(&table, 3) > 75, "{} sets", sets(&table, 3));
    assert!(plan(&table).is_empty());
}

#[test]
fn a_join_does_not_add_to_many_sets() {
    let mut table = scattered();
    let before = sets(&table, 3);
    add(&mut table, "", 100);
    assert_eq!(plan(&table).moved, fewest_moves(&table));
    assert!(sets(&settled(&table), 3) <= before);
}
