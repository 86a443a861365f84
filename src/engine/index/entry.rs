//! The packed index entry: a key and its [`Outline`], about 45 bytes for a 16-byte key with one sibling.
//!
//! ```text
//! entry    | head u8 | key bytes | key | actor | seq | sibling          head has SOLE: the context
//!          |                                                            is the one sibling's dot
//!          | head u8 | key bytes | key | n | (actor, seq) n times | m | (flags u8, sibling) m times
//! sibling  | slot 6 bytes | stamp 8 bytes | dot | expiry | value bytes | position | record bytes
//! dot      | nothing when SOLE | its index in the context when CURRENT | actor | seq
//! ```
//! Numbers are LEB128 varints unless a width is given. [`Actors`] maps actors to small numbers. A sibling's flags
//! say which of its fields are present. The slot has a fixed width so that a value can move in the cache without
//! resizing the entry. Trailing bytes are ignored, because the [`Arena`](super::arena::Arena) rounds sizes up.
//!
//! Entries never leave the process, so the format may change at any time. Decoding invalid bytes gives a partial or
//! empty result and never panics.

#![warn(clippy::indexing_slicing)]

use crate::engine::{CacheSlot, Kind, Location, Outline, Stored};
use crate::types::{Actor, Dot, Stamp, WallMs};
use crate::version::{Few, Sibling, VersionVector};

/// The context is the one sibling's dot; the head carries the sibling's flags.
const SOLE: u8 = 1;
/// The dot equals its actor's entry in the context.
const CURRENT: u8 = 1 << 1;
const TOMBSTONE: u8 = 1 << 2;
const DAMAGED: u8 = 1 << 3;
const EXPIRES: u8 = 1 << 4;
/// The sibling has a log location.
const LOGGED: u8 = 1 << 5;

const SLOT_BYTES: usize = 6;
/// Size of the cache of recently used actors.
const LAST: usize = 16;
const NO_SLOT: u64 = (1 << 48) - 1;

/// Maps actors to small numbers, one table per engine. Actors are never removed; each node start adds one.
#[derive(Debug, Default)]
pub struct Actors {
    by_number: Vec<Actor>,
    /// Sorted by actor.
    numbers: Vec<(Actor, u32)>,
    /// Recently used actors, indexed by the low bits of the node id. Nearly every lookup hits.
    last: [Option<(Actor, u32)>; LAST],
}

impl Actors {
    /// The actor's number, assigned on first use.
    pub fn intern(&mut self, actor: Actor) -> u32 {
        let at = actor.node.0 as usize % LAST;
        match self.last.get(at) {
            Some(&Some((held, number))) if held == actor => number,
            Some(_) | None => {
                let number = self.number(actor);
                self.last.get_mut(at).into_iter().for_each(|last| *last = Some((actor, number)));
                number
            }
        }
    }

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

/// Appends the packed form of a key and its outline. Returns where the last sibling's slot is, for
/// [`set_slot`].
pub fn encode(key: &[u8], outline: &Outline, actors: &mut Actors, out: &mut Vec<u8>) -> usize {
    let context = outline.context().entries();
    let sole = match (context, outline.siblings()) {
        (&[(actor, seq)], [sibling]) => (sibling.dot == Dot { actor, seq }).then_some(sibling),
        _ => None,
    };
    out.push(sole.map_or(0, |sibling| flags_of(sibling) | SOLE));
    write_number(key.len() as u64, out);
    out.extend_from_slice(key);
    if let Some(sibling) = sole {
        write_dot(sibling.dot, actors, out);
        let slot_at = out.len();
        write_sibling(sibling, out, |_| {});
        return slot_at;
    }
    write_number(context.len() as u64, out);
    for &(actor, seq) in context {
        write_dot(Dot { actor, seq }, actors, out);
    }
    write_number(outline.siblings().len() as u64, out);
    let mut slot_at = out.len();
    for sibling in outline.siblings() {
        let dot = sibling.dot;
        // The slot follows the flags byte.
        slot_at = out.len() + 1;
        match context.iter().position(|&(actor, seq)| dot == Dot { actor, seq }) {
            Some(place) => {
                out.push(flags_of(sibling) | CURRENT);
                write_sibling(sibling, out, |out| write_number(place as u64, out));
            }
            None => {
                out.push(flags_of(sibling));
                write_sibling(sibling, out, |out| write_dot(dot, actors, out));
            }
        }
    }
    slot_at
}

/// Overwrites a sibling's cache slot. `slot_at` must come from [`Entry::slots`] or [`encode`] for this entry.
/// Returns whether it was in bounds.
pub fn set_slot(entry: &mut [u8], slot_at: usize, slot: Option<CacheSlot>) -> bool {
    let place = slot_at.checked_add(SLOT_BYTES).and_then(|end| entry.get_mut(slot_at..end));
    place.map(|place| place.copy_from_slice(&slot_bytes(slot))).is_some()
}

/// A packed entry.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    bytes: &'a [u8],
    key: &'a [u8],
    /// Offset of the first byte after the key.
    rest: usize,
}

impl<'a> Entry<'a> {
    /// An entry at the front of `bytes`.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        let mut reader = Reader { bytes, at: 1 };
        let key = reader.count().and_then(|length| reader.take(length)).unwrap_or_default();
        Self { bytes, key, rest: reader.at }
    }

    /// The key.
    #[must_use]
    pub fn key(&self) -> &'a [u8] {
        self.key
    }

    /// Decodes the context and all siblings.
    #[must_use]
    pub fn outline(&self, actors: &Actors) -> Outline {
        if self.is_sole() {
            return self.sole(actors).map(Outline::of_one).unwrap_or_default();
        }
        let (mut dots, mut context) = (self.dots(), VersionVector::default());
        for (actor, seq) in dots.by_ref() {
            // Invalid bytes may name unknown or unsorted actors.
            let _ = actors.actor(actor).is_some_and(|actor| context.push(Dot { actor, seq }));
        }
        let mut siblings = Few::default();
        for found in self.siblings_behind(dots) {
            found.resolve(actors, &context).into_iter().for_each(|sibling| siblings.push(sibling));
        }
        Outline::from_sorted(context, siblings)
    }

    /// The one sibling that is all there is, as nearly always.
    fn sole(&self, actors: &Actors) -> Option<Sibling<Stored>> {
        let mut dots = self.dots();
        let (actor, seq) = dots.next()?;
        let dot = Dot { actor: actors.actor(actor)?, seq };
        let Found { stamp, expiry, stored, .. } = self.siblings_behind(dots).next()?;
        Some(Sibling { dot, stamp, expiry, content: stored })
    }

    /// Each sibling's cache slot, with its offset in the entry for [`set_slot`].
    pub fn slots(self) -> impl Iterator<Item = (usize, Option<CacheSlot>)> + use<'a> {
        self.siblings().map(|found| (found.slot_at, found.stored.slot))
    }

    fn head(&self) -> Option<u8> {
        self.bytes.first().copied()
    }

    fn is_sole(&self) -> bool {
        self.head().is_some_and(|head| head & SOLE != 0)
    }

    /// The context's actors, by number, and their sequences.
    fn dots(&self) -> Dots<'a> {
        let mut reader = Reader { bytes: self.bytes, at: self.rest };
        let left = if self.is_sole() { 1 } else { reader.count().unwrap_or(0) };
        Dots { reader, left }
    }

    fn siblings(&self) -> Siblings<'a> {
        let mut dots = self.dots();
        dots.by_ref().for_each(drop);
        self.siblings_behind(dots)
    }

    /// The siblings, once the context's dots have been read.
    fn siblings_behind(&self, Dots { mut reader, .. }: Dots<'a>) -> Siblings<'a> {
        match self.head().filter(|_| self.is_sole()) {
            Some(flags) => Siblings { reader, left: 1, sole: Some(flags) },
            None => Siblings { left: reader.count().unwrap_or(0), reader, sole: None },
        }
    }
}

/// The entries of a context.
struct Dots<'a> {
    reader: Reader<'a>,
    left: usize,
}

impl Iterator for Dots<'_> {
    type Item = (u64, u64);

    fn next(&mut self) -> Option<(u64, u64)> {
        self.left = self.left.checked_sub(1)?;
        Some((self.reader.number()?, self.reader.number()?))
    }
}

/// The siblings of an entry, as they are stored.
struct Siblings<'a> {
    reader: Reader<'a>,
    left: usize,
    /// For a `SOLE` entry, the sibling's flags, taken from the head.
    sole: Option<u8>,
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

impl Iterator for Siblings<'_> {
    type Item = Found;

    fn next(&mut self) -> Option<Found> {
        self.left = self.left.checked_sub(1)?;
        let found = self.read();
        if found.is_none() {
            self.left = 0;
        }
        found
    }
}

impl Siblings<'_> {
    fn read(&mut self) -> Option<Found> {
        let reader = &mut self.reader;
        let flags = if let Some(flags) = self.sole { flags } else { reader.byte()? };
        let has = |flag: u8| flags & flag != 0;
        let slot_at = reader.at;
        let slot = reader.fixed::<SLOT_BYTES>()?;
        let stamp = Stamp(reader.fixed::<8>()?);
        let dot = if self.sole.is_some() {
            FoundDot::Current(0)
        } else if has(CURRENT) {
            FoundDot::Current(reader.count()?)
        } else {
            FoundDot::Spelled(reader.number()?, reader.number()?)
        };
        let expiry = if has(EXPIRES) { Some(WallMs(reader.number()?)) } else { None };
        let kind = if has(TOMBSTONE) { Kind::without_value(expiry) } else { Kind::Value(reader.number32()?) };
        let location = if has(LOGGED) {
            Some(Location { position: reader.number()?, bytes: reader.number32()? })
        } else {
            None
        };
        let slot = (slot != NO_SLOT).then_some(CacheSlot(slot));
        let stored = Stored { kind, location, slot, damaged: has(DAMAGED) };
        Some(Found { slot_at, dot, stamp, expiry, stored })
    }
}

impl Found {
    /// Resolves the dot through the actor table or the context.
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
#[derive(Clone, Copy)]
struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let end = self.at.checked_add(length)?;
        let taken = self.bytes.get(self.at..end)?;
        self.at = end;
        Some(taken)
    }

    fn byte(&mut self) -> Option<u8> {
        let byte = self.bytes.get(self.at).copied()?;
        self.at += 1;
        Some(byte)
    }

    /// A number of `N` bytes, at most eight.
    fn fixed<const N: usize>(&mut self) -> Option<u64> {
        let mut wide = [0; 8];
        wide.get_mut(..N)?.copy_from_slice(self.take(N)?);
        Some(u64::from_le_bytes(wide))
    }

    fn number(&mut self) -> Option<u64> {
        let first = self.byte()?;
        // Most are small.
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

    fn number32(&mut self) -> Option<u32> {
        u32::try_from(self.number()?).ok()
    }

    fn count(&mut self) -> Option<usize> {
        usize::try_from(self.number()?).ok()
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

fn write_sibling(sibling: &Sibling<Stored>, out: &mut Vec<u8>, dot: impl FnOnce(&mut Vec<u8>)) {
    let stored = &sibling.content;
    out.extend_from_slice(&slot_bytes(stored.slot));
    out.extend_from_slice(&sibling.stamp.0.to_le_bytes());
    dot(out);
    if let Some(expiry) = sibling.expiry {
        write_number(expiry.0, out);
    }
    match stored.kind {
        Kind::Value(bytes) => write_number(bytes.into(), out),
        Kind::Tombstone | Kind::Emptied => {}
    }
    if let Some(location) = stored.location {
        write_number(location.position, out);
        write_number(location.bytes.into(), out);
    }
}

fn slot_bytes(slot: Option<CacheSlot>) -> [u8; SLOT_BYTES] {
    let [a, b, c, d, e, f, _, _] = slot.map_or(NO_SLOT, |slot| slot.0).to_le_bytes();
    [a, b, c, d, e, f]
}

fn write_dot(dot: Dot, actors: &mut Actors, out: &mut Vec<u8>) {
    write_number(actors.intern(dot.actor).into(), out);
    write_number(dot.seq, out);
}

fn write_number(mut number: u64, out: &mut Vec<u8>) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

#[cfg(test)]
#[allow(clippy::indexing_slicing)]
mod tests {
    use super::*;
    use crate::types::{Incarnation, NodeId};
    use proptest::option;
    use proptest::prelude::*;

    fn actor(node: u32) -> Actor {
        Actor { node: NodeId(node), incarnation: Incarnation(node % 3) }
    }

    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![1_u64..300, any::<u64>()]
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
            let slot_at = encode(&key, &outline, &mut actors, &mut bytes);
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
            encode(b"key", &outline, &mut actors, &mut bytes);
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
            encode(b"key", &outline, &mut actors, &mut whole);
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
        encode(&[7; 16], &outline, &mut Actors::default(), &mut bytes);
        assert!(bytes.len() <= 44, "{}", bytes.len());
    }
}
