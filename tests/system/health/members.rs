//! Changes of the membership that would lose keys, or move more of them than they must.

use super::{findings, gtstore, id_of, of_kind, partition, text};
use crate::common::cluster::Cluster;
use crate::common::process::Port;
use crate::common::secure::complaint;
use crate::common::wait_until;
use crate::http::{http, metric};
use gtstore::client::{Change, ClientRequest, ClusterCommand, NodeId, Target};
use serde_json::{Value, json};

/// The exit code and all output of a command line.
fn run(cluster: &Cluster, line: &str) -> (Option<i32>, String) {
    let output = gtstore(cluster, &line.split(' ').collect::<Vec<_>>());
    (output.status.code(), text(&output.stdout) + &text(&output.stderr))
}

#[track_caller]
fn ends_with(cluster: &Cluster, line: &str, code: i32, words: &str) {
    let (ended, said) = run(cluster, line);
    assert!(ended == Some(code) && said.contains(words), "{line}: {ended:?}: {said}");
}

fn json_of(cluster: &Cluster, line: &str) -> Value {
    serde_json::from_str(&run(cluster, &format!("{line} -o json")).1).unwrap()
}

#[test]
fn copies_on_one_machine_are_reported_until_the_advised_command_moves_them_apart() {
    let mut cluster = Cluster::of(3, 2, 64, &["--min-nodes", "3"]);
    for (at, machine) in ["left", "left", "right"].into_iter().enumerate() {
        cluster.nodes[at].stop();
        cluster.nodes[at].add_args(&["--machine", machine]);
        cluster.start_node(at);
    }
    let table = || cluster.store().table(Target::Manager).ok();
    wait_until("the machines in the table", || table().filter(|table| table.machines.len() == 3));
    cluster.settle();
    let found = findings(&cluster, &["shared_hosts"]);
    let command = of_kind(&found, "shared_hosts")["advice"].as_str().unwrap().split('\'').nth(1).unwrap();
    ends_with(&cluster, command.strip_prefix("gtstore ").unwrap(), 0, "");

    let moved = wait_until("the end of the moves", || table().filter(|table| !table.is_moving()));
    let alone = NodeId(id_of(&cluster, 2));
    assert!(moved.sectors.iter().all(|sector| sector.holders(2).any(|holder| holder == alone)));
    wait_until("all to be well", || (run(&cluster, "health").0 == Some(0)).then_some(()));
}

#[test]
fn a_node_that_its_peers_hear_is_not_replaced() {
    let (mut cluster, nowhere) = (Cluster::new(4, 3), Port::any());
    let node = id_of(&cluster, 3);
    cluster.nodes[3].kill();
    cluster.nodes[3].start(Some(&nowhere.addr()));
    ends_with(&cluster, &format!("cluster replace {node} --apply"), 6, "is up");
    // The manager refuses by itself, whatever program asks.
    let replace = ClusterCommand::Stage(Change::Replace { dead: NodeId(node), by: None });
    wait_until("the manager to name a node that hears it", || {
        let refusal =
            cluster.store().ask(Target::Manager, ClientRequest::Cluster(replace.clone())).unwrap_err();
        refusal.text.contains("hears it, and only the manager does not").then_some(())
    });
    cluster.nodes[3].kill();
    wait_until("its eviction", || {
        (run(&cluster, &format!("cluster replace {node} --apply")).0 == Some(0)).then_some(())
    });
}

#[test]
fn the_last_copy_of_a_key_is_dropped_only_with_a_yes() {
    let mut cluster = Cluster::new(4, 3);
    ends_with(&cluster, "keyspace create single --n 1", 0, "OK");
    let dead = id_of(&cluster, 3);
    cluster.nodes[3].kill();
    let question = "the keys of keyspace single in 16 of 64 sectors";
    ends_with(&cluster, &format!("cluster replace {dead} --apply"), 2, question);
    assert_eq!(json_of(&cluster, "cluster plan")["staged"], json!([]));

    let epoch = json_of(&cluster, &format!("cluster replace {dead}"))["epoch"].clone();
    let (_, plan) = run(&cluster, "cluster plan");
    assert!(
        plan.contains("evicted:\n  the keys of keyspace ") && !plan.contains("keyspace default"),
        "{plan}"
    );
    ends_with(&cluster, &format!("cluster apply --epoch {epoch}"), 2, question);
    ends_with(&cluster, &format!("cluster apply --epoch {epoch} --yes"), 0, "Applied");
}

#[test]
fn an_empty_node_with_a_dead_members_certificate_takes_its_place_and_a_later_replace_succeeds() {
    let mut cluster = Cluster::secure(3, 3);
    let dead = cluster.status_of(&cluster.nodes[2].addr()).unwrap().observer;
    cluster.ok(&["put", "k", "v"]);
    cluster.nodes[2].kill();
    let tls = cluster.tls("node-2");
    cluster.add_node(&["--tls", tls.to_str().unwrap()]);
    wait_until("the succession", || {
        let status = cluster.status_of(&cluster.manager.addr())?;
        status.nodes.iter().all(|row| row.node != dead).then_some(())
    });
    cluster.ok(&["cluster", "replace", &dead.to_string(), "--apply"]);
    cluster.nodes[0].kill();
    let entry = wait_until("a quorum with the successor", || cluster.store_from(3).get("k").ok());
    assert_eq!(entry.value().unwrap(), "v");
}

#[test]
fn replacing_one_of_three_nodes_moves_only_its_copies_and_names_its_certificate() {
    let mut cluster = Cluster::secure(3, 3);
    let dead = cluster.status_of(&cluster.nodes[2].addr()).unwrap().observer.to_string();
    cluster.nodes[2].kill();
    wait_until("the refusal with the node's name", || {
        let refusal = complaint(cluster.run(&["cluster", "replace", &dead, "--apply"]));
        refusal.contains("--manual, then run `gtstore cluster replace node-2 NEW").then_some(())
    });

    // It is started like the others, without --manual.
    cluster.add_secure_node(&[]);
    let recipe = "'gtstore cluster replace node-2 node-3 --apply'";
    wait_until("the recipe", || cluster.ok(&["status"]).contains(recipe).then_some(()));
    let output = cluster.run(&["cluster", "replace", &dead, "4", "--apply", "-o", "json"]);
    assert!(text(&output.stderr).contains("gtstore certs revoke"), "{output:?}");
    let plan: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!([&plan["moves"], &plan["nodes"][3]["gets"]], [64, 64], "{plan}");
    wait_until("a healthy cluster", || cluster.run(&["health"]).status.success().then_some(()));
    let again = cluster.ok(&["cluster", "replace", &dead, "4", "--apply"]);
    assert_eq!(again.trim(), "The eviction has happened already, so this changes nothing.");
}

/// The owners of the key `{t}k`.
fn owners(cluster: &Cluster) -> Vec<u64> {
    let owners = json_of(cluster, "owners {t}k")["owners"].clone();
    owners.as_array().unwrap().iter().map(|owner| owner["id"].as_u64().unwrap()).collect()
}

#[test(timed)]
fn a_move_on_the_minority_side_waits_and_a_write_of_that_side_survives() {
    let mut cluster = Cluster::with_node_args(5, 3, &["--allow-fault-injection", "--reap-after", "1"]);
    let ids: Vec<u64> = (0..5).map(|at| id_of(&cluster, at).into()).collect();
    let at = |node: u64| ids.iter().position(|&id| id == node).unwrap();
    let (sector, before) = (json_of(&cluster, "owners {t}k")["sector"].clone(), owners(&cluster));
    let new = *ids.iter().find(|id| !before.contains(id)).unwrap();
    let move_there = format!("cluster move {new} {sector} {sector}");
    let plan = json_of(&cluster, &move_there);
    let gives = |row: &&Value| row["sectors_after"].as_u64() < row["sectors"].as_u64();
    let old = plan["nodes"].as_array().unwrap().iter().find(gives).unwrap()["id"].as_u64().unwrap();
    let many: Vec<u64> = ids.iter().copied().filter(|&id| id != old && id != new).collect();

    // The move is applied before any node has noticed the partition.
    partition(&mut cluster, json!([[old, new], many]));
    let (code, said) = run(&cluster, &format!("cluster apply --epoch {}", plan["epoch"]));
    assert_eq!(code, Some(0), "{said}");
    wait_until("a write on the minority side", || {
        let put =
            http(&mut cluster.nodes[at(old)]).ask("PUT", "/v1/kv/%7Bt%7Dk?w=1&quorum=strict", "", b"kept");
        (put.status == 200).then_some(())
    });
    cluster.nodes[at(old)].process().logged.after("hands over no sector");

    // The majority reaps without the two, so they must catch up when they return.
    let stays = *before.iter().find(|&&owner| owner != old).unwrap();
    for (key, method) in (0..20).flat_map(|key| [(key, "PUT"), (key, "DELETE")]) {
        http(&mut cluster.nodes[at(stays)]).ask(method, &format!("/v1/kv/other{key}"), "", b"");
    }
    wait_until("a round without them", || {
        many.iter()
            .any(|&node| metric(&mut cluster.nodes[at(node)], "gtstore_reaped_total") > 0.0)
            .then_some(())
    });
    assert_eq!(owners(&cluster), before);

    partition(&mut cluster, json!([]));
    wait_until("the hand-over", || owners(&cluster).contains(&new).then_some(()));
    wait_until("a healthy cluster", || (run(&cluster, "health").0 == Some(0)).then_some(()));
    assert_eq!(http(&mut cluster.nodes[at(stays)]).get("/v1/kv/%7Bt%7Dk?r=3").text(), "kept");

    partition(&mut cluster, json!([[old, new], many]));
    wait_until("a refusal", || {
        let obstacle = json_of(&cluster, &format!("cluster leave {old}"))["obstacle"].to_string();
        obstacle.contains("hears fewer than half of the members").then_some(())
    });
}
