//! The gateway's inputs and outputs.

use bytes::Bytes;
use gtstore_cluster::access::Caller;
use gtstore_protocol::client;
use gtstore_protocol::http::{Fault, Request, Response};
use gtstore_protocol::types::{ConnId, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest};
use std::sync::Arc;

/// An event for the gateway.
#[derive(Clone, Debug)]
pub enum Input {
    /// A request arrived. It gets exactly one [`Output::Respond`].
    Asked {
        /// The connection.
        conn: ConnId,
        /// Who asks; `None` without `--tls`, where anybody may do everything.
        caller: Option<Arc<Caller>>,
        /// The request, or why it could not be read.
        request: Result<Request, Fault>,
        /// Upper bound, in microseconds, on how long the request waited to be read.
        waited_us: u64,
    },
    /// A connection closed.
    Gone {
        /// The connection.
        conn: ConnId,
    },
    /// A reply from the local node or manager.
    Told {
        /// The gateway's id for the request.
        request: RequestId,
        /// The response to a request.
        message: ClientReply,
    },
    /// An event for the embedded client, which talks to other processes.
    Client(client::Input),
    /// The deadline has passed.
    Tick,
}

/// An effect for the shell to carry out, in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Send a response.
    Respond {
        /// The connection.
        conn: ConnId,
        /// The reply.
        response: Response,
    },
    /// Continue a streaming response.
    Stream {
        /// The connection.
        conn: ConnId,
        /// The bytes to append.
        bytes: Bytes,
    },
    /// Send a client request to the local node or manager.
    Ask {
        /// The gateway's id for the request.
        request: RequestId,
        /// The request.
        message: ClientRequest,
    },
    /// An effect of the embedded client; never [`client::Output::Done`].
    Client(client::Output),
}
