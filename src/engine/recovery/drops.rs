//! Finds dropped shards before the replay, so that their old keys are not loaded.
//!
//! Replay holds a shard's old keys until it reaches the record that drops them. Compaction can move that record behind
//! the keys that the node has stored in their place, and both together may not fit into its memory. A moved record lies
//! after a gap between segments, in the part of the log that the manifest calls durable. No recovery cuts that part, so
//! only it is searched. This changes no file, and what damage hides from it costs only memory.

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
