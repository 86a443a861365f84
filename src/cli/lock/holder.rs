//! The holder: takes the lock, starts the command, and ends it when the lock is lost or the supervisor has died.
//!
//! It passes no signal on. While it waits for the lock, signals act on it as on any process. Once it has the lock, it
//! catches them and keeps running.

use super::descriptors::Inherited;
use super::tree::{self, Tree};
use super::{ENDING, PIPES_VARIABLE, STARTER_NAME, ended_as, forked, words_of};
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::Locked;
use gtstore_client::{Lock, Store};
use gtstore_protocol::text::{escaped, quoted};
use gtstore_server::console::say;
use gtstore_server::process::ignores;
use rustix::process::{Pid, Signal, getpid, getppid, kill_process, setsid};
use signal_hook::consts::{FORBIDDEN, SIGBUS, SIGCHLD, SIGINT};
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::fd::RawFd;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The time between SIGTERM and SIGKILL is the lease divided by this.
const GRACE_SHARE: u32 = 5;
/// The longest time between SIGTERM and SIGKILL if the supervisor was killed. It is short because the caller then
/// believes that the command is dead.
const ABANDONED_GRACE_MAX: Duration = Duration::from_secs(2);
/// The environment variable that gives the command its fencing number.
const FENCE_VARIABLE: &str = "GTSTORE_FENCE";
/// How often the holder process checks the lease, the supervisor and the command. With the shortest lease, SIGKILL is
/// due 100 ms before the lock expires, and this interval is a tenth of that margin.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// Bytes of a lock's value that a message shows.
const OWNER_BYTES_SHOWN: usize = 120;

/// This process as the holder.
pub(crate) struct Holder {
    tree: Tree,
    supervisor: Pid,
    reports: File,
    /// The pipe that the starter waits on. It is also listed in `inherited`.
    go: RawFd,
    inherited: Inherited,
}

/// The command, as the holder watches it.
struct Watch {
    tree: Tree,
    supervisor: Pid,
    reports: File,
    command: Pid,
    is_told_to_end: Arc<AtomicBool>,
    grace: Duration,
}

/// Why the holder has stopped watching the command.
enum End {
    Command(ExitStatus),
    LockLost,
    SupervisorDied,
}

impl Holder {
    /// Must be called before the process opens a socket.
    pub(crate) fn new() -> io::Result<Self> {
        // This process must end with its parent. SIGINT is preferred, so that a password prompt can turn the terminal's
        // echo back on.
        tree::end_with_parent(Some(if ignores(SIGINT) { Signal::KILL } else { Signal::INT }))?;
        // Rename this process, so that it survives `killall -9 gtstore` and can still end the command's children.
        let _ = std::fs::write("/proc/self/comm", "lock-holder");
        let pipes = std::env::var(PIPES_VARIABLE).unwrap_or_default();
        let numbers: Vec<RawFd> = pipes.split(',').map_while(|number| number.parse().ok()).collect();
        let [reports, go, started_by] = numbers[..] else {
            return Err(io::Error::other("only 'gtstore lock' starts this program"));
        };
        // If the supervisor died before the parent-death signal was requested, that signal never comes.
        let Some(supervisor) = getppid().filter(|parent| parent.as_raw_pid() == started_by) else {
            return Err(io::Error::other("a process of 'gtstore lock' has died"));
        };
        let mut inherited = Inherited::list();
        let reports = inherited.take(reports, File::options().write(true))?;
        Ok(Self { tree: Tree::adopt()?, supervisor, reports, go, inherited })
    }

    /// Runs the command under the lock.
    pub(crate) fn hold(self, store: &mut Store, locked: &Locked) -> CommandResult {
        let what = format!("lock {}", quoted(locked.name.as_bytes()));
        let lock = acquire(store, locked, &what)?;
        let status = match self.start(locked, &lock)?.run(&lock) {
            End::Command(status) => ended_as(status),
            End::SupervisorDied => Err(Failure::error("")),
            End::LockLost => {
                let text = format!(
                    "{what} was lost, so the command was ended and may have done part of its work. Either the lease \
                     could not be renewed (see 'gtstore health', or give a longer --lease), or somebody changed the key"
                );
                return Err(Failure::new(Exit::Unknown, text));
            }
        };
        if let Err(error) = lock.release() {
            say(format_args!("gtstore: {what} may stay taken until its lease expires: {error}"));
        }
        status
    }

    fn start(self, locked: &Locked, lock: &Lock) -> Result<Watch, Failure> {
        let Self { tree, supervisor, mut reports, go, inherited } = self;
        let is_told_to_end = outlast_signals();
        tree::end_with_parent(None)?;
        let command = Pid::from_child(&forked(|| {
            // This path also works if the executable was replaced during the wait.
            let mut starter = Command::new("/proc/self/exe");
            starter.arg0(STARTER_NAME).args([getpid().as_raw_pid(), go].map(|number| number.to_string()));
            starter
                .args(words_of(locked))
                .env_remove(PIPES_VARIABLE)
                .env(FENCE_VARIABLE, lock.fence().to_string());
            starter
        })?);
        tree::keep_statuses()?;
        inherited.release();
        setsid().map_err(io::Error::from)?;
        // This process may have been suspended since it took the lock. Do not start the command if too little of the
        // lease is left to stop the command again in time.
        let grace = locked.lease / GRACE_SHARE;
        if lock.time_left() <= grace {
            return Err(Failure::new(
                Exit::Conflict,
                "the lock's lease ran out at once; the command was not run",
            ));
        }
        reports.write_all(&command.as_raw_pid().to_ne_bytes())?;
        Ok(Watch { tree, supervisor, reports, command, is_told_to_end, grace })
    }
}

fn acquire(store: &mut Store, locked: &Locked, what: &str) -> Result<Lock, Failure> {
    let mut owner = || {
        let entry = store.get(&locked.name).ok().filter(|entry| entry.version().is_some())?;
        entry.value().map(|value| escaped(value.get(..OWNER_BYTES_SHOWN).unwrap_or(value)))
    };
    if !locked.wait.is_zero()
        && io::stderr().is_terminal()
        && let Some(owner) = owner()
    {
        say(format_args!("gtstore: waiting for {what}, which is held by {owner}"));
    }
    let lock =
        store.try_lock(&locked.name, locked.lease, locked.wait).map_err(|error| Failure::of(what, &error))?;
    lock.ok_or_else(|| {
        let text = format!("{what} is held by another ('gtstore get' shows who); the command was not run");
        Failure::new(Exit::Conflict, text)
    })
}

/// Catches every signal that is not ignored. Unlike a blocked or ignored signal, a handler is not inherited. Returns a
/// flag that is raised by the signals that ask a program to end.
fn outlast_signals() -> Arc<AtomicBool> {
    let (is_told_to_end, other) = (Arc::default(), Arc::default());
    let ignored = tree::signals_of(getpid(), "SigIgn").unwrap_or_default();
    let is_caught =
        |signal: &i32| !(ignored.contains(signal) || FORBIDDEN.contains(signal) || *signal == SIGBUS);
    for signal in tree::SIGNALS.filter(is_caught).filter(|&signal| signal != SIGCHLD) {
        let flag = if ENDING.contains(&signal) { &is_told_to_end } else { &other };
        // The C library refuses handlers for the signals that it uses itself.
        let _ = signal_hook::flag::register(signal, Arc::clone(flag));
    }
    is_told_to_end
}

impl Watch {
    /// Waits for the command to end or the lock to be lost, and then stops the processes that must not run without the
    /// lock.
    fn run(mut self, lock: &Lock) -> End {
        let end = self.wait(lock);
        let grace = match end {
            // A command that ended normally means its children to keep running. One that was cut short has had no
            // chance to wait for them, so they are stopped.
            End::Command(status)
                if status.signal().is_none() && !self.is_told_to_end.load(Ordering::SeqCst) =>
            {
                None
            }
            End::Command(_) | End::LockLost => Some(self.grace),
            End::SupervisorDied => Some(self.grace.min(ABANDONED_GRACE_MAX)),
        };
        if let Some(grace) = grace {
            self.tree.stop(grace, || lock.is_held());
        }
        self.wake_supervisor();
        end
    }

    fn wait(&mut self, lock: &Lock) -> End {
        let mut was_stopped = false;
        while lock.time_left() > self.grace {
            if getppid() != Some(self.supervisor) {
                return End::SupervisorDied;
            }
            let mut has_continued = false;
            for status in tree::changes(self.command) {
                // This fails only if the supervisor has died.
                let _ = self.reports.write_all(&status.into_raw().to_ne_bytes());
                has_continued = status.continued();
                if !has_continued && status.stopped_signal().is_none() {
                    return End::Command(status);
                }
            }
            let is_stopped = tree::is_stopped(self.supervisor);
            if is_stopped && !tree::is_stopping(self.command) {
                if was_stopped && has_continued || self.supervisor_follows() {
                    self.wake_supervisor();
                } else if !was_stopped && tree::is_stopped(self.supervisor) {
                    // The supervisor was stopped by SIGSTOP, which it cannot catch and forward, so stop the command
                    // here. It does forward the SIGCONT that follows.
                    let _ = kill_process(self.command, Signal::STOP);
                    // If the supervisor is running again, a SIGCONT to the whole process group may have reached the
                    // command just before the SIGSTOP above. Nobody would send it again, so continue the command here.
                    if !tree::is_stopped(self.supervisor) {
                        let _ = kill_process(self.command, Signal::CONT);
                    }
                }
            }
            was_stopped = is_stopped;
            std::thread::sleep(LOOK_EVERY);
        }
        End::LockLost
    }

    /// Whether the supervisor has stopped itself because the command stopped, rather than being stopped from outside.
    /// The supervisor shows this by unblocking SIGCHLD, which it blocks at all other times.
    fn supervisor_follows(&self) -> bool {
        tree::signals_of(self.supervisor, "SigBlk").is_some_and(|blocked| !blocked.contains(&SIGCHLD))
    }

    /// Sends SIGCONT to the supervisor if it is stopped, since it would not otherwise see the command continue or end.
    fn wake_supervisor(&self) {
        if getppid() == Some(self.supervisor) && tree::is_stopped(self.supervisor) {
            let _ = kill_process(self.supervisor, Signal::CONT);
        }
    }
}
