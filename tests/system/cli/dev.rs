//! `gtstore dev` whose nodes leave, are given up or lose their directories: what is said of them, and what
//! is started the next time.

use super::{Dev, GTSTORE, code, dev_script, run, text};
use crate::common::process::Process;
use crate::common::{MANAGER, tell_left_out, wait_until};
use std::io::{BufRead, BufReader, Lines, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use tempfile::TempDir;

/// A `gtstore dev` and its shell, into which lines are typed one by one.
struct Shell {
    child: Child,
    said: Lines<BufReader<ChildStdout>>,
    manager: String,
}

impl Shell {
    /// Its cluster is made beforehand, with few sectors: each change of members plans and moves them all.
    fn start(dir: &Path, nodes: &str) -> Self {
        let place = ["--listen", "127.0.0.1:0", "--http", "off", "--data-dir"];
        let manager_dir = dir.join("manager");
        let args = [&place[..], &[manager_dir.to_str().unwrap(), "--sectors", "64"]].concat();
        Process::start(MANAGER, &args).said.after("listening on ");
        let mut child = Command::new(GTSTORE)
            .args(["dev", "--any-ports", "--nodes", nodes, "--data-dir"])
            .arg(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let said = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut shell = Self { child, said, manager: String::new() };
        shell.manager = shell.says("export GTSTORE_MANAGER=").split('=').next_back().unwrap().to_owned();
        shell
    }

    fn types(&mut self, line: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{line}").unwrap();
    }

    /// The next line with these words in it.
    fn says(&mut self, words: &str) -> String {
        let mut lines = self.said.by_ref().map(Result::unwrap);
        lines.find(|line| line.contains(words)).unwrap_or_else(|| panic!("it never says {words:?}"))
    }

    /// Reads the id of a directory's node from `processes`. Nodes may join in another order than they start.
    fn id_in(&mut self, dir: &str) -> String {
        let row = self.says(&format!("/{dir}.log"));
        row.split_whitespace().nth(1).unwrap().to_owned()
    }

    /// Runs a command from another terminal, again while it is refused without effect.
    fn run(&self, line: &str) -> String {
        let args: Vec<&str> = line.split(' ').collect();
        wait_until(line, || {
            let output = run(&self.manager, &args, b"");
            assert!(matches!(code(&output), 0 | 6), "{line}: {}", text(&output.stderr));
            (code(&output) == 0).then(|| text(&output.stdout))
        })
    }

    /// Leaves. What it said on standard error.
    fn end(mut self) -> String {
        drop(self.child.stdin.take());
        self.said.by_ref().for_each(drop);
        let Output { stderr, .. } = self.child.wait_with_output().unwrap();
        text(&stderr)
    }
}

#[test]
fn a_node_that_is_no_member_any_more_is_not_there_again_and_not_started_the_next_time() {
    let dir = TempDir::new().unwrap();
    let mut shell = Shell::start(dir.path(), "5");
    shell.types("processes");
    let [dead, emptied, leaving] = ["node-2", "node-3", "node-4"].map(|dir| shell.id_in(dir));
    shell.types("put a 1");
    shell.types(&format!("kill {dead}"));
    shell.says(&format!("node {dead} killed"));
    shell.run(&format!("cluster replace {dead} --apply"));
    shell.run("cluster transfers --watch");
    shell.types(&format!("restart {dead}"));
    // What is typed next is answered after it.
    shell.types(&format!("kill {emptied}"));
    let line = shell.says("node ");
    assert!(line.contains(&format!("node {emptied} killed")), "{line}");
    std::fs::remove_dir_all(dir.path().join("node-3")).unwrap();
    shell.types(&format!("restart {emptied}"));
    let line = shell.says("node ");
    assert!(line.contains("node 6 is there: the directory was empty"), "{line}");
    shell.run(&format!("cluster replace {emptied} --apply"));
    shell.run("cluster transfers --watch");
    shell.run(&format!("cluster leave {leaving} --apply"));
    shell.run("cluster transfers --watch");
    let said = shell.end();
    assert!(said.contains("node-2 ended while starting") && said.contains("was evicted as dead"), "{said}");

    let output = dev_script(dir.path(), &[], "get a\nhealth\n");
    let said = text(&output.stderr);
    assert_eq!(
        (code(&output), text(&output.stdout).contains("All is well: 3 nodes are up")),
        (0, true),
        "{said}"
    );
    let former = format!("node-2 (node {dead} is evicted), node-4 (node {leaving} is gone for good)");
    assert!(said.contains(&former), "{said}");
}

#[test]
fn a_second_dev_says_that_a_cluster_runs_on_its_ports_and_keeps_off_them() {
    // The usual ports are used only in a network of its own.
    let alone = |script: &str| {
        let script = format!("ip link set lo up && {script}");
        Command::new("unshare").args(["-rn", "sh", "-c", &script, GTSTORE]).output()
    };
    if !alone("true").is_ok_and(|output| output.status.success()) {
        return tell_left_out("a network namespace cannot be made");
    }
    let script = r#"sh -c 'echo $$; exec "$0" dev --nodes 1 --no-shell -o json' "$0" |
        { read -r pid; read -r ready; "$0" dev -o json </dev/null; kill $pid; }"#;
    let output = alone(script).unwrap();
    let (ready, said) = (text(&output.stdout), text(&output.stderr));
    assert!(said.contains("A cluster already runs at 127.0.0.1:7400"), "{said}");
    assert!(said.contains("gtstore shell -m 127.0.0.1:7400"), "{said}");
    assert!(ready.contains("\"manager\"") && !ready.contains("127.0.0.1:740"), "{ready}");
}

#[test]
fn dev_tells_the_http_addresses_of_its_nodes_and_passes_host_names_on() {
    let dev = Dev::start_with(&[
        "--nodes",
        "1",
        "--http-host",
        "store.example",
        "--http-origin",
        "http://app.example",
    ]);
    let page = dev.ready["page"].as_str().unwrap().trim_start_matches("http://").trim_end_matches('/');
    for addr in [page, dev.nodes()[0]["http"].as_str().unwrap()] {
        for (host, status) in [("store.example", "HTTP/1.1 200"), ("other.example", "HTTP/1.1 421")] {
            let (mut stream, mut answer) = (TcpStream::connect(addr).unwrap(), [0; 12]);
            write!(
                stream,
                "GET /v1/cluster/nodes HTTP/1.1\r\nHost: {host}\r\nOrigin: http://app.example\r\n\r\n"
            )
            .unwrap();
            stream.read_exact(&mut answer).unwrap();
            assert_eq!(text(&answer), status, "{host} at {addr}");
        }
    }
}

#[test]
fn dev_tells_the_redis_addresses_of_its_nodes() {
    let dev = Dev::start_with(&["--nodes", "1"]);
    let (mut stream, mut answer) =
        (TcpStream::connect(dev.nodes()[0]["redis"].as_str().unwrap()).unwrap(), [0; 7]);
    stream.write_all(b"PING\r\n").unwrap();
    stream.read_exact(&mut answer).unwrap();
    assert_eq!(text(&answer), "+PONG\r\n");
}

#[test]
fn the_list_of_processes_has_each_nodes_redis_address() {
    let dir = TempDir::new().unwrap();
    let mut shell = Shell::start(dir.path(), "3");
    shell.types("processes");
    let addrs =
        ["/node-1.log", "/node-2.log"].map(|log| shell.says(log).rsplit(' ').next().unwrap().to_owned());
    assert_ne!(addrs[0], addrs[1]);
    for addr in addrs {
        let (mut stream, mut answer) = (TcpStream::connect(addr).unwrap(), [0; 7]);
        stream.write_all(b"PING\r\n").unwrap();
        stream.read_exact(&mut answer).unwrap();
        assert_eq!(text(&answer), "+PONG\r\n");
    }
    shell.end();
}

#[test]
fn each_of_three_managers_can_be_stopped_and_a_later_run_finds_all_of_them() {
    let dir = tempfile::tempdir().unwrap();
    let script =
        "put a 1\nkill manager\nrestart manager\npause manager-2\nresume manager-2\nrestart manager-3\n";
    let output = dev_script(dir.path(), &["--nodes", "1", "--managers", "3", "--secure"], script);
    assert!(output.status.success(), "{output:?}");
    let refused = dev_script(dir.path(), &["--managers", "1"], "");
    assert!(text(&refused.stderr).contains("has a cluster with 3 managers"), "{refused:?}");

    std::fs::remove_dir_all(dir.path().join("manager")).unwrap();
    let dev = Dev::start_with(&["--data-dir", dir.path().to_str().unwrap()]);
    let (tls, managers) = (dev.ready["tls"].as_str().unwrap(), dev.ready["managers"].as_array().unwrap());
    assert_eq!((managers.len(), dev.ok(&["--tls", tls, "get", "a"]).trim()), (3, "1"));
    let acting = wait_until("the empty manager is taken back", || {
        let group = dev.json(&["--tls", tls, "cluster", "managers"]);
        let standbys = group["managers"].as_array()?.iter().filter(|it| it["state"] == "standby").count();
        managers.iter().find(|it| it["addr"] == group["acting"] && standbys == 2)
    });
    super::kill("KILL", acting["pid"].as_u64().unwrap());
    wait_until("a takeover", || {
        dev.run(&["--tls", tls, "keyspace", "create", "later"]).status.success().then_some(())
    });
}
