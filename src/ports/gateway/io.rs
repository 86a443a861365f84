//! The gateway's inputs and outputs.

use super::AccessOrder;
use super::direct::{Heard, Line, Order};
use crate::auth::Errand;
use bytes::Bytes;
use gtstore_access::{Caller, PasswordHash};
use gtstore_protocol::client::{self, watcher};
use gtstore_protocol::http::{Fault, Request, Response};
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest};
use gtstore_protocol::wire::relay::{Posted, Served};
use gtstore_protocol::wire::watch::Subject;
use std::sync::Arc;

/// An event for the gateway.
#[derive(Clone, Debug)]
pub enum Input {
    /// A request arrived. It gets exactly one [`Output::Respond`].
    Asked {
        conn: ConnId,
        /// Who asks; `None` without `--tls`, where anybody may do everything.
        caller: Option<Arc<Caller>>,
        /// The request, or why it could not be read.
        request: Result<Request, Fault>,
        /// Upper bound, in microseconds, on how long the request waited to be read.
        waited_us: u64,
    },
    /// The result of the oldest pending [`AccessOrder::Hash`]; `None` if hashing has failed.
    Hashed(Option<PasswordHash>),
    /// The authenticator needs to tell or ask all servers about a login of the web console.
    Errand(Errand),
    /// A connection closed.
    Gone { conn: ConnId },
    /// The local node or manager has replied to an [`Output::Ask`].
    Told { request: RequestId, message: ClientReply },
    /// An event for the embedded client, which talks to other processes.
    Client(client::Input),
    /// An event on the connection that carries the watches to a node.
    Link(watcher::Input),
    /// An event on one of the gateway's direct connections to other servers.
    Direct(Line, Heard),
    /// The local node has answered an [`Output::Redis`].
    Redis { id: RequestId, served: Served },
    /// A connection has sent its [`Output::Events`], and may get more from time `at` on.
    Drained { conn: ConnId, at: Instant },
    /// A stream's caller may no longer read its keys, for this reason.
    Forbidden { conn: ConnId, why: String },
    /// The history asks for a health check.
    CheckHealth,
    /// The deadline has passed.
    Tick,
}

/// An effect for the shell to carry out, in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Send a response.
    Respond { conn: ConnId, response: Response },
    /// Have the service open or close a ticket, or hash a password.
    AccessOrder(AccessOrder),
    /// Continue a streaming response.
    Stream { conn: ConnId, bytes: Bytes },
    /// Continue the stream of a watch, if its caller may still read these keys.
    Events { conn: ConnId, subject: Arc<Subject>, bytes: Bytes },
    /// End a streaming response with these bytes.
    EndStream { conn: ConnId, bytes: Bytes },
    /// Act on the connection that carries the watches to a node.
    Link(watcher::Link),
    /// Act on one of the gateway's direct connections to other servers.
    Direct(Line, Order),
    /// Let the local node run the Redis commands of this connection.
    Redis { conn: ConnId, id: RequestId, posted: Posted },
    /// Send a client request to the local node or manager, under the gateway's id for it.
    Ask { request: RequestId, message: ClientRequest },
    /// An effect of the embedded client; never [`client::Output::Done`].
    Client(client::Output),
}
