//! Tests that work proportional to the number of keys is spread over many turns, and that the engine requests those
//! turns.

use super::*;
use crate::limits::{SWEEP_EVERY_MS, SWEEP_KEYS_PER_TURN};

const SLICES: usize = 4;

fn unscrubbed() -> Bench {
    let settings = EngineSettings { scrub_bytes_per_second: 0, ..settings() };
    Bench::open_with(SimDisk::default(), settings)
}

/// Writes keys and removes them for good, within one iteration of the event loop.
fn forget_keys(bench: &mut Bench, shard: Shard, count: usize) {
    for seq in 1..=count as u64 {
        let written = bench.merge(shard, &seq.to_string(), seq, value(1));
        bench.engine.forget(shard, &seq.to_string().into(), written.context(), Durability::Sync);
    }
}

fn wants_a_turn(bench: &Bench) -> bool {
    bench.engine.deadline().is_some_and(|at| at <= Instant(bench.now_us).after_ms(SWEEP_EVERY_MS))
}

#[test]
fn the_forgotten_keys_of_a_dropped_shard_are_freed_a_slice_in_each_turn() {
    let mut bench = unscrubbed();
    forget_keys(&mut bench, SHARD, SLICES * SWEEP_KEYS_PER_TURN);
    bench.engine.drop_shelf(SHARD);
    assert_eq!(bench.engine.valueless_keys(SHARD, None).count(), 0);
    for _ in 0..SLICES {
        assert!(wants_a_turn(&bench));
        let (_, live) = bench.engine.log_bytes();
        bench.turn();
        assert!(bench.engine.log_bytes().1 < live);
    }
    bench.write(OTHER, "later", 1, value(1));
    bench.turns(200);
    assert!(bench.engine.log_bytes().0 < 2000, "{:?}", bench.engine.figures());
    assert_eq!(keys(&Bench::open(bench.disk).engine, SHARD).len(), 0);
}

#[test]
fn salvage_looks_at_a_slice_of_the_forgotten_keys_in_each_turn() {
    let mut bench = unscrubbed();
    // A backup's snapshot (pin) suspends compaction, so records move only when they are rescued from a damaged segment.
    bench.engine.pin(1);
    forget_keys(&mut bench, OTHER, 1);
    bench.write(OTHER, "filler", 2, value(2000));
    forget_keys(&mut bench, SHARD, SLICES * SWEEP_KEYS_PER_TURN);
    bench.turn();
    let positions = |bench: &Bench| [SHARD, OTHER].map(|it| bench.engine.valueless_position(it, b"1"));
    let [sound, damaged] = positions(&bench);
    bench.engine.note_damaged(0);
    for _ in 0..SLICES {
        bench.turn();
        assert!(wants_a_turn(&bench));
        assert_eq!(positions(&bench), [sound, damaged]);
    }
    bench.turns(5);
    assert!(matches!(positions(&bench), [same, moved] if same == sound && moved > damaged));
    assert!(!wants_a_turn(&bench));
}
