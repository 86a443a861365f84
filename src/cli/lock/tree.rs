//! The descendants of this process: finds them and their states in `/proc`, ends them and reaps them.
//!
//! A process group would miss every program that makes its own, such as `timeout`. This process adopts orphans
//! instead, so that all that it has started stays below it. That needs Linux.

use gtstore_net::platform::Platform;
use rustix::process::{self, Pid, Signal, WaitOptions, getpid, kill_process};
use signal_hook::consts::{SIGCHLD, SIGSTOP};
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The numbers of all signals.
pub(super) const SIGNALS: RangeInclusive<i32> = 1..=64;
/// The pause between two checks of whether signalled processes have ended.
const PAUSE: Duration = Duration::from_millis(10);

/// The processes that this one starts from now on, with all their descendants.
pub(super) struct Tree {
    /// Processes that are never signalled, because they were inherited from a shell that ran this program with `exec`.
    spared: Vec<Pid>,
}

impl Tree {
    pub(super) fn adopt() -> io::Result<Self> {
        if Platform::current() == Platform::Portable || parent_of(getpid()).is_none() {
            return Err(needs_linux());
        }
        #[cfg(target_os = "linux")]
        process::set_child_subreaper(Some(getpid()))?;
        Ok(Self { spared: descendants(&[]) })
    }

    /// Sends SIGTERM, and SIGKILL after `grace` or as soon as `may_run` is false.
    pub(super) fn stop(&self, grace: Duration, may_run: impl Fn() -> bool) {
        let began = Instant::now();
        self.signal(Signal::TERM);
        // Continue the stopped processes, since they could not clean up otherwise.
        for pid in descendants(&self.spared).into_iter().filter(|&pid| is_stopped(pid) && may_run()) {
            let _ = kill_process(pid, Signal::CONT);
        }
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

    /// Signals all descendants, and returns how many received the signal. Processes of another user do not.
    fn signal(&self, signal: Signal) -> usize {
        descendants(&self.spared).into_iter().filter(|&pid| kill_process(pid, signal).is_ok()).count()
    }
}

pub(super) fn needs_linux() -> io::Error {
    io::Error::other("'lock' needs Linux with /proc, to find the command's processes")
}

/// Asks for a signal when this process's parent dies, or for none.
pub(super) fn end_with_parent(signal: Option<Signal>) -> io::Result<()> {
    #[cfg(target_os = "linux")]
    process::set_parent_process_death_signal(signal)?;
    Ok(())
}

/// Makes the kernel keep the exit statuses of children, which it does not if SIGCHLD was inherited as ignored. Call it
/// after starting the child that must inherit the ignored SIGCHLD.
pub(super) fn keep_statuses() -> io::Result<()> {
    signal_hook::flag::register(SIGCHLD, Arc::default()).map(drop)
}

/// Reaps children that have ended, adopted ones too. Yields each stop, continuation and end of `wanted`.
pub(super) fn changes(wanted: Pid) -> impl Iterator<Item = ExitStatus> {
    let options = WaitOptions::NOHANG | WaitOptions::UNTRACED | WaitOptions::CONTINUED;
    let children = std::iter::from_fn(move || process::wait(options).ok()?);
    children.filter(move |child| child.0 == wanted).map(|(_, status)| ExitStatus::from_raw(status.as_raw()))
}

/// Waits until a child has ended.
pub(super) fn wait_for(child: Pid) -> io::Result<ExitStatus> {
    let ended = rustix::io::retry_on_intr(|| process::waitpid(Some(child), WaitOptions::empty()))?;
    Ok(ended.map_or_else(ExitStatus::default, |(_, status)| ExitStatus::from_raw(status.as_raw())))
}

/// Collects the exit statuses of children that have ended, so that they leave no zombies. It stops at `kept`, whose
/// status is left for the caller.
#[cfg(target_os = "linux")]
pub(super) fn reap_others(kept: Pid) {
    use nix::sys::wait::{Id, WaitPidFlag, waitid};
    let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
    let next = || Pid::from_raw(waitid(Id::All, flags).ok()?.pid()?.as_raw());
    while let Some(child) = next().filter(|&child| child != kept)
        && wait_for(child).is_ok()
    {}
}

fn settle() {
    std::thread::sleep(PAUSE);
    while let Ok(Some(_)) = process::wait(WaitOptions::NOHANG) {}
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
pub(super) fn parent_of(pid: Pid) -> Option<i32> {
    stat_field(pid, 1)?.parse().ok()
}

/// The id of a process's group; `None` if the process is gone, or if the group is outside this PID namespace. This
/// reads `/proc`, because the kernel reports such a group as 0, which `getpgid` in `rustix` cannot represent.
pub(super) fn group_of(pid: Pid) -> Option<Pid> {
    Pid::from_raw(stat_field(pid, 2)?.parse().ok()?)
}

/// Whether a signal has stopped a process.
pub(super) fn is_stopped(pid: Pid) -> bool {
    stat_field(pid, 0).is_some_and(|state| state == "T")
}

/// Whether a process is stopped, or will be as soon as it gets the CPU. The pending SIGSTOP is checked first, so that a
/// process that stops between the two checks is not missed.
pub(super) fn is_stopping(pid: Pid) -> bool {
    signals_of(pid, "ShdPnd").is_some_and(|pending| pending.contains(&SIGSTOP)) || is_stopped(pid)
}

/// A field of `/proc/PID/stat`, counted from after the process name, which may contain anything: 0 is the state, 1 the
/// parent, and 2 the group.
fn stat_field(pid: Pid, index: usize) -> Option<String> {
    let stat = std::fs::read(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?;
    String::from_utf8_lossy(&stat).rsplit_once(')')?.1.split_whitespace().nth(index).map(str::to_owned)
}

/// The signals in a field of a process's status, such as `SigIgn`.
pub(super) fn signals_of(pid: Pid, field: &str) -> Option<Vec<i32>> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", pid.as_raw_pid())).ok()?;
    let digits = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    let bits = u128::from_str_radix(digits.trim(), 16).ok()?;
    Some(SIGNALS.filter(|signal| bits >> (signal - 1) & 1 == 1).collect())
}
