//! A `sync` keyspace that has lost a majority's disks refuses its keys, until the command that `health` names is run.

use super::{gtstore, text};
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::http::{http, metric};
use crate::redis::client::Client;
use crate::watch::mirror::mirror;
use gtstore_protocol::ring::Durability;
use std::process::Command;

/// Three nodes with one key in the `sync` keyspace `bank`, and in the `os` keyspace `quick`. Every node has both.
fn bank() -> Cluster {
    let cluster = Cluster::of(3, 3, 4, &[]);
    for (name, durability) in [("bank", Durability::Sync), ("quick", Durability::Os)] {
        cluster.create_strong(name, durability);
        wait_until("a put", || cluster.store_in(name, 0).put("ann", "30").ok());
        cluster.await_replicas(name, 1);
    }
    cluster
}

/// Waits until `health` says that all keys are refused and every node knows it. Returns the command that it names.
fn remedy(cluster: &Cluster) -> Vec<String> {
    let words = wait_until("the finding", || {
        let said = text(&gtstore(cluster, &["health"]).stdout);
        let is_all = said.starts_with("Unavailable") && said.contains("100% of the keys in keyspace bank");
        let line = said.lines().find(|line| is_all && line.contains("accept-loss bank"))?;
        assert!(line.starts_with("Last resort: "), "{said}");
        Some(line.split_once("run 'gtstore ")?.1.split_once('\'')?.0.split(' ').map(str::to_owned).collect())
    });
    cluster.await_table();
    words
}

fn run(cluster: &Cluster, words: &[String]) -> std::process::Output {
    gtstore(cluster, &Vec::from_iter(words.iter().map(String::as_str)))
}

fn await_value(cluster: &Cluster, keyspace: &str) {
    let entry = wait_until("a get", || cluster.store_in(keyspace, 0).get("ann").ok());
    assert_eq!(entry.value().unwrap(), "30");
}

fn await_event(cluster: &mut Cluster, words: &str) {
    let has =
        |cluster: &mut Cluster| http(&mut cluster.manager).get("/v1/history/events").text().contains(words);
    wait_until(words, || has(cluster).then_some(()));
}

/// Waits until every node votes in all of its shards. A learner that restarts before its repair counts as another loss.
fn await_voters(cluster: &mut Cluster) {
    for node in &mut cluster.nodes {
        wait_until("the repair", || (metric(node, "gtstore_strong_learners") == 0.0).then_some(()));
    }
}

/// Takes snapshots of nodes 2 and 3, lets them run on, and then starts them from the snapshots.
fn restore_two(cluster: &mut Cluster) {
    let snapshot = |cluster: &Cluster, at| cluster.path(&format!("snapshot-{at}"));
    for at in [1, 2] {
        await_voters(cluster);
        cluster.nodes[at].stop();
        let copied =
            Command::new("cp").arg("-a").args([&cluster.nodes[at].dir, &snapshot(cluster, at)]).status();
        assert!(copied.unwrap().success());
        cluster.start_node(at);
        cluster.settle();
    }
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    for at in [1, 2] {
        std::fs::remove_dir_all(&cluster.nodes[at].dir).unwrap();
        std::fs::rename(snapshot(cluster, at), &cluster.nodes[at].dir).unwrap();
        cluster.start_node(at);
        cluster.nodes[at].process().logged.after("this data directory was put back to an earlier state");
        // Only node 1 can tell node 3 of its restore. Until then node 3 would vote, and could help to repair node 2.
        cluster.nodes[at].process().signal("STOP");
    }
    cluster.nodes[1..].iter_mut().for_each(|node| node.process().signal("CONT"));
}

#[test]
fn a_mirror_keeps_its_copy_when_the_source_loses_a_majority() {
    let (mut source, target) = (bank(), Cluster::new(1, 1));
    let mut running = mirror(&source, &target, &["-k", "bank"]);
    running.logged.after("caught up");
    restore_two(&mut source);
    assert!(run(&source, &remedy(&source)).status.success());
    assert_eq!(running.wait().code(), Some(6));
    running.logged.after("has lost a majority of its replicas");
    assert_eq!(mirror(&source, &target, &["-k", "bank"]).wait().code(), Some(6), "a restart keeps it too");
    mirror(&source, &target, &["-k", "bank", "--replace"]).logged.after("caught up");
}

#[test]
fn two_restored_nodes_of_three_stop_a_sync_keyspace_each_time() {
    let mut cluster = bank();
    restore_two(&mut cluster);
    let first = remedy(&cluster);
    let refused = gtstore(&cluster, &["-k", "bank", "get", "ann"]);
    assert!(refused.status.code() == Some(4) && text(&refused.stderr).contains("accept-loss"), "{refused:?}");
    assert!(!gtstore(&cluster, &["-k", "bank", "export", "-"]).status.success());
    assert_eq!(http(&mut cluster.nodes[0]).get("/v1/kv/ann?keyspace=bank").json()["code"], "majority_lost");
    let mut redis = Client::of(&mut cluster.nodes[1]);
    assert_eq!(redis.ask("SELECT bank"), "OK");
    for command in ["GET ann", "INCR ann", "MSET a 1 b 2", "BLPOP jobs 0", "DBSIZE"] {
        assert!(redis.ask(command).starts_with("-CLUSTERDOWN most copies"), "{command}");
    }
    await_value(&cluster, "quick");
    await_event(&mut cluster, "keyspace quick may have lost writes, and goes on");
    assert!(cluster.nodes.iter_mut().any(|node| metric(node, "gtstore_strong_losses_total") > 0.0));

    assert!(text(&run(&cluster, &first).stdout).contains("bank serves 4 of 4 sectors again"));
    await_value(&cluster, "bank");
    await_event(&mut cluster, "the loss in keyspace bank was accepted");
    wait_until("health", || gtstore(&cluster, &["health"]).status.success().then_some(()));

    restore_two(&mut cluster);
    remedy(&cluster);
    assert_eq!(run(&cluster, &first).status.code(), Some(6));
    assert_eq!(http(&mut cluster.manager).ask("POST", "/v1/keyspaces/bank/accept-loss", "", b"").status, 200);
    await_value(&cluster, "bank");
}

#[test]
fn a_replaced_majority_is_rebuilt_while_its_sync_keys_are_refused() {
    let mut cluster = bank();
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    for dead in [1, 2] {
        cluster.add_node(&["--manual"]);
        let (dead, new) = (cluster.nodes[dead].addr(), cluster.nodes[dead + 2].addr());
        let replace = ["cluster", "replace", &dead, &new, "--apply", "--yes"];
        wait_until("the eviction", || gtstore(&cluster, &replace).status.success().then_some(()));
    }
    let accept = remedy(&cluster);
    let is_rebuilt =
        || cluster.status_of(&cluster.manager.addr()).filter(|it| it.moving == 0 && it.nodes.len() == 3);
    wait_until("the rebuild", is_rebuilt);
    await_value(&cluster, "quick");
    assert!(
        cluster.store_in("bank", 0).get("ann").unwrap_err().text.contains("most copies of the key were lost")
    );
    let backup = gtstore(&cluster, &["backup", "create", cluster.path("runs").to_str().unwrap()]);
    assert!(backup.status.code() == Some(8) && text(&backup.stderr).contains("\"bank\""), "{backup:?}");
    assert!(run(&cluster, &accept).status.success());
    await_value(&cluster, "bank");
}
