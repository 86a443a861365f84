//! Serves the requests for `/v1/access/` that nodes pass to a manager.
//!
//! Each gets a pseudo-connection without a certificate, and then takes the way of any HTTP request. So only its own
//! login gives it rights.

use super::{Context, Output, Service};
use crate::gateway::redis::Name;
use crate::limits::{RELAYED_REPLY_MS, RELAYED_REQUESTS_MAX};
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::http::{Decoder, Part, Response};
use gtstore_protocol::limits::activity::RELAYED_BYTES_MAX;
use gtstore_protocol::transport::NetEvent;
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::activity::{ActivityReply, RelayedRequest, Told};
use std::collections::BTreeMap;

/// The first id of a pseudo-connection. Sockets have lower ids, and Redis commands over HTTP have higher ones.
const FIRST: u64 = 1 << 62;

#[derive(Default)]
pub(super) struct Relayed {
    open: BTreeMap<ConnId, Open>,
    /// The requests that the authenticator gets in the next turn.
    arrived: Vec<NetEvent>,
    count: u64,
}

/// A request that has no response yet.
struct Open {
    sender: Name,
    proof: Proof,
    /// When the node stops waiting.
    until: Instant,
}

impl Relayed {
    pub(super) fn proof(&self, conn: ConnId) -> Option<Proof> {
        self.open.get(&conn).map(|open| open.proof.clone())
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        (!self.arrived.is_empty()).then_some(Instant(0))
    }

    pub(super) fn take_arrived(&mut self, events: &mut Vec<NetEvent>) {
        events.append(&mut self.arrived);
    }
}

impl Service {
    /// Takes a request that a node has passed on. It is answered by an [`Output::RelayedResponse`].
    ///
    /// # Errors
    /// Why it is not served.
    pub fn take_relayed(
        &mut self,
        cx: &mut Context<'_>,
        sender: (ConnId, RequestId),
        relayed: &RelayedRequest,
    ) -> Result<(), &'static str> {
        if self.gateway.is_none() || self.auth.options.holds_keys {
            return Err("this is no manager with an HTTP port");
        }
        let Relayed { open, arrived, count } = &mut self.relayed;
        open.retain(|_, it| cx.now.mono < it.until);
        if open.len() >= RELAYED_REQUESTS_MAX {
            return Err("too many requests about access are in flight");
        }
        let mut decoder = Decoder::default();
        decoder.extend(&relayed.bytes);
        let mut request = match decoder.next_part() {
            Ok(Some(Part::Request(request))) if request.target().starts_with(b"/v1/access/") => request,
            Ok(_) | Err(_) => return Err("this is no request for /v1/access/"),
        };
        // The node has checked the client's `Host`, and has put in the name under which it knows this manager.
        request.is_host_certified = true;
        let proof = Proof { certificate: None, ..(cx.proof)(sender.0).ok_or("the node is gone")? };
        *count += 1;
        let conn = ConnId(FIRST + *count);
        open.insert(conn, Open { sender, proof, until: cx.now.mono.after_ms(RELAYED_REPLY_MS.into()) });
        arrived.push(NetEvent::Asked { conn, request: Ok(request) });
        Ok(())
    }

    /// Moves the relayed requests whose logins are decided from `events` to the gateway.
    pub(super) fn serve_relayed(&mut self, cx: &mut Context<'_>, events: &mut Vec<NetEvent>) {
        if self.relayed.count == 0 {
            return;
        }
        let is_relayed =
            |event: &mut NetEvent| matches!(event, NetEvent::Asked { conn, .. } if conn.0 >= FIRST);
        for event in events.extract_if(.., is_relayed) {
            if let NetEvent::Asked { conn, request } = event {
                self.asked(cx, conn, request);
            }
        }
    }

    /// The output that sends an HTTP response to its client, or to the node that has passed its request on.
    pub(super) fn deliver(&mut self, conn: ConnId, response: Response) -> Output {
        let Some(Open { sender, .. }) = self.relayed.open.remove(&conn) else {
            return Output::Respond { conn, response };
        };
        self.auth.log_out(conn);
        let body = Some(response.body).filter(|body| body.len() <= RELAYED_BYTES_MAX);
        let message = Box::new(ActivityReply::Told(Told::Access { status: response.status, body }));
        Output::RelayedResponse { conn: sender.0, request: sender.1, message }
    }
}
