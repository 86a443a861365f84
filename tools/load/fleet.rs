//! The connection pool: assigns connections to nodes and redials broken ones.
//!
//! ```text
//! Waiting --due--> Dialing --welcomed--> Up
//!    ^                |                   |
//!    +---- failed ----+------ broken -----+
//! ```

use crate::options::Routing;
use gtstore_net::random;
use gtstore_net::sockets::Net;
use gtstore_protocol::limits::REDIAL_MS;
use gtstore_protocol::types::{ClientId, ClusterId, ConnId, Incarnation, Instant, NodeId};
use gtstore_protocol::wire::hello::{Hello, Role};
use std::io;

/// All connections.
#[derive(Debug)]
pub struct Fleet {
    links: Vec<Link>,
    targets: Vec<(NodeId, String)>,
    routing: Routing,
    /// The round-robin cursor.
    turn: usize,
}

/// One connection, across redials.
#[derive(Debug)]
struct Link {
    /// Index into `targets`.
    target: usize,
    /// The client id that this connection sends in its Hello.
    client: ClientId,
    state: State,
    /// When the connection last received a reply.
    heard: Instant,
    /// How long to wait after the next failure.
    backoff_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Waiting { until: Instant },
    Dialing(ConnId),
    Up(ConnId),
}

impl Fleet {
    /// Spreads `conns` connections over `targets`, which must not be empty.
    ///
    /// # Errors
    /// The system has no random source for the clients' ids.
    pub fn new(targets: Vec<(NodeId, String)>, conns: usize, routing: Routing) -> io::Result<Self> {
        let mut links = Vec::with_capacity(conns);
        for at in 0..conns {
            links.push(Link {
                target: at % targets.len().max(1),
                client: ClientId(random::id()?),
                state: State::Waiting { until: Instant(0) },
                heard: Instant(0),
                backoff_ms: REDIAL_MS.0,
            });
        }
        Ok(Self { links, targets, routing, turn: 0 })
    }

    /// Starts the dials that are due.
    pub fn dial_due(&mut self, net: &mut Net, now: Instant) {
        for link in &mut self.links {
            if matches!(link.state, State::Waiting { until } if until <= now) {
                let hello = Hello::new(Role::Client(link.client), ClusterId(0), Incarnation(0));
                link.state = State::Dialing(net.dial(&self.targets[link.target].1, hello));
            }
        }
    }

    /// A dialed connection is open.
    pub fn welcomed(&mut self, conn: ConnId, now: Instant) {
        if let Some(link) = self.links.iter_mut().find(|link| link.state == State::Dialing(conn)) {
            link.state = State::Up(conn);
            link.heard = now;
            link.backoff_ms = REDIAL_MS.0;
        }
    }

    /// Records that a connection received a reply.
    pub fn heard(&mut self, link: usize, now: Instant) {
        self.links[link].heard = now;
    }

    /// Whether a connection has received a reply after `since`.
    pub fn is_heard_since(&self, link: usize, since: Instant) -> bool {
        self.links[link].heard > since
    }

    /// Abandons a connection, and dials again at `until`. With forwarder routing, the next node is dialed.
    pub fn leave(&mut self, conn: ConnId, until: Instant) {
        let Some(link) = self.links.iter_mut().find(|link| link.state == State::Up(conn)) else { return };
        if self.routing == Routing::Forwarder {
            link.target = (link.target + 1) % self.targets.len().max(1);
        }
        link.state = State::Waiting { until };
    }

    /// Sends nothing more on a connection whose node is stopping. The node closes it after its last reply.
    pub fn pass_over(&mut self, conn: ConnId, now: Instant) {
        // With direct routing the same node is dialed again, and it needs time to exit.
        let pause_ms =
            if self.routing == Routing::Direct || self.targets.len() == 1 { REDIAL_MS.0 } else { 0 };
        self.leave(conn, now.after_ms(pause_ms));
    }

    /// Closes all connections. Each is dialed again at once, to the same node.
    pub fn hang_up(&mut self, net: &mut Net, now: Instant) {
        for link in &mut self.links {
            if let State::Dialing(conn) | State::Up(conn) = link.state {
                net.close(conn);
                link.state = State::Waiting { until: now };
            }
        }
    }

    /// Schedules a redial after a broken connection or failed dial. With forwarder routing, a failed dial moves on to
    /// the next node.
    pub fn closed(&mut self, conn: ConnId, now: Instant) {
        let is_it = |link: &&mut Link| matches!(link.state, State::Dialing(c) | State::Up(c) if c == conn);
        let Some(link) = self.links.iter_mut().find(is_it) else { return };
        if self.routing == Routing::Forwarder && !link.is_up() {
            link.target = (link.target + 1) % self.targets.len().max(1);
        }
        link.state = State::Waiting { until: now.after_ms(random::jittered(link.backoff_ms)) };
        link.backoff_ms = (link.backoff_ms * 2).min(REDIAL_MS.1);
    }

    /// The connection of this number, if it is open.
    pub fn conn(&self, link: usize) -> Option<ConnId> {
        match self.links[link].state {
            State::Up(conn) => Some(conn),
            State::Waiting { .. } | State::Dialing(_) => None,
        }
    }

    /// Whether any connection is open.
    pub fn is_connected(&self) -> bool {
        self.links.iter().any(Link::is_up)
    }

    /// An open connection to `node`, round-robin.
    pub fn link_to(&mut self, node: NodeId) -> Option<usize> {
        let at = self.targets.iter().position(|target| target.0 == node)?;
        self.next_where(|link| link.target == at)
    }

    /// An open connection to any node, round-robin.
    pub fn link_to_any(&mut self) -> Option<usize> {
        self.next_where(|_| true)
    }

    /// An open connection to another node than that of `link`, round-robin.
    pub fn link_apart_from(&mut self, link: usize) -> Option<usize> {
        let target = self.links[link].target;
        self.next_where(|other| other.target != target)
    }

    fn next_where(&mut self, fits: impl Fn(&Link) -> bool) -> Option<usize> {
        let count = self.links.len();
        let found = (1..=count)
            .map(|step| (self.turn + step) % count)
            .find(|&at| self.links[at].is_up() && fits(&self.links[at]))?;
        self.turn = found;
        Some(found)
    }

    /// The numbers of open and of configured connections.
    pub fn up(&self) -> (usize, usize) {
        let up = self.links.iter().filter(|link| link.is_up()).count();
        (up, self.links.len())
    }
}

impl Link {
    fn is_up(&self) -> bool {
        matches!(self.state, State::Up(_))
    }
}
