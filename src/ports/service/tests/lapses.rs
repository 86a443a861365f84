//! A command that its client has given up does not take effect after the failover.

use super::stage::{Client, REDIS_PORT, SENTINEL_PORT, Stage};
use crate::service::Output;
use gtstore_node::Options;
use gtstore_node::testing::options;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Level;
use gtstore_protocol::transport::Unheard;

/// How long a command that was left behind is given to take effect, in milliseconds. It outlasts all retries.
const WATCHED_MS: u64 = 5000;

/// Checks that the key ends with its newer value, and that it falls back to the old one with each of these bugs.
#[track_caller]
fn stays_new(nodes: u32, bugs: &[Mutant], story: impl Fn(&mut Stage)) {
    stays_new_at(Level::NEWEST, nodes, bugs, story);
}

#[track_caller]
fn stays_new_at(level: Level, nodes: u32, bugs: &[Mutant], story: impl Fn(&mut Stage)) {
    let value_with = |planted| {
        let mut stage = Stage::with(nodes, Options { planted, ..options("") }, |table| table.level = level);
        (1..=nodes).for_each(|node| set(&mut stage, node, "first"));
        story(&mut stage);
        stage.pass(WATCHED_MS);
        let reader = stage.redis(2, REDIS_PORT);
        stage.ask(reader, "GET key")
    };
    assert_eq!(value_with(Planted::NONE), "new");
    for &bug in bugs {
        assert_eq!(value_with(Planted::one(bug)), "old", "with {bug:?}");
    }
}

#[track_caller]
fn set(stage: &mut Stage, node: u32, value: &str) {
    let client = stage.redis(node, REDIS_PORT);
    assert_eq!(stage.ask(client, &format!("SET key {value}")), "+OK");
}

fn connected(stage: &mut Stage, node: u32) -> Client {
    let client = stage.redis(node, REDIS_PORT);
    assert_eq!(stage.ask(client, "PING"), "+PONG");
    client
}

/// Loses all packets between a node and these others.
fn cut(stage: &mut Stage, node: u32, others: &[u32]) {
    stage.cluster.drops = others.iter().flat_map(|&other| [(node, other), (other, node)]).collect();
}

#[test]
fn a_command_that_arrives_after_an_outage_does_not_run_whether_it_or_the_links_come_first() {
    // Node 1 is the master, node 3 is another owner, and node 5 owns nothing.
    for (nodes, node, others) in [(3, 1, &[2, 3][..]), (3, 3, &[1, 2]), (5, 5, &[1, 2, 3, 4])] {
        for later_ms in [0, 3000] {
            let bugs = &[Mutant::KeepClientsAfterLapse][..usize::from(later_ms > 0)];
            stays_new(nodes, bugs, |stage| {
                let client = connected(stage, node);
                cut(stage, node, others);
                stage.pass(1200);
                set(stage, 2, "new");
                cut(stage, node, &[]);
                stage.pass(later_ms);
                stage.send(client, "SET key old");
            });
        }
    }
}

#[test]
fn a_command_that_has_waited_through_a_stall_does_not_run() {
    stays_new(3, &[Mutant::KeepClientsAfterLapse], |stage| {
        let client = connected(stage, 1);
        stage.cluster.pause(1);
        stage.send(client, "SET key old");
        stage.pass(1100);
        set(stage, 2, "new");
        stage.cluster.resume(1);
    });
}

#[test]
fn a_command_that_was_taken_before_the_node_noticed_its_outage_is_not_repeated() {
    for (node, others) in [(1, [2, 3]), (3, [1, 2])] {
        stays_new(3, &[Mutant::RetryAfterLapse], |stage| {
            let client = connected(stage, node);
            cut(stage, node, &others);
            stage.send(client, "SET key old");
            stage.pass(2500);
            set(stage, 2, "new");
            cut(stage, node, &[]);
        });
    }
}

#[test]
fn a_write_that_the_node_holds_when_it_is_back_does_not_run() {
    for send in [
        (|stage| {
            let client = connected(stage, 1);
            stage.send(client, "SET key old");
        }) as fn(&mut Stage),
        |stage| _ = stage.send_http(1, "PUT /v1/kv/key?keyspace=redis-0", "old"),
    ] {
        stays_new(3, &[Mutant::RunAfterLapse], |stage| {
            stage.cluster.hold(|(_, from, to)| (from == 1) != (to == 1));
            stage.pass(400);
            set(stage, 2, "newer");
            send(stage);
            stage.pass(600);
            set(stage, 2, "new");
            stage.cluster.hold(|_| false);
        });
    }
}

#[test]
fn a_delete_whose_read_has_waited_through_a_lapse_deletes_nothing() {
    let statuses = |planted| {
        let mut stage = Stage::planted(3, planted);
        stage.cluster.hold(|(_, from, to)| (from == 1) != (to == 1));
        stage.pass(800);
        let deleter = stage.send_http(1, "DELETE /v1/kv/key", "");
        assert!(stage.http(2, "PUT /v1/kv/key", "new").status < 300);
        stage.pass(300);
        stage.cluster.hold(|_| false);
        [stage.response(deleter).status, stage.http(2, "GET /v1/kv/key", "").status]
    };
    assert_eq!(statuses(Planted::NONE), [503, 200]);
    assert_eq!(statuses(Planted::one(Mutant::WriteAfterLateRead))[1], 404);
}

#[test]
fn a_command_that_has_waited_for_the_other_owners_does_not_run_when_they_are_in_reach_again() {
    // They are heard again, or a relay to them is found.
    for heals in [true, false] {
        stays_new(5, &[Mutant::IgnoreAbsence], |stage| {
            let client = connected(stage, 1);
            cut(stage, 1, &[2, 3]);
            stage.send(client, "SET key old");
            stage.pass(1100);
            set(stage, 2, "new");
            if heals {
                cut(stage, 1, &[]);
            }
        });
    }
}

#[test]
fn a_forwarded_write_that_has_waited_in_a_link_is_refused() {
    let transaction = r#"{"then": [{"op": "put", "key": "key", "value": "old"}]}"#;
    for (request, body, bugs) in [
        ("PUT /v1/kv/key?keyspace=redis-0", "old", &[][..]),
        ("POST /v1/txn?keyspace=redis-0", transaction, &[Mutant::RunLateTransaction]),
    ] {
        // From level 13 on, this link would also be closed for its node's absence.
        stays_new_at(Level::TWELVE, 3, bugs, |stage| {
            assert!(stage.http(3, request, body).status < 300, "{request}");
            stage.cluster.hold(|(_, from, to)| (from == 3) != (to == 3));
            stage.send_http(3, request, body);
            stage.pass(2500);
            set(stage, 2, "new");
            stage.cluster.hold(|_| false);
        });
    }
}

#[test]
fn a_master_that_was_replaced_runs_no_command_from_before_however_short_its_stall() {
    stays_new(3, &[Mutant::KeepReplacedLeader, Mutant::IgnoreAbsence], |stage| {
        let client = connected(stage, 1);
        stage.cluster.pause(1);
        set(stage, 2, "new");
        stage.cluster.resume(1);
        stage.pass(100);
        stage.send(client, "SET key old");
    });
}

#[test]
fn a_replaced_master_that_reaches_only_a_voter_hears_of_its_absence_there() {
    stays_new(3, &[Mutant::KeepAbsenceToSelf, Mutant::ServeAbsentPeer], |stage| {
        let client = connected(stage, 1);
        cut(stage, 1, &[2, 3]);
        set(stage, 2, "new");
        cut(stage, 1, &[2]);
        stage.send(client, "SET key old");
        stage.pass(2000);
        cut(stage, 1, &[]);
    });
}

#[test]
fn a_node_that_hears_most_nodes_but_no_other_owner_is_missed_by_the_leader() {
    stays_new(5, &[Mutant::KeepBypassedPeer], |stage| {
        let client = connected(stage, 3);
        cut(stage, 3, &[1, 2]);
        stage.pass(1200);
        set(stage, 2, "new");
        cut(stage, 3, &[]);
        stage.pass(100);
        stage.send(client, "SET key old");
    });
}

#[test]
fn a_node_that_was_found_down_is_missed_although_nothing_was_written_meanwhile() {
    stays_new(3, &[Mutant::KeepDownPeer], |stage| {
        let client = connected(stage, 3);
        stage.cluster.pause(3);
        stage.pass(2500);
        stage.cluster.resume(3);
        stage.pass(100);
        set(stage, 2, "new");
        stage.send(client, "SET key old");
    });
}

#[test]
fn a_node_that_nobody_has_missed_keeps_its_clients_after_a_stall() {
    let is_closed = |planted| {
        let mut stage = Stage::planted(3, planted);
        let client = connected(&mut stage, 1);
        set(&mut stage, 1, "first");
        stage.cluster.pause(1);
        stage.pass(1300);
        stage.cluster.resume(1);
        stage.pass(WATCHED_MS);
        stage.is_closed(client)
    };
    assert_eq!([Planted::NONE, Planted::one(Mutant::LapseAfterStall)].map(is_closed), [false, true]);
}

#[test]
fn a_message_that_has_waited_through_a_stall_is_not_published_before_the_peers_have_answered() {
    let heard = |planted| {
        let mut stage = Stage::planted(3, planted);
        let [publisher, subscriber] = [(); 2].map(|()| connected(&mut stage, 1));
        stage.ask(subscriber, "SUBSCRIBE news");
        stage.cluster.pause(1);
        stage.cluster.hold(|(_, from, to)| from != 1 && to == 1);
        stage.send(publisher, "PUBLISH news old");
        stage.pass(2500);
        stage.cluster.resume(1);
        stage.pass(100);
        stage.cluster.hold(|_| false);
        stage.pass(1000);
        stage.heard(subscriber)
    };
    assert_eq!(heard(Planted::NONE), "");
    assert!(heard(Planted::one(Mutant::ServeInDoubt)).contains("old"));
}

#[test]
fn a_lapse_closes_all_clients_that_can_write_and_those_that_connect_during_it() {
    let mut stage = Stage::new(3);
    let [idle, worker, subscriber, mixed] = [(); 4].map(|()| connected(&mut stage, 1));
    let asker = stage.redis(1, SENTINEL_PORT);
    stage.send(worker, "BRPOP jobs 0");
    stage.ask(subscriber, "SUBSCRIBE news");
    stage.ask(mixed, "HELLO 3");
    stage.ask(mixed, "SUBSCRIBE news");
    cut(&mut stage, 1, &[2, 3]);
    stage.pass(2500);
    let clients = [idle, worker, mixed, subscriber, asker];
    assert_eq!(clients.map(|it| stage.is_closed(it)), [true, true, true, false, false]);
    assert_eq!(stage.heard(worker), "");
    assert!(stage.sent.iter().any(|output| matches!(output, Output::CloseUnheard(Unheard::All))));

    let newcomer = connected(&mut stage, 1);
    let publisher = connected(&mut stage, 2);
    stage.ask(publisher, "PUBLISH news kept");
    assert!(!stage.is_closed(newcomer));
    cut(&mut stage, 1, &[]);
    assert_eq!(stage.next(subscriber), "*3 message news kept");
    stage.until(|stage| stage.is_closed(newcomer).then_some(()));
    set(&mut stage, 1, "served");
}

#[test]
fn a_dead_minority_and_a_stall_of_the_only_node_close_nobody() {
    for (nodes, away) in [(3, &[1][..]), (5, &[1, 4]), (5, &[1, 2]), (1, &[1])] {
        let mut stage = Stage::new(nodes);
        let client = connected(&mut stage, nodes);
        assert_eq!(stage.ask(client, "INCR n"), ":1");
        away.iter().for_each(|&node| stage.cluster.pause(node));
        stage.pass(3000);
        away.iter().for_each(|&node| stage.cluster.resume(node));
        stage.pass(1000);
        assert_eq!(
            (stage.ask(client, "INCR n").as_str(), stage.is_closed(client)),
            (":2", false),
            "{away:?}"
        );
    }
}

#[test]
fn one_of_two_nodes_runs_no_command_from_before_their_separation() {
    stays_new(2, &[Mutant::KeepClientsAfterLapse], |stage| {
        let client = connected(stage, 1);
        cut(stage, 1, &[2]);
        stage.pass(1500);
        cut(stage, 1, &[]);
        stage.pass(1000);
        set(stage, 2, "new");
        stage.send(client, "SET key old");
    });
}
