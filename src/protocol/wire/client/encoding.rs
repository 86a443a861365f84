//! The byte layout of the messages between a client and a node or the manager.
//!
//! `wire::peer` reuses the layouts of data requests and replies when a node forwards them.

use super::{
    ClientReply, ClientRequest, ClusterStatus, ContactInfo, DataReply, DataRequest, DataResult, DumpEntry,
    HintStatus, NodeStatus, Provenance, Reason, RepairStatus, Terms, TraceRole, TraceStep, Version, Write,
};
use crate::limits::access::ACCESS_REQUEST_BYTES_MAX;
use crate::limits::{
    ADDR_BYTES_MAX, CARRIED_BYTES_MAX, DUMP_ENTRIES_MAX, KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX,
    LARGE_VALUE_BYTES_MAX, MANAGER_BODY_BYTES_MAX, MEMBERS_MAX, SECTORS_MAX, SIBLINGS_DECODED_MAX,
    TEXT_BYTES_MAX, TRANSFERS_TOLD_MAX, VALUE_BYTES_MAX, ZONE_BYTES_MAX,
};
use crate::ring::{Edit, LostPops, Placement, Reads};
use crate::types::{Epoch, Health, NodeId, OpId};
use crate::version::Content;
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::{Clipped, Field, List, Max, NoneIsMax, NoneIsZero, Optional, Plain, Shared};
use crate::wire::layout::{enums, messages, structs};

const TRACE_STEPS_MAX: usize = 64;

/// The decoder's caps on keys and values are well above the limits, so that a request over a limit gets a
/// refusal instead of a closed connection.
pub(super) const KEY_DECODED_BYTES_MAX: usize = 64 * KEY_BYTES_MAX;
pub(super) const VALUE_DECODED_BYTES_MAX: usize = LARGE_VALUE_BYTES_MAX + VALUE_BYTES_MAX;

/// The wire encoding of a position in a dump: a sector and a key.
type Cursor = Optional<(Plain, Max<KEY_BYTES_MAX>)>;

messages! {
    ClientRequest {
        0x11 as DATA_REQUEST => Data { time_left, request },
        0x12 => Contact,
        0x13 => Table { known },
        0x14 => Status,
        0x15 => Dump { keyspace: Max<KEYSPACE_NAME_BYTES_MAX>, prefix: Max<ACCESS_REQUEST_BYTES_MAX>, after: Cursor },
        0x16 => CreateKeyspace { name: Max<KEYSPACE_NAME_BYTES_MAX>, settings },
        0x17 => Hints,
        0x18 => Faults { drop_from: List<MEMBERS_MAX> },
        0x19 => Repair { begin, sector },
        0x1a => Cluster(command),
        0x1b => Transfers,
        0x1c => Heat,
        0x1d => Figures { since },
        0x1e => Dropped,
        0x1f => Process,
    }
    ClientReply {
        0x21 as DATA_REPLY => Data(reply),
        0x22 => Contact(contacts),
        0x23 => Table(table: Shared<MANAGER_BODY_BYTES_MAX>),
        0x24 => TableIsCurrent(epoch),
        0x25 => Status(status),
        0x26 => Dump { entries: List<DUMP_ENTRIES_MAX>, next: Cursor },
        0x27 => KeyspaceCreated(id),
        0x28 => Error(text: Clipped<TEXT_BYTES_MAX>),
        0x29 => Hints(hints: List<MEMBERS_MAX>),
        0x2a => FaultsSet,
        0x2b => Repair(status),
        0x2c => Plan(plan),
        0x2d => Transfers(transfers: List<TRANSFERS_TOLD_MAX>),
        0x2e => Heat { over_ms, sectors: List<SECTORS_MAX> },
        0x2f => Figures(figures),
        0x30 => Dropped(nodes: List<MEMBERS_MAX>),
        0x31 => Process(process),
    }
}

enums! {
    DataRequest, "data request" { 1 => Get { terms }, 2 => Put { terms, write } }
    Content, "content" { 0 => Tombstone, 1 => Value(value: Shared<VALUE_DECODED_BYTES_MAX>) }
    DataResult, "data result" {
        1 => Stored { context },
        2 => Found { context, values: List<SIBLINGS_DECODED_MAX> },
        3 => Missing { context },
        4 => Refused(reason),
    }
    Edit, "keyspace edit" {
        1 => Delete, 2 => Rename(name: Max<KEYSPACE_NAME_BYTES_MAX>), 3 => Set(settings), 4 => Limit(limits),
        5 => Resize(settings), 6 => Seal(name: Max<KEYSPACE_NAME_BYTES_MAX>), 7 => DeleteSealed { seal, origin },
        8 => RenameSealed { seal, name: Max<KEYSPACE_NAME_BYTES_MAX> }, 9 => AcceptLoss(seen), 10 => Place(placement),
        12 => Lead(node),
        11 => LostPops(lost_pops),
        13 => Reads(reads),
        14 => MarkCopy { name: Max<KEYSPACE_NAME_BYTES_MAX>, seen }, 15 => Promote(name: Max<KEYSPACE_NAME_BYTES_MAX>),
    }
    LostPops, "policy for lost pops" { 1 => Drop, 2 => Return }
    Reads, "setting for reads" { 1 => Confirmed, 2 => Leased }
    Placement, "placement" { 1 => Spread, 2 => Together }
    TraceRole, "trace role" { 1 => Forwarder, 2 => Coordinator, 3 => Replica, 4 => Fallback }
    Health, "health" { 1 => Up, 2 => Suspected, 3 => CutOff, 4 => Down }
}

structs! {
    OpId { client, seq }
    Write { op, attempt, stamp, ttl_ms: NoneIsZero, context, content }
    DataReply { by, result }
    Version { dot, stamp, expiry: NoneIsZero, value: Shared<CARRIED_BYTES_MAX> }
    Provenance { coordinator, answered, fallbacks, needed, slots, trace: List<TRACE_STEPS_MAX> }
    TraceStep { node, role, asked_us, answered_us: NoneIsMax, dots: List<SIBLINGS_DECODED_MAX> }
    ContactInfo { client_number, stamp, nodes: List<MEMBERS_MAX, (Plain, Max<ADDR_BYTES_MAX>)> }
    ClusterStatus { observer, cluster_id, epoch, n, sectors, serving, moving, held_up, nodes: List<MEMBERS_MAX> }
    NodeStatus {
        node, addr: Max<ADDR_BYTES_MAX>, zone: Max<ZONE_BYTES_MAX>, state, health, sectors, incarnation, vitals,
    }
    HintStatus { owed_to, hints, bytes, missed, delivered, dropped, lacking }
    RepairStatus { compared, sent, fetched, missed, left }
    DumpEntry { sector, key: Max<KEY_BYTES_MAX>, siblings: List<SIBLINGS_DECODED_MAX, (Plain, Plain, NoneIsMax)> }
}

const DIRECT: u8 = 1;
const TRACE: u8 = 2;
const STRICT: u8 = 4;

/// Written by hand instead of with `structs!`, because the three flags share one byte.
impl Field for Terms {
    const BYTES_MIN: usize = 4 + 4 + 1 + 1;

    #[inline]
    fn write(&self, out: &mut Writer) {
        out.text(&self.keyspace);
        out.bytes(&self.key);
        out.u8(self.quorum);
        let flag = |set: bool, flag: u8| if set { flag } else { 0 };
        out.u8(flag(self.direct, DIRECT) | flag(self.trace, TRACE) | flag(self.strict, STRICT));
    }

    #[inline]
    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        let keyspace = reader.text("keyspace name", KEYSPACE_NAME_BYTES_MAX)?;
        let key = reader.bytes("key", KEY_DECODED_BYTES_MAX)?;
        let quorum = reader.u8()?;
        let [direct, strict, trace] = read_flags(reader.u8()?)?;
        Ok(Terms { keyspace, key, quorum, direct, strict, trace })
    }
}

/// The flags of [`Terms`]: direct, strict and trace.
#[inline(always)]
pub(super) fn read_flags(flags: u8) -> Result<[bool; 3], DecodeError> {
    if flags & !(DIRECT | TRACE | STRICT) != 0 {
        return Err(DecodeError::Invalid("terms flags"));
    }
    Ok([flags & DIRECT != 0, flags & STRICT != 0, flags & TRACE != 0])
}

/// A reason is encoded as a tag byte and one `u64` for its detail, which most reasons leave at 0.
impl Field for Reason {
    const BYTES_MIN: usize = 1 + 8;

    fn write(&self, out: &mut Writer) {
        let (tag, number) = match *self {
            Reason::NotServing { members, needed } => (1, u64::from(members) << 16 | u64::from(needed)),
            Reason::NoQuorum => (2, 0),
            Reason::Unconfirmed => (3, 0),
            Reason::Overloaded => (4, 0),
            Reason::Expired => (5, 0),
            Reason::EmptyKey => (6, 0),
            Reason::KeyTooLong { max } => (7, u64::from(max)),
            Reason::ValueTooLarge { max } => (8, u64::from(max)),
            Reason::TooManySiblings { max } => (9, u64::from(max)),
            Reason::UnknownKeyspace => (10, 0),
            Reason::BadQuorum { n } => (11, u64::from(n)),
            Reason::NotOwner(epoch) => (12, epoch.0),
            Reason::NotOnDataPath => (13, 0),
            Reason::Stopping => (14, 0),
            Reason::DiskFull { node } => (15, u64::from(node.0)),
            Reason::Unreadable { copies } => (16, u64::from(copies)),
            Reason::ForeignContext => (17, 0),
            Reason::HistoryFull { max } => (18, u64::from(max)),
            Reason::HintsFull => (19, 0),
        };
        out.u8(tag);
        out.u64(number);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        let tag = reader.u8()?;
        let number = reader.u64()?;
        let reason = match tag {
            1 => Reason::NotServing {
                members: narrow(number >> 16, "members")?,
                needed: narrow(number & 0xffff, "members")?,
            },
            2 => Reason::NoQuorum,
            3 => Reason::Unconfirmed,
            4 => Reason::Overloaded,
            5 => Reason::Expired,
            6 => Reason::EmptyKey,
            7 => Reason::KeyTooLong { max: narrow(number, "key limit")? },
            8 => Reason::ValueTooLarge { max: narrow(number, "value limit")? },
            9 => Reason::TooManySiblings { max: narrow(number, "sibling limit")? },
            10 => Reason::UnknownKeyspace,
            11 => Reason::BadQuorum { n: narrow(number, "copies")? },
            12 => Reason::NotOwner(Epoch(number)),
            13 => Reason::NotOnDataPath,
            14 => Reason::Stopping,
            15 => Reason::DiskFull { node: NodeId(narrow(number, "node")?) },
            16 => Reason::Unreadable { copies: narrow(number, "copies")? },
            17 => Reason::ForeignContext,
            18 => Reason::HistoryFull { max: narrow(number, "history limit")? },
            19 => Reason::HintsFull,
            _ => return Err(DecodeError::Invalid("reason")),
        };
        Ok(reason)
    }
}

fn narrow<T: TryFrom<u64>>(number: u64, name: &'static str) -> Result<T, DecodeError> {
    T::try_from(number).map_err(|_| DecodeError::Invalid(name))
}
