//! Tests of single situations, each of which shows one guarantee of the planner.

use super::*;
use crate::ring::sector_of;
use crate::types::KeyspaceId;

#[test]
fn too_few_members_own_nothing() {
    assert!(plan(&cluster(2, 3, 64)).is_empty());
    assert!(plan(&cluster(0, 1, 64)).is_empty());
    let mut table = cluster(3, 3, 64);
    table.members.get_mut(&NodeId(1)).expect("member 1").state = MemberState::Leaving;
    assert!(plan(&table).is_empty());
}

#[test]
fn a_leave_that_cannot_be_completed_moves_nothing() {
    let mut table = settled(&cluster(3, 3, 64));
    table.members.get_mut(&NodeId(1)).expect("member 1").state = MemberState::Leaving;
    assert!(plan(&table).is_empty());
}

/// The number of other nodes that share a sector with this one.
fn peers(table: &Table, node: NodeId) -> usize {
    let n = usize::from(table.n);
    let shared = table.sectors.iter().filter(|sector| sector.nodes(n).any(|owner| owner == node));
    distinct(shared.flat_map(|sector| sector.nodes(n))) - 1
}

/// A node is rebuilt from its peers in parallel, so it should share sectors with more than one set of owners.
#[test]
fn owners_are_mixed() {
    for (nodes, n, least) in [(6, 3, 4), (7, 3, 4), (10, 3, 5), (9, 2, 4), (20, 5, 12)] {
        let table = settled(&cluster(nodes, n, 1024));
        let peers: Vec<_> = table.members.keys().map(|&node| peers(&table, node)).collect();
        assert!(peers.iter().all(|&count| count >= least), "{nodes} nodes, {n} copies: {peers:?}");
    }
}

#[test]
fn every_position_is_balanced_in_a_new_cluster() {
    for (nodes, n) in [(5, 3), (7, 3), (12, 5)] {
        let table = settled(&cluster(nodes, n, 1024));
        for position in 0..usize::from(n) {
            let mut counts = vec![0; nodes];
            for sector in &table.sectors {
                counts[sector.slots[position].holder().0 as usize - 1] += 1;
            }
            assert!(spread(counts.iter().copied()) <= 3, "position {position} of {n}: {counts:?}");
        }
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn large_clusters_are_planned_in_one_go() {
    for (nodes, sectors) in [(100, 1024), (30, 16384)] {
        let mut table = settled(&cluster(nodes, 3, sectors));
        check_balanced(&table);
        add(&mut table, "", 100);
        let plan = plan(&table);
        check_sound(&table, &plan);
        assert_eq!(plan.moved, fewest_moves(&table));
        check_balanced(&settle(&apply(&table, &plan)));
    }
}

#[test]
fn a_keyspace_of_fewer_copies_keeps_its_owners() {
    let mut table = settled(&cluster(5, 3, 256));
    let mut two = table.keyspaces[&KeyspaceId(0)].clone();
    two.settings.n = 2;
    table.keyspaces.insert(KeyspaceId(1), two);
    // Sort each sector's owners by id, so that low ids are first owner too often and the planner wants to reorder them.
    for sector in &mut table.sectors {
        sector.slots.sort_by_key(Slot::holder);
    }
    let plan = plan(&table);
    assert_eq!(plan.moved, 0);
    assert!(!plan.is_empty());
    for (id, slots) in &plan.changes {
        let first_two = |slots: &[Slot]| slots[..2].iter().map(Slot::holder).collect::<BTreeSet<_>>();
        assert_eq!(first_two(&table.sector(*id).slots), first_two(slots), "sector {id}");
    }
}

#[test]
fn firsts_alone_are_balanced_without_moving_data() {
    let mut table = settled(&cluster(6, 3, 512));
    for sector in &mut table.sectors {
        sector.slots.sort_by_key(Slot::holder);
    }
    let plan = plan(&table);
    check_sound(&table, &plan);
    assert_eq!(plan.moved, 0);
    check_balanced(&apply(&table, &plan));
}

#[test]
fn a_node_that_is_heavy_beyond_measure_is_in_every_sector() {
    let mut table = cluster(4, 3, 64);
    add(&mut table, "", 10_000);
    let loads = loads(&settled(&table));
    assert_eq!(loads[&NodeId(5)].0, 64);
    assert!(spread(loads.values().take(4).map(|load| load.0)) <= 1, "{loads:?}");
}

/// Checks the balance of sectors, and of keys in common naming patterns, over seven nodes with one copy of each sector.
#[test]
fn the_fullest_of_seven_nodes_holds_little_more_than_the_mean() {
    let table = settled(&cluster(7, 1, 1024));
    let sectors: Vec<usize> = loads(&table).values().map(|load| load.0).collect();
    type Pattern = (&'static str, fn(u32) -> String);
    let patterns: [Pattern; 6] = [
        ("key{i}", |i| format!("key{i}")),
        ("user:{i:08}", |i| format!("user:{i:08}")),
        ("{i}", |i| format!("{i}")),
        ("2024-MM-DD/{i}", |i| format!("2024-{:02}-{:02}/{i}", i % 12 + 1, i % 28 + 1)),
        ("random hex", |i| format!("{:016x}", mix(i as usize, 1))),
        ("cart/{i}/item", |i| format!("cart/{i}/item")),
    ];
    println!("7 nodes, 1 copy, 1024 sectors: mean {:.1}, fullest {:?}", 1024.0 / 7.0, sectors.iter().max());
    for (name, key) in patterns {
        let mut keys = BTreeMap::new();
        for i in 0..100_000 {
            let sector = sector_of(key(i).as_bytes(), 1024);
            *keys.entry(table.sector(sector).slots[0].holder()).or_insert(0) += 1;
        }
        let (fullest, mean) = (f64::from(*keys.values().max().expect("keys")), 100_000.0 / 7.0);
        println!("{name:16} mean {mean:.0}, fullest {fullest}, {:.4} of the mean", fullest / mean);
        assert!(fullest / mean <= 1.05, "{name}: {keys:?}");
    }
}

/// Balance is measured as the mean number of copies per node divided by the highest. It is checked for all copies, and
/// for those of which a node is the first owner.
#[test]
fn thirty_nodes_are_balanced_to_three_parts_in_a_hundred() {
    let mut table = settled(&cluster(30, 3, 1024));
    let check = |table: &Table| {
        let loads = loads(table);
        for (total, counts) in [
            (3072, loads.values().map(|load| load.0).collect::<Vec<_>>()),
            (1024, loads.values().map(|load| load.1).collect()),
        ] {
            // A node is the first owner of 34.13 sectors on average, so some node has 35, and the best possible ratio
            // is 34.13 / 35.
            let (mean, fullest) = (f64::from(total) / 30.0, *counts.iter().max().expect("nodes") as f64);
            assert!(mean / fullest >= 0.97, "{mean} to {fullest}");
            assert!(spread(counts.iter().copied()) <= 1, "{counts:?}");
        }
    };
    check(&table);
    // The cluster stays balanced while members join and leave.
    for (leaver, weight) in [(3, 100), (17, 100), (30, 100)] {
        table.members.get_mut(&NodeId(leaver)).expect("member").state = MemberState::Leaving;
        add(&mut table, "", weight);
        table = settled(&table);
        table.members.get_mut(&NodeId(leaver)).expect("member").state = MemberState::Left;
        check(&table);
    }
}

/// In a large cluster, a join, a leave, a replacement, and several changes at once each move no more copies than
/// necessary.
#[test]
#[ignore = "slow without optimisation"]
fn every_change_moves_just_what_it_must() {
    let before = settled(&cluster(100, 3, 1024));
    let changes: [(&str, &[u32], usize); 6] = [
        ("one joins", &[], 1),
        ("one leaves", &[7], 0),
        ("one is replaced", &[7], 1),
        ("ten join", &[], 10),
        ("ten leave", &[1, 12, 23, 34, 45, 56, 67, 78, 89, 100], 0),
        ("some of each", &[2, 3, 5, 7, 11], 8),
    ];
    for (what, leaving, joining) in changes {
        let mut table = before.clone();
        for &id in leaving {
            table.members.get_mut(&NodeId(id)).expect("member").state = MemberState::Leaving;
        }
        for _ in 0..joining {
            add(&mut table, "", 100);
        }
        let plan = plan(&table);
        check_sound(&table, &plan);
        assert_eq!(plan.moved, fewest_moves(&table), "{what}");
        check_balanced(&settle(&apply(&table, &plan)));
    }
}

/// By weight, zones a and b should each have two of every sector's four copies. But a sector must span three zones, so
/// only one of them can appear twice, and they take turns.
#[test]
fn heavy_zones_share_the_room_for_repeats() {
    let mut table = Table::new(ClusterId(1), 4, 64);
    for (zone, weight) in [("a", 900), ("a", 900), ("b", 900), ("b", 900), ("c", 100), ("", 100)] {
        add(&mut table, zone, weight);
    }
    let table = settled(&table);
    check_zones(&table);
    let loads: Vec<_> = loads(&table).values().map(|load| load.0).collect();
    assert_eq!(loads, [48, 48, 48, 48, 32, 32], "three zones in each sector, one of the heavy ones twice");
}

/// When nodes join, the planner should rarely move more than one copy of the same sector.
#[test]
fn few_sectors_lose_several_owners_at_once() {
    let mut table = settled(&cluster(20, 3, 1024));
    for _ in 0..5 {
        add(&mut table, "", 100);
    }
    let plan = plan(&table);
    let several = |slots: &&Vec<Slot>| slots.iter().filter(|slot| slot.nodes().count() > 1).count() > 1;
    let count = plan.changes.iter().map(|change| &change.1).filter(several).count();
    println!("{} copies move, {count} sectors have several on their way", plan.moved);
    assert!(plan.moved > 600 && count * 20 < plan.moved, "{count} of {}", plan.moved);
}

#[test]
fn new_members_come_into_mixed_company() {
    let mut table = settled(&cluster(10, 3, 1024));
    let new = add(&mut table, "", 100);
    let peers = peers(&settled(&table), new);
    assert!(peers >= 6, "{peers} peers");
}

#[test]
fn who_is_away_keeps_what_it_has_and_gets_nothing() {
    let mut table = settled(&cluster(6, 3, 256));
    let (away, leaver) = (NodeId(1), NodeId(2));
    table.members.get_mut(&leaver).unwrap().state = MemberState::Leaving;
    let plan = plan_around(&table, &[], &BTreeSet::from([away]));
    check_sound(&table, &plan);
    let next = apply(&table, &plan);
    let counts = |table: &Table| {
        let slots = table.sectors.iter().flat_map(|sector| &sector.slots);
        slots.fold(BTreeMap::new(), |mut counts, &slot| {
            *counts.entry(goes_to(slot)).or_insert(0) += 1;
            counts
        })
    };
    let (before, after): (BTreeMap<NodeId, usize>, _) = (counts(&table), counts(&next));
    assert_eq!((after.get(&away), after.get(&leaver)), (before.get(&away), None));
    let others = after.iter().filter(|entry| *entry.0 != away).map(|entry| *entry.1);
    assert!(spread(others) <= 1, "{after:?}");
    assert!(!plan_around(&next, &[], &BTreeSet::new()).is_empty(), "once it is back it has its share");
}

#[test]
fn who_is_away_and_is_to_go_keeps_what_it_has_unless_it_is_given_up() {
    let mut table = settled(&cluster(6, 3, 64));
    let node = NodeId(2);
    let plan_in = |table: &mut Table, state| {
        table.members.get_mut(&node).unwrap().state = state;
        plan_around(table, &[], &BTreeSet::from([node]))
    };
    assert_eq!(plan_in(&mut table, MemberState::Leaving).moved, 0);
    assert_eq!(plan_in(&mut table, MemberState::Lost).moved, table.loads()[&node].0);
}
