//! The keys that a batch's commands use without naming them. They are appended to the batch's own keys.

use super::decode::Batch;
use crate::commands::{KeyIndex, Lack, Lister, Listings, Stored, Surroundings};
use crate::scripts::Interpreter;
use crate::single_key::{Held, Reprieve};
use bytes::Bytes;
use gtstore_protocol::types::WallMs;
use gtstore_protocol::wire::peer::Publication;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// What the leader provides to a batch with commands that may use keys they do not name, such as scripts.
#[derive(Clone, Copy)]
pub struct Outside<'a> {
    /// Gets a key that the batch does not have; none if it cannot be used now.
    pub fetch: &'a dyn Fn(&Bytes) -> Option<Held>,
    /// See [`Surroundings::index`].
    pub index: Option<&'a dyn KeyIndex>,
    /// The Lua interpreter; `None` if this node runs no scripts.
    pub scripts: Option<&'a Interpreter>,
    /// See [`Surroundings::receivers`].
    pub receivers: &'a dyn Fn(&Publication) -> u32,
    /// See [`Surroundings::write_quorum`].
    pub write_quorum: u8,
    /// The name of the keyspace.
    pub keyspace: &'a str,
}

/// The keys that were added to a batch while it ran, because a command has used them without naming them.
#[derive(Debug, Default)]
pub(super) struct Joined {
    keys: Vec<Bytes>,
    /// The index of each key, both the added ones and the batch's own. The map is filled when a command first uses a
    /// key that it does not name.
    places: BTreeMap<Bytes, usize>,
}

/// Supplies a script or a SORT with keys that it does not name. It holds the batch's keys while that command runs.
pub(super) struct Others<'a> {
    pub(super) outside: Outside<'a>,
    pub(super) batch: &'a Batch,
    pub(super) now: WallMs,
    pub(super) keys: RefCell<Lent>,
    /// The results of KEYS, SCAN or DBSIZE that were collected in advance and sent with a script.
    pub(super) listings: Listings,
}

#[derive(Debug, Default)]
pub(super) struct Lent {
    /// The value of each key, by the key's index in the batch.
    pub(super) held: Vec<Option<Held>>,
    pub(super) joined: Joined,
    /// The indexes of the keys that the running commands have fetched without naming them.
    pub(super) fetched: Vec<(usize, Reprieve)>,
    /// A command has needed something that is not available in this batch, such as a key that cannot be used now.
    pub(super) is_barred: bool,
    /// The first KEYS, SCAN or DBSIZE result that the script has needed but that was not sent with it. The script must
    /// run again once that result has been collected.
    pub(super) lack: Option<Lack>,
}

impl Joined {
    /// The key with the index `place`. The added keys follow the batch's own keys.
    #[inline]
    pub(super) fn key<'a>(&'a self, batch: &'a Batch, place: usize) -> &'a Bytes {
        batch.keys.get(place).map_or_else(|| &self.keys[place - batch.keys.len()], |it| &it.key)
    }
}

impl Others<'_> {
    fn place(&self, key: &Bytes, Lent { held, joined, .. }: &mut Lent) -> Option<usize> {
        if joined.places.is_empty() {
            joined.places.extend(self.batch.keys.iter().map(|it| it.key.clone()).zip(0..));
        }
        if let Some(&place) = joined.places.get(key) {
            return Some(place);
        }
        held.push(Some(super::is_plain_key(key).then(|| (self.outside.fetch)(key))??));
        joined.keys.push(key.clone());
        joined.places.insert(key.clone(), held.len() - 1);
        Some(held.len() - 1)
    }
}

impl Surroundings for Others<'_> {
    fn fetch(&self, key: &Bytes) -> Option<Option<Stored>> {
        let keys = &mut *self.keys.borrow_mut();
        let found = self.place(key, keys).and_then(|place| Some((place, keys.held[place].clone()?.stored)));
        keys.is_barred |= found.is_none();
        let (place, mut stored) = found?;
        keys.fetched.push((place, Reprieve::grant(&mut stored, self.now)));
        Some(stored)
    }

    fn lister(&self) -> Option<&dyn Lister> {
        self.keys.borrow_mut().is_barred |= self.listings.is_empty();
        (!self.listings.is_empty()).then_some(self)
    }

    fn index(&self) -> Option<&dyn KeyIndex> {
        self.outside.index
    }

    fn interpreter(&self) -> Option<&Interpreter> {
        self.outside.scripts
    }

    fn receivers(&self, message: &Publication) -> u32 {
        (self.outside.receivers)(message)
    }

    fn write_quorum(&self) -> u8 {
        self.outside.write_quorum
    }

    fn database(&self) -> Option<u8> {
        gtstore_protocol::ring::database_number(self.outside.keyspace)
    }

    fn stopwatch(&self) -> Option<&crate::timing::Stopwatch> {
        self.batch.stopwatch.as_ref()
    }
}

impl Lister for Others<'_> {
    fn listings(&self) -> &Listings {
        &self.listings
    }

    fn want(&self, lack: Lack) {
        self.keys.borrow_mut().lack.get_or_insert(lack);
    }
}

impl std::fmt::Debug for Others<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Others").field("keys", &self.keys).finish_non_exhaustive()
    }
}
