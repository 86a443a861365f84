//! A node's Redis port: its options, and the link between the event loop, the [`Sessions`] and the [`Runner`].

use crate::node::Node;
use crate::redis::run::{self, Local, Runner};
use crate::redis::session::{self, Host, Order, Sessions, Wish};
use crate::ring::{Durability, Table};
use crate::shell::args::{At, reachable_addr};
use crate::shell::door::{Door, RedisNews};
use crate::shell::net::{Flow, Net, RedisEvent};
use crate::shell::{clock, process, random};
use crate::text::host_of;
use crate::types::{ClientId, ConnId, Instant, Key, KeyspaceId, NodeId, Now, Shard};
use crate::wire::local::LocalRequest;
use getopts::Matches;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;

/// The default ports, for the native ports from the first node's on. They end below the manager's, so that a node never
/// takes a port that is meant for another server.
const USUAL_PORTS: Range<u16> = 7379..7400;
const FIRST_NATIVE_PORT: u16 = 7401;

/// The Redis options of the command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Settings {
    at: At,
    advertise: Option<String>,
    durability: Durability,
    order: Order,
}

/// Adds the options of the Redis port to a node's.
pub(super) fn add_options(options: &mut getopts::Options) {
    options
        .optopt(
            "",
            "redis",
            "where to answer Redis clients (127.0.0.1, 7379 to 7399 for a --listen port of 7401 to 7421, else a \
             free port); 'off' for nowhere",
            "HOST:PORT|off",
        )
        .optopt(
            "",
            "advertise-redis",
            "where Redis Cluster clients reach it, as through a port mapping (that of --redis)",
            "HOST:PORT",
        )
        .optopt(
            "",
            "redis-durability",
            "durability of the numbered Redis databases that are first used through this node (os)",
            "os|sync",
        )
        .optopt(
            "",
            "redis-order",
            "which commands of a Redis connection take effect in their order: all, or for faster pipelines only those \
             whose keys share a hash slot (all)",
            "all|slot",
        );
}

impl Settings {
    pub(super) fn from_matches(matches: &Matches) -> Result<Self, String> {
        let at = At::of_option(matches, "redis")?;
        let advertise = matches.opt_str("advertise-redis").map(|text| reachable_addr(&text)).transpose();
        let durability = match matches.opt_str("redis-durability").as_deref() {
            None | Some("os") => Durability::Os,
            Some("sync") => Durability::Sync,
            Some(other) => return Err(format!("--redis-durability is os or sync, not {other:?}")),
        };
        let order = match matches.opt_str("redis-order").as_deref() {
            None | Some("all") => Order::All,
            Some("slot") => Order::Slot,
            Some(other) => return Err(format!("--redis-order is all or slot, not {other:?}")),
        };
        Ok(Self {
            at,
            order,
            advertise: advertise.map_err(|error| format!("--advertise-redis: {error}"))?,
            durability,
        })
    }

    /// The addresses by which clients are told to reach the port, if options give any.
    pub(super) fn addrs(&self) -> Vec<String> {
        self.advertise.iter().cloned().chain(self.at.addr().map(|addr| addr.to_string())).collect()
    }

    /// Pins the bound address, so that an in-process restart reuses it.
    pub(super) fn stay_at(&mut self, addr: SocketAddr) {
        self.at = At::Addr(addr);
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
        let loopback = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let bound = match settings.at {
            At::Off => return Ok(None),
            At::Addr(addr) => net.listen_redis(addr),
            At::Usual => {
                net.listen_redis(loopback(usual_port(native))).or_else(|_| net.listen_redis(loopback(0)))
            }
        };
        let bound = bound
            .map_err(|error| format!("cannot listen for Redis clients: {error}; choose another --redis"))?;
        let addr = settings.advertise.clone().unwrap_or_else(|| match bound.ip().is_unspecified() {
            true => format!("{}:{}", host_of(outer), bound.port()),
            false => bound.to_string(),
        });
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
            self.sessions.run(now, node).for_each(|(ticket, job)| self.runner.submit(ticket, job));
            if self.runner.is_due() || self.runner.deadline().is_some_and(|due| due <= now.mono) {
                let local = Local { now, table: Host::table(node), time: node.cluster_time(now) };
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

    /// Passes the sessions' logins to the door, and its news to them.
    pub(super) fn consult(&mut self, net: &mut Net, now: Now, door: &mut Door) {
        self.sessions.take_logins().for_each(|(conn, login)| door.log_in(net, now, conn, login));
        let RedisNews { answers, has_new_callers } = door.take_redis_news();
        answers.into_iter().for_each(|(conn, answer)| self.sessions.answer_login(conn, answer));
        if has_new_callers {
            self.sessions.renew_callers(|conn| door.caller(conn));
        }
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
    native.checked_sub(FIRST_NATIVE_PORT).and_then(|at| USUAL_PORTS.clone().nth(at.into())).unwrap_or(0)
}

impl Host for Node {
    fn id(&self) -> NodeId {
        super::own_id(self.identity())
    }

    fn table(&self) -> Option<&Table> {
        Node::table(self).map(AsRef::as_ref)
    }

    fn leader(&self, shard: Shard) -> Option<NodeId> {
        self.leader_of(shard)
    }

    fn redis_addr(&self, peer: NodeId) -> Option<&str> {
        self.redis_addr_of(peer)
    }

    fn estimate_keys(&self, keyspace: KeyspaceId) -> (u64, u64) {
        Node::estimate_keys(self, keyspace)
    }

    fn keys_in_slot(&self, keyspace: KeyspaceId, slot: u16) -> Option<Vec<Key>> {
        Node::keys_in_slot(self, keyspace, slot)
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
