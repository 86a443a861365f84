//! Salvage: what is needed of a damaged segment is found by way of the index, and written anew.
//!
//! ```text
//! damaged, sealed --> last words on keys, headers, notes on damage: written anew from memory
//!                 --> records that the index points to: read back, each by itself
//!                       whole --> written anew, as in compaction
//!                       lost  --> its tombstones, and values that memory has yet, are written anew;
//!                                 other values are marked, so that peers' copies take their place, and
//!                                 a last word on their key says that there were such
//! ```
//! Compaction reads a segment from its first record to its last, and damage ends that. Left as it is, a
//! damaged segment would stay as long as any one of its records is needed; and as long as it is the
//! oldest, the last word on every key that is forgotten would be needed, too.
//!
//! Each damaged segment is gone through once, and again after every round of the scrub: what could not
//! be read, or found no room, may have better luck then.

use crate::engine::index::outline::{Location, Outline, Stored, records_of, with_content};
use crate::engine::log::reads::Purpose;
use crate::engine::log::record::{BadStretch, MergeRecord, Record, ShelfRecord, read_record};
use crate::engine::read::{Loaded, Source};
use crate::engine::shards::next_shard;
use crate::engine::{Engine, ReadFault, Stretch};
use crate::limits::{SCAN_BYTES, SWEEP_KEYS_PER_TURN};
use crate::types::{Key, KeyspaceId, SectorId, Shard};
use crate::version::{Content, VersionVector};
use bytes::Bytes;

/// Records read back at once: far fewer than may be queued.
const RECORDS_AT_ONCE: usize = 64;

/// The damaged segment that is being gone through, if there is one.
#[derive(Debug, Default)]
pub(crate) struct Salvage {
    sweep: Option<Sweep>,
    /// Records that are being read back.
    reading: usize,
}

/// How far the index has been searched for what lies in a segment.
#[derive(Debug)]
struct Sweep {
    start: u64,
    end: u64,
    /// What memory has all of was written anew.
    is_restated: bool,
    shard: Shard,
    after: Option<Key>,
}

impl Sweep {
    fn new((start, end): (u64, u64)) -> Self {
        Self { start, end, is_restated: false, shard: (KeyspaceId(0), SectorId(0)), after: None }
    }

    fn covers(&self, location: Location) -> bool {
        (self.start..self.end).contains(&location.position)
    }

    /// The segment's records that an object needs. One that a reader has found lost is tried once more.
    fn records(&self, outline: &Outline) -> impl Iterator<Item = Location> {
        records_of(outline).map(|(location, _)| location).filter(|location| self.covers(*location))
    }
}

impl Engine {
    /// Goes on with a damaged segment, a few records at a time.
    pub(in crate::engine) fn salvage_on(&mut self) {
        if self.salvage.reading > 0 || self.compaction.is_behind() || self.quarantine.is_unsettled() {
            return;
        }
        if self.salvage.sweep.is_none() {
            self.salvage.sweep = self.segments.next_to_salvage(self.log.watermark()).map(Sweep::new);
        }
        let Some(mut sweep) = self.salvage.sweep.take() else { return };
        if !sweep.is_restated {
            sweep.is_restated = self.restate(&sweep);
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

    /// Writes anew what the segment says that memory has all of, some of it. Whether that was the rest.
    fn restate(&mut self, sweep: &Sweep) -> bool {
        let valueless = self.valueless.iter().filter(|(_, location)| sweep.covers(*location));
        let valueless: Vec<(Shard, Key)> =
            valueless.map(|(of, _)| of.clone()).take(SWEEP_KEYS_PER_TURN).collect();
        let shelves = self.shelf_records.values().filter(|(_, location)| sweep.covers(*location));
        let shelves: Vec<ShelfRecord> =
            shelves.map(|(record, _)| *record).take(SWEEP_KEYS_PER_TURN).collect();
        let settled = self.quarantine.settled_at(|location| sweep.covers(location));
        let settled: Vec<BadStretch> = settled.take(SWEEP_KEYS_PER_TURN).collect();
        let most = valueless.len().max(shelves.len()).max(settled.len());
        for (shard, key) in valueless {
            self.write_valueless(shard, &key);
        }
        shelves.into_iter().for_each(|shelf| self.write_shelf(shelf, false));
        settled.into_iter().for_each(|stretch| self.write_settled(stretch));
        most < SWEEP_KEYS_PER_TURN
    }

    /// Records of the segment that the index needs, of a few keys; and whether those were the last keys.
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

    /// Takes a record that was read back by itself.
    pub(in crate::engine) fn salvage_with(
        &mut self,
        stretch: Stretch,
        shard: Shard,
        key: &Key,
        result: Result<Bytes, ReadFault>,
    ) {
        self.salvage.reading = self.salvage.reading.saturating_sub(1);
        let record = result.and_then(|bytes| match read_record(&bytes, stretch.position) {
            Ok((Record::Merge(merge), _)) => Ok(merge),
            Ok(_) | Err(_) => Err(ReadFault::Damaged),
        });
        let live = self.segments.get(stretch.segment).map_or(0, |segment| segment.live);
        let has_room = self.compaction.has_room_for(live);
        match record {
            Ok(merge) if has_room => self.rewrite_merge(stretch.position, merge),
            // Another round may find more room, or a disk that answers.
            Ok(_) | Err(ReadFault::Busy | ReadFault::Failed) => {}
            Err(fault @ (ReadFault::Missing | ReadFault::Damaged)) => {
                let location = Location { position: stretch.position, bytes: stretch.length };
                self.lose_record(location, (shard, key), fault, has_room);
            }
        }
    }

    /// A record is lost: what memory has of it is written anew, and its other values are marked.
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
                Source::Here(content) => remembered.push(with_content(sibling, content)),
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

    /// Values of a record that are marked as lost lie nowhere from now on: their segment need not stay for
    /// them. The key's next record names them, which is how a start knows of them. One that expires stays until
    /// then, for a start would not know when. Whether there are any.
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
