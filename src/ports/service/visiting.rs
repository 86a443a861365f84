//! Connects visits, which are Redis commands posted over HTTP, to their senders: this server's gateway, and the
//! gateways of managers.

use super::{Context, Output, Service};
use crate::gateway;
use crate::gateway::redis::Name;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::relay::{Posted, RelayReply, RelayRequest, Served};

impl Service {
    /// Runs Redis commands that were posted on this HTTP connection. They are unmetered, because the gateway has
    /// already counted the request against its user's limits.
    pub(super) fn visit(&mut self, conn: ConnId, id: RequestId, posted: Posted) {
        self.visits.ask((gateway::OWN, id), self.auth.caller(conn).map(|caller| caller.unmetered()), posted);
    }

    pub(super) fn relay_requested(&mut self, name: Name, RelayRequest::Redis(posted): RelayRequest) {
        let caller = self.auth.caller(name.0).map(|server| server.on_behalf_of(posted.user.as_deref()));
        let problem = match caller.transpose() {
            Ok(caller) if self.redis.is_some() => return self.visits.ask(name, caller, posted),
            Ok(_) => Served::problem(503, "unavailable", "the manager has no keys"),
            Err(why) if why.may_pass() => Served::problem(503, "not_serving", why.to_string()),
            Err(why) => Served::problem(403, "refused", why.to_string()),
        };
        self.visits.served.push((name, problem));
    }

    /// Sends the turn's responses.
    pub(super) fn reply_to_visits(&mut self, cx: &mut Context<'_>) {
        while let Some(((conn, request), served)) = self.visits.served.pop() {
            match conn {
                gateway::OWN => self.at_gateway(cx, gateway::Input::Redis { id: request, served }),
                _ => cx.out.push(Output::Relayed { conn, request, message: RelayReply::Redis(served) }),
            }
        }
    }
}
