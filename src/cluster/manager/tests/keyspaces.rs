//! Tests that a deleted strong keyspace stays in the table until no owner can hold an unfinished transaction's decision
//! in it.

use super::bench::Bench;
use super::*;
use gtstore_protocol::ring::{Durability, Edit};

const DELETED: KeyspaceId = KeyspaceId::FIRST_STRONG;

/// A cluster of three nodes, of which the third is down, with these strong keyspaces. The first has just been deleted.
fn draining(names: &[&str]) -> Bench {
    let mut bench = Bench::new(3);
    let settings = KeyspaceSettings::strong(2, Durability::Sync);
    let creations =
        names.iter().map(|&name| ClientRequest::CreateKeyspace { name: name.to_owned(), settings });
    bench.die(3);
    for message in creations.chain([Edit::Delete.request(DELETED)]) {
        bench.tell(Input::Client { conn: ConnId(99), request: RequestId(1), message });
        bench.pass(1000);
    }
    assert!(bench.manager.table().is_draining(DELETED));
    bench
}

/// Has these nodes report that the deleted keyspace holds no open transaction as of this epoch. Returns whether it is
/// then gone from the table.
fn report(bench: &mut Bench, nodes: &[u64], epoch: Epoch) -> bool {
    for &node in nodes {
        let message = NodeToManager::Drained { epoch, keyspaces: vec![DELETED] };
        bench.tell(Input::Node { conn: ConnId(node), message });
    }
    bench.pass(1000);
    bench.manager.table().is_deleted(DELETED)
}

#[test]
fn every_owner_must_report_under_the_present_table() {
    let mut bench = draining(&["deleted", "other"]);
    let epoch = bench.manager.table().epoch;
    assert!(!report(&mut bench, &[1, 2], epoch), "node 3 is away");
    bench.connect(3);
    bench.pass(1000);
    let epoch = bench.manager.table().epoch;
    assert!(!report(&mut bench, &[1, 2, 3], Epoch(epoch.0 - 1)));
    assert!(report(&mut bench, &[1, 2, 3], epoch));
}

#[test]
fn the_only_strong_keyspace_does_not_wait_for_an_owner_that_is_away() {
    let mut bench = draining(&["deleted"]);
    let epoch = bench.manager.table().epoch;
    assert!(!report(&mut bench, &[1], epoch));
    assert!(report(&mut bench, &[2], epoch));
}
