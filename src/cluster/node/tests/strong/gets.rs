//! Gets that an owner answers from its own copy.

use super::calls::SHARD;
use super::*;
use crate::tests::cluster::KEYSPACE;
use gtstore_protocol::limits::PEER_SUSPECT_MS;
use gtstore_protocol::ring::{Edit, KeyspaceSettings};
use gtstore_protocol::wire::peer::Motion;

#[test]
fn any_owner_answers_without_a_forward_or_a_proposal() {
    for n in [3, 5] {
        let mut cluster = Cluster::new(n.into(), n, Durability::Sync, Planted::NONE);
        let mut expect = |action: Option<Action>, answer: &str| {
            action.into_iter().for_each(|action| assert_eq!(cluster.act(1, action), "applied"));
            cluster.hold(|message| matches!(message, (Forward | Proposal, ..)));
            assert_eq!([1, 2, 3].map(|at| cluster.get_through(at)), [answer; 3], "of {n} copies");
            cluster.hold(|_| false);
        };
        expect(None, "missing");
        expect(Some(Action::Put("1".into())), "1");
        expect(Some(Action::Add(2)), "3");
        expect(Some(Action::Delete), "missing");
    }
}

#[test]
fn the_leader_and_one_owner_are_no_majority_of_five() {
    let mut cluster = Cluster::new(5, 5, Durability::Sync, Planted::NONE);
    cluster.put(1, "a");
    cluster.hold(|message| matches!(message, (Proposal | Question, _, 3..)));
    assert_eq!([cluster.get_through(1), cluster.get_through(2)], ["failed", "failed"]);
}

#[test]
#[ignore = "slow without optimisation"]
fn a_silent_owner_is_passed_over_however_often() {
    let mut cluster = Cluster::new(5, 5, Durability::Sync, Planted::NONE);
    cluster.put(1, "a");
    cluster.hold(|message| matches!(message, (Forward | Proposal, ..) | (Question, _, 3)));
    for _ in 0..300 {
        assert_eq!([cluster.get_through(1), cluster.get_through(2)], ["a", "a"]);
        // Long enough for node 3 to be asked again.
        cluster.pass(PEER_SUSPECT_MS + 10);
    }
}

#[test]
fn a_batch_stays_with_a_slow_leader_and_leaves_a_silent_one() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    cluster.hold(|message| matches!(message, (Forward | Question, ..)));
    let id = cluster.begin_get_through(2);
    cluster.pass(1000);
    cluster.hold(|message| matches!(message, (Forward, ..)));
    assert_eq!(cluster.answer(id), "a");
    cluster.hold(|message| matches!(message, (_, 2 | 3, 1) | (_, 1, 2 | 3)));
    let id = cluster.begin_get_through(2);
    cluster.pass(500);
    assert!(cluster.results.contains_key(&id));
    assert_eq!(cluster.answer(id), "a");
}

#[test]
fn an_owner_that_has_missed_a_write_asks_the_leader() {
    shows(Mutant::ConfirmDiffering, ["b"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.hold(|message| matches!(message, (Proposal, _, 3)));
        cluster.put(1, "b");
        [cluster.get_through(3)]
    });
}

#[test]
fn a_value_with_a_ttl_is_left_to_the_leader() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    cluster.act(1, Action::Expire(100));
    cluster.pass(200);
    assert_eq!(cluster.get_through(2), "missing");
}

#[test]
fn an_owner_that_has_promised_a_later_term_does_not_confirm_a_deposed_leader() {
    shows(Mutant::ConfirmAcrossTerms, ["b"], ["a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        // Node 2 becomes leader without node 1 knowing. Node 3 logs the new write but does not apply it, and so still
        // has the same copy as node 1.
        cluster.hold(|message| matches!(message, (Proposal, _, 1)));
        cluster.strips = |motion, _| matches!(motion, Motion::Merge(_));
        cluster.put_in_frame(2, "b");
        [cluster.get_through(3)]
    });
}

#[test]
fn a_register_in_flight_is_not_shown_although_the_owner_has_it_too() {
    shows(Mutant::ConfirmInFlight, ["failed", "a"], ["b", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        [1, 2].into_iter().for_each(|id| cluster.host(id).is_stalled = true);
        let write = cluster.command(Condition::Always, Action::Put("b".into()));
        cluster.begin(1, &write);
        cluster.pass(10);
        let first = cluster.get_through(2);
        cluster.connect(&[]);
        [1, 2].into_iter().for_each(|id| cluster.cut_power(id));
        cluster.connect(&[1, 2, 3]);
        [first, cluster.get(1)]
    });
}

#[test]
fn an_owner_with_an_old_table_never_answers_from_a_keyspace_that_has_lost_its_name() {
    for edit in [Edit::Delete, Edit::Rename("earlier".to_owned())] {
        let mut cluster = Cluster::of_three(Planted::NONE);
        cluster.put(1, "old");
        assert_eq!(cluster.get_through(2), "old");
        cluster.connect(&[1, 3]);
        cluster.change_table_at(&[1, 3], |table| table.edit_keyspace(SHARD.0, &edit).unwrap());
        cluster.change_table_at(&[1, 3], |table| {
            let settings = KeyspaceSettings::strong(3, Durability::Sync);
            table.create_keyspace(KEYSPACE, settings).unwrap();
        });
        cluster.connect(&[1, 2, 3]);
        assert!(cluster.node(2).env.base.view.epoch() < cluster.node(1).env.base.view.epoch());
        assert_eq!(cluster.get_through(2), "failed", "after {edit:?}");
    }
}
