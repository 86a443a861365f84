//! Which keys have changed, for watches (`docs/design/watch.md`).
//!
//! The `ring` holds the most recently changed keys of the watched keyspaces. Older changes are found through the log
//! positions in the index, unless compaction or a dropped shard has removed their last trace.

mod ring;

pub use ring::Name;

use crate::Engine;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Key, KeyspaceId, Shard};
use ring::Ring;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Changes {
    ring: Ring,
    /// The watched keyspaces, each with the sequence number from which the ring has recorded all of its changes.
    followed: BTreeMap<KeyspaceId, u64>,
    is_muted: bool,
    /// `untraced` has, per keyspace, the log position below which changes may have left no trace in the index.
    /// `untraced_at_start` is such a position for all keyspaces, computed at startup.
    untraced: BTreeMap<KeyspaceId, u64>,
    untraced_at_start: u64,
}

impl Changes {
    /// An estimate of the memory used, in bytes.
    pub(crate) fn bytes(&self) -> usize {
        self.ring.bytes()
    }
}

impl Engine {
    /// Starts recording a keyspace's changed keys in the ring.
    pub fn follow(&mut self, keyspace: KeyspaceId) {
        let Changes { ring, followed, .. } = &mut self.changes;
        followed.entry(keyspace).or_insert_with(|| ring.skip());
    }

    /// Stops recording a keyspace's changed keys. The ring is freed when no keyspace is watched any more.
    pub fn unfollow(&mut self, keyspace: KeyspaceId) {
        self.changes.followed.remove(&keyspace);
        if self.changes.followed.is_empty() {
            self.changes.ring.clear();
        }
    }

    /// Suspends or resumes the recording of changed keys. It is suspended while a moved shard is copied in, because the
    /// old owners have already reported those changes to watchers.
    pub fn mute_changes(&mut self, is_muted: bool) {
        self.changes.is_muted = is_muted;
    }

    /// The sequence number that the next changed key gets in the ring.
    #[must_use]
    pub fn next_name(&self) -> u64 {
        self.changes.ring.end
    }

    /// A log position at or after which the records of all later changes lie, also after a crash.
    #[must_use]
    pub fn next_trace(&self) -> u64 {
        self.committable.floor(self.log.watermark())
    }

    /// Whether the ring still holds every change of a keyspace from sequence number `number` on.
    #[must_use]
    pub fn has_names(&self, keyspace: KeyspaceId, number: u64) -> bool {
        let Changes { ring, followed, .. } = &self.changes;
        followed.get(&keyspace).is_some_and(|&first| (first.max(ring.floor)..=ring.end).contains(&number))
    }

    /// The changed keys of all keyspaces in the ring, from sequence number `number` on.
    pub fn names_since(&self, number: u64) -> impl Iterator<Item = Name<'_>> {
        self.changes.ring.since(number)
    }

    /// Whether every change of a keyspace from this log position on can still be found by
    /// the locations of the stored values, and by [`valueless_keys`](Self::valueless_keys).
    #[must_use]
    pub fn has_traces(&self, keyspace: KeyspaceId, log: u64) -> bool {
        let Changes { untraced, untraced_at_start, .. } = &self.changes;
        log >= *untraced_at_start && untraced.get(&keyspace).is_none_or(|&below| log >= below)
    }

    /// A shard's keys after the key `after` whose latest record has no value, each with that record's log position.
    /// Keys that were removed for good are included.
    pub fn valueless_keys(&self, shard: Shard, after: Option<&Key>) -> impl Iterator<Item = (Key, u64)> {
        let records = self.valueless.after(shard, after.map(AsRef::as_ref));
        records.map(|(key, location)| (Key::copy_from_slice(key), location.position))
    }

    /// Records a changed key in the ring if its keyspace is watched. Call this before its log record is appended.
    #[inline]
    pub(crate) fn name_change(&mut self, (keyspace, _): Shard, key: &[u8]) {
        let changes = &mut self.changes;
        if !changes.followed.is_empty() && !changes.is_muted && changes.followed.contains_key(&keyspace) {
            changes.ring.push(keyspace, key, self.committable.floor(self.log.end()));
        }
    }

    /// Notes that compaction has dropped the record at `position`, which said that a key was removed. A watch cannot
    /// resume from before it.
    pub(crate) fn lose_forgotten(&mut self, (keyspace, _): Shard, position: u64) {
        if !self.settings.planted.is(Mutant::ResumePastForgotten) {
            self.lose_traces(keyspace, position + 1);
        }
    }

    /// Notes that a shard was dropped at log position `position`, so a watch cannot resume from before it. If the shard
    /// `is_lost` to damage, its keys changed without entering the ring, so positions in the ring become invalid too.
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

    /// Computes at startup the log position from which all changes can still be traced. That is the end of the last
    /// removed or damaged segment, or of a keyspace's last dropped shard.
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
