//! The reaping horizon: the wall time before which expired data may be dropped.
//!
//! A wall clock can briefly be wrong by hours, for example when a machine boots with its hardware clock in local
//! time or a time server errs. One reading must never cause data to be dropped. Wall time T is *long past* once the
//! wall clock has shown nothing earlier than T for a grace period, measured on the monotonic clock while the
//! process runs. A forward jump must last the whole period. A backward step or a restart begins the period again.
//!
//! Compaction uses the horizon to empty values, and the node to reap keys.

use gtstore_protocol::types::{Instant, Now, WallMs};
use std::collections::VecDeque;

/// Clock samples per grace period.
const STEPS: u64 = 64;
/// A longer gap between readings means that the process was paused. The excess does not count as running time.
const UNSEEN_US_MAX: u64 = 5_000_000;

/// Tracks the wall time before which expired data may safely be dropped (the reaping horizon).
#[derive(Debug, Default)]
pub(crate) struct Past {
    /// The grace period.
    after_us: u64,
    /// The observed running time of this process.
    ran_us: u64,
    looked_at: Option<Instant>,
    wall: WallMs,
    /// Samples of running time, each with a lower bound on the wall clock since then. Both ascend.
    shown: VecDeque<(u64, WallMs)>,
    /// The time before which expired data may be dropped according to most clocks of the cluster; `None` until the node
    /// has supplied one.
    pub(crate) agreed: Option<WallMs>,
}

impl Past {
    /// A horizon with a grace period of `after_ms`.
    pub(crate) fn new(after_ms: u64) -> Self {
        Self { after_us: after_ms.saturating_mul(1000), ..Self::default() }
    }

    /// Samples the clocks, once per turn. Returns whether the wall clock stepped back.
    pub(crate) fn look(&mut self, now: Now) -> bool {
        let unseen_us = self.looked_at.replace(now.mono).map_or(0, |before| now.mono.micros_since(before));
        self.ran_us += unseen_us.min(UNSEEN_US_MAX);
        let is_set_back = now.wall < std::mem::replace(&mut self.wall, now.wall);
        while self.shown.pop_back_if(|(_, wall)| *wall > now.wall).is_some() {}
        let is_step_over = |&(since, _): &(u64, WallMs)| self.ran_us - since >= self.after_us / STEPS;
        if self.shown.back().is_none_or(is_step_over) {
            self.shown.push_back((self.ran_us, now.wall));
        }
        while self.shown.get(1).is_some_and(|&(since, _)| self.is_long_ago(since)) {
            self.shown.pop_front();
        }
        is_set_back
    }

    /// The latest wall clock reading.
    pub(crate) fn wall(&self) -> WallMs {
        self.wall
    }

    /// The horizon: the latest wall time that is long past, or 0 if there is none yet.
    pub(crate) fn end(&self) -> WallMs {
        let first = self.shown.front().filter(|entry| self.is_long_ago(entry.0));
        first.map_or(WallMs(0), |entry| entry.1)
    }

    fn is_long_ago(&self, since_us: u64) -> bool {
        self.ran_us - since_us >= self.after_us
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;
    const MINUTE_MS: u64 = 60_000;
    const BOOT_MS: u64 = 1000 * HOUR_MS;

    /// Advances `minutes`, sampling every second, with the wall clock `ahead_ms` ahead.
    fn run(past: &mut Past, from_min: u64, minutes: u64, ahead_ms: u64) -> u64 {
        for second in from_min * 60..(from_min + minutes) * 60 {
            let wall = WallMs(BOOT_MS + second * 1000 + ahead_ms);
            past.look(Now { mono: Instant(second * 1_000_000), wall });
        }
        past.end().0.saturating_sub(BOOT_MS) / MINUTE_MS
    }

    #[test]
    fn a_time_is_long_past_once_the_clock_has_left_it_behind_for_that_long() {
        let mut past = Past::new(10 * MINUTE_MS);
        assert_eq!(run(&mut past, 0, 9, 0), 0, "it has begun to run only now");
        assert_eq!(past.end(), WallMs(0));
        assert!((9..=10).contains(&run(&mut past, 9, 11, 0)));
        assert!((89..=90).contains(&run(&mut past, 20, 80, 0)));
        assert!(past.shown.len() <= STEPS as usize + 2);
    }

    #[test]
    fn a_clock_that_is_ahead_for_a_while_puts_nothing_into_the_past() {
        let mut past = Past::new(10 * MINUTE_MS);
        run(&mut past, 0, 60, 0);
        for minute in (60..180).step_by(10) {
            assert!(run(&mut past, minute, 9, 5 * HOUR_MS) <= minute);
            assert!(run(&mut past, minute + 9, 1, 0) <= minute);
        }
        assert!((189..=190).contains(&run(&mut past, 180, 20, 0)));
    }

    #[test]
    fn a_clock_that_stays_ahead_is_believed_in_the_end() {
        let mut past = Past::new(10 * MINUTE_MS);
        run(&mut past, 0, 60, 0);
        assert!(run(&mut past, 60, 9, HOUR_MS) < 60);
        assert!(run(&mut past, 69, 2, HOUR_MS) >= 120);
    }

    #[test]
    fn while_a_process_is_stopped_no_time_counts() {
        let mut past = Past::new(10 * MINUTE_MS);
        let at = |minute: u64, wall_ms| Now { mono: Instant(minute * 60_000_000), wall: WallMs(wall_ms) };
        past.look(at(0, BOOT_MS));
        assert!(!past.look(at(60, BOOT_MS + HOUR_MS)));
        assert_eq!(past.end(), WallMs(0));
        assert!(past.look(at(61, BOOT_MS)));
    }
}
