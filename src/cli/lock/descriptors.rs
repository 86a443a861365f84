//! The descriptors that the processes of `lock` inherit: their own two pipes, and those that are meant for the command.

use nix::unistd::{close, dup2_stdin, dup2_stdout};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::RawFd;
use std::os::unix::fs::FileTypeExt;

/// The pipes and sockets inherited from the caller. Their other ends notice that the command has closed them only if no
/// other process keeps them open.
///
/// Files stay open, since closing one would release the caller's `fcntl` locks. So does standard error, for messages.
pub(super) struct Inherited(Vec<RawFd>);

impl Inherited {
    /// Lists the inherited descriptors. Must be called before the process opens a pipe or socket of its own, which
    /// would otherwise be listed and later closed.
    pub(super) fn list() -> Self {
        let entries = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
        let streams = entries.filter(|entry| {
            fs::metadata(entry.path())
                .is_ok_and(|found| found.file_type().is_fifo() || found.file_type().is_socket())
        });
        Self(streams.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect())
    }

    /// Closes this process's copies of the descriptors, once a child has inherited them. Errors are ignored: a copy
    /// that stays open only makes the other end of its pipe or socket see end of file later.
    pub(super) fn release(self) {
        let null = OpenOptions::new().read(true).write(true).open("/dev/null");
        for descriptor in self.0 {
            let _ = match (descriptor, &null) {
                (0, Ok(null)) => dup2_stdin(null),
                (1, Ok(null)) => dup2_stdout(null),
                (..=2, _) => Ok(()),
                (_, _) => close(descriptor),
            };
        }
    }

    /// Takes one descriptor out of the list for this process's own use, so that no child inherits it.
    pub(super) fn take(&mut self, descriptor: RawFd, options: &OpenOptions) -> io::Result<File> {
        self.0.retain(|&other| other != descriptor);
        take(descriptor, options)
    }
}

/// Opens an inherited pipe anew, and closes the descriptor, so that no further program inherits it.
pub(super) fn take(descriptor: RawFd, options: &OpenOptions) -> io::Result<File> {
    let pipe = options.open(format!("/proc/self/fd/{descriptor}"))?;
    close(descriptor)?;
    Ok(pipe)
}
