//! The keys that a watch has yet to read, in the order in which nodes have reported them as changed.
//!
//! A key has at most one read in flight, so that its events keep their order. If the key is reported again meanwhile,
//! it is read once more, because the first read may have been too early.

use gtstore_protocol::types::{Instant, Key, RequestId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The sequence number for the next key that is reported as changed.
    next: u64,
    /// Every key that is waiting or being read. A key that is reported again during its read keeps the sequence number
    /// of that report.
    keys: BTreeMap<Key, State>,
    /// The keys that can be read now, by the sequence number of their oldest change report that no read has covered.
    ready: BTreeMap<u64, Key>,
    failed: BTreeMap<u64, Key>,
    reading: BTreeMap<RequestId, (u64, Key)>,
    /// The sequence numbers of the keys in `reading`.
    read_numbers: BTreeSet<u64>,
    /// When the keys whose reads have failed may be read again.
    retry_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Waiting,
    Reading { again: Option<u64> },
}

impl Backlog {
    pub(super) fn len(&self) -> usize {
        self.keys.len()
    }

    /// The backlog's approximate size in bytes, assuming that all keys are as long as the first.
    pub(super) fn weight(&self) -> usize {
        self.keys.len() * self.keys.keys().next().map_or(0, |key| key.len() + 4 * size_of::<Key>())
    }

    pub(super) fn reads(&self) -> usize {
        self.reading.len()
    }

    pub(super) fn next_number(&self) -> u64 {
        self.next
    }

    /// Whether every key that was reported as changed with a lower sequence number has been read.
    pub(super) fn is_done_below(&self, number: u64) -> bool {
        let firsts = [self.ready.keys().next(), self.failed.keys().next(), self.read_numbers.first()];
        firsts.into_iter().flatten().all(|&first| first >= number)
    }

    pub(super) fn is_reading(&self, key: &[u8]) -> bool {
        matches!(self.keys.get(key), Some(State::Reading { .. }))
    }

    pub(super) fn name(&mut self, key: &[u8]) {
        match self.keys.get_mut(key) {
            Some(State::Waiting | State::Reading { again: Some(_) }) => return,
            Some(State::Reading { again }) => *again = Some(self.next),
            None => {
                let key = Key::copy_from_slice(key);
                self.keys.insert(key.clone(), State::Waiting);
                self.ready.insert(self.next, key);
            }
        }
        self.next += 1;
    }

    pub(super) fn has_ready(&mut self, now: Instant) -> bool {
        if self.retry_at.take_if(|at| *at <= now).is_some() {
            self.ready.append(&mut self.failed);
        }
        !self.ready.is_empty()
    }

    /// Takes the next key to read, and records that `request` reads it.
    pub(super) fn begin(&mut self, request: RequestId) -> Option<Key> {
        let (number, key) = self.ready.pop_first()?;
        self.keys.insert(key.clone(), State::Reading { again: None });
        self.read_numbers.insert(number);
        self.reading.insert(request, (number, key.clone()));
        Some(key)
    }

    pub(super) fn key_of(&self, request: RequestId) -> Option<&Key> {
        self.reading.get(&request).map(|(_, key)| key)
    }

    /// Ends a successful read. The key is queued again if it was reported as changed during the read.
    pub(super) fn finish(&mut self, request: RequestId) {
        let Some((_, key)) = self.end_read(request) else { return };
        if let Some(State::Reading { again: Some(number) }) = self.keys.remove(&key) {
            self.keys.insert(key.clone(), State::Waiting);
            self.ready.insert(number, key);
        }
    }

    /// Queues a read's key again, to be read at once, or not before `at` if that is given.
    pub(super) fn repeat(&mut self, request: RequestId, at: Option<Instant>) {
        let Some((number, key)) = self.end_read(request) else { return };
        self.keys.insert(key.clone(), State::Waiting);
        if at.is_some() { &mut self.failed } else { &mut self.ready }.insert(number, key);
        self.retry_at = self.retry_at.or(at);
    }

    fn end_read(&mut self, request: RequestId) -> Option<(u64, Key)> {
        self.reading.remove(&request).inspect(|(number, _)| _ = self.read_numbers.remove(number))
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.retry_at
    }
}
