//! Requests in flight to the local node: their pauses, and the wait for a new database.
//!
//! ```text
//! start --> unsent --its keyspaces exist--> at the node --an answer, or a final refusal--> its owner
//!              ^---- paused <--they do not, or a refusal that may pass--'
//! ```
//! [`local`] names the writes and decides on repeats. The node answers each request by its deadline, so only pauses
//! need a timer.

use super::ask::{Ask, What};
use super::io::{Database, Local, Options};
use crate::local::{self, Attempts};
use gtstore_cluster::register::is_reserved;
use gtstore_protocol::limits::{LARGE_IN_FLIGHT_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{Instant, KeyspaceId, RequestId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{DataRequest, Rejection, Terms};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::Scan;
use slab::Slab;
use std::collections::{BTreeSet, VecDeque};

/// Who awaits an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Owner {
    /// The batch in this lane.
    Batch(usize),
    /// A task, and the place of the answer among those that it awaits.
    Task(usize, usize),
}

#[derive(Debug)]
pub(super) struct Flights {
    client: local::Client,
    /// Of the numbered databases that this node creates.
    durability: Durability,
    flights: Slab<Flight>,
    unsent: Vec<usize>,
    /// Large flights that wait for others to end, so that the links are not overfilled; and the bytes of those others.
    held_back: VecDeque<usize>,
    large_bytes: usize,
    /// Refused since the last [`take_request`](Self::take_request), which has the time.
    refused: Vec<(usize, Rejection)>,
    paused: BTreeSet<(Instant, usize)>,
    /// Requests for the node that are no reads or writes.
    others: VecDeque<LocalRequest>,
    /// Flights that have ended without an answer, for the caller to take.
    pub(super) failed: Vec<(Owner, Rejection)>,
    sends: u32,
}

#[derive(Debug)]
struct Flight {
    ask: Ask,
    owner: Owner,
    /// Its id while it is at the node: the number of that send, and its place here.
    id: Option<RequestId>,
    /// Where it was last sent, and the other keyspaces of its transaction then.
    keyspaces: Option<(KeyspaceId, Vec<KeyspaceId>)>,
    attempts: Attempts,
}

impl Flights {
    pub(super) fn new(options: Options) -> Self {
        let (client, durability) = (local::Client::new(options.id), options.durability);
        let (flights, unsent, refused, paused, others, failed, sends) = Default::default();
        let (held_back, large_bytes) = Default::default();
        Self {
            client,
            durability,
            flights,
            unsent,
            held_back,
            large_bytes,
            refused,
            paused,
            others,
            failed,
            sends,
        }
    }

    pub(super) fn start(&mut self, ask: Ask, owner: Owner) {
        let is_large = ask.command_bytes() > VALUE_BYTES_MAX;
        let at = self.flights.insert(Flight {
            ask,
            owner,
            id: None,
            keyspaces: None,
            attempts: Attempts::default(),
        });
        if is_large {
            self.held_back.push_back(at);
            self.release();
        } else {
            self.unsent.push(at);
        }
    }

    fn release(&mut self) {
        while let Some(&at) = self.held_back.front() {
            let bytes = self.flights[at].ask.command_bytes();
            if self.large_bytes > 0 && self.large_bytes + bytes > LARGE_IN_FLIGHT_BYTES_MAX {
                return;
            }
            self.large_bytes += bytes;
            self.unsent.extend(self.held_back.pop_front());
        }
    }

    fn remove(&mut self, at: usize) -> Owner {
        let Flight { ask, owner, .. } = self.flights.remove(at);
        if ask.command_bytes() > VALUE_BYTES_MAX {
            self.large_bytes -= ask.command_bytes();
            self.release();
        }
        owner
    }

    /// Ends a flight that was answered.
    pub(super) fn finish(&mut self, id: RequestId) -> Option<Owner> {
        self.take_place(id).map(|at| self.remove(at))
    }

    /// Takes a refusal, which may come with the stamp to use.
    pub(super) fn refuse(&mut self, id: RequestId, reason: Rejection, time: Option<Stamp>) {
        let Some(at) = self.take_place(id) else { return };
        let flight = &mut self.flights[at];
        flight.attempts.refuse(reason, time, flight.ask.writes());
        self.refused.push((at, reason));
    }

    /// The next request for the node. All reads and writes that are due are one.
    pub(super) fn take_request(&mut self, local: &Local<'_>) -> Option<LocalRequest> {
        while let Some((at, reason)) = self.refused.pop() {
            // This node knows the keyspace, so the one that does not is behind, or a flush is replacing it.
            self.pause_or_fail(at, reason, true, local.now.mono);
        }
        while let Some(&(_, at)) = self.paused.first().filter(|&&(until, _)| until <= local.now.mono) {
            self.paused.pop_first();
            self.unsent.push(at);
        }
        let (mut unsent, mut requests) = (std::mem::take(&mut self.unsent), Vec::new());
        requests.reserve(unsent.len());
        for at in unsent.drain(..) {
            self.flights[at].attempts.started.get_or_insert(local.now.mono);
            match self.find_keyspace(at, local.table) {
                Ok(keyspace) => requests.extend(self.request(at, keyspace, local)),
                Err(reason) => self.pause_or_fail(at, reason, false, local.now.mono),
            }
        }
        unsent.append(&mut self.unsent);
        self.unsent = unsent;
        if requests.is_empty() { self.others.pop_front() } else { Some(LocalRequest::Data(requests)) }
    }

    pub(super) fn is_due(&self) -> bool {
        !(self.unsent.is_empty()
            && self.refused.is_empty()
            && self.others.is_empty()
            && self.failed.is_empty())
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.paused.first().map(|&(until, _)| until)
    }

    /// The place of the flight that awaits this reply. A second reply finds none.
    fn take_place(&mut self, id: RequestId) -> Option<usize> {
        let at = (id.0 & u64::from(u32::MAX)) as usize;
        self.flights.get_mut(at)?.id.take_if(|awaited| *awaited == id).map(|_| at)
    }

    /// The keyspace of a flight, if all that it names exist. A numbered database that does not is asked for.
    fn find_keyspace(&mut self, at: usize, table: Option<&Table>) -> Result<KeyspaceId, Rejection> {
        let table = table.ok_or(Rejection::NotServing { members: 0, needed: 1 })?;
        let Flight { ask: Ask { database, key, what }, keyspaces: last, attempts, .. } =
            &mut self.flights[at];
        let mut find = |database: &Database| {
            let found = table.keyspace(database.keyspace()).map(|(id, _)| id);
            if found.is_none() && matches!(database, Database::Numbered(_)) {
                let wish = LocalRequest::Keyspace(database.keyspace().to_owned(), self.durability);
                self.others.extend((!self.others.contains(&wish)).then_some(wish));
            }
            found.ok_or(Rejection::UnknownKeyspace)
        };
        let others = if let What::Command { others, .. } = what { &others[..] } else { &[] };
        let others = others.iter().map(&mut find).collect::<Result<_, _>>()?;
        let keyspace = find(database)?;
        // A write's receipt goes with its keyspace, and a transaction's record may be in any of its keyspaces.
        if last.replace((keyspace, others)) != *last && attempts.may_be_applied {
            return Err(Rejection::Stopping);
        }
        // The node lets this port send to addresses, so it cannot tell a client's key from one.
        let is_forbidden = keyspace.is_strong() && is_reserved(key) && !matches!(what, What::Reserved { .. });
        if is_forbidden { Err(Rejection::ReservedKey) } else { Ok(keyspace) }
    }

    /// The read or write of a flight. A scan or a flush is queued instead.
    fn request(
        &mut self,
        at: usize,
        keyspace: KeyspaceId,
        local: &Local<'_>,
    ) -> Option<(RequestId, DataRequest)> {
        self.sends = self.sends.wrapping_add(1);
        let (flight, id) = (&mut self.flights[at], RequestId(u64::from(self.sends) << 32 | at as u64));
        (flight.id, flight.attempts.is_strong) = (Some(id), keyspace.is_strong());
        let Ask { database, key, what } = &flight.ask;
        let terms = |quorum| Terms {
            keyspace: database.keyspace().to_owned(),
            key: key.clone(),
            quorum,
            ..Terms::default()
        };
        let (terms, content, context, ttl_ms) = match *what {
            What::Get { is_of_one_copy } => {
                return Some((id, DataRequest::Get { terms: terms(is_of_one_copy.into()) }));
            }
            What::Scan { from, count, with_expired } => {
                self.others.push_back(LocalRequest::Scan(id, Scan { keyspace, from, count, with_expired }));
                return None;
            }
            What::Flush => {
                self.others.push_back(LocalRequest::Flush(id, keyspace));
                return None;
            }
            What::Put { ref content, ref context, ttl_ms } => {
                (terms(0), content.clone(), context.as_deref().cloned(), ttl_ms)
            }
            What::Command { ref encoded, .. } | What::Reserved { ref encoded, .. } => {
                (terms(0).for_command(), Content::Value(encoded.clone()), None, None)
            }
        };
        // A key keeps one receipt for each client, and an address has one batch in flight. So all are one client.
        let slot = if matches!(flight.owner, Owner::Batch(_)) { 0 } else { 1 + at };
        let time = local.time.filter(|_| flight.attempts.is_strong).unwrap_or(local.now.wall);
        let write = self.client.write(&mut flight.attempts, slot, time, content, context, ttl_ms);
        Some((id, DataRequest::Put { terms, write }))
    }

    fn pause_or_fail(&mut self, at: usize, reason: Rejection, is_known: bool, now: Instant) {
        let Flight { ask, attempts, .. } = &mut self.flights[at];
        let others = if let What::Command { others, .. } = &ask.what { &others[..] } else { &[] };
        let creates = others.iter().chain([&ask.database]).any(|it| matches!(it, Database::Numbered(_)));
        match attempts.next(now, reason, is_known || creates) {
            Ok(until) => drop(self.paused.insert((until, at))),
            Err(reason) => {
                let owner = self.remove(at);
                self.failed.push((owner, reason));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::KeyspaceSettings;
    use gtstore_protocol::types::{ClientId, ClusterId, Key};

    #[test]
    fn a_transaction_in_doubt_is_not_repeated_after_a_flush_of_any_of_its_databases() {
        for (flushed, may_be_applied, is_repeated) in
            [(0, true, false), (1, true, false), (2, true, true), (1, false, true)]
        {
            let (mut table, settings) =
                (Table::new(ClusterId(1), 1, 1), KeyspaceSettings::strong(1, Durability::Os));
            let ids =
                ["redis-0", "redis-1", "redis-2"].map(|name| table.create_keyspace(name, settings).unwrap());
            let mut flights = Flights::new(Options { id: ClientId(1), durability: Durability::Os });
            let what =
                What::Command { encoded: "".into(), writes: true, others: vec![Database::Numbered(1)] };
            flights.start(Ask { database: Database::Numbered(0), key: Key::new(), what }, Owner::Task(0, 0));
            assert_eq!(flights.find_keyspace(0, Some(&table)), Ok(ids[0]));

            flights.flights[0].attempts.may_be_applied = may_be_applied;
            table.replace_keyspace(ids[flushed]).unwrap();
            assert_eq!(flights.find_keyspace(0, Some(&table)).is_ok(), is_repeated, "database {flushed}");
        }
    }
}
