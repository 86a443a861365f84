//! Lets a change of the number of copies or of a placement begin, and ends it when every owner is done
//! (`docs/design/keyspaces.md`, "Changing the number of copies" and "Together or spread").
//!
//! `ring::resize` and `ring::placement` have the rules for the table. A node's report that it is done counts only while
//! that connection lasts, and until its next report, since a node that has restarted may have lost data. So a new
//! manager needs no state from an earlier one.

use super::Manager;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{ChangeError, Edit, Table};
use gtstore_protocol::types::{ConnId, Epoch, Instant, KeyspaceId, NodeId};
use std::collections::BTreeMap;

/// The nodes that have finished a change of the number of copies, each with the change's epoch and the connection on
/// which it reported that.
pub(super) type Resized = BTreeMap<NodeId, (Epoch, ConnId)>;

impl Manager {
    /// Refuses an edit that begins to redistribute a keyspace while a member is away. The change could not finish
    /// without that member, and requests might need it too.
    pub(super) fn check_all_up_for(
        &self,
        now: Instant,
        table: &Table,
        id: KeyspaceId,
        edit: &Edit,
    ) -> Result<(), String> {
        let copies = table.copies_of(id);
        let (what, begins) = if let Edit::Place(_) = edit {
            ("placement", begins_relocation(table, id, edit))
        } else {
            ("n", matches!(edit, Edit::Resize(it) if ![copies.now, copies.next].contains(&it.n)))
        };
        match self.away(now, table).first().filter(|_| begins) {
            None => Ok(()),
            Some(&node) if self.members.is_up(node, now) => Err(format!(
                "node {node} is still joining, and a change of {what} needs all nodes (see `gtstore health`){}",
                ChangeError::TRY_AGAIN
            )),
            Some(node) => Err(format!(
                "node {node} is away, and a change of {what} needs all nodes: start it, or see `gtstore help cluster \
                 replace`"
            )),
        }
    }

    /// Refuses to cancel an increase of the number of copies if all the previous holders of some sector are away or
    /// evicted. The new copies, which the cancellation would drop, may then be the only ones left.
    pub(super) fn check_cancel_drops_no_last_copy(&self, now: Instant, table: &Table) -> Result<(), String> {
        let away = self.away(now, table);
        let growing = table.resize.next.iter().filter(|&(&id, next)| table.copies_of(id).now < next.n);
        let mut shards = growing.flat_map(|(&id, _)| table.sector_ids().map(move |sector| (id, sector)));
        let is_gone = |node| away.contains(&node) || table.is_lost(node);
        match shards.find(|&it| table.holders_of(it).all(is_gone)).and_then(|it| table.holders_of(it).next())
        {
            None => Ok(()),
            Some(node) => Err(format!(
                "node {node} is away, and the new copies of its sectors may be the last ones; cancelling would drop \
                 them. Start it, or replace it and let the change end (`gtstore help cluster replace`)"
            )),
        }
    }

    pub(super) fn note_resizing(&mut self, now: Instant, conn: ConnId, since: Epoch, is_done: bool) {
        let Some(node) = self.members.on_connection(conn) else { return };
        self.resized.remove(&node);
        self.resized.extend(is_done.then_some((node, (since, conn))));
        if is_done && self.is_resized(now, &self.table) {
            self.settle_soon();
        }
    }

    /// Ends the redistributions if all owners are done, and drops the replica slots that no keyspace needs
    /// any more.
    pub(super) fn end_resize(&mut self, now: Instant, next: &mut Table) {
        if self.is_resized(now, next) {
            next.finish_redistribution();
            self.resized.clear();
        }
        for &id in self.table.resize.next.keys().filter(|&&id| next.next_n(id).is_none()) {
            let (before, n) = (self.table.copies_of(id), next.copies_of(id).now);
            let end = if n == before.next { "is done" } else { "is cancelled" };
            log::info!("the change of keyspace {} from n {} to n {} {end}", id.0, before.now, before.next);
        }
        for &id in self.table.homes.next.keys().filter(|&&id| next.next_placement(id).is_none()) {
            let end = if next.placement_of(id) == self.table.placement_of(id) { "cancelled" } else { "done" };
            log::info!("the change of the placement of keyspace {} is {end}", id.0);
        }
        if next.drop_unused_slots() {
            // The remaining replicas may no longer be spread over the zones or match the nodes' weights, so rebalance.
            self.plan_soon(now);
        }
    }

    fn is_resized(&self, now: Instant, table: &Table) -> bool {
        let is_done = |node| match self.members.connection(node).filter(|_| self.members.is_up(node, now)) {
            Some(conn) => self.resized.get(&node) == Some(&(table.resize.epoch, conn)),
            None => self.planted.is(Mutant::ResizeWithoutOwner),
        };
        table.is_redistributing() && table.redistributing_owners().into_iter().all(is_done)
    }
}

/// Whether an edit of a keyspace's placement would make copies move between nodes. An edit that keeps the same owners
/// moves nothing, so it is allowed while members are away.
fn begins_relocation(table: &Table, id: KeyspaceId, edit: &Edit) -> bool {
    let mut tried = table.clone();
    !table.redistributes(id) && tried.edit_keyspace(id, edit).is_ok() && tried.redistributes(id)
}
