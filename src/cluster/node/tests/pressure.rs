//! Tests of a node's background work while it is overloaded by clients.

use super::*;
use crate::limits::{OWED_BYTES_MAX, REQUESTS_BEFORE_REPAIR};
use crate::space;
use gtstore_protocol::limits::PINNED_BYTES_OVER;
use gtstore_protocol::ring::Durability;

/// Begins more than `REQUESTS_BEFORE_REPAIR` writes, which makes anti-entropy yield to clients.
fn press(stage: &mut Stage) {
    (0..=REQUESTS_BEFORE_REPAIR as u128).for_each(|client| stage.ask(put(client, None, "value")));
}

/// Whether node 1 sends `peer` a request that matches `what` within 1.5 s, while many clients' writes stay unanswered.
fn is_asked(stage: &mut Stage, peer: u32, what: impl Fn(&PeerRequest) -> bool) -> bool {
    press(stage);
    (0..15).any(|_| {
        stage.now_us += 100_000;
        [2, 3, 4].into_iter().for_each(|peer| {
            stage.answer(peer, RequestId(0), PeerReply::Cluster(ClusterReply::Alive(Default::default())));
        });
        stage.tell(Input::Tick);
        assert!(stage.node.env.base.pending.owed() > REQUESTS_BEFORE_REPAIR);
        stage.asked(peer).iter().any(|(_, message)| what(message))
    })
}

#[test]
fn copies_are_compared_however_much_clients_ask_for() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    assert!(is_asked(&mut stage, 2, |message| matches!(message, PeerRequest::Compare { .. })));
}

#[test]
fn tombstones_are_let_go_of_however_much_clients_ask_for() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let dot = Dot { actor: Actor { node: NodeId(2), incarnation: Incarnation(1) }, seq: 1 };
    let sibling = Sibling { dot, stamp: Stamp(1), expiry: None, content: Content::Tombstone };
    let entries =
        vec![(Key::from_static(b"gone"), Object::from_parts(VersionVector::default(), vec![sibling]))];
    let message =
        PeerRequest::Transfer { role: TransferRole::Owner, place: place(), fence: Fence(0), entries };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    assert!(is_asked(&mut stage, 2, |message| matches!(message, PeerRequest::Agree(_))));
}

#[test]
fn work_in_the_background_makes_way_for_requests_until_they_are_answered() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    press(&mut stage);
    let now = Now { mono: Instant(stage.now_us), wall: WallMs(1000) };
    assert!(stage.node.env.base.yields_to_clients(now.mono));
    stage.sync();
    for (request, _) in stage.asked(2) {
        stage.answer(2, request, PeerReply::STORED);
    }
    assert!(stage.node.env.base.pending.rows() > REQUESTS_BEFORE_REPAIR, "node 3 has not answered yet");
    assert!(!stage.node.env.base.yields_to_clients(now.mono), "nobody waits for it");
}

#[test]
fn no_more_is_read_from_clients_while_they_wait_for_many_large_values_to_be_stored() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let most = (OWED_BYTES_MAX >> 20) as u128;
    for client in 0..most {
        assert!(stage.node.requests_to_read() > 0);
        let DataRequest::Put { terms, write } = put(client, None, "") else { unreachable!() };
        stage.ask(DataRequest::Put { terms, write: Write { content: large(), ..write } });
    }
    assert_eq!(stage.node.requests_to_read(), 0);
    stage.sync();
    for (request, _) in stage.asked(2) {
        stage.answer(2, request, PeerReply::STORED);
    }
    assert!(stage.node.requests_to_read() > 0, "they are answered, though node 3 is silent");
}

/// Node 1 of a cluster whose keys live in memory alone.
fn in_memory() -> Stage {
    let mut table = table(1, settled(&[1, 2, 3]));
    let keyspace = table.keyspaces.get_mut(&KeyspaceId(0)).unwrap();
    keyspace.settings.durability = Durability::Memory;
    Stage::with(&table)
}

/// Node 2's `seq`-th write, as a copy of a key.
fn copy(seq: u64, key: u64, content: Content) -> (Key, Object) {
    let dot = Dot { actor: Actor { node: NodeId(2), incarnation: Incarnation(1) }, seq };
    let sibling = Sibling { dot, stamp: Stamp(seq), expiry: None, content };
    (Key::from(format!("key{key}")), Object::from_parts(VersionVector::default(), vec![sibling]))
}

fn large() -> Content {
    Content::Value(Bytes::from(vec![7; 1 << 20]))
}

impl Stage {
    /// Whether node 1 stores a copy that node 2 transfers to it.
    fn takes(&mut self, entry: (Key, Object)) -> bool {
        let (role, place, fence) = (TransferRole::Owner, place(), Fence(0));
        let answer = self.asked_by_peer(PeerRequest::Transfer { role, place, fence, entries: vec![entry] });
        matches!(answer, PeerReply::Stored { .. })
    }

    /// Transfers large values of new keys until node 1 refuses one. Returns the number that it has stored.
    fn fill(&mut self) -> u64 {
        (1..100).take_while(|&seq| self.takes(copy(seq, seq, large()))).count() as u64
    }
}

#[test]
fn copies_for_a_keyspace_in_memory_end_a_little_above_the_memory_for_values_and_deletes_do_not() {
    let mut stage = in_memory();
    let most = options("").cache_bytes as u64 * 2 + PINNED_BYTES_OVER;
    assert_eq!(stage.fill(), most.div_ceil(1 << 20), "it takes what there is until it is killed");
    assert!(stage.takes(copy(200, 1, Content::Tombstone)), "nothing would ever make room");
    assert!(stage.takes(copy(201, 101, large())), "there is room again");
}

#[test]
fn a_put_into_a_full_keyspace_in_memory_is_refused_as_by_a_full_node() {
    let mut stage = in_memory();
    stage.fill();
    let refusal = stage.node.env.replica.figures(Durability::Memory).decide(space::Write::Put).or_reject();
    assert_eq!(refusal, Err(gtstore_protocol::wire::client::Rejection::OutOfMemory));
    let delete = space::Write::Delete { is_new: false };
    assert_eq!(stage.node.env.replica.figures(Durability::Memory).decide(delete), space::Verdict::Go);
}

#[test]
fn a_node_without_memory_for_what_it_lacks_does_not_have_all_of_it_sent_in_every_round() {
    let mut stage = in_memory();
    stage.fill();
    let (request, _) = stage.compared_with(2);
    let mut leaves = stage.node.engine().tree_leaves((KeyspaceId(0), SectorId(0))).to_vec();
    leaves[3] ^= 77;
    stage.answer(
        2,
        request,
        PeerReply::Compare(CompareReply::Differ {
            compared: 1,
            apart: vec![],
            places: vec![(place(), leaves)],
        }),
    );
    let (request, _) = stage.compared_with(2);
    let offered = ["new", "newer", "key1"].map(Key::from).to_vec();
    stage.answer(
        2,
        request,
        PeerReply::Compare(CompareReply::Listing { done: 1, offered, wanted: vec![], reaped: Fence(0) }),
    );
    let (request, _) = stage.compared_with(2);
    let entries = vec![(Key::from("new"), copy(200, 200, large()).1)];
    stage.answer(
        2,
        request,
        PeerReply::Compare(CompareReply::Objects { taken: 1, lacking: 0, fence: Fence(0), entries }),
    );
    let (_, message) = stage.compared_with(2);
    // Node 1 still fetches a key that it already holds: the peer may have its tombstone, which would free memory.
    assert!(matches!(&message, PeerRequest::Fetch { keys, .. } if keys[..] == ["key1"]), "{message:?}");
}
