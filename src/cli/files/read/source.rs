//! The decompressed bytes of a file or pipe. A thread reads them, so that the wait for the first ones can time out.

use crate::files::compression::{Codec, unpack};
use crate::files::formats::input::Chunks;
use crate::limits::{IMPORT_HEAD_BYTES, IMPORT_HEAD_WAIT_MS, IMPORT_LINE_BYTES_MAX};
use crate::spool::Spool;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};

/// Bytes read at once.
const CHUNK_BYTES: usize = 64 << 10;

/// Where an import's bytes come from.
pub(crate) enum Origin {
    /// A regular file, and a counter of the bytes read since it was last opened.
    File(File, Arc<AtomicU64>),
    /// A pipe or other input that can be read only once.
    Stream(Box<dyn Read + Send>),
}

/// An open file or pipe whose first bytes are buffered, and whose rest a thread reads.
pub(super) struct Source {
    /// The first bytes of the input, from which the format is detected.
    pub(super) head: Vec<u8>,
    pub(super) compression: Option<Codec>,
    /// The bytes after `head`; `None` if there are none.
    rest: Option<Receiver<io::Result<Vec<u8>>>>,
    /// True for a pipe or terminal, whose writer may pause for a long time.
    is_stream: bool,
    has_line: bool,
}

impl Origin {
    pub(super) fn is_file(&self) -> bool {
        matches!(self, Origin::File(..))
    }

    /// Starts reading. A file is rewound, so the previous `Source` for it must have been read to the end.
    pub(super) fn open(&mut self) -> io::Result<Source> {
        let (input, compression) = match self {
            Origin::File(file, position) => {
                file.rewind()?;
                position.store(0, Ordering::Relaxed);
                unpack(Counted(file.try_clone()?, Arc::clone(position)))?
            }
            Origin::Stream(stream) => unpack(std::mem::replace(stream, Box::new(io::empty())))?,
        };
        let (sender, rest) = sync_channel(1);
        std::thread::Builder::new()
            .name("input".to_owned())
            .spawn(move || pump(input, compression, &sender))?;
        Ok(Source {
            head: Vec::new(),
            compression,
            rest: Some(rest),
            is_stream: !self.is_file(),
            has_line: false,
        })
    }
}

impl Source {
    /// Adds to the head until it is full, the input ends, or `IMPORT_HEAD_WAIT_MS` have passed for a stream
    /// that has sent a line.
    pub(super) fn read_head(&mut self) -> io::Result<()> {
        let mut deadline: Option<Instant> = None;
        while self.may_grow()
            && let Some(rest) = &self.rest
        {
            let chunk = match deadline.filter(|_| self.is_stream && self.has_line) {
                Some(deadline) => rest.recv_timeout(deadline.saturating_duration_since(Instant::now())),
                None => rest.recv().map_err(RecvTimeoutError::from),
            };
            match chunk {
                Ok(chunk) => {
                    let chunk = chunk?;
                    self.has_line |= chunk.iter().any(|byte| matches!(byte, b'\n' | b'\r'));
                    self.head.extend_from_slice(&chunk);
                }
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => self.rest = None,
            }
            deadline.get_or_insert_with(|| Instant::now() + Duration::from_millis(IMPORT_HEAD_WAIT_MS));
        }
        Ok(())
    }

    /// Whether the head is all of the input.
    pub(super) fn is_whole(&self) -> bool {
        self.rest.is_none()
    }

    /// Whether [`read_head`](Self::read_head) would wait for more.
    pub(super) fn may_grow(&self) -> bool {
        let enough = if self.has_line { IMPORT_HEAD_BYTES } else { IMPORT_LINE_BYTES_MAX };
        !self.is_whole() && self.head.len() <= enough
    }

    /// All bytes, the head included.
    pub(super) fn into_chunks(self) -> Chunks {
        Box::new(std::iter::once(Ok(self.head)).chain(self.rest.into_iter().flatten()))
    }

    /// Like [`into_chunks`](Self::into_chunks). Each chunk is also written to a temporary file without a name, which is
    /// returned.
    pub(super) fn into_copied_chunks(self) -> io::Result<(Chunks, Origin)> {
        let failed = |error: io::Error| {
            io::Error::other(format!("{error}. With --database or --merge-databases no copy is needed"))
        };
        let mut spool = Spool::new().map_err(failed)?;
        let file = spool.reader()?;
        let chunks = self.into_chunks().map(move |chunk| {
            let chunk = chunk?;
            spool.write_all(&chunk).map_err(failed).map(|()| chunk)
        });
        Ok((Box::new(chunks), Origin::File(file, Arc::default())))
    }
}

/// Sends the input in chunks, until it ends or fails, or the receiver is gone.
fn pump(mut input: impl Read, compression: Option<Codec>, sender: &SyncSender<io::Result<Vec<u8>>>) {
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let chunk = match (input.read(&mut buffer), compression) {
            (Ok(0), _) => return,
            (Ok(bytes), _) => Ok(buffer[..bytes].to_vec()),
            (Err(error), _) if error.kind() == ErrorKind::Interrupted => continue,
            (Err(error), Some(compression)) => Err(compression.blame(error)),
            (Err(error), None) => Err(error),
        };
        let has_failed = chunk.is_err();
        if sender.send(chunk).is_err() || has_failed {
            return;
        }
    }
}

/// A file that counts the bytes read from it.
struct Counted(File, Arc<AtomicU64>);

impl Read for Counted {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.0.read(buffer)?;
        self.1.fetch_add(bytes as u64, Ordering::Relaxed);
        Ok(bytes)
    }
}
