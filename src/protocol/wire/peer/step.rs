//! The steps of a transaction: what its coordinator asks of the leader of one register, and the replies
//! (`docs/design/transactions.md`). Every step may be repeated, and may arrive late.

use crate::limits::{
    CARRIED_BYTES_MAX, KEY_BYTES_MAX, PREPARED_MAX, REDIS_TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX,
    VOTERS_MAX,
};
use crate::types::{Key, KeyspaceId, NodeId, RequestId, Stamp, WallMs};
use crate::wire::client::{Action, OpResult, Rejection, Status, Test, TransactionId};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::{Field, List, Max, NoneIsZero};
use crate::wire::layout::{enums, structs};
use bytes::Bytes;
use std::sync::Arc;

/// The keyspace and key that a step of a transaction is for: a user's key, or an internal one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Address {
    /// The register's keyspace, which is strong.
    pub keyspace: KeyspaceId,
    pub key: Key,
}

impl Address {
    /// The prefix of the internal keys that store the decisions of transactions and the lists of prepared ones. It is
    /// not valid UTF-8, so no text key has it.
    pub const PREFIX: &'static [u8] = b"\xff\xfe\0tx";
    /// The prefix of the internal keys that keep popped elements until their clients have them.
    pub const LOAN_PREFIX: &'static [u8] = b"\xff\xfe\0txl{";
    const DIRECTORY: &'static [u8] = b"\xff\xfe\0tx-prepared";

    /// The address of a transaction's record: the internal key that stores whether it has committed.
    #[must_use]
    pub fn record(id: TransactionId) -> Self {
        Self {
            keyspace: id.keyspace(),
            key: [Self::PREFIX, b"{", &id.tag(), b"}", &id.0.to_le_bytes()].concat().into(),
        }
    }

    /// The address of a keyspace's directory: the internal key that lists the prepared transactions whose records are
    /// in that keyspace.
    #[must_use]
    pub fn directory(keyspace: KeyspaceId) -> Self {
        Self { keyspace, key: Key::from_static(Self::DIRECTORY) }
    }
}

/// Matches a reply to its step.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct StepId {
    /// The id of the sender's request in flight that the step belongs to.
    pub row: RequestId,
    /// The step's position among the steps of that request.
    pub at: u16,
}

/// One step of a transaction, such as locking a key, as its coordinator sends it to the key's leader.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StepRequest {
    /// The id that the reply echoes.
    pub id: StepId,
    pub address: Address,
    pub step: Step,
    /// How long the step may wait for a lock, in milliseconds. A longer wait would leave no time to store the decision
    /// to commit.
    pub wait_ms: u32,
    /// The sender is cut off from the leader, so the receiver is to pass the step on.
    pub relays: bool,
}

/// One coordinator's attempt at a transaction. Locks belong to a run, and at most one run of a transaction commits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Run {
    /// A random id of this attempt.
    pub number: u64,
    /// The transaction's id. It determines the internal key under which the transaction's decision is stored.
    pub transaction: TransactionId,
    /// The client's timestamp, which is the same in all attempts of the transaction.
    pub stamp: Stamp,
    /// The coordinator.
    pub node: NodeId,
    /// The coordinator's number of incarnations so far, by which other nodes notice that it has restarted.
    pub starts: u32,
    /// True if the transaction is only prepared, and waits for a client to commit or abort it by id.
    pub prepares: bool,
    /// Other nodes may abort this attempt once its locks are this many milliseconds old.
    pub patience_ms: u32,
}

/// What a transaction does with one of its keys.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Part {
    /// The comparisons on this key.
    pub tests: Vec<Test>,
    /// The operations on this key if all of the transaction's comparisons hold.
    pub then: Vec<PartOp>,
    /// The operations on this key if any comparison fails.
    pub otherwise: Vec<PartOp>,
}

/// A transaction, split by key.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// The keys in ascending order. Locks are waited for in this order, which prevents deadlocks.
    pub keys: Vec<Address>,
    /// What the transaction does with each key, in the order of `keys`.
    pub parts: Vec<Arc<Part>>,
    /// For each operation of the `then` branch, the index of its key in `keys`. `otherwise` has those of the other
    /// branch.
    pub then: Vec<u16>,
    pub otherwise: Vec<u16>,
}

/// An operation of a [`Part`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartOp {
    /// What to do to the key; `None` for a get.
    pub action: Option<Action>,
    /// The TTL, in milliseconds, of a value that the operation creates.
    pub ttl_ms: Option<u64>,
}

/// A request from a transaction's coordinator to the leader of one key. That is a user's key, the internal record that
/// stores a transaction's decision, or the internal directory that lists prepared transactions.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// Evaluate the transaction's comparisons and reads on a key, without locking it.
    Peek(Arc<Part>),
    /// Lock a key, store the transaction's pending writes in the lock, and evaluate its comparisons and operations on
    /// that key.
    Lock {
        /// The attempt that will hold the lock.
        run: Run,
        /// What the transaction does with the key.
        part: Arc<Part>,
        /// If another transaction has locked the key, wait for it instead of replying [`StepReply::Busy`].
        waits: bool,
    },
    /// Remove the lock that the transaction attempt `run` has on a key.
    Unlock { run: u64, end: End },
    /// Report which transaction attempt has locked a key.
    Inspect,
    /// Sent to the leader of the transaction's record, if it leads all the keys too: run the whole transaction as one
    /// Paxos proposal, and store the decision in the record. A read-only transaction stores no decision.
    Whole { run: Run, plan: Arc<Plan> },
    /// Store this decision in the transaction's record, unless the record has one already, or the attempt that made it
    /// has been aborted.
    Decide(Arc<Verdict>),
    /// Ask the transaction's record whether this attempt has committed, is aborted, or is undecided.
    Ask {
        run: Run,
        /// Also abort the attempt, unless the transaction is already decided.
        aborts: bool,
    },
    /// Get the decision in a transaction's record, with the reply for the client. If there is none, report whether the
    /// record would still accept a decision with this timestamp.
    Recall(Stamp),
    /// Commit or abort the prepared transaction of a record.
    Resolve { commits: bool },
    /// Record that another node has also voted to commit the prepared transaction, for an external two-phase commit.
    /// The transaction's request must have this digest.
    Join {
        /// The digest of the voter's request.
        digest: u64,
        /// The voter.
        node: NodeId,
    },
    /// Mark a transaction's record as finished. All its keys are unlocked, so the record may be garbage-collected.
    Close,
    /// Add an attempt that is about to be prepared to the keyspace's list of prepared transactions.
    Enlist(Run),
    /// Remove the attempt with this id from the keyspace's list of prepared transactions.
    Delist(u64),
    /// Return the keyspace's list of prepared transactions.
    List,
}

/// Why a lock is removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum End {
    /// The transaction attempt that holds the lock will never commit.
    Abort,
    /// To avoid a deadlock, the transaction gives up this lock while it waits for a key that sorts earlier, and will
    /// take it again later. Only the lock with this timestamp is removed.
    Yield(Stamp),
    /// The transaction attempt that holds the lock has committed.
    Commit(Commit),
}

/// What each key must know of a commit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Commit {
    /// The version of the new values. It is above the timestamps of all locks that the transaction held.
    pub version: Stamp,
    /// True if the `then` branch applies, false for `otherwise`.
    pub succeeded: bool,
    /// The time of the commit, in the cluster's time. TTLs run from then, or from the unlock if this is `None`.
    pub at: Option<WallMs>,
}

/// The decision on a transaction, as its record keeps it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Verdict {
    /// The attempt of the transaction that made the decision.
    pub run: Run,
    /// The commit to apply to the keys; `None` if the transaction writes nothing.
    pub commit: Option<Commit>,
    /// The keys that may still be locked, and so need to learn the decision.
    pub keys: Vec<Address>,
    /// The encoded reply to the client, for its retries.
    pub reply: Bytes,
    /// The state of the prepared transaction; `None` unless the transaction was prepared.
    pub prepared: Option<Prepared>,
}

/// The state of a prepared transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Prepared {
    /// Whether the transaction was committed or aborted; `None` while it waits for that decision.
    pub is_committed: Option<bool>,
    /// When the transaction was prepared, in the cluster's time.
    pub at: WallMs,
    /// The digest of the request, by which an identical request of another voter is recognised.
    pub digest: u64,
    /// The nodes that have voted for the transaction.
    pub voters: Vec<NodeId>,
}

/// The reply to a [`Step`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StepReply {
    /// The step has succeeded, and has no result.
    Done,
    /// The results of the transaction's comparisons and operations on the key.
    Tried(Trial),
    /// The step cannot be taken now. Another transaction has locked the key, or the list of prepared transactions is
    /// full, or the transaction to join is a different one, or the transaction cannot run as one proposal.
    Busy,
    /// This prepared transaction holds the key.
    Blocked(TransactionId),
    /// This transaction attempt has locked the key.
    Holder(Run),
    /// The transaction's record has no decision yet.
    Undecided {
        /// True if the attempt that the step asked about can never commit.
        is_aborted: bool,
    },
    /// The decision that the transaction's record holds.
    Decided(Arc<Verdict>),
    /// The step's timestamp is in the future, or so old that the transaction's record may have been garbage-collected.
    /// Carries a timestamp that would be accepted.
    WrongClock(Stamp),
    /// The prepared transactions of a keyspace, each with the time at which it was added to the list.
    Listed(Vec<(Run, WallMs)>),
    /// This node cannot serve the step now. The step may still have been applied, but a [`Step::Whole`] only if the
    /// reason says so.
    Refused(Rejection),
}

/// What a [`Part`] would do to its key.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Trial {
    /// The timestamp of the lock or, if no lock was taken, of the key's last change.
    pub stamp: Stamp,
    pub version: u64,
    /// Whether the transaction's comparisons on this key hold.
    pub holds: bool,
    pub then: Branch,
    pub otherwise: Branch,
}

/// The results of operations on one key, up to the first that fails.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Branch {
    /// The result of each operation. A newly written value has the version [`Branch::NEW_VERSION`].
    pub results: Vec<OpResult>,
    /// Why the operation after the last result fails. If results are missing and this is `None`, they were too large.
    pub failure: Option<Status>,
}

impl Branch {
    /// Stands for the version of the commit, which is not known yet.
    pub const NEW_VERSION: Stamp = Stamp(u64::MAX);

    /// Subtracts the size of the results' values from `room`. If they do not fit, drops the results instead.
    pub fn keep_within(&mut self, room: &mut usize) {
        let bytes = self.results.iter().filter_map(|result| result.value.as_ref()).map(Bytes::len).sum();
        match room.checked_sub(bytes) {
            Some(left) => *room = left,
            None => *self = Self::default(),
        }
    }
}

impl PartOp {
    /// Whether the operation may change its key.
    #[must_use]
    pub fn writes(&self) -> bool {
        self.action.as_ref().is_some_and(|action| !action.is_read())
    }

    /// Whether the operation may set a TTL.
    #[must_use]
    pub fn sets_lifetime(&self) -> bool {
        self.ttl_ms.is_some() || self.action.as_ref().is_some_and(Action::sets_lifetime)
    }
}

impl Part {
    /// The operations of one branch.
    #[must_use]
    pub fn branch(&self, succeeded: bool) -> &[PartOp] {
        if succeeded { &self.then } else { &self.otherwise }
    }

    /// The operations of both branches.
    pub fn ops(&self) -> impl Iterator<Item = &PartOp> {
        self.then.iter().chain(&self.otherwise)
    }

    /// The approximate encoded size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let compared =
            self.tests.iter().map(|test| if let Test::Value { value, .. } = test { value.len() } else { 0 });
        let written = self.ops().map(|op| match &op.action {
            Some(Action::Put(value) | Action::Append(value) | Action::Redis { batch: value, .. }) => {
                value.len()
            }
            Some(_) | None => 0,
        });
        compared.chain(written).map(|bytes| bytes + ITEM_BYTES).sum()
    }
}

impl Plan {
    /// The operations on all keys.
    pub fn ops(&self) -> impl Iterator<Item = &PartOp> {
        self.parts.iter().flat_map(|part| part.ops())
    }
}

impl Verdict {
    /// Whether the locks of the attempt `run` must be released as committed or as aborted. `None` while the transaction
    /// is prepared and undecided.
    #[must_use]
    pub fn end_of(&self, run: u64) -> Option<End> {
        let commits =
            run == self.run.number && self.prepared.as_ref().map_or(Some(true), |it| it.is_committed)?;
        Some(self.commit.filter(|_| commits).map_or(End::Abort, End::Commit))
    }

    /// The approximate encoded size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.reply.len() + self.keys.iter().map(|address| address.key.len() + ITEM_BYTES).sum::<usize>()
    }
}

/// The approximate encoded size of one list item without its key and value, in bytes.
const ITEM_BYTES: usize = 24;

impl StepRequest {
    /// The approximate encoded size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.address.key.len() + self.step.bytes()
    }
}

impl Step {
    /// The approximate encoded size in bytes, without the step's address.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Step::Peek(part) | Step::Lock { part, .. } => part.bytes(),
            Step::Decide(verdict) => verdict.bytes(),
            Step::Whole { plan, .. } => plan
                .keys
                .iter()
                .zip(&plan.parts)
                .map(|(address, part)| address.key.len() + part.bytes())
                .sum(),
            _ => 0,
        }
    }
}

impl StepReply {
    /// The approximate encoded size in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            StepReply::Tried(Trial { then, otherwise, .. }) => {
                let results = then.results.iter().chain(&otherwise.results);
                results.map(|result| result.value.as_ref().map_or(0, Bytes::len) + ITEM_BYTES).sum()
            }
            StepReply::Decided(verdict) => verdict.bytes(),
            StepReply::Listed(runs) => runs.len() * 2 * ITEM_BYTES,
            _ => 0,
        }
    }
}

/// The wire encoding of a keyspace's list of prepared transactions.
pub type Runs = List<PREPARED_MAX>;
type Ops = List<TRANSACTION_OPS_MAX>;
type ByKey = List<REDIS_TRANSACTION_KEYS_MAX>;

structs! {
    Address { keyspace, key: Max<KEY_BYTES_MAX> }
    StepId { row, at }
    StepRequest { id, address, step, wait_ms, relays }
    Run { number, transaction, stamp, node, starts, prepares, patience_ms }
    Part { tests: Ops, then: Ops, otherwise: Ops }
    Plan { keys: ByKey, parts: ByKey, then: ByKey, otherwise: ByKey }
    PartOp { action, ttl_ms: NoneIsZero }
    Verdict { run, commit, keys: ByKey, reply: Max<CARRIED_BYTES_MAX>, prepared }
    Prepared { is_committed, at, digest, voters: List<VOTERS_MAX> }
    Trial { stamp, version, holds, then, otherwise }
    Branch { results: Ops, failure }
}

enums! {
    Step, "step" {
        0 => Peek(part),
        1 => Lock { run, part, waits },
        2 => Unlock { run, end },
        3 => Inspect,
        4 => Decide(verdict),
        5 => Ask { run, aborts },
        6 => Recall(stamp),
        7 => Resolve { commits },
        8 => Join { digest, node },
        9 => Close,
        10 => Enlist(run),
        11 => Delist(run),
        12 => List,
        13 => Whole { run, plan },
    }
    End, "end" { 0 => Abort, 1 => Yield(stamp), 2 => Commit(commit) }
    StepReply, "step reply" {
        0 => Done,
        1 => Tried(trial),
        2 => Busy,
        3 => Blocked(holder),
        4 => Holder(run),
        5 => Undecided { is_aborted },
        6 => Decided(verdict),
        7 => WrongClock(stamp),
        8 => Listed(runs: Runs),
        9 => Refused(reason),
    }
}

/// Commits are stored in records, and earlier releases wrote them without a time. To stay compatible, a second bit in
/// the byte of `succeeded` says whether a time follows.
impl Field for Commit {
    const BYTES_MIN: usize = 8 + 1;

    fn write(&self, out: &mut Writer) {
        out.u64(self.version.0);
        out.u8(u8::from(self.succeeded) | u8::from(self.at.is_some()) << 1);
        self.at.iter().for_each(|at| out.u64(at.0));
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        let (version, flags @ 0..4) = (Stamp(reader.u64()?), reader.u8()?) else {
            return Err(DecodeError::Invalid(name));
        };
        let at = (flags & 2 != 0).then(|| reader.u64().map(WallMs)).transpose()?;
        Ok(Self { version, succeeded: flags & 1 != 0, at })
    }
}
