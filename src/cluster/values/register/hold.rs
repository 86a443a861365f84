//! The state that transactions keep in registers, and the dispatch of a coordinator's requests (steps) to their
//! handlers.
//!
//! A client's key may have a lock. A *record* stores whether a transaction has committed, and a *directory* lists a
//! keyspace's prepared transactions. Both are registers without a value, under keys that clients cannot use.

use super::{Register, Rules};
use crate::limits::ABORTED_RUNS_MAX;
use crate::single_key::Paging;
use bytes::Bytes;
use gtstore_protocol::limits::STORED_VALUE_BYTES_MAX;
use gtstore_protocol::types::{Stamp, WallMs};
use gtstore_protocol::wire::client::TransactionId;
use gtstore_protocol::wire::field::{List, Max};
use gtstore_protocol::wire::layout::{enums, structs};
use gtstore_protocol::wire::peer::{Address, Part, Run, Runs, Step, StepReply, Verdict};
use std::sync::Arc;

/// What a register stores besides its value: a transaction's lock or state, or the replies that are kept for a retry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Hold {
    Lock(Lock),
    /// The record of a transaction that is not decided yet. The attempts with these numbers are aborted, and can never
    /// commit.
    Aborted(Vec<u64>),
    /// The record of a decided transaction, with the decision to commit or to abort.
    Decided(Arc<Verdict>),
    /// The attempts of a keyspace's transactions that are prepared, or about to be.
    Directory(Vec<(Run, WallMs)>),
    /// The replies to a client's operation number `seq`, kept for a retry in a [register of their own](super::replies).
    Replies {
        seq: u64,
        replies: Bytes,
    },
}

/// A transaction's lock on a key. The attempt that holds it may still commit writes to the key, so the value neither
/// changes nor expires while the lock is set.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Lock {
    /// The attempt that holds the lock.
    pub run: Run,
    /// When the lock was set. Each new lock of a key has a higher stamp.
    pub stamp: Stamp,
    /// The transaction's writes to this key, both for the case that its comparisons hold and for the case that they
    /// fail.
    pub writes: Part,
}

/// What a request has learned, since it arrived, from the record of the transaction that has locked its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Holder {
    /// Nothing: the transaction may have committed.
    Unknown,
    /// The transaction had not committed, so the key's value was current.
    Running,
    /// The transaction had not committed. It is prepared, and waits for an explicit commit or abort.
    Prepared,
}

structs! { Lock { run, stamp, writes } }

enums! {
    Hold, "hold" {
        0 => Lock(lock), 1 => Aborted(runs: List<ABORTED_RUNS_MAX>), 2 => Decided(verdict), 3 => Directory(runs: Runs),
        4 => Replies { seq, replies: Max<STORED_VALUE_BYTES_MAX> },
    }
}

/// Whether a key of a strong keyspace is internal, such as a transaction's record or the list of prepared transactions.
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
    /// An estimate of the bytes of the keys and values in this lock, transaction state or kept reply.
    pub(super) fn payload_bytes(&self) -> usize {
        match self {
            Hold::Lock(lock) => lock.writes.bytes(),
            Hold::Aborted(runs) => size_of_val(&runs[..]),
            Hold::Decided(verdict) => verdict.bytes(),
            Hold::Directory(runs) => size_of_val(&runs[..]),
            Hold::Replies { replies, .. } => replies.len(),
        }
    }
}

impl Register {
    #[must_use]
    pub fn lock(&self) -> Option<&Lock> {
        if let Some(Hold::Lock(lock)) = self.hold.as_deref() { Some(lock) } else { None }
    }

    /// If this is the record of a transaction that writes: whether its comparisons have held.
    pub fn chosen_branch(&self) -> Option<bool> {
        let Hold::Decided(verdict) = self.hold.as_deref()? else { return None };
        verdict.commit.map(|commit| commit.succeeded)
    }

    /// Runs one request of a transaction's coordinator on this register. Returns the reply and whether the register has
    /// changed, or `None` if the request must wait for the key's lock.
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
            // A transaction that runs in one piece needs the registers of all its keys, so the module `group` handles
            // it.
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

    /// Whether a transaction or a lease still needs the register, so that no wall clock may expire it.
    pub(super) fn is_pinned(&self) -> bool {
        match self.hold.as_deref() {
            Some(Hold::Lock(_) | Hold::Directory(_)) => true,
            Some(Hold::Decided(verdict)) => !verdict.keys.is_empty(),
            Some(Hold::Aborted(_) | Hold::Replies { .. }) | None => self.lease.is_some(),
        }
    }

    /// The stamp for the register's next change: above the stamp of its last change, and above `floor`.
    pub(super) fn next_stamp(&self, floor: Stamp, rules: &Rules) -> Stamp {
        self.changed.max(floor).max(Stamp::at(rules.time.earliest)).next()
    }

    /// Replaces the register's lock or transaction state. This counts as a change, and its stamp is above `floor`.
    pub(super) fn set_hold(&mut self, hold: Option<Hold>, floor: Stamp, rules: &Rules) {
        (self.changed, self.hold) = (self.next_stamp(floor, rules), hold.map(Box::new));
    }
}
