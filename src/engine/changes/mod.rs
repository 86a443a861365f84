//! Which keys have changed, for watches (`docs/design/watch.md`).
//!
//! The `ring` has the latest names of the keyspaces that are followed. Older changes are found by the log positions in
//! the index, unless their last trace is gone.

mod ring;

pub use ring::Name;

use crate::Engine;
use crate::index::outline::Outline;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, KeyspaceId, Shard};
use ring::Ring;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Changes {
    ring: Ring,
    /// The ring has all changes of each of these keyspaces from that number on.
    followed: BTreeMap<KeyspaceId, u64>,
    is_muted: bool,
    /// Changes below these log positions may have left no trace: in one keyspace, and in any before this start.
    untraced: BTreeMap<KeyspaceId, u64>,
    untraced_at_start: u64,
}

impl Engine {
    /// From now on the ring gets the names of a keyspace's changed keys.
    pub fn follow(&mut self, keyspace: KeyspaceId) {
        let Changes { ring, followed, .. } = &mut self.changes;
        followed.entry(keyspace).or_insert_with(|| ring.skip());
    }

    /// Ends [`follow`](Self::follow).
    pub fn unfollow(&mut self, keyspace: KeyspaceId) {
        self.changes.followed.remove(&keyspace);
        if self.changes.followed.is_empty() {
            self.changes.ring.clear();
        }
    }

    /// While muted, changes are not named. That is for copies of what other nodes have named.
    pub fn mute_changes(&mut self, is_muted: bool) {
        self.changes.is_muted = is_muted;
    }

    /// The number that the next name gets.
    #[must_use]
    pub fn next_name(&self) -> u64 {
        self.changes.ring.end
    }

    /// Whether the ring has every change of a keyspace from this number on.
    #[must_use]
    pub fn has_names(&self, keyspace: KeyspaceId, number: u64) -> bool {
        let Changes { ring, followed, .. } = &self.changes;
        followed.get(&keyspace).is_some_and(|&first| (first.max(ring.floor)..=ring.end).contains(&number))
    }

    /// The names in the ring from this number on, of all keyspaces.
    pub fn names_since(&self, number: u64) -> impl Iterator<Item = Name<'_>> {
        self.changes.ring.since(number)
    }

    /// Whether every change of a keyspace from this log position on can still be found by
    /// [`stored_keys`](Self::stored_keys) and [`valueless_keys`](Self::valueless_keys).
    #[must_use]
    pub fn has_traces(&self, keyspace: KeyspaceId, log: u64) -> bool {
        let Changes { untraced, untraced_at_start, .. } = &self.changes;
        log >= *untraced_at_start && untraced.get(&keyspace).is_none_or(|&below| log >= below)
    }

    /// A shard's keys after this one, each with the log position of its latest value.
    pub fn stored_keys(&self, shard: Shard, after: Option<&Key>) -> impl Iterator<Item = (Key, u64)> {
        let latest = |outline: &Outline| {
            let locations = outline.siblings().iter().map(|sibling| sibling.content.location);
            locations.map(|location| location.map_or(u64::MAX, |it| it.position)).max().unwrap_or(0)
        };
        self.walk(shard, after).map(move |(key, outline)| (key, latest(&outline)))
    }

    /// Likewise the keys whose latest record has no value, among them the forgotten ones.
    pub fn valueless_keys(&self, shard: Shard, after: Option<&Key>) -> impl Iterator<Item = (Key, u64)> {
        let records = self.valueless.after(shard, after.map(AsRef::as_ref));
        records.map(|(key, location)| (Key::copy_from_slice(key), location.position))
    }

    /// Names a key that is about to change, before its record is appended.
    #[inline]
    pub(crate) fn name_change(&mut self, (keyspace, _): Shard, key: &[u8]) {
        let changes = &mut self.changes;
        if !changes.followed.is_empty() && !changes.is_muted && changes.followed.contains_key(&keyspace) {
            changes.ring.push(keyspace, key, self.log.end());
        }
    }

    /// The record of a forgotten key at this log position is dropped.
    pub(crate) fn lose_forgotten(&mut self, (keyspace, _): Shard, position: u64) {
        if !self.settings.planted.is(Mutant::ResumePastForgotten) {
            self.lose_traces(keyspace, position + 1);
        }
    }

    /// A shard is dropped at this log position. If it `is_lost`, its keys change without being named.
    pub(crate) fn lose_shard(&mut self, (keyspace, _): Shard, position: u64, is_lost: bool) {
        if !self.settings.planted.is(Mutant::ResumePastDrop) {
            self.lose_traces(keyspace, position + 1);
        }
        if is_lost && self.changes.followed.remove(&keyspace).is_some() {
            self.follow(keyspace);
        }
    }

    fn lose_traces(&mut self, keyspace: KeyspaceId, below: u64) {
        let known = self.changes.untraced.entry(keyspace).or_default();
        *known = below.max(*known);
    }

    /// Works out what earlier processes may have lost track of: the log is whole only behind its last hole.
    pub(crate) fn find_untraced(&mut self) {
        let (mut whole_from, mut end) = (0, 0);
        for (start, segment) in self.segments.before(u64::MAX) {
            whole_from = if start == end { whole_from } else { start };
            whole_from = if segment.damaged { segment.end } else { whole_from };
            end = segment.end;
        }
        if !self.settings.planted.is(Mutant::ResumePastForgotten) {
            self.changes.untraced_at_start = if end == self.log.end() { whole_from } else { self.log.end() };
        }
        let records: Vec<_> = self.shelf_records.values_mut().map(|(record, _)| *record).collect();
        for record in records.into_iter().filter(|record| record.dropped_below > 0) {
            self.lose_shard((record.keyspace, record.sector), record.dropped_below, false);
        }
    }
}
