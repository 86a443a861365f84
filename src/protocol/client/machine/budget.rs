//! The retry budget and backoff. Only one layer retries, for at most a tenth of requests, with jitter.

use crate::limits::{CLIENT_RETRY_BURST, CLIENT_RETRY_MS};
use crate::splitmix::SplitMix;

/// A token bucket: each request puts in a tenth of a token, each retry takes one out.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Budget {
    tenths: u32,
}

impl Default for Budget {
    fn default() -> Self {
        Self { tenths: CLIENT_RETRY_BURST * 10 }
    }
}

impl Budget {
    /// Adds a tenth of a retry token for a new request, up to the burst limit.
    pub(crate) fn earn(&mut self) {
        self.tenths = (self.tenths + 1).min(CLIENT_RETRY_BURST * 10);
    }

    /// Takes the token for one retry. Returns `false` if there is none.
    pub(crate) fn spend(&mut self) -> bool {
        let Some(left) = self.tenths.checked_sub(10) else { return false };
        self.tenths = left;
        true
    }
}

/// Small random numbers from a given seed: for jitter and exploration, never for identity.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Jitter(SplitMix);

impl Jitter {
    pub(crate) fn new(seed: u64) -> Self {
        Self(SplitMix(seed))
    }

    /// A number in `0..bound`; 0 if `bound` is 0.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0.draw().checked_rem(bound).unwrap_or(0)
    }

    /// Milliseconds to wait before retry number `retry` (from 0): doubling, half of it random.
    pub(crate) fn delay_ms(&mut self, retry: u8) -> u64 {
        let (first, most) = CLIENT_RETRY_MS;
        let whole = (first << retry.min(16)).min(most);
        whole / 2 + self.below(whole / 2 + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_are_a_tenth_of_requests_after_the_burst() {
        let mut budget = Budget::default();
        let burst = (0..1000).filter(|_| budget.spend()).count();
        assert_eq!(burst, CLIENT_RETRY_BURST as usize);
        for _ in 0..100 {
            budget.earn();
        }
        assert_eq!((0..1000).filter(|_| budget.spend()).count(), 10);
    }

    #[test]
    fn delays_grow_to_a_ceiling_and_differ_between_seeds() {
        let delays = |seed| {
            let mut jitter = Jitter::new(seed);
            (0..8).map(|retry| jitter.delay_ms(retry)).collect::<Vec<_>>()
        };
        assert!(delays(1).iter().all(|&ms| ms <= CLIENT_RETRY_MS.1));
        assert_ne!(delays(1), delays(2));
    }
}
