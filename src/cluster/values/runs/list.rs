//! The batch that asks a leader for a page of its keys, and the reply (`docs/design/redis.md`, "Listing keys"). It has
//! a single command, whose one word is a [`PageWanted`]. It needs level 12.

use super::count::question;
use super::{Batch, Verb};
use bytes::Bytes;
use gtstore_protocol::limits::{KEY_BYTES_MAX, SCAN_LOOKED_MAX};
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::Action;
use gtstore_protocol::wire::codec::Reader;
use gtstore_protocol::wire::field::{Field, List, Max, encode};
use gtstore_protocol::wire::layout::structs;
use gtstore_protocol::wire::peer::{KeyFilter, Position};

/// The request for one page.
#[derive(Debug)]
pub struct PageWanted {
    pub from: Position,
    /// The page ends once it has this many keys.
    pub count: u16,
    pub filter: KeyFilter,
}

/// A leader's reply. If `next` is where the page was to begin, the leader cannot list that sector.
#[derive(Debug, Default)]
pub struct LeaderPage {
    /// The keys that exist.
    pub sure: Vec<Key>,
    /// The keys of which only a read can tell whether they exist. They need not pass the filter.
    pub unsure: Vec<Key>,
    /// Where the next page begins; `None` on the last page.
    pub next: Option<Position>,
}

structs! {
    PageWanted { from, count, filter }
    LeaderPage {
        sure: List<SCAN_LOOKED_MAX, Max<KEY_BYTES_MAX>>,
        unsure: List<SCAN_LOOKED_MAX, Max<KEY_BYTES_MAX>>,
        next,
    }
}

impl PageWanted {
    /// The batch that asks for this page.
    #[must_use]
    pub fn request(&self) -> Action {
        question(Verb::List, &encode(self))
    }

    pub(super) fn decode(word: Bytes) -> Option<Self> {
        Self::read(&mut Reader::new(word), "page").ok()
    }
}

impl LeaderPage {
    #[must_use]
    pub fn decode(reply: Bytes) -> Option<Self> {
        Self::read(&mut Reader::new(reply), "page").ok()
    }

    #[must_use]
    pub fn encoded(&self) -> Bytes {
        encode(self)
    }
}

impl Batch {
    /// The page of keys that the batch asks for, if any.
    #[inline]
    #[must_use]
    pub fn page_wanted(&self) -> Option<&PageWanted> {
        self.page_wanted.as_deref()
    }
}
