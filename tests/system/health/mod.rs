//! What the operator of a cluster in trouble is told: `health`, `status` and `hints` against real
//! processes.

mod causes;
mod databases;
mod effects;
mod losses;
mod machines;
mod members;
mod restarts;

use crate::common::client::Client;
use crate::common::cluster::{Cluster, status_of};
use crate::common::process::Server;
use crate::common::wait_until;
use crate::http::http;
use gtstore::client::{Op, Store, StoreOptions, Transaction, TransactionCall};
use gtstore_protocol::ring::{Conflict, Durability};
use serde_json::{Value, json};
use std::process::{Command, Output};

/// Runs `gtstore` against a cluster, by way of its manager.
fn gtstore(cluster: &Cluster, args: &[&str]) -> Output {
    gtstore_at(&cluster.manager.addr(), args)
}

/// The same, by way of the server at this address.
fn gtstore_at(addr: &str, args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_gtstore")).args(args).env("GTSTORE_MANAGER", addr).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The number of the node that listens where this one does.
fn id_of(cluster: &Cluster, at: usize) -> u32 {
    status_of(&cluster.nodes[at].addr()).unwrap().observer.0
}

/// Splits the nodes into these groups of ids. No groups heal the partition.
fn partition(cluster: &mut Cluster, groups: Value) {
    let body = json!({ "partition": groups }).to_string();
    assert_eq!(http(&mut cluster.nodes[0]).ask("PUT", "/v1/cluster/faults", "", body.as_bytes()).status, 200);
}

/// The findings of `health`, once there is one of each of these kinds.
fn findings(cluster: &Cluster, kinds: &[&str]) -> Vec<Value> {
    wait_until(&format!("findings of the kinds {kinds:?}"), || {
        let output = gtstore(cluster, &["health", "-o", "json"]);
        let said: Value = serde_json::from_slice(&output.stdout).ok()?;
        let findings = said["findings"].as_array()?.clone();
        assert_eq!(output.status.code(), Some(if findings.is_empty() { 0 } else { 7 }));
        let has = |kind: &&str| findings.iter().any(|finding| finding["kind"] == **kind);
        kinds.iter().all(has).then_some(findings)
    })
}

fn of_kind<'a>(findings: &'a [Value], kind: &str) -> &'a Value {
    findings.iter().find(|finding| finding["kind"] == kind).unwrap()
}

#[test]
fn a_node_whose_directory_was_lost_stays_down_though_another_has_its_address() {
    let mut cluster = Cluster::new(3, 3);
    // A write to this keyspace may be only in the lost directory, so the new node waits for an operator.
    assert!(gtstore(&cluster, &["keyspace", "create", "hasty", "--w", "1"]).status.success());
    let lost = id_of(&cluster, 1);
    cluster.nodes[1].kill();
    std::fs::remove_dir_all(&cluster.nodes[1].dir).unwrap();
    cluster.start_node(1);
    wait_until("a new member in its place", || {
        let observer = status_of(&cluster.nodes[1].addr())?.observer.0;
        (observer != 0 && observer != lost).then_some(())
    });

    let found = wait_until("the new member hears the others", || {
        let found = findings(&cluster, &["node", "short"]);
        (found.iter().filter(|finding| finding["kind"] == "node").count() == 1).then_some(found)
    });
    assert_eq!(of_kind(&found, "node")["node"], lost);
    let said = of_kind(&found, "node")["text"].as_str().unwrap();
    assert!(said.contains("is at its address now"), "{said}");
    let instead = format!("node {} answers at its address", id_of(&cluster, 1));
    let output = gtstore(&cluster, &["hints"]);
    assert!(text(&output.stderr).contains(&instead), "{}", text(&output.stderr));
    // What is asked of the new one is not counted for the old one as well.
    let heat = gtstore(&cluster, &["ring", "--heat", "-o", "json"]);
    let heat: Value = serde_json::from_slice(&heat.stdout).unwrap();
    assert_eq!(heat["silent"], serde_json::json!([lost]));
    let output = gtstore(&cluster, &["dump", "--node", &lost.to_string()]);
    assert_eq!((output.status.code(), text(&output.stdout).as_str()), (Some(4), ""));
    assert!(text(&output.stderr).contains(&instead), "{}", text(&output.stderr));
}

#[test]
fn a_manager_that_does_not_answer_is_reported_when_only_a_node_is_named() {
    let mut cluster = Cluster::new(3, 3);
    let node = cluster.nodes[0].addr();
    let health = || {
        let output = gtstore_at(&node, &["health", "-o", "plain"]);
        (output.status.code(), text(&output.stdout).split('\t').next().unwrap().to_owned())
    };
    wait_until("all to be well", || (health() == (Some(0), String::new())).then_some(()));
    let missed = (Some(7), "manager".to_owned());
    cluster.manager.process().signal("STOP");
    assert_eq!(health(), missed, "it stands still");
    cluster.manager.process().signal("CONT");
    wait_until("all to be well again", || (health() == (Some(0), String::new())).then_some(()));
    cluster.manager.kill();
    assert_eq!(health(), missed, "it is gone");
}

#[test]
fn a_manager_with_an_empty_directory_keeps_nobody_from_the_nodes_named_beside_it() {
    let cluster = Cluster::new(3, 3);
    let dir = tempfile::tempdir().unwrap();
    let mut stray = Server::manager(dir.path(), &[]);
    stray.start(None);
    let addrs = format!("{},{}", stray.addr(), cluster.nodes[0].addr());
    assert_eq!(gtstore_at(&addrs, &["put", "key", "value"]).status.code(), Some(0));
    assert_eq!(text(&gtstore_at(&addrs, &["get", "key"]).stdout), "value\n");
    let status = text(&gtstore_at(&addrs, &["status", "--wide"]).stdout);
    assert!(status.contains("as node 1 sees it") || status.contains("3 copies"), "{status}");
    // What needs the manager says whom it has met there.
    let output = gtstore_at(&addrs, &["cluster", "plan"]);
    let why = text(&output.stderr);
    assert!(output.status.code() == Some(4) && why.contains("this is cluster"), "{why}");
}

#[test]
fn a_node_that_refuses_puts_for_want_of_room_is_named_and_explains_its_hints() {
    let mut cluster = Cluster::new(0, 3);
    // More than any disk has.
    for args in [&[][..], &[], &["--disk-reserve-bytes", "900000GiB"]] {
        cluster.add_node(args);
    }
    cluster.settle();
    let full = id_of(&cluster, 2);
    let found = findings(&cluster, &["disk"]);
    assert_eq!(of_kind(&found, "disk")["node"], full);
    assert!(of_kind(&found, "disk")["advice"].as_str().unwrap().contains("free some space"));

    assert_eq!(gtstore(&cluster, &["put", "key", "value"]).status.code(), Some(0));
    let found = findings(&cluster, &["disk", "hints"]);
    assert_eq!(of_kind(&found, "hints")["node"], full);
    assert!(of_kind(&found, "hints")["advice"].as_str().unwrap().ends_with("once it has room."));
    let status = text(&gtstore(&cluster, &["status", "--wide"]).stdout);
    assert!(status.contains("Disk\n") && status.contains(&format!("node {full} refuses writes")), "{status}");
    let rows = text(&gtstore(&cluster, &["status", "-o", "plain"]).stdout);
    assert_eq!(rows.lines().filter(|row| row.contains("\tlow\t")).count(), 1, "{rows}");
    assert_eq!(rows.lines().filter(|row| row.contains("\tok\t")).count(), 2, "{rows}");
}

#[test]
fn a_rolling_restart_that_waits_for_health_keeps_what_is_in_memory_alone() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_keyspace("cache", Conflict::Lww, Durability::Memory);
    let keys = || (0..3000).map(|key| format!("key{key}"));
    let put = cluster.store_in("cache", 0).put_many(keys().map(|key| (key, "v")));
    assert!(put.iter().all(Result::is_ok));
    for node in 0..3 {
        cluster.nodes[node].kill();
        cluster.start_node(node);
        wait_until("all to be well", || {
            (gtstore(&cluster, &["health"]).status.code() == Some(0)).then_some(())
        });
    }
    let read = cluster.store_in("cache", 1).get_many(keys());
    let lost = read.into_iter().filter(|entry| entry.as_ref().is_ok_and(|entry| entry.value().is_none()));
    assert_eq!(lost.count(), 0);
}

#[test]
fn a_transaction_that_was_just_prepared_is_told_and_all_is_well() {
    let cluster = Cluster::new(3, 3);
    cluster.create_strong("accounts", Durability::Sync);
    let prepare = TransactionCall::Prepare(Transaction::new().then(Op::put("ann", "1")));
    let answer = cluster.store().call(prepare.call("accounts").unwrap()).unwrap();
    let id = answer.transaction().unwrap().results().unwrap().id;
    let report = wait_until("a well cluster", || {
        let output = gtstore(&cluster, &["health"]);
        Some(text(&output.stdout)).filter(|report| output.status.success() && report.contains("Waiting"))
    });
    for part in ["; 1 transaction is prepared.", &format!("{id}, prepared "), "keys: \"ann\" in accounts"] {
        assert!(report.contains(part), "{report}");
    }
}

#[test]
fn keys_that_wait_for_an_absent_member_are_told_and_none_comes_back_with_it() {
    let mut cluster = Cluster::with_node_args(3, 3, &["--reap-after", "1"]);
    let (first, away) = (id_of(&cluster, 0), id_of(&cluster, 2));
    Client::of(&cluster.nodes[2].addr()).put("its own", "value");
    Client::of(&cluster.nodes[0].addr()).put("another's", "value");
    let held =
        |cluster: &Cluster, node: u32| text(&gtstore(cluster, &["dump", "--node", &node.to_string()]).stdout);
    wait_until("its copy", || held(&cluster, away).contains("another's").then_some(()));
    cluster.nodes[2].kill();
    let mut store = cluster.store_from(0);
    wait_until("a delete", || store.delete("its own").ok());
    let expire = || gtstore(&cluster, &["put", "another's", "brief", "--ttl", "1s"]).status.success();
    wait_until("a value that expires", || expire().then_some(()));
    wait_until("its reaping", || (!held(&cluster, first).contains("another's")).then_some(()));
    let stays = format!("1 deleted or expired key waits for node {away}; reaping of the others goes on");
    wait_until("the other key to be reaped", || {
        (of_kind(&findings(&cluster, &["unreaped"]), "unreaped")["text"] == *stays).then_some(())
    });
    assert!(text(&gtstore(&cluster, &["health", "--details"]).stdout).contains("key waits for node"));

    cluster.start_node(2);
    let members =
        [0, 1, 2].map(|at| wait_until("a status", || status_of(&cluster.nodes[at].addr())).observer.0);
    wait_until("both keys to be gone everywhere", || {
        let is_gone =
            |&node: &u32| ["its own", "another's"].iter().all(|key| !held(&cluster, node).contains(key));
        members.iter().all(is_gone).then_some(())
    });
}

#[test]
fn health_warns_of_a_tight_disk_before_puts_are_refused() {
    let cluster = Cluster::with_node_args(1, 1, &["--disk-quota-bytes", "64MiB"]);
    let mut store = cluster.store();
    (0..36).for_each(|number| drop(store.put(format!("key{number}"), vec![number; 1 << 20]).unwrap()));
    let found = findings(&cluster, &["disk_low"]);
    assert!(
        found[0]["text"].as_str().unwrap().ends_with("is free, and the reserve is 16.0 MiB"),
        "{found:?}"
    );
}

#[test]
fn a_cache_that_fills_its_disk_is_healthy() {
    let cluster = Cluster::with_node_args(1, 1, &["--disk-quota-bytes", "96MiB"]);
    let create = ["keyspace", "create", "cache", "--strong", "--durability", "os", "--when-full", "evict"];
    assert!(gtstore(&cluster, &create).status.success());
    let options = StoreOptions { keyspace: "cache".to_owned(), ..cluster.store().options().clone() };
    let mut store = Store::open(options).unwrap();
    for round in 0..40 {
        (0..16)
            .for_each(|number| drop(store.put(format!("{round}-{number}"), vec![round; 1 << 18]).unwrap()));
        let health = gtstore(&cluster, &["health"]);
        assert!(health.status.success(), "{}", text(&health.stdout));
    }
}
