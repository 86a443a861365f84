//! The state of one Redis connection. It does no I/O: `redis` drives it, and has the state diagram.

use gtstore_protocol::transport::Flow;
use std::net::SocketAddr;

/// The state of a Redis client's connection.
#[derive(Debug)]
pub(super) struct Redis {
    /// The local address to which the client has connected.
    pub(super) local: SocketAddr,
    pub(super) flow: Flow,
    /// The client has closed its side, and may still be reading.
    pub(super) has_ended: bool,
    /// The caller awaits [`RedisEvent::Drained`](super::RedisEvent::Drained).
    pub(super) is_backed_up: bool,
    /// The last byte of the queued replies, if it is to follow them in a TCP segment of its own.
    pub(super) last_byte: Option<u8>,
}

impl Redis {
    pub(super) fn may_read(&self) -> bool {
        self.flow != Flow::Waits && !self.has_ended
    }
}
