//! The table of routes: path, methods, right and handler. A new route is a row here, and a path in `openapi.json`.

use super::compat::{dynamo, two_phase, two_phase::follower};
use super::history;
use super::key_details;
use super::membership::{apply, cancel, plan};
use super::params::Params;
use super::problem::{no_route, other_method, wrong};
use super::repair::repair;
use super::upgrade::upgrade;
use super::{
    Answered, Gateway, Next, access, activity, admin, batch, checkup, cluster, deletion, erasures, guard,
    keys, keyspaces, kv, listing, locks, metrics, moves, pace, strong, targets, transactions, ui, watch,
};
use Handler::{Bare, OfKey, Plain, Raw};
use Methods::{Own, Post, Probe, Read};
use bytes::Bytes;
use gtstore_access::{Caller, Need, Role};
use gtstore_protocol::http::{Method, Request, Response, decoded};
use gtstore_protocol::types::{Key, Now};
use std::sync::Arc;

/// The API description. `gateway::tests` checks it against the routes.
pub(super) const OPENAPI: &str = include_str!("openapi.json");

const LOGIN: Need<'_> = Need::Login;
const ADMIN: Need<'_> = Need::Role(Role::Admin);
const CLUSTER: Need<'_> = Need::Role(Role::Cluster);
const KEYSPACES: Need<'_> = Need::Role(Role::Keyspaces);
const TRANSACTIONS: Need<'_> = Need::Role(Role::Transactions);
const FAULTS: Need<'_> = Need::Role(Role::Faults);

/// The routes, which are searched in this order. The rights to keys are not here: `access` checks them for each call of
/// a handler.
const ROUTES: &[Route] = &[
    route("/v1/kv/*", LOGIN, OfKey(Own, |it| kv::kv(it.request, it.rest, it.params, it.now.wall))),
    route("/healthz", Need::Nothing, Bare(Probe, |_| checkup::alive())),
    route("/readyz", Need::Nothing, Bare(Probe, |_| checkup::ready())),
    route("/readyz/drain", Need::Nothing, Bare(Probe, |_| checkup::ready_for_drain())),
    route("/readyz/group", Need::Nothing, Bare(Probe, |it| checkup::ready_in_group(it.gateway))),
    route("/v1/siblings/*", LOGIN, OfKey(Read, |it| keys::siblings(it.rest, it.params))),
    route("/v1/owners/*", LOGIN, OfKey(Read, |it| keys::owners(it.rest, it.params))),
    route("/v1/trace/*", LOGIN, OfKey(Read, |it| keys::trace(it.now, it.rest, it.params))),
    route("/v1/keys", LOGIN, Plain(Own, keys_with_prefix)),
    route("/v1/locks/*", LOGIN, OfKey(Own, |it| locks::lock(it.request, it.rest, it.params))),
    route(
        "/v1/keys/details",
        LOGIN,
        Plain(Post("the keys are posted"), |it| key_details::named(it.request, it.params)),
    ),
    route("/v1/watch", LOGIN, Plain(Read, |it| watch::watch(it.gateway, it.request, it.params))),
    route("/v1/batch", LOGIN, Plain(Post("a batch is posted"), |it| batch::batch(it.request, it.params))),
    route("/v1/txn", LOGIN, Plain(Post("this is a POST"), |it| transactions::run(it.request, it.params))),
    route(
        "/v1/redis",
        LOGIN,
        Plain(Post("commands are posted"), |it| {
            super::redis::post(it.gateway, it.now, it.request, it.params)
        }),
    ),
    route("/v1/transactions", TRANSACTIONS, Plain(Read, |it| transactions::list(it.params))),
    route(
        "/v1/transactions/*",
        TRANSACTIONS,
        Plain(Own, |it| transactions::decide(it.request, &it.rest, it.params)),
    ),
    route(
        "/v1/erasures",
        CLUSTER,
        Plain(Post("an erasure is posted"), |it| erasures::begin(it.request, it.params)),
    ),
    route("/v1/erasures/*", CLUSTER, Bare(Read, |it| it.gateway.erasures.report(&it.rest))),
    route("/v1/about", LOGIN, Bare(Read, |it| cluster::about(it.gateway))),
    route("/v1/session", LOGIN, Bare(Own, |it| admin::session(it.gateway, it.request))),
    route("/v1/access/*", ADMIN, Plain(Own, |it| admin::answer(it.gateway, it.request, &it.rest, it.params))),
    route("/v1/keyspaces", LOGIN, Bare(Read, |_| cluster::keyspaces())),
    route(
        "/v1/keyspaces/*",
        KEYSPACES,
        Plain(Own, |it| keyspaces::keyspace(it.request, &it.rest, it.params)),
    )
    .read_with(LOGIN),
    route("/v1/cluster/status", LOGIN, Bare(Read, |_| cluster::status())),
    route("/v1/cluster/health", LOGIN, Bare(Read, |_| checkup::health())),
    route("/v1/cluster/ring", LOGIN, Bare(Read, |it| cluster::ring(it.request))),
    route("/v1/cluster/nodes", LOGIN, Bare(Read, |_| pace::nodes())),
    route("/v1/cluster/plan", CLUSTER, Plain(Own, |it| plan(it.request, it.params))).read_with(LOGIN),
    route("/v1/cluster/apply", CLUSTER, Plain(Post("this is a POST"), |it| apply(it.params))),
    route("/v1/cluster/cancel", CLUSTER, Bare(Post("this is a POST"), |_| cancel())),
    route("/v1/cluster/repair", CLUSTER, Bare(Own, |it| repair(it.request))).read_with(LOGIN),
    route("/v1/cluster/upgrade", CLUSTER, Plain(Own, |it| upgrade(it.request, it.params))).read_with(LOGIN),
    route("/v1/cluster/links", LOGIN, Bare(Read, |_| pace::links())),
    route("/v1/cluster/targets", LOGIN, Bare(Read, |it| targets::targets(it.gateway, it.request))),
    route("/v1/cluster/usage", LOGIN, Bare(Read, |_| cluster::usage())),
    route("/v1/cluster/hints", LOGIN, Bare(Read, |_| cluster::hints())),
    route("/v1/cluster/transfers", LOGIN, Bare(Read, |_| moves::transfers())),
    route("/v1/cluster/load", LOGIN, Plain(Read, |it| pace::load(it.params))),
    route("/v1/cluster/faults", FAULTS, Bare(Own, |it| cluster::faults(it.request))).read_with(LOGIN),
    route("/v1/events", LOGIN, Plain(Read, |it| it.gateway.events.answer(it.request, it.params))),
    route("/v1/history/series", LOGIN, Plain(Read, |it| history::series(it.gateway, it.now, it.params))),
    route("/v1/history/events", LOGIN, Plain(Read, |it| history::events(it.gateway, it.now, it.params))),
    route("/v1/activity/slow", LOGIN, Plain(Read, |it| activity::slow(it.params))),
    route("/v1/activity/keys", LOGIN, Bare(Read, |_| activity::keys())),
    route("/v1/activity/follow", LOGIN, Plain(Post("this is a POST"), |it| activity::follow(it.params))),
    route("/v1/activity/clients", CLUSTER, Bare(Read, |_| activity::clients())),
    route(
        "/v1/activity/disconnect",
        CLUSTER,
        Plain(Post("this is a POST"), |it| activity::disconnect(it.params)),
    ),
    route("/v1/activity/prepared/*", TRANSACTIONS, Bare(Read, |it| activity::prepared(&it.rest))),
    route("/v1/activity/backups", Need::Role(Role::Backup), Bare(Read, |_| activity::backups())),
    route("/v1/openapi.json", LOGIN, Bare(Read, |_| openapi())),
    route("/metrics", LOGIN, Bare(Read, |_| metrics::metrics())),
    route("/", LOGIN, Raw(two_phase::root)),
    route("/register", CLUSTER, Raw(two_phase::register)).read_with(LOGIN),
    route("/commit", TRANSACTIONS, Raw(|it, request, params| follower::decide(it, request, params, true)))
        .read_with(LOGIN),
    route("/abort", TRANSACTIONS, Raw(|it, request, params| follower::decide(it, request, params, false)))
        .read_with(LOGIN),
    route("/get", LOGIN, Plain(Read, |it| dynamo::get(it.params))),
    route("/put", LOGIN, Plain(Own, |it| dynamo::put(it.request, it.params))),
    route("/addNode", LOGIN, Plain(Read, |it| dynamo::add_node(it.gateway, it.params))),
    route("/kill", FAULTS, Plain(Own, |it| dynamo::kill_or_revive(it.request, it.params, true)))
        .read_with(LOGIN),
    route("/revive", FAULTS, Plain(Own, |it| dynamo::kill_or_revive(it.request, it.params, false)))
        .read_with(LOGIN),
    route("/health", LOGIN, Plain(Read, |it| dynamo::health(it.params))),
];

struct Route {
    /// The path. A final `*` matches any remainder.
    path: &'static str,
    /// The right that GET and HEAD need.
    read_need: Need<'static>,
    /// The right that all other methods need.
    need: Need<'static>,
    handler: Handler,
}

#[derive(Clone, Copy)]
enum Handler {
    /// A handler that takes no query parameters, so any parameter is refused.
    Bare(Methods, fn(Routed<'_>) -> Answered),
    Plain(Methods, fn(Routed<'_>) -> Answered),
    /// A handler for which the rest of the path is a key.
    OfKey(Methods, fn(Routed<'_>) -> Answered),
    /// A handler that refuses a wrong method or query itself, because its errors have another format.
    Raw(fn(&mut Gateway, &Request, Result<Params, Response>) -> Answered),
}

/// The methods that reach a handler. Others get status 405.
#[derive(Clone, Copy)]
enum Methods {
    /// GET and HEAD.
    Read,
    /// GET, HEAD and OPTIONS. HAProxy's health checks use OPTIONS by default.
    Probe,
    /// POST. The text is the error for other methods.
    Post(&'static str),
    /// All methods. The handler tells them apart.
    Own,
}

/// What a handler gets.
struct Routed<'a> {
    gateway: &'a Gateway,
    now: Now,
    request: &'a Request,
    /// The part of the path that matches the route's `*`. If it is a key, it is percent-decoded.
    rest: Bytes,
    params: Params,
}

const fn route(path: &'static str, need: Need<'static>, handler: Handler) -> Route {
    Route { path, read_need: need, need, handler }
}

impl Route {
    /// Sets a lesser right for GET and HEAD.
    const fn read_with(self, read_need: Need<'static>) -> Self {
        Self { read_need, ..self }
    }

    /// The part of `path` that matches `*`, or an empty part for an exact route; `None` if the route does not match.
    fn rest_of<'a>(&self, path: &'a [u8]) -> Option<&'a [u8]> {
        let rest = path.strip_prefix(self.path.trim_end_matches('*').as_bytes())?;
        (rest.is_empty() || self.path.ends_with('*')).then_some(rest)
    }
}

impl Methods {
    fn check(self, request: &Request) -> Result<(), Response> {
        match (self, request.method) {
            (Own, _)
            | (Read | Probe, Method::Get | Method::Head)
            | (Probe, Method::Options)
            | (Post(_), Method::Post) => Ok(()),
            (Read | Probe, _) => Err(other_method("this can only be read", "GET, HEAD")),
            (Post(text), _) => Err(other_method(text, "POST")),
        }
    }
}

/// Begins to answer a request. `caller` is cleared if the route needs no rights.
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
        Read.check(request)?;
        return ui::file(request, path.strip_prefix(b"/ui/").unwrap_or(b"index.html"));
    }
    // HAProxy's health check asks for `/` by default.
    let path = if path == "/" && request.method == Method::Options { "/healthz".into() } else { path };
    let found = ROUTES.iter().find_map(|route| Some((route, route.rest_of(&path)?)));
    let right = found.map(|(route, _)| (route.path, if is_read { route.read_need } else { route.need }));
    caller.take_if(|_| matches!(right, Some((_, Need::Nothing))));
    caller.as_deref().map_or(Ok(()), |caller| access::admit(caller, now.mono, request, &path, right))?;
    strong::refuse_ignored(request, &path)?;
    let params = Params::of(&query);
    let Some((route, rest)) = found else { return params.and(Err(no_route())) };
    let rest = path.slice_ref(rest);
    let (methods, handler, (rest, params)) = match route.handler {
        Bare(methods, handler) | Plain(methods, handler) => (methods, handler, (rest, params?)),
        OfKey(methods, handler) => (methods, handler, take_key(&rest, params?)?),
        Raw(handler) => return handler(gateway, request, params),
    };
    methods.check(request)?;
    if let Bare(..) = route.handler {
        params.finish()?;
    }
    handler(Routed { gateway, now, request, rest, params })
}

/// The key in the rest of a path. The query may name the key instead, because URL normalisation removes `.` and `..`
/// from paths even when they are percent-encoded.
fn take_key(rest: &Bytes, mut params: Params) -> Result<(Key, Params), Response> {
    let key = match rest.is_empty() {
        true => params.take("key").unwrap_or_default(),
        false => decoded(rest).ok_or_else(|| wrong("the key has a % without two digits"))?,
    };
    // The key lives until the response, so it must not pin the receive buffer.
    Ok((Key::copy_from_slice(&key), params))
}

fn keys_with_prefix(routed: Routed<'_>) -> Answered {
    match routed.request.method {
        Method::Get | Method::Head => listing::keys(routed.params),
        Method::Delete => deletion::delete(routed.now, routed.request, routed.params),
        Method::Put | Method::Post | Method::Options | Method::Other => {
            Err(other_method("the keys with a prefix are read or deleted", "GET, HEAD, DELETE"))
        }
    }
}

fn openapi() -> Answered {
    Ok(Next::Respond(Response::new(200, "application/json", OPENAPI)))
}
