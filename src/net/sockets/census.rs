//! Lists the client connections of all three protocols: native, HTTP and Redis.

use super::Net;
use super::conn::Phase;
use gtstore_protocol::types::ConnId;
use gtstore_protocol::wire::activity::{ClientGroup, Origin, Protocol};
use gtstore_protocol::wire::hello::Role;
use std::time::Instant;

impl Net {
    /// The statistics of each client connection, each as a `ClientGroup` that has only this connection. The user's name
    /// is left empty for the caller to fill.
    pub fn clients(&self) -> impl Iterator<Item = (ConnId, ClientGroup)> {
        let now = Instant::now();
        self.open_conns().filter_map(move |(id, conn)| {
            let protocol = match conn.phase {
                Phase::Serving { role: Role::Client(_) } => Protocol::Native,
                Phase::Web(_) => Protocol::Http,
                Phase::Redis(_) => Protocol::Redis,
                _ => return None,
            };
            let group = ClientGroup {
                origin: Origin {
                    user: String::new(),
                    addr: conn.peer.ip().to_canonical().to_string(),
                    protocol,
                },
                connections: 1,
                encrypted: conn.stream.is_encrypted().into(),
                oldest_ms: now.saturating_duration_since(conn.opened).as_millis() as u64,
                received_bytes: conn.received_bytes,
                sent_bytes: conn.sent_bytes,
                queued_bytes: conn.queued() as u64,
            };
            Some((id, group))
        })
    }
}
