//! Turns the entries of one keyspace into clients' writes, so that a cluster of any shape can take them.
//!
//! The keyspace must be empty, and a strong one must have a name that ends in `.restoring`.

use crate::limits::{WRITES_AT_ONCE, WRITTEN_BYTES_AT_ONCE};
use crate::{Entry, Error, Value};
use gtstore_protocol::client::{Call, Item, Outcome};
use gtstore_protocol::text;
use gtstore_protocol::types::{Key, Stamp, WallMs};
use gtstore_protocol::wire::client::{Action, Command, Condition, Reason, Status};
use std::collections::BTreeSet;

/// The cluster, as a restore sees it.
pub trait Writes {
    /// Makes calls, many at a time, and returns their outcomes in the same order.
    fn call_all(&mut self, calls: Vec<Call>) -> Result<Vec<Outcome>, Error>;
}

/// What a restore has done.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Restored {
    pub keys: u64,
    /// Keys that were left out, because their values had expired since the backup.
    pub expired: u64,
    /// Keys that lack some of their siblings. Merged copies may have more than clients can write.
    pub crowded: BTreeSet<Key>,
}

/// Fills one keyspace.
#[derive(Debug)]
pub struct Restoring {
    keyspace: String,
    now: WallMs,
    calls: Vec<Call>,
    /// The key and the old version of each call.
    named: Vec<(Key, u64)>,
    bytes: usize,
    /// One of the calls is for the key of a collection.
    has_collection: bool,
    done: Restored,
}

impl Restoring {
    /// `now` is the time of the cluster that is filled.
    #[must_use]
    pub fn new(keyspace: &str, now: WallMs) -> Self {
        let (calls, named, bytes, has_collection, done) = Default::default();
        Self { keyspace: keyspace.to_owned(), now, calls, named, bytes, has_collection, done }
    }

    /// Takes the next entry.
    pub fn add(&mut self, entry: Entry, writes: &mut dyn Writes) -> Result<(), Error> {
        // A leader removes the pages whose collection it does not find.
        let must_wait = self.has_collection && entry.is_page();
        if must_wait || self.calls.len() >= WRITES_AT_ONCE || self.bytes >= WRITTEN_BYTES_AT_ONCE {
            self.send(writes)?;
        }
        let (before, is_key) = (self.calls.len(), !entry.is_page());
        self.bytes += entry.bytes();
        for Value { kind, version, expiry, bytes } in entry.values {
            if expiry.is_some_and(|at| at <= self.now) {
                continue;
            }
            // A later time than the last that can be named is as good as none.
            let item = Item {
                ttl_ms: expiry.and_then(WallMs::as_ttl),
                ..Item::new(&self.keyspace, entry.key.clone())
            };
            self.calls.push(match entry.keyspace.is_strong() {
                true => Command::new(Condition::Always, Action::Restore { kind, value: bytes, version })
                    .call(item),
                // Without a context, each becomes a sibling.
                false => Call::Put { item, value: bytes, context: None },
            });
            self.named.push((entry.key.clone(), version));
            self.has_collection |= kind != 0;
        }
        let count = if self.calls.len() > before { &mut self.done.keys } else { &mut self.done.expired };
        *count += u64::from(is_key);
        Ok(())
    }

    /// The keys that it has taken so far.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.done.keys
    }

    /// Returns once all writes are acknowledged.
    pub fn finish(mut self, writes: &mut dyn Writes) -> Result<Restored, Error> {
        self.send(writes).map(|()| self.done)
    }

    fn send(&mut self, writes: &mut dyn Writes) -> Result<(), Error> {
        (self.bytes, self.has_collection) = (0, false);
        let outcomes = writes.call_all(std::mem::take(&mut self.calls))?;
        for ((key, version), outcome) in self.named.drain(..).zip(outcomes) {
            if outcome
                .as_ref()
                .is_err_and(|error| matches!(error.reason, Some(Reason::TooManySiblings { .. })))
            {
                self.done.crowded.insert(key);
            } else {
                check(&key, version, outcome)?;
            }
        }
        Ok(())
    }
}

fn check(key: &[u8], version: u64, outcome: Outcome) -> Result<(), Error> {
    let about =
        |why: &dyn std::fmt::Display| format!("the key {} cannot be written: {why}", text::quoted(key));
    match outcome.map(|answer| answer.effect().map_or(Status::Applied, |effect| effect.status)) {
        Ok(Status::Applied) => Ok(()),
        Ok(Status::Unmet) => Err(Error::Refused(about(&format_args!(
            "its version would go back: it is of {}, and the cluster's clocks are behind; set them right",
            text::utc(Stamp(version).wall().0)
        )))),
        Ok(status) => Err(Error::Refused(about(&status))),
        Err(error) if error.may_pass() => Err(Error::Unavailable(about(&error))),
        Err(error) => Err(Error::Refused(about(&error))),
    }
}
