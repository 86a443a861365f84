//! Tests of the engine on a simulated disk, with injected bit flips.

mod gather;
mod headroom;
mod memory;
mod model;
mod prefixes;
mod purge;
mod registers;
mod slices;

use super::*;
use crate::limits::{FORGOTTEN_MAX, SCAN_BYTES, SPACE_PERCENT_MAX};
use crate::testing::SimDisk;
use bytes::Bytes;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::{
    Actor, Dot, Incarnation, Instant, Key, KeyspaceId, NodeId, Now, SectorId, Shard, Stamp, WallMs,
};
use gtstore_protocol::version::{Content, Few, Object, Replaces, Sibling, VersionVector};

/// An engine and its simulated disk, which a test drives one turn at a time.
struct Bench {
    engine: Engine,
    disk: SimDisk,
    writer: LogWriter,
    now_us: u64,
    wall: WallMs,
    /// If set, scans fail and are counted here.
    failed: Option<u32>,
    /// The number of log scans that compaction has requested.
    scans: usize,
}

const SHARD: Shard = (KeyspaceId(0), SectorId(0));

pub(super) fn settings() -> EngineSettings {
    EngineSettings {
        cache_bytes: 0,
        garbage_bytes: 0,
        reserve_bytes: 0,
        segment_bytes: 1000,
        reap_after_ms: 3000,
        segment_salt: 0,
        scrub_bytes_per_second: 1_000_000,
        planted: Planted::NONE,
    }
}

impl Bench {
    fn open(disk: SimDisk) -> Self {
        Self::open_with(disk, settings())
    }

    fn open_with(mut disk: SimDisk, settings: EngineSettings) -> Self {
        let (engine, _) = Engine::open(&mut disk, settings).unwrap();
        Self {
            engine,
            disk,
            writer: LogWriter::default(),
            now_us: 0,
            wall: WallMs(1000),
            failed: None,
            scans: 0,
        }
    }

    /// Merges the `seq`-th write and makes it durable.
    fn write(&mut self, shard: Shard, key: &str, seq: u64, content: Content) -> Object {
        let object = self.merge(shard, key, seq, content);
        self.turn();
        object
    }

    /// Merges the `seq`-th write without ending the turn.
    fn merge(&mut self, shard: Shard, key: &str, seq: u64, content: Content) -> Object {
        let dot = Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq };
        let mut object = Object::default();
        let sibling = Sibling { dot, stamp: Stamp(seq), expiry: None, content };
        object.put(Replaces::All, &VersionVector::default(), sibling);
        self.engine.merge(shard, &Key::copy_from_slice(key.as_bytes()), &object, Durability::Sync);
        object
    }

    /// Ends a turn and carries out all its requests.
    fn turn(&mut self) {
        self.turn_before_sync();
        self.sync();
    }

    fn sync(&mut self) {
        self.writer.sync(&mut self.disk).unwrap();
        self.engine.on_disk(DiskEvent::Synced(self.writer.synced()));
    }

    /// Ends a turn without syncing.
    fn turn_before_sync(&mut self) {
        self.now_us += 100_000;
        self.engine.work(Now { mono: Instant(self.now_us), wall: self.wall });
        let batch = self.engine.take_batch();
        for request in batch.chain(self.engine.take_requests().collect::<Vec<_>>()) {
            self.writer.write(&mut self.disk, &request).unwrap();
        }
        for request in self.engine.take_reads().collect::<Vec<_>>() {
            self.scans += usize::from(matches!(request, ReadRequest::Scan(_)));
            let done = match &request {
                ReadRequest::Scan(stretch) | ReadRequest::Scrub(stretch) if self.failed.is_some() => {
                    self.failed = self.failed.map(|count| count + 1);
                    ReadDone { id: stretch.id, result: Err(ReadFault::Failed) }
                }
                _ => crate::testing::carry_out_read(&mut self.disk, &request),
            };
            self.engine.on_read(done);
        }
    }

    fn turns(&mut self, count: usize) {
        (0..count).for_each(|_| self.turn());
    }

    /// Flips a bit in the last byte of the record of a key's first sibling.
    fn rot(&mut self, shard: Shard, key: &str) {
        let outline = self.engine.outline(shard, key.as_bytes()).unwrap();
        let location = outline.siblings()[0].content.location.unwrap();
        let files = self.disk.list().unwrap();
        let starts = files.iter().filter_map(|file| match file {
            FileName::Segment(start) if *start <= location.position => Some(*start),
            _ => None,
        });
        let start = starts.max().unwrap();
        let byte = location.end() - 1 - start + SEGMENT_HEADER_BYTES as u64;
        assert!(self.disk.flip(FileName::Segment(start), byte, 0));
    }

    /// The content of a key's first sibling, if it is readable.
    fn read(&mut self, shard: Shard, key: &str) -> Option<Content> {
        let key = Key::copy_from_slice(key.as_bytes());
        let mut loaded = Loaded::new();
        loop {
            match self.engine.read(shard, &key, |_| true, &loaded) {
                Fetched::Whole(object) => {
                    return object.siblings().first().map(|found| found.content.clone());
                }
                Fetched::Absent | Fetched::Unreadable => return None,
                Fetched::OnDisk(_) => {}
            }
            for request in self.engine.take_reads().collect::<Vec<_>>() {
                let ReadRequest::Value(stretch) = request else { continue };
                let done = ReadDone { id: stretch.id, result: read_stretch(&mut self.disk, &stretch) };
                if let Some((name, Ok(value))) = self.engine.on_read(done) {
                    loaded.insert(name, value);
                }
            }
        }
    }

    fn is_damaged(&self, shard: Shard, key: &str) -> bool {
        let outline = self.engine.outline(shard, key.as_bytes()).unwrap();
        outline.siblings().iter().any(|sibling| sibling.content.damaged)
    }
}

fn value(length: usize) -> Content {
    Content::Value(Bytes::from(vec![b'v'; length]))
}

#[test]
fn what_begins_a_segment_counts_once_a_manifest_names_the_segment_and_one_does_for_each() {
    let mut bench = Bench::open(SimDisk::default());
    let mut manifests = 0;
    for seq in 1..40 {
        let dot = Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq };
        let sibling = Sibling { dot, stamp: Stamp(seq), expiry: None, content: value(300) };
        let mut object = Object::default();
        object.put(Replaces::All, &VersionVector::default(), sibling);
        let key = Key::from(format!("key{seq}"));
        let ticket = bench.engine.merge(SHARD, &key, &object, Durability::Sync).ticket;
        let batch = bench.engine.take_batch();
        for request in batch.chain(bench.engine.take_requests().collect::<Vec<_>>()) {
            let is_manifest = matches!(request, DiskRequest::Replace { file: FileName::Manifest, .. });
            manifests += usize::from(is_manifest);
            assert!(!is_manifest || !bench.engine.is_durable(ticket, Durability::Os));
            bench.writer.write(&mut bench.disk, &request).unwrap();
            bench.writer.sync(&mut bench.disk).unwrap();
            bench.engine.on_disk(DiskEvent::Synced(bench.writer.synced()));
        }
        assert!(bench.engine.is_durable(ticket, Durability::Sync));
    }
    assert_eq!(manifests, bench.engine.figures().segments);
    assert!(manifests > 5);
}

#[test]
fn a_segment_that_goes_in_the_turn_that_sealed_it_is_not_missed_by_a_start() {
    let mut bench = Bench::open(SimDisk::default());
    bench.write(SHARD, "kept", 1, value(1000));
    // Each write opens a segment and makes the previous one garbage. They are removed in pairs.
    for seq in 2..8 {
        bench.write(SHARD, "hot", seq, value(1000));
        let engine = Bench::open(bench.disk.clone()).engine;
        assert_eq!(engine.unsettled_damage(), [], "after write {seq}");
        assert_eq!(keys(&engine, SHARD).len(), 2);
    }
}

#[test]
fn the_scrub_takes_no_tombstone_for_a_value_that_cannot_be_read() {
    let mut bench = Bench::open(SimDisk::default());
    bench.write(SHARD, "rotten", 1, value(300));
    bench.write(SHARD, "deleted", 2, Content::Tombstone);
    bench.write(SHARD, "sound", 3, value(300));
    (4..8).for_each(|seq| drop(bench.write(SHARD, &format!("other{seq}"), seq, value(600))));
    let mut bench = Bench::open(bench.disk);
    bench.rot(SHARD, "rotten");
    bench.turns(300);
    assert!(bench.is_damaged(SHARD, "rotten"), "the scrub has not come upon it");
    assert!(!bench.is_damaged(SHARD, "deleted"), "nothing of it is on the disk alone");
    assert!(!bench.is_damaged(SHARD, "sound"));
}

#[test]
fn the_scrub_returns_to_old_segments_however_fast_the_log_grows() {
    let mut bench = Bench::open_with(
        SimDisk::default(),
        EngineSettings { scrub_bytes_per_second: 600_000, ..settings() },
    );
    // Each write fills a segment, and the scrub reads one segment every three turns.
    for seq in 1..=500 {
        bench.write(SHARD, &format!("key{seq}"), seq, value(1000));
    }
    bench.rot(SHARD, "key1");
    bench.now_us += crate::limits::SCRUB_EVERY_MS * 1000;
    bench.turns(20);
    assert!(bench.is_damaged(SHARD, "key1"));
}

#[test]
fn a_value_that_is_in_memory_outlives_its_record() {
    let settings = EngineSettings { cache_bytes: 1 << 20, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    bench.write(SHARD, "hot", 1, value(300));
    (2..6).for_each(|seq| drop(bench.write(SHARD, &format!("other{seq}"), seq, value(600))));
    bench.rot(SHARD, "hot");
    bench.turns(300);
    assert_eq!(bench.disk.length(FileName::Segment(0)), None, "the scrub has not come upon it");
    let mut bench = Bench::open(bench.disk);
    assert_eq!(bench.read(SHARD, "hot"), Some(value(300)));
}

#[test]
fn a_part_of_the_disk_that_is_lost_costs_what_lay_there_and_holds_up_nothing() {
    let mut bench = Bench::open(SimDisk::default());
    bench.write(SHARD, "lost", 1, value(300));
    bench.write(SHARD, "deleted", 2, Content::Tombstone);
    bench.write(SHARD, "sound", 3, value(300));
    bench.write(SHARD, "forgotten", 4, value(10));
    let seen = bench.engine.outline(SHARD, b"forgotten").unwrap().context().clone();
    bench.engine.forget(SHARD, &Key::from("forgotten"), &seen, Durability::Sync);
    (5..12).for_each(|seq| drop(bench.write(SHARD, &format!("other{seq}"), seq, value(600))));
    let mut bench = Bench::open(bench.disk);
    let location = bench.engine.outline(SHARD, b"lost").unwrap().siblings()[0].content.location.unwrap();
    let header = SEGMENT_HEADER_BYTES as u64;
    bench.disk.wear_out(FileName::Segment(0), location.position + header..location.end() + header);
    bench.turns(300);
    assert!(bench.is_damaged(SHARD, "lost"), "no peer's copy would take its place");
    assert!(!bench.is_damaged(SHARD, "sound") && !bench.is_damaged(SHARD, "deleted"));
    // If the damaged segment stayed as the oldest one, the records that mark keys as removed could never be dropped.
    assert_eq!(bench.disk.length(FileName::Segment(0)), None, "the segment stays for what nobody can read");
    let mut bench = Bench::open(bench.disk);
    assert!(!bench.engine.is_quarantined(SHARD) && !bench.is_damaged(SHARD, "sound"));
    assert!(bench.is_damaged(SHARD, "lost"), "a start takes it for a value");
    bench.write(SHARD, "lost", 1, value(300));
    assert!(!bench.is_damaged(SHARD, "lost"));
    let bench = Bench::open(bench.disk);
    assert_eq!((bench.engine.unsettled_damage(), keys(&bench.engine, SHARD).len()), (&[][..], 10));
}

#[test]
fn what_is_lost_of_a_sealed_segment_is_damage_to_a_start_and_at_the_logs_end_an_error() {
    let mut bench = Bench::open(SimDisk::default());
    (1..4).for_each(|seq| drop(bench.write(SHARD, &format!("key{seq}"), seq, value(600))));
    let files = bench.disk.list().unwrap();
    let segments: Vec<FileName> =
        files.into_iter().filter(|file| matches!(file, FileName::Segment(_))).collect();
    let mut disk = bench.disk.clone();
    disk.wear_out(segments[0], 100..200);
    let _ = disk.remove(FileName::SegmentIndex(0));
    assert!(Bench::open(disk).engine.is_quarantined(SHARD));
    let mut disk = bench.disk;
    disk.wear_out(*segments.last().unwrap(), 100..200);
    assert!(Engine::open(&mut disk, settings()).is_err(), "it was taken for a torn tail");
}

#[test]
fn what_is_owed_since_a_place_was_given_up_is_known_after_its_header_was_written_anew() {
    let mut bench = Bench::open(SimDisk::default());
    bench.write(SHARD, "old", 1, value(10));
    bench.engine.drop_shelf(SHARD);
    bench.turn();
    let dot = Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq: 2 };
    let debt = Object::from_sorted(VersionVector::from_entries([(dot.actor, dot.seq)]), Few::default());
    bench.engine.merge(SHARD, &Key::from("owed"), &debt, Durability::Sync);
    bench.turn();
    let header = bench.engine.shelf_records.get(&SHARD).unwrap().0;
    bench.engine.write_shelf(header, true);
    bench.turn();
    assert_eq!(keys(&Bench::open(bench.disk).engine, SHARD), ["owed"]);
}

#[test]
fn however_much_is_owed_to_a_node_that_is_away_is_written_once() {
    let settings = EngineSettings { segment_bytes: 1 << 18, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    for seq in 1..FORGOTTEN_MAX + 100 {
        let actor = Actor { node: NodeId(1), incarnation: Incarnation(1) };
        let debt = Object::from_sorted(VersionVector::from_entries([(actor, seq)]), Few::default());
        bench.engine.merge(SHARD, &Key::from(format!("owed{seq}")), &debt, Durability::Os);
        if seq % 5000 == 0 {
            bench.turn();
        }
    }
    bench.turns(3);
    let written = bench.engine.log.end();
    assert!(bench.engine.figures().segments > 2, "none is sealed");
    bench.turns(20);
    assert_eq!(bench.engine.log.end(), written, "nothing has changed, and it is written anew");
}

#[test]
fn index_files_do_not_fill_a_tight_disk() {
    let mut bench = Bench::open_with(SimDisk::default(), EngineSettings { reserve_bytes: 500, ..settings() });
    let indexes = |bench: &mut Bench| {
        let files = bench.disk.list().unwrap();
        files.into_iter().filter(|file| matches!(file, FileName::SegmentIndex(_))).count()
    };
    bench.engine.on_disk(DiskEvent::Free(1999));
    (1..24).for_each(|seq| drop(bench.write(SHARD, &format!("key{seq}"), seq, value(600))));
    assert_eq!(indexes(&mut bench), 0);
    // Each file may have made the disk tight again, so the next one waits for a report.
    for count in 1..=2 {
        bench.engine.on_disk(DiskEvent::Free(2000));
        bench.turns(10);
        assert_eq!(indexes(&mut bench), count);
    }
}

#[test]
fn garbage_goes_before_the_disk_is_full_and_what_is_needed_is_not_copied_for_ever() {
    let settings = EngineSettings { segment_bytes: 20_000, garbage_bytes: 80_000, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    (0..200).for_each(|seq| drop(bench.write(SHARD, &format!("key{seq}"), seq + 1, value(1000))));
    let replaced = (0..200).step_by(4);
    replaced.for_each(|seq| drop(bench.write(SHARD, &format!("key{seq}"), seq + 1000, value(1000))));
    let excess = |bench: &Bench| {
        let figures = bench.engine.figures();
        figures.log_bytes * 100 / figures.live_bytes
    };
    bench.turns(50);
    assert!(excess(&bench) > 120, "a quarter is garbage, which is little while there is room");
    for _ in 0..300 {
        bench.engine.on_disk(DiskEvent::Free(39_000));
        bench.turn();
    }
    assert!(excess(&bench) < 110, "{} percent", excess(&bench));
    let written = bench.engine.log.end();
    bench.turns(100);
    assert_eq!(bench.engine.log.end(), written, "it goes round in circles");
    assert_eq!(keys(&bench.engine, SHARD).len(), 200);
}

#[test]
fn what_is_written_anew_leaves_the_disk_to_others_for_longer_than_it_took() {
    let settings = EngineSettings { segment_bytes: 4 << 20, scrub_bytes_per_second: 0, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    for seq in 0..1000 {
        bench.merge(SHARD, &format!("key{seq}"), seq + 1, value(10_000));
        if seq % 100 == 0 {
            bench.turn();
        }
    }
    (0..1000).filter(|seq| seq % 3 > 0).for_each(|seq| {
        bench.merge(SHARD, &format!("key{seq}"), seq + 1001, Content::Tombstone);
    });
    bench.turn();
    let mut stretches = Vec::new();
    let mut end = bench.engine.log.end();
    for turn in 0..200 {
        bench.turn_before_sync();
        // The disk takes one turn to sync.
        if turn % 2 > 0 {
            bench.sync();
        }
        if bench.engine.log.end() > end {
            assert!(bench.engine.log.end() - end < 2 * u64::from(SCAN_BYTES), "more than a stretch at once");
            stretches.push(turn);
            end = bench.engine.log.end();
        }
    }
    assert!(stretches.len() > 10, "{stretches:?}");
    assert!(stretches.windows(2).all(|pair| pair[1] - pair[0] > 4), "{stretches:?}");
}

#[test]
fn compaction_reads_only_the_parts_of_a_segment_that_have_live_records() {
    let settings = EngineSettings { segment_bytes: 4 << 20, scrub_bytes_per_second: 0, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    for seq in 1..=1200 {
        let key = if seq % 400 == 100 { format!("cold{seq}") } else { "hot".to_owned() };
        bench.write(SHARD, &key, seq, value(4000));
    }
    bench.turns(100);
    assert_eq!(bench.engine.figures().segments, 1);
    assert_eq!(bench.scans, 3, "one for each cold key, of 32 that the segment would take");
    let mut bench = Bench::open_with(bench.disk, settings);
    assert!(["cold100", "cold500", "cold900"].iter().all(|key| bench.read(SHARD, key) == Some(value(4000))));
}

#[test]
fn a_scan_that_fails_is_not_tried_again_at_once_however_little_room_is_left() {
    let settings = EngineSettings { segment_bytes: 20_000, scrub_bytes_per_second: 0, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    bench.failed = Some(0);
    for seq in 0..100 {
        bench.engine.on_disk(DiskEvent::Free(39_000));
        bench.merge(SHARD, &format!("key{}", seq % 30), seq + 1, value(1000));
        if seq % 10 == 0 {
            bench.turn();
        }
    }
    bench.turns(40);
    let scans = bench.failed.unwrap();
    assert!((1..=6).contains(&scans), "{scans} in five seconds");
}

#[test]
fn garbage_goes_as_fast_as_it_is_made_however_slow_the_disk_is() {
    let settings = EngineSettings { segment_bytes: 1 << 20, scrub_bytes_per_second: 0, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    let mut random = 1_u64;
    for seq in 0..15_000 {
        random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        bench.merge(SHARD, &format!("key{}", (random >> 33) % 1500), seq + 1, value(4000));
        if seq % 5 == 0 {
            bench.turn_before_sync();
        }
        if seq % 100 == 0 {
            bench.sync();
        }
    }
    let figures = bench.engine.figures();
    let percent = figures.log_bytes * 100 / figures.live_bytes;
    assert!(percent < 2 * SPACE_PERCENT_MAX, "{percent} percent");
}

#[test]
fn what_a_dropped_sector_held_is_cleared_away_without_waiting_for_requests() {
    let mut bench =
        Bench::open_with(SimDisk::default(), EngineSettings { scrub_bytes_per_second: 0, ..settings() });
    (0..60).for_each(|seq| drop(bench.write(SHARD, &format!("key{seq}"), seq + 1, value(500))));
    (60..1200).for_each(|seq| drop(bench.merge(SHARD, &format!("key{seq}"), seq + 1, value(0))));
    bench.turns(3);
    assert_eq!(bench.engine.deadline(), None);
    bench.engine.drop_shelf(SHARD);
    let mut turns = 0;
    while let Some(due) = bench.engine.deadline() {
        assert!(due <= Instant(bench.now_us).after_ms(1), "it waits for turns that others need");
        bench.turn();
        turns += 1;
    }
    assert_eq!(turns, 3);
    bench.turns(30);
    assert!(bench.engine.figures().live_bytes < 200);
}

const OTHER: Shard = (KeyspaceId(0), SectorId(1));

/// A disk with several segments of two shards. One value of the first shard is corrupt where recovery will find it.
fn damaged() -> SimDisk {
    let mut bench = Bench::open(SimDisk::default());
    bench.write(SHARD, "rotten", 1, value(300));
    bench.write(SHARD, "sound", 2, value(300));
    bench.write(OTHER, "other", 3, value(300));
    (4..10).for_each(|seq| drop(bench.write(OTHER, &format!("other{seq}"), seq, value(600))));
    bench.turns(3);
    bench.rot(SHARD, "rotten");
    let files = bench.disk.list().unwrap();
    for file in files.into_iter().filter(|file| matches!(file, FileName::SegmentIndex(_))) {
        bench.disk.remove(file).unwrap();
    }
    bench.disk
}

/// Handles damage to known shards as the node does.
fn settle(engine: &mut Engine) {
    for shard in engine.unsettled_damage().iter().filter_map(|damage| damage.place).collect::<Vec<_>>() {
        engine.quarantine(shard);
    }
    engine.settle_damage();
}

fn keys(engine: &Engine, shard: Shard) -> Vec<Key> {
    engine.walk(shard, None).map(|entry| entry.0).collect()
}

#[test]
fn what_is_left_of_a_damaged_place_is_given_up_and_what_comes_later_stays_through_every_start() {
    let mut bench = Bench::open(damaged());
    assert!(bench.engine.is_quarantined(SHARD) && !bench.engine.is_quarantined(OTHER));
    settle(&mut bench.engine);
    assert!(keys(&bench.engine, SHARD).is_empty(), "it may be older than what was reaped elsewhere");
    let brought = bench.write(SHARD, "brought", 20, value(10));
    for start in 0..3 {
        bench = Bench::open(bench.disk);
        assert_eq!(bench.engine.unsettled_damage(), [], "start {start} finds the same damage once more");
        assert!(bench.engine.is_quarantined(SHARD) && !bench.engine.is_quarantined(OTHER));
        assert_eq!(bench.engine.quarantined_sectors(8), 1);
        assert_eq!(keys(&bench.engine, SHARD), ["brought"], "start {start}");
        assert_eq!(keys(&bench.engine, OTHER).len(), 7);
        bench.turns(3);
    }
    assert_eq!(*bench.engine.outline(SHARD, b"brought").unwrap().context(), *brought.context());
}

#[test]
fn a_place_that_was_filled_again_is_whole_once_that_is_durable_and_stays_so() {
    let mut bench = Bench::open(damaged());
    settle(&mut bench.engine);
    bench.write(SHARD, "rotten", 1, value(300));
    bench.engine.lift(SHARD);
    assert!(bench.engine.is_quarantined(SHARD), "a start might find it in quarantine again");
    assert_eq!(bench.engine.rebuilding().next(), None);
    bench.turn();
    assert!(!bench.engine.is_quarantined(SHARD));
    let bench = Bench::open(bench.disk);
    assert!(!bench.engine.is_quarantined(SHARD));
    assert_eq!(keys(&bench.engine, SHARD), ["rotten"]);
}

#[test]
fn a_crash_before_the_damage_was_dealt_with_leads_to_it_again() {
    let mut bench = Bench::open(damaged());
    bench.turns(3);
    assert!(bench.engine.close().is_none(), "a manifest would hide it");
    let mut bench = Bench::open(bench.disk);
    assert_eq!(bench.engine.unsettled_damage().len(), 1);
    // The handling of the damage is written as one batch, and only counts once that is durable.
    settle(&mut bench.engine);
    let bench = Bench::open(bench.disk);
    assert_eq!(bench.engine.unsettled_damage().len(), 1);
}

#[test]
fn segments_stay_while_they_may_be_all_there_is_and_the_damaged_ones_go_when_nothing_in_them_is_needed() {
    let mut bench = Bench::open(damaged());
    settle(&mut bench.engine);
    let segments = |bench: &Bench| bench.engine.figures().segments;
    // Overwrite everything, so that all old records are garbage.
    (4..10).for_each(|seq| drop(bench.write(OTHER, &format!("other{seq}"), 40 + seq, value(600))));
    bench.write(OTHER, "other", 50, value(300));
    bench.turns(30);
    let first = FileName::Segment(0);
    assert!(bench.disk.length(first).is_some(), "what is left of the damaged copy is gone");
    let before = segments(&bench);
    bench.engine.lift(SHARD);
    bench.turns(30);
    assert_eq!(bench.disk.length(first), None, "the damaged segment stays although nothing in it is needed");
    assert!(segments(&bench) < before);
    let bench = Bench::open(bench.disk);
    assert!(!bench.engine.is_quarantined(SHARD) && bench.engine.unsettled_damage().is_empty());
    assert_eq!(keys(&bench.engine, OTHER).len(), 7);
}

#[test]
fn what_rots_later_before_damage_that_was_dealt_with_is_found_all_the_same() {
    let mut bench = Bench::open(damaged());
    settle(&mut bench.engine);
    // Corrupt a second value once the handling of the first is durable, and before anything is rewritten.
    bench.turn();
    bench.rot(OTHER, "other");
    // Recovery finds the new damage because it is in the same segment as the first, which has had no index file since.
    let mut bench = Bench::open(bench.disk);
    assert!(bench.engine.is_quarantined(OTHER) && bench.engine.is_quarantined(SHARD));
    assert_eq!(bench.engine.unsettled_damage().len(), 1, "the first was dealt with");
    // A damaged record header could belong to any shard. But it affects no shard whose records up to there were already
    // dropped.
    settle(&mut bench.engine);
    bench.turns(3);
    let record = bench.engine.outline(OTHER, b"other9");
    assert_eq!(record, None, "given up");
    let mut disk = bench.disk;
    assert!(disk.flip(FileName::Segment(0), SEGMENT_HEADER_BYTES as u64 + 40, 0));
    let bench = Bench::open(disk);
    assert_eq!(bench.engine.unsettled_damage().len(), 1);
    assert!(!bench.engine.is_concerned(SHARD) && !bench.engine.is_concerned(OTHER), "all that is void");
    assert!(bench.engine.is_concerned((KeyspaceId(7), SectorId(3))), "of any other it may have been");
}

#[test]
fn damage_of_unknown_extent_concerns_no_place_that_comes_later() {
    let mut disk = damaged();
    // Corrupt the header of the first record after the batch's start record, so that recovery cannot tell its shard.
    assert!(disk.flip(FileName::Segment(0), SEGMENT_HEADER_BYTES as u64 + 40, 0));
    let mut bench = Bench::open(disk);
    assert_eq!(bench.engine.quarantined_sectors(8), 8, "{:?}", bench.engine.unsettled_damage());
    [SHARD, OTHER].into_iter().for_each(|shard| bench.engine.quarantine(shard));
    bench.engine.settle_damage();
    let later = (KeyspaceId(7), SectorId(3));
    bench.write(later, "key", 30, value(10));
    let bench = Bench::open(bench.disk);
    assert_eq!(bench.engine.quarantined().collect::<Vec<_>>(), [SHARD, OTHER]);
    assert!(!bench.engine.is_quarantined(later));
    assert_eq!(keys(&bench.engine, later), ["key"]);
}

#[test]
fn the_open_segment_gives_back_its_garbage_when_the_disk_has_little_room() {
    let mut bench = Bench::open(SimDisk::default());
    bench.write(SHARD, "small", 1, value(10));
    bench.write(SHARD, "large", 2, value(500));
    bench.write(SHARD, "large", 3, Content::Tombstone);
    let log_bytes = |bench: &Bench| bench.engine.figures().log_bytes;
    let before = log_bytes(&bench);
    bench.turns(20);
    assert_eq!(log_bytes(&bench), before, "there is room");
    bench.engine.on_disk(DiskEvent::Free(1000));
    bench.turns(20);
    assert!(log_bytes(&bench) < before / 2, "{} of {before}", log_bytes(&bench));
    assert_eq!(keys(&bench.engine, SHARD).len(), 2);
}

#[test]
fn nodes_that_write_as_much_as_each_other_begin_segments_at_different_times() {
    const MIB: u64 = 1 << 20;
    let starts = |segment_salt| {
        let settings = EngineSettings { segment_bytes: 64 * MIB, segment_salt, ..settings() };
        let next = |start: &u64| {
            let length = super::log::appender::Appender::new((*start, *start), settings).full_length();
            assert!((48 * MIB..=64 * MIB).contains(&length), "{length}");
            Some(start + length)
        };
        std::iter::successors(next(&0), next).take(400).collect::<Vec<_>>()
    };
    assert_eq!(starts(0)[..2], [64 * MIB, 128 * MIB]);
    let meet = |salts: [u64; 2]| {
        let [one, other] = salts.map(starts);
        one.iter().filter(|&at| other.iter().any(|there| at.abs_diff(*there) < MIB)).count()
    };
    assert_eq!(meet([5, 5]), 400);
    for salts in [[1, 2], [2, 3], [0x3cf5_a1d4_9b27_e80d, 0xa961_0c3f_57de_b412]] {
        assert!(meet(salts) < 40, "{}", meet(salts));
    }
}

const KEYS: u64 = 200;

/// An engine with values that expire at wall time 2000 ms.
fn with_lifetimes() -> Bench {
    let mut bench =
        Bench::open_with(SimDisk::default(), EngineSettings { segment_bytes: 20_000, ..settings() });
    for seq in 1..=KEYS {
        let dot = Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq };
        let sibling = Sibling { dot, stamp: Stamp(seq), expiry: Some(WallMs(2000)), content: value(1000) };
        let mut object = Object::default();
        object.put(Replaces::All, &VersionVector::default(), sibling);
        bench.engine.merge(SHARD, &Key::from(format!("key{seq}")), &object, Durability::Sync);
        bench.turn();
    }
    bench
}

#[test]
fn a_value_that_is_emptied_while_the_clock_steps_back_counts_as_damaged() {
    let mut bench = with_lifetimes();
    let end = bench.engine.log.end();
    bench.wall = WallMs(2 * 3_600_000);
    while bench.engine.log.end() == end {
        bench.turn();
    }
    bench.wall = WallMs(1000);
    bench.turns(5);
    assert!(bench.is_damaged(SHARD, "key1"), "no other owner would repair it");
}

#[test]
fn a_log_full_of_values_whose_time_is_long_over_shrinks_to_their_names() {
    let mut bench = with_lifetimes();
    let log_bytes = |bench: &Bench| bench.engine.figures().log_bytes;
    let before = log_bytes(&bench);
    assert!(before > KEYS * 1000);
    bench.wall = WallMs(2 * 3_600_000);
    bench.turns(25);
    assert_eq!(log_bytes(&bench), before, "the clock has said so for less than three seconds");
    bench.turns(75);
    assert!(log_bytes(&bench) < before / 5, "{} of {before} bytes", log_bytes(&bench));
    assert_eq!(bench.engine.count(SHARD), KEYS, "that a key goes is for all of its owners to say");
}

#[test]
fn an_idle_node_gives_a_deleted_keyspace_back_although_its_last_turn_had_begun_a_batch() {
    let settings = EngineSettings { segment_bytes: 1 << 20, garbage_bytes: 1 << 20, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    let deleted = (KeyspaceId(1), SectorId(0));
    bench.write(deleted, "large", 1, Content::Value(vec![7; 100_000].into()));
    bench.engine.drop_keyspace(deleted.0, 8);
    bench.turns(20);
    let (bytes, _) = bench.engine.segments.totals();
    assert!(bytes < 1000, "the log has {bytes} bytes");
}
