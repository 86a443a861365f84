//! The scripts that a node has in memory, and the keys under which SCRIPT LOAD stores them for all nodes.

use super::{Digest, Script};
use crate::limits::{REDIS_SCRIPT_BYTES_MAX, REDIS_SCRIPTS_BYTES};
use crate::reply::Reply;
use bytes::Bytes;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::peer::Address;
use std::collections::BTreeMap;

/// What follows [`Address::PREFIX`] in the internal keys that store scripts, and in the key that lists them.
const MARK: &[u8] = b"-s";
/// The least number of bytes that a script is charged for. A short script takes about that much once it is compiled.
const SCRIPT_BYTES_MIN: usize = 2048;

/// The texts of the scripts that a node's clients have used lately.
#[derive(Debug, Default)]
pub struct Library(Recent<Bytes>);

/// A cache of recently used scripts, in two generations. When the new generation fills half of the room, the old one is
/// dropped.
#[derive(Debug)]
pub(super) struct Recent<T> {
    /// The new generation. Each item comes with the length of its script's text.
    new: BTreeMap<Digest, (T, usize)>,
    old: BTreeMap<Digest, (T, usize)>,
    new_bytes: usize,
    pub(super) budget: Budget,
}

impl Library {
    /// Keeps a script.
    ///
    /// # Errors
    /// The script is longer than the limit.
    pub fn add(&mut self, text: &[u8]) -> Result<Script, Reply> {
        if text.len() > REDIS_SCRIPT_BYTES_MAX {
            return Err(Reply::error(format!(
                "ERR a script may have at most {REDIS_SCRIPT_BYTES_MAX} bytes"
            )));
        }
        let digest = Digest::of(text);
        Ok(self.find(digest).unwrap_or_else(|| {
            // A slice would keep the whole receive buffer alive.
            let text = Bytes::copy_from_slice(text);
            self.0.insert(digest, text.clone(), text.len());
            Script { digest, text }
        }))
    }

    /// Lowers the room for scripts to suit a node's memory budget.
    pub fn set_budget(&mut self, budget: Budget) {
        self.0.budget = budget;
    }

    /// Forgets all scripts.
    pub fn clear(&mut self) {
        self.0 = Recent { budget: self.0.budget, ..Recent::default() };
    }

    pub fn find(&mut self, digest: Digest) -> Option<Script> {
        self.0.get(digest).map(|text| Script { digest, text })
    }

    /// The number of scripts in the library.
    #[cfg(test)]
    pub(super) fn count(&self) -> usize {
        self.0.new.len() + self.0.old.len()
    }
}

impl<T> Default for Recent<T> {
    fn default() -> Self {
        Self { new: BTreeMap::new(), old: BTreeMap::new(), new_bytes: 0, budget: Budget::default() }
    }
}

impl<T: Clone> Recent<T> {
    /// Adds an item that is not in the cache.
    pub(super) fn insert(&mut self, digest: Digest, item: T, text_bytes: usize) {
        if self.new_bytes >= (self.budget.scale(REDIS_SCRIPTS_BYTES) / 2).max(2 * REDIS_SCRIPT_BYTES_MAX) {
            (self.old, self.new_bytes) = (std::mem::take(&mut self.new), 0);
        }
        self.new_bytes += text_bytes.max(SCRIPT_BYTES_MIN);
        self.new.insert(digest, (item, text_bytes));
    }

    pub(super) fn get(&mut self, digest: Digest) -> Option<T> {
        if let Some((item, _)) = self.new.get(&digest) {
            return Some(item.clone());
        }
        let (item, text_bytes) = self.old.remove(&digest)?;
        self.insert(digest, item.clone(), text_bytes);
        Some(item)
    }
}

impl Digest {
    /// The reserved key whose value is the script's text.
    #[must_use]
    pub fn key(self) -> Key {
        [Address::PREFIX, MARK, &self.0].concat().into()
    }
}

/// The reserved key whose value is the digests of a database's scripts, one after the other.
#[must_use]
pub fn index_key() -> Key {
    [Address::PREFIX, MARK].concat().into()
}

/// Whether a key of a strong keyspace is that of a script, or the index.
#[must_use]
pub fn is_script_key(key: &[u8]) -> bool {
    let digest = key.strip_prefix(Address::PREFIX).and_then(|rest| rest.strip_prefix(MARK));
    digest.is_some_and(|digest| [0, size_of::<Digest>()].contains(&digest.len()))
}
