//! Finds the keys to reap in the shards that this node leads, a slice at a time. It sends no messages.
//!
//! The scan is slow while it finds little. Each key that it finds earns it [`REAP_LOOKS_PER_FIND`] further looks at
//! full speed. So it keeps pace with any rate of deletes, and costs in proportion to that rate, not to the keys stored.

use super::attendance::Attendance;
use crate::env::Env;
use crate::limits::{
    CONTEXT_GROWN, HISTORY_ACTORS_MAX, REAP_BATCH_BYTES_MAX, REAP_BUSY_MS, REAP_ERASING_MS, REAP_LOOK_KEYS,
    REAP_LOOK_MS, REAP_LOOKS_PER_FIND, REAP_LOOKS_SAVED_MAX, REAP_REST_MS,
};
use crate::replica::is_dead;
use gtstore_engine::Outline;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Slot;
use gtstore_protocol::types::{Key, NodeId, Shard, Stamp, WallMs};
use gtstore_protocol::wire::peer::{Place, ReapCandidate};
use std::collections::BTreeSet;

/// Keys to reap, by shard.
pub(super) type Candidates = Vec<(Place, Vec<ReapCandidate>)>;

/// The number of a pass of the scan, and a shard in that pass.
pub(super) type Position = (u64, Shard);

#[derive(Debug, Default)]
pub(super) struct Scan {
    /// Whether an erasure waits for the scan to find its keys.
    pub(super) is_erasing: bool,
    pass: u64,
    cursor: (Shard, Option<Key>),
    /// How many keys the scan may still look at at full speed.
    credit: usize,
    /// Whether this pass has found candidates.
    has_found: bool,
    /// The number of keys that were due and could not be reaped, in this pass and in the last.
    staying: (u64, u64),
}

/// The result of one step.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) candidates: Candidates,
    /// The position of the first candidate.
    pub(super) from: Position,
    /// The candidates' approximate bytes in memory.
    pub(super) bytes: usize,
    /// The highest stamp of each candidate, in their order.
    pub(super) stamps: Vec<Stamp>,
}

impl Scan {
    /// Looks at the next keys, and returns the candidates and the pause until the next step in milliseconds. `oldest`
    /// is the position of the oldest candidates that are not reaped yet. The next pass of the scan waits before that
    /// shard, so that it does not find the same keys again.
    pub(super) fn step(
        &mut self,
        attendance: &Attendance,
        stray: &BTreeSet<Shard>,
        oldest: Option<Position>,
        env: &Env,
    ) -> (Found, u64) {
        let (from, mut after) = std::mem::take(&mut self.cursor);
        let (mut found, mut looked, idle_until) = (Found::default(), 0, idle_until(env));
        for shard in env.replica.engine.places(from).filter(|&shard| leads(shard, env)) {
            let mut last = after.take().filter(|_| shard == from);
            let laps = oldest.is_some_and(|(pass, oldest)| pass < self.pass && oldest <= shard);
            let is_open = attendance.covers(shard, env) && !stray.contains(&shard) && is_settled(shard, env);
            let keeps_deletes = attendance.keeps_deletes(shard, env);
            for (key, outline) in env.replica.engine.walk(shard, last.clone().as_ref()) {
                if laps || looked >= REAP_LOOK_KEYS || found.bytes >= REAP_BATCH_BYTES_MAX {
                    self.cursor = (shard, last);
                    self.credit = self.credit.saturating_sub(looked);
                    return (found, if laps { REAP_LOOK_MS } else { self.pause_ms() });
                }
                looked += 1;
                match fate(&outline, idle_until, env) {
                    None => {}
                    Some(Fate::Reaped) if keeps_deletes && has_delete(&outline) => self.staying.0 += 1,
                    Some(fate) if is_open && !names_any(&outline, &attendance.excluded, env) => {
                        self.credit = (self.credit + REAP_LOOKS_PER_FIND).min(REAP_LOOKS_SAVED_MAX);
                        self.has_found = true;
                        found.add((self.pass, shard), &key, &outline, fate, env);
                    }
                    Some(fate) => self.staying.0 += u64::from(fate == Fate::Reaped),
                }
                last = Some(key);
            }
        }
        (self.pass, self.staying) = (self.pass + 1, (0, self.staying.0));
        self.credit = self.credit.saturating_sub(looked);
        (found, if std::mem::take(&mut self.has_found) { REAP_LOOK_MS } else { REAP_REST_MS })
    }

    fn pause_ms(&self) -> u64 {
        match self.credit {
            0 if self.is_erasing => REAP_ERASING_MS,
            0 => REAP_LOOK_MS,
            _ => REAP_BUSY_MS,
        }
    }

    /// Notes that candidates have dropped out, and will be found again. Takes back the credit that they have earned.
    pub(super) fn note_stayed(&mut self, keys: usize) {
        self.staying.0 += keys as u64;
        self.credit = self.credit.saturating_sub(keys * REAP_LOOKS_PER_FIND);
    }

    /// About how many keys are due and could not be reaped.
    pub(super) fn staying(&self) -> u64 {
        self.staying.0.max(self.staying.1)
    }
}

impl Found {
    fn add(&mut self, position: Position, key: &Key, outline: &Outline, fate: Fate, env: &Env) {
        let (shard, context) = (position.1, outline.context().clone());
        self.bytes += size_of::<ReapCandidate>() + key.len() + 16 * context.entries().len();
        self.stamps.push(outline.highest_stamp());
        let digest = env.replica.digest(outline, key);
        let candidate = ReapCandidate { key: key.clone(), digest, context, stays: fate == Fate::Trimmed };
        if self.candidates.is_empty() {
            self.from = position;
        }
        match self.candidates.last_mut().filter(|(place, _)| place.shard() == shard) {
            Some((_, candidates)) => candidates.push(candidate),
            None => self.candidates.push((env.base.view.place(shard), vec![candidate])),
        }
    }
}

/// What a round would do to a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fate {
    Reaped,
    Trimmed,
}

/// Whether this node leads the reaping of a shard, which the first owner that is up does. Strong shards are reaped by
/// their checkpoints instead.
fn leads(shard: Shard, env: &Env) -> bool {
    let mut owners = env.base.view.slots_of(shard).iter().map(Slot::holder);
    !shard.0.is_strong() && owners.find(|&owner| env.reaches(owner)) == Some(env.me())
}

fn is_settled(shard: Shard, env: &Env) -> bool {
    (!env.base.view.is_moving(shard) || env.is_planted(Mutant::ReapWhileMoving))
        && env.replica.may_reap(shard)
}

/// The time up to which a key's stamp counts as old enough for reaping. Some peer's clock must have reached that time
/// too, because reaping a key raises the stamps of all new keys in the cluster above its own.
fn idle_until(env: &Env) -> WallMs {
    let peers = env.peers.all().map(|peer| env.peers.heartbeat(peer).long_past.0).max();
    let reached = peers.map_or(u64::MAX, |past| past.saturating_add(env.base.options.reap_after_ms));
    env.replica.engine.long_past().min(WallMs(reached))
}

/// Decides whether a reaping round would remove a key, trim its causal context, or leave it alone (`None`).
///
/// A key is removed if all its siblings have long been tombstones or expired. A context with far more entries than the
/// key has siblings is trimmed once the key has long been idle, or as soon as it reaches 1/4 of `HISTORY_ACTORS_MAX`.
///
/// That threshold is 3/4 if the key's timestamp is in the future. Trimming such a key raises the timestamps of all new
/// keys above its own, so none of them could be reaped until that future time.
fn fate(outline: &Outline, idle_until: WallMs, env: &Env) -> Option<Fate> {
    let past = env.replica.engine.long_past();
    let is_idle = outline.siblings().iter().all(|sibling| sibling.stamp.wall() <= idle_until);
    if is_idle && is_dead(outline, past) {
        return Some(Fate::Reaped);
    }
    let entries = outline.context().entries().len();
    let has_grown = entries >= outline.siblings().len() + CONTEXT_GROWN;
    let is_ahead = outline.highest_stamp().wall() > env.cluster_now();
    let is_urgent = entries >= HISTORY_ACTORS_MAX / 4 * if is_ahead { 3 } else { 1 };
    (has_grown && (is_idle || is_urgent)).then_some(Fate::Trimmed)
}

/// Whether a dead key has the tombstone of a delete, and not only expired values.
fn has_delete(outline: &Outline) -> bool {
    outline.siblings().iter().any(|sibling| sibling.expiry.is_none())
}

/// Whether an excluded member has coordinated a write of the key. Such a member keeps its own writes when it returns,
/// so only the tombstone can remove them.
fn names_any(outline: &Outline, excluded: &[NodeId], env: &Env) -> bool {
    outline.context().entries().iter().any(|(actor, _)| excluded.contains(&actor.node))
        && !env.is_planted(Mutant::ReapWritesOfExcluded)
}
