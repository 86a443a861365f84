//! Where a server listens and is reached: addresses whose port may be left out, and what follows from `--host`.
//!
//! Without `--host`, HTTP and Redis stay on loopback whatever `--listen` says, also with `--tls`. A server with
//! certificates may belong to a cluster that still serves clients without a login, and it learns that only after it has
//! bound its ports.

use super::row::{Setting, Value};
use super::{Server, Values, table};
use crate::limits::NODE_PORT;
use crate::shell::args::{MANAGER_PORT, with_default_port};
use crate::shell::certs::machine_name;
use crate::text::host_of;
use gtstore_cluster::access::certs::check_host;
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};

/// `HOST[:PORT]`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Addr {
    host: String,
    port: Option<u16>,
}

/// Where a further port of a server listens, such as that for HTTP.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Port {
    /// On this address, at the port that follows from the native one. If that is taken, at a free one.
    Usual(SocketAddr),
    Exact(SocketAddr),
    Off,
}

impl Addr {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let whole = with_default_port(text, MANAGER_PORT)?;
        let port = whole.rsplit(':').next().filter(|_| whole == text).and_then(|port| port.parse().ok());
        Ok(Self { host: host_of(&whole).to_owned(), port })
    }

    /// Refuses what nobody can dial.
    pub(super) fn parse_reachable(text: &str) -> Result<Self, String> {
        let addr = Self::parse(text)?;
        if ip_of(&addr.host).is_some_and(|ip| ip.is_unspecified()) {
            return Err(format!("'{text}' is no address to reach anybody at: name this machine, as in db1"));
        }
        if addr.port == Some(0) {
            return Err(format!(
                "'{text}' has port 0, at which nobody is reached: name the port listened on"
            ));
        }
        Ok(addr)
    }

    /// The machine that `--host` names, without a port.
    pub(crate) fn of_machine(values: &Values) -> Option<Self> {
        values.text(&table::HOST).map(|host| Self { host, port: None })
    }

    /// `HOST:PORT`, with this port unless it has its own.
    pub(crate) fn or_port(&self, port: u16) -> String {
        format!("{}:{}", self.host, self.port.unwrap_or(port))
    }

    /// The address to listen on. Resolving a name may block.
    fn resolve(&self, setting: &Setting, port: u16) -> Result<SocketAddr, String> {
        let (name, text) = (setting.name, self.or_port(port));
        let found =
            text.to_socket_addrs().map_err(|error| format!("--{name}: cannot resolve '{self}': {error}"))?;
        best_to_listen_on(found).ok_or_else(|| format!("--{name}: '{self}' has no address"))
    }
}

impl fmt::Display for Addr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.host)?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl Port {
    /// Reads `--http` or `--redis`, for a server whose native port listens on `native`.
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
        Server::Manager => MANAGER_PORT,
        Server::Node => NODE_PORT,
    };
    if let Some(addr) = values.addr(&table::LISTEN) {
        return addr.resolve(&table::LISTEN, port);
    }
    let host = values.text(&table::HOST).filter(|host| host != "localhost");
    let ip = match host.as_deref().map(ip_of) {
        None => Ipv4Addr::LOCALHOST.into(),
        Some(Some(ip)) if ip.is_loopback() => ip,
        Some(Some(IpAddr::V6(_))) => Ipv6Addr::UNSPECIFIED.into(),
        Some(Some(IpAddr::V4(_)) | None) => Ipv4Addr::UNSPECIFIED.into(),
    };
    Ok(SocketAddr::new(ip, port))
}

/// Checks `--host`, and spells it as in an address. It is not resolved: a container's name may not be known yet.
pub(super) fn machine(text: &str) -> Result<String, String> {
    let host = match ip_of(text) {
        Some(IpAddr::V6(ip)) => format!("[{ip}]"),
        None if text == "auto" => match machine_name() {
            name if name.is_empty() || name.starts_with("localhost") => {
                return Err("this machine has no host name for 'auto': give its name or address".to_owned());
            }
            name => name,
        },
        Some(IpAddr::V4(_)) | None => text.to_lowercase(),
    };
    if Addr::parse_reachable(&host)?.port.is_some() {
        return Err(format!("'{text}' has a port: name the machine alone, and another port with --listen"));
    }
    check_host(host.trim_matches(['[', ']'])).map(|()| host)
}

fn ip_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// The first address of a name. But `localhost` may have `::1` first, and every default names 127.0.0.1.
pub(super) fn best_to_listen_on(found: impl Iterator<Item = SocketAddr>) -> Option<SocketAddr> {
    found.min_by_key(|addr| addr.ip() != Ipv4Addr::LOCALHOST)
}
