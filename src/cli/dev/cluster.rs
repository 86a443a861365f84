//! Starts, restarts and stops the servers of a dev cluster.

use super::found::Found;
use super::group::{self, MANAGER, MANAGER_PORT};
use super::ports::{self, ANY_PORT, Taken, preferred};
use super::process::{Process, listening_addr, page_addr, page_url, ready_node, redis_addr, sentinel_addr};
use super::secure::Secure;
use super::watch::Watch;
use crate::child::ask_to_stop;
use crate::exit::{Exit, Failure};
use crate::interrupt;
use crate::options::DevOptions;
use gtstore_net::random;
use gtstore_server::console::says_taken;
use gtstore_server::files::check_directory;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Time for a server's previous process to release its port and directory.
const LET_GO: Duration = Duration::from_millis(500);
/// Time for several managers to form their group.
const GROUP_PATIENCE: Duration = Duration::from_secs(20);
const GROUP_POLL: Duration = Duration::from_millis(100);

/// A server and where it can be reached.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) process: Process,
    /// The node's id; 0 for a manager, and for a node that has not joined yet.
    pub(super) id: u32,
    /// The address that the server listens on. Empty until the first start, unless it is pinned.
    pub(super) addr: String,
    /// True for a manager in a group. The other managers know it by `addr`, so it must not listen elsewhere.
    is_pinned: bool,
    /// The URL of the server's web console; empty until the first start.
    pub(super) page: String,
    /// Where a node answers the Redis protocol, once it has started.
    pub(super) redis: Option<String>,
    /// The address at which the node answers as a Redis Sentinel; `None` if it has no such port. Until the node's first
    /// start, this holds the address that the node will be told to listen on.
    pub(super) sentinel: Option<String>,
}

/// The managers and the nodes of a dev cluster.
#[derive(Debug)]
pub(crate) struct DevCluster {
    /// The program that every server runs.
    executable: PathBuf,
    pub(super) dir: PathBuf,
    /// Whether the directory is removed when the cluster stops.
    pub(super) temporary: bool,
    /// Whether the OS chooses all ports.
    any_ports: bool,
    /// The cluster's certificates, if it is a secure cluster.
    pub(super) secure: Option<Secure>,
    /// The managers, of which there is at least one.
    pub(super) managers: Vec<Server>,
    /// Arguments common to all nodes.
    node_args: Vec<String>,
    /// The value of `--sentinel`.
    sentinel: Option<String>,
    pub(super) found: Found,
    /// The storage nodes, ordered by directory number.
    pub(super) nodes: Vec<Server>,
    /// Directory name and failure of each node that did not start.
    pub(super) failed: Vec<(String, Failure)>,
    watch: Watch,
    stopped: bool,
    /// Set on a termination signal; aborts any wait for a server.
    pub(super) stopping: Arc<AtomicBool>,
}

impl DevCluster {
    /// Opens or creates the directory and decides which servers to run. Starts none of them.
    pub(super) fn prepare(options: &DevOptions) -> Result<Self, Failure> {
        let failed = |what: &str, error: std::io::Error| Failure::error(format!("{what}: {error}"));
        if let Some(dir) = &options.data_dir {
            check_directory(Path::new(dir)).map_err(Failure::error)?;
        }
        let mut watch = Watch::start().map_err(|error| failed("cannot start the watch", error))?;
        let (dir, temporary) = match &options.data_dir {
            Some(dir) => (PathBuf::from(dir), false),
            None => {
                let number = random::id().map_err(|error| failed("no random number", error))?;
                (std::env::temp_dir().join(format!("gtstore-dev-{:016x}", number >> 64)), true)
            }
        };
        gtstore_net::private::directory()
            .recursive(true)
            .create(&dir)
            .map_err(|error| failed(&format!("cannot make {}", dir.display()), error))?;
        let dir =
            dir.canonicalize().map_err(|error| failed(&format!("cannot use {}", dir.display()), error))?;
        if temporary {
            watch.remove_at_end(&dir);
        }
        let (mut addrs, mut args) = (group::stored(&dir, options.managers)?, Vec::new());
        // The manager rejects settings that differ from its cluster's, so an existing cluster gets only explicit
        // ones.
        let table = group::latest_table(&dir, addrs.len());
        let is_new = !table.exists();
        let found = Found::look(&dir, &table, options);
        if options.rep_given || is_new {
            args.extend(["--rep".to_owned(), options.rep.to_string()]);
        }
        if let Some(profile) = options.profile {
            args.extend(["--profile".to_owned(), profile.to_string()]);
        }
        args.extend(options.http_args.iter().cloned());
        let secure = Secure::prepare(&dir, options.secure, is_new)?;
        args.extend(secure.as_ref().map(Secure::manager_arg));
        let executable =
            std::env::current_exe().map_err(|error| failed("cannot tell what program this is", error))?;

        let mut node_args = options.http_args.clone();
        node_args.extend(options.cache_bytes.iter().map(|size| format!("--cache-bytes={size}")));
        node_args.extend(options.redis_args.iter().cloned());
        node_args.push("--allow-fault-injection".to_owned());
        let usual = [0].iter().chain(&found.numbers).map(|&number| MANAGER_PORT.saturating_add(number));
        let any_ports = options.any_ports || ports::tell_taken(usual) == Taken::ByCluster;
        if let Some(count) = options.managers.filter(|&count| count > 1 && addrs.is_empty()) {
            addrs = group::choose(&dir, count, any_ports)
                .map_err(|error| failed("cannot choose the managers' ports", error))?;
        }
        Ok(Self {
            managers: Server::managers(&executable, &dir, &addrs, &args),
            executable,
            dir,
            temporary,
            any_ports,
            secure,
            node_args,
            sentinel: options.sentinel.clone(),
            found,
            nodes: Vec::new(),
            failed: Vec::new(),
            watch,
            stopped: false,
            stopping: Arc::default(),
        })
    }

    /// Starts the managers, then the nodes. A node that fails is recorded and skipped: the others may serve
    /// without it.
    ///
    /// # Errors
    /// A manager did not start, no node started, or a termination signal arrived.
    pub(super) fn start(&mut self) -> Result<(), Failure> {
        if self.found.numbers.is_empty() {
            let dir = self.dir.display();
            let text = format!(
                "{dir} has a cluster's table, but no directory of a node is left there: put them back \
                 (node-1/, ...), or name an empty directory to make a new cluster"
            );
            return Err(Failure::error(text));
        }
        let listen = self.listen(MANAGER_PORT);
        for manager in &mut self.managers {
            let listen = if manager.is_pinned { &manager.addr } else { &listen }.clone();
            manager.start(&listen, &mut self.watch, &self.stopping)?;
        }
        self.await_group();
        // Ids are given in the order of joining. The first node of a new cluster joins alone, so that node 1 has the
        // ports that clients are told to use. The others start together: they then share an epoch, and returning nodes
        // may need each other. In a secure cluster all new nodes join in turn, because each is shown by the name in its
        // certificate, and `node-3` must be node 3.
        let are_new =
            self.found.numbers.iter().all(|number| !self.dir.join(format!("node-{number}")).exists());
        for number in self.found.numbers.clone() {
            match self.add_server(number) {
                Ok(at) if are_new && (at == 0 || self.secure.is_some()) => self.await_id(at)?,
                Ok(_) => {}
                Err(failure) => self.note_failed(self.nodes.len() - 1, failure)?,
            }
        }
        (0..self.nodes.len()).try_for_each(|at| self.await_id(at))?;
        if self.joined().next().is_some() {
            return Ok(());
        }
        let all: Vec<String> = self.failed.drain(..).map(|(_, failure)| failure.text).collect();
        Err(Failure::error(all.join("\n")))
    }

    /// Waits until a group of managers can sign the nodes' certificates, which new managers do only after they have
    /// found each other. A lasting failure is reported later, when the node is started.
    fn await_group(&self) {
        let until = Instant::now() + GROUP_PATIENCE;
        let certifies =
            || self.found.numbers.iter().all(|number| self.certify(&format!("node-{number}")).is_ok());
        while self.managers.len() > 1
            && !certifies()
            && Instant::now() < until
            && !self.stopping.load(Ordering::Relaxed)
        {
            std::thread::sleep(GROUP_POLL);
        }
    }

    /// Waits until a running node has joined, or records that it has not.
    fn await_id(&mut self, at: usize) -> Result<(), Failure> {
        let server = &mut self.nodes[at];
        if server.id != 0 || server.process.pid().is_none() {
            return Ok(());
        }
        server.wait_joined(&self.stopping).or_else(|failure| self.note_failed(at, failure))
    }

    /// Records that a node did not start, and kills its process if it still runs.
    fn note_failed(&mut self, at: usize, failure: Failure) -> Result<(), Failure> {
        if self.stopping.load(Ordering::Relaxed) {
            return Err(failure);
        }
        self.nodes[at].kill(&mut self.watch);
        self.failed.push((self.nodes[at].process.name.clone(), failure));
        Ok(())
    }

    /// Starts one more node.
    pub(super) fn add(&mut self) -> Result<&Server, Failure> {
        self.found.last_number = self.found.last_number.saturating_add(1);
        let at = self.add_server(self.found.last_number)?;
        let server = &mut self.nodes[at];
        server.wait_joined(&self.stopping).map_err(|mut failure| {
            if server.process.pid().is_some() {
                failure.text +=
                    ". It runs and goes on trying; once it has joined, 'processes' shows its number";
            }
            failure
        })?;
        Ok(server)
    }

    /// The managers' addresses, separated by commas.
    pub(super) fn manager_list(&self) -> String {
        self.manager_addrs().join(",")
    }

    pub(super) fn manager_addrs(&self) -> Vec<String> {
        self.managers.iter().map(|manager| manager.addr.clone()).collect()
    }

    /// The nodes that have an id.
    pub(super) fn joined(&self) -> impl Iterator<Item = &Server> {
        self.nodes.iter().filter(|server| server.id != 0)
    }

    /// Picks up the ids of nodes that joined after the wait for them had ended, as when the manager was down.
    pub(super) fn learn_ids(&mut self) {
        for server in self.nodes.iter_mut().filter(|server| server.id == 0) {
            server.id = server.process.heard(ready_node).unwrap_or(0);
        }
    }

    /// The listen address of a server that prefers `port`.
    fn listen(&self, port: u16) -> String {
        if self.any_ports { ANY_PORT.to_owned() } else { preferred(port) }
    }

    fn add_server(&mut self, number: u16) -> Result<usize, Failure> {
        let name = format!("node-{number}");
        let mut args = vec![
            "--manager".to_owned(),
            self.manager_list(),
            "--data-dir".to_owned(),
            self.dir.join(&name).display().to_string(),
        ];
        args.extend(self.node_args.iter().cloned());
        args.extend(self.secure.as_ref().map(|secure| secure.node_arg(&name)));
        let process = Process::new(&self.executable, &self.dir, &name, "gtstore-storage", args);
        let sentinel = self.sentinel.as_deref().map(|first| ports::nth(first, number));
        self.nodes.push(Server { sentinel, ..Server::new(process) });
        let at = self.nodes.len() - 1;
        self.certify(&name)?;
        let listen = self.listen(MANAGER_PORT.saturating_add(number));
        self.nodes[at].start(&listen, &mut self.watch, &self.stopping)?;
        Ok(at)
    }

    /// In a secure cluster, obtains a certificate for the node if it lacks one.
    fn certify(&self, name: &str) -> Result<(), Failure> {
        self.secure.iter().try_for_each(|secure| secure.certify(name, &self.manager_list()))
    }

    /// Finds a server by its node number or by the name of its directory.
    pub(super) fn find(&mut self, name: &str) -> Result<&mut Server, Failure> {
        find(&mut self.managers, &mut self.nodes, name)
    }

    /// Kills the server with SIGKILL.
    pub(super) fn kill(&mut self, name: &str) -> Result<(), Failure> {
        find(&mut self.managers, &mut self.nodes, name).map(|server| server.kill(&mut self.watch))
    }

    /// Restarts a server at its old address, stopping it first if it runs. Returns its node id, which is new if
    /// its directory was emptied.
    pub(super) fn restart(&mut self, name: &str) -> Result<u32, Failure> {
        if !name.starts_with(MANAGER) {
            let node = self.find(name)?.process.name.clone();
            self.certify(&node)?;
        }
        let server = find(&mut self.managers, &mut self.nodes, name)?;
        if let Some(pid) = server.process.pid() {
            ask_to_stop(&[pid]);
            server.process.wait_stopped();
            self.watch.ended(pid);
        }
        let listen = if server.addr.is_empty() { ANY_PORT.to_owned() } else { server.addr.clone() };
        server.start(&listen, &mut self.watch, &self.stopping)?;
        if !name.starts_with(MANAGER) {
            server.wait_joined(&self.stopping)?;
        }
        Ok(server.id)
    }

    /// Stops the nodes, then the managers, and removes a temporary directory. Idempotent.
    pub(super) fn stop(&mut self) {
        if std::mem::replace(&mut self.stopped, true) {
            return;
        }
        for servers in [&mut self.nodes, &mut self.managers] {
            let pids: Vec<u32> = servers.iter_mut().filter_map(|server| server.process.pid()).collect();
            ask_to_stop(&pids);
            servers.iter_mut().for_each(|server| server.process.wait_stopped());
        }
        if self.temporary
            && let Err(error) = std::fs::remove_dir_all(&self.dir)
        {
            log::warn!("{} could not be removed: {error}", self.dir.display());
        }
        self.watch.finish();
    }
}

impl Server {
    fn new(process: Process) -> Self {
        Self {
            process,
            id: 0,
            is_pinned: false,
            addr: String::new(),
            page: String::new(),
            redis: None,
            sentinel: None,
        }
    }

    /// A manager for each of a group's addresses, or a single one if there are none.
    fn managers(executable: &Path, dir: &Path, addrs: &[String], args: &[String]) -> Vec<Self> {
        let is_pinned = !addrs.is_empty();
        let manager = |at| {
            let name = group::name(at);
            let mut own = vec!["--data-dir".to_owned(), dir.join(&name).display().to_string()];
            own.extend(is_pinned.then(|| format!("--managers={}", addrs.join(","))));
            own.extend_from_slice(args);
            let process = Process::new(executable, dir, &name, "gtstore-manager", own);
            Self { addr: addrs.get(at).cloned().unwrap_or_default(), is_pinned, ..Self::new(process) }
        };
        (0..addrs.len().max(1)).map(manager).collect()
    }

    /// Waits until the node has joined, and notes its id. Ctrl-C ends the wait, and the node goes on trying.
    fn wait_joined(&mut self, stopping: &AtomicBool) -> Result<(), Failure> {
        let is_interrupted = || stopping.load(Ordering::Relaxed) || interrupt::is_raised();
        self.process.wait_for(ready_node, is_interrupted).map(|id| self.id = id)
    }

    fn kill(&mut self, watch: &mut Watch) {
        if let Some(pid) = self.process.pid() {
            self.process.kill();
            watch.ended(pid);
        }
    }

    /// Starts the server and waits until it listens. It keeps its HTTP and Redis ports, so that their clients
    /// reconnect. If a port is taken, or the previous process still locks the directory, it is retried once on ports
    /// chosen by the OS.
    fn start(&mut self, listen: &str, watch: &mut Watch, stopping: &AtomicBool) -> Result<(), Failure> {
        let (mut page, mut addr, mut sentinel) = (None, None, None);
        let is_node = !self.process.name.starts_with(MANAGER);
        let mut hear = |line: &str| {
            page = page_url(line).or(page.take());
            addr = listening_addr(line).or(addr.take());
            sentinel = sentinel_addr(line).or(sentinel.take());
            // A node prints its Redis address after its listening address, so wait for that line too.
            let redis = if is_node { Some(redis_addr(line)?) } else { None };
            Some((addr.take()?, redis))
        };
        // Ctrl-C at the prompt does not end this short wait, which learns the addresses.
        let is_stopping = || stopping.load(Ordering::Relaxed);
        let kept = [
            ("--http", page_addr(&self.page)),
            ("--redis", self.redis.as_deref()),
            ("--sentinel", self.sentinel.as_deref()),
        ];
        let kept: Vec<_> = kept.into_iter().filter_map(|(option, addr)| Some([option, addr?])).collect();
        watch.began(self.process.start(listen, &kept)?);
        let mut heard = self.process.wait_for(&mut hear, is_stopping);
        // Ctrl-C also ends a child that has not yet left the terminal's process group.
        if heard.is_err() && interrupt::is_raised() && !is_stopping() && self.process.pid().is_none() {
            watch.began(self.process.start(listen, &kept)?);
            heard = self.process.wait_for(&mut hear, is_stopping);
        }
        if heard.as_ref().is_err_and(|failure| says_taken(&failure.text)) && !is_stopping() {
            std::thread::sleep(LET_GO);
            let any = Vec::from_iter(self.sentinel.is_some().then_some(["--sentinel", ANY_PORT]));
            watch.began(self.process.start(if self.is_pinned { listen } else { ANY_PORT }, &any)?);
            heard = self.process.wait_for(&mut hear, is_stopping);
        }
        (self.addr, self.redis) = heard?;
        (self.page, self.sentinel) = (page.unwrap_or_default(), sentinel);
        Ok(())
    }
}

/// Finds a server by its node number or by the name of its directory.
fn find<'a>(
    managers: &'a mut [Server],
    nodes: &'a mut [Server],
    name: &str,
) -> Result<&'a mut Server, Failure> {
    let name = if name == "manager-1" { MANAGER } else { name };
    let wanted: Option<u32> = name.parse().ok().filter(|id| *id != 0);
    let is_it =
        |server: &&mut Server| (wanted.is_some() && Some(server.id) == wanted) || server.process.name == name;
    let found = managers.iter_mut().chain(nodes).find(is_it);
    found.ok_or_else(|| {
        Failure::new(Exit::Usage, format!("'{name}' is neither a node here nor a manager; see 'processes'"))
    })
}
