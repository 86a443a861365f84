//! Tests that writes on a nearly full disk wait for compaction, and go on when it has nothing to do.

use super::*;
use gtstore_protocol::mutant::Mutant;

const RESERVE_BYTES: u64 = 4 << 20;
const VALUE_BYTES: usize = 100_000;

fn bench_with_free(bytes: u64, planted: Planted) -> Bench {
    let settings =
        EngineSettings { reserve_bytes: RESERVE_BYTES, segment_bytes: 1 << 20, planted, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    bench.turn();
    bench.engine.on_disk(DiskEvent::Free(bytes));
    bench
}

/// Writes new keys within one turn until `is_done` holds, and returns their number.
fn write_until(bench: &mut Bench, first: u64, is_done: fn(&Engine) -> bool) -> u64 {
    let mut seq = first;
    while !is_done(&bench.engine) {
        bench.merge(SHARD, &seq.to_string(), seq, Content::Value(vec![0; VALUE_BYTES].into()));
        seq += 1;
    }
    seq - first
}

fn must_wait(engine: &Engine) -> bool {
    engine.write_allowance().is_some_and(|allowance| allowance.bytes == 0)
}

fn is_overdrawn(engine: &Engine) -> bool {
    engine.write_allowance().is_some_and(|allowance| allowance.is_overdrawn)
}

#[test]
fn writes_stop_at_the_floor_although_the_disk_has_not_reported_them_yet() {
    let mut bench = bench_with_free(3 * RESERVE_BYTES, Planted::NONE);
    assert_eq!(bench.engine.write_allowance(), None);
    let written = write_until(&mut bench, 1, must_wait) * VALUE_BYTES as u64;
    assert!(written.abs_diff(3 * RESERVE_BYTES - RESERVE_BYTES / 4 * 3) < VALUE_BYTES as u64, "{written}");
}

#[test]
fn a_disk_below_the_floor_gives_writes_an_allowance() {
    let has_one = |planted| bench_with_free(RESERVE_BYTES / 2, planted).engine.write_allowance().is_some();
    assert_eq!([Planted::NONE, Planted::one(Mutant::WriteWithoutAllowance)].map(has_one), [true, false]);
}

#[test]
fn below_the_floor_the_allowance_is_renewed_once_compaction_has_seen_the_writes() {
    let mut bench = bench_with_free(RESERVE_BYTES / 2, Planted::NONE);
    assert_eq!(write_until(&mut bench, 1, must_wait), 2);
    assert!(!is_overdrawn(&bench.engine));
    assert_eq!(write_until(&mut bench, 10, is_overdrawn), 2);
    bench.turn_before_sync();
    bench.turn_before_sync();
    assert!(must_wait(&bench.engine));
    bench.sync();
    bench.turn();
    assert!(!must_wait(&bench.engine) && !is_overdrawn(&bench.engine));
}

/// Fills eight segments, of which a fifth is garbage, and uses up the allowance of a disk below the floor.
fn bench_with_garbage(planted: Planted) -> Bench {
    let mut bench = bench_with_free(u64::MAX, planted);
    for seq in 1..=88 {
        let key = if seq % 5 == 0 { "replaced".to_owned() } else { seq.to_string() };
        bench.write(SHARD, &key, seq, value(VALUE_BYTES));
    }
    bench.engine.on_disk(DiskEvent::Free(RESERVE_BYTES / 2));
    write_until(&mut bench, 100, must_wait);
    bench
}

#[test]
fn writes_go_on_after_each_segment_of_a_long_compaction() {
    let [garbage_bytes, with_bug] = [Planted::NONE, Planted::one(Mutant::KeepFreedBytes)].map(|planted| {
        let mut bench = bench_with_garbage(planted);
        let turns = (0..100).find(|_| {
            bench.turn();
            // Without a report, compaction would soon have no space, and so count as idle.
            bench.engine.on_disk(DiskEvent::Free(RESERVE_BYTES / 2));
            !must_wait(&bench.engine)
        });
        assert!(turns.is_some_and(|turns| turns > 0), "{turns:?}");
        let (log_bytes, live_bytes) = bench.engine.log_bytes();
        log_bytes - live_bytes
    });
    assert!(garbage_bytes > 10 * VALUE_BYTES as u64, "{garbage_bytes} bytes of garbage are left");
    assert!(with_bug < garbage_bytes, "with the bug, writes go on only once compaction is done");
}

#[test]
fn writes_do_not_wait_for_a_compaction_that_cannot_read() {
    let mut bench = bench_with_garbage(Planted::NONE);
    bench.failed = Some(0);
    bench.turns(20);
    assert!(bench.failed > Some(1) && !must_wait(&bench.engine));
}

#[test]
fn a_small_segment_is_compacted_while_the_one_with_the_most_garbage_does_not_fit() {
    let freed_bytes = [Planted::NONE, Planted::one(Mutant::AwaitLargeVictim)].map(|planted| {
        let mut bench = bench_with_free(u64::MAX, planted);
        // Half of the large segment stays live, and two thirds of the small one.
        for keys in [1..=10, 11..=13] {
            for seq in keys {
                bench.write(SHARD, &seq.to_string(), seq, value(VALUE_BYTES));
            }
            bench.engine.log.seal();
        }
        for seq in 6..=11 {
            bench.merge(SHARD, &seq.to_string(), 100 + seq, value(1));
        }
        let before = bench.engine.log_bytes().0;
        bench.engine.on_disk(DiskEvent::Free(4 * VALUE_BYTES as u64));
        bench.turns(20);
        before.saturating_sub(bench.engine.log_bytes().0)
    });
    assert_eq!(freed_bytes.map(|bytes| bytes > VALUE_BYTES as u64 / 2), [true, false], "{freed_bytes:?}");
}

#[test]
fn the_space_that_is_kept_for_compaction_is_enough_for_what_one_turn_has_written() {
    let freed_values = [Planted::NONE, Planted::one(Mutant::OverfillSegment)].map(|planted| {
        let mut bench = bench_with_free(u64::MAX, planted);
        for seq in 1..=44 {
            bench.merge(SHARD, &seq.to_string(), seq, value(VALUE_BYTES));
        }
        bench.turn();
        for seq in (1..=44).step_by(4) {
            bench.merge(SHARD, &seq.to_string(), 100 + seq, value(1));
        }
        let before = bench.engine.log_bytes().0;
        for _ in 0..200 {
            bench.engine.on_disk(DiskEvent::Free(5 << 18));
            bench.turn();
        }
        before.saturating_sub(bench.engine.log_bytes().0).div_ceil(VALUE_BYTES as u64)
    });
    assert!(freed_values[0] >= 11 && freed_values[1] <= 1, "{freed_values:?}");
}
