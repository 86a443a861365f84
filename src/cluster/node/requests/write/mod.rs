//! The coordinator of a batch of writes: sends the records of its [`draft`] to every other owner at once, and counts.
//!
//! ```text
//! storing --W slots durable--> answered "stored"
//!    |  --an owner is absent or refuses--> a fallback keeps hints, and counts unless the quorum is strict
//!    |  --one write needs other treatment than the rest--> it goes on alone
//!    '--deadline, or W out of reach and the local copy durable--> answered "unknown"
//! answered --all owners have replied, or half a second--> row ends; debts are kept for owners that lack it
//! ```
//! The writes of a batch share one row, one message to each owner, one acknowledgement from each, and one tally. From
//! the local merge on, no refusal may say "not applied".

mod alone;
mod draft;
mod fallbacks;
mod mirrored;
mod version;

pub(super) use draft::{Drafts, repeat};
pub(super) use mirrored::Mirrored;

use super::check::Checked;
use super::noting::About;
use super::request::{ReplyTo, Request, Step, answer_all};
use super::trace::Trace;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{SETTLE_MS, WAITING_RETRIES_MAX};
use crate::pending::{Event, RowId, Wait};
use crate::replica::WriteName;
use crate::traffic::Served;
use draft::Draft;
use fallbacks::Fallback;
use gtstore_engine::Ticket;
use gtstore_protocol::limits::links::WHOLE_BYTES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::quorum::{Tally, Verdict};
use gtstore_protocol::types::{Dot, Fence, Instant, NodeId, Stamp};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{DataReply, DataResult, Rejection, TraceRole, write_stored};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::peer::{Exception, PeerReply, PeerRequest, Place, Records, Refusal};
use smallvec::SmallVec;
use std::ops::Range;

/// Most times that a write is sent again to peers that refused it for an older table or a newer fence.
const RESENDS_MAX: u8 = 8;
/// The usual size of an encoded `DataResult::Stored`, in bytes.
const RESULT_BYTES: usize = 34;

/// A batch of writes that this node coordinates.
#[derive(Debug)]
pub(super) struct Write {
    id: RowId,
    /// The validated request of the batch's first write, with the latest deadline of all.
    checked: Checked,
    /// The writes that have not left the batch, in order.
    members: Vec<Member>,
    records: Records,
    /// Whether the batch has only one record. Replies name records by their index, so only then can the record be
    /// replaced, as when the write's stamp is raised.
    is_alone: bool,
    is_delete: bool,
    /// The fence under which the objects were read.
    fence: Fence,
    /// The disk request that makes the local copies durable.
    ticket: Ticket,
    phase: Phase,
    tally: Tally,
    fallbacks: Vec<Fallback>,
    resends: u8,
    started: Instant,
    trace: Trace,
    /// Writes that left the batch during the last event, and need a place among the requests.
    pub(super) split: Vec<(Box<Write>, Step)>,
}

/// One write of a batch.
#[derive(Debug)]
pub(super) struct Member {
    /// Where the answer goes; `None` once it is sent.
    to: Option<ReplyTo>,
    /// Retries of the same write that came meanwhile. They get the same answer.
    also: Vec<ReplyTo>,
    /// The number of this write's record in the batch. `record` is its range of bytes.
    index: usize,
    record: Range<usize>,
    place: Place,
    deadline: Instant,
    name: WriteName,
    dot: Dot,
    /// The context for the answer: the client's own and the new write, and nothing that the client has not seen.
    context: Context,
    /// Whether the stamp may still be raised, once, above `higher`: the highest concurrent stamp that an owner has
    /// reported.
    may_raise: bool,
    higher: Option<Stamp>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Storing,
    /// The quorum is out of reach. The answers wait for the local copy, so that it is counted.
    Hopeless,
    /// The quorum is reached, but an owner has a concurrent write with a higher stamp. This write's stamp cannot be
    /// raised above it, because a later write has replaced this one. The answer waits, and the key is checked again at
    /// `until`.
    Overtaken {
        until: Instant,
    },
    /// All writes are answered. Late replies are awaited until `until`.
    Answered {
        until: Instant,
    },
}

impl Request for Write {
    fn start(&mut self, env: &mut Env) -> Step {
        self.store(None, env)
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Step {
        self.split_for(&event, env);
        let verdict = match event {
            _ if self.members.is_empty() => return Step::Done,
            Event::Durable => self.count_stored(env.me(), env),
            Event::Reply(from, PeerReply::Stored { exceptions }) => self.on_stored(from, &exceptions, env),
            Event::Reply(from, PeerReply::Refused(refusal)) => self.on_refused(from, refusal, env),
            Event::Lost(peer, Lane::Foreground) => self.on_lost(peer, env),
            Event::TableChanged => return self.follow_table(env),
            Event::Due => return self.on_due(env),
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) => return Step::Wait,
        };
        self.advance(verdict, env)
    }

    fn id(&self) -> RowId {
        self.id
    }

    fn wait(&self) -> Wait {
        let deadlines =
            self.members.iter().filter(|member| member.to.is_some()).map(|member| member.deadline);
        let until = match self.phase {
            Phase::Storing | Phase::Hopeless => deadlines.min().unwrap_or_default(),
            Phase::Overtaken { until } | Phase::Answered { until } => until.min(self.checked.deadline),
        };
        let owed_bytes = (!self.is_answered()).then_some(self.records.bytes.len());
        Wait { until, owed_bytes, fence: Some(self.fence), requests: self.members.len() }
    }
}

impl Write {
    fn new(draft: Draft, env: &Env) -> Box<Self> {
        let Draft { id, checked, is_delete, fence, members, ticket, .. } = draft;
        Box::new(Self {
            id,
            checked,
            is_alone: members.len() == 1,
            members,
            records: Records { keyspace: checked.place.keyspace, bytes: draft.records.into_bytes() },
            is_delete,
            fence,
            ticket,
            phase: Phase::Storing,
            tally: checked.tally(env),
            fallbacks: Vec::new(),
            resends: 0,
            started: env.now(),
            trace: Trace::new(env.me(), env.now(), draft.is_traced),
            split: Vec::new(),
        })
    }

    /// The batch's write with the id `name`, unless it has been answered or has left the batch.
    pub(super) fn unanswered(&mut self, name: WriteName) -> Option<&mut Member> {
        self.members.iter_mut().find(|member| member.name == name && member.to.is_some())
    }

    /// Sends the records to the other owners without waiting for the local disk.
    fn store(&mut self, decided: Option<Verdict>, env: &mut Env) -> Step {
        let mut verdict = decided.or(self.send_to_owners(env));
        if env.replica.await_durable(self.id, self.ticket, self.checked.settings.durability, &env.base) {
            verdict = verdict.or(self.count_stored(env.me(), env));
        }
        self.advance(verdict, env)
    }

    /// Sends the records to every owner that lacks them, or to a fallback for one that is absent.
    fn send_to_owners(&mut self, env: &mut Env) -> Option<Verdict> {
        let owners: SmallVec<NodeId, 4> = self.tally.missing().filter(|&node| node != env.me()).collect();
        let mut verdict = None;
        for owner in owners {
            if env.reaches(owner) {
                self.trace.asked(env.now(), owner, TraceRole::Replica);
                self.send(owner, env);
            } else {
                verdict = verdict.or(self.ask_fallback(owner, env));
            }
        }
        verdict
    }

    /// Sends the records to one owner or fallback.
    fn send(&self, to: NodeId, env: &mut Env) {
        let (time_left, owed_to) = (env.base.time_left(self.checked.deadline), self.stands_in_for(to));
        let message =
            PeerRequest::Store { time_left, fence: self.fence, owed_to, records: self.records.clone() };
        env.base.send(to, Lane::Foreground, self.id, message);
    }

    /// Counts a peer's acknowledgement. The writes that the peer has refused have left the batch by now.
    fn on_stored(&mut self, from: NodeId, exceptions: &[(u16, Exception)], env: &mut Env) -> Option<Verdict> {
        if self.stands_in_for(from).is_some() {
            return self.fallback_stored(from, env);
        }
        env.traffic.statistics.copy_answered(env.now().micros_since(self.started), self.members.len());
        for &(index, exception) in exceptions {
            let Ok(at) = self.members.binary_search_by_key(&usize::from(index), |member| member.index) else {
                continue;
            };
            let member = &mut self.members[if env.is_planted(Mutant::ExceptionToFirst) { 0 } else { at }];
            match exception {
                Exception::Below(stamp) => member.higher = member.higher.max(Some(stamp)),
                Exception::Repeated => member.forbid_raise(),
                Exception::Refused(_) => {}
            }
        }
        self.count_stored(from, env)
    }

    fn count_stored(&mut self, owner: NodeId, env: &Env) -> Option<Verdict> {
        self.trace.answered(env.now(), owner, self.members.iter().map(|member| member.dot));
        self.tally.accept(owner)
    }

    fn on_refused(&mut self, from: NodeId, refusal: Refusal, env: &mut Env) -> Option<Verdict> {
        let is_fallback = self.stands_in_for(from).is_some();
        let may_resend = self.resends < RESENDS_MAX && env.reaches(from);
        let resends = match refusal {
            Refusal::Full if is_fallback => return self.fallback_is_full(from, env),
            Refusal::Overloaded | Refusal::Unreadable if is_fallback => {
                return self.fallback_failed(from, env);
            }
            Refusal::Overloaded | Refusal::Unreadable | Refusal::Full => {
                env.peers.note_refusal(from, env.now());
                return self.ask_fallback(from, env);
            }
            // Our table has just been pushed on the same link, so it arrives first.
            Refusal::Behind(epoch) => may_resend && epoch < env.base.view.epoch(),
            Refusal::Fenced => may_resend && self.read_under_new_fence(env),
            // The newer table is being fetched. Adopting it sends the write to the owners that it names.
            Refusal::Stale(_) => false,
        };
        if resends {
            self.resends += 1;
            self.send(from, env);
        }
        None
    }

    fn on_due(&mut self, env: &mut Env) -> Step {
        if matches!(self.phase, Phase::Overtaken { .. }) && env.now() < self.checked.deadline {
            return self.advance(Some(Verdict::Reached), env);
        }
        self.answer_unknown(env.now(), env);
        if self.is_answered() && (self.is_in_transit(env) || env.is_planted(Mutant::AwaitSilentOwner)) {
            self.checked.deadline = env.now().after_ms(SETTLE_MS);
            self.phase = Phase::Answered { until: self.checked.deadline };
            return Step::Wait;
        }
        if self.is_answered() { self.end(env) } else { Step::Wait }
    }

    /// Whether the records are large, and may still be on their way to an owner. A hint would send them a second time.
    fn is_in_transit(&self, env: &Env) -> bool {
        self.records.bytes.len() > WHOLE_BYTES_MAX
            && self.tally.missing().any(|node| env.is_sending_to(node) && env.hears(node))
    }

    /// Answers once the quorum is decided, and ends once no reply is awaited.
    fn advance(&mut self, verdict: Option<Verdict>, env: &mut Env) -> Step {
        match verdict {
            Some(Verdict::Reached) => match self.raise_outranked(env) {
                Some(step) => return step,
                None => self.answer_stored(env),
            },
            Some(Verdict::Unreachable) if !self.is_answered() => self.phase = Phase::Hopeless,
            Some(Verdict::Unreachable) | None => {}
        }
        if self.phase == Phase::Hopeless && !self.tally.is_missing(env.me()) {
            self.answer_unknown(self.checked.deadline, env);
        }
        let is_complete = self.tally.is_complete() && !self.awaits_fallback();
        // Batches that wait for a stalled owner must not crowd out new requests.
        if self.is_answered() && (is_complete || env.base.pending.is_crowded()) {
            self.end(env)
        } else {
            Step::Wait
        }
    }

    /// Offers the writes whose deadline is at or before `until` to the sampler.
    #[inline]
    fn note(&self, refusal: Option<Rejection>, until: Instant, env: &mut Env) {
        // The first write is checked by itself too. It may be slower than its batch, if it has waited for the disk or
        // for another owner before the batch began.
        let is_first_notable =
            || self.members.first().and_then(|it| it.to.as_ref()).is_some_and(|to| to.is_notable(env));
        if !env.traffic.sampler.may_pick(env.now().micros_since(self.started)) && !is_first_notable() {
            return;
        }
        let (command, batch) = (if self.is_delete { "delete" } else { "put" }, self.members.len());
        for member in self.members.iter().filter(|member| member.deadline <= until) {
            let Some(to) = &member.to else { continue };
            to.note(env, || {
                let key =
                    self.records.at(member.record.start).map(|record| (self.records.keyspace, record.key));
                About { command, key, refusal, coordinator: None, batch }
            });
        }
    }

    /// Answers all members that have no answer yet.
    fn answer_stored(&mut self, env: &mut Env) {
        self.note(None, Instant(u64::MAX), env);
        let mut results = Writer::with_capacity(self.members.len() * RESULT_BYTES);
        let mut requesters = Vec::with_capacity(self.members.len());
        for member in &mut self.members {
            let Some(to) = member.to.take() else { continue };
            let start = results.len();
            write_stored(&member.context, &mut results);
            for &also in &member.also {
                requesters.push((also, start..results.len()));
            }
            requesters.push((to, start..results.len()));
        }
        let by = self.trace.provenance(&self.tally);
        answer_all((Served::Write, self.started), &by, results.into_bytes(), requesters.into_iter(), env);
        self.phase = Phase::Answered { until: env.now().after_ms(SETTLE_MS) };
    }

    /// Answers "outcome unknown" to the writes whose deadline is at or before `until`.
    fn answer_unknown(&mut self, until: Instant, env: &mut Env) {
        self.note(Some(Rejection::Unconfirmed), until, env);
        let result = DataResult::Refused(Rejection::Unconfirmed.into());
        let reply = DataReply { by: self.trace.provenance(&self.tally), result };
        for member in self.members.iter_mut().filter(|member| member.deadline <= until) {
            let Some(to) = member.to.take() else { continue };
            env.traffic.quorum_answered(env.base.now, self.started);
            member.also.drain(..).chain([to]).for_each(|to| to.send(reply.clone(), env));
        }
        if !self.is_answered() && self.members.iter().all(|member| member.to.is_none()) {
            self.phase = Phase::Answered { until: env.now().after_ms(SETTLE_MS) };
        }
    }

    /// Ends the batch. For each owner that is absent or refused the writes, it stores hints that name the keys, unless
    /// a fallback keeps copies for that owner. An owner that is merely slow has been sent the writes.
    fn end(&self, env: &mut Env) -> Step {
        for owner in self.tally.missing() {
            let lacks_them = self.tally.is_refused(owner) || !env.peers.is_well(owner, Lane::Foreground);
            if owner != env.me() && lacks_them && !self.is_hinted_for(owner) && !env.spares_hints(owner) {
                let records = self.members.iter().filter_map(|member| self.records.at(member.record.start));
                env.replica.keep_debts(records, owner, &env.base);
            }
        }
        Step::Done
    }

    fn is_answered(&self) -> bool {
        matches!(self.phase, Phase::Answered { .. })
    }
}

impl Member {
    /// Adds a retry to those that await the answer. The earlier ones stay, because a delayed attempt may arrive after
    /// the one that the client waits for.
    pub(super) fn answer_also(&mut self, to: ReplyTo) {
        if self.also.len() >= WAITING_RETRIES_MAX {
            self.also.remove(0);
        }
        self.also.push(to);
    }

    /// Forbids raising this write's stamp. If another attempt ran elsewhere, a higher write may have come between the
    /// two attempts, and must stay higher.
    pub(super) fn forbid_raise(&mut self) {
        self.may_raise = false;
    }
}
