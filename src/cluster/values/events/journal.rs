//! The events of one atomic step, until it is committed or taken back.

use super::Event;
use bytes::Bytes;
use std::cell::RefCell;

/// Keys with what has happened to them, in order. The work of a step bounds their number.
#[derive(Debug, Default)]
pub struct Journal(RefCell<Vec<(Bytes, Event)>>);

impl Journal {
    pub fn note(&self, key: &Bytes, event: Event) {
        self.0.borrow_mut().push((key.clone(), event));
    }

    /// Leaves it empty.
    pub fn take(&self) -> Vec<(Bytes, Event)> {
        self.0.take()
    }

    pub(in crate::values) fn len(&self) -> usize {
        self.0.borrow().len()
    }

    pub(in crate::values) fn truncate(&self, len: usize) {
        self.0.borrow_mut().truncate(len);
    }
}
