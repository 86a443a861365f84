//! A sync that hangs: puts wait for it, and nothing else does.
//!
//! The sync is released only after the gets are answered, so a get that waits for it fails. A bound on their latency
//! would measure the scheduler of a busy machine instead.

use crate::common::cluster::{Cluster, status_of};
use crate::common::ledger::Ledger;
use crate::common::preload::Preload;
use crate::common::{PATIENCE, Timer};
use gtstore::client::{Store, StoreOptions};
use std::time::Duration;

/// Half of the values are in the cache, the others in the page cache.
const ARGS: &[&str] = &["--cache-bytes", "256KiB"];
const KEYS: usize = 400;
const BATCH: usize = 64;
const ROUNDS: usize = 4;
/// Each round's sync hangs for at least this time, and this many gets.
const HANG_MIN: Duration = Duration::from_millis(500);
const GETS_MIN: usize = 250;

fn read_for_a_round(ledger: &mut Ledger) {
    let (hang, mut gets) = (Timer::start(HANG_MIN), 0);
    while gets < GETS_MIN || !hang.is_over() {
        ledger.read_one().unwrap();
        gets += 1;
    }
}

#[test(busy)]
fn gets_and_heartbeats_go_on_while_a_sync_hangs() {
    let Some(disk) = Preload::new("disk") else { return };
    let mut cluster = Cluster::new(0, 1);
    cluster.add_node(ARGS);
    cluster.settle();
    let mut reader = Ledger::new(cluster.store(), "read", KEYS, 1);
    reader.write(KEYS);

    cluster.nodes[0].kill();
    disk.load_into(&mut cluster.nodes[0]);
    cluster.start_all();
    cluster.settle();
    // The puts must outlast the hang, whose end the gets decide.
    let timeout_ms = u32::try_from(PATIENCE.as_millis()).unwrap();
    let options = StoreOptions { timeout_ms, ..cluster.store().options().clone() };
    let mut writer = Ledger::new(Store::open(options).unwrap(), "written", KEYS, 2);

    for _ in 0..ROUNDS {
        disk.order("hang");
        let stored = std::thread::scope(|scope| {
            let puts = scope.spawn(|| writer.write(BATCH));
            read_for_a_round(&mut reader);
            let status = status_of(&cluster.manager.addr()).unwrap();
            assert!(status.nodes[0].health.is_up(), "the node's heartbeat has stopped: {status:?}");
            assert!(!puts.is_finished(), "the puts did not wait for their sync");
            disk.order("");
            puts.join().unwrap()
        });
        assert_eq!(stored, BATCH as u64, "{:?}", writer.refusal);
    }
    writer.check();
    reader.check();
}
