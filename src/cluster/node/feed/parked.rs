//! The polls that wait for a change, indexed so that the polls for a changed key are found without scanning the others.

use super::Asked;
use gtstore_protocol::types::{Instant, KeyspaceId};
use gtstore_protocol::wire::peer::Poll;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use twox_hash::XxHash3_64;

#[derive(Debug, Default)]
pub(super) struct Parked {
    /// The polls, ordered by their deadlines.
    polls: BTreeMap<Id, Asked>,
    /// The polls by the hash of the key or prefix that they watch. A collision only ends a wait early.
    by_hash: BTreeSet<(u64, Id)>,
    /// How many polls watch a prefix of each length.
    prefix_lengths: BTreeMap<usize, usize>,
    last: u64,
}

/// A poll's deadline, and its number.
type Id = (Instant, u64);

impl Parked {
    pub(super) fn len(&self) -> usize {
        self.polls.len()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.polls.first_key_value().map(|(id, _)| id.0)
    }

    pub(super) fn insert(&mut self, until: Instant, asked: Asked) {
        self.last += 1;
        let (id, keys) = ((until, self.last), &asked.poll.keys);
        if keys.is_prefix {
            *self.prefix_lengths.entry(keys.bytes.len()).or_default() += 1;
        }
        self.by_hash.insert((hash_of(&asked.poll), id));
        self.polls.insert(id, asked);
    }

    /// Takes the polls that watch a key.
    pub(super) fn take_for(&mut self, keyspace: KeyspaceId, key: &[u8], taken: &mut Vec<Asked>) {
        let prefixes = self.prefix_lengths.keys().map_while(|&length| key.get(..length));
        let hashes = prefixes.map(|prefix| hash(keyspace, prefix, true)).chain([hash(keyspace, key, false)]);
        let of_hash = |hash| self.by_hash.range((hash, Id::default())..).take_while(move |it| it.0 == hash);
        let ids: Vec<Id> = hashes.flat_map(of_hash).map(|&(_, id)| id).collect();
        taken.extend(ids.into_iter().filter_map(|id| self.remove(id)));
    }

    /// Takes a poll whose deadline is not after `time`.
    pub(super) fn take_due(&mut self, time: Instant) -> Option<Asked> {
        let id = *self.polls.keys().next().filter(|id| id.0 <= time)?;
        self.remove(id)
    }

    fn remove(&mut self, id: Id) -> Option<Asked> {
        let asked = self.polls.remove(&id)?;
        self.by_hash.remove(&(hash_of(&asked.poll), id));
        let keys = &asked.poll.keys;
        if let (true, Entry::Occupied(mut count)) =
            (keys.is_prefix, self.prefix_lengths.entry(keys.bytes.len()))
        {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
        Some(asked)
    }
}

fn hash_of(poll: &Poll) -> u64 {
    hash(poll.keyspace, &poll.keys.bytes, poll.keys.is_prefix)
}

fn hash(keyspace: KeyspaceId, bytes: &[u8], is_prefix: bool) -> u64 {
    XxHash3_64::oneshot_with_seed(u64::from(keyspace.0) << 1 | u64::from(is_prefix), bytes)
}
