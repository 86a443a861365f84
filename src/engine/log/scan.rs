//! Reads a segment sequentially, skipping damage.
//!
//! Memory is bounded: a piece of the file at a time, or one record where that is larger.
//!
//! An unreadable block in a sealed segment counts as damage. In the newest segments, which no manifest lists yet, it is
//! an error: it would look like a torn write, and acknowledged records after it would be truncated.

#![warn(clippy::indexing_slicing, clippy::cast_possible_truncation)]

use super::record::{
    ANY_SHARD, NO_SECTOR, RECORD_HEADER_BYTES, Record, RecordError, SEGMENT_HEADER_BYTES, SHELF, SegmentHead,
    ShelfRecord, read_record, read_record_head, read_segment_header,
};
use crate::index::outline::Location;
use crate::storage::{FileName, Storage, read_what_is_left};
use crate::{ReadFault, Stretch};
use bytes::Bytes;
use gtstore_protocol::types::{KeyspaceId, SectorId};
use std::io;

/// Bytes read at once.
pub(crate) const PIECE_BYTES: usize = 1 << 20;

/// What comes next in a segment.
#[derive(Debug)]
pub enum Found {
    /// A record, verified.
    Record(Location, Record),
    /// Corrupt bytes.
    Bad(Bad),
    /// A record with valid checksums that cannot be decoded: an unknown version wrote it.
    Unknown(Location),
    /// The end of the segment.
    End,
}

/// A damaged stretch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Bad {
    /// The log position of the first damaged byte.
    pub(crate) position: u64,
    /// The log position just after the damage: the next record, or the end of the file.
    pub(crate) end: u64,
    /// Which data the damage has destroyed.
    pub(crate) lost: Lost,
    /// A description of the damage, for log messages.
    pub(crate) what: &'static str,
}

/// Which data a damaged range of the log held.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lost {
    /// One record of this shard.
    Of((KeyspaceId, SectorId)),
    /// Only the marker at the start of a batch of records. It holds no data, so none is lost.
    Mark,
    /// Records of unknown shards.
    Unknown,
}

/// Calls `each` for the records in a stretch of a segment that ends at log position `end`. Returns the position of
/// the first record that is not completely within the stretch.
///
/// # Errors
/// The stretch is corrupt.
pub(crate) fn records_in(
    stretch: Stretch,
    end: u64,
    bytes: &Bytes,
    mut each: impl FnMut(u64, Record),
) -> Result<u64, ReadFault> {
    let mut offset = 0;
    loop {
        let position = stretch.position + offset as u64;
        if position >= end {
            return Ok(position);
        }
        match read_record(&bytes.slice(offset.min(bytes.len())..), position) {
            Ok((record, length)) => {
                each(position, record);
                offset += length;
            }
            // A record may be cut off by the end of the requested range. If the read came back short instead, the file
            // ends before its segment does, which is damage.
            Err(RecordError::Truncated) if bytes.len() as u64 >= u64::from(stretch.length) => {
                return Ok(position);
            }
            Err(RecordError::Truncated | RecordError::Damaged | RecordError::Unknown(_)) => {
                return Err(ReadFault::Damaged);
            }
        }
    }
}

/// A reader of one segment.
#[derive(Debug)]
pub struct Scan {
    file: FileName,
    start: u64,
    /// Where the next record should be.
    next: u64,
    /// Log position at which reading stops, unless the file ends first.
    limit: u64,
    /// Whether unreadable blocks count as damage instead of an error.
    is_sealed: bool,
    /// The part of the file that was read last, with the log position of its first byte.
    buffer: (u64, Bytes),
    /// Whether the buffer reaches the end of the file or `limit`.
    is_last_piece: bool,
}

impl Scan {
    /// Reads the sealed segment that begins at `start` from the file `file`, up to its end.
    pub(crate) fn sealed(file: FileName, start: u64, end: u64) -> Self {
        let buffer = (start, Bytes::new());
        Self { file, start, next: start, limit: end, is_sealed: true, buffer, is_last_piece: false }
    }

    /// Reads a tail segment up to the end of its file.
    pub(crate) fn tail(file: FileName, start: u64) -> Self {
        Self { is_sealed: false, ..Self::sealed(file, start, u64::MAX) }
    }

    /// Makes the scan start at `position` instead of at the beginning of the segment.
    pub(crate) fn from(mut self, position: u64) -> Self {
        self.next = position;
        self.buffer = (position, Bytes::new());
        self
    }

    /// The segment's header.
    pub(crate) fn head(&self, storage: &mut impl Storage) -> io::Result<SegmentHead> {
        let bytes = self.read(storage, 0, SEGMENT_HEADER_BYTES)?.unwrap_or_default();
        Ok(read_segment_header(&bytes, self.start))
    }

    /// Log position of the next record.
    pub(crate) fn position(&self) -> u64 {
        self.next
    }

    /// Reads the next record or damaged range.
    pub(crate) fn next(&mut self, storage: &mut impl Storage) -> io::Result<Found> {
        let position = self.next;
        let front = self.peek(storage, RECORD_HEADER_BYTES)?;
        if front.is_empty() {
            return Ok(Found::End);
        }
        let Some(head) = read_record_head(&front, position) else {
            let end = self.resynchronise(storage)?;
            let what = "a record's header is damaged";
            return Ok(Found::Bad(Bad { position, end, lost: Lost::Unknown, what }));
        };
        let whole = self.peek(storage, head.bytes)?;
        let bytes = whole.len().min(head.bytes);
        self.next = position.saturating_add(bytes as u64);
        let location = Location { position, bytes: u32::try_from(bytes).unwrap_or(u32::MAX) };
        let what = match read_record(&whole, position) {
            Ok((record, _)) => return Ok(Found::Record(location, record)),
            Err(RecordError::Unknown(_)) => return Ok(Found::Unknown(location)),
            Err(RecordError::Truncated) => "a record is cut off",
            Err(RecordError::Damaged) => "a record's content is damaged",
        };
        let lost = match head.shard {
            ANY_SHARD => Lost::Unknown,
            (_, NO_SECTOR) => Lost::Mark,
            shard => Lost::Of(shard),
        };
        Ok(Found::Bad(Bad { position, end: self.next, lost, what }))
    }

    /// Reads the next state record of a shard, and of other records only the headers. Damage ends the scan.
    pub(crate) fn next_shelf(&mut self, storage: &mut impl Storage) -> io::Result<Option<ShelfRecord>> {
        loop {
            let front = self.peek(storage, RECORD_HEADER_BYTES + 1)?;
            let Some(head) = read_record_head(&front, self.next) else { return Ok(None) };
            if front.get(RECORD_HEADER_BYTES) == Some(&SHELF) {
                let Found::Record(_, Record::Shelf(record)) = self.next(storage)? else { return Ok(None) };
                return Ok(Some(record));
            }
            self.next = self.next.saturating_add(head.bytes as u64);
        }
    }

    /// At least `length` bytes from the present position on, unless the file has fewer.
    fn peek(&mut self, storage: &mut impl Storage, length: usize) -> io::Result<Bytes> {
        let used = usize::try_from(self.next - self.buffer.0).unwrap_or(usize::MAX);
        let have = self.buffer.1.len().saturating_sub(used);
        if have >= length || (self.is_last_piece && used <= self.buffer.1.len()) {
            return Ok(self.buffer.1.slice(self.buffer.1.len() - have..));
        }
        let left = usize::try_from(self.limit.saturating_sub(self.next)).unwrap_or(usize::MAX);
        let wanted = length.max(PIECE_BYTES).min(left);
        let offset = (self.next - self.start).saturating_add(SEGMENT_HEADER_BYTES as u64);
        let piece = self.read(storage, offset, wanted)?.unwrap_or_default();
        self.is_last_piece = piece.len() < wanted || wanted == left;
        self.buffer = (self.next, piece.clone());
        Ok(piece)
    }

    fn read(&self, storage: &mut impl Storage, offset: u64, length: usize) -> io::Result<Option<Bytes>> {
        if self.is_sealed {
            read_what_is_left(storage, self.file, offset, length)
        } else {
            storage.read_at(self.file, offset, length)
        }
    }

    /// Skips to the next valid header that contains its own position, or to the end.
    fn resynchronise(&mut self, storage: &mut impl Storage) -> io::Result<u64> {
        self.next = self.next.saturating_add(1);
        loop {
            let window = self.peek(storage, RECORD_HEADER_BYTES)?;
            if window.len() < RECORD_HEADER_BYTES {
                self.next = self.next.saturating_add(window.len() as u64);
                return Ok(self.next);
            }
            for (at, bytes) in window.windows(RECORD_HEADER_BYTES).enumerate() {
                let position = self.next.saturating_add(at as u64);
                if bytes.get(4..12) == Some(&position.to_le_bytes())
                    && read_record_head(bytes, position).is_some()
                {
                    self.next = position;
                    return Ok(position);
                }
            }
            self.next = self.next.saturating_add((window.len() - RECORD_HEADER_BYTES + 1) as u64);
        }
    }
}
