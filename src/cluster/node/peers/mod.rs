//! What a node knows of the other nodes: their links, whether they reply, and their heartbeats.
//!
//! It steers routing and nothing else: only a table changes ownership. It never touches stored data.
//!
//! | file | owns |
//! |---|---|
//! | [`liveness`] | the failure detector for one peer |
//! | [`busy`] | the peers whose silence a long step explains |
//! | [`loads`] | the links that have a backlog |
//! | [`neighbours`] | the peers to which links are kept |
//! | [`distant`] | links to the others, on demand |
//! | [`rumours`] | how those learn of a death |
//! | [`gossip`] | heartbeats, indirect probes, spreading tables |
//! | [`schedule`] | when peers are next checked |
//! | [`incarnations`] | each peer's last known incarnation, by which a restored directory is noticed |
//! | [`callers`] | the links that peers have dialed, which a replaced process loses |
//! | [`absences`] | the peers without which the cluster has gone on, which lose those links too |
//! | [`hedges`] | peers' latencies, and when a read asks one owner more |
//! | [`clocks`] | the cluster's time |
//! | [`panel`] | whose clocks give it in a large cluster |
//! | [`distance`] | the round trip to a peer |
//! | [`waiting`] | whether a request goes on waiting for a peer, and how one that is cut off is reached |
//! | [`full_fallbacks`] | peers without room for hints |

mod absences;
mod busy;
mod callers;
mod clocks;
mod distance;
mod distant;
mod full_fallbacks;
mod gossip;
mod hedges;
mod incarnations;
mod liveness;
mod loads;
mod neighbours;
mod panel;
mod rumours;
mod schedule;
mod waiting;

use super::base::Base;
use super::identity::goes_on;
use super::io::{Lane, Output};
use crate::limits::{CLOCK_WATCH_MS, LINK_IDLE_MS, PROBE_MS};
use absences::Absences;
use callers::Callers;
use clocks::Clocks;
use distance::Distance;
use distant::Line;
use full_fallbacks::FullFallbacks;
pub use full_fallbacks::HintRoom;
use gtstore_protocol::limits::{PEER_SUSPECT_MS, ROUND_TRIP_MS_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Health, Incarnation, Instant, Lived, NodeId, WallMs};
use gtstore_protocol::wire::peer::Heartbeat;
use hedges::Hedges;
pub use incarnations::{Incarnations, lives_fault};
use liveness::Liveness;
pub use liveness::Next;
use loads::Backlog;
use neighbours::Tie;
pub use panel::Source;
use panel::Tiers;
use schedule::Schedule;
use std::collections::BTreeMap;
pub use waiting::Report;

/// Every other member of the table.
#[derive(Debug)]
pub struct Peers {
    peers: BTreeMap<NodeId, Peer>,
    /// The number of this node's own heartbeat.
    beat: u32,
    /// Whether the cluster is large enough to have distant peers. `was_large` stays set once it has been.
    is_large: bool,
    was_large: bool,
    /// Whether the last table was serving, so that requests may have been sent under it.
    was_serving: bool,
    /// When the last survey began. Distant peers that were last probed before this time are due for a probe.
    survey_at: Instant,
    tiers: Tiers,
    notices: busy::Notices,
    pub incarnations: Incarnations,
    pub callers: Callers,
    pub absences: Absences,
    pub hedges: Hedges,
    pub clocks: Clocks,
    pub schedule: Schedule,
    pub full_fallbacks: FullFallbacks,
}

/// The state of one peer.
#[derive(Debug)]
struct Peer {
    addr: String,
    tie: Tie,
    line: Line,
    /// Whether the peer's bulk link is dialed. Otherwise the foreground link carries both lanes.
    has_bulk: bool,
    /// Even if the peer is distant, its link stays open until `used_until`, and it is probed until `watched_until`.
    used_until: Instant,
    watched_until: Instant,
    visited_at: Option<Instant>,
    /// Until this time a rumour of the peer's death is not passed on again.
    rumoured_until: Instant,
    foreground_up: bool,
    bulk_up: bool,
    /// When the peer last left a request unanswered: see [`Peers::pass_over`].
    passed_over: Option<Instant>,
    /// Until this time the peer is expected to refuse writes, because it has just refused one.
    refuses_until: Instant,
    liveness: Liveness,
    /// The backlog of the link of each [`Lane`].
    backlogs: [Backlog; 2],
    distance: Distance,
    /// Another node that has lately reported hearing this peer.
    witness: Option<NodeId>,
    heartbeat: Heartbeat,
    /// Whether the peer has restarted or been down since that heartbeat.
    is_heartbeat_stale: bool,
    /// Whether the peer has been up since it last announced a stop. Until then, its silence is no failure.
    is_in_service: bool,
    /// The incarnation on the foreground link, once the peer has introduced itself.
    life: Option<Incarnation>,
    /// The incarnation that the peer named last, on any link.
    last_life: Option<Incarnation>,
    /// The last incarnation that was logged as restored, so that the warning appears once.
    restored: Option<Incarnation>,
    /// The foreground link is open, but no introduction has been accepted on it yet.
    is_unmet: bool,
    /// What the peer has last said of its Redis ports. It is kept while the peer is down.
    redis_ports: Option<RedisPorts>,
    told: Told,
}

/// Where Redis clients reach a node, each as `HOST:PORT`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RedisPorts {
    /// The Redis port, unless it is off.
    pub redis: Option<String>,
    /// The port that is only a sentinel, if there is one.
    pub sentinel: Option<String>,
}

/// Which of its [`RedisPorts`] a peer has told since the foreground link last broke. A restart may change them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Told {
    Nothing,
    /// All that a peer tells below level 12.
    RedisPort,
    BothPorts,
}

impl Peer {
    fn new(now: Instant) -> Self {
        Self {
            addr: String::new(),
            tie: Tie::Distant,
            line: Line::Closed,
            has_bulk: false,
            used_until: now,
            watched_until: now,
            visited_at: None,
            rumoured_until: now,
            foreground_up: false,
            bulk_up: false,
            passed_over: None,
            refuses_until: Instant::default(),
            liveness: Liveness::new(now),
            backlogs: Default::default(),
            distance: Distance::default(),
            witness: None,
            heartbeat: Heartbeat::default(),
            is_heartbeat_stale: false,
            is_in_service: false,
            life: None,
            last_life: None,
            restored: None,
            is_unmet: false,
            redis_ports: None,
            told: Told::Nothing,
        }
    }

    /// Dials the links that a table calls for.
    fn follow(&mut self, node: NodeId, (addr, tie): (&str, Tie), now: Instant, out: &mut Vec<Output>) {
        let (is_new, has_moved) = (self.addr.is_empty(), self.addr != addr);
        addr.clone_into(&mut self.addr);
        self.tie = tie;
        match tie {
            Tie::Distant if is_new => self.liveness.rest(),
            Tie::Neighbour | Tie::CoOwner if is_new => self.line = Line::Kept,
            Tie::Distant | Tie::Neighbour | Tie::CoOwner => {}
        }
        if has_moved && self.line != Line::Closed {
            out.push(self.dial(node, Lane::Foreground));
        }
        if tie != Tie::Distant {
            self.call(node, now, out);
        }
        if (self.has_bulk && has_moved) || (!self.has_bulk && tie == Tie::CoOwner) {
            self.has_bulk = true;
            out.push(self.dial(node, Lane::Bulk));
        }
    }

    /// Whether messages can be sent to the peer: its link is open, or will be opened for them.
    #[inline]
    fn is_reachable(&self) -> bool {
        self.foreground_up || self.is_presumed()
    }

    fn is_well(&self) -> bool {
        self.is_reachable() && self.liveness.health() == Health::Up
    }

    fn has_link(&self, lane: Lane) -> bool {
        match lane {
            // The bulk link is not used either before the nodes have introduced themselves.
            Lane::Bulk if self.has_bulk => self.foreground_up && self.bulk_up,
            Lane::Bulk | Lane::Foreground => self.is_reachable(),
        }
    }

    /// Whether the peer is neither down nor cut off.
    fn answers(&self) -> bool {
        match self.liveness.health() {
            Health::Up | Health::Suspected => true,
            Health::CutOff | Health::Down => false,
        }
    }
}

impl Peers {
    pub fn new(incarnations: Incarnations) -> Self {
        let (peers, beat, clocks, schedule, full_fallbacks) = Default::default();
        let (is_large, was_large, was_serving, survey_at, tiers) = Default::default();
        Self {
            peers,
            beat,
            is_large,
            was_large,
            was_serving,
            survey_at,
            notices: busy::Notices::default(),
            tiers,
            incarnations,
            callers: Callers::default(),
            absences: Absences::default(),
            hedges: Hedges::new(),
            clocks,
            schedule,
            full_fallbacks,
        }
    }

    /// Notes that a read begins. Returns how many microseconds it waits before it hedges by asking one more owner.
    pub fn hedge_delay_us(&mut self, now: Instant) -> u64 {
        self.hedges.read_begins();
        self.hedges.delay_us(now, |node| self.peers.get(&node).is_some_and(Peer::is_well))
    }

    /// Connects to a table's new neighbours and changed addresses, and disconnects from members that have left.
    pub fn follow(&mut self, table: &Table, me: NodeId, now: Instant, out: &mut Vec<Output>) {
        let ties = neighbours::ties(table, me);
        self.is_large = neighbours::is_large(table);
        if self.is_large && !self.was_large && self.was_serving {
            // The cluster has just become large enough to close idle links. Their use was not tracked so far, so any
            // may have requests in flight.
            self.peers.values_mut().for_each(|peer| peer.used_until = now.after_ms(LINK_IDLE_MS));
        }
        self.was_large |= self.is_large;
        self.was_serving = table.is_serving();
        self.tiers = if self.is_large { Tiers::new(table) } else { Tiers::default() };
        self.peers.retain(|&peer, _| {
            let stays = ties.contains_key(&peer);
            if !stays {
                out.extend([Lane::Foreground, Lane::Bulk].map(|lane| Output::Disconnect { peer, lane }));
            }
            stays
        });
        for (id, member) in table.present() {
            if let Some(&tie) = ties.get(&id) {
                self.peers.entry(id).or_insert_with(|| Peer::new(now)).follow(
                    id,
                    (&member.addr, tie),
                    now,
                    out,
                );
            }
        }
        self.hedges.follow(|node| self.peers.contains_key(&node));
        self.callers.follow(|node| self.peers.contains_key(&node) || node >= table.next_node);
        self.absences.follow(|node| self.peers.contains_key(&node) || node == me);
    }

    /// Records that a link opened or closed. Returns whether the link is wanted.
    pub fn set_link(&mut self, node: NodeId, lane: Lane, up: bool, now: Instant) -> bool {
        let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.line != Line::Closed) else {
            return false;
        };
        peer.backlogs[lane as usize] = Backlog::default();
        match lane {
            Lane::Foreground => {
                // Even a link that has just connected counts as down until `open` accepts the peer's introduction, the
                // message in which the peer names its incarnation.
                (peer.foreground_up, peer.is_unmet, peer.life) = (false, up, None);
                peer.passed_over = None;
                if !up {
                    peer.line = Line::Kept;
                    peer.liveness.lose(now);
                }
                if !peer.is_presumed() {
                    peer.told = Told::Nothing;
                }
            }
            Lane::Bulk => peer.bulk_up = up && peer.has_bulk,
        }
        true
    }

    /// Accepts a peer's introduction and starts using its foreground link. Returns false if none was awaited.
    pub fn open(&mut self, node: NodeId, life: Incarnation, now: Instant) -> bool {
        let Some(peer) = self.peers.get_mut(&node).filter(|peer| peer.line != Line::Closed) else {
            return false;
        };
        peer.life = Some(life);
        if !std::mem::take(&mut peer.is_unmet) {
            return false;
        }
        peer.foreground_up = true;
        peer.is_heartbeat_stale |= peer.heartbeat.starts > 0 && peer.heartbeat.lived.life != life;
        peer.liveness.hear(now);
        true
    }

    /// The incarnation with which a peer has last introduced itself.
    pub fn life_of(&self, node: NodeId) -> Option<Incarnation> {
        self.peers.get(&node).and_then(|peer| peer.life.or(peer.last_life))
    }

    /// Whether a peer's foreground link is open and awaits its introduction.
    pub fn is_unmet(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.is_unmet)
    }

    /// Takes the incarnations that a peer names, the present one first. Returns one that is known here and that the
    /// peer lacks, which means that its directory was restored.
    pub fn find_missed(&mut self, node: NodeId, named: &[Lived], planted: Planted) -> Option<Lived> {
        let missed = self.incarnations.find_missed(node, named, planted)?;
        let present = named.first()?.life;
        if self.peers.get_mut(&node).is_some_and(|peer| peer.restored.replace(present) != Some(present)) {
            log::warn!(
                "the data directory of node {node} was put back to an earlier state: it is asked for nothing \
                 before it has caught up with the other owners"
            );
        }
        Some(missed)
    }

    /// Whether a process that introduces itself with the incarnations `named` uses the id of a peer that still replies.
    /// If `named` includes that peer's incarnation, the process may be the peer after a restart, so it is no rival
    /// here. If it is a clone instead, the manager refuses it.
    pub fn is_rival(&self, node: NodeId, named: &[Lived]) -> bool {
        let first = self.peers.get(&node).filter(|peer| peer.is_well()).and_then(|peer| peer.life);
        first.is_some_and(|life| !goes_on(named, Lived { life, until: 0 }))
    }

    /// Records a reply from a peer. Returns whether it ends a silence.
    pub fn hear(&mut self, node: NodeId, now: Instant) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        peer.is_heartbeat_stale |= peer.liveness.health() == Health::Down;
        let was_silent = peer.liveness.hear(now);
        if !peer.is_watched(now) || peer.line == Line::Closed {
            peer.liveness.rest();
        }
        was_silent
    }

    /// Decides where the cluster's time comes from, and has links to those nodes kept.
    pub fn choose_clocks(&mut self, base: &mut Base) -> Source {
        let source = match base.is_planted(Mutant::OwnPanel) {
            true => Source::Neighbours,
            false => self.tiers.source(base.view.me(), |node| self.is_up(node, Lane::Foreground)),
        };
        for &node in source.nodes() {
            if let Some(peer) = self.peers.get_mut(&node) {
                peer.used_until = peer.used_until.max(base.now.mono.after_ms(2 * CLOCK_WATCH_MS));
                peer.call(node, base.now.mono, &mut base.out);
            }
        }
        self.clocks.follow(source.clone(), base.now.mono);
        source
    }

    /// Records what a peer's clock showed when it got a question that was sent at `asked`.
    pub fn note_clock(&mut self, node: NodeId, asked: Instant, wall: WallMs, now: Instant) {
        self.note_round_trip(node, asked, now);
        // A distant peer's clock is read only when it is probed, so its reading would go stale.
        if self.is_asked_the_time(node) {
            self.clocks.note(node, asked, wall, now);
        }
    }

    /// Whether a peer's clock is read in every round of clock readings.
    pub fn is_asked_the_time(&self, node: NodeId) -> bool {
        !self.is_distant(node) || self.clocks.source().nodes().contains(&node)
    }

    /// Records a peer's reply to a question that was sent at `asked`.
    pub fn note_round_trip(&mut self, node: NodeId, asked: Instant, now: Instant) {
        let Some(Peer { distance, tie, .. }) = self.peers.get_mut(&node) else { return };
        let was_near = distance.too_far_ms().is_none();
        distance.note(u32::try_from(now.micros_since(asked)).unwrap_or(u32::MAX));
        if *tie == Tie::Distant {
            distance.forget_earlier();
        }
        if let Some(took_ms) = distance.too_far_ms().filter(|_| was_near) {
            log::warn!(
                "a round trip to node {node} takes {took_ms} ms; up to {ROUND_TRIP_MS_MAX} ms are served"
            );
        }
    }

    /// The peers that answer but are too far away, each with its round trip in milliseconds.
    pub fn too_far(&self) -> Vec<(NodeId, u32)> {
        let answering = self.peers.iter().filter(|(_, peer)| peer.answers());
        answering.filter_map(|(&node, peer)| Some((node, peer.distance.too_far_ms()?))).collect()
    }

    /// The peers that answer and have been timed, each with its round trip in microseconds.
    pub fn round_trips_us(&self) -> Vec<(NodeId, u32)> {
        let answering = self.peers.iter().filter(|(_, peer)| peer.answers());
        answering.map(|(&node, peer)| (node, peer.distance.median_us())).filter(|&(_, us)| us > 0).collect()
    }

    /// Discounts a stall of this node from every peer's silence.
    pub fn forgive(&mut self, now: Instant, stalled_us: u64) {
        self.peers.values_mut().for_each(|peer| peer.liveness.forgive(now, stalled_us));
    }

    /// Advances each peer's failure detector, and returns the actions that are due.
    pub fn tick(&mut self, now: Instant) -> Vec<(NodeId, Next)> {
        let next = self.peers.iter_mut().map(|(&id, peer)| (id, peer.liveness.tick(now, PROBE_MS)));
        next.filter(|entry| entry.1 != Next::Nothing).collect()
    }

    /// When [`tick`](Self::tick) is next due.
    pub fn next_look(&self) -> Option<Instant> {
        self.peers.values().filter_map(|peer| peer.liveness.wake(PROBE_MS)).min()
    }

    /// Whether requests can be sent on a lane: its link is open, and the peer is neither down nor cut off.
    pub fn is_up(&self, node: NodeId, lane: Lane) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_link(lane) && peer.answers())
    }

    /// Whether a lane's link is open and the peer is not even suspected. It may still be slow, so callers with a choice
    /// of peers use [`is_trusted`](Self::is_trusted).
    pub fn is_well(&self, node: NodeId, lane: Lane) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_link(lane) && peer.is_well())
    }

    /// Whether a lane's link is open or is opened on demand, even if the peer is silent.
    pub fn has_link(&self, node: NodeId, lane: Lane) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_link(lane))
    }

    /// Records that a peer left a request unanswered. Routing avoids it until [`PEER_SUSPECT_MS`] have passed and it
    /// has replied again. With the timeout alone, a stalled peer would be retried until it is declared down.
    pub fn pass_over(&mut self, node: NodeId, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.passed_over = Some(now);
        }
    }

    /// Records that a peer had no room or no time for a write.
    pub fn note_refusal(&mut self, node: NodeId, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.refuses_until = now.after_ms(PEER_SUSPECT_MS);
        }
    }

    /// Whether a peer is expected to store the writes that it is sent.
    pub fn takes_writes(&self, node: NodeId, now: Instant) -> bool {
        self.peers
            .get(&node)
            .is_some_and(|peer| peer.is_reachable() && peer.answers() && now >= peer.refuses_until)
    }

    /// Makes routing avoid those of the `asked` peers that have sent no reply at all after `since`. They do not count
    /// as down.
    pub fn pass_over_silent(&mut self, asked: impl Iterator<Item = NodeId>, since: Instant, now: Instant) {
        for node in asked {
            if !self.is_heard_since(node, since) {
                self.pass_over(node, now);
            }
        }
    }

    /// Whether a peer has sent any reply after `since`.
    pub fn is_heard_since(&self, node: NodeId, since: Instant) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.liveness.is_heard_since(since))
    }

    /// Whether a peer is expected to reply promptly.
    pub fn is_trusted(&self, node: NodeId, now: Instant) -> bool {
        self.peers.get(&node).is_some_and(|peer| {
            let is_back =
                |at: Instant| now >= at.after_ms(PEER_SUSPECT_MS) && peer.liveness.is_heard_since(at);
            peer.is_well() && peer.passed_over.is_none_or(is_back)
        })
    }

    /// Whether a peer has not replied since this node started, and is not yet known to be down.
    pub fn is_awaited(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| !peer.liveness.has_replied() && peer.answers())
    }

    /// A peer's health as seen from here. With a broken link it is at least suspected, however short its silence.
    pub fn health(&self, node: NodeId) -> Health {
        let Some(peer) = self.peers.get(&node) else { return Health::Down };
        let at_best = if peer.is_reachable() { Health::Up } else { Health::Suspected };
        peer.liveness.health().max(at_best)
    }

    /// Milliseconds since a peer's last reply; `None` if it is unknown or has no foreground link.
    pub fn heard_ms_ago(&self, node: NodeId, now: Instant) -> Option<u32> {
        let peer = self.peers.get(&node).filter(|peer| peer.foreground_up)?;
        Some(peer.liveness.heard_ms_ago(now))
    }

    /// For how many milliseconds a peer has been silent, with or without a link. At most the age of this process.
    pub fn silent_ms(&self, node: NodeId, now: Instant) -> Option<u32> {
        self.peers.get(&node).map(|peer| peer.liveness.silent_ms(now))
    }

    /// Stores a peer's heartbeat if it is newer than the known one. Returns whether it was.
    pub fn note_heartbeat(&mut self, node: NodeId, heartbeat: Heartbeat) -> bool {
        self.incarnations.hear(node, heartbeat.lived);
        let is_up = self.health(node) == Health::Up;
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        let is_news = (heartbeat.starts, heartbeat.beat) > (peer.heartbeat.starts, peer.heartbeat.beat);
        if is_news {
            (peer.heartbeat, peer.is_heartbeat_stale) = (heartbeat, false);
        }
        peer.is_in_service = !peer.heartbeat.will_stop && (peer.is_in_service || is_up);
        is_news
    }

    /// Whether a peer has fallen silent without announcing a stop. One that joins or restarts has not.
    pub fn has_failed(&self, node: NodeId) -> bool {
        self.health(node) != Health::Up && self.peers.get(&node).is_some_and(|peer| peer.is_in_service)
    }

    /// A peer's latest known heartbeat.
    pub fn heartbeat(&self, node: NodeId) -> Heartbeat {
        self.peers.get(&node).map(|peer| peer.heartbeat).unwrap_or_default()
    }

    /// Records where a peer answers the Redis protocol, if anywhere.
    pub fn note_redis_ports(&mut self, node: NodeId, ports: RedisPorts, told: Told) {
        if let Some(peer) = self.peers.get_mut(&node) {
            (peer.redis_ports, peer.told) = (Some(ports), told);
        }
    }

    pub fn redis_ports(&self, node: NodeId) -> Option<&RedisPorts> {
        self.peers.get(&node)?.redis_ports.as_ref()
    }

    pub fn told(&self, node: NodeId) -> Told {
        self.peers.get(&node).map_or(Told::Nothing, |peer| peer.told)
    }

    /// Peers whose foreground link is open, in id order.
    pub fn linked(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.iter().filter(|entry| entry.1.foreground_up).map(|entry| *entry.0)
    }

    /// Whether a peer's foreground link is actually open, as opposed to being opened on demand.
    pub fn is_linked(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.foreground_up)
    }

    /// The linked peers that are not distant, in id order.
    pub fn neighbours(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers
            .iter()
            .filter(|(_, peer)| peer.foreground_up && peer.tie != Tie::Distant)
            .map(|entry| *entry.0)
    }

    /// Whether a peer is dialed only when it is needed.
    pub fn is_distant(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.tie == Tie::Distant)
    }

    /// Whether a peer owns some sector together with this node, and so is sure to keep its links to this node open. In
    /// a small cluster every peer counts as such a co-owner.
    pub fn is_co_owner(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.tie == Tie::CoOwner)
    }

    /// Whether a node is a peer at all.
    pub fn is_peer(&self, node: NodeId) -> bool {
        self.peers.contains_key(&node)
    }

    /// Every peer, in id order.
    pub fn all(&self) -> impl Iterator<Item = NodeId> + Clone + '_ {
        self.peers.keys().copied()
    }
}
