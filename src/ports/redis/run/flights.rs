//! Requests in flight to the local node: their ids and stamps, their repeats, and the wait for a new database.
//!
//! ```text
//! start --> unsent --its keyspaces exist--> at the node --an answer, or a final refusal--> its owner
//!              ^---- paused <--they do not, or a refusal that may pass--'
//! ```
//! All attempts at a write have one id, so a strong key applies it once. After an attempt that may have been applied,
//! every failure is "unknown". The node answers each request by its deadline, so only pauses need a timer.

use super::ask::{Ask, What};
use super::io::{Database, Local, Options};
use crate::limits::REDIS_PAUSE_MS;
use gtstore_protocol::clock::HybridClock;
use gtstore_protocol::limits::REDIS_RETRY_MS;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ClientId, Instant, KeyspaceId, OpId, RequestId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{DataRequest, Rejection, Retry, Terms, Write};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::Scan;
use slab::Slab;
use std::collections::{BTreeSet, VecDeque};

/// Who awaits an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Owner {
    Lane(usize),
    /// A task, and the place of the answer among those that it awaits.
    Task(usize, usize),
}

#[derive(Debug)]
pub(super) struct Flights {
    options: Options,
    flights: Slab<Flight>,
    unsent: Vec<usize>,
    /// Refused since the last [`take_request`](Self::take_request), which has the time.
    refused: Vec<(usize, Rejection)>,
    paused: BTreeSet<(Instant, usize)>,
    /// Requests for the node that are no reads or writes.
    others: VecDeque<LocalRequest>,
    /// Flights that have ended without an answer, for the caller to take.
    pub(super) failed: Vec<(Owner, Rejection)>,
    writes: u64,
    sends: u32,
    clock: HybridClock,
}

#[derive(Debug)]
struct Flight {
    ask: Ask,
    owner: Owner,
    /// Its id while it is at the node: the number of that send, and its place here.
    id: Option<RequestId>,
    /// When it was first due to be sent.
    started: Option<Instant>,
    /// The sequence number and the stamp of a write that has been sent.
    name: Option<(u64, Stamp)>,
    /// The stamp that a key has asked for in the place of this node's.
    corrected: Option<Stamp>,
    is_strong: bool,
    may_be_applied: bool,
    pauses: u8,
}

impl Flights {
    pub(super) fn new(options: Options) -> Self {
        let (flights, unsent, refused, paused, others, failed, writes, sends, clock) = Default::default();
        Self { options, flights, unsent, refused, paused, others, failed, writes, sends, clock }
    }

    pub(super) fn start(&mut self, ask: Ask, owner: Owner) {
        let (id, started, name, corrected, is_strong, may_be_applied, pauses) = Default::default();
        let flight = Flight { ask, owner, id, started, name, corrected, is_strong, may_be_applied, pauses };
        self.unsent.push(self.flights.insert(flight));
    }

    /// Ends a flight that was answered.
    pub(super) fn finish(&mut self, id: RequestId) -> Option<Owner> {
        self.take_place(id).map(|at| self.flights.remove(at).owner)
    }

    /// Takes a refusal, which may come with the stamp to use.
    pub(super) fn refuse(&mut self, id: RequestId, reason: Rejection, time: Option<Stamp>) {
        let Some(at) = self.take_place(id) else { return };
        let flight = &mut self.flights[at];
        flight.may_be_applied |= reason == Rejection::Unconfirmed && flight.ask.writes();
        if time.is_some() && !flight.may_be_applied {
            (flight.name, flight.corrected) = (None, time);
        }
        self.refused.push((at, reason));
    }

    /// The next request for the node. All reads and writes that are due are one.
    pub(super) fn take_request(&mut self, local: &Local<'_>) -> Option<LocalRequest> {
        while let Some((at, reason)) = self.refused.pop() {
            self.pause_or_fail(at, reason, local.now.mono);
        }
        while let Some(&(_, at)) = self.paused.first().filter(|&&(until, _)| until <= local.now.mono) {
            self.paused.pop_first();
            self.unsent.push(at);
        }
        let (mut unsent, mut requests) = (std::mem::take(&mut self.unsent), Vec::new());
        requests.reserve(unsent.len());
        for at in unsent.drain(..) {
            self.flights[at].started.get_or_insert(local.now.mono);
            match self.find_keyspace(at, local.table) {
                Ok(keyspace) => requests.extend(self.request(at, keyspace, local)),
                Err(reason) => self.pause_or_fail(at, reason, local.now.mono),
            }
        }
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
        let Ask { database, what, .. } = &self.flights[at].ask;
        let mut find = |database: &Database| {
            let found = table.keyspace(database.keyspace()).map(|(id, _)| id);
            if found.is_none() && matches!(database, Database::Numbered(_)) {
                let wish = LocalRequest::Keyspace(database.keyspace().to_owned(), self.options.durability);
                self.others.extend((!self.others.contains(&wish)).then_some(wish));
            }
            found.ok_or(Rejection::UnknownKeyspace)
        };
        if let What::Command { others, .. } = what {
            others.iter().try_for_each(|other| find(other).map(drop))?;
        }
        find(database)
    }

    /// The read or write of a flight. A scan is queued instead.
    fn request(
        &mut self,
        at: usize,
        keyspace: KeyspaceId,
        local: &Local<'_>,
    ) -> Option<(RequestId, DataRequest)> {
        self.sends = self.sends.wrapping_add(1);
        let (flight, id) = (&mut self.flights[at], RequestId(u64::from(self.sends) << 32 | at as u64));
        (flight.id, flight.is_strong) = (Some(id), keyspace.is_strong());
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
            What::Put { ref content, ref context, ttl_ms } => {
                (terms(0), content.clone(), context.as_deref().cloned(), ttl_ms)
            }
            What::Command { ref encoded, .. } => {
                (terms(0).for_command(), Content::Value(encoded.clone()), None, None)
            }
        };
        let (seq, stamp) = *flight.name.get_or_insert_with(|| {
            self.writes += 1;
            let stamp = match flight.is_strong {
                true => flight.corrected.unwrap_or(Stamp::at(local.time.unwrap_or(local.now.wall))),
                false => self
                    .clock
                    .stamp(local.now.wall, context.as_ref().map_or(Stamp(0), |context| context.stamp)),
            };
            (self.writes, stamp)
        });
        // A key keeps one receipt for each client, and a lane has one write in flight. So all lanes are one client.
        let offset = if matches!(flight.owner, Owner::Lane(_)) { 0 } else { 1 + at as u128 };
        let op = OpId { client: ClientId(self.options.id.0.wrapping_add(offset)), seq };
        let write = Write { content, context, op, attempt: flight.may_be_applied.into(), stamp, ttl_ms };
        Some((id, DataRequest::Put { terms, write }))
    }

    fn pause_or_fail(&mut self, at: usize, reason: Rejection, now: Instant) {
        let flight = &mut self.flights[at];
        let until = now.after_ms((REDIS_PAUSE_MS.0 << flight.pauses.min(16)).min(REDIS_PAUSE_MS.1));
        if flight.is_worth_repeating(reason) && until < flight.started.unwrap_or(now).after_ms(REDIS_RETRY_MS)
        {
            flight.pauses = flight.pauses.saturating_add(1);
            self.paused.insert((until, at));
            return;
        }
        let reason = match reason {
            // It has a receipt, so it holds for every attempt.
            Rejection::Held => reason,
            _ if flight.may_be_applied => Rejection::Unconfirmed,
            Rejection::Unconfirmed => Rejection::NoQuorum,
            _ => reason,
        };
        self.failed.push((self.flights.remove(at).owner, reason));
    }
}

impl Flight {
    fn is_worth_repeating(&self, reason: Rejection) -> bool {
        match reason {
            // An eventual keyspace could apply it twice.
            _ if self.may_be_applied && !self.is_strong => false,
            Rejection::Stopping => false,
            // Another node may not have the table with a new keyspace yet.
            Rejection::UnknownKeyspace => {
                let others =
                    if let What::Command { others, .. } = &self.ask.what { &others[..] } else { &[] };
                others
                    .iter()
                    .chain([&self.ask.database])
                    .any(|database| matches!(database, Database::Numbered(_)))
            }
            Rejection::WrongClock => !self.may_be_applied,
            _ => matches!(reason.retry(), Retry::Soon | Retry::WithTime),
        }
    }
}
