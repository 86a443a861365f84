//! Dials an address, or all addresses of a name.
//!
//! Any address of a name may be silent: IPv6 is broken, or one of several hosts is switched off. So the addresses are
//! tried a moment apart, each while the earlier ones are still waited for, and the first to send a Welcome wins
//! (RFC 8305, "Happy Eyeballs"). The caller knows only the dial's id. Its slot stays empty until the winner moves in.

use super::conn::{Conn, Phase};
use super::stream::Stream;
use super::{Net, NetEvent, slot, socket, token};
use crate::limits::NEXT_ADDRESS_MS;
use gtstore_protocol::limits::CLIENT_HOP_MS;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::hello::Hello;
use mio::net::TcpStream;
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// A dial of a host name, in which connection attempts to its addresses compete.
#[derive(Debug)]
pub(super) struct Race {
    conn: ConnId,
    name: String,
    hello: Hello,
    /// The addresses that have not been tried; `None` while the name is looked up.
    untried: Option<VecDeque<SocketAddr>>,
    /// The connections under way.
    attempts: Vec<ConnId>,
    /// When the next address is tried, and the interval between addresses.
    next_at: Instant,
    interval: Duration,
    /// Whether a `Connected` event has already been raised for this dial.
    is_connected: bool,
    failures: Vec<String>,
}

impl Race {
    fn resolve(&mut self, found: Result<VecDeque<SocketAddr>, String>) {
        let addrs = found.unwrap_or_else(|why| {
            self.failures.push(why);
            VecDeque::new()
        });
        // Space the attempts so that the last address is tried before a client's request times out.
        let share_ms = CLIENT_HOP_MS / (addrs.len() as u64 + 1);
        self.interval = Duration::from_millis(share_ms.clamp(NEXT_ADDRESS_MS.0, NEXT_ADDRESS_MS.1));
        self.untried = Some(addrs);
    }

    fn fail(&mut self, why: String, now: Instant) {
        self.next_at = now;
        if !self.failures.contains(&why) {
            self.failures.push(why);
        }
    }

    /// When the next address is tried, if one is left.
    pub(super) fn due(&self) -> Option<Instant> {
        self.untried.as_ref().and_then(VecDeque::front).map(|_| self.next_at)
    }

    fn is_lost(&self) -> bool {
        self.attempts.is_empty() && self.untried.as_ref().is_some_and(VecDeque::is_empty)
    }

    /// The error for a race that has timed out.
    pub(super) fn timeout(&self, seconds: f32) -> String {
        match self.untried {
            None => format!("the address of {} was not found within {seconds} s", self.name),
            Some(_) => format!("no answer within {seconds} s"),
        }
    }
}

impl Net {
    /// Dials and says Hello. Failure comes as [`NetEvent::Closed`].
    ///
    /// A name is resolved off the event loop. Nothing can be sent to it before [`NetEvent::Welcomed`].
    pub fn dial(&mut self, addr: &str, hello: Hello) -> ConnId {
        let begun = match addr.parse() {
            Ok(numeric) => self.connect(numeric, hello),
            Err(_) => self.begin_race(addr, hello),
        };
        begun.unwrap_or_else(|why| {
            // Report the failure under a new id, which no real connection has had or will have.
            let conn = self.next_id(self.conns.vacant_key());
            self.pending.push(NetEvent::Closed { conn, why });
            conn
        })
    }

    fn connect(&mut self, peer: SocketAddr, hello: Hello) -> Result<ConnId, String> {
        let session = self.security.credentials().session()?;
        TcpStream::connect(peer)
            .map(|socket| Conn::new(Stream::dialed(socket, session), peer, Phase::Connecting { hello }))
            .and_then(|conn| self.add(conn))
            .map_err(|error| format!("cannot connect to {peer}: {error}"))
    }

    /// Replaces the socket of a dial whose peer has no TLS. The dial keeps its id and its deadline.
    pub(super) fn redial_plain(&mut self, conn: ConnId, hello: Hello, events: &mut Vec<NetEvent>) {
        let Some(found) = super::lookup(&mut self.conns, conn) else { return };
        let peer = found.peer;
        let redialed = TcpStream::connect(peer).and_then(|socket| {
            socket::tune(&socket, Some(hello.role));
            // Closing the old socket deregisters it.
            (found.stream, found.phase) = (Stream::dialed(socket, None), Phase::Connecting { hello });
            (found.readable, found.is_ending, found.awaits_writable) = (false, false, true);
            let interest = found.interest();
            self.poll.registry().register(&mut found.stream.socket, token(conn), interest)
        });
        if let Err(error) = redialed {
            self.lose(conn, format!("cannot connect to {peer}: {error}"), events);
        }
    }

    /// Starts dialing a host name, and returns the dial's id. The next poll tries the first address.
    fn begin_race(&mut self, name: &str, hello: Hello) -> Result<ConnId, String> {
        let known = self.names.look_up(name)?;
        let conn = self.reserve().map_err(|error| format!("cannot dial {name}: {error}"))?;
        let now = Instant::now();
        self.openings.push_back((now + self.hello_timeout, conn));
        let mut race = Race {
            conn,
            name: name.to_owned(),
            hello,
            untried: None,
            attempts: Vec::new(),
            next_at: now,
            interval: Duration::ZERO,
            is_connected: false,
            failures: Vec::new(),
        };
        if let Some(addrs) = known {
            race.resolve(Ok(addrs));
        }
        self.races.push(race);
        Ok(conn)
    }

    /// Advances all dials of host names. Events of single attempts are replaced by events with the dial's id, and
    /// addresses that are due are tried.
    pub(super) fn run_races(&mut self, events: &mut Vec<NetEvent>) {
        while let Some((name, found)) = self.names.answer() {
            let waiting = self.races.iter_mut().filter(|race| race.name == name && race.untried.is_none());
            waiting.for_each(|race| race.resolve(found.clone()));
        }
        for mut race in std::mem::take(&mut self.races) {
            if self.hear_attempts(&mut race, events) {
                race.attempts.into_iter().for_each(|loser| self.close(loser));
                continue;
            }
            self.try_due(&mut race);
            if race.is_lost() {
                self.conns.remove(slot(race.conn));
                events.push(NetEvent::Closed { conn: race.conn, why: race.failures.join("; ") });
            } else {
                self.races.push(race);
            }
        }
    }

    /// Takes the events of a race's attempts out of `events`. Returns whether one of them has won.
    fn hear_attempts(&mut self, race: &mut Race, events: &mut Vec<NetEvent>) -> bool {
        let is_ours = |event: &mut NetEvent| event.conn().is_some_and(|conn| race.attempts.contains(&conn));
        let ours: Vec<NetEvent> = events.extract_if(.., is_ours).collect();
        for event in ours {
            match event {
                NetEvent::Connected { .. } if !race.is_connected => {
                    race.is_connected = true;
                    events.push(NetEvent::Connected { conn: race.conn });
                }
                NetEvent::Welcomed { conn, welcome } if self.rename(conn, race.conn) => {
                    events.push(NetEvent::Welcomed { conn: race.conn, welcome });
                    return true;
                }
                NetEvent::Closed { conn, why } => {
                    race.attempts.retain(|&attempt| attempt != conn);
                    race.fail(why, Instant::now());
                }
                NetEvent::Connected { .. }
                | NetEvent::Welcomed { .. }
                | NetEvent::Opened { .. }
                | NetEvent::Frame { .. }
                | NetEvent::Asked { .. }
                | NetEvent::Redis { .. }
                | NetEvent::Authenticator(_)
                | NetEvent::Drained { .. }
                | NetEvent::Woken => {}
            }
        }
        false
    }

    fn try_due(&mut self, race: &mut Race) {
        let now = Instant::now();
        while race.next_at <= now
            && let Some(peer) = race.untried.as_mut().and_then(VecDeque::pop_front)
        {
            match self.connect(peer, race.hello) {
                Ok(attempt) => {
                    race.attempts.push(attempt);
                    race.next_at = now + race.interval;
                }
                Err(why) => race.fail(why, now),
            }
        }
    }

    /// Moves a connection into a reserved slot. Returns false if it has closed, or cannot be polled under its new id.
    fn rename(&mut self, source: ConnId, target: ConnId) -> bool {
        let Some(found) = super::lookup(&mut self.conns, source) else { return false };
        let interest = found.interest();
        if self.poll.registry().reregister(&mut found.stream.socket, token(target), interest).is_err() {
            return false;
        }
        // The ready and flush lists hold the old id, so the connection counts as on neither.
        (found.is_ready, found.is_dirty) = (false, false);
        let (_, moved) = self.conns.remove(slot(source));
        if let Some((_, place)) = self.conns.get_mut(slot(target)) {
            *place = moved;
        }
        self.mark_ready(target);
        true
    }

    /// Cancels the dial of a host name and closes its attempts. Returns `None` if `conn` is not such a dial.
    pub(super) fn cancel_race(&mut self, conn: ConnId) -> Option<Race> {
        let at = self.races.iter().position(|race| race.conn == conn)?;
        let race = self.races.swap_remove(at);
        self.conns.remove(slot(conn));
        race.attempts.iter().for_each(|&attempt| self.close(attempt));
        Some(race)
    }
}
