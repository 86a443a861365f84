//! What the handlers need beyond calls: random numbers, the door's tickets, a password's hash, and a timeout.

use crate::door::TicketId;
use crate::gateway::ask::ask_all;
use crate::gateway::problem::problem;
use crate::gateway::{Answered, Asker, Gateway, Next, Output};
use crate::limits::{ACCESS_REPLY_MS, NEW_PASSWORDS_MAX};
use gtstore_cluster::access::PasswordHash;
use gtstore_protocol::client::{Error, ErrorKind};
use gtstore_protocol::http::Response;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ConnId, Instant, Now};
use ring::hmac;
use std::collections::VecDeque;
use std::fmt;

type WithHash = Box<dyn FnOnce(PasswordHash) -> Answered + Send>;

/// A step of a request.
pub(in crate::gateway) enum Errand {
    /// Let a ticket stand for the request's login, and respond.
    Open(TicketId, Response),
    /// End a ticket, and respond.
    Close(TicketId, Response),
    /// Hash a new password with this salt, and continue.
    Hash(Secret, u128, WithHash),
    /// Make one call to the local manager. A standby never answers one that meets a takeover.
    Timed(Box<Next>),
}

/// What the gateway asks of the service for an errand.
#[derive(Clone, PartialEq, Debug)]
pub enum Chore {
    OpenTicket(ConnId, TicketId),
    CloseTicket(TicketId),
    /// Hash a password with a salt, off the loop. The answers come in order.
    Hash(Secret, u128),
}

#[derive(Default)]
pub(in crate::gateway) struct Errands {
    /// The key of the random numbers, and how many have been drawn.
    seed: Option<(hmac::Key, u64)>,
    hashing: VecDeque<(Asker, WithHash)>,
    /// Calls, which may be done already, and when each is given up.
    timed: VecDeque<(Instant, u64)>,
}

impl fmt::Debug for Errands {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Errands").field("timed", &self.timed).finish_non_exhaustive()
    }
}

impl Errands {
    pub(in crate::gateway) fn deadline(&self) -> Option<Instant> {
        self.timed.front().map(|first| first.0)
    }
}

/// Continues with 256 bits that are fit for a secret: the HMAC-SHA-256 of a counter, keyed by the seed.
pub(super) fn with_random(then: impl FnOnce([u128; 2]) -> Answered + Send + 'static) -> Answered {
    ask_all(Vec::new(), 0, |gateway, _, _| {
        let seed = gateway.errands.seed.as_mut();
        let (key, drawn) =
            seed.ok_or_else(|| problem(500, "internal", "this server has no random numbers"))?;
        *drawn += 1;
        let tag = hmac::sign(key, &drawn.to_le_bytes());
        let (halves, _) = tag.as_ref().as_chunks();
        then([halves[0], halves[1]].map(u128::from_le_bytes))
    })
}

impl Gateway {
    /// Gives it the secret random bits from which it makes tickets, tokens, invitations and salts.
    #[must_use]
    pub fn with_seed(mut self, seed: [u128; 2]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, seed.map(u128::to_le_bytes).as_flattened());
        self.errands.seed = Some((key, 0));
        self
    }

    pub(in crate::gateway) fn run_errand(
        &mut self,
        now: Now,
        asker: Option<Asker>,
        errand: Errand,
        out: &mut Vec<Output>,
    ) {
        let Some(asker) = asker else { return };
        match errand {
            Errand::Open(ticket, response) => {
                out.push(Output::Chore(Chore::OpenTicket(asker.conn, ticket)));
                self.respond(now, asker, response, out);
            }
            Errand::Close(ticket, response) => {
                out.push(Output::Chore(Chore::CloseTicket(ticket)));
                self.respond(now, asker, response, out);
            }
            Errand::Hash(..) if self.errands.hashing.len() >= NEW_PASSWORDS_MAX => {
                let text = "too many new passwords wait to be hashed; nothing was done: ask again";
                self.respond(now, asker, problem(429, "overloaded", text), out);
            }
            Errand::Hash(password, salt, then) => {
                out.push(Output::Chore(Chore::Hash(password, salt)));
                self.errands.hashing.push_back((asker, then));
            }
            Errand::Timed(next) => {
                let first = self.last_call + 1;
                self.go_on(now, Some(asker), Ok(*next), out);
                let due = now.mono.after_ms(ACCESS_REPLY_MS);
                self.errands.timed.retain(|(_, call)| self.calls.contains_key(call));
                self.errands.timed.extend((first..=self.last_call).map(|call| (due, call)));
            }
        }
    }

    pub(in crate::gateway) fn hashed(&mut self, now: Now, hash: Option<PasswordHash>, out: &mut Vec<Output>) {
        let Some((asker, then)) = self.errands.hashing.pop_front() else { return };
        let next =
            hash.ok_or_else(|| problem(500, "internal", "the password cannot be hashed")).and_then(then);
        self.go_on(now, Some(asker), next, out);
    }

    pub(in crate::gateway) fn time_errands(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some((_, call)) = self.errands.timed.pop_front_if(|first| first.0 <= now.mono) {
            let text = "the acting manager has not answered in time, so the outcome is unknown";
            self.done(now, call, Err(Error::new(ErrorKind::Unknown, text)), out);
        }
    }
}
