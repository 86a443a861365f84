//! A server's HTTP port: its settings and its listener.

use crate::console::CANNOT_LISTEN;
use crate::logging::announce;
use crate::settings::{Port, Server, Values, table};
use gtstore_net::random;
use gtstore_net::sockets::Net;
use gtstore_ports::gateway::{Compat, Gateway, Hosts, Options, Origins, Role};
use gtstore_protocol::http::{Header, Request};
use gtstore_protocol::text::host_of;
use gtstore_protocol::types::{ClientId, ConnId};
use std::net::SocketAddr;

/// Default offset of the HTTP port from the native port.
const PORTS_ABOVE: u16 = 1000;
/// The first ephemeral port. A default HTTP port is never derived in the ephemeral range, because a port there that is
/// free now may already be meant for another process.
const SYSTEM_PORTS: u16 = 32_768;

/// The settings of HTTP.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Settings {
    port: Port,
    /// The host names given by `--host` and `--http-host`.
    pub(crate) names: Vec<String>,
    origins: Origins,
    compat: Compat,
}

impl Settings {
    /// Reads the HTTP settings. `native` is the address on which the native protocol listens.
    pub(crate) fn of(values: &Values, native: SocketAddr) -> Result<Self, String> {
        let port = Port::of(values, &table::HTTP, native)?;
        let role = if values.is(&table::HTTP_ROLE, "follower") { Role::Follower } else { Role::Leader };
        if role == Role::Follower && port == Port::Off {
            return Err("a follower needs HTTP; remove --http off".to_owned());
        }
        Ok(Self {
            port,
            names: values.text(&table::HOST).into_iter().chain(values.list(&table::HTTP_HOST)).collect(),
            origins: Origins::parse(&values.list(&table::HTTP_ORIGIN).join(","))?,
            compat: Compat { role, keyspace: values.text(&table::HTTP_KEYSPACE).unwrap_or_default() },
        })
    }

    /// The address that is tried first by a server with this native port.
    pub(crate) fn addr(&self, native: u16) -> Option<SocketAddr> {
        self.port.addr(usual_port(native))
    }

    /// The names and the address by which clients are told to reach HTTP.
    pub(crate) fn addrs(&self) -> Vec<String> {
        self.names.iter().cloned().chain(self.addr(0).map(|addr| addr.to_string())).collect()
    }

    /// Pins the bound address, so that an in-process restart reuses it.
    pub(crate) fn stay_at(&mut self, addr: SocketAddr) {
        self.port = Port::Exact(addr);
    }
}

/// The default port for a server with this native port; 0 for a free one.
fn usual_port(native: u16) -> u16 {
    native.checked_add(PORTS_ABOVE).filter(|&port| native > 0 && port < SYSTEM_PORTS).unwrap_or(0)
}

/// A listening HTTP port and its gateway.
pub(crate) struct Web {
    pub(super) gateway: Gateway,
    pub(crate) bound: SocketAddr,
}

impl Web {
    /// Listens and announces the address, unless HTTP is off. `native` is the native protocol's address. `seeds` and
    /// `hosts` are as in [`Options`].
    ///
    /// # Errors
    /// The requested address cannot be bound.
    pub(crate) fn start(
        settings: &Settings,
        net: &mut Net,
        (server, native): (Server, SocketAddr),
        seeds: Vec<String>,
        hosts: Hosts,
    ) -> Result<Option<Self>, String> {
        let bound = settings.port.bind(usual_port(native.port()), |addr| net.listen_http(addr));
        let bound =
            bound.map_err(|error| format!("{CANNOT_LISTEN} for HTTP: {error}; choose another --http"))?;
        let Some(bound) = bound else { return Ok(None) };
        let random = || random::id().map_err(|error| format!("no random numbers: {error}"));
        let options = Options {
            program: server.name(),
            holds_keys: server == Server::Node,
            seeds,
            hosts,
            origins: settings.origins.clone(),
            compat: settings.compat.clone(),
            id: ClientId(random()?),
        };
        let scheme = if net.tls().is_some() { "https" } else { "http" };
        announce(&format_args!("{}: HTTP at {scheme}://{bound}/", options.program));
        Ok(Some(Self { gateway: Gateway::new(options).with_seed([random()?, random()?]), bound }))
    }
}

pub(crate) fn is_host_certified(net: &Net, conn: ConnId, request: &Request) -> bool {
    let tls = net.tls().filter(|_| net.proof(conn).is_some_and(|proof| proof.is_encrypted));
    let Some((tls, host)) = tls.zip(request.header(Header::Host)) else { return false };
    str::from_utf8(&host).map(host_of).is_ok_and(|host| {
        let host = host.trim_end_matches('.');
        tls.certificate().names(host) || host.eq_ignore_ascii_case(tls.member_name())
    })
}
