//! Closes connections whose certificate was valid at the handshake but no longer is.
//!
//! | since the handshake | ends |
//! |---|---|
//! | its CA was removed from the directory | accepted and dialed connections |
//! | it was revoked, or has expired | dialed connections; the caller judges the accepted ones with their logins |

use super::conn::Conn;
use super::{AuthEvent, Net, NetEvent, lookup, now_if_due};
use crate::clock;
use crate::limits::{HANDSHAKE_SHARE, HANDSHAKE_TIME_PER_TURN, TRUST_SWEEP_EVERY};
use crate::tls::{Side, Tls};
use gtstore_protocol::certificate::Certificate;
use gtstore_protocol::types::{ConnId, WallMs};
use std::time::Instant;

const REVOKED: &str = "its certificate is revoked";
const EXPIRED: &str = "its certificate has expired";
const AUTHORITY_REMOVED: &str = "the CA of its certificate is no longer trusted";

/// Returns until when a certificate is accepted, or `None` if it is revoked. See [`Net::trust_until`].
type LastsUntil = dyn Fn(&Certificate) -> Option<WallMs> + Send + Sync;

/// The state for rechecking the certificates of open connections after their handshakes.
pub(super) struct Trust {
    lasts_until: Box<LastsUntil>,
    /// The number of CA removals ([`Tls::removals`]) at the last sweep. A connection that was verified at a lower count
    /// must be verified again.
    pub(super) removals: u64,
    sweep_at: Instant,
}

impl Default for Trust {
    fn default() -> Self {
        Self {
            lasts_until: Box::new(|certificate| Some(certificate.ends)),
            removals: 0,
            sweep_at: Instant::now(),
        }
    }
}

impl Trust {
    /// Checks that a connection may go on with the certificate that its handshake has verified.
    pub(super) fn check(
        &self,
        tls: &Tls,
        conn: &Conn,
        certificate: &Certificate,
    ) -> Result<(), &'static str> {
        let side = if conn.is_dialed { Side::Server } else { Side::Client };
        if conn.removals < self.removals && !tls.trusts(side, certificate, conn.stream.chain()) {
            return Err(AUTHORITY_REMOVED);
        }
        if conn.is_dialed && (self.lasts_until)(certificate).ok_or(REVOKED)? <= clock::wall() {
            return Err(EXPIRED);
        }
        Ok(())
    }
}

impl Net {
    /// Sets the function that says until when a dialed server's certificate is accepted, or returns `None` if it is
    /// revoked. It applies to open connections at once. By default a certificate is accepted until it expires.
    pub fn trust_until(
        &mut self,
        lasts_until: impl Fn(&Certificate) -> Option<WallMs> + Send + Sync + 'static,
    ) {
        self.security.trust.lasts_until = Box::new(lasts_until);
        self.security.trust.sweep_at = Instant::now();
        self.later(Self::sweep_certificates);
    }

    /// When to next check certificates, if this is a server with TLS.
    pub(super) fn trust_due(&self) -> Option<Instant> {
        self.security.tls.as_ref().map(|_| self.security.trust.sweep_at)
    }

    /// Checks the certificates of open connections, if that is due. Verifying a chain costs nearly as much as a
    /// handshake, so it gets the same limited share of the event loop's time.
    pub(super) fn sweep_certificates(&mut self, events: &mut Vec<NetEvent>) {
        let Some(now) = now_if_due(self.trust_due()) else { return };
        let Some(tls) = self.security.tls.clone() else { return };
        let removals = tls.removals();
        (self.security.trust.removals, self.security.trust.sweep_at) = (removals, now + TRUST_SWEEP_EVERY);
        let is_meant =
            |conn: &Conn| conn.certificate.is_some() && (conn.is_dialed || conn.removals < removals);
        let (doubted, others): (Vec<ConnId>, _) = self
            .conns_where(is_meant)
            .into_iter()
            .partition(|&conn| self.find(conn).is_some_and(|found| found.removals < removals));
        for conn in others {
            self.check_certificate(&tls, conn, events);
        }
        for conn in doubted {
            self.check_certificate(&tls, conn, events);
            if now.elapsed() >= HANDSHAKE_TIME_PER_TURN {
                self.security.trust.sweep_at = now + HANDSHAKE_TIME_PER_TURN * HANDSHAKE_SHARE;
                return;
            }
        }
    }

    fn check_certificate(&mut self, tls: &Tls, conn: ConnId, events: &mut Vec<NetEvent>) {
        let Some(found) = lookup(&mut self.conns, conn) else { return };
        let Some(certificate) = &found.certificate else { return };
        match self.security.trust.check(tls, found, certificate) {
            Ok(()) => found.removals = self.security.trust.removals,
            Err(why) => {
                events.push(NetEvent::Authenticator(AuthEvent::Untrusted {
                    peer: found.peer,
                    why: why.to_owned(),
                }));
                self.reject_and_tell(conn, &why, events);
            }
        }
    }
}
