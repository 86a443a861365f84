//! Listing keys for the Redis port.

use super::calls::SHARD;
use super::*;
use crate::node::io::Input;
use gtstore_protocol::types::{KeyspaceId, RequestId};
use gtstore_protocol::wire::local::{KeyPage, LocalRequest};
use gtstore_protocol::wire::peer::{Motion, Position, Scan};

/// The first page of a flush.
fn list(cluster: &mut Cluster, at: u32) -> KeyPage {
    let scan =
        Scan { keyspace: KeyspaceId::FIRST_STRONG, from: Position::default(), count: 1, with_expired: true };
    cluster.tell(at, Input::Local(LocalRequest::Scan(RequestId(0), scan)));
    cluster.until(|cluster| cluster.page.is_some());
    cluster.page.take().unwrap().unwrap()
}

#[test]
fn a_tombstone_on_a_minority_does_not_hide_its_key_from_a_flush() {
    shows(Mutant::TrustTombstones, ["1 listed", "a"], ["0 listed", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.connect(&[1, 2]);
        cluster.put(1, "a");
        cluster.hold(|message| matches!(message, (Proposal, ..)));
        assert_eq!(cluster.act(1, Action::Delete), "unknown");
        cluster.connect(&[1, 3]);
        let listed = format!("{} listed", list(&mut cluster, 3).keys.len());
        cluster.lose_held();
        cluster.connect(&[2, 3]);
        [listed, cluster.get(2)]
    });
}

#[test]
fn a_tombstone_that_a_repair_has_spread_under_a_later_term_does_not_hide_its_key() {
    shows(Mutant::ListAcrossTerms, ["1 listed", "a"], ["0 listed", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.strips = |_, _| true;
        assert_eq!(cluster.act(1, Action::Delete), "unknown");
        // Node 2 wins a term, and is alone in accepting the old value in it.
        cluster.strips = |motion, _| !matches!(motion, Motion::Elect(_));
        cluster.connect(&[2, 3]);
        assert_eq!(cluster.get(2), "failed");
        cluster.strips = |_, _| true;
        cluster.repairs = true;
        cluster.connect(&[1, 3]);
        let root = |cluster: &Cluster, id| cluster.node(id).engine().tree_root(SHARD);
        cluster.until(|cluster| root(cluster, 1) == root(cluster, 3));
        let listed = format!("{} listed", list(&mut cluster, 3).keys.len());
        cluster.strips = |_, _| false;
        cluster.repairs = false;
        cluster.connect(&[2, 3]);
        [listed, cluster.get(2)]
    });
}

#[test]
fn a_tombstone_that_is_not_synced_does_not_hide_its_key() {
    shows(Mutant::ListBeforeDurable, ["1 listed", "a"], ["0 listed", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.put(1, "a");
        cluster.connect(&[1, 2]);
        [1, 2].into_iter().for_each(|id| cluster.host(id).is_stalled = true);
        assert_eq!(cluster.act(1, Action::Delete), "unknown");
        let listed = format!("{} listed", list(&mut cluster, 2).keys.len());
        cluster.connect(&[]);
        [1, 2].into_iter().for_each(|id| cluster.cut_power(id));
        cluster.connect(&[1, 2, 3]);
        [listed, cluster.get(1)]
    });
}

#[test]
fn an_owner_that_has_missed_an_election_lists_by_the_others() {
    let mut cluster = Cluster::of_three(Planted::NONE);
    cluster.put(1, "a");
    cluster.connect(&[2, 3]);
    assert_eq!(cluster.get(2), "a");
    let mut is_sure = |reached: &[u32]| {
        cluster.connect(reached);
        list(&mut cluster, 1).keys[0].is_sure
    };
    assert!(!is_sure(&[1, 3]));
    assert!(is_sure(&[1, 2, 3]));
}
