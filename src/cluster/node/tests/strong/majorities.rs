//! Tests of a shard that has lost a majority of its copies. With the durability `sync`, its requests are refused until
//! an operator accepts the loss. With any other durability it goes on serving.

use super::calls::SHARD;
use super::*;
use crate::tests::cluster::KEYSPACE;
use gtstore_protocol::ring::{Edit, Level};
use gtstore_protocol::wire::client::{ClientReply, DataResult, Rejection};

const ALL: [u32; 3] = [1, 2, 3];

impl Cluster {
    /// Some nodes lose their copies while no node reaches another.
    fn lose_copies(&mut self, ids: &[u32]) {
        self.connect(&[]);
        ids.iter().for_each(|&id| self.lose_copy(id, SHARD));
        self.connect(&ALL);
        self.pass(3000);
    }

    fn with_lost_majority(planted: Planted) -> Self {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.lose_copies(&[2, 3]);
        cluster
    }

    /// Records the reported loss, if there is one, as the manager would. Only these nodes get that table.
    fn record_loss(&mut self, told: &[u32], planted: Planted) {
        let Some(copies) = self.lost.take() else { return };
        self.change_table_at(told, |table| table.record_loss(SHARD.0, &copies, planted));
        self.pass(3000);
    }

    fn accept_loss(&mut self) {
        self.change_table(|table| table.edit_keyspace(SHARD.0, &Edit::AcceptLoss(table.epoch)).unwrap());
    }

    /// Like [`get`](Self::get), but returns "refused" if the read is refused because a majority of the copies is lost.
    fn read(&mut self, at: u32) -> String {
        let text = self.get(at);
        let is_refused =
            self.results.values().last() == Some(&DataResult::Refused(Rejection::MajorityLost.into()));
        if is_refused { "refused".to_owned() } else { text }
    }

    fn learners(&self) -> u64 {
        ALL.iter().map(|&id| self.node(id).strong_counts().learners).sum()
    }
}

#[test]
fn a_lost_majority_is_refused_without_a_manager_and_with_one_until_it_is_accepted() {
    shows(Mutant::GoOnAfterLoss, ["refused", "refused", "a"], ["a"; 3], |planted| {
        let mut cluster = Cluster::with_lost_majority(planted);
        let unrecorded = cluster.read(1);
        cluster.record_loss(&ALL, planted);
        let recorded = cluster.read(1);
        cluster.accept_loss();
        [unrecorded, recorded, cluster.read(1)]
    });
}

#[test]
fn a_refused_shard_is_repaired_and_takes_no_write_meanwhile() {
    shows(Mutant::ServeLostSectors, ["failed", "a"], ["applied", "b"], |planted| {
        let mut cluster = Cluster::with_lost_majority(planted);
        assert_eq!(cluster.learners(), 2);
        cluster.record_loss(&ALL, planted);
        assert_eq!(cluster.learners(), 0);
        assert!(matches!(cluster.host(2).node.dump(KEYSPACE, b"", None), ClientReply::Error(_)));
        let put = cluster.put(1, "b");
        cluster.accept_loss();
        [put, cluster.read(1)]
    });
}

#[test]
fn an_acceptance_covers_no_later_loss_of_the_same_nodes() {
    shows(Mutant::AcceptLaterLoss, ["a", "refused"], ["a", "a"], |planted| {
        let mut cluster = Cluster::with_lost_majority(planted);
        cluster.record_loss(&ALL, planted);
        cluster.accept_loss();
        let accepted = cluster.read(1);
        cluster.lose_copies(&[2, 3]);
        [accepted, cluster.read(1)]
    });
}

#[test]
fn an_owner_that_lacks_the_record_does_not_serve_a_repaired_shard() {
    shows(Mutant::LossWithoutEpoch, ["failed"], ["a"], |planted| {
        let mut cluster = Cluster::with_lost_majority(planted);
        cluster.record_loss(&[1], planted);
        cluster.connect(&[2, 3]);
        [cluster.get(2)]
    });
}

#[test]
fn nothing_stops_if_a_minority_is_lost_or_all_lose_power() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    for id in ALL {
        cluster.lose_copies(&[id]);
    }
    cluster.connect(&[]);
    ALL.into_iter().for_each(|id| cluster.cut_power(id));
    cluster.connect(&ALL);
    cluster.pass(3000);
    assert_eq!((&cluster.read(1)[..], cluster.lost), ("a", None));
}

#[test]
fn an_os_keyspace_goes_on_and_notes_the_loss_and_below_level_11_any_goes_on() {
    let os = Cluster::new(3, 3, Durability::Os, Planted::NONE);
    for (mut cluster, noted) in [(os, 1), (Cluster::at_level(Level::TEN, Planted::NONE), 0)] {
        cluster.put(1, "a");
        cluster.lose_copies(&[2, 3]);
        assert_eq!((&cluster.read(1)[..], cluster.lost.take()), ("a", None));
        assert_eq!(
            (cluster.node(1).passed_losses().len(), cluster.node(1).strong_counts().losses),
            (noted, 1)
        );
    }
}

#[test]
fn a_write_after_a_loss_is_not_outranked_by_a_term_that_only_a_former_owner_remembers() {
    const NODES: [u32; 4] = [1, 2, 3, 4];
    for durability in [Durability::Os, Durability::Sync] {
        shows(Mutant::CountOnAfterLoss, ["applied", "b"], ["applied", "missing"], |planted| {
            let mut cluster = Cluster::new(4, 1, durability, planted);
            let snapshot = cluster.snapshot(1);
            // The only owner goes through some terms. Node 4 learns the last of them
            // in a move that is cancelled.
            for _ in 0..8 {
                cluster.cut_power(1);
                cluster.pass(1500);
                cluster.get(1);
            }
            cluster.begin_move_of(1, &NODES);
            cluster.until(|cluster| cluster.has_arrived);
            cluster.cancel_move_of(1, &NODES);
            // The owner is restored, and has forgotten those terms. Only a `sync` keyspace waits for the operator.
            cluster.start_from(1, snapshot);
            cluster.publish(&NODES);
            cluster.pass(3000);
            if durability == Durability::Sync {
                cluster.record_loss(&NODES, planted);
                cluster.accept_loss();
            }
            let put = cluster.put(1, "b");
            cluster.repairs = true;
            cluster.begin_move_of(1, &NODES);
            cluster.finish_move(&NODES);
            [put, cluster.get(4)]
        });
    }
}
