//! Messages between a node and the manager, on one connection that the node dials and keeps open.
//!
//! Neither side waits for a reply: a node repeats its requests with each report, and the manager sends the
//! table whenever it changes. Frames carry request id 0.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Clipped, Field, List, Max, Optional, Plain, Shared, Trailing};
use super::layout::{messages, structs};
use super::vitals::Vitals;
use crate::limits::{
    ADDR_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX, MANAGER_BODY_BYTES_MAX, MEMBERS_MAX, SECTORS_MAX,
    TEXT_BYTES_MAX, ZONE_BYTES_MAX,
};
use crate::ring::{Changes, Durability, LostCopies, Placement};
use crate::types::{ClusterId, DiskUuid, Epoch, Incarnation, Instant, KeyspaceId, NodeId, SectorId, WallMs};
use bytes::Bytes;

/// A message from a node to the manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodeToManager {
    /// The first message on each connection: the node's identity and address.
    Join(Join),
    /// The node's heartbeat, sent every `REPORT_MS`.
    Report {
        /// The node's vitals. The epoch is that of its *durable* table.
        vitals: Vitals,
        /// Peers that do not reply to this node. Usually empty; a report that lists some has its own frame kind. From
        /// level 11 on, a new member and its peers list each other until the first reply, and a new member lists itself
        /// while it takes no writes.
        silent: Vec<NodeId>,
    },
    /// The node's disk space, sent with each report unless the disk has no size.
    Space(Capacity),
    /// The memory of the node's keys, and its room for more. Sent with each report from protocol level 11 on.
    Memory(Capacity),
    /// These sector copies have been streamed to their new owners, completely and durably. Repeated with each report
    /// until the table shows the moves as finished.
    Streamed(Vec<Arrived>),
    /// The leaving node has no sector, hint or request left to hand over. Repeated with each report until the
    /// table says that it has left.
    HandedOver,
    /// The node asks to leave permanently. Repeated until the table says that it is leaving.
    Leave,
    /// The reply to `Contested`, by which the manager reports that another process claims this node's id. It shows that
    /// this process is still alive.
    Here {
        /// The other process's incarnation, as given in `Contested`.
        rival: Incarnation,
    },
    /// The table delta that the manager has sent does not apply to the node's table, so the node asks for the whole
    /// table.
    WantTable,
    /// Asks for the manager's wall clock. Carries the sender's monotonic clock, which the reply echoes.
    AskTime(Instant),
    /// This node's progress with a change of a keyspace's number of copies. Repeated with each report during the
    /// change.
    Resizing {
        /// The change's [epoch](crate::ring::Resize::epoch).
        since: Epoch,
        /// True once the future owners have all of this node's data, and this node needs nothing more from a departing
        /// owner.
        is_done: bool,
    },
    /// This node holds no unfinished transaction in these deleted keyspaces, which are kept until all their
    /// transactions have ended. Repeated with each report.
    Drained {
        /// The epoch of the node's table when it searched for open transactions.
        epoch: Epoch,
        keyspaces: Vec<KeyspaceId>,
    },
    /// Create this strong keyspace for a Redis database, unless a keyspace of that name exists. Repeated while commands
    /// wait for it.
    WantKeyspace {
        name: String,
        durability: Durability,
        /// `None` below protocol level 11, where all keyspaces are spread.
        placement: Option<Placement>,
    },
    /// A request to flush a keyspace without first stopping its writes, as nodes of release 0.2.0 send it. It is always
    /// declined.
    WantFlush { keyspace: KeyspaceId, seen: WallMs },
    /// Stop the writes of this strong keyspace (seal it), in preparation for FLUSHDB, provided that it still has this
    /// name. It is not repeated, and is sent only from protocol level 11 on.
    WantSeal { keyspace: KeyspaceId, name: String },
    /// Replace this keyspace by an empty one, provided that its writes have been stopped ever since the epoch `seal`.
    /// The request is not repeated.
    Flush { keyspace: KeyspaceId, seal: Epoch },
    /// Make this node the leader of this keyspace, for SENTINEL FAILOVER. The answer is a table with that choice, or
    /// `LeaderRefused`. It is not repeated, and is sent only from protocol level 12 on.
    WantLeader { keyspace: KeyspaceId, node: NodeId },
    /// Shards of a `sync` keyspace that this node would lead have lost a majority of their copies. Repeated with each
    /// report until the table records the loss. Sent from protocol level 11 on.
    Lost { keyspace: KeyspaceId, copies: LostCopies },
    /// The node's `--machine`; empty if it has none. Repeated with each report while the table says otherwise. Sent
    /// from protocol level 11 on.
    Machine { name: String },
    /// The node's table, in reply to `OfferTable`.
    Table(Bytes),
}

/// What a node's data takes on its disk or in its memory, and how much more fits. Both are estimates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Capacity {
    /// Bytes of live records and their index files, or of keys in memory.
    pub data_bytes: u64,
    /// Bytes that can be added before puts are refused.
    pub room_bytes: u64,
}

/// A copy of a sector that has arrived at its new owner, from one of its sources.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Arrived {
    pub sector: SectorId,
    /// The new owner.
    pub to: NodeId,
    /// The epoch in which the move began.
    pub since: Epoch,
}

/// A node's introduction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Join {
    /// The node's id; 0 when it has none yet.
    pub node: NodeId,
    /// The id of the node's data directory.
    pub disk_uuid: DiskUuid,
    pub incarnation: Incarnation,
    /// How often the node has been started.
    pub starts: u32,
    /// The address at which peers reach the node.
    pub addr: String,
    /// The address at which clients reach the node, if it differs from `addr`.
    pub client_addr: Option<String>,
    /// The node's failure domain; empty if none is set.
    pub zone: String,
    /// Share of the data relative to other members.
    pub weight: u16,
    /// The epoch of the node's table; 0 when it has none.
    pub epoch: Epoch,
    /// If the node is new, it owns no sectors until an operator admits it.
    pub manual: bool,
}

/// A message from the manager to a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ManagerToNode {
    /// The reply to `Join`, with the node's permanent id. A table follows.
    Joined { node: NodeId, cluster_id: ClusterId },
    /// The node is not allowed to be a member. It stops with this message.
    Rejected {
        /// Why, and what the operator can do.
        text: String,
    },
    /// Another process claims this node's id. The node replies with `Here` to show that it is alive.
    Contested {
        /// The other process's incarnation.
        rival: Incarnation,
    },
    /// Another live process already has this node's id, so the receiver must not use it.
    Taken {
        /// The address of the process that has the id.
        first: String,
        /// The incarnation of the process that has the id.
        life: Incarnation,
    },
    /// Refuses a `Leave`.
    CannotLeave { text: String },
    /// The whole table. It is sent only once it is durable at the manager.
    Table(Bytes),
    /// The changes since the last table that was sent to this node.
    Changes(Changes),
    /// The node's table is newer than the manager's: send it.
    OfferTable,
    /// The reply to `AskTime`.
    Time {
        /// The requester's monotonic clock, echoed from the request.
        asked: Instant,
        /// The sender's wall clock.
        wall: WallMs,
    },
    /// Refuses a `WantLeader`.
    LeaderRefused { keyspace: KeyspaceId, text: String },
    /// The reply to `WantSeal`.
    Sealed {
        keyspace: KeyspaceId,
        /// The epoch from which the keyspace's writes are stopped. `None` if they were not stopped: the flush must then
        /// delete the keys one by one.
        seal: Option<Epoch>,
    },
    /// The reply to `Flush` and `WantFlush`.
    Flushed {
        keyspace: KeyspaceId,
        /// True if the keyspace was replaced, so that no request can succeed in the old one. False if it was not, and
        /// will not be.
        is_replaced: bool,
    },
}

messages! {
    NodeToManager {
        0x81 => Join(join),
        0x82 => Report { vitals, silent: NoNodes } if silent.is_empty(),
        0x83 => Streamed(sectors: List<SECTORS_MAX>),
        0x84 as NODE_TABLE => Table(table: Shared<MANAGER_BODY_BYTES_MAX>),
        0x85 => HandedOver,
        0x86 => Leave,
        0x87 => WantTable,
        0x88 => Here { rival },
        0x89 => Report { vitals, silent: SomeNodes },
        0x8a => AskTime(asked),
        0x8b => Space(space),
        0x8c => Drained { epoch, keyspaces: List<KEYSPACES_MAX> },
        0xf8 => Resizing { since, is_done },
        0x8d => WantKeyspace { name: Max<KEYSPACE_NAME_BYTES_MAX>, durability, placement: Trailing<Plain> },
        0x8e => WantFlush { keyspace, seen },
        0x8f => WantSeal { keyspace, name: Max<KEYSPACE_NAME_BYTES_MAX> },
        0x90 => Flush { keyspace, seal },
        0xb9 => WantLeader { keyspace, node },
        0x9d => Memory(memory),
        0x9e => Machine { name: Address },
        0x9f => Lost { keyspace, copies },
    }
    ManagerToNode {
        0x91 => Joined { node, cluster_id },
        0x92 => Rejected { text: Clipped<TEXT_BYTES_MAX> },
        0x93 as TABLE => Table(table: Shared<MANAGER_BODY_BYTES_MAX>),
        0x94 => OfferTable,
        0x95 => CannotLeave { text: Clipped<TEXT_BYTES_MAX> },
        0x96 as CHANGES => Changes(changes),
        0x97 => Taken { first: Address, life },
        0x98 => Contested { rival },
        0x99 => Time { asked, wall },
        0x9a => Flushed { keyspace, is_replaced },
        0x9b => Sealed { keyspace, seal },
        0xba => LeaderRefused { keyspace, text: Clipped<TEXT_BYTES_MAX> },
    }
}

structs! {
    Join {
        node, disk_uuid, incarnation, starts, addr: Address, client_addr: Optional<Address>,
        zone: Printable<ZONE_BYTES_MAX>, weight, epoch, manual,
    }
    Arrived { sector, to, since }
    Capacity { data_bytes, room_bytes }
}

/// The kinds of messages that carry a table or changes to one.
pub(super) const TABLE_KINDS: [u8; 3] = [NODE_TABLE, TABLE, CHANGES];

/// The encoding of a text without control characters, which would break the columns and lines it is later printed in.
struct Printable<const BYTES: usize>;
type Address = Printable<ADDR_BYTES_MAX>;
/// The encoding of an empty list of nodes: no bytes.
struct NoNodes;
/// The encoding of a list of at least one node. An empty list is rejected, so that each report has only one encoding.
struct SomeNodes;

impl<const BYTES: usize> Field<Printable<BYTES>> for String {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.text(self);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let text = reader.text(name, BYTES)?;
        if text.contains(char::is_control) { Err(DecodeError::Invalid(name)) } else { Ok(text) }
    }
}

impl Field<NoNodes> for Vec<NodeId> {
    const BYTES_MIN: usize = 0;

    fn write(&self, _: &mut Writer) {}

    fn read(_: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        Ok(Vec::new())
    }
}

impl Field<SomeNodes> for Vec<NodeId> {
    const BYTES_MIN: usize = 4 + 4;

    fn write(&self, out: &mut Writer) {
        Field::<List<MEMBERS_MAX>>::write(self, out);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let nodes: Self = Field::<List<MEMBERS_MAX>>::read(reader, name)?;
        if nodes.is_empty() { Err(DecodeError::Invalid(name)) } else { Ok(nodes) }
    }
}
