//! `Store::watch` through faults, from positions, and in crowds.

use super::{View, contents, fill, next, scale};
use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::{Stop, wait_until};
use crate::http::metric;
use gtstore::client::{Call, Conflict, Durability, ErrorKind, Reason, Store, WatchEvent, WatchFrom, Watched};
use gtstore_net::clock;
use std::collections::BTreeSet;
use std::time::Duration;

/// Puts and deletes among a tenth as many keys.
fn change(store: &mut Store, changes: std::ops::Range<usize>) {
    let call = |store: &Store, at: usize| {
        let item = store.item(format!("key:{}", at * 7919 % (1000 * scale() + 1)), 0);
        if at.is_multiple_of(5) {
            Call::Delete { item, context: None }
        } else {
            Call::Put { item, value: at.to_string().into(), context: None }
        }
    };
    assert_eq!(
        store.insisting(|store| store.many(changes, call, Ok)).into_iter().find_map(Result::err),
        None
    );
}

/// Returns the number of resets after the first.
fn watch_through_three_kills_and_a_join(mut cluster: Cluster) -> usize {
    let (mut store, part) = (cluster.store_in("data", 0), 2500 * scale());
    let (mut watch, stop) = (store.watch(Watched::prefix(""), WatchFrom::Present).unwrap(), Stop::default());
    let mut view = std::thread::scope(|scope| {
        let guard = stop.guard();
        let watching = scope.spawn(|| {
            let mut view = View::default();
            while !stop.is_set() {
                watch
                    .next_within(Duration::from_millis(20))
                    .unwrap()
                    .into_iter()
                    .for_each(|it| view.take(it));
            }
            view
        });
        for round in 0..4 {
            let writing = scope.spawn(move || {
                change(&mut store, round * part..(round + 1) * part);
                store
            });
            if round < 3 {
                cluster.nodes[round].kill();
                cluster.start_node(round);
            } else {
                cluster.add_node(&[]);
            }
            store = writing.join().unwrap();
            cluster.settle();
        }
        drop(guard);
        watching.join().unwrap()
    });
    let stored = contents(&mut cluster.store_in("data", 0));
    view.reach(&mut watch, &stored);
    eprintln!("{} changes, {} keys, {} resets after the first", 4 * part, stored.len(), view.resets - 1);
    view.resets - 1
}

#[test(timed)]
fn one_call_without_a_wait_is_enough_to_connect() {
    let cluster = Cluster::new(1, 1);
    let store = cluster.store();
    let mut watch = store.watch(Watched::prefix(""), WatchFrom::Present).unwrap();
    assert_eq!(watch.next_within(Duration::ZERO).unwrap(), Some(WatchEvent::Reset));
}

#[test]
fn a_watcher_of_strong_keys_ends_equal_to_the_store() {
    let cluster = Cluster::new(3, 3);
    cluster.create_strong("data", Durability::Os);
    watch_through_three_kills_and_a_join(cluster);
}

#[test]
fn a_watcher_of_eventual_keys_is_reset_by_crashes_and_ends_equal_to_the_store() {
    let cluster = Cluster::new(3, 3);
    cluster.create_keyspace("data", Conflict::Lww, Durability::Os);
    assert!(watch_through_three_kills_and_a_join(cluster) > 0);
}

#[test(story)]
fn a_position_outlasts_a_restart_and_gives_only_what_has_changed() {
    let mut cluster = Cluster::new(1, 1);
    cluster.create_keyspace("data", Conflict::Lww, Durability::Sync);
    let mut store = cluster.store_in("data", 0);
    fill(&mut store, 0..3000, "old");
    let mut watch = store.watch(Watched::prefix("key:"), WatchFrom::Present).unwrap();
    assert_eq!((next(&mut watch), watch.position()), (WatchEvent::Reset, None));
    assert_eq!(watch.by_ref().take_while(|event| *event != Ok(WatchEvent::Synced)).count(), 3000);
    let position = watch.position().unwrap().to_string();
    drop(watch);
    fill(&mut store, 0..2, "new");
    store.delete("key:2").and(store.put("other", "new")).unwrap();
    cluster.nodes[0].stop();
    cluster.start_node(0);

    let from = WatchFrom::Position(position.parse().unwrap());
    let watch = store.watch(Watched::prefix("key:"), from.clone()).unwrap();
    let events = watch.map(Result::unwrap).take_while(|event| *event != WatchEvent::Synced);
    let keys: BTreeSet<_> = events.map(|event| event.key().cloned().expect("no reset")).collect();
    assert_eq!(Vec::from_iter(keys), ["key:0", "key:1", "key:2"]);
    // For other keys the position says nothing.
    assert_eq!(next(&mut store.watch(Watched::prefix("other"), from).unwrap()), WatchEvent::Reset);
}

#[test]
fn a_key_is_reported_as_it_is_and_when_it_expires() {
    let cluster = Cluster::new(3, 3);
    cluster.create_keyspace("carts", Conflict::Siblings, Durability::Os);
    let mut store = cluster.store_in("carts", 0);
    let mut watch = store.watch(Watched::key("ann"), WatchFrom::Present).unwrap();
    assert!(matches!([next(&mut watch), next(&mut watch)], [WatchEvent::Deleted { .. }, WatchEvent::Synced]));
    let mut values = |count| {
        while !matches!(next(&mut watch), WatchEvent::Put { entry, .. } if entry.values.len() == count) {}
    };
    store.put("ann", "milk").unwrap();
    values(1);
    let mut later = store.watch(Watched::key("ann"), WatchFrom::Changes).unwrap();
    assert_eq!(next(&mut later), WatchEvent::Synced);
    store.with_ttl(Duration::from_secs(3)).put("ann", "eggs").unwrap();
    values(2);
    values(1);
    assert_eq!(next(&mut later).key().unwrap(), "ann");
}

#[test]
fn a_watch_ends_with_the_reason() {
    let cluster = Cluster::new(1, 1);
    cluster.create_strong("data", Durability::Os);
    let mut store = cluster.store_in("data", 0);
    assert_eq!(store.watch(Watched::key(""), WatchFrom::Present).unwrap_err().reason, Some(Reason::EmptyKey));
    let mut wrong = store.watch(Watched::prefix(""), WatchFrom::Position("AAAA".parse().unwrap())).unwrap();
    assert_eq!((wrong.next().unwrap().unwrap_err().kind, wrong.next()), (ErrorKind::Usage, None));
    let mut watch = store.watch(Watched::prefix(""), WatchFrom::Changes).unwrap();
    assert_eq!(next(&mut watch), WatchEvent::Synced);
    store.delete_keyspace("data").unwrap();
    assert_eq!(watch.find_map(Result::err).unwrap().reason, Some(Reason::UnknownKeyspace));
}

#[test]
fn a_watcher_that_stands_still_costs_little_and_catches_up_with_large_values() {
    let mut cluster = Cluster::with_node_args(1, 1, &["--cache-bytes", "1MiB"]);
    let mut store = cluster.store();
    fill(&mut store, 0..60, &"a".repeat(1 << 20));
    let before = cluster.nodes[0].process().resident_kib();
    let mut watch = store.watch(Watched::prefix(""), WatchFrom::Present).unwrap();
    let mut view = View::default();
    view.take(next(&mut watch));
    fill(&mut store, 50..5000, "b");
    assert!(cluster.nodes[0].process().resident_kib() < before + 45_000, "50 MiB of values wait for it");
    view.reach(&mut watch, &contents(&mut store));
}

#[test(busy)]
fn each_of_a_crowd_of_watchers_hears_of_its_own_key() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("data", Durability::Os);
    let (mut store, count) = (cluster.store_in("data", 0), 1000 * scale());
    let before_kib = cluster.nodes[0].process().resident_kib();
    let mut watches = store.watches(5000).unwrap();
    for at in 1..=count {
        assert_eq!(watches.begin(Watched::key(format!("key:{at}")), WatchFrom::Changes), Ok(at as u64));
    }
    let mut hear_all = |is_it: &dyn Fn(u64, &WatchEvent) -> bool| {
        let (mut heard, until) = (BTreeSet::new(), clock::mono().after_ms(60_000));
        while heard.len() < count {
            let (id, batch) = watches.next_batch(until).unwrap().expect("a batch");
            assert!(batch.events.iter().all(|event| is_it(id, event) && heard.insert(id)), "{id}: {batch:?}");
        }
    };
    hear_all(&|_, event| *event == WatchEvent::Synced);
    assert_eq!(metric(&mut cluster.nodes[0], "gtstore_watches"), count as f64);
    let (kib, began) = (cluster.nodes[0].process().resident_kib().saturating_sub(before_kib), stopwatch());
    fill(&mut store, 1..count + 1, "value");
    hear_all(&|id, event| matches!(event, WatchEvent::Put { key, .. } if *key == format!("key:{id}")));
    eprintln!("{count} watchers take {kib} KiB; all keys were written and reported in {:?}", began.elapsed());
    drop(watches);
    wait_until("no watch is left", || {
        (metric(&mut cluster.nodes[0], "gtstore_watches") == 0.0).then_some(())
    });
}

#[test]
fn a_waiter_for_a_lock_watches_it() {
    let mut cluster = Cluster::new(1, 1);
    cluster.create_strong("locks", Durability::Os);
    let (store, lease) = (cluster.store_in("locks", 0), Duration::from_secs(60));
    let lock = store.lock("job", lease).unwrap();
    let waiter = std::thread::spawn(move || store.lock("job", lease).unwrap().fence());
    wait_until("it watches", || (metric(&mut cluster.nodes[0], "gtstore_watches") == 1.0).then_some(()));
    let fence = lock.fence();
    lock.release().unwrap();
    assert!(waiter.join().unwrap() > fence);
}
