//! `/v1/session`: exchanges a password or token for a ticket, which a browser may store, and revokes a ticket.
//!
//! Both are passed to all servers before the response, since a proxy may send the next request to any of them.

use super::actions::{AccessAction, with_random};
use super::{no_tls, refuse_other_origins};
use crate::auth::{issue_ticket, ticket_shown_by};
use crate::gateway::keys::json;
use crate::gateway::operator::ask_gateways;
use crate::gateway::problem::{other_method, wrong};
use crate::gateway::{Answered, Gateway, Next};
use crate::limits::{TICKET_IDLE_MS, TICKET_LIFETIME_MS};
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
            (true, None, Some((user, header))) => open(issuer, user.id, header),
            // If a ticket could be exchanged for another ticket, a session would never expire.
            (true, ..) => Err(wrong("a session begins with a password or a token")),
            (false, Some(id), _) => close(id),
            (false, None, _) => Err(wrong("a session is ended with its ticket")),
        }
    })
}

/// Passes a ticket that is in use to all servers. Ends it here if one of them knows of a logout that this one has missed.
pub(in crate::gateway) fn share_again(ticket: SharedTicket) -> Answered {
    let id = ticket.id;
    ask_gateways(Ask::OpenTicket(ticket), move |replies| match replies.contains(&Ok(Told::TicketClosed)) {
        true => Ok(Next::Access(AccessAction::CloseTicket(id, Box::new(Next::Nothing)))),
        false => Ok(Next::Nothing),
    })
}

fn open(issuer: u32, user: u128, header: Secret) -> Answered {
    with_random(move |random| {
        let issued = issue_ticket(issuer, random, &header).ok_or_else(|| wrong("the login is too long"))?;
        let text = issued.text.expose();
        let body = json!({ "ticket": text, "lifetime_ms": TICKET_LIFETIME_MS, "idle_ms": TICKET_IDLE_MS });
        let ticket = SharedTicket { id: issued.id, user, left_ms: TICKET_LIFETIME_MS, sealed: issued.sealed };
        let share = ask_gateways(Ask::OpenTicket(ticket.clone()), |_| Ok(Next::Respond(json(200, body))))?;
        Ok(Next::Access(AccessAction::OpenTicket(Box::new(ticket), Box::new(share))))
    })
}

fn close(id: TicketId) -> Answered {
    let share = ask_gateways(Ask::CloseTicket(id), |_| Ok(Next::Respond(json(200, json!({})))))?;
    Ok(Next::Access(AccessAction::CloseTicket(id, Box::new(share))))
}
