//! What a request that waits for a peer needs to know: whether the peer is still there, and which node can relay the
//! request if only others hear the peer.

use super::{Peer, Peers};
use crate::base::Base;
use crate::io::Lane;
use crate::limits::{
    AWAIT_LOOK_MS, DIAL_ROUND_TRIPS, LAPSE_MS, PEER_SILENT_MS, SATURATED_SLACK_MS, UNRESPONSIVE_MS,
};
use gtstore_protocol::types::{Health, Instant, NodeId};
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::peer::PeerRequest;

/// What a peer has last said of itself.
pub struct Report<'a> {
    pub vitals: &'a Vitals,
    /// Whether the peer has yet to catch up. That counts only while its link is kept: gossip may take long to bring the
    /// next heartbeat of a distant peer.
    pub is_behind: bool,
    /// Whether a cut keeps the peer from some of its fellow owners. That too counts only while its link is kept.
    pub is_apart: bool,
    /// Whether this report may be out of date, because the peer has restarted or been down since the heartbeat that
    /// carried it.
    pub is_stale: bool,
}

impl Peer {
    fn is_behind(&self) -> bool {
        self.heartbeat.is_behind && !self.is_presumed()
    }

    fn is_apart(&self) -> bool {
        self.heartbeat.is_apart && !self.is_presumed()
    }
}

impl Peers {
    /// Keeps probing the distant peers whose last heartbeat says that they are behind or apart. When that ends they
    /// tell only their own neighbours, so this node has to ask.
    pub fn watch_behind(&mut self, base: &mut Base) {
        let behind =
            self.peers.iter().filter(|(_, peer)| peer.is_behind() || peer.is_apart()).map(|(&node, _)| node);
        for node in behind.collect::<Vec<_>>() {
            self.watch(node, base.now.mono, base);
        }
    }

    /// Called when a request has waited for a peer for a while. Probes the peer if it is silent, and returns when to
    /// check again.
    pub fn expect(&mut self, node: NodeId, base: &mut Base) -> Instant {
        let now = base.now.mono;
        let look_at = now.after_ms(AWAIT_LOOK_MS);
        let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.is_reachable()) else { return look_at };
        let round_trip_ms = peer.round_trip_ms();
        if peer.liveness.hurry(now, round_trip_ms) {
            base.notify(node, Lane::Foreground, PeerRequest::Probe { epoch: base.view.epoch() });
        }
        peer.unresponsive_at(now).filter(|&at| at > now).map_or(look_at, |at| at.min(look_at))
    }

    /// Records how long ago `witness` heard a peer; `None` if it does not hear it either.
    pub fn told_of(&mut self, node: NodeId, witness: NodeId, heard_ms_ago: Option<u32>) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        peer.liveness.told(heard_ms_ago);
        if heard_ms_ago.is_some_and(|ago| u64::from(ago) < PEER_SILENT_MS) {
            peer.witness = Some(witness);
        } else {
            peer.witness.take_if(|known| *known == witness);
        }
    }

    /// Whether a peer is well, and has left no probe unanswered.
    pub fn is_responsive(&self, node: NodeId, now: Instant) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_responsive(now))
    }

    /// Whether a peer is well, or has left a probe unanswered for less than [`LAPSE_MS`].
    pub fn may_be_slow(&self, node: NodeId, now: Instant) -> bool {
        self.peers.get(&node).is_some_and(|peer| {
            let unresponsive_at = peer.liveness.unresponsive_at(peer.round_trip_ms());
            let is_brief = |at: Instant| now < at.after_ms(LAPSE_MS - UNRESPONSIVE_MS);
            peer.is_reachable() && peer.answers() && unresponsive_at.map_or(peer.is_well(), is_brief)
        })
    }

    /// From when on this node counts as out of touch with a peer, unless that replies; none while no reply is expected.
    pub fn out_of_touch_at(&self, node: NodeId) -> Option<Instant> {
        let peer = self.peers.get(&node)?;
        Some(peer.liveness.out_of_touch_since()?.after_ms(LAPSE_MS + peer.round_trip_ms()))
    }

    /// The node that can relay requests to a peer which is cut off from this node.
    pub fn relay_to(&self, node: NodeId) -> Option<NodeId> {
        self.peers.get(&node).and_then(|peer| self.relay_of(peer))
    }

    /// What a peer last said of itself; `None` unless the peer can serve requests, directly or through a relay. With
    /// `now`, a peer without a relay must be answering probes at that time. Without `now`, even a suspected peer counts
    /// while its link is up.
    pub fn report_if_serving(&self, node: NodeId, now: Option<Instant>) -> Option<Report<'_>> {
        let peer = self.peers.get(&node)?;
        let is_undecided = peer.is_reachable() && peer.liveness.health() == Health::Suspected;
        let is_heard = now.map_or(peer.is_well() || is_undecided, |now| peer.is_responsive(now));
        (is_heard || self.relay_of(peer).is_some()).then_some(Report {
            vitals: &peer.heartbeat.vitals,
            is_behind: peer.is_behind(),
            is_apart: peer.is_apart(),
            is_stale: peer.is_heartbeat_stale,
        })
    }

    /// The usual round trip to a peer, in milliseconds, with the time to open a link if that is needed.
    pub fn round_trip_ms(&self, node: NodeId) -> u64 {
        self.peers.get(&node).map_or(0, Peer::round_trip_ms)
    }

    fn relay_of(&self, peer: &Peer) -> Option<NodeId> {
        peer.witness.filter(|&witness| {
            peer.liveness.health() == Health::CutOff && self.is_well(witness, Lane::Foreground)
        })
    }
}

impl Peer {
    fn round_trip_ms(&self) -> u64 {
        self.distance.round_trip_ms() * if self.is_presumed() { 1 + DIAL_ROUND_TRIPS } else { 1 }
    }

    fn unresponsive_at(&self, now: Instant) -> Option<Instant> {
        let is_saturated = now < self.backlogs[Lane::Foreground as usize].saturated_until;
        self.liveness
            .unresponsive_at(self.round_trip_ms() + if is_saturated { SATURATED_SLACK_MS } else { 0 })
    }

    fn is_responsive(&self, now: Instant) -> bool {
        self.is_well() && self.unresponsive_at(now).is_none_or(|at| now < at)
    }
}
