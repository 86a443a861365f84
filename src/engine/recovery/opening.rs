//! Opens an engine: replays the log's records, without their values, to rebuild the index.
//!
//! Runs once at startup. Shards that have lost records go into [`quarantine`](super::quarantine).

use super::drops::Drops;
use super::quarantine::Quarantine;
use super::recover_noting_holes;
use crate::changes::Changes;
use crate::index::outline::{Kind, Location, Outline, Stored, records_of};
use crate::index::prefetch::Prefetch;
use crate::index::{HashedKey, Index};
use crate::log::appender::Appender;
use crate::log::reads::Reads;
use crate::log::record::{OutlineRecord, RecordOutline};
use crate::log::segments::Segments;
use crate::log::valueless::ValuelessRecords;
use crate::registers::Committable;
use crate::settings::Settings;
use crate::shard_map::ShardMap;
use crate::upkeep::compaction::Compaction;
use crate::upkeep::emptied::Emptied;
use crate::upkeep::headroom::Headroom;
use crate::upkeep::past::Past;
use crate::upkeep::purge::Purge;
use crate::upkeep::reclaim::Reclaim;
use crate::upkeep::salvage::Salvage;
use crate::upkeep::scrub::Scrub;
use crate::{Engine, Recovered, RecoveryError, Storage};
use gtstore_protocol::types::{Dot, Key, Stamp};
use gtstore_protocol::version::Sibling;

impl Engine {
    /// Recovers a data directory's log and rebuilds the index.
    ///
    /// # Errors
    /// An I/O error, or a log written in an unknown format.
    pub fn open(storage: &mut impl Storage, settings: Settings) -> Result<(Self, Recovered), RecoveryError> {
        Self::open_noting_holes(storage, settings, |_| Ok(()))
    }

    /// Like [`open`](Self::open). If the log's tail shows that the system has lost unsynced data, `note_hole` is called
    /// before that tail is cut, because no later recovery can notice the loss.
    ///
    /// # Errors
    /// As for `open`, or the error of `note_hole`.
    pub fn open_noting_holes<S: Storage>(
        storage: &mut S,
        settings: Settings,
        mut note_hole: impl FnMut(&mut S) -> std::io::Result<()>,
    ) -> Result<(Self, Recovered), RecoveryError> {
        let mut engine = Self {
            settings,
            index: Index::new(settings.cache_bytes),
            log: Appender::new((0, 0), settings),
            segments: Segments::new(settings.segment_bytes),
            reads: Reads::default(),
            intents: Vec::new(),
            valueless: ValuelessRecords::default(),
            committable: Committable::default(),
            changes: Changes::default(),
            past: Past::new(settings.reap_after_ms),
            emptied: Emptied::default(),
            compaction: Compaction::default(),
            headroom: Headroom::default(),
            reclaim: Reclaim::default(),
            purge: Purge::default(),
            scrub: Scrub::default(),
            salvage: Salvage::default(),
            quarantine: Quarantine::default(),
            shelf_records: ShardMap::default(),
            unreadable: 0,
        };
        let drops = Drops::find(storage)?;
        let found = recover_noting_holes(
            storage,
            settings.segment_bytes,
            settings.planted,
            &mut note_hole,
            &mut |group: &[RecordOutline]| {
                if group.len() > 1 {
                    engine.index.prefetch(group.iter().filter_map(key_of).map(|key| (key, Prefetch::Leaf)));
                }
                group.iter().filter(|record| !drops.voids(record)).for_each(|record| engine.replay(record));
                // Free the memory of removed keys during the replay, as the node did while it wrote this log. Otherwise
                // the replay could need more memory than the running node ever did.
                engine.index.defragment();
                engine.valueless.defragment();
            },
        )?;
        engine.log = Appender::new((found.next_position, found.segment), settings);
        engine.raise_level(found.level);
        engine.count_segments(&found);
        engine.find_untraced();
        engine.forget_settled();
        engine.note_damage(&found.damage);
        let damaged = found.damage.iter().map(|damage| damage.segment);
        engine.purge.missing =
            damaged.filter(|&start| start < found.segment && engine.segments.get(start).is_none()).collect();
        if found.owes_manifest && !engine.quarantine.is_unsettled() {
            engine.write_manifest();
        }
        Ok((engine, found))
    }

    /// Applies one log record, given without its values, to the index.
    fn replay(&mut self, told: &RecordOutline) {
        match &told.record {
            OutlineRecord::Merge { keyspace, sector, key, context, kept, added, .. } => {
                let shard = (*keyspace, *sector);
                if added.is_empty() {
                    let is_forgotten = kept.is_empty() && context.is_empty();
                    self.valueless.insert(shard, key, told.location, is_forgotten);
                } else {
                    self.valueless.remove(shard, key);
                }
                let spot = self.index.seek(shard, key);
                let before = self.index.outline_at(spot);
                if let ([], [sibling]) = (&kept[..], &added[..]) {
                    // The fast path, which nearly every record takes: one new sibling replaces the whole object.
                    let sibling = stored_at(sibling, told.location);
                    let mut context = context.clone();
                    context.add(sibling.dot);
                    return self.index.replace(
                        spot,
                        key,
                        before.as_ref(),
                        (context.entries(), &sibling),
                        None,
                    );
                }
                let held = |dot: Dot| {
                    before.as_ref().and_then(|outline| {
                        outline.siblings().iter().find(|sibling| sibling.dot == dot).cloned()
                    })
                };
                // A kept sibling that is unknown was either rewritten later in the log or lost. It counts as
                // damaged until its record appears.
                let unknown = Stored { kind: Kind::Value(0), location: None, slot: None, damaged: true };
                let mut siblings: Vec<Sibling<Stored>> = kept
                    .iter()
                    .map(|&dot| {
                        let lost = Sibling { dot, stamp: Stamp::default(), expiry: None, content: unknown };
                        held(dot).unwrap_or(lost)
                    })
                    .collect();
                siblings.extend(added.iter().map(|sibling| stored_at(sibling, told.location)));
                let after = Outline::from_parts(context.clone(), siblings);
                match before {
                    Some(before) if after.is_nothing() => self.index.remove(shard, key, &before),
                    None if after.is_nothing() => {}
                    before => self.index.install(shard, key, before.as_ref(), &after),
                }
            }
            OutlineRecord::Shelf(record) => {
                let shard = (record.keyspace, record.sector);
                // A strong shard's state record is written again with every change of its consensus state, and repeats
                // `dropped_below`. So drop keys only if that position has risen.
                if record.dropped_below
                    > self.shelf_records.get(&shard).map_or(0, |known| known.0.dropped_below)
                {
                    let said_at = |key: &Key| self.valueless.get(shard, key);
                    self.index.drop_older(shard, record.dropped_below, said_at);
                    self.valueless.remove_older(shard, record.dropped_below);
                }
                self.quarantine.replay(record);
                *self.shelf_records.slot(shard) = Some((*record, told.location));
            }
            OutlineRecord::Settled(stretch) => self.quarantine.replay_settled(*stretch, told.location),
            OutlineRecord::Batch { .. } | OutlineRecord::Commit(_) => {}
        }
    }

    /// Counts each segment's live bytes after replay.
    fn count_segments(&mut self, found: &Recovered) {
        for &(start, end) in &found.sealed {
            let indexed = !found.unindexed.contains(&start);
            let damaged = found.damage.iter().any(|damage| damage.segment == start);
            self.segments.found(start, end, indexed, damaged);
        }
        self.segments.note_manifest(found.segment);
        if found.segment < found.next_position {
            self.segments.reopen(found.segment, found.next_position);
        }
        let headers = self.shelf_records.values().map(|entry| entry.1);
        for location in headers.chain(self.valueless.iter().map(|(.., location)| location)) {
            self.segments.add_live(location, None);
        }
        self.quarantine.each_settled(|location| self.segments.add_live(location, None));
        let (segments, emptied) = (&mut self.segments, &mut self.emptied);
        emptied.look_again();
        self.index.each(|outline| {
            emptied.note(outline.siblings());
            for (location, hour) in records_of(outline) {
                segments.add_live(location, hour);
            }
        });
    }
}

fn key_of(told: &RecordOutline) -> Option<HashedKey<'_>> {
    let OutlineRecord::Merge { keyspace, sector, key, .. } = &told.record else { return None };
    Some(HashedKey::new((*keyspace, *sector), key))
}

/// The index's form of a sibling whose content is in the record at `location`.
fn stored_at(sibling: &Sibling<Kind>, location: Location) -> Sibling<Stored> {
    let content = Stored { kind: sibling.content, location: Some(location), slot: None, damaged: false };
    Sibling { dot: sibling.dot, stamp: sibling.stamp, expiry: sibling.expiry, content }
}
