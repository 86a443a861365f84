//! Writes the B-tree pages of a collection that a mirror has copied from another cluster. The pages keep their numbers,
//! and get a collection id of this cluster.

use super::{Base, NumberedPage, PageDigest, Reply};
use crate::commands::Stored;
use crate::pages::{PageName, Paged, collection_id, with_collection_id};
use crate::single_key::{Held, Paging};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::wire::client::Status;

/// Writes the pages of an [`Order::Store`](super::Order::Store), and returns the key's new value, which refers to them.
/// Returns `None` if the existing pages that the request builds on are outdated.
pub(crate) fn prepare_store(
    held: &Held,
    (base, stored): (Base, Stored),
    pages: Vec<NumberedPage>,
    paging: Paging<'_>,
    planted: Planted,
) -> Result<Option<Stored>, Status> {
    if collection_id(stored.kind, &stored.bytes).is_none() {
        return Ok(Some(stored));
    }
    let id = match base {
        Base::Nothing => Some(paging.page_cache.new_id()),
        Base::Version(version) => {
            id_of(held).filter(|_| held.version == version || planted.is(Mutant::PatchAnyVersion))
        }
        Base::Draft(draft) => is_draft(held, draft, paging).then_some(draft),
    };
    let Some(id) = id else { return Ok(None) };
    write_pages(id, pages, paging)?;
    Ok(Some(Stored { bytes: with_collection_id(stored.kind, &stored.bytes, id), ..stored }))
}

/// Carries out an [`Order::Fill`](super::Order::Fill).
pub(crate) fn fill_draft(
    held: &Held,
    draft: u64,
    pages: Vec<NumberedPage>,
    paging: Paging<'_>,
) -> Result<Reply, Status> {
    if !is_draft(held, draft, paging) {
        return Ok(Reply::Outdated);
    }
    write_pages(draft, pages, paging).map(|()| Reply::Lacks(Vec::new()))
}

/// Carries out an [`Order::Keep`](super::Order::Keep).
pub(crate) fn keep_in_draft(
    held: &Held,
    draft: u64,
    digests: &[PageDigest],
    paging: Paging<'_>,
) -> Result<Reply, Status> {
    if !is_draft(held, draft, paging) {
        return Ok(Reply::Outdated);
    }
    let (present, mut kept, mut lacking) = (id_of(held), Vec::new(), Vec::new());
    for &digest in digests {
        let number = digest.number;
        let page =
            present.and_then(|id| paging.page_cache.copy(&PageName { owner: paging.key, id }.key(number)));
        match page.filter(|page| PageDigest::of(number, page) == digest) {
            bytes @ Some(_) => kept.push(NumberedPage { number, bytes }),
            None => lacking.push(number),
        }
    }
    write_pages(draft, kept, paging).map(|()| Reply::Lacks(lacking))
}

fn id_of(held: &Held) -> Option<u64> {
    held.stored.as_ref().and_then(|stored| collection_id(stored.kind, &stored.bytes))
}

/// Whether `draft`, a set of pages staged for a key, is still open. Once it has become the key's value, it takes no
/// further pages.
fn is_draft(held: &Held, draft: u64, paging: Paging<'_>) -> bool {
    id_of(held) != Some(draft)
        && paging.page_cache.memory().is_some_and(|memory| memory.use_draft(paging.key, draft))
}

/// Writes all the pages, or none of them.
fn write_pages(
    id: u64,
    pages: Vec<NumberedPage>,
    Paging { key, page_cache }: Paging<'_>,
) -> Result<(), Status> {
    let (name, mark) = (PageName { owner: key, id }, page_cache.mark());
    if Paged::suits(key)
        && pages.into_iter().all(|page| page_cache.replace(name.key(page.number), page.bytes))
    {
        return Ok(());
    }
    page_cache.undo(mark);
    Err(Status::TooLarge)
}
