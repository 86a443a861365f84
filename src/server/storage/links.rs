//! The connections a node dials: the links to peers that it is told to keep, and the manager.

use crate::dialer::Dialer;
use ahash::AHashMap;
use gtstore_net::sockets::Net;
use gtstore_node::io::{Input, Lane};
use gtstore_protocol::limits::LINK_BYTES_MAX;
use gtstore_protocol::memory::{Budget, Pressure};
use gtstore_protocol::types::{ConnId, Instant, NodeId, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::hello::{Hello, Identity, Role, Server, Welcome};
use std::collections::BTreeMap;
use std::fmt::Display;

/// What a dialed connection is for.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Line {
    /// The manager.
    Manager,
    /// A link to a peer.
    Link(NodeId, Lane),
}

/// Every connection that this node keeps up.
#[derive(Debug)]
pub(super) struct Links {
    lines: BTreeMap<Line, Dialer>,
    conns: AHashMap<ConnId, Line>,
    /// Queued bytes above which a link is closed.
    queued_max: usize,
    /// The links that have queued a message of over a quarter of `queued_max` since they were last empty, each with the
    /// bytes of the largest. The link's queue may exceed `queued_max` by that much and stay open.
    long_frames: BTreeMap<Line, usize>,
}

impl Links {
    /// Starts with only the manager's connection, which tries these addresses in turn.
    pub(super) fn new(managers: Vec<String>, now: Instant) -> Self {
        let dialer = Dialer::new("the manager".to_owned(), managers, now);
        Self {
            lines: BTreeMap::from([(Line::Manager, dialer)]),
            conns: AHashMap::new(),
            queued_max: LINK_BYTES_MAX,
            long_frames: BTreeMap::new(),
        }
    }

    /// Lowers the cap on a link's queue while memory is scarce. It is not lowered earlier, because a healthy peer may
    /// be sent a burst of large values.
    pub(super) fn limit_queues(&mut self, budget: Budget, pressure: Pressure) {
        self.queued_max =
            if pressure >= Pressure::Scarce { budget.cap(LINK_BYTES_MAX) } else { LINK_BYTES_MAX };
    }

    /// What this connection is for, if it was dialed here.
    pub(super) fn line(&self, conn: ConnId) -> Option<Line> {
        self.conns.get(&conn).copied()
    }

    /// The manager's address and the last connection error, which is empty while connected.
    pub(super) fn manager(&self) -> (String, String) {
        let dialer = self.lines.get(&Line::Manager);
        dialer.map(|dialer| (dialer.addr().to_owned(), dialer.trouble().to_owned())).unwrap_or_default()
    }

    /// The connection to the manager, while it is up.
    pub(super) fn manager_conn(&self) -> Option<ConnId> {
        self.lines.get(&Line::Manager)?.conn()
    }

    /// When the next dial is due.
    pub(super) fn due(&self) -> Option<Instant> {
        self.lines.values().filter_map(Dialer::due).chain(self.manager_overdue_at()).min()
    }

    /// Replaces the managers' addresses.
    pub(super) fn set_managers(&mut self, addrs: Vec<String>) {
        self.lines.entry(Line::Manager).and_modify(|dialer| dialer.set_addrs(addrs));
    }

    /// Gives up on a manager that does not answer, if there is another to dial.
    pub(super) fn leave_manager(&mut self, net: &mut Net, now: Instant) -> Option<Input> {
        let conn = self.lines.get(&Line::Manager).filter(|dialer| dialer.has_choice())?.any_conn()?;
        net.close(conn);
        self.lost(conn, now, &"it does not answer")
    }

    fn manager_overdue_at(&self) -> Option<Instant> {
        self.lines.get(&Line::Manager)?.patience_ends()
    }

    /// Starts the dials that are due, with the node's current identity.
    pub(super) fn dial_due(&mut self, net: &mut Net, now: Instant, us: Identity) {
        if self.manager_overdue_at().is_some_and(|at| at <= now) {
            self.leave_manager(net, now);
        }
        for (line, dialer) in &mut self.lines {
            let hello = Hello::new(role(*line, us), us.cluster_id, us.incarnation);
            if let Some(conn) = dialer.dial_if_due(net, now, hello) {
                self.conns.insert(conn, *line);
            }
        }
    }

    /// Handles a Welcome. The link comes up if the expected server sent it.
    pub(super) fn welcomed(
        &mut self,
        net: &mut Net,
        now: Instant,
        us: Identity,
        (conn, welcome): (ConnId, Welcome),
    ) -> Option<Input> {
        let line = self.line(conn)?;
        if let Err(why) = check(line, us, &welcome) {
            net.reject(conn, &why);
            return self.lost(conn, now, &why);
        }
        self.lines.get_mut(&line)?.came_up(conn);
        Some(match line {
            Line::Manager => Input::ManagerUp,
            Line::Link(peer, lane) => Input::LinkUp { peer, lane },
        })
    }

    /// Schedules a redial of a closed connection. Returns an input for the node if the link was up.
    pub(super) fn lost(&mut self, conn: ConnId, now: Instant, why: &dyn Display) -> Option<Input> {
        let line = self.conns.remove(&conn)?;
        self.lines.get_mut(&line)?.went_down(now, why).then(|| down(line))
    }

    /// Maintains a link to a peer, and closes the one to its previous address.
    pub(super) fn connect(
        &mut self,
        net: &mut Net,
        now: Instant,
        (peer, lane): (NodeId, Lane),
        addr: &str,
        is_brief: bool,
    ) -> Option<Input> {
        let line = Line::Link(peer, lane);
        if self.lines.get(&line).is_some_and(|dialer| dialer.addr() == addr) {
            return None;
        }
        let (ended, suffix) = (self.disconnect(net, line), if lane == Lane::Bulk { " (bulk)" } else { "" });
        let mut dialer = Dialer::new(format!("node {peer}{suffix}"), vec![addr.to_owned()], now);
        dialer.is_brief = is_brief;
        self.lines.insert(line, dialer);
        ended
    }

    /// Closes a link and stops redialing.
    pub(super) fn disconnect(&mut self, net: &mut Net, line: Line) -> Option<Input> {
        let dialer = self.lines.remove(&line)?;
        self.long_frames.remove(&line);
        if let Some(conn) = dialer.any_conn() {
            self.conns.remove(&conn);
            net.close(conn);
        }
        dialer.conn().map(|_| down(line))
    }

    /// The input for the next report on a link that has a backlog.
    pub(super) fn take_load(&self, net: &mut Net) -> Option<Input> {
        std::iter::from_fn(|| net.take_load()).find_map(|(conn, load)| match self.line(conn)? {
            Line::Link(peer, lane) => Some(Input::LinkLoaded { peer, lane, load }),
            Line::Manager => None,
        })
    }

    /// Sends a message if the line is up. Closes one whose backlog is too large. [`Net::ask`] explains the rest.
    pub(super) fn send(
        &mut self,
        net: &mut Net,
        now: Instant,
        line: Line,
        (request, message): (RequestId, &impl Message),
        ties: impl Fn() -> Vec<u64>,
        may_wait: bool,
    ) -> Option<Input> {
        let conn = self.lines.get(&line)?.conn()?;
        let before = net.queued(conn);
        net.ask(conn, (request, message), ties, may_wait);
        if self.may_queue(line, before, net.queued(conn)) {
            return None;
        }
        net.close(conn);
        let queued_max = self.queued_max;
        self.lost(conn, now, &format_args!("over {queued_max} bytes wait to be sent to it"))
    }

    /// Whether a line stays open after a message has taken its queue from `before` to `queued` bytes. One large frame
    /// is allowed beside the cap, or a frame that is larger than the cap could never be sent.
    #[inline]
    fn may_queue(&mut self, line: Line, before: usize, queued: usize) -> bool {
        let (added, queued_max) = (queued.saturating_sub(before), self.queued_max);
        if before == 0 && !self.long_frames.is_empty() {
            self.long_frames.remove(&line);
        }
        if added > queued_max / 4 {
            let largest = self.long_frames.entry(line).or_default();
            *largest = added.max(*largest);
        }
        queued <= queued_max
            || self.long_frames.get(&line).is_some_and(|&largest| queued <= queued_max + largest)
    }
}

fn down(line: Line) -> Input {
    match line {
        Line::Manager => Input::ManagerDown,
        Line::Link(peer, lane) => Input::LinkDown { peer, lane },
    }
}

/// This node's id; 0 before it has first joined a cluster.
pub(super) fn own_id(us: Identity) -> NodeId {
    match us.server {
        Server::Node(node) => node,
        Server::Manager => NodeId(0),
    }
}

fn role(line: Line, us: Identity) -> Role {
    match line {
        Line::Manager => Role::Member(own_id(us)),
        Line::Link(_, Lane::Foreground) => Role::Peer(own_id(us)),
        Line::Link(_, Lane::Bulk) => Role::PeerBulk(own_id(us)),
    }
}

/// Checks that the Welcome comes from the expected server and cluster.
fn check(line: Line, us: Identity, welcome: &Welcome) -> Result<(), String> {
    let meant = match line {
        Line::Manager => Server::Manager,
        Line::Link(peer, _) => Server::Node(peer),
    };
    if welcome.server != meant {
        return Err(format!("{meant} was expected there, but it is {}", welcome.server));
    }
    match line {
        Line::Link(..) if welcome.cluster_id != us.cluster_id => {
            Err(format!("it is of cluster {}, not {}", welcome.cluster_id, us.cluster_id))
        }
        Line::Link(..) | Line::Manager => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_is_short_of_memory_sends_one_frame_that_is_larger_than_its_cap() {
        let (now, line, frame_bytes) = (Instant(0), Line::Link(NodeId(2), Lane::Foreground), 5 << 20);
        let mut links = Links::new(vec!["127.0.0.1:7400".to_owned()], now);
        links.limit_queues(Budget { bytes: 64 << 20 }, Pressure::Scarce);
        assert!(links.queued_max < frame_bytes);
        assert!(links.may_queue(line, 0, frame_bytes));
        assert!(!links.may_queue(line, frame_bytes, 2 * frame_bytes));
        assert!(links.may_queue(line, 0, 100) && !links.may_queue(line, links.queued_max, frame_bytes));
    }
}
