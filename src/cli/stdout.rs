//! Standard output, and what follows when it cannot be written.
//!
//! The output of `get` or `export -` is the command's result, so the command fails without it. The output of `put` or
//! `cluster apply` only reports what was done: the command goes on, and its exit code says whether the change was made.

use gtstore_server::console::{self, say};
use std::io::{self, ErrorKind, Write};
use std::sync::Once;

/// Bytes that are collected for one write.
const BUFFER_BYTES: usize = 32 << 10;

/// Buffered standard output, whose errors name it. Unlike `BufWriter` it drops the bytes that it could not write, so
/// that one command of a script does not fail for the output of another.
#[derive(Debug, Default)]
pub(crate) struct Stdout {
    buffer: Vec<u8>,
}

impl Write for Stdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= BUFFER_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        let written = console::write_all(io::stdout(), &self.buffer);
        self.buffer.clear();
        written
            .map_err(|error| io::Error::new(error.kind(), format!("cannot write standard output: {error}")))
    }
}

/// A writer for messages, which never fails. The first write error is reported on standard error, unless it is a broken
/// pipe.
pub(crate) struct Messages<'a>(pub(crate) &'a mut dyn Write);

impl Write for Messages<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write_all(bytes).unwrap_or_else(|error| tell_loss(&error));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush().unwrap_or_else(|error| tell_loss(&error));
        Ok(())
    }
}

fn tell_loss(error: &io::Error) {
    static TOLD: Once = Once::new();
    if error.kind() != ErrorKind::BrokenPipe {
        TOLD.call_once(|| say(format_args!("gtstore: {error}; the command is not affected")));
    }
}
