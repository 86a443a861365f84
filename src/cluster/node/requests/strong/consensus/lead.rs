//! This node's leadership of one strong shard.
//!
//! ```text
//! Following --a request or the sweep--> Electing --a majority has the same copy--> Checkpointing --> Leading
//!     ^                                    |--it has not: keys are taken over one by one-------------> Leading
//!     |                                    '--an owner holds a frame--> Settling ---------------------> Leading
//!     |                                 Leading --the sweep--> Comparing --as after an election--> ...
//!     '--a proposal fails, a later term is promised, or the owners change
//! ```
//! A term ends with the first proposal that fails. So all that this node stores under its present term was accepted
//! by a majority, or is in flight. No clock is involved: any owner may take the next term at any time, unless it must
//! first wait for a read lease to end.

use super::count::{Decision, Proposer};
use super::dead::DeadKeys;
use super::lease::{Lease, Leasing};
use super::round::Rounds;
use crate::env::Env;
use crate::io::Lane;
use crate::limits::{ELECTION_PAUSE_MS, ELECTION_PAUSE_ROUNDS, HURRIED_COMPARE_MS};
use crate::view::View;
use gtstore_engine::Votes;
use gtstore_engine::shard_map::ShardMap;
use gtstore_protocol::limits::{REQUEST_TTL_MS, STUCK_MS};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{
    Ballot, Instant, Key, KeyspaceId, NodeId, Room, SectorId, Shard, Stamp, Term, WallMs,
};
use gtstore_protocol::wire::peer::{Led, Motion, PeerRequest, Place, Proposal};
use gtstore_values::register::is_reserved;
use gtstore_values::register::last_change;
use std::sync::Arc;
use twox_hash::XxHash3_64;

/// This node's leadership state for each strong shard.
#[derive(Debug, Default)]
pub struct Leads {
    all: ShardMap<Lead>,
    /// Set when an election, a recovery or a checkpoint may have ended, so that the work which waits for one tries
    /// again.
    pub has_news: bool,
    /// The shards whose elections have found unfinished multi-key proposals of earlier terms. `Settlements::advance`
    /// takes them.
    pub unsettled: Vec<Unsettled>,
    /// The shards in which the proposals of earlier terms are finished, and whose copies are to be compared next.
    settled: Vec<Shard>,
    pub(super) leasing: Leasing,
}

/// A shard whose election has found unfinished multi-key proposals at the `holding` owners.
#[derive(Debug)]
pub struct Unsettled {
    pub shard: Shard,
    pub term: Term,
    pub holding: Vec<NodeId>,
}

#[derive(Debug)]
pub struct Lead {
    /// The configuration under which the term began.
    place: Place,
    /// The last ballot used.
    ballot: Ballot,
    /// The highest term that another owner is known to have promised, or may have forgotten.
    rival: Term,
    /// The term that [`skip_lost_terms`](Self::skip_lost_terms) last derived from the clock. Owners that have lost
    /// their data have forgotten their promises too, and only this term is known to be above those.
    after_skip: Option<Term>,
    phase: Phase,
    /// The number of terms that have failed in a row.
    failures: u32,
    /// When the last term failed.
    failed_at: Instant,
    /// The earliest time at which a request may have the copies compared again.
    hurry_at: Instant,
    pub dead: DeadKeys,
    pub(super) lease: Lease,
    /// Owners that have asked for a checkpoint.
    requesters: Vec<NodeId>,
    /// What the checkpoint in flight removes.
    reaping: Reaping,
}

/// The dead keys of a checkpoint, and the owners that are not expected to accept it.
#[derive(Debug, Default)]
struct Reaping {
    dead: Vec<Key>,
    lagging: Vec<NodeId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// This node has no term, and holds no election before this time.
    Following(Instant),
    Electing,
    Settling,
    Leading,
    /// The owners compare their copies for a checkpoint. Requests are served meanwhile.
    Comparing,
    Checkpointing,
}

/// Whether this node can serve requests for a shard.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Standing {
    Leads(Term),
    /// Requests must wait for the end of an election, of the recovery of earlier terms' proposals, or of a checkpoint.
    Deciding,
    /// Requests must wait until the next election may begin.
    Paused,
    /// This node cannot lead the shard.
    Unable,
}

/// Whether this node could win an election. A node at an address that the manager has not admitted may be a clone, so
/// it does not lead.
fn can_lead(shard: Shard, env: &Env) -> bool {
    env.base.view.route_of(shard).is_holder
        && !env.base.has_moved()
        && !env.replica.withholds(shard)
        && env.replica.room() != Room::Full
        && !is_disk_behind(shard, env)
        && env.reaches_majority(shard)
}

/// Whether a majority of a shard's owners answers this node's probes.
pub fn hears_majority(shard: Shard, env: &Env) -> bool {
    let majority = env.base.view.majority(shard);
    majority.decides(majority.select(|node| env.hears(node)), 0)
}

/// Whether this node's disk is so far behind that it refuses its own proposals.
fn is_disk_behind(shard: Shard, env: &Env) -> bool {
    env.replica.engine.is_disk_behind(env.base.view.durability(shard.0))
}

impl Leads {
    /// Ends the terms that have lost their majority. New writes are then refused, and do not end as "outcome unknown".
    pub fn on_peer_lost(&mut self, env: &Env) {
        // Fail the recoveries of earlier terms' multi-key proposals that have not begun yet. The lost peer may come
        // back without the proposals that it has reported in the election.
        for Unsettled { shard, term, .. } in std::mem::take(&mut self.unsettled) {
            self.end_settling(shard, term, false, env);
        }
        for lead in self.all.values_mut() {
            if lead.phase == Phase::Leading && !can_lead(lead.place.shard(), env) {
                lead.resign(env);
            }
        }
    }

    /// Frees the leadership state of deleted keyspaces' shards.
    pub fn forget_deleted(&mut self, env: &Env) {
        self.all.retain(|id, _| !env.base.view.is_deleted(id));
        self.has_news = true;
    }

    pub fn is_active(&self, shard: Shard) -> bool {
        self.all.get(&shard).is_some_and(Lead::is_active)
    }

    /// Looks up the shards of a keyspace in which this node has won the term that it has promised, and still has the
    /// same owners and a sound copy. It gives their leads and votes. The keyspace is looked up only once.
    #[inline]
    pub(super) fn won<'a>(
        &'a self,
        keyspace: KeyspaceId,
        env: &'a Env,
    ) -> impl Fn(SectorId) -> Option<(&'a Lead, Votes)> {
        let (lead_of, votes_of) = (self.all.of(keyspace), env.replica.engine.votes_of(keyspace));
        let routes = env.base.view.routes_of(keyspace);
        move |sector| {
            let (lead, votes) = (lead_of(sector)?, votes_of(sector));
            let has_won = lead.serving() == Some(votes.promised)
                && lead.place.conf_epoch == routes.of(sector).conf_epoch
                && !env.replica.withholds((keyspace, sector));
            has_won.then_some((lead, votes))
        }
    }

    /// Tells for the sectors of the group of `home` whether this node has every chosen write of them: it serves
    /// them, and has had a checkpoint in its term. Each stored state is then chosen, or is in flight.
    #[inline]
    pub fn knows_all_keys<'a>(&'a self, home: Shard, env: &'a Env) -> impl Fn(SectorId) -> bool {
        let (won, routes) = (self.won(home.0, env), env.base.view.routes_of(home.0));
        let (group, may_refuse) = (routes.of(home.1).group, env.refuses_any(home.0));
        move |sector| {
            won(sector).is_some_and(|(lead, votes)| {
                !lead.is_deciding()
                    && (votes.floor.term() == votes.promised || env.is_planted(Mutant::CountBeforeCheckpoint))
                    && routes.of(sector).group == group
                    && !(may_refuse && env.refuses((home.0, sector)))
            })
        }
    }

    pub(super) fn leases(&mut self) -> impl Iterator<Item = (Shard, Lease)> {
        self.all.values_mut().map(|lead| (lead.place.shard(), lead.lease))
    }

    /// Whether this node serves a shard in this term. It changes nothing, unlike [`Lead::stand`].
    #[inline]
    pub fn leads_in(&self, term: Term, shard: Shard, view: &View) -> bool {
        self.all.get(&shard).is_some_and(|lead| {
            matches!(lead.phase, Phase::Leading | Phase::Comparing)
                && lead.ballot.term() == term
                && view.is_current(lead.place)
        })
    }

    /// Whether this node leads a shard or could be elected, so that a request for it is worth queuing.
    pub fn may_lead(&self, shard: Shard, env: &Env) -> bool {
        if self.is_active(shard) { !is_disk_behind(shard, env) } else { can_lead(shard, env) }
    }

    #[inline]
    pub fn of(&mut self, shard: Shard, env: &Env) -> &mut Lead {
        self.all.slot(shard).get_or_insert_with(|| Lead::new(env.base.view.place(shard)))
    }

    /// The list of shards and ballots that a proposal for these `sectors` carries, sorted and without repeats. Each
    /// shard gets a new ballot if `takes_next` is set: see [`Lead::led`].
    pub fn all_led(
        &mut self,
        keyspace: KeyspaceId,
        sectors: &mut [SectorId],
        takes_next: bool,
        env: &Env,
    ) -> Arc<Vec<Led>> {
        sectors.sort_unstable();
        let mut shards = Vec::with_capacity(sectors.len());
        shards.extend(
            sectors.chunk_by(SectorId::eq).map(|same| self.of((keyspace, same[0]), env).led(takes_next)),
        );
        Arc::new(shards)
    }

    /// Applies the outcome of any proposal to this node's leadership of the proposal's shards.
    pub fn on(&mut self, decision: &Decision, rounds: &mut Rounds, env: &mut Env) {
        let is_own = matches!(decision.proposer, Proposer::Lead);
        self.has_news |= is_own || !decision.is_carried() || !decision.rivals.is_empty();
        if env.base.view.is_deleted(decision.keyspace) {
            return;
        }
        for &(sector, term) in &decision.rivals {
            let lead = self.of((decision.keyspace, sector), env);
            lead.rival = lead.rival.max(term);
        }
        for led in decision.shards.iter() {
            let (shard, term) = ((decision.keyspace, led.sector), led.ballot.term());
            let lead = self.of(shard, env);
            if term != lead.ballot.term() || !lead.is_active() {
                continue;
            }
            lead.on(decision, rounds, env);
            if is_own && lead.phase == Phase::Settling {
                self.unsettled.push(Unsettled { shard, term, holding: decision.holding.clone() });
            }
        }
    }

    /// Begins to compare the owners' copies in each shard whose recovery has just ended. Returns whether
    /// [`has_news`](Self::has_news) was set, and clears it.
    pub fn take_news(&mut self, rounds: &mut Rounds, env: &mut Env) -> bool {
        self.has_news |= std::mem::take(&mut rounds.frames.has_awaited_ended);
        while let Some(shard) = self.settled.pop() {
            self.of(shard, env).tend(None, rounds, env);
        }
        std::mem::take(&mut self.has_news)
    }

    /// Ends the recovery of earlier terms' proposals in a shard. The node then leads, or resigns if that has failed.
    pub fn end_settling(&mut self, shard: Shard, term: Term, has_succeeded: bool, env: &Env) {
        self.has_news = true;
        match self.of(shard, env) {
            lead if lead.settling() != Some(term) => {}
            lead if has_succeeded => {
                lead.phase = Phase::Leading;
                self.settled.push(shard);
            }
            lead => lead.resign(env),
        }
    }
}

impl Lead {
    fn new(place: Place) -> Self {
        Self {
            place,
            ballot: Ballot::default(),
            rival: Term::default(),
            after_skip: None,
            phase: Phase::Following(Instant(0)),
            failures: 0,
            failed_at: Instant(0),
            hurry_at: Instant(0),
            dead: DeadKeys::default(),
            lease: Lease::default(),
            requesters: Vec::new(),
            reaping: Reaping::default(),
        }
    }

    /// Checks that the term still holds, and begins an election if there is none.
    #[inline]
    pub fn stand(&mut self, rounds: &mut Rounds, env: &mut Env) -> Standing {
        self.check_term(env);
        match self.phase {
            Phase::Leading | Phase::Comparing => Standing::Leads(self.ballot.term()),
            Phase::Electing | Phase::Settling | Phase::Checkpointing => Standing::Deciding,
            Phase::Following(_) if !can_lead(self.place.shard(), env) => Standing::Unable,
            Phase::Following(until) if env.now() < until || env.awaits_record(self.place.shard()) => {
                Standing::Paused
            }
            Phase::Following(_)
                if !env.is_planted(Mutant::StandDespiteGrant)
                    && env.replica.voter.grants.bars(self.place.shard(), env.base.view.me(), &env.base) =>
            {
                Standing::Paused
            }
            // Wait for this node's own multi-key proposals to end. The new term's recovery would drop one whose other
            // shards are still served in the old term.
            Phase::Following(_) if rounds.frames.of(self.place.shard()).next().is_some() => {
                rounds.frames.are_awaited = true;
                Standing::Deciding
            }
            Phase::Following(_) => self.elect(rounds, env),
        }
    }

    /// Describes the shard for a proposal: under a new ballot if `takes_next`, and otherwise under the last one.
    #[inline]
    pub fn led(&mut self, takes_next: bool) -> Led {
        self.ballot.0 += u64::from(takes_next);
        Led { sector: self.place.sector, conf_epoch: self.place.conf_epoch, ballot: self.ballot }
    }

    /// Proposes under the next ballot.
    pub fn propose(&mut self, motion: Motion, proposer: Proposer, rounds: &mut Rounds, env: &mut Env) {
        let (keyspace, shards) = (self.place.keyspace, Arc::new(vec![self.led(true)]));
        rounds.propose(Proposal { keyspace, shards, motion }, Some(proposer), env);
    }

    /// The present term, if it waits for the proposals of earlier terms to be finished.
    pub fn settling(&self) -> Option<Term> {
        (self.phase == Phase::Settling).then(|| self.ballot.term())
    }

    /// The present term, if this node is elected and has finished the proposals of earlier terms.
    pub fn serving(&self) -> Option<Term> {
        let is_early = matches!(self.phase, Phase::Following(_) | Phase::Electing | Phase::Settling);
        (!is_early).then(|| self.ballot.term())
    }

    /// Notes that an owner holds a proposal of this term, or has recalled its lease. This node resigns unless its own
    /// term is later.
    pub fn hear_of(&mut self, term: Term, env: &Env) {
        self.rival = self.rival.max(term);
        if self.is_active() && self.ballot.term() <= term {
            self.resign(env);
        }
    }

    /// Compares the owners' copies if the shard needs a checkpoint: it has had none in this term, an owner asks for
    /// one, or keys are dead.
    pub fn tend(&mut self, requester: Option<NodeId>, rounds: &mut Rounds, env: &mut Env) {
        self.requesters.extend(requester.filter(|requester| !self.requesters.contains(requester)));
        self.stand(rounds, env);
        let is_needed = !self.has_checkpoint(env) || !self.requesters.is_empty() || self.dead.has_batch();
        if self.phase == Phase::Leading && is_needed {
            self.phase = Phase::Comparing;
            let unfinished = rounds.frames.of(self.place.shard()).map(|frame| Ballot(frame.ballot.0 - 1));
            let (settled, root) = (unfinished.fold(self.ballot, Ballot::min), self.root_to_compare(env));
            self.propose(Motion::Compare { root, settled }, Proposer::Lead, rounds, env);
        }
    }

    /// Seeks the term's first checkpoint ahead of the sweep, because a request needs it. The copies are compared, and
    /// anti-entropy repairs them at full speed.
    pub fn hurry(&mut self, rounds: &mut Rounds, env: &mut Env) {
        if self.hurry_at <= env.now() {
            self.hurry_at = env.now().after_ms(HURRIED_COMPARE_MS);
            env.replica.ledger.is_repair_awaited = true;
            self.tend(None, rounds, env);
        }
    }

    /// Starts a scan for the shard's tombstones and expired values, if this node leads the shard and a scan is due. The
    /// background sweep calls this periodically. Returns whether a scan has started.
    pub fn visit(&mut self, env: &Env) -> bool {
        self.check_term(env);
        self.phase == Phase::Leading
            && self.dead.visit(self.place.shard(), self.ballot, self.has_checkpoint(env), env)
    }

    /// Handles keys of which an owner has a stale copy. If the last checkpoint lacks a key, the other owners are told
    /// to drop it. Returns the other keys, which must be written again.
    pub fn forget_absent(&mut self, stale: &[Key], env: &mut Env) -> Vec<Key> {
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
        self.announce(&Reaping { dead, lagging }, env);
        held
    }

    /// Applies the decision on a proposal of the present term.
    #[inline]
    fn on(&mut self, decision: &Decision, rounds: &mut Rounds, env: &mut Env) {
        match decision.proposer {
            Proposer::Flight { .. } if env.is_planted(Mutant::KeepTermInDoubt) => {}
            // A lease that was not granted leaves nothing in doubt, so the term goes on without it.
            Proposer::Lease { asked_at } if self.rival <= self.ballot.term() => {
                if !decision.has_failed_in(self.place.sector) {
                    self.lease.extend(asked_at, env);
                }
            }
            Proposer::Lease { .. } => self.resign(env),
            // Resign if the proposal has failed, and also if an owner has promised a later term. That owner would
            // refuse every proposal of this term, and its copy would fall behind.
            _ if decision.has_failed_in(self.place.sector) || self.rival > self.ballot.term() => {
                self.resign(env);
            }
            Proposer::Flight { .. } | Proposer::Cell(_) => self.failures = 0,
            Proposer::Settlement { .. } => {}
            Proposer::Lead if self.phase == Phase::Checkpointing => {
                self.phase = Phase::Leading;
                let reaping = std::mem::take(&mut self.reaping);
                self.dead.note_gone(reaping.dead.len());
                self.announce(&reaping, env);
            }
            Proposer::Lead => self.on_compared(decision, rounds, env),
        }
    }

    /// Whether a term has begun, and is not known to have ended.
    pub fn is_active(&self) -> bool {
        !matches!(self.phase, Phase::Following(_))
    }

    /// Whether jobs must wait.
    fn is_deciding(&self) -> bool {
        matches!(self.phase, Phase::Electing | Phase::Settling | Phase::Checkpointing)
    }

    /// Whether the shard needs no upkeep until a key is written.
    pub fn is_at_rest(&self, env: &Env) -> bool {
        self.phase == Phase::Leading
            && self.has_checkpoint(env)
            && self.requesters.is_empty()
            && self.dead.is_at_rest()
    }

    /// Whether an election, a recovery of earlier terms' proposals, a comparison of copies or a checkpoint is under
    /// way.
    pub fn is_tending(&self) -> bool {
        self.is_deciding() || self.phase == Phase::Comparing
    }

    /// Whether this node has accepted a checkpoint in this term, so that no key needs recovery from an earlier term.
    fn has_checkpoint(&self, env: &Env) -> bool {
        self.is_active() && env.replica.engine.votes(self.place.shard()).floor.term() == self.ballot.term()
    }

    #[inline]
    fn check_term(&mut self, env: &Env) {
        let shard = self.place.shard();
        if env.is_planted(Mutant::KeepTermOverEpochs) {
            self.place = env.base.view.place(shard);
        }
        if !matches!(self.phase, Phase::Leading | Phase::Comparing) {
            return;
        }
        if !env.base.view.is_current(self.place) {
            self.phase = Phase::Following(env.now());
        } else if self.ballot.is_near_end() {
            // The term has run out of ballots. The next election must not begin in this turn of the loop, whose unsent
            // proposals would get ballots of a term that is not won yet.
            self.phase = Phase::Following(env.now().after_ms(1));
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
        self.propose(Motion::Elect(self.root_to_compare(env)), Proposer::Lead, rounds, env);
        Standing::Deciding
    }

    /// Goes on after a majority has promised the term, and has compared its copies with this node's.
    fn on_compared(&mut self, decision: &Decision, rounds: &mut Rounds, env: &mut Env) {
        if decision.may_lack_writes && env.stop_at_loss(self.place.shard(), &decision.learners) {
            return self.resign(env);
        }
        let has_skipped = self.after_skip == Some(self.ballot.term());
        if decision.may_lack_writes && !has_skipped && !env.is_planted(Mutant::CountOnAfterLoss) {
            return self.skip_lost_terms(rounds, env);
        }
        let shard = self.place.shard();
        let is_election = std::mem::replace(&mut self.phase, Phase::Leading) == Phase::Electing;
        if is_election {
            env.miss_replaced_leader(shard);
        }
        if is_election && decision.may_lack_writes {
            env.go_on_after_loss(shard, &decision.learners);
        }
        if !decision.holding.is_empty() {
            self.phase = Phase::Settling;
            return;
        }
        // An election does not wait for the slowest owner, which may be the requester. So requests for a checkpoint are
        // kept for the next comparison.
        let requesters = if is_election { Vec::new() } else { std::mem::take(&mut self.requesters) };
        // Have anti-entropy repair the owners whose copies differ. Skip a new owner that is still being sent the shard,
        // unless it has asked for a checkpoint.
        let is_streamed =
            |node: NodeId| requesters.contains(&node) || !env.base.view.is_arriving(shard, node);
        let differing = decision.differing.iter().filter(|&&node| is_streamed(node));
        env.replica.ledger.unhinted.extend(differing.map(|&node| (node, shard)));
        let dead = self.dead.take_batch(shard, &mut rounds.removals, env);
        let is_needed = !self.has_checkpoint(env) || !requesters.is_empty() || !dead.is_empty();
        // Make no checkpoint if a repair or a move has changed this node's copy since the comparison began. A key that
        // it brought may be older than the majority's last checkpoint.
        let is_unchanged =
            !env.replica.voter.repaired.contains(&shard) || env.is_planted(Mutant::CheckpointAfterMerge);
        let is_whole =
            rounds.frames.of(shard).all(|frame| frame.is_chosen || frame.ballot > decision.shards[0].ballot)
                || env.is_planted(Mutant::CheckpointOverFrame);
        let is_same = decision.is_same || env.is_planted(Mutant::CheckpointUncompared);
        if is_needed && is_unchanged && is_whole && is_same {
            self.checkpoint(dead, decision, rounds, env);
        }
    }

    /// Begins another election, with a term that is derived from the clock. Owners that have lost data may have
    /// forgotten terms above the present one. A former owner may still have writes of such a term, which would outrank
    /// all new writes if the shard moved back to it.
    fn skip_lost_terms(&mut self, rounds: &mut Rounds, env: &mut Env) {
        // Use the cluster's time, not this node's clock. A clock that is far ahead would make a term so high that the
        // next term derived from the clock would not exceed it.
        let Some(time) = env.cluster_time() else { return self.resign(env) };
        let promised = env.replica.engine.votes(self.place.shard()).promised;
        self.rival = self.rival.max(promised).max(Term::at(time.latest));
        self.after_skip = Some(Ballot::after(self.rival).term());
        self.phase = Phase::Following(env.now());
        self.stand(rounds, env);
    }

    /// Proposes a checkpoint, after the owners have compared their copies. It reuses the ballot of that comparison, so
    /// that it does not outrank any write that was proposed since.
    fn checkpoint(&mut self, mut dead: Vec<Key>, compared: &Decision, rounds: &mut Rounds, env: &mut Env) {
        let (shard, found, mut reaped) = (self.place.shard(), dead.len(), compared.reports.reaped);
        // A key may have been written since the sweep found it.
        let mut expired = 0;
        dead.retain(|key| {
            let outline =
                env.replica.engine.outline(shard, key).filter(|it| self.dead.is_dead(shard, it, env));
            let expiry = outline.as_ref().and_then(|it| it.winner()?.expiry);
            expired += u64::from(expiry > Some(WallMs::DELETED) && !is_reserved(key));
            outline.inspect(|outline| reaped = reaped.max(last_change(outline.highest_stamp()))).is_some()
        });
        self.dead.note_gone(found - dead.len());
        self.dead.waste.forget(&dead);
        if env.is_planted(Mutant::NoReapedHorizon) {
            reaped = Stamp(0);
        }
        env.traffic.keys.expired += expired;
        env.traffic.strong.checkpoints += 1;
        env.traffic.strong.reaped += dead.len() as u64;
        self.phase = Phase::Checkpointing;
        self.reaping = Reaping { dead: dead.clone(), lagging: compared.unconfirmed.clone() };
        let admits = compared.is_unanimous || env.is_planted(Mutant::AdmitByMajority);
        let motion = Motion::Checkpoint {
            root: self.root(env),
            dead,
            reaped,
            admits,
            follows: self.has_checkpoint(env),
        };
        let shards = Arc::new(vec![Led { ballot: compared.shards[0].ballot, ..self.led(false) }]);
        rounds.propose(Proposal { keyspace: shard.0, shards, motion }, Some(Proposer::Lead), env);
    }

    /// Sends the lagging owners the keys that the last checkpoint has removed, once that is chosen. A copy that is
    /// being repaired or moved refuses checkpoints, and would otherwise differ again after each.
    fn announce(&self, Reaping { dead, lagging }: &Reaping, env: &mut Env) {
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
        let failures = if now < self.failed_at.after_ms(STUCK_MS) { self.failures } else { 0 };
        let rival_ms = env.traffic.latencies.rounds.ms(now) * u64::from(failures).min(ELECTION_PAUSE_ROUNDS);
        let doubled_ms = (first_ms << failures.min(16)).min(longest_ms);
        let pause_us = doubled_ms.max(rival_ms.min(u64::from(REQUEST_TTL_MS) / 4)) * 1000;
        let chance = XxHash3_64::oneshot_with_seed(env.me().0.into(), &self.ballot.0.to_le_bytes());
        self.phase = Phase::Following(now.after_us(pause_us / 2 + chance % pause_us));
        self.failures = failures.saturating_add(1);
        self.failed_at = now;
        self.reaping = Reaping::default();
    }

    fn root_to_compare(&self, env: &mut Env) -> u64 {
        env.replica.voter.repaired.remove(&self.place.shard());
        self.root(env)
    }

    fn root(&self, env: &Env) -> u64 {
        env.replica.engine.tree_root(self.place.shard())
    }
}
