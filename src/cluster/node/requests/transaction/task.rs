//! What all tasks of transactions have in common. A task names the steps of its next phase, and is given their replies.
//! It knows nothing of leaders, messages or repeats.

use crate::env::Env;
use crate::limits::FINISH_MS;
use crate::requests::noting::About;
use crate::requests::request::ReplyTo;
use crate::requests::strong::Inquiry;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, Stamp};
use gtstore_protocol::wire::client::{
    DataReply, DataResult, Provenance, Rejection, TransactionCall, TransactionReply, WriteRef,
};
use gtstore_protocol::wire::peer::{Address, Step, StepId, StepReply};
use gtstore_values::register::Holder;

/// The replies of a phase in the order of its steps, or why a step has no reply. After an error, any of the steps may
/// have been applied.
pub(super) type Replies = Result<Vec<StepReply>, Rejection>;

pub(super) trait Task: std::fmt::Debug {
    fn start(&mut self, env: &mut Env) -> Next;

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next;

    /// The bytes of the request, while a client waits for this task.
    fn owed_bytes(&self) -> Option<usize> {
        None
    }

    /// Whether the task may still begin a write that a client of a Redis or HTTP port has given up.
    fn could_write_late(&self) -> bool {
        false
    }
}

/// How a task goes on.
#[derive(Debug)]
pub(super) enum Next {
    Steps(Steps),
    /// Another task takes the place of this one.
    Task(Box<dyn Task>),
    /// The task is done, and has the reply to a step that it has relayed for a peer.
    Relayed(ConnId, StepId, StepReply),
    /// The task is done, and has the answer to an inquiry about a lock.
    Inquired(Inquiry, Holder),
    Done,
}

/// The steps of one phase, which are all sent at once.
#[derive(Debug)]
pub(super) struct Steps {
    pub(super) steps: Vec<(Address, Step)>,
    pub(super) deadline: Instant,
    /// Whether refused steps are repeated until the deadline. Otherwise the phase fails after a few refusals.
    pub(super) retries_until_deadline: bool,
    /// Until when a step may wait for a lock.
    pub(super) waits_until: Instant,
    /// Whether the steps may go through a relay. False for a step that this node relays itself.
    pub(super) uses_relays: bool,
}

/// The client of a task.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) to: ReplyTo,
    pub(super) deadline: Instant,
    pub(super) timeout_ms: u64,
    /// Whether the request may have changed something, in this attempt or in another.
    pub(super) may_be_applied: bool,
    pub(super) bytes: usize,
    /// Whether the request counts as a client's activity. A listing does not, because each check of health sends one.
    is_noted: bool,
}

impl Next {
    /// A phase that no client waits for. Its steps are retried for [`FINISH_MS`].
    pub(super) fn in_background(steps: Vec<(Address, Step)>, env: &Env) -> Self {
        let deadline = env.now().after_ms(FINISH_MS);
        Self::Steps(Steps {
            steps,
            deadline,
            retries_until_deadline: true,
            waits_until: deadline,
            uses_relays: true,
        })
    }
}

impl Client {
    pub(super) fn new(
        to: ReplyTo,
        write: &WriteRef<'_>,
        deadline: Instant,
        call: &TransactionCall,
        bytes: usize,
        env: &Env,
    ) -> Self {
        let timeout_ms = deadline.ms_left(env.now()).into();
        let is_noted = !matches!(call, TransactionCall::List);
        Self {
            to,
            deadline,
            timeout_ms,
            may_be_applied: write.attempt > 0 && !call.is_read(),
            bytes,
            is_noted,
        }
    }

    /// A phase that the client waits for. It fails early if a register is out of reach, so that no other key stays
    /// locked.
    pub(super) fn awaits(&self, steps: Vec<(Address, Step)>) -> Next {
        Next::Steps(Steps {
            steps,
            deadline: self.deadline,
            retries_until_deadline: false,
            waits_until: self.deadline,
            uses_relays: true,
        })
    }

    /// Like [`awaits`](Self::awaits), for steps that may wait for a lock. `phases` is the number of phases that follow
    /// this one. The steps stop waiting when only twice the expected time of those phases is left. The margin is needed
    /// because in a long queue every transaction gets its lock at the last moment, and must still finish in time.
    pub(super) fn awaits_locks(&self, steps: Vec<(Address, Step)>, phases: u64, env: &Env) -> Next {
        let waits_until = self.last_start(2 * phases, env);
        Next::Steps(Steps {
            steps,
            deadline: self.deadline,
            retries_until_deadline: false,
            waits_until,
            uses_relays: true,
        })
    }

    /// The step that decides the client's request. It is retried until the deadline, because only its reply shows the
    /// outcome.
    pub(super) fn awaits_decision(&mut self, address: Address, step: Step) -> Next {
        self.may_be_applied = true;
        Next::Steps(Steps {
            steps: vec![(address, step)],
            deadline: self.deadline,
            retries_until_deadline: true,
            waits_until: self.deadline,
            uses_relays: true,
        })
    }

    /// The last moment to begin this many phases and then a verdict, judging by recent latencies. A later verdict might
    /// be unanswered at the deadline.
    pub(super) fn last_start(&self, phases: u64, env: &Env) -> Instant {
        let (latencies, now) = (&env.traffic.latencies, env.now());
        if env.is_planted(Mutant::BeginTooLate) {
            return self.deadline;
        }
        let like_verdict =
            if latencies.verdicts.ms(now) > 0 { &latencies.verdicts } else { &latencies.phases };
        let needed_ms =
            like_verdict.reserve_ms(self.timeout_ms, now) + phases * latencies.phases.usual_ms(now);
        Instant(self.deadline.0.saturating_sub(needed_ms * 1000))
    }

    fn note(&self, refusal: Option<Rejection>, env: &mut Env) {
        if self.is_noted {
            self.to.note(env, || About::transaction(refusal));
        }
    }

    /// Sends an encoded [`TransactionReply`].
    pub(super) fn answer(&self, reply: Bytes, env: &mut Env) {
        self.note(None, env);
        self.to.send(DataReply { by: by(env), result: TransactionReply::carrier(reply) }, env);
    }

    /// Refuses the request for this reason, or answers "outcome unknown" if it may have been applied.
    pub(super) fn refuse(&self, reason: Rejection, env: &mut Env) {
        let reason = if self.may_be_applied { Rejection::Unconfirmed } else { reason };
        self.note(Some(reason), env);
        self.to.send(DataReply { by: by(env), result: DataResult::Refused(reason.into()) }, env);
    }

    /// Answers that nothing was applied, and that the client is to ask again with this stamp.
    pub(super) fn correct_clock(&self, time: Stamp, env: &mut Env) {
        self.to.send(DataReply::wrong_clock(by(env), time), env);
    }
}

/// The reply of a phase of one step.
pub(super) fn only(replies: Replies) -> Result<StepReply, Rejection> {
    replies?.pop().ok_or(Rejection::NoQuorum)
}

fn by(env: &Env) -> Provenance {
    Provenance { coordinator: env.me(), ..Provenance::default() }
}
