//! Takes a connection from its first byte to a *settled* stream, which is either plain or encrypted with a verified
//! peer.
//!
//! An incoming TLS handshake costs as much CPU time as a hundred requests, and anybody can start one. Incoming
//! handshakes therefore queue in [`unauthenticated`](super::unauthenticated) for a limited share of the event loop's
//! time. Outgoing handshakes are few, and do not queue.

use super::conn::{Conn, Phase};
use super::stream::Failure;
use super::trust::Trust;
use super::{AuthEvent, Net, NetEvent, Proof, lookup};
use crate::tls::{Credentials, Tls};
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::types::ConnId;
use std::fmt;
use std::sync::Arc;
use std::time::Instant;

/// How a process encrypts, and whom it trusts.
#[derive(Default)]
pub(super) struct Security {
    /// A server's keys, with which it accepts and dials.
    pub(super) tls: Option<Tls>,
    /// The credentials with which a client dials. They are unused if `tls` is set.
    credentials: Credentials,
    /// The generation of `credentials` at the last check for a renewed certificate.
    generation: u64,
    /// Whether the cluster is secure, that is, requires logins.
    pub(super) is_closed: bool,
    /// The Redis listener whose clients need no login, if there is one.
    pub(super) guests_at: Option<std::net::SocketAddr>,
    pub(super) trust: Trust,
}

impl Security {
    /// Whether a connection may stay without a login. It is still the first to be closed when slots run short.
    pub(super) fn is_guest(&self, conn: &Conn) -> bool {
        let (Some(bound), Phase::Redis(redis)) = (self.guests_at, &conn.phase) else { return false };
        bound.port() == redis.local.port() && (bound.ip().is_unspecified() || bound.ip() == redis.local.ip())
    }

    /// The credentials for the next dial.
    pub(super) fn credentials(&self) -> Credentials {
        self.tls.as_ref().map_or_else(|| self.credentials.clone(), Tls::credentials)
    }

    /// Whether a dial may be repeated without TLS: only by a server, and only while its cluster is open.
    fn may_fall_back(&self) -> bool {
        self.tls.is_some() && !self.is_closed
    }

    /// On a server, parses and checks the peer's certificate after the handshake. A peer that this server has dialed
    /// must have a cluster member's certificate.
    fn identify(&self, conn: &Conn) -> Result<Option<Certificate>, String> {
        let (Some(tls), Some(der)) = (&self.tls, conn.stream.chain().first()) else { return Ok(None) };
        let certificate = Certificate::read(der, tls.member_name())
            .map_err(|why| format!("its certificate cannot be used: {why}"))?;
        if conn.is_dialed && !certificate.is_member {
            return Err(format!("its certificate lacks the member name {}", tls.member_name()));
        }
        self.trust.check(tls, conn, &certificate)?;
        Ok(Some(certificate))
    }
}

impl fmt::Debug for Security {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Security")
            .field("tls", &self.tls)
            .field("is_closed", &self.is_closed)
            .finish_non_exhaustive()
    }
}

impl Net {
    /// Enables TLS for a server. The cluster is assumed to require logins until [`set_closed`](Self::set_closed) says
    /// otherwise, and every Hello waits for the caller's decision: see [`AuthEvent`].
    pub fn set_tls(&mut self, tls: Tls) {
        (self.security.tls, self.security.is_closed) = (Some(tls), true);
    }

    /// Sets what a client dials with.
    pub fn set_credentials(&mut self, credentials: Credentials) {
        (self.security.generation, self.security.credentials) = (credentials.generation(), credentials);
    }

    /// Whether a client's certificate has been renewed since the last call. The client should then reconnect, because
    /// servers close a connection when the certificate that it was opened with expires.
    pub fn take_renewal(&mut self) -> bool {
        let generation = self.security.credentials.generation();
        std::mem::replace(&mut self.security.generation, generation) != generation
    }

    /// The server's keys, if it has TLS.
    #[must_use]
    pub fn tls(&self) -> Option<&Tls> {
        self.security.tls.as_ref()
    }

    /// The peer's address and certificate, and whether the connection is encrypted; `None` if it has closed.
    #[must_use]
    pub fn proof(&self, conn: ConnId) -> Option<Proof> {
        let found = self.find(conn)?;
        let (is_encrypted, certificate) = (found.stream.is_encrypted(), found.certificate.clone());
        Some(Proof { peer: found.peer, is_encrypted, certificate })
    }

    /// Handles incoming bytes on a connection that is not yet known to be plain, or is still in its TLS handshake.
    pub(super) fn secure(&mut self, conn: ConnId, events: &mut Vec<NetEvent>) {
        let Some(found) = lookup(&mut self.conns, conn).filter(|found| found.readable) else { return };
        if found.is_dialed {
            return self.shake_hands(conn, events);
        }
        if let Some(tls) = self.security.tls.as_ref().filter(|_| !found.stream.is_in_handshake())
            && let Err(error) = found.stream.decide(tls)
        {
            return self.lose(conn, error.to_string(), events);
        }
        if found.stream.is_settled() {
            self.settle(conn, events);
        } else if found.stream.is_in_handshake() {
            self.unauthenticated.queue_handshake(found.peer, conn);
        } else if found.is_ending {
            self.lose(conn, "closed by the other side".to_owned(), events);
        } else {
            found.readable = false;
        }
    }

    /// Advances incoming TLS handshakes within their share of this turn. An otherwise idle turn always advances one.
    pub(super) fn run_handshakes(&mut self, events: &mut Vec<NetEvent>) {
        if !self.unauthenticated.has_handshakes() {
            return;
        }
        let (mut now, mut is_idle) = (Instant::now(), events.is_empty() && !self.has_unread());
        self.unauthenticated.earn(now);
        while (is_idle || self.unauthenticated.has_credit())
            && let Some(conn) = self.unauthenticated.next_handshake()
        {
            self.shake_hands(conn, events);
            let began = std::mem::replace(&mut now, Instant::now());
            if std::mem::take(&mut is_idle) {
                return;
            }
            self.unauthenticated.spend(now - began);
        }
    }

    pub(super) fn shake_hands(&mut self, conn: ConnId, events: &mut Vec<NetEvent>) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        if let Err(failure) = found.stream.shake_hands() {
            return self.fail_handshake(conn, failure, events);
        }
        found.readable = found.stream.is_settled();
        if found.stream.has_unsent() {
            self.mark_dirty(conn);
        }
        let Some(found) = lookup(&mut self.conns, conn).filter(|found| found.stream.is_settled()) else {
            return;
        };
        match self.security.identify(found) {
            Ok(certificate) => {
                found.certificate = certificate.map(Arc::new);
                self.settle(conn, events);
            }
            Err(why) => self.fail_handshake(conn, Failure::Untrusted(why), events),
        }
    }

    /// Starts the application protocol on a connection that has just turned out plain or finished its TLS handshake.
    pub(super) fn settle(&mut self, conn: ConnId, events: &mut Vec<NetEvent>) {
        let Some(found) = self.find(conn) else { return };
        if found.is_dialed {
            self.say_hello(conn);
        } else if found.is_client() {
            events.extend(found.redis_accepted(conn));
            if !self.security.is_closed {
                self.release(conn);
            }
        }
        self.mark_ready(conn);
    }

    fn fail_handshake(&mut self, conn: ConnId, failure: Failure, events: &mut Vec<NetEvent>) {
        let Some(found) = self.find(conn) else { return };
        let (peer, is_dialed) = (found.peer, found.is_dialed);
        match (&failure, &found.phase) {
            (Failure::Plain | Failure::Unanswered, &Phase::AwaitsWelcome { hello })
                if self.security.may_fall_back() =>
            {
                return self.redial_plain(conn, hello, events);
            }
            (Failure::Untrusted(why), _) => {
                if self.security.tls.is_some() {
                    events.push(NetEvent::Authenticator(AuthEvent::Untrusted { peer, why: why.clone() }));
                }
                if !is_dialed {
                    self.warn_closed(conn, why);
                }
            }
            (Failure::Plain, _) if !is_dialed => self.warn_closed(conn, &"its TLS handshake is malformed"),
            (Failure::Distrusted(_) | Failure::Other(_), _) if !is_dialed => self.warn_closed(conn, &failure),
            // No warning here: a dial's failure is logged by its caller, and a peer that only hangs up is harmless.
            (
                Failure::Plain
                | Failure::Unanswered
                | Failure::Broken(_)
                | Failure::Distrusted(_)
                | Failure::Other(_),
                _,
            ) => {}
        }
        self.lose(conn, failure.to_string(), events);
    }
}
