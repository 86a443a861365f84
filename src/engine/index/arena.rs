//! An allocator for many small byte strings, each addressed by a 32-bit handle.
//!
//! A general allocator adds padding, a header and a 64-bit pointer to every object, which dominates memory at a
//! hundred million keys. Here objects of one size class share 64 KiB pages without headers, and empty pages are
//! freed. Objects are opaque, and move only on request. It holds index entries, the pinned values of the
//! [`Cache`](super::cache::Cache), and the keys of [valueless records](crate::log::valueless).
//!
//! ```text
//! handle   | page 19 bits | offset in the page / 8, 13 bits |
//! page     | object | object | free: zeros 6 bytes | next free u16 ... | object | never used yet ... |
//! ```

use super::pool::{Buffer, Pool};
use crate::limits::{ARENA_FREE_PARTS, PINNED_SMALL_BYTES_MAX, PINNED_SMALL_BYTES_OVER};
use std::collections::BTreeSet;

/// The address of an object in an [`Arena`]. Never `u32::MAX`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Handle(pub u32);

const PAGE_BYTES: usize = 64 << 10;
const UNIT_BYTES: usize = 8;
const UNIT_BITS: u32 = 13;
/// 32 GiB of pages. The highest 19-bit page number is unused so that no handle is `u32::MAX`.
const PAGES_MAX: usize = (1 << 19) - 1;
const _: () =
    assert!(PINNED_SMALL_BYTES_MAX + PINNED_SMALL_BYTES_OVER < PAGES_MAX as u64 * PAGE_BYTES as u64);

/// Size classes: multiples of eight up to 256 bytes, then fractions of a page about 12 % apart, which waste little
/// at the end of a page.
const STEPS: usize = 32;
const LARGER: [usize; 32] = [
    288, 320, 368, 408, 464, 528, 592, 672, 760, 856, 976, 1104, 1256, 1424, 1632, 1872, 2112, 2424, 2728,
    3120, 3640, 4096, 4680, 5456, 6552, 8192, 9360, 10920, 13104, 16384, 21840, 32768,
];
const CLASSES: usize = STEPS + LARGER.len();
/// The class of a large object, which gets its own page of exactly its size.
const ALONE: usize = CLASSES;
/// Ends a page's free list.
const NONE: u16 = u16::MAX;
/// Zero bytes at the start of a free cell, before the free-list link.
const BLANK_BYTES: usize = 6;

/// Pages of equally sized cells, grouped by size class.
#[derive(Debug)]
pub struct Arena {
    pages: Vec<Page>,
    /// Page numbers available for reuse.
    vacant: Vec<u32>,
    classes: Vec<Class>,
    /// The memory of the pages that objects share.
    pub(crate) pool: Pool,
    /// Bytes of all pages.
    page_bytes: usize,
    /// Bytes of the cells in use.
    used_bytes: usize,
    /// The number of classes that have a page.
    classes_used: usize,
}

#[derive(Debug, Default)]
struct Page {
    bytes: Buffer,
    /// Bytes per cell.
    size: u32,
    class: u8,
    /// Cells in use.
    used: u16,
    /// The number of cells that were ever used. Later cells are untouched.
    fresh: u16,
    /// Head of the free list, as an offset in units of eight bytes.
    free: u16,
}

/// The pages of one class that have room.
#[derive(Debug, Default)]
struct Class {
    /// The page being filled.
    current: Option<u32>,
    /// Other pages with free cells. The lowest is filled first, so that higher ones drain.
    roomy: BTreeSet<u32>,
    /// The number of the class's pages, including the full ones.
    pages: usize,
}

impl Default for Arena {
    fn default() -> Self {
        let classes = (0..CLASSES).map(|_| Class::default()).collect();
        Self {
            pages: Vec::new(),
            vacant: Vec::new(),
            classes,
            pool: Pool::new(PAGE_BYTES),
            page_bytes: 0,
            used_bytes: 0,
            classes_used: 0,
        }
    }
}

impl Arena {
    /// Keeps a copy of `bytes`. `None` when 32 GiB of pages are in use.
    pub fn insert(&mut self, bytes: &[u8]) -> Option<Handle> {
        self.insert_with(bytes.len(), |place| place.copy_from_slice(bytes))
    }

    /// Allocates `length` bytes with arbitrary contents and calls `fill` on them.
    pub fn insert_with(&mut self, length: usize, fill: impl FnOnce(&mut [u8])) -> Option<Handle> {
        let class = class_of(length);
        let handle = if class == ALONE { self.place_alone(length) } else { self.place_in(class) }?;
        fill(self.get_mut(handle).get_mut(..length)?);
        Some(handle)
    }

    /// The object's bytes, possibly followed by others up to the size of its class. Empty when
    /// there is no such object.
    #[must_use]
    pub fn get(&self, handle: Handle) -> &[u8] {
        let (page, start) = parts(handle);
        let Some(page) = self.pages.get(page) else { return &[] };
        page.bytes.get(start..start + page.size as usize).unwrap_or_default()
    }

    /// Like [`get`](Self::get), but returns the bytes mutably.
    pub fn get_mut(&mut self, handle: Handle) -> &mut [u8] {
        let (page, start) = parts(handle);
        let Some(page) = self.pages.get_mut(page) else { return &mut [] };
        page.bytes.get_mut(start..start + page.size as usize).unwrap_or_default()
    }

    /// Like [`get`](Self::get) for a handle that may be stale. Returns the cell's current object, bytes that start
    /// with zeros if the cell is free, or an empty slice if the cell no longer exists.
    #[must_use]
    pub fn present(&self, handle: Handle) -> &[u8] {
        let (number, start) = parts(handle);
        let is_place = |page: &Page| {
            let size = (page.size as usize).max(1);
            start.is_multiple_of(size) && start / size < usize::from(page.fresh)
        };
        if self.pages.get(number).is_some_and(is_place) { self.get(handle) } else { &[] }
    }

    /// Replaces an object, in place if its size class is unchanged. If no page is left, returns `None` and keeps
    /// the old object.
    pub fn replace(&mut self, handle: Handle, bytes: &[u8]) -> Option<Handle> {
        let class = class_of(bytes.len());
        let place = self.get_mut(handle);
        let same =
            if class == ALONE { place.len() == bytes.len() } else { place.len() == class_bytes(class) };
        if same {
            place.get_mut(..bytes.len())?.copy_from_slice(bytes);
            return Some(handle);
        }
        let moved = self.insert(bytes)?;
        self.remove(handle);
        Some(moved)
    }

    /// Frees an object. Its handle may be reused.
    pub fn remove(&mut self, handle: Handle) {
        let (number, start) = parts(handle);
        let Some(page) = self.pages.get_mut(number) else { return };
        debug_assert!(page.used > 0, "an object is removed twice");
        let was_full = page.is_full();
        let [a, b] = page.free.to_le_bytes();
        if let Some(place) = page.bytes.get_mut(start..).and_then(<[u8]>::first_chunk_mut) {
            *place = [0, 0, 0, 0, 0, 0, a, b];
            page.free = (start / UNIT_BYTES) as u16;
        }
        page.used = page.used.saturating_sub(1);
        self.used_bytes -= page.size as usize;
        let (class, empty) = (usize::from(page.class), page.used == 0);
        if empty {
            self.give_back(number, class);
        } else if was_full && let Some(class) = self.classes.get_mut(class) {
            class.roomy.insert(number as u32);
        }
    }

    /// Moves an object to the lowest page of its class that has room, if that is below its own, and returns its new
    /// handle. After this has been called once for each object, in any order, no class has two pages with room.
    pub fn relocate(&mut self, handle: Handle) -> Option<Handle> {
        let (number, start) = parts(handle);
        let class = usize::from(self.pages.get(number)?.class);
        let Class { current, roomy, .. } = self.classes.get_mut(class)?;
        let lowest = *current.iter().chain(roomy.first()).min().filter(|&&it| (it as usize) < number)?;
        if roomy.remove(&lowest) {
            roomy.extend(current.replace(lowest));
        }
        let moved = self.place_in(class)?;
        let [source, target] = self.pages.get_disjoint_mut([number, lowest as usize]).ok()?;
        let (size, at) = (source.size as usize, parts(moved).1);
        target.bytes.get_mut(at..at + size)?.copy_from_slice(source.bytes.get(start..start + size)?);
        self.remove(handle);
        Some(moved)
    }

    /// Does one turn's share of giving the memory of freed pages back to the system. No handle changes.
    pub fn release(&mut self) {
        self.pool.shrink(&mut self.pages, |page| Some(&mut page.bytes));
    }

    /// Whether it is worthwhile to [relocate](Self::relocate) all objects. Each class may have one page that is not
    /// full.
    #[must_use]
    pub fn is_sparse(&self) -> bool {
        self.page_bytes - self.used_bytes
            > self.page_bytes / ARENA_FREE_PARTS + self.classes_used * PAGE_BYTES
    }

    /// Bytes of the cells in use.
    #[must_use]
    pub fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    /// Bytes of all pages and of the page table.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.page_bytes + self.pages.capacity() * size_of::<Page>()
    }

    /// Allocates a cell in a shared page of `class`.
    fn place_in(&mut self, class: usize) -> Option<Handle> {
        let entry = self.classes.get_mut(class)?;
        let number = match entry.current.or_else(|| entry.roomy.pop_first()) {
            Some(number) => number,
            None => {
                let number = self.vacant_number()?;
                let mut bytes = self.pool.take(number);
                bytes.pad(PAGE_BYTES);
                self.add_page(number, Page::new(bytes, class_bytes(class), class))?
            }
        };
        let page = self.pages.get_mut(number as usize)?;
        let unit = page.take_place()?;
        self.used_bytes += page.size as usize;
        let entry = self.classes.get_mut(class)?;
        entry.current = (!page.is_full()).then_some(number);
        Some(Handle(number << UNIT_BITS | u32::from(unit)))
    }

    /// Allocates a page for one large object.
    fn place_alone(&mut self, length: usize) -> Option<Handle> {
        let mut page = Page::new(Buffer::alone(length), length, ALONE);
        (page.used, page.fresh) = (1, 1);
        let number = self.vacant_number()?;
        self.add_page(number, page)?;
        self.used_bytes += length;
        Some(Handle(number << UNIT_BITS))
    }

    /// Takes a number for a new page.
    fn vacant_number(&mut self) -> Option<u32> {
        if self.vacant.is_empty() && self.pages.len() < PAGES_MAX {
            self.pages.push(Page::default());
            return Some((self.pages.len() - 1) as u32);
        }
        self.vacant.pop()
    }

    fn add_page(&mut self, number: u32, page: Page) -> Option<u32> {
        let (bytes, class) = (page.bytes.len(), usize::from(page.class));
        *self.pages.get_mut(number as usize)? = page;
        self.page_bytes += bytes;
        if let Some(class) = self.classes.get_mut(class) {
            self.classes_used += usize::from(class.pages == 0);
            class.pages += 1;
        }
        Some(number)
    }

    fn give_back(&mut self, number: usize, class: usize) {
        let Some(page) = self.pages.get_mut(number) else { return };
        let bytes = std::mem::take(page).bytes;
        self.page_bytes -= bytes.len();
        self.vacant.push(number as u32);
        if let Some(class) = self.classes.get_mut(class) {
            class.pages -= 1;
            self.classes_used -= usize::from(class.pages == 0);
            class.roomy.remove(&(number as u32));
            class.current = class.current.filter(|&current| current as usize != number);
            self.pool.give_back(bytes);
        }
    }
}

impl Page {
    fn new(bytes: Buffer, size: usize, class: usize) -> Self {
        Self { bytes, size: size as u32, class: class as u8, used: 0, fresh: 0, free: NONE }
    }

    fn is_full(&self) -> bool {
        let places = self.bytes.len() / (self.size as usize).max(1);
        usize::from(self.used) >= places
    }

    /// Takes a free cell and returns its offset in units.
    fn take_place(&mut self) -> Option<u16> {
        let unit = if self.free == NONE {
            let start = usize::from(self.fresh) * self.size as usize;
            self.fresh += 1;
            (start / UNIT_BYTES) as u16
        } else {
            let start = usize::from(self.free) * UNIT_BYTES + BLANK_BYTES;
            let next = self.bytes.get(start..start + 2)?.try_into().ok()?;
            std::mem::replace(&mut self.free, u16::from_le_bytes(next))
        };
        self.used += 1;
        Some(unit)
    }
}

/// A handle's page and byte offset.
fn parts(handle: Handle) -> (usize, usize) {
    let unit = handle.0 & ((1 << UNIT_BITS) - 1);
    ((handle.0 >> UNIT_BITS) as usize, unit as usize * UNIT_BYTES)
}

fn class_of(length: usize) -> usize {
    if length <= STEPS * UNIT_BYTES {
        length.max(1).div_ceil(UNIT_BYTES) - 1
    } else {
        STEPS + LARGER.partition_point(|&size| size < length)
    }
}

/// The cell size of a class that shares pages.
fn class_bytes(class: usize) -> usize {
    match class.checked_sub(STEPS) {
        Some(larger) => LARGER.get(larger).copied().unwrap_or(PAGE_BYTES),
        None => (class + 1) * UNIT_BYTES,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    impl Arena {
        pub(crate) fn pages_ever(&self) -> usize {
            self.pages.len()
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Insert(usize),
        Replace(usize, usize),
        Remove(usize),
        Relocate(usize),
    }

    fn length() -> impl Strategy<Value = usize> {
        prop_oneof![6 => 1_usize..300, 2 => 300_usize..20_000, 1 => 20_000_usize..200_000]
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            3 => length().prop_map(Step::Insert),
            1 => (any::<usize>(), length()).prop_map(|(at, length)| Step::Replace(at, length)),
            2 => any::<usize>().prop_map(Step::Remove),
            1 => any::<usize>().prop_map(Step::Relocate),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn every_object_keeps_its_bytes_until_it_is_removed(
            steps in prop::collection::vec(step(), 1..300),
        ) {
            let mut arena = Arena::default();
            let mut held: Vec<(Handle, Vec<u8>)> = Vec::new();
            for (number, step) in steps.into_iter().enumerate() {
                match step {
                    Step::Insert(length) => {
                        let bytes = vec![number as u8; length];
                        held.push((arena.insert(&bytes).unwrap(), bytes));
                    }
                    Step::Replace(at, length) if !held.is_empty() => {
                        let at = at % held.len();
                        let bytes = vec![number as u8; length];
                        held[at] = (arena.replace(held[at].0, &bytes).unwrap(), bytes);
                    }
                    Step::Remove(at) if !held.is_empty() => {
                        arena.remove(held.swap_remove(at % held.len()).0);
                    }
                    Step::Relocate(at) if !held.is_empty() => {
                        let at = at % held.len();
                        held[at].0 = arena.relocate(held[at].0).unwrap_or(held[at].0);
                    }
                    Step::Replace(..) | Step::Remove(_) | Step::Relocate(_) => {}
                }
                arena.release();
                for (handle, bytes) in &held {
                    prop_assert_eq!(&arena.get(*handle)[..bytes.len()], &bytes[..]);
                }
            }
            for (handle, _) in held {
                arena.remove(handle);
            }
            prop_assert_eq!((arena.page_bytes, arena.used_bytes, arena.classes_used), (0, 0, 0));
            prop_assert!(arena.classes.iter().all(|class| class.current.is_none() && class.roomy.is_empty()));
        }
    }

    #[test]
    fn sizes_waste_little_of_an_object_and_of_a_page() {
        for length in 1..=32_768 {
            let size = class_bytes(class_of(length));
            assert!(size >= length && size.is_multiple_of(UNIT_BYTES));
            let waste = size - length;
            assert!(waste < UNIT_BYTES || waste * 100 <= size * 15 || length > 4680, "{length} {size}");
            assert!(PAGE_BYTES % size < PAGE_BYTES / 32, "{size}");
        }
        assert_eq!(class_of(32_769), ALONE);
    }

    #[test]
    fn a_small_object_costs_its_size_and_next_to_nothing() {
        let mut arena = Arena::default();
        let handles: Vec<Handle> = (0..100_000).map(|_| arena.insert(&[7; 48]).unwrap()).collect();
        assert!(arena.bytes() < 100_000 * 49, "{}", arena.bytes());
        for handle in handles {
            arena.remove(handle);
        }
        assert_eq!(arena.bytes(), arena.pages.capacity() * size_of::<Page>());
    }

    #[test]
    fn what_was_removed_is_not_taken_for_an_object_whatever_came_after() {
        let mut arena = Arena::default();
        let old: Vec<Handle> = (0..3000).map(|_| arena.insert(&[7; 40]).unwrap()).collect();
        assert!(old.iter().all(|&handle| arena.present(handle) == [7; 40]));
        let (gone, kept) = old.split_at(2000);
        gone.iter().for_each(|&handle| arena.remove(handle));
        // The page is reused with another cell size.
        let new: Vec<Handle> = (0..100).map(|_| arena.insert(&[9; 24]).unwrap()).collect();
        for &handle in gone {
            let present = arena.present(handle);
            let is_new = new.contains(&handle) && present == [9; 24];
            assert!(is_new || present.iter().take(BLANK_BYTES).all(|&byte| byte == 0), "{present:?}");
        }
        assert!(kept.iter().all(|&handle| arena.present(handle) == [7; 40]));
    }

    #[test]
    fn a_handle_that_names_nothing_gives_nothing() {
        let mut arena = Arena::default();
        assert!(arena.get(Handle(u32::MAX)).is_empty());
        let handle = arena.insert(&[1; 100_000]).unwrap();
        arena.remove(handle);
        assert!(arena.get(handle).is_empty() && arena.get_mut(handle).is_empty());
    }
}
