//! The starter is the child process that waits until the other processes of `gtstore lock` are ready, and then executes
//! the user's command.

use super::{descriptors, tree};
use crate::exit::Exit;
use gtstore_protocol::text::escaped;
use gtstore_server::console::say;
use rustix::process::Signal;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::RawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::{CommandExt, parent_id};
use std::process::{Command, ExitCode};

/// Runs as the starter. `args` are the holder's process id, the descriptor to wait on, and the command. Returns only on
/// failure, with the exit codes that shells use.
pub(crate) fn become_command(args: &[OsString]) -> ExitCode {
    let [holder, go, program, arguments @ ..] = args else { return Exit::Usage.into() };
    let Some(go) = go.to_str().and_then(|go| go.parse().ok()) else { return Exit::Usage.into() };
    let error = wait_for_go(holder, go).err().unwrap_or_else(|| Command::new(program).args(arguments).exec());
    say(format_args!("gtstore: cannot run '{}': {error}", escaped(program.as_bytes())));
    ExitCode::from(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 })
}

/// Waits for the supervisor's go-ahead on the pipe. It also asks the kernel to kill this process when the holder dies,
/// which ends the command even if the supervisor and the holder both die.
fn wait_for_go(holder: &OsString, go: RawFd) -> io::Result<()> {
    tree::end_with_parent(Some(Signal::KILL))?;
    let is_told = descriptors::take(go, File::options().read(true))?.read(&mut [0])? == 1;
    if is_told && *holder == *parent_id().to_string() {
        return Ok(());
    }
    Err(io::Error::other("a process of 'gtstore lock' has died"))
}
