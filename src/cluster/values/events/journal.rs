//! Collects the keyspace events of commands that run atomically, until their changes are committed or undone.

use super::Event;
use bytes::Bytes;
use gtstore_protocol::wire::peer::Point;
use std::cell::{Cell, RefCell};

/// The keyspace events so far, in order. The cap on the commands' work bounds their number.
#[derive(Debug, Default)]
pub struct Journal {
    events: RefCell<Vec<KeyEvent>>,
    /// How far the batch has got.
    point: Cell<Point>,
}

/// An event with its key, and the point of its batch at which it has occurred.
#[derive(Debug)]
pub struct KeyEvent {
    pub key: Bytes,
    pub event: Event,
    pub point: Point,
}

impl Journal {
    pub fn note(&self, key: &Bytes, event: Event) {
        self.events.borrow_mut().push(KeyEvent { key: key.clone(), event, point: self.point.get() });
    }

    /// Returns the events, and leaves the journal empty.
    pub fn take(&self) -> Vec<KeyEvent> {
        self.events.take()
    }

    pub(crate) fn go_to(&self, point: Point) {
        self.point.set(point);
    }

    pub(crate) fn end_step(&self) {
        self.point.update(|point| Point { step: point.step + 1, ..point });
    }

    pub(crate) fn len(&self) -> usize {
        self.events.borrow().len()
    }

    pub(crate) fn truncate(&self, len: usize) {
        self.events.borrow_mut().truncate(len);
    }
}
