//! Requests to strong keyspaces, at the leader of their shard (`docs/design/strong.md`).
//!
//! ```text
//! call --> its key's queue --the shard's lead gives a ballot--> round --> the owners' votes (replica::vote)
//!               ^------------------------ decision ---------------'
//! ```
//! | file | owns |
//! |---|---|
//! | [`call`] | one request and its answer |
//! | [`step`] | one step of a transaction, and the wait for a lock |
//! | [`queue`] | the requests for one key |
//! | [`fetch`] | reading a register from the disk or a peer |
//! | [`lead`] | the term of one shard, and its checkpoints |
//! | [`round`] | sending proposals and counting votes |
//! | [`sweep`], [`dead`] | early elections, and finding keys to remove |
//!
//! This file moves the queues on. Each is in exactly one place: ready, paused, parked at its lead, in a round,
//! fetching its register, or blocked by a lock.

mod call;
mod dead;
mod fetch;
mod lead;
mod queue;
mod round;
mod step;
mod sweep;

pub(super) use step::Inquiry;

use super::check::Checked;
use super::request::{NotBegun, ReplyTo};
use crate::limits::{PENDING_BYTES_MAX, QUEUE_LOOK_MS};
use crate::node::env::Env;
use crate::node::io::Lane;
use crate::node::pending::{Event, Owner, RowId, Wait};
use crate::register::{Holder, Lock};
use call::{Call, Copies};
use fetch::{Fetch, Progress};
use gtstore_engine::lookup::Unordered;
use gtstore_engine::{HashedKey, Loaded, Prefetch};
use gtstore_protocol::limits::{PENDING_ROWS_MAX, PREFETCHED_KEYS};
use gtstore_protocol::types::{ConnId, Instant, Key, KeyspaceId, NodeId, Shard};
use gtstore_protocol::wire::client::{Rejection, RequestRef};
use gtstore_protocol::wire::peer::{Address, Motion, PeerRequest, Step, StepReply, StepRequest};
use lead::{Leads, Standing};
use queue::{Need, Queue};
use round::{Decision, Proposer, Rounds};
use slab::Slab;
use smallvec::SmallVec;
use std::collections::BTreeMap;
use step::{StepAsker, StepCall, Watch};
use sweep::Sweep;

#[derive(Debug, Default)]
pub struct Strong {
    queues: Slab<Queue>,
    /// The queues by the hash of their key.
    by_hash: Unordered<u64, SmallVec<[usize; 1]>>,
    ready: Vec<usize>,
    /// Queues that go on at the next look.
    paused: Vec<usize>,
    fetches: BTreeMap<RowId, Fetch>,
    leads: Leads,
    rounds: Rounds,
    sweep: Sweep,
    copies: Copies,
    /// The number and the bytes of all calls and steps.
    pub(super) calls: usize,
    pub(super) bytes: usize,
    /// The row that counts them, and whose timer is the next look at deadlines and paused queues.
    row: Option<RowId>,
    look_at: Option<Instant>,
    /// Clients' calls that this node cannot finish, for the caller to forward.
    pub(super) returned: Vec<(Key, Call)>,
    /// Counts calls and steps.
    arrivals: u64,
    /// For transactions to take: replies to steps, questions about locks, and old pinned registers.
    pub(super) stepped: Vec<(StepAsker, StepReply)>,
    pub(super) inquiries: Vec<Inquiry>,
    pub(super) stuck: Vec<Address>,
}

impl Strong {
    /// Queues a request. It is proposed at the next [`seal`](Self::seal).
    pub(super) fn begin(
        &mut self,
        to: ReplyTo,
        request: &RequestRef<'_>,
        checked: &Checked,
        loaded: &Loaded,
        env: &mut Env,
    ) -> Result<(), NotBegun> {
        let shard = checked.place.shard();
        if checked.is_local() {
            return call::read_local(to, request.key, checked, loaded, env);
        }
        if !self.may_lead(shard, env) {
            return Err(Rejection::NoQuorum.into());
        }
        self.arrivals += 1;
        let call = Call::new(to, request, checked, (&mut self.copies, self.arrivals), env)?;
        (self.calls, self.bytes) = (self.calls + 1, self.bytes + call.bytes);
        self.look_by(call.expiry());
        self.queue_of(checked.key(request.key)).calls.push((call, None));
        Ok(())
    }

    /// Queues a transaction's step, from a peer's connection or else from this node.
    pub fn begin_step(&mut self, from: Option<ConnId>, request: &StepRequest, env: &mut Env) {
        self.arrivals += 1;
        let admitted = self.admit_step(from, request, env);
        let (shard, call) = match admitted {
            Ok(admitted) => admitted,
            Err(reason) => return self.stepped.push(((from, request.id), StepReply::Refused(reason))),
        };
        env.traffic.heat.count(env.now(), shard.1);
        self.look_by(call.deadline);
        let id = self.queue_id(HashedKey::new(shard, &request.address.key));
        let steps = &mut self.queues[id].steps;
        if let Some(first) = steps.iter_mut().find(|step| step.to == call.to) {
            // Its coordinator has sent it again, so it stays, and keeps its place.
            first.deadline = call.deadline;
            return;
        }
        (self.calls, self.bytes) = (self.calls + 1, self.bytes + call.bytes);
        steps.push(call);
        // The run must not get the key again from an earlier step. Nobody would unlock it.
        if let Step::Unlock { run, .. } = request.step {
            let dropped = steps.extract_if(.., |step| step.locks_for(run));
            let (count, bytes) = dropped.fold((0, 0), |(count, bytes), step| (count + 1, bytes + step.bytes));
            (self.calls, self.bytes) = (self.calls - count, self.bytes - bytes);
        }
    }

    /// Takes the answer to an inquiry, and lets its queue go on.
    pub(super) fn on_inquired(&mut self, inquiry: &Inquiry, holder: Holder, env: &Env) {
        let shard = env.base.view.shard_of(&inquiry.key);
        let Some(id) = shard.and_then(|shard| self.find(HashedKey::new(shard, &inquiry.key.key))) else {
            return;
        };
        if let Some(watch) = &mut self.queues[id].watch {
            watch.on(inquiry, holder, env.now());
        }
        self.unblock(id);
    }

    /// An owner needs these keys written again or, if there are none, a checkpoint.
    pub fn tend(&mut self, from: NodeId, shard: Shard, stale: &[Key], env: &mut Env) {
        if !shard.0.is_strong() || !env.base.view.route_of(shard).is_holder || env.base.is_stopping {
            return;
        }
        let lead = self.leads.of(shard, env);
        if stale.is_empty() {
            return lead.tend(Some(from), &mut self.rounds, env);
        }
        let stale = lead.forget_absent(stale, env);
        // Anti-entropy finds the others again.
        for key in stale.iter().take(PENDING_ROWS_MAX.saturating_sub(self.queues.len())) {
            self.queue_of(HashedKey::new(shard, key)).must_rewrite = true;
        }
    }

    /// Moves all ready queues on, and sends their proposals.
    pub(super) fn seal(&mut self, env: &mut Env) {
        while let Some((shard, stale)) = env.replica.voter.untended.pop_first() {
            match env.leader_of(shard) {
                Some(leader) if leader == env.me() => self.tend(leader, shard, &stale, env),
                Some(leader) => env.base.notify(leader, Lane::Foreground, PeerRequest::Tend { shard, stale }),
                None => {}
            }
        }
        while !self.ready.is_empty() || !self.rounds.is_settled() {
            for group in std::mem::take(&mut self.ready).chunks(PREFETCHED_KEYS) {
                env.replica
                    .engine
                    .prefetch(group.iter().map(|&id| (self.queues[id].hashed_key(), Prefetch::Value)));
                group.iter().for_each(|&id| self.advance(id, env));
            }
            self.rounds.seal(env);
            self.take_decisions(env);
        }
        self.account(env);
    }

    /// Handles an event of one of this room's rows. What follows from it is sent at the next [`seal`](Self::seal).
    pub fn on(&mut self, row: RowId, event: Event, env: &mut Env) {
        if self.row == Some(row) {
            if matches!(event, Event::Due) {
                self.look(env);
            }
        } else if let Some(fetch) = self.fetches.remove(&row) {
            self.on_fetch(fetch, event, env);
        } else {
            self.rounds.on(row, event, env);
            if self.rounds.is_stranded {
                self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
            }
            self.take_decisions(env);
        }
    }

    /// A peer can no longer be reached.
    pub fn on_peer_lost(&mut self, env: &Env) {
        self.leads.resign_if_unable(env);
    }

    /// Frees what is kept for the shards of deleted keyspaces.
    pub fn forget_deleted(&mut self, env: &mut Env) {
        self.leads.forget_deleted(env);
        env.traffic.prepared.retain(|&id, _| !env.base.view.is_deleted(id));
    }

    /// Whether a verdict for a record in this keyspace is queued or in flight.
    pub fn is_deciding_in(&self, keyspace: KeyspaceId) -> bool {
        let queues = self.queues.iter().map(|(_, queue)| queue).filter(|queue| queue.shard.0 == keyspace);
        queues.flat_map(|queue| &queue.steps).any(|call| matches!(call.step, Step::Decide(_)))
    }

    /// Does a slice of the sweep, if it is time.
    pub fn tick(&mut self, env: &mut Env) {
        if env.base.view.has_strong() {
            self.sweep.tick(&mut self.leads, &mut self.rounds, env);
            self.stuck.append(&mut self.sweep.stuck);
        }
    }

    /// When [`tick`](Self::tick) is next due.
    pub fn wake(&self, env: &Env) -> Option<Instant> {
        env.base.view.has_strong().then_some(self.sweep.look_at)
    }

    fn admit_step(
        &mut self,
        from: Option<ConnId>,
        request: &StepRequest,
        env: &Env,
    ) -> Result<(Shard, StepCall), Rejection> {
        let shard = env.base.view.shard_of(&request.address).ok_or(Rejection::NoQuorum)?;
        let serves = env.base.view.route_of(shard).is_holder && !env.replica.withholds(shard);
        // A node that stops still finishes its own transactions.
        if !serves || (env.base.is_stopping && from.is_some()) || !self.may_lead(shard, env) {
            return Err(Rejection::NoQuorum);
        }
        let begins = matches!(request.step, Step::Lock { .. } | Step::Peek(_) | Step::Enlist(_));
        if (begins || matches!(request.step, Step::Decide(_)))
            && env.table().is_some_and(|it| it.is_draining(shard.0))
        {
            return Err(Rejection::UnknownKeyspace);
        }
        // Steps that end a transaction make room, so they get twice as much.
        let share = if begins { 1 } else { 2 };
        if self.calls >= share * PENDING_ROWS_MAX || self.bytes > share * PENDING_BYTES_MAX {
            return Err(Rejection::Overloaded);
        }
        Ok((shard, StepCall::new(from, request, shard, self.arrivals, env)?))
    }

    fn may_lead(&self, shard: Shard, env: &Env) -> bool {
        if self.leads.is_active(shard) {
            !lead::is_disk_behind(shard, env)
        } else {
            lead::can_lead(shard, env)
        }
    }

    fn find(&self, key: HashedKey<'_>) -> Option<usize> {
        let mut ids = self.by_hash.get(&key.hash)?.iter().copied();
        ids.find(|&id| self.queues[id].shard == key.shard && self.queues[id].key == key.bytes)
    }

    fn queue_of(&mut self, key: HashedKey<'_>) -> &mut Queue {
        let id = self.queue_id(key);
        &mut self.queues[id]
    }

    /// Finds or makes the queue of a key, which will be advanced.
    fn queue_id(&mut self, key: HashedKey<'_>) -> usize {
        let id = self.find(key).unwrap_or_else(|| {
            let id = self.queues.insert(Queue::new(key, &mut self.copies));
            self.by_hash.or_default(key.hash).push(id);
            self.ready.push(id);
            id
        });
        self.unblock(id);
        id
    }

    /// Leaves a queue until something arrives for it, or it is time to ask about its lock.
    fn block(&mut self, id: usize, lock: &Lock, env: &Env) {
        let queue = &mut self.queues[id];
        let has_reads = queue.has_reads();
        queue.watch.take_if(|watch| !watch.is_of(lock));
        let watch = queue.watch.get_or_insert_with(|| Box::new(Watch::new(lock, env)));
        let key = Address { keyspace: queue.shard.0, key: queue.key.clone() };
        self.inquiries.extend(watch.inquire(key, lock, (self.arrivals, has_reads), env));
        let ask_at = watch.ask_at;
        let until = queue.wait_ends().map_or(ask_at, |at| at.min(ask_at));
        queue.blocked_until = Some(until);
        self.look_by(until);
    }

    fn unblock(&mut self, id: usize) {
        if self.queues[id].blocked_until.take().is_some() {
            self.ready.push(id);
        }
    }

    fn advance(&mut self, id: usize, env: &mut Env) {
        let queue = &mut self.queues[id];
        if queue.is_done() {
            return self.close(id, env);
        }
        let lead = self.leads.of(queue.shard, env);
        let need = match lead.stand(&mut self.rounds, env) {
            Standing::Leads(term) => queue.advance(term, env),
            Standing::Deciding => {
                queue.delay();
                return lead.parked.push(id);
            }
            Standing::Paused => return self.pause(id, env),
            Standing::Unable => return self.close(id, env),
        };
        match need {
            Need::Propose(motion) => {
                if let Motion::Accept { envelope, .. } = &motion {
                    lead.dead.due = lead.dead.due.min(dead::first_due(envelope.stamp, envelope.expiry, env));
                }
                let is_traced = queue.calls.iter().any(|(call, _)| call.is_traced);
                if !lead.propose(motion, Proposer::Queue { id, is_traced }, &mut self.rounds, env) {
                    self.pause(id, env);
                }
            }
            Need::Fetch(ballot, wanted) => {
                let fetch = Fetch::start((id, queue), ballot, &wanted, env);
                self.fetches.insert(fetch.row, fetch);
            }
            Need::Unlock(lock) => self.block(id, &lock, env),
            Need::Time => {
                log::warn!("keys with a TTL wait for the cluster's time: too few clocks answer and agree");
                self.pause(id, env);
            }
        }
    }

    fn on_fetch(&mut self, mut fetch: Fetch, event: Event, env: &mut Env) {
        let id = fetch.queue;
        match fetch.on(event, &mut self.queues[id], env) {
            Progress::Waiting => {
                self.fetches.insert(fetch.row, fetch);
                return;
            }
            Progress::Fetched => self.ready.push(id),
            Progress::Failed => {
                self.queues[id].forget_reports();
                self.pause(id, env);
            }
        }
        env.base.pending.end(fetch.row);
    }

    fn take_decisions(&mut self, env: &mut Env) {
        while let Some(decision) = self.rounds.decided.pop_front() {
            let Decision { proposer, shard, .. } = decision;
            let lead = self.leads.of(shard, env);
            lead.on(&decision, &mut self.rounds, env);
            if !lead.is_deciding() {
                self.ready.append(&mut lead.parked);
            }
            if let Proposer::Queue { id, .. } = proposer {
                let (calls, bytes) = self.queues[id].on(&decision, &mut self.stepped, env);
                (self.calls, self.bytes) = (self.calls - calls, self.bytes - bytes);
                if self.queues[id].is_done() {
                    self.close(id, env);
                } else {
                    self.ready.push(id);
                }
            }
        }
    }

    fn pause(&mut self, id: usize, env: &Env) {
        self.queues[id].delay();
        self.paused.push(id);
        self.look_by(env.now().after_ms(QUEUE_LOOK_MS));
    }

    /// Removes a queue. Its calls go on at another owner; a forwarder sees to that itself.
    fn close(&mut self, id: usize, env: &mut Env) {
        let Queue { key, hash, calls, steps, .. } = self.queues.remove(id);
        if let Some(mut ids) = self.by_hash.remove(&hash).filter(|ids| ids.len() > 1) {
            ids.retain(|other| *other != id);
            *self.by_hash.or_default(hash) = ids;
        }
        for step in steps {
            (self.calls, self.bytes) = (self.calls - 1, self.bytes - step.bytes);
            self.stepped.push((step.to, StepReply::Refused(Rejection::NoQuorum)));
        }
        for (call, _) in calls {
            (self.calls, self.bytes) = (self.calls - 1, self.bytes - call.bytes);
            match call.to {
                ReplyTo::Forwarder(to) => call.hand_back(to, env),
                ReplyTo::Client { .. } => self.returned.push((key.clone(), call)),
            }
        }
    }

    /// Resumes the queues whose pause is over, and answers the calls and steps whose time is.
    ///
    /// Other nodes stay with a leader that they hear. So one that hears no majority hands their requests back. So do
    /// clients with their writes, which it refuses while there is time to ask another node.
    fn look(&mut self, env: &mut Env) {
        self.ready.append(&mut self.paused);
        let (now, mut next) = (env.now(), Instant(u64::MAX));
        let is_any_stranded = std::mem::take(&mut self.rounds.is_stranded);
        for (id, queue) in &mut self.queues {
            let is_stranded = is_any_stranded && !lead::hears_majority(queue.shard, env);
            queue.calls.retain(|(call, outcome)| {
                let expiry = if outcome.is_some() { call.checked.deadline } else { call.expiry() };
                match call.to {
                    _ if now >= expiry => call.expire(env),
                    ReplyTo::Forwarder(to) if is_stranded => call.hand_back(to, env),
                    ReplyTo::Client { .. } if is_stranded && call.is_half_spent(now) => {
                        call.refuse(Rejection::NoQuorum, env);
                    }
                    ReplyTo::Forwarder(_) | ReplyTo::Client { .. } => {
                        next = next.min(expiry);
                        return true;
                    }
                }
                (self.calls, self.bytes) = (self.calls - 1, self.bytes - call.bytes);
                false
            });
            let leaves = |step: &mut StepCall| step.deadline <= now || (is_stranded && step.to.0.is_some());
            for step in queue.steps.extract_if(.., leaves) {
                (self.calls, self.bytes) = (self.calls - 1, self.bytes - step.bytes);
                let reason = if is_stranded { Rejection::NoQuorum } else { Rejection::Expired };
                self.stepped.push((step.to, StepReply::Refused(reason)));
            }
            next = queue.steps.iter().map(|step| step.deadline).fold(next, Instant::min);
            match queue.blocked_until {
                Some(until) if now < until && !queue.is_done() => next = next.min(until),
                Some(_) => {
                    queue.blocked_until = None;
                    self.ready.push(id);
                }
                None => {}
            }
        }
        self.look_at = Some(next.max(now.after_ms(QUEUE_LOOK_MS)));
    }

    fn look_by(&mut self, at: Instant) {
        self.look_at = Some(self.look_at.map_or(at, |planned| planned.min(at)));
    }

    /// Enters the calls and the next look in the table of work in flight.
    fn account(&mut self, env: &mut Env) {
        let pending = &mut env.base.pending;
        self.look_at.take_if(|_| self.queues.is_empty());
        if let Some(until) = self.look_at {
            let row = *self.row.get_or_insert_with(|| pending.begin(Owner::Strong));
            pending
                .wait(row, Wait { until, owed_bytes: Some(self.bytes), fence: None, requests: self.calls });
        } else if let Some(row) = self.row.take() {
            pending.end(row);
        }
    }
}
