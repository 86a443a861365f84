//! Real nodes with one strong shard and the default keyspace, on a network and disks that a test drives.
//! The test plays the manager.
//!
//! Messages and syncs take no time unless they are held. Tables do not spread, and copies are repaired only on request.

use crate::io::{Input, Lane, Output};
use crate::tests::{CLUSTER, options, settled, table};
use crate::{Node, Options};
use gtstore_engine::testing::SimDisk;
use gtstore_engine::{
    DiskEvent, FileName, LogWriter, ReadDone, ReadRequest, SEGMENT_HEADER_BYTES, Storage, Votes,
};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{
    Durability, Keyspace, KeyspaceSettings, Level, LostCopies, Member, MemberState, Slot, Table,
};
use gtstore_protocol::types::{
    ConnId, DiskUuid, Epoch, Instant, KeyspaceId, NodeId, Now, RequestId, Shard, WallMs,
};
use gtstore_protocol::wire::backup::BackupReply;
use gtstore_protocol::wire::client::{ClientReply, DataResult, Reason, Rejection, erasure};
use gtstore_protocol::wire::encode_table;
use gtstore_protocol::wire::local::{ChannelEvent, KeyPage};
use gtstore_protocol::wire::manager::{Arrived, ManagerToNode, NodeToManager};
use gtstore_protocol::wire::peer::{Motion, PeerReply, PeerRequest, Step, StepReply, TransferRole};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) const KEYSPACE: &str = "strong";
/// The connection on which clients' requests arrive. A peer's connection is numbered by the peer's node id.
pub(super) const CALLER: ConnId = ConnId(100);
const STEP_MS: u64 = 10;

/// The kind of a message between nodes. A test passes `hold` a rule that delays messages by kind, sender and receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Kind {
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
    Other,
}

/// The kind, sender and receiver of a message.
type Label = (Kind, u32, u32);

pub(super) struct Host {
    pub(super) node: Node,
    pub(super) disk: SimDisk,
    writer: LogWriter,
    boot_id: u64,
    /// Whether the host's disk takes writes, but completes no sync.
    pub(super) is_stalled: bool,
    /// Whether the host's disk returns damaged records.
    pub(super) is_rotten: bool,
    /// The number of values that the host's disk was asked for.
    pub(super) reads: usize,
    pub(super) clock_error_ms: i64,
}

pub(super) struct Cluster {
    hosts: BTreeMap<u32, Host>,
    table: Table,
    /// The options that all nodes are started with.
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
    /// The latest report of a loss.
    pub(super) lost: Option<LostCopies>,
    pub(super) calls: u64,
    pub(super) results: BTreeMap<RequestId, DataResult>,
    pub(super) stepped: BTreeMap<RequestId, StepReply>,
    /// The reply to the last scan.
    pub(super) page: Option<Result<KeyPage, Rejection>>,
    /// The reply to the last request of a backup.
    pub(super) backup: Option<BackupReply>,
    /// What the nodes have told their Redis ports about pub/sub.
    pub(super) published: Vec<ChannelEvent>,
    /// The blocked Redis commands that the nodes have told their Redis ports to try, in that order.
    pub(super) woken: Vec<u64>,
    /// The steps of transactions that get lost between nodes.
    pub(super) loses: fn(&Step) -> bool,
    /// The proposals that get lost on their way to a node.
    pub(super) strips: fn(&Motion, u32) -> bool,
}

impl Host {
    fn boot(id: u32, mut disk: SimDisk, boot_id: u64, common: &Options) -> Self {
        // The first boot derives the disk's id from this seed. Later boots need other seeds, or a node that is restored
        // from a snapshot would repeat an incarnation.
        let chance = u128::from(id) + u128::from(boot_id - 1) * 0x9e37_79b9_7f4a_7c15;
        let addr = format!("node{id}");
        let node = Node::open(&mut disk, Options { chance, boot_id, addr, ..common.clone() }).unwrap();
        Self {
            node,
            disk,
            writer: LogWriter::default(),
            boot_id,
            is_stalled: false,
            is_rotten: false,
            reads: 0,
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

    /// Four nodes, of which nodes 1 to 3 own the shard. They remove tombstones at once, and do not keep them to answer
    /// retries.
    pub(super) fn reaping_at_once(planted: Planted) -> Self {
        Self::with(4, 3, Durability::Sync, Options { planted, reap_after_ms: 0, ..options("") })
    }

    /// Like [`of_three`](Self::of_three), in a cluster whose upgrade is not finished.
    pub(super) fn at_level(level: Level, planted: Planted) -> Self {
        Self::begin_at(level, (3, 3), Durability::Sync, Options { planted, ..options("") })
    }

    pub(super) fn with(nodes: u32, n: u8, durability: Durability, options: Options) -> Self {
        Self::begin_at(Level::NEWEST, (nodes, n), durability, options)
    }

    /// Nodes 1 to 3 own the key's sector. Node 4 owns a copy of another sector, and so can be their fallback.
    pub(super) fn with_fallback(planted: Planted) -> Self {
        let sectors = super::hints::four().sectors;
        Self::begin_with((4, 3), Durability::Sync, Options { planted, ..options("") }, |table| {
            table.sectors = sectors;
        })
    }

    /// Nodes 1 and 2 of three own the default keyspace, and either one can serve a get.
    pub(super) fn with_two_copies() -> Self {
        Self::begin_with((3, 3), Durability::Sync, options(""), |table| {
            let settings = KeyspaceSettings { r: 1, ..KeyspaceSettings::majority(2) };
            table.keyspaces.get_mut(&KeyspaceId(0)).unwrap().settings = settings;
        })
    }

    fn begin_at(level: Level, shape: (u32, u8), durability: Durability, options: Options) -> Self {
        Self::begin_with(shape, durability, options, |table| table.level = level)
    }

    pub(super) fn begin_with(
        (nodes, n): (u32, u8),
        durability: Durability,
        options: Options,
        change: impl FnOnce(&mut Table),
    ) -> Self {
        let ids: Vec<u32> = (1..=nodes).collect();
        let hosts: BTreeMap<u32, Host> =
            ids.iter().map(|&id| (id, Host::boot(id, SimDisk::default(), 1, &options))).collect();
        let slots = n.max(3);
        let mut table = Table {
            level: Level::NEWEST,
            n: slots,
            next_node: NodeId(nodes + 1),
            ..table(1, settled(&ids[..slots.into()]))
        };
        let first = table.members[&NodeId(1)].clone();
        let member =
            |id: u32| Member { addr: format!("node{id}"), disk_uuid: DiskUuid(id.into()), ..first.clone() };
        table.members = ids.iter().map(|&id| (NodeId(id), member(id))).collect();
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
            lost: None,
            page: None,
            backup: None,
            published: Vec::new(),
            woken: Vec::new(),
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

    /// Only these pairs of nodes reach each other from now on.
    pub(super) fn connect_pairs(&mut self, pairs: &[(u32, u32)]) {
        self.set_links(pairs.iter().flat_map(|&(one, other)| [(one, other), (other, one)]).collect());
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

    /// Whether a message is held.
    pub(super) fn is_holding(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Breaks all links, which loses the held messages, and holds no further ones.
    pub(super) fn lose_held(&mut self) {
        self.connect(&[]);
        self.hold(|_| false);
    }

    /// A node loses what it has not synced, starts again, and gets its links back.
    pub(super) fn cut_power(&mut self, id: u32) {
        self.start_from(id, self.snapshot(id));
    }

    /// What a node has synced so far.
    pub(super) fn snapshot(&self, id: u32) -> SimDisk {
        self.hosts[&id].disk.synced_alone()
    }

    /// A node ends, starts again on this disk, and gets its links back.
    pub(super) fn start_from(&mut self, id: u32, disk: SimDisk) {
        let links = self.links.clone();
        self.set_links(links.iter().copied().filter(|&(from, to)| from != id && to != id).collect());
        self.hosts.insert(id, Host::boot(id, disk, self.hosts[&id].boot_id + 1, &self.options));
        self.join(id);
        self.set_links(links);
    }

    /// A copy of a node's directory is started at another address, which the manager has not admitted. It takes the
    /// node's place in the test.
    pub(super) fn start_clone(&mut self, id: u32) {
        let mut disk = self.snapshot(id);
        let options = Options { addr: "clone".to_owned(), chance: 77, ..self.options.clone() };
        let host = self.host(id);
        host.node = Node::open(&mut disk, options).unwrap();
        (host.disk, host.writer) = (disk, LogWriter::default());
    }

    /// Restarts a node as a learner in this shard, as after damage or a restore: it may not vote until it has caught
    /// up.
    pub(super) fn lose_copy(&mut self, id: u32, shard: Shard) {
        let engine = &mut self.host(id).node.env.replica.engine;
        engine.store_votes(shard, Votes { is_learner: true, ..engine.votes(shard) }, Durability::Sync);
        self.tell(id, Input::Tick);
        self.cut_power(id);
    }

    /// Flips a bit on a node's disk, in the last byte of the first value of a shard or pseudo-shard. The log must have
    /// only one segment.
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
        self.begin_move_of(3, told);
    }

    /// Makes a table in which one of the first owners' slots moves to node 4, and tells these nodes.
    pub(super) fn begin_move_of(&mut self, owner: u32, told: &[u32]) {
        let since = Epoch(self.table.epoch.0 + 1);
        self.set_slot(owner as usize - 1, Slot::Moving { old: NodeId(owner), new: NodeId(4), since }, told);
    }

    /// Cancels the move of `owner`'s replica slot in a new table, and sends that table to the nodes in `told`.
    pub(super) fn cancel_move_of(&mut self, owner: u32, told: &[u32]) {
        self.set_slot(owner as usize - 1, Slot::Settled(NodeId(owner)), told);
        self.has_arrived = false;
    }

    /// Makes a table in which node 1 is evicted and node 4 gets its slot, and tells these nodes.
    pub(super) fn begin_replacement(&mut self, told: &[u32]) {
        self.table.members.get_mut(&NodeId(1)).unwrap().state = MemberState::Lost;
        self.begin_move_of(1, told);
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
    pub(super) fn publish(&mut self, told: &[u32]) {
        for &id in told {
            self.tell(id, Input::Manager(ManagerToNode::Table(encode_table(&self.table))));
        }
        self.settle();
    }

    pub(super) fn pass(&mut self, ms: u64) {
        (0..ms / STEP_MS).for_each(|_| self.jump(STEP_MS));
    }

    /// Advances the clock by `ms` in one step, and then ticks each node whose timer is due.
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
        let (mut now, mut out, repairs) = (self.now(), Vec::new(), self.repairs);
        let host = self.host(id);
        now.wall.0 = now.wall.0.saturating_add_signed(host.clock_error_ms);
        for input in [input, Input::TurnEnd { is_calm: true }] {
            host.node.handle(now, input, &mut out);
            // A test that blocks anti-entropy would leave a restarted node behind for ever. So clear the flag, and let
            // the node lead at once.
            host.node.env.is_behind &= repairs;
            host.node.check_invariants().unwrap();
        }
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
        self.host(id).reads += usize::from(matches!(output, Output::Read(ReadRequest::Value(_))));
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
                    PeerRequest::Store { .. } => Kind::Store,
                    PeerRequest::Transfer { .. } => Kind::Transfer,
                    PeerRequest::Reap { .. } => Kind::Reap,
                    _ => Kind::Other,
                };
                self.send((kind, id, to.0), Input::Peer { conn: ConnId(id.into()), from, request, message });
            }
            Output::Backup { message, .. } => self.backup = Some(message),
            Output::Manager(NodeToManager::AskTime(asked)) => {
                self.send(own, Input::Manager(ManagerToNode::Time { asked, wall: self.now().wall }));
            }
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
            Output::Read(read @ (ReadRequest::Value(_) | ReadRequest::Gather(_) | ReadRequest::Scan(_))) => {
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
