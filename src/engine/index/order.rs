//! The handles of one shard, sorted by their keys, so that the keys with a prefix lie side by side.
//!
//! ```text
//! none --a listing--> current --a handle comes or goes--> behind --an eighth of them have--> churning
//!                      ^   ^----------a listing mends it-----'                                  |
//!                      '------------a listing that follows the last one after fewer changes-----'
//! ```
//! Writes never search an order. They only note handles, and until those are mended no handle of the order may be read:
//! its cell may be free, or belong to another key. An order is never stored or sent.

use super::arena::{Arena, Handle};
use super::entry::Entry;
use crate::limits::ORDER_TOUCHED_PARTS;
use gtstore_protocol::mutant::{Mutant, Planted};

/// The sorted handles of a shard, if it has them.
#[derive(Debug, Default)]
pub(super) enum Order {
    #[default]
    None,
    Sorted(Box<Sorted>),
    /// The shard has outrun its order. This many handles have come or gone since it was last listed.
    Churning(usize),
}

#[derive(Debug)]
pub(super) struct Sorted {
    handles: Box<[Handle]>,
    /// The handles that have come or gone since `handles` was current.
    touched: Vec<Handle>,
    planted: Planted,
}

/// A key while it is sorted.
struct Sorting<'a> {
    /// The first seven bytes of `rest`, and then its length up to eight. Comparing these needs no access to the arena.
    head: u64,
    /// The key without the bytes that it is known to share with its neighbours.
    rest: &'a [u8],
    handle: Handle,
}

impl Order {
    pub(super) fn new(handles: impl Iterator<Item = Handle>, arena: &Arena, planted: Planted) -> Self {
        let handles = sorted(handles, arena).collect();
        Self::Sorted(Box::new(Sorted { handles, touched: Vec::new(), planted }))
    }

    /// Notes that a handle has come or gone. Drops the order once making it anew is about as cheap as mending it.
    #[inline]
    pub(super) fn touch(&mut self, handle: Handle) {
        match self {
            Self::None => {}
            Self::Sorted(sorted) if sorted.touched.len() < sorted.handles.len() / ORDER_TOUCHED_PARTS => {
                sorted.touched.push(handle);
            }
            Self::Sorted(_) => *self = Self::Churning(usize::MAX),
            Self::Churning(changes) => *changes = changes.saturating_add(1),
        }
    }

    /// Notes that a key's entry has moved.
    #[inline]
    pub(super) fn note_move(&mut self, old: Handle, new: Handle) {
        if old != new && !self.sorted().is_some_and(|it| it.planted.is(Mutant::MoveBehindOrder)) {
            self.touch(old);
            self.touch(new);
        }
    }

    /// Notes that a listing begins in a shard of this many keys. Returns whether an order would probably last until the
    /// next one. If not, sorting would only add to the cost of each.
    pub(super) fn note_listing(&mut self, keys: usize) -> bool {
        let Self::Churning(changes) = self else { return true };
        std::mem::take(changes) <= keys / ORDER_TOUCHED_PARTS
    }

    /// Makes the order current, and returns how many handles had been touched. `is_held` says whether the shard has a
    /// handle now.
    pub(super) fn mend(&mut self, arena: &Arena, is_held: impl Fn(Handle) -> bool) -> usize {
        let order = match self {
            Self::Sorted(order) if !order.touched.is_empty() => order,
            Self::Sorted(_) | Self::None | Self::Churning(_) => return 0,
        };
        let mut touched = std::mem::take(&mut order.touched);
        touched.sort_unstable();
        touched.dedup();
        let mut kept = std::mem::take(&mut order.handles).into_vec();
        kept.retain(|handle| touched.binary_search(handle).is_err());
        let added = sorted(touched.iter().copied().filter(|&handle| is_held(handle)), arena);
        let (mut handles, mut rest) = (Vec::with_capacity(kept.len() + added.len()), &kept[..]);
        for handle in added {
            let key = key_of(arena, handle);
            let (before, after) = rest.split_at(rest.partition_point(|&other| key_of(arena, other) < key));
            handles.extend_from_slice(before);
            handles.push(handle);
            rest = after;
        }
        handles.extend_from_slice(rest);
        order.handles = handles.into();
        touched.len()
    }

    /// The handles of the keys with a prefix; `None` unless the order is current.
    pub(super) fn range(&self, prefix: &[u8], arena: &Arena) -> Option<&[Handle]> {
        let handles = &self.sorted().filter(|it| it.touched.is_empty())?.handles;
        let rest = &handles[handles.partition_point(|&handle| key_of(arena, handle) < prefix)..];
        let matches = |handle: &Handle| key_of(arena, *handle).starts_with(prefix);
        // Most ranges are empty or short, so their end is sought in steps that double.
        let mut reach = 1;
        while rest.get(reach - 1).is_some_and(matches) {
            reach *= 2;
        }
        let (sure, end) = (reach / 2, rest.len().min(reach - 1));
        Some(&rest[..sure + rest[sure..end].partition_point(matches)])
    }

    pub(super) fn exists(&self) -> bool {
        self.sorted().is_some()
    }

    /// The memory that the order takes, in bytes.
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        self.sorted().map_or(0, |sorted| {
            size_of::<Sorted>() + (sorted.handles.len() + sorted.touched.capacity()) * size_of::<Handle>()
        })
    }

    #[inline]
    fn sorted(&self) -> Option<&Sorted> {
        if let Self::Sorted(sorted) = self { Some(sorted) } else { None }
    }
}

pub(super) fn key_of(arena: &Arena, handle: Handle) -> &[u8] {
    Entry::new(arena.get(handle)).key()
}

/// Sorts the handles of distinct keys by those keys.
fn sorted(handles: impl Iterator<Item = Handle>, arena: &Arena) -> impl ExactSizeIterator<Item = Handle> {
    let mut keys: Vec<_> =
        handles.map(|handle| Sorting { head: 0, rest: key_of(arena, handle), handle }).collect();
    sort(&mut keys);
    keys.into_iter().map(|key| key.handle)
}

/// Sorts keys by the seven bytes after their common prefix, and then each group that these leave equal. The entries lie
/// all over the arena, and keys may share hundreds of bytes, so comparing whole keys would be several times slower.
/// Each level of the recursion takes at least seven bytes off the keys.
fn sort(keys: &mut [Sorting<'_>]) {
    let [first, _, ..] = &*keys else { return };
    let common = keys.iter().fold(first.rest, |common, key| match key.rest.starts_with(common) {
        true => common,
        false => &common[..common.iter().zip(key.rest).take_while(|(a, b)| a == b).count()],
    });
    for key in &mut *keys {
        key.rest = &key.rest[common.len()..];
        let mut head = [0; 8];
        head.iter_mut().zip(key.rest).for_each(|(to, from)| *to = *from);
        head[7] = key.rest.len().min(8) as u8;
        key.head = u64::from_be_bytes(head);
    }
    keys.sort_unstable_by_key(|key| key.head);
    keys.chunk_by_mut(|a, b| a.head == b.head && a.rest.len() >= 8).for_each(sort);
}
