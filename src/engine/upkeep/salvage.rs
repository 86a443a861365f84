//! Salvage: finds a damaged segment's live records through the index and rewrites them.
//!
//! ```text
//! damaged, sealed --> valueless, shard state and `Settled` records: rewritten from memory
//!                 --> records that the index points to: read one by one
//!                       intact --> rewritten, as in compaction
//!                       lost   --> tombstones and cached values are rewritten; other values are marked
//!                                  as damaged, for peers to repair, and a new record lists their dots
//! ```
//! Compaction reads a segment sequentially and stops at damage. Without salvage, a damaged segment would stay while
//! any of its records is live. While it is the oldest segment, the record of every forgotten key would have to stay
//! too.
//!
//! Each damaged segment gets one pass, and another after every scrub round, in case a read error or lack of space
//! was temporary.

use crate::index::outline::{Location, Outline, Stored, records_of};
use crate::limits::{SCAN_BYTES, SWEEP_KEYS_PER_TURN};
use crate::log::reads::Purpose;
use crate::log::record::{BadStretch, MergeRecord, Record, ShelfRecord, read_record};
use crate::read::{Loaded, Source};
use crate::shards::next_shard;
use crate::{Engine, ReadFault, Stretch};
use bytes::Bytes;
use gtstore_protocol::types::{Key, Shard};
use gtstore_protocol::version::{Content, VersionVector};

/// Records read concurrently: well below the read queue's limit.
const RECORDS_AT_ONCE: usize = 64;

/// The salvage pass in progress, if any.
#[derive(Debug, Default)]
pub(crate) struct Salvage {
    sweep: Option<Sweep>,
    /// Reads in flight.
    reading: usize,
}

/// The progress of searching the index for one segment's records.
#[derive(Debug, Default)]
struct Sweep {
    start: u64,
    end: u64,
    /// Whether all records that can be rebuilt from memory have been rewritten.
    is_restated: bool,
    /// Where `restate` resumes its scan of the log records that hold a key's versions or removal but no value: the
    /// shard and key that it checked last. The key is `None` at the start.
    restated: (Shard, Option<Key>),
    shard: Shard,
    after: Option<Key>,
}

impl Sweep {
    fn new((start, end): (u64, u64)) -> Self {
        Self { start, end, ..Self::default() }
    }

    fn covers(&self, location: Location) -> bool {
        (self.start..self.end).contains(&location.position)
    }

    /// An object's records in this segment. Records already marked as damaged are retried.
    fn records(&self, outline: &Outline) -> impl Iterator<Item = Location> {
        records_of(outline).map(|(location, _)| location).filter(|location| self.covers(*location))
    }
}

impl Engine {
    /// Continues salvage, a few records at a time.
    pub(crate) fn salvage_on(&mut self) {
        if self.salvage_waits() {
            return;
        }
        if self.salvage.sweep.is_none() {
            self.salvage.sweep = self.segments.next_to_salvage(self.log.watermark()).map(Sweep::new);
        }
        let Some(mut sweep) = self.salvage.sweep.take() else { return };
        if !sweep.is_restated {
            sweep.is_restated = self.restate(&mut sweep);
            self.salvage.sweep = Some(sweep);
            return;
        }
        let (records, is_last) = self.find_records(&mut sweep);
        self.salvage.reading = records.len();
        for (shard, key, location) in records {
            let purpose = |stretch| Purpose::Salvage { stretch, shard, key };
            self.reads.scan(sweep.start, location.position, location.bytes, purpose);
        }
        if !is_last {
            self.salvage.sweep = Some(sweep);
        } else if let Some(segment) = self.segments.get_mut(sweep.start) {
            segment.is_salvaged = true;
        }
    }

    /// Whether a salvage pass is under way and is not waiting for the disk. The engine then sets a timer, because an
    /// idle node has few turns otherwise.
    pub(crate) fn is_salvage_due(&self) -> bool {
        self.salvage.sweep.is_some() && !self.salvage_waits()
    }

    fn salvage_waits(&self) -> bool {
        self.salvage.reading > 0 || self.compaction.is_behind() || self.quarantine.is_unsettled()
    }

    /// Rewrites a slice of the records that can be rebuilt from memory. Returns whether none are left.
    fn restate(&mut self, sweep: &mut Sweep) -> bool {
        let (first, after) = &sweep.restated;
        let valueless = self.valueless.iter_after(*first, after.as_deref()).take(SWEEP_KEYS_PER_TURN);
        let valueless: Vec<(Shard, Key, Location)> =
            valueless.map(|(shard, key, location)| (shard, Key::copy_from_slice(key), location)).collect();
        let shelves = self.shelf_records.values().filter(|(_, location)| sweep.covers(*location));
        let shelves: Vec<ShelfRecord> =
            shelves.map(|(record, _)| *record).take(SWEEP_KEYS_PER_TURN).collect();
        let settled = self.quarantine.settled_at(|location| sweep.covers(location));
        let settled: Vec<BadStretch> = settled.take(SWEEP_KEYS_PER_TURN).collect();
        let most = valueless.len().max(shelves.len()).max(settled.len());
        for (shard, key, location) in valueless {
            if sweep.covers(location) {
                self.write_valueless(shard, &key);
            }
            sweep.restated = (shard, Some(key));
        }
        shelves.into_iter().for_each(|shelf| self.write_shelf(shelf, false));
        settled.into_iter().for_each(|stretch| self.write_settled(stretch));
        most < SWEEP_KEYS_PER_TURN
    }

    /// Finds the segment's live records for the next slice of keys. Also returns whether the search is complete.
    fn find_records(&self, sweep: &mut Sweep) -> (Vec<(Shard, Key, Location)>, bool) {
        let (mut found, mut bytes, mut keys) = (Vec::new(), 0_u32, 0);
        while let Some(shard) = self.places(sweep.shard).next() {
            let from = sweep.after.take().filter(|_| shard == sweep.shard);
            sweep.shard = shard;
            let mut last = None;
            for (key, outline) in self.walk(shard, from.as_ref()) {
                if keys >= SWEEP_KEYS_PER_TURN || found.len() >= RECORDS_AT_ONCE || bytes >= SCAN_BYTES {
                    sweep.after = last.or_else(|| from.clone());
                    return (found, false);
                }
                keys += 1;
                for location in sweep.records(&outline) {
                    bytes = bytes.saturating_add(location.bytes);
                    found.push((shard, key.clone(), location));
                }
                last = Some(key);
            }
            match next_shard(shard) {
                Some(next) => sweep.shard = next,
                None => break,
            }
        }
        (found, true)
    }

    /// Handles the result of reading one record.
    pub(crate) fn salvage_with(
        &mut self,
        stretch: Stretch,
        shard: Shard,
        key: &Key,
        result: Result<Bytes, ReadFault>,
    ) {
        self.salvage.reading = self.salvage.reading.saturating_sub(1);
        let record = result.and_then(|bytes| match read_record(&bytes, stretch.position) {
            Ok((Record::Merge(merge) | Record::Staged(merge), _)) => Ok(merge),
            Ok(_) | Err(_) => Err(ReadFault::Damaged),
        });
        let live = self.segments.get(stretch.segment).map_or(0, |segment| segment.live);
        let has_room = self.can_rewrite(live);
        match record {
            Ok(merge) if has_room => self.rewrite_merge(stretch.position, merge),
            // The next pass retries.
            Ok(_) | Err(ReadFault::Busy | ReadFault::Failed) => {}
            Err(fault @ (ReadFault::Missing | ReadFault::Damaged)) => {
                let location = Location { position: stretch.position, bytes: stretch.length };
                self.lose_record(location, (shard, key), fault, has_room);
            }
        }
    }

    /// Handles a lost record: rewrites the siblings available in memory and marks the others as damaged.
    fn lose_record(
        &mut self,
        location: Location,
        (shard, key): (Shard, &Key),
        fault: ReadFault,
        has_room: bool,
    ) {
        let Some(outline) = self.outline(shard, key) else { return };
        let mut remembered = Vec::new();
        for sibling in outline.siblings().iter().filter(|held| held.content.location == Some(location)) {
            match self.source(sibling, &Loaded::new()) {
                Source::Here(Content::Value(_)) if !has_room => {}
                Source::Here(content) => remembered.push(sibling.with(content)),
                Source::OnDisk(_) | Source::Nowhere => {
                    self.note_unreadable(shard, key, sibling.dot, location, fault);
                }
            }
        }
        let record = MergeRecord {
            keyspace: shard.0,
            sector: shard.1,
            key: key.clone(),
            context: VersionVector::default(),
            kept: Vec::new(),
            added: remembered,
        };
        if self.unlink_lost(location, shard, key) && record.added.is_empty() {
            return self.write_valueless(shard, key);
        }
        self.rewrite_merge(location.position, record);
    }

    /// Clears the location of a record's damaged values, so that they do not keep the segment alive. The key's next
    /// record lists their dots for recovery. Values with an expiry keep their location, because recovery would not
    /// know the expiry. Returns whether any location was cleared.
    fn unlink_lost(&mut self, location: Location, shard: Shard, key: &Key) -> bool {
        let Some(before) = self.outline(shard, key) else { return false };
        let after = before.map(|sibling| {
            let is_lost = sibling.content.damaged
                && sibling.content.location == Some(location)
                && sibling.expiry.is_none();
            Stored { location: sibling.content.location.filter(|_| !is_lost), ..sibling.content }
        });
        if after == before {
            return false;
        }
        self.account(Some(&before), &after);
        self.index.install(shard, key, Some(&before), &after);
        true
    }
}
