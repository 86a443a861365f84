//! Passes a node's requests for `/v1/access/` to a manager, each with its own `Authorization` header.
//!
//! The manager checks that login itself, so a node can do nothing there that the caller has not enabled it to do. A
//! client certificate cannot be passed on.

use crate::gateway::driver::{ask_contact, run};
use crate::gateway::problem::{mismatch, problem};
use crate::gateway::{Answered, Next};
use crate::limits::RELAYED_REPLY_MS;
use bytes::Bytes;
use gtstore_admin::directory::{self, Listed};
use gtstore_admin::exchange::Broadcast;
use gtstore_admin::procedure::broadcast;
use gtstore_admin::servers::NoReply;
use gtstore_protocol::http::{Header, Request, Response};
use gtstore_protocol::limits::activity::RELAYED_BYTES_MAX;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::ClusterId;
use gtstore_protocol::wire::activity::{ActivityReply, Ask, RelayedRequest, Told};
use gtstore_protocol::wire::operator::OperatorRequest;
use serde_json::Value;

/// Has a manager answer a request, as if it had this method.
pub(super) fn relay(method: &'static str, request: Request) -> Answered {
    if request.header(Header::Authorization).is_none() {
        return Err(manager_only("a node cannot pass on a client certificate; use a password or a token"));
    }
    ask_contact(move |_, contact| {
        if contact.table.as_ref().is_none_or(|table| table.level < Level::ELEVEN) {
            return Err(manager_only("a node passes this on only once the upgrade is finished"));
        }
        let relay = Relay { cluster: contact.status.cluster_id, method, request };
        run(directory::managers(&contact), |managers| relay.ask(managers, "none is known"))
    })
}

struct Relay {
    cluster: ClusterId,
    method: &'static str,
    request: Request,
}

impl Relay {
    /// Sends the request to the last of `managers`, and to the one before it if that fails. The list initially ends
    /// with the acting manager. `why` says why the previous attempt has failed.
    fn ask(self, mut managers: Vec<Listed>, why: &str) -> Answered {
        let Some(manager) = managers.pop() else {
            return Err(problem(
                503,
                "unavailable",
                &format!("no manager answers, so nothing was done: {why}"),
            ));
        };
        let bytes = self.encoded(&manager.at.addr);
        if bytes.len() > RELAYED_BYTES_MAX {
            return Err(manager_only("the request is too long for a node to pass on"));
        }
        let request = OperatorRequest::Activity(Box::new(Ask::Access(RelayedRequest { bytes })));
        let sent = Broadcast {
            cluster: self.cluster,
            servers: vec![manager.at],
            request,
            timeout_ms: RELAYED_REPLY_MS,
        };
        run(broadcast::<ActivityReply>(sent), move |mut replies| match replies.pop() {
            Some(Ok(ActivityReply::Told(Told::Access { status, body }))) => response(status, body),
            Some(Err(NoReply::Silent(why))) if self.method != "GET" => {
                let text = format!("the manager has not answered, so the outcome is unknown: {why}");
                Err(problem(504, "unknown_outcome", &text))
            }
            Some(Err(why)) => self.ask(managers, &why.to_string()),
            Some(Ok(_)) | None => Err(mismatch()),
        })
    }

    /// Encodes the HTTP request for the manager at `host`. That goes into the `Host` header, from which the manager may
    /// take its own address for an invitation.
    fn encoded(&self, host: &str) -> Bytes {
        let Self { method, request, .. } = self;
        let headers = format!("Host: {host}\r\nContent-Length: {}\r\nAuthorization: ", request.body.len());
        let (target, login) = (request.target(), request.header(Header::Authorization).unwrap_or_default());
        let parts: [&[u8]; 8] = [
            method.as_bytes(),
            b" ",
            &target,
            b" HTTP/1.1\r\n",
            headers.as_bytes(),
            &login,
            b"\r\n\r\n",
            &request.body,
        ];
        parts.concat().into()
    }
}

fn response(status: u16, body: Option<Bytes>) -> Answered {
    let body = body.ok_or_else(|| manager_only("the response is too long for a node to pass on"))?;
    if status < 400 {
        return Ok(Next::Respond(Response::new(status, "application/json", body)));
    }
    let fields: Value = serde_json::from_slice(&body).map_err(|_| mismatch())?;
    let code = fields["code"].as_str().filter(|code| code.bytes().all(|byte| byte.is_ascii_graphic()));
    Err(Response { body, ..problem(status, code.ok_or_else(mismatch)?, "") })
}

fn manager_only(why: &str) -> Response {
    problem(409, "manager_only", &format!("{why}. A manager answers it; see /v1/cluster/targets"))
}
