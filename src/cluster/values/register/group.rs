//! Changes to several keys that have the same leader, made in one Paxos proposal and without locks: for a whole
//! transaction, or for a batch of pipelined Redis commands. The leader has made sure that none of the keys is locked.

use super::hold::Hold;
use super::{Kept, Operation, Ran, Receipt, Register, Rules, name_of};
use crate::commands::Stored;
use crate::single_key::Paging;
use bytes::Bytes;
use gtstore_protocol::types::Stamp;
use gtstore_protocol::wire::peer::{Part, Run, StepReply, Trial, Verdict};
use std::sync::Arc;

impl Register {
    /// Checks, on the register that stores a transaction's decision, whether an attempt may go on. Returns the reply if
    /// it must stop, because the transaction is decided or may have been.
    #[must_use]
    pub fn bar(&self, run: Run, rules: &Rules) -> Option<StepReply> {
        Some(self.recall(run.stamp, rules)).filter(|reply| !matches!(reply, StepReply::Undecided { .. }))
    }

    /// Stores an attempt's decision to commit or to abort in this register. [`bar`](Self::bar) must have let the
    /// attempt pass.
    pub fn conclude(&mut self, verdict: Arc<Verdict>, rules: &Rules) {
        let floor = verdict.run.stamp;
        self.set_hold(Some(Hold::Decided(verdict)), floor, rules);
    }

    /// Evaluates a transaction's comparisons on this key, without running any of its operations.
    #[must_use]
    pub fn test(&self, part: &Part, rules: &Rules, paging: Option<Paging<'_>>) -> Trial {
        self.compare(part, self.next_stamp(Stamp(0), rules), paging)
    }

    /// Applies a transaction's operations on this key: those for success or those for failure, as `succeeded` says.
    /// Their results are entered in `trial`. Returns whether the register has changed.
    pub fn commit(
        &mut self,
        (part, trial): (&Part, &mut Trial),
        (succeeded, version): (bool, Stamp),
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> bool {
        if trial.then.failure.is_some() {
            return false;
        }
        let (ops, before) =
            (part.branch(succeeded), (self.version, self.last_version, self.expiry, self.lease));
        *(if succeeded { &mut trial.then } else { &mut trial.otherwise }) =
            self.run_ops(ops, version, rules, paging);
        let is_changed = before != (self.version, self.last_version, self.expiry, self.lease);
        if is_changed {
            self.changed = version;
        }
        is_changed
    }

    /// Stores the value that a batch of Redis commands has produced, or deletes it. The new version is above the
    /// batch's `stamp`, so that WATCH notices the change even while the cluster's time is not known.
    pub fn replace(&mut self, stored: Option<Stored>, stamp: Stamp, rules: &Rules) {
        self.changed = self.next_stamp(stamp, rules);
        self.set_stored(stored, self.changed);
    }

    /// Detects a retried batch, on the internal register that batches are addressed to. Returns the outcome if the
    /// batch must not run, because it has run or may have.
    #[must_use]
    pub fn recall_batch(&self, operation: &Operation, rules: &Rules) -> Option<Ran> {
        self.find_receipt(operation, rules).err()
    }

    /// Keeps a batch's replies for a retry, if they fit, in the internal register that batches are addressed to. The
    /// replies kept for an earlier process of the sending node are dropped. They may contain values that are to be
    /// erased, and would otherwise be written again with each batch.
    pub fn keep_batch(&mut self, operation: &Operation, replies: Bytes, rules: &Rules) {
        let (client, seq) = name_of(operation);
        self.receipts.retain(|receipt| receipt.client != client);
        self.receipts.iter_mut().for_each(|receipt| receipt.kept = Kept::Replies(Bytes::new()));
        self.changed = self.receipt_stamp(operation, rules);
        let kept = self.fit_replies(replies, client, rules);
        self.receipts.push(Receipt { client, seq, stamp: self.changed, kept });
    }
}
