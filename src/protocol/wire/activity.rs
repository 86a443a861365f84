//! Questions about what one server's clients are doing. They travel as an [operator's request](super::operator).

use super::client::TransactionId;
use super::field::{Clipped, List, Max, Optional};
use super::layout::{enums, messages, structs};
use crate::limits::KEY_BYTES_MAX;
use crate::limits::activity::{HELD_KEYS_MAX, PREVIEW_BYTES_MAX, ROWS_MAX};
use crate::types::{Key, NodeId, WallMs};
use bytes::Bytes;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ActivityReply {
    Told(Told),
}

/// Managers answer only the two about clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ask {
    /// Get the newest slow requests, or the slowest.
    Slow {
        by_duration: bool,
        limit: u16,
    },
    /// Get the hottest and the largest keys, and go on looking for them.
    Keys,
    /// Get the requests for a prefix since the last question with this random id.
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
    /// Get what this node's copies say of a prepared transaction.
    Writes {
        id: TransactionId,
        keys: Vec<KeyName>,
    },
    /// Get the backups and the mirrors.
    Backups,
    /// A mirror reports on itself.
    Mirroring(Mirroring),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Told {
    /// Without a threshold the log is off.
    Slow {
        threshold_us: Option<u64>,
        requests: Vec<Timed>,
    },
    /// The hot keys were counted for `over_ms`. The large ones are among the `measured` keys, which may be all.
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
    /// All connections, and the groups that have most of them.
    Clients {
        connections: u32,
        groups: Vec<ClientGroup>,
    },
    Disconnected(u32),
    /// The branch that applies, if the record is here, and the positions of the keys whose locks are.
    Writes {
        succeeded: Option<bool>,
        known: Vec<u16>,
        writes: Vec<HeldWrite>,
    },
    /// Each mirror comes with the milliseconds since its report.
    Backups {
        last_age_ms: Option<u64>,
        running: Vec<RunningBackup>,
        mirrors: Vec<(Mirroring, u64)>,
    },
    Noted,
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

/// Who is on a connection. What is not known is empty.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Origin {
    pub user: String,
    pub addr: String,
    pub protocol: Protocol,
}

/// An answered request. It has no value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Timed {
    /// When it was answered.
    pub at: WallMs,
    pub took_us: u64,
    pub command: String,
    /// Its first key; empty if that is not known.
    pub name: KeyName,
    pub origin: Origin,
    /// Why it has failed; empty if it has not.
    pub error: String,
    pub awaited: Awaited,
    /// The node that has carried it out; 0 if that is not known.
    pub coordinator: NodeId,
    /// The requests that were answered together, itself included.
    pub batch: u32,
    /// How long the process has stood still, just before the answer.
    pub stall_us: u64,
}

/// The event that has let a node answer, and so what the request has waited for longest.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Awaited {
    #[default]
    Unknown,
    Peer(NodeId),
    LogWrite,
    DiskRead,
    Timer,
}

/// A key with an estimate of its requests. An empty key stands for its whole keyspace.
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
    /// Of replies that the clients have not read.
    pub queued_bytes: u64,
}

/// One write of a prepared transaction.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HeldWrite {
    /// The position of its key in the question.
    pub key: u16,
    /// It applies if the comparisons have held.
    pub succeeded: bool,
    /// As `/v1/txn` names it.
    pub op: String,
    /// The start of its value or number, and the length of all of that.
    pub preview: Bytes,
    pub bytes: u64,
    pub ttl_ms: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RunningBackup {
    pub cut: u128,
    pub age_ms: u64,
    pub idle_ms: u64,
    /// The shards before the last one that it has read here, and all shards.
    pub shards_done: u32,
    pub shards: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Mirroring {
    pub keyspace: String,
    /// The other cluster's seeds, and the keyspace there.
    pub target: String,
    pub copy: String,
    /// `None` until the first copy is whole.
    pub lag_ms: Option<u64>,
    pub keys: u64,
    /// The node fills this in.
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
    /// Copies both, so that no receive buffer is kept alive. A key that is too long to exist is cut.
    #[must_use]
    pub fn new(keyspace: &str, key: &[u8]) -> Self {
        Self {
            keyspace: keyspace.to_owned(),
            key: Key::copy_from_slice(key.get(..KEY_BYTES_MAX).unwrap_or(key)),
        }
    }

    /// Whether a key has this prefix.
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
    HotKey { name, reads, writes }
    ClientGroup { origin, connections, encrypted, oldest_ms, received_bytes, sent_bytes, queued_bytes }
    HeldWrite { key, succeeded, op: Text, preview: Max<PREVIEW_BYTES_MAX>, bytes, ttl_ms }
    RunningBackup { cut, age_ms, idle_ms, shards_done, shards }
    Mirroring { keyspace: Text, target: Text, copy: Text, lag_ms, keys, origin }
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
    }
    Protocol, "protocol" { 1 => Native, 2 => Http, 3 => Redis }
    Awaited, "awaited event" { 0 => Unknown, 1 => Peer(node), 2 => LogWrite, 3 => DiskRead, 4 => Timer }
}
