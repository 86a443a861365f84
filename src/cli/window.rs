//! How many writes an import or a restore keeps in flight: enough to keep the nodes busy during their syncs, and so few
//! that a slow cluster answers them long before it would refuse them as overload.

use crate::limits::{WINDOW_ROUND_MS, WINDOW_WRITES, WINDOW_WRITES_MIN};
use std::time::{Duration, Instant};

/// A number of writes that doubles while the cluster answers that many quickly, and halves when it does not. It
/// falls below its first size only when writes are refused for load, because a distant cluster is slow too.
pub(crate) struct Window {
    size: usize,
    /// The writes that have ended in this round, which began at `since`.
    ended: usize,
    since: Instant,
    /// The client's count of refusals for load when the round began.
    load_refusals: u64,
}

impl Window {
    pub(crate) fn new(load_refusals: u64) -> Self {
        Self { size: WINDOW_WRITES.0, ended: 0, since: Instant::now(), load_refusals }
    }

    /// Counts a write that has ended. `load_refusals` is the client's present count.
    pub(crate) fn note_end(&mut self, load_refusals: u64) {
        self.ended += 1;
        if self.ended >= self.size {
            let size = match load_refusals > self.load_refusals {
                true => (self.size / 2).max(WINDOW_WRITES_MIN),
                false => next_size(self.size, self.since.elapsed()),
            };
            *self = Self { size, ..Self::new(load_refusals) };
        }
    }

    pub(crate) fn size(&self) -> usize {
        self.size
    }
}

/// The size after a round in which `size` writes have taken this long, and none was refused.
fn next_size(size: usize, took: Duration) -> usize {
    let ((first, most), (quick_ms, slow_ms)) = (WINDOW_WRITES, WINDOW_ROUND_MS);
    match took.as_millis() {
        ms if ms < quick_ms.into() || size < first => (size * 2).min(most),
        ms if ms > slow_ms.into() => (size / 2).max(first),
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

    #[test]
    fn the_window_shrinks_while_writes_are_refused_and_recovers_however_slow_the_cluster_is() {
        let mut window = Window::new(0);
        (1..5000).for_each(|refusals| window.note_end(refusals));
        assert_eq!(window.size(), WINDOW_WRITES_MIN);
        let recovered = (0..9).fold(window.size(), |size, _| next_size(size, Duration::from_secs(1)));
        assert_eq!(recovered, WINDOW_WRITES.0);
    }
}
