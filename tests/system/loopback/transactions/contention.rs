//! Many clients run transactions on the same keys: each is atomic, isolated, and applied once.

use super::{BLOCKED_MS_MAX, KEYSPACE, cluster, number, patient_store, size};
use crate::common::Stop;
use crate::common::gate::stopwatch;
use crate::common::proxy::Proxy;
use gtstore::client::{Error, Op, Store, StoreOptions, Transaction};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// Runs clients with the numbers from 0 on threads, and returns their results in that order.
fn together<T: Send>(clients: usize, client: impl Fn(usize) -> T + Sync) -> Vec<T> {
    let client = &client;
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..clients).map(|id| scope.spawn(move || client(id))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    })
}

#[test(busy)]
fn readers_never_see_a_mix_of_what_eight_threads_put_into_32_keys() {
    const WRITERS: usize = 8;
    const READERS: usize = 8;
    const KEYS: usize = 32;
    let (cluster, wanted) = (cluster(3), size(40, 100_000));
    // Each client names the keys in another order.
    let keys = |id: usize| (0..KEYS).map(move |at| format!("key-{}", (at * (2 * id + 1) + id) % KEYS));
    let options = patient_store(&cluster, 0).options().clone();
    let (stop, writes, reads, began) = (Stop::default(), AtomicU64::new(0), AtomicU64::new(0), stopwatch());
    let seen = together(WRITERS + READERS, |id| {
        let _working = stop.guard();
        let (mut store, mut seen) = (Store::open(options.clone()).unwrap(), BTreeSet::new());
        for round in (0..).take_while(|_| !stop.is_set()) {
            if id < WRITERS {
                store.put_all(keys(id).map(|key| (key, format!("{id}-{round}")))).unwrap();
                writes.fetch_add(1, Relaxed);
                continue;
            }
            let mut values = store.get_all(keys(id)).unwrap();
            assert!(
                values.len() == KEYS && values.iter().all(|value| *value == values[0]),
                "a mix: {values:?}"
            );
            seen.extend(values.remove(0));
            // Reads that met no change of the keys would prove nothing.
            if reads.fetch_add(1, Relaxed) + 1 >= wanted && seen.len() > 2 {
                break;
            }
        }
        seen
    });
    let (seconds, writes, reads) = (began.elapsed().as_secs_f64(), writes.into_inner(), reads.into_inner());
    println!(
        "{reads} reads ({:.0} a second) saw {} of {writes} writes ({:.0} a second) in {seconds:.1} s, and no mix",
        reads as f64 / seconds,
        seen.into_iter().flatten().collect::<BTreeSet<_>>().len(),
        writes as f64 / seconds,
    );
}

#[test(busy)]
fn transfers_are_applied_once_and_return_their_first_results_although_connections_are_cut() {
    const CLIENTS: usize = 8;
    const ACCOUNTS: [&str; 5] = ["ann", "bob", "cat", "dan", "eve"];
    let (cluster, each, proxy) = (cluster(3), size(30, 5000) as usize, Arc::<Proxy>::default());
    let options = StoreOptions {
        keyspace: KEYSPACE.to_owned(),
        timeout_ms: BLOCKED_MS_MAX,
        ..StoreOptions::new(&proxy.before(&cluster.manager.addr()))
    };
    let told = together(CLIENTS, |id| {
        let mut store = Store::open(options.clone()).unwrap();
        let transfer = |round: usize| {
            let (source, target) = ((id + round) % ACCOUNTS.len(), (id + 2 * round) % ACCOUNTS.len());
            let amount = (round * CLIENTS + id) as i64;
            let transaction = Transaction::new()
                .then(Op::increment("count", 1))
                .then(Op::increment(ACCOUNTS[source], -amount))
                .then(Op::increment(ACCOUNTS[target], amount))
                .then(Op::get(ACCOUNTS[source]));
            (store.commit(transaction).unwrap(), source, target, amount)
        };
        (0..each).map(transfer).collect::<Vec<_>>()
    });
    let mut told = told.concat();
    let [inside, after, replies] = proxy.cuts();
    println!(
        "{} transfers; cuts: {inside} inside a request, {after} after one, {replies} before a reply",
        told.len()
    );
    assert!(inside > 0 && after > 0 && replies > 0);
    assert!(proxy.delivered() >= told.len() as u64, "clients bypassed the proxy");

    // The counts give the order of the transfers, and so every result.
    told.sort_by_key(|transfer| transfer.0.ops[0].number);
    assert!(told.is_sorted_by(|earlier, later| earlier.0.version < later.0.version));
    let mut balances = [0; ACCOUNTS.len()];
    for (count, (results, source, target, amount)) in (1..).zip(&told) {
        balances[*source] -= amount;
        let left = balances[*source];
        balances[*target] += amount;
        let ops = &results.ops;
        let returned = [ops[0].number, ops[1].number, ops[2].number, number(ops[3].value.as_ref())];
        assert_eq!(returned, [count, left, balances[*target], balances[*source]]);
    }
    let mut store = patient_store(&cluster, 0);
    assert_eq!(number(store.get("count").unwrap().value()), told.len() as i64);
    assert_eq!(store.get_all(ACCOUNTS).unwrap().into_iter().map(number).collect::<Vec<_>>(), balances);
}

#[test(busy)]
fn closures_and_single_increments_of_the_same_keys_lose_nothing() {
    const CLOSURES: usize = 4;
    let (cluster, each, runs) = (cluster(3), size(10, 1000) as i64, AtomicU64::new(0));
    let options = patient_store(&cluster, 0).options().clone();
    let told = together(CLOSURES + 1, |id| {
        let mut store = Store::open(options.clone()).unwrap();
        let add = |_| {
            if id == CLOSURES {
                let sum = store.increment("all", 1).unwrap();
                // A transaction in between, so that the increments do not outrun the closures.
                store.put_all([("other", "1"), ("another", "2")]).unwrap();
                return sum;
            }
            let sum = store.transact(|keys| {
                runs.fetch_add(1, Relaxed);
                for key in ["closures", "all"] {
                    let sum = number(keys.get(key)?) + 1;
                    keys.put(key, sum.to_string());
                }
                Ok::<_, Error>(number(keys.get("all")?))
            });
            sum.unwrap()
        };
        (0..each).map(add).collect::<Vec<_>>()
    });
    let (mut sums, closures) = (told.concat(), each * CLOSURES as i64);
    println!("{closures} closures took {runs:?} runs");
    sums.sort_unstable();
    assert!(sums.iter().copied().eq(1..=closures + each), "each sum is told once: {sums:?}");
    let held = patient_store(&cluster, 1).get_all(["closures", "all"]).unwrap();
    assert_eq!(held.into_iter().map(number).collect::<Vec<_>>(), [closures, closures + each]);
}

#[test(busy)]
fn the_load_generator_verifies_its_transactions() {
    let cluster = cluster(3);
    let load = |args: &str| {
        let mut load = std::process::Command::new(env!("CARGO_BIN_EXE_gtstore-load"));
        load.args(["--manager", &cluster.manager.addr(), "--timeout-ms", &BLOCKED_MS_MAX.to_string()]);
        load.args("-o json --txn-keys 4 --keys 40 --conns 4 --ops 100 --verify".split(' '));
        load.args(args.split(' ')).output().unwrap()
    };
    for routing in ["forwarder", "direct"] {
        let output = load(&format!("-k {KEYSPACE} --routing {routing}"));
        assert!(output.status.success(), "{output:?}");
        let told: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!((&told["operations"], &told["error_count"]), (&100.into(), &0.into()));
    }
    let mut store = patient_store(&cluster, 0);
    store.prepare(Transaction::new().then(Op::delete("load:1"))).unwrap();
    let held = load(&format!("-k {KEYSPACE} --ratio 0 --distribution sequential"));
    assert!(!held.status.success() && String::from_utf8_lossy(&held.stdout).contains("conflict"), "{held:?}");
    assert_eq!(load("-k default").status.code(), Some(2));
}
