//! Notices a peer that is too far away to be served, from the round trips of the questions for its clock.

use crate::limits::{PEER_SILENT_MS, ROUND_TRIP_MS_MAX};

/// Slow round trips in a row that make a peer far. One or two may be a busy moment.
const SLOW_TRIPS_MIN: u8 = 3;

/// The latest run of slow round trips to one peer.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Distance {
    trips: u8,
    last_ms: u32,
}

impl Distance {
    /// Records a round trip. One that is long enough to count as silence tells of an outage, not of a distance.
    pub(super) fn note(&mut self, took_ms: u32) {
        let is_slow = (ROUND_TRIP_MS_MAX + 1..=PEER_SILENT_MS).contains(&u64::from(took_ms));
        *self = Self { trips: if is_slow { self.trips.saturating_add(1) } else { 0 }, last_ms: took_ms };
    }

    /// The round trip in milliseconds, if the peer is too far away.
    pub(super) fn too_far_ms(self) -> Option<u32> {
        (self.trips >= SLOW_TRIPS_MIN).then_some(self.last_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_is_far_while_every_round_trip_is_slow_and_not_after_a_pause() {
        let after = |trips: &[u32]| {
            let mut distance = Distance::default();
            trips.iter().for_each(|&took_ms| distance.note(took_ms));
            distance.too_far_ms()
        };
        assert_eq!(after(&[410, 450, 420]), Some(420));
        for near in [&[300, 300, 300][..], &[410, 450], &[410, 450, 420, 5], &[2400, 1400, 400]] {
            assert_eq!(after(near), None, "{near:?}");
        }
    }
}
