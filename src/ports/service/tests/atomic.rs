//! Concurrent clients of a database that is kept together see nothing that one Redis could not show.

use super::stage::{REDIS_PORT, Stage};
use gtstore_node::Options;
use gtstore_node::testing::options;
use gtstore_protocol::limits::RECEIPT_MS;
use gtstore_protocol::mutant::{Mutant, Planted};

fn stage(planted: Planted) -> Stage {
    let mut stage = Stage::with(3, Options { planted, reap_after_ms: RECEIPT_MS, ..options("") }, |_| {});
    stage.pass(3000);
    stage
}

fn run(stage: &mut Stage, command: &str) -> String {
    let client = stage.redis(2, REDIS_PORT);
    stage.send_words(client, &Vec::from_iter(command.split(' ')));
    stage.next(client)
}

/// Checks that a scenario has the right result, and another with the bug.
#[track_caller]
fn shows(bug: Mutant, right: &str, scenario: impl Fn(&mut Stage) -> String) {
    assert_eq!(scenario(&mut stage(Planted::NONE)), right);
    assert_ne!(scenario(&mut stage(Planted::one(bug))), right, "with {bug:?}");
}

#[test]
fn a_consumer_that_keeps_waiting_is_not_idle() {
    shows(Mutant::LookForConsumer, "alive", |stage| {
        run(stage, "XGROUP CREATE jobs all $ MKSTREAM");
        let worker = stage.redis(1, REDIS_PORT);
        for _ in 0..10 {
            assert_eq!(stage.ask(worker, "XREADGROUP GROUP all one BLOCK 500 STREAMS jobs >"), "*-1");
        }
        let consumers = run(stage, "XINFO CONSUMERS jobs all");
        let idle_ms = consumers.split(" idle :").nth(1).and_then(|rest| rest.split(' ').next()).unwrap();
        if idle_ms.parse::<u64>().unwrap() < 1000 { "alive".to_owned() } else { consumers }
    });
}

/// The reply to an EXEC that comes 40 seconds after the WATCH of the absent key `report`. Another key comes and goes
/// each second, and `early` does so once.
fn slow_exec(stage: &mut Stage, early: &str) -> String {
    let client = stage.redis(3, REDIS_PORT);
    assert_eq!(stage.ask(client, "WATCH report"), "+OK");
    for key in [early.to_owned()].into_iter().chain((0..40).map(|second| format!("lock:{second}"))) {
        assert_eq!([run(stage, &format!("SET {key} 1")), run(stage, &format!("DEL {key}"))], ["+OK", ":1"]);
        stage.pass(1000);
    }
    assert_eq!([stage.ask(client, "MULTI"), stage.ask(client, "SET report done")], ["+OK", "+QUEUED"]);
    stage.ask(client, "EXEC")
}

#[test]
fn the_watch_of_an_absent_key_outlasts_the_tombstones_of_others() {
    shows(Mutant::KeepAbsentMark, "*1 +OK", |stage| slow_exec(stage, "other"));
}

#[test]
fn a_watched_key_that_has_come_and_gone_fails_exec_after_its_tombstone_is_removed() {
    shows(Mutant::RenewChangedMark, "*-1", |stage| slow_exec(stage, "report"));
}

#[test]
fn a_watch_that_has_ended_is_not_renewed() {
    let mut stage = stage(Planted::NONE);
    let client = stage.redis(3, REDIS_PORT);
    assert_eq!([stage.ask(client, "WATCH report"), stage.ask(client, "UNWATCH")], ["+OK"; 2]);
    let reads = stage.reads();
    stage.pass(10_000);
    assert_eq!(stage.reads(), reads);
}
