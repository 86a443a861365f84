//! Tests that the engine's memory follows its live data, and that expired values do not count.

use super::*;
use crate::limits::{LEAVES_KEYS_MIN, TIDIED_KEYS_PER_TURN};

fn roomy_settings() -> EngineSettings {
    EngineSettings {
        cache_bytes: 1 << 30,
        segment_bytes: 1 << 30,
        garbage_bytes: 1 << 30,
        scrub_bytes_per_second: 0,
        reap_after_ms: 600_000,
        ..settings()
    }
}

fn roomy() -> Bench {
    Bench::open_with(SimDisk::default(), roomy_settings())
}

fn key(number: u64) -> String {
    format!("key:{number:012}")
}

impl Bench {
    /// Stores the key of this number, with its name as its value.
    fn store(&mut self, number: u64, expiry: Option<WallMs>, durability: Durability) {
        let dot = Dot { actor: Actor { node: NodeId(1), incarnation: Incarnation(1) }, seq: number };
        let (mut object, content) = (Object::default(), Content::Value(key(number).into()));
        object.put(
            Replaces::All,
            &VersionVector::default(),
            Sibling { dot, stamp: Stamp(number), expiry, content },
        );
        self.engine.merge(SHARD, key(number).as_bytes(), &object, durability);
    }

    fn reap(&mut self, number: u64, durability: Durability) {
        let outline = self.engine.outline(SHARD, key(number).as_bytes()).unwrap();
        assert!(self.engine.forget(SHARD, &key(number).into(), outline.context(), durability).changed);
    }

    /// Gives the engine the turns that it asks for to free memory, and returns their number.
    fn shrink(&mut self) -> usize {
        for turns in 1..1000 {
            self.turn();
            if !self.engine.index.is_shrinking(self.engine.log.written_position()) {
                return turns;
            }
            assert!(self.engine.deadline().is_some());
        }
        panic!("shrinking has no end");
    }

    fn is_cached(&mut self, number: u64) -> bool {
        let outline = self.engine.outline(SHARD, key(number).as_bytes()).unwrap();
        self.engine.cached(&outline.siblings()[0]) == Some(key(number).as_bytes())
    }
}

#[test]
fn small_keys_beside_short_lived_large_values_take_at_most_150_bytes() {
    let (mut bench, keys) = (roomy(), 30_000);
    for number in 1..=keys {
        bench.store(number, None, Durability::Sync);
        if number % 4 == 0 {
            bench.merge(SHARD, "page", keys + number, value(2000 + number as usize % 7));
        }
        if number % 500 == 0 {
            bench.turn();
        }
    }
    bench.shrink();
    let memory = bench.engine.memory();
    assert!(memory.index_bytes + memory.cache_bytes <= 150 * keys, "{memory:?}");
    assert!((1..=keys).all(|number| bench.is_cached(number)));
}

#[test]
fn scattered_removals_give_memory_back_and_the_other_keys_keep_their_values() {
    for durability in [Durability::Sync, Durability::Memory] {
        let (mut bench, keys) = (roomy(), 40_000);
        (1..=keys).for_each(|number| bench.store(number, None, durability));
        bench.shrink();
        let full = bench.engine.index.resident_bytes();
        (1..=keys).filter(|number| number % 10 != 0).for_each(|number| bench.reap(number, durability));
        bench.shrink();
        assert!(bench.engine.index.resident_bytes() < full / 3, "{:?}", bench.engine.memory());
        assert!((10..=keys).step_by(10).all(|number| bench.is_cached(number)));
        // Force evictions, to check that the cache can still find each value's index entry after defragmenting has
        // moved the entries.
        bench.engine.set_cache_bytes(0);
        (1..=200).for_each(|seq| drop(bench.merge(SHARD, &format!("large{seq}"), keys + seq, value(10_000))));
        bench.turn();
        bench.shrink();
        for number in (10..=keys).step_by(10) {
            assert_eq!(bench.read(SHARD, &key(number)), Some(Content::Value(key(number).into())));
        }
    }
}

#[test]
fn the_cache_is_compacted_further_once_nothing_is_written() {
    let (mut bench, keys) = (roomy(), 16_000);
    (1..=keys).for_each(|number| drop(bench.merge(SHARD, &key(number), number, value(1000))));
    (6..=keys).step_by(6).for_each(|number| bench.reap(number, Durability::Sync));
    bench.turns(3);
    assert!(bench.engine.memory().cache_bytes > 16_000_000, "{:?}", bench.engine.memory());
    bench.turns(30);
    assert!(bench.engine.memory().cache_bytes < 15_000_000, "{:?}", bench.engine.memory());
    assert!(!bench.engine.index.is_shrinking(bench.engine.log.written_position()));
    bench.engine.index.audit();
}

#[test]
fn a_small_shard_computes_the_leaves_that_a_large_one_stores() {
    let (mut bench, keys) = (roomy(), LEAVES_KEYS_MIN as u64);
    (1..keys).for_each(|number| bench.store(number, None, Durability::Memory));
    let (computed, bytes) = (bench.engine.tree_leaves(SHARD), bench.engine.memory().index_bytes);
    bench.store(keys, None, Durability::Memory);
    assert!(bench.engine.memory().index_bytes >= bytes + 2048);
    bench.reap(keys, Durability::Memory);
    assert_eq!(bench.engine.tree_leaves(SHARD), computed);
    for number in 1..keys {
        bench.reap(number, Durability::Memory);
        bench.engine.index.audit();
    }
}

#[test]
fn a_cache_that_is_made_smaller_frees_its_excess_in_steps_and_can_grow_again() {
    let mut bench = roomy();
    let fill = |bench: &mut Bench, first: u64| {
        (first..first + 2000).for_each(|seq| drop(bench.merge(SHARD, &key(seq), seq, value(8000))));
        assert!(bench.engine.memory().buffer_bytes >= 16_000_000);
        bench.turns(3);
        assert!(bench.engine.memory().cache_bytes >= 16_000_000);
    };
    fill(&mut bench, 1);
    bench.engine.set_cache_bytes(2 << 20);
    assert!(bench.shrink() >= 10);
    assert!(bench.engine.memory().cache_bytes < 5 << 19, "{:?}", bench.engine.memory());
    assert_eq!(bench.read(SHARD, &key(1)), Some(value(8000)));
    bench.engine.set_cache_bytes(1 << 30);
    fill(&mut bench, 2001);
}

#[test]
fn a_dropped_shard_and_its_removed_keys_no_longer_count() {
    let mut bench = roomy();
    (1..=10_000).for_each(|number| bench.store(number, None, Durability::Sync));
    (1..=2000).for_each(|number| bench.reap(number, Durability::Sync));
    assert!(bench.engine.valueless.bytes() > 2000 * 32);
    bench.engine.drop_shelf(SHARD);
    bench.turns(50);
    assert!(bench.engine.memory().index_bytes < 10_000, "{:?}", bench.engine.memory());
}

#[test]
fn an_engine_reopens_in_the_memory_that_it_had() {
    let mut bench = roomy();
    (1..=30_000).for_each(|number| bench.store(number, None, Durability::Sync));
    (1..=30_000).filter(|number| number % 10 != 0).for_each(|number| bench.reap(number, Durability::Sync));
    bench.shrink();
    let running = bench.engine.memory();
    let reopened = Bench::open_with(bench.disk, roomy_settings()).engine.memory();
    assert!(reopened.index_bytes < running.index_bytes / 10 * 11, "{reopened:?} {running:?}");
    assert_eq!(reopened.cache_bytes, 0);
}

#[test]
fn expired_values_leave_the_size_and_the_cache_and_return_with_a_clock_that_is_set_back() {
    let (mut bench, keys) = (roomy(), 3 * TIDIED_KEYS_PER_TURN as u64);
    let size = |bench: &Bench| (bench.engine.weight(SHARD).keys, bench.engine.weight(SHARD).bytes);
    (1..=keys).for_each(|number| bench.store(number, Some(WallMs(5000)), Durability::Sync));
    bench.store(keys + 1, Some(WallMs(9000)), Durability::Sync);
    bench.turns(2);
    assert_eq!(size(&bench), (keys + 1, 32 * (keys + 1)));
    bench.wall = WallMs(5000);
    bench.turn();
    assert!((2..keys).contains(&size(&bench).0), "the sweep has begun");
    // Keys change on both sides of the sweep's position.
    (1..=100).for_each(|number| bench.reap(number, Durability::Sync));
    bench.shrink();
    assert_eq!(size(&bench), (1, 32));
    assert!((101..=keys).all(|number| !bench.is_cached(number)) && bench.is_cached(keys + 1));
    bench.wall = WallMs(4000);
    bench.turns(20);
    assert_eq!(size(&bench), (keys - 99, 32 * (keys - 99)));
    assert_eq!(bench.read(SHARD, &key(keys)), Some(Content::Value(key(keys).into())));

    let mut bench = Bench::open_with(bench.disk, roomy_settings());
    bench.wall = WallMs(9000);
    bench.turn();
    assert!(!bench.engine.has_found_expired());
    bench.shrink();
    assert!(bench.engine.has_found_expired() && size(&bench) == (0, 0));
}

#[test]
fn expired_memory_only_values_are_freed_once_memory_is_short_and_most_clocks_agree() {
    let (mut bench, keys) = (roomy(), 30_000);
    (1..=keys).for_each(|number| bench.store(number, Some(WallMs(5000)), Durability::Memory));
    bench.store(keys + 1, Some(WallMs(9000)), Durability::Memory);
    bench.wall = WallMs(5000);
    bench.engine.set_cluster_time(WallMs(9000));
    bench.turns(40);
    assert_eq!(bench.engine.weigh(SHARD.0, &[SHARD.1]), 32);
    assert!((1..=keys).all(|number| bench.is_cached(number)), "there is memory enough");
    bench.engine.set_cache_bytes(1 << 20);
    bench.engine.set_cluster_time(WallMs(4999));
    bench.turns(40);
    assert!((1..=keys).all(|number| bench.is_cached(number)), "this clock may be ahead");
    bench.engine.set_cluster_time(WallMs(9000));
    bench.turns(80);
    bench.engine.index.audit();
    assert!(!bench.engine.index.pinned().is_full(600_000), "{:?}", bench.engine.index.pinned());
    assert!(bench.is_cached(keys + 1), "it has not expired by this clock");
    assert_eq!(bench.engine.count(SHARD), keys + 1);
    bench.wall = WallMs(4000);
    bench.turns(80);
    assert!((1..=keys).all(|number| bench.is_cached(number) != bench.is_damaged(SHARD, &key(number))));
}

#[test]
#[ignore = "slow without optimisation"]
fn removing_every_key_takes_little_more_memory_at_any_time_and_gives_it_back() {
    let (mut bench, keys) = (roomy(), FORGOTTEN_MAX + 1000);
    (1..=keys).for_each(|number| bench.store(number, None, Durability::Sync));
    bench.shrink();
    let full = bench.engine.memory().index_bytes;
    for number in 1..=keys {
        // Scatter the removals over the pages.
        bench.reap(number * 7919 % keys + 1, Durability::Sync);
        if number % 200 == 0 {
            bench.turn();
            assert!(bench.engine.memory().index_bytes < full / 4 * 5, "{:?} {full}", bench.engine.memory());
        }
    }
    // Nothing more is written, and all records are in the open segment.
    bench.turns(400);
    // One page is left, for the keys that were removed after the segment was sealed.
    assert!(bench.engine.memory().index_bytes < 2 << 16, "{:?}", bench.engine.memory());
    assert_eq!(Bench::open_with(bench.disk, roomy_settings()).engine.count(SHARD), 0);
}

#[test]
fn a_start_loads_no_key_of_a_dropped_shard_although_compaction_has_moved_the_drop() {
    let settings = EngineSettings { segment_bytes: 1 << 20, ..roomy_settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings);
    // This value stays live, so that compaction does not remove the first segment.
    bench.write(OTHER, &key(1), 1, value(500_000));
    (1..=10_000).for_each(|number| bench.store(number, None, Durability::Sync));
    bench.turn();
    bench.engine.drop_shelf(SHARD);
    let drop_at = |bench: &Bench| bench.engine.shelf_records.get(&SHARD).unwrap().1.position;
    let first = drop_at(&bench);
    (2..8).for_each(|seq| drop(bench.write(OTHER, &key(2), seq, value(1 << 20))));
    bench.store(20_000, None, Durability::Sync);
    bench.turns(100);
    assert!(drop_at(&bench) > first && bench.disk.length(FileName::Segment(0)).is_some());
    let mut bench = Bench::open_with(bench.disk, settings);
    assert!(bench.engine.index.pages_ever() <= 3, "{} pages", bench.engine.index.pages_ever());
    assert_eq!(keys(&bench.engine, SHARD), [key(20_000)]);
    assert_eq!(bench.read(OTHER, &key(1)), Some(value(500_000)));
}

#[test]
fn compaction_on_a_stalled_and_nearly_full_disk_keeps_little_in_memory() {
    let mut bench =
        Bench::open_with(SimDisk::default(), EngineSettings { segment_bytes: 8 << 20, ..roomy_settings() });
    bench.engine.log.waiting_bytes_max = 2 << 20;
    (1..=100).for_each(|seq| drop(bench.merge(SHARD, &key(seq), seq, value(100_000))));
    bench.turn();
    (1..=40).for_each(|number| bench.reap(number, Durability::Sync));
    bench.turns(2);
    bench.engine.on_disk(DiskEvent::Free(15 << 20));
    (0..200).for_each(|_| bench.turn_before_sync());
    assert!((1 << 20..2 << 20).contains(&bench.engine.memory().buffer_bytes), "{:?}", bench.engine.memory());
    bench.turns(200);
    assert_eq!(bench.disk.length(FileName::Segment(0)), None);
}
