//! The latency, message loss and clock skew that a seed draws. Discrete faults are in `weather`.

use gtstore_engine::testing::Rng;

/// Background conditions of the network, disks and clocks.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Climate {
    /// Range of one-way latency, in microseconds.
    pub(super) latency_us: (u64, u64),
    /// Messages in a thousand that take twenty times as long.
    pub(super) slow_per_mille: u64,
    /// Messages in a thousand that are lost.
    pub(super) loss_per_mille: u64,
    /// Messages in a thousand that arrive twice.
    pub(super) double_per_mille: u64,
    /// Whether messages of one connection arrive in order.
    pub(super) ordered: bool,
    /// Range of sync latency, in microseconds.
    pub(super) sync_us: (u64, u64),
    /// The longest that one turn of an event loop takes, in microseconds.
    pub(super) turn_us_max: u64,
    /// Disk requests in a thousand that are interrupted by a power loss.
    pub(super) crash_per_mille: u64,
    /// The largest error of a wall clock, in milliseconds.
    pub(super) clock_skew_ms: u64,
}

impl Climate {
    /// Fair conditions: no message is lost, duplicated or reordered, and latencies are low.
    pub(super) const FAIR: Climate = Climate {
        latency_us: (50, 400),
        slow_per_mille: 0,
        loss_per_mille: 0,
        double_per_mille: 0,
        ordered: true,
        sync_us: (200, 2000),
        turn_us_max: 100,
        crash_per_mille: 0,
        clock_skew_ms: 5,
    };

    /// Draws random conditions.
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let low = rng.range(20, 300);
        let some = |rng: &mut Rng, most: u64| if rng.once_in(2) { rng.below(most) } else { 0 };
        Self {
            latency_us: (low, low + rng.range(50, 5000)),
            slow_per_mille: some(rng, 40),
            loss_per_mille: some(rng, 30),
            double_per_mille: some(rng, 60),
            ordered: rng.once_in(2),
            sync_us: (100, rng.range(1000, 30_000)),
            turn_us_max: rng.range(0, 500),
            crash_per_mille: if rng.once_in(3) { rng.below(20) } else { 0 },
            clock_skew_ms: rng.below(400),
        }
    }
}
