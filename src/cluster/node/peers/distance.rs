//! The round trip to a peer, measured by the requests for its clock, and whether the peer is too far away to be served.

use crate::limits::{PEER_SILENT_MS, ROUND_TRIP_ALLOWED_MS_MAX};
use gtstore_protocol::limits::ROUND_TRIP_MS_MAX;

/// Slow round trips in a row that make a peer far. One or two may be a busy moment.
const SLOW_TRIPS_MIN: u8 = 3;

/// The latest round trips to one peer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Distance {
    slow_trips: u8,
    /// The last three round trips in microseconds, the newest first.
    latest_us: [u32; 3],
}

impl Distance {
    /// Records a round trip. One that is long enough to count as silence means an outage, and does not count as slow.
    pub(super) fn note(&mut self, took_us: u32) {
        let is_slow = (ROUND_TRIP_MS_MAX + 1..=PEER_SILENT_MS).contains(&u64::from(took_us / 1000));
        self.slow_trips = if is_slow { self.slow_trips.saturating_add(1) } else { 0 };
        self.latest_us = [took_us, self.latest_us[0], self.latest_us[1]];
    }

    /// Forgets all round trips but the latest, because the earlier ones may be minutes old.
    pub(super) fn forget_earlier(&mut self) {
        self.latest_us = [self.latest_us[0]; 3];
    }

    /// The round trip that timeouts allow for, in milliseconds. It is the median, which one stall does not move.
    pub(super) fn round_trip_ms(self) -> u64 {
        u64::from(self.median_us() / 1000).min(ROUND_TRIP_ALLOWED_MS_MAX)
    }

    /// The median of the last three round trips, in microseconds; 0 until the peer has been timed.
    pub(super) fn median_us(self) -> u32 {
        let [one, two, three] = self.latest_us;
        three.clamp(one.min(two), one.max(two))
    }

    /// The round trip in milliseconds, if the peer is too far away.
    pub(super) fn too_far_ms(self) -> Option<u32> {
        (self.slow_trips >= SLOW_TRIPS_MIN).then_some(self.latest_us[0] / 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_far_while_every_round_trip_is_slow_and_not_after_a_pause() {
        let after = |trips: &[u32]| {
            let mut distance = Distance::default();
            trips.iter().for_each(|&took_ms| distance.note(took_ms * 1000));
            distance.too_far_ms()
        };
        assert_eq!(after(&[410, 450, 420]), Some(420));
        for near in [&[300, 300, 300][..], &[410, 450], &[410, 450, 420, 5], &[2400, 1400, 400]] {
            assert_eq!(after(near), None, "{near:?}");
        }
    }
}
