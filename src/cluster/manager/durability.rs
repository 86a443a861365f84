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

/// The epoch that every owner must have stored before a keyspace's change to `sync` is done. A repeat waits for the
/// same epoch as the first request, or a slow disk would never catch up.
pub(super) fn synced_from(table: &Table, id: KeyspaceId) -> Epoch {
    let revision = table.revisions.get(&id).filter(|_| table.has_become_synced(id));
    revision.map_or(table.epoch, |revision| revision.epoch)
}

impl Manager {
    /// Refuses a change to `sync` while an owner is away, since that owner may hold writes that are not synced.
    pub(super) fn check_owners_can_sync(
        &self,
        now: Instant,
        table: &Table,
        id: KeyspaceId,
    ) -> Result<(), String> {
        let epoch = synced_from(table, id);
        match living_owners(table).find(|&node| self.is_away(node, now) && !self.has_stored(node, epoch)) {
            None => Ok(()),
            Some(node) => Err(format!(
                "node {node} is away, and a change to sync needs all nodes: start it, or see `gtstore help cluster \
                 replace`"
            )),
        }
    }

    fn has_stored(&self, node: NodeId, epoch: Epoch) -> bool {
        self.members.stored_epoch(node).is_some_and(|stored| stored >= epoch)
    }

    /// An owner that has not reported that it has stored the table of `epoch`.
    pub(super) fn unsynced_owner(&self, epoch: Epoch) -> Option<NodeId> {
        living_owners(&self.table)
            .find(|&node| !self.has_stored(node, epoch) && !self.planted.is(Mutant::SyncedWithoutOwner))
    }
}

fn living_owners(table: &Table) -> impl Iterator<Item = NodeId> {
    table.owners().into_iter().filter(|&node| !table.is_lost(node))
}
