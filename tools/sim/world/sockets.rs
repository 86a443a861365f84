//! The connections of a scenario's clients to the [ports](super::ports) of nodes.
//!
//! These connections lose nothing, and have no latency except in an [outage](super::outages). They end with their
//! node's process, or when a side closes them.

use super::World;
use crate::process::ProcId;
use crate::resp;
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::http::{self, Part, Response};
use gtstore_protocol::transport::{AuthEvent, Delivery, NetEvent, RedisEvent};
use gtstore_protocol::types::{ClientId, ClusterId, ConnId, Incarnation, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Hello, Login, Role};
use gtstore_protocol::wire::watch::WatchReply;
use gtstore_values::reply::Reply;
use std::net::SocketAddr;

/// The id of the first connection. It is above the ids of the simulated network's connections.
const FIRST_CONN: u64 = 1 << 40;
/// The address of every node's ports.
pub(super) const BOUND: SocketAddr =
    SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 100)), 100);

/// What a node has sent to a client.
#[derive(Clone, Debug)]
pub(crate) enum Received {
    /// The Hello of a native client was accepted.
    Welcome,
    /// The Hello of a native client was refused, and its connection is closed.
    TurnedAway,
    Native(Box<ClientReply>),
    Watch(RequestId, WatchReply),
    Http(Response),
    Redis(Reply),
}

/// All connections that were ever opened, in the order of their ids.
#[derive(Default)]
pub(super) struct Sockets(Vec<Socket>);

pub(super) struct Socket {
    proc: ProcId,
    /// The incarnation of the process that has accepted the connection.
    life: u64,
    /// The lapses that the node's ports had acted on before the connection was opened.
    lapses: Option<u64>,
    /// Whether this is an HTTP connection whose request has not arrived yet.
    is_idle_http: bool,
    pub(super) is_closed: bool,
    /// The Hello of a native client, until it is accepted.
    pub(super) hello: Option<Hello>,
    /// Whether the node is told that this Redis client is far behind with reading.
    pub(super) is_backed_up: bool,
    /// While a Redis client's replies are delayed: those that are on their way, and their bytes.
    pub(super) delayed: Option<(Vec<Reply>, usize)>,
    received: Vec<Received>,
}

impl Sockets {
    pub(super) fn get(&self, conn: ConnId) -> Option<&Socket> {
        self.0.get(conn.0.checked_sub(FIRST_CONN)? as usize)
    }

    /// The connection, unless either side has closed it.
    pub(super) fn open_mut(&mut self, conn: ConnId) -> Option<&mut Socket> {
        self.get_mut(conn).filter(|socket| !socket.is_closed)
    }

    pub(super) fn receive(&mut self, conn: ConnId, received: Received) {
        if let Some(socket) = self.open_mut(conn) {
            socket.received.push(received);
        }
    }

    /// Takes a reply of this many bytes for a Redis client.
    pub(super) fn reply(&mut self, conn: ConnId, reply: Reply, bytes: usize) {
        match self.open_mut(conn).and_then(|socket| socket.delayed.as_mut()) {
            Some((replies, all_bytes)) => {
                replies.push(reply);
                *all_bytes += bytes;
            }
            None => self.receive(conn, Received::Redis(reply)),
        }
    }

    /// What a kernel would say of a Redis client's replies. One that has replies delayed closes in an orderly way.
    pub(super) fn delivery(&self, conn: ConnId) -> Delivery {
        let Some(socket) = self.get(conn) else { return Delivery::Unknown };
        match socket.delayed.as_ref().map_or(0, |delayed| delayed.1) {
            bytes if !socket.is_closed => Delivery::Unacknowledged(bytes),
            0 => Delivery::Unknown,
            _ => Delivery::Refused,
        }
    }

    /// What TLS would know about an open connection. No client shows a certificate.
    pub(super) fn proof(&self, conn: ConnId) -> Option<Proof> {
        let is_open = self.get(conn).is_some_and(|socket| !socket.is_closed);
        is_open.then(|| Proof { peer: peer_of(conn), is_encrypted: true, certificate: None })
    }

    /// Closes a node's HTTP connections that wait for their requests.
    pub(super) fn close_idle_http(&mut self, proc: ProcId) {
        self.0.iter_mut().filter(|it| it.proc == proc && it.is_idle_http).for_each(|it| it.is_closed = true);
    }

    fn get_mut(&mut self, conn: ConnId) -> Option<&mut Socket> {
        self.0.get_mut(conn.0.checked_sub(FIRST_CONN)? as usize)
    }
}

/// The address of a connection's client. All clients come from only three IP addresses, so that the authenticator's
/// per-host handling of password checks is tested with several connections from one host.
pub(crate) fn peer_of(conn: ConnId) -> SocketAddr {
    ([192, 0, 2, (conn.0 % 3) as u8], conn.0 as u16).into()
}

impl World {
    /// Opens a connection of which the node hears nothing before its first request, as it is for HTTP.
    pub(crate) fn connect(&mut self, proc: ProcId) -> ConnId {
        let (life, lapses) = (self.procs[proc.0].life, self.lapses_of_ports(proc));
        let socket = Socket {
            proc,
            life,
            lapses,
            is_idle_http: false,
            is_closed: false,
            hello: None,
            is_backed_up: false,
            delayed: None,
            received: Vec::new(),
        };
        self.sockets.0.push(socket);
        ConnId(FIRST_CONN + self.sockets.0.len() as u64 - 1)
    }

    /// Opens an HTTP connection, which its node closes if it is out of touch before the request comes.
    pub(crate) fn connect_http(&mut self, proc: ProcId) -> ConnId {
        let conn = self.connect(proc);
        self.use_ports(proc);
        self.after(proc);
        self.sockets.get_mut(conn).into_iter().for_each(|socket| socket.is_idle_http = true);
        conn
    }

    /// Sends an HTTP request. `headers` are whole lines.
    pub(crate) fn send_http(&mut self, conn: ConnId, method_and_target: &str, headers: &str, body: &str) {
        let head =
            format!("{method_and_target} HTTP/1.1\r\nHost: {}\r\nContent-Length: {}", BOUND.ip(), body.len());
        let mut decoder = http::Decoder::default();
        decoder.extend(format!("{head}\r\n{headers}\r\n{body}").as_bytes());
        let Ok(Some(Part::Request(request))) = decoder.next_part() else {
            return self.fatal.push(format!("the request {head:?} is malformed"));
        };
        self.sockets.get_mut(conn).into_iter().for_each(|socket| socket.is_idle_http = false);
        self.raise(conn, NetEvent::Asked { conn, request: Ok(request) });
    }

    pub(crate) fn connect_redis(&mut self, proc: ProcId) -> ConnId {
        let conn = self.connect(proc);
        let event = RedisEvent::Accepted { peer: peer_of(conn), local: BOUND };
        self.raise(conn, NetEvent::Redis { conn, event });
        conn
    }

    /// Opens a native client's connection. With TLS, its requests must wait for [`Received::Welcome`].
    pub(crate) fn connect_native(&mut self, proc: ProcId, login: Option<Login>) -> ConnId {
        let (conn, sent_us) = (self.connect(proc), self.procs[proc.0].now(self.now_us).mono.0);
        let role = Role::Client(ClientId(conn.0.into()));
        let hello = Hello { sent_us, ..Hello::new(role, ClusterId(0), Incarnation(0)) };
        if let Some(socket) = self.sockets.get_mut(conn) {
            socket.hello = Some(hello);
        }
        match self.port_options.has_tls {
            true => self.raise(conn, NetEvent::Authenticator(AuthEvent::Hello { conn, hello, login })),
            false => self.admit(conn),
        }
        conn
    }

    /// Gives an event of an open connection to its node, which handles it in its next turn.
    pub(crate) fn raise(&mut self, conn: ConnId, event: NetEvent) {
        let Some(proc) = self.node_of(conn).filter(|_| self.is_connected(conn)) else { return };
        if let Some(event) = self.hold_in_network(proc, conn, event) {
            self.deliver_to_ports(proc, event);
        }
    }

    pub(super) fn deliver_to_ports(&mut self, proc: ProcId, event: NetEvent) {
        if let Some(ports) = self.use_ports(proc) {
            ports.events.push(event);
        }
        self.after(proc);
    }

    pub(crate) fn send_native(&mut self, conn: ConnId, request: RequestId, message: &impl Message) {
        let mut writer = Writer::default();
        message.encode(&mut writer);
        let frame = Frame { kind: message.kind(), request, body: writer.into_bytes() };
        self.raise(conn, NetEvent::Frame { conn, frame });
    }

    /// Sends bytes of RESP, which may end inside a command.
    pub(crate) fn send_resp(&mut self, conn: ConnId, bytes: &[u8]) {
        self.raise(conn, NetEvent::Redis { conn, event: RedisEvent::Bytes(bytes.into()) });
    }

    /// Sends Redis commands. Semicolons separate the commands, and spaces their words.
    pub(crate) fn send_redis(&mut self, conn: ConnId, commands: &str) {
        let encoded: String = commands.split(';').map(|command| resp::encode(command.split(' '))).collect();
        self.send_resp(conn, encoded.as_bytes());
    }

    /// Makes a Redis client seem far behind with reading its replies, or lets it catch up.
    pub(crate) fn set_backed_up(&mut self, conn: ConnId, is_backed_up: bool) {
        let Some(socket) = self.sockets.open_mut(conn) else { return };
        if std::mem::replace(&mut socket.is_backed_up, is_backed_up) && !is_backed_up {
            self.raise(conn, NetEvent::Redis { conn, event: RedisEvent::Drained });
        }
    }

    /// Keeps a Redis client's further replies in the network, or delivers those that are there. They are lost if the
    /// connection has ended meanwhile.
    pub(crate) fn delay_replies(&mut self, conn: ConnId, delays: bool) {
        let is_connected = self.is_connected(conn);
        let Some(socket) = self.sockets.get_mut(conn).filter(|_| is_connected) else { return };
        match delays {
            true => drop(socket.delayed.get_or_insert_default()),
            false => socket
                .received
                .extend(socket.delayed.take().into_iter().flat_map(|it| it.0).map(Received::Redis)),
        }
    }

    /// Closes a client's side of a Redis connection. Replies may still arrive.
    pub(crate) fn end_input(&mut self, conn: ConnId) {
        self.raise(conn, NetEvent::Redis { conn, event: RedisEvent::Ended });
    }

    /// Closes a connection. The node still handles what was sent before.
    pub(crate) fn disconnect(&mut self, conn: ConnId) {
        self.raise(conn, NetEvent::Closed { conn, why: String::new() });
        if let Some(socket) = self.sockets.get_mut(conn) {
            socket.is_closed = true;
        }
    }

    /// Takes what has arrived on a connection.
    pub(crate) fn take_received(&mut self, conn: ConnId) -> Vec<Received> {
        self.sockets.get_mut(conn).map(|socket| std::mem::take(&mut socket.received)).unwrap_or_default()
    }

    /// The replies on a Redis client's connection that have not been taken.
    pub(crate) fn replies(&self, conn: ConnId) -> impl Iterator<Item = &Reply> {
        let received = self.sockets.get(conn).into_iter().flat_map(|socket| &socket.received);
        received.filter_map(|it| if let Received::Redis(reply) = it { Some(reply) } else { None })
    }

    /// Takes the replies on a Redis client's connection.
    pub(crate) fn take_replies(&mut self, conn: ConnId) -> Vec<Reply> {
        let received = self.take_received(conn).into_iter();
        received.filter_map(|it| if let Received::Redis(reply) = it { Some(reply) } else { None }).collect()
    }

    /// The node that has accepted a connection, unless its process has ended since.
    pub(crate) fn node_of(&self, conn: ConnId) -> Option<ProcId> {
        let &Socket { proc, life, .. } = self.sockets.get(conn)?;
        (self.procs[proc.0].life == life && self.procs[proc.0].is_up()).then_some(proc)
    }

    pub(crate) fn is_connected(&self, conn: ConnId) -> bool {
        self.node_of(conn).is_some() && self.sockets.get(conn).is_some_and(|socket| !socket.is_closed)
    }

    /// Whether the node of a connection has had a lapse since it was opened, and so may close it.
    pub(crate) fn has_lapsed(&self, conn: ConnId) -> bool {
        let now = self.node_of(conn).and_then(|proc| self.lapses_of(proc));
        self.sockets.get(conn).is_some_and(|socket| now.is_some() && socket.lapses != now)
    }

    /// Accepts the Hello of a native client. Other connections have none.
    pub(super) fn admit(&mut self, conn: ConnId) {
        if let Some(hello) = self.sockets.open_mut(conn).and_then(|socket| socket.hello.take()) {
            self.sockets.receive(conn, Received::Welcome);
            self.raise(conn, NetEvent::Opened { conn, hello });
        }
    }
}
