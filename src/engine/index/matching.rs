//! Finds a shard's keys with a prefix, in index order: by its [`Order`] where that is cheaper, or else by a walk.
//!
//! Both ways give the same keys in the same sequence, so a listing may take either for each page. The work is counted
//! in *looks*. One look is the time that a walk takes to pass over one key, about 50 ns.

use super::Index;
use super::entry::Entry;
use super::order::{Order, key_of};
use super::outline::Outline;
use super::prefetch::read_ahead;
use super::shelf::Shelf;
use crate::limits::{ORDER_KEYS, ORDER_TOUCHED_PARTS, SEARCH_LOOKS_MAX};
use gtstore_protocol::memory::Pressure;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::tag_of;
use gtstore_protocol::types::Shard;

/// The looks that it takes to sort one key, by its bytes or by its hash.
const SORT_LOOKS: usize = 4;
/// The looks that one step of a binary search takes. Unlike a walk, it waits for each cache miss.
const STEP_LOOKS: usize = 3;
/// The number of a shard's first keys that tell whether a prefix is too common for an order to help. In the order of
/// their hashes they are a random sample.
const SAMPLE_KEYS: usize = 16;

/// The search for one page of the keys with a prefix, and the work that it has done beside listing them.
#[derive(Debug)]
pub struct Search<'a> {
    prefix: &'a [u8],
    wanted: usize,
    looks: usize,
}

/// A key that a [`Search`] has met.
#[derive(Debug)]
pub struct Met<'a> {
    /// The key's [tag](tag_of).
    pub tag: u32,
    /// The key.
    pub key: &'a [u8],
    /// `None` if the key lacks the prefix, and the page must end at it because too many did. It is then the first key
    /// with its tag, and that tag is higher than the one at which the search began.
    pub outline: Option<Outline>,
}

impl<'a> Search<'a> {
    /// Begins a page that takes about `wanted` keys. With an empty prefix, it finds all keys.
    #[must_use]
    pub fn new(prefix: &'a [u8], wanted: usize) -> Self {
        Self { prefix, wanted, looks: 0 }
    }

    /// The prefix.
    #[must_use]
    pub fn prefix(&self) -> &'a [u8] {
        self.prefix
    }

    /// Whether the page must end before another shard.
    #[must_use]
    pub fn is_spent(&self) -> bool {
        self.looks >= SEARCH_LOOKS_MAX
    }

    /// Whether a walk of a shard with `keys` keys fills the page sooner than its `matches` are sorted by their hashes.
    fn prefers_walk(&self, matches: usize, keys: usize) -> bool {
        self.wanted.min(matches) as u64 * (keys as u64) < (matches as u64).pow(2) * SORT_LOOKS as u64
    }
}

impl Index {
    /// Mends a shard's order, or makes one if searches would gain from it. A search that `is_resumed` in the middle of
    /// the shard makes none, since it says nothing about how often the shard is listed.
    pub(crate) fn prepare(
        &mut self,
        shard: Shard,
        search: &mut Search<'_>,
        is_resumed: bool,
        planted: Planted,
    ) {
        let Self { shelves, shelf_bytes, arena, pressure, .. } = self;
        let shelf = shelves.get_mut(&shard.0).and_then(|all| all.get_mut(usize::from(shard.1.0)));
        let Some(shelf) = shelf.filter(|_| !search.prefix.is_empty()) else { return };
        *shelf_bytes -= shelf.footprint();
        let (keys, mut order) = (shelf.len(), std::mem::take(&mut shelf.order));
        let is_common = || {
            let sample = shelf.iter().take(SAMPLE_KEYS);
            let matches = sample.filter(|&(_, handle)| key_of(arena, handle).starts_with(search.prefix));
            matches.count() > SAMPLE_KEYS / 2
        };
        if !ORDER_KEYS.contains(&keys) {
            order = Order::None;
        } else if order.exists() {
            let is_held = |handle| shelf.has(tag_of(Entry::new(arena.present(handle)).key()), handle);
            let touched = order.mend(arena, is_held);
            search.looks += touched * search_looks(shelf) + touched.min(1) * keys / ORDER_TOUCHED_PARTS;
        } else if !is_resumed && *pressure == Pressure::Ample && order.note_listing(keys) && !is_common() {
            let handles = read_ahead(arena, shelf.iter()).map(|(_, handle)| handle);
            order = Order::new(handles, arena, planted);
            search.looks += keys * SORT_LOOKS;
        }
        shelf.order = order;
        *shelf_bytes += shelf.footprint();
    }

    /// Follows the node's lack of memory. Under any pressure no order is made, and all are dropped once puts are
    /// refused. Orders are smaller than the gap between those stages, so they do not come and go with each listing.
    pub(crate) fn limit_orders(&mut self, pressure: Pressure) {
        if pressure.refuses_puts() && !self.pressure.refuses_puts() {
            for shelf in self.shelves.values_mut().flatten() {
                self.shelf_bytes -= std::mem::take(&mut shelf.order).bytes();
            }
        }
        self.pressure = pressure;
    }

    /// A shard's keys with the search's prefix after a tag and a key, in index order.
    pub(crate) fn matching<'a>(
        &'a self,
        shard: Shard,
        after: (u32, &'a [u8]),
        search: &'a mut Search<'_>,
    ) -> impl Iterator<Item = Met<'a>> {
        let (shelf, arena, prefix) = (self.shelf(shard), &self.arena, search.prefix);
        let range = shelf.filter(|_| !prefix.is_empty()).and_then(|shelf| {
            let range = shelf.order.range(prefix, arena)?;
            search.looks += search_looks(shelf);
            (!search.prefers_walk(range.len(), shelf.len())).then_some(range)
        });
        let mut found = Vec::from_iter(range.unwrap_or_default().iter().map(|&handle| {
            let key = key_of(arena, handle);
            (tag_of(key), key, handle)
        }));
        search.looks += found.len() * SORT_LOOKS;
        found.retain(|&(tag, key, _)| (tag, key) > after);
        found.sort_unstable();
        let walked = shelf.filter(|_| range.is_none()).map(|shelf| {
            self.read_ahead(shelf.after(after.0, move |handle| key_of(arena, handle).cmp(after.1)))
        });
        let found = found.into_iter().map(|(tag, _, handle)| (tag, handle));
        let (looks, mut passed, mut last) = (&mut search.looks, 0, after.0);
        found.chain(walked.into_iter().flatten()).filter_map(move |(tag, handle)| {
            let (entry, is_new_tag) =
                (Entry::new(arena.get(handle)), std::mem::replace(&mut last, tag) != tag);
            if prefix.is_empty() || entry.key().starts_with(prefix) {
                return Some(Met { tag, key: entry.key(), outline: Some(entry.outline(&self.actors)) });
            }
            (*looks, passed) = (*looks + 1, passed + 1);
            (passed >= SEARCH_LOOKS_MAX && is_new_tag).then(|| Met { tag, key: entry.key(), outline: None })
        })
    }

    /// The last key of a shard in index order.
    pub(crate) fn last_name(&self, shard: Shard) -> Option<&[u8]> {
        Some(key_of(&self.arena, self.shelf(shard)?.last()?))
    }
}

/// The looks that a binary search of a shard's order takes.
fn search_looks(shelf: &Shelf) -> usize {
    shelf.len().max(1).ilog2() as usize * STEP_LOOKS
}
