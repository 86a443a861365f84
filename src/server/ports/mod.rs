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
use gtstore_ports::auth::{self, Authenticator};
use gtstore_ports::redis;
use gtstore_ports::service::{Output, Service};
use gtstore_protocol::certificate::Fingerprint;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::wire::hello;
use std::path::Path;
use web::Web;

/// What the service needs of the operating system, apart from sockets.
pub(crate) struct Ports {
    /// The threads that check passwords; `None` without `--tls`.
    pub(crate) checkers: Option<Checkers>,
    /// The connections of the gateway's client.
    pub(crate) conns: Option<ClientConns>,
    /// The connection over which a manager's HTTP gateway watches keys at a node.
    pub(crate) watch_conn: Option<WatchConn>,
    pub(crate) direct_conns: DirectConns,
    /// The fingerprint of the server's certificate when the gateway's connections were last reopened.
    pub(crate) certificate: Option<Fingerprint>,
    /// A buffer for the service's outputs, kept to reuse its allocation.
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
        let mut auth = Authenticator::new(auth::Options {
            has_tls: net.tls().is_some(),
            holds_keys: server == settings::Server::Node,
            audit: audit::record,
            planted: Planted::NONE,
        });
        net.tls().iter().for_each(|tls| auth.set_member_name(tls.member_name()));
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
        Ok((ports, Service::new(auth, web.map(|web| (web.gateway, web.bound)), redis)))
    }
}

pub(crate) fn certificate_of(net: &Net) -> Option<Fingerprint> {
    net.tls().map(|tls| tls.certificate().fingerprint)
}
