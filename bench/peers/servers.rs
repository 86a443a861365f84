//! Starts servers on free loopback ports with data in a new directory, reads their CPU time from `/proc`, and stops
//! them by pid.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const READY_WITHIN: Duration = Duration::from_secs(60);
const READY_POLL: Duration = Duration::from_millis(50);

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
struct Started(Child);

impl Drop for Started {
    fn drop(&mut self) {
        if let Some(pid) = rustix::process::Pid::from_raw(self.0.id() as i32) {
            // It may have exited already.
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
        }
        let _ = self.0.wait();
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
            let mut pipe = node.0.stdin.take().ok_or("no pipe")?;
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
            children.push(start(command.stdout(Stdio::null()))?);
        }
        let servers = Self::of(children, vec![local(ports[0])]);
        wait_until("redis-server", || {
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
        let servers =
            Self::of(vec![start(command.arg(port.to_string()).stdout(Stdio::null()))?], vec![local(port)]);
        wait_until("memcached", || ask(local(port), b"version\r\n").is_some())?;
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
            children.push(start(command.stdout(Stdio::null()))?);
        }
        let servers = Self::of(children, clients.iter().map(|port| local(*port)).collect());
        wait_until("etcd", || {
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

    /// Starts a server that picks its own port, and prints its address at the end of a line. Returns that address.
    pub fn add(&mut self, command: &mut Command) -> Result<SocketAddr, String> {
        let mut server = start(command.stdout(Stdio::piped()))?;
        let lines = BufReader::new(server.0.stdout.as_mut().ok_or("no pipe")?).lines();
        let addr = lines.map_while(Result::ok).find_map(|line| line.rsplit(' ').next()?.parse().ok());
        self.started.push(server);
        addr.ok_or_else(|| format!("{} did not start", command.get_program().display()))
    }

    /// Ends the last server with SIGKILL, and removes its contact.
    pub fn kill_last(&mut self) -> Result<(), String> {
        self.contacts.pop();
        self.started.pop().ok_or("no server")?.0.kill().map_err(|error| error.to_string())
    }

    /// The user and system CPU time of all running threads so far. `stat` would round it to 10 ms, which is too coarse
    /// for short turns. Fails if a server has exited.
    pub fn cpu_ns(&self) -> Result<u64, String> {
        let thread_ns = |task: fs::DirEntry| -> Option<u64> {
            fs::read_to_string(task.path().join("schedstat")).ok()?.split(' ').next()?.parse().ok()
        };
        let process_ns = |server: &Started| {
            let process = Path::new("/proc").join(server.0.id().to_string());
            fs::read_to_string(process.join("status")).ok().filter(|status| !status.contains("(zombie)"))?;
            fs::read_dir(process.join("task"))
                .ok()?
                .flatten()
                .filter_map(thread_ns)
                .reduce(|sum, ns| sum + ns)
        };
        let sum: Option<u64> = self.started.iter().map(process_ns).sum();
        sum.ok_or_else(|| "a server has exited, or /proc has no schedstat".to_owned())
    }
}

/// A directory below `$TMPDIR` that is removed on drop.
pub fn new_dir() -> Result<tempfile::TempDir, String> {
    tempfile::tempdir().map_err(|error| format!("no temporary directory: {error}"))
}

fn start(command: &mut Command) -> Result<Started, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    command.stderr(Stdio::null()).spawn().map(Started).map_err(|error| format!("{name}: {error}"))
}

pub fn local(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Finds currently free ports, for servers that cannot pick their own.
pub fn free_ports(count: usize) -> Result<Vec<u16>, String> {
    let held: Result<Vec<_>, _> = (0..count).map(|_| TcpListener::bind(local(0))).collect();
    let held = held.map_err(|error| format!("no free port: {error}"))?;
    let ports: Result<Vec<_>, _> = held.iter().map(|socket| Ok(socket.local_addr()?.port())).collect();
    ports.map_err(|error: std::io::Error| error.to_string())
}

/// Sends a request and returns the start of the reply.
fn ask(server: SocketAddr, question: &[u8]) -> Option<String> {
    let mut socket = TcpStream::connect(server).ok()?;
    socket.set_read_timeout(Some(Duration::from_secs(1))).ok()?;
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

pub fn wait_until(name: &str, is_ready: impl Fn() -> bool) -> Result<(), String> {
    let until = Instant::now() + READY_WITHIN;
    while !is_ready() {
        if Instant::now() >= until {
            return Err(format!("{name} was not ready within {} s", READY_WITHIN.as_secs()));
        }
        std::thread::sleep(READY_POLL);
    }
    Ok(())
}
