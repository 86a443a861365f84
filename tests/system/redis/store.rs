//! What commands do to the cluster: their keys beside other protocols, their limits, transactions, and listings.

use super::bounds::keyspace;
use super::client::{Client, Value, encode};
use crate::common::cluster::Cluster;
use crate::common::{PATIENCE, Stop, Timer, wait_out, wait_until};
use gtstore::client::{Op, Reason, Transaction};
use gtstore_protocol::ring::{Conflict, Durability};
use gtstore_protocol::types::{NodeId, SectorId};
use gtstore_protocol::wire::client::Rejection;
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub fn clients(cluster: &mut Cluster) -> Vec<Client> {
    cluster.nodes.iter_mut().map(Client::of).collect()
}

/// Sends commands at once, and shows their replies.
pub fn pipeline(client: &mut Client, lines: &[impl AsRef<str>]) -> Vec<String> {
    let commands = lines.iter().map(|line| encode(&line.as_ref().split(' ').collect::<Vec<_>>()));
    client.send(&commands.collect::<Vec<_>>().concat()).unwrap();
    lines.iter().map(|_| client.receive().unwrap().to_string()).collect()
}

/// All keys by SCAN, each call through the next client.
pub fn scan(clients: &mut [Client], options: &str) -> Vec<String> {
    let (mut keys, mut cursor) = (Vec::new(), "0".to_owned());
    for turn in 0.. {
        let reply = clients[turn % clients.len()].run(format!("SCAN {cursor} {options}").trim());
        keys.extend(reply.items()[1].items().iter().map(Value::text));
        cursor = reply.items()[0].text();
        if cursor == "0" {
            break;
        }
    }
    keys.sort();
    keys
}

pub fn exec(client: &mut Client, lines: &[&str]) -> String {
    pipeline(client, &[&["MULTI"], lines, &["EXEC"]].concat()).pop().unwrap()
}

fn words(count: usize, word: impl Fn(usize) -> String) -> String {
    (0..count).map(word).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_string_is_shared_with_other_protocols_and_a_collection_is_never_taken_for_one() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(pipeline(&mut client, &["SET count 5 EX 100", "RPUSH list 1"]), ["OK", "1"]);
    let mut store = cluster.store_in("redis-0", 1);
    assert_eq!(store.increment("count", 2).unwrap(), 7);
    assert_eq!(client.ask("GET count"), "\"7\"");
    assert!(matches!(client.run("TTL count"), Value::Integer(90..=100)));

    assert_eq!(store.get("list").unwrap_err().reason, Some(Reason::WRONG_KIND));
    assert_eq!(pipeline(&mut client, &["HSET hash f v", "SADD set m", "ZADD sorted 1 m"]), ["1"; 3]);
    assert_eq!(client.ask("XADD stream 1 f v"), "\"1-0\"");
    let kinds =
        [("hash", "hash"), ("list", "list"), ("set", "set"), ("sorted", "sorted set"), ("stream", "stream")];
    for (key, kind) in kinds {
        for error in [store.get(key).unwrap_err(), wait_until("a copy", || store.get_local(key).err())] {
            assert!(
                error.to_string().starts_with(&format!("not accepted: the key holds a Redis {kind};")),
                "{error}"
            );
        }
    }
    assert!(store.increment("list", 1).is_err() && store.append("list", "x").is_err());
    assert!(store.commit(Transaction::new().then(Op::get("list")).then(Op::put("other", "x"))).is_err());
    for line in ["GET list", "INCR list", "APPEND list x", "LLEN count"] {
        assert!(client.ask(line).starts_with("-WRONGTYPE"), "{line}");
    }
    assert_eq!(client.ask("LRANGE list 0 -1"), "[\"1\"]");
    store.put("list", "plain").unwrap();
    assert_eq!(client.ask("TYPE list"), "string");
}

#[test(story)]
fn exec_fails_after_every_change_of_a_watched_key_and_after_nothing_else() {
    let mut cluster = Cluster::new(3, 3);
    let [mut ann, mut bob, _] = <[Client; 3]>::try_from(clients(&mut cluster)).ok().unwrap();
    let cases: [(&str, &[&str], bool); 7] = [
        ("SET k v", &["SET k v"], true),
        ("SET k v", &["EXPIRE k 100", "PERSIST k"], true),
        ("DEL k", &["SET k v", "DEL k"], true),
        ("SET k v", &["FLUSHDB"], true),
        ("SET k v", &["SETNX k w", "GET k", "LPOP k", "MGET k other"], false),
        ("DEL k", &["DEL k", "LPOP k", "MSETNX taken 1 k 1"], false),
        ("DEL k", &["SET other 1"], false),
    ];
    // One key, a transaction, and a command that combines keys.
    for body in ["APPEND k x", "APPEND other x", "COPY taken other REPLACE"] {
        for (before, between, is_changed) in cases {
            pipeline(&mut ann, &["SET taken 1", before, "WATCH k"]);
            between.iter().for_each(|line| drop(bob.run(line)));
            assert_eq!(exec(&mut ann, &[body]) == "nil[]", is_changed, "{before}, {between:?}, {body}");
        }
    }
    pipeline(&mut ann, &["SET k v", "WATCH k"]);
    cluster.store_in("redis-0", 2).expire("k", Duration::from_secs(100)).unwrap();
    assert_eq!(exec(&mut ann, &["GET k"]), "nil[]", "a native EXPIRE keeps the version");
    assert!(ann.ask(&format!("WATCH k {}", "x".repeat(1025))).starts_with("-ERR"));
    assert_eq!(exec(&mut ann, &["SET k unguarded"]), "nil[]", "a WATCH that has failed guards nothing");
    assert_eq!(exec(&mut ann, &["SET k v"]), "[OK]");
}

#[test]
fn a_key_that_is_too_long_is_absent_and_cannot_be_created() {
    let mut cluster = Cluster::new(1, 1);
    let (mut client, long) = (Client::of(&mut cluster.nodes[0]), "x".repeat(1100));
    for database in ["default", "0"] {
        assert_eq!(pipeline(&mut client, &[&format!("SELECT {database}"), "SET short a"]), ["OK", "OK"]);
        let reads = ["GET #", "MGET short #", "EXISTS short #", "TTL #", "HGETALL #", "DEL #"];
        let replies = pipeline(&mut client, &reads.map(|line| line.replace('#', &long)));
        assert_eq!(replies, ["nil", r#"["a", nil]"#, "1", "-2", "[]", "0"], "in {database}");
        assert!(client.ask(&format!("SET {long} v")).starts_with("-ERR"));
    }
    assert_eq!(exec(&mut client, &[&format!("GET {long}"), "INCR n"]), "[nil, 1]");
    let mut eval = |text| client.call(&["EVAL", text, "1", &long]).unwrap().to_string();
    assert_eq!(
        eval("return {redis.call('exists', KEYS[1], KEYS[1] .. 'y'), redis.call('incr', 'n')}"),
        "[0, 2]"
    );
    assert!(eval("redis.call('incr', 'n') redis.call('set', KEYS[1], 1)").contains("1024"));
    for write in ["MSET n 9 # v", "RENAME n #", "HSET # f v"] {
        assert!(client.ask(&write.replace('#', &long)).contains("1024"), "{write}");
    }
    assert_eq!(client.ask("GET n"), "\"2\"");
}

#[test]
fn a_lifetime_in_a_transaction_starts_no_earlier_than_its_command() {
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    for _ in 0..3 {
        client.run("GET lock");
        wait_out(Duration::from_millis(30));
        let sent_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64;
        exec(&mut client, &["SET lock v PX 5000", "INCR count"]);
        assert!(client.run("PEXPIRETIME lock") >= Value::Integer(sent_ms + 5000));
    }
}

#[test]
fn a_busy_key_ends_at_its_time() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("SET count 1 PX 200"), "OK");
    let patience = Timer::start(PATIENCE);
    while client.ask("INCR count") != "1" {
        assert!(!patience.is_over(), "each INCR puts the end off");
    }
}

#[test]
fn no_node_answers_a_get_with_a_string_that_has_expired_or_become_a_list() {
    let mut cluster = Cluster::new(3, 3);
    let mut clients = clients(&mut cluster);
    let writes = ["SET brief v PX 300", "SET lasting v", "SET list v", "DEL list", "RPUSH list v"];
    assert_eq!(pipeline(&mut clients[0], &writes), ["OK", "OK", "OK", "1", "1"]);
    wait_until("the string's end", || (clients[0].ask("PTTL brief") == "-2").then_some(()));
    for client in &mut clients {
        let mut is_current = |mode: &str| {
            let replies = pipeline(client, &[mode, "GET brief", "GET lasting", "GET absent", "GET list"]);
            replies[..4] == ["OK", "nil", "\"v\"", "nil"] && replies[4].starts_with("-WRONGTYPE")
        };
        assert!(is_current("READWRITE"));
        wait_until("this node's copy", || is_current("READONLY").then_some(()));
    }
}

#[test]
fn commands_beyond_the_limits_work_or_say_why_not() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    keyspace(&cluster, "create redis-0 --strong --max-value-bytes 1MiB");
    let (largest, half) = ("x".repeat(1 << 20), "y".repeat(600_000));
    assert_eq!(
        pipeline(&mut client, &["SET  empty", "GET ", "KEYS *", "DEL "]),
        ["OK", "\"empty\"", "[\"\"]", "1"]
    );
    assert_eq!(client.ask(&format!("SET big {largest} NX EX 100")), "OK");
    assert_eq!(client.run("GETDEL big").text(), largest);
    assert!(client.ask(&format!("SET big {largest}x")).starts_with("-ERR value exceeds"));
    for line in [format!("SET {half} 1"), format!("MSET a 1 {half} 2")] {
        assert!(client.ask(&line).starts_with("-ERR the "), "{}", &line[..10]);
    }
    assert!(client.ask(&format!("MSET a 1 b {largest}x")).starts_with("-ERR"));
    assert_eq!(client.ask("EXISTS a b big"), "0");

    assert!(client.ask(&format!("MSET a {half} b {half}")).starts_with("-ERR the command is over the limit"));
    assert_eq!(pipeline(&mut client, &[format!("SET a {half}"), format!("SET b {half}")]), ["OK"; 2]);
    assert_eq!(
        client.run("MGET a b").items().iter().map(Value::text).collect::<Vec<_>>(),
        [&half[..], &half[..]]
    );
    assert!(
        exec(&mut client, &[&format!("SET c {half}"), &format!("SET d {half}")])
            .starts_with("-ERR too large")
    );

    let keys = words(300, |at| format!("k{at}"));
    assert_eq!(client.ask(&format!("MSET {}", words(300, |at| format!("k{at} {at}")))), "OK");
    let increments: Vec<String> = keys.split(' ').map(|key| format!("INCR {key}")).collect();
    let sums = exec(&mut client, &increments.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(sums, format!("{:?}", Vec::from_iter(1..=300)));
    assert_eq!(client.ask(&format!("DEL {keys} {}", words(10_000, |at| format!("absent{at}")))), "300");
}

#[test]
fn no_command_reaches_a_reserved_key() {
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask("RPUSH k v"), "1");
    let address = gtstore_values::runs::address(SectorId(0), 1, NodeId(1), 0);
    let lines = "GET @;SET @ v;INCR @;DEL @;MSET k v @ v;MGET k @;LPUSH @ v;RENAME k @;BLPOP @ 1;RPOPLPUSH k @;WATCH @";
    for line in lines.split(';') {
        let words: Vec<&[u8]> =
            line.split(' ').map(|word| if word == "@" { &address[..] } else { word.as_bytes() }).collect();
        let reply = client.call(&words).unwrap().to_string();
        assert_eq!(reply, format!("-ERR {}", Rejection::ReservedKey), "{line}");
    }
    assert_eq!(pipeline(&mut client, &["KEYS *", "LLEN k"]), ["[\"k\"]", "1"]);
}

#[test]
fn the_keys_of_a_transaction_share_its_limits() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    // Under keys this long strings stay flat. In pages, their zeros would take no room.
    let growing: Vec<_> = (0..40).map(|at| format!("SETRANGE {at:01010} 1000000 x")).collect();
    assert!(exec(&mut client, &growing.iter().map(String::as_str).collect::<Vec<_>>()).starts_with("-ERR"));
    assert_eq!(client.ask("DBSIZE"), "0");
}

#[test]
fn a_multi_is_discarded_as_a_whole_if_a_limit_refuses_one_command() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    keyspace(&cluster, "create redis-0 --strong --max-value-bytes 1MiB");
    let text = "t".repeat(600_000);
    let lines = [&format!("SET text {text}"), "RPUSH queue job", "ZADD due 1 job"];
    assert_eq!(pipeline(&mut client, &lines), ["OK", "1", "1"]);
    let append = format!("APPEND text {text}");
    for first in ["ZREM due job", "APPEND text small", "RENAME due gone"] {
        let reply = exec(&mut client, &[first, &append]);
        assert!(reply.starts_with("-ERR value exceeds") && reply.ends_with("was discarded"), "{reply}");
        assert_eq!(pipeline(&mut client, &["ZCARD due", "STRLEN text"]), ["1", "600000"]);
    }
    assert_eq!(client.ask("SADD set member"), "1");
    for last in ["SRANDMEMBER set -200000", &format!("SSCAN set 0 MATCH {}", "a".repeat(2000))] {
        assert!(exec(&mut client, &["ZREM due job", last]).ends_with("was discarded"));
    }
    // An error that Redis has too leaves the other commands applied, as it does there.
    assert!(exec(&mut client, &["ZREM due job", "INCR queue"]).starts_with("[1, -WRONGTYPE"));
}

#[test]
fn a_collection_beyond_a_values_size_works_in_transactions_and_is_renamed() {
    let mut cluster = Cluster::spread(5, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let jobs = words(100, |at| format!("{at:05000}"));
    assert_eq!(pipeline(&mut client, &vec![format!("RPUSH queue {jobs}"); 3]), ["100", "200", "300"]);
    // Some of these keys have the queue's owners, and some have others.
    for (at, key) in words(8, |at| format!("k{at}")).split(' ').enumerate() {
        assert_eq!(client.run(&format!("LMOVE queue {key} LEFT LEFT")).text(), format!("{at:05000}"));
        assert_eq!(exec(&mut client, &["RPUSH queue x", &format!("LLEN {key}")]), "[300, 1]");
        let there_and_back = [format!("RENAME queue {key}:all"), format!("RENAME {key}:all queue")];
        assert_eq!(pipeline(&mut client, &there_and_back), ["OK", "OK"]);
        let lines = ["EXPIRE queue 1000", &format!("RENAME {key} new{key}")];
        assert_eq!(exec(&mut client, &lines), "[1, OK]");
    }
    assert_eq!(client.run("LRANGE queue 0 -1").items().len(), 300);
    assert_eq!(pipeline(&mut client, &["DBSIZE", "DEL queue", "RPUSH queue y"]), ["9", "1", "1"]);
}

#[test]
fn a_refused_command_on_a_large_collection_gives_the_true_reason_and_removes_nothing() {
    let mut cluster =
        Cluster::with_node_args(5, 3, &["--redis-placement", "spread", "--redis-step-bytes", "0"]);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let jobs = words(9, |at| format!("{}{at}", "x".repeat(100_000)));
    assert_eq!(pipeline(&mut client, &vec![format!("RPUSH {{q}} {jobs}"); 10])[9], "90");
    assert!(client.ask("LPOP {q} 90").contains("would exceed the limit of a step"));
    for key in words(8, |at| format!("k{at}")).split(' ') {
        assert_eq!(client.ask(&format!("SET {key} text")), "OK");
        assert!(client.ask(&format!("LMOVE {{q}} {key} LEFT LEFT")).starts_with("-WRONGTYPE"));
    }
    // The loan of a pop is a write, and counts toward the limit of its step.
    assert!(client.ask("LMPOP 2 {q}none {q} LEFT COUNT 90").contains("would exceed the limit of a step"));
    assert_eq!(client.ask("LLEN {q}"), "90");
    keyspace(&cluster, "set redis-0 --lost-pops drop");
    cluster.await_table();
    // A command on several keys can run at the node that was asked, where a reply may be larger.
    assert_eq!(client.run("LMPOP 2 {q}none {q} LEFT COUNT 90").items()[1].items().len(), 90);
}

#[test(busy)]
fn commands_of_a_pipeline_do_not_fail_for_the_limits_of_a_batch() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    pipeline(
        &mut client,
        &["SETRANGE big 1000000 x".to_owned(), format!("SADD set {}", "a".repeat(100_000))],
    );
    let scan = format!("SSCAN set 0 MATCH b{}", "a".repeat(999));
    for heavy in ["GET big", &scan] {
        // Small replies widen the window, so that all the rest is one run.
        pipeline(&mut client, &vec!["GET none"; 300]);
        let replies = pipeline(&mut client, &[&[heavy; 70][..], &["RPUSH queue job", "LPOP queue"]].concat());
        assert_eq!(replies.iter().find(|reply| reply.starts_with('-')), None);
        assert_eq!(replies[71], "\"job\"");
    }
}

#[test]
fn a_read_of_many_keys_is_of_one_instant_although_one_value_is_far_longer_than_the_others() {
    let mut cluster = Cluster::new(3, 3);
    let [mut reader, mut writer, _] = <[Client; 3]>::try_from(clients(&mut cluster)).ok().unwrap();
    pipeline(&mut reader, &["SETRANGE long 200000 x", "MSET a 0 b 0"]);
    let read = format!("MGET a long {} b", words(200, |at| format!("absent{at}")));
    let stop = Stop::default();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            (1..)
                .take_while(|_| !stop.is_set())
                .for_each(|at| drop(writer.run(&format!("MSET a {at} b {at}"))));
        });
        let _stopping = stop.guard();
        for _ in 0..10 {
            let reply = reader.run(&read);
            let values = reply.items();
            assert_eq!((values[0].text(), values[1].text().len()), (values[202].text(), 200_001));
        }
    });
}

#[test]
fn a_pipeline_on_one_key_runs_in_order_whatever_its_replies_weigh() {
    let mut cluster = Cluster::new(3, 3);
    let mut client = Client::of(&mut cluster.nodes[0]);
    let element = |at: usize| format!("{at:03000}");
    let lines = (0..50).map(|at| format!("RPUSH list {}", element(at)));
    let pops = (0..50).flat_map(|_| ["LLEN list", "LPOP list"].map(String::from));
    let replies = pipeline(&mut client, &lines.chain(pops).collect::<Vec<_>>());
    let popped = (0..50).flat_map(|at| [(50 - at).to_string(), format!("{:?}", element(at))]);
    assert_eq!(replies, (1..=50).map(|length| length.to_string()).chain(popped).collect::<Vec<_>>());
    assert_eq!(pipeline(&mut client, &["RPUSH low a", "RPUSH high b"]), ["1", "1"]);
    assert_eq!(client.ask("BRPOP none high low 1"), "[\"high\", \"b\"]");
    assert_eq!(client.ask("BRPOP none high low 1"), "[\"low\", \"a\"]");
    let long = "x".repeat((1 << 20) - 20);
    pipeline(&mut client, &["RPUSH full a b".to_owned(), format!("RPUSH full {long}")]);
    assert_eq!(client.ask("BLMPOP 1 3 none none full LEFT COUNT 1"), "[\"full\", [\"a\"]]");
    pipeline(&mut client, &["RPUSH list a", "SET string v"]);
    assert!(client.ask("RPOPLPUSH list string").starts_with("-WRONGTYPE"));
    assert_eq!(client.ask("LLEN list"), "1");
}

#[test]
fn every_node_lists_every_key_once() {
    let mut cluster = Cluster::spread(4, 3);
    let mut clients = clients(&mut cluster);
    assert_eq!(pipeline(&mut clients[0], &["RANDOMKEY", "DBSIZE", "SCAN 0"]), ["nil", "0", "[\"0\", []]"]);
    for first in (0..1500).step_by(100) {
        assert_eq!(clients[0].ask(&format!("MSET {}", words(100, |at| format!("k{} v", first + at)))), "OK");
    }
    pipeline(&mut clients[1], &["DEL k0 k1", "SADD k1 member", "SET k2 v PX 1"]);
    wait_until("the end of a lifetime", || (clients[2].ask("DBSIZE") == "1498").then_some(()));
    let all: BTreeSet<String> = (1..1500).filter(|&at| at != 2).map(|at| format!("k{at}")).collect();
    assert_eq!(scan(&mut clients, "COUNT 50"), Vec::from_iter(all.clone()));
    assert_eq!(scan(&mut clients, "MATCH k? TYPE set COUNT 1000"), ["k1"]);
    assert_eq!(clients[3].run("KEYS k14??").items().len(), 100);
    assert!(all.contains(&clients[3].run("RANDOMKEY").text()));
    assert_eq!(clients[3].ask("SCAN 18446744073709551615"), "[\"0\", []]");
}

#[test]
fn a_pattern_that_takes_several_turns_finds_every_key() {
    let mut cluster = Cluster::new(1, 1);
    let mut client = Client::of(&mut cluster.nodes[0]);
    assert_eq!(client.ask(&format!("MSET {}", words(40, |at| format!("{at:01000} v")))), "OK");
    assert_eq!(client.run(&format!("KEYS {}*[02468]", "?".repeat(990))).items().len(), 20);
}

#[test]
fn an_eventual_keyspace_takes_plain_reads_and_writes_only() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Os);
    let mut client = Client::of(&mut cluster.nodes[0]);
    for keyspace in ["default", "carts"] {
        assert_eq!(client.ask(&format!("SELECT {keyspace}")), "OK");
        let lines =
            ["SET a 1", "SET a 2 EX 100", "MSET b 3 c 4", "MGET a b", "DEL b d", "KEYS [ab]", "WAIT 1 0"];
        assert_eq!(pipeline(&mut client, &lines), ["OK", "OK", "OK", "[\"2\", \"3\"]", "1", "[\"a\"]", "1"]);
        assert!(matches!(client.run("TTL a"), Value::Integer(90..=100)));
        assert_eq!(cluster.store_in(keyspace, 1).get("a").unwrap().values.len(), 1);
        for line in ["INCR a", "SET a 1 NX", "LPUSH l a", "WATCH a", "RENAME a b", "FLUSHDB"] {
            assert!(client.ask(line).contains("eventual"), "{line}");
        }
        assert!(exec(&mut client, &["SET a 3"]).contains("eventual"));
        assert_eq!(pipeline(&mut client, &["FLUSHALL", "GET a"]), ["OK", "\"2\""]);
    }
}

#[test]
fn a_group_read_of_streams_that_is_too_large_for_a_transaction_delivers_from_each() {
    let mut cluster = Cluster::spread(4, 3);
    let (mut client, streams) = (Client::of(&mut cluster.nodes[0]), ["a", "b", "c", "d", "e", "f"]);
    let entry = "x".repeat(300_000);
    for stream in streams {
        client.ask(&format!("XGROUP CREATE {stream} g 0 MKSTREAM"));
        client.ask(&format!("XADD {stream} 1 f {entry}"));
    }
    let read =
        format!("XREADGROUP GROUP g c NOACK STREAMS {}{}", streams.join(" "), " >".repeat(streams.len()));
    assert_eq!(client.ask(&read).matches(&entry).count(), streams.len());
    assert_eq!(client.ask(&read), "nil[]");
}
