//! Quarantine: shards whose local copy is known to be incomplete.
//!
//! ```text
//! recovery finds damage --> unsettled: a restart would find it again
//!   drop the affected shards                     (quarantine)      one batch of the log,
//!   record damage to unknown shards as handled   (settle_damage)   then a manifest
//! --> quarantined, by the shard's state record
//!   compare with every other owner               (lift)            a new state record
//! --> served again, once that record is durable
//! ```
//! The rest of a damaged shard may predate tombstones reaped elsewhere and could resurrect deleted values. It is
//! dropped before anything is merged into it; dropping it later would also discard writes acknowledged meanwhile.
//! Its segments stay on disk while any shard is quarantined, because no other owner may have a complete copy.
//!
//! The bad bytes stay in their segment, and every recovery finds them until it is removed. They no longer affect a
//! shard that was dropped after their end. Damage to unknown shards could also seem to affect shards created later,
//! so each such range gets a `Settled` record. One "handled up to here" position would hide later corruption before
//! it.
//!
//! The node decides who rebuilds a shard and when it is complete. This file tracks the quarantined shards. Once
//! damage is handled, compaction resumes and a restart does not handle it again.

use super::Damage;
use crate::index::outline::Location;
use crate::log::record::{BadStretch, Record, ShelfRecord};
use crate::{Engine, Ticket};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{SectorId, Shard};
use std::collections::{BTreeMap, BTreeSet};

/// Quarantined shards and known damage.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quarantine {
    /// Damage found by recovery that has not been handled yet.
    unsettled: Vec<Damage>,
    /// The damaged ranges of unknown shards that have been handled, by start position. Each has its end, and the
    /// location of the record that marks it as handled.
    settled: BTreeMap<u64, (u64, Location)>,
    places: BTreeSet<Shard>,
    /// Rebuilt shards, each with the ticket whose sync ends its quarantine.
    lifting: BTreeMap<Shard, Ticket>,
}

impl Quarantine {
    /// Replays a shard's state record.
    pub(crate) fn replay(&mut self, record: &ShelfRecord) {
        let shard = (record.keyspace, record.sector);
        if record.needs_rebuild {
            self.places.insert(shard);
        } else {
            self.places.remove(&shard);
        }
    }

    /// Replays a record that marks a damaged range of the log as handled.
    pub(crate) fn replay_settled(&mut self, stretch: BadStretch, location: Location) {
        self.settled.insert(stretch.position, (stretch.end, location));
    }

    /// Visits the location of every record that marks a damaged range as handled.
    pub(crate) fn each_settled(&self, each: impl FnMut(Location)) {
        self.settled.values().map(|entry| entry.1).for_each(each);
    }

    /// The handled ranges whose `Settled` record has a location that `is_there` accepts.
    pub(crate) fn settled_at(&self, is_there: impl Fn(Location) -> bool) -> impl Iterator<Item = BadStretch> {
        let settled = self.settled.iter().filter(move |(_, (_, location))| is_there(*location));
        settled.map(|(&position, &(end, _))| BadStretch { position, end })
    }

    /// Whether there is unhandled damage. Until it is handled, no file may be replaced or removed.
    pub(crate) fn is_unsettled(&self) -> bool {
        !self.unsettled.is_empty()
    }
}

impl Engine {
    /// Whether the local copy of a shard is known to be incomplete. The node then neither serves nor coordinates
    /// it.
    #[must_use]
    pub fn is_quarantined(&self, shard: Shard) -> bool {
        self.quarantine.places.contains(&shard) || self.is_concerned(shard)
    }

    /// Whether unhandled damage may affect a shard.
    #[must_use]
    pub fn is_concerned(&self, shard: Shard) -> bool {
        self.quarantine.unsettled.iter().any(|damage| self.concerns(damage, shard))
    }

    fn concerns(&self, damage: &Damage, shard: Shard) -> bool {
        let dropped = self.shelf_records.get(&shard).map_or(0, |(record, _)| record.dropped_below);
        damage.place.is_none_or(|of| of == shard) && damage.end > dropped
    }

    /// The quarantined shards.
    pub fn quarantined(&self) -> impl Iterator<Item = Shard> {
        self.quarantine.places.iter().copied()
    }

    /// The quarantined shards that still need rebuilding.
    pub fn rebuilding(&self) -> impl Iterator<Item = Shard> {
        self.quarantined().filter(|shard| !self.quarantine.lifting.contains_key(shard))
    }

    /// How many of the `held` sectors are in quarantine, in any keyspace.
    #[must_use]
    pub fn quarantined_sectors(&self, held: usize) -> usize {
        if self.quarantine.unsettled.iter().any(|damage| damage.place.is_none()) {
            return held;
        }
        let unsettled = self.quarantine.unsettled.iter().filter_map(|damage| damage.place);
        let sectors: BTreeSet<SectorId> = self.quarantined().chain(unsettled).map(|shard| shard.1).collect();
        sectors.len()
    }

    /// Damage found by recovery that has not been handled yet.
    #[must_use]
    pub fn unsettled_damage(&self) -> &[Damage] {
        &self.quarantine.unsettled
    }

    /// Records the damage that recovery found. Call after replay.
    pub(crate) fn note_damage(&mut self, found: &[Damage]) {
        let is_dealt_with = |damage: &&Damage| match damage.place {
            Some(shard) => !self.concerns(damage, shard),
            None => {
                let before = self.quarantine.settled.range(..=damage.position).next_back();
                before.is_some_and(|(_, (end, _))| damage.end <= *end)
            }
        };
        self.quarantine.unsettled = found.iter().filter(|damage| !is_dealt_with(damage)).copied().collect();
        self.keep_evidence();
    }

    /// Drops the rest of a shard durably and quarantines it until it is [lifted](Self::lift).
    ///
    /// Call only in an incarnation that has coordinated no write in this shard: contexts of later writes must not
    /// cover the dropped dots.
    pub fn quarantine(&mut self, shard: Shard) {
        self.quarantine.lifting.remove(&shard);
        self.drop_shard(shard, true);
        self.quarantine.places.insert(shard);
        self.keep_evidence();
    }

    /// Marks all damage as handled, so that compaction may resume. Call in the turn in which the affected shards
    /// were dropped.
    pub fn settle_damage(&mut self) {
        let unsettled = std::mem::take(&mut self.quarantine.unsettled);
        for &Damage { segment, position, end, place: shard, .. } in &unsettled {
            // Missing ranges and a lost manifest need no record: the next manifest resolves them.
            let is_there = self.segments.get(segment).is_some_and(|found| end <= found.end);
            if shard.is_none() && is_there {
                self.write_settled(BadStretch { position, end });
            }
        }
        if !unsettled.is_empty() {
            // Written after the batch is synced. Until then the old manifest makes recovery find the damage again.
            self.write_manifest();
        }
    }

    pub(crate) fn write_settled(&mut self, stretch: BadStretch) {
        let location = self.append(&Record::Settled(stretch), true);
        self.segments.add_live(location, None);
        if let Some((_, old)) = self.quarantine.settled.insert(stretch.position, (stretch.end, location)) {
            self.segments.drop_live(old, None);
        }
    }

    /// Rewrites, for compaction, the record at `position` that marks a damaged range as handled, if it is still live.
    pub(crate) fn rewrite_settled(&mut self, position: u64, stretch: BadStretch) {
        let said = self.quarantine.settled.get(&stretch.position);
        if said.is_some_and(|(_, location)| location.position == position) {
            self.write_settled(stretch);
        }
    }

    /// Forgets the damage in segments that have been removed.
    pub(crate) fn forget_settled(&mut self) {
        let segments = &mut self.segments;
        self.quarantine.settled.retain(|&position, (_, location)| {
            let is_there = segments.at(position).is_some();
            if !is_there {
                segments.drop_live(*location, None);
            }
            is_there
        });
    }

    /// Marks a shard as rebuilt from all other owners. It is served once that record is durable.
    pub fn lift(&mut self, shard: Shard) {
        if !self.quarantine.places.contains(&shard) || self.quarantine.lifting.contains_key(&shard) {
            return;
        }
        let Some(&(record, _)) = self.shelf_records.get(&shard) else { return };
        // This sync also covers the earlier records that rebuilt the shard, whatever the keyspace's durability.
        self.write_shelf(ShelfRecord { needs_rebuild: false, ..record }, true);
        self.quarantine.lifting.insert(shard, self.log.last_record());
    }

    /// Ends the quarantine of shards whose "rebuilt" record has become durable.
    pub(crate) fn end_quarantines(&mut self) {
        if self.quarantine.lifting.is_empty() {
            return;
        }
        let log = &self.log;
        let is_over = |ticket: Ticket| log.is_durable(ticket, Durability::Sync);
        let over = self.quarantine.lifting.extract_if(.., |_, ticket| is_over(*ticket));
        for (shard, _) in over {
            self.quarantine.places.remove(&shard);
        }
        self.keep_evidence();
    }

    /// Keeps the segments from before a quarantined shard was dropped: they may hold its only copy.
    fn keep_evidence(&mut self) {
        let dropped = |shard: &Shard| self.shelf_records.get(shard).map(|(record, _)| record.dropped_below);
        self.segments.keep_below(self.quarantine.places.iter().filter_map(dropped).max().unwrap_or(0));
    }
}
