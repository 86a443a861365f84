//! The operations on a transaction's record, which is the register that stores the decision to commit or to abort, and
//! on a keyspace's directory of prepared transactions.
//!
//! ```text
//! absent --Ask, aborting--> some runs aborted --Decide, by another run--> decided --Close--> reaped like a tombstone
//!    '--------------------------Decide-------------------------------------^  '-- if prepared: Resolve first
//! ```
//! A *run* is one attempt at the transaction. Every change raises the record's stamp above the transaction's. When the
//! record is garbage-collected, the shard's horizon rises above that stamp too. Requests with stamps below the horizon
//! are refused, so a delayed decision cannot recreate the record.

use super::hold::Hold;
use super::{Register, Rules};
use crate::limits::ABORTED_RUNS_MAX;
use bytes::Bytes;
use gtstore_protocol::limits::{PREPARED_MAX, VOTERS_MAX};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{NodeId, Stamp, WallMs};
use gtstore_protocol::wire::peer::{Run, StepReply, Verdict};
use std::sync::Arc;

impl Register {
    /// Stores the decision to commit or to abort. This is the transaction's commit point, once a majority has accepted
    /// the change.
    pub(super) fn decide(&mut self, verdict: &Arc<Verdict>, rules: &Rules) -> StepReply {
        let (run, planted) = (verdict.run, rules.planted);
        match self.verdict() {
            Some(first) if first.run == run => return StepReply::Done,
            Some(_) if !planted.is(Mutant::DecideTwice) => return self.state(),
            Some(_) | None => {}
        }
        let is_aborted = self.aborted().contains(&run.number) && !planted.is(Mutant::CommitOverAbort);
        // Check the attempt's stamp before reporting an abort. If the stamp is older than the register remembers, this
        // very decision may have been stored and garbage-collected, and the abort may have come only afterwards.
        if !(self.takes_verdict(run.stamp, rules) || is_aborted && planted.is(Mutant::AbortWhenOver)) {
            return StepReply::WrongClock(self.acceptable_stamp(rules));
        }
        if is_aborted {
            return StepReply::Undecided { is_aborted };
        }
        self.set_hold(Some(Hold::Decided(Arc::clone(verdict))), run.stamp, rules);
        StepReply::Done
    }

    pub(super) fn ask(&mut self, run: Run, aborts: bool, rules: &Rules) -> StepReply {
        if let Some(verdict) = self.verdict() {
            return StepReply::Decided(Arc::new(Verdict { reply: Bytes::new(), ..Verdict::clone(verdict) }));
        }
        let was_aborted = self.aborted().contains(&run.number);
        if aborts && !was_aborted && !rules.planted.is(Mutant::UnlockBeforeAbort) {
            let floor = if rules.planted.is(Mutant::AbortUnstamped) { Stamp(0) } else { run.stamp };
            let runs = [self.aborted(), &[run.number]].concat();
            let is_full = runs.len() > ABORTED_RUNS_MAX;
            self.set_hold((!is_full).then_some(Hold::Aborted(runs)), floor, rules);
            if is_full {
                // Too many attempts were aborted to list them. The record now acts as if it had been garbage-collected,
                // so no attempt can commit.
                self.horizon = self.changed;
            }
        }
        StepReply::Undecided { is_aborted: aborts || was_aborted }
    }

    pub(super) fn recall(&self, stamp: Stamp, rules: &Rules) -> StepReply {
        match self.verdict().is_some() || self.takes_verdict(stamp, rules) {
            true => self.state(),
            false => StepReply::WrongClock(self.acceptable_stamp(rules)),
        }
    }

    fn state(&self) -> StepReply {
        self.verdict().cloned().map_or(StepReply::Undecided { is_aborted: false }, StepReply::Decided)
    }

    pub(super) fn resolve(&mut self, commits: bool, rules: &Rules) -> StepReply {
        self.amend(rules, |verdict| {
            if let Some(prepared) = &mut verdict.prepared
                && (prepared.is_committed.is_none() || rules.planted.is(Mutant::ResolveTwice))
            {
                prepared.is_committed = Some(commits);
                verdict.commit.iter_mut().for_each(|commit| commit.at = rules.time.known());
            }
        });
        self.state()
    }

    pub(super) fn join(&mut self, digest: u64, node: NodeId, rules: &Rules) -> StepReply {
        let mut has_joined = false;
        self.amend(rules, |verdict| {
            let waiting = verdict.prepared.as_mut().filter(|prepared| prepared.is_committed.is_none());
            let Some(prepared) = waiting.filter(|prepared| prepared.digest == digest) else { return };
            if !prepared.voters.contains(&node) && prepared.voters.len() < VOTERS_MAX {
                prepared.voters.push(node);
            }
            has_joined = prepared.voters.contains(&node);
        });
        if has_joined { self.state() } else { StepReply::Busy }
    }

    pub(super) fn close(&mut self, rules: &Rules) -> StepReply {
        self.amend(rules, |verdict| verdict.keys.clear());
        StepReply::Done
    }

    pub(super) fn listed(&self) -> &[(Run, WallMs)] {
        if let Some(Hold::Directory(runs)) = self.hold.as_deref() { runs } else { &[] }
    }

    pub(super) fn enlist(&mut self, run: Run, rules: &Rules) -> StepReply {
        if !self.listed().iter().any(|listed| listed.0 == run) {
            if self.listed().len() >= PREPARED_MAX {
                return StepReply::Busy;
            }
            let runs = [self.listed(), &[(run, rules.time.latest)]].concat();
            self.set_hold(Some(Hold::Directory(runs)), Stamp(0), rules);
        }
        StepReply::Done
    }

    pub(super) fn delist(&mut self, run: u64, rules: &Rules) -> StepReply {
        let others: Vec<_> = self.listed().iter().copied().filter(|listed| listed.0.number != run).collect();
        if others.len() < self.listed().len() {
            self.set_hold((!others.is_empty()).then_some(Hold::Directory(others)), Stamp(0), rules);
        }
        StepReply::Done
    }

    fn takes_verdict(&self, stamp: Stamp, rules: &Rules) -> bool {
        self.takes(stamp, rules) || rules.planted.is(Mutant::LateCommit)
    }

    fn verdict(&self) -> Option<&Arc<Verdict>> {
        if let Some(Hold::Decided(verdict)) = self.hold.as_deref() { Some(verdict) } else { None }
    }

    fn aborted(&self) -> &[u64] {
        if let Some(Hold::Aborted(runs)) = self.hold.as_deref() { runs } else { &[] }
    }

    /// Edits the transaction's stored decision, if there is one. An edit without effect does not count as a change of
    /// the register.
    fn amend(&mut self, rules: &Rules, edit: impl FnOnce(&mut Verdict)) {
        let Some(before) = self.verdict() else { return };
        let mut after = Verdict::clone(before);
        edit(&mut after);
        if after != **before {
            self.set_hold(Some(Hold::Decided(Arc::new(after))), Stamp(0), rules);
        }
    }
}
