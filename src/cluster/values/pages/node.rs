//! A node of a tree, and the pages of one collection.
//!
//! ```text
//! page        | height u8 | length | item | length | item | ...       numbers and lengths are LEB128
//! at height 0 an item is an entry
//! above       | entries below it | page number | separator |
//! ```
//! In a sorted tree, a child's entries sort at or above its separator, and those of earlier children sort below it. A
//! separator of [`SEPARATOR_BYTES_MAX`] bytes may be truncated, so it cannot place a key that begins with it. The
//! separator of a first child means nothing.

use super::name::PageName;
use super::{Fault, PageCache};
use crate::prefixed::{split_prefixed, write_prefixed};
use bytes::{Buf, Bytes};
use gtstore_protocol::leb128;
use smallvec::SmallVec;
use std::cmp::Ordering;
use std::ops::Range;

pub(super) const SEPARATOR_BYTES_MAX: usize = 64;
/// The length of the hash that the entries of [`Order::Names`] begin with.
pub(super) const HASH_BYTES: usize = 4;
/// A height that no real tree reaches. It bounds the depth of recursion.
pub(super) const HEIGHT_MAX: u8 = 48;
/// A search among children compares one separator in this many, and then those between two of them.
const STRIDE: usize = 8;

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
    id: u64,
    owner: SmallVec<u8, 48>,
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
}

impl<'a> Sheaf<'a> {
    pub(super) fn new(page_cache: &'a PageCache<'a>, name: PageName<'_>, next: u64) -> Self {
        Self { page_cache, id: name.id, owner: SmallVec::from(name.owner), next }
    }

    pub(super) fn name(&self) -> PageName<'_> {
        PageName { owner: &self.owner, id: self.id }
    }

    /// The child that an item of a node of this height refers to.
    pub(super) fn child(&mut self, height: u8, item: &Item<'_>) -> Result<Node, Fault> {
        let mut body = self.page_cache.read(self.name(), item.page)?;
        match body.try_get_u8() {
            Ok(own) if Some(own) == height.checked_sub(1) => {
                Ok(Node { height: own, count: item.count, body })
            }
            Ok(_) | Err(_) => Err(Fault::Damaged),
        }
    }

    /// Replaces a page, or makes a new one. Returns its number.
    pub(super) fn write(&mut self, page: Option<u64>, height: u8, body: &[u8]) -> Result<u64, Fault> {
        let number = page.unwrap_or(self.next);
        self.next += u64::from(page.is_none());
        let bytes = Some([&[height], body].concat().into());
        self.page_cache.write((self.name(), number), bytes, page.is_none()).map(|()| number)
    }

    pub(super) fn delete(&mut self, page: u64) -> Result<(), Fault> {
        self.page_cache.write((self.name(), page), None, false)
    }
}

/// Finds where a key belongs in the body of a leaf that has `count` entries.
pub(super) fn locate_entry<'a>(
    (body, count): (&'a [u8], usize),
    order: Order,
    key: &[u8],
) -> Result<Spot<'a>, Fault> {
    let wanted =
        key.first_chunk().copied().unwrap_or_else(|| std::array::from_fn(|at| *key.get(at).unwrap_or(&0)));
    let (wanted, mut at, mut rank) = (u64::from_be_bytes(wanted), 0, 0);
    loop {
        // An entry is below the key if the eight bytes after its length are. That also holds if they reach beyond the
        // entry's key, since that key is then a prefix of the wanted one.
        while let Some(&[length @ ..0x80, ref first @ ..]) = body.get(at..).and_then(<[u8]>::first_chunk::<9>)
            && u64::from_be_bytes(*first) < wanted
        {
            (at, rank) = (at + 1 + usize::from(length), rank + 1);
        }
        let item = take_item(0, &mut body.get(at..).ok_or(Fault::Damaged)?)?;
        match item.map(|item| (item.raw.len(), order.key(item.text).cmp(key))) {
            Some((bytes, Ordering::Less)) => (at, rank) = (at + bytes, rank + 1),
            Some((bytes, Ordering::Equal)) if rank < count => {
                return Ok(Spot { item, bytes: at..at + bytes, rank });
            }
            Some((_, Ordering::Greater)) if rank < count => {
                return Ok(Spot { item: None, bytes: at..at, rank });
            }
            None if rank == count => return Ok(Spot { item: None, bytes: at..at, rank }),
            Some(_) | None => return Err(Fault::Damaged),
        }
    }
}

/// Finds the last child whose separator is not above a key, in the body of an inner node with `count` entries below it.
pub(super) fn locate_child<'a>((body, count): (&'a [u8], usize), key: &[u8]) -> Result<Spot<'a>, Fault> {
    let (mut rest, mut rank) = (body, 0);
    while let Some((ahead, passed)) = skip_children(rest)
        && take_item(1, &mut &ahead[..])?.is_some_and(|child| child.text <= key)
    {
        (rest, rank) = (ahead, rank + passed);
    }
    let Some(mut child) = take_item(1, &mut rest)? else {
        return if count == 0 { Ok(Spot { item: None, bytes: 0..0, rank }) } else { Err(Fault::Damaged) };
    };
    let end = loop {
        let (end, passed) = (body.len() - rest.len(), rank + child.count);
        match take_item(1, &mut rest)? {
            Some(next) if passed < count && next.text <= key => (child, rank) = (next, passed),
            Some(_) if passed < count => break end,
            None if passed == count => break end,
            Some(_) | None => return Err(Fault::Damaged),
        }
    };
    Ok(Spot { item: Some(child), bytes: end - child.raw.len()..end, rank })
}

/// Passes over [`STRIDE`] children by their lengths. Returns the rest of the body and the number of entries below them,
/// or `None` if there are fewer children or one has over 16,383 entries.
#[inline]
fn skip_children(body: &[u8]) -> Option<(&[u8], usize)> {
    let (mut at, mut passed) = (0, 0);
    for _ in 0..STRIDE {
        let &[length @ ..0x80, low, high] = body.get(at..at + 3)? else { return None };
        passed += match (low, high) {
            (..0x80, _) => usize::from(low),
            (_, ..0x80) => usize::from(low & 0x7f) | usize::from(high) << 7,
            _ => return None,
        };
        at += 1 + usize::from(length);
    }
    Some((body.get(at..)?, passed))
}

pub(super) fn items(height: u8, mut body: &[u8]) -> Result<Vec<Item<'_>>, Fault> {
    let mut items = Vec::with_capacity((body.len() / if height == 0 { 24 } else { 6 }).min(256));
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
#[inline(always)]
pub(super) fn take_number(bytes: &mut &[u8]) -> Result<u64, Fault> {
    let (number, rest) = match *bytes {
        [low @ ..0x80, rest @ ..] => (u64::from(*low), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
        _ => leb128::split(bytes).filter(|(number, _)| *number < 1 << 49).ok_or(Fault::Damaged)?,
    };
    *bytes = rest;
    Ok(number)
}
