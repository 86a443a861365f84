//! The requests for one strong key at its leader. One proposal is in flight at a time, and all requests that wait
//! meanwhile share the next, so a hundred increments of a hot counter cost one write.
//!
//! ```text
//! the key was accepted in this term ------------------------------> run the calls --changed--> Accept  --> answers
//! else: Tell --the latest ballot--> read it, here or at a peer --^               '--not-----> Confirm --> answers
//! ```
//! A register of an earlier term always counts as changed. After a failed proposal the calls run again under the next
//! term, where their receipts show whether they were applied. Calls that meet a transaction's lock stay without an
//! outcome ([`step`](super::step)).

use super::call::{Behind, Call, Copies, Outcome};
use super::round::{Decision, Reports};
use super::step::{StepAsker, StepCall, Watch};
use crate::limits::CALLS_PER_PROPOSAL;
use crate::node::env::Env;
use crate::node::replica::ballot_of;
use crate::register::{
    ClusterTime, Holder, LeaderClock, Lock, Operation, Register, Rules, is_pinned, last_change,
};
use gtstore_engine::{Fetched, HashedKey, Loaded, Outline, Wanted};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Ballot, Instant, Key, Shard, Stamp, Term, WallMs};
use gtstore_protocol::version::{Few, Object};
use gtstore_protocol::wire::client::Provenance;
use gtstore_protocol::wire::peer::{Motion, Step, StepReply};

#[derive(Debug)]
pub(super) struct Queue {
    pub(super) shard: Shard,
    pub(super) key: Key,
    pub(super) hash: u64,
    /// In order of arrival. Those in the proposal in flight have an outcome.
    pub(super) calls: Few<(Call, Option<Outcome>)>,
    /// The steps of transactions, likewise.
    pub(super) steps: Vec<StepCall>,
    /// The last lock that something has waited for.
    pub(super) watch: Option<Box<Watch>>,
    /// Everything in it waits for that lock, until it is time to ask about it or to give up.
    pub(super) blocked_until: Option<Instant>,
    /// An owner has a stale copy, so the register is to be written again even if no call changes it.
    pub(super) must_rewrite: bool,
    /// The proposal in flight is a Tell.
    is_asking: bool,
    /// What a majority has reported of the key, and in which term.
    told: Option<(Term, Reports)>,
    /// The register, if it had to come from the disk or from a peer.
    pub(super) loaded: Loaded,
    pub(super) fetched: Option<Box<Object>>,
}

/// What a queue needs next.
#[derive(Debug)]
pub(super) enum Need {
    Propose(Motion),
    /// The register with this ballot: by these disk reads or, without any, from another owner.
    Fetch(Ballot, Vec<Wanted>),
    /// The cluster's time, which is not known just now.
    Time,
    /// The end of this lock, or news of it.
    Unlock(Box<Lock>),
}

impl Queue {
    pub(super) fn new(HashedKey { shard, bytes, hash }: HashedKey<'_>, copies: &mut Copies) -> Self {
        let (calls, must_rewrite, is_asking, told, loaded, fetched) = Default::default();
        let (steps, watch, blocked_until) = Default::default();
        Self {
            shard,
            key: copies.of(bytes),
            hash,
            calls,
            steps,
            watch,
            blocked_until,
            must_rewrite,
            is_asking,
            told,
            loaded,
            fetched,
        }
    }

    /// Takes the next step under a term that this node leads.
    pub(super) fn advance(&mut self, term: Term, env: &mut Env) -> Need {
        let time = env.cluster_time();
        let rules = Rules {
            time: time.unwrap_or_else(|| ClusterTime {
                earliest: WallMs(0),
                latest: env.peers.clocks.own_time(env.base.now),
            }),
            clock: LeaderClock { id: env.replica.identity.actor(), now: env.now() },
            value_bytes_max: env.table().map_or(0, |table| table.profile.value_bytes_max()),
            planted: env.base.options.planted,
        };
        let (mut register, is_of_term) = match self.latest(term, &rules, env) {
            Ok(latest) => latest,
            Err(need) => return need,
        };
        let sets_lifetime = |call: &Call| call.operation.as_ref().is_some_and(Operation::sets_lifetime);
        if time.is_none() && (register.needs_time() || self.calls.iter().any(|(call, _)| sets_lifetime(call)))
        {
            return Need::Time;
        }
        let mut is_changed = std::mem::take(&mut self.must_rewrite);
        is_changed |= !is_of_term && !env.is_planted(Mutant::ReadWithoutWriteBack);
        is_changed |= self.run(&mut register, &rules);
        (self.is_asking, self.loaded, self.fetched) = (false, Loaded::new(), None);
        if !is_changed {
            let has_answers = self.calls.iter().any(|call| call.1.is_some())
                || self.steps.iter().any(|step| step.reply.is_some());
            return match register.lock() {
                Some(lock) if !has_answers => Need::Unlock(Box::new(lock.clone())),
                Some(_) | None => Need::Propose(Motion::Confirm),
            };
        }
        register.drop_receipts(rules.time);
        Need::Propose(Motion::Accept { key: self.key.clone(), envelope: register.seal() })
    }

    /// Takes the decision on the proposal in flight. Returns the number and the bytes of the calls that it answers.
    pub(super) fn on(
        &mut self,
        decision: &Decision,
        stepped: &mut Vec<(StepAsker, StepReply)>,
        env: &mut Env,
    ) -> (usize, usize) {
        if !decision.is_carried || self.is_asking {
            self.told = decision.is_carried.then_some((decision.term, decision.reports));
            self.delay();
            return (0, 0);
        }
        let (mut count, mut bytes) = (0, 0);
        self.calls.retain(|(call, outcome)| {
            let Some(outcome) = outcome.take() else {
                call.behind = if call.behind == Behind::Votes { Behind::Calls } else { call.behind };
                return true;
            };
            let key_mark = env.replica.key_marks(self.shard.0).of(&self.key);
            let trace = if call.is_traced { decision.by.trace.clone() } else { Vec::new() };
            call.answer(outcome, key_mark, Provenance { trace, ..decision.by }, env);
            (count, bytes) = (count + 1, bytes + call.bytes);
            false
        });
        self.steps.retain_mut(|step| {
            let Some(reply) = step.reply.take() else { return true };
            stepped.push((step.to, reply));
            (count, bytes) = (count + 1, bytes + step.bytes);
            false
        });
        (count, bytes)
    }

    /// The calls must wait, and then run from the start.
    pub(super) fn delay(&mut self) {
        for (call, outcome) in &mut self.calls {
            (call.is_delayed, *outcome) = (true, None);
        }
        self.steps.iter_mut().for_each(|step| step.reply = None);
    }

    /// The latest register could not be read. Its owner may be gone, so a majority is asked again.
    pub(super) fn forget_reports(&mut self) {
        (self.told, self.must_rewrite) = (None, false);
    }

    pub(super) fn hashed_key(&self) -> HashedKey<'_> {
        HashedKey { shard: self.shard, bytes: &self.key, hash: self.hash }
    }

    pub(super) fn has_reads(&self) -> bool {
        self.calls.iter().any(|(call, _)| call.is_read())
            || self.steps.iter().any(|step| matches!(step.step, Step::Peek(_)))
    }

    pub(super) fn is_done(&self) -> bool {
        self.calls.is_empty() && self.steps.is_empty() && !self.must_rewrite
    }

    /// When the first step that waits for the lock gives up.
    pub(super) fn wait_ends(&self) -> Option<Instant> {
        self.steps.iter().filter_map(StepCall::wait_end).min()
    }

    /// Runs what waits, and returns whether the register has changed. Unlocking comes first, so that one proposal
    /// ends a lock and serves those that have waited for it. The next lock comes last, so that nothing starves.
    fn run(&mut self, register: &mut Register, rules: &Rules) -> bool {
        let holder = |register: &Register, arrival| {
            self.watch.as_ref().map_or(Holder::Unknown, |watch| watch.holder(register, arrival, rules))
        };
        let (unlocks, mut is_changed) = (|step: &StepCall| matches!(step.step, Step::Unlock { .. }), false);
        for step in self.steps.iter_mut().filter(|step| unlocks(step)) {
            is_changed |= step.run(register, Holder::Unknown, rules);
        }
        is_changed |= register.count_lease(rules);
        is_changed |= register.expire(rules.time) && !rules.planted.is(Mutant::MissingBeforeAccepted);
        for (call, outcome) in self.calls.iter_mut().take(CALLS_PER_PROPOSAL) {
            let ran = call.run(register, holder(register, call.arrival), rules);
            is_changed |= ran.as_ref().is_some_and(|&(_, has_changed)| has_changed);
            *outcome = ran.map(|(outcome, _)| outcome);
        }
        for locks in [false, true] {
            let is_next =
                |step: &&mut StepCall| !unlocks(step) && matches!(step.step, Step::Lock { .. }) == locks;
            for step in self.steps.iter_mut().filter(is_next) {
                is_changed |= step.run(register, holder(register, step.arrival), rules);
            }
        }
        is_changed
    }

    /// The register to build on, and whether it was accepted in this term.
    fn latest(&mut self, term: Term, rules: &Rules, env: &mut Env) -> Result<(Register, bool), Need> {
        let outline = env.replica.engine.find(self.hashed_key()).outline;
        let own = env.replica.accepted(self.shard, outline.as_ref());
        let is_of_term = own.ballot.term() == term;
        let reports = match self.told {
            Some((told_in, reports)) if told_in == term => reports,
            _ if is_of_term || env.is_planted(Mutant::TrustOwnRegister) => Reports::default(),
            Some(_) | None => {
                self.is_asking = true;
                return Err(Need::Propose(Motion::Tell(self.key.clone())));
            }
        };
        let register = match own.later(reports.accepted).stored {
            None => Register::absent(reports.reaped.max(env.replica.engine.votes(self.shard).reaped)),
            Some(ballot) => self.read(ballot, outline.filter(|_| own.stored == Some(ballot)), rules, env)?,
        };
        Ok((register, is_of_term))
    }

    /// Reads the register with this ballot. `own` is its outline, if this node stores it.
    fn read(
        &self,
        ballot: Ballot,
        own: Option<Outline>,
        rules: &Rules,
        env: &mut Env,
    ) -> Result<Register, Need> {
        let from_peer = || Need::Fetch(ballot, Vec::new());
        if let Some(object) = self.fetched.as_deref().filter(|object| ballot_of(object) == Some(ballot)) {
            return Register::of(object).ok_or_else(from_peer);
        }
        // An overwrite does not need the old register once its receipts have run out.
        // A register whose record was lost has no stamp.
        let stamp = own.map(|own| own.highest_stamp()).ok_or_else(from_peer)?;
        let changed = last_change(stamp);
        let (blank, first) =
            (Register::absent(changed), self.calls.first().and_then(|(call, _)| call.operation.as_ref()));
        if stamp != Stamp(0)
            && !is_pinned(stamp)
            && changed <= rules.time.receipts_end()
            && first.is_some_and(|first| first.overwrites(rules) && blank.takes(first.stamp, rules))
        {
            return Ok(blank);
        }
        match env.replica.engine.read(self.shard, &self.key, |_| true, &self.loaded) {
            Fetched::Whole(object) => Register::of(&object).ok_or_else(from_peer),
            Fetched::OnDisk(wanted) => Err(Need::Fetch(ballot, wanted)),
            Fetched::Absent | Fetched::Unreadable => Err(from_peer()),
        }
    }
}
