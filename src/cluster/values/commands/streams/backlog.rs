//! How many entries wait for a consumer group, so that a leader wakes no more consumers than can get one.

use crate::commands::view::{Stored, View};
use crate::pages::{PageCache, Pages};
use crate::reply::Reply;
use bytes::Bytes;

/// What a key has for the consumers of one group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Backlog {
    /// The number of entries that the group has not been given.
    Entries(usize),
    /// The key is no stream, or the stream lacks the group. So each consumer gets an error.
    NoGroup,
    /// The answer needs a page that is not in memory, or the stream is damaged.
    Unknown,
}

impl Backlog {
    /// The backlog of a group in a key's value. It reads a few pages at most.
    #[must_use]
    pub fn of(key: &Bytes, stored: Option<Stored>, group: &Bytes, pages: &dyn Pages) -> Self {
        let page_cache = PageCache::new(pages);
        let mut view = View::new(0, 0, usize::MAX).with_page_cache(Some(&page_cache));
        view.load(key.clone(), stored);
        let count = view.read_stream(key, |stream| {
            let Some(group) = stream.group(group)? else { return Ok(None) };
            Ok(Some(stream.len().saturating_sub(stream.count_through(group.last)?)))
        });
        match count {
            Ok(count) => count.flatten().map_or(Self::NoGroup, Self::Entries),
            Err(error) if error == Reply::WRONG_TYPE => Self::NoGroup,
            Err(_) => Self::Unknown,
        }
    }
}
