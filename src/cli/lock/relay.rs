//! Decides which signals the supervisor passes on. It has no clock and sends nothing.
//!
//! The kernel does not tell whether a signal was sent to one process, to its group, or to each process of a service.
//! In the last two cases the command has got it too, and so has the witness. So a signal is held for a moment, and
//! dropped if the witness has it by then.

use signal_hook::consts::{SIGCONT, SIGTSTP, SIGTTIN, SIGTTOU};
use std::time::{Duration, Instant};

/// How long a signal is held before it is forwarded. It is the longest expected delay, even on a busy machine, until
/// the witness process shows that the command has received the signal directly.
pub(super) const HOLD: Duration = Duration::from_millis(100);
const STOPPING: [i32; 3] = [SIGTSTP, SIGTTIN, SIGTTOU];

/// A signal that the supervisor has got.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Caught {
    pub(super) signal: i32,
    /// Whether the kernel sent it, as it does for a terminal.
    pub(super) is_from_kernel: bool,
}

/// The signals that are not yet known to need passing on, each with the deadline for deciding.
#[derive(Default)]
pub(super) struct Relay {
    held: Vec<(Caught, Instant)>,
    /// Signals that the witness has received first, each with the time until which the supervisor's copy is dropped.
    expected: Vec<(i32, Instant)>,
}

impl Relay {
    pub(super) fn catch(&mut self, caught: Caught, now: Instant) {
        // As in the kernel, stopping and continuing cancel each other.
        self.held.retain(|(earlier, _)| match caught.signal {
            SIGCONT => !STOPPING.contains(&earlier.signal),
            signal => !(STOPPING.contains(&signal) && earlier.signal == SIGCONT),
        });
        match self.expected.iter().position(|&(signal, until)| signal == caught.signal && now <= until) {
            Some(at) => drop(self.expected.remove(at)),
            None => self.held.push((caught, now + HOLD)),
        }
    }

    /// Records that the witness process, and so the command itself, has received a signal once or several times.
    pub(super) fn witness(&mut self, signal: i32, now: Instant) {
        self.expected.retain(|&(_, until)| now <= until);
        if self.holds(signal) {
            self.held.retain(|(caught, _)| caught.signal != signal);
        } else {
            self.expected.push((signal, now + HOLD));
        }
    }

    /// Removes and returns, in order of arrival, the signals to forward: their wait is over, and the command has not
    /// received them directly.
    pub(super) fn take_due(&mut self, now: Instant) -> Vec<Caught> {
        self.held.extract_if(.., |(_, until)| *until <= now).map(|(caught, _)| caught).collect()
    }

    pub(super) fn holds(&self, signal: i32) -> bool {
        self.held.iter().any(|(caught, _)| caught.signal == signal)
    }

    /// When the next signal is due.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.held.first().map(|(_, until)| *until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use signal_hook::consts::{SIGHUP, SIGTERM};

    /// Returns the signals that the relay forwards. An event is a time in milliseconds and a signal number. A positive
    /// number is a signal that the supervisor caught. A negative one is a signal that the supervised command received
    /// directly.
    fn passed_on(events: &[(u64, i32)]) -> Vec<i32> {
        let (mut relay, start, mut passed) = (Relay::default(), Instant::now(), Vec::new());
        for &(ms, signal) in events {
            let now = start + Duration::from_millis(ms);
            passed.extend(relay.take_due(now));
            match signal {
                ..0 => relay.witness(-signal, now),
                _ => relay.catch(Caught { signal, is_from_kernel: false }, now),
            }
        }
        passed.extend(relay.take_due(start + Duration::from_secs(60)));
        passed.iter().map(|caught| caught.signal).collect()
    }

    #[test]
    fn a_signal_is_passed_on_unless_the_witness_has_it_too() {
        assert_eq!(passed_on(&[(0, SIGHUP), (1, SIGTERM), (2, SIGHUP)]), [SIGHUP, SIGTERM, SIGHUP]);
        assert_eq!(passed_on(&[(0, SIGTERM), (0, SIGHUP), (50, -SIGTERM)]), [SIGHUP]);
        assert_eq!(passed_on(&[(0, -SIGTERM), (50, SIGTERM)]), [0; 0]);
        // `timeout` sends to its child, and then to the group.
        assert_eq!(passed_on(&[(0, SIGTERM), (1, SIGTERM), (1, -SIGTERM)]), [0; 0]);
    }

    #[test]
    fn what_the_witness_had_hides_no_later_signal() {
        assert_eq!(passed_on(&[(0, SIGTERM), (0, -SIGTERM), (1, SIGTERM)]), [SIGTERM]);
        assert_eq!(passed_on(&[(0, -SIGTERM), (500, SIGTERM)]), [SIGTERM]);
    }

    #[test]
    fn a_held_stop_does_not_overtake_the_continue() {
        assert_eq!(passed_on(&[(0, SIGTSTP), (1, SIGCONT), (1, -SIGCONT)]), [0; 0]);
        assert_eq!(passed_on(&[(0, SIGCONT), (1, SIGTSTP), (1, -SIGTSTP)]), [0; 0]);
    }
}
