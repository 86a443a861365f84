//! Real nodes with one strong shard and the default keyspace, on a network and disks that a test drives.
//! The test plays the manager.
//!
//! Messages and syncs take no time unless they are held, or the links have a bandwidth. Tables do not spread, and
//! copies are repaired only on request.

use super::{CLUSTER, Wires, settled, table};
use crate::io::{Input, Lane, Output};
use crate::{Node, Options};
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{DiskEvent, LogWriter, ReadDone, ReadRequest};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::ring::{Durability, Keyspace, KeyspaceSettings, Level, LostCopies, Slot, Table};
use gtstore_protocol::types::{ConnId, Instant, KeyspaceId, NodeId, Now, RequestId, WallMs};
use gtstore_protocol::wire::backup::BackupReply;
use gtstore_protocol::wire::client::{ClientReply, DataResult, Reason, Rejection};
use gtstore_protocol::wire::encode_table;
use gtstore_protocol::wire::local::{ChannelEvent, KeyPage};
use gtstore_protocol::wire::manager::{Arrived, ManagerToNode, NodeToManager};
use gtstore_protocol::wire::peer::{
    CompareReply, Motion, PeerReply, PeerRequest, Step, StepReply, TransferRole,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The name of the strong keyspace.
pub const KEYSPACE: &str = "strong";
/// The connection on which clients' requests arrive. A peer's connection is numbered by the peer's node id.
pub const CALLER: ConnId = ConnId(100);
/// The step in which time passes, in milliseconds.
pub const STEP_MS: u64 = 10;

/// The kind of a message between nodes. A test passes `hold` a rule that delays messages by kind, sender and receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Proposal,
    Vote,
    Stepped,
    Forward,
    /// A message by which owners confirm a batch of gets.
    Question,
    /// An eventual write, on its way to an owner or a fallback.
    Store,
    /// A hint, or a chunk of a stream or a repair.
    Transfer,
    /// The order to remove eventual keys.
    Reap,
    /// The recall or the release of a read lease.
    Recall,
    Release,
    Other,
}

/// The kind, sender and receiver of a message.
pub type Label = (Kind, u32, u32);

/// A node with its disk.
pub struct Host {
    pub node: Node,
    pub disk: SimDisk,
    pub(crate) writer: LogWriter,
    boot_id: u64,
    /// Whether the host's disk takes writes, but completes no sync.
    pub is_stalled: bool,
    /// Whether the host's disk returns damaged records.
    pub is_rotten: bool,
    /// The number of values that the host's disk was asked for.
    pub reads: usize,
    pub clock_error_ms: i64,
    /// How far the host's monotonic clock is behind, because it has stood still or has run slow.
    pub clock_lag_ms: u64,
    /// The inputs that wait while the node is paused; `None` while it runs.
    waiting: Option<Vec<Input>>,
    /// If this is set, it collects the node's outputs for its clients and ports, and the cluster records none of them.
    pub for_ports: Option<Vec<Output>>,
}

/// The nodes, numbered from 1, and what they have told their clients and the manager.
pub struct Cluster {
    hosts: BTreeMap<u32, Host>,
    /// The latest table.
    pub table: Table,
    /// The options that all nodes are started with.
    pub(crate) options: Options,
    now_ms: u64,
    links: BTreeSet<(u32, u32)>,
    /// How often each link has been closed by its listener. As with sockets, its next connection has a new id.
    generations: BTreeMap<(u32, u32), u64>,
    /// The links that their listeners have closed, until they are dialed again, and whether each dialer was told.
    closed: BTreeMap<(u32, u32), bool>,
    in_flight: Vec<(Label, Input)>,
    is_held: fn(Label) -> bool,
    pub wires: Wires,
    /// Anti-entropy's messages get through.
    pub repairs: bool,
    /// The requests of anti-entropy to compare roots.
    pub comparisons: usize,
    /// The messages with proposals or with questions about gets.
    pub rounds: usize,
    /// The objects that repairs and moves have sent.
    pub copied: usize,
    /// The bytes of the pages of keys that nodes have sent each other.
    pub listed_bytes: usize,
    /// A node has reported that the moving slot has arrived.
    pub has_arrived: bool,
    /// Whether each node was done with the change of N at its last report.
    pub resized: BTreeMap<u32, bool>,
    /// The keyspaces that nodes have reported as drained.
    pub drained: BTreeSet<(u32, KeyspaceId)>,
    /// The latest report of a loss.
    pub lost: Option<LostCopies>,
    /// The leader for which a node has last asked the manager.
    pub wanted_leader: Option<NodeId>,
    pub calls: u64,
    pub results: BTreeMap<RequestId, DataResult>,
    pub stepped: BTreeMap<RequestId, StepReply>,
    /// The reply to the last scan.
    pub page: Option<Result<KeyPage, Rejection>>,
    /// The reply to the last request of a backup.
    pub backup: Option<BackupReply>,
    /// What the nodes have told their Redis ports about pub/sub.
    pub published: Vec<ChannelEvent>,
    /// The blocked Redis commands that the nodes have told their Redis ports to try, in that order.
    pub woken: Vec<u64>,
    /// The steps of transactions that get lost between nodes.
    pub loses: fn(&Step) -> bool,
    /// The proposals that get lost on their way to a node.
    pub strips: fn(&Motion, u32) -> bool,
    /// The senders and receivers between which all messages get lost, while their links stay open.
    pub drops: BTreeSet<(u32, u32)>,
    /// The senders and receivers between which only requests get lost, as when a firewall blocks one node's dials.
    pub drops_requests: BTreeSet<(u32, u32)>,
}

impl Host {
    fn boot(id: u32, mut disk: SimDisk, boot_id: u64, common: &Options) -> Self {
        // The first boot derives the disk's id from this seed. Later boots need other seeds, or a node that is restored
        // from a snapshot would repeat an incarnation.
        let chance = u128::from(id) + u128::from(boot_id - 1) * 0x9e37_79b9_7f4a_7c15;
        let (addr, redis_addr) = (format!("node{id}"), Some(format!("node{id}:6379")));
        let sentinel_addr = Some(format!("node{id}:26379"));
        let node = Node::open(
            &mut disk,
            Options { chance, boot_id, addr, redis_addr, sentinel_addr, ..common.clone() },
        )
        .unwrap();
        Self {
            node,
            disk,
            writer: LogWriter::default(),
            boot_id,
            is_stalled: false,
            is_rotten: false,
            reads: 0,
            clock_error_ms: 0,
            clock_lag_ms: 0,
            waiting: None,
            for_ports: None,
        }
    }

    /// Whether the node is neither paused nor killed.
    pub fn runs(&self) -> bool {
        self.waiting.is_none()
    }
}

impl Cluster {
    /// Starts the nodes with a table that `change` may adjust, and links them. The strong shard has `n` owners, and
    /// node 1 leads it.
    pub fn begin_with(
        (nodes, n): (u32, u8),
        durability: Durability,
        options: Options,
        change: impl FnOnce(&mut Table),
    ) -> Self {
        let ids: Vec<u32> = (1..=nodes).collect();
        let hosts: BTreeMap<u32, Host> =
            ids.iter().map(|&id| (id, Host::boot(id, SimDisk::default(), 1, &options))).collect();
        let slots = n.max(nodes.min(3) as u8);
        let mut table = Table {
            level: Level::NEWEST,
            n: slots,
            keyspaces: Table::new(CLUSTER, slots.min(3), 1).keyspaces,
            next_node: NodeId(nodes + 1),
            ..table(1, settled(&ids[..slots.into()]))
        };
        table.members = super::members(nodes);
        let settings = KeyspaceSettings { durability, ..KeyspaceSettings::majority(n) };
        table.keyspaces.insert(KeyspaceId::FIRST_STRONG, Keyspace { name: KEYSPACE.to_owned(), settings });
        change(&mut table);
        let (links, in_flight, repairs, has_arrived, calls, results) = Default::default();
        let mut cluster = Self {
            hosts,
            table,
            options,
            now_ms: 1000,
            links,
            generations: BTreeMap::new(),
            closed: BTreeMap::new(),
            in_flight,
            is_held: |_| false,
            wires: Wires::default(),
            repairs,
            comparisons: 0,
            rounds: 0,
            copied: 0,
            listed_bytes: 0,
            has_arrived,
            calls,
            results,
            drained: BTreeSet::new(),
            resized: BTreeMap::new(),
            stepped: BTreeMap::new(),
            lost: None,
            wanted_leader: None,
            page: None,
            backup: None,
            published: Vec::new(),
            woken: Vec::new(),
            loses: |_| false,
            strips: |_, _| false,
            drops: BTreeSet::new(),
            drops_requests: BTreeSet::new(),
        };
        ids.iter().for_each(|&id| cluster.join(id));
        cluster.publish(&ids);
        cluster.connect(&ids);
        cluster.pass(1500);
        cluster
    }

    pub fn host(&mut self, id: u32) -> &mut Host {
        self.hosts.get_mut(&id).unwrap()
    }

    /// Only these nodes reach each other from now on.
    pub fn connect(&mut self, group: &[u32]) {
        let pairs = group.iter().flat_map(|&from| group.iter().map(move |&to| (from, to)));
        self.set_links(pairs.filter(|(from, to)| from != to).collect());
    }

    /// Only these pairs of nodes reach each other from now on.
    pub fn connect_pairs(&mut self, pairs: &[(u32, u32)]) {
        self.set_links(pairs.iter().flat_map(|&(one, other)| [(one, other), (other, one)]).collect());
    }

    /// Holds the messages that the rule names, and delivers those that an earlier rule has held.
    pub fn hold(&mut self, rule: fn(Label) -> bool) {
        self.is_held = rule;
        self.settle();
    }

    /// Delivers the messages that are held now. Later ones are held again.
    pub fn deliver_held_once(&mut self) {
        std::mem::take(&mut self.in_flight).into_iter().for_each(|((_, _, to), input)| self.tell(to, input));
        self.settle();
    }

    /// Whether a message is held.
    pub fn is_holding(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Breaks all links, which loses the held messages, and holds no further ones.
    pub fn lose_held(&mut self) {
        self.connect(&[]);
        self.hold(|_| false);
    }

    /// Stops a node's process. Its links stay open, and its inputs wait.
    pub fn pause(&mut self, id: u32) {
        self.host(id).waiting.get_or_insert_default();
    }

    /// Lets a paused node go on, with the inputs that have waited.
    pub fn resume(&mut self, id: u32) {
        let waiting = self.host(id).waiting.take().unwrap();
        self.turn(id, waiting);
        self.settle();
    }

    /// Ends a node's process, which closes its links. [`cut_power`](Self::cut_power) starts it again, without links.
    pub fn kill(&mut self, id: u32) {
        self.pause(id);
        self.cut_off(id);
    }

    /// Breaks all links of a node.
    pub fn cut_off(&mut self, id: u32) {
        self.set_links(self.links.iter().copied().filter(|&(from, to)| from != id && to != id).collect());
    }

    /// A node loses what it has not synced, starts again, and gets its links back.
    pub fn cut_power(&mut self, id: u32) {
        self.start_from(id, self.snapshot(id));
    }

    /// What a node has synced so far.
    pub fn snapshot(&self, id: u32) -> SimDisk {
        self.hosts[&id].disk.synced_alone()
    }

    /// A node ends, starts again on this disk, and gets its links back.
    pub fn start_from(&mut self, id: u32, disk: SimDisk) {
        let links = self.links.clone();
        self.cut_off(id);
        self.hosts.insert(id, Host::boot(id, disk, self.hosts[&id].boot_id + 1, &self.options));
        self.join(id);
        self.set_links(links);
    }

    /// Makes the next table, and tells all nodes.
    pub fn change_table(&mut self, change: impl FnOnce(&mut Table)) {
        self.change_table_at(&self.hosts.keys().copied().collect::<Vec<_>>(), change);
    }

    pub fn change_table_at(&mut self, told: &[u32], change: impl FnOnce(&mut Table)) {
        self.table.epoch.0 += 1;
        change(&mut self.table);
        self.publish(told);
    }

    /// Gives these nodes the latest table.
    pub fn publish(&mut self, told: &[u32]) {
        for &id in told {
            self.tell(id, Input::Manager(ManagerToNode::Table(encode_table(&self.table))));
        }
        self.settle();
    }

    pub fn pass(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.jump(STEP_MS));
    }

    /// Advances the clock by `ms` in one step, and then ticks each node whose timer is due.
    pub fn jump(&mut self, ms: u64) {
        self.now_ms += ms;
        let (arrived, loads) = self.wires.step(|id| self.hosts[&id].runs());
        self.in_flight.extend(arrived);
        loads.into_iter().for_each(|(id, load)| self.tell(id, load));
        for id in 1..=self.hosts.len() as u32 {
            let host = &self.hosts[&id];
            if host.runs() && host.node.deadline().is_some_and(|at| at <= self.now().mono) {
                self.tell(id, Input::Tick);
            }
        }
        self.settle();
    }

    #[track_caller]
    pub fn until(&mut self, holds: impl Fn(&Self) -> bool) {
        let until_ms = self.now_ms + 60_000;
        self.settle();
        while !holds(self) {
            assert!(self.now_ms < until_ms, "it did not happen within a minute");
            self.pass(STEP_MS);
        }
    }

    /// Gives a node one input in a turn of its own.
    pub fn tell(&mut self, id: u32, input: Input) {
        self.turn(id, [input]);
    }

    /// Gives a node these inputs in one turn. The messages that it sends are in flight afterwards.
    pub fn turn(&mut self, id: u32, inputs: impl IntoIterator<Item = Input>) {
        let (mut now, mut out, repairs) = (self.now(), Vec::new(), self.repairs);
        let host = self.host(id);
        if let Some(waiting) = &mut host.waiting {
            return waiting.extend(inputs);
        }
        now.wall.0 = now.wall.0.saturating_add_signed(host.clock_error_ms);
        now.mono.0 -= host.clock_lag_ms * 1000;
        for input in inputs.into_iter().chain([Input::TurnEnd { is_calm: true }]) {
            host.node.handle(now, input, &mut out);
            // A test that blocks anti-entropy would leave a restarted node behind for ever. So clear the flag, and let
            // the node lead at once.
            host.node.env.is_behind &= repairs;
            host.node.check_invariants().unwrap();
        }
        out.into_iter().for_each(|output| self.carry_out(id, output));
    }

    /// The true time.
    pub fn now(&self) -> Now {
        Now { mono: Instant(self.now_ms * 1000), wall: WallMs(1_700_000_000_000 + self.now_ms) }
    }

    pub fn node(&self, id: u32) -> &Node {
        &self.hosts[&id].node
    }

    fn join(&mut self, id: u32) {
        self.tell(id, Input::ManagerUp);
        self.tell(id, Input::Manager(ManagerToNode::Joined { node: NodeId(id), cluster_id: CLUSTER }));
    }

    fn set_links(&mut self, links: BTreeSet<(u32, u32)>) {
        let before = std::mem::replace(&mut self.links, links.clone());
        self.in_flight.retain(|&((_, from, to), _)| from == to || links.contains(&(from, to)));
        self.wires.retain(|from, to| links.contains(&(from, to)));
        self.closed.retain(|link, _| links.contains(link));
        for lane in [Lane::Foreground, Lane::Bulk] {
            before
                .difference(&links)
                .for_each(|&(id, to)| self.tell(id, Input::LinkDown { peer: NodeId(to), lane }));
            links
                .difference(&before)
                .for_each(|&(id, to)| self.tell(id, Input::LinkUp { peer: NodeId(to), lane }));
        }
        self.settle();
    }

    /// Delivers messages until only held ones are in flight. No time passes.
    pub fn settle(&mut self) {
        loop {
            self.tell_of_closed_links();
            let Some(at) = self.in_flight.iter().position(|entry| !(self.is_held)(entry.0)) else { return };
            let ((_, _, to), input) = self.in_flight.remove(at);
            self.tell(to, input);
        }
    }

    fn close(&mut self, dialer: u32, listener: u32) {
        *self.generations.entry((dialer, listener)).or_default() += 1;
        if self.links.contains(&(dialer, listener)) {
            self.closed.insert((dialer, listener), false);
            self.in_flight.retain(|((_, from, to), input)| {
                (*from, *to) != (dialer, listener) || !matches!(input, Input::Peer { .. })
            });
        }
    }

    /// Lets the dialers of closed links hear of that and dial again, once their packets get through.
    fn tell_of_closed_links(&mut self) {
        for (&(from, to), is_told) in &mut self.closed {
            let is_cut = self.drops.contains(&(from, to)) || self.drops.contains(&(to, from));
            if !is_cut && !std::mem::replace(is_told, true) {
                let (peer, lane) = (NodeId(to), Lane::Foreground);
                let inputs = [Input::LinkDown { peer, lane }, Input::LinkUp { peer, lane }];
                self.in_flight.extend(inputs.map(|input| ((Kind::Other, to, from), input)));
            }
        }
    }

    fn send(&mut self, label @ (_, from, to): Label, input: Input) {
        if matches!(input, Input::Peer { message: PeerRequest::Introduce { .. }, .. }) {
            self.closed.retain(|&link, is_told| link != (from, to) || !*is_told);
        }
        let link = if matches!(input, Input::Peer { .. }) { (from, to) } else { (to, from) };
        let is_dropped = self.drops.contains(&(from, to))
            || self.closed.contains_key(&link)
            || (matches!(input, Input::Peer { .. }) && self.drops_requests.contains(&(from, to)));
        if from == to || (self.links.contains(&(from, to)) && !is_dropped) {
            let at_once = self.wires.enter(label, input, self.table.level >= Level::TWELVE);
            self.in_flight.extend(at_once.map(|input| (label, input)));
        }
    }

    fn carry_out(&mut self, id: u32, mut output: Output) {
        if let Output::Peer {
            message: PeerRequest::Steps(steps) | PeerRequest::TimedSteps { steps, .. },
            ..
        } = &mut output
        {
            steps.retain(|request| !(self.loses)(&request.step));
        }
        if let Output::Peer { to, message: PeerRequest::Propose(proposals), .. } = &mut output {
            Arc::make_mut(proposals).retain(|proposal| !(self.strips)(&proposal.motion, to.0));
            if proposals.is_empty() {
                return;
            }
        }
        self.comparisons +=
            usize::from(matches!(output, Output::Peer { message: PeerRequest::Compare { .. }, .. }));
        if let Output::Peer { message: PeerRequest::Transfer { entries, .. }, .. }
        | Output::PeerReply {
            message: PeerReply::Compare(CompareReply::Objects { entries, .. }), ..
        } = &output
        {
            self.copied += entries.len();
        }
        if let Output::PeerReply { message: message @ PeerReply::Scanned(_), .. } = &output {
            self.listed_bytes += super::wires::bytes_of(message);
        }
        self.host(id).reads += usize::from(matches!(output, Output::Read(ReadRequest::Value(_))));
        let (from, own) = (NodeId(id), (Kind::Other, id, id));
        match output {
            Output::Reply { .. }
            | Output::Page { .. }
            | Output::Names { .. }
            | Output::Flushed { .. }
            | Output::FailedOver { .. }
            | Output::Channels(_)
            | Output::Woken(_)
                if let Some(for_ports) = &mut self.host(id).for_ports =>
            {
                for_ports.push(output);
            }
            Output::PeerReply { conn: CALLER, request, message: PeerReply::Forwarded(reply) }
            | Output::Reply { request, message: ClientReply::Data(reply), .. } => {
                self.results.insert(request, reply.result);
            }
            Output::PeerReply { conn: CALLER, request, message: PeerReply::Returned } => {
                self.results.insert(request, DataResult::Refused(Reason::Unconfirmed));
            }
            Output::PeerReply { conn: CALLER, message: PeerReply::Stepped(replies), .. } => {
                self.stepped.extend(replies.into_iter().map(|(id, reply)| (id.row, reply)));
            }
            Output::Answers(answers) => {
                answers.to.iter().for_each(|to| self.carry_out(id, answers.decoded(to)));
            }
            Output::PeerReply { conn, request, message } => {
                let kind = match message {
                    PeerReply::Voted(_) => Kind::Vote,
                    PeerReply::Stepped(_) => Kind::Stepped,
                    _ => Kind::Other,
                };
                self.send((kind, id, conn.0 as u32), Input::PeerReply { from, request, message });
            }
            Output::Peer { to, lane, request, message, .. } if self.carries(&message) => {
                self.wires.note_request(id, request, lane);
                let kind = match message {
                    PeerRequest::Propose(_) => Kind::Proposal,
                    PeerRequest::Forward { .. } => Kind::Forward,
                    PeerRequest::Confirm(_) | PeerRequest::ConfirmChosen { .. } => Kind::Question,
                    PeerRequest::Store { .. } => Kind::Store,
                    PeerRequest::Transfer { .. } => Kind::Transfer,
                    PeerRequest::Reap { .. } => Kind::Reap,
                    PeerRequest::RecallLeases { .. } => Kind::Recall,
                    PeerRequest::ReleaseLeases { .. } => Kind::Release,
                    _ => Kind::Other,
                };
                self.rounds += usize::from(matches!(kind, Kind::Proposal | Kind::Question));
                let generation = self.generations.get(&(id, to.0)).copied().unwrap_or(0);
                let conn = ConnId(generation << 32 | u64::from(id));
                self.send((kind, id, to.0), Input::Peer { conn, from, request, message });
            }
            Output::Close(conn) => self.close(conn.0 as u32, id),
            Output::Backup { message, .. } => self.backup = Some(message),
            Output::Manager(NodeToManager::AskTime(asked)) => {
                self.send(own, Input::Manager(ManagerToNode::Time { asked, wall: self.now().wall }));
            }
            Output::Manager(NodeToManager::WantLeader { node, .. }) => self.wanted_leader = Some(node),
            Output::Manager(NodeToManager::Lost { copies, .. }) => self.lost = Some(copies),
            Output::Manager(NodeToManager::Streamed(arrived)) => {
                self.has_arrived |= arrived.iter().any(|it| self.is_running(it));
            }
            Output::Manager(NodeToManager::Resizing { is_done, .. }) => self.resized.extend([(id, is_done)]),
            Output::Manager(NodeToManager::Drained { keyspaces, .. }) => {
                self.drained.extend(keyspaces.into_iter().map(|keyspace| (id, keyspace)));
            }
            Output::Disk(request) => {
                let Host { disk, writer, is_stalled, .. } = self.host(id);
                writer.write(disk, &request).unwrap();
                if !*is_stalled {
                    writer.sync(disk).unwrap();
                }
                for event in [DiskEvent::Written(writer.written()), DiskEvent::Synced(writer.synced())] {
                    self.send(own, Input::Disk(event));
                }
            }
            Output::Read(read) if !matches!(read, ReadRequest::Scrub(_)) => {
                let result = gtstore_engine::testing::carry_out_read(&mut self.host(id).disk, &read).result;
                let result =
                    if self.host(id).is_rotten { Err(gtstore_engine::ReadFault::Damaged) } else { result };
                self.send(own, Input::Read(ReadDone { id: read.id(), result }));
            }
            Output::Page { page, .. } => self.page = Some(page),
            Output::Channels(events) => self.published.extend(events),
            Output::Woken(waiters) => self.woken.extend(waiters),
            Output::Fatal(text) => panic!("node {id}: {text}"),
            _ => {}
        }
    }

    /// Whether the move that a node reports as complete is still under way in the latest table.
    fn is_running(&self, arrived: &Arrived) -> bool {
        let is_it = |slot: &Slot| matches!(*slot, Slot::Moving { since, .. } if since == arrived.since);
        self.table.sector(arrived.sector).slots.iter().any(is_it)
    }

    fn carries(&self, message: &PeerRequest) -> bool {
        use PeerRequest::*;
        match message {
            FetchTable | FetchChanges { .. } | PushTable(_) | PushChanges(_) => false,
            Compare { .. } | List { .. } | Fetch { .. } | Transfer { role: TransferRole::Owner, .. } => {
                self.repairs
            }
            _ => true,
        }
    }
}
