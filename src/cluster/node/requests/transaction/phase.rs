//! Gets each step of one phase answered: sends it to its shard's leader, and to the next owner if that cannot lead or
//! is unresponsive. It does not know what the steps mean.

use super::Outbox;
use super::job::{For, Replies, Steps};
use crate::limits::{AWAIT_LOOK_MS, FORWARD_LOOK_MS, STEP_AGAIN_MS, STEP_PAUSE_MS, STEP_TRIES_MAX};
use crate::node::env::Env;
use crate::node::pending::RowId;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::types::{Instant, NodeId};
use gtstore_protocol::wire::client::Rejection;
use gtstore_protocol::wire::peer::{Address, PartOp, Step, StepId, StepReply, StepRequest};
use smallvec::SmallVec;

#[derive(Debug)]
pub(super) struct Phase {
    row: RowId,
    errands: Vec<Errand>,
    unanswered: usize,
    started: Instant,
    deadline: Instant,
    /// Until when its steps may wait for a lock.
    waits_until: Instant,
    insists: bool,
    /// A leader that is cut off from this node is reached through a relay. A relay uses no second one.
    uses_relays: bool,
    /// When it next looks at the unanswered steps.
    again_at: Instant,
    refusal: Option<Rejection>,
    has_failed: bool,
    /// The bytes of values that the replies may still bring for each branch. More would be of no use.
    room: (usize, usize),
}

#[derive(Debug)]
struct Errand {
    address: Address,
    step: Step,
    state: State,
    /// Owners that could not serve it, counting repeats.
    failures: u8,
    sends: u8,
    /// An earlier send may have had an effect.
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
        Steps { steps, deadline, insists, asker }: Steps,
        outbox: &mut Outbox,
        env: &Env,
    ) -> Self {
        let errand = |(address, step)| Errand {
            address,
            step,
            state: State::Paused,
            failures: 0,
            sends: 0,
            is_unsure: false,
        };
        let errands: Vec<Errand> = steps.into_iter().map(errand).collect();
        let (unanswered, again_at) = (errands.len(), env.now().after_ms(FORWARD_LOOK_MS));
        let (For::Itself(waits_until) | For::Peer(waits_until)) = asker;
        let mut phase = Self {
            row,
            errands,
            unanswered,
            started: env.now(),
            deadline,
            waits_until,
            insists,
            uses_relays: !matches!(asker, For::Peer(_)),
            again_at,
            refusal: None,
            has_failed: false,
            room: (VALUE_BYTES_MAX, VALUE_BYTES_MAX),
        };
        (0..unanswered).for_each(|at| phase.send(at, outbox, env));
        phase
    }

    /// Returns whether the outcome or the timer may have changed.
    pub(super) fn on_reply(&mut self, from: NodeId, at: usize, reply: StepReply, env: &Env) -> bool {
        let whole = self.errands.first().filter(|errand| writes_whole(&errand.step));
        let (is_outdated, at) = whole.map_or((false, at), |errand| (usize::from(errand.sends) != at, 0));
        let Some(errand) = self.errands.get_mut(at) else { return false };
        let is_awaited = matches!(errand.state, State::Sent(node, _) if node == from);
        if matches!(errand.state, State::Answered(_))
            || (is_outdated && !matches!(reply, StepReply::Decided(_)))
        {
            return false;
        }
        errand.is_unsure |= reply == StepReply::Refused(Rejection::Unconfirmed);
        if is_awaited {
            errand.state = State::Paused;
        }
        match reply {
            StepReply::Refused(_) if !is_awaited => return false,
            StepReply::Refused(reason @ (Rejection::UnknownKeyspace | Rejection::KeyspaceFull)) => {
                self.fail(reason);
            }
            StepReply::Refused(reason) => self.pause(at, reason, env),
            // It would say that the verdict was never stored, but another copy of the step may have stored it.
            StepReply::WrongClock(_) if errand.sends > 1 && matches!(errand.step, Step::Decide(_)) => {
                self.fail(Rejection::Unconfirmed);
            }
            StepReply::WrongClock(_) if errand.is_in_doubt() => self.fail(Rejection::Unconfirmed),
            mut reply => {
                if reply == StepReply::Busy && errand.is_in_doubt() {
                    reply = StepReply::Undecided { is_aborted: false };
                }
                if let StepReply::Tried(trial) = &mut reply {
                    trial.then.keep_within(&mut self.room.0);
                    trial.otherwise.keep_within(&mut self.room.1);
                }
                (errand.state, self.unanswered) = (State::Answered(reply), self.unanswered - 1);
                return self.unanswered == 0;
            }
        }
        true
    }

    pub(super) fn on_lost(&mut self, peer: NodeId, outbox: &mut Outbox, env: &Env) {
        for at in 0..self.errands.len() {
            if matches!(self.errands[at].state, State::Sent(node, _) if node == peer) {
                self.send(at, outbox, env);
            }
        }
    }

    /// A leader that is heard keeps its steps. They are sent again all the same, or it would drop them. A whole
    /// transaction is not: a refusal would no longer show that it has had no effect.
    pub(super) fn on_due(&mut self, outbox: &mut Outbox, env: &mut Env) {
        let now = env.now();
        if now >= self.deadline {
            return self.fail(self.refusal.unwrap_or(Rejection::Contended));
        }
        let again_ms = (env.traffic.latencies.phases.ms(now) * 5 / 4).clamp(STEP_AGAIN_MS.0, STEP_AGAIN_MS.1);
        self.again_at = now.after_ms(AWAIT_LOOK_MS);
        for at in 0..self.errands.len() {
            match self.errands[at].state {
                State::Answered(_) => {}
                State::Paused => self.send(at, outbox, env),
                State::Sent(node, sent) => {
                    let again_at = if writes_whole(&self.errands[at].step) {
                        self.deadline
                    } else {
                        sent.after_ms(again_ms)
                    };
                    let look_at = env.peers.expect(node, &mut env.base).min(again_at);
                    let is_left =
                        !env.hears(node) && self.errands[at].next_owner(self.uses_relays, env) != Some(node);
                    if is_left || look_at <= now {
                        self.send(at, outbox, env);
                    } else {
                        self.again_at = self.again_at.min(look_at);
                    }
                }
            }
        }
    }

    /// The replies once all have come, or the reason why they will not.
    pub(super) fn take_outcome(&mut self, env: &mut Env) -> Option<Replies> {
        if self.has_failed {
            let is_in_doubt = self.errands.iter().any(Errand::is_in_doubt);
            return self.refusal.map(|reason| Err(if is_in_doubt { Rejection::Unconfirmed } else { reason }));
        }
        if self.unanswered > 0 {
            return None;
        }
        if let Some(errand) = self.errands.first().filter(|errand| is_timed(&errand.step)) {
            let (latencies, now) = (&mut env.traffic.latencies, env.base.now.mono);
            latencies.phases.note(self.started, now);
            if matches!(errand.step, Step::Decide(_) | Step::Whole { .. }) {
                latencies.verdicts.note(self.started, now);
            }
        }
        let reply =
            |errand: Errand| if let State::Answered(reply) = errand.state { Some(reply) } else { None };
        Some(Ok(self.errands.drain(..).filter_map(reply).collect()))
    }

    pub(super) fn wake(&self) -> Instant {
        self.again_at.min(self.deadline)
    }

    fn send(&mut self, at: usize, outbox: &mut Outbox, env: &Env) {
        let errand = &mut self.errands[at];
        errand.is_unsure |= matches!(errand.state, State::Sent(..)) || errand.sends == u8::MAX;
        if env.base.view.is_deleted(errand.address.keyspace) {
            let Some(reply) = reply_of_deleted(&errand.step) else {
                return self.fail(Rejection::UnknownKeyspace);
            };
            (errand.state, self.unanswered) = (State::Answered(reply), self.unanswered - 1);
            return;
        }
        let Some(owner) = errand.next_owner(self.uses_relays, env) else {
            return self.pause(at, Rejection::NoQuorum, env);
        };
        let relay = env.peers.relay_to(owner);
        let (owner, wait_ms) = (relay.unwrap_or(owner), self.waits_until.ms_left(env.now()));
        (errand.state, errand.sends) = (State::Sent(owner, env.now()), errand.sends.saturating_add(1));
        // A whole transaction is alone in its phase. Its sends are numbered, since each refusal holds only for one.
        let at = if writes_whole(&errand.step) { errand.sends.into() } else { at as u16 };
        let id = StepId { row: self.row.into(), at };
        let (address, step) = (errand.address.clone(), errand.step.clone());
        let request = StepRequest { id, address, step, wait_ms, relays: relay.is_some() };
        outbox.entry(owner).or_default().push(request);
    }

    fn pause(&mut self, at: usize, reason: Rejection, env: &Env) {
        let errand = &mut self.errands[at];
        // A leader that is only busy must not lose its term to the next owner.
        let is_busy = matches!(reason, Rejection::Overloaded | Rejection::Expired);
        (errand.state, errand.failures) = (State::Paused, errand.failures.saturating_add((!is_busy).into()));
        let pause_ms = STEP_PAUSE_MS << errand.failures.min(4);
        self.again_at = self.again_at.min(env.now().after_ms(pause_ms));
        if reason != Rejection::Expired {
            self.refusal = Some(reason);
            self.has_failed |=
                !self.insists && !errand.is_in_doubt() && (is_busy || errand.failures >= STEP_TRIES_MAX);
        }
    }

    fn fail(&mut self, reason: Rejection) {
        (self.refusal, self.has_failed) = (Some(reason), true);
    }
}

impl Errand {
    /// Whether it is a whole transaction that may have been applied. It is then repeated until its record tells.
    fn is_in_doubt(&self) -> bool {
        (self.is_unsure || matches!(self.state, State::Sent(..))) && writes_whole(&self.step)
    }

    /// The leader, and after each failure the next holder that can be reached.
    fn next_owner(&self, uses_relays: bool, env: &Env) -> Option<NodeId> {
        let shard = env.base.view.shard_of(&self.address)?;
        let leader = env.acting_leader_of(shard).filter(|&leader| uses_relays || env.reaches(leader));
        if self.failures == 0 && leader.is_some() {
            return leader;
        }
        let others = env.base.view.leaders(shard).filter(|&node| Some(node) != leader && env.reaches(node));
        let owners: SmallVec<[NodeId; 8]> = leader.into_iter().chain(others).collect();
        owners.get(usize::from(self.failures) % owners.len().max(1)).copied()
    }
}

/// Whether a phase that begins with this step is one replicated write, without a wait for a lock.
fn is_timed(step: &Step) -> bool {
    matches!(step, Step::Lock { waits: false, .. } | Step::Decide(_) | Step::Unlock { .. })
        || writes_whole(step)
}

fn writes_whole(step: &Step) -> bool {
    matches!(step, Step::Whole { plan, .. } if plan.ops().any(PartOp::writes))
}

/// Answers a step that cleans up in a deleted keyspace. That has drained, so a run with its record there has either
/// unlocked all its keys or can never commit. Other steps fail.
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
