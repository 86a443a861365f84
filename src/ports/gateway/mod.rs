//! The gateway translates HTTP into client requests.
//!
//! ```text
//!    sockets --Asked--> guard -> routes -> local machine, or a client of other processes
//!            <-Respond- keys, cluster, compat, ... <------------ outcomes
//! ```
//! [`Gateway`] is a pure machine that runs beside a node or the manager, its *local machine*. On a node, requests
//! for keys go to the local machine without a socket. The manager holds no keys, so there an embedded [`Client`]
//! forwards them. That client also collects hints, transfers and load from the nodes.
//!
//! The gateway must never write for a read-only request, respond twice, or decide an outcome: the node and the
//! client do that.
//!
//! | file | owns |
//! |---|---|
//! | `io` | inputs and outputs |
//! | `guard`, `cors` | host and cross-site checks; the origins that may use the API |
//! | `access` | the checks of a caller's rights |
//! | `admin` | users, tokens, certificates, the mode and the audit; the web console's login |
//! | `routes`, `params` | the table of paths, methods, rights and handlers; query parameters |
//! | `problem` | error responses |
//! | `upload`, `body` | checks on request bodies; JSON bodies |
//! | `room` | the memory cap on responses |
//! | `kv`, `keys`, `key_details`, `batch` | reading and writing keys |
//! | `search`, `listing`, `deletion` | finding, reading and deleting the keys that have a prefix |
//! | `tags`, `late` | entity tags and conditional reads; writes that must not replace newer ones |
//! | `strong` | conditions and commands in strong keyspaces |
//! | `locks` | taking, renewing and releasing locks |
//! | `transactions` | running, listing and deciding transactions |
//! | `redis` | Redis commands |
//! | `watch` | streams of changed keys |
//! | `erasures` | erasures, which run apart from any request |
//! | `activity` | slow requests, hot keys, clients and backups, from all servers |
//! | `compat` | the routes of two earlier systems |
//! | `membership`, `repair`, `upgrade` | changes of the cluster |
//! | `operator`, [`direct`] | an operator's requests to other servers; the connections for them and for `redis` |
//! | `driver` | running the administrative procedures that the command line runs too |
//! | `ask` | requests about the cluster |
//! | `cluster`, `moves`, `pace`, `checkup` | reports about the cluster |
//! | `events`, `troubles` | the event stream; counts of troubles that are over |
//! | `nodes` | the nodes that a request names |
//! | `history`, `polls` | stored series and events; answers that the web console's polls share |
//! | `metrics`, `targets` | metrics for Prometheus, and the addresses that it scrapes |
//! | `ui` | the web console's files |

mod access;
mod activity;
mod admin;
mod ask;
mod batch;
mod body;
mod checkup;
mod cluster;
mod compat;
mod cors;
mod deletion;
pub mod direct;
mod driver;
mod erasures;
mod events;
mod guard;
mod history;
mod io;
mod key_details;
mod keys;
mod keyspaces;
mod kv;
mod late;
mod listing;
mod locks;
mod membership;
mod metrics;
mod moves;
mod nodes;
mod operator;
mod pace;
mod params;
mod polls;
mod problem;
pub(crate) mod redis;
mod repair;
mod room;
mod routes;
mod search;
mod strong;
mod tags;
mod targets;
#[cfg(test)]
mod tests;
mod transactions;
mod troubles;
mod ui;
mod upgrade;
mod upload;
mod watch;

pub use admin::AccessOrder;
pub use checkup::{answer_while_recovering, refuse_while_recovering};
pub use compat::{Compat, Role};
pub use cors::Origins;
pub use guard::Hosts;
pub use io::{Input, Output};

use crate::history::{Masters, SharedStore, Verdict};
use crate::local::{self, Sent};
use crate::redis::session;
use bytes::Bytes;
use compat::two_phase::follower::Follower;
use events::Events;
use gtstore_access::Caller;
use gtstore_admin::readiness::Readiness;
use gtstore_admin::tally::Tally;
use gtstore_node::{NodeMetrics, is_late};
use gtstore_protocol::client::{self, Call, CallId, Client, Outcome, Routing, Target, watcher};
use gtstore_protocol::http::{Fault, Method, Request, Response};
use gtstore_protocol::limits::{HTTP_BODY_BYTES_MAX, HTTP_BYTES_MAX, REQUEST_TTL_MS};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{ClientId, ConnId, Instant, Now, RequestId};
use gtstore_protocol::wire::client::ClientReply;
use gtstore_protocol::wire::watch::{Subject, WatchFrom};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The pseudo-connection for the gateway's requests to the node or manager in this process. No socket has this id.
pub const OWN: ConnId = gtstore_protocol::wire::local::HTTP_CONN;

/// The gateway's configuration.
#[derive(Clone, Debug)]
pub struct Options {
    /// The process: `gtstore-storage` or `gtstore-manager`.
    pub program: &'static str,
    /// True at a node, whose machine reads and writes keys itself; false at a manager.
    pub holds_keys: bool,
    /// `HOST:PORT` seeds for finding other processes: managers, or this process itself.
    pub seeds: Vec<String>,
    /// The names accepted in `Host`.
    pub hosts: Hosts,
    /// The origins whose pages may use the API.
    pub origins: Origins,
    /// How to answer the clients of earlier stores.
    pub compat: Compat,
    /// The gateway's id, which is 128 random bits.
    pub id: ClientId,
}

/// The HTTP gateway's state machine.
#[derive(Debug)]
pub struct Gateway {
    pub(crate) options: Options,
    local: local::Client,
    client: Client,
    works: BTreeMap<u64, Work>,
    last_work: u64,
    /// Calls in flight.
    calls: BTreeMap<u64, Asked>,
    last_call: u64,
    /// A Unix second and its cached `Date` header.
    date: (u64, String),
    events: Events,
    polls: polls::Polls,
    pub(crate) history: SharedStore,
    /// The result of the health check that the history has asked for, until the history collects it.
    pub(crate) verdict: Option<Verdict>,
    /// The reads and writes of keys so far, for the history.
    pub(crate) key_calls: u64,
    streams: watch::Streams,
    relay: redis::Relay,
    erasures: erasures::Erasures,
    follower: Follower,
    operator: operator::Rounds,
    access: admin::AccessState,
    http_addrs: targets::HttpAddrs,
    /// Progress of moving sectors, kept while clients poll for it.
    moves: Tally,
    readiness: Readiness,
    /// Responses sent, by status.
    responses: BTreeMap<u16, u64>,
    /// The local node's part of `/metrics`; `None` at the manager.
    pub(crate) node_metrics: Option<NodeMetrics>,
    /// The masters of the Redis databases, as the local node has seen them.
    pub(crate) masters: Masters,
    /// The Redis port's part of `/metrics`, if the process has such a port.
    pub(crate) redis_metrics: Option<session::Metrics>,
    /// The popped elements that the local node has returned, which it does even without a Redis port.
    pub(crate) returned_elements: Option<u64>,
    /// The number of watches that the local node serves.
    pub(crate) watches: usize,
    /// Log lines that the process has lost, for `/metrics`.
    pub(crate) log_lines_dropped: u64,
    /// Whether the web console warns that the cluster is open.
    pub(crate) is_exposed: bool,
    /// From this time on the access list of a standby manager may lack revocations. It is `None` at any other server.
    pub(crate) list_lapses_at: Option<Instant>,
    /// Whether a storage node has ever been seen.
    has_nodes: bool,
    /// Bytes that the connections may still buffer.
    free_bytes: usize,
    /// The memory budget by which `free_bytes` is capped.
    pub(crate) budget: Budget,
    /// Bytes of values read for requests in flight.
    value_bytes: usize,
}

/// Where and how to send a response.
#[derive(Clone, Debug)]
struct Requester {
    conn: ConnId,
    /// The caller whose rights the request's calls need; `None` without `--tls`, and for a route that needs no rights.
    caller: Option<Arc<Caller>>,
    head_only: bool,
    closes: bool,
    /// Set if the request comes from a page of an allowed origin.
    grant: Option<cors::Grant>,
    /// True for GET and HEAD: the request has no effect whose outcome must reach the client.
    only_reads: bool,
    /// Upper bound, in microseconds, on how long the request waited to be read.
    waited_us: u64,
    /// Whether the node has had a lapse since the request came, so that its client may have gone on elsewhere.
    has_lapsed: bool,
    /// Bytes that the values read so far will take in the response.
    value_bytes: usize,
    /// Set if the request deletes a prefix.
    deletion: Option<deletion::Progress>,
}

impl Requester {
    /// Whether a write waited so long that a newer write, or its own retry, may have been applied since.
    fn is_late(&self, ttl_ms: u32) -> bool {
        let ttl_ms = if ttl_ms == 0 { REQUEST_TTL_MS } else { ttl_ms };
        !self.only_reads && is_late(self.waited_us, u64::from(ttl_ms) * 1000)
    }
}

/// A request that waits for its calls.
struct Work {
    /// The recipient of the response; `None` for the gateway's own status polls.
    requester: Option<Requester>,
    /// The outcomes so far, in the order of the calls.
    outcomes: Vec<Option<Outcome>>,
    left: usize,
    then: Then,
}

impl fmt::Debug for Work {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Work")
            .field("requester", &self.requester)
            .field("left", &self.left)
            .finish_non_exhaustive()
    }
}

/// A call in flight.
#[derive(Clone, Copy, Debug)]
struct Asked {
    work: u64,
    place: usize,
    /// Set if the node or manager in this process serves the call; `None` if the embedded client sends it elsewhere.
    sent: Option<Sent>,
}

/// A continuation that receives the outcomes in the order of their calls.
type Then = Box<dyn FnOnce(&mut Gateway, Now, Vec<Outcome>) -> Answered + Send>;

/// The result of a handler or of one of its continuations: the next action, or an error response.
type Answered = Result<Next, Response>;

/// The next action for a request.
enum Next {
    /// Send this response.
    Respond(Response),
    /// Send these past events and subscribe the connection to new ones.
    Listen(Response),
    /// Send this response, and then the events of this watch.
    Watch(Response, Box<(Subject, WatchFrom)>),
    /// Have a node run Redis commands.
    Redis(Box<redis::RedisRequest>),
    /// Give the watcher the addresses of the nodes that it may connect to.
    Located(Vec<String>),
    /// Send this text to all event subscribers.
    Publish(String),
    /// Put an operator's request to servers, then continue.
    Operate(Box<operator::Round>),
    /// Do nothing.
    Nothing,
    /// Make these calls with a timeout in milliseconds (0 for the default), then continue.
    Ask(Vec<Call>, u32, Then),
    /// Continue with the request's caller.
    WithCaller(WithCaller),
    /// Carry out an action for a handler of users or logins, such as hashing a password.
    Access(admin::AccessAction),
    /// Record how far the deletion of a prefix has come, which an error from then on reports, and continue.
    Deleting(deletion::Progress, Box<Answered>),
}

/// A continuation that receives the request's caller, which is `None` without `--tls`.
type WithCaller = Box<dyn FnOnce(Option<&Caller>) -> Answered + Send>;

impl Next {
    fn with_caller(then: impl FnOnce(Option<&Caller>) -> Answered + Send + 'static) -> Answered {
        Ok(Next::WithCaller(Box::new(then)))
    }

    /// One call, and what to do with its outcome.
    fn ask(
        call: Call,
        ttl_ms: u32,
        then: impl FnOnce(&mut Gateway, Now, Outcome) -> Answered + Send + 'static,
    ) -> Answered {
        let then: Then = Box::new(|gateway, now, mut outcomes| match outcomes.pop() {
            Some(outcome) => then(gateway, now, outcome),
            None => Err(problem::problem(500, "internal", "a call has no outcome")),
        });
        Ok(Next::Ask(vec![call], ttl_ms, then))
    }
}

impl Gateway {
    /// An idle gateway.
    #[must_use]
    pub fn new(options: Options) -> Self {
        let seed = u64::try_from(options.id.0 & u128::from(u64::MAX)).unwrap_or(0);
        let client = Client::new(client::Options {
            id: client_id(options.id),
            seeds: options.seeds.clone(),
            routing: Routing::Forwarder,
            ttl_ms: 0,
            seed,
        });
        Self {
            local: local::Client::new(options.id),
            client,
            works: BTreeMap::new(),
            last_work: 0,
            calls: BTreeMap::new(),
            last_call: 0,
            date: (u64::MAX, String::new()),
            events: Events::default(),
            polls: polls::Polls::default(),
            history: SharedStore::default(),
            verdict: None,
            key_calls: 0,
            streams: watch::Streams::new(),
            relay: redis::Relay::default(),
            erasures: erasures::Erasures::default(),
            follower: Follower::default(),
            operator: operator::Rounds::default(),
            access: admin::AccessState::default(),
            http_addrs: targets::HttpAddrs::default(),
            moves: Tally::default(),
            readiness: Readiness::default(),
            responses: BTreeMap::new(),
            node_metrics: None,
            masters: Masters::new(),
            redis_metrics: None,
            returned_elements: None,
            watches: 0,
            log_lines_dropped: 0,
            is_exposed: false,
            list_lapses_at: None,
            has_nodes: options.holds_keys,
            free_bytes: HTTP_BYTES_MAX,
            budget: Budget::default(),
            value_bytes: 0,
            options,
        }
    }

    /// Whether no call is in flight.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.calls.is_empty() && self.operator.is_idle() && self.relay.is_idle()
    }

    /// The HTTP connection and the caller on whose behalf the gateway has sent this request to its node or manager.
    pub(crate) fn requester_of(&self, request: RequestId) -> Option<(ConnId, Option<Arc<Caller>>)> {
        let requester = self.works.get(&self.calls.get(&request.0)?.work)?.requester.as_ref()?;
        Some((requester.conn, requester.caller.clone()))
    }

    /// The id of the embedded client.
    #[must_use]
    pub fn client_id(&self) -> ClientId {
        client_id(self.options.id)
    }

    /// Keeps the requests in hand from beginning a write, after a lapse of the node. Some read before they write.
    pub(crate) fn stop_writes(&mut self) {
        let requesters = self.works.values_mut().filter_map(|work| work.requester.as_mut());
        requesters.for_each(|requester| requester.has_lapsed = !requester.only_reads);
    }

    fn asked(
        &mut self,
        now: Now,
        (conn, mut caller, waited_us): (ConnId, Option<Arc<Caller>>, u64),
        request: Result<Request, Fault>,
        out: &mut Vec<Output>,
    ) {
        let (head_only, closes, only_reads, next) = match &request {
            // The results of a batch or a transaction must be sent, so such a request starts only if there is memory
            // for them.
            Ok(request)
                if request.method == Method::Post
                    && !request.target().starts_with(b"/v1/kv/")
                    && self.free_bytes < HTTP_BODY_BYTES_MAX =>
            {
                (false, !request.keeps, false, Err(problem::no_room()))
            }
            Ok(request) if self.has_lapsed_list(now) && !access::only_reports(request) => {
                (request.method == Method::Head, !request.keeps, true, Err(access::lapsed()))
            }
            Ok(request) => {
                let head_only = request.method == Method::Head;
                let only_reads = head_only || request.method == Method::Get;
                (head_only, !request.keeps, only_reads, routes::begin(self, now, request, &mut caller))
            }
            Err(fault) => (false, true, true, Err(problem::unreadable(fault))),
        };
        let grant = request.as_ref().ok().and_then(|request| self.options.origins.grant(request));
        let requester = Requester {
            conn,
            caller,
            head_only,
            closes,
            grant,
            only_reads,
            waited_us,
            has_lapsed: false,
            value_bytes: 0,
            deletion: None,
        };
        let next =
            if let Ok(request) = &request { self.join_poll(now, &requester, request, next) } else { next };
        self.go_on(now, Some(requester), next, out);
    }

    fn go_on(&mut self, now: Now, requester: Option<Requester>, next: Answered, out: &mut Vec<Output>) {
        let response = match next {
            Ok(Next::Ask(calls, _, then)) if calls.is_empty() => {
                let next = then(self, now, Vec::new());
                return self.go_on(now, requester, next, out);
            }
            Ok(Next::WithCaller(then)) => {
                let next = then(requester.as_ref().and_then(|requester| requester.caller.as_deref()));
                return self.go_on(now, requester, next, out);
            }
            Ok(Next::Deleting(progress, next)) => {
                let requester = requester.map(|mut requester| {
                    self.release_values(&mut requester);
                    Requester { deletion: Some(progress), ..requester }
                });
                return self.go_on(now, requester, *next, out);
            }
            Ok(Next::Access(action)) => return self.run_access_action(now, requester, action, out),
            Ok(Next::Ask(_, ttl_ms, _))
                if requester.as_ref().is_some_and(|requester| requester.is_late(ttl_ms)) =>
            {
                problem::too_late()
            }
            Ok(Next::Ask(calls, ..))
                if requester.as_ref().is_some_and(|it| it.has_lapsed) && calls.iter().any(may_write_key) =>
            {
                return self.go_on(now, requester, Err(problem::too_late()), out);
            }
            Ok(Next::Ask(calls, ttl_ms, then)) if !self.has_nodes && calls.iter().any(is_about_key) => {
                return self.go_on(now, requester, if_there_are_nodes(calls, ttl_ms, then), out);
            }
            Ok(Next::Ask(calls, ttl_ms, then)) => {
                let caller = requester.as_ref().and_then(|requester| requester.caller.as_deref());
                if let Some(Err(refused)) = caller.map(|caller| access::permit(caller, now.mono, &calls)) {
                    return self.go_on(now, requester, Err(refused), out);
                }
                self.last_work += 1;
                let work = self.last_work;
                let left = calls.len();
                self.works.insert(work, Work { requester, outcomes: vec![None; left], left, then });
                for (place, call) in calls.into_iter().enumerate() {
                    self.call(now, work, place, call, ttl_ms, out);
                }
                return;
            }
            Ok(Next::Operate(round)) => return self.begin_round(now, requester, *round, out),
            Ok(Next::Nothing) => return,
            Ok(Next::Publish(text)) => {
                let bytes = Bytes::from(text);
                let stream = |conn| Output::Stream { conn, bytes: bytes.clone() };
                return out.extend(self.events.listeners().map(stream));
            }
            Ok(Next::Listen(response)) => {
                // A HEAD request does not subscribe.
                let listener = requester.iter().find(|requester| !requester.head_only);
                listener.into_iter().for_each(|requester| self.events.listen(requester.conn));
                response
            }
            Ok(Next::Watch(response, watch)) => {
                let Some(requester) = requester else { return };
                let stream = (!requester.head_only).then_some(requester.conn);
                self.respond(now, requester, response, out);
                return stream.map_or((), |conn| self.begin_stream(now, conn, *watch, out));
            }
            Ok(Next::Redis(request)) => {
                return requester.map_or((), |requester| self.begin_redis(now, requester, *request, out));
            }
            Ok(Next::Located(addrs)) => return self.tell_watcher(now, watcher::Input::Located(addrs), out),
            Ok(Next::Respond(response)) => response,
            Err(error) => match requester.as_ref().and_then(|requester| requester.deletion.as_ref()) {
                Some(progress) => progress.ended_by(error),
                None => error,
            },
        };
        if let Some(requester) = requester {
            self.respond(now, requester, response, out);
        }
    }

    fn has_lapsed_list(&self, now: Now) -> bool {
        self.list_lapses_at.is_some_and(|at| at <= now.mono)
    }

    /// Polls the local status for events.
    fn look(&mut self, now: Now, out: &mut Vec<Output>) {
        self.events.look_at = now.mono.after_ms(events::LOOK_MS);
        let next = ask::ask_status(|gateway, now, status| {
            let text = gateway.events.look(now.wall, status);
            Ok(if text.is_empty() { Next::Nothing } else { Next::Publish(text) })
        });
        self.go_on(now, None, next, out);
    }

    pub(crate) fn set_seeds(&mut self, seeds: &[String]) {
        self.options.seeds = seeds.to_vec();
        self.client.set_seeds(seeds.to_vec());
    }

    /// Sends a call to the node or manager in this process if that can serve it, otherwise through the embedded client.
    fn call(&mut self, now: Now, work: u64, place: usize, call: Call, ttl_ms: u32, out: &mut Vec<Output>) {
        self.last_call += 1;
        let name = self.last_call;
        self.key_calls += u64::from(is_about_key(&call));
        let is_own = match &call {
            Call::Ask { to, .. } => *to == Target::Any,
            Call::Get { .. } | Call::Put { .. } | Call::Delete { .. } => self.options.holds_keys,
        };
        if is_own {
            let (message, sent) = self.local.request(now, call, ttl_ms);
            self.calls.insert(name, Asked { work, place, sent: Some(sent) });
            out.push(Output::Ask { request: RequestId(name), message });
        } else {
            self.calls.insert(name, Asked { work, place, sent: None });
            self.tell_client(now, client::Input::Call { call: CallId(name), request: call, ttl_ms }, out);
        }
    }

    fn told(&mut self, now: Now, name: u64, message: ClientReply, out: &mut Vec<Output>) {
        let Some(&Asked { sent: Some(sent), .. }) = self.calls.get(&name) else { return };
        if let Some(message) = self.local.release_or_restamp(sent, &message) {
            return out.push(Output::Ask { request: RequestId(name), message });
        }
        self.done(now, name, sent.outcome(message), out);
    }

    /// Records a call's outcome, and continues its request after the last one.
    fn done(&mut self, now: Now, name: u64, outcome: Outcome, out: &mut Vec<Output>) {
        let Some(Asked { work: id, place, .. }) = self.calls.remove(&name) else { return };
        let Some(mut work) = self.works.remove(&id) else { return };
        let outcome = match &mut work.requester {
            Some(requester) => self.weigh(requester, outcome),
            None => outcome,
        };
        if let Some(slot) = work.outcomes.get_mut(place) {
            *slot = Some(outcome);
        }
        work.left -= 1;
        if work.left > 0 {
            self.works.insert(id, work);
            return;
        }
        let outcomes = work.outcomes.into_iter().flatten().collect();
        let next = (work.then)(self, now, outcomes);
        self.go_on(now, work.requester, next, out);
    }

    fn tell_client(&mut self, now: Now, input: client::Input, out: &mut Vec<Output>) {
        let mut wanted = Vec::new();
        self.client.handle(now, input, &mut wanted);
        for output in wanted {
            match output {
                client::Output::Done { call, outcome } => self.done(now, call.0, outcome, out),
                client::Output::Dial { .. } | client::Output::Hangup { .. } | client::Output::Send { .. } => {
                    out.push(Output::Client(output));
                }
            }
        }
    }

    fn date(&mut self, now: Now) -> &str {
        let second = now.wall.0 / 1000;
        if self.date.0 != second {
            self.date = (second, gtstore_protocol::text::http_date(now.wall.0));
        }
        &self.date.1
    }
}

fn may_write_key(call: &Call) -> bool {
    matches!(call, Call::Put { .. } | Call::Delete { .. })
}

fn is_about_key(call: &Call) -> bool {
    match call {
        Call::Get { .. } | Call::Put { .. } | Call::Delete { .. } => true,
        Call::Ask { .. } => false,
    }
}

/// Handles calls for keys at a manager that has seen no node yet. The client would wait for a node to join, which
/// suits the command line; HTTP fails at once.
fn if_there_are_nodes(calls: Vec<Call>, ttl_ms: u32, then: Then) -> Answered {
    ask::ask_status(move |gateway, now, status| {
        gateway.has_nodes = !status.nodes.is_empty();
        if gateway.has_nodes {
            return Ok(Next::Ask(calls, ttl_ms, then));
        }
        let refused = calls.iter().map(|_| Err(problem::no_nodes())).collect();
        then(gateway, now, refused)
    })
}

/// Derives the embedded client's id. It must differ from the id that the gateway uses toward its own node or manager.
fn client_id(id: ClientId) -> ClientId {
    ClientId(id.0.rotate_left(64))
}

impl Machine for Gateway {
    type Input = Input;
    type Output = Output;

    fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Asked { conn, caller, request, waited_us } => {
                self.asked(now, (conn, caller, waited_us), request, out);
            }
            Input::Gone { conn } => {
                self.events.gone(conn);
                self.end_stream(now, conn, out);
            }
            Input::Link(input) => self.tell_watcher(now, input, out),
            Input::Direct(direct::Line::Operator(addr), heard) => self.hear_server(now, &addr, &heard, out),
            Input::Direct(direct::Line::Relay, heard) => self.hear_relay(now, heard, out),
            Input::Redis { id, served } => self.end_redis(now, id, served, out),
            Input::Drained { conn, at } => self.continue_stream(now, conn, at, out),
            Input::Forbidden { conn, why } => self.fail_stream(now, conn, ("right_missing", &why), out),
            Input::Errand(errand) => self.go_on(now, None, admin::run_errand(errand), out),
            Input::Hashed(hash) => self.hashed(now, hash, out),
            Input::Told { request, message } => self.told(now, request.0, message, out),
            Input::Client(input) => self.tell_client(now, input, out),
            Input::CheckHealth => self.check_health(now, out),
            Input::Tick => {
                self.readiness.start(now.mono);
                self.expire_rounds(now, out);
                self.expire_access_calls(now, out);
                if self.client.deadline().is_some_and(|due| due <= now.mono) {
                    self.tell_client(now, client::Input::Tick, out);
                }
                if self.events.look_at <= now.mono {
                    self.look(now, out);
                }
                self.continue_erasures(now, out);
                self.tick_streams(now, out);
                self.tick_redis(now, out);
            }
        }
    }

    fn deadline(&self) -> Option<Instant> {
        [self.client.deadline(), self.erasures.deadline(), self.streams.deadline(), Some(self.events.look_at)]
            .into_iter()
            .flatten()
            .chain(self.operator.deadline())
            .chain(self.access.deadline())
            .chain(self.relay.deadline())
            .min()
    }
}
