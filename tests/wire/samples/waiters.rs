//! The messages about blocked Redis commands.

use gtstore_protocol::types::KeyspaceId;
use gtstore_protocol::wire::peer::{Awaited, ClusterReply, PeerReply, PeerRequest, WaitNote};

pub(super) fn requests() -> Vec<(&'static str, PeerRequest)> {
    let note = |(awaited, waited_us)| WaitNote {
        keyspace: KeyspaceId(2),
        key: "key".into(),
        awaited,
        waiter: 3,
        waited_us,
    };
    let notes = [(Awaited::Element, Some(4)), (Awaited::Member, None), (Awaited::Change, Some(0))];
    let consumer = note((Awaited::Entries { group: "group".into(), count: 6 }, Some(4)));
    vec![("", PeerRequest::Wait(notes.map(note).into())), ("consumer", PeerRequest::Wait(vec![consumer]))]
}

pub(super) fn replies() -> Vec<(&'static str, PeerReply)> {
    vec![("", ClusterReply::Woken(vec![3, 5]).into())]
}
