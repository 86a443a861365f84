//! Call time, the clock for deadlines: monotonic time minus the time for which the client was paused.
//!
//! The client is paused while its process is stopped (Ctrl-Z, a suspended machine) or its caller does other
//! work. Replies then wait unread, which is not the servers' fault, so each call keeps the time it had left
//! when the client was last due. Requests carry true monotonic time, because servers compare it between
//! requests.

use crate::types::Instant;

/// A client that runs more than this many microseconds after its deadline was paused. An event loop is normally
/// a few milliseconds late, and tens of milliseconds under load.
const OVERSLEPT_US: u64 = 100_000;

/// Converts between true monotonic time and call time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CallTime {
    /// When the client last ran, on the real monotonic clock, which includes pauses.
    seen: Instant,
    /// The total length of all pauses, in microseconds.
    stood_still_us: u64,
}

impl CallTime {
    /// Records that the client runs at `now`, on the real monotonic clock. If that is long after its timer `due`, the
    /// delay counts as a pause. `due` and the result are in call time, which is real time minus all pauses.
    pub(crate) fn look(&mut self, now: Instant, due: Option<Instant>) -> Instant {
        let late_us = due.map_or(0, |due| now.micros_since(self.to_true(due).max(self.seen)));
        if late_us > OVERSLEPT_US {
            self.stood_still_us += late_us;
        }
        self.seen = now;
        Instant(now.0.saturating_sub(self.stood_still_us))
    }

    /// Converts call time, which leaves out the client's pauses, to real monotonic time.
    pub(crate) fn to_true(self, at: Instant) -> Instant {
        at.after_us(self.stood_still_us)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_passes_after_the_client_was_due_does_not_count() {
        let at = |ms| Instant(0).after_ms(ms);
        let mut time = CallTime::default();
        assert_eq!(time.look(at(1000), None), at(1000), "an idle client is not due");
        assert_eq!(time.look(at(1550), Some(at(1500))), at(1550), "a loop is a little late at times");
        assert_eq!(time.look(at(6000), Some(at(2000))), at(2000));
        assert_eq!(time.to_true(at(2500)), at(6500));
        assert_eq!(time.look(at(6300), Some(at(2500))), at(2300));
        assert_eq!(
            time.look(at(9300), Some(at(2200))),
            at(2300),
            "it was overdue when it was last looked at"
        );
    }
}
