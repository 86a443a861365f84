//! How many writes an import or a restore keeps in flight: enough to keep the nodes busy during their syncs, and so few
//! that a slow cluster answers them long before it would refuse them as overload.

use crate::limits::{WINDOW_ROUND_MS, WINDOW_WRITES};
use std::time::{Duration, Instant};

/// A number of writes that doubles while the cluster answers that many quickly, and halves when it does not.
pub(crate) struct Window {
    size: usize,
    /// The writes that have ended in this round, which began at `since`.
    ended: usize,
    since: Instant,
}

impl Window {
    pub(crate) fn new() -> Self {
        Self { size: WINDOW_WRITES.0, ended: 0, since: Instant::now() }
    }

    /// Counts a write that has ended.
    pub(crate) fn note_end(&mut self) {
        self.ended += 1;
        if self.ended >= self.size {
            *self = Self { size: next_size(self.size, self.since.elapsed()), ..Self::new() };
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.size
    }
}

/// The size after a round in which `size` writes have taken this long.
fn next_size(size: usize, took: Duration) -> usize {
    let ((least, most), (quick_ms, slow_ms)) = (WINDOW_WRITES, WINDOW_ROUND_MS);
    match took.as_millis() {
        ms if ms < quick_ms.into() => (size * 2).min(most),
        ms if ms > slow_ms.into() => (size / 2).max(least),
        _ => size,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_follows_the_rate_of_the_cluster_within_its_bounds() {
        let settled = |start, writes_per_ms: u64| {
            (0..9).fold(start, |size, _| next_size(size, Duration::from_millis(size as u64 / writes_per_ms)))
        };
        let (least, most) = WINDOW_WRITES;
        assert_eq!([settled(least, 300), settled(least, 60), settled(most, 5)], [most, 2 * least, least]);
    }
}
