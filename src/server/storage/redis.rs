//! A node's Redis port: its settings and its listener.

use crate::console::CANNOT_LISTEN;
use crate::process;
use crate::settings::{Addr, Port, Values, table};
use gtstore_net::sockets::Net;
use gtstore_net::{clock, random};
use gtstore_ports::redis::session::{self, Order, Sessions};
use gtstore_ports::redis::{self, Usage, run};
use gtstore_protocol::limits::NODE_PORT;
use gtstore_protocol::ring::Durability;
use gtstore_protocol::text::host_of;
use gtstore_protocol::types::ClientId;
use std::net::SocketAddr;
use std::ops::Range;

/// The default Redis ports: 7379 for native port 7401, and so on. The range ends below the manager's port, so that a
/// node never takes a port that is meant for another server.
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
    /// Reads the Redis settings. `native` is the address on which the native protocol listens.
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

    /// The advertised and listening addresses of the Redis port, whose hosts the certificate should contain.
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

/// A node's Redis port. If it is turned off, it has no addresses and runs only the Redis commands that come over HTTP.
pub(super) struct Redis {
    pub(super) port: redis::Port,
    pub(super) bound: Option<SocketAddr>,
    /// The address that is advertised to Redis clients; `None` if the port is off.
    pub(super) addr: Option<String>,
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
        let addr = bound.map(|bound| settings.advertised(bound, outer));
        let chance = || random::id().map_err(|error| format!("no random numbers: {error}"));
        let (durability, order, pid) = (settings.durability, settings.order, std::process::id());
        let options = session::Options {
            bound: bound.unwrap_or(SocketAddr::from(([0; 4], 0))),
            addr: addr.clone().unwrap_or_default(),
            durability,
            order,
            pid,
            run_id: chance()?,
        };
        let runner = run::Runner::new(run::Options { id: ClientId(chance()?), durability });
        let usage = Usage { cpu_us: process::cpu_us, resident_bytes: process::resident_bytes };
        let port = redis::Port::new(Sessions::new(options, clock::mono()), runner, usage);
        Ok(Self { port, bound, addr })
    }
}

/// The default port for a node with this native port; 0 for a free one.
fn usual_port(native: u16) -> u16 {
    native.checked_sub(NODE_PORT).and_then(|at| USUAL_PORTS.clone().nth(at.into())).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_port_is_never_one_that_another_server_may_want() {
        assert_eq!([7400, 7401, 7402, 7421, 7422, 40_000].map(usual_port), [0, 7379, 7380, 7399, 0, 0]);
    }
}
