//! The latest samples of requests, and the hottest keys among them.

use gtstore_protocol::limits::activity::{ROWS_MAX, SAMPLES_KEPT_MS, SAMPLES_MAX, TOP_KEYS};
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::activity::{HotKey, KeyName};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// The fewest samples that a key needs to be ranked. Fewer say nothing of its rate, unless every request was counted.
const SAMPLES_MIN: u64 = 3;
/// How long a ranking is reused, so that its cost does not grow with the number of open web consoles.
const RANKING_KEPT_MS: u64 = 1000;

#[derive(Debug)]
pub(super) struct Sample {
    /// The start of the sampled period. No sample after this time has been dropped.
    since: Instant,
    /// For each sampled request: its time, its key, whether it is a write, and how many requests it stands for.
    requests: VecDeque<(Instant, KeyName, bool, u32)>,
    ranking: (u64, Vec<HotKey>),
    rank_at: Instant,
}

impl Sample {
    pub(super) fn new(now: Instant) -> Self {
        Self { since: now, requests: VecDeque::new(), ranking: Default::default(), rank_at: now }
    }

    pub(super) fn add(&mut self, now: Instant, name: KeyName, writes: bool, weight: u32) {
        if self.requests.len() >= SAMPLES_MAX {
            self.since = self.requests.pop_front().map_or(now, |oldest| oldest.0);
        }
        self.requests.push_back((now, name, writes, weight));
    }

    /// Returns the length of the sampled period in milliseconds, and the keys with the most requests in it. A total for
    /// each keyspace follows, as a row with an empty key.
    pub(super) fn hottest(&mut self, now: Instant) -> (u64, Vec<HotKey>) {
        if now >= self.rank_at {
            self.since = self.since.max(Instant(now.0.saturating_sub(SAMPLES_KEPT_MS * 1000)));
            self.requests.retain(|request| request.0 >= self.since);
            self.ranking = (now.micros_since(self.since) / 1000, self.rank());
            self.rank_at = now.after_ms(RANKING_KEPT_MS);
        }
        self.ranking.clone()
    }

    fn rank(&self) -> Vec<HotKey> {
        let mut counts = BTreeMap::<&KeyName, [u64; 3]>::new();
        for (_, name, is_write, weight) in &self.requests {
            let [samples, reads, writes] = counts.entry(name).or_default();
            *samples += 1;
            *(if *is_write { writes } else { reads }) += u64::from(*weight);
        }
        let mut counts = Vec::from_iter(counts);
        let is_complete = self.requests.iter().all(|&(.., weight)| weight == 1);
        counts.retain(|&(_, [samples, ..])| is_complete || samples >= SAMPLES_MIN);
        counts.sort_by_key(|&(_, [_, reads, writes])| Reverse(reads + writes));
        counts.truncate(TOP_KEYS);
        counts
            .into_iter()
            .map(|(name, [_, reads, writes])| HotKey { name: name.clone(), reads, writes })
            .chain(self.keyspaces())
            .take(ROWS_MAX)
            .collect()
    }

    /// The requests of each keyspace, the busiest first.
    fn keyspaces(&self) -> Vec<HotKey> {
        let mut sums = BTreeMap::<&str, HotKey>::new();
        for (_, name, is_write, weight) in &self.requests {
            let fresh = || HotKey { name: KeyName::new(&name.keyspace, b""), reads: 0, writes: 0 };
            let sum = sums.entry(&name.keyspace).or_insert_with(fresh);
            *(if *is_write { &mut sum.writes } else { &mut sum.reads }) += u64::from(*weight);
        }
        let mut sums = Vec::from_iter(sums.into_values());
        sums.sort_by_key(|sum| Reverse(sum.reads + sum.writes));
        sums
    }
}
