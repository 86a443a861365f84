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
//! | [`full_fallbacks`] | peers without room for hints |

mod full_fallbacks;
mod gossip;
mod hedges;
mod incarnations;
mod liveness;
mod schedule;

use super::identity::goes_on;
use super::io::{Lane, Output};
use crate::limits::{PEER_SUSPECT_MS, PROBE_MS};
use crate::mutant::Planted;
use crate::ring::Table;
use crate::types::{Health, Incarnation, Instant, Lived, NodeId};
use crate::wire::peer::Heartbeat;
use full_fallbacks::FullFallbacks;
pub use full_fallbacks::HintRoom;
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
    pub schedule: Schedule,
    pub full_fallbacks: FullFallbacks,
}

/// One of them.
#[derive(Debug)]
struct Peer {
    addr: String,
    foreground_up: bool,
    bulk_up: bool,
    /// When it left a request unanswered: passed over in routing for a while, and until it answers.
    passed_over: Option<Instant>,
    liveness: Liveness,
    heartbeat: Heartbeat,
    /// The life that answers on the foreground link, once it has said so.
    life: Option<Incarnation>,
    /// A life whose directory was put back, as far as that was said in the log.
    restored: Option<Incarnation>,
    /// The foreground link is open, and its listener is yet to say who it is.
    is_unmet: bool,
}

impl Peer {
    fn new(now: Instant) -> Self {
        Self {
            addr: String::new(),
            foreground_up: false,
            bulk_up: false,
            passed_over: None,
            liveness: Liveness::new(now),
            heartbeat: Heartbeat::default(),
            life: None,
            restored: None,
            is_unmet: false,
        }
    }

    fn is_well(&self) -> bool {
        self.foreground_up && self.liveness.health() == Health::Up
    }

    fn has_link(&self, lane: Lane) -> bool {
        // The bulk link is not used either before the nodes have introduced themselves.
        self.foreground_up && (lane == Lane::Foreground || self.bulk_up)
    }

    /// Requests sent to it may be answered.
    fn answers(&self) -> bool {
        match self.liveness.health() {
            Health::Up | Health::Suspected => true,
            Health::CutOff | Health::Down => false,
        }
    }
}

impl Peers {
    pub fn new(incarnations: Incarnations) -> Self {
        let (peers, beat, schedule, full_fallbacks) = Default::default();
        Self { peers, beat, incarnations, hedges: Hedges::new(), schedule, full_fallbacks }
    }

    /// A read begins. Returns how long it waits before it asks one owner more.
    pub fn hedge_delay_us(&mut self, now: Instant) -> u64 {
        self.hedges.read_begins();
        self.hedges.delay_us(now, |node| self.peers.get(&node).is_some_and(Peer::is_well))
    }

    /// Follows the table: links to new members and new addresses, none to those that left.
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

    /// A link opened or broke. Returns whether the peer is one we know.
    pub fn set_link(&mut self, node: NodeId, lane: Lane, up: bool, now: Instant) -> bool {
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        match lane {
            Lane::Foreground => {
                // One that opens is used once both sides have said who they are.
                (peer.foreground_up, peer.is_unmet, peer.life) = (false, up, None);
                peer.passed_over = None;
                if !up {
                    peer.liveness.lose(now);
                }
            }
            Lane::Bulk => peer.bulk_up = up,
        }
        true
    }

    /// The listener of a foreground link has said who it is: the link is used from now on. False if it was before.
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

    /// Whether a foreground link is open whose listener is yet to say who it is.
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

    /// A peer has answered. Returns whether that ends a silence.
    pub fn hear(&mut self, node: NodeId, now: Instant) -> bool {
        self.peers.get_mut(&node).is_some_and(|peer| peer.liveness.hear(now))
    }

    /// Another node says how long ago it heard a peer; none: it does not hear it either.
    pub fn told_of(&mut self, node: NodeId, heard_ms_ago: Option<u32>) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.liveness.told(heard_ms_ago);
        }
    }

    /// This node stood still for so long.
    pub fn forgive(&mut self, now: Instant, stalled_us: u64) {
        self.peers.values_mut().for_each(|peer| peer.liveness.forgive(now, stalled_us));
    }

    /// Looks at the clock for every peer, and says what is to be done.
    pub fn tick(&mut self, now: Instant) -> Vec<(NodeId, Next)> {
        let next = self.peers.iter_mut().map(|(&id, peer)| (id, peer.liveness.tick(now, PROBE_MS)));
        next.filter(|entry| entry.1 != Next::Nothing).collect()
    }

    /// When one of them next wants to be looked at.
    pub fn next_look(&self) -> Option<Instant> {
        self.peers.values().map(|peer| peer.liveness.wake(PROBE_MS)).min()
    }

    /// Whether requests of this lane can be sent to a node: its link is open, and it answers.
    pub fn is_up(&self, node: NodeId, lane: Lane) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_link(lane) && peer.answers())
    }

    /// Whether a node answers, as far as is known, and its link of this lane is open. It may be
    /// slow: that is for those to mind who have somebody else to ask.
    pub fn is_well(&self, node: NodeId, lane: Lane) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_link(lane) && peer.is_well())
    }

    /// Whether the link to a node is open; it may be silent all the same.
    pub fn has_link(&self, node: NodeId, lane: Lane) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.has_link(lane))
    }

    /// A node left a request unanswered: others are asked first for a while, and for as long as it
    /// answers nothing at all. (After the while alone, a node that stands still would be asked again
    /// and again until there is a verdict.)
    pub fn pass_over(&mut self, node: NodeId, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.passed_over = Some(now);
        }
    }

    /// Whether a node has answered anything since then.
    pub fn is_heard_since(&self, node: NodeId, since: Instant) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.liveness.is_heard_since(since))
    }

    /// Whether a node answers, and soon, as far as is known.
    pub fn is_trusted(&self, node: NodeId, now: Instant) -> bool {
        self.peers.get(&node).is_some_and(|peer| {
            let is_back =
                |at: Instant| now >= at.after_ms(PEER_SUSPECT_MS) && peer.liveness.is_heard_since(at);
            peer.is_well() && peer.passed_over.is_none_or(is_back)
        })
    }

    /// How a node is, to this one. One to which there is no link is suspected at least, even before
    /// it has been silent for long.
    pub fn health(&self, node: NodeId) -> Health {
        let Some(peer) = self.peers.get(&node) else { return Health::Down };
        let at_best = if peer.foreground_up { Health::Up } else { Health::Suspected };
        peer.liveness.health().max(at_best)
    }

    /// How long ago a node answered, in milliseconds; none if it is no peer or does not answer.
    pub fn heard_ms_ago(&self, node: NodeId, now: Instant) -> Option<u32> {
        let peer = self.peers.get(&node).filter(|peer| peer.foreground_up)?;
        Some(peer.liveness.heard_ms_ago(now))
    }

    /// For how many milliseconds a peer has said nothing, whether it answers or not; since this process
    /// has begun at most.
    pub fn silent_ms(&self, node: NodeId, now: Instant) -> Option<u32> {
        self.peers.get(&node).map(|peer| peer.liveness.heard_ms_ago(now))
    }

    /// Takes note of what a peer says of itself, unless something later is known. Returns whether
    /// it is news.
    pub fn note_heartbeat(&mut self, node: NodeId, heartbeat: Heartbeat) -> bool {
        self.incarnations.hear(node, heartbeat.lived);
        let Some(peer) = self.peers.get_mut(&node) else { return false };
        let is_news = (heartbeat.starts, heartbeat.beat) > (peer.heartbeat.starts, peer.heartbeat.beat);
        if is_news {
            peer.heartbeat = heartbeat;
        }
        is_news
    }

    /// What a peer last said of itself, as far as it has come here.
    pub fn heartbeat(&self, node: NodeId) -> Heartbeat {
        self.peers.get(&node).map(|peer| peer.heartbeat).unwrap_or_default()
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
