//! The address of a server that is asked through an [`Exchange`](crate::exchange::Exchange), and the decoding of its
//! replies.

use super::json::object;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{LIMITS, Server};
use gtstore_protocol::wire::operator::{OperatorReply, Release};
use serde_json::{Map, Value};
use std::fmt;

/// The version that is assumed for a server whose release (cluster level 9) cannot be asked for its version.
const VERSION_UNASKED: &str = "0.1.0";

/// A server, and the address at which it is expected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    pub server: Server,
    pub addr: String,
}

/// Why a server has not given the expected kind of reply.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NoReply {
    /// The server's release cannot read the request, so nothing was sent. `capabilities` are those of its Welcome.
    TooOld {
        capabilities: u64,
    },
    Refused(String),
    /// The connection failed or the reply was late or unreadable. The server may have received the request.
    Silent(String),
}

impl NoReply {
    pub fn unexpected() -> Self {
        Self::Silent("its reply does not match the request".to_owned())
    }
}

impl fmt::Display for NoReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooOld { .. } => f.write_str("its release does not know this request; upgrade it"),
            Self::Refused(why) | Self::Silent(why) => f.write_str(why),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.server, self.addr)
    }
}

/// Decodes a reply of type `R`, or the refusal that the server has sent instead.
pub fn reply_in<R: Message>(Frame { kind, body, .. }: Frame) -> Result<R, NoReply> {
    match ClientReply::decode(kind, body.clone()) {
        Ok(ClientReply::Error(text)) => Err(NoReply::Refused(text)),
        Ok(_) | Err(_) => R::decode(kind, body).map_err(|_| NoReply::unexpected()),
    }
}

/// Reads a server's release from its reply. The result is [`NoReply::TooOld`] only for a server from before level 9.
pub fn release_in(reply: Result<OperatorReply, NoReply>) -> Result<Release, NoReply> {
    match reply {
        Ok(OperatorReply::Release(release)) => Ok(release),
        Ok(
            OperatorReply::Audit(_)
            | OperatorReply::Diagnostics(_)
            | OperatorReply::RoundTrips(_)
            | OperatorReply::Survivor(_)
            | OperatorReply::DatabaseOptions(_),
        ) => Err(NoReply::unexpected()),
        // The server is too old to be asked for its release. Of such servers, only those at cluster level 9 announce
        // the `LIMITS` capability, so that bit identifies their release.
        Err(NoReply::TooOld { capabilities }) if capabilities & LIMITS != 0 => Ok(Release {
            version: VERSION_UNASKED.to_owned(),
            level_max: Level::OLDEST,
            level: Level::OLDEST,
        }),
        Err(why) => Err(why),
    }
}

pub fn node_of(server: Server) -> Option<NodeId> {
    if let Server::Node(node) = server { Some(node) } else { None }
}

/// The fields that name a server in JSON. A manager's `node` is null.
pub fn json_server(at: &Endpoint) -> Map<String, Value> {
    object([("node", node_of(at.server).map(|node| node.0).into()), ("addr", at.addr.as_str().into())])
}
