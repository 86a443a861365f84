//! Servers that are asked directly, for the message families that a client does not carry, and how their replies read.

use super::json::object;
use gtstore_protocol::ring::{Level, MemberState};
use gtstore_protocol::types::NodeId;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::{ClientReply, ClusterStatus};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{LIMITS, Server, Welcome};
use gtstore_protocol::wire::operator::{OperatorReply, Release};
use serde_json::{Map, Value};
use std::fmt;

/// The version of the servers that cannot be asked for theirs.
const VERSION_UNASKED: &str = "0.1.0";

/// A server, and where it should be.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    pub server: Server,
    pub addr: String,
}

/// Why a server has given no reply of the family.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NoReply {
    /// Its release lacks the capability, and has these. Nothing was sent.
    TooOld {
        capabilities: u64,
    },
    Refused(String),
    /// It may have received the request.
    Silent(String),
}

impl Endpoint {
    /// Whether the sender of a Welcome is this server, and can read the messages behind a capability.
    pub fn check(&self, welcome: &Welcome, capability: u64) -> Result<(), NoReply> {
        if welcome.server != self.server {
            Err(NoReply::Silent(format!("{} answers at its address", welcome.server)))
        } else if welcome.capabilities & capability == 0 {
            Err(NoReply::TooOld { capabilities: welcome.capabilities })
        } else {
            Ok(())
        }
    }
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

/// Reads a reply of a family, or the refusal in its place.
pub fn reply_in<R: Message>(Frame { kind, body, .. }: Frame) -> Result<R, NoReply> {
    match ClientReply::decode(kind, body.clone()) {
        Ok(ClientReply::Error(text)) => Err(NoReply::Refused(text)),
        Ok(_) | Err(_) => R::decode(kind, body).map_err(|_| NoReply::unexpected()),
    }
}

/// A server's release. [`NoReply::TooOld`] stands for one from before the first level.
pub fn release_in(reply: Result<OperatorReply, NoReply>) -> Result<Release, NoReply> {
    match reply {
        Ok(OperatorReply::Release(release)) => Ok(release),
        Ok(OperatorReply::Audit(_) | OperatorReply::Diagnostics(_) | OperatorReply::RoundTrips(_)) => {
            Err(NoReply::unexpected())
        }
        // Of the releases that lack the request, only that of level 9 has this capability.
        Err(NoReply::TooOld { capabilities }) if capabilities & LIMITS != 0 => Ok(Release {
            version: VERSION_UNASKED.to_owned(),
            level_max: Level::OLDEST,
            level: Level::OLDEST,
        }),
        Err(why) => Err(why),
    }
}

/// The members that have not been evicted.
pub fn nodes(status: &ClusterStatus) -> impl Iterator<Item = Endpoint> {
    let members = status.nodes.iter().filter(|row| row.state != MemberState::Lost);
    members.map(|row| Endpoint { server: Server::Node(row.node), addr: row.addr.clone() })
}

pub fn node_of(server: Server) -> Option<NodeId> {
    if let Server::Node(node) = server { Some(node) } else { None }
}

/// The fields that name a server in JSON. A manager's `node` is null.
pub fn json_server(at: &Endpoint) -> Map<String, Value> {
    object([("node", node_of(at.server).map(|node| node.0).into()), ("addr", at.addr.as_str().into())])
}
