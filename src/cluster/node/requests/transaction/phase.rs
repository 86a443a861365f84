//! Gets each step of one phase answered: sends it to its shard's leader, and to the next owner if that cannot lead or
//! is unresponsive. It does not know what the steps mean.

use super::Outbox;
use super::task::{Replies, Steps};
use crate::env::Env;
use crate::limits::{AWAIT_LOOK_MS, FORWARD_LOOK_MS, STEP_AGAIN_MS, STEP_PAUSE_MS, STEP_TRIES_MAX};
use crate::pending::RowId;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::limits::links::WHOLE_BYTES_MAX;
use gtstore_protocol::types::{Instant, NodeId};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::peer::{Address, PartOp, Step, StepId, StepReply, StepRequest};
use smallvec::SmallVec;

#[derive(Debug)]
pub(super) struct Phase {
    pub(super) row: RowId,
    steps: Vec<PendingStep>,
    unanswered: usize,
    started: Instant,
    deadline: Instant,
    /// Until when the steps may wait for a lock.
    waits_until: Instant,
    retries_until_deadline: bool,
    /// Whether a leader that is cut off from this node is reached through a relay. A relay does not use another relay.
    uses_relays: bool,
    /// When the unanswered steps are next checked.
    again_at: Instant,
    refusal: Option<Rejection>,
    has_failed: bool,
    /// The bytes of values that replies may still bring for the `then` branch. More would not fit the client's reply.
    then_room: usize,
    /// The bytes of values that replies may still bring for the `otherwise` branch.
    otherwise_room: usize,
}

/// One step of a phase, and how far it has got.
#[derive(Debug)]
struct PendingStep {
    address: Address,
    step: Step,
    state: State,
    /// How often an owner could not serve the step. It selects the next owner to ask.
    failures: u8,
    sends: u8,
    /// Whether an earlier send of the step may have had an effect.
    is_unsure: bool,
}

#[derive(Debug)]
enum State {
    Paused,
    Sent(NodeId, Instant),
    Answered(StepReply),
}

impl Phase {
    pub(super) fn start(
        row: RowId,
        Steps { steps, deadline, retries_until_deadline, waits_until, uses_relays }: Steps,
        outbox: &mut Outbox,
        env: &Env,
    ) -> Self {
        let pending = |(address, step)| PendingStep {
            address,
            step,
            state: State::Paused,
            failures: 0,
            sends: 0,
            is_unsure: false,
        };
        let steps: Vec<PendingStep> = steps.into_iter().map(pending).collect();
        let (unanswered, again_at) = (steps.len(), env.now().after_ms(FORWARD_LOOK_MS));

        let mut phase = Self {
            row,
            steps,
            unanswered,
            started: env.now(),
            deadline,
            waits_until,
            retries_until_deadline,
            uses_relays,
            again_at,
            refusal: None,
            has_failed: false,
            then_room: VALUE_BYTES_MAX,
            otherwise_room: VALUE_BYTES_MAX,
        };
        (0..unanswered).for_each(|at| phase.send(at, outbox, env));
        phase
    }

    /// Takes the reply to a step. Returns whether the phase's outcome or its timer may have changed.
    pub(super) fn on_reply(&mut self, from: NodeId, at: usize, reply: StepReply, env: &Env) -> bool {
        let whole = self.steps.first().filter(|pending| writes_whole(&pending.step));
        let (is_outdated, at) = whole.map_or((false, at), |pending| (usize::from(pending.sends) != at, 0));
        let Some(pending) = self.steps.get_mut(at) else { return false };
        let is_awaited = matches!(pending.state, State::Sent(node, _) if node == from);
        if matches!(pending.state, State::Answered(_))
            || (is_outdated && !matches!(reply, StepReply::Decided(_)))
        {
            return false;
        }
        pending.is_unsure |= reply == StepReply::Refused(Rejection::Unconfirmed);
        if is_awaited {
            pending.state = State::Paused;
        }
        match reply {
            StepReply::Refused(_) if !is_awaited => return false,
            StepReply::Refused(
                reason @ (Rejection::UnknownKeyspace
                | Rejection::KeyspaceFull
                | Rejection::Sealed
                | Rejection::ReadOnly
                | Rejection::MajorityLost),
            ) => {
                self.fail(reason);
            }
            StepReply::Refused(reason) => self.pause(at, reason, env),
            // This reply would claim that the verdict was never stored, but another send of the step may have stored
            // it.
            StepReply::WrongClock(_) if pending.sends > 1 && matches!(pending.step, Step::Decide(_)) => {
                self.fail(Rejection::Unconfirmed);
            }
            StepReply::WrongClock(_) if pending.is_in_doubt() => self.fail(Rejection::Unconfirmed),
            mut reply => {
                if reply == StepReply::Busy && pending.is_in_doubt() {
                    reply = StepReply::Undecided { is_aborted: false };
                }
                if let StepReply::Tried(trial) = &mut reply {
                    trial.then.keep_within(&mut self.then_room);
                    trial.otherwise.keep_within(&mut self.otherwise_room);
                }
                (pending.state, self.unanswered) = (State::Answered(reply), self.unanswered - 1);
                return self.unanswered == 0;
            }
        }
        true
    }

    pub(super) fn on_lost(&mut self, peer: NodeId, outbox: &mut Outbox, env: &Env) {
        for at in 0..self.steps.len() {
            if matches!(self.steps[at].state, State::Sent(node, _) if node == peer) {
                self.send(at, outbox, env);
            }
        }
    }

    /// Resends the steps that are due. Even a leader that answers probes is sent repeats, because it drops a step that
    /// is not repeated. The exception is a `Step::Whole`, a complete transaction without locks: after a repeat, a
    /// refusal would no longer prove that it has had no effect. Nor is a large step repeated while the link may still
    /// carry it.
    pub(super) fn on_due(&mut self, outbox: &mut Outbox, env: &mut Env) {
        let now = env.now();
        if now >= self.deadline {
            return self.fail(self.refusal.unwrap_or(Rejection::Contended));
        }
        let (least_ms, most_ms) = STEP_AGAIN_MS;
        let again_ms = (env.traffic.latencies.phases.ms(now) * 5 / 4).clamp(least_ms, most_ms);
        self.again_at = now.after_ms(AWAIT_LOOK_MS);
        for at in 0..self.steps.len() {
            match self.steps[at].state {
                State::Answered(_) => {}
                State::Paused => self.send(at, outbox, env),
                State::Sent(node, sent) => {
                    let step = &self.steps[at].step;
                    let is_in_transit = step.bytes() > WHOLE_BYTES_MAX && env.is_sending_to(node);
                    let again_at = if writes_whole(step) || is_in_transit {
                        self.deadline
                    } else {
                        sent.after_ms(again_ms)
                    };
                    let look_at = env.peers.expect(node, &mut env.base).min(again_at);
                    let is_left =
                        !env.hears(node) && self.steps[at].next_owner(self.uses_relays, env) != Some(node);
                    if is_left || look_at <= now {
                        self.send(at, outbox, env);
                    } else {
                        self.again_at = self.again_at.min(look_at);
                    }
                }
            }
        }
    }

    /// The replies once all have come, or the reason why they will not; `None` while the phase goes on.
    pub(super) fn take_outcome(&mut self, env: &mut Env) -> Option<Replies> {
        if self.has_failed {
            let is_in_doubt = self.steps.iter().any(PendingStep::is_in_doubt);
            return self.refusal.map(|reason| Err(if is_in_doubt { Rejection::Unconfirmed } else { reason }));
        }
        if self.unanswered > 0 {
            return None;
        }
        if let Some(pending) = self.steps.first().filter(|pending| is_timed(&pending.step)) {
            let (latencies, now) = (&mut env.traffic.latencies, env.base.now.mono);
            latencies.phases.note(self.started, now);
            if matches!(pending.step, Step::Decide(_) | Step::Whole { .. }) {
                latencies.verdicts.note(self.started, now);
            }
        }
        let reply = |pending: PendingStep| {
            if let State::Answered(reply) = pending.state { Some(reply) } else { None }
        };
        Some(Ok(self.steps.drain(..).filter_map(reply).collect()))
    }

    pub(super) fn wake(&self) -> Instant {
        self.again_at.min(self.deadline)
    }

    fn send(&mut self, at: usize, outbox: &mut Outbox, env: &Env) {
        let pending = &mut self.steps[at];
        pending.is_unsure |= matches!(pending.state, State::Sent(..)) || pending.sends == u8::MAX;
        if env.base.view.is_deleted(pending.address.keyspace) {
            let Some(reply) = reply_of_deleted(&pending.step) else {
                return self.fail(Rejection::UnknownKeyspace);
            };
            (pending.state, self.unanswered) = (State::Answered(reply), self.unanswered - 1);
            return;
        }
        let Some(owner) = pending.next_owner(self.uses_relays, env) else {
            return self.pause(at, Rejection::NoQuorum, env);
        };
        let relay = env.peers.relay_to(owner);
        let (owner, wait_ms) = (relay.unwrap_or(owner), self.waits_until.ms_left(env.now()));
        (pending.state, pending.sends) = (State::Sent(owner, env.now()), pending.sends.saturating_add(1));
        // A transaction without locks is the only step of its phase. Its sends are numbered, since each refusal holds
        // only for one send.
        let at = if writes_whole(&pending.step) { pending.sends.into() } else { at as u16 };
        let id = StepId { row: self.row.into(), at };
        let (address, step) = (pending.address.clone(), pending.step.clone());
        let request = StepRequest { id, address, step, wait_ms, relays: relay.is_some() };
        outbox.entry(owner).or_default().push(request);
    }

    fn pause(&mut self, at: usize, reason: Rejection, env: &Env) {
        let pending = &mut self.steps[at];
        // A busy leader is asked again, and the refusal is not counted as a failure. Asking the next owner would start
        // an election.
        let is_busy = matches!(reason, Rejection::Overloaded | Rejection::Expired);
        (pending.state, pending.failures) =
            (State::Paused, pending.failures.saturating_add((!is_busy).into()));
        let pause_ms = STEP_PAUSE_MS << pending.failures.min(4);
        self.again_at = self.again_at.min(env.now().after_ms(pause_ms));
        if reason != Rejection::Expired {
            self.refusal = Some(reason);
            self.has_failed |= !self.retries_until_deadline
                && !pending.is_in_doubt()
                && (is_busy || pending.failures >= STEP_TRIES_MAX);
        }
    }

    pub(super) fn fail(&mut self, reason: Rejection) {
        (self.refusal, self.has_failed) = (Some(reason), true);
    }
}

impl PendingStep {
    /// Whether the step is a complete transaction without locks, and may have been applied. It is then repeated until
    /// its record shows the outcome.
    fn is_in_doubt(&self) -> bool {
        (self.is_unsure || matches!(self.state, State::Sent(..))) && writes_whole(&self.step)
    }

    /// The owner to send the step to: the leader, and after each failure the next holder that can be reached.
    fn next_owner(&self, uses_relays: bool, env: &Env) -> Option<NodeId> {
        let shard = env.base.view.shard_of(&self.address)?;
        let leader = env.acting_leader_of(shard).filter(|&leader| uses_relays || env.reaches(leader));
        if self.failures == 0 && leader.is_some() {
            return leader;
        }
        let others = env.base.view.leaders(shard).filter(|&node| Some(node) != leader && env.reaches(node));
        let owners: SmallVec<NodeId, 8> = leader.into_iter().chain(others).collect();
        owners.get(usize::from(self.failures) % owners.len().max(1)).copied()
    }
}

/// Whether a phase that begins with this step is one replicated write, without a wait for a lock. Only such phases
/// count toward the measured latency.
fn is_timed(step: &Step) -> bool {
    matches!(step, Step::Lock { waits: false, .. } | Step::Decide(_) | Step::Unlock { .. })
        || writes_whole(step)
}

/// Whether a step is a complete transaction that writes without locks.
pub(in crate::requests) fn writes_whole(step: &Step) -> bool {
    matches!(step, Step::Whole { plan, .. } if plan.ops().any(PartOp::writes))
}

/// Answers a step that cleans up in a deleted keyspace. A keyspace is dropped only when it has no open transactions, so
/// one with its record there has either unlocked all its keys or can never commit. Other steps get `None`, and fail.
fn reply_of_deleted(step: &Step) -> Option<StepReply> {
    match step {
        Step::Unlock { .. } | Step::Close | Step::Delist(_) => Some(StepReply::Done),
        Step::Ask { .. } => Some(StepReply::Undecided { is_aborted: true }),
        Step::List => Some(StepReply::Listed(Vec::new())),
        Step::Lock { .. }
        | Step::Peek(_)
        | Step::Whole { .. }
        | Step::Inspect
        | Step::Decide(_)
        | Step::Recall(_)
        | Step::Resolve { .. }
        | Step::Join { .. }
        | Step::Enlist(_) => None,
    }
}
