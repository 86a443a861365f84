//! The sessions of Redis clients, without sockets, clocks or a cluster.

#![allow(clippy::unwrap_used, reason = "a test's helpers fail the test")]

mod channels;
mod damage;
mod sentinel;
mod stage;
mod tracking;

use gtstore_ports::limits::{
    REDIS_CORK_MS, REDIS_LONG_JOB_KEYS, REDIS_LOOK_DELAY_MS, REDIS_MAP_MS, REDIS_POLL_MS,
    REDIS_SHORT_JOB_KEYS, REDIS_TRICKLE_STREAK, REDIS_TRICKLE_WAIT_MS, REDIS_WINDOW_BYTES,
};
use gtstore_ports::redis::run::Job;
use gtstore_ports::redis::session::{ConnAction, Order};
use gtstore_protocol::limits::FRAME_TIMEOUT;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::peer::WaitState;
use gtstore_values::reply::Fate;
use stage::{ONE, Stage, TWO};

#[test]
fn replies_keep_the_order_of_requests_whatever_finishes_first() {
    let mut stage = Stage::with(Order::Slot);
    stage.send(ONE, "INCRBY a 1\nINCRBY b 2\nPING\nINCRBY c 3\n");
    stage.finish(1);
    assert_eq!((stage.heard(ONE), stage.jobs.len()), (String::new(), 1));
    stage.finish(0);
    assert_eq!(stage.ask(ONE, "NO"), ":1 :2 +PONG :3 -ERR unknown command 'NO', with args beginning with:");
}

#[test]
fn only_commands_whose_order_is_kept_or_not_promised_overlap() {
    for (pipeline, overlapping) in [
        ("SET a 1;GET a;SET b 1;MGET c d", 3),
        ("SET a 1;SET b 1;GET a", 2),
        ("SET {a}x 1;SET {a}y 1", 1),
        ("SET a 1;MGET b a", 1),
        ("MSET a 1 b 1;GET b", 1),
        ("SET a 1;DBSIZE", 1),
        ("FLUSHDB;SET a 1", 1),
        ("SET a 1;SELECT 1;SET b 1", 1),
        ("MULTI;SET a 1;EXEC;GET b", 1),
        ("BLPOP a 0;GET b", 1),
    ] {
        let mut stage = Stage::with(Order::Slot);
        stage.send(ONE, pipeline.replace(';', "\n") + "\n");
        assert_eq!(stage.jobs.len(), overlapping, "{pipeline}");
    }
}

#[test]
fn consecutive_commands_on_keys_are_one_job_however_they_are_written() {
    let mut stage = Stage::new();
    let set = "*3\r\n$3\r\nsEt\r\n$1\r\na\r\n$2\r\n10\r\n";
    let wrong = "*1\r\n$3\r\nGET\r\n";
    stage.send(ONE, format!("{set}INCR a\nLPUSH b x\n{set}GET b\nPING\n{set}{wrong}{set}"));
    assert_eq!(stage.gathered(), [6]);
    let replies = stage.ask(ONE, "");
    assert!(replies.starts_with("+OK :11 :1 +OK -WRONGTYPE "), "{replies}");
    assert!(
        replies.ends_with(" +PONG +OK -ERR wrong number of arguments for 'get' command +OK"),
        "{replies}"
    );
    let counts = stage.sessions.metrics().commands;
    assert_eq!(["set", "get"].map(|name| (counts[name].calls, counts[name].failed)), [(4, 0), (1, 1)]);
}

#[test]
fn a_run_for_another_group_waits_for_the_replies_to_the_last() {
    let mut stage = Stage::new();
    stage.send(ONE, "INCR a\nINCR b\nINCR {far}\nMGET a {far}\nINCR a\n");
    stage.finish(0);
    assert_eq!((stage.gathered(), stage.heard(ONE)), (vec![3], String::new()));
    stage.pass_ms(REDIS_CORK_MS);
    assert_eq!((stage.heard(ONE), stage.ask(ONE, "")), (":1 :1".to_owned(), ":1 *2 $1 1 $1 1 :2".to_owned()));
    stage.send(ONE, "INCR a\nINCR b\nINCR {far}\n");
    stage.fail(Fate::Unknown, "ERR outcome unknown");
    assert_eq!(stage.ask(ONE, ""), "-ERR outcome unknown ".repeat(2) + ":2");
}

#[test]
fn commands_that_have_arrived_run_although_their_client_is_gone() {
    let mut stage = Stage::new();
    stage.send(ONE, "INCR n\n".repeat(200));
    stage.sessions.close(ONE);
    stage.ask(TWO, "");
    assert_eq!((stage.ask(TWO, "GET n"), stage.sessions.metrics().connections), ("$3 200".to_owned(), 1));
}

#[test]
fn a_client_is_not_served_faster_than_the_cluster_answers_and_it_reads() {
    let mut stage = Stage::new();
    stage.send(ONE, "GET k\n".repeat(50_000));
    assert_eq!((stage.gathered(), stage.action(ONE)), (vec![REDIS_LONG_JOB_KEYS], ConnAction::Wait));
    stage.is_backed_up = true;
    stage.ask(ONE, "");
    assert_eq!(
        (stage.jobs.len(), stage.action(ONE)),
        (0, ConnAction::Read),
        "it may write all before it reads"
    );
    stage.is_backed_up = false;
    stage.sessions.drained(ONE);
    stage.turns();
    assert_eq!(stage.gathered(), [REDIS_LONG_JOB_KEYS]);
}

#[test]
fn a_long_job_leaves_room_for_others_and_is_bounded_in_bytes_and_by_the_memory() {
    let mut stage = Stage::new();
    [ONE, TWO].into_iter().for_each(|conn| stage.send(conn, "GET k\n".repeat(5000)));
    assert_eq!(stage.gathered(), [REDIS_LONG_JOB_KEYS, REDIS_SHORT_JOB_KEYS]);

    let mut stage = Stage::new();
    stage.send(ONE, format!("SET k {}\n", "v".repeat(986)).repeat(1000));
    assert_eq!(stage.gathered(), [REDIS_WINDOW_BYTES.div_ceil(1000)]);

    let mut stage = Stage::new();
    stage.sessions.set_budget(Budget { bytes: 64 << 20 });
    stage.send(ONE, [&b"*1\r\n$8000000\r\n"[..], &vec![0; 5 << 20]].concat());
    stage.send(TWO, "GET k\n".repeat(20_000));
    assert_eq!((stage.gathered(), stage.action(TWO)), (vec![REDIS_SHORT_JOB_KEYS], ConnAction::Wait));
}

#[test]
fn a_command_that_always_has_a_successor_waits_for_it_until_that_is_in_vain() {
    let mut stage = Stage::new();
    for _ in 0..REDIS_TRICKLE_STREAK {
        stage.send(ONE, "SADD s 1\n");
        stage.send(ONE, "LPUSH k 1\n");
        assert_eq!(stage.gathered(), [1]);
        (0..2).for_each(|_| stage.finish(0));
    }
    for (commands, jobs) in [(&["SADD s 1\n", "LPUSH k 1\n"][..], [2]), (&["LLEN k\n"], [1])] {
        commands.iter().for_each(|command| stage.send(ONE, command));
        assert_eq!(stage.gathered(), jobs);
        stage.finish(0);
    }
    stage.send(ONE, "SADD s 1\n");
    assert!(stage.jobs.is_empty());
    stage.pass_ms(REDIS_TRICKLE_WAIT_MS);
    stage.finish(0);
    stage.send(ONE, "SADD s 1\n");
    assert_eq!(stage.gathered(), [1]);
}

#[test]
fn the_rest_of_a_job_waits_while_its_client_does_not_read_and_ends_with_it() {
    for ending in ["drained", "killed", "closed"] {
        let mut stage = Stage::new();
        stage.send(ONE, "GET k\nGET far\nGET k\nGET far\n");
        stage.is_backed_up = true;
        stage.finish(0);
        stage.finish(0);
        assert!(stage.jobs.is_empty(), "{ending}");
        let open = stage.sessions.metrics().connections;
        match ending {
            "drained" => {
                stage.is_backed_up = false;
                stage.sessions.drained(ONE);
            }
            "killed" => {
                stage.sessions.receive(TWO, "CLIENT KILL ID 1\n".into());
                stage.sessions.drained(TWO);
            }
            _ => stage.sessions.close(ONE),
        }
        stage.turns();
        let expected = if ending == "drained" { (vec![2], open) } else { (vec![], open - 1) };
        assert_eq!((stage.gathered(), stage.sessions.metrics().connections), expected, "{ending}");
    }
}

#[test]
fn a_request_that_trickles_in_is_refused_in_time_and_an_idle_client_stays() {
    let mut stage = Stage::new();
    stage.ask(TWO, "PING");
    stage.send(ONE, "*1\r\n$100\r\n");
    for _ in 0..FRAME_TIMEOUT.as_secs() {
        assert_eq!(stage.action(ONE), ConnAction::Read);
        stage.send(ONE, "x");
        stage.pass_ms(1000);
    }
    assert_eq!(stage.heard(ONE), "-ERR Protocol error: the request did not arrive in time");
    assert_eq!(
        (stage.action(ONE), stage.action(TWO), stage.sessions.deadline()),
        (ConnAction::End, ConnAction::Read, None)
    );
}

#[test]
fn the_requests_of_all_clients_have_a_cap_that_small_ones_do_not_meet() {
    let mut stage = Stage::new();
    let begun = [&b"*1\r\n$8000000\r\n"[..], &vec![0; 7 << 20]].concat();
    let refused = (3..60).map(ConnId).filter(|&conn| {
        stage.open(conn);
        stage.send(conn, &begun);
        stage.heard(conn).starts_with("-OOM")
    });
    assert_eq!(refused.count(), 20);
    assert_eq!(stage.ask(ONE, "SET k v"), "+OK");
}

#[test]
fn a_pipeline_with_full_windows_is_not_closed_when_other_clients_fill_the_memory() {
    let (mut stage, command) = (Stage::new(), format!("SET k {}\n", "v".repeat(993)));
    stage.sessions.set_budget(Budget { bytes: 64 << 20 });
    stage.send(ONE, command.repeat(400));
    assert_eq!(stage.action(ONE), ConnAction::Read);
    let begun = [&b"*1\r\n$8000000\r\n"[..], &vec![0; 3 << 20]].concat();
    let is_refused = |&conn: &ConnId| {
        stage.open(conn);
        stage.send(conn, &begun);
        stage.heard(conn).starts_with("-OOM")
    };
    (3..100).map(ConnId).find(is_refused).unwrap();
    stage.send(ONE, command.repeat(60));
    assert_eq!(stage.ask(ONE, ""), ["+OK"; 460].join(" "));
}

#[test]
fn a_transaction_runs_all_of_its_commands_or_none() {
    let mut stage = Stage::new();
    let queued = "+OK +QUEUED +QUEUED +QUEUED -ERR MULTI calls can not be nested +QUEUED";
    assert_eq!(stage.ask(ONE, "MULTI;PING;INCR a;ECHO x;MULTI;INCR a"), queued);
    assert_eq!(stage.ask(ONE, "EXEC;EXEC"), "*4 +PONG :1 $1 x :2 -ERR EXEC without MULTI");
    for wrong in ["GET", "NO", "FLUSHALL"] {
        let replies = stage.ask(ONE, &format!("MULTI;INCR a;{wrong};INCR a;EXEC"));
        assert!(replies.ends_with("+QUEUED -EXECABORT Transaction discarded because of previous errors."));
    }
    assert_eq!(stage.ask(ONE, "MULTI;INCR a;DISCARD;MULTI;EXEC;GET a"), "+OK +QUEUED +OK +OK *0 $1 2");
    stage.send(ONE, "MULTI\nGET a\nSELECT 3\nGET a\nEXEC\n");
    let Job::Exec(calls, _) = &stage.jobs[0].1 else { panic!("no transaction") };
    assert_eq!([calls[0].database.keyspace(), calls[1].database.keyspace()], ["redis-0", "redis-3"]);
}

#[test]
fn a_blocking_pop_takes_nothing_for_a_client_that_has_hung_up() {
    let mut stage = Stage::new();
    assert_eq!(stage.ask(ONE, "BLPOP jobs 0"), "");
    stage.sessions.end_input(ONE);
    stage.ask(TWO, "LPUSH jobs a");
    stage.pass_ms(1000);
    assert_eq!((stage.action(ONE), stage.ask(TWO, "LLEN jobs")), (ConnAction::End, ":1".to_owned()));
}

#[test]
fn a_worker_writes_once_for_each_job_with_a_backlog_and_without() {
    let mut stage = Stage::new();
    stage.create_database();
    stage.ask(TWO, "RPUSH jobs a");
    stage.send(ONE, "BLPOP jobs 0\n");
    stage.finish(0);
    assert_eq!((stage.heard(ONE), stage.notes.len()), ("*2 $4 jobs $1 a".to_owned(), 0));
    assert_eq!(stage.ask(ONE, "BLPOP jobs 0"), "");
    stage.ask(TWO, "RPUSH new b;RENAME new jobs");
    stage.sessions.wake_waiters(&[stage.notes[0].waiter]);
    assert_eq!(stage.ask(ONE, ""), "*2 $4 jobs $1 b");
    assert_eq!(
        Vec::from_iter(stage.notes.iter().map(|note| note.state)),
        [WaitState::Waiting(0), WaitState::Left]
    );
    stage.send(ONE, "BLPOP jobs 0\n");
    assert!(stage.jobs.is_empty(), "after so short a wait it expects a wake");
    stage.ask(TWO, "RPUSH new c;RENAME new jobs");
    stage.sessions.wake_waiters(&[stage.notes[2].waiter]);
    assert_eq!(stage.ask(ONE, ""), "*2 $4 jobs $1 c");
    stage.send(ONE, "BLPOP jobs 0.2\n");
    stage.pass_ms(REDIS_LOOK_DELAY_MS);
    assert!(matches!(stage.jobs[..], [(_, Job::Look(..))]));
    stage.finish(0);
    stage.pass_ms(199 - REDIS_LOOK_DELAY_MS);
    assert_eq!(stage.heard(ONE), "");
    stage.pass_ms(1);
    assert_eq!((stage.heard(ONE), stage.jobs.len()), ("*-1".to_owned(), 0));
}

#[test]
fn a_pop_without_a_wake_is_served_by_its_poll_and_one_under_way_ends_with_its_client() {
    let mut stage = Stage::new();
    stage.create_database();
    stage.ask(ONE, "BLPOP jobs 0");
    stage.ask(TWO, "RPUSH new a;RENAME new jobs");
    stage.pass_ms(2 * REDIS_POLL_MS);
    stage.finish(0);
    assert_eq!(stage.notes[1].state, WaitState::Waiting(2000 * REDIS_POLL_MS));
    stage.pass_ms(REDIS_POLL_MS / 2);
    stage.sessions.close(ONE);
    stage.turns();
    assert!(matches!(stage.jobs[..], [(_, Job::Pop(..)), (_, Job::Abandon)]));
}

#[test]
fn the_clients_that_wait_at_one_key_share_a_poll_and_a_renewal() {
    let mut stage = Stage::new();
    stage.create_database();
    for conn in (3..100).map(ConnId) {
        stage.open(conn);
        stage.ask(conn, "BLPOP jobs other 0");
    }
    stage.notes.clear();
    stage.pass_ms(REDIS_POLL_MS * 5 / 4);
    let renewals = stage.notes.iter().filter(|note| matches!(note.state, WaitState::Renewed(_))).count();
    assert_eq!((stage.jobs.len(), stage.notes.len(), renewals), (1, 4, 2));
    stage.finish(0);
    stage.set_majority(false);
    stage.pass_ms(REDIS_POLL_MS * 5 / 4);
    assert_eq!(stage.jobs.len(), 97, "each must learn of a failure by itself");
}

#[test]
fn only_a_client_that_keeps_to_the_map_is_told_that_a_slot_has_moved() {
    // The slots of `b`, `c` and `d` are in the sectors 0, 1 and 2.
    let moved = "-MOVED 3300 2001:db8::2:7379";
    for (opening, first, later) in [
        ("PING", "$-1", "$-1"),
        ("CLUSTER SLOTS;GET c", moved, "$-1"),
        ("CLUSTER SLOTS;GET d", "$-1", "$-1"),
        ("CLIENT SETNAME app@cluster", moved, moved),
        ("CLIENT SETNAME app@cluster;RESET", "$-1", "$-1"),
    ] {
        let mut stage = Stage::new();
        stage.ask(ONE, opening);
        stage.move_sector(0, 2);
        let mut get_later = || {
            stage.pass_ms(REDIS_MAP_MS);
            stage.ask(ONE, "GET c;GET b;MULTI;GET b;EXEC")
        };
        let expected = ["$-1", first, later].map(|reply| format!("$-1 {reply} +OK +QUEUED *1 $-1"));
        assert_eq!([(); 3].map(|()| get_later()), expected, "{opening}");
    }
}

#[test]
fn a_command_that_does_not_start_is_counted_as_rejected() {
    let stats = Stage::new().ask(ONE, "GET;GET k;INFO commandstats");
    assert!(stats.contains("cmdstat_get:calls=1,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0"));
}

#[test]
fn a_connection_keeps_its_choices_until_reset() {
    let mut stage = Stage::new();
    assert!(stage.ask(ONE, "HELLO 3 AUTH ann x;GET k").ends_with("disabled. $-1"));
    assert!(stage.ask(ONE, "HELLO 3 SETNAME ann;SELECT default;GET k").ends_with("*0 +OK _"));
    let line = stage.ask(TWO, "CLIENT LIST ID 1");
    assert!(line.contains("name=ann age=0 idle=0 flags=N db=-1 ") && line.contains(" keyspace=default"));
    assert_eq!(stage.ask(ONE, "CLIENT REPLY SKIP;INCR a;INCR a;CLIENT REPLY OFF;INCR a"), ":2");
    assert_eq!(stage.ask(ONE, "RESET;CLIENT GETNAME;SELECT 256"), "+RESET $-1 -ERR DB index is out of range");
    assert_eq!((stage.ask(ONE, "QUIT;INCR a"), stage.action(ONE)), ("+OK".to_owned(), ConnAction::End));
}

#[test]
fn a_node_that_has_not_joined_does_not_deny_that_a_keyspace_exists() {
    let mut stage = Stage::new();
    stage.set_joined(false);
    assert_eq!(stage.ask(ONE, "SELECT default"), "-CLUSTERDOWN this node has not joined a cluster yet");
    stage.set_joined(true);
    assert_eq!(stage.ask(ONE, "SELECT other"), "-ERR value is not an integer or out of range");
    assert_eq!(stage.ask(ONE, "SELECT default"), "+OK");
}

#[test]
fn a_monitor_is_shown_a_number_for_a_named_keyspace() {
    let mut stage = Stage::new();
    assert_eq!((stage.ask(ONE, "SELECT default"), stage.ask(TWO, "MONITOR")), ("+OK".into(), "+OK".into()));
    stage.ask(ONE, "GET k");
    assert_eq!(stage.heard(TWO), r#"+1099511627.776000 [256 default@192.0.2.9:5] "GET" "k""#);
}

#[test]
fn one_client_can_watch_pause_and_close_another() {
    let mut stage = Stage::new();
    assert_eq!(stage.ask(TWO, "CONFIG SET slowlog-log-slower-than 0;MONITOR"), "+OK +OK");
    stage.ask(ONE, "AUTH secret;SET k \"a\\n\"");
    let from = "+1099511627.776000 [0 192.0.2.9:5]";
    let lines = format!(r#"{from} "AUTH" "(redacted)" {from} "SET" "k" "a\n""#);
    assert_eq!(stage.heard(TWO), lines);
    assert!(stage.ask(TWO, "RESET;SLOWLOG GET").contains("*3 $3 SET $1 k $2 a"));
    stage.ask(TWO, "CLIENT PAUSE 100 WRITE");
    assert_eq!(stage.ask(ONE, "EXISTS k;DEL k"), ":1");
    stage.pass_ms(100);
    assert_eq!(stage.ask(ONE, ""), ":1");
    assert_eq!((stage.ask(TWO, "CLIENT KILL ID 1"), stage.action(ONE)), (":1".to_owned(), ConnAction::Close));
}

#[test]
fn a_cluster_client_is_sent_only_where_it_can_connect() {
    let id = |node| format!("0000000{node}{:032x}", 7);
    let own = format!("{} a:7379@0 myself,master - 0 0 1 connected 0-8191 12288-16383", id(1));
    let other = format!("{} 2001:db8::2:7379@0 master - 0 0 1 connected 8192-12287", id(2));
    assert!(Stage::new().ask(ONE, "CLUSTER NODES").ends_with(&format!(" {own}\n{other}")));
}
