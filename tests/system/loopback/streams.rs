//! Standard output and standard error that are full, closed or not read.

use crate::common::cluster::{Cluster, status_of};
use crate::common::process::Server;
use crate::common::wait_until;
use crate::http::client::Http;
use rustix::fs::{CWD, FileType, Mode, OFlags, mknodat};
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Command, Stdio};

/// Makes a server log a warning, and waits until it has.
fn provoke(server: &Server) {
    let mut socket = server.connect();
    socket.write_all(b"PING\r\n").unwrap();
    // A reset tells as well as the end that the server has closed.
    let _ = socket.read(&mut [0]);
}

#[test]
fn a_server_whose_output_nobody_reads_serves_and_stops() {
    let mut cluster = Cluster::new(1, 1);
    let dir = tempfile::tempdir().unwrap();
    let fifo = dir.path().join("log");
    mknodat(CWD, &fifo, FileType::Fifo, Mode::RWXU, 0).unwrap();
    let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let mut filler = File::from(rustix::fs::open(&fifo, flags, Mode::empty()).unwrap());
    while filler.write(b"\n").is_ok() {}
    let redirect = format!("exec \"$@\" >{} 2>&1", fifo.display());
    let manager = cluster.manager.addr();
    let start = |server: &mut Server, manager| {
        server.kill();
        server.under(&["sh", "-c", &redirect, "sh"]);
        server.launch(manager);
        wait_until("an answer", || status_of(&server.addr()));
        provoke(server);
    };
    start(&mut cluster.manager, None);
    start(&mut cluster.nodes[0], Some(manager.as_str()));
    cluster.settle();
    cluster.store().put("key", "value").unwrap();
    cluster.manager.process().signal("TERM");
    assert_eq!(cluster.manager.process().wait().code(), Some(0));

    // The node's lines have waited.
    let mut lines = BufReader::new(File::open(&fifo).unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("not a GTStore frame")));
}

#[test]
fn log_lines_that_are_lost_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let mut manager = Server::manager(dir.path(), &[]);
    manager.under(&["sh", "-c", "exec \"$@\" 2>/dev/full", "sh"]);
    manager.start(None);
    provoke(&manager);
    let mut http = Http::to(manager.process().said.after("HTTP at http://").trim_end_matches('/'));
    let dropped = |line: &str| line.strip_prefix("gtstore_log_lines_dropped_total ")?.parse::<u64>().ok();
    wait_until("a count", || {
        http.get("/metrics").text().lines().find_map(dropped).filter(|&lines| lines > 0)
    });
}

#[test]
fn messages_that_cannot_be_written_change_neither_a_command_nor_its_exit_code() {
    let cluster = Cluster::new(1, 1);
    let run = |line: &str, input: &str, stdout: Stdio, stderr: Stdio| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_gtstore"));
        command.args(line.split(' ')).env("GTSTORE_MANAGER", cluster.manager.addr());
        let mut child = command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr).spawn().unwrap();
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        let output = child.wait_with_output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    let full: fn() -> Stdio = || File::options().write(true).open("/dev/full").unwrap().into();
    let closed: fn() -> Stdio = || std::io::pipe().unwrap().1.into();
    let mut store = cluster.store();
    for broken in [full, closed] {
        for (line, input, code) in [
            ("put key 1", "", 0),
            ("put key 1 -o json", "", 0),
            ("del key", "", 0),
            ("get key", "", 3),
            ("mget key", "", 3),
            ("health", "", 0),
            ("nonsense", "", 2),
            ("import -", "{\"key\":\"imported\",\"value\":\"1\"}\n", 0),
            ("shell", "put first 1\nget key\nput last 1\n", 3),
        ] {
            assert_eq!(run(line, input, broken(), broken()).0, code, "{line}");
        }
        for key in ["imported", "first", "last"] {
            assert!(store.delete(key).unwrap().written, "{key}");
        }
    }
    store.put("key", "1").unwrap();
    assert_eq!(run("export -", "", Stdio::null(), full()).0, 0);
    // A result that is lost is a failure, and the message says where.
    for (line, code) in [("get key", 1), ("export -", 1), ("put key 2", 0)] {
        let (ended, said) = run(line, "", full(), Stdio::piped());
        assert_eq!(
            (ended, said.matches("cannot write standard output").count()),
            (code, 1),
            "{line}: {said}"
        );
    }
}
