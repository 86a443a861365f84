//! Clients' requests in flight. Each is a small machine that is given [`Event`]s and says what it waits for.
//!
//! ```text
//! check --> begin --a write--> draft --seal--> write ----> the other owners' replicas
//!             |  --a read--> draft --seal--> confirm, or else read --^
//!             |  --a strong keyspace--> strong, at the shard's leader; a get tries confirm first
//!             '--this node does not hold the key, or cannot serve it--> forward --> begin, on an owner
//! a transaction --> transaction --steps--> strong, at the leader of each key and of its record
//! a bundle of puts --> bundle --> a draft for each put, or one job of strong
//! a page of keys for the Redis port --> scan --> the copies of all nodes
//! a keyspace that is over its bound --> bounds --deletes--> write, or strong
//! ```
//! A draft collects the requests of one turn that have the same owners. It is no row yet and gets no events, so the
//! node [seals](Requests::seal) all drafts before anything else happens.
//!
//! A new kind of request is a file that implements [`Request`] and a variant of [`Row`], begun in
//! [`Requests::coordinate`].

mod bounds;
mod bundle;
mod check;
mod confirm;
mod forward;
mod noting;
mod read;
mod request;
mod scan;
mod strong;
mod trace;
mod transaction;
mod write;

pub use bundle::Bundles;
pub use check::Checked;
pub(crate) use forward::TimeLimits;
pub use request::ReplyTo;
pub use scan::{KeyCount, count_keys, estimate_keys, keys_in_slot};
pub use strong::own_string;

use super::disk_wait::DiskWait;
use super::env::Env;
use super::io::Output;
use super::pending::{Event, Owner, RowId};
use super::replica::WriteName;
use bounds::Bounds;
use confirm::{Added, Confirm};
use forward::{Forward, Renewals};
use gtstore_engine::Loaded;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, Key, KeyspaceId, NodeId, RequestId};
use gtstore_protocol::wire::client::{DataRequest, Rejection, RequestRef, WriteRef};
use gtstore_protocol::wire::local;
use gtstore_protocol::wire::peer::{KeyFilter, Scan, StepId, StepReply, StepRequest};
use gtstore_values::register::is_reserved;
use noting::{About, command_of};
use read::Read;
use request::{NotBegun, Request, Step};
use scan::{Gather, Lister};
use std::collections::{BTreeMap, BTreeSet};
use strong::StepRequester;
pub(crate) use strong::Strong;
use transaction::{Transactions, writes_whole};
use write::{Member, Mirrored, Write};

#[derive(Debug, Default)]
pub struct Requests {
    /// The requests in flight, indexed by [`RowId::index`].
    rows: Vec<Option<Row>>,
    writes: write::Drafts,
    reads: confirm::Drafts,
    pub strong: Strong,
    transactions: Transactions,
    pub renewals: Renewals,
    pub lister: Lister,
    pub bounds: Bounds,
    /// Requests that begin once their values have come from the disk.
    deferred: BTreeMap<RowId, Deferred>,
    /// Bytes of keys and values in forwarded and deferred requests.
    pub held_bytes: usize,
}

/// A request in flight. Boxed, because a row is moved out of the table while it handles an event.
#[derive(Debug)]
enum Row {
    Forward(Box<Forward>),
    Write(Box<Write>),
    Confirm(Box<Confirm>),
    Read(Box<Read>),
    Scan(Box<Gather>),
}

#[derive(Debug)]
struct Deferred {
    to: ReplyTo,
    request: DataRequest,
    deadline: Instant,
}

impl Row {
    fn request(&mut self) -> &mut dyn Request {
        match self {
            Row::Forward(forward) => &mut **forward,
            Row::Write(write) => &mut **write,
            Row::Confirm(confirm) => &mut **confirm,
            Row::Read(read) => &mut **read,
            Row::Scan(gather) => &mut **gather,
        }
    }
}

impl Requests {
    /// Checks a request and begins it, unless `deadline` is a reason to refuse it.
    pub fn check_and_begin(
        &mut self,
        to: ReplyTo,
        request: &DataRequest,
        deadline: Result<Instant, Rejection>,
        loaded: &Loaded,
        env: &mut Env,
    ) {
        let request = request.borrowed();
        if request.transaction().is_some() {
            return self.begin_transaction(to, &request, deadline, env);
        }
        match deadline.and_then(|deadline| Checked::new(&request, false, deadline, env)) {
            Ok(checked) => self.begin(to, &request, &checked, loaded, env),
            Err(reason) => to.refuse(reason, env),
        }
    }

    /// Begins a request that a peer has forwarded, or passes it on to the leader if `relays` is set. `meant` is what
    /// the forwarder has checked: the keyspace that the request's name must still mean, and `Checked::only_recalls`.
    pub fn begin_forwarded(
        &mut self,
        to: ReplyTo,
        (request, meant): (&DataRequest, (KeyspaceId, bool)),
        (relays, confirms): (bool, bool),
        deadline: Result<Instant, Rejection>,
        env: &mut Env,
    ) {
        let request = request.borrowed();
        match deadline.and_then(|deadline| Checked::in_keyspace(meant, &request, deadline, env)) {
            Ok(checked) if relays && !self.is_full(env) => self.forward(to, &request, &checked, None, env),
            Ok(checked) => {
                self.begin(
                    to,
                    &request,
                    &Checked { forwarder_confirms: confirms, ..checked },
                    &Loaded::new(),
                    env,
                );
            }
            Err(reason) => to.refuse(reason, env),
        }
    }

    /// Coordinates a request, forwards it, or refuses it. `loaded` has the values read for it from the disk.
    pub(crate) fn begin(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        loaded: &Loaded,
        env: &mut Env,
    ) {
        if self.is_full(env) {
            return to.refuse(Rejection::Overloaded, env);
        }
        let is_from_client = matches!(to, ReplyTo::Client { .. });
        if is_from_client && !checked.only_recalls && checked.may_have_run_elsewhere(request, env) {
            return self.begin(to, request, &Checked { only_recalls: true, ..*checked }, loaded, env);
        }
        if !checked.route.is_holder {
            if is_from_client && !request.direct {
                return self.forward(to, request, checked, None, env);
            }
            return to.send(checked.refusal(Rejection::NotOwner(env.base.view.epoch()), env), env);
        }
        if request.write.is_none() {
            env.note_use(checked.place.shard(), request.key);
        }
        if checked.needs_leader() && request.write.is_none() && self.batch_get(to, request, checked, env) {
            return;
        }
        self.begin_at_holder(to, request, checked, loaded, env);
    }

    /// Adds a strong get to a batch that is answered from this node's copy. Returns whether it could.
    #[inline]
    fn batch_get(&mut self, to: ReplyTo, request: &RequestRef<'_>, checked: &Checked, env: &mut Env) -> bool {
        let is_fit =
            matches!(to, ReplyTo::Client { .. }) && !request.trace && may_coordinate(checked, env).is_ok();
        if !is_fit {
            return false;
        }
        match self.reads.add(to, request.key, checked, &mut self.strong, env) {
            Ok(Added::Collected) => {}
            Ok(Added::Full(confirm)) => self.start(Row::Confirm(confirm), env),
            Ok(Added::Unfit) | Err(_) => return false,
        }
        true
    }

    /// Restarts a get that has left its batch.
    fn begin_alone(&mut self, (to, key, checked): (ReplyTo, Key, Checked), env: &mut Env) {
        if !checked.is_strong() {
            return self.start(Row::Read(Box::new(Read::new(to, (&key, false), &checked, env))), env);
        }
        let Some(terms) = checked.terms(key, env) else { return to.refuse(Rejection::UnknownKeyspace, env) };
        let request = DataRequest::Get { terms };
        let request = request.borrowed();
        match Checked::in_keyspace((checked.place.keyspace, false), &request, checked.deadline, env) {
            Ok(_) if env.now() >= checked.deadline => to.send(checked.refusal(Rejection::NoQuorum, env), env),
            Ok(checked) if checked.route.is_holder => {
                self.begin_at_holder(to, &request, &checked, &Loaded::new(), env);
            }
            Ok(checked) => self.forward(to, &request, &checked, None, env),
            Err(reason) => to.refuse(reason, env),
        }
    }

    /// Coordinates a request to a key that this node holds, unless another owner leads or would do better.
    #[inline]
    fn begin_at_holder(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        loaded: &Loaded,
        env: &mut Env,
    ) {
        let is_from_client = matches!(to, ReplyTo::Client { .. });
        if is_from_client && checked.leader(env).is_some_and(|leader| leader != env.me()) {
            return self.forward(to, request, checked, None, env);
        }
        match self.coordinate(to, request, checked, loaded, env) {
            Ok(()) => {}
            Err(NotBegun::OnDisk(wanted)) => {
                let deadline = checked.deadline;
                let wait = DiskWait::new(Owner::Requests, loaded, &wanted, deadline).owed();
                let request = self.hold(request);
                self.deferred.insert(env.base.wait_for_disk(wait), Deferred { to, request, deadline });
            }
            // Another owner may reach the quorum, have room, or have a readable copy.
            Err(NotBegun::Refused(
                reason @ (Rejection::NoQuorum
                | Rejection::HintsFull
                | Rejection::DiskFull { .. }
                | Rejection::OutOfMemory
                | Rejection::Unreadable { .. }),
            )) if is_from_client => self.forward(to, request, checked, Some(reason), env),
            Err(NotBegun::Refused(reason)) => to.send(checked.refusal(reason, env), env),
        }
    }

    /// Begins a request that carries a transaction, unless `deadline` is a reason to refuse it.
    pub(crate) fn begin_transaction(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        deadline: Result<Instant, Rejection>,
        env: &mut Env,
    ) {
        let table = env.table().filter(|_| to.is_redis_port());
        let bytes_max = table.map_or(VALUE_BYTES_MAX, |table| check::redis_bytes_max(request, table));
        let begun = deadline.and_then(|deadline| match request.transaction() {
            _ if self.is_full(env) || env.base.pending.owed_bytes() > env.base.pending_bytes_max => {
                Err(Rejection::Overloaded)
            }
            Some((_, value)) if value.len() > bytes_max => Err(Rejection::TransactionTooLarge),
            Some((write, value)) => {
                self.transactions.begin(to, write, value, deadline, &mut self.strong, env)
            }
            None => Err(Rejection::BadCommand),
        });
        if let Err(reason) = begun {
            to.refuse(reason, env);
        }
    }

    /// Begins to gather a page of keys.
    pub fn begin_scan(&mut self, request: RequestId, scan: Scan, filter: KeyFilter, env: &mut Env) {
        let gather = env.serving_table().map(|table| Gather::new(request, scan, filter, table));
        match if self.is_full(env) { Err(Rejection::Overloaded) } else { gather } {
            Ok(gather) => self.start(Row::Scan(Box::new(gather)), env),
            Err(reason) => env.base.out.push(Output::Page { request, page: Err(reason) }),
        }
    }

    /// Passes an event to its transaction.
    pub fn on_transaction(&mut self, id: RowId, event: &Event, env: &mut Env) {
        self.transactions.on(id, event, &mut self.strong, env);
    }

    /// Begins the steps of a peer's transactions, or passes them on to their leaders. If the message `is_late`, whole
    /// transactions are refused. A coordinator that still waits for one sends it again.
    pub fn on_steps(&mut self, conn: ConnId, steps: Vec<StepRequest>, is_late: bool, env: &mut Env) {
        for step in steps {
            if is_late && writes_whole(&step.step) {
                let to = StepRequester { conn: Some(conn), id: step.id };
                self.strong.stepped.push((to, StepReply::Refused(Rejection::Expired)));
            } else if step.relays {
                self.transactions.relay(conn, step, &mut self.strong, env);
            } else {
                self.strong.begin_step(Some(conn), step, env);
            }
        }
    }

    /// Keeps the writes of the HTTP port from running, when this node comes into [doubt](crate::lapse).
    pub fn stop_writes_of_http(&mut self) {
        self.stop_writes(|to| to.is_port() && !to.is_redis_port());
    }

    /// Keeps the writes of the ports from running after a [lapse](crate::lapse), and those of peers, which may have
    /// been away too. A write that has run still gets its result, which may hold a popped element.
    pub fn stop_writes_after_lapse(&mut self, env: &mut Env) {
        self.stop_writes(|to| to.is_port() || matches!(to, ReplyTo::Forwarder(_)));
        self.strong.refuse_whole_transactions();
        self.transactions.stop_writes(&mut self.strong, env);
    }

    /// Keeps these writes of the Redis port from running, because their clients have left.
    pub fn give_up(&mut self, ids: &BTreeSet<RequestId>) {
        self.stop_writes(|to| {
            matches!(to, ReplyTo::Client { requester, .. }
                if requester.conn == local::CONN && ids.contains(&requester.request))
        });
    }

    fn stop_writes(&mut self, is_meant: impl Fn(ReplyTo) -> bool) {
        for row in self.rows.iter_mut().flatten() {
            if let Row::Forward(forward) = row
                && is_meant(forward.to)
            {
                forward.stop_write();
            }
        }
        self.strong.stop_writes(is_meant);
    }

    /// Passes a leader's replies to their transactions.
    pub fn on_stepped(&mut self, from: NodeId, replies: Vec<(StepId, StepReply)>, env: &mut Env) {
        for (id, reply) in replies {
            self.transactions.on_reply(from, id, reply, &mut self.strong, env);
        }
    }

    /// Sends the batches that were collected.
    pub fn seal(&mut self, env: &mut Env) {
        while let Some(write) = self.writes.seal_next(env) {
            self.start(Row::Write(write), env);
        }
        while let Some(confirm) = self.reads.seal_next(env) {
            self.start(Row::Confirm(confirm), env);
        }
        // Queue the transactions' steps for this node first, so that they share this turn's Paxos messages.
        self.transactions.exchange(&mut self.strong, env);
        self.strong.seal(env);
        while self.transactions.exchange(&mut self.strong, env) {
            self.strong.seal(env);
        }
        for (key, call) in std::mem::take(&mut self.strong.returned) {
            match call.request(key, env) {
                Some(request) => {
                    self.forward(call.to, &request.borrowed(), &call.checked, Some(Rejection::NoQuorum), env);
                }
                None => call.refuse(b"", Rejection::UnknownKeyspace, env),
            }
        }
    }

    /// Passes an event to its request.
    pub fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        if let Event::Loaded(loaded) = &event
            && let Some(Deferred { to, request, deadline }) = self.deferred.remove(&id)
        {
            self.held_bytes -= request.payload_bytes();
            match loaded {
                Ok(loaded) => self.check_and_begin(to, &request, Ok(deadline), loaded, env),
                Err(reason) => {
                    let request = request.borrowed();
                    let keyspace = env.table().and_then(|table| table.keyspace(request.keyspace));
                    let (key, refusal) = (keyspace.map(|(id, _)| (id, request.key)), Some(*reason));
                    let command = || command_of(request.payload());
                    to.note(env, || About { command: command(), key, refusal, ..About::default() });
                    to.refuse(*reason, env);
                }
            }
            return self.seal(env);
        }
        if let Some(mut row) = self.slot(id, env).and_then(Option::take) {
            if let Row::Forward(forward) = &mut row {
                forward.follow_renewals(&self.renewals, env);
            }
            let step = row.request().on(event, env);
            self.file(row, step, env);
        }
    }

    /// Notes that a peer coordinates another attempt at a write of the batch `id`. That write's stamp must then not be
    /// raised.
    pub fn note_other_attempt(&mut self, id: RowId, name: WriteName, env: &mut Env) {
        if let Some(write) = self.unanswered(id, name, env) {
            write.forbid_raise();
        }
    }

    /// The number of requests and batches that this node forwards or coordinates.
    pub fn in_flight(&self) -> usize {
        self.rows.iter().flatten().count() + self.strong.jobs.count() + self.transactions.in_flight()
    }

    fn is_full(&self, env: &Env) -> bool {
        env.base.pending.is_full() || self.held_bytes + self.strong.jobs.bytes() > env.base.pending_bytes_max
    }

    /// A write that this node coordinates and has not answered yet.
    fn unanswered(&mut self, id: RowId, name: WriteName, env: &mut Env) -> Option<&mut Member> {
        if self.writes.has(id) {
            self.seal(env);
        }
        if let Some(Row::Write(write)) = self.slot(id, env)? { write.unanswered(name) } else { None }
    }

    /// Begins a request's quorum on this node.
    fn coordinate(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        loaded: &Loaded,
        env: &mut Env,
    ) -> Result<(), NotBegun> {
        may_coordinate(checked, env)?;
        let ready = match &request.write {
            _ if checked.is_strong() => {
                self.strong.begin(to, request, checked, loaded, env).map(|()| None)?
            }
            Some(_) if env.is_sealed(checked.place.keyspace) => return Err(Rejection::Sealed.into()),
            // An eventual keyspace takes no commands but bundles and the writes of mirrors.
            Some(_)
                if env.is_copy(checked.place.keyspace) && (request.is_bundle() || !request.is_command()) =>
            {
                return Err(Rejection::ReadOnly.into());
            }
            Some(write) if request.is_bundle() => {
                return Ok(self.write_bundle(to, (request, write), checked.deadline, env)?);
            }
            Some(command) if request.is_command() => {
                let mirrored = Mirrored::admit(request.key, command, checked, env)?;
                self.write(to, (request, &mirrored.write(command)), checked, loaded, env)?.map(Row::Write)
            }
            Some(write) => self.write(to, (request, write), checked, loaded, env)?.map(Row::Write),
            None => self.read(to, request, checked, env)?,
        };
        if let Some(row) = ready {
            self.start(row, env);
        }
        // Count the request toward its sector's load. A batch of Redis commands is sent under a reserved internal key
        // and is skipped here, because the keys that its commands use are counted instead.
        if !(checked.is_strong() && is_reserved(request.key)) {
            env.count_load(checked.place.shard());
        }
        Ok(())
    }

    /// Applies a write, once however often it is retried. Returns a batch that must be sent now.
    fn write(
        &mut self,
        to: ReplyTo,
        (request, write): (&RequestRef<'_>, &WriteRef<'_>),
        checked: &Checked,
        loaded: &Loaded,
        env: &mut Env,
    ) -> Result<Option<Box<Write>>, NotBegun> {
        if self.reads.has_key(checked) {
            // Send the earlier read of this key first. Otherwise the other owners would already have this write, so the
            // read would start again and return a write that came after it.
            self.seal(env);
        }
        let name = WriteName::new(write.op, checked.key(request.key));
        let Some(applied) = env.replica.recent.find(name).filter(|_| !env.is_planted(Mutant::BlindRetry))
        else {
            return self.writes.add(to, (request, write), checked, loaded, env);
        };
        // A bundle needs exactly one answer for each put, which a retry that waits for another attempt may not get.
        if matches!(to, ReplyTo::Bundle(_)) {
            return Err(Rejection::Unconfirmed.into());
        }
        if let Some(first) = applied.row.and_then(|row| self.unanswered(row, name, env)) {
            first.answer_also(to);
            return Ok(None);
        }
        write::repeat(to, (request, write), applied.dot, checked, loaded, env).map(Some)
    }

    /// Adds a read to a batch if it can. Returns a read or a batch that must be started now.
    fn read(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        env: &mut Env,
    ) -> Result<Option<Row>, Rejection> {
        let added = match request.trace {
            true => checked.check_readable(env).map(|()| Added::Unfit)?,
            false => self.reads.add(to, request.key, checked, &mut self.strong, env)?,
        };
        Ok(match added {
            Added::Collected => None,
            Added::Full(confirm) => Some(Row::Confirm(confirm)),
            Added::Unfit => {
                Some(Row::Read(Box::new(Read::new(to, (request.key, request.trace), checked, env))))
            }
        })
    }

    /// Forwards a request to an owner. If this node is one, `refused` says why it does not coordinate.
    fn forward(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        refused: Option<Rejection>,
        env: &mut Env,
    ) {
        self.strong.note_forwarded(to, request);
        let forward = Forward::new(to, self.hold(request), checked, refused, env);
        self.start(Row::Forward(forward), env);
    }

    /// Copies a request so that it outlives this turn, and counts its bytes.
    fn hold(&mut self, request: &RequestRef<'_>) -> DataRequest {
        let request = request.owned();
        self.held_bytes += request.payload_bytes();
        request
    }

    fn start(&mut self, mut row: Row, env: &mut Env) {
        let step = row.request().start(env);
        self.file(row, step, env);
    }

    /// Keeps a request for its next event, or ends it.
    fn file(&mut self, mut row: Row, mut step: Step, env: &mut Env) {
        match &mut row {
            Row::Forward(forward) => step = self.serve_own_turn(forward, step, env),
            Row::Write(batch) => {
                batch.split.drain(..).for_each(|(write, step)| self.file(Row::Write(write), step, env));
            }
            Row::Confirm(batch) => {
                batch.split.drain(..).for_each(|read| self.begin_alone(read, env));
            }
            Row::Scan(gather) => step = gather.list_own(&mut self.lister, step, env),
            Row::Read(_) => {}
        }
        let request = row.request();
        let id = request.id();
        match step {
            Step::Done => env.base.pending.end(id),
            Step::Wait => {
                env.base.pending.wait(id, request.wait());
                if self.rows.len() <= id.index() {
                    self.rows.resize_with(id.index() + 1, || None);
                }
                self.rows[id.index()] = Some(row);
            }
        }
    }

    /// Coordinates a forwarded request here if this node is the next owner to try, and releases one that has ended.
    fn serve_own_turn(&mut self, forward: &mut Forward, mut step: Step, env: &mut Env) -> Step {
        while let Some(loaded) = forward.take_own_turn() {
            // Checked again, because the table may have changed.
            let (request, Checked { place, only_recalls, deadline, .. }) =
                (forward.request.borrowed(), forward.checked);
            let begun = match Checked::in_keyspace((place.keyspace, only_recalls), &request, deadline, env) {
                Err(reason) => Err(reason.into()),
                Ok(_) if self.is_full(env) => Err(Rejection::Overloaded.into()),
                Ok(checked) if !checked.route.is_holder => Err(Rejection::NoQuorum.into()),
                Ok(checked) => self.coordinate(forward.to, &request, &checked, &loaded, env),
            };
            self.seal(env);
            step = forward.own_turn_ended(begun, &loaded, env);
        }
        if step == Step::Done {
            self.held_bytes -= forward.request.payload_bytes();
        }
        step
    }

    /// The entry of `rows` in which a request is kept; `None` once the request has ended.
    fn slot(&mut self, id: RowId, env: &Env) -> Option<&mut Option<Row>> {
        env.base.pending.owner(id).and(self.rows.get_mut(id.index()))
    }
}

/// Checks that this node may coordinate a request. It may not if its copy is damaged or outdated, or if it would answer
/// alone while the keyspace may have been renamed or deleted during its absence.
#[inline]
fn may_coordinate(checked: &Checked, env: &Env) -> Result<(), Rejection> {
    if env.replica.withholds(checked.place.shard()) {
        return Err(Rejection::Unreadable { copies: 1 });
    }
    if checked.quorum.needed() == 1 && env.base.doubts_name_of(checked.place.keyspace) {
        return Err(Rejection::NoQuorum);
    }
    Ok(())
}
