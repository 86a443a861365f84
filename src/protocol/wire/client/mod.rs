//! Messages between a client and a node or the manager. Their byte layout is in `encoding`.
//!
//! Reads and writes have their own enum, [`DataRequest`], because a node may forward them to a coordinator.
//! Every other request is answered by the server that receives it.

mod addresses;
mod borrowed;
#[doc(hidden)]
pub mod bundle;
mod command;
pub mod cursor;
mod encoding;
#[allow(missing_docs)]
pub mod erasure;
mod figures;
mod membership;
mod process;
mod reason;
mod rejection;
mod transaction;
pub mod v1;
mod value;

pub use borrowed::{RequestRef, WriteRef, write_found, write_stored, write_value};
pub use command::{Action, Command, Condition, Effect, Status};
pub use encoding::{DATA_REPLY, DATA_REQUEST};
pub use figures::{FigureStep, Figures, Work};
pub use membership::{ClusterCommand, ClusterPlan, PlanRow, SectorLoad, TransferStatus};
pub use process::ProcessFigures;
pub use reason::Reason;
pub use rejection::{Fault, Outcome, Rejection, Retry};
pub use transaction::{
    Comparison, InDoubt, Op, OpResult, Relation, Results, Test, Transaction, TransactionCall, TransactionId,
    TransactionReply,
};
pub use v1::{KeyResult, Objection, Payload, Request};
pub use value::IntoValue;

use super::Vitals;
use super::time_left::TimeLeft;
use crate::ring::{KeyspaceSettings, MemberState};
use crate::types::{
    ClusterId, Dot, Epoch, Health, Incarnation, Key, KeyspaceId, NodeId, OpId, SectorId, Stamp, WallMs,
};
use crate::version::{Content, Context};
use bytes::Bytes;

/// A request from a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClientRequest {
    /// Read or write a key. Nodes only.
    Data {
        /// The time left until the request's deadline.
        time_left: TimeLeft,
        /// The read or write.
        request: DataRequest,
    },
    /// Get nodes to send requests to. The manager rotates through the nodes; a node names itself.
    Contact,
    /// Get the table that maps sectors to nodes, if the server has a newer one.
    Table {
        /// The epoch of the client's table; 0 if it has none.
        known: Epoch,
    },
    /// Get the server's view of the cluster.
    Status,
    /// List one page of the keys that a node stores. Nodes only.
    Dump {
        /// The keyspace.
        keyspace: String,
        /// List only keys with this prefix.
        prefix: Bytes,
        /// Continue after this sector and key; `None` for the first page.
        after: Option<(SectorId, Key)>,
    },
    /// Get statistics of the hints that a node holds for unreachable nodes. Nodes only.
    Hints,
    /// Start a repair, which compares the node's copies with the other owners', or get its progress. Nodes
    /// only.
    Repair {
        /// Start now. A repair in progress starts over.
        begin: bool,
        /// Repair only this sector.
        sector: Option<SectorId>,
    },
    /// Change the membership or the ownership of sectors. Manager only.
    Cluster(ClusterCommand),
    /// List a node's outgoing sector transfers. Nodes only.
    Transfers,
    /// Get the recent load on each sector. A node counts the requests that it coordinated.
    Heat,
    /// Get request statistics. Nodes only.
    Figures {
        /// Include only intervals that end after this time.
        since: WallMs,
    },
    /// Drop all messages to and from these nodes until further notice, to simulate a network partition. A node refuses
    /// this unless it was started with fault injection allowed.
    Faults {
        /// Replaces the earlier list; empty to drop nothing.
        drop_from: Vec<NodeId>,
    },
    /// List the nodes whose messages are being dropped to simulate a partition. Only a node that allows fault injection
    /// answers it.
    Dropped,
    /// Get the metrics of the server's process. Its event loop replies, not its state machine.
    Process,
    /// Create a keyspace. Manager only. Repeating the request with equal settings is harmless.
    CreateKeyspace {
        /// The keyspace's name.
        name: String,
        /// The keyspace's settings.
        settings: KeyspaceSettings,
    },
}

/// A read or write of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DataRequest {
    /// Read.
    Get {
        /// The key and options.
        terms: Terms,
    },
    /// Write a value, or delete.
    Put {
        /// The key and options.
        terms: Terms,
        /// The write.
        write: Write,
    },
}

/// The key of a request, and its options.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Terms {
    /// The keyspace's name; empty for `default`.
    pub keyspace: String,
    /// The key.
    pub key: Key,
    /// R or W for this request; 0 for the keyspace's setting.
    pub quorum: u8,
    /// The client routes by its own table: a node that does not own the key refuses instead of forwarding.
    pub direct: bool,
    /// Count only owners toward the quorum, not fallbacks.
    pub strict: bool,
    /// Ask for a trace of what each node did.
    pub trace: bool,
}

/// A client's write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Write {
    /// The value, or a tombstone to delete.
    pub content: Content,
    /// The versions that this write replaces. Equal in all attempts.
    pub context: Option<Context>,
    /// The operation id, by which nodes recognise a repeat. Equal in all attempts.
    pub op: OpId,
    /// 0 at first; incremented whenever an earlier attempt may have been applied.
    pub attempt: u8,
    /// The client's hybrid logical clock at the first attempt. Equal in all attempts.
    pub stamp: Stamp,
    /// The value's time to live in milliseconds, from the coordinator's wall time; `None` if it never expires.
    pub ttl_ms: Option<u64>,
}

/// The reply to a read or write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DataReply {
    /// The coordinator and the replica counts.
    pub by: Provenance,
    /// The result.
    pub result: DataResult,
}

/// The result of a read or write.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DataResult {
    /// W replicas have stored the write. The returned context is the request's plus the new write, unless that
    /// would cover a sibling that the client has not seen.
    Stored {
        /// The causal context to pass to the client's next write of this key.
        context: Context,
    },
    /// The key has one value, or several concurrent ones in a `siblings` keyspace.
    Found {
        /// The values.
        values: Vec<Version>,
        /// The causal context to pass to the client's next write of this key.
        context: Context,
    },
    /// The key does not exist or was deleted.
    Missing {
        /// The key's history, tombstones included; empty if it has none.
        context: Context,
    },
    /// The request failed, or its outcome is unknown.
    Refused(Reason),
}

/// One value of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Version {
    /// The unique id of the write that stored it.
    pub dot: Dot,
    /// The write's hybrid logical timestamp.
    pub stamp: Stamp,
    /// When the value expires, by its coordinator's wall clock; `None` if it never does.
    pub expiry: Option<WallMs>,
    /// The value.
    pub value: Bytes,
}

/// Which node coordinated a request, and how many replicas replied.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Provenance {
    /// The coordinator; 0 if the request reached none.
    pub coordinator: NodeId,
    /// How many replica slots replied in time.
    pub answered: u8,
    /// How many of the replies in `answered` came from fallbacks, in place of unreachable owners.
    pub fallbacks: u8,
    /// The quorum, R or W.
    pub needed: u8,
    /// The number of replica slots, N.
    pub slots: u8,
    /// What each node did, if a trace was requested.
    pub trace: Vec<TraceStep>,
}

/// One node's part in a traced request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TraceStep {
    /// The node.
    pub node: NodeId,
    /// The node's role in the request.
    pub role: TraceRole,
    /// When the request was sent to this node, in microseconds since the sender started on the request.
    pub asked_us: u32,
    /// When the node's reply arrived, on the same clock as `asked_us`; `None` if it did not reply in time.
    pub answered_us: Option<u32>,
    /// The ids (dots) of the writes that the node stored or held for the key.
    pub dots: Vec<Dot>,
}

/// A node's role in a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TraceRole {
    /// Took the request from the client.
    Forwarder,
    /// Ran the quorum.
    Coordinator,
    /// Stored or held one copy.
    Replica,
    /// Took the place of an unreachable owner.
    Fallback,
}

/// A server's reply to a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ClientReply {
    /// The reply to a read or write.
    Data(DataReply),
    /// Nodes to send requests to.
    Contact(ContactInfo),
    /// An encoded table that is newer than the client's.
    Table(Bytes),
    /// The server has no newer table than the client.
    TableIsCurrent(Epoch),
    /// The server's view of the cluster.
    Status(ClusterStatus),
    /// One page of a node's keys. An empty page need not be the last.
    Dump {
        /// The entries, ordered by sector, then by a hash of the key, then by key.
        entries: Vec<DumpEntry>,
        /// The `after` of the next page; `None` on the last page.
        next: Option<(SectorId, Key)>,
    },
    /// Hint statistics for each target node.
    Hints(Vec<HintStatus>),
    /// The progress of the latest repair.
    Repair(RepairStatus),
    /// The staged changes and their effect.
    Plan(ClusterPlan),
    /// The node's outgoing sector transfers.
    Transfers(Vec<TransferStatus>),
    /// The recent load on sectors, as counted by this node.
    Heat {
        /// The length of the measured period in milliseconds.
        over_ms: u32,
        /// The sectors that had requests, in ascending order.
        sectors: Vec<SectorLoad>,
    },
    /// The node's request statistics.
    Figures(Box<Figures>),
    /// The node now drops messages as requested.
    FaultsSet,
    /// Messages from and to these nodes are dropped.
    Dropped(Vec<NodeId>),
    /// The metrics of the server's process.
    Process(Box<ProcessFigures>),
    /// The keyspace exists, or has been changed as asked, durably.
    KeyspaceCreated(KeyspaceId),
    /// The request failed. The text says why, and what to do.
    Error(String),
}

/// The nodes that a client can send requests to.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ContactInfo {
    /// A short number that identifies the client in output. It is unique only among the clients of the server that
    /// assigned it.
    pub client_number: u32,
    /// The server's hybrid logical clock, which the client merges into its own.
    pub stamp: Stamp,
    /// Nodes and their addresses, the preferred one first.
    pub nodes: Vec<(NodeId, String)>,
}

/// The cluster as one process sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterStatus {
    /// The node whose view this is, or 0 for the manager.
    pub observer: NodeId,
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The epoch of the observer's table.
    pub epoch: Epoch,
    /// Copies per sector.
    pub n: u8,
    /// The number of sectors, Q.
    pub sectors: u16,
    /// Whether sectors have owners.
    pub serving: bool,
    /// Sectors that are moving.
    pub moving: u16,
    /// Whether changes are blocked because the manager's disk is full.
    pub held_up: bool,
    /// A row per member that has not left.
    pub nodes: Vec<NodeStatus>,
}

/// One node, as the observer sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeStatus {
    /// The node's id.
    pub node: NodeId,
    /// The address at which the node listens.
    pub addr: String,
    /// Failure domain.
    pub zone: String,
    /// The node's membership state in the table.
    pub state: MemberState,
    /// The node's health as the observer sees it. The manager consults no other node, so it reports only up or down.
    pub health: Health,
    /// How many sectors the node holds, and of how many it is the first owner.
    pub sectors: (u16, u16),
    /// The node's current incarnation.
    pub incarnation: Incarnation,
    /// The latest summary of its state, such as key count and disk space, that the observer has received from the node.
    pub vitals: Vitals,
}

/// Statistics of the hints that one node holds for another, which is unreachable or has been since the holder
/// started.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HintStatus {
    /// The node that the hints are for.
    pub owed_to: NodeId,
    /// The number of hints held now.
    pub hints: u64,
    /// The bytes of the hints held now, as counted against the cap.
    pub bytes: u64,
    /// The number of keys that have needed a hint since this node started, plus the hints that it found at startup. It
    /// is the sum of `hints`, `delivered` and `dropped`.
    pub missed: u64,
    /// Hints delivered since the holder started.
    pub delivered: u64,
    /// Hints dropped since the holder started, because there was no space or they had become unreadable. Anti-entropy
    /// repairs those keys.
    pub dropped: u64,
    /// The number of shards in which the target node lacks writes because their hints were dropped, as far as this node
    /// knows. It counts only shards that it owns too, each until it has compared the two copies.
    pub lacking: u32,
}

/// The progress of the repair that was last requested from a node.
///
/// A shard is one keyspace's keys in one sector. Each counts once for every other owner it is compared with.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RepairStatus {
    /// Shards compared, and repaired where they differed.
    pub compared: u64,
    /// Keys sent to another owner whose copy differed or was missing.
    pub sent: u64,
    /// Keys that were fetched from another owner.
    pub fetched: u64,
    /// Shards skipped because the other owner was unreachable or could not compare.
    pub missed: u64,
    /// Shards still to compare; 0 when the repair is done.
    pub left: u64,
}

/// One key, as a node holds it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DumpEntry {
    /// The key's sector.
    pub sector: SectorId,
    /// The key.
    pub key: Key,
    /// Each sibling's dot, stamp and value length in bytes. A tombstone has no length.
    pub siblings: Vec<(Dot, Stamp, Option<u32>)>,
}

impl DataRequest {
    /// The key and options.
    #[inline]
    #[must_use]
    pub fn terms(&self) -> &Terms {
        match self {
            DataRequest::Get { terms } | DataRequest::Put { terms, .. } => terms,
        }
    }

    /// The key and options, mutably.
    #[inline]
    pub fn terms_mut(&mut self) -> &mut Terms {
        match self {
            DataRequest::Get { terms } | DataRequest::Put { terms, .. } => terms,
        }
    }

    /// Copies the key and value, so that they do not keep the receive buffer alive. For programs that decode requests.
    pub fn detach(&mut self) {
        let terms = self.terms_mut();
        terms.key = Bytes::copy_from_slice(&terms.key);
        if let DataRequest::Put { write: Write { content: Content::Value(value), .. }, .. } = self {
            *value = Bytes::copy_from_slice(value);
        }
    }

    /// Bytes of key and value.
    #[inline]
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        let value = match self {
            DataRequest::Put { write: Write { content: Content::Value(value), .. }, .. } => value.len(),
            DataRequest::Put { .. } | DataRequest::Get { .. } => 0,
        };
        self.terms().key.len() + value
    }
}

impl DataReply {
    /// A refusal of a request that reached no coordinator.
    #[inline]
    #[must_use]
    pub fn refused(reason: Reason) -> Self {
        Self { by: Provenance::default(), result: DataResult::Refused(reason) }
    }
}
