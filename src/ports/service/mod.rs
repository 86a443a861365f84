//! Everything between a server's sockets and its node or manager: the authenticator, the gateway, the Redis port and
//! the watches. Both servers and the simulator run it.
//!
//! One turn, in which the order is part of the design:
//! ```text
//! begin_turn             the authenticator removes its own events, and the native requests that it refuses
//! asked, redis, closed   the events that have passed; each request of HTTP or Redis gets its caller here
//! opened, requested      native connections, and clients' requests other than reads and writes
//! tick
//! advance                the requests of the Redis port and the watches; replies come back through `told`
//! end_turn               Redis logins go to the authenticator; Redis and watch replies go to the sockets
//! ```
//! A node's native reads and writes do not pass through the service. The authenticator only checks them.

mod access;
mod activity;
mod history;
mod relayed;
#[cfg(test)]
mod tests;
mod visiting;
mod watching;

use crate::auth::{self, Authenticator, Checker};
use crate::gateway::redis::Visits;
use crate::gateway::{self, Gateway, direct};
use crate::redis;
use crate::redis::session::ConnAction;
use crate::watch::{self, Watches};
use ahash::AHashMap;
use bytes::Bytes;
use gtstore_access::admin::AccessRequest;
use gtstore_access::audit::Trail;
use gtstore_access::{AccessList, Asked};
use gtstore_node::Node;
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::client::{self, watcher};
use gtstore_protocol::http::{Fault, Request, Response};
use gtstore_protocol::limits::access::CLIENT_SEEN_LATELY_MS;
use gtstore_protocol::machine::{Machine, earliest};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Table;
use gtstore_protocol::secret::Secret;
use gtstore_protocol::transport::{Delivery, NetEvent, RedisEvent, Unheard, Unsent};
use gtstore_protocol::types::{ConnId, Instant, Now, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::activity::ActivityReply;
use gtstore_protocol::wire::backup::BackupRequest;
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, Rejection, Request as Meant, v1};
use gtstore_protocol::wire::codec::{DecodeError, Writer};
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{Hello, Role};
use gtstore_protocol::wire::local::{self, ChannelEvent, FailedOver, Flushed, KeyPage, LocalRequest};
use gtstore_protocol::wire::relay::{RelayReply, RelayRequest};
use gtstore_protocol::wire::watch::{WatchReply, WatchRequest};
use relayed::Relayed;
use std::net::SocketAddr;
use std::sync::Arc;

/// Maximum interval between turns in milliseconds, and so roughly the longest stall that HTTP can fail to notice.
const LOOK_EVERY_MS: u64 = 250;

/// The ports of one server.
pub struct Service {
    auth: Authenticator,
    gateway: Option<Gateway>,
    /// Where HTTP listens.
    http: Option<SocketAddr>,
    redis: Option<redis::Port>,
    visits: Visits,
    relayed: Relayed,
    watches: Watches,
    /// The Hello of each accepted native connection.
    accepted: AHashMap<ConnId, Hello>,
    /// A buffer for the gateway's outputs, kept to reuse its allocation.
    wanted: Vec<gateway::Output>,
    /// Upper bound on how long this turn's requests waited during a stall.
    lag_us: u64,
    /// The time by which the loop must wake, so that stalls are detected.
    look_at: Instant,
}

/// What one call of the service can read, and where its outputs go.
pub struct Context<'a> {
    /// The clocks.
    pub now: Now,
    /// What the transport knows about a connection, as for the [authenticator](auth::Context::proof).
    pub proof: &'a dyn Fn(ConnId) -> Option<Proof>,
    /// Bytes that HTTP connections may still buffer.
    pub http_room: usize,
    /// The shell carries out these outputs in order, before the next call.
    pub out: &'a mut Vec<Output>,
}

/// An effect that the service requests.
#[derive(Debug)]
pub enum Output {
    /// An effect of the authenticator. Effects for the Redis sessions are handled inside the service instead.
    Authenticator(auth::Output),
    /// Hash a new password, which is slow. [`Service::hashed`] takes the answers, in order.
    Hash { password: Secret, salt: u128 },
    /// Send an HTTP response.
    Respond { conn: ConnId, response: Response },
    /// Continue a streaming response. If its connection has closed, the shell calls [`Service::closed`].
    Stream { conn: ConnId, bytes: Bytes },
    /// Continue a streaming response with watch events, which may have any size. The shell calls [`Service::drained`]
    /// when they have been sent.
    Events { conn: ConnId, bytes: Bytes },
    /// End a streaming response with these bytes.
    EndStream { conn: ConnId, bytes: Bytes },
    /// Reply to a native client's watch.
    Watched { name: watch::Name, message: WatchReply },
    /// Reply to the Redis commands that a manager has relayed.
    Relayed { conn: ConnId, request: RequestId, message: RelayReply },
    /// Reply to a request about access that a node has passed on.
    RelayedResponse { conn: ConnId, request: RequestId, message: Box<ActivityReply> },
    /// Dial, send on or close the connection over which a manager's gateway watches keys at a node.
    Link(watcher::Link),
    /// Carry out an order on one of the connections that the gateway opens directly to other servers.
    Direct(direct::Line, direct::Order),
    /// An effect of the gateway's client, which talks to other servers.
    Client(client::Output),
    /// Pass a request of the gateway on to the node or manager. Its connection is [`gateway::OWN`].
    Ask(Question),
    /// The node has been [out of touch](gtstore_node::Lapses). Close these connections from before that.
    CloseUnheard(Unheard),
    /// Send this reply in the same way as a reply of the node or manager.
    Reply { conn: ConnId, request: RequestId, message: ClientReply },
}

/// A request of a native client or of the gateway that the service cannot answer.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "a box would cost an allocation for each HTTP request")]
pub enum Question {
    /// An ordinary request for the node or manager.
    Client { conn: ConnId, request: RequestId, message: ClientRequest },
    /// A step of a backup, for a node.
    Backup { conn: ConnId, request: RequestId, message: BackupRequest },
    /// A request about access, with what the authenticator knows. The shell adds the state of the server's certificate.
    Access(Box<Asked>),
    /// A request for the process's figures, which the shell answers after [`Service::set_metrics`].
    Process { conn: ConnId, request: RequestId },
}

impl Service {
    /// Creates a service with the ports that are enabled. `web` is the gateway and its address. No client gets in
    /// before [`set_list`](Self::set_list).
    #[must_use]
    pub fn new(
        auth: Authenticator,
        web: Option<(Gateway, SocketAddr)>,
        mut redis: Option<redis::Port>,
    ) -> Self {
        redis.iter_mut().for_each(|redis| redis.sessions.plant(auth.options.planted));
        let (gateway, http) = web.unzip();
        Self {
            watches: Watches::new(auth.options.planted),
            auth,
            gateway,
            http,
            redis,
            visits: Visits::default(),
            relayed: Relayed::default(),
            accepted: AHashMap::new(),
            wanted: Vec::new(),
            lag_us: 0,
            look_at: Instant(0),
        }
    }

    /// Puts an access list in force. `is_exposed` makes the web console warn that the cluster is open.
    pub fn set_list(&mut self, cx: &mut Context<'_>, list: Arc<AccessList>, is_exposed: bool) {
        self.in_auth(cx, |auth, cx| auth.set_list(cx, list));
        self.gateway.iter_mut().for_each(|gateway| gateway.is_exposed = is_exposed);
    }

    /// Sets the time from which a standby manager's access list may lack revocations. HTTP then only reports.
    pub fn set_list_lapse(&mut self, at: Option<Instant>) {
        self.gateway.iter_mut().for_each(|gateway| gateway.list_lapses_at = at);
    }

    /// Lowers the caps on the memory of clients to suit a budget.
    pub fn set_budget(&mut self, budget: Budget) {
        (self.watches.budget, self.visits.budget) = (budget, budget);
        self.gateway.iter_mut().for_each(|gateway| gateway.budget = budget);
        self.redis.iter_mut().for_each(|redis| redis.sessions.set_budget(budget));
    }

    /// Replaces the names that HTTP answers to.
    pub fn set_hosts(&mut self, hosts: gateway::Hosts) {
        if let Some(gateway) = &mut self.gateway {
            gateway.options.hosts = hosts;
        }
    }

    /// Replaces the managers that HTTP asks.
    pub fn set_managers(&mut self, addrs: &[String]) {
        self.gateway.iter_mut().for_each(|gateway| gateway.set_seeds(addrs));
    }

    /// Gives the gateway the counts for `/metrics` that no reply of the client protocol carries. To serve `/metrics`,
    /// the gateway asks its own server a [`Question::Process`], and the server calls this just before it answers. It
    /// does nothing unless `conn` is the gateway's.
    pub fn set_metrics(&mut self, conn: ConnId, log_lines_dropped: u64, node: Option<&Node>) {
        if let (gateway::OWN, Some(gateway)) = (conn, &mut self.gateway) {
            gateway.log_lines_dropped = log_lines_dropped;
            gateway.node_metrics = node.map(Node::metrics);
            gateway.watches = self.watches.count();
            let metrics = self.redis.as_ref().map(|redis| redis.sessions.metrics());
            gateway.returned_elements = metrics.as_ref().map(|metrics| metrics.returned);
            let is_listening = self.redis.as_ref().is_some_and(|redis| redis.sessions.is_listening());
            gateway.redis_metrics = metrics.filter(|_| is_listening);
        }
    }

    /// Starts a turn, as [`Authenticator::screen`] does. `lag_us` bounds how long the turn's requests have waited,
    /// since HTTP carries no send time.
    pub fn begin_turn(
        &mut self,
        cx: &mut Context<'_>,
        table: Option<&Table>,
        checked: &[(Checker, bool)],
        lag_us: u64,
        events: &mut Vec<NetEvent>,
    ) {
        (self.lag_us, self.look_at) = (lag_us, cx.now.mono.after_ms(LOOK_EVERY_MS));
        self.relayed.take_arrived(events);
        self.in_auth(cx, |auth, cx| auth.screen(cx, table, checked.iter().copied(), events));
        self.serve_relayed(cx, events);
        self.run_errands(cx);
    }

    /// An accepted native connection has completed its handshake.
    pub fn opened(&mut self, conn: ConnId, hello: &Hello) {
        self.accepted.insert(conn, *hello);
    }

    /// Forgets a closed connection. Returns whether it was an accepted native one.
    pub fn forget(&mut self, conn: ConnId) -> bool {
        self.watches.close(conn);
        self.accepted.remove(&conn).is_some()
    }

    /// The role of an accepted native connection.
    #[inline]
    #[must_use]
    pub fn role(&self, conn: ConnId) -> Option<Role> {
        self.accepted.get(&conn).map(|hello| hello.role)
    }

    /// Handles a native client's request that the authenticator has permitted. Returns the request unless it is
    /// answered here.
    ///
    /// # Errors
    /// The request is malformed, and its connection must be closed.
    pub fn requested(
        &mut self,
        cx: &mut Context<'_>,
        conn: ConnId,
        frame: Frame,
    ) -> Result<Option<Question>, DecodeError> {
        if BackupRequest::rows_of(frame.kind) > 0 {
            let message = BackupRequest::decode(frame.kind, frame.body)?;
            return Ok(Some(Question::Backup { conn, request: frame.request, message }));
        }
        if RelayRequest::rows_of(frame.kind) > 0 {
            self.relay_requested((conn, frame.request), RelayRequest::decode(frame.kind, frame.body)?);
            return Ok(None);
        }
        if WatchRequest::rows_of(frame.kind) > 0 {
            self.watch_requested(cx, (conn, frame.request), WatchRequest::decode(frame.kind, frame.body)?);
            return Ok(None);
        }
        Ok(self.sort(cx, conn, frame.request, ClientRequest::decode(frame.kind, frame.body)?))
    }

    /// The reply that a native client gets instead of `reply`; `None` if it needs no change. Clients outside the
    /// cluster get the addresses that `table` has for them, and clients of earlier releases get a table that they can
    /// read.
    #[inline]
    #[must_use]
    pub fn for_client(
        &self,
        now: Now,
        table: Option<&Table>,
        conn: ConnId,
        reply: &ClientReply,
    ) -> Option<ClientReply> {
        let screened =
            self.auth.options.holds_keys.then(|| self.auth.screen_reply(now, conn, reply)).flatten();
        let outer = table.and_then(|table| reply.for_clients(table));
        let hello = || self.accepted.get(&conn);
        let changed = outer.filter(|_| !hello().is_some_and(Hello::is_inside)).or(screened);
        let capabilities = || hello().map_or(u64::MAX, |hello| hello.capabilities);
        changed.as_ref().unwrap_or(reply).within(capabilities).or(changed)
    }

    /// Handles an HTTP request that the authenticator has passed on.
    pub fn asked(&mut self, cx: &mut Context<'_>, conn: ConnId, request: Result<Request, Fault>) {
        let caller = self.auth.caller(conn).filter(|_| !self.auth.options.planted.is(Mutant::SkipHttpRights));
        self.at_gateway(cx, gateway::Input::Asked { conn, caller, request, waited_us: self.lag_us });
        self.run_errands(cx);
    }

    /// Something has happened on a Redis client's connection.
    pub fn redis(&mut self, now: Now, conn: ConnId, event: RedisEvent) {
        let Some(redis::Port { sessions, .. }) = &mut self.redis else { return };
        match event {
            RedisEvent::Accepted { peer, local } => {
                let caller = self
                    .auth
                    .caller(conn)
                    .filter(|_| !self.auth.options.planted.is(Mutant::ServeBeforeLogin));
                sessions.open(now.mono, conn, (peer, local), caller);
            }
            RedisEvent::Bytes(bytes) => sessions.receive(conn, bytes),
            RedisEvent::Ended => sessions.end_input(conn),
            RedisEvent::Drained => sessions.drained(conn),
        }
    }

    /// A connection that may be of HTTP or Redis has closed.
    pub fn closed(&mut self, cx: &mut Context<'_>, conn: ConnId) {
        self.redis.iter_mut().for_each(|redis| redis.sessions.close(conn));
        self.at_gateway(cx, gateway::Input::Gone { conn });
    }

    /// Something has happened on a connection of the gateway's client.
    pub fn client(&mut self, cx: &mut Context<'_>, input: client::Input) {
        self.at_gateway(cx, gateway::Input::Client(input));
    }

    /// Something has happened on one of the gateway's own connections.
    pub fn direct(&mut self, cx: &mut Context<'_>, line: direct::Line, heard: direct::Heard) {
        self.at_gateway(cx, gateway::Input::Direct(line, heard));
    }

    /// Ticks the gateway if its deadline has passed.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        if self.gateway.as_ref().and_then(Gateway::deadline).is_some_and(|due| due <= cx.now.mono) {
            self.at_gateway(cx, gateway::Input::Tick);
        }
    }

    /// Lets the Redis port and the watches go on until they have a request for the node, or nothing is left to do.
    pub fn advance(&mut self, now: Now, node: &Node) -> Option<LocalRequest> {
        if let Some(redis) = self.redis.as_mut().filter(|_| !self.visits.is_idle()) {
            self.visits.advance(now.mono, node.table().map(AsRef::as_ref), &mut redis.sessions);
        }
        let of_redis = self.redis.as_mut().and_then(|redis| redis.advance(now, node));
        if self.redis.as_ref().is_some_and(|redis| redis.unheard == Some(Unheard::All))
            && !node.is_planted(Mutant::WriteAfterLateRead)
        {
            self.gateway.iter_mut().for_each(Gateway::stop_writes);
        }
        of_redis.or_else(|| self.watches.advance(now.mono, node))
    }

    /// Whether this is an in-process connection, whose replies must be passed to [`told`](Self::told).
    #[inline]
    #[must_use]
    pub fn is_own(conn: ConnId) -> bool {
        conn == gateway::OWN || conn == local::CONN
    }

    /// Handles the reply of the node or manager to the gateway, the Redis port or a watch.
    pub fn told(&mut self, cx: &mut Context<'_>, conn: ConnId, request: RequestId, message: &ClientReply) {
        match (conn, &mut self.redis, message) {
            (local::CONN, _, ClientReply::Data(reply)) if Watches::owns(request) => {
                self.watches.on_read(cx.now, request, reply);
            }
            (local::CONN, Some(redis), ClientReply::Data(reply)) => {
                redis.runner.on_reply(cx.now.mono, request, reply);
            }
            (gateway::OWN, ..) => {
                self.at_gateway(cx, gateway::Input::Told { request, message: message.clone() });
            }
            _ => {}
        }
    }

    /// The node has answered a scan of the Redis port or of a watch.
    pub fn listed(&mut self, now: Instant, request: RequestId, page: Result<KeyPage, Rejection>) {
        if Watches::owns(request) {
            self.watches.on_page(now, request, page);
        } else if let Some(redis) = &mut self.redis {
            redis.runner.on_page(request, page);
        }
    }

    /// Passes the node's pub/sub events to the Redis sessions.
    pub fn heard(&mut self, events: Vec<ChannelEvent>) {
        if let Some(redis) = &mut self.redis {
            redis.sessions.on_channels(events);
        }
    }

    /// The node has answered a flush of the Redis port.
    pub fn flushed(&mut self, request: RequestId, outcome: Flushed) {
        self.redis.iter_mut().for_each(|redis| redis.runner.on_flushed(request, outcome));
    }

    /// The node has answered a failover.
    pub fn failed_over(&mut self, request: RequestId, outcome: &FailedOver) {
        self.redis.iter_mut().for_each(|redis| redis.runner.on_failed_over(request, outcome));
    }

    /// A leader has woken blocked commands of the Redis port.
    pub fn woken(&mut self, waiters: &[u64]) {
        self.redis.iter_mut().for_each(|redis| redis.sessions.wake_waiters(waiters));
    }

    /// Sends the watches' batches, and passes the logins of Redis sessions to the authenticator. [`flush`](Self::flush)
    /// must be called next.
    pub fn end_turn(&mut self, cx: &mut Context<'_>) {
        cx.out.extend(self.redis.as_mut().and_then(|redis| redis.unheard.take()).map(Output::CloseUnheard));
        self.reply_to_watches(cx);
        self.reply_to_visits(cx);
        let logins: Vec<_> = self.redis.iter_mut().flat_map(|redis| redis.sessions.take_logins()).collect();
        self.in_auth(cx, |auth, cx| {
            logins.into_iter().for_each(|(conn, login)| auth.log_in(cx, conn, login));
        });
    }

    /// Lets the Redis sessions ask what has reached their clients, as in
    /// [`Sessions::check_deliveries`](redis::session::Sessions::check_deliveries).
    pub fn check_deliveries(&mut self, now: Instant, mut at_socket: impl FnMut(ConnId) -> Delivery) {
        if let Some(redis) = &mut self.redis {
            let delivery =
                |conn| if Visits::owns(conn) { self.visits.delivery(conn) } else { at_socket(conn) };
            redis.sessions.check_deliveries(now, delivery);
        }
    }

    /// Passes the turn's Redis replies to `send` without copying them, as
    /// [`Sessions::flush`](redis::session::Sessions::flush) does.
    pub fn flush(&mut self, mut send: impl FnMut(ConnId, &mut Writer, ConnAction) -> Unsent) {
        if let Some(redis) = &mut self.redis {
            redis.sessions.flush(|conn, replies, action| {
                if !Visits::owns(conn) {
                    return send(conn, replies, action);
                }
                self.visits.hear(conn, replies, action);
                Unsent::default()
            });
        }
    }

    /// The authenticator, which knows who is on each connection.
    #[must_use]
    pub fn auth(&self) -> &Authenticator {
        &self.auth
    }

    /// Where HTTP listens.
    #[must_use]
    pub fn http_addr(&self) -> Option<SocketAddr> {
        self.http
    }

    /// Whether the gateway has no call in flight.
    #[must_use]
    pub fn is_http_idle(&self) -> bool {
        self.gateway.as_ref().is_none_or(Gateway::is_idle)
    }

    /// When the next turn must begin.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let (gateway, redis) = (self.gateway.as_ref(), self.redis.as_ref().and_then(redis::Port::deadline));
        earliest([
            gateway.and_then(Gateway::deadline),
            gateway.map(|_| self.look_at),
            redis,
            self.visits.deadline(),
            self.relayed.deadline(),
            self.watches.deadline(),
            self.auth.deadline(),
        ])
    }

    /// Checks the state of the Redis port's runner. The simulator calls this after each turn; servers never do.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), String> {
        self.redis.as_ref().map_or(Ok(()), |redis| redis.runner.check_invariants())
    }

    /// Answers a request for the HTTP address here, and turns any other request into the right kind of `Question`.
    fn sort(
        &self,
        cx: &mut Context<'_>,
        conn: ConnId,
        request: RequestId,
        message: ClientRequest,
    ) -> Option<Question> {
        match Meant::at_node(&message) {
            Meant::HttpAddr => {
                cx.out.push(Output::Reply { conn, request, message: v1::http_addr_reply(self.http) });
                None
            }
            Meant::Process => Some(Question::Process { conn, request }),
            Meant::Access(encoded) => Some(Question::Access(self.about_access(cx, conn, request, encoded))),
            _ => Some(Question::Client { conn, request, message }),
        }
    }

    /// Decodes a request about access, and gathers the facts for its reply.
    fn about_access(&self, cx: &Context<'_>, conn: ConnId, id: RequestId, encoded: &Bytes) -> Box<Asked> {
        let (request, now) = (AccessRequest::decode(encoded), cx.now.mono);
        let is_recent = |at: Option<Instant>| at.is_some_and(|at| now < at.after_ms(CLIENT_SEEN_LATELY_MS));
        let (anonymous, plain) = self.auth.lately();
        let caller = self.sender(conn, id);
        if let (Some(caller), Ok(AccessRequest::Audit(search))) = (&caller, &request)
            && search.trails.contains(&Trail::Keys)
        {
            caller.changed_cluster("audit", "read the trail of keys");
        }
        Box::new(Asked {
            clients: if request == Ok(AccessRequest::Clients) {
                self.auth.unready(now, |conn| (cx.proof)(conn).is_some())
            } else {
                Vec::new()
            },
            conn,
            id,
            request,
            caller: caller.map(|caller| caller.requester()),
            shown: (cx.proof)(conn).and_then(|proof| proof.certificate),
            saw_anonymous: is_recent(anonymous),
            saw_plain: is_recent(plain),
            revoked: self.auth.revoked(now),
            issuer: None,
            expiry: None,
            concern: None,
            renewal_failure: None,
        })
    }

    fn in_auth(
        &mut self,
        cx: &mut Context<'_>,
        act: impl FnOnce(&mut Authenticator, &mut auth::Context<'_>),
    ) {
        let mut out = Vec::new();
        let proof = |conn| (cx.proof)(conn).or_else(|| self.relayed.proof(conn));
        act(&mut self.auth, &mut auth::Context { now: cx.now, proof: &proof, out: &mut out });
        for output in out {
            match (output, self.redis.as_mut().map(|redis| &mut redis.sessions)) {
                (auth::Output::LoggedIn { conn, answer }, Some(sessions)) => {
                    sessions.answer_login(conn, answer);
                }
                (auth::Output::NewCallers, _) if self.auth.options.planted.is(Mutant::KeepRedisCallers) => {}
                (auth::Output::NewCallers, Some(sessions)) => {
                    sessions.renew_callers(|conn| self.auth.caller(conn).filter(|_| !Visits::owns(conn)));
                }
                (auth::Output::LoggedIn { .. } | auth::Output::NewCallers, None) => {}
                (output, _) => cx.out.push(Output::Authenticator(output)),
            }
        }
    }

    fn at_gateway(&mut self, cx: &mut Context<'_>, input: gateway::Input) {
        let Some(gateway) = &mut self.gateway else { return };
        gateway.make_room(cx.http_room);
        let mut wanted = std::mem::take(&mut self.wanted);
        gateway.handle(cx.now, input, &mut wanted);
        for output in wanted.drain(..) {
            match output {
                // With TLS there are logins, so responses are marked private: no cache may keep what a user has seen
                // past the logout.
                gateway::Output::Respond { conn, response } => {
                    let response = Response { is_private: self.auth.options.has_tls, ..response };
                    cx.out.push(self.deliver(conn, response));
                }
                gateway::Output::AccessOrder(order) => self.do_access_order(cx, order),
                gateway::Output::Stream { conn, bytes } => cx.out.push(Output::Stream { conn, bytes }),
                gateway::Output::Events { conn, subject, bytes } => {
                    self.stream_events(cx, conn, &subject, bytes);
                }
                gateway::Output::EndStream { conn, bytes } => cx.out.push(Output::EndStream { conn, bytes }),
                gateway::Output::Direct(line, order) => cx.out.push(Output::Direct(line, order)),
                gateway::Output::Redis { conn, id, posted } => self.visit(conn, id, posted),
                gateway::Output::Link(link) => self.use_link(cx, link),
                gateway::Output::Ask { request, message } => {
                    let question = self.sort(cx, gateway::OWN, request, message);
                    cx.out.extend(question.map(Output::Ask));
                }
                gateway::Output::Client(output) => cx.out.push(Output::Client(output)),
            }
        }
        self.wanted = wanted;
    }
}
