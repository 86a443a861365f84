//! One machine of the cluster: its ports, its data directory with the certificates, and its servers' command lines.
//!
//! ```text
//! DIR/manager/  DIR/node/           the servers' data directories
//! DIR/tls/manager/  DIR/tls/node/   their certificates
//! DIR/logins                        hashes of the secrets that the machine was last started with
//! DIR/tls/ca.pem                    for clients; it also shows which key the directory was made with
//! ```
//! An ordinary restart writes nothing here, so it works on a full disk.

use super::place::{self, Clues, Place, port_of};
use crate::child::{self, stored_table};
use crate::exit::{Exit, Failure};
use crate::limits::PORT_FREE_WITHIN;
use gtstore_access::names::name_at;
use gtstore_engine::FileName;
use gtstore_net::sockets::MANAGER_PORT;
use gtstore_net::tls::CA_FILE;
use gtstore_net::whole_file;
use gtstore_protocol::limits::MANAGER_BODY_BYTES_MAX;
use gtstore_protocol::ring::Table;
use gtstore_server::certs::ClusterKey;
use gtstore_server::files::{check_directory, make_directory};
use gtstore_server::settings::{SERVED_VARIABLE, ServeSettings, Server};
use std::fs::{self, File, TryLockError};
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// How far the HTTP ports are above the native ones.
const HTTP_ABOVE: u16 = 1000;
/// How far the Redis port is below the manager's: 7379 for 7400.
const REDIS_BELOW: u16 = 21;
/// The file in which a server keeps the users.
const ACCESS_FILE: &str = "access";

/// What the manager is started for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Errand {
    /// Go on from the directory. If that is empty, wait to be named by the peers' cluster.
    Usual,
    /// Found the cluster, which a survey has found to be safe.
    Found,
    /// Become the only manager, because a majority has lost its directories.
    Alone,
}

pub(super) struct Machine {
    pub(super) settings: ServeSettings,
    pub(super) key: ClusterKey,
    pub(super) place: Place,
    /// The managers' addresses, which are this machine's alone if it was given no peers.
    pub(super) peers: Vec<String>,
    /// Where the manager listens. The other ports follow from that.
    pub(super) listen: SocketAddr,
    pub(super) redis: Option<SocketAddr>,
    /// This program's path, resolved at the start: after an upgrade the OS reports the running one as deleted.
    executable: PathBuf,
    dir: PathBuf,
}

impl Machine {
    /// Works out the machine's place and ports, and has the servers check their settings. It writes nothing.
    pub(super) fn new(settings: ServeSettings, key: ClusterKey) -> Result<Self, Failure> {
        let wrong = |why| Failure::new(Exit::Usage, why);
        check_directory(&settings.data_dir).map_err(wrong)?;
        let (dir, host_name) = (std::path::absolute(&settings.data_dir)?, ServeSettings::host_name());
        let clues = Clues {
            given: settings.host.as_deref(),
            host_name: host_name.as_deref(),
            port: settings.port(),
            was_only_node: dir.join("node").exists() && !dir.join("manager").exists(),
        };
        let mut place = place::find(&settings.peers, &clues).map_err(Failure::error)?;
        let port = place.peer.as_deref().and_then(port_of).unwrap_or(MANAGER_PORT);
        let listen = settings.listen(&place.host, port).map_err(wrong)?;
        let ports = REDIS_BELOW + 1..u16::MAX - HTTP_ABOVE;
        if !ports.contains(&listen.port()) {
            let (first, last) = (ports.start, ports.end - 1);
            return Err(wrong(format!(
                "the manager's port is {first} to {last}, because the other ports follow from it"
            )));
        }
        let mut peers = settings.peers.clone();
        if peers.is_empty() {
            peers.push(place.peer.insert(format!("{}:{}", place.host, listen.port())).clone());
        }
        let redis = settings.redis((listen.ip(), listen.port() - REDIS_BELOW).into()).map_err(wrong)?;
        let machine =
            Self { settings, key, place, peers, listen, redis, executable: std::env::current_exe()?, dir };
        machine.servers().into_iter().try_for_each(|server| machine.check_settings(server))?;
        Ok(machine)
    }

    /// The servers that run here, in the order in which they start.
    pub(super) fn servers(&self) -> Vec<Server> {
        self.place.peer.iter().map(|_| Server::Manager).chain([Server::Node]).collect()
    }

    pub(super) fn native(&self, server: Server) -> SocketAddr {
        (self.listen.ip(), self.listen.port() + u16::from(server == Server::Node)).into()
    }

    pub(super) fn http(&self, server: Server) -> SocketAddr {
        (self.listen.ip(), self.native(server).port() + HTTP_ABOVE).into()
    }

    pub(super) fn dir(&self) -> std::path::Display<'_> {
        self.dir.display()
    }

    pub(super) fn tls_dir(&self, server: Server) -> PathBuf {
        self.dir.join("tls").join(role(server))
    }

    pub(super) fn ca_file(&self) -> PathBuf {
        self.dir.join("tls").join(CA_FILE)
    }

    pub(super) fn logins_file(&self) -> PathBuf {
        self.dir.join("logins")
    }

    fn data_dir(&self, server: Server) -> PathBuf {
        self.dir.join(role(server))
    }

    /// The table that a server has stored, which shows that it belongs to a cluster.
    pub(super) fn table(&self, server: Server) -> Option<Table> {
        stored_table(&self.table_file(server))
    }

    fn table_file(&self, server: Server) -> PathBuf {
        self.data_dir(server).join(FileName::Table.to_text())
    }

    /// Checks the directory and the ports, and provides the certificates. The directory stays locked until the returned
    /// file is closed.
    pub(super) fn open(&self) -> Result<File, String> {
        let (dir, tls) = (self.dir(), self.dir.join("tls"));
        let unusable =
            |error| format!("cannot use the data directory {dir}: {error}; name another with --data-dir");
        let lock = make_directory(&self.dir).and_then(|()| File::open(&self.dir)).map_err(unusable)?;
        // Some network file systems have no locks. The servers then still guard their own directories.
        if let Err(TryLockError::WouldBlock) = lock.try_lock() {
            return Err(format!(
                "another 'gtstore serve' runs on {dir}: stop it, or name another --data-dir"
            ));
        }
        // These are the default directories of servers that were started by hand, and of those of `dev`.
        let is_bare = !tls.exists() && !self.data_dir(Server::Node).exists();
        let is_foreign = |name: &str| {
            name.starts_with("storage-")
                || name.starts_with("node-")
                || name == "table"
                || name == "manager" && is_bare
        };
        let names = fs::read_dir(&self.dir).map_err(unusable)?.flatten().map(|entry| entry.file_name());
        if let Some(name) = names.filter_map(|name| name.into_string().ok()).find(|name| is_foreign(name)) {
            return Err(format!(
                "{dir} has '{name}' of a server that was started in another way. Go on starting it in that way, or \
                 name another --data-dir; nothing was changed"
            ));
        }
        self.check_key()?;
        self.await_ports()?;
        fs::create_dir_all(&tls).map_err(unusable)?;
        self.key.provide_ca(&tls)?;
        self.servers().into_iter().try_for_each(|server| self.provide(server))?;
        Ok(lock)
    }

    fn check_key(&self) -> Result<(), String> {
        let tls = self.dir.join("tls");
        for dir in [&tls, &self.tls_dir(Server::Manager), &self.tls_dir(Server::Node)] {
            if self.key.differs_from(dir)? {
                return Err(format!(
                    "{} was made with another cluster key than the one in {}; nothing was changed. Start with the \
                     earlier key. If only this machine had a wrong key, remove {}. To change the cluster's key, \
                     stop all machines, and remove that directory on each",
                    self.dir(),
                    self.settings.cluster_key.display(),
                    tls.display()
                ));
            }
        }
        Ok(())
    }

    /// Waits until all ports are free. A server must not choose others, since clients and peers expect these.
    fn await_ports(&self) -> Result<(), String> {
        let ports = self.servers().into_iter().flat_map(|server| [self.native(server), self.http(server)]);
        let until = Instant::now() + PORT_FREE_WITHIN;
        for addr in ports.chain(self.redis) {
            while let Err(error) = TcpListener::bind(addr) {
                let option = if Some(addr) == self.redis { "--redis" } else { "--listen and --peers" };
                if error.kind() != ErrorKind::AddrInUse {
                    return Err(format!(
                        "cannot listen on {addr}: {error}; choose another address with {option}"
                    ));
                }
                if Instant::now() >= until {
                    return Err(format!(
                        "another program listens on {addr}: stop it, or choose another port with {option}"
                    ));
                }
                std::thread::sleep(Duration::from_millis(50));
            }
        }
        Ok(())
    }

    /// Gives a server a certificate, if it has none that is valid.
    pub(super) fn provide(&self, server: Server) -> Result<(), String> {
        let (dir, host) = (self.tls_dir(server), &self.place.host);
        if server == Server::Manager {
            return self.key.provide_manager(&dir);
        }
        let name = name_at(&format!("{host}:{}", self.native(server).port()));
        self.key.provide_node(&dir, &name, &self.settings.certified_hosts(host))
    }

    /// Prepares a server's files, and returns the command that starts it.
    pub(super) fn prepare(&self, server: Server, errand: Errand) -> Result<Command, String> {
        self.provide(server)?;
        let mut command = self.command(server);
        if server == Server::Manager {
            command.args(self.bootstrap(errand)?);
        }
        Ok(command)
    }

    /// The flags that say how the manager finds or forms its group. An empty manager founds a cluster only on that
    /// errand, or if it is the only one and the machine is new.
    fn bootstrap(&self, errand: Errand) -> Result<Vec<String>, String> {
        let has_table = |server| self.table_file(server).exists();
        // With its node's table, a manager tells the peers that this machine has data, and still has no vote. A table
        // that names no managers would make it the sole manager instead, which only an operator may decide.
        let names_managers =
            || self.table(Server::Node).is_some_and(|table| !table.managers.addrs.is_empty());
        if !has_table(Server::Manager) && (errand == Errand::Alone || names_managers()) {
            self.copy_node_files()?;
        }
        let (is_sole, peers) = (self.peers.len() == 1, self.peers.join(","));
        let has_run = self.data_dir(Server::Manager).join(FileName::Decree.to_text()).exists();
        let is_new = !has_table(Server::Manager) && !has_table(Server::Node);
        let mut flags = match errand {
            Errand::Alone => vec!["--alone".to_owned()],
            Errand::Usual if is_sole && (has_table(Server::Manager) || is_new && !has_run) => Vec::new(),
            Errand::Usual if !has_table(Server::Manager) => vec![format!("--join={peers}")],
            Errand::Usual | Errand::Found => vec![format!("--managers={peers}")],
        };
        flags.extend((is_sole && is_new && !self.settings.has_rep()).then(|| "--rep=1".to_owned()));
        Ok(flags)
    }

    /// Gives an empty manager the node's copies of the users and the table. The table is last, as it marks the end.
    fn copy_node_files(&self) -> Result<(), String> {
        for name in [ACCESS_FILE, &FileName::Table.to_text()] {
            let [source, target] =
                [Server::Node, Server::Manager].map(|server| self.data_dir(server).join(name));
            make_directory(&self.data_dir(Server::Manager))
                .and_then(|()| whole_file::read(&source, MANAGER_BODY_BYTES_MAX))
                .and_then(|bytes| whole_file::replace(&target, &bytes, 0o600))
                .map_err(|error| format!("cannot copy {} to the manager: {error}", source.display()))?;
        }
        Ok(())
    }

    fn command(&self, server: Server) -> Command {
        let mut command = child::command(&self.executable, server.name());
        command.env(SERVED_VARIABLE, "1").args(self.settings.flags_for(server));
        command.args(["--host", &self.place.host]);
        command.arg("--data-dir").arg(self.data_dir(server)).arg("--tls").arg(self.tls_dir(server));
        command.args([format!("--listen={}", self.native(server)), format!("--http={}", self.http(server))]);
        if server == Server::Node {
            let redis = self.redis.map_or("off".to_owned(), |addr| addr.to_string());
            command.args([format!("--redis={redis}"), format!("--manager={}", self.peers.join(","))]);
        }
        command
    }

    /// Lets a server check that its settings agree with each other.
    fn check_settings(&self, server: Server) -> Result<(), Failure> {
        let mut command = self.command(server);
        command.arg("--print-config").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut child = command
            .spawn()
            .map_err(|error| Failure::error(format!("cannot start {}: {error}", server.name())))?;
        // A closed input would tell the server that this process has died.
        let _input = child.stdin.take();
        let output = child.wait_with_output()?;
        let said = String::from_utf8_lossy(&output.stderr);
        let prefix = format!("{}: ", server.name());
        match said.lines().find_map(|line| line.strip_prefix(&prefix)) {
            _ if output.status.success() => Ok(()),
            Some(why) => Err(Failure::new(Exit::Usage, why)),
            None => Err(Failure::error(format!("{} has ended ({}): {said}", server.name(), output.status))),
        }
    }
}

/// A server's name in the log, which is also the name of its directories.
pub(super) fn role(server: Server) -> &'static str {
    if server == Server::Manager { "manager" } else { "node" }
}
