//! Sends proposals to a shard's owners, and counts their votes. It does not know what the proposals are for.
//!
//! ```text
//! propose: this node votes --seal--> sent --a majority agrees, or no longer can--> a Decision
//! ```
//! The proposals of one turn with the same keyspace and owners form a round: one row, one message to each owner and
//! one reply from each. Every proposal is decided by itself. Confirmations have rounds of their own, because they wait
//! for no disk and need only the fewest owners. A round is sent again until an owner votes or is found to be down. A
//! proposal times out only if an owner has dropped out of it, because that one may agree in a new term. Both
//! waits follow the latest rounds.

use crate::limits::{BATCH_BYTES_MAX, FORWARD_LOOK_MS, PROPOSE_AGAIN_MS};
use crate::node::env::Env;
use crate::node::io::Lane;
use crate::node::pending::{Event, Owner, RowId, Wait};
use crate::node::requests::trace::Trace;
use crate::register::{Majority, Owners};
use gtstore_protocol::limits::BATCH_REQUESTS_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Instant, KeyspaceId, NodeId, Shard, Stamp, Term};
use gtstore_protocol::wire::client::{Provenance, TraceRole};
use gtstore_protocol::wire::peer::{Accepted, Motion, PeerReply, PeerRequest, Proposal, Report, Vote};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// All rounds of this node.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    drafts: Vec<Draft>,
    sent: BTreeMap<RowId, Round>,
    /// For the caller to take.
    pub(super) decided: VecDeque<Decision>,
    /// For the caller to take: some round has no majority among the owners that this node hears.
    pub(super) is_stranded: bool,
}

/// Who awaits a decision.
#[derive(Clone, Copy, Debug)]
pub(super) enum Proposer {
    /// The shard's leadership.
    Lead,
    /// The queue of a key.
    Queue { id: usize, is_traced: bool },
}

/// The outcome of a proposal.
#[derive(Debug)]
pub(super) struct Decision {
    pub(super) proposer: Proposer,
    pub(super) shard: Shard,
    pub(super) term: Term,
    pub(super) is_carried: bool,
    /// It has waited for the disks of a majority, and for no other owner.
    is_replicated: bool,
    pub(super) reports: Reports,
    /// Every owner has agreed, and none has been out of touch since.
    pub(super) is_unanimous: bool,
    /// A majority has the same copy of the shard as this node.
    pub(super) is_same: bool,
    /// The owners that have another one.
    pub(super) differing: Vec<NodeId>,
    /// In a comparison: all owners that have not reported the same copy.
    pub(super) unconfirmed: Vec<NodeId>,
    /// Too few voters are left to include one of every earlier majority.
    pub(super) may_lack_writes: bool,
    pub(super) by: Provenance,
}

/// The highest of what the owners have reported.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Reports {
    pub(super) promised: Term,
    pub(super) accepted: Accepted,
    pub(super) reaped: Stamp,
}

#[derive(Debug)]
struct Draft {
    /// Keyspace, set of owners, and whether it holds confirmations.
    class: (KeyspaceId, u32, bool),
    majority: Majority,
    proposals: Vec<Proposal>,
    counts: Vec<Count>,
    bytes: usize,
}

#[derive(Debug)]
struct Round {
    majority: Majority,
    proposals: Arc<Vec<Proposal>>,
    counts: Vec<Count>,
    asked: Owners,
    /// Owners whose votes count: they have arrived, and are durable.
    voted: Owners,
    lost: Owners,
    /// Every owner was reachable at the start, so none can have lost data after another had voted.
    reached_all: bool,
    started: Instant,
    /// After this long, a vote is late.
    patience_ms: u64,
    again_at: Instant,
    /// When it next looks whether the awaited owners are heard.
    look_at: Instant,
    /// The timer has fired, so comparisons no longer wait for all owners.
    is_overdue: bool,
    trace: Trace,
}

/// The votes on one proposal.
#[derive(Debug, Default)]
struct Count {
    /// None once it is decided.
    proposer: Option<Proposer>,
    agreed: Owners,
    learners: Owners,
    differing: Owners,
    reports: Reports,
}

impl Rounds {
    /// Casts this node's vote, and collects the proposal for the other owners. Returns false, and sends nothing, if
    /// this node does not agree.
    pub(super) fn propose(&mut self, proposal: Proposal, proposer: Proposer, env: &mut Env) -> bool {
        let vote @ Vote::Agreed { .. } = env.replica.vote(&proposal, &env.base) else { return false };
        let shard = proposal.place.shard();
        let class = (shard.0, env.base.view.route_of(shard).owners, proposal.motion == Motion::Confirm);
        let open = self.drafts.iter().position(|draft| draft.class == class && !draft.is_full());
        let at = open.unwrap_or_else(|| {
            let (proposals, counts, bytes) = Default::default();
            self.drafts.push(Draft {
                class,
                majority: env.base.view.majority(shard),
                proposals,
                counts,
                bytes,
            });
            self.drafts.len() - 1
        });
        let (draft, mut count) =
            (&mut self.drafts[at], Count { proposer: Some(proposer), ..Count::default() });
        count.add(draft.majority.select(|node| node == env.me()), vote);
        draft.bytes += proposal.motion.payload_bytes();
        draft.proposals.push(proposal);
        draft.counts.push(count);
        true
    }

    /// Sends the collected proposals, in order.
    pub(super) fn seal(&mut self, env: &mut Env) {
        for draft in std::mem::take(&mut self.drafts) {
            let id = env.base.pending.begin(Owner::Strong);
            let round = Round::start(id, draft, env);
            self.file(id, round, env);
        }
    }

    /// Whether nothing is left to send or to be taken.
    pub(super) fn is_settled(&self) -> bool {
        self.drafts.is_empty() && self.decided.is_empty()
    }

    pub(super) fn on(&mut self, id: RowId, event: Event, env: &mut Env) {
        let Some(mut round) = self.sent.remove(&id) else { return };
        match event {
            Event::Reply(from, PeerReply::Voted(votes)) => round.count(from, &votes, env),
            Event::Durable => round.count(env.me(), &[], env),
            Event::Lost(peer, Lane::Foreground) => round.lost |= round.majority.select(|node| node == peer),
            Event::TableChanged => round.lost |= round.majority.select(|node| !env.reaches(node)),
            Event::Due => {
                if env.now() >= round.again_at {
                    round.ask_again(id, env);
                }
                self.is_stranded |= round.expect_votes(env);
            }
            Event::Reply(..) | Event::Lost(..) | Event::Loaded(_) => {}
        }
        self.file(id, round, env);
    }

    /// Takes a round's decisions, and keeps it if some are open.
    fn file(&mut self, id: RowId, mut round: Round, env: &mut Env) {
        let before = self.decided.len();
        for at in 0..round.counts.len() {
            self.decided.extend(round.decide(at, env));
        }
        if self.decided.range(before..).any(|decision| round.is_timed(decision, env)) {
            env.traffic.latencies.rounds.note(round.started, env.base.now.mono);
        }
        if round.counts.iter().all(|count| count.proposer.is_none()) {
            return env.base.pending.end(id);
        }
        if round.asked & round.awaited() == 0 {
            round.ask(id, round.awaited(), env);
        }
        env.base.pending.wait(id, Wait::until(round.again_at.min(round.look_at)));
        self.sent.insert(id, round);
    }
}

impl Draft {
    fn is_full(&self) -> bool {
        self.proposals.len() >= BATCH_REQUESTS_MAX || self.bytes >= BATCH_BYTES_MAX
    }
}

impl Round {
    fn start(id: RowId, draft: Draft, env: &mut Env) -> Self {
        let Draft { class: (keyspace, _, confirms), majority, proposals, counts, .. } = draft;
        let (now, own) = (env.now(), majority.select(|node| node == env.me()));
        let is_traced = counts.iter().any(Count::is_traced);
        let patience_ms =
            (env.traffic.latencies.rounds.ms(now) * 3 / 2).clamp(PROPOSE_AGAIN_MS.0, PROPOSE_AGAIN_MS.1);
        let (first, again_at) = match confirms {
            true => (
                majority.fewest(own, majority.select(|node| env.trusts(node))),
                now.after_us(env.peers.hedge_delay_us(now)),
            ),
            false => (majority.all(), now.after_ms(patience_ms)),
        };
        let lost = majority.select(|node| !env.reaches(node));
        let mut round = Self {
            lost,
            reached_all: lost == 0,
            majority,
            proposals: Arc::new(proposals),
            counts,
            asked: own,
            voted: 0,
            started: now,
            patience_ms,
            again_at,
            look_at: now.after_ms(FORWARD_LOOK_MS),
            is_overdue: false,
            trace: Trace::new(env.me(), now, is_traced),
        };
        if confirms && env.is_planted(Mutant::ReadWithoutConfirm) {
            round.voted = round.majority.all();
            round.counts.iter_mut().for_each(|count| count.agreed = round.voted);
        }
        round.ask(id, first & round.awaited(), env);
        let durability = env.base.view.durability(keyspace);
        if confirms
            || env.is_planted(Mutant::OwnVoteBeforeDurable)
            || env.replica.await_durable(id, env.replica.voter.ticket(durability), durability, &env.base)
        {
            round.count(env.me(), &[], env);
        }
        round
    }

    fn ask(&mut self, id: RowId, owners: Owners, env: &mut Env) {
        let me = env.me();
        for node in self.majority.nodes(owners & !self.asked) {
            self.trace.asked(env.now(), node, TraceRole::Replica);
        }
        for node in self.majority.nodes(owners).filter(|&node| node != me) {
            env.base.send(node, Lane::Foreground, id, PeerRequest::Propose(Arc::clone(&self.proposals)));
        }
        self.asked |= owners;
    }

    /// Asks the owners that were not asked yet or else the silent ones, with doubling pauses.
    fn ask_again(&mut self, id: RowId, env: &mut Env) {
        // An owner that was away at the start may be back.
        self.lost &= self.asked | self.majority.select(|node| !env.reaches(node));
        let (now, awaited) = (env.now(), self.awaited());
        env.peers.pass_over_silent(self.majority.nodes(awaited & self.asked), self.started, now);
        let (waited_us, patience_us) = (now.micros_since(self.started), self.patience_ms * 1000);
        self.ask(id, if waited_us < patience_us { awaited & !self.asked } else { awaited }, env);
        (self.again_at, self.is_overdue) = (now.after_us(waited_us.max(patience_us)), true);
    }

    /// Has the silent owners probed. Returns whether those that are heard are no majority.
    fn expect_votes(&mut self, env: &mut Env) -> bool {
        let looks = self.majority.nodes(self.awaited()).map(|node| env.peers.expect(node, &mut env.base));
        self.look_at = looks.min().unwrap_or(self.again_at);
        !self.majority.decides(self.majority.select(|node| env.hears(node)), 0)
    }

    /// Whether a decision shows how long a round takes. One that has timed out does, or no later round would get more
    /// time.
    fn is_timed(&self, decision: &Decision, env: &Env) -> bool {
        decision.is_replicated && (decision.is_carried || self.has_timed_out(env))
    }

    fn has_timed_out(&self, env: &Env) -> bool {
        env.now() >= self.started.after_ms(2 * self.patience_ms)
    }

    /// Counts an owner's votes, once. This node's own were added when they were cast.
    fn count(&mut self, from: NodeId, votes: &[Vote], env: &mut Env) {
        let owner = self.majority.select(|node| node == from) & !self.voted;
        if owner == 0 {
            return;
        }
        self.voted |= owner;
        self.counts.iter_mut().zip(votes).for_each(|(count, &vote)| count.add(owner, vote));
        self.trace.answered(env.now(), from, std::iter::empty());
        if from != env.me() && !self.is_overdue {
            let took_us = env.now().micros_since(self.started);
            env.traffic.statistics.copy_answered(took_us, votes.len());
            if self.proposals[0].motion == Motion::Confirm {
                env.peers.hedges.answered(from, took_us);
            }
        }
    }

    /// Decides a proposal if its votes allow that. A comparison waits for all owners, to find those that differ.
    fn decide(&mut self, at: usize, env: &Env) -> Option<Decision> {
        let (awaited, majority, has_timed_out) = (self.awaited(), &self.majority, self.has_timed_out(env));
        let (Proposal { place, ballot, motion }, count) = (&self.proposals[at], &mut self.counts[at]);
        let proposer = count.proposer?;
        let agreed = count.agreed & self.voted;
        let is_carried = majority.decides(agreed, count.learners);
        let waits = match is_carried {
            true => matches!(motion, Motion::Compare(_)) && awaited != 0 && !self.is_overdue,
            // The awaited owner's disk may hang, while one that has dropped out would agree in a new term.
            false if self.asked & !agreed & !awaited != 0 && has_timed_out => false,
            false => majority.decides(agreed | awaited, count.learners),
        };
        if waits {
            return None;
        }
        let trace = if count.is_traced() { self.trace.steps() } else { Vec::new() };
        let (answered, needed, slots) = (majority.count(agreed), majority.needed(), majority.copies());
        count.proposer = None;
        let compares = matches!(motion, Motion::Elect(_) | Motion::Compare(_));
        let unconfirmed = if compares { majority.all() & (!agreed | count.differing) } else { 0 };
        Some(Decision {
            proposer,
            shard: place.shard(),
            term: ballot.term(),
            is_carried,
            is_replicated: !matches!(motion, Motion::Confirm | Motion::Compare(_)),
            reports: count.reports,
            is_unanimous: agreed & !self.lost == majority.all() && self.reached_all,
            is_same: majority.decides(agreed & !count.differing, count.learners),
            differing: majority.nodes(count.differing).collect(),
            unconfirmed: majority.nodes(unconfirmed).filter(|&node| node != env.me()).collect(),
            may_lack_writes: majority.count(agreed & !count.learners) + needed <= slots,
            by: Provenance { coordinator: env.me(), answered, fallbacks: 0, needed, slots, trace },
        })
    }

    fn awaited(&self) -> Owners {
        self.majority.all() & !self.voted & !self.lost
    }
}

impl Count {
    fn add(&mut self, owner: Owners, vote: Vote) {
        let (is_learner, report) = match vote {
            Vote::Agreed { is_learner, report } => (is_learner, report),
            Vote::Promised(term) => return self.reports.promised = self.reports.promised.max(term),
            Vote::Differs | Vote::Refused(_) => return,
        };
        self.agreed |= owner;
        self.learners |= if is_learner { owner } else { 0 };
        match report {
            Report::Nothing => {}
            Report::Shard { is_same, reaped } => {
                self.differing |= if is_same { 0 } else { owner };
                self.reports.reaped = self.reports.reaped.max(reaped);
            }
            Report::Key { accepted, reaped } => {
                self.reports.accepted = self.reports.accepted.later(accepted);
                self.reports.reaped = self.reports.reaped.max(reaped);
            }
        }
    }

    fn is_traced(&self) -> bool {
        matches!(self.proposer, Some(Proposer::Queue { is_traced: true, .. }))
    }
}
