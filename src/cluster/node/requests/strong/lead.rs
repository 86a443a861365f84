//! This node's leadership of one strong shard.
//!
//! ```text
//! Following --a request or the sweep--> Electing --a majority has the same copy--> Checkpointing --> Leading
//!     ^                                    '--it has not: keys are taken over one by one-------------> Leading
//!     |                                 Leading --the sweep--> Comparing --as after an election--> ...
//!     '--a proposal fails, a later term is promised, or the owners change
//! ```
//! A term ends with the first proposal that fails. So all that this node stores under its present term was accepted
//! by a majority, or is in flight. No lease and no clock is involved: any owner may take the next term at any time.

use super::dead::DeadKeys;
use super::round::{Decision, Proposer, Rounds};
use crate::limits::{ELECTION_PAUSE_MS, ELECTION_PAUSE_ROUNDS};
use crate::node::env::Env;
use crate::node::io::Lane;
use crate::register::last_change;
use gtstore_engine::shard_map::ShardMap;
use gtstore_protocol::limits::{REQUEST_TTL_MS, STUCK_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Instant, Key, NodeId, Room, Shard, Stamp, Term, WallMs};
use gtstore_protocol::wire::peer::{Motion, PeerRequest, Place, Proposal};
use twox_hash::XxHash3_64;

/// The leads of all strong shards.
#[derive(Debug, Default)]
pub(super) struct Leads(ShardMap<Lead>);

#[derive(Debug)]
pub(super) struct Lead {
    /// The configuration under which the term began.
    place: Place,
    /// The last ballot used.
    ballot: Ballot,
    /// The highest term that another owner is known to have promised.
    rival: Term,
    phase: Phase,
    /// Terms that have failed in a row, and when the last one did.
    failures: (u32, Instant),
    /// Queues that wait for the election or the checkpoint.
    pub(super) parked: Vec<usize>,
    pub(super) dead: DeadKeys,
    /// Owners that have asked for a checkpoint.
    askers: Vec<NodeId>,
    /// What the checkpoint in flight removes.
    removal: Removal,
}

/// The dead keys of a checkpoint, and the owners that are not expected to accept it.
#[derive(Debug, Default)]
struct Removal {
    dead: Vec<Key>,
    lagging: Vec<NodeId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// No election is held before that time.
    Following(Instant),
    Electing,
    Leading,
    /// Requests are served meanwhile.
    Comparing,
    Checkpointing,
}

/// Whether requests can be served.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Standing {
    Leads(Term),
    /// After the next decision.
    Deciding,
    /// After a pause.
    Paused,
    /// Not by this node.
    Unable,
}

/// Whether this node could win an election. At an address that the manager has not admitted it may be a clone.
pub(super) fn can_lead(shard: Shard, env: &Env) -> bool {
    let majority = env.base.view.majority(shard);
    env.base.view.route_of(shard).is_holder
        && !env.base.has_moved()
        && !env.replica.withholds(shard)
        && env.replica.room() != Room::Full
        && !is_disk_behind(shard, env)
        && majority.decides(majority.select(|node| env.reaches(node)), 0)
}

/// Whether a majority of a shard's owners answers this node's probes.
pub(super) fn hears_majority(shard: Shard, env: &Env) -> bool {
    let majority = env.base.view.majority(shard);
    majority.decides(majority.select(|node| env.hears(node)), 0)
}

/// Whether this node's disk is so far behind that it refuses its own proposals.
pub(super) fn is_disk_behind(shard: Shard, env: &Env) -> bool {
    env.replica.engine.is_disk_behind(env.base.view.durability(shard.0))
}

impl Leads {
    /// Ends the terms that have lost their majority. New writes then fail, where their outcome would be unknown.
    pub(super) fn resign_if_unable(&mut self, env: &Env) {
        for lead in self.0.values_mut() {
            if lead.phase == Phase::Leading && !can_lead(lead.place.shard(), env) {
                lead.resign(env);
            }
        }
    }

    /// Frees the leads of deleted keyspaces, unless a queue still waits for one.
    pub(super) fn forget_deleted(&mut self, env: &Env) {
        self.0.retain(|id, leads| {
            !env.base.view.is_deleted(id) || leads.iter().flatten().any(|lead| !lead.parked.is_empty())
        });
    }

    pub(super) fn is_active(&self, shard: Shard) -> bool {
        self.0.get(&shard).is_some_and(Lead::is_active)
    }

    pub(super) fn of(&mut self, shard: Shard, env: &Env) -> &mut Lead {
        self.0.slot(shard).get_or_insert_with(|| Lead::new(env.base.view.place(shard)))
    }
}

impl Lead {
    fn new(place: Place) -> Self {
        Self {
            place,
            ballot: Ballot::default(),
            rival: Term::default(),
            phase: Phase::Following(Instant(0)),
            failures: (0, Instant(0)),
            parked: Vec::new(),
            dead: DeadKeys::default(),
            askers: Vec::new(),
            removal: Removal::default(),
        }
    }

    /// Checks that the term still holds, and begins an election if there is none.
    pub(super) fn stand(&mut self, rounds: &mut Rounds, env: &mut Env) -> Standing {
        self.check_term(env);
        match self.phase {
            Phase::Leading | Phase::Comparing => Standing::Leads(self.ballot.term()),
            Phase::Electing | Phase::Checkpointing => Standing::Deciding,
            Phase::Following(_) if !can_lead(self.place.shard(), env) => Standing::Unable,
            Phase::Following(until) if env.now() < until => Standing::Paused,
            Phase::Following(_) => self.elect(rounds, env),
        }
    }

    /// Proposes under the next ballot. Returns false if this node refuses that itself, which ends the term.
    pub(super) fn propose(
        &mut self,
        motion: Motion,
        proposer: Proposer,
        rounds: &mut Rounds,
        env: &mut Env,
    ) -> bool {
        if motion != Motion::Confirm {
            self.ballot.0 += 1;
        }
        let is_proposed =
            rounds.propose(Proposal { place: self.place, ballot: self.ballot, motion }, proposer, env);
        if !is_proposed {
            self.resign(env);
        }
        is_proposed
    }

    /// Compares the owners' copies if the shard needs a checkpoint: it has had none in this term, an owner asks for
    /// one, or keys are dead.
    pub(super) fn tend(&mut self, asker: Option<NodeId>, rounds: &mut Rounds, env: &mut Env) {
        self.askers.extend(asker.filter(|asker| !self.askers.contains(asker)));
        self.stand(rounds, env);
        let is_needed = !self.has_checkpoint(env) || !self.askers.is_empty() || self.dead.has_batch();
        if self.phase == Phase::Leading && is_needed {
            self.phase = Phase::Comparing;
            self.propose(Motion::Compare(self.root_to_compare(env)), Proposer::Lead, rounds, env);
        }
    }

    /// The sweep visits the shard. Returns whether a walk through its keys begins.
    pub(super) fn visit(&mut self, env: &Env) -> bool {
        self.check_term(env);
        self.phase == Phase::Leading && self.dead.visit(self.ballot, env)
    }

    /// Has the other owners drop those of these stale keys that the last checkpoint lacks. Returns the rest, which must
    /// be written again.
    pub(super) fn forget_absent(&mut self, stale: &[Key], env: &mut Env) -> Vec<Key> {
        self.check_term(env);
        let shard = self.place.shard();
        // A checkpoint of this term that is not in flight was chosen, or the term would have ended.
        let is_chosen = self.has_checkpoint(env) && !self.is_deciding();
        if !is_chosen || env.replica.withholds(shard) || env.replica.engine.votes(shard).is_learner {
            return stale.to_vec();
        }
        let (held, dead) =
            stale.iter().cloned().partition(|key| env.replica.engine.outline(shard, key).is_some());
        let majority = env.base.view.majority(shard);
        let lagging = majority.nodes(majority.select(|node| node != env.me())).collect();
        self.announce(&Removal { dead, lagging }, env);
        held
    }

    /// Takes the decision on any proposal for the shard.
    pub(super) fn on(&mut self, decision: &Decision, rounds: &mut Rounds, env: &mut Env) {
        self.rival = self.rival.max(decision.reports.promised);
        if decision.term != self.ballot.term() || !self.is_active() {
            return;
        }
        match decision.proposer {
            Proposer::Queue { .. } if env.is_planted(Mutant::KeepTermInDoubt) => {}
            // An owner with a later promise would refuse everything in this term, and fall behind.
            _ if !decision.is_carried || self.rival > decision.term => self.resign(env),
            Proposer::Queue { .. } => self.failures.0 = 0,
            Proposer::Lead if self.phase == Phase::Checkpointing => {
                self.phase = Phase::Leading;
                let removal = std::mem::take(&mut self.removal);
                self.dead.note_gone(removal.dead.len());
                self.announce(&removal, env);
            }
            Proposer::Lead => self.on_compared(decision, rounds, env),
        }
    }

    /// Whether a term has begun, and is not known to have ended.
    pub(super) fn is_active(&self) -> bool {
        !matches!(self.phase, Phase::Following(_))
    }

    /// Whether parked queues must go on waiting.
    pub(super) fn is_deciding(&self) -> bool {
        matches!(self.phase, Phase::Electing | Phase::Checkpointing)
    }

    /// Whether an election, a comparison or a checkpoint is in flight.
    pub(super) fn is_tending(&self) -> bool {
        self.is_deciding() || self.phase == Phase::Comparing
    }

    /// Whether all keys have been taken over in this term.
    fn has_checkpoint(&self, env: &Env) -> bool {
        self.is_active() && env.replica.engine.votes(self.place.shard()).floor.term() == self.ballot.term()
    }

    fn check_term(&mut self, env: &Env) {
        let shard = self.place.shard();
        if env.is_planted(Mutant::KeepTermOverEpochs) {
            self.place = env.base.view.place(shard);
        }
        if !matches!(self.phase, Phase::Leading | Phase::Comparing) {
            return;
        }
        if !env.base.view.is_current(self.place) || self.ballot.is_near_end() {
            self.phase = Phase::Following(env.now());
        } else if env.replica.engine.votes(shard).promised != self.ballot.term() {
            self.resign(env);
        }
    }

    fn elect(&mut self, rounds: &mut Rounds, env: &mut Env) -> Standing {
        let shard = self.place.shard();
        let highest = self.rival.max(env.replica.engine.votes(shard).promised);
        (self.place, self.ballot) = (env.base.view.place(shard), Ballot::after(highest));
        (self.phase, self.dead.due) = (Phase::Electing, WallMs(0));
        env.traffic.strong.elections += 1;
        match self.propose(Motion::Elect(self.root_to_compare(env)), Proposer::Lead, rounds, env) {
            true => Standing::Deciding,
            false => Standing::Paused,
        }
    }

    /// A majority has promised the term, and has compared its copies with this node's.
    fn on_compared(&mut self, decision: &Decision, rounds: &mut Rounds, env: &mut Env) {
        let shard = self.place.shard();
        let is_election = std::mem::replace(&mut self.phase, Phase::Leading) == Phase::Electing;
        if is_election && decision.may_lack_writes {
            log::warn!(
                "most copies of sector {} of a strong keyspace were lost, or cut short by a power failure: it goes \
                 on with the newest that are left",
                shard.1
            );
        }
        // An election does not wait for the slowest owner, which may be the one that has asked.
        let askers = if is_election { Vec::new() } else { std::mem::take(&mut self.askers) };
        // Anti-entropy makes the copies equal. A new owner's is left to its stream until it asks.
        let is_streamed = |node: NodeId| askers.contains(&node) || !env.base.view.is_arriving(shard.1, node);
        let differing = decision.differing.iter().filter(|&&node| is_streamed(node));
        env.replica.ledger.unhinted.extend(differing.map(|&node| (node, shard)));
        let dead = self.dead.take_batch();
        let is_needed = !self.has_checkpoint(env) || !askers.is_empty() || !dead.is_empty();
        // A register that anti-entropy has brought meanwhile may be below the majority's floor.
        let is_unchanged =
            !env.replica.voter.repaired.contains(&shard) || env.is_planted(Mutant::CheckpointAfterMerge);
        if is_needed && is_unchanged && (decision.is_same || env.is_planted(Mutant::CheckpointUncompared)) {
            self.checkpoint(dead, decision, rounds, env);
        }
    }

    fn checkpoint(&mut self, mut dead: Vec<Key>, compared: &Decision, rounds: &mut Rounds, env: &mut Env) {
        let (shard, found, mut reaped) = (self.place.shard(), dead.len(), compared.reports.reaped);
        // A key may have been written since the sweep found it.
        dead.retain(|key| {
            let outline =
                env.replica.engine.outline(shard, key).filter(|it| self.dead.is_dead(shard, it, env));
            outline.inspect(|outline| reaped = reaped.max(last_change(outline.highest_stamp()))).is_some()
        });
        self.dead.note_gone(found - dead.len());
        if env.is_planted(Mutant::NoReapedHorizon) {
            reaped = Stamp(0);
        }
        env.traffic.strong.checkpoints += 1;
        env.traffic.strong.reaped += dead.len() as u64;
        self.phase = Phase::Checkpointing;
        self.removal = Removal { dead: dead.clone(), lagging: compared.unconfirmed.clone() };
        let admits = compared.is_unanimous || env.is_planted(Mutant::AdmitByMajority);
        let motion = Motion::Checkpoint { root: self.root(env), dead, reaped, admits };
        self.propose(motion, Proposer::Lead, rounds, env);
    }

    /// Tells owners what the last checkpoint has removed, once it is chosen. A copy that is being repaired or moved
    /// refuses checkpoints, and would otherwise differ anew after each.
    fn announce(&self, Removal { dead, lagging }: &Removal, env: &mut Env) {
        let shard = self.place.shard();
        let floor = env.replica.engine.votes(shard).floor;
        if dead.is_empty() || floor.term() != self.ballot.term() {
            return;
        }
        for &node in lagging {
            if env.reaches(node) {
                env.base.notify(
                    node,
                    Lane::Foreground,
                    PeerRequest::Forget { shard, floor, dead: dead.clone() },
                );
            }
        }
    }

    /// Ends the term. The random pause before the next one lets a rival finish its requests.
    fn resign(&mut self, env: &Env) {
        let ((first_ms, longest_ms), now) = (ELECTION_PAUSE_MS, env.now());
        let failures = if now < self.failures.1.after_ms(STUCK_MS) { self.failures.0 } else { 0 };
        let rival_ms = env.traffic.latencies.rounds.ms(now) * u64::from(failures).min(ELECTION_PAUSE_ROUNDS);
        let doubled_ms = (first_ms << failures.min(16)).min(longest_ms);
        let pause_us = doubled_ms.max(rival_ms.min(u64::from(REQUEST_TTL_MS) / 4)) * 1000;
        let chance = XxHash3_64::oneshot_with_seed(env.me().0.into(), &self.ballot.0.to_le_bytes());
        self.phase = Phase::Following(now.after_us(pause_us / 2 + chance % pause_us));
        (self.failures, self.removal) = ((failures.saturating_add(1), now), Removal::default());
    }

    fn root_to_compare(&self, env: &mut Env) -> u64 {
        env.replica.voter.repaired.remove(&self.place.shard());
        self.root(env)
    }

    fn root(&self, env: &Env) -> u64 {
        env.replica.engine.tree_root(self.place.shard())
    }
}
