//! A server's HTTP port, and the link between its event loop and the [`Gateway`].
//!
//! The gateway's requests to the local node or manager are queued as [`questions`](Web::questions). The event loop
//! passes them on as client requests and returns the replies through [`told`](Web::told).

use super::args::{At, check_addr};
use super::client_conns::ClientConns;
use super::door::Door;
use super::logging::{self, announce};
use super::net::{Net, NetEvent};
use super::random;
use crate::certificate::Fingerprint;
use crate::gateway::http::{Header, Request, Response};
use crate::gateway::{Compat, Gateway, Hosts, Input, Options, Origins, Output, Role};
use crate::machine::Machine;
use crate::node::NodeMetrics;
use crate::redis::session;
use crate::ring::{Keyspace, KeyspaceSettings};
use crate::text::host_of;
use crate::types::{ClientId, ConnId, Instant, Now, RequestId};
use crate::wire::client::{ClientReply, ClientRequest};
use crate::wire::hello;
use getopts::Matches;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

/// Default offset of the HTTP port from the native port.
const PORTS_ABOVE: u16 = 1000;
/// Start of the ephemeral ports. One that is free now may already be meant for another process.
const SYSTEM_PORTS: u16 = 32_768;

/// The HTTP options of the command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Settings {
    at: At,
    hosts: Vec<String>,
    pub(super) origins: Origins,
    pub(super) compat: Compat,
}

/// Adds the options of HTTP to a server's.
pub(super) fn add_options(options: &mut getopts::Options) {
    options
        .optopt(
            "",
            "http",
            "where to answer HTTP: the page, keys, metrics (127.0.0.1, 1000 above the port of --listen); \
             'off' for nowhere",
            "HOST:PORT|off",
        )
        .optopt(
            "",
            "http-host",
            "names that browsers, proxies and other clients may send as Host, beside localhost, addresses, and \
             over TLS the names in the certificate",
            "NAME[,...]",
        )
        .optopt(
            "",
            "http-origin",
            "origins whose web pages may read and write, as http://localhost:3000 (none)",
            "ORIGIN[,...]",
        )
        .optopt(
            "",
            "http-keyspace",
            "the keyspace of earlier stores' clients, at /?key=, /get and /put (default)",
            "NAME",
        );
}

/// Adds the option that only a storage node has.
pub(super) fn add_role_option(options: &mut getopts::Options) {
    options.optopt(
        "",
        "http-role",
        "how to answer the two-phase-commit store's clients (leader); a follower votes on writes, in the oldest \
         strong keyspace unless --http-keyspace names another",
        "leader|follower",
    );
}

impl Settings {
    pub(super) fn from_matches(matches: &Matches) -> Result<Self, String> {
        let at = At::of_option(matches, "http")?;
        let names = matches.opt_str("http-host").unwrap_or_default();
        let hosts: Vec<String> =
            names.split(',').map(str::trim).filter(|name| !name.is_empty()).map(str::to_owned).collect();
        if hosts.iter().any(|name| name.contains(':') || check_addr(&format!("{name}:1")).is_err()) {
            return Err("--http-host takes names without ports, as in n1.example,n2.example".to_owned());
        }
        let origins = Origins::parse(&matches.opt_str("http-origin").unwrap_or_default()).map_err(|item| {
            format!("--http-origin takes origins without paths or wildcards, as in https://app.example, not {item:?}")
        })?;
        let role = matches.opt_defined("http-role").then(|| matches.opt_str("http-role")).flatten();
        let role = match role.as_deref() {
            None | Some("leader") => Role::Leader,
            Some("follower") if at == At::Off => {
                return Err("a follower needs HTTP; remove --http off".to_owned());
            }
            Some("follower") => Role::Follower,
            Some(other) => return Err(format!("--http-role is leader or follower, not {other:?}")),
        };
        let keyspace = matches.opt_str("http-keyspace");
        if keyspace
            .as_ref()
            .is_some_and(|name| Keyspace::check(name, &KeyspaceSettings::majority(1), 1).is_err())
        {
            return Err(
                "--http-keyspace takes the name of a keyspace; see `gtstore keyspace list`".to_owned()
            );
        }
        Ok(Self { at, hosts, origins, compat: Compat { role, keyspace: keyspace.unwrap_or_default() } })
    }

    /// The names and the address by which clients are told to reach HTTP.
    pub(super) fn addrs(&self) -> Vec<String> {
        self.at.addr().iter().map(SocketAddr::to_string).chain(self.hosts.iter().cloned()).collect()
    }

    /// Pins the bound address, so that an in-process restart reuses it.
    pub(super) fn stay_at(&mut self, addr: SocketAddr) {
        self.at = At::Addr(addr);
    }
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
        about: impl FnOnce(Hosts, ClientId) -> Options,
    ) -> Result<Option<Self>, String> {
        let bound = match settings.at {
            At::Off => return Ok(None),
            At::Addr(addr) => net.listen_http(addr),
            At::Usual => {
                let port = native.port().checked_add(PORTS_ABOVE).filter(|&port| port < SYSTEM_PORTS);
                let loopback = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
                net.listen_http(loopback(port.unwrap_or(0))).or_else(|_| net.listen_http(loopback(0)))
            }
        };
        let bound =
            bound.map_err(|error| format!("cannot listen for HTTP: {error}; choose another --http"))?;
        let id = ClientId(random::id().map_err(|error| format!("no random numbers: {error}"))?);
        let options = about(Hosts::new(settings.hosts.iter().cloned()), id);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_for_browsers_have_no_ports() {
        let mut options = getopts::Options::new();
        add_options(&mut options);
        let hosts = |names: &str| {
            let matches = options.parse(["--http-host", names]).unwrap();
            Settings::from_matches(&matches).map(|settings| settings.hosts)
        };
        assert_eq!(hosts("n1.example, n2"), Ok(vec!["n1.example".to_owned(), "n2".to_owned()]));
        for wrong in ["n1:1", "n1.example,n2:8401", "n 1"] {
            assert!(hosts(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_role_or_keyspace_that_cannot_work_is_refused_at_the_start() {
        let mut options = getopts::Options::new();
        add_options(&mut options);
        add_role_option(&mut options);
        for wrong in ["--http-role voter", "--http-role follower --http off", "--http-keyspace a/b"] {
            assert!(Settings::from_matches(&options.parse(wrong.split(' ')).unwrap()).is_err(), "{wrong}");
        }
    }
}
