//! Who is given up for dead where hosts vanish, and where it is the manager that is cut off.

use super::hosts::{Network, addr};
use crate::common::process::Process;
use crate::common::{MANAGER, STORAGE, wait_until};
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The program that asks.
const GTSTORE: &str = env!("CARGO_BIN_EXE_gtstore");
/// How long members may be away: the least that the manager takes.
const EVICT_AFTER: Duration = Duration::from_secs(10);
/// What the manager logs of a member that it gives up.
const GIVEN_UP: &str = "has been away for too long";

/// A manager on host 0, and a storage node on each of the others.
struct Cluster {
    manager: Process,
    nodes: Vec<Process>,
    /// Dropped behind the processes.
    network: Network,
    _dir: TempDir,
}

/// Starts a server on a host, with a directory of its own.
fn serve(network: &Network, host: usize, program: &str, dir: &Path, args: &[&str]) -> Process {
    let (listen, dir) = (server(host), dir.join(host.to_string()).to_string_lossy().into_owned());
    let common = ["--listen", &listen, "--data-dir", &dir, "--http", "off"];
    network.start(host, program, &[&common, args].concat())
}

/// Where the server of a host listens.
fn server(host: usize) -> String {
    format!("{}:7400", addr(host))
}

impl Cluster {
    /// With this many nodes, and three copies. None where hosts cannot be made.
    fn new(nodes: usize) -> Option<Self> {
        let network = Network::new(1 + nodes)?;
        let dir = tempfile::tempdir().unwrap();
        let evict_after = EVICT_AFTER.as_secs().to_string();
        let args = ["--rep", "3", "--sectors", "16", "--evict-after", &evict_after];
        let manager = serve(&network, 0, MANAGER, dir.path(), &args);
        manager.said.after("listening on ");
        let start = |host| serve(&network, host, STORAGE, dir.path(), &["--manager", &server(0)]);
        let nodes = (1..=nodes).map(start).collect();
        let cluster = Self { manager, nodes, network, _dir: dir };
        cluster.wait_well();
        Some(cluster)
    }

    /// Whether a command succeeds that is given on the manager's host.
    fn ask(&self, command: &[&str]) -> bool {
        self.network.start(0, GTSTORE, &[command, &["--manager", &server(0)]].concat()).wait().success()
    }

    fn wait_well(&self) {
        wait_until("the cluster to be well", || self.ask(&["health"]).then_some(()));
    }

    /// Waits until the nodes of these hosts have connected to the manager twice.
    fn wait_back(&self, hosts: &[usize]) {
        let is_back = |host: &usize| {
            let met = format!("at {} is connected", server(*host));
            self.manager.logged.with(&met).len() > 1
        };
        wait_until("nodes to be back", || hosts.iter().all(is_back).then_some(()));
    }
}

#[test]
fn a_host_that_vanishes_without_a_word_is_given_up_after_the_time_that_was_asked_for() {
    let Some(cluster) = Cluster::new(4) else { return };
    cluster.network.unplug(4);
    cluster.manager.logged.after(GIVEN_UP);
    cluster.wait_well();
}

#[test]
fn nobody_is_given_up_while_the_manager_is_cut_off_nor_when_it_hears_members_again() {
    let Some(mut cluster) = Cluster::new(4) else { return };
    // One connection ends before the others do, and somebody goes on asking the manager.
    cluster.network.hear_only(0, &[], &[1]);
    cluster.manager.logged.after("is no longer connected");
    let cut_off = Instant::now();
    wait_until("more time than members may be away", || {
        cluster.ask(&["keyspace", "list"]);
        (cut_off.elapsed() > EVICT_AFTER + Duration::from_secs(2)).then_some(())
    });

    // Most are back, and one is not yet. Whatever is due goes with the next table.
    cluster.network.hear_only(0, &[1, 2, 3], &[]);
    cluster.wait_back(&[1, 2, 3]);
    wait_until("a table to be made", || cluster.ask(&["keyspace", "create", "carts"]).then_some(()));

    cluster.network.hear_only(0, &[1, 2, 3, 4], &[]);
    cluster.wait_back(&[4]);
    cluster.wait_well();
    assert_eq!(cluster.manager.logged.with(GIVEN_UP), Vec::<String>::new());
    assert!(cluster.nodes.iter_mut().all(Process::runs));
}
