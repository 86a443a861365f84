//! Drops the bytes of expired memory-only values (*empties* them) when memory is short, and finds values that this node
//! has emptied too early, because its clock was ahead.
//!
//! Compaction empties a value that expired before the [reaping horizon](super::past): dot, stamp and expiry stay, and
//! the bytes are dropped. If this node's clock was ahead, other owners still serve the value. An emptied value
//! therefore counts as expired only while this node's clock agrees. Otherwise it is marked as damaged: it is not
//! served, hashes differently, and is repaired from the other owners. If all owners mark it, no repair starts, and the
//! mark can outlive the expiry. After the expiry the mark affects only the hash.
//!
//! ```text
//! startup or a backward clock step, and an emptied value may not have expired
//!   --> search all keys, a slice per turn, and mark such siblings as damaged
//! ```

use crate::index::outline::{Kind, Outline, Stored};
use crate::limits::SWEEP_KEYS_PER_TURN;
use crate::shards::next_shard;
use crate::{Engine, StoredSibling};
use gtstore_protocol::types::{Key, Now, Shard, WallMs};
use gtstore_protocol::version::Sibling;

/// The progress of the search for values whose bytes this node has dropped before their expiry, because its clock was
/// ahead. Such values must be repaired from the other owners.
#[derive(Debug, Default)]
pub(crate) struct Emptied {
    /// An upper bound on the expiry of all values whose bytes were dropped as expired.
    last_end: WallMs,
    /// A time that most clocks of the cluster have reached.
    cluster_now: WallMs,
    /// Where the search resumes.
    cursor: Option<(Shard, Option<Key>)>,
}

impl Emptied {
    /// Raises `last_end` to the expiry of any of these siblings whose value was dropped as expired.
    pub(crate) fn note(&mut self, siblings: &[Sibling<Stored>]) {
        let emptied = siblings.iter().filter(|sibling| sibling.content.kind == Kind::Emptied);
        self.last_end = emptied.filter_map(|sibling| sibling.expiry).fold(self.last_end, WallMs::max);
    }

    /// Restarts the search. Called at startup and when the wall clock steps back.
    pub(crate) fn look_again(&mut self) {
        self.cursor = Some(Default::default());
    }
}

impl Engine {
    /// Sets a time that most clocks of the cluster have reached. When memory is short, the memory-only values that have
    /// expired by that time and by this node's clock are freed without a grace period.
    pub fn set_cluster_time(&mut self, now: WallMs) {
        self.emptied.cluster_now = now;
    }

    /// Does one turn's share of the sweep for expired values.
    pub(crate) fn sweep_expired(&mut self, now: Now) {
        let until = self.emptied.cluster_now.min(now.wall);
        for (shard, key) in self.index.sweep_expired(now, self.log.written_position()) {
            let Some(before) = self.outline(shard, &key) else { continue };
            let after = before.map(|it| match it.content.is_pinned() && it.has_expired(until) {
                true => Stored { kind: Kind::Emptied, slot: None, ..it.content },
                false => it.content,
            });
            if after != before {
                self.emptied.note(after.siblings());
                self.index.install(shard, &key, Some(&before), &after);
            }
        }
    }

    /// Searches the next slice of keys for values that were dropped as expired, but have not expired by the present
    /// clock.
    pub(crate) fn find_emptied(&mut self) {
        if self.past.wall() >= self.emptied.last_end {
            self.emptied.cursor = None;
        }
        let mut left = SWEEP_KEYS_PER_TURN;
        while left > 0
            && let Some((from, after)) = self.emptied.cursor.take()
        {
            let next = self.places(from).next();
            let Some(shard) = next else { return };
            let after = after.filter(|_| shard == from);
            let found: Vec<(Key, Outline)> = self.walk(shard, after.as_ref()).take(left).collect();
            left -= found.len();
            let last = found.last().map(|(key, _)| key.clone());
            for (key, outline) in &found {
                self.mark_emptied(shard, key, outline);
            }
            self.emptied.cursor = match left {
                0 => Some((shard, last)),
                _ => next_shard(shard).map(|next| (next, None)),
            };
        }
    }

    fn mark_emptied(&mut self, shard: Shard, key: &Key, before: &Outline) {
        let wall = self.past.wall();
        let is_early =
            |sibling: &Sibling<Stored>| sibling.content.kind == Kind::Emptied && sibling.is_lost(wall);
        if before.siblings().iter().any(|sibling| is_early(sibling) && !sibling.content.damaged) {
            let damaged = |sibling: &Sibling<Stored>| sibling.content.damaged || is_early(sibling);
            let after = before.map(|sibling| Stored { damaged: damaged(sibling), ..sibling.content });
            self.index.install(shard, key, Some(before), &after);
        }
    }
}
