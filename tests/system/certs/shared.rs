//! One invitation for several nodes.

use super::{give, shown};
use crate::common::cluster::Cluster;
use crate::common::process::{Lines, Server};
use crate::common::secure::{complaint, gtstore, text};
use crate::common::wait_until;
use serde_json::Value;

/// A node that has the invitation, and is not started.
fn invited(cluster: &Cluster, name: &str, invitation: &str) -> Server {
    let mut node = Server::storage(&cluster.path(name), &["--tls", text(&cluster.tls(name))]);
    give(&mut node, invitation);
    node
}

fn uses_left(cluster: &Cluster) -> Vec<u64> {
    let all: Vec<Value> = serde_json::from_str(&cluster.ok(&["certs", "list", "-o", "json"])).unwrap();
    all.iter().filter_map(|record| record["uses_left"].as_u64()).collect()
}

/// Why a node that has the invitation does not start.
fn refusal(cluster: &Cluster, name: &str, invitation: &str) -> String {
    let mut node = invited(cluster, name, invitation);
    node.launch(None);
    assert_eq!(node.process().wait().code(), Some(1));
    node.process().logged.after("gives no certificate: ")
}

#[test]
fn no_more_nodes_than_its_count_get_in_when_they_come_at_once_or_after_a_crash_of_the_manager() {
    let mut cluster = Cluster::secure(0, 1);
    let invitation = cluster.ok(&["certs", "invite", "nodes", "3"]);
    let mut first = invited(&cluster, "first", &invitation);
    first.start(None);
    first.process().said.after(" ready on ");
    cluster.manager.kill();
    cluster.manager.start(None);
    assert_eq!(uses_left(&cluster), [2]);

    let names = ["a", "b", "c", "d"];
    let mut rivals = names.map(|name| invited(&cluster, name, &invitation));
    rivals.iter_mut().for_each(|node| node.launch(None));
    let mut admitted = vec![shown(&cluster.tls("first"), "id")];
    for (node, name) in rivals.iter_mut().zip(names) {
        let process = node.process();
        let has = |lines: &Lines, text| !lines.with(text).is_empty();
        let is_in = wait_until("a verdict", || {
            has(&process.said, " ready on ")
                .then_some(true)
                .or(has(&process.logged, "all of its 3").then_some(false))
        });
        if is_in {
            let own = node.addr().replace(':', "-");
            assert_eq!(shown(&cluster.tls(name), "name"), own);
            admitted.push(shown(&cluster.tls(name), "id"));
            assert_eq!(
                cluster.manager.audited("changes", &format!("server {}", admitted.last().unwrap()))["user"],
                own
            );
        }
    }
    admitted.sort();
    admitted.dedup();
    assert_eq!(admitted.len(), 3);
    cluster.manager.audited("refusals", "all of its 3 nodes");

    cluster.manager.kill();
    cluster.manager.start(None);
    assert!(refusal(&cluster, "late", &invitation).contains("all of its 3 nodes"));
}

#[test]
fn a_restart_uses_none_of_it_and_its_revocation_leaves_the_nodes_in() {
    let mut cluster = Cluster::secure(0, 1);
    let old = cluster.ok(&["certs", "invite", "nodes", "2"]);
    let mut node = invited(&cluster, "n", &old);
    node.start(None);
    cluster.nodes.push(node);
    cluster.settle();
    let id = shown(&cluster.tls("n"), "id");
    cluster.manager.audited("changes", "by the invitation");
    assert!(cluster.ok(&["certs", "list"]).contains("invited, 1 left"));
    assert!(cluster.ok(&["certs", "revoke", "nodes"]).contains("revoked nodes"));
    assert!(refusal(&cluster, "late", &old).contains("revoked"));

    let new = cluster.ok(&["certs", "invite", "nodes", "2"]);
    for invitation in [&old, &new] {
        cluster.nodes[0].kill();
        give(&mut cluster.nodes[0], invitation);
        cluster.start_node(0);
        cluster.settle();
    }
    assert_eq!((shown(&cluster.tls("n"), "id"), uses_left(&cluster)), (id, vec![2]));
}

#[test]
fn an_invitation_that_names_loopback_says_how_to_name_the_manager_when_nobody_is_there() {
    let mut cluster = Cluster::secure(0, 1);
    let invitation = cluster.ok(&["certs", "invite", "nodes", "1"]);
    cluster.manager.kill();
    let why = complaint(gtstore(&[], &["certs", "join", text(&cluster.tls("n"))], &invitation));
    assert!(why.contains("--manager") && why.contains("--at"), "{why}");
}

#[test]
fn a_node_that_has_lost_its_key_uses_a_standing_invitation_again() {
    let mut cluster = Cluster::secure(0, 1);
    let invitation = cluster.ok(&["certs", "invite", "nodes", "1", "--standing", "127.0.0.1-*"]);
    let mut node = invited(&cluster, "n", &invitation);
    node.start(None);
    cluster.nodes.push(node);
    cluster.settle();
    assert!(cluster.ok(&["certs", "list"]).contains("standing, 0 left"));
    assert!(refusal(&cluster, "other", &invitation).contains("taken by other names"));

    let lost = shown(&cluster.tls("n"), "id");
    cluster.nodes[0].kill();
    std::fs::remove_dir_all(cluster.tls("n")).unwrap();
    wait_until("the manager to miss it", || (!cluster.run(&["health"]).status.success()).then_some(()));
    cluster.start_node(0);
    cluster.settle();
    assert_ne!(shown(&cluster.tls("n"), "id"), lost);
    cluster.manager.audited("changes", &format!("which revokes {lost}"));
}
