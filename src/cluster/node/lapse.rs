//! Decides when this node lets its clients go, because they may have gone on at other nodes
//! (`docs/design/redis-connections.md`, "Lapses").
//!
//! A Redis command or an HTTP request does not say when it was sent. If one from before such a *lapse* ran afterwards,
//! it would undo what its client has written since. So the node starts none of the writes that it holds for others,
//! and the ports close the connections on which more may come.
//!
//! ```text
//! in touch --a peer tells of its absence--> lapse
//!    |--most peers are silent--> in doubt --they answer, or have had their time--> in touch
//!                                   '--they stay silent while this node runs--> lapse
//! ```
//! The peers' [word](crate::peers) is what protects the writes that need votes. This node's own clock serves the rest.

use super::Node;
use super::env::Env;
use super::io::Lane;
use crate::limits::{LAPSE_MS, PROBE_MS};
use gtstore_protocol::limits::LONG_STEP_MS;
use gtstore_protocol::limits::members::STALL_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Epoch, Health, Instant, NodeId};
use gtstore_protocol::wire::peer::{Absence, PeerRequest};

/// Counts the times at which a node was out of touch. The ports act whenever a count changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lapses {
    /// The node has had a lapse. Any client may have left, and its last bytes may still be in the network.
    pub outages: u64,
    /// The node has come into doubt. That concerns only HTTP, whose eventual writes are stored without a vote.
    pub doubts: u64,
}

/// Whether this node is out of touch, as of the last review.
#[derive(Debug, Default)]
pub(super) struct Silences {
    lapses: Lapses,
    /// Whether there was a lapse in this turn. The turn's further HTTP requests were read before it.
    pub(super) has_just_lapsed: bool,
    /// Whether this node and the neighbours that it hears are no majority of all its neighbours.
    is_outnumbered: bool,
    doubt: Option<Doubt>,
    epoch: Epoch,
    /// When the next peer will have been silent for too long, unless it replies.
    review_at: Option<Instant>,
    last_input: Instant,
    /// No peer's silence counts before this time, because this node was busy with a long step. Its peers have waited.
    busy_until: Instant,
}

/// The wait for the peers' word on whether they have gone on without this node.
#[derive(Debug)]
struct Doubt {
    since: Instant,
    /// When the wait for the last peers ends, once most are heard.
    until: Instant,
    /// The peers that have answered nothing that was asked since then. A reply to an earlier request proves nothing.
    awaited: Vec<NodeId>,
    /// When the node has a lapse if most peers are still silent. After a stall their silence may be its own, and they
    /// may have closed its links, so they get time for new ones.
    lapses_at: Instant,
}

impl Node {
    /// The node's lapses so far. The counts hold only while it is not [in doubt](Self::is_in_doubt).
    #[inline]
    #[must_use]
    pub fn lapses(&self) -> Lapses {
        self.silences.lapses
    }

    /// Whether the node's next inputs may reveal a lapse. The Redis port must start no request before them.
    #[inline]
    #[must_use]
    pub fn is_in_doubt(&self, now: Instant) -> bool {
        self.silences.is_review_due(now)
            || self.silences.doubt.is_some() && !self.env.is_planted(Mutant::ServeInDoubt)
    }

    /// Reviews the peers' silences if that is due. It is called before each input is handled.
    #[inline]
    pub(super) fn notice_lapse(&mut self) {
        let now = self.env.now();
        let last_input = std::mem::replace(&mut self.silences.last_input, now);
        // A new table may bring new peers, whose silences have no deadline yet.
        if self.silences.is_review_due(now) || self.silences.epoch != self.env.base.view.epoch() {
            let was_busy = self.env.peers.long_steps_end().is_some_and(|end| end >= last_input);
            if was_busy && now > last_input.after_ms(2 * STALL_MS) {
                self.silences.busy_until = now.min(last_input.after_ms(LONG_STEP_MS));
            }
            self.review_silences();
        }
    }

    /// Takes note of a reply from a peer, before any request goes on because of it.
    #[inline]
    pub(super) fn notice_reply_of(&mut self, peer: NodeId) {
        if self.env.peers.absences.silent.contains(&peer) {
            self.review_silences();
        }
    }

    /// Takes note that a peer has answered a request that was sent at `asked`.
    pub(super) fn notice_answer_of(&mut self, peer: NodeId, asked: Instant) {
        if let Some(doubt) = self.silences.doubt.as_mut().filter(|doubt| doubt.since <= asked) {
            doubt.awaited.retain(|&other| other != peer);
        }
    }

    /// Takes a peer's word that the cluster has gone on without some nodes, which may include this one.
    pub(super) fn hear_of_absences(&mut self, absences: &[Absence]) {
        let (me, mut teller) = (self.env.replica.identity.actor(), None);
        for &absence in absences {
            if absence.node != me.node {
                self.env.fence_absent(absence);
            } else if absence.life == self.env.replica.identity.incarnation
                && self.env.peers.absences.note(absence, false)
                && (absence.is_bypassed || !self.has_run_long_command())
            {
                teller = Some(absence.by);
            }
        }
        if let Some(by) = teller.filter(|_| !self.env.is_planted(Mutant::IgnoreAbsence)) {
            log::warn!("node {by} has gone on without this node, which closes its clients' connections");
            self.env.peers.absences.doubts_until = self.env.now().after_ms(LAPSE_MS);
            self.lapse();
        }
    }

    /// Whether a Redis command has just held this node up. Its machine then went on, and has all its clients' bytes.
    fn has_run_long_command(&self) -> bool {
        self.long_command().is_some_and(|it| {
            let us = it.longest.us;
            us > STALL_MS * 1000 && self.env.now() < it.turn.after_us(us).after_ms(LAPSE_MS)
        })
    }

    /// Declares a peer absent that was found to be down, unless it is rather this node that is away.
    pub(super) fn miss_if_down(&mut self, peer: NodeId) {
        let is_down = self.env.peers.health(peer) == Health::Down && !self.silences.is_outnumbered;
        if is_down && !self.env.is_planted(Mutant::KeepDownPeer) {
            self.env.miss(peer, LAPSE_MS, false);
        }
    }

    /// Finds the silent peers. If they are most, the node comes into doubt, and each later change is a lapse.
    pub(super) fn review_silences(&mut self) {
        let was_outnumbered = self.silences.is_outnumbered;
        let silent = self.silences.review(&self.env);
        let before = std::mem::replace(&mut self.env.peers.absences.silent, silent);
        let silent = &self.env.peers.absences.silent;
        let (has_changed, has_regained) = (*silent != before, before.iter().any(|it| !silent.contains(it)));
        if was_outnumbered && has_regained {
            self.env.peers.absences.doubts_until = self.env.now().after_ms(LAPSE_MS);
        }
        if !has_changed || self.silences.doubt.is_some() {
            return;
        }
        // Below level 13 no peer tells of an absence.
        let is_told =
            self.env.base.view.level() >= Level::THIRTEEN && !self.env.is_planted(Mutant::LapseAfterStall);
        match (was_outnumbered, self.silences.is_outnumbered) {
            (false, false) => {}
            (false, true) if is_told => self.begin_doubt(&before),
            (false, true) => self.lapse_by_own_clock(),
            (true, _) => self.lapse(),
        }
    }

    /// Asks the neighbours for a fresh answer, except those that were `silent` before. One that has missed this node
    /// has closed its link, and says so on the next.
    fn begin_doubt(&mut self, silent: &[NodeId]) {
        let (now, Env { base, peers, .. }) = (self.env.now(), &mut self.env);
        let awaited = Vec::from_iter(peers.all().filter(|it| !peers.is_distant(*it) && !silent.contains(it)));
        for &peer in awaited.iter().filter(|&&peer| peers.is_linked(peer)) {
            base.notify(peer, Lane::Foreground, PeerRequest::AskTime(now));
        }
        let round_trip_ms = awaited.iter().map(|&peer| peers.round_trip_ms(peer)).max().unwrap_or(0);
        let is_stall = peers.schedule.overdue_us(now) > Some(STALL_MS * 1000);
        let until = now.after_ms(PROBE_MS + round_trip_ms);
        let lapses_at = if is_stall { until.after_ms(LAPSE_MS) } else { now };
        self.silences.doubt = Some(Doubt { since: now, until, awaited, lapses_at });
        self.silences.lapses.doubts += 1;
        if !self.env.is_planted(Mutant::RunAfterLapse) {
            self.requests.stop_writes_of_http();
        }
    }

    /// Ends the doubt, if it is time. That is decided at the end of a turn, when the waiting replies have been read.
    pub(super) fn settle_doubt(&mut self) {
        let (now, is_outnumbered) = (self.env.now(), self.silences.is_outnumbered);
        let is_over = |it: &mut Doubt| it.awaited.is_empty() || it.end(is_outnumbered) <= now;
        if self.silences.doubt.take_if(is_over).is_some() && is_outnumbered {
            self.lapse_by_own_clock();
        }
        self.silences.has_just_lapsed = false;
    }

    fn lapse_by_own_clock(&mut self) {
        log::warn!(
            "this node has not heard most others for {LAPSE_MS} ms: it closes the connections of its Redis and HTTP \
             clients, which may have gone on at other nodes"
        );
        self.lapse();
    }

    fn lapse(&mut self) {
        self.silences.lapses.outages += 1;
        self.silences.has_just_lapsed = true;
        if !self.env.is_planted(Mutant::RunAfterLapse) {
            self.requests.stop_writes_after_lapse(&mut self.env);
        }
    }
}

impl Doubt {
    fn end(&self, is_outnumbered: bool) -> Instant {
        if is_outnumbered { self.lapses_at } else { self.until }
    }
}

impl Silences {
    /// When the node must next be woken.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.review_at
            .into_iter()
            .chain(self.doubt.as_ref().map(|doubt| doubt.end(self.is_outnumbered)))
            .min()
    }

    #[inline]
    fn is_review_due(&self, now: Instant) -> bool {
        self.review_at.is_some_and(|at| at <= now)
    }

    /// Returns the peers that have been silent for [`LAPSE_MS`], in id order.
    fn review(&mut self, env: &Env) -> Vec<NodeId> {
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
        self.is_outnumbered = 2 * count(&mut silent.iter().copied()) > count(&mut members.clone());
        self.epoch = env.base.view.epoch();
        silent
    }
}
