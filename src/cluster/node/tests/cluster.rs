//! The shapes of the shared [`Cluster`] that the node's tests use, and what only they do to it: damage to a node's
//! copies, and moves of the shard.

pub(super) use crate::testing::{CALLER, Cluster, KEYSPACE, Kind};

use crate::io::Input;
use crate::testing::options;
use crate::{Node, Options};
use gtstore_engine::{FileName, LogWriter, SEGMENT_HEADER_BYTES, Storage, Votes};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Durability, KeyspaceSettings, Level, MemberState, Slot};
use gtstore_protocol::types::{Epoch, KeyspaceId, NodeId, Shard};
use gtstore_protocol::wire::client::erasure;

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

    fn set_slot(&mut self, at: usize, slot: Slot, told: &[u32]) {
        self.table.epoch.0 += 1;
        (self.table.sectors[0].conf_epoch, self.table.sectors[0].slots[at]) = (self.table.epoch, slot);
        self.publish(told);
    }
}
