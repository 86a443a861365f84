//! A mirror's copy as a standby: large collections, flushes, rings, promotions and rights.

use super::mirror::{await_equal, mirror};
use super::{contents, fill, start};
use crate::common::cluster::Cluster;
use crate::common::process::Process;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::{retry_until_applied, wait_until};
use crate::http::http;
use crate::redis::client::Client;
use gtstore::client::{Durability, Op, Reason, Transaction};
use gtstore_protocol::ring::Level;
use serde_json::Value;
use std::process::Output;

fn promote(target: &Cluster, args: &[&str]) -> Output {
    let manager = target.manager.addr();
    gtstore(&[("GTSTORE_MANAGER", &manager)], &[&["mirror", "promote", "-o", "json"], args].concat(), "")
}

fn json(output: Output) -> Value {
    serde_json::from_str(&printed(output)).unwrap()
}

fn run_all(redis: &mut Client, lines: &[&str]) {
    for line in lines {
        let reply = redis.ask(line);
        assert!(!reply.starts_with('-'), "{line}: {reply}");
    }
}

fn is_read_only(reply: &str) -> bool {
    reply.starts_with("-READONLY") && reply.contains("gtstore mirror promote")
}

/// Fills a hash with fields of 100 bytes.
fn fill_hash(redis: &mut Client, key: &str, fields: usize) {
    for first in (0..fields).step_by(500) {
        let pairs: String = (first..first + 500).map(|at| format!(" field{at} {at:0100}")).collect();
        assert_eq!(redis.ask(&format!("HSET {key}{pairs}")), "500");
    }
}

/// The bytes that a process has written, to its sockets above all.
fn bytes_written(process: &Process) -> u64 {
    let io = std::fs::read_to_string(format!("/proc/{}/io", process.pid())).unwrap();
    io.lines().find_map(|line| line.strip_prefix("wchar: ")?.parse().ok()).unwrap()
}

#[test]
fn a_copy_refuses_writes_on_every_port_until_it_is_promoted() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(3, 3));
    run_all(&mut Client::of(&mut source.nodes[0]), &["SET string v", "RPUSH list a b"]);
    source.store().put("string", "v").unwrap();
    let mirrors = ["redis-0", "default"].map(|name| mirror(&source, &target, &["-k", name]));
    for (name, running) in ["redis-0", "default"].into_iter().zip(&mirrors) {
        running.logged.after("caught up");
        let mut store = target.store_in(name, 0);
        assert_eq!(store.put("own", "v").unwrap_err().reason, Some(Reason::READ_ONLY), "{name}");
        assert_eq!(store.delete("string").unwrap_err().reason, Some(Reason::READ_ONLY), "{name}");
        let path = format!("/v1/kv/own?keyspace={name}");
        assert_eq!(http(&mut target.nodes[1]).ask("PUT", &path, "", b"v").json()["code"], "read_only");
    }
    let transaction = Transaction::new().then(Op::put("own", "v"));
    assert_eq!(
        target.store_in("redis-0", 0).commit(transaction).unwrap_err().reason,
        Some(Reason::READ_ONLY)
    );
    for node in &mut target.nodes {
        let mut copy = Client::of(node);
        for line in [
            "SET own v",
            "MSET a 1 b 2",
            "LPOP list",
            "BLPOP list 0",
            "EXPIRE string 1",
            "FLUSHDB",
            "FLUSHALL",
        ] {
            let reply = copy.ask(line);
            assert!(is_read_only(&reply), "{line}: {reply}");
        }
        run_all(&mut copy, &["MULTI", "INCR count", "GET string"]);
        let reply = copy.ask("EXEC");
        assert!(is_read_only(&reply), "{reply}");
        let reply = copy.ask("EVAL return(redis.call('del',KEYS[1])) 1 string");
        assert!(is_read_only(&reply), "{reply}");
        run_all(&mut copy, &["SCRIPT LOAD return(1)", "WATCH list", "MULTI", "GET string", "EXEC", "SCAN 0"]);
        assert_eq!(copy.ask("EVAL_RO return(redis.call('llen',KEYS[1])) 1 list"), "2");
        assert_eq!(copy.ask("DBSIZE"), "2");
    }
    json(promote(&target, &["-k", "redis-0"]));
    run_all(&mut Client::of(&mut target.nodes[0]), &["SET own v", "FLUSHDB"]);
    assert!(target.store().put("own", "v").is_err(), "the other copy is not promoted");
}

#[test]
fn a_promotion_without_a_manager_fails_and_is_completed_by_its_repeat() {
    let (source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    let mut running = mirror(&source, &target, &[]);
    running.logged.after("caught up");
    let node = target.nodes[0].addr();
    target.manager.kill();
    let said = complaint(gtstore(&[("GTSTORE_MANAGER", &node)], &["mirror", "promote"], ""));
    assert!(said.contains("may still refuse writes"), "{said}");
    assert_eq!(running.wait().code(), Some(6));
    target.manager.start(None);
    assert_eq!(json(promote(&target, &[]))["already_promoted"], true);
    wait_until("a write", || target.store().put("own", "v").ok());
}

#[test]
fn a_copy_whose_mirror_and_record_are_gone_is_promoted_by_force() {
    let (source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    mirror(&source, &target, &[]).logged.after("caught up");
    retry_until_applied("the deletion", || target.store().delete_keyspace("mirrors"));
    assert_eq!(target.store().put("own", "v").unwrap_err().reason, Some(Reason::READ_ONLY));
    json(promote(&target, &["--force"]));
    target.store().put("own", "v").unwrap();
}

#[test]
fn a_large_collection_is_never_short_and_its_changes_cost_little() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    let mut redis = Client::of(&mut source.nodes[0]);
    fill_hash(&mut redis, "users", 10_000);
    let first = mirror(&source, &target, &["-k", "redis-0"]);
    first.logged.after("caught up");
    let mut copy = Client::of(&mut target.nodes[0]);
    let mut add_field = |count: usize| {
        assert_eq!(redis.ask(&format!("HSET users new{count} v")), "1");
        wait_until("the new field", || {
            let length: usize = copy.ask("HLEN users").parse().unwrap();
            assert!(length >= 10_000 + count - 1, "the copy has {length} fields");
            (length == 10_000 + count).then_some(())
        });
    };
    let before = bytes_written(&first);
    assert!(before > 1_000_000, "the first copy has sent {before} bytes");
    (1..=5).for_each(&mut add_field);
    let sent = bytes_written(&first) - before;
    assert!(sent < 5 * (64 << 10), "five fields have cost {sent} bytes");
    // Another process has no cursor, and compares the pages.
    first.signal("TERM");
    let second = mirror(&source, &target, &["-k", "redis-0"]);
    add_field(6);
    assert!(
        bytes_written(&second) < before / 4,
        "the second mirror has sent {} bytes",
        bytes_written(&second)
    );
}

#[test]
fn a_promotion_has_every_kind_of_value_and_ends_the_mirror() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    let mut redis = Client::of(&mut source.nodes[0]);
    fill_hash(&mut redis, "hash", 1000);
    assert_eq!(promote(&target, &[]).status.code(), Some(3));
    let mut running = mirror(&source, &target, &["-k", "redis-0"]);
    running.logged.after("caught up");
    for at in 1..=150 {
        let member = format!("member{at:020}");
        run_all(&mut redis, &[&format!("XADD stream {at} field {member}"), &format!("RPUSH list {member}")]);
        run_all(&mut redis, &[&format!("SADD set {member}"), &format!("ZADD zset {at} {member}")]);
    }
    run_all(
        &mut redis,
        &[
            "HEXPIRE hash 1000 FIELDS 1 field7",
            "XGROUP CREATE stream group 0",
            "XREADGROUP GROUP group ann COUNT 100 STREAMS stream >",
            "XACK stream group 5",
            "XDEL stream 6",
            "LPOP list 50",
        ],
    );
    let promoted = json(promote(&target, &["-k", "redis-0"]));
    assert_eq!((&promoted["caught_up"], &promoted["already_promoted"]), (&true.into(), &false.into()));
    assert_eq!(running.wait().code(), Some(6));
    let mut copy = Client::of(&mut target.nodes[0]);
    for line in [
        "HGETALL hash",
        "HPEXPIRETIME hash FIELDS 2 field7 field8",
        "LRANGE list 0 -1",
        "SMEMBERS set",
        "ZRANGE zset 0 -1 WITHSCORES",
        "XINFO STREAM stream FULL COUNT 0",
        "XREADGROUP GROUP group ann COUNT 1 STREAMS stream >",
        "HSET hash field1 later",
    ] {
        assert_eq!(copy.ask(line), redis.ask(line), "{line}");
    }
    let again = json(promote(&target, &["-k", "redis-0"]));
    assert_eq!(
        (&again["complete_until"], &again["already_promoted"]),
        (&promoted["complete_until"], &true.into())
    );
}

#[test]
fn a_copy_is_promoted_after_the_death_of_its_source_but_not_before_it_was_complete() {
    let (mut source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    fill(&mut source.store(), 0..10, "value");
    let (wanted, running) = (contents(&mut source.store()), mirror(&source, &target, &[]));
    running.logged.after("caught up");
    source.kill_all();
    let promoted = json(promote(&target, &[]));
    assert!(promoted["complete_until"].is_string() && promoted["caught_up"] == false, "{promoted}");
    assert_eq!(contents(&mut target.store()), wanted);

    target.store_in("mirrors", 0).put("default", r#"{"source":"0/0","copy":0}"#).unwrap();
    let refused = promote(&target, &[]);
    assert_eq!(refused.status.code(), Some(6));
    assert!(complaint(refused).contains("--force"));
    assert!(json(promote(&target, &["--force"]))["complete_until"].is_null());
}

#[test]
fn a_promoted_copy_has_the_copies_of_its_cluster_also_if_it_was_made_with_fewer() {
    let (source, mut target) = (Cluster::new(1, 1), Cluster::new(3, 3));
    let at_target =
        |args: &[&str]| printed(gtstore(&[("GTSTORE_MANAGER", &target.manager.addr())], args, ""));
    at_target(&["keyspace", "create", "old", "--strong", "--n", "1"]);
    target.settle();
    let is_advised = |said: String| said.contains("run 'gtstore keyspace set old --n 3'");
    let health = || gtstore(&[("GTSTORE_MANAGER", &target.manager.addr())], &["health"], "").stdout;
    wait_until("advice of health", || is_advised(String::from_utf8(health()).unwrap()).then_some(()));
    source.create_strong("data", Durability::Os);
    fill(&mut source.store_in("data", 0), 0..10, "value");
    for (name, words) in [("new", "gets the target's number of copies, 3"), ("old", "has only 1 copy")] {
        let running = mirror(&source, &target, &["-k", "data", "--as", name]);
        running.logged.after(words);
        running.logged.after("caught up");
        let promoted = promote(&target, &["-k", name]);
        let said = String::from_utf8_lossy(&promoted.stderr).into_owned();
        assert_eq!(said.contains("has 3 copies now"), name == "old", "{said}");
        assert_eq!(json(promoted)["caught_up"], true);
        target.await_replicas(name, 10);
    }

    // A promotion is needed most when nodes are down, and copies cannot be added then.
    at_target(&["keyspace", "create", "late", "--n", "2"]);
    let running = mirror(&source, &target, &["--as", "late"]);
    running.logged.after("caught up");
    drop(running);
    target.nodes[2].kill();
    let promoted = promote(&target, &["-k", "late", "--force"]);
    let said = String::from_utf8_lossy(&promoted.stderr);
    assert!(promoted.status.success() && said.contains("'gtstore keyspace set late --n 3'"), "{said}");
}

#[test]
fn a_promotion_does_not_wait_for_a_strong_source_that_has_died_at_rest() {
    let (mut source, target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("data", Durability::Os);
    fill(&mut source.store_in("data", 0), 0..10, "value");
    let running = mirror(&source, &target, &["-k", "data"]);
    running.logged.after("caught up");
    source.kill_all();
    assert_eq!(json(promote(&target, &["-k", "data", "--wait", "25s"]))["caught_up"], false);
}

#[test]
fn below_level_thirteen_a_large_flush_of_the_copy_is_undone() {
    let (source, mut target) = (Cluster::new(1, 1), Cluster::at_level(Level::TWELVE, 1, 1));
    source.create_strong("redis-0", Durability::Os);
    fill(&mut source.store_in("redis-0", 0), 0..10, "value");
    let mut running = mirror(&source, &target, &["-k", "redis-0"]);
    running.logged.after("caught up");
    running.signal("STOP");
    fill(&mut target.store_in("redis-0", 0), 10..12_000, "foreign");
    run_all(&mut Client::of(&mut target.nodes[0]), &["FLUSHDB", "SET after 1"]);
    running.signal("CONT");
    await_equal(&source, &target, "redis-0");
    assert!(running.runs());
}

#[test]
fn a_mirror_follows_a_flush() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    source.create_strong("redis-0", Durability::Os);
    fill(&mut source.store_in("redis-0", 0), 0..10, "old");
    let mut running = mirror(&source, &target, &["-k", "redis-0"]);
    running.logged.after("caught up");
    // The keys that make the flush a large one need not be copied.
    running.signal("STOP");
    let id_of = |cluster: &Cluster| {
        cluster.store().keyspaces().unwrap().into_iter().find(|it| it.name == "redis-0").unwrap().id
    };
    let id = id_of(&source);
    let mut redis = Client::of(&mut source.nodes[0]);
    // A node that has not heard the manager lately deletes the keys one by one instead.
    wait_until("a flush that replaces the keyspace", || {
        fill(&mut source.store_in("redis-0", 0), 10..12_000, "old");
        run_all(&mut redis, &["FLUSHDB"]);
        (id_of(&source) != id).then_some(())
    });
    run_all(&mut redis, &["SET after 1"]);
    running.signal("CONT");
    await_equal(&source, &target, "redis-0");
    assert!(running.runs());
    assert_eq!(Client::of(&mut target.nodes[0]).ask("DBSIZE"), "1");
}

#[test]
fn a_mirror_that_would_close_a_ring_is_refused_until_its_source_is_promoted() {
    let cluster = Cluster::new(1, 1);
    cluster.create_strong("a", Durability::Os);
    let between = |from, to| mirror(&cluster, &cluster, &["-k", from, "--as", to, "--replace"]);
    let mut first = between("a", "b");
    first.logged.after("caught up");
    let second = between("b", "c");
    second.logged.after("caught up");
    let mut closing = between("c", "a");
    assert_eq!(closing.wait().code(), Some(6));
    closing.logged.after("its own source");
    assert!(first.runs());
    json(promote(&cluster, &["-k", "c"]));
    between("c", "a").logged.after("caught up");
}

#[test]
fn what_others_do_to_the_copy_is_undone_until_the_upgrade_is_finished_and_then_refused() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::at_level(Level::TWELVE, 1, 1));
    let mut redis = Client::of(&mut source.nodes[0]);
    fill_hash(&mut redis, "hash", 500);
    run_all(&mut redis, &["SET string v"]);
    let mut first = mirror(&source, &target, &["-k", "redis-0"]);
    first.logged.after("caught up");
    let mut copy = Client::of(&mut target.nodes[0]);
    run_all(&mut copy, &["DEL string"]);
    first.logged.after("somebody else has changed \"string\"");
    assert_eq!(copy.ask("GET string"), redis.ask("GET string"));
    first.signal("TERM");
    first.wait();
    run_all(&mut copy, &["HSET hash field1 forged", "SET stray v"]);
    let second = mirror(&source, &target, &["-k", "redis-0"]);
    second.logged.after("somebody else has changed");
    wait_until("the stray's deletion", || (copy.ask("EXISTS stray") == "0").then_some(()));
    wait_until("the hash's repair", || (copy.ask("HGETALL hash") == redis.ask("HGETALL hash")).then_some(()));
    assert!(start(&target, &["cluster", "upgrade", "--finish"]).wait().success());
    wait_until("a refusal", || is_read_only(&copy.ask("DEL absent")).then_some(()));
}

#[test]
fn keys_that_have_expired_in_the_copy_return_if_the_source_has_prolonged_them() {
    let (mut source, mut target) = (Cluster::new(1, 1), Cluster::new(1, 1));
    let mut redis = Client::of(&mut source.nodes[0]);
    fill_hash(&mut redis, "hash", 500);
    let running = mirror(&source, &target, &["-k", "redis-0"]);
    running.logged.after("caught up");
    let mut copy = Client::of(&mut target.nodes[0]);
    run_all(&mut redis, &["EXPIRE hash 5"]);
    wait_until("the TTL", || (copy.ask("TTL hash") != "-1").then_some(()));
    running.signal("STOP");
    assert_eq!(redis.ask("EXPIRE hash 1000"), "1");
    wait_until("the expiry", || (copy.ask("EXISTS hash") == "0").then_some(()));
    running.signal("CONT");
    wait_until("the hash", || (copy.ask("HLEN hash") == "500").then_some(()));
    assert_eq!(running.logged.with("somebody else"), [""; 0]);
}

#[test]
fn below_level_eleven_a_collection_is_replaced_in_one_step_or_the_upgrade_is_named() {
    let (mut source, mut target) = (Cluster::at_old_level(1, 1), Cluster::at_old_level(1, 1));
    let mut redis = Client::of(&mut source.nodes[0]);
    fill_hash(&mut redis, "hash", 1000);
    let running = mirror(&source, &target, &["-k", "redis-0"]);
    running.logged.after("the target is below level 11");
    running.logged.after("caught up");
    let mut copy = Client::of(&mut target.nodes[0]);
    assert_eq!(copy.ask("HGETALL hash"), redis.ask("HGETALL hash"));
    running.signal("STOP");
    for at in 0..6 {
        redis.call(&["HSET", "hash", &format!("long{at}"), &"x".repeat(900_000)]).unwrap();
    }
    run_all(&mut redis, &["SET other v"]);
    running.signal("CONT");
    running.logged.after("the target must be at level 11");
    wait_until("the other key", || (copy.ask("EXISTS other") == "1").then_some(()));
    assert_eq!(copy.ask("HLEN hash"), "1000");
}

#[test]
fn the_rights_of_the_manual_are_enough_to_mirror_and_to_promote() {
    let (source, target) = (Cluster::secure(1, 1), Cluster::secure(1, 1));
    source.create_strong("carts", Durability::Os);
    fill(&mut source.store_in("carts", 0), 0..10, "value");
    source.ok(&["user", "add", "mirror", "--read", "carts/*,mirrors/carts", "--no-password"]);
    let own = "carts/*,mirrors/carts,mirrors/carts/lock";
    target.ok(&[
        "user",
        "add",
        "mirror",
        "--read",
        own,
        "--write",
        own,
        "--role",
        "keyspaces",
        "--no-password",
    ]);
    let records = "mirrors/carts,mirrors/carts/lock";
    target.ok(&["user", "add", "promoter", "--read", records, "--write", "mirrors/carts", "--no-password"]);
    let [here, there] = [&source, &target].map(|cluster| cluster.certify("user", "mirror"));
    let to = target.manager.addr();
    let mut running = start(
        &source,
        &["--tls", text(&here), "mirror", "-k", "carts", "--to", &to, "--to-tls", text(&there)],
    );
    running.logged.after("caught up");
    assert_eq!(target.store_in("carts", 0).put("own", "value").unwrap_err().reason, Some(Reason::READ_ONLY));
    await_equal(&source, &target, "carts");
    let promoter = target.certify("user", "promoter");
    let said = printed(target.run_as(&promoter, &["mirror", "promote", "-k", "carts"], ""));
    assert!(said.contains("carts is promoted") && said.contains("after this command began"), "{said}");
    assert_eq!(running.wait().code(), Some(6));
    target.store_in("carts", 0).put("own", "value").unwrap();
}
