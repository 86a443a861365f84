//! Pub/sub in the sessions. The stage's node has no peers, unless a test holds its answers back.

use crate::stage::{ONE, Stage, TWO};
use gtstore_node::Isolation;
use gtstore_ports::limits::{REDIS_SUBSCRIBER_BYTES_HIGH, REDIS_SUBSCRIBER_BYTES_MAX};
use gtstore_ports::redis::session::{ConnAction, Order};
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::local::ChannelEvent;
use gtstore_values::reply::{Fate, Reply};

const THREE: ConnId = ConnId(3);

#[test]
fn a_subscription_takes_effect_and_is_confirmed_once_the_other_nodes_know_it() {
    let mut stage = Stage::new();
    stage.held_events = Some(Vec::new());
    assert_eq!(stage.ask(ONE, "SUBSCRIBE a;SUBSCRIBE c;PING"), "");
    assert_eq!(stage.ask(TWO, "PUBLISH a 1"), "");
    stage.release_events();
    assert_eq!(stage.heard(ONE), "*3 $9 subscribe $1 a :1 *3 $9 subscribe $1 c :2 *2 $4 pong $0");
    assert_eq!([stage.heard(TWO), stage.ask(TWO, "PUBLISH a 2")], [":0", ":1"]);
}

#[test]
fn a_publish_takes_effect_behind_the_commands_before_it_and_not_if_its_multi_fails() {
    let mut stage = Stage::new();
    stage.ask(ONE, "SUBSCRIBE a");
    for (commands, replies) in [
        ("SET k v\nPUBLISH a 1\n", "+OK :1"),
        ("MULTI\nPUBLISH a 1\nSET k v\nPUBLISH b 1\nEXEC\n", "+OK +QUEUED +QUEUED +QUEUED *3 :1 +OK :0"),
    ] {
        stage.send(TWO, commands);
        assert_eq!(stage.heard(ONE), "");
        stage.finish(0);
        assert_eq!((&stage.heard(TWO)[..], &stage.heard(ONE)[..]), (replies, "*3 $7 message $1 a $1 1"));
    }
    stage.ask(TWO, "MULTI;PUBLISH a 1;DISCARD;MULTI;PUBLISH a 1;NOTHING;EXEC");
    assert_eq!(stage.heard(ONE), "");
    let many = stage.ask(TWO, &format!("MULTI;{}EXEC", "PUBLISH b 1;".repeat(1000)));
    assert!(many.ends_with(&format!("*1000{}", " :0".repeat(1000))), "{many}");
}

#[test]
fn only_the_subscribers_that_may_have_missed_a_message_are_closed() {
    let mut stage = Stage::new();
    stage.open(THREE);
    stage.ask(ONE, "SUBSCRIBE a");
    stage.pass_ms(10);
    stage.ask(TWO, "SUBSCRIBE a");
    stage.ask(THREE, "PING");
    stage.sessions.on_channels(vec![ChannelEvent::Missed { from: Instant(0), to: Instant(5000) }]);
    stage.turns();
    assert_eq!(
        [ONE, TWO, THREE].map(|conn| stage.action(conn)),
        [ConnAction::End, ConnAction::Read, ConnAction::Read]
    );
    assert_eq!(stage.ask(THREE, "PUBLISH a 1"), ":1");
}

#[test]
fn a_subscriber_that_is_behind_slows_its_publishers_only_while_it_reads() {
    let publish = format!("PUBLISH a {}", "x".repeat(10_000));
    for reads in [false, true] {
        let mut stage = Stage::new();
        stage.open(THREE);
        stage.ask(ONE, "SUBSCRIBE a");
        stage.unsent.insert(ONE, REDIS_SUBSCRIBER_BYTES_HIGH);
        for _ in 0..3 {
            *stage.unsent.get_mut(&ONE).unwrap() -= usize::from(reads);
            assert_eq!(stage.ask(TWO, &publish), ":1");
        }
        assert_eq!(stage.ask(TWO, &publish), if reads { "" } else { ":1" });
        assert_eq!(stage.ask(THREE, "PUBLISH b 1"), ":0");
        stage.unsent.insert(ONE, REDIS_SUBSCRIBER_BYTES_MAX);
        stage.pass_ms(20);
        stage.ask(THREE, "PUBLISH a 1");
        assert_eq!(stage.action(ONE), ConnAction::Dismiss);
        assert!(stage.heard(ONE).ends_with("connect and subscribe again"));
    }
}

#[test]
fn many_patterns_take_many_turns_and_a_slow_one_ends_its_connection() {
    let mut stage = Stage::new();
    stage.open(THREE);
    let patterns: Vec<_> = (0..1000).map(|at| format!("*{at}y")).collect();
    stage.ask(ONE, &format!("PSUBSCRIBE {}", patterns.join(" ")));
    stage.ask(THREE, &format!("PSUBSCRIBE *{}z", "x".repeat(500)));
    let before = stage.turn_count;
    assert_eq!(stage.ask(TWO, &format!("PUBLISH {}999y 1", "x".repeat(4000))), ":3");
    assert!(stage.turn_count - before > 5);
    assert_eq!((stage.heard(ONE).matches("pmessage").count(), stage.action(ONE)), (3, ConnAction::Read));
    assert!(stage.heard(THREE).starts_with("-ERR a pattern of this connection takes too long"));
    assert_eq!(stage.action(THREE), ConnAction::End);
}

#[test]
fn a_node_that_is_apart_from_its_cluster_takes_no_message_and_no_subscriber() {
    let mut stage = Stage::new();
    stage.isolate(Isolation::Left);
    let refusal = "-CLUSTERDOWN this node has left the cluster; connect to another node";
    assert_eq!(stage.ask(ONE, "PUBLISH a 1;SET k v"), format!("{refusal} +OK"));
    assert!(stage.ask(ONE, "MULTI;GETDEL k;PUBLISH a 1;EXEC").ends_with(&format!("*2 $1 v {refusal}")));
    assert_eq!(stage.ask(TWO, "SUBSCRIBE a"), refusal);
    assert_eq!([ONE, TWO].map(|conn| stage.action(conn)), [ConnAction::Read, ConnAction::End]);
}

#[test]
fn a_script_that_has_published_at_such_a_node_gets_its_reply_and_is_then_closed() {
    let mut stage = Stage::new();
    stage.isolate(Isolation::Left);
    stage.send(ONE, "MULTI\nGETDEL k\nEXEC\n");
    let message = Reply::Array(vec![Reply::Boolean(false), Reply::bulk("a"), Reply::bulk("1")]);
    stage.answer(Reply::Array(vec![Reply::Publishing(vec![message, Reply::bulk("job")])]));
    assert_eq!((&stage.heard(ONE)[..], stage.action(ONE)), ("+OK +QUEUED *1 $3 job", ConnAction::End));
}

#[test]
fn a_pop_behind_such_a_script_does_not_run_once_its_connection_is_closed() {
    let mut stage = Stage::new();
    stage.isolate(Isolation::Left);
    stage.send(ONE, "EVAL return 1 k\nLPOP jobs\n");
    assert_eq!(stage.gathered(), [2]);
    let message = Reply::Array(vec![Reply::Boolean(false), Reply::bulk("a"), Reply::bulk("1")]);
    stage.answer_first(Reply::Publishing(vec![message, Reply::OK]));
    assert_eq!((&stage.heard(ONE)[..], stage.action(ONE)), ("+OK", ConnAction::End));
    assert!(stage.jobs.is_empty());
}

#[test]
fn entries_that_may_be_incomplete_are_delivered_and_their_connection_is_then_closed() {
    for option in ["NOACK", "BLOCK 0"] {
        let mut stage = Stage::new();
        stage.send(ONE, format!("XREADGROUP GROUP g c {option} STREAMS a b > >\nLPOP jobs\n"));
        stage.answer_as_last(Reply::Keyed(vec![(Reply::bulk("a"), Reply::bulk("entries"))]));
        assert_eq!((&stage.heard(ONE)[..], stage.action(ONE)), ("*1 *2 $1 a $7 entries", ConnAction::End));
        assert!(stage.jobs.is_empty());
    }
}

#[test]
fn no_later_reply_takes_the_place_of_a_dropped_command() {
    let mut stage = Stage::with(Order::Slot);
    stage.send(ONE, "XREADGROUP GROUP g c STREAMS a b > >\nLPOP {a}jobs\nGET other\n");
    stage.finish(1);
    stage.answer_as_last(Reply::Keyed(vec![(Reply::bulk("a"), Reply::bulk("entries"))]));
    assert_eq!((&stage.heard(ONE)[..], stage.action(ONE)), ("*1 *2 $1 a $7 entries", ConnAction::End));
}

#[test]
fn a_connection_that_is_closed_in_doubt_starts_and_answers_nothing_more() {
    // With `Order::Slot` the GET is a job of its own, which ends after the connection is closed.
    for (order, jobs) in [(Order::All, &[4][..]), (Order::Slot, &[2, 1])] {
        let mut stage = Stage::with(order);
        stage.ask(TWO, "RPUSH {a}jobs x y");
        stage
            .send(ONE, "XREADGROUP GROUP g c STREAMS a b > >\nLPOP {a}jobs\nGET other\nPING\nLPOP {a}jobs\n");
        assert_eq!(stage.gathered(), jobs);
        stage.answer_as_last(Reply::Keyed(vec![(Reply::bulk("a"), Reply::bulk("entries"))]));
        stage.send(ONE, "LPOP {a}jobs\n");
        assert_eq!(stage.ask(TWO, "LLEN {a}jobs"), ":2");
        assert_eq!((&stage.heard(ONE)[..], stage.action(ONE)), ("*1 *2 $1 a $7 entries", ConnAction::End));
        assert_eq!(stage.sessions.metrics().connections, 1);
    }
}

#[test]
fn a_blocked_client_waits_out_an_outage_unless_its_node_is_cut_off() {
    let (mut stage, outage) = (Stage::new(), Fate::Transient.fixed_error("CLUSTERDOWN too few owners"));
    stage.send(ONE, "BLPOP jobs 0\n");
    stage.answer(outage.clone());
    assert_eq!(stage.heard(ONE), "");
    stage.isolate(Isolation::CutOff);
    stage.pass_ms(1000);
    stage.answer(outage);
    assert!(stage.heard(ONE).starts_with("-CLUSTERDOWN this node is cut off"));
}

#[test]
fn the_messages_of_pipelines_in_flight_wait_while_the_node_has_too_many_unacknowledged() {
    let mut stage = Stage::new();
    stage.held_events = Some(Vec::new());
    let message = format!("*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$200000\r\n{}\r\n", "m".repeat(200_000));
    let conns = Vec::from_iter((3..63).map(ConnId));
    for &conn in &conns {
        stage.open(conn);
        stage.send(conn, format!("SET k v\n{message}"));
    }
    conns.iter().for_each(|_| stage.finish(0));
    // This many messages reach the limit of 8 MiB.
    assert_eq!(stage.sessions.metrics().published, 42);
    stage.release_events();
    stage.pass_ms(1);
    assert!(conns.iter().all(|&conn| stage.heard(conn) == "+OK :0"));
}

#[test]
fn a_message_that_is_dropped_after_a_lapse_gets_an_error_and_the_pop_behind_it_is_answered() {
    let mut stage = Stage::new();
    stage.ask(ONE, "RPUSH q job");
    stage.send(ONE, "SET k v\nPUBLISH c old\nPING\nLPOP q\n");
    stage.sessions.let_clients_go();
    stage.finish(0);
    let heard = stage.heard(ONE);
    assert!(heard.starts_with("+OK -ERR the message was not published"), "{heard}");
    assert!(heard.ends_with(" +PONG $3 job"), "{heard}");
    assert_eq!((stage.sessions.metrics().published, stage.action(ONE)), (0, ConnAction::End));
}
