//! A node of a tree, and the pages of one collection.
//!
//! ```text
//! page        | height u8 | length | item | length | item | ...       numbers and lengths are LEB128
//! at height 0 an item is an entry
//! above       | entries below it | page number | separator |
//! ```
//! In a sorted tree, the entries before a child are below its separator, and its own are not. A separator that has
//! [`SEPARATOR_BYTES_MAX`] may have been cut, so it says nothing of keys that begin with it. That of a first child is
//! never read.

use super::name::{self, PageName};
use super::{Book, Fault};
use crate::values::prefixed::{split_prefixed, write_prefixed};
use bytes::Bytes;
use std::cmp::Ordering;
use std::ops::Range;

pub(super) const SEPARATOR_BYTES_MAX: usize = 64;
/// The hash that the entries of [`Order::Names`] begin with.
pub(super) const HASH_BYTES: usize = 4;
/// More than any tree has. It bounds the depth of recursion.
pub(super) const HEIGHT_MAX: u8 = 48;

/// How the entries of a tree are ordered.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Order {
    /// As they were put.
    Places,
    /// As bytes.
    Bytes,
    /// As bytes, where an entry is `hash | length | name | value` and no name occurs twice.
    Names,
    /// As bytes, where an entry is `key | value | length of the key, u16` and no key begins with another.
    Keyed,
}

/// A page, or a root in a head.
#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) height: u8,
    /// The entries below it.
    pub(super) count: usize,
    /// Its items.
    pub(super) body: Bytes,
}

/// An entry, or a reference to a child.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Item<'a> {
    /// As it is in a body.
    pub(super) raw: &'a [u8],
    /// The entry, or the separator.
    pub(super) text: &'a [u8],
    pub(super) count: usize,
    pub(super) page: u64,
}

/// Where one key belongs in a node of a sorted tree.
#[derive(Clone, Debug)]
pub(super) struct Spot<'a> {
    /// The child that is to have it, or the entry that has it.
    pub(super) item: Option<Item<'a>>,
    /// The bytes of that item in the body, or the empty range where the entry would be.
    pub(super) bytes: Range<usize>,
    /// The entries before it.
    pub(super) rank: usize,
}

/// The pages of one collection.
#[derive(Debug)]
pub(super) struct Sheaf<'a> {
    pub(super) book: &'a Book<'a>,
    /// That of the page that was last used.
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

    /// Its items, whose counts add up to its own.
    pub(super) fn items(&self) -> Result<Vec<Item<'_>>, Fault> {
        Some(items(self.height, &self.body)?).filter(|items| total(items) == self.count).ok_or(Fault::Damaged)
    }

    /// Finds the place of a key that [`is_short`]. It stops there and lists no items, so a command on one
    /// element is spared the list that [`items`](Self::items) builds.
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
                // Most entries differ from the key in their first bytes, where their values play no part.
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
    pub(super) fn new(book: &'a Book<'a>, name: PageName<'_>, next: u64) -> Self {
        Self { book, key: name.first_key(), next }
    }

    /// The child that an item of a node of this height refers to.
    pub(super) fn child(&mut self, height: u8, item: &Item<'_>) -> Result<Node, Fault> {
        let book = self.book;
        let page = book.get(self.key(item.page))?;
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
        self.book.set(key, Some([&[height], body].concat().into()), page.is_none()).map(|()| number)
    }

    pub(super) fn delete(&mut self, page: u64) -> Result<(), Fault> {
        let key = Bytes::copy_from_slice(self.key(page));
        self.book.set(key, None, false)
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

/// Whether separators alone say where a key belongs, because none that was cut can be its start.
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
    write_number(out, count as u64);
    write_number(out, page);
    out.extend_from_slice(&separator[..separator.len().min(SEPARATOR_BYTES_MAX)]);
    // Its length is below 128, and so takes one byte.
    out[start] = (out.len() - start - 1) as u8;
}

/// The body of a leaf.
pub(super) fn leaf(entries: &[Bytes]) -> Vec<u8> {
    let mut body = Vec::with_capacity(entries.iter().map(|entry| entry.len() + 2).sum());
    entries.iter().for_each(|entry| write_prefixed(&mut body, entry));
    body
}

pub(super) fn write_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Reads a number of at most 49 bits, so that sums of a few cannot overflow.
#[inline]
pub(super) fn take_number(bytes: &mut &[u8]) -> Result<u64, Fault> {
    if let [byte @ ..0x80, rest @ ..] = *bytes {
        *bytes = rest;
        return Ok(u64::from(*byte));
    }
    let mut number = 0;
    for (at, &byte) in bytes.iter().enumerate().take(7) {
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            *bytes = &bytes[at + 1..];
            return Ok(number);
        }
    }
    Err(Fault::Damaged)
}
