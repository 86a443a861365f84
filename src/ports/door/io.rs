//! What the door is told, and what it asks of the shell.

use gtstore_cluster::access::audit::Entry;
use gtstore_cluster::access::{Caller, PasswordHash, Refusal};
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ConnId, Now, RequestId};
use gtstore_protocol::wire::client::ClientReply;
use std::sync::Arc;

/// The door's configuration.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Without TLS there are no logins, and the door lets everything pass.
    pub has_tls: bool,
    /// Whether reads and writes are served here, as on a node.
    pub holds_keys: bool,
    /// Takes the entries of the audit trail.
    pub audit: fn(Entry),
    /// A bug for the simulator to catch.
    pub planted: Planted,
}

/// What one call of the door can read, and where its outputs go.
pub struct Context<'a> {
    pub now: Now,
    /// What the transport knows about a connection; `None` once it has closed. No permitted request asks this.
    pub proof: &'a dyn Fn(ConnId) -> Option<Proof>,
    /// The shell carries these out in order, before it handles any event that has passed.
    pub out: &'a mut Vec<Output>,
}

/// An effect that the door requests. A connection that has closed is not an error.
#[derive(Debug)]
pub enum Output {
    /// Whether the cluster asks for logins, so that connections are limited until they are admitted.
    SetClosed(bool),
    /// Answer a Hello, or lift the limits of an HTTP or Redis connection.
    Admit(ConnId),
    /// Limit an HTTP or Redis connection again: it is not logged in.
    Dismiss(ConnId),
    /// Refuse a Hello, and close its connection.
    TurnAway { conn: ConnId, why: Refusal },
    /// Close a connection at once.
    End { conn: ConnId, why: String },
    /// Answer a native request that may not pass.
    Refuse { conn: ConnId, request: RequestId, message: ClientReply },
    /// Compare a password with a hash, which is slow. A checker gets its next one only after it has answered.
    Check { by: Checker, hash: PasswordHash, password: Secret },
    /// Answer the login of a Redis session.
    LoggedIn { conn: ConnId, answer: Result<Arc<Caller>, Refusal> },
    /// Every Redis session must take its [caller](super::Door::caller) again.
    NewCallers,
}

/// One of those who check passwords, side by side.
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
