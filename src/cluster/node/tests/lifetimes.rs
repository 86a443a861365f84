//! Tests of values that are read from the disk, and of values that expire.

use super::*;
use gtstore_engine::Kind;
use gtstore_protocol::wire::Vitals;
use gtstore_protocol::wire::peer::Heartbeat;

const HOUR_MS: u64 = 3_600_000;
/// The values of all `KEYS` fill a segment.
const VALUE_BYTES: usize = 8000;
const KEYS: [&str; 12] = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"];

fn put_of(key: &'static str) -> DataRequest {
    let write = Write {
        op: OpId { client: ClientId(u128::from(key.as_bytes()[0])), seq: 1 },
        attempt: 0,
        stamp: Stamp::at(WallMs(900)),
        context: None,
        content: Content::Value(Bytes::from(key.repeat(VALUE_BYTES))),
        ttl_ms: Some(HOUR_MS),
    };
    DataRequest::Put { terms: terms_of(key), write }
}

fn terms_of(key: &'static str) -> Terms {
    Terms { key: Key::from_static(key.as_bytes()), ..terms() }
}

impl Stage {
    /// Has a write stored by all owners. Returns what the others were sent.
    fn store_everywhere(&mut self, request: DataRequest) -> Object {
        self.ask(request);
        self.sync();
        let mut sent = None;
        for peer in 2..=4 {
            for (request, message) in self.asked(peer) {
                if let PeerRequest::Store { records, .. } = message {
                    sent = Some(object_in(&records));
                }
                self.answer(peer, request, PeerReply::STORED);
            }
        }
        assert!(matches!(self.told(), Some(DataResult::Stored { .. })), "{:?}", self.out);
        sent.unwrap()
    }

    /// Has node 2 send node 1 this object to store.
    pub(super) fn take_copy(&mut self, key: &'static str, object: Object) {
        let time_left = TimeLeft { ttl_ms: 2000, sent_us: self.now_us };
        let (place, key) = (place(), Key::from_static(key.as_bytes()));
        let message = PeerRequest::Store {
            time_left,
            fence: Fence(0),
            owed_to: None,
            records: Records::one(place, None, &key, &object),
        };
        self.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
        self.sync();
    }

    /// Runs one turn of the event loop 100 ms later, with the wall clock at `wall_ms`, and completes all disk requests.
    fn turn_at(&mut self, wall_ms: u64) {
        self.now_us += 100_000;
        let now = Now { mono: Instant(self.now_us), wall: WallMs(wall_ms) };
        self.node.handle(now, Input::Tick, &mut self.out);
        self.node.handle(now, Input::TurnEnd { is_calm: true }, &mut self.out);
        let mut reads = Vec::new();
        for output in std::mem::take(&mut self.out) {
            match output {
                Output::Disk(request) => self.writer.write(&mut self.disk, &request).unwrap(),
                Output::Read(request) => reads.push(request),
                other => self.out.push(other),
            }
        }
        self.writer.sync(&mut self.disk).unwrap();
        let synced = DiskEvent::Synced(self.writer.synced());
        self.node.handle(now, Input::Disk(synced), &mut self.out);
        for request in reads {
            let done = gtstore_engine::testing::carry_out_read(&mut self.disk, &request);
            self.node.handle(now, Input::Read(done), &mut self.out);
            // End the turn after each read, so that one key's value has left memory when the next key's value arrives.
            self.node.handle(now, Input::TurnEnd { is_calm: true }, &mut self.out);
        }
    }

    /// Lets ten seconds pass while node 1's wall clock stays at `wall_ms`. The peers' heartbeats say that their clocks
    /// passed `long_past_ms` long ago, so that values which expired before then may be removed.
    fn run_among_clocks(&mut self, wall_ms: u64, long_past_ms: u64) {
        for beat in 1..=100 {
            self.turn_at(wall_ms);
            let now = Now { mono: Instant(self.now_us), wall: WallMs(wall_ms) };
            let heartbeat =
                Heartbeat { starts: 1, beat, long_past: WallMs(long_past_ms), ..Heartbeat::default() };
            for from in (2..=4).map(NodeId) {
                let message = ClusterReply::Alive(heartbeat).into();
                self.node.handle(now, Input::PeerReply { from, request: NO_ROW, message }, &mut self.out);
            }
        }
    }

    fn first_sibling(&self, key: &str) -> Sibling<gtstore_engine::Stored> {
        let outline = self.node.engine().outline((KeyspaceId(0), SectorId(0)), key.as_bytes());
        outline.unwrap().siblings()[0].clone()
    }
}

#[test]
fn a_new_owner_is_sent_each_keys_own_value_even_if_two_writes_have_one_name() {
    let options = Options { cache_bytes: 0, ..options("node1") };
    let mut stage = Stage::opened(SimDisk::default(), &table(1, settled(&[1, 2, 3])), options);
    let dot = Dot { actor: Actor { node: NodeId(2), incarnation: Incarnation(1) }, seq: 1 };
    for key in &KEYS[..6] {
        let content = Content::Value(Bytes::from(key.repeat(VALUE_BYTES)));
        let sibling = Sibling { dot, stamp: Stamp(1), expiry: None, content };
        stage.take_copy(key, Object::from_parts(VersionVector::default(), vec![sibling]));
    }
    let moving = Slot::Moving { old: NodeId(1), new: NodeId(4), since: Epoch(2) };
    stage.adopt(&table(2, [vec![moving], settled(&[2, 3])].concat()));
    stage.sync();
    let mut sent = 0;
    for _ in 0..50 {
        stage.turn_at(1000);
        for (request, message) in stage.asked(4) {
            let PeerRequest::Transfer { entries, .. } = message else { continue };
            for (key, object) in entries {
                let Content::Value(value) = &object.siblings()[0].content else { panic!("{object:?}") };
                assert_eq!(value[0], key[0], "{key:?} was sent with another key's value");
                sent += 1;
            }
            stage.answer(4, request, PeerReply::STORED);
        }
    }
    assert_eq!(sent, 6);
}

#[test]
fn a_clock_that_is_ahead_for_a_moment_empties_nothing() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    KEYS.iter().for_each(|key| drop(stage.store_everywhere(put_of(key))));
    // The clock repeatedly jumps ahead for two seconds. The node would trust it only after three.
    for _ in 0..10 {
        (0..20).for_each(|_| stage.turn_at(5 * HOUR_MS));
        (0..5).for_each(|_| stage.turn_at(2000));
    }
    for key in KEYS {
        assert!(matches!(stage.first_sibling(key).content.kind, Kind::Value(_)), "{key}");
    }
}

#[test]
fn one_clock_that_is_ahead_for_long_empties_nothing() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    KEYS.iter().for_each(|key| drop(stage.store_everywhere(put_of(key))));
    stage.run_among_clocks(5 * HOUR_MS, 2000);
    for key in KEYS {
        assert!(matches!(stage.first_sibling(key).content.kind, Kind::Value(_)), "{key}");
    }
}

#[test]
fn a_value_is_there_again_once_a_clock_that_was_ahead_for_long_is_right() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let sent: Vec<Object> = KEYS.iter().map(|key| stage.store_everywhere(put_of(key))).collect();
    stage.run_among_clocks(5 * HOUR_MS, 5 * HOUR_MS);
    assert_eq!(stage.first_sibling("a").content.kind, Kind::Emptied, "it is long past by most clocks");
    (0..5).for_each(|_| stage.turn_at(2000));
    assert!(
        stage.first_sibling("a").content.damaged,
        "the others are to see that this copy is not as theirs"
    );
    stage.out.clear();
    let vitals = Vitals { epoch: Epoch(1), ..Vitals::default() };
    let said = Heartbeat { starts: 1, beat: 101, vitals, ..Heartbeat::default() };
    [2, 3]
        .into_iter()
        .for_each(|peer| stage.answer(peer, RequestId(0), PeerReply::Cluster(ClusterReply::Alive(said))));
    stage.ask(DataRequest::Get { terms: terms_of("a") });
    // Node 1's own copy does not count toward the quorum, so it asks both peers, one after the other.
    for peer in [2, 3, 2] {
        for (request, message) in stage.asked(peer) {
            let PeerRequest::Read { digest, .. } = message else { continue };
            assert_eq!(digest, None, "that theirs is the same would be no answer");
            stage.answer(peer, request, PeerReply::Read(ReadReply::Held(sent[0].clone())));
        }
    }
    let told = stage.told();
    assert!(matches!(told, Some(DataResult::Found { .. })), "{told:?}");
    let healed = stage.first_sibling("a").content;
    assert_eq!((healed.kind, healed.damaged), (Kind::Value(VALUE_BYTES as u32), false));
}

#[test]
fn a_value_that_another_owner_has_emptied_stays_here() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let sent = stage.store_everywhere(put_of("a"));
    let whole = sent.siblings()[0].clone();
    // The peer's copy has lost its value, and has a higher stamp because the coordinator has raised that meanwhile.
    let emptied = Sibling { content: Content::Tombstone, stamp: Stamp(whole.stamp.0 + 1), ..whole };
    let object = Object::from_parts(sent.context().clone(), vec![emptied]);
    stage.take_copy("a", object);
    assert_eq!(stage.first_sibling("a").content.kind, Kind::Value(VALUE_BYTES as u32));
}

#[test]
fn a_put_drops_expired_siblings_only_when_the_clocks_of_most_owners_agree() {
    let mut table = table(1, settled(&[1, 2, 3]));
    table.keyspaces.get_mut(&KeyspaceId(0)).unwrap().settings.conflict =
        gtstore_protocol::ring::Conflict::Siblings;
    for (second_clock_ms, siblings) in [(2000, 41), (5 * HOUR_MS, 1)] {
        let mut stage = Stage::with(&table);
        let actor = Actor { node: NodeId(2), incarnation: Incarnation(1) };
        let (expiry, content) = (Some(WallMs(HOUR_MS)), Content::Value(Bytes::from_static(b"v")));
        let sibling =
            |seq| Sibling { dot: Dot { actor, seq }, stamp: Stamp(seq), expiry, content: content.clone() };
        stage.take_copy(
            "k",
            Object::from_parts(VersionVector::default(), (1..=40).map(sibling).collect::<Vec<_>>()),
        );
        (0..60).for_each(|_| stage.turn_at(5 * HOUR_MS));
        for (peer, long_past) in [(2, WallMs(second_clock_ms)), (3, WallMs(2000))] {
            let heartbeat = Heartbeat { starts: 1, beat: 1, long_past, ..Heartbeat::default() };
            stage.answer(peer, NO_ROW, ClusterReply::Alive(heartbeat).into());
        }
        stage.ask(put(5, None, "new"));
        // Expired values have left the cache, so a put that keeps them waits for the disk.
        stage.turn_at(5 * HOUR_MS);
        assert_eq!(stage.node.engine().outline(place().shard(), b"k").unwrap().siblings().len(), siblings);
    }
}
