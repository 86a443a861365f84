//! The reasons for refusing a read or write: what each implies, and its message for the user.

use crate::limits::{TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX, VALUE_BYTES_MAX};
use crate::types::{Epoch, NodeId};
use std::fmt;

/// Why a read or write was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reason {
    /// The cluster has too few members to serve requests.
    NotServing {
        /// The current number of members.
        members: u16,
        /// The number required.
        needed: u16,
    },
    /// Too few owners could be reached: nothing was written.
    NoQuorum,
    /// Too few owners could be reached, and the fallbacks have no space for more hints: nothing was written.
    HintsFull,
    /// The request was sent to the owners, but too few confirmed it in time. A write may have been applied.
    Unconfirmed,
    /// The node has too many requests in flight and did not start this one.
    Overloaded,
    /// The request's deadline passed before it was started.
    Expired,
    /// The key is empty. Keys have at least one byte.
    EmptyKey,
    /// The key is over the limit.
    KeyTooLong {
        /// The limit in bytes.
        max: u32,
    },
    /// The value is over the limit.
    ValueTooLarge {
        /// The limit in bytes.
        max: u32,
    },
    /// The key is at its limit of siblings. Read it, merge the values, and write with the context.
    TooManySiblings {
        /// The limit.
        max: u16,
    },
    /// The write's context cannot have come from this cluster for this key.
    ForeignContext,
    /// The key's version vector is at its limit of node incarnations. It is trimmed automatically once all
    /// members are up and the key has not been written for a moment.
    HistoryFull {
        /// The limit.
        max: u16,
    },
    /// No keyspace of this name.
    UnknownKeyspace,
    /// R or W of the request is not between 1 and N.
    BadQuorum {
        /// N of the keyspace.
        n: u8,
    },
    /// The node does not own the key in its table, which has this epoch. The client's table may be stale.
    NotOwner(Epoch),
    /// The manager is not on the data path: ask a node.
    NotOnDataPath,
    /// The process is stopping.
    Stopping,
    /// An owner's disk has no room for more values, and no other owner took the write.
    DiskFull {
        /// The node whose disk is full.
        node: NodeId,
    },
    /// Some replicas cannot read their copy, and the others are too few for a quorum: nothing was written.
    Unreadable {
        /// How many copies cannot be read.
        copies: u8,
    },
}

/// What became of a refused write.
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
enum Fault {
    /// The cluster could not serve a valid request.
    Cluster,
    /// The caller must change the request.
    Caller,
    /// The request went to the wrong server.
    Routing,
    /// The caller must ask more slowly.
    Pace,
}

/// Whether repeating a refused request can help.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retry {
    /// On another node, or after a short pause.
    Soon,
    /// Only on an owner with free space. A node tries every owner before it gives this refusal to a client, and
    /// space is not freed quickly, so clients do not retry.
    WithSpace,
    /// Only with a new deadline.
    WithTime,
    /// No.
    Never,
}

impl Reason {
    /// In a strong keyspace: the key no longer has the version of the write's context.
    pub const CHANGED: Self = Self::TooManySiblings { max: 0 };
    /// In a strong keyspace: the write's stamp is too far from the cluster's time. The client corrects it by itself.
    pub const WRONG_CLOCK: Self = Self::HistoryFull { max: 0 };
    /// The command needs a strong keyspace.
    pub const NOT_STRONG: Self = Self::BadQuorum { n: 0 };
    /// The node cannot decode the command.
    pub const BAD_COMMAND: Self = Self::BadQuorum { n: u8::MAX };
    /// In a strong keyspace: a prepared transaction holds the key.
    pub const HELD: Self = Self::TooManySiblings { max: u16::MAX };
    /// In a strong keyspace: the request has waited for transactions' locks until too little time was left.
    pub const CONTENDED: Self = Self::Unreadable { copies: 0 };
    /// The transaction has too many keys, operations or bytes.
    pub const TRANSACTION_TOO_LARGE: Self = Self::ValueTooLarge { max: 0 };
    /// In a strong keyspace: the key has the prefix of transactions' records.
    pub const RESERVED_KEY: Self = Self::KeyTooLong { max: 0 };
    /// In a strong keyspace: the key holds a Redis collection, which only Redis commands can read.
    pub const WRONG_KIND: Self = Self::BadQuorum { n: u8::MAX - 1 };
    /// The user is over its limit of requests or bytes a second at this node.
    pub const OVER_LIMIT: Self = Self::Unreadable { copies: u8::MAX };

    /// Whether a write that was refused for this reason may have been applied.
    #[must_use]
    pub fn outcome(self) -> Outcome {
        self.classify().2
    }

    /// Whether the refusal is transient: another node, or a later attempt, may succeed.
    #[must_use]
    pub fn may_pass(self) -> bool {
        matches!(self.retry(), Retry::Soon | Retry::WithSpace)
    }

    /// Whether the cluster failed to serve a valid request. These are the refusals to alert on, unlike a caller's
    /// mistake or a request to the wrong server.
    #[must_use]
    pub fn is_cluster_fault(self) -> bool {
        self.classify().0 == Fault::Cluster
    }

    /// Whether the caller must change the request before it can succeed.
    #[must_use]
    pub fn is_caller_fault(self) -> bool {
        self.classify().0 == Fault::Caller
    }

    /// Whether repeating the request can help.
    #[doc(hidden)]
    pub fn retry(self) -> Retry {
        self.classify().1
    }

    /// The table behind all the methods above.
    fn classify(self) -> (Fault, Retry, Outcome) {
        match self {
            Reason::OVER_LIMIT => (Fault::Pace, Retry::Soon, Outcome::Failed),
            Reason::NotServing { .. }
            | Reason::NoQuorum
            | Reason::Overloaded
            | Reason::Stopping
            | Reason::Unreadable { .. } => (Fault::Cluster, Retry::Soon, Outcome::Failed),
            Reason::HintsFull | Reason::DiskFull { .. } => {
                (Fault::Cluster, Retry::WithSpace, Outcome::Failed)
            }
            Reason::Unconfirmed => (Fault::Cluster, Retry::WithTime, Outcome::Unknown),
            Reason::Expired => (Fault::Cluster, Retry::WithTime, Outcome::Failed),
            Reason::HistoryFull { .. } => (Fault::Cluster, Retry::Never, Outcome::Failed),
            Reason::EmptyKey
            | Reason::KeyTooLong { .. }
            | Reason::ValueTooLarge { .. }
            | Reason::ForeignContext
            | Reason::UnknownKeyspace
            | Reason::BadQuorum { .. } => (Fault::Caller, Retry::Never, Outcome::Failed),
            Reason::TooManySiblings { .. } => (Fault::Caller, Retry::Never, Outcome::Conflict),
            Reason::NotOwner(_) => (Fault::Routing, Retry::Soon, Outcome::Failed),
            Reason::NotOnDataPath => (Fault::Routing, Retry::Never, Outcome::Failed),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Reason::CHANGED => f.write_str("the key has changed since it was read; read it, and try again"),
            Reason::WRONG_CLOCK => f.write_str(
                "this client's clock is too far from the cluster's; nothing was written; set the clock",
            ),
            Reason::HELD => {
                f.write_str("a prepared transaction holds the key; nothing was changed; see `gtstore tx list`")
            }
            Reason::TRANSACTION_TOO_LARGE => write!(
                f,
                "a transaction has at most {TRANSACTION_KEYS_MAX} keys, {TRANSACTION_OPS_MAX} comparisons, as many \
                 operations in each branch, and {VALUE_BYTES_MAX} bytes in all"
            ),
            Reason::CONTENDED => f.write_str(
                "the request did not get its keys in time: others hold them, or their owners are slow; nothing \
                 was changed; try again, or allow more time",
            ),
            Reason::RESERVED_KEY => {
                f.write_str("keys that begin with the bytes ff fe 00 74 78 are reserved in strong keyspaces")
            }
            Reason::WRONG_KIND => {
                f.write_str("the key holds a Redis hash, list, set or sorted set; read it through the Redis port")
            }
            Reason::NOT_STRONG => f.write_str(
                "this needs a strong keyspace, and the keyspace is eventual; make one with \
                 `gtstore keyspace create NAME --strong`",
            ),
            Reason::OVER_LIMIT => f.write_str(
                "the user is over its limit of requests or bytes a second; nothing was begun; try again later",
            ),
            Reason::BAD_COMMAND => f.write_str("the node does not know this command; upgrade the servers"),
            Reason::NotServing { members: 0, .. } => {
                f.write_str("the node has not joined a cluster yet; its log says what it waits for")
            }
            Reason::NotServing { members, needed } => write!(
                f,
                "the cluster has {members} of the {needed} members it needs; start more storage nodes"
            ),
            Reason::NoQuorum => f.write_str(
                "too few owners of the key could be reached; nothing was written; see `gtstore health`",
            ),
            Reason::HintsFull => f.write_str(
                "too few owners of the key could be reached, and the nodes that stand in for them have no room \
                 for more hints (`--hint-bytes`, or their disks); nothing was written; have an owner back soon; \
                 see `gtstore health`",
            ),
            Reason::Unconfirmed => f.write_str(
                "too few owners confirmed that they have it: they did not answer in time, or have no room (see \
                 `gtstore health`); the write may or may not have happened; read the key before repeating it",
            ),
            Reason::Overloaded => {
                f.write_str("the node has too many requests in flight; nothing was begun; try again later")
            }
            Reason::Expired => {
                f.write_str("the request was past its deadline before it was begun; allow it more time")
            }
            Reason::EmptyKey => f.write_str("the key is empty; keys have at least 1 byte"),
            Reason::KeyTooLong { max } => write!(f, "the key is over the limit of {max} bytes"),
            Reason::ValueTooLarge { max } => write!(f, "the value is over the limit of {max} bytes"),
            Reason::TooManySiblings { max } => write!(
                f,
                "the key has its limit of {max} concurrent values or their bytes; \
                 read it, settle them, and write with the context"
            ),
            Reason::ForeignContext => f.write_str(
                "the context was not issued by this cluster for this key; read the key, and write \
                 with the context that comes with the answer",
            ),
            Reason::HistoryFull { max } => write!(
                f,
                "the key was written by {max} node incarnations since its history was last trimmed, which is \
                 the limit; that is done once all nodes are up and nobody writes the key for a moment"
            ),
            Reason::UnknownKeyspace => f.write_str("there is no such keyspace; see `gtstore keyspace list`"),
            Reason::BadQuorum { n } => write!(f, "R and W must be between 1 and the keyspace's {n} copies"),
            Reason::NotOwner(epoch) => {
                write!(f, "this node does not own the key in the table of epoch {epoch}")
            }
            Reason::NotOnDataPath => {
                f.write_str("the manager neither reads nor writes keys; ask a storage node")
            }
            Reason::Stopping => f.write_str("the node is stopping; ask another"),
            Reason::DiskFull { node } => write!(
                f,
                "the disk of node {node} is full up to its reserve; nothing was written; free some of \
                 it, or add a node; reads and deletes go on"
            ),
            Reason::Unreadable { copies } => write!(
                f,
                "{copies} of the copies cannot be read where they are, and the others are too few; \
                 nothing was written; see `gtstore health`"
            ),
        }
    }
}
