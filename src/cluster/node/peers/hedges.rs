//! Hedged reads: when a read asks an extra owner because one is slow (Dean and Barroso, "The Tail at Scale", 2013).
//!
//! The delay follows the fastest peer. If it followed all peers, a slow one would delay the hedges against it. A budget
//! bounds the extra load, which would otherwise be 50% just when the whole cluster is slow. This module takes the time
//! as an argument and sends no messages.

use crate::limits::{HEDGE_DELAY_US, HEDGES_KEPT_MAX, READS_PER_HEDGE};
use gtstore_protocol::types::{Instant, NodeId};
use std::collections::BTreeMap;

/// How long a computed delay is cached.
const DELAY_HOLDS_MS: u64 = 1;

#[derive(Debug)]
pub struct Hedges {
    paces: BTreeMap<NodeId, Pace>,
    /// The budget. A read adds one share, and a hedge costs [`READS_PER_HEDGE`].
    shares: u32,
    /// The cached delay in microseconds, and its expiry. Computing it walks all peers.
    delay: (u64, Instant),
}

/// A peer's latency in microseconds: smoothed mean and mean deviation, as in TCP's estimator (RFC 6298).
#[derive(Clone, Copy, Debug)]
struct Pace {
    mean_us: u32,
    deviation_us: u32,
}

impl Pace {
    fn new(took_us: u32) -> Self {
        Self { mean_us: took_us, deviation_us: took_us / 2 }
    }

    fn take(&mut self, took_us: u32) {
        let off_us = took_us.abs_diff(self.mean_us);
        self.deviation_us = self.deviation_us - self.deviation_us / 4 + off_us / 4;
        self.mean_us = self.mean_us - self.mean_us / 8 + took_us / 8;
    }

    /// A latency that few replies exceed.
    fn late_us(self) -> u32 {
        self.mean_us.saturating_add(self.deviation_us.saturating_mul(4))
    }
}

impl Hedges {
    /// Starts with a full budget.
    pub fn new() -> Self {
        Self { paces: BTreeMap::new(), shares: HEDGES_KEPT_MAX * READS_PER_HEDGE, delay: (0, Instant(0)) }
    }

    /// Records the latency of a peer's reply to a read.
    pub fn answered(&mut self, peer: NodeId, took_us: u64) {
        let took_us = u32::try_from(took_us).unwrap_or(u32::MAX);
        self.paces.entry(peer).and_modify(|pace| pace.take(took_us)).or_insert(Pace::new(took_us));
    }

    /// Forgets nodes that are no longer peers.
    pub fn follow(&mut self, is_peer: impl Fn(NodeId) -> bool) {
        self.paces.retain(|&peer, _| is_peer(peer));
    }

    /// How long a read waits before it hedges: until the fastest healthy peer would be late. Other peers are skipped,
    /// because a dead one would keep its last estimate.
    pub fn delay_us(&mut self, now: Instant, is_well: impl Fn(NodeId) -> bool) -> u64 {
        if now >= self.delay.1 {
            let (least, most) = HEDGE_DELAY_US;
            let well = self.paces.iter().filter(|entry| is_well(*entry.0));
            let late_us = well.map(|entry| u64::from(entry.1.late_us())).min().unwrap_or(most);
            self.delay = (late_us.clamp(least, most), now.after_ms(DELAY_HOLDS_MS));
        }
        self.delay.0
    }

    /// Adds one read's share to the budget.
    pub fn read_begins(&mut self) {
        self.shares = (self.shares + 1).min(HEDGES_KEPT_MAX * READS_PER_HEDGE);
    }

    /// Whether the budget has a hedge left.
    pub fn has_one(&self) -> bool {
        self.shares >= READS_PER_HEDGE
    }

    /// Spends one hedge.
    pub fn take(&mut self) {
        self.shares = self.shares.saturating_sub(READS_PER_HEDGE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(answers: impl IntoIterator<Item = (u32, u64)>) -> Hedges {
        let mut hedges = Hedges::new();
        answers.into_iter().for_each(|(peer, took_us)| hedges.answered(NodeId(peer), took_us));
        hedges
    }

    #[test]
    fn a_slow_peer_does_not_put_hedges_off() {
        let fast = after((0..1000).map(|at| (2, 4000 + at % 3 * 500))).delay_us(Instant(0), |_| true);
        let both = after((0..1000).flat_map(|at| [(2, 4000 + at % 3 * 500), (3, 900_000)]))
            .delay_us(Instant(0), |_| true);
        assert_eq!(fast, both);
        assert!((4500..8000).contains(&fast), "{fast}");
    }

    #[test]
    fn the_delay_has_bounds_and_is_the_longest_while_nothing_is_known() {
        assert_eq!(Hedges::new().delay_us(Instant(0), |_| true), HEDGE_DELAY_US.1);
        assert_eq!(after((0..100).map(|_| (2, 10))).delay_us(Instant(0), |_| true), HEDGE_DELAY_US.0);
        assert_eq!(after((0..100).map(|_| (2, u64::MAX))).delay_us(Instant(0), |_| true), HEDGE_DELAY_US.1);
    }

    #[test]
    fn a_peer_that_is_gone_is_forgotten() {
        let mut hedges = after((0..100).flat_map(|_| [(2, 10), (3, 9000)]));
        assert!(hedges.delay_us(Instant(0), |peer| peer == NodeId(3)) >= 9000, "the fast one is not well");
        assert!(hedges.delay_us(Instant(0), |_| true) >= 9000, "found a moment ago");
        assert!(hedges.delay_us(Instant(1000), |_| true) < 9000);
        hedges.follow(|peer| peer == NodeId(3));
        assert!(hedges.delay_us(Instant(2000), |_| true) >= 9000);
    }

    #[test]
    fn beyond_what_was_kept_a_hedge_is_granted_per_so_many_reads() {
        let mut hedges = Hedges::new();
        let take = |hedges: &mut Hedges| {
            let has_one = hedges.has_one();
            if has_one {
                hedges.take();
            }
            has_one
        };
        assert_eq!((0..10_000).filter(|_| take(&mut hedges)).count(), HEDGES_KEPT_MAX as usize);
        let granted = (0..10_000).filter(|_| {
            hedges.read_begins();
            take(&mut hedges)
        });
        assert_eq!(granted.count(), 10_000 / READS_PER_HEDGE as usize);
        (0..100_000).for_each(|_| hedges.read_begins());
        assert_eq!((0..10_000).filter(|_| take(&mut hedges)).count(), HEDGES_KEPT_MAX as usize);
    }
}
