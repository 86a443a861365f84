//! Where a server listens and is reached: addresses whose port may be left out, and what follows from `--host`.
//!
//! Without `--host`, HTTP and Redis stay on loopback whatever `--listen` says, also with `--tls`. A server with
//! certificates may belong to a cluster that still serves clients without a login, and it learns that only after it has
//! bound its ports.

use super::addr::{Addr, ip_of};
use super::row::{Setting, Value};
use super::{Server, Values, table};
use crate::args::MANAGER_PORT;
use gtstore_access::{AccessList, Exposure};
use gtstore_protocol::limits::NODE_PORT;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

/// Where a further port of a server listens, such as that for HTTP.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Port {
    /// Listen on this IP address, at the default port derived from the native one, or at a free port if that is taken.
    Usual(SocketAddr),
    Exact(SocketAddr),
    Off,
}

impl Addr {
    /// The machine that `--host` names, without a port.
    pub(crate) fn of_machine(values: &Values) -> Option<Self> {
        values.text(&table::HOST).map(|host| Self { host, port: None })
    }

    /// The address to listen on. Resolving a name may block.
    pub(super) fn resolve(&self, setting: &Setting, port: u16) -> Result<SocketAddr, String> {
        let (name, text) = (setting.name, self.or_port(port));
        let found =
            text.to_socket_addrs().map_err(|error| format!("--{name}: cannot resolve '{self}': {error}"))?;
        best_to_listen_on(found).ok_or_else(|| format!("--{name}: '{self}' has no address"))
    }
}

impl Port {
    /// Reads `--http`, `--redis` or a given `--sentinel`, for a server whose native port listens on `native`.
    pub(crate) fn of(values: &Values, setting: &Setting, native: SocketAddr) -> Result<Self, String> {
        match values.addr(setting) {
            Some(addr) if addr.port.is_some() => addr.resolve(setting, 0).map(Self::Exact),
            Some(addr) => addr.resolve(setting, 0).map(Self::Usual),
            None if values.value(setting) == Some(Value::Off) => Ok(Self::Off),
            None if values.is_given(&table::HOST) => Ok(Self::Usual(native)),
            None => Ok(Self::Usual((Ipv4Addr::LOCALHOST, 0).into())),
        }
    }

    /// The address that is tried first, given the usual port. Port 0 stands for a free one.
    pub(crate) fn addr(self, usual_port: u16) -> Option<SocketAddr> {
        match self {
            Self::Usual(mut addr) => {
                addr.set_port(usual_port);
                Some(addr)
            }
            Self::Exact(addr) => Some(addr),
            Self::Off => None,
        }
    }

    /// Listens, unless the port is off, and returns the bound address.
    pub(crate) fn bind(
        self,
        usual_port: u16,
        mut listen: impl FnMut(SocketAddr) -> io::Result<SocketAddr>,
    ) -> io::Result<Option<SocketAddr>> {
        let mut at = |port| self.addr(port).map(&mut listen).transpose();
        at(usual_port).or_else(|error| if matches!(self, Self::Usual(_)) { at(0) } else { Err(error) })
    }
}

/// Where the native protocol listens.
pub(crate) fn listen(values: &Values) -> Result<SocketAddr, String> {
    let port = match values.server() {
        Server::Manager | Server::Serve => MANAGER_PORT,
        Server::Node => NODE_PORT,
    };
    if let Some(addr) = values.addr(&table::LISTEN) {
        return addr.resolve(&table::LISTEN, port);
    }
    Ok(SocketAddr::new(interface(values.text(&table::HOST).as_deref()), port))
}

/// The exposure of a server that will listen on `addrs`.
///
/// # Errors
/// The server may not listen there without `--tls`. With `--tls`, only its access list can tell.
pub(crate) fn exposure(
    values: &Values,
    addrs: impl IntoIterator<Item = SocketAddr>,
) -> Result<Exposure, String> {
    let exposure = Exposure::new(values.flag(&table::OPEN), addrs);
    if values.path(&table::TLS).is_none() {
        exposure.check(&AccessList::open())?;
    }
    Ok(exposure)
}

/// The interface on which a server listens that others reach as `host`.
pub(super) fn interface(host: Option<&str>) -> IpAddr {
    match host.filter(|&host| host != "localhost").map(ip_of) {
        None => Ipv4Addr::LOCALHOST.into(),
        Some(Some(ip)) if ip.is_loopback() => ip,
        Some(Some(IpAddr::V6(_))) => Ipv6Addr::UNSPECIFIED.into(),
        Some(Some(IpAddr::V4(_)) | None) => Ipv4Addr::UNSPECIFIED.into(),
    }
}

/// Picks the address to listen on from a name's addresses: 127.0.0.1 if present, otherwise the first. `localhost` may
/// resolve to `::1` first, but all defaults dial 127.0.0.1.
pub(super) fn best_to_listen_on(found: impl Iterator<Item = SocketAddr>) -> Option<SocketAddr> {
    found.min_by_key(|addr| addr.ip() != Ipv4Addr::LOCALHOST)
}
