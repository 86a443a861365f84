//! `lock NAME -- COMMAND`: runs a command while it holds a lock. The command must never outlive the lease.
//!
//! ```text
//! gtstore lock  ->  holder  ->  COMMAND  ->  its children
//! ```
//! The holder is this program once more. It takes the lock, starts the command, and ends it if the lock is lost. There
//! are two processes so that either can be killed: the other then ends the command. The command stays in the caller's
//! process group, so the terminal works as usual. The holder leaves that group, so Ctrl-Z does not stop the renewals.

mod tree;

use super::exit::{CommandResult, Exit, Failure};
use super::options::Locked;
use crate::client::{Lock, Store};
use crate::shell::console::say;
use crate::shell::process::heeded;
use crate::text::{escaped, quoted};
use rustix::process::{Pid, Signal, getpgrp, kill_process, setpgid};
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use std::io::{self, IsTerminal};
use std::os::unix::process::{CommandExt, ExitStatusExt, parent_id};
use std::process::{Command, ExitCode, ExitStatus};
use std::time::Duration;
use tree::Tree;

/// The program name under which this executable runs as the holder.
const HOLDER_NAME: &str = "gtstore-lock-holder";
/// The program name under which it runs just before it becomes the command.
pub(super) const STARTER_NAME: &str = "gtstore-lock-starter";
/// The time between SIGTERM and SIGKILL is the lease divided by this.
const GRACE_SHARE: u32 = 5;
/// The environment variable that gives the command its fencing number.
const FENCE_VARIABLE: &str = "GTSTORE_FENCE";
const PASSED_ON: [i32; 6] = [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2];
/// How often the holder looks at lease, signals and command: a tenth of the margin of the shortest lease.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// Bytes of a lock's value that a message shows.
const OWNER_BYTES_SHOWN: usize = 120;

type Signals = SignalsInfo<WithRawSiginfo>;

/// Whether this process is the holder.
pub(super) fn is_holder() -> bool {
    std::env::args_os().next().is_some_and(|name| name == HOLDER_NAME)
}

/// Starts the holder with this process's arguments, passes signals on to it, and ends as it does.
pub(super) fn supervise() -> CommandResult {
    let tree = Tree::adopt()?;
    let mut signals = catch_signals()?;
    signals.add_signal(SIGCHLD)?;
    let arguments = std::env::args_os().skip(1);
    let holder =
        Pid::from_child(&Command::new(std::env::current_exe()?).arg0(HOLDER_NAME).args(arguments).spawn()?);
    let mut interrupted = false;
    let status = loop {
        for caught in signals.wait().filter(|caught| caught.si_signo != SIGCHLD) {
            interrupted |= caught.si_signo == SIGINT;
            // A positive code means the kernel. The terminal has sent Ctrl-C and Ctrl-\ to the command as well.
            if caught.si_code <= 0 || caught.si_signo == SIGHUP {
                pass_on(caught.si_signo, holder);
            }
        }
        if let Some(status) = tree::reap(holder) {
            break status;
        }
    };
    if status.signal().is_some() {
        tree.kill();
    }
    if interrupted && code_of(status) == 128 + SIGINT {
        // A shell leaves its loop or script only if its child has died of the signal.
        signal_hook::low_level::emulate_default_handler(SIGINT)?;
    }
    ended_as(status)
}

/// The holder's work.
pub(super) fn hold(store: &mut Store, locked: &Locked) -> CommandResult {
    let tree = Tree::adopt()?;
    tree::end_with_parent(Signal::TERM)?;
    // Under another name it survives `killall -9 gtstore`, and can end the command's children.
    let _ = std::fs::write("/proc/self/comm", "lock-holder");
    let what = format!("lock {}", quoted(locked.name.as_bytes()));
    let lock = acquire(store, locked, &what)?;
    let mut signals = catch_signals()?;
    let group = getpgrp();
    setpgid(None, None).map_err(io::Error::from)?;
    let ended =
        start(locked, &lock, group).map(|command| watch(command, &tree, &mut signals, &lock, locked.lease));
    // A terminal may stop a process that writes to it from another group.
    let _ = setpgid(None, Some(group));
    let Some(status) = ended? else {
        let text = format!(
            "{what} was lost, so the command was ended and may have done part of its work. Either the lease could \
             not be renewed (see 'gtstore health', or give a longer --lease), or somebody changed the key"
        );
        return Err(Failure::new(Exit::Unknown, text));
    };
    if let Err(error) = lock.release() {
        say(format_args!("gtstore: {what} may stay taken until its lease ends: {error}"));
    }
    ended_as(status)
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

fn start(locked: &Locked, lock: &Lock, group: Pid) -> Result<Pid, Failure> {
    // This process may have been stopped since it took the lock.
    if lock.time_left() <= locked.lease / GRACE_SHARE {
        return Err(Failure::new(
            Exit::Conflict,
            "the lock's lease ran out at once; the command was not run",
        ));
    }
    // This path also works if the executable was replaced during the wait.
    let mut starter = Command::new("/proc/self/exe");
    starter
        .arg0(STARTER_NAME)
        .arg(std::process::id().to_string())
        .arg(&locked.program)
        .args(&locked.arguments);
    starter.env(FENCE_VARIABLE, lock.fence().to_string()).process_group(group.as_raw_pid());
    Ok(Pid::from_child(&starter.spawn()?))
}

/// The starter's work: has the kernel kill this process when the holder dies, and turns it into the command. That
/// covers the death of both other processes. Returns only on failure, with the codes that shells use.
pub(super) fn become_command(args: &[String]) -> ExitCode {
    let [holder, program, arguments @ ..] = args else { return Exit::Usage.into() };
    let error = match tree::end_with_parent(Signal::KILL) {
        Ok(()) if parent_id().to_string() == *holder => Command::new(program).args(arguments).exec(),
        Ok(()) => io::Error::other("the lock's holder has died"),
        Err(error) => error,
    };
    say(format_args!("gtstore: cannot run '{program}': {error}"));
    ExitCode::from(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 })
}

/// Waits for the command. Returns `None` if it had to be ended because the lock was lost.
fn watch(
    command: Pid,
    tree: &Tree,
    signals: &mut Signals,
    lock: &Lock,
    lease: Duration,
) -> Option<ExitStatus> {
    let mut told_to_stop = false;
    let grace = lease / GRACE_SHARE;
    while lock.time_left() > grace {
        for caught in signals.pending() {
            told_to_stop |= !matches!(caught.si_signo, SIGUSR1 | SIGUSR2);
            pass_on(caught.si_signo, command);
        }
        if let Some(status) = tree::reap(command) {
            // A command that was cut short has not waited for its children. Otherwise they are meant to stay.
            if told_to_stop || status.signal().is_some() {
                tree.stop(grace, || lock.is_held());
            }
            return Some(status);
        }
        std::thread::sleep(LOOK_EVERY);
    }
    tree.stop(grace, || lock.is_held());
    None
}

/// A signal that is ignored, as under `nohup`, stays so for the command.
fn catch_signals() -> io::Result<Signals> {
    Signals::new(heeded(&PASSED_ON))
}

fn pass_on(signal: i32, child: Pid) {
    if let Some(signal) = Signal::from_named_raw(signal) {
        let _ = kill_process(child, signal);
    }
}

/// The exit code, as a shell reports it.
fn code_of(status: ExitStatus) -> i32 {
    status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1)
}

fn ended_as(status: ExitStatus) -> CommandResult {
    match u8::try_from(code_of(status)).unwrap_or(u8::MAX) {
        0 => Ok(()),
        code => Err(Failure::new(Exit::Asked(code), "")),
    }
}
