//! Transactions over the keys of strong keyspaces: a client's requests and their replies.

mod builder;
mod parts;

use super::{Action, Status};
use crate::limits::{
    KEY_BYTES_MAX, KEYSPACE_NAME_BYTES_MAX, PREPARED_MAX, REDIS_TRANSACTION_KEYS_MAX, TRANSACTION_KEYS_MAX,
    TRANSACTION_OPS_MAX, VALUE_BYTES_MAX, VOTERS_MAX,
};
use crate::types::{Key, KeyspaceId, NodeId};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::{Field, List, Max, NoneIsZero, Optional, encode};
use crate::wire::layout::{enums, structs};
use bytes::Bytes;
use std::fmt;

/// A list of comparisons and two branches of operations. One branch is applied atomically: `then` if all comparisons
/// hold, and `otherwise` if any fails.
///
/// ```
/// # mod gtstore { pub use gtstore_client as client; }
/// use gtstore::client::{Comparison, Op, Relation, Transaction};
///
/// let transfer = Transaction::new()
///     .when(Comparison::number("ann", Relation::AtLeast, 30))
///     .then(Op::increment("ann", -30))
///     .then(Op::increment("bob", 30))
///     .or_else(Op::get("ann"));
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Transaction {
    /// The comparisons. Without any, the transaction always takes the `then` branch.
    pub compare: Vec<Comparison>,
    /// The operations applied, in order, if all comparisons hold. Each sees the effects of the earlier ones.
    pub then: Vec<Op>,
    /// The operations applied if any comparison fails.
    pub otherwise: Vec<Op>,
}

/// A test of one key.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Comparison {
    /// The key's keyspace; empty for the keyspace of the call.
    pub keyspace: String,
    /// The key.
    pub key: Key,
    /// What must be true of the key.
    pub test: Test,
}

/// What a [`Comparison`] requires. The key is on the left of the relation.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Test {
    /// Tests that the key has a value (`true`) or has none (`false`).
    Exists(bool),
    /// Compares the key's version, which is 0 if it has no value.
    Version {
        /// How the key's version must relate to the operand.
        relation: Relation,
        /// The operand.
        version: u64,
    },
    /// Compares the key's value, byte by byte. A missing key meets only [`Relation::NotEqual`].
    Value {
        /// How the key's value must relate to the operand.
        relation: Relation,
        /// The operand.
        value: Bytes,
    },
    /// Compares the key's value as a decimal integer. A missing key counts as 0. A value that is not an integer meets
    /// only [`Relation::NotEqual`].
    Number {
        /// How the key's number must relate to the operand.
        relation: Relation,
        /// The operand.
        number: i64,
    },
}

/// How a key must relate to the operand of a [`Test`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Relation {
    /// `=`
    Equal,
    /// `!=`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    AtMost,
    /// `>`
    Greater,
    /// `>=`
    AtLeast,
}

/// One operation of a [`Transaction`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Op {
    /// The key's keyspace; empty for the keyspace of the call.
    pub keyspace: String,
    /// The key.
    pub key: Key,
    /// What to do to the key; `None` for a get.
    pub action: Option<Action>,
    /// The TTL, in milliseconds, of a value that the operation creates.
    pub ttl_ms: Option<u64>,
}

/// The result of an [`Op`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct OpResult {
    /// Whether the key had a value before the operation.
    pub existed: bool,
    /// The key's version after the operation; 0 if it has no value.
    pub version: u64,
    /// The operation's numeric result, as in [`Effect::number`](super::Effect::number).
    pub number: i64,
    /// The value that a get has found.
    pub value: Option<Bytes>,
}

/// Names a transaction. It is written as 32 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct TransactionId(pub(crate) u128);

/// A request about transactions. Any node accepts it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum TransactionCall {
    /// Run a transaction and commit it.
    Run(Transaction),
    /// Run a transaction, and hold its keys until it is committed or aborted by its id.
    Prepare(Transaction),
    /// Prepare a transaction for an external two-phase-commit coordinator, and record the receiving node as a voter. If
    /// another node has voted for an identical transaction, this node joins that one. A transaction whose comparisons
    /// fail holds no keys.
    Vote(Transaction),
    /// Commit a prepared transaction.
    Commit(TransactionId),
    /// Abort a prepared transaction.
    Abort(TransactionId),
    /// List the prepared transactions of all keyspaces, oldest first.
    List,
}

/// The reply to a [`TransactionCall`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum TransactionReply {
    /// The transaction has run, and is committed.
    Applied(Results),
    /// The transaction has run, and waits for a commit or abort. The results apply if it is committed.
    Prepared(Results),
    /// Nothing was changed, because an operation cannot be applied.
    Rejected {
        /// True if the failing operation is in the `then` branch, false if it is in `otherwise`.
        succeeded: bool,
        /// The operation's position in that branch, from 0.
        op: u16,
        /// Why the operation cannot be applied.
        status: Status,
    },
    /// Nothing was changed, because the values that the transaction reads together exceed the size limit of one value.
    ResultsTooLarge,
    /// Nothing was changed, because this prepared transaction holds one of the keys.
    Blocked(TransactionId),
    /// Nothing was changed, because the keyspace has its limit of prepared transactions.
    TooManyPrepared,
    /// The prepared transaction is committed, by this call or an earlier one.
    Committed,
    /// The prepared transaction is aborted, by this call or an earlier one.
    Aborted,
    /// No such transaction is prepared. A decision is remembered for ten seconds.
    NotPrepared,
    /// The prepared transactions.
    Listed(Vec<InDoubt>),
}

/// What a transaction has found and done.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Results {
    /// The transaction.
    pub id: TransactionId,
    /// Whether all comparisons held.
    pub succeeded: bool,
    /// The version of every value that the transaction writes; 0 if the chosen branch only reads.
    pub version: u64,
    /// The result of each operation of the chosen branch.
    pub ops: Vec<OpResult>,
}

/// A prepared transaction that waits for its decision.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct InDoubt {
    /// The transaction.
    pub id: TransactionId,
    /// Milliseconds since the transaction was prepared.
    pub age_ms: u64,
    /// The node that prepared the transaction. Any node can commit or abort it.
    pub node: NodeId,
    /// The nodes that have [voted](TransactionCall::Vote) for the transaction.
    pub voters: Vec<NodeId>,
    /// The number of keys that the transaction has locked.
    pub key_count: u16,
    /// The locked keys, each with its keyspace. Some are left out if the whole list would be too large.
    pub keys: Vec<(String, Key)>,
}

type Name = Max<KEYSPACE_NAME_BYTES_MAX>;
type Ops = List<TRANSACTION_OPS_MAX>;
/// The wire encoding of a list of operations or results that may be longer than `TRANSACTION_OPS_MAX`. The coordinator
/// allows such a length only in transactions of Redis commands.
type WideOps = List<REDIS_TRANSACTION_KEYS_MAX>;

structs! {
    Transaction { compare: Ops, then: WideOps, otherwise: Ops }
    Comparison { keyspace: Name, key: Max<KEY_BYTES_MAX>, test }
    Op { keyspace: Name, key: Max<KEY_BYTES_MAX>, action, ttl_ms: NoneIsZero }
    OpResult { existed, version, number, value: Optional<Max<VALUE_BYTES_MAX>> }
    Results { id, succeeded, version, ops: WideOps }
    InDoubt {
        id, age_ms, node, voters: List<VOTERS_MAX>, key_count,
        keys: List<TRANSACTION_KEYS_MAX, (Name, Max<KEY_BYTES_MAX>)>,
    }
}

enums! {
    Test, "test" {
        0 => Exists(exists),
        1 => Version { relation, version },
        2 => Value { relation, value: Max<VALUE_BYTES_MAX> },
        3 => Number { relation, number },
    }
    Relation, "relation" { 0 => Equal, 1 => NotEqual, 2 => Less, 3 => AtMost, 4 => Greater, 5 => AtLeast }
    TransactionCall, "transaction call" {
        0 => Run(transaction), 1 => Prepare(transaction), 2 => Vote(transaction), 3 => Commit(id), 4 => Abort(id),
        5 => List,
    }
    TransactionReply, "transaction reply" {
        0 => Applied(results),
        1 => Prepared(results),
        2 => Rejected { succeeded, op, status },
        3 => ResultsTooLarge,
        4 => Blocked(id),
        5 => TooManyPrepared,
        6 => Committed,
        7 => Aborted,
        8 => NotPrepared,
        9 => Listed(prepared: List<{ InDoubt::LISTED_MAX }>),
    }
}

impl InDoubt {
    /// The most transactions in one listing. Without their keys they fill less than half of a reply.
    #[doc(hidden)]
    pub const LISTED_MAX: usize = 2 * PREPARED_MAX;
}

impl Field for TransactionId {
    const BYTES_MIN: usize = 16;

    fn write(&self, out: &mut Writer) {
        out.u128(self.0);
    }

    fn read(reader: &mut Reader, _: &'static str) -> Result<Self, DecodeError> {
        reader.u128().map(Self)
    }
}

impl TransactionId {
    /// Builds an id from 96 bits of `hash` and the location of the transaction's record: its keyspace, and the hash tag
    /// that selects its sector.
    #[doc(hidden)]
    pub fn new(hash: u128, keyspace: KeyspaceId, tag: [u8; 2]) -> Self {
        Self(hash << 32 | u128::from(u16::from_le_bytes(tag)) << 16 | u128::from(keyspace.0))
    }

    #[doc(hidden)]
    pub fn keyspace(self) -> KeyspaceId {
        let [low, high, ..] = self.0.to_le_bytes();
        KeyspaceId(u16::from_le_bytes([low, high]))
    }

    pub(crate) fn tag(self) -> [u8; 2] {
        let [_, _, low, high, ..] = self.0.to_le_bytes();
        [low, high]
    }
}

impl fmt::Display for TransactionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl std::str::FromStr for TransactionId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_id = text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        let id = u128::from_str_radix(text, 16).ok().filter(|_| is_id);
        id.map(Self).ok_or_else(|| format!("{text:?} is no transaction id, which has 32 hexadecimal digits"))
    }
}

impl TransactionCall {
    /// Whether the call never changes a key.
    #[doc(hidden)]
    pub fn is_read(&self) -> bool {
        match self {
            Self::Run(transaction) => transaction.then.iter().chain(&transaction.otherwise).all(Op::is_read),
            Self::List => true,
            Self::Prepare(_) | Self::Vote(_) | Self::Commit(_) | Self::Abort(_) => false,
        }
    }
}

impl TransactionReply {
    #[doc(hidden)]
    pub fn encoded(&self) -> Bytes {
        encode(self)
    }
}
