//! Drops a deleted keyspace, and gives its disk space back.
//!
//! ```text
//! idle --a shard is dropped--> freeing --its entries are freed; the open segment is sealed--> compacting --> idle
//! ```
//! Compaction usually tolerates much garbage. After a deletion it goes on until the log has no more than it had before,
//! so the work is in proportion to what was deleted.

use crate::index::outline::Location;
use crate::log::record::{Record, ShelfRecord};
use crate::log::segments::SizeLimit;
use crate::{Engine, Ticket};
use gtstore_protocol::limits::SPACE_PERCENT_TIGHT;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{KeyspaceId, SectorId};
use std::collections::BTreeSet;

#[derive(Debug, Default)]
pub(crate) struct Reclaim {
    /// Keyspaces that are dropped for good. Compaction may forget their shards' state records.
    dropped: BTreeSet<KeyspaceId>,
    phase: Phase,
}

/// `garbage_bytes` is what the log had before the deletion.
#[derive(Clone, Copy, Debug, Default)]
enum Phase {
    #[default]
    Idle,
    Freeing {
        garbage_bytes: u64,
    },
    Compacting {
        garbage_bytes: u64,
        sealed: Ticket,
    },
}

impl Reclaim {
    /// The size limit of the log while space is being given back.
    pub(super) fn limit(&self) -> Option<SizeLimit> {
        self.garbage_bytes().map(|spare_bytes| SizeLimit { percent: SPACE_PERCENT_TIGHT, spare_bytes })
    }

    fn garbage_bytes(&self) -> Option<u64> {
        match self.phase {
            Phase::Idle => None,
            Phase::Freeing { garbage_bytes } | Phase::Compacting { garbage_bytes, .. } => Some(garbage_bytes),
        }
    }
}

impl Engine {
    /// The keyspaces of which something is stored and not yet dropped for good. One may come more than once.
    pub fn keyspaces(&self) -> impl Iterator<Item = KeyspaceId> {
        let stated = self.shelf_records.keyspaces().filter(|id| !self.reclaim.dropped.contains(id));
        self.index.keyspaces().chain(self.valueless.shards().map(|shard| shard.0)).chain(stated)
    }

    /// Drops up to `shards_max` shards of a keyspace that never returns. Call until [`keyspaces`](Self::keyspaces)
    /// no longer has it.
    pub fn drop_keyspace(&mut self, keyspace: KeyspaceId, shards_max: usize) {
        for _ in 0..shards_max {
            let keyed = self.index.places((keyspace, SectorId(0))).next().into_iter();
            let Some(shard) = keyed.chain(self.valueless.shards()).find(|shard| shard.0 == keyspace) else {
                self.index.remove_keyspace(keyspace);
                self.reclaim.dropped.insert(keyspace);
                return;
            };
            let (bytes, live) = self.segments.totals();
            let garbage_bytes = self.reclaim.garbage_bytes().unwrap_or(bytes.saturating_sub(live));
            self.reclaim.phase = Phase::Freeing { garbage_bytes };
            self.drop_shelf(shard);
        }
    }

    /// Rewrites a shard's state record for compaction. That of a deleted keyspace is needed only while an older segment
    /// may have records that it voids.
    pub(super) fn rewrite_shelf(&mut self, shelf: ShelfRecord, location: Location) {
        let is_dropped = self.reclaim.dropped.contains(&shelf.keyspace) && !shelf.needs_rebuild;
        if !is_dropped || !self.segments.is_oldest(location.position) {
            return self.write_shelf(shelf, false);
        }
        self.segments.drop_live(location, None);
        self.shelf_records.remove((shelf.keyspace, shelf.sector));
    }

    /// Moves on when compaction has found no segment to work on.
    pub(super) fn reclaim_further(&mut self) {
        match self.reclaim.phase {
            Phase::Freeing { garbage_bytes } if !self.is_dropping() => {
                // Only sealed segments are compacted. One that is mostly live is not worth the copying.
                let (live, bytes) = self.segments.of_open();
                if live < bytes / 4 * 3 && bytes >= self.settings.segment_bytes / 1024 {
                    self.log.seal();
                }
                self.sync_seal(garbage_bytes);
            }
            // The record has joined a batch that was begun before the seal, and an idle node writes no other.
            Phase::Compacting { garbage_bytes, .. } if self.log.is_sealed() => self.sync_seal(garbage_bytes),
            Phase::Compacting { sealed, .. } if self.is_durable(sealed, Durability::Sync) => {
                self.reclaim.phase = Phase::Idle;
            }
            Phase::Idle | Phase::Freeing { .. } | Phase::Compacting { .. } => {}
        }
    }

    /// Appends a record, which begins the next segment if the open one is sealed, and waits for its sync.
    fn sync_seal(&mut self, garbage_bytes: u64) {
        self.append(&Record::Batch { watermark: self.log.watermark() }, true);
        self.reclaim.phase = Phase::Compacting { garbage_bytes, sealed: self.log.last_record() };
    }
}
