//! Starts and queries a cluster of real processes through `gtstore dev`. Uses the programs in this binary's directory.

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// How long nodes may take to report how many keys they hold.
const REPORT_WITHIN: Duration = Duration::from_secs(30);
/// Ticks of the system's CPU clock in a second, as `/proc` counts them on Linux.
const TICKS: f64 = 100.0;

/// Lines of a log that are shown.
const LOG_LINES: usize = 30;

/// The result of one load.
pub struct Run {
    /// Operations a second.
    pub ops_per_second: f64,
    /// Failed operations.
    pub errors: f64,
    /// CPU time of all nodes per operation, in microseconds.
    pub cpu_us_per_op: f64,
    /// Get latency (p50, p99), in microseconds.
    pub get_us: (f64, f64),
    /// Put latency (p50, p99), in microseconds.
    pub put_us: (f64, f64),
}

/// A running cluster. It is stopped when this is dropped.
pub struct Cluster {
    dev: Child,
    manager: String,
    /// The process id and the log of each node.
    nodes: Vec<(u64, PathBuf)>,
}

impl Cluster {
    /// Starts a cluster and waits until it serves.
    pub fn start(nodes: usize, copies: usize) -> Result<Self, String> {
        let (nodes, copies) = (nodes.to_string(), copies.to_string());
        let args = ["dev", "--any-ports", "--no-shell", "-o", "json", "--nodes", &nodes, "--rep", &copies];
        let mut command = Command::new(beside("gtstore")?);
        command.args(args).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut dev = command.spawn().map_err(|error| format!("cannot start gtstore: {error}"))?;
        let mut line = String::new();
        if let Some(told) = dev.stdout.take() {
            BufReader::new(told).read_line(&mut line).map_err(|error| format!("gtstore dev: {error}"))?;
        }
        // From here on, `Drop` stops the cluster on any error.
        let mut cluster = Self { dev, manager: String::new(), nodes: Vec::new() };
        let Ok(told) = serde_json::from_str::<Value>(&line) else {
            // It has the end of the log of the server that did not start.
            let mut why = String::new();
            let _ = cluster.dev.stderr.take().map(|mut said| said.read_to_string(&mut why));
            return Err(format!("no cluster: {why}"));
        };
        cluster.manager = told["manager"].as_str().unwrap_or_default().to_owned();
        let dir = PathBuf::from(told["data_dir"].as_str().unwrap_or_default());
        let process = |(number, node): (u32, &Value)| {
            Some((node["pid"].as_u64()?, dir.join(format!("node-{number}.log"))))
        };
        cluster.nodes =
            (1..).zip(told["nodes"].as_array().into_iter().flatten()).filter_map(process).collect();
        Ok(cluster)
    }

    /// Puts every key once. Returns the number acknowledged.
    pub fn fill(&self, keys: u64) -> Result<u64, String> {
        let (keys, sequence) = (keys.to_string(), ["--ratio", "0", "--distribution", "sequential"]);
        let told =
            self.load(&[&["--keys", &keys, "--ops", &keys, "--pipeline", "16"], &sequence[..]].concat())?;
        Ok(told["operations"].as_u64().unwrap_or(0))
    }

    /// Runs a load of half gets and half puts.
    pub fn run(&self, keys: u64, ops: u64, conns: u64, pipeline: u64) -> Result<Run, String> {
        let [keys_arg, ops_arg, conns, pipeline] =
            [keys, ops, conns, pipeline].map(|count| count.to_string());
        let before = self.cpu_seconds()?;
        let told =
            self.load(&["--keys", &keys_arg, "--ops", &ops_arg, "--conns", &conns, "--pipeline", &pipeline])?;
        let cpu_seconds = self.cpu_seconds()? - before;
        let number = |path: &str| {
            let number = told.pointer(path).and_then(Value::as_f64);
            number.ok_or_else(|| format!("gtstore-load does not tell {path}"))
        };
        Ok(Run {
            ops_per_second: number("/ops_per_second")?,
            errors: number("/error_count")?,
            cpu_us_per_op: cpu_seconds * 1e6 / ops as f64,
            get_us: (number("/get/p50_us")?, number("/get/p99_us")?),
            put_us: (number("/put/p50_us")?, number("/put/p99_us")?),
        })
    }

    /// Each node's key count, once the reported counts add up to at least `keys`.
    pub fn keys_by_node(&self, keys: u64) -> Result<Vec<(u64, u64)>, String> {
        let began = Instant::now();
        loop {
            let told = self.ask("gtstore", &["ring"])?;
            let nodes = told["nodes"].as_array().into_iter().flatten();
            let held: Vec<_> =
                nodes.filter_map(|node| Some((node["id"].as_u64()?, node["keys"].as_u64()?))).collect();
            let sum: u64 = held.iter().map(|node| node.1).sum();
            if sum >= keys {
                return Ok(held);
            }
            if began.elapsed() > REPORT_WITHIN {
                return Err(format!("the nodes report {sum} keys, not {keys}"));
            }
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    fn load(&self, args: &[&str]) -> Result<Value, String> {
        // A long timeout, so that queueing on a busy machine is measured as latency.
        self.ask("gtstore-load", &[args, &["--timeout-ms", "10000"]].concat())
    }

    /// Runs a program against this cluster and returns its JSON output.
    fn ask(&self, program: &str, args: &[&str]) -> Result<Value, String> {
        let mut command = Command::new(beside(program)?);
        command.args(["--manager", &self.manager, "-o", "json"]).args(args);
        let cannot = |error| format!("cannot run {program}: {error}");
        let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(cannot)?;
        let pid = child.id();
        let run = std::thread::spawn(|| child.wait_with_output());
        while !run.is_finished() {
            self.check().inspect_err(|_| terminate(pid))?;
            std::thread::sleep(Duration::from_millis(50));
        }
        self.check()?;
        let output = run.join().map_err(|_| "a thread has failed")?.map_err(cannot)?;
        // Ignore the exit code: a load with errors fails, but still reports them.
        serde_json::from_slice(&output.stdout)
            .map_err(|_| format!("{program}: {}", String::from_utf8_lossy(&output.stderr)))
    }

    /// Fails with the end of its log if a node has exited.
    fn check(&self) -> Result<(), String> {
        // A process that nobody has waited for has no command line.
        let is_running =
            |pid| std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty());
        let Some((_, path)) = self.nodes.iter().find(|(pid, _)| !is_running(pid)) else { return Ok(()) };
        let log = std::fs::read_to_string(path).unwrap_or_default();
        let end: Vec<&str> = log.lines().skip(log.lines().count().saturating_sub(LOG_LINES)).collect();
        Err(format!("a node has exited; the end of {}:\n  {}", path.display(), end.join("\n  ")))
    }

    /// CPU time that all nodes have taken so far.
    fn cpu_seconds(&self) -> Result<f64, String> {
        let mut ticks = 0;
        for (pid, _) in &self.nodes {
            let path = format!("/proc/{pid}/stat");
            let text = std::fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))?;
            // After the name, which may hold anything, come the state and 10 fields; then user and
            // system time.
            let fields = text.rsplit(')').next().unwrap_or_default().split_whitespace();
            ticks += fields.skip(11).take(2).filter_map(|field| field.parse::<u64>().ok()).sum::<u64>();
        }
        Ok(ticks as f64 / TICKS)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // SIGTERM lets `dev` stop its processes. SIGKILL would not.
        terminate(self.dev.id());
        let _ = self.dev.wait();
    }
}

fn terminate(pid: u32) {
    let _ = pid.try_into().ok().and_then(Pid::from_raw).map(|pid| kill_process(pid, Signal::TERM));
}

/// The path of a program: in `$GTSTORE_BIN` if set, otherwise next to this binary.
fn beside(program: &str) -> Result<PathBuf, String> {
    let own = std::env::current_exe().map_err(|error| format!("where is this program? {error}"))?;
    let path = std::env::var_os("GTSTORE_BIN")
        .map_or_else(|| own.with_file_name(program), |dir| PathBuf::from(dir).join(program));
    if path.exists() { Ok(path) } else { Err(format!("{program} is not built; use bench/cluster.sh")) }
}
