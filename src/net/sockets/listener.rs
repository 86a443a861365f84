//! Accepts connections.

use super::conn::Phase;
use super::unauthenticated::Quota;
use super::{FIRST_LISTENER, Net, now_if_due};
use crate::limits::ACCEPT_QUEUE_MAX;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};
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
    /// `None` if the socket was closed to be replaced, and its address could not be bound again yet.
    socket: Option<TcpListener>,
    /// The address that is bound.
    pub(super) addr: SocketAddr,
    pub(super) speaks: Speaks,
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
    /// Listens at `addr`, and registers the socket as the listener with this index.
    pub(super) fn bind(
        addr: SocketAddr,
        speaks: Speaks,
        registry: &Registry,
        index: usize,
    ) -> io::Result<Self> {
        // `mio` would listen with an accept queue of 128.
        let socket = Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&addr.into())?;
        socket.listen(ACCEPT_QUEUE_MAX)?;
        let mut socket = TcpListener::from_std(socket.into());
        registry.register(&mut socket, Token(FIRST_LISTENER - index), Interest::READABLE)?;
        Ok(Self {
            addr: socket.local_addr()?,
            socket: Some(socket),
            speaks,
            is_paused: false,
            accept_at: None,
        })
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
            let accept = |_| listener.socket.as_ref()?.accept().ok();
            (0..ACCEPT_QUEUE_MAX).map_while(accept).for_each(drop);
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

    /// Replaces a listener's socket. The kernel then resets the connections in its accept queue, and those whose
    /// handshake it has not finished. If the address cannot be bound, that is tried again after a pause.
    pub(super) fn listen_anew(&mut self, index: usize) {
        let Some(listener) = self.listeners.get_mut(index) else { return };
        listener.socket = None;
        match Listener::bind(listener.addr, listener.speaks, self.poll.registry(), index) {
            Ok(fresh) => *listener = fresh,
            Err(error) => {
                log::warn!("cannot listen on {} for now: {error}", listener.addr);
                listener.accept_at = Some(Instant::now() + ACCEPT_PAUSE);
            }
        }
    }

    /// Accepts all connections that wait at a listener, as far as there are descriptors for them.
    pub(super) fn accept_all(&mut self, index: usize) {
        let now = Instant::now();
        for _ in 0..(ACCEPT_QUEUE_MAX as usize).div_ceil(ACCEPTS_PER_TURN) {
            if self.accept_some(index, now) != Some(now) {
                return;
            }
        }
    }

    /// Accepts one turn's quota. Returns when to continue, if more may be waiting.
    fn accept_some(&mut self, index: usize, now: Instant) -> Option<Instant> {
        for _ in 0..ACCEPTS_PER_TURN {
            let Listener { socket, speaks, .. } =
                self.listeners.get(index).filter(|listener| !listener.is_paused)?;
            let Some(socket) = socket else {
                self.listen_anew(index);
                return self.listeners.get(index)?.accept_at;
            };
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
