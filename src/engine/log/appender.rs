//! The log's end: the batch of the present turn, positions, tickets, and how far the disk is.

use super::record::{Record, write_record};
use crate::engine::settings::Settings;
use crate::engine::{DiskEvent, DiskRequest, FileName, Location, Ticket};
use crate::limits::{WAITING_BYTES_MAX, WAITING_REQUESTS_MAX};
use crate::ring::Durability;
use crate::wire::codec::Writer;
use bytes::Bytes;
use std::collections::VecDeque;

/// Records of this turn, and what was handed to the disk and not yet reported back.
#[derive(Debug)]
pub(crate) struct Appender {
    batch: Writer,
    /// Whether something in the batch waits to be synced.
    batch_sync: bool,
    /// Log position of the batch's first byte, and of the next record.
    batch_position: u64,
    next_position: u64,
    /// The segment that records go to, and the greatest length at which the next one is begun.
    segment: u64,
    segment_bytes: u64,
    segment_salt: u64,
    /// The next batch begins another segment, however short this one is.
    is_sealed: bool,
    /// The number of the next disk request.
    next_ticket: Ticket,
    /// Requests given out and not yet reported, with the log position after each.
    unwritten: VecDeque<(Ticket, u64)>,
    unsynced: VecDeque<(Ticket, u64)>,
    written: Ticket,
    synced: Ticket,
    /// The first request of a segment that no manifest names yet.
    unnamed: Option<Ticket>,
    /// Such requests, each with that of the manifest that names the segment: until this is there nothing
    /// from the former on counts as written, for if the file were lost nobody could tell.
    naming: VecDeque<(Ticket, Ticket)>,
    /// Log positions up to which everything is known to be written, and synced.
    written_position: u64,
    watermark: u64,
}

/// Where a record went.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Appended {
    pub(crate) location: Location,
    /// A segment was begun with it.
    pub(crate) began: Option<u64>,
}

impl Appender {
    /// A log that goes on at `position`, in the segment that begins at `segment`: if that is the
    /// very same, it is yet to be made.
    pub(crate) fn new((position, segment): (u64, u64), settings: Settings) -> Self {
        Self {
            batch: Writer::default(),
            batch_sync: false,
            batch_position: position,
            next_position: position,
            segment,
            segment_bytes: settings.segment_bytes,
            segment_salt: settings.segment_salt,
            is_sealed: false,
            next_ticket: Ticket(1),
            unwritten: VecDeque::new(),
            unsynced: VecDeque::new(),
            written: Ticket(0),
            synced: Ticket(0),
            unnamed: None,
            naming: VecDeque::new(),
            written_position: position,
            watermark: position,
        }
    }

    /// Adds a record to the turn's batch.
    pub(crate) fn append(&mut self, record: &Record, sync: bool) -> Appended {
        self.append_with(sync, |batch, position| write_record(batch, position, record))
    }

    /// Adds what `write` writes, given the log position.
    pub(crate) fn append_with(
        &mut self,
        sync: bool,
        write: impl FnOnce(&mut Writer, u64) -> u64,
    ) -> Appended {
        let mut began = None;
        if self.batch.is_empty() {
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

    /// The length at which the present segment is left. While one is begun, writes wait for several syncs. The
    /// owners of a key write as much as each other: with the same lengths all would do so at once, and no quorum
    /// could answer meanwhile.
    pub(crate) fn full_length(&self) -> u64 {
        let number = self.segment_salt.wrapping_mul(self.segment.wrapping_add(1));
        // Its highest bits are as good as random (Knuth, TAOCP 3, section 6.4).
        let part = number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 48;
        self.segment_bytes - ((self.segment_bytes / 4).saturating_mul(part) >> 16)
    }

    /// Leaves the segment for another one with the next batch.
    pub(crate) fn seal(&mut self) {
        self.is_sealed = true;
    }

    /// Log position after the last record.
    pub(crate) fn end(&self) -> u64 {
        self.next_position
    }

    /// Log position up to which everything can be read from the disk.
    pub(crate) fn written_position(&self) -> u64 {
        self.written_position
    }

    /// Whether so much waits to be written that nothing should be added.
    pub(crate) fn is_behind(&self) -> bool {
        self.next_position - self.written_position > WAITING_BYTES_MAX
            || self.unwritten.len() > WAITING_REQUESTS_MAX
    }

    /// Log position up to which everything is durable.
    pub(crate) fn watermark(&self) -> u64 {
        self.watermark
    }

    /// The turn's records as one disk request, if there are any.
    pub(crate) fn take_batch(&mut self) -> Option<DiskRequest> {
        if self.batch.is_empty() {
            return None;
        }
        let bytes = self.batch.take_bytes();
        let position = std::mem::replace(&mut self.batch_position, self.next_position);
        let sync = std::mem::take(&mut self.batch_sync);
        let (ticket, segment) = (self.ticket(), self.segment);
        if position == segment {
            self.unnamed.get_or_insert(ticket);
        }
        Some(DiskRequest::Append { ticket, segment, position, bytes, sync })
    }

    /// A request to replace the manifest by one that names every segment begun so far.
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

    /// The number of the request given out last.
    pub(crate) fn last_request(&self) -> Ticket {
        Ticket(self.next_ticket.0.saturating_sub(1))
    }

    /// The request that will carry, or carried, the latest record.
    pub(crate) fn last_record(&self) -> Ticket {
        if self.batch.is_empty() { self.last_request() } else { self.next_ticket }
    }

    /// Takes note of how far the disk has got.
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
            // Room on the disk is the node's concern.
            DiskEvent::Full | DiskEvent::Room | DiskEvent::Free(_) => {}
        }
    }

    /// The last request up to this one of which no segment waits for its manifest.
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

    /// Whether what this ticket covers can be read from the disk.
    pub(crate) fn is_written(&self, ticket: Ticket) -> bool {
        self.written >= ticket
    }

    /// Whether what this ticket covers may be acknowledged.
    pub(crate) fn is_durable(&self, ticket: Ticket, durability: Durability) -> bool {
        match durability {
            Durability::Sync => self.synced >= ticket,
            Durability::Os => self.written >= ticket,
            Durability::Memory => true,
        }
    }
}

/// The position after the last request that is done, all done ones being taken off the queue.
fn reached(queue: &mut VecDeque<(Ticket, u64)>, ticket: Ticket, mut position: u64) -> u64 {
    while queue.front().is_some_and(|entry| entry.0 <= ticket) {
        position = queue.pop_front().map_or(position, |entry| entry.1);
    }
    position
}
