//! Index files: a sealed segment's records without their values, for fast recovery.
//!
//! ```text
//! | magic "GTSTIDX\0" | version u32 | count u32 | start u64 | end u64 | length of body u64
//! | crc32c of body u32 | crc32c of all before u32 | body: an outline for each record
//! ```
//! A missing or damaged index file loses nothing: recovery reads the segment instead. Only undamaged segments are
//! indexed, so a valid index file describes its whole segment.
//!
//! With small values a file is half as large as its segment, so it is written and read in pieces and never held whole.

#![warn(clippy::indexing_slicing, clippy::cast_possible_truncation)]

use super::index_codec::{Outlines, encode};
use super::record::{FORMAT_VERSION, RecordOutline};
use super::scan::{Found, PIECE_BYTES, Scan};
use crate::ReadFault;
use crate::storage::{FileName, Storage, read_what_is_left};
use bytes::{Buf, BufMut, Bytes};
use gtstore_protocol::limits::PREFETCHED_KEYS;
use gtstore_protocol::mutant::{Mutant, Planted};
use std::io;

const MAGIC: [u8; 8] = *b"GTSTIDX\0";
const HEADER_BYTES: usize = 48;
/// An upper bound on the size of a record's entry in an index file, as a multiple of the record's own size. An
/// eight-byte number can become a ten-byte varint.
const BODY_TIMES_MAX: u64 = 2;

/// Why an index file could not be written.
#[derive(Debug)]
pub enum BuildError {
    /// An I/O error.
    Io(io::Error),
    /// The segment is not there.
    Missing,
    /// The segment is damaged.
    Damaged,
}

impl From<io::Error> for BuildError {
    fn from(error: io::Error) -> Self {
        BuildError::Io(error)
    }
}

impl From<BuildError> for ReadFault {
    fn from(error: BuildError) -> Self {
        match error {
            BuildError::Io(_) => ReadFault::Failed,
            BuildError::Missing => ReadFault::Missing,
            BuildError::Damaged => ReadFault::Damaged,
        }
    }
}

/// Writes the index file of a sealed segment from the segment itself, verifying every record of
/// it. Touches no other file: it may run while the log is written.
///
/// # Errors
/// The segment cannot be read, or the file cannot be written; there is then no new index file.
pub fn build(storage: &mut impl Storage, segment: u64, end: u64) -> Result<(), BuildError> {
    let file = FileName::SegmentIndex(segment);
    storage.remove(file.draft())?;
    let outcome = write(storage, file, segment, end);
    // On a full disk the draft would take the last free bytes from the log.
    if outcome.is_err()
        && let Err(error) = storage.remove(file.draft())
    {
        log::warn!("{} cannot be removed: {error}", file.draft().to_text());
    }
    outcome
}

/// Writes the draft, and renames it. The header describes the body, so it is filled in last.
fn write(storage: &mut impl Storage, file: FileName, segment: u64, end: u64) -> Result<(), BuildError> {
    let draft = file.draft();
    storage.append(draft, &[0; HEADER_BYTES])?;
    let Summary { count, length, crc } =
        encode_segment(storage, segment, end, |storage, piece| storage.append(draft, piece))?;
    let mut header = Vec::with_capacity(HEADER_BYTES);
    header.put_slice(&MAGIC);
    header.put_u32_le(FORMAT_VERSION);
    header.put_u32_le(count);
    header.put_u64_le(segment);
    header.put_u64_le(end);
    header.put_u64_le(length);
    header.put_u32_le(crc);
    header.put_u32_le(crc32c::crc32c(&header));
    storage.overwrite(draft, 0, &header)?;
    storage.sync(draft)?;
    storage.rename(draft, file)?;
    Ok(storage.sync_directory()?)
}

/// What the header of an index file says of its body.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Summary {
    /// The number of records.
    count: u32,
    length: u64,
    crc: u32,
}

impl Summary {
    fn add(&mut self, piece: &[u8]) {
        self.length += piece.len() as u64;
        self.crc = crc32c::crc32c_append(self.crc, piece);
    }
}

/// Reads a segment, and passes the body of its index file to `take` in pieces.
pub(crate) fn encode_segment<S: Storage>(
    storage: &mut S,
    segment: u64,
    end: u64,
    mut take: impl FnMut(&mut S, &[u8]) -> io::Result<()>,
) -> Result<Summary, BuildError> {
    let file = FileName::Segment(segment);
    if read_what_is_left(storage, file, 0, 1)?.is_none() {
        return Err(BuildError::Missing);
    }
    let mut scan = Scan::sealed(file, segment, end);
    let (mut piece, mut summary) = (Vec::new(), Summary::default());
    loop {
        match scan.next(storage)? {
            Found::Record(location, record) => {
                encode(&mut piece, &RecordOutline { location, record: record.into_outline() });
                summary.count = summary.count.saturating_add(1);
            }
            Found::End if scan.position() == end => {
                summary.add(&piece);
                take(storage, &piece)?;
                return Ok(summary);
            }
            Found::Bad(_) | Found::Unknown(_) | Found::End => return Err(BuildError::Damaged),
        }
        if piece.len() >= PIECE_BYTES {
            summary.add(&piece);
            take(storage, &piece)?;
            piece.clear();
        }
    }
}

/// A verified index file.
#[derive(Debug)]
pub struct IndexFile {
    start: u64,
    end: u64,
    pub(crate) summary: Summary,
    /// The pieces of the body, in order.
    pieces: Vec<Piece>,
}

/// A piece of a body as it was verified. It is read again for its records, and must then be the same.
#[derive(Debug)]
struct Piece {
    offset: u64,
    length: usize,
    crc: u32,
}

/// Reads the index file of the segment from `start` to `end`; `None` if it is missing or invalid.
///
/// # Errors
/// An I/O error.
pub fn read(
    storage: &mut impl Storage,
    (start, end): (u64, u64),
    planted: Planted,
) -> io::Result<Option<IndexFile>> {
    let file = FileName::SegmentIndex(start);
    let Some(header) = read_what_is_left(storage, file, 0, HEADER_BYTES)? else { return Ok(None) };
    let Some(summary) = read_header(&header, (start, end)) else { return Ok(None) };
    let (mut found, mut pieces) = (Summary { count: summary.count, ..Summary::default() }, Vec::new());
    while found.length < summary.length {
        let offset = HEADER_BYTES as u64 + found.length;
        let wanted = usize::try_from(summary.length - found.length).unwrap_or(usize::MAX).min(PIECE_BYTES);
        let bytes = read_what_is_left(storage, file, offset, wanted)?.unwrap_or_default();
        if bytes.is_empty() {
            break;
        }
        found.add(&bytes);
        pieces.push(Piece { offset, length: bytes.len(), crc: crc32c::crc32c(&bytes) });
    }
    let is_trusted = found == summary || planted.is(Mutant::TrustIndexFile);
    Ok(is_trusted.then_some(IndexFile { start, end, summary, pieces }))
}

/// Verifies an index file's header, and returns the record count, the body's length and the body's checksum. A length
/// that is implausibly large for the segment is rejected.
fn read_header(bytes: &[u8], (start, end): (u64, u64)) -> Option<Summary> {
    let (mut fields, mut sum) = bytes.split_at_checked(HEADER_BYTES - 4)?;
    let is_whole = sum.try_get_u32_le().ok()? == crc32c::crc32c(fields) && fields.starts_with(&MAGIC);
    fields.advance(MAGIC.len());
    let version = fields.get_u32_le();
    let count = fields.get_u32_le();
    let is_its = (fields.get_u64_le(), fields.get_u64_le()) == (start, end);
    let found = Summary { count, length: fields.get_u64_le(), crc: fields.get_u32_le() };
    let has_room = found.length <= end.saturating_sub(start).saturating_mul(BODY_TIMES_MAX);
    (is_whole && version == FORMAT_VERSION && is_its && has_room).then_some(found)
}

impl IndexFile {
    /// Passes all records to `each` in order, as many at once as can be prefetched. Returns false if the file does not
    /// describe the whole segment; the records visited are then unreliable.
    ///
    /// # Errors
    /// An I/O error.
    pub fn visit(
        &self,
        storage: &mut impl Storage,
        each: &mut impl FnMut(&[RecordOutline]),
    ) -> io::Result<bool> {
        let (file, mut left) = (FileName::SegmentIndex(self.start), self.summary.count);
        let mut outlines = Outlines::new(Bytes::new(), self.start);
        let mut group = Vec::with_capacity(PREFETCHED_KEYS);
        for piece in &self.pieces {
            let bytes = read_what_is_left(storage, file, piece.offset, piece.length)?.unwrap_or_default();
            if crc32c::crc32c(&bytes) != piece.crc {
                return Ok(false);
            }
            outlines.extend(&bytes);
            while left > 0
                && let Some(outline) = outlines.next()
            {
                left -= 1;
                group.push(outline);
                if group.len() == PREFETCHED_KEYS || left == 0 {
                    each(&group);
                    group.drain(..).for_each(|outline| outlines.recycle(outline));
                }
            }
        }
        Ok(left == 0 && outlines.is_done() && outlines.position() == self.end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::testing::Log;
    use crate::testing::DiskCall;

    /// A log with one sealed segment.
    fn log() -> (Log, (u64, u64)) {
        let mut log = Log::new(1000);
        log.fill(9, 80);
        let segment = log.sealed[0];
        (log, segment)
    }

    fn outlines(log: &mut Log, segment: (u64, u64)) -> Option<Vec<RecordOutline>> {
        let index = read(&mut log.disk, segment, Planted::NONE).unwrap()?;
        let mut all = Vec::new();
        assert!(index.visit(&mut log.disk, &mut |group| all.extend_from_slice(group)).unwrap());
        Some(all)
    }

    #[test]
    fn it_says_what_the_segment_does() {
        let (mut log, segment) = log();
        assert_eq!(outlines(&mut log, segment), None);
        build(&mut log.disk, segment.0, segment.1).unwrap();
        let told: Vec<_> =
            log.told.iter().filter(|told| told.location.position < segment.1).cloned().collect();
        assert_eq!(outlines(&mut log, segment), Some(told));
        assert_eq!(outlines(&mut log, (segment.0, segment.1 + 1)), None, "another segment's");
    }

    #[test]
    fn a_record_may_span_two_pieces_and_a_piece_that_has_changed_is_not_used() {
        let (mut log, segment) = log();
        build(&mut log.disk, segment.0, segment.1).unwrap();
        let (file, whole) = (FileName::SegmentIndex(segment.0), outlines(&mut log, segment).unwrap());
        let mut index = read(&mut log.disk, segment, Planted::NONE).unwrap().unwrap();
        let bytes = log.disk.read(file).unwrap().unwrap();
        let piece = |at: usize| Piece { offset: at as u64, length: 1, crc: crc32c::crc32c(&bytes[at..=at]) };
        index.pieces = (HEADER_BYTES..bytes.len()).map(piece).collect();
        let mut all = Vec::new();
        assert!(index.visit(&mut log.disk, &mut |group| all.extend_from_slice(group)).unwrap());
        assert_eq!(all, whole);
        assert!(log.disk.flip(file, HEADER_BYTES as u64 + 20, 0));
        assert!(!index.visit(&mut log.disk, &mut |_| {}).unwrap());
    }

    #[test]
    fn none_is_written_for_a_segment_that_is_not_whole() {
        let (mut log, (start, end)) = log();
        let clean = log.disk.clone();
        for byte in (24..end).step_by(7) {
            log.disk = clean.clone();
            assert!(log.disk.flip(FileName::Segment(start), byte, 5));
            assert!(matches!(build(&mut log.disk, start, end), Err(BuildError::Damaged)), "byte {byte}");
        }
        log.disk = clean.clone();
        log.disk.truncate(FileName::Segment(start), end - 1).unwrap();
        assert!(matches!(build(&mut log.disk, start, end), Err(BuildError::Damaged)));
        let last = log.told.iter().rfind(|told| told.location.end() <= end).unwrap().location;
        log.disk.truncate(FileName::Segment(start), 24 + last.position - start).unwrap();
        assert!(matches!(build(&mut log.disk, start, end), Err(BuildError::Damaged)));
        assert!(matches!(build(&mut log.disk, start + 1, end), Err(BuildError::Missing)));
        assert_eq!(outlines(&mut log, (start, end)), None);
    }

    #[test]
    fn a_full_disk_leaves_none_or_the_one_before() {
        let (mut log, (start, end)) = log();
        log.disk.set_capacity(Some(log.disk.used() + 100));
        let used = log.disk.used();
        assert!(matches!(build(&mut log.disk, start, end), Err(BuildError::Io(_))));
        assert_eq!(outlines(&mut log, (start, end)), None);
        assert_eq!(log.disk.used(), used, "part of it keeps the last free bytes");
        log.disk.set_capacity(None);
        build(&mut log.disk, start, end).unwrap();
        log.disk.fail_next(DiskCall::Sync, io::ErrorKind::Other);
        assert!(matches!(build(&mut log.disk, start, end), Err(BuildError::Io(_))));
        assert!(outlines(&mut log, (start, end)).is_some());
    }

    #[test]
    fn no_length_is_believed_beyond_what_the_segment_could_need() {
        let (mut log, segment) = log();
        build(&mut log.disk, segment.0, segment.1).unwrap();
        let mut header =
            log.disk.read(FileName::SegmentIndex(segment.0)).unwrap().unwrap()[..HEADER_BYTES].to_vec();
        let mut with = |length: u64| {
            header[32..40].copy_from_slice(&length.to_le_bytes());
            let sum = crc32c::crc32c(&header[..HEADER_BYTES - 4]);
            header[HEADER_BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
            read_header(&header, segment).map(|found| found.length)
        };
        let most = 2 * (segment.1 - segment.0);
        assert_eq!((with(most), with(most + 1), with(u64::MAX)), (Some(most), None, None));
    }
}
