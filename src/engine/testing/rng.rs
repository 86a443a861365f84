//! The simulator's source of randomness: one seed, one run.

use gtstore_protocol::splitmix::{GAMMA, SplitMix};

/// Random choices that are the same on every machine.
#[derive(Clone, Debug, Default)]
pub struct Rng(SplitMix);

impl Rng {
    /// Each seed gives a different sequence.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(SplitMix(seed ^ GAMMA))
    }

    /// A uniformly random `u64`.
    pub fn any(&mut self) -> u64 {
        self.0.draw()
    }

    /// A uniformly random `u128`.
    pub fn any_u128(&mut self) -> u128 {
        u128::from(self.any()) << 64 | u128::from(self.any())
    }

    /// An index into `count` elements; 0 if there are none.
    pub fn index(&mut self, count: usize) -> usize {
        self.below(count as u64) as usize
    }

    /// A number below `end`; 0 if that is 0.
    pub fn below(&mut self, end: u64) -> u64 {
        if end == 0 { 0 } else { self.any() % end }
    }

    /// A number in `low..=high`.
    pub fn range(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low) + 1)
    }

    /// A uniformly distributed number above 0 and at most 1.
    pub fn unit(&mut self) -> f64 {
        // An `f64` has 53 bits of precision.
        ((self.any() >> 11) + 1) as f64 / (1u64 << 53) as f64
    }

    /// Returns true with a probability of 1 in `times`; never if `times` is 0.
    pub fn once_in(&mut self, times: u64) -> bool {
        times > 0 && self.below(times) == 0
    }

    /// True with `per_mille` chances in a thousand.
    pub fn chance(&mut self, per_mille: u64) -> bool {
        self.below(1000) < per_mille
    }

    /// A random element; `None` if the list is empty.
    pub fn pick<'a, T>(&mut self, list: &'a [T]) -> Option<&'a T> {
        list.get(self.index(list.len()))
    }
}
