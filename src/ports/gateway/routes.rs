//! Dispatches a request by path and method.

use super::compat::{dynamo, two_phase, two_phase::follower};
use super::http::{Method, Request, Response, decoded};
use super::params::Params;
use super::problem::{no_route, problem, wrong};
use super::{
    Answered, Gateway, Next, access, batch, checkup, cluster, erasures, guard, keys, keyspaces, kv, late,
    listing, metrics, moves, pace, targets, transactions, ui, upload,
};
use crate::access::Caller;
use crate::types::{Key, Now};
use bytes::Bytes;
use std::sync::Arc;

/// The API description. `gateway::tests` checks it against the routes.
pub(super) const OPENAPI: &str = include_str!("openapi.json");

/// Begins to answer a request. It clears `caller` if the route needs nothing.
pub(super) fn begin(
    gateway: &mut Gateway,
    now: Now,
    request: &Request,
    caller: &mut Option<Arc<Caller>>,
) -> Answered {
    let target = request.target();
    let (path, query) = match target.iter().position(|&byte| byte == b'?') {
        Some(at) => (target.slice(..at), target.slice(at + 1..)),
        None => (target, Bytes::new()),
    };
    let is_read = matches!(request.method, Method::Get | Method::Head);
    let is_page = (path == "/" && query.is_empty() && is_read) || path.starts_with(b"/ui/");
    guard::check(request, &gateway.options.hosts, &gateway.options.origins, is_page)?;
    if let Some(granted) = gateway.options.origins.preflight(request) {
        return Ok(Next::Respond(granted));
    }
    if is_page {
        caller.as_deref().map_or(Ok(()), |caller| access::admit_to_page(caller, request))?;
        reads(request)?;
        return ui::file(request, path.strip_prefix(b"/ui/").unwrap_or(b"index.html"));
    }
    if let Some(known) = caller
        && !access::admit(known, now.mono, request, &path)?
    {
        *caller = None;
    }
    late::check_route(request, &path)?;
    let params = Params::of(&query);
    match &path[..] {
        // HAProxy's health checks use OPTIONS unless told otherwise.
        b"/" | b"/healthz" if request.method == Method::Options => return checkup::alive(params?),
        b"/readyz" if request.method == Method::Options => return checkup::ready(params?),
        b"/" => return two_phase::root(gateway, request, params),
        b"/register" => return two_phase::register(gateway, request, params),
        b"/commit" | b"/abort" => return follower::decide(gateway, request, params, path == "/commit"),
        _ => {}
    }
    let mut params = params?;
    if let Some(key) = key_in(&path, b"/v1/kv/", &mut params)? {
        return kv::kv(request, key, params, now.wall);
    }
    if let Some(rest) = path.strip_prefix(b"/v1/keyspaces/") {
        return keyspaces::keyspace(request, rest, params);
    }
    if let Some(rest) = path.strip_prefix(b"/v1/transactions/") {
        return transactions::decide(request, rest, params);
    }
    match &path[..] {
        b"/put" => dynamo::put(request, params),
        b"/kill" | b"/revive" => dynamo::kill_or_revive(request, params, path == "/kill"),
        b"/v1/txn" => transactions::run(request, params),
        b"/v1/erasures" => erasures::begin(request, params),
        b"/v1/cluster/faults" => cluster::faults(request, params),
        b"/v1/batch" if request.method == Method::Post => batch::batch(upload::body(request)?, params),
        b"/v1/batch" => Err(problem(405, "method_not_allowed", "a batch is posted").with("Allow", "POST")),
        _ => read(gateway, now, request, &path, params),
    }
}

/// The read-only routes.
fn read(gateway: &Gateway, now: Now, request: &Request, path: &Bytes, mut params: Params) -> Answered {
    type OfKey = fn(Now, Key, Params) -> Answered;
    const OF_KEYS: [(&[u8], OfKey); 3] = [
        (b"/v1/siblings/", |_, key, params| keys::siblings(key, params)),
        (b"/v1/owners/", |_, key, params| keys::owners(key, params)),
        (b"/v1/trace/", keys::trace),
    ];
    for (prefix, answer) in OF_KEYS {
        if let Some(key) = key_in(path, prefix, &mut params)? {
            reads(request)?;
            return answer(now, key, params);
        }
    }
    if let Some(id) = path.strip_prefix(b"/v1/erasures/") {
        reads(request)?;
        return gateway.erasures.report(id, params);
    }
    if path == "/v1/keys" {
        reads(request)?;
        return listing::keys(now, params);
    }
    let answer: fn(&Gateway, &Request, Params) -> Answered = match &path[..] {
        b"/v1/about" => |gateway, _, params| cluster::about(gateway, params),
        b"/v1/keyspaces" => |_, _, params| cluster::keyspaces(params),
        b"/v1/transactions" => |_, _, params| transactions::list(params),
        b"/v1/events" => |gateway, request, params| {
            // A stream or a list.
            gateway.events.answer(request, params)
        },
        b"/v1/openapi.json" => |_, _, params| {
            params.finish()?;
            Ok(Next::Respond(Response::new(200, "application/json", OPENAPI)))
        },
        b"/v1/cluster/status" => |_, _, params| cluster::status(params),
        b"/v1/cluster/ring" => |_, request, params| cluster::ring(request, params),
        b"/v1/cluster/hints" => |_, _, params| cluster::hints(params),
        b"/v1/cluster/transfers" => |_, _, params| moves::transfers(params),
        b"/v1/cluster/nodes" => |_, _, params| pace::nodes(params),
        b"/v1/cluster/targets" => targets::targets,
        b"/v1/cluster/load" => |_, _, params| pace::load(params),
        b"/v1/cluster/health" => |_, _, params| checkup::health(params),
        b"/healthz" => |_, _, params| checkup::alive(params),
        b"/readyz" => |_, _, params| checkup::ready(params),
        b"/metrics" => |_, _, params| metrics::metrics(params),
        b"/get" => |_, _, params| dynamo::get(params),
        b"/health" => |_, _, params| dynamo::health(params),
        b"/addNode" => |gateway, _, params| dynamo::add_node(gateway, params),
        _ => return Err(no_route()),
    };
    reads(request)?;
    answer(gateway, request, params)
}

/// The key after `prefix`, if the path starts with it. The query may name the key instead, because URL
/// normalisation removes `.` and `..` from paths even when they are percent-encoded.
fn key_in(path: &Bytes, prefix: &[u8], params: &mut Params) -> Result<Option<Key>, Response> {
    if !path.starts_with(prefix) {
        return Ok(None);
    }
    let key = match path.slice(prefix.len()..) {
        none if none.is_empty() => params.take("key").unwrap_or_default(),
        coded => decoded(&coded).ok_or_else(|| wrong("the key has a % without two digits"))?,
    };
    // The key lives until the response, so it must not pin the receive buffer.
    Ok(Some(Key::copy_from_slice(&key)))
}

/// Rejects all methods but GET and HEAD.
fn reads(request: &Request) -> Result<(), Response> {
    match request.method {
        Method::Get | Method::Head => Ok(()),
        Method::Put | Method::Post | Method::Delete | Method::Options | Method::Other => {
            Err(problem(405, "method_not_allowed", "this can only be read").with("Allow", "GET, HEAD"))
        }
    }
}
