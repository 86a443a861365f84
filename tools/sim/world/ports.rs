//! Runs each node's [`Service`], which has the authenticator, the gateway, the Redis port and the watches. This file
//! stands in for `src/server/serve.rs`, and keeps the order of a real turn:
//!
//! ```text
//! hear_clients    the events of `sockets` pass the authenticator, and go to the service or the node
//! advance_ports   the service's requests go to the node, which ends its turn; again, until there are none
//! flush_ports     replies go to `sockets`, and the next deadline is scheduled
//! ```
//! A node's ports take no turn before their first use, and creating them draws no random number. So they cost a
//! scenario without such clients no time, and do not change its runs.

use super::sockets::{BOUND, Received};
use super::{What, World};
use crate::process::{ProcId, Running};
use crate::resp;
use gtstore_access::PasswordHash;
use gtstore_access::audit::Entry;
use gtstore_engine::testing::Rng;
use gtstore_node::io::Input;
use gtstore_ports::auth::{self, Authenticator, Checker};
use gtstore_ports::gateway::{self, Compat, Gateway, Hosts, Origins};
use gtstore_ports::redis::session::{self, ConnAction, Order, Sessions};
use gtstore_ports::redis::{self, Usage, run};
use gtstore_ports::service::{Context, Output, Question, Service};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::ring::{Durability, Placement};
use gtstore_protocol::transport::{NetEvent, Unsent};
use gtstore_protocol::types::{ClientId, ConnId};
use gtstore_protocol::wire::client::{ClientReply, DATA_REQUEST};
use gtstore_protocol::wire::local::LocalRequest;
use std::collections::VecDeque;

/// The longest that the check of a password takes, in microseconds.
const CHECK_US_MAX: u64 = 60_000;
/// The bytes that HTTP connections may buffer, which is more than any scenario sends.
const HTTP_ROOM: usize = 1 << 30;

/// The settings of the ports of all nodes that start from now on.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PortOptions {
    /// Whether clients must log in.
    pub(crate) has_tls: bool,
    /// The function that receives the entries of the audit.
    pub(crate) audit: Option<fn(Entry)>,
    /// The number of keys from which a flush replaces its keyspace, if it is not the usual one.
    pub(crate) replaced_keys_min: Option<u64>,
    /// The placement of the Redis databases that the nodes create.
    pub(crate) placement: Placement,
    /// Whether each node has a Redis address of its own, and tells its peers. Sentinels can then name each other.
    pub(crate) is_advertised: bool,
}

impl PortOptions {
    /// The Redis address of the node with this name, if it is advertised.
    pub(crate) fn redis_addr(self, name: &str) -> Option<String> {
        self.is_advertised.then(|| format!("{name}:{}", BOUND.port()))
    }
}

/// The ports of one incarnation of a node.
pub(crate) struct Ports {
    service: Service,
    is_used: bool,
    /// The node's lapses at the end of the ports' last turn.
    lapses: Option<u64>,
    /// The events of clients' connections for the next turn.
    pub(super) events: Vec<NetEvent>,
    /// The requests that the service has passed on, and that the node has not got yet.
    questions: VecDeque<Input>,
    checks: Vec<PasswordCheck>,
    /// The simulation time of the earliest turn that is scheduled for a deadline.
    wake_us: Option<u64>,
    /// How many pages of keys the node has listed for the ports.
    pub(crate) pages: usize,
}

/// A check of a password that is in progress.
struct PasswordCheck {
    by: Checker,
    is_right: bool,
    done_us: u64,
}

impl Ports {
    pub(super) fn set_budget(&mut self, budget: Budget) {
        self.service.set_budget(budget);
    }
}

impl std::fmt::Debug for Ports {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Ports").finish_non_exhaustive()
    }
}

impl World {
    /// Creates the ports of a node that has just started.
    pub(crate) fn open_ports(&mut self, proc: ProcId) {
        let (process, options) = (&mut self.procs[proc.0], self.port_options);
        // The ids differ for each seed, process and incarnation.
        let mut rng = Rng::new((process.clock_base_us << 32) ^ ((proc.0 as u64) << 20) ^ process.life);
        let auth = Authenticator::new(auth::Options {
            has_tls: options.has_tls,
            holds_keys: true,
            audit: options.audit.unwrap_or(drop),
            planted: self.setup.planted,
        });
        let gateway = Gateway::new(gateway::Options {
            program: "gtstore-storage",
            holds_keys: true,
            seeds: vec!["manager".to_owned()],
            hosts: Hosts::default(),
            origins: Origins::default(),
            compat: Compat::default(),
            id: ClientId(rng.any_u128()),
        });
        let sessions = session::Options {
            bound: BOUND,
            addr: options.redis_addr(&process.name).unwrap_or_else(|| BOUND.to_string()),
            durability: Durability::Sync,
            order: Order::All,
            is_cluster: true,
            sentinel: session::SentinelOptions::default(),
            pid: 1,
            run_id: rng.any_u128(),
        };
        let mut port = redis::Port::new(
            Sessions::new(sessions, process.now(self.now_us).mono),
            run::Runner::new(run::Options {
                id: ClientId(rng.any_u128()),
                durability: Durability::Sync,
                placement: options.placement,
            }),
            Usage { cpu_us: || (0, 0), resident_bytes: || 0 },
        );
        port.replaced_keys_min = options.replaced_keys_min.unwrap_or(port.replaced_keys_min);
        process.ports = Some(Box::new(Ports {
            service: Service::new(auth, Some((gateway, BOUND)), Some(port)),
            is_used: false,
            lapses: None,
            events: Vec::new(),
            questions: VecDeque::new(),
            checks: Vec::new(),
            wake_us: None,
            pages: 0,
        }));
    }

    /// Calls a node's service, and carries out its outputs. Returns `None` if the node is down.
    pub(crate) fn call_service<T>(
        &mut self,
        proc: ProcId,
        call: impl FnOnce(&mut Service, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let process = &mut self.procs[proc.0];
        let (now, sockets, mut out) = (process.now(self.now_us), &self.sockets, Vec::new());
        let ports = process.ports.as_mut()?;
        ports.is_used = true;
        let proof = &|conn| sockets.proof(conn);
        let result =
            call(&mut ports.service, &mut Context { now, proof, http_room: HTTP_ROOM, out: &mut out });
        out.into_iter().for_each(|output| self.carry_out_service(proc, output));
        Some(result)
    }

    /// The ports of a node that is up. They take part in each of its turns from now on.
    pub(super) fn use_ports(&mut self, proc: ProcId) -> Option<&mut Ports> {
        let ports = self.procs[proc.0].ports.as_deref_mut()?;
        ports.is_used = true;
        Some(ports)
    }

    /// The lapses that a node's ports have acted on, or that precede their first turn.
    pub(super) fn lapses_of_ports(&self, proc: ProcId) -> Option<u64> {
        self.procs[proc.0].ports.as_ref()?.lapses.or_else(|| self.lapses_of(proc))
    }

    pub(super) fn lapses_of(&self, proc: ProcId) -> Option<u64> {
        self.node(proc).map(|node| node.lapses().outages)
    }

    fn used_ports(&mut self, proc: ProcId) -> Option<&mut Ports> {
        self.procs[proc.0].ports.as_deref_mut().filter(|ports| ports.is_used)
    }

    /// Begins the ports' turn: the authenticator screens the clients' events, and those that pass are delivered.
    pub(crate) fn hear_clients(&mut self, proc: ProcId) {
        let now_us = self.now_us;
        // The ports of an owner look for overdue loans, even if they have no clients.
        if self.node(proc).is_some_and(|node| node.loans(None).next().is_some()) {
            self.use_ports(proc);
        }
        let Some(ports) = self.used_ports(proc) else { return };
        let done = ports.checks.extract_if(.., |check| check.done_us <= now_us);
        let checked: Vec<_> = done.map(|check| (check.by, check.is_right)).collect();
        let mut events = std::mem::take(&mut ports.events);
        self.call_service(proc, |service, cx| service.begin_turn(cx, None, &checked, 0, &mut events));
        events.into_iter().for_each(|event| self.route(proc, event));
        self.call_service(proc, Service::tick);
    }

    fn route(&mut self, proc: ProcId, event: NetEvent) {
        match event {
            NetEvent::Opened { conn, hello } => {
                self.call_service(proc, |service, _| service.opened(conn, &hello));
                self.tell_node(proc, Input::Opened { conn, sent_us: hello.sent_us });
            }
            NetEvent::Frame { conn, frame } if frame.kind == DATA_REQUEST => {
                self.tell_node(proc, Input::Requests(vec![(conn, frame)]));
            }
            NetEvent::Frame { conn, frame } => {
                match self.call_service(proc, |service, cx| service.requested(cx, conn, frame)) {
                    Some(Ok(Some(question))) => self.carry_out_service(proc, Output::Ask(question)),
                    Some(Ok(None)) | None => {}
                    Some(Err(error)) => self.fatal.push(format!("a request was not understood: {error}")),
                }
            }
            NetEvent::Asked { conn, request } => {
                self.call_service(proc, |service, cx| service.asked(cx, conn, request));
            }
            NetEvent::Redis { conn, event } => {
                self.call_service(proc, |service, cx| service.redis(cx.now, conn, event));
            }
            NetEvent::Closed { conn, .. } => {
                if let Running::Node(machine) = &mut self.procs[proc.0].running {
                    machine.forget_connection(conn);
                }
                self.call_service(proc, |service, cx| {
                    if !service.forget(conn) {
                        service.closed(cx, conn);
                    }
                });
            }
            NetEvent::Connected { .. }
            | NetEvent::Welcomed { .. }
            | NetEvent::Drained { .. }
            | NetEvent::Authenticator(_)
            | NetEvent::Woken => self.fatal.push(format!("{event:?} has passed the authenticator")),
        }
    }

    /// Passes the service's requests to the node. Returns whether there were any.
    pub(super) fn advance_ports(&mut self, proc: ProcId) -> bool {
        let mut has_asked = false;
        while let Some(input) = self.next_request(proc) {
            has_asked = true;
            match (input, &mut self.intercepted) {
                (Input::Local(request), Some(intercepted)) => intercepted.push(Intercepted { proc, request }),
                (input, _) => self.tell_node(proc, input),
            }
        }
        has_asked
    }

    /// Begins to hold back the requests of all ports, or passes those that were held to their nodes.
    pub(crate) fn hold_ports(&mut self, holds: bool) {
        if holds {
            self.intercepted.get_or_insert_default();
            return;
        }
        for Intercepted { proc, request } in self.intercepted.take().unwrap_or_default() {
            self.tell_node(proc, Input::Local(request));
        }
    }

    fn next_request(&mut self, proc: ProcId) -> Option<Input> {
        let process = &mut self.procs[proc.0];
        let now = process.now(self.now_us);
        let ports = process.ports.as_mut().filter(|ports| ports.is_used)?;
        let Running::Node(node) = &process.running else { return None };
        ports.questions.pop_front().or_else(|| ports.service.advance(now, node).map(Input::Local))
    }

    /// Ends the ports' turn: sends the replies, checks the invariants, and schedules the next deadline.
    pub(super) fn flush_ports(&mut self, proc: ProcId) {
        if self.used_ports(proc).is_none() {
            return;
        }
        self.call_service(proc, Service::end_turn);
        let (lapses, now) = (self.lapses_of(proc), self.procs[proc.0].now(self.now_us));
        let Some(ports) = &mut self.procs[proc.0].ports else { return };
        ports.lapses = lapses;
        let mut closed = Vec::new();
        ports.service.check_deliveries(now.mono, |conn| self.sockets.delivery(conn));
        ports.service.flush(|conn, replies, action| {
            let mut bytes = std::mem::take(replies).into_bytes();
            while !bytes.is_empty() {
                let before = bytes.len();
                let Some(reply) = resp::take_reply(&mut bytes) else {
                    self.fatal.push(format!("a Redis reply is malformed before {bytes:?}"));
                    break;
                };
                self.sockets.reply(conn, reply, before - bytes.len());
            }
            match action {
                ConnAction::Read | ConnAction::Prompt | ConnAction::Wait => {}
                ConnAction::End | ConnAction::Dismiss | ConnAction::Close | ConnAction::Reset => {
                    closed.push(conn);
                }
            }
            Unsent { bytes: 0, is_backed_up: self.sockets.open_mut(conn).is_some_and(|it| it.is_backed_up) }
        });
        let checked = ports.service.check_invariants();
        self.note_invariants(proc, checked);
        closed.into_iter().for_each(|conn| self.disconnect(conn));
        self.schedule_ports(proc);
    }

    fn schedule_ports(&mut self, proc: ProcId) {
        let process = &self.procs[proc.0];
        let Some(ports) = &process.ports else { return };
        let has_work = !(ports.events.is_empty() && ports.questions.is_empty());
        let deadline = ports.service.deadline().map(|at| process.at_us(at));
        let checks = ports.checks.iter().map(|check| check.done_us);
        let Some(due_us) = checks.chain(deadline).chain(has_work.then_some(0)).min() else { return };
        // A loop wakes up a little late, never early.
        let (at_us, life) = (due_us.max(self.now_us) + 100, process.life);
        if let Some(ports) = self.used_ports(proc).filter(|it| it.wake_us.is_none_or(|set| at_us < set)) {
            ports.wake_us = Some(at_us);
            self.at(at_us, What::PortsDue { proc, life });
        }
    }

    /// Begins a turn for a deadline of the ports.
    pub(super) fn ports_due(&mut self, proc: ProcId, life: u64) {
        let (now_us, is_current) = (self.now_us, self.procs[proc.0].life == life);
        let ports = self.used_ports(proc).filter(|_| is_current);
        if ports.and_then(|ports| ports.wake_us.take_if(|at_us| *at_us <= now_us)).is_some() {
            self.after(proc);
        }
    }

    fn carry_out_service(&mut self, proc: ProcId, output: Output) {
        match output {
            Output::Authenticator(output) => self.carry_out_auth(proc, output),
            Output::Respond { conn, response } => self.sockets.receive(conn, Received::Http(response)),
            Output::Watched { name: (conn, request), message } => {
                self.sockets.receive(conn, Received::Watch(request, message));
            }
            Output::Ask(Question::Client { conn, request, message }) => {
                if let Some(ports) = self.use_ports(proc) {
                    ports.questions.push_back(Input::Client { conn, request, message });
                }
            }
            Output::CloseUnheard(_) => self.sockets.close_idle_http(proc),
            // The gateway's own connections to other servers are not simulated.
            Output::Client(_) => {}
            Output::Ask(_)
            | Output::Hash { .. }
            | Output::Reply { .. }
            | Output::Stream { .. }
            | Output::Events { .. }
            | Output::EndStream { .. }
            | Output::Relayed { .. }
            | Output::RelayedResponse { .. }
            | Output::Direct(..)
            | Output::Link(_) => self.fatal.push(format!("no simulated client has asked for {output:?}")),
        }
    }

    fn carry_out_auth(&mut self, proc: ProcId, output: auth::Output) {
        use auth::Output;
        match output {
            Output::Admit(conn) => self.admit(conn),
            Output::TurnAway { conn, .. } => {
                self.sockets.receive(conn, Received::TurnedAway);
                self.disconnect(conn);
            }
            Output::End { conn, .. } => self.disconnect(conn),
            Output::Refuse { conn, message, .. } => self.reply_to_socket(conn, message),
            // The placeholder hash for an unknown user is slow and matches nothing, so it is not computed.
            Output::Check { by, hash, password } => {
                let is_right =
                    hash != PasswordHash::NOBODY && hash.verify(&password, &mut Default::default());
                let done_us = self.now_us + self.rng.below(CHECK_US_MAX);
                if let Some(ports) = self.use_ports(proc) {
                    ports.checks.push(PasswordCheck { by, is_right, done_us });
                }
            }
            Output::Dismiss(_) | Output::SetClosed(_) | Output::LoggedIn { .. } | Output::NewCallers => {}
        }
    }

    pub(super) fn reply_to_socket(&mut self, conn: ConnId, reply: ClientReply) {
        self.sockets.receive(conn, Received::Native(Box::new(reply)));
    }
}

/// A request of a node's ports that the scenario has kept from the node.
#[derive(Debug)]
pub(crate) struct Intercepted {
    pub(crate) proc: ProcId,
    pub(crate) request: LocalRequest,
}
