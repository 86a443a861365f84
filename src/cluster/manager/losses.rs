//! Records in the table that a strong keyspace has lost most copies of some sectors: `ring::keyspaces` has the rules.
//!
//! The manager itself detects only the losses that evictions cause, since those may leave a shard without any leader.
//! Leaders report all other losses.

use super::Manager;
use super::keyspaces::KeyspaceChange;
use gtstore_protocol::limits::LOST_HOLDERS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Level, LostCopies, SectorSet, Table};
use gtstore_protocol::types::{Actor, ConnId, Incarnation, Instant, KeyspaceId, NodeId, SectorId};
use std::collections::BTreeSet;

impl Manager {
    /// Queues a leader's report of a loss. If the report is dropped, the leader repeats it.
    pub(super) fn note_lost(&mut self, now: Instant, conn: ConnId, id: KeyspaceId, copies: LostCopies) {
        let is_queued =
            |change: &_| matches!(change, KeyspaceChange::Loss(of, same) if *of == id && *same == copies);
        if self.members.on_connection(conn).is_some()
            && is_news(&self.table, id, &copies)
            && self.refuses_changes(now).is_none()
            && !self.queued.keyspaces.iter().any(is_queued)
        {
            self.queued.keyspaces.push(KeyspaceChange::Loss(id, copies));
        }
    }

    /// Records a leader's report of a loss, unless the loss is recorded already.
    pub(super) fn grant_loss(&self, id: KeyspaceId, copies: &LostCopies, next: &mut Table) {
        if is_news(next, id, copies) {
            self.record(id, copies, next);
        }
    }

    /// Records the losses that the evictions in the next table cause. A keyspace that is new in it has lost nothing.
    pub(super) fn record_evictions(&self, next: &mut Table) {
        let is_new = |node: &NodeId| next.is_lost(*node) && !self.table.is_lost(*node);
        let evicted: BTreeSet<NodeId> = next.members.keys().copied().filter(is_new).collect();
        if evicted.is_empty() || next.level < Level::ELEVEN || self.planted.is(Mutant::EvictWithoutLoss) {
            return;
        }
        for &id in self.table.keyspaces.keys().filter(|id| id.is_strong()) {
            if let Some(copies) = lost_with(&evicted, id, next) {
                self.record(id, &copies, next);
            }
        }
    }

    fn record(&self, id: KeyspaceId, copies: &LostCopies, next: &mut Table) {
        log::error!("keyspace {} has lost most copies of {} sectors", id.0, copies.sectors.count());
        next.record_loss(id, copies, self.planted);
    }
}

fn is_news(table: &Table, id: KeyspaceId, copies: &LostCopies) -> bool {
    table.stops_at_loss(id)
        && copies.sectors.iter().any(|sector| !table.has_recorded((id, sector), &copies.holders))
}

/// The sectors of a keyspace that an `evicted` node has held, and that have now lost most of their holders.
fn lost_with(evicted: &BTreeSet<NodeId>, id: KeyspaceId, table: &Table) -> Option<LostCopies> {
    let holders = |sector| table.holders_of((id, sector));
    let is_lost = |&sector: &SectorId| {
        holders(sector).any(|holder| evicted.contains(&holder))
            && table.has_lost_majority((id, sector), |holder| table.is_lost(holder))
    };
    let sectors: SectorSet = (0..=u16::MAX).map(SectorId).take(table.sectors.len()).filter(is_lost).collect();
    let nodes: BTreeSet<NodeId> =
        sectors.iter().flat_map(holders).filter(|&node| table.is_lost(node)).collect();
    let actors =
        nodes.into_iter().take(LOST_HOLDERS_MAX).map(|node| Actor { node, incarnation: Incarnation(0) });
    (sectors.count() > 0).then(|| LostCopies { sectors, holders: actors.collect() })
}
