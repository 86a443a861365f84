//! Spreads the news of a death in a large cluster, where few nodes probe the dead one.
//!
//! A node that finds a peer down tells its neighbours, and they tell theirs. A rumour is no verdict: each node that
//! hears one probes the peer itself. Otherwise one node with a bad network could have a member excluded or evicted.

use super::Peers;
use super::neighbours::Tie;
use crate::base::Base;
use crate::io::Lane;
use crate::limits::{PROBE_MS, RUMOUR_HOPS_MAX, RUMOUR_WATCH_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Health, Instant, NodeId};
use gtstore_protocol::wire::peer::PeerRequest;

impl Peers {
    /// Spreads the news that this node has found a peer to be down or cut off.
    pub fn spread_verdict(&mut self, node: NodeId, base: &mut Base) {
        if self.health(node) == Health::Down {
            self.hear_of_deaths(vec![node], RUMOUR_HOPS_MAX, base);
        } else if self.is_large {
            // The peer may never dial this node, but must learn of the cut too, since its subscribers miss messages. A
            // rumour about this node makes it probe this node.
            self.pass_on(&[base.view.me()], RUMOUR_HOPS_MAX, base);
        }
        // A node that is cut off hears no rumours, and must not go on taking its distant peers to be up.
        let neighbours = || self.peers.values().filter(|peer| peer.tie != Tie::Distant);
        let is_lonely = 3 * neighbours().filter(|peer| !peer.answers()).count() >= neighbours().count();
        if is_lonely && !self.is_distant(node) && !base.is_planted(Mutant::PresumeWhenCutOff) {
            self.survey(base.now.mono);
        }
    }

    /// Probes the nodes that a rumour reports as down, and passes the rumour on for those that are news here.
    pub fn hear_of_deaths(&mut self, mut nodes: Vec<NodeId>, hops: u8, base: &mut Base) {
        let now = base.now.mono;
        for &node in &nodes {
            // Backdate the silence by `PROBE_MS`, so that the first probe goes out at once and has as long to be
            // answered as a neighbour's.
            self.watch(node, Instant(now.0.saturating_sub(PROBE_MS * 1000)), base);
            if base.is_planted(Mutant::DownByRumour) {
                self.peers.entry(node).and_modify(|peer| peer.liveness.condemn(now));
            }
        }
        if hops == 0 || !self.is_large || base.is_planted(Mutant::KeepVerdict) {
            return;
        }
        nodes.retain(|node| {
            let peer = self.peers.get_mut(node).filter(|peer| peer.rumoured_until <= now);
            peer.map(|peer| peer.rumoured_until = now.after_ms(RUMOUR_WATCH_MS)).is_some()
        });
        self.pass_on(&nodes, hops, base);
    }

    fn pass_on(&self, nodes: &[NodeId], hops: u8, base: &mut Base) {
        for to in self.neighbours().filter(|&to| !nodes.is_empty() && self.is_well(to, Lane::Foreground)) {
            base.notify(to, Lane::Foreground, PeerRequest::Down { nodes: nodes.to_vec(), hops: hops - 1 });
        }
    }

    /// Tells a partner in gossip of all peers that are down, in case it has missed a rumour.
    pub(super) fn remind_of_deaths(&self, to: NodeId, base: &mut Base) {
        if self.is_large && self.is_well(to, Lane::Foreground) && !base.is_planted(Mutant::KeepVerdict) {
            let nodes: Vec<NodeId> = self.all().filter(|&node| self.health(node) == Health::Down).collect();
            if !nodes.is_empty() {
                base.notify(to, Lane::Foreground, PeerRequest::Down { nodes, hops: 0 });
            }
        }
    }
}
