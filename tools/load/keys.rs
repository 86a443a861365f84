//! Random numbers and key distributions.

use gtstore_protocol::splitmix::{SplitMix, mix};

/// Exponent of the zipfian choice, as YCSB has it: the key of rank k is asked in proportion to
/// 1 / k^0.99.
const EXPONENT: f64 = 0.99;
/// The number of ranks of the zipfian distribution. It is independent of the number of keys, as in YCSB's
/// `ScrambledZipfianGenerator`. The first rank gets 3.8 % of the requests.
const SCRAMBLED_RANKS: u64 = 10_000_000_000;

/// A key distribution.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Spread {
    /// All keys are equally likely.
    Uniform,
    /// A few hot keys, scattered over the range.
    Zipfian,
    /// Mostly the recently inserted keys.
    Latest,
    /// Each key in order.
    Sequential,
}

impl Spread {
    /// All distributions, with their names.
    pub const ALL: [(Spread, &'static str); 4] = [
        (Spread::Uniform, "uniform"),
        (Spread::Zipfian, "zipfian"),
        (Spread::Latest, "latest"),
        (Spread::Sequential, "sequential"),
    ];

    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|entry| entry.0 == self).map_or("", |entry| entry.1)
    }
}

/// Pseudo-random numbers.
#[derive(Debug)]
pub struct Chance(SplitMix);

impl Chance {
    pub fn new(seed: u64) -> Self {
        Self(SplitMix(seed))
    }

    /// A number in `0.0..1.0`.
    pub fn fraction(&mut self) -> f64 {
        (self.0.draw() >> 11) as f64 / (1_u64 << 53) as f64
    }

    /// A number in `0..end`.
    pub fn below(&mut self, end: u64) -> u64 {
        scaled(self.0.draw(), end)
    }
}

/// Scales a `u64` to `0..end`, with a bias of at most `end` / 2^64.
fn scaled(number: u64, end: u64) -> u64 {
    ((u128::from(number) * u128::from(end)) >> 64) as u64
}

/// Chooses keys.
#[derive(Debug)]
pub struct Chooser {
    spread: Spread,
    ranks: Ranks,
    /// The number of keys at the start.
    initial: u64,
    /// The next key of a sequence.
    turn: u64,
}

impl Chooser {
    /// Starts with `keys` keys, which must be at least one.
    pub fn new(spread: Spread, keys: u64) -> Self {
        let ranks = Ranks::new(if spread == Spread::Zipfian { SCRAMBLED_RANKS } else { keys });
        Self { spread, ranks, initial: keys, turn: 0 }
    }

    /// The next key in `0..keys`. `keys` may grow between calls.
    pub fn next(&mut self, chance: &mut Chance, keys: u64) -> u64 {
        match self.spread {
            Spread::Uniform => chance.below(keys),
            // Ranks are scattered by a hash, as in YCSB, so several map to one key. They cover only the initial
            // keys, or every insert would move them all.
            Spread::Zipfian => scaled(mix(self.ranks.next(chance)), self.initial),
            Spread::Latest => {
                if keys != self.ranks.count {
                    self.ranks = Ranks::new(keys);
                }
                keys - self.ranks.next(chance)
            }
            Spread::Sequential => {
                let key = self.turn % keys;
                self.turn += 1;
                key
            }
        }
    }
}

/// Ranks from 1 in zipfian proportion, by rejection and inversion (Hörmann, Derflinger,
/// "Rejection-inversion to generate variates from monotone discrete distributions", 1996): exact, and
/// without a sum over all ranks first.
#[derive(Debug)]
struct Ranks {
    count: u64,
    /// The range of the integral to sample from. `sure` is the threshold for accepting a rank without the full test.
    area: (f64, f64),
    sure: f64,
}

impl Ranks {
    fn new(count: u64) -> Self {
        let area = (integral(1.5) - 1.0, integral(count as f64 + 0.5));
        Self { count, area, sure: 2.0 - inverse(integral(2.5) - weight(2.0)) }
    }

    fn next(&self, chance: &mut Chance) -> u64 {
        let (low, high) = self.area;
        loop {
            let drawn = high + chance.fraction() * (low - high);
            let at = inverse(drawn);
            let rank = at.round().clamp(1.0, self.count as f64);
            if rank - at <= self.sure || drawn >= integral(rank + 0.5) - weight(rank) {
                return rank as u64;
            }
        }
    }
}

fn weight(rank: f64) -> f64 {
    rank.powf(-EXPONENT)
}

/// The integral of `weight`.
fn integral(rank: f64) -> f64 {
    (rank.powf(1.0 - EXPONENT) - 1.0) / (1.0 - EXPONENT)
}

fn inverse(area: f64) -> f64 {
    (1.0 + area * (1.0 - EXPONENT)).powf(1.0 / (1.0 - EXPONENT))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How often each of `keys` keys is chosen.
    fn counts(spread: Spread, keys: u64, rounds: u64) -> Vec<u64> {
        let (mut chance, mut chooser) = (Chance::new(1), Chooser::new(spread, keys));
        let mut counts = vec![0; keys as usize];
        (0..rounds).for_each(|_| counts[chooser.next(&mut chance, keys) as usize] += 1);
        counts
    }

    #[test]
    fn uniform_keys_get_their_share_and_sequential_ones_exactly() {
        let even = counts(Spread::Uniform, 10, 10_000);
        assert!(even.iter().all(|count| (800..1200).contains(count)), "{even:?}");
        assert_eq!(counts(Spread::Sequential, 10, 100), [10; 10]);
    }

    #[test]
    fn ranks_fall_as_zipf_says() {
        for keys in [1, 2, 10, 1000] {
            let (ranks, mut chance) = (Ranks::new(keys), Chance::new(7));
            let sum: f64 = (1..=keys).map(|rank| weight(rank as f64)).sum();
            let mut counts = vec![0; keys as usize + 1];
            (0..200_000).for_each(|_| counts[ranks.next(&mut chance) as usize] += 1);
            for rank in 1..=keys.min(20) {
                let due = 200_000.0 * weight(rank as f64) / sum;
                let off = (f64::from(counts[rank as usize]) - due).abs();
                assert!(
                    off < 5.0 * due.sqrt() + 1.0,
                    "rank {rank} of {keys}: {} for {due}",
                    counts[rank as usize]
                );
            }
        }
    }

    #[test]
    fn the_latest_keys_are_asked_most_and_follow_the_inserts() {
        let all = counts(Spread::Latest, 1000, 10_000);
        assert!(all[999] > all[998] && all[998] > all[900] && all[999] > 1000, "{:?}", &all[990..]);
        let (mut chance, mut chooser) = (Chance::new(1), Chooser::new(Spread::Latest, 10));
        let grown = (0..1000).filter(|_| chooser.next(&mut chance, 5000) >= 4990).count();
        assert!(grown > 200, "{grown}");
    }

    #[test]
    fn the_hottest_zipfian_key_gets_as_much_as_in_ycsb_and_is_not_the_first() {
        for keys in [1000, 100_000] {
            let all = counts(Spread::Zipfian, keys, 100_000);
            let most = *all.iter().max().unwrap();
            // The first rank gets 100,000 / 26.469 = 3778 draws, where 26.469 is YCSB's normalizing constant `ZETAN`.
            // Its key gets a few more, because other ranks hash to that key too.
            assert!((3600..4100).contains(&most) && all[0] < most, "{most} of {keys} keys");
        }
    }
}
