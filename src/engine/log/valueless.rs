//! Live merge records that carry no sibling.
//!
//! Such a record says that a key was forgotten (removed without a tombstone), restates a key whose contents are in
//! other records, or is a hint that names only a key. No sibling in the index points to it, so its location is tracked
//! here. It is live until the key has a later record.
//!
//! A stored key has at most one, which goes away with the key. Those of forgotten keys accumulate: each is needed
//! while an older record of its key may be in the log. They are counted, and too many of them trigger compaction.

use crate::Engine;
use crate::index::outline::{Location, Outline};
use crate::limits::{FORGOTTEN_BYTES_MIN, FORGOTTEN_MAX, KEYS_PER_FORGOTTEN};
use gtstore_protocol::types::Shard;
use smallvec::SmallVec;
use std::collections::BTreeMap;
use std::ops::Bound;

/// A key that is stored inside the map's node if it is short, so that comparing it costs no extra cache miss.
type InlineKey = SmallVec<[u8; INLINE_KEY_BYTES]>;
const INLINE_KEY_BYTES: usize = 24;

/// The keys whose latest record carries no sibling, with that record's location.
#[derive(Debug, Default)]
pub(crate) struct ValuelessRecords {
    by_key: BTreeMap<Shard, BTreeMap<InlineKey, ValuelessRecord>>,
    /// The number of records that mark a key as removed for good (forgotten), and their bytes.
    forgotten: u64,
    forgotten_bytes: u64,
    /// The sum of the records' `memory_bytes`.
    bytes: usize,
    /// The records of dropped shards. They count as live until they are freed, a few per turn.
    dropped: Vec<BTreeMap<InlineKey, ValuelessRecord>>,
}

#[derive(Clone, Copy, Debug)]
struct ValuelessRecord {
    location: Location,
    is_forgotten: bool,
    /// An estimate of the memory that tracking this record takes.
    memory_bytes: u32,
}

impl ValuelessRecords {
    /// Tracks a key's latest record. Returns the location of the valueless record it supersedes.
    pub(crate) fn insert(
        &mut self,
        shard: Shard,
        key: &[u8],
        location: Location,
        is_forgotten: bool,
    ) -> Option<Location> {
        // The nodes of a B-tree are about two thirds full.
        let spilled_bytes = if key.len() > INLINE_KEY_BYTES { key.len() } else { 0 };
        let memory_bytes = size_of::<(InlineKey, ValuelessRecord)>() * 3 / 2 + spilled_bytes;
        self.bytes += memory_bytes;
        let record = ValuelessRecord { location, is_forgotten, memory_bytes: memory_bytes as u32 };
        let of_shard = self.by_key.entry(shard).or_default();
        let old = match of_shard.get_mut(key) {
            Some(known) => Some(std::mem::replace(known, record)),
            None => of_shard.insert(InlineKey::from_slice(key), record),
        };
        if is_forgotten {
            self.forgotten += 1;
            self.forgotten_bytes += u64::from(location.bytes);
        }
        self.uncount(old)
    }

    /// Stops tracking a key. Returns the location of its valueless record, if it had one.
    pub(crate) fn remove(&mut self, shard: Shard, key: &[u8]) -> Option<Location> {
        let of_shard = self.by_key.get_mut(&shard)?;
        let old = of_shard.remove(key);
        if of_shard.is_empty() {
            self.by_key.remove(&shard);
        }
        self.uncount(old)
    }

    /// Removes a shard's valueless records before log position `below`, and returns their number.
    pub(crate) fn remove_older(&mut self, shard: Shard, below: u64) -> usize {
        let Some(mut of_shard) = self.by_key.remove(&shard) else { return 0 };
        let old = of_shard.extract_if(.., |_, said| said.location.position < below);
        let removed = old.filter_map(|(_, said)| self.uncount(Some(said))).count();
        self.by_key.extend((!of_shard.is_empty()).then_some((shard, of_shard)));
        removed
    }

    /// Stops tracking a shard's keys at once. [`pop_dropped`](Self::pop_dropped) frees their records.
    pub(crate) fn drop_shard(&mut self, shard: Shard) {
        self.dropped.extend(self.by_key.remove(&shard));
    }

    /// Frees one record of a dropped shard, and returns its location.
    pub(crate) fn pop_dropped(&mut self) -> Option<Location> {
        let old = self.dropped.last_mut()?.pop_last();
        self.dropped.pop_if(|records| records.is_empty());
        self.uncount(old.map(|(_, record)| record))
    }

    /// An estimate of the memory used, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether there are records of dropped shards.
    pub(crate) fn is_dropping(&self) -> bool {
        !self.dropped.is_empty()
    }

    fn uncount(&mut self, old: Option<ValuelessRecord>) -> Option<Location> {
        let old = old?;
        self.bytes -= old.memory_bytes as usize;
        if old.is_forgotten {
            self.forgotten -= 1;
            self.forgotten_bytes -= u64::from(old.location.bytes);
        }
        Some(old.location)
    }

    /// Where a key's latest record is, if that record is valueless.
    pub(crate) fn get(&self, shard: Shard, key: &[u8]) -> Option<Location> {
        self.by_key.get(&shard)?.get(key).map(|said| said.location)
    }

    /// A shard's tracked keys after the key `after`, with their record locations.
    pub(crate) fn after(
        &self,
        shard: Shard,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = (&[u8], Location)> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let keys = self.by_key.get(&shard).map(|keys| keys.range::<[u8], _>(range));
        keys.into_iter().flatten().map(|(key, said)| (&key[..], said.location))
    }

    /// The shards that have valueless records.
    pub(crate) fn shards(&self) -> impl Iterator<Item = Shard> {
        self.by_key.keys().copied()
    }

    /// All tracked keys with their record locations.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Shard, &[u8], Location)> {
        self.iter_after(Shard::default(), None)
    }

    /// The tracked keys of shard `first` after the key `after` (all of them if that is `None`), followed by the tracked
    /// keys of all later shards.
    pub(crate) fn iter_after(
        &self,
        first: Shard,
        after: Option<&[u8]>,
    ) -> impl Iterator<Item = (Shard, &[u8], Location)> {
        self.by_key.range(first..).flat_map(move |(&shard, _)| {
            let keys = self.after(shard, after.filter(|_| shard == first));
            keys.map(move |(key, location)| (shard, key, location))
        })
    }

    /// Whether the records that mark keys as removed for good call for compaction. Their number must exceed `times` the
    /// allowance for a node that stores `keys` keys. They must also be either very many, or larger than `garbage_bytes`
    /// in total.
    pub(crate) fn are_too_many(&self, keys: u64, times: u64, garbage_bytes: u64) -> bool {
        self.forgotten > keys * times / KEYS_PER_FORGOTTEN
            && (self.forgotten > FORGOTTEN_MAX
                || self.forgotten_bytes > garbage_bytes.max(FORGOTTEN_BYTES_MIN))
    }
}

impl Engine {
    /// Counts a key's new record without a value as live. `left` is the key's index entry after that record.
    pub(crate) fn note_valueless(&mut self, shard: Shard, key: &[u8], location: Location, left: &Outline) {
        self.segments.add_live(location, None);
        if let Some(old) = self.valueless.insert(shard, key, location, left.is_nothing()) {
            self.segments.drop_live(old, None);
        }
    }

    /// Counts a key's valueless record, if any, as garbage.
    pub(crate) fn forget_valueless(&mut self, shard: Shard, key: &[u8]) {
        if let Some(old) = self.valueless.remove(shard, key) {
            self.segments.drop_live(old, None);
        }
    }

    /// Where a key's latest record is, if that record is valueless.
    pub(crate) fn valueless_position(&self, shard: Shard, key: &[u8]) -> Option<u64> {
        self.valueless.get(shard, key).map(|location| location.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::types::{Key, KeyspaceId, SectorId};

    const SHARD: Shard = (KeyspaceId(0), SectorId(0));

    #[test]
    fn few_long_keys_are_too_many_once_they_pass_the_allowed_garbage() {
        let mut valueless = ValuelessRecords::default();
        for position in 0..=2048u64 {
            valueless.insert(SHARD, &position.to_be_bytes(), Location { position, bytes: 1024 }, true);
        }
        assert!(valueless.are_too_many(0, 1, 2 << 20));
        assert!(!valueless.are_too_many(KEYS_PER_FORGOTTEN * 2049, 1, 2 << 20));
        valueless.remove_older(SHARD, 1);
        assert!(!valueless.are_too_many(0, 1, 2 << 20));
    }

    #[test]
    fn words_on_forgotten_keys_count_and_more_of_them_may_be_in_a_larger_log() {
        let mut valueless = ValuelessRecords::default();
        let key = |at: u64| Key::from(at.to_string());
        let location = |position| Location { position, bytes: 1 };
        for at in 0..=FORGOTTEN_MAX {
            assert_eq!(valueless.insert(SHARD, &key(at), location(at), false), None);
        }
        assert!(!valueless.are_too_many(0, 1, 0), "those keys are held");
        for at in 0..=FORGOTTEN_MAX {
            assert_eq!(valueless.insert(SHARD, &key(at), location(at), true), Some(location(at)));
        }
        assert!(valueless.are_too_many(0, 1, 0));
        assert!(!valueless.are_too_many(KEYS_PER_FORGOTTEN * (FORGOTTEN_MAX + 1), 1, 0));
        assert!(!valueless.are_too_many(FORGOTTEN_MAX + 1, KEYS_PER_FORGOTTEN, 0));
        assert_eq!(valueless.remove(SHARD, &key(7)), Some(location(7)));
        assert!(!valueless.are_too_many(0, 1, 0));
        assert_eq!(valueless.remove_older((KeyspaceId(0), SectorId(1)), u64::MAX), 0);
        assert_eq!(valueless.remove_older(SHARD, 9), 8);
        assert_eq!(valueless.remove_older(SHARD, u64::MAX) as u64, FORGOTTEN_MAX - 8);
        assert_eq!((valueless.iter().count(), valueless.forgotten), (0, 0));
    }
}
