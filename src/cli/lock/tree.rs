//! The processes below this one: finds them in `/proc`, ends them and reaps them.
//!
//! A process group would miss every program that makes its own, such as `timeout`. This process adopts orphans
//! instead, so that all that it has started stays below it. That needs Linux.

use rustix::process::{self, Pid, Signal, WaitOptions, getpid, kill_process};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::{Duration, Instant};

/// The pause between two looks at processes that are to end.
const PAUSE: Duration = Duration::from_millis(10);

/// The processes that this one starts from now on, with all their descendants.
pub(super) struct Tree {
    /// Processes inherited from a shell that ran this program with `exec`.
    spared: Vec<Pid>,
}

impl Tree {
    pub(super) fn adopt() -> io::Result<Self> {
        if !cfg!(target_os = "linux") || parent_of(getpid()).is_none() {
            return Err(io::Error::other("'lock' needs Linux with /proc, to find the command's processes"));
        }
        #[cfg(target_os = "linux")]
        process::set_child_subreaper(Some(getpid()))?;
        Ok(Self { spared: descendants(&[]) })
    }

    /// Sends SIGTERM, and SIGKILL after `grace` or as soon as `may_run` is false.
    pub(super) fn stop(&self, grace: Duration, may_run: impl Fn() -> bool) {
        let began = Instant::now();
        self.signal(Signal::TERM);
        while began.elapsed() < grace && may_run() && !descendants(&self.spared).is_empty() {
            settle();
        }
        self.kill();
    }

    /// Sends SIGKILL until none is left, since a process may fork while the others are listed.
    pub(super) fn kill(&self) {
        while self.signal(Signal::KILL) > 0 {
            settle();
        }
    }

    /// Returns how many processes got the signal. Those of another user do not.
    fn signal(&self, signal: Signal) -> usize {
        descendants(&self.spared).into_iter().filter(|&pid| kill_process(pid, signal).is_ok()).count()
    }
}

/// Asks for a signal when this process's parent dies.
pub(super) fn end_with_parent(signal: Signal) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    process::set_parent_process_death_signal(Some(signal))?;
    Ok(())
}

/// Reaps children that have ended, adopted ones too. Returns the status of `wanted` if it is among them.
pub(super) fn reap(wanted: Pid) -> Option<ExitStatus> {
    ended().find(|child| child.0 == wanted).map(|child| child.1)
}

fn settle() {
    std::thread::sleep(PAUSE);
    ended().for_each(drop);
}

fn ended() -> impl Iterator<Item = (Pid, ExitStatus)> {
    let children = std::iter::from_fn(|| process::wait(WaitOptions::NOHANG).ok()?);
    children.map(|(pid, status)| (pid, ExitStatus::from_raw(status.as_raw())))
}

/// The processes below this one, parents first, without those in or below `spared`.
fn descendants(spared: &[Pid]) -> Vec<Pid> {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let pids = entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?));
    let mut others: Vec<(Pid, i32)> =
        pids.filter(|pid| !spared.contains(pid)).filter_map(|pid| Some((pid, parent_of(pid)?))).collect();
    let (mut found, mut at) = (vec![getpid()], 0);
    while let Some(&parent) = found.get(at) {
        found.extend(others.extract_if(.., |other| other.1 == parent.as_raw_pid()).map(|child| child.0));
        at += 1;
    }
    found.split_off(1)
}

/// The id of a process's parent; 0 for the first process.
fn parent_of(pid: Pid) -> Option<i32> {
    let stat = std::fs::read(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?;
    // The state and the parent follow the name, which may hold anything.
    String::from_utf8_lossy(&stat).rsplit_once(')')?.1.split_whitespace().nth(1)?.parse().ok()
}
