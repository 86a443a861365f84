//! Tests of when a get may answer "not found". One owner's tombstone or expired value is not enough, because another
//! owner may have a later write.

use super::hints::{four, place_in};
use super::*;

/// Two objects without a live value: a tombstone, and a value that has expired.
fn over() -> [Object; 2] {
    let actor = Actor { node: NodeId(2), incarnation: Incarnation(1) };
    let expired = (Some(WallMs(500)), Content::Value(Bytes::from_static(b"old")));
    [(None, Content::Tombstone), expired].map(|(expiry, content)| {
        let stamp = Stamp::at(WallMs(400));
        let mut object = Object::default();
        let sibling = Sibling { dot: Dot { actor, seq: 1 }, stamp, expiry, content };
        object.put(Replaces::All, &VersionVector::default(), sibling);
        object
    })
}

/// Starts node 1 with `object` stored under the key. Nodes 2 and 3 are the other owners, and node 4 is their fallback.
fn holding(object: &Object) -> Stage {
    let mut stage = Stage::with(&four());
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let (place, key, object) = (place_in(&four()), Key::from_static(b"k"), object.clone());
    let message = PeerRequest::Store {
        time_left,
        fence: Fence(0),
        owed_to: None,
        records: Records::one(place, None, &key, &object),
    };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    stage.sync();
    stage.out.clear();
    stage
}

#[test]
fn what_is_over_for_one_owner_is_not_said_to_be_missing_while_the_others_may_have_a_later_write() {
    for object in over() {
        let mut stage = holding(&object);
        for peer in [2, 3] {
            stage.tell(Input::LinkDown { peer: NodeId(peer), lane: Lane::Foreground });
        }
        // Node 4 is asked as the fallback for an absent owner, and has no hint for the key.
        stage.ask(get());
        let (request, _) = stage.asked(4).pop().unwrap();
        stage.answer(4, request, PeerReply::Read(ReadReply::Absent { vouched: false }));
        let reply = stage.told_by().unwrap();
        assert_eq!(reply.result, DataResult::Refused(Reason::NoQuorum), "{object:?}");
        assert_eq!((reply.by.answered, reply.by.needed), (1, 2));
    }
}

#[test]
fn a_single_copy_that_is_over_has_others_asked_and_two_owners_are_enough() {
    for object in over() {
        let mut stage = holding(&object);
        let terms = Terms { quorum: 1, ..terms() };
        stage.ask(DataRequest::Get { terms });
        assert_eq!(stage.told(), None, "a later write may be on the two others");
        let (request, _) = stage.asked(3).pop().unwrap();
        stage.answer(3, request, PeerReply::Read(ReadReply::Same));
        assert!(matches!(stage.told(), Some(DataResult::Missing { .. })));
    }
}
