//! Drops a deleted keyspace, and gives its disk space back.
//!
//! ```text
//! idle --a shard is dropped--> freeing --its entries are freed; the open segment is sealed--> compacting --> idle
//! ```
//! Compaction usually tolerates much garbage. After a deletion it continues until the log has no more garbage than
//! before the deletion, so the work is proportional to what was deleted.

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

/// The progress of reclaiming space. `garbage_bytes` is the amount of garbage that the log had before the deletion.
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
    /// The keyspaces that have data or state here and are not permanently dropped. An id may be listed more than once.
    pub fn keyspaces(&self) -> impl Iterator<Item = KeyspaceId> {
        let stated = self.shelf_records.keyspaces().filter(|id| !self.reclaim.dropped.contains(id));
        self.index.keyspaces().chain(self.valueless.shards().map(|shard| shard.0)).chain(stated)
    }

    /// Drops up to `shards_max` shards of a permanently deleted keyspace. Call this repeatedly until
    /// [`keyspaces`](Self::keyspaces) no longer lists the keyspace.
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

    /// Rewrites a shard's state record for compaction. A deleted keyspace's record is dropped instead once it is in the
    /// oldest segment, because no older records are left for it to void.
    pub(super) fn rewrite_shelf(&mut self, shelf: ShelfRecord, location: Location) {
        let is_dropped = self.reclaim.dropped.contains(&shelf.keyspace) && !shelf.needs_rebuild;
        if !is_dropped || !self.segments.is_oldest(location.position) {
            return self.write_shelf(shelf, false);
        }
        self.segments.drop_live(location, None);
        self.shelf_records.remove((shelf.keyspace, shelf.sector));
    }

    /// Advances to the next phase of reclaiming. Called when compaction has found no segment to work on.
    pub(super) fn reclaim_further(&mut self) {
        match self.reclaim.phase {
            Phase::Freeing { garbage_bytes } if !self.is_dropping() => {
                // Only sealed segments are compacted, so seal the open one. If it is mostly live, it is not worth the
                // copying.
                let (live, bytes) = self.segments.of_open();
                if live < bytes / 4 * 3 && bytes >= self.settings.segment_bytes / 1024 {
                    self.log.seal();
                }
                self.sync_seal(garbage_bytes);
            }
            // The open segment is not closed yet, because the last record joined a batch that had already begun. An
            // idle node starts no further batch by itself, so append another record.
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
