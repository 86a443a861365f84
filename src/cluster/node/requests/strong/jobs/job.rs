//! A job: a call, a step or upkeep of a key, from its arrival to its answer.
//!
//! Each job is in exactly one place: ready, paused, parked until a lead is decided, behind a gate, waiting at a cell,
//! for the disk or for memory, or in a flight. It runs from the start whenever it is woken. A job that ends early
//! leaves its id in that place, and the id then finds nothing.

use super::call::{Behind, Call, Precheck};
use super::ids::{CellId, JobId, Rank};
use super::latest::Reads;
use super::reclaim::Removal;
use super::step::{StepCall, StepRequester};
use crate::env::Env;
use crate::invariants::ensure;
use crate::pending::Event;
use crate::requests::bounds::note_evicted;
use crate::requests::request::ReplyTo;
use crate::requests::strong::consensus::count::Decision;
use gtstore_engine::HashedKey;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::types::{Instant, Key, Shard};
use gtstore_protocol::wire::client::{Action, Provenance, Rejection};
use gtstore_protocol::wire::peer::{Led, PeerReply, Step, StepReply};
use gtstore_values::commands::Kind;
use gtstore_values::register::{Lock, Operation, Register};
use slab::Slab;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How often a job on several keys waits for a key in flight before it holds back the later writes of its group. Those
/// writes could otherwise take its keys in turn for ever.
const WAITS_BEFORE_GATE: u8 = 2;

#[derive(Debug, Default)]
pub struct Jobs {
    all: Slab<Job>,
    pub ready: Vec<JobId>,
    /// Jobs that try again at the next check of deadlines and pauses.
    pub paused: Vec<JobId>,
    /// Jobs that try again when an election, the recovery of earlier terms' proposals, or a checkpoint has ended.
    pub parked: Vec<JobId>,
    /// The jobs that hold back the later writes of their group. `gated` has the writes that are held back.
    gates: Vec<Gate>,
    gated: Vec<JobId>,
    /// The jobs that serve transactions' steps, by the hash of their key and by their requester. It finds repeats of a
    /// step.
    steps: BTreeMap<(u64, StepRequester), JobId>,
    arrivals: u64,
    /// The number of jobs for clients' requests and transactions' steps. `bytes` is the sum of their sizes.
    count: usize,
    bytes: usize,
    excess_bytes: usize,
}

/// A job on several keys that holds back the writes of its group, until it runs again or ends.
#[derive(Debug)]
struct Gate {
    /// The keyspace, and the sector that stands for the group.
    group: Shard,
    job: JobId,
    /// The jobs that have arrived up to this number pass.
    open_until: u64,
}

/// The parts of a [`Job`] that running it needs, borrowed separately.
pub struct JobParts<'a> {
    pub hashed: HashedKey<'a>,
    pub key: &'a Key,
    pub work: &'a mut Work,
    pub reads: &'a mut Reads,
}

#[derive(Debug)]
pub struct Job {
    pub id: JobId,
    pub shard: Shard,
    /// The job's only key or, if it has several, the key whose register keeps its receipt.
    pub key: Key,
    hash: u64,
    pub work: Work,
    pub started: Instant,
    pub reads: Reads,
    waits: u8,
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all are calls, and a box would cost each an allocation")]
pub enum Work {
    Call(Call),
    Step(StepCall),
    /// Writes the register again, because an owner has a stale copy or the value has expired. Has a deadline.
    Rewrite(Instant),
    /// Deletes orphaned pages or waste, or evicts keys. Has a deadline.
    Reclaim(Removal, Instant),
}

/// What a job must wait for.
#[derive(Debug)]
pub enum Later {
    /// A key that is in flight, or is being taken over.
    Cell(CellId),
    /// The end of this lock, or the answer to an inquiry about it.
    Unlock(CellId, Box<Lock>),
    /// The end of a lock, or this time if that comes first. No inquiry is made.
    UnlockOrTimeout(CellId, Instant),
    /// The disk reads that the job has begun.
    Disk,
    /// An election, the recovery of earlier terms' proposals, or a checkpoint.
    Lead,
    /// A majority's confirmation of the terms in all sectors of the job's keyspace.
    Precheck,
    Pause,
    /// Disk space, which compaction or the other jobs of this turn have claimed.
    Space,
    /// Nothing: this node cannot lead the shard, so the job must go to another owner.
    Never,
    /// Nothing: the job's changes do not fit on the disk, so it is refused.
    DiskFull,
    /// Nothing: the node has too little free memory for the job's changes.
    OutOfMemory,
}

impl Jobs {
    /// The number of jobs for clients' requests and transactions' steps, without those for upkeep.
    pub fn count(&self) -> usize {
        self.count
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The sum of what jobs have beyond `VALUE_BYTES_MAX` each. It is no reason to stop reading from clients, because
    /// each Redis port caps its large commands itself, and small requests pass them.
    pub fn excess_bytes(&self) -> usize {
        self.excess_bytes
    }

    /// The number of all jobs.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    pub fn arrivals(&self) -> u64 {
        self.arrivals
    }

    pub fn iter(&self) -> impl Iterator<Item = &Job> {
        self.all.iter().map(|(_, job)| job)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Job> {
        self.all.iter_mut().map(|(_, job)| job)
    }

    pub fn get(&self, id: JobId) -> Option<&Job> {
        self.all.get(id.slot as usize).filter(|job| job.id == id)
    }

    pub fn get_mut(&mut self, id: JobId) -> Option<&mut Job> {
        self.all.get_mut(id.slot as usize).filter(|job| job.id == id)
    }

    #[inline]
    pub fn add(&mut self, shard: Shard, key: Key, hash: u64, work: Work, now: Instant) -> JobId {
        let rank = match &work {
            Work::Step(StepCall { step: Step::Unlock { .. }, .. }) => Rank::Unlock,
            Work::Step(StepCall { step: Step::Lock { .. }, .. }) => Rank::Lock,
            Work::Call(_) | Work::Step(_) | Work::Rewrite(_) | Work::Reclaim(..) => Rank::Other,
        };
        if let Some(bytes) = work.owed_bytes() {
            (self.count, self.bytes) = (self.count + 1, self.bytes + bytes);
            self.excess_bytes += bytes.saturating_sub(VALUE_BYTES_MAX);
        }
        self.arrivals += 1;
        let id = JobId { rank, arrival: self.arrivals, slot: self.all.vacant_key() as u32 };
        self.all.insert(Job { id, shard, key, hash, work, started: now, reads: Reads::default(), waits: 0 });
        self.ready.push(id);
        id
    }

    pub fn add_step(&mut self, shard: Shard, key: Key, step: StepCall, env: &Env) {
        let hash = HashedKey::new(shard, &key).hash;
        let first = self.steps.get(&(hash, step.to)).copied();
        if let Some(Job { work: Work::Step(first), .. }) = first.and_then(|id| self.get_mut(id)) {
            // The coordinator has sent the step again. The job keeps its place, and gets a new deadline.
            first.deadline = step.deadline;
            return;
        }
        // Drop the earlier steps of this transaction attempt that still wait to lock the key. Nobody would unlock it
        // again.
        if let Step::Unlock { run, .. } = step.step {
            let of_key =
                self.steps.range((hash, StepRequester::default())..).take_while(|(name, _)| name.0 == hash);
            let locks =
                |job: &&Job| job.shard == shard && matches!(&job.work, Work::Step(it) if it.locks_for(run));
            let dropped: Vec<_> =
                of_key.filter_map(|(_, &id)| self.get(id)).filter(locks).map(|job| job.id).collect();
            dropped.into_iter().for_each(|id| drop(self.remove(id)));
        }
        let name = (hash, step.to);
        let id = self.add(shard, key, hash, Work::Step(step), env.now());
        self.steps.insert(name, id);
    }

    #[inline]
    pub fn remove(&mut self, id: JobId) -> Option<Job> {
        self.get(id)?;
        let job = self.all.remove(id.slot as usize);
        if let Some(bytes) = job.work.owed_bytes() {
            (self.count, self.bytes) = (self.count - 1, self.bytes - bytes);
            self.excess_bytes -= bytes.saturating_sub(VALUE_BYTES_MAX);
        }
        if let Work::Step(step) = &job.work {
            self.steps.remove(&(job.hash, step.to));
        }
        self.open_gate(id);
        Some(job)
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&Job) -> bool) {
        let ended: Vec<_> = self.iter().filter(|job| !keeps(job)).map(|job| job.id).collect();
        ended.into_iter().for_each(|id| drop(self.remove(id)));
        for list in [&mut self.parked, &mut self.gated] {
            list.retain(|id| self.all.get(id.slot as usize).is_some_and(|job| job.id == *id));
        }
    }

    /// Whether a job on several keys waits for an election, a recovery or a checkpoint in one of its shards.
    pub fn has_wide_parked(&self) -> bool {
        self.parked.iter().filter_map(|&id| self.get(id)).any(Job::has_several_keys)
    }

    /// Readies the paused jobs. Those whose disk read has failed may try the disk again.
    pub fn end_pauses(&mut self) {
        for id in std::mem::take(&mut self.paused) {
            self.get_mut(id).into_iter().for_each(|job| job.reads.is_disk_failing = false);
            self.ready.push(id);
        }
    }

    /// Takes the jobs to run next, in order. Unlocks form a batch of their own, because they wake other jobs.
    pub fn take_ready(&mut self, woken: &mut Vec<JobId>) -> Option<Vec<JobId>> {
        self.ready.append(woken);
        self.ready.sort_unstable();
        let later = match self.ready.first()?.rank {
            Rank::Unlock => self.ready.split_off(self.ready.partition_point(|id| id.rank == Rank::Unlock)),
            Rank::Other | Rank::Lock => Vec::new(),
        };
        Some(std::mem::replace(&mut self.ready, later))
    }

    /// Returns a job that is about to run, unless it has ended, or an earlier job on several keys holds it back so as
    /// not to starve.
    #[inline]
    pub fn pass_gates(&mut self, id: JobId, env: &Env) -> Option<&mut Job> {
        if !self.gates.is_empty() {
            self.open_gate(id);
            let job = self.get(id)?;
            let is_ahead = |gate: &Gate| gate.open_until < id.arrival && gate.group == job.group(env);
            if id.rank != Rank::Unlock && !job.is_read() && self.gates.iter().any(is_ahead) {
                self.gated.push(id);
                return None;
            }
        }
        self.get_mut(id)
    }

    /// Counts a job's wait for a key in flight. After [`WAITS_BEFORE_GATE`] waits, a job on several keys holds back the
    /// later writes of its group.
    pub fn count_wait(&mut self, id: JobId, env: &Env) {
        let Some(job) = self.get_mut(id).filter(|job| job.has_several_keys()) else { return };
        job.waits = job.waits.saturating_add(1);
        self.keep_gate(id, env);
    }

    /// Has a job that has often waited for keys hold back the later writes of its group.
    pub fn keep_gate(&mut self, id: JobId, env: &Env) {
        let job = self.get(id).filter(|job| job.waits >= WAITS_BEFORE_GATE);
        let gate = job.map(|job| Gate { group: job.group(env), job: id, open_until: id.arrival });
        self.gates.extend(gate);
    }

    /// Has a job hold back all writes of its group while its frame is in flight.
    pub fn close_gate(&mut self, id: JobId, env: &Env) {
        let gate = self.get(id).map(|job| Gate { group: job.group(env), job: id, open_until: 0 });
        self.gates.extend(gate);
    }

    pub fn on_loaded(&mut self, id: JobId, event: &Event) {
        let Some(job) = self.get_mut(id) else { return };
        match event {
            Event::Loaded(Ok(loaded)) => job.reads.loaded.extend(loaded.clone()),
            _ => job.reads.is_disk_failing = true,
        }
        self.ready.push(id);
    }

    /// Answers a job whose proposal has succeeded. Otherwise the job runs again in the next term, where the result
    /// stored with its key shows whether it was applied. Returns the reply if the job is a transaction's step.
    #[inline]
    pub fn on_decision(
        &mut self,
        id: JobId,
        decision: &Decision,
        env: &mut Env,
    ) -> Option<(StepRequester, StepReply)> {
        let job = self.get_mut(id)?;
        if let Work::Call(call @ Call { precheck: Precheck::Asked, .. }) = &mut job.work {
            call.precheck = if decision.is_carried() { Precheck::Passed } else { Precheck::Unasked };
        } else if decision.is_carried() || (!job.has_several_keys() && !decision.has_failed_in(job.shard.1)) {
            return self.remove(id)?.answer(Some(decision), env);
        }
        job.delay();
        self.ready.push(id);
        None
    }

    /// The ids in this table's own queues: ready, paused, parked and held back. Some may be of jobs that have ended.
    pub fn queued(&self) -> impl Iterator<Item = JobId> {
        [&self.ready, &self.paused, &self.parked, &self.gated].into_iter().flatten().copied()
    }

    /// Checks the sums, the index of steps and the gates. `Strong` checks that each job is in one place.
    pub fn check_invariants(&self) -> Result<(), String> {
        let (mut count, mut bytes, mut steps) = (0, 0, 0);
        // `take` stops at the last job, so that the vacant slots behind it are not scanned.
        for (slot, job) in self.all.iter().take(self.all.len()) {
            ensure!(job.id.slot as usize == slot, "slot {slot} has the job {:?}", job.id);
            if let Some(owed) = job.work.owed_bytes() {
                count += 1;
                bytes += owed;
            }
            if let Work::Step(step) = &job.work {
                let indexed = self.steps.get(&(job.hash, step.to));
                ensure!(indexed == Some(&job.id), "the step {:?} is indexed as {indexed:?}", job.id);
                steps += 1;
            }
        }
        ensure!(self.count == count, "{} calls and steps are counted, but there are {count}", self.count);
        ensure!(self.bytes == bytes, "{} bytes of jobs are counted, but there are {bytes}", self.bytes);
        ensure!(self.steps.len() == steps, "{} steps are indexed, but there are {steps}", self.steps.len());
        for gate in &self.gates {
            ensure!(self.get(gate.job).is_some(), "a gate has outlived its job: {gate:?}");
        }
        ensure!(self.gated.is_empty() || !self.gates.is_empty(), "jobs are held back without a gate");
        Ok(())
    }

    #[inline]
    fn open_gate(&mut self, id: JobId) {
        if let Some(at) = self.gates.iter().position(|gate| gate.job == id) {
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

    /// Whether the work may run Redis commands on this register, which may need pages.
    #[inline]
    pub fn may_use_pages(&self, register: &Register) -> bool {
        let is_redis = |action: &Action| matches!(action, Action::Redis { .. });
        match self {
            Work::Call(_) | Work::Step(_) if register.kind == Kind::PagedString => true,
            Work::Call(call) => {
                self.is_mirrored() || call.operation.as_ref().is_some_and(|it| is_redis(&it.command.action))
            }
            Work::Step(StepCall { step: Step::Peek(part) | Step::Lock { part, .. }, .. }) => {
                part.ops().any(|op| op.action.as_ref().is_some_and(is_redis))
            }
            Work::Step(call) => matches!(call.step, Step::Unlock { .. }) && register.lock().is_some(),
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    /// Whether the work is a mirror's command.
    #[inline]
    pub fn is_mirrored(&self) -> bool {
        let Work::Call(call) = self else { return false };
        call.operation.as_ref().is_some_and(|it| matches!(it.command.action, Action::Mirror { .. }))
    }

    /// Whether an attempt at a call may have been applied.
    pub fn may_be_applied(&self) -> bool {
        matches!(self, Work::Call(call) if call.may_be_applied)
    }

    /// Forgets the work's outcome, because the register on which it ran is discarded.
    pub fn discard_outcome(&mut self, may_be_applied: bool) {
        match self {
            Work::Call(call) => (call.outcome, call.may_be_applied) = (None, may_be_applied),
            Work::Step(step) => step.reply = None,
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
    }

    /// Whether the work may set a TTL, and so needs the cluster's time.
    pub fn sets_lifetime(&self) -> bool {
        matches!(self, Work::Call(call) if call.operation.as_ref().is_some_and(Operation::sets_lifetime))
    }
}

impl Job {
    pub fn hashed_key(&self) -> HashedKey<'_> {
        HashedKey { shard: self.shard, bytes: &self.key, hash: self.hash }
    }

    /// Borrows the job's key beside the parts that change while the job runs.
    pub fn split(&mut self) -> JobParts<'_> {
        let hashed = HashedKey { shard: self.shard, bytes: &self.key, hash: self.hash };
        JobParts { hashed, key: &self.key, work: &mut self.work, reads: &mut self.reads }
    }

    pub fn is_read(&self) -> bool {
        match &self.work {
            Work::Call(call) => call.is_read(),
            Work::Step(step) => step.is_read,
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    pub fn has_several_keys(&self) -> bool {
        match &self.work {
            Work::Call(call) => call.batch.is_some() || call.is_bundle(),
            Work::Step(call) => matches!(call.step, Step::Whole { .. }),
            Work::Rewrite(_) | Work::Reclaim(..) => false,
        }
    }

    pub fn is_long(&self) -> bool {
        matches!(&self.work, Work::Call(call) if call.is_long)
    }

    /// Whether the job may write by a listing of all keys.
    pub fn writes_by_listing(&self) -> bool {
        matches!(&self.work, Work::Call(call) if call.precheck == Precheck::Passed)
    }

    /// For a transaction's step that takes a lock: when it stops waiting for another transaction's lock.
    pub fn wait_end(&self) -> Option<Instant> {
        if let Work::Step(step) = &self.work { step.wait_end() } else { None }
    }

    /// Notes that the job waits for more than its own round trip, and forgets its outcome. It will run from the start.
    pub fn delay(&mut self) {
        match &mut self.work {
            Work::Call(call) => (call.is_delayed, call.outcome) = (true, None),
            Work::Step(step) => step.reply = None,
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
    }

    /// Notes what a call is waiting behind. That decides which refusal it gets at its deadline.
    pub fn note(&mut self, behind: Behind) {
        if let Work::Call(call) = &mut self.work {
            call.behind = call.behind.max(behind);
        }
    }

    /// Sends the outcome of a call. The reply to a step is returned instead.
    #[inline]
    pub fn answer(self, decision: Option<&Decision>, env: &mut Env) -> Option<(StepRequester, StepReply)> {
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

    pub fn is_confirmed_by_forwarder(&self) -> bool {
        matches!(&self.work, Work::Call(call) if call.checked.forwarder_confirms && call.is_read())
    }

    /// Sends the result of a read to its forwarder. The forwarder's own vote in `shards` completes the majority.
    pub fn answer_unconfirmed(self, shards: Arc<Vec<Led>>, env: &mut Env) {
        let Work::Call(call @ Call { to: ReplyTo::Forwarder(to), checked, .. }) = self.work else { return };
        let (needed, slots) = (checked.quorum.needed(), checked.quorum.copies.stored());
        let by =
            Provenance { coordinator: env.me(), answered: needed, needed, slots, ..Provenance::default() };
        if let Some(reply) = call.reply(&self.key, &by, env) {
            env.base.reply(to, PeerReply::Unconfirmed { reply, shards });
        }
    }

    /// Refuses the job if its deadline has passed, or if another node would serve it better. Otherwise returns the time
    /// at which it expires.
    pub fn expire(
        &self,
        is_stranded: bool,
        stepped: &mut Vec<(StepRequester, StepReply)>,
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
                ReplyTo::Forwarder(_) | ReplyTo::Client { .. } | ReplyTo::Bundle(_) => {
                    return Some(call.expiry());
                }
            },
            Work::Step(step) if step.deadline <= now || (is_stranded && step.to.conn.is_some()) => {
                stepped.push(step.refusal(if is_stranded {
                    Rejection::NoQuorum
                } else {
                    Rejection::Expired
                }));
            }
            Work::Step(step) if step.is_too_late(now) => stepped.push((step.to, StepReply::Busy)),
            Work::Step(step) => return Some(step.last_start().unwrap_or(step.deadline)),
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_sum_or_a_missing_gate_breaks_an_invariant() {
        let broken = |corrupt: fn(&mut Jobs)| {
            let mut jobs = Jobs::default();
            jobs.add(Shard::default(), Key::new(), 0, Work::Rewrite(Instant(1)), Instant(0));
            assert_eq!(jobs.check_invariants(), Ok(()));
            corrupt(&mut jobs);
            jobs.check_invariants().unwrap_err()
        };
        assert_eq!(broken(|jobs| jobs.count += 2), "2 calls and steps are counted, but there are 0");
        assert_eq!(broken(|jobs| jobs.bytes += 7), "7 bytes of jobs are counted, but there are 0");
        assert_eq!(broken(|jobs| jobs.gated.append(&mut jobs.ready)), "jobs are held back without a gate");
    }
}
