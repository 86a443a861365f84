//! Compaction: what is still needed of a segment is written anew at the log's end, then the
//! segment goes.
//!
//! ```text
//! idle --the log is larger than it may be--> scanning a victim, a stretch at a time
//!   for each record that the index still points to: a record of the same at the log's end
//!   the next stretch once that is synced, and the disk has been others' for a while
//! scanned --every new record written--> the index points to those
//!         --every new record synced, nobody reads the segment--> manifest without it, then removed
//! ```
//! A new record says what the key holds now, so that replaying the log gives the same whatever
//! has happened since. The index keeps pointing to the old place until the new one can be read. Writes of
//! clients wait for the same syncs, so there is a pause after each stretch: the longer, the longer its sync took.
//! It ends as soon as clients have made more garbage, or where little room is left.
//! A value that is [long past](super::past) is emptied on the way.
//! How large the log may be depends on the disk: where little is free, hardly larger than what is needed.
//! A segment with damage in it is emptied by [`salvage`](super::salvage) instead. Where recovery has found damage
//! every file stays as it is until something has been done about it, and segments that may hold all
//! there is of a place in [`quarantine`](crate::engine::recovery::quarantine) stay as long as that is.

use crate::engine::index::outline::{Kind, Location, MS_PER_HOUR, Outline, Stored, find};
use crate::engine::log::reads::Purpose;
use crate::engine::log::record::{MergeRecord, Record};
use crate::engine::log::scan::records_in;
use crate::engine::log::segments::SizeLimit;
use crate::engine::{DiskEvent, Engine, FileName, Intent, ReadFault, Stretch, Ticket};
use crate::limits::{SCAN_BYTES, SPACE_PERCENT_MAX, SPACE_PERCENT_TIGHT};
use crate::mutant::Mutant;
use crate::ring::Durability;
use crate::types::{Dot, Instant, Key, Now, Shard};
use crate::version::{Content, Sibling};
use bytes::Bytes;
use std::collections::VecDeque;

/// How often a victim is looked for while there is none.
const LOOK_MS: u64 = 50;
/// How long a scan waits when the disk has too much to do or gave an error.
const RETRY_MS: u64 = 1000;
/// For how many times as long as a stretch took to be synced the disk is left to others then.
const REST_TIMES: u64 = 4;
/// After so many more bytes in the log the next stretch is read whatever the disk says: four bytes are looked
/// through for each that clients write, so that garbage goes faster than it is made.
const REST_BYTES: u64 = SCAN_BYTES as u64 / 4;
/// New records that may wait to be written before the scan does.
const MOVES_MAX: usize = 4096;
/// New records that the index is pointed to at once: under a millisecond of the loop.
const MOVES_PER_TURN: usize = 1000;
/// So many segments go with one manifest at most: removing them must not hold up the log for long.
const REMOVED_AT_ONCE: usize = 8;

/// The compaction under way, if there is one.
#[derive(Debug, Default)]
pub(crate) struct Compaction {
    phase: Phase,
    /// New records that the index does not point to yet, in log order.
    moves: VecDeque<Move>,
    look_at: Instant,
    now: Instant,
    /// The next stretch, to be read after the pause.
    ahead: Option<Stretch>,
    pause: Pause,
    /// Bytes free on the disk, when last told.
    free: Option<u64>,
}

impl Compaction {
    /// When it will go on although nothing happens. That the disk has got further is an event.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        match self.pause {
            Pause::Resting { until, .. } => self.ahead.map(|_| until).filter(|&until| until > self.now),
            Pause::Over | Pause::Syncing { .. } => None,
        }
    }

    /// Whether much that was written anew waits for the disk.
    pub(crate) fn is_behind(&self) -> bool {
        self.moves.len() >= MOVES_MAX
    }

    /// Whether so many bytes are free on the disk, as far as is known.
    pub(crate) fn has_free(&self, bytes: u64) -> bool {
        self.free.is_none_or(|free| free >= bytes)
    }

    /// Whether the disk has room for what is live of a segment, and what comes meanwhile.
    pub(crate) fn has_room_for(&self, live: u64) -> bool {
        self.has_free(live.saturating_mul(5) / 4)
    }

    /// The time of the last turn.
    pub(crate) fn now(&self) -> Instant {
        self.now
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Phase {
    #[default]
    Idle,
    /// A stretch of the segment is being read.
    Scanning { segment: u64 },
    /// Everything needed was appended, the last of it with this ticket.
    Scanned { segment: u64, ticket: Ticket },
}

/// Between two stretches.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum Pause {
    #[default]
    Over,
    /// What was written anew, since then, is to be synced; unless the log's end gets this far.
    Syncing { ticket: Ticket, since: Instant, end: u64 },
    /// The disk is left to others; with the same exception.
    Resting { until: Instant, end: u64 },
}

/// Siblings that were written anew.
#[derive(Debug)]
struct Move {
    ticket: Ticket,
    shard: Shard,
    key: Key,
    from: u64,
    to: Location,
    kinds: Vec<(Dot, Kind)>,
}

impl Engine {
    /// Begins, or ends, a compaction; the steps between are taken as stretches arrive.
    pub(in crate::engine) fn compact(&mut self, now: Now) {
        self.compaction.now = now.mono;
        match self.compaction.phase {
            Phase::Idle if now.mono >= self.compaction.look_at && !self.quarantine.is_unsettled() => {
                self.compaction.look_at = now.mono.after_ms(LOOK_MS);
                if let Some(segment) = self.victim() {
                    self.begin_compaction(segment);
                }
                if self.compaction.phase == Phase::Idle {
                    self.seal_garbage();
                }
            }
            Phase::Scanning { .. } => self.scan_ahead(now.mono),
            Phase::Idle => {}
            Phase::Scanned { segment, ticket } => {
                let durable = self.is_durable(ticket, Durability::Sync);
                // What a dropped sector held counts as live until it has been taken apart.
                let is_settled = self.compaction.moves.is_empty() && !self.index.is_dropping();
                if durable && is_settled && !self.reads.touches(segment) {
                    self.compaction.phase = Phase::Idle;
                    self.remove_segments(segment);
                    // Where there was one there may be more: how fast garbage goes must not depend
                    // on the size of a segment.
                    self.compaction.look_at = now.mono;
                }
            }
        }
    }

    /// Whether so little of the disk is free that garbage is to go before there is much of it.
    fn is_tight(&self) -> bool {
        let room = self.settings.reserve_bytes.max(self.settings.segment_bytes);
        !self.compaction.has_free(room.saturating_mul(2))
    }

    /// The segment to compact next: of garbage there is too much, or of last words on forgotten keys.
    fn victim(&self) -> Option<u64> {
        let hour = self.long_past().0 / MS_PER_HOUR;
        let durable = self.log.watermark();
        let may = if self.is_tight() {
            SizeLimit { percent: SPACE_PERCENT_TIGHT, spare_bytes: 0 }
        } else {
            SizeLimit { percent: SPACE_PERCENT_MAX, spare_bytes: self.settings.garbage_bytes }
        };
        let found = self.segments.victim(durable, may, self.settings.segment_bytes, hour);
        // Words on forgotten keys go with the segments before them; not if the first of those stays.
        let has_many_forgotten = self.valueless.are_too_many(self.index.size().0);
        let oldest = || self.segments.oldest_sound(durable).filter(|&start| self.segments.is_oldest(start));
        found.or_else(|| if has_many_forgotten { oldest() } else { None })
    }

    /// Leaves the open segment for another one, if it is nearly all garbage and the disk has little room:
    /// only what is sealed can be given back.
    fn seal_garbage(&mut self) {
        let segment_bytes = self.settings.segment_bytes;
        let (live, bytes) = self.segments.of_open();
        if self.is_tight() && live * 4 < bytes && bytes >= segment_bytes / 64 {
            self.log.seal();
            self.append(&Record::Batch { watermark: self.log.watermark() }, true);
        }
    }

    fn begin_compaction(&mut self, segment: u64) {
        let Some(found) = self.segments.get(segment) else { return };
        if found.live > 0 && !self.compaction.has_room_for(found.live) {
            // There is no room for what is to be written anew; what needs none comes first anyway.
            return;
        }
        if found.live == 0 {
            self.compaction.phase = Phase::Scanned { segment, ticket: Ticket(0) };
            return;
        }
        self.compaction.phase = Phase::Scanning { segment };
        self.compaction.pause = Pause::Over;
        self.scan_on(segment, segment, SCAN_BYTES);
    }

    /// Goes on with the scan, if the pause after the last stretch is over.
    fn scan_ahead(&mut self, now: Instant) {
        if let Pause::Syncing { ticket, since, end } = self.compaction.pause
            && self.is_durable(ticket, Durability::Sync)
        {
            let took_us = now.micros_since(since).min(RETRY_MS * 1000);
            let rest_us = if self.is_tight() { 0 } else { took_us * REST_TIMES };
            self.compaction.pause = Pause::Resting { until: now.after_us(rest_us), end };
        }
        let is_over = match self.compaction.pause {
            Pause::Over => true,
            Pause::Syncing { end, .. } => self.log.end() >= end || self.is_tight(),
            Pause::Resting { until, end } => now >= until || self.log.end() >= end,
        };
        if is_over
            && !self.compaction.is_behind()
            && let Some(stretch) = self.compaction.ahead.take()
        {
            self.compaction.pause = Pause::Over;
            self.scan_on(stretch.segment, stretch.position, stretch.length);
        }
    }

    fn scan_on(&mut self, segment: u64, position: u64, length: u32) {
        self.reads.scan(segment, position, length, Purpose::Compact);
    }

    /// Takes a stretch of the segment that is being compacted.
    pub(in crate::engine) fn compact_with(&mut self, stretch: Stretch, result: Result<Bytes, ReadFault>) {
        if (self.compaction.phase != Phase::Scanning { segment: stretch.segment }) {
            return;
        }
        let (segment, end) =
            (stretch.segment, self.segments.get(stretch.segment).map_or(0, |found| found.end));
        let outcome = result.and_then(|bytes| {
            records_in(stretch, end, &bytes, |position, record| self.rewrite_record(position, record))
        });
        match outcome {
            Ok(next) if next >= end => {
                let ticket = self.log.last_record();
                self.compaction.phase = Phase::Scanned { segment, ticket };
            }
            // The next record is larger than a stretch.
            Ok(next) if next == stretch.position => {
                self.scan_on(segment, next, stretch.length.saturating_mul(2));
            }
            Ok(next) => {
                let ahead = Stretch { position: next, length: SCAN_BYTES, ..stretch };
                self.compaction.ahead = Some(ahead);
            }
            Err(ReadFault::Busy | ReadFault::Failed) => {
                let until = self.compaction.now.after_ms(RETRY_MS);
                self.compaction.pause = Pause::Resting { until, end: u64::MAX };
                self.compaction.ahead = Some(stretch);
            }
            Err(fault @ (ReadFault::Missing | ReadFault::Damaged)) => {
                log::error!("{} cannot be compacted: {fault}", FileName::Segment(segment).to_text());
                self.note_damaged(segment);
                self.compaction.phase = Phase::Idle;
            }
        }
    }

    fn rewrite_record(&mut self, position: u64, record: Record) {
        match record {
            Record::Merge(merge) => self.rewrite_merge(position, merge),
            Record::Shelf(shelf) => {
                let held = self.shelf_records.get(&(shelf.keyspace, shelf.sector));
                if held.is_some_and(|(_, location)| location.position == position) {
                    self.write_shelf(shelf, false);
                }
            }
            Record::Settled(stretch) => self.rewrite_settled(position, stretch),
            Record::Batch { .. } => {}
        }
    }

    /// Says at the log's end what a key holds, which is of contents that are elsewhere, or nothing.
    pub(in crate::engine) fn write_valueless(&mut self, shard: Shard, key: &Key) {
        let outline = self.outline(shard, key).unwrap_or_default();
        let location = self.append(&Record::Merge(state(shard, key, &outline, Vec::new())), false);
        self.note_valueless(shard, key, location, &outline);
    }

    /// Writes anew what is needed of a record from this position.
    pub(in crate::engine) fn rewrite_merge(&mut self, position: u64, merge: MergeRecord) {
        let shard = (merge.keyspace, merge.sector);
        let held = self.outline(shard, &merge.key);
        if self.valueless_position(shard, &merge.key) == Some(position) {
            // That a key is forgotten must be said only while an older record may say otherwise.
            let is_needed = held.is_some() || !self.segments.is_oldest(position);
            if !is_needed || self.settings.planted.is(Mutant::DropStatements) {
                return self.forget_valueless(shard, &merge.key);
            }
            return self.write_valueless(shard, &merge.key);
        }
        let Some(outline) = held else { return };
        let lies_here = |dot: Dot| {
            let location = find(&outline, dot).and_then(|sibling| sibling.content.location);
            location.is_some_and(|location| location.position == position)
        };
        let past = self.long_past();
        let needed: Vec<Sibling> = merge
            .added
            .into_iter()
            .filter(|sibling| lies_here(sibling.dot))
            .map(|sibling| if sibling.has_expired(past) { emptied(sibling) } else { sibling })
            .collect();
        if needed.is_empty() {
            return;
        }
        let kinds = needed.iter().map(|sibling| (sibling.dot, Kind::of(sibling))).collect();
        let key = Key::copy_from_slice(&merge.key);
        let to = self.append(&Record::Merge(state(shard, &key, &outline, needed)), true);
        let ticket = self.log.last_record();
        self.compaction.pause =
            Pause::Syncing { ticket, since: self.compaction.now, end: self.log.end() + REST_BYTES };
        self.compaction.moves.push_back(Move { ticket, shard, key, from: position, to, kinds });
    }

    /// Lets the index point to what has been written anew and can be read there.
    pub(in crate::engine) fn apply_moves(&mut self) {
        let hasty = self.settings.planted.is(Mutant::MoveBeforeWritten);
        for _ in 0..MOVES_PER_TURN {
            if self.compaction.moves.front().is_none_or(|moved| !hasty && !self.log.is_written(moved.ticket))
            {
                return;
            }
            let Some(moved) = self.compaction.moves.pop_front() else { return };
            let Some(before) = self.outline(moved.shard, &moved.key) else { continue };
            let after = before.map(|sibling| {
                let kind = moved.kinds.iter().find(|entry| entry.0 == sibling.dot).map(|entry| entry.1);
                let here = sibling.content.location.is_some_and(|location| location.position == moved.from);
                match kind {
                    Some(kind) if here => Stored {
                        kind,
                        location: Some(moved.to),
                        slot: sibling.content.slot.filter(|_| kind == sibling.content.kind),
                        damaged: kind == Kind::Emptied && sibling.content.damaged,
                    },
                    Some(_) | None => sibling.content,
                }
            });
            self.account(Some(&before), &after);
            self.index.install(moved.shard, &moved.key, Some(&before), &after);
        }
    }

    /// Takes note of how much room there is for what is written anew.
    pub(in crate::engine) fn note_space(&mut self, event: DiskEvent) {
        match event {
            DiskEvent::Free(bytes) => self.compaction.free = Some(bytes),
            DiskEvent::Full => self.compaction.free = Some(0),
            // How much is told when it changes.
            DiskEvent::Room => self.compaction.free = None,
            DiskEvent::Written(_) | DiskEvent::Synced(_) => {}
        }
    }

    /// Nothing is needed of a segment: it goes, and others of which that is true with it. First the
    /// manifest says so, then the files go.
    fn remove_segments(&mut self, segment: u64) {
        if self.segments.get(segment).is_none_or(|found| found.live > 0) {
            // Never happens; and if it did, a copy would be lost.
            log::error!("{} is kept: something in it is still needed", FileName::Segment(segment).to_text());
            return self.note_damaged(segment);
        }
        let others = self.segments.useless(self.log.watermark());
        let others = others.filter(|&start| start != segment && !self.reads.touches(start));
        let gone: Vec<u64> = std::iter::once(segment).chain(others).take(REMOVED_AT_ONCE).collect();
        gone.iter().for_each(|&start| self.segments.remove(start));
        self.forget_settled();
        self.write_manifest();
        let files = gone.iter().flat_map(|&start| [FileName::Segment(start), FileName::SegmentIndex(start)]);
        self.intents.push(Intent::Remove(files.collect()));
    }
}

/// What a key holds now, with the contents of these siblings; those of the others are elsewhere.
fn state(shard: Shard, key: &Key, outline: &Outline, added: Vec<Sibling>) -> MergeRecord {
    let kept = outline.siblings().iter().map(|sibling| sibling.dot);
    MergeRecord {
        keyspace: shard.0,
        sector: shard.1,
        key: key.clone(),
        context: outline.context().clone(),
        kept: kept.filter(|dot| !added.iter().any(|sibling| sibling.dot == *dot)).collect(),
        added,
    }
}

/// A value whose time is long over takes the room of a tombstone from now on.
fn emptied(sibling: Sibling) -> Sibling {
    Sibling { content: Content::Tombstone, ..sibling }
}
