//! Tests of reading many values at once.

use super::*;
use crate::testing::carry_out_read;

const KEYS: u64 = 200;

fn value(number: u64) -> Content {
    Content::Value(format!("value {number}").into())
}

/// An engine with a cache that has just been opened, so that all its values are on the disk. After each of its keys the
/// log has a record with `gap_bytes`.
fn cold(gap_bytes: usize) -> Bench {
    let settings = || EngineSettings { cache_bytes: 1 << 20, segment_bytes: 100_000, ..settings() };
    let mut bench = Bench::open_with(SimDisk::default(), settings());
    for number in 1..=KEYS {
        bench.merge(SHARD, &number.to_string(), 2 * number, value(number));
        bench.write(
            SHARD,
            &format!("gap {number}"),
            2 * number + 1,
            Content::Value(vec![0; gap_bytes].into()),
        );
    }
    Bench::open_with(bench.disk, settings())
}

/// Reads all keys in bulk, the last first. Returns the results, the stretches of the gathers, and the number of values
/// that were read again by themselves.
fn read_all(bench: &mut Bench) -> (Vec<BulkRead>, Vec<Stretch>, usize) {
    let (mut loaded, mut stretches, mut again) = (Loaded::new(), Vec::new(), 0);
    let Bench { engine, disk, .. } = bench;
    loop {
        let mut cold = ColdValues::default();
        let read = |number: u64| {
            let key = Key::from(number.to_string());
            let outline = engine.outline(SHARD, &key).unwrap();
            engine.read_in_bulk((SHARD, &key), &outline, &loaded, &mut cold)
        };
        let results: Vec<_> = (1..=KEYS).rev().map(read).collect();
        if engine.gather(cold).is_empty() {
            return (results, stretches, again);
        }
        for request in Vec::from_iter(engine.take_reads()) {
            let ReadRequest::Gather(gather) = &request else { continue };
            stretches.extend(&gather.stretches);
            let gathered = engine.on_gathered(&carry_out_read(disk, &request)).unwrap().unwrap();
            again += gathered.again.len();
            loaded.extend(gathered.values);
        }
        for request in Vec::from_iter(engine.take_reads()) {
            engine.on_read(carry_out_read(disk, &request));
        }
    }
}

fn is_value(result: &BulkRead, number: u64) -> bool {
    matches!(result, BulkRead::Whole(object) if object.siblings()[0].content == value(number))
}

#[test]
fn values_are_read_in_the_order_of_the_log_and_neighbours_as_one_stretch() {
    for (gap_bytes, count) in [(10, 1), (2000, KEYS as usize)] {
        let (results, stretches, again) = read_all(&mut cold(gap_bytes));
        assert!(results.iter().zip((1..=KEYS).rev()).all(|(result, number)| is_value(result, number)));
        assert!(stretches.is_sorted_by_key(|stretch| stretch.position));
        assert_eq!((stretches.len(), again), (count, 0));
    }
}

#[test]
fn a_read_in_bulk_leaves_the_cache_to_clients() {
    let mut bench = cold(10);
    assert_eq!(read_all(&mut bench).1.len(), 1);
    assert_eq!(read_all(&mut bench).1.len(), 1, "the values are on the disk again");
}

#[test]
fn a_damaged_record_in_a_stretch_costs_only_its_own_value() {
    let mut bench = cold(10);
    bench.rot(SHARD, "7");
    let (results, _, again) = read_all(&mut bench);
    for (result, number) in results.iter().zip((1..=KEYS).rev()) {
        assert!(
            if number == 7 { *result == BulkRead::Unreadable } else { is_value(result, number) },
            "{number}"
        );
    }
    assert!(again == 1 && bench.is_damaged(SHARD, "7"));
}
