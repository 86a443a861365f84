//! A node of a tree, and the pages of one collection.
//!
//! ```text
//! page        | height u8 | length | item | length | item | ...       numbers and lengths are LEB128
//! at height 0 an item is an entry
//! above       | entries below it | page number | separator |
//! ```
//! In a sorted tree, a child's entries sort at or above its separator, and those of earlier children sort below it. A
//! separator of [`SEPARATOR_BYTES_MAX`] bytes may be truncated, so it cannot place a key that begins with it. The
//! separator of a first child is never read.

use super::name::{self, PageName};
use super::{Fault, PageCache};
use crate::prefixed::{split_prefixed, write_prefixed};
use bytes::Bytes;
use gtstore_protocol::leb128;
use std::cmp::Ordering;
use std::ops::Range;

pub(super) const SEPARATOR_BYTES_MAX: usize = 64;
/// The length of the hash that the entries of [`Order::Names`] begin with.
pub(super) const HASH_BYTES: usize = 4;
/// A height that no real tree reaches. It bounds the depth of recursion.
pub(super) const HEIGHT_MAX: u8 = 48;

/// How the entries of a tree are ordered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Order {
    /// By position, as the entries were inserted.
    Places,
    /// Sorted as bytes.
    Bytes,
    /// Sorted as bytes, where an entry is `hash | length | name | value` and no name occurs twice.
    Names,
    /// Sorted as bytes, where an entry is `key | value | length of the key, u16` and no key begins with another.
    Keyed,
}

/// A node of a B-tree: either a page, or a root, which is stored in the key's own value.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) height: u8,
    /// The number of entries in the node's subtree.
    pub(super) count: usize,
    /// The node's encoded items.
    pub(super) body: Bytes,
}

/// An entry, or a reference to a child.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Item<'a> {
    /// The item's bytes, as they are in a node's body.
    pub(super) raw: &'a [u8],
    /// The entry, or the separator.
    pub(super) text: &'a [u8],
    pub(super) count: usize,
    pub(super) page: u64,
}

/// Where one key belongs in a node of a sorted tree.
#[derive(Clone, Debug)]
pub(super) struct Spot<'a> {
    /// The child in whose subtree the key belongs, or in a leaf the entry that has the key.
    pub(super) item: Option<Item<'a>>,
    /// The range of the item in the node's body, or the empty range where the entry would be.
    pub(super) bytes: Range<usize>,
    /// The number of the node's entries before this spot.
    pub(super) rank: usize,
}

/// The pages of one collection.
#[derive(Debug)]
pub(super) struct Sheaf<'a> {
    pub(super) page_cache: &'a PageCache<'a>,
    /// The key of the page that was last used. Only its number changes from page to page.
    key: Vec<u8>,
    /// The number for the next new page.
    pub(super) next: u64,
}

impl Order {
    /// The part of an entry that decides its place.
    pub(super) fn key(self, entry: &[u8]) -> &[u8] {
        if self == Self::Keyed {
            let key = entry
                .split_last_chunk()
                .and_then(|(rest, &length)| rest.get(..u16::from_be_bytes(length).into()));
            return key.unwrap_or_default();
        }
        let value = entry.get(HASH_BYTES..).filter(|_| self == Self::Names).and_then(split_prefixed);
        &entry[..entry.len() - value.map_or(0, |(_, value)| value.len())]
    }
}

impl Node {
    pub(super) const fn empty(height: u8) -> Self {
        Self { height, count: 0, body: Bytes::new() }
    }

    pub(super) fn of(height: u8, body: Vec<u8>) -> Result<Self, Fault> {
        let (mut count, mut rest) = (0_usize, &body[..]);
        while let Some(item) = take_item(height, &mut rest)? {
            count = count.saturating_add(item.count);
        }
        Ok(Self { height, count, body: body.into() })
    }

    /// Decodes the node's items, and checks that their counts add up to the node's count.
    pub(super) fn items(&self) -> Result<Vec<Item<'_>>, Fault> {
        Some(items(self.height, &self.body)?).filter(|items| total(items) == self.count).ok_or(Fault::Damaged)
    }

    /// Finds where a key belongs in this node. The key must satisfy [`is_short`]. The search stops at that position, so
    /// a command on one element avoids the list that [`items`](Self::items) allocates.
    pub(super) fn locate(&self, order: Order, key: &[u8]) -> Result<Spot<'_>, Fault> {
        let (mut rest, mut spot, mut passed) = (&self.body[..], Spot { item: None, bytes: 0..0, rank: 0 }, 0);
        while let Some(item) = take_item(self.height, &mut rest)? {
            let (start, end) = (spot.bytes.end, self.body.len() - rest.len());
            if self.height > 0 {
                if start > 0 && key.iter().lt(item.text) {
                    break;
                }
                spot = Spot { item: Some(item), bytes: start..end, rank: passed };
            } else {
                // Compare the raw bytes first. Most entries differ from the key early on, so there is no need to find
                // where the entry's key ends and its value begins.
                let differing =
                    item.text.iter().zip(key).map(|(own, wanted)| own.cmp(wanted)).find(|it| it.is_ne());
                match differing.unwrap_or_else(|| order.key(item.text).len().cmp(&key.len())) {
                    Ordering::Less => spot = Spot { item: None, bytes: end..end, rank: passed + 1 },
                    Ordering::Equal => spot = Spot { item: Some(item), bytes: start..end, rank: passed },
                    Ordering::Greater => break,
                }
            }
            passed += item.count;
            if passed > self.count || (rest.is_empty() && passed < self.count) {
                return Err(Fault::Damaged);
            }
        }
        if self.body.is_empty() && self.count > 0 { Err(Fault::Damaged) } else { Ok(spot) }
    }
}

impl<'a> Sheaf<'a> {
    pub(super) fn new(page_cache: &'a PageCache<'a>, name: PageName<'_>, next: u64) -> Self {
        Self { page_cache, key: name.first_key(), next }
    }

    /// The child that an item of a node of this height refers to.
    pub(super) fn child(&mut self, height: u8, item: &Item<'_>) -> Result<Node, Fault> {
        let page_cache = self.page_cache;
        let page = page_cache.get(self.key(item.page))?;
        match page.first() {
            Some(&own) if Some(own) == height.checked_sub(1) => {
                Ok(Node { height: own, count: item.count, body: page.slice(1..) })
            }
            Some(_) | None => Err(Fault::Damaged),
        }
    }

    /// Replaces a page, or makes a new one. Returns its number.
    pub(super) fn write(&mut self, page: Option<u64>, height: u8, body: &[u8]) -> Result<u64, Fault> {
        let number = page.unwrap_or(self.next);
        self.next += u64::from(page.is_none());
        let key = Bytes::copy_from_slice(self.key(number));
        self.page_cache.set(key, Some([&[height], body].concat().into()), page.is_none()).map(|()| number)
    }

    pub(super) fn delete(&mut self, page: u64) -> Result<(), Fault> {
        let key = Bytes::copy_from_slice(self.key(page));
        self.page_cache.set(key, None, false)
    }

    pub(super) fn key(&mut self, page: u64) -> &[u8] {
        name::renumber(&mut self.key, page);
        &self.key
    }
}

pub(super) fn items(height: u8, mut body: &[u8]) -> Result<Vec<Item<'_>>, Fault> {
    let mut items = Vec::with_capacity((body.len() / 6).min(256));
    while let Some(item) = take_item(height, &mut body)? {
        items.push(item);
    }
    Ok(items)
}

/// Takes the first item off a body, unless that is empty.
#[inline(always)]
pub(super) fn take_item<'a>(height: u8, body: &mut &'a [u8]) -> Result<Option<Item<'a>>, Fault> {
    if body.is_empty() {
        return Ok(None);
    }
    let (mut text, rest) = split_prefixed(body).ok_or(Fault::Damaged)?;
    let (count, page) = if height == 0 { (1, 0) } else { (take_number(&mut text)?, take_number(&mut text)?) };
    let raw = std::mem::replace(body, rest);
    let item = Item { raw: &raw[..raw.len() - rest.len()], text, count: count as usize, page };
    if count == 0 { Err(Fault::Damaged) } else { Ok(Some(item)) }
}

/// Whether separators alone decide where a key belongs. That is so if the key is too short to begin with a truncated
/// separator.
pub(super) fn is_short(key: &[u8]) -> bool {
    key.len() < SEPARATOR_BYTES_MAX
}

pub(super) fn total(items: &[Item<'_>]) -> usize {
    items.iter().fold(0, |sum, item| sum.saturating_add(item.count))
}

/// Appends the item for a child.
pub(super) fn write_child(out: &mut Vec<u8>, count: usize, page: u64, separator: &[u8]) {
    let start = out.len();
    out.push(0);
    leb128::write(out, count as u64);
    leb128::write(out, page);
    out.extend_from_slice(&separator[..separator.len().min(SEPARATOR_BYTES_MAX)]);
    // The item's length is below 128, and so takes one byte.
    out[start] = (out.len() - start - 1) as u8;
}

/// Encodes entries as the items of a leaf.
pub(super) fn leaf(entries: &[Bytes]) -> Vec<u8> {
    let mut body = Vec::with_capacity(entries.iter().map(|entry| entry.len() + 2).sum());
    entries.iter().for_each(|entry| write_prefixed(&mut body, entry));
    body
}

/// Reads a number of at most 49 bits, so that sums of a few cannot overflow.
#[inline]
pub(super) fn take_number(bytes: &mut &[u8]) -> Result<u64, Fault> {
    let (number, rest) =
        leb128::split(bytes).filter(|(number, _)| *number < 1 << 49).ok_or(Fault::Damaged)?;
    *bytes = rest;
    Ok(number)
}
