//! The number of copies changes while a cluster serves.

use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::ledger::Ledger;
use crate::common::secure::{gtstore, printed};
use crate::common::{Stop, from_env, wait_out, wait_until};
use crate::redis::client::Client;
use gtstore::client::{Durability, Store, Target};
use gtstore_engine::testing::Rng;
use gtstore_protocol::types::NodeId;
use gtstore_sim::Recorder;
use std::process::Output;
use std::sync::Mutex;
use std::time::Duration;

const STRONG_KEYS: usize = 24;
const CLIENTS: usize = 4;
/// The pause between two calls of a client.
const PACE: Duration = Duration::from_millis(15);

fn run(cluster: &Cluster, line: &str) -> Output {
    gtstore(&[], &Vec::from_iter(["-m", &cluster.manager.addr()].into_iter().chain(line.split(' '))), "")
}

#[track_caller]
fn says(cluster: &Cluster, line: &str, code: i32, text: &str) {
    let output = run(cluster, line);
    let said = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(code) && said.contains(text), "{line}: {}: {said}", output.status);
}

/// Keys that are written once, so that only the change can bring them to new owners.
fn filled(cluster: &Cluster, keyspace: &str) -> Ledger {
    let mut ledger = Ledger::of_copies(cluster.store_in(keyspace, 0), "old", 300, 1);
    assert_eq!(ledger.write(300), 300);
    ledger
}

fn await_copies(cluster: &Cluster, n: u8) {
    wait_until("the change to end", || {
        let table = cluster.store().table(Target::Manager).ok()?;
        let is_done = !table.is_moving() && !table.has_moves_to_end();
        (is_done && table.keyspaces.values().all(|keyspace| keyspace.settings.n == n)).then_some(())
    });
}

/// `GTSTORE_RESIZE_ROUNDS` repeats the course.
#[test(busy)]
fn one_three_five_three_and_one_copies_under_kills_are_linearizable_and_lose_nothing() {
    let mut cluster = Cluster::new(5, 1);
    cluster.create_strong(Recorder::KEYSPACE, Durability::Sync);
    let mut old = ["default", Recorder::KEYSPACE].map(|keyspace| filled(&cluster, keyspace));
    let mut eventual = Ledger::of_copies(cluster.store(), "new", 200, 2);
    let (recorder, start, stop) = (Mutex::new(Recorder::new(1, STRONG_KEYS)), stopwatch(), Stop::default());
    let call = |store: &mut Store, client, key| {
        let call = recorder.lock().unwrap().begin(client, key, start.elapsed().as_micros() as u64);
        let outcome = store.call(call);
        recorder.lock().unwrap().end(client, &outcome, start.elapsed().as_micros() as u64);
        outcome.ok()
    };
    let course = [3, 5, 3, 1].repeat(from_env("GTSTORE_RESIZE_ROUNDS").unwrap_or(1) as usize);
    std::thread::scope(|scope| {
        let (_guard, stop, mut rng) = (stop.guard(), &stop, Rng::new(3));
        for client in 0..CLIENTS {
            let mut store = cluster.store_from(client);
            scope.spawn(move || {
                while !stop.is_set() {
                    call(&mut store, client, None);
                    wait_out(PACE);
                }
            });
        }
        scope.spawn(|| {
            while !stop.is_set() {
                eventual.write(2);
                wait_out(PACE);
            }
        });
        for (step, &n) in course.iter().enumerate() {
            printed(run(&cluster, &format!("cluster copies {n} --no-wait --yes")));
            wait_out(Duration::from_millis(rng.below(800)));
            match step % 3 {
                0 => cluster.nodes[rng.index(5)].kill(),
                1 => [&mut cluster.nodes[rng.index(5)], &mut cluster.manager]
                    .iter_mut()
                    .for_each(|it| it.kill()),
                _ => cluster.kill_all(),
            }
            wait_out(Duration::from_millis(rng.below(800)));
            cluster.start_all();
            await_copies(&cluster, n);
        }
    });
    cluster.settle();
    for key in 0..STRONG_KEYS {
        wait_until("a last read", || call(&mut cluster.store(), 0, Some(key)));
    }
    let outcomes = recorder.lock().unwrap().judge().unwrap();
    let read = eventual.check() + old.iter_mut().map(Ledger::check).sum::<u64>();
    println!(
        "{} changes with a kill in each, in {:.0?}; strong calls, all linearizable: {outcomes:?}; {} eventual writes; \
         {read} keys read back, 0 lost",
        course.len(),
        start.elapsed(),
        eventual.stored,
    );
    assert!(outcomes.answered > 4 * (outcomes.unknown + outcomes.failed) && eventual.stored > 0);
}

#[test]
fn a_single_node_grows_to_a_cluster_that_does_without_it() {
    let redis = ["--redis", "127.0.0.1:0"];
    let mut cluster = Cluster::with_node_args(1, 1, &redis);
    let mut ledger = filled(&cluster, "default");
    let items = Vec::from_iter((0..3000).map(|item| item.to_string())).join(" ");
    Client::of(&mut cluster.nodes[0]).run(&format!("RPUSH queue {items}"));
    (0..2).for_each(|_| cluster.add_node(&redis));
    cluster.settle();
    says(&cluster, "keyspace set default --n 3", 0, "with one copy: redis-0");
    says(&cluster, "cluster copies 3 -o plain", 0, "redis-0\t3\t2\t2");
    says(&cluster, "cluster copies 1", 2, "add --yes");
    says(&cluster, "keyspace create later", 0, "n 3, r 2, w 2");
    cluster.nodes[0].kill();
    ledger.go_on_with(cluster.store_from(1));
    ledger.check();
    let queue = Client::of(&mut cluster.nodes[1]).run("LRANGE queue 0 -1");
    assert_eq!(Vec::from_iter(queue.items().iter().map(|item| item.text())).join(" "), items);
}

#[test]
fn a_change_waits_for_a_dead_node_until_it_is_cancelled_or_the_node_is_replaced() {
    // A strong keyspace takes seconds to change, so the kill comes first.
    let mut cluster = Cluster::new(4, 2);
    cluster.create_strong("s", Durability::Sync);
    let mut ledgers = ["default", "s"].map(|keyspace| filled(&cluster, keyspace));
    let NodeId(dead) = cluster.status_of(&cluster.nodes[3].addr()).unwrap().observer;
    says(&cluster, "keyspace set s --n 1 --no-wait", 0, "changing to n 1");
    cluster.nodes[3].kill();
    says(&cluster, "keyspace list", 0, "2 -> 1");
    says(&cluster, "keyspace set s --n 2", 4, "cluster cancel");
    says(&cluster, "status", 0, "s from 2 to 1");
    wait_until("a finding", || {
        String::from_utf8_lossy(&run(&cluster, "health -o json").stdout)
            .contains("copies_stuck")
            .then_some(())
    });
    says(&cluster, "cluster cancel", 0, "keyspace s keeps n 2");
    cluster.start_node(3);
    cluster.settle();
    printed(run(&cluster, "cluster copies 3 --no-wait"));
    cluster.nodes[3].kill();
    wait_until("the eviction", || {
        run(&cluster, &format!("cluster replace {dead} --apply")).status.success().then_some(())
    });
    await_copies(&cluster, 3);
    assert_eq!(ledgers.iter_mut().map(Ledger::check).sum::<u64>(), 600);
}

#[test]
fn more_copies_than_a_disk_has_room_for_are_refused() {
    let mut cluster = Cluster::new(1, 1);
    cluster.add_node(&["--disk-quota-bytes", "8MiB", "--weight", "1"]);
    cluster.settle();
    let mut store = cluster.store();
    (0..100).for_each(|key| drop(store.put(format!("key{key}"), vec![0; 100 << 10]).unwrap()));
    says(&cluster, "cluster copies 2", 1, "node 2 would get about");
}
