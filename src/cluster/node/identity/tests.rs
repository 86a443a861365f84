//! The identity file through restarts, crashes and damage.

use super::*;
use gtstore_engine::testing::{Rng, SimDisk};
use std::collections::BTreeSet;

#[test]
fn a_damaged_identity_is_never_taken_for_another() {
    let former = [(2, 700), (1, 600)].map(|(life, until)| Lived { life: Incarnation(life), until }).to_vec();
    let identity = Identity { node: NodeId(7), incarnation: Incarnation(3), former, ..Identity::default() };
    let (bytes, slot) = (identity.encode(), identity.encode_slot());
    let used = identity.encode_block().len() - STOP_BYTES;
    assert_eq!((bytes.len(), slot.len()), (2 * BLOCK_BYTES, SLOT_BYTES));
    assert_eq!(Identity::decode(&bytes).as_ref(), Ok(&identity));
    assert_eq!(Identity::decode(&slot), Ok(Identity { former: Vec::new(), ..identity.clone() }));
    for bit in 0..used * 8 {
        let mut flipped = bytes.to_vec();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(is_worn(&flipped.clone().into()));
        assert_eq!(
            Identity::decode(&flipped.clone().into()).as_ref(),
            Ok(&identity),
            "the other one is good"
        );
        flipped[BLOCK_BYTES] ^= 1;
        assert!(Identity::decode(&flipped.into()).is_err());
    }
}

#[test]
fn the_identity_keeps_which_synced_writes_it_may_lack() {
    let from = |node| Some(Lack::InheritedFrom(NodeId(node)));
    for (lacks_synced, number) in [(None, 0), (Some(Lack::Any), 1), (from(1), 2), (from(700), 701)] {
        let identity = Identity { lacks_synced, ..Identity::default() };
        assert_eq!(identity.encode()[SLOT_BYTES - 8..][..4], u32::to_le_bytes(number));
        assert_eq!(Identity::decode(&identity.encode()), Ok(identity));
    }
}

/// Starts with the random seed `chance`, and returns the new identity.
fn raise_with(disk: &mut SimDisk, chance: u128) -> Result<Identity, String> {
    Identity::raise(disk, chance, 1, Planted::NONE).map(|raised| raised.identity)
}

fn raise(disk: &mut SimDisk) -> Result<u32, String> {
    raise_with(disk, 1).map(|identity| identity.starts)
}

#[test]
fn no_life_has_the_number_of_another_one_also_in_a_directory_that_was_put_back() {
    let mut disk = SimDisk::default();
    let mut seen = BTreeSet::new();
    for chance in 0..50 {
        assert!(seen.insert(raise_with(&mut disk, chance).unwrap().incarnation));
    }
    let snapshot = disk.clone();
    for chance in 50..100 {
        assert!(seen.insert(raise_with(&mut disk, chance).unwrap().incarnation));
    }
    let later = raise_with(&mut disk, 100).unwrap();
    let mut back = snapshot;
    for chance in 101..150 {
        let identity = raise_with(&mut back, chance).unwrap();
        assert!(seen.insert(identity.incarnation));
        assert!(!identity.has_lived(later.incarnation), "it has never been that one");
        assert!(!later.has_lived(identity.incarnation));
    }
}

#[test]
fn a_directory_of_the_first_format_has_had_every_life_up_to_its_own() {
    let mut out = Writer::default();
    out.u64(MAGIC_1);
    out.u128(5);
    out.u32(3);
    out.u128(6);
    out.u32(4);
    out.u128(u128::MAX - 1);
    let slot = sealed(out);
    let mut file = slot.to_vec();
    file.resize(BLOCK_BYTES, 0);
    file.extend_from_slice(&slot);
    let mut disk = SimDisk::default();
    disk.append(FileName::Identity, &file).unwrap();
    let raised = Identity::raise(&mut disk, 9, !1, Planted::NONE).unwrap();
    assert!(!raised.lost_unsynced, "the boot is the same");
    let identity = raised.identity;
    assert_eq!((identity.node, identity.cluster_id, identity.starts), (NodeId(3), ClusterId(5), 5));
    assert!((1..=4).all(|life| identity.has_lived(Incarnation(life))) && !identity.has_lived(Incarnation(5)));
    let read = |disk: &mut SimDisk| Identity::decode(&disk.read(FileName::Identity).unwrap().unwrap());
    assert_eq!(read(&mut disk).unwrap().former, [Lived { life: Incarnation(4), until: UNREAD }]);
    assert_eq!(disk.length(FileName::Identity), Some(2 * BLOCK_BYTES as u64));
    // On a full disk the file keeps its length.
    let mut disk = SimDisk::default();
    disk.append(FileName::Identity, &file).unwrap();
    disk.set_capacity(Some(0));
    for starts in 5..8 {
        assert_eq!(raise(&mut disk), Ok(starts));
    }
    assert_eq!(read(&mut disk).unwrap().former.len(), 3);
    assert_eq!(disk.length(FileName::Identity), Some((BLOCK_BYTES + SLOT_BYTES) as u64));
}

#[test]
fn a_new_life_needs_no_room_and_no_crash_or_lost_block_brings_an_old_one_back() {
    let mut disk = SimDisk::default();
    assert_eq!(raise(&mut disk), Ok(1));
    disk.set_capacity(Some(0));
    assert_eq!(raise(&mut disk), Ok(2));
    disk.record();
    assert_eq!(raise(&mut disk), Ok(3));
    let mut seen = BTreeSet::new();
    for (steps, seed) in (0..=disk.steps()).flat_map(|steps| (0..50).map(move |seed| (steps, seed))) {
        let mut crashed = disk.crash_at(steps, &mut Rng::new(seed));
        let lived = if steps == disk.steps() { 3 } else { 2 };
        for lost in [None, Some(0), Some(BLOCK_BYTES as u64)] {
            let mut crashed = crashed.clone();
            let is_torn = lost.is_some_and(|block| {
                crashed.flip(FileName::Identity, block, 1);
                Identity::decode(&crashed.read(FileName::Identity).unwrap().unwrap()).is_err()
            });
            // A torn block together with a lost block is reported as an error.
            let next = raise(&mut crashed);
            assert!(is_torn || next.as_ref().is_ok_and(|&next| next > lived), "{steps} {lost:?}: {next:?}");
            assert_eq!(next.is_err(), is_torn);
        }
        seen.insert(raise(&mut crashed).unwrap());
    }
    assert_eq!(seen, BTreeSet::from([3, 4]));
}

#[test]
fn a_file_with_one_slot_gets_its_second_one() {
    let mut disk = SimDisk::default();
    let old = Identity { starts: 6, ..Identity::default() };
    disk.append(FileName::Identity, &old.encode_slot()).unwrap();
    assert_eq!(raise(&mut disk), Ok(7));
    assert_eq!(disk.length(FileName::Identity), Some(2 * BLOCK_BYTES as u64));
}

#[test]
fn what_a_power_loss_or_a_failed_sync_took_is_not_forgotten_with_the_next_start() {
    let mut disk = SimDisk::default();
    let mut lost = |boot_id, fails| {
        let mut raised = Identity::raise(&mut disk, 1, boot_id, Planted::NONE).unwrap();
        raised.log_read(&mut disk, boot_id, 9).unwrap();
        if fails {
            raised.identity.doubt_unsynced(&mut disk, boot_id).unwrap();
        }
        raised.lost_unsynced
    };
    assert_eq!([lost(1, false), lost(1, true), lost(1, false), lost(1, false)], [false, false, true, true]);
    let mut disk = SimDisk::default();
    let mut lost = |boot_id| {
        let mut raised = Identity::raise(&mut disk, 1, boot_id, Planted::NONE).unwrap();
        raised.log_read(&mut disk, boot_id, 9).unwrap();
        raised.lost_unsynced
    };
    assert_eq!([lost(1), lost(1), lost(2), lost(2)], [false, false, true, true]);
}

#[test]
fn any_number_of_killed_starts_leaves_no_doubt_and_keeps_the_incarnation_that_peers_know() {
    let mut disk = SimDisk::default();
    assert!(!doubts(&mut disk, 1, 5));
    let served = Identity::decode(&disk.read(FileName::Identity).unwrap().unwrap()).unwrap().incarnation;
    for chance in 0..2 * FORMER_LIVES_MAX as u128 {
        raise_with(&mut disk, chance).unwrap();
    }
    assert!(!doubts(&mut disk, 1, 9));
    let identity = raise_with(&mut disk, 1).unwrap();
    assert_eq!(identity.former.len(), FORMER_LIVES_MAX);
    assert!(goes_on(&identity.former, Lived { life: served, until: 9 }));
    assert!(doubts(&mut disk, 2, 9), "a killed start hides no reboot");
}

/// Starts under a boot id with a log that ends at `end`. Returns whether unsynced writes are in doubt.
fn doubts(disk: &mut SimDisk, boot_id: u64, end: u64) -> bool {
    let mut raised = Identity::raise(disk, 1, boot_id, Planted::NONE).unwrap();
    raised.log_read(disk, boot_id, end).unwrap();
    raised.lost_unsynced
}

#[test]
fn after_a_kill_only_a_good_answer_about_the_write_back_leaves_no_doubt() {
    let mut killed = SimDisk::default();
    assert!(!doubts(&mut killed, 1, 0));
    killed.set_capacity(Some(0));
    let doubts_after = |mut disk: SimDisk, boot_id, answer| {
        let ask = |disk: &mut SimDisk| {
            assert!(doubts(&mut disk.clone(), boot_id, 9), "a kill at this point would lose the answer");
            answer
        };
        Identity::check_after_kill(&mut disk, boot_id, ask).unwrap();
        doubts(&mut disk, boot_id, 9)
    };
    assert!(!doubts_after(killed.clone(), 1, true));
    assert!(doubts_after(killed.clone(), 1, false));
    assert!(doubts_after(killed.clone(), 2, true), "the machine has rebooted");
    let mut cut = killed.clone();
    cut.set_capacity(None);
    cut.truncate(FileName::Identity, BLOCK_BYTES as u64).unwrap();
    assert!(doubts_after(cut, 1, true), "a block is missing");
    killed.flip(FileName::Identity, 0, 1);
    assert!(doubts_after(killed, 1, true), "a block was damaged");
}

#[test]
fn a_first_start_and_one_after_an_orderly_stop_do_not_ask_about_the_write_back() {
    for mut disk in [SimDisk::default(), stopped()] {
        Identity::check_after_kill(&mut disk, 1, |_| panic!("it waits for the whole file system")).unwrap();
        assert!(!doubts(&mut disk, 1, 9));
    }
}

fn stop(disk: &mut SimDisk, boot_id: u64, position: u64) {
    let life = Identity::decode(&disk.read(FileName::Identity).unwrap().unwrap()).unwrap().incarnation;
    Identity::mark_stop(disk, &[life], boot_id, position).unwrap();
}

/// A directory whose node has stopped in order under boot id 1, with its log at position 9.
fn stopped() -> SimDisk {
    let mut disk = SimDisk::default();
    assert!(!doubts(&mut disk, 1, 0));
    disk.set_capacity(Some(0));
    stop(&mut disk, 1, 9);
    disk
}

#[test]
fn an_orderly_stop_counts_on_any_machine_until_the_node_has_run_again() {
    let mut disk = stopped();
    // This start dies during recovery.
    Identity::raise(&mut disk, 1, 2, Planted::NONE).unwrap();
    assert_eq!([doubts(&mut disk, 3, 9), doubts(&mut disk, 4, 9)], [false, true]);
    assert!(Identity::raise(&mut stopped(), 1, 2, Planted::NONE).unwrap().lost_memory);
}

#[test]
fn an_orderly_stop_hides_no_earlier_doubt_no_short_log_and_no_damage() {
    let mut disk = SimDisk::default();
    assert_eq!([doubts(&mut disk, 1, 0), doubts(&mut disk, 2, 9)], [false, true]);
    stop(&mut disk, 2, 9);
    assert!(doubts(&mut disk, 3, 9), "its copies were not compared before it stopped");

    let mut disk = stopped();
    assert_eq!([doubts(&mut disk, 1, 8), doubts(&mut disk, 1, 9)], [true, true], "the log is an older copy");

    let mut disk = stopped();
    disk.flip(FileName::Identity, 0, 1);
    Identity::raise(&mut disk, 1, 2, Planted::NONE).unwrap();
    assert!(doubts(&mut disk, 2, 9), "a block was damaged");
}

#[test]
fn a_mark_is_only_for_the_process_and_the_block_that_it_was_made_for() {
    let mut disk = SimDisk::default();
    assert!(!doubts(&mut disk, 1, 0));
    Identity::mark_stop(&mut disk, &[Incarnation(5)], 1, 0).unwrap();
    assert!(doubts(&mut disk, 2, 0), "another process has begun an incarnation in the directory");

    // An older version rewrites the slot, and leaves the bytes behind it.
    let marked = Identity { stopped_at: Some(9), ..Identity::default() };
    let mut block = marked.encode_block().to_vec();
    block[..SLOT_BYTES].copy_from_slice(&Identity { starts: 2, ..marked }.encode_slot());
    assert_eq!(Identity::decode_block(&block.into()).unwrap().stopped_at, None);
}

#[test]
fn a_directory_that_returns_to_a_machine_still_doubts_what_it_wrote_on_another() {
    let mut disk = SimDisk::default();
    assert_eq!([1, 2, 1].map(|boot_id| doubts(&mut disk, boot_id, 9)), [false, true, true]);
}
