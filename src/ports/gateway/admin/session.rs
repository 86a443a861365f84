//! `/v1/session`: exchanges a password or token for a ticket, which a browser may store, and revokes a ticket.

use super::actions::{AccessAction, with_random};
use super::{no_tls, refuse_other_origins};
use crate::auth::TicketId;
use crate::gateway::keys::json;
use crate::gateway::problem::{other_method, wrong};
use crate::gateway::{Answered, Gateway, Next};
use crate::limits::{TICKET_IDLE_MS, TICKET_LIFETIME_MS};
use gtstore_protocol::http::{Method, Request};
use serde_json::json;

pub(in crate::gateway) fn session(gateway: &Gateway, request: &Request) -> Answered {
    if !matches!(request.method, Method::Post | Method::Delete) {
        return Err(other_method("a session is posted and deleted", "POST, DELETE"));
    }
    refuse_other_origins(gateway, request)?;
    let (opens, shown) = (request.method == Method::Post, TicketId::shown_by(request));
    let issuer = gateway.options.id.0 as u32;
    Next::with_caller(move |caller| match (opens, shown, caller.ok_or_else(no_tls)?.requester().proved_by) {
        (true, None, "password" | "token") => with_random(move |random| {
            let (id, text) = TicketId::new(issuer, random);
            let body = json!({ "ticket": text.expose(), "lifetime_ms": TICKET_LIFETIME_MS, "idle_ms": TICKET_IDLE_MS });
            Ok(Next::Access(AccessAction::OpenTicket(id, json(200, body))))
        }),
        // If a ticket could be exchanged for another ticket, a session would never expire.
        (true, ..) => Err(wrong("a session begins with a password or a token")),
        (false, Some(id), _) => Ok(Next::Access(AccessAction::CloseTicket(id, json(200, json!({}))))),
        (false, None, _) => Err(wrong("a session is ended with its ticket")),
    })
}
