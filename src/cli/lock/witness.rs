//! The witness is an idle helper process that shows which signals the locked command has received directly. It gets
//! every signal that the command gets, unless the sender picks the command alone.
//!
//! It has all signals blocked, so `/proc` shows them as pending. Pending signals cannot be cleared, so the witness is
//! replaced after each one. It is a shell with the command's words as arguments. So `pkill -f` finds it if it finds the
//! command, and `pidof gtstore` does not.

use super::{forked, tree};
use rustix::process::Pid;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// Most attempts to start a witness process that has no pending signals. A limit is needed because a steady stream of
/// signals would spoil every attempt.
const STARTS_MAX: usize = 4;

/// The idle helper process whose pending signals show what the locked command has received. It also ends when the
/// supervisor dies, which closes its standard input.
pub(super) struct Witness {
    child: Child,
    /// Whether the witness has a process group of its own.
    pub(super) is_apart: bool,
}

impl Witness {
    /// Starts a witness. The caller must have all signals blocked. Returns `None` if `/bin/sh` cannot be started.
    pub(super) fn start(words: &[OsString], is_apart: bool) -> Option<Self> {
        // Use `fork`. Inside `posix_spawn` the supervisor cannot be stopped, and would hang there if its group were
        // stopped.
        let child = forked(|| {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", "read _", "lock-witness"]).args(words).env_clear();
            shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
            if is_apart {
                shell.process_group(0);
            }
            shell
        });
        Some(Self { child: child.ok()?, is_apart })
    }

    /// Starts a witness without pending signals. A new process begins in the supervisor's process group, so it may get
    /// a signal that a command outside that group does not, and is then replaced. Signals that reach the command
    /// meanwhile are reported by the previous witness. If the command has just left the group, they are not, and the
    /// command may get such a signal twice.
    pub(super) fn start_clean(words: &[OsString], is_apart: bool) -> Option<Self> {
        for _ in 1..STARTS_MAX {
            let mut witness = Self::start(words, is_apart)?;
            if witness.signals().is_some_and(|signals| signals.is_empty()) {
                return Some(witness);
            }
        }
        Self::start(words, is_apart)
    }

    /// The signals that the witness has received; `None` if it has been killed.
    pub(super) fn signals(&mut self) -> Option<Vec<i32>> {
        tree::signals_of(Pid::from_child(&self.child), "ShdPnd").filter(|_| self.is_running())
    }

    fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        // Kill the process only if it is still running. Once it has been reaped, another process may have its id.
        if self.is_running() {
            let _ = self.child.kill().and_then(|()| self.child.wait());
        }
    }
}
