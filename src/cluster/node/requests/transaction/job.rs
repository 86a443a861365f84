//! What all jobs of transactions have in common. A job names the steps of its next phase, and is given their replies.
//! It knows nothing of leaders, messages or repeats.

use crate::limits::FINISH_MS;
use crate::node::env::Env;
use crate::node::requests::noting::About;
use crate::node::requests::request::ReplyTo;
use crate::node::requests::strong::Inquiry;
use crate::register::Holder;
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{ConnId, Instant, Stamp};
use gtstore_protocol::wire::client::{
    DataReply, DataResult, Provenance, Rejection, TransactionCall, TransactionReply, WriteRef,
};
use gtstore_protocol::wire::peer::{Address, Step, StepId, StepReply};

/// The replies of a phase in the order of its steps, or why one has none. Any of the steps may have been applied.
pub(super) type Replies = Result<Vec<StepReply>, Rejection>;

pub(super) trait Job: std::fmt::Debug {
    fn start(&mut self, env: &mut Env) -> Next;

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next;

    /// While a client waits for it: the bytes of the request.
    fn owed_bytes(&self) -> Option<usize> {
        None
    }
}

/// How a job goes on.
#[derive(Debug)]
pub(super) enum Next {
    Steps(Steps),
    /// Another job takes its place.
    Job(Box<dyn Job>),
    /// It is done, and a peer awaits the reply to its step.
    Relayed(ConnId, StepId, StepReply),
    /// It is done, and a queue awaits what it has found.
    Inquired(Inquiry, Holder),
    Done,
}

/// The steps of one phase, which are all sent at once.
#[derive(Debug)]
pub(super) struct Steps {
    pub(super) steps: Vec<(Address, Step)>,
    pub(super) deadline: Instant,
    /// Refused steps are repeated until the deadline. Otherwise the phase fails after a few refusals.
    pub(super) insists: bool,
    pub(super) asker: For,
}

/// For whom steps are sent.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum For {
    /// This node. A step may wait for a lock until then.
    Itself(Instant),
    /// A peer that is cut off from the leader, and whose step may wait until then.
    Peer(Instant),
}

/// The client of a job.
#[derive(Debug)]
pub(super) struct Client {
    to: ReplyTo,
    pub(super) deadline: Instant,
    pub(super) timeout_ms: u64,
    /// The request may have changed something, in this attempt or in another.
    pub(super) may_be_applied: bool,
    pub(super) bytes: usize,
}

impl Next {
    /// Steps that no client waits for.
    pub(super) fn behind(steps: Vec<(Address, Step)>, env: &Env) -> Self {
        let deadline = env.now().after_ms(FINISH_MS);
        Self::Steps(Steps { steps, deadline, insists: true, asker: For::Itself(deadline) })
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
        Self { to, deadline, timeout_ms, may_be_applied: write.attempt > 0 && !call.is_read(), bytes }
    }

    /// Steps that it waits for. They fail early if a register is out of reach, so that no other key stays locked.
    pub(super) fn awaits(&self, steps: Vec<(Address, Step)>) -> Next {
        Next::Steps(Steps {
            steps,
            deadline: self.deadline,
            insists: false,
            asker: For::Itself(self.deadline),
        })
    }

    /// Such steps, which may wait for a lock while there is twice the time for this many phases. In a long queue every
    /// run gets its lock at the last moment, and must still finish.
    pub(super) fn awaits_locks(&self, steps: Vec<(Address, Step)>, phases: u64, env: &Env) -> Next {
        let asker = For::Itself(self.last_start(2 * phases, env));
        Next::Steps(Steps { steps, deadline: self.deadline, insists: false, asker })
    }

    /// The step that decides its request. It is repeated until the deadline, because only its reply can tell.
    pub(super) fn awaits_decision(&mut self, address: Address, step: Step) -> Next {
        self.may_be_applied = true;
        Next::Steps(Steps {
            steps: vec![(address, step)],
            deadline: self.deadline,
            insists: true,
            asker: For::Itself(self.deadline),
        })
    }

    /// The last moment to begin this many phases and then a verdict, going by the latest ones. A later verdict might be
    /// unanswered at the deadline.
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

    /// Sends an encoded [`TransactionReply`].
    pub(super) fn answer(&self, reply: Bytes, env: &mut Env) {
        self.to.note(env, || About::transaction(None));
        self.to.send(DataReply { by: by(env), result: TransactionReply::carrier(reply) }, env);
    }

    /// Answers "not applied" for this reason, or "unknown" if it may have been.
    pub(super) fn refuse(&self, reason: Rejection, env: &mut Env) {
        let reason = if self.may_be_applied { Rejection::Unconfirmed } else { reason };
        self.to.note(env, || About::transaction(Some(reason)));
        self.to.send(DataReply { by: by(env), result: DataResult::Refused(reason.into()) }, env);
    }

    /// Tells it that nothing was applied, and to ask again with this stamp.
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
