//! Changes of the leader.

use super::*;
use gtstore_protocol::types::NodeId;

impl Cluster {
    /// Puts a value with a TTL. A get of such a value must go to the leader, since no other owner answers it from its
    /// own copy.
    fn put_for_leader(&mut self, value: &'static str) {
        self.put(1, value);
        self.act(1, Action::Expire(600_000));
    }
}

#[test]
fn a_term_has_one_leader() {
    shows(Mutant::PromiseTwice, ["applied", "b"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.connect(&[2, 3]);
        for _ in 0..3 {
            cluster.put(2, "a");
        }
        // Node 1 has not heard of the second term, and asks for it too.
        cluster.cut_power(1);
        cluster.connect(&[1, 3]);
        let put = cluster.put(1, "b");
        cluster.connect(&[2, 3]);
        [put, cluster.get(2)]
    });
}

#[test]
fn a_deposed_leader_does_not_answer_from_its_copy() {
    for bug in [Mutant::AcceptOldTerm, Mutant::ReadWithoutConfirm] {
        shows(bug, ["applied", "b"], ["applied", "a"], |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.put(1, "a");
            cluster.hold(|message| matches!(message, (Proposal, _, 1)));
            [cluster.put(2, "b"), cluster.get(1)]
        });
    }
}

#[test]
fn an_owner_that_forwards_a_read_is_its_second_vote() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put_for_leader("a");
    cluster.hold(|message| matches!(message, (Proposal, ..)));
    assert_eq!([cluster.get_through(2), cluster.get_through(1)], ["a", "failed"]);
}

#[test]
fn a_forwarder_does_not_confirm_the_read_of_a_deposed_leader() {
    shows(Mutant::ReadWithoutConfirm, ["applied", "b"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put_for_leader("a");
        cluster.hold(|message| matches!(message, (Proposal, _, 1)));
        [cluster.put(2, "b"), cluster.get_through(3)]
    });
}

#[test]
fn a_forwarder_is_no_majority_with_the_leader_of_five_copies() {
    let mut cluster = Cluster::new(5, 5, Durability::Sync, Planted::NONE);
    cluster.put_for_leader("a");
    cluster.hold(|message| matches!(message, (Proposal, ..)));
    assert_eq!(cluster.get_through(2), "failed");
}

#[test]
fn a_new_leader_finds_the_write_that_it_missed() {
    shows(Mutant::TrustOwnRegister, ["applied", "b"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        let put = cluster.put(1, "b");
        cluster.connect(&[2, 3]);
        [put, cluster.get(3)]
    });
}

#[test]
fn a_write_that_only_its_leader_had_stays_once_it_is_read() {
    for bug in [Mutant::ReadWithoutWriteBack, Mutant::KeepTermInDoubt] {
        shows(bug, ["b", "b"], ["b", "a"], |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.put(1, "a");
            cluster.hold(|message| matches!(message, (Proposal, ..)));
            assert_eq!(cluster.put(1, "b"), "unknown");
            // The links break one after the other, so node 1 always reaches a majority.
            cluster.connect(&[1, 3]);
            cluster.connect(&[1, 2, 3]);
            cluster.connect(&[1, 2]);
            cluster.hold(|_| false);
            let first = cluster.get(1);
            cluster.connect(&[2, 3]);
            [first, cluster.get(2)]
        });
    }
}

#[test]
fn a_clone_of_the_only_owner_serves_only_once_the_manager_has_admitted_it() {
    let mut cluster = Cluster::new(3, 1, Durability::Sync, Planted::NONE);
    cluster.put(1, "a");
    cluster.connect(&[]);
    cluster.start_clone(1);
    cluster.pass(1500);
    // The clone must refuse the get, because the original process may still be serving the key.
    let unadmitted = cluster.get(1);
    cluster.change_table(|table| table.members.get_mut(&NodeId(1)).unwrap().addr = "clone".to_owned());
    assert_eq!([unadmitted, cluster.get(1)], ["failed", "a"]);
}
