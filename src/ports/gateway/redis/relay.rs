//! The Redis requests over HTTP that await their responses, and the link by which a manager sends them to a node.
//! A node uses that link only for listeners.
//!
//! ```text
//! Down --a request--> Dialing --welcomed--> Up --closed, silent, or its node is down--> Down
//!   ^--no node is left--'  '--failed: the next node
//! ```
//! A request is sent at most once. All go to one node while that works, so a listener finds its subscription again.

use crate::gateway::direct::{Heard, Line, Order};
use crate::gateway::problem::{no_room, problem, too_late};
use crate::gateway::{Gateway, Output, Requester};
use crate::limits::{HTTP_REDIS_BYTES_MAX, HTTP_REDIS_MS, HTTP_REDIS_REQUESTS_MAX, HTTP_RELAY_MS};
use gtstore_protocol::http::Response;
use gtstore_protocol::limits::HTTP_HEAD_BYTES_MAX;
use gtstore_protocol::types::{ClusterId, Instant, Now, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::ClusterStatus;
use gtstore_protocol::wire::hello::LEVELS;
use gtstore_protocol::wire::relay::{Posted, RelayReply, RelayRequest, Served};
use std::collections::BTreeMap;

/// A Redis request over HTTP whose rights have been checked.
pub(in crate::gateway) struct RedisRequest {
    pub(super) posted: Posted,
    pub(super) only_reads: bool,
    /// The nodes that may run the request; `None` if it runs here.
    pub(super) status: Option<ClusterStatus>,
}

#[derive(Debug, Default)]
pub(in crate::gateway) struct Relay {
    state: State,
    waiting: BTreeMap<u64, Waiting>,
    last_id: u64,
    /// The number of links begun so far. It makes each new link start with another node.
    links: usize,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Down,
    /// The link is being opened, and none of the waiting requests has been sent.
    Dialing { addr: String, until: Instant, cluster: ClusterId, others: Vec<String> },
    /// The link is open, and all waiting requests have been sent.
    Up { addr: String },
}

#[derive(Debug)]
struct Waiting {
    requester: Requester,
    posted: Posted,
    until: Instant,
    is_relayed: bool,
}

impl Relay {
    pub(in crate::gateway) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(in crate::gateway) fn deadline(&self) -> Option<Instant> {
        match self.state {
            State::Down => None,
            State::Dialing { until, .. } => Some(until),
            State::Up { .. } => self.relayed().next().map(|(_, oldest)| oldest.until),
        }
    }

    fn relayed(&self) -> impl Iterator<Item = (&u64, &Waiting)> {
        self.waiting.iter().filter(|(_, waiting)| waiting.is_relayed)
    }
}

impl Gateway {
    pub(in crate::gateway) fn begin_redis(
        &mut self,
        now: Now,
        requester: Requester,
        checked: RedisRequest,
        out: &mut Vec<Output>,
    ) {
        let RedisRequest { posted, only_reads, status } = checked;
        let (conn, requester) = (requester.conn, Requester { only_reads, ..requester });
        let held: usize = self.relay.waiting.values().map(|waiting| waiting.posted.body.len()).sum();
        if requester.is_late(0) {
            return self.respond(now, requester, too_late(), out);
        }
        if self.relay.waiting.len() >= HTTP_REDIS_REQUESTS_MAX || held > HTTP_REDIS_BYTES_MAX {
            return self.respond(now, requester, no_room(), out);
        }
        let up = status.iter().flat_map(|status| &status.nodes).filter(|node| node.health.is_up());
        let is_relayed = status.is_some();
        if is_relayed
            && matches!(&self.relay.state, State::Up { addr } if !up.clone().any(|node| node.addr == *addr))
        {
            self.lose_relay(now, "it is down", out);
        }
        self.relay.last_id += 1;
        let (id, until) = (RequestId(self.relay.last_id), now.mono.after_ms(HTTP_REDIS_MS + HTTP_RELAY_MS));
        self.relay.waiting.insert(id.0, Waiting { requester, posted: posted.clone(), until, is_relayed });
        match (&status, &self.relay.state) {
            (None, _) => out.push(Output::Redis { conn, id, posted }),
            (Some(_), State::Up { .. }) => out.push(send(id, posted)),
            (Some(_), State::Dialing { .. }) => {}
            (Some(status), State::Down) => {
                let mut addrs: Vec<_> = up.map(|node| node.addr.clone()).collect();
                let first = self.relay.links % addrs.len().max(1);
                addrs.rotate_left(first);
                self.relay.links += 1;
                self.dial_relay(now, (status.cluster_id, addrs), "none is up", out);
            }
        }
    }

    pub(in crate::gateway) fn end_redis(
        &mut self,
        now: Now,
        id: RequestId,
        served: Served,
        out: &mut Vec<Output>,
    ) {
        let Some(Waiting { requester, .. }) = self.relay.waiting.remove(&id.0) else { return };
        let response = match served {
            Served::Json(body)
                if !requester.only_reads && body.len() > self.free_bytes.max(HTTP_HEAD_BYTES_MAX) =>
            {
                problem(504, "unknown_outcome", "the commands have run, but the memory for replies is full")
            }
            Served::Json(body) => Response::new(200, "application/json", body),
            Served::Problem { status, mut code, detail } => {
                // The code goes into a header, so it must have no control characters.
                code.retain(|letter| letter.is_ascii_graphic());
                problem(status.clamp(400, 599), &code, &detail)
            }
        };
        self.respond(now, requester, response, out);
    }

    pub(in crate::gateway) fn hear_relay(&mut self, now: Now, heard: Heard, out: &mut Vec<Output>) {
        match heard {
            Heard::Welcomed(welcome) if welcome.capabilities & LEVELS == 0 => {
                self.lose_relay(now, "the node is of an older release", out);
            }
            Heard::Welcomed(_) => {
                let State::Dialing { addr, .. } = &self.relay.state else { return };
                self.relay.state = State::Up { addr: addr.clone() };
                out.extend(self.relay.relayed().map(|(&id, it)| send(RequestId(id), it.posted.clone())));
            }
            Heard::Frame(frame) => match RelayReply::decode(frame.kind, frame.body) {
                Ok(RelayReply::Redis(served)) => self.end_redis(now, frame.request, served, out),
                Err(error) => self.lose_relay(now, &error.to_string(), out),
            },
            Heard::Closed(why) => self.lose_relay(now, &why, out),
        }
    }

    pub(in crate::gateway) fn tick_redis(&mut self, now: Now, out: &mut Vec<Output>) {
        if self.relay.deadline().is_some_and(|due| due <= now.mono) {
            self.lose_relay(now, "no answer in time", out);
        }
    }

    fn lose_relay(&mut self, now: Now, why: &str, out: &mut Vec<Output>) {
        out.push(Output::Direct(Line::Relay, Order::Hangup));
        match std::mem::take(&mut self.relay.state) {
            State::Down => {}
            State::Dialing { cluster, others, .. } => self.dial_relay(now, (cluster, others), why, out),
            State::Up { addr } => {
                self.fail_redis(now, true, &format!("the node at {addr} is lost: {why}"), out);
            }
        }
    }

    /// Dials the next node. If none is left, the waiting requests fail with `why`.
    fn dial_relay(
        &mut self,
        now: Now,
        (cluster, mut others): (ClusterId, Vec<String>),
        why: &str,
        out: &mut Vec<Output>,
    ) {
        let until = now.mono.after_ms(HTTP_RELAY_MS);
        let has_time = self.relay.relayed().all(|(_, waiting)| until < waiting.until);
        let Some(addr) = others.pop().filter(|_| has_time) else {
            return self.fail_redis(now, false, &format!("no node can run the commands: {why}"), out);
        };
        out.push(self.dial(Line::Relay, &addr, cluster));
        self.relay.state = State::Dialing { addr, until, cluster, others };
    }

    fn fail_redis(&mut self, now: Now, are_sent: bool, why: &str, out: &mut Vec<Output>) {
        let failed: Vec<_> = self.relay.waiting.extract_if(.., |_, waiting| waiting.is_relayed).collect();
        for (_, Waiting { requester, .. }) in failed {
            let response = match are_sent && !requester.only_reads {
                true => problem(504, "unknown_outcome", &format!("{why}; the commands may have run")),
                false => problem(503, "unavailable", &format!("{why}; nothing was done")),
            };
            self.respond(now, requester, response, out);
        }
    }
}

fn send(id: RequestId, posted: Posted) -> Output {
    Output::Direct(Line::Relay, Order::Relay(id, RelayRequest::Redis(posted)))
}
