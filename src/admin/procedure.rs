//! The form of an administrative procedure: it says what to ask next, and the command line or the gateway asks.
//!
//! ```text
//! Contact --> procedure --> Step --(asked by cli::cluster::driver or gateway::driver)--> answers
//!                            ^------------------------ next(answers) <---------------------'
//! ```
//! A procedure decides whom to ask, how long to wait and what the answers mean. Its callers only present the result.

use crate::exchange::{Broadcast, Reply};
use crate::rounds::FromManager;
use crate::servers::{NoReply, reply_in};
use crate::survey::Question;
use gtstore_protocol::client::{Call, Outcome, Target};
use gtstore_protocol::ring::Table;
use gtstore_protocol::wire::Message;
use gtstore_protocol::wire::client::ClusterStatus;

/// What the caller of a procedure knows of the cluster from the first server that it has contacted.
#[derive(Clone, Debug)]
pub struct Contact {
    pub status: ClusterStatus,
    /// `None` until the contacted server has a table.
    pub table: Option<Table>,
    /// The addresses that the caller was given. Some may belong to nodes, or to a load balancer.
    pub seeds: Vec<String>,
    pub vantage: Vantage,
}

/// Where the caller of a procedure runs, relative to the contacted server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Vantage {
    /// The caller is a manager's gateway. Its seed is that manager, and `Target::Any` reaches it without a socket.
    InManager,
    /// The addresses that the contacted server dials are valid for the caller too.
    SameHost,
    /// The contacted node runs on this other host, so a loopback address that the node dials means that host.
    OtherHost(String),
}

/// What to ask next, and how a procedure with the result `T` continues with the answer.
#[must_use]
pub enum Step<T> {
    /// Calls through the caller's client, made concurrently. Their outcomes come in the same order.
    Calls {
        calls: Vec<Call>,
        timeout_ms: u32,
        next: Then<Vec<Outcome>, T>,
    },
    /// A request for the caller's [`Exchange`](crate::exchange::Exchange). The replies come in the servers' order.
    Broadcast(Box<Broadcast>, Then<Vec<Reply>, T>),
    /// A health survey's questions to any one manager, which the caller has to find: a client may know only nodes.
    Manager {
        /// Whether to ask for the group of managers. An older manager (cluster level 9) would refuse and audit that
        /// request.
        may_be_group: bool,
        next: Then<FromManager, T>,
    },
    /// The call that lists the prepared transactions. It has no outcome if the caller may not make it.
    Prepared(Box<Call>, Then<Option<Outcome>, T>),
    Done(T),
}

/// The rest of a procedure, which waits for an answer of type `A`.
pub type Then<A, T> = Box<dyn FnOnce(A) -> Step<T> + Send>;

impl<T: 'static> Step<T> {
    /// Continues with another procedure once this one has its result.
    pub fn then<U: 'static>(self, rest: impl FnOnce(T) -> Step<U> + Send + 'static) -> Step<U> {
        self.chain(Box::new(rest))
    }

    /// Converts the procedure's result.
    pub fn map<U: 'static>(self, convert: impl FnOnce(T) -> U + Send + 'static) -> Step<U> {
        self.then(|result| Step::Done(convert(result)))
    }

    fn chain<U: 'static>(self, rest: Then<T, U>) -> Step<U> {
        match self {
            Self::Calls { calls, timeout_ms, next } => {
                Step::Calls { calls, timeout_ms, next: Box::new(|outcomes| next(outcomes).chain(rest)) }
            }
            Self::Broadcast(broadcast, next) => {
                Step::Broadcast(broadcast, Box::new(|replies| next(replies).chain(rest)))
            }
            Self::Manager { may_be_group, next } => {
                Step::Manager { may_be_group, next: Box::new(|answer| next(answer).chain(rest)) }
            }
            Self::Prepared(call, next) => Step::Prepared(call, Box::new(|outcome| next(outcome).chain(rest))),
            Self::Done(result) => rest(result),
        }
    }
}

/// Puts one question to several targets concurrently. The replies come in the same order.
pub(crate) fn ask<R: 'static>(
    targets: impl IntoIterator<Item = Target>,
    question: Question<R>,
    timeout_ms: u32,
) -> Step<Vec<Result<R, String>>> {
    let calls = targets.into_iter().map(|to| question.call(to)).collect();
    let read = move |outcomes: Vec<Outcome>| {
        Step::Done(outcomes.into_iter().map(|outcome| question.read(outcome)).collect())
    };
    Step::Calls { calls, timeout_ms, next: Box::new(read) }
}

/// Sends an operator's request to servers concurrently. The decoded replies come in the same order.
pub fn broadcast<R: Message + 'static>(broadcast: Broadcast) -> Step<Vec<Result<R, NoReply>>> {
    let read =
        |replies: Vec<Reply>| Step::Done(replies.into_iter().map(|reply| reply.and_then(reply_in)).collect());
    Step::Broadcast(Box::new(broadcast), Box::new(read))
}
