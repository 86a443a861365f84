//! Measures the traffic of large clusters, idle and during membership changes.
//!
//! ```text
//! form --a strong keyspace, and a key for each sector--> at rest --> a node joins --> one leaves
//!   --> one falls silent until all know --> it is evicted      (each until all has settled)
//! ```
//! It runs the real state machines on a fair network. The cluster has *settled* when the manager's table is in force on
//! every node, each sector has N owners that hold its key, nothing moves, and every node sees all others as up.

use super::climate::Climate;
use super::process::{ProcId, Traffic};
use super::swarm::{Setup, Tuning};
use super::workload::{create_keyspace, put};
use super::world::{MANAGER, World};
use bytes::Bytes;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{CallId, Item};
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::{Change, Durability, KeyspaceSettings, Slot, Table};
use gtstore_protocol::types::{Health, KeyspaceId, NodeId, SectorId};
use gtstore_protocol::wire::client::ClusterCommand;
use std::collections::BTreeMap;

/// Nodes store little, because only network traffic is measured.
const TUNING: Tuning = Tuning { cache_bytes: 1 << 20, ..Tuning::SMALL };
/// Time limit for forming the cluster and for each change.
const SETTLE_US: u64 = 120_000_000;
/// Duration of the idle measurement.
const REST_US: u64 = 10_000_000;
/// The wait before the idle measurement, in microseconds. In it the connections opened by the first requests close, and
/// nodes begin their periodic contacts with the peers that they do not probe.
const CALM_US: u64 = 66_000_000;
/// An idle node must send fewer than `RATE_MAX` messages a second, and all nodes must know of a death within
/// `DEATH_MS_MAX`.
pub const RATE_MAX: u64 = 200;
pub const DEATH_MS_MAX: u64 = 5000;
/// Interval between checks that the cluster has settled.
const LOOK_US: u64 = 100_000;
/// Writes that are in flight at once.
const WRITES_AT_ONCE: usize = 64;

/// The traffic of one stage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Stage {
    pub name: &'static str,
    /// Virtual time until the cluster settled.
    pub ms: u64,
    /// Tables that the manager made.
    pub epochs: u64,
    /// Nodes up at the end.
    pub nodes: u64,
    /// Messages that all nodes sent.
    pub messages: u64,
    /// Bytes that all nodes sent, including frame headers.
    pub bytes: u64,
    /// Bytes of the messages that carried tables.
    pub table_bytes: u64,
    /// Bytes that the manager sent.
    pub manager_bytes: u64,
}

/// What a cluster of one size costs.
#[derive(Clone, Debug)]
pub struct Cost {
    pub stages: Vec<Stage>,
    /// The mean and the maximum, over the idle nodes, of messages sent per second. `sockets` has both for open sockets.
    pub rate: (u64, u64),
    pub sockets: (u64, u64),
    /// The time until every node knew that one had fallen silent.
    pub death_ms: u64,
}

impl Cost {
    #[must_use]
    pub fn is_within_bounds(&self) -> bool {
        self.rate.1 < RATE_MAX && self.death_ms <= DEATH_MS_MAX
    }
}

/// A cluster under measurement.
struct Scale {
    world: World,
    rng: Rng,
    keys: Vec<(SectorId, Bytes)>,
    stages: Vec<Stage>,
}

/// Forms a cluster of `nodes` nodes, changes its membership, and returns the cost of each stage.
///
/// # Errors
/// Names the stage that did not finish.
pub fn measure(seed: u64, nodes: usize, sectors: u16, planted: Planted) -> Result<Cost, String> {
    let mut rng = Rng::new(seed);
    let mut world =
        World::new(rng.any(), Climate::FAIR, Setup { sectors, tuning: TUNING, planted, ..Setup::default() });
    world.start_servers(nodes, &mut rng)?;
    Scale { world, rng, keys: Vec::new(), stages: Vec::new() }.run(nodes)
}

impl Scale {
    fn run(mut self, nodes: usize) -> Result<Cost, String> {
        self.until("the cluster did not form", |scale| scale.world.is_whole(nodes))?;
        self.write_keys()?;
        self.world.pass(CALM_US);
        let before: Vec<u64> = self.sent_by_each().collect();
        self.stage("at rest", |scale| {
            scale.world.pass(REST_US);
            Ok(())
        })?;
        let rate = mean_and_most(
            self.sent_by_each().zip(before).map(|(now, then)| (now - then) * 1_000_000 / REST_US),
        );
        let sockets = mean_and_most(self.world.nodes().map(|(proc, _)| self.sockets_of(proc)));
        self.stage("a node joins", |scale| {
            let proc = scale.world.add_node();
            scale.world.start(proc, scale.rng.any_u128())?;
            scale.until("the node did not join", |scale| {
                scale.world.nodes().count() == nodes + 1 && scale.members() == nodes + 1
            })
        })?;
        self.stage("a node leaves", |scale| {
            let node = scale.any_node()?.1;
            scale.operate(Change::Leave(node));
            scale.until("the node did not leave", |scale| scale.members() == nodes)
        })?;
        let (proc, node) = self.any_node()?;
        let death_ms = self.silence(proc, node)?;
        self.world.lose_for_good(proc);
        // Give the nodes time to report the death to the manager.
        self.world.pass(10 * LOOK_US);
        self.stage("a dead node is replaced", |scale| {
            scale.operate(Change::Replace { dead: node, by: None });
            scale.until("the dead node was not replaced", |scale| scale.members() == nodes - 1)
        })?;
        Ok(Cost { stages: self.stages, rate, sockets, death_ms })
    }

    // ---- actions ---------------------------------------------------------------------------

    /// Stops a node without breaking its links, which is the slowest death to notice. Returns the milliseconds until
    /// all other nodes see it as down.
    fn silence(&mut self, proc: ProcId, node: NodeId) -> Result<u64, String> {
        let from_us = self.world.now_us;
        self.world.procs[proc.0].paused_until = from_us + 2 * SETTLE_US;
        self.until("a death was not noticed", |scale| {
            scale.world.nodes().all(|(other, it)| other == proc || it.hears_of(node).0 == Health::Down)
        })?;
        Ok((self.world.now_us - from_us) / 1000)
    }

    /// Makes a strong keyspace, and writes a key of every sector there and in the default one.
    fn write_keys(&mut self) -> Result<(), String> {
        let client = self.world.add_client("client", "manager", 0, &mut self.rng);
        self.keys = one_key_each(self.table()?);
        let create = [create_keyspace("strong", KeyspaceSettings::strong(3, Durability::Sync))];
        let both = |key: &Bytes| ["", "strong"].map(|name| put(Item::new(name, key.clone()), key.clone()));
        let puts: Vec<_> = self.keys.iter().flat_map(|(_, key)| both(key)).collect();
        for some in create.chunks(1).chain(puts.chunks(WRITES_AT_ONCE)) {
            for (call, request) in (0..).zip(some) {
                self.world.call(client, CallId(call), request.clone());
            }
            self.until("writes were not answered", |scale| scale.world.done.len() == some.len())?;
            if let Some((.., Err(error))) = self.world.done.drain(..).find(|done| done.2.is_err()) {
                return Err(format!("a write failed: {error}"));
            }
        }
        self.until("the copies were not whole", Self::has_settled)
    }

    /// Stages and applies a change.
    fn operate(&mut self, change: Change) {
        self.world.tell_operator(ClusterCommand::Stage(change));
        self.world.pass(LOOK_US * 5);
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

    fn until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Result<(), String> {
        let until = self.world.now_us + SETTLE_US;
        while !holds(self) {
            self.world.check(until, what)?;
            self.world.pass(LOOK_US);
        }
        Ok(())
    }

    // ---- observations ----------------------------------------------------------------------

    fn table(&self) -> Result<&Table, &'static str> {
        self.world.table().ok_or("the manager is down")
    }

    fn members(&self) -> usize {
        self.table().map_or(0, |table| table.present().count())
    }

    fn sent_by_each(&self) -> impl Iterator<Item = u64> {
        self.world.nodes().map(|(proc, _)| self.world.procs[proc.0].sent.messages)
    }

    /// The links that a node has dialed, and those that other nodes have dialed to it.
    fn sockets_of(&self, proc: ProcId) -> u64 {
        let all = self.world.nodes().flat_map(|(other, _)| self.world.procs[other.0].links.values());
        let own = &self.world.procs[proc.0];
        (own.links.len() + all.filter(|link| link.addr == own.name).count()) as u64
    }

    /// Total traffic sent by the nodes, and by the manager.
    fn traffic(&self) -> (Traffic, Traffic) {
        let mut sum = Traffic::default();
        let nodes = self.world.procs.iter().filter(|process| process.is_node());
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
            let node = self.world.proc_of(node).and_then(|proc| self.world.node(proc));
            node.is_some_and(|node| node.engine().outline((KeyspaceId(0), *sector), key).is_some())
        };
        self.keys.iter().all(|entry| {
            let slots = table.slots(entry.0, table.n);
            let is_held = |slot: &Slot| matches!(*slot, Slot::Settled(node) if holds(node, entry));
            slots.len() == usize::from(table.n) && slots.iter().all(is_held)
        })
    }

    /// Whether every node sees every member as up.
    fn know_each_other(&self, table: &Table) -> bool {
        self.world
            .nodes()
            .all(|(_, node)| table.present().all(|(other, _)| node.hears_of(other).0 == Health::Up))
    }
}

fn mean_and_most(counts: impl Iterator<Item = u64>) -> (u64, u64) {
    let counts: Vec<u64> = counts.collect();
    (counts.iter().sum::<u64>() / counts.len().max(1) as u64, counts.into_iter().max().unwrap_or(0))
}

/// A key of every sector.
fn one_key_each(table: &Table) -> Vec<(SectorId, Bytes)> {
    let mut keys = BTreeMap::new();
    let mut candidates = (0_u32..).map(|number| Bytes::from(format!("key{number}")));
    while keys.len() < table.sectors.len()
        && let Some(key) = candidates.next()
    {
        keys.entry(table.sector_of(&key)).or_insert(key);
    }
    keys.into_iter().collect()
}
