//! Tests of one node whose peers' messages are scripted by hand. They cover interleavings that random simulation is
//! unlikely to produce.

mod absence;
mod backups;
mod batches;
mod channels;
mod cluster;
mod contexts;
mod doubts;
mod eventual;
mod excluded;
mod faults;
mod handover;
mod hints;
mod invariants;
mod keyspaces;
mod leaving;
mod leftovers;
mod lifetimes;
mod lives;
mod memory;
mod pressure;
mod raising;
mod reaping;
mod rebuild;
mod resize;
mod slow_disk;
mod starts;
mod strong;
mod transfer;

use super::base::NO_ROW;
use super::identity::Identity;
use super::io::{Input, Lane, Output};
pub(super) use super::testing::{CLUSTER, options, settled, table};
use super::{Node, Options};
use bytes::Bytes;
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{DiskEvent, Fetched, Loaded, LogWriter, ReadDone, ReadFault, ReadRequest};
use gtstore_protocol::limits::WAITING_REQUESTS_MAX;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{Member, MemberState, Slot, Table};
use gtstore_protocol::types::{
    Actor, ClientId, ConnId, DiskUuid, Dot, Epoch, Fence, Incarnation, Instant, Key, KeyspaceId, Lived,
    NodeId, Now, OpId, RequestId, SectorId, Stamp, WallMs,
};
use gtstore_protocol::version::{Content, Context, Object, Replaces, Sibling, VersionVector};
use gtstore_protocol::wire::client::{
    ClientReply, ClientRequest, DataReply, DataRequest, DataResult, Reason, Terms, Write,
};
use gtstore_protocol::wire::encode_table;
use gtstore_protocol::wire::manager::{ManagerToNode, NodeToManager};
use gtstore_protocol::wire::peer::{
    ClusterReply, CompareReply, Exception, FenceRequest, Introduction, PeerReply, PeerRequest, Place,
    ReadReply, ReapReply, Records, Refusal, TimeLeft, TransferRole,
};

const CLIENT: ConnId = ConnId(1);

/// Clients get the `right` answers in a scenario, and the `wrong` ones if the bug is planted.
#[track_caller]
fn shows<const N: usize>(
    bug: Mutant,
    right: [&str; N],
    wrong: [&str; N],
    scenario: impl Fn(Planted) -> [String; N],
) {
    assert_eq!(scenario(Planted::NONE), right);
    assert_eq!(scenario(Planted::one(bug)), wrong, "with {bug:?}");
}

/// The node under test (node 1) with its disk, its clock, and the outputs that the test has not taken yet.
struct Stage {
    node: Node,
    disk: SimDisk,
    writer: LogWriter,
    now_us: u64,
    out: Vec<Output>,
}

impl Stage {
    /// Node 1 with this table, linked to every other member.
    fn with(table: &Table) -> Self {
        Self::on(SimDisk::default(), table)
    }

    /// Starts node 1 with this table on an existing disk, as after a restart of its process.
    fn on(disk: SimDisk, table: &Table) -> Self {
        Self::booted(disk, table, 1)
    }

    /// Starts node 1 on an existing disk. A `boot_id` that differs from the last start's simulates a reboot.
    fn booted(disk: SimDisk, table: &Table, boot_id: u64) -> Self {
        Self::opened(disk, table, Options { boot_id, ..options("node1") })
    }

    fn opened(mut disk: SimDisk, table: &Table, options: Options) -> Self {
        let node = Node::open(&mut disk, options).unwrap();
        let mut stage = Self { node, disk, writer: LogWriter::default(), now_us: 1_000_000, out: Vec::new() };
        let joined = ManagerToNode::Joined { node: NodeId(1), cluster_id: CLUSTER };
        stage.tell(Input::Manager(joined));
        stage.adopt(table);
        for peer in table.members.keys().copied().filter(|&peer| peer != NodeId(1)) {
            stage.link(peer.0);
        }
        stage.sync();
        stage.out.clear();
        stage
    }

    /// Opens both links to a peer, and delivers the peer's introduction.
    fn link(&mut self, peer: u32) {
        for lane in [Lane::Foreground, Lane::Bulk] {
            self.tell(Input::LinkUp { peer: NodeId(peer), lane });
        }
        self.answer(peer, NO_ROW, introduced());
    }

    /// Passes an input to the node, and has it send its open batches at once. Batched answers are decoded into single
    /// replies.
    fn tell(&mut self, input: Input) {
        let now = Now { mono: Instant(self.now_us), wall: WallMs(1_000) };
        self.node.handle(now, input, &mut self.out);
        self.seal();
        self.node.check_invariants().unwrap();
    }

    fn seal(&mut self) {
        self.node.requests.seal(&mut self.node.env);
        self.node.faults.withhold(0, &mut self.node.env.base.out);
        for output in std::mem::take(&mut self.out).into_iter().chain(self.node.env.base.out.drain(..)) {
            match output {
                Output::Answers(answers) => self.out.extend(answers.to.iter().map(|to| answers.decoded(to))),
                other => self.out.push(other),
            }
        }
    }

    fn sectors_uncompared(&self) -> usize {
        self.node.upkeep.anti_entropy.sectors_uncompared(&self.node.env)
    }

    fn adopt(&mut self, table: &Table) {
        self.tell(Input::Manager(ManagerToNode::Table(encode_table(table))));
    }

    /// The turn ends, and the disk does all that it was asked for.
    fn sync(&mut self) {
        self.tell(Input::TurnEnd { is_calm: true });
        let (disk, rest) =
            std::mem::take(&mut self.out).into_iter().partition(|output| matches!(output, Output::Disk(_)));
        self.out = rest;
        for output in disk {
            if let Output::Disk(request) = output {
                self.writer.write(&mut self.disk, &request).unwrap();
            }
        }
        self.writer.sync(&mut self.disk).unwrap();
        let synced = self.writer.synced();
        self.tell(Input::Disk(DiskEvent::Synced(synced)));
    }

    fn ask(&mut self, request: DataRequest) {
        let time_left = TimeLeft { ttl_ms: 2000, sent_us: self.now_us };
        let message = ClientRequest::Data { time_left, request };
        self.tell(Input::Client { conn: CLIENT, request: RequestId(9), message });
    }

    fn answer(&mut self, from: u32, request: RequestId, message: PeerReply) {
        self.tell(Input::PeerReply { from: NodeId(from), request, message });
    }

    /// Takes the requests that node 1 has sent to this peer since the last call, without probes and gossip.
    fn asked(&mut self, peer: u32) -> Vec<(RequestId, PeerRequest)> {
        let mut asked = Vec::new();
        self.out.retain(|output| match output {
            Output::Peer { to, request, message, .. } if *to == NodeId(peer) => {
                if !matches!(
                    message,
                    PeerRequest::Introduce { .. }
                        | PeerRequest::Probe { .. }
                        | PeerRequest::Gossip { .. }
                        | PeerRequest::AskAfter { .. }
                        | PeerRequest::AskTime(_)
                ) {
                    asked.push((*request, message.clone()));
                }
                false
            }
            _ => true,
        });
        asked
    }

    /// What node 1 wants to read from its disk.
    fn wanted(&mut self) -> Vec<ReadRequest> {
        self.tell(Input::TurnEnd { is_calm: true });
        let mut wanted = Vec::new();
        self.out.retain(|output| match output {
            Output::Read(request) => {
                wanted.push(request.clone());
                false
            }
            _ => true,
        });
        wanted
    }

    /// Takes the result of the next reply to the client, if the node has sent one.
    fn told(&mut self) -> Option<DataResult> {
        self.told_by().map(|reply| reply.result)
    }

    /// Takes the next reply to the client, which also names its coordinator.
    fn told_by(&mut self) -> Option<DataReply> {
        let at = self.out.iter().position(|output| matches!(output, Output::Reply { .. }))?;
        match self.out.remove(at) {
            Output::Reply { message: ClientReply::Data(reply), .. } => Some(reply),
            other => panic!("{other:?}"),
        }
    }
}

/// The introduction of a peer that is in its first incarnation, and does not report node 1 as restored.
pub(super) fn introduced() -> PeerReply {
    let present = Lived { life: Incarnation(1), until: u64::MAX };
    PeerReply::Cluster(ClusterReply::Introduced(Introduction {
        lives: vec![present],
        is_sound: true,
        ..Introduction::default()
    }))
}

fn forward(time_left: TimeLeft, keyspace: KeyspaceId, request: DataRequest) -> PeerRequest {
    PeerRequest::Forward {
        time_left,
        begin_ms: 400,
        keyspace,
        only_recalls: false,
        relays: false,
        confirms: false,
        request,
    }
}

/// The shard of the test's key, under the configuration of epoch 1.
fn place() -> Place {
    Place { keyspace: KeyspaceId(0), sector: SectorId(0), conf_epoch: Epoch(1) }
}

fn terms() -> Terms {
    Terms {
        keyspace: String::new(),
        key: Key::from_static(b"k"),
        quorum: 0,
        direct: false,
        strict: false,
        trace: false,
    }
}

/// A get with tracing, which keeps it out of batches.
fn get() -> DataRequest {
    DataRequest::Get { terms: Terms { trace: true, ..terms() } }
}

/// A replica's acknowledgement of one write, which reports a concurrent write with the higher `stamp`.
fn below(stamp: Stamp) -> PeerReply {
    PeerReply::Stored { exceptions: vec![(0, Exception::Below(stamp))] }
}

fn object_in(records: &Records) -> Object {
    records.at(0).unwrap().body.object().unwrap().owned()
}

fn put(client: u128, context: Option<Context>, value: &'static str) -> DataRequest {
    let write = Write {
        op: OpId { client: ClientId(client), seq: 1 },
        attempt: 0,
        stamp: Stamp::at(WallMs(900)),
        context,
        content: Content::Value(Bytes::from_static(value.as_bytes())),
        ttl_ms: None,
    };
    DataRequest::Put { terms: terms(), write }
}

fn object_of(node: u32, stamp: Stamp) -> Object {
    let actor = Actor { node: NodeId(node), incarnation: Incarnation(1) };
    let content = Content::Value(Bytes::from_static(b"theirs"));
    let mut object = Object::default();
    let sibling = Sibling { dot: Dot { actor, seq: 1 }, stamp, expiry: None, content };
    object.put(Replaces::All, &VersionVector::default(), sibling);
    object
}

#[test]
fn every_asker_for_a_write_that_is_being_stored_is_answered() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    // Two attempts at the same write arrive on different connections. The client may be waiting for either.
    for (conn, request) in [(ConnId(2), RequestId(20)), (ConnId(3), RequestId(30))] {
        let message = forward(time_left, KeyspaceId(0), put(5, None, "once"));
        stage.tell(Input::Peer { conn, from: NodeId(4), request, message });
    }
    stage.sync();
    let (request, _) = stage.asked(2).pop().unwrap();
    stage.answer(2, request, PeerReply::STORED);
    let answered = stage.out.iter().filter_map(|output| match output {
        Output::PeerReply { request, message: PeerReply::Forwarded(_), .. } => Some(*request),
        _ => None,
    });
    assert_eq!(answered.collect::<Vec<_>>(), [RequestId(30), RequestId(20)]);
}

#[test]
fn what_a_node_said_while_it_was_being_filled_is_asked_again_once_it_owns_alone() {
    let mut moving = settled(&[1, 2]);
    moving.push(Slot::Moving { old: NodeId(3), new: NodeId(4), since: Epoch(0) });
    let mut stage = Stage::with(&table(1, moving));
    // Nodes 2 and 3 hold an acknowledged write; node 4 is still empty. Node 2 is slow to answer.
    stage.ask(get());
    stage.now_us += 40_000;
    stage.tell(Input::Tick);
    let early = stage.asked(4);
    assert!(!early.is_empty(), "the moving slot was not asked: {:?}", stage.out);
    stage.answer(4, early[0].0, PeerReply::Read(ReadReply::Absent { vouched: true }));
    assert_eq!(stage.told(), None);
    // Everything has arrived at node 4, and the slot is its own.
    stage.adopt(&table(2, settled(&[1, 2, 4])));
    assert_eq!(stage.told(), None, "an absence from before everything had arrived was counted");
    // A late duplicate of node 4's earlier "absent" must not count either.
    stage.answer(4, early[0].0, PeerReply::Read(ReadReply::Absent { vouched: true }));
    assert_eq!(stage.told(), None);
    let again = stage.asked(4);
    assert_eq!(again.len(), 1, "it was not asked again");
    stage.answer(4, again[0].0, PeerReply::Read(ReadReply::Held(object_of(3, Stamp::at(WallMs(900))))));
    assert!(matches!(stage.told(), Some(DataResult::Found { .. })));
}

#[test]
fn a_write_that_may_have_been_applied_is_never_told_as_failed_by_a_forwarder_that_became_an_owner() {
    let mut stage = Stage::with(&table(1, settled(&[2, 3, 4])));
    stage.ask(put(5, None, "mine"));
    assert_eq!(stage.asked(2).len(), 1);
    // Node 2 may have applied the put. Then the links to all owners break.
    for peer in [3, 4, 2] {
        stage.tell(Input::LinkDown { peer: NodeId(peer), lane: Lane::Foreground });
    }
    stage.adopt(&table(2, settled(&[1, 3, 4])));
    stage.tell(Input::Stop);
    for _ in 0..40 {
        stage.now_us += 100_000;
        stage.tell(Input::Tick);
    }
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::Unconfirmed)));
}

#[test]
fn a_later_write_beats_one_of_equal_stamp_by_a_higher_actor() {
    let stamp = Stamp::at(WallMs(900));
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    // Node 3's write was acknowledged before node 2's began, in the same millisecond.
    let place = place();
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    for (from, object) in [(3u32, object_of(3, stamp)), (2, object_of(2, stamp))] {
        let dot = object.siblings()[0].dot;
        let write = Some((OpId { client: ClientId(u128::from(from)), seq: 1 }, dot));
        let message = PeerRequest::Store {
            time_left,
            fence: Fence(0),
            owed_to: None,
            records: Records::one(place, write, &Key::from_static(b"k"), &object),
        };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(from), request: RequestId(3), message });
        stage.sync();
    }
    let standings: Vec<_> = stage
        .out
        .iter()
        .filter_map(|output| match output {
            Output::PeerReply { message, .. } => Some(message.clone()),
            _ => None,
        })
        .collect();
    assert_eq!(standings, [PeerReply::STORED, below(stamp)]);
}

#[test]
fn an_owner_that_stood_still_takes_the_writes_that_were_answered_without_it() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let (time_left, at) =
        (TimeLeft { ttl_ms: 2000, sent_us: stage.now_us }, (place().keyspace, place().sector));
    let (object, fence) = (object_of(3, Stamp::at(WallMs(900))), Fence(0));
    let write = Some((OpId { client: ClientId(3), seq: 1 }, object.siblings()[0].dot));
    let store = |key: &'static [u8]| {
        let (key, place, object) = (Key::from_static(key), place(), object.clone());
        let message = PeerRequest::Store {
            time_left,
            fence,
            owed_to: None,
            records: Records::one(place, write, &key, &object),
        };
        Input::Peer { conn: ConnId(50), from: NodeId(3), request: RequestId(3), message }
    };
    stage.tell(store(b"k"));
    // The next write waits in the socket until its coordinator's deadline has passed.
    stage.now_us += 3_000_000;
    stage.tell(store(b"late"));
    assert!(stage.node.engine().outline(at, b"late").is_some(), "nobody owes it to this node");
}

/// Whether a put that has waited in a stopped node replaces what others have acknowledged since. Before the stop, this
/// number of other clients has connected and left.
fn is_replaced_late(planted: Planted, other_clients: u64) -> bool {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::opened(SimDisk::default(), &table, Options { planted, ..options("node1") });
    stage.tell(Input::Opened { conn: CLIENT, sent_us: stage.now_us });
    for conn in (0..other_clients).map(|number| ConnId(1000 + number)) {
        stage.tell(Input::Opened { conn, sent_us: stage.now_us });
        stage.node.forget_connection(conn);
    }
    // The put waits in the socket while the node is paused for three seconds. Meanwhile its client has retried
    // elsewhere and written a newer value. That value arrives as a hint, which carries no client's write id.
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us + 100_000 };
    stage.now_us += 3_000_000;
    let (key, since) = (Key::from_static(b"k"), object_of(3, Stamp::at(WallMs(1500))));
    let (role, fence) = (TransferRole::Owner, Fence(0));
    let message = PeerRequest::Transfer { role, place: place(), fence, entries: vec![(key, since.clone())] };
    stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(3), message });
    let message = ClientRequest::Data { time_left, request: put(5, None, "late") };
    stage.tell(Input::Client { conn: CLIENT, request: RequestId(9), message });
    let held = stage.node.engine().outline((place().keyspace, place().sector), b"k").unwrap();
    !held.has(since.siblings()[0].dot)
}

#[test]
fn the_first_request_on_a_connection_does_not_replace_what_was_written_while_it_waited() {
    assert!(!is_replaced_late(Planted::NONE, 0));
    assert!(is_replaced_late(Planted::one(Mutant::FirstIsFresh), 0), "the mistake does not show here");
}

#[test]
fn a_late_request_is_recognised_on_a_connection_that_has_outlived_many_others() {
    assert!(!is_replaced_late(Planted::NONE, 10_000));
}

fn delete(client: u128) -> DataRequest {
    let mut request = put(client, None, "");
    if let DataRequest::Put { write, .. } = &mut request {
        write.content = Content::Tombstone;
    }
    request
}

fn is_store(asked: &[(RequestId, PeerRequest)]) -> bool {
    matches!(asked, [(_, PeerRequest::Store { .. })])
}

#[test]
fn below_the_reserve_a_put_goes_to_another_owner_and_is_refused_before_it_has_a_dot() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    stage.tell(Input::Disk(DiskEvent::Free(999)));
    stage.ask(put(5, None, "value"));
    for peer in [2, 3] {
        assert_eq!(stage.told(), None);
        let asked = stage.asked(peer);
        assert!(matches!(asked[..], [(_, PeerRequest::Forward { .. })]), "{asked:?}");
        let reply = DataReply::refused(Reason::DiskFull { node: NodeId(peer) });
        stage.answer(peer, asked[0].0, PeerReply::Forwarded(reply));
    }
    let full = DataResult::Refused(Reason::DiskFull { node: NodeId(3) });
    assert_eq!(stage.told(), Some(full), "no owner has room: that is to be said, and at once");
    assert_eq!(
        (
            stage.node.env.replica.next_dot(&VersionVector::default(), &VersionVector::default()).seq - 1,
            stage.node.engine().size()
        ),
        (0, (0, 0)),
        "something was begun"
    );
    // With little disk space a delete is still accepted. A put is accepted once there is room again.
    stage.ask(delete(6));
    assert!(is_store(&stage.asked(2)) && is_store(&stage.asked(3)));
    stage.tell(Input::Disk(DiskEvent::Free(2000)));
    stage.ask(put(7, None, "value"));
    assert!(is_store(&stage.asked(2)));
}

#[test]
fn below_the_reserve_a_replica_refuses_values_and_takes_tombstones_and_transfers() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let place = place();
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let key = Key::from_static(b"k");
    let value = object_of(3, Stamp::at(WallMs(900)));
    let mut tombstone = Object::default();
    let dot = Dot { actor: Actor { node: NodeId(2), incarnation: Incarnation(1) }, seq: 1 };
    let sibling = Sibling { dot, stamp: Stamp(7), expiry: None, content: Content::Tombstone };
    tombstone.put(Replaces::All, &VersionVector::default(), sibling);
    let write = Some((OpId { client: ClientId(5), seq: 1 }, dot));
    let store = |object: &Object, write| PeerRequest::Store {
        time_left,
        fence: Fence(0),
        owed_to: None,
        records: Records::one(place, write, &key.clone(), object),
    };
    let transfer = PeerRequest::Transfer {
        role: TransferRole::Owner,
        place,
        fence: Fence(0),
        entries: vec![(key.clone(), value.clone())],
    };
    let mut ask = |event, message: &PeerRequest| {
        stage.tell(Input::Disk(event));
        let (conn, from) = (ConnId(50), NodeId(2));
        stage.tell(Input::Peer { conn, from, request: RequestId(3), message: message.clone() });
        stage.sync();
        let answers = stage.out.drain(..).filter_map(|output| match output {
            Output::PeerReply { message, .. } => Some(matches!(message, PeerReply::Stored { .. })),
            _ => None,
        });
        answers.collect::<Vec<_>>()
    };
    let low = DiskEvent::Free(999);
    assert_eq!(ask(low, &store(&value, None)), [false], "a value for repair");
    assert_eq!(ask(low, &store(&tombstone, write)), [true], "a delete");
    assert_eq!(ask(low, &store(&tombstone, None)), [true], "a delete for repair");
    assert_eq!(ask(low, &transfer), [true], "a transfer");
    // A full disk refuses everything, even deletes.
    for message in [store(&tombstone, write), transfer] {
        assert_eq!(ask(DiskEvent::Full, &message), [false]);
    }
}

#[test]
#[ignore = "slow without optimisation"]
fn a_replica_whose_disk_is_far_behind_takes_no_more_until_it_has_caught_up() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let time_left = TimeLeft { ttl_ms: 2000, sent_us: stage.now_us };
    let store = |stage: &mut Stage, seq: u64| {
        let dot = Dot { actor: Actor { node: NodeId(2), incarnation: Incarnation(1) }, seq };
        let content = Content::Value(Bytes::from_static(b"v"));
        let mut object = Object::default();
        let sibling = Sibling { dot, stamp: Stamp(seq), expiry: None, content };
        object.put(Replaces::All, &VersionVector::default(), sibling);
        let (key, place, fence) = (Key::from_static(b"k"), place(), Fence(0));
        let message = PeerRequest::Store {
            time_left,
            fence,
            owed_to: None,
            records: Records::one(place, None, &key, &object),
        };
        stage.tell(Input::Peer { conn: ConnId(50), from: NodeId(2), request: RequestId(seq), message });
        stage.tell(Input::TurnEnd { is_calm: true });
    };
    let replies = |stage: &mut Stage| {
        let replies = stage.out.extract_if(.., |output| matches!(output, Output::PeerReply { .. }));
        let reply = replies.map(|output| match output {
            Output::PeerReply { message, .. } => message,
            other => panic!("{other:?}"),
        });
        reply.collect::<Vec<_>>()
    };
    // Node 1's disk hangs. The other owners make the quorum without it, so writes keep arriving.
    let mut refused = Vec::new();
    let taken = (1..).take_while(|&seq| {
        store(&mut stage, seq);
        refused = replies(&mut stage);
        refused.is_empty()
    });
    let taken = taken.count();
    assert_eq!(refused, [PeerReply::Refused(Refusal::Overloaded)], "nothing is written yet");
    // Slightly fewer writes may fit, because each new log segment also queues a write of the manifest.
    assert!((WAITING_REQUESTS_MAX * 9 / 10..=WAITING_REQUESTS_MAX + 1).contains(&taken), "{taken}");
    stage.ask(put(5, None, "value"));
    assert_eq!(stage.told(), Some(DataResult::Refused(Reason::Overloaded)));
    stage.sync();
    assert_eq!(replies(&mut stage).len(), taken);
    store(&mut stage, taken as u64 + 2);
    stage.sync();
    assert_eq!(replies(&mut stage), [PeerReply::STORED]);
}

/// Restarts node 1 with a value on its disk and none in memory, and sends it a get. Returns the node, and the disk read
/// that it requests.
fn read_after_a_restart(table: &Table) -> (Stage, ReadRequest) {
    let mut stage = Stage::with(table);
    stage.ask(put(5, None, "value"));
    stage.sync();
    let mut stage = Stage::on(stage.disk, table);
    stage.ask(get());
    let mut wanted = stage.wanted();
    assert_eq!(wanted.len(), 1, "{wanted:?}");
    (stage, wanted.remove(0))
}

/// The write that node 1 coordinated before its restart, as another owner stores it.
fn first_write() -> Object {
    let mut identity = Identity { node: NodeId(1), ..Identity::default() };
    identity.begin_life(options("").chance);
    let dot = Dot { actor: identity.actor(), seq: 1 };
    let content = Content::Value(Bytes::from_static(b"value"));
    let sibling = Sibling { dot, stamp: Stamp::at(WallMs(900)), expiry: None, content };
    Object::from_parts(VersionVector::default(), vec![sibling])
}

#[test]
fn a_copy_that_cannot_be_read_is_not_served_and_is_mended_by_the_read_that_met_it() {
    let table = table(1, settled(&[1, 2, 3]));
    let (mut stage, wanted) = read_after_a_restart(&table);
    let done = ReadDone { id: wanted.id(), result: Err(ReadFault::Damaged) };
    stage.tell(Input::Read(done));
    let (second, third) = (stage.asked(2), stage.asked(3));
    assert_eq!((second.len(), third.len()), (1, 1), "our own copy was counted");
    stage.answer(2, second[0].0, PeerReply::Read(ReadReply::Held(first_write())));
    assert_eq!(stage.told(), None);
    stage.answer(3, third[0].0, PeerReply::Read(ReadReply::Held(first_write())));
    assert!(matches!(stage.told(), Some(DataResult::Found { .. })));
    let at = (place().keyspace, place().sector);
    let held = stage.node.env.replica.engine.read(at, &Key::from_static(b"k"), |_| true, &Loaded::new());
    assert_eq!(held, Fetched::Whole(first_write()));
}

#[test]
fn a_disk_that_gives_an_error_is_asked_once_and_what_it_holds_is_not_written_off() {
    let table = table(1, settled(&[1, 2, 3]));
    let (mut stage, wanted) = read_after_a_restart(&table);
    let done = ReadDone { id: wanted.id(), result: Err(ReadFault::Failed) };
    stage.tell(Input::Read(done));
    assert_eq!(stage.wanted(), [], "the same is read over and over");
    assert_eq!((stage.asked(2).len(), stage.asked(3).len()), (1, 1), "others have to make up for it");
    let at = (place().keyspace, place().sector);
    let held = stage.node.env.replica.engine.read(at, &Key::from_static(b"k"), |_| true, &Loaded::new());
    assert!(matches!(held, Fetched::OnDisk(_)), "{held:?}");
}

#[test]
fn an_owner_that_holds_the_same_as_a_copy_that_cannot_be_read_is_asked_for_all_of_it() {
    let (mut stage, wanted) = read_after_a_restart(&table(1, settled(&[1, 2, 3])));
    let (request, _) = stage.asked(2).remove(0);
    let done = ReadDone { id: wanted.id(), result: Err(ReadFault::Failed) };
    stage.tell(Input::Read(done));
    stage.asked(3);
    // Node 2 was sent the digest before the local disk read failed, so it replies "the same" without a value.
    stage.answer(2, request, PeerReply::Read(ReadReply::Same));
    let again = stage.asked(2);
    assert!(matches!(again[..], [(_, PeerRequest::Read { digest: None, .. })]), "{again:?}");
}

#[test]
fn of_owners_that_were_all_late_the_one_that_was_heard_last_is_asked() {
    let mut stage = Stage::with(&table(1, settled(&[1, 2, 3])));
    let read = |peer: u32, stage: &mut Stage| {
        let mut asked = stage.asked(peer);
        asked.retain(|(_, message)| matches!(message, PeerRequest::Read { .. }));
        asked.first().map(|asked| asked.0)
    };
    stage.ask(get());
    assert!(read(2, &mut stage).is_some(), "the first of the others is asked");
    for _ in 0..2 {
        stage.now_us += 100_000;
        stage.tell(Input::Tick);
    }
    let late = read(3, &mut stage).expect("one owner more is asked");
    stage.answer(3, late, PeerReply::Read(ReadReply::Absent { vouched: true }));
    // Node 2 comes first in the sector's order, but has stalled. The next get must skip it.
    stage.ask(get());
    assert_eq!(read(2, &mut stage), None);
    assert!(read(3, &mut stage).is_some());
}

#[test]
fn an_owner_that_is_silent_to_everybody_is_handed_no_further_writes() {
    let mut stage = Stage::with(&table(1, settled(&[2, 3, 4])));
    let handed = |stage: &mut Stage| -> Vec<u32> {
        let is_handed = |asked: &(RequestId, PeerRequest)| matches!(asked.1, PeerRequest::Forward { .. });
        (2..=4).filter(|&peer| stage.asked(peer).iter().any(is_handed)).collect()
    };
    stage.ask(put(5, None, "first"));
    assert_eq!(handed(&mut stage), [2]);
    stage.now_us += 60_000;
    stage.tell(Input::Tick);
    assert_eq!(handed(&mut stage), [0; 0], "a write is not tried elsewhere so soon");
    stage.ask(put(6, None, "second"));
    assert_eq!(handed(&mut stage), [3]);
}

#[test]
fn what_a_put_holds_while_it_waits_for_the_disk_is_counted() {
    let table = table(1, settled(&[1, 2, 3]));
    let mut stage = Stage::with(&table);
    stage.ask(put(5, None, "value"));
    stage.sync();
    let mut stage = Stage::on(stage.disk, &table);
    // A retry keeps the stored value as a sibling, so that value has to be read from the disk.
    let mut request = put(6, None, "second");
    if let DataRequest::Put { write, .. } = &mut request {
        write.attempt = 1;
    }
    stage.ask(request.clone());
    let wanted = stage.wanted();
    assert_eq!(stage.node.requests.held_bytes, request.payload_bytes());
    stage.tell(Input::Read(ReadDone { id: wanted[0].id(), result: Err(ReadFault::Busy) }));
    assert_eq!(
        (stage.told(), stage.node.requests.held_bytes),
        (Some(DataResult::Refused(Reason::Overloaded)), 0)
    );
    stage.ask(request);
    assert!(stage.node.requests.held_bytes > 0);
    stage.now_us += 2_000_000;
    stage.tell(Input::Tick);
    assert_eq!(
        (stage.told(), stage.node.requests.held_bytes),
        (Some(DataResult::Refused(Reason::Expired)), 0)
    );
}
