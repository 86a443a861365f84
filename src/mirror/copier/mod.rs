//! Brings keys of the copy up to date with the source. Each key changes atomically, and every step is idempotent.
//!
//! | file | owns |
//! |---|---|
//! | this one | which keys are copied, and what is remembered of them |
//! | `strong` | storing values in a strong copy |
//! | `eventual` | storing siblings in an eventual one |
//! | `collection` | copying one collection: whole, as a patch, or through a draft |
//! | `gathered` | the pages that have been read, and those that are still needed |
//! | `strays` | deleting the keys that the source lacks |
//! | `older` | reading and writing in clusters below level 11 |

mod collection;
mod eventual;
mod gathered;
mod older;
mod strays;
mod strong;

pub use gathered::Gathered;

use crate::Error;
use crate::clusters::{Notice, Side};
use crate::echoes::Echoes;
use crate::ends::{Ends, Read, about};
use crate::limits::{GET_BYTES, SOURCE_GETS_MAX};
use collection::Copied;
use gtstore_protocol::client::{Answer, Call};
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::{Reason, Version};
use gtstore_protocol::wire::watch::WatchEvent;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(crate) struct Copier {
    pub(crate) echoes: Echoes,
    /// The large collections of which only the changed pages need to be sent next time.
    copied: BTreeMap<Key, Copied>,
    /// Collections that could not be copied. The copy does not count as complete while there are any.
    debts: BTreeSet<Key>,
    /// The keys that the current call of `copy` has changed in the copy.
    changed: Vec<Key>,
    /// The number of keys that the copy had and the source lacked when the full copy began; 0 if they were not counted.
    counted_strays: u64,
}

/// A key, and what the source has under it.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) key: Key,
    state: State,
}

#[derive(Debug)]
enum State {
    /// The key's values. The list is empty if the key does not exist.
    Values(Vec<Version>),
    Collection,
    /// A string whose value the watch did not send with its event. It is fetched with the request that reads
    /// collections, and may be far larger than the bytes that such a request first asks for.
    LongString,
}

/// Why keys are copied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Mode {
    /// The copy was empty, so it lacks the keys.
    First,
    /// The keys have changed at the source.
    Changed,
    /// The copy may have the keys already, so large values are compared before they are sent.
    Again,
    /// Another client may have changed the keys in the copy. The caller needs to know which of them differed.
    Suspect,
}

impl Change {
    pub(crate) fn of_event(event: WatchEvent) -> Option<Self> {
        let (key, state) = match event {
            WatchEvent::Put { key, entry, .. } => (key, State::Values(entry.values)),
            WatchEvent::Deleted { key, .. } => (key, State::Values(Vec::new())),
            WatchEvent::Collection { key, kind, .. } if kind == "string" => (key, State::LongString),
            WatchEvent::Collection { key, .. } => (key, State::Collection),
            _ => return None,
        };
        // The key is remembered for a while. As a slice it would keep its batch, with all values, in memory.
        Some(Self { key: Key::copy_from_slice(&key), state })
    }

    fn is_absent(&self) -> bool {
        matches!(&self.state, State::Values(values) if values.is_empty())
    }
}

impl Copier {
    /// Copies keys, each of which may occur only once in `changes`. Returns the keys that are known to have differed.
    pub(crate) fn copy(
        &mut self,
        ends: &mut Ends<'_>,
        changes: Vec<Change>,
        mode: Mode,
    ) -> Result<Vec<Key>, Error> {
        let (mut plain, mut large) = (Vec::new(), Vec::new());
        for Change { key, state } in changes {
            self.debts.remove(&key);
            if mode == Mode::Suspect || !matches!(state, State::Collection) {
                self.copied.remove(&key);
            }
            match state {
                State::Values(values) => plain.push((key, values)),
                state => large.push(Change { key, state }),
            }
        }
        match ends.target.keyspace.id.is_strong() {
            true => self.store_strings(ends, plain, mode)?,
            false => self.store_siblings(ends, plain)?,
        }
        self.copy_collections(ends, large, mode)?;
        Ok(std::mem::take(&mut self.changed))
    }

    pub(crate) fn has_debts(&self) -> bool {
        !self.debts.is_empty()
    }

    /// Retries the collections that could not be copied earlier.
    pub(crate) fn pay_debts(&mut self, ends: &mut Ends<'_>) -> Result<(), Error> {
        let owed = self.debts.iter().map(|key| Change { key: key.clone(), state: State::Collection });
        self.copy(ends, owed.collect(), Mode::Again).map(drop)
    }

    /// Compares keys with the source, and copies those that differ. Returns whether the watch of the source may have
    /// seen a different state of one of the keys than this comparison did. The watch must then be restarted.
    pub(crate) fn repair(&mut self, ends: &mut Ends<'_>, suspects: Vec<Key>) -> Result<bool, Error> {
        let (mut may_differ, mut has_repaired) = (false, false);
        for keys in suspects.chunks(SOURCE_GETS_MAX) {
            let changes = read_source(ends, keys)?;
            may_differ |= !changes.iter().all(Change::is_absent);
            let repaired = self.copy(ends, changes, Mode::Suspect)?;
            if !repaired.is_empty() {
                // In an eventual keyspace, the owner that was read may lack a key that the watch has seen at another
                // owner.
                may_differ |= !ends.source.keyspace.id.is_strong();
                has_repaired = true;
                ends.clusters.tell(Notice::Repaired(repaired));
            }
        }
        if has_repaired {
            // Keys of the copy had to be repaired. Check whether the copy has been given a size limit, because it would
            // then evict those keys again after every repair.
            ends.check_copy()?;
        }
        Ok(may_differ)
    }

    /// Records the digest that a write has left a key with, so that the watch of the copy recognises the write.
    fn note_written(&mut self, ends: &mut Ends<'_>, key: Key, digest: u64, is_changed: bool) {
        self.changed.extend(is_changed.then(|| key.clone()));
        if ends.target.keyspace.is_current {
            self.echoes.expect(key, digest, ends.clusters.now().mono);
        }
    }
}

/// Gets keys from the source.
fn read_source(ends: &mut Ends<'_>, keys: &[Key]) -> Result<Vec<Change>, Error> {
    let get = |key| Read { call: Call::Get { item: ends.source.item(key) }, bytes: GET_BYTES };
    let outcomes = ends.read_all(Side::Source, keys.iter().map(get).collect())?;
    let mut changes = Vec::new();
    for (key, outcome) in keys.iter().zip(outcomes) {
        let state = match outcome {
            Ok(Answer::Found { values, .. }) => State::Values(values),
            Ok(_) => State::Values(Vec::new()),
            Err(error) if error.reason == Some(Reason::WRONG_KIND) => State::Collection,
            Err(error) => return Err(about(Side::Source, key, &error)),
        };
        changes.push(Change { key: key.clone(), state });
    }
    // A get addresses its keyspace by name. If the source was deleted and created again meanwhile, every key would seem
    // absent.
    if changes.iter().any(Change::is_absent) {
        ends.check_source()?;
    }
    Ok(changes)
}
