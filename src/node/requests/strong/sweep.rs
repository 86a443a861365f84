//! Visits the strong shards about once a second, a few in each turn.
//!
//! A shard that this node should lead gets its election before any request needs it, and a checkpoint if it has dead
//! keys. Its keys are walked only when one of them is due. A shard in which this node is a learner asks its leader for
//! a checkpoint. Old locks and records, and each directory of prepared transactions, are handed to `transaction`.

use super::dead::{Walk, pinned_since};
use super::lead::Leads;
use super::round::Rounds;
use crate::limits::{STRONG_SWEEP_KEYS, STRONG_SWEEP_MS, STRONG_SWEEP_SHARDS};
use crate::node::env::Env;
use crate::types::{Instant, KeyspaceId, SectorId, Shard, WallMs};
use crate::wire::peer::Address;

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    pub(super) look_at: Instant,
    /// When the directories are next listed. Passes may follow each other at once.
    list_at: Instant,
    /// The next shard; none between two passes.
    cursor: Option<Shard>,
    /// The unfinished walk through that shard.
    walk: Option<Walk>,
    /// A shard had more dead keys than one checkpoint removes, so the next pass begins at once.
    is_behind: bool,
    /// For the caller to take.
    pub(super) stuck: Vec<Address>,
}

impl Sweep {
    /// Visits the next shards, if it is time.
    pub(super) fn tick(&mut self, leads: &mut Leads, rounds: &mut Rounds, env: &mut Env) {
        let (step_ms, rest_ms) = STRONG_SWEEP_MS;
        if env.now() < self.look_at {
            return;
        }
        if self.cursor.is_none() && !env.base.is_stopping {
            self.find_directories(env);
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
        if env.now() >= self.list_at {
            self.list_at = env.now().after_ms(STRONG_SWEEP_MS.1);
            self.stuck.extend(led);
        }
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
        let time = env.cluster_time();
        if let Some(time) = time
            && time.latest < std::mem::replace(&mut lead.visited, time.earliest)
        {
            // The clocks were ahead, and so may `due` be.
            lead.due = WallMs(0);
        }
        let is_due = time.is_some_and(|time| lead.due <= time.earliest);
        if self.walk.is_none() && is_due && lead.has_checkpoint(env) && !env.base.view.is_moving(shard.1) {
            (self.walk, lead.due) = (Some(Walk::default()), WallMs(u64::MAX));
        }
        if let Some(walk) = self.walk.take_if(|walk| walk.step(shard, &mut lead.due, budget, env)) {
            self.is_behind |= walk.is_full() && lead.removes(env);
            lead.dead = walk.dead;
            let stuck = walk.stuck.into_iter().map(|key| Address { keyspace: shard.0, key });
            self.stuck.extend(stuck.filter(|_| !env.base.pending.is_crowded()));
        }
        if should_lead && self.walk.is_none() {
            lead.tend(None, rounds, env);
        }
        self.walk.is_none()
    }
}
