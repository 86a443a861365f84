//! `/v1/access/...`, where an administrator reads and changes the access list, and `/v1/session`.
//!
//! A manager's state machine gets each request for `/v1/access/` together with the HTTP caller, as it would from a
//! native client. A node passes the request on with its login, so the manager need not trust it about who is asking.
//!
//! | file | owns |
//! |---|---|
//! | `users`, `certificates`, `security`, `audit` | the handlers |
//! | `session` | the web console's login |
//! | `relay` | a node's requests to a manager |
//! | `fields` | the fields of a JSON body |
//! | `servers` | the list of all servers |
//! | `actions` | random numbers, and what the handlers need of the login service and the shell |

mod actions;
mod audit;
mod certificates;
mod fields;
mod relay;
mod security;
mod servers;
mod session;
mod users;

pub use actions::AccessOrder;
pub(super) use actions::{AccessAction, AccessState};
pub(super) use session::{run_errand, session};

use super::ask::ask_all;
use super::keys::respond;
use super::params::Params;
use super::problem::{failed, mismatch, no_route, other_method, problem, wrong};
use super::{Answered, Gateway, Next};
use bytes::Bytes;
use fields::Fields;
use gtstore_access::Version;
use gtstore_access::admin::{AccessReply, AccessRequest, Change, Refusal};
use gtstore_admin::limits::{REVOCATION_POLL_MS, REVOCATION_WAIT_MS};
use gtstore_admin::revocation::{self, Spread};
use gtstore_admin::survey;
use gtstore_protocol::client::{ErrorKind, Outcome, Target};
use gtstore_protocol::http::{Header, Method, Request, Response, decoded};
use gtstore_protocol::types::{Instant, Now};
use serde_json::json;

type Handler = fn(&mut Given) -> Answered;

/// The paths after `/v1/access/`. A final slash is followed by a name or an id.
const ROUTES: &[(&str, &[(&str, Handler)])] = &[
    ("status", &[("GET", security::status)]),
    ("close", &[("POST", security::close)]),
    ("open", &[("POST", |_| change(Change::Open))]),
    ("audited", &[("PUT", security::set_audited)]),
    ("audit", &[("GET", audit::search)]),
    ("users", &[("GET", users::list)]),
    ("users/", &[("PUT", users::add), ("POST", users::set), ("DELETE", users::remove)]),
    ("check", &[("GET", users::check)]),
    ("tokens", &[("GET", users::list_tokens), ("POST", users::create_token)]),
    ("tokens/", &[("DELETE", users::revoke_token)]),
    ("certificates", &[("GET", certificates::list)]),
    ("certificates/", &[("DELETE", certificates::revoke)]),
    ("renew", &[("POST", certificates::renew)]),
    ("invitations", &[("POST", certificates::invite)]),
];

/// The input of a handler. If the handler leaves a parameter or a field unread, the request is refused before anything
/// is done.
struct Given {
    /// The name or id at the end of the path; empty if the route has none.
    name: String,
    params: Params,
    fields: Fields,
    /// The `Host` header.
    host: Option<String>,
}

/// Answers a request whose caller is an administrator, or any request of a server without `--tls`.
pub(super) fn answer(gateway: &Gateway, request: &Request, path: &Bytes, params: Params) -> Answered {
    let split = path.iter().position(|&byte| byte == b'/').map_or(path.len(), |at| at + 1);
    let (_, handlers) = ROUTES.iter().find(|route| path.slice(..split) == route.0).ok_or_else(no_route)?;
    let method = match request.method {
        Method::Get | Method::Head => "GET",
        Method::Put => "PUT",
        Method::Post => "POST",
        Method::Delete => "DELETE",
        _ => "",
    };
    let Some(&(_, handler)) = handlers.iter().find(|handler| handler.0 == method) else {
        let allowed: Vec<_> =
            handlers.iter().map(|it| if it.0 == "GET" { "GET, HEAD" } else { it.0 }).collect();
        return Err(other_method("this route does not have that method", &allowed.join(", ")));
    };
    refuse_other_origins(gateway, request)?;
    let text = |bytes: Bytes| String::from_utf8_lossy(&bytes).into_owned();
    let name = decoded(&path.slice(split..))
        .map(text)
        .ok_or_else(|| wrong("the path has a % without two digits"))?;
    let (host, relayed) =
        (request.header(Header::Host).map(text), gateway.options.holds_keys.then(|| request.clone()));
    let mut given = Given { name, params, fields: Fields::of(&request.body)?, host };
    Next::with_caller(move |caller| {
        caller.ok_or_else(no_tls)?;
        if let Some(request) = relayed {
            return relay::relay(method, request);
        }
        let next = handler(&mut given)?;
        given.params.finish().and(given.fields.finish()).map(|()| next)
    })
}

/// Refuses requests from pages of other origins, even those that `--http-origin` allows. That option is for
/// applications, whose pages must not be able to use the browser's client certificate for administration.
fn refuse_other_origins(gateway: &Gateway, request: &Request) -> Result<(), Response> {
    let (hosts, none) = (&gateway.options.hosts, super::Origins::default());
    // Behind a proxy that rewrites `Host`, only this header shows that the request comes from the web console itself.
    let is_own = request.header(Header::FetchSite).is_some_and(|site| site == "same-origin");
    if is_own || super::guard::check(request, hosts, &none, false).is_ok() {
        return Ok(());
    }
    Err(problem(403, "other_site", "pages of other sites may not use this route, even with --http-origin"))
}

fn no_tls() -> Response {
    problem(409, "no_tls", "this server runs without --tls, so it has no users; see `gtstore help security`")
}

/// Asks the local manager in the caller's name. A refusal becomes the response.
fn ask(
    request: &AccessRequest,
    then: impl FnOnce(&mut Gateway, Now, AccessReply) -> Answered + Send + 'static,
) -> Answered {
    let question = survey::access(request);
    let next = Next::ask(question.call(Target::Any), 0, move |gateway, now, outcome| {
        let outcome = match outcome {
            Err(error) if error.kind == ErrorKind::Unknown => return Err(failed(&error)),
            outcome => outcome,
        };
        match question.read(outcome).map_err(|why| problem(503, "unavailable", &why))? {
            AccessReply::Refused(why) => Err(refused(&why)),
            reply => then(gateway, now, reply),
        }
    })?;
    Ok(Next::Access(AccessAction::Timed(Box::new(next))))
}

fn refused(why: &Refusal) -> Response {
    let (status, code) = match why {
        Refusal::Invalid(_) => (400, "bad_request"),
        Refusal::Missing(_) => (404, "not_found"),
        Refusal::Conflict(_) => (409, "conflict"),
        Refusal::NotYet(_) | Refusal::Failed(_) => (503, "unavailable"),
    };
    problem(status, code, why.text())
}

/// Makes a change, and responds once it is durable at the manager. A revocation also waits for the nodes.
fn change(change: Change) -> Answered {
    let revokes = change.revokes();
    ask(&AccessRequest::Change(change), move |_, now, reply| {
        let AccessReply::Changed(version) = reply else { return Err(mismatch()) };
        let done = respond(json!({ "version": version.number }));
        if revokes { once_spread(version, now.mono, done) } else { done }
    })
}

/// Continues with `done` once every node that is up has `version` of the access list, which was stored at `since`.
fn once_spread(version: Version, since: Instant, done: Answered) -> Answered {
    let calls =
        vec![survey::access(&AccessRequest::Standing).call(Target::Any), survey::status().call(Target::Any)];
    let next = ask_all(calls, 0, move |_, now, outcomes| {
        let waited_ms = now.mono.micros_since(since) / 1000;
        match spread_in(outcomes, version, waited_ms) {
            Ok(Spread::Complete) => done,
            Ok(Spread::Lacking(nodes)) => Err(problem(504, "unknown_outcome", &revocation::lacking(&nodes))),
            Err(why) if waited_ms >= REVOCATION_WAIT_MS => {
                Err(problem(504, "unknown_outcome", &revocation::unknown(&why)))
            }
            // A standby declines a request that was checked just before it got the new list.
            Ok(Spread::Pending) | Err(_) => {
                let again = Box::new(once_spread(version, since, done)?);
                Ok(Next::Access(AccessAction::At(now.mono.after_ms(REVOCATION_POLL_MS), again)))
            }
        }
    })?;
    Ok(Next::Access(AccessAction::Timed(Box::new(next))))
}

/// Judges the manager's replies to the two calls of [`once_spread`].
fn spread_in(outcomes: Vec<Outcome>, version: Version, waited_ms: u64) -> Result<Spread, String> {
    let no_reply = || "the manager has declined the question".to_owned();
    let [standing, status] = <[_; 2]>::try_from(outcomes).map_err(|_| no_reply())?;
    let AccessReply::Standing(standing) = survey::access(&AccessRequest::Standing).read(standing)? else {
        return Err(no_reply());
    };
    Ok(revocation::spread(&standing, &survey::status().read(status)?, version, waited_ms))
}
