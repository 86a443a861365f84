//! RDB, the format of Redis' and Valkey's snapshots (`dump.rdb`) and of the payloads of DUMP and RESTORE. It is defined
//! in Redis' `rdb.c`.
//!
//! A value is read into, and written from, a sequence of [`Part`]s, so that neither side depends on an encoding.
//!
//! | file | owns |
//! |---|---|
//! | `reader` | lengths and strings, and the caps on them |
//! | `collection`, `stream`, `template`, `bitmap`, `packed` | the encodings of values that are read |
//! | `skip` | the ends of what is not read, such as the data of modules |
//! | `encoder`, `stream_encoder` | the few encodings that are written |
//! | `snapshot`, `payload` | what surrounds the values in a file, and in a payload |
//!
//! Input comes from outside. No count or length in it is trusted, and every loop consumes at least one byte.

mod bitmap;
mod collection;
mod encoder;
mod packed;
pub mod payload;
mod reader;
mod skip;
pub mod snapshot;
mod stream;
mod stream_encoder;
mod template;
#[cfg(test)]
mod tests;

pub use encoder::{Encoded, Encoder};

use crate::kind::Kind;
use bytes::Bytes;
use crc::{CRC_64_REDIS, Crc, Table};
use std::fmt;
use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;

/// The version of Redis 8.10, the first whose hashes have templates.
const TEMPLATE_VERSION: u16 = 15;

static CHECKSUM: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_REDIS);

/// What is said of a set that has a [`Part::ExpiringMember`].
pub const EXPIRING_SET: &str = "a set whose members expire";
/// What is left out of a key that Redis' BLESS has marked.
pub const EVICTION_MARK: &str = "a key's mark against eviction (BLESS)";
/// What is left out of a stream to which XADD has added with IDMP.
pub const PRODUCER_IDS: &str = "a stream's record of its idempotent producers (IDMP)";

/// A program that writes RDB. Types from 22 on, and opcodes up to 243, mean different things in the two.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Server {
    Redis,
    Valkey,
}

/// What the type number before a value stands for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Type {
    /// A kind of value that a key can hold here.
    Known(Kind),
    /// Another kind, such as "data of a module". It has no parts.
    Foreign(&'static str),
}

/// A piece of a value. The parts of a stream come in the order of the variants: all entries, the ids, and then each
/// group with its consumers and its pending entries. A pending entry comes after its consumer.
#[derive(Clone, PartialEq, Debug)]
pub enum Part {
    /// A whole string, an element of a list, or a member of a set.
    Plain(Bytes),
    /// A field of a hash.
    Field { name: Bytes, value: Bytes, expiry_ms: Option<u64> },
    /// A member of a sorted set. Its score is a number or infinite.
    Member { name: Bytes, score: f64 },
    /// An entry of a stream, whose fields and values alternate.
    Entry { id: StreamId, words: Vec<Bytes> },
    /// A stream's highest id, its number of entries ever added, and its highest deleted id.
    Ids { last: StreamId, added: u64, deleted: StreamId },
    /// A consumer group, with the last id that it has delivered, and how many entries it has read if that is known.
    Group { name: Bytes, last: StreamId, read: Option<u64> },
    /// A consumer, with the times at which it last tried to read, and last got an entry.
    Consumer { group: Bytes, name: Bytes, seen_ms: u64, active_ms: Option<u64> },
    /// An entry that was delivered and not acknowledged. The stream may no longer have it.
    Pending { group: Bytes, consumer: Bytes, id: StreamId, delivered_ms: u64, deliveries: u64 },
    /// Stands for a part that is larger than any key can hold, and was skipped.
    TooLarge,
    /// Stands for members of a set that have an expiry, which no key can hold. Redis writes them first.
    ExpiringMember,
}

/// Takes the parts of a value. An error ends the reading.
pub type Take<'a> = &'a mut dyn FnMut(Part) -> io::Result<()>;

/// The id of a stream's entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct StreamId {
    pub ms: u64,
    pub sequence: u64,
}

impl Server {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Server::Redis => "Redis",
            Server::Valkey => "Valkey",
        }
    }

    /// The versions that are read. Those of Redis go from the first with a checksum to the one of Redis 8.12. Those of
    /// Valkey begin with its release 9: earlier ones write the format of Redis 7.2.
    fn versions(self) -> RangeInclusive<u16> {
        match self {
            Server::Redis => 5..=17,
            Server::Valkey => 80..=82,
        }
    }
}

impl Part {
    /// The bytes of the part's names and values.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Part::Plain(name) | Part::Member { name, .. } | Part::Group { name, .. } => name.len(),
            Part::Field { name, value, .. } => name.len() + value.len(),
            Part::Entry { words, .. } => words.iter().map(Bytes::len).sum(),
            Part::Consumer { group, name, .. } | Part::Pending { group, consumer: name, .. } => {
                group.len() + name.len()
            }
            Part::Ids { .. } | Part::TooLarge | Part::ExpiringMember => 0,
        }
    }
}

impl StreamId {
    /// Parses `MS-SEQUENCE`.
    #[must_use]
    pub fn parse(word: &[u8]) -> Option<Self> {
        let (ms, sequence) = str::from_utf8(word).ok()?.split_once('-')?;
        Some(Self { ms: ms.parse().ok()?, sequence: sequence.parse().ok()? })
    }

    fn from_raw(bytes: [u8; 16]) -> Self {
        let whole = u128::from_be_bytes(bytes);
        Self { ms: (whole >> 64) as u64, sequence: whole as u64 }
    }

    fn raw(self) -> [u8; 16] {
        (u128::from(self.ms) << 64 | u128::from(self.sequence)).to_be_bytes()
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}", self.ms, self.sequence)
    }
}

/// The error for input that is not valid RDB.
fn damaged() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the snapshot is damaged or cut short")
}

/// The error for input that may be valid, but has something that this reader does not know.
fn unsupported(why: String) -> io::Error {
    io::Error::new(ErrorKind::Unsupported, why)
}
