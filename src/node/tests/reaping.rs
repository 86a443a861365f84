//! Letting go of tombstones: who has to say what before one may go.

use super::*;
use crate::types::Fence;
use crate::types::Room;
use crate::wire::Vitals;
use crate::wire::peer::{FenceStep, Heartbeat, ReapCandidate};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

/// Node 1 of four, first owner of three, with a tombstone of each key.
fn stage() -> Stage {
    stage_with(Planted::NONE)
}

fn stage_with(planted: Planted) -> Stage {
    stage_at(settled(&[1, 2, 3]), planted)
}

fn stage_at(slots: Vec<Slot>, planted: Planted) -> Stage {
    let options = Options { planted, ..options("node1") };
    let mut stage = Stage::opened(SimDisk::default(), &table(1, slots), options);
    for (key, seq) in KEYS.into_iter().zip(1..) {
        store(&mut stage, key, &tombstone(seq), Fence(0));
    }
    stage.sync();
    stage.out.clear();
    stage
}

/// Of the beginning of time: old enough for any clock.
fn tombstone(seq: u64) -> Object {
    let dot = Dot { actor: Actor { node: NodeId(2), incarnation: Incarnation(1) }, seq };
    let mut object = Object::default();
    let sibling = Sibling { dot, stamp: Stamp(seq), expiry: None, content: Content::Tombstone };
    object.put(Replaces::All, &VersionVector::default(), sibling);
    object
}

fn store(stage: &mut Stage, key: &'static str, object: &Object, fence: Fence) {
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let (key, object) = (Key::from_static(key.as_bytes()), object.clone());
    let message = PeerRequest::Store {
        time_left,
        fence,
        owed_to: None,
        records: Records::one(place(), None, &key, &object),
    };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
}

/// The answers of these peers to what each was asked last, and all disks done.
fn answer(stage: &mut Stage, answers: &[(u32, PeerReply)]) {
    for (peer, reply) in answers {
        let (request, _) = stage.asked(*peer).pop().unwrap();
        stage.answer(*peer, request, reply.clone());
    }
    stage.sync();
}

fn begin(stage: &mut Stage) {
    stage.tell(Input::Tick);
    stage.sync();
}

fn keys_of(places: &[(Place, Vec<ReapCandidate>)]) -> Vec<Key> {
    places.iter().flat_map(|entry| &entry.1).map(|relic| relic.key.clone()).collect()
}

fn raised(done: bool) -> PeerReply {
    PeerReply::Reap(ReapReply::FenceRaised { done, fence: Fence(1), stray: Vec::new() })
}

fn held(stage: &Stage) -> Vec<&'static str> {
    let at = (KeyspaceId(0), SectorId(0));
    KEYS.into_iter().filter(|key| stage.node.engine().outline(at, key.as_bytes()).is_some()).collect()
}

#[test]
fn what_every_owner_holds_goes_behind_a_fence_that_every_member_has() {
    let mut stage = stage();
    begin(&mut stage);
    assert_eq!(stage.asked(4), [], "it owns nothing of it");
    let (request, message) = stage.asked(3).pop().unwrap();
    let PeerRequest::Settle { reap: false, ref places, .. } = message else { panic!("{message:?}") };
    let told = keys_of(places);
    assert_eq!(told.len(), KEYS.len());
    // Whatever the one has said, the other's numbers are those of what it was asked.
    let differ = |differ: &[u16]| PeerReply::Reap(ReapReply::Settled { differ: differ.to_vec() });
    stage.answer(3, request, differ(&[0]));
    answer(&mut stage, &[(2, differ(&[2]))]);
    answer(&mut stage, &[2, 3, 4].map(|peer| (peer, raised(true))));
    assert_eq!(held(&stage), KEYS);
    for peer in [2, 3] {
        let (request, message) = stage.asked(peer).pop().unwrap();
        assert!(
            matches!(message, PeerRequest::RaiseFence(FenceRequest { step: FenceStep::Enforce, .. })),
            "{message:?}"
        );
        stage.answer(peer, request, raised(true));
    }
    stage.sync();
    assert_eq!(held(&stage), KEYS, "one member is not behind the fence");
    answer(&mut stage, &[(4, raised(true))]);
    let left: Vec<Key> = held(&stage).into_iter().map(Key::from).collect();
    let stays = |key: &Key| *key == told[0] || *key == told[2];
    assert!(left.len() == 2 && left.iter().all(stays), "{left:?} of {told:?}");
    let message = stage.asked(2).pop().unwrap().1;
    let PeerRequest::Settle { reap: true, fence: Fence(1), places } = message else { panic!("{message:?}") };
    assert_eq!(keys_of(&places), [told[1].clone(), told[3].clone()]);

    // What was read before the fence comes too late; what was read behind it does not.
    let mut refused = |fence| {
        store(&mut stage, "a", &tombstone(1), fence);
        stage.sync();
        let is_refusal = |output: &Output| {
            matches!(output, Output::PeerReply { message: PeerReply::Refused(Refusal::Fenced { .. }), .. })
        };
        let found = stage.out.iter().any(is_refusal);
        stage.out.clear();
        found
    };
    assert_eq!((refused(Fence(0)), refused(Fence(1))), (true, false));
}

#[test]
fn a_member_that_is_not_done_or_away_holds_a_round_up() {
    let mut stage = stage();
    begin(&mut stage);
    answer(
        &mut stage,
        &[2, 3].map(|peer| (peer, PeerReply::Reap(ReapReply::Settled { differ: Vec::new() }))),
    );
    answer(&mut stage, &[(2, raised(true)), (3, raised(true)), (4, raised(false))]);
    // Asked again, and again.
    stage.now_us += 600_000;
    stage.tell(Input::Tick);
    answer(&mut stage, &[(4, raised(false))]);
    assert_eq!(held(&stage), KEYS);
    stage.tell(Input::LinkDown { peer: NodeId(4), lane: Lane::Bulk });
    stage.now_us += 600_000;
    stage.tell(Input::Tick);
    stage.sync();
    assert_eq!(
        stage.asked(2).into_iter().filter(|asked| matches!(asked.1, PeerRequest::Settle { .. })).count(),
        0
    );
    assert_eq!(held(&stage), KEYS);
}

#[test]
fn nobody_is_asked_while_a_member_cannot_write_anything_down() {
    let mut stage = stage();
    let mut beat = 0;
    let mut asked_when = |own: DiskEvent, theirs: Room| {
        beat += 1;
        stage.now_us += 600_000;
        for (peer, room) in [(2, Room::Enough), (3, Room::Enough), (4, theirs)] {
            let vitals = Vitals { room, epoch: Epoch(1), ..Vitals::default() };
            let said = Heartbeat { starts: 1, beat, vitals, ..Heartbeat::default() };
            stage.answer(peer, RequestId(0), PeerReply::Cluster(ClusterReply::Alive(said)));
        }
        stage.tell(Input::Disk(own));
        begin(&mut stage);
        stage.asked(2).iter().any(|(_, message)| matches!(message, PeerRequest::Settle { .. }))
    };
    assert!(!asked_when(DiskEvent::Room, Room::Full), "node 4 owns nothing of it, but is to raise its fence");
    assert!(!asked_when(DiskEvent::Full, Room::Low));
    assert!(asked_when(DiskEvent::Room, Room::Low));
    assert!(!asked_when(DiskEvent::Room, Room::Full), "a round that is under way ends");
}

/// What a leader holds in the end, if everybody else agrees to all, while a copy is on its way to node 4.
fn held_while_moving(planted: Planted) -> Vec<&'static str> {
    let moving = Slot::Moving { old: NodeId(3), new: NodeId(4), since: Epoch(1) };
    let mut stage = stage_at([settled(&[1, 2]), vec![moving]].concat(), planted);
    begin(&mut stage);
    for _ in 0..4 {
        go_on(&mut stage);
    }
    held(&stage)
}

#[test]
fn nothing_is_let_go_while_a_copy_is_on_its_way() {
    assert_eq!(held_while_moving(Planted::NONE), KEYS);
}

/// So narrow that few seeds of the simulator meet it: what the tombstone replaced must be on its way still.
#[cfg(feature = "planted-bugs")]
#[test]
fn a_leader_that_lets_go_while_a_copy_is_on_its_way_is_caught() {
    assert_eq!(held_while_moving(Planted::one(crate::mutant::Mutant::ReapWhileMoving)), [""; 0]);
}

/// Whether a deleted key is back when a copy that was read before all let go of it arrives late.
fn is_back_with_a_late_copy(planted: Planted) -> bool {
    let mut stage = stage_with(planted);
    begin(&mut stage);
    for _ in 0..4 {
        go_on(&mut stage);
    }
    assert_eq!(held(&stage), [""; 0]);
    store(&mut stage, "a", &value_of_node(7, None), Fence(0));
    stage.sync();
    held(&stage) == ["a"]
}

#[test]
fn a_copy_from_before_the_fence_brings_nothing_back() {
    assert!(!is_back_with_a_late_copy(Planted::NONE));
}

/// The copy has to be on its way for as long as a whole round takes: few seeds have that.
#[cfg(feature = "planted-bugs")]
#[test]
fn an_owner_that_takes_copies_from_before_the_fence_is_caught() {
    assert!(is_back_with_a_late_copy(Planted::one(crate::mutant::Mutant::AcceptOldFence)));
}

/// Whether an owner agrees to a tombstone before its disk has it.
fn agrees_before_its_disk(planted: Planted) -> bool {
    let mut stage = stage_with(planted);
    store(&mut stage, "e", &tombstone(5), Fence(0));
    let outline = stage.node.engine().outline((KeyspaceId(0), SectorId(0)), b"e").unwrap();
    let digest = stage.node.env.replica.digest(&outline, b"e");
    let relic = ReapCandidate {
        key: Key::from_static(b"e"),
        digest,
        context: outline.context().clone(),
        stays: false,
    };
    let message = PeerRequest::Settle { reap: false, fence: Fence(1), places: vec![(place(), vec![relic])] };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(4), message });
    let agrees = |stage: &Stage| {
        let agreement = PeerReply::Reap(ReapReply::Settled { differ: Vec::new() });
        let is_agreement =
            |output: &Output| matches!(output, Output::PeerReply { message, .. } if *message == agreement);
        stage.out.iter().any(is_agreement)
    };
    let is_early = agrees(&stage);
    stage.sync();
    assert!(is_early || agrees(&stage));
    is_early
}

#[test]
fn an_owner_agrees_to_a_tombstone_when_its_disk_has_it() {
    assert!(!agrees_before_its_disk(Planted::NONE));
}

/// Harm comes of it only if that owner then loses power, and the others have let go by then.
#[cfg(feature = "planted-bugs")]
#[test]
fn an_owner_that_agrees_before_its_disk_has_it_is_caught() {
    assert!(agrees_before_its_disk(Planted::one(crate::mutant::Mutant::AgreeBeforeDurable)));
}

/// A leader whose members are all behind the fence, and which has a read of its own in hand that was
/// begun before; and that.
fn with_a_read_in_hand(planted: Planted) -> (Stage, Vec<(u32, RequestId)>) {
    let mut stage = stage_with(planted);
    begin(&mut stage);
    stage.ask(DataRequest::Get { terms: Terms { direct: true, trace: true, ..terms() } });
    // It asks one of the owners, and is not answered yet.
    let reads = go_on(&mut stage);
    assert_eq!(reads.len(), 1);
    for _ in 0..4 {
        go_on(&mut stage);
    }
    (stage, reads)
}

/// So narrow that the simulator does not meet it: a copy read before the fence must come back while all
/// owners let go of what had replaced it.
#[cfg(feature = "planted-bugs")]
#[test]
fn a_leader_that_does_not_wait_for_what_it_has_in_hand_is_caught() {
    let (stage, _) = with_a_read_in_hand(Planted::one(crate::mutant::Mutant::ReapWithOldRows));
    assert_eq!(held(&stage), [""; 0]);
}

#[test]
fn a_leader_with_a_request_of_its_own_in_hand_goes_on_when_that_is_over() {
    let (mut stage, reads) = with_a_read_in_hand(Planted::NONE);
    assert_eq!(held(&stage), KEYS, "what is in hand may have been read before the fence");
    for (peer, request) in reads {
        stage.answer(peer, request, PeerReply::Read(ReadReply::Absent { vouched: true }));
    }
    assert!(stage.told().is_some());
    for _ in 0..3 {
        stage.now_us += 600_000;
        stage.tell(Input::Tick);
        go_on(&mut stage);
    }
    assert_eq!(held(&stage), [""; 0]);
}

/// Every other member holds the same, and is done with what it was asked for. Returns the reads that
/// were asked besides.
fn go_on(stage: &mut Stage) -> Vec<(u32, RequestId)> {
    let mut reads = Vec::new();
    for peer in [2, 3, 4] {
        for (request, message) in stage.asked(peer) {
            match message {
                PeerRequest::Settle { .. } => {
                    stage.answer(peer, request, PeerReply::Reap(ReapReply::Settled { differ: Vec::new() }));
                }
                PeerRequest::RaiseFence(_) => stage.answer(peer, request, raised(true)),
                PeerRequest::Read { .. } => reads.push((peer, request)),
                _ => {}
            }
        }
    }
    stage.sync();
    reads
}

#[test]
fn the_leader_alone_decides_between_forgetting_a_key_and_trimming_its_context() {
    let mut stage = stage();
    let mut object = tombstone(9);
    for node in 10..30 {
        object.merge(&value_of_node(node, None));
    }
    let actor = Actor { node: NodeId(40), incarnation: Incarnation(1) };
    let passing = value_of_node(40, Some(WallMs(u64::MAX)));
    let lasting = value_of_node(40, None);
    assert_eq!(passing.siblings()[0].dot.actor, actor);
    let cases = [("passing", &passing, false), ("staying", &passing, true), ("lasting", &lasting, true)];
    for (key, latest, stays) in cases {
        let mut object = object.clone();
        object.put(Replaces::All, &VersionVector::default(), latest.siblings()[0].clone());
        store(&mut stage, key, &object, Fence(0));
        stage.sync();
        let at = (KeyspaceId(0), SectorId(0));
        let outline = stage.node.engine().outline(at, key.as_bytes()).unwrap();
        let digest = stage.node.env.replica.digest(&outline, key.as_bytes());
        let relic = ReapCandidate { key: key.into(), digest, context: outline.context().clone(), stays };
        let message =
            PeerRequest::Settle { reap: true, fence: Fence(0), places: vec![(place(), vec![relic])] };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(4), message });
        let entries = stage.node.engine().outline(at, key.as_bytes());
        let left = entries.map(|outline| outline.context().entries().len());
        assert_eq!(left, stays.then_some(1), "{key}");
    }
}

#[test]
fn a_value_is_agreed_to_be_over_only_once_it_has_been_by_our_clock_for_long() {
    let mut stage = stage();
    let at = (KeyspaceId(0), SectorId(0));
    // The stage's clock says 1,000 ms, and for how many seconds it does decides.
    for (seconds, key, expiry, agreed) in
        [(1, "early", 999, false), (3, "over", 999, true), (1, "alive", 1001, false)]
    {
        for _ in 0..seconds {
            stage.now_us += 1_000_000;
            stage.sync();
        }
        store(&mut stage, key, &value_of_node(7, Some(WallMs(expiry))), Fence(0));
        stage.sync();
        stage.out.clear();
        let outline = stage.node.engine().outline(at, key.as_bytes()).unwrap();
        let digest = stage.node.env.replica.digest(&outline, key.as_bytes());
        let relic =
            ReapCandidate { key: key.into(), digest, context: outline.context().clone(), stays: false };
        let message =
            PeerRequest::Settle { reap: false, fence: Fence(1), places: vec![(place(), vec![relic])] };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(4), message });
        stage.sync();
        let differ = if agreed { vec![] } else { vec![0] };
        let answers = |output: &Output| match output {
            Output::PeerReply { message, .. } => {
                *message == PeerReply::Reap(ReapReply::Settled { differ: differ.clone() })
            }
            _ => false,
        };
        assert!(stage.out.iter().any(answers), "{key}: {:?}", stage.out);
    }
}

#[test]
fn a_node_that_joins_takes_the_fence_that_the_others_have_however_high() {
    let mut stage = stage();
    for fence in [Fence(5_000_000), Fence(5_000_001)] {
        let told = PeerReply::Refused(Refusal::Fenced { fence, epoch: Epoch(1) });
        stage.answer(2, RequestId(77), told);
        assert_eq!(stage.node.env.replica.fence(), fence);
    }
    stage.answer(
        2,
        RequestId(77),
        PeerReply::Refused(Refusal::Fenced { fence: Fence(u32::MAX), epoch: Epoch(1) }),
    );
    assert_eq!(stage.node.env.replica.fence(), Fence(5_000_001), "one bad number would use them all up");
}

fn value_of_node(node: u32, expiry: Option<WallMs>) -> Object {
    let dot = Dot { actor: Actor { node: NodeId(node), incarnation: Incarnation(1) }, seq: 1 };
    let mut object = Object::default();
    let content = Content::Value(Bytes::from_static(b"v"));
    let sibling = Sibling { dot, stamp: Stamp(u64::from(node)), expiry, content };
    object.put(Replaces::All, &VersionVector::default(), sibling);
    object
}
