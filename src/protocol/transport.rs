//! The events that a process's sockets report to its state machines. `Net` raises these events, and so does the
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
    /// An HTTP connection that streams events has sent all that were queued.
    Drained { conn: ConnId },
    /// Something happened on a Redis client's connection.
    Redis { conn: ConnId, event: RedisEvent },
    /// A connection waits for authentication, or was refused. Only a server with TLS raises this event.
    Authenticator(AuthEvent),
    /// An opened or dialed connection has closed, or a dial has failed. This is its last event.
    Closed {
        conn: ConnId,
        /// The reason, for display.
        why: String,
    },
    /// Another thread woke the event loop, or a registered source other than a connection is readable.
    Woken,
}

/// An event about a connection that has not logged in. If the connection breaks while it waits, [`NetEvent::Closed`]
/// follows.
#[derive(Debug)]
pub enum AuthEvent {
    /// A Hello waits for `Net::admit` or `Net::turn_away`.
    Hello {
        conn: ConnId,
        /// The peer's Hello. Nothing has checked that the peer may have its role.
        hello: Hello,
        /// The password or token that came with the Hello.
        login: Option<Login>,
    },
    /// In a secure cluster, the head of an HTTP request has arrived without its body. The connection waits for
    /// `Net::admit`, or for `Net::respond`, which closes it.
    Head {
        conn: ConnId,
        /// The request, with an empty body.
        request: Request,
    },
    /// A TLS handshake has failed, or a connection has been closed, because of the peer's certificate.
    Untrusted {
        peer: SocketAddr,
        /// What is wrong with the certificate.
        why: String,
    },
}

/// An event on a Redis client's connection. If the connection breaks, its last event is [`NetEvent::Closed`].
#[derive(Debug)]
pub enum RedisEvent {
    /// The connection was accepted, and any TLS handshake is complete.
    Accepted {
        peer: SocketAddr,
        /// The local address that the client has connected to.
        local: SocketAddr,
    },
    Bytes(BytesMut),
    /// The client has closed its sending side, but may still read.
    Ended,
    /// The client has caught up with a backlog of replies.
    Drained,
}

/// The replies that are queued for a Redis client.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Unsent {
    pub bytes: usize,
    /// True if so much is queued that no more of the client's requests may start before [`RedisEvent::Drained`].
    pub is_backed_up: bool,
}

/// The state of a link to a peer that has a backlog in either direction.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Load {
    /// Requests wait for the link, or parts of them are not acknowledged.
    pub is_sending: bool,
    /// A reply has arrived in part.
    pub is_receiving: bool,
    /// The peer has sent or acknowledged bytes since the last report.
    pub has_moved: bool,
    /// A large request is on its way, and will not arrive soon at the present rate.
    pub is_far_from_end: bool,
}

/// What has become of the replies that were given to a Redis client's connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Delivery {
    /// The client's machine has acknowledged all but this many bytes.
    Unacknowledged(usize),
    /// The client had closed its socket when a reply arrived.
    Refused,
    /// The connection is closed or reset, and the kernel no longer says what has arrived.
    Unknown,
}

/// The connections on which a request from before a node's outage could still arrive, and would pass for a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Unheard {
    /// Those of HTTP that wait for a request or its rest. One whose request is in its socket stays, because the
    /// server knows how long it has stood still.
    IdleHttp,
    /// Those of HTTP whose request the ports have not got, and those of Redis that the ports have not been told of.
    All,
}

/// What to do with a Redis client's further bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flow {
    /// Read the bytes and report them.
    Reads,
    /// Stop reading, and leave the bytes in the socket.
    Waits,
    /// Discard the bytes, and close the connection once its replies are sent. The connection raises no more events.
    Ends,
}

impl NetEvent {
    /// How many events this one counts as in metrics. A frame that packs several messages counts once for each.
    #[must_use]
    pub fn weight(&self) -> usize {
        if let NetEvent::Frame { frame, .. } = self { frame.messages().len() } else { 1 }
    }

    /// The connection that the event is about, if any.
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
            | NetEvent::Authenticator(AuthEvent::Hello { conn, .. } | AuthEvent::Head { conn, .. })
            | NetEvent::Closed { conn, .. } => Some(*conn),
            NetEvent::Authenticator(AuthEvent::Untrusted { .. }) | NetEvent::Woken => None,
        }
    }
}

/// The host of an address, for per-host limits. An IPv6 address is reduced to its /64, since one host may use all of
/// that.
#[must_use]
pub fn host(peer: SocketAddr) -> IpAddr {
    match peer.ip().to_canonical() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << 64)).into(),
        ip @ IpAddr::V4(_) => ip,
    }
}
