//! What a node keeps through a stop and a reboot, and what it must not claim to have kept.

use super::{gtstore, text};
use crate::common::cluster::Cluster;
use crate::common::process::Server;
use crate::common::wait_until;
use crate::http::metric;
use gtstore_node::identity::Identity;
use gtstore_protocol::ring::{Conflict, Durability};
use std::process::Command;

impl Server {
    /// Makes a node that has ended see another boot id at its next start. All else in its identity stays.
    pub fn reboot(&self) {
        let path = self.dir.join("identity");
        let mut identity = Identity::decode(&std::fs::read(&path).unwrap().into()).unwrap();
        identity.boot_id ^= 1;
        std::fs::write(path, identity.encode()).unwrap();
    }
}

/// Three nodes with one key in the strong `os` keyspace `quick`.
fn quick_cluster() -> Cluster {
    let cluster = Cluster::new(3, 3);
    cluster.create_strong("quick", Durability::Os);
    wait_until("a put", || cluster.store_in("quick", 0).put("key", "old").ok());
    cluster
}

#[test]
fn a_node_votes_after_an_orderly_stop_and_a_reboot_but_not_after_the_power_cut_that_follows() {
    let mut cluster = quick_cluster();
    cluster.create_keyspace("cache", Conflict::Lww, Durability::Memory);
    cluster.nodes[2].kill();
    cluster.nodes[1].stop();
    cluster.nodes[1].reboot();
    cluster.start_node(1);
    wait_until("a majority", || cluster.store_in("quick", 0).put("key", "new").ok());
    assert_eq!(metric(&mut cluster.nodes[1], "gtstore_strong_learners"), 0.0);
    // Those of the `memory` keyspace alone.
    cluster.nodes[1].process().logged.after("64 shards may lack unsynced writes");

    cluster.nodes[1].kill();
    cluster.nodes[1].reboot();
    cluster.start_node(1);
    assert_eq!(metric(&mut cluster.nodes[1], "gtstore_strong_learners"), 64.0);
}

#[test]
fn a_snapshot_of_a_node_that_had_stopped_in_order_is_known_as_restored() {
    let mut cluster = quick_cluster();
    let (dir, snapshot) = (cluster.nodes[1].dir.clone(), cluster.path("snapshot"));
    cluster.nodes[1].stop();
    assert!(Command::new("cp").arg("-a").args([&dir, &snapshot]).status().unwrap().success());
    cluster.start_node(1);
    cluster.settle();
    cluster.nodes[2].kill();
    wait_until("a put", || cluster.store_in("quick", 0).put("key", "new").ok());

    cluster.nodes[1].stop();
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&snapshot, &dir).unwrap();
    cluster.nodes[1].reboot();
    cluster.start_node(1);
    cluster.nodes[1].process().logged.after("was put back to an earlier state");
    assert_eq!(metric(&mut cluster.nodes[1], "gtstore_strong_learners"), 64.0);
}

#[test]
fn a_node_remembers_the_manager_of_its_invitation() {
    let mut cluster = Cluster::secure(0, 1);
    let invitation = cluster.ok(&["certs", "invite", "node", "n1"]);
    let tls = cluster.tls("n1");
    let mut node = Server::storage(&cluster.path("n1"), &["--tls", tls.to_str().unwrap()]);
    node.under(&["env", &format!("GTSTORE_INVITATION={invitation}")]);
    node.start(None);
    node.process().said.after("ready on");
    node.stop();
    // Without the file it would dial the default address, which is not this test's.
    assert_eq!(std::fs::read_to_string(node.dir.join("managers")).unwrap().trim(), cluster.manager.addr());

    node.under(&[]);
    node.start(None);
    cluster.nodes.push(node);
    wait_until("the manager to hear it", || cluster.run(&["health"]).status.success().then_some(()));
}

#[test]
fn a_named_manager_wins_over_the_remembered_one_and_takes_its_place() {
    let mut cluster = Cluster::new(1, 1);
    cluster.manager.kill();
    cluster.manager.move_away();
    cluster.manager.start(None);
    cluster.nodes[0].stop();
    cluster.start_node(0);
    wait_until("the manager to hear it", || {
        text(&gtstore(&cluster, &["health"]).stdout).starts_with("Healthy").then_some(())
    });
    cluster.nodes[0].stop();
    let remembered = std::fs::read_to_string(cluster.nodes[0].dir.join("managers")).unwrap();
    assert_eq!(remembered.trim(), cluster.manager.addr());
}
