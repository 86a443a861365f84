//! Measures the traffic of large clusters, idle and during membership changes.
//!
//! ```text
//! form --a key for each sector is written--> at rest --> a node joins --> one leaves
//!   --> one is dead, with its disk, and is evicted             (each until all has settled)
//! ```
//! The real machines on a fair network. It has *settled* when the manager's table is in force on every
//! node, with N owners in each sector who have the sector's key, nothing moves, and every node has heard
//! by gossip or directly that all others are up and have this table too.

use super::boot::{open_manager, open_node};
use super::climate::Climate;
use super::process::{ProcId, Running, Traffic};
use super::swarm::Tuning;
use super::world::{MANAGER, Outside, World};
use bytes::Bytes;
use gtstore_cluster::limits::REPORT_STALE_MS;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{self, Call, CallId, Client, Item, Routing};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Change, Slot, Table};
use gtstore_protocol::types::{ClientId, Health, KeyspaceId, NodeId, SectorId};
use gtstore_protocol::wire::client::ClusterCommand;

/// Copies of each key.
const N: u8 = 3;
/// Nodes store little, because only network traffic is measured.
const TUNING: Tuning = Tuning { cache_bytes: 1 << 20, ..Tuning::SMALL };
/// Time limit for forming the cluster and for each change.
const SETTLE_US: u64 = 120_000_000;
/// Duration of the idle measurement.
const REST_US: u64 = 5_000_000;
/// Interval between checks that the cluster has settled.
const LOOK_US: u64 = 100_000;
/// Writes that are in flight at once.
const WRITES_AT_ONCE: usize = 64;

/// The parameters of a measurement.
#[derive(Clone, Copy, Debug)]
pub struct ScaleSettings {
    /// The seed: everything else is drawn from it.
    pub seed: u64,
    /// Nodes at the start.
    pub nodes: usize,
    /// Sectors.
    pub sectors: u16,
    /// A planted bug.
    pub planted: Planted,
}

/// The traffic of one stage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stage {
    /// The stage's name.
    pub name: &'static str,
    /// Virtual time until the cluster settled.
    pub ms: u64,
    /// Tables that the manager made.
    pub epochs: u64,
    /// Nodes up at the end.
    pub nodes: u64,
    /// Messages that all nodes sent.
    pub messages: u64,
    /// Their bytes, headers of frames included.
    pub bytes: u64,
    /// Bytes of the messages that carried tables.
    pub table_bytes: u64,
    /// Bytes that the manager sent.
    pub manager_bytes: u64,
}

/// A cluster under measurement.
struct Scale {
    settings: ScaleSettings,
    world: World,
    rng: Rng,
    client: ProcId,
    keys: Vec<(SectorId, Bytes)>,
    stages: Vec<Stage>,
}

/// Forms a cluster, changes its membership, and returns the cost of each stage.
///
/// # Errors
/// Names the stage that did not finish.
pub fn measure(settings: ScaleSettings) -> Result<Vec<Stage>, String> {
    let mut rng = Rng::new(settings.seed);
    let world = World::new(rng.any(), Climate::FAIR);
    let scale = Scale { settings, world, rng, client: MANAGER, keys: Vec::new(), stages: Vec::new() };
    scale.run()
}

impl Scale {
    fn run(mut self) -> Result<Vec<Stage>, String> {
        self.form()?;
        self.write_keys()?;
        self.stage("at rest", |scale| {
            scale.pass(REST_US);
            Ok(())
        })?;
        self.stage("a node joins", |scale| {
            let name = format!("node{}", scale.settings.nodes + 1);
            scale.start_node(&name)?;
            let joined = scale.settings.nodes + 1;
            scale.until("the node did not join", |scale| {
                scale.world.nodes().count() == joined && scale.members() == joined
            })
        })?;
        self.stage("a node leaves", |scale| {
            let node = scale.any_node()?.1;
            scale.operate(Change::Leave(node));
            let left = scale.settings.nodes;
            scale.until("the node did not leave", |scale| scale.members() == left)
        })?;
        let (proc, node) = self.any_node()?;
        self.world.lose_for_good(proc);
        self.pass(2 * REPORT_STALE_MS * 1000);
        self.stage("a dead node is replaced", |scale| {
            scale.operate(Change::Replace { dead: node, by: None });
            let left = scale.settings.nodes - 1;
            scale.until("the dead node was not replaced", |scale| scale.members() == left)
        })?;
        Ok(self.stages)
    }

    // ---- actions ---------------------------------------------------------------------------

    fn form(&mut self) -> Result<(), String> {
        self.world.add("manager");
        let (fresh, sectors) = (self.fresh(), self.settings.sectors);
        let planted = self.settings.planted;
        let manager = open_manager(&mut self.world.procs[MANAGER.0], (N, sectors), None, fresh, planted)?;
        self.world.begin(MANAGER, manager);
        for at in 1..=self.settings.nodes {
            self.start_node(&format!("node{at}"))?;
        }
        let nodes = self.settings.nodes;
        self.until("the cluster did not form", |scale| scale.world.is_whole(nodes))
    }

    fn start_node(&mut self, name: &str) -> Result<(), String> {
        let (proc, fresh) = (self.world.add(name), self.fresh());
        let node = open_node(&mut self.world.procs[proc.0], TUNING, fresh, self.settings.planted)?;
        self.world.begin(proc, node);
        Ok(())
    }

    fn fresh(&mut self) -> u128 {
        u128::from(self.rng.any()) << 64 | u128::from(self.rng.any())
    }

    /// Writes a key of every sector.
    fn write_keys(&mut self) -> Result<(), String> {
        self.client = self.world.add("client");
        let options = client::Options {
            id: ClientId(self.client.0 as u128),
            seeds: vec!["manager".to_owned()],
            routing: Routing::Forwarder,
            ttl_ms: 0,
            seed: self.rng.any(),
        };
        self.world.begin(self.client, Running::Client(Box::new(Client::new(options))));
        self.keys = one_key_each(self.table()?);
        for some in self.keys.clone().chunks(WRITES_AT_ONCE) {
            for (call, (_, key)) in (0..).zip(some) {
                let request =
                    Call::Put { item: Item::new("", key.clone()), value: key.clone(), context: None };
                self.world
                    .tell_client(self.client, client::Input::Call { call: CallId(call), request, ttl_ms: 0 });
            }
            let count = some.len();
            self.until("writes were not answered", |scale| scale.world.done.len() == count)?;
            if let Some((.., Err(error))) = self.world.done.drain(..).find(|done| done.2.is_err()) {
                return Err(format!("a write failed: {error}"));
            }
        }
        self.until("the copies were not whole", Self::has_settled)
    }

    /// Stages and applies a change.
    fn operate(&mut self, change: Change) {
        self.world.tell_operator(ClusterCommand::Stage(change));
        self.pass(LOOK_US * 5);
        let epoch = self.table().map(|table| table.epoch).unwrap_or_default();
        self.world.tell_operator(ClusterCommand::Apply { epoch });
    }

    /// A random running node.
    fn any_node(&mut self) -> Result<(ProcId, NodeId), String> {
        let nodes: Vec<ProcId> = self.world.nodes().map(|(proc, _)| proc).collect();
        let found = self.rng.pick(&nodes).and_then(|&proc| Some((proc, self.world.node_id(proc)?)));
        found.ok_or_else(|| "there is no node".to_owned())
    }

    /// Runs `what` and measures until the cluster has settled.
    fn stage(
        &mut self,
        name: &'static str,
        what: impl FnOnce(&mut Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let (from_us, before, epoch) = (self.world.now_us, self.traffic(), self.table()?.epoch);
        what(self)?;
        self.until("not everything settled", Self::has_settled).map_err(|text| format!("{name}: {text}"))?;
        let (after, nodes) = (self.traffic(), self.world.nodes().count() as u64);
        self.stages.push(Stage {
            name,
            ms: (self.world.now_us - from_us) / 1000,
            epochs: self.table()?.epoch.0 - epoch.0,
            nodes,
            messages: after.0.messages - before.0.messages,
            bytes: after.0.bytes - before.0.bytes,
            table_bytes: after.0.table_bytes - before.0.table_bytes,
            manager_bytes: after.1.bytes - before.1.bytes,
        });
        Ok(())
    }

    fn pass(&mut self, us: u64) {
        let until = self.world.now_us + us;
        while self.world.now_us < until {
            self.step();
        }
    }

    fn step(&mut self) {
        if let Some(Outside::Operator(deed)) = self.world.step() {
            self.world.carry_out_deed(deed);
        }
    }

    fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Result<(), String> {
        let until = self.world.now_us + SETTLE_US;
        while !holds(self) {
            if let Some(text) = self.world.fatal.first() {
                return Err(text.clone());
            }
            if self.world.now_us > until {
                return Err(what.to_owned());
            }
            self.pass(LOOK_US);
        }
        Ok(())
    }

    // ---- observations ----------------------------------------------------------------------

    fn table(&self) -> Result<&Table, String> {
        match &self.world.procs[MANAGER.0].running {
            Running::Manager(manager) => Ok(manager.table()),
            Running::Node(_) | Running::Client(_) | Running::Down => Err("the manager is down".to_owned()),
        }
    }

    fn members(&self) -> usize {
        self.table().map_or(0, |table| table.present().count())
    }

    /// Total traffic sent by the nodes, and by the manager.
    fn traffic(&self) -> (Traffic, Traffic) {
        let mut sum = Traffic::default();
        let nodes = self.world.procs.iter().filter(|process| process.name.starts_with("node"));
        nodes.for_each(|process| sum.add(process.sent));
        (sum, self.world.procs[MANAGER.0].sent)
    }

    fn has_settled(&self) -> bool {
        let Ok(table) = self.table() else { return false };
        self.world.is_whole(table.present().count())
            && self.has_all_copies(table)
            && self.know_each_other(table)
    }

    /// Whether each sector has N owners that all hold its key.
    fn has_all_copies(&self, table: &Table) -> bool {
        let holds = |node: NodeId, (sector, key): &(SectorId, Bytes)| {
            let found = self.world.proc_of(node).map(|proc| &self.world.procs[proc.0].running);
            matches!(found, Some(Running::Node(node)) if node.engine().outline((KeyspaceId(0), *sector), key).is_some())
        };
        self.keys.iter().all(|entry| {
            let slots = table.slots(entry.0, N);
            let is_held = |slot: &Slot| matches!(*slot, Slot::Settled(node) if holds(node, entry));
            slots.len() == usize::from(N) && slots.iter().all(is_held)
        })
    }

    /// Whether every node sees every member as up and on the current table.
    fn know_each_other(&self, table: &Table) -> bool {
        let members: Vec<NodeId> = table.present().map(|(node, _)| node).collect();
        let is_known = |(_, node): (ProcId, &gtstore_cluster::node::Node)| {
            members.iter().all(|&other| node.hears_of(other) == (Health::Up, table.epoch))
        };
        self.world.nodes().all(is_known)
    }
}

/// A key of every sector.
fn one_key_each(table: &Table) -> Vec<(SectorId, Bytes)> {
    let mut keys = vec![None; table.sectors.len()];
    let (mut left, mut number) = (keys.len(), 0_u32);
    while left > 0 {
        let key = Bytes::from(format!("key{number}"));
        let sector = table.sector_of(&key);
        let place = &mut keys[usize::from(sector.0)];
        left -= usize::from(place.is_none());
        place.get_or_insert((sector, key));
        number += 1;
    }
    keys.into_iter().flatten().collect()
}
