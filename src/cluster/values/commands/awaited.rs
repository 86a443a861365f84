//! How many blocked pops a stored value could serve.

use super::view::{Stored, View};
use crate::kind::Kind;
use crate::pages::PageCache;
use bytes::Bytes;
use gtstore_protocol::wire::peer::Awaited;

/// The number of elements in a key's value; `None` if the value is not of the awaited kind, or is damaged.
#[must_use]
pub fn count_awaited(key: &Bytes, stored: Stored, awaited: &Awaited) -> Option<usize> {
    let kind = match awaited {
        Awaited::Element => Kind::List,
        Awaited::Member => Kind::SortedSet,
        Awaited::Change | Awaited::Entries { .. } => return None,
    };
    // The key's own value records the collection's length, so no page is read.
    let page_cache = PageCache::blank();
    let mut view = View::new(0, 0, usize::MAX).with_page_cache(Some(&page_cache));
    view.load(key.clone(), Some(stored));
    view.len(key, kind).ok()
}
