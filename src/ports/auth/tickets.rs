//! Tickets: the secrets that `/v1/session` gives out, each of which stands for a password or token.
//!
//! A ticket stores the credentials of its login, and the gate checks them again at each use. So a ticket ends when its
//! password, token or user does. This module also ends it at a logout, when it expires, and when there are too many.
//!
//! Servers pass tickets to each other with the login encrypted. A receiver checks that login like any other when the
//! ticket is first shown there, so no server has to believe another.

use super::ticket_text::unseal;
use super::{Authenticator, Context, Session};
use crate::limits::{TICKET_IDLE_MS, TICKET_LIFETIME_MS, TICKET_SHARE_MS, TICKETS_MAX};
use bytes::Bytes;
use gtstore_access::{Refusal, Shown};
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::activity::{SharedTicket, TicketId, Told};
use gtstore_protocol::wire::hello::Login;
use std::cmp::Reverse;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct Tickets {
    open: BTreeMap<TicketId, Ticket>,
    /// The tickets whose users have logged out, and when. A late message must not open them again.
    closed: BTreeMap<TicketId, Instant>,
    /// This process's issuer number, once it has issued a ticket.
    issuer: Option<u32>,
    /// When `expire_tickets` must next run: no later than the earliest expiry of a ticket, and at once after a ticket
    /// was removed, so that its sessions end.
    first_end: Option<Instant>,
}

struct Ticket {
    /// `None` until this server has checked the login in `sealed`.
    login: Option<Shown>,
    sealed: Bytes,
    user: u128,
    salt: u128,
    expires: Instant,
    used: Instant,
    /// When the ticket was last passed to the other servers, or received from one.
    shared: Instant,
}

/// What a ticket stands for.
pub(super) enum Redeemed {
    Checked(Shown),
    /// A login that this server has yet to check.
    Unchecked(Login),
    /// This server does not have the ticket, but another server may.
    Unknown,
}

/// A request about a ticket (a login of the web console) that the gateway is to send to all servers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Errand {
    /// Give the other servers a copy of this ticket, which is new or still in use.
    Share(SharedTicket),
    /// Ask the other servers for this ticket, which a request has presented and this server lacks.
    Find(TicketId),
}

impl Ticket {
    fn new(now: Instant, SharedTicket { user, salt, left_ms, sealed, .. }: SharedTicket) -> Self {
        let expires = now.after_ms(left_ms.min(TICKET_LIFETIME_MS));
        // The bytes must not pin the receive buffer.
        Self {
            login: None,
            sealed: Bytes::copy_from_slice(&sealed),
            user,
            salt,
            expires,
            used: now,
            shared: now,
        }
    }

    fn for_others(&self, now: Instant, id: TicketId) -> SharedTicket {
        let left_ms = self.expires.micros_since(now) / 1000;
        SharedTicket { id, user: self.user, salt: self.salt, left_ms, sealed: self.sealed.clone() }
    }

    fn ends(&self) -> Instant {
        self.expires.min(self.used.after_ms(TICKET_IDLE_MS))
    }
}

impl Tickets {
    /// Returns the login that a ticket stands for.
    pub(super) fn redeem(&self, id: TicketId, text: &Login) -> Redeemed {
        let refused = |why| Redeemed::Checked(Shown::Refused(why));
        match self.open.get(&id) {
            Some(Ticket { login: Some(login), .. }) => Redeemed::Checked(login.clone()),
            Some(Ticket { sealed, .. }) => {
                unseal(text, sealed).map_or_else(|| refused(Refusal::WrongLogin), Redeemed::Unchecked)
            }
            None if self.issuer == Some(id.issuer) || self.closed.contains_key(&id) => {
                refused(Refusal::WrongLogin)
            }
            None => Redeemed::Unknown,
        }
    }

    /// Stores the result of checking a ticket's password or token, and returns the login that the request gets. A
    /// correct password is still refused if the ticket has ended during the check, if the user's name now belongs to a
    /// new user, or if the password was changed since and changed back. A refusal is not stored, because this server's
    /// access list may be out of date.
    pub(super) fn note_checked(&mut self, id: TicketId, login: Shown) -> Shown {
        let is_of = |ticket: &Ticket| match login {
            Shown::Password { user, hash } => user == ticket.user && hash.salt() == ticket.salt,
            Shown::Nothing | Shown::Token(_) | Shown::Refused(_) => true,
        };
        match (self.open.get_mut(&id).filter(|ticket| is_of(ticket)), &login) {
            (_, Shown::Nothing | Shown::Refused(_)) => login,
            (Some(ticket), Shown::Token(_) | Shown::Password { .. }) => {
                ticket.login.get_or_insert(login).clone()
            }
            (None, Shown::Token(_) | Shown::Password { .. }) => Shown::Refused(Refusal::WrongLogin),
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.first_end
    }

    fn insert(&mut self, now: Instant, id: TicketId, ticket: Ticket) {
        if self.open.len() >= TICKETS_MAX
            && let Some(spare) = self.spare()
        {
            self.remove(now, spare);
        }
        self.first_end = self.first_end.into_iter().chain([ticket.ends()]).min();
        self.open.insert(id, ticket);
    }

    /// Removes a ticket. Its sessions end before the next request is read.
    fn remove(&mut self, now: Instant, id: TicketId) {
        if self.open.remove(&id).is_some() {
            self.first_end = Some(now);
        }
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
    /// Registers a ticket that stands for the password or token with which a connection has logged in.
    pub(crate) fn open_ticket(&mut self, now: Instant, conn: ConnId, ticket: SharedTicket) {
        let Some(Session { ticket: None, evidence, caller, .. }) = self.sessions.get(&conn) else {
            return;
        };
        let (Some(_), Shown::Token(_) | Shown::Password { .. }) = (caller.user(), &evidence.login) else {
            return;
        };
        let (id, login) = (ticket.id, Some(evidence.login.clone()));
        self.tickets.issuer = Some(id.issuer);
        self.tickets.insert(now, id, Ticket { login, ..Ticket::new(now, ticket.clone()) });
        self.errands.push(Errand::Share(ticket));
    }

    /// Marks a ticket as used. It is passed on now and then, which keeps it alive at the other servers.
    pub(super) fn use_ticket(&mut self, now: Instant, id: TicketId) {
        let Some(ticket) = self.tickets.open.get_mut(&id) else { return };
        ticket.used = now;
        if ticket.shared.after_ms(TICKET_SHARE_MS) <= now {
            ticket.shared = now;
            self.errands.push(Errand::Share(ticket.for_others(now, id)));
        }
    }

    /// Registers a ticket that was just used at another server, unless its user has logged out.
    pub(crate) fn adopt_ticket(&mut self, now: Instant, ticket: SharedTicket) -> Told {
        let id = ticket.id;
        if self.tickets.closed.contains_key(&id) {
            return Told::TicketClosed;
        }
        match self.tickets.open.get_mut(&id) {
            Some(known) => (known.used, known.shared) = (now, now),
            // Without `--tls` there are no logins, and nothing would expire the ticket.
            None if !self.options.has_tls => {}
            None => self.tickets.insert(now, id, Ticket::new(now, ticket)),
        }
        self.end_search(now, id);
        Told::Noted
    }

    /// What this server knows of a ticket that another one lacks.
    pub(crate) fn find_ticket(&self, now: Instant, id: TicketId) -> Told {
        match self.tickets.open.get(&id) {
            Some(ticket) => Told::Ticket(ticket.for_others(now, id)),
            None if self.tickets.closed.contains_key(&id) => Told::TicketClosed,
            None => Told::Noted,
        }
    }

    /// Logs out the connection that has asked for a logout. It stays open for the response, however long that takes.
    pub(crate) fn log_out(&mut self, conn: ConnId) {
        self.sessions.remove(&conn);
    }

    /// Ends a ticket at a logout.
    pub(crate) fn close_ticket(&mut self, now: Instant, id: TicketId) {
        let closed = &mut self.tickets.closed;
        closed.insert(id, now);
        if closed.len() > TICKETS_MAX
            && let Some((&oldest, _)) = closed.iter().min_by_key(|&(_, &at)| at)
        {
            closed.remove(&oldest);
        }
        self.tickets.remove(now, id);
        self.end_search(now, id);
    }

    pub(crate) fn take_errand(&mut self) -> Option<Errand> {
        self.errands.pop()
    }

    /// Removes expired tickets, and ends the sessions of all removed ones. Called in each turn, before any ticket is
    /// redeemed.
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
