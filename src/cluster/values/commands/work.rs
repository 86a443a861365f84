//! The work that commands have done on one view. They all run in one turn of the loop, so it is bounded.
//!
//! It is counted in steps of about a nanosecond and never measured, so that every node finds the same.

use crate::limits::REDIS_STEPS_MAX;
use crate::values::reply::Reply;
use std::cell::Cell;

/// Steps to compare one entry with an argument. One byte takes one step.
pub(super) const SCANNED_ENTRY: usize = 8;
/// Steps to take one entry from a page, and to answer with it.
pub(super) const READ_ENTRY: usize = 200;
/// Steps to put one entry into an ordered map, or to sort it.
pub(super) const SORTED_ENTRY: usize = 150;

/// The error for a command that would change more pages than one frame holds.
pub(in crate::values) const TOO_MANY_PAGES: Reply =
    Reply::fixed_error("ERR too large a change for one atomic step; add or remove fewer elements at a time");

/// The error for an element that no page can hold.
pub(in crate::values) const ELEMENT_TOO_LARGE: Reply = Reply::fixed_error(
    "ERR an element of a collection or a stream may have at most 1 MiB; keep it in a string",
);

/// The error for a command that would pass the cap.
pub(in crate::values) const TOO_MUCH_WORK: Reply = Reply::fixed_error(
    "ERR too much work for one atomic step; name fewer or smaller keys, or split the transaction",
);

/// Whether a command was refused for a cap that it shares with the commands before it.
pub(in crate::values) fn is_over_budget(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(_)) && [TOO_MUCH_WORK, TOO_MANY_PAGES].contains(reply)
}

/// A count of steps.
#[derive(Debug)]
pub struct Work {
    steps: Cell<usize>,
    steps_max: Cell<usize>,
}

impl Default for Work {
    fn default() -> Self {
        Self { steps: Cell::new(0), steps_max: Cell::new(REDIS_STEPS_MAX) }
    }
}

impl Work {
    /// Lowers the cap to the share of one of a transaction's keys.
    pub(in crate::values) fn share_among(&self, keys: usize) {
        self.steps_max.set(REDIS_STEPS_MAX / keys.max(1));
    }

    /// The steps so far.
    #[must_use]
    pub fn steps(&self) -> usize {
        self.steps.get()
    }

    /// Counts work that a value's size bounds. It may pass the cap, and then the next command is refused.
    pub(in crate::values) fn charge(&self, steps: usize) {
        self.steps.set(self.steps().saturating_add(steps));
    }

    /// Counts work that is yet to be done, unless it would pass the cap.
    pub(in crate::values) fn reserve(&self, steps: usize) -> Result<(), Reply> {
        if self.steps().saturating_add(steps) > self.steps_max.get() {
            return Err(TOO_MUCH_WORK);
        }
        self.charge(steps);
        Ok(())
    }
}
