//! Stores values in a strong copy, each with its pages in one atomic step.

use super::collection::Copied;
use super::{Copier, Mode, older};
use crate::clusters::Side;
use crate::ends::{Ends, Read, reply_in};
use crate::limits::{CALL_BYTES, COMPARED_BYTES_MIN, CURSORS_MAX};
use crate::{Error, mismatch};
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::Version;
use gtstore_protocol::wire::watch::digest_of_values;
use gtstore_values::commands::{Kind, Stored};
use gtstore_values::mirror::{Base, Cursor, NumberedPage, Order, Reply};

/// A key's next value in the copy.
#[derive(Debug)]
pub(super) struct Store {
    pub(super) key: Key,
    pub(super) stored: Option<Stored>,
    pub(super) base: Base,
    pub(super) pages: Vec<NumberedPage>,
    /// The position in the source's journal from which the next read of this collection continues.
    pub(super) cursor: Option<Cursor>,
    /// At least one page had to be sent because the copy did not have it.
    pub(super) has_new_pages: bool,
}

impl Store {
    fn string(key: Key, value: Option<&Version>) -> Self {
        let stored = value.map(|it| Stored {
            kind: Kind::String,
            bytes: it.value.clone(),
            expiry_ms: it.expiry.map(|at| at.0),
        });
        Self { key, stored, base: Base::Nothing, pages: Vec::new(), cursor: None, has_new_pages: false }
    }

    pub(super) fn bytes(&self) -> usize {
        let pages = self.pages.iter().map(|page| page.bytes.as_ref().map_or(0, |bytes| bytes.len()));
        CALL_BYTES
            + self.key.len()
            + self.stored.as_ref().map_or(0, |it| it.bytes.len())
            + pages.sum::<usize>()
    }
}

impl Copier {
    pub(super) fn store_strings(
        &mut self,
        ends: &mut Ends<'_>,
        mut strings: Vec<(Key, Vec<Version>)>,
        mode: Mode,
    ) -> Result<(), Error> {
        if matches!(mode, Mode::Again | Mode::Suspect) && ends.target.keyspace.is_current {
            let is_long = |(_, values): &(Key, Vec<Version>)| {
                values.iter().any(|it| it.value.len() >= COMPARED_BYTES_MIN)
            };
            let long;
            (long, strings) = strings.into_iter().partition(is_long);
            strings.extend(self.differing(ends, long)?);
        }
        let stores = strings.into_iter().map(|(key, values)| Store::string(key, values.last()));
        self.store_all(ends, stores.collect()).map(drop)
    }

    /// Stores values in the copy. Returns the keys that were not stored because the pages that they build on have
    /// changed or are gone.
    pub(super) fn store_all(
        &mut self,
        ends: &mut Ends<'_>,
        mut stores: Vec<Store>,
    ) -> Result<Vec<Key>, Error> {
        if !ends.target.keyspace.is_current {
            return older::store_all(ends, stores).map(|()| Vec::new());
        }
        let writes = stores.iter_mut().map(|Store { key, stored, base, pages, .. }| {
            let order = Order::Store { base: *base, stored: stored.take(), pages: std::mem::take(pages) };
            ends.target.writing(key.clone(), &order)
        });
        let (writes, mut outdated) = (writes.collect(), Vec::new());
        for (Store { key, cursor, has_new_pages, .. }, reply) in
            stores.into_iter().zip(ends.order_all(writes)?)
        {
            self.copied.remove(&key);
            match reply {
                Reply::Stored(receipt) => {
                    if self.copied.len() >= CURSORS_MAX {
                        self.copied.pop_first();
                    }
                    self.copied.extend(
                        cursor.map(|cursor| (key.clone(), Copied { cursor, version: receipt.version })),
                    );
                    self.note_written(ends, key, receipt.digest, receipt.is_changed || has_new_pages);
                }
                Reply::Outdated => outdated.push(key),
                _ => return Err(mismatch()),
            }
        }
        Ok(outdated)
    }

    /// Returns the strings whose digest in the copy differs from that of the source's value.
    fn differing(
        &mut self,
        ends: &mut Ends<'_>,
        strings: Vec<(Key, Vec<Version>)>,
    ) -> Result<Vec<(Key, Vec<Version>)>, Error> {
        let look = |(key, _): &(Key, _)| Read {
            call: ends.target.asking(key, &Order::Look),
            bytes: CALL_BYTES + key.len(),
        };
        let outcomes = ends.read_all(Side::Target, strings.iter().map(look).collect())?;
        let mut differing = Vec::new();
        for ((key, values), outcome) in strings.into_iter().zip(outcomes) {
            let digest = digest_of_values(values.iter().map(|it| (&it.value[..], it.expiry)));
            match reply_in(Side::Target, &key, outcome)? == Reply::Digest(digest) {
                true => self.note_written(ends, key, digest, false),
                false => differing.push((key, values)),
            }
        }
        Ok(differing)
    }
}
