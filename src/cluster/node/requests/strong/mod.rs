//! Requests to strong keyspaces, at the leader of their shards (`docs/design/strong.md`).
//!
//! ```text
//! call or step --> job --runs on the registers of its keys--> flight --> round --> the owners' votes (replica::vote)
//!                   ^-------------------------- decision ------------------'
//! ```
//! | file | owns |
//! |---|---|
//! | [`call`], [`step`] | a client's request and its answer; a step of a transaction, and the wait for a lock |
//! | [`copy`] | gets that need no job |
//! | [`job`], [`ids`] | a call or a step, and where it waits |
//! | [`leader`], [`single`] | what jobs run against, and running one on one key |
//! | [`attempt`], [`batch`], [`whole`] | running one on several: Redis runs, and transactions |
//! | [`paging`], [`orphans`], [`reclaim`] | the pages of large collections; deleting unused ones, and evicted keys |
//! | [`vet`] | what a job's keyspace demands before it runs |
//! | [`cell`], [`claims`] | the keys that are being changed or waited for; those that a script has claimed |
//! | [`latest`], [`takeover`], [`fetch`] | finding the register to build on: of this term, and of an earlier one |
//! | [`loads`] | jobs that wait for the disk |
//! | [`flight`], [`propose`], [`own_frames`] | the changes and reads of one turn, as a proposal |
//! | [`round`], [`prompt`], [`count`] | sending proposals, to whom first, and counting votes |
//! | [`lead`], [`settle`] | the term of one shard and its checkpoints; the frames that earlier terms have left |
//! | [`waiters`], [`line`](mod@line) | waking blocked Redis commands; their order at one key |
//! | [`sweep`], [`dead`] | early elections, and finding keys to remove |
//!
//! This file admits jobs, runs those that are ready, and passes each decision on.

mod attempt;
mod batch;
mod call;
mod cell;
mod claims;
mod copy;
mod count;
mod dead;
mod fetch;
mod flight;
mod ids;
mod job;
mod latest;
mod lead;
mod leader;
mod line;
mod loads;
mod orphans;
mod own_frames;
mod paging;
mod prompt;
mod propose;
mod reclaim;
mod round;
mod settle;
mod single;
mod step;
mod sweep;
mod takeover;
mod vet;
mod waiters;
mod whole;

pub(super) use copy::write_register;
pub(super) use orphans::Suspects;
pub(super) use reclaim::Removal;
pub(super) use step::Inquiry;

use super::check::Checked;
use super::request::{NotBegun, ReplyTo};
use crate::limits::{PENDING_BYTES_MAX, QUEUE_LOOK_MS};
use crate::node::env::Env;
use crate::node::io::Lane;
use crate::node::pending::{Event, Owner, RowId, Wait};
use crate::register::{Holder, Rules};
use call::{Behind, Call};
use count::{Decision, Proposer};
use gtstore_engine::{HashedKey, Loaded, Prefetch};
use gtstore_protocol::limits::{PENDING_ROWS_MAX, PREFETCHED_KEYS, REQUEST_TTL_MS, VALUE_BYTES_MAX};
use gtstore_protocol::types::{ConnId, Instant, Key, KeyspaceId, NodeId, Shard};
use gtstore_protocol::wire::client::{Rejection, RequestRef};
use gtstore_protocol::wire::peer::{Address, PeerRequest, Step, StepReply, StepRequest};
use ids::JobId;
use job::{Job, Jobs, Later, Work};
use leader::{Leader, Needs};
use loads::Loads;
use settle::Settlements;
use step::{StepAsker, StepCall};
use sweep::Sweep;
use vet::Cautions;

#[derive(Debug, Default)]
pub struct Strong {
    pub(super) jobs: Jobs,
    leader: Leader,
    settlements: Settlements,
    sweep: Sweep,
    /// The jobs that the sweep has begun, some of which may have ended.
    reclaiming: Vec<JobId>,
    /// Likewise those that keep keyspaces within their bounds.
    removing: Vec<JobId>,
    cautions: Cautions,
    loads: Loads,
    /// The row that counts the jobs, and whose timer is the next look at their deadlines and pauses.
    row: Option<RowId>,
    look_at: Option<Instant>,
    /// Some of the paused jobs wait for the end of a backup's hold.
    has_held: bool,
    /// Clients' calls that this node cannot finish, for the caller to forward.
    pub(super) returned: Vec<(Key, Call)>,
    /// For transactions to take: replies to steps, questions about locks, and old pinned registers.
    pub(super) stepped: Vec<(StepAsker, StepReply)>,
    pub(super) inquiries: Vec<Inquiry>,
    pub(super) stuck: Vec<Address>,
}

impl Strong {
    /// Queues a request. It runs at the next [`seal`](Self::seal).
    pub(super) fn begin(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        loaded: &Loaded,
        env: &mut Env,
    ) -> Result<(), NotBegun> {
        let (shard, copies) = (checked.place.shard(), &mut self.leader.copies);
        if checked.is_local() {
            return call::read_local(to, request.key, checked, loaded, env);
        }
        if !self.leader.leads.may_lead(shard, env) {
            return Err(Rejection::NoQuorum.into());
        }
        let (key, call) = (copies.of(request.key), Call::new(to, request, checked, copies, env)?);
        if call.is_for_page {
            self.leader.leads.of(shard, env).dead.orphans.note_page();
        }
        self.look_by(call.expiry());
        self.jobs.add((shard, key, checked.key_hash), Work::Call(call), env);
        Ok(())
    }

    /// A peer has forwarded a request, so it gets the next proposal at once.
    pub fn note_forwarder(&mut self, peer: NodeId) {
        self.leader.rounds.prompt.add(peer);
    }

    /// Queues a transaction's step, from a peer's connection or else from this node.
    pub fn begin_step(&mut self, from: Option<ConnId>, request: StepRequest, env: &mut Env) {
        let (to, key) = ((from, request.id), request.address.key.clone());
        let admitted = self.admit_step(from, &request, env);
        match admitted.and_then(|shard| Ok((shard, StepCall::new(from, request, shard, env)?))) {
            Ok((shard, step)) => {
                env.traffic.heat.count(env.now(), shard.1);
                self.look_by(step.last_call().unwrap_or(step.deadline));
                self.jobs.add_step(shard, key, step, env);
            }
            Err(reason) => self.stepped.push((to, StepReply::Refused(reason))),
        }
    }

    /// Takes the answer to an inquiry, and lets the jobs go on that wait for its lock.
    pub(super) fn on_inquired(&mut self, inquiry: &Inquiry, holder: Holder, env: &Env) {
        let (shard, cells) = (env.base.view.shard_of(&inquiry.key), &mut self.leader.cells);
        if let Some(id) = shard.and_then(|shard| cells.find(HashedKey::new(shard, &inquiry.key.key))) {
            cells[id].watch.iter_mut().for_each(|watch| watch.on(inquiry, holder, env.now()));
            cells.wake(id);
        }
    }

    /// An owner needs these keys written again or, if there are none, a checkpoint.
    pub fn tend(&mut self, from: NodeId, shard: Shard, stale: &[Key], env: &mut Env) {
        if !shard.0.is_strong() || !env.base.view.route_of(shard).is_holder || env.base.is_stopping {
            return;
        }
        let lead = self.leader.leads.of(shard, env);
        if stale.is_empty() {
            return lead.tend(Some(from), &mut self.leader.rounds, env);
        }
        let until = env.now().after_ms(REQUEST_TTL_MS.into());
        // Anti-entropy finds the others again.
        for key in
            lead.forget_absent(stale, env).iter().take(PENDING_ROWS_MAX.saturating_sub(self.jobs.len()))
        {
            let hash = HashedKey::new(shard, key).hash;
            self.jobs.add((shard, self.leader.copies.of(key), hash), Work::Rewrite(until), env);
            self.look_by(until);
        }
    }

    /// Runs all ready jobs, and sends their proposals.
    pub(super) fn seal(&mut self, env: &mut Env) {
        while let Some((shard, stale)) = env.replica.voter.untended.pop_first() {
            match env.leader_of(shard) {
                Some(leader) if leader == env.me() => self.tend(leader, shard, &stale, env),
                Some(leader) => env.base.notify(leader, Lane::Foreground, PeerRequest::Tend { shard, stale }),
                None => {}
            }
        }
        self.take_decisions(env);
        while !self.jobs.ready.is_empty() || self.leader.has_work(env) {
            let rules = latest::rules(env);
            env.traffic.usage.weigh(&env.replica.engine);
            self.leader.open_taken_over(env);
            self.run_ready(&rules, env);
            self.leader.propose_drafts(&rules, env);
            self.take_decisions(env);
        }
        self.leader.cells.drop_unused();
        self.account(env);
    }

    /// Handles an event of one of this room's rows. What follows from it is sent at the next [`seal`](Self::seal).
    pub fn on(&mut self, row: RowId, event: Event, env: &mut Env) {
        if self.row == Some(row) {
            if matches!(event, Event::Due) {
                self.look(env);
            }
        } else if let Some(waiters) = self.loads.take(row) {
            waiters.into_iter().for_each(|id| self.jobs.on_loaded(id, &event));
        } else if self.leader.takeovers.has(row) {
            if let Some(cell) = self.leader.takeovers.on(row, event, &mut self.leader.cells, env) {
                self.jobs.paused.append(&mut self.leader.cells[cell].waiters);
                self.leader.cells.release(cell);
                self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
            }
        } else if self.settlements.has(row) {
            self.settlements.on(row, event, &mut self.leader.leads, env);
        } else {
            self.leader.rounds.on(row, event, env);
            if self.leader.rounds.is_stranded {
                self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
            }
            self.take_decisions(env);
        }
    }

    /// Runs the jobs that a backup has held at the next [`seal`](Self::seal), if the hold is over.
    pub fn resume(&mut self, env: &Env) {
        if !env.base.is_held() && std::mem::take(&mut self.has_held) {
            self.jobs.end_pauses();
        }
    }

    /// Whether none of this node's proposals is in flight.
    pub fn is_quiet(&self) -> bool {
        self.leader.flights.all.is_empty() && self.leader.rounds.is_idle()
    }

    /// A peer can no longer be reached.
    pub fn on_peer_lost(&mut self, env: &Env) {
        self.leader.leads.on_peer_lost(env);
        self.sweep.end_rests();
    }

    /// Frees what is kept for the shards of deleted keyspaces.
    pub fn forget_deleted(&mut self, env: &mut Env) {
        self.drop_outdated_reads(env);
        self.leader.leads.forget_deleted(env);
        env.traffic.prepared.retain(|&id, _| !env.base.view.is_deleted(id));
    }

    /// Whether a verdict for a record in this keyspace is queued or in flight.
    pub fn is_deciding_in(&self, keyspace: KeyspaceId) -> bool {
        let decides =
            |job: &Job| matches!(&job.work, Work::Step(call) if matches!(call.step, Step::Decide(_)));
        self.jobs.iter().any(|job| job.shard.0 == keyspace && decides(job))
    }

    /// Does a slice of the sweep, if it is time.
    pub fn tick(&mut self, env: &mut Env) {
        self.leader.waiters.tick(&self.leader.cells, env);
        if env.base.is_held() {
            self.sweep.look_at = self.sweep.look_at.max(env.now().after_ms(QUEUE_LOOK_MS));
        } else if sweep::is_needed(env) {
            self.reclaiming.retain(|&id| self.jobs.get(id).is_some());
            self.sweep.is_held_up = !self.reclaiming.is_empty();
            self.sweep.yield_if(|| self.jobs.has_wide_parked(), env.now());
            self.sweep.tick(&mut self.leader.leads, &mut self.leader.rounds, env);
            self.stuck.append(&mut self.sweep.stuck);
            self.end_expired(env);
            for suspects in std::mem::take(&mut self.sweep.suspects) {
                let id = self.add_removal(Removal::Orphans(suspects), env);
                self.reclaiming.push(id);
            }
        }
    }

    /// Queues deletes that make room in a bounded keyspace.
    pub(super) fn begin_removal(&mut self, removal: Removal, env: &Env) {
        let id = self.add_removal(removal, env);
        self.removing.push(id);
    }

    /// Whether some of those have not ended in this keyspace.
    pub(super) fn is_removing(&mut self, keyspace: KeyspaceId) -> bool {
        self.removing.retain(|&id| self.jobs.get(id).is_some());
        self.removing.iter().filter_map(|&id| self.jobs.get(id)).any(|job| job.shard.0 == keyspace)
    }

    /// When [`tick`](Self::tick) or [`seal`](Self::seal) is next due.
    pub fn wake(&self, env: &Env) -> Option<Instant> {
        let sweep = sweep::is_needed(env).then_some(self.sweep.look_at);
        [sweep, self.leader.rounds.wake(), self.leader.waiters.look_at].into_iter().flatten().min()
    }

    fn add_removal(&mut self, removal: Removal, env: &Env) -> JobId {
        let ((shard, key), until) = (removal.home(), env.now().after_ms(REQUEST_TTL_MS.into()));
        let hash = HashedKey::new(shard, &key).hash;
        self.look_by(until);
        self.jobs.add((shard, key, hash), Work::Reclaim(removal, until), env)
    }

    /// Writes the values that the sweep has found expired, which ends them. The next walk finds those without room.
    fn end_expired(&mut self, env: &Env) {
        let until = env.now().after_ms(REQUEST_TTL_MS.into());
        let room = (PENDING_ROWS_MAX / 2).saturating_sub(self.jobs.len());
        for (shard, key) in std::mem::take(&mut self.sweep.expired).into_iter().take(room) {
            let hash = HashedKey::new(shard, &key).hash;
            self.reclaiming.push(self.jobs.add((shard, key, hash), Work::Rewrite(until), env));
            self.look_by(until);
        }
    }

    fn admit_step(&self, from: Option<ConnId>, request: &StepRequest, env: &Env) -> Result<Shard, Rejection> {
        let shard = env.base.view.shard_of(&request.address).ok_or(Rejection::NoQuorum)?;
        let serves = env.base.view.route_of(shard).is_holder && !env.replica.withholds(shard);
        // A node that stops still finishes its own transactions.
        if !serves || (env.base.is_stopping && from.is_some()) || !self.leader.leads.may_lead(shard, env) {
            return Err(Rejection::NoQuorum);
        }
        let begins =
            matches!(request.step, Step::Whole { .. } | Step::Lock { .. } | Step::Peek(_) | Step::Enlist(_));
        if (begins || matches!(request.step, Step::Decide(_)))
            && env.table().is_some_and(|it| it.is_draining(shard.0))
        {
            return Err(Rejection::UnknownKeyspace);
        }
        // Steps that end a transaction make room, so they get twice as much.
        let share = if begins { 1 } else { 2 };
        if self.jobs.count() >= share * PENDING_ROWS_MAX || self.jobs.bytes() > share * PENDING_BYTES_MAX {
            return Err(Rejection::Overloaded);
        }
        Ok(shard)
    }

    fn run_ready(&mut self, rules: &Rules, env: &mut Env) {
        while let Some(ready) = self.jobs.take_ready(&mut self.leader.cells.woken) {
            for group in ready.chunks(PREFETCHED_KEYS) {
                let keys =
                    group.iter().filter_map(|&id| Some((self.jobs.get(id)?.hashed_key(), Prefetch::Value)));
                env.replica
                    .engine
                    .prefetch(keys.collect::<smallvec::SmallVec<[_; PREFETCHED_KEYS]>>().into_iter());
                group.iter().for_each(|&id| self.run(id, rules, env));
            }
        }
    }

    fn run(&mut self, id: JobId, rules: &Rules, env: &mut Env) {
        if env.base.is_held() {
            self.has_held = true;
            return self.put_off(id, Later::Pause, env);
        }
        let Some(rules) = &self.vet(id, rules, env) else { return };
        let Some(job) = self.jobs.pass_gates(id, env) else { return };
        if self.loads.join(job) {
            return;
        }
        match self.leader.run(job, rules, env) {
            Ok(Needs::Flight(flight)) => {
                self.cautions.has_large |= self.leader.flights[flight].bytes > VALUE_BYTES_MAX;
                self.leader.flights.board(flight, id, job);
            }
            Ok(Needs::Confirmation(mut sectors)) => {
                if job.is_confirmed_by_forwarder()
                    && let Some(shards) = self.leader.confirm_alone(job.shard.0, &mut sectors, env)
                {
                    if let Some(job) = self.jobs.remove(id) {
                        job.answer_unconfirmed(shards, env);
                    }
                } else {
                    let flight = self.leader.flights.confirm(job.shard, &sectors, env);
                    self.leader.flights.board(flight, id, job);
                }
            }
            Ok(Needs::Nothing) => {
                self.stepped.extend(self.jobs.remove(id).and_then(|job| job.answer(None, env)));
            }
            Err(later) => self.put_off(id, later, env),
        }
        if std::mem::take(&mut self.leader.claims.has_freed) {
            self.jobs.end_pauses();
        }
    }

    /// Leaves a job in the place that will wake it.
    fn put_off(&mut self, id: JobId, later: Later, env: &mut Env) {
        let (arrivals, cells) = (self.jobs.arrivals(), &mut self.leader.cells);
        let Some(job) = self.jobs.get_mut(id) else { return };
        match later {
            Later::Cell(cell) => {
                if cells[cell].is_loading() {
                    job.delay();
                }
                cells[cell].waiters.push(id);
                self.jobs.count_wait(id, env);
            }
            Later::Unlock(cell, lock) => {
                let (inquiry, ask_at) = cells[cell].watch(&lock, (arrivals, job.is_read()), env);
                let until = job.wait_end().map_or(ask_at, |at| at.min(ask_at));
                self.inquiries.extend(inquiry);
                cells[cell].wait_until(id, until);
                self.look_by(until);
            }
            Later::Patience(cell, until) => {
                job.note(Behind::Lock);
                cells[cell].wait_until(id, until);
                self.look_by(until);
            }
            Later::Disk => self.loads.begin(job, env),
            Later::Lead => {
                job.delay();
                self.jobs.parked.push(id);
            }
            Later::Pause => {
                job.delay();
                self.jobs.paused.push(id);
                self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
            }
            Later::Never => self.hand_on(id, env),
        }
    }

    /// Ends a job that must go on at another owner. A forwarder or a coordinator sees to that itself.
    fn hand_on(&mut self, id: JobId, env: &mut Env) {
        let Some(Job { key, work, .. }) = self.jobs.remove(id) else { return };
        match work {
            Work::Call(call) => match call.to {
                ReplyTo::Forwarder(to) => call.hand_back(to, env),
                ReplyTo::Client { .. } => self.returned.push((key, call)),
            },
            Work::Step(step) => self.stepped.push(step.refusal(Rejection::NoQuorum)),
            Work::Rewrite(_) | Work::Reclaim(..) => {}
        }
    }

    fn take_decisions(&mut self, env: &mut Env) {
        loop {
            let Leader { leads, rounds, .. } = &mut self.leader;
            if let Some(decision) = rounds.decided.pop_front() {
                leads.on(&decision, rounds, env);
                self.on_decision(&decision, env);
            } else if leads.take_news(rounds, env) {
                self.jobs.ready.append(&mut self.jobs.parked);
                if self.settlements.advance(leads, rounds, env) {
                    self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
                }
            } else {
                return;
            }
        }
    }

    fn on_decision(&mut self, decision: &Decision, env: &mut Env) {
        match decision.proposer {
            Proposer::Lead => {}
            Proposer::Cell(cell) => self.leader.takeovers.on_told(cell, decision, &mut self.leader.cells),
            Proposer::Settlement { id, at } => {
                let Leader { leads, rounds, .. } = &mut self.leader;
                self.settlements.on_decision((id, at), decision, leads, rounds, env);
            }
            Proposer::Flight { id, .. } => {
                let woken = self.leader.cells.woken.len();
                for id in self.leader.land(id, decision, env) {
                    self.stepped.extend(self.jobs.on_decision(id, decision, env));
                }
                self.leader.waiters.wake(&self.leader.cells, env);
                for &id in self.leader.cells.woken.iter().skip(woken).filter(|_| decision.is_carried()) {
                    self.jobs.get_mut(id).into_iter().for_each(|job| job.note(Behind::Calls));
                }
            }
        }
    }

    /// Resumes the jobs whose pause is over, and answers those whose time is.
    ///
    /// Other nodes stay with a leader that they hear. So one that hears no majority hands their requests back. So do
    /// clients with their writes, which it refuses while there is time to ask another node.
    fn look(&mut self, env: &mut Env) {
        let is_any_stranded = std::mem::take(&mut self.leader.rounds.is_stranded);
        let (now, mut next) = (env.now(), Instant(u64::MAX));
        self.jobs.retain(|job| {
            let is_stranded = is_any_stranded && !lead::hears_majority(job.shard, env);
            job.expire(is_stranded, &mut self.stepped, env).inspect(|&at| next = next.min(at)).is_some()
        });
        self.jobs.end_pauses();
        next = next.min(self.leader.cells.look(now, |id| self.jobs.get(id).is_some()));
        self.leader.leads.has_news |= self.settlements.is_busy();
        self.look_at = Some(next.max(now.after_ms(QUEUE_LOOK_MS)));
    }

    fn look_by(&mut self, at: Instant) {
        self.look_at = Some(self.look_at.map_or(at, |planned| planned.min(at)));
    }

    /// Enters the jobs and the next look in the table of work in flight.
    fn account(&mut self, env: &mut Env) {
        let pending = &mut env.base.pending;
        self.look_at.take_if(|_| self.jobs.len() == 0 && !self.settlements.is_busy());
        if let Some(until) = self.look_at {
            let row = *self.row.get_or_insert_with(|| pending.begin(Owner::Strong));
            let (owed_bytes, requests) = (Some(self.jobs.bytes()), self.jobs.count());
            pending.wait(row, Wait { until, owed_bytes, fence: None, requests });
        } else if let Some(row) = self.row.take() {
            pending.end(row);
        }
    }
}
