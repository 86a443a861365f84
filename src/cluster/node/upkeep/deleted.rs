//! Drops the data and the hints of deleted keyspaces, a slice in each turn.
//!
//! The table lists them for ever, so a node that was away or restarts needs no state of its own for this. The search
//! is repeated, because a request that was in flight may leave a hint behind. No new incarnation is needed, as it is
//! for [`leftovers`](super::leftovers): these shards never return.

use crate::env::Env;
use crate::limits::{DELETED_LOOK_MS, DELETED_SHARDS_PER_TURN, HINTS_WALKED_PER_TURN};
use crate::replica::kind_of;
use gtstore_protocol::types::{Instant, KeyspaceId, SectorId};
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub struct Deleted {
    is_busy: bool,
    look_at: Instant,
}

impl Deleted {
    /// Drops the next slice, if it is time.
    pub fn tick(&mut self, env: &mut Env) {
        if env.now() < self.look_at {
            return;
        }
        let stored = next_deleted(env);
        self.is_busy = stored.is_some();
        self.look_at = env.now().after_ms(if self.is_busy { 1 } else { DELETED_LOOK_MS });
        if let Some(stored) = stored {
            drop_slice(stored, env);
        }
    }

    /// When the next slice is to be dropped; `None` if nothing is being dropped. The periodic search for deleted
    /// keyspaces needs no timer, because the node already wakes up for its reports to the manager.
    pub(super) fn wake(&self) -> Option<Instant> {
        self.is_busy.then_some(self.look_at)
    }
}

/// The deleted keyspaces that are not gone yet: the table still lists them as draining, or the engine has keys or hints
/// of them.
pub(super) fn undropped(env: &Env) -> BTreeSet<KeyspaceId> {
    let Some(table) = env.table() else { return BTreeSet::new() };
    let stored = env.replica.engine.keyspaces().map(keyspace_of).filter(|&id| table.is_deleted(id));
    table.draining().map(|(id, _)| id).chain(stored).collect()
}

/// The real keyspace behind a keyspace number of the engine, which may be that of a pseudo-keyspace for hints.
fn keyspace_of(stored: KeyspaceId) -> KeyspaceId {
    kind_of((stored, SectorId(0))).map_or(stored, |(_, shard)| shard.0)
}

/// A number under which the engine has keys or hints of a deleted keyspace.
fn next_deleted(env: &Env) -> Option<KeyspaceId> {
    let table =
        env.base.view.durable_table().filter(|table| !table.revisions.is_empty() && !env.base.is_stopping)?;
    env.replica.engine.keyspaces().find(|&stored| table.is_deleted(keyspace_of(stored)))
}

fn drop_slice(stored: KeyspaceId, env: &mut Env) {
    let Env { base, replica, .. } = env;
    // Hints are removed one by one, to keep the counts of hints for each node right.
    let shelves = replica.engine.places((stored, SectorId(0)));
    let shelves = shelves.take_while(|&shelf| shelf.0 == stored && kind_of(shelf).is_some());
    let hints = shelves.flat_map(|shelf| replica.engine.walk(shelf, None).map(move |hint| (shelf, hint)));
    let hints: Vec<_> = hints.take(HINTS_WALKED_PER_TURN).collect();
    for (shelf, (name, outline)) in &hints {
        replica.remove_delivered(*shelf, name, outline, &base.view);
    }
    if hints.is_empty() {
        replica.engine.drop_keyspace(stored, DELETED_SHARDS_PER_TURN);
    }
}
