//! What the ports add to reports of activity: who has sent a request, and which connections are those of servers.

use super::Service;
use crate::gateway;
use crate::redis::session::Sessions;
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::activity::Protocol;
use gtstore_protocol::wire::hello::Hello;

impl Service {
    /// Whether an HTTP connection waits for the replies to an operator's request.
    #[must_use]
    pub fn awaits_servers(&self, conn: ConnId) -> bool {
        self.gateway.as_ref().is_some_and(|gateway| gateway.awaits_servers(conn))
    }

    #[inline]
    pub fn redis_sessions(&mut self) -> Option<&mut Sessions> {
        self.redis.as_mut().map(|redis| &mut redis.sessions)
    }

    /// The socket and the protocol of a request to the node, while it has no reply. None has sent the gateway's own.
    #[must_use]
    pub fn source_of(&self, (conn, request): (ConnId, RequestId)) -> (Option<ConnId>, Protocol) {
        match conn {
            gateway::OWN => {
                (self.gateway.as_ref().and_then(|gateway| Some(gateway.asker_of(request)?.0)), Protocol::Http)
            }
            _ if self.is_of_gateway(conn) => (Some(conn), Protocol::Http),
            _ => (Some(conn), Protocol::Native),
        }
    }

    /// Whether another server's gateway has dialed a connection. A user cannot hide by saying so.
    #[must_use]
    pub fn is_of_gateway(&self, conn: ConnId) -> bool {
        self.accepted.get(&conn).is_some_and(Hello::is_inside)
            && self.door.caller(conn).is_none_or(|it| it.user().is_none())
    }

    /// Empty without `--tls`.
    #[must_use]
    pub fn user_on(&self, conn: ConnId) -> String {
        self.door.caller(conn).map(|caller| caller.name().to_owned()).unwrap_or_default()
    }
}
