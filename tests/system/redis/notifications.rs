//! Keyspace notifications across real nodes. `differential::events` compares those of each command with Redis'.

use super::client::Client;
use super::pubsub::next;
use super::store::pipeline;
use crate::common::cluster::Cluster;
use crate::common::wait_until;

const SETTING: &str = "CONFIG GET notify-keyspace-events";

/// The event and the key of the next message.
fn event(subscriber: &mut Client) -> String {
    let message = subscriber.receive().unwrap();
    let [.., channel, key] = message.items() else { panic!("{message}") };
    format!("{} {}", channel.text().rsplit_once("__:").unwrap().1, key.text())
}

#[test]
fn the_setting_reaches_all_nodes_and_keys_that_nobody_reads_are_reported_when_they_expire() {
    let mut cluster = Cluster::new(3, 3);
    let [mut client, mut subscriber] = [1, 2].map(|at| Client::of(&mut cluster.nodes[at]));
    assert_eq!(client.ask("SET early 1"), "OK");
    assert!(client.ask("CONFIG SET notify-keyspace-events Eq").contains("Invalid event class character"));
    let replies = pipeline(&mut client, &["CONFIG SET notify-keyspace-events Egx", SETTING]);
    assert_eq!([&replies[1], &subscriber.ask(SETTING)], [r#"["notify-keyspace-events", "gxE"]"#; 2]);
    subscriber.ask("PSUBSCRIBE __keyevent@0__:*");
    pipeline(&mut client, &["SET session 1 PX 100", "DEL early none", "MULTI", "DEL session", "DISCARD"]);
    assert_eq!([(); 3].map(|()| event(&mut subscriber)), ["expire session", "del early", "expired session"]);

    // The setting outlives the node that took it, and comes back to that and to a new one.
    cluster.nodes[1].kill();
    cluster.start_node(1);
    cluster.add_node(&[]);
    for at in [1, 3] {
        let mut client = Client::of(&mut cluster.nodes[at]);
        wait_until("the setting", || client.ask(SETTING).contains("gxE").then_some(()));
    }
    // The failure has closed the subscriber, and so may the changes of leaders while sectors move.
    cluster.settle();
    let mut subscriber = Client::of(&mut cluster.nodes[2]);
    subscriber.ask("PSUBSCRIBE __keyevent@0__:*");
    let mut client = Client::of(&mut cluster.nodes[0]);
    (0..40).for_each(|at| assert_eq!(client.ask(&format!("SET key{at} 1 PX 50")), "OK"));
    let mut expired = std::collections::BTreeSet::new();
    while expired.len() < 40 {
        let event = event(&mut subscriber);
        assert!(!event.starts_with("expired") || expired.insert(event.clone()), "{event} came twice");
    }
}

#[test]
fn a_node_setting_turns_them_on_and_all_ways_of_writing_cause_them() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--redis-notify", "KE$g"]);
    let [mut client, mut subscriber] = [(); 2].map(|()| Client::of(&mut cluster.nodes[0]));
    subscriber.ask("SUBSCRIBE __keyspace@0__:k");
    client.call(&["SET", "k", &"x".repeat(100_000)]).unwrap();
    pipeline(&mut client, &["MULTI", "APPEND k x", "SELECT 1", "SET k 1", "SELECT 0", "EXEC"]);
    client.call(&["EVAL", "redis.call('expire', 'k', 99); redis.call('lpush', 'k', 1)", "0"]).unwrap();
    cluster.store_in("redis-0", 0).delete("k").unwrap();
    for event in ["set", "append", "expire", "del"] {
        assert_eq!(next(&mut subscriber), format!(r#"["message", "__keyspace@0__:k", "{event}"]"#));
    }
}

#[test]
fn the_expiry_of_fields_has_its_event_wherever_it_stands_in_the_command() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--redis-notify", "Eh"]);
    let [mut client, mut subscriber] = [(); 2].map(|()| Client::of(&mut cluster.nodes[0]));
    subscriber.ask("PSUBSCRIBE __keyevent@0__:*");
    for (command, events) in [
        ("HSETEX h FIELDS 2 ex 0 b 1", &["hset h"][..]),
        ("HSETEX h FIELDS 1 ex 0 EX 99", &["hset h", "hexpire h"]),
        ("HGETEX h FIELDS 1 ex PERSIST", &["hpersist h"]),
        ("HGETEX h EX 99 FIELDS 1 ex", &["hexpire h"]),
        ("HGETEX h FIELDS 1 ex EXAT 1", &["hdel h"]),
    ] {
        client.ask(command);
        events.iter().for_each(|&wanted| assert_eq!(event(&mut subscriber), wanted, "{command}"));
    }
}
