//! SplitMix64 (Steele, Lea and Flood, "Fast splittable pseudorandom number generators", 2014).
//!
//! Its numbers are predictable, so they must never serve as secrets or identities. Plans and the simulator's seeds
//! depend on their exact values.

/// What each draw adds to the state.
pub const GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// A generator of pseudorandom numbers. Its state starts as the seed.
#[derive(Clone, Copy, Debug, Default)]
pub struct SplitMix(pub u64);

impl SplitMix {
    /// Returns the next number.
    #[inline]
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GAMMA);
        mix(self.0)
    }
}

/// The generator's finaliser, which is also a well-spread hash of one number.
#[inline]
pub fn mix(number: u64) -> u64 {
    let mixed = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_always_gives_the_same_numbers() {
        let mut random = SplitMix(0);
        assert_eq!([random.draw(), random.draw()], [0xe220_a839_7b1d_cdaf, 0x6e78_9e6a_a1b9_65f4]);
    }
}
