//! The strings of a Redis snapshot (`dump.rdb`), with their lifetimes. The format is that of `rdb.c` in Redis.
//!
//! Lists, sets and hashes are skipped, and fail one by one. Anything else refuses the file, since its length is not
//! known here. The checksum at the end shows that the file was read as it was written.

use super::input::Input;
use super::redis::{OTHER_DATABASE, not_a_string};
use crate::cli::files::record::{Lifetime, Record, Sink, refusal, too_large};
use crate::limits::VALUE_BYTES_MAX;
use crate::types::WallMs;
use crc::{CRC_64_REDIS, Crc, Digest};
use std::io;
use std::ops::RangeInclusive;

/// From the first version that has a checksum to that of Redis 8.8. The last two only add kinds of data.
const VERSIONS: RangeInclusive<u32> = 5..=14;
const WAY_OUT: &str = "load it into Redis, and import what redis-dump writes";
static CHECKSUM: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// Whether the bytes begin with `REDIS`, a version, and an opcode, which no text has there.
pub(crate) fn is_snapshot(head: &[u8]) -> bool {
    head.starts_with(b"REDIS00") && head.get(9).is_some_and(|&opcode| opcode >= 0xf5)
}

struct Snapshot<'a> {
    input: &'a mut Input,
    checksum: Digest<'static, u64>,
}

/// A number in the encoding of lengths.
enum Length {
    Plain(u64),
    /// Names the encoding of a string that is not stored as it is.
    Special(u8),
}

pub(super) fn read(input: &mut Input, sink: &mut Sink<'_>) -> io::Result<()> {
    let mut file = Snapshot { input, checksum: CHECKSUM.digest() };
    let [_, _, _, _, _, version @ ..] = file.array::<9>()?;
    let version = String::from_utf8_lossy(&version);
    if !version.parse().is_ok_and(|version| VERSIONS.contains(&version)) {
        return Err(refusal(format!("version {version:?} of Redis snapshots is not supported; {WAY_OUT}")));
    }
    let mut expires_ms = None;
    loop {
        match file.array::<1>()?[0] {
            0xff => return file.finish(),
            0xfe if file.length()? > 0 => sink.note(OTHER_DATABASE),
            0xfe => {}
            0xfd => expires_ms = Some(u64::from(u32::from_le_bytes(file.array()?)) * 1000),
            0xfc => expires_ms = Some(u64::from_le_bytes(file.array()?)),
            // Sizes of tables and slots, metadata, statistics for eviction, and functions.
            0xfb => (0..2).try_for_each(|_| file.length().map(drop))?,
            0xf4 => (0..3).try_for_each(|_| file.length().map(drop))?,
            0xfa => (0..2).try_for_each(|_| file.string().map(drop))?,
            0xf9 => file.skip(1)?,
            0xf8 => file.length().map(drop)?,
            0xf5 => file.string().map(drop)?,
            kind => {
                let lifetime = expires_ms.take().map(|ms| Lifetime::Until(WallMs(ms)));
                let parsed = file.entry(kind)?;
                sink.push(parsed.map(|record| Record { lifetime, ..record }))?;
            }
        }
    }
}

fn damaged() -> io::Error {
    refusal("the snapshot of Redis is damaged or cut short")
}

impl Snapshot<'_> {
    /// Reads a key and its value.
    fn entry(&mut self, kind: u8) -> io::Result<Result<Record, String>> {
        let skip_element: fn(&mut Self) -> io::Result<()> = match kind {
            // A string; a whole collection packed into one string; a collection of strings.
            0 | 9..=13 | 16 | 17 | 20 | 1 | 2 | 14 => |file| file.string().map(drop),
            // A field and its value.
            4 => |file| file.string().and_then(|_| file.string()).map(drop),
            // A member and its score.
            5 => |file| file.string().and_then(|_| file.skip(8)),
            // The kind and content of a list's node.
            18 => |file| file.length().and_then(|_| file.string()).map(drop),
            _ => {
                return Err(refusal(format!(
                    "it has a stream, module data or the like (type {kind}); {WAY_OUT}"
                )));
            }
        };
        let Some(key) = self.string()? else { return Err(refusal("it has a key of more than a megabyte")) };
        let elements = match kind {
            0 => {
                return Ok(self
                    .string()?
                    .ok_or_else(|| too_large(&key))
                    .map(|value| Record::new(key, value)));
            }
            9..=13 | 16 | 17 | 20 => 1,
            _ => self.length()?,
        };
        (0..elements).try_for_each(|_| skip_element(self))?;
        Ok(Err(not_a_string(&key)))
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
        let number = match self.encoded_length()? {
            Length::Plain(length) => return self.bytes(length),
            Length::Special(0) => i8::from_le_bytes(self.array()?).into(),
            Length::Special(1) => i16::from_le_bytes(self.array()?).into(),
            Length::Special(2) => i32::from_le_bytes(self.array()?),
            Length::Special(3) => {
                let (packed, length) = (self.length()?, self.length()?);
                let Some(packed) = self.bytes(packed)?.filter(|_| length <= VALUE_BYTES_MAX as u64) else {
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
        let mut bytes = (length <= VALUE_BYTES_MAX as u64).then(Vec::new);
        let is_whole = self.input.read_exact(length, |piece| {
            self.checksum.update(piece);
            if let Some(bytes) = &mut bytes {
                bytes.extend_from_slice(piece);
            }
        })?;
        if is_whole { Ok(bytes) } else { Err(damaged()) }
    }
}

/// Decompresses LZF: runs of literal bytes, and references to earlier output. `None` unless it gives `length` bytes.
fn unpack_lzf(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    let (mut bytes, mut packed) = (Vec::with_capacity(length), packed.iter().copied());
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
