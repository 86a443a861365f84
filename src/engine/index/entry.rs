//! The packed index entry: a key and its [`Outline`], about 45 bytes for a 16-byte key with one sibling.
//!
//! ```text
//! entry    | head u8 | key bytes | key | sibling | actor | seq          head has SOLE: the context
//!          |                                                            is the one sibling's dot
//!          | head u8 | key bytes | key | m | (flags u8, sibling) m times | n | (actor, seq) n times
//! sibling  | slot 6 bytes | stamp 8 bytes | dot | expiry | value bytes | position | record bytes
//! dot      | nothing when SOLE | its index in the context when CURRENT | actor | seq
//! ```
//! Numbers that mostly fit a byte are LEB128 varints. Seq, expiry, position and record bytes have their length in the
//! low three bits instead, so that each takes one load and no loop.
//!
//! [`Actors`] maps actors to small numbers. A sibling's flags
//! say which of its fields are present. The slot has a fixed width so that a value can move in the cache without
//! resizing the entry. Trailing bytes are ignored, because the [`Arena`](super::arena::Arena) rounds sizes up.
//!
//! Entries never leave the process, so the format may change at any time. Decoding invalid bytes gives a partial or
//! empty result and never panics.
//!
//! Every request decodes an entry. Inlining is forced so that the cursor stays in registers.
#![warn(clippy::indexing_slicing)]

use crate::{CacheSlot, Kind, Location, Outline, Stored};
use gtstore_protocol::types::{Actor, Dot, Stamp, WallMs};
use gtstore_protocol::version::{Few, Parts, Sibling, VersionVector};

/// A flag: the entry has one sibling, and its version vector is just that sibling's dot. The entry's first byte then
/// carries the sibling's flags.
const SOLE: u8 = 1;
/// A flag: the sibling's dot equals its actor's entry in the version vector, so only that entry's index is stored.
const CURRENT: u8 = 1 << 1;
const TOMBSTONE: u8 = 1 << 2;
const DAMAGED: u8 = 1 << 3;
const EXPIRES: u8 = 1 << 4;
/// The sibling has a log location.
const LOGGED: u8 = 1 << 5;
/// Marks a key that was not used recently; see [`recency`](super::recency). Only an entry's head byte has this flag,
/// and a newly encoded entry never does.
const IDLE: u8 = 1 << 6;
/// Marks a key whose expiry is not a TTL of its own. Like [`IDLE`], it lasts until the key is written.
const SPARED: u8 = 1 << 7;

const SLOT_BYTES: usize = 6;
const VARINT_BYTES_MAX: usize = 10;
/// The most bytes that an entry's head byte, key length, sibling count and context length take together.
const FRAME_BYTES_MAX: usize = 1 + 3 * VARINT_BYTES_MAX;
const DOT_BYTES_MAX: usize = 2 * VARINT_BYTES_MAX;
/// The most bytes of one encoded sibling: flags, slot, stamp, dot and four optional numbers.
const SIBLING_BYTES_MAX: usize = 1 + SLOT_BYTES + 8 + DOT_BYTES_MAX + 4 * VARINT_BYTES_MAX;
/// The number of rows and of columns in the cache of recently used actors.
const LAST: usize = 32;
const NO_SLOT: u64 = (1 << 48) - 1;

type Numbered = (Actor, u32);

/// Maps actors (a node id with its incarnation) to small numbers, one table per engine. Actors are never removed; each
/// start of a node adds one.
#[derive(Debug, Default)]
pub struct Actors {
    by_number: Vec<Actor>,
    /// Sorted by actor.
    numbers: Vec<Numbered>,
    /// Recently used actors, by the low bits of node id and incarnation. Nearly every lookup hits.
    last: Box<[[Option<Numbered>; LAST]; LAST]>,
}

impl Actors {
    /// The actor's number, assigned on first use.
    #[inline(always)]
    #[allow(clippy::indexing_slicing, reason = "both indexes are below LAST")]
    pub fn intern(&mut self, actor: Actor) -> u32 {
        let (node, incarnation) = (actor.node.0 as usize % LAST, actor.incarnation.0 as usize % LAST);
        match self.last[node][incarnation] {
            Some((held, number)) if held == actor => number,
            Some(_) | None => {
                let number = self.number(actor);
                self.last[node][incarnation] = Some((actor, number));
                number
            }
        }
    }

    #[cold]
    fn number(&mut self, actor: Actor) -> u32 {
        match self.numbers.binary_search_by_key(&actor, |entry| entry.0) {
            Ok(at) => self.numbers.get(at).map_or(0, |entry| entry.1),
            Err(at) => {
                let number = self.by_number.len() as u32;
                self.by_number.push(actor);
                self.numbers.insert(at, (actor, number));
                number
            }
        }
    }

    fn actor(&self, number: u64) -> Option<Actor> {
        self.by_number.get(usize::try_from(number).ok()?).copied()
    }
}

/// Replaces the contents of `out` with a packed entry. Returns the offset of the last sibling's slot, for
/// [`set_slot`].
#[inline(always)]
pub fn encode(
    key: &[u8],
    (context, siblings): Parts<'_, Stored>,
    actors: &mut Actors,
    out: &mut Vec<u8>,
) -> usize {
    out.resize(
        FRAME_BYTES_MAX + key.len() + context.len() * DOT_BYTES_MAX + siblings.len() * SIBLING_BYTES_MAX,
        0,
    );
    let mut writer = Writer { bytes: out, at: 0 };
    let sole = match (context, siblings) {
        (&[(actor, seq)], [sibling]) => (sibling.dot == Dot { actor, seq }).then_some(sibling),
        _ => None,
    };
    writer.raw(&[sole.map_or(0, |sibling| flags_of(sibling) | SOLE)]);
    writer.number(key.len() as u64);
    writer.raw(key);
    if sole.is_none() {
        writer.number(siblings.len() as u64);
    }
    let mut slot_at = writer.at;
    for sibling in siblings {
        let current = context.iter().position(|&(actor, seq)| sibling.dot == Dot { actor, seq });
        if sole.is_none() {
            writer.raw(&[flags_of(sibling) | current.map_or(0, |_| CURRENT)]);
        }
        slot_at = writer.at;
        writer.raw(&slot_bytes(sibling.content.slot));
        writer.raw(&sibling.stamp.0.to_le_bytes());
        match current {
            Some(_) if sole.is_some() => {}
            Some(index) => writer.number(index as u64),
            None => writer.dot(sibling.dot, actors),
        }
        writer.optional_fields(sibling);
    }
    if sole.is_none() {
        writer.number(context.len() as u64);
    }
    for &(actor, seq) in context {
        writer.dot(Dot { actor, seq }, actors);
    }
    let length = writer.at;
    out.truncate(length);
    slot_at
}

/// Overwrites a sibling's cache slot. `slot_at` must come from [`Entry::slots`] or [`encode`] for this entry.
/// Returns whether it was in bounds.
pub fn set_slot(entry: &mut [u8], slot_at: usize, slot: Option<CacheSlot>) -> bool {
    let place = slot_at.checked_add(SLOT_BYTES).and_then(|end| entry.get_mut(slot_at..end));
    place.map(|place| place.copy_from_slice(&slot_bytes(slot))).is_some()
}

/// Sets or clears the flag that marks an entry as not recently used.
pub fn set_idle(entry: &mut [u8], is_idle: bool) {
    if let Some(head) = entry.first_mut() {
        *head = if is_idle { *head | IDLE } else { *head & !IDLE };
    }
}

/// Marks an entry whose expiry is not a TTL of its own, so that [`Entry::may_have_ttl`] is false.
pub fn set_spared(entry: &mut [u8]) {
    if let Some(head) = entry.first_mut() {
        *head |= SPARED;
    }
}

/// A packed entry.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    head: u8,
    key: &'a [u8],
    /// A reader of the entry's remaining fields, positioned after the key.
    rest: Reader<'a>,
}

impl<'a> Entry<'a> {
    /// The entry at the start of `bytes`.
    #[must_use]
    #[inline(always)]
    pub fn new(bytes: &'a [u8]) -> Self {
        let mut rest = Reader { bytes, at: 0 };
        let head = rest.byte().unwrap_or(0);
        let key = rest.count().and_then(|length| rest.take(length)).unwrap_or_default();
        Self { head, key, rest }
    }

    /// The key.
    #[must_use]
    pub fn key(&self) -> &'a [u8] {
        self.key
    }

    /// Whether the entry is marked as not recently used; see [`set_idle`].
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.head & IDLE != 0
    }

    /// False if the head byte alone shows that the key has no TTL.
    #[must_use]
    pub fn may_have_ttl(&self) -> bool {
        self.head & SPARED == 0 && self.head & (SOLE | EXPIRES) != SOLE
    }

    /// Decodes the context and all siblings.
    #[must_use]
    #[inline(always)]
    pub fn outline(self, actors: &Actors) -> Outline {
        self.decode(actors).unwrap_or_default()
    }

    #[inline(always)]
    fn decode(mut self, actors: &Actors) -> Option<Outline> {
        let count = self.list_length()?;
        if count != 1 {
            return self.decode_many(count, actors);
        }
        let (sibling, context) = (self.sibling()?, self.context(actors)?);
        let sibling = sibling.resolve(actors, &context)?;
        Some(Outline::from_sorted(context, Few::inline([sibling])))
    }

    #[inline(never)]
    fn decode_many(mut self, count: usize, actors: &Actors) -> Option<Outline> {
        let found: Vec<Found> = (0..count).map(|_| self.sibling()).collect::<Option<_>>()?;
        let context = self.context(actors)?;
        let siblings =
            found.into_iter().map(|found| found.resolve(actors, &context)).collect::<Option<_>>()?;
        Some(Outline::from_sorted(context, siblings))
    }

    #[inline(always)]
    fn context(&mut self, actors: &Actors) -> Option<VersionVector> {
        VersionVector::from_sorted(
            self.list_length()?,
            #[inline(always)]
            || Some((actors.actor(self.rest.number()?)?, self.rest.long()?)),
        )
    }

    /// The cache slot and the length of the first sibling's value.
    #[inline]
    pub fn first_value(mut self) -> Option<(CacheSlot, usize)> {
        self.list_length().filter(|&count| count > 0)?;
        let Stored { slot, kind, .. } = self.sibling()?.stored;
        Some((slot?, kind.value_bytes()))
    }

    /// Each sibling's cache slot, with its offset in the entry for [`set_slot`].
    #[inline]
    pub fn slots(mut self) -> impl Iterator<Item = (usize, Option<CacheSlot>)> + use<'a> {
        let count = self.list_length().unwrap_or(0);
        (0..count).map_while(move |_| self.sibling().map(|found| (found.slot_at, found.stored.slot)))
    }

    /// Reads the number of context entries or of siblings. A `SOLE` entry stores neither.
    #[inline(always)]
    fn list_length(&mut self) -> Option<usize> {
        if self.head & SOLE != 0 {
            return Some(1);
        }
        // Invalid bytes must not cause a huge allocation.
        self.rest.count().filter(|&count| count <= self.rest.bytes.len())
    }

    /// Reads the next sibling.
    #[inline(always)]
    fn sibling(&mut self) -> Option<Found> {
        let (reader, is_sole) = (&mut self.rest, self.head & SOLE != 0);
        let flags = if is_sole { self.head } else { reader.byte()? };
        let has = |flag: u8| flags & flag != 0;
        let slot_at = reader.at;
        let slot = reader.fixed::<SLOT_BYTES>()?;
        let stamp = Stamp(reader.fixed::<8>()?);
        let dot = if is_sole {
            FoundDot::Current(0)
        } else if has(CURRENT) {
            FoundDot::Current(reader.count()?)
        } else {
            FoundDot::Spelled(reader.number()?, reader.long()?)
        };
        let expiry = if has(EXPIRES) { Some(WallMs(reader.long()?)) } else { None };
        let kind = if has(TOMBSTONE) { Kind::without_value(expiry) } else { Kind::Value(reader.number32()?) };
        let location = if has(LOGGED) {
            Some(Location { position: reader.long()?, bytes: reader.long()? as u32 })
        } else {
            None
        };
        let slot = (slot != NO_SLOT).then_some(CacheSlot(slot));
        let stored = Stored { kind, location, slot, damaged: has(DAMAGED) };
        Some(Found { slot_at, dot, stamp, expiry, stored })
    }
}

/// A sibling as it is stored.
struct Found {
    slot_at: usize,
    dot: FoundDot,
    stamp: Stamp,
    expiry: Option<WallMs>,
    stored: Stored,
}

/// A dot as stored, with its actor not yet resolved.
#[derive(Clone, Copy)]
enum FoundDot {
    /// The actor's number, and the sequence.
    Spelled(u64, u64),
    /// An index into the context.
    Current(usize),
}

impl Found {
    /// Resolves the dot through the actor table or the context.
    #[inline(always)]
    fn resolve(self, actors: &Actors, context: &VersionVector) -> Option<Sibling<Stored>> {
        let dot = match self.dot {
            FoundDot::Spelled(actor, seq) => Dot { actor: actors.actor(actor)?, seq },
            FoundDot::Current(place) => {
                let &(actor, seq) = context.entries().get(place)?;
                Dot { actor, seq }
            }
        };
        Some(Sibling { dot, stamp: self.stamp, expiry: self.expiry, content: self.stored })
    }
}

/// Reads fields in order. Returns `None` past the end.
#[derive(Clone, Copy, Debug)]
struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    #[inline(always)]
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let end = self.at.checked_add(length)?;
        let taken = self.bytes.get(self.at..end)?;
        self.at = end;
        Some(taken)
    }

    #[inline(always)]
    fn byte(&mut self) -> Option<u8> {
        let byte = self.bytes.get(self.at).copied()?;
        self.at += 1;
        Some(byte)
    }

    /// A number of `N` bytes, at most eight.
    #[inline(always)]
    fn fixed<const N: usize>(&mut self) -> Option<u64> {
        let mut wide = [0; 8];
        wide.get_mut(..N)?.copy_from_slice(self.take(N)?);
        Some(u64::from_le_bytes(wide))
    }

    #[inline(always)]
    fn number(&mut self) -> Option<u64> {
        let first = self.byte()?;
        // Most numbers fit in one byte.
        if first & 0x80 == 0 {
            return Some(first.into());
        }
        let (mut value, mut shift) = (u64::from(first & 0x7f), 7);
        while shift < u64::BITS {
            let byte = self.byte()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
            shift += 7;
        }
        None
    }

    /// Reads a number whose length in bytes is stored in the low three bits of its first byte.
    #[inline(always)]
    fn long(&mut self) -> Option<u64> {
        let length = usize::from(self.bytes.get(self.at)? & 7);
        if length == 0 {
            return self.byte().and_then(|_| self.fixed::<8>());
        }
        self.at += length;
        // Load the eight bytes that end with the number. Loading forwards could run past the end of the entry.
        let word = self.bytes.get(..self.at)?.last_chunk()?;
        Some(u64::from_le_bytes(*word) >> (67 - 8 * length))
    }

    #[inline(always)]
    fn number32(&mut self) -> Option<u32> {
        u32::try_from(self.number()?).ok()
    }

    #[inline(always)]
    fn count(&mut self) -> Option<usize> {
        usize::try_from(self.number()?).ok()
    }
}

/// Writes fields into a buffer that is known to be large enough.
struct Writer<'a> {
    bytes: &'a mut [u8],
    at: usize,
}

impl Writer<'_> {
    #[inline(always)]
    fn raw(&mut self, bytes: &[u8]) {
        let end = self.at + bytes.len();
        debug_assert!(end <= self.bytes.len(), "an entry is larger than its upper bound");
        if let Some(target) = self.bytes.get_mut(self.at..end) {
            target.copy_from_slice(bytes);
        }
        self.at = end;
    }

    #[inline(always)]
    fn number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.raw(&[number as u8 | 0x80]);
            number >>= 7;
        }
        self.raw(&[number as u8]);
    }

    /// Writes a number with its length in front. A length of 0 means that all eight bytes follow. That form also serves
    /// at the very start of an entry, where the reader cannot load backwards.
    #[inline(always)]
    fn long(&mut self, number: u64) {
        let length = ((number | 1).ilog2() as usize + 11) / 8;
        if length < 8 && self.at >= 8 {
            self.raw(&(number << 3 | length as u64).to_le_bytes());
            self.at -= 8 - length;
        } else {
            self.raw(&[0]);
            self.raw(&number.to_le_bytes());
        }
    }

    #[inline(always)]
    fn dot(&mut self, dot: Dot, actors: &mut Actors) {
        self.number(actors.intern(dot.actor).into());
        self.long(dot.seq);
    }

    /// Writes the fields that [`flags_of`] announces.
    #[inline(always)]
    fn optional_fields(&mut self, sibling: &Sibling<Stored>) {
        if let Some(expiry) = sibling.expiry {
            self.long(expiry.0);
        }
        if let Kind::Value(bytes) = sibling.content.kind {
            self.number(bytes.into());
        }
        if let Some(location) = sibling.content.location {
            self.long(location.position);
            self.long(location.bytes.into());
        }
    }
}

fn flags_of(sibling: &Sibling<Stored>) -> u8 {
    let stored = &sibling.content;
    let flag = |set: bool, flag: u8| if set { flag } else { 0 };
    flag(!matches!(stored.kind, Kind::Value(_)), TOMBSTONE)
        | flag(stored.damaged, DAMAGED)
        | flag(sibling.expiry.is_some(), EXPIRES)
        | flag(stored.location.is_some(), LOGGED)
}

fn slot_bytes(slot: Option<CacheSlot>) -> [u8; SLOT_BYTES] {
    let [a, b, c, d, e, f, _, _] = slot.map_or(NO_SLOT, |slot| slot.0).to_le_bytes();
    [a, b, c, d, e, f]
}

#[cfg(test)]
#[allow(clippy::indexing_slicing)]
mod tests {
    use super::*;
    use gtstore_protocol::types::{Incarnation, NodeId};
    use proptest::option;
    use proptest::prelude::*;

    fn actor(node: u32) -> Actor {
        Actor { node: NodeId(node), incarnation: Incarnation(node % 3) }
    }

    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![1_u64..300, (any::<u64>(), 0..64).prop_map(|(number, shift)| number >> shift)]
    }

    fn stored() -> impl Strategy<Value = Stored> {
        let kind = prop_oneof![any::<u32>().prop_map(Kind::Value), Just(Kind::Tombstone)];
        let location = (number(), any::<u32>()).prop_map(|(position, bytes)| Location { position, bytes });
        let slot = (0..NO_SLOT).prop_map(CacheSlot);
        (kind, option::of(location), option::of(slot), any::<bool>())
            .prop_map(|(kind, location, slot, damaged)| Stored { kind, location, slot, damaged })
    }

    fn sibling() -> impl Strategy<Value = Sibling<Stored>> {
        (0_u32..200, number(), number(), option::of(number()), stored()).prop_map(
            |(node, seq, stamp, expiry, mut content)| {
                let (dot, expiry) = (Dot { actor: actor(node), seq }, expiry.map(WallMs));
                if content.kind == Kind::Tombstone {
                    content.kind = Kind::without_value(expiry);
                }
                Sibling { dot, stamp: Stamp(stamp), expiry, content }
            },
        )
    }

    fn outline() -> impl Strategy<Value = Outline> {
        let context = prop::collection::vec((0_u32..200, number()), 0..4);
        let siblings = prop_oneof![
            3 => prop::collection::vec(sibling(), 1..2),
            2 => prop::collection::vec(sibling(), 0..6),
        ];
        (context, siblings).prop_map(|(context, siblings)| {
            let context = context.into_iter().map(|(node, seq)| (actor(node), seq));
            Outline::from_parts(VersionVector::from_entries(context), siblings)
        })
    }

    proptest! {
        #[test]
        fn an_entry_reads_back_as_what_it_was(
            key in prop::collection::vec(any::<u8>(), 0..200),
            outline in outline(),
            behind in 0_usize..9,
        ) {
            let (mut actors, mut bytes) = (Actors::default(), Vec::new());
            let slot_at = encode(&key, outline.parts(), &mut actors, &mut bytes);
            bytes.resize(bytes.len() + behind, 0xff);
            let entry = Entry::new(&bytes);
            prop_assert_eq!(entry.key(), &key[..]);
            prop_assert_eq!(&entry.outline(&actors), &outline);
            let slots: Vec<_> = entry.slots().map(|(_, slot)| slot).collect();
            let wanted: Vec<_> = outline.siblings().iter().map(|sibling| sibling.content.slot).collect();
            prop_assert_eq!(slots, wanted);
            if let Some((last, _)) = entry.slots().last() {
                prop_assert_eq!(last, slot_at);
            }
        }

        #[test]
        fn a_slot_changes_in_place_and_nothing_else_does(outline in outline(), slot in option::of(0..NO_SLOT)) {
            let slot = slot.map(CacheSlot);
            let (mut actors, mut bytes) = (Actors::default(), Vec::new());
            encode(b"key", outline.parts(), &mut actors, &mut bytes);
            let places: Vec<usize> = Entry::new(&bytes).slots().map(|(at, _)| at).collect();
            for at in places {
                prop_assert!(set_slot(&mut bytes, at, slot));
            }
            let wanted = outline.map(|sibling| Stored { slot, ..sibling.content });
            prop_assert_eq!(Entry::new(&bytes).outline(&actors), wanted);
        }

        #[test]
        fn bytes_that_are_no_entry_do_no_harm(
            bytes in prop::collection::vec(any::<u8>(), 0..80),
            outline in outline(),
            cut in any::<prop::sample::Index>(),
        ) {
            let (mut actors, mut whole) = (Actors::default(), Vec::new());
            encode(b"key", outline.parts(), &mut actors, &mut whole);
            for bytes in [&bytes[..], &whole[..cut.index(whole.len())], &[]] {
                let entry = Entry::new(bytes);
                let _ = (entry.key(), entry.outline(&actors), entry.slots().count());
            }
            prop_assert!(!set_slot(&mut whole, usize::MAX, None));
        }
    }

    #[test]
    fn a_common_entry_is_small() {
        let stored = Stored {
            kind: Kind::Value(100),
            location: Some(Location { position: (1 << 35) - 1, bytes: 200 }),
            slot: None,
            damaged: false,
        };
        let dot = Dot { actor: actor(3), seq: 1_000_000 };
        let sibling = Sibling { dot, stamp: Stamp(u64::MAX), expiry: None, content: stored };
        let outline = Outline::from_parts(VersionVector::default(), vec![sibling]);
        let mut bytes = Vec::new();
        encode(&[7; 16], outline.parts(), &mut Actors::default(), &mut bytes);
        assert!(bytes.len() <= 44, "{}", bytes.len());
    }
}
