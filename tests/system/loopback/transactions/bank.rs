//! Tellers move money between accounts while nodes are killed or replaced, and auditors read all accounts.
//!
//! Each teller makes a fixed sequence of transfers, and counts them in a key within the same transactions. The counts
//! in a read therefore determine every balance in it. They also make it safe to repeat an unknown transfer.

use super::{BLOCKED_MS_MAX, KEYSPACE, cluster, number, size};
use crate::common::cluster::Cluster;
use crate::common::gate::stopwatch;
use crate::common::{Stop, wait_out, wait_until};
use crate::loopback::membership::{kill_and_replace, leave_for_new};
use gtstore::client::{
    Comparison, Error, ErrorKind, Op, Relation, Routing, Store, StoreOptions, Transaction,
};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

const ACCOUNTS: usize = 12;
const OPENING_BALANCE: i64 = 1000;
const TELLERS: usize = 6;
const AUDITORS: usize = 2;
const BLOCKED_MAX: Duration = Duration::from_millis(BLOCKED_MS_MAX as u64);
/// The pause of a client between two calls, which leaves the processors mostly idle.
const PAUSE: Duration = Duration::from_millis(40);
/// Nobody pauses from this long before a node is harmed, so that the harm meets running transactions.
const RUSH: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
struct Transfer {
    source: usize,
    target: usize,
    amount: i64,
}

/// What the clients share.
#[derive(Default)]
struct Bank {
    stop: Stop,
    is_rush: AtomicBool,
    /// The transfers that each teller knows to be committed.
    acknowledged: [AtomicI64; TELLERS],
    reads: AtomicU64,
    /// Calls that ended with an unknown outcome, and with another error. All were repeated.
    unknown: AtomicU64,
    failed: AtomicU64,
    times: Mutex<Times>,
}

#[derive(Default)]
struct Times {
    /// The longest times from a first try to success.
    transfer: Duration,
    read: Duration,
    /// The longest time between two commits of one account.
    gap: Duration,
    committed: [Option<Instant>; ACCOUNTS],
}

/// An auditor's own account of the bank.
struct Books {
    counts: [i64; TELLERS],
    balances: [i64; ACCOUNTS],
}

fn account(at: usize) -> String {
    format!("account-{at}")
}

fn counter(teller: usize) -> String {
    format!("teller-{teller}")
}

impl Transfer {
    /// The transfer that a teller makes after `count` others.
    fn of(teller: usize, count: i64) -> Self {
        let chance = BuildHasherDefault::<DefaultHasher>::new().hash_one((teller, count));
        let [source, step, amount, ..] = chance.to_le_bytes().map(usize::from);
        let (source, step) = (source % ACCOUNTS, 1 + step % (ACCOUNTS - 1));
        Self { source, target: (source + step) % ACCOUNTS, amount: 1 + amount as i64 }
    }

    fn transaction(self, teller: usize, count: i64) -> Transaction {
        // With direct routing the first key chooses the coordinator, so every node coordinates.
        Transaction::new()
            .when(Comparison::exists(account(self.source)))
            .when(Comparison::number(counter(teller), Relation::Equal, count))
            .then(Op::increment(counter(teller), 1))
            .then(Op::increment(account(self.source), -self.amount))
            .then(Op::increment(account(self.target), self.amount))
            .or_else(Op::get(counter(teller)))
    }
}

impl Times {
    fn commit(&mut self, account: usize) {
        let before = self.committed[account].replace(stopwatch());
        self.gap = self.gap.max(before.map_or(Duration::ZERO, |before| before.elapsed()));
    }
}

impl Bank {
    fn tell(&self, teller: usize, mut store: Store) {
        for count in (0..).take_while(|_| self.wait_for_turn()) {
            let (transfer, mut is_in_doubt) = (Transfer::of(teller, count), false);
            let (mut results, took) = self.insist(|| {
                let result = store.commit(transfer.transaction(teller, count));
                result.inspect_err(|error| is_in_doubt |= error.kind == ErrorKind::Unknown)
            });
            assert!(results.succeeded || is_in_doubt, "a failed or repeated call was applied: {results:?}");
            let counted = results.ops.remove(0);
            assert_eq!(if results.succeeded { counted.number } else { number(counted.value) }, count + 1);
            self.acknowledged[teller].store(count + 1, SeqCst);
            let mut times = self.times.lock().unwrap();
            times.transfer = times.transfer.max(took);
            times.commit(transfer.source);
            times.commit(transfer.target);
        }
    }

    /// Reads all accounts and counts at once, and checks them.
    fn audit(&self, books: &mut Books, store: &mut Store) {
        let keys = || (0..ACCOUNTS).map(account).chain((0..TELLERS).map(counter));
        let before = self.acknowledged();
        let (values, took) = self.insist(|| store.get_all(keys()));
        let after = self.acknowledged();
        let numbers: Vec<_> = values.into_iter().map(number).collect();
        let (balances, counts) = numbers.split_at(ACCOUNTS);
        assert_eq!(
            balances.iter().sum::<i64>(),
            ACCOUNTS as i64 * OPENING_BALANCE,
            "the total of {balances:?}"
        );
        for (teller, &count) in counts.iter().enumerate() {
            let possible = before[teller].max(books.counts[teller])..=after[teller] + 1;
            assert!(possible.contains(&count), "teller {teller} has {count} transfers, not {possible:?}");
            for transfer in (books.counts[teller]..count).map(|count| Transfer::of(teller, count)) {
                books.balances[transfer.source] -= transfer.amount;
                books.balances[transfer.target] += transfer.amount;
            }
            books.counts[teller] = count;
        }
        assert_eq!(balances, books.balances, "the balances after {counts:?} transfers");
        self.reads.fetch_add(1, SeqCst);
        let mut times = self.times.lock().unwrap();
        times.read = times.read.max(took);
    }

    /// Repeats a call until it succeeds. Returns its result and the time that all tries took.
    fn insist<T>(&self, mut call: impl FnMut() -> Result<T, Error>) -> (T, Duration) {
        let began = stopwatch();
        wait_until("a transaction that is answered", || {
            let result = call();
            let (took, error) = (began.elapsed(), result.as_ref().err());
            assert!(took <= BLOCKED_MAX, "a transaction was blocked for {took:?}: {error:?}");
            if let Some(error) = error {
                assert!(!matches!(error.kind, ErrorKind::Usage | ErrorKind::Conflict), "{error}");
                if error.kind == ErrorKind::Unknown { &self.unknown } else { &self.failed }
                    .fetch_add(1, SeqCst);
            }
            Some((result.ok()?, took))
        })
    }

    /// Pauses, unless there is a rush. Returns whether the client is to go on.
    fn wait_for_turn(&self) -> bool {
        if !self.is_rush.load(SeqCst) {
            wait_out(PAUSE);
        }
        !self.stop.is_set()
    }

    fn wait_for_commits(&self, count: u64) {
        for _ in 0..count.div_ceil(10) {
            let enough = self.commits() + 10;
            wait_until("more commits", || (self.commits() >= enough || self.stop.is_set()).then_some(()));
        }
    }

    /// Calls `harm` while all clients are busy.
    fn in_rush(&self, harm: impl FnOnce()) {
        self.is_rush.store(true, SeqCst);
        wait_out(RUSH);
        harm();
        self.is_rush.store(false, SeqCst);
    }

    fn acknowledged(&self) -> [i64; TELLERS] {
        self.acknowledged.each_ref().map(|count| count.load(SeqCst))
    }

    fn commits(&self) -> i64 {
        self.acknowledged().iter().sum()
    }
}

impl Books {
    fn new() -> Self {
        Self { counts: [0; TELLERS], balances: [OPENING_BALANCE; ACCOUNTS] }
    }
}

/// Runs the clients while `harm` runs, which returns what it did.
fn conserves_money(nodes: usize, harm: impl FnOnce(&mut Cluster, &Bank) -> String) {
    let (mut cluster, bank, began) = (cluster(nodes), &Bank::default(), stopwatch());
    let mut store = cluster.store_in(KEYSPACE, 0);
    bank.insist(|| store.put_all((0..ACCOUNTS).map(|at| (account(at), OPENING_BALANCE.to_string()))));
    let mark_all = || (0..ACCOUNTS).for_each(|account| bank.times.lock().unwrap().commit(account));
    mark_all();
    let done = std::thread::scope(|scope| {
        let _harming = bank.stop.guard();
        for client in 0..TELLERS + AUDITORS {
            let routing = if client % 3 == 0 { Routing::Forwarder } else { Routing::Direct };
            // A read of all keys may wait for each in turn, and a repeat would lose its place.
            let timeout_ms = if client < TELLERS { store.options().timeout_ms } else { BLOCKED_MS_MAX };
            let mut store =
                Store::open(StoreOptions { routing, timeout_ms, ..store.options().clone() }).unwrap();
            scope.spawn(move || {
                let _working = bank.stop.guard();
                if client < TELLERS {
                    return bank.tell(client, store);
                }
                let mut books = Books::new();
                while bank.wait_for_turn() {
                    bank.audit(&mut books, &mut store);
                }
            });
        }
        bank.wait_for_commits(10);
        let done = harm(&mut cluster, bank);
        bank.wait_for_commits(10);
        done
    });
    mark_all();
    let mut books = Books::new();
    bank.audit(&mut books, &mut cluster.store_in(KEYSPACE, cluster.nodes.len() - 1));
    let Times { transfer, read, gap, .. } = *bank.times.lock().unwrap();
    println!(
        "{done} in {:.0?}: {} commits, {:?} reads of all accounts; {:?} calls unknown, {:?} failed; longest transfer \
         {transfer:.2?}, read {read:.2?}, gap between an account's commits {gap:.2?}",
        began.elapsed(),
        bank.commits(),
        bank.reads,
        bank.unknown,
        bank.failed,
    );
    assert_eq!(books.counts, bank.acknowledged());
    assert!(gap <= BLOCKED_MAX, "an account had no commit for {gap:?}");
}

#[test(busy)]
fn money_is_conserved_while_a_coordinator_is_killed_each_second() {
    conserves_money(4, |cluster, bank| {
        let (began, kills) = (stopwatch(), size(4, 600));
        for kill in (0..kills).take_while(|_| !bank.stop.is_set()) {
            wait_out(Duration::from_secs(kill + 1).saturating_sub(began.elapsed() + RUSH));
            let at = kill as usize % cluster.nodes.len();
            bank.in_rush(|| cluster.nodes[at].kill());
            cluster.start_node(at);
        }
        format!("{kills} kills")
    });
}

#[test(busy)]
fn money_is_conserved_while_each_node_is_killed_and_replaced() {
    conserves_money(3, |cluster, bank| {
        for at in 0..3 {
            bank.wait_for_commits(size(10, 1000));
            bank.in_rush(|| kill_and_replace(cluster, at));
        }
        "3 nodes replaced".to_owned()
    });
}

#[test(busy)]
fn money_is_conserved_while_each_node_leaves_for_a_new_one() {
    conserves_money(3, |cluster, bank| {
        for at in 0..3 {
            bank.wait_for_commits(size(10, 1000));
            bank.in_rush(|| leave_for_new(cluster, at));
        }
        "3 nodes left".to_owned()
    });
}
