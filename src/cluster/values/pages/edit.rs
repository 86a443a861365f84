//! Changes the B-tree of a large collection. One pass makes any number of changes, and writes each page that they touch
//! once.
//!
//! A node's new body (its encoded items) may have any size. The parent merges it with a neighbour or splits it into
//! pages.

use super::node::{self, HEIGHT_MAX, Item, Node, Order, Sheaf};
use super::path::InPlace;
use super::read::overlapping;
use super::{Fault, Patience};
use crate::prefixed::write_prefixed;
use bytes::Bytes;
use std::ops::Range;

/// A change of a sorted tree.
#[derive(Debug)]
pub(super) struct Put {
    pub(super) key: Bytes,
    /// The new entry for the key; `None` removes it.
    pub(super) entry: Option<Bytes>,
}

/// A change of the items at one height, by the positions of their entries.
#[derive(Clone, Copy, Debug)]
pub(super) struct Splice<'a> {
    /// The height of the items. Above 0, whole subtrees are moved, so the pages of removed items are not deleted.
    pub(super) height: u8,
    /// The positions to remove. The ranges are ascending, disjoint and not empty.
    pub(super) removed: &'a [Range<usize>],
    /// Encoded items to insert, and the present position of the entry before which they go.
    pub(super) added: Option<(usize, &'a [u8])>,
}

/// A child, with its new body if that has changed.
type Part<'a> = (Item<'a>, Option<Vec<u8>>);

impl AsRef<[u8]> for Put {
    fn as_ref(&self) -> &[u8] {
        &self.key
    }
}

impl Sheaf<'_> {
    /// A node's body after changes with ascending keys. The entries that they replace are appended to `old`.
    pub(super) fn put(
        &mut self,
        (node, order): (&Node, Order),
        mut puts: &[Put],
        old: &mut Vec<Bytes>,
    ) -> Result<Vec<u8>, Fault> {
        if let [put] = puts
            && let Some(path) = self.descend((node, order), &put.key)?
            && let InPlace::Done(body) = self.put_in_place((node, order), &path, put.entry.as_deref())?
        {
            old.extend(path.entry);
            return Ok(body.unwrap_or_else(|| node.body.to_vec()));
        }
        let items = node.items()?;
        if node.height == 0 || items.is_empty() {
            let (mut body, mut items) = (Vec::with_capacity(node.body.len() + 64), &items[..]);
            for Put { key, entry } in puts {
                let before;
                (before, items) =
                    items.split_at(items.partition_point(|item| order.key(item.text) < &key[..]));
                before.iter().for_each(|item| body.extend_from_slice(item.raw));
                if let [item, rest @ ..] = items
                    && order.key(item.text) == &key[..]
                {
                    old.push(node.body.slice_ref(item.text));
                    items = rest;
                }
                entry.iter().for_each(|entry| write_prefixed(&mut body, entry));
            }
            items.iter().for_each(|item| body.extend_from_slice(item.raw));
            return self.lift(order, 0..node.height, body);
        }
        let (mut parts, mut patience) = (Vec::with_capacity(items.len()), Patience::default());
        for (item, share) in items.iter().zip(self.route((node.height, order), &items, puts)?) {
            let (own, mut body);
            ((own, puts), body) = (puts.split_at(share), None);
            if share > 0
                && let Some(child) = patience.bear(self.child(node.height, item))?
            {
                body = patience.bear(self.put((&child, order), own, old))?.filter(|body| *body != child.body);
            }
            parts.push((*item, body));
        }
        patience.end()?;
        self.assemble((node.height, order), parts)
    }

    /// Returns a node's body after a splice. `start` is the position of the node's first entry.
    pub(super) fn splice(
        &mut self,
        (node, order): (&Node, Order),
        mut start: usize,
        Splice { height, removed, mut added }: Splice<'_>,
    ) -> Result<Vec<u8>, Fault> {
        let (mut rest, end) = (&node.body[..], start + node.count);
        if node.height <= height || rest.is_empty() {
            let mut body = Vec::with_capacity(node.body.len() + added.map_or(0, |(_, items)| items.len()));
            while start < end {
                let item = node::take_item(node.height, &mut rest)?.ok_or(Fault::Damaged)?;
                body.extend_from_slice(added.take_if(|(at, _)| *at <= start).unwrap_or_default().1);
                if overlapping(removed, start..start + item.count).is_empty() {
                    body.extend_from_slice(item.raw);
                }
                start += item.count;
            }
            if start != end || !rest.is_empty() {
                return Err(Fault::Damaged);
            }
            body.extend_from_slice(added.unwrap_or_default().1);
            return self.lift(order, height..node.height, body);
        }
        let items = node.items()?;
        let (mut parts, mut patience) = (Vec::with_capacity(items.len()), Patience::default());
        for item in items {
            let span = start..start + item.count;
            let added = added.take_if(|(at, _)| *at < span.end || span.end == end);
            match (overlapping(removed, span.clone()), added) {
                ([], None) => parts.push((item, None)),
                ([all], None) if all.start <= span.start && span.end <= all.end => {
                    patience.bear(self.delete_tree(node.height, &item, height))?;
                }
                (removed, added) => {
                    let (child, own) = (self.child(node.height, &item), Splice { height, removed, added });
                    parts.push((
                        item,
                        patience.bear(child.and_then(|it| self.splice((&it, order), start, own)))?,
                    ));
                }
            }
            start = span.end;
        }
        patience.end()?;
        self.assemble((node.height, order), parts)
    }

    /// Makes the root node from its new items, and adds or removes levels as needed. A root is written with each
    /// change, so it is kept small. It is never a leaf.
    pub(super) fn root(&mut self, (height, order): (u8, Order), body: Vec<u8>) -> Result<Node, Fault> {
        let (mut root, bytes_max) = (Node::of(height, body)?, self.page_cache.page_bytes() / 8);
        loop {
            let mut rest = &root.body[..];
            root = match [(); 3].map(|()| node::take_item(root.height, &mut rest).ok().flatten()) {
                [None, ..] => return Ok(Node::empty(1)),
                [.., Some(_)] if root.body.len() > bytes_max && root.height < HEIGHT_MAX => {
                    let body = self.lift(order, root.height..root.height + 1, root.body.to_vec())?;
                    Node::of(root.height + 1, body)?
                }
                [Some(only), None, _] if root.height > 1 => {
                    let child = self.child(root.height, &only)?;
                    if child.body.len() > bytes_max / 2 {
                        return Ok(root);
                    }
                    self.delete(only.page)?;
                    child
                }
                _ => return Ok(root),
            };
        }
    }

    /// Writes the encoded items of a node of height `heights.start` into new pages, level by level. Returns the items
    /// of height `heights.end` that refer to those pages.
    pub(super) fn lift(
        &mut self,
        order: Order,
        heights: Range<u8>,
        mut body: Vec<u8>,
    ) -> Result<Vec<u8>, Fault> {
        for height in heights {
            let mut above = Vec::new();
            self.cut((height, order), &body, None, &mut above)?;
            body = above;
        }
        Ok(body)
    }

    /// Deletes all pages below some roots.
    pub(super) fn delete_trees(&mut self, roots: &[Node]) -> Result<(), Fault> {
        for root in roots.iter().filter(|root| root.height > 0) {
            root.items()?.iter().try_for_each(|item| self.delete_tree(root.height, item, 0))?;
        }
        Ok(())
    }

    /// Deletes a child of a node of this height, and the pages below it down to the height `lowest`. Pages of that
    /// height are deleted without being read.
    pub(super) fn delete_tree(&mut self, height: u8, item: &Item<'_>, lowest: u8) -> Result<(), Fault> {
        let mut patience = Patience::default();
        if height > lowest + 1 {
            let child = self.child(height, item)?;
            for item in child.items()? {
                patience.bear(self.delete_tree(child.height, &item, lowest))?;
            }
        }
        patience.end()?;
        self.delete(item.page)
    }

    /// Writes the changed children of a node to pages, and returns the node's encoded items.
    fn assemble(&mut self, (height, order): (u8, Order), mut parts: Vec<Part<'_>>) -> Result<Vec<u8>, Fault> {
        for (item, _) in parts.extract_if(.., |(_, body)| body.as_ref().is_some_and(Vec::is_empty)) {
            self.delete(item.page)?;
        }
        let (mut at, mut patience) = (0, Patience::default());
        while at < parts.len() {
            let bytes_max = self.bytes_max((height - 1, order));
            let is_small = parts[at].1.as_ref().is_some_and(|body| body.len() < bytes_max / 4);
            if is_small && parts.len() > 1 {
                let left = at.min(parts.len() - 2);
                let joined = patience.bear(self.join(height, &parts[left], &parts[left + 1]))?;
                if let Some(body) = joined.filter(|body| body.len() <= bytes_max) {
                    self.delete(parts.remove(left + 1).0.page)?;
                    (parts[left].1, at) = (Some(body), left);
                    continue;
                }
            }
            at += 1;
        }
        patience.end()?;
        let mut out = Vec::with_capacity(parts.iter().map(|(item, _)| item.raw.len()).sum::<usize>() + 32);
        for (item, body) in parts {
            match body {
                Some(body) => self.cut((height - 1, order), &body, Some(item), &mut out)?,
                None => out.extend_from_slice(item.raw),
            }
        }
        Ok(out)
    }

    /// Concatenates the encoded items of two neighbouring nodes.
    fn join(&mut self, height: u8, left: &Part<'_>, right: &Part<'_>) -> Result<Vec<u8>, Fault> {
        let mut body_of = |(item, body): &Part<'_>| match body {
            Some(body) => Ok(body.clone()),
            None => self.child(height, item).map(|child| child.body.to_vec()),
        };
        let (mut body, more) = (body_of(left)?, body_of(right)?);
        let mut rest = &more[..];
        if height > 1
            && let Some(first) = node::items(height - 1, &more)?.first()
        {
            node::write_child(&mut body, first.count, first.page, right.0.text);
            rest = &more[first.raw.len()..];
        }
        body.extend_from_slice(rest);
        Ok(body)
    }

    /// Splits a node's encoded items into pages of about equal size, and appends the references to those pages to
    /// `out`. The first page takes the place of `old`.
    fn cut(
        &mut self,
        (height, order): (u8, Order),
        mut body: &[u8],
        old: Option<Item<'_>>,
        out: &mut Vec<u8>,
    ) -> Result<(), Fault> {
        let (items, bytes_max) = (node::items(height, body)?, self.bytes_max((height, order)));
        let (mut rest, mut page, mut separator) =
            (&items[..], old.map(|it| it.page), old.unwrap_or_default().text);
        // An inner node gets at least two children. Otherwise a tree could grow as high as it has entries.
        let fewest = if height == 0 { 1 } else { 2 };
        while !rest.is_empty() {
            let (wanted, mut taken, mut bytes) = (body.len() / body.len().div_ceil(bytes_max), 0, 0);
            while let Some(next) = rest.get(taken)
                && (taken < fewest
                    || rest.len() - taken < fewest
                    || (bytes < wanted && bytes + next.raw.len() <= bytes_max))
            {
                (taken, bytes) = (taken + 1, bytes + next.raw.len());
            }
            let number = self.write(page.take(), height, &body[..bytes])?;
            node::write_child(out, node::total(&rest[..taken]), number, separator);
            separator = match rest.get(taken) {
                Some(next) if height > 0 => next.text,
                Some(next) if order != Order::Places => shortest_above(rest[taken - 1].text, next.text),
                Some(_) | None => &[],
            };
            (rest, body) = (&rest[taken..], &body[bytes..]);
        }
        Ok(())
    }

    /// The most bytes of a page. Each pop from a queue writes a leaf of its list, so the leaves of lists are smaller.
    pub(super) fn bytes_max(&self, (height, order): (u8, Order)) -> usize {
        (self.page_cache.page_bytes() / if (height, order) == (0, Order::Places) { 2 } else { 1 }).max(1)
    }
}

/// The shortest prefix of `right` that sorts above `left`.
fn shortest_above<'a>(left: &[u8], right: &'a [u8]) -> &'a [u8] {
    let common = left.iter().zip(right).take_while(|(left, right)| left == right).count();
    right.get(..=common).unwrap_or(right)
}
