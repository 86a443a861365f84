//! New members that are unreachable, that die, or that come at a dead member's address.

use super::bench::{Bench, SECTORS};
use super::*;
use crate::limits::JOIN_STALL_MS;
use gtstore_protocol::ring::MemberState::{Joining, Lost, Normal, Removed};
use gtstore_protocol::ring::{Change, Sector};

/// Five nodes with three copies of each sector.
fn cluster(planted: Planted) -> Bench {
    Bench::of(Options { n: Some(3), planted, ..Bench::options() }, 5, |_| "")
}

/// Advances time and completes the running moves.
fn settle(bench: &mut Bench) {
    for _ in 0..30 {
        bench.pass(1000);
        bench.deliver();
    }
}

/// An empty node connects with the address of `dead`.
fn come_in_place_of(bench: &mut Bench, dead: u32, id: u32) {
    let join = Join { disk_uuid: DiskUuid(id.into()), addr: format!("n{dead}:1"), ..newcomer() };
    bench.tell(Input::Node { conn: ConnId(id.into()), message: NodeToManager::Join(join) });
    bench.up.insert(id);
    bench.pass(10_000);
}

#[test]
fn a_new_node_gets_sectors_only_once_it_and_every_owner_hear_each_other() {
    for deaf in [(2, 6), (6, 2)] {
        for (planted, waits) in [(Planted::NONE, true), (Planted::one(Mutant::JoinUnheard), false)] {
            let mut bench = cluster(planted);
            bench.deaf.insert(deaf);
            bench.join(6);
            assert_eq!(bench.copies(6) == 0, waits);
        }
        let mut bench = cluster(Planted::NONE);
        bench.deaf.insert(deaf);
        bench.join(6);
        bench.restart();
        assert_eq!((bench.state(6), bench.copies(6)), (Joining, 0));
        let refusal = bench.ask(ClusterCommand::Stage(Change::Join(NodeId(6)))).unwrap_err();
        assert!(refusal.contains("nodes 6 and 2 do not hear each other"), "{refusal}");
        bench.deaf.clear();
        settle(&mut bench);
        assert!(bench.state(6) == Normal && bench.copies(6) > 0);
    }
}

#[test]
fn a_leave_that_is_applied_with_a_move_begins_once_the_new_node_that_it_needs_is_heard() {
    let mut bench = Bench::of(Options { n: Some(3), ..Bench::options() }, 3, |_| "");
    bench.deaf.insert((2, 4));
    bench.join(4);
    bench.pass(10_000);
    let sector = gtstore_protocol::types::SectorId(0);
    for change in [Change::Move { to: NodeId(2), first: sector, last: sector }, Change::Leave(NodeId(1))] {
        bench.command(ClusterCommand::Stage(change));
    }
    bench.apply();
    settle(&mut bench);
    assert_eq!((bench.copies(1), bench.copies(4)), (SECTORS.into(), 0));
    assert!(bench.manager.left_out.contains(&NodeId(4)), "nothing else would make it plan again");
    bench.deaf.clear();
    settle(&mut bench);
    assert_eq!((bench.copies(1), bench.copies(4)), (0, SECTORS.into()));
}

#[test]
fn below_level_11_a_join_waits_for_the_failure_detectors() {
    let mut bench = cluster(Planted::NONE);
    bench.manager.table.level = Level::TEN;
    bench.join(6);
    bench.pass(2000);
    assert_eq!(bench.copies(6), 0);
    bench.pass(3000);
    assert!(bench.copies(6) > 0);
}

#[test]
fn a_join_that_stalls_is_undone_and_begins_again_when_the_node_is_back() {
    for (planted, is_undone) in [(Planted::NONE, true), (Planted::one(Mutant::KeepStalledJoin), false)] {
        let mut bench = cluster(planted);
        bench.join(6);
        bench.die(6);
        bench.pass(JOIN_STALL_MS / 2);
        assert!(bench.copies(6) > 0, "a restart is no stall");
        bench.pass(2 * JOIN_STALL_MS);
        assert_eq!(!bench.manager.table().is_moving(), is_undone);
        bench.join(6);
        settle(&mut bench);
        assert!(bench.state(6) == Normal && bench.copies(6) > 0);
    }
}

#[test]
fn a_join_is_undone_and_waits_while_the_new_disk_is_full_or_stalled() {
    let faults: [fn(&mut Bench) -> bool; 2] =
        [|bench| bench.full.insert(6), |bench| bench.deaf.insert((6, 6))];
    for fault in faults {
        for (planted, is_undone) in [(Planted::NONE, true), (Planted::one(Mutant::JoinWithoutDisk), false)] {
            let mut bench = cluster(planted);
            bench.join(6);
            assert!(bench.copies(6) > 0);
            fault(&mut bench);
            bench.pass(10 * JOIN_STALL_MS);
            assert_eq!((bench.state(6), bench.copies(6) == 0), (Joining, is_undone));
            bench.full.clear();
            bench.deaf.clear();
            settle(&mut bench);
            assert!(bench.state(6) == Normal && bench.copies(6) > 0);
        }
    }
}

#[test]
fn a_join_leaves_the_sectors_of_an_absent_owner_until_it_is_back() {
    for (planted, is_spared) in [(Planted::NONE, true), (Planted::one(Mutant::JoinBesideAbsent), false)] {
        let mut bench = cluster(planted);
        bench.die(5);
        bench.pass(5000);
        bench.join(6);
        let is_weak = |sector: &&Sector| sector.holders(3).any(|holder| holder == NodeId(5));
        assert_eq!(!bench.manager.table().sectors.iter().filter(is_weak).any(Sector::is_moving), is_spared);
        settle(&mut bench);
        bench.join(5);
        settle(&mut bench);
        assert_eq!([5, 6].map(|node| bench.copies(node)), [32, 32]);
    }
}

#[test]
fn an_empty_node_takes_the_place_of_the_dead_member_at_its_address() {
    for level in [Level::TEN, Level::ELEVEN] {
        let mut bench = cluster(Planted::NONE);
        bench.manager.table.level = level;
        let held = bench.copies(5);
        bench.die(5);
        come_in_place_of(&mut bench, 5, 6);
        assert_eq!((bench.state(5), bench.state(6)), (Lost, Joining));
        assert_eq!(bench.manager.table().moves(), held, "only the dead node's copies move");
        settle(&mut bench);
        assert_eq!((bench.state(5), bench.state(6)), (Removed, Normal));
        assert!(bench.copies(6).abs_diff(held) <= 1);
    }
    let mut bench = cluster(Planted::one(Mutant::IgnoreSuccessor));
    bench.die(5);
    come_in_place_of(&mut bench, 5, 6);
    assert_eq!(bench.state(5), Normal);
}

#[test]
fn an_operators_replacement_succeeds_before_during_and_after_the_automatic_one() {
    for by in [None, Some(NodeId(6))] {
        for (staged_at, applied_at) in [(0, 0), (0, 2), (1, 1), (1, 2), (2, 2)] {
            let (mut bench, mut epoch) = (cluster(Planted::NONE), Epoch(0));
            let held = bench.copies(5);
            bench.die(5);
            // The other nodes report a damaged copy, which at first keeps the manager from evicting node 5 by itself.
            bench.incomplete.extend((1..=4).map(|node| (node, (1, 0))));
            come_in_place_of(&mut bench, 5, 6);
            for step in 0..3 {
                if step == staged_at {
                    bench.command(ClusterCommand::Stage(Change::Replace { dead: NodeId(5), by }));
                    epoch = bench.command(ClusterCommand::Plan).epoch;
                }
                if step == applied_at {
                    bench.command(ClusterCommand::Apply { epoch });
                }
                bench.incomplete.clear();
                if step == 0 { bench.pass(5000) } else { settle(&mut bench) }
            }
            assert_eq!((bench.state(5), bench.state(6)), (Removed, Normal));
            assert!(bench.manager.table().staged.is_empty() && bench.copies(6).abs_diff(held) <= 1);
        }
    }
}

#[test]
fn owners_that_doubt_their_copies_leave_the_replacement_to_the_operator() {
    let mut bench = cluster(Planted::NONE);
    bench.die(5);
    bench.incomplete.extend((1..=4).map(|node| (node, (0, 1))));
    come_in_place_of(&mut bench, 5, 6);
    settle(&mut bench);
    assert_eq!((bench.state(5), bench.copies(6)), (Normal, 0));

    bench.command(ClusterCommand::Stage(Change::Replace { dead: NodeId(5), by: Some(NodeId(6)) }));
    let epoch = bench.command(ClusterCommand::Plan).epoch;
    bench.command(ClusterCommand::Apply { epoch });
    settle(&mut bench);
    assert_eq!((bench.state(5), bench.state(6)), (Removed, Normal));
}

#[test]
fn a_successor_that_loses_its_disk_during_the_rebuild_is_succeeded_too() {
    let mut bench = cluster(Planted::NONE);
    bench.die(5);
    come_in_place_of(&mut bench, 5, 6);
    bench.die(6);
    come_in_place_of(&mut bench, 5, 7);
    settle(&mut bench);
    assert_eq!([5, 6, 7].map(|node| bench.state(node)), [Removed, Removed, Normal]);
}

#[test]
fn a_member_that_others_hear_keeps_its_place() {
    let mut bench = cluster(Planted::NONE);
    bench.die(5);
    bench.heard.insert(5);
    come_in_place_of(&mut bench, 5, 6);
    assert_eq!((bench.state(5), bench.copies(6)), (Normal, 0));
}

#[test]
fn a_successor_waits_while_the_old_directory_may_have_the_last_copy_of_a_write() {
    for (planted, state) in [(Planted::NONE, Normal), (Planted::one(Mutant::SucceedLastCopy), Lost)] {
        let mut bench = cluster(planted);
        (4..=5).for_each(|node| bench.die(node));
        come_in_place_of(&mut bench, 5, 6);
        assert_eq!(bench.state(5), state);
        bench.join(4);
        settle(&mut bench);
        assert_eq!(bench.state(5), Removed);
    }
}

#[test]
fn with_one_copy_the_operator_decides_or_the_old_directory_returns() {
    for is_lost in [true, false] {
        let mut bench = Bench::of(Options { n: Some(1), ..Bench::options() }, 3, |_| "");
        let held = bench.copies(3);
        bench.die(3);
        come_in_place_of(&mut bench, 3, 4);
        assert_eq!((bench.state(3), bench.state(4), bench.copies(4)), (Normal, Joining, 0));
        if is_lost {
            bench.command(ClusterCommand::Stage(Change::Replace { dead: NodeId(3), by: Some(NodeId(4)) }));
            bench.apply();
        } else {
            bench.die(4);
            bench.join(3);
        }
        settle(&mut bench);
        let (stays, goes) = if is_lost { (4, 3) } else { (3, 4) };
        assert_eq!((bench.state(stays), bench.copies(stays), bench.state(goes)), (Normal, held, Removed));
    }
}
