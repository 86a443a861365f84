//! The hosts and addresses that settings hold.

use crate::args::{MANAGER_PORT, with_default_port};
use crate::certs::machine_name;
use gtstore_access::certs::check_host;
use gtstore_protocol::text::host_of;
use std::fmt;
use std::net::IpAddr;

/// `HOST[:PORT]`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Addr {
    pub(super) host: String,
    pub(super) port: Option<u16>,
}

impl Addr {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let whole = with_default_port(text, MANAGER_PORT)?;
        let port = whole.rsplit(':').next().filter(|_| whole == text).and_then(|port| port.parse().ok());
        Ok(Self { host: host_of(&whole).to_owned(), port })
    }

    /// Parses an address that others must be able to dial. A wildcard address and port 0 are refused.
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

    /// `HOST:PORT`, with this port unless it has its own.
    pub(crate) fn or_port(&self, port: u16) -> String {
        format!("{}:{}", self.host, self.port.unwrap_or(port))
    }
}

impl fmt::Display for Addr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.host)?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

/// Validates `--host`, and returns it in the form used in an address. The name is not resolved, because a container's
/// name may not be in DNS yet.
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

pub(super) fn ip_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}
