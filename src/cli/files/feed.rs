//! Reads a file on a separate thread, so that an import can process replies while it waits for input.
//!
//! The thread queues what it finds, and waits while the queue is full. The import takes the whole queue at a time.

use super::read::{Listener, Origin, read};
use super::record::{Found, Notes, Record};
use crate::limits::IMPORT_QUEUE_BYTES;
use crate::options::Choices;
use std::collections::{BTreeSet, VecDeque};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// What the reading thread reports about a file. The events come in the order of the variants.
pub(super) enum Event {
    /// The file's format has been detected, and this text describes it.
    Recognised(String),
    /// The file was checked to its end, and has keys in these databases of Redis.
    Checked(BTreeSet<u64>),
    Found(Found),
    /// The notes about the file, or why the rest of it cannot be read.
    Ended(io::Result<Notes>),
}

/// A non-blocking source of events. Dropping it ends the thread at its next record.
pub(super) struct Feed {
    shared: Arc<Shared>,
    taken: VecDeque<Event>,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    emptied: Condvar,
}

#[derive(Default)]
struct Queue {
    events: VecDeque<Event>,
    bytes: usize,
    /// The import found the queue empty, and must be woken.
    is_awaited: bool,
    is_closed: bool,
}

/// The thread's end of the queue.
struct Sender<F> {
    shared: Arc<Shared>,
    wake: F,
}

impl Feed {
    /// Starts to read. `wake` is called when there is an event after [`next_event`](Self::next_event) had none.
    pub(super) fn start(
        origin: Origin,
        name: String,
        choices: Choices,
        wake: impl Fn() + Send + 'static,
    ) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let mut sender = Sender { shared: Arc::clone(&shared), wake };
        std::thread::Builder::new().name("records".to_owned()).spawn(move || {
            let ended = read(origin, &name, &choices, &mut sender);
            // This fails only if the command has ended.
            let _ = sender.send(Event::Ended(ended), 0);
        })?;
        Ok(Self { shared, taken: VecDeque::new() })
    }

    /// Returns the next event without waiting; `None` if none is queued yet.
    pub(super) fn next_event(&mut self) -> Option<Event> {
        if self.taken.is_empty() {
            let mut queue = self.shared.lock();
            std::mem::swap(&mut queue.events, &mut self.taken);
            queue.is_awaited = self.taken.is_empty();
            if std::mem::take(&mut queue.bytes) >= IMPORT_QUEUE_BYTES {
                self.shared.emptied.notify_one();
            }
        }
        self.taken.pop_front()
    }
}

impl Drop for Feed {
    fn drop(&mut self) {
        self.shared.lock().is_closed = true;
        self.shared.emptied.notify_one();
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    fn check_open(&self) -> io::Result<()> {
        if self.is_closed { Err(ErrorKind::BrokenPipe.into()) } else { Ok(()) }
    }
}

impl<F: Fn()> Sender<F> {
    fn send(&self, event: Event, bytes: usize) -> io::Result<()> {
        let is_full = |queue: &mut Queue| queue.bytes >= IMPORT_QUEUE_BYTES && !queue.is_closed;
        let waited = self.shared.emptied.wait_while(self.shared.lock(), is_full);
        let mut queue = waited.unwrap_or_else(PoisonError::into_inner);
        queue.check_open()?;
        queue.events.push_back(event);
        queue.bytes += bytes + size_of::<Event>();
        if std::mem::take(&mut queue.is_awaited) {
            drop(queue);
            (self.wake)();
        }
        Ok(())
    }
}

impl<F: Fn()> Listener for Sender<F> {
    fn recognised(&mut self, description: String) -> io::Result<()> {
        self.send(Event::Recognised(description), 0)
    }

    fn checking(&mut self) -> io::Result<()> {
        self.shared.lock().check_open()
    }

    fn checked(&mut self, databases: BTreeSet<u64>) -> io::Result<()> {
        self.send(Event::Checked(databases), 0)
    }

    fn found(&mut self, found: Found) -> io::Result<()> {
        let bytes = found.parsed.as_ref().map_or_else(String::len, Record::weight);
        self.send(Event::Found(found), bytes)
    }
}
