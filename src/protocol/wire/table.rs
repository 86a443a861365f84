//! The table as bytes: on the wire and in the files of manager and nodes.
//!
//! It begins with a format number and ends with a CRC-32C of everything before, because a table with a
//! corrupted owner id could otherwise look valid. Format 2 added the profile, format 3 the checksum, and format
//! 4 the fields for operators' changes. Older formats are read with defaults. Format 5 adds the members' addresses for
//! clients. Only a table that has some is written in it, and clients get it as format 4.
//!
//! Decoding checks every invariant that the rest of the code relies on: the sector count is a power of two, a
//! sector has at most N slots, slots name known members, no node appears twice in a sector, and ids ascend, so
//! that each table has one encoding.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Ascending, Field, List, Max, NoneIsZero};
use super::layout::{enums, structs};
use super::{keyspace_limits, level, revisions};
use crate::limits::{
    ADDR_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, KEYSPACES_MAX, MEMBERS_MAX, REPLICAS_MAX, SECTORS_MAX,
    STAGED_MAX, ZONE_BYTES_MAX,
};
use crate::ring::{
    Change, Conflict, Durability, Keyspace, KeyspaceSettings, Level, Member, MemberState, Profile, Sector,
    Slot, Table,
};
use crate::types::{ClusterId, Epoch, NodeId};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The format that adds the members' client-facing addresses at the end.
const FORMAT_5: u16 = 5;
const FORMAT: u16 = 4;
/// The format without the minimum member count, the epoch in which each move began, and the staged changes.
const FORMAT_3: u16 = 3;
/// Like format 3, but without the checksum.
const FORMAT_2: u16 = 2;
/// Like format 2, but without the profile.
const FORMAT_1: u16 = 1;

pub(super) type ClientAddrs = Ascending<MEMBERS_MAX, Max<ADDR_BYTES_MAX>>;

/// The table as bytes.
#[must_use]
pub fn encode_table(table: &Table) -> Bytes {
    let mut out = Writer::default();
    out.u16(if table.client_addrs.is_empty() { FORMAT } else { FORMAT_5 });
    out.u64(table.epoch.0);
    out.u128(table.cluster_id.0);
    out.u8(table.n);
    table.profile.write(&mut out);
    out.u16(table.members_min);
    out.u32(table.next_node.0);
    Field::<Ascending<MEMBERS_MAX>>::write(&table.members, &mut out);
    let named = table.keyspaces.clone().into_iter().filter(|(_, keyspace)| !keyspace.is_draining());
    Field::<List<KEYSPACES_MAX>>::write(&named.collect::<Vec<_>>(), &mut out);
    Field::<List<SECTORS_MAX>>::write(&table.sectors, &mut out);
    Field::<List<STAGED_MAX>>::write(&table.staged, &mut out);
    if !table.client_addrs.is_empty() {
        Field::<ClientAddrs>::write(&table.client_addrs, &mut out);
    }
    let shared = level::SHARED.wrap(table, keyspace_limits::wrap(table, revisions::summed(out)));
    let twelve = level::TWELVE.wrap(table, level::STATES.wrap(table, shared));
    let for_clients = level::STANDBYS.wrap(table, twelve);
    level::SERVERS.wrap(table, revisions::wrap(table, for_clients))
}

/// Reads a table and checks it.
///
/// # Errors
/// The table is damaged, over a cap, of an unknown format, or breaks an invariant.
pub fn decode_table(bytes: Bytes) -> Result<Table, DecodeError> {
    level::SERVERS.unwrap(bytes, decode_revised)
}

fn decode_revised(bytes: Bytes) -> Result<Table, DecodeError> {
    match Reader::new(bytes.clone()).u16()? {
        revisions::FORMAT => revisions::unwrap(checked(&bytes)?, decode_unrevised),
        _ => decode_unrevised(bytes),
    }
}

fn decode_unrevised(bytes: Bytes) -> Result<Table, DecodeError> {
    level::STANDBYS.unwrap(bytes, decode_twelve)
}

fn decode_twelve(bytes: Bytes) -> Result<Table, DecodeError> {
    level::TWELVE.unwrap(bytes, |inner| level::STATES.unwrap(inner, decode_shared))
}

fn decode_shared(bytes: Bytes) -> Result<Table, DecodeError> {
    level::SHARED.unwrap(bytes, |inner| keyspace_limits::unwrap(inner, decode_plain))
}

fn decode_plain(bytes: Bytes) -> Result<Table, DecodeError> {
    let is_extended = has_client_addrs(&bytes);
    let format = if is_extended { FORMAT } else { Reader::new(bytes.clone()).u16()? };
    let mut reader = match format {
        FORMAT | FORMAT_3 => Reader::new(checked(&bytes)?),
        FORMAT_2 | FORMAT_1 => Reader::new(bytes),
        _ => return Err(DecodeError::Invalid("table format")),
    };
    reader.u16()?;
    let epoch = Epoch(reader.u64()?);
    let cluster_id = ClusterId(reader.u128()?);
    let n = reader.u8()?;
    if n == 0 || usize::from(n) > REPLICAS_MAX {
        return Err(DecodeError::Invalid("copies"));
    }
    let profile = if format == FORMAT_1 { Profile::Default } else { Profile::read(&mut reader, "profile")? };
    let members_min = if format == FORMAT { reader.u16()? } else { u16::from(n) };
    let next_node = NodeId(reader.u32()?);
    let members: BTreeMap<_, _> = Field::<Ascending<MEMBERS_MAX>>::read(&mut reader, "members")?;
    if members.contains_key(&NodeId(0)) {
        return Err(DecodeError::Invalid("members"));
    }
    let keyspaces: BTreeMap<_, Keyspace> = Field::<Ascending<KEYSPACES_MAX>>::read(&mut reader, "keyspaces")?;
    if keyspaces.values().any(|it| Keyspace::check(&it.name, &it.settings, n).is_err()) {
        return Err(DecodeError::Invalid("keyspace"));
    }
    let count = reader.count("sectors", SECTORS_MAX, Sector::BYTES_MIN)?;
    if !count.is_power_of_two() {
        return Err(DecodeError::Invalid("sector count"));
    }
    let mut sectors = Vec::with_capacity(count);
    for _ in 0..count {
        let sector = decode_sector(&mut reader, n.into(), format)?;
        if !sector.nodes(REPLICAS_MAX).all(|node| members.contains_key(&node)) || has_repeats(&sector) {
            return Err(DecodeError::Invalid("slot owner"));
        }
        sectors.push(sector);
    }
    let staged =
        if format == FORMAT { Field::<List<STAGED_MAX>>::read(&mut reader, "staged")? } else { vec![] };
    let client_addrs = match is_extended {
        true => Field::<ClientAddrs>::read(&mut reader, "addresses for clients")?,
        false => BTreeMap::new(),
    };
    if is_extended == client_addrs.is_empty() || !client_addrs.keys().all(|id| members.contains_key(id)) {
        return Err(DecodeError::Invalid("addresses for clients"));
    }
    reader.finish()?;
    Ok(Table {
        epoch,
        cluster_id,
        level: Level::OLDEST,
        managers: Default::default(),
        n,
        profile,
        members_min,
        next_node,
        members,
        client_addrs,
        machines: BTreeMap::new(),
        keyspaces,
        revisions: BTreeMap::new(),
        limits: BTreeMap::new(),
        returning: Default::default(),
        reads: Default::default(),
        standbys: Default::default(),
        states: BTreeMap::new(),
        losses: BTreeMap::new(),
        resize: Default::default(),
        homes: Default::default(),
        leaders: Default::default(),
        chosen_leaders: BTreeMap::new(),
        sectors,
        staged,
        holders: Default::default(),
    })
}

/// Whether an encoded table has addresses for clients.
pub(super) fn has_client_addrs(bytes: &Bytes) -> bool {
    Reader::new(bytes.clone()).u16() == Ok(FORMAT_5)
}

/// Verifies the trailing checksum and returns the bytes before it.
pub(super) fn checked(bytes: &Bytes) -> Result<Bytes, DecodeError> {
    let length = bytes.len().checked_sub(4).ok_or(DecodeError::Truncated)?;
    let sum = Reader::new(bytes.slice(length..)).u32()?;
    let fields = bytes.slice(..length);
    if sum == crc32c::crc32c(&fields) { Ok(fields) } else { Err(DecodeError::Invalid("table checksum")) }
}

/// Whether a node appears twice in a sector, as old or new owner. Its one reply would then count for two slots.
fn has_repeats(sector: &Sector) -> bool {
    let nodes = || sector.nodes(REPLICAS_MAX).enumerate();
    nodes().any(|(at, node)| nodes().any(|(earlier, other)| earlier < at && other == node))
}

structs! {
    Member { addr: Max<ADDR_BYTES_MAX>, disk_uuid, zone: Max<ZONE_BYTES_MAX>, weight, state }
    Keyspace { name: Max<KEYSPACE_NAME_BYTES_MAX>, settings }
    KeyspaceSettings { n, r, w, conflict, durability }
}

enums! {
    Slot, "slot" { 1 => Settled(node), 2 => Moving { old, new, since } }
    Profile, "profile" { 1 => Default, 2 => Gtstore }
    MemberState, "member state" {
        1 => Joining, 2 => Normal, 3 => Leaving, 4 => Left, 5 => Waiting, 6 => Lost, 7 => Removed,
    }
    Conflict, "conflict policy" { 1 => Lww, 2 => Siblings }
    Durability, "durability" { 1 => Sync, 2 => Os, 3 => Memory }
    Change, "change" {
        1 => Join(node),
        2 => Leave(node),
        3 => Replace { dead, by: NoneIsZero },
        4 => Move { to, first, last },
        5 => Weight { node, weight },
        6 => Balance { load },
    }
}

impl Field for Sector {
    const BYTES_MIN: usize = 8 + 1;

    fn write(&self, out: &mut Writer) {
        out.u64(self.conf_epoch.0);
        out.u8(u8::try_from(self.slots.len()).unwrap_or(u8::MAX));
        self.slots.iter().for_each(|slot| slot.write(out));
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        decode_sector(reader, REPLICAS_MAX, FORMAT)
    }
}

fn decode_sector(reader: &mut Reader, slots_max: usize, format: u16) -> Result<Sector, DecodeError> {
    let conf_epoch = Epoch(reader.u64()?);
    let count = usize::from(reader.u8()?);
    if count > slots_max {
        return Err(DecodeError::Invalid("slot count"));
    }
    let mut slots = Vec::with_capacity(count);
    for _ in 0..count {
        slots.push(match reader.u8()? {
            1 => Slot::Settled(NodeId(reader.u32()?)),
            2 => Slot::Moving {
                old: NodeId(reader.u32()?),
                new: NodeId(reader.u32()?),
                since: if format == FORMAT { Epoch(reader.u64()?) } else { conf_epoch },
            },
            _ => return Err(DecodeError::Invalid("slot")),
        });
    }
    Ok(Sector { conf_epoch, slots })
}
