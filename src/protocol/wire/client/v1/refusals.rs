//! Encodes each [`Rejection`] as a [`Reason`]. Further details are encoded as dots in the reply's trace.

use crate::types::{Actor, Dot, Incarnation, NodeId, Stamp, WallMs};
use crate::wire::client::{
    DataReply, DataResult, Provenance, Reason, Rejection, TraceRole, TraceStep, TransactionId,
};
use crate::wire::codec::{DecodeError, Reader, Writer};
use crate::wire::field::Field;
use byteorder::{BigEndian, ByteOrder};

impl Reason {
    /// In a strong keyspace: the key no longer has the version of the write's context.
    pub const CHANGED: Self = Self::TooManySiblings { max: 0 };
    /// In a strong keyspace: the write's stamp is too far from the cluster's time. The client corrects it by itself.
    pub const WRONG_CLOCK: Self = Self::HistoryFull { max: 0 };
    /// The command needs a strong keyspace.
    pub const NOT_STRONG: Self = Self::BadQuorum { n: 0 };
    /// The node cannot decode the command.
    pub const BAD_COMMAND: Self = Self::BadQuorum { n: u8::MAX };
    /// In a strong keyspace: a prepared transaction holds the key.
    pub const HELD: Self = Self::TooManySiblings { max: u16::MAX };
    /// In a strong keyspace: the request has waited for transactions' locks until too little time was left.
    pub const CONTENDED: Self = Self::Unreadable { copies: 0 };
    /// The keyspace takes no writes for a moment, because it is being flushed, deleted or renamed.
    pub const SEALED: Self = Self::Unreadable { copies: u8::MAX - 1 };
    /// The transaction has too many keys, operations or bytes.
    pub const TRANSACTION_TOO_LARGE: Self = Self::ValueTooLarge { max: 0 };
    /// In a strong keyspace: the key begins with the prefix that is reserved for the internal records of transactions.
    pub const RESERVED_KEY: Self = Self::KeyTooLong { max: 0 };
    /// In a strong keyspace: the key holds a Redis collection, which only Redis commands can read.
    pub const WRONG_KIND: Self = Self::BadQuorum { n: u8::MAX - 1 };
    /// In a strong `sync` keyspace: most copies of the key were lost, and no operator has accepted that yet.
    pub const MAJORITY_LOST: Self = Self::Unreadable { copies: u8::MAX - 2 };
    /// The keyspace is a mirror's copy, which takes no writes of clients until it is promoted.
    pub const READ_ONLY: Self = Self::BadQuorum { n: u8::MAX - 2 };
    /// The user is over its limit of requests or bytes a second at this node.
    pub const OVER_LIMIT: Self = Self::Unreadable { copies: u8::MAX };
    /// The keyspace has reached its size cap.
    pub const KEYSPACE_FULL: Self = Self::DiskFull { node: NodeId(0) };
    /// An owner has reached its memory budget, and no other owner took the write.
    pub const OUT_OF_MEMORY: Self = Self::DiskFull { node: NodeId(u32::MAX) };
}

/// Derives the conversions in both directions from one list: first the variants that both enums have, then the
/// rejections that are encoded as a constant of `Reason`.
macro_rules! reasons {
    ($($same:ident $({ $($named:ident),* })? $(($only:ident))?),*; $($own:ident => $constant:ident),*) => {
        impl From<Reason> for Rejection {
            fn from(reason: Reason) -> Self {
                match reason {
                    $(Reason::$constant => Self::$own,)*
                    $(Reason::$same $({ $($named),* })? $(($only))? => Self::$same $({ $($named),* })? $(($only))?,)*
                }
            }
        }

        #[doc(hidden)]
        impl From<Rejection> for Reason {
            fn from(it: Rejection) -> Self {
                match it {
                    $(Rejection::$own => Self::$constant,)*
                    $(Rejection::$same $({ $($named),* })? $(($only))? => Self::$same $({ $($named),* })? $(($only))?,)*
                }
            }
        }
    };
}

reasons! {
    NotServing { members, needed }, NoQuorum, HintsFull, Unconfirmed, Overloaded, Expired, EmptyKey, KeyTooLong { max },
    ValueTooLarge { max }, TooManySiblings { max }, ForeignContext, HistoryFull { max }, UnknownKeyspace,
    BadQuorum { n }, NotOwner(epoch), NotOnDataPath, Stopping, DiskFull { node }, Unreadable { copies };
    Changed => CHANGED, WrongClock => WRONG_CLOCK, NotStrong => NOT_STRONG, BadCommand => BAD_COMMAND, Held => HELD,
    Contended => CONTENDED, Sealed => SEALED, TransactionTooLarge => TRANSACTION_TOO_LARGE, ReservedKey => RESERVED_KEY,
    WrongKind => WRONG_KIND, OverLimit => OVER_LIMIT, KeyspaceFull => KEYSPACE_FULL, MajorityLost => MAJORITY_LOST,
    OutOfMemory => OUT_OF_MEMORY, ReadOnly => READ_ONLY
}

impl Field for Rejection {
    const BYTES_MIN: usize = Reason::BYTES_MIN;

    fn write(&self, out: &mut Writer) {
        Reason::from(*self).write(out);
    }

    fn read(reader: &mut Reader, name: &'static str) -> Result<Self, DecodeError> {
        Reason::read(reader, name).map(Self::from)
    }
}

impl DataReply {
    /// Refuses a write whose stamp is too far from `time`. The client may send it again under a new id and stamp.
    #[doc(hidden)]
    pub fn wrong_clock(by: Provenance, time: Stamp) -> Self {
        Self::refused_with(Reason::WRONG_CLOCK, by, vec![Dot { actor: Actor::default(), seq: time.0 }])
    }

    /// Refuses a get of a Redis collection or long string. `kind` is the stored code of the value's type.
    #[doc(hidden)]
    pub fn wrong_kind(by: Provenance, (kind, version, expiry): (u8, u64, Option<WallMs>)) -> Self {
        let numbers = [kind.into(), version, expiry.unwrap_or_default().0];
        Self::refused_with(
            Reason::WRONG_KIND,
            by,
            numbers.map(|seq| Dot { actor: Actor::default(), seq }).into(),
        )
    }

    /// The type code, version and expiry in a [`wrong_kind`](Self::wrong_kind) reply; `None` for any other reply.
    #[doc(hidden)]
    pub fn collection(&self) -> Option<(u8, u64, Option<WallMs>)> {
        let mut steps =
            self.by.trace.iter().filter(|_| self.result == DataResult::Refused(Reason::WRONG_KIND));
        let [kind, version, expiry] = &steps.next()?.dots[..] else { return None };
        Some((u8::try_from(kind.seq).ok()?, version.seq, (expiry.seq > 0).then_some(WallMs(expiry.seq))))
    }

    /// Refuses a write because a prepared transaction holds its key, or held it at the first attempt.
    #[doc(hidden)]
    pub fn held(by: Provenance, holder: Option<TransactionId>) -> Self {
        let dot = holder.map(|TransactionId(id)| {
            let bytes = id.to_be_bytes();
            let (node, incarnation) = (BigEndian::read_u32(&bytes), BigEndian::read_u32(&bytes[4..]));
            let actor = Actor { node: NodeId(node), incarnation: Incarnation(incarnation) };
            Dot { actor, seq: BigEndian::read_u64(&bytes[8..]) }
        });
        Self::refused_with(Reason::HELD, by, dot.into_iter().collect())
    }

    /// A refusal whose details are encoded as the dots of its trace.
    fn refused_with(reason: Reason, mut by: Provenance, dots: Vec<Dot>) -> Self {
        let (node, role) = (by.coordinator, TraceRole::Coordinator);
        by.trace = vec![TraceStep { node, role, asked_us: 0, answered_us: None, dots }];
        Self { by, result: DataResult::Refused(reason) }
    }

    /// The time in a [`wrong_clock`](Self::wrong_clock) reply.
    #[doc(hidden)]
    pub fn cluster_time(&self) -> Option<Stamp> {
        let step =
            self.by.trace.last().filter(|_| self.result == DataResult::Refused(Reason::WRONG_CLOCK))?;
        Some(Stamp(step.dots.first()?.seq))
    }
}

/// A refusal to get a Redis collection carries the collection's type in its trace. Decodes that into the type's name
/// and the Redis command that reads it. Returns `None` for an older server, which sends no type.
pub(crate) fn collection_in(trace: &[TraceStep]) -> Option<(&'static str, &'static str)> {
    let [TraceStep { dots, answered_us: None, .. }] = trace else { return None };
    match dots.first()?.seq {
        0 => Some(("string of over 1 MiB", "GET")),
        1 => Some(("hash", "HGETALL")),
        2 => Some(("list", "LRANGE")),
        3 => Some(("set", "SMEMBERS")),
        4 => Some(("sorted set", "ZRANGE")),
        5 => Some(("stream", "XRANGE")),
        _ => None,
    }
}

impl TransactionId {
    /// The id of the prepared transaction that has locked the key, which a [`DataReply::held`] refusal carries in its
    /// trace.
    #[doc(hidden)]
    pub fn in_trace(trace: &[TraceStep]) -> Option<Self> {
        let Dot { actor, seq } = *trace.last()?.dots.first()?;
        Some(Self(u128::from(actor.node.0) << 96 | u128::from(actor.incarnation.0) << 64 | u128::from(seq)))
    }
}
