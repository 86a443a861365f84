//! Decides when a strong keyspace's change to `sync` may begin, and when it is done (`docs/design/strong.md`).
//!
//! A node reports the epoch of its stored table, and has synced its log before it stored that. So the manager needs no
//! state of its own, and a repeated request waits for the same reports as the first.

use super::Manager;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Edit, Table};
use gtstore_protocol::types::{Epoch, Instant, KeyspaceId, NodeId};

/// Whether an edit asks for `sync` in a strong keyspace that has or had `os`.
pub(super) fn promises_sync(table: &Table, id: KeyspaceId, edit: &Edit) -> bool {
    let (Edit::Set(asked) | Edit::Resize(asked)) = edit else { return false };
    let Some(present) = table.keyspaces.get(&id).map(|keyspace| keyspace.settings) else { return false };
    id.is_strong()
        && (asked.n, asked.durability) == (present.n, Durability::Sync)
        && (present.durability == Durability::Os || table.has_become_synced(id))
}

impl Manager {
    /// Refuses a change to `sync` while an owner is away, since that owner may hold writes that are not synced.
    pub(super) fn check_owners_can_sync(&self, now: Instant, table: &Table) -> Result<(), String> {
        match living_owners(table).find(|&node| self.is_away(node, now)) {
            None => Ok(()),
            Some(node) => Err(format!(
                "node {node} is away, and a change to sync needs all nodes: start it, or see `gtstore help cluster \
                 replace`"
            )),
        }
    }

    /// An owner that has not reported that it has stored the table of `epoch`.
    pub(super) fn unsynced_owner(&self, epoch: Epoch) -> Option<NodeId> {
        let has_stored = |node| self.members.stored_epoch(node).is_some_and(|stored| stored >= epoch);
        living_owners(&self.table)
            .find(|&node| !has_stored(node) && !self.planted.is(Mutant::SyncedWithoutOwner))
    }
}

fn living_owners(table: &Table) -> impl Iterator<Item = NodeId> {
    table.owners().into_iter().filter(|&node| !table.is_lost(node))
}
