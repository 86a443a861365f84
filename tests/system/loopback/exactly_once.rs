//! Eight clients change two strong keys through a proxy that cuts their connections. Every command is applied once.
//!
//! `GTSTORE_EXACT_PERCENT=100 cargo test --release --test system exactly_once -- --ignored --nocapture` runs 80,000
//! appends and 100,000 increments in each test. The default is 1 % of that.

use super::membership::{kill_and_replace, leave_for_new};
use crate::common::cluster::Cluster;
use crate::common::proxy::Proxy;
use crate::common::{Stop, from_env, wait_until};
use gtstore::client::{Action, Command, Condition, ErrorKind, Status, Store, StoreOptions};
use gtstore_protocol::ring::Durability;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const CLIENTS: u8 = 8;
const NODES: usize = 3;
/// The commands of each client at full size. Four of every nine are appends, and five are increments.
const COMMANDS: u64 = 22_500;

/// What one client was told.
#[derive(Default)]
struct Told {
    lengths: Vec<i64>,
    sums: Vec<i64>,
    /// Commands that were certainly not applied. They were repeated.
    failed: usize,
    unknown: Vec<String>,
}

impl Told {
    /// Runs a command. Returns its number, unless its outcome is unknown.
    fn execute(&mut self, store: &mut Store, key: &str, action: Action) -> Option<i64> {
        let command = Command::new(Condition::Always, action);
        wait_until("a command that is taken", || match store.call(command.call(store.item(key, 0))) {
            Ok(answer) => {
                let effect = answer.effect().unwrap();
                assert_eq!(effect.status, Status::Applied);
                Some(Some(effect.number))
            }
            Err(error) if error.kind == ErrorKind::Unknown => {
                self.unknown.push(error.to_string());
                Some(None)
            }
            Err(error) => {
                assert_eq!(error.kind, ErrorKind::Failed, "{error}");
                self.failed += 1;
                None
            }
        })
    }
}

/// Runs the clients, and meanwhile calls `replace` with the index of each of the first nodes.
fn is_exact(replace: fn(&mut Cluster, usize)) {
    let each = COMMANDS * from_env("GTSTORE_EXACT_PERCENT").unwrap_or(1) / 100;
    let mut cluster = Cluster::new(NODES, 3);
    cluster.create_strong("strong", Durability::Sync);
    let proxy = Arc::<Proxy>::default();
    let options = StoreOptions {
        keyspace: "strong".to_owned(),
        ..StoreOptions::new(&proxy.before(&cluster.manager.addr()))
    };
    let (done, replaced) = (AtomicU64::new(0), Stop::default());
    let client = |id: u8| {
        let (mut store, mut told) = (Store::open(options.clone()).unwrap(), Told::default());
        for at in (0..).take_while(|&at| at < each || !replaced.is_set()) {
            if at % 9 < 4 {
                let length = told.execute(&mut store, "log", Action::Append(vec![id].into()));
                told.lengths.extend(length);
            } else {
                let sum = told.execute(&mut store, "counter", Action::Add(1));
                told.sums.extend(sum);
            }
            done.fetch_add(1, Relaxed);
        }
        told
    };
    let told: Vec<Told> = std::thread::scope(|scope| {
        let replacing = replaced.guard();
        let clients: Vec<_> = (0..CLIENTS).map(|id| scope.spawn(move || client(id))).collect();
        for at in 0..NODES {
            // After a quarter, half and three quarters of the commands.
            let due = each * u64::from(CLIENTS) * (at as u64 + 1) / 4;
            while let Some(before) = Some(done.load(Relaxed)).filter(|&done| done < due) {
                wait_until("more commands", || (done.load(Relaxed) > before).then_some(()));
            }
            replace(&mut cluster, at);
        }
        drop(replacing);
        clients.into_iter().map(|client| client.join().unwrap()).collect()
    });
    check(&told, &proxy, &mut cluster.store_in("strong", cluster.nodes.len() - 1));
}

fn check(told: &[Told], proxy: &Proxy, store: &mut Store) {
    let lengths: Vec<i64> = told.iter().flat_map(|told| told.lengths.clone()).collect();
    let sums: Vec<i64> = told.iter().flat_map(|told| told.sums.clone()).collect();
    let unknown: Vec<_> = told.iter().flat_map(|told| &told.unknown).collect();
    let [inside, after, replies] = proxy.cuts();
    println!(
        "{} appends, {} increments; cuts: {inside} inside a request, {after} after one, {replies} before a reply; \
         {} failed and were repeated, {} unknown",
        lengths.len(),
        sums.len(),
        told.iter().map(|told| told.failed).sum::<usize>(),
        unknown.len()
    );
    assert!(inside > 0 && after > 0 && replies > 0);
    assert!(proxy.delivered() >= (lengths.len() + sums.len()) as u64, "clients bypassed the proxy");
    assert!(unknown.is_empty(), "a majority was always there to tell: {unknown:#?}");
    let [log, counter] = ["log", "counter"].map(|key| store.get(key).unwrap().value().unwrap().to_vec());
    assert_eq!((log.len(), String::from_utf8(counter).unwrap()), (lengths.len(), sums.len().to_string()));
    for mut numbers in [lengths, sums] {
        numbers.sort_unstable();
        assert_eq!((1..).zip(numbers).find(|(due, number)| due != number), None, "each number is told once");
    }
    for (id, told) in (0..).zip(told) {
        assert!(told.lengths.is_sorted() && told.sums.is_sorted(), "client {id} went back in time");
        assert!(
            told.lengths.iter().all(|&length| log[length as usize - 1] == id),
            "an append of {id} has moved"
        );
    }
}

#[test(busy)]
fn commands_are_applied_once_although_connections_are_cut() {
    is_exact(|_, _| {});
}

#[test(busy)]
fn commands_are_applied_once_while_each_node_is_killed_and_replaced() {
    is_exact(kill_and_replace);
}

#[test(busy)]
fn commands_are_applied_once_while_each_node_leaves_for_a_new_one() {
    is_exact(leave_for_new);
}
