//! The servers that a client knows, with the connection state, failures and latency of each.

use crate::client::io::ServerId;
use crate::limits::{CLIENT_HEDGE_MS, CLIENT_HOP_MS, PEER_SUSPECT_MS, REDIAL_MS, ROUND_TRIP_MS_MAX};
use crate::types::{ClusterId, Instant, Now};
use crate::wire::hello::{Server, clusters_meet};
use std::collections::BTreeMap;

/// The one connection to a server.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Link {
    #[default]
    Down,
    /// The server has been dialed, and has not completed the handshake yet.
    Dialing {
        since: Instant,
        /// Whether the TCP connection is established.
        connected: bool,
    },
    /// The handshake is complete, so requests may be sent.
    Up,
}

/// How a dial ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Dial {
    /// The server sent a Welcome, or was never dialed.
    #[default]
    Well,
    /// The connection was refused or failed.
    Refused,
    /// The connection was accepted, but no Welcome came.
    Hangs,
    /// The attempt to connect timed out.
    Nothing,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Peer {
    /// `HOST:PORT`.
    pub(crate) addr: String,
    pub(crate) link: Link,
    /// Whether the server is a manager or a node, according to its last Welcome.
    pub(crate) kind: Option<Server>,
    /// The cluster in the server's last Welcome; 0 if it knew none.
    pub(crate) cluster_id: ClusterId,
    /// The address that the cluster lists for the node on this connection, if it differs from `addr`.
    pub(crate) listed_as: Option<String>,
    /// How long the last TCP connect took, in milliseconds. That is one round trip.
    pub(crate) connect_ms: u64,
    /// When the server last answered anything.
    pub(crate) heard: Instant,
    pub(crate) probed: Instant,
    /// The server's last failure, for error messages.
    pub(crate) why: String,
    pub(crate) dial: Dial,
    /// The end of the backoff: the server is not chosen before this time.
    rests_until: Instant,
    /// Other servers are preferred until this time.
    doubted_until: Instant,
    /// The number of failures since the server last answered.
    pub(crate) failures: u32,
    /// Smoothed reply latency in microseconds; 0 before the first reply.
    latency_us: u64,
}

/// All known servers.
#[derive(Debug)]
pub(crate) struct Servers {
    /// How long to wait for a Welcome before dialing another server too, in milliseconds.
    hedge_ms: u64,
    /// How long to wait for a Welcome at all, in milliseconds.
    pub(crate) welcome_ms: u64,
    peers: BTreeMap<ServerId, Peer>,
    last: u32,
}

impl Servers {
    /// An empty set, for calls with a timeout of `ttl_ms`. A short timeout shortens the hedge delay, so that a
    /// hanging server leaves time to try a second one.
    pub(crate) fn new(ttl_ms: u32) -> Self {
        let hedge_ms = u64::from(ttl_ms / 3).clamp(1, CLIENT_HEDGE_MS);
        Self { hedge_ms, welcome_ms: CLIENT_HOP_MS, peers: BTreeMap::new(), last: 0 }
    }

    /// When to try another server, if the one dialed at `since` has sent no Welcome.
    pub(crate) fn hedge_at(&self, since: Instant) -> Instant {
        since.after_ms(self.hedge_ms)
    }

    /// The id of an address, assigned on first use.
    pub(crate) fn id_of(&mut self, addr: &str) -> ServerId {
        if let Some((&id, _)) = self.peers.iter().find(|(_, peer)| peer.addr == addr) {
            return id;
        }
        self.last += 1;
        let id = ServerId(self.last);
        self.peers.insert(id, Peer { addr: addr.to_owned(), ..Peer::default() });
        id
    }

    /// The server by which a listed address is reached. An open connection to that node is preferred, because the
    /// listed address may be unreachable from here, as behind a port mapping.
    pub(crate) fn way_to(&mut self, addr: &str) -> ServerId {
        let open = self.peers.iter().find(|(_, peer)| peer.listed_as.as_deref() == Some(addr));
        open.map(|(&id, _)| id).unwrap_or_else(|| self.id_of(addr))
    }

    /// Whether none of these servers is connected, and one of them has failed or is slow to welcome us.
    pub(crate) fn seem_unreachable(&self, ids: &[ServerId], now: Now) -> bool {
        let has_failed = |&id: &ServerId| self.has_failed(id) || self.is_slow(id, now);
        ids.iter().all(|&id| self.peer(id).is_none_or(|peer| peer.link != Link::Up))
            && ids.iter().any(has_failed)
    }

    /// Whether the last dial of a server has failed.
    pub(crate) fn has_failed(&self, id: ServerId) -> bool {
        self.peer(id).is_some_and(|peer| peer.dial != Dial::Well)
    }

    /// If some server's round-trip time is above the supported limit, returns a clause that says so, for error
    /// messages.
    pub(crate) fn distance(&self) -> Option<String> {
        let Peer { addr, connect_ms, .. } = self.peers.values().find(|peer| peer.is_far())?;
        Some(format!(
            "connecting to {addr} took {connect_ms} ms, and GTStore serves round trips of up to {ROUND_TRIP_MS_MAX} ms"
        ))
    }

    /// Whether the server at this address is known, and [hangs](Peer::hangs).
    pub(crate) fn hangs(&self, addr: &str) -> bool {
        self.peers.values().any(|peer| peer.addr == addr && peer.hangs())
    }

    pub(crate) fn is_manager(&self, addr: &str) -> bool {
        self.peers.values().any(|peer| peer.addr == addr && peer.kind == Some(Server::Manager))
    }

    pub(crate) fn peer(&self, id: ServerId) -> Option<&Peer> {
        self.peers.get(&id)
    }

    pub(crate) fn peer_mut(&mut self, id: ServerId) -> Option<&mut Peer> {
        self.peers.get_mut(&id)
    }

    /// The connected servers that belong to another cluster, each with its cluster id.
    pub(crate) fn strangers(&self, cluster_id: ClusterId) -> Vec<(ServerId, ClusterId)> {
        let is_stranger = |peer: &Peer| peer.link == Link::Up && !clusters_meet(peer.cluster_id, cluster_id);
        let strangers = self.peers.iter().filter(|(_, peer)| is_stranger(peer));
        strangers.map(|(&id, peer)| (id, peer.cluster_id)).collect()
    }

    /// Whether the server may be chosen: it is not in backoff after a failure.
    pub(crate) fn is_usable(&self, id: ServerId, now: Now) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.rests_until <= now.mono)
    }

    /// Whether the server is connected but has recently been slow to answer, so that others are preferred.
    pub(crate) fn is_doubted(&self, id: ServerId, now: Now) -> bool {
        self.peers.get(&id).is_some_and(|peer| peer.link == Link::Up && peer.doubted_until > now.mono)
    }

    /// Whether the server was dialed a while ago and has not welcomed us yet: another one may be
    /// quicker.
    pub(crate) fn is_slow(&self, id: ServerId, now: Now) -> bool {
        self.peers.get(&id).is_some_and(|peer| match peer.link {
            Link::Dialing { since, .. } => self.hedge_at(since) <= now.mono,
            Link::Down | Link::Up => false,
        })
    }

    /// Whether the server is neither in backoff, nor slow to welcome us or to answer.
    pub(crate) fn is_prompt(&self, id: ServerId, now: Now) -> bool {
        self.is_usable(id, now) && !self.is_slow(id, now) && !self.is_doubted(id, now)
    }

    /// Whether there are servers, and the last dial of each of them was refused.
    pub(crate) fn all_refuse(&self, ids: &[ServerId]) -> bool {
        !ids.is_empty()
            && ids.iter().all(|id| {
                let refuses = |peer: &Peer| peer.link == Link::Down && peer.dial == Dial::Refused;
                self.peers.get(id).is_some_and(refuses)
            })
    }

    /// Ends the backoff of servers that refused connections.
    pub(crate) fn dial_again(&mut self, now: Now) {
        for peer in self.peers.values_mut().filter(|peer| peer.dial == Dial::Refused) {
            peer.rests_until = peer.rests_until.min(now.mono);
        }
    }

    /// When the server may be chosen again.
    pub(crate) fn rests_until(&self, id: ServerId) -> Instant {
        self.peers.get(&id).map_or(Instant(u64::MAX), |peer| peer.rests_until)
    }

    /// Smoothed reply latency in microseconds; 0 before the first reply.
    pub(crate) fn latency_us(&self, id: ServerId) -> u64 {
        self.peers.get(&id).map_or(u64::MAX, |peer| peer.latency_us)
    }

    /// Forgets the servers that are not connected, except those for which `named` is true.
    pub(crate) fn keep_only(&mut self, named: impl Fn(ServerId) -> bool) {
        self.peers.retain(|&id, peer| peer.link != Link::Down || named(id));
    }
}

impl Peer {
    /// Records a lost connection or failed dial. The backoff doubles with each consecutive failure.
    pub(crate) fn failed(&mut self, now: Now, why: String) {
        let (first, most) = REDIAL_MS;
        let rest_ms = (first << self.failures.min(16)).min(most);
        self.link = Link::Down;
        self.listed_as = None;
        self.why = why;
        self.failures += 1;
        self.rests_until = self.rests_until.max(now.mono.after_ms(rest_ms));
    }

    /// Whether the server was dialed over `welcome_ms` ago and has sent no Welcome.
    pub(crate) fn is_overdue(&self, now: Now, welcome_ms: u64) -> bool {
        match self.link {
            Link::Dialing { since, .. } => since.after_ms(welcome_ms) <= now.mono,
            Link::Down | Link::Up => false,
        }
    }

    /// Records that the TCP connection is established.
    pub(crate) fn connected(&mut self, now: Now) {
        if let Link::Dialing { since, .. } = self.link {
            self.link = Link::Dialing { since, connected: true };
            let took_ms = now.mono.micros_since(since) / 1000;
            // A connect that took longer than `CLIENT_HOP_MS` does not measure the round trip: a packet was lost, or
            // the caller was busy with other work. Record 0 then.
            self.connect_ms = if took_ms < CLIENT_HOP_MS { took_ms } else { 0 };
        }
    }

    fn is_far(&self) -> bool {
        self.connect_ms > ROUND_TRIP_MS_MAX
    }

    /// Whether the server has accepted the TCP connection but sent no Welcome, and a long round trip does not explain
    /// that.
    pub(crate) fn hangs(&self) -> bool {
        matches!(self.link, Link::Dialing { connected: true, .. }) && !self.is_far()
    }

    /// The error text for giving up on the server's Welcome now.
    pub(crate) fn no_welcome(&self) -> String {
        if self.hangs() {
            format!("{} accepts connections but does not answer", self.addr)
        } else {
            format!("no connection to {} could be made in time", self.addr)
        }
    }

    /// The server's address and last failure, as text.
    pub(crate) fn trouble(&self) -> String {
        if self.why.contains(&self.addr) { self.why.clone() } else { format!("{}: {}", self.addr, self.why) }
    }

    /// Backs off from a server that is connected but cannot serve, for example because it is stopping.
    pub(crate) fn suspect(&mut self, now: Now, why: &str) {
        why.clone_into(&mut self.why);
        self.rests_until = self.rests_until.max(now.mono.after_ms(PEER_SUSPECT_MS));
    }

    /// Marks a connected server as slow, so that others are preferred. It is still used if there is no better
    /// one, since holding requests back would only delay them further.
    pub(crate) fn doubt(&mut self, now: Now, why: &str) {
        why.clone_into(&mut self.why);
        self.doubted_until = now.mono.after_ms(PEER_SUSPECT_MS);
    }

    /// Updates the latency with the reply to a request sent at `sent`.
    pub(crate) fn measure(&mut self, now: Now, sent: Instant) {
        let took_us = now.mono.micros_since(sent).max(1);
        self.latency_us = if self.latency_us == 0 { took_us } else { (self.latency_us * 7 + took_us) / 8 };
    }
}
