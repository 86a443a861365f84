//! Runs the [`Service`] of either server on its sockets and threads. It decides nothing.
//!
//! | file | owns |
//! |---|---|
//! | `web` | the settings and the listener of HTTP |
//! | `checkers` | the threads that check passwords |
//! | `asked` | the facts that go with a request about access |

mod asked;
mod checkers;
pub(crate) mod web;

use crate::audit;
use crate::server::Turn;
use checkers::Checkers;
use gtstore_cluster::access::AccessList;
use gtstore_net::client_conns::ClientConns;
use gtstore_net::sockets::{Flow, Net, NetEvent};
use gtstore_ports::door::{self, Door};
use gtstore_ports::redis;
use gtstore_ports::redis::session::Wish;
use gtstore_ports::service::{Context, Output, Service};
use gtstore_protocol::certificate::Fingerprint;
use gtstore_protocol::mutant::Planted;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{ConnId, Now, RequestId};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::hello;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use web::Web;

/// The service, and what it needs of the operating system.
pub(crate) struct Ports {
    pub(crate) service: Service,
    /// Where HTTP listens.
    pub(crate) http: Option<SocketAddr>,
    /// `None` without `--tls`.
    checkers: Option<Checkers>,
    /// The connections of the gateway's client.
    conns: Option<ClientConns>,
    /// The server's certificate when those connections were last replaced.
    certificate: Option<Fingerprint>,
    outputs: Vec<Output>,
}

impl Ports {
    /// Opens the audit in `data_dir` and starts the threads, if `net` has TLS.
    pub(crate) fn start(
        net: &Net,
        data_dir: &Path,
        holds_keys: bool,
        web: Option<Web>,
        redis: Option<redis::Port>,
    ) -> Result<Self, String> {
        let start = |_| {
            audit::start(data_dir)?;
            Checkers::start(&net.waker())
                .map_err(|error| format!("cannot start the threads for passwords: {error}"))
        };
        let options = door::Options {
            has_tls: net.tls().is_some(),
            holds_keys,
            audit: audit::record,
            planted: Planted::NONE,
        };
        let (gateway, http) = web.map(|web| (web.gateway, web.bound)).unzip();
        let mut conns = gateway.as_ref().map(|gateway| ClientConns::new(gateway.client_id()));
        conns.iter_mut().for_each(|conns| conns.capabilities = hello::INSIDE);
        Ok(Self {
            service: Service::new(Door::new(options), gateway, redis),
            http,
            checkers: net.tls().map(start).transpose()?,
            conns,
            certificate: certificate_of(net),
            outputs: Vec::new(),
        })
    }

    /// Puts an access list in force.
    pub(crate) fn set_list(&mut self, net: &mut Net, now: Now, list: &Arc<AccessList>, is_exposed: bool) {
        self.run(net, now, |service, cx| service.set_list(cx, Arc::clone(list), is_exposed));
    }

    /// Leaves in the turn only the events that may pass. `table` names keyspaces for the audit.
    pub(crate) fn begin_turn(&mut self, net: &mut Net, table: Option<&Table>, turn: &mut Turn) {
        let checked: Vec<_> = self.checkers.iter().flat_map(Checkers::finished).collect();
        self.run(net, turn.now, |service, cx| {
            service.begin_turn(cx, table, &checked, turn.lag_us, &mut turn.net);
        });
    }

    /// Handles an event that is not for the machine: of HTTP, of Redis, or of the gateway's client.
    pub(crate) fn hear(&mut self, net: &mut Net, now: Now, event: NetEvent) {
        let closed = if let NetEvent::Closed { conn, .. } = event { Some(conn) } else { None };
        match event {
            NetEvent::Redis { conn, event } => self.service.redis(now, conn, event),
            NetEvent::Asked { conn, mut request } => {
                self.follow_certificate(net, now);
                if let Ok(request) = &mut request {
                    request.is_host_certified = web::is_host_certified(net, conn, request);
                }
                self.run(net, now, |service, cx| service.asked(cx, conn, request));
            }
            event => match (self.conns.as_mut().and_then(|conns| conns.input(net, event)), closed) {
                (Some(input), _) => self.run(net, now, |service, cx| service.client(cx, input)),
                (None, Some(conn)) => self.run(net, now, |service, cx| service.closed(cx, conn)),
                (None, None) => {}
            },
        }
    }

    pub(crate) fn tick(&mut self, net: &mut Net, now: Now) {
        self.run(net, now, Service::tick);
    }

    /// Passes on the machine's reply to a request of the service.
    pub(crate) fn told(
        &mut self,
        net: &mut Net,
        now: Now,
        conn: ConnId,
        request: RequestId,
        reply: &ClientReply,
    ) {
        self.run(net, now, |service, cx| service.told(cx, conn, request, reply));
    }

    /// Queues the turn's Redis replies on their connections.
    pub(crate) fn end_turn(&mut self, net: &mut Net, now: Now) {
        self.run(net, now, Service::end_turn);
        self.service.flush(|conn, replies, wish| match wish {
            Wish::Read => net.send_redis(conn, replies, Flow::Reads),
            Wish::Wait => net.send_redis(conn, replies, Flow::Waits),
            Wish::End => net.send_redis(conn, replies, Flow::Ends),
            Wish::Close => {
                net.close(conn);
                false
            }
        });
    }

    /// Replaces the client's connections after a renewal, while they carry no call. Other servers refuse requests on
    /// them once the old certificate has ended.
    fn follow_certificate(&mut self, net: &mut Net, now: Now) {
        if certificate_of(net) != self.certificate && self.service.is_http_idle() {
            self.certificate = certificate_of(net);
            for closed in self.conns.as_mut().map(|conns| conns.close(net)).unwrap_or_default() {
                self.run(net, now, |service, cx| service.client(cx, closed));
            }
        }
    }

    /// Calls the service, and carries out its outputs.
    fn run(&mut self, net: &mut Net, now: Now, call: impl FnOnce(&mut Service, &mut Context<'_>)) {
        let (proof, http_room) = (&|conn| net.proof(conn), net.web_room());
        call(&mut self.service, &mut Context { now, proof, http_room, out: &mut self.outputs });
        if !self.outputs.is_empty() {
            self.carry_out(net, now);
        }
    }

    fn carry_out(&mut self, net: &mut Net, now: Now) {
        let mut closed = Vec::new();
        for output in self.outputs.drain(..) {
            match output {
                Output::Door(output) => carry_out_door(net, self.checkers.as_ref(), output),
                Output::Respond { conn, response } => net.respond(conn, &response),
                Output::Stream { conn, bytes } => closed.extend((!net.stream(conn, &bytes)).then_some(conn)),
                // Outcomes stay inside the gateway.
                Output::Client(output) => drop(self.conns.as_mut().map(|conns| conns.carry_out(net, output))),
            }
        }
        closed.into_iter().for_each(|conn| self.run(net, now, |service, cx| service.closed(cx, conn)));
    }
}

fn carry_out_door(net: &mut Net, checkers: Option<&Checkers>, output: door::Output) {
    use door::Output;
    match output {
        Output::SetClosed(is_closed) => net.set_closed(is_closed),
        Output::Admit(conn) => net.admit(conn),
        Output::Dismiss(conn) => net.dismiss(conn),
        Output::TurnAway { conn, why } if why.may_pass() => net.turn_away_busy(conn, why.to_string()),
        Output::TurnAway { conn, why } => net.turn_away(conn, why.to_string()),
        Output::End { conn, why } => net.end(conn, &why),
        Output::Refuse { conn, request, message } => drop(net.send(conn, request, &message)),
        Output::Check { by, hash, password } => {
            if let Some(checkers) = checkers {
                checkers.begin(by, hash, password);
            }
        }
        // The service has taken these.
        Output::LoggedIn { .. } | Output::NewCallers => {}
    }
}

fn certificate_of(net: &Net) -> Option<Fingerprint> {
    net.tls().map(|tls| tls.certificate().fingerprint)
}
