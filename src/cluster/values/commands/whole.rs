//! A key with all its pages, outside a node. An export takes its elements from there, without the limits of a step.

use super::dump::dump_entries;
use super::view::{Stored, View};
use crate::kind::Kind;
use crate::pages::{Page, PageCache, PageName, Pages};
use crate::rdb::Part;
use crate::reply::Reply;
use crate::step::StepLimits;
use bytes::Bytes;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Key, WallMs};
use std::collections::BTreeMap;

/// More bytes than any collection in memory has, and few enough that the limits of a step can be derived from them.
const BYTES_MAX: usize = usize::MAX >> 8;

/// One state of a key.
#[derive(Debug)]
pub struct Whole {
    pub key: Key,
    pub stored: Stored,
    /// The pages of its collection, by their numbers.
    pub pages: BTreeMap<u64, Bytes>,
    /// What has expired by this time is left out.
    pub at: WallMs,
}

impl Whole {
    /// The key's own expiry, as PEXPIRETIME tells it. The stored one may be that of a hash's last field instead.
    #[must_use]
    pub fn expiry(&self) -> Option<WallMs> {
        self.view().item(&self.key)?.expiry_ms.map(WallMs)
    }

    /// Gives a collection's parts to `take`, in the order of DUMP. A string has none, and neither has what has expired.
    ///
    /// # Errors
    /// The value is damaged.
    pub fn parts(&self, take: &mut dyn FnMut(Part)) -> Result<(), Reply> {
        let (key, page_cache) = (&self.key[..], PageCache::new(self));
        let mut view = self.view().with_page_cache(Some(&page_cache));
        match view.kind_of(key) {
            None | Some(Kind::String | Kind::PagedString) => Ok(()),
            Some(Kind::Stream) => view.dump_stream(key, take),
            Some(kind @ (Kind::List | Kind::Set | Kind::SortedSet | Kind::Hash)) => {
                let length = view.len(key, kind)?;
                view.read_in_parts((key, kind), 0..length, |view, _, entries| {
                    dump_entries(view, (key, kind), &entries, take).map(|()| 0)
                })
            }
        }
    }

    fn view<'a>(&self) -> View<'a> {
        let mut view = View::new(self.at.0, 0, BYTES_MAX);
        view.load(self.key.clone(), Some(self.stored.clone()));
        view
    }
}

impl Pages for Whole {
    fn get(&self, key: &[u8]) -> Page {
        let page = PageName::number_of(key).and_then(|number| self.pages.get(&number));
        page.cloned().map_or(Page::Missing, Page::Here)
    }

    fn new_id(&self) -> u64 {
        0
    }

    fn page_bytes(&self) -> usize {
        crate::limits::PAGE_BYTES
    }

    fn limits(&self) -> StepLimits {
        StepLimits::long(Level::NEWEST, BYTES_MAX).unwrap_or_default()
    }
}
