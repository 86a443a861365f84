//! Tests of raising a write's stamp. If an older write has a higher stamp and would win, the coordinator raises the new
//! write's stamp before it acknowledges it. The write keeps its dot.

use super::*;

/// The stamp of a write that came before all writes of these tests, but would win over them because it is higher.
const HIGHER: Stamp = Stamp(950 << 16);

fn key() -> Key {
    Key::from_static(b"k")
}

fn held(stage: &mut Stage) -> Object {
    let at = (place().keyspace, place().sector);
    match stage.node.env.replica.engine.read(at, &key(), |_| true, &Loaded::new()) {
        Fetched::Whole(held) => held,
        other => panic!("not in memory: {other:?}"),
    }
}

/// The id of the next request to a peer, and the object that it asks the peer to store.
fn stored(stage: &mut Stage, peer: u32) -> (RequestId, Object) {
    match stage.asked(peer).remove(0) {
        (request, PeerRequest::Store { records, .. }) => (request, object_in(&records)),
        other => panic!("{other:?}"),
    }
}

/// The object that results when a client reads `copy` and then deletes it through `node`.
fn replaced(copy: &Object, node: u32) -> Object {
    let dot = Dot { actor: Actor { node: NodeId(node), incarnation: Incarnation(1) }, seq: 1 };
    let stamp = copy.highest_stamp().next();
    let sibling = Sibling { dot, stamp, expiry: None, content: Content::Tombstone };
    let (seen, mut copy) = (copy.client_context(), copy.clone());
    copy.put(Replaces::Seen(&seen), &seen.vector, sibling);
    copy
}

#[test]
fn a_write_is_raised_above_an_older_one_and_a_copy_that_has_replaced_it_is_not_changed_by_that() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.ask(put(5, None, "first"));
    let (request, first) = stored(&mut stage, 2);
    // Node 2 has stored the write, and a client reads and deletes it there before it is acknowledged.
    let theirs = replaced(&first, 2);
    stage.answer(3, request, below(HIGHER));
    stage.sync();
    assert_eq!(stage.told(), None, "a reader may still be given the older write");
    let (request, raised) = stored(&mut stage, 2);
    assert!(raised.winner().is_some_and(|winner| winner.stamp > HIGHER), "{raised:?}");
    let mut merged = theirs.clone();
    assert!(!merged.merge(&raised), "what was deleted came back: {merged:?}");
    let mut other_way = raised.clone();
    other_way.merge(&theirs);
    assert_eq!(other_way, theirs);
    stage.answer(2, request, PeerReply::STORED);
    stage.sync();
    assert!(matches!(stage.told(), Some(DataResult::Stored { .. })));
}

/// Whether a write is acknowledged at once, although an owner in its quorum holds an older write that wins over it.
fn is_acknowledged_while_outranked(planted: Planted) -> bool {
    let options = Options { planted, ..options("node1") };
    let mut stage = Stage::opened(SimDisk::default(), &table(1, settled(&[1, 2, 3])), options);
    stage.ask(put(5, None, "first"));
    let (request, _) = stored(&mut stage, 2);
    stage.answer(3, request, below(HIGHER));
    stage.sync();
    matches!(stage.told(), Some(DataResult::Stored { .. }))
}

/// The simulator rarely finds this bug.
#[test]
fn a_coordinator_that_does_not_raise_is_caught() {
    assert!(!is_acknowledged_while_outranked(Planted::NONE));
    assert!(is_acknowledged_while_outranked(Planted::one(Mutant::SkipRaise)));
}

/// Has node 2 send node 1 this object to store.
fn bring(stage: &mut Stage, object: &Object) {
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let (object, fence) = (object.clone(), Fence(0));
    let message = PeerRequest::Store {
        time_left,
        fence,
        owed_to: None,
        records: Records::one(place(), None, &key(), &object),
    };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    stage.sync();
}

fn pass(stage: &mut Stage, ms: u64) {
    stage.now_us += ms * 1000;
    stage.tell(Input::Tick);
}

/// Node 1 coordinates a write. Node 2 replaces it with a delete, and node 3 reports a write with a higher stamp than
/// both. Returns node 1, and node 2's object.
fn overtaken() -> (Stage, Object) {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.ask(put(5, None, "first"));
    let (request, first) = stored(&mut stage, 2);
    let theirs = replaced(&first, 2);
    bring(&mut stage, &theirs);
    stage.answer(3, request, below(HIGHER));
    stage.sync();
    (stage, theirs)
}

#[test]
fn what_has_replaced_a_write_is_not_raised_for_it_above_what_may_have_come_later() {
    let (mut stage, theirs) = overtaken();
    pass(&mut stage, 100);
    assert_eq!(held(&mut stage), theirs, "it would win over a write that began after its own answer");
    assert_eq!(stage.told(), None, "a reader may still be given the older write");
    pass(&mut stage, 2000);
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::Unconfirmed)), "which came first is not known");
}

#[test]
fn a_write_that_was_replaced_is_acknowledged_when_a_quorum_has_what_is_above_the_older_one() {
    let (mut stage, theirs) = overtaken();
    // The delete's coordinator has also learned of the older write, and has raised the delete above it.
    let mut raised = theirs.clone();
    raised.raise(theirs.siblings()[0].dot, HIGHER.next());
    bring(&mut stage, &raised);
    pass(&mut stage, 10);
    assert_eq!(stage.told(), None, "only one owner is known to have it");
    let (request, sent) = stored(&mut stage, 2);
    assert_eq!(sent, raised);
    stage.answer(2, request, PeerReply::STORED);
    stage.sync();
    assert!(matches!(stage.told(), Some(DataResult::Stored { .. })));
}

#[test]
fn of_two_writes_of_one_coordinator_the_later_one_is_raised_by_itself_and_answers_for_both() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.ask(put(5, None, "first"));
    let (first, _) = stored(&mut stage, 2);
    stage.ask(put(6, None, "second"));
    let (second, _) = stored(&mut stage, 2);
    for request in [first, second] {
        stage.answer(2, request, below(HIGHER));
    }
    stage.sync();
    let held = held(&mut stage);
    let winner = held.winner().unwrap();
    assert!(winner.stamp > HIGHER, "it was not raised: {held:?}");
    assert_eq!(winner.content, Content::Value(Bytes::from_static(b"second")));
    pass(&mut stage, 10);
    let mut asked = stage.asked(2);
    asked.retain(|(_, message)| matches!(message, PeerRequest::Store { .. }));
    assert_eq!(asked.len(), 2, "both are sent once more: {asked:?}");
    for (request, _) in asked {
        stage.answer(2, request, PeerReply::STORED);
    }
    stage.sync();
    let told = [stage.told(), stage.told()];
    assert!(told.iter().all(|told| matches!(told, Some(DataResult::Stored { .. }))), "{told:?}");
}

#[test]
fn a_write_whose_quorum_comes_with_a_change_of_owners_is_raised_first_all_the_same() {
    // Node 5 holds another sector, and may stand in for owners of this one.
    let with_five = |epoch, slots| {
        let mut table = table(epoch, slots);
        let member =
            Member { addr: "node5".to_owned(), disk_uuid: DiskUuid(5), ..table.members[&NodeId(4)].clone() };
        table.members.insert(NodeId(5), member);
        table.next_node = NodeId(6);
        table
            .sectors
            .push(gtstore_protocol::ring::Sector { slots: settled(&[5, 2, 3]), ..table.sectors[0].clone() });
        if table.sector_of(b"k") == SectorId(1) {
            table.sectors.swap(0, 1);
        }
        table
    };
    let moving = Slot::Moving { old: NodeId(3), new: NodeId(4), since: Epoch(1) };
    let slots = vec![Slot::Settled(NodeId(1)), Slot::Settled(NodeId(2)), moving];
    let mut stage = Stage::with(&with_five(1, slots));
    stage.tell(Input::LinkDown { peer: NodeId(2), lane: Lane::Foreground });
    let mut request = put(5, None, "first");
    request.terms_mut().strict = true;
    stage.ask(request);
    stage.sync();
    assert_eq!(stage.asked(5).len(), 1, "nobody stands in for node 2");
    let (request, _) = stored(&mut stage, 4);
    stage.answer(4, request, below(HIGHER));
    // Node 3 never replies, and the next table removes it from the owners.
    stage.adopt(&with_five(2, settled(&[1, 2, 4])));
    stage.sync();
    assert_eq!(stage.told(), None, "a reader may still be given the older write");
    let (request, raised) = stored(&mut stage, 4);
    assert!(raised.highest_stamp() > HIGHER, "{raised:?}");
    stage.answer(4, request, PeerReply::STORED);
    stage.sync();
    assert!(matches!(stage.told(), Some(DataResult::Stored { .. })));
}

#[test]
fn a_raised_stamp_outlives_the_node() {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    stage.ask(put(5, None, "first"));
    let (request, _) = stored(&mut stage, 2);
    stage.answer(2, request, below(HIGHER));
    // One sync is for the write, and the other for its raised stamp.
    stage.sync();
    stage.sync();
    let at = (place().keyspace, place().sector);
    let before = stage.node.engine().outline(at, b"k").unwrap();
    let root = stage.node.engine().tree_root(at);
    assert!(before.highest_stamp() > HIGHER);
    let stage = Stage::on(stage.disk, &table);
    let after = stage.node.engine().outline(at, b"k").unwrap();
    assert_eq!(after.highest_stamp(), before.highest_stamp());
    assert_eq!(stage.node.engine().tree_root(at), root);
}
