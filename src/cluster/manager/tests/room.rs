//! Changes of membership that the nodes have no room for.

use super::bench::Bench;
use super::*;
use gtstore_protocol::ring::{Change, Durability, MemberState, Placement};
use gtstore_protocol::types::SectorId;
use gtstore_protocol::wire::manager::Capacity;

const MIB: u64 = 1 << 20;

/// Has a node report 1 MiB of data for each of its sector copies, and `room_mib` of free space.
fn report(bench: &mut Bench, node: u32, room_mib: u64) {
    let data_bytes = bench.copies(node) as u64 * MIB;
    let space = Capacity { data_bytes, room_bytes: room_mib * MIB };
    bench.tell(Input::Node { conn: ConnId(node.into()), message: NodeToManager::Space(space) });
}

/// Four nodes with 32 sector copies each, and disk space for nine more. If one node is removed, each of the others
/// would get ten or eleven more.
fn nearly_full(evict_after_ms: Option<u64>) -> Bench {
    let mut bench = Bench::evicting(4, evict_after_ms, |_| "");
    (1..=4).for_each(|node| report(&mut bench, node, 9));
    bench
}

#[test]
fn a_change_without_room_is_refused_with_its_figures_until_there_is_room() {
    let node = NodeId(4);
    for change in
        [Change::Leave(node), Change::Weight { node, weight: 0 }, Change::Replace { dead: node, by: None }]
    {
        let mut bench = nearly_full(None);
        if matches!(change, Change::Replace { .. }) {
            bench.die(4);
        }
        let obstacle = bench.command(ClusterCommand::Stage(change)).obstacle;
        for said in ["would get about 11.0 MiB more and has room for 9.0 MiB", "Add nodes"] {
            assert!(obstacle.contains(said), "{change}: {obstacle}");
        }
        let epoch = bench.manager.table().epoch;
        assert_eq!(bench.ask(ClusterCommand::Apply { epoch }), Err(obstacle));
        assert_eq!((bench.manager.table().epoch, bench.state(4)), (epoch, MemberState::Normal));

        (1..=3).for_each(|node| report(&mut bench, node, 11));
        assert_eq!(bench.apply().moves, 32);
    }
}

#[test]
fn a_change_is_refused_if_only_the_memory_has_no_room() {
    let mut bench = Bench::new(4);
    for node in 1..=4 {
        report(&mut bench, node, 1000);
        let memory = Capacity { data_bytes: 32 * MIB, room_bytes: 9 * MIB };
        bench.tell(Input::Node { conn: ConnId(node.into()), message: NodeToManager::Memory(memory) });
    }
    let obstacle = bench.command(ClusterCommand::Stage(Change::Leave(NodeId(4)))).obstacle;
    assert!(obstacle.contains("has room for 9.0 MiB in its memory"), "{obstacle}");
}

#[test]
fn a_node_that_asks_to_leave_is_told_that_the_others_have_no_room() {
    let mut bench = nearly_full(None);
    let said = bench.tell(Input::Node { conn: ConnId(4), message: NodeToManager::Leave });
    let [Output::Node { message: ManagerToNode::CannotLeave { text }, .. }] = &said[..] else {
        panic!("{said:?}")
    };
    assert!(text.contains("has room for 9.0 MiB"), "{text}");
    assert_eq!(bench.state(4), MemberState::Normal);
}

#[test]
fn a_dead_node_is_evicted_only_once_the_others_have_room() {
    let mut bench = nearly_full(Some(10_000));
    bench.die(4);
    bench.pass(30_000);
    assert_eq!(bench.state(4), MemberState::Normal);
    (1..=3).for_each(|node| report(&mut bench, node, 11));
    bench.pass(60_000);
    assert_eq!(bench.state(4), MemberState::Lost);
}

#[test]
fn full_nodes_are_relieved_by_a_new_one_unless_its_disk_is_too_small() {
    let mut bench = nearly_full(None);
    (1..=4).for_each(|node| report(&mut bench, node, 0));
    for (node, room) in [(5, 10), (6, 30)] {
        bench.connect(node);
        bench.up.insert(node);
        report(&mut bench, node, room);
        bench.pass(3_000);
    }
    assert_eq!((bench.state(5), bench.copies(5)), (MemberState::Waiting, 0));
    assert!(bench.copies(6) >= 25);
}

#[test]
fn a_refusal_that_concerns_many_nodes_fits_into_a_reply() {
    let mut bench = Bench::new(12);
    (1..=12).for_each(|node| report(&mut bench, node, 0));
    let obstacle = bench.command(ClusterCommand::Stage(Change::Leave(NodeId(1)))).obstacle;
    assert!(
        obstacle.contains("more lack room") && obstacle.len() < gtstore_protocol::limits::TEXT_BYTES_MAX - 80,
        "{obstacle}"
    );
}

#[test]
fn a_database_that_is_together_counts_whole_for_the_node_that_gets_its_home() {
    let mut bench = Bench::new(4);
    let (name, placement) = ("redis-0".to_owned(), Some(Placement::Together));
    let message = NodeToManager::WantKeyspace { name, durability: Durability::Os, placement };
    bench.tell(Input::Node { conn: ConnId(1), message });
    bench.pass(1000);
    let table = bench.manager.table();
    let holders = Vec::from_iter(table.holders_of((table.keyspace("redis-0").unwrap().0, SectorId(0))));
    let tell_room = |bench: &mut Bench, room_mib: u64| {
        for node in 1..=4 {
            let data_mib = bench.copies(node) as u64 + if holders.contains(&NodeId(node)) { 100 } else { 0 };
            let space = Capacity { data_bytes: data_mib * MIB, room_bytes: room_mib * MIB };
            bench.tell(Input::Node { conn: ConnId(node.into()), message: NodeToManager::Space(space) });
        }
    };
    tell_room(&mut bench, 90);
    let obstacle = bench.command(ClusterCommand::Stage(Change::Leave(holders[0]))).obstacle;
    assert!(obstacle.contains("would get about 11") && obstacle.contains("room for 90.0 MiB"), "{obstacle}");
    tell_room(&mut bench, 120);
    assert_eq!(bench.apply().moves, 32);
}
