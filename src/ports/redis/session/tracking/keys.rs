//! The keys that clients of this node may have cached, each with its readers and with when it expires.
//!
//! A key stays until it changes, expires or is the oldest. A client that leaves is not searched for, because that would
//! take time in proportion to its keys.

use super::clients::ClientId;
use crate::limits::{REDIS_TRACKED_KEY_BYTES, REDIS_TRACKING_EXPIRY_WAIT_MS};
use crate::redis::run::Database;
use bytes::Bytes;
use gtstore_protocol::types::Instant;
use smallvec::SmallVec;
use std::collections::{BTreeMap, BTreeSet};

/// Numbers the entries in the order of their age. A key that is tracked again gets a new one.
pub(super) type Serial = u64;

#[derive(Debug, Default)]
pub(super) struct KeyTable {
    serials: BTreeMap<Name, Serial>,
    entries: BTreeMap<Serial, Entry>,
    /// Each entry's [`Entry::until`].
    timers: BTreeSet<(Instant, Serial)>,
    /// The serial of the next entry.
    pub(super) next: Serial,
    /// No leader has been asked for the expiries of the entries from this serial on.
    unasked: Serial,
    /// The approximate memory of all entries.
    pub(super) bytes: usize,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Name {
    pub(super) database: Database,
    pub(super) key: Bytes,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) name: Name,
    /// The clients that have read the key, in ascending order. Some may have left.
    pub(super) readers: SmallVec<ClientId, 2>,
    /// When the key is invalidated even without a change: at its expiry, or soon while that is unknown.
    until: Option<Instant>,
}

impl KeyTable {
    /// Adds a key that has no entry.
    pub(super) fn insert(&mut self, name: Name, now: Instant) -> Serial {
        let (serial, until) = (self.next, now.after_ms(REDIS_TRACKING_EXPIRY_WAIT_MS));
        let entry = Entry { name: name.clone(), readers: SmallVec::new(), until: Some(until) };
        (self.next, self.bytes) = (serial + 1, self.bytes + entry.bytes());
        self.serials.insert(name, serial);
        self.entries.insert(serial, entry);
        self.timers.insert((until, serial));
        serial
    }

    /// Adds a reader to an entry. Before the list grows, it loses the readers that are not `is_present`.
    /// Returns whether the reader is new.
    pub(super) fn add_reader(
        &mut self,
        serial: Serial,
        reader: ClientId,
        is_present: impl Fn(ClientId) -> bool,
    ) -> bool {
        let Some(entry) = self.entries.get_mut(&serial) else { return false };
        if entry.readers.binary_search(&reader).is_ok() {
            return false;
        }
        self.bytes -= entry.bytes();
        if entry.readers.len() == entry.readers.capacity() {
            entry.readers.retain(|id| is_present(*id));
            entry.readers.reserve(entry.readers.len());
        }
        entry.readers.insert(entry.readers.partition_point(|&id| id < reader), reader);
        self.bytes += entry.bytes();
        true
    }

    /// Takes a reader out of a key's entry. Returns whether it was there.
    pub(super) fn remove_reader(&mut self, name: &Name, reader: ClientId) -> bool {
        let Some(entry) = self.serials.get(name).and_then(|serial| self.entries.get_mut(serial)) else {
            return false;
        };
        entry.readers.binary_search(&reader).map(|at| entry.readers.remove(at)).is_ok()
    }

    pub(super) fn remove(&mut self, serial: Serial) -> Option<Entry> {
        let entry = self.entries.remove(&serial)?;
        self.serials.remove(&entry.name);
        entry.until.inspect(|&at| _ = self.timers.remove(&(at, serial)));
        self.bytes -= entry.bytes();
        Some(entry)
    }

    /// Records when an entry's key expires. An answer that comes too late is ignored: a field may have expired unseen
    /// between the client's read and that answer.
    pub(super) fn set_expiry(&mut self, serial: Serial, expiry: Option<Instant>, now: Instant) {
        let Some(entry) = self.entries.get_mut(&serial) else { return };
        let Some(until) = entry.until.filter(|&until| now < until) else { return };
        self.timers.remove(&(until, serial));
        self.timers.extend(expiry.map(|at| (at, serial)));
        entry.until = expiry;
    }

    /// Takes the oldest entry whose expiry has not been asked for.
    pub(super) fn take_unasked(&mut self) -> Option<(Serial, &Name)> {
        let (&serial, entry) = self.entries.range(self.unasked..).next()?;
        self.unasked = serial + 1;
        Some((serial, &entry.name))
    }

    pub(super) fn serial_of(&self, name: &Name) -> Option<Serial> {
        self.serials.get(name).copied()
    }

    pub(super) fn oldest(&self) -> Option<Serial> {
        self.entries.keys().next().copied()
    }

    /// An entry whose time is over.
    pub(super) fn expired(&self, now: Instant) -> Option<Serial> {
        self.timers.first().filter(|timer| timer.0 <= now).map(|timer| timer.1)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.timers.first().map(|timer| timer.0)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        REDIS_TRACKED_KEY_BYTES + self.name.key.len() + self.readers.capacity() * size_of::<ClientId>()
    }
}
