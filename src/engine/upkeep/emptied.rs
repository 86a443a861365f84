//! Values that this node has emptied too early.
//!
//! Compaction empties a value that expired before the [reaping horizon](super::past): dot, stamp and expiry stay,
//! and the bytes are dropped. If this node's clock was ahead, other owners still serve the value. An emptied value
//! therefore counts as expired only while this node's clock agrees. Otherwise it counts as damaged: it is not
//! served, hashes differently, and is repaired from the other owners. If all of them mark it, no repair starts, and the
//! mark can outlive the expiry. From then on it changes only the hash.
//!
//! ```text
//! startup or a backward clock step, and an emptied value may not have expired
//!   --> search all keys, a slice per turn, and mark such siblings as damaged
//! ```

use crate::index::outline::{Kind, Outline, Stored};
use crate::limits::SWEEP_KEYS_PER_TURN;
use crate::shards::next_shard;
use crate::{Engine, StoredSibling};
use gtstore_protocol::types::{Key, Shard, WallMs};
use gtstore_protocol::version::Sibling;

/// The progress of the search for values emptied too early.
#[derive(Debug, Default)]
pub(crate) struct Emptied {
    /// An upper bound on the expiry of all emptied values.
    last_end: WallMs,
    /// Where the search resumes.
    cursor: Option<(Shard, Option<Key>)>,
}

impl Emptied {
    /// Raises the bound to cover a newly stored object.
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
    /// Searches the next slice of keys for emptied values that have not expired.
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
