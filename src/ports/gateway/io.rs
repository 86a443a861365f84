//! The gateway's inputs and outputs.

use super::Chore;
use super::direct::{Heard, Line, Order};
use bytes::Bytes;
use gtstore_cluster::access::{Caller, PasswordHash};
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
    /// The answer to the oldest [`Chore::Hash`].
    Hashed(Option<PasswordHash>),
    /// A connection closed.
    Gone { conn: ConnId },
    /// The local node or manager has replied to an [`Output::Ask`].
    Told { request: RequestId, message: ClientReply },
    /// An event for the embedded client, which talks to other processes.
    Client(client::Input),
    /// An event on the link of the watches.
    Link(watcher::Input),
    /// An event on one of its own connections.
    Direct(Line, Heard),
    /// The local node has answered an [`Output::Redis`].
    Redis { id: RequestId, served: Served },
    /// A connection has taken its [`Output::Events`], and may get more from this time on.
    Drained { conn: ConnId, at: Instant },
    /// A stream's caller may no longer read its keys, for this reason.
    Forbidden { conn: ConnId, why: String },
    /// The history wants a verdict.
    CheckHealth,
    /// The deadline has passed.
    Tick,
}

/// An effect for the shell to carry out, in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Send a response.
    Respond { conn: ConnId, response: Response },
    /// Do something for a route about access.
    Chore(Chore),
    /// Continue a streaming response.
    Stream { conn: ConnId, bytes: Bytes },
    /// Continue the stream of a watch, if its caller may still read these keys.
    Events { conn: ConnId, subject: Arc<Subject>, bytes: Bytes },
    /// End a streaming response with these bytes.
    EndStream { conn: ConnId, bytes: Bytes },
    /// Use the link of the watches.
    Link(watcher::Link),
    /// Use one of its own connections.
    Direct(Line, Order),
    /// Let the local node run the Redis commands of this connection.
    Redis { conn: ConnId, id: RequestId, posted: Posted },
    /// Send a client request to the local node or manager, under the gateway's id for it.
    Ask { request: RequestId, message: ClientRequest },
    /// An effect of the embedded client; never [`client::Output::Done`].
    Client(client::Output),
}
