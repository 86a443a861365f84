//! The inputs of the authenticator, and the outputs that it asks the shell to carry out.

use gtstore_access::audit::Entry;
use gtstore_access::{Caller, PasswordHash, Refusal};
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ConnId, Now, RequestId};
use gtstore_protocol::wire::client::ClientReply;
use std::sync::Arc;

/// The authenticator's configuration.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Whether the server has TLS. Without it there are no logins, and every request passes.
    pub has_tls: bool,
    /// Whether reads and writes are served here, as on a node.
    pub holds_keys: bool,
    /// The function that receives each entry of the audit trail.
    pub audit: fn(Entry),
    /// A deliberate bug that the simulator can switch on, to prove that its checks detect it.
    pub planted: Planted,
}

/// What one call of the authenticator can read, and where its outputs go.
pub struct Context<'a> {
    pub now: Now,
    /// Returns what the transport knows about a connection, or `None` once it has closed. It is not called for a
    /// request that is permitted.
    pub proof: &'a dyn Fn(ConnId) -> Option<Proof>,
    /// The shell carries out these outputs in order, before it handles any event that the authenticator has passed on.
    pub out: &'a mut Vec<Output>,
}

/// An effect that the authenticator requests. It is not an error if the connection has closed meanwhile.
#[derive(Debug)]
pub enum Output {
    /// Set whether the cluster requires logins. If it does, connections are limited until they are admitted.
    SetClosed(bool),
    /// Accept a native connection's handshake, or lift the pre-login limits of an HTTP or Redis connection.
    Admit(ConnId),
    /// Put an HTTP or Redis connection back under the pre-login limits, because it is not logged in.
    Dismiss(ConnId),
    /// Refuse a Hello, and close its connection.
    TurnAway { conn: ConnId, why: Refusal },
    /// Close a connection at once.
    End { conn: ConnId, why: String },
    /// Answer a native request that is not permitted.
    Refuse { conn: ConnId, request: RequestId, message: ClientReply },
    /// Compare a password with a hash, which is slow. A checker gets its next password only after it has answered.
    Check { by: Checker, hash: PasswordHash, password: Secret },
    /// Answer the login of a Redis session.
    LoggedIn { conn: ConnId, answer: Result<Arc<Caller>, Refusal> },
    /// Every Redis session must fetch its [caller](super::Authenticator::caller) again, since its rights may have
    /// changed.
    NewCallers,
}

/// One of the threads that check passwords in parallel.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Checker {
    /// Runs at the usual priority.
    Usual,
    /// Runs at a low priority, for hosts whose last few passwords were wrong.
    Guesses,
}

impl Checker {
    /// Every variant, in order.
    pub const ALL: [Self; 2] = [Self::Usual, Self::Guesses];
}

impl Context<'_> {
    pub(super) fn is_open(&self, conn: ConnId) -> bool {
        (self.proof)(conn).is_some()
    }

    pub(super) fn end(&mut self, conn: ConnId, why: impl std::fmt::Display) {
        self.out.push(Output::End { conn, why: why.to_string() });
    }
}
