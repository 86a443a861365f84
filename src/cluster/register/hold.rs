//! What transactions keep in registers, and which step goes where.
//!
//! A client's key may have a lock. Records and directories are registers without a value, under keys that clients
//! cannot use.

use super::{Register, Rules};
use crate::limits::ABORTED_RUNS_MAX;
use crate::values::batch::Paging;
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::TransactionId;
use gtstore_protocol::wire::field::List;
use gtstore_protocol::wire::layout::{enums, structs};
use gtstore_protocol::wire::peer::{Address, Part, Run, Runs, Step, StepReply, Verdict};
use std::sync::Arc;

/// A register's part in transactions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Hold {
    Lock(Lock),
    /// A record without a verdict. These runs can never commit.
    Aborted(Vec<u64>),
    /// A record with a verdict.
    Decided(Arc<Verdict>),
    /// The runs of a keyspace that are prepared, or about to be.
    Directory(Vec<(Run, WallMs)>),
}

/// Says that a run may commit writes to a key. The value does not change meanwhile, nor does it expire.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lock {
    /// The holder.
    pub run: Run,
    /// When it was set. Each lock of a key has a higher stamp.
    pub stamp: Stamp,
    /// The writes of both branches.
    pub(crate) writes: Part,
}

/// What a call has learned, since it arrived, from the record of the run that holds its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Holder {
    /// Nothing: the run may have committed.
    Unknown,
    /// It had not committed, so the key's value was current.
    Running,
    /// It had not committed, and waits for a decision by hand.
    Prepared,
}

structs! { Lock { run, stamp, writes } }

enums! {
    Hold, "hold" {
        0 => Lock(lock), 1 => Aborted(runs: List<ABORTED_RUNS_MAX>), 2 => Decided(verdict), 3 => Directory(runs: Runs),
    }
}

/// Whether a key of a strong keyspace is that of a record or a directory.
#[must_use]
pub fn is_reserved(key: &[u8]) -> bool {
    key.starts_with(Address::PREFIX)
}

/// The transaction whose record has this key, if it is that of a [record](Address::record).
#[must_use]
pub fn transaction_of(key: &[u8]) -> Option<TransactionId> {
    let [b'{', _, _, b'}', id @ ..] = key.strip_prefix(Address::PREFIX)? else { return None };
    Some(TransactionId::from_bits(u128::from_le_bytes(id.try_into().ok()?)))
}

impl Hold {
    /// About as many bytes as its keys and values have.
    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            Hold::Lock(lock) => lock.writes.bytes(),
            Hold::Aborted(runs) => size_of_val(&runs[..]),
            Hold::Decided(verdict) => verdict.bytes(),
            Hold::Directory(runs) => size_of_val(&runs[..]),
        }
    }
}

impl Register {
    #[must_use]
    pub fn lock(&self) -> Option<&Lock> {
        if let Some(Hold::Lock(lock)) = self.hold.as_deref() { Some(lock) } else { None }
    }

    /// If it is the record of a transaction that writes: whether its comparisons have held.
    pub(crate) fn chosen_branch(&self) -> Option<bool> {
        let Hold::Decided(verdict) = self.hold.as_deref()? else { return None };
        verdict.commit.map(|commit| commit.succeeded)
    }

    /// Runs a step. Returns its reply and whether the register has changed, or nothing if it must wait for the lock.
    pub fn step(
        &mut self,
        step: &Step,
        holder: Holder,
        rules: &Rules,
        paging: Option<Paging<'_>>,
    ) -> Option<(StepReply, bool)> {
        let before = self.changed;
        let reply = match *step {
            Step::Peek(ref part) => self.peek(part, holder, rules, paging)?,
            Step::Lock { run, ref part, waits } => self.take_lock(run, part, waits, holder, rules, paging)?,
            Step::Unlock { run, end } => self.unlock(run, end, rules, paging),
            Step::Inspect => self.lock().map_or(StepReply::Done, |lock| StepReply::Holder(lock.run)),
            // It needs the registers of its keys, too: see `group`.
            Step::Whole { .. } => StepReply::Busy,
            Step::Decide(ref verdict) => self.decide(verdict, rules),
            Step::Ask { run, aborts } => self.ask(run, aborts, rules),
            Step::Recall(stamp) => self.recall(stamp, rules),
            Step::Resolve { commits } => self.resolve(commits, rules),
            Step::Join { digest, node } => self.join(digest, node, rules),
            Step::Close => self.close(rules),
            Step::Enlist(run) => self.enlist(run, rules),
            Step::Delist(run) => self.delist(run, rules),
            Step::List => StepReply::Listed(self.listed().to_vec()),
        };
        Some((reply, self.changed != before))
    }

    /// Whether a transaction or a lease still needs it, so that no wall clock may end it.
    pub(super) fn is_pinned(&self) -> bool {
        match self.hold.as_deref() {
            Some(Hold::Lock(_) | Hold::Directory(_)) => true,
            Some(Hold::Decided(verdict)) => !verdict.keys.is_empty(),
            Some(Hold::Aborted(_)) | None => self.lease.is_some(),
        }
    }

    /// The stamp for a change: above the last one, and above `floor`.
    pub(super) fn next_stamp(&self, floor: Stamp, rules: &Rules) -> Stamp {
        self.changed.max(floor).max(Stamp::at(rules.time.earliest)).next()
    }

    /// Replaces the hold, as a change whose stamp is above `floor`.
    pub(super) fn set_hold(&mut self, hold: Option<Hold>, floor: Stamp, rules: &Rules) {
        (self.changed, self.hold) = (self.next_stamp(floor, rules), hold.map(Box::new));
    }
}
