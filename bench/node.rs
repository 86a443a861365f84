//! The cost of an operation without sockets and disk: three nodes in one thread exchange their real frames.
//!
//! `cargo bench --bench node [-- --keys 100000 --ops 1000000 --batch 256]` prints the processor time per operation
//! of all three nodes and their client together. Keys have 16 bytes, values 100. Every key is first written through
//! every node, so that its context has three entries, as it has with real clients.
//!
//! To count instructions, run it twice under `valgrind --tool=callgrind` with `--keys 2000 --only put`, once with
//! `--ops 6000` and once with `--ops 0`, and subtract. Compare results only with each other: benches are built with
//! the planted bugs compiled in, and without profile-guided optimisation.

#![allow(
    clippy::print_stdout,
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::panic,
    clippy::indexing_slicing,
    reason = "a bench reports and may give up"
)]

use bytes::Bytes;
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{DiskEvent, DiskRequest, ReadDone, ReadFault, ReadRequest};
use gtstore_node::io::{Input, Lane, Output};
use gtstore_node::testing::{self, CLUSTER};
use gtstore_node::{Node, Options};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::ring::{Durability, Slot, Table};
use gtstore_protocol::types::{
    ClientId, ConnId, Epoch, Instant, Key, NodeId, Now, OpId, RequestId, Stamp, WallMs,
};
use gtstore_protocol::version::Content;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, DataRequest, DataResult, Terms, Write};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::frame::{Decoder, Frame};
use gtstore_protocol::wire::manager::ManagerToNode;
use gtstore_protocol::wire::pack::Packer;
use gtstore_protocol::wire::peer::TimeLeft;
use gtstore_protocol::wire::{Message, encode_table};
use std::array::from_fn;
use std::time::Duration;

const NODES: usize = 3;
const SECTORS: u16 = 1024;
const VALUE_BYTES: usize = 100;
/// Connections of clients to each node.
const CLIENTS: usize = 16;

struct Args {
    keys: u64,
    operations: u64,
    /// Requests that are in flight together.
    batch: usize,
    /// `put` or `get`: nothing else is measured once the keys are there.
    only: Option<String>,
}

fn main() {
    let args = parse();
    let mut cluster = Cluster::new();
    let all = |at: u64| at.wrapping_mul(7_368_787) % args.keys;
    cluster.run("put, new key", args.keys, &args, |at| put(all(at), at));
    let loaded = args.keys * NODES as u64;
    cluster.run("put, new coordinator", loaded - args.keys, &args, |at| put(all(at), args.keys + at));
    let is_wanted = |what| args.only.as_deref().is_none_or(|only| only == what);
    if is_wanted("put") {
        cluster.run("put, over an old value", args.operations, &args, |at| put(all(at), loaded + at));
    }
    if is_wanted("get") {
        cluster.run("get", args.operations, &args, |at| DataRequest::Get { terms: terms(all(at)) });
    }
}

fn parse() -> Args {
    let mut args = Args { keys: 100_000, operations: 1_000_000, batch: 256, only: None };
    let mut given = std::env::args().skip(1);
    let number = |text: Option<String>| text.and_then(|text| text.parse().ok()).expect("a number");
    while let Some(arg) = given.next() {
        match arg.as_str() {
            "--keys" => args.keys = number(given.next()),
            "--ops" => args.operations = number(given.next()),
            "--batch" => args.batch = number(given.next()) as usize,
            "--only" => args.only = given.next(),
            "--bench" => {}
            other => {
                panic!("unknown argument {other}: --keys COUNT --ops COUNT --batch COUNT --only put|get")
            }
        }
    }
    args
}

fn terms(number: u64) -> Terms {
    Terms { key: Key::from(format!("load:{number:011}")), ..Terms::default() }
}

fn put(number: u64, seq: u64) -> DataRequest {
    let write = Write {
        content: Content::Value(Bytes::from_static(&[b'v'; VALUE_BYTES])),
        context: None,
        op: OpId { client: ClientId(99), seq },
        attempt: 0,
        stamp: Stamp::at(WallMs(1_000 + seq / 1000)),
        ttl_ms: None,
    };
    DataRequest::Put { terms: terms(number), write }
}

/// Every sector lies on all nodes, each being the first owner of a third.
fn table() -> Table {
    let mut table = Table::new(CLUSTER, NODES as u8, SECTORS);
    table.epoch = Epoch(1);
    table.members = testing::members(NODES as u32);
    table.next_node = NodeId(NODES as u32 + 1);
    table.keyspaces.values_mut().for_each(|keyspace| keyspace.settings.durability = Durability::Os);
    for (at, sector) in (0..).zip(&mut table.sectors) {
        sector.conf_epoch = Epoch(1);
        sector.slots =
            (0..NODES).map(|slot| Slot::Settled(NodeId(((at + slot) % NODES + 1) as u32))).collect();
    }
    table
}

/// One direction of a connection.
#[derive(Default)]
struct Pipe {
    writer: Writer,
    packer: Packer,
    decoder: Decoder,
}

impl Pipe {
    fn new() -> Self {
        let mut pipe = Self::default();
        pipe.packer.turn_on();
        pipe
    }

    fn send(&mut self, request: RequestId, message: &impl Message) {
        self.packer.add(&mut self.writer, (message.kind(), request), |out| message.encode(out));
    }

    /// Decodes the messages sent since the last call.
    fn receive<M: Message>(&mut self, mut take: impl FnMut(RequestId, M)) {
        self.frames(None, |frame| take(frame.request, M::decode(frame.kind, frame.body).unwrap()));
    }

    fn frames(&mut self, whole: Option<(u8, usize)>, mut take: impl FnMut(Frame)) {
        self.packer.close(&mut self.writer);
        match self.writer.plain() {
            Some(plain) => self.decoder.extend(plain),
            None => self.writer.take(|chunk| self.decoder.extend(&chunk)),
        }
        self.writer.clear();
        while let Some(frame) = self.decoder.next_frames(1 << 24, whole).unwrap() {
            take(frame);
        }
    }
}

struct Cluster {
    nodes: Vec<Node>,
    /// Requests and replies between two nodes, indexed by the request's sender, then its receiver.
    links: [[(Pipe, Pipe); NODES]; NODES],
    clients: [[(Pipe, Pipe); CLIENTS]; NODES],
    /// The inputs of the next turn. The buffer is reused, as in the real event loop.
    heard: Vec<Input>,
    outputs: Vec<Output>,
    now_us: u64,
    /// Passes over the keys in earlier runs. Each pass sends a key to the next coordinator.
    passes: u64,
}

impl Cluster {
    fn new() -> Self {
        let options = |id: usize| Options {
            cache_bytes: 4 << 30,
            segment_bytes: 1 << 40,
            compare_every_ms: 0,
            reap_after_ms: 600_000,
            allow_fault_injection: false,
            disk_reserve_bytes: 0,
            chance: id as u128,
            ..testing::options(&format!("node{id}"))
        };
        let open = |id| Node::open(&mut SimDisk::default(), options(id)).unwrap();
        let mut cluster = Self {
            nodes: (1..=NODES).map(open).collect(),
            links: from_fn(|_| from_fn(|_| (Pipe::new(), Pipe::new()))),
            clients: from_fn(|_| from_fn(|_| (Pipe::new(), Pipe::new()))),
            heard: Vec::new(),
            outputs: Vec::new(),
            now_us: 1_000_000,
            passes: 0,
        };
        let table = encode_table(&table());
        for at in 0..NODES {
            let node = NodeId(at as u32 + 1);
            cluster.heard.extend([
                Input::Manager(ManagerToNode::Joined { node, cluster_id: CLUSTER }),
                Input::Manager(ManagerToNode::Table(table.clone())),
            ]);
            for peer in (0..NODES).filter(|&peer| peer != at).map(|peer| NodeId(peer as u32 + 1)) {
                cluster.heard.extend([Lane::Foreground, Lane::Bulk].map(|lane| Input::LinkUp { peer, lane }));
            }
            cluster.turn(at);
        }
        // The nodes introduce themselves to each other.
        for at in (0..NODES).chain(0..NODES) {
            cluster.hear(at);
            cluster.turn(at);
        }
        cluster
    }

    /// Runs `count` operations and prints the processor time per operation.
    fn run(&mut self, what: &str, count: u64, args: &Args, request: impl Fn(u64) -> DataRequest) {
        let began = cpu();
        let (mut asked, mut answered) = (0, 0);
        while answered < count {
            while asked < count && asked - answered < args.batch as u64 {
                let time_left = TimeLeft { ttl_ms: 2000, sent_us: self.now_us };
                let node = (asked % args.keys + asked / args.keys + self.passes) as usize % NODES;
                let client = asked as usize / NODES % CLIENTS;
                let message = ClientRequest::Data { time_left, request: request(asked) };
                self.clients[node][client].0.send(RequestId(asked), &message);
                asked += 1;
            }
            for node in 0..NODES {
                self.hear(node);
                self.turn(node);
            }
            for (_, answers) in self.clients.iter_mut().flatten() {
                answers.receive(|_, reply| match reply {
                    ClientReply::Data(reply) if !matches!(reply.result, DataResult::Refused(_)) => {
                        answered += 1;
                    }
                    other => panic!("{other:?}"),
                });
            }
        }
        self.passes += count.div_ceil(args.keys);
        println!("{what:<24} {:>7.3} us", (cpu() - began).as_secs_f64() * 1e6 / count as f64);
    }

    /// Collects the messages that have arrived for a node.
    fn hear(&mut self, node: usize) {
        let heard = &mut self.heard;
        for peer in (0..NODES).filter(|&peer| peer != node) {
            let from = NodeId(peer as u32 + 1);
            let answers = &mut self.links[node][peer].1;
            answers.receive(|request, message| heard.push(Input::PeerReply { from, request, message }));
            let (conn, questions) = (ConnId(peer as u64), &mut self.links[peer][node].0);
            questions.receive(|request, message| heard.push(Input::Peer { conn, from, request, message }));
        }
        let data = ClientRequest::Data {
            time_left: TimeLeft::default(),
            request: DataRequest::Get { terms: Terms::default() },
        };
        let mut requests = Vec::new();
        for (client, (questions, _)) in self.clients[node].iter_mut().enumerate() {
            let conn = ConnId((NODES + client) as u64);
            questions.frames(Some((data.kind(), usize::MAX)), |frame| requests.push((conn, frame)));
        }
        heard.push(Input::Requests(requests));
    }

    /// One turn of a node's loop.
    fn turn(&mut self, node: usize) {
        self.now_us += 20;
        let now = Now { mono: Instant(self.now_us), wall: WallMs(self.now_us / 1000) };
        let (mut heard, mut more) = (std::mem::take(&mut self.heard), Vec::new());
        for input in heard.drain(..) {
            self.handle(node, now, input, &mut more);
        }
        self.heard = heard;
        if self.nodes[node].deadline().is_some_and(|due| due <= now.mono) {
            more.push(Input::Tick);
        }
        more.push(Input::TurnEnd { is_calm: true });
        while !more.is_empty() {
            for input in std::mem::take(&mut more) {
                self.handle(node, now, input, &mut more);
            }
        }
    }

    fn handle(&mut self, node: usize, now: Now, input: Input, more: &mut Vec<Input>) {
        let mut outputs = std::mem::take(&mut self.outputs);
        self.nodes[node].handle(now, input, &mut outputs);
        outputs.iter().for_each(|output| self.carry_out(node, output, more));
        outputs.clear();
        self.outputs = outputs;
    }

    fn carry_out(&mut self, node: usize, output: &Output, more: &mut Vec<Input>) {
        match output {
            Output::Reply { conn, request, message } => {
                self.clients[node][conn.0 as usize - NODES].1.send(*request, message);
            }
            Output::PeerReply { conn, request, message } => {
                self.links[conn.0 as usize][node].1.send(*request, message);
            }
            Output::Peer { to, request, message, .. } => {
                self.links[node][to.0 as usize - 1].0.send(*request, message);
            }
            Output::Answers(answers) => {
                for answer in &answers.to {
                    let Pipe { writer, packer, .. } =
                        &mut self.clients[node][answer.conn.0 as usize - NODES].1;
                    packer.add(writer, (answer.kind, answer.request), |out| {
                        answers.body(answer).iter().for_each(|part| out.raw(part));
                    });
                }
            }
            Output::Disk(
                DiskRequest::Append { ticket, .. }
                | DiskRequest::Replace { ticket, .. }
                | DiskRequest::Remove { ticket, .. },
            ) => more.push(Input::Disk(DiskEvent::Synced(*ticket))),
            Output::Read(ReadRequest::Value(stretch) | ReadRequest::Scan(stretch)) => {
                more.push(Input::Read(ReadDone { id: stretch.id, result: Err(ReadFault::Busy) }));
            }
            Output::Fatal(text) => panic!("{text}"),
            _ => {}
        }
    }
}

/// CPU time of this thread, user and system.
fn cpu() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}
