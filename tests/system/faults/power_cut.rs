//! All servers of a cluster with default settings lose power at once, on a real file system.

use super::small_disk::PoweredDisk;
use crate::common::cluster::Cluster;
use crate::common::{from_env, wait_until};
use crate::redis::client::{Client, Value, addr_of};
use std::sync::atomic::{AtomicI64, Ordering};

/// How many increments each writer has had acknowledged before the power is cut.
const WRITES_MIN: i64 = 100;

/// Increments a counter until its node is gone, and notes each acknowledged value.
fn count(addr: &str, key: &str, acknowledged: &AtomicI64) {
    let mut client = Client::connect(addr).unwrap();
    while let Ok(reply) = client.call(&["INCR", key]) {
        if let Value::Integer(value) = reply {
            acknowledged.store(value, Ordering::SeqCst);
        }
    }
}

/// Repeats a command until the cluster serves it.
fn served(addr: &str, line: &str) -> String {
    let words = Vec::from_iter(line.split(' '));
    wait_until(line, || match Client::connect(addr).ok()?.call(&words).ok()? {
        Value::Error(_) => None,
        reply => Some(reply.to_string()),
    })
}

/// `GTSTORE_POWER_CUTS` asks for another number.
#[test(busy)]
#[allow(clippy::print_stdout, reason = "the counts are for those who run more cuts")]
fn a_power_cut_of_all_servers_loses_no_acknowledged_write_and_no_lock() {
    let Some(disk) = PoweredDisk::new() else { return };
    let mut cluster = Cluster::in_dir(disk.mounted.path(), 3, 3);
    for cut in 0..from_env("GTSTORE_POWER_CUTS").unwrap_or(1) {
        let addrs = Vec::from_iter(cluster.nodes.iter_mut().map(addr_of));
        let writers =
            Vec::from_iter(addrs.iter().map(|addr| (addr, format!("count:{cut}:{addr}"), AtomicI64::new(0))));
        std::thread::scope(|scope| {
            for (addr, key, acknowledged) in &writers {
                scope.spawn(|| count(addr, key, acknowledged));
            }
            wait_until("writes through each node", || {
                writers.iter().all(|(_, _, count)| count.load(Ordering::SeqCst) >= WRITES_MIN).then_some(())
            });
            let taken = served(&addrs[0], &format!("SET lock:{cut} first NX EX 600"));
            cluster.kill_all();
            assert_eq!(taken, "OK");
        });
        disk.cut_power();
        cluster.nodes.iter().for_each(|node| node.reboot());
        cluster.start_all();

        let addr = addr_of(&mut cluster.nodes[1]);
        for (_, key, acknowledged) in &writers {
            let kept: i64 = served(&addr, &format!("INCRBY {key} 0")).parse().unwrap();
            let acknowledged = acknowledged.load(Ordering::SeqCst);
            println!("cut {cut}: {acknowledged} increments were acknowledged, and {kept} are kept");
            assert!(kept >= acknowledged, "cut {cut} has lost writes");
        }
        assert_eq!(served(&addr, &format!("SET lock:{cut} second NX EX 600")), "nil");
        cluster.settle();
    }
}
