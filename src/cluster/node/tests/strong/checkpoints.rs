//! Checkpoints, and the keys that they remove while an owner is away.

use super::*;

#[test]
fn owners_with_different_copies_serve_without_a_checkpoint() {
    shows(Mutant::CheckpointUncompared, ["a"], ["failed"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.connect(&[1, 2]);
        cluster.put(1, "a");
        cluster.connect(&[2, 3]);
        [cluster.get(3)]
    });
}

#[test]
fn a_checkpoint_does_not_vouch_for_a_copy_that_lacks_a_write() {
    shows(Mutant::CheckpointUnequal, ["applied", "a"], ["applied", "missing"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.connect(&[1, 2]);
        let put = cluster.put(1, "a");
        cluster.connect(&[1, 2, 3]);
        cluster.ask_for_checkpoint(1);
        cluster.pass(100);
        cluster.connect(&[2, 3]);
        [put, cluster.get(3)]
    });
}

#[test]
fn a_repair_does_not_bring_a_reaped_key_back() {
    shows(Mutant::MergeBelowFloor, ["missing"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        cluster.delete_and_reap(1);
        cluster.repairs = true;
        cluster.connect(&[1, 2, 3]);
        cluster.pass(30_000);
        [cluster.get(1)]
    });
}

#[test]
fn a_reaped_key_also_leaves_an_owner_that_cannot_read_it() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    cluster.connect(&[1, 2]);
    cluster.delete_and_reap(1);
    cluster.cut_power(3);
    assert!(cluster.stores_key(3));
    (cluster.host(3).is_rotten, cluster.repairs) = (true, true);
    cluster.connect(&[1, 2, 3]);
    cluster.until(|cluster| !cluster.stores_key(3));
}

#[test]
fn a_leader_that_was_away_does_not_bring_a_reaped_key_back() {
    shows(Mutant::TellWithoutFloor, ["missing"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        cluster.delete_and_reap(1);
        cluster.connect(&[2, 3]);
        [cluster.get(3)]
    });
}

#[test]
fn a_reaped_key_that_a_repair_brings_during_an_election_gets_no_checkpoint() {
    shows(Mutant::CheckpointAfterMerge, ["missing"], ["a"], |planted| {
        let mut cluster = Cluster::new(5, 5, Durability::Sync, planted);
        cluster.connect(&[1, 2, 3, 4]);
        cluster.put(1, "a");
        cluster.connect(&[1, 2, 3]);
        cluster.delete_and_reap(1);
        // Node 5 has missed both the put and the delete, so its copy equals the majority's. Then anti-entropy brings it
        // the deleted value from node 4.
        cluster.hold(|message| matches!(message, (Vote, ..) | (Proposal, 1..=4, _)));
        cluster.connect(&[1, 2, 3, 4, 5]);
        cluster.get(5);
        cluster.repairs = true;
        cluster.until(|cluster| cluster.stores_key(5));
        cluster.hold(|message| matches!(message, (Proposal, ..)));
        cluster.lose_held();
        cluster.connect(&[2, 3, 5]);
        [cluster.get(5)]
    });
}

#[test]
fn an_owner_whose_copy_differs_drops_dead_keys_all_the_same() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    cluster.connect(&[1, 2]);
    assert_eq!(cluster.act(1, Action::Delete), "applied");
    cluster.connect(&[1, 2, 3]);
    cluster.until(|cluster| !cluster.stores_key(1));
    assert!(!cluster.stores_key(3), "it has missed the delete, and nothing has repaired it");
    cluster.connect(&[2, 3]);
    assert_eq!(cluster.get(3), "missing");
}
