//! The guard at the HTTP door: what each route needs, and the responses to a caller who lacks it.
//!
//! A request is checked twice. Its route is checked before anything is done. Then every call that it makes is checked
//! as if a native client had sent it, so no route can do more than the native protocol allows. That second check is
//! the one for keys.

use super::http::{Header, Method, Request, Response};
use super::problem::{json_problem, no_route, problem};
use super::{Answered, Next};
use crate::access::{Caller, Keys, Need, Refusal, Role, native};
use crate::client::{Call, Erasure, Item};
use crate::ring::Table;
use crate::text::host_of;
use crate::types::Instant;
use crate::wire::client::{self, Payload};

const LOGIN: Need<'_> = Need::Login;
const CLUSTER: Need<'_> = Need::Role(Role::Cluster);
const TRANSACTIONS: Need<'_> = Need::Role(Role::Transactions);
const FAULTS: Need<'_> = Need::Role(Role::Faults);

/// Each path, what GET and HEAD need there, and what other methods do. A final `*` stands for any rest. A path that is
/// missing here is not found.
const ROUTES: &[(&str, Need<'_>, Need<'_>)] = &[
    ("/v1/kv/*", LOGIN, LOGIN),
    ("/healthz", Need::Nothing, Need::Nothing),
    ("/readyz", Need::Nothing, Need::Nothing),
    ("/v1/siblings/*", LOGIN, LOGIN),
    ("/v1/owners/*", LOGIN, LOGIN),
    ("/v1/trace/*", LOGIN, LOGIN),
    ("/v1/keys", LOGIN, LOGIN),
    ("/v1/batch", LOGIN, LOGIN),
    ("/v1/txn", LOGIN, LOGIN),
    ("/v1/transactions", TRANSACTIONS, TRANSACTIONS),
    ("/v1/transactions/*", TRANSACTIONS, TRANSACTIONS),
    ("/v1/erasures", CLUSTER, CLUSTER),
    ("/v1/erasures/*", CLUSTER, CLUSTER),
    ("/v1/about", LOGIN, LOGIN),
    ("/v1/keyspaces", LOGIN, LOGIN),
    ("/v1/keyspaces/*", LOGIN, Need::Role(Role::Keyspaces)),
    ("/v1/cluster/status", LOGIN, LOGIN),
    ("/v1/cluster/health", LOGIN, LOGIN),
    ("/v1/cluster/ring", LOGIN, LOGIN),
    ("/v1/cluster/nodes", LOGIN, LOGIN),
    ("/v1/cluster/targets", LOGIN, LOGIN),
    ("/v1/cluster/hints", LOGIN, LOGIN),
    ("/v1/cluster/transfers", LOGIN, LOGIN),
    ("/v1/cluster/load", LOGIN, LOGIN),
    ("/v1/cluster/faults", LOGIN, FAULTS),
    ("/v1/events", LOGIN, LOGIN),
    ("/v1/openapi.json", LOGIN, LOGIN),
    ("/metrics", LOGIN, LOGIN),
    ("/", LOGIN, LOGIN),
    ("/register", LOGIN, CLUSTER),
    ("/commit", LOGIN, TRANSACTIONS),
    ("/abort", LOGIN, TRANSACTIONS),
    ("/get", LOGIN, LOGIN),
    ("/put", LOGIN, LOGIN),
    ("/addNode", LOGIN, LOGIN),
    ("/kill", LOGIN, FAULTS),
    ("/revive", LOGIN, FAULTS),
    ("/health", LOGIN, LOGIN),
];

/// Checks a request's route and the caller's limits. Returns whether its calls must be checked too, which those of a
/// route that needs nothing are not.
pub(super) fn admit(caller: &Caller, now: Instant, request: &Request, path: &[u8]) -> Result<bool, Response> {
    let is_it = |route: &str| {
        route.strip_suffix('*').map_or(route.as_bytes() == path, |to| path.starts_with(to.as_bytes()))
    };
    let row = ROUTES.iter().find(|row| is_it(row.0));
    let (route, need) = match (row, request.method) {
        // HAProxy's health check.
        (Some(("/", ..)), Method::Options) => return Ok(false),
        (Some(&(route, need, _)), Method::Get | Method::Head) => (route, need),
        (
            Some(&(route, _, need)),
            Method::Put | Method::Post | Method::Delete | Method::Options | Method::Other,
        ) => (route, need),
        (None, _) => ("unknown route", LOGIN),
    };
    if need == Need::Nothing {
        return Ok(false);
    }
    // As in the native protocol, a rename needs all keys too.
    let renames = need == Need::Role(Role::Keyspaces) && path.ends_with(b"/rename");
    let needs = [need, Need::Read(Keys::All), Need::Write(Keys::All)];
    caller
        .permit(route, &needs[..if renames { 3 } else { 1 }])
        .map_err(|why| challenge(refused(&why), request))?;
    row.ok_or_else(no_route)?;
    if let Some(at) = caller.wait(now) {
        let text = format!(
            "{} is over its limit; nothing was done: ask again in {} ms",
            caller.name(),
            at.ms_left(now)
        );
        return Err(problem(429, "over_limit", &text));
    }
    caller.charge(now, 1, request.target().len() + request.body.len());
    Ok(true)
}

/// The page's files need no login, since they hold its form. They need TLS wherever the login does.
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

/// Checks the calls of one step. If one is refused, none is made.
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
    // A keyspace's change is audited where its name is known.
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

/// Continues with `next` if the caller may write these keys. For writes that a read precedes, and may make needless.
pub(super) fn before_writing(items: Vec<Item>, next: Next) -> Answered {
    Next::with_caller(move |caller| {
        let needs: Vec<_> = items.iter().map(|item| Need::Write(keys(item))).collect();
        caller.map_or(Ok(()), |caller| caller.require("write", &needs)).map_err(|why| refused(&why))?;
        Ok(next)
    })
}

/// The audit's action and detail for a call that changes the cluster.
pub(super) fn change(call: &Call, table: Option<&Table>) -> Option<(&'static str, String)> {
    if let Call::Ask { request, .. } = call {
        native::change(&client::Request::at_manager(request), table)
    } else {
        None
    }
}

fn keys(item: &Item) -> Keys<'_> {
    Keys::One(&item.keyspace, &item.key)
}

fn refused(why: &Refusal) -> Response {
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

/// Adds the ways to log in to a 401. Our own page is not offered Basic, which would open the browser's dialog.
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
