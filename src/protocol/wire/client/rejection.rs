//! Why a read or write is refused: what each cause implies, and its message for the user.

use crate::limits::{
    KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX, VALUE_BYTES_MAX,
};
use crate::types::{Epoch, NodeId};
use std::fmt;

/// Why a read or write is refused. It travels as the [`Reason`](super::Reason) of the same name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "the variants and constants of `Reason` have them")]
pub enum Rejection {
    NotServing { members: u16, needed: u16 },
    NoQuorum,
    HintsFull,
    Unconfirmed,
    Overloaded,
    Expired,
    EmptyKey,
    KeyTooLong { max: u32 },
    ValueTooLarge { max: u32 },
    TooManySiblings { max: u16 },
    ForeignContext,
    HistoryFull { max: u16 },
    UnknownKeyspace,
    BadQuorum { n: u8 },
    NotOwner(Epoch),
    NotOnDataPath,
    Stopping,
    DiskFull { node: NodeId },
    Unreadable { copies: u8 },
    Changed,
    WrongClock,
    NotStrong,
    BadCommand,
    Held,
    Contended,
    Sealed,
    TransactionTooLarge,
    ReservedKey,
    WrongKind,
    OverLimit,
    KeyspaceFull,
    MajorityLost,
    OutOfMemory,
    ReadOnly,
}

/// Whether a refused write was applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// Provably not applied.
    Failed,
    /// May or may not have been applied.
    Unknown,
    /// Not applied, because of the key's existing values.
    Conflict,
}

/// Whose fault a refusal is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// The cluster could not serve a valid request.
    Cluster,
    /// The caller must change the request.
    Caller,
    /// The request went to the wrong server.
    Routing,
    /// The caller must lower its request rate.
    Pace,
    /// The request is valid, but the caller's clock is wrong.
    Clock,
}

/// Whether repeating a refused request can help.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retry {
    /// A retry can succeed on another node, or after a short pause.
    Soon,
    /// A retry can succeed only on an owner with free space. A node tries every owner before it gives this refusal to a
    /// client, and space is not freed quickly, so clients do not retry.
    WithSpace,
    /// A retry can succeed only with a new deadline.
    WithTime,
    /// A retry cannot succeed.
    Never,
}

impl Rejection {
    /// The refusal for a key or keyspace name that is invalid in every cluster; `None` if both may be valid.
    pub fn of_key(keyspace: &str, key: &[u8]) -> Option<Self> {
        match key.len() {
            _ if keyspace.len() > KEYSPACE_NAME_BYTES_MAX => Some(Self::UnknownKeyspace),
            0 => Some(Self::EmptyKey),
            1..=KEY_BYTES_MAX => None,
            _ => Some(Self::KeyTooLong { max: u32::try_from(KEY_BYTES_MAX).unwrap_or(u32::MAX) }),
        }
    }

    /// Whose fault the refusal is. Only the cluster's faults count as failed requests.
    #[must_use]
    pub fn fault(self) -> Fault {
        self.classify().0
    }

    /// Whether repeating the request can help.
    #[must_use]
    pub fn retry(self) -> Retry {
        self.classify().1
    }

    /// Whether a write may have been applied.
    #[must_use]
    pub fn outcome(self) -> Outcome {
        self.classify().2
    }

    /// Whether the refusal is transient: another node, or a later attempt, may succeed.
    #[must_use]
    pub fn may_pass(self) -> bool {
        matches!(self.retry(), Retry::Soon | Retry::WithSpace)
    }

    /// The fault, retry advice and outcome of each refusal.
    fn classify(self) -> (Fault, Retry, Outcome) {
        match self {
            Self::NotServing { .. }
            | Self::NoQuorum
            | Self::Overloaded
            | Self::Stopping
            | Self::Unreadable { .. }
            | Self::Contended
            | Self::Sealed => (Fault::Cluster, Retry::Soon, Outcome::Failed),
            Self::HintsFull | Self::DiskFull { .. } | Self::OutOfMemory => {
                (Fault::Cluster, Retry::WithSpace, Outcome::Failed)
            }
            Self::Unconfirmed => (Fault::Cluster, Retry::WithTime, Outcome::Unknown),
            Self::Expired => (Fault::Cluster, Retry::WithTime, Outcome::Failed),
            Self::HistoryFull { .. } | Self::KeyspaceFull | Self::MajorityLost => {
                (Fault::Cluster, Retry::Never, Outcome::Failed)
            }
            Self::EmptyKey
            | Self::KeyTooLong { .. }
            | Self::ValueTooLarge { .. }
            | Self::ForeignContext
            | Self::UnknownKeyspace
            | Self::BadQuorum { .. }
            | Self::NotStrong
            | Self::BadCommand
            | Self::TransactionTooLarge
            | Self::ReservedKey
            | Self::ReadOnly
            | Self::WrongKind => (Fault::Caller, Retry::Never, Outcome::Failed),
            Self::TooManySiblings { .. } | Self::Changed | Self::Held => {
                (Fault::Caller, Retry::Never, Outcome::Conflict)
            }
            Self::NotOwner(_) => (Fault::Routing, Retry::Soon, Outcome::Failed),
            Self::NotOnDataPath => (Fault::Routing, Retry::Never, Outcome::Failed),
            Self::OverLimit => (Fault::Pace, Retry::Soon, Outcome::Failed),
            // The request is not retried as it is: the client makes a new one, stamped with the cluster's time.
            Self::WrongClock => (Fault::Clock, Retry::Never, Outcome::Failed),
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Changed => f.write_str("the key has changed since it was read; read it, and try again"),
            Self::WrongClock => f.write_str(
                "this client's clock is too far from the cluster's; nothing was written; set the clock",
            ),
            Self::Held => {
                f.write_str("a prepared transaction holds the key; nothing was changed; see `gtstore tx list`")
            }
            Self::TransactionTooLarge => write!(
                f,
                "a transaction has at most {TRANSACTION_KEYS_MAX} keys, {TRANSACTION_OPS_MAX} comparisons, as many \
                 operations in each branch, and {VALUE_BYTES_MAX} bytes in all"
            ),
            Self::Contended => f.write_str(
                "the request did not get its keys in time: others hold them, or their owners are slow; nothing \
                 was changed; try again, or allow more time",
            ),
            Self::Sealed => f.write_str(
                "the keyspace takes no writes while it is being flushed, deleted or renamed; nothing was written; \
                 try again, and see `gtstore health` if this lasts",
            ),
            Self::ReadOnly => f.write_str(
                "the keyspace is a mirror's read-only copy; nothing was written; write to its source, or switch over \
                 with `gtstore mirror promote`",
            ),
            Self::ReservedKey => {
                f.write_str("keys that begin with the bytes ff fe 00 74 78 are reserved in strong keyspaces")
            }
            Self::WrongKind => {
                f.write_str(
"the key holds a Redis hash, list, set, sorted set or stream; read it through the Redis port")
            }
            Self::NotStrong => f.write_str(
                "this needs a strong keyspace, and the keyspace is eventual; make one with \
                 `gtstore keyspace create NAME --strong`",
            ),
            Self::OverLimit => f.write_str(
                "the user is over its limit of requests or bytes a second; nothing was begun; try again later",
            ),
            Self::KeyspaceFull => f.write_str(
                "the keyspace is at its bound, and has no key that it may evict; nothing was written; delete keys, or \
                 raise the bound with `gtstore keyspace set NAME --max-bytes SIZE`; reads and deletes go on",
            ),
            Self::MajorityLost => f.write_str(
                "most copies of the key were lost, so acknowledged writes may be missing; nothing was read or \
                 written; it is refused until an operator runs `gtstore keyspace accept-loss`; see `gtstore health`",
            ),
            Self::BadCommand => f.write_str("the node does not know this command; upgrade the servers"),
            Self::NotServing { members: 0, .. } => {
                f.write_str("the node has not joined a cluster yet; its log says what it waits for")
            }
            Self::NotServing { members, needed } if members >= needed => f.write_str(
                "the cluster has enough members, but they own no sectors yet; try again in a moment; nodes that were \
                 started with --manual wait for `gtstore cluster join NODE... --apply`",
            ),
            Self::NotServing { members, needed } => write!(
                f,
                "the cluster has {members} of the {needed} members it needs; start more storage nodes"
            ),
            Self::NoQuorum => f.write_str(
                "too few owners of the key could be reached; nothing was written; see `gtstore health`",
            ),
            Self::HintsFull => f.write_str(
                "too few owners of the key could be reached, and the nodes that stand in for them have no room \
                 for more hints (`--hint-bytes`, or their disks); nothing was written; have an owner back soon; \
                 see `gtstore health`",
            ),
            Self::Unconfirmed => f.write_str(
                "too few owners confirmed that they have it: they did not answer in time, or have no room (see \
                 `gtstore health`); the write may or may not have happened; read the key before repeating it",
            ),
            Self::Overloaded => {
                f.write_str("the node has too many requests in flight; nothing was begun; try again later")
            }
            Self::Expired => {
                f.write_str("the request was past its deadline before it was begun; allow it more time")
            }
            Self::EmptyKey => f.write_str("the key is empty; keys have at least 1 byte"),
            Self::KeyTooLong { max } => write!(f, "the key is over the limit of {max} bytes"),
            Self::ValueTooLarge { max } => write!(f, "the value is over the limit of {max} bytes"),
            Self::TooManySiblings { max } => write!(
                f,
                "the key has its limit of {max} concurrent values or their bytes; \
                 read it, settle them, and write with the context"
            ),
            Self::ForeignContext => f.write_str(
                "the context was not issued by this cluster for this key; read the key, and write \
                 with the context that comes with the answer",
            ),
            Self::HistoryFull { max } => write!(
                f,
                "the key was written by {max} node incarnations since its history was last trimmed, which is \
                 the limit; that is done once all nodes are up and nobody writes the key for a moment"
            ),
            Self::UnknownKeyspace => f.write_str("there is no such keyspace; see `gtstore keyspace list`"),
            Self::BadQuorum { n } => write!(f, "R and W must be between 1 and the keyspace's {n} copies"),
            Self::NotOwner(epoch) => {
                write!(f, "this node does not own the key in the table of epoch {epoch}")
            }
            Self::NotOnDataPath => {
                f.write_str("the manager neither reads nor writes keys; ask a storage node")
            }
            Self::Stopping => f.write_str("the node is stopping; ask another"),
            Self::OutOfMemory => f.write_str(
                "a node is out of memory; nothing was written; delete keys, give it more memory, or add a node; \
                 reads and deletes go on; see `gtstore health`",
            ),
            Self::DiskFull { node } => write!(
                f,
                "the disk of node {node} is full up to its reserve; nothing was written; free some of \
                 it, or add a node; reads and deletes go on"
            ),
            Self::Unreadable { copies } => write!(
                f,
                "{copies} of the copies cannot be read where they are, and the others are too few; \
                 nothing was written; see `gtstore health`"
            ),
        }
    }
}
