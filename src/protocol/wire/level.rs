//! The encoding of what levels 10 to 13 add to the table: four wrappers that clients get too, and one for servers.
//!
//! ```text
//! servers' wrapper ( revisions ( standbys ( level 12 ( states ( shared wrapper ( limits ( table ) ) ) ) ) ) )
//! each: | format u16 | level u16 | the inner bytes | fields | CRC-32C |
//! ```
//! A table at level 9 has none of them, and so must have the defaults in these fields. The states and homes of
//! keyspaces, the members' machines and the leaders belong to level 11, and their wrapper is left out while there are
//! none. So are the later wrappers while their fields have their defaults. A client gets only the wrappers that it
//! can read.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Ascending, Field, List, Max};
use super::layout::{enums, structs};
use super::revisions::summed;
use super::table::checked;
use super::{keyspace_limits, resize};
use crate::limits::{
    ADDR_BYTES_MAX, KEYSPACES_MAX, LOST_HOLDERS_MAX, MANAGER_BODY_BYTES_MAX, MANAGERS_MAX, MEMBERS_MAX,
    SECTORS_MAX,
};
use crate::ring::{
    Homes, KeyspaceState, Leaders, Level, Loss, LostCopies, Managers, SectorSet, Standby, Table,
};
use crate::types::KeyspaceId;
use bytes::Bytes;

/// An outer layer around an encoded table, by which a later release adds fields, and the functions that encode those
/// fields.
pub(super) struct Wrapper {
    format: u16,
    /// The newest protocol version (level) at which this build can read the layer.
    level_max: Level,
    /// Whether a table has this wrapper.
    is_needed: fn(&Table) -> bool,
    write: fn(&Table, &mut Writer),
    /// Reads the fields into the inner table, and checks them against it.
    read: fn(&mut Table, &mut Reader) -> Result<(), DecodeError>,
}

/// The outer layer of the table with the fields that both servers and clients get. A client may keep running across
/// upgrades, so the layer is accepted at any protocol level.
pub(super) const SHARED: Wrapper = Wrapper {
    format: 258,
    level_max: Level(u16::MAX),
    is_needed: |table| table.level >= Level::TEN,
    write: write_shared,
    read: read_shared,
};
/// The outer layer of the table with the fields that only servers get.
pub(super) const SERVERS: Wrapper =
    Wrapper { format: 259, level_max: Level::NEWEST, write: write_servers, read: read_servers, ..SHARED };
/// The outer layer of the table with the keyspaces' states, recorded data losses and homes, the members' machines, and
/// the leaders. Clients get it too.
pub(super) const STATES: Wrapper =
    Wrapper { format: 260, is_needed: has_states, write: write_states, read: read_states, ..SHARED };
/// The outer layer of the table with all fields that level 12 adds: the keyspaces that return lost pops, the chosen
/// leaders, the settings for reads, and the newer limits of keyspaces. Clients get it too.
pub(super) const TWELVE: Wrapper =
    Wrapper { format: 261, is_needed: has_twelve, write: write_twelve, read: read_twelve, ..SHARED };
/// The outer layer of the table with the marks of mirrors' copies, which belong to level 13. Clients get it too, so
/// that a mirror sees whether its copy is marked.
pub(super) const STANDBYS: Wrapper =
    Wrapper { format: 262, is_needed: has_standbys, write: write_standbys, read: read_standbys, ..SHARED };

fn write_shared(table: &Table, out: &mut Writer) {
    resize::write(table, out);
}

fn read_shared(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    resize::read(table, reader)
}

structs! {
    Managers { since, addrs: List<MANAGERS_MAX, Max<ADDR_BYTES_MAX>> }
    Loss { epoch, copies, is_refused }
    LostCopies { sectors, holders: List<LOST_HOLDERS_MAX> }
    SectorSet { bits: Max<{ SECTORS_MAX / 8 }> }
    Homes { now: Ascending<KEYSPACES_MAX>, next: Ascending<KEYSPACES_MAX> }
    KeyspaceState { origin, sealed_in, is_sealed }
}

/// The encoding of the members' machines. It is left out if there are none, and nothing follows.
type Machines = Ascending<MEMBERS_MAX, Max<ADDR_BYTES_MAX>>;

fn has_states(table: &Table) -> bool {
    !(table.states.is_empty()
        && table.losses.is_empty()
        && table.machines.is_empty()
        && table.homes.is_empty()
        && table.leaders.is_empty())
}

fn write_states(table: &Table, out: &mut Writer) {
    Field::<Ascending<KEYSPACES_MAX>>::write(&table.states, out);
    Field::<Ascending<KEYSPACES_MAX>>::write(&table.losses, out);
    let has_homes = !(table.homes.is_empty() && table.leaders.is_empty());
    if has_homes || !table.machines.is_empty() {
        Field::<Machines>::write(&table.machines, out);
    }
    if has_homes {
        table.homes.write(out);
    }
    if !table.leaders.is_empty() {
        table.leaders.write(out);
    }
}

fn read_states(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    table.states = Field::<Ascending<KEYSPACES_MAX>>::read(reader, "states")?;
    table.losses = Field::<Ascending<KEYSPACES_MAX>>::read(reader, "losses")?;
    if reader.left() > 0 {
        table.machines = Field::<Machines>::read(reader, "machines")?;
        let is_needless = table.machines.is_empty() && reader.left() == 0;
        if is_needless || !table.machines.keys().all(|id| table.members.contains_key(id)) {
            return Err(DecodeError::Invalid("machines"));
        }
    }
    if reader.left() > 0 {
        table.homes = Homes::read(reader, "homes")?;
        let is_needless = table.homes.is_empty() && reader.left() == 0;
        if is_needless || !are_homes_valid(table) {
            return Err(DecodeError::Invalid("homes"));
        }
    }
    if reader.left() > 0 {
        table.leaders = Leaders::read(reader, "leaders")?;
        if table.leaders.is_empty() {
            return Err(DecodeError::Invalid("leaders"));
        }
    }
    let is_valid = table.level >= Level::ELEVEN && has_states(table);
    if is_valid { Ok(()) } else { Err(DecodeError::Invalid("states")) }
}

/// Checks the decoded home sectors of the keyspaces that are kept together on one set of owners. A keyspace in
/// `homes.now` need not be in `keyspaces`: it may be deleted but still draining, and such keyspaces are decoded later.
fn are_homes_valid(Table { homes, sectors, keyspaces, resize, .. }: &Table) -> bool {
    let is_steady = |id| keyspaces.contains_key(id) && !resize.next.contains_key(id);
    homes.now.keys().chain(homes.next.keys()).all(|id| id.is_strong())
        && homes.now.values().chain(homes.next.values().flatten()).all(|it| usize::from(it.0) < sectors.len())
        && homes.next.iter().all(|(id, next)| is_steady(id) && next.is_some() != homes.now.contains_key(id))
}

fn has_twelve(table: &Table) -> bool {
    !(table.returning.is_empty() && table.chosen_leaders.is_empty() && table.reads.is_empty())
        || keyspace_limits::has_newer(table)
}

fn write_twelve(table: &Table, out: &mut Writer) {
    Field::<List<KEYSPACES_MAX>>::write(&Vec::from_iter(table.returning.iter().copied()), out);
    Field::<Ascending<KEYSPACES_MAX>>::write(&table.chosen_leaders, out);
    Field::<Ascending<KEYSPACES_MAX>>::write(&table.reads, out);
    keyspace_limits::write_newer(table, out);
}

fn read_twelve(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    let returning: Vec<KeyspaceId> = Field::<List<KEYSPACES_MAX>>::read(reader, "lost pops")?;
    let may_return = |id: &KeyspaceId| id.is_strong() && table.keyspaces.contains_key(id);
    if !(returning.is_sorted_by(|a, b| a < b) && returning.iter().all(may_return)) {
        return Err(DecodeError::Invalid("lost pops"));
    }
    table.returning = returning.into_iter().collect();
    table.chosen_leaders = Field::<Ascending<KEYSPACES_MAX>>::read(reader, "chosen leaders")?;
    table.reads = Field::<Ascending<KEYSPACES_MAX>>::read(reader, "reads")?;
    if !table.reads.keys().all(|id| id.is_strong() && table.keyspaces.contains_key(id)) {
        return Err(DecodeError::Invalid("reads"));
    }
    keyspace_limits::read_newer(table, reader)?;
    let is_valid = table.level >= Level::TWELVE && has_twelve(table);
    if is_valid { Ok(()) } else { Err(DecodeError::Invalid("fields of level 12")) }
}

enums! {
    Standby, "standby" { 1 => Copy, 2 => Promoted(epoch) }
}

fn has_standbys(table: &Table) -> bool {
    !table.standbys.is_empty()
}

fn write_standbys(table: &Table, out: &mut Writer) {
    Field::<Ascending<KEYSPACES_MAX>>::write(&table.standbys, out);
}

fn read_standbys(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    table.standbys = Field::<Ascending<KEYSPACES_MAX>>::read(reader, "standbys")?;
    let are_known = table.standbys.keys().all(|id| table.keyspaces.contains_key(id));
    let is_valid = table.level >= Level::THIRTEEN && has_standbys(table) && are_known;
    if is_valid { Ok(()) } else { Err(DecodeError::Invalid("standbys")) }
}

fn write_servers(table: &Table, out: &mut Writer) {
    table.managers.write(out);
}

fn read_servers(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    table.managers = Managers::read(reader, "managers")?;
    Ok(())
}

/// The level in a server's encoded table, even if it is newer than this build supports. Nothing else is checked.
#[must_use]
pub fn table_level(bytes: &[u8]) -> Level {
    let level = bytes.strip_prefix(&SERVERS.format.to_le_bytes()).and_then(<[u8]>::first_chunk);
    level.map_or(Level::OLDEST, |level| Level(u16::from_le_bytes(*level)))
}

impl Wrapper {
    /// Adds the level and the fields to the rest of a table's encoding.
    pub(super) fn wrap(&self, table: &Table, inner: Bytes) -> Bytes {
        if !(self.is_needed)(table) {
            return inner;
        }
        let mut out = Writer::default();
        out.u16(self.format);
        out.u16(table.level.0);
        out.bytes(&inner);
        (self.write)(table, &mut out);
        summed(out)
    }

    /// Reads a table that may have this wrapper. `decode` reads the inner one.
    pub(super) fn unwrap(
        &self,
        bytes: Bytes,
        decode: fn(Bytes) -> Result<Table, DecodeError>,
    ) -> Result<Table, DecodeError> {
        if !bytes.starts_with(&self.format.to_le_bytes()) {
            return decode(bytes);
        }
        let mut reader = Reader::new(checked(&bytes)?);
        let (level, inner) = self.head(&mut reader)?;
        let mut table = Table { level, ..decode(inner)? };
        (self.read)(&mut table, &mut reader)?;
        reader.finish().map(|()| table)
    }

    /// The bytes inside this wrapper; `None` if `bytes` is not this wrapper, or is damaged.
    pub(super) fn inner(&self, bytes: &Bytes) -> Option<Bytes> {
        let (_, inner) = self.head(&mut Reader::new(bytes.clone())).ok()?;
        checked(bytes).is_ok().then_some(inner)
    }

    fn head(&self, reader: &mut Reader) -> Result<(Level, Bytes), DecodeError> {
        if reader.u16()? != self.format {
            return Err(DecodeError::Invalid("table format"));
        }
        let level = Level(reader.u16()?);
        if !(Level::TEN..=self.level_max).contains(&level) {
            return Err(DecodeError::Invalid("table level"));
        }
        Ok((level, reader.bytes("table", MANAGER_BODY_BYTES_MAX)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Durability, KeyspaceLimits, KeyspaceSettings};
    use crate::types::ClusterId;
    use crate::wire::client::ClientReply;
    use crate::wire::hello::{KEYSPACE_STATES, LEVEL_TWELVE, LEVELS, LIMITS};
    use crate::wire::{client_table, decode_table, encode_table};

    #[test]
    fn each_client_gets_the_table_that_its_release_reads() {
        let plain = Table { level: Level::OLDEST, ..Table::new(ClusterId(1), 1, 4) };
        let limits = KeyspaceLimits { bytes_max: 1 << 30, ..KeyspaceLimits::DEFAULT };
        let limited = Table { limits: [(KeyspaceId(0), limits)].into(), ..plain.clone() };
        let raised = Table { level: Level::TEN, ..limited.clone() };
        let told = |table| ClientReply::Table(client_table(&encode_table(table)));
        assert_eq!(told(&raised).within(|| LEVELS | LIMITS), None);
        assert_eq!(told(&raised).within(|| LIMITS), Some(told(&limited)));
        assert_eq!(told(&raised).within(|| 0), Some(told(&plain)));
    }

    #[test]
    fn only_a_client_that_asks_for_them_gets_the_states_of_keyspaces() {
        let mut table = Table::new(ClusterId(1), 1, 4);
        let first = table.create_keyspace("jobs", KeyspaceSettings::strong(1, Durability::Os)).unwrap();
        let second = table.replace_keyspace(first).unwrap();
        assert_eq!(decode_table(encode_table(&table)).as_ref(), Ok(&table));
        let origin_with = |capabilities| {
            let reply = ClientReply::Table(client_table(&encode_table(&table)));
            let ClientReply::Table(bytes) = reply.within(|| capabilities).unwrap_or(reply) else { panic!() };
            decode_table(bytes).unwrap().origin_of(second)
        };
        assert_eq!(
            [LEVELS | LIMITS | KEYSPACE_STATES, LEVELS | LIMITS, 0].map(origin_with),
            [first, second, second]
        );
    }

    #[test]
    fn only_a_client_that_asks_for_them_gets_the_fields_of_level_12() {
        let mut table = Table::new(ClusterId(1), 1, 4);
        let first = table.create_keyspace("redis-0", KeyspaceSettings::strong(1, Durability::Os)).unwrap();
        table.replace_keyspace(first).unwrap();
        let told = |table: &Table| ClientReply::Table(client_table(&encode_table(table)));
        let without = told(&Table { returning: [].into(), ..table.clone() });
        assert_eq!(told(&table).within(|| LEVEL_TWELVE | KEYSPACE_STATES | LEVELS | LIMITS), None);
        assert_eq!(told(&table).within(|| KEYSPACE_STATES | LEVELS | LIMITS).as_ref(), Some(&without));
        for older in [LEVELS | LIMITS, LIMITS, 0] {
            assert_eq!(told(&table).within(|| older), without.within(|| older));
        }
    }

    #[test]
    fn a_table_that_returns_lost_pops_where_it_may_not_is_refused() {
        let mut table = Table::new(ClusterId(1), 1, 4);
        let id = table.create_keyspace("redis-0", KeyspaceSettings::strong(1, Durability::Os)).unwrap();
        let unknown = KeyspaceId(id.0 + 1);
        for (level, id) in [(Level::ELEVEN, id), (Level::TWELVE, KeyspaceId(0)), (Level::TWELVE, unknown)] {
            let wrong = Table { level, returning: [id].into(), ..table.clone() };
            assert!(decode_table(encode_table(&wrong)).is_err(), "{level}, {id:?}");
        }
    }

    #[test]
    fn a_table_of_a_later_level_is_read_by_clients_and_not_by_servers() {
        let later = Table { level: Level(Level::NEWEST.0 + 1), ..Table::new(ClusterId(1), 1, 4) };
        let bytes = encode_table(&later);
        assert_eq!(decode_table(bytes.clone()), Err(DecodeError::Invalid("table level")));
        let told = Wrapper { level_max: later.level, ..SERVERS }.inner(&bytes).unwrap();
        assert_eq!(decode_table(told), Ok(later));
    }
}
