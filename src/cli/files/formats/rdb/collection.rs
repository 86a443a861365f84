//! The hashes, lists, sets and sorted sets of a snapshot, in each of their encodings.
//!
//! Each element takes at least one byte, so even a corrupt count cannot make a loop outlast the input.

use super::packed::{Entries, Packing};
use super::{Server, Snapshot, damaged};
use crate::files::collection::{Element, Kind, parse_score, score};
use crate::files::lifetime::Lifetime;
use crate::files::record::{Place, Record, Sink, Slicer, element_too_large};
use crate::limits::IMPORT_PACKED_BYTES_MAX;
use gtstore_net::clock;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::types::WallMs;
use std::io;

const FIELD_EXPIRED: &str = "a field of a hash had expired, and was left out";

/// How a value type of the RDB format stores its elements.
#[derive(Clone, Copy)]
pub(super) enum Encoding {
    /// A count, then the elements.
    Plain(Shape),
    /// All elements are packed into one string.
    Packed(Packing),
    /// A count, then that many ziplists.
    Quicklist,
    /// A count, then that many listpacks or single elements, each preceded by a tag.
    Quicklist2,
    /// A listpack with an expiry time after each field's value. Released versions of Redis write the earliest expiry
    /// before the listpack.
    ExpiringListpack { has_earliest: bool },
    /// Like a plain hash, with an expiry time before each field. In released versions of Redis these times are relative
    /// to the earliest expiry.
    ExpiringTable { has_earliest: bool },
    /// A stream, with the version of its encoding.
    Stream(u8),
}

/// What follows the name of an element that is not packed.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    Nothing,
    Value,
    /// A value and an expiry time, as Valkey writes them.
    ExpiringValue,
    DecimalScore,
    BinaryScore,
}

/// The collection that is being read.
pub(super) struct Target<'a, 'b> {
    key: &'a [u8],
    kind: Kind,
    /// `None` once the key has failed. The remaining elements are then skipped.
    slicer: Option<Slicer>,
    place: Place,
    sink: &'a mut Sink<'b>,
}

/// The kind and encoding that an RDB type number stands for; `None` if the type is not a collection.
pub(super) fn of_type(server: Server, number: u8) -> Option<(Kind, Encoding)> {
    use Encoding::{ExpiringListpack, ExpiringTable, Packed, Plain};
    Some(match (server, number) {
        (_, 1) => (Kind::List, Plain(Shape::Nothing)),
        (_, 2) => (Kind::Set, Plain(Shape::Nothing)),
        (_, 3) => (Kind::SortedSet, Plain(Shape::DecimalScore)),
        (_, 4) => (Kind::Hash, Plain(Shape::Value)),
        (_, 5) => (Kind::SortedSet, Plain(Shape::BinaryScore)),
        (_, 9) => (Kind::Hash, Packed(Packing::Zipmap)),
        (_, 10) => (Kind::List, Packed(Packing::Ziplist)),
        (_, 11) => (Kind::Set, Packed(Packing::Intset)),
        (_, 12) => (Kind::SortedSet, Packed(Packing::Ziplist)),
        (_, 13) => (Kind::Hash, Packed(Packing::Ziplist)),
        (_, 14) => (Kind::List, Encoding::Quicklist),
        (_, 16) => (Kind::Hash, Packed(Packing::Listpack)),
        (_, 17) => (Kind::SortedSet, Packed(Packing::Listpack)),
        (_, 18) => (Kind::List, Encoding::Quicklist2),
        (_, 20) => (Kind::Set, Packed(Packing::Listpack)),
        (Server::Redis, 22 | 24) => (Kind::Hash, ExpiringTable { has_earliest: number == 24 }),
        (Server::Redis, 23 | 25) => (Kind::Hash, ExpiringListpack { has_earliest: number == 25 }),
        (Server::Valkey, 22) => (Kind::Hash, Plain(Shape::ExpiringValue)),
        (_, 15) => (Kind::Stream, Encoding::Stream(1)),
        (_, 19) => (Kind::Stream, Encoding::Stream(2)),
        (_, 21) => (Kind::Stream, Encoding::Stream(3)),
        (Server::Redis, 26 | 27) => (Kind::Stream, Encoding::Stream(number - 22)),
        (_, _) => return None,
    })
}

impl Snapshot<'_> {
    /// Reads a collection into the sink, as one record of the file.
    pub(super) fn collection(
        &mut self,
        key: &[u8],
        (kind, encoding): (Kind, Encoding),
        lifetime: Option<Lifetime>,
        sink: &mut Sink<'_>,
    ) -> io::Result<()> {
        let slicer = Some(Slicer::new(key.to_vec(), kind, 0, lifetime));
        let mut to = Target { key, kind, slicer, place: sink.next_place(), sink };
        match encoding {
            Encoding::Plain(shape) => {
                (0..self.length()?).try_for_each(|_| self.element(shape, None, &mut to))
            }
            Encoding::Packed(packing) => self.packed(packing, false, &mut to),
            Encoding::Stream(version) => self.stream(version, &mut to),
            Encoding::Quicklist => {
                (0..self.length()?).try_for_each(|_| self.packed(Packing::Ziplist, false, &mut to))
            }
            Encoding::Quicklist2 => (0..self.length()?).try_for_each(|_| match self.length()? {
                1 => self.element(Shape::Nothing, None, &mut to),
                2 => self.packed(Packing::Listpack, false, &mut to),
                _ => Err(damaged()),
            }),
            Encoding::ExpiringListpack { has_earliest } => {
                self.skip(if has_earliest { 8 } else { 0 })?;
                self.packed(Packing::Listpack, true, &mut to)
            }
            Encoding::ExpiringTable { has_earliest } => {
                let earliest_ms = if has_earliest { u64::from_le_bytes(self.array()?) } else { 1 };
                (0..self.length()?).try_for_each(|_| {
                    let expiry =
                        self.length()?.checked_sub(1).map(|ms| WallMs(ms.saturating_add(earliest_ms)));
                    self.element(Shape::Value, expiry, &mut to)
                })
            }
        }?;
        to.finish()
    }

    fn element(
        &mut self,
        shape: Shape,
        mut expiry: Option<WallMs>,
        to: &mut Target<'_, '_>,
    ) -> io::Result<()> {
        let name = self.string()?;
        // The outer `None` is for a value that is too long.
        let value = match shape {
            Shape::Nothing => Some(None),
            Shape::Value | Shape::ExpiringValue => self.string()?.map(Some),
            Shape::DecimalScore => Some(Some(self.decimal_score()?.ok_or_else(damaged)?)),
            Shape::BinaryScore => Some(Some(score(f64::from_le_bytes(self.array()?)).ok_or_else(damaged)?)),
        };
        if matches!(shape, Shape::ExpiringValue) {
            expiry = u64::try_from(i64::from_le_bytes(self.array()?)).ok().map(WallMs);
        }
        match name.zip(value) {
            Some((name, value)) => to.add(Element { name, value, expiry }),
            None => to.fail(),
        }
    }

    fn decimal_score(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(match self.array()? {
            [253] => None,
            [254] => score(f64::INFINITY),
            [255] => score(f64::NEG_INFINITY),
            [length] => self.bytes(length.into())?.and_then(|text| parse_score(&text)),
        })
    }

    fn packed(&mut self, packing: Packing, has_times: bool, to: &mut Target<'_, '_>) -> io::Result<()> {
        let Some(bytes) = self.string_within(IMPORT_PACKED_BYTES_MAX)? else { return to.fail() };
        let mut entries = Entries::new(packing, &bytes)?;
        while let Some(name) = entries.next_entry()? {
            let mut next = || entries.next_entry()?.ok_or_else(damaged);
            let value = match to.kind {
                Kind::List | Kind::Set | Kind::Stream => None,
                Kind::Hash => Some(next()?),
                Kind::SortedSet => Some(parse_score(&next()?).ok_or_else(damaged)?),
            };
            let ms = if has_times {
                String::from_utf8_lossy(&next()?).parse().map_err(|_| damaged())?
            } else {
                0
            };
            to.add(Element { name, value, expiry: (ms > 0).then_some(WallMs(ms)) })?;
        }
        Ok(())
    }
}

impl Target<'_, '_> {
    pub(super) fn add(&mut self, element: Element) -> io::Result<()> {
        if element.bytes() > VALUE_BYTES_MAX {
            return self.fail();
        }
        let Some(slicer) = &mut self.slicer else { return Ok(()) };
        if element.expiry.is_some_and(|expiry| expiry <= clock::wall()) {
            self.sink.note(FIELD_EXPIRED);
            return Ok(());
        }
        slicer.add(element).map_or(Ok(()), |full| self.sink.at(self.place, Ok(full)))
    }

    /// Fails the key for an element that is too long.
    pub(super) fn fail(&mut self) -> io::Result<()> {
        self.slicer.take().map_or(Ok(()), |_| self.sink.at(self.place, Err(element_too_large(self.key))))
    }

    fn finish(self) -> io::Result<()> {
        let Some(slicer) = self.slicer else { return Ok(()) };
        // A collection without elements, such as a hash whose fields have all expired, is reported as expired.
        let over = slicer.is_empty().then_some(Lifetime::Until(WallMs(0)));
        let last = slicer.finish(false);
        self.sink.at(self.place, Ok(Record { lifetime: over.or(last.lifetime), ..last }))
    }
}
