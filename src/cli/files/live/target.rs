//! The cluster's side of an import from a running Redis: the keyspace for each Redis database, its limits, and the
//! batches of commands that write to it.

use super::changes::Name;
use super::replica::{Batch, Outcome};
use super::survey::Survey;
use super::values::Room;
use super::{Live, Prior};
use crate::ask::{ask_each, ask_status};
use crate::exit::{CommandResult, Exit, Failure, exit_of};
use crate::files::collection::commands;
use crate::files::databases::keyspace_of;
use crate::files::load::create_database;
use crate::limits::{MOVE_BATCH_WAIT, MOVE_IN_FLIGHT_MAX, MOVE_IN_FLIGHT_MIN};
use crate::options::Format;
use crate::output::bytes_cell;
use crate::{credentials, deletion};
use bytes::Bytes;
use gtstore_admin::{survey, usage};
use gtstore_client::store::IN_FLIGHT;
use gtstore_client::{Error, ErrorKind, Listing, Store, StoreOptions, Target as Asked};
use gtstore_protocol::limits::REQUEST_TTL_MS;
use gtstore_protocol::ring::Table;
use gtstore_protocol::wire::client::{Rejection, Status};
use gtstore_values::DATABASE_NAMES;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

pub(super) struct Target {
    /// A separate client of the cluster, which Ctrl-C does not interrupt. An interruption would leave the outcomes of
    /// the writes in flight unknown.
    store: Store,
    table: Table,
    /// The keyspace of `-k`; empty if each database has its own.
    named: String,
    /// The only database that is copied, if the user has picked one.
    picked: Option<u64>,
    prior: Prior,
    /// How many batches may be in flight. It adapts, because a batch that waits too long has an unknown outcome.
    window: usize,
    /// The databases whose keyspaces are ready, and belong to this import.
    pub(super) claimed: BTreeSet<u64>,
}

/// The outcomes of some batches.
pub(super) struct Wave {
    pub(super) outcomes: Vec<Outcome>,
    /// The first failure that may pass.
    pub(super) trouble: Option<Error>,
}

impl Target {
    pub(super) fn open(options: &StoreOptions, asked: &Live) -> Result<Self, Failure> {
        let mut store = Store::open_with(options.clone(), credentials::current())?;
        let (table, named) = (store.table(Asked::Any)?, options.keyspace.clone());
        let (picked, prior) = (asked.database, asked.prior);
        Ok(Self { store, table, named, picked, prior, window: IN_FLIGHT, claimed: BTreeSet::new() })
    }

    pub(super) fn keyspace(&self, database: u64) -> String {
        if self.named.is_empty() { keyspace_of(database) } else { self.named.clone() }
    }

    /// What a database's keyspace can store; `None` if the database is left out.
    pub(super) fn room(&self, database: u64) -> Option<Room> {
        let limits = self.table.limits_named(&self.keyspace(database));
        let room =
            Room { value_bytes_max: limits.string_bytes_max(self.table.profile), level: self.table.level };
        self.takes(database).then_some(room)
    }

    pub(super) fn takes(&self, database: u64) -> bool {
        self.picked.is_none_or(|picked| picked == database)
    }

    /// How long a write whose outcome is unknown may still be on its way to its key's leader.
    pub(super) fn write_lifetime(&self) -> Duration {
        Duration::from_millis(u64::from(self.store.options().timeout_ms.max(REQUEST_TTL_MS)) + 1000)
    }

    /// One warning for each keyspace whose size limit is too small for its database, and one if the nodes together have
    /// too little free disk space for all copies of the data.
    pub(super) fn shortages(&mut self, survey: &Survey) -> Result<Vec<String>, Failure> {
        let (mut shortages, size) = (Vec::new(), |bytes| bytes_cell(Format::Table, bytes));
        for (&database, data) in &survey.databases {
            let keyspace = self.keyspace(database);
            let bound = self.table.limits_named(&keyspace).bytes_max;
            if (1..data.bytes).contains(&bound) {
                let (bytes, bound) = (size(data.bytes), size(bound));
                shortages
                    .push(format!("database {database} has {bytes}, and {keyspace} is bounded to {bound}"));
            }
        }
        let store = &mut self.store;
        let roster = usage::roster(&ask_status(store)?);
        let disks = ask_each(store, &roster, |_| survey::storage_use());
        let free: Option<u64> = disks.values().map(|disk| disk.as_ref().ok()?.free_bytes).sum();
        let needed = survey.total().bytes * u64::from(self.table.usual_n());
        if let Some(free) = free.filter(|&free| !disks.is_empty() && free < needed) {
            shortages.push(format!(
                "all copies need {}, and the nodes have {} free",
                size(needed),
                size(free)
            ));
        }
        Ok(shortages)
    }

    /// Fails if a database's keyspace cannot take it. Changes nothing.
    pub(super) fn check(&mut self, database: u64) -> CommandResult {
        let keyspace = self.keyspace(database);
        let refuse = |why: &str| Err(Failure::new(Exit::Usage, format!("the keyspace {keyspace} {why}")));
        match self.table.keyspace(&keyspace).map(|(id, _)| id.is_strong()) {
            None if self.named.is_empty() => return Ok(()),
            None => return refuse("does not exist; make it: gtstore keyspace create NAME --strong"),
            Some(false) => return refuse("is not strong, and so cannot hold a Redis database"),
            Some(true) if self.prior != Prior::Refused || self.claimed.contains(&database) => return Ok(()),
            Some(true) => {}
        }
        if self.has_keys(database)? {
            return refuse(
                "has keys, so it would not become equal to the source; --flush deletes them first",
            );
        }
        Ok(())
    }

    /// A sentence for each database that has keys here and none at the source. They may be left from an earlier import,
    /// or belong to another application, so they are not deleted.
    pub(super) fn leftovers(&mut self, survey: &Survey) -> Vec<String> {
        let mut leftovers = Vec::new();
        if self.prior == Prior::Kept || self.picked.is_some() || !self.named.is_empty() {
            return leftovers;
        }
        for (database, keyspace) in (0..).zip(DATABASE_NAMES) {
            let exists = self.table.keyspace(keyspace).is_some();
            // The user may lack the right to list a database that this import does not touch.
            if exists && !survey.databases.contains_key(&database) && self.has_keys(database).unwrap_or(false)
            {
                leftovers.push(format!(
                    "the keyspace {keyspace} has keys, and the source's database {database} has none. They are kept; \
                     if an earlier import has left them, delete them with FLUSHDB"
                ));
            }
        }
        leftovers
    }

    fn has_keys(&mut self, database: u64) -> Result<bool, Failure> {
        let mut listing = self.listing(database)?;
        while let Some(names) = self.next_page(database, &mut listing)? {
            if !names.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Makes a database's keyspace ready. Returns whether it may have keys that must be deleted first.
    pub(super) fn claim(&mut self, database: u64) -> Result<bool, Failure> {
        self.table = self.store.table(Asked::Any)?;
        self.check(database)?;
        let is_new = self.table.keyspace(&self.keyspace(database)).is_none();
        if is_new && let Err(failure) = create_database(&mut self.store, database) {
            // A Redis client that selects this database also creates its keyspace, and may have just done so. So the
            // failure is ignored if the keyspace exists now.
            let keyspace = self.keyspace(database);
            if !self.store.table(Asked::Manager).is_ok_and(|table| table.keyspace(&keyspace).is_some()) {
                return Err(failure);
            }
        }
        self.claimed.insert(database);
        Ok(!is_new && self.prior == Prior::Deleted)
    }

    /// Reports for the audit that all keys of a database are about to be deleted.
    pub(super) fn announce_emptying(&mut self, database: u64) -> CommandResult {
        deletion::announce(self.select(database), credentials::current(), b"")
    }

    pub(super) fn listing(&mut self, database: u64) -> Result<Listing, Error> {
        self.select(database).listing("")
    }

    pub(super) fn next_page(
        &mut self,
        database: u64,
        listing: &mut Listing,
    ) -> Result<Option<Vec<Name>>, Error> {
        let name = |key: &[u8]| Name { database, key: Bytes::copy_from_slice(commands::redis_key(key)) };
        let page = listing.next_page(self.select(database))?;
        Ok(page.map(|page| page.iter().map(|listed| name(&listed.key)).collect()))
    }

    /// Sends the batches to the cluster concurrently, moving the commands out of each batch. The client retries a batch
    /// for up to ten seconds under the same operation id, so it is applied only once even if the leader changes.
    pub(super) fn run(&mut self, batches: &mut [Batch]) -> Result<Wave, Failure> {
        let mut calls = Vec::with_capacity(batches.len());
        for Batch { name, commands, .. } in batches {
            calls.push(commands::batch(self.select(name.database), &name.key, std::mem::take(commands)));
        }
        let (window, rounds, began) = (self.window, calls.len().div_ceil(self.window), Instant::now());
        let run = |store: &mut Store| store.many_within(window, calls, |_, call| call, commands::replies);
        let mut wave = Wave { outcomes: Vec::new(), trouble: None };
        for result in self.store.insisting(run) {
            wave.outcomes.push(match result {
                Ok(replies) => Outcome::Replies(replies),
                Err(error) if is_about_key(&error) => Outcome::Refused(error.text),
                Err(error) if error.kind == ErrorKind::Refused && exit_of(&error) != Exit::Unavailable => {
                    return Err(error.into());
                }
                Err(error) => {
                    wave.trouble.get_or_insert(error);
                    Outcome::Failed
                }
            });
        }
        if began.elapsed() > MOVE_BATCH_WAIT * rounds.max(1) as u32 {
            self.window = (window / 2).max(MOVE_IN_FLIGHT_MIN);
        } else if rounds > 1 {
            self.window = (window * 2).min(MOVE_IN_FLIGHT_MAX);
        }
        Ok(wave)
    }

    fn select(&mut self, database: u64) -> &mut Store {
        let keyspace = self.keyspace(database);
        self.store.switch_keyspace(keyspace);
        &mut self.store
    }
}

/// Whether a write was refused for its own key or value, and not for the state of the keyspace.
fn is_about_key(error: &Error) -> bool {
    error.kind == ErrorKind::Usage
        && error.text != Status::Full.to_string()
        && !matches!(
            error.reason.map(Rejection::from),
            Some(Rejection::UnknownKeyspace | Rejection::KeyspaceFull)
        )
}
