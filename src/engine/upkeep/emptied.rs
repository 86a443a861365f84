//! Values that this node has emptied too early.
//!
//! Compaction empties a value once it is [long past](super::past): it keeps its name, its stamp and when it ended, and
//! what it said is gone here. Where this node's clock was ahead, others still give it to readers. So what is emptied
//! counts as over only while it is over by this node's clock as well. Else it is as good as lost here:
//! not told to readers, unlike the other owners' copies to the hash tree, and healed from those.
//!
//! ```text
//! the clock is set back, or the log has been opened, and something emptied has time to live again
//!   --> all keys are looked through, some in each turn, and those siblings marked as damaged
//! ```

use crate::engine::Engine;
use crate::engine::index::outline::{Kind, Outline, Stored};
use crate::engine::shards::next_shard;
use crate::limits::SWEEP_KEYS_PER_TURN;
use crate::types::{Key, Shard, WallMs};
use crate::version::Sibling;

/// How far the index has been looked through for such values.
#[derive(Debug, Default)]
pub(crate) struct Emptied {
    /// None that is held ends later.
    last_end: WallMs,
    /// Where the looking goes on.
    cursor: Option<(Shard, Option<Key>)>,
}

impl Emptied {
    /// Takes note of what is held from now on.
    pub(crate) fn note(&mut self, held: &Outline) {
        let emptied = held.siblings().iter().filter(|sibling| sibling.content.kind == Kind::Emptied);
        self.last_end = emptied.filter_map(|sibling| sibling.expiry).fold(self.last_end, WallMs::max);
    }

    /// The clock shows an earlier time than before, or is not known to have shown any.
    pub(crate) fn look_again(&mut self) {
        self.cursor = Some(Default::default());
    }
}

impl Engine {
    /// Looks through some more keys for what was emptied and has time to live.
    pub(in crate::engine) fn find_emptied(&mut self) {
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
