//! `gtstore mirror` between two clusters.

use super::{contents, fill, start};
use crate::common::cluster::Cluster;
use crate::common::process::Process;
use crate::common::{PATIENCE, retry_until_applied, wait_until};
use crate::http::client::Http;
use crate::redis::bounds::keyspace;
use crate::redis::client::{Client, Value};
use gtstore::client::{Conflict, Durability};
use std::time::Duration;

pub fn mirror(source: &Cluster, target: &Cluster, args: &[&str]) -> Process {
    start(source, &[&["mirror", "--to", &target.manager.addr()], args].concat())
}

pub(super) fn await_equal(source: &Cluster, target: &Cluster, keyspace: &str) {
    let wanted = contents(&mut source.store_in(keyspace, 0));
    wait_until("equal keyspaces", || (contents(&mut target.store_in(keyspace, 0)) == wanted).then_some(()));
}

/// Deletes the strong keyspace `data`, and creates it again.
fn make_anew(cluster: &Cluster) {
    retry_until_applied("the deletion", || cluster.store().delete_keyspace("data"));
    cluster.create_strong("data", Durability::Os);
}

#[test(story)]
fn strings_expiries_and_collections_arrive_and_a_restarted_mirror_goes_on() {
    let (mut source, mut target) = (Cluster::new(3, 3), Cluster::new(1, 1));
    let mut redis = Client::of(&mut source.nodes[0]);
    let members: String = (0..5000).map(|at| format!(" {at} member{at}")).collect();
    for line in ["SET soon v EX 1000", "HSET hash a 1", "EXPIRE hash 1000", "RPUSH list a b", "SET string v"]
    {
        assert!(!redis.ask(line).starts_with('-'), "{line}");
    }
    assert_eq!(redis.ask(&format!("ZADD zset{members}")), "5000");
    let mut first = mirror(&source, &target, &["-k", "redis-0", "--metrics", "127.0.0.1:0"]);
    first.logged.after("caught up");
    let addr = first.logged.after("metrics at http://").replace("/metrics", "");
    wait_until("a lag", || (!Http::to(&addr).get("/metrics").text().contains("+Inf")).then_some(()));
    first.signal("TERM");
    first.wait();
    for line in [
        "HSET hash a 2",
        "HSETEX hash EX 500 FIELDS 1 brief 3",
        "SET list now-a-string",
        "DEL string",
        "SADD string x",
        "DEL soon",
        "ZREM zset member7",
    ] {
        assert!(!redis.ask(line).starts_with('-'), "{line}");
    }
    let second = mirror(&source, &target, &["-k", "redis-0"]);
    second.logged.after("caught up");
    assert_eq!(second.logged.with("copying all keys"), [""; 0]);
    assert_eq!(redis.ask(&format!("SET session {} EX 900", "s".repeat(9000))), "OK");
    assert_eq!(redis.ask("EXPIREAT session 4000000000"), "1");
    assert_eq!(redis.ask("SET late v PX 900000"), "OK");
    let mut copy = Client::of(&mut target.nodes[0]);
    wait_until("the last key", || (copy.ask("EXISTS late") == "1").then_some(()));
    wait_until("the renewal", || (copy.ask("EXPIRETIME session") == "4000000000").then_some(()));
    let reads = [
        "GET session",
        "HGETALL hash",
        "PEXPIRETIME hash",
        "HPEXPIRETIME hash FIELDS 2 a brief",
        "PEXPIRETIME late",
        "GET list",
        "SMEMBERS string",
        "EXISTS soon",
    ];
    for line in reads.into_iter().chain(["ZRANGE zset 0 -1 WITHSCORES"]) {
        assert_eq!(copy.ask(line), redis.ask(line), "{line}");
    }
}

#[test]
fn a_string_over_the_usual_limit_arrives() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    let create = ["keyspace", "create", "redis-0", "--strong", "--max-value-bytes", "16MiB"];
    assert!(start(&source, &create).wait().success());
    let mut redis = Client::of(&mut source.nodes[0]);
    wait_until("the raised limit", || (redis.ask("SETRANGE long 8999999 x") == "9000000").then_some(()));
    mirror(&source, &target, &["-k", "redis-0"]).logged.after("caught up");
    assert_eq!(Client::of(&mut target.nodes[0]).ask("STRLEN long"), "9000000");
}

#[test]
fn a_new_copy_drops_lost_pops_and_has_leased_reads_like_its_source() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    keyspace(&source, "create jobs --strong --lost-pops drop --reads leased");
    mirror(&source, &target, &["-k", "jobs"]).logged.after("caught up");
    assert!(keyspace(&target, "create jobs --strong").contains("drops lost pops, leased reads"));
}

#[test]
fn a_mirror_outlasts_streams_that_expire_or_are_made_anew_while_it_copies_them() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("redis-0", Durability::Os);
    let running = mirror(&source, &target, &["-k", "redis-0"]);
    running.logged.after("caught up");
    let mut redis = Client::of(&mut source.nodes[0]);
    let mut make = |key: &str, ids: [u32; 2], ttl_ms: u32| {
        let script = format!(
            "redis.call('DEL', KEYS[1]) for id = {}, {} do redis.call('XADD', KEYS[1], id, 'f', 'v') end \
             return redis.call('PEXPIRE', KEYS[1], {ttl_ms})",
            ids[0], ids[1]
        );
        assert_eq!(redis.call(&["EVAL", &script, "1", key]).unwrap(), Value::Integer(1));
    };
    for round in 1..=20 {
        make(&format!("brief{round}"), [1, 300], 3 * round);
        for _ in 0..10 {
            make("remade", [99, 99], 900_000);
            make("remade", [1, 2], 900_000);
        }
    }
    make("remade", [1, 3], 900_000);
    let mut copy = Client::of(&mut target.nodes[0]);
    wait_until("the last stream", || (copy.ask("XLEN remade") == "3").then_some(()));
}

#[test]
fn siblings_arrive_and_what_the_source_has_lost_is_deleted_only_on_request() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_keyspace("carts", Conflict::Siblings, Durability::Memory);
    let mut store = source.store_in("carts", 0);
    fill(&mut store, 0..500, "milk");
    fill(&mut store, 0..100, "eggs");
    let mut running = mirror(&source, &target, &["-k", "carts"]);
    running.logged.after("caught up");
    await_equal(&source, &target, "carts");
    target.nodes[0].kill();
    let context = store.get("key:1").unwrap().context;
    store.put_with("key:1", "settled", &context).and(store.delete("key:2")).unwrap();
    running.logged.after("the mirror waits");
    target.start_node(0);
    wait_until("the change", || {
        target.store_in("carts", 0).get("key:1").ok()?.value().filter(|it| *it == "settled").cloned()
    });
    await_equal(&source, &target, "carts");
    // A mirror that is still looking for strays would take the first few lost keys for deleted ones.
    wait_until("the end of the full copy", || (running.logged.with("caught up").len() > 1).then_some(()));
    source.nodes[0].kill();
    source.start_node(0);
    fill(&mut store, 490..510, "bread");
    assert_eq!(running.wait().code(), Some(6));
    running.logged.after("may have lost them. The copy is kept");
    assert_eq!(mirror(&source, &target, &["-k", "carts"]).wait().code(), Some(6), "a restart keeps it too");
    assert!(contents(&mut target.store_in("carts", 0)).len() >= 499);
    let _replacing = mirror(&source, &target, &["-k", "carts", "--replace"]);
    await_equal(&source, &target, "carts");
}

#[test]
fn keys_from_elsewhere_are_replaced_only_on_request_and_a_second_mirror_waits() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    fill(&mut source.store(), 0..10, "source");
    fill(&mut target.store(), 5..20, "target");
    for (mut refused, code, why) in
        [(mirror(&source, &target, &[]), 6, "--replace"), (mirror(&source, &source, &[]), 2, "--as")]
    {
        assert_eq!(refused.wait().code(), Some(code));
        refused.logged.after(why);
    }
    assert_eq!(contents(&mut target.store()).len(), 15);
    let mut first = mirror(&source, &target, &["--replace"]);
    await_equal(&source, &target, "");
    let mut second = mirror(&source, &target, &[]);
    second.logged.after("the lock is held");
    first.signal("TERM");
    first.wait();
    source.store().with_ttl(Duration::from_secs(1000)).put("key:0", "later").unwrap();
    await_equal(&source, &target, "");
    // A bar by hand stops the mirrors, and only a promotion lets clients write.
    target.store_in("mirrors", 0).put("default", "stopped").unwrap();
    let records = target.store_in("mirrors", 0);
    let lock = records.try_lock("default/lock", Duration::from_secs(10), PATIENCE).unwrap();
    lock.expect("the mirror lets go of its lock").release().unwrap();
    assert!(start(&target, &["mirror", "promote"]).wait().success());
    target.store().put("key:0", "after the switch").unwrap();
    source.store().put("key:0", "a straggler").unwrap();
    assert_eq!(second.wait().code(), Some(6));
    assert_eq!(target.store().get("key:0").unwrap().value().unwrap(), &b"after the switch"[..]);
    assert_eq!(mirror(&source, &target, &["--replace"]).wait().code(), Some(6));
}

#[test]
fn a_copy_that_is_made_anew_is_filled_again_and_a_source_that_is_does_not_empty_it() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("data", Durability::Os);
    fill(&mut source.store_in("data", 0), 0..10, "value");
    let mut running = mirror(&source, &target, &["-k", "data"]);
    running.logged.after("caught up");
    running.signal("STOP");
    make_anew(&target);
    running.signal("CONT");
    await_equal(&source, &target, "data");
    make_anew(&source);
    assert!(!running.wait().success());
    assert_eq!(mirror(&source, &target, &["-k", "data"]).wait().code(), Some(6));
    assert_eq!(contents(&mut target.store_in("data", 0)).len(), 10);
}

#[test]
fn a_mirror_that_has_stood_by_does_not_use_its_replace_later() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("data", Durability::Os);
    fill(&mut source.store_in("data", 0), 0..10, "value");
    let mut first = mirror(&source, &target, &["-k", "data", "--replace"]);
    first.logged.after("caught up");
    let mut second = mirror(&source, &target, &["-k", "data", "--replace"]);
    second.logged.after("--replace no longer applies");
    second.signal("STOP");
    make_anew(&source);
    assert_eq!(first.wait().code(), Some(6));
    second.signal("CONT");
    assert_eq!(second.wait().code(), Some(6));
    assert_eq!(contents(&mut target.store_in("data", 0)).len(), 10);
}

#[test]
fn a_keyspace_that_evicts_is_refused_as_a_copy() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("data", Durability::Os);
    let create = ["keyspace", "create", "data", "--strong", "--max-bytes", "1MiB", "--when-full", "evict"];
    assert!(start(&target, &create).wait().success());
    let mut refused = mirror(&source, &target, &["-k", "data", "--replace"]);
    assert_eq!(refused.wait().code(), Some(6));
    refused.logged.after("'gtstore keyspace set data --max-bytes 0 --when-full refuse'");
    assert!(start(&target, &["keyspace", "set", "data", "--max-bytes", "0"]).wait().success());
    mirror(&source, &target, &["-k", "data"]).logged.after("caught up");
}

#[test]
fn a_keyspace_that_takes_the_name_of_the_copy_keeps_its_keys() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("data", Durability::Os);
    let mut running = mirror(&source, &target, &["-k", "data"]);
    running.logged.after("caught up");
    running.signal("STOP");
    // These changes wait for the mirror.
    fill(&mut source.store_in("data", 0), 0..5, "changed");
    make_anew(&target);
    fill(&mut target.store_in("data", 0), 0..10, "restored");
    let restored = contents(&mut target.store_in("data", 0));
    running.signal("CONT");
    assert_eq!(running.wait().code(), Some(6));
    assert_eq!(contents(&mut target.store_in("data", 0)), restored);
}

#[test]
fn a_second_mirror_takes_over_from_one_that_is_paused() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    fill(&mut source.store(), 0..10, "value");
    let first = mirror(&source, &target, &[]);
    first.logged.after("caught up");
    first.signal("STOP");
    fill(&mut source.store(), 0..5, "for the first");
    let second = mirror(&source, &target, &[]);
    second.logged.after("caught up");
    fill(&mut source.store(), 0..5, "for the second");
    await_equal(&source, &target, "");
    first.signal("CONT");
    first.logged.after("the lock is held");
    assert_eq!(contents(&mut target.store()), contents(&mut source.store()));
}
