//! `/readyz` as orchestrators and load balancers use it, and what `health`, `status` and `/metrics` say beside it.

use super::{addr_of, http, metric};
use crate::common::cluster::{Cluster, status_of};
use crate::common::gate::stopwatch;
use crate::common::preload::Preload;
use crate::common::process::Server;
use crate::common::{Stop, installed, wait_until};
use gtstore::client::{Routing, Store, StoreOptions};
use gtstore_protocol::ring::{Conflict, Durability};
use rustix::fs::{CWD, Mode, mkfifoat};
use serde_json::Value;
use std::process::Command;

fn is_ready(server: &mut Server) -> bool {
    http(server).get("/readyz").status == 200
}

fn wait_ready(servers: &mut [Server]) {
    wait_until("nodes to be ready", || servers.iter_mut().all(is_ready).then_some(()));
}

/// What a command prints when it is pointed at the manager.
fn gtstore(cluster: &Cluster, args: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_gtstore"));
    let output = command.args(args).env("GTSTORE_MANAGER", cluster.manager.addr()).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// One client's work: the keys whose puts were acknowledged, each with itself as its value, and its errors.
struct Work {
    store: Store,
    keys: Vec<String>,
    errors: Vec<String>,
}

impl Work {
    const KEYS_BEFORE: usize = 1000;

    fn new(cluster: &Cluster, keyspace: &str, routing: Routing) -> Self {
        let options = StoreOptions { routing, ..cluster.store_in(keyspace, 0).options().clone() };
        let mut store = Store::open(options).unwrap();
        let keys: Vec<String> = (0..Self::KEYS_BEFORE).map(|at| format!("{routing:?}-{at}")).collect();
        for some in keys.chunks(100) {
            assert!(
                store.put_many(some.iter().map(|key| (key.clone(), key.clone()))).iter().all(Result::is_ok)
            );
        }
        Self { store, keys, errors: Vec::new() }
    }

    /// Puts a new key and reads an old one, until it is told to stop.
    fn run(&mut self, stop: &Stop) {
        for turn in (0..).take_while(|_| !stop.is_set()) {
            let (new, old) =
                (format!("{}-{turn}", self.keys[0]), self.keys[turn * 7 % self.keys.len()].clone());
            match self.store.put(new.clone(), new.clone()) {
                Ok(_) => self.keys.push(new),
                Err(error) => self.errors.push(format!("put {new}: {error}")),
            }
            match self.store.get(old.clone()) {
                Ok(entry) if entry.value().is_some_and(|value| *value == old) => {}
                other => self.errors.push(format!("get {old}: {other:?}")),
            }
        }
    }

    fn lost(&mut self) -> usize {
        let read = self.keys.chunks(100).flat_map(|some| self.store.get_many(some.iter().cloned()));
        read.zip(&self.keys)
            .filter(|(entry, key)| entry.as_ref().unwrap().value().is_none_or(|value| value != *key))
            .count()
    }
}

/// Restarts each node as soon as the one before is ready, by SIGTERM and SIGKILL in turn. Returns how often a node that
/// was not being restarted said that it was not ready.
fn restart_each(cluster: &mut Cluster) -> usize {
    let mut others_unready = 0;
    for at in 0..cluster.nodes.len() {
        if at % 2 == 0 {
            cluster.nodes[at].process().signal("TERM");
            assert!(cluster.nodes[at].process().wait().success());
        }
        cluster.nodes[at].kill();
        cluster.start_node(at);
        wait_until("the restarted node to be ready", || {
            let mut ready: Vec<bool> = cluster.nodes.iter_mut().map(is_ready).collect();
            let is_back = ready.remove(at);
            others_unready += ready.iter().filter(|&&is_ready| !is_ready).count();
            is_back.then_some(())
        });
    }
    others_unready
}

#[test(alone)]
fn a_rolling_restart_gated_by_readyz_loses_nothing_and_fails_no_request() {
    let mut cluster = Cluster::new(5, 3);
    cluster.create_keyspace("cache", Conflict::Lww, Durability::Memory);
    cluster.create_strong("accounts", Durability::Sync);
    wait_ready(&mut cluster.nodes);
    let mut clients =
        [("cache", Routing::Forwarder), ("cache", Routing::Direct), ("accounts", Routing::Direct)]
            .map(|(keyspace, routing)| Work::new(&cluster, keyspace, routing));
    let (stop, began) = (Stop::default(), stopwatch());
    let others_unready = std::thread::scope(|scope| {
        let _stop = stop.guard();
        for client in &mut clients {
            scope.spawn(|| client.run(&stop));
        }
        restart_each(&mut cluster)
    });
    let took = began.elapsed();
    let lost: usize = clients.iter_mut().map(Work::lost).sum();
    let errors: Vec<&String> = clients.iter().flat_map(|client| &client.errors).collect();
    let puts = clients.each_ref().map(|client| client.keys.len() - Work::KEYS_BEFORE);
    let keys: usize = clients.iter().map(|client| client.keys.len()).sum();
    println!(
        "5 nodes restarted in {took:.1?}, beside {puts:?} puts and as many gets (memory by forwarder, memory direct, \
         strong): {lost} of {keys} keys lost, {} errors, {others_unready} 503s from other nodes",
        errors.len()
    );
    assert!(errors.is_empty(), "{:#?}", &errors[..errors.len().min(10)]);
    assert_eq!((lost, others_unready), (0, 0));
    assert!(puts.iter().all(|&count| count > 0));
}

#[test]
fn nodes_stay_ready_while_fallbacks_stand_in_for_two_dead_owners() {
    let mut cluster = Cluster::new(5, 3);
    wait_ready(&mut cluster.nodes);
    cluster.nodes[..2].iter_mut().for_each(Server::kill);
    let Cluster { manager, nodes, .. } = &mut cluster;
    for server in nodes[2..].iter_mut().chain([manager]) {
        wait_until("sectors without a strict quorum", || {
            (metric(server, "gtstore_sectors_without_quorum") > 0.0).then_some(())
        });
        assert!(is_ready(server));
        assert_eq!([metric(server, "gtstore_ready"), metric(server, "gtstore_sectors_unserved")], [1.0, 0.0]);
    }
}

#[test]
fn another_node_may_stop_as_soon_as_one_that_lost_its_directory_is_ready() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("accounts", Durability::Sync);
    cluster.store_in("accounts", 0).put("ann", "1").unwrap();
    wait_ready(&mut cluster.nodes);
    cluster.nodes[2].kill();
    std::fs::remove_dir_all(&cluster.nodes[2].dir).unwrap();
    cluster.start_node(2);
    wait_until("the successor to be ready", || {
        assert!(cluster.nodes[..2].iter_mut().all(is_ready), "the others stay in the load balancer");
        is_ready(&mut cluster.nodes[2]).then_some(())
    });
    cluster.nodes[1].kill();
    let mut store = cluster.store_in("accounts", 0);
    let entry = wait_until("a majority with the successor", || store.get("ann").ok());
    assert_eq!(entry.value().unwrap(), "1");
}

#[test]
fn nodes_can_be_started_one_by_one_each_when_the_last_is_ready() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("accounts", Durability::Sync);
    cluster.store_in("accounts", 0).put("ann", "1").unwrap();
    cluster.nodes.iter_mut().for_each(Server::kill);
    cluster.start_node(0);
    wait_ready(&mut cluster.nodes[..1]);
    let said = http(&mut cluster.nodes[0]).get("/readyz").json();
    assert!(said["note"].as_str().unwrap().ends_with("start the other nodes"), "{said}");
    assert!(!is_ready(&mut cluster.manager), "the manager says whether the cluster serves");
    for at in 1..3 {
        cluster.start_node(at);
        wait_ready(&mut cluster.nodes[..=at]);
    }
    assert_eq!(cluster.store_in("accounts", 0).get("ann").unwrap().value().unwrap(), "1");
}

#[test]
fn a_manager_that_no_node_reaches_raises_no_alarm_about_the_data() {
    let mut cluster = Cluster::new(3, 3);
    cluster.create_strong("accounts", Durability::Sync);
    wait_ready(&mut cluster.nodes);
    cluster.manager.kill();
    cluster.manager.move_away();
    cluster.manager.start(None);
    wait_until("one finding", || {
        let health: Value = serde_json::from_str(&gtstore(&cluster, &["health", "-o", "json"])).ok()?;
        let kinds: Vec<_> =
            health["findings"].as_array()?.iter().map(|found| found["kind"].clone()).collect();
        assert!(!kinds.iter().any(|kind| kind == "no_quorum" || kind == "no_majority"), "{health}");
        (kinds == ["manager_cut_off"]).then_some(())
    });
    let status = gtstore(&cluster, &["status"]);
    assert!(status.contains("the manager is cut off") && !status.contains(" is down"), "{status}");
    assert!(cluster.nodes.iter_mut().all(is_ready));
}

#[test]
fn a_wrong_clock_is_told_by_health_status_metrics_and_the_page() {
    let Some(clock) = Preload::new("wall") else { return };
    let mut cluster = Cluster::new(2, 2);
    let dir = tempfile::tempdir().unwrap();
    let mut node = Server::storage(dir.path(), &[]);
    clock.load_into(&mut node);
    node.start(Some(&cluster.manager.addr()));
    cluster.nodes.push(node);
    cluster.settle();
    clock.order("-10800");
    let id = status_of(&cluster.nodes[2].addr()).unwrap().observer.0;
    let told = format!("the clock of node {id} is 3 h behind");
    wait_until("health to name the clock", || gtstore(&cluster, &["health"]).contains(&told).then_some(()));
    let status = gtstore(&cluster, &["status"]);
    assert!(status.contains(&told) && status.matches("the clock of").count() == 1, "{status}");
    let rows: Value = serde_json::from_str(&gtstore(&cluster, &["status", "-o", "json"])).unwrap();
    let row = rows["nodes"].as_array().unwrap().iter().find(|row| row["id"] == id).unwrap();
    assert!(row["clock_offset_ms"].as_i64().unwrap().abs_diff(-10_800_000) < 1000, "{row}");
    assert!((metric(&mut cluster.nodes[2], "gtstore_clock_offset_seconds") + 10_800.0).abs() < 1.0);
    // The page shows these findings.
    assert!(http(&mut cluster.manager).get("/v1/cluster/health").text().contains(&told));
    clock.order("0");
    wait_until("all to be well", || gtstore(&cluster, &["health"]).contains("All is well").then_some(()));
}

#[test]
fn a_node_that_reads_its_directory_back_is_alive_and_not_ready_also_over_tls() {
    let mut cluster = Cluster::secure(1, 1);
    let authority = cluster.admin().join("ca.pem");
    cluster.nodes[0].kill();
    // Recovery waits at this pipe until the test opens it.
    let pipe = cluster.nodes[0].dir.join("lives");
    let _ = std::fs::remove_file(&pipe);
    mkfifoat(CWD, &pipe, Mode::RUSR | Mode::WUSR).unwrap();
    let (manager, node) = (cluster.manager.addr(), &mut cluster.nodes[0]);
    node.launch(Some(&manager));
    let mut early = http(node);
    early.send(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n");
    assert_eq!(http(node).get("/healthz").status, 200);
    let unready = http(node).get("/readyz");
    assert!(unready.status == 503 && unready.text().contains("reading its log back"), "{unready:?}");
    if let Some(curl) = installed("curl") {
        let url = format!("https://{}/healthz", addr_of(node));
        let output = Command::new(curl).args(["-sS", &url, "--cacert"]).arg(authority).output().unwrap();
        assert_eq!(output.stdout, b"ok\n", "{output:?}");
    }
    assert_eq!(node.process().said.with("listening on"), [""; 0]);

    std::fs::write(&pipe, "").unwrap();
    assert_eq!(early.answer("GET").status, 403, "a request that has waited needs TLS and a login as ever");
    wait_ready(&mut cluster.nodes);
}

#[test]
fn one_of_two_full_nodes_holds_up_a_drain_and_both_stay_ready() {
    let mut cluster = Cluster::new(0, 3);
    cluster.add_node(&[]);
    // More than any disk has.
    (0..2).for_each(|_| cluster.add_node(&["--disk-reserve-bytes", "900000GiB"]));
    cluster.settle();
    wait_ready(&mut cluster.nodes);
    wait_until("one node that holds up a drain", || {
        let mut statuses: Vec<_> =
            cluster.nodes.iter_mut().map(|it| http(it).get("/readyz/drain").status).collect();
        statuses[1..].sort_unstable();
        (statuses == [200, 200, 503]).then_some(())
    });
    for node in &mut cluster.nodes[1..] {
        let said = http(node).get("/readyz").json();
        assert!(
            said["ready"] == true && said["note"].as_str().unwrap().ends_with("stop no other node"),
            "{said}"
        );
    }
}
