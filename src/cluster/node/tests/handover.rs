//! Tests of when the source of a move reports that its sector may be handed over.

use super::cluster::Cluster;
use crate::testing::{Label, options};
use gtstore_protocol::ring::Durability;
use gtstore_protocol::types::KeyspaceId;

const ALL: [u32; 5] = [1, 2, 3, 4, 5];

/// Node 3's slot begins to move to node 4 in the instant of a silent partition, which no node has noticed yet.
fn moving_in(partition: fn(Label) -> bool) -> Cluster {
    let mut cluster = Cluster::begin_with((5, 3), Durability::Sync, options(""), |table| {
        // A strong shard would wait for its majority, whatever the source of the move decides.
        table.keyspaces.remove(&KeyspaceId::FIRST_STRONG);
    });
    cluster.repairs = true;
    cluster.hold(partition);
    cluster.begin_move(&ALL);
    cluster.pass(10_000);
    cluster
}

#[test]
fn a_move_on_the_minority_side_waits_until_the_partition_ends() {
    let mut cluster = moving_in(|(_, from, to)| matches!(from, 3 | 4) != matches!(to, 3 | 4));
    assert!(!cluster.has_arrived);
    cluster.hold(|_| false);
    cluster.until(|cluster| cluster.has_arrived);
}

#[test]
fn a_move_on_the_majority_side_does_not_wait() {
    assert!(moving_in(|(_, from, to)| (from >= 3) != (to >= 3)).has_arrived);
}
