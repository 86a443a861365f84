//! A cluster of real processes in a temporary directory.

use super::client::Client;
use super::process::Server;
use super::secure::{gtstore, printed, text};
use super::wait_until;
use gtstore::client::{Bytes, Credentials, Store, StoreOptions, Target};
use gtstore_net::random;
use gtstore_protocol::ring::{Conflict, Durability, KeyspaceSettings, Level, MemberState, Table};
use gtstore_protocol::version::new_cluster_id;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ClusterStatus};
use gtstore_protocol::wire::encode_table;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// Sectors of a cluster, where nothing depends on it: few, so that it starts at once.
const SECTORS: usize = 64;

/// A manager, storage nodes, and their directory.
pub struct Cluster {
    /// The manager.
    pub manager: Server,
    /// The storage nodes. The first to be started is not always node 1.
    pub nodes: Vec<Server>,
    /// What its stores log in with.
    pub credentials: Credentials,
    rep: usize,
    /// Dropped last: after the processes.
    dir: TempDir,
}

impl Cluster {
    /// A cluster that serves, with every member known and linked to every other.
    pub fn new(nodes: usize, rep: usize) -> Self {
        Self::of(nodes, rep, SECTORS, &[])
    }

    /// One with further arguments for its nodes.
    pub fn with_node_args(nodes: usize, rep: usize, node_args: &[&str]) -> Self {
        Self::made(nodes, rep, SECTORS, &[], node_args)
    }

    /// One whose Redis databases are spread, so that their keys have several sets of owners.
    pub fn spread(nodes: usize, rep: usize) -> Self {
        Self::with_node_args(nodes, rep, &["--redis-placement", "spread"])
    }

    /// One with this many sectors, and further arguments for its manager.
    pub fn of(nodes: usize, rep: usize, sectors: usize, manager_args: &[&str]) -> Self {
        Self::made(nodes, rep, sectors, manager_args, &[])
    }

    /// One whose servers all keep their files below `parent`.
    pub fn in_dir(parent: &Path, nodes: usize, rep: usize) -> Self {
        Self::unstarted_in(tempfile::tempdir_in(parent).unwrap(), rep, SECTORS, &[]).started(nodes, &[])
    }

    /// One that the first release has made, and whose upgrade is not finished.
    pub fn at_old_level(nodes: usize, rep: usize) -> Self {
        Self::at_level(Level::OLDEST, nodes, rep)
    }

    /// One that the release of this level has made, and whose upgrade is not finished.
    pub fn at_level(level: Level, nodes: usize, rep: usize) -> Self {
        let cluster = Self::unstarted(rep, SECTORS, &[]);
        let table = Table::new(new_cluster_id(random::id().unwrap()), rep as u8, SECTORS as u16);
        let bytes = encode_table(&Table { level, ..table });
        std::fs::create_dir_all(&cluster.manager.dir).unwrap();
        std::fs::write(cluster.manager.dir.join("table"), bytes).unwrap();
        cluster.started(nodes, &[])
    }

    /// A closed one, with certificates of its own authority. Its stores log in as the administrator.
    pub fn secure(nodes: usize, rep: usize) -> Self {
        Self::with_certificates(nodes, rep, |dir| {
            printed(gtstore(&[], &["certs", "init", text(&dir.join("tls-manager"))], ""));
        })
    }

    /// One in the mixed mode: it has certificates, but clients need neither TLS nor a login.
    pub fn mixed(nodes: usize, rep: usize) -> Self {
        let cluster = Self::secure(nodes, rep);
        cluster.ok(&["security", "open", "--yes"]);
        cluster
    }

    /// A closed one, for which `make` puts the folders of [`tls`](Self::tls) into a directory.
    pub fn with_certificates(nodes: usize, rep: usize, make: impl FnOnce(&Path)) -> Self {
        let mut cluster = Self::unstarted(rep, SECTORS, &[]);
        make(cluster.dir.path());
        let tls = cluster.tls("manager");
        cluster.manager.add_args(&["--tls", text(&tls)]);
        cluster.log_in();
        cluster.start_all();
        for _ in 0..nodes {
            cluster.add_secure_node(&[]);
        }
        cluster.settle();
        cluster
    }

    fn made(nodes: usize, rep: usize, sectors: usize, manager_args: &[&str], node_args: &[&str]) -> Self {
        Self::unstarted(rep, sectors, manager_args).started(nodes, node_args)
    }

    fn started(mut self, nodes: usize, node_args: &[&str]) -> Self {
        self.start_all();
        for _ in 0..nodes {
            self.add_node(node_args);
        }
        self.settle();
        self
    }

    fn unstarted(rep: usize, sectors: usize, manager_args: &[&str]) -> Self {
        Self::unstarted_in(tempfile::tempdir().unwrap(), rep, sectors, manager_args)
    }

    fn unstarted_in(dir: TempDir, rep: usize, sectors: usize, manager_args: &[&str]) -> Self {
        let (rep_arg, sectors_arg) = (rep.to_string(), sectors.to_string());
        let args = [&["--rep", &rep_arg, "--sectors", &sectors_arg], manager_args].concat();
        let manager = Server::manager(&dir.path().join("manager"), &args);
        Self { manager, nodes: Vec::new(), credentials: Credentials::default(), rep, dir }
    }

    /// A path in its directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// From now on its stores log in with the administrator's present certificate.
    pub fn log_in(&mut self) {
        self.credentials = Credentials::from_dir(self.admin()).unwrap();
    }

    /// Starts one more storage node of a closed cluster. It is invited, unless its folder is there.
    pub fn add_secure_node(&mut self, args: &[&str]) {
        let name = format!("node-{}", self.nodes.len());
        let tls = if self.tls(&name).exists() { self.tls(&name) } else { self.certify("node", &name) };
        self.add_node(&[&["--tls", text(&tls)], args].concat());
    }

    /// Starts one more storage node.
    pub fn add_node(&mut self, args: &[&str]) {
        let dir = self.dir.path().join(format!("node-{}", self.nodes.len()));
        self.add_node_in(&dir, args);
    }

    /// Starts one more storage node, in a directory of the caller's.
    pub fn add_node_in(&mut self, dir: &Path, args: &[&str]) {
        let mut node = Server::storage(dir, args);
        node.start(Some(&self.manager.addr()));
        self.nodes.push(node);
    }

    /// Starts whatever does not run.
    pub fn start_all(&mut self) {
        if !self.manager.is_started() {
            self.manager.start(None);
        }
        for at in 0..self.nodes.len() {
            self.start_node(at);
        }
    }

    /// Starts a storage node, unless it runs.
    pub fn start_node(&mut self, at: usize) {
        if !self.nodes[at].is_started() {
            self.nodes[at].start(Some(&self.manager.addr()));
        }
    }

    /// Ends every process at once, with SIGKILL.
    pub fn kill_all(&mut self) {
        let pids: Vec<_> = self.nodes.iter().chain([&self.manager]).filter_map(Server::pid).collect();
        assert!(Command::new("kill").arg("-9").args(pids).status().unwrap().success());
        self.nodes.iter_mut().chain([&mut self.manager]).for_each(Server::kill);
    }

    /// Waits until every running process sees one and the same cluster: all members normal,
    /// those that run up, enough of them to serve, nothing moving.
    pub fn settle(&self) -> ClusterStatus {
        let servers = self.nodes.iter().chain([&self.manager]).filter(|server| server.is_started());
        let views = wait_until("a settled cluster", || {
            let views: Option<Vec<_>> =
                servers.clone().map(|server| self.status_of(&server.addr())).collect();
            views
                .filter(|views| views.iter().all(|view| self.is_settled(view)))
                .filter(|views| views.iter().all(|view| view.epoch == views[0].epoch))
        });
        // The manager's view, if it runs: it alone knows every node's load.
        views.into_iter().next_back().unwrap()
    }

    /// Waits until every running node has the manager's present table. Unlike [`settle`](Self::settle), it allows for
    /// moves and evicted nodes.
    pub fn await_table(&self) {
        let epoch = wait_until("the manager's status", || self.status_of(&self.manager.addr())).epoch;
        for node in self.nodes.iter().filter(|node| node.is_started()) {
            wait_until("the table at a node", || self.status_of(&node.addr()).filter(|it| it.epoch >= epoch));
        }
    }

    /// Waits until every replica has each of a keyspace's keys, of which there are `keys`. A write is acknowledged once
    /// a quorum has it. All nodes must run, and versions are not compared.
    pub fn await_replicas(&self, keyspace: &str, keys: usize) {
        let table = wait_until("the manager's table", || self.store().table(Target::Manager).ok());
        let wanted = keys * usize::from(table.keyspace(keyspace).unwrap().1.settings.n);
        wait_until(&format!("all replicas of the keys of {keyspace}"), || {
            let held: Option<usize> = self.nodes.iter().map(|node| self.keys_at(node, keyspace)).sum();
            held.filter(|&held| held == wanted)
        });
    }

    /// The number of a keyspace's keys that a node stores; none if it does not list them.
    pub fn keys_at(&self, node: &Server, keyspace: &str) -> Option<usize> {
        let mut client = Client::with(&node.addr(), self.credentials.clone());
        let (mut keys, mut after) = (0, None);
        loop {
            let dump = ClientRequest::Dump { keyspace: keyspace.to_owned(), prefix: Bytes::new(), after };
            let Ok(ClientReply::Dump { entries, next }) = client.ask(&dump) else { return None };
            keys += entries.len();
            if next.is_none() {
                return Some(keys);
            }
            after = next;
        }
    }

    /// Like [`status_of`], with the cluster's credentials.
    pub fn status_of(&self, addr: &str) -> Option<ClusterStatus> {
        status_for(Client::with(addr, self.credentials.clone()))
    }

    fn is_settled(&self, view: &ClusterStatus) -> bool {
        let up = view.nodes.iter().filter(|node| node.health.is_up()).count();
        let running = self.nodes.iter().filter(|server| server.is_started()).count();
        let normal = view.nodes.iter().all(|node| node.state == MemberState::Normal);
        let serves = view.serving && normal && view.moving == 0;
        up == running && view.nodes.len() == self.nodes.len() && (serves || self.nodes.len() < self.rep)
    }

    /// A store that knows every address: it goes on when its contact ends.
    pub fn store(&self) -> Store {
        self.store_from(0)
    }

    /// A store that knows every address and begins with this node.
    pub fn store_from(&self, at: usize) -> Store {
        let mut addrs: Vec<_> = self.nodes.iter().map(Server::addr).collect();
        let count = addrs.len();
        addrs.rotate_left(at % count);
        addrs.push(self.manager.addr());
        Store::open_with(StoreOptions::new(&addrs.join(",")), self.credentials.clone()).unwrap()
    }

    /// A store of a keyspace, that begins with this node.
    pub fn store_in(&self, keyspace: &str, at: usize) -> Store {
        let options = self.store_from(at).options().clone();
        Store::open_with(StoreOptions { keyspace: keyspace.to_owned(), ..options }, self.credentials.clone())
            .unwrap()
    }

    /// Makes a keyspace of all the cluster's copies and a majority, and waits until every node knows it.
    pub fn create_keyspace(&self, name: &str, conflict: Conflict, durability: Durability) {
        let settings = KeyspaceSettings {
            conflict,
            durability,
            ..KeyspaceSettings::majority(self.rep.try_into().unwrap())
        };
        self.create(name, settings);
    }

    /// Makes a strong keyspace of all the cluster's copies, and waits until every node knows it.
    pub fn create_strong(&self, name: &str, durability: Durability) {
        self.create(name, KeyspaceSettings::strong(self.rep.try_into().unwrap(), durability));
    }

    fn create(&self, name: &str, settings: KeyspaceSettings) {
        let request = ClientRequest::CreateKeyspace { name: name.to_owned(), settings };
        let reply = self.store().ask(Target::Manager, request).unwrap();
        assert!(matches!(reply, ClientReply::KeyspaceCreated(_)), "{reply:?}");
        self.settle();
    }
}

/// The cluster as the server at this address sees it; none if it does not answer.
pub fn status_of(addr: &str) -> Option<ClusterStatus> {
    status_for(Client::of(addr))
}

fn status_for(mut client: Client) -> Option<ClusterStatus> {
    match client.ask(&ClientRequest::Status) {
        Ok(ClientReply::Status(status)) => Some(status),
        Ok(other) => panic!("{other:?}"),
        Err(_) => None,
    }
}
