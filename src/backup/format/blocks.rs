//! The container format of a backup file: a signature, then compressed blocks whose checksums form a chain.
//!
//! ```text
//! run    | GTSTORE-BACKUP\n | format u8 | block | block | ...
//! block  | kind u8 | stored bytes u32 | plain bytes u32 | checksum u64 | an LZ4 block |
//! ```
//! A checksum is XXH3-64 of the stored bytes. Its seed is XXH3-64 of the nine bytes before it, whose own seed is the
//! previous checksum, or 0. So a block that is changed, missing, repeated or from another run is noticed.

use super::Deletes;
use crate::Error;
use crate::limits::BLOCK_BYTES_MAX;
use bytes::Bytes;
use std::io::{self, Read, Seek, Write};
use twox_hash::XxHash3_64;

const SIGNATURE: &[u8; 15] = b"GTSTORE-BACKUP\n";
const HEADER_BYTES: usize = 17;
const CUT_OFF: &str = "is cut off: its end is missing";

pub(super) const HEAD: u8 = 1;
pub(super) const ENTRIES: u8 = 2;
pub(super) const TAIL: u8 = 3;

pub(super) struct BlockWriter<W> {
    out: W,
    name: String,
    checksum: u64,
    /// The number of bytes written so far.
    pub(super) bytes: u64,
}

pub(super) struct BlockReader<R> {
    input: R,
    name: String,
    checksum: u64,
    offset: u64,
    /// How deletes are encoded, according to the file's format byte.
    pub(super) deletes: Deletes,
}

struct Header {
    kind: u8,
    stored_bytes: u32,
    plain_bytes: u32,
    checksum: u64,
}

impl Header {
    fn described(&self) -> Vec<u8> {
        [&[self.kind][..], &self.stored_bytes.to_le_bytes(), &self.plain_bytes.to_le_bytes()].concat()
    }

    fn checksum_of(&self, stored: &[u8], previous: u64) -> u64 {
        XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot_with_seed(previous, &self.described()), stored)
    }
}

impl<W: Write> BlockWriter<W> {
    pub(super) fn new(out: W, name: &str, deletes: Deletes) -> Result<Self, Error> {
        let mut writer = Self { out, name: name.to_owned(), checksum: 0, bytes: 0 };
        writer.put(&[SIGNATURE, &[deletes as u8]])?;
        Ok(writer)
    }

    pub(super) fn write(&mut self, kind: u8, plain: &[u8]) -> Result<(), Error> {
        let stored = lz4_flex::block::compress(plain);
        let header =
            Header { kind, stored_bytes: stored.len() as u32, plain_bytes: plain.len() as u32, checksum: 0 };
        self.checksum = header.checksum_of(&stored, self.checksum);
        self.put(&[&header.described(), &self.checksum.to_le_bytes(), &stored])
    }

    fn put(&mut self, parts: &[&[u8]]) -> Result<(), Error> {
        let bytes = parts.concat();
        self.bytes += bytes.len() as u64;
        let written = self.out.write_all(&bytes).and_then(|()| self.out.flush());
        written.map_err(|error| Error::Io { run: self.name.clone(), error })
    }
}

impl<R: Read> BlockReader<R> {
    pub(super) fn new(input: R, name: &str) -> Result<Self, Error> {
        let mut reader =
            Self { input, name: name.to_owned(), checksum: 0, offset: 0, deletes: Deletes::Named };
        let start = reader.take(SIGNATURE.len() + 1)?;
        match start.strip_prefix(SIGNATURE) {
            Some(&[format]) if format == Deletes::Named as u8 => Ok(reader),
            Some(&[format]) if format == Deletes::Hashed as u8 => Ok(Self { deletes: Deletes::Hashed, ..reader }),
            Some([format]) => Err(reader.damage(format!(
                "has format {format}, which this program does not know: it is damaged, or needs a newer gtstore"
            ))),
            _ if start.is_empty() => Err(reader.damage("is empty")),
            _ if SIGNATURE.starts_with(&start) => Err(reader.damage(CUT_OFF)),
            _ => Err(reader.damage("is not a backup of GTStore, or its start is damaged")),
        }
    }

    /// The next block's kind and content.
    pub(super) fn next(&mut self) -> Result<(u8, Bytes), Error> {
        let header = self.header()?;
        Ok((header.kind, self.content(&header)?))
    }

    /// Checks that the file has no further bytes.
    pub(super) fn end(&mut self) -> Result<(), Error> {
        if self.take(1)?.is_empty() {
            Ok(())
        } else {
            Err(self.damage("is damaged: it has bytes after its end"))
        }
    }

    pub(super) fn damage(&self, why: impl Into<String>) -> Error {
        Error::Damaged { run: self.name.clone(), why: why.into() }
    }

    fn header(&mut self) -> Result<Header, Error> {
        let bytes: [u8; HEADER_BYTES] =
            self.take(HEADER_BYTES)?.try_into().map_err(|_| self.damage(CUT_OFF))?;
        let [kind, a, b, c, d, e, f, g, h, checksum @ ..] = bytes;
        let (stored_bytes, plain_bytes) =
            (u32::from_le_bytes([a, b, c, d]), u32::from_le_bytes([e, f, g, h]));
        if stored_bytes.max(plain_bytes) as usize > 2 * BLOCK_BYTES_MAX {
            return Err(self.bad_block(self.offset));
        }
        Ok(Header { kind, stored_bytes, plain_bytes, checksum: u64::from_le_bytes(checksum) })
    }

    fn content(&mut self, header: &Header) -> Result<Bytes, Error> {
        let (offset, stored) = (self.offset, self.take(header.stored_bytes as usize)?);
        if stored.len() < header.stored_bytes as usize {
            return Err(self.damage(CUT_OFF));
        }
        let is_intact = header.checksum_of(&stored, self.checksum) == header.checksum;
        let plain = is_intact.then(|| lz4_flex::block::decompress(&stored, header.plain_bytes as usize).ok());
        self.checksum = header.checksum;
        plain.flatten().map(Bytes::from).ok_or_else(|| self.bad_block(offset))
    }

    /// The error for the block whose content begins at `offset`.
    fn bad_block(&self, offset: u64) -> Error {
        self.damage(format!(
            "is damaged: the block at byte {} has a wrong checksum",
            offset - HEADER_BYTES as u64
        ))
    }

    /// Reads `bytes` bytes, or fewer at the end of the file.
    fn take(&mut self, bytes: usize) -> Result<Vec<u8>, Error> {
        let mut read = Vec::with_capacity(bytes.min(1 << 20));
        self.input.by_ref().take(bytes as u64).read_to_end(&mut read).map_err(|error| self.failure(error))?;
        self.offset += read.len() as u64;
        Ok(read)
    }

    fn failure(&self, error: io::Error) -> Error {
        Error::Io { run: self.name.clone(), error }
    }
}

impl<R: Read + Seek> BlockReader<R> {
    /// Returns the content of the trailer block. The blocks before it are skipped without being verified.
    pub(super) fn skip_to_tail(&mut self) -> Result<Bytes, Error> {
        loop {
            let header = self.header()?;
            if header.kind == TAIL {
                return self.content(&header);
            }
            self.input.seek_relative(header.stored_bytes.into()).map_err(|error| self.failure(error))?;
            (self.checksum, self.offset) = (header.checksum, self.offset + u64::from(header.stored_bytes));
        }
    }
}
