//! The payloads of DUMP and RESTORE.
//!
//! ```text
//! payload | type u8 | value | version u16 | checksum u64 |                                        little-endian
//! ```

use super::reader::Reader;
use super::snapshot::KEY_METADATA;
use super::{CHECKSUM, Encoded, Server, Take, Type, damaged};
use std::io;

/// A payload whose version and checksum are right.
#[derive(Clone, Copy, Debug)]
pub struct Payload<'a> {
    server: Server,
    /// The type number, and what it stands for.
    number: u8,
    pub value_type: Type,
    value: &'a [u8],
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
        let (mut value, version) = covered.split_last_chunk().ok_or(Flaw::Footer)?;
        let server = match u16::from_le_bytes(*version) {
            version if version <= *Server::Redis.versions().end() => Server::Redis,
            version if Server::Valkey.versions().contains(&version) => Server::Valkey,
            _ => return Err(Flaw::Footer),
        };
        if CHECKSUM.checksum(covered) != u64::from_le_bytes(*checksum) {
            return Err(Flaw::Footer);
        }
        // Reading the type also skips any metadata that Redis modules have attached to the key. That work is limited to
        // a million steps, which is about a millisecond.
        let steps = 1_000_000;
        let (number, value_type) =
            read_type(&mut Reader::new(&mut value, server, steps)).map_err(Flaw::Type)?;
        Ok(Self { server, number, value_type, value })
    }

    /// Reads the value, and subtracts the work from `steps_left`, in steps of about a nanosecond.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidData`] if the value is malformed, [`io::ErrorKind::QuotaExceeded`] if it takes more
    /// work, or the error of `take`.
    pub fn read(mut self, steps_left: &mut usize, take: Take<'_>) -> io::Result<()> {
        let mut reader = Reader::new(&mut self.value, self.server, *steps_left);
        let read = reader.value(self.number, take);
        *steps_left = reader.steps_left;
        read.and_then(|()| if self.value.is_empty() { Ok(()) } else { Err(damaged()) })
    }
}

fn read_type(reader: &mut Reader<'_>) -> io::Result<(u8, Type)> {
    let [mut number] = reader.array()?;
    if (reader.server, number) == (Server::Redis, KEY_METADATA) {
        reader.skip_key_metadata()?;
        [number] = reader.array()?;
    }
    Ok((number, reader.type_of(number)?))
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
