//! Listing keys by prefix through every port, in shards that are large enough to be sorted.

use super::bounds::keyspace;
use super::client::{Client, Value};
use super::store::{clients, scan};
use crate::common::PATIENCE;
use crate::common::cluster::Cluster;
use crate::http::http;
use gtstore::client::{Store, WatchEvent, WatchFrom, Watched};
use std::collections::BTreeSet;

/// Sorting this many keys takes each owner more than one page.
const OTHERS: usize = 8000;
const SCRIPT: &str = "local at, all = '0', {} repeat local page = redis.call('scan', at, 'match', ARGV[1]) \
    at = page[1] for _, key in ipairs(page[2]) do all[#all + 1] = key end until at == '0' return all";

fn set(client: &mut Client, keys: &[String]) {
    for some in keys.chunks(200) {
        let pairs: String = some.iter().map(|key| format!(" {key} v")).collect();
        assert_eq!(client.ask(&format!("MSET{pairs}")), "OK");
    }
}

fn numbered(prefix: &str, numbers: std::ops::Range<usize>) -> Vec<String> {
    numbers.map(|number| format!("{prefix}{number:02}")).collect()
}

fn sorted(keys: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut keys = Vec::from_iter(keys);
    keys.sort();
    keys
}

fn texts(reply: &Value) -> Vec<String> {
    sorted(reply.items().iter().map(Value::text))
}

fn text(key: &[u8]) -> String {
    String::from_utf8_lossy(key).into_owned()
}

fn watched(store: &mut Store, prefix: &'static str) -> Vec<String> {
    let (mut watch, mut keys) =
        (store.watch(Watched::prefix(prefix), WatchFrom::Present).unwrap(), BTreeSet::new());
    loop {
        match watch.next_within(PATIENCE).unwrap().unwrap() {
            WatchEvent::Put { key, .. } => drop(keys.insert(text(&key))),
            WatchEvent::Synced => return sorted(keys),
            _ => {}
        }
    }
}

/// Checks that each way to list `svc/` gives these keys.
fn assert_listed(cluster: &mut Cluster, name: &str, clients: &mut [Client], keys: &[String]) {
    assert_eq!(scan(clients, "MATCH svc/* COUNT 3"), keys);
    assert_eq!(texts(&clients[1].run("KEYS svc/*")), keys);
    let mut store = cluster.store_in(name, 2);
    assert_eq!(sorted(store.keys("svc/").unwrap().map(|it| text(&it.unwrap().key))), keys);
    assert_eq!(watched(&mut store, "svc/"), keys);
    let page = http(&mut cluster.nodes[0]).get(&format!("/v1/keys?keyspace={name}&prefix=svc/")).json();
    let rows = page["keys"].as_array().unwrap().iter();
    assert_eq!(sorted(rows.map(|row| row["key"].as_str().unwrap().to_owned())), keys);
}

/// Fills a keyspace, and lists it before and after some changes. Returns the keys with the prefix, and the clients.
fn list_through_changes(cluster: &mut Cluster, name: &str, others: usize) -> (Vec<String>, Vec<Client>) {
    let mut clients = clients(cluster);
    clients.iter_mut().for_each(|client| assert_eq!(client.ask(&format!("SELECT {name}")), "OK"));
    for (prefix, count) in [("other:", others / 2), ("svc/", 10), ("svc", 3), ("user:", others / 2)] {
        set(&mut clients[0], &numbered(prefix, 0..count));
    }
    cluster.await_replicas(name, others + 13);
    assert_eq!(cluster.store_in(name, 0).keys("svc").unwrap().count(), 13);
    assert_listed(cluster, name, &mut clients, &numbered("svc/", 0..10));
    set(&mut clients[0], &numbered("svc/", 10..15));
    assert_eq!(clients[0].ask("DEL svc/00 svc/01"), "2");
    assert_eq!(clients[0].ask("SET svc/05 longer EX 1000"), "OK");
    let keys = numbered("svc/", 2..15);
    assert_listed(cluster, name, &mut clients, &keys);
    (keys, clients)
}

#[test]
fn every_port_lists_a_prefix_of_a_spread_keyspace_in_a_few_calls() {
    let mut cluster = Cluster::of(4, 3, 16, &[]);
    keyspace(&cluster, "create data --strong --durability os --placement spread");
    cluster.settle();
    let (keys, mut clients) = list_through_changes(&mut cluster, "data", OTHERS);
    assert_eq!(texts(&clients[0].call(&["EVAL", SCRIPT, "0", "svc/*"]).unwrap()), keys);
    assert_eq!(clients[0].ask("SCAN 0 MATCH absent/*"), r#"["0", []]"#);
}

#[test]
fn every_port_lists_a_prefix_of_a_keyspace_that_is_kept_together() {
    let mut cluster = Cluster::of(4, 3, 16, &[]);
    keyspace(&cluster, "create data --strong --durability os --placement together");
    cluster.settle();
    let (keys, mut clients) = list_through_changes(&mut cluster, "data", OTHERS);
    assert_eq!(texts(&clients[0].call(&["EVAL", SCRIPT, "0", "svc/*"]).unwrap()), keys);
}

#[test]
fn every_port_lists_a_prefix_of_an_eventual_keyspace() {
    let mut cluster = Cluster::of(4, 3, 16, &[]);
    keyspace(&cluster, "create data --durability os");
    cluster.settle();
    list_through_changes(&mut cluster, "data", OTHERS);
}

#[test]
fn a_prefix_is_listed_before_an_upgrade_is_finished() {
    let mut cluster = Cluster::at_old_level(3, 3);
    keyspace(&cluster, "create data --strong --durability os");
    cluster.settle();
    list_through_changes(&mut cluster, "data", 200);
}

#[test]
fn only_the_plain_start_of_a_pattern_is_taken_for_a_prefix() {
    let mut cluster = Cluster::of(3, 3, 16, &[]);
    let mut client = Client::of(&mut cluster.nodes[0]);
    set(&mut client, &numbered("other:", 0..2000));
    let keys: [&[u8]; 8] = [b"", b"a", b"a*b", b"ab", b"a\xff", b"a\xff\xff", b"b", b"\xff"];
    keys.iter().for_each(|key| drop(client.call(&[b"SET", *key, b"v"]).unwrap()));
    let cases: [(&[u8], &[usize]); 9] = [
        (b"a", &[1]),
        (b"a*", &[1, 2, 3, 4, 5]),
        (b"*b*", &[2, 3, 6]),
        (b"a\\**", &[2]),
        (b"a?", &[3, 4]),
        (b"[ab]", &[1, 6]),
        (b"a\xff*", &[4, 5]),
        (b"\xff*", &[7]),
        (b"", &[0]),
    ];
    for (pattern, wanted) in cases {
        let reply = client.call(&[b"KEYS", pattern]).unwrap();
        assert_eq!(texts(&reply), sorted(wanted.iter().map(|&at| text(keys[at]))), "{}", text(pattern));
    }
    assert_eq!(client.ask(&format!("KEYS {}", "a".repeat(1024))), "[]");
}
