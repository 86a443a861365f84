//! The requests that a mirror, which keeps a standby copy of a keyspace, sends to a key's leader in the source and in
//! the target cluster (`docs/design/mirror.md`).
//!
//! | file | owns |
//! |---|---|
//! | this one | the orders and replies, which travel in [`Action::Mirror`], and what they need of the leader |
//! | `read` | reading a key with its pages, or with those that have changed |
//! | `write` | replacing a key, patching its pages, and filling a draft |
//!
//! Any client with the rights to the key can send an order, so no bytes may cause a panic.

mod read;
mod write;

pub(crate) use read::read;
pub(crate) use write::{fill_draft, keep_in_draft, prepare_store};

use super::commands::Stored;
use bytes::Bytes;
use gtstore_protocol::limits::LARGE_COMMAND_BYTES_MAX;
use gtstore_protocol::types::{KeyspaceId, Term, WallMs};
use gtstore_protocol::wire::client::Action;
use gtstore_protocol::wire::field::{List, Max, Optional, decode, encode};
use gtstore_protocol::wire::layout::{enums, structs};
use twox_hash::XxHash3_64;

/// Most pages that one read returns, and that one order names by their numbers.
pub const NAMED_PAGES_MAX: usize = 512;
/// Most pages that one request of a mirror writes. More could not be written atomically.
pub const WRITTEN_PAGES_MAX: usize = 1 << 14;

/// What a mirror asks of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Order {
    /// Returns the cluster's time.
    Time,
    /// Returns a hash of the key's state, equal to the digest that a watch reports.
    Look,
    /// Reads the key with about `bytes` of its pages.
    Read {
        /// Where the last read of this collection has ended.
        since: Option<Cursor>,
        /// The numbers of pages to return before the changed ones, if the cursor is valid.
        wanted: Vec<u64>,
        bytes: u32,
    },
    /// Gives the key a value, or none, and changes these pages in the same step.
    Store { base: Base, stored: Option<Stored>, pages: Vec<NumberedPage> },
    /// Begins a draft: pages that no reader sees until a [`Store`](Self::Store) names them. This ends any earlier draft
    /// of the key.
    Begin,
    /// Copies pages of the key's present collection into the staged pages (the draft), if they have these digests. The
    /// mirror then need not send them.
    Keep { draft: u64, pages: Vec<PageDigest> },
    /// Writes or deletes pages among the staged pages (the draft) with this id.
    Fill { draft: u64, pages: Vec<NumberedPage> },
}

/// The existing pages on which a stored value builds, beside the pages that come with it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Base {
    Nothing,
    /// The key's present pages. The key must have this version.
    Version(u64),
    /// The pages that were staged in the draft with this id.
    Draft(u64),
}

/// The reply to an [`Order`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// A lower bound on the cluster's time.
    Time(WallMs),
    Digest(u64),
    Read(Reading),
    Stored(Receipt),
    Begun {
        draft: u64,
        /// The key already holds a collection in pages, so the mirror may be able to reuse some instead of sending
        /// them.
        has_pages: bool,
    },
    /// The request's pages are now staged, except for those with these numbers.
    Lacks(Vec<u64>),
    /// Nothing was changed, because the write's deadline has passed.
    Late,
    /// Nothing was changed, because the key has another version or its staged pages were discarded.
    Outdated,
}

/// A key at one instant, with some of its pages as they were then.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reading {
    pub stored: Option<Stored>,
    pub pages: Vec<NumberedPage>,
    /// Where the next read continues. `None` if the value has so few pages that this read has them all.
    pub cursor: Option<Cursor>,
    /// Whether the read has continued from the given cursor. Otherwise it has started over at the root of the
    /// collection.
    pub goes_on: bool,
    /// No page has changed after `cursor`.
    pub is_current: bool,
}

/// The state of a key after an [`Order::Store`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Receipt {
    pub version: u64,
    /// The key's digest, as a watch of digests reports it.
    pub digest: u64,
    /// The key's value or expiry differs from before. Changes to pages do not count.
    pub is_changed: bool,
}

/// A point in the changes that one leader makes to the pages of one collection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Cursor {
    /// The collection's id.
    pub id: u64,
    pub term: Term,
    /// The changes up to this number have been read.
    pub change: u64,
}

/// A page, by its number within its collection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NumberedPage {
    pub number: u64,
    /// `None` if the page does not exist.
    pub bytes: Option<Bytes>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PageDigest {
    pub number: u64,
    pub digest: u64,
}

/// The latest change of a page.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PageChange {
    pub change: u64,
    pub number: u64,
}

/// What the leader of a key keeps in memory for mirrors. All of it is lost when the leader's term ends.
pub trait Memory {
    /// Notes the changes of a collection's pages from now on. Returns the present point.
    fn follow(&self, key: &[u8], id: u64) -> Option<Cursor>;

    /// The first `count` pages that have changed after a cursor, in order. `None` if the leader no longer knows them.
    fn changes(&self, key: &[u8], since: Cursor, count: usize) -> Option<Vec<PageChange>>;

    /// Begins a draft for a key: a set of staged pages that readers do not see yet. Returns the collection id of those
    /// pages.
    fn begin_draft(&self, key: &[u8]) -> Option<u64>;

    /// Whether the key still has this set of staged pages (draft). The call also marks the draft as recently used.
    fn use_draft(&self, key: &[u8], draft: u64) -> bool;
}

type Numbers = List<NAMED_PAGES_MAX>;
type WrittenPages = List<WRITTEN_PAGES_MAX>;

structs! {
    Reading { stored, pages: List<NAMED_PAGES_MAX>, cursor, goes_on, is_current }
    Receipt { version, digest, is_changed }
    Cursor { id, term, change }
    NumberedPage { number, bytes: Optional<Max<LARGE_COMMAND_BYTES_MAX>> }
    PageDigest { number, digest }
}

enums! {
    Order, "mirror's order" {
        1 => Time,
        2 => Look,
        3 => Read { since, wanted: Numbers, bytes },
        4 => Store { base, stored, pages: WrittenPages },
        5 => Begin,
        6 => Keep { draft, pages: List<NAMED_PAGES_MAX> },
        7 => Fill { draft, pages: WrittenPages },
    }
    Base, "base" { 0 => Nothing, 1 => Version(version), 2 => Draft(draft) }
    Reply, "reply to a mirror" {
        1 => Time(time),
        2 => Digest(digest),
        3 => Read(reading),
        4 => Stored(receipt),
        5 => Begun { draft, has_pages },
        6 => Lacks(numbers: Numbers),
        7 => Late,
        8 => Outdated,
    }
}

impl Order {
    /// The action that carries this order to a keyspace. An order that writes needs `until`, the time up to which it
    /// may run.
    #[must_use]
    pub fn action(&self, keyspace: KeyspaceId, until: Option<WallMs>) -> Action {
        let grows =
            matches!(self, Self::Store { stored: Some(_), .. } | Self::Keep { .. } | Self::Fill { .. });
        Action::Mirror { keyspace, until, grows, order: encode(self) }
    }

    #[must_use]
    pub fn decode(bytes: Bytes) -> Option<Self> {
        decode(bytes).ok()
    }
}

impl Reply {
    #[must_use]
    pub fn decode(bytes: Bytes) -> Option<Self> {
        decode(bytes).ok()
    }
}

impl PageDigest {
    #[must_use]
    pub fn of(number: u64, page: &[u8]) -> Self {
        Self { number, digest: XxHash3_64::oneshot(page) }
    }
}
