//! The client library in a program that has other things to do than to wait for answers.

use super::Dev;
use crate::common::wait_out;
use gtstore::client::{Call, Store, StoreOptions};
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
