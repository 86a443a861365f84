//! What clients of a strong keyspace feel when its leaders are slow, stall, or are lost.
//!
//! `GTSTORE_FAILOVERS=10 cargo test --release --test system loopback::leaders -- --ignored --nocapture` loses a
//! leader ten times in each way, and prints the clients' pauses. Each loss follows the last leader's return by about
//! a second, or by `GTSTORE_FAILOVER_REST` seconds more.

use super::away::drop_from;
use super::membership::id_of;
use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::preload::Preload;
use crate::common::{Stop, from_env, wait_out, wait_until};
use crate::redis::client::{Client, Value};
use gtstore::client::{Op, Store, Transaction};
use gtstore_protocol::ring::Durability;
use std::time::{Duration, Instant};

const KEYSPACE: &str = "strong";
/// Clients of one key.
const CROWD: usize = 12;
const STALL: Duration = Duration::from_secs(5);
/// No call may fail that begins this long after a stall has ended.
const RECOVERY: Duration = Duration::from_secs(2);
/// Longer than the failure detector takes, so that its verdict meets the clients too.
const LOSS: Duration = Duration::from_secs(3);
const KINDS: [&str; 4] = ["read", "write", "Redis INCR", "transaction"];

/// How a leader is lost.
#[derive(Clone, Copy, Debug)]
enum Loss {
    Killed,
    Paused,
    CutOff,
}

/// One call of a client.
type Work = Box<dyn FnMut() -> Result<(), String> + Send>;

/// Three nodes whose syncs take as many milliseconds as the library is told.
fn with_slow_disks() -> Option<(Cluster, Preload)> {
    let disk = Preload::new("slow")?;
    let mut cluster = Cluster::new(3, 3);
    for at in 0..3 {
        cluster.nodes[at].kill();
        disk.load_into(&mut cluster.nodes[at]);
        cluster.start_node(at);
    }
    cluster.settle();
    cluster.create_strong(KEYSPACE, Durability::Sync);
    Some((cluster, disk))
}

#[test(timed)]
fn a_hot_key_takes_every_write_while_syncs_take_a_quarter_of_a_second() {
    let Some((cluster, disk)) = with_slow_disks() else { return };
    let mut store = cluster.store_in(KEYSPACE, 0);
    wait_until("a leader", || store.put("hot", "0").ok());
    disk.order("250");
    std::thread::scope(|scope| {
        for mut store in (0..CROWD).map(|at| cluster.store_in(KEYSPACE, at)) {
            scope.spawn(move || (0..10).for_each(|_| assert!(store.increment("hot", 1).unwrap() > 0)));
        }
    });
    assert_eq!(store.increment("hot", 0), Ok(10 * CROWD as i64));
}

/// Puts ten keys at once, again and again. Returns when each put began, and its error.
fn put_steadily(mut store: Store, stop: &Stop) -> Vec<(Instant, Option<String>)> {
    let mut calls = Vec::new();
    while !stop.is_set() {
        let began = stopwatch();
        let results = store.put_many((0..10).map(|at| (format!("key{at}"), "v")));
        calls.extend(results.into_iter().map(|result| (began, result.err().map(|error| error.text))));
        wait_out(Duration::from_millis(20));
    }
    calls
}

#[test(timed)]
fn no_put_fails_from_two_seconds_after_a_stall_of_all_disks() {
    let Some((cluster, disk)) = with_slow_disks() else { return };
    let stop = Stop::default();
    disk.order("30");
    let (ended, calls) = std::thread::scope(|scope| {
        let (loading, stop) = (stop.guard(), &stop);
        let stores = (0..CROWD).map(|at| cluster.store_in(KEYSPACE, at));
        let clients: Vec<_> = stores.map(|store| scope.spawn(move || put_steadily(store, stop))).collect();
        wait_out(RECOVERY);
        disk.order(&STALL.as_millis().to_string());
        let ended = stopwatch() + STALL;
        wait_out(STALL / 10);
        disk.order("30");
        wait_out(STALL + 2 * RECOVERY);
        drop(loading);
        (ended, clients.into_iter().flat_map(|client| client.join().unwrap()).collect::<Vec<_>>())
    });
    let failed = || calls.iter().filter_map(|(began, error)| Some((*began, error.as_ref()?)));
    let (last, error) = failed().max().expect("the stall outlasts the timeout");
    let after = last.saturating_duration_since(ended);
    println!(
        "{} of {} puts failed; the last of them began {after:.2?} after the stall",
        failed().count(),
        calls.len()
    );
    assert!(after < RECOVERY, "a put that began {after:?} after the stall has failed: {error}");
    assert!(calls.iter().any(|(began, _)| *began > ended + RECOVERY));
}

/// A client of each kind at this node. All keys have the tag of `key`, and so its leader, except the payer.
fn clients(cluster: &mut Cluster, at: usize, key: &str) -> [Work; 4] {
    let [mut reader, mut writer, mut banker] = [(); 3].map(|()| cluster.store_in(KEYSPACE, at));
    let [read, written, counted, paid] =
        ["read", "written", "counted", "paid"].map(|it| format!("{{{key}}}{it}"));
    let mut redis = Client::of(&mut cluster.nodes[at]);
    assert_eq!(redis.ask(&format!("SELECT {KEYSPACE}")), "OK");
    let payment = Transaction::new().then(Op::increment(paid, 1)).then(Op::increment("payer", -1));
    [
        Box::new(move || reader.get(&read).map(drop).map_err(|error| error.text)),
        Box::new(move || writer.put(&written, "v").map(drop).map_err(|error| error.text)),
        Box::new(move || match redis.call(&["INCR", &counted]).unwrap() {
            Value::Integer(_) => Ok(()),
            other => Err(format!("{other:?}")),
        }),
        Box::new(move || banker.commit(payment.clone()).map(drop).map_err(|error| error.text)),
    ]
}

/// Calls until told to stop. Returns the longest time between two answers.
fn longest_pause(mut work: Work, stop: &Stop) -> Duration {
    let (mut answered, mut longest) = (stopwatch(), Duration::ZERO);
    while !stop.is_set() {
        wait_out(Duration::from_millis(10));
        work().unwrap();
        longest = longest.max(std::mem::replace(&mut answered, stopwatch()).elapsed());
    }
    longest
}

/// Loses the leader of a key, while clients ask another node. Returns the longest pause of each.
fn lose_leader(cluster: &mut Cluster, round: usize, loss: Loss) -> Vec<Duration> {
    let (ids, key): (Vec<_>, _) = (cluster.nodes.iter().map(id_of).collect(), format!("key{round}"));
    let by = wait_until("a leader", || cluster.store_in(KEYSPACE, 0).put(&key, "v").ok()).by;
    let leader = ids.iter().position(|&id| id == by.coordinator).unwrap();
    let mut clients = clients(cluster, (leader + 1 + round % (ids.len() - 1)) % ids.len(), &key);
    for work in &mut clients {
        wait_until("a first answer", || work().ok());
    }
    let stop = Stop::default();
    let pauses = std::thread::scope(|scope| {
        let (calling, stop) = (stop.guard(), &stop);
        let clients = clients.map(|work| scope.spawn(move || longest_pause(work, stop)));
        wait_out(LOSS / 10);
        match loss {
            Loss::Killed => cluster.nodes[leader].kill(),
            Loss::Paused => cluster.nodes[leader].process().signal("STOP"),
            Loss::CutOff => drop_from(&cluster.nodes[leader], &ids),
        }
        wait_out(LOSS);
        match loss {
            Loss::Killed => cluster.start_node(leader),
            Loss::Paused => cluster.nodes[leader].process().signal("CONT"),
            Loss::CutOff => drop_from(&cluster.nodes[leader], &[]),
        }
        cluster.settle();
        wait_out(LOSS / 3);
        drop(calling);
        clients.map(|client| client.join().unwrap())
    });
    wait_out(Duration::from_secs(from_env("GTSTORE_FAILOVER_REST").unwrap_or(0)));
    pauses.to_vec()
}

fn no_call_fails_when_the_leader_is(loss: Loss) {
    let mut cluster = Cluster::with_node_args(5, 3, &["--allow-fault-injection"]);
    cluster.create_strong(KEYSPACE, Durability::Sync);
    let rounds = from_env("GTSTORE_FAILOVERS").unwrap_or(1) as usize;
    let rounds: Vec<_> = (0..rounds).map(|round| lose_leader(&mut cluster, round, loss)).collect();
    for (at, kind) in KINDS.iter().enumerate() {
        let mut pauses: Vec<_> = rounds.iter().map(|round| round[at]).collect();
        pauses.sort_unstable();
        println!(
            "{loss:?}, {kind}: median {:.2?}, most {:.2?}",
            pauses[pauses.len() / 2],
            pauses[pauses.len() - 1]
        );
    }
}

#[test(timed)]
fn no_call_fails_when_its_leader_is_killed() {
    no_call_fails_when_the_leader_is(Loss::Killed);
}

#[test(timed)]
fn no_call_fails_when_its_leader_is_paused() {
    no_call_fails_when_the_leader_is(Loss::Paused);
}

#[test(timed)]
fn no_call_fails_when_its_leader_is_cut_off() {
    no_call_fails_when_the_leader_is(Loss::CutOff);
}
