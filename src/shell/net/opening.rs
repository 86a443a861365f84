//! Connection setup: the dial, the Hello and Welcome handshake, and their timeout.

use super::conn::{Conn, Phase, reply_cap};
use super::{Net, NetEvent, lookup, slot, token};
use crate::shell::clock;
use crate::types::{ConnId, RequestId};
use crate::wire::Message;
use crate::wire::frame::Frame;
use crate::wire::hello::{Hello, Identity, Opening, Refused, Welcome, clusters_meet};
use mio::Interest;
use mio::net::TcpStream;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Instant;

/// A dial that waits for name resolution.
#[derive(Debug)]
pub(super) struct Nameless {
    conn: ConnId,
    addr: String,
    hello: Hello,
}

impl Net {
    /// Dials and says Hello. Failure comes as [`NetEvent::Closed`].
    ///
    /// Names are resolved off the event loop, and their addresses are tried in turn. If one does not respond, the next
    /// dial starts with another.
    pub fn dial(&mut self, addr: &str, hello: Hello) -> ConnId {
        let begun = match self.names.look_up(addr) {
            Ok(Some(addrs)) => dialed(addrs, hello)
                .and_then(|conn| self.add(conn).map_err(|error| format!("cannot dial {addr}: {error}"))),
            Ok(None) => {
                self.reserve().map_err(|error| format!("cannot dial {addr}: {error}")).inspect(|&conn| {
                    self.nameless.push(Nameless { conn, addr: addr.to_owned(), hello });
                    self.openings.push_back((Instant::now() + self.hello_timeout, conn));
                })
            }
            Err(why) => Err(why),
        };
        match begun {
            Ok(conn) => conn,
            Err(why) => {
                // An id that no connection has ever had or will have.
                let conn = self.next_id(self.conns.vacant_key());
                self.pending.push(NetEvent::Closed { conn, why });
                conn
            }
        }
    }

    /// Continues the dials whose names have been resolved.
    pub(super) fn hear_names(&mut self, events: &mut Vec<NetEvent>) {
        while let Some((addr, found)) = self.names.answer() {
            let waited: Vec<_> = self.nameless.extract_if(.., |waiting| waiting.addr == addr).collect();
            for Nameless { conn, hello, .. } in waited {
                let begun = found.clone().and_then(|addrs| dialed(addrs, hello)).and_then(|dialed| {
                    self.install(conn, dialed).map_err(|error| format!("cannot dial {addr}: {error}"))
                });
                if let Err(why) = begun {
                    self.conns.remove(slot(conn));
                    events.push(NetEvent::Closed { conn, why });
                }
            }
        }
    }

    /// Cancels a dial that waits for name resolution, and returns the name.
    pub(super) fn give_up_name(&mut self, conn: ConnId) -> Option<String> {
        let at = self.nameless.iter().position(|waiting| waiting.conn == conn)?;
        self.conns.remove(slot(conn));
        Some(self.nameless.swap_remove(at).addr)
    }

    /// Sets the identity sent in Welcomes. Incoming handshakes wait until the first call.
    pub fn set_identity(&mut self, identity: Identity) {
        self.identity = Some(identity);
        let held: Vec<_> = self
            .open_conns()
            .filter_map(|(id, conn)| match conn.phase {
                Phase::Held { hello, request } => Some((id, hello, request)),
                Phase::Connecting { .. }
                | Phase::AwaitsWelcome { .. }
                | Phase::Asking { .. }
                | Phase::AwaitsHello
                | Phase::Serving { .. }
                | Phase::Web(_)
                | Phase::Closing => None,
            })
            .collect();
        let mut events = std::mem::take(&mut self.pending);
        for (conn, hello, request) in held {
            self.answer_hello(conn, hello, request, &mut events);
            self.mark_ready(conn);
        }
        self.pending = events;
    }

    /// Handles a frame of the handshake.
    pub(super) fn take_opening(&mut self, conn: ConnId, frame: Frame, events: &mut Vec<NetEvent>) {
        let request = frame.request;
        let opening = match Opening::decode(frame.kind, frame.body) {
            Ok(opening) => opening,
            Err(error) => return self.reject_and_tell(conn, &format_args!("bad opening: {error}"), events),
        };
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        match (&found.phase, opening) {
            (Phase::AwaitsHello, Opening::Hello(hello)) => self.answer_hello(conn, hello, request, events),
            (Phase::AwaitsWelcome { hello }, Opening::Welcome(welcome)) => {
                let hello = *hello;
                self.take_welcome(conn, hello, welcome, events);
            }
            (Phase::AwaitsWelcome { .. }, Opening::Refused(refused)) => {
                self.lose(conn, refused.to_string(), events);
            }
            (
                Phase::Connecting { .. }
                | Phase::AwaitsWelcome { .. }
                | Phase::Asking { .. }
                | Phase::AwaitsHello
                | Phase::Held { .. }
                | Phase::Serving { .. }
                | Phase::Web(_)
                | Phase::Closing,
                Opening::Hello(_) | Opening::Welcome(_) | Opening::Refused(_),
            ) => self.reject_and_tell(conn, &"an opening that does not belong here", events),
        }
    }

    fn answer_hello(&mut self, conn: ConnId, hello: Hello, request: RequestId, events: &mut Vec<NetEvent>) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let Some(identity) = self.identity else {
            found.phase = Phase::Held { hello, request };
            return;
        };
        match self.places.check(hello.role).and_then(|()| identity.answer(&hello)) {
            Ok(welcome) => {
                found.phase = Phase::Serving { role: hello.role };
                self.places.take(hello.role);
                self.send(conn, request, &Opening::Welcome(welcome));
                lookup(&mut self.conns, conn)
                    .into_iter()
                    .for_each(|found| found.agree_on(welcome.capabilities));
                events.push(NetEvent::Opened { conn, hello });
            }
            Err(refused) => self.refuse(conn, request, &hello, refused),
        }
    }

    fn refuse(&mut self, conn: ConnId, request: RequestId, hello: &Hello, refused: Refused) {
        let why = format!("{} was refused: {}", hello.role, refused.text);
        self.send(conn, request, &Opening::Refused(refused));
        self.warn_closed(conn, &why);
        self.close(conn);
    }

    fn take_welcome(&mut self, conn: ConnId, hello: Hello, welcome: Welcome, events: &mut Vec<NetEvent>) {
        let (oldest, newest) = hello.versions;
        if !(oldest..=newest).contains(&welcome.version) {
            let why = format!("it answers in protocol version {}, not {oldest}..{newest}", welcome.version);
            return self.reject_and_tell(conn, &why, events);
        }
        if !clusters_meet(hello.cluster_id, welcome.cluster_id) {
            let why = format!("it is of cluster {}, not {}", welcome.cluster_id, hello.cluster_id);
            return self.reject_and_tell(conn, &why, events);
        }
        if let Some(found) = lookup(&mut self.conns, conn) {
            found.phase = Phase::Asking { body_cap: reply_cap(hello.role) };
            found.agree_on(welcome.capabilities);
        }
        events.push(NetEvent::Welcomed { conn, welcome });
    }

    /// Checks the result of a connect after a readiness event, which may be spurious.
    pub(super) fn finish_connect(&mut self, conn: ConnId, events: &mut Vec<NetEvent>) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let Phase::Connecting { hello, .. } = found.phase else { return };
        match connect_outcome(&found.socket) {
            Ok(true) => {
                let hello = Hello { sent_us: clock::mono().0, ..hello };
                found.queue_first(RequestId(0), &Opening::Hello(hello));
                found.phase = Phase::AwaitsWelcome { hello };
                self.mark_dirty(conn);
                events.push(NetEvent::Connected { conn });
            }
            Ok(false) => {}
            Err(error) => self.connect_next(conn, &error, events),
        }
    }

    /// Goes on to the next address of the name that was dialed.
    fn connect_next(&mut self, conn: ConnId, error: &io::Error, events: &mut Vec<NetEvent>) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let Phase::Connecting { others, .. } = &mut found.phase else { return };
        let failed = format!("cannot connect to {}: {error}", found.peer);
        let outcome = if others.is_empty() { Err(failed) } else { connect_first(others) };
        let outcome = outcome.and_then(|(mut socket, peer)| {
            super::socket::tune(&socket, true);
            let interest = Interest::READABLE | Interest::WRITABLE;
            // Replacing the old socket closes it, which deregisters it.
            self.poll
                .registry()
                .register(&mut socket, token(conn), interest)
                .map_err(|error| format!("cannot connect to {peer}: {error}"))?;
            (found.socket, found.peer, found.is_ending) = (socket, peer, false);
            Ok(())
        });
        if let Err(why) = outcome {
            self.lose(conn, why, events);
        }
    }

    /// Closes connections whose handshake has timed out.
    pub(super) fn expire_openings(&mut self, events: &mut Vec<NetEvent>) {
        while let Some((due, conn)) = self.openings.front().copied() {
            if due > Instant::now() && self.is_opening(conn) {
                return;
            }
            self.openings.pop_front();
            if !self.is_opening(conn) {
                continue;
            }
            let seconds = self.hello_timeout.as_secs_f32();
            if let Some(addr) = self.give_up_name(conn) {
                let why = format!("the address of {addr} was not found within {seconds} s");
                events.push(NetEvent::Closed { conn, why });
            } else if self.find(conn).is_some_and(Conn::is_known) {
                self.lose(conn, format!("no answer within {seconds} s"), events);
            } else {
                self.reject(conn, &format_args!("no Hello was said and answered within {seconds} s"));
            }
        }
    }
}

/// Creates a connection to the first address that does not fail immediately.
fn dialed(mut others: VecDeque<SocketAddr>, hello: Hello) -> Result<Conn, String> {
    let (socket, peer) = connect_first(&mut others)?;
    Ok(Conn::new(socket, peer, Phase::Connecting { hello, others }))
}

/// Starts connecting to the first address that does not fail immediately.
pub(super) fn connect_first(addrs: &mut VecDeque<SocketAddr>) -> Result<(TcpStream, SocketAddr), String> {
    let mut failed = "no address is left to try".to_owned();
    while let Some(peer) = addrs.pop_front() {
        match TcpStream::connect(peer) {
            Ok(socket) => return Ok((socket, peer)),
            Err(error) => failed = format!("cannot connect to {peer}: {error}"),
        }
    }
    Err(failed)
}

/// Whether a connect is complete; `Ok(false)` when it is still under way.
fn connect_outcome(socket: &TcpStream) -> io::Result<bool> {
    if let Some(error) = socket.take_error()? {
        return Err(error);
    }
    match socket.peer_addr() {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotConnected => Ok(false),
        Err(error) => Err(error),
    }
}
