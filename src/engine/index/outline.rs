//! What the index knows of an object: everything but the values, and where those are.

use crate::types::{Dot, WallMs};
use crate::version::{Content, Object, Sibling};

/// An object whose siblings carry, instead of values, where they are stored.
pub type Outline = Object<Stored>;

/// What the index knows of a sibling's content.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stored {
    /// Value or tombstone.
    pub kind: Kind,
    /// The log record that carries it; `None` in a keyspace that lives in memory alone, and when it is lost
    /// for good.
    pub location: Option<Location>,
    /// Where its value is in memory, if it is.
    pub slot: Option<CacheSlot>,
    /// The value on disk turned out to be unreadable, or was emptied too early: it is not served, and a copy
    /// from a peer takes its place.
    pub damaged: bool,
}

/// What a sibling is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// A value of so many bytes.
    Value(u32),
    /// The key was deleted.
    Tombstone,
    /// A value that was emptied when its time was over. As bytes it is a tombstone with an expiry, which no
    /// deletion has.
    Emptied,
}

impl Kind {
    /// What a sibling is.
    #[must_use]
    pub fn of(sibling: &Sibling) -> Self {
        match &sibling.content {
            Content::Value(value) => Kind::Value(u32::try_from(value.len()).unwrap_or(u32::MAX)),
            Content::Tombstone => Kind::without_value(sibling.expiry),
        }
    }

    /// What a sibling is that has no value.
    #[must_use]
    pub fn without_value(expiry: Option<WallMs>) -> Self {
        if expiry.is_some() { Kind::Emptied } else { Kind::Tombstone }
    }

    /// Bytes of the value; none for a tombstone.
    #[must_use]
    pub fn value_bytes(self) -> usize {
        match self {
            Kind::Value(bytes) => bytes as usize,
            Kind::Tombstone | Kind::Emptied => 0,
        }
    }
}

impl Sibling<Stored> {
    /// Whether it says no more, at wall time `now`, than that there is nothing.
    #[must_use]
    pub fn is_over(&self, now: WallMs) -> bool {
        self.content.kind == Kind::Tombstone || self.has_expired(now)
    }

    /// Whether there is a value at wall time `now` that this node cannot give.
    #[must_use]
    pub fn is_lost(&self, now: WallMs) -> bool {
        match self.content.kind {
            Kind::Value(_) => self.content.damaged,
            Kind::Tombstone => false,
            Kind::Emptied => !self.has_expired(now),
        }
    }
}

/// A record of the log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Location {
    /// Log position of its first byte.
    pub position: u64,
    /// Its whole length, header included.
    pub bytes: u32,
}

impl Location {
    /// Log position after the record.
    #[must_use]
    pub fn end(self) -> u64 {
        self.position.saturating_add(u64::from(self.bytes))
    }
}

/// A value's place in the cache: chunk in the high 24 bits of 48, byte offset in the low 24.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CacheSlot(pub u64);

pub(crate) const MS_PER_HOUR: u64 = 3_600_000;

pub(crate) fn with_content(sibling: &Sibling<Stored>, content: Content) -> Sibling {
    Sibling { dot: sibling.dot, stamp: sibling.stamp, expiry: sibling.expiry, content }
}

/// The hour in which a value ceases to be visible, if it ever does.
pub(crate) fn last_hour(expiry: Option<WallMs>, kind: Kind) -> Option<u64> {
    match kind {
        Kind::Value(_) => expiry.map(|at| at.0 / MS_PER_HOUR),
        Kind::Tombstone | Kind::Emptied => None,
    }
}

/// The records an object lies in, each with the hour in which its last value ceases to be
/// visible, if all of them do.
pub(crate) fn records_of(outline: &Outline) -> impl Iterator<Item = (Location, Option<u64>)> {
    let siblings = outline.siblings();
    siblings.iter().enumerate().filter_map(move |(at, sibling)| {
        let location = sibling.content.location?;
        let here = |other: &&Sibling<Stored>| other.content.location == Some(location);
        // Told once, by the first sibling that lies there.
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
