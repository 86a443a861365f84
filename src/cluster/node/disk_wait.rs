//! Work that waits for values from the disk.
//!
//! ```text
//! the engine says "on disk" --> DiskWait --every value read, or found damaged--> Event::Loaded(Ok)
//!                                        --deadline, or the disk refuses--> Event::Loaded(Err)
//! ```
//! The waiter then starts its step again with the values. So it sees every change made meanwhile, and a merge never
//! waits.

use super::pending::{Owner, RowId};
use gtstore_engine::{Engine, Gathered, Loaded, ReadDone, ReadFault, ReadId, Wanted};
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::client::Rejection;
use std::collections::BTreeMap;

/// All waits for the disk, by their entries in the table of pending work.
#[derive(Debug, Default)]
pub struct DiskWaits {
    waits: BTreeMap<RowId, DiskWait>,
    reads: BTreeMap<ReadId, RowId>,
}

/// A step of a request or a background task that is suspended until the values that it needs are read from disk.
#[derive(Debug)]
pub struct DiskWait {
    /// Receives the outcome.
    pub waiter: Owner,
    /// The pending request that is notified of the outcome; by default the wait's own entry in the pending table.
    pub row: Option<RowId>,
    pub deadline: Instant,
    /// Whether the wait counts as a request that a client awaits. False if that request is already counted by its own
    /// entry in the pending table.
    pub is_owed: bool,
    loaded: Loaded,
    reads: Vec<ReadId>,
    /// Why a value that exists was not read.
    refused: Option<Rejection>,
}

impl DiskWait {
    /// A wait for the `wanted` values. `loaded` has the values that earlier waits of the same step have read.
    pub fn new(waiter: Owner, loaded: &Loaded, wanted: &[Wanted], deadline: Instant) -> Self {
        Self::for_reads(waiter, loaded, wanted.iter().map(|wanted| wanted.read).collect(), deadline)
    }

    /// Like [`new`](Self::new), for the values that these reads bring.
    pub fn for_reads(waiter: Owner, loaded: &Loaded, reads: Vec<ReadId>, deadline: Instant) -> Self {
        Self { waiter, row: None, deadline, is_owed: false, loaded: loaded.clone(), reads, refused: None }
    }

    /// Has the outcome sent to a pending request that the waiter already has.
    pub fn for_row(self, row: RowId) -> Self {
        Self { row: Some(row), ..self }
    }

    /// Counts the wait as a request that a client waits for.
    pub fn owed(self) -> Self {
        Self { is_owed: true, ..self }
    }

    /// The values, or why the waiter has to go on without them.
    pub fn outcome(self, now: Instant) -> Result<Loaded, Rejection> {
        match self.refused {
            Some(reason) if self.reads.is_empty() => Err(reason),
            None if now < self.deadline => Ok(self.loaded),
            Some(_) | None => Err(Rejection::Expired),
        }
    }
}

impl DiskWaits {
    pub fn insert(&mut self, id: RowId, wait: DiskWait) {
        self.reads.extend(wait.reads.iter().map(|&read| (read, id)));
        self.waits.insert(id, wait);
    }

    pub fn remove(&mut self, id: RowId) -> Option<DiskWait> {
        let wait = self.waits.remove(&id)?;
        for read in &wait.reads {
            self.reads.remove(read);
        }
        Some(wait)
    }

    /// Passes a finished read to the engine. Returns the wait that it completes, if any.
    pub fn on_read(&mut self, done: ReadDone, engine: &mut Engine) -> Option<RowId> {
        let read = done.id;
        let brought = match engine.on_gathered(&done) {
            Some(gathered) => gathered,
            None => {
                // The engine's own reads, for compaction and scrub, give no value.
                let (name, value) = engine.on_read(done)?;
                value.map(|bytes| Gathered { values: vec![(name, bytes)], again: Vec::new() })
            }
        };
        let id = self.reads.remove(&read)?;
        let wait = self.waits.get_mut(&id)?;
        wait.reads.retain(|&awaited| awaited != read);
        match brought {
            Ok(Gathered { values, again }) => {
                wait.loaded.extend(values);
                self.reads.extend(again.iter().map(|&read| (read, id)));
                wait.reads.extend(again);
            }
            Err(ReadFault::Busy) => wait.refused = Some(Rejection::Overloaded),
            // Retrying this disk is no use; another owner's may work.
            Err(ReadFault::Failed) => wait.refused = Some(Rejection::NoQuorum),
            // The engine has noted the damage, and will not ask for the value again.
            Err(ReadFault::Missing | ReadFault::Damaged) => {}
        }
        wait.reads.is_empty().then_some(id)
    }

    /// The waiter of each wait.
    pub fn waiters(&self) -> impl Iterator<Item = Owner> {
        self.waits.values().map(|wait| wait.waiter)
    }
}
