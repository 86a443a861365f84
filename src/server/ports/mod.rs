//! Starts the [`Service`] of either server, with its listener and threads. `serve` runs it.
//!
//! | file | owns |
//! |---|---|
//! | `web` | the settings and the listener of HTTP |
//! | `direct_conns` | the gateway's connections for an operator's requests and for Redis commands |
//! | `checkers` | the threads that check passwords |

pub(crate) mod checkers;
mod direct_conns;
pub(crate) mod web;

use crate::{audit, settings};
use checkers::Checkers;
use direct_conns::DirectConns;
use gtstore_net::client_conns::ClientConns;
use gtstore_net::sockets::Net;
use gtstore_net::watch_conn::WatchConn;
use gtstore_ports::door::{self, Door};
use gtstore_ports::redis;
use gtstore_ports::service::{Output, Service};
use gtstore_protocol::certificate::Fingerprint;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::wire::hello;
use std::path::Path;
use web::Web;

/// What the service needs of the operating system, apart from sockets.
pub(crate) struct Ports {
    /// `None` without `--tls`.
    pub(crate) checkers: Option<Checkers>,
    /// The connections of the gateway's client.
    pub(crate) conns: Option<ClientConns>,
    /// The connection by which a manager's gateway watches.
    pub(crate) watch_conn: Option<WatchConn>,
    pub(crate) direct_conns: DirectConns,
    /// The server's certificate when those connections were last replaced.
    pub(crate) certificate: Option<Fingerprint>,
    /// Kept for its allocation.
    pub(crate) outputs: Vec<Output>,
}

impl Ports {
    /// Makes the service. Opens the audit in `data_dir` and starts the threads, if `net` has TLS.
    pub(crate) fn start(
        net: &Net,
        data_dir: &Path,
        server: settings::Server,
        web: Option<Web>,
        redis: Option<redis::Port>,
    ) -> Result<(Self, Service), String> {
        let start = |_| {
            audit::start(data_dir)?;
            Checkers::start(&net.waker())
                .map_err(|error| format!("cannot start the threads for passwords: {error}"))
        };
        let checkers = net.tls().map(start).transpose()?;
        let mut door = Door::new(door::Options {
            has_tls: net.tls().is_some(),
            holds_keys: server == settings::Server::Node,
            audit: audit::record,
            planted: Planted::NONE,
        });
        net.tls().iter().for_each(|tls| door.set_member_name(tls.member_name()));
        let mut conns = web.as_ref().map(|web| ClientConns::new(web.gateway.client_id()));
        conns.iter_mut().for_each(|conns| conns.capabilities = hello::INSIDE);
        let watch_conn = web.as_ref().map(|web| WatchConn::new(web.gateway.client_id()));
        let ports = Self {
            checkers,
            conns,
            watch_conn,
            direct_conns: DirectConns::default(),
            certificate: certificate_of(net),
            outputs: Vec::new(),
        };
        Ok((ports, Service::new(door, web.map(|web| (web.gateway, web.bound)), redis)))
    }
}

pub(crate) fn certificate_of(net: &Net) -> Option<Fingerprint> {
    net.tls().map(|tls| tls.certificate().fingerprint)
}
