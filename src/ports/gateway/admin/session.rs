//! `/v1/session`: exchanges a password or token for a ticket, which a browser may store, and revokes a ticket.
//!
//! A proxy may send the next request to any server. So a logout is passed to all before its response. A login need not
//! wait, since a server asks for a ticket that it lacks.

use super::actions::{AccessAction, with_random};
use super::{no_tls, refuse_other_origins};
use crate::auth::{Errand, issue_ticket, ticket_shown_by};
use crate::gateway::keys::json;
use crate::gateway::operator::ask_gateways;
use crate::gateway::problem::{other_method, wrong};
use crate::gateway::{Answered, Gateway, Next};
use crate::limits::{TICKET_IDLE_MS, TICKET_LIFETIME_MS};
use gtstore_access::User;
use gtstore_protocol::http::{Header, Method, Request};
use gtstore_protocol::secret::Secret;
use gtstore_protocol::wire::activity::{Ask, SharedTicket, TicketId, Told};
use serde_json::json;

pub(in crate::gateway) fn session(gateway: &Gateway, request: &Request) -> Answered {
    if !matches!(request.method, Method::Post | Method::Delete) {
        return Err(other_method("a session is posted and deleted", "POST, DELETE"));
    }
    refuse_other_origins(gateway, request)?;
    let (opens, shown) = (request.method == Method::Post, ticket_shown_by(request));
    let header = request.header(Header::Authorization).map(|it| Secret::new(String::from_utf8_lossy(&it)));
    let issuer = gateway.options.id.0 as u32;
    Next::with_caller(move |caller| {
        let caller = caller.ok_or_else(no_tls)?;
        match (opens, shown, caller.user().zip(header)) {
            (true, None, Some((user, header))) => open(issuer, user, header),
            // If a ticket could be exchanged for another ticket, a session would never expire.
            (true, ..) => Err(wrong("a session begins with a password or a token")),
            (false, Some(id), _) => close(id),
            (false, None, _) => Err(wrong("a session is ended with its ticket")),
        }
    })
}

/// Sends a login ticket to all servers, or asks them for one that this server lacks. If a server replies that the
/// ticket's user has logged out, the logout is sent to all servers again.
pub(in crate::gateway) fn run_errand(errand: Errand) -> Answered {
    let (id, is_search, ask) = match errand {
        Errand::Share(ticket) => (ticket.id, false, Ask::OpenTicket(ticket)),
        Errand::Find(id) => (id, true, Ask::FindTicket(id)),
    };
    ask_gateways(ask, move |replies| {
        if replies.contains(&Ok(Told::TicketClosed)) {
            return close(id);
        }
        let found = replies.into_iter().find_map(|reply| {
            let Ok(Told::Ticket(ticket)) = reply else { return None };
            (ticket.id == id).then(|| Box::new(ticket))
        });
        Ok(if is_search { Next::Access(AccessAction::EndSearch(id, found)) } else { Next::Nothing })
    })
}

fn open(issuer: u32, user: &User, header: Secret) -> Answered {
    let (user, salt) = (user.id, user.password.map_or(0, |hash| hash.salt()));
    with_random(move |random| {
        let issued = issue_ticket(issuer, random, &header).ok_or_else(|| wrong("the login is too long"))?;
        let text = issued.text.expose();
        let body = json!({ "ticket": text, "lifetime_ms": TICKET_LIFETIME_MS, "idle_ms": TICKET_IDLE_MS });
        let ticket =
            SharedTicket { id: issued.id, user, salt, left_ms: TICKET_LIFETIME_MS, sealed: issued.sealed };
        Ok(Next::Access(AccessAction::OpenTicket(Box::new(ticket), json(200, body))))
    })
}

fn close(id: TicketId) -> Answered {
    let share = ask_gateways(Ask::CloseTicket(id), |_| Ok(Next::Respond(json(200, json!({})))))?;
    Ok(Next::Access(AccessAction::CloseTicket(id, Box::new(share))))
}
