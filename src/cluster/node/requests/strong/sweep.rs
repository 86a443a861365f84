//! Visits the strong shards about once a second, a few in each turn.
//!
//! A shard that this node should lead gets its election before any request needs it, and a checkpoint if it has dead
//! keys. Its keys are walked only when one of them is due. A walk goes on beside the pass, one checkpoint after the
//! other, so a shard with many dead keys gets as many checkpoints as it needs. A shard in which this node is a learner
//! asks its leader for a checkpoint.
//!
//! Old locks and records, and each directory of prepared transactions, are handed to `transaction`.

use super::dead::pinned_since;
use super::lead::Leads;
use super::round::Rounds;
use crate::limits::{STRONG_SWEEP_KEYS, STRONG_SWEEP_MS, STRONG_SWEEP_SHARDS};
use crate::node::env::Env;
use gtstore_protocol::types::{Instant, KeyspaceId, SectorId, Shard};
use gtstore_protocol::wire::peer::Address;
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(super) struct Sweep {
    pub(super) look_at: Instant,
    /// The next shard; none between two passes.
    cursor: Option<Shard>,
    /// When the next pass begins.
    pass_at: Instant,
    /// The shards whose walks are unfinished.
    walking: VecDeque<Shard>,
    /// The dead keys that wait in the shards of this pass so far.
    backlog: u64,
    /// For the caller to take.
    pub(super) stuck: Vec<Address>,
}

impl Sweep {
    /// Goes on with the walks and visits the next shards, if it is time.
    pub(super) fn tick(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) {
        if env.now() < self.look_at {
            return;
        }
        let mut budget = STRONG_SWEEP_KEYS / 2;
        for _ in 0..self.walking.len() {
            let Some(shard) = self.walking.pop_front_if(|_| budget > 0) else { break };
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
        }
        let from = self.cursor.take().unwrap_or((KeyspaceId::FIRST_STRONG, SectorId(0)));
        let shards: Vec<Shard> = env.base.view.shards(from).take(STRONG_SWEEP_SHARDS + 1).collect();
        for (at, shard) in shards.into_iter().enumerate() {
            if at == STRONG_SWEEP_SHARDS || budget == 0 {
                self.cursor = Some(shard);
                return;
            }
            self.visit(shard, &mut budget, leads, rounds, env);
        }
        env.traffic.strong_backlog = std::mem::take(&mut self.backlog);
        self.pass_at = env.now().after_ms(STRONG_SWEEP_MS.1);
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

    fn visit(
        &mut self,
        shard: Shard,
        budget: &mut usize,
        leads: &mut Leads,
        rounds: &mut Rounds,
        env: &mut Env,
    ) {
        if env.replica.voter.learning.contains(&shard) && !env.replica.withholds(shard) {
            env.replica.voter.untended.entry(shard).or_default();
        }
        if !should_lead(shard, leads, env) {
            return;
        }
        let lead = leads.of(shard, env);
        let begins_walk = self.walking.len() < STRONG_SWEEP_SHARDS && lead.visit(env);
        self.backlog += lead.dead.backlog();
        match begins_walk {
            true => self.walk_on(shard, budget, leads, rounds, env),
            false => lead.tend(None, rounds, env),
        }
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
        let mut stuck = Vec::new();
        let is_over = lead.dead.walk_on(shard, budget, &mut stuck, env);
        let stuck = stuck.into_iter().map(|key| Address { keyspace: shard.0, key });
        self.stuck.extend(stuck.filter(|_| should_lead && !env.base.pending.is_crowded()));
        if should_lead && (is_over || lead.dead.has_full_batch()) {
            lead.tend(None, rounds, env);
        }
        if !is_over {
            self.walking.push_back(shard);
        }
    }
}

/// A leader that is cut off from this node may have no majority. Requests have then given this node the term.
fn should_lead(shard: Shard, leads: &Leads, env: &Env) -> bool {
    let is_meant = |leader| leader == env.me() || (leads.is_active(shard) && !env.reaches(leader));
    !env.base.is_stopping && env.leader_of(shard).is_some_and(is_meant)
}
