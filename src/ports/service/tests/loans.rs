//! A popped element comes back if it may not have reached its client, and never otherwise.

use super::stage::{Client, REDIS_PORT, Stage};
use crate::limits::{LOAN_ACK_DELAY_MS, LOAN_HELD_MS, LOAN_SETTLE_PAUSE_MS, LOANS_PER_CONNECTION_MAX};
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
fn a_pop_from_one_key_is_final_once_its_reply_has_arrived() {
    check(Mutant::HoldEveryLoan, "*4 b c d e", |stage| {
        let worker = stage.redis(1, REDIS_PORT);
        assert_eq!(stage.ask(worker, "BLPOP q 0"), "*2 q a");
        stage.pass(2 * STEP_MS);
        stage.cluster.kill(1);
    });
}

#[test]
fn a_pop_is_final_once_its_connection_has_had_another_command_answered() {
    for command in ["PING", "GET x", "INCR x", "LPOP r"] {
        check(Mutant::HoldPastCommand, "*4 b c d e", |stage| {
            let worker = stage.redis(2, REDIS_PORT);
            assert_eq!(stage.ask(worker, "BLPOP q r 0"), "*2 q a");
            stage.ask(worker, command);
            stage.cluster.kill(2);
        });
    }
}

#[test]
fn the_next_reply_waits_for_the_release() {
    for planted in [Planted::NONE, Planted::one(Mutant::AnswerBeforeRelease)] {
        let mut stage = queue(planted);
        let worker = stage.redis(2, REDIS_PORT);
        assert_eq!(stage.ask(worker, "BLPOP q r 0"), "*2 q a");
        stage.cluster.hold(|message| matches!(message, (_, 2, _)));
        stage.send(worker, "PING");
        stage.pass(STEP_MS);
        assert_eq!(stage.heard(worker).is_empty(), planted == Planted::NONE);
        stage.cluster.hold(|_| false);
        stage.pass(STEP_MS);
        assert_eq!(stage.heard(worker) == "+PONG", planted == Planted::NONE);
    }
}

#[test]
fn a_token_that_its_holder_gives_back_at_another_node_does_not_come_back_too() {
    check(Mutant::DoubleToken, "*1 e", |stage| {
        assert_eq!(run(stage, "LTRIM q -1 -1"), "+OK");
        // The token has arrived, but its node has not seen the acknowledgement.
        unheard(stage, 1, "BLPOP q 0");
        stage.cluster.kill(1);
        assert_eq!(run(stage, "RPUSH q e"), ":1");
    });
}

#[test]
fn deleting_or_replacing_a_key_cancels_its_loans() {
    for (node, command, list) in [
        (1, "DEL q", "*0"),
        (2, "UNLINK other q", "*0"),
        (2, r#"EVAL "return redis.call('del', 'q')" 0"#, "*0"),
        (1, "RENAME r q", "*1 x"),
        (2, "COPY r q REPLACE", "*1 x"),
        (2, "SORT r ALPHA STORE q", "*1 x"),
    ] {
        check(Mutant::DeletePastLoans, list, |stage| {
            assert_eq!(run(stage, "RPUSH r x"), ":1");
            for pop in ["LPOP q", "RPOP q 4"] {
                unheard(stage, node, pop);
            }
            stage.cluster.kill(node);
            assert!(!run(stage, command).starts_with('-'), "{command}");
        });
    }
}

#[test]
fn a_deletion_cancels_a_loan_of_its_own_batch() {
    let mut stage = queue(Planted::NONE);
    unheard(&mut stage, 2, "LPOP q\r\nDEL q");
    stage.cluster.kill(2);
    assert_eq!(list_at_last(&mut stage), "*0");
}

#[test]
fn a_move_is_undone_if_its_element_is_still_in_the_target() {
    check(Mutant::MoveWithoutLoan, "*4 a c d e", |stage| {
        for pop in ["BLMOVE q taken LEFT RIGHT 0", "LMOVE q taken LEFT LEFT", "RPOPLPUSH q taken"] {
            unheard(stage, 1, pop);
        }
        stage.cluster.kill(1);
        assert_eq!(run(stage, "LREM taken 1 b"), ":1");
        stage.pass(RETURNED_MS);
        assert_eq!(
            run(stage, "EXISTS taken") == ":1",
            stage.cluster.node(3).is_planted(Mutant::MoveWithoutLoan)
        );
    });
}

#[test]
fn moves_and_replacements_hold_for_keys_with_different_leaders() {
    let mut stage = Stage::new(5);
    let edit = Edit::LostPops(LostPops::Return);
    stage.cluster.change_table(|table| table.edit_keyspace(KeyspaceId::FIRST_STRONG, &edit).unwrap());
    // Among this many pairs of keys, some have different owners.
    let each = |stage: &mut Stage, line: &str, act: fn(&mut Stage, &str) -> String| {
        Vec::from_iter((0..6).map(|at| act(stage, &line.replace('#', &at.to_string()))))
    };
    for line in ["RPUSH q# a b c", "RPUSH deleted# x", "RPUSH replaced# x", "RPUSH new# y"] {
        each(&mut stage, line, run);
    }
    for line in ["LMOVE q# to# LEFT RIGHT", "LMOVE q# to# LEFT RIGHT", "LPOP deleted#", "LPOP replaced#"] {
        each(&mut stage, line, |stage, line| unheard(stage, 2, line).node.to_string());
    }
    stage.cluster.kill(2);
    for line in ["LREM to# 1 a", "DEL deleted# other#", "RENAME new# replaced#"] {
        each(&mut stage, line, run);
    }
    stage.pass(RETURNED_MS);
    for (line, reply) in
        [("LRANGE q# 0 -1", "*2 b c"), ("EXISTS to# deleted#", ":0"), ("LRANGE replaced# 0 -1", "*1 y")]
    {
        assert_eq!(each(&mut stage, line, run), [reply; 6], "{line}");
    }
    assert!([1, 3, 4, 5].iter().all(|&node| stage.cluster.node(node).loans(None).next().is_none()));
}

#[test]
fn a_blocking_move_is_final_only_once_its_connection_uses_one_of_the_lists() {
    for (command, list) in [("HSET job state started", "*5 a b c d e"), ("LLEN taken", "*4 b c d e")] {
        let mut stage = queue(Planted::NONE);
        let worker = stage.redis(1, REDIS_PORT);
        assert_eq!(stage.ask(worker, "BLMOVE q taken LEFT RIGHT 0"), "a");
        assert_eq!(stage.ask(worker, command), ":1");
        stage.cluster.kill(1);
        assert_eq!(list_at_last(&mut stage), list);
    }
}

#[test]
fn a_client_that_does_not_read_gets_no_further_pop() {
    let (count, bound) = (LOANS_PER_CONNECTION_MAX.0 + 100, LOANS_PER_CONNECTION_MAX.0);
    for planted in [Planted::NONE, Planted::one(Mutant::LendWithoutBound)] {
        let mut stage = queue(planted);
        assert_eq!(run(&mut stage, &format!("RPUSH r{}", " x".repeat(count))), format!(":{count}"));
        let client = unheard(&mut stage, 2, &vec!["LPOP r"; count].join("\r\n"));
        stage.pass(1000);
        let left = if planted == Planted::NONE { count - bound } else { 0 };
        assert_eq!(run(&mut stage, "LLEN r"), format!(":{left}"));
        stage.catch_up(client);
        stage.pass(1000);
        assert_eq!(stage.heard(client).matches('x').count(), count);
    }
}

#[test]
fn a_killed_connection_waits_a_moment_for_the_acknowledgement_of_its_reply() {
    check(Mutant::KillBeforeAck, "*4 b c d e", |stage| {
        let [reads, _rests] = ["LPOP q", "RPOP q"].map(|pop| unheard(stage, 3, pop));
        assert!(run(stage, "CLIENT KILL TYPE normal").starts_with(':'));
        stage.pass(LOAN_ACK_DELAY_MS / 2);
        stage.catch_up(reads);
    });
}

#[test]
fn of_a_pipeline_only_the_elements_that_have_not_arrived_go_back() {
    let mut stage = queue(Planted::NONE);
    let client = unheard(&mut stage, 3, "LPOP q\r\nLPOP q\r\nLPOP q");
    stage.stalled.get_mut(&client.conn).unwrap().drain(.."$1\r\na\r\n".len());
    assert!(run(&mut stage, "CLIENT KILL TYPE normal").starts_with(':'));
    assert_eq!(list_at_last(&mut stage), "*4 b c d e");
}

#[test]
fn a_job_that_has_been_running_for_a_second_stays_with_its_worker() {
    let mut stage = queue(Planted::NONE);
    let worker = stage.redis(1, REDIS_PORT);
    assert_eq!(stage.ask(worker, "BLPOP q r 0"), "*2 q a");
    stage.pass(LOAN_HELD_MS + 2 * LOAN_SETTLE_PAUSE_MS);
    stage.cluster.kill(1);
    assert_eq!(list_at_last(&mut stage), "*4 b c d e");
}

#[test]
fn a_worker_that_goes_on_has_only_its_last_job_repeated_whichever_keys_it_uses() {
    let mut stage = queue(Planted::NONE);
    assert_eq!(run(&mut stage, "RPUSH r x y"), ":2");
    let worker = stage.redis(2, REDIS_PORT);
    for (key, element) in [("q", "a"), ("r", "x"), ("q", "b"), ("r", "y"), ("q", "c"), ("q", "d")] {
        assert_eq!(stage.ask(worker, &format!("BLPOP {key} other 0")), format!("*2 {key} {element}"));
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
            workers
                .iter()
                .for_each(|&(worker, job)| assert!(stage.ask(worker, "BLPOP q r 0").ends_with(job)));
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
        assert_eq!(stage.ask(client, "BLPOP q r 0"), "*2 q a");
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
        assert_eq!(stage.ask(worker, "BLPOP q r 0"), "*2 q a");
        stage.cluster.pause(1);
        stage.pass(3000);
        stage.cluster.resume(1);
    });
}

#[test]
fn a_job_comes_again_if_its_node_is_cut_off_before_the_release() {
    let mut stage = queue(Planted::NONE);
    let worker = stage.redis(1, REDIS_PORT);
    assert_eq!(stage.ask(worker, "BLPOP q r 0"), "*2 q a");
    stage.pass(LOAN_HELD_MS - LOAN_SETTLE_PAUSE_MS);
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
            assert_eq!(stage.ask(worker, "BLPOP q r 0"), "*2 q a");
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
    assert_eq!(stage.ask(worker, "BLPOP q r 0"), "*2 q a");
    stage.cluster.tell(2, Input::Stop);
    stage.pass(LOAN_HELD_MS / 2);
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
