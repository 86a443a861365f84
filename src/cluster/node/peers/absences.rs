//! The peers without which the cluster has gone on (`docs/design/redis-connections.md`, "Lapses").
//!
//! A node cannot know that it was away, but the others do. One that goes on without a peer declares an *absence* and
//! tells all others. Each then closes the links that the absent peer has dialed, and names the absence first on the
//! next one. So the peer gets no vote and forwards no write until it has had a [lapse](crate::lapse).
//!
//! ```text
//! unknown --declared, or told by a peer--> open --the absent node probes on a new link--> told
//! ```
//! Nothing of this is stored. A node that has restarted hears of the open absences from its peers.

use crate::env::Env;
use crate::io::Lane;
use crate::limits::{LAPSE_MS, UNRESPONSIVE_MS};
use gtstore_protocol::limits::members::ABSENCES_KEPT_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Health, Instant, NodeId, Shard};
use gtstore_protocol::wire::peer::{Absence, PeerRequest};
use std::collections::BTreeMap;

/// The latest absences of each node, this one's among them.
#[derive(Debug, Default)]
pub struct Absences {
    /// Each node's list has the oldest first.
    known: BTreeMap<NodeId, Vec<Known>>,
    /// The peers that had been silent for [`LAPSE_MS`] at the last review, in id order.
    pub silent: Vec<NodeId>,
    /// Until this time a peer's silence is no absence, because this node was away itself and its links may not be back.
    pub doubts_until: Instant,
}

#[derive(Debug)]
struct Known {
    absence: Absence,
    /// Whether the absent peer has yet to hear of it from this node.
    is_open: bool,
}

impl Absences {
    /// Records an absence. Returns whether it is new.
    pub fn note(&mut self, absence: Absence, is_open: bool) -> bool {
        let known = self.known.entry(absence.node).or_default();
        if known.iter().any(|it| it.absence == absence) {
            return false;
        }
        known.push(Known { absence, is_open });
        known.drain(..known.len().saturating_sub(ABSENCES_KEPT_MAX));
        true
    }

    /// The absences that their nodes have yet to hear of from this node.
    pub fn open(&self) -> impl Iterator<Item = Absence> {
        self.known.values().flatten().filter(|it| it.is_open).map(|it| it.absence)
    }

    /// Records that a peer has heard of all its absences.
    pub fn close(&mut self, peer: NodeId) {
        self.known.get_mut(&peer).into_iter().flatten().for_each(|it| it.is_open = false);
    }

    /// Forgets the nodes that are gone.
    pub(super) fn follow(&mut self, stays: impl Fn(NodeId) -> bool) {
        self.known.retain(|&node, _| stays(node));
    }
}

impl Env {
    /// Called when this node has won a term. Declares the shard's leader absent if that has been replaced for its
    /// silence. A leader that gives way by itself says so in its heartbeat, and then no longer counts as the leader.
    pub fn miss_replaced_leader(&mut self, shard: Shard) {
        if let Some(leader) = self.leader_of(shard).filter(|_| !self.is_planted(Mutant::KeepReplacedLeader)) {
            self.miss(leader, UNRESPONSIVE_MS, true);
        }
    }

    /// Called when a write of this leader has been chosen. Declares the silent peers absent, since the write may be
    /// from one of their clients.
    #[inline]
    pub fn miss_bypassed_peers(&mut self) {
        for at in 0..self.peers.absences.silent.len() {
            let peer = self.peers.absences.silent[at];
            if self.peers.health(peer) != Health::Up && !self.is_planted(Mutant::KeepBypassedPeer) {
                self.miss(peer, LAPSE_MS, true);
            }
        }
    }

    /// Declares a peer absent if it has sent neither a reply nor a request for `ms`, and no long step explains that.
    pub fn miss(&mut self, node: NodeId, ms: u64, is_bypassed: bool) {
        let (now, peers) = (self.now(), &self.peers);
        let Some(life) = peers.life_of(node) else { return };
        let is_quiet = peers.silent_ms(node, now).is_some_and(|silent_ms| u64::from(silent_ms) >= ms)
            && peers.callers.called_at(node).after_ms(ms) <= now
            && !peers.is_busy(node, now);
        let is_known = || {
            peers
                .absences
                .open()
                .any(|it| (it.node, it.life) == (node, life) && it.is_bypassed >= is_bypassed)
        };
        if !is_quiet
            || now < peers.absences.doubts_until
            || self.base.view.level() < Level::THIRTEEN
            || is_known()
        {
            return;
        }
        let absence = Absence { node, life, by: self.me(), at: now, is_bypassed };
        self.fence_absent(absence);
        if self.is_planted(Mutant::KeepAbsenceToSelf) {
            return;
        }
        for peer in self.peers.linked() {
            self.base.notify(peer, Lane::Foreground, PeerRequest::Absent(absence));
        }
    }

    /// Closes the links of an absent peer, unless the absence is known. A distant peer without links is left to its
    /// neighbours, because it might never come to hear of the absence here.
    pub fn fence_absent(&mut self, absence: Absence) {
        let (peers, node) = (&mut self.peers, absence.node);
        let is_near = peers.is_peer(node) && (!peers.is_distant(node) || peers.is_linked(node));
        if is_near && peers.absences.note(absence, true) && !self.base.is_planted(Mutant::ServeAbsentPeer) {
            peers.callers.close(node, absence.life, &mut self.base.out);
        }
    }
}
