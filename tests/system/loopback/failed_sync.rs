//! Syncs that fail below the process, on most owners at once: the disk then lacks what was written, and nothing in the
//! files says so. The nodes must not take that for a key that was never there.

use crate::common::client::{Client, terms, time_left};
use crate::common::cluster::Cluster;
use crate::common::preload::Preload;
use crate::common::wait_until;
use crate::faults::small_disk::FailingDisk;
use crate::faults::strace::Trace;
use gtstore::client::{Store, StoreOptions};
use gtstore_protocol::ring::{Conflict, Durability};
use gtstore_protocol::wire::client::{ClientRequest, DataRequest};
use rustix::fs::{Advice, fadvise};
use rustix::process::Signal;
use std::fs::File;
use std::os::unix::process::ExitStatusExt;

/// Acknowledged once it is written to the file.
const UNSYNCED: &str = "unsynced";
/// Enough keys that each node is the first owner of some.
const KEYS_IN_HAND: usize = 64;
/// How the log says that a stopping process does not wait any longer.
const OVERDUE: &str = "requests in flight were not finished";

/// A store that asks owners alone. `w`: how many must take a write.
fn strict(cluster: &Cluster, keyspace: &str, w: u8) -> Store {
    let options = cluster.store_in(keyspace, 0).options().clone();
    Store::open(StoreOptions { strict: true, w, ..options }).unwrap()
}

/// Has the syncs fail, and waits until the first two nodes have exited because of that.
fn fail_and_exit(cluster: &mut Cluster, disk: &Preload) {
    disk.order("fail");
    for node in &mut cluster.nodes[..2] {
        assert_eq!(node.process().wait().code(), Some(1));
        node.process().logged.after("a sync failed");
    }
}

/// Has the write-backs of the first two nodes fail, and kills them before their next sync. The error is reported only
/// to a process that runs with `disk` loaded.
fn fail_and_kill(cluster: &mut Cluster, disk: &Preload) {
    disk.order("kill");
    for node in &mut cluster.nodes[..2] {
        assert_eq!(node.process().wait().code(), None);
    }
}

fn outlives_failed_syncs(fail: impl FnOnce(&mut Cluster, &Preload)) {
    outlives_failed_syncs_of(Cluster::new(3, 3), fail);
}

/// Two of three owners lose an acknowledged write and end, which `fail` brings about. They start again while the third
/// one, which has it, does not answer.
fn outlives_failed_syncs_of(mut cluster: Cluster, fail: impl FnOnce(&mut Cluster, &Preload)) {
    let Some(disk) = Preload::new("disk") else { return };
    for at in 0..2 {
        cluster.nodes[at].kill();
        disk.load_into(&mut cluster.nodes[at]);
        cluster.start_node(at);
        cluster.settle();
    }
    cluster.create_keyspace(UNSYNCED, Conflict::Lww, Durability::Os);
    strict(&cluster, "", 3).put("synced", "v").unwrap();

    // No sync of the log gets through from here on, so that what is written is what is lost.
    disk.order("hang");
    strict(&cluster, UNSYNCED, 3).put("acknowledged", "v").unwrap();
    fail(&mut cluster, &disk);
    for node in &mut cluster.nodes[..2] {
        node.kill();
    }
    disk.order("");
    cluster.nodes[2].process().signal("STOP");
    cluster.start_all();

    // Two of three are enough to say that a key of a `sync` keyspace was never there.
    let is_missing = |store: &mut Store, key| store.get(key).is_ok_and(|entry| entry.value().is_none());
    let mut synced = strict(&cluster, "", 0);
    wait_until("the two to vouch for something", || is_missing(&mut synced, "never written").then_some(()));
    assert_eq!(synced.get("synced").unwrap().value().unwrap(), "v");
    assert!(!is_missing(&mut strict(&cluster, UNSYNCED, 0), "acknowledged"));

    cluster.nodes[2].process().signal("CONT");
    cluster.settle();
    let mut unsynced = strict(&cluster, UNSYNCED, 0);
    let found = wait_until("the third owner's copy", || unsynced.get("acknowledged").ok());
    assert_eq!(found.value().unwrap(), "v");
}

#[test]
fn what_a_failed_sync_has_lost_is_not_said_to_be_missing() {
    outlives_failed_syncs(fail_and_exit);
}

#[test]
fn nor_is_it_if_the_process_is_killed_before_it_learns_of_the_failure() {
    outlives_failed_syncs(fail_and_kill);
}

#[test]
fn nor_is_it_if_a_real_device_fails_the_sync_in_which_the_process_is_killed() {
    let (Some(first), Some(second)) = (FailingDisk::new(), FailingDisk::new()) else { return };
    let (disks, mut cluster) = ([first, second], Cluster::new(0, 3));
    disks.iter().for_each(|disk| cluster.add_node_in(&disk.mounted.node_dir(), &[]));
    cluster.add_node(&[]);
    cluster.settle();
    outlives_failed_syncs_of(cluster, |cluster, _| {
        for (node, disk) in cluster.nodes.iter_mut().zip(&disks) {
            node.kill();
            // This stands for the killed process's sync, which has taken the file's report of the error.
            let segment = File::open(node.dir.join(format!("log-{:016x}", 0))).unwrap();
            disk.fail_during(|| drop(segment.sync_data().unwrap_err()));
            fadvise(&segment, 0, None, Advice::DontNeed).unwrap();
        }
    });
}

#[test]
fn nor_is_it_if_the_next_start_is_killed_while_it_asks_for_the_error() {
    let traces = tempfile::tempdir().unwrap();
    let Some(trace) = Trace::injecting(traces.path(), "syncfs:signal=KILL") else { return };
    outlives_failed_syncs(|cluster, disk| {
        fail_and_kill(cluster, disk);
        for node in &mut cluster.nodes[..2] {
            trace.over(node);
            node.launch(Some(&cluster.manager.addr()));
            assert_eq!(node.process().wait().code(), None);
            node.under(&[]);
        }
    });
}

#[test]
fn a_stop_signal_while_a_start_asks_for_the_error_ends_it_and_leaves_no_doubt() {
    let traces = tempfile::tempdir().unwrap();
    let Some(trace) = Trace::injecting(traces.path(), "syncfs:signal=TERM") else { return };
    let mut cluster = Cluster::new(1, 1);
    let (manager, node) = (cluster.manager.addr(), &mut cluster.nodes[0]);
    node.kill();
    // A doubt would be recorded in this file.
    let identity = node.dir.join("identity");
    let before = std::fs::read(&identity).unwrap();
    trace.over(node);
    node.launch(Some(&manager));
    assert_eq!(node.process().wait().signal(), Some(Signal::TERM.as_raw()));
    assert!(std::fs::read(&identity).unwrap() == before);
}

#[test]
fn nor_is_it_if_the_last_sync_of_a_process_fails_that_could_not_finish_its_requests() {
    outlives_failed_syncs(|cluster, disk| {
        let mut clients = [0, 1].map(|at| Client::of(&cluster.nodes[at].addr()));
        for (client, node) in clients.iter_mut().zip(&mut cluster.nodes) {
            client.ask(&ClientRequest::Status).unwrap();
            // Those of which the node is the first owner wait for its sync, and keep it from stopping at once.
            for key in 0..KEYS_IN_HAND {
                let (terms, write) = (terms("", &format!("in hand {key}")), client.write("v", None));
                client.begin(&time_left(DataRequest::Put { terms, write }));
            }
            node.process().signal("TERM");
        }
        cluster.nodes[..2].iter_mut().for_each(|node| drop(node.process().logged.after(OVERDUE)));
        fail_and_exit(cluster, disk);
    });
}
