//! Turns the entries of one keyspace into clients' writes, so that a cluster of any shape can take them.
//!
//! A strong keyspace must be empty, and have a name that ends in `.restoring`. An eventual one may be in use: no put
//! from here replaces a client's write, however late or often it arrives.

use crate::limits::{IDLE_ENTRIES_MAX, READS_AT_ONCE, WRITES_AT_ONCE, WRITTEN_BYTES_AT_ONCE};
use crate::{Entry, Error, Value};
use gtstore_protocol::client::{self, Answer, Call, Item, Outcome};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Conflict;
use gtstore_protocol::text;
use gtstore_protocol::types::{Key, Stamp, WallMs};
use gtstore_protocol::wire::client::{Action, Command, Condition, Reason, Status};
use std::collections::{BTreeSet, VecDeque};

/// The cluster, as a restore sees it.
pub trait Writes {
    /// Makes calls, many at a time, and returns their outcomes in the same order.
    fn call_all(&mut self, calls: Vec<Call>) -> Result<Vec<Outcome>, Error>;

    /// Begins writes without waiting for them. If `yields` is set they are puts into an `lww` keyspace, and must lose
    /// against every other write of their keys.
    fn begin(&mut self, writes: Vec<Call>, yields: bool) -> Result<(), Error>;

    /// The bytes of writes that should begin together, if the link to the cluster is too slow for the usual number.
    fn bytes_at_once(&self) -> usize {
        usize::MAX
    }

    /// Whether more writes may begin before the oldest have ended.
    fn has_room(&self) -> bool;

    /// Waits for the writes of the oldest [`begin`](Self::begin) that has not ended, and returns their outcomes in
    /// their order.
    fn end_oldest(&mut self) -> Result<Vec<Outcome>, Error>;
}

/// The keyspace that a restore writes to.
#[derive(Clone, Debug)]
pub struct Destination {
    pub keyspace: String,
    /// The keyspace's conflict policy, which matters only if the keyspace is eventual.
    pub conflict: Conflict,
    /// Clients may have written to the keyspace. Each key is then read first, and left alone if it exists.
    pub is_in_use: bool,
}

/// What a restore has done.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Restored {
    pub keys: u64,
    /// Keys that were left out, because their values had expired since the backup.
    pub expired: u64,
    /// Keys that were left out, because they exist.
    pub existing: u64,
    /// Keys that were restored without some of their siblings. A backup merges several copies, which can give more
    /// siblings than a client may write.
    pub crowded: BTreeSet<Key>,
}

/// Fills one keyspace.
#[derive(Debug)]
pub struct Restoring {
    destination: Destination,
    now: WallMs,
    planted: Planted,
    unsent: Vec<Unsent>,
    bytes: usize,
    /// The keys and saved versions of the writes that have begun, for each call of [`Writes::begin`].
    begun: VecDeque<Vec<(Key, u64)>>,
    /// The number of entries since writes last began.
    idle_entries: usize,
    /// Whether an unacknowledged write is for a collection's key. That write must complete before the collection's
    /// pages are sent.
    has_collection: bool,
    is_strong: bool,
    done: Restored,
}

/// The write of one value.
#[derive(Debug)]
struct Unsent {
    call: Call,
    key: Key,
    /// The version that the value had.
    version: u64,
}

impl Restoring {
    /// Starts restoring a keyspace. `now` is the destination cluster's time, by which expired values are left out.
    #[must_use]
    pub fn new(destination: Destination, now: WallMs, planted: Planted) -> Self {
        let (unsent, bytes, begun, idle_entries, has_collection, is_strong, done) = Default::default();
        Self {
            destination,
            now,
            planted,
            unsent,
            bytes,
            begun,
            idle_entries,
            has_collection,
            is_strong,
            done,
        }
    }

    /// Takes the next entry.
    pub fn add(&mut self, entry: Entry, writes: &mut dyn Writes) -> Result<(), Error> {
        // Write a collection's key before its pages, because a leader removes pages whose collection it cannot find.
        if self.has_collection && entry.is_page() {
            self.settle(writes)?;
        } else if self.unsent.len() >= WRITES_AT_ONCE
            || self.bytes >= WRITTEN_BYTES_AT_ONCE.min(writes.bytes_at_once())
        {
            self.send(writes)?;
        }
        self.pass_entry(writes)?;
        let (before, is_key) = (self.unsent.len(), !entry.is_page());
        self.bytes += entry.bytes();
        self.is_strong = entry.keyspace.is_strong();
        for Value { kind, version, expiry, bytes } in entry.values {
            if expiry.is_some_and(|at| at <= self.now) {
                continue;
            }
            let item = Item {
                ttl_ms: expiry.map(WallMs::as_ttl_ms),
                ..Item::new(&self.destination.keyspace, entry.key.clone())
            };
            let call = match self.is_strong {
                true => Command::new(Condition::Always, Action::Restore { kind, value: bytes, version })
                    .call(item),
                // Without a context, each of the key's values becomes a sibling.
                false => Call::Put { item, value: bytes, context: None },
            };
            self.unsent.push(Unsent { call, key: entry.key.clone(), version });
            self.has_collection |= kind != 0;
        }
        let count = if self.unsent.len() > before { &mut self.done.keys } else { &mut self.done.expired };
        *count += u64::from(is_key);
        Ok(())
    }

    /// Counts an entry of the backup. It must also be called for those that are left out, so that writes are not left
    /// unattended until it is too late to retry them.
    pub fn pass_entry(&mut self, writes: &mut dyn Writes) -> Result<(), Error> {
        self.idle_entries += 1;
        if self.idle_entries < IDLE_ENTRIES_MAX {
            return Ok(());
        }
        self.idle_entries = 0;
        self.end_begun(writes, |_| false)
    }

    /// The number of keys accepted so far, including those not yet written.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.done.keys
    }

    /// Returns once all writes are acknowledged.
    pub fn finish(mut self, writes: &mut dyn Writes) -> Result<Restored, Error> {
        self.settle(writes).map(|()| self.done)
    }

    /// Sends the unsent writes, and waits for all.
    fn settle(&mut self, writes: &mut dyn Writes) -> Result<(), Error> {
        self.has_collection = false;
        self.send(writes).and_then(|()| self.end_begun(writes, |_| false))
    }

    /// Begins the unsent writes, once there is room. The next entries are read while the cluster works on them.
    fn send(&mut self, writes: &mut dyn Writes) -> Result<(), Error> {
        (self.bytes, self.idle_entries) = (0, 0);
        self.end_begun(writes, |writes| writes.has_room())?;
        if self.destination.is_in_use {
            self.leave_existing(writes)?;
        }
        let (calls, named): (Vec<_>, Vec<_>) =
            self.unsent.drain(..).map(|Unsent { call, key, version }| (call, (key, version))).unzip();
        // Restored puts must not replace what clients have written, so in an `lww` keyspace they are sent as puts that
        // lose every conflict. A keyspace with siblings needs no such care: a put without a context replaces nothing.
        let yields = !self.is_strong
            && self.destination.conflict == Conflict::Lww
            && !self.planted.is(Mutant::RestoreOverWrites);
        self.begun.push_back(named);
        writes.begin(calls, yields)
    }

    /// Waits for the writes that have begun, the oldest first, until none is left or `is_enough` holds.
    fn end_begun(
        &mut self,
        writes: &mut dyn Writes,
        is_enough: fn(&dyn Writes) -> bool,
    ) -> Result<(), Error> {
        while let Some(named) = self.begun.pop_front_if(|_| !is_enough(writes)) {
            for ((key, version), outcome) in named.into_iter().zip(writes.end_oldest()?) {
                if outcome
                    .as_ref()
                    .is_err_and(|error| matches!(error.reason, Some(Reason::TooManySiblings { .. })))
                {
                    self.done.crowded.insert(key);
                } else {
                    check(&key, version, outcome)?;
                }
            }
        }
        Ok(())
    }

    /// Drops the writes of keys that already exist, because they would lose and remain as hidden siblings. Every other
    /// put gets its key's current context, because it would otherwise lose even against a tombstone or an expired
    /// value.
    fn leave_existing(&mut self, writes: &mut dyn Writes) -> Result<(), Error> {
        let keyspace = &self.destination.keyspace;
        let get = |unsent: &Unsent| Call::Get { item: Item::new(keyspace, unsent.key.clone()) };
        let mut existing = BTreeSet::new();
        // The values that come back may be far larger than those that are restored.
        for chunk in self.unsent.chunks_mut(READS_AT_ONCE) {
            let outcomes = writes.call_all(chunk.iter().map(get).collect())?;
            for (Unsent { call, key, .. }, outcome) in chunk.iter_mut().zip(outcomes) {
                match (outcome.map_err(|error| failure(key, &error))?, call) {
                    (Answer::Missing { context: seen, .. }, Call::Put { context, .. }) => {
                        *context = Some(seen);
                    }
                    _ => drop(existing.insert(key.clone())),
                }
            }
        }
        self.unsent.retain(|unsent| !existing.contains(&unsent.key));
        self.done.keys -= existing.len() as u64;
        self.done.existing += existing.len() as u64;
        Ok(())
    }
}

fn check(key: &[u8], version: u64, outcome: Outcome) -> Result<(), Error> {
    match outcome.map(|answer| answer.effect().map_or(Status::Applied, |effect| effect.status)) {
        Ok(Status::Applied) => Ok(()),
        Ok(Status::Unmet) => {
            let time = text::utc(Stamp(version).wall().0);
            let why = format!(
                "its version would go back: it is of {time}, and the cluster's clocks are behind; set them right"
            );
            Err(Error::Refused(about(key, &why)))
        }
        Ok(Status::WrongKind) => Err(Error::Refused(about(
            key,
            &"the cluster does not know its kind of value yet; see `gtstore cluster upgrade`",
        ))),
        Ok(status) => Err(Error::Refused(about(key, &status))),
        Err(error) => Err(failure(key, &error)),
    }
}

fn failure(key: &[u8], error: &client::Error) -> Error {
    let text = about(key, error);
    if error.may_pass() { Error::Unavailable(text + "; see `gtstore health`") } else { Error::Refused(text) }
}

fn about(key: &[u8], why: &dyn std::fmt::Display) -> String {
    format!("the key {} cannot be written: {why}", text::quoted(key))
}
