//! What each Redis command on keys means: a function from its words and a [`View`] to a reply.
//!
//! A handler is called only with the number of words that its row of the table allows, so it indexes up to that
//! number. It checks all that can fail before it changes the view, and in Redis' order, which decides the error.

pub(super) mod algebra;
mod awaited;
pub(super) mod bitfield;
pub(super) mod bits;
mod collection;
pub(super) mod database;
pub(super) mod dump;
pub(super) mod entries;
pub(super) mod expiry;
pub(super) mod field_expiry;
mod fields;
pub mod glob;
pub(super) mod hashes;
pub(super) mod hyperloglog;
pub(super) mod keys;
mod listed;
pub(super) mod lists;
mod numbers;
mod picks;
pub(super) mod ranges;
mod reach;
pub mod scan;
pub(super) mod sets;
pub(super) mod sort;
pub(super) mod sorted;
pub(super) mod streams;
mod string_parts;
pub(super) mod strings;
mod view;
mod whole;
mod words;
mod work;

pub use super::kind::Kind;
pub use awaited::count_awaited;
pub use database::{KeyIndex, UNREPAIRED, filter_of};
pub use keys::wait;
pub use listed::{Lack, Lister, Listings};
pub(super) use numbers::add_integers;
pub use numbers::integer;
pub use reach::Surroundings;
pub use streams::backlog::Backlog;
pub(crate) use string_parts::Conversion;
pub use view::{KEYSPACE_FULL, Stored, View};
pub use whole::Whole;
pub use words::reply_too_large;
pub(super) use words::timeout_ms;
pub(super) use work::{
    ELEMENT_TOO_LARGE, TOO_MANY_PAGES, TOO_MUCH_WORK, TOO_MUCH_WRITTEN, Work, is_over_budget,
};

/// Carries out one command. Its words begin with its name, and `Err` is its error reply.
pub type Handler = fn(&mut View<'_>, &[bytes::Bytes]) -> words::Outcome;
