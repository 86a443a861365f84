//! Finds dropped shards before the replay, so that their old keys are not loaded.
//!
//! Replay keeps a shard's old keys in memory until it reaches the record that drops the shard. Compaction can move that
//! record to a later log position than the keys that the node has stored since the drop. The old and the new keys
//! together may not fit into memory. A moved record lies after a gap between segments, in the part of the log that the
//! manifest lists as durable. Recovery never truncates that part, so only that part is searched. The search changes no
//! file. If damage hides a drop from it, the replay only needs more memory.

use crate::log::index_file;
use crate::log::manifest::Manifest;
use crate::log::record::{OutlineRecord, RecordOutline, ShelfRecord};
use crate::log::scan::Scan;
use crate::shard_map::ShardMap;
use crate::storage::{FileName, Storage};
use gtstore_protocol::mutant::Planted;
use std::io;

/// For each shard that was dropped, the log position below which its keys are void.
#[derive(Debug, Default)]
pub(super) struct Drops(ShardMap<u64>);

impl Drops {
    pub(super) fn find(storage: &mut impl Storage) -> io::Result<Self> {
        let mut drops = Self::default();
        let Some(Ok(manifest)) = Manifest::read(storage)? else { return Ok(drops) };
        let mut segments = manifest.sealed;
        segments.push((manifest.high_water, manifest.durable.max(manifest.high_water)));
        let is_gap = |pair: &[(u64, u64)]| matches!(pair, [(_, end), (start, _)] if end < start);
        let Some(gap) = segments.windows(2).position(is_gap) else { return Ok(drops) };
        for &(start, end) in segments.iter().skip(gap + 1) {
            drops.search(storage, start, end)?;
        }
        Ok(drops)
    }

    /// Whether a record belongs to a key that was dropped later.
    pub(super) fn voids(&self, told: &RecordOutline) -> bool {
        let OutlineRecord::Merge { keyspace, sector, .. } = told.record else { return false };
        self.0.get(&(keyspace, sector)).is_some_and(|&below| told.location.position < below)
    }

    fn search(&mut self, storage: &mut impl Storage, start: u64, end: u64) -> io::Result<()> {
        if let Some(index) = index_file::read(storage, (start, end), Planted::NONE)? {
            let visited = index.visit(storage, &mut |group| {
                for told in group {
                    if let OutlineRecord::Shelf(record) = told.record {
                        self.note(record);
                    }
                }
            });
            return visited.map(drop);
        }
        let mut scan = Scan::sealed(FileName::Segment(start), start, end);
        while let Some(record) = scan.next_shelf(storage)? {
            self.note(record);
        }
        Ok(())
    }

    fn note(&mut self, record: ShelfRecord) {
        if record.dropped_below > 0 {
            *self.0.slot((record.keyspace, record.sector)) = Some(record.dropped_below);
        }
    }
}
