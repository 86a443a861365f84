//! Recovering sealed segments: through their index files, or by reading them.

use super::{Recovery, RecoveryError, Replayed, known_version, unknown};
use crate::log::index_file;
use crate::log::record::{NO_SECTOR, OutlineRecord, SEGMENT_HEADER_BYTES};
use crate::log::scan::{Bad, Found, Lost, Scan};
use crate::storage::{FileName, Storage, read_what_is_left};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::types::{KeyspaceId, SectorId};
use std::collections::BTreeMap;
use std::io;

impl<S: Storage, F: FnMut(Replayed<'_>)> Recovery<'_, S, F> {
    /// Replays a listed segment from its index file if that is valid, otherwise from the segment.
    pub(super) fn sealed(&mut self, segment: (u64, u64)) -> Result<(), RecoveryError> {
        let (start, end) = segment;
        let last_byte = (end - start - 1).saturating_add(SEGMENT_HEADER_BYTES as u64);
        let tail = read_what_is_left(self.storage, FileName::Segment(start), last_byte, 1)?;
        let index = index_file::read(self.storage, segment, self.mode.planted)?;
        if !self.mode.reads_all
            && tail.is_some_and(|tail| !tail.is_empty())
            && let Some(index) = index
        {
            let mut told = 0;
            let each = &mut *self.each;
            let is_whole = index.visit(self.storage, &mut |outlines| {
                told += outlines.len() as u64;
                each(Replayed::Outlines(start, outlines));
            })?;
            if is_whole {
                self.found.records += told;
                return Ok(());
            }
        }
        if self.read_sealed(segment)? {
            self.found.unindexed.push(start);
        }
        Ok(())
    }

    /// Replays a sealed segment's valid records and reports the rest. Returns whether all were valid.
    pub(super) fn read_sealed(&mut self, (start, end): (u64, u64)) -> Result<bool, RecoveryError> {
        let file = FileName::Segment(start);
        let mut scan = Scan::sealed(file, start, end);
        known_version(scan.head(self.storage)?, file)?;
        let mut bad = Vec::new();
        loop {
            match scan.next(self.storage)? {
                Found::Record(location, record) => self.tell(start, location, record),
                Found::Bad(stretch) => bad.push(stretch),
                Found::Unknown(location) => return Err(unknown(file, location)),
                Found::End => break,
            }
        }
        let position = scan.position();
        if position < end && end != u64::MAX {
            bad.push(Bad { position, end, lost: Lost::Unknown, what: "the segment is cut short" });
        }
        self.report((start, end), &bad)?;
        Ok(bad.is_empty())
    }

    /// Reports a listed segment that is missing.
    pub(super) fn missing(&mut self, (start, end): (u64, u64)) -> io::Result<()> {
        let what = "a segment is missing";
        self.report((start, end), &[Bad { position: start, end, lost: Lost::Unknown, what }])
    }

    /// Reports a sealed segment's damaged ranges, given in order. Where a record header is lost, the index file may
    /// still identify the shard.
    fn report(&mut self, segment: (u64, u64), bad: &[Bad]) -> io::Result<()> {
        for stretch in bad {
            match stretch.lost {
                Lost::Of(shard) => {
                    let extent = (stretch.position, stretch.end);
                    self.damaged(segment.0, extent, Some(shard), stretch.what);
                }
                Lost::Mark | Lost::Unknown => {}
            }
        }
        let unknown: Vec<&Bad> = bad.iter().filter(|stretch| stretch.lost == Lost::Unknown).collect();
        if unknown.is_empty() {
            return Ok(());
        }
        let (mut lost, mut has_lost_commit) = (BTreeMap::new(), false);
        let mut stretches = unknown.iter().peekable();
        let is_known = match index_file::read(self.storage, segment, Planted::NONE)? {
            None => false,
            Some(index) => index.visit(self.storage, &mut |outlines| {
                for outline in outlines {
                    let (at, end) = (outline.location.position, outline.location.end());
                    while stretches.next_if(|stretch| stretch.end <= at).is_some() {}
                    if let Some(stretch) = stretches.peek().filter(|stretch| stretch.position < end) {
                        let extent = (at, stretch.end);
                        // The records of such a commit lie before the damage, so their shards were not noted.
                        if let OutlineRecord::Commit(range) = &outline.record {
                            has_lost_commit |= range.start < stretch.position;
                        }
                        lost.extend(place_of(&outline.record).map(|shard| (shard, (extent, stretch.what))));
                    }
                }
            })?,
        };
        if !is_known || has_lost_commit {
            for stretch in unknown {
                self.damaged(segment.0, (stretch.position, stretch.end), None, stretch.what);
            }
            return Ok(());
        }
        for (&shard, &(extent, what)) in &lost {
            self.damaged(segment.0, extent, Some(shard), what);
        }
        Ok(())
    }
}

fn place_of(record: &OutlineRecord) -> Option<(KeyspaceId, SectorId)> {
    let shard = match record {
        OutlineRecord::Merge { keyspace, sector, .. } => (*keyspace, *sector),
        OutlineRecord::Shelf(shelf) => (shelf.keyspace, shelf.sector),
        OutlineRecord::Batch { .. } | OutlineRecord::Settled(_) | OutlineRecord::Commit(_) => {
            (KeyspaceId(0), NO_SECTOR)
        }
    };
    (shard.1 != NO_SECTOR).then_some(shard)
}
