//! Transactions through the library, on real processes.
//!
//! `GTSTORE_TXN_PERCENT=100 cargo test --release --test system loopback::transactions -- --include-ignored --nocapture`
//! runs the tests that repeat something at their full size, and prints their figures. By default each takes a few
//! seconds.

mod bank;
mod contention;
mod prepared;
mod rules;

use crate::common::cluster::Cluster;
use crate::common::from_env;
use gtstore::client::{Store, StoreOptions};
use gtstore_protocol::ring::Durability;

const KEYSPACE: &str = "strong";
/// No transaction may wait longer for another.
const BLOCKED_MS_MAX: u32 = 10_000;

/// The size of a test: the share of `full` that the environment asks for, and at least `short`.
fn size(short: u64, full: u64) -> u64 {
    short.max(full * from_env("GTSTORE_TXN_PERCENT").unwrap_or(0) / 100)
}

fn cluster(nodes: usize) -> Cluster {
    let cluster = Cluster::new(nodes, 3);
    cluster.create_strong(KEYSPACE, Durability::Sync);
    cluster
}

/// A store whose calls wait as long as a transaction may be blocked.
fn patient_store(cluster: &Cluster, at: usize) -> Store {
    let options = cluster.store_in(KEYSPACE, at).options().clone();
    Store::open(StoreOptions { timeout_ms: BLOCKED_MS_MAX, ..options }).unwrap()
}

/// A value as a decimal number. A missing one is 0.
fn number(value: Option<impl AsRef<[u8]>>) -> i64 {
    value.map_or(0, |value| str::from_utf8(value.as_ref()).unwrap().parse().unwrap())
}

/// Checks the values of keys, by single reads and by a transaction. An empty text stands for a missing key.
#[track_caller]
fn assert_holds(store: &mut Store, pairs: &[(&str, &str)]) {
    let together = store.get_all(pairs.iter().map(|pair| pair.0)).unwrap();
    assert_eq!(together.len(), pairs.len());
    for (&(key, text), value) in pairs.iter().zip(together) {
        let expected = (!text.is_empty()).then_some(text.as_bytes());
        assert_eq!(value.as_deref(), expected, "{key} in a transaction");
        assert_eq!(store.get(key).unwrap().value().map(|value| &value[..]), expected, "{key} alone");
    }
}
