//! Concurrent clients of a database that is kept together see nothing that one Redis could not show.

use super::stage::{Client, REDIS_PORT, Stage};
use gtstore_node::Options;
use gtstore_node::testing::{STEP_MS, options};
use gtstore_protocol::limits::{RECEIPT_MS, REDIS_TRANSACTION_KEYS_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Edit, KeyspaceLimits, WhenFull};
use gtstore_protocol::types::{KeyspaceId, SectorId};
use gtstore_protocol::wire::peer::Motion;
use gtstore_values::commands::UNREPAIRED;
use std::collections::BTreeSet;

/// More keys than a transaction may have.
const MANY: usize = REDIS_TRANSACTION_KEYS_MAX + 1;

fn stage(planted: Planted) -> Stage {
    with(Options { planted, reap_after_ms: RECEIPT_MS, ..options("") })
}

/// Node 1 leads a database of four sectors that is kept together.
fn with(options: Options) -> Stage {
    let mut stage = Stage::with(3, options, |table| {
        table.sectors = vec![table.sectors[0].clone(); 4];
        table.homes.now.insert(KeyspaceId::FIRST_STRONG, SectorId(0));
    });
    stage.pass(3000);
    stage
}

/// Sends a command on a new connection.
fn start(stage: &mut Stage, node: u32, command: &str) -> Client {
    let client = stage.redis(node, REDIS_PORT);
    stage.send_words(client, &Vec::from_iter(command.split(' ')));
    client
}

fn run(stage: &mut Stage, command: &str) -> String {
    let client = start(stage, 2, command);
    stage.next(client)
}

/// A command on `count` keys, each of which is followed by `rest`.
fn on_keys(name: &str, count: usize, rest: &str) -> String {
    format!("{name}{}", String::from_iter((0..count).map(|number| format!(" key:{number}{rest}"))))
}

/// Lets the messages between nodes make `hops` hops, each in a step of the clock, and calls `act` before each.
fn slowly(stage: &mut Stage, hops: usize, mut act: impl FnMut(&mut Stage, usize)) {
    stage.cluster.hold(|(_, from, to)| from != to);
    for hop in 0..hops {
        act(stage, hop);
        stage.pass(STEP_MS);
        stage.cluster.deliver_held_once();
    }
    stage.cluster.hold(|_| false);
}

/// The distinct ones among some replies.
fn distinct(replies: impl Iterator<Item = String>) -> String {
    Vec::from_iter(BTreeSet::from_iter(replies)).join(", ")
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

#[test]
#[ignore = "slow without optimisation"]
fn an_mset_that_is_too_large_for_a_transaction_is_seen_whole() {
    shows(Mutant::SplitLargeCommand, ":0, :2", |stage| {
        let (mut readers, read) = (Vec::new(), format!("EXISTS key:0 key:{}", MANY - 1));
        start(stage, 1, &on_keys("MSET", MANY, " v"));
        slowly(stage, 12, |stage, _| readers.push(start(stage, 1, &read)));
        distinct(readers.into_iter().map(|reader| stage.heard(reader)).filter(|heard| !heard.is_empty()))
    });
}

#[test]
#[ignore = "slow without optimisation"]
fn commands_on_more_keys_than_a_transaction_has_get_their_replies() {
    let mut stage = stage(Planted::NONE);
    assert_eq!(run(&mut stage, &on_keys("MSET", MANY, " v")), "+OK");
    assert_eq!(run(&mut stage, &on_keys("MGET", MANY, "")), format!("*{MANY}{}", " v".repeat(MANY)));
    for name in ["EXISTS", "DEL"] {
        assert_eq!(run(&mut stage, &on_keys(name, MANY, "")), format!(":{MANY}"));
    }
    assert_eq!(run(&mut stage, "DBSIZE"), ":0");
}

#[test]
fn a_command_that_no_step_can_hold_is_refused_and_changes_nothing() {
    let mut stage = with(Options { step_bytes: 0, ..options("") });
    for command in [on_keys("MSET", MANY, " v"), on_keys("MGET", MANY, "")] {
        let reply = run(&mut stage, &command);
        assert!(reply.starts_with("-ERR too large for one atomic step"), "{reply:.200}");
    }
    assert_eq!(run(&mut stage, "DBSIZE"), ":0");
}

#[test]
#[ignore = "slow without optimisation"]
fn a_long_step_gets_its_turn_at_a_key_that_is_always_being_written() {
    shows(Mutant::StarveLongStep, "+OK", |stage| {
        let mset = on_keys("MSET", MANY, " v");
        distinct([3, 4].into_iter().map(|first_hop| {
            let (mut writer, mut heard) = (None, String::new());
            slowly(stage, 24, |stage, hop| {
                start(stage, 1, "SET key:0 other");
                if hop == first_hop {
                    writer = Some(start(stage, 1, &mset));
                }
                heard.extend(writer.map(|writer| stage.heard(writer)));
            });
            stage.pass(200);
            heard
        }))
    });
}

#[test]
fn a_flush_leaves_all_of_an_mset_or_nothing() {
    shows(Mutant::ListInPages, ":0, :2", |stage| {
        distinct((0..10).map(|mset_hop| {
            run(stage, "SET a 0");
            run(stage, "DEL b");
            let flusher = start(stage, 1, "FLUSHDB");
            slowly(stage, 10, |stage, hop| {
                if hop == mset_hop {
                    start(stage, 1, "MSET a 1 b 1");
                }
            });
            assert_eq!(stage.next(flusher), "+OK");
            stage.pass(50);
            run(stage, "EXISTS a b")
        }))
    });
}

#[test]
fn a_flush_takes_keys_of_all_kinds_and_fails_only_the_watches_of_those_that_existed() {
    let mut stage = stage(Planted::NONE);
    for command in ["SET  empty", "SET brief v EX 100", &on_keys("SADD set", 500, ""), "XADD stream * f v"] {
        assert!(!run(&mut stage, command).starts_with('-'));
    }
    assert_eq!([run(&mut stage, "DBSIZE"), run(&mut stage, "KEYS s?t")], [":4", "*1 set"]);
    let watchers = ["WATCH set", "WATCH absent"].map(|command| start(&mut stage, 3, command));
    assert_eq!(watchers.map(|client| stage.next(client)), ["+OK"; 2]);
    assert_eq!(["FLUSHDB", "KEYS *", "RANDOMKEY"].map(|it| run(&mut stage, it)), ["+OK", "*0", "$-1"]);
    assert_eq!(watchers.map(|client| stage.ask(client, "MULTI")), ["+OK"; 2]);
    assert_eq!(watchers.map(|client| stage.ask(client, "EXEC")), ["*-1", "*0"]);
}

#[test]
fn an_exec_that_waits_while_its_database_is_replaced_does_not_run() {
    shows(Mutant::WatchPastFlush, "-EXECABORT", |stage| {
        let client = start(stage, 3, "WATCH key");
        assert_eq!([stage.next(client), run(stage, "SET key 1")], ["+OK"; 2]);
        assert_eq!([stage.ask(client, "MULTI"), stage.ask(client, "SET key 2")], ["+OK", "+QUEUED"]);
        let seal = Edit::Seal("redis-0".to_owned());
        stage.cluster.change_table(|table| table.edit_keyspace(KeyspaceId::FIRST_STRONG, &seal).unwrap());
        stage.send(client, "EXEC");
        stage.pass(20);
        stage
            .cluster
            .change_table(|table| assert!(table.replace_keyspace(KeyspaceId::FIRST_STRONG).is_some()));
        stage.next(client).split(' ').next().unwrap().to_owned()
    });
}

#[test]
fn a_key_that_is_renamed_is_listed_under_one_of_its_names() {
    for (read, right) in [("KEYS *", "*1500"), ("EVAL return(#redis.call('keys','*')) 0", ":1500")] {
        shows(Mutant::ListInPages, right, |stage| {
            run(stage, &on_keys("MSET", 1500, " v"));
            let mut readers = Vec::new();
            slowly(stage, 16, |stage, hop| {
                readers.extend((hop % 4 == 0).then(|| start(stage, 2, read)));
                for number in 20 * hop..20 * (hop + 1) {
                    start(stage, 1, &format!("RENAME key:{number} moved:{number}"));
                }
            });
            let count = |reader| stage.next(reader).split(' ').next().unwrap().to_owned();
            distinct(readers.into_iter().map(count))
        });
    }
}

/// What the last of some commands is answered within 100 ms, if they are sent one after the other to the leader.
fn heard_soon(stage: &mut Stage, commands: &[&str]) -> String {
    let send = |command: &&str| {
        let client = start(stage, 1, command);
        stage.pass(100);
        stage.heard(client)
    };
    Vec::from_iter(commands.iter().map(send)).pop().unwrap()
}

#[test]
fn a_key_is_not_counted_before_its_write_is_decided() {
    shows(Mutant::ListPastWrites, "", |stage| {
        stage.cluster.strips = |motion, _| matches!(motion, Motion::Accept(_));
        heard_soon(stage, &["SET new v", "DBSIZE"])
    });
}

#[test]
fn a_flush_waits_for_a_frame_that_adds_keys() {
    shows(Mutant::ListPastWrites, "", |stage| {
        stage.cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
        heard_soon(stage, &["MSET a 1 b 1", "FLUSHDB"])
    });
}

#[test]
fn no_write_is_acknowledged_ahead_of_a_flush_that_it_survives() {
    shows(Mutant::WritePastListing, "", |stage| {
        run(stage, "SET old v");
        stage.cluster.strips = |motion, _| matches!(motion, Motion::Hold(_));
        heard_soon(stage, &["FLUSHDB", "SET new v"])
    });
}

#[test]
fn a_leader_writes_by_a_listing_only_after_its_terms_are_confirmed() {
    shows(Mutant::ListUnconfirmed, "", |stage| {
        run(stage, "SET old v");
        stage.cluster.strips = |motion, _| matches!(motion, Motion::Confirm);
        heard_soon(stage, &["FLUSHDB"])
    });
}

#[test]
fn a_script_lists_the_key_that_its_pipeline_has_just_set() {
    shows(Mutant::ListBehindChanges, "+OK :2", |stage| {
        let (client, count) = (stage.redis(1, REDIS_PORT), "EVAL \"return redis.call('dbsize')\" 0");
        assert_eq!(stage.ask(client, count), ":0");
        stage.send(client, &format!("MSET a 1 b 1\r\n{count}"));
        stage.pass(100);
        stage.heard(client)
    });
}

/// Kills the leader just after it has written 100 keys, which the owner `stale` has missed.
fn fail_over(stale: u32) -> Stage {
    let mut stage = stage(Planted::NONE);
    stage.cluster.drops_requests.insert((1, stale));
    assert_eq!(heard_soon(&mut stage, &[&on_keys("MSET", 100, " v"), "SET key:0 w"]), "+OK");
    stage.cluster.kill(1);
    stage
}

#[test]
fn all_keys_are_listed_soon_after_a_failover_to_unequal_copies() {
    let count = "EVAL return(#redis.call('keys','*')) 0";
    let cases = [("DBSIZE", ":100"), ("KEYS key:77", "*1 key:77"), (count, ":100"), ("FLUSHDB", "+OK")];
    for (stale, (command, reply)) in [2, 3].into_iter().flat_map(|stale| cases.map(|case| (stale, case))) {
        let mut stage = fail_over(stale);
        assert_eq!(run(&mut stage, "GET key:0"), "w");
        let client = start(&mut stage, 3, command);
        stage.pass(400);
        assert_eq!(stage.heard(client), reply, "{command}, with node {stale} stale");
        assert_eq!(run(&mut stage, "EXISTS key:0 key:99"), if command == "FLUSHDB" { ":0" } else { ":2" });
    }
}

#[test]
fn a_listing_that_lacks_a_repair_says_so_and_holds_up_no_other_client() {
    let mut stage = fail_over(2);
    stage.cluster.repairs = false;
    assert_eq!(run(&mut stage, "GET key:0"), "w");
    let [keys, script, flush, get, set] =
        ["KEYS *", "EVAL return(redis.call('dbsize')) 0", "FLUSHDB", "GET key:0", "MSET a 1 b 1"]
            .map(|command| start(&mut stage, 2, command));
    stage.pass(100);
    assert_eq!([get, set].map(|client| stage.heard(client)), ["w", "+OK"]);
    assert_eq!(
        [keys, script, flush].map(|client| stage.next(client)),
        [(); 3].map(|()| format!("-{UNREPAIRED}"))
    );
    stage.cluster.repairs = true;
    assert_eq!(run(&mut stage, "DBSIZE"), ":102");
}

/// The reply to an EXEC that watches a stream with many entries. `before` runs before the WATCH, and `act` after it.
fn exec_after(stage: &mut Stage, before: &str, act: impl FnOnce(&mut Stage)) -> String {
    run(stage, "XGROUP CREATE jobs all $ MKSTREAM");
    for id in 1..=300 {
        start(stage, 2, &format!("XADD jobs {id} f {id:0100}"));
    }
    stage.pass(100);
    run(stage, before);
    let client = stage.redis(3, REDIS_PORT);
    assert_eq!([stage.ask(client, "WATCH jobs"), stage.ask(client, "MULTI")], ["+OK"; 2]);
    act(stage);
    assert_eq!(stage.ask(client, "DEL report"), "+QUEUED");
    stage.ask(client, "EXEC")
}

#[test]
fn the_removal_of_trimmed_entries_fails_no_watch() {
    shows(Mutant::FailWatchForUpkeep, "*1 :0", |stage| {
        exec_after(stage, "XTRIM jobs MAXLEN 299", |stage| {
            // A database that is full has even a single trimmed entry removed at once.
            let limits =
                KeyspaceLimits { bytes_max: 10_000, when_full: WhenFull::Refuse, ..KeyspaceLimits::DEFAULT };
            let edit = Edit::Limit(limits);
            stage.cluster.change_table(|table| table.edit_keyspace(KeyspaceId::FIRST_STRONG, &edit).unwrap());
            stage.pass(3000);
        })
    });
}

#[test]
fn the_commands_of_consumer_groups_fail_no_watch() {
    shows(Mutant::FailWatchForUpkeep, "*1 :0", |stage| {
        exec_after(stage, "XLEN jobs", |stage| {
            run(stage, "XREADGROUP GROUP all one COUNT 2 STREAMS jobs >");
            assert_eq!(
                [run(stage, "XACK jobs all 1-0"), run(stage, "XGROUP DELCONSUMER jobs all one")],
                [":1"; 2]
            );
            let script = "EVAL redis.call('set','other',1)return(redis.call('xack','jobs','all','3-0')) 0";
            run(stage, "XREADGROUP GROUP all two COUNT 1 STREAMS jobs >");
            assert_eq!(run(stage, script), ":1");
        })
    });
}

#[test]
fn an_undecided_command_of_a_group_fails_no_watch_of_a_multi_that_reads() {
    let mut stage = stage(Planted::NONE);
    for command in ["XADD jobs 1 f v", "XADD jobs 2 f v", "XGROUP CREATE jobs all 0"] {
        run(&mut stage, command);
    }
    let client = start(&mut stage, 1, "WATCH jobs");
    assert_eq!([stage.next(client), stage.ask(client, "MULTI")], ["+OK"; 2]);
    run(&mut stage, "XREADGROUP GROUP all one COUNT 2 STREAMS jobs >");
    stage.cluster.hold(|(_, from, to)| from == 1 && to != 1);
    start(&mut stage, 1, "XACK jobs all 1-0");
    stage.pass(20);
    stage.send(client, "EXEC");
    stage.pass(20);
    stage.cluster.hold(|_| false);
    assert_eq!(stage.next(client), "*0");
}

#[test]
fn a_stream_that_is_deleted_and_made_anew_by_a_group_fails_a_watch() {
    let reply = exec_after(&mut stage(Planted::NONE), "XLEN jobs", |stage| {
        assert_eq!(["DEL jobs", "XGROUP CREATE jobs all $ MKSTREAM"].map(|it| run(stage, it)), [":1", "+OK"]);
    });
    assert_eq!(reply, "*-1");
}

#[test]
fn an_entry_that_is_added_between_two_acknowledgements_fails_a_watch() {
    shows(Mutant::JoinQuietVersions, "*-1", |stage| {
        exec_after(stage, "XREADGROUP GROUP all one COUNT 2 STREAMS jobs >", |stage| {
            let replies =
                ["XACK jobs all 1-0", "XADD jobs 301 f v", "XACK jobs all 2-0"].map(|it| run(stage, it));
            assert_eq!(replies, [":1", "301-0", ":1"]);
        })
    });
}

#[test]
fn a_pop_does_not_time_out_beside_an_element_that_an_earlier_waiter_has_yet_to_take() {
    let mut stage = stage(Planted::NONE);
    let first = start(&mut stage, 3, "BLPOP jobs 0");
    stage.pass(100);
    stage.cluster.hold(|(_, from, to)| (from, to) == (1, 3));
    assert_eq!(run(&mut stage, "RPUSH jobs one"), ":1");
    let second = start(&mut stage, 2, "BLPOP jobs 0.002");
    stage.pass(20);
    assert_eq!([stage.heard(second), run(&mut stage, "LLEN jobs")], ["", ":1"]);
    stage.cluster.hold(|_| false);
    assert_eq!([stage.next(first), stage.next(second)], ["*2 jobs one", "*-1"]);
}
