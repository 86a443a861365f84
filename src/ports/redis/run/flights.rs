//! Requests in flight to the local node: their pauses, and the wait for a new database.
//!
//! ```text
//! start --> unsent --its keyspaces exist--> at the node --an answer, or a final refusal--> its owner
//!              ^---- paused <--they do not, or a refusal that may pass--'
//! ```
//! [`local`] gives the writes their ids and decides on retries. The node answers each request by its deadline, so only
//! pauses need a timer.

use super::ask::{Ask, What};
use super::invariants::ensure;
use super::io::{Database, Local, Options};
use crate::local::{self, Attempts};
use gtstore_node::limits::LAPSE_MS;
use gtstore_protocol::limits::{LARGE_IN_FLIGHT_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::ring::{Durability, Placement, Table};
use gtstore_protocol::types::{Instant, KeyspaceId, RequestId, Stamp};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{DataRequest, Rejection, Terms};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::Scan;
use gtstore_values::register::is_reserved;
use slab::Slab;
use std::collections::{BTreeSet, VecDeque};

/// Who awaits an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Owner {
    /// The batch with this id.
    Batch(usize),
    /// The task with this id. `place` is the index of the answer among those of its step.
    Task { id: usize, place: usize },
}

#[derive(Debug)]
pub(super) struct Flights {
    client: local::Client,
    /// The durability of the numbered databases that this node creates.
    durability: Durability,
    /// Their placement.
    placement: Placement,
    flights: Slab<Flight>,
    unsent: Vec<usize>,
    /// Large requests that wait for other large ones to end, so that the links between nodes are not overfilled.
    held_back: VecDeque<usize>,
    /// The total bytes of the large requests that are not waiting in `held_back`.
    large_bytes: usize,
    /// Requests that were refused since the last [`take_request`](Self::take_request). That call knows the time, and
    /// schedules their retry or fails them.
    refused: Vec<Refused>,
    paused: BTreeSet<(Instant, usize)>,
    /// Queued requests other than reads and writes: scans, flushes, and the creation of keyspaces.
    others: VecDeque<LocalRequest>,
    /// Requests that have failed for good, for the caller to take.
    pub(super) failed: Vec<Failed>,
    /// Counts the requests that were sent, so that a late reply to one attempt is not taken for the reply to a retry.
    sends: u32,
    /// Whether every request fails instead of being sent or repeated: see [`halt`](super::halt).
    pub(super) is_halted: bool,
}

#[derive(Debug)]
struct Flight {
    ask: Ask,
    owner: Owner,
    /// The request's id while the node has it. The high half counts the sends, and the low half is the flight's index
    /// in the slab.
    id: Option<RequestId>,
    /// The keyspaces that the request's databases had when it was last sent.
    keyspaces: Option<Keyspaces>,
    /// Whether the request must not go to other keyspaces than those.
    is_bound: bool,
    attempts: Attempts,
    /// When the request was first sent, or seen to be held back. Unlike `attempts.started`, this is never put off.
    due_since: Option<Instant>,
    /// Whether the request fails instead of being sent or repeated, because a client has left.
    is_given_up: bool,
}

/// The keyspaces that had the names of a request's databases.
#[derive(PartialEq, Eq, Debug)]
struct Keyspaces {
    /// The keyspace to which the request is sent.
    target: KeyspaceId,
    /// The other keyspaces of a transaction.
    others: Vec<KeyspaceId>,
}

/// A request that the node has refused, and that is yet to be retried or failed.
#[derive(Debug)]
struct Refused {
    at: usize,
    reason: Rejection,
}

/// A request that has failed for good.
#[derive(Debug)]
pub(super) struct Failed {
    pub(super) owner: Owner,
    pub(super) reason: Rejection,
    /// Whether it has had no effect, and its database is now another keyspace than the one that it is bound to.
    pub(super) is_outdated: bool,
}

/// The keyspaces to which a request may be sent, while a flush replaces those of its databases.
#[derive(Clone, Copy, Debug)]
pub(super) enum Binding {
    Any,
    /// Those that its databases have now.
    Present,
    To(KeyspaceId),
}

impl Flights {
    pub(super) fn new(options: Options) -> Self {
        Self {
            client: local::Client::new(options.id),
            durability: options.durability,
            placement: options.placement,
            flights: Slab::new(),
            unsent: Vec::new(),
            held_back: VecDeque::new(),
            large_bytes: 0,
            refused: Vec::new(),
            paused: BTreeSet::new(),
            others: VecDeque::new(),
            failed: Vec::new(),
            sends: 0,
            is_halted: false,
        }
    }

    /// A new id for an attempt at a request. Its highest bit stays clear, because that marks the requests of watches.
    fn next_id(&mut self, at: usize) -> RequestId {
        self.sends = (self.sends + 1) % (1 << 31);
        RequestId(u64::from(self.sends) << 32 | at as u64)
    }

    pub(super) fn start(&mut self, ask: Ask, owner: Owner, binding: Binding) {
        let is_large = ask.command_bytes() > VALUE_BYTES_MAX;
        let at = self.flights.insert(Flight {
            ask,
            owner,
            id: None,
            keyspaces: match binding {
                Binding::To(target) => Some(Keyspaces { target, others: Vec::new() }),
                Binding::Any | Binding::Present => None,
            },
            is_bound: !matches!(binding, Binding::Any),
            attempts: Attempts::default(),
            due_since: None,
            is_given_up: false,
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

    /// Fails all requests that the node does not have, at the next [`take_request`](Self::take_request).
    pub(super) fn halt(&mut self) {
        self.is_halted = true;
        self.unsent.extend(std::mem::take(&mut self.paused).into_iter().map(|(_, at)| at));
    }

    /// Gives up the writes that are a second old, if their owner `is_left`. Returns those at the node.
    pub(super) fn give_up(&mut self, now: Instant, is_left: impl Fn(Owner) -> bool) -> Vec<RequestId> {
        let mut ids = Vec::new();
        for (_, flight) in self.flights.iter_mut().filter(|(_, it)| it.ask.writes() && !it.is_given_up) {
            let due_since = *flight.due_since.get_or_insert(now);
            flight.is_given_up = due_since.after_ms(LAPSE_MS) <= now && is_left(flight.owner);
            ids.extend(flight.id.filter(|_| flight.is_given_up));
        }
        ids
    }

    /// Removes a request that was answered, and returns who awaits the answer.
    pub(super) fn finish(&mut self, id: RequestId) -> Option<Owner> {
        self.take_place(id).map(|at| self.remove(at))
    }

    /// Takes a refusal. If the write's stamp was refused, `time` is the stamp to use instead.
    pub(super) fn refuse(&mut self, id: RequestId, reason: Rejection, time: Option<Stamp>) {
        let Some(at) = self.take_place(id) else { return };
        let flight = &mut self.flights[at];
        if let What::Shortcut { otherwise, .. } = &flight.ask.what {
            flight.ask = Ask::clone(otherwise);
            return self.unsent.push(at);
        }
        flight.attempts.refuse(reason, time, flight.ask.writes());
        self.refused.push(Refused { at, reason });
    }

    /// The next request for the node. All reads and writes that are due go into one request.
    pub(super) fn take_request(&mut self, local: &Local<'_>) -> Option<LocalRequest> {
        while let Some(Refused { at, reason }) = self.refused.pop() {
            // Pass `true`, so that a refusal for an unknown keyspace is retried too. This node knows the keyspace, so
            // the node that refused has an older table, or a flush is replacing the keyspace.
            self.pause_or_fail(at, reason, true, local);
        }
        while let Some(&(_, at)) = self.paused.first().filter(|&&(until, _)| until <= local.now.mono) {
            self.paused.pop_first();
            self.unsent.push(at);
        }
        let (mut unsent, mut requests) = (std::mem::take(&mut self.unsent), Vec::new());
        requests.reserve(unsent.len());
        for at in unsent.drain(..) {
            let Flight { attempts, due_since, is_given_up, .. } = &mut self.flights[at];
            due_since.get_or_insert(local.now.mono);
            attempts.asked = local.now.mono;
            attempts.started.get_or_insert(local.now.mono);
            let is_stopped = self.is_halted || *is_given_up;
            match if is_stopped { Err(Rejection::NoQuorum) } else { self.find_keyspace(at, local.table) } {
                Ok(keyspace) => requests.extend(self.request(at, keyspace, local)),
                Err(reason @ Rejection::Sealed) => {
                    let owner = self.remove(at);
                    self.failed.push(Failed { owner, reason, is_outdated: true });
                }
                Err(reason) => self.pause_or_fail(at, reason, false, local),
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

    /// The owner of each request whose outcome has not been handed over yet.
    pub(super) fn owners(&self) -> impl Iterator<Item = Owner> {
        let active = self.flights.iter().map(|(_, flight)| flight.owner);
        active.chain(self.failed.iter().map(|failed| failed.owner))
    }

    /// Checks that each pending request is in exactly one state, and that `large_bytes` matches the requests' sizes.
    pub(super) fn check_invariants(&self) -> Result<(), String> {
        let mut places = vec![0; self.flights.capacity()];
        let queued = self.unsent.iter().chain(&self.held_back).copied();
        let refused = self.refused.iter().map(|refused| refused.at);
        for at in queued.chain(refused).chain(self.paused.iter().map(|&(_, at)| at)) {
            ensure!(self.flights.contains(at), "flight {at} has ended, and is still queued");
            places[at] += 1;
        }
        let mut large_bytes = 0;
        for (at, flight) in &self.flights {
            let count = places[at] + usize::from(flight.id.is_some());
            ensure!(count == 1, "flight {at} is in {count} places");
            let bytes = flight.ask.command_bytes();
            large_bytes += if bytes > VALUE_BYTES_MAX { bytes } else { 0 };
        }
        let held_bytes: usize = self.held_back.iter().map(|&at| self.flights[at].ask.command_bytes()).sum();
        ensure!(
            self.large_bytes + held_bytes == large_bytes,
            "large flights have {large_bytes} bytes, but {} are counted and {held_bytes} held back",
            self.large_bytes
        );
        ensure!(self.held_back.is_empty() || self.large_bytes > 0, "a large flight waits for no other");
        Ok(())
    }

    /// The index of the pending request that awaits this reply. A second reply to the same attempt finds none.
    fn take_place(&mut self, id: RequestId) -> Option<usize> {
        let at = (id.0 & u64::from(u32::MAX)) as usize;
        self.flights.get_mut(at)?.id.take_if(|awaited| *awaited == id).map(|_| at)
    }

    /// The keyspace of a request, if all databases that it names exist. For a missing numbered database, it asks the
    /// manager to create one. `Sealed` says that a bound request's keyspace has been replaced.
    fn find_keyspace(&mut self, at: usize, table: Option<&Table>) -> Result<KeyspaceId, Rejection> {
        let table = table.ok_or(Rejection::NotServing { members: 0, needed: 1 })?;
        let Flight { ask: Ask { database, key, what }, keyspaces: last, is_bound, attempts, .. } =
            &mut self.flights[at];
        let mut find = |database: &Database| {
            let found = table.keyspace(database.keyspace()).map(|(id, _)| id);
            if found.is_none() && matches!(database, Database::Numbered(_)) {
                let create =
                    LocalRequest::Keyspace(database.keyspace().to_owned(), self.durability, self.placement);
                self.others.extend((!self.others.contains(&create)).then_some(create));
            }
            found.ok_or(Rejection::UnknownKeyspace)
        };
        let others = if let What::Command { others, .. } = what { &others[..] } else { &[] };
        let others = others.iter().map(&mut find).collect::<Result<_, _>>()?;
        let keyspace = find(database)?;
        // A write that may have been applied is not retried after a flush has replaced one of its keyspaces. The stored
        // result that would prevent a second execution may have gone with that keyspace.
        let before = last.replace(Keyspaces { target: keyspace, others });
        if before != *last && attempts.may_be_applied {
            return Err(Rejection::Stopping);
        }
        if *is_bound && before.is_some() && before != *last {
            return Err(Rejection::Sealed);
        }
        // The node lets this port use reserved keys, so the port itself must refuse a client's key that looks like one.
        let is_forbidden = keyspace.is_strong()
            && is_reserved(key)
            && !matches!(what, What::Reserved { .. } | What::Shortcut { .. });
        if is_forbidden { Err(Rejection::ReservedKey) } else { Ok(keyspace) }
    }

    /// Builds the read or write for a pending request. Any other request is queued separately instead.
    fn request(
        &mut self,
        at: usize,
        keyspace: KeyspaceId,
        local: &Local<'_>,
    ) -> Option<(RequestId, DataRequest)> {
        let id = self.next_id(at);
        let flight = &mut self.flights[at];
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
            What::Scan { from, ref filter, count, with_expired } => {
                let scan = Scan { keyspace, from, count, with_expired };
                self.others.push_back(LocalRequest::Scan(id, scan, filter.clone()));
                return None;
            }
            What::Failover { from } => {
                self.others.push_back(LocalRequest::Failover { request: id, keyspace, from });
                return None;
            }
            What::Flush => {
                let name = database.keyspace().to_owned();
                self.others.push_back(LocalRequest::Flush { request: id, keyspace, name });
                return None;
            }
            What::Put { ref content, ref context, ttl_ms } => {
                (terms(0), content.clone(), context.as_deref().cloned(), ttl_ms)
            }
            What::Command { ref encoded, .. }
            | What::Reserved { ref encoded, .. }
            | What::Shortcut { ref encoded, .. } => {
                (terms(0).for_command(), Content::Value(encoded.clone()), None, None)
            }
        };
        // A key remembers only the latest write of each client id, so concurrent writes need different ids. Batches can
        // share one id, because no two batches in flight are sent to the same key.
        let is_batch = matches!((flight.owner, what), (Owner::Batch(_), What::Reserved { .. }));
        let slot = if is_batch { 0 } else { 1 + at };
        let time = local.time.filter(|_| flight.attempts.is_strong).unwrap_or(local.now.wall);
        let write = self.client.write(&mut flight.attempts, slot, time, content, context, ttl_ms);
        Some((id, DataRequest::Put { terms, write }))
    }

    fn pause_or_fail(&mut self, at: usize, reason: Rejection, is_known: bool, local: &Local<'_>) {
        let (Flight { ask, attempts, is_given_up, .. }, now) = (&mut self.flights[at], local.now.mono);
        attempts.outlast_slow_link(local.node.last_delay());
        if let Some(step_end) = local.node.last_long_step(now) {
            attempts.outlast_long_step(step_end);
        }
        let others = if let What::Command { others, .. } = &ask.what { &others[..] } else { &[] };
        let creates = others.iter().chain([&ask.database]).any(|it| matches!(it, Database::Numbered(_)));
        let next = match self.is_halted || *is_given_up {
            true => Err(attempts.failure(reason)),
            false => attempts.next(now, reason, is_known || creates),
        };
        match next {
            Ok(until) => drop(self.paused.insert((until, at))),
            Err(reason) => {
                let owner = self.remove(at);
                self.failed.push(Failed { owner, reason, is_outdated: false });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use gtstore_protocol::ring::KeyspaceSettings;
    use gtstore_protocol::types::{ClientId, ClusterId, Key};
    use gtstore_protocol::wire::client::Action;

    #[test]
    fn a_transaction_in_doubt_is_not_repeated_after_a_flush_of_any_of_its_databases() {
        for (flushed, may_be_applied, is_repeated) in
            [(0, true, false), (1, true, false), (2, true, true), (1, false, true)]
        {
            let (mut table, settings) =
                (Table::new(ClusterId(1), 1, 1), KeyspaceSettings::strong(1, Durability::Os));
            let ids =
                ["redis-0", "redis-1", "redis-2"].map(|name| table.create_keyspace(name, settings).unwrap());
            let mut flights = Flights::new(Options {
                id: ClientId(1),
                durability: Durability::Os,
                placement: Placement::Spread,
            });
            let what =
                What::Command { encoded: "".into(), writes: true, others: vec![Database::Numbered(1)] };
            flights.start(
                Ask { database: Database::Numbered(0), key: Key::new(), what },
                Owner::Task { id: 0, place: 0 },
                Binding::Any,
            );
            assert_eq!(flights.find_keyspace(0, Some(&table)), Ok(ids[0]));

            flights.flights[0].attempts.may_be_applied = may_be_applied;
            table.replace_keyspace(ids[flushed]).unwrap();
            assert_eq!(flights.find_keyspace(0, Some(&table)).is_ok(), is_repeated, "database {flushed}");
        }
    }

    #[test]
    fn a_refused_shortcut_becomes_its_request_at_once() {
        let mut flights = Flights::new(Options {
            id: ClientId(1),
            durability: Durability::Os,
            placement: Placement::Together,
        });
        let ask = Ask { database: Database::Numbered(0), key: Key::new(), what: What::Flush };
        flights.start(
            ask.after_shortcut("address".into(), Action::Ttl),
            Owner::Task { id: 0, place: 0 },
            Binding::Any,
        );
        let (at, id) = (flights.unsent.remove(0), flights.next_id(0));
        flights.flights[at].id = Some(id);

        flights.refuse(id, Rejection::OutOfMemory, None);
        assert!(matches!(&flights.flights[at].ask, Ask { key, what: What::Flush, .. } if key.is_empty()));
        assert_eq!((flights.check_invariants(), flights.unsent), (Ok(()), vec![at]));
    }

    #[test]
    fn no_request_is_taken_for_one_of_a_watch_however_many_were_sent() {
        let mut flights = Flights::new(Options {
            id: ClientId(1),
            durability: Durability::Os,
            placement: Placement::Spread,
        });
        flights.sends = (1 << 31) - 2;
        assert!((0..4).all(|_| !crate::watch::Watches::owns(flights.next_id(0))));
    }

    #[test]
    fn a_lost_flight_or_a_wrong_sum_breaks_an_invariant() {
        let mut flights = Flights::new(Options {
            id: ClientId(1),
            durability: Durability::Os,
            placement: Placement::Spread,
        });
        let what = What::Reserved { encoded: vec![0; VALUE_BYTES_MAX + 1].into(), writes: true };
        flights.start(
            Ask { database: Database::Numbered(0), key: Key::new(), what },
            Owner::Batch(0),
            Binding::Any,
        );
        assert_eq!(flights.check_invariants(), Ok(()));

        flights.large_bytes -= 1;
        assert!(flights.check_invariants().unwrap_err().starts_with("large flights have"));
        flights.unsent.clear();
        assert_eq!(flights.check_invariants().unwrap_err(), "flight 0 is in 0 places");
    }
}
