//! Reads a file or pipe on a separate thread, so that an import can process replies while it waits for input.
//!
//! The thread wakes the import after each read. It reads the next buffer only when the last is used up, so at
//! most one buffer is taken from the pipe without being imported.

use crate::limits::IMPORT_LINE_BYTES_MAX;
use std::io::{self, ErrorKind, Read};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};

/// Bytes read at once.
const BUFFER_BYTES: usize = 64 << 10;

/// A non-blocking source of lines.
pub(crate) struct Feed {
    /// Buffers for the thread to fill, one at a time.
    empty: SyncSender<Vec<u8>>,
    /// Filled buffers; an empty one marks the end of the input.
    filled: Receiver<io::Result<Vec<u8>>>,
    state: State,
    buffer: Vec<u8>,
    /// Bytes of `buffer` already consumed.
    taken: usize,
    /// The incomplete current line.
    line: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The thread is idle.
    Idle,
    /// The thread is filling a buffer.
    Reading,
    Ended,
}

/// The result of asking for the next line.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Next {
    /// A complete line, without its line feed.
    Line(Vec<u8>),
    /// The line is incomplete. The waker fires when more input arrives.
    NotYet,
    /// The line exceeds [`IMPORT_LINE_BYTES_MAX`].
    TooLong,
    /// End of input.
    End,
}

impl Feed {
    /// Reads `input`, and calls `wake` whenever there is more of it.
    pub(crate) fn start(
        mut input: impl Read + Send + 'static,
        wake: impl Fn() + Send + 'static,
    ) -> io::Result<Self> {
        let (empty, to_fill) = sync_channel(1);
        let (tell, filled) = sync_channel(1);
        std::thread::Builder::new().name("input".to_owned()).spawn(move || {
            for buffer in to_fill {
                // The receiver is gone if the command has ended.
                let _ = tell.send(fill(&mut input, buffer));
                wake();
            }
        })?;
        let (state, buffer, line) = (State::Idle, Vec::new(), Vec::new());
        Ok(Self { empty, filled, state, buffer, taken: 0, line })
    }

    /// The next line, if it is complete. Never blocks.
    ///
    /// # Errors
    /// The input cannot be read.
    pub(crate) fn next(&mut self) -> io::Result<Next> {
        loop {
            let rest = self.buffer.get(self.taken..).unwrap_or_default();
            let end = rest.iter().position(|&byte| byte == b'\n');
            let part = &rest[..end.unwrap_or(rest.len())];
            self.line.extend_from_slice(part);
            self.taken += part.len() + usize::from(end.is_some());
            if self.line.len() > IMPORT_LINE_BYTES_MAX {
                return Ok(Next::TooLong);
            }
            if end.is_some() {
                return Ok(Next::Line(std::mem::take(&mut self.line)));
            }
            if !self.read_on()? {
                return Ok(match self.state {
                    State::Idle | State::Reading => Next::NotYet,
                    State::Ended if self.line.is_empty() => Next::End,
                    State::Ended => Next::Line(std::mem::take(&mut self.line)),
                });
            }
        }
    }

    /// Has the thread refill the exhausted buffer. Returns whether new bytes are available.
    fn read_on(&mut self) -> io::Result<bool> {
        let gone = || io::Error::other("the thread that reads it has ended");
        if self.state == State::Idle {
            self.empty.send(std::mem::take(&mut self.buffer)).map_err(|_| gone())?;
            (self.state, self.taken) = (State::Reading, 0);
        }
        if self.state == State::Reading {
            self.buffer = match self.filled.try_recv() {
                Ok(read) => read?,
                Err(TryRecvError::Empty) => return Ok(false),
                Err(TryRecvError::Disconnected) => return Err(gone()),
            };
            self.state = if self.buffer.is_empty() { State::Ended } else { State::Idle };
        }
        Ok(self.state != State::Ended)
    }
}

/// One blocking read, retried if a signal interrupts it.
fn fill(input: &mut impl Read, mut buffer: Vec<u8>) -> io::Result<Vec<u8>> {
    buffer.resize(BUFFER_BYTES, 0);
    loop {
        match input.read(&mut buffer) {
            Ok(bytes) => {
                buffer.truncate(bytes);
                return Ok(buffer);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::sync::mpsc::channel;

    /// A feed, and a channel that receives its wake-ups.
    fn feed(input: impl Read + Send + 'static) -> (Feed, Receiver<()>) {
        let (tell, woken) = channel();
        (Feed::start(input, move || tell.send(()).unwrap_or_default()).unwrap(), woken)
    }

    fn next((feed, woken): &mut (Feed, Receiver<()>)) -> Next {
        loop {
            match feed.next().unwrap() {
                Next::NotYet => woken.recv().unwrap(),
                next => return next,
            }
        }
    }

    #[test]
    fn lines_are_whole_however_they_come() {
        let long = "l".repeat(3 * BUFFER_BYTES);
        let mut feed = feed(io::Cursor::new(format!("one\n\n{long}\nlast")));
        for line in ["one", "", &long, "last"] {
            assert_eq!(next(&mut feed), Next::Line(line.into()));
        }
        assert_eq!((next(&mut feed), next(&mut feed)), (Next::End, Next::End));
    }

    #[test]
    fn a_line_that_is_not_there_yet_is_not_waited_for() {
        let (reader, mut writer) = io::pipe().unwrap();
        let mut feed = feed(reader);
        writer.write_all(b"one\ntw").unwrap();
        assert_eq!(next(&mut feed), Next::Line(b"one".to_vec()));
        assert_eq!(feed.0.next().unwrap(), Next::NotYet);
        writer.write_all(b"o\n").unwrap();
        assert_eq!(next(&mut feed), Next::Line(b"two".to_vec()));
        drop(writer);
        assert_eq!(next(&mut feed), Next::End);
    }

    #[test]
    fn a_line_without_an_end_is_not_read_to_its_end() {
        assert_eq!(next(&mut feed(io::repeat(b'a'))), Next::TooLong);
        let most = vec![b'a'; IMPORT_LINE_BYTES_MAX];
        assert_eq!(next(&mut feed(io::Cursor::new(most.clone()))), Next::Line(most));
    }
}
