//! Redis' and Valkey's snapshots (`dump.rdb`), read into records and written from them. The format itself belongs to
//! [`gtstore_values::rdb`].
//!
//! Keys that no kind here can hold fail one by one. An unknown type refuses the whole file.

use super::input::Input;
use crate::files::collection::{Element, Kind, Slice, commands};
use crate::files::lifetime::Lifetime;
use crate::files::record::{Record, Sink, Slicer, element_too_large, refusal, too_large};
use bytes::Bytes;
use gtstore_net::clock;
use gtstore_protocol::limits::LARGE_COMMAND_BYTES_MAX;
use gtstore_protocol::text::quoted;
use gtstore_protocol::types::WallMs;
use gtstore_values::commands::Kind as StoredKind;
use gtstore_values::rdb::snapshot::{Item, Key, Snapshot, SnapshotWriter};
use gtstore_values::rdb::{EXPIRING_SET, Encoder, Part, Server, Type};
use std::io::{self, ErrorKind};

const WAY_OUT: &str = "load it into its server, and use 'gtstore import redis://HOST'";
const FIELD_EXPIRED: &str = "a field of a hash had expired, and was left out";

/// The snapshot of an export. It holds one collection at a time in memory.
pub(in crate::files) struct Dump {
    file: SnapshotWriter,
    /// The collection whose slices are arriving.
    open: Option<Encoder>,
    /// How many hashes have expiring fields.
    pub(in crate::files) expiring_hashes: u64,
}

pub(super) fn read(input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
    read_keys(input, sink).map_err(|error| match error.kind() {
        ErrorKind::Unsupported => refusal(format!("{error}; {WAY_OUT}")),
        _ => error,
    })?;
    if !input.peek()?.is_empty() {
        return Err(refusal(format!("commands follow the snapshot, as in an append-only file; {WAY_OUT}")));
    }
    Ok(())
}

/// Reads a Redis snapshot that arrives in pieces, and counts its records. This is an entry point for the fuzzer in
/// `tools/fuzz`, which cannot use a real import, because that starts threads.
///
/// # Errors
/// The snapshot is refused.
pub fn count_snapshot_records(pieces: Vec<Vec<u8>>) -> io::Result<u64> {
    let mut count = 0;
    let mut take = |_| {
        count += 1;
        Ok(())
    };
    let mut sink = Sink::new(&mut take);
    read(&mut Input::new(Box::new(pieces.into_iter().map(Ok)), b'\n'), &mut sink)?;
    sink.end_collection().map(|()| count)
}

fn read_keys(input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut snapshot = Snapshot::open(input)?;
    while let Some(item) = snapshot.next_item()? {
        match item {
            Item::Key(key) => read_key(&mut snapshot, &key, sink)?,
            Item::Library(name) => {
                sink.leave_out(&format!(
                    "the library {name} was left out, since functions are not supported"
                ));
            }
            Item::LeftOut(what) => {
                sink.leave_out(&format!("{what} was left out, since GTStore cannot hold it"));
            }
            Item::SlotImport => {
                sink.note("the server was taking over slots, and had only some of their keys");
            }
            Item::Fact { .. } => {}
        }
    }
    Ok(())
}

/// Reads a key's value into the sink, as one record of the file.
fn read_key(snapshot: &mut Snapshot<'_>, key: &Key, sink: &mut Sink<'_>) -> io::Result<()> {
    sink.select(Some(key.database));
    let (place, name) = (sink.next_place(), &key.name[..]);
    let lifetime = key.expiry_ms.map(|ms| Lifetime::Until(WallMs(ms)));
    let foreign = |what| format!("{} is {what}, which GTStore cannot hold", quoted(name));
    let kind = match key.value_type {
        Type::Foreign(what) => return sink.at(place, Err(foreign(what))),
        Type::Known(kind) => Kind::of(kind),
    };
    let Some(kind) = kind else {
        return snapshot.read_value(&mut |part| match part {
            Part::Plain(value) => sink.at(place, Ok(Record { lifetime, ..Record::new(name, value) })),
            _ => sink.at(place, Err(too_large(name))),
        });
    };
    // The slicer is dropped once the key has failed.
    let mut slicer = Some(Slicer::new(name.to_vec(), kind, 0, lifetime));
    let fits = |element: &Element| element.bytes() <= LARGE_COMMAND_BYTES_MAX;
    snapshot.read_value(
        &mut |part| match (part == Part::ExpiringMember, Element::of_part(part).filter(fits)) {
            (true, _) => slicer.take().map_or(Ok(()), |_| sink.at(place, Err(foreign(EXPIRING_SET)))),
            (_, None) => slicer.take().map_or(Ok(()), |_| sink.at(place, Err(element_too_large(name)))),
            (_, Some(element)) if element.expiry.is_some_and(|expiry| expiry <= clock::wall()) => {
                sink.note(FIELD_EXPIRED);
                Ok(())
            }
            (_, Some(element)) => {
                slicer.as_mut().and_then(|it| it.add(element)).map_or(Ok(()), |full| sink.at(place, Ok(full)))
            }
        },
    )?;
    let Some(slicer) = slicer else { return Ok(()) };
    // A collection without elements, such as a hash whose fields have all expired, is reported as expired.
    let over = slicer.is_empty().then_some(Lifetime::Until(WallMs(0)));
    let last = slicer.finish(false);
    sink.at(place, Ok(Record { lifetime: over.or(last.lifetime), ..last }))
}

impl Dump {
    /// Writes the header. Like the other methods, it appends to `out`.
    pub(in crate::files) fn begin(server: Server, out: &mut Vec<u8>) -> Self {
        Self { file: SnapshotWriter::begin(server, out), open: None, expiring_hashes: 0 }
    }

    pub(in crate::files) fn select(&mut self, database: u64, out: &mut Vec<u8>) {
        self.file.select(database, out);
    }

    pub(in crate::files) fn string(
        &mut self,
        key: &[u8],
        value: &[u8],
        expiry: Option<WallMs>,
        out: &mut Vec<u8>,
    ) {
        let mut encoder = Encoder::new(StoredKind::String);
        encoder.add(&Part::Plain(Bytes::copy_from_slice(value)));
        self.key(key, encoder, expiry, out);
    }

    /// Takes a slice, and writes its collection if it is the last. One whose last slice never comes is dropped.
    pub(in crate::files) fn slice(
        &mut self,
        key: &[u8],
        slice: &Slice,
        expiry: Option<WallMs>,
        out: &mut Vec<u8>,
    ) {
        if slice.offset == 0 {
            self.open = Some(Encoder::new(slice.kind.stored()));
        }
        let Some(mut encoder) = self.open.take() else { return };
        let now = clock::wall();
        slice.elements.iter().filter_map(|it| it.part(slice.kind, now)).for_each(|part| encoder.add(&part));
        if slice.has_more { self.open = Some(encoder) } else { self.key(key, encoder, expiry, out) }
    }

    pub(in crate::files) fn finish(self, out: &mut Vec<u8>) {
        self.file.finish(out);
    }

    fn key(&mut self, key: &[u8], encoder: Encoder, expiry: Option<WallMs>, out: &mut Vec<u8>) {
        if let Some(value) = encoder.finish(self.file.server()) {
            self.expiring_hashes += u64::from(value.has_expiring_fields());
            self.file.key(commands::redis_key(key), expiry.map(|at| at.0), &value, out);
        }
    }
}
