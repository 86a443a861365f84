//! Hash maps that cannot be iterated.
//!
//! The pure core must not depend on hash order: it differs between builds and machines, so simulator runs would not
//! be reproducible. Use a `BTreeMap` where iteration is needed.

use ahash::RandomState;
use gtstore_protocol::limits::PREFETCHED_KEYS;
use smallvec::SmallVec;
use std::hash::Hash;

/// The number of marks (references to entries) per bucket. Eight fill one cache line.
const MARKS: usize = 8;
/// Average entries per bucket. At half load, overflows are rare.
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

/// A bounded map that forgets its oldest entry when it is full.
///
/// Entries are stored in a ring in insertion order, so writes are sequential. Only their marks are accessed
/// randomly, one bucket per key. The mark of an evicted entry is ignored and eventually overwritten. A full bucket
/// evicts its oldest entry early; this affects under 1 % of entries, which were close to eviction anyway.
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
    entries: Vec<(K, V)>,
    /// The sequence number of the next entry, starting at 1.
    next: u64,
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
        Self { hasher, buckets: Vec::new(), entries: Vec::new(), next: 1, capacity: capacity.max(1) }
    }

    /// Changes the capacity. The newest entries stay, in their order.
    pub fn set_capacity(&mut self, capacity: usize) {
        if capacity.max(1) != self.capacity {
            let (oldest, mut entries) = (self.place(self.next), std::mem::take(&mut self.entries));
            entries.rotate_left(oldest);
            *self = Self::new(capacity);
            let dropped = entries.len().saturating_sub(self.capacity);
            entries.into_iter().skip(dropped).for_each(|(key, value)| self.insert(key, value));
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
        if self.entries.len() < self.capacity {
            self.entries.push((key, value));
            self.next += 1;
            if self.entries.len() > self.buckets.len() * SHARE {
                return self.grow();
            }
        } else {
            let place = self.place(self.next);
            if let Some(oldest) = self.entries.get_mut(place) {
                *oldest = (key, value);
            }
            self.next += 1;
        }
        self.mark(hash, self.next - 1);
    }

    /// The entry of a key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&V> {
        let place = self.find(self.hasher.hash_one(key), key)?;
        self.entries.get(place).map(|entry| &entry.1)
    }

    /// The value stored for a key, mutably.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        let place = self.find(self.hasher.hash_one(key), key)?;
        self.entries.get_mut(place).map(|entry| &mut entry.1)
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
        let mut places = marked.filter_map(|mark| {
            let age = self.age(*mark);
            (age <= self.entries.len() as u64).then(|| self.place(self.next - age))
        });
        places.find(|&place| self.entries.get(place).is_some_and(|entry| entry.0 == *key))
    }

    /// The age of a mark's entry in insertions, 1 for the newest. Exceeds the ring's length if it was evicted.
    fn age(&self, mark: Mark) -> u64 {
        // A difference of 0 means that the 32-bit number has wrapped, so the entry is long gone.
        match (self.next as u32).wrapping_sub(mark.number) {
            0 => u64::MAX,
            age => age.into(),
        }
    }

    fn place(&self, number: u64) -> usize {
        ((number - 1) % self.capacity as u64) as usize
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

    /// Doubles the number of buckets and rehashes all entries.
    fn grow(&mut self) {
        self.buckets = vec![Bucket::default(); (self.buckets.len() * 2).max(1)];
        for number in self.next - self.entries.len() as u64..self.next {
            if let Some(entry) = self.entries.get(self.place(number)) {
                self.mark(self.hasher.hash_one(&entry.0), number);
            }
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
