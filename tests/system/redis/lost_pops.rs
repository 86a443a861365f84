//! The setting by which a keyspace returns lost pops: its default, its commands, and what it survives.

use super::bounds::keyspace;
use super::client::Client;
use crate::common::cluster::Cluster;
use crate::common::secure::{complaint, gtstore};
use crate::http::http;
use serde_json::Value;
use std::process::Output;

fn run(cluster: &Cluster, line: &str) -> Output {
    gtstore(&[("GTSTORE_MANAGER", &cluster.manager.addr())], &Vec::from_iter(line.split(' ')), "")
}

/// Runs a command that must succeed, and returns its notes.
pub(super) fn notes(cluster: &Cluster, line: &str) -> String {
    let output = run(cluster, line);
    let notes = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{line}: {notes}");
    notes
}

pub(super) fn assert_refused(cluster: &Cluster, line: &str, code: i32, words: &str) {
    let output = run(cluster, line);
    assert_eq!(output.status.code(), Some(code), "{line}");
    let said = complaint(output);
    assert!(said.contains(words), "{line}: {said}");
}

fn lost_pops(cluster: &Cluster, name: &str) -> Value {
    let list: Vec<Value> = serde_json::from_str(&keyspace(cluster, "list -o json")).unwrap();
    list.iter().find(|it| it["name"] == name).unwrap()["lost_pops"].clone()
}

#[test]
fn lost_pops_are_chosen_on_the_command_line_and_over_http() {
    let mut cluster = Cluster::new(1, 1);
    assert!(!keyspace(&cluster, "list").contains("Lost pops"));
    assert!(keyspace(&cluster, "create redis-1 --strong").ends_with("sync, together)"));
    assert!(
        keyspace(&cluster, "create redis-2 --strong --lost-pops drop")
            .ends_with("together, drops lost pops)")
    );
    keyspace(&cluster, "create plain --strong");
    keyspace(&cluster, "create jobs --strong --lost-pops drop --max-bytes 1GiB --placement together");
    let all = ["redis-1", "redis-2", "plain", "jobs"].map(|name| lost_pops(&cluster, name));
    assert_eq!(all, ["return", "drop", "return", "drop"]);
    assert_eq!(lost_pops(&cluster, "default"), Value::Null);
    assert!(keyspace(&cluster, "list").contains("Lost pops"));
    assert!(!keyspace(&cluster, "list -o plain").contains("return"));

    keyspace(&cluster, "create redis-2 --strong");
    assert_refused(
        &cluster,
        "keyspace create redis-2 --strong --lost-pops return",
        6,
        "set to drop lost pops",
    );
    assert_refused(&cluster, "keyspace create carts --lost-pops return", 2, "only a strong keyspace");
    assert_refused(&cluster, "keyspace set default --lost-pops return", 2, "only a strong keyspace");
    assert_refused(&cluster, "keyspace set jobs --lost-pops keep", 2, "return or drop");
    assert!(keyspace(&cluster, "set redis-2 --lost-pops return").ends_with("sync, together)"));

    let mut web = http(&mut cluster.nodes[0]);
    for (method, target, status, words) in [
        ("POST", "jobs/set?lost_pops=drop", 200, r#""lost_pops":"drop""#),
        ("PUT", "mail?strong=true&lost_pops=return", 200, r#""lost_pops":"return""#),
        ("POST", "default/set?lost_pops=return", 400, "only a strong keyspace"),
        ("POST", "jobs/set?lost_pops=return&placement=spread", 400, "a request of its own"),
    ] {
        let response = web.ask(method, &format!("/v1/keyspaces/{target}"), "", b"");
        assert!(
            response.status == status && response.text().contains(words),
            "{target}: {}",
            response.text()
        );
    }
    assert_eq!(
        ["redis-2", "jobs", "mail"].map(|name| lost_pops(&cluster, name)),
        ["return", "drop", "return"]
    );
}

#[test]
fn the_setting_of_lost_pops_survives_a_backup_and_waits_for_the_end_of_an_upgrade() {
    let mut new = Cluster::new(1, 1);
    let mut client = Client::of(&mut new.nodes[0]);
    for line in ["SET a 1", "FLUSHDB", "SET a 2", "SELECT 1", "SET b 1"] {
        assert_eq!(client.ask(line), "OK");
    }
    keyspace(&new, "set redis-1 --lost-pops drop");
    let backups = new.path("backups").display().to_string();
    notes(&new, &format!("backup create {backups}"));
    for (saved, name, setting) in [("redis-0", "jobs", "return"), ("redis-1", "redis-2", "drop")] {
        notes(&new, &format!("backup restore {backups} -k {saved} --as {name}"));
        assert_eq!(lost_pops(&new, name), setting);
    }

    let old = Cluster::at_old_level(1, 1);
    assert!(notes(&old, &format!("backup restore {backups} -k redis-0")).contains("drops lost pops until"));
    keyspace(&old, "create mail --strong");
    let old_backups = old.path("backups").display().to_string();
    notes(&old, &format!("backup create {old_backups}"));
    notes(&new, &format!("backup restore {old_backups} -k redis-0 --as redis-3"));
    assert_eq!(lost_pops(&new, "redis-3"), "return");
    assert_refused(&old, "keyspace set redis-0 --lost-pops return", 1, "needs level 12");
    assert_refused(&old, "keyspace create jobs --strong --lost-pops return", 1, "needs level 12");
    assert!(!keyspace(&old, "list").contains("jobs"));
    assert!(notes(&old, "cluster upgrade --finish").contains("its client: redis-0, mail."));
    assert_eq!(["redis-0", "mail"].map(|name| lost_pops(&old, name)), ["return"; 2]);
    keyspace(&old, "set mail --lost-pops drop");
    assert_eq!(notes(&old, "cluster upgrade --finish"), "");
    assert_eq!(lost_pops(&old, "mail"), "drop");
}

#[test]
fn a_node_without_a_redis_port_counts_returned_elements_too() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--redis", "off"]);
    let metrics = http(&mut cluster.nodes[0]).ask("GET", "/metrics", "", b"");
    assert!(metrics.text().contains("\ngtstore_redis_returned_elements_total 0\n"));
    assert!(!metrics.text().contains("gtstore_redis_errors_total"));
}
