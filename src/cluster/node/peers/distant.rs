//! Opens links to distant peers when they are needed, and closes them when they are not (`docs/design/membership.md`,
//! "Large clusters").
//!
//! ```text
//! closed --a message, a visit or a rumour--> opening --introduced, or found silent--> kept --idle and well--> closed
//! ```
//! A peer whose link is closed or opening counts as up. So the rest of the node sends to it as to any peer, and those
//! messages are held here until the nodes have introduced themselves. The link to a silent peer is never closed: that
//! peer is dialed and probed like a neighbour until it replies.

use super::neighbours::Tie;
use super::{Peer, Peers};
use crate::base::Base;
use crate::io::{Lane, Output};
use crate::limits::{
    FEED_WAIT_MS, HELD_MESSAGES_MAX, LINK_IDLE_MS, PROBE_MS, RUMOUR_WATCH_MS, VISIT_AGAIN_MS, VISITS_AT_ONCE,
};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Incarnation, Instant, NodeId};
use gtstore_protocol::wire::peer::PeerRequest;

/// The state of a peer's foreground link, as this node has requested it from the server.
#[derive(PartialEq, Debug)]
pub(super) enum Line {
    Closed,
    /// The link is being dialed, and these messages wait for it.
    Opening(Vec<Output>),
    /// The link is open, or is redialed until it is.
    Kept,
}

impl Peer {
    /// Whether the peer counts as reachable without an open link.
    #[inline]
    pub(super) fn is_presumed(&self) -> bool {
        !matches!(self.line, Line::Kept)
    }

    /// Whether the peer is probed even while no request is sent to it.
    pub(super) fn is_watched(&self, now: Instant) -> bool {
        self.tie != Tie::Distant || now < self.watched_until || !self.foreground_up
    }

    /// Opens the link if it is closed, and counts the peer's silence from `since` on.
    pub(super) fn call(&mut self, node: NodeId, since: Instant, out: &mut Vec<Output>) {
        self.liveness.watch(since);
        if self.line == Line::Closed {
            self.line = Line::Opening(Vec::new());
            out.push(self.dial(node, Lane::Foreground));
        }
    }

    pub(super) fn dial(&self, peer: NodeId, lane: Lane) -> Output {
        Output::Connect { peer, lane, addr: self.addr.clone(), is_brief: self.tie == Tie::Distant }
    }
}

impl Peers {
    /// Takes the messages to peers without an open link out of `base.out[first..]`, and dials those peers.
    #[inline]
    pub fn hold_unlinked(&mut self, first: usize, base: &mut Base) {
        if self.was_large {
            for output in base.out.split_off(first) {
                self.hold_or_send(output, base);
            }
        }
    }

    fn hold_or_send(&mut self, mut output: Output, base: &mut Base) {
        let now = base.now.mono;
        let Output::Peer { to, lane, message, .. } = &mut output else { return base.out.push(output) };
        let Some(peer) = self.peers.get_mut(to) else { return base.out.push(output) };
        if !peer.has_bulk {
            *lane = Lane::Foreground;
        }
        let is_brief = is_about_the_cluster(message) || base.is_planted(Mutant::CloseBusyLink);
        peer.used_until = peer.used_until.max(now.after_ms(if is_brief { PROBE_MS } else { LINK_IDLE_MS }));
        if matches!(message, PeerRequest::Poll { .. }) {
            // A watch's long poll may wait at the peer for `FEED_WAIT_MS` without a reply. Keep probing the peer for
            // that long, because nothing else would show in the meantime that it has died.
            peer.watched_until = now.after_ms(FEED_WAIT_MS.into());
        }
        let has_no_reply = matches!(message, PeerRequest::Usage { .. } | PeerRequest::CacheRoom { .. });
        if peer.tie == Tie::Distant && (peer.line == Line::Closed || !has_no_reply) {
            peer.call(*to, now, &mut base.out);
            self.schedule.check_soon(now);
        }
        match &mut peer.line {
            Line::Opening(held) if !matches!(message, PeerRequest::Introduce { .. }) => {
                // Beyond the cap a message is lost, and its request times out.
                if held.len() < HELD_MESSAGES_MAX && !base.is_planted(Mutant::SendUnlinked) {
                    held.push(output);
                }
            }
            Line::Opening(_) | Line::Closed | Line::Kept => base.out.push(output),
        }
    }

    /// Ends the phase in which a peer's link is being dialed and the peer is presumed to be up. From now on it counts
    /// as reachable only while the link is open. Returns the messages that were held for the link; `None` if the link
    /// was not in that phase.
    pub fn end_opening(&mut self, node: NodeId) -> Option<Vec<Output>> {
        let peer = self.peers.get_mut(&node)?;
        let Line::Opening(held) = &mut peer.line else { return None };
        let held = std::mem::take(held);
        peer.line = Line::Kept;
        Some(held)
    }

    /// Whether a link that has gone down is one that this node has closed because it was idle.
    pub fn has_closed(&self, node: NodeId, lane: Lane) -> bool {
        self.peers.get(&node).is_some_and(|peer| match lane {
            Lane::Foreground => peer.is_presumed() && !peer.is_unmet,
            Lane::Bulk => !peer.has_bulk,
        })
    }

    /// Whether a peer's bulk messages go over its foreground link.
    pub fn has_one_link(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| !peer.has_bulk)
    }

    /// Has a distant peer probed like a neighbour for a while. Its silence counts from `since`.
    pub fn watch(&mut self, node: NodeId, since: Instant, base: &mut Base) {
        if let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.tie == Tie::Distant) {
            peer.watched_until = peer.watched_until.max(base.now.mono.after_ms(RUMOUR_WATCH_MS));
            peer.call(node, since, &mut base.out);
            self.schedule.check_soon(base.now.mono);
        }
    }

    /// Records the incarnation that a peer names. Returns whether the peer has restarted while no link was open, so
    /// that no broken link has shown it.
    pub fn note_life(&mut self, node: NodeId, life: Incarnation) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        peer.last_life.replace(life).is_some_and(|last| last != life) && peer.is_presumed()
    }

    /// Begins a survey: every distant peer is probed soon.
    pub fn survey(&mut self, now: Instant) {
        if self.is_large {
            self.survey_at = now;
            self.schedule.check_soon(now);
        }
    }

    /// Begins a survey and keeps its links open, because more surveys are likely to follow.
    pub fn survey_and_stay(&mut self, now: Instant) {
        self.peers.values_mut().for_each(|peer| peer.used_until = now.after_ms(LINK_IDLE_MS));
        self.survey(now);
    }

    /// The distant peers to probe now: some that are new or that a survey has yet to reach, or else, in a routine
    /// turn, the one that was visited longest ago.
    pub fn take_visits(&mut self, me: NodeId, is_routine: bool, now: Instant) -> Vec<NodeId> {
        let distant = self.peers.iter().filter(|(_, peer)| peer.tie == Tie::Distant);
        // Each node begins after its own id, so that the nodes do not all probe the same peer.
        let ranked = distant.map(|(&node, peer)| (peer.visited_at, node.0.wrapping_sub(me.0), node));
        let mut due: Vec<_> = ranked.clone().filter(|visit| visit.0 < Some(self.survey_at)).collect();
        due.sort_unstable();
        due.truncate(VISITS_AT_ONCE);
        let is_recent = |at: Option<Instant>| at.is_some_and(|at| now < at.after_ms(VISIT_AGAIN_MS));
        if due.is_empty() && is_routine {
            due.extend(ranked.min().filter(|visit| !is_recent(visit.0)));
        }
        for (.., node) in &due {
            self.peers.entry(*node).and_modify(|peer| peer.visited_at = Some(now));
        }
        due.into_iter().map(|(.., node)| node).collect()
    }

    /// Closes the links to distant peers from which no reply is expected and which have not been used lately, and the
    /// bulk links to former co-owners. Returns the latter, whose requests in flight are lost.
    pub fn close_idle(&mut self, base: &mut Base) -> Vec<NodeId> {
        let mut former = Vec::new();
        for (&node, peer) in &mut self.peers {
            if peer.has_bulk && peer.tie != Tie::CoOwner {
                (peer.has_bulk, peer.bulk_up) = (false, false);
                base.out.push(Output::Disconnect { peer: node, lane: Lane::Bulk });
                former.push(node);
            }
            let is_idle = peer.liveness.is_resting() && peer.used_until <= base.now.mono;
            if is_idle && !peer.is_watched(base.now.mono) && !base.is_planted(Mutant::KeepIdleLinks) {
                (peer.line, peer.foreground_up, peer.life, peer.passed_over) =
                    (Line::Closed, false, None, None);
                base.out.push(Output::Disconnect { peer: node, lane: Lane::Foreground });
            }
        }
        former
    }
}

/// Whether a message only keeps nodes in touch. Its reply takes one round trip, after which the link may close.
fn is_about_the_cluster(message: &PeerRequest) -> bool {
    matches!(
        message,
        PeerRequest::Introduce { .. }
            | PeerRequest::Probe { .. }
            | PeerRequest::AskAfter { .. }
            | PeerRequest::Gossip { .. }
            | PeerRequest::Down { .. }
            | PeerRequest::AskTime(_)
            | PeerRequest::AskClusterTime(_)
            | PeerRequest::AskRedisAddr
            | PeerRequest::AskAccess(_)
            | PeerRequest::Absent(_)
            | PeerRequest::FetchChanges { .. }
            | PeerRequest::PushChanges(_)
            | PeerRequest::PushTable(_)
    )
}
