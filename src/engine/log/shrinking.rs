//! Detects that a segment's records are quickly becoming garbage, so that compacting it now would be wasted work.
//!
//! The records that mark keys as removed for good can be dropped only from the oldest segment. If keys are short-lived,
//! the live records of that segment are also the next to become garbage.

use gtstore_protocol::types::Instant;

/// A segment counts as shrinking for [`PATIENCE_MS`] each time its live bytes fall by the segment size divided by this
/// number.
const SHRINK_SHARE: u64 = 64;
/// How long a segment counts as shrinking after it has lost live bytes, in milliseconds. This spans a few rounds of
/// tombstone removal.
const PATIENCE_MS: u64 = 3000;

#[derive(Clone, Debug, Default)]
pub(super) struct Shrinking {
    /// The live bytes from which the next loss is counted.
    live: u64,
    until: Instant,
}

impl Shrinking {
    /// Samples the segment's live bytes, and notes whether they have fallen enough to count as shrinking.
    pub(super) fn note(&mut self, live: u64, segment_bytes: u64, now: Instant) {
        if live + segment_bytes / SHRINK_SHARE < self.live {
            (self.live, self.until) = (live, now.after_ms(PATIENCE_MS));
        }
        self.live = self.live.max(live);
    }

    pub(super) fn goes_on(&self, now: Instant) -> bool {
        now < self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_steady_loss_counts() {
        let mut shrinking = Shrinking::default();
        let mut look = |live, second: u64| {
            shrinking.note(live, 6400, Instant(second * 1_000_000));
            shrinking.goes_on(Instant(second * 1_000_000))
        };
        assert!(!look(3000, 0) && !look(6400, 1) && !look(6340, 2));
        assert!((3..20).all(|second| look(6400 - 60 * (second - 1), second)));
        assert!(!look(5300, 22), "a trickle is not worth the wait");
    }
}
