//! Socket options and address resolution.

use mio::net::TcpStream;
use socket2::{SockRef, TcpKeepalive};
use std::collections::VecDeque;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

/// `TCP_USER_TIMEOUT` of dialed connections: how long request bytes may stay unacknowledged.
const UNTAKEN_QUESTION_MAX: Duration = Duration::from_secs(10);
/// `TCP_USER_TIMEOUT` of accepted connections. It also runs while a live reader's window is full, so it exceeds the
/// minute per MiB after which we close a slow reader ourselves.
const UNTAKEN_ANSWER_MAX: Duration = Duration::from_secs(75);
/// Idle time before the first TCP keepalive probe.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(10);
/// Interval between keepalive probes.
const KEEPALIVE_EVERY: Duration = Duration::from_secs(5);

/// Sets `TCP_NODELAY` and the timeouts that detect a vanished peer. Failures are harmless and only logged.
pub(super) fn tune(socket: &TcpStream, is_dialed: bool) {
    let untaken_max = if is_dialed { UNTAKEN_QUESTION_MAX } else { UNTAKEN_ANSWER_MAX };
    let socket = SockRef::from(socket);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_AFTER).with_interval(KEEPALIVE_EVERY);
    let outcome = socket.set_tcp_nodelay(true).and_then(|()| socket.set_tcp_keepalive(&keepalive));
    #[cfg(any(target_os = "linux", target_os = "android"))]
    let outcome = outcome.and_then(|()| socket.set_tcp_user_timeout(Some(untaken_max)));
    if let Err(error) = outcome {
        log::debug!("a socket option could not be set: {error}");
    }
}

/// Resolves `HOST:PORT`. This **blocks**, so never call it on the event loop.
pub(super) fn resolve(addr: &str) -> io::Result<VecDeque<SocketAddr>> {
    let found: VecDeque<SocketAddr> = addr.to_socket_addrs()?.collect();
    if found.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
    }
    Ok(found)
}
