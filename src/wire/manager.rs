//! Between a node and the manager, on one connection that the node dials and keeps.
//!
//! Neither side waits for an answer on the wire: a node repeats what it has to say in its next
//! report, and the manager tells the table whenever it changes. Frames carry request id 0.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Clipped, Field, List, Shared};
use super::layout::{messages, structs};
use super::vitals::Vitals;
use crate::limits::{
    ADDR_BYTES_MAX, MANAGER_BODY_BYTES_MAX, MEMBERS_MAX, SECTORS_MAX, TEXT_BYTES_MAX, ZONE_BYTES_MAX,
};
use crate::ring::Changes;
use crate::types::{ClusterId, DiskUuid, Epoch, Incarnation, NodeId, SectorId};
use bytes::Bytes;

/// What a node tells the manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NodeToManager {
    /// First on each connection: who it is and where it listens.
    Join(Join),
    /// Each [`REPORT_MS`](crate::limits::REPORT_MS): that it lives, and how it stands; the epoch is that of
    /// its *durable* table.
    Report {
        /// How it stands.
        vitals: Vitals,
        /// Other nodes that do not answer it. Mostly there are none: a report that names some is of a kind of its own.
        silent: Vec<NodeId>,
    },
    /// These copies of sectors have been streamed to their new owners, whole and durable. Repeated with
    /// each report until the table says so too.
    Streamed(Vec<Arrived>),
    /// The node is to leave, and has nothing left that others lack: no sector, no hint, no request.
    /// Repeated with each report until the table says that it has left.
    HandedOver,
    /// The node wants to leave for good. Repeated until the table says that it is leaving.
    Leave,
    /// Answer to a `Contested`, with the life that it named.
    Here {
        /// The other process's.
        rival: Incarnation,
    },
    /// The changes that were told fit no table here: the whole one is wanted.
    WantTable,
    /// The node's table, asked for by an `OfferTable` answer.
    Table(Bytes),
}

/// A copy of a sector that has arrived at its new owner, from one of its sources.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Arrived {
    /// The sector.
    pub sector: SectorId,
    /// The new owner.
    pub to: NodeId,
    /// The epoch in which the slot set out.
    pub since: Epoch,
}

/// A node's introduction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Join {
    /// Its id; 0 when it has none yet.
    pub node: NodeId,
    /// Its data directory.
    pub disk_uuid: DiskUuid,
    /// Its life.
    pub incarnation: Incarnation,
    /// How often it has been started.
    pub starts: u32,
    /// Where peers and clients reach it.
    pub addr: String,
    /// Failure domain; empty when unsaid.
    pub zone: String,
    /// Share of the data relative to other members.
    pub weight: u16,
    /// Epoch of its table; 0 when it has none.
    pub epoch: Epoch,
    /// As a new node it waits for an operator's word before it owns anything.
    pub manual: bool,
}

/// What the manager tells a node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ManagerToNode {
    /// Answer to a join: the node's id for good. A table follows.
    Joined {
        /// The id.
        node: NodeId,
        /// The cluster.
        cluster_id: ClusterId,
    },
    /// The node may not be a member; it stops with this text.
    Rejected {
        /// Why, and what the operator can do.
        text: String,
    },
    /// Another process says that it is this node: is this one there?
    Contested {
        /// The other process's life.
        rival: Incarnation,
    },
    /// Another process is this node, and answers: this one is not to be it.
    Taken {
        /// Where the first one is.
        first: String,
        /// Its life.
        life: Incarnation,
    },
    /// Answer to a wish to leave that cannot be granted.
    CannotLeave {
        /// Why.
        text: String,
    },
    /// The table, durable at the manager.
    Table(Bytes),
    /// What has changed in it since the one that the node was last told of.
    Changes(Changes),
    /// The node's table is newer than the manager's: send it.
    OfferTable,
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
    }
}

structs! {
    Join { node, disk_uuid, incarnation, starts, addr: Address, zone: Zone, weight, epoch, manual }
    Arrived { sector, to, since }
}

/// The kinds of messages that carry a table or changes to one.
pub(super) const TABLE_KINDS: [u8; 3] = [NODE_TABLE, TABLE, CHANGES];

/// The form of a node's address: printable text.
struct Address;
/// The form of a zone's name: printable text.
struct Zone;
/// The form of an empty list of nodes: no bytes.
struct NoNodes;
/// The form of a list of at least one node. Rejecting an empty list leaves each report one encoding.
struct SomeNodes;

/// Reads a text without control characters, which would break the columns and lines it is later printed in.
fn printable(reader: &mut Reader, name: &'static str, max: usize) -> Result<String, DecodeError> {
    let text = reader.text(name, max)?;
    if text.contains(char::is_control) { Err(DecodeError::Invalid(name)) } else { Ok(text) }
}

impl Field<Address> for String {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.text(self);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        printable(reader, "address", ADDR_BYTES_MAX)
    }
}

impl Field<Zone> for String {
    const BYTES_MIN: usize = 4;

    fn write(&self, out: &mut Writer) {
        out.text(self);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        printable(reader, "zone", ZONE_BYTES_MAX)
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
