//! Real nodes with one strong shard, on a network and disks that a test drives. The test plays the manager.
//!
//! Messages and syncs take no time unless they are held. Tables do not spread, and copies are repaired only on request.

use crate::node::io::{Input, Lane, Output};
use crate::node::tests::{CLUSTER, options, settled, table};
use crate::node::{Node, Options};
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{
    DiskEvent, FileName, LogWriter, ReadDone, ReadRequest, SEGMENT_HEADER_BYTES, Storage, read_stretch,
};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, Keyspace, KeyspaceSettings, Member, MemberState, Slot, Table};
use gtstore_protocol::types::{
    ConnId, DiskUuid, Epoch, Instant, KeyspaceId, NodeId, Now, RequestId, Shard, WallMs,
};
use gtstore_protocol::wire::client::{ClientReply, DataResult, Reason, Rejection, erasure};
use gtstore_protocol::wire::encode_table;
use gtstore_protocol::wire::local::{ChannelEvent, KeyPage};
use gtstore_protocol::wire::manager::{ManagerToNode, NodeToManager};
use gtstore_protocol::wire::peer::{Motion, PeerReply, PeerRequest, Step, StepReply, TransferRole};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) const KEYSPACE: &str = "strong";
/// The connection on which calls arrive. A peer's has the peer's number.
pub(super) const CALLER: ConnId = ConnId(100);
const STEP_MS: u64 = 10;

/// What a rule for holding messages can tell apart.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
    Proposal,
    Vote,
    Stepped,
    Forward,
    /// About a batch of gets.
    Question,
    Other,
}

/// The kind, sender and receiver of a message.
type Label = (Kind, u32, u32);

pub(super) struct Host {
    node: Node,
    disk: SimDisk,
    writer: LogWriter,
    boot_id: u64,
    /// Its disk writes, and does not sync.
    pub(super) is_stalled: bool,
    /// Its disk returns damaged records.
    pub(super) is_rotten: bool,
    pub(super) clock_error_ms: i64,
}

pub(super) struct Cluster {
    hosts: BTreeMap<u32, Host>,
    table: Table,
    /// What all nodes have in common.
    options: Options,
    now_ms: u64,
    links: BTreeSet<(u32, u32)>,
    in_flight: Vec<(Label, Input)>,
    is_held: fn(Label) -> bool,
    /// Anti-entropy's messages get through.
    pub(super) repairs: bool,
    /// The requests of anti-entropy to compare roots.
    pub(super) comparisons: usize,
    /// A node has reported that the moving slot has arrived.
    pub(super) has_arrived: bool,
    /// Whether each node was done with the change of N at its last report.
    pub(super) resized: BTreeMap<u32, bool>,
    /// The keyspaces that nodes have reported as drained.
    pub(super) drained: BTreeSet<(u32, KeyspaceId)>,
    pub(super) calls: u64,
    pub(super) results: BTreeMap<RequestId, DataResult>,
    pub(super) stepped: BTreeMap<RequestId, StepReply>,
    /// The reply to the last scan.
    pub(super) page: Option<Result<KeyPage, Rejection>>,
    /// What the nodes have told their Redis ports about pub/sub.
    pub(super) published: Vec<ChannelEvent>,
    /// The steps of transactions that get lost between nodes.
    pub(super) loses: fn(&Step) -> bool,
    /// The proposals that get lost on their way to a node.
    pub(super) strips: fn(&Motion, u32) -> bool,
}

impl Host {
    fn boot(id: u32, mut disk: SimDisk, boot_id: u64, common: &Options) -> Self {
        let (chance, addr) = (u128::from(id), format!("node{id}"));
        let node = Node::open(&mut disk, Options { chance, boot_id, addr, ..common.clone() }).unwrap();
        Self {
            node,
            disk,
            writer: LogWriter::default(),
            boot_id,
            is_stalled: false,
            is_rotten: false,
            clock_error_ms: 0,
        }
    }
}

impl Cluster {
    /// Nodes 1 to 3 own the shard, and node 1 leads it.
    pub(super) fn of_three(planted: Planted) -> Self {
        Self::new(3, 3, Durability::Sync, planted)
    }

    /// The first `n` of the nodes own the shard, and node 1 leads it.
    pub(super) fn new(nodes: u32, n: u8, durability: Durability, planted: Planted) -> Self {
        Self::with(nodes, n, durability, Options { planted, ..options("") })
    }

    /// Nodes 1 to 3 of four own the shard, and keep no tombstones for their receipts.
    pub(super) fn reaping_at_once(planted: Planted) -> Self {
        Self::with(4, 3, Durability::Sync, Options { planted, reap_after_ms: 0, ..options("") })
    }

    pub(super) fn with(nodes: u32, n: u8, durability: Durability, options: Options) -> Self {
        let ids: Vec<u32> = (1..=nodes).collect();
        let hosts: BTreeMap<u32, Host> =
            ids.iter().map(|&id| (id, Host::boot(id, SimDisk::default(), 1, &options))).collect();
        let slots = n.max(3);
        let mut table =
            Table { n: slots, next_node: NodeId(nodes + 1), ..table(1, settled(&ids[..slots.into()])) };
        let first = table.members[&NodeId(1)].clone();
        let member =
            |id: u32| Member { addr: format!("node{id}"), disk_uuid: DiskUuid(id.into()), ..first.clone() };
        table.members = ids.iter().map(|&id| (NodeId(id), member(id))).collect();
        let settings = KeyspaceSettings { durability, ..KeyspaceSettings::majority(n) };
        table.keyspaces.insert(KeyspaceId::FIRST_STRONG, Keyspace { name: KEYSPACE.to_owned(), settings });
        let (links, in_flight, repairs, has_arrived, calls, results) = Default::default();
        let mut cluster = Self {
            hosts,
            table,
            options,
            now_ms: 1000,
            links,
            in_flight,
            is_held: |_| false,
            repairs,
            comparisons: 0,
            has_arrived,
            calls,
            results,
            drained: BTreeSet::new(),
            resized: BTreeMap::new(),
            stepped: BTreeMap::new(),
            page: None,
            published: Vec::new(),
            loses: |_| false,
            strips: |_, _| false,
        };
        ids.iter().for_each(|&id| cluster.join(id));
        cluster.publish(&ids);
        cluster.connect(&ids);
        cluster.pass(1500);
        cluster
    }

    pub(super) fn host(&mut self, id: u32) -> &mut Host {
        self.hosts.get_mut(&id).unwrap()
    }

    /// Only these nodes reach each other from now on.
    pub(super) fn connect(&mut self, group: &[u32]) {
        let pairs = group.iter().flat_map(|&from| group.iter().map(move |&to| (from, to)));
        self.set_links(pairs.filter(|(from, to)| from != to).collect());
    }

    /// Holds the messages that the rule names, and delivers those that an earlier rule has held.
    pub(super) fn hold(&mut self, rule: fn(Label) -> bool) {
        self.is_held = rule;
        self.settle();
    }

    /// Delivers the messages that are held now. Later ones are held again.
    pub(super) fn deliver_held_once(&mut self) {
        std::mem::take(&mut self.in_flight).into_iter().for_each(|((_, _, to), input)| self.tell(to, input));
        self.settle();
    }

    /// Breaks all links, which loses the held messages, and holds no further ones.
    pub(super) fn lose_held(&mut self) {
        self.connect(&[]);
        self.hold(|_| false);
    }

    /// A node loses what it has not synced, starts again, and gets its links back.
    pub(super) fn cut_power(&mut self, id: u32) {
        let links = self.links.clone();
        self.set_links(links.iter().copied().filter(|&(from, to)| from != id && to != id).collect());
        let old = &self.hosts[&id];
        self.hosts.insert(id, Host::boot(id, old.disk.synced_alone(), old.boot_id + 1, &self.options));
        self.join(id);
        self.set_links(links);
    }

    /// Flips a bit in the last byte of a shelf's first value. The log must have only one segment.
    pub(super) fn damage_first_value(&mut self, id: u32, shelf: Shard) {
        let (_, outline) = self.node(id).engine().walk(shelf, None).next().unwrap();
        let (end, disk) = (outline.siblings()[0].content.location.unwrap().end(), &mut self.host(id).disk);
        let file =
            disk.list().unwrap().into_iter().find(|file| matches!(file, FileName::Segment(_))).unwrap();
        let FileName::Segment(start) = file else { unreachable!() };
        assert!(disk.flip(file, end - start + SEGMENT_HEADER_BYTES as u64 - 1, 0));
    }

    pub(super) fn erase(&mut self, id: u32, ask: erasure::Ask) -> erasure::State {
        let node = &mut self.host(id).node;
        node.upkeep.erasures.answer(erasure::Request { id: 1, ask }, None, &mut node.env).state
    }

    /// Makes a table in which node 3's slot moves to node 4, and tells these nodes.
    pub(super) fn begin_move(&mut self, told: &[u32]) {
        let since = Epoch(self.table.epoch.0 + 1);
        self.set_slot(2, Slot::Moving { old: NodeId(3), new: NodeId(4), since }, told);
    }

    /// Makes a table in which node 1 is evicted and node 4 gets its slot, and tells these nodes.
    pub(super) fn begin_replacement(&mut self, told: &[u32]) {
        self.table.members.get_mut(&NodeId(1)).unwrap().state = MemberState::Lost;
        let since = Epoch(self.table.epoch.0 + 1);
        self.set_slot(0, Slot::Moving { old: NodeId(1), new: NodeId(4), since }, told);
    }

    /// Waits until the slot has arrived, makes it node 4's, and tells these nodes.
    pub(super) fn finish_move(&mut self, told: &[u32]) {
        self.until(|cluster| cluster.has_arrived);
        let at = self.table.sectors[0].slots.iter().position(|slot| matches!(slot, Slot::Moving { .. }));
        self.set_slot(at.unwrap(), Slot::Settled(NodeId(4)), told);
    }

    /// Makes the next table, and tells all nodes.
    pub(super) fn change_table(&mut self, change: impl FnOnce(&mut Table)) {
        self.change_table_at(&self.hosts.keys().copied().collect::<Vec<_>>(), change);
    }

    pub(super) fn change_table_at(&mut self, told: &[u32], change: impl FnOnce(&mut Table)) {
        self.table.epoch.0 += 1;
        change(&mut self.table);
        self.publish(told);
    }

    /// Gives these nodes the latest table.
    fn publish(&mut self, told: &[u32]) {
        for &id in told {
            self.tell(id, Input::Manager(ManagerToNode::Table(encode_table(&self.table))));
        }
        self.settle();
    }

    pub(super) fn pass(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.jump(STEP_MS));
    }

    /// Lets that time pass, with one tick at its end.
    pub(super) fn jump(&mut self, ms: u64) {
        self.now_ms += ms;
        for id in 1..=self.hosts.len() as u32 {
            if self.hosts[&id].node.deadline().is_some_and(|at| at <= self.now().mono) {
                self.tell(id, Input::Tick);
            }
        }
        self.settle();
    }

    #[track_caller]
    pub(super) fn until(&mut self, holds: impl Fn(&Self) -> bool) {
        let until_ms = self.now_ms + 60_000;
        self.settle();
        while !holds(self) {
            assert!(self.now_ms < until_ms, "it did not happen within a minute");
            self.pass(STEP_MS);
        }
    }

    /// Gives a node one input in a turn of its own.
    pub(super) fn tell(&mut self, id: u32, input: Input) {
        let (mut now, mut out, host) = (self.now(), Vec::new(), self.host(id));
        now.wall.0 = now.wall.0.saturating_add_signed(host.clock_error_ms);
        host.node.handle(now, input, &mut out);
        host.node.handle(now, Input::TurnEnd { is_calm: true }, &mut out);
        out.into_iter().for_each(|output| self.carry_out(id, output));
    }

    /// The true time.
    pub(super) fn now(&self) -> Now {
        Now { mono: Instant(self.now_ms * 1000), wall: WallMs(1_700_000_000_000 + self.now_ms) }
    }

    pub(super) fn node(&self, id: u32) -> &Node {
        &self.hosts[&id].node
    }

    fn join(&mut self, id: u32) {
        self.tell(id, Input::ManagerUp);
        self.tell(id, Input::Manager(ManagerToNode::Joined { node: NodeId(id), cluster_id: CLUSTER }));
    }

    fn set_slot(&mut self, at: usize, slot: Slot, told: &[u32]) {
        self.table.epoch.0 += 1;
        (self.table.sectors[0].conf_epoch, self.table.sectors[0].slots[at]) = (self.table.epoch, slot);
        self.publish(told);
    }

    fn set_links(&mut self, links: BTreeSet<(u32, u32)>) {
        let before = std::mem::replace(&mut self.links, links.clone());
        self.in_flight.retain(|&((_, from, to), _)| from == to || links.contains(&(from, to)));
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

    fn settle(&mut self) {
        while let Some(at) = self.in_flight.iter().position(|entry| !(self.is_held)(entry.0)) {
            let ((_, _, to), input) = self.in_flight.remove(at);
            self.tell(to, input);
        }
    }

    fn send(&mut self, label @ (_, from, to): Label, input: Input) {
        if from == to || self.links.contains(&(from, to)) {
            self.in_flight.push((label, input));
        }
    }

    fn carry_out(&mut self, id: u32, mut output: Output) {
        if let Output::Peer { message: PeerRequest::Steps(steps), .. } = &mut output {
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
        let (from, own) = (NodeId(id), (Kind::Other, id, id));
        match output {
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
            Output::Peer { to, request, message, .. } if self.carries(&message) => {
                let kind = match message {
                    PeerRequest::Propose(_) => Kind::Proposal,
                    PeerRequest::Forward { .. } => Kind::Forward,
                    PeerRequest::Confirm(_) | PeerRequest::ConfirmChosen { .. } => Kind::Question,
                    _ => Kind::Other,
                };
                self.send((kind, id, to.0), Input::Peer { conn: ConnId(id.into()), from, request, message });
            }
            Output::Manager(NodeToManager::AskTime(asked)) => {
                self.send(own, Input::Manager(ManagerToNode::Time { asked, wall: self.now().wall }));
            }
            Output::Manager(NodeToManager::Streamed(_)) => self.has_arrived = true,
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
            Output::Read(ReadRequest::Value(stretch) | ReadRequest::Scan(stretch)) => {
                let result = read_stretch(&mut self.host(id).disk, &stretch);
                let result =
                    if self.host(id).is_rotten { Err(gtstore_engine::ReadFault::Damaged) } else { result };
                self.send(own, Input::Read(ReadDone { id: stretch.id, result }));
            }
            Output::Page { page, .. } => self.page = Some(page),
            Output::Channels(events) => self.published.extend(events),
            Output::Fatal(text) => panic!("node {id}: {text}"),
            _ => {}
        }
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
