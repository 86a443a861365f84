//! Calls and their answers, and the inputs and outputs of the client's state machine.

use super::error::Error;
use crate::types::{ClusterId, Key, RequestId};
use crate::version::Context;
use crate::wire::client::{
    ClientReply, ClientRequest, Command, Effect, KeyResult, Provenance, Terms, Version,
};
use crate::wire::hello::Server;
use bytes::Bytes;

/// Identifies a call, so that its outcome can be matched to it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct CallId(pub u64);

/// Identifies a server address and the client's one connection to it. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ServerId(pub u32);

/// An event for the client's state machine.
#[derive(Clone, PartialEq, Debug)]
pub enum Input {
    /// Starts a call, which ends in exactly one [`Output::Done`].
    Call {
        /// An id that the caller chooses.
        call: CallId,
        /// The operation.
        request: Call,
        /// The timeout in milliseconds; 0 for the client's default.
        ttl_ms: u32,
    },
    /// The TCP connection is established. The server may still hang: only its handshake reply, the Welcome, shows that
    /// it runs.
    Connected {
        /// The server.
        server: ServerId,
    },
    /// A dialed server has sent its Welcome, so requests may be sent.
    Welcomed {
        /// The server.
        server: ServerId,
        /// Whether the server is the manager or a node, according to its Welcome.
        by: Server,
        /// The server's cluster; 0 if it does not know one yet.
        cluster_id: ClusterId,
    },
    /// A reply has arrived.
    Reply {
        /// The server.
        server: ServerId,
        /// The id from [`Output::Send`].
        request: RequestId,
        /// The reply.
        message: ClientReply,
    },
    /// A connection closed, or a dial failed. Do not report this after [`Output::Hangup`].
    Closed {
        /// The server.
        server: ServerId,
        /// The cause, for error messages.
        why: String,
    },
    /// The time that the client's `deadline` method returned has come, so its timers must run.
    Tick,
}

/// An action that the client's state machine asks for. Carry these out in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Output {
    /// Connect to this address and send a Hello. Report the result as [`Input::Welcomed`] or [`Input::Closed`].
    Dial {
        /// The server.
        server: ServerId,
        /// The server's `HOST:PORT`.
        addr: String,
        /// The cluster id for the Hello; 0 while any cluster is acceptable.
        cluster_id: ClusterId,
    },
    /// Close the connection or stop dialing. Report no further events of this connection.
    Hangup {
        /// The server.
        server: ServerId,
    },
    /// Send a request to a server that has sent its Welcome.
    Send {
        /// The server.
        server: ServerId,
        /// The request id for the frame. Never reused.
        request: RequestId,
        /// The request.
        message: ClientRequest,
    },
    /// A call has finished.
    Done {
        /// The id from [`Input::Call`].
        call: CallId,
        /// The result.
        outcome: Outcome,
    },
}

/// A key, with the options for reading or writing it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Item {
    /// The keyspace's name; empty for `default`.
    pub keyspace: String,
    /// The key.
    pub key: Key,
    /// R or W for this call; 0 for the keyspace's setting.
    pub quorum: u8,
    /// Count only owners toward R or W, not fallbacks.
    pub strict: bool,
    /// The time to live of a written value in milliseconds; `None` if it never expires.
    pub ttl_ms: Option<u64>,
    /// Ask for a trace of what each node did, in [`Provenance::trace`].
    pub trace: bool,
}

/// An operation on the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Call {
    /// Read a key.
    Get {
        /// The key and options.
        item: Item,
    },
    /// Write a value.
    Put {
        /// The key and options.
        item: Item,
        /// The value.
        value: Bytes,
        /// The context of an earlier read or write: the versions that this write replaces.
        context: Option<Context>,
    },
    /// Delete a key. Without a context the key is read first; if it does not exist, the answer is
    /// [`Answer::Missing`] and nothing is written.
    Delete {
        /// The key and options.
        item: Item,
        /// The context of an earlier read or write: the versions to delete.
        context: Option<Context>,
    },
    /// Send a status or administration request: any but [`ClientRequest::Data`].
    Ask {
        /// The server to ask.
        to: Target,
        /// The request.
        request: ClientRequest,
    },
}

/// The server that gets a [`Call::Ask`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Target {
    /// The first seed address that replies, in the order given; then any known node.
    Any,
    /// The manager, which must be among the seed addresses.
    Manager,
    /// This address and no other.
    Addr(String),
}

/// The result of a call.
pub type Outcome = Result<Answer, Error>;

/// The result of a successful call. A missing key counts as success.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    /// W replicas have stored the write, with the keyspace's durability.
    Stored {
        /// The context for the next write of this key.
        context: Context,
        /// The coordinator and the replica counts.
        by: Provenance,
    },
    /// The key has one value, or several concurrent ones in a `siblings` keyspace. A [`Command`] is answered this
    /// way too: see [`Answer::effect`].
    Found {
        /// The values.
        values: Vec<Version>,
        /// The context for the next write of this key.
        context: Context,
        /// The coordinator and the replica counts.
        by: Provenance,
    },
    /// The key does not exist or was deleted.
    Missing {
        /// The context for the next write of this key; empty if the key has no history.
        context: Context,
        /// The coordinator and the replica counts.
        by: Provenance,
    },
    /// The reply to a [`Call::Ask`]. Never [`ClientReply::Error`], which becomes an [`Error`].
    Told(ClientReply),
}

/// Where the client sends reads and writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Routing {
    /// To one contact node, which forwards them to a coordinator. Needs no table.
    #[default]
    Forwarder,
    /// To the key's first owner, found in the client's copy of the table. Saves a hop.
    Direct,
    /// To the owner with the lowest recent latency, found in the client's copy of the table.
    Fastest,
}

impl std::str::FromStr for Routing {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "forwarder" => Ok(Routing::Forwarder),
            "direct" => Ok(Routing::Direct),
            "fastest" => Ok(Routing::Fastest),
            other => Err(format!("routing is forwarder, direct or fastest, not {other:?}")),
        }
    }
}

impl Item {
    /// A key in a keyspace (empty for `default`), with the keyspace's quorum and no expiry.
    #[must_use]
    pub fn new(keyspace: &str, key: impl Into<Key>) -> Self {
        Self { keyspace: keyspace.to_owned(), key: key.into(), ..Self::default() }
    }
}

impl Call {
    /// The call that carries an encoded command or transaction.
    pub(super) fn command(item: Item, value: Bytes) -> Self {
        let Terms { quorum, .. } = Terms::default().for_command();
        Call::Put { item: Item { quorum, ..item }, value, context: None }
    }

    /// The size of key and value in bytes. The client holds them until the call finishes.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        match self {
            Call::Get { item } | Call::Delete { item, .. } => item.key.len(),
            Call::Put { item, value, .. } => item.key.len() + value.len(),
            Call::Ask { .. } => 0,
        }
    }
}

impl Command {
    /// The call that runs this command on a key of a strong keyspace. [`Answer::effect`] gives its result.
    #[must_use]
    pub fn call(&self, item: Item) -> Call {
        Call::command(item, self.encoded())
    }
}

impl Answer {
    /// The result of a [`Command`]; `None` if this answers another call.
    #[must_use]
    pub fn effect(&self) -> Option<Effect> {
        let Answer::Found { values, .. } = self else { return None };
        if let KeyResult::Effect(effect) = KeyResult::of_values(values) { Some(effect) } else { None }
    }
}
