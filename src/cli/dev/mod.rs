//! `gtstore dev`: a whole cluster on this machine, and a shell in it.
//!
//! It starts the real servers by running this executable under their names. It stops them when the shell is left, on
//! SIGTERM and SIGHUP (a thread waits for these), and on SIGINT unless there is a prompt. If it is itself killed or
//! panics, [`watch`](mod@watch) stops them.

mod cluster;
mod found;
mod group;
mod loss;
mod missing;
mod partition;
mod ports;
mod process;
mod secure;
mod watch;

pub(crate) use cluster::DevCluster;
pub(crate) use watch::{WATCH_NAME, watch};

use super::commands::PROCESS_COMMANDS;
use super::credentials;
use super::exit::{CommandResult, Failure};
use super::interrupt;
use super::options::{DevOptions, Format, Globals};
use super::output::{Output, cell, object, table_sparing};
use super::repl::{self, LocalCluster, RedisPorts};
use super::screen::Wrapped;
use super::stdout::Messages;
use crate::access::password::PasswordSource;
use crate::access::redis_password;
use crate::ask::{ask_one, ask_status};
use cluster::Server;
use gtstore_admin::survey;
use gtstore_client::{Store, StoreOptions, Target};
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::text::counted;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::client::{ClusterStatus, NodeStatus};
use gtstore_server::console::say;
use gtstore_server::process::heeded;
use secure::Secure;
use serde_json::Value;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
use std::io::{IsTerminal, Write};
use std::process::Command;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The cluster, shared with the thread that waits for signals.
pub(crate) type SharedCluster = Arc<Mutex<DevCluster>>;

const READY_PATIENCE: Duration = Duration::from_secs(60);
const SEEN_PATIENCE: Duration = Duration::from_secs(5);
const READY_POLL: Duration = Duration::from_millis(50);

pub(crate) fn run(globals: &Globals, options: &DevOptions, out: &mut dyn Write) -> CommandResult {
    let cluster = Arc::new(Mutex::new(DevCluster::prepare(options)?));
    let _guard = StopGuard(Arc::clone(&cluster));
    stop_on_signals(&cluster, options.shell)?;
    let result = start_and_serve(globals, options, out, &cluster);
    if cluster.is_stopping() {
        // The signal thread exits the process once all servers have stopped.
        loop {
            std::thread::park();
        }
    }
    result
}

fn start_and_serve(
    globals: &Globals,
    options: &DevOptions,
    out: &mut dyn Write,
    cluster: &SharedCluster,
) -> CommandResult {
    if globals.format != Format::Json {
        let nodes = counted(lock(cluster).found.numbers.len() as u64, "storage node");
        let managers = match lock(cluster).managers.len() {
            1 => "a manager".to_owned(),
            count => format!("{count} managers"),
        };
        tell(out, &format!("Starting {managers} and {nodes} ..."));
    }
    // Ignore the credentials that the user has configured, since they are for another cluster.
    let login = lock(cluster).secure.as_ref().map(Secure::credentials).transpose()?.unwrap_or_default();
    credentials::set(login.clone());
    lock(cluster).start()?;
    let managers = lock(cluster).manager_addrs();
    let (started, addrs): (Vec<_>, Vec<_>) =
        lock(cluster).joined().map(|node| (NodeId(node.id), node.addr.clone())).unzip();
    let mut store =
        Store::open_with(StoreOptions { addrs: managers.clone(), ..globals.store.clone() }, login)?;
    let status = wait_ready(&mut store, cluster, &started)?;
    if options.sets_redis_password {
        let options =
            redis_password::Options { source: PasswordSource::Stdin, allows_plain: true, yes: true };
        redis_password::set(&mut store, options)?;
    }
    if options.shell && std::io::stdin().is_terminal() {
        // From here on the cluster may hold data, which an accidental Ctrl-C must not delete.
        interrupt::catch()?;
        interrupt::catch_also(SIGQUIT)?;
    }
    let mut messages = Messages(out);
    match globals.format {
        Format::Json => {
            Output::new(Format::Json, &mut messages).json(json_ready(&mut lock(cluster), &status))?;
            // On standard error, because standard output is a single line of JSON.
            say(exports(&lock(cluster)));
        }
        Format::Table | Format::Plain => print_ready(&mut messages, &mut lock(cluster), options)?,
    }
    messages.flush()?;
    missing::tell(&lock(cluster), &status);
    if !options.shell {
        loop {
            std::thread::park();
        }
    }
    // The nodes are seeds too, so that commands work while the manager is killed.
    let mut own = globals.clone();
    own.store.addrs = [managers, addrs].concat();
    let store = interrupt::open_store(own.store.clone())?;
    let result = repl::run(store, &own, out, options.vocabulary, Some(cluster));
    if !cluster.is_stopping() {
        // Print this only if no signal is stopping the cluster, since the signal thread prints it too.
        tell(out, "Stopping ...");
        lock(cluster).stop();
    }
    result
}

/// Prints and flushes a line, ignoring write errors.
fn tell(out: &mut dyn Write, line: &str) {
    let mut out = Messages(out);
    let _ = writeln!(out, "{line}").and_then(|()| out.flush());
}

/// Stops the cluster on every way out of `run`.
struct StopGuard(SharedCluster);

impl Drop for StopGuard {
    fn drop(&mut self) {
        lock(&self.0).stop();
    }
}

/// Locks the cluster. Ignores poisoning, because the servers must still be stopped after a panic.
fn lock(cluster: &SharedCluster) -> MutexGuard<'_, DevCluster> {
    cluster.lock().unwrap_or_else(PoisonError::into_inner)
}

fn stop_on_signals(cluster: &SharedCluster, has_shell: bool) -> CommandResult {
    // Under `nohup` SIGHUP stays ignored, so the cluster outlives its terminal.
    let mut signals = Signals::new(heeded(&[SIGINT, SIGTERM, SIGHUP]))?;
    gtstore_server::process::take_over(&[SIGINT, SIGTERM]);
    let cluster = Arc::clone(cluster);
    let stopping = Arc::clone(&lock(&cluster).stopping);
    std::thread::spawn(move || {
        if signals.forever().any(|signal| signal != SIGINT || !(has_shell && interrupt::is_caught())) {
            // A program may be parsing standard output.
            say("Stopping ...");
            stopping.store(true, Ordering::Relaxed);
            lock(&cluster).stop();
            restore_terminal();
            std::process::exit(0);
        }
    });
    Ok(())
}

/// Resets the terminal, because the shell's line editor may be in the middle of a line, in raw mode.
fn restore_terminal() {
    if std::io::stdin().is_terminal() {
        let _ = Command::new("stty").arg("sane").status();
    }
}

/// Waits until every node is up and normal or waiting, and no sector is moving. With members missing, moves may
/// never finish, so it is enough that the started nodes serve. Also waits briefly for restarted nodes to finish
/// anti-entropy, so that `health` finds nothing.
fn wait_ready(
    store: &mut Store,
    cluster: &SharedCluster,
    started: &[NodeId],
) -> Result<ClusterStatus, Failure> {
    let start = Instant::now();
    loop {
        let seen = ask_status(store);
        if let Ok(status) = &seen
            && is_ready(status, started)
            && see_each_other(store, status, started)
            && (have_compared(store, status) || start.elapsed() > SEEN_PATIENCE)
        {
            return Ok(status.clone());
        }
        if cluster.is_stopping() {
            return Err(Failure::error("interrupted"));
        }
        if start.elapsed() > READY_PATIENCE {
            let why = seen.map_or_else(
                |failure| failure.text,
                |ClusterStatus { nodes, serving, moving, .. }| {
                    let up = nodes.iter().filter(|node| node.health.is_up()).count();
                    format!(
                        "{up} of {} nodes are up, serving: {serving}, {moving} sectors moving",
                        nodes.len()
                    )
                },
            );
            let dir = lock(cluster).dir.display().to_string();
            return Err(Failure::error(format!("the cluster did not get ready: {why}; logs are in {dir}")));
        }
        std::thread::sleep(READY_POLL);
    }
}

/// Waits briefly until the manager sees every running node, so that the next `status` reflects the restart. A
/// killed manager is not an error here.
///
/// # Errors
/// The restarted server has exited, or the manager does not hear it.
fn wait_back(shared: &SharedCluster, name: &str) -> CommandResult {
    let mut store = interrupt::open_store(StoreOptions::new(&lock(shared).manager_list()))?;
    let deadline = Instant::now() + SEEN_PATIENCE;
    loop {
        let (wanted, running) = {
            let mut cluster = lock(shared);
            let server = cluster.find(name)?;
            // A node reports ready based on its stored table; the manager may still reject it based on a newer one.
            if let Some(failure) = server.process.ended() {
                return Err(failure);
            }
            let wanted = NodeId(server.id);
            let running = cluster.nodes.iter_mut().filter_map(|node| {
                let runs = node.process.condition() == "running";
                runs.then_some(NodeId(node.id))
            });
            (wanted, running.collect::<Vec<_>>())
        };
        let Ok(status) = ask_status(&mut store) else { return Ok(()) };
        let is_up = |node: &NodeStatus| node.node == wanted && node.health.is_up();
        let is_back = wanted == NodeId(0) || status.nodes.iter().any(is_up);
        let is_late = Instant::now() > deadline;
        if is_back && (is_late || (are_up(&status, &running) && have_compared(&mut store, &status))) {
            return Ok(());
        }
        if is_late {
            let text = format!("{} runs, but the manager does not hear it yet; see 'health'", label(name));
            return Err(Failure::error(text));
        }
        interrupt::sleep(READY_POLL)?;
    }
}

/// Whether these nodes are up, ignoring any that have left.
fn are_up(status: &ClusterStatus, nodes: &[NodeId]) -> bool {
    status.nodes.iter().all(|node| node.health.is_up() || !nodes.contains(&node.node))
}

fn is_ready(status: &ClusterStatus, started: &[NodeId]) -> bool {
    let is_settled = |state| matches!(state, MemberState::Normal | MemberState::Waiting);
    let is_whole = status.nodes.iter().all(|node| node.health.is_up() && is_settled(node.state));
    let is_short = status.nodes.iter().any(|node| !node.health.is_up());
    status.serving && are_up(status, started) && (is_short || (is_whole && status.moving == 0))
}

/// Whether the live nodes reach each other, which the manager cannot know. Until they do, a write may find too
/// few owners.
fn see_each_other(store: &mut Store, status: &ClusterStatus, started: &[NodeId]) -> bool {
    all_say(store, status, |_, own| is_ready(own, started) && own.epoch == status.epoch)
}

/// Whether every live node has finished the anti-entropy that follows an outage.
fn have_compared(store: &mut Store, status: &ClusterStatus) -> bool {
    all_say(store, status, |id, own| {
        own.nodes.iter().all(|node| node.node != id || node.vitals.forgetful == 0)
    })
}

/// Whether `holds` is true for the status that each live node reports.
fn all_say(
    store: &mut Store,
    status: &ClusterStatus,
    holds: impl Fn(NodeId, &ClusterStatus) -> bool,
) -> bool {
    status.nodes.iter().filter(|node| node.health.is_up()).all(|node| {
        ask_one(store, Target::Addr(node.addr.clone()), &survey::status())
            .is_ok_and(|own| holds(node.node, &own))
    })
}

fn json_ready(cluster: &mut DevCluster, status: &ClusterStatus) -> serde_json::Map<String, Value> {
    let node = |server: &mut Server| {
        object([
            ("id", server.id.into()),
            ("addr", server.addr.clone().into()),
            ("pid", server.process.pid().into()),
            ("http", process::page_addr(&server.page).into()),
            ("redis", server.redis.clone().into()),
            ("sentinel", server.sentinel.clone().into()),
        ])
    };
    let manager = |server: &mut Server| {
        object([
            ("addr", server.addr.clone().into()),
            ("pid", server.process.pid().into()),
            ("http", process::page_addr(&server.page).into()),
        ])
    };
    object([
        ("manager", cluster.manager_list().into()),
        ("managers", cluster.managers.iter_mut().map(manager).collect()),
        ("page", cluster.managers[0].page.clone().into()),
        ("data_dir", cluster.dir.display().to_string().into()),
        ("tls", cluster.secure.as_ref().map(|secure| secure.admin().display().to_string()).into()),
        ("nodes", cluster.nodes.iter_mut().filter(|server| server.id != 0).map(node).collect()),
        ("failed", cluster.failed.iter().map(|(name, _)| name.as_str()).collect()),
        ("former", cluster.found.former.iter().map(|former| format!("node-{}", former.number)).collect()),
        ("missing", missing::members(status).map(|node| node.node.0).collect()),
    ])
}

fn print_ready(out: &mut dyn Write, cluster: &mut DevCluster, options: &DevOptions) -> CommandResult {
    let dir = cluster.dir.display().to_string();
    writeln!(out)?;
    print_processes(out, cluster)?;
    writeln!(out, "\nIn a browser: {}", cluster.managers[0].page)?;
    let redis = cluster.joined().find_map(|server| server.redis.as_ref());
    if let Some((addr, (_, port))) = redis.and_then(|addr| Some((addr, addr.rsplit_once(':')?))) {
        let login = cluster.secure.as_ref().map(|secure| {
            if options.sets_redis_password {
                return " --askpass".to_owned();
            }
            let admin = secure.admin().display().to_string();
            format!(" --tls --cacert {admin}/ca.pem --cert {admin}/cert.pem --key {admin}/key.pem")
        });
        writeln!(out, "For Redis clients: {addr} (redis-cli -p {port}{})", login.unwrap_or_default())?;
    }
    let sentinels: Vec<&str> = cluster.joined().filter_map(|server| server.sentinel.as_deref()).collect();
    if !sentinels.is_empty() {
        writeln!(out, "For Sentinel's clients: {}", sentinels.join(", "))?;
    }
    if cluster.secure.is_some() {
        writeln!(
            out,
            "\nThe cluster is secure, and the prompt is logged in as admin. For the web console, set a\n\
             password with 'user passwd admin'. The browser will warn, since it does not know the CA."
        )?;
    }
    if cluster.temporary {
        writeln!(
            out,
            "\nData and logs are temporary, in {dir}\nThey are deleted at the end. Use --data-dir DIR to keep them."
        )?;
    } else {
        writeln!(out, "\nData and logs are kept in {dir}")?;
    }
    if !gtstore_ports::IS_OPTIMISED {
        writeln!(out, "\nThis build is unoptimised. For the fast one: cargo run --release -- dev")?;
    }
    let program = std::env::args().next().unwrap_or_else(|| "gtstore".to_owned());
    writeln!(out, "\nFrom another terminal:\n\n    {}", exports(cluster))?;
    for line in ["put greeting hello", "get greeting", "keys", "status"] {
        writeln!(out, "    {program} {line}")?;
    }
    Ok(writeln!(out)?)
}

/// The `export` line that lets commands in another terminal reach the cluster.
fn exports(cluster: &DevCluster) -> String {
    let tls = cluster.secure.as_ref().map(|secure| format!(" GTSTORE_TLS='{}'", secure.admin().display()));
    format!("export GTSTORE_MANAGER={}{}", cluster.manager_list(), tls.unwrap_or_default())
}

fn print_processes(out: &mut dyn Write, cluster: &mut DevCluster) -> CommandResult {
    let row = |what: String, server: &mut Server| {
        let pid = cell(server.process.pid());
        let condition = server.process.condition().to_owned();
        let [addr, page] =
            [&server.addr, &server.page].map(|at| if at.is_empty() { "-".to_owned() } else { at.clone() });
        let redis = server.redis.as_deref().unwrap_or("-").to_owned();
        vec![what, addr, pid, condition, server.process.log.display().to_string(), page, redis]
    };
    let mut rows: Vec<_> = cluster.managers.iter_mut().map(|it| row(it.process.name.clone(), it)).collect();
    for server in &mut cluster.nodes {
        // Show the directory's name (`node-N`) for a node that has no id yet. Show it in a secure cluster too, where it
        // is also the name in the node's certificate.
        let is_named = server.id == 0 || cluster.secure.is_some();
        let name = if is_named { server.process.name.clone() } else { format!("node {}", server.id) };
        rows.push(row(name, server));
    }
    let headings = ["Process", "Address", "PID", "Is", "Log", "HTTP", "Redis"];
    Ok(out.write_all(table_sparing(&headings, &[2], rows, &["Log"]).as_bytes())?)
}

impl LocalCluster for SharedCluster {
    fn run(&self, words: &[String], out: &mut dyn Write) -> CommandResult {
        let mut messages = Messages(out);
        let mut out = Wrapped::new(&mut messages);
        run_command(self, words, &mut out).and(out.flush().map_err(Failure::from))
    }

    fn redis_ports(&self) -> RedisPorts {
        let mut cluster = lock(self);
        let running = cluster
            .nodes
            .iter_mut()
            .filter_map(|node| (node.process.condition() == "running").then(|| node.redis.clone())?);
        RedisPorts { addrs: running.collect(), tls_dir: cluster.secure.as_ref().map(Secure::admin) }
    }

    fn loss(&self, store: &Store) -> Option<String> {
        let is_temporary = lock(self).temporary;
        loss::warning(store.options(), is_temporary)
    }

    fn is_stopping(&self) -> bool {
        lock(self).stopping.load(Ordering::Relaxed)
    }
}

/// Runs a command that controls the server processes.
fn run_command(shared: &SharedCluster, words: &[String], out: &mut dyn Write) -> CommandResult {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    lock(shared).learn_ids();
    match words[..] {
        ["partition", groups] => return partition::part(shared, groups, out),
        ["heal"] => return partition::heal(shared, out),
        _ => {}
    }
    let mut cluster = lock(shared);
    match words[..] {
        ["processes"] => print_processes(out, &mut cluster)?,
        ["add"] => {
            writeln!(out, "Starting one more node ...")?;
            out.flush()?;
            let Server { id, addr, page, .. } = cluster.add()?;
            writeln!(out, "node {id} has joined, on {addr} and {page}; 'status' shows its share")?;
        }
        ["kill", name] => {
            must_run(&mut cluster, name)?;
            cluster.kill(name)?;
            writeln!(out, "{} killed, as with kill -9; 'restart {name}' brings it back", label(name))?;
        }
        ["restart", name] => {
            let before = cluster.find(name)?.id;
            let now = cluster.restart(name)?;
            drop(cluster);
            let is_itself = before == 0 || now == before;
            let its_name = if is_itself { name.to_owned() } else { now.to_string() };
            wait_back(shared, &its_name)?;
            if is_itself {
                writeln!(out, "{} is there again", label(name))?;
            } else {
                writeln!(
                    out,
                    "node {now} is there: the directory was empty, so that it has joined as a new node. It takes \
                     the place of node {before}\nif that is safe; otherwise 'health' names the command to run"
                )?;
            }
        }
        ["pause", name] => {
            must_run(&mut cluster, name)?;
            cluster.find(name)?.process.set_paused(true);
            writeln!(out, "{} is paused; 'resume {name}' continues it", label(name))?;
        }
        ["resume", name] => {
            if must_run(&mut cluster, name)? != "paused" {
                return Err(Failure::error(format!("{} runs already", label(name))));
            }
            cluster.find(name)?.process.set_paused(false);
            writeln!(out, "{} goes on", label(name))?;
        }
        _ => {
            let form = PROCESS_COMMANDS.iter().find(|form| form.split(' ').next() == words.first().copied());
            return Err(Failure::usage_of("dev", &format!("usage: {}", form.unwrap_or(&""))));
        }
    }
    Ok(())
}

/// Returns `running` or `paused`.
///
/// # Errors
/// The process has stopped, so a command must not claim to have acted on it.
fn must_run(cluster: &mut DevCluster, name: &str) -> Result<&'static str, Failure> {
    match cluster.find(name)?.process.condition() {
        "stopped" => {
            let text = format!("{} does not run; 'restart {name}' starts it", label(name));
            Err(Failure::error(text))
        }
        condition => Ok(condition),
    }
}

fn label(name: &str) -> String {
    match name {
        "manager" => "the manager".to_owned(),
        dir if dir.starts_with("node-") || dir.starts_with("manager-") => dir.to_owned(),
        number => format!("node {number}"),
    }
}
