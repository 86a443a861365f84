//! Holds accepted connections until the caller admits them, and limits what they may cost before that.
//!
//! This applies only to servers with TLS. This module never checks a login itself: it raises an
//! [`AuthEvent`](super::AuthEvent), and the caller decides. A connection that has not logged in is called a *stranger*.

use super::conn::{Conn, Phase, Stranger};
use super::unauthenticated::Quota;
use super::{Net, lookup, now_if_due};
use crate::limits::STRANGER_TIMEOUT;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::hello::{RefusalCause, Refused, Role};
use std::fmt::Display;
use std::time::Duration;

/// The interval between checks for connections that have not logged in on time.
const SWEEP_EVERY: Duration = Duration::from_secs(1);

impl Net {
    /// Sets whether the cluster is secure ("closed"), that is, requires logins. This has no effect without TLS.
    ///
    /// In a secure cluster, the server dials only with TLS, and limits HTTP and Redis connections until they are
    /// admitted. In an open cluster, it redials without TLS if the other side has none.
    pub fn set_closed(&mut self, is_closed: bool) {
        if self.security.tls.is_none()
            || std::mem::replace(&mut self.security.is_closed, is_closed) == is_closed
        {
            return;
        }
        if is_closed {
            let is_plain = |conn: &Conn| conn.stream.is_settled() && !conn.stream.is_encrypted();
            self.end_all(&"the cluster is secure, and this link has no TLS", |conn| {
                conn.is_dialed && is_plain(conn)
            });
        }
        let is_anonymous = |conn: &Conn| {
            matches!(conn.phase, Phase::Web(_) | Phase::Redis(_))
                && conn.stream.is_settled()
                && !conn.is_admitted
        };
        for conn in self.conns_where(is_anonymous) {
            if is_closed { self.hold(conn) } else { self.release(conn) }
        }
    }

    /// Lets a connection in: answers its Hello, or lifts the limits of an HTTP or Redis connection.
    pub fn admit(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn).filter(|found| !found.is_admitted) else { return };
        found.is_admitted = true;
        let knocked =
            if let Phase::Knocks { hello, request } = found.phase { Some((hello, request)) } else { None };
        // A connection that requests a certificate authenticates only with its next message, so its limits stay.
        if !knocked.is_some_and(|(hello, _)| matches!(hello.role, Role::Applicant)) {
            self.release(conn);
        }
        if let Some((hello, request)) = knocked {
            self.later(|net, events| net.answer_hello(conn, hello, request, events));
            self.mark_ready(conn);
        }
    }

    /// Undoes [`admit`](Self::admit) for an HTTP or Redis connection that is no longer logged in.
    pub fn dismiss(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        if std::mem::take(&mut found.is_admitted) && self.security.is_closed {
            self.hold(conn);
        }
    }

    /// Refuses a waiting Hello. After [`RefusalCause::Auth`] a client does not dial again for the same call. Raises no
    /// event.
    pub fn turn_away(&mut self, conn: ConnId, cause: RefusalCause, text: String) {
        if let Some(&Phase::Knocks { hello, request }) = self.find(conn).map(|found| &found.phase) {
            self.refuse(conn, request, &hello, Refused { cause, text });
        }
    }

    /// Closes a connection at once with a rate-limited warning, and raises [`Closed`](super::NetEvent::Closed).
    pub fn end(&mut self, conn: ConnId, why: &dyn Display) {
        self.later(|net, events| net.reject_and_tell(conn, why, events));
    }

    pub(super) fn end_all(&mut self, why: &dyn Display, is_meant: impl Fn(&Conn) -> bool) {
        self.conns_where(is_meant).into_iter().for_each(|conn| self.end(conn, why));
    }

    /// Puts an accepted connection under the byte and time limits for those that have not logged in.
    pub(super) fn hold(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let quota = match found.phase {
            Phase::Web(_) => Quota::Http,
            Phase::Redis(_) => Quota::Redis,
            Phase::AwaitsHello => Quota::Native,
            Phase::Connecting { .. }
            | Phase::AwaitsWelcome { .. }
            | Phase::Asking { .. }
            | Phase::Knocks { .. }
            | Phase::Held { .. }
            | Phase::Serving { .. }
            | Phase::Closing => return,
        };
        found.stranger = Some(Stranger::new(quota));
        self.unauthenticated.enter(quota, found.peer, conn);
    }

    /// Moves an unauthenticated connection to the quota for certificate requests. If that quota is full, another of its
    /// connections is closed.
    pub(super) fn seat_applicant(&mut self, conn: ConnId) {
        if self.unauthenticated.count(Quota::Applicant) >= self.places.applicants_max() {
            self.evict_stranger(&[Quota::Applicant]);
        }
        let Some(Conn { stranger: Some(stranger), peer, .. }) = lookup(&mut self.conns, conn) else { return };
        self.unauthenticated.leave(std::mem::replace(&mut stranger.quota, Quota::Applicant), *peer, conn);
        self.unauthenticated.enter(Quota::Applicant, *peer, conn);
    }

    /// Lifts the limits that applied to a connection before its login, and resumes reading it.
    pub(super) fn release(&mut self, conn: ConnId) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let Some(stranger) = found.stranger.take() else { return };
        self.unauthenticated.leave(stranger.quota, found.peer, conn);
        self.ask_for_body(conn);
        self.mark_ready(conn);
    }

    /// Closes one unauthenticated connection in one of these quotas to free its slot. Returns false if there is none.
    pub(super) fn evict_stranger(&mut self, quotas: &[Quota]) -> bool {
        let conn = self.unauthenticated.first_to_go(quotas);
        conn.map(|conn| self.end(conn, &"it has not logged in, and its place is needed")).is_some()
    }

    /// Closes connections that have not logged in within the timeout. In an open cluster, a client may stay silent for
    /// as long as it likes.
    pub(super) fn sweep_strangers(&mut self) {
        let Some(now) = now_if_due(self.unauthenticated.due()) else { return };
        self.unauthenticated.sweep_at = now + SWEEP_EVERY;
        let is_late = |conn: &Conn| {
            let needs_login = self.security.is_closed && !self.security.is_guest(conn);
            let is_limited = needs_login || conn.stream.is_in_handshake() || conn.is_serving();
            is_limited && conn.stranger.as_ref().is_some_and(|stranger| stranger.due <= now)
        };
        let late: Vec<ConnId> =
            self.unauthenticated.strangers().filter(|&id| self.find(id).is_some_and(is_late)).collect();
        for conn in late {
            self.end(conn, &format_args!("it has not logged in within {} s", STRANGER_TIMEOUT.as_secs()));
        }
    }

    pub(super) fn conns_where(&self, is_meant: impl Fn(&Conn) -> bool) -> Vec<ConnId> {
        self.open_conns().filter(|(_, conn)| is_meant(conn)).map(|(id, _)| id).collect()
    }
}
