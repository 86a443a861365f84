//! The programs as the first process of a container, which gets no signal for which it has no handler.

use crate::common::cluster::Cluster;
use crate::common::process::Process;
use crate::common::secure::text;
use crate::common::{tell_left_out, wait_until};
use signal_hook::consts::{SIGINT, SIGTERM};
use std::process::Command;

const GTSTORE: &str = env!("CARGO_BIN_EXE_gtstore");
const CONTAINER: [&str; 4] = ["--map-root-user", "--pid", "--fork", "--kill-child"];

/// The exit code of a program that gets a signal once it has printed `words`, or else once it catches that signal.
fn exit_code(line: &[&str], words: Option<&str>, signal: &str) -> Option<i32> {
    let mut container = Process::start("unshare", &[&CONTAINER, line].concat());
    let read = |path: String| std::fs::read_to_string(path).ok();
    let number = if signal == "INT" { SIGINT } else { SIGTERM };
    let pid = wait_until("the first process handles the signal", || {
        let pid = read(format!("/proc/{0}/task/{0}/children", container.pid()))?.trim().to_owned();
        let status = read(format!("/proc/{pid}/status"))?;
        let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"))?;
        (u64::from_str_radix(caught.trim(), 16).ok()? >> (number - 1) & 1 == 1).then_some(pid)
    });
    if let Some(words) = words {
        container.said.after(words);
    }
    assert!(Command::new("kill").args(["-s", signal, &pid]).status().unwrap().success());
    container.wait().code()
}

#[test]
fn commands_and_servers_end_at_a_signal() {
    if !Command::new("unshare").args(CONTAINER).arg("true").output().is_ok_and(|it| it.status.success()) {
        return tell_left_out("no PID namespace can be made");
    }
    let cluster = Cluster::new(1, 1);
    let (manager, pipe) = (cluster.manager.addr(), cluster.path("pipe"));
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    for (signal, code) in [("TERM", 143), ("INT", 130)] {
        // The first catches no signal, and the second only SIGINT. Both wait for the pipe.
        for command in [&["put", "k", "--file"][..], &["import"]] {
            let line = [&[GTSTORE, "-m", &manager], command, &[text(&pipe)]].concat();
            assert_eq!(exit_code(&line, None, signal), Some(code), "{command:?}, {signal}");
        }
        // A node that waits for its invitation has not begun to serve.
        let (storage, tls) = (env!("CARGO_BIN_EXE_gtstore-storage"), cluster.path("tls"));
        let line = [storage, "--manager", &manager, "--tls", text(&tls), "--invitation-file", text(&pipe)];
        assert_eq!(exit_code(&line, None, signal), Some(code), "{signal}");

        let data = cluster.path("serving");
        let line = [
            env!("CARGO_BIN_EXE_gtstore-manager"),
            "--listen",
            "127.0.0.1:0",
            "--http",
            "off",
            "--data-dir",
            text(&data),
        ];
        assert_eq!(exit_code(&line, Some("listening on "), signal), Some(0), "{signal}");
    }
}
