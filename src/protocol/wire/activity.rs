//! Requests for what one server's clients are doing. They are sent inside an [operator's request](super::operator).

use super::client::TransactionId;
use super::field::{Clipped, List, Max, Optional};
use super::layout::{enums, messages, structs};
use crate::certificate::Fingerprint;
use crate::limits::KEY_BYTES_MAX;
use crate::limits::activity::{
    ERASURE_REPORT_BYTES_MAX, HELD_KEYS_MAX, PREVIEW_BYTES_MAX, RELAYED_BYTES_MAX, ROWS_MAX,
    SEALED_LOGIN_BYTES_MAX,
};
use crate::types::{Key, NodeId, WallMs};
use bytes::Bytes;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ActivityReply {
    Told(Told),
}

/// A request for a server's activity. A manager refuses those about keys, transactions and backups.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ask {
    /// Get the most recent slow requests, or the slowest ones if `by_duration` is set.
    Slow {
        by_duration: bool,
        limit: u16,
    },
    /// Get the hottest and the largest keys. The request also keeps the node sampling keys.
    Keys,
    /// Get the requests for keys with a prefix that were answered since the last `Follow` with the same `id`, which the
    /// client chooses at random.
    Follow {
        id: u64,
        prefix: KeyName,
    },
    Clients,
    /// Close the connections from an IP address.
    Disconnect {
        host: String,
        protocol: Option<Protocol>,
        user: Option<String>,
    },
    /// Get the writes that a prepared transaction would make to these keys, as far as this node holds their locks.
    Writes {
        id: TransactionId,
        keys: Vec<KeyName>,
    },
    /// Get the state of backups, and of mirrors, which are the processes that keep standby copies of keyspaces.
    Backups,
    /// A mirror process reports its own state.
    Mirroring(Mirroring),
    /// The report of an erasure from byte `from` on, if this server has begun it for an HTTP client. Needs level 11.
    Erasure {
        id: u128,
        from: u32,
    },
    /// Accept a ticket (a session token of the web console) that is in use at another server, so that it is valid here
    /// too. Needs protocol level 11.
    OpenTicket(SharedTicket),
    /// End a login of the web console. Needs level 11.
    CloseTicket(TicketId),
    /// Get a ticket (a session token of the web console) that the asking server does not know. Needs protocol level 11.
    FindTicket(TicketId),
    /// Answer a request for `/v1/access/` that a node has received. Only a manager does. Needs level 11.
    Access(RelayedRequest),
    /// Get the newest entries of the node's SLOWLOG, or the slowest ones if `by_duration` is set. Needs level 12.
    SlowCommands {
        by_duration: bool,
    },
    /// Get the clients that send the most requests. The request also keeps the node sampling. Needs level 12.
    Senders,
    /// Get the largest keys, from a search that has begun at most this many milliseconds ago. Without such a result,
    /// the node takes a step toward one. Needs level 12.
    Sizes {
        age_ms_max: u64,
    },
    /// Like `Slow`, with the names that the clients have set. Needs level 12.
    NamedSlow {
        by_duration: bool,
        limit: u16,
    },
    /// A client is about to delete the keys with this prefix one by one, and says so for the audit. Needs level 13.
    Deleting(KeyName),
}

/// A whole HTTP request. It has its sender's login, so `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct RelayedRequest {
    pub bytes: Bytes,
}

impl std::fmt::Debug for RelayedRequest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("RelayedRequest(..)")
    }
}

/// Identifies a ticket, which is a session token of the web console. Servers store this instead of the token's secret
/// text.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct TicketId {
    /// A random number that identifies the process that has issued the ticket.
    pub issuer: u32,
    /// The SHA-256 of the text.
    pub digest: Fingerprint,
}

/// A ticket as servers pass it to each other.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SharedTicket {
    pub id: TicketId,
    /// The id of the ticket's user. It grants nothing.
    pub user: u128,
    /// The salt of the user's password hash at the time of the login, or 0. Setting a password draws a new salt, so
    /// this shows that the password was set again even if its text is the same.
    pub salt: u128,
    /// The longest time for which the ticket is still valid, in milliseconds.
    pub left_ms: u64,
    /// The login that the ticket stands for, encrypted with the ticket's text.
    pub sealed: Bytes,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Told {
    /// The slow requests. `threshold_us` is `None` if the slow log is off.
    Slow {
        threshold_us: Option<u64>,
        requests: Vec<Timed>,
    },
    /// The hot keys, counted over `over_ms`, and the largest keys with their bytes. The node has measured the size of
    /// `measured` keys; `is_complete` is true if those are all of its keys.
    Keys {
        over_ms: u64,
        hot: Vec<HotKey>,
        measured: u64,
        is_complete: bool,
        large: Vec<(KeyName, u64)>,
    },
    Followed {
        is_partial: bool,
        requests: Vec<Timed>,
    },
    /// The total number of connections, and the client groups with the most connections.
    Clients {
        connections: u32,
        groups: Vec<ClientGroup>,
    },
    Disconnected(u32),
    /// The writes of a prepared transaction. `succeeded` says which branch applies, if this node has the transaction's
    /// record. `known` lists the positions, in the request, of the keys whose locks this node has.
    Writes {
        succeeded: Option<bool>,
        known: Vec<u16>,
        writes: Vec<HeldWrite>,
    },
    /// The age of the last backup, the running backups, and each mirror with the milliseconds since its last report.
    Backups {
        last_age_ms: Option<u64>,
        running: Vec<RunningBackup>,
        mirrors: Vec<(Mirroring, u64)>,
    },
    Noted,
    /// A piece of an erasure's report in JSON, of which more follows if it has the greatest length. `None` if this
    /// server does not know the erasure.
    Erasure {
        report: Option<Bytes>,
    },
    /// The ticket's user has logged out.
    TicketClosed,
    /// The ticket that was asked for. A server that lacks it answers [`Noted`](Self::Noted).
    Ticket(SharedTicket),
    /// The response to a [`RelayedRequest`], in JSON. `body` is `None` if it is too long for a message.
    Access {
        status: u16,
        body: Option<Bytes>,
    },
    SlowCommands(Vec<SlowCommand>),
    /// The clients with the most requests, counted over `over_ms`.
    Senders {
        over_ms: u64,
        senders: Vec<Sender>,
    },
    /// The search has measured this many keys. Only once it is complete does `largest` list keys, with their bytes.
    Sizes {
        measured: u64,
        is_complete: bool,
        largest: Vec<(KeyName, u64)>,
    },
    /// Like `Slow`, with the names that the clients have set.
    NamedSlow {
        threshold_us: Option<u64>,
        requests: Vec<SlowRequest>,
    },
}

/// A request that has waited long for its reply.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SlowRequest {
    pub timed: Timed,
    /// The name that a Redis client has set.
    pub client: String,
}

/// A Redis command that has run long.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SlowCommand {
    /// When the command was answered.
    pub at: WallMs,
    pub ran_us: u64,
    pub keyspace: String,
    /// The command and its arguments, shortened and without passwords.
    pub words: Vec<Bytes>,
    pub origin: Origin,
    /// The name that the client has set.
    pub client: String,
}

/// The estimated number of requests of one kind from one client.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Sender {
    /// The address has no port if the requests have come over several connections.
    pub origin: Origin,
    /// The name that a Redis client has set.
    pub client: String,
    pub command: String,
    pub requests: u64,
}

/// A key or a prefix, with the name of its keyspace.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct KeyName {
    pub keyspace: String,
    pub key: Key,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Protocol {
    #[default]
    Native,
    Http,
    Redis,
}

/// The client of a connection. Fields that are not known are empty.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Origin {
    pub user: String,
    pub addr: String,
    pub protocol: Protocol,
}

/// A request that has been answered, with its timing. It never includes the value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Timed {
    /// When the request was answered.
    pub at: WallMs,
    pub took_us: u64,
    pub command: String,
    /// The request's first key; empty if it is not known.
    pub name: KeyName,
    pub origin: Origin,
    /// The error, if the request failed; otherwise empty.
    pub error: String,
    pub awaited: Awaited,
    /// The node that coordinated the request; 0 if it is not known.
    pub coordinator: NodeId,
    /// The number of requests that were answered together, including this one.
    pub batch: u32,
    /// How long the server process was stalled just before the answer, in microseconds.
    pub stall_us: u64,
}

/// The last event that a request waited for before the node could answer it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Awaited {
    #[default]
    Unknown,
    Peer(NodeId),
    LogWrite,
    DiskRead,
    Timer,
}

/// A key with its estimated numbers of reads and writes. An empty key stands for the whole keyspace.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HotKey {
    pub name: KeyName,
    pub reads: u64,
    pub writes: u64,
}

/// The connections of one user, host and protocol.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClientGroup {
    pub origin: Origin,
    pub connections: u32,
    pub encrypted: u32,
    pub oldest_ms: u64,
    pub received_bytes: u64,
    pub sent_bytes: u64,
    /// Bytes of replies that are queued because the clients have not read them.
    pub queued_bytes: u64,
}

/// One write of a prepared transaction.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HeldWrite {
    /// The position of the written key in the request's `keys`.
    pub key: u16,
    /// True if the write is in the branch that applies when all comparisons hold.
    pub succeeded: bool,
    /// The name of the operation, as in `/v1/txn`.
    pub op: String,
    /// The first bytes of the operation's value or number. `bytes` is the full length.
    pub preview: Bytes,
    pub bytes: u64,
    pub ttl_ms: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RunningBackup {
    pub cut: u128,
    pub age_ms: u64,
    pub idle_ms: u64,
    /// The backup's progress: how many of all `shards` come before the one that it last read from this node.
    pub shards_done: u32,
    pub shards: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Mirroring {
    pub keyspace: String,
    /// The seed addresses of the target cluster. `copy` is the name of the keyspace there.
    pub target: String,
    pub copy: String,
    /// How far the copy lags behind, in milliseconds; `None` until the initial copy is complete.
    pub lag_ms: Option<u64>,
    pub keys: u64,
    /// The user and host from which the mirror process is connected. The node that receives the report fills this in.
    pub origin: Origin,
}

impl Protocol {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Http => "http",
            Self::Redis => "redis",
        }
    }
}

impl std::str::FromStr for Protocol {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        [Self::Native, Self::Http, Self::Redis].into_iter().find(|it| it.name() == name).ok_or(())
    }
}

impl KeyName {
    /// Copies the keyspace name and the key, so that no receive buffer is kept alive. The key is truncated to the
    /// longest valid length.
    #[must_use]
    pub fn new(keyspace: &str, key: &[u8]) -> Self {
        Self {
            keyspace: keyspace.to_owned(),
            key: Key::copy_from_slice(key.get(..KEY_BYTES_MAX).unwrap_or(key)),
        }
    }

    /// Whether `key` is in this keyspace and starts with this prefix.
    #[must_use]
    pub fn covers(&self, keyspace: &str, key: &[u8]) -> bool {
        self.keyspace == keyspace && key.starts_with(&self.key)
    }
}

type Text = Clipped<256>;
type Rows = List<ROWS_MAX>;

messages! {
    ActivityReply {
        0xbd => Told(told),
    }
}

structs! {
    KeyName { keyspace: Text, key: Max<KEY_BYTES_MAX> }
    Origin { user: Text, addr: Text, protocol }
    Timed { at, took_us, command: Text, name, origin, error: Text, awaited, coordinator, batch, stall_us }
    SlowRequest { timed, client: Text }
    SlowCommand { at, ran_us, keyspace: Text, words: List<32, Max<256>>, origin, client: Text }
    Sender { origin, client: Text, command: Text, requests }
    HotKey { name, reads, writes }
    ClientGroup { origin, connections, encrypted, oldest_ms, received_bytes, sent_bytes, queued_bytes }
    HeldWrite { key, succeeded, op: Text, preview: Max<PREVIEW_BYTES_MAX>, bytes, ttl_ms }
    RunningBackup { cut, age_ms, idle_ms, shards_done, shards }
    Mirroring { keyspace: Text, target: Text, copy: Text, lag_ms, keys, origin }
    TicketId { issuer, digest }
    SharedTicket { id, user, salt, left_ms, sealed: Max<SEALED_LOGIN_BYTES_MAX> }
    RelayedRequest { bytes: Max<RELAYED_BYTES_MAX> }
}

enums! {
    Ask, "question about activity" {
        1 => Slow { by_duration, limit },
        2 => Keys,
        3 => Follow { id, prefix },
        4 => Clients,
        5 => Disconnect { host: Text, protocol, user: Optional<Text> },
        6 => Writes { id, keys: List<HELD_KEYS_MAX> },
        7 => Backups,
        8 => Mirroring(report),
        9 => Erasure { id, from },
        10 => OpenTicket(ticket),
        11 => CloseTicket(id),
        12 => FindTicket(id),
        13 => Access(request),
        14 => SlowCommands { by_duration },
        15 => Senders,
        16 => Sizes { age_ms_max },
        17 => NamedSlow { by_duration, limit },
        18 => Deleting(prefix),
    }
    Told, "answer about activity" {
        1 => Slow { threshold_us, requests: Rows },
        2 => Keys { over_ms, hot: Rows, measured, is_complete, large: Rows },
        3 => Followed { is_partial, requests: Rows },
        4 => Clients { connections, groups: Rows },
        5 => Disconnected(count),
        6 => Writes { succeeded, known: Rows, writes: Rows },
        7 => Backups { last_age_ms, running: Rows, mirrors: Rows },
        8 => Noted,
        9 => Erasure { report: Optional<Max<ERASURE_REPORT_BYTES_MAX>> },
        10 => TicketClosed,
        11 => Ticket(ticket),
        12 => Access { status, body: Optional<Max<RELAYED_BYTES_MAX>> },
        13 => SlowCommands(commands: Rows),
        14 => Senders { over_ms, senders: Rows },
        15 => Sizes { measured, is_complete, largest: Rows },
        16 => NamedSlow { threshold_us, requests: Rows },
    }
    Protocol, "protocol" { 1 => Native, 2 => Http, 3 => Redis }
    Awaited, "awaited event" { 0 => Unknown, 1 => Peer(node), 2 => LogWrite, 3 => DiskRead, 4 => Timer }
}
