//! Has the manager replace a keyspace, for this node's Redis port (`docs/design/redis.md`, "Flushing").
//!
//! ```text
//! sealing --the manager confirms the seal--> ordered --it confirms the replacement--> replaced
//!    '--it refuses, or is silent--> declined <--it refuses--'  '--it is silent--> unknown
//! ```
//! The order is sent only while a client waits for it. So the seal is in effect before any reply that leaves the
//! outcome open, and a late replacement cannot drop a write that began after that reply.

use super::Node;
use super::io::Output;
use crate::limits::FLUSH_HEARD_MS;
use gtstore_protocol::limits::members::FENCE_WAIT_MS;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Epoch, Instant, KeyspaceId, RequestId};
use gtstore_protocol::wire::local::Flushed;
use gtstore_protocol::wire::manager::NodeToManager;
use std::collections::BTreeMap;

/// The flushes that wait for the manager.
#[derive(Debug, Default)]
pub(super) struct Flushes {
    waiting: BTreeMap<KeyspaceId, Flush>,
    /// When this node last asked the manager for its clock and got an answer. It is the time of the request, not of the
    /// reply. A flush begins only if this shows that the manager was reachable a moment ago.
    pub(super) manager_heard_at: Option<Instant>,
}

/// The flush requests for one keyspace. The manager is asked once for all of them: first to block writes to the
/// keyspace (the seal), and then to replace it.
#[derive(Debug)]
struct Flush {
    /// The request that has begun the flush.
    request: RequestId,
    /// The requests that came later. The keyspace may have been replaced before them, also by another node's order, and
    /// been written to since. So the replacement does not answer them.
    later: Vec<RequestId>,
    stage: Stage,
    /// When the wait for this stage's reply ends.
    until: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Sealing,
    Ordered,
}

impl Flushes {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.waiting.values().map(|flush| flush.until).min()
    }

    fn stage(&self, keyspace: KeyspaceId) -> Option<Stage> {
        self.waiting.get(&keyspace).map(|flush| flush.stage)
    }
}

impl Node {
    /// Begins a flush by asking the manager to block writes to the keyspace. Declines if the manager is silent, or the
    /// cluster's feature level is too old.
    pub(super) fn begin_flush(&mut self, request: RequestId, keyspace: KeyspaceId, name: String) {
        if let Some(flush) = self.flushes.waiting.get_mut(&keyspace) {
            return flush.later.push(request);
        }
        let now = self.env.now();
        let is_heard = self.flushes.manager_heard_at.is_some_and(|at| now < at.after_ms(FLUSH_HEARD_MS));
        if !is_heard || !self.is_manager_up || self.env.base.view.level() < Level::ELEVEN {
            return self.env.base.out.push(Output::Flushed { request, outcome: Flushed::Declined });
        }
        self.tell_manager(NodeToManager::WantSeal { keyspace, name });
        let flush =
            Flush { request, later: Vec::new(), stage: Stage::Sealing, until: now.after_ms(FENCE_WAIT_MS) };
        self.flushes.waiting.insert(keyspace, flush);
    }

    /// Handles the manager's reply to the request to block writes, and then asks it to replace the keyspace. If that
    /// second request never comes, the manager allows writes again by itself.
    pub(super) fn on_sealed(&mut self, keyspace: KeyspaceId, seal: Option<Epoch>) {
        let until = self.env.now().after_ms(FENCE_WAIT_MS);
        let sealing = self.flushes.waiting.get_mut(&keyspace).filter(|flush| flush.stage == Stage::Sealing);
        match (sealing, seal) {
            (Some(flush), Some(seal)) => {
                (flush.stage, flush.until) = (Stage::Ordered, until);
                self.tell_manager(NodeToManager::Flush { keyspace, seal });
            }
            (Some(_), None) => self.end_flush(keyspace, Flushed::Declined),
            (None, _) => {}
        }
    }

    /// Handles the manager's reply to the request to replace a keyspace with an empty one.
    pub(super) fn on_flushed(&mut self, keyspace: KeyspaceId, is_replaced: bool) {
        if self.flushes.stage(keyspace) == Some(Stage::Ordered) {
            self.end_flush(keyspace, if is_replaced { Flushed::Replaced } else { Flushed::Declined });
        }
    }

    /// Ends the flushes for which no reply will come in time.
    pub(super) fn expire_flushes(&mut self) {
        let (now, is_manager_up) = (self.env.now(), self.is_manager_up);
        let is_over = |flush: &Flush| !is_manager_up || flush.until <= now;
        while let Some((&keyspace, flush)) = self.flushes.waiting.iter().find(|(_, flush)| is_over(flush)) {
            let outcome = match flush.stage {
                Stage::Sealing => Flushed::Declined,
                Stage::Ordered => Flushed::Unknown,
            };
            self.end_flush(keyspace, outcome);
        }
    }

    fn end_flush(&mut self, keyspace: KeyspaceId, outcome: Flushed) {
        let Some(Flush { request, later, .. }) = self.flushes.waiting.remove(&keyspace) else { return };
        let out = &mut self.env.base.out;
        out.push(Output::Flushed { request, outcome });
        // The requests that arrived during the flush may have to remove keys that were written after the replacement.
        // So they are declined, and the Redis port then deletes the keys one by one.
        let outcome = if outcome == Flushed::Replaced { Flushed::Declined } else { outcome };
        out.extend(later.into_iter().map(|request| Output::Flushed { request, outcome }));
    }
}
