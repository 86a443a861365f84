//! Requests to strong keyspaces, at the leader of their shards (`docs/design/strong.md`).
//!
//! | folder | owns |
//! |---|---|
//! | [`jobs`] | requests: where they wait, and how they run on the registers of their keys |
//! | [`consensus`] | Paxos: terms, proposals, votes, recovery from earlier terms, and checkpoints |
//! | [`redis`] | what only Redis and mirrors need: batches, pages, claims and blocked commands |
//!
//! This file admits jobs, runs those that are ready, and passes each decision on. [`invariants`] states what holds
//! between two inputs, and [`delays`] gives jobs more time while a slow link holds them up.
//!
//! # The way of one put
//!
//! ```text
//! Strong::begin   jobs/call         the request is checked, and becomes a call
//!                 jobs/job          the call is queued as a job
//!       |
//! Strong::seal    jobs/vet          its keyspace must take writes
//!                 consensus/lead    this node needs the shard's term, or the job waits for an election
//!                 jobs/single       the job changes the key's register, which jobs/latest has read;
//!                                   one of an earlier term is first recovered by consensus/takeover
//!                 jobs/cell         the key's cell has the new register, and later jobs build on that or wait
//!                 jobs/flight       job and cell join a flight, with the other puts of this turn
//!                 jobs/propose      the flight's registers are encoded as a frame, in a proposal
//!                 consensus/round   this node votes, and sends the proposal to the other owners
//!       |
//!       |         replica/vote      each owner stores the registers, and votes once they are durable
//!       |
//! Strong::on      consensus/count   a majority of the votes makes a decision
//!                 jobs/propose      the flight ends, and its cells wake the jobs that wait there
//!                 jobs/call         the client is answered
//! ```
//! If the proposal fails, the term ends and the job runs again. A Redis command takes the same way, but runs in
//! `redis/batch`, with `jobs/attempt` in place of `jobs/single`.
//!
//! # Words
//!
//! | word | meaning |
//! |---|---|
//! | register | a key's whole state: value, version, expiry, lock, and the receipts by which retries are recognised |
//! | group | the shards of a keyspace that have the same owners |
//! | call, step | a client's request; a request of a transaction's coordinator |
//! | job | a call, a step or some upkeep, from its arrival to its answer |
//! | cell | the leader's entry for a key that is being changed or waited for |
//! | flight | the jobs of one turn that share a proposal. It is a *draft* until it is proposed |
//! | frame | the registers of one proposal; here never a message on a socket |
//! | held frame | a frame that is chosen as a whole: owners log it first, and merge its registers once it is chosen |
//! | round | the proposals of one turn for the same owners, which share one message to each |
//! | lead | this node's leadership of one shard |
//! | head, page | the register of a large Redis collection; a further register with some of its elements |

mod consensus;
mod delays;
mod invariants;
mod jobs;
mod redis;

pub(super) use jobs::copy::write_register;
pub(super) use jobs::reclaim::Removal;
pub(super) use jobs::step::{Inquiry, StepRequester};
pub use redis::gets::own_string;
pub(super) use redis::orphans::Suspects;

use super::check::Checked;
use super::request::{NotBegun, ReplyTo};
use super::transaction::writes_whole;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::QUEUE_LOOK_MS;
use crate::pending::{Event, Owner, RowId, Wait};
use crate::space::Shortage;
use consensus::count::{Decision, Proposer};
use consensus::lead;
use consensus::settle::Settlements;
use consensus::sweep::{self, Sweep};
use delays::Delays;
use gtstore_engine::{HashedKey, Loaded, Prefetch};
use gtstore_protocol::limits::{
    LARGE_IN_FLIGHT_BYTES_MAX, PENDING_ROWS_MAX, PREFETCHED_KEYS, REQUEST_TTL_MS, VALUE_BYTES_MAX,
};
use gtstore_protocol::machine::earliest;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, Key, KeyspaceId, NodeId, Shard};
use gtstore_protocol::wire::client::{Rejection, RequestRef};
use gtstore_protocol::wire::peer::{Address, PeerRequest, Step, StepReply, StepRequest};
use gtstore_values::register::{Holder, Rules};
use jobs::call::{self, Behind, Call, Precheck};
use jobs::cell::NextInquiry;
use jobs::ids::JobId;
use jobs::job::{Job, Jobs, Later, Work};
use jobs::latest;
use jobs::leader::{Leader, Needs};
use jobs::loads::Loads;
use jobs::pacing::Pacing;
use jobs::step::StepCall;
use jobs::vet::Cautions;

#[derive(Debug, Default)]
pub struct Strong {
    pub(super) jobs: Jobs,
    leader: Leader,
    settlements: Settlements,
    sweep: Sweep,
    /// The jobs that the sweep has queued. Some may have ended since.
    reclaiming: Vec<JobId>,
    /// The jobs that remove waste from collections. Some may have ended since.
    shedding: Vec<JobId>,
    /// The jobs that evict keys from bounded keyspaces. Some may have ended since.
    removing: Vec<JobId>,
    cautions: Cautions,
    loads: Loads,
    pacing: Pacing,
    /// The pending row that stands for all jobs. Its timer fires at the next check of their deadlines and pauses.
    row: Option<RowId>,
    look_at: Option<Instant>,
    delays: Delays,
    /// Whether some of the paused jobs wait for a backup to end its hold.
    has_held: bool,
    /// The highest sequence number of a write of the Redis port that this node has forwarded. The port numbers all its
    /// writes in one sequence, so one with a higher number has never left this node.
    forwarded_seq: u64,
    /// Clients' calls that this node cannot finish. `Requests::seal` takes them, and forwards them to another owner.
    pub(super) returned: Vec<(Key, Call)>,
    /// Replies to transactions' steps. `Transactions::exchange` takes them, with the inquiries about locks and the
    /// addresses of locks and records that have existed for too long.
    pub(super) stepped: Vec<(StepRequester, StepReply)>,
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
        let (shard, arena) = (checked.place.shard(), &mut self.leader.arena);
        if checked.is_local() {
            return call::read_local(to, request.key, checked, loaded, env);
        }
        if !self.leader.leads.may_lead(shard, env) {
            return Err(Rejection::NoQuorum.into());
        }
        let (key, mut call) = (arena.of(request.key), Call::new(to, request, checked, arena, env)?);
        call.is_only_copy = request.write.as_ref().is_some_and(|write| {
            (to.is_redis_port() && write.op.seq > self.forwarded_seq)
                || env.is_planted(Mutant::UnchangedWithCopy)
        });
        if call.is_for_page {
            self.leader.leads.of(shard, env).dead.orphans.note_page();
        }
        self.look_by(call.expiry());
        self.jobs.add(shard, key, checked.key_hash, Work::Call(call), env.now());
        Ok(())
    }

    /// Notes that this node forwards a request, of which a copy may then arrive anywhere later.
    pub(super) fn note_forwarded(&mut self, to: ReplyTo, request: &RequestRef<'_>) {
        if let Some(write) = request.write.as_ref().filter(|_| to.is_redis_port()) {
            self.forwarded_seq = self.forwarded_seq.max(write.op.seq);
        }
    }

    /// Notes that a peer has forwarded a request. The next proposal is then sent to that peer without delay.
    pub fn note_forwarder(&mut self, peer: NodeId) {
        self.leader.rounds.prompt.add(peer);
    }

    /// Queues a step of a transaction. `from` is the connection of its coordinator, or `None` if that is this node.
    pub fn begin_step(&mut self, from: Option<ConnId>, request: StepRequest, env: &mut Env) {
        let to = StepRequester { conn: from, id: request.id };
        let key = request.address.key.clone();
        let admitted = self.admit_step(from, &request, env);
        match admitted.and_then(|shard| Ok((shard, StepCall::new(from, request, shard, env)?))) {
            Ok((shard, step)) => {
                env.count_load(shard);
                self.look_by(step.last_start().unwrap_or(step.deadline));
                self.jobs.add_step(shard, key, step, env);
            }
            Err(reason) => self.stepped.push((to, StepReply::Refused(reason))),
        }
    }

    /// Takes the answer to an inquiry about a lock, and wakes the jobs that wait for the lock.
    pub(super) fn on_inquired(&mut self, inquiry: &Inquiry, holder: Holder, env: &Env) {
        let (shard, cells) = (env.base.view.shard_of(&inquiry.key), &mut self.leader.cells);
        if let Some(id) = shard.and_then(|shard| cells.find(HashedKey::new(shard, &inquiry.key.key))) {
            cells[id].lock_wait.iter_mut().for_each(|lock_wait| lock_wait.on(inquiry, holder, env.now()));
            cells.wake(id);
        }
    }

    /// Handles an owner's request to write its `stale` keys again or, if it names none, to make a checkpoint.
    pub fn tend(&mut self, from: NodeId, shard: Shard, stale: &[Key], env: &mut Env) {
        if !shard.0.is_strong() || !env.base.view.route_of(shard).is_holder || env.base.is_stopping {
            return;
        }
        let lead = self.leader.leads.of(shard, env);
        if stale.is_empty() {
            return lead.tend(Some(from), &mut self.leader.rounds, env);
        }
        let until = env.now().after_ms(REQUEST_TTL_MS.into());
        // Keys beyond the cap on jobs are dropped. Anti-entropy finds them again.
        for key in
            lead.forget_absent(stale, env).iter().take(PENDING_ROWS_MAX.saturating_sub(self.jobs.len()))
        {
            let hash = HashedKey::new(shard, key).hash;
            self.jobs.add(shard, self.leader.arena.of(key), hash, Work::Rewrite(until), env.now());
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
        if std::mem::take(&mut env.base.listeners.has_news) {
            self.jobs.end_pauses();
        }
        self.take_decisions(env);
        self.pacing.admit(&mut self.jobs, env);
        while !self.jobs.ready.is_empty() || self.leader.has_work(env) {
            let rules = latest::rules(env);
            env.traffic.usage.weigh(&env.replica.engine);
            self.leader.open_taken_over(env);
            if !self.leader.takeovers.deferred.is_empty() || !self.leader.takeovers.refused.is_empty() {
                self.attend_keys_without_room(env);
            }
            self.run_ready(&rules, env);
            self.leader.propose_drafts(&rules, env);
            self.take_decisions(env);
            self.pacing.admit(&mut self.jobs, env);
        }
        self.leader.cells.drop_unused();
        if !env.replica.voter.grants.recalls.is_empty() {
            jobs::leased::send_recalls(env);
        }
        self.account(env);
        if env.peers.is_announcing(env.now()) && !self.has_long_work() {
            env.end_busy();
        }
    }

    /// Whether a long step has yet to run, or a frame of its size is on its way to the owners.
    fn has_long_work(&self) -> bool {
        self.settlements.is_busy()
            || self.leader.flights.iter().any(|(_, flight)| flight.bytes > LARGE_IN_FLIGHT_BYTES_MAX)
            || self.jobs.iter().any(Job::is_long)
    }

    /// Handles an event of a pending row of [`Owner::Strong`]. The resulting proposals are sent at the next
    /// [`seal`](Self::seal).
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

    /// If a backup no longer holds strong requests back, readies the jobs that it has paused. They run at the next
    /// [`seal`](Self::seal).
    pub fn resume(&mut self, env: &Env) {
        if !env.base.is_held() && std::mem::take(&mut self.has_held) {
            self.jobs.end_pauses();
        }
    }

    /// Whether none of this node's proposals is in flight.
    pub fn is_quiet(&self) -> bool {
        self.leader.flights.all.is_empty() && self.leader.rounds.is_idle()
    }

    /// Reacts to the loss of a peer: terms without a majority end, and the sweep visits all keyspaces again.
    pub fn on_peer_lost(&mut self, env: &Env) {
        self.leader.leads.on_peer_lost(env);
        self.sweep.end_rests();
    }

    /// Lets the writes of these requesters only look for their receipts from now on.
    pub(super) fn stop_writes(&mut self, is_meant: impl Fn(ReplyTo) -> bool) {
        for job in self.jobs.iter_mut() {
            if let Work::Call(call) = &mut job.work
                && is_meant(call.to)
                && !call.is_read()
            {
                call.checked.only_recalls = true;
            }
        }
    }

    /// Refuses the transactions that write without locks, so that their coordinators decide whether to send them again.
    pub(super) fn refuse_whole_transactions(&mut self) {
        for id in self.jobs.iter().map(|job| job.id).collect::<Vec<_>>() {
            if let Some(Work::Step(call)) = self.jobs.get_mut(id).map(|job| &mut job.work)
                && writes_whole(&call.step)
            {
                self.stepped.push(call.refusal(Rejection::Expired));
                self.jobs.remove(id);
            }
        }
    }

    /// Frees what is kept for the shards of deleted keyspaces.
    pub fn forget_deleted(&mut self, env: &mut Env) {
        self.drop_outdated_reads(env);
        self.leader.leads.forget_deleted(env);
        env.replica.voter.grants.forget_deleted(&env.base);
        env.traffic.prepared.retain(|&id, _| !env.base.view.is_deleted(id));
    }

    /// Whether a commit or abort decision is queued or in flight for a transaction whose record is in this keyspace.
    pub fn is_deciding_in(&self, keyspace: KeyspaceId) -> bool {
        let decides =
            |job: &Job| matches!(&job.work, Work::Step(call) if matches!(call.step, Step::Decide(_)));
        self.jobs.iter().any(|job| job.shard.0 == keyspace && decides(job))
    }

    /// Whether a database has an unfinished batch with scripts that came before this question for receivers.
    pub fn has_script_before(&self, question: u64, database: Option<KeyspaceId>) -> bool {
        self.jobs.iter().filter(|job| Some(job.shard.0) == database).any(|job| {
            matches!(&job.work, Work::Call(call)
                if call.questions.start <= question && call.batch.as_ref().is_some_and(|it| it.reaches()))
        })
    }

    /// Expires blocked Redis commands' leases, and runs one step of the sweep if that is due.
    pub fn tick(&mut self, env: &mut Env) {
        self.leader.waiters.tick(&self.leader.cells, env);
        if env.base.is_held() {
            self.sweep.look_at = self.sweep.look_at.max(env.now().after_ms(QUEUE_LOOK_MS));
        } else if sweep::is_needed(env) {
            self.reclaiming.retain(|&id| self.jobs.get(id).is_some());
            self.sweep.is_held_up = !self.reclaiming.is_empty();
            self.shedding.retain(|&id| self.jobs.get(id).is_some());
            self.sweep.shedding.is_held_up = !self.shedding.is_empty();
            self.sweep.yield_if(|| self.jobs.has_wide_parked(), env.now());
            self.sweep.tick(&mut self.leader.leads, &mut self.leader.rounds, env);
            self.stuck.append(&mut self.sweep.stuck);
            self.end_expired(env);
            for suspects in std::mem::take(&mut self.sweep.suspects) {
                let id = self.add_removal(Removal::Orphans(suspects), env);
                self.reclaiming.push(id);
            }
            for (shard, key) in std::mem::take(&mut self.sweep.shedding.found) {
                let id = self.add_removal(Removal::Waste { shard, key }, env);
                self.shedding.push(id);
            }
        }
    }

    /// Queues deletes that make room in a bounded keyspace.
    pub(super) fn begin_removal(&mut self, removal: Removal, env: &Env) {
        let id = self.add_removal(removal, env);
        self.removing.push(id);
    }

    /// Whether a job that [`begin_removal`](Self::begin_removal) has queued for this keyspace is unfinished.
    pub(super) fn is_removing(&mut self, keyspace: KeyspaceId) -> bool {
        self.removing.retain(|&id| self.jobs.get(id).is_some());
        self.removing.iter().filter_map(|&id| self.jobs.get(id)).any(|job| job.shard.0 == keyspace)
    }

    /// When [`tick`](Self::tick) or [`seal`](Self::seal) is next due.
    pub fn wake(&self, env: &Env) -> Option<Instant> {
        let sweep = sweep::is_needed(env).then_some(self.sweep.look_at);
        earliest([sweep, self.leader.rounds.wake(), self.leader.waiters.look_at])
    }

    fn add_removal(&mut self, removal: Removal, env: &Env) -> JobId {
        let ((shard, key), until) = (removal.home(), env.now().after_ms(REQUEST_TTL_MS.into()));
        let hash = HashedKey::new(shard, &key).hash;
        self.look_by(until);
        self.jobs.add(shard, key, hash, Work::Reclaim(removal, until), env.now())
    }

    /// Queues a rewrite of each value that the sweep has found expired, which deletes the value and sends its event.
    /// Values beyond the cap on jobs are left to the next walk.
    fn end_expired(&mut self, env: &Env) {
        let until = env.now().after_ms(REQUEST_TTL_MS.into());
        let room = (PENDING_ROWS_MAX / 2).saturating_sub(self.jobs.len());
        for (shard, key) in std::mem::take(&mut self.sweep.expired).into_iter().take(room) {
            let hash = HashedKey::new(shard, &key).hash;
            self.reclaiming.push(self.jobs.add(shard, key, hash, Work::Rewrite(until), env.now()));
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
        // Steps that end a transaction free resources, so their caps are twice as high.
        let share = if begins { 1 } else { 2 };
        if self.jobs.count() >= share * PENDING_ROWS_MAX
            || self.jobs.bytes() > share * env.base.pending_bytes_max
        {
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
                    .prefetch(keys.collect::<smallvec::SmallVec<_, PREFETCHED_KEYS>>().into_iter());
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
        if !self.pacing.begin(job, env) {
            job.note(Behind::Calls);
            return self.put_off(id, Later::Pause, env);
        }
        let ran = self.leader.run(job, rules, env);
        if ran.is_ok() {
            self.pacing.note_ran(job, env);
        }
        match ran {
            Ok(Needs::Flight(flight)) => {
                self.cautions.has_large |= self.leader.flights[flight].bytes > VALUE_BYTES_MAX;
                self.leader.flights.add_job(flight, id, job);
                if env.is_planted(Mutant::WriteFromLease)
                    && self.leader.leads.use_leases(job.shard.0, &[job.shard.1], env)
                {
                    self.answer_leased(id, env);
                } else if job.writes_by_listing() && !env.is_planted(Mutant::WritePastListing) {
                    self.jobs.close_gate(id, env);
                }
            }
            Ok(Needs::Confirmation(mut sectors)) => {
                if job.may_use_lease() && self.leader.leads.use_leases(job.shard.0, &sectors, env) {
                    self.answer_leased(id, env);
                } else if job.is_confirmed_by_forwarder()
                    && let Some(shards) = self.leader.confirm_alone(job.shard.0, &mut sectors, env)
                {
                    if let Some(job) = self.jobs.remove(id) {
                        job.answer_unconfirmed(shards, env);
                    }
                } else {
                    let flight = self.leader.flights.confirm(job.shard, &sectors, env);
                    self.leader.flights.add_job(flight, id, job);
                }
            }
            Ok(Needs::Nothing) => {
                self.stepped.extend(self.jobs.remove(id).and_then(|job| job.answer(None, env)));
            }
            Err(later) => {
                // Before each attempt a long step waits for its turn, in which other writes would take its keys again.
                let awaits_turn = matches!(later, Later::Pause) && job.is_long();
                if self.pacing.may_wait(job, &later, env) {
                    self.put_off(id, later, env);
                }
                if awaits_turn && !env.is_planted(Mutant::StarveLongStep) {
                    self.jobs.keep_gate(id, env);
                }
            }
        }
        if std::mem::take(&mut self.leader.claims.has_freed) {
            self.jobs.end_pauses();
        }
    }

    /// Puts a job that cannot finish now in the place from which it will be woken.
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
                let NextInquiry { inquiry, ask_at } =
                    cells[cell].wait_for_lock(&lock, arrivals, job.is_read(), env);
                let until = job.wait_end().map_or(ask_at, |at| at.min(ask_at));
                self.inquiries.extend(inquiry);
                cells[cell].wait_until(id, until);
                self.look_by(until);
            }
            Later::UnlockOrTimeout(cell, until) => {
                job.note(Behind::Lock);
                cells[cell].wait_until(id, until);
                self.look_by(until);
            }
            Later::Disk => self.loads.begin(job, env),
            Later::Lead => {
                job.delay();
                self.jobs.parked.push(id);
            }
            Later::Precheck => {
                if let Work::Call(call) = &mut job.work {
                    call.precheck = Precheck::Asked;
                }
                let flight = self.leader.flights.confirm(job.shard, &redis::index::all_sectors(env), env);
                self.leader.flights.add_job(flight, id, job);
            }
            Later::Pause => {
                job.delay();
                self.jobs.paused.push(id);
                self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
            }
            Later::Never => self.hand_on(id, env),
            Later::Space => {
                job.note(Behind::Calls);
                self.put_off(id, Later::Pause, env);
            }
            Later::OutOfMemory => {
                job.refuse_for_room(Shortage::Memory, &mut self.stepped, env);
                self.jobs.remove(id);
            }
            Later::DiskFull => {
                job.refuse_for_room(Shortage::Disk(env.me()), &mut self.stepped, env);
                self.jobs.remove(id);
            }
        }
    }

    /// Ends a job that this node cannot lead. A client's call is queued for forwarding. A forwarder or a coordinator
    /// gets a refusal, and tries another owner itself.
    fn hand_on(&mut self, id: JobId, env: &mut Env) {
        let Some(Job { key, work, .. }) = self.jobs.remove(id) else { return };
        match work {
            Work::Call(call) => match call.to {
                ReplyTo::Forwarder(to) => call.hand_back(to, env),
                ReplyTo::Client { .. } | ReplyTo::Bundle(_) => self.returned.push((key, call)),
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
            Proposer::Lead | Proposer::Lease { .. } => {}
            Proposer::Cell(cell) => self.leader.takeovers.on_told(cell, decision, &mut self.leader.cells),
            Proposer::Settlement { id, at } => {
                let Leader { leads, rounds, .. } = &mut self.leader;
                self.settlements.on_decision(id, at, decision, leads, rounds, env);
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

    /// Resumes the jobs whose pause is over, and refuses those whose deadline has passed.
    ///
    /// Other nodes stay with a leader as long as it answers their probes. So a leader that hears no majority hands
    /// their requests back. It also refuses its own clients' writes, while they still have time to ask another node.
    fn look(&mut self, env: &mut Env) {
        self.apply_renewals();
        let is_any_stranded = std::mem::take(&mut self.leader.rounds.is_stranded);
        let (now, mut next) = (env.now(), Instant(u64::MAX));
        self.jobs.retain(|job| {
            let is_stranded = is_any_stranded && !lead::hears_majority(job.shard, env);
            job.expire(is_stranded, &mut self.stepped, env).inspect(|&at| next = next.min(at)).is_some()
        });
        self.jobs.end_pauses();
        self.leader.takeovers.ready.append(&mut self.leader.takeovers.deferred);
        next = next.min(self.leader.cells.look(now, |id| self.jobs.get(id).is_some()));
        self.leader.leads.has_news |= self.settlements.is_busy();
        self.look_at = Some(next.max(now.after_ms(QUEUE_LOOK_MS)));
    }

    fn look_by(&mut self, at: Instant) {
        self.look_at = Some(self.look_at.map_or(at, |planned| planned.min(at)));
    }

    /// Updates the pending row with the number and bytes of the jobs, and with the time of the next check.
    fn account(&mut self, env: &mut Env) {
        let pending = &mut env.base.pending;
        self.look_at.take_if(|_| self.jobs.len() == 0 && !self.settlements.is_busy());
        if let Some(until) = self.look_at {
            let row = *self.row.get_or_insert_with(|| pending.begin(Owner::Strong));
            let (owed_bytes, requests) =
                (Some(self.jobs.bytes() - self.jobs.excess_bytes()), self.jobs.count());
            pending.wait(row, Wait { until, owed_bytes, fence: None, requests });
        } else if let Some(row) = self.row.take() {
            pending.end(row);
        }
    }
}
