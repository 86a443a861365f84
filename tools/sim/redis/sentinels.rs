//! Sentinel in the Redis scenario: the outages that make clients ask it, and the check that it names a master that
//! serves.

use super::Run;
use crate::process::ProcId;
use crate::resp;
use crate::world::{Outage, World};
use gtstore_protocol::types::ConnId;
use gtstore_values::reply::Reply;

/// How long an outage lasts, in microseconds. The shortest ones end before the node or its clients notice them.
const OUTAGE_US: (u64, u64) = (300_000, 6_000_000);
/// How long the nodes have to notice a lasting cut, in microseconds.
const NOTICED_US: u64 = 7_000_000;
/// The time in which a node answers a command or gives it up, in microseconds.
const ANSWERED_US: u64 = 7_000_000;

/// Asks a node for the master, on a new connection.
pub(super) fn ask(node: ProcId, world: &mut World) -> ConnId {
    let conn = world.connect_redis(node);
    world.send_redis(conn, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster");
    conn
}

/// The node that a sentinel's reply names, if it is up.
pub(super) fn named(reply: &Reply, world: &World) -> Option<ProcId> {
    let host = resp::items(reply).first().and_then(resp::text)?;
    world.nodes().map(|(proc, _)| proc).find(|&proc| world.name_of(proc) == host)
}

impl Run {
    /// Takes a node's machine away for a while.
    pub(super) fn strike_outage(&mut self) {
        let Some(&proc) = self.rng.pick(&self.world.nodes_with("redis-0")) else { return };
        let (since_us, length_us) = (self.world.now_us, self.rng.range(OUTAGE_US.0, OUTAGE_US.1));
        // TCP doubles its pauses, so the bytes may come as long after the outage as that has lasted.
        let (until_us, later_us) = (since_us + length_us, self.rng.below(length_us) >> self.rng.below(8));
        let is_stall = self.rng.once_in(3);
        self.world.begin_outage(Outage { proc, since_us, until_us, late_us: until_us + later_us, is_stall });
    }

    /// Checks the sentinels in calm weather, and then while the master is cut off from some nodes or from all.
    pub(super) fn check_sentinels(&mut self) {
        let nodes = self.world.nodes_with("redis-0");
        let Some(master) = self.check_named(&nodes) else {
            return self.checks.blame("in calm weather, no sentinel names a master that serves".to_owned());
        };
        for &other in nodes.iter().filter(|&&other| other != master) {
            if !self.rng.once_in(3) {
                self.world.part(master, other);
            }
        }
        self.idle(NOTICED_US);
        self.check_named(&nodes);
        self.world.blocked.clear();
    }

    /// If any node serves the master's key, checks that each master that is named does. Returns one of those.
    fn check_named(&mut self, nodes: &[ProcId]) -> Option<ProcId> {
        let askers: Vec<ConnId> = nodes.iter().map(|&node| ask(node, &mut self.world)).collect();
        let writers: Vec<ConnId> = nodes.iter().map(|&node| self.world.connect_redis(node)).collect();
        writers.iter().for_each(|&conn| self.world.send_redis(conn, "SET mymaster served"));
        let until_us = self.world.now_us + ANSWERED_US;
        let waits = |world: &World, conn| world.is_connected(conn) && world.replies(conn).next().is_none();
        while self.world.now_us < until_us && askers.iter().chain(&writers).any(|&it| waits(&self.world, it))
        {
            self.step(false);
        }
        let world = &self.world;
        let served = writers.iter().filter(|&&conn| world.replies(conn).next() == Some(&Reply::OK));
        let serving: Vec<ProcId> = served.filter_map(|&conn| world.node_of(conn)).collect();
        let named: Vec<ProcId> =
            askers.iter().filter_map(|&conn| named(world.replies(conn).next()?, world)).collect();
        if !serving.is_empty() && named.iter().any(|node| !serving.contains(node)) {
            let cut = &world.blocked;
            self.checks
                .blame(format!("the sentinels name {named:?}, but only {serving:?} serve; cut: {cut:?}"));
        }
        named.into_iter().find(|node| serving.contains(node))
    }
}
