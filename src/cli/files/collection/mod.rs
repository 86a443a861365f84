//! Redis' collections on their way between a file and the cluster. They travel in slices of bounded size, so that none
//! is ever held whole. `commands` reads and writes them, with `stream` for streams, and `copy` joins the two.

pub(super) mod commands;
pub(crate) mod copy;
pub(super) mod stream;

use gtstore_cluster::values::commands::Kind as StoredKind;
use gtstore_cluster::values::reply::double_text;
use gtstore_protocol::text::counted;
use gtstore_protocol::types::WallMs;
use std::fmt::{self, Display};

/// What an element weighs beside its bytes, so that short ones fill the queues of an import too.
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
    /// A field's value, or a score as Redis prints it. Lists and sets have none. A stream has further words.
    pub(super) value: Option<Vec<u8>>,
    /// Only a field can have one.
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

    /// What TYPE answers, and what files call it.
    pub(super) fn name(self) -> &'static str {
        StoredKind::name(match self {
            Kind::Hash => StoredKind::Hash,
            Kind::List => StoredKind::List,
            Kind::Set => StoredKind::Set,
            Kind::SortedSet => StoredKind::SortedSet,
            Kind::Stream => StoredKind::Stream,
        })
    }

    pub(super) fn named(name: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name().as_bytes() == name)
    }

    /// Whether its elements have a value beside their name.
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

    /// About the bytes that it takes in memory.
    pub(super) fn weight(&self) -> usize {
        self.elements.iter().map(Element::weight).sum()
    }

    /// What the slices up to this one tell of their collection.
    pub(super) fn describe(&self) -> String {
        let more = if self.has_more { "more than " } else { "" };
        format!("a {} of {more}{}", self.kind, counted(self.end(), "element"))
    }
}
