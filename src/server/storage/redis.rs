//! A node's Redis port: its settings, and the link between the event loop, the [`Sessions`] and the [`Runner`].

use crate::console::CANNOT_LISTEN;
use crate::limits::NODE_PORT;
use crate::node::Node;
use crate::redis::run::{self, Local, Runner};
use crate::redis::session::{self, Host, Order, Sessions, Wish};
use crate::ring::{Durability, Table};
use crate::shell::door::Door;
use crate::shell::net::{Flow, Net, RedisEvent};
use crate::shell::settings::{Addr, Port, Values, table};
use crate::shell::{clock, process, random};
use crate::text::host_of;
use crate::types::{ClientId, ConnId, Instant, Key, KeyspaceId, NodeId, Now, Shard};
use crate::wire::local::LocalRequest;
use std::net::SocketAddr;
use std::ops::Range;

/// The default ports, for the native ports from the first node's on. They end below the manager's, so that a node never
/// takes a port that is meant for another server.
const USUAL_PORTS: Range<u16> = 7379..7400;

/// The settings of the Redis port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Settings {
    port: Port,
    advertise: Option<Addr>,
    durability: Durability,
    order: Order,
}

impl Settings {
    /// `native` is where the native protocol listens.
    pub(super) fn of(values: &Values, native: SocketAddr) -> Result<Self, String> {
        Ok(Self {
            port: Port::of(values, &table::REDIS, native)?,
            advertise: values.addr(&table::ADVERTISE_REDIS),
            durability: if values.is(&table::REDIS_DURABILITY, "sync") {
                Durability::Sync
            } else {
                Durability::Os
            },
            order: if values.is(&table::REDIS_ORDER, "slot") { Order::Slot } else { Order::All },
        })
    }

    /// The address that is tried first by a node with this native port.
    pub(super) fn addr(&self, native: u16) -> Option<SocketAddr> {
        self.port.addr(usual_port(native))
    }

    /// The addresses by which clients are told to reach the port, for their hosts.
    pub(super) fn addrs(&self) -> Vec<String> {
        self.advertise.iter().map(Addr::to_string).chain(self.addr(0).map(|addr| addr.to_string())).collect()
    }

    /// Where Redis Cluster clients are sent. `outer` is the address at which clients reach the native port.
    pub(super) fn advertised(&self, bound: SocketAddr, outer: &str) -> String {
        match &self.advertise {
            Some(addr) => addr.or_port(bound.port()),
            None if bound.ip().is_unspecified() => format!("{}:{}", host_of(outer), bound.port()),
            None => bound.to_string(),
        }
    }

    /// Pins the bound address, so that an in-process restart reuses it.
    pub(super) fn stay_at(&mut self, addr: SocketAddr) {
        self.port = Port::Exact(addr);
    }
}

/// The sessions of the port, and the runner of their jobs.
pub(super) struct Redis {
    pub(super) sessions: Sessions,
    pub(super) runner: Runner,
    pub(super) bound: SocketAddr,
    /// Where clients reach it.
    pub(super) addr: String,
}

impl Redis {
    /// Listens, unless the port is off. `native` is the native protocol's port, and `outer`
    /// the address at which clients reach that.
    ///
    /// # Errors
    /// The requested address cannot be bound.
    pub(super) fn start(
        settings: &Settings,
        net: &mut Net,
        native: u16,
        outer: &str,
    ) -> Result<Option<Self>, String> {
        let bound = settings.port.bind(usual_port(native), |addr| net.listen_redis(addr));
        let bound = bound
            .map_err(|error| format!("{CANNOT_LISTEN} for Redis clients: {error}; choose another --redis"))?;
        let Some(bound) = bound else { return Ok(None) };
        let addr = settings.advertised(bound, outer);
        let chance = || random::id().map_err(|error| format!("no random numbers: {error}"));
        let (durability, order, pid) = (settings.durability, settings.order, std::process::id());
        let options =
            session::Options { bound, addr: addr.clone(), durability, order, pid, run_id: chance()? };
        let runner = Runner::new(run::Options { id: ClientId(chance()?), durability });
        Ok(Some(Self { sessions: Sessions::new(options, clock::mono()), runner, bound, addr }))
    }

    pub(super) fn hear(&mut self, now: Now, door: &Door, conn: ConnId, event: RedisEvent) {
        match event {
            RedisEvent::Accepted { peer, local } => {
                self.sessions.open(now.mono, conn, (peer, local), door.caller(conn));
            }
            RedisEvent::Bytes(bytes) => self.sessions.receive(conn, bytes),
            RedisEvent::Ended => self.sessions.end_input(conn),
            RedisEvent::Drained => self.sessions.drained(conn),
        }
    }

    /// Lets sessions and runner go on until they have a request for the node, or nothing is left to do.
    pub(super) fn advance(&mut self, now: Now, node: &Node) -> Option<LocalRequest> {
        self.pass_replies();
        loop {
            self.sessions.run(now, &NodeHost(node)).for_each(|(ticket, job)| self.runner.submit(ticket, job));
            if self.runner.is_due() || self.runner.deadline().is_some_and(|due| due <= now.mono) {
                let local =
                    Local { now, table: node.table().map(AsRef::as_ref), time: node.cluster_time(now) };
                if let Some(request) = self.runner.advance(&local) {
                    return Some(request);
                }
            }
            if self.pass_replies() == 0 {
                return None;
            }
        }
    }

    /// Gives the finished jobs to their sessions, and returns their number.
    fn pass_replies(&mut self) -> usize {
        self.runner.take_done().fold(0, |count, done| {
            self.sessions.finish(done);
            count + 1
        })
    }

    /// Queues the turn's replies on their connections.
    pub(super) fn flush(&mut self, net: &mut Net) {
        self.sessions.flush(|conn, replies, wish| match wish {
            Wish::Read => net.send_redis(conn, replies, Flow::Reads),
            Wish::Wait => net.send_redis(conn, replies, Flow::Waits),
            Wish::End => net.send_redis(conn, replies, Flow::Ends),
            Wish::Close => {
                net.close(conn);
                false
            }
        });
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.sessions.deadline().into_iter().chain(self.runner.deadline()).min()
    }
}

/// The default port for a node with this native port; 0 for a free one.
fn usual_port(native: u16) -> u16 {
    native.checked_sub(NODE_PORT).and_then(|at| USUAL_PORTS.clone().nth(at.into())).unwrap_or(0)
}

/// The node and its process, as sessions see them.
struct NodeHost<'a>(&'a Node);

impl Host for NodeHost<'_> {
    fn id(&self) -> NodeId {
        super::own_id(self.0.identity())
    }

    fn table(&self) -> Option<&Table> {
        self.0.table().map(AsRef::as_ref)
    }

    fn leader(&self, shard: Shard) -> Option<NodeId> {
        self.0.leader_of(shard)
    }

    fn redis_addr(&self, peer: NodeId) -> Option<&str> {
        self.0.redis_addr_of(peer)
    }

    fn estimate_keys(&self, keyspace: KeyspaceId) -> (u64, u64) {
        self.0.estimate_keys(keyspace)
    }

    fn keys_in_slot(&self, keyspace: KeyspaceId, slot: u16) -> Option<Vec<Key>> {
        self.0.keys_in_slot(keyspace, slot)
    }

    fn cpu_us(&self) -> u64 {
        process::cpu_us()
    }

    fn resident_bytes(&self) -> u64 {
        process::resident_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_port_is_never_one_that_another_server_may_want() {
        assert_eq!([7400, 7401, 7402, 7421, 7422, 40_000].map(usual_port), [0, 7379, 7380, 7399, 0, 0]);
    }
}
