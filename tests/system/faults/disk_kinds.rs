//! Disks that are small, have no size, have a quota, or copy on write: a node keeps the same promises on all.

use super::inspect::assert_sound;
use super::small_disk::SmallDisk;
use crate::common::cluster::Cluster;
use crate::common::preload::Preload;
use crate::common::wait_until;
use gtstore::client::{Error, Reason, Store};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const MIB: u64 = 1 << 20;
const VALUE_BYTES: usize = 128 << 10;
/// More values than fit on any of these disks.
const VALUES_MAX: usize = 400;

fn cluster_in(dir: &Path, args: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(0, 1);
    cluster.add_node_in(dir, args);
    cluster.settle();
    cluster
}

fn value(at: usize) -> Vec<u8> {
    vec![at.to_le_bytes()[0]; VALUE_BYTES]
}

fn is_disk_full(error: &Error) -> bool {
    matches!(error.reason, Some(Reason::DiskFull { .. }))
}

/// Stores values until one is refused for lack of space, and returns their number.
fn put_until_refused(store: &mut Store) -> usize {
    let is_refused = |at: &usize| {
        wait_until("a put, or its refusal", || match store.put(at.to_string(), value(*at)) {
            Ok(_) => Some(false),
            Err(error) => is_disk_full(&error).then_some(true),
        })
    };
    (0..VALUES_MAX).find(is_refused).unwrap()
}

/// Restarts the node after a signal, and reads the first `count` values.
fn restart_and_read(cluster: &mut Cluster, signal: &str, count: usize) {
    let node = &mut cluster.nodes[0];
    node.process().signal(signal);
    assert_eq!(node.process().wait().success(), signal == "TERM");
    node.kill();
    cluster.start_all();
    cluster.settle();
    let mut store = cluster.store();
    (0..count)
        .for_each(|at| assert!(store.get(at.to_string()).unwrap().value().unwrap() == &value(at), "{at}"));
}

/// Deletes two of three values, so that compaction has to rewrite the others. Puts then return without other help.
fn delete_until_puts_return(cluster: &mut Cluster, count: usize) {
    let mut store = cluster.store();
    for at in (0..count).filter(|at| at % 3 != 0) {
        wait_until("a delete", || store.delete(at.to_string()).ok());
    }
    wait_until("a put", || store.put("again", value(0)).ok());
    (0..count).for_each(|at| assert_eq!(store.get(at.to_string()).unwrap().value().is_some(), at % 3 == 0));
    cluster.nodes[0].kill();
    assert_sound(&cluster.nodes[0].dir);
}

#[test]
fn a_disk_without_a_size_takes_puts() {
    let Some(disk) = SmallDisk::tmpfs(0) else { return };
    let mut cluster = cluster_in(&disk.node_dir(), &[]);
    cluster.store().put("0", value(0)).unwrap();
    restart_and_read(&mut cluster, "TERM", 1);
}

#[test(busy)]
fn a_small_disk_holds_data_in_most_of_its_space_and_is_emptied_by_deletes() {
    let Some(disk) = SmallDisk::tmpfs(24 * MIB) else { return };
    let mut cluster = cluster_in(&disk.node_dir(), &[]);
    let count = put_until_refused(&mut cluster.store());
    assert!((14 * MIB..18 * MIB).contains(&((count * VALUE_BYTES) as u64)), "{count} values");
    delete_until_puts_return(&mut cluster, count);
}

#[test(story)]
fn a_declared_quota_is_kept_like_the_size_of_a_disk() {
    let temp = tempfile::tempdir().unwrap();
    let mut cluster = cluster_in(temp.path(), &["--disk-quota-bytes", "16MiB"]);
    let count = put_until_refused(&mut cluster.store());
    assert!((9 * MIB..13 * MIB).contains(&((count * VALUE_BYTES) as u64)), "{count} values");
    delete_until_puts_return(&mut cluster, count);
}

#[test(busy)]
fn at_a_hidden_quota_puts_are_refused_and_restarts_reads_and_deletes_go_on() {
    let Some(disk) = SmallDisk::btrfs_with_quota(24 * MIB) else { return };
    let mut cluster = cluster_in(&disk.node_dir(), &["--segment-bytes", "1MiB"]);
    let count = put_until_refused(&mut cluster.store());
    for signal in ["KILL", "TERM"] {
        restart_and_read(&mut cluster, signal, count);
    }
    delete_until_puts_return(&mut cluster, count);
}

#[test]
fn on_a_copy_on_write_disk_that_another_file_fills_a_node_stops_starts_reads_and_deletes() {
    let (Some(disk), Some(cow)) = (SmallDisk::tmpfs(24 * MIB), Preload::new("cow")) else { return };
    let mut cluster = cluster_in(&disk.node_dir(), &[]);
    cow.load_into(&mut cluster.nodes[0]);
    let mut store = cluster.store();
    (0..30).for_each(|at| drop(store.put(at.to_string(), value(at)).unwrap()));
    for signal in ["KILL", "KILL", "TERM"] {
        disk.fill();
        restart_and_read(&mut cluster, signal, 30);
    }
    let mut store = cluster.store();
    wait_until("a delete", || store.delete("29").ok());
    assert!(store.put("more", "x").is_err_and(|error| is_disk_full(&error)));

    // The other file also takes the space that the node has released.
    disk.fill();
    assert!(store.delete("28").is_err(), "it waits for room");
    wait_until("a delete that is refused", || store.delete("27").err().filter(is_disk_full));
    restart_and_read(&mut cluster, "TERM", 28);
    disk.unload();
    delete_until_puts_return(&mut cluster, 28);
}

#[test]
fn a_data_directory_is_made_below_one_that_cannot_be_read() {
    let above = tempfile::tempdir().unwrap();
    let mut cluster = cluster_in(&above.path().join("node"), &[]);
    let node = &mut cluster.nodes[0];
    node.kill();
    if rustix::process::getuid().is_root() {
        // Permissions bind root only without its capabilities.
        node.under(&["setpriv", "--bounding-set=-all", "--inh-caps=-all"]);
    }
    node.dir = above.path().join("new");
    fs::set_permissions(above.path(), Permissions::from_mode(0o300)).unwrap();
    cluster.start_node(0);
    fs::set_permissions(above.path(), Permissions::from_mode(0o700)).unwrap();
}
