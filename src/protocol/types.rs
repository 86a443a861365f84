//! Newtypes shared by every part: identities, names of writes, and time with its unit.
//!
//! Nothing here does work. A type is added when two modules pass the same number to each other.

use std::fmt;
use std::time::Duration;

/// A key, as received from the wire.
pub type Key = bytes::Bytes;

/// The keys of one keyspace in one sector: the unit in which data is stored, compared and moved.
pub type Shard = (KeyspaceId, SectorId);

/// A storage node, unique in its cluster and never reused. 0 is "no node".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct NodeId(pub u32);

/// A client's random 128-bit id. With a sequence number it identifies a request uniquely.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ClientId(pub u128);

/// Random identity of a cluster, made by its manager at creation. 0 is "not known yet".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ClusterId(pub u128);

/// Random identity of one data directory, pinned by the table to a node id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct DiskUuid(pub u128);

/// A version of the table, or of one sector's owners in it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Epoch(pub u64);

/// The number of a sector, which is one of the equal slices of the hash space.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct SectorId(pub u16);

/// A keyspace, by the number the manager gave it. 0 is `default`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct KeyspaceId(pub u16);

/// A random number for one period of a node's history. A new one is stored durably at each process start, and
/// whenever the node drops copies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Incarnation(pub u32);

/// An incarnation of a data directory, and how far its log is known to have reached.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lived {
    /// The incarnation.
    pub life: Incarnation,
    /// The highest known log position.
    pub until: u64,
}

/// One incarnation of one node: the issuer of dots.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Actor {
    /// The node.
    pub node: NodeId,
    /// The node's incarnation.
    pub incarnation: Incarnation,
}

/// The unique id of one write. It is never reused, even after data loss.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Dot {
    /// The coordinator that issued the dot.
    pub actor: Actor,
    /// The actor's write counter, shared by all keys and starting at 1.
    pub seq: u64,
}

/// One period in which one node leads a strong shard.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Term(pub u64);

/// Orders the proposals for a strong shard: a [`Term`] in the high bits, and the leader's count below it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Ballot(pub u64);

/// A cluster-wide counter that rises with each round of tombstone removal (reaping). Every object sent between nodes
/// carries the value under which it was read. Once a value is enforced, objects with an older one are refused, so that
/// deleted keys cannot return.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Fence(pub u32);

/// Hybrid logical time of a write: wall milliseconds in the high 48 bits, a counter below.
///
/// It breaks ties between concurrent writes and decides nothing else.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Stamp(pub u64);

/// A client's id for a write, the same in every attempt.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct OpId {
    /// The client.
    pub client: ClientId,
    /// The client's own count of its writes.
    pub seq: u64,
}

/// A connection of a server's event loop: its slab slot and generation, so that a reused slot gets a new id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct ConnId(pub u64);

/// A request's id on a connection, chosen by its sender. Between nodes it encodes the slot and generation of the
/// request in the sender's table of pending requests.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct RequestId(pub u64);

/// A point of monotonic time, in microseconds from an arbitrary start of the process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Instant(pub u64);

/// Wall time in milliseconds since the Unix epoch. It is used only to break ties between writes and to expire values.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct WallMs(pub u64);

/// One process's view of another's liveness. Other processes may disagree.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Health {
    /// The process answers.
    #[default]
    Up,
    /// The process has been silent for a while, and is being probed indirectly through other nodes. It is still sent
    /// requests.
    Suspected,
    /// The process does not answer this one, but answers other nodes.
    CutOff,
    /// The process answers neither this one nor the nodes that were asked to probe it.
    Down,
}

/// The state of a node's disk space.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Room {
    /// There is room for all writes.
    #[default]
    Enough,
    /// Free space is below the reserve. Puts are refused; deletes and reads continue.
    Low,
    /// Nothing can be written at all.
    Full,
}

/// The monotonic and the wall clock. They are read once per iteration of the event loop, and passed to a state machine
/// with every input.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Now {
    /// The monotonic time, for timeouts and durations.
    pub mono: Instant,
    /// The wall time, for breaking ties between writes and for expiry.
    pub wall: WallMs,
}

impl Fence {
    /// The next higher value, which the next round of tombstone removal uses.
    #[inline]
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl KeyspaceId {
    /// The first id of a strong keyspace. The id thus shows whether a shard or log record is strong without a look at
    /// the table, and the table keeps a format that every client reads.
    #[doc(hidden)]
    pub const FIRST_STRONG: Self = Self(0x2000);

    /// Whether the keyspace is strong: its keys are linearizable.
    #[inline]
    #[must_use]
    pub fn is_strong(self) -> bool {
        self.0 & Self::FIRST_STRONG.0 != 0
    }
}

impl Term {
    /// A term above any that a shard can have reached by `time`: it counts ten terms per second, far more than a shard
    /// has elections. It is capped, so that half of all terms remain however wrong the clock is.
    #[doc(hidden)]
    #[must_use]
    pub fn at(time: WallMs) -> Self {
        Self((time.0 / 100).min(u64::MAX >> (Ballot::COUNT_BITS + 2)))
    }
}

impl Ballot {
    const COUNT_BITS: u32 = 26;

    /// The start of the term that follows `term`.
    #[inline]
    #[must_use]
    pub fn after(term: Term) -> Self {
        Self(term.0.saturating_add(1) << Self::COUNT_BITS)
    }

    /// The ballot's term.
    #[inline]
    #[must_use]
    pub fn term(self) -> Term {
        Term(self.0 >> Self::COUNT_BITS)
    }

    /// Whether the leader has used half of the proposal numbers of its term, and so should start a new term before they
    /// run out.
    #[inline]
    #[must_use]
    pub fn is_near_end(self) -> bool {
        self.0 >> (Self::COUNT_BITS - 1) & 1 == 1
    }

    /// Whether the ballot has a non-zero term, and is small enough to be a dot's sequence number.
    #[inline]
    #[must_use]
    pub fn is_valid(self) -> bool {
        self.term() > Term(0) && self.0 <= u64::MAX / 2
    }

    /// The ballot in the form of a write id (dot), which is how the storage engine keeps it with a strong key.
    #[inline]
    #[must_use]
    pub fn dot(self) -> Dot {
        Dot { actor: Actor::default(), seq: self.0 }
    }
}

impl WallMs {
    /// The expiry that marks a strong key's tombstone. The tombstone must keep the results of recent commands, to
    /// answer their retries, so it is stored as a value that expired long ago.
    #[doc(hidden)]
    pub const DELETED: Self = Self(1);
    /// The end of time. It stands for every expiry beyond `i64::MAX`, which is the latest that Redis can name.
    const END: Self = Self(u64::MAX);
    /// A write's `ttl_ms` whose top bit is set is an absolute expiry time, XORed with this. The wire format and the
    /// client's structs have no room for another field. No real TTL collides: it would be 292 million years. Servers up
    /// to release 0.4.0 take a time after the year 10889 for such a TTL.
    const EXPIRY_MASK: u64 = 0xa5c3 << 48;

    /// The `ttl_ms` of a write whose value is to expire at exactly this time.
    #[inline]
    #[doc(hidden)]
    #[must_use]
    pub fn as_ttl_ms(self) -> u64 {
        if self.0 >> 63 == 0 { self.0 ^ Self::EXPIRY_MASK } else { Self::END.0 }
    }

    /// The expiry of a value that is written at this time. `ttl_ms` is a duration, or the result of
    /// [`as_ttl_ms`](Self::as_ttl_ms).
    #[inline]
    #[doc(hidden)]
    pub fn expiry_after(self, ttl_ms: u64) -> Self {
        if ttl_ms >> 63 == 1 && ttl_ms != Self::END.0 {
            // The times 0 and 1 are reserved for "never expires" and for a tombstone.
            return Self((ttl_ms ^ Self::EXPIRY_MASK).max(Self::DELETED.0 + 1));
        }
        let at = self.0.saturating_add(ttl_ms);
        if at >> 63 == 0 { Self(at) } else { Self::END }
    }
}

impl Instant {
    /// This instant, `duration` later; saturates at the end of time.
    #[inline]
    #[must_use]
    pub fn after(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)))
    }

    /// This instant, `ms` milliseconds later.
    #[inline]
    #[must_use]
    pub fn after_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms.saturating_mul(1000)))
    }

    /// This instant, `us` microseconds later.
    #[inline]
    #[must_use]
    pub fn after_us(self, us: u64) -> Self {
        Self(self.0.saturating_add(us))
    }

    /// Microseconds since `earlier`; 0 if that is not in the past.
    #[inline]
    #[must_use]
    pub fn micros_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// Milliseconds from `now` until `self`, rounded up, so that 0 means the deadline has passed.
    #[inline]
    #[must_use]
    pub fn ms_left(self, now: Self) -> u32 {
        u32::try_from(self.0.saturating_sub(now.0).div_ceil(1000)).unwrap_or(u32::MAX)
    }
}

impl Stamp {
    /// A stamp at the given wall time, before any other of that millisecond.
    #[inline]
    #[must_use]
    pub fn at(wall: WallMs) -> Self {
        Self(wall.0 << 16)
    }

    /// The wall time in the stamp's high bits.
    #[inline]
    #[must_use]
    pub fn wall(self) -> WallMs {
        WallMs(self.0 >> 16)
    }

    /// The smallest stamp above this one.
    #[inline]
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Health {
    /// Whether the process answers.
    #[inline]
    #[must_use]
    pub fn is_up(self) -> bool {
        match self {
            Health::Up => true,
            Health::Suspected | Health::CutOff | Health::Down => false,
        }
    }
}

impl Room {
    /// The wire encoding.
    #[must_use]
    pub fn to_byte(self) -> u8 {
        match self {
            Room::Enough => 0,
            Room::Low => 1,
            Room::Full => 2,
        }
    }

    /// Decodes the wire encoding.
    #[must_use]
    pub fn from_byte(byte: u8) -> Option<Self> {
        [Room::Enough, Room::Low, Room::Full].into_iter().find(|room| room.to_byte() == byte)
    }
}

impl fmt::Display for Room {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Room::Enough => "ok",
            Room::Low => "low",
            Room::Full => "full",
        })
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Health::Up => "up",
            Health::Suspected => "suspected",
            Health::CutOff => "cut off",
            Health::Down => "down",
        })
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for SectorId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for Epoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Display for DiskUuid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Display for Dot {
    /// `node.incarnation:seq`, as in `3.1:42`. A strong key's dot has no actor, and shows only its number.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.actor == Actor::default() {
            return write!(f, "{}", self.seq);
        }
        write!(f, "{}.{}:{}", self.actor.node.0, self.actor.incarnation.0, self.seq)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_can_name_every_expiry_that_a_ttl_can_give() {
        let (now, later) = (WallMs(1_800_000_000_000), WallMs(1_900_000_000_000));
        let latest = i64::MAX.unsigned_abs();
        for ttl_ms in [1, (1 << 48) - now.0, 922_337_203_685_000, latest - now.0, latest, u64::MAX] {
            let expiry = now.expiry_after(ttl_ms);
            assert!(expiry.0 >= now.0.saturating_add(ttl_ms), "{ttl_ms}");
            assert_eq!(later.expiry_after(expiry.as_ttl_ms()), expiry, "{ttl_ms}");
        }
    }

    #[test]
    fn an_expiry_keeps_the_form_that_earlier_servers_know() {
        assert_eq!(WallMs(0x1234_5678_9abc).as_ttl_ms(), 0xa5c3_1234_5678_9abc);
    }
}
