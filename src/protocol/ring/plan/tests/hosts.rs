//! Copies go to different hosts, within what zones demand.

use super::*;

fn add_on(table: &mut Table, host: usize, zone: &str) -> NodeId {
    let id = add(table, zone, 100);
    table.members.get_mut(&id).unwrap().addr = format!("h{host}:{id}");
    id
}

/// A cluster without owners, in which host `h` has `sizes[h]` nodes.
fn on_hosts(n: u8, sizes: &[usize]) -> Table {
    with_sectors(n, sizes, 64)
}

fn with_sectors(n: u8, sizes: &[usize], sectors: u16) -> Table {
    let mut table = Table::new(ClusterId(1), n, sectors);
    for (host, &size) in sizes.iter().enumerate() {
        for _ in 0..size {
            add_on(&mut table, host, "");
        }
    }
    table
}

/// The most copies of one sector that one host will have.
fn most_on_a_host(table: &Table) -> usize {
    let host = |slot: &Slot| table.members[&goes_to(*slot)].addr.split(':').next();
    let of_sector = |slots: &[Slot]| {
        slots.iter().map(|slot| slots.iter().filter(|other| host(other) == host(slot)).count()).max()
    };
    table.sectors.iter().filter_map(|sector| of_sector(&sector.slots)).max().unwrap()
}

/// Plans and checks the plan. Returns the table after its moves.
fn checked(table: &Table) -> Table {
    check_sound(table, &plan(table));
    assert!(Draft::balanced(table, &BTreeSet::new()).unwrap().solved().is_proved());
    let next = settled(table);
    check_zones(&next);
    assert_eq!(plan(&next).moved, 0, "a second plan has nothing to do");
    next
}

#[test]
fn a_host_holds_as_few_copies_of_a_sector_as_the_hosts_allow() {
    for (n, sizes, most) in
        [(3, &[2, 2, 2][..], 1), (3, &[4, 4, 4, 4, 4], 1), (3, &[3, 3], 2), (5, &[3, 3, 3], 2), (3, &[5], 3)]
    {
        let table = checked(&on_hosts(n, sizes));
        assert_eq!(most_on_a_host(&table), most, "{n} copies on {sizes:?}");
        assert!(spread(loads(&table).values().map(|load| load.0)) <= 1, "{n} copies on {sizes:?}");
    }
}

#[test]
fn the_nodes_of_a_large_host_divide_one_copy_and_the_others_share_the_rest() {
    let table = checked(&on_hosts(3, &[4, 1, 1, 2]));
    assert_eq!(
        loads(&table).values().map(|load| load.0).collect::<Vec<_>>(),
        [16, 16, 16, 16, 32, 32, 32, 32]
    );
}

#[test]
fn with_fewer_zones_than_copies_a_sector_spans_the_zones_and_three_hosts() {
    let mut table = Table::new(ClusterId(1), 3, 64);
    for node in 0..8 {
        add_on(&mut table, node / 2, if node < 4 { "east" } else { "west" });
    }
    assert_eq!(most_on_a_host(&checked(&table)), 1);
}

#[test]
fn a_placement_that_ignored_hosts_is_mended_by_one_plan() {
    let mut table = settled(&cluster(6, 3, 64));
    table.members.iter_mut().for_each(|(id, member)| member.addr = format!("h{}:{id}", id.0 % 3));
    assert!(most_on_a_host(&table) > 1);
    let mended = checked(&table);
    assert_eq!(most_on_a_host(&mended), 1);
    assert!(spread(loads(&mended).values().map(|load| load.0)) <= 1);
}

#[test]
#[ignore = "slow without optimisation"]
fn large_clusters_on_shared_hosts_are_planned_in_one_go() {
    for (sizes, sectors) in [(&[4; 25][..], 1024), (&[3; 10], 16384)] {
        let mut table = settled(&with_sectors(3, sizes, sectors));
        add_on(&mut table, 0, "");
        let plan = plan(&table);
        check_sound(&table, &plan);
        let next = apply(&table, &plan);
        assert_eq!(most_on_a_host(&next), 1);
        assert!(spread(loads(&next).values().map(|load| load.0)) <= 1);
    }
}

#[test]
fn a_successor_gets_the_sectors_of_the_dead_node_and_nothing_else_moves() {
    for sizes in [&[2, 2, 2][..], &[2, 2, 2, 2]] {
        for is_neighbour_away in [false, true] {
            let mut table = checked(&on_hosts(3, sizes));
            let held = loads(&table)[&NodeId(1)].0;
            table.members.get_mut(&NodeId(1)).unwrap().state = MemberState::Lost;
            let successor = add_on(&mut table, 0, "");
            let away = BTreeSet::from_iter(is_neighbour_away.then_some(NodeId(2)));
            let plan = plan_around(&table, &[], &away);
            assert_eq!((plan.moved, loads(&apply(&table, &plan))[&successor].0), (held, held), "{sizes:?}");
        }
    }
}

#[test]
fn a_host_that_is_away_is_no_reason_to_crowd_the_others() {
    let mut table = checked(&on_hosts(3, &[2, 2, 2]));
    add_on(&mut table, 0, "");
    add_on(&mut table, 0, "");
    let away = BTreeSet::from([NodeId(5), NodeId(6)]);
    let plan = plan_around(&table, &[], &away);
    check_sound_around(&table, &plan, &away);
    assert!(plan.moved > 0);
    assert_eq!(most_on_a_host(&apply(&table, &plan)), 1);
}

#[test]
fn explicit_moves_and_balancing_by_load_keep_copies_apart() {
    let table = checked(&on_hosts(3, &[2, 2, 2, 2]));
    let moves = move_sectors(&table, NodeId(1), SectorId(0), SectorId(63), &BTreeSet::new()).unwrap();
    let heat: Vec<u64> = (0..64).map(|sector| if sector < 3 { 1000 } else { 1 }).collect();
    for plan in [moves, plan_by_load(&table, &heat)] {
        check_sound(&table, &plan);
        assert_eq!(most_on_a_host(&apply(&table, &plan)), 1);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn joins_and_leaves_keep_copies_apart_in_random_clusters() {
    for seed in 0..60 {
        let mut dice = Dice::new(seed);
        let (hosts, zones) = (3 + dice.throw(3), dice.throw(4));
        let zone = |host: usize| host.checked_rem(zones).map(|zone| zone.to_string()).unwrap_or_default();
        let mut table = Table::new(ClusterId(1), 3, 32);
        for host in 0..hosts {
            add_on(&mut table, host, &zone(host));
        }
        for _ in 0..6 {
            let host = dice.throw(hosts);
            let node = add_on(&mut table, host, &zone(host));
            table = checked(&table);
            assert_eq!(most_on_a_host(&table), 1, "seed {seed}");
            if dice.hits(3) {
                table.members.get_mut(&node).unwrap().state = MemberState::Leaving;
                table = checked(&table);
                assert!(!table.owners().contains(&node) && most_on_a_host(&table) == 1, "seed {seed}");
            }
        }
    }
}
