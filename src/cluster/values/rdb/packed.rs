//! The encodings in which Redis packs many strings into one: listpack, ziplist, zipmap and intset.
//!
//! The counts and lengths in them are not trusted. Each entry takes at least one byte, so reading always ends.

use super::damaged;
use bytes::Bytes;
use std::io;

/// The byte that ends every packed encoding except an intset.
const END: u8 = 0xff;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Packing {
    /// The encoding that Redis has used since 7.0.
    Listpack,
    Ziplist,
    /// The encoding of small hashes before Redis 2.6.
    Zipmap,
    Intset,
}

/// The entries of a packed string, with numbers as their digits.
pub(super) struct Entries<'a> {
    packing: Packing,
    /// The bytes that are still to be read, without the header and the end marker.
    rest: &'a [u8],
    /// The width in bytes of each number of an intset.
    width: usize,
    /// The number of entries according to the header; `None` if the header's field is too small to hold it.
    count: Option<u64>,
    taken: u64,
}

impl<'a> Entries<'a> {
    pub(super) fn new(packing: Packing, bytes: &'a [u8]) -> io::Result<Self> {
        let mut entries = Self { packing, rest: bytes, width: 0, count: None, taken: 0 };
        entries.read_header().map(|()| entries).ok_or_else(damaged)
    }

    /// The next entry; `None` after the last.
    pub(super) fn next_entry(&mut self) -> io::Result<Option<Bytes>> {
        if self.rest.is_empty() {
            return if self.count.is_none_or(|count| count == self.taken) {
                Ok(None)
            } else {
                Err(damaged())
            };
        }
        let entry = match self.packing {
            Packing::Listpack => self.of_listpack(),
            Packing::Ziplist => self.of_ziplist(),
            Packing::Zipmap => self.of_zipmap(),
            Packing::Intset => self.number(self.width),
        };
        self.taken += 1;
        entry.map(Some).ok_or_else(damaged)
    }

    /// The next entry, which must exist.
    pub(super) fn word(&mut self) -> io::Result<Bytes> {
        self.next_entry()?.ok_or_else(damaged)
    }

    fn read_header(&mut self) -> Option<()> {
        let total = self.rest.len();
        self.count = match self.packing {
            Packing::Intset => {
                self.width = self.length(u32::from_le_bytes).filter(|width| [2, 4, 8].contains(width))?;
                self.count = Some(u32::from_le_bytes(self.array()?).into());
                return Some(());
            }
            Packing::Zipmap => {
                Some(self.byte()?).filter(|&pairs| pairs < 254).map(|pairs| 2 * u64::from(pairs))
            }
            Packing::Listpack | Packing::Ziplist => {
                self.length(u32::from_le_bytes).filter(|&length| length == total)?;
                // Skip the offset of a ziplist's last entry.
                self.take(if self.packing == Packing::Ziplist { 4 } else { 0 })?;
                Some(u16::from_le_bytes(self.array()?)).filter(|&count| count < u16::MAX).map(u64::from)
            }
        };
        self.rest = self.rest.strip_suffix(&[END])?;
        Some(())
    }

    fn of_listpack(&mut self) -> Option<Bytes> {
        let before = self.rest.len();
        let entry = match self.byte()? {
            first @ ..0x80 => Some(digits(first.into())),
            first @ 0x80..0xc0 => self.string(usize::from(first & 0x3f)),
            // A signed 13-bit integer.
            first @ 0xc0..0xe0 => Some(digits((i16::from_be_bytes([first, self.byte()?]) << 3 >> 3).into())),
            first @ 0xe0..0xf0 => {
                let length = u16::from_be_bytes([first & 0x0f, self.byte()?]);
                self.string(length.into())
            }
            0xf0 => self.length(u32::from_le_bytes).and_then(|length| self.string(length)),
            first @ 0xf1..=0xf3 => self.number(usize::from(first - 0xef)),
            0xf4 => self.number(8),
            0xf5.. => None,
        }?;
        // Skip the entry's trailing length, which has seven bits in each byte. For the highest length that fits a
        // number of bytes, Redis writes an extra leading zero byte.
        let width = (before - self.rest.len()).ilog2() as usize / 7 + 1;
        self.take(width + usize::from(self.rest.first() == Some(&0))).map(|_| entry)
    }

    fn of_ziplist(&mut self) -> Option<Bytes> {
        // Skip the length of the previous entry.
        self.short_length()?;
        match self.byte()? {
            first @ ..0x40 => self.string(first.into()),
            first @ 0x40..0x80 => {
                let length = u16::from_be_bytes([first & 0x3f, self.byte()?]);
                self.string(length.into())
            }
            0x80 => self.length(u32::from_be_bytes).and_then(|length| self.string(length)),
            0xfe => self.number(1),
            0xc0 => self.number(2),
            0xf0 => self.number(3),
            0xd0 => self.number(4),
            0xe0 => self.number(8),
            first @ 0xf1..=0xfd => Some(digits((first - 0xf1).into())),
            _ => None,
        }
    }

    fn of_zipmap(&mut self) -> Option<Bytes> {
        let length = self.short_length()?;
        // Every second entry is a value, which has a count of the unused bytes that follow it.
        let unused = if self.taken.is_multiple_of(2) { 0 } else { self.byte()? };
        let entry = self.string(length)?;
        self.take(unused.into()).map(|_| entry)
    }

    /// Reads a length that is either one byte, or the marker 0xfe followed by four bytes.
    fn short_length(&mut self) -> Option<usize> {
        match self.byte()? {
            END => None,
            0xfe => self.length(u32::from_le_bytes),
            length => Some(length.into()),
        }
    }

    fn length(&mut self, decode: fn([u8; 4]) -> u32) -> Option<usize> {
        decode(self.array()?).try_into().ok()
    }

    /// A signed little-endian number of 1 to 8 bytes.
    fn number(&mut self, width: usize) -> Option<Bytes> {
        let (&highest, lower) = self.take(width)?.split_last()?;
        Some(digits(
            lower.iter().rfold(highest.cast_signed().into(), |high, &byte| high << 8 | i64::from(byte)),
        ))
    }

    fn string(&mut self, length: usize) -> Option<Bytes> {
        self.take(length).map(Bytes::copy_from_slice)
    }

    fn byte(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.rest.split_off(..length)
    }
}

fn digits(number: i64) -> Bytes {
    number.to_string().into()
}
