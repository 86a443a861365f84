//! The payloads of DUMP and RESTORE.
//!
//! ```text
//! payload | type u8 | value | version u16 | checksum u64 |                                        little-endian
//! ```

use super::reader::Reader;
use super::snapshot::KEY_METADATA;
use super::{CHECKSUM, Encoded, Server, TEMPLATE_VERSION, Take, Type, damaged};
use std::collections::BTreeSet;
use std::io;

/// A payload whose version and checksum are right.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    server: Server,
    version: u16,
    pub value_type: Type,
    /// The bytes before the footer.
    typed_value: &'a [u8],
}

/// Why a payload cannot be opened.
#[derive(Debug)]
pub enum Flaw {
    /// The version is newer than those that are read, or the checksum is wrong.
    Footer,
    /// The type is missing or unknown.
    Type(io::Error),
}

impl<'a> Payload<'a> {
    /// Checks a payload's footer, and reads its type.
    ///
    /// # Errors
    /// Either is wrong.
    pub fn open(bytes: &'a [u8]) -> Result<Self, Flaw> {
        let (covered, checksum) = bytes.split_last_chunk().ok_or(Flaw::Footer)?;
        let (typed_value, version) = covered.split_last_chunk().ok_or(Flaw::Footer)?;
        let (version, checksum) = (u16::from_le_bytes(*version), u64::from_le_bytes(*checksum));
        let server = match version {
            _ if version <= *Server::Redis.versions().end() => Server::Redis,
            _ if Server::Valkey.versions().contains(&version) => Server::Valkey,
            _ => return Err(Flaw::Footer),
        };
        // Redis leaves out the checksum of the hashes that it writes as RESTORE to replicas and to append-only files.
        let is_unchecked = checksum == 0 && is_recent(server, version);
        if !is_unchecked && CHECKSUM.checksum(covered) != checksum {
            return Err(Flaw::Footer);
        }
        // Reading the type also skips any metadata that Redis modules have attached to the key. That work is limited to
        // a million steps, which is about a millisecond.
        let steps = 1_000_000;
        let (_, value_type) =
            read_type(&mut Reader::new(&mut &*typed_value, server, version, steps)).map_err(Flaw::Type)?;
        Ok(Self { server, version, value_type, typed_value })
    }

    /// Whether the payload is of Redis 8.10 or later, which servers below level 13 refuse.
    pub(crate) fn is_recent(self) -> bool {
        is_recent(self.server, self.version)
    }

    /// Reads the value, and subtracts the work from `steps_left`, in steps of about a nanosecond. Returns what the
    /// payload has beside the value's parts, each as a noun.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the value is malformed, [`io::ErrorKind::QuotaExceeded`] if it takes more
    /// work, or the error of `take`.
    pub fn read(self, steps_left: &mut usize, take: Take<'_>) -> io::Result<BTreeSet<String>> {
        let mut rest = self.typed_value;
        // `open` has limited the work of reading the type.
        let mut reader = Reader::new(&mut rest, self.server, self.version, usize::MAX);
        let (number, _) = read_type(&mut reader)?;
        reader.steps_left = *steps_left;
        let read = reader.value(number, take);
        *steps_left = reader.steps_left;
        let left_out = reader.left_out;
        read.and_then(|()| if rest.is_empty() { Ok(left_out) } else { Err(damaged()) })
    }
}

fn is_recent(server: Server, version: u16) -> bool {
    server == Server::Redis && version >= TEMPLATE_VERSION
}

fn read_type(reader: &mut Reader<'_>) -> io::Result<(u8, Type)> {
    let [mut number] = reader.array()?;
    if (reader.server, number) == (Server::Redis, KEY_METADATA) {
        reader.skip_key_metadata()?;
        [number] = reader.array()?;
    }
    Ok((number, reader.type_of(number)?))
}

/// A payload of a version that is too new, marked with the newest that is read; `None` if its checksum is wrong. Redis
/// and Valkey give each new encoding a new type number, so a value whose number is known is still what it was.
#[must_use]
pub fn with_known_version(bytes: &[u8]) -> Option<Vec<u8>> {
    let (covered, checksum) = bytes.split_last_chunk()?;
    let (typed_value, version) = covered.split_last_chunk()?;
    let version = u16::from_le_bytes(*version);
    let server = if version < *Server::Valkey.versions().start() { Server::Redis } else { Server::Valkey };
    let is_intact = CHECKSUM.checksum(covered) == u64::from_le_bytes(*checksum);
    is_intact.then(|| seal(typed_value, version.min(*server.versions().end())))
}

/// Builds the DUMP payload of a value. Its footer has the oldest RDB version that supports the value's encoding.
#[must_use]
pub fn write(value: &Encoded) -> Vec<u8> {
    seal(&[&[value.number][..], &value.bytes].concat(), value.version)
}

/// Adds the footer to a type number and a value.
#[must_use]
pub fn seal(typed_value: &[u8], version: u16) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(typed_value.len() + 10);
    bytes.extend(typed_value);
    bytes.extend(version.to_le_bytes());
    bytes.extend(CHECKSUM.checksum(&bytes).to_le_bytes());
    bytes
}
