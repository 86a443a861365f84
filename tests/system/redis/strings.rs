//! A string that Redis commands have put into pages is the same bytes for every other reader.

use super::bounds::keyspace;
use super::client::Client;
use super::store::clients;
use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, printed};
use crate::common::{STORAGE, wait_until};
use gtstore::client::{Comparison, Op, Reason, Relation, Transaction, WatchEvent, WatchFrom, Watched};
use std::process::Command;

/// Gives a key a text of many pages, in two changes, and returns the text.
fn write(client: &mut Client, key: &str) -> String {
    let mut text = "0123456789".repeat(10_000) + "abc";
    assert_eq!(client.ask(&format!("APPEND {key} {text}")), "100003");
    assert_eq!(client.ask(&format!("SETRANGE {key} 8190 patch")), "100003");
    text.replace_range(8190..8195, "patch");
    text
}

/// Gives a key a text that moves into one page when its TTL is renewed, and returns the text.
fn renew(client: &mut Client, key: &str) -> String {
    let text = "9876543210".repeat(10_000) + "xyz";
    assert_eq!(client.ask(&format!("SET {key} {text} EX 3000")), "OK");
    assert_eq!(client.ask(&format!("EXPIRE {key} 4000")), "1");
    text
}

#[test]
fn native_requests_read_and_change_a_string_in_pages() {
    check_native_requests(write);
}

#[test]
fn native_requests_read_and_change_a_renewed_string() {
    check_native_requests(renew);
}

fn check_native_requests(write: fn(&mut Client, &str) -> String) {
    let mut cluster = Cluster::spread(4, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let [text, ..] = ["read", "swapped", "appended", "compared"].map(|key| write(&mut client, key));
    let mut store = cluster.store_in("redis-0", 1);
    assert!(store.get("read").unwrap().value().unwrap() == &text);
    wait_until("one copy has the string", || {
        store.get_local("read").ok().filter(|entry| entry.value().is_some_and(|value| value == &text))
    });
    let event = store.watch(Watched::key("read"), WatchFrom::Present).unwrap().next().unwrap();
    assert!(matches!(event, Ok(WatchEvent::Put { entry, .. }) if entry.value().unwrap() == &text));
    wait_until("the listing has the string's size", || {
        let page = store.listing("read").unwrap().next_page(&mut store).unwrap()?;
        page.first().filter(|listed| listed.value_bytes == text.len()).map(drop)
    });

    assert!(store.increment("read", 1).is_err());
    assert_eq!(store.compare_and_swap("swapped", &text[1..], "no").unwrap(), None);
    assert!(store.compare_and_swap("swapped", &text, "yes").unwrap().is_some());
    assert_eq!(store.append("appended", "!").unwrap(), 100_004);
    assert!(client.run("GET appended").text() == text.clone() + "!");
    // A transaction on one key runs at its leader, and one on many keys takes locks.
    for others in [0, 8] {
        let transaction = Transaction::new().when(Comparison::value("compared", Relation::Equal, &text));
        let puts = (0..others).map(|other| Op::put(other.to_string(), "v"));
        let results =
            store.commit(puts.fold(transaction.then(Op::get("compared")), Transaction::then)).unwrap();
        assert!(results.succeeded && results.ops[0].value.as_ref().unwrap() == &text);
    }

    assert_eq!(client.ask("SETBIT long 60000000 1"), "0");
    let refused = store.get("long").unwrap_err();
    assert!(refused.reason == Some(Reason::WRONG_KIND) && refused.text.contains("over 1 MiB"), "{refused}");
}

#[test]
fn a_string_in_pages_is_exported_restored_dumped_and_read_from_the_disk() {
    check_files(write);
}

#[test]
fn a_renewed_string_is_exported_restored_dumped_and_read_from_the_disk() {
    check_files(renew);
}

fn check_files(write: fn(&mut Client, &str) -> String) {
    let mut cluster = Cluster::new(3, 3);
    let text = write(&mut Client::of(&mut cluster.nodes[0]), "key");
    let (manager, backups) = (cluster.manager.addr(), cluster.path("backups"));
    let run = |args: &[&str]| printed(gtstore(&[], &[&["--manager", &manager], args].concat(), ""));
    for format in ["jsonl", "csv"] {
        assert!(run(&["export", "-", "-k", "redis-0", "--format", format]).contains(&text), "{format}");
    }
    run(&["backup", "create", backups.to_str().unwrap()]);
    run(&["backup", "restore", backups.to_str().unwrap(), "-k", "redis-0", "--as", "redis-1"]);
    assert!(run(&["get", "key", "-k", "redis-1"]).contains(&text));

    cluster.kill_all();
    let has_string = |dir: &std::path::Path| {
        let dump =
            Command::new(STORAGE).arg("--dump").arg(dir).args(["--keyspace", "redis-0"]).output().unwrap();
        dump.status.success() && String::from_utf8_lossy(&dump.stdout).contains(&text)
    };
    assert!(cluster.nodes.iter().any(|node| has_string(&node.dir)));
    cluster.start_all();
    cluster.settle();
    assert!(cluster.store_in("redis-0", 1).get("key").unwrap().value().unwrap() == &text);

    // A dump cannot hold a collection, so it must not call itself whole.
    // The second write of the key makes sure that the owners have applied the first, and do not only hold its frame.
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(["SADD tags red", "SADD tags blue"].map(|command| client.ask(command)), ["1", "1"]);
    cluster.kill_all();
    assert!(!cluster.nodes.iter().all(|node| has_string(&node.dir)));
}

#[test]
fn a_script_across_groups_reads_a_bitmap_bit_by_bit() {
    let mut cluster = Cluster::spread(4, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask(&format!("APPEND bits {}", "a".repeat(1 << 20))), "1048576");
    let script = "for key = 1, 16 do redis.call('set', 'key' .. key, 'v') end local sum = 0 \
        for page = 0, 255 do sum = sum + redis.call('setbit', 'bits', page * 32768 + 1, 0) end return sum";
    assert_eq!(client.call(&["EVAL", script, "0"]).unwrap().to_string(), "256");
    assert_eq!(client.ask("BITCOUNT bits"), (3 * (1 << 20) - 256).to_string());
}

#[test]
fn the_longest_string_turns_into_pages_and_keeps_its_limit() {
    let mut cluster = Cluster::new(3, 3);
    let (mut clients, mut text) = (clients(&mut cluster), "x".repeat(8 << 20));
    assert_eq!(clients[0].ask(&format!("SET key {text} EX 1000")), "OK");
    assert_eq!(clients[1].ask("SETRANGE key 0 y"), "8388608");
    text.replace_range(..1, "y");
    assert!(clients[2].ask("APPEND key z").starts_with("-ERR value exceeds"));
    keyspace(&cluster, "set redis-0 --max-value-bytes 2MiB");
    assert_eq!(clients[0].ask("PERSIST key"), "1");
    assert!(clients[1].run("GET key").text() == text);
    assert_eq!(clients[2].ask("MEMORY USAGE key"), "8388611");
}
