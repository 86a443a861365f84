//! Listing keys for the Redis port.

use super::*;
use crate::node::io::Input;
use gtstore_protocol::types::{KeyspaceId, RequestId};
use gtstore_protocol::wire::local::LocalRequest;
use gtstore_protocol::wire::peer::{Position, Scan};

#[test]
fn a_tombstone_on_a_minority_does_not_hide_its_key_from_a_flush() {
    shows(Mutant::TrustTombstones, ["1 listed", "a"], ["0 listed", "a"], |planted| {
        let mut cluster = Cluster::of_three(planted);
        cluster.connect(&[1, 2]);
        cluster.put(1, "a");
        cluster.hold(|message| matches!(message, (Proposal, ..)));
        assert_eq!(cluster.act(1, Action::Delete), "unknown");
        cluster.connect(&[1, 3]);
        let scan = Scan {
            keyspace: KeyspaceId::FIRST_STRONG,
            from: Position::default(),
            count: 1,
            with_expired: true,
        };
        cluster.tell(3, Input::Local(LocalRequest::Scan(RequestId(0), scan)));
        cluster.until(|cluster| cluster.page.is_some());
        let listed = cluster.page.take().unwrap().unwrap().keys.len();
        cluster.lose_held();
        cluster.connect(&[2, 3]);
        [format!("{listed} listed"), cluster.get(2)]
    });
}
