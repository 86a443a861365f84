//! Latency histograms with logarithmic buckets.
//!
//! There are two buckets per doubling, from 32 microseconds to 8 seconds. A quantile is therefore off by at most a
//! quarter, and the histograms of many nodes can be added. Pure; recording a sample costs a few instructions.

/// Number of buckets: one below 32 µs, two per doubling up to 8.4 s, and one above that.
pub const BUCKETS: usize = 38;
const FIRST_LOG: u32 = 5;

/// Counts of durations by bucket, and their sum.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Histogram {
    counts: [u64; BUCKETS],
    sum_us: u64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self { counts: [0; BUCKETS], sum_us: 0 }
    }
}

/// The index of the bucket for a duration.
#[inline]
fn bucket(us: u64) -> usize {
    let Some(log) = us.checked_ilog2().filter(|&log| log >= FIRST_LOG) else { return 0 };
    let half = (us >> (log - 1)) & 1;
    (1 + (log - FIRST_LOG) as usize * 2 + half as usize).min(BUCKETS - 1)
}

/// A bucket's exclusive upper bound in microseconds; `None` for the last bucket.
#[must_use]
pub fn end_us(bucket: usize) -> Option<u64> {
    let half = bucket as u64 % 2;
    (bucket < BUCKETS - 1).then(|| (2 + half) << (bucket / 2 + FIRST_LOG as usize - 1))
}

impl Histogram {
    /// Builds a histogram from its bucket counts and sum.
    #[must_use]
    pub fn from_parts(counts: [u64; BUCKETS], sum_us: u64) -> Self {
        Self { counts, sum_us }
    }

    /// Records one duration.
    #[inline]
    pub fn note(&mut self, us: u64) {
        self.note_many(us, 1);
    }

    /// Records the same duration several times.
    #[inline]
    pub fn note_many(&mut self, us: u64, times: usize) {
        if let Some(count) = self.counts.get_mut(bucket(us)) {
            *count += times as u64;
        }
        self.sum_us = self.sum_us.saturating_add(us.saturating_mul(times as u64));
    }

    /// Adds another histogram's samples.
    pub fn add(&mut self, other: &Self) {
        for (count, more) in self.counts.iter_mut().zip(other.counts) {
            *count = count.saturating_add(more);
        }
        self.sum_us = self.sum_us.saturating_add(other.sum_us);
    }

    /// The number of samples.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().fold(0, |sum, &count| sum.saturating_add(count))
    }

    /// The sum of all samples, in microseconds.
    #[must_use]
    pub fn sum_us(&self) -> u64 {
        self.sum_us
    }

    /// Counts by bucket.
    #[must_use]
    pub fn counts(&self) -> &[u64; BUCKETS] {
        &self.counts
    }

    /// The quantile `part` (0 to 1) in microseconds, as the middle of its bucket. `None` if there are no samples.
    #[must_use]
    pub fn quantile_us(&self, part: f64) -> Option<u64> {
        let all = self.count();
        let wanted = ((all as f64 * part).ceil() as u64).clamp(1, all.max(1));
        let mut seen = 0u64;
        for (at, &count) in self.counts.iter().enumerate() {
            seen = seen.saturating_add(count);
            if count > 0 && seen >= wanted {
                let start = at.checked_sub(1).and_then(end_us).unwrap_or(0);
                return Some(end_us(at).map_or(start, |end| start.midpoint(end)));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_time_is_below_the_end_of_its_bucket_and_not_of_the_one_before() {
        for us in (0..100_000).chain((0..64).map(|log| 1 << log)).chain([u64::MAX]) {
            let at = bucket(us);
            assert!(end_us(at).is_none_or(|end| us < end), "{us} in {at}");
            assert!(at == 0 || end_us(at - 1).is_some_and(|end| us >= end), "{us} in {at}");
        }
    }

    #[test]
    fn a_quantile_is_off_by_a_quarter_at_most() {
        let mut histogram = Histogram::default();
        assert_eq!(histogram.quantile_us(0.5), None);
        (1..=10_000).for_each(|us| histogram.note(us));
        for (part, wanted) in [(0.5, 5000.0), (0.99, 9900.0), (0.1, 1000.0)] {
            let found = histogram.quantile_us(part).unwrap() as f64;
            assert!((found / wanted - 1.0).abs() < 0.26, "{part}: {found}");
        }
        assert_eq!((histogram.count(), histogram.sum_us()), (10_000, 50_005_000));
    }
}
