//! Which members are evicted, and which are not.

use super::bench::Bench;
use super::*;
use gtstore_protocol::ring::MemberState::{Lost, Normal, Removed};

const EVICT_AFTER_MS: u64 = 20_000;

/// A cluster with this many copies of each sector.
fn cluster(copies: u8, nodes: u32) -> Bench {
    let evict_after_ms = Some(EVICT_AFTER_MS);
    Bench::of(Options { n: Some(copies), evict_after_ms, ..Bench::options() }, nodes, |_| "")
}

/// Advances time and completes the running moves.
fn settle(bench: &mut Bench, ms: u64) {
    for _ in 0..ms / 1000 {
        bench.pass(1000);
        bench.deliver();
    }
}

fn states<const N: usize>(bench: &Bench, nodes: [u32; N]) -> [MemberState; N] {
    nodes.map(|node| bench.state(node))
}

#[test]
fn an_eviction_leaves_one_line_in_the_audit() {
    let mut bench = cluster(3, 4);
    bench.die(4);
    settle(&mut bench, EVICT_AFTER_MS + 30_000);
    assert_eq!(bench.audited, ["evict node 4, after --evict-after"]);
}

#[test]
fn of_two_that_are_gone_at_once_both_are_given_up_and_all_they_had_is_rebuilt() {
    for is_connected in [false, true] {
        let mut bench = cluster(3, 6);
        if is_connected {
            // Nodes 5 and 6 stall.
            bench.up = BTreeSet::from([1, 2, 3, 4]);
        } else {
            (5..=6).for_each(|node| bench.die(node));
        }
        settle(&mut bench, EVICT_AFTER_MS - 1000);
        assert_eq!(states(&bench, [5, 6]), [Normal, Normal]);
        settle(&mut bench, 30_000);
        assert_eq!(states(&bench, [5, 6]), [Removed, Removed]);
        assert_eq!((bench.copies(5), bench.copies(6)), (0, 0));
        assert!(!bench.manager.table().is_moving());
    }
}

#[test]
fn silence_counts_from_when_eviction_is_turned_on() {
    let mut bench = cluster(3, 4);
    bench.die(4);
    settle(&mut bench, EVICT_AFTER_MS / 2);
    bench.manager.set_eviction(Instant(bench.now_ms * 1000), None, false);
    settle(&mut bench, 2 * EVICT_AFTER_MS);
    bench.manager.set_eviction(Instant(bench.now_ms * 1000), Some(EVICT_AFTER_MS), false);
    settle(&mut bench, EVICT_AFTER_MS - 1000);
    assert_eq!(bench.state(4), Normal);
    settle(&mut bench, 30_000);
    assert_eq!(bench.state(4), Removed);
}

#[test]
fn a_strong_keyspace_never_loses_a_majority_to_automatic_eviction() {
    let mut bench = cluster(3, 6);
    let settings = KeyspaceSettings::strong(3, gtstore_protocol::ring::Durability::Sync);
    let message = ClientRequest::CreateKeyspace { name: "locks".to_owned(), settings };
    bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
    (5..=6).for_each(|node| bench.die(node));
    settle(&mut bench, 3 * EVICT_AFTER_MS);
    assert_eq!(states(&bench, [5, 6]), [Normal, Normal]);
    bench.join(5);
    settle(&mut bench, EVICT_AFTER_MS);
    assert_eq!(states(&bench, [5, 6]), [Normal, Removed]);
}

#[test]
fn while_one_is_rebuilt_another_that_this_does_not_wait_for_is_kept() {
    let evict_after_ms = Some(EVICT_AFTER_MS);
    let mut bench = Bench::of(Options { sectors: Some(1), evict_after_ms, ..Bench::options() }, 6, |_| "");
    let (owners, others): (Vec<u32>, Vec<u32>) = (1..=6).partition(|&node| bench.copies(node) > 0);
    bench.die(owners[0]);
    bench.pass(EVICT_AFTER_MS + 5000);
    assert_eq!(bench.state(owners[0]), Lost);
    let spare = others.into_iter().find(|&node| bench.copies(node) == 0).unwrap();
    bench.die(spare);
    bench.pass(2 * EVICT_AFTER_MS);
    assert_eq!(bench.state(spare), Normal);
    bench.deliver();
    bench.pass(5000);
    assert_eq!(states(&bench, [owners[0], spare]), [Removed, Removed]);
}

#[test]
fn one_that_others_hear_is_kept_though_the_manager_does_not_hear_it() {
    let mut bench = cluster(3, 6);
    bench.heard.insert(6);
    bench.die(6);
    settle(&mut bench, 3 * EVICT_AFTER_MS);
    assert_eq!(bench.state(6), Normal);
    bench.heard.clear();
    settle(&mut bench, 5000);
    assert_eq!(bench.state(6), Removed);
}

#[test]
fn nobody_is_given_up_who_has_what_no_other_has_that_is_up() {
    let mut bench = cluster(2, 5);
    (4..=5).for_each(|node| bench.die(node));
    settle(&mut bench, 3 * EVICT_AFTER_MS);
    assert_eq!(states(&bench, [4, 5]), [Normal, Normal]);
    bench.connect(4);
    bench.pass(1000);
    assert_eq!(bench.state(5), Normal, "the other one is yet to say whether it is whole");
    bench.join(4);
    settle(&mut bench, EVICT_AFTER_MS);
    assert_eq!(states(&bench, [4, 5]), [Normal, Removed]);

    let mut bench = cluster(1, 4);
    bench.die(4);
    settle(&mut bench, 3 * EVICT_AFTER_MS);
    assert_eq!(bench.state(4), Normal, "there is but one copy of what it has");
}

#[test]
fn a_copy_that_is_itself_to_be_filled_does_not_stand_in_for_those_of_the_dead() {
    for incomplete in [(1, 0), (0, 1)] {
        let mut bench = cluster(3, 6);
        let owners = |nodes: [u32; 3]| {
            let sectors = &bench.manager.table().sectors;
            sectors.iter().any(|sector| nodes.iter().all(|&node| sector.holders(3).any(|one| one.0 == node)))
        };
        let third = (1..=4).find(|&node| owners([node, 5, 6])).unwrap();
        bench.incomplete.insert(third, incomplete);
        (5..=6).for_each(|node| bench.die(node));
        settle(&mut bench, 3 * EVICT_AFTER_MS);
        assert_eq!(states(&bench, [5, 6]), [Normal, Normal]);
        bench.incomplete.clear();
        settle(&mut bench, EVICT_AFTER_MS);
        assert_eq!(states(&bench, [5, 6]), [Removed, Removed]);
    }
}

#[test]
fn the_last_copy_of_a_keyspace_with_fewer_copies_is_dropped_only_if_it_is_single_and_that_is_allowed() {
    for (copies, evicts_single_copies, state) in [(1, false, Normal), (1, true, Removed), (2, true, Normal)] {
        let options = Options { n: Some(3), evict_after_ms: Some(EVICT_AFTER_MS), ..Bench::options() };
        let mut bench = Bench::of(Options { evicts_single_copies, ..options }, 6, |_| "");
        let settings = KeyspaceSettings::majority(copies);
        let message = ClientRequest::CreateKeyspace { name: "few".to_owned(), settings };
        bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
        (5..=6).for_each(|node| bench.die(node));
        settle(&mut bench, 3 * EVICT_AFTER_MS);
        assert_eq!(states(&bench, [5, 6]), [state, state], "{copies}");
    }
}

#[test]
fn time_in_which_the_manager_hears_few_counts_against_nobody() {
    // The manager is cut off from all members, or from most.
    for heard in [0, 2] {
        let mut bench = cluster(3, 5);
        bench.up = (1..=heard).collect();
        bench.pass(EVICT_AFTER_MS);
        // Connections end one by one.
        for node in heard + 1..=5 {
            bench.die(node);
            bench.pass(5000);
        }
        // Members also return one by one.
        for node in heard + 1..=5 {
            bench.join(node);
            bench.pass(4000);
        }
        bench.pass(2 * EVICT_AFTER_MS);
        assert_eq!(states(&bench, [1, 2, 3, 4, 5]), [Normal; 5], "{heard}");
    }
}

#[test]
fn one_that_was_silent_before_the_manager_was_cut_off_has_time_to_come_back_and_no_more() {
    let mut bench = cluster(3, 5);
    bench.die(5);
    bench.pass(EVICT_AFTER_MS - 1000);
    let others = std::mem::take(&mut bench.up);
    bench.pass(10 * EVICT_AFTER_MS);
    bench.up = others;
    bench.pass(9000);
    assert_eq!(bench.state(5), Normal);
    bench.pass(3000);
    assert_eq!(bench.state(5), Lost);
}

#[test]
fn time_in_which_the_manager_stood_still_counts_against_nobody() {
    let mut bench = cluster(3, 4);
    bench.die(3);
    bench.now_ms += 3 * EVICT_AFTER_MS;
    bench.pass(EVICT_AFTER_MS / 2);
    assert_eq!(bench.state(3), Normal);
    bench.pass(EVICT_AFTER_MS);
    assert_eq!(bench.state(3), Lost);
}
