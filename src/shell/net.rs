//! Sockets: listeners, connections in a slab, the opening Hello, frames in and out.
//!
//! Owns every socket of a process and the one `mio` poll around them. It never decides what a
//! message means: it gives out whole frames and takes whole messages. The process's loop calls
//! [`Net::poll`], works, then calls [`Net::flush`], and so on; the opening frames, too, leave
//! with that flush.
//!
//! Readiness is edge-triggered. A socket that was not read until empty (its budget ran out, or its replies are backed
//! up) stays on a ready list until it is. The poll does not block while that list has entries.
//!
//! Clients, native or HTTP, bring new work; all other connections carry work in flight. So clients are read last and
//! share one budget per turn. Excess requests wait in their sockets, where they cost nothing and their age can be
//! measured. Between nodes they would delay work that is nearly done.
//!
//! A [`ConnId`] is a slab slot plus a serial number. A reused slot gets a new id, so a late event or send for the old
//! connection finds nothing.

mod conn;
mod listener;
mod names;
mod opening;
mod places;
mod room;
mod socket;
#[cfg(test)]
mod tests;
mod web;
mod web_state;

use super::log_limit::LogLimit;
use crate::gateway::http::{Fault, Request};
use crate::limits::{CLIENT_REQUESTS_PER_TURN, HELLO_TIMEOUT, HTTP_CONNECTIONS_MAX, OPEN_FILES_RESERVE};
use crate::types::{ConnId, RequestId};
use crate::wire::Message;
use crate::wire::codec::Writer;
use crate::wire::frame::Frame;
use crate::wire::hello::{Hello, Identity, Welcome};
use conn::{Budget, Conn, Phase, Step};
use listener::{Listener, Speaks};
use mio::event::Source;
use mio::{Events, Interest, Poll, Token};
use names::Names;
use opening::Nameless;
use places::Places;
use room::Room;
use slab::Slab;
use std::collections::VecDeque;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Low bits of a [`ConnId`] that hold the slot; the serial number has the others.
const SLOT_BITS: u32 = 20;
/// Size of the read buffer that all connections share.
const SCRATCH_BYTES: usize = 64 << 10;
/// Maximum readiness events per poll.
const EVENTS_PER_POLL: usize = 1024;
/// Tokens for wakeups by another thread and by a watched source.
const WAKE: Token = Token(usize::MAX);
const WATCHED: Token = Token(usize::MAX - 1);
/// Listener tokens count down from here.
const FIRST_LISTENER: usize = usize::MAX - 2;
const LISTENERS_MAX: usize = 16;

const _: () = assert!(usize::BITS >= 64, "a mio token must hold a connection's 64-bit id");

/// An event on the sockets.
#[derive(Debug)]
pub enum NetEvent {
    /// An accepted connection has completed its handshake. Its requests follow.
    Opened {
        /// The connection.
        conn: ConnId,
        /// The peer's Hello.
        hello: Hello,
    },
    /// A dial has connected, perhaps only into the peer's accept queue. The handshake is still to come.
    Connected {
        /// The connection.
        conn: ConnId,
    },
    /// A dialed connection has completed its handshake. Requests may be sent.
    Welcomed {
        /// The connection.
        conn: ConnId,
        /// The peer's Welcome.
        welcome: Welcome,
    },
    /// A complete frame arrived.
    Frame {
        /// The connection.
        conn: ConnId,
        /// The frame, checksums verified.
        frame: Frame,
    },
    /// A complete or invalid HTTP request arrived. The connection is not read again until [`respond`](Net::respond) is
    /// called.
    Asked {
        /// The connection.
        conn: ConnId,
        /// The request, or why it was rejected.
        request: Result<Request, Fault>,
    },
    /// An opened or dialed connection has closed, or a dial has failed. This is its last event.
    Closed {
        /// The connection.
        conn: ConnId,
        /// The reason, for display.
        why: String,
    },
    /// Another thread woke the loop, or a watched source is readable.
    Woken,
}

impl NetEvent {
    /// How many events it stands for in metrics.
    pub(super) fn weight(&self) -> usize {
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
            | NetEvent::Closed { conn, .. } => Some(*conn),
            NetEvent::Woken => None,
        }
    }
}

/// Socket metrics of a process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Traffic {
    /// Accepted connections of the native protocol.
    pub native_connections: usize,
    /// Connections that speak HTTP.
    pub http_connections: usize,
    /// Bytes read since the start.
    pub received_bytes: u64,
    /// Bytes written since the start.
    pub sent_bytes: u64,
    /// Bytes that wait to be written.
    pub queued_bytes: usize,
}

/// All sockets of a process and the `mio` poll around them.
#[derive(Debug)]
pub struct Net {
    poll: Poll,
    mio_events: Events,
    waker: Arc<mio::Waker>,
    listeners: Vec<Listener>,
    /// A slot with `None` is reserved for a dial that waits for name resolution.
    conns: Slab<(ConnId, Option<Conn>)>,
    names: Names,
    /// Dials that wait for name resolution.
    nameless: Vec<Nameless>,
    /// Connections ever opened: the generation in their ids.
    serial: u64,
    /// Limits and counts of accepted native connections.
    places: Places,
    room: Room,
    /// Number of HTTP connections, which are limited separately.
    webs: usize,
    webs_max: usize,
    /// Bytes buffered by all HTTP connections.
    web_bytes: usize,
    /// When to next check HTTP connections for timeouts.
    web_sweep_at: Instant,
    received_bytes: u64,
    sent_bytes: u64,
    identity: Option<Identity>,
    /// Non-client connections that may be readable.
    ready: Vec<ConnId>,
    /// Client connections that may be readable, in round-robin order.
    clients: VecDeque<ConnId>,
    /// Maximum client requests to read per turn.
    expected: usize,
    /// Connections that have something to write.
    dirty: Vec<ConnId>,
    /// Connections that end with the next flush.
    closing: Vec<ConnId>,
    /// Handshake deadlines. All have the same timeout, so the earliest is first.
    openings: VecDeque<(Instant, ConnId)>,
    hello_timeout: Duration,
    /// Events raised outside a poll, returned by the next one.
    pending: Vec<NetEvent>,
    scratch: Box<[u8]>,
    warnings: LogLimit,
}

impl Net {
    /// Creates a poll without sockets.
    ///
    /// # Errors
    /// The OS cannot create a poll.
    pub fn new() -> io::Result<Self> {
        let poll = Poll::new()?;
        let waker = Arc::new(mio::Waker::new(poll.registry(), WAKE)?);
        let names = Names::new(Arc::clone(&waker));
        Ok(Self {
            poll,
            mio_events: Events::with_capacity(EVENTS_PER_POLL),
            waker,
            listeners: Vec::new(),
            conns: Slab::new(),
            names,
            nameless: Vec::new(),
            serial: 0,
            places: Places::new(),
            room: Room::new(),
            webs: 0,
            webs_max: HTTP_CONNECTIONS_MAX,
            web_bytes: 0,
            web_sweep_at: Instant::now(),
            received_bytes: 0,
            sent_bytes: 0,
            identity: None,
            ready: Vec::new(),
            clients: VecDeque::new(),
            expected: CLIENT_REQUESTS_PER_TURN,
            dirty: Vec::new(),
            closing: Vec::new(),
            openings: VecDeque::new(),
            hello_timeout: HELLO_TIMEOUT,
            pending: Vec::new(),
            scratch: vec![0; SCRATCH_BYTES].into_boxed_slice(),
            warnings: LogLimit::default(),
        })
    }

    /// Wakes the poll from another thread.
    #[must_use]
    pub fn waker(&self) -> Arc<mio::Waker> {
        Arc::clone(&self.waker)
    }

    /// Raises [`NetEvent::Woken`] whenever `source` becomes readable.
    ///
    /// # Errors
    /// The source cannot be registered.
    pub fn watch(&mut self, source: &mut impl Source) -> io::Result<()> {
        self.poll.registry().register(source, WATCHED, Interest::READABLE)
    }

    /// Fits the connection limits to the open-file limit. Some descriptors are held back, because a process without any
    /// cannot write to disk.
    pub fn fit(&mut self, open_files_max: u64) {
        let free = usize::try_from(open_files_max.saturating_sub(OPEN_FILES_RESERVE)).unwrap_or(usize::MAX);
        self.webs_max = (free / 4).clamp(places::LEAST, HTTP_CONNECTIONS_MAX);
        let is_short = self.places.fit(free, self.webs_max);
        if is_short || self.webs_max < HTTP_CONNECTIONS_MAX {
            log::info!(
                "{} connections of clients are taken and {} of HTTP: {open_files_max} files may be open, which \
                 `ulimit -Hn` can raise",
                self.places.clients_max,
                self.webs_max
            );
        }
    }

    /// Listens; port 0 lets the kernel choose. Returns the address bound.
    ///
    /// # Errors
    /// The address is in use or not local.
    pub fn listen(&mut self, addr: SocketAddr) -> io::Result<SocketAddr> {
        self.listen_for(addr, Speaks::Frames)
    }

    /// Listens for HTTP; port 0 lets the kernel choose. Returns the address bound.
    ///
    /// # Errors
    /// The address is in use or not local.
    pub fn listen_http(&mut self, addr: SocketAddr) -> io::Result<SocketAddr> {
        self.listen_for(addr, Speaks::Http)
    }

    fn listen_for(&mut self, addr: SocketAddr, speaks: Speaks) -> io::Result<SocketAddr> {
        if self.listeners.len() >= LISTENERS_MAX {
            return Err(io::Error::other("too many listeners"));
        }
        let mut listener = Listener::bind(addr, speaks)?;
        let token = Token(FIRST_LISTENER - self.listeners.len());
        self.poll.registry().register(&mut listener.socket, token, Interest::READABLE)?;
        let bound = listener.socket.local_addr()?;
        self.listeners.push(listener);
        Ok(bound)
    }

    /// Queues a message; it leaves with the next [`flush`](Self::flush). False if the connection is gone.
    pub fn send(&mut self, conn: ConnId, request: RequestId, message: &impl Message) -> bool {
        self.send_with(conn, (message.kind(), request), |out| message.encode(out))
    }

    /// Like [`send`](Self::send), with the body that `write` writes.
    #[inline]
    pub fn send_with(
        &mut self,
        conn: ConnId,
        (kind, request): (u8, RequestId),
        write: impl FnOnce(&mut Writer),
    ) -> bool {
        let Some(found) = lookup(&mut self.conns, conn) else { return false };
        if matches!(found.phase, Phase::Closing) {
            return false;
        }
        found.queue_body((kind, request), write);
        if !found.is_dirty {
            self.mark_dirty(conn);
        }
        true
    }

    /// From now on a pack that has only this kind of message may be raised as one [`NetEvent::Frame`].
    pub fn keep_packs_of(&mut self, conn: ConnId, kind: u8) {
        if let Some(found) = lookup(&mut self.conns, conn) {
            found.packed_kind = Some(kind);
        }
    }

    /// Closes a connection after one attempt to write its queue. Raises no event.
    pub fn close(&mut self, conn: ConnId) {
        self.pending.retain(|event| event.conn() != Some(conn));
        let Some(found) = lookup(&mut self.conns, conn) else { return drop(self.give_up_name(conn)) };
        if !matches!(found.phase, Phase::Closing) {
            if !found.may_write() || matches!(found.phase, Phase::Web(_)) {
                // Not connected, or HTTP: drop the queued bytes.
                self.remove(conn);
                return;
            }
            let (peer, before) = (found.peer, std::mem::replace(&mut found.phase, Phase::Closing));
            self.leave(peer, &before);
            self.closing.push(conn);
            self.mark_dirty(conn);
        }
    }

    /// Closes a connection for a protocol violation and logs a rate-limited warning. Raises no event.
    pub fn reject(&mut self, conn: ConnId, why: &dyn Display) {
        self.warn_closed(conn, why);
        self.close(conn);
    }

    fn warn_closed(&mut self, conn: ConnId, why: &dyn Display) {
        if let Some(peer) = self.peer_addr(conn) {
            self.warnings.warn_closed(peer, why);
        }
    }

    /// Current socket metrics.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        Traffic {
            native_connections: self.places.accepted,
            http_connections: self.webs,
            received_bytes: self.received_bytes,
            sent_bytes: self.sent_bytes,
            queued_bytes: self.open_conns().map(|(_, conn)| conn.queued()).sum(),
        }
    }

    /// Bytes queued on a connection.
    #[must_use]
    pub fn queued(&self, conn: ConnId) -> usize {
        self.find(conn).map_or(0, Conn::queued)
    }

    /// Whether any connection has bytes queued.
    #[must_use]
    pub fn has_queued(&self) -> bool {
        self.open_conns().any(|(_, conn)| conn.may_write() && conn.queued() > 0)
    }

    /// The address of the other side, while the connection lives.
    #[must_use]
    pub fn peer_addr(&self, conn: ConnId) -> Option<SocketAddr> {
        self.find(conn).map(|found| found.peer)
    }

    /// Waits for events or the timeout, and appends the events. May return early with none.
    ///
    /// # Errors
    /// The poll itself failed.
    pub fn poll(&mut self, timeout: Option<Duration>, events: &mut Vec<NetEvent>) -> io::Result<()> {
        let timeout = match self.due() {
            Some(due) => Some(timeout.map_or(due, |timeout| timeout.min(due))),
            None => timeout,
        };
        events.append(&mut self.pending);
        let mut polled = self.poll.poll(&mut self.mio_events, timeout);
        if polled.as_ref().is_err_and(|error| error.kind() == ErrorKind::Interrupted) {
            // A process resumed after SIGSTOP gets EINTR instead of its events. It must see those before it checks its
            // deadlines.
            polled = self.poll.poll(&mut self.mio_events, Some(Duration::ZERO));
        }
        match polled {
            Ok(()) => self.take_readiness(events),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        self.hear_names(events);
        self.accept_ready();
        self.readmit();
        let mut ready = std::mem::take(&mut self.ready);
        for conn in ready.drain(..) {
            self.take_turn(conn, &mut Budget::of_one_turn(), events);
        }
        // Reuse the allocation. Connections with unread data come first in the next turn.
        ready.append(&mut self.ready);
        self.ready = ready;
        self.hear_clients(events);
        self.expire_openings(events);
        self.sweep_webs(events);
        self.sweep_arriving();
        Ok(())
    }

    /// Sets the maximum client requests to read per turn. With 0, clients are not read.
    pub fn expect(&mut self, requests: usize) {
        self.expected = requests;
    }

    /// Writes queued bytes, with one write per socket.
    pub fn flush(&mut self) {
        let mut dirty = std::mem::take(&mut self.dirty);
        for conn in dirty.drain(..) {
            if let Some(found) = lookup(&mut self.conns, conn) {
                found.is_dirty = false;
                self.write(conn);
            }
        }
        dirty.append(&mut self.dirty);
        self.dirty = dirty;
        self.make_room();
        for conn in std::mem::take(&mut self.closing) {
            self.remove(conn);
        }
    }

    /// Flushes only dialed connections, which carry requests, so that peers can work while this process writes to disk.
    /// Replies travel on accepted connections and leave with [`flush`](Self::flush).
    pub fn flush_questions(&mut self) {
        let mut dirty = std::mem::take(&mut self.dirty);
        dirty.retain(|&conn| {
            let asks = |found: &&mut Conn| matches!(found.phase, Phase::Asking { .. });
            let Some(found) = lookup(&mut self.conns, conn).filter(asks) else { return true };
            found.is_dirty = false;
            self.write(conn);
            false
        });
        dirty.append(&mut self.dirty);
        self.dirty = dirty;
    }

    /// The longest the poll may block; `None` for no limit.
    fn due(&mut self) -> Option<Duration> {
        let is_wanted = self.expected > 0 && !self.clients.is_empty();
        let is_idle = self.ready.is_empty() && !is_wanted && self.pending.is_empty();
        if !is_idle || self.room.may_go_on() {
            return Some(Duration::ZERO);
        }
        while self.openings.front().is_some_and(|(_, conn)| !self.is_opening(*conn)) {
            self.openings.pop_front();
        }
        let opening = self.openings.front().map(|(due, _)| *due);
        let accept = self.listeners.iter().filter_map(|listener| listener.accept_at).min();
        opening
            .into_iter()
            .chain(accept)
            .chain(self.web_due())
            .chain(self.room.due())
            .chain(self.room.unread_due())
            .min()
            .map(|due| due.saturating_duration_since(Instant::now()))
    }

    /// Whether connections are known to have more to read.
    pub fn has_unread(&self) -> bool {
        !self.ready.is_empty() || !self.clients.is_empty()
    }

    /// Records the poll's readiness events.
    fn take_readiness(&mut self, events: &mut Vec<NetEvent>) {
        let readiness = std::mem::replace(&mut self.mio_events, Events::with_capacity(0));
        let mut woken = false;
        for event in &readiness {
            let token = event.token().0;
            if event.token() == WAKE || event.token() == WATCHED {
                woken = true;
            } else if let Some(listener) =
                FIRST_LISTENER.checked_sub(token).and_then(|index| self.listeners.get_mut(index))
            {
                listener.accept_at = Some(Instant::now());
            } else {
                let is_writable = event.is_writable() || event.is_error();
                let is_ending = event.is_read_closed() || event.is_error();
                if is_ending && let Some(found) = lookup(&mut self.conns, ConnId(token as u64)) {
                    found.is_ending = true;
                }
                let is_readable = event.is_readable() || is_ending;
                self.conn_ready(ConnId(token as u64), is_readable, is_writable, events);
            }
        }
        self.mio_events = readiness;
        if woken {
            events.push(NetEvent::Woken);
        }
    }

    fn conn_ready(&mut self, conn: ConnId, readable: bool, writable: bool, events: &mut Vec<NetEvent>) {
        if writable {
            let connecting = self.find(conn).is_some_and(|found| !found.may_write());
            if connecting { self.finish_connect(conn, events) } else { self.write(conn) }
        }
        if readable && let Some(found) = lookup(&mut self.conns, conn) {
            found.readable = true;
            self.mark_ready(conn);
        }
    }

    /// Reads clients round-robin until their shared budget is spent. The next turn resumes where this one stops.
    fn hear_clients(&mut self, events: &mut Vec<NetEvent>) {
        let mut budget = Budget::of_clients(self.expected);
        for _ in 0..self.clients.len() {
            if budget.is_spent() {
                return;
            }
            let Some(conn) = self.clients.pop_front() else { return };
            if self.must_drain(conn) {
                continue;
            }
            let share = budget.share();
            let mut left = share;
            self.take_turn(conn, &mut left, events);
            budget.spend(share, left);
        }
    }

    /// Reads one connection until it is empty or its share of the turn is used up.
    fn take_turn(&mut self, conn: ConnId, budget: &mut Budget, events: &mut Vec<NetEvent>) {
        let bytes = budget.bytes;
        self.read_on(conn, budget, events);
        self.received_bytes += (bytes - budget.bytes) as u64;
    }

    fn read_on(&mut self, conn: ConnId, budget: &mut Budget, events: &mut Vec<NetEvent>) {
        loop {
            let Some(found) = lookup(&mut self.conns, conn) else { return };
            found.is_ready = false;
            if !found.may_read() {
                return;
            }
            if let Phase::Web(_) = found.phase {
                self.take_web_turn(conn, budget, events);
                return self.weigh_web(conn);
            }
            match found.read(&mut self.scratch, budget) {
                Step::Frame(frame) => match found.phase {
                    Phase::Asking { .. } | Phase::Serving { .. } => {
                        self.room.leave(found.arriving.take());
                        events.push(NetEvent::Frame { conn, frame });
                    }
                    Phase::AwaitsHello | Phase::AwaitsWelcome { .. } => {
                        self.take_opening(conn, frame, events);
                    }
                    Phase::Connecting { .. } | Phase::Held { .. } | Phase::Web(_) | Phase::Closing => return,
                },
                Step::Large if self.admit(conn) => {}
                Step::Large | Step::Idle => return,
                Step::Spent => return self.mark_ready(conn),
                Step::Bad(error) => return self.reject_and_tell(conn, &error, events),
                Step::Gone(why) => return self.lose(conn, why, events),
            }
        }
    }

    /// Writes one connection's queue. A failure is reported by the next poll.
    fn write(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        if !found.may_write() {
            return;
        }
        let could_read = found.may_read();
        found.close_frame();
        let queued = found.queued();
        let outcome = found.write();
        let written = queued - found.queued();
        self.sent_bytes += written as u64;
        let wants_writable = found.queued() > 0;
        let changed = wants_writable != found.awaits_writable;
        let outcome = outcome.and_then(|()| if changed { self.ask_writable(conn) } else { Ok(()) });
        if let Err(error) = outcome {
            let mut events = std::mem::take(&mut self.pending);
            self.lose(conn, error.to_string(), &mut events);
            self.pending = events;
        } else if !could_read && self.find(conn).is_some_and(Conn::may_read) {
            // Its replies have drained: resume with the requests in the socket or decoder.
            self.mark_ready(conn);
        }
        self.weigh_unread(conn, written);
        self.web_written(conn, written);
    }

    /// Asks the poll for writability just while something is left to write.
    fn ask_writable(&mut self, conn: ConnId) -> io::Result<()> {
        let Some(found) = lookup(&mut self.conns, conn) else { return Ok(()) };
        found.awaits_writable = found.queued() > 0;
        let interest = found.interest();
        self.poll.registry().reregister(&mut found.socket, token(conn), interest)
    }

    /// Removes a connection for a protocol violation, with a warning, and an event if the caller knows the connection.
    fn reject_and_tell(&mut self, conn: ConnId, why: &dyn Display, events: &mut Vec<NetEvent>) {
        self.warn_closed(conn, why);
        self.lose(conn, why.to_string(), events);
    }

    /// Removes a broken connection, with an event if the caller knows the connection.
    fn lose(&mut self, conn: ConnId, why: String, events: &mut Vec<NetEvent>) {
        if let Some(gone) = self.remove(conn)
            && gone.is_known()
        {
            events.push(NetEvent::Closed { conn, why });
        }
    }

    fn add(&mut self, conn: Conn) -> io::Result<ConnId> {
        let id = self.reserve()?;
        match self.install(id, conn) {
            Ok(()) => Ok(id),
            Err(error) => {
                self.conns.remove(slot(id));
                Err(error)
            }
        }
    }

    /// Reserves a slab slot for a connection.
    fn reserve(&mut self) -> io::Result<ConnId> {
        let slot = self.conns.vacant_key();
        if slot >> SLOT_BITS != 0 {
            return Err(io::Error::other("too many connections"));
        }
        let id = self.next_id(slot);
        self.conns.insert((id, None));
        Ok(id)
    }

    /// Puts a connection into its reserved slot.
    fn install(&mut self, id: ConnId, mut conn: Conn) -> io::Result<()> {
        socket::tune(&conn.socket, conn.is_dialed);
        // A dialed socket becomes writable once connected.
        conn.awaits_writable = conn.is_dialed;
        let interest = conn.interest();
        self.poll.registry().register(&mut conn.socket, token(id), interest)?;
        if conn.is_opening() {
            self.openings.push_back((Instant::now() + self.hello_timeout, id));
        }
        if let Some((_, place)) = self.conns.get_mut(slot(id)) {
            *place = Some(conn);
        }
        Ok(())
    }

    fn remove(&mut self, conn: ConnId) -> Option<Conn> {
        let _ = self.find(conn)?;
        let mut gone = self.conns.try_remove(slot(conn))?.1?;
        // Closing a socket deregisters it anyway, so failure is harmless.
        if let Err(error) = self.poll.registry().deregister(&mut gone.socket) {
            log::debug!("connection with {} could not be deregistered: {error}", gone.peer);
        }
        self.room.forget(&mut gone);
        self.leave(gone.peer, &gone.phase);
        match gone.phase {
            Phase::Web(ref web) => {
                self.webs -= 1;
                self.web_bytes -= web.held;
            }
            Phase::Connecting { .. }
            | Phase::AwaitsWelcome { .. }
            | Phase::Asking { .. }
            | Phase::AwaitsHello
            | Phase::Held { .. }
            | Phase::Serving { .. }
            | Phase::Closing => self.places.accepted -= usize::from(!gone.is_dialed),
        }
        Some(gone)
    }

    /// Updates counts and address order for a connection that ends in `phase`.
    fn leave(&mut self, peer: SocketAddr, phase: &Phase) {
        match phase {
            Phase::Serving { role } => self.places.leave(*role),
            Phase::Connecting { .. } | Phase::AwaitsWelcome { .. } => self.names.note_silence(peer),
            Phase::Asking { .. }
            | Phase::AwaitsHello
            | Phase::Held { .. }
            | Phase::Web(_)
            | Phase::Closing => {}
        }
    }

    fn next_id(&mut self, slot: usize) -> ConnId {
        self.serial += 1;
        ConnId(self.serial << SLOT_BITS | slot as u64)
    }

    fn mark_ready(&mut self, conn: ConnId) {
        if let Some(found) = lookup(&mut self.conns, conn)
            && !std::mem::replace(&mut found.is_ready, true)
        {
            if found.is_client() { self.clients.push_back(conn) } else { self.ready.push(conn) }
        }
    }

    fn mark_dirty(&mut self, conn: ConnId) {
        if let Some(found) = lookup(&mut self.conns, conn)
            && !std::mem::replace(&mut found.is_dirty, true)
        {
            self.dirty.push(conn);
        }
    }

    fn is_opening(&self, conn: ConnId) -> bool {
        let place = self.conns.get(slot(conn)).filter(|(id, _)| *id == conn);
        place.is_some_and(|(_, found)| found.as_ref().is_none_or(Conn::is_opening))
    }

    fn find(&self, conn: ConnId) -> Option<&Conn> {
        self.conns.get(slot(conn)).filter(|(id, _)| *id == conn)?.1.as_ref()
    }

    fn open_conns(&self) -> impl Iterator<Item = (ConnId, &Conn)> {
        self.conns.iter().filter_map(|(_, (id, conn))| Some((*id, conn.as_ref()?)))
    }
}

/// Looks up a connection. A stale id finds nothing, even if its slot was reused.
fn lookup(conns: &mut Slab<(ConnId, Option<Conn>)>, conn: ConnId) -> Option<&mut Conn> {
    conns.get_mut(slot(conn)).filter(|(id, _)| *id == conn)?.1.as_mut()
}

fn slot(conn: ConnId) -> usize {
    (conn.0 & ((1 << SLOT_BITS) - 1)) as usize
}

fn token(conn: ConnId) -> Token {
    Token(conn.0 as usize)
}
