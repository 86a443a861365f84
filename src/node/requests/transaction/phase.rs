//! Gets each step of one phase answered: sends it to its shard's leader, and to the next owner if that refuses or is
//! silent. It does not know what the steps mean.

use super::Outbox;
use super::job::{Replies, Steps};
use crate::limits::{FORWARD_HOP_MS, STEP_PAUSE_MS, STEP_TRIES_MAX, VALUE_BYTES_MAX};
use crate::node::env::Env;
use crate::node::pending::RowId;
use crate::ring::Slot;
use crate::types::{Instant, NodeId};
use crate::wire::client::Reason;
use crate::wire::peer::{Address, Step, StepId, StepReply, StepRequest};
use smallvec::SmallVec;

/// See the module.
#[derive(Debug)]
pub(super) struct Phase {
    row: RowId,
    errands: Vec<Errand>,
    unanswered: usize,
    deadline: Instant,
    insists: bool,
    /// When the unanswered steps are sent again.
    again_at: Instant,
    refusal: Option<Reason>,
    has_failed: bool,
    /// The bytes of values that the replies may still bring for each branch. More would be of no use.
    room: (usize, usize),
}

#[derive(Debug)]
struct Errand {
    address: Address,
    step: Step,
    state: State,
    /// Owners that have refused it or were silent, counting repeats.
    failures: u8,
    sends: u8,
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
        Steps { steps, deadline, insists }: Steps,
        outbox: &mut Outbox,
        env: &Env,
    ) -> Self {
        let errand = |(address, step)| Errand { address, step, state: State::Paused, failures: 0, sends: 0 };
        let errands: Vec<Errand> = steps.into_iter().map(errand).collect();
        let (unanswered, again_at) = (errands.len(), env.now().after_ms(FORWARD_HOP_MS));
        let mut phase = Self {
            row,
            errands,
            unanswered,
            deadline,
            insists,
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
        let Some(errand) = self.errands.get_mut(at) else { return false };
        let is_awaited = matches!(errand.state, State::Sent(node, _) if node == from);
        match reply {
            _ if matches!(errand.state, State::Answered(_)) => return false,
            StepReply::Refused(_) if !is_awaited => return false,
            StepReply::Refused(Reason::UnknownKeyspace) => self.fail(Reason::UnknownKeyspace),
            StepReply::Refused(reason) => self.pause(at, reason, env),
            // It would say that the verdict was never stored, but another copy of the step may have stored it.
            StepReply::WrongClock(_) if errand.sends > 1 && matches!(errand.step, Step::Decide(_)) => {
                self.fail(Reason::Unconfirmed);
            }
            mut reply => {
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

    pub(super) fn on_due(&mut self, outbox: &mut Outbox, env: &Env) {
        let now = env.now();
        if now >= self.deadline {
            return self.fail(self.refusal.unwrap_or(Reason::CONTENDED));
        }
        self.again_at = now.after_ms(FORWARD_HOP_MS);
        for at in 0..self.errands.len() {
            let errand = &mut self.errands[at];
            match errand.state {
                State::Answered(_) => {}
                State::Paused => self.send(at, outbox, env),
                State::Sent(_, sent) if now < sent.after_ms(FORWARD_HOP_MS) => {
                    self.again_at = self.again_at.min(sent.after_ms(FORWARD_HOP_MS));
                }
                State::Sent(node, _) => {
                    // A leader that is heard from keeps the step. During a wait for a lock it may only answer probes.
                    let may_wait = matches!(errand.step, Step::Lock { waits: true, .. } | Step::Peek(_));
                    let is_silent = u64::from(env.silence_ms(node)) >= FORWARD_HOP_MS << u8::from(may_wait);
                    errand.failures = errand.failures.saturating_add(is_silent.into());
                    self.send(at, outbox, env);
                }
            }
        }
    }

    /// The replies once all have come, or the reason why they will not.
    pub(super) fn take_outcome(&mut self) -> Option<Replies> {
        if self.has_failed {
            return self.refusal.map(Err);
        }
        let reply =
            |errand: Errand| if let State::Answered(reply) = errand.state { Some(reply) } else { None };
        (self.unanswered == 0).then(|| Ok(self.errands.drain(..).filter_map(reply).collect()))
    }

    pub(super) fn wake(&self) -> Instant {
        self.again_at.min(self.deadline)
    }

    fn send(&mut self, at: usize, outbox: &mut Outbox, env: &Env) {
        let errand = &mut self.errands[at];
        if env.base.view.is_deleted(errand.address.keyspace) {
            let Some(reply) = reply_of_deleted(&errand.step) else {
                return self.fail(Reason::UnknownKeyspace);
            };
            (errand.state, self.unanswered) = (State::Answered(reply), self.unanswered - 1);
            return;
        }
        let Some(owner) = errand.next_owner(env) else { return self.pause(at, Reason::NoQuorum, env) };
        (errand.state, errand.sends) = (State::Sent(owner, env.now()), errand.sends.saturating_add(1));
        let id = StepId { row: self.row.into(), at: at as u16 };
        let request = StepRequest { id, address: errand.address.clone(), step: errand.step.clone() };
        outbox.entry(owner).or_default().push(request);
    }

    fn pause(&mut self, at: usize, reason: Reason, env: &Env) {
        let errand = &mut self.errands[at];
        // A leader that is only busy must not lose its term to the next owner.
        let is_busy = reason == Reason::Overloaded;
        (errand.state, errand.failures) = (State::Paused, errand.failures.saturating_add((!is_busy).into()));
        let pause_ms = STEP_PAUSE_MS << errand.failures.min(4);
        (self.refusal, self.again_at) = (Some(reason), self.again_at.min(env.now().after_ms(pause_ms)));
        self.has_failed |= !self.insists && (is_busy || errand.failures >= STEP_TRIES_MAX);
    }

    fn fail(&mut self, reason: Reason) {
        (self.refusal, self.has_failed) = (Some(reason), true);
    }
}

impl Errand {
    /// The leader, and after each failure the next holder that can be reached.
    fn next_owner(&self, env: &Env) -> Option<NodeId> {
        let shard = env.base.view.shard_of(&self.address)?;
        let leader = env.leader_of(shard);
        if self.failures == 0 && leader.is_some() {
            return leader;
        }
        let holders = env.base.view.slots_of(shard).iter().map(Slot::holder);
        let others = holders.filter(|&node| Some(node) != leader && env.reaches(node));
        let owners: SmallVec<[NodeId; 8]> = leader.into_iter().chain(others).collect();
        owners.get(usize::from(self.failures) % owners.len().max(1)).copied()
    }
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
        | Step::Inspect
        | Step::Decide(_)
        | Step::Recall(_)
        | Step::Resolve { .. }
        | Step::Join { .. }
        | Step::Enlist(_) => None,
    }
}
