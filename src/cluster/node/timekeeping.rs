//! Asks other servers for the time, and answers their requests for it. [`peers`](super::peers) chooses whom to ask, and
//! keeps the readings.

use super::Node;
use super::base::Requester;
use super::env::Env;
use super::io::{Lane, Output};
use super::peers::Source;
use crate::limits::{CLOCK_ASK_MS, CLOCK_RELAY_AGAIN_MS, CLOCK_WATCH_MS};
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::manager::NodeToManager;
use gtstore_protocol::wire::peer::{ClusterReply, PeerRequest};

impl Node {
    /// Reads the clocks of the peers and the manager, if that is due. Strong keyspaces need them more often.
    pub(super) fn ask_clocks(&mut self) {
        let Env { base, peers, .. } = &mut self.env;
        let every_ms = match base.view.has_strong() {
            true if peers.clocks.awaits_relay() => CLOCK_RELAY_AGAIN_MS,
            true => CLOCK_ASK_MS,
            false => CLOCK_WATCH_MS,
        };
        if base.view.table().is_none() || !peers.clocks.take_turn(base.now, every_ms) {
            return;
        }
        let (now, source) = (base.now.mono, peers.choose_clocks(base));
        let question = match source {
            Source::Relays(_) => PeerRequest::AskClusterTime,
            Source::Neighbours | Source::Panel(_) => PeerRequest::AskTime,
        };
        for &peer in source.nodes().iter().filter(|&&peer| peers.is_linked(peer)) {
            base.notify(peer, Lane::Foreground, question(now));
        }
        // Also ask the neighbours whose clocks are not used for the cluster's time, in order to measure the round trip
        // to them.
        for peer in peers.neighbours().filter(|peer| !source.nodes().contains(peer)) {
            base.notify(peer, Lane::Foreground, PeerRequest::AskTime(now));
        }
        base.out.extend(self.is_manager_up.then_some(Output::Manager(NodeToManager::AskTime(now))));
    }

    pub(super) fn relay_time(&mut self, requester: Requester, asked: Instant) {
        let Env { base, peers, .. } = &mut self.env;
        let bounds = peers.clocks.time(base.now).map(|time| (time.earliest, time.latest));
        base.reply(requester, ClusterReply::ClusterTime { asked, bounds });
    }
}
