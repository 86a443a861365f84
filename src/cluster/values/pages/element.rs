//! Looks up or changes one name of a hash, a set or a sorted set in pages, as most commands do. This needs none of the
//! lists that `head` sorts for several names.

use super::edit::Put;
use super::head::{NAMES, Paged, SCORES, named, pair};
use super::node::Order;
use super::path::{InPlace, Path};
use super::{Fault, Patience};
use crate::kind::Kind;
use bytes::{Buf, Bytes};
use smallvec::SmallVec;

/// The result of [`Paged::look_up`].
#[derive(Debug)]
pub(crate) struct Lookup(Path);

impl Lookup {
    /// The value in the form that [`Paged::find`] returns.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.0.entry.as_deref().map(|entry| pair(entry).1)
    }

    pub(crate) fn into_value(self) -> Option<Bytes> {
        let mut entry = self.0.entry?;
        entry.advance(entry.len() - pair(&entry).1.len());
        Some(entry)
    }
}

impl Paged<'_> {
    pub(crate) fn look_up(&mut self, name: &[u8]) -> Result<Lookup, Fault> {
        let (tree, key) = ((&self.roots[NAMES], Order::Names), named(name, &[]));
        if let Some(path) = self.sheaf.descend(tree, &key)? {
            return Ok(Lookup(path));
        }
        let mut found = Vec::new();
        self.sheaf.seek(tree, 0, &[key], &mut found)?;
        Ok(Lookup(Path::unknown(found.pop().and_then(|found| found.entry))))
    }

    /// Like [`Paged::update`], for one name. A `lookup` of that name saves a search, and must be newer than any change.
    pub(crate) fn update_one(
        &mut self,
        (name, value): (&[u8], Option<&[u8]>),
        lookup: Option<Lookup>,
    ) -> Result<usize, Fault> {
        let value_bytes = value.map_or(0, <[u8]>::len);
        if name.len() + value_bytes > self.sheaf.page_cache.page_bytes() {
            return self.update([(name, value)].into_iter());
        }
        let entry = named(name, value.unwrap_or_default());
        let (key, new) = (&entry[..entry.len() - value_bytes], value.map(|_| &entry[..]));
        let path = lookup.map(|Lookup(path)| path);
        // A transaction's commit may run on another release than its trial, so the count of work must not depend on
        // whether a search was saved.
        path.iter().for_each(|path| self.sheaf.page_cache.count_visits(path.visited_bytes));
        let old = self.put_one((NAMES, Order::Names), (key, new), path)?;
        let bytes = self.bytes + new.map_or(0, <[u8]>::len);
        self.bytes = bytes.saturating_sub(old.as_ref().map_or(0, Bytes::len));
        if self.kind == Kind::SortedSet {
            self.move_member(name, old.as_deref().map(|entry| pair(entry).1), value)?;
        }
        Ok(old.is_some().into())
    }

    /// Changes a member's entry in the tree of scores. Like [`Paged::put`], it begins with the lower key.
    fn move_member(&mut self, member: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) -> Result<(), Fault> {
        let mut scores = [(new, true), (old.filter(|_| old != new), false)];
        scores.sort_unstable();
        let (mut key, mut patience) = (SmallVec::<u8, 64>::new(), Patience::default());
        for (score, stays) in scores {
            let Some(score) = score else { continue };
            key.clear();
            key.extend_from_slice_copy(score);
            key.extend_from_slice_copy(member);
            patience.bear(self.put_one((SCORES, Order::Bytes), (&key, stays.then_some(&key)), None))?;
        }
        patience.end()
    }

    /// Gives a key of one tree a new entry, or removes it. Returns the old entry.
    fn put_one(
        &mut self,
        (tree, order): (usize, Order),
        (key, entry): (&[u8], Option<&[u8]>),
        mut path: Option<Path>,
    ) -> Result<Option<Bytes>, Fault> {
        let root = &mut self.roots[tree];
        if path.is_none() {
            path = self.sheaf.descend((root, order), key)?;
        }
        if let Some(path) = &mut path
            && let InPlace::Done(body) = self.sheaf.put_in_place((root, order), path, entry)?
        {
            if let Some(body) = body {
                *root = self.sheaf.root((root.height, order), body)?;
            }
            return Ok(path.entry.take());
        }
        let put = Put { key: Bytes::copy_from_slice(key), entry: entry.map(Bytes::copy_from_slice) };
        Ok(self.put((tree, order), &mut vec![put])?.pop())
    }
}
