//! Reaping: what must be agreed and fenced before a tombstone goes, with all members and without one.

use super::*;
use gtstore_protocol::types::Room;
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::client::erasure;
use gtstore_protocol::wire::peer::{
    FenceReply, FenceStep, FenceVerdict, FinishedRound, Heartbeat, ReapCandidate, RoundId, Tenure,
};

const KEYS: [&str; 4] = ["a", "b", "c", "d"];
pub(super) const SHARD: (KeyspaceId, SectorId) = (KeyspaceId(0), SectorId(0));
const TENURE: Tenure = Tenure { incarnation: Incarnation(1), setbacks: 0 };

/// Starts node 1 in a cluster of four. It is the first of the shard's three owners, and has a tombstone of each key.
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

/// A tombstone by node 2 with a timestamp near 0, so that it is old enough to be reaped by any clock.
fn tombstone(seq: u64) -> Object {
    let dot = Dot { actor: Actor { node: NodeId(2), incarnation: Incarnation(1) }, seq };
    let mut object = Object::default();
    let sibling = Sibling { dot, stamp: Stamp(seq), expiry: None, content: Content::Tombstone };
    object.put(Replaces::All, &VersionVector::default(), sibling);
    object
}

pub(super) fn store(stage: &mut Stage, key: &'static str, object: &Object, fence: Fence) {
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let records = Records::one(place(), None, key.as_bytes(), object);
    request(stage, PeerRequest::Store { time_left, fence, owed_to: None, records });
}

/// Node 2 sends a request. Returns the reply, once the disk is done.
pub(super) fn request(stage: &mut Stage, message: PeerRequest) -> Option<PeerReply> {
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    stage.sync();
    let at = stage.out.iter().rposition(|output| matches!(output, Output::PeerReply { .. }))?;
    let Output::PeerReply { message, .. } = stage.out.remove(at) else { return None };
    Some(message)
}

fn tick(stage: &mut Stage) {
    stage.now_us += 30_000;
    stage.tell(Input::Tick);
    stage.sync();
}

fn keys_of(places: &[(Place, Vec<ReapCandidate>)]) -> Vec<Key> {
    places.iter().flat_map(|entry| &entry.1).map(|candidate| candidate.key.clone()).collect()
}

fn agreed(differ: &[u16]) -> PeerReply {
    ReapReply::Agreed { tenure: TENURE, differ: differ.to_vec() }.into()
}

fn done(request: &FenceRequest) -> FenceReply {
    let (verdict, promised, stray) = (FenceVerdict::Done, request.fence, Vec::new());
    FenceReply { verdict, tenure: TENURE, promised, enforced: Fence(0), reaped: Stamp(0), stray }
}

fn held(stage: &Stage) -> Vec<&'static str> {
    KEYS.into_iter().filter(|key| stage.node.engine().outline(SHARD, key.as_bytes()).is_some()).collect()
}

/// Plays these members for longer than a round takes. They hold what node 1 holds, and reply to the steps of a round
/// as `step` has it. Returns all other requests.
fn play(
    stage: &mut Stage,
    members: &[u32],
    step: impl Fn(u32, &FenceRequest) -> FenceReply,
) -> Vec<(u32, RequestId, PeerRequest)> {
    let mut others = Vec::new();
    for _ in 0..12 {
        tick(stage);
        for &peer in members {
            stage.answer(peer, NO_ROW, PeerReply::STORED);
            for (id, message) in stage.asked(peer) {
                match &message {
                    PeerRequest::Agree(_) => stage.answer(peer, id, agreed(&[])),
                    PeerRequest::RaiseFence(request) => {
                        stage.answer(peer, id, ReapReply::FenceRaised(step(peer, request)).into());
                    }
                    _ => others.push((peer, id, message)),
                }
            }
        }
    }
    others
}

fn all_agree(stage: &mut Stage) -> Vec<(u32, RequestId, PeerRequest)> {
    play(stage, &[2, 3, 4], |_, request| done(request))
}

fn agreement_asked(stage: &mut Stage, peer: u32) -> Option<(RequestId, Vec<Key>)> {
    stage.asked(peer).into_iter().find_map(|(id, message)| match message {
        PeerRequest::Agree(places) => Some((id, keys_of(&places))),
        _ => None,
    })
}

#[test]
fn what_every_owner_holds_goes_behind_a_fence_that_every_member_has() {
    let mut stage = stage();
    tick(&mut stage);
    assert_eq!(agreement_asked(&mut stage, 4), None, "it owns nothing of it");
    let (id, told) = agreement_asked(&mut stage, 3).unwrap();
    assert_eq!(told.len(), KEYS.len());
    // Each owner rejects one key by its index in the original request. Node 3's reply must not shift the indexes for
    // node 2's.
    stage.answer(3, id, agreed(&[0]));
    stage.answer(2, id, agreed(&[2]));
    play(&mut stage, &[2, 3, 4], |peer, request| match (peer, request.step) {
        (4, FenceStep::Enforce) => FenceReply { verdict: FenceVerdict::NotYet, ..done(request) },
        _ => done(request),
    });
    assert_eq!(held(&stage), KEYS, "one member is not behind the fence");
    let orders = all_agree(&mut stage).into_iter().filter_map(|(peer, _, message)| match message {
        PeerRequest::Reap { fence: Fence(1), places } => Some((peer, keys_of(&places))),
        _ => None,
    });
    let reaped = vec![told[1].clone(), told[3].clone()];
    assert_eq!(orders.collect::<Vec<_>>(), [(2, reaped.clone()), (3, reaped.clone())]);
    assert!(reaped.iter().all(|key| stage.node.engine().outline(SHARD, key).is_none()));
}

/// The keys that the leader still holds after a round of reaping in which `change` has altered node 3's replies.
fn held_after(planted: Planted, change: impl Fn(FenceReply) -> FenceReply) -> Vec<&'static str> {
    let mut stage = stage_with(planted);
    play(
        &mut stage,
        &[2, 3, 4],
        |peer, request| if peer == 3 { change(done(request)) } else { done(request) },
    );
    held(&stage)
}

fn restarted(reply: FenceReply) -> FenceReply {
    FenceReply { tenure: Tenure { incarnation: Incarnation(2), ..TENURE }, ..reply }
}

#[test]
fn nothing_is_reaped_after_a_refusal_a_stray_copy_or_an_owners_loss() {
    let held = |change: fn(FenceReply) -> FenceReply| held_after(Planted::NONE, change);
    assert_eq!(held(|reply| reply), [""; 0]);
    assert_eq!(held(|reply| FenceReply { verdict: FenceVerdict::Refused, ..reply }), KEYS);
    assert_eq!(held(|reply| FenceReply { stray: vec![SHARD], ..reply }), KEYS);
    assert_eq!(held(|reply| FenceReply { tenure: Tenure { setbacks: 1, ..TENURE }, ..reply }), KEYS);
    assert_eq!(held(restarted), KEYS);
    assert_eq!(
        held(|reply| FenceReply { enforced: Fence(1), ..reply }),
        KEYS,
        "the leader has missed a round"
    );
}

/// This bug does harm only if the restarted owner has lost the tombstone, and is then sent the deleted value in time.
#[test]
fn a_leader_that_reaps_after_an_owners_restart_is_caught() {
    assert_eq!(held_after(Planted::one(Mutant::ReapAfterRestart), restarted), [""; 0]);
}

/// The keys that node 1 still holds after a fence round that node 2 leads. The other owners agree to reap them before
/// the round if `agrees_first`, and otherwise after its first step.
fn held_after_round_of_another(planted: Planted, agrees_first: bool) -> Vec<&'static str> {
    let mut stage = stage_with(planted);
    tick(&mut stage);
    let (id, _) = agreement_asked(&mut stage, 2).unwrap();
    let agree = |stage: &mut Stage| [2, 3].into_iter().for_each(|peer| stage.answer(peer, id, agreed(&[])));
    if agrees_first {
        agree(&mut stage);
    }
    for step in [FenceStep::Promise, FenceStep::Adopt, FenceStep::Enforce] {
        assert_eq!(take_step(&mut stage, step, 1, &[]).verdict, FenceVerdict::Done);
        agree(&mut stage);
    }
    let mut members = [2, 3, 4].map(|node| (NodeId(node), TENURE)).to_vec();
    members.push((NodeId(1), stage.node.env.replica.tenure()));
    let (excluded, stray) = Default::default();
    let round = FinishedRound { epoch: Epoch(1), fence: Fence(1), members, excluded, stray };
    request(&mut stage, PeerRequest::RoundFinished(round));
    tick(&mut stage);
    held(&stage)
}

/// Node 2 asks for a step of its round with this fence.
fn take_step(stage: &mut Stage, step: FenceStep, fence: u32, excluded: &[NodeId]) -> FenceReply {
    let round = RoundId { epoch: Epoch(1), leader: NodeId(2), incarnation: Incarnation(1), number: fence };
    let (fence, excluded, enforced, reaped) = (Fence(fence), excluded.to_vec(), Fence(0), Stamp(0));
    match request(
        stage,
        PeerRequest::RaiseFence(FenceRequest { round, step, fence, excluded, enforced, reaped }),
    ) {
        Some(PeerReply::Reap(ReapReply::FenceRaised(reply))) => reply,
        other => panic!("{other:?}"),
    }
}

#[test]
fn another_nodes_round_serves_the_keys_that_were_agreed_on_before_it() {
    assert_eq!(held_after_round_of_another(Planted::NONE, true), [""; 0]);
    assert_eq!(held_after_round_of_another(Planted::NONE, false), KEYS);
}

/// This bug does harm only if a deleted value is read after the fence was raised but before the owners agree on its
/// tombstone, and arrives after the reaping.
#[test]
fn a_leader_that_reaps_behind_an_earlier_fence_is_caught() {
    assert_eq!(held_after_round_of_another(Planted::one(Mutant::ReapBehindEarlierFence), false), [""; 0]);
}

#[test]
fn a_member_keeps_its_promise_and_excludes_no_node_that_it_hears() {
    let mut stage = stage();
    assert_eq!(take_step(&mut stage, FenceStep::Promise, 1, &[NodeId(4)]).verdict, FenceVerdict::Refused);
    for fence in [1, 2] {
        assert_eq!(take_step(&mut stage, FenceStep::Promise, fence, &[]).verdict, FenceVerdict::Done);
    }
    assert_eq!(take_step(&mut stage, FenceStep::Adopt, 1, &[]).verdict, FenceVerdict::Refused);
    let mut stage = Stage::on(stage.disk, &table(1, settled(&[1, 2, 3])));
    for step in [FenceStep::Promise, FenceStep::Adopt] {
        assert_eq!(take_step(&mut stage, step, 2, &[]).verdict, FenceVerdict::Refused, "after a restart");
    }
}

/// The links to these members close. Returns the stage after `seconds`, in which the others agree to everything.
fn without(away: &[u32], seconds: u64) -> Stage {
    go_on_without(stage(), away, seconds)
}

fn go_on_without(mut stage: Stage, away: &[u32], seconds: u64) -> Stage {
    for (&peer, lane) in away.iter().flat_map(|peer| [(peer, Lane::Foreground), (peer, Lane::Bulk)]) {
        stage.tell(Input::LinkDown { peer: NodeId(peer), lane });
    }
    let present: Vec<u32> = (2..=4).filter(|peer| !away.contains(peer)).collect();
    let until_us = stage.now_us + seconds * 1_000_000;
    while stage.now_us < until_us {
        play(&mut stage, &present, |_, request| done(request));
    }
    stage
}

#[test]
fn reaping_waits_for_an_absent_member_and_then_goes_on_without_it() {
    let stage = without(&[3], 2);
    let backlog = stage.node.backlog();
    assert_eq!((held(&stage), backlog.waiting, backlog.awaited), (KEYS.to_vec(), 4, vec![NodeId(3)]));
    let stage = without(&[4], 12);
    let backlog = stage.node.backlog();
    assert_eq!((held(&stage), backlog.waiting, backlog.excluded), (vec![], 0, vec![NodeId(4)]));
}

#[test]
fn deletes_wait_for_an_excluded_owner_until_their_room_is_needed() {
    let mut stage = without(&[3], 12);
    let backlog = stage.node.backlog();
    assert_eq!((held(&stage), backlog.waiting, backlog.excluded), (KEYS.to_vec(), 4, vec![NodeId(3)]));
    stage.tell(Input::Disk(DiskEvent::Free(1900)));
    assert_eq!(held(&go_on_without(stage, &[3], 12)), [""; 0]);
}

#[test]
fn keys_that_an_excluded_member_has_written_wait_for_its_return() {
    let stage = go_on_without(stage_at(settled(&[1, 3, 4]), Planted::NONE), &[2], 12);
    assert_eq!((held(&stage), stage.node.backlog().waiting), (KEYS.to_vec(), 4));
}

#[test]
fn half_of_the_members_exclude_nobody() {
    let stage = without(&[3, 4], 12);
    assert_eq!((held(&stage), stage.node.backlog().excluded), (KEYS.to_vec(), vec![]));
}

#[test]
fn nobody_is_asked_while_a_member_cannot_write_anything_down() {
    let is_asked = |own: DiskEvent, theirs: Room| {
        let mut stage = stage();
        let vitals = Vitals { room: theirs, epoch: Epoch(1), ..Vitals::default() };
        let said = Heartbeat { starts: 1, beat: 1, vitals, ..Heartbeat::default() };
        stage.answer(4, NO_ROW, ClusterReply::Alive(said).into());
        stage.tell(Input::Disk(own));
        tick(&mut stage);
        agreement_asked(&mut stage, 2).is_some()
    };
    assert!(!is_asked(DiskEvent::Room, Room::Full), "node 4 owns nothing of it, but is to raise its fence");
    assert!(!is_asked(DiskEvent::Full, Room::Low));
    assert!(is_asked(DiskEvent::Room, Room::Low));
}

/// The keys that the leader still holds if all members agree to reap them while a replica is moving to node 4.
fn held_while_moving(planted: Planted) -> Vec<&'static str> {
    let moving = Slot::Moving { old: NodeId(3), new: NodeId(4), since: Epoch(1) };
    let mut stage = stage_at([settled(&[1, 2]), vec![moving]].concat(), planted);
    all_agree(&mut stage);
    held(&stage)
}

#[test]
fn nothing_is_let_go_while_a_copy_is_on_its_way() {
    assert_eq!(held_while_moving(Planted::NONE), KEYS);
}

/// Few seeds of the simulator find this bug: the deleted value must still be in transit to the new owner when its
/// tombstone is reaped.
#[test]
fn a_leader_that_lets_go_while_a_copy_is_on_its_way_is_caught() {
    assert_eq!(held_while_moving(Planted::one(Mutant::ReapWhileMoving)), [""; 0]);
}

/// Whether a deleted key is back when a copy that was read under this fence arrives after the reaping.
fn is_back_with_a_late_copy(planted: Planted, fence: Fence) -> bool {
    let mut stage = stage_with(planted);
    all_agree(&mut stage);
    assert_eq!(held(&stage), [""; 0]);
    store(&mut stage, "a", &value_of_node(7, None), fence);
    held(&stage) == ["a"]
}

#[test]
fn a_copy_from_before_the_fence_brings_nothing_back() {
    assert!(!is_back_with_a_late_copy(Planted::NONE, Fence(0)));
    assert!(is_back_with_a_late_copy(Planted::NONE, Fence(1)));
}

/// Few seeds of the simulator find this bug: a copy of the deleted value has to be in transit for a whole round of
/// reaping.
#[test]
fn an_owner_that_takes_copies_from_before_the_fence_is_caught() {
    assert!(is_back_with_a_late_copy(Planted::one(Mutant::AcceptOldFence), Fence(0)));
}

/// Begins a get at node 1, and then has all members agree to a round of reaping. Returns the node, and the get's
/// unanswered requests to peers.
fn with_a_read_in_hand(planted: Planted) -> (Stage, Vec<(u32, RequestId, PeerRequest)>) {
    let mut stage = stage_with(planted);
    stage.ask(DataRequest::Get { terms: Terms { direct: true, trace: true, ..terms() } });
    let mut reads = all_agree(&mut stage);
    reads.retain(|asked| matches!(asked.2, PeerRequest::Read { .. }));
    assert!(!reads.is_empty());
    (stage, reads)
}

/// The simulator does not find this bug: a copy that was read before the fence must arrive just while all owners reap
/// the tombstone that replaced it.
#[test]
fn a_leader_that_does_not_wait_for_what_it_has_in_hand_is_caught() {
    let (stage, _) = with_a_read_in_hand(Planted::one(Mutant::ReapWithOldRows));
    assert_eq!(held(&stage), [""; 0]);
}

#[test]
fn a_leader_with_a_request_of_its_own_in_hand_goes_on_when_that_is_over() {
    let (mut stage, reads) = with_a_read_in_hand(Planted::NONE);
    assert_eq!(held(&stage), KEYS, "what is in hand may have been read before the fence");
    for (peer, id, _) in reads {
        stage.answer(peer, id, PeerReply::Read(ReadReply::Absent { vouched: true }));
    }
    assert!(stage.told().is_some());
    all_agree(&mut stage);
    assert_eq!(held(&stage), [""; 0]);
}

/// Describes node 1's copy of a key as a candidate for reaping.
fn candidate(stage: &Stage, key: &'static str, stays: bool) -> Vec<(Place, Vec<ReapCandidate>)> {
    let outline = stage.node.engine().outline(SHARD, key.as_bytes()).unwrap();
    let digest = stage.node.env.replica.digest(&outline, key.as_bytes());
    vec![(
        place(),
        vec![ReapCandidate { key: key.into(), digest, context: outline.context().clone(), stays }],
    )]
}

#[test]
fn a_key_that_another_owner_does_not_find_due_does_not_lift_the_stamps_of_new_keys() {
    let (mut stage, mut asked) = (stage(), 0);
    for _ in 0..12 {
        tick(&mut stage);
        for peer in [2, 3, 4] {
            stage.answer(peer, NO_ROW, PeerReply::STORED);
            for (id, message) in stage.asked(peer) {
                let PeerRequest::Agree(places) = message else { continue };
                let latest = keys_of(&places).iter().position(|key| key == "d").unwrap();
                stage.answer(peer, id, agreed(&[latest as u16]));
                asked += 1;
            }
        }
    }
    assert!(asked >= 2);
    assert_eq!(stage.node.env.replica.reaped_stamp(), Stamp(3));
}

#[test]
fn the_leader_alone_decides_between_forgetting_a_key_and_trimming_its_context() {
    let mut stage = stage();
    let mut object = tombstone(9);
    for node in 10..30 {
        object.merge(&value_of_node(node, None));
    }
    let (passing, lasting) = (value_of_node(40, Some(WallMs(u64::MAX))), value_of_node(40, None));
    let cases = [("passing", &passing, false), ("staying", &passing, true), ("lasting", &lasting, true)];
    for (key, latest, stays) in cases {
        let mut object = object.clone();
        object.put(Replaces::All, &VersionVector::default(), latest.siblings()[0].clone());
        store(&mut stage, key, &object, Fence(0));
        let places = candidate(&stage, key, stays);
        request(&mut stage, PeerRequest::Reap { fence: Fence(0), places });
        let entries = stage.node.engine().outline(SHARD, key.as_bytes());
        let left = entries.map(|outline| outline.context().entries().len());
        assert_eq!(left, stays.then_some(1), "{key}");
    }
}

#[test]
fn a_value_is_agreed_to_be_over_only_once_it_has_been_by_our_clock_for_long() {
    let mut stage = stage();
    // The wall clock stays at 1,000 ms. An expiry counts only after the clock has been past it for several seconds.
    for (seconds, key, expiry, is_agreed) in
        [(1, "early", 999, false), (3, "over", 999, true), (1, "alive", 1001, false)]
    {
        for _ in 0..seconds {
            stage.now_us += 1_000_000;
            stage.sync();
        }
        store(&mut stage, key, &value_of_node(7, Some(WallMs(expiry))), Fence(0));
        let (places, tenure) = (candidate(&stage, key, false), stage.node.env.replica.tenure());
        let expected = ReapReply::Agreed { tenure, differ: if is_agreed { vec![] } else { vec![0] } };
        assert_eq!(request(&mut stage, PeerRequest::Agree(places)), Some(expected.into()), "{key}");
    }
}

/// A value whose stamp is the number of the node that wrote it.
pub(super) fn value_of_node(node: u32, expiry: Option<WallMs>) -> Object {
    let dot = Dot { actor: Actor { node: NodeId(node), incarnation: Incarnation(1) }, seq: 1 };
    let mut object = Object::default();
    let content = Content::Value(Bytes::from_static(b"v"));
    let sibling = Sibling { dot, stamp: Stamp(u64::from(node)), expiry, content };
    object.put(Replaces::All, &VersionVector::default(), sibling);
    object
}

#[test]
fn the_scan_hurries_past_live_keys_while_an_erasure_waits() {
    for is_erasing in [false, true] {
        let mut stage = stage();
        let (time_left, live) = (TimeLeft { ttl_ms: 2000, sent_us: stage.now_us }, object_of(3, Stamp(1)));
        for at in 0..3 * crate::limits::REAP_LOOK_KEYS {
            let records = Records::one(place(), None, at.to_string().as_bytes(), &live);
            request(&mut stage, PeerRequest::Store { time_left, fence: Fence(0), owed_to: None, records });
        }
        if is_erasing {
            let (keyspace, keys) = ("default".to_owned(), vec![Key::from_static(b"a")]);
            let ask = erasure::Ask::Select(erasure::Part { keyspace, keys, ..erasure::Part::default() });
            stage.node.upkeep.erasures.answer(erasure::Request { id: 1, ask }, None, &mut stage.node.env);
        }
        (0..4).for_each(|_| tick(&mut stage));
        let found = stage.asked(2).into_iter().flat_map(|(_, message)| match message {
            PeerRequest::Agree(places) => keys_of(&places),
            _ => Vec::new(),
        });
        assert_eq!(found.count() == KEYS.len(), is_erasing);
    }
}
