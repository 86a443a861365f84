//! A node's two parts in a flush that replaces a keyspace (`docs/design/redis.md`, "Flushing"): it asks the manager for
//! its Redis port, and it stops voting for leaders that have missed the replacement.

use super::Node;
use super::env::Env;
use super::io::Output;
use crate::limits::{FLUSH_HEARD_MS, FLUSH_WAIT_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Epoch, Instant, KeyspaceId, NodeId, RequestId, WallMs};
use gtstore_protocol::wire::local::Flushed;
use gtstore_protocol::wire::manager::NodeToManager;
use gtstore_protocol::wire::peer::{Motion, Proposal};
use std::collections::BTreeSet;

/// The flushes that wait for the manager.
#[derive(Debug, Default)]
pub(super) struct Flushes {
    /// Each with its deadline, in their order.
    asked: Vec<(RequestId, KeyspaceId, Instant)>,
    /// The keyspaces whose request may yet be carried out: until its reply, or the next join, which brings the table.
    pub(super) in_doubt: BTreeSet<KeyspaceId>,
    /// The manager's latest time, and when it was asked for.
    pub(super) manager_time: Option<(WallMs, Instant)>,
}

impl Flushes {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.asked.first().map(|&(.., until)| until)
    }
}

impl Node {
    /// Asks the manager, unless that is silent. A request that has been sent cannot be taken back.
    pub(super) fn begin_flush(&mut self, request: RequestId, keyspace: KeyspaceId) {
        let now = self.env.now();
        let heard = self.flushes.manager_time.filter(|(_, at)| now < at.after_ms(FLUSH_HEARD_MS));
        if self.flushes.asked.iter().all(|asked| asked.1 != keyspace) {
            // Deleting the keys instead would end in an OK, and the earlier request could drop what is written next.
            if self.flushes.in_doubt.contains(&keyspace) {
                return self.env.base.out.push(Output::Flushed { request, outcome: Flushed::Unknown });
            }
            let Some((seen, _)) = heard.filter(|_| self.is_manager_up) else {
                return self.env.base.out.push(Output::Flushed { request, outcome: Flushed::Declined });
            };
            self.tell_manager(NodeToManager::WantFlush { keyspace, seen });
            self.flushes.in_doubt.insert(keyspace);
        }
        self.flushes.asked.push((request, keyspace, now.after_ms(FLUSH_WAIT_MS)));
    }

    /// Takes the manager's reply.
    pub(super) fn on_flushed(&mut self, keyspace: KeyspaceId, is_replaced: bool) {
        self.flushes.in_doubt.remove(&keyspace);
        self.end_flushes(if is_replaced { Flushed::Replaced } else { Flushed::Declined }, |id, _| {
            id == keyspace
        });
    }

    /// Ends the flushes for which no reply will come in time. A late one must not be taken for that to a later request,
    /// so the manager counts as silent until it tells the time again.
    pub(super) fn expire_flushes(&mut self) {
        let (now, is_manager_up) = (self.env.now(), self.is_manager_up);
        if !is_manager_up || self.flushes.deadline().is_some_and(|until| until <= now) {
            self.flushes.manager_time = None;
            self.end_flushes(Flushed::Unknown, |_, until| !is_manager_up || until <= now);
        }
    }

    fn end_flushes(&mut self, outcome: Flushed, is_meant: impl Fn(KeyspaceId, Instant) -> bool) {
        let ended = self.flushes.asked.extract_if(.., |&mut (_, keyspace, until)| is_meant(keyspace, until));
        self.env.base.out.extend(ended.map(|(request, ..)| Output::Flushed { request, outcome }));
    }
}

impl Env {
    /// The epoch in which a strong keyspace was deleted, once this node's grace for it has ended.
    #[inline]
    pub(super) fn sealed_in(&self, keyspace: KeyspaceId) -> Option<Epoch> {
        let table = self.table().filter(|table| table.is_draining(keyspace))?;
        let is_sealed =
            self.base.renames.is_past_grace(keyspace, self.now()) && !self.is_planted(Mutant::VoteAfterFlush);
        table.revisions.get(&keyspace).map(|revision| revision.epoch).filter(|_| is_sealed)
    }

    /// Whether a peer's proposal may serve a client in a keyspace that has been deleted.
    #[inline]
    pub(super) fn is_outdated(&self, from: NodeId, proposal: &Proposal) -> bool {
        self.sealed_in(proposal.keyspace).is_some_and(|deleted_in| match &proposal.motion {
            Motion::Accept(frame) | Motion::Hold(frame) => frame.epoch < deleted_in,
            // A leader that has learned of it since has dropped its reads.
            Motion::Confirm => self.peers.heartbeat(from).vitals.epoch < deleted_in,
            Motion::Elect(_) | Motion::Compare { .. } | Motion::Tell(_) | Motion::Checkpoint { .. } => false,
            Motion::Adopt(_) | Motion::Learn(_) | Motion::Merge(_) | Motion::Release(_) => false,
        })
    }
}
