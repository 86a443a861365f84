//! What the handlers for access need besides calls: random numbers, login tickets, password hashes, and timers.

use crate::gateway::ask::ask_all;
use crate::gateway::problem::problem;
use crate::gateway::{Answered, Gateway, Next, Output, Requester};
use crate::limits::{ACCESS_REPLY_MS, NEW_PASSWORDS_MAX};
use gtstore_access::PasswordHash;
use gtstore_protocol::client::{Error, ErrorKind};
use gtstore_protocol::http::Response;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ConnId, Instant, Now};
use gtstore_protocol::wire::activity::{SharedTicket, TicketId};
use ring::hmac;
use std::collections::VecDeque;
use std::fmt;

type WithHash = Box<dyn FnOnce(PasswordHash) -> Answered + Send>;

/// An action that a handler for users or logins needs, other than a plain call to a server.
pub(in crate::gateway) enum AccessAction {
    /// Register a ticket that stands for the request's login, and respond.
    OpenTicket(Box<SharedTicket>, Response),
    /// Report what the other servers know of a ticket that this one lacks.
    EndSearch(TicketId, Option<Box<SharedTicket>>),
    /// Revoke a ticket, and continue.
    CloseTicket(TicketId, Box<Next>),
    /// Hash a new password with this salt, and continue.
    Hash(Secret, u128, WithHash),
    /// Make one call to the local manager, with a timeout. A standby never answers a call that coincides with a
    /// takeover.
    Timed(Box<Next>),
    /// Continue at this time, which is no earlier than that of any request that waits already.
    At(Instant, Box<Next>),
}

/// What the gateway asks the service to do for a handler of users or logins.
#[derive(Clone, PartialEq, Debug)]
pub enum AccessOrder {
    OpenTicket(ConnId, SharedTicket),
    /// End a ticket. The connection is the one that has asked for that, if it is at this server.
    CloseTicket(Option<ConnId>, TicketId),
    EndSearch(TicketId, Option<SharedTicket>),
    /// Hash a password with a salt, outside the event loop. The results come back in the order of the requests.
    Hash(Secret, u128),
}

#[derive(Default)]
pub(in crate::gateway) struct AccessState {
    /// The HMAC key from which random numbers are derived, and how many numbers have been drawn.
    seed: Option<(hmac::Key, u64)>,
    hashing: VecDeque<(Requester, WithHash)>,
    /// The calls that have a timeout, each with its deadline. Some may have completed already.
    timed: VecDeque<(Instant, u64)>,
    paused: VecDeque<Paused>,
}

/// A request that waits for a time.
struct Paused {
    until: Instant,
    requester: Requester,
    next: Box<Next>,
}

impl fmt::Debug for AccessState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessState").field("timed", &self.timed).finish_non_exhaustive()
    }
}

impl AccessState {
    pub(in crate::gateway) fn deadline(&self) -> Option<Instant> {
        self.timed
            .front()
            .map(|first| first.0)
            .into_iter()
            .chain(self.paused.front().map(|first| first.until))
            .min()
    }
}

/// Continues with 256 bits that are fit for a secret: the HMAC-SHA-256 of a counter, keyed by the seed.
pub(super) fn with_random(then: impl FnOnce([u128; 2]) -> Answered + Send + 'static) -> Answered {
    ask_all(Vec::new(), 0, |gateway, _, _| {
        let seed = gateway.access.seed.as_mut();
        let (key, drawn) =
            seed.ok_or_else(|| problem(500, "internal", "this server has no random numbers"))?;
        *drawn += 1;
        let tag = hmac::sign(key, &drawn.to_le_bytes());
        let (halves, _) = tag.as_ref().as_chunks();
        then([halves[0], halves[1]].map(u128::from_le_bytes))
    })
}

impl Gateway {
    /// Gives the gateway the secret random bits from which it derives tickets, tokens, invitations and salts.
    #[must_use]
    pub fn with_seed(mut self, seed: [u128; 2]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, seed.map(u128::to_le_bytes).as_flattened());
        self.access.seed = Some((key, 0));
        self
    }

    pub(in crate::gateway) fn run_access_action(
        &mut self,
        now: Now,
        requester: Option<Requester>,
        action: AccessAction,
        out: &mut Vec<Output>,
    ) {
        match (action, requester) {
            (AccessAction::CloseTicket(ticket, next), requester) => {
                let conn = requester.as_ref().map(|requester| requester.conn);
                out.push(Output::AccessOrder(AccessOrder::CloseTicket(conn, ticket)));
                self.go_on(now, requester, Ok(*next), out);
            }
            (AccessAction::EndSearch(id, found), _) => {
                out.push(Output::AccessOrder(AccessOrder::EndSearch(id, found.map(|ticket| *ticket))));
            }
            (
                AccessAction::OpenTicket(..)
                | AccessAction::Hash(..)
                | AccessAction::Timed(_)
                | AccessAction::At(..),
                None,
            ) => {}
            (AccessAction::At(until, next), Some(requester)) => {
                self.access.paused.push_back(Paused { until, requester, next });
            }
            (AccessAction::OpenTicket(ticket, response), Some(requester)) => {
                out.push(Output::AccessOrder(AccessOrder::OpenTicket(requester.conn, *ticket)));
                self.respond(now, requester, response, out);
            }
            (AccessAction::Hash(..), Some(requester)) if self.access.hashing.len() >= NEW_PASSWORDS_MAX => {
                let text = "too many new passwords wait to be hashed; nothing was done: ask again";
                self.respond(now, requester, problem(429, "overloaded", text), out);
            }
            (AccessAction::Hash(password, salt, then), Some(requester)) => {
                out.push(Output::AccessOrder(AccessOrder::Hash(password, salt)));
                self.access.hashing.push_back((requester, then));
            }
            (AccessAction::Timed(next), Some(requester)) => {
                let first = self.last_call + 1;
                self.go_on(now, Some(requester), Ok(*next), out);
                let due = now.mono.after_ms(ACCESS_REPLY_MS);
                self.access.timed.retain(|(_, call)| self.calls.contains_key(call));
                self.access.timed.extend((first..=self.last_call).map(|call| (due, call)));
            }
        }
    }

    pub(in crate::gateway) fn hashed(&mut self, now: Now, hash: Option<PasswordHash>, out: &mut Vec<Output>) {
        let Some((requester, then)) = self.access.hashing.pop_front() else { return };
        let next =
            hash.ok_or_else(|| problem(500, "internal", "the password cannot be hashed")).and_then(then);
        self.go_on(now, Some(requester), next, out);
    }

    pub(in crate::gateway) fn expire_access_calls(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some(paused) = self.access.paused.pop_front_if(|first| first.until <= now.mono) {
            self.go_on(now, Some(paused.requester), Ok(*paused.next), out);
        }
        while let Some((_, call)) = self.access.timed.pop_front_if(|first| first.0 <= now.mono) {
            let text = "the acting manager has not answered in time, so the outcome is unknown";
            self.done(now, call, Err(Error::new(ErrorKind::Unknown, text)), out);
        }
    }
}
