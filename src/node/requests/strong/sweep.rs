//! Visits the strong shards about once a second, a few in each turn.
//!
//! A shard that this node should lead gets its election before any request needs it, and a checkpoint if it has dead
//! keys. Its keys are walked only when one of them is due. A shard in which this node is a learner asks its leader for
//! a checkpoint.

use super::dead::Walk;
use super::lead::Leads;
use super::round::Rounds;
use crate::limits::{STRONG_SWEEP_KEYS, STRONG_SWEEP_MS, STRONG_SWEEP_SHARDS};
use crate::node::env::Env;
use crate::types::{Instant, KeyspaceId, SectorId, Shard, WallMs};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    pub(super) look_at: Instant,
    /// The next shard; none between two passes.
    cursor: Option<Shard>,
    /// The unfinished walk through that shard.
    walk: Option<Walk>,
    /// A shard had more dead keys than one checkpoint removes, so the next pass begins at once.
    is_behind: bool,
}

impl Sweep {
    /// Visits the next shards, if it is time.
    pub(super) fn tick(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) {
        let (step_ms, rest_ms) = STRONG_SWEEP_MS;
        if env.now() < self.look_at {
            return;
        }
        let from = self.cursor.take().unwrap_or((KeyspaceId::FIRST_STRONG, SectorId(0)));
        let shards: Vec<Shard> = env.base.view.shards(from).take(STRONG_SWEEP_SHARDS + 1).collect();
        let mut budget = STRONG_SWEEP_KEYS;
        for (at, shard) in shards.into_iter().enumerate() {
            if at == STRONG_SWEEP_SHARDS || !self.visit(shard, &mut budget, leads, rounds, env) {
                self.cursor = Some(shard);
                break;
            }
        }
        let goes_on = self.cursor.is_some() || std::mem::take(&mut self.is_behind);
        self.look_at = env.now().after_ms(if goes_on { step_ms } else { rest_ms });
    }

    /// Returns false if the shard's walk needs another turn.
    fn visit(
        &mut self,
        shard: Shard,
        budget: &mut usize,
        leads: &mut Leads,
        rounds: &mut Rounds,
        env: &mut Env,
    ) -> bool {
        if env.replica.voter.learning.contains(&shard) && !env.replica.withholds(shard) {
            env.replica.voter.untended.entry(shard).or_default();
        }
        let should_lead = env.leader_of(shard) == Some(env.me()) && !env.base.is_stopping;
        if !should_lead && self.walk.is_none() {
            return true;
        }
        let lead = leads.of(shard, env);
        let is_due = env.cluster_time().is_some_and(|time| lead.due <= time.earliest);
        if self.walk.is_none() && is_due && lead.has_checkpoint(env) && !env.base.view.is_moving(shard.1) {
            (self.walk, lead.due) = (Some(Walk::default()), WallMs(u64::MAX));
        }
        if let Some(walk) = self.walk.take_if(|walk| walk.step(shard, &mut lead.due, budget, env)) {
            self.is_behind |= walk.is_full() && lead.removes(env);
            lead.dead = walk.dead;
        }
        if should_lead && self.walk.is_none() {
            lead.tend(None, rounds, env);
        }
        self.walk.is_none()
    }
}
