//! Pub/sub in the sessions. The stage's node has no peers, unless a test holds its answers back.

use crate::stage::{ONE, Stage, TWO};
use gtstore_ports::limits::REDIS_SUBSCRIBER_BYTES;
use gtstore_ports::redis::session::Wish;
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::local::ChannelEvent;
use gtstore_protocol::wire::peer::{Audience, Publication};

const THREE: ConnId = ConnId(3);

#[test]
fn a_subscription_is_confirmed_once_the_other_nodes_know_it_and_its_messages_wait_behind_that() {
    let mut stage = Stage::new();
    stage.held_events = Some(Vec::new());
    assert_eq!(stage.ask(ONE, "SUBSCRIBE a"), "");
    assert_eq!(stage.ask(TWO, "PUBLISH a 1;PUBLISH b 2;PING"), "");
    assert_eq!(stage.ask(ONE, "PING"), "");
    stage.release_events();
    assert_eq!(stage.heard(ONE), "*3 $9 subscribe $1 a :1 *3 $7 message $1 a $1 1 *2 $4 pong $0");
    assert_eq!(stage.heard(TWO), ":1 :0 +PONG");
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
fn a_message_that_awaits_nothing_keeps_its_place() {
    let mut stage = Stage::new();
    stage.ask(ONE, "SUBSCRIBE a");
    let message = Publication { audience: Audience::All, channel: "a".into(), payload: "1".into() };
    stage.sessions.publish(message).unwrap();
    stage.ask(TWO, "PUBLISH a 2");
    assert_eq!(stage.heard(ONE), "*3 $7 message $1 a $1 1 *3 $7 message $1 a $1 2");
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
    assert_eq!([ONE, TWO, THREE].map(|conn| stage.wish(conn)), [Wish::End, Wish::Read, Wish::Read]);
    assert_eq!(stage.ask(THREE, "PUBLISH a 1"), ":1");
}

#[test]
fn a_subscriber_that_is_behind_slows_its_publishers_only_while_it_reads() {
    let publish = format!("PUBLISH a {}", "x".repeat(10_000));
    for reads in [false, true] {
        let mut stage = Stage::new();
        stage.open(THREE);
        stage.ask(ONE, "SUBSCRIBE a");
        stage.unsent.insert(ONE, REDIS_SUBSCRIBER_BYTES.0);
        for _ in 0..3 {
            *stage.unsent.get_mut(&ONE).unwrap() -= usize::from(reads);
            assert_eq!(stage.ask(TWO, &publish), ":1");
        }
        assert_eq!(stage.ask(TWO, &publish), if reads { "" } else { ":1" });
        assert_eq!(stage.ask(THREE, "PUBLISH b 1"), ":0");
        stage.unsent.insert(ONE, REDIS_SUBSCRIBER_BYTES.1);
        stage.pass_ms(20);
        stage.ask(THREE, "PUBLISH a 1");
        assert_eq!(stage.wish(ONE), Wish::Dismiss);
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
    assert_eq!((stage.heard(ONE).matches("pmessage").count(), stage.wish(ONE)), (3, Wish::Read));
    assert!(stage.heard(THREE).starts_with("-ERR a pattern of this connection takes too long"));
    assert_eq!(stage.wish(THREE), Wish::End);
}
