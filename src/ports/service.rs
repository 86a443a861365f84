//! All that stands between a server's sockets and its node or manager: the door, the gateway and the Redis port. Both
//! servers and the simulator run it.
//!
//! One turn, in which the order is part of the design:
//! ```text
//! begin_turn             the door takes its events out, and the native requests that it refuses
//! asked, redis, closed   the events that have passed; each request of HTTP or Redis gets its caller here
//! tick
//! questions, advance     requests for the machine, whose replies come back through `told`
//! end_turn               logins of Redis sessions go to the door, and their replies to the sockets
//! ```
//! Native requests and their replies do not pass through it: the door only looks at them.

use crate::door::{self, Checker, Door};
use crate::gateway::{self, Gateway};
use crate::redis;
use crate::redis::session::Wish;
use bytes::Bytes;
use gtstore_cluster::access::AccessList;
use gtstore_cluster::node::{Node, NodeMetrics};
use gtstore_protocol::certificate::Proof;
use gtstore_protocol::client;
use gtstore_protocol::http::{Fault, Request, Response};
use gtstore_protocol::machine::Machine;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::ring::Table;
use gtstore_protocol::transport::{NetEvent, RedisEvent};
use gtstore_protocol::types::{ConnId, Instant, Now, RequestId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, Rejection};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::local::{self, KeyPage, LocalRequest};
use std::sync::Arc;

/// Maximum interval between turns in milliseconds, and so roughly the longest stall that HTTP can fail to notice.
const LOOK_EVERY_MS: u64 = 250;

/// The ports of one server.
pub struct Service {
    door: Door,
    gateway: Option<Gateway>,
    redis: Option<redis::Port>,
    /// The gateway's outputs, kept for its allocation.
    wanted: Vec<gateway::Output>,
    questions: Vec<(RequestId, ClientRequest)>,
    /// Upper bound on how long this turn's requests waited during a stall.
    lag_us: u64,
    /// The loop must wake by then, so that stalls are detected.
    look_at: Instant,
}

/// What one call of the service can read, and where its outputs go.
pub struct Context<'a> {
    /// The clocks.
    pub now: Now,
    /// As for the [door](door::Context::proof).
    pub proof: &'a dyn Fn(ConnId) -> Option<Proof>,
    /// Bytes that HTTP connections may still buffer.
    pub http_room: usize,
    /// The shell carries these out in order, before the next call.
    pub out: &'a mut Vec<Output>,
}

/// An effect that the service requests.
#[derive(Debug)]
pub enum Output {
    /// An effect of the door; never one for the Redis sessions.
    Door(door::Output),
    /// Send an HTTP response.
    Respond { conn: ConnId, response: Response },
    /// Continue a streaming response. If its connection has closed, say so by [`Service::closed`].
    Stream { conn: ConnId, bytes: Bytes },
    /// An effect of the gateway's client, which talks to other servers.
    Client(client::Output),
}

impl Service {
    /// A service with the ports that are on. No client gets in before [`set_list`](Self::set_list).
    #[must_use]
    pub fn new(door: Door, gateway: Option<Gateway>, redis: Option<redis::Port>) -> Self {
        Self {
            door,
            gateway,
            redis,
            wanted: Vec::new(),
            questions: Vec::new(),
            lag_us: 0,
            look_at: Instant(0),
        }
    }

    /// Puts an access list in force. `is_exposed` makes the web console warn that the cluster is open.
    pub fn set_list(&mut self, cx: &mut Context<'_>, list: Arc<AccessList>, is_exposed: bool) {
        self.at_door(cx, |door, cx| door.set_list(cx, list));
        self.gateway.iter_mut().for_each(|gateway| gateway.set_exposed(is_exposed));
    }

    /// Replaces the names that HTTP answers to.
    pub fn set_hosts(&mut self, hosts: gateway::Hosts) {
        if let Some(gateway) = &mut self.gateway {
            gateway.set_hosts(hosts);
        }
    }

    /// Passes on the counts of `/metrics` for which the client protocol has no place.
    pub fn set_metrics(&mut self, log_lines_dropped: u64, node: Option<NodeMetrics>) {
        if let Some(gateway) = &mut self.gateway {
            gateway.set_metrics(
                log_lines_dropped,
                node,
                self.redis.as_ref().map(|redis| redis.sessions.metrics()),
            );
        }
    }

    /// Starts a turn, as [`Door::screen`] does. `lag_us` bounds how long its requests have waited, since HTTP carries
    /// no send time.
    pub fn begin_turn(
        &mut self,
        cx: &mut Context<'_>,
        table: Option<&Table>,
        checked: &[(Checker, bool)],
        lag_us: u64,
        events: &mut Vec<NetEvent>,
    ) {
        (self.lag_us, self.look_at) = (lag_us, cx.now.mono.after_ms(LOOK_EVERY_MS));
        self.at_door(cx, |door, cx| door.screen(cx, table, checked.iter().copied(), events));
    }

    /// An HTTP request has passed the door.
    pub fn asked(&mut self, cx: &mut Context<'_>, conn: ConnId, request: Result<Request, Fault>) {
        let caller = self.door.caller(conn).filter(|_| !self.door.options.planted.is(Mutant::SkipHttpRights));
        self.at_gateway(cx, gateway::Input::Asked { conn, caller, request, waited_us: self.lag_us });
    }

    /// Something has happened on a Redis client's connection.
    pub fn redis(&mut self, now: Now, conn: ConnId, event: RedisEvent) {
        let Some(redis::Port { sessions, .. }) = &mut self.redis else { return };
        match event {
            RedisEvent::Accepted { peer, local } => {
                let caller = self
                    .door
                    .caller(conn)
                    .filter(|_| !self.door.options.planted.is(Mutant::ServeBeforeLogin));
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

    /// Ticks the gateway if its deadline has passed.
    pub fn tick(&mut self, cx: &mut Context<'_>) {
        if self.gateway.as_ref().and_then(Gateway::deadline).is_some_and(|due| due <= cx.now.mono) {
            self.at_gateway(cx, gateway::Input::Tick);
        }
    }

    /// Takes the gateway's requests for the machine, to be sent as a client on [`gateway::OWN`].
    pub fn questions(&mut self) -> impl Iterator<Item = (RequestId, ClientRequest)> {
        self.questions.drain(..)
    }

    /// Lets the Redis port go on until it has a request for the node, or nothing is left to do.
    pub fn advance(&mut self, now: Now, node: &Node) -> Option<LocalRequest> {
        self.redis.as_mut()?.advance(now, node)
    }

    /// Whether the machine's replies on this connection are for [`told`](Self::told).
    #[inline]
    #[must_use]
    pub fn is_own(conn: ConnId) -> bool {
        conn == gateway::OWN || conn == local::CONN
    }

    /// The machine has answered the gateway or the Redis port.
    pub fn told(&mut self, cx: &mut Context<'_>, conn: ConnId, request: RequestId, message: &ClientReply) {
        match (conn, &mut self.redis, message) {
            (local::CONN, Some(redis), ClientReply::Data(reply)) => redis.runner.on_reply(request, reply),
            (gateway::OWN, ..) => {
                self.at_gateway(cx, gateway::Input::Told { request, message: message.clone() });
            }
            _ => {}
        }
    }

    /// The node has answered a scan of the Redis port.
    pub fn listed(&mut self, request: RequestId, page: Result<KeyPage, Rejection>) {
        if let Some(redis) = &mut self.redis {
            redis.runner.on_page(request, page);
        }
    }

    /// Passes the logins of Redis sessions to the door. [`flush`](Self::flush) follows.
    pub fn end_turn(&mut self, cx: &mut Context<'_>) {
        let logins: Vec<_> = self.redis.iter_mut().flat_map(|redis| redis.sessions.take_logins()).collect();
        self.at_door(cx, |door, cx| {
            logins.into_iter().for_each(|(conn, login)| door.log_in(cx, conn, login));
        });
    }

    /// Gives out the turn's Redis replies in place, as [`Sessions::flush`](redis::session::Sessions::flush) does.
    pub fn flush(&mut self, send: impl FnMut(ConnId, &mut Writer, Wish) -> bool) {
        if let Some(redis) = &mut self.redis {
            redis.sessions.flush(send);
        }
    }

    /// Who is on each connection.
    #[must_use]
    pub fn door(&self) -> &Door {
        &self.door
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
        let deadlines = [gateway.and_then(Gateway::deadline), gateway.map(|_| self.look_at), redis];
        deadlines.into_iter().flatten().chain(self.door.deadline()).min()
    }

    fn at_door(&mut self, cx: &mut Context<'_>, act: impl FnOnce(&mut Door, &mut door::Context<'_>)) {
        let mut out = Vec::new();
        act(&mut self.door, &mut door::Context { now: cx.now, proof: cx.proof, out: &mut out });
        for output in out {
            match (output, self.redis.as_mut().map(|redis| &mut redis.sessions)) {
                (door::Output::LoggedIn { conn, answer }, Some(sessions)) => {
                    sessions.answer_login(conn, answer);
                }
                (door::Output::NewCallers, _) if self.door.options.planted.is(Mutant::KeepRedisCallers) => {}
                (door::Output::NewCallers, Some(sessions)) => {
                    sessions.renew_callers(|conn| self.door.caller(conn));
                }
                (door::Output::LoggedIn { .. } | door::Output::NewCallers, None) => {}
                (output, _) => cx.out.push(Output::Door(output)),
            }
        }
    }

    fn at_gateway(&mut self, cx: &mut Context<'_>, input: gateway::Input) {
        let Some(gateway) = &mut self.gateway else { return };
        gateway.make_room(cx.http_room);
        gateway.handle(cx.now, input, &mut self.wanted);
        for output in self.wanted.drain(..) {
            match output {
                // With TLS there are logins, and what a user has seen must not outlast the logout.
                gateway::Output::Respond { conn, response } => {
                    let response = Response { is_private: self.door.options.has_tls, ..response };
                    cx.out.push(Output::Respond { conn, response });
                }
                gateway::Output::Stream { conn, bytes } => cx.out.push(Output::Stream { conn, bytes }),
                gateway::Output::Ask { request, message } => self.questions.push((request, message)),
                gateway::Output::Client(output) => cx.out.push(Output::Client(output)),
            }
        }
    }
}
