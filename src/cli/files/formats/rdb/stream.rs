//! Reads the streams of a snapshot into the same [elements](crate::files::collection::stream) that an export writes.
//!
//! Each element takes at least one byte, so even a corrupt count cannot make a loop outlast the input.

use super::collection::Target;
use super::packed::{Entries, Packing};
use super::{Snapshot, damaged};
use crate::files::collection::Element;
use crate::limits::IMPORT_PACKED_BYTES_MAX;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use std::collections::BTreeMap;
use std::io;

/// The flags of an entry.
const DELETED: i64 = 1;
const SAME_FIELDS: i64 = 2;

/// A stream entry's id: the milliseconds in the high 64 bits, and the sequence number in the low 64 bits.
type Id = u128;

impl Snapshot<'_> {
    /// Reads a stream. Each version of the encoding, from 1 to 5, adds parts to the one before.
    pub(super) fn stream(&mut self, version: u8, to: &mut Target<'_, '_>) -> io::Result<()> {
        for _ in 0..self.length()? {
            let first = self.string()?.and_then(|id| id.try_into().ok()).ok_or_else(damaged)?;
            match self.string_within(IMPORT_PACKED_BYTES_MAX)? {
                Some(bytes) => node(Id::from_be_bytes(first), Entries::new(Packing::Listpack, &bytes)?, to)?,
                None => to.fail()?,
            }
        }
        let (mut added, last, mut deleted) = (self.length()?, self.id()?, 0);
        if version >= 2 {
            (_, deleted, added) = (self.id()?, self.id()?, self.length()?);
        }
        add(to, &[b"ids", &text(last), added.to_string().as_bytes(), &text(deleted)])?;
        (0..self.length()?).try_for_each(|_| self.group(version, to))?;
        if version >= 4 { self.skip_producers() } else { Ok(()) }
    }

    /// Reads a consumer group. The file lists all pending entries before the consumers that own them, so the entries
    /// are held until their consumers are read.
    fn group(&mut self, version: u8, to: &mut Target<'_, '_>) -> io::Result<()> {
        let (group, last) = (self.name(to)?, self.id()?);
        let read = if version >= 2 { self.length()?.cast_signed() } else { -1 };
        add(to, &[b"group", &group, &text(last), read.to_string().as_bytes()])?;
        let mut pending = BTreeMap::new();
        for _ in 0..self.length()? {
            pending.insert(
                Id::from_be_bytes(self.array()?),
                (u64::from_le_bytes(self.array()?), self.length()?),
            );
        }
        let mut owned = |file: &mut Self, consumer: &[u8], to: &mut Target<'_, '_>| {
            (0..file.length()?).try_for_each(|_| {
                let id = Id::from_be_bytes(file.array()?);
                let [ms, count] =
                    <[u64; 2]>::from(pending.remove(&id).ok_or_else(damaged)?).map(|it| it.to_string());
                add(to, &[b"pending", &group, consumer, &text(id), ms.as_bytes(), count.as_bytes()])
            })
        };
        for _ in 0..self.length()? {
            let consumer = self.name(to)?;
            // Skip the times at which the consumer was last seen and last active.
            self.skip(if version >= 3 { 16 } else { 8 })?;
            add(to, &[b"consumer", &group, &consumer])?;
            owned(self, &consumer, to)?;
        }
        // Entries that XNACK has released go to a consumer without a name, from which they can be claimed.
        if version >= 5 { owned(self, b"", to) } else { Ok(()) }
    }

    /// Reads the name of a group or consumer. A name that is too long fails the key.
    fn name(&mut self, to: &mut Target<'_, '_>) -> io::Result<Vec<u8>> {
        self.string()?.map_or_else(|| to.fail().map(|()| Vec::new()), Ok)
    }

    fn id(&mut self) -> io::Result<Id> {
        Ok(join(self.length()?, self.length()?))
    }
}

/// Reads the stream entries of one listpack. Their ids are relative to `first`. An entry that has the same fields as
/// the listpack's master entry stores only its values.
fn node(first: Id, mut packed: Entries<'_>, to: &mut Target<'_, '_>) -> io::Result<()> {
    let word = |packed: &mut Entries<'_>| packed.next_entry()?.ok_or_else(damaged);
    let number = |packed: &mut Entries<'_>| -> io::Result<i64> {
        String::from_utf8_lossy(&word(packed)?).parse().map_err(|_| damaged())
    };
    let packed = &mut packed;
    let count = number(packed)?.saturating_add(number(packed)?);
    let fields: Vec<_> = (0..number(packed)?).map(|_| word(packed)).collect::<io::Result<_>>()?;
    // Skip a number that serves only for reading backwards. One follows each entry too.
    number(packed)?;
    for _ in 0..count {
        let (flags, ms, sequence) = (number(packed)?, number(packed)?, number(packed)?);
        let id = join(
            ((first >> 64) as u64).wrapping_add_signed(ms),
            (first as u64).wrapping_add_signed(sequence),
        );
        let pairs = if flags & SAME_FIELDS == 0 { number(packed)? } else { fields.len() as i64 };
        let (mut words, mut bytes) = (vec![text(id)], 0);
        let mut shared = fields.iter().filter(|_| flags & SAME_FIELDS != 0).cloned();
        for _ in 0..pairs {
            let field = shared.next().map_or_else(|| word(packed), Ok)?;
            let value = word(packed)?;
            bytes += field.len() + value.len() + 2 * size_of::<u32>();
            if bytes > VALUE_BYTES_MAX {
                return to.fail();
            }
            words.extend([field, value]);
        }
        number(packed)?;
        if flags & DELETED == 0 {
            to.add(Element::of_words(&words))?;
        }
    }
    Ok(())
}

fn add(to: &mut Target<'_, '_>, words: &[&[u8]]) -> io::Result<()> {
    to.add(Element::of_words(words))
}

fn join(ms: u64, sequence: u64) -> Id {
    Id::from(ms) << 64 | Id::from(sequence)
}

fn text(id: Id) -> Vec<u8> {
    format!("{}-{}", id >> 64, id as u64).into_bytes()
}
