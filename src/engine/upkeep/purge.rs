//! Purging: compacts every segment before a log position, so that no file keeps what was garbage by then.
//!
//! ```text
//! the oldest segment begins before the position --> sealed, if it is open --> compacted --> its files are removed
//! ```
//! Segments are compacted strictly oldest first. The record that marks a key as forgotten contains the key's name, and
//! compaction can drop that record only from the oldest segment. A purge has no state on disk, so the node requests it
//! again after a restart.
//!
//! The *tap* lists the keys that are written to the log during a purge. An erasure uses it to check that no record of
//! an erased key lies after the purge's position.

use crate::log::record::Record;
use crate::{Engine, FileName, Intent, Ticket};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Shard, Stamp};
use smallvec::SmallVec;

#[derive(Debug, Default)]
pub(crate) struct Purge {
    /// Segments that begin before this log position must be compacted away; 0 if no purge is running.
    before: u64,
    /// The ticket of the latest disk request that removes files.
    pub(crate) removal: Ticket,
    /// Segments that recovery has found missing. Their index files may be left.
    pub(crate) missing: Vec<u64>,
    /// The keys written to the log since they were last taken; `None` while they are not being recorded.
    tapped: Option<Vec<Tapped>>,
}

/// A key that was written to the log while an erasure was watching.
#[derive(Debug)]
pub struct Tapped {
    /// The key's shard or, if it was written as a hint, the pseudo-shard that stores the hint.
    pub shard: Shard,
    /// The key.
    pub key: SmallVec<u8, 32>,
    /// The highest stamp of the merged object. `None` if compaction or salvage only rewrote a record without a value.
    pub stamp: Option<Stamp>,
}

/// Why a purge cannot go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PurgeObstacle {
    /// Old segments may hold the last copy of a quarantined shard.
    Quarantine,
    /// This segment is damaged, and has records that are still needed.
    Damaged(FileName),
    /// The disk has no room for the live records of the oldest segment.
    NoRoom,
}

impl Purge {
    pub(super) fn is_wanted(&self) -> bool {
        self.before > 0
    }

    /// Records that a key is being written to the log, if an erasure is watching for that.
    #[inline]
    pub(crate) fn tap(&mut self, shard: Shard, key: &[u8], stamp: impl FnOnce() -> Option<Stamp>) {
        if let Some(tapped) = &mut self.tapped {
            tapped.push(Tapped { shard, key: SmallVec::from(key), stamp: stamp() });
        }
    }
}

impl Engine {
    /// Starts or stops recording the keys that are written to the log (the tap). While it is on, call
    /// [`take_tapped`](Self::take_tapped) in every turn.
    pub fn set_tap(&mut self, is_open: bool) {
        self.purge.tapped = is_open.then(|| self.purge.tapped.take().unwrap_or_default());
    }

    /// Reports keys that are written to the log inside another key's value, such as those of a proposed write set, to
    /// an erasure that is watching. The iterator is consumed only if one is.
    pub fn tap<'a>(&mut self, keys: impl Iterator<Item = (Shard, &'a [u8], Stamp)>) {
        if self.purge.tapped.is_some() {
            keys.for_each(|(shard, key, stamp)| self.purge.tap(shard, key, || Some(stamp)));
        }
    }

    /// Takes the keys that were merged, or whose valueless record was rewritten, since the last call.
    pub fn take_tapped(&mut self) -> impl Iterator<Item = Tapped> {
        self.purge.tapped.iter_mut().flat_map(|tapped| tapped.drain(..))
    }

    /// The log position after the last record.
    #[must_use]
    pub fn log_end(&self) -> u64 {
        self.log.end()
    }

    /// Starts compacting all segments that begin before `position`. This replaces any earlier purge; 0 ends the purge.
    pub fn purge_before(&mut self, position: u64) {
        self.purge.before = position;
    }

    /// The bytes of the segments that begin before a log position; `None` once all their files are durably gone.
    #[must_use]
    pub fn unpurged_bytes(&self, position: u64) -> Option<u64> {
        let is_removing = self.intents.iter().any(|intent| matches!(intent, Intent::Remove(_)))
            || !self.is_durable(self.purge.removal, Durability::Sync);
        let has_orphans = position > 0 && !self.purge.missing.is_empty();
        let bytes = self.segments.before(position).map(|(start, segment)| segment.end - start);
        bytes.reduce(|sum, more| sum + more).or((is_removing || has_orphans).then_some(0))
    }

    /// What keeps the oldest segment from being compacted, if it begins before a log position.
    #[must_use]
    pub fn purge_obstacle(&self, position: u64) -> Option<PurgeObstacle> {
        if self.quarantine.is_unsettled() {
            return Some(PurgeObstacle::Quarantine);
        }
        let (start, oldest) = self.segments.before(position).next()?;
        if self.segments.is_kept(start) {
            Some(PurgeObstacle::Quarantine)
        } else if oldest.damaged && oldest.live > 0 {
            Some(PurgeObstacle::Damaged(FileName::Segment(start)))
        } else {
            (!self.can_rewrite(oldest.live)).then_some(PurgeObstacle::NoRoom)
        }
    }

    /// Whether segments are left to purge.
    pub(crate) fn is_purging(&self) -> bool {
        self.segments.before(self.purge.before).next().is_some()
    }

    /// The segment to compact next for the purge. If that is the open one, it is sealed first.
    pub(super) fn purge_victim(&mut self) -> Option<u64> {
        if self.purge.is_wanted() && !self.purge.missing.is_empty() {
            let orphans = self.purge.missing.drain(..).map(FileName::SegmentIndex);
            self.intents.push(Intent::Remove(orphans.collect()));
        }
        let (start, _) = self.segments.before(self.purge.before).next()?;
        if self.purge_obstacle(self.purge.before).is_some() {
            return None;
        }
        if self.segments.is_open(start) {
            self.log.seal();
            self.append(&Record::Batch { watermark: self.log.watermark() }, true);
            return None;
        }
        let mut sealed = self.segments.sealed(self.log.watermark()).map(|entry| entry.0);
        if self.settings.planted.is(Mutant::PurgeAnyOrder) {
            return sealed.rfind(|&start| start < self.purge.before);
        }
        sealed.next()
    }
}
