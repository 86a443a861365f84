//! An acknowledged write outlasts retries of earlier ones, moves and handoffs.

use super::*;
use crate::tests::terms;
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::Write;

#[test]
fn a_retry_at_another_coordinator_does_not_replace_a_later_write() {
    // Two cases: the retry goes to node 2, which remembers the first attempt, or to node 3, which has missed it.
    for coordinator in [2, 3] {
        shows(Mutant::BlindRetry, ["stored", "b"], ["stored", "a"], |planted| {
            let mut cluster = Cluster::of_three(planted);
            cluster.connect(&[1, 2]);
            let first = cluster.new_write(Content::Value("a".into()));
            cluster.send_write(1, terms(), first.clone());
            // The first write's reply is lost. Another client reads the value, and replaces it.
            assert_eq!(cluster.fetch(1), "a");
            cluster.connect(&OWNERS);
            cluster.store(1, "b");
            [cluster.send_write(coordinator, terms(), Write { attempt: 1, ..first }), cluster.fetch(1)]
        });
    }
}

#[test]
fn a_move_that_begins_again_brings_what_was_written_since_it_was_cancelled() {
    shows(Mutant::SnapshotBeforeEpoch, ["b"], ["a"], |planted| {
        let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
        cluster.store(1, "a");
        cluster.begin_move(&NODES);
        cluster.until(|cluster| cluster.has_arrived);
        cluster.cancel_move_of(3, &NODES);
        cluster.connect(&[2, 3]);
        cluster.store(2, "b");
        cluster.connect(&NODES);
        cluster.begin_move(&NODES);
        cluster.finish_move(&NODES);
        cluster.connect(&[1, 4]);
        [cluster.fetch(1)]
    });
}

#[test]
fn a_write_that_joins_a_hint_on_its_way_is_delivered_too() {
    shows(Mutant::HintForgottenThoughGrown, ["b"], ["a"], |planted| {
        let mut cluster = Cluster::with_fallback(planted);
        // Node 1 reaches only the fallback, which keeps both writes for node 2.
        cluster.connect(&[1, 4]);
        cluster.store(1, "a");
        cluster.repairs = true;
        cluster.hold(|message| matches!(message, (Transfer, ..)));
        cluster.connect_pairs(&[(1, 4), (2, 4)]);
        cluster.until(Cluster::is_holding);
        cluster.store(1, "b");
        // Node 1 is lost for good.
        cluster.connect(&[2, 3, 4]);
        cluster.hold(|_| false);
        cluster.pass(3000);
        [cluster.fetch(2)]
    });
}

#[test]
fn a_new_owner_makes_no_quorum_before_it_has_the_copy() {
    shows(Mutant::NewOwnerCountsAlone, ["failed"], ["a"], |planted| {
        let mut cluster = Cluster::new(4, 3, Durability::Sync, planted);
        cluster.store(1, "a");
        cluster.connect(&[2, 3]);
        cluster.store(2, "b");
        // Hold all messages from nodes 2 and 3, the only owners that have "b". So they neither answer the get, nor
        // stream their copy to the new owner, node 4.
        cluster.connect(&NODES);
        cluster.hold(|message| matches!(message, (_, 2 | 3, _)));
        cluster.begin_move(&NODES);
        [cluster.fetch(1)]
    });
}
