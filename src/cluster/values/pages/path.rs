//! Finds one key in a sorted tree, and changes its entry in place.
//!
//! Most changes of one entry replace a few bytes in a leaf, and a count in each page above it. A change that must split
//! or merge pages is left to `edit`. Both ways give the same bytes, and count the same work.

use super::Fault;
use super::node::{self, Node, Order, SEPARATOR_BYTES_MAX, Sheaf, Spot};
use super::table::{SlotId, Table};
use crate::prefixed::write_prefixed;
use bytes::Bytes;
use smallvec::SmallVec;
use std::ops::Range;

/// The way from a node down to where a key belongs. It is valid until a page changes.
#[derive(Debug, Default)]
pub(super) struct Path {
    /// One stop for each height, beginning with the node itself. An empty tree has no stops below its root.
    stops: SmallVec<Stop, 4>,
    /// The bytes that were charged for visiting the pages.
    pub(super) visited_bytes: usize,
    /// The number of the node's entries that sort below the key.
    pub(super) rank: usize,
    /// The entry that has the key, if any.
    pub(super) entry: Option<Bytes>,
}

#[derive(Debug)]
struct Stop {
    /// The page; `None` for the node at which the path begins.
    slot: Option<SlotId>,
    /// The range of the item in the body, or the empty range where the entry would be.
    bytes: Range<usize>,
}

/// The result of a change in place.
#[derive(Debug)]
pub(super) enum InPlace {
    /// The pages below the node are changed. This is the node's new body, if that has changed too.
    Done(Option<Vec<u8>>),
    /// Nothing has changed, because pages must be made, split or merged.
    Declined,
}

/// The edits of one change, from its leaf upwards: each stop, with the range of its new item in a buffer.
type Edits<'a> = SmallVec<(&'a Stop, Range<usize>), 4>;

impl Path {
    /// A path without stops, to an entry that was found in another way. Any change along it is declined.
    pub(super) fn unknown(entry: Option<Bytes>) -> Self {
        Self { entry, ..Self::default() }
    }
}

impl Stop {
    /// The body of the stop's node; `None` if the table has released its page since.
    fn body<'a>(&self, node: &'a Node, table: &'a Table) -> Option<&'a [u8]> {
        self.slot.map_or(Some(&node.body), |slot| table.page(slot)?.get(1..))
    }
}

impl Sheaf<'_> {
    /// Finds where a key belongs below a node. Returns `None`, and counts no visit, if the key begins with a truncated
    /// separator, which cannot place it.
    pub(super) fn descend(&self, (node, order): (&Node, Order), key: &[u8]) -> Result<Option<Path>, Fault> {
        let (table, mut path) = (&mut *self.page_cache.table.borrow_mut(), Path::default());
        let (mut slot, mut height, mut count, mut body) = (None, node.height, node.count, &node.body[..]);
        loop {
            let Spot { item, bytes, rank } = match height {
                0 => node::locate_entry((body, count), order, key)?,
                _ => node::locate_child((body, count), key)?,
            };
            path.stops.push(Stop { slot, bytes });
            path.rank += rank;
            let Some(child) = item.filter(|_| height > 0) else {
                let share = |it| slot.map_or_else(|| node.body.slice_ref(it), |slot| table.share(slot, it));
                path.entry = item.map(|item| share(item.text));
                return Ok(Some(path));
            };
            if child.text.len() >= SEPARATOR_BYTES_MAX && key.starts_with(child.text) {
                self.page_cache.uncount_visits(path.visited_bytes);
                return Ok(None);
            }
            let number = child.page;
            (height, count) = (height - 1, child.count);
            let (own, visited_bytes) = self.page_cache.visit(table, self.name(), number)?;
            path.visited_bytes += visited_bytes;
            body = table.page(own).and_then(|page| page.strip_prefix(&[height])).ok_or(Fault::Damaged)?;
            slot = Some(own);
        }
    }

    /// Gives the key at the end of a path a new entry, or removes it. If that is declined, the path's visits no longer
    /// count, since the caller will visit those pages again.
    pub(super) fn put_in_place(
        &self,
        (node, order): (&Node, Order),
        path: &Path,
        entry: Option<&[u8]>,
    ) -> Result<InPlace, Fault> {
        let (table, items) =
            (&mut *self.page_cache.table.borrow_mut(), &mut *self.page_cache.new_items.borrow_mut());
        items.clear();
        let Some(edits) = self.plan((node, order), (path, entry), table, items) else {
            self.page_cache.uncount_visits(path.visited_bytes);
            return Ok(InPlace::Declined);
        };
        let mut body = None;
        for (Stop { slot, bytes }, item) in edits {
            match *slot {
                // A page has its height before its body.
                Some(slot) => {
                    self.page_cache.edit(table, slot, bytes.start + 1..bytes.end + 1, &items[item])?;
                }
                None => {
                    body = Some([&node.body[..bytes.start], &items[item], &node.body[bytes.end..]].concat());
                }
            }
        }
        Ok(InPlace::Done(body))
    }

    /// Encodes the new items of a change into `items`. Returns `None` unless each page keeps a fitting size.
    fn plan<'p>(
        &self,
        (node, order): (&Node, Order),
        (path, entry): (&'p Path, Option<&[u8]>),
        table: &Table,
        items: &mut Vec<u8>,
    ) -> Option<Edits<'p>> {
        let (mut edits, (mut stop, above)) = (Edits::new(), path.stops.split_last()?);
        if path.entry.as_deref() == entry {
            return Some(edits);
        }
        let bytes_max = self.bytes_max((0, order));
        if above.len() < usize::from(node.height) || entry.is_some_and(|it| it.len() > bytes_max) {
            return None;
        }
        let growth = isize::from(entry.is_some()) - isize::from(path.entry.is_some());
        entry.iter().for_each(|entry| write_prefixed(items, entry));
        let mut item = 0..items.len();
        for parent in above.iter().rev() {
            let (before, siblings) = (stop.body(node, table)?.len(), parent.body(node, table)?);
            let after = before - stop.bytes.len() + item.len();
            // A small page is merged with a neighbour, if it has one.
            let bytes_min = if parent.bytes.len() == siblings.len() { 1 } else { (bytes_max / 4).max(1) };
            if after < bytes_min || before.max(after) > bytes_max {
                return None;
            }
            if growth == 0 {
                break;
            }
            let child = node::take_item(1, &mut &siblings[parent.bytes.clone()]).ok()??;
            let count = child.count.checked_add_signed(growth).filter(|&count| count > 0)?;
            node::write_child(items, count, child.page, child.text);
            edits.push((stop, item.clone()));
            (stop, item) = (parent, item.end..items.len());
        }
        edits.push((stop, item));
        Some(edits)
    }
}
