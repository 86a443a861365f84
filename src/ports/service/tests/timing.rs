//! The times of Redis commands, on a clock that moves a fixed step at each reading.

use super::stage::{REDIS_PORT, Stage};
use gtstore_node::Options;
use gtstore_node::testing::options;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::Instant;
use std::cell::Cell;

const STEP_US: u64 = 30_000;

thread_local! {
    static READINGS: Cell<u64> = const { Cell::new(0) };
}

fn timed_stage(level: Level) -> Stage {
    let clock = || Instant(READINGS.replace(READINGS.get() + 1) * STEP_US);
    Stage::with(3, Options { command_clock: Some(clock), ..options("") }, |table| table.level = level)
}

#[test]
fn a_pipeline_of_quick_commands_reads_the_clock_twice_and_counts_each_as_a_request() {
    let mut stage = timed_stage(Level::NEWEST);
    let client = stage.redis(2, REDIS_PORT);
    stage.ask(client, "GET k");
    let (readings, reads) = (READINGS.get(), stage.reads());
    stage.send(client, &["GET k"; 4].join("\r\n"));
    stage.pass(100);
    assert_eq!((READINGS.get() - readings, stage.reads() - reads), (2, 4));
}

#[test]
fn the_leader_names_its_longest_command_with_the_key_and_the_client() {
    for (node, client_in_words) in [(1, "the client "), (2, "a client of node 2, whose log names it")] {
        let mut stage = timed_stage(Level::NEWEST);
        let client = stage.redis(node, REDIS_PORT);
        stage.ask(client, "GET k");
        // The batch stays in flight, as it is at the end of the turn in which it has run.
        if node == 1 {
            stage.cluster.pause(2);
            stage.cluster.pause(3);
        }
        stage.send(client, "SINTERSTORE target a b");
        stage.pass(20);
        let (us, text) = stage.longest_command(1).unwrap();
        let expected = format!("SINTERSTORE on the key \"target\" of redis-0 from {client_in_words}");
        assert!(us == STEP_US && text.starts_with(&expected), "{us}: {text}");
    }
}

#[test]
fn below_level_twelve_no_times_travel_between_nodes() {
    for (level, node, is_logged) in
        [(Level::ELEVEN, 1, true), (Level::ELEVEN, 2, false), (Level::TWELVE, 2, true)]
    {
        let mut stage = timed_stage(level);
        let client = stage.redis(node, REDIS_PORT);
        stage.ask(client, "SET a 1");
        stage.ask(client, "SMEMBERS tags");
        assert_eq!(stage.ask(client, "SLOWLOG GET").contains("SMEMBERS"), is_logged, "{level} at {node}");
    }
}

#[test]
fn without_times_from_its_leader_a_command_has_the_time_until_its_reply() {
    let mut stage = timed_stage(Level::ELEVEN);
    let client = stage.redis(2, REDIS_PORT);
    stage.ask(client, "SET a 1");
    stage.cluster.pause(1);
    stage.send(client, "SMEMBERS tags");
    stage.pass(50);
    stage.cluster.resume(1);
    assert_eq!(stage.next(client), "*0");
    assert!(stage.ask(client, "SLOWLOG GET").contains("SMEMBERS tags"));
    let statistics = stage.ask(client, "INFO commandstats");
    let (_, rest) = statistics.split_once("cmdstat_smembers:calls=1,usec=").unwrap();
    assert!(rest.split(',').next().unwrap().parse::<u64>().unwrap() >= 40_000, "{statistics}");
}

#[test]
fn the_transactions_and_messages_of_a_pipeline_and_a_pop_with_its_push_are_counted_logged_and_shown() {
    let mut stage = timed_stage(Level::NEWEST);
    let [client, worker, monitor] = [1, 1, 1].map(|node| stage.redis(node, REDIS_PORT));
    stage.ask(client, "MSET a 1 b 1 q 1");
    stage.ask(client, "DEL q");
    stage.ask(monitor, "MONITOR");
    stage.send(worker, "BRPOP q 0");
    stage.pass(100);
    stage.send(client, "MULTI\r\nSADD s 1\r\nLPUSH q j\r\nEXEC\r\nPUBLISH c m\r\nHSET h f v");
    stage.pass(100);
    assert_eq!([stage.heard(client), stage.heard(worker)], ["+OK +QUEUED +QUEUED *2 :1 :1 :0 :1", "*2 q j"]);
    let shown = stage.heard(monitor).to_uppercase();
    let names = Vec::from_iter(shown.split("] \"").skip(1).filter_map(|line| line.split('"').next()));
    assert_eq!(names, ["BRPOP", "MULTI", "SADD", "LPUSH", "EXEC", "PUBLISH", "HSET"]);
    let (statistics, log) = (stage.ask(client, "INFO commandstats"), stage.ask(client, "SLOWLOG GET 100"));
    for name in names {
        assert!(
            statistics.contains(&format!("cmdstat_{}:calls=1,", name.to_lowercase())),
            "{name}: {statistics}"
        );
    }
    for command in ["SADD s 1", "LPUSH q j", "PUBLISH c m", "HSET h f v", "BRPOP q 0"] {
        assert_eq!(log.matches(command).count(), 1, "{command}: {log}");
    }
}

#[test]
fn a_node_that_was_found_down_during_its_slow_command_keeps_its_clients_unless_it_was_replaced() {
    const COMMAND_MS: u64 = 2500;
    for is_replaced in [false, true] {
        let clock = || Instant(READINGS.replace(READINGS.get() + 1) * COMMAND_MS * 1000);
        let mut stage = Stage::with(3, Options { command_clock: Some(clock), ..options("") }, |_| {});
        let [client, other] = [1, 2].map(|node| stage.redis(node, REDIS_PORT));
        stage.ask(client, "SINTERSTORE target a b");
        stage.cluster.pause(1);
        stage.pass(COMMAND_MS);
        if is_replaced {
            assert_eq!(stage.ask(other, "SET key new"), "+OK");
        }
        stage.cluster.resume(1);
        stage.pass(2000);
        assert_eq!(stage.is_closed(client), is_replaced);
    }
}
