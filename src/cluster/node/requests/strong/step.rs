//! The steps of transactions at the leader of their register, and the wait for a lock.
//!
//! Calls and steps that meet a lock stay in their queue. Usually the holder unlocks within a round trip or two.
//! Otherwise the queue makes an [`Inquiry`] at the holder's record, which `transaction` carries out:
//!
//! | the record says | then |
//! |---|---|
//! | committed or aborted | the key is unlocked accordingly |
//! | prepared | reads get the old value, and writes are refused |
//! | nothing | reads get the old value. Writes wait, and abort the run once it is old or its node is gone |

use super::call::check_room;
use crate::limits::{INQUIRY_AGAIN_MS, LOCK_ASK_MS, STEP_MS};
use crate::node::env::Env;
use crate::register::{Holder, Lock, Register, Rules};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, Shard, Stamp};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::peer::{Address, Run, Step, StepId, StepReply, StepRequest};

/// Who awaits the reply to a step: a peer on this connection, or else this node.
pub(in crate::node::requests) type StepAsker = (Option<ConnId>, StepId);

/// A step in a queue.
#[derive(Debug)]
pub(super) struct StepCall {
    pub(super) to: StepAsker,
    pub(super) step: Step,
    /// Its place among all arrivals at this node.
    pub(super) arrival: u64,
    pub(super) deadline: Instant,
    /// If it is still waiting for a lock then, it is told that the key is busy.
    waits_until: Instant,
    pub(super) bytes: usize,
    /// Its reply if the proposal in flight is carried.
    pub(super) reply: Option<StepReply>,
    has_waited: bool,
    was_proposed: bool,
}

/// A question to the record of the run that holds a key.
#[derive(Clone, Debug)]
pub(in crate::node::requests) struct Inquiry {
    pub(in crate::node::requests) key: Address,
    pub(in crate::node::requests) run: Run,
    pub(in crate::node::requests) aborts: bool,
    /// The lock's stamp.
    stamp: Stamp,
    /// The answer holds for the arrivals up to this one. The run may have committed before a later one was sent.
    arrivals: u64,
}

/// A queue's wait for one lock.
#[derive(Debug)]
pub(super) struct Watch {
    lock: (u64, Stamp),
    since: Instant,
    /// When the last inquiry was made or answered, and whether it is still open.
    asked: (Instant, bool),
    /// When the next one is due, as of the last look.
    pub(super) ask_at: Instant,
    /// What the last inquiry found, and up to which arrival that holds.
    found: (Holder, u64),
}

impl StepCall {
    pub(super) fn new(
        from: Option<ConnId>,
        request: &StepRequest,
        shard: Shard,
        arrival: u64,
        env: &Env,
    ) -> Result<Self, Rejection> {
        let adds_bytes = matches!(&request.step, Step::Lock { part, .. }
            if part.then.iter().chain(&part.otherwise).any(|op| op.action.as_ref().is_some_and(|it| it.adds_value())));
        if adds_bytes {
            env.replica.check_space(false, env.base.view.durability(shard.0))?;
            check_room(shard, env)?;
        }
        Ok(Self {
            to: (from, request.id),
            step: request.step.clone(),
            arrival,
            deadline: env.now().after_ms(STEP_MS),
            waits_until: env.now().after_ms(request.wait_ms.into()),
            bytes: request.bytes(),
            reply: None,
            has_waited: false,
            was_proposed: false,
        })
    }

    /// Runs the step on the register that is about to be proposed. Returns whether that has changed.
    pub(super) fn run(&mut self, register: &mut Register, holder: Holder, rules: &Rules) -> bool {
        let is_over = self.wait_end().is_some_and(|at| at <= rules.clock.now);
        let ran = if is_over && self.has_waited { None } else { register.step(&self.step, holder, rules) };
        let ran = ran.or(is_over.then_some((StepReply::Busy, false)));
        self.has_waited = ran.is_none();
        let Some((reply, is_changed)) = ran else { return false };
        // The coordinator takes a wrong clock to mean that its verdict was never stored.
        let is_unsure = self.was_proposed && matches!(reply, StepReply::WrongClock(_));
        self.reply = Some(if is_unsure { StepReply::Refused(Rejection::Unconfirmed) } else { reply });
        self.was_proposed |= is_changed;
        is_changed
    }

    /// When it stops waiting for the key, if it is to lock it.
    pub(super) fn wait_end(&self) -> Option<Instant> {
        matches!(self.step, Step::Lock { .. }).then_some(self.waits_until)
    }

    /// Whether it is yet to lock for this run.
    pub(super) fn locks_for(&self, number: u64) -> bool {
        self.reply.is_none() && matches!(self.step, Step::Lock { run, .. } if run.number == number)
    }
}

impl Watch {
    pub(super) fn new(lock: &Lock, env: &Env) -> Self {
        let (since, found) = (env.now(), (Holder::Unknown, 0));
        Self { lock: (lock.run.number, lock.stamp), since, asked: (since, false), ask_at: since, found }
    }

    pub(super) fn is_of(&self, lock: &Lock) -> bool {
        self.lock == (lock.run.number, lock.stamp)
    }

    /// What a call with this arrival knows of a register's lock.
    pub(super) fn holder(&self, register: &Register, arrival: u64, rules: &Rules) -> Holder {
        let is_same =
            register.lock().is_some_and(|lock| self.is_of(lock)) || rules.planted.is(Mutant::AbsentIsOld);
        let is_covered = arrival <= self.found.1 || rules.planted.is(Mutant::TrustEarlierInquiry);
        if is_same && is_covered { self.found.0 } else { Holder::Unknown }
    }

    /// The next inquiry, if it is time for one. Clocks only decide when to abort, which is safe at any time.
    pub(super) fn inquire(
        &mut self,
        key: Address,
        lock: &Lock,
        (arrivals, has_reads): (u64, bool),
        env: &Env,
    ) -> Option<Inquiry> {
        let (now, (asked_at, is_open)) = (env.now(), self.asked);
        let is_news_likely = lock.run.prepares || is_orphan(lock.run, env);
        self.ask_at = asked_at.after_ms(match self.found.0 {
            _ if is_open => INQUIRY_AGAIN_MS,
            Holder::Prepared => 0,
            Holder::Unknown if is_news_likely && self.found.1 == 0 => 0,
            Holder::Unknown | Holder::Running if has_reads || is_news_likely => LOCK_ASK_MS.0,
            Holder::Unknown | Holder::Running => LOCK_ASK_MS.1,
        });
        if now < self.ask_at {
            return None;
        }
        (self.asked, self.ask_at) = ((now, true), now.after_ms(INQUIRY_AGAIN_MS));
        let patience_ms = u64::from(lock.run.patience_ms);
        let is_old = now >= self.since.after_ms(patience_ms)
            || env.cluster_time().is_some_and(|time| time.earliest.0 > lock.stamp.wall().0 + patience_ms);
        let aborts = is_old || is_orphan(lock.run, env);
        Some(Inquiry { key, run: lock.run, aborts, stamp: lock.stamp, arrivals })
    }

    /// Takes the answer to an inquiry.
    pub(super) fn on(&mut self, inquiry: &Inquiry, holder: Holder, now: Instant) {
        if self.lock == (inquiry.run.number, inquiry.stamp) {
            self.found = (holder, inquiry.arrivals);
            self.asked = (now, false);
        }
    }
}

/// Whether a run's coordinator cannot be reached, or has started again.
fn is_orphan(run: Run, env: &Env) -> bool {
    let starts =
        if run.node == env.me() { env.replica.identity.starts } else { env.peers.heartbeat(run.node).starts };
    starts > run.starts || !(env.reaches(run.node) || env.peers.relay_to(run.node).is_some())
}
