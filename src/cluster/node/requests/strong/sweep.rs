//! Visits the strong shards about once a second, a few in each turn.
//!
//! A shard that this node should lead gets its election before any request needs it, and a checkpoint if it has dead
//! keys. Its keys are walked only when one of them is due. A walk goes on beside the pass, one checkpoint after the
//! other, so a shard with many dead keys gets as many checkpoints as it needs. A shard in which this node is a learner
//! asks its leader for a checkpoint.
//!
//! Old locks and records, and each directory of prepared transactions, are handed to `transaction`. A keyspace in
//! which nothing happens and nothing is due is left out.

use super::dead::{Findings, pinned_since};
use super::lead::Leads;
use super::orphans::Suspects;
use super::round::Rounds;
use crate::limits::{
    STRONG_REST_MS, STRONG_SWEEP_KEYS, STRONG_SWEEP_MS, STRONG_SWEEP_SHARDS, STRONG_SWEEP_YIELD_MS,
};
use crate::node::env::{Env, Fitness};
use gtstore_protocol::types::{Epoch, Instant, Key, KeyspaceId, SectorId, Shard};
use gtstore_protocol::wire::peer::Address;
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(super) struct Sweep {
    pub(super) look_at: Instant,
    /// The next shard; none between two passes.
    cursor: Option<Shard>,
    /// When the next pass begins.
    pass_at: Instant,
    /// The shards whose walks are unfinished.
    walking: VecDeque<Shard>,
    /// The first shard that has found no place there in this pass, and in the last one.
    unplaced: Option<Shard>,
    next_in_line: Option<Shard>,
    /// The dead keys that wait in the shards of this pass so far.
    backlog: u64,
    /// Keyspaces that are left out until then, unless this node votes in them.
    resting: BTreeMap<KeyspaceId, Instant>,
    /// The table and the fitness of the members when the pass began.
    members: (Epoch, Vec<Fitness>),
    /// For the caller to take.
    pub(super) stuck: Vec<Address>,
    pub(super) suspects: Vec<Suspects>,
    pub(super) expired: Vec<(Shard, Key)>,
    /// Earlier suspects are still being dealt with, so the walks wait.
    pub(super) is_held_up: bool,
    /// Since when its next step has been put off for a job.
    yields_since: Option<Instant>,
}

impl Sweep {
    /// Puts a step that is due off, for a bounded time, if a job `waits` for several shards. It needs them all at once,
    /// so their checkpoints in turn would starve it.
    pub(super) fn yield_if(&mut self, waits: impl FnOnce() -> bool, now: Instant) {
        if now < self.look_at {
            return;
        }
        let since = self.yields_since.take().unwrap_or(now);
        if now < since.after_ms(STRONG_SWEEP_YIELD_MS) && waits() {
            (self.yields_since, self.look_at) = (Some(since), now.after_ms(STRONG_SWEEP_MS.0));
        }
    }

    /// Goes on with the walks and visits the next shards, if it is time.
    pub(super) fn tick(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) {
        if env.now() < self.look_at {
            return;
        }
        let mut budget = STRONG_SWEEP_KEYS / 2;
        for _ in 0..self.walking.len() {
            let Some(shard) = self.walking.pop_front_if(|_| budget > 0 && !self.is_held_up) else { break };
            self.walk_on(shard, &mut budget, leads, rounds, env);
        }
        if env.now() >= self.pass_at {
            self.pass_on(budget + STRONG_SWEEP_KEYS / 2, leads, rounds, env);
        }
        let is_busy = self.cursor.is_some() || !self.walking.is_empty();
        self.look_at = if is_busy { env.now().after_ms(STRONG_SWEEP_MS.0) } else { self.pass_at };
    }

    fn pass_on(&mut self, mut budget: usize, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) {
        if self.cursor.is_none() && !env.base.is_stopping {
            self.find_directories(env);
            self.follow_members(env);
            env.replica.tend_frames(&env.base);
        }
        let mut from = self.cursor.take().unwrap_or((KeyspaceId::FIRST_STRONG, SectorId(0)));
        let mut busy = 0;
        loop {
            let Some(shard @ (keyspace, SectorId(sector))) = env.base.view.shards(from).next() else { break };
            if busy == STRONG_SWEEP_SHARDS || budget == 0 {
                self.cursor = Some(shard);
                return;
            }
            if sector == 0 && self.rests(keyspace, env) {
                from = (KeyspaceId(keyspace.0 + 1), SectorId(0));
                continue;
            }
            if self.visit(shard, &mut budget, leads, rounds, env) {
                budget = budget.saturating_sub(1);
            } else {
                self.resting.remove(&keyspace);
                busy += 1;
            }
            from = (keyspace, SectorId(sector + 1));
        }
        env.traffic.strong_backlog = std::mem::take(&mut self.backlog);
        self.end_pass(env.now());
    }

    fn end_pass(&mut self, now: Instant) {
        (self.pass_at, self.next_in_line) = (now.after_ms(STRONG_SWEEP_MS.1), self.unplaced.take());
    }

    /// Shards take turns at the places for walks. Otherwise large ones that are always due would keep later ones out.
    fn may_walk(&mut self, shard: Shard) -> bool {
        if self.unplaced.is_some() || Some(shard) < self.next_in_line {
            return false;
        }
        self.unplaced = (self.walking.len() >= STRONG_SWEEP_SHARDS).then_some(shard);
        self.unplaced.is_none()
    }

    /// Visits all keyspaces again, because leaders may have changed.
    pub(super) fn end_rests(&mut self) {
        self.resting.clear();
    }

    fn follow_members(&mut self, env: &Env) {
        let members = env.table().into_iter().flat_map(|table| table.present());
        let seen = (env.base.view.epoch(), members.map(|(node, _)| env.fitness(node, None)).collect());
        if std::mem::replace(&mut self.members, seen) != self.members {
            self.end_rests();
        }
    }

    /// Whether a keyspace is left out of this pass. If not, it will be of the next ones, unless a shard objects.
    fn rests(&mut self, keyspace: KeyspaceId, env: &mut Env) -> bool {
        let is_stirred = env.replica.voter.stirred.remove(&keyspace);
        let rests = !is_stirred && self.resting.get(&keyspace).is_some_and(|&until| env.now() < until);
        if !rests {
            self.resting.insert(keyspace, env.now().after_ms(STRONG_REST_MS));
        }
        rests
    }

    /// Finds the directories that this node leads and that are not empty, and forgets the counts of the others.
    fn find_directories(&mut self, env: &mut Env) {
        let strong =
            env.table().into_iter().flat_map(|table| table.keyspaces.range(KeyspaceId::FIRST_STRONG..));
        let led = strong.map(|(&id, _)| Address::directory(id)).filter(|directory| {
            let shard =
                env.base.view.shard_of(directory).filter(|&shard| env.leader_of(shard) == Some(env.me()));
            let outline = shard.and_then(|shard| env.replica.engine.outline(shard, &directory.key));
            outline.is_some_and(|outline| pinned_since(&outline, env).is_some())
        });
        let led: Vec<Address> = led.collect();
        env.traffic.prepared.retain(|&id, _| led.iter().any(|directory| directory.keyspace == id));
        self.stuck.extend(led);
    }

    /// Returns whether the shard needs no further visit until something happens to it.
    fn visit(
        &mut self,
        shard: Shard,
        budget: &mut usize,
        leads: &mut Leads,
        rounds: &mut Rounds,
        env: &mut Env,
    ) -> bool {
        let is_learner = env.replica.voter.learning.contains(&shard);
        if is_learner && !env.replica.withholds(shard) {
            env.replica.voter.untended.entry(shard).or_default();
        }
        if !should_lead(shard, leads, env) {
            return !is_learner;
        }
        let lead = leads.of(shard, env);
        let begins_walk = self.may_walk(shard) && lead.visit(env);
        self.backlog += lead.dead.backlog();
        match begins_walk {
            true => self.walk_on(shard, budget, leads, rounds, env),
            false => lead.tend(None, rounds, env),
        }
        !is_learner && leads.of(shard, env).is_at_rest(env)
    }

    /// Walks on in a shard, and has its dead keys removed. It joins `walking` if it needs another turn.
    fn walk_on(
        &mut self,
        shard: Shard,
        budget: &mut usize,
        leads: &mut Leads,
        rounds: &mut Rounds,
        env: &mut Env,
    ) {
        if env.base.view.is_deleted(shard.0) {
            return;
        }
        let (should_lead, lead) = (should_lead(shard, leads, env), leads.of(shard, env));
        if lead.is_tending() {
            return self.walking.push_back(shard);
        }
        let mut found = Findings::default();
        let is_over = lead.dead.walk_on(shard, budget, &mut found, env);
        self.suspects.extend(found.suspects.into_iter().filter(|_| should_lead));
        self.expired.extend(found.expired.into_iter().filter(|_| should_lead).map(|key| (shard, key)));
        let stuck = found.stuck.into_iter().map(|key| Address { keyspace: shard.0, key });
        self.stuck.extend(stuck.filter(|_| should_lead && !env.base.pending.is_crowded()));
        if should_lead && (is_over || lead.dead.has_full_batch()) {
            lead.tend(None, rounds, env);
        }
        if !is_over {
            self.walking.push_back(shard);
        }
    }
}

/// Frames may be left of a deleted keyspace.
pub(super) fn is_needed(env: &Env) -> bool {
    env.base.view.has_strong() || !env.replica.frames.is_empty()
}

/// A leader that is cut off from this node may have no majority. Requests have then given this node the term.
fn should_lead(shard: Shard, leads: &Leads, env: &Env) -> bool {
    let is_meant = |leader| leader == env.me() || (leads.is_active(shard) && !env.reaches(leader));
    !env.base.is_stopping && env.leader_of(shard).is_some_and(is_meant)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// When the sweep takes its next step, if a job on several shards waits until `waits_until`.
    fn next_step(sweep: &mut Sweep, waits_until: Instant) -> Instant {
        loop {
            let now = sweep.look_at;
            sweep.yield_if(|| now < waits_until, now);
            if sweep.look_at == now {
                return now;
            }
        }
    }

    #[test]
    fn shards_that_are_always_due_get_their_walks_in_turn() {
        let (mut sweep, mut walks) = (Sweep::default(), [0; 1024]);
        for _ in 0..100 {
            for shard in (0..1024).map(|sector| (KeyspaceId::FIRST_STRONG, SectorId(sector))) {
                if sweep.may_walk(shard) && !sweep.walking.contains(&shard) {
                    sweep.walking.push_back(shard);
                }
            }
            sweep.end_pass(Instant(0));
            sweep.walking.drain(..25).for_each(|(_, sector)| walks[usize::from(sector.0)] += 1);
        }
        assert!(walks.iter().all(|count| (2..=3).contains(count)), "{walks:?}");
    }

    #[test]
    fn each_step_waits_for_a_job_on_several_shards_but_not_for_ever() {
        let (mut sweep, start) = (Sweep::default(), Instant(0));
        assert_eq!(next_step(&mut sweep, start), start);
        assert_eq!(next_step(&mut sweep, start.after_ms(20)), start.after_ms(20));
        for steps in 1..=2 {
            let bound = start.after_ms(20 + steps * STRONG_SWEEP_YIELD_MS);
            assert_eq!(next_step(&mut sweep, Instant(u64::MAX)), bound);
        }
    }
}
