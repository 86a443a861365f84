//! Disk reads that block neither the event loop nor the log thread.
//!
//! ```text
//! Value, Gather --in the page cache--> answered by the loop itself, without blocking
//!   '-----else--> value readers ----------------> done, and the loop is woken
//! Scan, Index --> one background reader, of low priority --^
//! ```
//! Requests wait for values, so value reads never queue behind background work. A failed read
//! is an ordinary result ([`ReadFault`]); it never ends the process, because it
//! says nothing about what was written. Reads are not verified here: the caller knows the checksum.
//!
//! A read takes its memory only when it begins. `READ_TURN_BYTES_MAX`, or less under a small budget, caps the bytes of
//! values that are read for one turn of the loop, so that the node can send or count them before more arrive.

mod open_files;
#[cfg(test)]
mod tests;

use super::files::{Files, expect, forget_cached, read};
use crate::limits::{
    BACKGROUND_READS_MAX, LARGE_READ_WAIT_MS, READ_AT_ONCE_BYTES_MAX, READ_TURN_BYTES_MAX, VALUE_READS_MAX,
};
use bytes::Bytes;
use gtstore_engine::{FileName, ReadDone, ReadFault, ReadRequest, Stretch, index_file};
use gtstore_net::platform::Platform;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::memory::Budget;
use open_files::OpenFiles;
use rustix::io::Errno;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Number of threads that read values. Disks can serve several reads in parallel.
const VALUE_READERS: usize = 4;
/// The `nice` value of the background reader.
const BACKGROUND_NICE: i32 = 10;
/// Delay before retrying a read after an I/O error.
const SECOND_TRY_AFTER: Duration = Duration::from_millis(100);

/// The event loop's handle to the reader threads.
#[derive(Debug)]
pub(crate) struct Readers {
    open_files: Arc<OpenFiles>,
    values: Arc<Queue>,
    background: Arc<Queue>,
    done: Receiver<ReadDone>,
    /// Whether the file system supports non-blocking reads (`RWF_NOWAIT`).
    can_read_at_once: bool,
    /// Most bytes of values that the loop, and separately the threads, begin to read for one turn.
    turn_bytes_max: usize,
    /// The bytes that the loop has read in this turn.
    at_once_bytes: usize,
    /// Whether a thread has delivered a read in this turn.
    has_delivered: bool,
}

impl Readers {
    /// Starts the threads, which wake the loop whenever something has been read.
    pub(crate) fn start(files: &Files, waker: &Arc<mio::Waker>) -> io::Result<Self> {
        let (news, done) = mpsc::channel();
        let readers = Self {
            open_files: Arc::new(OpenFiles::new(files.share())),
            values: Arc::new(Queue::new(VALUE_READS_MAX)),
            background: Arc::new(Queue::new(BACKGROUND_READS_MAX)),
            done,
            can_read_at_once: true,
            turn_bytes_max: usize::MAX,
            at_once_bytes: 0,
            has_delivered: false,
        };
        for _ in 0..VALUE_READERS {
            readers.spawn("read", &readers.values, files, &news, waker, || {})?;
        }
        readers.spawn("scan", &readers.background, files, &news, waker, stand_back)?;
        Ok(readers)
    }

    fn spawn(
        &self,
        name: &str,
        queue: &Arc<Queue>,
        files: &Files,
        news: &Sender<ReadDone>,
        waker: &Arc<mio::Waker>,
        prepare: impl FnOnce() + Send + 'static,
    ) -> io::Result<()> {
        let (queue, news, waker) = (Arc::clone(queue), news.clone(), Arc::clone(waker));
        let (open_files, mut files) = (Arc::clone(&self.open_files), files.share());
        let run = move || {
            prepare();
            while let Some(queued) = queue.pop() {
                let done = match queued.is_stale() {
                    true => ReadDone { id: queued.request.id(), result: Err(ReadFault::Busy) },
                    false => carry_out(&open_files, &mut files, &queued.request),
                };
                // Fails only if the event loop has exited.
                let _ = news.send(done);
                if let Err(error) = waker.wake() {
                    log::error!("the loop cannot be woken: {error}");
                }
            }
        };
        std::thread::Builder::new().name(name.to_owned()).spawn(run)?;
        Ok(())
    }

    /// Submits a read. Returns the result directly on a page cache hit or a full queue.
    pub(crate) fn submit(&mut self, request: ReadRequest) -> Option<ReadDone> {
        let queue = match &request {
            ReadRequest::Value(stretch) => match self.read_at_once(std::slice::from_ref(stretch)) {
                Some(bytes) => return Some(ReadDone { id: stretch.id, result: Ok(bytes) }),
                None => &self.values,
            },
            ReadRequest::Gather(gather) => match self.read_at_once(&gather.stretches) {
                Some(bytes) => return Some(ReadDone { id: gather.id, result: Ok(bytes) }),
                None => &self.values,
            },
            ReadRequest::Scan(_) | ReadRequest::Scrub(_) | ReadRequest::Index { .. } => &self.background,
        };
        // Callers have their own caps, usually below the queue's.
        queue.push(request).map(|request| ReadDone { id: request.id(), result: Err(ReadFault::Busy) })
    }

    /// Passes each read completed since the last call to `each`.
    pub(crate) fn take_done(&mut self, mut each: impl FnMut(ReadDone)) {
        for done in self.done.try_iter() {
            self.has_delivered = true;
            each(done);
        }
    }

    /// Renews the allowance of value bytes that may be read in the event loop's next turn, scaled to the memory budget.
    /// Reader threads wait once the allowance is used up. They cannot wait forever, because each finished read wakes
    /// the event loop, which then calls this again.
    #[inline]
    pub(crate) fn end_turn(&mut self, budget: Budget) {
        let bytes_max = budget.scale(READ_TURN_BYTES_MAX).max(VALUE_BYTES_MAX);
        self.at_once_bytes = 0;
        if std::mem::take(&mut self.has_delivered) || self.turn_bytes_max != bytes_max {
            self.turn_bytes_max = bytes_max;
            self.values.renew(bytes_max);
        }
    }

    /// Closes files that are about to be removed, because an open file keeps its disk space.
    pub(crate) fn forget(&self, files: &[FileName]) {
        for file in files {
            if let FileName::Segment(segment) = file {
                self.open_files.forget(*segment);
            }
        }
    }

    /// Reads ranges into one buffer if all of them are in the page cache. Never blocks, not even to open a file.
    fn read_at_once(&mut self, stretches: &[Stretch]) -> Option<Bytes> {
        let length: usize = stretches.iter().map(|stretch| stretch.length as usize).sum();
        if !self.can_read_at_once
            || length > READ_AT_ONCE_BYTES_MAX
            || self.at_once_bytes >= self.turn_bytes_max
        {
            return None;
        }
        self.at_once_bytes += length;
        let mut bytes = vec![0; length];
        let mut rest = &mut bytes[..];
        for of_segment in stretches.chunk_by(|a, b| a.segment == b.segment) {
            let file = self.open_files.known(of_segment[0].segment)?;
            for stretch in of_segment {
                self.fill_at_once(&file, stretch.offset()?, rest.split_off_mut(..stretch.length as usize)?)?;
            }
        }
        Some(bytes.into())
    }

    /// Fills a buffer from the page cache; `None` if that lacks some of the bytes.
    fn fill_at_once(&mut self, file: &File, offset: u64, buffer: &mut [u8]) -> Option<()> {
        let length = buffer.len();
        match Platform::current().read_cached(file, offset, buffer) {
            // Leave short reads to a reader thread, which finds the cause.
            Ok(count) => (count == length).then_some(()),
            Err(error) if error.kind() == ErrorKind::Unsupported => {
                log::debug!("the file system cannot read without waiting: every read is handed over");
                self.can_read_at_once = false;
                None
            }
            Err(_) => None,
        }
    }
}

impl Drop for Readers {
    /// Does not join the threads: one that hangs in a read must not block exit.
    fn drop(&mut self) {
        self.values.close();
        self.background.close();
    }
}

/// Lowers this thread's CPU and I/O priority.
fn stand_back() {
    if let Err(error) = Platform::current().lower_thread_priority(BACKGROUND_NICE) {
        log::debug!("the background reader keeps its priority: {error}");
    }
}

fn carry_out(open_files: &OpenFiles, files: &mut Files, request: &ReadRequest) -> ReadDone {
    let read_stretch = |stretch: &Stretch| {
        stretch.read_with(|offset, length| {
            let Some(file) = open_files.open(stretch.segment)? else { return Ok(None) };
            if matches!(request, ReadRequest::Scrub(_)) {
                forget_cached(&file, offset, length as u64);
            }
            read_twice(&file, offset, length).map(Some)
        })
    };
    let result = match request {
        ReadRequest::Value(stretch) | ReadRequest::Scan(stretch) | ReadRequest::Scrub(stretch) => {
            read_stretch(stretch)
        }
        ReadRequest::Gather(gather) => {
            // Name all stretches first, so that the device can fetch them side by side. A fault shows in the reads.
            for stretch in &gather.stretches {
                if let (Ok(Some(file)), Some(offset)) = (open_files.open(stretch.segment), stretch.offset()) {
                    expect(&file, offset, stretch.length.into());
                }
            }
            gather.read_with(read_stretch)
        }
        ReadRequest::Index { segment, end, .. } => {
            index_file::build(files, *segment, *end).map(|()| Bytes::new()).map_err(ReadFault::from)
        }
    };
    ReadDone { id: request.id(), result }
}

/// Reads a range, and retries once on EIO. That error can come from a brief failover of the storage path, and not only
/// from lost data.
fn read_twice(file: &File, offset: u64, length: usize) -> io::Result<Bytes> {
    match read(file, offset, length) {
        Err(error) if Errno::from_io_error(&error) == Some(Errno::IO) => {
            std::thread::sleep(SECOND_TRY_AFTER);
            read(file, offset, length)
        }
        outcome => outcome,
    }
}

/// A bounded FIFO queue of reads.
#[derive(Debug)]
struct Queue {
    inbox: Mutex<Inbox>,
    bell: Condvar,
    max: usize,
}

#[derive(Debug)]
struct Queued {
    request: ReadRequest,
    since: Instant,
}

impl Queued {
    /// Whether this is a large value that has waited too long to be still wanted.
    fn is_stale(&self) -> bool {
        matches!(&self.request, ReadRequest::Value(stretch) if stretch.length as usize > READ_AT_ONCE_BYTES_MAX)
            && self.since.elapsed() > Duration::from_millis(LARGE_READ_WAIT_MS)
    }
}

#[derive(Debug, Default)]
struct Inbox {
    requests: VecDeque<Queued>,
    /// The bytes of values that may still begin to be read.
    room: usize,
    closed: bool,
}

impl Queue {
    fn new(max: usize) -> Self {
        Self { inbox: Mutex::new(Inbox { room: usize::MAX, ..Inbox::default() }), bell: Condvar::new(), max }
    }

    /// Locks the inbox. Poisoning is ignored, because a panic cannot leave the inbox inconsistent.
    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues a request, or gives it back if there are too many.
    fn push(&self, request: ReadRequest) -> Option<ReadRequest> {
        let mut inbox = self.inbox();
        if inbox.requests.len() >= self.max {
            return Some(request);
        }
        inbox.requests.push_back(Queued { request, since: Instant::now() });
        drop(inbox);
        self.bell.notify_one();
        None
    }

    /// Waits for the next request. Returns `None` once the queue is closed.
    fn pop(&self) -> Option<Queued> {
        let idle = |inbox: &mut Inbox| (inbox.requests.is_empty() || inbox.room == 0) && !inbox.closed;
        let mut inbox = self.bell.wait_while(self.inbox(), idle).unwrap_or_else(PoisonError::into_inner);
        let queued = if inbox.closed { None } else { inbox.requests.pop_front() }?;
        let bytes = match &queued.request {
            ReadRequest::Value(stretch) if !queued.is_stale() => stretch.length as usize,
            ReadRequest::Gather(gather) => gather.length(),
            ReadRequest::Value(_)
            | ReadRequest::Scan(_)
            | ReadRequest::Scrub(_)
            | ReadRequest::Index { .. } => 0,
        };
        inbox.room = inbox.room.saturating_sub(bytes);
        Some(queued)
    }

    fn renew(&self, room: usize) {
        if std::mem::replace(&mut self.inbox().room, room) == 0 {
            self.bell.notify_all();
        }
    }

    fn close(&self) {
        self.inbox().closed = true;
        self.bell.notify_all();
    }
}
