//! Visits the strong shards about once a second, a few in each turn.
//!
//! A shard that this node should lead gets its election before any request needs it, and a checkpoint if it has dead
//! keys. Its keys are walked only when one of them is due. A walk goes on beside the pass, one checkpoint after the
//! other, so a shard with many dead keys gets as many checkpoints as it needs. A shard in which this node is a learner
//! asks its leader for a checkpoint.
//!
//! The collections of a shard that have waste are found beside the walks, by `redis::waste`.
//!
//! Old locks and records, and each directory of prepared transactions, are handed to the module `transaction`. A
//! keyspace in which nothing happens and nothing is due is skipped.

use super::dead::{Findings, pinned_since};
use super::lead::Leads;
use super::round::Rounds;
use crate::env::{Env, Fitness};
use crate::limits::{
    STRONG_REST_MS, STRONG_SWEEP_KEYS, STRONG_SWEEP_PASS_MS, STRONG_SWEEP_SHARDS, STRONG_SWEEP_STEP_MS,
    STRONG_SWEEP_YIELD_MS,
};
use crate::requests::strong::redis::orphans::Suspects;
use crate::requests::strong::redis::waste::Shedding;
use gtstore_protocol::types::{Epoch, Instant, Key, KeyspaceId, SectorId, Shard};
use gtstore_protocol::wire::peer::Address;
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub struct Sweep {
    pub look_at: Instant,
    /// The next shard to visit; `None` between two passes.
    cursor: Option<Shard>,
    /// When the next pass begins.
    pass_at: Instant,
    /// The shards in which a scan for dead keys is unfinished.
    walking: VecDeque<Shard>,
    /// The first shard that could not begin a scan in this pass because `walking` was full. The next pass keeps it in
    /// `next_in_line`, and admits scans from that shard on.
    unplaced: Option<Shard>,
    next_in_line: Option<Shard>,
    /// The number of unremoved dead keys in the shards that this pass has visited so far.
    backlog: u64,
    /// Idle keyspaces, each with the time until which the sweep skips it. If this node votes on a proposal in such a
    /// keyspace, the next pass visits it again.
    resting: BTreeMap<KeyspaceId, Instant>,
    /// The table's epoch when the pass began.
    epoch: Epoch,
    /// The fitness of each member when the pass began. Leaders may change with it.
    fitness: Vec<Fitness>,
    /// Locks and transaction records that have existed for too long. `Strong::tick` takes them, with `suspects` and
    /// `expired`.
    pub stuck: Vec<Address>,
    pub suspects: Vec<Suspects>,
    pub expired: Vec<(Shard, Key)>,
    /// Whether the cleanup of what earlier scans have found is unfinished. The scans then wait.
    pub is_held_up: bool,
    pub shedding: Shedding,
    /// Since when the sweep's next step has been postponed for a job.
    yields_since: Option<Instant>,
}

impl Sweep {
    /// Postpones a step that is due, for a bounded time, if a job `waits` for several shards. The job needs them all at
    /// once, so a series of checkpoints in them would starve it.
    pub fn yield_if(&mut self, waits: impl FnOnce() -> bool, now: Instant) {
        if now < self.look_at {
            return;
        }
        let since = self.yields_since.take().unwrap_or(now);
        if now < since.after_ms(STRONG_SWEEP_YIELD_MS) && waits() {
            (self.yields_since, self.look_at) = (Some(since), now.after_ms(STRONG_SWEEP_STEP_MS));
        }
    }

    /// Goes on with the walks and visits the next shards, if it is time.
    pub fn tick(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) {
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
        self.shedding.step(leads, env);
        let is_busy = self.cursor.is_some() || !self.walking.is_empty() || self.shedding.is_busy();
        self.look_at = if is_busy { env.now().after_ms(STRONG_SWEEP_STEP_MS) } else { self.pass_at };
    }

    fn pass_on(&mut self, mut budget: usize, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) {
        if self.cursor.is_none() && !env.base.is_stopping {
            self.find_directories(env);
            self.follow_members(env);
            self.shedding.begin_pass();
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
        (self.pass_at, self.next_in_line) = (now.after_ms(STRONG_SWEEP_PASS_MS), self.unplaced.take());
    }

    /// Whether a shard may begin a walk. Shards take turns at the limited places in `walking`. Otherwise large shards
    /// that are always due would keep later ones out.
    fn may_walk(&mut self, shard: Shard) -> bool {
        if self.unplaced.is_some() || Some(shard) < self.next_in_line {
            return false;
        }
        self.unplaced = (self.walking.len() >= STRONG_SWEEP_SHARDS).then_some(shard);
        self.unplaced.is_none()
    }

    /// Visits all keyspaces again, because leaders may have changed.
    pub fn end_rests(&mut self) {
        self.resting.clear();
    }

    fn follow_members(&mut self, env: &Env) {
        let members = env.table().into_iter().flat_map(|table| table.present());
        let fitness: Vec<_> = members.map(|(node, _)| env.fitness(node, None)).collect();
        if self.epoch != env.base.view.epoch() || self.fitness != fitness {
            self.epoch = env.base.view.epoch();
            self.fitness = fitness;
            self.end_rests();
        }
    }

    /// Whether a keyspace is skipped in this pass. A keyspace that is visited is marked to be skipped in the next
    /// passes, and a shard that still has work removes that mark.
    fn rests(&mut self, keyspace: KeyspaceId, env: &mut Env) -> bool {
        let has_voted = env.replica.voter.voted_in.remove(&keyspace);
        let rests = !has_voted && self.resting.get(&keyspace).is_some_and(|&until| env.now() < until);
        if !rests {
            self.resting.insert(keyspace, env.now().after_ms(STRONG_REST_MS));
        }
        rests
    }

    /// Finds the lists of prepared transactions that this node leads and that are not empty, and forgets the counts of
    /// the other lists.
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

    /// Visits one shard. Returns whether it needs no further visit until something happens to it.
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
        if !lead.dead.waste.is_at_rest() {
            self.shedding.add(shard);
        }
        match begins_walk {
            true => self.walk_on(shard, budget, leads, rounds, env),
            false => lead.tend(None, rounds, env),
        }
        !is_learner && leads.of(shard, env).is_at_rest(env)
    }

    /// Continues the walk of a shard, and has its dead keys removed. The shard joins `walking` if it needs another
    /// turn.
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

/// Whether the sweep must run. Frames may be left even after the last strong keyspace is deleted.
pub fn is_needed(env: &Env) -> bool {
    env.base.view.has_strong() || !env.replica.frames.is_empty()
}

/// Whether this node should lead a shard: it is the designated leader, or it has the term and cannot reach that leader.
/// An unreachable leader may be cut off from the majority, in which case this node has won the term to serve requests,
/// and must keep it up.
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
