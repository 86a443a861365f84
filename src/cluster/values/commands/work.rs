//! Counts the work of commands that run together. The event loop serves nothing else meanwhile, so the work is capped.
//!
//! Work is counted in steps of about a nanosecond, estimated from entries and bytes, so that every node gets the same
//! count. Scripts are the exception: a script is charged its measured CPU time, up to a cap, if that exceeds its count.

use crate::footprint::TOO_MUCH_MEMORY;
use crate::limits::REDIS_STEPS_MAX;
use crate::reply::Reply;
use std::cell::Cell;

/// The work of comparing one entry with an argument, in steps of about a nanosecond. One byte takes one step.
pub(super) const SCANNED_ENTRY: usize = 8;
/// The work of reading one entry from a page and putting it into a reply, in steps of about a nanosecond.
pub(super) const READ_ENTRY: usize = 200;
/// The work of putting one entry into an ordered map, or of sorting it, in steps of about a nanosecond.
pub(super) const SORTED_ENTRY: usize = 150;

/// The error for a command that would change more pages than one Paxos proposal holds.
pub(crate) const TOO_MANY_PAGES: Reply = Reply::fixed_error(
    "ERR too large a change for one atomic step; add or remove fewer elements at a time, or see --redis-step-bytes",
);

/// The error for an element that no page can hold.
pub(crate) const ELEMENT_TOO_LARGE: Reply = Reply::fixed_error(
    "ERR an element of a collection or a stream may have at most 16 MiB unless --max-value-bytes is higher, and 1 MiB \
     before an upgrade is finished",
);

/// The error for a command that would exceed the cap on work.
pub(crate) const TOO_MUCH_WORK: Reply = Reply::fixed_error(
    "ERR too much work for one atomic step; name fewer or smaller keys, split the transaction, or see \
     --redis-step-bytes",
);

/// The error for a write after those before it in its step have changed too many bytes of values.
pub(crate) const TOO_MUCH_WRITTEN: Reply =
    Reply::fixed_error("ERR the transaction has written too much; split it into several");

/// Whether a command was refused for a cap that it shares with the commands before it.
pub(crate) fn is_over_budget(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(_)) && [TOO_MUCH_WORK, TOO_MANY_PAGES, TOO_MUCH_MEMORY].contains(reply)
}

/// A count of work, in steps of about a nanosecond.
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
    pub(crate) fn share_among(&self, keys: usize) {
        self.steps_max.set(REDIS_STEPS_MAX / keys.max(1));
    }

    pub(crate) fn set_cap(&self, steps_max: usize) {
        self.steps_max.set(steps_max);
    }

    /// The steps so far.
    #[must_use]
    pub fn steps(&self) -> usize {
        self.steps.get()
    }

    /// The steps that are left below the cap.
    pub(crate) fn left(&self) -> usize {
        self.steps_max.get().saturating_sub(self.steps())
    }

    /// Counts work that is bounded by a value's size. The count may pass the cap, and then the next command is refused.
    pub(crate) fn charge(&self, steps: usize) {
        self.steps.set(self.steps().saturating_add(steps));
    }

    /// Counts work that is yet to be done, unless it would pass the cap.
    pub(crate) fn reserve(&self, steps: usize) -> Result<(), Reply> {
        if self.steps().saturating_add(steps) > self.steps_max.get() {
            return Err(TOO_MUCH_WORK);
        }
        self.charge(steps);
        Ok(())
    }
}
