//! Stores tables in an order with the log that lets a restart tell which strong keyspaces may have lost writes to a
//! power failure (`docs/design/strong.md`).
//!
//! If the stored table gives a strong keyspace the durability `sync`, each of its shards here has all its writes, or
//! this node is a learner in it. `trust` relies on that at the next start.

use super::Replica;
use crate::base::Base;
use crate::io::Output;
use bytes::Bytes;
use gtstore_engine::{FileName, Ticket};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Slot, Table};
use gtstore_protocol::types::{KeyspaceId, NodeId, SectorId, Shard};

impl Replica {
    /// Stores the table that is about to be adopted. The log is synced first only if the table changes a keyspace's
    /// durability, since that sync holds up the writes of `os` keyspaces too.
    pub fn store_table(&mut self, table: &Table, bytes: Bytes, base: &mut Base) -> Ticket {
        let is_change = match base.view.table() {
            Some(ours) => changes_durability(ours, table),
            None => self.abstain_if_once_unsynced(table, base.view.me()),
        };
        if is_change && !self.planted.is(Mutant::TableBeforeSync) {
            base.out.extend(self.engine.take_batch().map(Output::Disk));
            base.out.push(Output::Disk(self.engine.barrier()));
        }
        let ticket = self.replace_file(FileName::Table, bytes, base);
        if is_change {
            self.voter.await_table(ticket);
        }
        ticket
    }

    /// If this node has lost both its table and its unsynced writes, makes it a non-voting learner in the keyspaces
    /// that have changed to `sync`. It cannot tell whether it had synced their writes before the loss. Returns whether
    /// any shard is affected.
    fn abstain_if_once_unsynced(&mut self, table: &Table, me: NodeId) -> bool {
        if !self.trust.has_lost(Durability::Os) || self.planted.is(Mutant::TrustLaterDurability) {
            return false;
        }
        let is_shared = |&shard: &Shard| {
            let slots = table.slots_of(shard);
            let owners = || slots.iter().flat_map(Slot::nodes);
            owners().any(|node| node == me) && owners().any(|node| node != me && !table.is_lost(node))
        };
        let shards_of = |id| (0..=u16::MAX).take(table.sectors.len()).map(move |at| (id, SectorId(at)));
        let changed = table.keyspaces.keys().copied().filter(|&id| table.has_become_synced(id));
        self.trust.newly_doubted.extend(changed.flat_map(shards_of).filter(is_shared));
        let has_doubts = !self.trust.newly_doubted.is_empty();
        self.stop_voting_in_doubt();
        has_doubts
    }
}

/// Whether a strong keyspace has another durability in `next`.
fn changes_durability(ours: &Table, next: &Table) -> bool {
    next.keyspaces.range(KeyspaceId::FIRST_STRONG..).any(|(id, after)| {
        ours.keyspaces.get(id).is_some_and(|before| before.settings.durability != after.settings.durability)
    })
}
