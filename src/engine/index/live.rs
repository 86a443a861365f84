//! Counts the clients' keys that exist in one shard of a strong keyspace, to the millisecond, for DBSIZE.
//!
//! Each write updates the count. Expiries do not, so a shard also has a list of those that come next. It is walked only
//! when the time has passed the end of that list. The list is a fixed share of the shard, so the walks take time in
//! proportion to the keys that expire. A shard that nobody counts has no list.

use super::entry::Entry;
use super::outline::{Kind, Stored};
use super::weight::is_page;
use super::{Index, shelf_mut};
use crate::Engine;
use crate::limits::{LISTED_EXPIRIES_MIN, LISTED_EXPIRIES_PART};
use gtstore_protocol::types::{Key, KeyspaceId, Shard, WallMs};
use gtstore_protocol::version::Sibling;
use gtstore_protocol::wire::peer::is_pinned;

const NEVER: WallMs = WallMs(u64::MAX);

/// What the index says of a key's existence.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Life {
    /// The key is deleted, or is not stored.
    Over,
    Until(WallMs),
    /// The key has a transaction's lock or a lease, so only its register can tell.
    Pinned,
}

/// The count of one shard. It holds for the times from `since` up to `next`.
#[derive(Debug)]
pub(super) struct LiveCount {
    /// The number of keys that expire after `since`, or never.
    keys: u64,
    pinned: u64,
    since: WallMs,
    /// All expiries after `since` and before `next`, ascending. It never grows beyond its capacity.
    soon: Vec<WallMs>,
    next: WallMs,
}

/// The keys of a shard at one time.
#[derive(Debug, Default)]
pub struct LiveKeys {
    /// The number of keys that exist, without the `unsure` ones.
    pub count: u64,
    /// The keys that the index cannot decide on, ascending.
    pub unsure: Vec<Key>,
}

impl Life {
    #[inline(always)]
    pub(super) fn of(siblings: &[Sibling<Stored>]) -> Self {
        match siblings.first() {
            Some(it) if is_pinned(it.stamp) => Self::Pinned,
            Some(it) if it.content.kind != Kind::Tombstone && it.expiry != Some(WallMs::DELETED) => {
                Self::Until(it.expiry.unwrap_or(NEVER))
            }
            Some(_) | None => Self::Over,
        }
    }
}

impl Default for LiveCount {
    fn default() -> Self {
        Self { keys: 0, pinned: 0, since: WallMs(0), soon: Vec::new(), next: NEVER }
    }
}

impl LiveCount {
    /// Counts the keys with these lives at `now`, and lists as many of the next expiries as `listed_max`.
    fn new(lives: impl Iterator<Item = Life>, now: WallMs, listed_max: usize) -> Self {
        let (mut count, mut ends) = (Self::default(), Vec::new());
        for life in lives {
            match life {
                Life::Over => {}
                Life::Pinned => count.pinned += 1,
                Life::Until(end) if end <= now => count.since = count.since.max(end),
                Life::Until(end) => {
                    count.keys += 1;
                    ends.extend((end != NEVER).then_some(end));
                }
            }
        }
        if ends.len() > listed_max {
            count.next = *ends.select_nth_unstable(listed_max).1;
        }
        count.soon.reserve_exact(listed_max);
        count.soon.extend(ends.into_iter().filter(|&end| end < count.next));
        count.soon.sort_unstable();
        count
    }

    /// Updates the count for a changed key.
    #[inline(always)]
    pub(super) fn note(
        &mut self,
        key: (KeyspaceId, &[u8]),
        before: &[Sibling<Stored>],
        after: &[Sibling<Stored>],
    ) {
        if key.0.is_strong() {
            let (before, after) = (Life::of(before), Life::of(after));
            if before != after && !is_page(key) {
                self.remove(before);
                self.add(after);
            }
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.soon.capacity() * size_of::<WallMs>()
    }

    /// The number of keys that exist at `now` and are not pinned; `None` if the count does not hold for that time.
    fn at(&self, now: WallMs) -> Option<u64> {
        (self.since..self.next)
            .contains(&now)
            .then(|| self.keys - self.soon.partition_point(|&end| end <= now) as u64)
    }

    fn add(&mut self, life: Life) {
        match life {
            Life::Pinned => self.pinned += 1,
            Life::Until(end) if end > self.since => {
                self.keys += 1;
                if end < self.next && self.soon.len() == self.soon.capacity() {
                    // The list is full, so it ends earlier from now on.
                    self.next = self.soon.last().map_or(end, |&last| last.max(end));
                    self.soon.truncate(self.soon.partition_point(|&other| other < self.next));
                }
                if end < self.next {
                    self.soon.insert(self.soon.partition_point(|&other| other <= end), end);
                }
            }
            Life::Until(_) | Life::Over => {}
        }
    }

    fn remove(&mut self, life: Life) {
        match life {
            Life::Pinned => self.pinned -= 1,
            Life::Until(end) if end > self.since => {
                self.keys -= 1;
                if end < self.next
                    && let Ok(at) = self.soon.binary_search(&end)
                {
                    self.soon.remove(at);
                }
            }
            Life::Until(_) | Life::Over => {}
        }
    }
}

impl Engine {
    /// Counts the clients' keys in a shard of a strong keyspace at `now`. The keys in `unsure` are left undecided, and
    /// so are the pinned ones. A walk of the shard takes its keys from `looks`, and `None` means that too few are left.
    #[inline]
    pub fn live_keys(
        &mut self,
        shard: Shard,
        now: WallMs,
        mut unsure: Vec<Key>,
        looks: &mut usize,
    ) -> Option<LiveKeys> {
        let Some(shelf) = self.index.shelf(shard) else { return Some(LiveKeys { count: 0, unsure }) };
        let count = match shelf.live.at(now).filter(|_| shelf.live.pinned == 0) {
            Some(count) => count,
            None => {
                *looks = looks.checked_sub(shelf.len())?;
                self.index.recount(shard, now, &mut unsure)
            }
        };
        if unsure.is_empty() {
            return Some(LiveKeys { count, unsure });
        }
        unsure.sort_unstable();
        unsure.dedup();
        let lives =
            unsure.iter().filter_map(|key| Some(Life::of(self.index.outline(shard, key)?.siblings())));
        let counted = lives.filter(|life| matches!(life, Life::Until(end) if *end > now)).count();
        Some(LiveKeys { count: count - counted as u64, unsure })
    }
}

impl Index {
    /// Walks a shard, and adds its pinned keys to `pinned`. Returns the number of its other keys at `now`.
    fn recount(&mut self, shard: Shard, now: WallMs, pinned: &mut Vec<Key>) -> u64 {
        let Some(shelf) = self.shelf(shard).filter(|shelf| !shelf.is_empty()) else { return 0 };
        let entries = self.read_ahead(shelf.iter()).map(|(_, handle)| Entry::new(self.arena.get(handle)));
        let lives = entries.filter(|entry| !is_page((shard.0, entry.key()))).map(|entry| {
            let life = Life::of(entry.outline(&self.actors).siblings());
            pinned.extend((life == Life::Pinned).then(|| Key::copy_from_slice(entry.key())));
            life
        });
        let count = LiveCount::new(lives, now, (shelf.len() / LISTED_EXPIRIES_PART).max(LISTED_EXPIRIES_MIN));
        let shelf = shelf_mut(&mut self.shelves, shard);
        self.shelf_bytes -= shelf.footprint();
        shelf.live = count;
        self.shelf_bytes += shelf.footprint();
        shelf.live.keys
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Rng;

    fn exact(lives: &[Life], now: WallMs) -> u64 {
        lives.iter().filter(|life| matches!(life, Life::Until(end) if *end > now)).count() as u64
    }

    #[test]
    fn a_count_is_exact_or_declines_whatever_the_keys_and_the_time_do() {
        let (mut rng, mut lives, mut count) = (Rng::new(1), [Life::Over; 40], LiveCount::default());
        let (mut now, mut answers) = (100, 0);
        for _ in 0..20_000 {
            let life = match rng.below(6) {
                0 => Life::Over,
                1 => Life::Pinned,
                2 => Life::Until(NEVER),
                _ => Life::Until(WallMs(now + rng.below(30) - 3)),
            };
            count.remove(std::mem::replace(&mut lives[rng.index(40)], life));
            count.add(life);
            now = (now + rng.below(4) - 1).max(10);
            answers += usize::from(count.at(WallMs(now)).is_some());
            if count.at(WallMs(now)).is_none() {
                count = LiveCount::new(lives.into_iter(), WallMs(now), 4);
            }
            assert_eq!(count.at(WallMs(now)), Some(exact(&lives, WallMs(now))));
            assert_eq!(count.pinned, lives.iter().filter(|&&life| life == Life::Pinned).count() as u64);
            assert!(count.bytes() <= 4 * size_of::<WallMs>());
        }
        assert!((10_000..20_000).contains(&answers), "{answers}");
    }

    #[test]
    fn the_walks_take_a_fixed_number_of_looks_for_each_key_that_expires() {
        for keys in [1000, 100_000] {
            let lives = || (1..=keys).map(|end| Life::Until(WallMs(end)));
            let (mut count, mut looks) = (LiveCount::default(), 0);
            lives().for_each(|life| count.add(life));
            for now in (0..keys).map(WallMs) {
                if count.at(now).is_none() {
                    count = LiveCount::new(lives(), now, keys as usize / LISTED_EXPIRIES_PART);
                    looks += keys;
                }
                assert_eq!(count.at(now), Some(keys - now.0));
            }
            assert!(looks <= LISTED_EXPIRIES_PART as u64 * keys, "{looks} for {keys}");
        }
    }
}
