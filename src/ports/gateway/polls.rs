//! Shares one recent answer among the web console's polls of a route that asks every node.
//!
//! Only requests with the page's header take part, after their right was checked: programs get fresh answers.

use super::{Answered, Asker, Gateway, Next, Output};
use crate::limits::{POLL_SHARED_MS, POLL_SHARED_MS_PER_NODE};
use gtstore_cluster::access::{Need, Role};
use gtstore_protocol::http::{Header, Method, Request, Response};
use gtstore_protocol::types::{ConnId, Instant, Now};
use std::collections::{BTreeMap, BTreeSet};

/// Their answers may depend on a caller's [`ROLES`], and on nothing else of it.
const ROUTES: [&str; 6] = [
    "/v1/cluster/health",
    "/v1/cluster/nodes",
    "/v1/cluster/usage",
    "/v1/cluster/ring",
    "/v1/cluster/hints",
    "/v1/cluster/transfers",
];
const ROLES: [Role; 3] = [Role::Transactions, Role::Cluster, Role::Admin];

/// Pages post to these all the time, mostly to read. None of them changes the cluster without an event.
const ROUTINE_POSTS: [&str; 3] = ["/v1/redis", "/v1/keys/details", "/v1/activity/follow"];

type Subject = (&'static str, [bool; ROLES.len()]);

#[derive(Debug, Default)]
pub(super) struct Polls {
    /// Each with the time until which it is shared.
    answers: BTreeMap<Subject, (Instant, Response)>,
    /// By the connection whose request is carried out.
    flights: BTreeMap<ConnId, Flight>,
    /// The connections on which a page changes something. Only answers after its end are sure to show that.
    changes: BTreeSet<ConnId>,
    /// The history's revision at the last poll.
    revision: u64,
}

#[derive(Debug)]
struct Flight {
    /// `None` once its answer may be out of date.
    subject: Option<Subject>,
    waiting: Vec<Asker>,
}

impl Polls {
    fn outdate(&mut self) {
        self.answers.clear();
        self.flights.values_mut().for_each(|flight| flight.subject = None);
    }
}

impl Gateway {
    /// Replaces a poll's first step if another poll has its answer, or is getting it.
    pub(super) fn join_poll(
        &mut self,
        now: Now,
        asker: &Asker,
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
        if !asker.only_reads
            && !ROUTINE_POSTS.iter().any(|path| request.target().starts_with(path.as_bytes()))
        {
            polls.changes.insert(asker.conn);
        }
        let route = ROUTES.into_iter().find(|&route| request.target() == route);
        let is_plain = request.method == Method::Get
            && request.header(Header::IfNoneMatch).is_none()
            && request.header(Header::IfMatch).is_none();
        let Some(route) = route.filter(|_| is_plain) else { return next };
        let subject =
            (route, ROLES.map(|role| asker.caller.as_ref().is_none_or(|it| it.meets(Need::Role(role)))));
        if let Some((_, response)) = polls.answers.get(&subject).filter(|it| now.mono < it.0) {
            return Ok(Next::Respond(response.clone()));
        }
        if let Some(flight) = polls.flights.values_mut().find(|it| it.subject == Some(subject)) {
            flight.waiting.push(asker.clone());
            return Ok(Next::Nothing);
        }
        polls.flights.insert(asker.conn, Flight { subject: Some(subject), waiting: Vec::new() });
        next
    }

    /// Gives a response to the polls that wait for it. A connection has one request at a time.
    pub(super) fn end_poll(&mut self, now: Now, conn: ConnId, response: &Response, out: &mut Vec<Output>) {
        if self.polls.changes.remove(&conn) {
            self.polls.outdate();
        }
        let Some(Flight { subject, waiting }) = self.polls.flights.remove(&conn) else { return };
        if let Some(subject) = subject.filter(|_| response.status == 200) {
            let shared_ms = POLL_SHARED_MS.0 + POLL_SHARED_MS_PER_NODE * self.history.lock().members;
            self.polls
                .answers
                .insert(subject, (now.mono.after_ms(shared_ms.min(POLL_SHARED_MS.1)), response.clone()));
        }
        waiting.into_iter().for_each(|asker| self.respond(now, asker, response.clone(), out));
    }
}
