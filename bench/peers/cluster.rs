//! A GTStore cluster of one directory's programs: a manager, three nodes and a keyspace. A node can die or join.

use super::native::KEYSPACE;
use super::servers::{Servers, free_ports, local};
use serde_json::Value;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

const NODES: usize = 3;

/// A running cluster. It is stopped when this is dropped.
pub struct Cluster {
    pub servers: Servers,
    pub programs: Programs,
    transfer_kib: u64,
    is_strong: bool,
}

/// A directory of programs, and the address of the manager or node that they are to use.
pub struct Programs {
    bin: PathBuf,
    manager: String,
}

impl Cluster {
    /// Starts a cluster and waits until it serves. `keyspace` has the options of `gtstore keyspace create`. Each node
    /// sends moving sectors at `transfer_kib` KiB a second.
    pub fn start(bin: &Path, dir: &Path, keyspace: &[&str], transfer_kib: u64) -> Result<Self, String> {
        let mut servers = Servers::default();
        let mut manager = Command::new(bin.join("gtstore-manager"));
        let manager = servers.add(on_loopback(&mut manager, &dir.join("manager"), "off"))?.to_string();
        let is_strong = keyspace.contains(&"--strong");
        let mut cluster =
            Self { servers, programs: Programs { bin: bin.to_owned(), manager }, transfer_kib, is_strong };
        for at in 1..=NODES {
            let contact = cluster.add_node(&dir.join(format!("node-{at}")))?;
            cluster.servers.contacts.push(contact);
        }
        let create = [&["keyspace", "create", KEYSPACE], keyspace].concat();
        cluster.servers.wait_until("the keyspace", || cluster.programs.succeeds(&create))?;
        let quorum: &[&str] = if is_strong { &[] } else { &["-w", "3"] };
        let put = [quorum, &["-k", KEYSPACE, "put", "ready", "yes"]].concat();
        for contact in &cluster.servers.contacts {
            let node = Programs { bin: bin.to_owned(), manager: contact.to_string() };
            cluster.servers.wait_until("a node", || node.succeeds(&put))?;
        }
        Ok(cluster)
    }

    /// Starts a node, which joins by itself. Returns its address.
    pub fn add_node(&mut self, dir: &Path) -> Result<SocketAddr, String> {
        let mut command = self.programs.command("gtstore-storage");
        command.args(["--transfer-bytes-per-second", &format!("{}KiB", self.transfer_kib)]);
        let http = if self.is_strong { Some(local(free_ports(1)?[0])) } else { None };
        self.servers.metrics.extend(http);
        self.servers.add(on_loopback(
            &mut command,
            dir,
            &http.map_or("off".to_owned(), |addr| addr.to_string()),
        ))
    }

    /// The number of sector copies that have yet to arrive at a new owner.
    pub fn copies_to_move(&self) -> Result<u64, String> {
        let moves = self.programs.json("gtstore", &["cluster", "transfers"])?;
        let counts = moves["copies"].as_u64().zip(moves["done"].as_u64());
        counts.map(|(copies, done)| copies - done).ok_or_else(|| format!("no counts of copies in {moves}"))
    }
}

impl Programs {
    /// Runs a program and returns its JSON output, whatever its exit code.
    pub fn json(&self, program: &str, args: &[&str]) -> Result<Value, String> {
        let output = self.command(program).args(["-o", "json"]).args(args).output();
        let output = output.map_err(|error| format!("{program}: {error}"))?;
        serde_json::from_slice(&output.stdout)
            .map_err(|_| format!("{program}: {}", String::from_utf8_lossy(&output.stderr)))
    }

    fn succeeds(&self, args: &[&str]) -> bool {
        self.command("gtstore").args(args).output().is_ok_and(|output| output.status.success())
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.bin.join(program));
        command.args(["--manager", &self.manager]);
        command
    }
}

fn on_loopback<'a>(server: &'a mut Command, dir: &Path, http: &str) -> &'a mut Command {
    server.args(["--listen", "127.0.0.1:0", "--http", http, "--data-dir"]).arg(dir)
}
