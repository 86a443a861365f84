//! A copy moves to node 4.

use super::*;

#[test]
fn a_new_owner_makes_no_majority_before_it_has_the_copy() {
    shows(Mutant::NewOwnerCountsAlone, ["applied", "failed"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
        cluster.put(1, "a");
        cluster.connect(&[2, 3]);
        let put = cluster.put(2, "b");
        cluster.connect(&[1, 4]);
        cluster.begin_move(&[1, 2, 3, 4]);
        [put, cluster.get(1)]
    });
}

#[test]
fn a_former_owner_makes_no_majority() {
    shows(Mutant::AcceptOldOwners, ["applied", "failed"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
        cluster.put(1, "a");
        cluster.connect(&[2, 3, 4]);
        cluster.begin_move(&[2, 3, 4]);
        cluster.finish_move(&[2, 3, 4]);
        let put = cluster.put(2, "b");
        cluster.connect(&[1, 3]);
        [put, cluster.get(1)]
    });
}

#[test]
fn a_new_owner_knows_what_was_reaped_before_the_move() {
    for bug in [Mutant::MoveWithoutCheckpoint, Mutant::SwitchWithoutStream] {
        shows(bug, ["missing"], ["a"], |planted| {
            let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
            cluster.put(1, "a");
            cluster.connect(&[2, 3, 4]);
            cluster.delete_and_reap(2);
            cluster.hold(|message| matches!(message, (Proposal, ..)));
            cluster.begin_move(&[1, 2, 3, 4]);
            cluster.pass(3000);
            if !cluster.has_arrived {
                cluster.hold(|_| false);
            }
            cluster.finish_move(&[1, 2, 3, 4]);
            cluster.lose_held();
            cluster.connect(&[1, 4]);
            [cluster.get(1)]
        });
    }
}

#[test]
fn a_comparison_from_before_a_move_does_not_complete_it() {
    shows(Mutant::KeepTermOverEpochs, ["failed", "a"], ["applied", "a"], |planted| {
        let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
        cluster.put(1, "a");
        // Node 1 compares the copies. Before it has the votes, node 2 takes the second term and the move begins.
        cluster.hold(|message| matches!(message, (Vote | Proposal, _, 1)));
        cluster.ask_for_checkpoint(1);
        cluster.get(2);
        cluster.begin_move(&[1, 2, 3, 4]);
        cluster.pass(1500);
        // If a checkpoint from the first term could complete the move, node 4 would not know of the second term, and
        // could promise that term to another leader.
        cluster.hold(|message| matches!(message, (Proposal, _, 1..=3)));
        cluster.pass(3000);
        if cluster.has_arrived {
            cluster.finish_move(&[1, 2, 3, 4]);
        }
        cluster.cut_power(1);
        let put = cluster.put(1, "b");
        cluster.connect(&[2, 3, 4]);
        cluster.hold(|_| false);
        [put, cluster.get(2)]
    });
}

#[test]
fn the_only_owner_is_replaced_by_an_empty_one() {
    let mut cluster = Cluster::new(4, 1, Durability::Sync, Planted::NONE);
    assert_eq!(cluster.put(1, "a"), "applied");
    cluster.connect(&[2, 3, 4]);
    cluster.begin_replacement(&[2, 3, 4]);
    cluster.finish_move(&[2, 3, 4]);
    assert_eq!([cluster.get(4), cluster.put(4, "b"), cluster.get(4)], ["missing", "applied", "b"]);
}

#[test]
fn a_learner_whose_empty_shard_has_moved_away_is_one_no_more() {
    let mut cluster = Cluster::new(4, 3, Durability::Os, Planted::NONE);
    cluster.strips = |_, to| to == 3;
    cluster.cut_power(3);
    cluster.begin_move(&[1, 2, 3, 4]);
    cluster.finish_move(&[1, 2, 3, 4]);
    assert!(cluster.node(3).engine().votes(calls::SHARD).is_learner);
    cluster.until(|cluster| !cluster.node(3).engine().votes(calls::SHARD).is_learner);
}

#[test]
fn a_move_of_a_home_takes_the_keys_of_all_sectors_along() {
    shows(Mutant::MoveHomeAlone, ["1"], ["0"], |planted| {
        let options = crate::Options { planted, ..crate::tests::options("") };
        let mut cluster = Cluster::begin_with((4, 3), Durability::Sync, options, |table| {
            table.sectors = vec![table.sectors[0].clone(); 16];
            table.homes.now.insert(calls::SHARD.0, calls::SHARD.1);
            assert_ne!(table.sector_of(b"k"), calls::SHARD.1);
        });
        assert_eq!(cluster.put(1, "a"), "applied");
        cluster.begin_move(&[1, 2, 3, 4]);
        cluster.pass(3000);
        [cluster.host(4).node.heartbeat().vitals.keys.to_string()]
    });
}
