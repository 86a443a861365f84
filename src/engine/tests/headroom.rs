//! Tests that writes on a nearly full disk wait for compaction, and go on when it has nothing to do.

use super::*;

const RESERVE_BYTES: u64 = 4 << 20;
const VALUE_BYTES: usize = 100_000;

fn bench_with_free(bytes: u64) -> Bench {
    let settings = EngineSettings { reserve_bytes: RESERVE_BYTES, segment_bytes: 1 << 20, ..settings() };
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
    engine.writable_bytes() == Some(0)
}

#[test]
fn writes_stop_at_the_floor_although_the_disk_has_not_reported_them_yet() {
    let mut bench = bench_with_free(3 * RESERVE_BYTES);
    assert_eq!(bench.engine.writable_bytes(), None);
    let written = write_until(&mut bench, 1, must_wait) * VALUE_BYTES as u64;
    assert!(written.abs_diff(3 * RESERVE_BYTES - RESERVE_BYTES / 4 * 3) < VALUE_BYTES as u64, "{written}");
}

#[test]
fn below_the_floor_the_allowance_is_renewed_once_compaction_has_seen_the_writes() {
    let mut bench = bench_with_free(RESERVE_BYTES / 2);
    assert_eq!(write_until(&mut bench, 1, must_wait), 2);
    assert!(!bench.engine.is_overdrawn());
    assert_eq!(write_until(&mut bench, 10, Engine::is_overdrawn), 2);
    bench.turn_before_sync();
    bench.turn_before_sync();
    assert!(must_wait(&bench.engine));
    bench.sync();
    bench.turn();
    assert!(!must_wait(&bench.engine) && !bench.engine.is_overdrawn());
}
