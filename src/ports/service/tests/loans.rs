//! A popped element comes back if it may not have reached its client, and never otherwise.

use super::stage::{Client, REDIS_PORT, Stage};
use crate::limits::{LOAN_KEPT_MS, LOAN_SETTLE_PAUSE_MS};
use gtstore_node::io::Input;
use gtstore_node::testing::{Cluster, STEP_MS};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Edit, LostPops};
use gtstore_protocol::types::KeyspaceId;

/// An element that is lost with a node is back within this many milliseconds.
const RETURNED_MS: u64 = 11_000;

/// A cluster of three, led by node 1, whose list `q` has the elements `a` to `e`.
fn queue(planted: Planted) -> Stage {
    let mut stage = Stage::planted(3, planted);
    let edit = Edit::LostPops(LostPops::Return);
    stage.cluster.change_table(|table| table.edit_keyspace(KeyspaceId::FIRST_STRONG, &edit).unwrap());
    assert_eq!(run(&mut stage, "RPUSH q a b c d e"), ":5");
    stage
}

/// Runs a command at node 3, which no test disturbs.
fn run(stage: &mut Stage, command: &str) -> String {
    let client = stage.redis(3, REDIS_PORT);
    stage.ask(client, command)
}

/// Sends a command whose reply does not reach the client.
fn unheard(stage: &mut Stage, node: u32, command: &str) -> Client {
    let client = stage.redis(node, REDIS_PORT);
    stage.stalled.insert(client.conn, Vec::new());
    stage.send(client, command);
    stage.until(|stage| stage.stalled[&client.conn].first().copied());
    client
}

/// The list `q`, once all that will come back has come.
fn list_at_last(stage: &mut Stage) -> String {
    stage.pass(RETURNED_MS);
    run(stage, "LRANGE q 0 -1")
}

/// Checks that a story ends with this list, and that it ends otherwise with the bug.
#[track_caller]
fn check(mutant: Mutant, list: &str, story: impl Fn(&mut Stage)) {
    for planted in [Planted::NONE, Planted::one(mutant)] {
        let mut stage = queue(planted);
        story(&mut stage);
        let found = list_at_last(&mut stage);
        assert_eq!(found == list, planted == Planted::NONE, "{found} with {planted:?}");
    }
}

#[test]
fn what_a_dead_node_has_not_delivered_goes_back_to_its_end_in_its_order() {
    for (node, mutant) in [(1, Mutant::PopWithoutLoan), (2, Mutant::ReturnOldestFirst)] {
        check(mutant, "*5 a b c d e", |stage| {
            for pop in ["BLPOP other q 0", "RPOP q", "LPOP q 2", "MULTI\r\nRPOP q\r\nEXEC"] {
                unheard(stage, node, pop);
                stage.pass(300);
            }
            assert_eq!(run(stage, "EXISTS q"), ":0");
            stage.cluster.kill(node);
        });
    }
}

#[test]
fn a_job_that_has_been_running_for_a_second_stays_with_its_worker() {
    let mut stage = queue(Planted::NONE);
    let worker = stage.redis(1, REDIS_PORT);
    assert_eq!(stage.ask(worker, "BLPOP q 0"), "*2 q a");
    stage.pass(LOAN_KEPT_MS + 2 * LOAN_SETTLE_PAUSE_MS);
    stage.cluster.kill(1);
    assert_eq!(list_at_last(&mut stage), "*4 b c d e");
}

#[test]
fn a_worker_that_goes_on_has_only_its_last_job_repeated_whichever_keys_it_uses() {
    let mut stage = queue(Planted::NONE);
    assert_eq!(run(&mut stage, "RPUSH r x y"), ":2");
    let worker = stage.redis(2, REDIS_PORT);
    for (key, element) in [("q", "a"), ("r", "x"), ("q", "b"), ("r", "y"), ("q", "c"), ("q", "d")] {
        assert_eq!(stage.ask(worker, &format!("LPOP {key}")), element);
    }
    stage.cluster.kill(2);
    assert_eq!(list_at_last(&mut stage), "*2 d e");
    assert_eq!(run(&mut stage, "EXISTS r"), ":0");
}

#[test]
fn a_client_that_reads_its_reply_and_leaves_keeps_the_element() {
    let mut stage = queue(Planted::NONE);
    let client = stage.redis(2, REDIS_PORT);
    assert_eq!(stage.ask(client, "LPOP q"), "a");
    stage.hang_up(client, false);
    // This one closes its side first, as `nc` does.
    let client = stage.redis(2, REDIS_PORT);
    stage.send(client, "LPOP q");
    stage.hang_up(client, false);
    assert_eq!(stage.next(client), "b");
    assert_eq!(list_at_last(&mut stage), "*3 c d e");
    assert!(stage.is_closed(client));
    assert_eq!(stage.cluster.node(1).loans(None).count(), 0);
}

#[test]
fn the_element_of_a_client_that_has_left_without_its_reply_goes_back_at_once() {
    check(Mutant::ReleaseUndelivered, "*5 a b c d e", |stage| {
        let client = unheard(stage, 2, "LPOP q");
        stage.hang_up(client, true);
        stage.pass(100);
        assert_eq!(
            run(stage, "LLEN q") == ":4",
            stage.cluster.node(3).is_planted(Mutant::ReleaseUndelivered)
        );
    });
}

#[test]
fn a_worker_that_closes_when_another_node_has_failed_gets_its_job_again() {
    for fail in [Cluster::kill, Cluster::pause] {
        check(Mutant::ReleaseExposed, "*3 a d e", |stage| {
            let workers = ["a", "b", "c"].map(|job| {
                let worker = stage.redis(1, REDIS_PORT);
                stage.pass(500);
                (worker, job)
            });
            workers.iter().for_each(|&(worker, job)| assert_eq!(stage.ask(worker, "LPOP q"), job));
            fail(&mut stage.cluster, 2);
            stage.pass(4000);
            // The first has timed out at node 2, the second goes on, and the third is busy for long.
            stage.hang_up(workers[0].0, false);
            assert_eq!(stage.ask(workers[1].0, "PING"), "+PONG");
            stage.pass(RETURNED_MS);
        });
    }
}

#[test]
fn a_client_that_leaves_when_another_node_has_stopped_in_order_keeps_its_element() {
    check(Mutant::StopUnheard, "*4 b c d e", |stage| {
        let client = stage.redis(1, REDIS_PORT);
        stage.pass(1000);
        // The announcement is slow, and is lost if node 2 ends before it has arrived.
        stage.cluster.hold(|message| matches!(message, (_, 2, _)));
        stage.cluster.tell(2, Input::Stop);
        stage.pass(STEP_MS);
        if !stage.cluster.node(2).is_stopping() {
            stage.cluster.hold(|_| false);
        }
        assert!(stage.cluster.node(2).is_stopping());
        stage.cluster.kill(2);
        assert_eq!(stage.ask(client, "LPOP q"), "a");
        stage.hang_up(client, false);
    });
}

#[test]
fn a_peer_that_hangs_does_not_keep_a_node_from_stopping() {
    let mut stage = queue(Planted::NONE);
    stage.cluster.pause(3);
    stage.cluster.tell(2, Input::Stop);
    stage.pass(1500 + STEP_MS);
    assert!(stage.cluster.node(2).is_stopping());
}

#[test]
fn a_reply_may_take_a_long_time_to_arrive() {
    for mutant in [Mutant::LetLoanLapse, Mutant::ReturnLiveLoan] {
        check(mutant, "*4 b c d e", |stage| {
            let client = unheard(stage, 2, "LPOP q");
            stage.pass(2 * RETURNED_MS);
            stage.catch_up(client);
            assert_eq!(stage.heard(client), "a");
        });
    }
}

#[test]
fn a_job_that_was_delivered_just_before_its_node_stood_still_comes_again() {
    check(Mutant::ReleaseAfterLapse, "*5 a b c d e", |stage| {
        let worker = stage.redis(1, REDIS_PORT);
        assert_eq!(stage.ask(worker, "BLPOP q 0"), "*2 q a");
        stage.cluster.pause(1);
        stage.pass(3000);
        stage.cluster.resume(1);
    });
}

#[test]
fn a_job_comes_again_if_its_node_is_cut_off_before_the_release() {
    let mut stage = queue(Planted::NONE);
    let worker = stage.redis(1, REDIS_PORT);
    assert_eq!(stage.ask(worker, "BLPOP q 0"), "*2 q a");
    stage.pass(LOAN_KEPT_MS - LOAN_SETTLE_PAUSE_MS);
    stage.cluster.cut_off(1);
    stage.pass(2500);
    stage.connect_all();
    assert_eq!(list_at_last(&mut stage), "*5 a b c d e");
}

#[test]
fn an_orderly_stop_repeats_nothing_even_if_all_nodes_stop_at_once() {
    for nodes in [&[1][..], &[2], &[3, 1, 2]] {
        check(Mutant::StopWithLoans, "*4 b c d e", |stage| {
            let worker = stage.redis(nodes[nodes.len() - 1], REDIS_PORT);
            assert_eq!(stage.ask(worker, "BLPOP q 0"), "*2 q a");
            nodes.iter().for_each(|&node| stage.cluster.tell(node, Input::Stop));
            let next = stage.redis(worker.node, REDIS_PORT);
            stage.send(next, "LPOP q");
            stage.until(|stage| {
                nodes.iter().all(|&node| stage.cluster.node(node).is_stopping()).then_some(())
            });
            nodes.iter().for_each(|&node| stage.cluster.kill(node));
            nodes.iter().for_each(|&node| stage.restart(node));
        });
    }
}

#[test]
fn a_node_settles_its_loans_before_the_stops_of_others_take_its_majority() {
    let mut stage = queue(Planted::NONE);
    let worker = stage.redis(1, REDIS_PORT);
    stage.cluster.kill(3);
    stage.pass(RETURNED_MS);
    assert_eq!(stage.ask(worker, "LPOP q"), "a");
    stage.cluster.tell(2, Input::Stop);
    stage.pass(LOAN_KEPT_MS / 2);
    stage.send(worker, "LPOP q");
    stage.until(|stage| stage.cluster.node(2).is_stopping().then_some(()));
    stage.cluster.kill(2);
    stage.pass(RETURNED_MS);
    [2, 3].into_iter().for_each(|node| stage.restart(node));
    assert_eq!(list_at_last(&mut stage), "*4 b c d e");
    assert_eq!(stage.heard(worker), "");
}

#[test]
fn a_pop_over_http_stands_only_if_the_response_has_its_element() {
    let mut stage = queue(Planted::NONE);
    let popped = stage.http(2, "POST /v1/redis", r#"{"commands":[["lpop","q"]]}"#);
    assert_eq!(popped.body, "{\"replies\":[\"a\"]}\n");
    // In JSON, each of these bytes takes six.
    let fill = r#"EVAL "return redis.call('rpush', 'large', string.rep(string.char(1), 2000000))" 0"#;
    assert_eq!(run(&mut stage, fill), ":1");
    let cut = stage.http(2, "POST /v1/redis", r#"{"commands":[["lpop","large"]]}"#);
    assert!(String::from_utf8_lossy(&cut.body).contains("TOOLARGE"));
    stage.pass(100);
    assert_eq!(run(&mut stage, "LLEN large"), ":1");
    assert_eq!(list_at_last(&mut stage), "*4 b c d e");
}

#[test]
fn a_flush_brings_no_element_back() {
    check(Mutant::FlushPastLoans, "*0", |stage| {
        unheard(stage, 2, "LPOP q 5");
        stage.cluster.kill(2);
        assert_eq!(run(stage, "FLUSHDB"), "+OK");
    });
}

#[test]
fn members_come_back_with_their_scores_and_keys_with_their_expiry() {
    let mut stage = queue(Planted::NONE);
    for command in
        ["ZADD z 1.5 a -inf b 3 c", "RPUSH brief x", "RPUSH retyped x", "EXPIRE brief 2", "EXPIRE z 100"]
    {
        assert!(run(&mut stage, command).starts_with(':'));
    }
    for pop in ["BZPOPMIN z 0", "ZMPOP 1 z MAX COUNT 2", "LPOP brief", "LPOP retyped"] {
        unheard(&mut stage, 2, pop);
    }
    assert_eq!(run(&mut stage, "SET retyped v"), "+OK");
    stage.cluster.kill(2);
    stage.pass(RETURNED_MS);
    assert_eq!(run(&mut stage, "ZRANGE z 0 -1 WITHSCORES"), "*6 b -inf a 1.5 c 3");
    let ttl: u64 = run(&mut stage, "TTL z")[1..].parse().unwrap();
    assert!((80..90).contains(&ttl), "{ttl}");
    assert_eq!(run(&mut stage, "MGET brief retyped"), "*2 $-1 v");
    assert_eq!(run(&mut stage, "DBSIZE"), ":3");
    assert_eq!(stage.cluster.node(3).loans(None).count(), 0);
}

#[test]
fn a_keyspace_that_drops_lost_pops_keeps_no_loans() {
    let mut stage = Stage::new(3);
    assert_eq!(run(&mut stage, "RPUSH q a"), ":1");
    unheard(&mut stage, 2, "LPOP q");
    assert_eq!(stage.cluster.node(1).loans(None).count(), 0);
}
