//! A server's HTTP port, and the link between its event loop and the [`Gateway`].
//!
//! The gateway's requests to the local node or manager are queued as [`questions`](Web::questions). The event loop
//! passes them on as client requests and returns the replies through [`told`](Web::told).

use super::client_conns::ClientConns;
use super::door::Door;
use super::logging::{self, announce};
use super::net::{Net, NetEvent};
use super::random;
use super::settings::{Port, Values, table};
use crate::certificate::Fingerprint;
use crate::console::CANNOT_LISTEN;
use crate::gateway::http::{Header, Request, Response};
use crate::gateway::{Compat, Gateway, Hosts, Input, Options, Origins, Output, Role};
use crate::machine::Machine;
use crate::node::NodeMetrics;
use crate::redis::session;
use crate::text::host_of;
use crate::types::{ClientId, ConnId, Instant, Now, RequestId};
use crate::wire::client::{ClientReply, ClientRequest};
use crate::wire::hello;
use std::net::SocketAddr;
use std::time::Duration;

/// Default offset of the HTTP port from the native port.
const PORTS_ABOVE: u16 = 1000;
/// Start of the ephemeral ports. One that is free now may already be meant for another process.
const SYSTEM_PORTS: u16 = 32_768;

/// The settings of HTTP.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Settings {
    port: Port,
    /// Those of `--host` and `--http-host`.
    pub(super) names: Vec<String>,
    pub(super) origins: Origins,
    pub(super) compat: Compat,
}

impl Settings {
    /// `native` is where the native protocol listens.
    pub(super) fn of(values: &Values, native: SocketAddr) -> Result<Self, String> {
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
    pub(super) fn addr(&self, native: u16) -> Option<SocketAddr> {
        self.port.addr(usual_port(native))
    }

    /// The names and the address by which clients are told to reach HTTP.
    pub(super) fn addrs(&self) -> Vec<String> {
        self.names.iter().cloned().chain(self.addr(0).map(|addr| addr.to_string())).collect()
    }

    /// Pins the bound address, so that an in-process restart reuses it.
    pub(super) fn stay_at(&mut self, addr: SocketAddr) {
        self.port = Port::Exact(addr);
    }
}

/// The default port for a server with this native port; 0 for a free one.
fn usual_port(native: u16) -> u16 {
    native.checked_add(PORTS_ABOVE).filter(|&port| native > 0 && port < SYSTEM_PORTS).unwrap_or(0)
}

/// The gateway, and the connections of the client inside it.
pub(super) struct Web {
    gateway: Gateway,
    bound: SocketAddr,
    conns: ClientConns,
    /// The server's certificate when those connections were last replaced.
    certificate: Option<Fingerprint>,
    outputs: Vec<Output>,
    questions: Vec<(RequestId, ClientRequest)>,
    /// Upper bound on how long this turn's requests waited during a stall.
    lag_us: u64,
    /// The loop must wake by then, so that stalls are detected.
    look_at: Instant,
}

/// Maximum interval between turns, and so roughly the longest stall that can go undetected.
const LOOK_EVERY: Duration = Duration::from_millis(250);

impl Web {
    /// Listens and announces the address, unless HTTP is off. `native` is the native protocol's address.
    ///
    /// # Errors
    /// The requested address cannot be bound.
    pub(super) fn start(
        settings: &Settings,
        net: &mut Net,
        native: SocketAddr,
        about: impl FnOnce(ClientId) -> Options,
    ) -> Result<Option<Self>, String> {
        let bound = settings.port.bind(usual_port(native.port()), |addr| net.listen_http(addr));
        let bound =
            bound.map_err(|error| format!("{CANNOT_LISTEN} for HTTP: {error}; choose another --http"))?;
        let Some(bound) = bound else { return Ok(None) };
        let id = ClientId(random::id().map_err(|error| format!("no random numbers: {error}"))?);
        let options = about(id);
        let scheme = if net.tls().is_some() { "https" } else { "http" };
        announce(&format_args!("{}: HTTP at {scheme}://{bound}/", options.program));
        let gateway = Gateway::new(options);
        let mut conns = ClientConns::new(gateway.client_id());
        conns.capabilities = hello::INSIDE;
        Ok(Some(Self {
            gateway,
            bound,
            conns,
            certificate: net.tls().map(|tls| tls.certificate().fingerprint),
            outputs: Vec::new(),
            questions: Vec::new(),
            lag_us: 0,
            look_at: Instant(0),
        }))
    }

    /// Where it listens.
    pub(super) fn bound(&self) -> SocketAddr {
        self.bound
    }

    /// Starts a turn. `lag_us` bounds how long its requests have waited, since HTTP carries no send time.
    pub(super) fn begin_turn(&mut self, now: Now, lag_us: u64) {
        self.lag_us = lag_us;
        self.look_at = now.mono.after(LOOK_EVERY);
    }

    /// Handles an event on an HTTP connection or on one of the gateway's client connections.
    pub(super) fn hear(&mut self, net: &mut Net, now: Now, door: &Door, event: NetEvent) {
        let input = match event {
            NetEvent::Asked { conn, mut request } => {
                self.follow_certificate(net, now);
                if let Ok(request) = &mut request {
                    request.is_host_certified = is_host_certified(net, conn, request);
                }
                Input::Asked { conn, caller: door.caller(conn), request, waited_us: self.lag_us }
            }
            event => {
                let gone = if let NetEvent::Closed { conn, .. } = &event { Some(*conn) } else { None };
                match (self.conns.input(net, event), gone) {
                    (Some(input), _) => Input::Client(input),
                    (None, Some(conn)) => Input::Gone { conn },
                    (None, None) => return,
                }
            }
        };
        self.handle(net, now, input);
    }

    /// Passes a reply from the local node or manager to the gateway.
    pub(super) fn told(&mut self, net: &mut Net, now: Now, request: RequestId, message: ClientReply) {
        self.handle(net, now, Input::Told { request, message });
    }

    /// Replaces the names that it answers to.
    pub(super) fn set_hosts(&mut self, hosts: Hosts) {
        self.gateway.set_hosts(hosts);
    }

    /// Says whether the page warns that the cluster is open.
    pub(super) fn set_exposed(&mut self, is_exposed: bool) {
        self.gateway.set_exposed(is_exposed);
    }

    /// Passes on the node's part of `/metrics`.
    pub(super) fn set_node_metrics(&mut self, metrics: NodeMetrics, redis: Option<session::Metrics>) {
        self.gateway.set_node_metrics(metrics, redis);
    }

    /// Drains the requests for the local node or manager, to be sent as [`OWN`](crate::gateway::OWN).
    pub(super) fn questions(&mut self) -> impl Iterator<Item = (RequestId, ClientRequest)> {
        // `/metrics` begins with this request. The client protocol has no place for the count.
        if self.questions.iter().any(|(_, request)| matches!(request, ClientRequest::Process)) {
            self.gateway.set_log_lines_dropped(logging::dropped_lines());
        }
        self.questions.drain(..)
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.gateway.deadline().into_iter().chain([self.look_at]).min()
    }

    /// Ticks the gateway if its deadline has passed.
    pub(super) fn tick(&mut self, net: &mut Net, now: Now) {
        if self.gateway.deadline().is_some_and(|due| due <= now.mono) {
            self.handle(net, now, Input::Tick);
        }
    }

    /// Replaces the client's connections after a renewal, while they carry no call. Other servers refuse requests on
    /// them once the old certificate has ended.
    fn follow_certificate(&mut self, net: &mut Net, now: Now) {
        let certificate = net.tls().map(|tls| tls.certificate().fingerprint);
        if certificate != self.certificate && self.gateway.is_idle() {
            self.certificate = certificate;
            self.conns.close(net).into_iter().for_each(|closed| self.handle(net, now, Input::Client(closed)));
        }
    }

    fn handle(&mut self, net: &mut Net, now: Now, input: Input) {
        let mut outputs = std::mem::take(&mut self.outputs);
        self.gateway.make_room(net.web_room());
        self.gateway.handle(now, input, &mut outputs);
        let mut gone = Vec::new();
        for output in outputs.drain(..) {
            match output {
                // With TLS there are logins, and what a user has seen must not outlast the logout.
                Output::Respond { conn, response } => {
                    net.respond(conn, &Response { is_private: net.tls().is_some(), ..response });
                }
                Output::Stream { conn, bytes } => {
                    if !net.stream(conn, &bytes) {
                        gone.push(conn);
                    }
                }
                Output::Ask { request, message } => self.questions.push((request, message)),
                // Outcomes stay inside the gateway.
                Output::Client(output) => drop(self.conns.carry_out(net, output)),
            }
        }
        self.outputs = outputs;
        for conn in gone {
            self.handle(net, now, Input::Gone { conn });
        }
    }
}

fn is_host_certified(net: &Net, conn: ConnId, request: &Request) -> bool {
    let tls = net.tls().filter(|_| net.proof(conn).is_some_and(|proof| proof.is_encrypted));
    let Some((tls, host)) = tls.zip(request.header(Header::Host)) else { return false };
    str::from_utf8(&host).map(host_of).is_ok_and(|host| {
        let host = host.trim_end_matches('.');
        tls.certificate().names(host) || host.eq_ignore_ascii_case(tls.member_name())
    })
}
