//! Connects the gateway's routes about access to the authenticator, and to the thread that hashes passwords.

use super::{Context, Output, Service};
use crate::gateway::{self, AccessOrder};
use gtstore_access::{Caller, PasswordHash};
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::activity::{SharedTicket, TicketId, Told};
use std::sync::Arc;

impl Service {
    /// Answers the oldest [`Output::Hash`].
    pub fn hashed(&mut self, cx: &mut Context<'_>, hash: Option<PasswordHash>) {
        self.at_gateway(cx, gateway::Input::Hashed(hash));
    }

    /// Takes over a login of the web console from another server.
    pub fn adopt_ticket(&mut self, now: Instant, ticket: SharedTicket) -> Told {
        self.auth.adopt_ticket(now, ticket)
    }

    /// Answers a server that lacks a login of the web console.
    #[must_use]
    pub fn find_ticket(&self, now: Instant, id: TicketId) -> Told {
        self.auth.find_ticket(now, id)
    }

    /// Has the gateway ask the other servers what the authenticator needs of them.
    pub(super) fn run_errands(&mut self, cx: &mut Context<'_>) {
        while let Some(errand) = self.auth.take_errand() {
            self.at_gateway(cx, gateway::Input::Errand(errand));
        }
    }

    /// Ends a login of the web console, whose user has logged out at another server.
    pub fn close_ticket(&mut self, now: Instant, id: TicketId) -> Told {
        self.auth.close_ticket(now, id);
        Told::TicketClosed
    }

    pub(super) fn do_access_order(&mut self, cx: &mut Context<'_>, order: AccessOrder) {
        match order {
            AccessOrder::OpenTicket(conn, ticket) => self.auth.open_ticket(cx.now.mono, conn, ticket),
            AccessOrder::CloseTicket(conn, id) => {
                conn.into_iter().for_each(|conn| self.auth.log_out(conn));
                self.auth.close_ticket(cx.now.mono, id);
            }
            AccessOrder::EndSearch(id, found) => {
                if let Some(ticket) = found {
                    self.auth.adopt_ticket(cx.now.mono, ticket);
                }
                self.auth.end_search(cx.now.mono, id);
            }
            AccessOrder::Hash(password, salt) => cx.out.push(Output::Hash { password, salt }),
        }
    }

    /// The caller who has sent a request. For a request of the gateway, that is the caller of the HTTP request.
    pub(super) fn sender(&self, conn: ConnId, id: RequestId) -> Option<Arc<Caller>> {
        let gateway = self.gateway.as_ref().filter(|_| conn == gateway::OWN);
        gateway.and_then(|gateway| gateway.requester_of(id)?.1).or_else(|| self.auth.caller(conn))
    }
}
