//! How the pages of a collection are linked. Mirrors, RENAME and COPY use this to copy pages without knowing what they
//! hold.

use super::head::{Paged, collection_id};
use super::node;
use super::stream::Trees;
use super::string::stored_pages;
use super::{Fault, PageCache, PageName, Patience};
use crate::expiring::inner;
use crate::kind::Kind;
use bytes::Bytes;

/// The numbers of the pages that a key's value refers to. A small collection without pages refers to none, and so does
/// a damaged value.
#[must_use]
pub fn pages_below_head(key: &[u8], kind: Kind, value: &Bytes) -> Vec<u64> {
    let page_cache = PageCache::blank();
    let roots = match kind {
        Kind::PagedString => return stored_pages(value),
        Kind::Stream => Trees::open(&page_cache, key, Some(value)).map(|trees| trees.into_parts().0),
        _ => Paged::open(&page_cache, key, kind, value).map(|paged| paged.roots.into_vec()),
    };
    roots.iter().flatten().flat_map(|root| children(root.height, &root.body)).collect()
}

/// The numbers of the pages that a page refers to. A leaf or a damaged page refers to none.
#[must_use]
pub fn pages_below(page: &[u8]) -> Vec<u64> {
    page.split_first().map(|(&height, body)| children(height, body)).unwrap_or_default()
}

/// A copy of a key's value with another collection id, so that it refers to that id's pages. A value without pages
/// stays as it is.
#[must_use]
pub fn with_collection_id(kind: Kind, value: &Bytes, id: u64) -> Bytes {
    if collection_id(kind, value).is_none() {
        return value.clone();
    }
    let at = value.len() - inner(kind, value).len() + 1;
    [&value[..at], &id.to_be_bytes(), &value[at + size_of::<u64>()..]].concat().into()
}

/// Copies all pages of the collection `head` of the key `source` for the key `target`, and returns that key's value.
pub(crate) fn copy_pages(
    page_cache: &PageCache<'_>,
    (source, target): (&[u8], &[u8]),
    kind: Kind,
    head: &Bytes,
) -> Result<Bytes, Fault> {
    let from = PageName { owner: source, id: collection_id(kind, head).ok_or(Fault::Damaged)? };
    let to = PageName { owner: target, id: page_cache.new_id() };
    let (mut numbers, mut patience) = (pages_below_head(source, kind, head), Patience::default());
    while let Some(number) = numbers.pop() {
        if let Some(page) = patience.bear(page_cache.read(from, number))? {
            numbers.extend(pages_below(&page));
            page_cache.write((to, number), Some(page), true)?;
        }
    }
    patience.end().map(|()| with_collection_id(kind, head, to.id))
}

fn children(height: u8, body: &[u8]) -> Vec<u64> {
    let items = if height == 0 { Vec::new() } else { node::items(height, body).unwrap_or_default() };
    items.iter().map(|item| item.page).collect()
}
