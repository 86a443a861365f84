//! Tests of purges, which compact all old segments for an erasure, on logs that are damaged, quarantined, short of disk
//! space, or interrupted.

use super::*;

const SECRET: &str = "secret";

/// A log of many segments. The first segment has the value of a key, and a later segment has the record that removes
/// the key for good.
fn with_forgotten_key() -> Bench {
    let mut bench = Bench::open(SimDisk::default());
    let written = bench.write(SHARD, SECRET, 1, Content::Value(SECRET.into()));
    (2..20).for_each(|seq| drop(bench.write(OTHER, &format!("other{seq}"), seq, value(600))));
    bench.engine.forget(SHARD, &SECRET.into(), written.context(), Durability::Sync);
    bench.turns(20);
    bench
}

fn files_with(disk: &mut SimDisk, text: &str) -> Vec<FileName> {
    let files = disk.list().unwrap().into_iter();
    files.filter(|&file| String::from_utf8_lossy(&disk.read(file).unwrap().unwrap()).contains(text)).collect()
}

/// Purges the whole log for up to 200 turns. If the purge has not finished by then, returns what blocks it.
fn purge(bench: &mut Bench) -> Result<(), Option<PurgeObstacle>> {
    let position = bench.engine.log_end();
    bench.engine.purge_before(position);
    for _ in 0..200 {
        bench.turn();
        if bench.engine.unpurged_bytes(position).is_none() {
            return Ok(());
        }
    }
    Err(bench.engine.purge_obstacle(position))
}

#[test]
fn a_purge_that_is_cut_short_at_any_turn_loses_no_key_and_brings_none_back() {
    for turns in 0..40 {
        let mut bench = with_forgotten_key();
        bench.engine.purge_before(bench.engine.log_end());
        bench.turns(turns);
        bench.turn_before_sync();
        let mut bench = Bench::open(bench.disk.synced_alone());
        assert_eq!(purge(&mut bench), Ok(()));
        assert_eq!(files_with(&mut bench.disk.synced_alone(), SECRET), [], "after {turns} turns");
        assert_eq!((keys(&bench.engine, SHARD).len(), keys(&bench.engine, OTHER).len()), (0, 18));
    }
}

#[test]
fn a_purge_waits_for_a_quarantine_and_says_so() {
    let mut bench = Bench::open(damaged());
    assert_eq!(purge(&mut bench), Err(Some(PurgeObstacle::Quarantine)));
    settle(&mut bench.engine);
    assert_eq!(purge(&mut bench), Err(Some(PurgeObstacle::Quarantine)));
    assert_ne!(files_with(&mut bench.disk, "sound"), [], "it may be the last copy");
    bench.engine.lift(SHARD);
    assert_eq!(purge(&mut bench), Ok(()));
    assert_eq!(files_with(&mut bench.disk, "sound"), []);
}

#[test]
fn a_purge_waits_for_room_and_says_so() {
    let mut bench = with_forgotten_key();
    bench.engine.on_disk(DiskEvent::Free(100));
    assert_eq!(purge(&mut bench), Err(Some(PurgeObstacle::NoRoom)));
    bench.engine.on_disk(DiskEvent::Free(1 << 20));
    assert_eq!(purge(&mut bench), Ok(()));
    assert_eq!(files_with(&mut bench.disk, SECRET), []);
}

#[test]
fn a_purge_removes_the_index_file_of_a_lost_segment_and_the_draft_of_another() {
    let mut disk = with_forgotten_key().disk;
    assert!(files_with(&mut disk, SECRET).contains(&FileName::SegmentIndex(0)));
    disk.remove(FileName::Segment(0)).unwrap();
    let second = disk.list().unwrap()[0];
    let FileName::Segment(start) = second else { panic!("{second:?}") };
    let mut bench = Bench::open(disk);
    bench.disk.append(FileName::SegmentIndexDraft(start), SECRET.as_bytes()).unwrap();
    settle(&mut bench.engine);
    [SHARD, OTHER].into_iter().for_each(|shard| bench.engine.lift(shard));
    assert_eq!(purge(&mut bench), Ok(()));
    assert_eq!(files_with(&mut bench.disk, SECRET), []);
}

#[test]
fn no_watch_resumes_from_before_a_removal_whose_record_is_gone() {
    let resumes = |planted| {
        let settings = EngineSettings { planted, ..settings() };
        let mut bench = Bench::open_with(with_forgotten_key().disk, settings);
        assert!(bench.engine.has_traces(SHARD.0, 0));
        assert_eq!(purge(&mut bench), Ok(()));
        let at_once = bench.engine.has_traces(SHARD.0, 0);
        [at_once, Bench::open_with(bench.disk, settings).engine.has_traces(SHARD.0, 0)]
    };
    assert_eq!(resumes(Planted::NONE), [false; 2]);
    assert_eq!(resumes(Planted::one(Mutant::ResumePastForgotten)), [true; 2]);
}
