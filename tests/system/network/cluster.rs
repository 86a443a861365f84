//! A cluster with a host for each server.

use super::hosts::{Network, addr};
use crate::common::process::Process;
use crate::common::{MANAGER, STORAGE, wait_until};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

/// The program that asks.
const GTSTORE: &str = env!("CARGO_BIN_EXE_gtstore");
/// How long members may be away: the least that the manager takes.
pub const EVICT_AFTER: Duration = Duration::from_secs(10);

/// A manager on host 0, and a storage node on each of the others.
pub struct Cluster {
    pub manager: Process,
    pub nodes: Vec<Process>,
    /// Dropped behind the processes.
    pub network: Network,
    _dir: TempDir,
}

/// Starts a server on a host, with a directory of its own.
fn serve(network: &Network, host: usize, program: &str, dir: &Path, args: &[&str]) -> Process {
    let (listen, dir) = (server(host), dir.join(host.to_string()).to_string_lossy().into_owned());
    let common = ["--listen", &listen, "--data-dir", &dir, "--http", "off", "--open"];
    network.start(host, program, &[&common, args].concat())
}

/// Where the server of a host listens.
pub fn server(host: usize) -> String {
    format!("{}:7400", addr(host))
}

impl Cluster {
    /// With this many nodes, and three copies. None where hosts cannot be made.
    pub fn new(nodes: usize) -> Option<Self> {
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
    pub fn ask(&self, command: &[&str]) -> bool {
        self.network.start(0, GTSTORE, &[command, &["--manager", &server(0)]].concat()).wait().success()
    }

    pub fn wait_well(&self) {
        wait_until("the cluster to be well", || self.ask(&["health"]).then_some(()));
    }
}
