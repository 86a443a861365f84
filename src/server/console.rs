//! Standard error and standard output, for every program.
//!
//! A message that cannot be written is dropped: it must never change what a program does, nor its exit code. So no
//! program uses `eprintln!`, which panics then. A server's event loop does not call this module, because a write to a
//! full pipe blocks; it logs.

use std::fmt::Display;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::time::Duration;

/// The start of the error message of a server that cannot bind a port.
pub(crate) const CANNOT_LISTEN: &str = "cannot listen";
/// A part of the error message of a server whose data directory is locked.
pub(crate) const IN_USE: &str = "in use by another process";
/// Pause before a full non-blocking pipe is tried again.
const RETRY_AFTER: Duration = Duration::from_millis(5);

/// Whether the last output of a server that failed to start says that its port or data directory was in use. The exit
/// code does not distinguish these cases from other failures.
#[must_use]
pub fn says_taken(lines: &str) -> bool {
    lines.contains(CANNOT_LISTEN) || lines.contains(IN_USE)
}

/// Prints a line on standard error.
pub fn say(line: impl Display) {
    show(format_args!("{line}\n"));
}

/// Prints text on standard error, without a line end. It takes one write, so that processes that share a pipe do not
/// mix their lines.
pub fn show(text: impl Display) {
    let _ = io::stderr().write_all(text.to_string().as_bytes());
}

/// Writes all of `bytes`, unbuffered. Waits for a full pipe even if the parent process has made it non-blocking.
///
/// # Errors
/// The reader has gone, or the disk is full.
pub fn write_all(target: impl AsFd, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match rustix::io::write(&target, bytes).map_err(io::Error::from) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => bytes = bytes.get(written..).unwrap_or_default(),
            Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::sleep(RETRY_AFTER),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    #[test]
    fn a_target_that_does_not_block_still_gets_every_byte() {
        let (target, mut source) = UnixStream::pair().unwrap();
        target.set_nonblocking(true).unwrap();
        let reader = std::thread::spawn(move || source.read_to_end(&mut Vec::new()).unwrap());
        write_all(target, &vec![7; 2 << 20]).unwrap();
        assert_eq!(reader.join().unwrap(), 2 << 20);
    }
}
