//! The steps of transactions at the leader of their register, and the wait for a lock.
//!
//! Calls and steps that meet a lock wait at its cell. Usually the holder unlocks within a round trip or two. Otherwise
//! the leader makes an [`Inquiry`] at the holder's record, which the module `transaction` carries out:
//!
//! | the record says | then |
//! |---|---|
//! | committed or aborted | the key is unlocked accordingly |
//! | prepared | reads get the old value, and writes are refused |
//! | nothing | reads get the old value. Writes wait, and abort the run once it is old or its node is gone |

use crate::env::Env;
use crate::limits::{INQUIRY_AGAIN_MS, LOCK_ASK_READ_MS, LOCK_ASK_WRITE_MS, STEP_MS};
use crate::space::Write;
use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId, Shard, Stamp};
use gtstore_protocol::wire::client::{Action, Rejection};
use gtstore_protocol::wire::peer::{Address, PartOp, Plan, Run, Step, StepId, StepReply, StepRequest};
use gtstore_values::register::{Holder, Lock, Register, Rules, is_reserved};
use gtstore_values::single_key::Paging;

/// Who awaits the reply to a step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct StepRequester {
    /// The connection of the peer that has sent the step; `None` if this node has.
    pub conn: Option<ConnId>,
    pub id: StepId,
}

/// A step of a transaction, at the leader of its key.
#[derive(Debug)]
pub struct StepCall {
    pub to: StepRequester,
    pub step: Step,
    pub is_read: bool,
    pub deadline: Instant,
    /// A step that still waits for a lock at this time is answered with `Busy`.
    waits_until: Instant,
    pub bytes: usize,
    /// The reply to send if a majority accepts the step's proposal.
    pub reply: Option<StepReply>,
    has_waited: bool,
    was_proposed: bool,
}

/// A question whether the transaction that has locked a key is decided. It goes to that transaction's record.
#[derive(Clone, Debug)]
pub struct Inquiry {
    pub key: Address,
    pub run: Run,
    pub aborts: bool,
    /// The stamp of the lock in question.
    stamp: Stamp,
    /// The answer holds only for jobs up to this arrival number, which were there before the question. A later job may
    /// have been sent after the transaction committed, and must not go by an older answer.
    arrivals: u64,
}

/// The wait for one lock.
#[derive(Debug)]
pub struct LockWait {
    /// The number of the transaction attempt that holds the lock. With the lock's `stamp` it identifies the lock.
    run: u64,
    stamp: Stamp,
    /// When a job first met the lock.
    since: Instant,
    /// When the last inquiry was made or answered.
    asked_at: Instant,
    /// Whether the last inquiry is unanswered.
    is_asking: bool,
    /// When the next inquiry is due, as of the last call of [`inquire`](Self::inquire).
    pub ask_at: Instant,
    /// What the last answer has said of the lock's holder.
    holder: Holder,
    /// The last answer holds for jobs up to this arrival number; 0 before the first answer.
    known_until: u64,
}

impl StepCall {
    pub fn new(
        from: Option<ConnId>,
        request: StepRequest,
        shard: Shard,
        env: &Env,
    ) -> Result<Self, Rejection> {
        let adds_value = |op: &PartOp| op.action.as_ref().is_some_and(Action::adds_value);
        let (is_read, adds_bytes) = match &request.step {
            Step::Whole { plan, .. } if !is_valid(plan, shard.0) => return Err(Rejection::BadCommand),
            Step::Whole { plan, .. } => (!plan.ops().any(PartOp::writes), plan.ops().any(adds_value)),
            Step::Lock { part, .. } => (false, part.ops().any(adds_value)),
            step => (matches!(step, Step::Peek(_)), false),
        };
        if adds_bytes {
            env.decide(Write::Put, shard, env.base.view.durability(shard.0)).or_queue()?;
        }
        let waits_until = env.now().after_ms(request.wait_ms.min(REQUEST_TTL_MS_MAX).into());
        // The coordinator repeats all other steps, and each repeat extends the deadline.
        let is_sent_once = !is_read && matches!(request.step, Step::Whole { .. });
        Ok(Self {
            to: StepRequester { conn: from, id: request.id },
            is_read,
            deadline: if is_sent_once { waits_until } else { env.now() }.after_ms(STEP_MS),
            waits_until,
            bytes: request.bytes(),
            step: request.step,
            reply: None,
            has_waited: false,
            was_proposed: false,
        })
    }

    /// Runs the step on the register that is about to be proposed. Returns whether the register has changed, or `None`
    /// if the step must wait for a lock.
    pub fn run(
        &mut self,
        register: &mut Register,
        holder: Holder,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Option<bool> {
        let is_over = self.wait_end().is_some_and(|at| at <= rules.clock.now);
        let ran =
            if is_over && self.has_waited { None } else { register.step(&self.step, holder, rules, paging) };
        let ran = ran.or(is_over.then_some((StepReply::Busy, false)));
        self.has_waited = ran.is_none();
        let (reply, is_changed) = ran?;
        self.keep(reply, is_changed);
        Some(is_changed)
    }

    /// Keeps the reply until the proposal is decided. If the step was proposed before, a reply that would claim that it
    /// has had no effect is replaced by one that leaves this open.
    pub fn keep(&mut self, reply: StepReply, is_changed: bool) {
        self.reply = Some(match reply {
            StepReply::WrongClock(_) if self.was_proposed => StepReply::Refused(Rejection::Unconfirmed),
            StepReply::Busy if self.is_in_doubt() => StepReply::Undecided { is_aborted: false },
            reply => reply,
        });
        self.was_proposed |= is_changed;
    }

    pub fn refusal(&self, reason: Rejection) -> (StepRequester, StepReply) {
        (self.to, StepReply::Refused(if self.is_in_doubt() { Rejection::Unconfirmed } else { reason }))
    }

    /// For a transaction that runs without locks and has yet to write: the last moment to begin, if it is to be
    /// answered in time.
    pub fn last_start(&self) -> Option<Instant> {
        (matches!(self.step, Step::Whole { .. }) && !self.is_read && !self.was_proposed)
            .then_some(self.waits_until)
    }

    pub fn is_too_late(&self, now: Instant) -> bool {
        self.reply.is_none() && self.last_start().is_some_and(|at| at < now)
    }

    fn is_in_doubt(&self) -> bool {
        self.was_proposed && matches!(self.step, Step::Whole { .. })
    }

    /// For a step that takes a lock: when it stops waiting for another transaction's lock.
    pub fn wait_end(&self) -> Option<Instant> {
        matches!(self.step, Step::Lock { .. }).then_some(self.waits_until)
    }

    /// Whether the step is to take a lock for the transaction attempt with this number, and has not been executed yet.
    pub fn locks_for(&self, number: u64) -> bool {
        self.reply.is_none() && matches!(self.step, Step::Lock { run, .. } if run.number == number)
    }
}

impl LockWait {
    pub fn new(lock: &Lock, env: &Env) -> Self {
        let now = env.now();
        Self {
            run: lock.run.number,
            stamp: lock.stamp,
            since: now,
            asked_at: now,
            is_asking: false,
            ask_at: now,
            holder: Holder::Unknown,
            known_until: 0,
        }
    }

    pub fn is_of(&self, lock: &Lock) -> bool {
        self.run == lock.run.number && self.stamp == lock.stamp
    }

    /// What is known about the holder of a register's lock, for a job with this arrival number.
    pub fn holder(&self, register: &Register, arrival: u64, rules: &Rules) -> Holder {
        let is_same =
            register.lock().is_some_and(|lock| self.is_of(lock)) || rules.planted.is(Mutant::AbsentIsOld);
        let is_covered = arrival <= self.known_until || rules.planted.is(Mutant::TrustEarlierInquiry);
        if is_same && is_covered { self.holder } else { Holder::Unknown }
    }

    /// Returns the next inquiry whether the lock's transaction is decided, if one is due. `arrivals` is the arrival
    /// number of the latest job. If the lock is old or its coordinator is gone, the inquiry also aborts the
    /// transaction's attempt. A wrong clock does no harm here, because an undecided attempt may be aborted at any time.
    pub fn inquire(
        &mut self,
        key: Address,
        lock: &Lock,
        arrivals: u64,
        is_read: bool,
        env: &Env,
    ) -> Option<Inquiry> {
        let now = env.now();
        let is_news_likely = lock.run.prepares || is_coordinator_gone(lock.run, env);
        self.ask_at = self.asked_at.after_ms(match self.holder {
            _ if self.is_asking => INQUIRY_AGAIN_MS,
            Holder::Prepared => 0,
            Holder::Unknown if is_news_likely && self.known_until == 0 => 0,
            Holder::Unknown | Holder::Running if is_read || is_news_likely => LOCK_ASK_READ_MS,
            Holder::Unknown | Holder::Running => LOCK_ASK_WRITE_MS,
        });
        if now < self.ask_at {
            return None;
        }
        self.asked_at = now;
        self.is_asking = true;
        self.ask_at = now.after_ms(INQUIRY_AGAIN_MS);
        let patience_ms = u64::from(lock.run.patience_ms);
        let is_old = now >= self.since.after_ms(patience_ms)
            || env.cluster_time().is_some_and(|time| time.earliest.0 > lock.stamp.wall().0 + patience_ms);
        let aborts = is_old || is_coordinator_gone(lock.run, env);
        Some(Inquiry { key, run: lock.run, aborts, stamp: lock.stamp, arrivals })
    }

    /// Takes the answer to an inquiry.
    pub fn on(&mut self, inquiry: &Inquiry, holder: Holder, now: Instant) {
        if self.run == inquiry.run.number && self.stamp == inquiry.stamp {
            self.holder = holder;
            self.known_until = inquiry.arrivals;
            self.asked_at = now;
            self.is_asking = false;
        }
    }
}

/// Whether the coordinator of a transaction attempt cannot be reached, or has restarted.
fn is_coordinator_gone(run: Run, env: &Env) -> bool {
    let starts =
        if run.node == env.me() { env.replica.identity.starts } else { env.peers.heartbeat(run.node).starts };
    starts > run.starts || !(env.reaches(run.node) || env.peers.relay_to(run.node).is_some())
}

/// Whether a peer's plan has distinct, sorted keys of one keyspace, and a part for each.
fn is_valid(Plan { keys, parts, then, otherwise }: &Plan, keyspace: KeyspaceId) -> bool {
    keys.len() == parts.len()
        && keys.is_sorted_by(|one, next| one < next)
        && keys.iter().all(|address| address.keyspace == keyspace && !is_reserved(&address.key))
        && then.iter().chain(otherwise).all(|&at| usize::from(at) < keys.len())
}
