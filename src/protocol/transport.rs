//! What the sockets of a process report to the machines behind them. `Net` raises these events, and so does the
//! simulator.

use crate::http::{Fault, Request};
use crate::types::ConnId;
use crate::wire::frame::Frame;
use crate::wire::hello::{Hello, Login, Welcome};
use bytes::BytesMut;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// An event on the sockets.
#[derive(Debug)]
pub enum NetEvent {
    /// An accepted connection has completed its handshake. Its requests follow.
    Opened { conn: ConnId, hello: Hello },
    /// A dial has connected, perhaps only into the peer's accept queue. The handshake is still to come.
    Connected { conn: ConnId },
    /// A dialed connection has completed its handshake. Requests may be sent.
    Welcomed { conn: ConnId, welcome: Welcome },
    /// A complete frame arrived.
    Frame {
        conn: ConnId,
        /// The frame, checksums verified.
        frame: Frame,
    },
    /// A complete or invalid HTTP request arrived. The connection is not read again until
    /// `Net::respond` is called.
    Asked {
        conn: ConnId,
        /// The request, or why it was rejected.
        request: Result<Request, Fault>,
    },
    /// An HTTP connection has sent the events that it was given.
    Drained { conn: ConnId },
    /// Something happened on a Redis client's connection.
    Redis { conn: ConnId, event: RedisEvent },
    /// A connection asks to be let in, or was kept out. Only a server with TLS raises it.
    Door(DoorEvent),
    /// An opened or dialed connection has closed, or a dial has failed. This is its last event.
    Closed {
        conn: ConnId,
        /// The reason, for display.
        why: String,
    },
    /// Another thread woke the loop, or a watched source is readable.
    Woken,
}

/// An event about a connection that has not logged in. If one breaks while it waits, [`NetEvent::Closed`] follows.
#[derive(Debug)]
pub enum DoorEvent {
    /// A Hello waits for `Net::admit` or `Net::turn_away`.
    Hello {
        conn: ConnId,
        /// The peer's Hello. Nothing has checked that the peer may have its role.
        hello: Hello,
        /// The password or token that came with it.
        login: Option<Login>,
    },
    /// In a closed cluster, the head of an HTTP request has arrived without its body. It waits for
    /// `Net::admit`, or for `Net::respond`, which ends the connection.
    Head {
        conn: ConnId,
        /// The request, with an empty body.
        request: Request,
    },
    /// A TLS handshake has failed over the peer's certificate, or a connection has been ended over it.
    Untrusted {
        peer: SocketAddr,
        /// What is wrong with the certificate.
        why: String,
    },
}

/// An event on a Redis client's connection. If it breaks, its last event is [`NetEvent::Closed`].
#[derive(Debug)]
pub enum RedisEvent {
    /// It was accepted, and any TLS handshake is complete.
    Accepted {
        peer: SocketAddr,
        /// The address that the client has reached.
        local: SocketAddr,
    },
    Bytes(BytesMut),
    /// The client sends no more, but may still read.
    Ended,
    /// The client has caught up with a backlog of replies.
    Drained,
}

/// What a Redis client has not been sent yet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Unsent {
    pub bytes: usize,
    /// It is so much that no more of its requests may start before [`RedisEvent::Drained`].
    pub is_backed_up: bool,
}

/// What to do with a Redis client's further bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flow {
    /// Pass them on.
    Reads,
    /// Leave them in the socket.
    Waits,
    /// Discard them, and close the connection once its replies are sent. It raises no more events.
    Ends,
}

impl NetEvent {
    /// How many events it stands for in metrics.
    #[must_use]
    pub fn weight(&self) -> usize {
        if let NetEvent::Frame { frame, .. } = self { frame.messages().len() } else { 1 }
    }

    /// The connection it is about, if any.
    #[must_use]
    pub fn conn(&self) -> Option<ConnId> {
        match self {
            NetEvent::Opened { conn, .. }
            | NetEvent::Connected { conn }
            | NetEvent::Welcomed { conn, .. }
            | NetEvent::Frame { conn, .. }
            | NetEvent::Asked { conn, .. }
            | NetEvent::Drained { conn }
            | NetEvent::Redis { conn, .. }
            | NetEvent::Door(DoorEvent::Hello { conn, .. } | DoorEvent::Head { conn, .. })
            | NetEvent::Closed { conn, .. } => Some(*conn),
            NetEvent::Door(DoorEvent::Untrusted { .. }) | NetEvent::Woken => None,
        }
    }
}

/// The host of an address. One that has IPv6 may use a whole /64.
#[must_use]
pub fn host(peer: SocketAddr) -> IpAddr {
    match peer.ip().to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64)).into(),
        ip @ IpAddr::V4(_) => ip,
    }
}
