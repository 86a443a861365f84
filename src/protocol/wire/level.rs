//! What level 10 adds to the table, as bytes: one wrapper that clients get too, and one for servers alone.
//!
//! ```text
//! servers' wrapper ( revisions ( shared wrapper ( limits ( table ) ) ) )
//! each: | format u16 | level u16 | the inner bytes | fields | CRC-32C |
//! ```
//! A table at level 9 has neither, and so must have the defaults in these fields. Clients of earlier releases get what
//! is inside the shared wrapper.

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Field, List, Max};
use super::layout::structs;
use super::resize;
use super::revisions::summed;
use super::table::checked;
use crate::limits::{ADDR_BYTES_MAX, MANAGER_BODY_BYTES_MAX, MANAGERS_MAX};
use crate::ring::{Level, Managers, Table};
use bytes::Bytes;

/// One of the two wrappers, and the encoding of its fields.
pub(super) struct Wrapper {
    format: u16,
    /// The newest level whose wrapper can be read.
    level_max: Level,
    write: fn(&Table, &mut Writer),
    /// Reads the fields into the inner table, and checks them against it.
    read: fn(&mut Table, &mut Reader) -> Result<(), DecodeError>,
}

/// The fields that clients get too. A client outlives upgrades, so it takes any level.
pub(super) const SHARED: Wrapper =
    Wrapper { format: 258, level_max: Level(u16::MAX), write: write_shared, read: read_shared };
/// The fields that only servers get.
pub(super) const SERVERS: Wrapper =
    Wrapper { format: 259, level_max: Level::NEWEST, write: write_servers, read: read_servers };

fn write_shared(table: &Table, out: &mut Writer) {
    resize::write(table, out);
}

fn read_shared(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    resize::read(table, reader)
}

structs! {
    Managers { since, addrs: List<MANAGERS_MAX, Max<ADDR_BYTES_MAX>> }
}

fn write_servers(table: &Table, out: &mut Writer) {
    table.managers.write(out);
}

fn read_servers(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    table.managers = Managers::read(reader, "managers")?;
    Ok(())
}

/// The level that a server's encoded table names, even a later one than this build reads. Nothing else is checked.
#[must_use]
pub fn table_level(bytes: &[u8]) -> Level {
    let level = bytes.strip_prefix(&SERVERS.format.to_le_bytes()).and_then(<[u8]>::first_chunk);
    level.map_or(Level::OLDEST, |level| Level(u16::from_le_bytes(*level)))
}

impl Wrapper {
    /// Adds the level and the fields to the rest of a table's encoding.
    pub(super) fn wrap(&self, table: &Table, inner: Bytes) -> Bytes {
        if table.level < Level::TEN {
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

    /// The bytes inside this wrapper; none if these bytes are anything else.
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
    use crate::ring::KeyspaceLimits;
    use crate::types::{ClusterId, KeyspaceId};
    use crate::wire::client::ClientReply;
    use crate::wire::hello::{LEVELS, LIMITS};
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
    fn a_table_of_a_later_level_is_read_by_clients_and_not_by_servers() {
        let later = Table { level: Level(Level::NEWEST.0 + 1), ..Table::new(ClusterId(1), 1, 4) };
        let bytes = encode_table(&later);
        assert_eq!(decode_table(bytes.clone()), Err(DecodeError::Invalid("table level")));
        let told = Wrapper { level_max: later.level, ..SERVERS }.inner(&bytes).unwrap();
        assert_eq!(decode_table(told), Ok(later));
    }
}
