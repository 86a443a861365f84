//! How many blocked pops a stored value could serve.

use super::view::{Stored, View};
use crate::values::kind::Kind;
use crate::values::pages::Book;
use bytes::Bytes;
use gtstore_protocol::wire::peer::Awaited;

/// The length of a key's value; none if it is not of the awaited kind, or is damaged.
#[must_use]
pub fn count_awaited(key: &Bytes, stored: Stored, awaited: Awaited) -> Option<usize> {
    let kind = match awaited {
        Awaited::Element => Kind::List,
        Awaited::Member => Kind::SortedSet,
        Awaited::Change => return None,
    };
    // A collection's head has its length, so no page is read.
    let book = Book::blank();
    let mut view = View::new(0, 0, usize::MAX).with_book(Some(&book));
    view.load(key.clone(), Some(stored));
    view.len(key, kind).ok()
}
