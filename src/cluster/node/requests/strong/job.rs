//! A job: a call, a step or upkeep of a key, from its arrival to its answer.
//!
//! Each is in exactly one place: ready, paused, parked until a lead is decided, behind a gate, waiting at a cell or for
//! the disk, or in a flight. It runs from the start whenever it is woken. A job that ends early leaves its id behind,
//! which then finds nothing.

use super::call::{Behind, Call};
use super::count::Decision;
use super::ids::{CellId, JobId, Rank};
use super::latest::Reads;
use super::reclaim::Removal;
use super::step::{StepAsker, StepCall};
use crate::node::env::Env;
use crate::node::pending::Event;
use crate::node::requests::bounds::note_evicted;
use crate::node::requests::request::ReplyTo;
use crate::register::{Lock, Operation, Register};
use gtstore_engine::HashedKey;
use gtstore_protocol::types::{Instant, Key, Shard};
use gtstore_protocol::wire::client::{Action, Provenance, Rejection};
use gtstore_protocol::wire::peer::{Led, PeerReply, Step, StepReply};
use slab::Slab;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Waits for keys after which a job on several holds later writes back. They could take its keys in turn for ever.
const WAITS_BEFORE_GATE: u8 = 2;

#[derive(Debug, Default)]
pub(in crate::node::requests) struct Jobs {
    all: Slab<Job>,
    pub(super) ready: Vec<JobId>,
    /// These go on at the next look.
    pub(super) paused: Vec<JobId>,
    /// These go on when an election, a settlement or a checkpoint has ended.
    pub(super) parked: Vec<JobId>,
    /// The jobs that hold back the later writes of a group, and those writes.
    gates: Vec<(Shard, JobId)>,
    gated: Vec<JobId>,
    /// The steps, by the hash of their key.
    steps: BTreeMap<(u64, StepAsker), JobId>,
    arrivals: u64,
    /// The number and the bytes of the calls and steps.
    count: usize,
    bytes: usize,
}

#[derive(Debug)]
pub(super) struct Job {
    pub(super) id: JobId,
    pub(super) shard: Shard,
    /// Its only key, or the register that keeps its receipt.
    pub(super) key: Key,
    hash: u64,
    pub(super) work: Work,
    pub(super) started: Instant,
    pub(super) reads: Reads,
    waits: u8,
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all are calls, and a box would cost each an allocation")]
pub(super) enum Work {
    Call(Call),
    Step(StepCall),
    /// An owner has a stale copy or the value has expired, so the register is to be written again, by this time.
    Rewrite(Instant),
    /// Orphans are to be deleted or keys evicted, by this time.
    Reclaim(Removal, Instant),
}

/// What a job must wait for.
#[derive(Debug)]
pub(super) enum Later {
    /// A key that is in flight, or is being taken over.
    Cell(CellId),
    /// The end of this lock, or news of it.
    Unlock(CellId, Box<Lock>),
    /// The end of a lock, but only until then.
    Patience(CellId, Instant),
    /// The reads that it wants.
    Disk,
    /// An election, a settlement or a checkpoint.
    Lead,
    Pause,
    /// This node cannot lead.
    Never,
}

impl Jobs {
    /// The number of calls and steps.
    pub(in crate::node::requests) fn count(&self) -> usize {
        self.count
    }

    pub(in crate::node::requests) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of all jobs.
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn arrivals(&self) -> u64 {
        self.arrivals
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Job> {
        self.all.iter().map(|(_, job)| job)
    }

    pub(super) fn get(&self, id: JobId) -> Option<&Job> {
        self.all.get(id.slot as usize).filter(|job| job.id == id)
    }

    pub(super) fn get_mut(&mut self, id: JobId) -> Option<&mut Job> {
        self.all.get_mut(id.slot as usize).filter(|job| job.id == id)
    }

    #[inline]
    pub(super) fn add(&mut self, (shard, key, hash): (Shard, Key, u64), work: Work, env: &Env) -> JobId {
        let rank = match &work {
            Work::Step(StepCall { step: Step::Unlock { .. }, .. }) => Rank::Unlock,
            Work::Step(StepCall { step: Step::Lock { .. }, .. }) => Rank::Lock,
            Work::Call(_) | Work::Step(_) | Work::Rewrite(_) | Work::Reclaim(..) => Rank::Other,
        };
        if let Some(bytes) = work.owed_bytes() {
            (self.count, self.bytes) = (self.count + 1, self.bytes + bytes);
        }
        self.arrivals += 1;
        let id = JobId { rank, arrival: self.arrivals, slot: self.all.vacant_key() as u32 };
        self.all.insert(Job {
            id,
            shard,
            key,
            hash,
            work,
            started: env.now(),
            reads: Reads::default(),
            waits: 0,
        });
        self.ready.push(id);
        id
    }

    pub(super) fn add_step(&mut self, shard: Shard, key: Key, step: StepCall, env: &Env) {
        let hash = HashedKey::new(shard, &key).hash;
        let first = self.steps.get(&(hash, step.to)).copied();
        if let Some(Job { work: Work::Step(first), .. }) = first.and_then(|id| self.get_mut(id)) {
            // Its coordinator has sent it again, so it stays, and keeps its place.
            first.deadline = step.deadline;
            return;
        }
        // The run must not get the key again from an earlier step. Nobody would unlock it.
        if let Step::Unlock { run, .. } = step.step {
            let of_key =
                self.steps.range((hash, StepAsker::default())..).take_while(|(name, _)| name.0 == hash);
            let locks =
                |job: &&Job| job.shard == shard && matches!(&job.work, Work::Step(it) if it.locks_for(run));
            let dropped: Vec<_> =
                of_key.filter_map(|(_, &id)| self.get(id)).filter(locks).map(|job| job.id).collect();
            dropped.into_iter().for_each(|id| drop(self.remove(id)));
        }
        let name = (hash, step.to);
        let id = self.add((shard, key, hash), Work::Step(step), env);
        self.steps.insert(name, id);
    }

    #[inline]
    pub(super) fn remove(&mut self, id: JobId) -> Option<Job> {
        self.get(id)?;
        let job = self.all.remove(id.slot as usize);
        if let Some(bytes) = job.work.owed_bytes() {
            (self.count, self.bytes) = (self.count - 1, self.bytes - bytes);
        }
        if let Work::Step(step) = &job.work {
            self.steps.remove(&(job.hash, step.to));
        }
        self.open_gate(id);
        Some(job)
    }

    pub(super) fn retain(&mut self, mut keeps: impl FnMut(&Job) -> bool) {
        let ended: Vec<_> = self.iter().filter(|job| !keeps(job)).map(|job| job.id).collect();
        ended.into_iter().for_each(|id| drop(self.remove(id)));
        for list in [&mut self.parked, &mut self.gated] {
            list.retain(|id| self.all.get(id.slot as usize).is_some_and(|job| job.id == *id));
        }
    }

    /// Whether a job on several keys waits for the leads of some of their shards.
    pub(super) fn has_wide_parked(&self) -> bool {
        self.parked.iter().filter_map(|&id| self.get(id)).any(Job::has_several_keys)
    }

    /// Has the paused jobs try again, and their disk too.
    pub(super) fn end_pauses(&mut self) {
        for id in std::mem::take(&mut self.paused) {
            self.get_mut(id).into_iter().for_each(|job| job.reads.is_disk_failing = false);
            self.ready.push(id);
        }
    }

    /// The jobs to run next, in order. Unlocks come by themselves, because they wake others.
    pub(super) fn take_ready(&mut self, woken: &mut Vec<JobId>) -> Option<Vec<JobId>> {
        self.ready.append(woken);
        self.ready.sort_unstable();
        let later = match self.ready.first()?.rank {
            Rank::Unlock => self.ready.split_off(self.ready.partition_point(|id| id.rank == Rank::Unlock)),
            Rank::Other | Rank::Lock => Vec::new(),
        };
        Some(std::mem::replace(&mut self.ready, later))
    }

    /// A job that is to run, unless it has ended or is held back now.
    #[inline]
    pub(super) fn pass_gates(&mut self, id: JobId, env: &Env) -> Option<&mut Job> {
        if !self.gates.is_empty() {
            self.open_gate(id);
            let job = self.get(id)?;
            let is_ahead =
                |&(group, first): &(Shard, JobId)| first.arrival < id.arrival && group == job.group(env);
            if id.rank != Rank::Unlock && !job.is_read() && self.gates.iter().any(is_ahead) {
                self.gated.push(id);
                return None;
            }
        }
        self.get_mut(id)
    }

    /// A job waits for a key in flight.
    pub(super) fn count_wait(&mut self, id: JobId, env: &Env) {
        let Some(job) = self.get_mut(id).filter(|job| job.has_several_keys()) else { return };
        job.waits = job.waits.saturating_add(1);
        let gate = (job.waits >= WAITS_BEFORE_GATE).then(|| (job.group(env), id));
        self.gates.extend(gate);
    }

    pub(super) fn on_loaded(&mut self, id: JobId, event: &Event) {
        let Some(job) = self.get_mut(id) else { return };
        match event {
            Event::Loaded(Ok(loaded)) => job.reads.loaded.extend(loaded.clone()),
            _ => job.reads.is_disk_failing = true,
        }
        self.ready.push(id);
    }

    /// Answers a job of a flight, or has it run again under the next term, where its receipt shows whether it was
    /// applied. Returns the reply to a step.
    #[inline]
    pub(super) fn on_decision(
        &mut self,
        id: JobId,
        decision: &Decision,
        env: &mut Env,
    ) -> Option<(StepAsker, StepReply)> {
        let job = self.get_mut(id)?;
        if decision.is_carried() || (!job.has_several_keys() && !decision.has_failed_in(job.shard.1)) {
            return self.remove(id)?.answer(Some(decision), env);
        }
        job.delay();
        self.ready.push(id);
        None
    }

    #[inline]
    fn open_gate(&mut self, id: JobId) {
        if let Some(at) = self.gates.iter().position(|gate| gate.1 == id) {
            self.gates.swap_remove(at);
            self.ready.append(&mut self.gated);
        }
    }
}

impl Work {
    fn owed_bytes(&self) -> Option<usize> {
        match self {
            Work::Call(call) => Some(call.bytes),
            Work::Step(step) => Some(step.bytes),
            Work::Rewrite(_) | Work::Reclaim(..) => None,
        }
    }

    /// Whether it may run Redis commands on this register.
    #[inline]
    pub(super) fn may_use_pages(&self, register: &Register) -> bool {
        let is_redis = |action: &Action| matches!(action, Action::Redis { .. });
        match self {
            Work::Call(call) => call.operation.as_ref().is_some_and(|it| is_redis(&it.command.action)),
            Work::Step(StepCall { step: Step::Peek(part) | Step::Lock { part, .. }, .. }) => {
                part.ops().any(|op| op.action.as_ref().is_some_and(is_redis))
            }
            Work::Step(call) => matches!(call.step, Step::Unlock { .. }) && register.lock().is_some(),
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    /// Whether an attempt at a call may have been applied.
    pub(super) fn may_be_applied(&self) -> bool {
        matches!(self, Work::Call(call) if call.may_be_applied)
    }

    /// It has run on a register that is dropped.
    pub(super) fn take_back(&mut self, may_be_applied: bool) {
        match self {
            Work::Call(call) => (call.outcome, call.may_be_applied) = (None, may_be_applied),
            Work::Step(step) => step.reply = None,
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
    }

    /// Whether it may start a lifetime, and so needs the cluster's time.
    pub(super) fn sets_lifetime(&self) -> bool {
        matches!(self, Work::Call(call) if call.operation.as_ref().is_some_and(Operation::sets_lifetime))
    }
}

impl Job {
    pub(super) fn hashed_key(&self) -> HashedKey<'_> {
        HashedKey { shard: self.shard, bytes: &self.key, hash: self.hash }
    }

    /// Its key, with the parts that running it changes.
    pub(super) fn split(&mut self) -> ((HashedKey<'_>, &Key), &mut Work, &mut Reads) {
        let key = HashedKey { shard: self.shard, bytes: &self.key, hash: self.hash };
        ((key, &self.key), &mut self.work, &mut self.reads)
    }

    pub(super) fn is_read(&self) -> bool {
        match &self.work {
            Work::Call(call) => call.is_read(),
            Work::Step(step) => step.is_read,
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    pub(super) fn has_several_keys(&self) -> bool {
        matches!(
            self.work,
            Work::Call(Call { batch: Some(_), .. }) | Work::Step(StepCall { step: Step::Whole { .. }, .. })
        )
    }

    /// When it stops waiting for a lock, if it is to take one.
    pub(super) fn wait_end(&self) -> Option<Instant> {
        if let Work::Step(step) = &self.work { step.wait_end() } else { None }
    }

    /// It must wait for more than its own round trip, and then run from the start.
    pub(super) fn delay(&mut self) {
        match &mut self.work {
            Work::Call(call) => (call.is_delayed, call.outcome) = (true, None),
            Work::Step(step) => step.reply = None,
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
    }

    /// Notes what it waits behind, for the reason with which it would expire.
    pub(super) fn note(&mut self, behind: Behind) {
        if let Work::Call(call) = &mut self.work {
            call.behind = call.behind.max(behind);
        }
    }

    /// Sends what it has been left with when it ran, or returns that if it is a step.
    #[inline]
    pub(super) fn answer(self, decision: Option<&Decision>, env: &mut Env) -> Option<(StepAsker, StepReply)> {
        match self.work {
            Work::Call(call) if call.to.is_notable(env) => call.answer_noted(&self.key, &decision?.by, env),
            Work::Call(call) => call.to.send(call.reply(&self.key, &decision?.by, env)?, env),
            Work::Step(step) => return Some((step.to, step.reply?)),
            Work::Reclaim(Removal::Victims { taken, .. }, _) if decision.is_some() => {
                note_evicted(self.shard.0, &taken, env);
            }
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
        None
    }

    pub(super) fn is_confirmed_by_forwarder(&self) -> bool {
        matches!(&self.work, Work::Call(call) if call.checked.forwarder_confirms && call.is_read())
    }

    /// Sends what a read has found to its forwarder, whose vote in these shards is the one that it lacks.
    pub(super) fn answer_unconfirmed(self, shards: Arc<Vec<Led>>, env: &mut Env) {
        let Work::Call(call @ Call { to: ReplyTo::Forwarder(to), checked, .. }) = self.work else { return };
        let (needed, slots) = (checked.quorum.needed(), checked.quorum.copies.stored());
        let by =
            Provenance { coordinator: env.me(), answered: needed, needed, slots, ..Provenance::default() };
        if let Some(reply) = call.reply(&self.key, &by, env) {
            env.base.reply(to, PeerReply::Unconfirmed { reply, shards });
        }
    }

    /// Refuses it if its time is over, or if another node would serve it better. Otherwise says when its time is over.
    pub(super) fn expire(
        &self,
        is_stranded: bool,
        stepped: &mut Vec<(StepAsker, StepReply)>,
        env: &mut Env,
    ) -> Option<Instant> {
        let now = env.now();
        match &self.work {
            Work::Call(call) => match call.to {
                _ if now >= call.expiry() => call.expire(&self.key, env),
                ReplyTo::Forwarder(to) if is_stranded => call.hand_back(to, env),
                ReplyTo::Client { .. } if is_stranded && call.is_half_spent(now) => {
                    call.refuse(&self.key, Rejection::NoQuorum, env);
                }
                ReplyTo::Forwarder(_) | ReplyTo::Client { .. } => return Some(call.expiry()),
            },
            Work::Step(step) if step.deadline <= now || (is_stranded && step.to.0.is_some()) => {
                stepped.push(step.refusal(if is_stranded {
                    Rejection::NoQuorum
                } else {
                    Rejection::Expired
                }));
            }
            Work::Step(step) if step.is_too_late(now) => stepped.push((step.to, StepReply::Busy)),
            Work::Step(step) => return Some(step.last_call().unwrap_or(step.deadline)),
            Work::Rewrite(until) | Work::Reclaim(_, until) => {
                return Some(*until).filter(|&until| now < until);
            }
        }
        None
    }

    fn group(&self, env: &Env) -> Shard {
        (self.shard.0, env.base.view.route_of(self.shard).group)
    }
}
