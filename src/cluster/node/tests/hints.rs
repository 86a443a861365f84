//! Tests of hinted handoff: which nodes stand in for absent owners, which hints they keep, and how those are delivered.

use super::*;
use crate::limits::KEEPER_FULL_MS;
use crate::replica::Owed;

/// Two sectors of four members: the key's is held by 1, 2 and 3, and 4 may stand in for them.
pub(super) fn four() -> Table {
    let mut table = table(1, settled(&[1, 2, 3]));
    let mut other = table.sectors[0].clone();
    other.slots = settled(&[2, 3, 4]);
    table.sectors.push(other);
    if table.sector_of(b"k") == SectorId(1) {
        table.sectors.swap(0, 1);
    }
    table
}

pub(super) fn place_in(table: &Table) -> Place {
    Place { sector: table.sector_of(b"k"), ..place() }
}

impl Stage {
    fn lose(&mut self, peer: u32) {
        for lane in [Lane::Foreground, Lane::Bulk] {
            self.tell(Input::LinkDown { peer: NodeId(peer), lane });
        }
    }

    /// Reopens the links to a peer, and has it answer a probe.
    fn regain(&mut self, peer: u32) {
        self.link(peer);
        self.answer(peer, NO_ROW, PeerReply::Cluster(ClusterReply::Alive(Default::default())));
        self.pass(200);
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.now_us += 100_000;
            self.tell(Input::Tick);
        }
    }

    fn owed(&self, peer: u32) -> Owed {
        self.node.env.replica.ledger.of(NodeId(peer))
    }

    /// The request id and the object of the only hint that was delivered to this peer.
    fn handed(&mut self, peer: u32) -> (RequestId, Object) {
        let mut asked = self.asked(peer);
        asked.retain(|(_, message)| matches!(message, PeerRequest::Transfer { .. }));
        match asked.as_slice() {
            [(request, PeerRequest::Transfer { entries, .. })] if entries.len() == 1 => {
                (*request, entries[0].1.clone())
            }
            other => panic!("not one hint: {other:?}"),
        }
    }
}

const STORED: PeerReply = PeerReply::STORED;

#[test]
fn a_fallback_stands_in_for_an_owner_that_is_away_and_the_answer_says_so() {
    let mut stage = Stage::with(&four());
    stage.lose(3);
    stage.ask(put(5, None, "value"));
    stage.sync();
    let asked = stage.asked(4);
    assert!(
        matches!(asked[..], [(_, PeerRequest::Store { owed_to: Some(NodeId(3)), .. })]),
        "nobody stands in: {asked:?}"
    );
    assert_eq!(stage.told(), None);
    stage.answer(4, asked[0].0, STORED);
    let told = stage.told_by().expect("two of three slots have it");
    assert_eq!((told.by.answered, told.by.fallbacks), (2, 1));
    assert!(matches!(told.result, DataResult::Stored { .. }));
    // The coordinator needs no hint of its own for the absent owner.
    assert_eq!(stage.owed(3).hints, 0, "it is kept by the fallback");
}

#[test]
fn a_strict_quorum_is_refused_before_anything_is_done_when_owners_are_too_few() {
    let mut stage = Stage::with(&four());
    stage.lose(2);
    stage.lose(3);
    let mut request = put(5, None, "value");
    request.terms_mut().strict = true;
    stage.ask(request);
    assert_eq!(stage.node.engine().size(), (0, 0));
    // Without `strict` the quorum is sloppy, so the same put goes to the fallback.
    stage.ask(put(6, None, "value"));
    let asked = stage.asked(4);
    assert_eq!(asked.len(), 1, "{asked:?}");
}

#[test]
fn a_write_that_needs_a_fallback_without_room_is_refused_before_anything_is_done_for_a_while() {
    let mut stage = Stage::with(&four());
    stage.lose(2);
    stage.lose(3);
    // `says` has node 4's replies when it is asked to keep hints for nodes 2 and 3. Each absent owner has its own cap.
    let ask = |stage: &mut Stage, op, says: [PeerReply; 2]| {
        stage.ask(put(op, None, "value"));
        for (owner, reply) in [2, 3].into_iter().zip(says) {
            match stage.asked(4)[..] {
                [(asked, PeerRequest::Store { owed_to: Some(NodeId(owed_to)), .. })] => {
                    assert_eq!(owed_to, owner);
                    stage.answer(4, asked, reply);
                }
                ref other => panic!("{other:?}"),
            }
        }
        assert_eq!(stage.told(), None, "before our own copy counts");
        stage.sync();
        let told = stage.told_by().expect("nobody else is to be waited for");
        (told.by.answered, told.result)
    };
    let nobody = (1, DataResult::Refused(Reason::Unconfirmed));
    assert_eq!(
        ask(&mut stage, 5, [PeerReply::Refused(Refusal::Full), PeerReply::Refused(Refusal::Full)]),
        nobody
    );
    let keys = stage.node.engine().size();
    stage.ask(put(6, None, "another value"));
    // Wait until the node has used up its retries.
    stage.pass(500);
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::HintsFull)));
    assert_eq!(stage.node.engine().size(), keys, "something was written");
    stage.ask(delete(7));
    for owner in [2, 3] {
        let [(asked, PeerRequest::Store { owed_to: Some(owed_to), .. })] = stage.asked(4)[..] else {
            panic!("there may be room for a tombstone")
        };
        assert_eq!(owed_to, NodeId(owner));
        stage.answer(4, asked, PeerReply::Refused(Refusal::Full));
    }
    stage.sync();
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::Unconfirmed)));
    stage.ask(delete(8));
    stage.pass(500);
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::HintsFull)), "now there is known to be none");
    // After this time the fallback no longer counts as full, and is asked again.
    stage.now_us += KEEPER_FULL_MS * 1000;
    assert!(matches!(
        ask(&mut stage, 9, [PeerReply::Refused(Refusal::Full), STORED]),
        (2, DataResult::Stored { .. })
    ));
}

#[test]
fn what_no_fallback_keeps_is_owed_by_the_coordinator_and_handed_over_when_the_owner_is_back() {
    let mut stage = Stage::with(&four());
    stage.lose(3);
    stage.lose(4);
    stage.ask(put(5, None, "value"));
    stage.sync();
    let asked = stage.asked(2);
    stage.answer(2, asked[0].0, STORED);
    assert!(matches!(stage.told(), Some(DataResult::Stored { .. })));
    assert_eq!(stage.owed(3).hints, 1, "the write is owed to nobody");
    stage.regain(3);
    let (request, object) = stage.handed(3);
    assert_eq!(object.value_bytes(), 5);
    assert_eq!(stage.owed(3).hints, 1, "forgotten before it arrived");
    stage.answer(3, request, STORED);
    assert_eq!((stage.owed(3).hints, stage.owed(3).bytes, stage.owed(3).delivered), (0, 0, 1));
    stage.pass(3000);
    let again = stage.asked(3);
    assert!(
        !again.iter().any(|(_, message)| matches!(message, PeerRequest::Transfer { .. })),
        "it is handed over again and again"
    );
}

#[test]
fn an_owner_is_compared_with_first_that_lacks_what_hints_had_no_room_for() {
    let mut stage = Stage::with(&four());
    stage.lose(3);
    stage.lose(4);
    let mut writes = 0;
    while stage.owed(3).dropped == 0 {
        writes += 1;
        assert!(writes < 1000, "hints have no limit");
        let mut request = put(writes, None, "value");
        request.terms_mut().key = Key::from(format!("{{k}}{writes}"));
        stage.ask(request);
        stage.sync();
        let asked = stage.asked(2);
        stage.answer(2, asked[0].0, STORED);
    }
    assert!(writes > 1 && stage.owed(3).adds_up());
    assert_eq!(
        (
            stage.node.upkeep.anti_entropy.gaps_of(NodeId(3)),
            stage.node.upkeep.anti_entropy.gaps_of(NodeId(2))
        ),
        (1, 0)
    );
    stage.regain(3);
    // Waits for the next anti-entropy comparison with node 3, and acknowledges the hints that are delivered meanwhile.
    let compared = |stage: &mut Stage| loop {
        match stage.compared_with(3) {
            (request, PeerRequest::Compare { places, .. }) => return (request, places.len()),
            (request, PeerRequest::Transfer { .. }) => stage.answer(3, request, STORED),
            (_, other) => panic!("{other:?}"),
        }
    };
    let (request, places) = compared(&mut stage);
    assert_eq!(places, 1, "the other sector can wait");
    assert_eq!(stage.node.upkeep.anti_entropy.gaps_of(NodeId(3)), 1, "it is not there yet");
    // Node 3 refuses the comparison as overloaded, so node 1 repeats it.
    stage.answer(3, request, PeerReply::Refused(Refusal::Overloaded));
    assert_eq!(stage.node.upkeep.anti_entropy.gaps_of(NodeId(3)), 1);
    let (request, _) = compared(&mut stage);
    stage.answer(
        3,
        request,
        PeerReply::Compare(CompareReply::Differ { compared: 1, apart: Vec::new(), places: Vec::new() }),
    );
    stage.pass(100);
    assert_eq!(stage.node.upkeep.anti_entropy.gaps_of(NodeId(3)), 0);
}

/// A write for node 3, brought by the coordinator node 2 to node 1, which is no owner.
fn hint(stage: &mut Stage, place: Place, object: &Object) -> Vec<PeerReply> {
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let (key, object, owed_to) = (Key::from_static(b"k"), object.clone(), Some(NodeId(3)));
    let message = PeerRequest::Store {
        time_left,
        fence: Fence(0),
        owed_to,
        records: Records::one(place, None, &key, &object),
    };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    stage.sync();
    let replies = stage.out.extract_if(.., |output| matches!(output, Output::PeerReply { .. }));
    let reply = replies.map(|output| match output {
        Output::PeerReply { message, .. } => message,
        other => panic!("{other:?}"),
    });
    reply.collect()
}

/// The table of `four`, with nodes 2, 3 and 4 as the owners of the key `k`, so that node 1 is its fallback.
fn as_fallback() -> Table {
    let mut table = four();
    let at = usize::from(table.sector_of(b"k").0);
    table.sectors[at].slots = settled(&[2, 3, 4]);
    table.sectors[1 - at].slots = settled(&[1, 2, 3]);
    table
}

fn written(seq: u64, length: usize) -> Sibling {
    let actor = Actor { node: NodeId(2), incarnation: Incarnation(1) };
    let content = Content::Value(Bytes::from(vec![b'v'; length]));
    Sibling { dot: Dot { actor, seq }, stamp: Stamp(seq), expiry: None, content }
}

#[test]
fn a_hint_that_has_grown_since_it_was_sent_is_sent_again_whole() {
    let table = as_fallback();
    let mut stage = Stage::with(&table);
    stage.lose(3);
    // The hint gains a concurrent write while its first write is being delivered. It must stay whole: removing only the
    // first write would leave a context that still covers it.
    let first = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
    let both = Object::from_parts(VersionVector::default(), vec![written(1, 5), written(3, 5)]);
    assert_eq!(hint(&mut stage, place_in(&table), &first), [STORED]);
    stage.regain(3);
    let (request, sent) = stage.handed(3);
    assert_eq!(sent, first);
    assert_eq!(hint(&mut stage, place_in(&table), &both), [STORED]);
    stage.answer(3, request, STORED);
    stage.pass(900);
    stage.answer(3, RequestId(0), PeerReply::Cluster(ClusterReply::Alive(Default::default())));
    stage.pass(300);
    let (request, sent) = stage.handed(3);
    assert_eq!(sent, both, "a part of it would count the other as replaced");
    stage.answer(3, request, STORED);
    assert_eq!(stage.owed(3).hints, 0);
}

#[test]
fn hints_survive_a_restart_and_are_counted_anew() {
    let table = as_fallback();
    let mut stage = Stage::with(&table);
    stage.lose(3);
    let object = Object::from_parts(VersionVector::default(), vec![written(1, 500)]);
    assert_eq!(hint(&mut stage, place_in(&table), &object), [STORED]);
    let before = stage.owed(3);
    let mut stage = Stage::on(stage.disk, &table);
    assert_eq!((stage.owed(3).hints, stage.owed(3).bytes), (before.hints, before.bytes));
    assert_eq!(stage.node.heartbeat().vitals.keys, 0, "a hint is no key of this node's");
    stage.regain(3);
    let wanted = stage.wanted();
    assert_eq!(wanted.len(), 1, "its value is on the disk: {wanted:?}");
}

#[test]
fn hints_beyond_their_cap_are_refused_and_counted_and_those_of_others_are_not() {
    let table = as_fallback();
    let mut stage = Stage::with(&table);
    stage.lose(3);
    let large = |seq| Object::from_parts(VersionVector::default(), vec![written(seq, 3000)]);
    assert_eq!(hint(&mut stage, place_in(&table), &large(1)), [STORED]);
    assert_eq!(hint(&mut stage, place_in(&table), &large(2)), [PeerReply::Refused(Refusal::Full)]);
    assert_eq!((stage.owed(3).hints, stage.owed(3).dropped), (1, 1));
    assert_eq!(stage.owed(2), Owed::default());
}

/// Node 1 stores a write with a hint for the absent node 3, and restarts with `table`. Returns the node, and the disk
/// read by which it loads the value when node 3 is back.
fn indebted(table: &Table) -> (Stage, ReadRequest) {
    let mut stage = Stage::with(&four());
    stage.lose(3);
    stage.lose(4);
    stage.ask(put(5, None, "value"));
    stage.sync();
    let asked = stage.asked(2);
    stage.answer(2, asked[0].0, STORED);
    stage.sync();
    let mut stage = Stage::on(stage.disk, table);
    assert_eq!(stage.owed(3).hints, 1);
    stage.regain(3);
    let mut wanted = stage.wanted();
    assert_eq!(wanted.len(), 1, "{wanted:?}");
    (stage, wanted.remove(0))
}

#[test]
fn a_debt_whose_copy_cannot_be_read_waits_for_it_to_be_mended_and_ends_where_nobody_mends_it() {
    // The gather fails, and then the read of the value by itself.
    let fail = |stage: &mut Stage, gather: &ReadRequest| {
        let unreadable = |id| Input::Read(ReadDone { id, result: Err(ReadFault::Damaged) });
        stage.tell(unreadable(gather.id()));
        let alone = stage.wanted().remove(0);
        stage.tell(unreadable(alone.id()));
    };
    let (mut stage, wanted) = indebted(&four());
    fail(&mut stage, &wanted);
    assert_eq!((stage.owed(3).hints, stage.owed(3).dropped), (1, 0), "other owners mend the copy");
    // Once node 1 no longer owns the shard, anti-entropy does not repair its copy.
    let mut table = four();
    let at = usize::from(table.sector_of(b"k").0);
    table.epoch = Epoch(2);
    table.sectors[at].conf_epoch = Epoch(2);
    table.sectors[at].slots = settled(&[2, 3, 4]);
    let (mut stage, wanted) = indebted(&table);
    fail(&mut stage, &wanted);
    assert_eq!((stage.owed(3).hints, stage.owed(3).dropped), (0, 1));
    assert!(stage.node.hints_add_up());
}

#[test]
fn an_owner_takes_no_hint_for_another_and_nobody_takes_one_for_no_owner() {
    let table = four();
    let mut stage = Stage::with(&table);
    let object = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
    assert_eq!(hint(&mut stage, place_in(&table), &object), [PeerReply::Refused(Refusal::Stale(Epoch(1)))]);
    assert_eq!(stage.owed(3), Owed::default());
}

#[test]
fn what_is_kept_for_a_node_that_owns_the_key_no_more_goes_to_those_that_do() {
    let mut table = as_fallback();
    let mut stage = Stage::with(&table);
    stage.lose(3);
    let object = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
    assert_eq!(hint(&mut stage, place_in(&table), &object), [STORED]);
    let at = usize::from(table.sector_of(b"k").0);
    table.epoch = Epoch(2);
    table.sectors[at].conf_epoch = Epoch(2);
    table.sectors[at].slots = settled(&[1, 2, 4]);
    stage.adopt(&table);
    stage.sync();
    stage.regain(3);
    let (second, _) = stage.handed(2);
    let (fourth, _) = stage.handed(4);
    let held = stage.node.engine().outline((KeyspaceId(0), place_in(&table).sector), b"k");
    assert!(held.is_some(), "this node is an owner now");
    stage.answer(2, second, STORED);
    assert_eq!(stage.owed(3).hints, 1, "forgotten although an owner has not got it");
    stage.answer(4, fourth, STORED);
    assert_eq!(stage.owed(3).hints, 0);
}

/// Node 1 keeps a write for node 3, which is away, and node 2's copy of the sector moves here.
fn to_own_beside_kept(planted: Planted) -> (Stage, Place, Object) {
    let mut table = as_fallback();
    let mut stage = Stage::opened(SimDisk::default(), &table, Options { planted, ..options("node1") });
    stage.lose(3);
    let object = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
    assert_eq!(hint(&mut stage, place_in(&table), &object), [STORED]);
    let at = usize::from(table.sector_of(b"k").0);
    table.epoch = Epoch(2);
    table.sectors[at].conf_epoch = Epoch(2);
    table.sectors[at].slots[0] = Slot::Moving { old: NodeId(2), new: NodeId(1), since: Epoch(2) };
    stage.adopt(&table);
    stage.sync();
    (stage, Place { conf_epoch: Epoch(2), ..place_in(&table) }, object)
}

/// Sends `object` to node 1 as bulk data in the given role, and returns the reply.
fn transfer(stage: &mut Stage, role: TransferRole, place: Place, object: &Object) -> PeerReply {
    let entries = vec![(Key::from_static(b"k"), object.clone())];
    let message = PeerRequest::Transfer { role, place, fence: Fence(0), entries };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    stage.sync();
    let reply = stage.out.iter().rev().find_map(|output| match output {
        Output::PeerReply { message, .. } => Some(message.clone()),
        _ => None,
    });
    reply.expect("no answer")
}

/// The simulator rarely finds this bug: two owners must be lost while a third node has a hint for a write and becomes
/// an owner itself.
#[test]
fn a_node_that_takes_a_copy_beside_what_it_keeps_is_caught() {
    let planted = Planted::one(gtstore_protocol::mutant::Mutant::OwnBesideKept);
    let (mut stage, place, object) = to_own_beside_kept(planted);
    assert_eq!(transfer(&mut stage, TransferRole::NewOwner, place, &object), STORED);
}

#[test]
fn a_keeper_takes_no_write_that_it_keeps_for_another_owner() {
    let table = as_fallback();
    let mut stage = Stage::with(&table);
    let object = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
    assert_eq!(hint(&mut stage, place_in(&table), &object), [STORED]);
    let mut keep =
        |owed_to| transfer(&mut stage, TransferRole::Fallback(NodeId(owed_to)), place_in(&table), &object);
    assert_eq!((keep(4), keep(3)), (PeerReply::Refused(Refusal::Full), STORED));
}

/// Node 1 leaves the cluster with two hints for node 3. Node 4 is the only reachable owner, and nodes 5 and 6 are
/// fallbacks, which reject the keys for which `refused` holds. Returns the number of hints left after some seconds.
fn left_with(refused: impl Fn(u32, &[u8]) -> bool) -> u64 {
    let mut table = as_fallback();
    for id in [5, 6] {
        let member = table.members[&NodeId(4)].clone();
        let (addr, disk_uuid) = (format!("node{id}"), DiskUuid(id.into()));
        table.members.insert(NodeId(id), Member { addr, disk_uuid, ..member });
    }
    table.next_node = NodeId(7);
    let at = usize::from(table.sector_of(b"k").0);
    table.sectors[1 - at].slots = settled(&[1, 5, 6]);
    let mut stage = Stage::with(&table);
    for key in [&b"{k}a"[..], b"{k}b"] {
        let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
        let object = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
        let (place, key, owed_to) = (place_in(&table), Key::from_static(key), Some(NodeId(3)));
        let message = PeerRequest::Store {
            time_left,
            fence: Fence(0),
            owed_to,
            records: Records::one(place, None, &key, &object),
        };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(4), request: RequestId(3), message });
    }
    stage.sync();
    assert_eq!(stage.owed(3).hints, 2);
    [2, 3].into_iter().for_each(|owner| stage.lose(owner));
    table.epoch = Epoch(2);
    table.members.entry(NodeId(1)).and_modify(|member| member.state = MemberState::Leaving);
    stage.adopt(&table);
    stage.sync();
    for _ in 0..50 {
        stage.pass(100);
        for peer in [4, 5, 6] {
            stage.answer(peer, RequestId(0), PeerReply::Cluster(ClusterReply::Alive(Default::default())));
            for (request, message) in stage.asked(peer) {
                let PeerRequest::Transfer { role: TransferRole::Fallback(_), entries, .. } = message else {
                    continue;
                };
                let refuses = entries.iter().any(|(key, _)| refused(peer, key));
                stage.answer(peer, request, if refuses { PeerReply::Refused(Refusal::Full) } else { STORED });
            }
        }
    }
    stage.owed(3).hints
}

#[test]
fn what_one_keeper_refuses_goes_to_another_and_holds_up_nothing_else() {
    assert_eq!(left_with(|_, _| false), 0);
    assert_eq!(left_with(|keeper, _| keeper == 5), 0, "node 6 is free");
    // Each fallback refuses one of the two writes, as it would if it already had a hint of that write for node 2.
    assert_eq!(left_with(|keeper, key| key == if keeper == 5 { b"{k}a" } else { b"{k}b" }), 0);
    assert_eq!(left_with(|_, key| key == b"{k}a"), 1, "the other write is not refused");
}

#[test]
fn a_node_takes_no_copy_of_a_sector_beside_what_it_keeps_of_it_for_another() {
    let (mut stage, place, object) = to_own_beside_kept(Planted::NONE);
    let chunk = |stage: &mut Stage| transfer(stage, TransferRole::NewOwner, place, &object);
    assert_eq!(chunk(&mut stage), PeerReply::Refused(Refusal::Full), "two copies on one disk");
    // Node 1 delivers its hint to the owners that are up, so the move need not wait for node 3 to come back.
    stage.pass(200);
    let (second, _) = stage.handed(2);
    let (fourth, _) = stage.handed(4);
    stage.answer(2, second, STORED);
    stage.answer(4, fourth, STORED);
    assert_eq!(stage.owed(3).hints, 0);
    assert_eq!(chunk(&mut stage), STORED);
}

/// Node 1 keeps a hint for the absent node 3. Then `change` alters the table, given the index of the hint's sector.
fn keeping_while(change: impl FnOnce(&mut Table, usize)) -> Stage {
    let mut table = as_fallback();
    let mut stage = Stage::with(&table);
    let object = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
    stage.lose(3);
    assert_eq!(hint(&mut stage, place_in(&table), &object), [STORED]);
    let at = usize::from(table.sector_of(b"k").0);
    table.epoch = Epoch(2);
    table.sectors[at].conf_epoch = Epoch(2);
    change(&mut table, at);
    stage.adopt(&table);
    stage.sync();
    stage
}

/// The sector has two replicas: one is moving from node 2 to node 1, and the other's node is evicted. Node 1 has
/// offered its hint to node 3, the only fallback, with the returned request.
fn passing_on_beside_evicted() -> (Stage, RequestId) {
    let mut stage = keeping_while(|table, at| {
        table.members.entry(NodeId(4)).and_modify(|member| member.state = MemberState::Lost);
        table.sectors[at].slots =
            vec![Slot::Moving { old: NodeId(2), new: NodeId(1), since: Epoch(2) }, Slot::Settled(NodeId(4))];
    });
    stage.regain(3);
    stage.pass(200);
    let kept = |(request, message)| match message {
        PeerRequest::Transfer { role, .. } => Some((request, role)),
        _ => None,
    };
    let kept: Vec<_> = stage.asked(3).into_iter().filter_map(kept).collect();
    let [(request, TransferRole::Fallback(NodeId(3)))] = kept[..] else { panic!("{kept:?}") };
    (stage, request)
}

#[test]
fn what_an_owner_to_be_keeps_for_a_former_one_goes_to_a_keeper_where_owners_are_too_few() {
    let (mut stage, request) = passing_on_beside_evicted();
    stage.answer(3, request, STORED);
    assert_eq!(stage.owed(3).hints, 0, "the sector can move here");
}

#[test]
fn a_hint_goes_to_the_living_owners_if_the_last_fallback_is_leaving_or_full_so_that_the_sector_can_move() {
    let (mut stage, request) = passing_on_beside_evicted();
    stage.answer(3, request, PeerReply::Refused(Refusal::Full));
    let (request, _) = stage.handed(2);
    assert_eq!(stage.owed(3).hints, 1, "node 2 has not acknowledged it yet");
    stage.answer(2, request, STORED);
    stage.sync();
    assert_eq!(stage.owed(3).hints, 0, "the sector can move here");
}

#[test]
fn a_hint_waits_for_a_busy_fallback_rather_than_go_to_too_few_owners() {
    let (mut stage, request) = passing_on_beside_evicted();
    stage.answer(3, request, PeerReply::Refused(Refusal::Overloaded));
    stage.pass(200);
    assert!(!stage.asked(2).iter().any(|(_, message)| matches!(message, PeerRequest::Transfer { .. })));
    assert_eq!(stage.owed(3).hints, 1);
}

#[test]
fn a_hint_goes_to_the_last_living_owner_if_no_fallback_is_left_so_that_the_sector_can_move() {
    let mut stage = keeping_while(|table, at| {
        for evicted in [3, 4] {
            table.members.entry(NodeId(evicted)).and_modify(|member| member.state = MemberState::Lost);
        }
        table.sectors[at].slots =
            vec![Slot::Moving { old: NodeId(2), new: NodeId(1), since: Epoch(2) }, Slot::Settled(NodeId(3))];
    });
    stage.pass(200);
    let (request, _) = stage.handed(2);
    stage.answer(2, request, STORED);
    stage.sync();
    assert_eq!(stage.owed(3).hints, 0);
}

#[test]
fn what_is_owed_to_a_node_that_is_given_up_stays_with_its_keeper_until_owners_can_have_it() {
    // The keyspace has two copies. The write was acknowledged by one owner and by node 1 as a fallback, and another
    // fallback is available.
    let mut stage = keeping_while(|table, at| {
        table.members.entry(NodeId(3)).and_modify(|member| member.state = MemberState::Lost);
        table.sectors[at].slots = settled(&[2, 3]);
    });
    stage.pass(3000);
    let is_handed = |(_, message): &(_, PeerRequest)| matches!(message, PeerRequest::Transfer { .. });
    assert!(
        ![2, 4].iter().any(|&peer| stage.asked(peer).iter().any(is_handed)),
        "two would exchange it for ever"
    );
    assert_eq!(stage.owed(3).hints, 1);
}

#[test]
fn a_read_counts_what_a_fallback_keeps_and_never_takes_its_nothing_for_an_absence() {
    let mut stage = Stage::with(&four());
    stage.lose(2);
    stage.lose(3);
    stage.ask(get());
    let asked = stage.asked(4);
    assert!(matches!(asked[..], [(_, PeerRequest::Read { kept: true, .. })]), "{asked:?}");
    let kept = Object::from_parts(VersionVector::default(), vec![written(1, 5)]);
    stage.answer(4, asked[0].0, PeerReply::Read(ReadReply::Held(kept)));
    assert!(matches!(stage.told(), Some(DataResult::Found { .. })));
    stage.ask(DataRequest::Get { terms: Terms { key: Key::from_static(b"other"), ..terms() } });
    let asked = stage.asked(4);
    if let [(request, PeerRequest::Read { kept: true, .. })] = asked[..] {
        stage.answer(4, request, PeerReply::Read(ReadReply::Absent { vouched: false }));
    }
    stage.pass(3000);
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::NoQuorum)), "nothing was taken for absence");
}

#[test]
fn an_owner_that_was_away_is_compared_with_whatever_is_known_of_it() {
    let mut stage = Stage::with(&four());
    assert_eq!(stage.sectors_uncompared(), 0, "a new node has missed nothing");
    stage.lose(3);
    for _ in 0..50 {
        for peer in [2, 4] {
            stage.answer(peer, RequestId(0), PeerReply::Cluster(ClusterReply::Alive(Default::default())));
        }
        stage.pass(100);
    }
    assert_eq!(stage.sectors_uncompared(), 0, "it may be away for long");
    stage.regain(3);
    let shared = stage.sectors_uncompared();
    assert!(shared > 0, "health is well before it has what it missed");
    let (request, places) = match stage.compared_with(3) {
        (request, PeerRequest::Compare { places, .. }) => (request, places.len()),
        (_, other) => panic!("{other:?}"),
    };
    assert_eq!((places, stage.sectors_uncompared()), (shared, shared));
    let compared = u16::try_from(places).unwrap();
    stage.answer(
        3,
        request,
        PeerReply::Compare(CompareReply::Differ { compared, apart: Vec::new(), places: Vec::new() }),
    );
    stage.pass(100);
    assert_eq!((stage.sectors_uncompared(), stage.node.upkeep.anti_entropy.gaps_of(NodeId(3))), (0, 0));
}

#[test]
fn a_node_that_begins_again_is_compared_with_all_others() {
    let stage = Stage::with(&four());
    let mut stage = Stage::on(stage.disk, &four());
    assert!(stage.sectors_uncompared() > 0);
    for peer in [2, 3] {
        assert!(matches!(stage.compared_with(peer), (_, PeerRequest::Compare { .. })));
        stage.lose(peer);
    }
}
