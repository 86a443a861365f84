//! An operator's requests to other servers: connects HTTP requests to the gateway's [`Exchange`].

use super::direct::{self, Heard, Line};
use super::driver::{ask_contact, run};
use super::problem::too_late;
use super::{Answered, Gateway, Next, Output, Requester, access};
use gtstore_admin::activity;
use gtstore_admin::exchange::{Broadcast, Exchange, Order, Orders, Reply};
use gtstore_admin::servers::NoReply;
use gtstore_protocol::ring::Level;
use gtstore_protocol::types::{ConnId, Instant, Now, RequestId};
use gtstore_protocol::wire::activity::{Ask, Told};
use gtstore_protocol::wire::operator::OperatorRequest;
use std::collections::BTreeMap;
use std::fmt;

type WithReplies = Box<dyn FnOnce(Vec<Reply>) -> Answered + Send>;

/// One request to several servers, and how the HTTP request continues with their replies.
pub(super) struct Round {
    broadcast: Broadcast,
    then: WithReplies,
}

/// The rounds in flight, at most one for each HTTP request.
#[derive(Default)]
pub(super) struct Rounds {
    exchange: Exchange,
    waiting: BTreeMap<RequestId, Waiting>,
}

struct Waiting {
    requester: Option<Requester>,
    then: WithReplies,
}

/// Asks servers concurrently if the caller may, and continues with their replies in the same order.
pub(super) fn ask_servers(
    broadcast: Broadcast,
    then: impl FnOnce(Vec<Reply>) -> Answered + Send + 'static,
) -> Answered {
    Next::with_caller(move |caller| {
        let caller = caller.filter(|_| !is_logout(&broadcast.request));
        caller.map_or(Ok(()), |caller| access::permit_operator(caller, &broadcast.request))?;
        Ok(Next::Operate(Box::new(Round { broadcast, then: Box::new(then) })))
    })
}

/// Puts a question about an HTTP client's erasure or login to all servers, and continues with their replies. Below
/// cluster level (feature version) 11 a server may not understand the question, so none is asked.
pub(super) fn ask_gateways(
    ask: Ask,
    then: impl FnOnce(Vec<Result<Told, NoReply>>) -> Answered + Send + 'static,
) -> Answered {
    ask_contact(move |_, contact| {
        if contact.table.as_ref().is_none_or(|table| table.level < Level::ELEVEN) {
            return then(Vec::new());
        }
        run(activity::gather(&contact, ask, None), |gathered| {
            then(gathered.replies.into_iter().map(|(_, reply)| reply).collect())
        })
    })
}

/// Whether a request passes on the caller's own logout. The server does that with its own rights.
fn is_logout(request: &OperatorRequest) -> bool {
    matches!(request, OperatorRequest::Activity(ask) if matches!(**ask, Ask::CloseTicket(_)))
}

impl Gateway {
    pub(super) fn begin_round(
        &mut self,
        now: Now,
        requester: Option<Requester>,
        Round { broadcast, then }: Round,
        out: &mut Vec<Output>,
    ) {
        if requester.as_ref().is_some_and(|requester| requester.is_late(broadcast.timeout_ms)) {
            return self.go_on(now, requester, Err(too_late()), out);
        }
        let mut orders = Orders::new();
        let id = self.operator.exchange.begin(now.mono, broadcast, &mut orders);
        self.operator.waiting.insert(id, Waiting { requester, then });
        self.continue_rounds(now, orders, out);
    }

    pub(super) fn hear_server(&mut self, now: Now, addr: &str, heard: &Heard, out: &mut Vec<Output>) {
        let mut orders = Orders::new();
        self.operator.exchange.hear(addr, heard, &mut orders);
        self.continue_rounds(now, orders, out);
    }

    pub(super) fn expire_rounds(&mut self, now: Now, out: &mut Vec<Output>) {
        let mut orders = Orders::new();
        self.operator.exchange.expire(now.mono, &mut orders);
        self.continue_rounds(now, orders, out);
    }

    pub(crate) fn awaits_servers(&self, conn: ConnId) -> bool {
        self.operator.waiting.values().flat_map(|it| &it.requester).any(|requester| requester.conn == conn)
    }

    /// Passes the exchange's orders to the shell, and continues the HTTP requests that have all their replies.
    fn continue_rounds(&mut self, now: Now, orders: Orders, out: &mut Vec<Output>) {
        for (addr, order) in orders {
            out.push(match order {
                Order::Dial(cluster) => self.dial(Line::Operator(addr.clone()), &addr, cluster),
                Order::Send(id, request) => {
                    Output::Direct(Line::Operator(addr), direct::Order::Ask(id, request))
                }
                Order::Hangup => Output::Direct(Line::Operator(addr), direct::Order::Hangup),
            });
        }
        while let Some((id, replies)) = self.operator.exchange.take_finished() {
            if let Some(Waiting { requester, then }) = self.operator.waiting.remove(&id) {
                self.go_on(now, requester, then(replies), out);
            }
        }
    }
}

impl Rounds {
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.exchange.deadline()
    }
}

impl fmt::Debug for Rounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rounds").field("exchange", &self.exchange).finish_non_exhaustive()
    }
}
