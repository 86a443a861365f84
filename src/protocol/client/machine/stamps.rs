//! Stamps a client's writes: by its own clock, unless the cluster has shown that clock to be wrong.
//!
//! A node refuses a stamp that is ahead, and names the cluster's time. In an eventual keyspace it cannot refuse one
//! that is behind, which looks like that of a delayed write. So the client learns of a slow clock from the time that
//! comes with its contacts.

use crate::clock::HybridClock;
use crate::limits::{CLIENT_TIME_KEPT_MS, STAMP_SKEW_MS_MAX};
use crate::types::{Instant, Now, Stamp, WallMs};
use std::collections::BTreeMap;

/// The times that the cluster has told this client. All instants are true monotonic time.
#[derive(Debug, Default)]
pub(crate) struct Corrections {
    /// The time in each keyspace's latest refusal of a stamp.
    refused: BTreeMap<String, ToldTime>,
    /// The latest time that a server has named, if the client's clock was behind it.
    ahead: Option<ToldTime>,
}

/// A time that a server has named, carried forward by the monotonic clock.
#[derive(Debug)]
struct ToldTime {
    time: WallMs,
    heard: Instant,
    clock: HybridClock,
}

impl Corrections {
    /// Records the time that a node has sent with its refusal of a stamp.
    pub(crate) fn note_refusal(&mut self, keyspace: &str, time: WallMs, now: Now) {
        self.refused.insert(keyspace.to_owned(), ToldTime::new(time, now.mono));
        self.ahead = None;
        self.note_contact(time, now);
    }

    /// Records the time that a server has sent with the contacts. Only a later time counts, since a reply may be late.
    pub(crate) fn note_contact(&mut self, time: WallMs, now: Now) {
        let known = self.ahead.as_ref().map_or(now.wall, |told| told.at(now.mono));
        if known.0.saturating_add(STAMP_SKEW_MS_MAX) < time.0 {
            self.ahead = Some(ToldTime::new(time, now.mono));
        }
    }

    /// The stamp for a write to which the client's own clock has given the stamp `own`.
    pub(crate) fn stamp(&mut self, keyspace: &str, is_strong: bool, own: Stamp, now: Instant) -> Stamp {
        let holds = |told: &&mut ToldTime| is_strong || now < told.heard.after_ms(CLIENT_TIME_KEPT_MS);
        match (self.refused.get_mut(keyspace).filter(holds), &mut self.ahead) {
            (Some(told), _) => told.stamp(now),
            (None, Some(told)) if !is_strong => told.stamp(now).max(own),
            (None, Some(_) | None) => own,
        }
    }

    /// Whether the client's clock has been found wrong.
    pub(crate) fn any(&self) -> bool {
        !self.refused.is_empty() || self.ahead.is_some()
    }
}

impl ToldTime {
    fn new(time: WallMs, heard: Instant) -> Self {
        Self { time, heard, clock: HybridClock::default() }
    }

    fn stamp(&mut self, now: Instant) -> Stamp {
        self.clock.stamp(self.at(now), Stamp(0))
    }

    fn at(&self, now: Instant) -> WallMs {
        WallMs(self.time.0 + now.micros_since(self.heard) / 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The wall time of a stamp at `ms`, for a client whose clock showed 9000 at the start.
    fn stamped(corrections: &mut Corrections, is_strong: bool, ms: u64) -> u64 {
        corrections.stamp("", is_strong, Stamp::at(WallMs(9000 + ms)), Instant(0).after_ms(ms)).wall().0
    }

    #[test]
    fn a_slow_clock_follows_the_contacts_until_a_node_refuses_that_time() {
        let (mut corrections, start) = (Corrections::default(), Now { mono: Instant(0), wall: WallMs(9000) });
        for (told, expected) in [(2000, 9005), (9050, 9005), (70_000, 70_005), (60_000, 70_005)] {
            corrections.note_contact(WallMs(told), start);
            assert_eq!(stamped(&mut corrections, false, 5), expected);
        }
        assert_eq!(stamped(&mut corrections, true, 5), 9005, "a strong key refuses a slow clock by itself");
        corrections.note_refusal("other", WallMs(9000), start);
        assert_eq!(stamped(&mut corrections, false, 6), 9006);
    }

    #[test]
    fn corrected_stamps_rise_and_an_eventual_keyspace_tries_the_own_clock_again() {
        let mut corrections = Corrections::default();
        corrections.note_refusal("", WallMs(1000), Now { mono: Instant(0), wall: WallMs(9000) });
        let [first, second] = [(); 2].map(|()| corrections.stamp("", false, Stamp(0), Instant(0)));
        assert!(first == Stamp::at(WallMs(1000)) && first < second);
        assert_eq!(stamped(&mut corrections, true, CLIENT_TIME_KEPT_MS), 1000 + CLIENT_TIME_KEPT_MS);
        assert_eq!(stamped(&mut corrections, false, CLIENT_TIME_KEPT_MS), 9000 + CLIENT_TIME_KEPT_MS);
    }
}
