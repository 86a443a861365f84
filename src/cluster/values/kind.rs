//! The kinds of value that a key can hold, with their stored numbers and their names.

use crate::pages::string_length;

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
    /// Entries in the order of their ids, with consumer groups. Unlike the other collections, a stream may be empty.
    Stream = 5,
    /// The head of a string that is stored in pages. Clients see a [`String`](Self::String), and so do commands.
    PagedString = 6,
}

impl Kind {
    /// The kind with this stored number.
    #[must_use]
    pub fn of(number: u8) -> Option<Self> {
        [Self::String, Self::Hash, Self::List, Self::Set, Self::SortedSet, Self::Stream, Self::PagedString]
            .get(usize::from(number))
            .copied()
    }

    /// The kind as clients know it.
    #[must_use]
    pub fn shown(self) -> Self {
        if self == Self::PagedString { Self::String } else { self }
    }

    /// The length of a stored value of this kind, and for the head of a string that of the string.
    #[must_use]
    pub fn length_of(self, value: &[u8]) -> usize {
        (self == Self::PagedString).then(|| string_length(value)).flatten().unwrap_or(value.len())
    }

    /// What TYPE answers.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::String | Self::PagedString => "string",
            Self::Hash => "hash",
            Self::List => "list",
            Self::Set => "set",
            Self::SortedSet => "zset",
            Self::Stream => "stream",
        }
    }
}
