//! `lock NAME -- COMMAND`: runs a command while holding a lock. The command must never outlive the lease. In every
//! other respect, the command and its caller must behave as they would without the lock.
//!
//! ```text
//!                         the caller's process group           a session of its own
//! caller -> supervisor ------------------------------------------> holder
//!               `-> witness      starter, then COMMAND  <------------'
//! ```
//! | Process | Job |
//! |---|---|
//! | `supervisor` | the process that the caller started. It passes signals on, and stops and ends as the command does |
//! | `holder` | takes the lock, renews it, and ends the command if it is lost |
//! | `starter` | becomes the command |
//! | `witness` | shows which signals the command has received directly |
//!
//! The supervisor and the holder are separate processes so that either can be killed: the other then ends the command.
//! The command stays in the caller's process group, so the terminal works as usual. Once it has the lock, the holder
//! leaves the session. So Ctrl-Z does not stop the renewals, and the command's end does not orphan the caller's group,
//! for which the kernel would send SIGHUP to its stopped members.
//!
//! The holder reports on a pipe: the starter's id, then its wait statuses. On a second pipe the supervisor tells the
//! starter to go. Until then no process has blocked or ignored a signal, so the command inherits the caller's settings.

#![cfg_attr(not(target_os = "linux"), allow(unused, reason = "elsewhere the command only refuses to run"))]

mod descriptors;
mod holder;
#[cfg(target_os = "linux")]
mod relay;
mod starter;
#[cfg(target_os = "linux")]
mod supervisor;
mod tree;
#[cfg(target_os = "linux")]
mod witness;

pub(super) use holder::Holder;
pub(super) use starter::become_command;
#[cfg(target_os = "linux")]
pub(super) use supervisor::supervise;

use super::exit::{CommandResult, Exit, Failure};
use super::options::Locked;
use rustix::process::{getegid, getgid};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use std::ffi::OsString;
use std::io;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus};

/// The program name under which this executable runs as the holder.
const HOLDER_NAME: &str = "gtstore-lock-holder";
/// The program name under which this executable runs as the starter, just before it becomes the command.
pub(super) const STARTER_NAME: &str = "gtstore-lock-starter";
/// The environment variable that gives the holder the descriptors of the two pipes, and the supervisor's id.
const PIPES_VARIABLE: &str = "GTSTORE_LOCK_PIPES";
/// The signals that ask a program to end.
const ENDING: [i32; 4] = [SIGTERM, SIGINT, SIGHUP, SIGQUIT];

pub(super) fn is_holder() -> bool {
    std::env::args_os().next().is_some_and(|name| name == HOLDER_NAME)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn supervise(_: &Locked) -> CommandResult {
    Err(tree::needs_linux().into())
}

/// The command's words as they were given, which need not be text.
fn words_of(locked: &Locked) -> impl Iterator<Item = OsString> + use<> {
    let args = std::env::args_os();
    let own = args.len().saturating_sub(locked.command.len());
    args.skip(own)
}

/// Starts a process by `fork`. `std` uses `posix_spawn` unless it has a group id to set, and `posix_spawn` leaves
/// glibc's two internal signals ignored in the child. Setting the id fails in a user namespace that does not map it, so
/// the usual spawn is the fallback.
fn forked(command: impl Fn() -> Command) -> io::Result<Child> {
    let forked = (getgid() == getegid()).then(|| command().gid(getgid().as_raw()).spawn().ok());
    forked.flatten().map_or_else(|| command().spawn(), Ok)
}

/// Ends with the exit code that a shell reports for this status.
fn ended_as(status: ExitStatus) -> CommandResult {
    let code = status.code().or(status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    match u8::try_from(code).unwrap_or(u8::MAX) {
        0 => Ok(()),
        code => Err(Failure::new(Exit::Asked(code), "")),
    }
}
