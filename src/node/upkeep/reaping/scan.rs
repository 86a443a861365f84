//! Finds the keys to reap in the sectors that this node leads, a few keys at a time. No messages here.

use crate::engine::Outline;
use crate::limits::{
    CONTEXT_GROWN, HISTORY_ACTORS_MAX, REAP_LOOK_KEYS, REAPED_AT_ONCE, TRANSFER_CHUNK_BYTES,
};
use crate::mutant::Mutant;
use crate::node::env::Env;
use crate::node::replica::is_dead;
use crate::types::{Key, Shard, Stamp};
use crate::wire::peer::{Place, ReapCandidate};

/// Keys to reap, by shard.
pub(super) type Candidates = Vec<(Place, Vec<ReapCandidate>)>;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Scan {
    cursor: Option<(Shard, Option<Key>)>,
    /// The candidates found since the last round, their number, and about their bytes in a message.
    found: Candidates,
    count: usize,
    bytes: usize,
    /// The highest stamp of any candidate so far.
    pub(super) highest: Stamp,
}

impl Scan {
    /// Looks at the next keys. Returns whether it has reached the end, and will begin again.
    pub(super) fn step(&mut self, env: &Env) -> bool {
        let (from, mut after) = self.cursor.take().unwrap_or_default();
        let mut looked = 0;
        for shard in env.replica.engine.places(from).filter(|&shard| leads(shard, env)) {
            let after = after.take().filter(|_| shard == from);
            let (mut found, mut last) = (Vec::new(), None);
            for (key, outline) in env.replica.engine.walk(shard, after.as_ref()) {
                if looked >= REAP_LOOK_KEYS || self.is_full() {
                    self.cursor = Some((shard, last));
                    break;
                }
                looked += 1;
                if let Some(candidate) = candidate(&key, &outline, env) {
                    self.count += 1;
                    self.highest = self.highest.max(outline.highest_stamp());
                    self.bytes += 32 + key.len() + 16 * candidate.context.entries().len();
                    found.push(candidate);
                }
                last = Some(key);
            }
            if !found.is_empty() {
                self.found.push((env.base.view.place(shard), found));
            }
            if self.cursor.is_some() {
                return false;
            }
        }
        true
    }

    /// The candidates for a round, once they fill a message or the scan has reached the end.
    pub(super) fn take(&mut self) -> Option<Candidates> {
        let is_ready = self.count > 0 && (self.is_full() || self.cursor.is_none());
        is_ready.then(|| {
            (self.count, self.bytes) = (0, 0);
            std::mem::take(&mut self.found)
        })
    }

    fn is_full(&self) -> bool {
        self.bytes >= TRANSFER_CHUNK_BYTES || self.count >= REAPED_AT_ONCE
    }
}

/// The leader is the first owner, if its copy is complete and the sector is not moving. Strong shards are reaped
/// by their checkpoints.
fn leads(shard: Shard, env: &Env) -> bool {
    env.base.view.slots_of(shard).first().is_some_and(|slot| slot.holder() == env.me())
        && (!env.base.view.is_moving(shard.1) || env.is_planted(Mutant::ReapWhileMoving))
        && !shard.0.is_strong()
        && !env.replica.is_incomplete(shard)
}

/// A key is a candidate if it has been dead for long, or if its context has far more entries than it has siblings. Such
/// a context is trimmed when the key has been idle for long, or at once if it nears its limit.
fn candidate(key: &Key, outline: &Outline, env: &Env) -> Option<ReapCandidate> {
    let past = env.replica.engine.long_past();
    let is_idle = outline.siblings().iter().all(|sibling| sibling.stamp.wall() <= past);
    let goes = is_idle && is_dead(outline, past);
    let entries = outline.context().entries().len();
    let has_grown =
        entries >= outline.siblings().len() + CONTEXT_GROWN && (is_idle || entries >= HISTORY_ACTORS_MAX / 4);
    (goes || has_grown).then(|| ReapCandidate {
        key: key.clone(),
        digest: env.replica.digest(outline, key),
        context: outline.context().clone(),
        stays: !goes,
    })
}
