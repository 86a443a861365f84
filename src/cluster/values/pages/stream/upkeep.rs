//! The cleanup at the end of each write to a stream. It deletes a bounded part of the data that is marked for deletion,
//! and moves the newest entries from the key's own value into pages. So no trim fails because of its size, and a stream
//! that is trimmed with each new entry seldom writes a page. What a write leaves is [waste](crate::waste).

use super::{LEAVES, NEWEST, OLDER, RECORD_BYTES, RECORDS, State, Trees, doubling, join};
use crate::limits::{PAGES_WRITTEN_BYTES_MAX, REBUILT_BYTES, STREAM_RECLAIMED_BYTES};
use crate::pages::edit::Splice;
use crate::pages::node::{self, Node, Order, Sheaf};
use crate::pages::{Fault, PageName};
use crate::prefixed::write_prefixed;
use bytes::Bytes;

impl Trees<'_> {
    /// Ends a change, and returns the key's new value.
    pub(crate) fn finish(mut self, key: &[u8]) -> Result<Bytes, Fault> {
        let page_cache = self.sheaf.page_cache;
        if self.state.id.is_none() {
            self.reclaim(usize::MAX)?;
        } else if self.has_waste() && page_cache.written_bytes() < PAGES_WRITTEN_BYTES_MAX / 4 {
            self.shrink_within_limits()?;
        }
        self.close(key)
    }

    /// Deletes about this many bytes of the data that is marked for deletion, or copies a rest of up to
    /// `copied_bytes_max`. Returns the key's new value, and whether marked data is left.
    pub(crate) fn shed(
        mut self,
        key: &[u8],
        bytes: usize,
        copied_bytes_max: Option<usize>,
    ) -> Result<(Bytes, bool), Fault> {
        match copied_bytes_max {
            Some(kept_bytes_max) => self.shrink(bytes, kept_bytes_max)?,
            None => self.reclaim(bytes)?,
        }
        let has_more = self.has_marked();
        Ok((self.close(key)?, has_more))
    }

    /// Whether any data is marked for deletion.
    pub(crate) fn has_marked(&self) -> bool {
        !self.state.dropped.is_empty() || self.state.trimmed > 0
    }

    /// Whether so much data is marked for deletion that it is worth writing pages for.
    pub(crate) fn has_waste(&self) -> bool {
        !self.state.dropped.is_empty() || self.state.trimmed >= self.trim_step().min(self.len().max(1))
    }

    /// Moves what no longer fits the key's own value into pages, and encodes that value.
    fn close(mut self, key: &[u8]) -> Result<Bytes, Fault> {
        let page_cache = self.sheaf.page_cache;
        if self.state.id.is_none() && self.head_bytes() > page_cache.page_bytes() {
            let id = page_cache.source.new_id();
            (self.state.id, self.sheaf) = (Some(id), Sheaf::new(page_cache, PageName { owner: key, id }, 0));
        }
        if self.state.id.is_some() {
            self.pass_on()?;
        }
        Ok(self.encode())
    }

    /// The stream as one value without pages, unless that would have far more than `bytes_max` bytes. Its pages are not
    /// deleted.
    pub(crate) fn into_flat(mut self, bytes_max: usize) -> Result<Option<Bytes>, Fault> {
        Ok(self.flatten(bytes_max)?.then(|| self.encode()))
    }

    /// Deletes as much of the data that is marked for deletion as the limits on one atomic write allow. The command
    /// does not need this cleanup, so it must not fail because of it.
    ///
    /// Sizes are averages, so a portion may have far more pages than expected, and each write would fail at that same
    /// portion. So smaller portions are tried. The smallest fits even if each item has a page to itself.
    fn shrink_within_limits(&mut self) -> Result<(), Fault> {
        let (page_cache, state) = (self.sheaf.page_cache, self.state.clone());
        let mark = page_cache.mark();
        for divisor in [1, 8, 128] {
            let bytes = STREAM_RECLAIMED_BYTES / divisor;
            match if divisor == 1 { self.shrink(bytes, REBUILT_BYTES.1) } else { self.reclaim(bytes) } {
                // Leave a quarter of each limit free, because the command's own entry is yet to be written.
                Ok(())
                    if page_cache.written_bytes() <= PAGES_WRITTEN_BYTES_MAX / 4 * 3
                        && page_cache.has_memory_to_spare() =>
                {
                    break;
                }
                Ok(()) | Err(Fault::ReadsTooMuch | Fault::WritesTooMuch | Fault::HoldsTooMuch) => {
                    page_cache.undo(mark);
                    self.state = state.clone();
                }
                Err(fault) => return Err(fault),
            }
        }
        Ok(())
    }

    /// Deletes about `bytes` of the data that is marked for deletion. If more is marked and at most `kept_bytes_max`
    /// stay, it copies the rest into the key's own value instead, and the old pages become orphans.
    fn shrink(&mut self, bytes: usize, kept_bytes_max: usize) -> Result<(), Fault> {
        let is_mostly_gone =
            self.state.bytes_of(self.state.trimmed) > bytes && self.bytes() <= kept_bytes_max;
        if is_mostly_gone && self.flatten(kept_bytes_max)? { Ok(()) } else { self.reclaim(bytes) }
    }

    /// Deletes about this many bytes of the trimmed entries, and of the dropped records.
    fn reclaim(&mut self, bytes: usize) -> Result<(), Fault> {
        self.delete_trimmed(self.state.trimmed.min((bytes / self.state.bytes_of(1).max(1)).max(1)))?;
        let mut room = (bytes / RECORD_BYTES).max(1);
        while room > 0
            && let Some(prefix) = self.state.dropped.last()
        {
            let places = self.find_records(&[prefix.to_vec(), [prefix, &[u8::MAX][..]].concat()])?;
            let all = places[0].0..places[1].0;
            let count = all.len().min(room);
            if count > 0 {
                self.splice(RECORDS, 0, std::slice::from_ref(&(all.start..all.start + count)))?;
            }
            self.state.dropped.pop_if(|_| count == all.len());
            room -= count.max(1);
        }
        Ok(())
    }

    /// Moves the entries and records that have accumulated in the key's own value into pages.
    fn pass_on(&mut self) -> Result<(), Fault> {
        let (page_bytes, roots) = (self.sheaf.page_cache.page_bytes(), &mut self.state.roots);
        if roots[RECORDS].height == 0 && roots[RECORDS].body.len() > page_bytes / 2 {
            let body = self.sheaf.lift(Order::Keyed, 0..1, roots[RECORDS].body.to_vec())?;
            roots[RECORDS] = self.sheaf.root((1, Order::Keyed), body)?;
        }
        if roots[NEWEST].body.len() > page_bytes / 2 {
            let entries = std::mem::replace(&mut roots[NEWEST], Node::empty(0)).body;
            let (leaves, mut body) =
                (self.sheaf.lift(Order::Keyed, 0..1, entries.to_vec())?, roots[LEAVES].body.to_vec());
            let entry = node::take_item(0, &mut &entries[..])?.ok_or(Fault::Damaged)?;
            let leaf = node::take_item(1, &mut &leaves[..])?.ok_or(Fault::Damaged)?;
            // The new leaf follows other leaves, so it needs a separator.
            node::write_child(&mut body, leaf.count, leaf.page, Order::Keyed.key(entry.text));
            body.extend_from_slice(&leaves[leaf.raw.len()..]);
            roots[LEAVES] = Node::of(1, body)?;
        }
        if roots[LEAVES].body.len() > page_bytes / 8 {
            let leaves = std::mem::replace(&mut roots[LEAVES], Node::empty(1)).body;
            let splice = Splice { height: 1, removed: &[], added: Some((roots[OLDER].count, &leaves)) };
            let body = self.sheaf.splice((&roots[OLDER], Order::Keyed), 0, splice)?;
            self.replace(OLDER, body)?;
        }
        Ok(())
    }

    /// Reads the whole stream into the key's own value. Returns false, and changes nothing, if it has more than
    /// `bytes_max` bytes.
    fn flatten(&mut self, bytes_max: usize) -> Result<bool, Fault> {
        let (mut entries, mut records) = (Vec::new(), Vec::new());
        for range in doubling(0..self.len()) {
            self.read_entries(range)?.iter().for_each(|entry| write_prefixed(&mut entries, entry));
            if entries.len() > bytes_max {
                return Ok(false);
            }
        }
        for range in doubling(0..self.state.roots[RECORDS].count) {
            for (key, value) in self.records(&[range])? {
                if !self.state.dropped.iter().any(|prefix| key.starts_with(prefix)) {
                    write_prefixed(&mut records, &join(&key, &value));
                }
            }
            if entries.len() + records.len() > bytes_max {
                return Ok(false);
            }
        }
        self.state = State { bytes: entries.len(), ..State::empty() };
        (self.state.roots[NEWEST], self.state.roots[RECORDS]) =
            (Node::of(0, entries)?, Node::of(0, records)?);
        Ok(true)
    }
}
