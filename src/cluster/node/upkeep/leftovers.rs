//! Drops shards that this node no longer owns, once no node can ask for them.
//!
//! ```text
//! resting --a shard can be dropped--> a new incarnation is written --durable--> the shards are dropped --> resting
//! ```
//! A shard can be dropped when its sector has stopped moving, every member that replies has the table in which it
//! moved, and no debt names it. Debts are read from the shard; without it they would count as delivered, and their
//! target would have to wait for anti-entropy. Until then nothing of the sector is reaped anywhere, so a leftover never
//! brings a deleted key back, even if the sector returns.
//!
//! The node forgets dots of its own with the shards. Later dots of the same actor would cover them, should the sector
//! return: hence the new incarnation (`docs/design/replication.md`, "Versions"). Dropping a shard takes one record.

use crate::env::Env;
use crate::io::Output;
use crate::limits::LEFTOVERS_LOOK_MS;
use crate::replica::FIRST_SHELF;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Epoch, Health, Instant, NodeId, Shard};

#[derive(Debug, Default)]
pub struct Leftovers {
    look_at: Instant,
    dropped_at: Option<Instant>,
    /// There are no leftovers under the table of this epoch.
    none_in: Option<Epoch>,
    awaits_incarnation: bool,
}

impl Leftovers {
    /// Looks for shards to drop, if it is time.
    pub fn tick(&mut self, env: &mut Env) {
        let (now, view) = (env.now(), &env.base.view);
        if self.wake().is_none_or(|at| at > now) {
            return;
        }
        self.look_at = now.after_ms(LEFTOVERS_LOOK_MS);
        // A node on its way out leaves everything as it is.
        let is_steady = view.durable_table().is_some() && view.is_staying() && !env.base.is_stopping;
        let is_due = self.dropped_at.is_none_or(|at| at.after_ms(env.base.options.drop_every_ms) <= now);
        if !is_steady || !is_due || self.none_in == Some(view.epoch()) {
            return;
        }
        self.none_in = leftovers(env).next().is_none().then_some(view.epoch());
        if !leftovers(env).any(|shard| is_droppable(shard, env)) {
            return;
        }
        if env.is_planted(Mutant::DropUnderOldActor) {
            return self.drop_all(env);
        }
        env.replica.prepare_incarnation(&mut env.base);
        self.awaits_incarnation = true;
    }

    /// Drops the shards if the new incarnation has become durable.
    pub fn on_disk(&mut self, env: &mut Env) {
        if env.replica.begin_incarnation() {
            env.base.out.push(Output::IdentityChanged);
            // Announce the new incarnation on the open links. Otherwise peers would first see it on a new link, and
            // take this node for a second process with the same id.
            let linked: Vec<NodeId> = env.peers.linked().collect();
            linked.into_iter().for_each(|peer| env.introduce(peer));
            self.drop_all(env);
        }
    }

    pub(super) fn wake(&self) -> Option<Instant> {
        (!self.awaits_incarnation).then_some(self.look_at)
    }

    fn drop_all(&mut self, env: &mut Env) {
        let shards: Vec<Shard> = leftovers(env).filter(|&shard| is_droppable(shard, env)).collect();
        env.replica.drop_shards(&shards);
        log::info!("dropped {} copies of sectors that other nodes own now", shards.len());
        *self = Self {
            look_at: env.now().after_ms(LEFTOVERS_LOOK_MS),
            dropped_at: Some(env.now()),
            ..Self::default()
        };
    }
}

/// Stored shards that other nodes own. Data of a keyspace that the table lacks is not a leftover: see `deleted`.
///
/// A shard in which this node could not vote (a learner's) counts even if it is empty. If it were not dropped, the node
/// would still be a learner when the shard returns, and that move would need every owner.
fn leftovers(env: &Env) -> impl Iterator<Item = Shard> {
    let stored = env.replica.engine.places(Shard::default()).take_while(|&shard| shard < FIRST_SHELF);
    let is_known = |shard: &Shard| env.table().is_some_and(|table| table.keyspaces.contains_key(&shard.0));
    let empty =
        env.replica.voter.left_learning.iter().copied().filter(|&shard| env.replica.engine.count(shard) == 0);
    stored.chain(empty).filter(is_known).filter(|&shard| !env.base.view.owns(shard))
}

fn is_droppable(shard: Shard, env: &Env) -> bool {
    let Some(sector) = env.table().map(|table| table.home_sector(shard)) else { return false };
    // Every other member must have the table in which the shard moved away. A node that is down need not, because it
    // fetches the current table before it serves requests again.
    let knows = |node| {
        env.peers.health(node) == Health::Down || env.peers.heartbeat(node).vitals.epoch >= sector.conf_epoch
    };
    // A backup may still read a strong shard that has moved away. It reads eventual ones from their owners.
    let is_pinned = shard.0.is_strong() && env.replica.engine.is_pinned();
    // A sector without slots has not been given its first owners yet.
    !sector.slots.is_empty()
        && !sector.is_moving()
        && !is_pinned
        && !env.replica.has_debts_of(shard)
        && env.base.view.other_members().all(knows)
}
