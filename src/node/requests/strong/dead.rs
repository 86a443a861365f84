//! Finds the tombstones and expired values of a strong shard, and what transactions have left in it, a slice of its
//! keys at a time. No messages here.

use crate::engine::Outline;
use crate::limits::{REAPED_AT_ONCE, RECEIPT_MS, STUCK_AT_ONCE, STUCK_MS, TRANSFER_CHUNK_BYTES};
use crate::mutant::Mutant;
use crate::node::env::Env;
use crate::register::is_pinned;
use crate::types::{Key, Shard, Stamp, WallMs};

/// A walk through the keys of one shard.
#[derive(Debug, Default)]
pub(super) struct Walk {
    after: Option<Key>,
    pub(super) dead: Vec<Key>,
    /// Registers that have been pinned for long.
    pub(super) stuck: Vec<Key>,
    bytes: usize,
}

impl Walk {
    /// Looks at up to `budget` keys, and lowers `due` to when the first of them can be removed. Returns whether the
    /// walk is over.
    pub(super) fn step(&mut self, shard: Shard, due: &mut WallMs, budget: &mut usize, env: &Env) -> bool {
        let (after, now) = (self.after.take(), env.cluster_time().map_or(WallMs(0), |time| time.earliest));
        for (key, outline) in env.replica.engine.walk(shard, after.as_ref()) {
            let removable = removable_at(&outline, env);
            let mut at = removable;
            if let Some(stamp) = pinned_since(&outline, env) {
                let is_stuck = stamp.wall().0.abs_diff(now.0) >= STUCK_MS;
                self.stuck.extend((is_stuck && self.stuck.len() < STUCK_AT_ONCE).then(|| key.clone()));
                at = WallMs(STUCK_MS + if is_stuck { now.0 } else { stamp.wall().0 });
            }
            *due = (*due).min(at);
            if removable <= now {
                self.bytes += key.len();
                self.dead.push(key.clone());
            }
            *budget = budget.saturating_sub(1);
            if self.is_full() || *budget == 0 {
                self.after = Some(key);
                return self.is_full();
            }
        }
        true
    }

    /// Whether it has found as many keys as one checkpoint removes.
    pub(super) fn is_full(&self) -> bool {
        self.dead.len() >= REAPED_AT_ONCE || self.bytes >= TRANSFER_CHUNK_BYTES
    }
}

/// When a register with this stamp and expiry needs a walk: it has been pinned for long, or else it has ended and its
/// receipts have run out.
pub(super) fn due_of(stamp: Stamp, expiry: Option<WallMs>, env: &Env) -> WallMs {
    if pins(stamp, env) {
        return WallMs(stamp.wall().min(env.base.now.wall).0 + STUCK_MS);
    }
    let kept_ms = RECEIPT_MS.min(env.base.options.reap_after_ms);
    expiry.unwrap_or(WallMs(u64::MAX)).max(WallMs(stamp.wall().0 + kept_ms + 1))
}

/// Whether a register can be removed now.
pub(super) fn is_dead(outline: &Outline, env: &Env) -> bool {
    env.cluster_time().is_some_and(|time| removable_at(outline, env) <= time.earliest)
}

fn removable_at(outline: &Outline, env: &Env) -> WallMs {
    let unpinned = outline.winner().filter(|sibling| !pins(sibling.stamp, env));
    unpinned.map_or(WallMs(u64::MAX), |sibling| due_of(sibling.stamp, sibling.expiry, env))
}

/// The stamp of a register that a transaction still needs.
pub(super) fn pinned_since(outline: &Outline, env: &Env) -> Option<Stamp> {
    outline.winner().map(|sibling| sibling.stamp).filter(|&stamp| pins(stamp, env))
}

fn pins(stamp: Stamp, env: &Env) -> bool {
    is_pinned(stamp) && !env.is_planted(Mutant::ReapPinned)
}
