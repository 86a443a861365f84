//! An open cluster becomes a closed one while it serves, by the steps of `docs/security.md`.

use super::{give, shown};
use crate::common::cluster::{Cluster, status_of};
use crate::common::ledger::Ledger;
use crate::common::secure::{complaint, gtstore, printed, text};
use crate::common::{Stop, wait_until};
use gtstore::client::{Credentials, Store, StoreOptions};
use gtstore_protocol::ring::Durability;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const NODES: usize = 5;
const WRITERS: usize = 2;
const KEYS: usize = 200;
const COUNTERS: u64 = 20;
/// Writes that each writer has in flight.
const AT_ONCE: usize = 8;

/// What the test shares with its writers.
#[derive(Default)]
struct Load {
    stop: Stop,
    /// Set when the writers are to log in.
    credentials: OnceLock<Credentials>,
    /// Of each writer, and last of the counter.
    rounds: [AtomicU64; WRITERS + 1],
}

impl Load {
    /// Writes and reads until it is stopped, and fails at the first request that does. Returns the number of requests.
    fn write(&self, writer: usize, options: &StoreOptions) -> u64 {
        let store = Store::open(options.clone()).unwrap();
        let mut ledger = Ledger::of_copies(store, &format!("w{writer}"), KEYS, writer as u64);
        let mut is_logged_in = false;
        while !self.stop.is_set() {
            if let Some(credentials) = self.credentials.get().filter(|_| !is_logged_in) {
                ledger.go_on_with(Store::open_with(options.clone(), credentials.clone()).unwrap());
                is_logged_in = true;
            }
            assert_eq!(ledger.write(AT_ONCE), AT_ONCE as u64, "{:?}", ledger.refusal);
            ledger.read_one().unwrap();
            self.rounds[writer].fetch_add(1, Relaxed);
        }
        self.rounds[writer].load(Relaxed) * (AT_ONCE as u64 + 1) + ledger.check()
    }

    /// Likewise increments counters of a strong keyspace, so that a request which is applied twice shows too.
    fn count(&self, options: &StoreOptions) -> u64 {
        let options = StoreOptions { keyspace: "counters".to_owned(), ..options.clone() };
        let (mut store, mut is_logged_in) = (Store::open(options.clone()).unwrap(), false);
        while !self.stop.is_set() {
            if let Some(credentials) = self.credentials.get().filter(|_| !is_logged_in) {
                (store, is_logged_in) =
                    (Store::open_with(options.clone(), credentials.clone()).unwrap(), true);
            }
            let round = self.rounds[WRITERS].load(Relaxed);
            let sum = store.increment(format!("c{}", round % COUNTERS), 1).unwrap();
            assert_eq!(sum.cast_unsigned(), round / COUNTERS + 1);
            self.rounds[WRITERS].fetch_add(1, Relaxed);
        }
        self.rounds[WRITERS].load(Relaxed)
    }

    /// Waits until every writer has begun and ended a few rounds.
    fn wait_served(&self) {
        for rounds in &self.rounds {
            let before = rounds.load(Relaxed);
            wait_until("a writer's progress", || (rounds.load(Relaxed) > before + 3).then_some(()));
        }
    }
}

#[test(busy)]
fn five_nodes_under_load_are_closed_and_renew_their_certificates_without_losing_a_request() {
    let (mut cluster, load) = (Cluster::new(NODES, 3), Load::default());
    cluster.create_strong("counters", Durability::Sync);
    let options = cluster.store().options().clone();
    let requests: u64 = std::thread::scope(|scope| {
        let (load, options, stopping) = (&load, &options, load.stop.guard());
        let mut writers: Vec<_> =
            (0..WRITERS).map(|writer| scope.spawn(move || load.write(writer, options))).collect();
        writers.push(scope.spawn(move || load.count(options)));
        load.wait_served();
        close(&mut cluster, load);
        renew(&mut cluster);
        load.wait_served();
        drop(stopping);
        writers.into_iter().map(|writer| writer.join().unwrap()).sum()
    });
    println!("{requests} requests, 0 lost");
}

fn close(cluster: &mut Cluster, load: &Load) {
    let tls = cluster.tls("manager");
    printed(gtstore(&[], &["certs", "init", text(&tls)], ""));
    cluster.manager.stop();
    cluster.manager.add_args(&["--tls", text(&tls)]);
    cluster.start_all();
    for at in 0..NODES {
        cluster.settle();
        complaint(cluster.run(&["security", "close"]));
        wait_until("health to name the nodes without TLS", || {
            let health = String::from_utf8(cluster.run(&["health", "--details"]).stdout).unwrap();
            let findings =
                health.lines().filter(|line| line.starts_with("  - ") && line.contains("has no TLS yet"));
            (findings.count() == NODES - at && !health.contains("network")).then_some(())
        });
        let name = format!("node-{at}");
        let (invitation, tls) = (cluster.ok(&["certs", "invite", "node", &name]), cluster.tls(&name));
        let node = &mut cluster.nodes[at];
        node.stop();
        node.add_args(&["--tls", text(&tls)]);
        give(node, &invitation);
        cluster.start_node(at);
        load.wait_served();
    }
    cluster.settle();
    cluster.ok(&["user", "add", "shop", "--write", "default/*,counters/*", "--read", "default/*,counters/*"]);
    load.credentials.set(Credentials::from_dir(cluster.certify("user", "shop")).unwrap()).unwrap();
    load.wait_served();
    cluster.ok(&["security", "close"]);
    for server in cluster.nodes.iter().chain([&cluster.manager]) {
        assert!(status_of(&server.addr()).is_none(), "an anonymous client is served");
    }
    load.wait_served();
}

fn renew(cluster: &mut Cluster) {
    let names = (0..NODES).map(|at| format!("node-{at}")).chain(["manager".to_owned()]);
    let dirs: Vec<_> = names.map(|name| cluster.tls(&name)).collect();
    let pair =
        |dir: &std::path::Path| (shown(dir, "fingerprint"), std::fs::read(dir.join("key.pem")).unwrap());
    let before: Vec<_> = dirs.iter().map(|dir| pair(dir)).collect();
    cluster.ok(&["certs", "renew"]);
    for (dir, (certificate, key)) in dirs.iter().zip(before) {
        assert!(pair(dir).0 != certificate && pair(dir).1 != key, "{}", dir.display());
    }
    for dir in [cluster.admin(), cluster.tls("shop")] {
        cluster.ok(&["certs", "renew", text(&dir)]);
    }
    // A restart makes new links, which use the new certificates.
    cluster.nodes[0].stop();
    cluster.start_node(0);
    cluster.log_in();
    cluster.settle();
}
