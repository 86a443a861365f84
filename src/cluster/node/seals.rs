//! A node's part in sealing and deleting a keyspace (`docs/design/keyspaces.md`, "Seals"). A node that has the table
//! refuses clients' writes. After a grace it also stops voting and storing for peers that have missed the table.

use super::env::Env;
use gtstore_protocol::limits::members::FENCE_GRACE_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Epoch, Instant, KeyspaceId, NodeId};
use gtstore_protocol::wire::peer::{Motion, Proposal, Records};
use std::collections::BTreeMap;

/// What a node derives from the seals in its tables.
#[derive(Debug, Default)]
pub struct Seals {
    /// Whether any keyspace is sealed (closed to writes) now. Requests test this first, since it is nearly always
    /// false.
    pub is_any_standing: bool,
    graces: BTreeMap<KeyspaceId, Grace>,
}

/// The grace period after a keyspace is closed to writes, in which writes that are already in flight still get this
/// node's votes.
#[derive(Debug)]
struct Grace {
    until: Instant,
    /// The epoch of the keyspace's previous closing, or 0. Leaders whose table is older than that get no grace period.
    earlier: Epoch,
}

impl Seals {
    /// Begins a grace period for each keyspace that was sealed (closed to writes) between the tables `before` and
    /// `table`. `before` is `None` when the node has just started. It then begins no grace period, because it may have
    /// confirmed the seal before its restart.
    pub fn follow(&mut self, before: Option<&Table>, table: &Table, now: Instant) {
        self.is_any_standing = table.sealed().next().is_some();
        self.graces.retain(|_, grace| now < grace.until);
        let Some(before) = before else { return };
        for (&id, _) in table.states.iter().filter(|(_, state)| state.sealed_in > before.epoch) {
            let grace = Grace { until: now.after_ms(FENCE_GRACE_MS), earlier: before.state_of(id).sealed_in };
            self.graces.insert(id, grace);
        }
    }
}

impl Env {
    /// Whether a keyspace refuses writes.
    #[inline]
    pub(super) fn is_sealed(&self, keyspace: KeyspaceId) -> bool {
        self.base.seals.is_any_standing
            && self.table().is_some_and(|table| table.seal_of(keyspace).is_some())
            && !self.is_planted(Mutant::WriteWhileSealed)
    }

    /// Whether a keyspace is a mirror's copy, which takes only the mirror's writes.
    #[inline]
    pub(super) fn is_copy(&self, keyspace: KeyspaceId) -> bool {
        self.table().is_some_and(|table| table.is_copy(keyspace)) && !self.is_planted(Mutant::WriteToCopy)
    }

    /// Whether a coordinator's batch is for an eventual keyspace that has been sealed for longer than the grace.
    #[inline]
    pub(super) fn is_batch_sealed(&self, records: &Records) -> bool {
        let is_fenced = |keyspace| {
            self.is_sealed(keyspace)
                && self.table().and_then(|it| it.seal_of(keyspace)) == self.sealed_in(keyspace)
        };
        self.base.seals.is_any_standing
            && records.iter().flatten().any(|record| is_fenced(record.place.keyspace))
    }

    /// The epoch in which a strong keyspace was deleted, once this node's grace for it has ended.
    #[inline]
    pub(super) fn deleted_in(&self, keyspace: KeyspaceId) -> Option<Epoch> {
        let table = self.table().filter(|table| table.is_draining(keyspace))?;
        let is_fenced =
            self.base.renames.is_past_grace(keyspace, self.now()) && !self.is_planted(Mutant::VoteAfterFlush);
        table.revisions.get(&keyspace).map(|revision| revision.epoch).filter(|_| is_fenced)
    }

    /// Whether a peer's proposal must be refused, because the peer did not know yet that the keyspace is sealed or
    /// deleted. Voting for it would let that peer serve a client's request which the keyspace no longer allows.
    #[inline]
    pub(super) fn is_outdated(&self, from: NodeId, proposal: &Proposal) -> bool {
        let deleted_in = self.deleted_in(proposal.keyspace);
        match &proposal.motion {
            // A leader whose `Hold` is refused may adopt its own frame in its next term, and then answer the write.
            Motion::Accept(frame) | Motion::Hold(frame) | Motion::Adopt(frame) => deleted_in
                .or_else(|| self.sealed_in(proposal.keyspace))
                .is_some_and(|epoch| frame.epoch < epoch),
            // Refuse only a leader that does not know of the deletion yet. One that knows has refused the keyspace's
            // reads itself.
            Motion::Confirm | Motion::Lease => {
                deleted_in.is_some_and(|epoch| self.peers.heartbeat(from).vitals.epoch < epoch)
            }
            Motion::Elect(_) | Motion::Compare { .. } | Motion::Tell(_) | Motion::Checkpoint { .. } => false,
            Motion::Learn(_) | Motion::Merge(_) | Motion::Release(_) => false,
        }
    }

    /// The epoch in which a keyspace was last closed to writes. While the grace period for that closing lasts, the
    /// epoch of the one before.
    #[inline]
    fn sealed_in(&self, keyspace: KeyspaceId) -> Option<Epoch> {
        let state =
            self.table()?.states.get(&keyspace).filter(|_| !self.is_planted(Mutant::VoteAfterSeal))?;
        let grace = self.base.seals.graces.get(&keyspace).filter(|grace| self.now() < grace.until);
        Some(grace.map_or(state.sealed_in, |grace| grace.earlier))
    }
}
