//! Keeps in touch with the other nodes, and informs the rest of the node when a peer has gone or come back.
//!
//! ```text
//! a link opens --Introduce--> both sides name their incarnations --> the link is used
//! idle for half a second --Probe--> the peer        silent --AskAfter--> three others --> up, cut off, or down
//! once a second --Gossip--> a random neighbour, and back
//! in a large cluster: down --Down--> the neighbours, and theirs        now and then --Probe--> a distant peer
//! ```
//! The state and the rules are in [`peers`](super::peers).

use super::Node;
use super::base::Requester;
use super::env::Env;
use super::io::{Lane, Output};
use super::peers::{Next, Told};
use gtstore_engine::FileName;
use gtstore_protocol::limits::members::STALL_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Level;
use gtstore_protocol::transport::Load;
use gtstore_protocol::types::{Epoch, Health, Lived, NodeId};
use gtstore_protocol::wire::peer::{ClusterReply, Heartbeat, Introduction, PeerRequest};

impl Node {
    /// Probes, gossips and delivers hints, as far as these are due.
    pub(super) fn check_peers(&mut self) {
        let now = self.env.now();
        let Some(late_us) = self.env.peers.schedule.overdue_us(now) else { return };
        if late_us > STALL_MS * 1000 {
            log::warn!("this node was stalled for {} ms", late_us / 1000);
            self.env.peers.forgive(now, late_us);
        }
        let me = self.env.replica.identity.actor();
        let due = self.env.peers.tick(now);
        self.review_silences();
        self.check_apart();
        for (peer, next) in due {
            if next == (Next::AskOthers { verdict: true }) {
                self.go_on_without(peer);
            }
            // A silent peer is probed, too: only its own reply ends the silence.
            self.probe(peer);
            if matches!(next, Next::AskOthers { .. }) {
                self.env.peers.ask_after(me, peer, &mut self.env.base);
            }
        }
        self.upkeep.handoffs.deliver(&mut self.env);
        self.store_incarnations();
        for peer in self.env.peers.close_idle(&mut self.env.base) {
            self.lose(peer, Lane::Bulk);
        }
        let is_gossip_due = self.env.peers.schedule.take_gossip_turn(now);
        let visits = self.env.peers.take_visits(me.node, is_gossip_due, now);
        visits.iter().for_each(|&peer| self.probe(peer));
        if is_gossip_due {
            self.env.peers.watch_behind(&mut self.env.base);
            self.env.peers.gossip(me, self.heartbeat(), &mut self.env.base);
            let agreed = self.env.long_past_for_most(self.env.peers.all().chain([me.node]));
            self.env.replica.engine.limit_emptying(agreed);
            let reached = self.env.cluster_time().map(|time| time.earliest);
            self.env.replica.engine.set_cluster_time(reached.unwrap_or_default());
        }
        let wanted = self.env.peers.next_look().into_iter().chain(self.upkeep.handoffs.wake(&self.env));
        self.env.peers.schedule.plan(now, wanted.chain(visits.first().map(|_| now)));
    }

    /// Writes what is known of the peers' incarnations, if that is due.
    pub(super) fn store_incarnations(&mut self) {
        let Env { base, replica, peers, .. } = &mut self.env;
        if let Some(file) =
            base.view.table().and_then(|table| peers.incarnations.file_when_due(base.now.mono, table))
        {
            replica.replace_file(FileName::Lives, file, base);
        }
    }

    /// Records that a peer has replied to any request, and resumes work for it if it had been silent.
    pub(super) fn hear(&mut self, peer: NodeId) {
        let (now, before) = (self.env.now(), self.env.peers.health(peer));
        let was_silent = self.env.peers.hear(peer, now);
        self.notice_reply_of(peer);
        if was_silent && before > Health::Suspected {
            log::info!("node {peer} answers again");
            self.upkeep.transfers.stream(&mut self.env);
            // The next check delivers its hints.
            self.env.peers.schedule.check_soon(now);
            self.upkeep.anti_entropy.peer_returned(peer, &mut self.env);
        }
    }

    /// Takes a report on a link that has a backlog. A probe may be waiting behind that, so bytes that move count as a
    /// reply.
    pub(super) fn on_link_loaded(&mut self, peer: NodeId, lane: Lane, load: Load) {
        self.env.peers.note_load(peer, lane, load, self.env.now());
        if load.has_moved && !self.env.is_planted(Mutant::DeafToProgress) {
            self.hear(peer);
        }
        if lane == Lane::Foreground {
            self.requests.strong.on_link_loaded(peer, &mut self.env);
        }
    }

    /// A peer names its incarnations on a link that it dialed. A second process with its id gets no reply while the
    /// first one replies, and so cannot use the link. Neither does a process that has been replaced.
    pub(super) fn on_introduce(&mut self, requester: Requester, peer: NodeId, named: &[Lived]) {
        let Env { base, replica, peers, .. } = &mut self.env;
        let life = named.first().map(|present| present.life).unwrap_or_default();
        if peers.callers.is_replaced(peer, life) {
            // Another process has replaced this one, but it may be back at the peer's address by now. A probe finds
            // that out. The peer answers probes even if it takes this node for replaced too.
            if peers.is_unmet(peer) || peers.has_link(peer, Lane::Foreground) {
                base.notify(peer, Lane::Foreground, PeerRequest::Probe { epoch: base.view.epoch() });
            }
        } else if !peers.is_rival(peer, named) {
            peers.callers.note(peer, requester.conn, life, &mut base.out);
            let missed = peers.find_missed(peer, named, base.options.planted);
            let common = peers.incarnations.latest_common(peer, named);
            let (reaped, epoch) = (replica.reaped_stamp(), base.view.epoch());
            let (lives, is_sound) = (replica.incarnations_for(peer), replica.is_sound_for(peer, &base.view));
            let notify = self.channels.notify();
            let absences = Vec::from_iter(peers.absences.open());
            if !absences.is_empty() {
                base.reply(requester, ClusterReply::Absences(absences));
            }
            base.reply(
                requester,
                ClusterReply::Introduced(Introduction {
                    lives,
                    missed,
                    common,
                    is_sound,
                    reaped,
                    epoch,
                    notify,
                }),
            );
            if missed.is_none() {
                self.upkeep.anti_entropy.peer_linked(peer, &self.env);
            }
            if self.notice_restart(peer, named) {
                self.probe(peer);
            }
        }
    }

    /// Returns whether a peer has restarted while no link to it was open. It has then forgotten this node's
    /// subscribers.
    fn notice_restart(&mut self, peer: NodeId, named: &[Lived]) -> bool {
        let is_new = named.first().is_some_and(|present| self.env.peers.note_life(peer, present.life));
        if is_new {
            self.channels.lose(peer, &mut self.env);
        }
        is_new
    }

    /// A peer names its incarnations on a link that this node dialed, and any of ours that this directory has missed.
    pub(super) fn on_introduced(&mut self, peer: NodeId, introduction: &Introduction) {
        let &Introduction { lives: ref named, missed, common, is_sound, reaped, epoch, notify } =
            introduction;
        self.notice_restart(peer, named);
        self.notice_answer_of(peer, self.env.now());
        let env = &mut self.env;
        if let Some(present) = named.first().filter(|_| env.peers.is_unmet(peer)) {
            env.peers.callers.meet(peer, present.life, &mut env.base.out);
        }
        self.channels.adopt(notify, env);
        env.replica.learn_reaped(reaped, &mut env.base);
        let is_current = env.peers.find_missed(peer, named, env.base.options.planted).is_none();
        let met = if missed.is_some() { common } else { Some(env.replica.identity.incarnation) };
        env.peers.incarnations.note_met(peer, met, &env.replica.identity);
        if let Some(missed) = missed {
            if !env.is_planted(Mutant::CatchUpUnderOldTable) {
                env.replica.trust.await_table(epoch);
            }
            // The peer knows a later state of this directory, so this node was restored from a snapshot. The peer's
            // copies replace ours only if the peer was not restored too.
            self.upkeep.fall_behind(peer, missed, is_sound && is_current, env);
        }
        if is_current && named.first().is_some_and(|present| env.peers.open(peer, present.life, env.now())) {
            if !env.peers.is_asked_the_time(peer) {
                // Asking for the time measures the round trip.
                env.base.notify(peer, Lane::Foreground, PeerRequest::AskTime(env.now()));
            } else if env.base.view.has_strong() {
                env.peers.clocks.ask_now();
            }
            env.peers.push_revisions(peer, &mut env.base);
            if let Some(held) = env.peers.end_opening(peer) {
                env.base.out.extend(held);
                if env.peers.told(peer) != Told::Nothing {
                    // The peer may have restarted with another Redis address.
                    env.base.notify(peer, Lane::Foreground, PeerRequest::AskRedisAddr);
                }
            }
            self.probe(peer);
            self.upkeep.transfers.stream(&mut self.env);
            self.channels.flush(&mut self.env);
        } else if !is_current && env.peers.end_opening(peer).is_some() {
            self.lose(peer, Lane::Foreground);
        }
    }

    pub(super) fn on_probe(&mut self, requester: Requester, peer: NodeId, epoch: Epoch) {
        if self.env.peers.callers.has_link(peer, requester.conn) {
            self.env.peers.absences.close(peer);
        }
        self.env.peers.compare_epoch(peer, epoch, &mut self.env.base);
        self.env.base.reply(requester, ClusterReply::Alive(self.heartbeat()));
    }

    pub(super) fn on_gossip(&mut self, requester: Requester, rumors: &[(NodeId, Heartbeat)]) {
        self.hear_rumors(rumors);
        let rumors = self.env.peers.rumors(self.env.replica.identity.actor(), self.heartbeat());
        self.env.base.reply(requester, ClusterReply::Gossip { rumors });
    }

    /// Takes the heartbeats that a peer passes on. This node's own heartbeat among them may show that it was restored.
    pub(super) fn hear_rumors(&mut self, rumors: &[(NodeId, Heartbeat)]) {
        let Env { base, replica, peers, .. } = &mut self.env;
        if let Some((_, own)) = rumors.iter().find(|rumor| rumor.0 == base.view.me()) {
            if own.lived.life == replica.identity.incarnation && own.beat > peers.beat() {
                let text = "this process was restored from a memory snapshot: its peers know a later state of \
                            it. Start it again, and it catches up with them";
                base.out.push(Output::Fatal(text.to_owned()));
            }
            if own.starts > replica.identity.starts {
                // The heartbeat is from an incarnation that this directory has lost. New heartbeats must rank above it.
                replica.identity.starts = own.starts.saturating_add(1);
            }
        }
        peers.hear_rumors(rumors, base);
        rumors.iter().for_each(|(_, heartbeat)| self.learn_fence(heartbeat));
    }

    /// Learns from a heartbeat whether this node has missed a fence round. If the peer has a newer table, that must be
    /// adopted first, since this node may no longer be a member.
    pub(super) fn learn_fence(&mut self, heartbeat: &Heartbeat) {
        if heartbeat.vitals.epoch <= self.env.base.view.epoch() {
            self.upkeep.learn_fence(heartbeat.enforced, heartbeat.reaped, &mut self.env);
        }
    }

    pub(super) fn probe(&mut self, peer: NodeId) {
        let env = &mut self.env;
        if env.peers.is_unmet(peer) {
            env.introduce(peer);
        } else if env.peers.has_link(peer, Lane::Foreground) {
            env.base.notify(peer, Lane::Foreground, PeerRequest::Probe { epoch: env.base.view.epoch() });
            let wanted =
                if env.base.view.level() >= Level::TWELVE { Told::BothPorts } else { Told::RedisPort };
            if env.base.options.redis_addr.is_some() && env.peers.told(peer) < wanted {
                env.base.notify(peer, Lane::Foreground, PeerRequest::AskRedisAddr);
            }
        }
    }

    /// Requests stop waiting for a peer that was found to be down or cut off.
    fn go_on_without(&mut self, peer: NodeId) {
        match self.env.peers.health(peer) {
            Health::CutOff => log::warn!("node {peer} does not answer this node, though others hear it"),
            Health::Down => log::warn!("node {peer} is down: no node that was asked hears it"),
            Health::Up | Health::Suspected => {}
        }
        self.miss_if_down(peer);
        if self.has_lost_most_owners() {
            self.note_absence();
        }
        self.env.peers.end_opening(peer);
        self.env.peers.spread_verdict(peer, &mut self.env.base);
        self.lose(peer, Lane::Foreground);
    }
}
