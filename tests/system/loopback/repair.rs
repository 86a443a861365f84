//! Copies that differ without a hint, and what `gtstore repair` says of them.

use super::away::unequal_keys;
use crate::common::cluster::Cluster;
use crate::common::wait_until;
use serde_json::Value;
use std::process::Command;

pub(crate) fn gtstore(cluster: &Cluster, args: &[&str]) -> Value {
    let output = Command::new(env!("CARGO_BIN_EXE_gtstore"))
        .args(["-m", &cluster.manager.addr(), "-o", "json"])
        .args(args)
        .output();
    let output = output.unwrap();
    assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// A figure of a repair, of all three nodes together.
fn sum(told: &Value, figure: &str) -> u64 {
    let nodes = told["nodes"].as_array().unwrap();
    assert_eq!(nodes.len(), 3, "{told}");
    nodes.iter().map(|node| node[figure].as_u64().unwrap()).sum()
}

#[test(story)]
fn what_hints_had_no_room_for_comes_with_the_node_and_a_repair_says_so() {
    let mut cluster = Cluster::with_node_args(3, 3, &["--compare-every", "0", "--hint-bytes", "0"]);
    let mut store = cluster.store_from(0);
    for key in 0..30 {
        store.put(format!("key{key}"), "old").unwrap();
    }
    cluster.nodes[2].kill();
    cluster.settle();
    for key in 15..45 {
        store.put(format!("key{key}"), "new").unwrap();
    }
    // Nobody knows any more what was dropped.
    cluster.nodes[0].kill();
    cluster.start_node(0);
    cluster.settle();
    cluster.start_node(2);
    cluster.settle();
    wait_until("copies to be equal", || unequal_keys(&cluster).is_empty().then_some(()));

    let sector = gtstore(&cluster, &["owners", "key20"])["sector"].as_u64().unwrap();
    let told = gtstore(&cluster, &["repair", "--sector", &sector.to_string()]);
    assert_eq!((sum(&told, "compared"), sum(&told, "left"), sum(&told, "missed")), (6, 0, 0), "{told}");
    let told = gtstore(&cluster, &["repair"]);
    // A node owns all 64 sectors, and shares each with two others.
    assert_eq!((sum(&told, "compared"), sum(&told, "left"), sum(&told, "missed")), (384, 0, 0), "{told}");
    assert_eq!((sum(&told, "sent"), sum(&told, "fetched")), (0, 0), "there is nothing to exchange: {told}");
}
