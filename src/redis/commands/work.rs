//! The work that commands have done on one view. They all run in one turn of the loop, so it is bounded.
//!
//! It is counted in steps of about a nanosecond and never measured, so that every node finds the same.

use crate::limits::REDIS_STEPS_MAX;
use crate::redis::reply::Reply;
use std::cell::Cell;

/// Steps to compare one entry with an argument. One byte takes one step.
pub(super) const SCANNED_ENTRY: usize = 8;
/// Steps to put one entry into an ordered map, or to sort it.
pub(super) const SORTED_ENTRY: usize = 150;

/// A count of steps.
#[derive(Debug, Default)]
pub struct Work(Cell<usize>);

impl Work {
    /// The steps so far.
    #[must_use]
    pub fn steps(&self) -> usize {
        self.0.get()
    }

    /// Counts work that a value's size bounds. It may pass the cap, and then the next command is refused.
    pub(in crate::redis) fn charge(&self, steps: usize) {
        self.0.set(self.steps().saturating_add(steps));
    }

    /// Counts work that is yet to be done, unless it would pass the cap.
    pub(in crate::redis) fn reserve(&self, steps: usize) -> Result<(), Reply> {
        if self.steps().saturating_add(steps) > REDIS_STEPS_MAX {
            return Err(Reply::fixed_error(
                "ERR too much work for one atomic step; name fewer or smaller keys, or split the transaction",
            ));
        }
        self.charge(steps);
        Ok(())
    }
}
