//! Turns a whole value of the source into the commands that store it, and finds the values that cannot be stored.

use super::changes::Name;
use super::source::Dumped;
use crate::files::collection::commands::{self, Words};
use crate::files::collection::{Element, Kind};
use crate::files::lifetime::Lifetime;
use crate::files::record::{Content, Record, Slicer};
use gtstore_protocol::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::WallMs;
use gtstore_values::limits::STREAM_NAME_BYTES_MAX;
use gtstore_values::rdb::payload::Payload;
use gtstore_values::rdb::snapshot::Key;
use gtstore_values::rdb::{EXPIRING_SET, Part, Take, Type};
use std::collections::BTreeSet;
use std::io;

/// What the keyspace of a database can store.
#[derive(Clone, Copy)]
pub(super) struct Room {
    /// The longest string, in bytes.
    pub(super) value_bytes_max: usize,
    pub(super) level: Level,
}

/// Reads the parts of a value.
pub(super) type Read<'a> = &'a mut dyn FnMut(Take<'_>) -> io::Result<()>;

/// Why a key cannot be stored, whatever its parts are.
pub(super) fn flaw_of_key(key: &Key) -> Option<String> {
    match key.value_type {
        _ if key.name.len() > KEY_BYTES_MAX => Some(format!("the key is longer than {KEY_BYTES_MAX} bytes")),
        Type::Foreign(what) => Some(format!("it is {what}")),
        Type::Known(_) => None,
    }
}

/// Why a value with this part cannot be stored.
pub(super) fn flaw_of_part(key: &Key, part: &Part, room: Room) -> Option<String> {
    let is_collection = matches!(key.value_type, Type::Known(kind) if Kind::of(kind).is_some());
    let value_bytes_max = if is_collection && room.level < Level::ELEVEN {
        room.value_bytes_max.min(VALUE_BYTES_MAX)
    } else {
        room.value_bytes_max
    };
    match part {
        Part::Group { name, .. } | Part::Consumer { name, .. } if name.len() > STREAM_NAME_BYTES_MAX => {
            Some(format!("the name of a group or a consumer is longer than {STREAM_NAME_BYTES_MAX} bytes"))
        }
        Part::ExpiringMember => Some(format!("it is {EXPIRING_SET}")),
        _ if *part == Part::TooLarge || part.bytes() > value_bytes_max => {
            Some(format!("its value or one of its elements is longer than {value_bytes_max} bytes"))
        }
        _ => None,
    }
}

/// Passes on the commands that replace a key by its value. Returns why the value cannot be stored, if it cannot. Some
/// commands may have been passed on by then.
pub(super) fn copy(
    key: &Key,
    room: Room,
    read: Read<'_>,
    emit: &mut dyn FnMut(Vec<Words>) -> io::Result<()>,
) -> io::Result<Option<String>> {
    let (mut flaw, lifetime) = (flaw_of_key(key), key.expiry_ms.map(|ms| Lifetime::Until(WallMs(ms))));
    let (Type::Known(kind), None) = (key.value_type, &flaw) else { return Ok(flaw) };
    let mut slicer = Kind::of(kind).map(|kind| Slicer::new(key.name.to_vec(), kind, 0, lifetime));
    let mut store = |record: Record| {
        emit(match record.value {
            Content::String(value) => vec![commands::for_string(&key.name, value.into(), lifetime)],
            Content::Slice(slice) => commands::for_slice(&key.name, slice, lifetime, room.level),
        })
    };
    read(&mut |part| {
        flaw = flaw.take().or_else(|| flaw_of_part(key, &part, room));
        let record =
            Element::of_part(part).filter(|_| flaw.is_none()).and_then(|element| match &mut slicer {
                Some(slicer) => slicer.add(element),
                None => Some(Record::new(Vec::new(), element.name)),
            });
        record.map_or(Ok(()), &mut store)
    })?;
    slicer.filter(|_| flaw.is_none()).map_or(Ok(()), |slicer| store(slicer.finish(false)))?;
    Ok(flaw)
}

/// The commands that give a key what was fetched for it, or why that cannot be stored. What they leave out is added to
/// `left_out`.
pub(super) fn fetched(
    name: &Name,
    dumped: Option<Dumped>,
    room: Room,
    left_out: &mut BTreeSet<String>,
) -> Result<Vec<Words>, String> {
    let Some(Dumped { payload, expiry_ms }) = dumped else {
        return Ok(vec![vec!["DEL".into(), name.key.clone()]]);
    };
    let payload = Payload::open(&payload).map_err(|_| "its value has an unknown type or version")?;
    let key =
        Key { database: name.database, name: name.key.clone(), expiry_ms, value_type: payload.value_type };
    let (mut all, mut steps_left) = (Vec::new(), usize::MAX);
    let mut emit = |commands| {
        all.extend(commands);
        Ok(())
    };
    let mut read = |take: Take<'_>| payload.read(&mut steps_left, take).map(|more| left_out.extend(more));
    let flaw = copy(&key, room, &mut read, &mut emit);
    flaw.map_err(|_| "its value cannot be read")?.map_or(Ok(all), Err)
}
