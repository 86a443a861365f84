//! The task that runs a client's transaction up to its verdict.
//!
//! ```text
//! all keys are of one group: Whole --> answer
//!                              '--some are locked, or are elsewhere by now: as below
//! it only reads: Peeking --> Checking --nothing has changed--> answer
//!                               '--something has--v
//! a retry: Recalling --no verdict--> Enlisting, if it prepares --> Locking --> Deciding --> answer --> finish
//!                                        ^----- Restarting <--aborted by another node--'
//! ```
//! All keys are locked at once. If one is busy, the run yields the higher ones and waits for it. So a run waits only
//! while it holds lower keys, and runs cannot deadlock.

use super::finish::{Finish, Inquire, unlocks};
use super::phase::writes_whole;
use super::plan::split;
use super::task::{Client, Next, Replies, Task, only};
use crate::env::Env;
use crate::limits::LOCK_BREAK_MS;
use bytes::Bytes;
use gtstore_protocol::limits::links::WHOLE_BYTES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::tag_beside;
use gtstore_protocol::types::{OpId, Stamp};
use gtstore_protocol::wire::client::{Rejection, TransactionCall, TransactionId, TransactionReply, WriteRef};
use gtstore_protocol::wire::peer::{
    Address, Commit, End, Plan, Prepared, Run, Step, StepReply, Trial, Verdict,
};
use gtstore_values::limits::STRONG_STAMP_AHEAD_MS;
use gtstore_values::register::{ClusterTime, results};
use ring::digest::{SHA256, digest};
use std::sync::Arc;
use twox_hash::XxHash3_64;

#[derive(Debug)]
pub(super) struct Runner {
    client: Client,
    kind: Kind,
    plan: Arc<Plan>,
    run: Run,
    /// For each key, the result of trying the transaction's operations on it, once it is locked or was read without a
    /// lock.
    trials: Vec<Option<Trial>>,
    /// The positions of the keys that a read peeks at without a lock: at first all, and later those that prepared
    /// transactions hold.
    peeked: Vec<usize>,
    stage: Stage,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Reads,
    Writes,
    Prepares,
    /// The transaction is prepared as this node's vote in an external two-phase commit. The number is a hash of the
    /// request, by which other nodes' votes for the same transaction are recognised.
    Votes(u64),
}

#[derive(Debug)]
enum Stage {
    Whole,
    Peeking,
    Checking,
    Recalling,
    Enlisting,
    /// The phase begins with this many lock requests, for the lowest keys that are not locked or read yet.
    Locking(usize),
    Joining(TransactionId),
    Deciding {
        verdict: Arc<Verdict>,
        reply: Bytes,
        /// Whether another attempt or run may have stored a verdict.
        is_repeat: bool,
    },
    Restarting,
}

impl Task for Runner {
    fn start(&mut self, env: &mut Env) -> Next {
        // A request whose timestamp is too old or too far ahead is first checked at the transaction's record. Otherwise
        // an abort would keep that record until a time in the future.
        let usual = |time: ClusterTime| {
            time.receipts_end() <= self.run.stamp
                && self.run.stamp.wall().0 <= time.earliest.0 + STRONG_STAMP_AHEAD_MS
        };
        if self.kind == Kind::Reads || (!self.client.may_be_applied && env.cluster_time().is_some_and(usual))
        {
            return self.begin(env);
        }
        self.enter(Stage::Recalling, vec![(self.record(), Step::Recall(self.run.stamp))])
    }

    fn on(&mut self, replies: Replies, env: &mut Env) -> Next {
        let next = match std::mem::replace(&mut self.stage, Stage::Restarting) {
            Stage::Deciding { verdict, reply, is_repeat } => {
                return self.on_decided(only(replies), verdict, reply, is_repeat, env);
            }
            Stage::Whole => return self.on_whole(only(replies), env),
            Stage::Peeking => replies.and_then(trials).map(|trials| self.on_peeked(trials, env)),
            Stage::Checking => replies.and_then(trials).map(|trials| self.on_checked(&trials, env)),
            Stage::Recalling => return self.on_recalled(only(replies), env),
            Stage::Enlisting => only(replies).map(|reply| match reply {
                StepReply::Done => self.lock_all(env),
                _ => self.reject(&TransactionReply::TooManyPrepared, env),
            }),
            Stage::Locking(asked) => replies.map(|replies| self.on_locked(replies, asked, env)),
            Stage::Joining(holder) => only(replies).map(|reply| match reply {
                StepReply::Decided(verdict) => self.answer_and_release(verdict.reply.clone(), env),
                _ => self.reject(&TransactionReply::Blocked(holder), env),
            }),
            Stage::Restarting => replies.map(|_| {
                (self.run.number, self.run.starts) =
                    (self.run.number.wrapping_add(1), env.replica.identity.starts);
                self.begin_run(env)
            }),
        };
        next.unwrap_or_else(|reason| self.give_up(reason, env))
    }

    fn owed_bytes(&self) -> Option<usize> {
        Some(self.client.bytes)
    }

    /// A transaction that has begun to store its verdict holds its locks, and so can replace no newer write.
    fn could_write_late(&self) -> bool {
        self.client.to.is_port() && self.kind == Kind::Writes && !matches!(self.stage, Stage::Deciding { .. })
    }
}

impl Runner {
    /// `value` is the encoding of `call`, and `number` that of the first run.
    pub(super) fn new(
        client: Client,
        call: TransactionCall,
        write: &WriteRef<'_>,
        value: &[u8],
        number: u64,
        env: &Env,
    ) -> Result<Self, Rejection> {
        let is_read = call.is_read();
        let (kind, transaction) = match call {
            TransactionCall::Run(transaction) => {
                (if is_read { Kind::Reads } else { Kind::Writes }, transaction)
            }
            TransactionCall::Prepare(transaction) => (Kind::Prepares, transaction),
            TransactionCall::Vote(transaction) => (Kind::Votes(XxHash3_64::oneshot(value)), transaction),
            _ => return Err(Rejection::BadCommand),
        };
        let table = env.serving_table()?;
        let (plan, home) = split(transaction, matches!(kind, Kind::Reads | Kind::Writes), table)?;
        if home.is_none() && !is_read {
            return Err(Rejection::EmptyKey);
        }
        let prepares = matches!(kind, Kind::Prepares | Kind::Votes(_));
        // A read-only transaction needs no protection from retries. Each attempt has its own record, and gets a
        // timestamp only if it has to lock.
        let (seed, stamp) = if is_read { (number, Stamp(0)) } else { (0, write.stamp) };
        let transaction = home.as_ref().map(|home| id_of(write.op, seed, home)).unwrap_or_default();
        let patience_ms = (client.timeout_ms / 2).max(4 * env.traffic.latencies.phases.ms(env.now()));
        let (least_ms, most_ms) = LOCK_BREAK_MS;
        let patience_ms = patience_ms.clamp(least_ms.into(), most_ms.into()) as u32;
        let (node, starts) = (env.me(), env.replica.identity.starts);
        let run = Run { number, transaction, stamp, node, starts, prepares, patience_ms };
        Ok(Self {
            client,
            kind,
            plan: Arc::new(plan),
            run,
            trials: Vec::new(),
            peeked: Vec::new(),
            stage: Stage::Restarting,
        })
    }

    fn on_recalled(&mut self, outcome: Result<StepReply, Rejection>, env: &mut Env) -> Next {
        match outcome {
            Ok(StepReply::Undecided { .. }) if !self.may_have_record_elsewhere(env) => {
                return self.begin(env);
            }
            Ok(StepReply::Decided(verdict)) => {
                self.client.answer(verdict.reply.clone(), env);
                return Finish::after(&verdict);
            }
            Ok(StepReply::WrongClock(time)) if !self.client.may_be_applied => {
                self.client.correct_clock(time, env);
            }
            Ok(_) | Err(_) => self.client.refuse(outcome.err().unwrap_or(Rejection::NoQuorum), env),
        }
        Next::Done
    }

    /// Runs the transaction whole if its keys are of one group, and otherwise key by key. A retry always takes locks,
    /// because only their replies show whether a keyspace has been renamed.
    fn begin(&mut self, env: &Env) -> Next {
        let view = &env.base.view;
        let group_of = |address| view.shard_of(address).map(|shard| (shard.0, view.route_of(shard).group));
        let mut groups = self.plan.keys.iter().map(group_of);
        let is_one_group = groups.next().is_some_and(|first| groups.all(|group| group == first));
        if !is_one_group || !matches!(self.kind, Kind::Reads | Kind::Writes) || self.client.may_be_applied {
            return self.begin_run(env);
        }
        let step = Step::Whole { run: self.run, plan: Arc::clone(&self.plan) };
        // Without locks, a write must reach its leader within a second. A large one may need longer on a slow link.
        let is_led_here =
            view.shard_of(&self.record()).and_then(|shard| env.acting_leader_of(shard)) == Some(env.me());
        if writes_whole(&step) && step.bytes() > WHOLE_BYTES_MAX && !is_led_here {
            return self.begin_run(env);
        }
        self.stage = Stage::Whole;
        self.client.awaits_locks(vec![(self.record(), step)], 0, env)
    }

    fn on_whole(&mut self, outcome: Result<StepReply, Rejection>, env: &mut Env) -> Next {
        match outcome {
            Ok(StepReply::Decided(verdict)) => {
                env.traffic.strong.transactions +=
                    u64::from(verdict.commit.is_some() && verdict.run == self.run);
                self.client.answer(verdict.reply.clone(), env);
            }
            Ok(StepReply::WrongClock(time)) => self.client.correct_clock(time, env),
            Ok(reply) => {
                // The attempt without locks may still take effect, so the attempt with locks needs a number of its own.
                self.client.may_be_applied = reply != StepReply::Busy;
                self.run.number = self.run.number.wrapping_add(1);
                return match self.is_late(1, env) {
                    true => self.give_up(Rejection::Contended, env),
                    false => self.begin_run(env),
                };
            }
            Err(reason) => self.client.refuse(reason, env),
        }
        Next::Done
    }

    fn begin_run(&mut self, env: &Env) -> Next {
        self.trials = vec![None; self.plan.keys.len()];
        match self.kind {
            Kind::Reads => {
                self.peeked = (0..self.trials.len()).collect();
                self.peek()
            }
            Kind::Writes => self.lock_all(env),
            Kind::Prepares | Kind::Votes(_) => {
                let directory = Address::directory(self.run.transaction.keyspace());
                self.enter(Stage::Enlisting, vec![(directory, Step::Enlist(self.run))])
            }
        }
    }

    fn peek(&mut self) -> Next {
        let peek = |&at: &usize| (self.plan.keys[at].clone(), Step::Peek(Arc::clone(&self.plan.parts[at])));
        self.enter(Stage::Peeking, self.peeked.iter().map(peek).collect())
    }

    fn on_peeked(&mut self, trials: Vec<Trial>, env: &mut Env) -> Next {
        self.peeked.iter().zip(trials).for_each(|(&at, trial)| self.trials[at] = Some(trial));
        if self.peeked.len() <= 1 || env.is_planted(Mutant::MultiReadOnce) {
            return self.end_read(env);
        }
        let look = Step::Peek(Arc::default());
        self.enter(
            Stage::Checking,
            self.peeked.iter().map(|&at| (self.plan.keys[at].clone(), look.clone())).collect(),
        )
    }

    /// Compares a read-only transaction's second read of its keys with the first. Keys that have not changed in between
    /// all had their values at one moment.
    fn on_checked(&mut self, second: &[Trial], env: &mut Env) -> Next {
        let is_unchanged = |(&at, second): (&usize, &Trial)| {
            // Compare stamps only where equal versions prove nothing: for an absent key, or one with an action. A stamp
            // also changes when another reader locks the key, which is no real change.
            let part = &self.plan.parts[at];
            let needs_stamp = second.version == 0 || part.ops().any(|op| op.action.is_some());
            let first = self.trials[at].as_ref();
            first.is_some_and(|first| {
                first.version == second.version && (!needs_stamp || first.stamp == second.stamp)
            })
        };
        if self.peeked.iter().zip(second).all(is_unchanged) {
            return self.end_read(env);
        }
        if self.holds_locks() {
            return self.restart();
        }
        self.run.stamp = self.run.stamp.max(Stamp::at(env.cluster_now()));
        self.trials.fill(None);
        self.peeked.clear();
        self.lock_all(env)
    }

    fn end_read(&mut self, env: &mut Env) -> Next {
        if self.holds_locks() {
            return self.make_verdict(env);
        }
        let chosen =
            results(&self.plan, self.run.transaction, &self.trials.iter().flatten().collect::<Vec<_>>());
        let reply =
            chosen.map_or_else(|rejection| rejection, |(results, _)| TransactionReply::Applied(results));
        self.client.answer(reply.encoded(), env);
        Next::Done
    }

    fn holds_locks(&self) -> bool {
        self.peeked.len() < self.trials.len()
    }

    /// Tries to lock all keys that this attempt does not hold, which are the last in key order. It waits only if a
    /// single key is left.
    fn lock_all(&mut self, env: &Env) -> Next {
        let open = self.trials.iter().take_while(|trial| trial.is_some()).count()..self.trials.len();
        let steps = open.clone().map(|at| self.lock(at, open.len() == 1)).collect();
        self.stage = Stage::Locking(open.len());
        self.client.awaits_locks(steps, 1, env)
    }

    fn lock(&self, at: usize, waits: bool) -> (Address, Step) {
        (
            self.plan.keys[at].clone(),
            Step::Lock { run: self.run, part: Arc::clone(&self.plan.parts[at]), waits },
        )
    }

    fn on_locked(&mut self, replies: Vec<StepReply>, asked: usize, env: &mut Env) -> Next {
        let (mut is_busy, first) = (false, self.trials.iter().take_while(|trial| trial.is_some()).count());
        for (at, reply) in (first..first + asked).zip(replies) {
            match reply {
                StepReply::Tried(trial) => self.trials[at] = Some(trial),
                // A prepared transaction holds the key. A read peeks at it once the other keys are locked.
                StepReply::Blocked(_) if self.kind == Kind::Reads => {
                    self.trials[at] = Some(Trial::default());
                    self.peeked.push(at);
                }
                StepReply::Blocked(holder) => return self.on_blocked(holder, env),
                _ => is_busy = true,
            }
        }
        let Some(lowest) = self.trials.iter().position(Option::is_none) else {
            return if self.peeked.is_empty() { self.make_verdict(env) } else { self.peek() };
        };
        // An attempt that cannot finish in time must not lock another key, or the transactions that wait for that key
        // would be late too.
        let phases = if is_busy && lowest + 1 < self.trials.len() { 2 } else { 1 };
        if (is_busy && asked == 1) || self.is_late(phases, env) {
            return self.give_up(Rejection::Contended, env);
        }
        if !is_busy {
            return self.lock_all(env);
        }
        let mut steps = vec![self.lock(lowest, true)];
        self.peeked.retain(|&at| at < lowest);
        for (key, trial) in self.plan.keys.iter().zip(&mut self.trials).skip(lowest) {
            let end = trial.take().map(|trial| End::Yield(trial.stamp));
            steps.extend(end.map(|end| (key.clone(), Step::Unlock { run: self.run.number, end })));
        }
        self.stage = Stage::Locking(1);
        self.client.awaits_locks(steps, phases, env)
    }

    /// Whether this many phases and the verdict no longer fit before the deadline. A retry is never late: its verdict
    /// may be stored already, and only going on finds that out.
    fn is_late(&self, phases: u64, env: &Env) -> bool {
        !self.client.may_be_applied && env.now() > self.client.last_start(phases, env)
    }

    /// Whether the request is a retry whose first attempt may have stored its commit decision in another keyspace. That
    /// is possible after a rename. If the transaction has several keyspaces, it is also possible after a change of
    /// durability, by which the keyspace for the decision is chosen.
    fn may_have_record_elsewhere(&self, env: &Env) -> bool {
        let (keys, stamp) = (&self.plan.keys, self.run.stamp);
        let has_choice = || keys.array_windows().any(|[key, next]| key.keyspace != next.keyspace);
        let has_changed = |key: &Address| {
            env.is_renamed_since(key.keyspace, stamp)
                || (env.has_other_durability_since(key.keyspace, stamp) && has_choice())
        };
        self.client.may_be_applied && keys.iter().any(has_changed)
    }

    fn on_blocked(&mut self, holder: TransactionId, env: &mut Env) -> Next {
        let Kind::Votes(digest) = self.kind else {
            return self.reject(&TransactionReply::Blocked(holder), env);
        };
        self.enter(
            Stage::Joining(holder),
            vec![(Address::record(holder), Step::Join { digest, node: env.me() })],
        )
    }

    fn make_verdict(&mut self, env: &mut Env) -> Next {
        let trials: Vec<&Trial> = self.trials.iter().flatten().collect();
        let (results, commit) = match results(&self.plan, self.run.transaction, &trials) {
            Ok(chosen) => chosen,
            Err(rejection) => return self.reject(&rejection, env),
        };
        let waiting =
            |digest, voters| Some(Prepared { is_committed: None, at: env.cluster_now(), digest, voters });
        let prepared = match self.kind {
            Kind::Prepares => waiting(0, Vec::new()),
            Kind::Votes(digest) if results.succeeded => waiting(digest, vec![env.me()]),
            Kind::Votes(_) | Kind::Writes | Kind::Reads => None,
        };
        let at = env.cluster_time().map(|time| time.latest).filter(|_| prepared.is_none());
        let commit = (prepared.is_some() || results.version != 0).then_some(Commit { at, ..commit });
        let keys = if commit.is_some() { self.plan.keys.clone() } else { Vec::new() };
        let reply = if prepared.is_some() {
            TransactionReply::Prepared(results)
        } else {
            TransactionReply::Applied(results)
        };
        self.propose(Verdict { run: self.run, commit, keys, reply: reply.encoded(), prepared }, env)
    }

    /// Proposes a rejection as the verdict. It must be stored, or a delayed attempt could commit after the client was
    /// refused.
    fn reject(&mut self, reply: &TransactionReply, env: &mut Env) -> Next {
        if env.is_planted(Mutant::RejectWithoutVerdict) {
            return self.answer_and_release(reply.encoded(), env);
        }
        self.propose(
            Verdict { run: self.run, commit: None, keys: Vec::new(), reply: reply.encoded(), prepared: None },
            env,
        )
    }

    /// Sends the commit decision to the transaction's record. A read-only transaction does that only to learn that no
    /// other node has aborted it and broken its locks.
    fn propose(&mut self, mut verdict: Verdict, env: &mut Env) -> Next {
        if self.kind != Kind::Reads && self.is_late(0, env) {
            return self.give_up(Rejection::Contended, env);
        }
        // Check again whether an earlier attempt may have stored its decision in another keyspace. The keys' leaders
        // have sent their cluster tables by now, so this node may have learned of a rename since the first check.
        if self.may_have_record_elsewhere(env) {
            return self.give_up(Rejection::Unconfirmed, env);
        }
        let reply =
            if self.kind == Kind::Reads { std::mem::take(&mut verdict.reply) } else { verdict.reply.clone() };
        let (verdict, is_repeat) = (Arc::new(verdict), self.client.may_be_applied);
        let next = self.client.awaits_decision(self.record(), Step::Decide(Arc::clone(&verdict)));
        self.client.may_be_applied &= self.kind != Kind::Reads;
        self.stage = Stage::Deciding { verdict, reply, is_repeat };
        next
    }

    fn on_decided(
        &mut self,
        outcome: Result<StepReply, Rejection>,
        verdict: Arc<Verdict>,
        reply: Bytes,
        is_repeat: bool,
        env: &mut Env,
    ) -> Next {
        match outcome {
            Ok(StepReply::Done) if verdict.commit.is_some() => {
                env.traffic.strong.transactions += 1;
                self.client.answer(reply, env);
                Finish::after(&verdict)
            }
            Ok(StepReply::Done) => self.answer_and_release(reply, env),
            Ok(StepReply::Decided(first)) if self.kind != Kind::Reads => {
                self.answer_and_release(first.reply.clone(), env)
            }
            Ok(StepReply::Undecided { .. }) => {
                env.traffic.strong.runs_aborted += 1;
                self.client.may_be_applied = is_repeat;
                self.restart()
            }
            Ok(StepReply::WrongClock(time)) if self.kind == Kind::Reads => {
                self.run.stamp = time;
                self.restart()
            }
            Ok(StepReply::WrongClock(time)) if !is_repeat => {
                self.client.correct_clock(time, env);
                self.release()
            }
            Ok(_) | Err(_) => {
                self.client.refuse(outcome.err().unwrap_or(Rejection::NoQuorum), env);
                Next::Task(Box::new(Inquire::to_end(self.run, self.plan.keys.clone())))
            }
        }
    }

    /// Refuses the request. No verdict of this run was sent, so it can never commit.
    fn give_up(&self, reason: Rejection, env: &mut Env) -> Next {
        self.client.refuse(reason, env);
        if self.kind == Kind::Reads && self.run.stamp == Stamp(0) { Next::Done } else { self.release() }
    }

    /// Gives up an attempt that can never commit, to begin another.
    fn restart(&mut self) -> Next {
        self.enter(Stage::Restarting, unlocks(self.run, &self.plan.keys, End::Abort))
    }

    fn answer_and_release(&self, reply: Bytes, env: &mut Env) -> Next {
        self.client.answer(reply, env);
        self.release()
    }

    /// Unlocks the keys of an attempt that can never commit.
    fn release(&self) -> Next {
        Finish::unlocking(self.run, &self.plan.keys, End::Abort)
    }

    fn enter(&mut self, stage: Stage, steps: Vec<(Address, Step)>) -> Next {
        self.stage = stage;
        self.client.awaits(steps)
    }

    fn record(&self) -> Address {
        Address::record(self.run.transaction)
    }
}

fn trials(replies: Vec<StepReply>) -> Result<Vec<Trial>, Rejection> {
    let trial =
        |reply| if let StepReply::Tried(trial) = reply { Ok(trial) } else { Err(Rejection::NoQuorum) };
    replies.into_iter().map(trial).collect()
}

/// The id of a transaction. All attempts of a request get the same id, and so the same record. The hash is
/// cryptographic, or a user who has seen an id could craft a request with that id, and be given the stored reply with
/// its values.
fn id_of(op: OpId, seed: u64, home: &Address) -> TransactionId {
    let name = [op.client.0, u128::from(op.seq) << 64 | u128::from(seed)].map(u128::to_le_bytes);
    let hash = digest(&SHA256, name.as_flattened());
    let bits = hash.as_ref().first_chunk().copied().map_or(0, u128::from_le_bytes);
    TransactionId::new(bits, home.keyspace, tag_beside(&home.key))
}
