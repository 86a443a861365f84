//! Data directories that are put back from a snapshot, copied with their machine, or used from two hosts at once. Real
//! processes; every wait is for a condition.

use crate::common::client::Client;
use crate::common::cluster::{Cluster, status_of};
use crate::common::preload::Preload;
use crate::common::process::{Port, Server};
use crate::common::wait_until;
use gtstore::client::Store;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest};
use rustix::fs::{CWD, Mode, mkfifoat};
use std::io;
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

const KEYS: usize = 100;
/// Deleted keys are forgotten soon.
const ARGS: &[&str] = &["--reap-after", "1", "--compare-every", "1"];

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").args(["-a"]).args([from, to]).status().unwrap().success());
}

fn names(prefix: &str) -> impl Iterator<Item = String> {
    (0..KEYS).map(move |at| format!("{prefix}-{at}"))
}

fn put_all(store: &mut Store, prefix: &str, value: &'static str) {
    for name in names(prefix) {
        wait_until("a stored value", || store.put(&name, value).ok());
    }
}

/// How many of the keys have this value.
fn count(store: &mut Store, prefix: &str, value: &str) -> usize {
    names(prefix).filter(|name| store.get(name).unwrap().value().is_some_and(|held| held == value)).count()
}

/// Whether a node has anything of such keys, be it that they were deleted.
fn holds(cluster: &Cluster, at: usize, prefix: &'static str) -> bool {
    let dump = ClientRequest::Dump { keyspace: String::new(), prefix: prefix.into(), after: None };
    match Client::of(&cluster.nodes[at].addr()).ask(&dump) {
        Ok(ClientReply::Dump { entries, .. }) => !entries.is_empty(),
        other => panic!("{other:?}"),
    }
}

/// Sets the last node back to a copy of its directory, after what `meanwhile` does to the cluster.
fn put_back(cluster: &mut Cluster, meanwhile: impl FnOnce(&Cluster)) {
    let dir = cluster.nodes[2].dir.clone();
    let snapshot = dir.with_extension("snapshot");
    cluster.nodes[2].kill();
    copy(&dir, &snapshot);
    cluster.start_all();
    cluster.settle();
    meanwhile(cluster);
    cluster.nodes[2].kill();
    std::fs::remove_dir_all(&dir).unwrap();
    std::fs::rename(&snapshot, &dir).unwrap();
    cluster.start_all();
}

#[test]
fn what_a_node_acknowledges_after_it_was_put_back_to_a_snapshot_stays() {
    let mut cluster = Cluster::new(3, 3);
    put_back(&mut cluster, |cluster| {
        put_all(&mut cluster.store_from(2), "other", "x");
        put_all(&mut cluster.store_from(2), "key", "old");
    });
    let mut through = cluster.store_from(2);
    put_all(&mut through, "key", "new");
    cluster.settle();
    for at in 0..3 {
        let mut store = cluster.store_from(at);
        assert_eq!(
            (count(&mut store, "key", "new"), count(&mut store, "other", "x")),
            (KEYS, KEYS),
            "node {at}"
        );
    }
}

#[test]
fn deleted_keys_do_not_return_with_a_node_that_was_put_back_to_before_they_were() {
    let mut cluster = Cluster::with_node_args(3, 3, ARGS);
    put_all(&mut cluster.store(), "secret", "v");
    put_all(&mut cluster.store(), "kept", "v");
    put_back(&mut cluster, |cluster| {
        let mut store = cluster.store();
        names("secret").for_each(|name| drop(store.delete(&name).unwrap()));
        // Forgotten by all: nothing is left to say that there was a delete.
        wait_until("deleted keys to be forgotten", || {
            (0..3).all(|at| !holds(cluster, at, "secret")).then_some(())
        });
    });
    cluster.settle();
    let is_whole =
        || status_of(&cluster.manager.addr()).unwrap().nodes.iter().all(|node| node.vitals.forgetful == 0);
    wait_until("copies to be compared", || is_whole().then_some(()));
    for at in 0..3 {
        let mut store = cluster.store_from(at);
        assert_eq!(
            (count(&mut store, "secret", "v"), count(&mut store, "kept", "v")),
            (0, KEYS),
            "node {at}"
        );
    }
}

/// A copy of the last node's directory, made while that one did not run. It runs again.
fn clone_last(cluster: &mut Cluster) -> PathBuf {
    cluster.nodes[2].kill();
    let clone = cluster.nodes[2].dir.with_extension("clone");
    copy(&cluster.nodes[2].dir, &clone);
    cluster.start_all();
    cluster.settle();
    clone
}

/// A node is started on a copy of another one's directory, changed by `change`, while that one runs.
fn joins_as_its_own(change: impl FnOnce(&Path)) {
    let mut cluster = Cluster::new(3, 3);
    put_all(&mut cluster.store(), "key", "old");
    let clone = clone_last(&mut cluster);
    change(&clone);
    cluster.add_node_in(&clone, &[]);
    cluster.settle();
    assert!(clone.join("copied-1/identity").exists(), "what was copied is put by, not lost");
    put_all(&mut cluster.store_from(3), "key", "new");
    put_all(&mut cluster.store_from(2), "other", "x");
    for at in 0..4 {
        let mut store = cluster.store_from(at);
        assert_eq!(
            (count(&mut store, "key", "new"), count(&mut store, "other", "x")),
            (KEYS, KEYS),
            "node {at}"
        );
    }
}

#[test]
fn a_machine_made_from_another_ones_image_joins_as_a_node_of_its_own() {
    joins_as_its_own(|_| {});
}

#[test]
fn so_does_one_that_only_the_manager_can_tell_whose_copy_it_is() {
    joins_as_its_own(|clone| std::fs::remove_file(clone.join("table")).unwrap());
}

/// Has all who connect to a listener, and have connected already, talk to the server at this address.
fn forward(listener: TcpListener, to: String) {
    let copy = |mut from: TcpStream, mut to: TcpStream| {
        std::thread::spawn(move || drop(io::copy(&mut from, &mut to)));
    };
    std::thread::spawn(move || {
        for near in listener.incoming().map_while(Result::ok) {
            let Ok(far) = TcpStream::connect(&to) else { continue };
            copy(near.try_clone().unwrap(), far.try_clone().unwrap());
            copy(far, near);
        }
    });
}

#[test]
fn a_process_that_is_told_to_stop_while_it_begins_anew_ends() {
    let mut cluster = Cluster::new(3, 3);
    let clone = clone_last(&mut cluster);
    std::fs::remove_file(clone.join("table")).unwrap();
    let way = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut second = Server::storage(&clone, &[]);
    second.start(Some(&way.local_addr().unwrap().to_string()));

    // Who opens the lock file a second time waits there until somebody reads from it.
    let lock = clone.join("lock");
    std::fs::remove_file(&lock).unwrap();
    mkfifoat(CWD, &lock, Mode::RUSR | Mode::WUSR).unwrap();
    forward(way, cluster.manager.addr());
    let files = PathBuf::from(format!("/proc/{}/fd", second.pid().unwrap()));
    let is_old_lock = |file: &Path| file.to_string_lossy().ends_with("lock (deleted)");
    wait_until("the process to let go of the directory", || {
        let mut open = std::fs::read_dir(&files).unwrap().map(|entry| entry.unwrap().path());
        (!open.any(|file| std::fs::read_link(file).is_ok_and(|file| is_old_lock(&file)))).then_some(())
    });
    second.process().signal("TERM");
    let _reader = std::fs::File::open(lock).unwrap();
    assert_eq!(second.process().wait().code(), Some(0));
}

/// Checks that a second process on the directory of the first node is refused, and says why.
fn is_refused(second: &mut Server, cluster: &Cluster) {
    second.launch(Some(&cluster.manager.addr()));
    let process = second.process();
    assert_eq!(process.wait().code(), Some(1));
    let why = process.logged.after("the data directory ");
    assert!(why.contains("is in use by the process at") && why.contains(&cluster.nodes[0].addr()), "{why}");
}

#[test]
fn a_second_process_on_a_directory_is_refused_also_where_no_lock_says_so() {
    let Some(no_locks) = Preload::new("locks") else { return };
    let mut cluster = Cluster::new(1, 1);
    put_all(&mut cluster.store(), "key", "v");
    let mut second = Server::storage(&cluster.nodes[0].dir, &[]);
    no_locks.load_into(&mut second);
    is_refused(&mut second, &cluster);
    put_all(&mut cluster.store(), "more", "v");
    cluster.nodes[0].kill();
    cluster.start_all();
    cluster.settle();
    let mut store = cluster.store();
    assert_eq!((count(&mut store, "key", "v"), count(&mut store, "more", "v")), (KEYS, KEYS));
}

#[test]
fn nor_does_it_take_the_directory_for_a_copy_once_it_has_begun_a_life_there() {
    let Some(no_locks) = Preload::new("locks") else { return };
    let mut cluster = Cluster::new(1, 1);
    put_all(&mut cluster.store(), "key", "v");
    let mut second = Server::storage(&cluster.nodes[0].dir, &[]);
    no_locks.load_into(&mut second);

    // The first process does not answer in time, and the manager cannot be asked.
    let nobody = Port::any();
    cluster.nodes[0].process().signal("STOP");
    second.start(Some(&nobody.addr()));
    second.kill();
    cluster.nodes[0].process().signal("CONT");

    is_refused(&mut second, &cluster);
    assert!(!cluster.nodes[0].dir.join("copied-1").exists(), "the data of a running node was moved");
    assert_eq!(count(&mut cluster.store(), "key", "v"), KEYS);
}
