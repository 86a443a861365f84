//! The supervisor: the process that the caller has started, and which stands in for the command.
//!
//! Until the lock is taken, signals act on it as on any process, and the holder dies with it. Then it blocks all
//! signals, and passes on those that the command has not received directly.

use super::descriptors::Inherited;
use super::relay::{Caught, HOLD, Relay};
use super::tree::{self, Tree};
use super::witness::Witness;
use super::{ENDING, HOLDER_NAME, PIPES_VARIABLE, ended_as, forked, words_of};
use crate::exit::CommandResult;
use crate::options::Locked;
use gtstore_server::process::{heeded, ignores};
use nix::sys::signal::{self, SigSet};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{self, DumpableBehavior, Pid, Signal, getpid};
use rustix_libc_wrappers::process::SignalExt;
use signal_hook::consts::{SIGCHLD, SIGCONT, SIGHUP, SIGINT, SIGQUIT, SIGTSTP, SIGTTIN, SIGTTOU, SIGWINCH};
use std::ffi::OsString;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::time::Instant;

/// The signals that a terminal sends to a whole process group.
const FROM_TERMINAL: [i32; 6] = [SIGINT, SIGQUIT, SIGTSTP, SIGTTIN, SIGTTOU, SIGWINCH];

/// The supervisor while the command runs.
struct Supervisor {
    holder: Pid,
    command: Pid,
    words: Vec<OsString>,
    signals: SignalFd,
    witness: Option<Witness>,
    relay: Relay,
}

/// Starts the holder with this process's arguments, stands in for the command, and exits in the same way as the
/// command.
pub(crate) fn supervise(locked: &Locked) -> CommandResult {
    let (tree, inherited) = (Tree::adopt()?, Inherited::list());
    let (holder, mut reports, go) = start_holder()?;
    tree::keep_statuses()?;
    inherited.release();
    // The kernel does not deliver a signal to process 1, as in a container, unless it has a handler for it. In that
    // case, install handlers that exit, so that SIGTERM and the like still end the wait for the lock.
    for signal in heeded(&ENDING).into_iter().filter(|_| getpid().is_init()) {
        signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, Arc::new(true.into()))?;
    }
    let Some(command) = next_report(&mut reports).and_then(Pid::from_raw) else {
        return ended_as(tree::wait_for(holder)?);
    };
    let (last, status) = Supervisor::new(holder, command, words_of(locked).collect())?.run(reports, go)?;
    if status.signal().is_some() {
        tree.kill();
    } else if let Some(signal) = last.and_then(|last| last.signal()) {
        die_of(signal);
    }
    ended_as(status)
}

/// Starts the holder. Returns its process id, the pipe on which it reports, and the pipe that the starter waits on.
fn start_holder() -> io::Result<(Pid, PipeReader, PipeWriter)> {
    let ((reports, reporting), (waiting, go)) = (io::pipe()?, io::pipe()?);
    fcntl_setfd(&reporting, FdFlags::empty())?;
    fcntl_setfd(&waiting, FdFlags::empty())?;
    let program = std::env::current_exe()?;
    let holder = forked(|| {
        let mut holder = Command::new(&program);
        holder.arg0(HOLDER_NAME).args(std::env::args_os().skip(1));
        holder.env(
            PIPES_VARIABLE,
            format!("{},{},{}", reporting.as_raw_fd(), waiting.as_raw_fd(), std::process::id()),
        );
        holder
    })?;
    Ok((Pid::from_child(&holder), reports, go))
}

/// Waits for the holder's next report, which is a process id or a wait status. Returns `None` once the pipe is closed.
fn next_report(reports: &mut PipeReader) -> Option<i32> {
    let mut bytes = [0; 4];
    reports.read_exact(&mut bytes).ok().map(|()| i32::from_ne_bytes(bytes))
}

/// Ends this process by a signal, without a core dump. A shell leaves its loop only if its child has died of SIGINT,
/// and systemd tells a signal from an exit code. Returns if that cannot be done.
fn die_of(signal: i32) {
    if getpid().is_init() {
        return;
    }
    let _ = process::set_dumpable_behavior(DumpableBehavior::NotDumpable);
    // `emulate_default_handler` covers the common signals, and also overrides a handler or an inherited "ignore".
    let _ = signal_hook::low_level::emulate_default_handler(signal);
    if let Some(signal) = Signal::from_raw(signal) {
        let _ = process::kill_process(getpid(), signal);
        let _ = SigSet::all().thread_unblock();
    }
}

impl Supervisor {
    fn new(holder: Pid, command: Pid, words: Vec<OsString>) -> io::Result<Self> {
        SigSet::all().thread_block()?;
        let signals = SignalFd::with_flags(&SigSet::all(), SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
        let witness = Witness::start(&words, false);
        Ok(Self { holder, command, words, signals, witness, relay: Relay::default() })
    }

    /// Lets the command run. Returns the command's last wait status, and the holder's exit status.
    fn run(
        mut self,
        mut reports: PipeReader,
        mut go: PipeWriter,
    ) -> io::Result<(Option<ExitStatus>, ExitStatus)> {
        // If the starter has died, the holder reports it.
        let _ = go.write_all(&[0]);
        let mut last = None;
        loop {
            let wait = self.relay.deadline().map_or(HOLD, |at| at.saturating_duration_since(Instant::now()));
            let mut sources =
                [PollFd::new(&reports, PollFlags::IN), PollFd::new(&self.signals, PollFlags::IN)];
            let has_report = poll(&mut sources, Timespec::try_from(wait).ok().as_ref()).is_ok()
                && !sources[0].revents().is_empty();
            self.relay_signals();
            if !has_report {
                // Orphans are adopted, and must be reaped.
                tree::reap_others(self.holder);
                continue;
            }
            last = match next_report(&mut reports) {
                Some(status) => Some(ExitStatus::from_raw(status)),
                None => return Ok((last, tree::wait_for(self.holder)?)),
            };
            if let Some(signal) = last.and_then(|status| status.stopped_signal()) {
                self.stop_with_command(signal);
            }
        }
    }

    /// Reads the pending signals, and passes on those that are due. The witness is read before this process's own
    /// signals, so that a signal sent to the whole group is found in both.
    fn relay_signals(&mut self) {
        let (now, is_apart) = (Instant::now(), self.is_command_apart());
        let witnessed = self.take_witnessed(is_apart);
        while let Ok(Some(info)) = self.signals.read_signal() {
            let caught = Caught { signal: info.ssi_signo.cast_signed(), is_from_kernel: info.ssi_code > 0 };
            let is_own = [self.holder, getpid()].map(Pid::as_raw_pid).contains(&info.ssi_pid.cast_signed());
            let is_typed = caught.is_from_kernel && FROM_TERMINAL.contains(&caught.signal);
            if is_own || caught.signal == SIGCHLD || is_typed && self.witness.is_none() && !is_apart {
                continue;
            }
            // Inform the process that holds the lock too, so that it stops the command's children once the command has
            // ended.
            if ENDING.contains(&caught.signal) && (!caught.is_from_kernel || caught.signal == SIGHUP) {
                send(caught.signal, |signal| process::kill_process(self.holder, signal));
            }
            self.relay.catch(caught, now);
        }
        witnessed.into_iter().for_each(|signal| self.relay.witness(signal, now));
        // Once the holder has reaped the command, its id may be another process's.
        let is_there = |_: &Caught| tree::parent_of(self.command) == Some(self.holder.as_raw_pid());
        for Caught { signal, is_from_kernel } in self.relay.take_due(now).into_iter().filter(is_there) {
            match tree::group_of(self.command) {
                Some(group) if is_apart && (is_from_kernel || signal == SIGCONT) => {
                    send(signal, |signal| process::kill_process_group(group, signal));
                }
                Some(_) | None => send(signal, |signal| process::kill_process(self.command, signal)),
            }
        }
    }

    /// Whether the command has moved to a process group of its own, as `timeout` does, while this process leads the
    /// original group. Without `gtstore lock` the command would lead that group, so its signals are still meant for the
    /// command.
    fn is_command_apart(&self) -> bool {
        tree::group_of(getpid()) == Some(getpid())
            && tree::group_of(self.command).is_some_and(|group| group != getpid())
    }

    /// The signals that the witness has received since the last call. If the command has left the process group, the
    /// next witness leaves it too.
    fn take_witnessed(&mut self, is_apart: bool) -> Vec<i32> {
        let Some(witness) = &mut self.witness else { return Vec::new() };
        if witness.is_apart == is_apart && witness.signals().is_some_and(|signals| signals.is_empty()) {
            return Vec::new();
        }
        // The new witness starts before the old one is read, so that no signal is missed.
        let old = std::mem::replace(&mut self.witness, Witness::start_clean(&self.words, is_apart));
        let Some(mut old) = old else { return Vec::new() };
        // The command may have left the group since `is_apart` was read, and before the signals were sent.
        let signals = old.signals();
        signals.filter(|_| old.is_apart == self.is_command_apart()).unwrap_or_default()
    }

    /// Stops this process by the signal that has stopped the command, so that the caller's job control sees it.
    fn stop_with_command(&self, signal: i32) {
        // A SIGCONT may have arrived since the command was reported as stopped. This process must not stop then.
        if self.relay.holds(SIGCONT) || !tree::is_stopped(self.command) {
            return;
        }
        let signal = signal::Signal::try_from(signal).ok().filter(|_| !ignores(signal));
        let signal = signal.unwrap_or(signal::Signal::SIGSTOP);
        // The lock-holding process sees in `/proc` that SIGCHLD is unblocked. That tells it that this process has
        // stopped only because the command has, and must be continued with it.
        let open = signal | signal::Signal::SIGCHLD;
        let _ = SigSet::from(signal::Signal::SIGCHLD).thread_unblock();
        let _ = signal::raise(signal).and_then(|()| open.thread_unblock());
        let _ = open.thread_block();
    }
}

/// Sends a signal. A failure is ignored: the receiver has ended or belongs to another user, and neither can be helped.
fn send(signal: i32, kill: impl FnOnce(Signal) -> rustix::io::Result<()>) {
    let _ = Signal::from_raw(signal).map(kill);
}
