//! Counts the bytes of values that requests hold while they wait. A share is given back when it is dropped, so no way
//! in which a request may end can leak it.

use std::cell::Cell;
use std::rc::Rc;

/// A counter of the bytes that waiting requests hold, which is the sum of their `Share`s. It has no limit of its own:
/// the code that takes shares enforces one.
#[derive(Debug, Default)]
pub struct Pool(Rc<Cell<usize>>);

/// The bytes of a [`Pool`] that one request holds.
#[derive(Debug)]
pub struct Share {
    pool: Rc<Cell<usize>>,
    bytes: usize,
}

impl Pool {
    pub fn take(&self, bytes: usize) -> Share {
        self.0.set(self.0.get() + bytes);
        Share { pool: Rc::clone(&self.0), bytes }
    }

    /// The bytes of all shares.
    pub fn taken(&self) -> usize {
        self.0.get()
    }
}

impl Share {
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.pool.set(self.pool.get() - self.bytes);
    }
}
