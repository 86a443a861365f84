//! A node's Redis port and its sentinel's port: their settings and their listeners.

use crate::console::CANNOT_LISTEN;
use crate::process;
use crate::settings::{Addr, Port, Values, table};
use gtstore_net::sockets::Net;
use gtstore_net::{clock, random};
use gtstore_ports::redis::session::{self, Order, SentinelOptions, Sessions};
use gtstore_ports::redis::{self, Usage, run};
use gtstore_protocol::limits::NODE_PORT;
use gtstore_protocol::ring::{DatabaseOptions, Durability, Placement};
use gtstore_protocol::text::host_of;
use gtstore_protocol::types::ClientId;
use std::net::SocketAddr;
use std::ops::Range;

/// The default Redis ports: 7379 for native port 7401, and so on. The range ends below the manager's port, so that a
/// node never takes a port that is meant for another server.
const USUAL_PORTS: Range<u16> = 7379..7400;

/// How far the sentinel's default port is above the default Redis port: 26379 for 7379.
const SENTINEL_PORT_OFFSET: u16 = 19_000;

/// The settings of the Redis port.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Settings {
    port: Port,
    advertise: Option<Addr>,
    pub(super) databases: DatabaseOptions,
    order: Order,
    clients_max: usize,
    is_cluster: bool,
    /// The separate port on which the node acts only as a Redis Sentinel.
    sentinel: Port,
    sentinel_needs_login: bool,
    /// The names of Sentinel's masters; none if the node is no sentinel.
    master_names: Vec<String>,
}

impl Settings {
    /// Reads the Redis settings. `native` is the address on which the native protocol listens.
    pub(super) fn of(values: &Values, native: SocketAddr) -> Result<Self, String> {
        let master_names = match values.list(&table::REDIS_SENTINEL) {
            names if names.is_empty() => SentinelOptions::default().names,
            names if names == ["off"] => Vec::new(),
            names => names,
        };
        let has_sentinel = values.is_given(&table::SENTINEL);
        let settings = Self {
            is_cluster: values.is(&table::REDIS_CLUSTER, "on"),
            sentinel: if has_sentinel { Port::of(values, &table::SENTINEL, native)? } else { Port::Off },
            sentinel_needs_login: values.is(&table::SENTINEL_LOGIN, "on"),
            master_names,
            clients_max: values.number(&table::REDIS_MAX_CLIENTS).unwrap_or(0) as usize,
            port: Port::of(values, &table::REDIS, native)?,
            advertise: values.addr(&table::ADVERTISE_REDIS),
            databases: DatabaseOptions {
                durability: if values.is(&table::REDIS_DURABILITY, "os") {
                    Durability::Os
                } else {
                    Durability::Sync
                },
                placement: if values.is(&table::REDIS_PLACEMENT, "spread") {
                    Placement::Spread
                } else {
                    Placement::Together
                },
            },
            order: if values.is(&table::REDIS_ORDER, "slot") { Order::Slot } else { Order::All },
        };
        settings.check_sentinel().map(|()| settings)
    }

    /// Checks that the clients of the sentinel's port can reach the master that it names.
    fn check_sentinel(&self) -> Result<(), String> {
        let Some(sentinel) = self.sentinel.addr(0) else {
            let why = "--sentinel-login off needs --sentinel: the Redis port always needs a login";
            return if self.sentinel_needs_login { Ok(()) } else { Err(why.to_owned()) };
        };
        let why = match self.port.addr(0) {
            _ if self.master_names.is_empty() => "--sentinel and --redis-sentinel off do not go together",
            None => "--sentinel and --redis off do not go together: a sentinel names a Redis port",
            Some(redis) if redis.ip().is_loopback() && !sentinel.ip().is_loopback() => {
                "--sentinel is beyond loopback, but its clients would not reach the Redis port: give --host or --redis"
            }
            Some(_) => return Ok(()),
        };
        Err(why.to_owned())
    }

    /// The address of the sentinel's port that is tried first by a node with this native port.
    pub(super) fn sentinel_addr(&self, native: u16) -> Option<SocketAddr> {
        self.sentinel.addr(usual_sentinel_port(native))
    }

    /// The address that is tried first by a node with this native port.
    pub(super) fn addr(&self, native: u16) -> Option<SocketAddr> {
        self.port.addr(usual_port(native))
    }

    /// The advertised and listening addresses of both ports, whose hosts the certificate should contain.
    pub(super) fn addrs(&self) -> Vec<String> {
        let bound = self.addr(0).into_iter().chain(self.sentinel_addr(0)).map(|addr| addr.to_string());
        self.advertise.iter().map(Addr::to_string).chain(bound).collect()
    }

    /// Where clients of Sentinel and Redis Cluster are sent. Clients reach the native port at `outer`.
    pub(super) fn advertised(&self, bound: SocketAddr, outer: &str) -> String {
        match &self.advertise {
            Some(addr) => addr.or_port(bound.port()),
            None if bound.ip().is_unspecified() => format!("{}:{}", host_of(outer), bound.port()),
            None => bound.to_string(),
        }
    }

    /// Where the clients of other nodes reach the sentinel's port. That is unknown behind a port mapping.
    fn sentinel_advertised(
        &self,
        (redis, sentinel): (SocketAddr, SocketAddr),
        outer: &str,
    ) -> Option<String> {
        let advertised = self.advertised(redis, outer);
        let is_mapped = !advertised.ends_with(&format!(":{}", redis.port()));
        let has_same_host = sentinel.ip().is_unspecified() || sentinel.ip() == redis.ip();
        let addr = if has_same_host {
            format!("{}:{}", host_of(&advertised), sentinel.port())
        } else {
            sentinel.to_string()
        };
        (!is_mapped).then_some(addr)
    }

    /// Pins the bound addresses, so that an in-process restart reuses them.
    pub(super) fn stay_at(&mut self, redis: &Redis) {
        self.port = redis.bound.map_or(Port::Off, Port::Exact);
        self.sentinel = redis.sentinel.map_or(Port::Off, Port::Exact);
    }
}

/// A node's Redis port. If it is turned off, it has no addresses and runs only the Redis commands that come over HTTP.
pub(super) struct Redis {
    pub(super) port: redis::Port,
    pub(super) bound: Option<SocketAddr>,
    /// Where the sentinel's own port listens.
    pub(super) sentinel: Option<SocketAddr>,
    /// The address that is advertised to Redis clients; `None` if the port is off.
    pub(super) addr: Option<String>,
    /// The address of the sentinel's own port that is advertised.
    pub(super) sentinel_addr: Option<String>,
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
    ) -> Result<Self, String> {
        let bound = settings.port.bind(usual_port(native), |addr| net.listen_redis(addr));
        let bound = bound
            .map_err(|error| format!("{CANNOT_LISTEN} for Redis clients: {error}; choose another --redis"))?;
        let sentinel = settings.sentinel.bind(usual_sentinel_port(native), |addr| net.listen_redis(addr));
        let sentinel = sentinel
            .map_err(|error| format!("{CANNOT_LISTEN} as a sentinel: {error}; choose another --sentinel"))?;
        net.allow_redis_clients(bound.map_or(0, |_| settings.clients_max));
        let addr = bound.map(|bound| settings.advertised(bound, outer));
        let sentinel_addr = bound.zip(sentinel).and_then(|both| settings.sentinel_advertised(both, outer));
        let (names, needs_login) = (settings.master_names.clone(), settings.sentinel_needs_login);
        if let Some(bound) = sentinel.filter(|_| !needs_login) {
            net.allow_guests(bound);
        }
        let chance = || random::id().map_err(|error| format!("no random numbers: {error}"));
        let DatabaseOptions { durability, placement } = settings.databases;
        let options = session::Options {
            bound: bound.unwrap_or(SocketAddr::from(([0; 4], 0))),
            addr: addr.clone().unwrap_or_default(),
            durability,
            order: settings.order,
            is_cluster: settings.is_cluster,
            sentinel: SentinelOptions { names, bound: sentinel, needs_login },
            pid: std::process::id(),
            run_id: chance()?,
        };
        let runner = run::Runner::new(run::Options { id: ClientId(chance()?), durability, placement });
        let usage = Usage { cpu_us: process::cpu_us, resident_bytes: process::resident_bytes };
        let port = redis::Port::new(Sessions::new(options, clock::mono()), runner, usage);
        Ok(Self { port, bound, sentinel, addr, sentinel_addr })
    }
}

/// The default port for a node with this native port; 0 for a free one.
fn usual_port(native: u16) -> u16 {
    native.checked_sub(NODE_PORT).and_then(|at| USUAL_PORTS.clone().nth(at.into())).unwrap_or(0)
}

fn usual_sentinel_port(native: u16) -> u16 {
    match usual_port(native) {
        0 => 0,
        port => port + SENTINEL_PORT_OFFSET,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_port_is_never_one_that_another_server_may_want() {
        assert_eq!([7400, 7401, 7402, 7421, 7422, 40_000].map(usual_port), [0, 7379, 7380, 7399, 0, 0]);
        assert_eq!([7400, 7401, 7421, 7422].map(usual_sentinel_port), [0, 26_379, 26_399, 0]);
    }
}
