//! `audit` and `report` in a secure cluster, also while a node is down.

use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::secure::{complaint, text};
use gtstore_access::audit::Entry;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::WallMs;
use serde_json::Value;

#[test]
fn the_audit_of_all_servers_comes_in_order_and_a_missing_server_is_named() {
    let mut cluster = Cluster::secure(2, 1);
    cluster.ok(&["user", "add", "ann"]);
    let ann = cluster.certify("user", "ann");
    assert!(complaint(cluster.run_as(&ann, &["audit"], "")).contains("ann lacks a right: role admin"));
    let finish = cluster.run_as(&ann, &["cluster", "upgrade", "--finish"], "");
    assert!(complaint(finish).contains("ann lacks a right: role cluster"));
    cluster.manager.audited("refusals", "role cluster");
    // Each node gets several pages of old lines, and they interleave.
    for (first, node) in (0..).zip(&cluster.nodes) {
        node.audited("refusals", "role admin");
        let line = |ms| Entry::accessed("get").detail(ms).line(WallMs(ms));
        let lines: String = (first..3000).step_by(2).map(line).collect();
        std::fs::write(node.dir.join("audit/keys.1.jsonl"), lines).unwrap();
    }
    let column = |args: &[&str], name: &str| -> Vec<Value> {
        let lines = cluster.ok(&[&["audit", "-o", "json"], args].concat());
        lines.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()[name].take()).collect()
    };
    assert_eq!(column(&["keys"], "detail"), (0..3000).map(|ms| ms.to_string()).collect::<Vec<_>>());
    let recent = column(&["--since", "1h"], "trail");
    assert!(recent.contains(&"changes".into()) && !recent.contains(&"keys".into()), "{recent:?}");
    let mut refusers: Vec<_> =
        column(&["refusals", "--of", "ann"], "node").iter().map(Value::as_u64).collect();
    refusers.sort_unstable();
    assert_eq!(refusers, [None, None, Some(1), Some(2)]);

    cluster.nodes[1].kill();
    let partial = cluster.run(&["audit", "keys"]);
    assert_eq!(
        (partial.status.code(), String::from_utf8_lossy(&partial.stdout).lines().count()),
        (Some(4), 1500)
    );
    assert!(complaint(partial).contains(&cluster.nodes[1].addr()));
}

#[test]
fn a_report_describes_every_server_and_has_no_key_value_or_secret() {
    let mut cluster = Cluster::secure(2, 3);
    let invitation = cluster.ok(&["certs", "invite", "node", "third"]);
    let mut third = Server::storage(&cluster.path("third"), &["--tls", text(&cluster.tls("third"))]);
    third.under(&["env", &format!("GTSTORE_INVITATION={invitation}")]);
    cluster.nodes.push(third);
    cluster.start_all();
    cluster.settle();
    cluster.create_strong("bank", Durability::Os);
    cluster.ok(&["-k", "bank", "txn", "--prepare", "put private-key private-value"]);
    cluster.nodes[0].kill();
    cluster.settle();

    let path = cluster.path("report.json");
    cluster.ok(&["report", text(&path)]);
    assert!(complaint(cluster.run(&["report", text(&path)])).contains("cannot create"));
    let written = std::fs::read_to_string(path).unwrap();
    for private in ["private-key", "private-value", "PRIVATE KEY", &invitation] {
        assert!(!written.contains(private), "{private} is in {written}");
    }
    let report: Value = serde_json::from_str(&written).unwrap();
    assert_eq!(report["health"]["prepared"].as_array().map(Vec::len), Some(1), "{}", report["health"]);
    assert!(report.as_object().unwrap().values().all(|part| part.get("error").is_none()), "{written}");
    let servers = report["servers"].as_array().unwrap();
    let having =
        |field: &str, word: &str| servers.iter().filter(|it| it[field].to_string().contains(word)).count();
    assert_eq!((having("settings", "data-dir"), having("error", "connect")), (3, 1));
    assert!(having("warnings", "gtstore_") > 0, "{servers:?}");
}
