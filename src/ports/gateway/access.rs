//! Authorization of HTTP requests: the checks of rights, and the responses to a caller who lacks a right.
//!
//! A request is checked twice. Its route is checked before anything is done. Then every call that it makes is checked
//! as if a native client had sent it, so no route can do more than the native protocol allows. Rights to keys are
//! enforced by the second check.

use super::problem::{json_problem, no_route, problem};
use super::{Answered, Next};
use crate::auth::native;
use crate::watch::need_of;
use gtstore_access::{Caller, Keys, Need, Refusal, Role};
use gtstore_protocol::client::{Call, Erasure, Item};
use gtstore_protocol::http::{Header, Method, Request, Response};
use gtstore_protocol::ring::Table;
use gtstore_protocol::text::host_of;
use gtstore_protocol::types::Instant;
use gtstore_protocol::wire::client::{self, Payload};
use gtstore_protocol::wire::operator::OperatorRequest;
use gtstore_protocol::wire::watch::Subject;

/// Why a standby manager that is cut off serves no keys.
pub(super) const LAPSED: &str =
    "this manager hears no acting manager, so it may not know of revoked logins; ask a node";

/// The beginnings of the paths that only report on the cluster, and need no right.
const REPORTS: [&str; 10] = [
    "/ui/",
    "/healthz",
    "/readyz",
    "/metrics",
    "/v1/about",
    "/v1/cluster/",
    "/v1/events",
    "/v1/history/",
    "/v1/keyspaces",
    "/v1/openapi.json",
];

/// Whether a request may be answered under an access list that may lack revocations. An operator needs the reports most
/// when the managers have lost their majority.
pub(super) fn only_reports(request: &Request) -> bool {
    let target = request.target();
    let is_report = target == "/" || REPORTS.iter().any(|path| target.starts_with(path.as_bytes()));
    target == "/v1/session"
        || (is_report && matches!(request.method, Method::Get | Method::Head | Method::Options))
}

pub(super) fn lapsed() -> Response {
    problem(503, "unavailable", LAPSED)
}

/// Checks the right to a route, and the caller's limits. `right` is the route's name and what the method needs there,
/// or `None` for an unknown path.
pub(super) fn admit(
    caller: &Caller,
    now: Instant,
    request: &Request,
    path: &[u8],
    right: Option<(&'static str, Need<'_>)>,
) -> Result<(), Response> {
    let (route, need) = right.unwrap_or(("unknown route", Need::Login));
    // This response makes the web console show its login form. Nobody has tried to log in, so nothing is audited.
    if route == "/v1/about"
        && request.header(Header::Page).is_some()
        && request.header(Header::Authorization).is_none()
        && caller.check(&[need]) == Err(Refusal::NoLogin)
    {
        return Err(challenge(refused(&Refusal::NoLogin), request));
    }
    // As in the native protocol, renaming a keyspace also needs the rights to read and write all keys.
    let renames = need == Need::Role(Role::Keyspaces) && path.ends_with(b"/rename");
    let needs = [need, Need::Read(Keys::All), Need::Write(Keys::All)];
    caller
        .permit(route, &needs[..if renames { 3 } else { 1 }])
        .map_err(|why| challenge(refused(&why), request))?;
    right.ok_or_else(no_route)?;
    check_rate(caller, now)?;
    caller.charge(now, 1, request.target().len() + request.body.len());
    Ok(())
}

/// Refuses a caller who is over a rate limit.
pub(super) fn check_rate(caller: &Caller, now: Instant) -> Result<(), Response> {
    let Some(at) = caller.wait(now) else { return Ok(()) };
    let text =
        format!("{} is over its limit; nothing was done: ask again in {} ms", caller.name(), at.ms_left(now));
    Err(problem(429, "over_limit", &text))
}

/// The web console's files need no login, since they contain the login form. They need TLS wherever a login does.
pub(super) fn admit_to_page(caller: &Caller, request: &Request) -> Result<(), Response> {
    if caller.line().is_encrypted || caller.list().mode.allows_plain() {
        return Ok(());
    }
    Err(to_https(request).unwrap_or_else(|| refused(&Refusal::NeedsTls)))
}

/// Sends a browser to the web console over TLS, which the same port speaks. Programs get the error, since they may
/// have sent a secret and should not go on as if all were well.
///
/// A `Host` without a port has come through port 80 or a proxy, so the port for TLS is not known. The redirect is
/// temporary, because the cluster may be opened again.
fn to_https(request: &Request) -> Option<Response> {
    let text = |header| String::from_utf8(request.header(header)?.to_vec()).ok();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b".-_:[]".contains(&byte);
    let host = text(Header::Host).filter(|host| host.bytes().all(is_plain) && host_of(host) != host)?;
    let is_browser =
        text(Header::Accept)?.contains("text/html") && request.header(Header::Authorization).is_none();
    // `guard::check` has accepted the host as a name of this server.
    let url = format!("https://{host}/");
    let response =
        Response::new(307, "text/plain; charset=utf-8", format!("This cluster needs TLS: {url}\n"));
    (is_browser && request.target() == "/").then(|| response.with("Location", &url))
}

/// Checks the caller's rights to calls that an HTTP request is about to make together. If one is refused, none is made.
/// Otherwise they are audited, and counted against the caller's rate limits.
pub(super) fn permit(caller: &Caller, now: Instant, calls: &[Call]) -> Result<(), Response> {
    let permit = |call: &Call| match call {
        Call::Get { item } => caller.permit("get", &[Need::Read(keys(item))]),
        Call::Put { item, value, context } => {
            native::permit_write(caller, keys(item), Payload::of(item.quorum, Some(value)), context.as_ref())
        }
        Call::Delete { item, context } => {
            native::permit_write(caller, keys(item), Payload::of(item.quorum, None), context.as_ref())
        }
        Call::Ask { request, .. } => native::permit(caller, &client::Request::at_manager(request)),
    };
    calls.iter().try_for_each(permit).map_err(|why| refused(&why))?;
    // A change of a keyspace is audited by its handler, which knows the keyspace's name.
    let changes = calls.iter().filter_map(|call| change(call, None)).filter(|change| change.0 != "keyspace");
    changes.for_each(|(action, detail)| caller.changed_cluster(action, detail));
    // Each operation of a batch counts as a request.
    caller.charge(now, calls.iter().filter(|call| super::is_about_key(call)).count().saturating_sub(1), 0);
    Ok(())
}

/// Checks and audits an erasure, whose calls are then made without a caller.
pub(super) fn permit_erasure(caller: &Caller, keyspace: &str, erasure: &Erasure) -> Result<(), Response> {
    let (keys, prefixes) = erasure.names();
    native::permit_erasure(caller, keyspace, keys, prefixes).map_err(|why| refused(&why))?;
    let (action, detail) = native::erasure_change(keyspace);
    caller.changed_cluster(action, detail);
    Ok(())
}

/// Checks and audits the deletion of a prefix.
pub(super) fn permit_deletion(caller: &Caller, keyspace: &str, prefix: &[u8]) -> Result<(), Response> {
    caller.permit_deletion(keyspace, prefix).map_err(|why| refused(&why))
}

/// Checks and audits an operator's request.
pub(super) fn permit_operator(caller: &Caller, request: &OperatorRequest) -> Result<(), Response> {
    native::permit_operator(caller, request).map_err(|why| refused(&why))
}

/// Checks and audits the start of a watch. The service checks each of its batches.
pub(super) fn permit_watch(caller: &Caller, subject: &Subject) -> Result<(), Response> {
    caller.permit("watch", &[need_of(subject)]).map_err(|why| refused(&why))
}

/// Continues with `next` if the caller may write these keys. This is for writes that follow a read: the read may show
/// that no write is needed, and the caller's right would then never be checked.
pub(super) fn before_writing(items: Vec<Item>, next: Next) -> Answered {
    Next::with_caller(move |caller| {
        let needs: Vec<_> = items.iter().map(|item| Need::Write(keys(item))).collect();
        caller.map_or(Ok(()), |caller| caller.require("write", &needs)).map_err(|why| refused(&why))?;
        Ok(next)
    })
}

/// The audit's action and detail for a call that changes the cluster.
pub(super) fn change(call: &Call, table: Option<&Table>) -> Option<(&'static str, String)> {
    let Call::Ask { request, .. } = call else { return None };
    native::change(&client::Request::at_manager(request), table)
}

fn keys(item: &Item) -> Keys<'_> {
    Keys::One(&item.keyspace, &item.key)
}

pub(super) fn refused(why: &Refusal) -> Response {
    let (status, code, more) = match why {
        Refusal::NoLogin => (401, "login_needed", None),
        Refusal::WrongLogin | Refusal::Certificate(_) => (401, "wrong_login", None),
        Refusal::NeedsTls => (403, "tls_needed", None),
        Refusal::NotReady => (503, "not_serving", None),
        Refusal::Busy => (429, "overloaded", None),
        Refusal::Lacks { need, .. } => (403, "right_missing", Some(("needs", need.as_str().into()))),
    };
    json_problem(status, code, &why.to_string(), more.into_iter().collect())
}

/// Adds the login schemes to a 401. The web console is not offered Basic, which would open the browser's own dialog.
fn challenge(response: Response, request: &Request) -> Response {
    if response.status != 401 {
        return response;
    }
    let response = response.with("WWW-Authenticate", "Bearer realm=\"GTStore\"");
    match request.header(Header::Page) {
        Some(_) => response,
        None => response.with("WWW-Authenticate", "Basic realm=\"GTStore\", charset=\"UTF-8\""),
    }
}
