//! Strong keys when all processes are killed, and their lifetimes when a clock is wrong.

use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::preload::Preload;
use crate::common::{Stop, wait_until};
use gtstore::client::{Store, StoreOptions};
use gtstore_protocol::ring::Durability;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Enough keys that every node leads some.
const KEYS: usize = 24;
const LIFETIME: Duration = Duration::from_secs(3);
const LATE_MAX: Duration = Duration::from_secs(2);

fn keys(prefix: &str) -> Vec<String> {
    (0..KEYS).map(|at| format!("{prefix}-{at}")).collect()
}

fn outlives_sigkill(durability: Durability) {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("strong", durability);
    let (keys, round) = (keys("key"), AtomicUsize::new(0));
    // The last acknowledged value of each key, and its version.
    let mut acknowledged = [(0, 0); KEYS];
    for _ in 0..2 {
        let mut store = cluster.store_in("strong", 0);
        store.put("deleted", "value").unwrap();
        store.delete("deleted").unwrap();
        let (stop, enough) = (Stop::default(), round.load(Relaxed) + 10);
        std::thread::scope(|scope| {
            let _writing = stop.guard();
            scope.spawn(|| {
                while !stop.is_set() {
                    let value = round.fetch_add(1, Relaxed) + 1;
                    let results = store.put_many(keys.iter().map(|key| (key, value.to_string())));
                    for (last, result) in acknowledged.iter_mut().zip(results) {
                        let Ok(written) = result else { continue };
                        let version = written.context.version().unwrap();
                        assert!(version > last.1, "versions rise, also across a restart");
                        *last = (value, version);
                    }
                }
            });
            wait_until("some rounds of writes", || (round.load(Relaxed) > enough).then_some(()));
            cluster.kill_all();
        });
        cluster.start_all();
        cluster.settle();
        let mut store = cluster.store_in("strong", 1);
        for (key, (value, version)) in keys.iter().zip(acknowledged) {
            let entry = wait_until("a read", || store.get(key).ok());
            let held: usize = String::from_utf8_lossy(entry.value().unwrap()).parse().unwrap();
            assert!(value > 0 && held >= value, "{key} is {held}, after {value} was acknowledged");
            assert_eq!(entry.context.version().cmp(&Some(version)), held.cmp(&value), "{key}");
        }
        assert_eq!(wait_until("a read", || store.get("deleted").ok()).value(), None);
    }
}

#[test(story)]
fn synced_writes_outlive_sigkill_of_all_processes() {
    outlives_sigkill(Durability::Sync);
}

#[test]
fn writes_in_the_page_cache_outlive_sigkill_of_all_processes() {
    outlives_sigkill(Durability::Os);
}

/// Puts keys. Returns each with the times at which its put was sent and answered.
fn put_timed(store: &mut Store, prefix: &str) -> Vec<(String, Instant, Instant)> {
    let put = |key: String| {
        wait_until("a put that is taken", || {
            let sent = stopwatch();
            store.put(&key, "value").ok().map(|_| (key.clone(), sent, stopwatch()))
        })
    };
    keys(prefix).into_iter().map(put).collect()
}

/// One node dies and another's clock jumps. Keys from before and after that end on time.
fn lifetimes_hold(seconds_off: i32) {
    let Some(clock) = Preload::new("wall") else { return };
    let mut cluster = Cluster::new(3, 3);
    cluster.nodes[0].kill();
    clock.load_into(&mut cluster.nodes[0]);
    cluster.start_node(0);
    cluster.create_strong("strong", Durability::Sync);
    let options = cluster.store_in("strong", 0).options().clone();
    let mut store =
        Store::open(StoreOptions { ttl_ms: Some(LIFETIME.as_millis() as u64), ..options }).unwrap();
    let mut alive = put_timed(&mut store, "before");
    cluster.nodes[2].kill();
    clock.order(&seconds_off.to_string());
    alive.extend(put_timed(&mut store, "after"));
    let (mut shortest, mut longest) = (Duration::MAX, Duration::ZERO);
    wait_until("all keys to end", || {
        alive.retain(|(key, sent, answered)| {
            let age = answered.elapsed();
            let Ok(entry) = store.get(key) else { return true };
            if entry.value().is_some() {
                longest = longest.max(age);
                assert!(age <= LIFETIME + LATE_MAX, "{key} is there after {age:?}");
            } else {
                shortest = shortest.min(sent.elapsed());
                assert!(shortest >= LIFETIME, "{key} ended after {shortest:?}");
            }
            entry.value().is_some()
        });
        alive.is_empty().then_some(())
    });
    println!(
        "clock {seconds_off:+} s, lifetime {LIFETIME:?}: first missed at {shortest:?}, last seen at {longest:?}"
    );
}

#[test(timed)]
fn lifetimes_hold_with_one_node_dead_and_one_clock_an_hour_ahead() {
    lifetimes_hold(3600);
}

#[test(timed)]
fn lifetimes_hold_with_one_node_dead_and_one_clock_an_hour_behind() {
    lifetimes_hold(-3600);
}
