//! Simulated connections: dialing, handshakes, message delivery and failures.

use super::access::proof;
use super::group::dialed_end;
use super::{Conn, MANAGER, What, World};
use crate::legs::Leg;
use crate::process::{Link, LinkKey, ProcId, Running, Traffic};
use bytes::Bytes;
use gtstore_access::sync::{ToManager, ToNode};
use gtstore_access::{ManagerInput, NodeInput};
use gtstore_manager as manager;
use gtstore_manager::group;
use gtstore_node as node;
use gtstore_node::io::Lane;
use gtstore_protocol::client;
use gtstore_protocol::types::{ClientId, ConnId, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, DATA_REQUEST};
use gtstore_protocol::wire::codec::{DecodeError, Writer};
use gtstore_protocol::wire::frame::{Frame, HEADER_BYTES};
use gtstore_protocol::wire::hello::{Hello, Identity, Role, Server, Welcome};
use gtstore_protocol::wire::manager::{ManagerToNode, NodeToManager};
use gtstore_protocol::wire::peer::{FORWARD_REQUEST, PartOp, PeerReply, PeerRequest, Step};
use gtstore_protocol::wire::{Message, tells_table};

/// Extra delay of a very late duplicate.
const LATE_US: (u64, u64) = (100_000, 12_000_000);

impl World {
    pub(crate) fn latency(&mut self) -> u64 {
        let (low, high) = self.climate.latency_us;
        let slow = self.rng.chance(self.climate.slow_per_mille);
        self.rng.range(low, high) * if slow { 20 } else { 1 }
    }

    /// How long a message of this kind takes.
    fn latency_of(&mut self, kind: u8) -> u64 {
        match self.legs.zip(Leg::of_kind(kind)) {
            Some((model, leg)) => model.draw_us(leg, &mut self.rng),
            None => self.latency(),
        }
    }

    fn is_blocked(&self, from: ProcId, to: ProcId) -> bool {
        self.blocked.contains(&(from, to)) || self.is_unplugged(from) || self.is_unplugged(to)
    }

    pub(crate) fn want_link(&mut self, proc: ProcId, link: LinkKey, addr: &str) {
        self.drop_link(proc, link);
        let wanted = Link { addr: addr.to_owned(), conn: None, up: false };
        self.procs[proc.0].links.insert(link, wanted);
        let life = self.procs[proc.0].life;
        self.at(self.now_us, What::Redial { proc, life, link });
    }

    pub(super) fn drop_link(&mut self, proc: ProcId, link: LinkKey) {
        if let Some(conn) = self.procs[proc.0].links.remove(&link).and_then(|link| link.conn) {
            self.hang_up(conn);
        }
    }

    pub(super) fn conn_of(&self, proc: ProcId, link: LinkKey) -> Option<u64> {
        self.procs[proc.0].links.get(&link).filter(|link| link.up).and_then(|link| link.conn)
    }

    pub(super) fn redial(&mut self, proc: ProcId, life: u64, link: LinkKey) {
        let process = &self.procs[proc.0];
        let (Some(wanted), true) = (process.links.get(&link), process.life == life) else { return };
        if wanted.conn.is_some() {
            return;
        }
        let Some(&listener) = self.addrs.get(&wanted.addr) else { return };
        let hello = self.hello(proc, link);
        self.serial += 1;
        let id = self.serial;
        let ordered = self.climate.ordered || matches!(link, LinkKey::Manager | LinkKey::Group(_));
        let (open, is_over, last) = (true, false, [0; 2]);
        let conn = Conn { dialer: proc, listener, link, hello, open, is_over, ordered, last };
        self.conns.insert(id, conn);
        if let Some(wanted) = self.procs[proc.0].links.get_mut(&link) {
            wanted.conn = Some(id);
        }
        // If there are several managers, a node gives up on one that does not answer within a second.
        let is_given_up = link == LinkKey::Manager
            && !self.managers.flags.is_empty()
            && self.procs[listener.0].paused_until > self.now_us + 1_000_000;
        if is_given_up || self.is_blocked(proc, listener) || self.is_blocked(listener, proc) {
            let timeout_us = self.rng.range(100_000, 1_000_000);
            return self.at(self.now_us + timeout_us, What::Answered { conn: id, welcome: None });
        }
        let arrives = self.now_us + self.latency();
        self.at(arrives, What::Dialed { conn: id });
    }

    fn hello(&self, proc: ProcId, link: LinkKey) -> Hello {
        let (identity, node) = (self.identity(proc), self.node_id(proc).unwrap_or_default());
        let role = match link {
            LinkKey::Peer(_, Lane::Foreground) => Role::Peer(node),
            LinkKey::Peer(_, Lane::Bulk) => Role::PeerBulk(node),
            LinkKey::Group(_) => Role::Manager,
            LinkKey::Manager => Role::Member(node),
            LinkKey::Server(_) => Role::Client(ClientId(proc.0 as u128)),
        };
        let cluster_id = identity.map(|identity| identity.cluster_id).unwrap_or_default();
        let incarnation = identity.map(|identity| identity.incarnation).unwrap_or_default();
        let sent_us = self.procs[proc.0].now(self.now_us).mono.0;
        self.in_release_of(proc, Hello { sent_us, ..Hello::new(role, cluster_id, incarnation) })
    }

    pub(super) fn identity(&self, proc: ProcId) -> Option<Identity> {
        match &self.procs[proc.0].running {
            Running::Manager(machine) => Some(machine.identity()),
            Running::Node(machine) => Some(machine.identity()),
            Running::Client(_) | Running::Down => None,
        }
    }

    pub(super) fn dialed(&mut self, id: u64) {
        let Some(conn) = self.conns.get(&id).filter(|conn| conn.open) else { return };
        let (listener, hello, sent_us) = (conn.listener, conn.hello, conn.hello.sent_us);
        let answer = self.identity(listener).map(|identity| identity.answer(&conn.hello));
        let (dialer, link) = (conn.dialer, conn.link);
        let welcome = answer
            .and_then(Result::ok)
            .filter(|_| link != LinkKey::Manager || !self.stands_by(listener, dialer));
        if self.is_secure && link == LinkKey::Manager && welcome.is_some() {
            let member = ManagerInput::Member { conn: ConnId(id), proof: proof(dialer) };
            self.tell_manager(listener, manager::io::Input::Access(member));
        }
        if welcome.is_some() {
            self.tell_level(listener, ConnId(id), hello);
        }
        if welcome.is_some_and(|welcome| welcome.server != Server::Manager) {
            self.tell_node(listener, node::io::Input::Opened { conn: ConnId(id), sent_us });
            if let (LinkKey::Server(_), Running::Node(node)) = (link, &mut self.procs[listener.0].running) {
                node.note_restamping(ConnId(id));
            }
        }
        let arrives = self.now_us + self.latency();
        self.at(arrives, What::Answered { conn: id, welcome });
        if matches!(link, LinkKey::Group(_)) && welcome.is_some() {
            self.conns.entry(id).and_modify(|conn| conn.last[0] = arrives);
            self.tell_group_member(listener, group::io::Input::Linked { conn: ConnId(id), addr: None });
        }
    }

    pub(super) fn answered(&mut self, id: u64, welcome: Option<Welcome>) {
        let Some(conn) = self.conns.get(&id).filter(|conn| conn.open) else { return };
        let (proc, key) = (conn.dialer, conn.link);
        let fits = match (key, welcome.map(|welcome| welcome.server)) {
            (_, None) | (LinkKey::Peer(..), Some(Server::Manager)) => false,
            (LinkKey::Peer(peer, _), Some(Server::Node(node))) => peer == node,
            (LinkKey::Manager | LinkKey::Group(_) | LinkKey::Server(_), Some(_)) => true,
        };
        let (true, Some(welcome)) = (fits, welcome) else {
            return self.break_conn(id, 0);
        };
        if let Some(link) = self.procs[proc.0].links.get_mut(&key) {
            link.up = true;
        }
        match key {
            LinkKey::Peer(peer, lane) => {
                self.tell_node(proc, node::io::Input::LinkUp { peer, lane });
            }
            LinkKey::Group(other) => {
                let addr = Some(self.name_of(other).to_owned());
                self.tell_group_member(proc, group::io::Input::Linked { conn: dialed_end(id), addr });
            }
            LinkKey::Manager => {
                if self.is_secure {
                    let (conn, cluster_id, proof) = (ConnId(id), welcome.cluster_id, Some(proof(MANAGER)));
                    self.tell_node(
                        proc,
                        node::io::Input::Access(NodeInput::Linked { conn, cluster_id, proof }),
                    );
                }
                self.tell_node(proc, node::io::Input::ManagerUp);
            }
            LinkKey::Server(server) => {
                let server = client::ServerId(server);
                let (by, cluster_id) = (welcome.server, welcome.cluster_id);
                self.tell_client(proc, client::Input::Welcomed { server, by, cluster_id });
            }
        }
    }

    /// Breaks a connection. Its two ends notice at different times.
    pub(super) fn break_conn(&mut self, id: u64, notice_us: u64) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        conn.open = false;
        let later = self.rng.below(1000);
        self.at(self.now_us + notice_us, What::Closed { conn: id, at_dialer: true });
        self.at(self.now_us + notice_us + later, What::Closed { conn: id, at_dialer: false });
    }

    /// The dialer closes; only the listener is notified.
    fn hang_up(&mut self, id: u64) {
        let notice_us = self.latency();
        let Some(conn) = self.conns.get_mut(&id) else { return };
        conn.open = false;
        // The close arrives after the messages already sent.
        let told_us = conn.last[1].max(self.now_us + notice_us);
        self.at(told_us, What::Closed { conn: id, at_dialer: false });
    }

    pub(super) fn closed(&mut self, id: u64, at_dialer: bool) {
        let Some(conn) = self.conns.get_mut(&id) else { return };
        conn.is_over |= !at_dialer;
        let conn = conn.clone();
        if !at_dialer {
            let (listener, conn) = (conn.listener, ConnId(id));
            return match &mut self.procs[listener.0].running {
                Running::Manager(_) => self.tell_manager(listener, manager::io::Input::Gone { conn }),
                Running::Node(machine) => machine.forget_connection(conn),
                Running::Client(_) | Running::Down => {}
            };
        }
        let process = &mut self.procs[conn.dialer.0];
        let Some(link) = process.links.get_mut(&conn.link).filter(|link| link.conn == Some(id)) else {
            return;
        };
        let was_up = std::mem::replace(&mut link.up, false);
        link.conn = None;
        let life = process.life;
        match conn.link {
            LinkKey::Server(server) => {
                process.links.remove(&conn.link);
                let (server, why) = (client::ServerId(server), "connection lost".to_owned());
                return self.tell_client(conn.dialer, client::Input::Closed { server, why });
            }
            LinkKey::Peer(peer, lane) if was_up => {
                self.tell_node(conn.dialer, node::io::Input::LinkDown { peer, lane });
            }
            LinkKey::Group(_) => {
                self.tell_manager(conn.dialer, manager::io::Input::Gone { conn: dialed_end(id) });
            }
            LinkKey::Manager if was_up => self.tell_node(conn.dialer, node::io::Input::ManagerDown),
            LinkKey::Peer(..) | LinkKey::Manager => {}
        }
        if conn.link == LinkKey::Manager {
            self.turn_to_next_manager(conn.dialer);
        }
        let backoff_us = self.rng.range(50_000, 300_000);
        let (proc, link) = (conn.dialer, conn.link);
        self.at(self.now_us + backoff_us, What::Redial { proc, life, link });
    }

    /// Sends a message through the real codec, subject to network faults.
    pub(super) fn send(&mut self, id: u64, to_dialer: bool, request: RequestId, message: &impl Message) {
        let Some(conn) = self.conns.get(&id).filter(|conn| conn.open) else { return };
        let (from, to) = if to_dialer { (conn.listener, conn.dialer) } else { (conn.dialer, conn.listener) };
        let (ordered, reliable) = (conn.ordered, matches!(conn.link, LinkKey::Manager | LinkKey::Group(_)));
        let distance_us = if matches!(conn.link, LinkKey::Peer(..)) { self.between_nodes_us } else { 0 };
        if conn.hello.role.is_between_servers() && !self.passes_level(from, to, message.kind()) {
            return self.break_conn(id, 0);
        }
        if self.journal.is_some() {
            let (from, to) = (self.name_of(from).to_owned(), self.name_of(to).to_owned());
            self.note(|| format!("{from} -> {to} {:x} {message:?}", request.0));
        }
        if self.is_blocked(from, to) {
            self.note(|| "    is blocked".to_owned());
            let timeout_us = self.rng.range(300_000, 3_000_000);
            return self.at(self.now_us + timeout_us, What::Broken { conn: id });
        }
        if !reliable && self.rng.chance(self.climate.loss_per_mille) {
            self.note(|| "    is lost".to_owned());
            return;
        }
        let mut writer = Writer::default();
        message.encode(&mut writer);
        let (kind, body) = (message.kind(), writer.into_bytes());
        let bytes = (HEADER_BYTES + body.len()) as u64;
        let table_bytes = if tells_table(kind) { bytes } else { 0 };
        self.procs[from.0].sent.add(Traffic { messages: 1, bytes, table_bytes });
        // Client requests, forwards and whole transactions are never duplicated, because a real retry carries a new
        // attempt number. All other messages must tolerate duplicates.
        let is_request = matches!(message.kind(), DATA_REQUEST | FORWARD_REQUEST);
        let doubled = !reliable && !is_request && self.rng.chance(self.climate.double_per_mille);
        let copies = if doubled && !writes_whole(kind, &body) { 2 } else { 1 };
        for copy in 0..copies {
            let mut arrives = self.now_us + self.latency_of(kind) + distance_us;
            if !ordered && copy > 0 && self.rng.once_in(4) {
                // Deliver the duplicate long after its request has finished.
                arrives += self.rng.range(LATE_US.0, LATE_US.1);
            }
            if ordered && let Some(conn) = self.conns.get_mut(&id) {
                let last = &mut conn.last[usize::from(!to_dialer)];
                arrives = arrives.max(*last);
                *last = arrives;
            }
            self.note(|| format!("    arrives at {arrives}"));
            self.at(arrives, What::Message { conn: id, to_dialer, kind, request, body: body.clone() });
        }
    }

    pub(super) fn message(&mut self, id: u64, to_dialer: bool, kind: u8, request: RequestId, body: Bytes) {
        let may_arrive = |conn: &&Conn| conn.open || !to_dialer && !conn.is_over;
        let Some(conn) = self.conns.get(&id).filter(may_arrive) else { return };
        let (link, hello, dialer, listener) = (conn.link, conn.hello, conn.dialer, conn.listener);
        if self.is_unplugged(if to_dialer { dialer } else { listener }) {
            return self.break_conn(id, 0);
        }
        let decoded = if to_dialer {
            self.deliver_reply(dialer, ConnId(id), link, kind, request, body)
        } else {
            self.deliver_request(listener, ConnId(id), hello.role, kind, request, body)
        };
        if let Err(error) = decoded {
            self.fatal.push(format!("a message of kind {kind:#04x} was not understood: {error}"));
        }
    }

    fn deliver_reply(
        &mut self,
        proc: ProcId,
        conn: ConnId,
        link: LinkKey,
        kind: u8,
        request: RequestId,
        body: Bytes,
    ) -> Result<(), DecodeError> {
        match link {
            LinkKey::Peer(from, _) => {
                let message = PeerReply::decode(kind, body)?;
                self.tell_node(proc, node::io::Input::PeerReply { from, request, message });
            }
            LinkKey::Group(_) => self.deliver_to_group_member(proc, dialed_end(conn.0), kind, body)?,
            LinkKey::Manager if ToNode::rows_of(kind) > 0 => {
                let message = ToNode::decode(kind, body)?;
                self.tell_node(proc, node::io::Input::Access(NodeInput::Manager { conn, message }));
            }
            LinkKey::Manager => {
                let message = ManagerToNode::decode(kind, body)?;
                self.tell_node(proc, node::io::Input::Manager(message));
            }
            LinkKey::Server(server) => {
                let (server, message) = (client::ServerId(server), ClientReply::decode(kind, body)?);
                self.tell_client(proc, client::Input::Reply { server, request, message });
            }
        }
        Ok(())
    }

    fn deliver_request(
        &mut self,
        proc: ProcId,
        conn: ConnId,
        role: Role,
        kind: u8,
        request: RequestId,
        body: Bytes,
    ) -> Result<(), DecodeError> {
        let to_manager = matches!(self.procs[proc.0].running, Running::Manager(_));
        match role {
            Role::Client(_) if kind == DATA_REQUEST && !to_manager => {
                self.tell_node(proc, node::io::Input::Requests(vec![(conn, Frame { kind, request, body })]));
            }
            Role::Client(_) => {
                let message = ClientRequest::decode(kind, body)?;
                if to_manager {
                    self.tell_manager(proc, manager::io::Input::Client { conn, request, message });
                } else {
                    self.tell_node(proc, node::io::Input::Client { conn, request, message });
                }
            }
            Role::Peer(from) | Role::PeerBulk(from) => {
                let message = PeerRequest::decode(kind, body)?;
                self.tell_node(proc, node::io::Input::Peer { conn, from, request, message });
            }
            Role::Manager => self.deliver_to_group_member(proc, conn, kind, body)?,
            Role::Applicant => return Err(DecodeError::Invalid("role")),
            Role::Member(_) if ToManager::rows_of(kind) > 0 => {
                let message = ToManager::decode(kind, body)?;
                self.tell_manager(proc, manager::io::Input::Access(ManagerInput::Node { conn, message }));
            }
            Role::Member(_) => {
                let message = NodeToManager::decode(kind, body)?;
                self.tell_manager(proc, manager::io::Input::Node { conn, message });
            }
        }
        Ok(())
    }
}

/// Whether a message carries a whole transaction that writes, to be run in a single round.
fn writes_whole(kind: u8, body: &Bytes) -> bool {
    let Ok(PeerRequest::Steps(steps) | PeerRequest::TimedSteps { steps, .. }) =
        PeerRequest::decode(kind, body.clone())
    else {
        return false;
    };
    steps.iter().any(|it| matches!(&it.step, Step::Whole { plan, .. } if plan.ops().any(PartOp::writes)))
}
