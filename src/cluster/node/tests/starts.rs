//! Processes that are killed while they write or start, and the losses that must not be taken for such a kill.

use super::*;
use crate::identity::Identity;
use gtstore_engine::testing::DiskCall;
use gtstore_engine::{FileName, SEGMENT_HEADER_BYTES, Storage};

/// The disk of a node whose last write was a put, and the segment with that put's bytes.
fn written(value: &'static str) -> (SimDisk, FileName, Vec<u8>) {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.sync();
    let mut synced = stage.disk.clone();
    stage.ask(put(5, None, value));
    stage.sync();
    let is_segment = |file: &FileName| matches!(file, FileName::Segment(_));
    let file = stage.disk.list().unwrap().into_iter().rfind(is_segment).unwrap();
    let bytes = stage.disk.read(file).unwrap().unwrap();
    if synced.length(file).is_none() {
        synced.append(file, &bytes[..SEGMENT_HEADER_BYTES]).unwrap();
    }
    let write = bytes[synced.length(file).unwrap() as usize..].to_vec();
    assert!(!write.is_empty());
    (synced, file, write)
}

/// Simulates a kill of a starting node after each of its disk operations. Returns whether each following start suspects
/// a loss of unsynced writes, with consecutive equal results merged.
fn verdicts_after_kills(disk: SimDisk, planted: Planted) -> Vec<bool> {
    verdicts_after_kills_from(disk, planted, |_| ())
}

/// The same for a start that does `first` before it opens the node.
fn verdicts_after_kills_from(
    mut disk: SimDisk,
    planted: Planted,
    first: impl FnOnce(&mut SimDisk),
) -> Vec<bool> {
    let open = |disk: &mut SimDisk| Node::open(disk, Options { planted, ..options("node1") }).unwrap();
    disk.record();
    first(&mut disk);
    open(&mut disk);
    let (mut replay, mut verdicts) = (disk.replay(), Vec::new());
    while replay.step() {
        verdicts.push(open(&mut replay.disk().clone()).may_lack_unsynced());
    }
    verdicts.dedup();
    verdicts
}

#[test]
fn a_kill_within_a_write_and_another_within_the_recovery_leave_no_doubt() {
    let (disk, file, write) = written("value");
    for length in 0..=write.len() {
        let mut disk = disk.clone();
        disk.append(file, &write[..length]).unwrap();
        assert_eq!(verdicts_after_kills(disk, Planted::NONE), [false], "after {length} bytes");
    }
    assert!(verdicts_after_kills(disk, Planted::one(Mutant::DoubtKilledStart)).contains(&true));
}

#[test]
fn a_kill_within_the_check_of_the_write_back_leaves_doubt_until_a_good_answer_is_recorded() {
    let (disk, boot_id) = (written("value").0, options("node1").boot_id);
    for (answer, verdicts) in [(true, &[true, false][..]), (false, &[true])] {
        let check = |disk: &mut SimDisk| Identity::check_after_kill(disk, boot_id, |_| answer).unwrap();
        assert_eq!(verdicts_after_kills_from(disk.clone(), Planted::NONE, check), verdicts, "{answer}");
    }
}

#[test]
fn a_hole_in_the_log_is_not_forgotten_wherever_the_start_that_cuts_it_is_killed() {
    let (mut disk, file, mut write) = written("value");
    write[..8].fill(0);
    disk.append(file, &write).unwrap();
    assert_eq!(verdicts_after_kills(disk.clone(), Planted::NONE), [true]);
    assert!(verdicts_after_kills(disk, Planted::one(Mutant::CutBeforeDoubt)).contains(&false));
}

#[test]
fn zeros_at_the_end_of_a_record_are_a_kill_only_from_the_start_of_a_block() {
    let (disk, file, write) = written("v".repeat(2000).leak());
    let in_block = 1024 - disk.length(file).unwrap() as usize % 512;
    for (kept, is_doubted) in [(in_block, false), (write.len() - 1, true)] {
        let (mut disk, mut write) = (disk.clone(), write.clone());
        write[kept..].fill(0);
        write.extend([0; 4096]);
        disk.append(file, &write).unwrap();
        assert_eq!(verdicts_after_kills(disk, Planted::NONE), [is_doubted], "after {kept} bytes");
    }
}

#[test]
fn a_failed_sync_is_remembered_although_the_identity_cannot_be_written() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.sync();
    stage.disk.fail_next(DiskCall::Sync, std::io::ErrorKind::Other);
    stage.node.doubt_unsynced(&mut stage.disk).unwrap();
    assert!(stage.disk.drop_unwritten());
    assert_eq!(verdicts_after_kills(stage.disk.clone(), Planted::NONE), [true]);
    assert_eq!(verdicts_after_kills(stage.disk.clone(), Planted::one(Mutant::IgnoreSyncFailed)), [false]);
    Node::open(&mut stage.disk, options("node1")).unwrap();
    assert_eq!(stage.disk.length(FileName::SyncFailed), None);
}
