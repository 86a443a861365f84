//! One server process of a dev cluster.

use crate::child::{self, signal};
use crate::exit::{Exit, Failure};
use gtstore_net::private;
use rustix::process::Signal;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

/// How long a server may take to report that it is ready.
const START_PATIENCE: Duration = Duration::from_secs(30);
/// How long a stopping server may take to finish its requests in flight.
const STOP_PATIENCE: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(10);
/// How many lines of a server's log are shown when the server ends unexpectedly.
const LOG_TAIL: usize = 8;
/// The most bytes that are read from the end of a log to find its last lines.
const LOG_TAIL_BYTES_MAX: u64 = 64 << 10;

/// A server process, running or not.
#[derive(Debug)]
pub(super) struct Process {
    /// `manager`, `manager-N` or `node-N`; also names its directory and its log.
    pub(super) name: String,
    /// This executable's path, resolved at startup: after a rebuild the OS reports the running one as deleted.
    executable: PathBuf,
    program: &'static str,
    args: Vec<String>,
    pub(super) log: PathBuf,
    /// Length of the log in bytes before the last start.
    log_start: u64,
    state: State,
}

#[derive(Debug)]
enum State {
    Stopped,
    Running { child: Child, lines: Receiver<String>, paused: bool },
}

impl Process {
    /// Describes a process without starting it.
    pub(super) fn new(
        executable: &Path,
        dir: &Path,
        name: &str,
        program: &'static str,
        args: Vec<String>,
    ) -> Self {
        let (name, executable) = (name.to_owned(), executable.to_owned());
        let log = dir.join(format!("{name}.log"));
        Self { name, executable, program, args, log, log_start: 0, state: State::Stopped }
    }

    /// Starts the server at `listen`. `others` are pairs of an option and an address for its other ports.
    pub(super) fn start(&mut self, listen: &str, others: &[[&str; 2]]) -> Result<u32, Failure> {
        let failed =
            |error: std::io::Error| Failure::error(format!("cannot start {}: {error}", self.program));
        let log = private::options().create(true).append(true).open(&self.log).map_err(failed)?;
        // A log may name keys, and an earlier release has left it readable. Some file systems have no modes to change.
        let _ = private::restrict(&self.log);
        self.log_start = log.metadata().map_err(failed)?.len();
        let mut child = child::command(&self.executable, self.program)
            .args(&self.args)
            .args(["--listen", listen])
            .args(others.as_flattened())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log.try_clone().map_err(failed)?)
            .spawn()
            .map_err(failed)?;
        let (sender, lines) = channel();
        if let Some(stdout) = child.stdout.take() {
            // The thread ends with the process. Lines reach the log even if the receiver is gone.
            std::thread::spawn(move || copy_lines(stdout, log, &sender));
        }
        let pid = child.id();
        self.state = State::Running { child, lines, paused: false };
        Ok(pid)
    }

    /// Waits until the process prints a line for which `wanted` returns a value.
    pub(super) fn wait_for<T>(
        &mut self,
        mut wanted: impl FnMut(&str) -> Option<T>,
        is_interrupted: impl Fn() -> bool,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + START_PATIENCE;
        while Instant::now() < deadline {
            if is_interrupted() {
                return Err(Failure::new(Exit::Interrupted, "interrupted"));
            }
            let State::Running { child, lines, .. } = &mut self.state else { break };
            match lines.recv_timeout(Duration::from_millis(50)) {
                Ok(line) if let Some(found) = wanted(&line) => return Ok(found),
                Ok(_) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    let status = child.wait();
                    return Err(self.ended_early(status));
                }
            }
        }
        Err(Failure::error(format!("{} did not get ready; see {}", self.name, self.log.display())))
    }

    /// Searches the unread output with `wanted`, without waiting.
    pub(super) fn heard<T>(&self, wanted: impl Fn(&str) -> Option<T>) -> Option<T> {
        let State::Running { lines, .. } = &self.state else { return None };
        lines.try_iter().find_map(|line| wanted(&line))
    }

    /// The failure to report if the process has exited since it was started.
    pub(super) fn ended(&mut self) -> Option<Failure> {
        let State::Running { child, .. } = &mut self.state else { return None };
        let status = child.try_wait().transpose()?;
        Some(self.ended_early(status))
    }

    fn ended_early(&mut self, status: io::Result<ExitStatus>) -> Failure {
        let how = status.map_or_else(|error| error.to_string(), |status| status.to_string());
        self.state = State::Stopped;
        let tail = last_lines(&self.log, self.log_start).unwrap_or_default().join("\n  ");
        let log = self.log.display();
        Failure::error(format!("{} ended while starting ({how}); the end of {log}:\n  {tail}", self.name))
    }

    /// The process id, or `None` if the process is not running.
    pub(super) fn pid(&mut self) -> Option<u32> {
        let State::Running { child, .. } = &mut self.state else { return None };
        if matches!(child.try_wait(), Ok(None)) {
            return Some(child.id());
        }
        self.state = State::Stopped;
        None
    }

    /// `running`, `paused` or `stopped`.
    pub(super) fn condition(&mut self) -> &'static str {
        match (self.pid(), &self.state) {
            (Some(_), State::Running { paused: true, .. }) => "paused",
            (Some(_), State::Running { paused: false, .. }) => "running",
            (Some(_), State::Stopped) | (None, _) => "stopped",
        }
    }

    /// Kills the server with SIGKILL.
    pub(super) fn kill(&mut self) {
        if let State::Running { child, .. } = &mut self.state {
            // An error means that it has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
        self.state = State::Stopped;
    }

    /// Pauses the process with SIGSTOP, or resumes it with SIGCONT.
    pub(super) fn set_paused(&mut self, pause: bool) {
        if let State::Running { child, paused, .. } = &mut self.state {
            signal(if pause { Signal::STOP } else { Signal::CONT }, &[child.id()]);
            *paused = pause;
        }
    }

    /// Waits for the process to exit after [`child::ask_to_stop`], and kills it after [`STOP_PATIENCE`].
    pub(super) fn wait_stopped(&mut self) {
        let deadline = Instant::now() + STOP_PATIENCE;
        while self.pid().is_some() && Instant::now() < deadline {
            std::thread::sleep(POLL);
        }
        self.kill();
    }
}

/// The last lines of a log, from the offset `start` on.
fn last_lines(log: &Path, start: u64) -> io::Result<Vec<String>> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    let start = start.max(file.metadata()?.len().saturating_sub(LOG_TAIL_BYTES_MAX));
    file.seek(SeekFrom::Start(start))?;
    file.take(LOG_TAIL_BYTES_MAX).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.lines().skip(text.lines().count().saturating_sub(LOG_TAIL)).map(str::to_owned).collect())
}

fn copy_lines(from: impl Read, mut log: File, sender: &Sender<String>) {
    for line in BufReader::new(from).lines().map_while(Result::ok) {
        // Keep reading even if the log cannot be written.
        let _ = writeln!(log, "{line}");
        let _ = sender.send(line);
    }
}

/// The address in `... listening on HOST:PORT`.
pub(super) fn listening_addr(line: &str) -> Option<String> {
    line.split_once(" listening on ").map(|(_, addr)| addr.trim().to_owned())
}

/// The `HOST:PORT` part of a web console's URL.
pub(super) fn page_addr(url: &str) -> Option<&str> {
    url.split_once("://")?.1.strip_suffix('/')
}

/// The URL in `...: HTTP at http://HOST:PORT/`.
pub(super) fn page_url(line: &str) -> Option<String> {
    line.split_once(": HTTP at ").map(|(_, url)| url.trim().to_owned())
}

/// The address in `...: Redis protocol at HOST:PORT`.
pub(super) fn redis_addr(line: &str) -> Option<String> {
    line.split_once(": Redis protocol at ").map(|(_, addr)| addr.trim().to_owned())
}

/// The address in `...: Sentinel at HOST:PORT`.
pub(super) fn sentinel_addr(line: &str) -> Option<String> {
    line.split_once(": Sentinel at ").map(|(_, addr)| addr.trim().to_owned())
}

/// The node in `gtstore-storage: node 3 of cluster ... ready on HOST:PORT`.
pub(super) fn ready_node(line: &str) -> Option<u32> {
    let (_, rest) = line.split_once(": node ")?;
    let (node, rest) = rest.split_once(' ')?;
    if rest.contains(" ready on ") { node.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn a_line_that_nobody_waited_for_is_heard_later() {
        let dir = tempfile::tempdir().unwrap();
        let mut process = Process::new(&PathBuf::new(), dir.path(), "node-4", "gtstore-storage", Vec::new());
        assert_eq!(process.heard(ready_node), None);
        let child = Command::new("sleep").arg("1000").spawn().unwrap();
        let (sender, lines) = channel();
        process.state = State::Running { child, lines, paused: false };
        assert_eq!(process.heard(ready_node), None);
        for line in ["gtstore-storage: something else", "gtstore-storage: node 4 of cluster 00 ready on a:1"]
        {
            sender.send(line.to_owned()).unwrap();
        }
        assert_eq!(process.heard(ready_node), Some(4));
        process.kill();
    }

    #[test]
    fn a_program_that_was_built_anew_is_started_again() {
        let dir = tempfile::tempdir().unwrap();
        let program = dir.path().join("gtstore");
        let args = ["-c", "echo it runs"].map(str::to_owned).to_vec();
        let mut process = Process::new(&program, dir.path(), "node-1", "gtstore-storage", args);
        for _ in 0..2 {
            // A rebuild unlinks the old executable.
            let _ = std::fs::remove_file(&program);
            std::os::unix::fs::symlink("/bin/sh", &program).unwrap();
            process.start("127.0.0.1:0", &[]).unwrap();
            let said = process.wait_for(|line| Some(line.to_owned()), || false);
            assert_eq!(said.unwrap(), "it runs");
            process.wait_stopped();
        }
    }

    #[test]
    fn what_servers_print_is_understood() {
        let line = "gtstore-manager: cluster 00ff listening on 127.0.0.1:7400";
        assert_eq!(listening_addr(line).as_deref(), Some("127.0.0.1:7400"));
        let line = "gtstore-storage: HTTP at http://127.0.0.1:8401/";
        assert_eq!(page_url(line).as_deref(), Some("http://127.0.0.1:8401/"));
        assert_eq!(page_url(line).as_deref().and_then(page_addr), Some("127.0.0.1:8401"));
        assert_eq!((listening_addr(line), ready_node(line)), (None, None));
        let line = "gtstore-storage: listening on 127.0.0.1:7401";
        assert_eq!(listening_addr(line).as_deref(), Some("127.0.0.1:7401"));
        assert_eq!(ready_node("gtstore-storage: node 3 of cluster 00ff ready on 127.0.0.1:7401"), Some(3));
        assert_eq!(ready_node(line), None);
    }

    #[test]
    fn only_the_end_of_a_log_is_read() {
        let mut log = tempfile::NamedTempFile::new().unwrap();
        let huge = 1 << 36;
        log.seek(SeekFrom::Start(huge)).unwrap();
        log.write_all(b"\n1\n2\n3\n4\n5\n6\n7\n8\n9\n").unwrap();
        assert_eq!(last_lines(log.path(), 0).unwrap().concat(), "23456789");
        assert_eq!(last_lines(log.path(), huge + 15).unwrap(), ["8", "9"]);
    }
}
