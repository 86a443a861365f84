//! What a node knows of the other nodes: their links, whether they reply, and their heartbeats.
//!
//! It steers routing and nothing else: only a table changes ownership. It never touches stored data.
//!
//! | file | owns |
//! |---|---|
//! | [`liveness`] | the failure detector for one peer |
//! | [`gossip`] | heartbeats, indirect probes, spreading tables |
//! | [`schedule`] | when peers are next checked |
//! | [`incarnations`] | each peer's last known incarnation, by which a restored directory is noticed |
//! | [`hedges`] | peers' latencies, and when a read asks one owner more |
//! | [`clocks`] | the cluster's time |
//! | [`distance`] | the round trip to a peer |
//! | [`waiting`] | whether a request goes on waiting for a peer, and how one that is cut off is reached |
//! | [`full_fallbacks`] | peers without room for hints |

mod clocks;
mod distance;
mod full_fallbacks;
mod gossip;
mod hedges;
mod incarnations;
mod liveness;
mod schedule;
mod waiting;

use super::identity::goes_on;
use super::io::{Lane, Output};
use crate::limits::PROBE_MS;
use clocks::Clocks;
use distance::Distance;
use full_fallbacks::FullFallbacks;
pub use full_fallbacks::HintRoom;
use gtstore_protocol::limits::{PEER_SUSPECT_MS, ROUND_TRIP_MS_MAX};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Health, Incarnation, Instant, Lived, NodeId};
use gtstore_protocol::wire::peer::Heartbeat;
use hedges::Hedges;
pub use incarnations::{Incarnations, lives_fault};
use liveness::Liveness;
pub use liveness::Next;
use schedule::Schedule;
use std::collections::BTreeMap;

/// Every other member of the table.
#[derive(Debug)]
pub struct Peers {
    peers: BTreeMap<NodeId, Peer>,
    /// The number of this node's own heartbeat.
    beat: u32,
    pub incarnations: Incarnations,
    pub hedges: Hedges,
    pub clocks: Clocks,
    pub schedule: Schedule,
    pub full_fallbacks: FullFallbacks,
}

/// The state of one peer.
#[derive(Debug)]
struct Peer {
    addr: String,
    foreground_up: bool,
    bulk_up: bool,
    /// When it last left a request unanswered: see [`Peers::pass_over`].
    passed_over: Option<Instant>,
    /// Until then it is expected to refuse writes, because it has just done so.
    refuses_until: Instant,
    liveness: Liveness,
    distance: Distance,
    /// Another node that has lately said that it hears this one.
    witness: Option<NodeId>,
    heartbeat: Heartbeat,
    /// The incarnation on the foreground link, once the peer has introduced itself.
    life: Option<Incarnation>,
    /// The last incarnation that was logged as restored, so that the warning appears once.
    restored: Option<Incarnation>,
    /// The foreground link is open, but no introduction has been accepted on it yet.
    is_unmet: bool,
    redis_port: RedisPort,
}

/// What a peer has said of its Redis port since the foreground link was opened. A restart may change it.
#[derive(PartialEq, Eq, Debug)]
pub enum RedisPort {
    Unknown,
    Off,
    /// Redis clients reach it at this `HOST:PORT`.
    At(String),
}

impl Peer {
    fn new(now: Instant) -> Self {
        Self {
            addr: String::new(),
            foreground_up: false,
            bulk_up: false,
            passed_over: None,
            refuses_until: Instant::default(),
            liveness: Liveness::new(now),
            distance: Distance::default(),
            witness: None,
            heartbeat: Heartbeat::default(),
            life: None,
            restored: None,
            is_unmet: false,
            redis_port: RedisPort::Unknown,
        }
    }

    fn is_well(&self) -> bool {
        self.foreground_up && self.liveness.health() == Health::Up
    }

    fn has_link(&self, lane: Lane) -> bool {
        // The bulk link is not used either before the nodes have introduced themselves.
        self.foreground_up && (lane == Lane::Foreground || self.bulk_up)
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
        Self { peers, beat, incarnations, hedges: Hedges::new(), clocks, schedule, full_fallbacks }
    }

    /// A read begins. Returns how long it waits before it asks one owner more.
    pub fn hedge_delay_us(&mut self, now: Instant) -> u64 {
        self.hedges.read_begins();
        self.hedges.delay_us(now, |node| self.peers.get(&node).is_some_and(Peer::is_well))
    }

    /// Connects to a table's new members and changed addresses, and disconnects from members that have left.
    pub fn follow(&mut self, table: &Table, me: NodeId, now: Instant, out: &mut Vec<Output>) {
        let present: BTreeMap<NodeId, &str> = table
            .present()
            .filter(|&(id, _)| id != me)
            .map(|(id, member)| (id, member.addr.as_str()))
            .collect();
        self.peers.retain(|&peer, _| {
            let stays = present.contains_key(&peer);
            if !stays {
                out.push(Output::Disconnect { peer });
            }
            stays
        });
        for (id, addr) in present {
            let peer = self.peers.entry(id).or_insert_with(|| Peer::new(now));
            if peer.addr != addr {
                addr.clone_into(&mut peer.addr);
                out.push(Output::Connect { peer: id, addr: addr.to_owned() });
            }
        }
        self.hedges.follow(|node| self.peers.contains_key(&node));
    }

    /// Records that a link opened or closed. Returns whether the peer is known.
    pub fn set_link(&mut self, node: NodeId, lane: Lane, up: bool, now: Instant) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        match lane {
            Lane::Foreground => {
                // A new link is used only after the introductions.
                (peer.foreground_up, peer.is_unmet, peer.life) = (false, up, None);
                (peer.passed_over, peer.redis_port) = (None, RedisPort::Unknown);
                if !up {
                    peer.liveness.lose(now);
                }
            }
            Lane::Bulk => peer.bulk_up = up,
        }
        true
    }

    /// Accepts a peer's introduction and starts using its foreground link. Returns false if none was awaited.
    pub fn open(&mut self, node: NodeId, life: Incarnation, now: Instant) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        peer.life = Some(life);
        if !std::mem::take(&mut peer.is_unmet) {
            return false;
        }
        peer.foreground_up = true;
        peer.liveness.hear(now);
        true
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

    /// Whether a process that names these incarnations is a second one with the id of a peer that still replies. One
    /// that continues the peer's incarnation may be the peer after a restart; if it is not, the manager refuses it.
    pub fn is_rival(&self, node: NodeId, named: &[Lived]) -> bool {
        let first = self.peers.get(&node).filter(|peer| peer.is_well()).and_then(|peer| peer.life);
        first.is_some_and(|life| !goes_on(named, Lived { life, until: 0 }))
    }

    /// Records a reply from a peer. Returns whether it ends a silence.
    pub fn hear(&mut self, node: NodeId, now: Instant) -> bool {
        self.peers.get_mut(&node).is_some_and(|peer| peer.liveness.hear(now))
    }

    /// Records a peer's reply to a question that was sent at `asked`.
    pub fn note_round_trip(&mut self, node: NodeId, asked: Instant, now: Instant) {
        let Some(Peer { distance, .. }) = self.peers.get_mut(&node) else { return };
        let was_near = distance.too_far_ms().is_none();
        distance.note(u32::try_from(now.micros_since(asked) / 1000).unwrap_or(u32::MAX));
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
        self.peers.values().map(|peer| peer.liveness.wake(PROBE_MS)).min()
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

    /// Whether a lane's link is open, even if the peer is silent.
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
            .is_some_and(|peer| peer.foreground_up && peer.answers() && now >= peer.refuses_until)
    }

    /// Passes over those peers that have sent no reply at all since a request to them. They do not count as down.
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
        self.peers.get(&node).is_some_and(|peer| !peer.liveness.has_replied())
            && self.health(node) == Health::Suspected
    }

    /// A peer's health as seen from here. Without a link it is at least suspected, however short its silence.
    pub fn health(&self, node: NodeId) -> Health {
        let Some(peer) = self.peers.get(&node) else { return Health::Down };
        let at_best = if peer.foreground_up { Health::Up } else { Health::Suspected };
        peer.liveness.health().max(at_best)
    }

    /// Milliseconds since a peer's last reply; `None` if it is unknown or has no foreground link.
    pub fn heard_ms_ago(&self, node: NodeId, now: Instant) -> Option<u32> {
        let peer = self.peers.get(&node).filter(|peer| peer.foreground_up)?;
        Some(peer.liveness.heard_ms_ago(now))
    }

    /// Milliseconds since a peer's last reply, with or without a link. At most the age of this process.
    pub fn silent_ms(&self, node: NodeId, now: Instant) -> Option<u32> {
        self.peers.get(&node).map(|peer| peer.liveness.heard_ms_ago(now))
    }

    /// Stores a peer's heartbeat if it is newer than the known one. Returns whether it was.
    pub fn note_heartbeat(&mut self, node: NodeId, heartbeat: Heartbeat) -> bool {
        self.incarnations.hear(node, heartbeat.lived);
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        let is_news = (heartbeat.starts, heartbeat.beat) > (peer.heartbeat.starts, peer.heartbeat.beat);
        if is_news {
            peer.heartbeat = heartbeat;
        }
        is_news
    }

    /// A peer's latest known heartbeat.
    pub fn heartbeat(&self, node: NodeId) -> Heartbeat {
        self.peers.get(&node).map(|peer| peer.heartbeat).unwrap_or_default()
    }

    /// Records where a peer answers the Redis protocol, if anywhere.
    pub fn note_redis_addr(&mut self, node: NodeId, addr: Option<String>) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.redis_port = addr.map_or(RedisPort::Off, RedisPort::At);
        }
    }

    pub fn redis_port(&self, node: NodeId) -> &RedisPort {
        self.peers.get(&node).map_or(&RedisPort::Unknown, |peer| &peer.redis_port)
    }

    /// Peers whose foreground link is open, in id order.
    pub fn linked(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.iter().filter(|entry| entry.1.foreground_up).map(|entry| *entry.0)
    }

    /// Whether a node is a peer at all.
    pub fn is_peer(&self, node: NodeId) -> bool {
        self.peers.contains_key(&node)
    }

    /// Every peer, in id order.
    pub fn all(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.keys().copied()
    }
}
