//! Wall clocks that are hours ahead for a while, as after a boot with the hardware clock in local time.

use crate::common::cluster::{Cluster, status_of};
use crate::common::preload::Preload;
use crate::common::process::Server;
use crate::common::{PATIENCE, wait_until};
use gtstore::client::{Action, Command, Condition, Store, StoreOptions};
use gtstore_protocol::ring::Durability;
use std::fs;
use std::ops::Range;
use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;
const HOURS_OFF: u64 = 5;
const KEYS: usize = 150;
/// Some thirty of these fill a segment of the log.
const VALUE_BYTES: usize = 2000;
/// Values of one key that replace each other: several times the garbage that a node lets be.
const GARBAGE_VALUES: usize = 200;
const GARBAGE_VALUE_BYTES: usize = 20_000;

/// Bytes of a node's log.
fn log_bytes(node: &Server) -> u64 {
    let files = fs::read_dir(&node.dir).unwrap().map(Result::unwrap);
    let logs = files.filter(|file| file.file_name().to_string_lossy().starts_with("log-"));
    // One that was removed meanwhile takes nothing.
    logs.filter_map(|file| Some(file.metadata().ok()?.len())).sum()
}

/// Has all nodes look through their segments, and waits until they have: then garbage that is made now is gone.
fn have_segments_looked_at(cluster: &mut Cluster) {
    let mut store = cluster.store();
    for _ in 0..GARBAGE_VALUES {
        let value = "g".repeat(GARBAGE_VALUE_BYTES);
        wait_until("a put that is taken", || store.put("garbage", value.clone()).ok());
    }
    let enough = (GARBAGE_VALUES * GARBAGE_VALUE_BYTES / 2) as u64;
    wait_until("garbage to be given back", || {
        cluster.nodes.iter().all(|node| log_bytes(node) < enough).then_some(())
    });
}

/// Waits until the first node has emptied values that are over by its clock, and has asked another one to forget them.
fn have_values_emptied(cluster: &mut Cluster) {
    let addr = cluster.nodes[0].addr();
    wait_until("values to be emptied", || {
        let status = status_of(&addr)?;
        let own = status.nodes.iter().find(|node| node.addr == addr)?;
        (own.vitals.bytes < (KEYS * VALUE_BYTES) as u64).then_some(())
    });
    have_reaping_refused(cluster);
}

/// Waits until a node with a right clock has refused to reap the values.
fn have_reaping_refused(cluster: &mut Cluster) {
    wait_until("another node to be asked", || {
        let mut others = cluster.nodes[1..].iter_mut();
        others
            .any(|node| !node.process().logged.with("the clocks of this node and node").is_empty())
            .then_some(())
    });
}

fn found(store: &mut Store) -> usize {
    (0..KEYS).filter(|at| store.get(format!("key-{at}")).is_ok_and(|entry| entry.value().is_some())).count()
}

/// The clocks of these nodes are hours ahead for a while, and right again; then every value is there.
///
/// `meanwhile` waits until the nodes have acted on them.
fn outlives_wrong_clocks(of_nodes: Range<usize>, node_args: &[&str], meanwhile: fn(&mut Cluster)) {
    let Some(clock) = Preload::new("wall") else { return };
    let mut cluster = Cluster::with_node_args(3, 3, &[&["--segment-bytes", "64KiB"], node_args].concat());
    for at in of_nodes {
        cluster.nodes[at].kill();
        clock.load_into(&mut cluster.nodes[at]);
        cluster.start_node(at);
        cluster.settle();
    }
    let options = cluster.store().options().clone();
    let mut store = Store::open(StoreOptions { ttl_ms: Some(HOUR_MS), ..options.clone() }).unwrap();
    for at in 0..KEYS {
        wait_until("a put that is taken", || store.put(format!("key-{at}"), "v".repeat(VALUE_BYTES)).ok());
    }
    // Each owner is asked.
    let mut store = Store::open(StoreOptions { r: 3, ..options }).unwrap();
    assert_eq!(found(&mut store), KEYS);
    clock.order(&(HOURS_OFF * 3600).to_string());
    meanwhile(&mut cluster);
    clock.order("0");
    wait_until("every value to be there again", || (found(&mut store) == KEYS).then_some(()));
}

#[test(busy)]
fn values_outlive_a_moment_in_which_all_clocks_are_hours_ahead() {
    outlives_wrong_clocks(0..3, &[], have_segments_looked_at);
}

#[test]
fn values_outlive_one_clock_that_is_ahead_for_long() {
    outlives_wrong_clocks(0..1, &["--reap-after", "1"], have_reaping_refused);
}

#[test]
fn values_outlive_two_nodes_whose_clocks_were_believed() {
    outlives_wrong_clocks(0..2, &["--reap-after", "1"], have_values_emptied);
}

#[test]
fn no_step_of_all_clocks_frees_a_held_lock_or_keeps_an_abandoned_one() {
    let Some(clock) = Preload::new("wall") else { return };
    let mut cluster = Cluster::new(3, 3);
    for at in 0..3 {
        cluster.nodes[at].kill();
        clock.load_into(&mut cluster.nodes[at]);
        cluster.start_node(at);
    }
    cluster.settle();
    cluster.create_strong("locks", Durability::Sync);
    let (mut store, lease) = (cluster.store_in("locks", 0), Duration::from_secs(8));
    let held = store.lock("held", lease).unwrap();
    clock.order(&(HOURS_OFF * 3600).to_string());
    assert!(!matches!(store.try_lock("held", lease, lease / 2), Ok(Some(_))), "a second holder");
    assert!(held.is_held());

    let take = Command::new(Condition::Absent, Action::Lease { holder: "dead".into(), ms: 2000 });
    wait_until("a lock that nobody renews", || store.execute("abandoned", &take).ok());
    clock.order("0");
    assert!(store.try_lock("abandoned", lease, PATIENCE).unwrap().is_some(), "it lasts for hours");
}
