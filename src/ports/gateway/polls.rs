//! Shares one recent answer among the web console's polls of a route that asks every node.
//!
//! Only requests with the web console's header take part, and only after their rights were checked. Other programs
//! always get fresh answers.

use super::{Answered, Gateway, Next, Output, Requester};
use crate::limits::{POLL_SHARED_MS_MAX, POLL_SHARED_MS_MIN, POLL_SHARED_MS_PER_NODE};
use gtstore_access::{Need, Role};
use gtstore_protocol::http::{Header, Method, Request, Response};
use gtstore_protocol::types::{ConnId, Instant, Now};
use std::collections::{BTreeMap, BTreeSet};

/// The routes whose answers are shared. An answer may depend on which of [`ROLES`] the caller has, and on nothing else
/// about the caller.
const ROUTES: [&str; 6] = [
    "/v1/cluster/health",
    "/v1/cluster/nodes",
    "/v1/cluster/usage",
    "/v1/cluster/ring",
    "/v1/cluster/hints",
    "/v1/cluster/transfers",
];
const ROLES: [Role; 3] = [Role::Transactions, Role::Cluster, Role::Admin];

/// POST routes that do not invalidate the shared answers, because the web console calls them all the time, mostly to
/// read. That is safe: if one of them changes the cluster, the history records an event, and that invalidates the
/// answers.
const ROUTINE_POSTS: [&str; 3] = ["/v1/redis", "/v1/keys/details", "/v1/activity/follow"];

type Subject = (&'static str, [bool; ROLES.len()]);

#[derive(Debug, Default)]
pub(super) struct Polls {
    /// The shared answers, each with the time until which it is shared.
    answers: BTreeMap<Subject, (Instant, Response)>,
    /// The polls in progress, by the connection whose request is actually carried out.
    flights: BTreeMap<ConnId, Flight>,
    /// The connections on which the web console is making a change. When a change ends, all earlier answers are
    /// invalidated.
    changes: BTreeSet<ConnId>,
    /// The history's revision at the last poll.
    revision: u64,
}

#[derive(Debug)]
struct Flight {
    /// The route and roles that the poll answers for; `None` once its answer may be out of date.
    subject: Option<Subject>,
    waiting: Vec<Requester>,
}

impl Polls {
    fn outdate(&mut self) {
        self.answers.clear();
        self.flights.values_mut().for_each(|flight| flight.subject = None);
    }
}

impl Gateway {
    /// Lets a poll of the web console use the answer that another poll has fetched, or is fetching. Otherwise returns
    /// `next`, the action that the route's handler has chosen.
    pub(super) fn join_poll(
        &mut self,
        now: Now,
        requester: &Requester,
        request: &Request,
        next: Answered,
    ) -> Answered {
        if request.header(Header::Page).is_none() || next.is_err() {
            return next;
        }
        let (revision, polls) = (self.history.lock().revision, &mut self.polls);
        if std::mem::replace(&mut polls.revision, revision) != revision {
            polls.outdate();
        }
        if !requester.only_reads
            && !ROUTINE_POSTS.iter().any(|path| request.target().starts_with(path.as_bytes()))
        {
            polls.changes.insert(requester.conn);
        }
        let route = ROUTES.into_iter().find(|&route| request.target() == route);
        let is_plain = request.method == Method::Get
            && request.header(Header::IfNoneMatch).is_none()
            && request.header(Header::IfMatch).is_none();
        let Some(route) = route.filter(|_| is_plain) else { return next };
        let subject =
            (route, ROLES.map(|role| requester.caller.as_ref().is_none_or(|it| it.meets(Need::Role(role)))));
        if let Some((_, response)) = polls.answers.get(&subject).filter(|it| now.mono < it.0) {
            return Ok(Next::Respond(response.clone()));
        }
        if let Some(flight) = polls.flights.values_mut().find(|it| it.subject == Some(subject)) {
            flight.waiting.push(requester.clone());
            return Ok(Next::Nothing);
        }
        polls.flights.insert(requester.conn, Flight { subject: Some(subject), waiting: Vec::new() });
        next
    }

    /// Passes the response on `conn` to the polls that wait for it, and shares it with later ones if it is a success.
    /// `conn` identifies the request, because a connection has only one in progress at a time.
    pub(super) fn end_poll(&mut self, now: Now, conn: ConnId, response: &Response, out: &mut Vec<Output>) {
        if self.polls.changes.remove(&conn) {
            self.polls.outdate();
        }
        let Some(Flight { subject, waiting }) = self.polls.flights.remove(&conn) else { return };
        if let Some(subject) = subject.filter(|_| response.status == 200) {
            let shared_ms = POLL_SHARED_MS_MIN + POLL_SHARED_MS_PER_NODE * self.history.lock().members;
            self.polls
                .answers
                .insert(subject, (now.mono.after_ms(shared_ms.min(POLL_SHARED_MS_MAX)), response.clone()));
        }
        waiting.into_iter().for_each(|requester| self.respond(now, requester, response.clone(), out));
    }
}
