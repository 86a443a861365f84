//! The list through restarts, absences, damage and the loss of the manager's disk.

use super::{add_with_token, admits, json};
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::secure::{complaint, gtstore};
use crate::common::wait_until;
use std::fs;

/// Starts a server that must refuse to run, and checks its reason.
fn assert_stops(mut server: Server, why: &str) {
    server.launch(None);
    assert!(!server.process().wait().success());
    server.process().logged.after(why);
}

#[test]
fn a_node_stays_closed_through_a_restart_without_the_manager() {
    let mut cluster = Cluster::secure(1, 1);
    let (node, token) = (cluster.nodes[0].addr(), add_with_token(&cluster, "ann"));
    cluster.kill_all();
    cluster.start_node(0);
    cluster.nodes[0].process().said.after(" ready on ");
    assert!(admits(&cluster, &node, &token));
    assert!(complaint(gtstore(&[("GTSTORE_MANAGER", &node)], &["get", "key"], "")).contains("is secure"));

    cluster.nodes[0].kill();
    let dir = cluster.nodes[0].dir.clone();
    assert_stops(Server::storage(&dir, &[]), "does not start without --tls");
    assert_stops(Server::manager(&cluster.manager.dir, &[]), "does not start without --tls");
    fs::write(dir.join("access"), "").unwrap();
    assert_stops(Server::storage(&dir, &[]), "is damaged");
}

#[test]
fn a_node_that_misses_a_change_is_named_and_gets_it_when_it_returns() {
    let mut cluster = Cluster::secure(2, 1);
    let (node, token) = (cluster.nodes[1].addr(), add_with_token(&cluster, "ann"));
    cluster.nodes[1].kill();
    let dropped = cluster.run(&["user", "drop", "ann"]);
    assert!(
        dropped.status.success()
            && String::from_utf8_lossy(&dropped.stderr).contains(" is not connected to the manager")
    );
    // The node comes back while no manager runs, so only its peer can tell it.
    cluster.manager.kill();
    cluster.start_node(1);
    cluster.nodes[1].process().said.after(" ready on ");
    assert!(!admits(&cluster, &node, &token));
    cluster.start_all();
    let is_confirmed = || json(&cluster, &["security", "status"])["servers"][2]["confirmed"] == true;
    wait_until("the node's confirmation", || is_confirmed().then_some(()));
}

#[test]
fn a_revocation_that_a_paused_node_has_not_confirmed_is_no_success() {
    let mut cluster = Cluster::secure(1, 1);
    add_with_token(&cluster, "ann");
    cluster.nodes[0].process().signal("STOP");
    let dropped = cluster.run(&["user", "drop", "ann"]);
    assert_eq!(dropped.status.code(), Some(5), "{dropped:?}");
    assert!(complaint(dropped).contains("the earlier rules may still apply at "));
}

#[test]
fn a_manager_gets_the_list_back_after_a_restore_and_after_the_loss_of_its_disk() {
    let mut cluster = Cluster::secure(1, 1);
    let (manager, file) = (cluster.manager.addr(), cluster.manager.dir.join("access"));
    let (ann, backup) = (add_with_token(&cluster, "ann"), fs::read(&file).unwrap());
    cluster.ok(&["user", "drop", "ann"]);
    let bob = add_with_token(&cluster, "bob");

    cluster.manager.kill();
    fs::write(&file, backup).unwrap();
    cluster.start_all();
    // A change that comes at once must build on the node's list.
    cluster.ok(&["user", "add", "eve"]);
    assert!(admits(&cluster, &manager, &bob) && !admits(&cluster, &manager, &ann));

    cluster.kill_all();
    fs::remove_dir_all(&cluster.manager.dir).unwrap();
    fs::create_dir(&cluster.manager.dir).unwrap();
    fs::copy(cluster.nodes[0].dir.join("table"), cluster.manager.dir.join("table")).unwrap();
    cluster.manager.start(None);
    cluster.manager.process().logged.after("no access list");
    complaint(gtstore(&[("GTSTORE_MANAGER", &manager)], &["status", "--timeout-ms", "200"], ""));
    cluster.start_node(0);
    wait_until("the list at the manager", || admits(&cluster, &manager, &bob).then_some(()));
    assert_eq!(json(&cluster, &["security", "status"])["mode"], "closed");
    cluster.manager.audited("changes", "recover the access list");
}
