//! A node that hands requests on to one other node, input by input.

use super::*;
use crate::io::{Input, Output};
use crate::tests::introduced;
use crate::tests::options;
use crate::{Node, Options};
use bytes::Bytes;
use gtstore_engine::testing::SimDisk;
use gtstore_protocol::machine::Machine;
use gtstore_protocol::ring::{Keyspace, KeyspaceSettings, Member, MemberState, Sector, Slot, Table};
use gtstore_protocol::types::{
    ClusterId, ConnId, DiskUuid, Epoch, KeyspaceId, Now, OpId, RequestId, SectorId, Stamp, WallMs,
};
use gtstore_protocol::version::{Content, Context};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, Condition, Reason, Terms, Write};
use gtstore_protocol::wire::encode_table;
use gtstore_protocol::wire::manager::ManagerToNode;
use gtstore_values::call::Call;
use gtstore_values::runs::{self, Commands, Draft};
use gtstore_values::scripts::Library;

const ME: NodeId = NodeId(2);
const OTHER: NodeId = NodeId(1);
const CLUSTER: ClusterId = ClusterId(7);

/// Node 2, and its virtual clock.
struct Bench {
    node: Node,
    ms: u64,
}

impl Bench {
    /// Opens the link to the other node, and delivers that node's introduction.
    fn link(&mut self) {
        self.tell(Input::LinkUp { peer: OTHER, lane: Lane::Foreground });
        self.tell(Input::PeerReply { from: OTHER, request: RequestId(0), message: introduced() });
    }

    /// Starts the node under test in a cluster in which `owners` own all keys.
    fn new(owners: &[NodeId]) -> Self {
        Self::with(options("b:1"), &table(owners))
    }

    fn with(options: Options, table: &Table) -> Self {
        let mut bench = Self { node: Node::open(&mut SimDisk::default(), options).unwrap(), ms: 0 };
        bench.tell(Input::Manager(ManagerToNode::Joined { node: ME, cluster_id: CLUSTER }));
        bench.tell(Input::Manager(ManagerToNode::Table(encode_table(table))));
        bench
    }

    fn tell(&mut self, input: Input) -> Vec<Output> {
        let now = Now { mono: Instant(self.ms * 1000), wall: WallMs(self.ms) };
        let mut out = Vec::new();
        self.node.handle(now, input, &mut out);
        out
    }

    fn tick_after_ms(&mut self, ms: u64) -> Vec<Output> {
        self.ms += ms;
        self.tell(Input::Tick)
    }

    fn ask(&mut self, request: DataRequest) -> Vec<Output> {
        let message = ClientRequest::Data { time_left: TimeLeft { ttl_ms: 2000, sent_us: 0 }, request };
        self.tell(Input::Client { conn: ConnId(1), request: RequestId(1), message })
    }

    fn answer(&mut self, request: RequestId, result: DataResult) -> Vec<Output> {
        let reply = DataReply { by: Provenance::default(), result };
        self.tell(Input::PeerReply { from: OTHER, request, message: PeerReply::Forwarded(reply) })
    }
}

fn table(owners: &[NodeId]) -> Table {
    let mut table = Table::new(CLUSTER, owners.len().try_into().unwrap(), 1);
    table.epoch = Epoch(1);
    for (id, addr) in [(OTHER, "a:1"), (ME, "b:1")] {
        let member = Member {
            addr: addr.to_owned(),
            disk_uuid: DiskUuid(if id == ME { 1 } else { 2 }),
            zone: String::new(),
            weight: 100,
            state: MemberState::Normal,
        };
        table.members.insert(id, member);
    }
    let slots = owners.iter().copied().map(Slot::Settled).collect();
    table.sectors = vec![Sector { conf_epoch: Epoch(1), slots }];
    table
}

fn put() -> DataRequest {
    let write = Write {
        content: Content::Value(Bytes::from_static(b"value")),
        context: None,
        op: OpId::default(),
        attempt: 0,
        stamp: Stamp::default(),
        ttl_ms: None,
    };
    DataRequest::Put { terms: Terms { key: Bytes::from_static(b"key"), ..Terms::default() }, write }
}

/// The puts that were forwarded to the other node, each as its request id and attempt number.
fn handed_on(out: &[Output]) -> Vec<(RequestId, u8)> {
    let attempt = |output: &Output| {
        let Output::Peer { to: OTHER, request, message, .. } = output else { return None };
        let PeerRequest::Forward { request: DataRequest::Put { write, .. }, .. } = message else {
            return None;
        };
        Some((*request, write.attempt))
    };
    out.iter().filter_map(attempt).collect()
}

/// The result that was sent to the client, if any.
fn told(out: &[Output]) -> Option<DataResult> {
    out.iter().find_map(|output| {
        let Output::Reply { message: ClientReply::Data(reply), .. } = output else { return None };
        Some(reply.result.clone())
    })
}

#[test]
fn a_strong_write_that_may_be_applied_is_repeated_while_there_is_time() {
    let (mut bench, mut table, mut put) = (Bench::new(&[OTHER]), table(&[OTHER]), put());
    let locks = Keyspace { name: "locks".to_owned(), settings: KeyspaceSettings::majority(1) };
    (table.epoch, put.terms_mut().keyspace) = (Epoch(2), locks.name.clone());
    table.keyspaces.insert(KeyspaceId::FIRST_STRONG, locks);
    bench.tell(Input::Manager(ManagerToNode::Table(encode_table(&table))));
    bench.link();
    assert_eq!(handed_on(&bench.ask(put)).len(), 1);
    bench.tell(Input::LinkDown { peer: OTHER, lane: Lane::Foreground });
    (0..2 * SENDS_MAX).for_each(|_| assert_eq!(told(&bench.tick_after_ms(PAUSE_MS)), None));
    bench.link();
    assert!(matches!(handed_on(&bench.tick_after_ms(PAUSE_MS))[..], [(_, 1)]));
}

/// For how long a Redis command stays with a leader that has fallen silent, while another owner answers.
fn stay_ms(words: &[&str]) -> u64 {
    const NEXT: NodeId = NodeId(3);
    let mut call = Call::parse(words.iter().map(|word| word.to_string().into()).collect()).unwrap();
    if call.reaches() {
        Library::default().add(words[1].as_bytes()).unwrap().bind(&mut call, None);
    }
    let (mut commands, mut draft) = (Commands::default(), Draft::default());
    commands.push(&call);
    let terms = runs::Terms { key_bytes_max: 100, knows_time: true };
    draft.add(&commands, &commands.run(terms, |_| SectorId(0)).unwrap());
    let command = Command::new(Condition::Always, draft.seal(7));

    let (mut table, mut put) = (table(&[OTHER, NEXT]), put());
    let next = Member { addr: "c:1".to_owned(), disk_uuid: DiskUuid(3), ..table.members[&OTHER].clone() };
    table.members.insert(NEXT, next);
    let redis = Keyspace { name: "redis-0".to_owned(), settings: KeyspaceSettings::majority(2) };
    let DataRequest::Put { terms, write } = &mut put else { panic!() };
    *terms = Terms { keyspace: redis.name.clone(), ..terms.clone() }.for_command();
    write.content = Content::Value(command.encoded());
    table.keyspaces.insert(KeyspaceId::FIRST_STRONG, redis);
    let options = Options { script_clock: Some(|| Instant(0)), ..options("b:1") };
    let mut bench = Bench::with(options, &table);
    bench.link();
    let reply = || Input::PeerReply { from: NEXT, request: RequestId(0), message: introduced() };
    bench.tell(Input::LinkUp { peer: NEXT, lane: Lane::Foreground });
    bench.tell(reply());
    let out = bench.ask(put);
    assert_eq!(handed_on(&out).len(), 1, "{out:?}");
    let is_passed_on = |output: &Output| {
        matches!(output, Output::Peer { to: NEXT, message: PeerRequest::Forward { .. }, .. })
    };
    while bench.ms < 2000 && !bench.tell(reply()).iter().chain(&bench.tick_after_ms(10)).any(is_passed_on) {}
    bench.ms
}

#[test]
fn a_silent_leader_gets_longer_for_a_script_than_for_other_commands() {
    let (plain_ms, script_ms) = (stay_ms(&["incr", "key"]), stay_ms(&["eval", "return 1", "1", "key"]));
    assert!(plain_ms < 600, "{plain_ms}");
    assert!((REDIS_SCRIPT_PATIENCE_MS..REDIS_SCRIPT_PATIENCE_MS + 300).contains(&script_ms), "{script_ms}");
}

#[test]
fn a_refusal_is_relayed_as_it_is_while_nothing_can_have_been_applied() {
    let mut bench = Bench::new(&[OTHER]);
    bench.link();
    let sent = handed_on(&bench.ask(put()));
    assert_eq!(sent.len(), 1);
    let refused = DataResult::Refused(Reason::TooManySiblings { max: 64 });
    assert_eq!(told(&bench.answer(sent[0].0, refused.clone())), Some(refused));
}

#[test]
fn a_refusal_of_a_later_attempt_does_not_speak_for_an_earlier_one() {
    let mut bench = Bench::new(&[OTHER]);
    bench.link();
    bench.ask(put());
    // The link breaks after the put was forwarded, so the owner may have applied it.
    bench.tell(Input::LinkDown { peer: OTHER, lane: Lane::Foreground });
    bench.link();
    let sent = handed_on(&bench.tick_after_ms(PAUSE_MS));
    assert_eq!(sent.iter().map(|sent| sent.1).collect::<Vec<_>>(), [1]);
    let out = bench.answer(sent[0].0, DataResult::Refused(Reason::TooManySiblings { max: 64 }));
    assert_eq!(told(&out), Some(DataResult::Refused(Reason::Unconfirmed)));
}

#[test]
fn a_duplicate_of_a_refusal_does_not_answer_the_next_send() {
    let mut bench = Bench::new(&[OTHER]);
    bench.link();
    let (first, busy) = (handed_on(&bench.ask(put()))[0].0, DataResult::Refused(Reason::Overloaded));
    assert_eq!(told(&bench.answer(first, busy.clone())), None);
    assert_eq!(handed_on(&bench.tick_after_ms(PAUSE_MS)).len(), 1);
    bench.answer(first, busy);
    assert_eq!(told(&bench.tick_after_ms(2000)), Some(DataResult::Refused(Reason::Unconfirmed)));
}

#[test]
fn a_later_attempts_success_is_success() {
    let mut bench = Bench::new(&[OTHER]);
    bench.link();
    bench.ask(put());
    bench.tell(Input::LinkDown { peer: OTHER, lane: Lane::Foreground });
    bench.link();
    let sent = handed_on(&bench.tick_after_ms(PAUSE_MS));
    let stored = DataResult::Stored { context: Context::default() };
    assert_eq!(told(&bench.answer(sent[0].0, stored.clone())), Some(stored));
}

#[test]
fn a_quorum_that_cannot_be_had_is_refused_after_a_few_tries_and_not_at_the_deadline() {
    // The write quorum needs both owners, and this node has no link to the other one.
    let mut bench = Bench::new(&[ME, OTHER]);
    let mut answer = told(&bench.ask(put()));
    for _ in 0..SENDS_MAX {
        answer = answer.or_else(|| told(&bench.tick_after_ms(PAUSE_MS)));
    }
    assert_eq!(answer, Some(DataResult::Refused(Reason::NoQuorum)));
    assert_eq!(bench.node.requests_in_hand(), 0);
}

fn get() -> DataRequest {
    DataRequest::Get { terms: Terms { key: Bytes::from_static(b"key"), ..Terms::default() } }
}

/// The gets that were forwarded to the other node, each as its request id and its time limit in milliseconds.
fn reads_handed_on(out: &[Output]) -> Vec<(RequestId, u32)> {
    let read = |output: &Output| {
        let Output::Peer { to: OTHER, request, message, .. } = output else { return None };
        let PeerRequest::Forward { time_left, request: DataRequest::Get { .. }, .. } = message else {
            return None;
        };
        Some((*request, time_left.ttl_ms))
    };
    out.iter().filter_map(read).collect()
}

/// The result that was sent to the client, with the numbers of replicas that answered, that were needed, and that
/// exist.
fn told_with_count(out: &[Output]) -> Option<(DataResult, (u8, u8, u8))> {
    out.iter().find_map(|output| {
        let Output::Reply { message: ClientReply::Data(reply), .. } = output else { return None };
        let by = &reply.by;
        Some((reply.result.clone(), (by.answered, by.needed, by.slots)))
    })
}

/// Begins a get with a timeout of 2000 ms, and lets 1650 ms pass in which the owner answers none of the forwarder's
/// tries.
fn read_in_vain(bench: &mut Bench) -> RequestId {
    bench.link();
    let sent = reads_handed_on(&bench.ask(get()));
    assert_eq!(sent.len(), 1);
    assert!(sent[0].1 < 2000, "the coordinator's last word comes before ours is due");
    let mut sends = 1;
    for _ in 0..33 {
        let out = bench.tick_after_ms(50);
        assert_eq!(told(&out), None, "after {} ms", bench.ms);
        sends += reads_handed_on(&out).len();
    }
    assert!(sends > 1 && sends <= usize::from(SENDS_MAX), "{sends} sends");
    sent[0].0
}

#[test]
fn an_owner_given_up_on_for_being_slow_still_tells_how_many_answered() {
    let mut bench = Bench::new(&[OTHER]);
    let request = read_in_vain(&mut bench);
    let by =
        Provenance { coordinator: OTHER, answered: 1, fallbacks: 0, needed: 2, slots: 3, trace: Vec::new() };
    let mut out = Vec::new();
    for _ in 0..SENDS_MAX {
        let reply = DataReply { by: by.clone(), result: DataResult::Refused(Reason::NoQuorum) };
        let message = PeerReply::Forwarded(reply);
        out.extend(bench.tell(Input::PeerReply { from: OTHER, request, message }));
    }
    assert_eq!(told_with_count(&out), Some((DataResult::Refused(Reason::NoQuorum), (1, 2, 3))));
    assert_eq!(bench.node.requests_in_hand(), 0, "nobody is left to listen to");
}

#[test]
fn an_owner_given_up_on_for_being_slow_may_still_answer() {
    let mut bench = Bench::new(&[OTHER]);
    let request = read_in_vain(&mut bench);
    let found = DataResult::Missing { context: Context::default() };
    assert_eq!(told(&bench.answer(request, found.clone())), Some(found));
}

#[test]
fn owners_that_never_answer_are_not_counted_among_those_that_did() {
    let mut bench = Bench::new(&[OTHER]);
    read_in_vain(&mut bench);
    let out = bench.tick_after_ms(2000 - bench.ms);
    assert_eq!(told_with_count(&out), Some((DataResult::Refused(Reason::NoQuorum), (0, 1, 1))));
    assert_eq!(bench.node.requests_in_hand(), 0);
}
