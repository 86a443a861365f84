//! The outline of an object: its versions, with the locations of its values instead of the values.

use gtstore_protocol::types::{Dot, WallMs};
use gtstore_protocol::version::{Object, Sibling, SiblingRef};

/// An object whose siblings carry, instead of values, where they are stored.
pub type Outline = Object<Stored>;

/// The kind and location of a sibling's content.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stored {
    /// Value or tombstone.
    pub kind: Kind,
    /// The log record that holds the content; `None` in a memory-only keyspace, or if the record is lost.
    pub location: Option<Location>,
    /// The value's cache slot, if it is cached.
    pub slot: Option<CacheSlot>,
    /// The value is unreadable, or was dropped as expired too early. It is not served, and a peer's copy will replace
    /// it.
    pub damaged: bool,
}

/// The kind of a sibling's content.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A value, with its length in bytes.
    Value(u32),
    /// The key was deleted.
    Tombstone,
    /// An expired value whose bytes were dropped. Encoded as a tombstone with an expiry, which a delete never has.
    Emptied,
}

impl Stored {
    /// Describes a sibling that arrives at wall time `now`, before it has a log location or a cache slot.
    #[inline]
    pub(crate) fn arriving(sibling: &SiblingRef<'_>, now: WallMs) -> Self {
        let kind = Kind::of(sibling);
        Self { kind, location: None, slot: None, damaged: kind == Kind::Emptied && !sibling.has_expired(now) }
    }

    /// Whether this is a value that is in memory and in no log record.
    pub(crate) fn is_pinned(self) -> bool {
        self.slot.is_some() && self.location.is_none()
    }
}

impl Kind {
    /// The kind of a sibling's content.
    #[must_use]
    pub fn of(sibling: &SiblingRef<'_>) -> Self {
        match sibling.content {
            Some(value) => Kind::Value(u32::try_from(value.len()).unwrap_or(u32::MAX)),
            None => Kind::without_value(sibling.expiry),
        }
    }

    /// The kind of a sibling that has no value.
    #[must_use]
    pub fn without_value(expiry: Option<WallMs>) -> Self {
        if expiry.is_some() { Kind::Emptied } else { Kind::Tombstone }
    }

    /// The length of the value in bytes; 0 for a tombstone, or for an expired value whose bytes were dropped.
    #[must_use]
    pub fn value_bytes(self) -> usize {
        match self {
            Kind::Value(bytes) => bytes as usize,
            Kind::Tombstone | Kind::Emptied => 0,
        }
    }
}

/// What the index knows of a sibling without its value.
pub trait StoredSibling {
    /// Whether the sibling is a tombstone or has expired at wall time `now`.
    fn is_over(&self, now: WallMs) -> bool;

    /// Whether the sibling should have a value at wall time `now`, but this node cannot serve that value.
    fn is_lost(&self, now: WallMs) -> bool;
}

impl StoredSibling for Sibling<Stored> {
    #[inline]
    fn is_over(&self, now: WallMs) -> bool {
        self.content.kind == Kind::Tombstone || self.has_expired(now)
    }

    #[inline]
    fn is_lost(&self, now: WallMs) -> bool {
        match self.content.kind {
            Kind::Value(_) => self.content.damaged,
            Kind::Tombstone => false,
            Kind::Emptied => !self.has_expired(now),
        }
    }
}

/// The position and length of a log record.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Location {
    /// The log position of the record's first byte.
    pub position: u64,
    /// The record's length in bytes, including its header.
    pub bytes: u32,
}

impl Location {
    /// Log position after the record.
    #[must_use]
    pub fn end(self) -> u64 {
        self.position.saturating_add(u64::from(self.bytes))
    }
}

/// A value's address in the cache, in 48 bits: chunk in the high 24, byte offset in the low 24.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CacheSlot(pub u64);

pub(crate) const MS_PER_HOUR: u64 = 3_600_000;

/// The hour in which a value expires, if it has an expiry.
pub(crate) fn last_hour(expiry: Option<WallMs>, kind: Kind) -> Option<u64> {
    match kind {
        Kind::Value(_) => expiry.filter(|&at| at != WallMs::DELETED).map(|at| at.0 / MS_PER_HOUR),
        Kind::Tombstone | Kind::Emptied => None,
    }
}

/// The records that hold an object's siblings. Each comes with the hour in which its last value expires, if all its
/// values have an expiry.
pub(crate) fn records_of(outline: &Outline) -> impl Iterator<Item = (Location, Option<u64>)> {
    let siblings = outline.siblings();
    siblings.iter().enumerate().filter_map(move |(at, sibling)| {
        let location = sibling.content.location?;
        let here = |other: &&Sibling<Stored>| other.content.location == Some(location);
        // Report each record once, at its first sibling.
        if siblings.iter().take(at).any(|earlier| here(&earlier)) {
            return None;
        }
        let mut hours =
            siblings.iter().filter(here).map(|sibling| last_hour(sibling.expiry, sibling.content.kind));
        Some((location, hours.try_fold(0, |latest, hour| Some(latest.max(hour?)))))
    })
}

pub(crate) fn find(outline: &Outline, dot: Dot) -> Option<&Sibling<Stored>> {
    let siblings = outline.siblings();
    siblings.binary_search_by_key(&dot, |sibling| sibling.dot).ok().and_then(|at| siblings.get(at))
}
