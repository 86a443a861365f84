//! Messages between a node and the manager, on one connection that the node dials and keeps open.
//!
//! Neither side waits for a reply: a node repeats its requests with each report, and the manager sends the
//! table whenever it changes. Frames carry request id 0.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Clipped, Field, List, Max, Optional, Shared};
use super::layout::{messages, structs};
use super::vitals::Vitals;
use crate::limits::{
    ADDR_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX, MANAGER_BODY_BYTES_MAX, MEMBERS_MAX, SECTORS_MAX,
    TEXT_BYTES_MAX, ZONE_BYTES_MAX,
};
use crate::ring::{Changes, Durability};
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
        /// Peers that do not reply to this node. Usually empty; a report that lists some has its own frame
        /// kind.
        silent: Vec<NodeId>,
    },
    /// The node's disk space, sent with each report unless the disk has no size.
    Space(DiskSpace),
    /// These copies of sectors have been streamed to their new owners, whole and durable. Repeated with
    /// each report until the table says so too.
    Streamed(Vec<Arrived>),
    /// The leaving node has no sector, hint or request left to hand over. Repeated with each report until the
    /// table says that it has left.
    HandedOver,
    /// The node asks to leave permanently. Repeated until the table says that it is leaving.
    Leave,
    /// The reply to `Contested`: this process is still alive.
    Here {
        /// The other process's incarnation, as given in `Contested`.
        rival: Incarnation,
    },
    /// The changes do not apply to the node's table, so it asks for the whole table.
    WantTable,
    /// Asks for the wall clock. Carries the sender's monotonic clock.
    AskTime(Instant),
    /// How far this node is with a change of the number of copies. Repeated with each report while there is one.
    Resizing {
        /// The change's [epoch](crate::ring::Resize::epoch).
        since: Epoch,
        /// The next owners have all that this node has, and it lacks nothing that only a departing owner could give.
        is_done: bool,
    },
    /// This node holds no open transaction in these draining keyspaces. Repeated with each report.
    Drained {
        /// The epoch of the table under which it has searched.
        epoch: Epoch,
        keyspaces: Vec<KeyspaceId>,
    },
    /// Create this strong keyspace for a Redis database, unless one has its name. Repeated while commands wait.
    WantKeyspace { name: String, durability: Durability },
    /// Replace this strong keyspace by an empty one, for FLUSHDB. It is sent once.
    WantFlush {
        keyspace: KeyspaceId,
        /// The manager's wall clock in its latest `Time`, by which it tells a request that has waited too long.
        seen: WallMs,
    },
    /// The node's table, in reply to `OfferTable`.
    Table(Bytes),
}

/// What a node's data takes on its disk, and how much more fits. Both are estimates.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct DiskSpace {
    /// Bytes of live records and their index files.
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
    /// Its id; 0 when it has none yet.
    pub node: NodeId,
    /// The id of its data directory.
    pub disk_uuid: DiskUuid,
    pub incarnation: Incarnation,
    /// How often it has been started.
    pub starts: u32,
    /// Where peers reach it.
    pub addr: String,
    /// Where clients reach it, if not at `addr`.
    pub client_addr: Option<String>,
    /// Its failure domain; empty if none is set.
    pub zone: String,
    /// Share of the data relative to other members.
    pub weight: u16,
    /// Epoch of its table; 0 when it has none.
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
        /// That process's address.
        first: String,
        /// That process's incarnation.
        life: Incarnation,
    },
    /// Refuses a `Leave`.
    CannotLeave { text: String },
    /// The table, durable at the manager.
    Table(Bytes),
    /// The changes since the last table that was sent to this node.
    Changes(Changes),
    /// The node's table is newer than the manager's: send it.
    OfferTable,
    /// The reply to a question for the time.
    Time {
        /// The asker's monotonic clock, as it was sent.
        asked: Instant,
        /// The sender's wall clock.
        wall: WallMs,
    },
    /// The reply to `WantFlush`.
    Flushed {
        keyspace: KeyspaceId,
        /// No request can succeed in that keyspace any more. Otherwise nothing has been done, or will be.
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
        0x8d => WantKeyspace { name: Max<KEYSPACE_NAME_BYTES_MAX>, durability },
        0x8e => WantFlush { keyspace, seen },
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
    }
}

structs! {
    Join {
        node, disk_uuid, incarnation, starts, addr: Address, client_addr: Optional<Address>,
        zone: Printable<ZONE_BYTES_MAX>, weight, epoch, manual,
    }
    Arrived { sector, to, since }
    DiskSpace { data_bytes, room_bytes }
}

/// The kinds of messages that carry a table or changes to one.
pub(super) const TABLE_KINDS: [u8; 3] = [NODE_TABLE, TABLE, CHANGES];

/// The form of a text without control characters, which would break the columns and lines it is later printed in.
struct Printable<const BYTES: usize>;
type Address = Printable<ADDR_BYTES_MAX>;
/// The form of an empty list of nodes: no bytes.
struct NoNodes;
/// The form of a list of at least one node. Rejecting an empty list leaves each report one encoding.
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
