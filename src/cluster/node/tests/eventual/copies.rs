//! Tests that an owner which has lost an acknowledged write does not form a read quorum with an owner that never got
//! the write. Such a quorum would return stale data.

use super::*;
use crate::tests::terms;
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::Terms;

#[test]
fn a_damaged_copy_is_not_read_before_every_other_owner_has_filled_it() {
    for bug in [Mutant::ServeQuarantined, Mutant::LiftAfterOneOwner] {
        shows(bug, ["failed", "b"], ["a", "b"], |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.store(1, "a");
            cluster.connect(&[2, 3]);
            cluster.store(3, "b");
            cluster.damage_first_value(2, cluster.shard());
            // Append another record, so that recovery cannot mistake the damage for a torn write at the end of the log.
            let later = cluster.new_write(Content::Value("later".into()));
            cluster.send_write(3, Terms { key: "other".into(), ..terms() }, later);
            cluster.connect(&[1, 2]);
            cluster.cut_power(2);
            cluster.repairs = true;
            cluster.pass(3000);
            let without_third = cluster.fetch(2);
            cluster.connect(&OWNERS);
            cluster.pass(3000);
            cluster.connect(&[1, 2]);
            [without_third, cluster.fetch(2)]
        });
    }
}

#[test]
fn an_owner_that_is_restored_from_a_snapshot_of_its_running_process_vouches_for_no_absence() {
    shows(Mutant::TrustLivesAlone, ["failed"], ["missing"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        let snapshot = cluster.snapshot(3);
        cluster.connect(&[2, 3]);
        cluster.store(2, "a");
        // Node 1 learns node 3's present log position. Only that lets it distinguish node 3's restore from a restart.
        cluster.connect(&[1, 3]);
        cluster.pass(3000);
        cluster.start_from(3, snapshot);
        cluster.pass(1000);
        [cluster.fetch(1)]
    });
}

#[test]
fn a_restored_owner_and_a_fallback_do_not_answer_with_a_replaced_value() {
    let mut cluster = Cluster::with_fallback(Planted::NONE);
    cluster.store(1, "a");
    let snapshot = cluster.snapshot(1);
    cluster.store(1, "b");
    cluster.pass(2000);
    cluster.connect(&[1, 4]);
    cluster.start_from(1, snapshot);
    cluster.pass(3000);
    assert_eq!(cluster.fetch(1), "failed");
}

#[test]
fn a_restored_owner_of_two_does_not_take_its_copy_for_the_latest() {
    let mut cluster = Cluster::with_two_copies();
    cluster.store(1, "a");
    let snapshot = cluster.snapshot(1);
    cluster.remove(1);
    cluster.until(|cluster| !cluster.has_key(1) && !cluster.has_key(2));
    cluster.pass(2000);
    // The restored node 1 reaches only node 3, which owns nothing. From node 3 it learns of the restore, and that
    // tombstones were reaped since the snapshot.
    cluster.connect(&[1, 3]);
    cluster.start_from(1, snapshot);
    cluster.pass(3000);
    let alone = cluster.fetch(1);
    cluster.repairs = true;
    cluster.connect(&OWNERS);
    cluster.pass(3000);
    assert_eq!([alone, cluster.fetch(1)], ["failed", "missing"]);
}

#[test]
fn a_move_goes_on_when_a_silent_receiver_answers_again_on_the_same_links() {
    let mut cluster = Cluster::new(4, 3, Durability::Sync, Planted::NONE);
    cluster.store(1, "a");
    cluster.hold(|message| matches!(message, (_, 1..=3, 4) | (_, 4, 1..=3)));
    cluster.pass(5000);
    cluster.begin_move(&NODES);
    cluster.pass(1000);
    assert!(!cluster.has_key(4));
    cluster.hold(|_| false);
    cluster.finish_move(&NODES);
    assert!(cluster.has_key(4));
}
