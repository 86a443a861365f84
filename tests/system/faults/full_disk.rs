//! A full file system: puts are refused with the reason, the rest goes on, and puts are taken
//! again once there is room. A small tmpfs of each test's own; without root this is skipped.

use super::inspect::assert_sound;
use super::small_disk::SmallDisk;
use crate::common::cluster::Cluster;
use crate::common::ledger::Ledger;
use crate::common::wait_until;
use gtstore::client::{ErrorKind, Reason};

const DISK_BYTES: u64 = 48 << 20;
const RESERVE_BYTES: u64 = 16 << 20;
/// What the file of somebody else takes: what is left is written full in no time.
const BALLAST_BYTES: u64 = 28 << 20;
/// Their values alone take 22 MB: overwriting fewer would be compacted and never fill the disk.
const KEYS: usize = 20_000;
const BATCH: usize = 8;
/// Writes within which the disk must be full.
const WRITES_MAX: usize = 10 * KEYS;
/// Below what is ever left of the reserve: nothing looks at the free space more often than once a second.
const LEFT_BYTES_MIN: u64 = 1 << 20;
const SEGMENT_BYTES: u64 = 1 << 20;
const RESTARTS_MAX: usize = 10;

/// A cluster of one node on the disk.
fn cluster_on(disk: &SmallDisk, reserve: u64) -> Cluster {
    let mut cluster = Cluster::new(0, 1);
    let (segment, reserve) = (SEGMENT_BYTES.to_string(), reserve.to_string());
    let args = ["--segment-bytes", &segment, "--cache-bytes", "256KiB", "--disk-reserve-bytes", &reserve];
    cluster.add_node_in(&disk.node_dir(), &args);
    cluster.settle();
    cluster
}

/// Writes until it is refused for want of room.
fn write_until_refused(ledger: &mut Ledger) {
    ledger.refusal = None;
    let is_full = |ledger: &Ledger| {
        let reason = ledger.refusal.as_ref().and_then(|refusal| refusal.reason);
        matches!(reason, Some(Reason::DiskFull { .. }))
    };
    let was_refused = (0..WRITES_MAX / BATCH).any(|_| {
        wait_until("a write, or a refusal for want of room", || {
            let stored = ledger.stored;
            ledger.write(BATCH);
            (ledger.stored > stored || is_full(ledger)).then(|| is_full(ledger))
        })
    });
    assert!(was_refused, "none of {WRITES_MAX} writes was refused");
    let refusal = ledger.refusal.as_ref().unwrap();
    assert_eq!(refusal.kind, ErrorKind::Failed, "{refusal}");
}

/// Kills the node, starts it again, and reads everything.
fn restart_and_check(cluster: &mut Cluster, ledger: &mut Ledger) {
    cluster.nodes[0].kill();
    assert_sound(&cluster.nodes[0].dir);
    cluster.start_all();
    cluster.settle();
    ledger.check();
}

#[test(busy)]
fn puts_are_refused_before_the_reserve_is_used_up_and_taken_again_when_space_returns() {
    let Some(disk) = SmallDisk::tmpfs(DISK_BYTES) else { return };
    disk.load(BALLAST_BYTES);
    let mut cluster = cluster_on(&disk, RESERVE_BYTES);
    let mut ledger = Ledger::new(cluster.store(), "key", KEYS, 1);
    let pid = cluster.nodes[0].pid();
    for round in 0..2 {
        write_until_refused(&mut ledger);
        let left = disk.free_bytes();
        println!("refused with {left} bytes left after {} writes", ledger.stored);
        assert!(left > LEFT_BYTES_MIN, "the disk is full: {left} bytes are left");
        assert_eq!(ledger.delete(200), 200, "{:?}", ledger.refusal);
        (0..500).for_each(|_| ledger.read_one().unwrap());
        if round == 1 {
            restart_and_check(&mut cluster, &mut ledger);
        }

        disk.unload();
        wait_until("puts that are taken", || (ledger.write(BATCH) == BATCH as u64).then_some(()));
        assert!(round == 1 || cluster.nodes[0].pid() == pid && cluster.nodes[0].process().runs());
        disk.load(BALLAST_BYTES);
    }
    restart_and_check(&mut cluster, &mut ledger);
}

#[test(busy)]
fn a_disk_that_is_really_full_costs_nothing_that_was_acknowledged() {
    let Some(disk) = SmallDisk::tmpfs(DISK_BYTES) else { return };
    disk.load(BALLAST_BYTES);
    let mut cluster = cluster_on(&disk, 0);
    let mut ledger = Ledger::new(cluster.store(), "key", KEYS, 2);
    write_until_refused(&mut ledger);
    cluster.nodes[0].process().logged.after("the disk is full");
    println!("full with {} bytes left after {} writes", disk.free_bytes(), ledger.stored);
    (0..500).for_each(|_| ledger.read_one().unwrap());

    disk.unload();
    wait_until("puts that are taken", || (ledger.write(BATCH) == BATCH as u64).then_some(()));
    assert!(cluster.nodes[0].process().runs());
    restart_and_check(&mut cluster, &mut ledger);

    // Killed while nothing can be written: it comes back, is read from, and takes puts once there is room.
    disk.load(disk.free_bytes() - (1 << 20));
    write_until_refused(&mut ledger);
    let mut restart_on_full_disk = || {
        cluster.nodes[0].kill();
        disk.fill();
        assert_eq!(disk.free_bytes(), 0);
        restart_and_check(&mut cluster, &mut ledger);
        let logged = &cluster.nodes[0].process().logged;
        logged.after("log records back");
        let was_in_place = !logged.with("is written anew in its place").is_empty();
        // Recovery needs no room if the last segment was just sealed, and has room if it removes a draft. Further
        // writes make the log end elsewhere.
        if !was_in_place {
            disk.give_back(SEGMENT_BYTES / 3);
            wait_until("a put that is taken", || (ledger.write(BATCH) > 0).then_some(()));
        }
        write_until_refused(&mut ledger);
        was_in_place
    };
    let in_place = (0..RESTARTS_MAX).filter(|_| restart_on_full_disk()).take(2).count();
    assert_eq!(in_place, 2, "recoveries that had no room for a copy, of {RESTARTS_MAX}");
    disk.unload();
    wait_until("puts that are taken", || (ledger.write(BATCH) == BATCH as u64).then_some(()));
    restart_and_check(&mut cluster, &mut ledger);
}
