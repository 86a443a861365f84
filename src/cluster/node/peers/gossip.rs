//! What nodes tell each other about the cluster: heartbeats, silent peers, and newer tables.
//!
//! Once a second a node raises the number of its heartbeat and exchanges all heartbeats that it knows with one random
//! peer. Of two heartbeats of a node the higher number is the later. A silent peer whose number still rises elsewhere
//! is cut off from here, not down. (Gossip after Demers et al., "Epidemic Algorithms for Replicated Database
//! Maintenance", 1987; indirect probes after Das et al., "SWIM", 2002.)

use super::Peers;
use crate::base::Base;
use crate::io::Lane;
use crate::limits::PEERS_ASKED;
use gtstore_protocol::limits::GOSSIP_RUMORS_MAX;
use gtstore_protocol::types::{Actor, Epoch, NodeId};
use gtstore_protocol::wire::peer::{Heartbeat, PeerRequest};
use std::hash::Hasher;
use twox_hash::XxHash3_64;

/// In a large cluster, one extra node is asked whether it hears a silent peer. Another is picked after this many
/// heartbeats, which is time for four such questions.
const WITNESS_BEATS: u32 = 8;

impl Peers {
    /// Raises this node's heartbeat, and sends all known heartbeats to a random neighbour.
    pub fn gossip(&mut self, me: Actor, own: Heartbeat, base: &mut Base) {
        self.beat = self.beat.saturating_add(1);
        let chosen = draw(self.beat, me, me.node, self.neighbours().count());
        if let Some(to) = self.neighbours().nth(chosen) {
            let rumors = self.rumors(me, Heartbeat { beat: self.beat, ..own });
            base.notify(to, Lane::Foreground, PeerRequest::Gossip { rumors });
            self.remind_of_deaths(to, base);
        }
    }

    /// Raises this node's heartbeat, and sends it to every linked peer at once.
    pub fn announce(&mut self, own: Heartbeat, base: &mut Base) {
        self.beat = self.beat.saturating_add(1);
        let rumors = vec![(base.view.me(), Heartbeat { beat: self.beat, ..own })];
        for to in self.linked() {
            base.notify(to, Lane::Foreground, PeerRequest::Gossip { rumors: rumors.clone() });
        }
    }

    /// Takes the heartbeats that a peer passes on. If some name a newer table, one of those nodes is asked for it.
    pub fn hear_rumors(&mut self, rumors: &[(NodeId, Heartbeat)], base: &mut Base) {
        let mut newest = None;
        for &(node, heartbeat) in rumors {
            if self.note_heartbeat(node, heartbeat) {
                // A new heartbeat counts as a sign that another node hears the peer, but only in a small cluster. In a
                // large one, gossip is so slow that the heartbeat may date from long before the peer fell silent.
                if !self.is_large {
                    self.peers.entry(node).and_modify(|peer| peer.liveness.told(Some(0)));
                }
                newest = newest.max(Some((heartbeat.vitals.epoch, node)));
            }
        }
        if let Some((epoch, node)) = newest.filter(|newest| newest.0 > base.view.epoch()) {
            self.compare_epoch(node, epoch, base);
        }
    }

    /// The number of this node's heartbeat.
    pub fn beat(&self) -> u32 {
        self.beat
    }

    /// The known heartbeats, this node's first. In a large cluster it is a different sample with each beat.
    pub fn rumors(&self, me: Actor, own: Heartbeat) -> Vec<(NodeId, Heartbeat)> {
        let mut known: Vec<_> = self.all().map(|node| (node, self.heartbeat(node))).collect();
        let first = draw(self.beat, me, NodeId(0), known.len());
        known.rotate_left(first);
        let others = known.into_iter().filter(|entry| entry.1.beat > 0);
        std::iter::once((me.node, own)).chain(others).take(GOSSIP_RUMORS_MAX).collect()
    }

    /// Asks a few other nodes when they last heard a peer that is silent here.
    pub fn ask_after(&self, me: Actor, silent: NodeId, base: &mut Base) {
        let is_well = |&other: &NodeId| other != silent && self.is_well(other, Lane::Foreground);
        let mut others: Vec<NodeId> = self.neighbours().filter(is_well).collect();
        // A node that is asked may have to dial the silent peer before it can tell. So in a large cluster, the same
        // nodes are asked each time.
        let first = draw(if self.is_large { 0 } else { self.beat }, me, silent, others.len());
        others.rotate_left(first);
        let further = others.split_off(PEERS_ASKED.min(others.len()));
        if self.is_large {
            // Those nodes may all be cut off from the silent peer, too. So one more is asked for a few rounds, and is
            // kept if it hears the peer.
            let known =
                self.peers.get(&silent).and_then(|peer| peer.witness).filter(|it| further.contains(it));
            let tried = further.get(draw(self.beat / WITNESS_BEATS, me, silent, further.len()));
            others.extend(known.or(tried.copied()));
        }
        for to in others {
            base.notify(to, Lane::Foreground, PeerRequest::AskAfter { node: silent });
        }
    }

    /// A peer has the table of this epoch. Fetches it if it is newer than ours, and pushes ours if it is older.
    pub fn compare_epoch(&self, peer: NodeId, epoch: Epoch, base: &mut Base) {
        let Some(ours) = base.view.adopted() else { return };
        if !self.has_link(peer, Lane::Foreground) || epoch == ours.table.epoch {
            return;
        }
        let message = if epoch > ours.table.epoch {
            PeerRequest::FetchChanges { since: ours.table.epoch }
        } else if let Some(changes) = ours.changes(epoch) {
            PeerRequest::PushChanges(changes)
        } else {
            PeerRequest::PushTable(ours.bytes.clone())
        };
        base.notify(peer, Lane::Foreground, message);
    }

    /// Sends the table to a peer whose own table may predate the renaming or deletion of a keyspace. A forwarded
    /// request identifies its keyspace by name. It arrives after the table on the same link, so the peer resolves the
    /// name correctly.
    pub fn push_revisions(&self, peer: NodeId, base: &mut Base) {
        let known = self.heartbeat(peer).vitals.epoch;
        if base.view.table().is_some_and(|table| known < table.revised_at()) {
            self.compare_epoch(peer, known, base);
        }
    }
}

/// A pseudo-random number below `count` that differs by node, beat and `salt`.
fn draw(beat: u32, me: Actor, salt: NodeId, count: usize) -> usize {
    let mut hasher = XxHash3_64::with_seed(u64::from(beat));
    hasher.write_u32(me.node.0);
    hasher.write_u32(me.incarnation.0);
    hasher.write_u32(salt.0);
    hasher.finish().checked_rem(count as u64).unwrap_or(0) as usize
}
