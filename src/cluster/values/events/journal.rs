//! Collects the keyspace events of commands that run atomically, until their changes are committed or undone.

use super::Event;
use bytes::Bytes;
use std::cell::RefCell;

/// The keyspace events so far, each with its key, in order. The cap on the commands' work bounds their number.
#[derive(Debug, Default)]
pub struct Journal(RefCell<Vec<(Bytes, Event)>>);

impl Journal {
    pub fn note(&self, key: &Bytes, event: Event) {
        self.0.borrow_mut().push((key.clone(), event));
    }

    /// Returns the events, and leaves the journal empty.
    pub fn take(&self) -> Vec<(Bytes, Event)> {
        self.0.take()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    pub(crate) fn truncate(&self, len: usize) {
        self.0.borrow_mut().truncate(len);
    }
}
