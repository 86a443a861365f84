//! Operations on whole shards: listing their keys, reading their hash trees, dropping them.

use super::index::matching::{Met, Search};
use super::index::outline::{Outline, records_of};
use super::index::tree::LEAVES;
use super::limits::SWEEP_KEYS_PER_TURN;
use super::log::record::{Record, ShelfRecord, Votes};
use super::{Engine, Ticket};
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{Ballot, Key, KeyspaceId, SectorId, Shard};

impl Engine {
    /// The keys of a shard after `after`, in index order, each with its versions and value locations.
    pub fn walk(&self, shard: Shard, after: Option<&Key>) -> impl Iterator<Item = (Key, Outline)> {
        self.index.walk(shard, after)
    }

    /// Like [`walk`](Self::walk), but returns only the keys.
    pub fn names(&self, shard: Shard, after: Option<&Key>) -> impl Iterator<Item = &[u8]> {
        self.index.names(shard, after)
    }

    /// The last key of a shard in index order.
    #[must_use]
    pub fn last_name(&self, shard: Shard) -> Option<&[u8]> {
        self.index.last_name(shard)
    }

    /// Sorts a shard's keys, or brings their order up to date, so that [`matching`](Self::matching) need not walk it.
    /// A search that `is_resumed` in the middle of the shard does not sort it.
    pub fn prepare_search(&mut self, shard: Shard, search: &mut Search<'_>, is_resumed: bool) {
        self.index.prepare(shard, search, is_resumed, self.settings.planted);
    }

    /// A shard's keys with the search's prefix, in index order. They follow the position `after`, which is a hash tag
    /// and a key. An empty key sorts before all keys with that tag.
    pub fn matching<'a>(
        &'a self,
        shard: Shard,
        after: (u32, &'a [u8]),
        search: &'a mut Search<'_>,
    ) -> impl Iterator<Item = Met<'a>> {
        self.index.matching(shard, after, search)
    }

    /// The keys of a shard whose [tag](gtstore_protocol::ring::tag_of) is at least `tag`, each with its tag and its
    /// outline.
    pub fn walk_from(&self, shard: Shard, tag: u32) -> impl Iterator<Item = (u32, &[u8], Outline)> {
        self.index.walk_from(shard, tag)
    }

    /// The number of keys in a shard, including tombstones.
    #[must_use]
    pub fn count(&self, shard: Shard) -> u64 {
        self.index.count(shard)
    }

    /// The root of a shard's hash tree. Equal copies have equal roots.
    #[must_use]
    pub fn tree_root(&self, shard: Shard) -> u64 {
        self.index.root(shard)
    }

    /// The leaves of a shard's hash tree.
    #[must_use]
    pub fn tree_leaves(&self, shard: Shard) -> [u64; LEAVES] {
        self.index.leaves(shard)
    }

    /// The keys under one leaf, each with its object's hash.
    pub fn tree_leaf(&self, shard: Shard, leaf: u8) -> impl Iterator<Item = (Key, u64)> {
        self.index.leaf(shard, leaf)
    }

    /// The non-empty shards, in order, starting at `from`.
    pub fn places(&self, from: Shard) -> impl Iterator<Item = Shard> {
        self.index.places(from)
    }

    /// Drops a whole shard durably. Its memory and disk space are reclaimed in the background.
    pub fn drop_shelf(&mut self, shard: Shard) {
        self.drop_shard(shard, false);
    }

    /// Drops a shard, and records whether it must be rebuilt from the other owners.
    pub(super) fn drop_shard(&mut self, shard: Shard, needs_rebuild: bool) {
        let below = self.log.end();
        let mut record = self.shelf_record(shard);
        if shard.0.is_strong() {
            // Reset `floor`, the ballot under which even absent keys count as accepted. Otherwise this replica would
            // claim that the dropped keys had been deleted by consensus.
            record.votes = Votes { floor: Ballot(0), is_learner: needs_rebuild, ..record.votes };
        }
        (record.dropped_below, record.needs_rebuild) = (below.max(1), needs_rebuild);
        self.write_shelf(record, true);
        if !self.settings.planted.is(Mutant::CommitAcrossDrop) {
            self.committable.clear();
        }
        self.lose_shard(shard, below, needs_rebuild);
        self.index.drop_shelf(shard);
        self.valueless.drop_shard(shard);
    }

    /// Frees a slice of what dropped shards held, and counts its records as garbage.
    pub(super) fn clear_dropped(&mut self) {
        let Self { index, valueless, segments, .. } = self;
        index.clear_dropped(SWEEP_KEYS_PER_TURN, |outline| {
            records_of(outline).for_each(|(location, hour)| segments.drop_live(location, hour));
        });
        for location in std::iter::from_fn(|| valueless.pop_dropped()).take(SWEEP_KEYS_PER_TURN) {
            segments.drop_live(location, None);
        }
    }

    /// Whether records of dropped shards still count as live.
    pub(super) fn is_dropping(&self) -> bool {
        self.index.is_dropping() || self.valueless.is_dropping()
    }

    /// The consensus state that this node has accepted for a strong shard.
    #[must_use]
    #[inline]
    pub fn votes(&self, shard: Shard) -> Votes {
        self.shelf_records.get(&shard).map(|entry| entry.0.votes).unwrap_or_default()
    }

    /// Like [`votes`](Self::votes), for many shards of one keyspace.
    #[inline]
    pub fn votes_of(&self, keyspace: KeyspaceId) -> impl Fn(SectorId) -> Votes {
        let records = self.shelf_records.of(keyspace);
        move |sector| records(sector).map(|entry| entry.0.votes).unwrap_or_default()
    }

    /// Logs a strong shard's new consensus state, such as its promised term.
    pub fn store_votes(&mut self, shard: Shard, votes: Votes, durability: Durability) -> Ticket {
        self.write_shelf(ShelfRecord { votes, ..self.shelf_record(shard) }, durability == Durability::Sync);
        self.log.last_record()
    }

    fn shelf_record(&self, (keyspace, sector): Shard) -> ShelfRecord {
        let known = self.shelf_records.get(&(keyspace, sector));
        known.map_or(ShelfRecord { keyspace, sector, ..ShelfRecord::default() }, |entry| entry.0)
    }

    /// Logs a shard's state. Its previous state record becomes garbage.
    pub(super) fn write_shelf(&mut self, record: ShelfRecord, sync: bool) {
        let location = self.append(&Record::Shelf(record), sync);
        self.segments.add_live(location, None);
        let shard = (record.keyspace, record.sector);
        if let Some((_, old)) = self.shelf_records.slot(shard).replace((record, location)) {
            self.segments.drop_live(old, None);
        }
    }
}

pub(super) fn next_shard(shard: Shard) -> Option<Shard> {
    match (shard.1.0.checked_add(1), shard.0.0.checked_add(1)) {
        (Some(sector), _) => Some((shard.0, SectorId(sector))),
        (None, Some(keyspace)) => Some((KeyspaceId(keyspace), SectorId(0))),
        (None, None) => None,
    }
}
