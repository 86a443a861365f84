//! From an element to a register and its rank, and from all ranks to a count. Both must give what Redis gives.

const REGISTER_BITS: u32 = 14;
pub(super) const REGISTERS: usize = 1 << REGISTER_BITS;
/// The bits of a hash that are left for the rank. The highest rank is this number plus one.
const RANK_BITS: usize = 64 - REGISTER_BITS as usize;
/// Redis' seed.
const SEED: u64 = 0xadc8_3b19;

/// The register of an element, and its rank: the position of the first 1 in the rest of its hash.
pub(super) fn observe(element: &[u8]) -> (usize, u8) {
    let hash = murmur_64a(element);
    (hash as usize % REGISTERS, (hash >> REGISTER_BITS | 1 << RANK_BITS).trailing_zeros() as u8 + 1)
}

/// Austin Appleby's MurmurHash64A.
fn murmur_64a(bytes: &[u8]) -> u64 {
    let times = |number: u64| number.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let folded = |number: u64| number ^ number >> 47;
    let (words, tail) = bytes.as_chunks();
    let mut hash = words.iter().fold(SEED ^ times(bytes.len() as u64), |hash, &word| {
        times(hash ^ times(folded(times(u64::from_le_bytes(word)))))
    });
    if !tail.is_empty() {
        hash = times(hash ^ tail.iter().rev().fold(0, |word, &byte| word << 8 | u64::from(byte)));
    }
    folded(times(folded(hash)))
}

/// Otmar Ertl's improved estimator, from the number of registers with each rank.
pub(super) fn estimate(ranks: &[u8]) -> i64 {
    /// 1 / (2 ln 2).
    const ALPHA: f64 = std::f64::consts::LOG2_E / 2.0;
    let mut counts = [0_u32; 256];
    ranks.iter().for_each(|&rank| counts[usize::from(rank)] += 1);
    let (all, count) = (REGISTERS as f64, |rank: usize| f64::from(counts[rank]));
    let highest = all * tau((all - count(RANK_BITS + 1)) / all);
    let sum = (1..=RANK_BITS).rev().fold(highest, |sum, rank| (sum + count(rank)) / 2.0);
    (ALPHA * all * all / (sum + all * sigma(count(0) / all))).round() as i64
}

/// The correction for the share of registers that are empty.
fn sigma(share: f64) -> f64 {
    if share == 1.0 {
        return f64::INFINITY;
    }
    let (mut power, mut weight, mut sum) = (share, 1.0, share);
    loop {
        power *= power;
        let next = sum + power * weight;
        if next == sum {
            return sum;
        }
        (sum, weight) = (next, 2.0 * weight);
    }
}

/// The correction for the share of registers that are below the highest rank.
fn tau(share: f64) -> f64 {
    if share == 0.0 || share == 1.0 {
        return 0.0;
    }
    let (mut root, mut weight, mut sum) = (share, 1.0, 1.0 - share);
    loop {
        (root, weight) = (root.sqrt(), weight / 2.0);
        let next = sum - (1.0 - root) * (1.0 - root) * weight;
        if next == sum {
            return sum / 3.0;
        }
        sum = next;
    }
}
