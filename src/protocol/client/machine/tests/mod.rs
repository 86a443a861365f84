//! Tests that feed inputs to the client, advance its clock and check its outputs.

use super::*;
use crate::client::Answer;
use crate::ring::{Member, MemberState, Sector, Slot, Table};
use crate::types::{ClusterId, DiskUuid, Epoch, NodeId, WallMs};
use crate::wire::client::{
    ClientReply, ClientRequest, ClusterCommand, ContactInfo, DataReply, DataRequest, DataResult, Provenance,
    Reason,
};
use crate::wire::encode_table;

mod addresses;
mod bundle;
mod cut_off;
mod denied;
mod slow;
mod strong;

const SECOND: u64 = 1_000_000;

/// A client and its mock servers. Every address is reachable unless a test says otherwise.
struct World {
    client: Client,
    now: Now,
    addrs: BTreeMap<ServerId, String>,
    /// How often each address was dialed.
    dials: BTreeMap<String, usize>,
    contacts_asked: usize,
    /// Sends that the test has not checked yet: address, request id, message.
    sends: Vec<(String, RequestId, ClientRequest)>,
    done: Vec<(CallId, Outcome)>,
    hung_up: Vec<String>,
    unreachable: Vec<String>,
    mute: Vec<String>,
    /// Every server refuses the login.
    denies: bool,
    /// The addresses of managers whose clusters have no nodes.
    deserted: Vec<String>,
    table: Option<Table>,
    contacts: Vec<(NodeId, String)>,
    next_call: u64,
}

fn node_addr(node: u32) -> String {
    format!("n{node}")
}

impl World {
    fn new(routing: Routing) -> Self {
        let options =
            Options { id: ClientId(7), seeds: vec!["manager".to_owned()], routing, ttl_ms: 0, seed: 1 };
        World {
            client: Client::new(options),
            now: Now { mono: Instant(SECOND), wall: WallMs(1_000_000) },
            addrs: BTreeMap::new(),
            dials: BTreeMap::new(),
            contacts_asked: 0,
            sends: Vec::new(),
            done: Vec::new(),
            hung_up: Vec::new(),
            unreachable: Vec::new(),
            mute: Vec::new(),
            denies: false,
            deserted: Vec::new(),
            table: None,
            contacts: (1..=3).map(|node| (NodeId(node), node_addr(node))).collect(),
            next_call: 0,
        }
    }

    fn tell(&mut self, input: Input) {
        let mut out = Vec::new();
        self.client.handle(self.now, input, &mut out);
        for output in out {
            self.carry_out(output);
        }
    }

    fn carry_out(&mut self, output: Output) {
        match output {
            Output::Dial { server, addr, cluster_id } => {
                let theirs = self.cluster_of(&addr);
                self.addrs.insert(server, addr.clone());
                *self.dials.entry(addr.clone()).or_default() += 1;
                if self.unreachable.contains(&addr) {
                    self.tell(Input::Closed { server, why: "connection refused".to_owned() });
                } else if self.denies {
                    self.tell(Input::Closed { server, why: "access denied: wrong password".to_owned() });
                } else if !clusters_meet(cluster_id, theirs) {
                    self.tell(Input::Closed { server, why: format!("this is cluster {theirs}") });
                } else if !self.mute.contains(&addr) {
                    let by = match addr.strip_prefix('n') {
                        Some(node) => Server::Node(NodeId(node.parse().unwrap())),
                        None => Server::Manager,
                    };
                    self.tell(Input::Welcomed { server, by, cluster_id: theirs });
                }
            }
            Output::Hangup { server } => self.hung_up.push(self.addrs[&server].clone()),
            Output::Send { server, request, message } => {
                let addr = self.addrs[&server].clone();
                self.contacts_asked += usize::from(message == ClientRequest::Contact);
                let answer = match &message {
                    ClientRequest::Contact if !self.mute.contains(&addr) => {
                        let nodes = if self.deserted.contains(&addr) { &[][..] } else { &self.contacts };
                        let (client_number, nodes) = (1, nodes.to_vec());
                        let stamp = Stamp::at(WallMs(1_000_300));
                        Some(ClientReply::Contact(ContactInfo { client_number, stamp, nodes }))
                    }
                    ClientRequest::Table { .. } => {
                        self.table.as_ref().map(|table| ClientReply::Table(encode_table(table)))
                    }
                    _ => None,
                };
                match answer {
                    Some(message) => self.tell(Input::Reply { server, request, message }),
                    None => self.sends.push((addr, request, message)),
                }
            }
            Output::Done { call, outcome } => self.done.push((call, outcome)),
        }
    }

    /// The cluster id that the mock server at `addr` reports. A manager without nodes reports a different one than all
    /// others.
    fn cluster_of(&self, addr: &String) -> ClusterId {
        if self.deserted.contains(addr) { ClusterId(2) } else { ClusterId(1) }
    }

    fn call(&mut self, request: Call) -> CallId {
        self.next_call += 1;
        let call = CallId(self.next_call);
        self.tell(Input::Call { call, request, ttl_ms: 0 });
        call
    }

    fn server(&self, addr: &str) -> ServerId {
        *self.addrs.iter().find(|entry| entry.1 == addr).unwrap().0
    }

    fn close(&mut self, addr: &str) {
        let server = self.server(addr);
        self.tell(Input::Closed { server, why: "connection reset".to_owned() });
    }

    /// Advances the clock by `ms`, tick by tick.
    fn pass_ms(&mut self, ms: u64) {
        let end = self.now.mono.after_ms(ms);
        while let Some(at) = self.client.deadline().filter(|&at| at <= end) {
            self.now.mono = self.now.mono.max(at);
            self.tell(Input::Tick);
        }
        self.now.mono = end;
    }

    /// Removes and returns the one request that the client has sent since the test last looked.
    fn sent(&mut self) -> (String, RequestId, DataRequest) {
        let mut data = std::mem::take(&mut self.sends);
        assert_eq!(data.len(), 1, "{data:?}");
        match data.remove(0) {
            (addr, request, ClientRequest::Data { request: message, .. }) => (addr, request, message),
            other => panic!("not about a key: {other:?}"),
        }
    }

    fn answer(&mut self, addr: &str, request: RequestId, result: DataResult) {
        let server = self.server(addr);
        let reply = DataReply { by: Provenance { coordinator: NodeId(2), ..Provenance::default() }, result };
        self.tell(Input::Reply { server, request, message: ClientReply::Data(reply) });
    }

    fn outcome(&mut self) -> Outcome {
        assert_eq!(self.done.len(), 1, "{:?}", self.done);
        self.done.remove(0).1
    }
}

fn write_of(request: &DataRequest) -> Write {
    match request {
        DataRequest::Put { write, .. } => write.clone(),
        DataRequest::Get { .. } => panic!("a read: {request:?}"),
    }
}

fn item(key: &'static str) -> Item {
    Item::new("", key)
}

fn put(key: &'static str) -> Call {
    Call::Put { item: item(key), value: "v".into(), context: None }
}

fn get(key: &'static str) -> Call {
    Call::Get { item: item(key) }
}

fn stored() -> DataResult {
    DataResult::Stored { context: Context::default() }
}

fn seen() -> Context {
    let mut context = Context { stamp: Stamp::at(WallMs(2_000_000)), ..Context::default() };
    context.vector.add(crate::types::Dot { actor: Default::default(), seq: 9 });
    context
}

/// A table of three nodes, with `first` as the first owner of every sector.
fn table(epoch: u64, first: u32) -> Table {
    let mut table = Table::new(ClusterId(1), 3, 16);
    table.epoch = Epoch(epoch);
    for node in 1..=4 {
        let (addr, zone) = (node_addr(node), String::new());
        let member = Member { addr, disk_uuid: DiskUuid(1), zone, weight: 100, state: MemberState::Normal };
        table.members.insert(NodeId(node), member);
    }
    let slots = (0..3).map(|step| Slot::Settled(NodeId((first - 1 + step) % 4 + 1))).collect();
    let sector = Sector { conf_epoch: Epoch(epoch), slots };
    table.sectors = vec![sector; 16];
    table
}

#[test]
fn it_asks_the_manager_once_and_keeps_to_the_first_contact() {
    let mut world = World::new(Routing::Forwarder);
    for _ in 0..3 {
        world.call(put("k"));
        let (addr, request, _) = world.sent();
        assert_eq!(addr, "n1");
        world.answer("n1", request, stored());
        assert!(matches!(world.outcome(), Ok(Answer::Stored { .. })));
    }
    assert_eq!(world.client.number(), 1);
    assert_eq!(world.addrs.len(), 2, "the manager and one node were dialed");
    assert_eq!((world.client.pending(), world.client.bytes), (0, 0));
    assert!(world.client.timers.is_empty() && world.client.sent.is_empty());
}

#[test]
fn a_write_lost_with_its_connection_goes_elsewhere_under_its_first_name_stamp_and_context() {
    let mut world = World::new(Routing::Forwarder);
    world.call(Call::Put { item: item("k"), value: "v".into(), context: Some(seen()) });
    let (_, _, first) = world.sent();
    let first = write_of(&first);
    assert!(first.stamp > seen().stamp, "a write beats what it replaces");
    assert_eq!((first.op, first.attempt), (OpId { client: ClientId(7), seq: 1 }, 0));
    world.now.wall = WallMs(1_500_000);
    world.close("n1");
    let (addr, request, second) = world.sent();
    assert_eq!(addr, "n2");
    assert_eq!(write_of(&second), Write { attempt: 1, ..first });
    world.answer("n2", request, stored());
    assert!(world.outcome().is_ok());
}

#[test]
fn a_stamp_follows_the_clock_of_who_was_asked_for_contacts() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    let (_, _, message) = world.sent();
    assert!(write_of(&message).stamp > Stamp::at(WallMs(1_000_300)));
}

#[test]
fn a_refusal_with_nothing_done_is_retried_elsewhere_without_counting_an_attempt() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    let (_, request, first) = world.sent();
    world.answer("n1", request, DataResult::Refused(Reason::Overloaded));
    assert!(world.sends.is_empty(), "not at once");
    world.pass_ms(50);
    let (addr, request, second) = world.sent();
    assert_eq!(addr, "n2");
    assert_eq!(write_of(&second), write_of(&first));
    world.answer("n2", request, DataResult::Refused(Reason::KeyTooLong { max: 20 }));
    let error = world.outcome().unwrap_err();
    assert_eq!((error.kind, error.reason), (ErrorKind::Usage, Some(Reason::KeyTooLong { max: 20 })));
}

#[test]
fn a_refusal_after_a_lost_attempt_is_unknown_never_failed() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    world.sent();
    world.close("n1");
    for _ in 0..=crate::limits::CLIENT_RETRIES_MAX {
        let (addr, request, message) = world.sent();
        assert_eq!(write_of(&message).attempt, 1);
        world.answer(&addr, request, DataResult::Refused(Reason::NoQuorum));
        world.pass_ms(250);
    }
    assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Unknown);
}

#[test]
fn a_node_that_has_only_just_come_back_is_passed_by_whatever_the_budget() {
    for routing in [Routing::Direct, Routing::Forwarder] {
        let mut world = World::new(routing);
        world.table = Some(table(1, 1));
        for _ in 0..3 * crate::limits::CLIENT_RETRY_BURST {
            world.call(put("k"));
            let (first, request, _) = world.sent();
            world.answer(&first, request, DataResult::Refused(Reason::NoQuorum));
            let (second, request, message) = world.sent();
            assert_ne!(second, first);
            assert_eq!(write_of(&message).attempt, 0, "nothing was applied");
            world.answer(&second, request, stored());
            world.outcome().unwrap();
        }
    }
}

#[test]
fn time_up_makes_a_read_timed_out_a_sent_write_unknown_and_an_unsent_one_failed() {
    let mut world = World::new(Routing::Forwarder);
    world.mute = (1..=3).map(node_addr).collect();
    world.call(put("k"));
    world.pass_ms(2000);
    let error = world.outcome().unwrap_err();
    assert_eq!(error.kind, ErrorKind::Failed, "{error}");

    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    world.call(get("k"));
    world.mute = (1..=3).map(node_addr).collect();
    world.pass_ms(2000);
    let kinds: Vec<_> = world.done.drain(..).map(|(_, outcome)| outcome.unwrap_err().kind).collect();
    assert_eq!(kinds, [ErrorKind::Unknown, ErrorKind::Timeout]);
}

#[test]
fn a_refusal_near_the_end_is_the_answer_not_a_retry_that_may_be_lost() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    let (message, request) = match world.sends.remove(0) {
        (_, request, ClientRequest::Data { time_left, .. }) => (time_left, request),
        other => panic!("{other:?}"),
    };
    assert!((1900..2000).contains(&message.ttl_ms), "the server's last word comes before our end");
    world.pass_ms(1900);
    world.answer("n1", request, DataResult::Refused(Reason::NoQuorum));
    let error = world.outcome().unwrap_err();
    assert_eq!((error.kind, error.reason), (ErrorKind::Failed, Some(Reason::NoQuorum)));
}

#[test]
fn a_request_with_time_left_is_never_sent_as_worth_none() {
    let mut world = World::new(Routing::Forwarder);
    world.mute = vec![node_addr(1)];
    world.tell(Input::Call { call: CallId(1), request: get("k"), ttl_ms: 1 });
    world.now.mono.0 += 900;
    let server = world.server("n1");
    world.tell(Input::Welcomed { server, by: Server::Node(NodeId(1)), cluster_id: ClusterId(1) });
    match world.sends.remove(0) {
        (_, _, ClientRequest::Data { time_left, .. }) => assert_eq!(time_left.ttl_ms, 1),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_silent_contact_is_probed_then_left_and_its_requests_go_elsewhere() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    world.call(get("k"));
    assert_eq!(world.sends.drain(..).count(), 2);
    world.mute.push("n1".to_owned());
    world.pass_ms(600);
    let probes: Vec<_> = world.sends.drain(..).map(|(addr, _, message)| (addr, message)).collect();
    assert_eq!(probes, [("n1".to_owned(), ClientRequest::Contact)], "one probe for both");
    world.pass_ms(500);
    assert_eq!(world.hung_up, ["n1"]);
    let sends: Vec<_> = world.sends.drain(..).map(|send| send.0).collect();
    assert_eq!(sends, ["n2", "n2"]);
}

#[test]
fn when_all_contacts_have_failed_others_are_asked_for() {
    let mut world = World::new(Routing::Forwarder);
    world.call(get("k"));
    world.sent();
    world.unreachable = vec!["n2".to_owned(), "n3".to_owned()];
    world.contacts = vec![(NodeId(4), node_addr(4))];
    world.close("n1");
    let (addr, ..) = world.sent();
    assert_eq!(addr, "n4");
}

#[test]
fn a_call_whose_contacts_all_refuse_waits_for_a_slow_answer_about_others() {
    for are_replaced in [true, false] {
        let mut world = World::new(Routing::Forwarder);
        world.call(get("k"));
        world.sent();
        world.unreachable = (1..=3).map(node_addr).collect();
        world.mute = vec!["manager".to_owned()];
        world.close("n1");
        world.pass_ms(400);
        assert!(world.done.is_empty(), "{:?}", world.done);

        let (addr, request, message) = world.sends.remove(0);
        assert_eq!((addr.as_str(), message), ("manager", ClientRequest::Contact));
        let nodes = if are_replaced { vec![(NodeId(4), node_addr(4))] } else { world.contacts.clone() };
        let message = ClientReply::Contact(ContactInfo { client_number: 1, stamp: Stamp::default(), nodes });
        world.tell(Input::Reply { server: world.server("manager"), request, message });
        if are_replaced {
            assert_eq!(world.sent().0, "n4");
        } else {
            assert!(world.outcome().unwrap_err().text.contains("no storage node could be reached"));
        }
    }
}

#[test]
fn with_everybody_refusing_each_is_dialed_once_more_and_then_it_is_over() {
    let mut world = World::new(Routing::Forwarder);
    world.unreachable = vec!["manager".to_owned()];
    world.call(get("k"));
    assert!(world.done.is_empty(), "it may be starting just now");
    world.pass_ms(200);
    let error = world.outcome().unwrap_err();
    assert_eq!(error.kind, ErrorKind::Failed);
    assert!(error.text.contains("manager: connection refused"), "{error}");
    assert_eq!(world.dials["manager"], 2);

    // The call also fails early if the manager is up and every node it lists refuses connections.
    for routing in [Routing::Forwarder, Routing::Direct] {
        let mut world = World::new(routing);
        world.table = Some(table(5, 1));
        world.unreachable = (1..=4).map(node_addr).collect();
        world.call(put("k"));
        world.call(get("k"));
        world.pass_ms(200);
        for (_, outcome) in world.done.drain(..) {
            let error = outcome.unwrap_err();
            assert_eq!(error.kind, ErrorKind::Failed, "{error}");
            assert!(error.text.contains("n1: connection refused; n2: connection refused"), "{error}");
        }
        assert_eq!(world.client.pending(), 0);
        assert_eq!((world.dials["n1"], world.dials["n2"], world.dials["n3"]), (2, 2, 2));
        assert_eq!(world.dials["manager"], 1);
        // Later calls dial again, and fail just as quickly.
        world.call(get("k"));
        world.pass_ms(200);
        assert!(world.outcome().is_err());
        world.unreachable.clear();
        world.call(get("k"));
        world.pass_ms(200);
        world.sent();
    }
}

#[test]
fn a_server_that_is_there_again_in_time_for_the_second_round_is_found() {
    let mut world = World::new(Routing::Forwarder);
    world.unreachable = vec!["manager".to_owned()];
    world.call(get("k"));
    world.pass_ms(50);
    world.unreachable.clear();
    world.pass_ms(150);
    assert_eq!(world.sent().0, "n1");
}

#[test]
fn a_write_that_was_sent_before_everybody_refused_is_unknown() {
    let mut world = World::new(Routing::Forwarder);
    world.call(put("k"));
    world.sent();
    world.unreachable = (1..=3).map(node_addr).collect();
    world.close("n1");
    world.pass_ms(500);
    let error = world.outcome().unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unknown, "{error}");
}

#[test]
fn contacts_that_all_fail_are_not_asked_for_again_and_again() {
    let mut world = World::new(Routing::Forwarder);
    world.call(get("k"));
    world.sent();
    world.unreachable = vec![node_addr(2), node_addr(3)];
    let before = world.contacts_asked;
    world.close("n1");
    world.pass_ms(40);
    assert!(world.contacts_asked <= before + 2, "{}", world.contacts_asked - before);
}

#[test]
fn beside_a_server_that_does_not_welcome_us_soon_another_one_is_tried() {
    let mut world = World::new(Routing::Forwarder);
    world.client = Client::new(Options {
        seeds: vec!["manager".to_owned(), "n1".to_owned()],
        ..world.client.options.clone()
    });
    world.mute = vec!["manager".to_owned()];
    world.call(get("k"));
    world.pass_ms(299);
    assert!(world.sends.is_empty());
    world.pass_ms(1);
    assert_eq!(world.sent().0, "n1");
    assert!(world.hung_up.is_empty(), "it may still answer");
}

#[test]
fn of_several_slow_servers_the_first_to_welcome_us_is_asked() {
    let mut world = World::new(Routing::Forwarder);
    world.mute = (1..=3).map(node_addr).collect();
    world.call(get("k"));
    world.pass_ms(950);
    assert!((1..=3).all(|node| world.dials[&node_addr(node)] == 1), "{:?}", world.dials);
    let server = world.server("n2");
    world.tell(Input::Welcomed { server, by: Server::Node(NodeId(2)), cluster_id: ClusterId(1) });
    assert_eq!(world.sent().0, "n2");
}

#[test]
fn of_a_server_that_takes_connections_and_does_not_answer_that_is_said_and_what_to_do() {
    for ttl_ms in [500, 2000] {
        let mut world = World::new(Routing::Forwarder);
        world.mute = vec!["manager".to_owned()];
        let request = Call::Ask { to: Target::Any, request: ClientRequest::Status };
        world.tell(Input::Call { call: CallId(1), request, ttl_ms });
        let server = world.server("manager");
        world.tell(Input::Connected { server });
        world.pass_ms(1000);
        let text = world.outcome().unwrap_err().to_string();
        assert!(text.contains("manager accepts connections but does not answer"), "{text}");
        assert!(text.contains("--manager manager,NODE:PORT"), "{text}");
    }
}

#[test]
fn where_time_is_short_a_server_that_hangs_leaves_some_for_the_next() {
    let mut world = World::new(Routing::Forwarder);
    let seeds = vec!["manager".to_owned(), node_addr(2)];
    let options = Options { id: ClientId(7), seeds, routing: Routing::Forwarder, ttl_ms: 300, seed: 1 };
    world.client = Client::new(options);
    world.mute = vec!["manager".to_owned()];
    world.call(get("k"));
    world.pass_ms(100);
    assert_eq!(world.sent().0, "n1");
}

#[test]
fn a_client_with_several_addresses_is_not_advised_to_name_more() {
    let mut world = World::new(Routing::Forwarder);
    let seeds = vec!["manager".to_owned(), node_addr(2)];
    let options = Options { id: ClientId(7), seeds, routing: Routing::Forwarder, ttl_ms: 300, seed: 1 };
    world.client = Client::new(options);
    world.mute = vec!["manager".to_owned(), node_addr(2)];
    world.call(Call::Ask { to: Target::Any, request: ClientRequest::Status });
    world.tell(Input::Connected { server: world.server("manager") });
    world.pass_ms(100);
    world.tell(Input::Connected { server: world.server("n2") });
    world.pass_ms(200);
    let text = world.outcome().unwrap_err().to_string();
    assert!(text.contains("restart it, or name others before it"), "{text}");
}

#[test]
fn of_a_server_that_had_no_time_to_answer_nothing_is_said() {
    let mut world = World::new(Routing::Forwarder);
    world.mute = vec!["manager".to_owned()];
    let request = Call::Ask { to: Target::Any, request: ClientRequest::Status };
    world.tell(Input::Call { call: CallId(1), request, ttl_ms: 1 });
    let server = world.server("manager");
    world.tell(Input::Connected { server });
    world.pass_ms(1);
    let text = world.outcome().unwrap_err().to_string();
    assert!(text.contains("allow more time") && !text.contains("restart"), "{text}");
}

#[test]
fn a_delete_reads_first_and_then_deletes_just_what_it_read() {
    let mut world = World::new(Routing::Forwarder);
    world.call(Call::Delete { item: Item { quorum: 3, ..item("k") }, context: None });
    let (addr, request, message) = world.sent();
    assert!(matches!(message, DataRequest::Get { .. }) && message.terms().quorum == 0);
    world.answer(&addr, request, DataResult::Found { values: Vec::new(), context: seen() });
    let (addr, request, message) = world.sent();
    assert_eq!(message.terms().quorum, 3);
    let write = write_of(&message);
    assert_eq!((write.content, write.context), (Content::Tombstone, Some(seen())));
    world.answer(&addr, request, stored());
    assert!(matches!(world.outcome(), Ok(Answer::Stored { .. })));
}

#[test]
fn deleting_what_is_not_there_writes_nothing_and_a_known_context_is_not_read_again() {
    let mut world = World::new(Routing::Forwarder);
    world.call(Call::Delete { item: item("k"), context: None });
    let (addr, request, _) = world.sent();
    world.answer(&addr, request, DataResult::Missing { context: Context::default() });
    assert!(matches!(world.outcome(), Ok(Answer::Missing { .. })));
    assert!(world.sends.is_empty());
    world.call(Call::Delete { item: item("k"), context: Some(seen()) });
    assert_eq!(write_of(&world.sent().2).context, Some(seen()));
}

#[test]
fn direct_asks_the_first_owner_and_refreshes_its_table_when_told_that_it_is_old() {
    let mut world = World::new(Routing::Direct);
    world.table = Some(table(5, 2));
    world.call(put("k"));
    let (addr, request, message) = world.sent();
    assert_eq!(addr, "n2");
    assert!(message.terms().direct);
    world.table = Some(table(6, 3));
    world.answer("n2", request, DataResult::Refused(Reason::NotOwner(Epoch(6))));
    let (addr, _, again) = world.sent();
    assert_eq!(addr, "n3");
    assert_eq!(write_of(&again).attempt, 0, "a node that is no owner did nothing");
}

#[test]
fn direct_tries_the_next_owner_when_one_is_away_and_a_contact_when_all_are() {
    let mut world = World::new(Routing::Direct);
    world.table = Some(table(5, 1));
    world.unreachable = vec![node_addr(1)];
    world.call(put("k"));
    let (addr, _, message) = world.sent();
    assert_eq!((addr.as_str(), message.terms().direct), ("n2", true));

    let mut world = World::new(Routing::Direct);
    world.table = Some(table(5, 1));
    world.unreachable = (1..=3).map(node_addr).collect();
    world.contacts = vec![(NodeId(4), node_addr(4))];
    world.call(put("k"));
    let (addr, _, message) = world.sent();
    assert_eq!((addr.as_str(), message.terms().direct), ("n4", false));
}

#[test]
fn a_node_that_denies_owning_again_and_again_is_passed_by_way_of_a_forwarder() {
    let mut world = World::new(Routing::Direct);
    world.table = Some(table(5, 1));
    world.call(get("k"));
    for _ in 0..10 {
        let (addr, request, message) = world.sent();
        if !message.terms().direct {
            return;
        }
        world.answer(&addr, request, DataResult::Refused(Reason::NotOwner(Epoch(9))));
    }
    panic!("still asking owners");
}

#[test]
fn fastest_prefers_the_owner_that_answers_soonest() {
    let mut world = World::new(Routing::Fastest);
    world.table = Some(table(5, 1));
    let mut served = BTreeMap::new();
    for _ in 0..200 {
        world.call(get("k"));
        let (addr, request, _) = world.sent();
        world.pass_ms(if addr == "n3" { 1 } else { 20 });
        world.answer(&addr, request, DataResult::Missing { context: Context::default() });
        *served.entry(addr).or_insert(0) += 1;
    }
    assert!(served["n3"] > 180, "{served:?}");
    assert!(served.len() == 3, "the others are tried now and then: {served:?}");
}

#[test]
fn a_question_for_the_manager_passes_nodes_by_and_says_when_there_is_none() {
    let mut world = World::new(Routing::Forwarder);
    world.client = Client::new(Options {
        seeds: vec!["n1".to_owned(), "manager".to_owned()],
        ..world.client.options.clone()
    });
    let status = || Call::Ask { to: Target::Manager, request: ClientRequest::Status };
    world.call(status());
    assert_eq!(world.sends.remove(0).0, "manager");
    world.client = Client::new(Options { seeds: vec!["n1".to_owned()], ..world.client.options.clone() });
    world.call(status());
    assert!(world.outcome().unwrap_err().text.contains("no manager among"));
}

#[test]
fn a_question_for_one_server_is_waited_for_to_the_end_while_that_server_lives() {
    for others in [&[][..], &["n1"], &["second-manager"]] {
        let ask = || {
            let mut world = World::new(Routing::Forwarder);
            let seeds = ["manager"].iter().chain(others).map(|&addr| addr.to_owned()).collect();
            world.client = Client::new(Options { seeds, ..world.client.options.clone() });
            world.unreachable = vec!["second-manager".to_owned()];
            let request = ClientRequest::Cluster(ClusterCommand::Plan);
            world.call(Call::Ask { to: Target::Manager, request });
            let (addr, request, _) = world.sends.remove(0);
            assert_eq!(addr, "manager");
            world.pass_ms(1900);
            assert!(world.done.is_empty() && world.hung_up.is_empty(), "it answered the probe: {others:?}");
            (world, request)
        };
        let (mut world, request) = ask();
        let server = world.server("manager");
        world.tell(Input::Reply { server, request, message: ClientReply::FaultsSet });
        assert_eq!(world.outcome(), Ok(Answer::Told(ClientReply::FaultsSet)));
        assert!(world.client.sent.is_empty() && world.client.timers.is_empty());

        let (mut world, _) = ask();
        world.pass_ms(100);
        assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Timeout);

        let (mut world, _) = ask();
        world.close("manager");
        assert_eq!(world.outcome().unwrap_err().kind, ErrorKind::Failed, "nobody is left who could answer");
    }
}

#[test]
fn a_question_nobody_can_be_asked_fails_at_once_and_names_everyone_tried() {
    let mut world = World::new(Routing::Forwarder);
    world.unreachable = vec!["manager".to_owned()];
    world.call(Call::Ask { to: Target::Any, request: ClientRequest::Status });
    let text = world.outcome().unwrap_err().to_string();
    assert!(text.contains("manager: connection refused"), "{text}");
}

#[test]
fn past_its_cap_a_call_is_refused_at_once() {
    let mut world = World::new(Routing::Forwarder);
    for _ in 0..CLIENT_CALLS_MAX {
        world.call(get("k"));
    }
    assert!(world.done.is_empty());
    world.call(get("k"));
    assert_eq!(world.outcome().unwrap_err().reason, Some(Reason::Overloaded));
}

#[test]
fn a_version_vector_read_moves_the_clock_no_further_than_its_clamp() {
    let mut world = World::new(Routing::Forwarder);
    world.call(get("k"));
    let (addr, request, _) = world.sent();
    let context = Context { stamp: Stamp::at(WallMs(9_000_000)), ..Context::default() };
    world.answer(&addr, request, DataResult::Missing { context });
    world.done.clear();
    world.call(put("k"));
    assert!(write_of(&world.sent().2).stamp < Stamp::at(WallMs(1_001_000)));
}

#[test]
fn a_manager_that_has_nobody_does_not_hide_the_nodes_that_are_named_beside_it() {
    let mut world = World::new(Routing::Forwarder);
    world.client = Client::new(Options {
        id: ClientId(7),
        seeds: vec!["manager".to_owned(), node_addr(2)],
        routing: Routing::Forwarder,
        ttl_ms: 0,
        seed: 1,
    });
    world.deserted = vec!["manager".to_owned()];
    world.call(Call::Get { item: Item::new("default", "k") });
    assert!(matches!(&world.sends[..], [(addr, _, ClientRequest::Data { .. })] if addr.starts_with('n')));

    // The manager is of another cluster, so the client does not use it again.
    assert_eq!(world.hung_up, ["manager"]);
    let (addr, request, _) = world.sent();
    world.answer(&addr, request, DataResult::Missing { context: Context::default() });
    world.pass_ms(5000);
    world.call(Call::Ask { to: Target::Any, request: ClientRequest::Status });
    assert!(matches!(&world.sends[..], [(addr, _, ClientRequest::Status)] if addr == "n2"));
    world.done.clear();
    let request = ClientRequest::Cluster(ClusterCommand::Revert);
    world.call(Call::Ask { to: Target::Manager, request });
    assert!(world.outcome().unwrap_err().text.contains("this is cluster"));
}
