//! Socket options and address resolution.

use crate::platform::Platform;
use gtstore_protocol::wire::hello::Role;
use mio::net::TcpStream;
use socket2::{SockRef, TcpKeepalive};
use std::collections::VecDeque;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::time::Duration;

/// `TCP_USER_TIMEOUT` of a node's connections to its peers and the manager: how long sent bytes may stay
/// unacknowledged. After this time the peer counts as down anyway. Reconnecting avoids TCP's long retransmission
/// backoff, and gets through a firewall that has dropped its state for the old connection.
const UNTAKEN_LINK_MAX: Duration = Duration::from_secs(3);
/// `TCP_USER_TIMEOUT` of a client's connections. Longer, because a busy node leaves requests in their sockets.
const UNTAKEN_QUESTION_MAX: Duration = Duration::from_secs(10);
/// `TCP_USER_TIMEOUT` of accepted connections. It also runs while a live reader's window is full, so it exceeds the
/// minute per MiB after which we close a slow reader ourselves.
const UNTAKEN_ANSWER_MAX: Duration = Duration::from_secs(75);
/// `TCP_NOTSENT_LOWAT` of accepted connections and of links to peers. Without it the kernel may take megabytes for a
/// client that does not read: the loop spends its time copying them, and none of our caps counts them. On a peer's
/// link, small messages would wait behind them, and the node could not tell that the link has a backlog.
const UNSENT_BYTES_MAX: u32 = 128 << 10;
/// Idle time before the first TCP keepalive probe.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(10);
/// Interval between keepalive probes.
const KEEPALIVE_EVERY: Duration = Duration::from_secs(5);

/// Sets `TCP_NODELAY`, the timeouts that detect a vanished peer, and the cap on unsent replies. Failures are harmless
/// and only logged. `dialer` is our role if we have dialed.
pub(super) fn tune(socket: &TcpStream, dialer: Option<Role>) {
    let untaken_max = match dialer {
        Some(Role::Peer(_) | Role::PeerBulk(_) | Role::Member(_) | Role::Manager) => UNTAKEN_LINK_MAX,
        Some(Role::Client(_) | Role::Applicant) => UNTAKEN_QUESTION_MAX,
        None => UNTAKEN_ANSWER_MAX,
    };
    let socket = SockRef::from(socket);
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_AFTER).with_interval(KEEPALIVE_EVERY);
    let outcome = socket.set_tcp_nodelay(true).and_then(|()| socket.set_tcp_keepalive(&keepalive));
    let unsent_bytes_max =
        matches!(dialer, None | Some(Role::Peer(_) | Role::PeerBulk(_))).then_some(UNSENT_BYTES_MAX);
    let outcome =
        outcome.and_then(|()| Platform::current().limit_sending(&socket, untaken_max, unsent_bytes_max));
    if let Err(error) = outcome {
        log::debug!("a socket option could not be set: {error}");
    }
}

/// Resolves `HOST:PORT`. This **blocks**, so never call it on the event loop.
pub fn resolve(addr: &str) -> io::Result<VecDeque<SocketAddr>> {
    let found: VecDeque<SocketAddr> = match addr.to_socket_addrs() {
        Ok(found) => found.collect(),
        Err(error) => [under_localhost(addr).ok_or(error)?].into(),
    };
    if found.is_empty() {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"));
    }
    Ok(found)
}

/// Names that end in `.localhost` mean loopback (RFC 6761), which not every resolver knows. The resolver is asked
/// first, because in a container such a name may be another container's alias.
fn under_localhost(addr: &str) -> Option<SocketAddr> {
    let (host, port) = addr.rsplit_once(':')?;
    let (_, domain) = host.trim_end_matches('.').rsplit_once('.')?;
    domain.eq_ignore_ascii_case("localhost").then_some((Ipv4Addr::LOCALHOST, port.parse().ok()?).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_names_under_localhost_are_taken_for_loopback() {
        for addr in ["node1.localhost:7401", "a.b.LOCALHOST.:7401"] {
            assert_eq!(under_localhost(addr), Some((Ipv4Addr::LOCALHOST, 7401).into()), "{addr}");
        }
        for addr in ["notlocalhost:7401", "localhost.example:7401", "node1:7401", "node1.localhost:x"] {
            assert_eq!(under_localhost(addr), None, "{addr}");
        }
    }
}
