//! The engine itself: every object of this node, and the log behind it.
//!
//! One write, [`Engine::merge`]; one read, [`Engine::read`], which may have to wait for the disk.
//! What is to be written and read is handed out at the end of a turn; what came of it is told by
//! [`Engine::on_disk`] and [`Engine::on_read`].

use super::appender::{Appended, Appender};
use super::compaction::Compaction;
use super::emptied::Emptied;
use super::index::{Ahead, Index, Spot};
use super::outline::{Kind, Location, Outline, Stored};
use super::past::Past;
use super::quarantine::Quarantine;
use super::reads::{Purpose, Reads};
use super::record::{MergeRecord, Record, ShelfRecord, value_of, write_merge};
use super::salvage::Salvage;
use super::scrub::Scrub;
use super::segments::Segments;
use super::statements::Statements;
use super::tree::LEAVES;
use super::{DiskEvent, DiskRequest, FileName, ReadDone, ReadFault, ReadId, ReadRequest, Ticket};
use crate::limits::{CACHE_CHUNKS_PER_TURN, SWEEP_EVERY_MS, SWEEP_KEYS_PER_TURN};
use crate::mutant::{Mutant, Planted};
use crate::ring::Durability;
use crate::types::{Dot, Instant, Key, Now, Shard, WallMs};
use crate::version::{Content, Few, Object, Sibling};
use bytes::Bytes;
use std::collections::BTreeMap;

/// Names a value on the disk: the log position of the record that carries it, and the write that stored it.
/// A write's name alone would not do: where a context claims writes that are yet to come, two keys may get the
/// same.
pub type ValueName = (u64, Dot);

/// Values read from the disk for somebody.
pub type Loaded = BTreeMap<ValueName, Bytes>;

/// How an engine is set up.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// Bytes of values held in memory.
    pub cache_bytes: usize,
    /// A segment is left for the next one at this many bytes, or up to a quarter below.
    pub segment_bytes: u64,
    /// Another number for each node: where below. With 0 always at just so many bytes.
    pub segment_salt: u64,
    /// Bytes of garbage that are let be while the disk has room.
    pub garbage_bytes: u64,
    /// Bytes of the disk that are to stay free: where there is little more, garbage goes sooner.
    pub reserve_bytes: u64,
    /// How long something must have been over before anything is dropped for it, in milliseconds in which this
    /// process ran and its clock said so.
    pub reap_after_ms: u64,
    /// Bytes a second read back to see whether they are still what was written; 0 for none.
    pub scrub_bytes_per_second: u64,
    /// A planted bug, for the simulator.
    pub planted: Planted,
}

/// What a merge came to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Merged {
    /// The disk request that makes the key's present object durable.
    pub ticket: Ticket,
    /// Whether anything was new.
    pub changed: bool,
    /// Whether what arrived has taken the place of all that was held.
    pub replaced: bool,
}

/// What a read came to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Fetched {
    /// Nothing is held.
    Absent,
    /// All that was wanted.
    Whole(Object),
    /// These values are on their way from the disk: read again with them.
    OnDisk(Vec<Wanted>),
    /// A value cannot be read back: what is held is known, but not what it says.
    Unreadable,
}

/// A value on its way from the disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Wanted {
    /// Names the read.
    pub read: ReadId,
    /// Names the value.
    pub dot: Dot,
}

/// Figures of an engine.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Figures {
    /// Keys with at least one value.
    pub keys: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
    /// Bytes of the log, and how many of them are needed.
    pub log_bytes: u64,
    /// Of these, bytes of records that the index points to.
    pub live_bytes: u64,
    /// Segments of the log.
    pub segments: usize,
    /// Bytes of memory: index and cached values.
    pub memory_bytes: usize,
    /// Values that could not be read back since the start.
    pub unreadable: u64,
}

/// All objects of a node and the log behind them.
#[derive(Debug)]
pub struct Engine {
    pub(super) settings: Settings,
    pub(super) index: Index,
    pub(super) log: Appender,
    pub(super) segments: Segments,
    pub(super) reads: Reads,
    pub(super) intents: Vec<Intent>,
    pub(super) statements: Statements,
    pub(super) past: Past,
    pub(super) emptied: Emptied,
    pub(super) compaction: Compaction,
    pub(super) scrub: Scrub,
    pub(super) salvage: Salvage,
    pub(super) quarantine: Quarantine,
    pub(super) shelf_records: BTreeMap<Shard, (ShelfRecord, Location)>,
    pub(super) unreadable: u64,
}

/// A disk request that gets its number when it is handed out.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Intent {
    /// The manifest says which segments there are.
    Manifest,
    /// Files are removed.
    Remove(Vec<FileName>),
}

impl Engine {
    /// Takes another copy of a key's object into ours. The one write there is.
    ///
    /// Memory changes at once; the write may be acknowledged when the disk has reported the
    /// ticket. New values are copied out of the buffers they came in.
    pub fn merge(&mut self, place: Shard, key: &Key, object: &Object, durability: Durability) -> Merged {
        let (spot, before) = self.index.held(place, key);
        if let [sibling] = object.siblings()
            && before.as_ref().is_none_or(|held| replaces(object, sibling.dot, held))
        {
            return self.replace_by((place, key), spot, before.as_ref(), (object, sibling), durability);
        }
        let mut arriving = object.map(|sibling| self.arriving(sibling));
        if let Some(held) = &before {
            arriving = spare_values(held, arriving, self.long_past());
        }
        let mut after = before.clone().unwrap_or_default();
        let mut changed = after.merge(&arriving);
        changed |= heal(&mut after, &arriving);
        if !changed {
            return Merged { ticket: self.log.last_record(), changed: false, replaced: false };
        }
        let is_new = |sibling: &Sibling<Stored>| {
            let held = before.as_ref().and_then(|outline| find(outline, sibling.dot));
            held.is_none_or(|held| {
                held.content.damaged && !sibling.content.damaged || held.stamp < sibling.stamp
            })
        };
        let (added, kept): (Vec<_>, Vec<_>) = after.siblings().iter().partition(|sibling| is_new(sibling));
        let with_value = |sibling: &&Sibling<Stored>| {
            find_content(object, sibling.dot).map(|whole| Sibling { stamp: sibling.stamp, ..whole.clone() })
        };
        let added: Vec<Sibling> = added.iter().filter_map(with_value).collect();
        let mut position = None;
        if durability != Durability::Memory {
            let record = MergeRecord {
                keyspace: place.0,
                sector: place.1,
                key: key.clone(),
                context: after.context().clone(),
                kept: kept.iter().map(|sibling| sibling.dot).collect(),
                added,
            };
            let sync = durability == Durability::Sync;
            let location = self.append(&Record::Merge(record), sync);
            position = Some(location.position);
            if kept.len() == after.siblings().len() {
                self.note_statement(place, key, location, &after);
            } else {
                self.forget_statement(place, key);
            }
            after = after.map(|sibling| {
                if is_new(sibling) {
                    Stored { location: Some(location), ..sibling.content }
                } else {
                    sibling.content
                }
            });
        }
        self.account(before.as_ref(), &after);
        self.index.install(place, key, before.as_ref(), &after);
        let spot = self.index.seek(place, key);
        for sibling in object.siblings() {
            if let (Content::Value(value), Some(held)) = (&sibling.content, find(&after, sibling.dot))
                && is_new(held)
            {
                self.index.keep_value(spot, sibling.dot, value, position);
            }
        }
        Merged { ticket: self.log.last_record(), changed: true, replaced: false }
    }

    /// A merge that comes to the very object that arrives, of one sibling, with nothing left of what is
    /// held: nearly every write is one, and this is the same with less to look at.
    fn replace_by(
        &mut self,
        (place, key): (Shard, &Key),
        spot: Spot,
        before: Option<&Outline>,
        (object, sibling): (&Object, &Sibling),
        durability: Durability,
    ) -> Merged {
        let mut location = None;
        if durability != Durability::Memory {
            let appended = self.log.append_with(durability == Durability::Sync, |batch, position| {
                let (kept, added) = (std::iter::empty(), std::iter::once(sibling));
                write_merge(batch, position, place, key, object.context(), kept, added)
            });
            self.book(&appended);
            location = Some(appended.location);
        }
        self.forget_statement(place, key);
        let arriving = self.arriving(sibling);
        let after = object.map(|_| Stored { location, ..arriving });
        self.emptied.note(&after);
        for (old, hour) in before.into_iter().flat_map(records_of) {
            self.segments.drop_live(old, hour);
        }
        if let Some(location) = location {
            self.segments.add_live(location, last_hour(sibling.expiry, arriving.kind));
        }
        let value = match &sibling.content {
            Content::Value(value) => Some(value),
            Content::Tombstone => None,
        };
        self.index.replace(spot, key, before, &after, value);
        Merged { ticket: self.log.last_record(), changed: true, replaced: true }
    }

    /// What is known of a sibling that arrives, but for where it will be.
    fn arriving(&self, sibling: &Sibling) -> Stored {
        let damaged = sibling.is_emptied_early(self.past.wall());
        Stored { kind: Kind::of(sibling), location: None, slot: None, damaged }
    }

    /// Adds a record to the turn's batch, and keeps the books of segments.
    pub(super) fn append(&mut self, record: &Record, sync: bool) -> Location {
        let appended = self.log.append(record, sync);
        self.book(&appended);
        appended.location
    }

    fn book(&mut self, appended: &Appended) {
        if let Some(start) = appended.began {
            self.segments.open(start);
            // Were it lost before a manifest names it, nobody could tell that there had been one. Damage that
            // is still to be dealt with comes first: the next manifest names the segment, too.
            if !self.quarantine.is_unsettled() && !self.settings.planted.is(Mutant::UnnamedSegment) {
                self.write_manifest();
            }
        }
        self.segments.grow(self.log.end());
    }

    /// Records that an object no longer lies in are garbage; those that it lies in now are live.
    pub(super) fn account(&mut self, before: Option<&Outline>, after: &Outline) {
        let old: Vec<(Location, Option<u64>)> = before.map(records_of).into_iter().flatten().collect();
        let new: Vec<(Location, Option<u64>)> = records_of(after).collect();
        for &(location, hour) in old.iter().filter(|entry| !new.contains(entry)) {
            self.segments.drop_live(location, hour);
        }
        for &(location, hour) in new.iter().filter(|entry| !old.contains(entry)) {
            self.segments.add_live(location, hour);
        }
        self.emptied.note(after);
    }

    /// Reads a little of what requests for these keys will need, so that it is in the processor's cache by
    /// then. The number returned says nothing: it is there so that the reading is.
    #[must_use]
    pub fn look_ahead(&self, keys: &mut [Ahead]) -> u64 {
        self.index.look_ahead(keys)
    }

    /// What is held of a key, but for the values.
    #[must_use]
    pub fn outline(&self, place: Shard, key: &[u8]) -> Option<Outline> {
        self.index.outline(place, key)
    }

    /// What is held of a key: its context, and the siblings that are wanted, whole. `loaded` has
    /// the values that an earlier try found on the disk.
    pub fn read(
        &mut self,
        place: Shard,
        key: &Key,
        wanted: impl Fn(Dot) -> bool,
        loaded: &Loaded,
    ) -> Fetched {
        let Some(outline) = self.index.outline(place, key) else { return Fetched::Absent };
        let mut siblings = Few::default();
        let mut on_disk = Vec::new();
        for sibling in outline.siblings().iter().filter(|sibling| wanted(sibling.dot)) {
            match self.source(sibling, loaded) {
                Source::Here(content) => siblings.push(with_content(sibling, content)),
                Source::OnDisk(location) => on_disk.push((sibling.dot, location)),
                Source::Nowhere => return Fetched::Unreadable,
            }
        }
        if on_disk.is_empty() {
            return Fetched::Whole(Object::from_sorted(outline.context().clone(), siblings));
        }
        let reads = on_disk.into_iter().map(|(dot, location)| self.fetch(place, key, dot, location));
        Fetched::OnDisk(reads.collect())
    }

    /// Where what a sibling says is to be had.
    pub(super) fn source(&mut self, sibling: &Sibling<Stored>, loaded: &Loaded) -> Source {
        let Stored { kind, location, slot, damaged } = sibling.content;
        if !matches!(kind, Kind::Value(_)) {
            return Source::Here(Content::Tombstone);
        }
        if damaged {
            return Source::Nowhere;
        }
        let cached = slot.and_then(|slot| self.index.value(slot));
        let read = || loaded.get(&(location?.position, sibling.dot)).cloned();
        match (cached.or_else(read), location) {
            (Some(value), _) => Source::Here(Content::Value(value)),
            (None, Some(location)) => Source::OnDisk(location),
            (None, None) => Source::Nowhere,
        }
    }

    pub(super) fn fetch(&mut self, place: Shard, key: &Key, dot: Dot, location: Location) -> Wanted {
        let segment = self.segments.at(location.position).map_or(0, |(start, _)| start);
        // Kept until the disk has answered: it must not pin the buffer that it came in.
        let read = self.reads.value(segment, location, (place, Key::copy_from_slice(key), dot));
        Wanted { read, dot }
    }

    /// Takes what came of a read. A value that somebody waits for is given back with its name; of
    /// reads in the background nothing is.
    pub fn on_read(&mut self, done: ReadDone) -> Option<(ValueName, Result<Bytes, ReadFault>)> {
        let purpose = self.reads.done(done.id)?;
        match purpose {
            Purpose::Value { location, place, key, dot, .. } => {
                let value = done.result.and_then(|bytes| value_of(&bytes, location, place, &key, dot));
                match &value {
                    Ok(value) => self.keep_read(place, &key, dot, location, value),
                    // The value is as good as it was: another time it may be read.
                    Err(ReadFault::Busy | ReadFault::Failed) => {}
                    Err(fault @ (ReadFault::Missing | ReadFault::Damaged)) => {
                        self.note_unreadable(place, &key, dot, location, *fault);
                    }
                }
                Some(((location.position, dot), value))
            }
            Purpose::Compact(stretch) => {
                self.compact_with(stretch, done.result);
                None
            }
            Purpose::Scrub(stretch) => {
                self.scrub_with(self.compaction.now(), stretch, done.result);
                None
            }
            Purpose::Salvage { stretch, place, key } => {
                self.salvage_with(stretch, place, &key, done.result);
                None
            }
            Purpose::Index { segment } => {
                self.index_built(segment, done.result);
                None
            }
        }
    }

    /// A value that was read stays in memory, if it is still what the key holds.
    fn keep_read(&mut self, place: Shard, key: &Key, dot: Dot, location: Location, value: &Bytes) {
        let (spot, held) = self.index.held(place, key);
        let held = held.as_ref().and_then(|outline| find(outline, dot));
        if held.is_some_and(|held| held.content.location == Some(location) && held.content.slot.is_none()) {
            self.index.keep_value(spot, dot, value, Some(location.position));
        }
    }

    /// A value cannot be read back. It is never served; a copy of it from a peer takes its place.
    pub(super) fn note_unreadable(
        &mut self,
        place: Shard,
        key: &Key,
        dot: Dot,
        location: Location,
        fault: ReadFault,
    ) {
        let Some(before) = self.index.outline(place, key) else { return };
        let at_fault = |sibling: &Sibling<Stored>| {
            sibling.dot == dot && sibling.content.location == Some(location) && !sibling.content.damaged
        };
        if !before.siblings().iter().any(at_fault) {
            return;
        }
        let after = before.map(|sibling| Stored {
            damaged: sibling.content.damaged || at_fault(sibling),
            ..sibling.content
        });
        self.index.install(place, key, Some(&before), &after);
        if let Some((start, _)) = self.segments.at(location.position) {
            self.note_damaged(start);
            log::error!(
                "a value of sector {} cannot be read back ({fault}) at log position {} in {}: it is not \
                 served from here until a peer's copy has taken its place",
                place.1,
                location.position,
                FileName::Segment(start).to_text()
            );
        }
        self.unreadable += 1;
    }

    /// The keys of a keyspace's sector after `after`, in the index's order.
    pub fn walk(&self, place: Shard, after: Option<&Key>) -> impl Iterator<Item = (Key, Outline)> {
        self.index.walk(place, after)
    }

    /// The same keys alone.
    pub fn names(&self, place: Shard, after: Option<&Key>) -> impl Iterator<Item = &[u8]> {
        self.index.names(place, after)
    }

    /// How many keys of a keyspace's sector are held, deleted ones counted.
    #[must_use]
    pub fn count(&self, place: Shard) -> u64 {
        self.index.count(place)
    }

    /// The root of a keyspace's sector's hash tree: equal when two copies of it are.
    #[must_use]
    pub fn tree_root(&self, place: Shard) -> u64 {
        self.index.root(place)
    }

    /// Its leaves.
    #[must_use]
    pub fn tree_leaves(&self, place: Shard) -> [u64; LEAVES] {
        self.index.leaves(place)
    }

    /// The keys under one leaf, each with its object's hash.
    pub fn tree_leaf(&self, place: Shard, leaf: u8) -> impl Iterator<Item = (Key, u64)> {
        self.index.leaf(place, leaf)
    }

    /// Keyspaces and sectors of which something is held, from `from` on, in order.
    pub fn places(&self, from: Shard) -> impl Iterator<Item = Shard> {
        self.index.places(from)
    }

    /// Gives up everything of a keyspace's sector, durably. The space is freed by and by.
    pub fn drop_shelf(&mut self, place: Shard) {
        self.give_up(place, false);
    }

    /// The same, of a place that is, or is not, to be filled again by other owners.
    pub(super) fn give_up(&mut self, place: Shard, needs_rebuild: bool) {
        let below = self.log.end();
        let mut record = self.shelf_records.get(&place).map_or_else(
            || ShelfRecord {
                keyspace: place.0,
                sector: place.1,
                fence: 0,
                dropped_below: 0,
                needs_rebuild: false,
            },
            |entry| entry.0,
        );
        (record.dropped_below, record.needs_rebuild) = (below.max(1), needs_rebuild);
        self.write_shelf(record, true);
        self.index.drop_shelf(place);
        self.forget_statements(place);
    }

    /// Writes a shelf's header, in the place of the one before.
    pub(super) fn write_shelf(&mut self, record: ShelfRecord, sync: bool) {
        let location = self.append(&Record::Shelf(record), sync);
        self.segments.add_live(location, None);
        let place = (record.keyspace, record.sector);
        if let Some((_, old)) = self.shelf_records.insert(place, (record, location)) {
            self.segments.drop_live(old, None);
        }
    }

    /// Work in the background, a slice of it; call once a turn.
    pub fn work(&mut self, now: Now) {
        let segments = &mut self.segments;
        self.index.clear_dropped(SWEEP_KEYS_PER_TURN, |outline| {
            for (location, hour) in records_of(outline) {
                segments.drop_live(location, hour);
            }
        });
        self.index.evict(self.log.written_position(), CACHE_CHUNKS_PER_TURN);
        self.build_indexes();
        self.settle_moves();
        if self.past.look(now) {
            self.emptied.look_again();
        }
        self.find_emptied();
        self.compact(now);
        self.scrub_on(now.mono);
        self.salvage_on();
    }

    /// The latest wall time that is long past: this node's clock has shown none before it for as long as
    /// `reap_after_ms` says. What ended by then may be dropped, as far as this node's clock goes.
    #[must_use]
    pub fn long_past(&self) -> WallMs {
        if self.settings.planted.is(Mutant::TrustOwnClock) { self.past.wall() } else { self.past.end() }
    }

    /// When there will be work although nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let clears = self.index.is_dropping().then(|| self.compaction.now().after_ms(SWEEP_EVERY_MS));
        [self.scrub.deadline(), self.compaction.deadline(), clears].into_iter().flatten().min()
    }

    /// Has the manifest say which segments there are, once the turn's records are written.
    pub(super) fn write_manifest(&mut self) {
        if self.intents.last() != Some(&Intent::Manifest) {
            self.intents.push(Intent::Manifest);
        }
    }

    /// The manifest as of the last batch. All of that is synced before the manifest is written.
    fn name_segments(&mut self) -> DiskRequest {
        let manifest = self.segments.manifest(self.log.end());
        self.segments.note_manifest(manifest.high_water);
        self.log.name_segments(manifest.encode())
    }

    /// The last requests of a process that ends well: the log up to here is durable, so that the
    /// next start need not copy its tail. To be made after the last batch.
    pub fn close(&mut self) -> Option<DiskRequest> {
        if self.quarantine.is_unsettled() {
            return None;
        }
        Some(self.name_segments())
    }

    /// Asks for the index files of segments that have none, one at a time, and not at the cost of the
    /// reserve: that is for deletes and compaction, and without such a file a start only takes longer.
    fn build_indexes(&mut self) {
        let free_min = self.settings.reserve_bytes.saturating_add(self.settings.segment_bytes);
        if self.reads.is_indexing() || !self.compaction.has_free(free_min) {
            return;
        }
        if let Some((start, end)) = self.segments.take_unindexed(self.log.watermark()) {
            self.reads.index(start, end);
        }
    }

    fn index_built(&mut self, start: u64, result: Result<Bytes, ReadFault>) {
        if let Err(fault) = result {
            // A restart reads the segment itself instead; until then it is only slower.
            log::warn!("no index file for {}: {fault}", FileName::Segment(start).to_text());
        }
    }

    /// The turn's records as one disk request, if there are any.
    pub fn take_batch(&mut self) -> Option<DiskRequest> {
        self.log.take_batch()
    }

    /// Further disk requests, in order, to be made after the batch.
    pub fn take_requests(&mut self) -> impl Iterator<Item = DiskRequest> {
        let intents = std::mem::take(&mut self.intents).into_iter();
        intents.map(|intent| match intent {
            Intent::Manifest => self.name_segments(),
            Intent::Remove(files) => self.log.remove(files),
        })
    }

    /// What is to be read.
    pub fn take_reads(&mut self) -> impl Iterator<Item = ReadRequest> {
        self.reads.take_wanted()
    }

    /// A request to replace a small file whole, in order with the log.
    ///
    /// Take the turn's batch first: a ticket covers everything before it.
    pub fn replace(&mut self, file: FileName, bytes: Bytes) -> DiskRequest {
        self.log.replace(file, bytes)
    }

    /// The number of the request given out last.
    #[must_use]
    pub fn last_request(&self) -> Ticket {
        self.log.last_request()
    }

    /// Takes note of how far the disk has got.
    pub fn on_disk(&mut self, event: DiskEvent) {
        self.log.on_disk(event);
        self.end_quarantines();
        self.settle_moves();
        self.note_space(event);
    }

    /// The log position up to which everything is durable. A start finds the log to be as long at least.
    #[must_use]
    pub fn durable_position(&self) -> u64 {
        self.log.watermark()
    }

    /// Whether what this ticket covers may be acknowledged.
    #[must_use]
    pub fn is_durable(&self, ticket: Ticket, durability: Durability) -> bool {
        self.log.is_durable(ticket, durability)
    }

    /// Whether a key found no room in the index: the process must end, for what it said it holds
    /// is in the log alone.
    #[must_use]
    pub fn is_index_full(&self) -> bool {
        self.index.is_full()
    }

    /// Whether the disk is so far behind that no more is to be written. Values in memory alone are.
    #[must_use]
    pub fn is_disk_behind(&self, durability: Durability) -> bool {
        durability != Durability::Memory && self.log.is_behind()
    }

    /// Whether no more values are to be taken that live in memory alone.
    #[must_use]
    pub fn is_memory_full(&self) -> bool {
        self.index.pinned().is_full(self.settings.cache_bytes as u64)
    }

    /// Whether not even copies of such values are that other nodes have: those have more room.
    #[must_use]
    pub fn is_memory_used_up(&self) -> bool {
        self.index.pinned().is_used_up(self.settings.cache_bytes as u64)
    }

    /// Keys with at least one value, and bytes of keys and values.
    #[must_use]
    pub fn size(&self) -> (u64, u64) {
        self.index.size()
    }

    /// Figures for people and monitoring.
    #[must_use]
    pub fn figures(&self) -> Figures {
        let ((keys, bytes), (log_bytes, live_bytes)) = (self.index.size(), self.segments.totals());
        Figures {
            keys,
            bytes,
            log_bytes,
            live_bytes,
            segments: self.segments.len(),
            memory_bytes: self.index.memory_bytes(),
            unreadable: self.unreadable,
        }
    }
}

pub(super) const MS_PER_HOUR: u64 = 3_600_000;

/// Where what a sibling says is to be had.
pub(super) enum Source {
    /// In memory, or it was loaded.
    Here(Content),
    /// In a record of the log.
    OnDisk(Location),
    /// It cannot be read.
    Nowhere,
}

pub(super) fn with_content(sibling: &Sibling<Stored>, content: Content) -> Sibling {
    Sibling { dot: sibling.dot, stamp: sibling.stamp, expiry: sibling.expiry, content }
}

/// The hour in which a value ceases to be visible, if it ever does.
fn last_hour(expiry: Option<WallMs>, kind: Kind) -> Option<u64> {
    match kind {
        Kind::Value(_) => expiry.map(|at| at.0 / MS_PER_HOUR),
        Kind::Tombstone | Kind::Emptied => None,
    }
}

/// Whether an object of one sibling, which has this dot, accounts for all that is held and goes beyond
/// it.
fn replaces(object: &Object, dot: Dot, held: &Outline) -> bool {
    !held.context().covers(dot) && object.context().descends(held.context())
}

/// The records an object lies in, each with the hour in which its last value ceases to be
/// visible, if all of them do.
pub(super) fn records_of(outline: &Outline) -> impl Iterator<Item = (Location, Option<u64>)> {
    let siblings = outline.siblings();
    siblings.iter().enumerate().filter_map(move |(at, sibling)| {
        let location = sibling.content.location?;
        let here = |other: &&Sibling<Stored>| other.content.location == Some(location);
        // Told once, by the first sibling that lies there.
        if siblings.iter().take(at).any(|earlier| here(&earlier)) {
            return None;
        }
        let mut hours =
            siblings.iter().filter(here).map(|sibling| last_hour(sibling.expiry, sibling.content.kind));
        Some((location, hours.try_fold(0, |latest, hour| Some(latest.max(hour?)))))
    })
}

/// A value that was emptied elsewhere stays here until it is long past here, too, even if the other copy has a
/// higher stamp, which would take its place.
fn spare_values(held: &Outline, arriving: Outline, past: WallMs) -> Outline {
    let spared = |sibling: &Sibling<Stored>| {
        let held = (sibling.content.kind == Kind::Emptied).then(|| find(held, sibling.dot))??;
        let is_value = matches!(held.content.kind, Kind::Value(_)) && !held.has_expired(past);
        is_value.then_some(held.stamp)
    };
    if !arriving.siblings().iter().any(|sibling| spared(sibling).is_some()) {
        return arriving;
    }
    let siblings = arriving.siblings().iter();
    let siblings = siblings
        .map(|sibling| Sibling { stamp: spared(sibling).unwrap_or(sibling.stamp), ..sibling.clone() });
    Outline::from_parts(arriving.context().clone(), siblings.collect::<Few<_>>())
}

/// Siblings whose value could not be read back are taken anew from a copy that has them.
fn heal(after: &mut Outline, arriving: &Outline) -> bool {
    let heals = |sibling: &Sibling<Stored>| {
        sibling.content.damaged && find(arriving, sibling.dot).is_some_and(|found| !found.content.damaged)
    };
    if !after.siblings().iter().any(heals) {
        return false;
    }
    let siblings = after.siblings().iter().map(|sibling| match find(arriving, sibling.dot) {
        Some(whole) if heals(sibling) => Sibling { stamp: whole.stamp.max(sibling.stamp), ..whole.clone() },
        Some(_) | None => sibling.clone(),
    });
    *after = Outline::from_parts(after.context().clone(), siblings.collect::<Few<_>>());
    true
}

pub(super) fn find(outline: &Outline, dot: Dot) -> Option<&Sibling<Stored>> {
    let siblings = outline.siblings();
    siblings.binary_search_by_key(&dot, |sibling| sibling.dot).ok().and_then(|at| siblings.get(at))
}

fn find_content(object: &Object, dot: Dot) -> Option<&Sibling> {
    let siblings = object.siblings();
    siblings.binary_search_by_key(&dot, |sibling| sibling.dot).ok().and_then(|at| siblings.get(at))
}
