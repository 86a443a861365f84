//! Starts servers on free loopback ports with data in a new directory, reads their CPU time from `/proc`, and stops
//! them by pid. The log of one that has failed is printed when it is dropped.

use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

const READY_WITHIN: Duration = Duration::from_secs(60);
const READY_POLL: Duration = Duration::from_millis(50);

/// Lines of a log that are shown.
const LOG_LINES: usize = 30;

/// One store, or several that replicate.
#[derive(Default)]
pub struct Servers {
    /// Client addresses. For replicated Redis, only the primary's.
    pub contacts: Vec<SocketAddr>,
    /// The HTTP addresses of GTStore's nodes, if they have a strong keyspace.
    pub metrics: Vec<SocketAddr>,
    started: Vec<Started>,
}

/// A child process that is terminated on drop.
struct Started {
    child: Child,
    name: String,
    /// Its standard output and standard error.
    log: NamedTempFile,
    /// Whether its death is part of the benchmark.
    is_killed: bool,
}

impl Started {
    fn has_exited(&self) -> bool {
        !fs::read_to_string(format!("/proc/{}/status", self.child.id()))
            .is_ok_and(|text| !text.contains("(zombie)"))
    }

    fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.log.path()).unwrap_or_default()).into_owned()
    }

    /// The address in its line `... listening on HOST:PORT`.
    fn addr(&self) -> Option<SocketAddr> {
        let log = self.log();
        log.split_inclusive('\n')
            .find_map(|line| line.split_once("listening on ")?.1.strip_suffix('\n')?.parse().ok())
    }

    fn show_log(&self, state: &str) {
        let log = self.log();
        eprintln!("{} {state}; the end of its log:", self.name);
        log.lines()
            .skip(log.lines().count().saturating_sub(LOG_LINES))
            .for_each(|line| eprintln!("  {line}"));
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        let had_exited = self.has_exited();
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let Ok(status) = self.child.wait() else { return };
        // A failing server closes its connections a moment before it exits.
        let is_orderly = status.success() || status.signal() == Some(Signal::TERM.as_raw());
        if !self.is_killed && (had_exited || !is_orderly) {
            self.show_log(&format!("has failed ({status})"));
        }
    }
}

impl Servers {
    /// The floor, of three nodes; `sync`: with a log.
    pub fn floor(dir: &Path, sync: bool) -> Result<Self, String> {
        let own = std::env::current_exe().map_err(|error| error.to_string())?;
        let mut servers = Self::default();
        for at in 0..3 {
            let mut command = Command::new(&own);
            command.arg(super::FLOOR_NODE);
            if sync {
                command.arg(dir.join(format!("floor-{at}.log")));
            }
            let contact = servers.add(command.stdin(Stdio::piped()))?;
            servers.contacts.push(contact);
        }
        for (node, own) in servers.started.iter_mut().zip(&servers.contacts) {
            let mut pipe = node.child.stdin.take().ok_or("no pipe")?;
            for addr in servers.contacts.iter().filter(|addr| *addr != own) {
                writeln!(pipe, "{addr}").map_err(|error| error.to_string())?;
            }
        }
        Ok(servers)
    }

    /// Redis with `replicas` replicas. With `fsync`, each server syncs before it replies.
    pub fn redis(dir: &Path, replicas: usize, fsync: bool) -> Result<Self, String> {
        let ports = free_ports(1 + replicas)?;
        let mut children = Vec::new();
        for port in &ports {
            let own = dir.join(format!("redis-{port}"));
            fs::create_dir(&own).map_err(|error| format!("{}: {error}", own.display()))?;
            let mut command = Command::new("redis-server");
            command
                .args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", "", "--dir"])
                .arg(own);
            command.args(["--repl-diskless-sync-delay", "0"]);
            if fsync {
                command.args(["--appendonly", "yes", "--appendfsync", "always"]);
            }
            if !children.is_empty() {
                command.args(["--replicaof", "127.0.0.1", &ports[0].to_string()]);
            }
            children.push(start(&mut command)?);
        }
        let servers = Self::of(children, vec![local(ports[0])]);
        servers.wait_until("redis-server", || {
            let told = ask(local(ports[0]), b"INFO replication\r\n").unwrap_or_default();
            told.contains("role:master") && told.matches("state=online").count() == replicas
        })?;
        Ok(servers)
    }

    pub fn memcached() -> Result<Self, String> {
        let port = free_ports(1)?[0];
        let mut command = Command::new("memcached");
        // One thread, like the other servers. `-u` is required when run as root.
        command.args(["-l", "127.0.0.1", "-U", "0", "-t", "1", "-m", "1024", "-u", "nobody", "-p"]);
        let servers = Self::of(vec![start(command.arg(port.to_string()))?], vec![local(port)]);
        servers.wait_until("memcached", || ask(local(port), b"version\r\n").is_some())?;
        Ok(servers)
    }

    /// An etcd cluster of three members.
    pub fn etcd(dir: &Path) -> Result<Self, String> {
        let ports = free_ports(6)?;
        let (clients, peers) = ports.split_at(3);
        let url = |port: &u16| format!("http://127.0.0.1:{port}");
        let all: Vec<_> = peers.iter().enumerate().map(|(at, port)| format!("m{at}={}", url(port))).collect();
        let mut children = Vec::new();
        for (at, (client, peer)) in clients.iter().zip(peers).enumerate() {
            let mut command = Command::new("etcd");
            command.args(["--name", &format!("m{at}"), "--initial-cluster", &all.join(",")]);
            command.args(["--listen-client-urls", &url(client), "--advertise-client-urls", &url(client)]);
            command.args(["--listen-peer-urls", &url(peer), "--initial-advertise-peer-urls", &url(peer)]);
            command.args(["--log-level", "error", "--data-dir"]).arg(dir.join(format!("etcd-{at}")));
            children.push(start(&mut command)?);
        }
        let servers = Self::of(children, clients.iter().map(|port| local(*port)).collect());
        servers.wait_until("etcd", || {
            let question = b"GET /health HTTP/1.0\r\n\r\n";
            clients
                .iter()
                .all(|port| ask(local(*port), question).is_some_and(|told| told.contains("\"true\"")))
        })?;
        Ok(servers)
    }

    /// An etcd cluster whose only contact is its leader, so that no request is forwarded.
    pub fn etcd_leader(dir: &Path) -> Result<Self, String> {
        let mut servers = Self::etcd(dir)?;
        servers.contacts.retain(|member| metric(*member, "etcd_server_is_leader") == Ok(1.0));
        if servers.contacts.len() == 1 { Ok(servers) } else { Err("etcd has no leader".to_owned()) }
    }

    fn of(started: Vec<Started>, contacts: Vec<SocketAddr>) -> Self {
        Self { contacts, metrics: Vec::new(), started }
    }

    /// Starts a server that picks its own port, and says that it is `listening on` it. Returns that address.
    pub fn add(&mut self, command: &mut Command) -> Result<SocketAddr, String> {
        self.started.push(start(command)?);
        let server = &self.started[self.started.len() - 1];
        self.wait_until(&server.name, || server.addr().is_some())?;
        server.addr().ok_or_else(|| format!("{} has no address", server.name))
    }

    /// Ends the last server with SIGKILL, and removes its contact.
    pub fn kill_last(&mut self) -> Result<(), String> {
        self.contacts.pop();
        let mut server = self.started.pop().ok_or("no server")?;
        server.is_killed = true;
        server.child.kill().map_err(|error| error.to_string())
    }

    /// The user and system CPU time of all running threads so far. `stat` would round it to 10 ms, which is too coarse
    /// for short turns. Fails if a server has exited.
    pub fn cpu_ns(&self) -> Result<u64, String> {
        let thread_ns = |task: fs::DirEntry| -> Option<u64> {
            fs::read_to_string(task.path().join("schedstat")).ok()?.split(' ').next()?.parse().ok()
        };
        let process_ns = |server: &Started| {
            fs::read_dir(format!("/proc/{}/task", server.child.id()))
                .ok()?
                .flatten()
                .filter_map(thread_ns)
                .reduce(|sum, ns| sum + ns)
        };
        self.check()?;
        let sum: Option<u64> = self.started.iter().map(process_ns).sum();
        sum.ok_or_else(|| "/proc has no schedstat".to_owned())
    }

    /// Fails if a server has exited.
    fn check(&self) -> Result<(), String> {
        let exited = self.started.iter().find(|server| server.has_exited());
        exited.map_or(Ok(()), |server| Err(format!("{} has exited", server.name)))
    }

    /// Waits for a condition. Fails at once if a server exits, and with all logs if the time runs out.
    pub fn wait_until(&self, name: &str, mut is_ready: impl FnMut() -> bool) -> Result<(), String> {
        let until = Instant::now() + READY_WITHIN;
        while !is_ready() {
            self.check()?;
            if Instant::now() >= until {
                self.started.iter().for_each(|server| server.show_log("still runs"));
                return Err(format!("{name} was not ready within {} s", READY_WITHIN.as_secs()));
            }
            std::thread::sleep(READY_POLL);
        }
        Ok(())
    }
}

/// A directory below `$TMPDIR` that is removed on drop.
pub fn new_dir() -> Result<tempfile::TempDir, String> {
    tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"))
}

/// Whether a store's program is on the `PATH`. If not, says that its row is left out.
pub fn is_installed(program: &str, row: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_there = std::env::split_paths(&path).any(|dir| dir.join(program).is_file());
    if !is_there {
        eprintln!("{row} is left out: {program} is not installed");
    }
    is_there
}

fn start(command: &mut Command) -> Result<Started, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let failed = |error| format!("{name}: {error}");
    let log = NamedTempFile::new().map_err(failed)?;
    let output = || log.as_file().try_clone().map_err(failed);
    let child = command.stdout(output()?).stderr(output()?).spawn().map_err(failed)?;
    Ok(Started { child, name, log, is_killed: false })
}

pub fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Finds free ports, for servers that cannot pick their own. A connection in TIME_WAIT stays on each, so that for a
/// minute the system gives it to no other socket.
pub fn free_ports(count: usize) -> Result<Vec<u16>, String> {
    let reserve = |_| -> std::io::Result<u16> {
        let listener = TcpListener::bind(local(0))?;
        let _client = TcpStream::connect(listener.local_addr()?)?;
        // The side that closes first is the one that waits.
        drop(listener.accept()?);
        Ok(listener.local_addr()?.port())
    };
    (0..count).map(reserve).collect::<Result<_, _>>().map_err(|error| format!("no free port: {error}"))
}

/// Sends a request and returns the start of the reply.
fn ask(server: SocketAddr, question: &[u8]) -> Option<String> {
    let mut socket = TcpStream::connect(server).ok()?;
    socket.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
    socket.write_all(question).ok()?;
    let mut answer = vec![0; 1 << 20];
    let mut length = 0;
    // An HTTP header and body may arrive separately.
    while let Ok(count @ 1..) = socket.read(&mut answer[length..]) {
        length += count;
        if !question.starts_with(b"GET") {
            break;
        }
    }
    Some(String::from_utf8_lossy(&answer[..length]).into_owned())
}

/// The value of a server's Prometheus metric. `name` includes its labels.
pub fn metric(server: SocketAddr, name: &str) -> Result<f64, String> {
    let text = ask(server, b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap_or_default();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.ok_or_else(|| format!("{server} does not report {name}"))
}
