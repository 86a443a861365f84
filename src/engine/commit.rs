//! Turns log records into disk requests: appends them, counts live bytes, and reports what is durable.
//!
//! At the end of each turn of the event loop, the node takes the batch of records first, then the other disk requests.

use super::index::outline::{Location, Outline, records_of};
use super::log::appender::Appended;
use super::log::record::{Record, write_record};
use super::storage::FileName;
use super::{DiskRequest, Engine, Intent, Ticket};
use bytes::Bytes;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::{Durability, Level};
use gtstore_protocol::wire::codec::Writer;

impl Engine {
    /// Adds a record to the turn's batch and updates the segment table.
    pub(super) fn append(&mut self, record: &Record, sync: bool) -> Location {
        self.append_with(sync, |batch, position| write_record(batch, position, record))
    }

    /// Like [`append`](Self::append), through `write(batch, position)`, which returns the bytes that it has written.
    #[inline]
    pub(super) fn append_with(
        &mut self,
        sync: bool,
        write: impl FnOnce(&mut Writer, u64) -> u64,
    ) -> Location {
        let appended = self.log.append_with(sync, write);
        self.note_appended(&appended);
        appended.location
    }

    fn note_appended(&mut self, appended: &Appended) {
        if let Some(start) = appended.began {
            self.segments.open(start);
            if !self.settings.planted.is(Mutant::CommitAcrossSegments) {
                self.committable.clear();
            }
            // Write a manifest for the new segment, because recovery can detect the loss of a segment only if a
            // manifest covers it. No manifest may be written while damage that recovery has found is unhandled. The one
            // that is written after the damage has been handled covers this segment too.
            if !self.quarantine.is_unsettled() && !self.settings.planted.is(Mutant::UnnamedSegment) {
                self.write_manifest();
            }
        }
        self.segments.grow(self.log.end());
    }

    /// Updates the live bytes per segment after an object changed from `before` to `after`.
    pub(super) fn account(&mut self, before: Option<&Outline>, after: &Outline) {
        let old: Vec<(Location, Option<u64>)> = before.map(records_of).into_iter().flatten().collect();
        let new: Vec<(Location, Option<u64>)> = records_of(after).collect();
        for &(location, hour) in old.iter().filter(|entry| !new.contains(entry)) {
            self.segments.drop_live(location, hour);
        }
        for &(location, hour) in new.iter().filter(|entry| !old.contains(entry)) {
            self.segments.add_live(location, hour);
        }
        self.emptied.note(after.siblings());
    }

    /// Queues a manifest update, to follow the turn's batch.
    pub(super) fn write_manifest(&mut self) {
        if self.intents.last() != Some(&Intent::Manifest) {
            self.intents.push(Intent::Manifest);
        }
    }

    /// Makes all later manifests carry at least this cluster level. The log writer itself raises the level of the
    /// manifest on disk before it stores a cluster table of a higher level.
    pub fn raise_level(&mut self, level: Level) {
        self.segments.level = self.segments.level.max(level);
    }

    /// The request that writes the manifest as of the last batch. The writer syncs that batch first.
    fn name_segments(&mut self) -> DiskRequest {
        let manifest = self.segments.manifest(self.log.end());
        self.segments.note_manifest(manifest.high_water);
        self.log.name_segments(manifest.encode())
    }

    /// The final request of a clean shutdown; call it after the last batch. It records that the whole log is
    /// durable, so the next start need not copy the tail.
    pub fn close(&mut self) -> Option<DiskRequest> {
        if self.quarantine.is_unsettled() {
            return None;
        }
        Some(self.name_segments())
    }

    /// The turn's records, as one disk request for each segment.
    pub fn take_batch(&mut self) -> impl Iterator<Item = DiskRequest> + use<> {
        self.log.take_batch()
    }

    /// Takes the queued manifest updates and file removals, in order. They must be sent to the disk after the batch.
    pub fn take_requests(&mut self) -> impl Iterator<Item = DiskRequest> {
        let intents = std::mem::take(&mut self.intents).into_iter();
        intents.map(|intent| match intent {
            Intent::Manifest => self.name_segments(),
            Intent::Remove(files) => {
                let request = self.log.remove(files);
                self.purge.removal = self.log.last_request();
                request
            }
        })
    }

    /// A request to replace a small file whole, in order with the log.
    ///
    /// Take the turn's batch first: a ticket covers everything before it.
    pub fn replace(&mut self, file: FileName, bytes: Bytes) -> DiskRequest {
        self.log.replace(file, bytes)
    }

    /// A request that holds all later ones back until all earlier ones are durable. Take the turn's batch first.
    pub fn barrier(&mut self) -> DiskRequest {
        self.log.remove(Vec::new())
    }

    /// Requests a sync of all records so far, whatever their durability. Returns the ticket to wait for.
    pub fn request_sync(&mut self) -> Ticket {
        if !self.log.is_durable(self.log.last_record(), Durability::Sync) {
            self.append(&Record::Batch { watermark: self.log.watermark() }, true);
        }
        self.log.last_record()
    }

    /// The ticket of the latest disk request.
    #[must_use]
    pub fn last_request(&self) -> Ticket {
        self.log.last_request()
    }

    /// The log position up to which everything is known to be written. No write beyond it has been acknowledged.
    #[must_use]
    pub fn written_position(&self) -> u64 {
        self.log.written_position()
    }

    /// The oldest disk request that is not synced, if there is one.
    #[must_use]
    pub fn oldest_unsynced(&self) -> Option<Ticket> {
        self.log.oldest_unsynced()
    }

    /// The log position up to which everything is durable. Recovery finds at least this much.
    #[must_use]
    pub fn durable_position(&self) -> u64 {
        self.log.watermark()
    }

    /// Whether the writes up to `ticket` may be acknowledged.
    #[must_use]
    pub fn is_durable(&self, ticket: Ticket, durability: Durability) -> bool {
        self.log.is_durable(ticket, durability)
    }
}
