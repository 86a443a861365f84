//! The keys that commands work on, in memory: loaded as they are stored, and given back once they have changed.
//!
//! A collection is decoded by the first command that needs it, and encoded once by [`View::take_changes`].

use super::entries::Entries;
use crate::redis::reply::Reply;
use bytes::Bytes;
use smallvec::SmallVec;

/// What a key holds. The numbers are stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Kind {
    /// Plain bytes, as every other protocol reads and writes them.
    #[default]
    String = 0,
    /// Fields with values.
    Hash = 1,
    /// Elements in order.
    List = 2,
    /// Distinct members.
    Set = 3,
    /// Distinct members with scores.
    SortedSet = 4,
}

impl Kind {
    /// The kind with this stored number.
    #[must_use]
    pub fn of(number: u8) -> Option<Self> {
        [Self::String, Self::Hash, Self::List, Self::Set, Self::SortedSet].get(usize::from(number)).copied()
    }

    /// What TYPE answers.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Hash => "hash",
            Self::List => "list",
            Self::Set => "set",
            Self::SortedSet => "zset",
        }
    }
}

/// A key's value as it is stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stored {
    /// How `bytes` are read.
    pub kind: Kind,
    /// A string, or an encoded collection.
    pub bytes: Bytes,
    /// The key is missing from this time on, in milliseconds since 1970. At most `i64::MAX`.
    pub expiry_ms: Option<u64>,
}

/// Some keys of one database at one time. A key that was not loaded is missing.
#[derive(Debug)]
pub struct View {
    now_ms: u64,
    random: u64,
    value_bytes_max: usize,
    writes: u64,
    /// Ordered by key.
    slots: SmallVec<[Slot; 1]>,
}

#[derive(Debug)]
struct Slot {
    key: Bytes,
    item: Option<Item>,
    is_changed: bool,
}

/// A key that exists.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) kind: Kind,
    pub(super) expiry_ms: Option<u64>,
    content: Content,
}

#[derive(Clone, Debug)]
enum Content {
    Encoded(Bytes),
    Decoded(Entries),
}

impl Item {
    pub(super) fn string(bytes: Bytes, expiry_ms: Option<u64>) -> Self {
        Self { kind: Kind::String, expiry_ms, content: Content::Encoded(bytes) }
    }

    /// The length of the stored value.
    pub(super) fn bytes(&self) -> usize {
        match &self.content {
            Content::Encoded(bytes) => bytes.len(),
            Content::Decoded(entries) => entries.bytes(),
        }
    }

    fn stored(&self) -> Stored {
        let bytes = match &self.content {
            Content::Encoded(bytes) => bytes.clone(),
            Content::Decoded(entries) => entries.encode(),
        };
        Stored { kind: self.kind, bytes, expiry_ms: self.expiry_ms }
    }
}

impl View {
    /// An empty view at `now_ms` since 1970. `seed` decides what SPOP and the like choose.
    #[must_use]
    pub fn new(now_ms: u64, seed: u64, value_bytes_max: usize) -> Self {
        Self { now_ms, random: seed, value_bytes_max, writes: 0, slots: SmallVec::new() }
    }

    /// Says what a key holds. A value that has expired counts as missing.
    pub fn load(&mut self, key: Bytes, stored: Option<Stored>) {
        let live = stored.filter(|stored| !self.is_past(stored.expiry_ms));
        let item = live.map(|Stored { kind, bytes, expiry_ms }| Item {
            kind,
            expiry_ms,
            content: Content::Encoded(bytes),
        });
        *self.slot(&key) = Slot { key: key.clone(), item, is_changed: false };
    }

    /// The keys that commands have written since the last call, in order, each with its value or none if deleted.
    pub fn take_changes(&mut self) -> impl Iterator<Item = (Bytes, Option<Stored>)> {
        self.slots.iter_mut().filter_map(|slot| {
            let is_changed = std::mem::take(&mut slot.is_changed);
            is_changed.then(|| (slot.key.clone(), slot.item.as_ref().map(Item::stored)))
        })
    }

    /// A number that grows with every command that writes a key.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.writes
    }
}
