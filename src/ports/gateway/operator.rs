//! An operator's requests to other servers, which the embedded client does not carry.
//!
//! There is one connection to each address, which is kept until it fails. A request waits for the Welcome, so a server
//! of an older release never gets one that it cannot read. Nothing is sent twice.

use super::direct::{Heard, Line, Order};
use super::problem::too_late;
use super::{Answered, Asker, Gateway, Next, Output, access};
use crate::report::servers::{Endpoint, NoReply, reply_in};
use gtstore_protocol::types::{ClusterId, ConnId, Instant, NodeId, Now, RequestId};
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::frame::Frame;
use gtstore_protocol::wire::hello::{LEVELS, Server, Welcome};
use gtstore_protocol::wire::operator::OperatorRequest;
use std::collections::BTreeMap;
use std::fmt;

type Reply = Result<Frame, NoReply>;

/// One request to several servers.
pub(super) struct Round {
    cluster: ClusterId,
    request: OperatorRequest,
    timeout_ms: u32,
    servers: Vec<(Endpoint, Option<Reply>)>,
    then: Box<dyn FnOnce(Vec<Reply>) -> Answered + Send>,
}

/// The rounds in flight, at most one for each HTTP request, and their connections.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    /// `None` until the server has sent its Welcome.
    conns: BTreeMap<String, Option<Welcome>>,
    running: BTreeMap<RequestId, Running>,
    last_id: u64,
}

#[derive(Debug)]
struct Running {
    round: Round,
    asker: Option<Asker>,
    due: Instant,
}

/// Asks servers concurrently if the caller may, and continues with their replies in the same order.
pub(super) fn ask_servers<R: Message>(
    cluster: ClusterId,
    servers: Vec<Endpoint>,
    request: OperatorRequest,
    timeout_ms: u32,
    then: impl FnOnce(Vec<Result<R, NoReply>>) -> Answered + Send + 'static,
) -> Answered {
    Next::with_caller(move |caller| {
        caller.map_or(Ok(()), |caller| access::permit_operator(caller, &request))?;
        let servers = servers.into_iter().map(|at| (at, None)).collect();
        let then = Box::new(|replies: Vec<Reply>| {
            then(replies.into_iter().map(|it| it.and_then(reply_in)).collect())
        });
        Ok(Next::Operate(Box::new(Round { cluster, request, timeout_ms, servers, then })))
    })
}

impl Gateway {
    pub(super) fn begin_round(
        &mut self,
        now: Now,
        asker: Option<Asker>,
        mut round: Round,
        out: &mut Vec<Output>,
    ) {
        if asker.as_ref().is_some_and(|asker| asker.is_late(round.timeout_ms)) {
            return self.go_on(now, asker, Err(too_late()), out);
        }
        self.operator.last_id += 1;
        let (id, due) = (RequestId(self.operator.last_id), now.mono.after_ms(round.timeout_ms.into()));
        for (at, reply) in &mut round.servers {
            if !self.operator.conns.contains_key(&at.addr) {
                out.push(self.dial(Line::Operator(at.addr.clone()), &at.addr, round.cluster));
            }
            let conn = self.operator.conns.entry(at.addr.clone()).or_default();
            *reply = conn.and_then(|welcome| send(at, &welcome, Order::Ask(id, round.request.clone()), out));
        }
        self.operator.running.insert(id, Running { round, asker, due });
        self.finish_rounds(now, out);
    }

    pub(super) fn hear_server(&mut self, now: Now, addr: &str, heard: Heard, out: &mut Vec<Output>) {
        for (&id, Running { round, .. }) in &mut self.operator.running {
            for (at, reply) in
                round.servers.iter_mut().filter(|(at, reply)| reply.is_none() && at.addr == addr)
            {
                *reply = match &heard {
                    Heard::Welcomed(welcome) => send(at, welcome, Order::Ask(id, round.request.clone()), out),
                    Heard::Frame(frame) => (frame.request == id).then(|| Ok(frame.clone())),
                    Heard::Closed(why) => Some(Err(NoReply::Silent(why.clone()))),
                };
            }
        }
        match heard {
            // A node that has not joined yet will have another id, which only a new Welcome tells.
            Heard::Welcomed(welcome) if welcome.server == Server::Node(NodeId(0)) => {
                out.push(Output::Direct(Line::Operator(addr.to_owned()), Order::Hangup));
                self.operator.conns.remove(addr);
            }
            Heard::Welcomed(welcome) => drop(self.operator.conns.insert(addr.to_owned(), Some(welcome))),
            Heard::Closed(_) => drop(self.operator.conns.remove(addr)),
            Heard::Frame(_) => {}
        }
        self.finish_rounds(now, out);
    }

    /// Hangs up on the servers that are late, so that nothing queues up for them.
    pub(super) fn expire_rounds(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some(addr) = self.operator.overdue(now.mono) {
            out.push(Output::Direct(Line::Operator(addr.clone()), Order::Hangup));
            self.hear_server(now, &addr, Heard::Closed("it has not answered in time".to_owned()), out);
        }
    }

    pub(crate) fn awaits_servers(&self, conn: ConnId) -> bool {
        self.operator.running.values().any(|it| it.asker.as_ref().is_some_and(|asker| asker.conn == conn))
    }

    fn finish_rounds(&mut self, now: Now, out: &mut Vec<Output>) {
        while let Some(Running { round, asker, .. }) = self.operator.take_finished() {
            let next = (round.then)(round.servers.into_iter().filter_map(|(_, reply)| reply).collect());
            self.go_on(now, asker, next, out);
        }
    }
}

/// Sends a request, or returns why this server does not get it.
fn send(at: &Endpoint, welcome: &Welcome, order: Order, out: &mut Vec<Output>) -> Option<Reply> {
    at.check(welcome, LEVELS)
        .map(|()| out.push(Output::Direct(Line::Operator(at.addr.clone()), order)))
        .err()
        .map(Err)
}

impl Rounds {
    fn take_finished(&mut self) -> Option<Running> {
        let (&id, _) = self.running.iter().find(|(_, it)| it.round.awaited().is_none())?;
        self.running.remove(&id)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.running.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.running.values().map(|it| it.due).min()
    }

    fn overdue(&self, now: Instant) -> Option<String> {
        self.running.values().filter(|it| it.due <= now).find_map(|it| Some(it.round.awaited()?.addr.clone()))
    }
}

impl Round {
    fn awaited(&self) -> Option<&Endpoint> {
        self.servers.iter().find_map(|(at, reply)| reply.is_none().then_some(at))
    }
}

impl fmt::Debug for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Round").field("request", &self.request).finish_non_exhaustive()
    }
}
