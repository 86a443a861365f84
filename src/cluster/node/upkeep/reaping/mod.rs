//! Removes old tombstones and trims grown contexts (`docs/design/replication.md`, "Tombstones and fences").
//!
//! ```text
//! scan --> batch: the owners hold the same objects --> round: older objects are refused --> every owner reaps
//! ```
//! The order makes it safe. Every owner has the tombstone before the fence is adopted, so an object read behind the
//! fence has the tombstone or its replacement, and an object read before is refused. No copy of the deleted value is
//! left to bring it back, even if the order to reap comes late or twice. An owner that keeps its tombstone spreads it
//! again, and a later pass finds it.
//!
//! Every node scans the shards that it leads, and has many batches under way. Any node with an agreed batch leads a
//! round if no other does, and that round serves all nodes. So the rate grows with the nodes.

mod attendance;
mod batch;
mod round;
mod scan;

use crate::env::Env;
use crate::limits::{
    REAP_AGREEING_MAX, REAP_BATCHES_MAX, REAP_BUSY_MS, REAP_HELD_BYTES_MAX, REAP_LOOK_MS, REAP_RETRY_MS,
    REAP_ROUND_AWAITED_MS, REAP_ROUND_PAUSE_MS_MAX, REAP_ROUND_PAUSE_MS_MIN, REAP_STEP_MS_MAX,
};
use crate::pending::{Event, RowId};
use attendance::Attendance;
use batch::{Batch, Phase};
use gtstore_protocol::types::{Fence, Instant, NodeId, Shard};
use gtstore_protocol::wire::Backlog;
use gtstore_protocol::wire::peer::FinishedRound;
use round::{Outcome, Round};
use scan::Scan;
use std::collections::{BTreeSet, VecDeque};

/// The number of fence rounds within `--reap-after`. With this many, waiting for a round adds little to the keys that
/// are held.
const ROUNDS_PER_REAP_AFTER: u64 = 64;
/// The number of different delays, `TURN_MS` apart, that nodes wait before they lead a round. Because their delays
/// differ, two nodes seldom begin a round at once.
const TURNS: u32 = 7;
const TURN_MS: u64 = 30;

/// The reaping that this node leads.
#[derive(Debug, Default)]
pub struct Reaping {
    look_at: Instant,
    scan: Scan,
    scan_at: Instant,
    /// The batches under way, in the order of the scan.
    batches: VecDeque<Batch>,
    round: Option<Round>,
    /// This node leads no round before this time.
    round_at: Instant,
    /// Rounds led since the start, and the highest fence that their members had promised.
    rounds: u32,
    promised: Fence,
    /// The shards that could not be reaped in the last round, because a member had hints or a copy of them that the
    /// owners' agreement does not cover. The scan leaves them out until `stray_until`.
    stray: BTreeSet<Shard>,
    stray_until: Instant,
    /// Keys reaped or trimmed as leader since the start.
    reaped: u64,
}

impl Reaping {
    /// Reaps one batch, scans for another, and begins a round, as far as these are due. It does not yield to clients:
    /// the work is in proportion to their writes, and must keep pace with them.
    pub fn tick(&mut self, is_erasing: bool, env: &mut Env) {
        let now = env.now();
        if now < self.look_at {
            return;
        }
        self.look_at = now.after_ms(REAP_LOOK_MS);
        if env.table().is_none() || env.base.is_stopping {
            return;
        }
        let (attendance, epoch) = (Attendance::take(env), env.base.view.epoch());
        self.update_batches(env, |batch, env| {
            let is_fenced = matches!(batch.phase, Phase::Fenced(_));
            if batch.epoch != epoch || !(is_fenced || attendance.allows(&batch.excluded)) {
                batch.abandon(env);
            }
        });
        self.reap_next(env);
        if now >= self.scan_at && self.has_room(env) {
            self.scan.is_erasing = is_erasing;
            self.scan_on(&attendance, env);
        }
        if self.round_due_at(env).is_some_and(|at| at <= now) {
            self.begin_round(attendance, env);
        }
        self.plan(env);
    }

    pub(super) fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        if let Some(round) = self.round.as_mut().filter(|round| round.row == id) {
            let outcome = round.on(event, env);
            self.conclude(outcome, env);
        } else if let Some(at) = self.batches.iter().rposition(|batch| batch.row() == Some(id)) {
            let batch = &mut self.batches[at];
            let before = batch.keys();
            batch.on(event, env);
            self.scan.note_stayed(before - batch.keys());
            if batch.is_empty() {
                self.batches.remove(at);
                // The next keys are likely to fail for the same reason.
                self.scan_at = self.scan_at.max(env.now().after_ms(REAP_LOOK_MS));
            }
        }
        self.plan(env);
    }

    /// Handles a finished round, whichever node has led it.
    pub fn on_round(&mut self, round: &FinishedRound, env: &mut Env) {
        env.replica.end_round(round.fence);
        let pause_ms = (env.base.options.reap_after_ms / ROUNDS_PER_REAP_AFTER)
            .clamp(REAP_ROUND_PAUSE_MS_MIN, REAP_ROUND_PAUSE_MS_MAX);
        // The node that has led this round waits the shortest time, and so usually leads the next round too.
        let is_leader = self.round.as_ref().is_some_and(|own| own.promised == round.fence);
        let turn_ms = if is_leader { 0 } else { REAP_RETRY_MS + turn(env.me(), self.rounds) * TURN_MS };
        self.round_at = env.now().after_ms(pause_ms + turn_ms);
        let stray = BTreeSet::from_iter(round.stray.iter().copied());
        self.update_batches(env, |batch, env| batch.on_round(round, &stray, env));
        (self.stray, self.stray_until) = (stray, env.now().after_ms(REAP_STEP_MS_MAX));
        self.plan(env);
    }

    /// The state of reaping in the shards that this node leads.
    pub fn backlog(&self, env: &Env) -> Backlog {
        let Attendance { excluded, awaited } = Attendance::take(env);
        Backlog { waiting: self.scan.staying(), reaped: self.reaped, awaited, excluded }
    }

    pub(super) fn wake(&self) -> Instant {
        self.look_at
    }

    fn reap_next(&mut self, env: &mut Env) {
        if let Some((at, fence)) = self.next_fenced()
            && let Some(batch) = self.batches.remove(at)
        {
            self.reaped += batch.reap(fence, env) as u64;
        }
    }

    fn scan_on(&mut self, attendance: &Attendance, env: &mut Env) {
        if env.now() >= self.stray_until {
            self.stray.clear();
        }
        let oldest = self.batches.front().map(|batch| batch.from);
        let (found, pause_ms) = self.scan.step(attendance, &self.stray, oldest, env);
        self.scan_at = env.now().after_ms(pause_ms);
        if !found.candidates.is_empty() {
            self.batches.push_back(Batch::begin(found, attendance.excluded.clone(), env));
        }
    }

    fn begin_round(&mut self, attendance: Attendance, env: &mut Env) {
        self.rounds = self.rounds.wrapping_add(1);
        let fence = self.promised.max(env.replica.promised_fence()).next();
        let outcome =
            self.round.insert(Round::new(self.rounds, fence, attendance.excluded, env)).ask_all(env);
        self.conclude(outcome, env);
    }

    fn conclude(&mut self, outcome: Outcome, env: &mut Env) {
        match outcome {
            Outcome::Running => return,
            Outcome::Failed => {
                self.round_at = env.now().after_ms(REAP_RETRY_MS * (turn(env.me(), self.rounds) + 1));
            }
            Outcome::Finished(finished) => self.on_round(&finished, env),
        }
        if let Some(round) = self.round.take() {
            self.promised = round.promised;
            env.base.pending.end(round.row);
        }
    }

    /// Applies a change that may drop candidates, and removes the batches that have none left.
    fn update_batches(&mut self, env: &mut Env, change: impl Fn(&mut Batch, &mut Env)) {
        self.batches.retain_mut(|batch| {
            change(batch, env);
            !batch.is_empty()
        });
    }

    /// Brings the next tick forward if work is due before it.
    fn plan(&mut self, env: &Env) {
        let soon = env.now().after_ms(REAP_BUSY_MS);
        let wanted = [self.next_fenced().map(|_| soon), self.has_room(env).then_some(self.scan_at)];
        let next = wanted.into_iter().chain([self.round_due_at(env)]).flatten().min();
        self.look_at = next.map_or(self.look_at, |next| next.max(soon).min(self.look_at));
    }

    /// When this node should lead a round; none if it needs none, or leads one.
    fn round_due_at(&self, env: &Env) -> Option<Instant> {
        let is_needed = self.batches.iter().any(|batch| matches!(batch.phase, Phase::Agreed { .. }));
        // Wait for a round that is under way, since a later round would end it.
        let awaited_ms = REAP_ROUND_AWAITED_MS + turn(env.me(), self.rounds) * TURN_MS;
        let free_at = env.replica.round_asked_at().map_or(Instant(0), |at| at.after_ms(awaited_ms));
        (is_needed && self.round.is_none()).then_some(self.round_at.max(free_at))
    }

    fn next_fenced(&self) -> Option<(usize, Fence)> {
        self.batches.iter().enumerate().find_map(|(at, batch)| match batch.phase {
            Phase::Fenced(fence) => Some((at, fence)),
            Phase::Agreeing { .. } | Phase::Agreed { .. } => None,
        })
    }

    /// Whether another batch may begin.
    fn has_room(&self, env: &Env) -> bool {
        self.batches.len() < REAP_BATCHES_MAX
            && self.batches.iter().filter_map(Batch::row).count() < REAP_AGREEING_MAX
            && self.batches.iter().map(|batch| batch.bytes).sum::<usize>()
                < env.base.options.budget.cap(REAP_HELD_BYTES_MAX)
    }
}

/// A number below `TURNS` that staggers how long this node waits before it leads a round of reaping. Nodes with the
/// same number can abort each other's rounds. So for ids from `TURNS` on, the number changes with the count of `rounds`
/// that the node has led.
fn turn(node: NodeId, rounds: u32) -> u64 {
    let shift = (node.0 / TURNS).wrapping_mul(rounds).wrapping_mul(0x9e37_79b9) >> 16;
    u64::from((node.0 % TURNS + shift) % TURNS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_nodes_keep_the_same_turn() {
        for (one, other) in (1..100).flat_map(|one| (1..one).map(move |other| (NodeId(one), NodeId(other)))) {
            let shared = (0..50).filter(|&rounds| turn(one, rounds) == turn(other, rounds)).count();
            assert!(shared < 40, "{one} and {other} share {shared} turns");
        }
    }
}
