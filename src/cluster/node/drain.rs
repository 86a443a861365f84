//! Finds out when a deleted strong keyspace holds no open transaction any more, for the manager to drop it.
//!
//! A transaction's record lives in one of its keyspaces, and decides about its locks in the others. If that keyspace
//! were dropped too early, a commit could stay half applied. A leader whose table shows the keyspace as draining stores
//! no new verdict. So once every owner has found no open verdict, there never is one again.

use super::Node;
use crate::limits::{DELETED_LOOK_MS, DRAINED_KEYS_PER_TURN};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Epoch, Instant, Key, KeyspaceId, SectorId, Shard};
use gtstore_protocol::wire::manager::NodeToManager;
use gtstore_values::register::{is_pinned, is_reserved};

/// The search for open transactions under one table. It restarts with the next table, which may bring other shards.
#[derive(Debug, Default)]
pub(super) struct Drain {
    epoch: Epoch,
    /// When the search goes on; none if it has nothing left to do.
    pub(super) look_at: Option<Instant>,
    /// The shard, and the key in it, after which the current pass continues.
    cursor: (Shard, Option<Key>),
    drained: Vec<KeyspaceId>,
}

impl Node {
    /// Searches the next slice of keys, if that is due. The table must be durable, since after a restart under an older
    /// table this node would store verdicts again.
    pub(super) fn drain(&mut self) {
        let (env, drain, now) = (&self.env, &mut self.drain, self.env.now());
        let Some(table) = env.base.view.durable_table() else {
            drain.look_at = None;
            return;
        };
        if drain.epoch != table.epoch {
            *drain = Drain { epoch: table.epoch, look_at: Some(now), ..Drain::default() };
        }
        if drain.look_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let (engine, (from, after)) = (&env.replica.engine, std::mem::take(&mut drain.cursor));
        let is_open = |shard, key: &[u8]| {
            is_reserved(key)
                && engine.outline(shard, key).is_some_and(|outline| is_pinned(outline.highest_stamp()))
                && !env.is_planted(Mutant::DropUndrained)
        };
        let mut budget = DRAINED_KEYS_PER_TURN;
        'keyspaces: for (id, _) in table.draining().filter(|&(id, _)| id >= from.0) {
            if drain.drained.contains(&id) || self.requests.strong.is_deciding_in(id) {
                continue;
            }
            let shards = engine.places(from.max((id, SectorId(0)))).take_while(|shard| shard.0 == id);
            for shard in shards.filter(|&shard| env.base.view.owns(shard)) {
                for key in engine.names(shard, after.as_ref().filter(|_| shard == from)) {
                    if is_open(shard, key) {
                        continue 'keyspaces;
                    }
                    budget -= 1;
                    if budget == 0 {
                        drain.cursor = (shard, Some(Key::copy_from_slice(key)));
                        drain.look_at = Some(now.after_ms(1));
                        return;
                    }
                }
            }
            drain.drained.push(id);
        }
        drain.look_at =
            (drain.drained.len() < table.draining().count()).then(|| now.after_ms(DELETED_LOOK_MS));
    }

    /// Tells the manager which keyspaces have drained here.
    pub(super) fn report_drained(&mut self) {
        let Drain { epoch, ref drained, .. } = self.drain;
        if !drained.is_empty() {
            self.tell_manager(NodeToManager::Drained { epoch, keyspaces: drained.clone() });
        }
    }
}
