//! The durability changes between `os` and `sync`, and the power fails before, during and after that.

use super::*;
use gtstore_engine::{FileName, Storage};
use gtstore_protocol::ring::{Edit, KeyspaceSettings};

const ALL: [u32; 3] = [1, 2, 3];

impl Cluster {
    fn set_durability(&mut self, durability: Durability, told: &[u32]) {
        let edit = Edit::Set(KeyspaceSettings::strong(3, durability));
        self.change_table_at(told, |table| table.edit_keyspace(calls::SHARD.0, &edit).unwrap());
    }

    fn is_learner(&self, id: u32) -> bool {
        self.node(id).env.replica.voter.learning.contains(&calls::SHARD)
    }
}

/// An `os` keyspace in which "b" has replaced "a" at nodes 1 and 2, and node 2 has not synced it. All links are cut.
fn with_unsynced_write(planted: Planted) -> Cluster {
    let mut cluster = Cluster::new(3, 3, Durability::Os, planted);
    cluster.put(1, "a");
    cluster.connect(&[1, 2]);
    cluster.host(2).is_stalled = true;
    assert_eq!(cluster.put(1, "b"), "applied");
    cluster.connect(&[]);
    cluster
}

#[test]
fn an_owner_that_has_stored_the_change_to_sync_keeps_earlier_writes_and_its_vote() {
    shows(Mutant::TableBeforeSync, ["b"], ["a"], |planted| {
        let mut cluster = with_unsynced_write(planted);
        cluster.set_durability(Durability::Sync, &ALL);
        cluster.cut_power(2);
        cluster.connect(&[2, 3]);
        [cluster.get(3)]
    });
}

#[test]
fn an_owner_that_loses_power_before_it_has_the_change_to_sync_makes_no_majority() {
    let mut cluster = with_unsynced_write(Planted::NONE);
    cluster.set_durability(Durability::Sync, &[1, 3]);
    // The second start finds the table that says `sync`.
    for _ in 0..2 {
        cluster.cut_power(2);
        cluster.publish(&[2]);
        assert!(cluster.is_learner(2));
    }
    cluster.connect(&[2, 3]);
    assert_eq!(cluster.get(3), "failed");
    cluster.connect(&ALL);
    assert_eq!(cluster.get(3), "b");
}

#[test]
fn only_a_stored_table_proves_that_the_log_was_synced() {
    shows(Mutant::TrustLaterDurability, ["failed"], ["a"], |planted| {
        let mut cluster = with_unsynced_write(planted);
        cluster.set_durability(Durability::Sync, &[1, 3]);
        let mut disk = cluster.snapshot(2);
        disk.remove(FileName::Table).unwrap();
        cluster.start_from(2, disk);
        // Only what precedes the new table survives the second power cut.
        cluster.host(2).is_stalled = true;
        cluster.publish(&[2]);
        cluster.cut_power(2);
        cluster.connect(&[2, 3]);
        [cluster.get(3)]
    });
}

#[test]
fn after_the_change_to_sync_a_power_cut_of_all_owners_stops_nothing() {
    let mut cluster = with_unsynced_write(Planted::NONE);
    cluster.set_durability(Durability::Sync, &ALL);
    for id in ALL {
        cluster.cut_power(id);
        assert!(!cluster.is_learner(id));
    }
    cluster.connect(&ALL);
    assert_eq!(cluster.get(3), "b");
}

#[test]
fn after_the_change_to_os_a_power_cut_makes_a_learner() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    cluster.set_durability(Durability::Os, &ALL);
    assert_eq!(cluster.put(1, "b"), "applied");
    cluster.connect(&[]);
    cluster.cut_power(2);
    assert!(cluster.is_learner(2));
}

#[test]
fn only_a_table_that_changes_a_durability_waits_for_the_log() {
    let mut cluster = with_unsynced_write(Planted::NONE);
    let is_synced = |cluster: &Cluster| {
        let engine = cluster.node(2).engine();
        engine.durable_position() == engine.written_position()
    };
    cluster.change_table_at(&ALL, |_| {});
    assert!(!is_synced(&cluster));
    cluster.set_durability(Durability::Sync, &ALL);
    assert!(is_synced(&cluster));
}

#[test]
fn a_write_that_is_retried_across_the_change_is_applied() {
    let mut cluster = Cluster::new(3, 3, Durability::Os, Planted::NONE);
    let mut add = cluster.command(Condition::Always, Action::Add(1));
    cluster.set_durability(Durability::Sync, &ALL);
    add.attempt = 1;
    let id = cluster.submit(2, &add);
    assert_eq!(cluster.answer(id), "applied");
}
