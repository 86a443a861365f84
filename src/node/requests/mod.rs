//! Clients' requests in flight. Each is a small machine that is given [`Event`]s and says what it waits for.
//!
//! ```text
//! begin --> check --this node holds the key--> write or read --> the other owners' replicas
//!             '--it does not, or cannot serve it--> forward --> begin, on an owner
//! ```
//! A new kind of request is a file that implements [`Request`] and a variant of [`Row`], begun in
//! [`Requests::coordinate`].

mod check;
mod forward;
mod read;
mod request;
mod trace;
mod write;

pub use request::ReplyTo;

use super::disk_wait::DiskWait;
use super::env::Env;
use super::pending::{Event, Owner, RowId};
use super::replica::WriteName;
use crate::engine::Loaded;
use crate::limits::PENDING_BYTES_MAX;
use crate::mutant::Mutant;
use crate::types::Instant;
use crate::wire::client::{DataReply, DataRequest, Reason};
use check::Checked;
use forward::Forward;
use read::Read;
use request::{NotBegun, Request, Step};
use std::collections::BTreeMap;
use write::Write;

/// See the module.
#[derive(Debug, Default)]
pub struct Requests {
    /// By [`RowId::index`].
    rows: Vec<Option<Row>>,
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
    Read(Box<Read>),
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
            Row::Read(read) => &mut **read,
        }
    }
}

impl Requests {
    /// Coordinates a request, forwards it, or refuses it. `loaded` has the values read for it from the disk.
    pub fn begin(
        &mut self,
        to: ReplyTo,
        request: DataRequest,
        deadline: Instant,
        loaded: &Loaded,
        env: &mut Env,
    ) {
        let checked = match self.check(&request, deadline, env) {
            Ok(checked) => checked,
            Err(reason) => return to.send(DataReply::refused(reason), env),
        };
        let is_from_client = matches!(to, ReplyTo::Client { .. });
        if !checked.is_holder(env) {
            if is_from_client && !request.terms().direct {
                return self.forward(to, request, &checked, None, env);
            }
            return to.send(checked.refusal(Reason::NotOwner(env.base.view.epoch()), env), env);
        }
        match self.coordinate(to, &request, &checked, loaded, env) {
            Ok(()) => {}
            Err(NotBegun::OnDisk(wanted)) => {
                let wait = DiskWait::new(Owner::Requests, loaded, &wanted, deadline).owed();
                let request = self.hold(request);
                self.deferred.insert(env.base.wait_for_disk(wait), Deferred { to, request, deadline });
            }
            // Another owner may reach the quorum, have room, or have a readable copy.
            Err(NotBegun::Refused(
                reason @ (Reason::NoQuorum
                | Reason::HintsFull
                | Reason::DiskFull { .. }
                | Reason::Unreadable { .. }),
            )) if is_from_client => self.forward(to, request, &checked, Some(reason), env),
            Err(NotBegun::Refused(reason)) => to.send(checked.refusal(reason, env), env),
        }
    }

    /// Passes an event to its request.
    pub fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        if let Event::Loaded(loaded) = &event
            && let Some(Deferred { to, request, deadline }) = self.deferred.remove(&id)
        {
            self.held_bytes -= request.payload_bytes();
            return match loaded {
                Ok(loaded) => self.begin(to, request, deadline, loaded, env),
                Err(reason) => to.send(DataReply::refused(*reason), env),
            };
        }
        if let Some(mut row) = self.slot(id, env).and_then(Option::take) {
            let step = row.request().on(event, env);
            self.file(row, step, env);
        }
    }

    /// A peer coordinates another attempt at the write in this row.
    pub fn note_other_attempt(&mut self, id: RowId, env: &Env) {
        if let Some(Some(Row::Write(write))) = self.slot(id, env) {
            write.forbid_raise();
        }
    }

    /// The number of requests that this node forwards or coordinates.
    pub fn in_flight(&self) -> usize {
        self.rows.iter().flatten().count()
    }

    /// Touches the memory that a reply to this row will need.
    pub fn prefetch(&self, id: RowId) -> u64 {
        if let Some(Some(Row::Write(write))) = self.rows.get(id.index()) { write.prefetch() } else { 0 }
    }

    fn check(&self, request: &DataRequest, deadline: Instant, env: &Env) -> Result<Checked, Reason> {
        let checked = Checked::new(request, deadline, env)?;
        let is_full = env.base.pending.is_full() || self.held_bytes > PENDING_BYTES_MAX;
        if is_full { Err(Reason::Overloaded) } else { Ok(checked) }
    }

    /// Begins a request's quorum on this node.
    fn coordinate(
        &mut self,
        to: ReplyTo,
        request: &DataRequest,
        checked: &Checked,
        loaded: &Loaded,
        env: &mut Env,
    ) -> Result<(), NotBegun> {
        if env.replica.withholds(checked.place.shard()) {
            return Err(Reason::Unreadable { copies: 1 }.into());
        }
        match request {
            DataRequest::Get { terms } => self.start(Row::Read(Read::new(to, terms, checked, env)?), env),
            DataRequest::Put { terms, write } => {
                let name = WriteName::new(write.op, checked.place.keyspace, &terms.key);
                let applied = env.replica.recent.find(name).filter(|_| !env.is_planted(Mutant::BlindRetry));
                if let Some(Some(Row::Write(first))) =
                    applied.and_then(|applied| self.slot(applied.row?, env))
                    && first.is_unanswered(name)
                {
                    first.answer_also(to);
                } else {
                    let version = match applied {
                        None => write::new_version(&terms.key, write, checked, loaded, env)?,
                        Some(applied) => {
                            write::held_version(&terms.key, write, applied.dot, checked, loaded, env)?
                        }
                    };
                    self.start(Row::Write(Write::new(to, terms, name, version, checked, env)), env);
                }
            }
        }
        env.traffic.heat.count(env.now(), checked.place.sector);
        Ok(())
    }

    /// Forwards a request to an owner. If this node is one, `refused` says why it does not coordinate.
    fn forward(
        &mut self,
        to: ReplyTo,
        request: DataRequest,
        checked: &Checked,
        refused: Option<Reason>,
        env: &mut Env,
    ) {
        let forward = Forward::new(to, self.hold(request), checked, refused, env);
        self.start(Row::Forward(forward), env);
    }

    /// Keeps a request beyond this turn. It must not pin the receive buffer.
    fn hold(&mut self, mut request: DataRequest) -> DataRequest {
        request.detach();
        self.held_bytes += request.payload_bytes();
        request
    }

    fn start(&mut self, mut row: Row, env: &mut Env) {
        let step = row.request().start(env);
        self.file(row, step, env);
    }

    /// Keeps a request for its next event, or ends it.
    fn file(&mut self, mut row: Row, mut step: Step, env: &mut Env) {
        if let Row::Forward(forward) = &mut row {
            step = self.serve_own_turn(forward, step, env);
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
            let checked = self
                .check(&forward.request, forward.checked.deadline, env)
                .and_then(|checked| checked.is_holder(env).then_some(checked).ok_or(Reason::NoQuorum))
                .map_err(NotBegun::from);
            let begun = checked
                .and_then(|checked| self.coordinate(forward.to, &forward.request, &checked, &loaded, env));
            step = forward.own_turn_ended(begun, &loaded, env);
        }
        if step == Step::Done {
            self.held_bytes -= forward.request.payload_bytes();
        }
        step
    }

    /// Where a request is kept; none once its id has ended.
    fn slot(&mut self, id: RowId, env: &Env) -> Option<&mut Option<Row>> {
        env.base.pending.owner(id).and(self.rows.get_mut(id.index()))
    }
}
