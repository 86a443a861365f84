//! A cluster in which most peers are dialed on demand.

use crate::common::cluster::{Cluster, status_of};
use crate::common::{from_env, wait_until};
use gtstore::client::Durability;
use gtstore_protocol::types::Health;

#[test(busy)]
fn a_large_cluster_keeps_few_sockets_serves_through_any_node_and_learns_of_a_death() {
    let nodes = from_env("GTSTORE_LARGE_NODES").map_or(18, |count| count as usize);
    let mut cluster = Cluster::of(nodes, 3, 8, &["--min-nodes", &nodes.to_string()]);
    cluster.create_strong("strong", Durability::Os);
    let sockets_of = |pid: String| {
        let files = std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
        files
            .filter(|file| {
                file.path().read_link().is_ok_and(|to| to.to_string_lossy().starts_with("socket:"))
            })
            .count()
    };
    // Links to all peers would be 68 sockets among 18 nodes.
    wait_until("idle links to close", || {
        (cluster.nodes.iter().filter_map(|node| node.pid()).map(sockets_of).sum::<usize>() < 40 * nodes)
            .then_some(())
    });
    for at in 0..nodes {
        let key = format!("key{at}");
        cluster.store_in("strong", at).put(&key, "v").unwrap();
        assert!(cluster.store_in("strong", nodes - 1 - at).get(&key).unwrap().value().is_some());
    }
    let stopped = cluster.nodes[0].addr();
    for (signal, health) in [("STOP", Health::Down), ("CONT", Health::Up)] {
        cluster.nodes[0].process().signal(signal);
        for node in &cluster.nodes[1..] {
            wait_until("every node's verdict", || {
                status_of(&node.addr())?
                    .nodes
                    .into_iter()
                    .find(|row| row.addr == stopped && row.health == health)
            });
        }
    }
}
