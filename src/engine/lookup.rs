//! Hash maps that cannot be iterated.
//!
//! The pure core must not depend on hash order: it differs between builds and machines, so simulator runs would not
//! be reproducible. Use a `BTreeMap` where iteration is needed.

use ahash::RandomState;
use gtstore_protocol::limits::PREFETCHED_KEYS;
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::hash::Hash;

/// The number of marks (references to entries) per bucket. Eight fill one cache line.
const MARKS: usize = 8;
/// Average entries per bucket in a full map. At half load, overflows are rare.
const SHARE: usize = MARKS / 2;

/// A map that keeps its entries until they are removed.
#[derive(Debug)]
#[allow(clippy::disallowed_types, reason = "it cannot be iterated")]
pub struct Unordered<K, V>(std::collections::HashMap<K, V, RandomState>);

impl<K, V> Default for Unordered<K, V> {
    fn default() -> Self {
        Self(Default::default())
    }
}

impl<K: Hash + Eq, V> Unordered<K, V> {
    pub fn or_default(&mut self, key: K) -> &mut V
    where
        V: Default,
    {
        self.0.entry(key).or_default()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.0.get(key)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.0.get_mut(key)
    }

    pub fn insert(&mut self, key: K, value: V) {
        self.0.insert(key, value);
    }

    pub fn remove(&mut self, key: &K) -> Option<V> {
        self.0.remove(key)
    }
}

/// A bounded map that forgets its oldest entries: when it is full, and when its owner says that they are too old.
///
/// Entries are stored in a ring in insertion order, so writes are sequential. Only their marks are accessed
/// randomly, one bucket per key. The mark of an evicted entry is ignored and eventually overwritten. A full bucket
/// evicts its oldest entry early. In a full map this affects under 1 % of entries, which were close to eviction anyway.
/// The oldest entries of a small map may be young, so it has a bucket for each entry until it has all its buckets, and
/// loses about one entry in a million.
///
/// ```text
/// bucket   | mark | mark | ... 8 of them       by the low bits of the key's hash
/// mark     | number u32 | hash's high half u32
/// ring     | entry | entry | ...               at most `capacity` of them, by their numbers
/// ```
#[derive(Debug)]
pub struct Lookup<K, V> {
    hasher: RandomState,
    /// The length is zero or a power of two.
    buckets: Vec<Bucket>,
    /// The oldest is in front.
    entries: VecDeque<(K, V)>,
    /// The sequence number of the next entry, starting at 1.
    next: u64,
    /// The value of `next` at the last call of [`forget_old`](Self::forget_old).
    first_young: u64,
    capacity: usize,
}

/// The marks of the entries that hash to one bucket, newest first. A zero mark refers to no entry.
#[derive(Clone, Copy, Debug, Default)]
#[repr(align(64))]
struct Bucket([Mark; MARKS]);

#[derive(Clone, Copy, Debug, Default)]
struct Mark {
    /// The low half of the entry's number.
    number: u32,
    check: u32,
}

impl<K: Hash + Eq, V> Lookup<K, V> {
    /// An empty map for at most `capacity` entries.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        let hasher = RandomState::with_seeds(1, 2, 3, 4);
        let (buckets, entries) = Default::default();
        Self { hasher, buckets, entries, next: 1, first_young: 1, capacity: capacity.max(1) }
    }

    /// Changes the capacity. The newest entries stay, in their order.
    pub fn set_capacity(&mut self, capacity: usize) {
        self.capacity = capacity.max(1);
        self.keep_newest(self.capacity);
    }

    /// Forgets the entries that were already there at the last call. If it is called at intervals, each entry stays for
    /// between one and two of them, unless the map is full.
    pub fn forget_old(&mut self) {
        let added = self.next - std::mem::replace(&mut self.first_young, self.next);
        self.keep_newest(usize::try_from(added).unwrap_or(usize::MAX));
    }

    /// Forgets all but `count` entries. Their memory is freed if it is beyond the capacity, or mostly unused.
    fn keep_newest(&mut self, count: usize) {
        self.entries.drain(..self.entries.len().saturating_sub(count));
        if self.entries.capacity() > self.capacity.min(4 * self.entries.len()) {
            self.entries.shrink_to(self.capacity.min(2 * self.entries.len()));
            self.rehash();
        }
    }

    /// Inserts an entry. An existing entry for the key is replaced and keeps its age.
    pub fn insert(&mut self, key: K, value: V) {
        let hash = self.hasher.hash_one(&key);
        match self.find(hash, &key).and_then(|place| self.entries.get_mut(place)) {
            Some(held) => held.1 = value,
            None => self.add(hash, key, value),
        }
    }

    /// Inserts an entry unless the key is present, in which case it returns the existing value.
    pub fn insert_new(&mut self, key: K, value: V) -> Option<&mut V> {
        let hash = self.hasher.hash_one(&key);
        let place = self.find(hash, &key);
        if place.is_none() {
            self.add(hash, key, value);
        }
        self.entries.get_mut(place?).map(|entry| &mut entry.1)
    }

    fn add(&mut self, hash: u64, key: K, value: V) {
        let count = self.entries.len();
        if count == self.capacity {
            self.entries.pop_front();
        } else if count == self.entries.capacity() {
            // A ring touches all of its allocation in turn, so that must not exceed the capacity.
            self.entries.reserve_exact(count.clamp(1, self.capacity - count));
        }
        self.entries.push_back((key, value));
        self.next += 1;
        if self.buckets_wanted() > self.buckets.len() {
            return self.rehash();
        }
        self.mark(hash, self.next - 1);
    }

    /// The entry of a key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&V> {
        let place = self.find(self.hasher.hash_one(key), key)?;
        self.entries.get(place).map(|entry| &entry.1)
    }

    /// Loads the buckets of the first [`PREFETCHED_KEYS`] keys into the processor's cache. All are hashed first, so
    /// that the loads overlap.
    pub fn prefetch(&self, keys: impl Iterator<Item = K>) {
        let buckets = keys
            .take(PREFETCHED_KEYS)
            .filter_map(|key| self.buckets.get(self.bucket_of(self.hasher.hash_one(key))));
        let buckets: SmallVec<&Bucket, PREFETCHED_KEYS> = buckets.collect();
        std::hint::black_box(buckets.iter().fold(0, |seen, Bucket([mark, ..])| seen ^ mark.number));
    }

    /// The ring index of a key's entry.
    fn find(&self, hash: u64, key: &K) -> Option<usize> {
        let bucket = self.buckets.get(self.bucket_of(hash))?;
        let marked = bucket.0.iter().filter(|mark| mark.check == check_of(hash));
        let mut places = marked.filter_map(|mark| self.place(*mark));
        places.find(|&place| self.entries.get(place).is_some_and(|entry| entry.0 == *key))
    }

    /// The ring index of a mark's entry; `None` if that is forgotten. A mark whose 32-bit number has wrapped may name
    /// another entry.
    fn place(&self, mark: Mark) -> Option<usize> {
        let newer = (self.next as u32).wrapping_sub(mark.number).wrapping_sub(1);
        self.entries.len().checked_sub(newer as usize)?.checked_sub(1)
    }

    #[inline]
    fn bucket_of(&self, hash: u64) -> usize {
        hash as usize & self.buckets.len().wrapping_sub(1)
    }

    /// Adds an entry's mark to its bucket, evicting the oldest mark.
    #[inline]
    fn mark(&mut self, hash: u64, number: u64) {
        let at = self.bucket_of(hash);
        let Some(Bucket(marks)) = self.buckets.get_mut(at) else { return };
        marks.copy_within(..MARKS - 1, 1);
        marks[0] = Mark { number: number as u32, check: check_of(hash) };
    }

    fn buckets_wanted(&self) -> usize {
        self.entries.len().min(self.capacity.div_ceil(SHARE))
    }

    /// Fits the number of buckets to that of the entries, and marks all entries again.
    fn rehash(&mut self) {
        self.buckets = vec![Bucket::default(); self.buckets_wanted().next_power_of_two()];
        let oldest = self.next - self.entries.len() as u64;
        for place in 0..self.entries.len() {
            self.mark(self.hasher.hash_one(&self.entries[place].0), oldest + place as u64);
        }
    }
}

#[inline]
fn check_of(hash: u64) -> u32 {
    (hash >> 32) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_capacity_keeps_the_newest_entries() {
        let mut map = Lookup::new(4);
        let held = |map: &Lookup<u8, ()>| Vec::from_iter((0..9).filter(|key| map.get(key).is_some()));
        (0..6).for_each(|key| map.insert(key, ()));
        map.set_capacity(5);
        (6..8).for_each(|key| map.insert(key, ()));
        assert_eq!(held(&map), [3, 4, 5, 6, 7]);
        map.set_capacity(2);
        assert_eq!(held(&map), [6, 7]);
    }

    #[test]
    fn an_entry_outlives_one_call_of_forget_old_but_not_two() {
        let mut map = Lookup::new(100);
        let held = |map: &Lookup<u8, ()>| Vec::from_iter((0..9).filter(|key| map.get(key).is_some()));
        (0..3).for_each(|key| map.insert(key, ()));
        map.forget_old();
        (3..5).for_each(|key| map.insert(key, ()));
        assert_eq!(held(&map), [0, 1, 2, 3, 4]);
        map.forget_old();
        assert_eq!(map.insert_new(1, ()), None);
        assert_eq!(held(&map), [1, 3, 4]);
        map.forget_old();
        assert_eq!(held(&map), [1]);
        map.forget_old();
        assert!(held(&map).is_empty());
    }

    #[test]
    fn memory_stays_within_the_capacity_and_follows_the_rate_of_new_entries() {
        let (mut map, mut keys) = (Lookup::new(3000), 0_u64..);
        keys.by_ref().take(10_000).for_each(|key| map.insert(key, key));
        assert_eq!((map.entries.capacity(), map.buckets.len()), (3000, 1024));
        map.forget_old();
        for _ in 0..100 {
            let young: Vec<u64> = keys.by_ref().take(50).collect();
            young.iter().for_each(|&key| map.insert(key, key));
            map.forget_old();
            assert!(young.iter().all(|key| map.get(key) == Some(key)));
            assert!(map.entries.capacity() <= 200 && map.buckets.len() <= 256);
        }
    }

    #[test]
    fn a_map_that_has_shrunk_keeps_every_entry_of_a_burst() {
        let mut map = Lookup::new(1 << 18);
        for burst in [0..4096_u64, 10_000..11_024, 20_000..24_096] {
            burst.clone().for_each(|key| map.insert(key, ()));
            assert_eq!(burst.filter(|key| map.get(key).is_none()).count(), 0);
            (0..2).for_each(|_| map.forget_old());
            assert_eq!(map.buckets.len(), 1);
        }
    }

    #[test]
    fn entries_are_found_while_their_numbers_wrap() {
        let mut map = Lookup { next: u64::from(u32::MAX) - 10, ..Lookup::new(4) };
        for key in 4..30 {
            map.insert(key, key);
            assert_eq!((map.get(&key), map.get(&(key - 4))), (Some(&key), None));
        }
    }

    #[test]
    fn the_oldest_is_forgotten_when_it_is_full() {
        let mut lookup = Lookup::new(2);
        lookup.insert(1, 'a');
        lookup.insert(2, 'b');
        lookup.insert(1, 'c');
        lookup.insert(3, 'd');
        assert_eq!((lookup.get(&1), lookup.get(&2), lookup.get(&3)), (None, Some(&'b'), Some(&'d')));
    }

    #[test]
    fn what_is_there_is_not_replaced_by_what_is_new() {
        let mut lookup = Lookup::new(2);
        assert_eq!(lookup.insert_new(1, 'a'), None);
        assert_eq!(lookup.insert_new(1, 'b'), Some(&mut 'a'));
        assert_eq!(lookup.get(&1), Some(&'a'));
    }

    #[test]
    fn nearly_all_that_there_is_room_for_is_remembered_however_many_came_before() {
        let (capacity, count) = (1 << 12, 100_000_u64);
        let mut lookup = Lookup::new(capacity);
        for key in 0..count {
            lookup.insert(key, key * 3);
            assert_eq!(lookup.get(&key), Some(&(key * 3)));
        }
        let kept = (0..count).filter(|key| lookup.get(key).is_some());
        let kept: Vec<u64> = kept.collect();
        assert!(
            kept.iter().all(|&key| key >= count - capacity as u64 && lookup.get(&key) == Some(&(key * 3)))
        );
        assert!(kept.len() * 100 >= capacity * 99, "{} of {capacity}", kept.len());
        // Only old entries are evicted early.
        let young = count - capacity as u64 / 2;
        assert_eq!(kept.iter().filter(|&&key| key >= young).count(), capacity / 2);
    }
}
