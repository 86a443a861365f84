//! Reads the lengths and strings of which all else in RDB consists, and counts the work that they cause.

use super::template::Templates;
use super::{CHECKSUM, Server, damaged};
use crate::limits::RDB_PACKED_BYTES_MAX;
use bytes::Bytes;
use crc::{Digest, Table};
use gtstore_protocol::limits::LARGE_COMMAND_BYTES_MAX;
use std::collections::BTreeSet;
use std::io::{self, ErrorKind, Read};

/// Bytes of a string that are read at once. Memory grows with the bytes that arrive, not with the announced length.
const PIECE_BYTES: u64 = 64 << 10;
/// The work of decompressing one byte, in steps of about a nanosecond.
pub(super) const UNPACKED_BYTE_STEPS: usize = 4;
/// The work of making one string, in steps of about a nanosecond.
pub(super) const STRING_STEPS: usize = 60;

pub(super) struct Reader<'a> {
    input: &'a mut dyn Read,
    pub(super) server: Server,
    pub(super) version: u16,
    pub(super) templates: Templates,
    /// What has been skipped that is no key and no part of a value, each as a noun.
    pub(super) left_out: BTreeSet<String>,
    /// The checksum of all that has been read.
    pub(super) checksum: Digest<'static, u64, Table<16>>,
    /// The work that is still allowed, in steps of about a nanosecond. Compressed input can cause far more work than
    /// its size suggests.
    pub(super) steps_left: usize,
}

/// A number in the variable-length encoding that RDB uses for lengths.
enum Length {
    Plain(u64),
    /// Not a length: the number says that the string is stored as an integer or compressed.
    Special(u8),
}

impl<'a> Reader<'a> {
    pub(super) fn new(input: &'a mut dyn Read, server: Server, version: u16, steps_left: usize) -> Self {
        let (templates, left_out) = Default::default();
        Self { input, server, version, templates, left_out, checksum: CHECKSUM.digest(), steps_left }
    }

    /// Counts work that is about to be done. Fails with [`ErrorKind::QuotaExceeded`] if too little is left.
    pub(super) fn spend(&mut self, steps: usize) -> io::Result<()> {
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(ErrorKind::QuotaExceeded)?;
        Ok(())
    }

    /// The next string; `None` if it is too long to be a value, and was skipped.
    pub(super) fn string(&mut self) -> io::Result<Option<Bytes>> {
        self.string_within(LARGE_COMMAND_BYTES_MAX)
    }

    /// Like [`string`](Self::string), but for a string that holds many packed entries, such as a listpack. Such a
    /// string has a size limit of its own.
    pub(super) fn packed_string(&mut self) -> io::Result<Option<Bytes>> {
        self.string_within(RDB_PACKED_BYTES_MAX)
    }

    pub(super) fn length(&mut self) -> io::Result<u64> {
        match self.encoded_length()? {
            Length::Plain(length) => Ok(length),
            Length::Special(_) => Err(damaged()),
        }
    }

    /// A time in milliseconds since 1970; `None` if it is negative, which stands for no time.
    pub(super) fn time_ms(&mut self) -> io::Result<Option<u64>> {
        Ok(u64::try_from(i64::from_le_bytes(self.array()?)).ok())
    }

    pub(super) fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    pub(super) fn skip(&mut self, length: u64) -> io::Result<()> {
        self.bytes_within(length, 0).map(drop)
    }

    /// Consumes `length` bytes, and returns them unless they are more than `bytes_max`.
    pub(super) fn bytes_within(&mut self, mut length: u64, bytes_max: usize) -> io::Result<Option<Vec<u8>>> {
        let (is_kept, mut bytes) = (length <= bytes_max as u64, Vec::new());
        while length > 0 {
            let (start, piece) = (if is_kept { bytes.len() } else { 0 }, length.min(PIECE_BYTES));
            bytes.resize(start + piece as usize, 0);
            self.fill(&mut bytes[start..])?;
            length -= piece;
        }
        Ok(is_kept.then_some(bytes))
    }

    fn string_within(&mut self, bytes_max: usize) -> io::Result<Option<Bytes>> {
        self.spend(STRING_STEPS)?;
        let number = match self.encoded_length()? {
            Length::Plain(length) => return Ok(self.bytes_within(length, bytes_max)?.map(Bytes::from)),
            Length::Special(0) => i8::from_le_bytes(self.array()?).into(),
            Length::Special(1) => i16::from_le_bytes(self.array()?).into(),
            Length::Special(2) => i32::from_le_bytes(self.array()?),
            Length::Special(3) => {
                let (packed, length) = (self.length()?, self.length()?);
                let packed = self.bytes_within(packed, bytes_max)?;
                let Some(packed) = packed.filter(|_| length <= bytes_max as u64) else { return Ok(None) };
                self.spend(length as usize * UNPACKED_BYTE_STEPS)?;
                return Ok(Some(unpack_lzf(&packed, length as usize).ok_or_else(damaged)?.into()));
            }
            Length::Special(_) => return Err(damaged()),
        };
        Ok(Some(number.to_string().into()))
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

    fn fill(&mut self, bytes: &mut [u8]) -> io::Result<()> {
        let explained =
            |error: io::Error| if error.kind() == ErrorKind::UnexpectedEof { damaged() } else { error };
        self.input.read_exact(bytes).map_err(explained)?;
        self.checksum.update(bytes);
        Ok(())
    }
}

/// Decompresses LZF: runs of literal bytes, and references to earlier output. `None` unless it gives `length` bytes.
fn unpack_lzf(packed: &[u8], length: usize) -> Option<Vec<u8>> {
    let (mut bytes, mut packed) = (Vec::with_capacity(length.min(4 * packed.len())), packed.iter().copied());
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
