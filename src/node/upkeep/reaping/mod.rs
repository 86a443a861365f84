//! Removes old tombstones and trims grown contexts (`docs/protocol.md`, "Tombstones and fences"). The first owner of a
//! sector leads a round for many keys at once.
//!
//! ```text
//! scan --candidates-->
//!   Agreeing   every owner holds the same objects, durably; other keys drop out
//!   Adopt      every member marks its reads with a new fence, keeps no hints, and has ended its older requests
//!   Enforce    every member refuses objects that were read before the fence
//! --> every owner removes the keys that are unchanged --> scan
//! ```
//! The order makes it safe. Every owner has the tombstone before the fence is adopted, so an object read behind the
//! fence has the tombstone or its replacement, and an object read before is refused. No copy of the deleted value is
//! left to bring it back, even if the order to reap comes late or twice. Any failure ends the round; an owner that
//! keeps its tombstone spreads it again, and a later round finds it.
//!
//! An absent member blocks every round, because nobody knows what it will bring back. So does a member with a full
//! disk, which can make nothing durable. A sector is left out while it moves, or while a non-owner has a copy.

mod scan;

use crate::limits::{REAP_LOOK_MS, REAP_REST_MS, REAP_RETRY_MS, REAP_STEP_MS_MAX};
use crate::mutant::Mutant;
use crate::node::env::Env;
use crate::node::io::Lane;
use crate::node::pending::{Event, Owner, RowId, Task, Wait};
use crate::ring::Durability;
use crate::types::{Fence, Instant, Key, NodeId, Room, SectorId, Stamp};
use crate::wire::peer::{FenceRequest, FenceStep, PeerReply, PeerRequest, Place, ReapReply, RoundId};
use scan::{Candidates, Scan};

/// The reaping that this node leads.
#[derive(Debug, Default)]
pub struct Reaping {
    look_at: Instant,
    last_step_at: Instant,
    scan: Scan,
    round: Option<Round>,
    /// Rounds led since the start.
    rounds: u32,
}

#[derive(Debug)]
struct Round {
    id: RoundId,
    fence: Fence,
    /// No candidate has a higher stamp.
    highest: Stamp,
    /// Unchanged during a step, because replies name keys by their index. Emptied to end the round.
    candidates: Candidates,
    /// Keys and sectors that drop out at the end of the step.
    differing: Vec<(Place, Key)>,
    stray: Vec<SectorId>,
    step: Step,
    step_deadline: Instant,
    row: RowId,
    /// Members that have not replied, and members that were not ready and are asked again.
    awaited: Vec<NodeId>,
    not_ready: Vec<NodeId>,
    /// This node's own reply, until it is durable.
    own: Option<ReapReply>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Agreeing,
    Fencing(FenceStep),
}

enum Outcome {
    Running,
    Failed,
    Reaped,
}

impl Reaping {
    /// Scans further or begins a round, if it is time and clients leave room.
    pub fn tick(&mut self, env: &mut Env) {
        let now = env.now();
        if now < self.look_at {
            return;
        }
        self.look_at = now.after_ms(REAP_LOOK_MS);
        if env.table().is_none() {
            return;
        }
        if self.round.is_some() || env.base.is_stopping {
            self.look_at = now.after_ms(REAP_REST_MS);
            return;
        }
        if env.base.yields_to_clients(self.last_step_at) {
            return;
        }
        self.last_step_at = now;
        if !all_can_take_part(env) || env.replica.has_hinted_copies() {
            self.look_at = now.after_ms(REAP_RETRY_MS);
            return;
        }
        let is_at_end = self.scan.step(env);
        if let Some(candidates) = self.scan.take() {
            self.rounds += 1;
            let round = self.round.insert(Round::new(self.rounds, candidates, self.scan.highest, env));
            let outcome =
                if env.is_planted(Mutant::ReapUnequal) { round.next_step(env) } else { round.ask_all(env) };
            self.conclude(outcome, env);
        } else if is_at_end {
            self.look_at = now.after_ms(REAP_REST_MS);
        }
    }

    pub(super) fn on(&mut self, event: Event, env: &mut Env) {
        if let Some(outcome) = self.round.as_mut().map(|round| round.on(event, env)) {
            self.conclude(outcome, env);
        }
    }

    pub(super) fn wake(&self) -> Instant {
        self.look_at
    }

    fn conclude(&mut self, outcome: Outcome, env: &mut Env) {
        self.look_at = match outcome {
            Outcome::Running => return,
            // Leaders whose rounds collided pause for different times.
            Outcome::Failed => env.now().after_ms(REAP_RETRY_MS * (u64::from(env.me().0 % 7) + 1)),
            Outcome::Reaped => env.now(),
        };
        if let Some(round) = self.round.take() {
            env.base.pending.end(round.row);
        }
    }
}

impl Round {
    fn new(number: u32, candidates: Candidates, highest: Stamp, env: &Env) -> Self {
        let incarnation = env.replica.identity.incarnation;
        Self {
            id: RoundId { epoch: env.base.view.epoch(), leader: env.me(), incarnation, number },
            fence: Fence(env.replica.fence().0.saturating_add(1)),
            highest,
            candidates,
            differing: Vec::new(),
            stray: Vec::new(),
            step: Step::Agreeing,
            step_deadline: env.now().after_ms(REAP_STEP_MS_MAX),
            row: RowId::default(),
            awaited: Vec::new(),
            not_ready: Vec::new(),
            own: None,
        }
    }

    fn on(&mut self, event: Event, env: &mut Env) -> Outcome {
        match event {
            Event::Reply(from, reply) => self.take_reply(from, reply, env),
            Event::Durable => self.take_own_reply(env),
            // The member may restart, and then its earlier replies no longer hold.
            Event::Lost(..) => return Outcome::Failed,
            Event::Due if env.now() >= self.step_deadline || !all_can_take_part(env) => {
                return Outcome::Failed;
            }
            Event::Due if self.own.is_some() => {
                self.set_timer(env);
                return Outcome::Running;
            }
            Event::Due => {
                let members = self.not_ready.drain(..).chain(self.awaited.drain(..)).collect();
                self.ask(members, env);
            }
            Event::Loaded(_) | Event::TableChanged => return Outcome::Running,
        }
        self.advance(env)
    }

    fn ask_all(&mut self, env: &mut Env) -> Outcome {
        if !all_can_take_part(env) {
            return Outcome::Failed;
        }
        self.ask(env.base.view.other_members().chain([env.me()]).collect(), env);
        self.advance(env)
    }

    /// Asks members to take the present step. It uses a new row, so that earlier replies do not count.
    fn ask(&mut self, members: Vec<NodeId>, env: &mut Env) {
        self.row = env.base.pending.renew(self.row, Owner::Upkeep(Task::Reap));
        self.set_timer(env);
        let mut own = None;
        for member in members {
            if member == env.me() {
                own = Some(match self.step {
                    // This node holds what it found, and only has to make that durable.
                    Step::Agreeing => {
                        (ReapReply::Settled { differ: Vec::new() }, env.replica.store_fences(&mut env.base))
                    }
                    Step::Fencing(step) => {
                        env.replica.raise_fence(member, &self.fence_request(step), &mut env.base)
                    }
                });
            } else if let Some(message) = self.message(member, env) {
                env.base.send(member, Lane::Bulk, self.row, message);
                self.awaited.push(member);
            }
        }
        if let Some((reply, ticket)) = own {
            self.awaited.push(env.me());
            self.own = Some(reply);
            if env.replica.await_durable(self.row, ticket, Durability::Sync, &env.base) {
                self.take_own_reply(env);
            }
        }
    }

    /// The present step's request to a member; none if it has no part in it.
    fn message(&self, member: NodeId, env: &Env) -> Option<PeerRequest> {
        let fence = self.fence;
        match self.step {
            Step::Agreeing => {
                let places = self.candidates_of(member, env);
                (!places.is_empty()).then_some(PeerRequest::Settle { reap: false, fence, places })
            }
            Step::Fencing(step) => Some(PeerRequest::RaiseFence(self.fence_request(step))),
        }
    }

    fn take_own_reply(&mut self, env: &Env) {
        if let Some(reply) = self.own.take() {
            self.take_reply(env.me(), reply.into(), env);
        }
    }

    fn take_reply(&mut self, from: NodeId, reply: PeerReply, env: &Env) {
        let Some(at) = self.awaited.iter().position(|&node| node == from) else { return };
        self.awaited.remove(at);
        // A refusal means that the tables differ.
        let PeerReply::Reap(reply) = reply else { return self.candidates.clear() };
        match (self.step, reply) {
            (Step::Agreeing, ReapReply::Settled { differ }) => {
                let sent = self.candidates_of(from, env).into_iter();
                let sent: Vec<_> =
                    sent.flat_map(|(place, all)| all.into_iter().map(move |one| (place, one.key))).collect();
                self.differing
                    .extend(differ.iter().filter_map(|&index| sent.get(usize::from(index))).cloned());
            }
            (Step::Fencing(_), ReapReply::FenceRaised { done: true, stray, .. }) => self.stray.extend(stray),
            (Step::Fencing(_), ReapReply::FenceRaised { fence, .. }) if fence <= self.fence => {
                self.not_ready.push(from);
            }
            // Another leader's round has taken the fence.
            (_, ReapReply::FenceRaised { .. } | ReapReply::Settled { .. }) => self.candidates.clear(),
        }
    }

    fn advance(&mut self, env: &mut Env) -> Outcome {
        if self.candidates.is_empty() || env.base.view.epoch() != self.id.epoch {
            Outcome::Failed
        } else if self.awaited.is_empty() && self.not_ready.is_empty() {
            self.next_step(env)
        } else {
            Outcome::Running
        }
    }

    fn next_step(&mut self, env: &mut Env) -> Outcome {
        let (differing, stray) = (std::mem::take(&mut self.differing), std::mem::take(&mut self.stray));
        self.candidates.retain_mut(|(place, candidates)| {
            candidates
                .retain(|candidate| !differing.iter().any(|(at, key)| at == place && *key == candidate.key));
            !candidates.is_empty() && !stray.contains(&place.sector)
        });
        if self.candidates.is_empty() {
            return Outcome::Failed;
        }
        self.step_deadline = env.now().after_ms(REAP_STEP_MS_MAX);
        self.step = match self.step {
            Step::Agreeing if !env.is_planted(Mutant::ReapWithoutFence) => Step::Fencing(FenceStep::Adopt),
            Step::Fencing(FenceStep::Adopt) => Step::Fencing(FenceStep::Enforce),
            Step::Agreeing | Step::Fencing(FenceStep::Enforce) => return self.reap(env),
        };
        self.ask_all(env)
    }

    /// Reaps here, and tells the other owners to.
    fn reap(&self, env: &mut Env) -> Outcome {
        let mut count = 0;
        for (place, candidates) in &self.candidates {
            count += candidates.iter().filter(|one| env.replica.reap(*place, one, &mut env.base)).count();
        }
        for member in env.base.view.other_members().collect::<Vec<_>>() {
            let places = self.candidates_of(member, env);
            if !places.is_empty() && env.peers.is_up(member, Lane::Bulk) {
                env.base.notify(
                    member,
                    Lane::Bulk,
                    PeerRequest::Settle { reap: true, fence: self.fence, places },
                );
            }
        }
        env.replica.store_fences(&mut env.base);
        log::debug!("{count} keys reaped or trimmed behind fence {}", self.fence.0);
        Outcome::Reaped
    }

    fn set_timer(&self, env: &mut Env) {
        env.base.pending.wait(self.row, Wait::until(env.now().after_ms(REAP_RETRY_MS)));
    }

    /// The candidates in the shards that a node owns.
    fn candidates_of(&self, node: NodeId, env: &Env) -> Candidates {
        let view = &env.base.view;
        let is_skipped =
            |place: Place| env.is_planted(Mutant::ReapWhileMoving) && view.is_arriving(place.sector, node);
        let owns = |place: Place| view.is_owner(node, place.shard()) && !is_skipped(place);
        self.candidates.iter().filter(|entry| owns(entry.0)).cloned().collect()
    }

    fn fence_request(&self, step: FenceStep) -> FenceRequest {
        let mut sectors: Vec<SectorId> = self.candidates.iter().map(|entry| entry.0.sector).collect();
        sectors.sort_unstable();
        sectors.dedup();
        FenceRequest { round: self.id, step, fence: self.fence, sectors, reaped: self.highest }
    }
}

/// Whether every member replies, and no disk is full.
fn all_can_take_part(env: &Env) -> bool {
    let is_fit =
        |node| env.peers.is_well(node, Lane::Bulk) && env.peers.heartbeat(node).vitals.room != Room::Full;
    env.replica.room() != Room::Full && env.base.view.other_members().all(is_fit)
}
