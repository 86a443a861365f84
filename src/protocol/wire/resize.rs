//! The encoding of a table's resizes (changes of the number of copies), within the [shared wrapper](super::level).

use super::codec::{DecodeError, Reader, Writer};
use super::field::{Ascending, Field};
use super::layout::structs;
use crate::limits::KEYSPACES_MAX;
use crate::ring::{Keyspace, KeyspaceSettings, Resize, Table};

structs! {
    Resize { epoch, next: Ascending<KEYSPACES_MAX>, first_n: Ascending<KEYSPACES_MAX> }
}

pub(super) fn write(table: &Table, out: &mut Writer) {
    table.resize.write(out);
}

/// Reads the resizes into a table, and checks them against its keyspaces.
pub(super) fn read(table: &mut Table, reader: &mut Reader) -> Result<(), DecodeError> {
    table.resize = Resize::read(reader, "resize")?;
    let is_valid = |(id, next): (_, &KeyspaceSettings)| {
        let keyspace = table.keyspaces.get(id).filter(|keyspace| keyspace.settings.n != next.n);
        keyspace.is_some_and(|keyspace| Keyspace::check(&keyspace.name, next, table.n).is_ok())
    };
    if table.resize.next.iter().all(is_valid) { Ok(()) } else { Err(DecodeError::Invalid("resize")) }
}
