//! The application of the drill. It works in numbered rounds, so a number says all that must have survived.
//!
//! In round N it pushes N to a queue, sets the field N of a large hash, adds the entry N to a stream, and reads that
//! in a consumer group. In an even round it also pops the queue and acknowledges the entry. Odd entries stay pending.

use crate::common::cluster::Cluster;
use crate::common::wait_until;
use crate::redis::client::{Client as Redis, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::thread::JoinHandle;

/// The fields that the hash has before the first round. They fill many pages.
const STOCK: u64 = 5000;

/// The application at work. It ends with its connection.
pub(super) struct Shop {
    acknowledged: Arc<AtomicU64>,
    worker: JoinHandle<()>,
}

/// The last round that each value has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reached {
    pub(super) queue: u64,
    pub(super) hash: u64,
    pub(super) stream: u64,
}

impl Shop {
    /// Makes the keyspace `redis-0` and the three values, and begins the rounds.
    pub(super) fn open(cluster: &mut Cluster, token: &str) -> Self {
        cluster.ok(&["keyspace", "create", "redis-0", "--strong"]);
        let mut redis = log_in(cluster, token);
        let stock: String = (0..STOCK).map(|at| format!(" stock{at} {at}")).collect();
        change(&mut redis, &format!("HSET hash{stock}"), "HLEN hash", STOCK).unwrap();
        change(&mut redis, "XGROUP CREATE stream workers 0 MKSTREAM", "EXISTS stream", 1).unwrap();
        let acknowledged = Arc::new(AtomicU64::new(0));
        let rounds = Arc::clone(&acknowledged);
        let worker = std::thread::spawn(move || {
            loop {
                if let Err(error) = work(&mut redis, rounds.load(SeqCst) + 1) {
                    assert!(
                        !matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut),
                        "no reply comes"
                    );
                    eprintln!("the shop has lost its connection: {error}");
                    return;
                }
                rounds.fetch_add(1, SeqCst);
            }
        });
        Self { acknowledged, worker }
    }

    /// Waits for some more rounds, and returns the last of which every command is acknowledged.
    pub(super) fn work_on(&self, rounds: u64) -> u64 {
        let first = self.acknowledged.load(SeqCst) + 1;
        for round in first..first + rounds {
            wait_until("a round of the shop", || {
                assert!(!self.worker.is_finished(), "the shop has stopped, for the reason printed above");
                (self.acknowledged.load(SeqCst) >= round).then_some(())
            });
        }
        self.acknowledged.load(SeqCst)
    }

    /// Waits until it has lost its cluster, and returns its last whole round.
    pub(super) fn end(self) -> u64 {
        self.worker.join().unwrap();
        self.acknowledged.load(SeqCst)
    }
}

/// Asserts that each value is as it was at some moment after the round `promised`, and that the group goes on.
pub(super) fn check(cluster: &mut Cluster, token: &str, promised: u64) -> Reached {
    let mut redis = log_in(cluster, token);
    let reached = Reached {
        queue: check_queue(&mut redis),
        hash: check_hash(&mut redis),
        stream: check_stream(&mut redis),
    };
    assert!(reached.queue.min(reached.hash).min(reached.stream) >= promised, "{reached:?}, not {promised}");
    check_group(&mut redis, reached.stream);
    reached
}

fn log_in(cluster: &mut Cluster, token: &str) -> Redis {
    let mut redis = Redis::of(&mut cluster.nodes[0]);
    wait_until("the shop's login", || (redis.ask(&format!("AUTH {token}")) == "OK").then_some(()));
    redis
}

/// Repeats a command while the reply says that nothing was changed. `None` if its outcome is unknown. Any other error
/// reply fails the test.
fn send(redis: &mut Redis, line: &str) -> io::Result<Option<Value>> {
    let words: Vec<&str> = line.split(' ').collect();
    wait_until(&format!("a reply to {line:.80}"), || match redis.call(&words) {
        Ok(Value::Error(text)) if text.starts_with("TRYAGAIN") || text.starts_with("CLUSTERDOWN") => None,
        Ok(Value::Error(text)) if text.starts_with("ERR outcome unknown") => Some(Ok(None)),
        Ok(Value::Error(text)) => panic!("{line:.80} fails: {text}"),
        reply => Some(reply.map(Some)),
    })
}

fn read(redis: &mut Redis, line: &str) -> io::Result<Value> {
    wait_until(line, || send(redis, line).transpose())
}

/// Applies a command once. After an unknown outcome it reads before it repeats, as the manual says: the command was
/// applied if `probe` returns the number `count`, or that many items. The command's reply is then lost, and `None`.
fn change(redis: &mut Redis, line: &str, probe: &str, count: u64) -> io::Result<Option<Value>> {
    let is_applied = |found: &Value| match found {
        Value::Integer(number) => number.cast_unsigned() == count,
        list => list.items().len() as u64 == count,
    };
    wait_until(&format!("the outcome of {line:.80}"), || match send(redis, line) {
        Ok(None) => read(redis, probe).map(|found| is_applied(&found).then_some(None)).transpose(),
        reply => Some(reply),
    })
}

/// The command that lists the entry of a round, if it is pending.
fn pending_entry(round: u64) -> String {
    format!("XPENDING stream workers {round}-0 {round}-0 1")
}

fn work(redis: &mut Redis, round: u64) -> io::Result<()> {
    let pending = pending_entry(round);
    change(redis, &format!("RPUSH queue {round}"), "LLEN queue", round / 2 + 1)?;
    change(redis, &format!("HSET hash order{round} {round}"), "HLEN hash", STOCK + round)?;
    change(redis, &format!("XADD stream {round}-0 order {round}"), "XLEN stream", round)?;
    change(redis, "XREADGROUP GROUP workers packer COUNT 1 STREAMS stream >", &pending, 1)?;
    if round.is_multiple_of(2) {
        change(redis, "LPOP queue", "LLEN queue", round / 2)?;
        change(redis, &format!("XACK stream workers {round}-0"), &pending, 0)?;
    }
    Ok(())
}

fn items(redis: &mut Redis, line: &str) -> Vec<Value> {
    read(redis, line).unwrap().items().to_vec()
}

/// The round of a stream's entry, or of a pending one.
fn round_of(entry: &Value) -> u64 {
    entry.items()[0].text().strip_suffix("-0").unwrap().parse().unwrap()
}

fn check_queue(redis: &mut Redis) -> u64 {
    let jobs: Vec<u64> =
        items(redis, "LRANGE queue 0 -1").iter().map(|job| job.text().parse().unwrap()).collect();
    let last = *jobs.last().unwrap();
    let after_pops = |pops: u64| Vec::from_iter(pops + 1..=last);
    assert!(jobs == after_pops(last / 2) || jobs == after_pops((last - 1) / 2), "{jobs:?}");
    last
}

fn check_hash(redis: &mut Redis) -> u64 {
    let found: BTreeMap<String, String> =
        items(redis, "HGETALL hash").chunks(2).map(|pair| (pair[0].text(), pair[1].text())).collect();
    let last = (found.len() as u64).saturating_sub(STOCK);
    let stock = (0..STOCK).map(|at| (format!("stock{at}"), at.to_string()));
    let orders = (1..=last).map(|round| (format!("order{round}"), round.to_string()));
    assert!(found == stock.chain(orders).collect(), "the hash has other fields");
    last
}

fn check_stream(redis: &mut Redis) -> u64 {
    let entries = items(redis, "XRANGE stream - +");
    for (entry, round) in entries.iter().zip(1..) {
        assert_eq!((round_of(entry), entry.items()[1].items()[1].text()), (round, round.to_string()));
    }
    entries.len() as u64
}

/// Only the entry of the last round may be unread, or read and not yet acknowledged.
fn check_group(redis: &mut Redis, last: u64) {
    let pending = items(redis, &format!("XPENDING stream workers - {}-0 {last} packer", last - 1));
    assert_eq!(BTreeSet::from_iter(pending.iter().map(round_of)), (1..last).step_by(2).collect());
    let next = last + 1;
    change(redis, &format!("XADD stream {next}-0 order next"), "XLEN stream", next).unwrap();
    let line = "XREADGROUP GROUP workers packer STREAMS stream >";
    if let Some(reply) = change(redis, line, &pending_entry(next), 1).unwrap() {
        let unread: Vec<u64> = reply.items()[0].items()[1].items().iter().map(round_of).collect();
        assert!(unread == [next] || unread == [last, next], "{unread:?} are unread after {last}");
    }
}
