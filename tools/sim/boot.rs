//! Starts the state machines of simulated processes as the shell would, and checks that the cluster has formed.

use super::process::{ProcId, Process, Running};
use super::swarm::Tuning;
use super::world::{MANAGER, World};
use gtstore_cluster::limits::REPLICAS_DEFAULT;
use gtstore_cluster::manager::{self, Manager};
use gtstore_cluster::node::{self, Node};
use gtstore_engine::LogWriter;
use gtstore_engine::testing::Rng;
use gtstore_protocol::client::{self, Client, Routing};
use gtstore_protocol::limits::COMPARE_EVERY_MS;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::MemberState;
use gtstore_protocol::types::{ClientId, NodeId};
use gtstore_protocol::version::new_cluster_id;

/// Time limit for a cluster to form.
const FORM_US: u64 = 60_000_000;

/// Opens a manager on a process's disk, for `n` replicas and `sectors` sectors. `evict_after_ms` enables automatic
/// eviction.
pub(super) fn open_manager(
    process: &mut Process,
    (n, sectors): (u8, u16),
    evict_after_ms: Option<u64>,
    fresh: u128,
    planted: Planted,
) -> Result<Running, String> {
    let options = manager::Options {
        n: Some(n),
        sectors: Some(sectors),
        profile: None,
        members_min: None,
        evict_after_ms,
        evicts_single_copies: true,
        fresh_cluster: new_cluster_id(fresh),
        planted,
    };
    Manager::open(&mut process.disk, options).map(|machine| Running::Manager(Box::new(machine)))
}

/// Opens a node on a process's disk.
pub(super) fn open_node(
    process: &mut Process,
    tuning: Tuning,
    fresh: u128,
    planted: Planted,
) -> Result<Running, String> {
    let options = node::Options {
        addr: process.name.clone(),
        client_addr: None,
        redis_addr: None,
        zone: process.zone.clone(),
        weight: 100,
        manual: false,
        leave_on_stop: false,
        transfer_bytes_per_second: 0,
        cache_bytes: tuning.cache_bytes,
        segment_bytes: tuning.segment_bytes,
        scrub_bytes_per_second: tuning.scrub_bytes_per_second,
        hint_bytes_max: tuning.hint_bytes_max,
        compare_every_ms: COMPARE_EVERY_MS,
        reap_after_ms: tuning.reap_after_ms,
        drop_every_ms: tuning.drop_every_ms,
        allow_fault_injection: false,
        garbage_bytes: 0,
        disk_reserve_bytes: 0,
        chance: fresh,
        boot_id: process.boot_id,
        planted,
    };
    let machine = Node::open(&mut process.disk, options)?;
    if std::mem::take(&mut process.has_dropped) && !machine.may_lack_unsynced() {
        return Err(
            "a failed sync or a power loss has dropped unsynced writes, and the node vouches for them"
                .to_owned(),
        );
    }
    Ok(Running::Node(Box::new(machine)))
}

impl World {
    /// Starts a manager and nodes for three copies, and waits until they serve. Returns a client at each node.
    pub(super) fn form(
        &mut self,
        (nodes, sectors): (u8, u16),
        tuning: Tuning,
        rng: &mut Rng,
        planted: Planted,
    ) -> Result<Vec<ProcId>, String> {
        let mut fresh = || u128::from(rng.any()) << 64 | u128::from(rng.any());
        self.add("manager");
        let manager =
            open_manager(&mut self.procs[MANAGER.0], (REPLICAS_DEFAULT, sectors), None, fresh(), planted)?;
        self.begin(MANAGER, manager);
        let names: Vec<String> = (1..=nodes).map(|at| format!("node{at}")).collect();
        for name in &names {
            let proc = self.add(name);
            let node = open_node(&mut self.procs[proc.0], tuning, fresh(), planted)?;
            self.begin(proc, node);
        }
        while !self.is_whole(names.len()) {
            if self.now_us > FORM_US {
                return Err("the cluster did not form".to_owned());
            }
            self.step();
        }
        Ok(names.iter().map(|name| self.add_client(&format!("client of {name}"), name, rng)).collect())
    }

    /// Starts a client that first asks this server.
    pub(super) fn add_client(&mut self, name: &str, seed: &str, rng: &mut Rng) -> ProcId {
        let proc = self.add(name);
        let options = client::Options {
            id: ClientId(proc.0 as u128),
            seeds: vec![seed.to_owned()],
            routing: Routing::Forwarder,
            ttl_ms: 0,
            seed: rng.any(),
        };
        self.begin(proc, Running::Client(Box::new(Client::new(options))));
        proc
    }

    /// Starts a new incarnation of a process with the given state machine.
    pub(super) fn begin(&mut self, proc: ProcId, running: Running) {
        let process = &mut self.procs[proc.0];
        process.running = running;
        process.life += 1;
        process.born_us = self.now_us;
        let (name, life) = (process.name.clone(), process.life);
        process.writer = LogWriter::default();
        self.note(|| format!("{name} starts, life {life}"));
        self.started(proc);
    }

    /// The process that runs `node`, if it is up.
    pub(super) fn proc_of(&self, node: NodeId) -> Option<ProcId> {
        (0..self.procs.len()).map(ProcId).find(|&proc| self.node_id(proc) == Some(node))
    }

    /// The nodes that are up.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (ProcId, &Node)> {
        self.procs.iter().enumerate().filter_map(|(at, process)| match &process.running {
            Running::Node(node) => Some((ProcId(at), &**node)),
            Running::Manager(_) | Running::Client(_) | Running::Down => None,
        })
    }

    /// Whether at least `nodes` nodes are up and agree on a serving table, with no sector moving.
    pub(super) fn is_whole(&self, nodes: usize) -> bool {
        let Running::Manager(manager) = &self.procs[MANAGER.0].running else { return false };
        let table = manager.table();
        let agree = self.nodes().filter(|(_, node)| node.table().is_some_and(|own| own.epoch == table.epoch));
        let is_at_rest = |state| match state {
            MemberState::Normal | MemberState::Left | MemberState::Removed | MemberState::Waiting => true,
            MemberState::Joining | MemberState::Leaving | MemberState::Lost => false,
        };
        let settled = table.members.values().all(|member| is_at_rest(member.state));
        table.is_serving()
            && settled
            && !table.is_moving()
            && table.present().count() >= nodes
            && agree.count() >= nodes
    }
}
