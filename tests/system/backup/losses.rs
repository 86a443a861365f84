//! Backups while a node or the manager is down, and after the loss of a whole cluster.

use super::{contents, files_in, fill, json, offline, refusal, run};
use crate::common::cluster::Cluster;
use crate::common::secure::{gtstore, printed, text};
use gtstore::client::Durability;
use serde_json::{Value, json};

#[test]
fn a_new_cluster_neither_displaces_nor_hides_the_runs_of_a_lost_one() {
    let (lost, new) = (Cluster::new(1, 1), Cluster::new(3, 3));
    lost.create_strong("orders", Durability::Os);
    let directory = new.path("backups");
    // An open cluster has no users, and the packaged job works there too.
    let night = |cluster: &Cluster| {
        json(cluster, &["backup", "create", text(&directory), "--users"]);
        printed(offline("prune", &directory, &["--keep", "2"]));
    };
    for round in 1..=3 {
        fill(&lost, "orders", 0..10 * round, 10);
        night(&lost);
    }
    let listed = json(&new, &["backup", "list", text(&directory)]);
    let forget = ["--forget", &listed["runs"][0]["cluster"].as_str().unwrap()[..8]];
    assert!(
        refusal(offline("prune", &directory, &forget), 6).contains("no other cluster has a complete run")
    );
    (0..3).for_each(|_| night(&new));
    assert_eq!(files_in(&directory), ["000002.backup", "000003.backup", "000005.backup", "000006.backup"]);

    let said = refusal(run(&new, &["backup", "restore", text(&directory)]), 6);
    assert!(said.contains(&format!("run 3: cluster {}", forget[1])) && said.contains("30 keys"), "{said}");
    let said = refusal(run(&new, &["backup", "restore", text(&directory), "--run", "3"]), 0);
    assert!(said.contains("\"orders\" gets this cluster's number of copies, 3; it had 1"), "{said}");
    new.settle();
    assert!(contents(&new, "orders") == contents(&lost, "orders"));
    assert!(new.store().keyspaces().unwrap().iter().all(|keyspace| keyspace.settings.n == 3));
    assert!(refusal(offline("prune", &directory, &["--forget", "x"]), 3).contains(forget[1]));
    printed(offline("prune", &directory, &forget));
    assert_eq!(files_in(&directory), ["000005.backup", "000006.backup"]);
}

#[test]
fn with_a_node_down_the_rest_is_saved_and_the_last_complete_run_is_kept() {
    let mut cluster = Cluster::new(5, 3);
    cluster.create_strong("orders", Durability::Os);
    json(&cluster, &["keyspace", "create", "cache", "--r", "1", "--w", "1"]);
    json(&cluster, &["keyspace", "create", "ledger", "--strong", "--n", "1"]);
    cluster.settle();
    ["orders", "cache", "ledger"].into_iter().for_each(|keyspace| fill(&cluster, keyspace, 0..100, 10));
    let said = String::from_utf8(run(&cluster, &["health"]).stdout).unwrap();
    assert!(said.contains("the keyspace \"ledger\" has only 1 copy"), "{said}");
    let directory = cluster.path("backups");
    let create = ["backup", "create", text(&directory), "--wait", "2s", "-o", "json"];
    json(&cluster, &create[..3]);
    fill(&cluster, "orders", 100..120, 10);
    // The node must not have the only copy of a key, nor leave two owners that differ.
    cluster.await_replicas("cache", 100);
    cluster.await_replicas("orders", 120);
    cluster.nodes[4].kill();
    for _ in 0..2 {
        let output = run(&cluster, &create);
        let told: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(told["partial_keyspaces"], json!(["cache", "ledger"]));
        assert!(refusal(output, 8).contains("keys of \"cache\", \"ledger\" may be missing"));
    }
    let health: Value = serde_json::from_slice(&run(&cluster, &["health", "-o", "json"]).stdout).unwrap();
    let age_s = health["backup_age_seconds"].as_u64().unwrap();
    assert!(age_s >= 4, "a partial run counts as the last backup");

    assert!(refusal(offline("prune", &directory, &["--keep", "1"]), 0).contains("run 1 stays too"));
    assert_eq!(files_in(&directory), ["000001.backup", "000003.backup"]);
    assert!(printed(offline("list", &directory, &[])).contains("ledger (partial)"));
    assert!(refusal(offline("verify", &directory, &[]), 8).contains("run 3 is partial"));

    let target = Cluster::new(1, 1);
    let restore = |more: &[&str]| run(&target, &[&["backup", "restore", text(&directory)], more].concat());
    assert!(refusal(restore(&[]), 6).contains("restore --run 1 -k ledger"));
    printed(restore(&["-k", "orders"]));
    printed(restore(&["--run", "1", "-k", "ledger"]));
    refusal(restore(&["-k", "ledger", "--as", "part", "--partial"]), 8);
    refusal(restore(&["-k", "cache", "--partial"]), 8);
    target.settle();
    let keys = ["orders", "ledger", "cache", "part"].map(|keyspace| contents(&target, keyspace).len());
    assert!(matches!(keys, [120, 100, 100, 50..100]), "{keys:?}");

    cluster.start_all();
    cluster.settle();
    assert_eq!(json(&cluster, &create[..3])["keys"], 320);
    printed(offline("prune", &directory, &["--keep", "1"]));
    assert_eq!(files_in(&directory), ["000004.backup"]);
}

#[test]
fn without_a_manager_the_keys_are_saved_and_the_users_come_from_an_earlier_run() {
    let mut cluster = Cluster::secure(1, 1);
    cluster.ok(&["user", "add", "ann", "--no-password"]);
    cluster.ok(&["user", "add", "bob", "--no-password"]);
    cluster.ok(&["token", "create", "bob"]);
    let (directory, admin) = (cluster.path("backups"), cluster.admin());
    let create = ["backup", "create", text(&directory), "--users"];
    cluster.ok(&create);
    fill(&cluster, "default", 0..10, 10);
    cluster.manager.kill();
    let node = cluster.nodes[0].addr();
    let at_node = [("GTSTORE_MANAGER", &node[..]), ("GTSTORE_TLS", text(&admin))];
    assert!(refusal(gtstore(&at_node, &create, ""), 8).contains("the users are missing"));
    printed(offline("prune", &directory, &["--keep", "1"]));

    let target = Cluster::secure(1, 1);
    let restore = |more: &[&str]| target.run(&[&["backup", "restore", text(&directory)], more].concat());
    assert!(refusal(restore(&["--users"]), 6).contains("restore --run 1 --users-only"));
    assert!(printed(restore(&[])).contains("10 keys"));
    target.ok(&["user", "add", "bob", "--no-password"]);
    let output = restore(&["--run", "1", "--users-only"]);
    assert!(refusal(output.clone(), 0).contains("\"bob\" exists, and stays as it is, without 1 token"));
    assert!(printed(output).contains("and 1 user"));
    assert!(target.ok(&["user", "list"]).contains("ann"));
}

#[test]
fn no_run_is_taken_for_the_latest_while_a_killed_prune_has_that_on_its_spare_disk() {
    let cluster = Cluster::new(1, 1);
    let (directory, spare) = (cluster.path("backups"), cluster.path("spare.backup"));
    (0..2).for_each(|_| drop(json(&cluster, &["backup", "create", text(&directory)])));
    std::fs::write(directory.join("000002.away"), "").unwrap();
    std::fs::rename(directory.join("000002.backup"), &spare).unwrap();
    for command in ["restore", "create"] {
        assert!(refusal(run(&cluster, &["backup", command, text(&directory)]), 1).contains("000002.backup"));
    }
    std::fs::rename(&spare, directory.join("000002.backup")).unwrap();
    printed(offline("prune", &directory, &["--keep", "2"]));
    assert_eq!(files_in(&directory), ["000001.backup", "000002.backup"]);
}
