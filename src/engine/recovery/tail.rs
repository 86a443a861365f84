//! Recovers the tail: the contiguous segments that no manifest lists yet, whose end may be torn.

use super::{Recovery, RecoveryError, Replayed, known_version, unknown};
use crate::log::record::{
    RECORD_HEADER_BYTES, Record, SEGMENT_HEADER_BYTES, read_record_head, segment_header,
};
use crate::log::scan::{Found, Lost, PIECE_BYTES, Scan};
use crate::log::writer::is_full;
use crate::storage::{FileName, Storage};
use gtstore_protocol::mutant::Mutant;
use std::io;

/// A kill or a full disk ends a write only at a multiple of this size: at the end of a page or of a block.
const BLOCK_BYTES_MIN: u64 = 512;

/// How a segment of the tail ended.
enum TailEnd {
    /// The segment ends with a valid record, or with damage that is left in place.
    Whole,
    /// The log ends in this segment. The bytes after that point were never durable.
    Torn,
}

/// A tail segment after recovery.
struct Kept {
    start: u64,
    end: u64,
    /// Whether the segment is undamaged.
    is_good: bool,
}

impl<S: Storage, F: FnMut(Replayed<'_>)> Recovery<'_, S, F> {
    /// Recovers the segments `starts`, which the manifest does not list yet. Adds to `listed` the segments for the next
    /// manifest.
    pub(super) fn tail(
        &mut self,
        high_water: u64,
        starts: &[u64],
        segment_bytes: u64,
        listed: &mut Vec<(u64, u64)>,
    ) -> Result<(), RecoveryError> {
        let (mut end, mut kept) = (high_water, Vec::new());
        let mut rest = starts;
        while let Some((&start, later)) = rest.split_first() {
            if start < end {
                return Err(RecoveryError::Overlap { file: FileName::Segment(start) });
            }
            if start > end {
                if self.is_torn(end, None, rest)? {
                    break;
                }
                self.damaged(end, (end, start), None, "a segment is missing");
                listed.push((end, start));
            }
            let (segment, how) = self.tail_segment(start, later)?;
            end = segment.end;
            rest = later;
            kept.extend((end > start).then_some(segment));
            match how {
                TailEnd::Whole => {}
                TailEnd::Torn => break,
            }
        }
        self.cut(rest)?;
        self.settle(end, kept, segment_bytes, listed);
        Ok(())
    }

    /// Decides where appending continues, given that the log ends at `end`.
    fn settle(&mut self, end: u64, mut kept: Vec<Kept>, segment_bytes: u64, listed: &mut Vec<(u64, u64)>) {
        let next = if self.durable == u64::MAX { end } else { end.max(self.durable) };
        if next > end {
            // The log ends before a position that is known to have been durable. Even more than that may be lost.
            let (segment, what) = match kept.last() {
                Some(last) => (last.start, "the log ends before what was once durable"),
                None => (end, "the newest segment is missing or empty"),
            };
            self.damaged(segment, (end, next), None, what);
            listed.push((end, next));
        }
        let goes_on = |last: &mut Kept| last.end == next && next - last.start < segment_bytes;
        let current = kept.pop_if(goes_on);
        for segment in &kept {
            self.found.sealed.push((segment.start, segment.end));
            self.found.unindexed.extend(segment.is_good.then_some(segment.start));
            listed.push((segment.start, segment.end));
        }
        listed.sort_unstable();
        self.found.next_position = next;
        self.found.segment = current.map_or(next, |segment| segment.start);
    }

    /// Reads one tail segment. Unless it is known to be durable, a synced copy is read and replaces it.
    fn tail_segment(&mut self, start: u64, later: &[u64]) -> Result<(Kept, TailEnd), RecoveryError> {
        let file = FileName::Segment(start);
        known_version(Scan::tail(file, start).head(self.storage)?, file)?;
        let source = if self.mode.copies && self.is_unsure(start)? { self.secure(start)? } else { file };
        let (kept, how) = self.read_tail_segment(source, start, later)?;
        if kept.end == start {
            self.storage.remove(source)?;
            self.storage.remove(file)?;
            return Ok((kept, how));
        }
        // Truncate preallocated space and torn bytes, so that nothing stale follows the next record.
        let length = SEGMENT_HEADER_BYTES as u64 + (kept.end - start);
        if self.storage.read_at(source, length, 1)?.is_some_and(|beyond| !beyond.is_empty()) {
            self.storage.truncate(source, length)?;
            self.storage.sync(source)?;
        }
        if source != file {
            self.storage.rename(source, file)?;
        }
        Ok((kept, how))
    }

    /// Replays the valid records of a tail segment, up to the end of the log.
    fn read_tail_segment(
        &mut self,
        source: FileName,
        start: u64,
        later: &[u64],
    ) -> Result<(Kept, TailEnd), RecoveryError> {
        let mut scan = Scan::tail(source, start);
        let mut kept = Kept { start, end: start, is_good: true };
        let next = later.first().copied().unwrap_or(u64::MAX);
        loop {
            match scan.next(self.storage)? {
                Found::Record(location, record) => {
                    kept.end = location.end();
                    self.tell(start, location, record);
                }
                Found::Unknown(location) => return Err(unknown(FileName::Segment(start), location)),
                Found::End => return Ok((kept, TailEnd::Whole)),
                // Unused preallocated space.
                Found::Bad(bad) if bad.position == next => return Ok((kept, TailEnd::Whole)),
                Found::Bad(bad) if self.is_torn(bad.position, Some((source, start)), later)? => {
                    if self.mode.planted.is(Mutant::TornTailServed) {
                        continue;
                    }
                    let written = written_past(self.storage, source, start, bad.position)?;
                    if written > 0 && !is_unfinished(self.storage, source, start, bad.position, written)? {
                        (self.note_hole)(self.storage)?;
                    }
                    self.found.cut_bytes += written;
                    return Ok((kept, TailEnd::Torn));
                }
                Found::Bad(bad) => {
                    kept.end = bad.end.min(next);
                    kept.is_good = false;
                    let extent = (bad.position, kept.end);
                    match bad.lost {
                        Lost::Of(shard) => self.damaged(start, extent, Some(shard), bad.what),
                        Lost::Unknown => self.damaged(start, extent, None, bad.what),
                        Lost::Mark => {}
                    }
                    if kept.end == next {
                        return Ok((kept, TailEnd::Whole));
                    }
                }
            }
        }
    }

    /// Whether a segment extends beyond the position known to be durable.
    fn is_unsure(&mut self, start: u64) -> io::Result<bool> {
        if self.durable == u64::MAX {
            return Ok(true);
        }
        Ok(self.durable <= start
            || written_past(self.storage, FileName::Segment(start), start, self.durable)? > 0)
    }

    /// Makes a segment's readable contents durable. Returns the file that holds them.
    fn secure(&mut self, start: u64) -> io::Result<FileName> {
        match self.copy(start) {
            Err(error) if is_full(&error) => {}
            outcome => return outcome,
        }
        let file = FileName::Segment(start);
        log::warn!("the disk is full: {} is written anew in its place instead of copied", file.to_text());
        self.storage.remove(file.draft())?;
        let marked = highest_watermark(self.storage, Scan::tail(file, start))?;
        let mut offset = match self.durable.max(marked) {
            durable if durable > start && durable < u64::MAX => {
                SEGMENT_HEADER_BYTES as u64 + (durable - start)
            }
            _ => 0,
        };
        loop {
            let piece = self.storage.read_at(file, offset, PIECE_BYTES)?.unwrap_or_default();
            if piece.is_empty() {
                return Ok(file);
            }
            match self.storage.overwrite(file, offset, &piece) {
                // A copy-on-write file system. It does not keep serving pages that it failed to write, so a sync is
                // enough (Rebello et al., "Can applications recover from fsync failures?", 2020).
                Err(error) if is_full(&error) => return self.storage.sync(file).map(|()| file),
                outcome => outcome?,
            }
            offset += piece.len() as u64;
        }
    }

    /// Copies a segment to a temporary file, and syncs the copy.
    fn copy(&mut self, start: u64) -> io::Result<FileName> {
        let (file, draft) = (FileName::Segment(start), FileName::SegmentDraft(start));
        self.storage.append(draft, &segment_header(start))?;
        let mut offset = SEGMENT_HEADER_BYTES as u64;
        loop {
            let piece = self.storage.read_at(file, offset, PIECE_BYTES)?.unwrap_or_default();
            if piece.is_empty() {
                break;
            }
            self.storage.append(draft, &piece)?;
            offset += piece.len() as u64;
        }
        self.storage.sync(draft)?;
        Ok(draft)
    }

    /// Whether bad bytes at `position` were never known to be durable. If necessary, searches the rest of the current
    /// segment and the `later` ones for a batch record that says they had been synced.
    fn is_torn(
        &mut self,
        position: u64,
        reading: Option<(FileName, u64)>,
        later: &[u64],
    ) -> Result<bool, RecoveryError> {
        if position >= self.durable && !self.knows_all {
            let rest = reading.map(|(file, start)| Scan::tail(file, start).from(position));
            let later = later.iter().map(|&start| Scan::tail(FileName::Segment(start), start));
            for scan in rest.into_iter().chain(later) {
                self.durable = self.durable.max(highest_watermark(self.storage, scan)?);
            }
            self.knows_all = true;
        }
        Ok(position >= self.durable)
    }

    /// Removes the segments after the end of the log.
    fn cut(&mut self, starts: &[u64]) -> io::Result<()> {
        for &start in starts {
            let file = FileName::Segment(start);
            let written = written_past(self.storage, file, start, start)?;
            if written > 0 {
                (self.note_hole)(self.storage)?;
            }
            self.found.cut_bytes += written;
            self.storage.remove(file)?;
        }
        Ok(())
    }
}

/// The highest log position that any batch record in the rest of a scan reports as synced; 0 if there is none.
fn highest_watermark(storage: &mut impl Storage, mut scan: Scan) -> io::Result<u64> {
    let mut highest = 0;
    loop {
        match scan.next(storage)? {
            Found::Record(_, Record::Batch { watermark }) => highest = highest.max(watermark),
            Found::Record(_, Record::Merge(_) | Record::Staged(_) | Record::Commit(_))
            | Found::Record(_, Record::Shelf(_) | Record::Settled(_))
            | Found::Bad(_)
            | Found::Unknown(_) => {}
            Found::End => return Ok(highest),
        }
    }
}

/// Whether the `written` bytes at `position` can be a record whose write was interrupted: the file ends within the
/// record, or has only zeros from the start of a block within it.
fn is_unfinished(
    storage: &mut impl Storage,
    file: FileName,
    start: u64,
    position: u64,
    written: u64,
) -> io::Result<bool> {
    let offset = (position - start).saturating_add(SEGMENT_HEADER_BYTES as u64);
    let front = storage.read_at(file, offset, RECORD_HEADER_BYTES)?.unwrap_or_default();
    let end =
        offset + read_record_head(&front, position).map_or(RECORD_HEADER_BYTES, |head| head.bytes) as u64;
    let is_cut_short = storage.read_at(file, end - 1, 1)?.is_none_or(|last| last.is_empty());
    Ok(is_cut_short || (offset + written).next_multiple_of(BLOCK_BYTES_MIN) < end)
}

/// The number of bytes in a segment from `position` on, excluding the preallocated zeros at its end.
fn written_past(storage: &mut impl Storage, file: FileName, start: u64, position: u64) -> io::Result<u64> {
    let (mut length, mut written) = (0, 0);
    loop {
        let offset = (position - start).saturating_add(SEGMENT_HEADER_BYTES as u64 + length);
        let piece = storage.read_at(file, offset, PIECE_BYTES)?.unwrap_or_default();
        if piece.is_empty() {
            return Ok(written);
        }
        if let Some(last) = piece.iter().rposition(|&byte| byte != 0) {
            written = length + last as u64 + 1;
        }
        length += piece.len() as u64;
    }
}
