//! The reason for a refusal, as it is encoded and as programs see it. All other code works with [`Rejection`].

use super::{Fault, Outcome, Rejection};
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

impl Reason {
    /// Whether a write that was refused for this reason may have been applied.
    #[must_use]
    pub fn outcome(self) -> Outcome {
        Rejection::from(self).outcome()
    }

    /// Whether the refusal is transient: another node, or a later attempt, may succeed.
    #[must_use]
    pub fn may_pass(self) -> bool {
        Rejection::from(self).may_pass()
    }

    /// Whether the cluster failed to serve a valid request. These are the refusals to alert on, unlike a caller's
    /// mistake or a request to the wrong server.
    #[must_use]
    pub fn is_cluster_fault(self) -> bool {
        Rejection::from(self).fault() == Fault::Cluster
    }

    /// Whether the caller must change the request before it can succeed.
    #[must_use]
    pub fn is_caller_fault(self) -> bool {
        Rejection::from(self).fault() == Fault::Caller
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Rejection::from(*self).fmt(f)
    }
}
