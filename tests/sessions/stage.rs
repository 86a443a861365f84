//! Sessions in front of a cluster that is a map, and finishes its jobs when and in the order in which a test says.
//! The keys with the tag `{far}` are a group of their own.

use bytes::Bytes;
use gtstore_node::{Isolation, KeyCount, NodeFigures, RedisPorts};
use gtstore_ports::redis::run::{Done, Job, JobId, Outcome, Replies};
use gtstore_ports::redis::session::{ConnAction, Host, Options, Order, SentinelOptions, Sessions};
use gtstore_protocol::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::mutant::{Mutant, Planted};
use gtstore_protocol::ring::{
    Durability, Keyspace, KeyspaceSettings, Member, MemberState, Slot, Table, hash_slot,
};
use gtstore_protocol::transport::Unsent;
use gtstore_protocol::types::{
    ClusterId, ConnId, DiskUuid, Incarnation, Instant, Key, KeyspaceId, NodeId, Now, SectorId, Shard, WallMs,
};
use gtstore_protocol::wire::client::Action;
use gtstore_protocol::wire::local::{ChannelEvent, ChannelOrder, LocalRequest, Origin};
use gtstore_protocol::wire::peer::{Names, WaitNote};
use gtstore_values::call::Call;
use gtstore_values::commands::{Stored, View};
use gtstore_values::events::Classes;
use gtstore_values::reply::{Fate, Reply};
use gtstore_values::runs::{Batch, Commands, Draft, Run, Terms, decode_progress};
use gtstore_values::single_key::{Held, Setting};
use std::collections::BTreeMap;
use std::sync::LazyLock;

pub const ONE: ConnId = ConnId(1);
pub const TWO: ConnId = ConnId(2);
const VALUE_BYTES: usize = VALUE_BYTES_MAX / 256;
const BOUND: &str = "192.0.2.1:7379";
const SENTINEL: &str = "192.0.2.1:26379";

/// Node 1 of three, which lead a sector each and one more. Node 3 is on another machine, with its port on loopback.
struct Nodes {
    table: Table,
    has_joined: bool,
    isolation: Option<Isolation>,
    reaches_majority: bool,
}

impl Nodes {
    fn new() -> Self {
        let mut table = Table::new(ClusterId(7), 1, 4);
        for (id, addr) in [(1, "a:7401"), (2, "b:7401"), (3, "c:7401")] {
            let (addr, zone, state) = (addr.to_owned(), String::new(), MemberState::Normal);
            table
                .members
                .insert(NodeId(id), Member { addr, disk_uuid: DiskUuid(1), zone, weight: 100, state });
        }
        for (sector, id) in table.sectors.iter_mut().zip([1, 3, 2, 1]) {
            sector.slots = vec![Slot::Settled(NodeId(id))];
        }
        Self { table, has_joined: true, isolation: None, reaches_majority: true }
    }
}

impl Host for Nodes {
    fn id(&self) -> NodeId {
        NodeId(1)
    }
    fn table(&self) -> Option<&Table> {
        self.has_joined.then_some(&self.table)
    }
    fn isolation(&self) -> Option<Isolation> {
        self.isolation
    }
    fn last_failure_of_peer(&self, _: Instant) -> Option<Instant> {
        None
    }
    fn leader(&self, shard: Shard) -> Option<NodeId> {
        self.table.sector(shard.1).holders(1).next()
    }
    fn serving_leader(&self, shard: Shard) -> Option<NodeId> {
        self.leader(shard).filter(|_| self.reaches_majority)
    }
    fn link_to(&self, _: NodeId) -> Option<u32> {
        Some(0)
    }
    // No peer answers a survey here.
    fn is_down(&self, _: NodeId) -> bool {
        true
    }
    fn redis_addr(&self, peer: NodeId) -> Option<&str> {
        Some(if peer == NodeId(2) { "[2001:db8::2]:7379" } else { "127.0.0.1:7379" })
    }
    fn redis_ports(&self, peer: NodeId) -> Option<&RedisPorts> {
        static PORTS: LazyLock<[RedisPorts; 2]> = LazyLock::new(|| {
            ["[2001:db8::2]:7379", "127.0.0.1:7379"]
                .map(|addr| RedisPorts { redis: Some(addr.to_owned()), sentinel: None })
        });
        Some(&PORTS[usize::from(peer != NodeId(2))])
    }
    fn is_planted(&self, _: Mutant) -> bool {
        false
    }
    fn count_keys(&self, _: KeyspaceId, _: usize) -> [KeyCount; 2] {
        Default::default()
    }
    fn keys_in_slot(&self, _: KeyspaceId, _: u16) -> Option<Vec<Key>> {
        None
    }
    fn own_string(&self, _: &str, key: &[u8], _: Now) -> Option<Option<&[u8]>> {
        (key == b"cached").then_some(Some(b"own"))
    }

    fn runs_scripts(&self) -> bool {
        true
    }
    fn usage(&self, _: KeyspaceId) -> Option<(u64, u64)> {
        None
    }

    fn figures(&self) -> NodeFigures {
        NodeFigures::default()
    }

    fn classes(&self) -> Classes {
        Classes::default()
    }
    fn cpu_us(&self) -> (u64, u64) {
        (0, 0)
    }
    fn resident_bytes(&self) -> u64 {
        0
    }
}

pub struct Stage {
    pub sessions: Sessions,
    nodes: Nodes,
    now: Now,
    keys: BTreeMap<Bytes, Stored>,
    /// Jobs that are not finished, in the order of their start.
    pub jobs: Vec<(JobId, Job)>,
    /// What the leaders of keys have been told.
    pub notes: Vec<WaitNote>,
    /// What each connection was sent, and the latest action for it.
    pub sent: BTreeMap<ConnId, (Vec<u8>, ConnAction)>,
    pub is_backed_up: bool,
    /// The unsent bytes of the connections whose clients read nothing by themselves.
    pub unsent: BTreeMap<ConnId, usize>,
    /// If there is a list, the node's news of pub/sub wait in it.
    pub held_events: Option<Vec<ChannelEvent>>,
    pub turn_count: usize,
}

impl Stage {
    pub fn new() -> Self {
        Self::with(Order::All)
    }

    pub fn with(order: Order) -> Self {
        Self::with_options(|options| options.order = order)
    }

    pub fn with_options(change: impl FnOnce(&mut Options)) -> Self {
        let (bound, now) = (BOUND.parse().unwrap(), Now { mono: Instant(1), wall: WallMs(1 << 40) });
        let mut options = Options {
            bound,
            addr: "a:7379".to_owned(),
            durability: Durability::Os,
            order: Order::All,
            is_cluster: true,
            sentinel: SentinelOptions { bound: SENTINEL.parse().ok(), ..SentinelOptions::default() },
            pid: 1,
            run_id: 1,
        };
        change(&mut options);
        let (sessions, (keys, jobs, notes, sent)) = (Sessions::new(options, now.mono), Default::default());
        let (nodes, (is_backed_up, unsent, held_events, turn_count)) = (Nodes::new(), Default::default());
        let mut stage = Self {
            sessions,
            nodes,
            now,
            keys,
            jobs,
            notes,
            sent,
            is_backed_up,
            unsent,
            held_events,
            turn_count,
        };
        [ONE, TWO].into_iter().for_each(|conn| stage.open(conn));
        stage
    }

    /// Creates the keyspace of database 0.
    pub fn create_database(&mut self) {
        let keyspace =
            Keyspace { name: "redis-0".to_owned(), settings: KeyspaceSettings::strong(1, Durability::Os) };
        self.nodes.table.keyspaces.insert(KeyspaceId::FIRST_STRONG, keyspace);
    }

    /// Has the node be apart from its cluster.
    pub fn isolate(&mut self, why: Isolation) {
        self.nodes.isolation = Some(why);
    }

    /// Has the node lose or regain the majority of every shard's owners.
    pub fn set_majority(&mut self, is_reached: bool) {
        self.nodes.reaches_majority = is_reached;
    }

    /// Gives the node its table, or takes it away.
    pub fn set_joined(&mut self, has_joined: bool) {
        self.nodes.has_joined = has_joined;
    }

    /// Makes a node the leader of all sectors.
    pub fn set_leader(&mut self, node: u32) {
        (0..self.nodes.table.sectors.len()).for_each(|sector| self.move_sector(sector, node));
    }

    /// Connects a client to the port that is only a sentinel.
    pub fn open_sentinel(&mut self, conn: ConnId) {
        self.sessions.open(
            self.now.mono,
            conn,
            ("192.0.2.9:5".parse().unwrap(), SENTINEL.parse().unwrap()),
            None,
        );
    }

    /// Gives a sector to another node.
    pub fn move_sector(&mut self, sector: usize, node: u32) {
        self.nodes.table.sectors[sector].slots = vec![Slot::Settled(NodeId(node))];
    }

    pub fn open(&mut self, conn: ConnId) {
        let local = BOUND.parse().unwrap();
        self.sessions.open(self.now.mono, conn, ("192.0.2.9:5".parse().unwrap(), local), None);
    }

    /// Turns, until the sessions wait for something.
    pub fn turns(&mut self) {
        while self.sessions.deadline().is_some_and(|due| due <= self.now.mono) {
            let plain = |job| if let Job::Announced(job) = job { *job } else { job };
            self.jobs.extend(self.sessions.run(self.now, &self.nodes).map(|(id, job)| (id, plain(job))));
            self.obey_orders();
            self.turn_count += 1;
            self.notes.extend(self.sessions.take_wait_notes().unwrap_or_default());
            self.sessions.flush(|conn, out, action| {
                let bytes = self.unsent.get_mut(&conn).map_or(0, |unsent| {
                    *unsent += out.len();
                    *unsent
                });
                let sent = self.sent.entry(conn).or_insert((Vec::new(), action));
                out.take(|bytes| sent.0.extend(bytes));
                sent.1 = action;
                Unsent { bytes, is_backed_up: self.is_backed_up }
            });
        }
    }

    /// Carries out the orders of pub/sub, as a node without peers would. An item's number is its ticket.
    fn obey_orders(&mut self) {
        let orders = self.sessions.take_orders(self.now.mono).into_iter().flatten();
        let events = orders.filter_map(|order| match order {
            ChannelOrder::EndBatch(_) => None,
            ChannelOrder::Send { ticket, item } | ChannelOrder::Queue { ticket, item, .. } => {
                let origin = Origin { node: NodeId(0), life: Incarnation(0), number: ticket.unwrap_or(0) };
                Some(ChannelEvent::Item { origin, published: self.now.mono, item })
            }
            ChannelOrder::Listen { ticket, .. } => {
                Some(ChannelEvent::Done { ticket: ticket?, tallies: Vec::new() })
            }
            ChannelOrder::Configure { ticket, .. } | ChannelOrder::Survey { ticket, .. } => {
                Some(ChannelEvent::Done { ticket, tallies: Vec::new() })
            }
            ChannelOrder::Answer(origin, tally) => {
                Some(ChannelEvent::Done { ticket: origin.number, tallies: vec![tally] })
            }
        });
        match &mut self.held_events {
            Some(held) => held.extend(events),
            None => self.sessions.on_channels(events.collect()),
        }
    }

    /// Gives every poll of client tracking this answer.
    pub fn answer_polls(&mut self, names: &Names) {
        while let Some(LocalRequest::Poll(request, ..)) = self.sessions.take_poll() {
            self.sessions.on_names(self.now.mono, request, names);
        }
        self.turns();
    }

    pub fn release_events(&mut self) {
        self.sessions.on_channels(self.held_events.take().unwrap());
        self.turns();
    }

    pub fn send(&mut self, conn: ConnId, bytes: impl AsRef<[u8]>) {
        self.sessions.receive(conn, bytes.as_ref().into());
        self.turns();
    }

    pub fn pass_ms(&mut self, ms: u64) {
        self.now = Now { mono: self.now.mono.after_ms(ms), wall: WallMs(self.now.wall.0 + ms) };
        self.turns();
    }

    /// Fails the first run of the oldest job.
    pub fn fail(&mut self, fate: Fate, text: &'static str) {
        let (job_id, Job::Commands(_, commands)) = self.jobs.remove(0) else { return };
        let replies = Replies::Same(first_run(&commands).unwrap().count, fate.fixed_error(text));
        self.sessions.finish(Done::untimed(job_id, Outcome::Commands(commands, replies)));
        self.turns();
    }

    /// Answers only the first command of the oldest job.
    pub fn answer_first(&mut self, reply: Reply) {
        let (job_id, Job::Commands(_, commands)) = self.jobs.remove(0) else { return };
        self.sessions.finish(Done::untimed(job_id, Outcome::Commands(commands, Replies::Same(1, reply))));
        self.turns();
    }

    /// Answers the first command of the oldest job with a reply that must be its connection's last.
    pub fn answer_as_last(&mut self, reply: Reply) {
        let (job_id, job) = self.jobs.remove(0);
        let outcome = match job {
            Job::Commands(_, commands) => Outcome::Commands(commands, Replies::Same(1, reply)),
            _ => Outcome::Reply(reply),
        };
        self.sessions.finish(Done::untimed(job_id, Outcome::Last(Box::new(outcome))));
        self.turns();
    }

    /// Ends the oldest job with this reply.
    pub fn answer(&mut self, reply: Reply) {
        let (job_id, _) = self.jobs.remove(0);
        self.sessions.finish(Done::untimed(job_id, Outcome::Reply(reply)));
        self.turns();
    }

    pub fn finish(&mut self, at: usize) {
        let (job_id, job) = self.jobs.remove(at);
        let outcome = match job {
            Job::Commands(_, commands) => {
                let alone = |stage: &mut Self| Replies::Same(1, stage.run(&commands.first_call().unwrap()));
                let replies = self.run_batch(&commands).unwrap_or_else(|| alone(self));
                Outcome::Commands(commands, replies)
            }
            Job::Call(_, call) | Job::FlushAll(call, _) | Job::Stale(_, call) | Job::Pop(_, call, _) => {
                Outcome::Reply(self.run(&call))
            }
            Job::Look(_, call) if call.sources().any(|key| self.stored(key).is_some()) => {
                Outcome::Reply(Reply::OK)
            }
            Job::Look(..) => Outcome::Reply(Reply::NilArray),
            Job::Abandon | Job::Announced(_) => return,
            Job::Script(..) | Job::Failover(..) => Outcome::Reply(Reply::Nil),
            Job::Watch(..) => Outcome::Watched(Vec::new()),
            Job::Exec(calls, _) => {
                Outcome::Reply(Reply::Array(calls.iter().map(|it| self.run(&it.call)).collect()))
            }
        };
        self.sessions.finish(Done::untimed(job_id, outcome));
        self.turns();
    }

    /// The number of commands in each job.
    pub fn gathered(&self) -> Vec<usize> {
        self.jobs.iter().map(|(_, job)| if let Job::Commands(_, all) = job { all.len() } else { 1 }).collect()
    }

    fn run_batch(&mut self, commands: &Commands) -> Option<Replies> {
        let mut draft = Draft::default();
        draft.add(commands, &first_run(commands)?);
        let Action::Redis { batch, writes, .. } = draft.seal(self.now.mono.0) else { return None };
        let batch = Batch::decode(&batch).unwrap();
        let held = batch.keys().iter().map(|it| Some(Held { stored: self.stored(&it.key), version: 0 }));
        let setting = Setting {
            now: self.now.wall,
            value_bytes_max: VALUE_BYTES,
            is_full: false,
            writes,
            planted: Planted::NONE,
        };
        let ran = batch.run(held.collect(), setting, None);
        ran.changes.into_iter().for_each(|(at, stored)| self.store(batch.keys()[at].key.clone(), stored));
        let progress = decode_progress(ran.replies.all).unwrap().remove(0);
        (progress.count > 0).then_some(Replies::Encoded(progress.count, progress.replies))
    }

    fn run(&mut self, call: &Call) -> Reply {
        let mut view = View::new(self.now.wall.0, self.now.mono.0, VALUE_BYTES);
        call.keys().for_each(|key| view.load(key.clone(), self.stored(key)));
        let reply = call.run(&mut view);
        view.take_changes().for_each(|(key, stored)| self.store(key, stored));
        reply
    }

    fn stored(&self, key: &Bytes) -> Option<Stored> {
        self.keys.get(key).filter(|stored| stored.expiry_ms.is_none_or(|at| at > self.now.wall.0)).cloned()
    }

    fn store(&mut self, key: Bytes, stored: Option<Stored>) {
        match stored {
            Some(stored) => self.keys.insert(key, stored),
            None => self.keys.remove(&key),
        };
    }

    /// What a connection was sent since the last look, with spaces for line ends.
    pub fn heard(&mut self, conn: ConnId) -> String {
        let bytes = self.sent.get_mut(&conn).map(|sent| std::mem::take(&mut sent.0)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).replace("\r\n", " ").trim_end().to_owned()
    }

    /// The replies to commands that are separated by `;`.
    pub fn ask(&mut self, conn: ConnId, commands: &str) -> String {
        self.send(conn, commands.replace(';', "\n") + "\n");
        while !self.jobs.is_empty() {
            self.finish(0);
        }
        self.heard(conn)
    }

    pub fn action(&self, conn: ConnId) -> ConnAction {
        self.sent[&conn].1
    }
}

fn first_run(commands: &Commands) -> Option<Run> {
    let terms = Terms { key_bytes_max: KEY_BYTES_MAX, knows_time: true };
    commands.run(terms, |slot| SectorId((slot == hash_slot(b"far")).into()))
}
