//! The steps of starting a request that `serve` and `gather` share: decoding it, noting it, and submitting its job.

use super::access;
use super::host::Host;
use super::pipeline::{Cue, PendingJob, Reach, Timed};
use super::state::{Context, Request, Then};
use super::tracking;
use crate::redis::resp::Fault;
use crate::redis::run::{Database, DatabaseCall, Job, JobId};
use bytes::Bytes;
use gtstore_protocol::limits::FRAME_TIMEOUT;
use gtstore_protocol::limits::links::ARRIVING_BYTES_MIN;
use gtstore_protocol::types::Instant;
use gtstore_values::call::Call;
use gtstore_values::table::Flags;

/// A command's name, and the bytes of memory that it takes.
pub(super) type About = (&'static str, usize);

/// The next request, if it has arrived.
pub(super) fn decode(cx: &mut Context<'_>) -> Option<Request> {
    let (session, now) = (&mut *cx.session, cx.now.mono);
    let is_slow = |&(_, bytes): &(Instant, usize)| session.decoder.held() < bytes + ARRIVING_BYTES_MIN;
    let since = session.arriving_since.take().filter(is_slow);
    match session.decoder.next_request() {
        Ok(Some(args)) => Some(match Call::parse_or_name(args) {
            Ok(call) => at_level(cx.host, call),
            Err((reply, name)) => Request::Invalid(reply, name),
        }),
        Ok(None) if session.decoder.held() == 0 => None,
        Ok(None) if since.is_some_and(|(since, _)| now >= since.after(FRAME_TIMEOUT)) => {
            Some(Request::Fault(Fault::TooSlow))
        }
        Ok(None) => {
            session.arriving_since = since.or(Some((now, session.decoder.held())));
            None
        }
        Err(fault) => Some(Request::Fault(fault)),
    }
}

/// Turns a command into a request, or into an error if it needs a higher cluster level (feature version) than the
/// cluster has. The check is skipped if the node has no cluster table yet, since it then runs no command anyway.
fn at_level(host: &dyn Host, call: Call) -> Request {
    let table = call.spec.flags.has(Flags::LEVEL_ELEVEN).then(|| host.table()).flatten();
    match table.map_or(Ok(()), |table| call.check_level(table.level)) {
        Ok(()) => Request::Call(call),
        Err(reply) => Request::Invalid(reply, Some(call.spec.name)),
    }
}

/// Whether the selected database is a strong keyspace.
pub(super) fn is_strong(cx: &Context<'_>) -> bool {
    match &cx.session.choices.database {
        Database::Numbered(_) => true,
        Database::Named(name) => {
            cx.host.table().and_then(|table| table.keyspace(name)).is_some_and(|(id, _)| id.is_strong())
        }
    }
}

/// Notes that a command starts.
pub(super) fn begin(cx: &mut Context<'_>, call: &Call) {
    cx.session.latest = (call.spec.name, cx.now.mono);
    tracking::begin(cx, call);
    cx.shared.activity.begin(cx.now, (&cx.session.choices.database, cx.session.peer), call);
    if let Some(caller) = &cx.session.caller {
        access::audit(caller, cx.session.next_database().keyspace(), call);
        if cx.session.multi.is_none() {
            access::audit_flush(caller, cx.session.choices.database.keyspace(), call);
        }
        caller.charge(cx.now.mono, call.keys().count().max(1), call.args.iter().map(Bytes::len).sum());
    }
}

/// Audits the first use of a numbered database, which creates its keyspace. Only this server knows the user.
fn note_database(cx: &mut Context<'_>) {
    if let (Some(caller), database @ &Database::Numbered(number)) =
        (&cx.session.caller, &cx.session.choices.database)
        && cx.session.used_database.replace(number) != Some(number)
        && cx.host.table().is_some_and(|table| table.keyspace(database.keyspace()).is_none())
    {
        caller.changed_cluster("keyspace", format_args!("create {}, by using it", database.keyspace()));
    }
}

pub(super) fn submit(cx: &mut Context<'_>, job: Job, about: (Reach, About), then: Then) {
    submit_calls(cx, job, about, Vec::new(), then);
}

/// Submits a job, and keeps its commands for the statistics and the slow log.
pub(super) fn submit_calls(
    cx: &mut Context<'_>,
    job: Job,
    (reach, (command, bytes)): (Reach, About),
    calls: Vec<DatabaseCall>,
    then: Then,
) {
    note_database(cx);
    cx.shared.keys_in_flight += reach.keys();
    let (started, timed) = (cx.now.mono, Timed { calls, ..Timed::default() });
    let job =
        if then.has_message() || cx.session.is_listening() { Job::Announced(Box::new(job)) } else { job };
    let pending = PendingJob { reach, bytes, command, started, then, timed, spot: None, cue: Cue::Unasked };
    let number = cx.session.pipeline.push(pending);
    cx.shared.jobs.push((JobId { conn: cx.session.conn, number }, job));
}
