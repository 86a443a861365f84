//! Leads a round that raises the fence. It carries no keys, and serves the batches of all nodes.
//!
//! ```text
//! Promise --> Adopt --> Enforce --> every member is told that the round is finished
//! ```
//! Each step is durable at every member that takes part before the next begins. `replica::raise` has a member's side.
//! A refusal, a lost link, or a change of the table or of the excluded members ends the round.

use super::attendance::Attendance;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{REAP_AGAIN_MS, REAP_RETRY_MS, REAP_STEP_MS_MAX};
use crate::pending::{Event, Owner, RowId, Task, Wait};
use gtstore_protocol::limits::STRAY_SHARDS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Fence, Instant, NodeId, Shard, Stamp};
use gtstore_protocol::wire::peer::{
    FenceReply, FenceRequest, FenceStep, FenceVerdict, FinishedRound, PeerReply, PeerRequest, ReapReply,
    RoundId, Tenure,
};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug)]
pub(super) struct Round {
    pub(super) row: RowId,
    /// The highest fence that a member has promised.
    pub(super) promised: Fence,
    /// The present step.
    request: FenceRequest,
    step_deadline: Instant,
    /// When the present step is next sent to the members again.
    remind_at: Instant,
    /// Members that have not replied, and members that were not ready and are asked again.
    awaited: Vec<NodeId>,
    not_ready: Vec<NodeId>,
    is_refused: bool,
    /// This node's own reply, until it is durable.
    own: Option<FenceReply>,
    members: BTreeMap<NodeId, Tenure>,
    stray: BTreeSet<Shard>,
}

pub(super) enum Outcome {
    Running,
    Failed,
    Finished(FinishedRound),
}

impl Round {
    /// `number` counts the rounds that this process has led.
    pub(super) fn new(number: u32, fence: Fence, excluded: Vec<NodeId>, env: &Env) -> Self {
        let incarnation = env.replica.identity.incarnation;
        let round = RoundId { epoch: env.base.view.epoch(), leader: env.me(), incarnation, number };
        let (step, enforced, reaped) = (FenceStep::Promise, Fence(0), Stamp(0));
        Self {
            row: RowId::default(),
            promised: Fence(0),
            request: FenceRequest { round, step, fence, excluded, enforced, reaped },
            step_deadline: env.now(),
            remind_at: env.now(),
            awaited: Vec::new(),
            not_ready: Vec::new(),
            is_refused: false,
            own: None,
            members: BTreeMap::new(),
            stray: BTreeSet::new(),
        }
    }

    /// Asks all members that take part for the present step.
    pub(super) fn ask_all(&mut self, env: &mut Env) -> Outcome {
        self.step_deadline = env.now().after_ms(REAP_STEP_MS_MAX);
        self.remind_at = env.now().after_ms(REAP_RETRY_MS);
        self.ask(self.others(env).into_iter().chain([env.me()]).collect(), env);
        self.advance(env)
    }

    pub(super) fn on(&mut self, event: Event, env: &mut Env) -> Outcome {
        match event {
            Event::Reply(from, PeerReply::Reap(ReapReply::FenceRaised(reply))) => {
                self.take_reply(from, reply);
            }
            Event::Durable => self.take_own_reply(env),
            Event::Lost(peer, _) if self.request.excluded.contains(&peer) => return Outcome::Running,
            Event::Reply(..) | Event::Lost(..) => return Outcome::Failed,
            Event::Due
                if env.now() >= self.step_deadline
                    || !Attendance::take(env).allows(&self.request.excluded) =>
            {
                return Outcome::Failed;
            }
            Event::Due => {
                self.remind(env);
                if self.awaited.is_empty() {
                    let members = std::mem::take(&mut self.not_ready);
                    self.ask(members, env);
                } else {
                    self.set_timer(REAP_RETRY_MS, env);
                }
            }
            Event::Loaded(_) | Event::TableChanged => {}
        }
        self.advance(env)
    }

    /// Asks members to take the present step, under a new request id so that earlier replies do not count.
    fn ask(&mut self, members: Vec<NodeId>, env: &mut Env) {
        self.row = env.base.pending.renew(self.row, Owner::Upkeep(Task::Reap));
        self.set_timer(REAP_RETRY_MS, env);
        let me = env.me();
        for &member in members.iter().filter(|&&member| member != me) {
            env.base.send(member, Lane::Bulk, self.row, PeerRequest::RaiseFence(self.request.clone()));
        }
        self.awaited = members;
        if self.awaited.contains(&me) {
            let (reply, ticket) = env.replica.raise_fence(&self.request, false, &mut env.base);
            self.own = Some(reply);
            if env.replica.await_durable(self.row, ticket, Durability::Sync, &env.base) {
                self.take_own_reply(env);
            }
        }
    }

    /// Repeats the step while it lasts. A slow member's late reply still counts, and members that have replied learn
    /// that the round goes on, so that they begin no competing round.
    fn remind(&mut self, env: &mut Env) {
        if env.now() < self.remind_at || env.is_planted(Mutant::SilentRound) {
            return;
        }
        self.remind_at = env.now().after_ms(REAP_RETRY_MS);
        for member in self.others(env) {
            let request = PeerRequest::RaiseFence(self.request.clone());
            if self.awaited.contains(&member) {
                env.base.send(member, Lane::Bulk, self.row, request);
            } else {
                env.base.notify(member, Lane::Bulk, request);
            }
        }
    }

    fn others(&self, env: &Env) -> Vec<NodeId> {
        env.base.view.other_members().filter(|node| !self.request.excluded.contains(node)).collect()
    }

    fn take_own_reply(&mut self, env: &Env) {
        if let Some(reply) = self.own.take() {
            self.take_reply(env.me(), reply);
        }
    }

    fn take_reply(&mut self, from: NodeId, reply: FenceReply) {
        let Some(at) = self.awaited.iter().position(|&node| node == from) else { return };
        self.awaited.remove(at);
        self.promised = self.promised.max(reply.promised);
        match reply.verdict {
            FenceVerdict::Done if self.request.step == FenceStep::Promise => {
                self.request.enforced = self.request.enforced.max(reply.enforced);
                self.request.reaped = self.request.reaped.max(reply.reaped);
            }
            FenceVerdict::Done => {
                self.members.insert(from, reply.tenure);
                self.stray.extend(reply.stray);
            }
            FenceVerdict::NotYet => self.not_ready.push(from),
            FenceVerdict::Refused => self.is_refused = true,
        }
    }

    fn advance(&mut self, env: &mut Env) -> Outcome {
        let is_current = env.base.view.epoch() == self.request.round.epoch;
        if self.is_refused || !is_current || self.stray.len() > STRAY_SHARDS_MAX {
            return Outcome::Failed;
        }
        if !self.awaited.is_empty() {
            return Outcome::Running;
        }
        if !self.not_ready.is_empty() {
            self.set_timer(REAP_AGAIN_MS, env);
            return Outcome::Running;
        }
        self.request.step = match self.request.step {
            FenceStep::Promise => FenceStep::Adopt,
            FenceStep::Adopt => FenceStep::Enforce,
            FenceStep::Enforce => return Outcome::Finished(self.finish(env)),
        };
        self.ask_all(env)
    }

    fn finish(&self, env: &mut Env) -> FinishedRound {
        let finished = FinishedRound {
            epoch: self.request.round.epoch,
            fence: self.request.fence,
            members: self.members.iter().map(|(&node, &tenure)| (node, tenure)).collect(),
            excluded: self.request.excluded.clone(),
            stray: self.stray.iter().copied().collect(),
        };
        let me = env.me();
        for &member in self.members.keys().filter(|&&member| member != me) {
            env.base.notify(member, Lane::Bulk, PeerRequest::RoundFinished(finished.clone()));
        }
        finished
    }

    fn set_timer(&self, ms: u64, env: &mut Env) {
        env.base.pending.wait(self.row, Wait::until(env.now().after_ms(ms)));
    }
}
