//! Asks the kernel how many bytes that were written to a TCP socket its peer has not acknowledged.
//!
//! `SIOCOUTQ` would need unsafe code, so this asks as `ss` does, over netlink (`sock_diag(7)`).

use super::Platform;
use socket2::{Domain, Protocol, Socket, Type};
use std::io::Read;
use std::net::{IpAddr, SocketAddr};

const AF_NETLINK: i32 = 16;
const NETLINK_SOCK_DIAG: i32 = 4;
const SOCK_DIAG_BY_FAMILY: u16 = 20;
const NLM_F_REQUEST: u16 = 1;
const IPPROTO_TCP: u8 = 6;
const TCP_LISTEN: u8 = 10;
/// The bytes of a `nlmsghdr` and an `inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Where an answer has the type and the sequence number of its `nlmsghdr`, and the state and the write queue of its
/// `inet_diag_msg`.
const TYPE_AT: usize = 4;
const SEQUENCE_AT: usize = 8;
const STATE_AT: usize = 17;
const QUEUE_AT: usize = 76;

/// The netlink socket for such questions, which is opened at the first one.
#[derive(Debug, Default)]
pub(crate) struct SendQueues {
    socket: Option<Socket>,
    sequence: u32,
}

impl SendQueues {
    /// The unacknowledged bytes of the connection between two addresses; `None` if the kernel does not say.
    pub(crate) fn bytes(&mut self, platform: Platform, local: SocketAddr, peer: SocketAddr) -> Option<usize> {
        if platform == Platform::Portable {
            return None;
        }
        if self.socket.is_none() {
            let socket =
                Socket::new(Domain::from(AF_NETLINK), Type::DGRAM, Some(Protocol::from(NETLINK_SOCK_DIAG)));
            self.socket = socket.ok().filter(|socket| socket.set_nonblocking(true).is_ok());
        }
        self.sequence = self.sequence.wrapping_add(1);
        let (mut socket, mut answer) = (self.socket.as_ref()?, [0; 256]);
        // The kernel answers before `send` returns.
        socket.send(&request(self.sequence, local, peer)).ok()?;
        loop {
            let length = socket.read(&mut answer).ok()?;
            let number = |at: usize| answer.get(at..length)?.first_chunk().copied().map(u32::from_ne_bytes);
            if number(SEQUENCE_AT)? == self.sequence {
                // For a connection that is gone, the kernel answers with its listener.
                let is_found = answer[TYPE_AT..].starts_with(&SOCK_DIAG_BY_FAMILY.to_ne_bytes())
                    && answer[STATE_AT] != TCP_LISTEN;
                return number(QUEUE_AT).filter(|_| is_found).map(|bytes| bytes as usize);
            }
        }
    }
}

fn request(sequence: u32, local: SocketAddr, peer: SocketAddr) -> Vec<u8> {
    let padded = |addr: SocketAddr| match addr.ip() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let family = i32::from(Domain::for_address(local)) as u8;
    let interface = if let SocketAddr::V6(peer) = peer { peer.scope_id() } else { 0 };
    let (any_state, no_cookie) = ([0xff; 4], [0xff; 8]);
    let fields: [&[u8]; 13] = [
        &REQUEST_BYTES.to_ne_bytes(),
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &sequence.to_ne_bytes(),
        &[0; 4],
        &[family, IPPROTO_TCP, 0, 0],
        &any_state,
        &local.port().to_be_bytes(),
        &peer.port().to_be_bytes(),
        &padded(local),
        &padded(peer),
        &interface.to_ne_bytes(),
        &no_cookie,
    ];
    fields.concat()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn the_kernel_counts_what_a_peer_has_not_taken_and_knows_no_connection_that_was_reset() {
        for (bound, dialed) in [("127.0.0.1:0", "127.0.0.1"), ("[::]:0", "::1"), ("[::]:0", "127.0.0.1")] {
            // A container may have no IPv6.
            let Ok(listener) = TcpListener::bind(bound) else { continue };
            let Ok(client) = TcpStream::connect((dialed, listener.local_addr().unwrap().port())) else {
                continue;
            };
            let (mut server, peer) = listener.accept().unwrap();
            let (mut queues, local) = (SendQueues::default(), server.local_addr().unwrap());
            assert_eq!(queues.bytes(Platform::Linux, local, peer), Some(0), "{dialed} to {bound}");
            assert_eq!(queues.bytes(Platform::Portable, local, peer), None);

            server.set_nonblocking(true).unwrap();
            while server.write(&[0; 1 << 16]).is_ok() {}
            assert!(queues.bytes(Platform::Linux, local, peer) > Some(0), "{dialed} to {bound}");

            drop(client);
            server.set_nonblocking(false).unwrap();
            assert!(server.read(&mut [0]).is_err());
            assert_eq!(queues.bytes(Platform::Linux, local, peer), None, "{dialed} to {bound}");
        }
    }
}
