//! What a transaction does on one of its keys: evaluate its operations without applying them, lock the key, and unlock
//! it with or without applying the writes.

use super::action::Acted;
use super::hold::{Hold, Holder, Lock};
use super::{ClusterTime, Register, Rules};
use crate::single_key::Paging;
use bytes::Bytes;
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::Stamp;
use gtstore_protocol::wire::client::{OpResult, Relation, Status, Test};
use gtstore_protocol::wire::peer::{Branch, End, Part, PartOp, Run, StepReply, Trial};
use std::cmp::Ordering;

impl Register {
    /// Whether the register's value is known to be the current one. That is so if the key is not locked, or if the
    /// request has learned that the locking transaction had not committed.
    #[must_use]
    pub fn is_readable(&self, holder: Holder, rules: &Rules) -> bool {
        self.lock().is_none() || holder != Holder::Unknown || rules.planted.is(Mutant::IgnoreLocks)
    }

    /// Whether the register has a TTL, or gets one when its lock is committed.
    #[must_use]
    pub fn needs_time(&self) -> bool {
        (self.expiry.is_some() && self.lease.is_none())
            || self.has_expiring_fields()
            || self.lock().is_some_and(|lock| lock.writes.ops().any(PartOp::sets_lifetime))
    }

    pub(super) fn peek(
        &self,
        part: &Part,
        holder: Holder,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Option<StepReply> {
        // A write that is refused because of the lock still advances the register's stamp, since its result is kept for
        // retries. A reader must not take that for a change of the value, so the lock's stamp is used.
        let stamp = self.lock().map_or(self.changed, |lock| lock.stamp);
        self.is_readable(holder, rules).then(|| self.try_part(part, stamp, rules, paging))
    }

    pub(super) fn take_lock(
        &mut self,
        run: Run,
        part: &Part,
        waits: bool,
        holder: Holder,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Option<StepReply> {
        let stamp = match self.lock() {
            Some(lock) if lock.run.number == run.number => lock.stamp,
            Some(lock) if holder == Holder::Prepared => {
                return Some(StepReply::Blocked(lock.run.transaction));
            }
            Some(_) => return (!waits).then_some(StepReply::Busy),
            None => {
                let only_writes = |ops: &[PartOp]| ops.iter().filter(|op| op.writes()).cloned().collect();
                let (then, otherwise) = (only_writes(&part.then), only_writes(&part.otherwise));
                let (stamp, writes) =
                    (self.next_stamp(Stamp(0), rules), Part { tests: Vec::new(), then, otherwise });
                self.set_hold(Some(Hold::Lock(Lock { run, stamp, writes })), Stamp(0), rules);
                stamp
            }
        };
        Some(self.try_part(part, stamp, rules, paging))
    }

    pub(super) fn unlock(
        &mut self,
        run: u64,
        end: End,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> StepReply {
        let is_meant = |hold: &mut Box<Hold>| match (&**hold, end) {
            (Hold::Lock(lock), End::Yield(stamp)) if !rules.planted.is(Mutant::YieldAnyLock) => {
                (lock.run.number, lock.stamp) == (run, stamp)
            }
            (Hold::Lock(lock), _) => lock.run.number == run,
            (Hold::Aborted(_) | Hold::Decided(_) | Hold::Directory(_) | Hold::Replies { .. }, _) => false,
        };
        let Some(Hold::Lock(lock)) = self.hold.take_if(is_meant).map(|hold| *hold) else {
            return StepReply::Done;
        };
        let mut floor = Stamp(0);
        // A lock whose stamp is not below the commit's version was set by a delayed message, after the writes had been
        // applied. They must not be applied a second time.
        if let End::Commit(commit) = end
            && (lock.stamp < commit.version || rules.planted.is(Mutant::LockAgain))
        {
            let decided = commit.at.filter(|_| !rules.planted.is(Mutant::TtlFromUnlock));
            let time = ClusterTime { latest: decided.unwrap_or(rules.time.latest), ..rules.time };
            self.run_ops(
                lock.writes.branch(commit.succeeded),
                commit.version,
                &Rules { time, ..rules.unlimited() },
                paging,
            );
            floor = commit.version;
        }
        self.set_hold(None, floor, rules);
        StepReply::Done
    }

    fn try_part(&self, part: &Part, stamp: Stamp, rules: &Rules, paging: Option<Paging<'_>>) -> StepReply {
        let branch = |ops: &[PartOp]| {
            let Register { ref value, kind, expiry, version, last_version, .. } = *self;
            let mut copy =
                Register { value: value.clone(), kind, expiry, version, last_version, ..Register::default() };
            let tried = copy.run_ops(ops, Branch::NEW_VERSION, rules, paging);
            if let Some(paging) = paging.filter(|_| !rules.planted.is(Mutant::KeepTrialPages)) {
                paging.page_cache.start_over();
            }
            tried
        };
        let mut trial = self.compare(part, stamp, paging);
        if trial.then.failure.is_none() {
            (trial.then, trial.otherwise) = (branch(&part.then), branch(&part.otherwise));
        }
        StepReply::Tried(trial)
    }

    /// Evaluates a transaction's comparisons on this key. If they need pages that cannot be read, both branches of the
    /// trial have that failure.
    pub(super) fn compare(&self, part: &Part, stamp: Stamp, paging: Option<Paging<'_>>) -> Trial {
        let holds = part.tests.iter().try_fold(true, |holds, test| Ok(holds && self.passes(test, paging)?));
        let branch = || Branch { results: Vec::new(), failure: holds.err() };
        Trial { stamp, version: self.version, holds: holds == Ok(true), then: branch(), otherwise: branch() }
    }

    #[deny(clippy::wildcard_enum_match_arm)]
    fn passes(&self, test: &Test, paging: Option<Paging<'_>>) -> Result<bool, Status> {
        Ok(match *test {
            Test::Exists(exists) => self.value.is_some() == exists,
            Test::Version { relation, version } => holds(relation, Some(self.version.cmp(&version))),
            Test::Value { relation, ref value } => {
                holds(relation, self.to_compare(value, paging)?.map(|held| held.cmp(value)))
            }
            Test::Number { relation, number } => {
                let held = if self.has_collection() { None } else { self.number(paging)? };
                holds(relation, held.map(|held| held.cmp(&number)))
            }
            _ => false,
        })
    }

    /// Applies a transaction's operations on this key until one fails. No failure depends on the time, so the commit
    /// has the same outcome as the dry run that preceded it.
    pub(super) fn run_ops(
        &mut self,
        ops: &[PartOp],
        version: Stamp,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Branch {
        let (mut results, mut read_bytes) = (Vec::with_capacity(ops.len()), 0);
        for op in ops {
            let existed = self.value.is_some();
            let (number, value) =
                match op.action.as_ref().map(|action| self.act(action, op.ttl_ms, version, rules, paging)) {
                    None => match self.string_up_to(VALUE_BYTES_MAX + 1, paging) {
                        Ok(value) => (0, value),
                        Err(status) => return Branch { results, failure: Some(status) },
                    },
                    Some(Ok(Acted::Number(number))) => (number, None),
                    Some(Ok(Acted::Replies(replies))) => (0, Some(replies.all)),
                    Some(Err(Status::Missing)) => (0, None),
                    Some(Err(status)) => return Branch { results, failure: Some(status) },
                };
            read_bytes += value.as_ref().map_or(0, Bytes::len);
            if read_bytes > VALUE_BYTES_MAX {
                break;
            }
            results.push(OpResult::new(existed, self.version, number, value));
        }
        Branch { results, failure: None }
    }
}

/// Whether a relation holds between two values in this order. `None` means that they cannot be compared.
fn holds(relation: Relation, order: Option<Ordering>) -> bool {
    match relation {
        Relation::Equal => order.is_some_and(Ordering::is_eq),
        Relation::NotEqual => order.is_none_or(Ordering::is_ne),
        Relation::Less => order.is_some_and(Ordering::is_lt),
        Relation::AtMost => order.is_some_and(Ordering::is_le),
        Relation::Greater => order.is_some_and(Ordering::is_gt),
        Relation::AtLeast => order.is_some_and(Ordering::is_ge),
    }
}
