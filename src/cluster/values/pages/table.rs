//! The pages that one atomic step has read or changed, and the log that undoes the changes.
//!
//! A page is found by its collection and its number, so its key is built only for the source and for the final list of
//! changes. [`PageCache`](super::PageCache) owns the table, and enforces the limits.

use super::name::{self, PageName};
use super::{ENTRY_BYTES, Fault, WRITTEN_BYTES_MIN};
use bytes::{Bytes, BytesMut};
use gtstore_engine::lookup::Unordered;
use std::collections::BTreeMap;
use std::ops::Range;

/// The room for further entries in a page that is copied in order to be edited.
const SPARE_BYTES: usize = 128;

/// A page's position in the [`Table`]. It is valid until the table is cleared.
#[derive(Clone, Copy, Debug)]
pub(super) struct SlotId(usize);

#[derive(Default)]
pub(super) struct Table {
    collections: Vec<Collection>,
    /// Each collection's index, by the key of its page 0.
    indexes: BTreeMap<Vec<u8>, usize>,
    /// The index of the collection that was last used.
    latest: usize,
    /// The pages in the order of their first use.
    slots: Vec<Slot>,
    undo: Vec<Undo>,
    /// The bytes that the [`Undo::Edit`] records put back, in the order of those records.
    replaced: Vec<u8>,
    /// The bytes of the pages that the [`Undo::Swap`] records put back.
    swapped_bytes: usize,
    written_bytes: usize,
}

struct Collection {
    id: u64,
    /// The key of one of its pages. Only the number differs from page to page.
    key: Vec<u8>,
    slots: Unordered<u64, Option<SlotId>>,
}

struct Slot {
    collection: usize,
    number: u64,
    /// The page as the source has given it.
    stored: Option<Bytes>,
    asked: Asked,
    change: Option<Change>,
}

/// Whether the source has been asked for a page. It is then counted toward the bytes that the step reads.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Asked {
    Never,
    Answered,
    /// The page was not in memory. That cannot change during the step.
    Late,
}

struct Change {
    content: Content,
    /// The page did not exist before the present commands.
    is_new: bool,
}

enum Content {
    Deleted,
    /// The page was written whole. Readers share its buffer.
    Written(Bytes),
    /// The page is being edited in place, so readers get copies.
    Edited(Vec<u8>),
}

enum Undo {
    /// The slot's change was replaced, and had been this one.
    Swap(SlotId, Option<Change>),
    /// The bytes that are now in the range `inserted` have replaced the last `replaced_bytes` of [`Table::replaced`].
    Edit { slot: SlotId, inserted: Range<usize>, replaced_bytes: usize },
}

impl Change {
    fn bytes(&self) -> usize {
        match &self.content {
            Content::Deleted => 0,
            Content::Written(page) => page.len(),
            Content::Edited(page) => page.len(),
        }
    }
}

impl Table {
    /// The slot of a page, which is added if the page is used for the first time.
    pub(super) fn slot(&mut self, name: PageName<'_>, number: u64) -> SlotId {
        let is_named = |it: &Collection| it.id == name.id && name::owner_in(&it.key) == name.owner;
        if !self.collections.get(self.latest).is_some_and(is_named) {
            self.latest = *self.indexes.entry(name.first_key()).or_insert_with_key(|key| {
                let (id, key) = (name.id, key.clone());
                self.collections.push(Collection { id, key, slots: Unordered::default() });
                self.collections.len() - 1
            });
        }
        let (collection, number) = (self.latest, number & name::NUMBER_MAX);
        *self.collections[collection].slots.or_default(number).get_or_insert_with(|| {
            self.slots.push(Slot { collection, number, stored: None, asked: Asked::Never, change: None });
            SlotId(self.slots.len() - 1)
        })
    }

    /// The numbers of a collection's pages to which the step has given new bytes.
    pub(super) fn written(&self, name: PageName<'_>) -> impl Iterator<Item = u64> {
        let collection = (!self.indexes.is_empty()).then(|| self.indexes.get(&name.first_key())).flatten();
        let slots =
            collection.into_iter().flat_map(|&at| self.slots.iter().filter(move |it| it.collection == at));
        slots.filter(|it| it.change.as_ref().is_some_and(|change| change.bytes() > 0)).map(|it| it.number)
    }

    pub(super) fn key(&mut self, slot: SlotId) -> &[u8] {
        let Slot { collection, number, .. } = self.slots[slot.0];
        let key = &mut self.collections[collection].key;
        name::renumber(key, number);
        key
    }

    /// Notes the source's answer for a page, and keeps the page for further visits.
    pub(super) fn note_read(&mut self, slot: SlotId, page: Result<Bytes, Fault>) {
        let slot = &mut self.slots[slot.0];
        slot.asked = if page == Err(Fault::Later) { Asked::Late } else { Asked::Answered };
        slot.stored = page.ok();
    }

    /// Drops the source's copy of a page, which a further visit must then ask for again.
    pub(super) fn release(&mut self, slot: SlotId) {
        self.slots[slot.0].stored = None;
    }

    /// Replaces or deletes a page. Deleting a page that the step has made leaves no change.
    pub(super) fn write(&mut self, slot: SlotId, page: Option<Bytes>, is_new: bool) {
        let is_new = is_new || self.is_new(slot);
        let content = page.map(Content::Written).or((!is_new).then_some(Content::Deleted));
        let before = self.swap(slot, content.map(|content| Change { content, is_new }));
        self.log_swap(slot, before);
    }

    /// Replaces a range of a page's bytes. The page is copied only for its first edit.
    pub(super) fn edit(&mut self, slot: SlotId, range: Range<usize>, bytes: &[u8]) {
        let weight = self.weight(slot);
        if let Some(Change { content: Content::Edited(page), .. }) = &mut self.slots[slot.0].change {
            let inserted = range.start..range.start + bytes.len();
            self.undo.push(Undo::Edit { slot, inserted, replaced_bytes: range.len() });
            self.replaced.extend_from_slice(&page[range.clone()]);
            replace(page, range, bytes);
            self.written_bytes = self.written_bytes - weight + self.weight(slot);
        } else {
            let old = self.page(slot).unwrap_or_default();
            let mut page = Vec::with_capacity(old.len() - range.len() + bytes.len() + SPARE_BYTES);
            [&old[..range.start], bytes, &old[range.end..]].iter().for_each(|it| page.extend_from_slice(it));
            let change = Change { content: Content::Edited(page), is_new: self.is_new(slot) };
            let before = self.swap(slot, Some(change));
            self.log_swap(slot, before);
        }
    }

    /// Undoes the changes since [`Table::mark`] returned `mark`.
    pub(super) fn undo(&mut self, mark: usize) {
        while self.undo.len() > mark
            && let Some(undo) = self.undo.pop()
        {
            match undo {
                Undo::Swap(slot, before) => {
                    self.swapped_bytes -= before.as_ref().map_or(0, Change::bytes);
                    self.swap(slot, before);
                }
                Undo::Edit { slot, inserted, replaced_bytes } => {
                    let (weight, start) = (self.weight(slot), self.replaced.len() - replaced_bytes);
                    match &mut self.slots[slot.0].change {
                        Some(Change { content: Content::Edited(page), .. }) => {
                            replace(page, inserted, &self.replaced[start..]);
                        }
                        Some(_) | None => debug_assert!(false, "the later changes of the page are undone"),
                    }
                    self.replaced.truncate(start);
                    self.written_bytes = self.written_bytes - weight + self.weight(slot);
                }
            }
        }
    }

    /// The changed pages by their keys, in the order of their first use; none for one that is deleted. A page that has
    /// ended up as it was read is left out.
    pub(super) fn into_changes(self) -> impl Iterator<Item = (Bytes, Option<Bytes>)> {
        let Self { mut collections, mut slots, .. } = self;
        slots.retain(|slot| slot.change.is_some());
        let mut keys =
            BytesMut::with_capacity(slots.iter().map(|it| collections[it.collection].key.len()).sum());
        slots.into_iter().filter_map(move |Slot { collection, number, stored, change, .. }| {
            let page = match change?.content {
                Content::Deleted => None,
                Content::Written(page) => Some(page),
                Content::Edited(page) => Some(page.into()),
            };
            if page.is_some() && page == stored {
                return None;
            }
            let key = &mut collections[collection].key;
            name::renumber(key, number);
            keys.extend_from_slice(key);
            Some((keys.split().freeze(), page))
        })
    }

    pub(super) fn mark(&self) -> usize {
        self.undo.len()
    }

    /// An upper bound on the bytes that the changed pages take in a Paxos proposal.
    pub(super) fn written_bytes(&self) -> usize {
        self.written_bytes
    }

    /// The memory of the log that undoes the changes.
    #[inline]
    pub(super) fn undo_bytes(&self) -> usize {
        size_of_val(&self.undo[..]) + self.replaced.len() + self.swapped_bytes
    }

    /// Whether the source need not be asked for a page, because the step has read or changed it.
    pub(super) fn knows(&self, slot: SlotId) -> bool {
        self.slots[slot.0].change.is_some() || self.slots[slot.0].stored.is_some()
    }

    pub(super) fn asked(&self, slot: SlotId) -> Asked {
        self.slots[slot.0].asked
    }

    /// A page's present bytes; `None` if it is deleted or not known.
    #[inline]
    pub(super) fn page(&self, slot: SlotId) -> Option<&[u8]> {
        let Slot { stored, change, .. } = &self.slots[slot.0];
        match change.as_ref().map(|change| &change.content) {
            None => stored.as_deref(),
            Some(Content::Deleted) => None,
            Some(Content::Written(page)) => Some(page),
            Some(Content::Edited(page)) => Some(page),
        }
    }

    /// Turns `part`, a slice of what [`Table::page`] has returned, into bytes that later edits do not change.
    pub(super) fn share(&self, slot: SlotId, part: &[u8]) -> Bytes {
        match &self.slots[slot.0] {
            Slot { change: Some(Change { content: Content::Written(page), .. }), .. }
            | Slot { change: None, stored: Some(page), .. } => page.slice_ref(part),
            Slot { .. } => Bytes::copy_from_slice(part),
        }
    }

    fn swap(&mut self, slot: SlotId, change: Option<Change>) -> Option<Change> {
        self.written_bytes -= self.weight(slot);
        let before = std::mem::replace(&mut self.slots[slot.0].change, change);
        self.written_bytes += self.weight(slot);
        before
    }

    fn log_swap(&mut self, slot: SlotId, before: Option<Change>) {
        self.swapped_bytes += before.as_ref().map_or(0, Change::bytes);
        self.undo.push(Undo::Swap(slot, before));
    }

    fn is_new(&self, slot: SlotId) -> bool {
        self.slots[slot.0].change.as_ref().is_some_and(|change| change.is_new)
    }

    /// A page's share of [`Table::written_bytes`].
    #[inline]
    fn weight(&self, slot: SlotId) -> usize {
        let Slot { collection, change: Some(_), .. } = self.slots[slot.0] else { return 0 };
        let bytes = self.collections[collection].key.len() + self.page(slot).map_or(0, <[u8]>::len);
        (ENTRY_BYTES + bytes).max(WRITTEN_BYTES_MIN)
    }
}

/// Like `Vec::splice`, which would copy the new bytes one by one.
fn replace(page: &mut Vec<u8>, range: Range<usize>, bytes: &[u8]) {
    let (before, end) = (page.len(), range.start + bytes.len());
    if end != range.end {
        let after = before - range.len() + bytes.len();
        page.resize(before.max(after), 0);
        page.copy_within(range.end..before, end);
        page.truncate(after);
    }
    page[range.start..end].copy_from_slice(bytes);
}
