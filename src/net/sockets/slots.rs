//! The slab of connections: their ids, and the lists of those to read and to write.
//!
//! A [`ConnId`] is a slab slot plus a serial number. A reused slot gets a new id, so a late event or send for the old
//! connection finds nothing.

use super::conn::{Conn, Phase};
use super::stream::Stream;
use super::{Net, socket};
use gtstore_protocol::types::ConnId;
use mio::Token;
use mio::net::TcpStream;
use slab::Slab;
use std::io;
use std::net::SocketAddr;
use std::time::Instant;

/// Low bits of a [`ConnId`] that hold the slot; the serial number has the others.
const SLOT_BITS: u32 = 20;

const _: () = assert!(usize::BITS >= 64, "a mio token must hold a connection's 64-bit id");

impl Net {
    pub(super) fn add(&mut self, mut conn: Conn) -> io::Result<ConnId> {
        conn.removals = self.security.trust.removals;
        let id = self.reserve()?;
        self.install(id, conn).inspect_err(|_| drop(self.conns.remove(slot(id))))?;
        Ok(id)
    }

    /// Adds an accepted socket. On a server with TLS it starts under the limits for unauthenticated connections.
    pub(super) fn add_accepted(
        &mut self,
        socket: TcpStream,
        peer: SocketAddr,
        phase: Phase,
    ) -> io::Result<ConnId> {
        let has_tls = self.security.tls.is_some();
        let conn = self.add(Conn::new(Stream::accepted(socket, has_tls), peer, phase))?;
        if has_tls {
            self.hold(conn);
        }
        Ok(conn)
    }

    /// Reserves a slab slot for a connection.
    pub(super) fn reserve(&mut self) -> io::Result<ConnId> {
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
        let dialer = if let Phase::Connecting { hello } = &conn.phase { Some(hello.role) } else { None };
        socket::tune(&conn.stream.socket, dialer);
        // A dialed socket becomes writable once connected.
        conn.awaits_writable = conn.is_dialed;
        let interest = conn.interest();
        self.poll.registry().register(&mut conn.stream.socket, token(id), interest)?;
        if conn.is_opening() {
            self.openings.push_back((Instant::now() + self.hello_timeout, id));
        }
        if let Some((_, place)) = self.conns.get_mut(slot(id)) {
            *place = Some(conn);
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, conn: ConnId) -> Option<Conn> {
        let _ = self.find(conn)?;
        let mut gone = self.conns.try_remove(slot(conn))?.1?;
        // Closing a socket deregisters it anyway, so failure is harmless.
        if let Err(error) = self.poll.registry().deregister(&mut gone.stream.socket) {
            log::debug!("connection with {} could not be deregistered: {error}", gone.peer);
        }
        gone.stream.say_goodbye();
        if let Some(stranger) = &gone.stranger {
            self.unauthenticated.leave(stranger.quota, gone.peer, conn);
        }
        self.room.forget(&mut gone);
        self.leave(gone.peer, &gone.phase);
        if let Phase::Web(web) = &gone.phase {
            self.webs -= 1;
            self.web_bytes -= web.held;
        } else if !gone.is_dialed {
            self.places.accepted -= 1;
        }
        Some(gone)
    }

    /// Releases the quota of a connection that ends in `phase`. The address of a failed dial is tried last from now on.
    pub(super) fn leave(&mut self, peer: SocketAddr, phase: &Phase) {
        match phase {
            Phase::Serving { role } => self.places.leave(*role),
            Phase::Redis(_) => self.places.redis -= 1,
            Phase::Connecting { .. } | Phase::AwaitsWelcome { .. } => self.names.note_silence(peer),
            Phase::Asking { .. }
            | Phase::AwaitsHello
            | Phase::Knocks { .. }
            | Phase::Held { .. }
            | Phase::Web(_)
            | Phase::Closing => {}
        }
    }

    pub(super) fn next_id(&mut self, slot: usize) -> ConnId {
        self.serial += 1;
        ConnId(self.serial << SLOT_BITS | slot as u64)
    }

    pub(super) fn mark_ready(&mut self, conn: ConnId) {
        if let Some(found) = lookup(&mut self.conns, conn)
            && !std::mem::replace(&mut found.is_ready, true)
        {
            if found.is_client() { self.clients.push_back(conn) } else { self.ready.push(conn) }
        }
    }

    pub(super) fn mark_dirty(&mut self, conn: ConnId) {
        if let Some(found) = lookup(&mut self.conns, conn)
            && !std::mem::replace(&mut found.is_dirty, true)
        {
            self.dirty.push(conn);
        }
    }

    pub(super) fn is_opening(&self, conn: ConnId) -> bool {
        let place = self.conns.get(slot(conn)).filter(|(id, _)| *id == conn);
        place.is_some_and(|(_, found)| found.as_ref().is_none_or(Conn::is_opening))
    }

    pub(super) fn find(&self, conn: ConnId) -> Option<&Conn> {
        self.conns.get(slot(conn)).filter(|(id, _)| *id == conn)?.1.as_ref()
    }

    pub(super) fn open_conns(&self) -> impl Iterator<Item = (ConnId, &Conn)> {
        self.conns.iter().filter_map(|(_, (id, conn))| Some((*id, conn.as_ref()?)))
    }
}

/// Looks up a connection. A stale id finds nothing, even if its slot was reused.
pub(super) fn lookup(conns: &mut Slab<(ConnId, Option<Conn>)>, conn: ConnId) -> Option<&mut Conn> {
    conns.get_mut(slot(conn)).filter(|(id, _)| *id == conn)?.1.as_mut()
}

pub(super) fn slot(conn: ConnId) -> usize {
    (conn.0 & ((1 << SLOT_BITS) - 1)) as usize
}

pub(super) fn token(conn: ConnId) -> Token {
    Token(conn.0 as usize)
}
