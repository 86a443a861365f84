//! Reads the keys of a Redis or Valkey snapshot (`dump.rdb`), with their TTLs. The format is defined in Redis' `rdb.c`.
//!
//! Strings are read here, and collections in `collection`. Keys of other known types fail one by one, and `skip` finds
//! their ends. An unknown type refuses the whole file. The checksum at the end confirms that the file was read as it
//! was written.

mod collection;
mod packed;
mod skip;
mod stream;

use super::input::Input;
use crate::files::lifetime::Lifetime;
use crate::files::record::{Record, Sink, refusal, too_large};
use crc::{CRC_64_REDIS, Crc, Digest};
use gtstore_protocol::limits::VALUE_BYTES_MAX;
use gtstore_protocol::types::WallMs;
use std::io;
use std::ops::RangeInclusive;

/// The supported RDB versions of Redis, from the first with a checksum to the one of Redis 8.8. The last two versions
/// only add data types.
const REDIS_VERSIONS: RangeInclusive<u32> = 5..=14;
/// The RDB versions of Valkey 9 and 10. Earlier releases of Valkey write the format of Redis 7.2.
const VALKEY_VERSIONS: RangeInclusive<u32> = 80..=82;
const WAY_OUT: &str = "load it into its server, and import what redis-dump writes";
static CHECKSUM: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// The program that wrote a snapshot. Types from 22 on, and opcodes up to 243, mean different things in the two.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Server {
    Redis,
    Valkey,
}

/// The server that wrote a snapshot, if `head` begins like one: with the server's name, a version, and an opcode byte
/// that a text file would not have there.
pub(crate) fn server_of(head: &[u8]) -> Option<Server> {
    let server = [(b"REDIS00", Server::Redis), (b"VALKEY0", Server::Valkey)]
        .into_iter()
        .find_map(|(start, server)| head.starts_with(start).then_some(server));
    server.filter(|_| head.get(9).is_some_and(|&opcode| opcode >= 0xf5))
}

impl Server {
    pub(super) fn name(self) -> &'static str {
        match self {
            Server::Redis => "Redis",
            Server::Valkey => "Valkey",
        }
    }

    fn versions(self) -> RangeInclusive<u32> {
        match self {
            Server::Redis => REDIS_VERSIONS,
            Server::Valkey => VALKEY_VERSIONS,
        }
    }
}

struct Snapshot<'a> {
    input: &'a mut Input,
    server: Server,
    checksum: Digest<'static, u64>,
}

/// A number in the variable-length encoding that RDB uses for lengths.
enum Length {
    Plain(u64),
    /// Not a length: the number says that the string is stored as an integer or compressed.
    Special(u8),
}

pub(super) fn read(server: Server, input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut file = Snapshot { input, server, checksum: CHECKSUM.digest() };
    let (header, name) = (file.array::<9>()?, server.name());
    let version = String::from_utf8_lossy(&header[name.len()..]);
    if !version.parse().is_ok_and(|version| server.versions().contains(&version)) {
        return Err(refusal(format!("version {version:?} of {name} snapshots is not supported; {WAY_OUT}")));
    }
    let mut expires_ms = None;
    sink.select(Some(0));
    loop {
        match file.array::<1>()?[0] {
            0xff => return file.finish(),
            0xfe => sink.select(Some(file.length()?)),
            0xfd => expires_ms = Some(u64::from(u32::from_le_bytes(file.array()?)) * 1000),
            0xfc => expires_ms = Some(u64::from_le_bytes(file.array()?)),
            // Sizes of tables and slots, metadata, statistics for eviction, and functions.
            0xfb => (0..2).try_for_each(|_| file.length().map(drop))?,
            0xf4 => (0..3).try_for_each(|_| file.length().map(drop))?,
            0xfa => (0..2).try_for_each(|_| file.string().map(drop))?,
            0xf9 => file.skip(1)?,
            0xf8 => file.length().map(drop)?,
            0xf5 => file.string().map(drop)?,
            // Auxiliary data that a module stores outside its keys.
            0xf7 => file.skip_module()?,
            0xf3 if server == Server::Redis => file.skip_key_metadata()?,
            0xf3 => {
                file.skip_slot_import()?;
                sink.note("the server was taking over slots, and had only some of their keys");
            }
            kind => file.entry(kind, expires_ms.take().map(|ms| Lifetime::Until(WallMs(ms))), sink)?,
        }
    }
}

/// Reads a snapshot that arrives in pieces, and counts its records. For `tools/fuzz`: an import needs threads.
///
/// # Errors
/// The snapshot is refused.
pub fn count_snapshot_records(pieces: Vec<Vec<u8>>) -> io::Result<u64> {
    let (server, mut count) = (server_of(&pieces.concat()).ok_or_else(damaged)?, 0);
    let mut take = |_| {
        count += 1;
        Ok(())
    };
    let mut sink = Sink::new(&mut take);
    read(server, &mut Input::new(Box::new(pieces.into_iter().map(Ok)), b'\n'), &mut sink)?;
    sink.end_collection().map(|()| count)
}

fn damaged() -> io::Error {
    refusal("the snapshot is damaged or cut short")
}

impl Snapshot<'_> {
    /// Reads a key and its value.
    fn entry(&mut self, kind: u8, lifetime: Option<Lifetime>, sink: &mut Sink<'_>) -> io::Result<()> {
        let Some(key) = self.string()? else { return Err(refusal("it has a key of more than a megabyte")) };
        if let Some(form) = collection::of_type(self.server, kind) {
            return self.collection(&key, form, lifetime, sink);
        }
        if kind != 0 {
            return sink.push(Err(self.skip_value(kind, &key)?));
        }
        let value = self.string()?.ok_or_else(|| too_large(&key));
        sink.push(value.map(|value| Record { lifetime, ..Record::new(key, value) }))
    }

    fn finish(mut self) -> io::Result<()> {
        let computed = self.checksum.clone().finalize();
        // Redis writes 0 if checksums are turned off.
        if ![0, computed].contains(&u64::from_le_bytes(self.array()?)) {
            return Err(damaged());
        }
        if !self.input.peek()?.is_empty() {
            return Err(refusal(format!(
                "commands follow the snapshot, as in an append-only file; {WAY_OUT}"
            )));
        }
        Ok(())
    }

    /// The next string; `None` if it is too long to be a value, and was skipped.
    fn string(&mut self) -> io::Result<Option<Vec<u8>>> {
        self.string_within(VALUE_BYTES_MAX)
    }

    fn string_within(&mut self, bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
        let number = match self.encoded_length()? {
            Length::Plain(length) => return self.bytes_within(length, bytes_max),
            Length::Special(0) => i8::from_le_bytes(self.array()?).into(),
            Length::Special(1) => i16::from_le_bytes(self.array()?).into(),
            Length::Special(2) => i32::from_le_bytes(self.array()?),
            Length::Special(3) => {
                let (packed, length) = (self.length()?, self.length()?);
                let Some(packed) =
                    self.bytes_within(packed, bytes_max)?.filter(|_| length <= bytes_max as u64)
                else {
                    return Ok(None);
                };
                return unpack_lzf(&packed, length as usize).map(Some).ok_or_else(damaged);
            }
            Length::Special(_) => return Err(damaged()),
        };
        Ok(Some(number.to_string().into_bytes()))
    }

    fn length(&mut self) -> io::Result<u64> {
        match self.encoded_length()? {
            Length::Plain(length) => Ok(length),
            Length::Special(_) => Err(damaged()),
        }
    }

    fn encoded_length(&mut self) -> io::Result<Length> {
        let [first] = self.array()?;
        Ok(match first {
            ..0x40 => Length::Plain(first.into()),
            0x40..0x80 => Length::Plain(u16::from_be_bytes([first & 0x3f, self.array::<1>()?[0]]).into()),
            0x80 => Length::Plain(u32::from_be_bytes(self.array()?).into()),
            0x81 => Length::Plain(u64::from_be_bytes(self.array()?)),
            0x82..0xc0 => return Err(damaged()),
            0xc0.. => Length::Special(first & 0x3f),
        })
    }

    fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        self.bytes(N as u64)?.and_then(|bytes| bytes.try_into().ok()).ok_or_else(damaged)
    }

    fn skip(&mut self, length: u64) -> io::Result<()> {
        self.bytes(length).map(drop)
    }

    /// Consumes `length` bytes, and returns them unless they are too many to be a value.
    fn bytes(&mut self, length: u64) -> io::Result<Option<Vec<u8>>> {
        self.bytes_within(length, VALUE_BYTES_MAX)
    }

    fn bytes_within(&mut self, mut length: u64, bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = (length <= bytes_max as u64).then(Vec::new);
        while length > 0 {
            let part = length.min(VALUE_BYTES_MAX as u64);
            let is_whole = self.input.read_exact(part, |piece| {
                self.checksum.update(piece);
                if let Some(bytes) = &mut bytes {
                    bytes.extend_from_slice(piece);
                }
            })?;
            if !is_whole {
                return Err(damaged());
            }
            // A skipped value may have any size, so it must not count as a gap between records.
            self.input.end_gap();
            length -= part;
        }
        Ok(bytes)
    }
}

/// Decompresses LZF: runs of literal bytes, and references to earlier output. `None` unless it gives `length` bytes.
fn unpack_lzf(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    let (mut bytes, mut packed) = (Vec::with_capacity(length.min(VALUE_BYTES_MAX)), packed.iter().copied());
    while let Some(control) = packed.next().map(usize::from) {
        if control < 32 {
            bytes.extend(packed.by_ref().take(control + 1));
        } else {
            let count = 2 + (control >> 5) + if control >> 5 == 7 { usize::from(packed.next()?) } else { 0 };
            let from = bytes.len().checked_sub(((control & 31) << 8) + usize::from(packed.next()?) + 1)?;
            (from..from + count).for_each(|at| bytes.push(bytes[at]));
        }
        if bytes.len() > length {
            return None;
        }
    }
    (bytes.len() == length).then_some(bytes)
}
