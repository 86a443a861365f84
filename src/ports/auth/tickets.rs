//! Tickets: the secrets that `/v1/session` gives out, each of which stands for a password or token at this process.
//!
//! A ticket stores the credentials of its login, and the gate checks them again at each use. So a ticket ends when its
//! password, token or user does. This module also ends it at a logout, when it expires, and when there are too many.

use super::login::login_in_header;
use super::{Authenticator, Context, Session};
use crate::limits::{TICKET_IDLE_MS, TICKET_LIFETIME_MS, TICKETS_MAX};
use gtstore_access::{Refusal, Shown};
use gtstore_protocol::certificate::Fingerprint;
use gtstore_protocol::http::{Header, Request};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::hello::Login;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const PREFIX: &str = "gtsw_";

/// What a server keeps of a ticket's text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TicketId {
    /// A random number that identifies the process that has issued the ticket.
    issuer: u32,
    digest: [u8; 32],
}

#[derive(Default)]
pub(super) struct Tickets {
    open: BTreeMap<TicketId, Ticket>,
    /// This process's issuer number, once it has issued a ticket.
    issuer: Option<u32>,
    /// A lower bound on when the first ticket expires.
    first_end: Option<Instant>,
}

struct Ticket {
    login: Shown,
    user: u128,
    made: Instant,
    used: Instant,
}

impl TicketId {
    /// A new ticket from 256 random bits, and its text.
    pub(crate) fn new(issuer: u32, random: [u128; 2]) -> (Self, Secret) {
        let text = format!("{PREFIX}{issuer:08x}{:032x}{:032x}", random[0], random[1]);
        (Self { issuer, digest: Fingerprint::of(text.as_bytes()).0 }, Secret::new(text))
    }

    /// The ticket that a request shows, valid or not.
    pub(crate) fn shown_by(request: &Request) -> Option<Self> {
        let header = request.header(Header::Authorization)?;
        Self::of(&login_in_header(&Secret::new(String::from_utf8_lossy(&header)))?)
    }

    pub(super) fn of(login: &Login) -> Option<Self> {
        let Login::Token(text) = login else { return None };
        let issuer = u32::from_str_radix(text.expose().strip_prefix(PREFIX)?.get(..8)?, 16).ok()?;
        Some(Self { issuer, digest: Fingerprint::of(text.expose().as_bytes()).0 })
    }
}

impl Ticket {
    fn ends(&self) -> Instant {
        self.made.after_ms(TICKET_LIFETIME_MS).min(self.used.after_ms(TICKET_IDLE_MS))
    }
}

impl Tickets {
    /// Returns the login that a ticket stands for, and marks the ticket as used. A ticket of another process counts as
    /// no login rather than a wrong one, so that the web console can distinguish a restart or a load balancer from an
    /// expired login.
    pub(super) fn redeem(&mut self, id: TicketId, now: Instant) -> Shown {
        match self.open.get_mut(&id) {
            Some(ticket) => {
                ticket.used = now;
                ticket.login.clone()
            }
            None if self.issuer == Some(id.issuer) => Shown::Refused(Refusal::WrongLogin),
            None => Shown::Refused(Refusal::NoLogin),
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.first_end
    }

    /// The ticket to evict: the least recently used one of the user who has the most, so that no user can log the
    /// others out.
    fn spare(&self) -> Option<TicketId> {
        let mut counts = BTreeMap::<u128, usize>::new();
        self.open.values().for_each(|ticket| *counts.entry(ticket.user).or_default() += 1);
        self.open.iter().max_by_key(|(_, it)| (counts.get(&it.user), Reverse(it.used))).map(|(&id, _)| id)
    }
}

impl Authenticator {
    /// Registers a session token (ticket) that stands for the password or token with which a connection has logged in.
    pub(crate) fn open_ticket(&mut self, cx: &mut Context<'_>, conn: ConnId, id: TicketId) {
        let Some(Session { ticket: None, evidence, caller, .. }) = self.sessions.get(&conn) else {
            return;
        };
        let (Some(user), Shown::Token(_) | Shown::Password { .. }) = (caller.user(), &evidence.login) else {
            return;
        };
        let ticket =
            Ticket { login: evidence.login.clone(), user: user.id, made: cx.now.mono, used: cx.now.mono };
        if self.tickets.open.len() >= TICKETS_MAX
            && let Some(spare) = self.tickets.spare()
        {
            self.close_ticket(cx, spare);
        }
        self.tickets.issuer = Some(id.issuer);
        self.tickets.first_end = self.tickets.first_end.into_iter().chain([ticket.ends()]).min();
        self.tickets.open.insert(id, ticket);
    }

    pub(crate) fn close_ticket(&mut self, cx: &mut Context<'_>, id: TicketId) {
        self.tickets.open.remove(&id);
        self.end_ticketless(cx);
    }

    /// Removes expired tickets, and ends their sessions. Called in each turn, before any ticket is redeemed.
    pub(super) fn expire_tickets(&mut self, cx: &mut Context<'_>) {
        if self.tickets.first_end.is_some_and(|end| end <= cx.now.mono) {
            self.tickets.open.retain(|_, ticket| cx.now.mono < ticket.ends());
            self.tickets.first_end = self.tickets.open.values().map(Ticket::ends).min();
            self.end_ticketless(cx);
        }
    }

    /// Ends the sessions whose ticket has expired or was revoked, which also ends their event streams.
    fn end_ticketless(&mut self, cx: &mut Context<'_>) {
        let ended = Shown::Refused(Refusal::WrongLogin);
        for session in self.sessions.values_mut() {
            if session.ticket.is_some_and(|id| !self.tickets.open.contains_key(&id)) {
                session.evidence.login = ended.clone();
            }
        }
        self.review(cx, |session| session.evidence.login == ended);
    }
}
