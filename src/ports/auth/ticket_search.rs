//! Holds the requests whose ticket this server lacks, while the other servers are asked for it.
//!
//! A ticket is a secret that `/v1/session` gives out, and that stands for a password or token. A server lacks a ticket
//! after a restart, or if a request overtakes the message that brings the ticket.

use super::tickets::Errand;
use super::{Authenticator, Context};
use crate::limits::{TICKET_SEARCH_MS, TICKET_SEARCHES_MAX};
use gtstore_protocol::types::{ConnId, Instant};
use gtstore_protocol::wire::activity::TicketId;
use gtstore_protocol::wire::hello::Login;
use std::collections::{BTreeMap, VecDeque};

#[derive(Default)]
pub(super) struct Searches {
    running: BTreeMap<TicketId, Search>,
    /// When the recent searches began, the oldest first.
    begun: VecDeque<Instant>,
}

struct Search {
    until: Instant,
    text: Login,
    conns: Vec<ConnId>,
}

impl Searches {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.running.values().map(|search| search.until).min()
    }
}

impl Authenticator {
    /// Lets a connection's request wait for a search. Returns false if there have been too many lately.
    pub(super) fn await_ticket(&mut self, now: Instant, conn: ConnId, id: TicketId, text: Login) -> bool {
        let Searches { running, begun } = &mut self.searches;
        if let Some(search) = running.get_mut(&id) {
            search.conns.push(conn);
            return true;
        }
        begun.retain(|at| now < at.after_ms(TICKET_SEARCH_MS));
        if begun.len() >= TICKET_SEARCHES_MAX {
            return false;
        }
        begun.push_back(now);
        running.insert(id, Search { until: now.after_ms(TICKET_SEARCH_MS), text, conns: vec![conn] });
        self.errands.push(Errand::Find(id));
        true
    }

    /// Ends the search for a ticket, if one is running. The requests that wait for it resume in the next turn.
    pub(crate) fn end_search(&mut self, now: Instant, id: TicketId) {
        if let Some(search) = self.searches.running.get_mut(&id) {
            search.until = now;
        }
    }

    /// Decides on the requests whose searches have ended or timed out.
    pub(super) fn resume_searchers(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.mono;
        let ended: Vec<_> = self.searches.running.extract_if(.., |_, search| search.until <= now).collect();
        for (id, Search { text, conns, .. }) in ended {
            for conn in conns {
                if self.sessions.get(&conn).is_some_and(|session| session.ticket == Some(id)) {
                    let redeemed = self.tickets.redeem(id, &text);
                    self.take_redeemed(cx, conn, redeemed);
                }
            }
        }
    }
}
