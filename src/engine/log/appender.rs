//! Buffers the records appended in one iteration (turn) of the event loop, assigns their log positions, and tracks
//! which disk requests are written and synced.
//!
//! A turn's records are one batch, unless they fill a segment. The rest then goes to the next segment, in another
//! batch. A segment of unbounded size could have more live bytes than a full disk has space to rewrite.

use super::record::{Record, write_record};
use crate::limits::WAITING_BYTES_MAX;
use crate::settings::Settings;
use crate::{DiskEvent, DiskRequest, FileName, Location, Ticket};
use bytes::Bytes;
use gtstore_protocol::limits::{LOOP_WRITE_BYTES_MAX, WAITING_REQUESTS_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::wire::codec::Writer;
use std::collections::VecDeque;

/// This turn's records, and the disk requests in flight.
#[derive(Debug)]
pub(crate) struct Appender {
    batch: Writer,
    /// The earlier batches of this turn, each of which has filled its segment.
    filled: Vec<DiskRequest>,
    /// Whether the batch must go on even if it fills its segment.
    pub(crate) keeps_batch: bool,
    /// The previous batch. Its buffer is reused once the disk is done with it, because fresh memory costs page faults.
    previous: Bytes,
    /// Whether something in the batch waits to be synced.
    batch_sync: bool,
    /// `batch_position` is the log position of the batch's first byte, and `next_position` that of the next record.
    batch_position: u64,
    next_position: u64,
    /// The open segment's start, and the settings that decide when it is sealed.
    segment: u64,
    segment_bytes: u64,
    segment_salt: u64,
    /// Whether the next batch must begin a new segment, even if the open one is not full.
    is_sealed: bool,
    /// The number of the next disk request.
    next_ticket: Ticket,
    /// Requests in flight, each with the log position after it.
    unwritten: VecDeque<(Ticket, u64)>,
    unsynced: VecDeque<(Ticket, u64)>,
    written: Ticket,
    synced: Ticket,
    /// The first disk request of the oldest new segment that no manifest covers yet.
    unnamed: Option<Ticket>,
    /// Pairs of a new segment's first request and the manifest request that covers the segment. Nothing from the
    /// first on counts as written until the second completes, because losing the file would be undetectable.
    naming: VecDeque<(Ticket, Ticket)>,
    /// The log positions up to which everything is known to be written (`written_position`) and synced (`watermark`).
    written_position: u64,
    watermark: u64,
    /// The limit on the bytes of records that wait to be written. Beyond it, the node refuses writes until the disk has
    /// caught up.
    pub(crate) waiting_bytes_max: u64,
    planted: Planted,
}

/// The result of appending a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Appended {
    pub(crate) location: Location,
    /// The start of the new segment, if the record opened one.
    pub(crate) began: Option<u64>,
}

impl Appender {
    /// Continues a log at `position` in the segment that starts at `segment`. If the two are equal, the segment's
    /// file does not exist yet.
    pub(crate) fn new((position, segment): (u64, u64), settings: Settings) -> Self {
        Self {
            batch: Writer::default(),
            filled: Vec::new(),
            keeps_batch: false,
            previous: Bytes::new(),
            batch_sync: false,
            batch_position: position,
            next_position: position,
            segment,
            segment_bytes: settings.segment_bytes,
            segment_salt: settings.segment_salt,
            is_sealed: false,
            next_ticket: Ticket(1),
            waiting_bytes_max: WAITING_BYTES_MAX,
            unwritten: VecDeque::new(),
            unsynced: VecDeque::new(),
            written: Ticket(0),
            synced: Ticket(0),
            unnamed: None,
            naming: VecDeque::new(),
            written_position: position,
            watermark: position,
            planted: settings.planted,
        }
    }

    /// Adds a record to the turn's batch through `write(batch, position)`, which returns the record's length.
    pub(crate) fn append_with(
        &mut self,
        sync: bool,
        write: impl FnOnce(&mut Writer, u64) -> u64,
    ) -> Appended {
        let mut began = None;
        if self.next_position - self.segment >= self.segment_bytes {
            self.end_filled_batch();
        }
        if self.batch.is_empty() {
            self.batch = Writer::reusing(std::mem::take(&mut self.previous));
            let length = self.next_position - self.segment;
            let is_sealed = std::mem::take(&mut self.is_sealed);
            if length == 0 || length >= self.full_length() || is_sealed {
                self.segment = self.next_position;
                began = Some(self.segment);
            }
            let mark = Record::Batch { watermark: self.watermark };
            self.next_position += write_record(&mut self.batch, self.next_position, &mark);
        }
        let position = self.next_position;
        let bytes = write(&mut self.batch, position);
        self.next_position += bytes;
        self.batch_sync |= sync;
        let location = Location { position, bytes: u32::try_from(bytes).unwrap_or(u32::MAX) };
        Appended { location, began }
    }

    /// Ends a batch that has filled its segment.
    #[cold]
    fn end_filled_batch(&mut self) {
        if self.keeps_batch || self.planted.is(Mutant::OverfillSegment) {
            return;
        }
        // A caller may wait for the turn's last record, because an earlier one has asked for a sync.
        let (sync, request) = (self.batch_sync, self.end_batch());
        self.filled.extend(request);
        self.batch_sync = sync;
    }

    /// The length at which the open segment is sealed. It varies by node because opening a segment stalls writes
    /// for several syncs. Replicas write at the same rate, so with equal lengths all would stall at once and no
    /// quorum could answer.
    pub(crate) fn full_length(&self) -> u64 {
        let number = self.segment_salt.wrapping_mul(self.segment.wrapping_add(1));
        // Multiplicative hashing: the high bits are well mixed (Knuth, TAOCP 3, section 6.4).
        let part = number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 48;
        self.segment_bytes - ((self.segment_bytes / 4).saturating_mul(part) >> 16)
    }

    /// Makes the next batch open a new segment.
    pub(crate) fn seal(&mut self) {
        self.is_sealed = true;
    }

    /// Whether a [seal](Self::seal) still waits for the next batch.
    pub(crate) fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    /// The bytes of the records that are not written yet, and of the buffer that is kept for the next batch.
    pub(crate) fn buffer_bytes(&self) -> u64 {
        self.next_position - self.written_position + self.previous.len() as u64
    }

    /// The start of the segment that has the last record.
    pub(crate) fn open_segment(&self) -> u64 {
        self.segment
    }

    /// Log position after the last record.
    pub(crate) fn end(&self) -> u64 {
        self.next_position
    }

    /// Log position up to which everything can be read from the disk.
    pub(crate) fn written_position(&self) -> u64 {
        self.written_position
    }

    /// Whether the write backlog exceeds its limit in bytes or requests.
    pub(crate) fn is_behind(&self) -> bool {
        self.next_position - self.written_position > self.waiting_bytes_max
            || self.unwritten.len() > WAITING_REQUESTS_MAX
    }

    /// Log position up to which everything is durable.
    pub(crate) fn watermark(&self) -> u64 {
        self.watermark
    }

    /// The oldest request that is not synced.
    pub(crate) fn oldest_unsynced(&self) -> Option<Ticket> {
        self.unsynced.front().map(|&(ticket, _)| ticket)
    }

    /// The turn's records, as one disk request for each segment.
    pub(crate) fn take_batch(&mut self) -> impl Iterator<Item = DiskRequest> + use<> {
        std::mem::take(&mut self.filled).into_iter().chain(self.end_batch())
    }

    fn end_batch(&mut self) -> Option<DiskRequest> {
        if self.batch.is_empty() {
            return None;
        }
        let bytes = std::mem::take(&mut self.batch).into_bytes();
        self.previous = if bytes.len() <= LOOP_WRITE_BYTES_MAX { bytes.clone() } else { Bytes::new() };
        let position = std::mem::replace(&mut self.batch_position, self.next_position);
        let sync = std::mem::take(&mut self.batch_sync);
        let (ticket, segment) = (self.ticket(), self.segment);
        if position == segment {
            self.unnamed.get_or_insert(ticket);
        }
        Some(DiskRequest::Append { ticket, segment, position, bytes, sync })
    }

    /// A request to write `manifest`, which must cover every segment begun so far.
    pub(crate) fn name_segments(&mut self, manifest: Bytes) -> DiskRequest {
        let request = self.replace(FileName::Manifest, manifest);
        let named = self.unnamed.take().map(|first| (first, self.last_request()));
        self.naming.extend(named);
        request
    }

    /// A request to replace a small file whole, in order with the log.
    pub(crate) fn replace(&mut self, file: FileName, bytes: Bytes) -> DiskRequest {
        DiskRequest::Replace { ticket: self.ticket(), file, bytes }
    }

    /// A request to remove files, once everything before it is durable.
    pub(crate) fn remove(&mut self, files: Vec<FileName>) -> DiskRequest {
        DiskRequest::Remove { ticket: self.ticket(), files }
    }

    fn ticket(&mut self) -> Ticket {
        let ticket = self.next_ticket;
        self.next_ticket = Ticket(ticket.0 + 1);
        self.unwritten.push_back((ticket, self.batch_position));
        self.unsynced.push_back((ticket, self.batch_position));
        ticket
    }

    /// The ticket of the latest disk request.
    pub(crate) fn last_request(&self) -> Ticket {
        Ticket(self.next_ticket.0.saturating_sub(1))
    }

    /// The request that will carry, or carried, the latest record.
    pub(crate) fn last_record(&self) -> Ticket {
        if self.batch.is_empty() { self.last_request() } else { self.next_ticket }
    }

    /// Records the disk's progress.
    pub(crate) fn on_disk(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Written(ticket) => {
                let ticket = self.named(ticket);
                self.note_written(ticket);
            }
            DiskEvent::Synced(ticket) => {
                let ticket = self.named(ticket);
                self.note_written(ticket);
                self.synced = self.synced.max(ticket);
                self.watermark = reached(&mut self.unsynced, ticket, self.watermark);
            }
            // The node handles disk space.
            DiskEvent::Full | DiskEvent::Room | DiskEvent::Free(_) | DiskEvent::Size(_) => {}
        }
    }

    /// Limits the disk's reported progress. If a new segment is not covered by a manifest yet, returns the ticket just
    /// before that segment's first write, and otherwise `ticket`.
    fn named(&mut self, ticket: Ticket) -> Ticket {
        while self.naming.pop_front_if(|(_, manifest)| *manifest <= ticket).is_some() {}
        match self.naming.front() {
            Some((first, _)) if *first <= ticket => Ticket(first.0.saturating_sub(1)),
            Some(_) | None => ticket,
        }
    }

    fn note_written(&mut self, ticket: Ticket) {
        self.written = self.written.max(ticket);
        self.written_position = reached(&mut self.unwritten, ticket, self.written_position);
    }

    /// Whether the records up to `ticket` can be read from disk.
    pub(crate) fn is_written(&self, ticket: Ticket) -> bool {
        self.written >= ticket
    }

    /// Whether the writes up to `ticket` may be acknowledged.
    pub(crate) fn is_durable(&self, ticket: Ticket, durability: Durability) -> bool {
        match durability {
            Durability::Sync => self.synced >= ticket,
            Durability::Os => self.written >= ticket,
            Durability::Memory => true,
        }
    }
}

/// Pops the requests up to `ticket` and returns the log position after the last of them.
fn reached(queue: &mut VecDeque<(Ticket, u64)>, ticket: Ticket, mut position: u64) -> u64 {
    while queue.front().is_some_and(|entry| entry.0 <= ticket) {
        position = queue.pop_front().map_or(position, |entry| entry.1);
    }
    position
}
