//! A *visit* is a session of a node's Redis port that has no socket, and serves an HTTP request.
//!
//! The service runs the visits rather than the gateway, since a node without an HTTP port still serves the requests
//! that a manager relays. A visit keeps the caller that it began with. A listener answers only polls with the same
//! rights.

use super::dialogue::{Dialogue, Step, say};
use super::json::Replies;
use super::listener::Listener;
use super::plan::Plan;
use crate::limits::{HTTP_LISTENERS_MAX, HTTP_REDIS_BYTES_MAX, HTTP_REDIS_MS, HTTP_REDIS_REQUESTS_MAX};
use crate::redis::run::Database;
use crate::redis::session::{ConnAction, Sessions};
use gtstore_access::{Caller, Role};
use gtstore_protocol::memory::Budget;
use gtstore_protocol::ring::Table;
use gtstore_protocol::transport::Delivery;
use gtstore_protocol::types::{ConnId, Instant, RequestId};
use gtstore_protocol::wire::codec::Writer;
use gtstore_protocol::wire::relay::{Posted, Served};
use gtstore_values::table::Right;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The connection ids of Redis sessions that serve HTTP requests begin here, far above those of real sockets.
const FIRST: u64 = 1 << 63;

/// Identifies a request that awaits its response: the connection of the gateway or of a manager, and the request's id
/// there.
pub(crate) type Name = (ConnId, RequestId);

#[derive(Debug, Default)]
pub(crate) struct Visits {
    arrived: Vec<(Name, Option<Caller>, Posted)>,
    visits: BTreeMap<ConnId, Visit>,
    count: u64,
    pub(crate) budget: Budget,
    steps: Vec<(ConnId, Step)>,
    /// Responses, for the service to take.
    pub(crate) served: Vec<(Name, Served)>,
}

#[derive(Debug)]
struct Visit {
    /// The HTTP request that awaits a response; `None` for a pub/sub subscription between two polls.
    name: Option<Name>,
    ends_at: Instant,
    purpose: Purpose,
}

#[derive(Debug)]
enum Purpose {
    Pipeline(Dialogue),
    Listen(Listener),
}

impl Visits {
    #[inline]
    pub(crate) fn owns(conn: ConnId) -> bool {
        conn.0 >= FIRST
    }

    pub(crate) fn ask(&mut self, name: Name, caller: Option<Caller>, posted: Posted) {
        self.arrived.push((name, caller, posted));
    }

    /// Opens a Redis session for each new request, passes the sessions their commands, and ends those that are finished
    /// or have timed out.
    pub(crate) fn advance(&mut self, now: Instant, table: Option<&Table>, sessions: &mut Sessions) {
        for (name, caller, posted) in std::mem::take(&mut self.arrived) {
            let served = self.begin(now, table, sessions, (name, caller, posted));
            self.served.extend(served.map(|served| (name, served)));
        }
        let late = self.visits.iter().filter(|(_, visit)| visit.ends_at <= now);
        self.steps.extend(late.map(|(&conn, _)| (conn, cut_short("the commands have taken too long"))));
        for (conn, step) in self.steps.drain(..) {
            let Some(visit) = self.visits.get_mut(&conn) else { continue };
            match step {
                Step::Say(bytes) => sessions.receive(conn, bytes.into()),
                Step::Respond(served) => self.served.extend(visit.name.take().zip(Some(served))),
                Step::End(served) => {
                    let is_cut = matches!(&visit.purpose, Purpose::Pipeline(dialogue) if dialogue.is_cut);
                    let is_whole = matches!(served, Served::Json(_)) && !is_cut;
                    self.served.extend(visit.name.zip(Some(served)));
                    self.visits.remove(&conn);
                    sessions.end_visit(conn, is_whole);
                }
            }
        }
    }

    /// Takes a session's replies of one turn.
    pub(crate) fn hear(&mut self, conn: ConnId, replies: &mut Writer, action: ConnAction) {
        let bytes = std::mem::take(replies).into_bytes();
        let held = |visit: &Visit| {
            if let Purpose::Pipeline(dialogue) = &visit.purpose { dialogue.bytes() } else { 0 }
        };
        let room = self.budget.cap(HTTP_REDIS_BYTES_MAX).saturating_sub(self.visits.values().map(held).sum());
        let step = match self.visits.get_mut(&conn).map(|visit| &mut visit.purpose) {
            Some(Purpose::Pipeline(dialogue)) => dialogue.hear(Replies(&bytes), room),
            Some(Purpose::Listen(listener)) => listener.hear(Replies(&bytes)),
            None => return,
        };
        let end = (!matches!(action, ConnAction::Read | ConnAction::Wait))
            .then(|| cut_short("the session was closed"));
        self.steps.extend(step.into_iter().chain(end).map(|step| (conn, step)));
    }

    /// What has become of a session's replies. None has reached the client before the response does.
    pub(crate) fn delivery(&self, conn: ConnId) -> Delivery {
        if self.visits.contains_key(&conn) { Delivery::Unacknowledged(usize::MAX) } else { Delivery::Refused }
    }

    #[inline]
    pub(crate) fn is_idle(&self) -> bool {
        self.visits.is_empty() && self.arrived.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        match self.steps.is_empty() && self.arrived.is_empty() {
            true => self.visits.values().map(|visit| visit.ends_at).min(),
            false => Some(Instant(0)),
        }
    }

    /// Begins to serve a request. Returns the response if there is one at once, and `None` if a session was opened.
    fn begin(
        &mut self,
        now: Instant,
        table: Option<&Table>,
        sessions: &mut Sessions,
        (name, caller, posted): (Name, Option<Caller>, Posted),
    ) -> Option<Served> {
        let (database, ends_at) = (Database::named(&posted.keyspace), now.after_ms(HTTP_REDIS_MS));
        let (step, purpose) = match check(table, &database, caller.as_ref(), &posted.body) {
            Err(problem) => return Some(problem),
            Ok(Plan::Pipeline(pipeline)) => {
                let mut dialogue = Dialogue::new(pipeline);
                (dialogue.begin(), Purpose::Pipeline(dialogue))
            }
            Ok(Plan::Listen { id, call }) => {
                let identity = (caller.as_ref().map(|it| it.principal().clone()), id, call.args.clone());
                for visit in self.visits.values_mut() {
                    if let Purpose::Listen(listener) = &mut visit.purpose
                        && listener.identity == identity
                    {
                        visit.ends_at = ends_at;
                        return Some(listener.take(false));
                    }
                }
                (say([call.args]), Purpose::Listen(Listener::new(identity)))
            }
        };
        let listens = |purpose: &Purpose| matches!(purpose, Purpose::Listen(_));
        let (most, what) = if listens(&purpose) {
            (HTTP_LISTENERS_MAX, "listeners")
        } else {
            (HTTP_REDIS_REQUESTS_MAX, "requests")
        };
        if self.visits.values().filter(|visit| listens(&visit.purpose) == listens(&purpose)).count() >= most {
            let detail = format!("the node has its limit of {most} Redis {what} over HTTP; nothing was done");
            return Some(Served::problem(429, "overloaded", detail));
        }
        self.count += 1;
        let conn = ConnId(FIRST + self.count);
        sessions.open_visit(now, conn, database, caller.map(Arc::new));
        self.visits.insert(conn, Visit { name: Some(name), ends_at, purpose });
        self.steps.push((conn, step));
        None
    }
}

/// Parses a request, and checks that this node can serve it.
fn check(
    table: Option<&Table>,
    database: &Database,
    caller: Option<&Caller>,
    body: &[u8],
) -> Result<Plan, Served> {
    let table = table
        .ok_or_else(|| Served::problem(503, "not_serving", "the node has not joined its cluster yet"))?;
    if matches!(database, Database::Named(name) if table.keyspace(name).is_none()) {
        return Err(Served::problem(404, "unknown_keyspace", "there is no such keyspace"));
    }
    let plan = Plan::parse(body)
        .map_err(|_| Served::problem(400, "bad_request", "the node cannot read the request"))?;
    if caller.is_some_and(Caller::is_relayed)
        && plan.calls().any(|call| call.spec.right == Right::Role(Role::Admin))
    {
        return Err(Served::problem(
            409,
            "refused",
            "no server acts for an administrator: send this command to a node",
        ));
    }
    Ok(plan)
}

fn cut_short(why: &str) -> Step {
    Step::End(Served::problem(504, "unknown_outcome", format!("{why}; some may have run")))
}
