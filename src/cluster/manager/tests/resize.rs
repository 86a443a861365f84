//! Tests that a change of the number of copies ends only when every owner's latest report says that it is done.

use super::bench::Bench;
use super::*;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Edit;

fn ask_for_three(bench: &mut Bench) {
    let message = Edit::Resize(KeyspaceSettings::majority(3)).request(KeyspaceId(0));
    bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
    bench.pass(1000);
}

/// Has these nodes report whether they have finished the change of copies that began in epoch `since`. Returns whether
/// the keyspace then has three complete copies.
fn report(bench: &mut Bench, nodes: &[u64], since: Epoch, is_done: bool) -> bool {
    for &node in nodes {
        bench.tell(Input::Node { conn: ConnId(node), message: NodeToManager::Resizing { since, is_done } });
    }
    bench.pass(1000);
    bench.manager.table().complete_n() == 3
}

#[test]
fn reports_count_for_one_change_and_can_be_taken_back() {
    let mut bench = Bench::new(3);
    ask_for_three(&mut bench);
    bench.restart();
    let since = bench.manager.table().resize.epoch;
    assert!(!report(&mut bench, &[1, 2, 3], Epoch(since.0 - 1), true));
    assert!(!report(&mut bench, &[1, 2], since, true) && !report(&mut bench, &[1], since, false));
    assert!(!report(&mut bench, &[3], since, true));
    assert!(report(&mut bench, &[1], since, true));
}

#[test]
fn an_owner_that_is_away_is_waited_for() {
    let ends = |planted| {
        let mut bench = Bench::of(Options { planted, ..Bench::options() }, 3, |_| "");
        ask_for_three(&mut bench);
        let since = bench.manager.table().resize.epoch;
        report(&mut bench, &[3], since, true);
        bench.die(3);
        bench.pass(10_000);
        report(&mut bench, &[1, 2], since, true)
    };
    assert!(!ends(Planted::NONE) && ends(Planted::one(Mutant::ResizeWithoutOwner)));
}

#[test]
fn no_change_begins_while_a_member_is_away() {
    let mut bench = Bench::new(4);
    bench.die(4);
    bench.pass(10_000);
    ask_for_three(&mut bench);
    assert!(!bench.manager.table().is_redistributing());
}

#[test]
fn a_change_is_not_cancelled_while_its_new_copies_may_be_the_last_ones() {
    let mut bench = Bench::of(Options { n: Some(1), ..Bench::options() }, 3, |_| "");
    ask_for_three(&mut bench);
    bench.die(1);
    bench.pass(10_000);
    assert!(bench.ask(ClusterCommand::Cancel).unwrap_err().contains("node 1 is away"));
    bench.join(1);
    bench.command(ClusterCommand::Cancel);
    assert!(!bench.manager.table().is_redistributing());
}
