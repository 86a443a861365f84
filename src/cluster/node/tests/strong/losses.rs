//! Power cuts, and owners that have forgotten their votes.

use super::*;

#[test]
fn a_write_waits_for_the_other_owners_disk() {
    shows(Mutant::VoteBeforeDurable, ["unknown", "a"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        cluster.host(2).is_stalled = true;
        let put = cluster.put(1, "b");
        cluster.connect(&[]);
        cluster.cut_power(2);
        cluster.connect(&[2, 3]);
        [put, cluster.get(3)]
    });
}

#[test]
fn a_write_waits_for_the_leaders_disk() {
    shows(Mutant::OwnVoteBeforeDurable, ["unknown", "a"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        cluster.host(1).is_stalled = true;
        let put = cluster.put(1, "b");
        cluster.connect(&[]);
        cluster.cut_power(1);
        cluster.connect(&[1, 3]);
        [put, cluster.get(3)]
    });
}

#[test]
fn an_owner_that_may_have_lost_a_write_makes_no_majority() {
    shows(Mutant::LearnerVotes, ["applied", "failed", "b"], ["applied", "a", "a"], |planted| {
        let mut cluster = Cluster::new(3, 3, Durability::Os, planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        cluster.host(2).is_stalled = true;
        let put = cluster.put(1, "b");
        cluster.connect(&[]);
        cluster.cut_power(2);
        cluster.connect(&[2, 3]);
        let without_first = cluster.get(3);
        cluster.connect(&[1, 2, 3]);
        [put, without_first, cluster.get(3)]
    });
}

#[test]
fn a_learner_does_not_vote_against_a_promise_that_it_has_forgotten() {
    shows(Mutant::AdmitByMajority, ["unknown", "a"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::new(5, 5, Durability::Os, planted);
        cluster.put(1, "a");
        // Node 5 asks for the second term. Only node 4 hears that, promises it, and forgets.
        cluster.hold(|message| matches!(message, (Proposal, 5, 1..=3) | (Proposal, 1, 5)));
        cluster.host(4).is_stalled = true;
        cluster.get(5);
        cluster.cut_power(4);
        cluster.pass(3000);
        // Node 3's promise completes the election, and it accepts a checkpoint without the next write.
        cluster.hold(|message| matches!(message, (Proposal, 5, 1 | 2 | 4) | (Proposal, 1, 3 | 5)));
        let put = cluster.put(1, "b");
        cluster.lose_held();
        cluster.connect(&[2, 3, 5]);
        [put, cluster.get(2)]
    });
}
