//! Notices that this node has been out of touch for so long that its clients may have gone on at other nodes
//! (`docs/design/redis-connections.md`, "Lapses").
//!
//! A Redis command or an HTTP request does not say when it was sent. If one from before such a *lapse* ran afterwards,
//! it would undo what its client has written since. So the node starts none of the ports' writes that it holds, and the
//! ports close the connections on which more may come.
//!
//! Only the silence of peers is measured. A stall of this process looks the same as an outage of its network, and is
//! noticed before the first input that has waited through it.

use super::Node;
use super::env::Env;
use crate::limits::LAPSE_MS;
use gtstore_protocol::limits::LONG_STEP_MS;
use gtstore_protocol::limits::members::STALL_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Epoch, Instant, NodeId};

/// Counts a node's lapses. The ports act whenever a count changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lapses {
    /// The node has lost touch with most nodes, or has lost or regained a peer while it was without most. Any client
    /// may have left, and its last bytes may still be in the network.
    pub outages: u64,
    /// The node has kept in touch with most nodes, but not with most owners of some strong shard, and one of those is
    /// in reach again. Only the clients whose commands have waited for them may have left.
    pub reunions: u64,
}

/// Whom this node is out of touch with, as of the last review.
#[derive(Debug, Default)]
pub(super) struct Silences {
    lapses: Lapses,
    /// The peers that have been silent for [`LAPSE_MS`], in id order.
    silent: Vec<NodeId>,
    /// Whether this node and the neighbours that it hears are no majority of all its neighbours.
    is_outnumbered: bool,
    /// The silent peers for which there is no relay either.
    blocked: Vec<NodeId>,
    /// Whether some strong shard has no majority without `blocked`, under the table of `epoch`.
    lacks_owners: bool,
    epoch: Epoch,
    /// When the next peer will have been silent for too long, unless it replies.
    pub(super) review_at: Option<Instant>,
    last_input: Instant,
    /// No peer's silence counts before this time, because this node was busy with a long step. Its peers have waited.
    busy_until: Instant,
}

impl Node {
    /// The node's lapses so far. The counts hold only while no [review is due](Self::is_review_due).
    #[inline]
    #[must_use]
    pub fn lapses(&self) -> Lapses {
        self.silences.lapses
    }

    /// Whether the node's next input may reveal a lapse. The ports must start no request before that input.
    #[inline]
    #[must_use]
    pub fn is_review_due(&self, now: Instant) -> bool {
        self.silences.review_at.is_some_and(|at| at <= now)
    }

    /// Reviews the peers' silences if that is due. It is called before each input is handled.
    #[inline]
    pub(super) fn notice_lapse(&mut self) {
        let now = self.env.now();
        let last_input = std::mem::replace(&mut self.silences.last_input, now);
        // A new table may bring new peers, whose silences have no deadline yet.
        if self.is_review_due(now) || self.silences.epoch != self.env.base.view.epoch() {
            let was_busy = self.env.peers.long_steps_end().is_some_and(|end| end >= last_input);
            if was_busy && now > last_input.after_ms(2 * STALL_MS) {
                self.silences.busy_until = now.min(last_input.after_ms(LONG_STEP_MS));
            }
            self.review_silences();
        }
    }

    /// Takes note of a reply from a peer, or of news about it, before any request goes on because of that.
    #[inline]
    pub(super) fn notice_news_of(&mut self, peer: NodeId) {
        if self.silences.silent.contains(&peer) {
            self.review_silences();
        }
    }

    /// Finds the silent peers, and stops the ports' writes if their change is a lapse.
    pub(super) fn review_silences(&mut self) {
        if self.silences.review(&self.env) && !self.env.is_planted(Mutant::RunAfterLapse) {
            self.requests.stop_writes_of_ports(&mut self.env);
        }
    }
}

impl Silences {
    /// Returns whether it has counted a lapse.
    fn review(&mut self, env: &Env) -> bool {
        let now = env.now();
        let members = env.peers.all().filter(|&peer| !env.table().is_some_and(|table| table.is_lost(peer)));
        let least = self.busy_until.after_ms(LAPSE_MS);
        let ends =
            members.clone().filter_map(|peer| Some((peer, env.peers.out_of_touch_at(peer)?.max(least))));
        let silent: Vec<NodeId> = ends.clone().filter(|&(_, at)| at <= now).map(|(peer, _)| peer).collect();
        self.review_at = ends.map(|(_, at)| at).filter(|&at| at > now).min();

        // A distant peer is not probed, so its silence would not show.
        let count =
            |peers: &mut dyn Iterator<Item = NodeId>| peers.filter(|&it| !env.peers.is_distant(it)).count();
        let is_outnumbered = 2 * count(&mut silent.iter().copied()) > count(&mut members.clone());
        let is_outage = silent != self.silent && (is_outnumbered || self.is_outnumbered);
        let blocked: Vec<NodeId> =
            silent.iter().copied().filter(|&it| env.peers.relay_to(it).is_none()).collect();
        let is_reunion = self.lacks_owners && self.blocked.iter().any(|peer| !blocked.contains(peer));
        if blocked != self.blocked || self.epoch != env.base.view.epoch() {
            let lacks_majority = |shard| {
                let majority = env.base.view.majority(shard);
                !majority.decides(majority.select(|node| !blocked.contains(&node)), 0)
            };
            self.lacks_owners = !blocked.is_empty() && env.base.view.strong_groups().any(lacks_majority);
        }
        if is_outnumbered && !self.is_outnumbered {
            log::warn!(
                "this node has not heard most others for {LAPSE_MS} ms: it closes the connections of its Redis and \
                 HTTP clients, which may have gone on at other nodes"
            );
        }
        (self.silent, self.is_outnumbered) = (silent, is_outnumbered);
        (self.blocked, self.epoch) = (blocked, env.base.view.epoch());
        self.lapses.outages += u64::from(is_outage);
        self.lapses.reunions += u64::from(is_reunion && !is_outage);
        is_outage || is_reunion
    }
}
