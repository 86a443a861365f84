//! The types of values, and the encodings of strings, hashes, lists, sets and sorted sets.

use super::packed::{Entries, Packing};
use super::reader::{Reader, STRING_STEPS};
use super::template::Names;
use super::{Part, Server, TEMPLATE_VERSION, Take, Type, damaged, unsupported};
use crate::kind::Kind;
use std::io;

const MODULE: u8 = 7;
const ARRAY: u8 = 28;
const PATH_HASH: u8 = 23;

/// How a value type of the RDB format stores its elements.
#[derive(Clone, Copy)]
enum Encoding {
    /// One string.
    Whole,
    /// A count, then the elements.
    Plain(Shape),
    /// All elements are packed into one string.
    Packed(Packing),
    /// A count, then that many ziplists.
    Quicklist,
    /// A count, then that many listpacks or single elements, each preceded by a tag.
    Quicklist2,
    /// A listpack with an expiry time after each field's value, or after each member. Released versions of Redis write
    /// the earliest expiry before the listpack.
    ExpiringListpack { has_earliest: bool },
    /// Like a plain hash, with an expiry time before each field. In released versions of Redis these times are relative
    /// to the earliest expiry.
    ExpiringTable { has_earliest: bool },
    /// Like a plain set, with an expiry time before each member. At least one member has such a time.
    ExpiringSet,
    /// The values of a hash whose names are in a template, in a listpack or one by one.
    Templated { names: Names, is_packed: bool },
    /// A string as the positions of its set bits.
    Bitmap,
    /// A stream, with the version of its encoding.
    Stream(u8),
}

/// What follows the name of an element that is not packed.
#[derive(Clone, Copy)]
enum Shape {
    Nothing,
    Value,
    /// A value and an expiry time, as Valkey writes them.
    ExpiringValue,
    DecimalScore,
    BinaryScore,
}

/// The kind and encoding that an RDB type number stands for; `None` if the type has no kind here.
fn of_type(server: Server, version: u16, number: u8) -> Option<(Kind, Encoding)> {
    use Encoding::{ExpiringListpack, ExpiringTable, Packed, Plain, Templated};
    Some(match (server, number) {
        (_, 0) => (Kind::String, Encoding::Whole),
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
        // Until a version gave them their meaning, these numbers stood for an experimental type.
        (Server::Redis, 29..) if version < TEMPLATE_VERSION => return None,
        (Server::Redis, 33..) if version == TEMPLATE_VERSION => return None,
        (Server::Redis, 29 | 31) => (Kind::Hash, Templated { names: Names::Own, is_packed: number == 29 }),
        (Server::Redis, 30 | 32) => (Kind::Hash, Templated { names: Names::Shared, is_packed: number == 30 }),
        (Server::Redis, 33) => (Kind::String, Encoding::Bitmap),
        (Server::Redis, 34) => (Kind::Set, ExpiringListpack { has_earliest: true }),
        (Server::Redis, 35) => (Kind::Set, Encoding::ExpiringSet),
        (_, _) => return None,
    })
}

impl Reader<'_> {
    /// What a type number stands for. An unknown one is an error, since the end of its value cannot be found.
    pub(super) fn type_of(&self, number: u8) -> io::Result<Type> {
        match (of_type(self.server, self.version, number), self.server, number) {
            (Some((kind, _)), _, _) => Ok(Type::Known(kind)),
            (None, _, MODULE) => Ok(Type::Foreign("data of a module")),
            (None, Server::Redis, ARRAY) => Ok(Type::Foreign("an array")),
            (None, Server::Valkey, PATH_HASH) => Ok(Type::Foreign("a path hash")),
            (None, _, _) => Err(unsupported(format!("it has data of an unknown type ({number})"))),
        }
    }

    /// Reads a value whose type number has passed [`type_of`](Self::type_of).
    pub(super) fn value(&mut self, number: u8, take: Take<'_>) -> io::Result<()> {
        let Some((kind, encoding)) = of_type(self.server, self.version, number) else {
            return match number {
                MODULE => self.skip_module(),
                ARRAY => self.skip_array(),
                _ => self.skip_path_hash(),
            };
        };
        match encoding {
            Encoding::Whole => take(self.element(Shape::Nothing, None)?),
            Encoding::Plain(shape) => (0..self.length()?).try_for_each(|_| take(self.element(shape, None)?)),
            Encoding::Packed(packing) => self.packed(kind, packing, false, take),
            Encoding::Stream(version) => self.stream(version, take),
            Encoding::Bitmap => take(self.bitmap()?.map_or(Part::TooLarge, Part::Plain)),
            Encoding::Templated { names, is_packed } => self.templated(names, is_packed, take),
            Encoding::ExpiringSet => take(Part::ExpiringMember).and_then(|()| self.skip_expiring_set()),
            Encoding::Quicklist => {
                (0..self.length()?).try_for_each(|_| self.packed(kind, Packing::Ziplist, false, take))
            }
            Encoding::Quicklist2 => (0..self.length()?).try_for_each(|_| match self.length()? {
                1 => take(self.element(Shape::Nothing, None)?),
                2 => self.packed(kind, Packing::Listpack, false, take),
                _ => Err(damaged()),
            }),
            Encoding::ExpiringListpack { has_earliest } => {
                self.skip(if has_earliest { 8 } else { 0 })?;
                self.packed(kind, Packing::Listpack, true, take)
            }
            Encoding::ExpiringTable { has_earliest } => {
                let earliest_ms = if has_earliest { u64::from_le_bytes(self.array()?) } else { 1 };
                (0..self.length()?).try_for_each(|_| {
                    let expiry_ms = self.length()?.checked_sub(1).map(|ms| ms.saturating_add(earliest_ms));
                    take(self.element(Shape::Value, expiry_ms)?)
                })
            }
        }
    }

    fn element(&mut self, shape: Shape, expiry_ms: Option<u64>) -> io::Result<Part> {
        let name = self.string()?;
        let part = match shape {
            Shape::Nothing => name.map(Part::Plain),
            Shape::Value | Shape::ExpiringValue => {
                let value = self.string()?;
                let expiry_ms = if matches!(shape, Shape::Value) { expiry_ms } else { self.time_ms()? };
                name.zip(value).map(|(name, value)| Part::Field { name, value, expiry_ms })
            }
            Shape::DecimalScore => {
                let score = self.decimal_score()?;
                name.map(|name| Part::Member { name, score })
            }
            Shape::BinaryScore => {
                let score = checked_score(f64::from_le_bytes(self.array()?))?;
                name.map(|name| Part::Member { name, score })
            }
        };
        Ok(part.unwrap_or(Part::TooLarge))
    }

    fn decimal_score(&mut self) -> io::Result<f64> {
        match self.array()? {
            [253] => Err(damaged()),
            [254] => Ok(f64::INFINITY),
            [255] => Ok(f64::NEG_INFINITY),
            [length] => checked_score(parsed(&self.bytes_within(length.into(), 255)?.unwrap_or_default())?),
        }
    }

    fn packed(&mut self, kind: Kind, packing: Packing, has_times: bool, take: Take<'_>) -> io::Result<()> {
        let Some(bytes) = self.packed_string()? else { return take(Part::TooLarge) };
        let mut entries = Entries::new(packing, &bytes)?;
        while let Some(name) = entries.next_entry()? {
            self.spend(2 * STRING_STEPS)?;
            take(match kind {
                Kind::Hash => {
                    let value = entries.word()?;
                    let ms = if has_times { parsed(&entries.word()?)? } else { 0 };
                    Part::Field { name, value, expiry_ms: (ms > 0).then_some(ms) }
                }
                Kind::Set if has_times && parsed::<u64>(&entries.word()?)? > 0 => Part::ExpiringMember,
                Kind::SortedSet => Part::Member { name, score: checked_score(parsed(&entries.word()?)?)? },
                Kind::List | Kind::Set | Kind::String | Kind::PagedString | Kind::Stream => Part::Plain(name),
            })?;
        }
        Ok(())
    }
}

/// A number from its decimal digits.
pub(super) fn parsed<T: std::str::FromStr>(digits: &[u8]) -> io::Result<T> {
    str::from_utf8(digits).ok().and_then(|text| text.parse().ok()).ok_or_else(damaged)
}

fn checked_score(score: f64) -> io::Result<f64> {
    if score.is_nan() { Err(damaged()) } else { Ok(score) }
}
