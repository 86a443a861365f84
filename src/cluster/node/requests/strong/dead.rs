//! Finds the tombstones and expired values of a strong shard, and what transactions have left in it, a slice of its
//! keys at a time. No messages here.

use super::orphans::{Orphans, Suspects};
use crate::limits::{CHECKPOINT_KEY_BYTES_MAX, STRONG_STAMP_AHEAD_MS, STRONG_SWEEP_MS, STUCK_AT_ONCE};
use crate::node::env::Env;
use crate::node::replica::ballot_of;
use crate::register::is_pinned;
use crate::values::events::Event;
use crate::values::pages::PageName;
use gtstore_engine::Outline;
use gtstore_protocol::limits::{REAPED_AT_ONCE, RECEIPT_MS, STUCK_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Instant, Key, Shard, Stamp, WallMs};

/// The search for the dead keys of one shard.
#[derive(Debug, Default)]
pub(super) struct DeadKeys {
    /// No key can be removed before this time.
    pub(super) due: WallMs,
    /// The cluster's time at the sweep's last visit.
    visited: WallMs,
    walk: Option<Walk>,
    /// Keys for the next checkpoint, and their bytes.
    batch: (Vec<Key>, usize),
    /// Dead keys that the latest walk has found, less those removed since.
    unremoved: u64,
    /// What the last finished walk has left of them.
    backlog: u64,
    /// Registers up to this ballot have outlived their receipts, by the monotonic clock.
    aged: Ballot,
    /// The next such ballot, and when it was the latest.
    aging: (Ballot, Instant),
    pub(super) orphans: Orphans,
}

/// Spreads the removals of all shards over the loop's turns. Many comparisons can end in one turn: after a pass of the
/// sweep, when a learner asks for checkpoints, or when a slow owner answers.
#[derive(Debug, Default)]
pub(super) struct RemovalPace {
    /// The keys that checkpoints have taken in the period that ends at `until`.
    taken: usize,
    until: Instant,
}

/// A walk through the shard's keys.
#[derive(Debug, Default)]
struct Walk {
    after: Option<Key>,
    /// The registers that it has reported as stuck.
    stuck: usize,
    /// The copy is complete, so pages are compared with their heads.
    judges_pages: bool,
}

/// What a slice of a walk hands to others.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Registers that have been pinned for long.
    pub(super) stuck: Vec<Key>,
    pub(super) suspects: Vec<Suspects>,
    /// Values that have expired, and are to be written as deleted for the sake of their event.
    pub(super) expired: Vec<Key>,
}

impl DeadKeys {
    /// The sweep visits the shard, whose leader has proposed up to `latest` and has no checkpoint under way. Returns
    /// whether a walk begins.
    pub(super) fn visit(&mut self, latest: Ballot, has_checkpoint: bool, env: &Env) -> bool {
        if env.now() >= self.aging.1.after_ms(kept_ms(env)) {
            self.aged = std::mem::replace(&mut self.aging, (latest, env.now())).0;
        }
        let (Some(time), None) = (env.cluster_time(), &self.walk) else { return false };
        if time.latest < std::mem::replace(&mut self.visited, time.earliest) {
            // The clocks were ahead, and so may `due` be.
            self.due = WallMs(0);
        }
        self.backlog = self.unremoved;
        if (has_checkpoint && self.orphans.is_due(latest, env)) || self.due <= time.earliest {
            if has_checkpoint {
                self.orphans.begin(self.aged, env.now().after_ms(kept_ms(env)));
            }
            let walk = Walk { judges_pages: has_checkpoint, ..Walk::default() };
            (self.walk, self.due, self.unremoved) = (Some(walk), WallMs(u64::MAX), 0);
            self.batch = Default::default();
        }
        self.walk.is_some()
    }

    /// Looks at up to `budget` keys, or until the batch is full. Returns whether the walk is over.
    pub(super) fn walk_on(
        &mut self,
        shard: Shard,
        budget: &mut usize,
        found: &mut Findings,
        env: &mut Env,
    ) -> bool {
        let mut pages = Vec::new();
        let is_over = self.look_at_keys(shard, budget, (found, &mut pages), env);
        self.orphans.judge(shard, pages, &mut found.suspects, env);
        is_over
    }

    fn look_at_keys(
        &mut self,
        shard: Shard,
        budget: &mut usize,
        (Findings { stuck, expired, .. }, pages): (&mut Findings, &mut Vec<Key>),
        env: &Env,
    ) -> bool {
        let Some(mut walk) = self.walk.take() else { return true };
        if self.has_full_batch() {
            // No checkpoint has taken it, so its keys are only counted.
            self.batch = Default::default();
        }
        let (after, now) = (walk.after.take(), env.cluster_time().map_or(WallMs(0), |time| time.earliest));
        for (key, outline) in env.replica.engine.walk(shard, after.as_ref()) {
            let removable = self.removable_at(shard, &outline, env);
            let mut at = removable;
            if let Some(stamp) = pinned_since(&outline, env) {
                // A stamp in the future says nothing of its age.
                let is_stuck = stamp.wall().0.saturating_add(STUCK_MS) <= now.0
                    || ballot_of(&outline).is_some_and(|ballot| stamp.wall() > now && ballot <= self.aged);
                if is_stuck && walk.stuck < STUCK_AT_ONCE {
                    walk.stuck += 1;
                    stuck.push(key.clone());
                }
                at = WallMs(STUCK_MS + if is_stuck { now.0 } else { stamp.wall().0.min(now.0) });
            }
            if let Some(expiry) = outline.winner().and_then(|it| reported_expiry(it.stamp, it.expiry, env)) {
                expired.extend((expiry <= now).then(|| key.clone()));
                at = expiry;
            }
            self.due = self.due.min(at);
            if walk.judges_pages && at == WallMs(u64::MAX) && PageName::of(&key).is_some() {
                pages.push(key.clone());
            }
            if removable <= now {
                (self.unremoved, self.batch.1) = (self.unremoved + 1, self.batch.1 + key.len());
                self.batch.0.push(key.clone());
            }
            *budget = budget.saturating_sub(1);
            if self.has_full_batch() || *budget == 0 {
                self.walk = Some(Walk { after: Some(key), ..walk });
                return false;
            }
        }
        true
    }

    /// The keys for a checkpoint. Some may have been written since. None are taken if other shards have just taken
    /// [`REAPED_AT_ONCE`]; a later checkpoint or walk then has them.
    pub(super) fn take_batch(&mut self, pace: &mut RemovalPace, now: Instant) -> Vec<Key> {
        if now >= pace.until {
            *pace = RemovalPace { taken: 0, until: now.after_ms(STRONG_SWEEP_MS.0) };
        }
        if pace.taken >= REAPED_AT_ONCE {
            return Vec::new();
        }
        pace.taken += self.batch.0.len();
        std::mem::take(&mut self.batch).0
    }

    /// This many keys of the batches are dead no more: removed, or written again.
    pub(super) fn note_gone(&mut self, count: usize) {
        self.unremoved = self.unremoved.saturating_sub(count as u64);
    }

    /// Whether no key will ever be due.
    pub(super) fn is_at_rest(&self) -> bool {
        self.due == WallMs(u64::MAX)
            && self.walk.is_none()
            && !self.has_batch()
            && self.backlog == 0
            && self.orphans.is_at_rest()
    }

    pub(super) fn has_batch(&self) -> bool {
        !self.batch.0.is_empty()
    }

    /// Whether it has found as many keys as one checkpoint removes.
    pub(super) fn has_full_batch(&self) -> bool {
        self.batch.0.len() >= REAPED_AT_ONCE || self.batch.1 >= CHECKPOINT_KEY_BYTES_MAX
    }

    /// The keys that were due and could not be removed.
    pub(super) fn backlog(&self) -> u64 {
        self.backlog
    }

    /// Whether a register can be removed now.
    pub(super) fn is_dead(&self, shard: Shard, outline: &Outline, env: &Env) -> bool {
        env.cluster_time().is_some_and(|time| self.removable_at(shard, outline, env) <= time.earliest)
    }

    /// If the clocks were ahead, the shard's horizon may be in the future, and with it the stamps of all new keys.
    /// Those go by their ballots' age. Stamps far above the horizon do not, because they would take it there.
    fn removable_at(&self, shard: Shard, outline: &Outline, env: &Env) -> WallMs {
        let is_free = |stamp, expiry| !pins(stamp, env) && reported_expiry(stamp, expiry, env).is_none();
        let Some(sibling) = outline.winner().filter(|sibling| is_free(sibling.stamp, sibling.expiry)) else {
            return WallMs(u64::MAX);
        };
        let (due, end) =
            (due_of(sibling.stamp, sibling.expiry, env), sibling.expiry.unwrap_or(WallMs(u64::MAX)));
        let is_future = sibling.stamp.wall().0 > self.visited.0.saturating_add(STUCK_MS);
        if !is_future || env.is_planted(Mutant::ReapByStamps) {
            return due;
        }
        let horizon = env.replica.engine.votes(shard).reaped.wall();
        match ballot_of(outline) {
            _ if sibling.stamp.wall().0 > horizon.0.saturating_add(RECEIPT_MS + STRONG_STAMP_AHEAD_MS) => due,
            Some(ballot) if ballot <= self.aged => end,
            Some(_) | None => end.max(WallMs(env.cluster_now().0 + kept_ms(env) + 1)),
        }
    }
}

/// When a register that is written with this stamp and expiry needs a walk: it has been pinned for long, or else it has
/// ended and its receipts have run out.
pub(super) fn first_due(stamp: Stamp, expiry: Option<WallMs>, env: &Env) -> WallMs {
    let stamp_by_now = stamp.min(Stamp::at(WallMs(env.base.now.wall.0 + STRONG_STAMP_AHEAD_MS)));
    match pins(stamp, env) {
        true => WallMs(stamp.wall().min(env.base.now.wall).0 + STUCK_MS),
        false => reported_expiry(stamp, expiry, env).unwrap_or_else(|| due_of(stamp_by_now, expiry, env)),
    }
}

/// The expiry of a value whose end needs a keyspace notification. No checkpoint may remove it before that.
#[inline]
fn reported_expiry(stamp: Stamp, expiry: Option<WallMs>, env: &Env) -> Option<WallMs> {
    expiry.filter(|&at| at > WallMs::DELETED && env.base.classes.sends(Event::EXPIRED) && !pins(stamp, env))
}

/// The stamp of a register that a transaction or a lease still needs.
pub(super) fn pinned_since(outline: &Outline, env: &Env) -> Option<Stamp> {
    outline.winner().map(|sibling| sibling.stamp).filter(|&stamp| pins(stamp, env))
}

fn due_of(stamp: Stamp, expiry: Option<WallMs>, env: &Env) -> WallMs {
    expiry.unwrap_or(WallMs(u64::MAX)).max(WallMs(stamp.wall().0 + kept_ms(env) + 1))
}

/// How long a dead key stays for its receipts.
fn kept_ms(env: &Env) -> u64 {
    RECEIPT_MS.min(env.base.options.reap_after_ms)
}

fn pins(stamp: Stamp, env: &Env) -> bool {
    is_pinned(stamp) && !env.is_planted(Mutant::ReapPinned)
}
