//! Replaces a sealed keyspace by an empty one, for FLUSHDB (`docs/design/redis.md`, "Flushing").
//!
//! ```text
//! ordered --the next table--> replaced --enough nodes have that table--> answered
//!    '--its seal has been lifted--> declined
//! ```
//! A [seal](super::seals) in the table has stopped the keyspace's writes before. The answer also promises that no later
//! read finds the old keys.

use super::Manager;
use super::io::Output;
use super::keyspaces::KeyspaceChange;
use super::seals::{Fence, Fencing};
use crate::limits::QUEUED_CHANGES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ConnId, Epoch, Instant, KeyspaceId};
use gtstore_protocol::wire::manager::ManagerToNode;

/// A node's request to replace a keyspace by an empty one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Order {
    pub(super) conn: ConnId,
    pub(super) keyspace: KeyspaceId,
    pub(super) seal: Epoch,
}

/// A flush that has been entered in the table, and whose reply waits until enough nodes have that table.
#[derive(Debug)]
pub(super) struct Flush {
    conn: ConnId,
    pub(super) fence: Fence,
}

/// The reply to a node's request to replace a keyspace by an empty one.
pub(super) fn flushed(conn: ConnId, keyspace: KeyspaceId, is_replaced: bool) -> Output {
    Output::Node { conn, message: ManagerToNode::Flushed { keyspace, is_replaced } }
}

impl Manager {
    /// Queues a member's request to replace a keyspace by an empty one, or declines it.
    pub(super) fn note_flush(&mut self, now: Instant, order: Order, out: &mut Vec<Output>) {
        if self.members.on_connection(order.conn).is_some() && self.refuses_changes(now).is_none() {
            self.queued.keyspaces.push(KeyspaceChange::Flush(order));
        } else {
            out.push(flushed(order.conn, order.keyspace, false));
        }
    }

    /// Replaces the keyspace by an empty one in the next table. Returns the reply if the request is declined.
    pub(super) fn grant_flush(&mut self, now: Instant, order: Order, next: &mut Table) -> Option<Output> {
        let Order { conn, keyspace, seal } = order;
        if self.flushes.len() >= QUEUED_CHANGES_MAX {
            return Some(flushed(conn, keyspace, false));
        }
        // If the seal has been lifted, the keyspace has taken writes again, perhaps after the client was told that the
        // flush's outcome is unknown. Those writes must not be flushed.
        let stands = next.seal_of(keyspace) == Some(seal) || self.planted.is(Mutant::FlushWithoutSeal);
        if stands && let Some(successor) = next.replace_keyspace(keyspace) {
            let name = next.keyspaces.get(&successor).map_or("", |entry| &entry.name);
            log::info!("keyspace {}, {name:?}, is flushed: {} takes its place", keyspace.0, successor.0);
        }
        // Another node may have flushed the keyspace first.
        match next.revisions.get(&keyspace).filter(|_| is_gone(next, keyspace)) {
            Some(revision) => {
                self.flushes.push(Flush { conn, fence: Fence::new(keyspace, revision.epoch, now) });
            }
            None => return Some(flushed(conn, keyspace, false)),
        }
        None
    }

    /// Answers the flushes that have taken effect, and those whose table was dropped. If too few nodes get the table,
    /// there is no answer, and the node reports an unknown outcome.
    pub(super) fn answer_flushes(&mut self, now: Instant, out: &mut Vec<Output>) {
        let mut flushes = std::mem::take(&mut self.flushes);
        flushes.retain_mut(|Flush { conn, fence }| {
            if !is_gone(&self.table, fence.keyspace) {
                out.push(flushed(*conn, fence.keyspace, false));
                return false;
            }
            let fencing = self.advance_fence(fence, now);
            out.extend((fencing == Fencing::Closed).then(|| flushed(*conn, fence.keyspace, true)));
            fencing == Fencing::Open
        });
        self.flushes = flushes;
    }
}

/// Whether a table has deleted or replaced a keyspace.
pub(super) fn is_gone(table: &Table, keyspace: KeyspaceId) -> bool {
    table.is_draining(keyspace) || table.is_deleted(keyspace)
}
