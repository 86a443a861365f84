//! Decodes what a [`DataResult`] really means, and encodes the results that have no variant of their own.

use crate::limits::CARRIED_BYTES_MAX;
use crate::types::{Actor, Dot, Stamp};
use crate::version::Context;
use crate::wire::client::{DataResult, Effect, Rejection, TransactionReply, Version};
use crate::wire::field::{decode, encode};
use bytes::Bytes;

// The results of commands and transactions travel as a found value without a write id (dot). That value's timestamp
// field has one of these constants, which says what kind of result it is.
const EFFECT: Stamp = Stamp(0);
const TRANSACTION: Stamp = Stamp(1);
const REDIS_READ: Stamp = Stamp(2);
const REDIS_WRITE: Stamp = Stamp(3);

/// The result of a read, a write, a command or a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyResult<'a> {
    /// A plain write is stored.
    Stored,
    /// A read has found these values.
    Found(&'a [Version]),
    /// A read has found no value.
    Missing,
    /// A command has run.
    Effect(Effect),
    /// The reply to a request about a transaction.
    Transaction(TransactionReply),
    /// Redis commands have run.
    Redis(RedisReplies<'a>),
    /// The request failed, or its outcome is unknown.
    Refused(Rejection),
}

/// The encoded replies to a batch of Redis commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RedisReplies<'a> {
    /// Whether the batch may have written.
    pub writes: bool,
    pieces: &'a [Version],
}

impl<'a> KeyResult<'a> {
    /// Reads a result.
    #[inline]
    #[must_use]
    pub fn of(result: &'a DataResult) -> Self {
        match result {
            DataResult::Stored { .. } => Self::Stored,
            DataResult::Found { values, .. } => Self::of_values(values),
            DataResult::Missing { .. } => Self::Missing,
            DataResult::Refused(reason) => Self::Refused((*reason).into()),
        }
    }

    /// Interprets the values of a [`DataResult::Found`]. If the first has no write id (dot), they encode the result of
    /// a command or a transaction, and its timestamp field says which. Otherwise they are what a read has found.
    #[inline]
    #[must_use]
    pub fn of_values(values: &'a [Version]) -> Self {
        let carrier = values.first().filter(|first| first.dot == Dot::default());
        let carried = carrier.and_then(|Version { stamp, value, .. }| match *stamp {
            EFFECT => decode(value.clone()).ok().map(Self::Effect),
            TRANSACTION => decode(value.clone()).ok().map(Self::Transaction),
            REDIS_READ => Some(Self::Redis(RedisReplies { writes: false, pieces: values })),
            REDIS_WRITE => Some(Self::Redis(RedisReplies { writes: true, pieces: values })),
            Stamp(_) => None,
        });
        carried.unwrap_or(Self::Found(values))
    }
}

impl RedisReplies<'_> {
    /// The encoded replies in one buffer. They are copied only if they were split over several values.
    #[must_use]
    pub fn encoded(self) -> Bytes {
        match self.pieces {
            [whole] => whole.value.clone(),
            pieces => pieces.iter().map(|piece| &piece.value[..]).collect::<Vec<_>>().concat().into(),
        }
    }
}

impl Effect {
    /// The result that carries this effect to the client.
    #[doc(hidden)]
    pub fn into_result(self, key_mark: u32) -> DataResult {
        let context = Context::of_version(self.version, key_mark);
        DataResult::Found { values: vec![carrier(EFFECT, encode(&self))], context }
    }
}

impl TransactionReply {
    /// The result that carries an encoded reply.
    #[doc(hidden)]
    pub fn carrier(encoded: Bytes) -> DataResult {
        DataResult::Found { values: vec![carrier(TRANSACTION, encoded)], context: Context::default() }
    }
}

impl DataResult {
    /// The result that carries the encoded replies to Redis commands. They may be longer than one value.
    #[doc(hidden)]
    pub fn of_replies(mut replies: Bytes, writes: bool) -> Self {
        let stamp = if writes { REDIS_WRITE } else { REDIS_READ };
        let mut values = Vec::with_capacity(1);
        while replies.len() > CARRIED_BYTES_MAX {
            values.push(carrier(stamp, replies.split_to(CARRIED_BYTES_MAX)));
        }
        values.push(carrier(stamp, replies));
        DataResult::Found { values, context: Context::default() }
    }
}

impl Context {
    /// The context of a strong key. A write with this context is applied only if the key still has this version.
    #[inline]
    #[doc(hidden)]
    pub fn of_version(version: u64, key_mark: u32) -> Self {
        let vector = Dot { actor: Actor::default(), seq: 1 }.into();
        Self { vector, own: None, stamp: Stamp(version), key_mark }
    }

    /// The key's version if its keyspace is strong. It is 0 for a key without a value.
    #[inline]
    #[must_use]
    pub fn version(&self) -> Option<u64> {
        (self.vector.entries() == [(Actor::default(), 1)]).then_some(self.stamp.0)
    }
}

fn carrier(stamp: Stamp, value: Bytes) -> Version {
    Version { dot: Dot::default(), stamp, expiry: None, value }
}
