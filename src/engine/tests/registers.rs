//! Tests of staged registers beyond those of the crash sweep: what else compares the positions of records.

use super::*;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{Ballot, Epoch};
use gtstore_protocol::wire::peer::{Entry, Envelope, Frame, FrameWriter};

const STRONG: Shard = (KeyspaceId::FIRST_STRONG, SectorId(0));

fn bench() -> Bench {
    let mut bench =
        Bench::open_with(SimDisk::default(), EngineSettings { segment_bytes: 20_000, ..settings() });
    bench.engine.raise_level(Level::ELEVEN);
    bench
}

/// A frame that gives the keys "a" and "b" values of 1,000 bytes.
fn frame() -> Frame {
    let mut frame = FrameWriter::new(STRONG.0, Epoch(1), 0);
    for key in [b"a", b"b"] {
        let envelope = Some(Envelope { stamp: Stamp(1), expiry: None, bytes: &[b'v'; 1000] });
        frame.add(Entry { sector: STRONG.1, ballot: Ballot(1), key, envelope });
    }
    frame.finish()
}

impl Bench {
    fn stage(&mut self) -> Staged {
        let staged = self.engine.stage(&frame(), Durability::Sync).unwrap();
        self.turn();
        staged
    }

    /// Merges the frame, and returns the bytes that this has logged.
    fn commit(&mut self, staged: Staged) -> u64 {
        let before = self.engine.log_end();
        assert!(
            self.engine.store_registers(&frame(), Some(staged), Durability::Sync, |_, _, _| true).is_some()
        );
        self.turn();
        self.engine.log_end() - before
    }
}

#[test]
fn staged_registers_take_effect_by_a_commit_of_a_few_bytes() {
    let mut bench = bench();
    let staged = bench.stage();
    assert_eq!(bench.read(STRONG, "a"), None);
    let mut restarted = Bench::open(bench.disk.clone());
    assert_eq!(restarted.read(STRONG, "a"), None);
    let mut found = FrameWriter::new(STRONG.0, Epoch(1), 0);
    assert!(restarted.engine.read_staged(&mut restarted.disk, staged, |entry| found.add(entry)));
    assert_eq!(found.finish(), frame());

    assert!(bench.commit(staged) < 100);
    let report = inspect::check(&mut bench.disk).unwrap();
    assert_eq!((report.is_clean(), report.keys[&STRONG]), (true, 2));
    assert_eq!(Bench::open(bench.disk).read(STRONG, "b"), Some(value(1000)));
}

#[test]
fn nothing_is_staged_while_an_earlier_release_may_have_to_read_the_log() {
    let mut bench = Bench::open(SimDisk::default());
    bench.engine.raise_level(Level::TEN);
    assert_eq!(bench.engine.stage(&frame(), Durability::Sync), None);
    assert_eq!(bench.engine.log_end(), 0);
}

#[test]
fn a_watch_that_resumes_from_before_a_commit_finds_its_keys() {
    let mut bench = bench();
    let staged = bench.stage();
    bench.engine.follow(STRONG.0);
    let (number, trace) = (bench.engine.next_name(), bench.engine.next_trace());
    bench.commit(staged);
    let in_ring = bench.engine.names_since(number).map(|name| name.log).max().unwrap();
    let position = |outline: Outline| outline.siblings()[0].content.location.unwrap().position;
    assert_eq!(
        bench.engine.walk(STRONG, None).filter(|it| position(it.1.clone()) >= trace.max(in_ring)).count(),
        2
    );
    assert_eq!(bench.engine.next_trace(), bench.engine.log_end());
}

#[test]
fn a_snapshot_has_no_register_that_was_only_staged_when_it_was_taken() {
    let mut bench = bench();
    let staged = bench.stage();
    bench.engine.pin(1);
    bench.commit(staged);
    let pinned = bench.engine.walk_pinned(1, STRONG, None).unwrap();
    assert_eq!(pinned.map(|key| key.outline).collect::<Vec<_>>(), [None, None]);
}

#[test]
fn a_commit_that_is_cut_off_a_sealed_segment_is_damage_to_the_shards_of_its_records() {
    let mut bench = bench();
    let staged = bench.stage();
    bench.commit(staged);
    let end = bench.engine.log_end();
    bench.engine.log.seal();
    bench.write(SHARD, "later", 1, value(10));
    index_file::build(&mut bench.disk, 0, end).unwrap();
    bench.disk.truncate(FileName::Segment(0), SEGMENT_HEADER_BYTES as u64 + staged.end).unwrap();
    assert!(Bench::open(bench.disk).engine.is_quarantined(STRONG));
}

#[test]
fn a_commit_stays_in_the_segment_of_its_records_although_its_turn_has_filled_that() {
    let mut bench = bench();
    let staged = bench.stage();
    bench.merge(SHARD, "large", 1, value(20_000));
    assert!(bench.commit(staged) < 100);
    assert!(!bench.engine.is_sealed_in(staged));
}
