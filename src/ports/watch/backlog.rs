//! The keys that a watch has yet to read, in the order of their names.
//!
//! A key has one read in flight, so that its events keep their order. If it is named meanwhile it is read once more,
//! because the first read may have been too early.

use gtstore_protocol::types::{Instant, Key, RequestId};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// The number of the next name.
    next: u64,
    /// Every key, with the number of a name that has come during its read.
    keys: BTreeMap<Key, State>,
    /// The keys by the numbers of their oldest names that no read has served.
    ready: BTreeMap<u64, Key>,
    failed: BTreeMap<u64, Key>,
    reading: BTreeMap<RequestId, (u64, Key)>,
    /// The numbers in `reading`.
    read_numbers: BTreeSet<u64>,
    /// When the failed keys are ready again.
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

    /// About the bytes that it takes, if its keys are as long as the first.
    pub(super) fn weight(&self) -> usize {
        self.keys.len() * self.keys.keys().next().map_or(0, |key| key.len() + 4 * size_of::<Key>())
    }

    pub(super) fn reads(&self) -> usize {
        self.reading.len()
    }

    pub(super) fn next_number(&self) -> u64 {
        self.next
    }

    /// Whether every name below this number has been served.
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

    /// The next key to read, under this request.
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

    /// A read has served its key.
    pub(super) fn finish(&mut self, request: RequestId) {
        let Some((_, key)) = self.end_read(request) else { return };
        if let Some(State::Reading { again: Some(number) }) = self.keys.remove(&key) {
            self.keys.insert(key.clone(), State::Waiting);
            self.ready.insert(number, key);
        }
    }

    /// A read is to be repeated: at once, or not before a time.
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
