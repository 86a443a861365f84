//! The command line against a real cluster: what a person types, and what comes back.
//!
//! The cluster is `gtstore dev` itself, so that starting, restarting and stopping it are tested
//! too. Ports are the kernel's, so that no other cluster on this machine is met; every wait is for
//! a condition.

mod dev;
mod files;
mod keys;
mod keyspaces;
mod library;
mod lock;
mod membership;
mod misuse;
mod redis;
mod repair;
mod sharded;
mod siblings;
mod strong;
mod terminal;
mod tools;
mod transactions;
mod usage;

use crate::common::cluster::status_of;
use crate::common::gate::stopwatch;
use crate::common::process::Port;
use crate::common::wait_until;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::time::Duration;
use tempfile::TempDir;

const GTSTORE: &str = env!("CARGO_BIN_EXE_gtstore");

/// A `gtstore dev --no-shell -o json` that is ready.
struct Dev {
    child: Child,
    /// Kept open: a closed one would be news to the process.
    _stdout: BufReader<ChildStdout>,
    ready: serde_json::Value,
}

impl Dev {
    fn start(nodes: usize, rep: usize, data_dir: Option<&Path>) -> Self {
        let dev = Self::start_short(nodes, rep, data_dir);
        dev.assert_whole();
        dev
    }

    /// One that may lack nodes.
    fn start_short(nodes: usize, rep: usize, data_dir: Option<&Path>) -> Self {
        let (nodes, rep) = (nodes.to_string(), rep.to_string());
        let mut args = vec!["--nodes", &nodes, "--rep", &rep];
        args.extend(data_dir.into_iter().flat_map(|dir| ["--data-dir", dir.to_str().unwrap()]));
        Self::start_with(&args)
    }

    fn start_with(args: &[&str]) -> Self {
        let mut command = Command::new(GTSTORE);
        command.args(["dev", "--any-ports", "--no-shell", "-o", "json"]).args(args);
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let mut stdout = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        stdout.read_line(&mut line).unwrap();
        let ready = serde_json::from_str(&line).unwrap_or_else(|_| {
            let mut why = String::new();
            child.stderr.take().unwrap().read_to_string(&mut why).unwrap();
            panic!("not ready: {line:?} {why}")
        });
        let dev = Self { child, _stdout: stdout, ready };
        assert!(!dev.manager().ends_with(":7400"), "the kernel gives no port that is anybody's usual one");
        dev
    }

    /// Once the cluster is reported ready, every node serves.
    fn assert_whole(&self) {
        for at in 0..self.nodes().len() {
            let seen = status_of(self.node_addr(at)).unwrap();
            let up = seen.nodes.iter().filter(|node| node.health.is_up()).count();
            assert_eq!((seen.serving, up), (true, self.nodes().len()), "as node {at} sees it: {seen:?}");
        }
    }

    fn manager(&self) -> &str {
        self.ready["manager"].as_str().unwrap()
    }

    fn nodes(&self) -> &[serde_json::Value] {
        self.ready["nodes"].as_array().unwrap()
    }

    fn node_addr(&self, at: usize) -> &str {
        self.nodes()[at]["addr"].as_str().unwrap()
    }

    fn pids(&self) -> Vec<u64> {
        self.nodes().iter().map(|node| node["pid"].as_u64().unwrap()).collect()
    }

    /// Runs a command by way of the manager.
    fn run(&self, args: &[&str]) -> Output {
        run(self.manager(), args, b"")
    }

    /// Runs a command that must succeed; its standard output.
    fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command with `-o json`, however it ends; its one line.
    fn json(&self, args: &[&str]) -> serde_json::Value {
        let output = self.run(&[args, &["-o", "json"]].concat());
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{args:?}: {output:?}"))
    }

    fn signal(&self, name: &str) {
        kill(name, u64::from(self.child.id()));
    }
}

impl Drop for Dev {
    fn drop(&mut self) {
        self.signal("TERM");
        let _ = self.child.wait();
    }
}

fn kill(signal: &str, pid: u64) {
    let _ = Command::new("sh").args(["-c", &format!("kill -{signal} {pid}")]).status();
    if signal == "STOP" {
        crate::common::process::await_stop(pid);
    }
}

/// `gtstore` in a process group of its own, as a shell starts it.
fn job() -> Command {
    let mut command = Command::new(GTSTORE);
    command.process_group(0);
    command
}

fn run(manager: &str, args: &[&str], input: &[u8]) -> Output {
    let mut child = job()
        .args(args)
        .env("GTSTORE_MANAGER", manager)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // One that has had enough of it says so on its standard error.
    let _ = child.stdin.take().unwrap().write_all(input);
    child.wait_with_output().unwrap()
}

#[track_caller]
fn code(output: &Output) -> i32 {
    let Some(code) = output.status.code() else { panic!("ended by a signal: {output:?}") };
    code
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Whether a process runs; one that nobody waited for does not.
fn is_running(pid: u64) -> bool {
    std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty())
}

#[test]
fn the_short_forms_print_their_fixed_lines_unless_json_is_asked_for() {
    let dev = Dev::start(1, 1, None);
    assert_eq!(dev.ok(&["--put", "key1", "--val", "value1"]), "OK, server1\n");
    assert_eq!(dev.ok(&["--get", "key1"]), "key1, value1, server1\n");
    assert_eq!(dev.ok(&["--put", "key1", "--val", "value2"]), "OK, server1\n");
    assert_eq!(dev.ok(&["--get", "key1"]), "key1, value2, server1\n");
    assert_eq!(dev.json(&["--put", "key1", "--val", "value3"])["result"], "stored");
    assert_eq!(dev.json(&["--get", "key1"])["values"][0]["value"], "value3");
    assert_eq!(dev.json(&["-V"])["version"], env!("CARGO_PKG_VERSION"));
}

#[test]
fn each_ending_has_its_exit_code_and_says_what_to_do() {
    let dev = Dev::start(3, 3, None);
    let ends = |args: &[&str], expected: i32, said: &str| {
        let output = dev.run(args);
        assert_eq!(code(&output), expected, "{args:?}: {}", text(&output.stderr));
        assert!(text(&output.stderr).contains(said), "{args:?}: {}", text(&output.stderr));
    };
    ends(&["put", "k", "v"], 0, "");
    ends(&["get", "k"], 0, "");
    ends(&["get", "nothing"], 3, "not found");
    ends(&["del", "nothing"], 3, "not found");
    ends(&["mget", "k", "nothing"], 3, "1 of 2 keys not found");
    ends(&["trace", "get", "k"], 0, "");
    ends(&["trace", "get", "nothing"], 3, "not found");
    ends(&["frobnicate"], 2, "gtstore help");
    ends(&["put", "", "v"], 2, "at least 1 byte");
    ends(&["put", &"k".repeat(1025), "v"], 2, "1024 bytes");
    ends(&["get", "k", "-k", "nowhere"], 2, "keyspace list");
    ends(&["dump", "--node", "1", "-k", "nowhere"], 2, "keyspace list");
    ends(&["keyspace", "create", "x", "--n", "9"], 2, "--n takes 1 to 3, the copies that the cluster keeps");
    ends(&["keyspace", "create", "x", "--r", "9"], 2, "--r takes 1 to 3, the copies of this keyspace");
    ends(&["keyspace", "create", "x", "--n", "2", "--w", "0"], 2, "--w takes 1 to 2, the copies");
    ends(&["get", "k", "-k", ""], 2, "1 to 64");
    ends(&["status", "-k", "default"], 2, "--keyspace is not an option of 'status'");
    ends(&["health", "-k", "default"], 2, "--keyspace is not an option of 'health'");
    ends(&["help", "help"], 0, "");
    ends(&["owners", ""], 2, "1 to 1024");
    ends(&["get", "k", "-r", "4"], 2, "3 copies");
    ends(&["-k", "default", "export", "-", "-r", "4"], 2, "at most 3");
    ends(&["import", "-", "-w", "4"], 2, "at most 3");
    ends(&["put", "k", "v", "--timeout-ms", "60001"], 2, "1 to 60000");
    let closed = Port::any();
    ends(&["get", "k", "--manager", &closed.addr()], 4, "check that it runs");
    // A node answers for everything but what needs the manager.
    ends(&["get", "k", "--manager", dev.node_addr(2)], 0, "");
    ends(&["status", "--manager", dev.node_addr(2)], 0, "");
    ends(&["keyspace", "create", "x", "--manager", dev.node_addr(2)], 4, "manager");
}

#[test]
fn with_too_few_nodes_left_it_says_how_many_answered_and_that_nothing_was_applied() {
    let dev = Dev::start(3, 3, None);
    dev.ok(&["put", "k", "v"]);
    for &pid in &dev.pids()[..2] {
        kill("KILL", pid);
    }
    let output = dev.run(&["put", "k", "v2", "--timeout-ms", "10000"]);
    let said = text(&output.stderr);
    assert!(matches!(code(&output), 4 | 5), "{said}");
    wait_until("the survivor knows that it is alone", || {
        let output = dev.run(&["put", "k", "v2"]);
        let said = text(&output.stderr);
        (code(&output) == 4 && said.contains("of 3 replicas answered, 2 needed")).then_some(())
    });
    assert_eq!(dev.ok(&["get", "k", "-r", "1", "--manager", dev.node_addr(2)]).lines().count(), 1);
}

#[test]
fn the_status_says_how_each_process_does() {
    let dev = Dev::start(2, 1, None);
    dev.ok(&["put", "k", "v"]);
    let status = || serde_json::from_str::<serde_json::Value>(&dev.ok(&["status", "-o", "json"])).unwrap();
    let told = status();
    let nodes = told["nodes"].as_array().unwrap();
    for process in nodes.iter().map(|node| &node["process"]).chain([&told["process"]]) {
        for name in ["turns", "turn_p50_us", "events", "received_bytes", "sent_bytes", "syncs"] {
            assert!(process[name].as_u64().is_some_and(|count| count > 0), "{name}: {process}");
        }
        assert!(process["stalls"].is_u64() && process["queued_bytes"].is_u64(), "{process}");
    }
    // Nodes get their ids in the order in which they join, not in which they start.
    let first = dev.nodes().iter().position(|node| node["id"] == 1).unwrap();
    kill("KILL", dev.pids()[first]);
    assert!(status()["nodes"][0]["process"].is_null());
    assert!(status()["nodes"][1]["process"].is_object());
}

#[test(timed)]
fn with_two_of_three_standing_still_every_read_says_in_time_that_one_answered() {
    let dev = Dev::start(3, 3, None);
    dev.ok(&["put", "k", "v"]);
    let living = dev.node_addr(0).to_owned();
    let timed = |args: &[&str]| {
        let start = stopwatch();
        let output = run(&living, &[args, &["--timeout-ms", "1500"]].concat(), b"");
        assert_eq!(code(&output), 4, "{args:?}: {}", text(&output.stderr));
        assert!(start.elapsed() < Duration::from_millis(2200), "{args:?} took {:?}", start.elapsed());
        text(&output.stderr)
    };
    dev.pids()[1..].iter().for_each(|&pid| kill("STOP", pid));
    for args in [&["get", "k"][..], &["trace", "get", "k"], &["mget", "k", "k2"]] {
        let said = timed(args);
        assert!(said.contains("1 of 3 replicas answered, 2 needed"), "{args:?}: {said}");
    }
    let output = run(&living, &["trace", "get", "k", "-o", "plain"], b"");
    let steps = text(&output.stdout);
    // By now it may know that it is alone, and need not try to coordinate it.
    assert!(steps.starts_with("coordinator\t") || steps.starts_with("forwarder\t"), "{steps}");
    // With nobody left to find, finding somebody takes no time of its own.
    kill("STOP", dev.pids()[0]);
    let living = dev.manager();
    let start = stopwatch();
    let output = run(living, &["trace", "get", "k", "--timeout-ms", "1500"], b"");
    assert_eq!(code(&output), 4, "{}", text(&output.stderr));
    assert!(start.elapsed() < Duration::from_millis(2200), "it took {:?}", start.elapsed());
    dev.pids().iter().for_each(|&pid| kill("CONT", pid));
}

#[test]
fn concurrent_values_are_all_shown_and_settled_with_their_context() {
    let dev = Dev::start(3, 3, None);
    dev.ok(&["keyspace", "create", "carts", "--n", "3", "--r", "2", "--w", "2", "--conflict", "siblings"]);
    assert!(dev.ok(&["keyspace", "list", "-o", "plain"]).contains("carts\t3\t2\t2\tsiblings\tsync\n"));
    wait_until("the nodes know the keyspace", || {
        (code(&dev.run(&["-k", "carts", "put", "ann", "apples"])) == 0).then_some(())
    });
    dev.ok(&["-k", "carts", "put", "ann", "pears"]);
    let output = dev.run(&["-k", "carts", "get", "ann"]);
    assert_eq!((code(&output), text(&output.stdout).as_str()), (0, "apples\npears\n"));
    assert!(text(&output.stderr).contains("2 concurrent values"));
    let json: serde_json::Value =
        serde_json::from_str(&dev.ok(&["-k", "carts", "get", "ann", "-o", "json"])).unwrap();
    assert_eq!(json["values"].as_array().unwrap().len(), 2);
    let context = json["context"].as_str().unwrap();
    dev.ok(&["-k", "carts", "put", "ann", "both", "--context", context]);
    assert_eq!(dev.ok(&["-k", "carts", "get", "ann", "-o", "plain"]), "both\n");
}

#[test]
fn a_keyspace_made_again_is_a_conflict_only_if_it_is_to_be_another() {
    let dev = Dev::start(1, 1, None);
    for _ in 0..2 {
        dev.ok(&["keyspace", "create", "carts", "--conflict", "siblings"]);
    }
    let output = dev.run(&["keyspace", "create", "carts", "--durability", "os"]);
    assert_eq!(code(&output), 6);
    let said = text(&output.stderr);
    assert!(said.contains("it has siblings, sync; asked for was lww, os."), "{said}");
    assert!(dev.ok(&["keyspace", "list", "-o", "plain"]).contains("carts\t1\t1\t1\tsiblings\tsync\n"));
}

#[test]
fn dev_starts_without_a_node_that_is_lost_or_damaged_and_says_so() {
    let dir = TempDir::new().unwrap();
    let dev = Dev::start(3, 3, Some(dir.path()));
    dev.ok(&["put", "k", "v"]);
    let ids: Vec<_> = dev.nodes().iter().map(|node| node["id"].clone()).collect();
    drop(dev);
    std::fs::remove_dir_all(dir.path().join("node-1")).unwrap();
    let dev = Dev::start_short(3, 3, Some(dir.path()));
    assert_eq!(dev.ready["missing"], serde_json::json!([ids[0]]));
    assert_eq!(
        (dev.nodes().len(), dev.ok(&["get", "k"]).as_str()),
        (2, "v\n"),
        "two of three copies are there"
    );
    assert!(!dir.path().join("node-1").exists(), "its place stays free for it");
    drop(dev);

    let identity = dir.path().join("node-2/identity");
    std::fs::write(&identity, b"nonsense").unwrap();
    let mut dev = Dev::start_short(3, 3, Some(dir.path()));
    let mut missing = ids[..2].to_vec();
    missing.sort_by_key(serde_json::Value::as_u64);
    assert_eq!(dev.ready["missing"], serde_json::json!(missing));
    assert_eq!((&dev.ready["failed"], dev.nodes().len()), (&serde_json::json!(["node-2"]), 1));
    assert_eq!(dev.ok(&["get", "k", "-r", "1"]), "v\n");
    dev.signal("TERM");
    let mut said = String::new();
    dev.child.stderr.take().unwrap().read_to_string(&mut said).unwrap();
    assert_eq!(said.matches("the identity file is damaged").count(), 1, "{said}");
    assert!(said.contains("Move the directory away"), "{said}");
}

#[test]
fn a_killed_dev_leaves_no_process_and_no_temporary_directory() {
    let dev = Dev::start(2, 2, None);
    let dir = dev.ready["data_dir"].as_str().unwrap().to_owned();
    let pids = dev.pids();
    kill("KILL", u64::from(dev.child.id()));
    wait_until("the servers are stopped", || (!pids.iter().copied().any(is_running)).then_some(()));
    wait_until("the directory is removed", || (!Path::new(&dir).exists()).then_some(()));
}

#[test]
fn the_shell_runs_a_script_and_commands_the_processes() {
    let script = "put a 1\nkill 2\nget a\nrestart 2\nget a\npartition 1|2,3\nheal\nget nothing\n\
         kill 3\nkill 3\npause 3\nresume 2\nhelp kill\n# done\nexit\n";
    let output = {
        let mut child = Command::new(GTSTORE)
            .args(["dev", "--any-ports"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().unwrap().write_all(script.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    };
    let said = text(&output.stdout);
    assert_eq!(code(&output), 3, "a script's first failure is its end: {}", text(&output.stderr));
    assert!(said.contains("export GTSTORE_MANAGER=127.0.0.1:"), "{said}");
    assert_eq!(said.lines().filter(|line| *line == "1").count(), 2, "{said}");
    assert!(said.contains("node 2 is there again"), "{said}");
    assert!(said.contains("do not hear each other") && said.contains("hear each other again"), "{said}");
    assert_eq!(said.matches("node 3 killed").count(), 1, "{said}");
    let why = text(&output.stderr);
    assert_eq!(why.matches("node 3 does not run; 'restart 3' starts it").count(), 2, "{why}");
    assert!(why.contains("node 2 runs already"), "{why}");
    assert!(said.contains("end node N at once") && !said.contains("--cache-bytes"), "{said}");
}

/// What becomes of `gtstore dev` in this directory, with these lines typed into its shell.
fn dev_script(dir: &Path, args: &[&str], script: &str) -> Output {
    let mut child = Command::new(GTSTORE)
        .args(["dev", "--any-ports", "--data-dir"])
        .arg(dir)
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // One that does not start hears nothing.
    let _ = child.stdin.take().unwrap().write_all(script.as_bytes());
    child.wait_with_output().unwrap()
}

#[test(story)]
fn only_an_unoptimised_dev_says_how_to_get_the_fast_build() {
    let dir = TempDir::new().unwrap();
    let output = dev_script(dir.path(), &["--nodes", "1"], "");
    assert_eq!(code(&output), 0, "{}", text(&output.stderr));
    let said = text(&output.stdout);
    let is_notice =
        |line: &&str| line.contains("unoptimised") && line.ends_with("cargo run --release -- dev");
    let expected = usize::from(!gtstore_ports::IS_OPTIMISED);
    assert_eq!(said.lines().filter(is_notice).count(), expected, "{said}");
}

#[test]
fn a_restarted_server_is_found_where_it_was() {
    let dir = TempDir::new().unwrap();
    let output = dev_script(dir.path(), &["--nodes", "1"], "restart 1\nrestart manager\n");
    assert_eq!(code(&output), 0, "{}", text(&output.stderr));
    for server in ["node-1.log", "manager.log"] {
        let log = std::fs::read_to_string(dir.path().join(server)).unwrap();
        for what in [" listening on ", ": HTTP at "] {
            let at: Vec<&str> = log.lines().filter_map(|line| Some(line.split_once(what)?.1)).collect();
            assert!(at.len() == 2 && at[0] == at[1], "{server}{what}{at:?}");
            let shown = text(&output.stdout);
            let is_its = |row: &str| row.split_whitespace().any(|cell| cell.ends_with(server));
            assert!(shown.lines().any(|row| is_its(row) && row.contains(at[0])), "{shown}");
        }
    }
}

#[test]
fn a_dev_cluster_keeps_the_copies_and_the_profile_it_was_made_with() {
    let dir = TempDir::new().unwrap();
    let long = "put a-key-of-over-20-bytes value\n";
    let output = dev_script(dir.path(), &["--nodes", "1", "--profile", "gtstore"], long);
    assert_eq!(code(&output), 2, "{}", text(&output.stderr));
    assert!(text(&output.stderr).contains("20 bytes"), "{}", text(&output.stderr));
    // Without options the existing cluster is started as it was made: with one copy.
    let output = dev_script(dir.path(), &["--nodes", "2"], long);
    assert_eq!(code(&output), 2, "{}", text(&output.stderr));
    let output = dev_script(dir.path(), &["--nodes", "2", "--rep", "2"], "");
    assert_eq!(code(&output), 1, "{}", text(&output.stderr));
    assert!(text(&output.stderr).contains("--rep 2 was given"), "{}", text(&output.stderr));
}

#[test]
fn the_shell_points_to_its_own_help() {
    let dev = Dev::start(1, 1, None);
    let said = text(&run(dev.manager(), &["shell"], b"lock job -- true\nget\n").stderr);
    assert!(said.contains("\nTry 'help'.\n") && said.ends_with("\nTry 'help get'.\n"), "{said}");
}

#[test]
fn the_shell_ends_with_the_code_that_exit_names() {
    let dev = Dev::start(1, 1, None);
    let ends = |script: &str| code(&run(dev.manager(), &["shell"], script.as_bytes()));
    assert_eq!(ends("get nothing\nexit 42\nput never 1\n"), 42);
    assert_eq!(ends("get nothing\nquit 0\n"), 0);
    assert_eq!(ends("get never\nexit\n"), 3, "what stands behind exit is not run");
    let output = run(dev.manager(), &["shell"], b"exit now\nput still-there 1\n");
    assert_eq!(code(&output), 2);
    assert!(text(&output.stderr).contains("exit [CODE]"), "{}", text(&output.stderr));
    assert_eq!(dev.ok(&["get", "still-there"]), "1\n");
}

#[test(story)]
fn a_lost_node_is_told_by_health_hints_and_the_answers_it_has_no_part_in() {
    let dev = Dev::start(4, 3, None);
    let well = dev.ok(&["health"]);
    assert!(
        well.starts_with("Healthy. All is well: 4 nodes are up, 1024 sectors have 3 copies each"),
        "{well}"
    );
    // A node by another name is no manager that does not answer.
    let by_name = dev.node_addr(0).replace("127.0.0.1", "localhost");
    assert_eq!(dev.ok(&["health", "-m", &by_name]), well);
    let lost = dev.nodes()[3]["id"].as_u64().unwrap();
    kill("KILL", dev.pids()[3]);
    wait_until("the manager sees that a node is down", || {
        dev.ok(&["status", "-o", "plain"]).contains("DN").then_some(())
    });

    // Three of four keys have a copy there.
    let put = |key: &str, more: &[&str]| dev.run(&[&["put", key, "value", "-w", "3"], more].concat());
    let mut keys = (0..).map(|number| format!("key{number}"));
    let key = keys.find(|key| text(&put(key, &[]).stdout).contains("1 of them by a fallback")).unwrap();
    assert_eq!(code(&put(&key, &["--strict"])), 4, "three owners are asked for, and two are left");
    let stored: serde_json::Value = serde_json::from_slice(&put(&key, &["-o", "json"]).stdout).unwrap();
    assert_eq!((&stored["result"], &stored["fallbacks"]), (&"stored".into(), &1.into()));
    assert_eq!(code(&put(&key, &["--ttl", "soon"])), 2);
    let get = dev.run(&["get", &key, "-r", "3"]);
    assert_eq!((text(&get.stdout).as_str(), text(&get.stderr).contains("by a fallback")), ("value\n", true));
    let get = dev.run(&["mget", &key, "-r", "3"]);
    assert!(text(&get.stderr).contains("for 1 of 1 keys fallbacks answered"), "{}", text(&get.stderr));
    dev.ok(&["del", &key, "-w", "3"]);
    let get = dev.run(&["get", &key, "-r", "3"]);
    let said = text(&get.stderr);
    assert!(
        code(&get) == 3 && said.contains("not found (by node ") && said.contains("by a fallback"),
        "{said}"
    );

    let hints = dev.ok(&["hints", "-o", "plain"]);
    let owed_to = |line: &str| line.split('\t').nth(1).map(str::to_owned);
    assert!(
        hints.lines().all(|line| owed_to(line) == Some(lost.to_string())) && !hints.is_empty(),
        "{hints}"
    );
    let warning = format!("gtstore: node {lost} is down, and does not say which hints it holds\n");
    wait_until(&warning, || (text(&dev.run(&["hints"]).stderr) == warning).then_some(()));

    let down = format!("node {lost} is down, as seen by nodes ");
    let findings: Vec<serde_json::Value> = wait_until("the verdict of all", || {
        let output = dev.run(&["health", "-o", "json"]);
        assert_eq!(code(&output), 7, "{}", text(&output.stderr));
        let said: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let findings = said["findings"].as_array().unwrap().clone();
        findings.iter().any(|one| one["text"].as_str().unwrap().starts_with(&down)).then_some(findings)
    });
    let of = |kind: &str| findings.iter().find(|one| one["kind"] == kind).unwrap();
    assert_eq!((&of("short")["count"], &of("hints")["node"]), (&768.into(), &lost.into()));
    let table = text(&dev.run(&["health", "--details"]).stdout);
    assert!(table.contains(&down) && table.contains("768 sectors have fewer than 3 copies"), "{table}");

    let mut watch = Command::new(GTSTORE)
        .args(["health", "--watch", "-m", dev.manager()])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let lines: Vec<String> =
        BufReader::new(watch.stdout.take().unwrap()).lines().take(2).map(Result::unwrap).collect();
    watch.kill().unwrap();
    watch.wait().unwrap();
    let cause = format!("Degraded: node {lost} has been down for ");
    assert!(lines.iter().all(|line| line.starts_with(&cause)), "{lines:?}");
}
