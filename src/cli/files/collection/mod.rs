//! Redis' collections on their way between a file and the cluster. They travel in slices of bounded size. `snapshot`
//! reads them from the cluster, and `commands` writes them there, with `stream` for streams. `parts` converts them to
//! and from Redis' own format.

pub(super) mod commands;
mod parts;
pub(super) mod snapshot;
pub(super) mod stream;

use gtstore_protocol::text::counted;
use gtstore_protocol::types::WallMs;
use gtstore_values::commands::Kind as StoredKind;
use gtstore_values::reply::double_text;
use std::fmt::{self, Display};

/// Bytes that are counted for each element on top of its data, so that short elements also fill an import's queues.
const ELEMENT_OVERHEAD_BYTES: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Element {
    /// A field, an element of a list, or a member.
    pub(super) name: Vec<u8>,
    /// A field's value, or a score as Redis prints it. Lists and sets have none. For a stream, this holds the element's
    /// remaining words.
    pub(super) value: Option<Vec<u8>>,
    /// When the element expires. Only a hash's field can have an expiry.
    pub(super) expiry: Option<WallMs>,
}

/// Consecutive elements of a collection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Slice {
    pub(super) kind: Kind,
    /// How many elements the earlier slices have.
    pub(super) offset: u64,
    pub(super) elements: Vec<Element>,
    /// Whether another slice follows.
    pub(super) has_more: bool,
}

impl Kind {
    pub(super) const ALL: [Self; 5] = [Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet, Kind::Stream];

    /// The kind's name, as TYPE returns it and as files spell it.
    pub(super) fn name(self) -> &'static str {
        self.stored().name()
    }

    /// The kind of collection that a key of this kind holds; `None` for a string.
    pub(super) fn of(stored: StoredKind) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.stored() == stored)
    }

    pub(super) fn stored(self) -> StoredKind {
        match self {
            Kind::Hash => StoredKind::Hash,
            Kind::List => StoredKind::List,
            Kind::Set => StoredKind::Set,
            Kind::SortedSet => StoredKind::SortedSet,
            Kind::Stream => StoredKind::Stream,
        }
    }

    pub(super) fn named(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name().as_bytes() == name)
    }

    /// Whether elements of this kind have a value as well as a name.
    pub(super) fn has_pairs(self) -> bool {
        matches!(self, Kind::Hash | Kind::SortedSet)
    }
}

impl Display for Kind {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(if *self == Kind::SortedSet { "sorted set" } else { self.name() })
    }
}

impl Element {
    pub(super) fn bytes(&self) -> usize {
        self.name.len() + self.value.as_ref().map_or(0, Vec::len)
    }

    pub(super) fn weight(&self) -> usize {
        self.bytes() + ELEMENT_OVERHEAD_BYTES
    }
}

/// A score as Redis prints it. `None` if it is not a number.
pub(super) fn score(number: f64) -> Option<Vec<u8>> {
    (!number.is_nan()).then(|| double_text(number).into_bytes())
}

/// Like [`score`], from decimal digits or `inf`.
pub(super) fn parse_score(text: &[u8]) -> Option<Vec<u8>> {
    score(str::from_utf8(text).ok()?.parse().ok()?)
}

impl Slice {
    /// The offset of the next slice.
    pub(super) fn end(&self) -> u64 {
        self.offset.saturating_add(self.elements.len() as u64)
    }

    /// The approximate size of the slice in memory, in bytes.
    pub(super) fn weight(&self) -> usize {
        self.elements.iter().map(Element::weight).sum()
    }

    /// Describes the collection's kind and size, as far as they are known from the slices up to this one.
    pub(super) fn describe(&self) -> String {
        let more = if self.has_more { "more than " } else { "" };
        format!("a {} of {more}{}", self.kind, counted(self.end(), "element"))
    }
}
