//! Tells whether a segment's records are dying fast, so that copying them now would be in vain.
//!
//! The records of forgotten keys can be dropped only from the oldest segment. If keys are short-lived, that segment
//! also holds the next ones to go.

use gtstore_protocol::types::Instant;

/// Each time a segment has lost this share of a segment's size, it counts as shrinking for [`PATIENCE_MS`].
const SHRINK_SHARE: u64 = 64;
/// A few rounds of reaping.
const PATIENCE_MS: u64 = 3000;

#[derive(Clone, Debug, Default)]
pub(super) struct Shrinking {
    /// The live bytes from which the next loss is counted.
    live: u64,
    until: Instant,
}

impl Shrinking {
    /// Takes a look at the segment's live bytes.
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
