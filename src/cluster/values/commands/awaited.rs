//! How many blocked pops a stored value could serve.

use super::view::{Stored, View};
use crate::values::kind::Kind;
use crate::values::pages::{Book, Page, Pages};
use bytes::Bytes;
use gtstore_protocol::wire::peer::Awaited;

/// A collection's head has its length, so no page is read.
struct NoPages;

impl Pages for NoPages {
    fn get(&self, _: &[u8]) -> Page {
        Page::Missing
    }

    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        0
    }
}

/// The length of a key's value; none if it is not of the awaited kind, or is damaged.
#[must_use]
pub fn count_awaited(key: &Bytes, stored: Stored, awaited: Awaited) -> Option<usize> {
    let kind = match awaited {
        Awaited::Element => Kind::List,
        Awaited::Member => Kind::SortedSet,
        Awaited::Change => return None,
    };
    let book = Book::new(&NoPages);
    let mut view = View::new(0, 0, usize::MAX).with_book(Some(&book));
    view.load(key.clone(), Some(stored));
    view.len(key, kind).ok()
}
