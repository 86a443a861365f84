//! Accepts connections.

use super::conn::Phase;
use super::unauthenticated::Quota;
use super::{Net, now_if_due};
use crate::limits::ACCEPT_QUEUE_MAX;
use mio::net::{TcpListener, TcpStream};
use socket2::{Domain, Socket, Type};
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Connections accepted from one listener per turn: about a millisecond of system calls.
const ACCEPTS_PER_TURN: usize = 64;
/// Pause after running out of descriptors or memory. The connection stays in the accept queue, so an immediate retry
/// would spin.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Errors of `accept` that affect at most one connection, so accepting continues with the next.
const ONE_LOST: [ErrorKind; 3] =
    [ErrorKind::Interrupted, ErrorKind::ConnectionAborted, ErrorKind::ConnectionReset];

/// A listening socket.
#[derive(Debug)]
pub(super) struct Listener {
    pub(super) socket: TcpListener,
    speaks: Speaks,
    is_paused: bool,
    /// When to accept next; `None` if the accept queue is empty.
    pub(super) accept_at: Option<Instant>,
}

/// A listener's protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Speaks {
    Frames,
    Http,
    Redis,
}

impl Listener {
    pub(super) fn bind(addr: SocketAddr, speaks: Speaks) -> io::Result<Self> {
        // `mio` would listen with an accept queue of 128.
        let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&addr.into())?;
        socket.listen(ACCEPT_QUEUE_MAX)?;
        Ok(Self { socket: TcpListener::from_std(socket.into()), speaks, is_paused: false, accept_at: None })
    }
}

impl Net {
    /// Runs `work` while only HTTP connections are accepted. The others wait in their accept queues.
    pub fn with_http_only<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        self.listeners.iter_mut().for_each(|listener| listener.is_paused = listener.speaks != Speaks::Http);
        let done = work(self);
        for listener in self.listeners.iter_mut().filter(|listener| listener.is_paused) {
            (listener.is_paused, listener.accept_at) = (false, Some(Instant::now()));
        }
        done
    }

    /// Closes the connections that wait in the accept queues of the Redis listeners.
    pub fn close_waiting_redis(&mut self) {
        for listener in self.listeners.iter().filter(|listener| listener.speaks == Speaks::Redis) {
            (0..ACCEPT_QUEUE_MAX).map_while(|_| listener.socket.accept().ok()).for_each(drop);
        }
    }

    /// Accepts waiting connections on every ready listener.
    pub(super) fn accept_ready(&mut self) {
        for index in 0..self.listeners.len() {
            if let Some(now) = now_if_due(self.listeners[index].accept_at) {
                self.listeners[index].accept_at = self.accept_some(index, now);
            }
        }
    }

    /// Accepts one turn's quota. Returns when to continue, if more may be waiting.
    fn accept_some(&mut self, index: usize, now: Instant) -> Option<Instant> {
        for _ in 0..ACCEPTS_PER_TURN {
            let Listener { socket, speaks, .. } =
                self.listeners.get(index).filter(|listener| !listener.is_paused)?;
            match (socket.accept(), speaks) {
                (Ok((socket, peer)), Speaks::Frames) => self.take_in(socket, peer),
                (Ok((socket, peer)), Speaks::Http) => self.take_in_web(socket, peer),
                (Ok((socket, peer)), Speaks::Redis) => self.take_in_redis(socket, peer),
                (Err(error), _) if error.kind() == ErrorKind::WouldBlock => return None,
                (Err(error), _) if ONE_LOST.contains(&error.kind()) => {}
                (Err(error), _) => {
                    log::warn!(
                        "cannot accept connections for now: {error} (raise the limit of open files, or close some)"
                    );
                    return Some(now + ACCEPT_PAUSE);
                }
            }
        }
        Some(now)
    }

    fn take_in(&mut self, socket: TcpStream, peer: SocketAddr) {
        if self.places.are_all_taken()
            && !self.evict_stranger(&[Quota::Native, Quota::Redis, Quota::Applicant])
        {
            let why = format!("{} connections are open, which is the limit", self.places.accepted);
            return self.warnings.warn_closed(peer, &why);
        }
        match self.add_accepted(socket, peer, Phase::AwaitsHello) {
            Ok(_) => self.places.accepted += 1,
            Err(error) => self.warnings.warn_closed(peer, &error),
        }
    }
}
