//! The client library in a program that has other things to do than to wait for answers.

use super::{Dev, kill};
use crate::common::{wait_out, wait_until};
use gtstore::client::{Call, SharedStore, Store, StoreOptions};
use std::time::Duration;

#[test]
fn calls_lose_no_time_while_nobody_waits_for_them() {
    let dev = Dev::start(1, 1, None);
    let options = StoreOptions { timeout_ms: 400, ..StoreOptions::new(dev.manager()) };
    // The program is busy with something else for longer than its calls may take.
    let busy = Duration::from_millis(2 * u64::from(options.timeout_ms));
    let mut store = Store::open(options).unwrap();
    let submit = |store: &mut Store, at: usize| {
        let item = store.item(format!("key{at}"), 0);
        store.submit(Call::Put { item, value: "v".into(), context: None });
    };
    (0..300).for_each(|at| submit(&mut store, at));
    // The first answer is there, and the others are on their way.
    store.next_done().unwrap().unwrap().1.unwrap();
    wait_out(busy);
    submit(&mut store, 300);
    wait_out(busy);
    for _ in 0..300 {
        store.next_done().unwrap().unwrap().1.unwrap();
    }
    assert!(store.next_done().unwrap().is_none());
}

#[test]
fn a_batch_leaves_the_outcomes_of_submitted_calls_to_their_caller() {
    let dev = Dev::start(1, 1, None);
    let mut store = Store::open(StoreOptions::new(dev.manager())).unwrap();
    let refused = store.submit(Call::Put { item: store.item("", 0), value: "v".into(), context: None });
    assert!(store.put_many([("a", "1"), ("b", "2")]).iter().all(Result::is_ok));
    assert!(matches!(store.next_done(), Ok(Some((call, Err(_)))) if call == refused));
}

#[test]
fn threads_share_a_store_and_its_keys_are_listed_once() {
    let dev = Dev::start(3, 3, None);
    let shared = SharedStore::connect(dev.manager()).unwrap();
    let keys_of = |worker| (0..600).map(move |at| format!("w{worker}:{at}"));
    std::thread::scope(|scope| {
        for worker in 0..4 {
            let shared = shared.clone();
            scope.spawn(move || {
                let value = format!("of {worker}");
                let put = |store: &mut Store| {
                    store.put_many(keys_of(worker).map(|key| (key, value.as_str()))).into_iter().collect()
                };
                let _: Vec<_> = shared.with(put).unwrap();
                assert!(shared.delete(format!("w{worker}:0")).unwrap().written);
            });
        }
    });
    let list = |prefix| shared.with(|store| store.keys(prefix)?.collect::<Result<Vec<_>, _>>());
    let mut listed: Vec<_> =
        list("w2:").unwrap().into_iter().map(|it| (it.key.to_vec(), it.value_bytes)).collect();
    let mut wanted: Vec<_> = keys_of(2).skip(1).map(|key| (key.into_bytes(), 4)).collect();
    listed.sort();
    wanted.sort();
    assert_eq!((listed, list("").unwrap().len()), (wanted, 4 * 599));

    dev.pids()[..2].iter().for_each(|&pid| kill("KILL", pid));
    let error = wait_until("two owners are gone", || list("").err());
    assert!(error.text.contains("keys may be missing"), "{error}");
}

#[test]
fn a_lifetime_holds_for_one_write() {
    let dev = Dev::start(1, 1, None);
    let mut store = Store::connect(dev.manager()).unwrap();
    store.with_ttl(Duration::from_secs(600)).put("a", "v").unwrap();
    store.put("b", "v").unwrap();
    assert_eq!(["a", "b"].map(|key| store.get(key).unwrap().values[0].expiry.is_some()), [true, false]);
    store.with_ttl(Duration::ZERO).put("b", "v").unwrap();
    wait_until("the value has ended", || store.get("b").unwrap().values.is_empty().then_some(()));
}
