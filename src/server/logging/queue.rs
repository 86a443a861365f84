//! A bounded queue of lines, and the thread that writes them. Adding a line never waits for the reader.

use crate::console;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// A handle of the queue. Each [`write`](Write::write) is one line.
#[derive(Clone)]
pub(super) struct Queue(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    lines: Vec<Vec<u8>>,
    /// Bytes in `lines`, and in the lines that the thread is writing.
    bytes: usize,
    /// Lines lost since the start.
    dropped: u64,
}

impl Queue {
    /// Starts the thread. Once `target` takes lines again after a loss, the thread calls `tell_dropped` with their
    /// number.
    pub(super) fn start(
        name: &str,
        target: impl AsFd + Send + 'static,
        bytes_max: usize,
        tell_dropped: impl Fn(u64) + Send + 'static,
    ) -> io::Result<Self> {
        let queue = Self(Arc::new(Shared { state: Mutex::default(), changed: Condvar::new(), bytes_max }));
        let shared = Arc::clone(&queue.0);
        std::thread::Builder::new()
            .name(name.to_owned())
            .spawn(move || shared.write(target, tell_dropped))?;
        Ok(queue)
    }

    /// Adds a line, or drops it if the queue is full.
    pub(super) fn push(&self, line: &[u8]) {
        self.push_within(line, self.0.bytes_max);
    }

    /// Adds the process's last line, even to a full queue.
    pub(super) fn push_last(&self, line: &[u8]) {
        self.push_within(line, usize::MAX);
    }

    /// Lines lost since the start.
    pub(super) fn dropped(&self) -> u64 {
        self.0.lock().dropped
    }

    /// Waits until every line is written, or the time has come.
    pub(super) fn wait_until_empty(&self, until: Instant) {
        let timeout = until.saturating_duration_since(Instant::now());
        drop(self.0.changed.wait_timeout_while(self.0.lock(), timeout, |state| state.bytes > 0));
    }

    fn push_within(&self, line: &[u8], bytes_max: usize) {
        let mut state = self.0.lock();
        if state.bytes + line.len() > bytes_max {
            state.dropped += 1;
            return;
        }
        state.bytes += line.len();
        state.lines.push(line.to_vec());
        self.0.changed.notify_all();
    }
}

impl Write for Queue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The body of the writer thread. It writes line by line, so that processes that share a pipe do not mix their
    /// lines.
    fn write(&self, target: impl AsFd, tell_dropped: impl Fn(u64)) {
        let mut told = 0;
        loop {
            let waited = self.changed.wait_while(self.lock(), |state| state.lines.is_empty());
            let lines = std::mem::take(&mut waited.unwrap_or_else(PoisonError::into_inner).lines);
            let failed = lines.iter().filter(|line| console::write_all(&target, line).is_err()).count();
            let mut state = self.lock();
            state.bytes -= lines.iter().map(Vec::len).sum::<usize>();
            state.dropped += failed as u64;
            // Report drops only when the queue is empty and writes succeed. Otherwise the report itself could be lost.
            let untold = if failed == 0 && state.lines.is_empty() { state.dropped - told } else { 0 };
            drop(state);
            self.changed.notify_all();
            if untold > 0 {
                told += untold;
                tell_dropped(untold);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};
    use std::sync::mpsc;

    #[test]
    fn what_a_full_pipe_does_not_take_is_counted_and_told_and_the_rest_stays_in_order() {
        const LINES: u64 = 20_000;
        let (source, target) = io::pipe().unwrap();
        let (tell, told) = mpsc::channel();
        let queue = Queue::start("test", target, 4096, move |lines| tell.send(lines).unwrap()).unwrap();
        (0..LINES).for_each(|number| queue.push(format!("{number:099}\n").as_bytes()));
        let dropped = queue.dropped();
        assert!(dropped > 0);
        let lines = BufReader::new(source).lines().take((LINES - dropped) as usize);
        assert!(lines.map(|line| line.unwrap().parse::<u64>().unwrap()).is_sorted_by(|a, b| a < b));
        let mut sum = 0;
        while sum < dropped {
            sum += told.recv().unwrap();
        }
        assert_eq!(sum, dropped);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_line_that_cannot_be_written_is_counted() {
        let target = std::fs::File::options().write(true).open("/dev/full").unwrap();
        let queue = Queue::start("test", target, 4096, |_| {}).unwrap();
        queue.push(b"lost\n");
        queue.wait_until_empty(Instant::now() + std::time::Duration::from_secs(30));
        assert_eq!(queue.dropped(), 1);
    }
}
