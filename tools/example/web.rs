//! The routes, and the files of the page. Each connection has a thread, which borrows a store for each call.

use crate::erasure::{self, State};
use crate::network::{self, ALL_USERS, Network, Problem, Record, followers_of, follows_of, is_id, posts_of};
use crate::sign_ups;
use gtstore::client::{Error, ErrorKind, Health};
use oxhttp::model::{Body, HeaderValue, Request, Response, StatusCode, Version};
use oxhttp::{ListeningServer, Server};
use serde_json::{Value, json};
use std::io::Read;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

const BODY_BYTES_MAX: u64 = 16 * 1024;
/// The maximum number of open connections. Further ones wait in the accept queue.
const CONNECTIONS_MAX: usize = 512;
const SILENCE_MAX: Duration = Duration::from_secs(15);
/// The Content-Security-Policy: the page runs only its own scripts, and no other page may frame it.
const POLICY: &str = "default-src 'self'; img-src data:; frame-ancestors 'none'; form-action 'none'";

/// Starts to serve. `hosts` are the names that browsers may use, besides `localhost` and IP addresses.
pub fn serve(
    addr: SocketAddr,
    hosts: Vec<String>,
    network: Arc<Network>,
) -> std::io::Result<ListeningServer> {
    Server::new(move |request| match refusal(request, &hosts) {
        Some(text) => failure(StatusCode::FORBIDDEN, text),
        None => route(&network, request).unwrap_or_else(explain),
    })
    .bind(addr)
    .with_max_concurrent_connections(CONNECTIONS_MAX)
    .with_global_timeout(SILENCE_MAX)
    .spawn()
}

fn route(network: &Network, request: &mut Request<Body>) -> Result<Response<Body>, Problem> {
    let input = Input::of(request)?;
    let user = || input.id("userId", "user");
    let file = |kind, text: &'static str| Ok(response(StatusCode::OK, kind, text));
    let mut reply = json!({});
    match (request.method().as_str(), request.uri().path()) {
        ("GET", "/") => return file("text/html; charset=utf-8", include_str!("page/index.html")),
        ("GET", "/app.js") => return file("text/javascript", include_str!("page/app.js")),
        ("GET", "/style.css") => return file("text/css", include_str!("page/style.css")),
        ("GET", "/healthz" | "/readyz") => {
            network.check()?;
            reply = json!({ "ready": true, "reasons": [] });
        }
        ("GET", "/query") => reply = nodes(network)?,
        ("GET", "/getAllUsers") => reply["users"] = users(network, &network.list(ALL_USERS)?)?.into(),
        ("GET", "/allUserPosts") => reply["posts"] = posts_by(network, user()?)?.into(),
        ("GET", "/timeline") => reply["posts"] = timeline(network, user()?)?.into(),
        ("GET", "/changes") => {
            let known = input.text("count").ok().and_then(|count| count.parse().ok());
            let count = network.changes.after(known.unwrap_or(u64::MAX));
            reply["count"] =
                count.ok_or_else(|| Error::new(ErrorKind::Failed, "Too many pages wait."))?.into();
        }
        ("GET", "/user") => reply = profile(network, user()?)?,
        ("GET", "/myData") => {
            reply = profile(network, user()?)?;
            reply["posts"] = posts_by(network, user()?)?.into();
        }
        ("POST", "/addUser") => sign_ups::sign_up(network, user()?, input.text("userName")?)?,
        ("POST", "/addPost") => {
            network.post(user()?, input.id("postId", "post")?, input.text("postContent")?)?;
        }
        ("POST", "/deletePost") => network.delete_post(user()?, input.id("postId", "post")?)?,
        ("POST", "/follow") => network.follow(user()?, input.id("otherId", "user")?)?,
        ("POST", "/unfollow") => network.unfollow(user()?, input.id("otherId", "user")?)?,
        ("POST", "/deleteUser") => {
            network.delete_user(input.id("id", "user")?)?;
            return Ok(response(StatusCode::NO_CONTENT, "text/plain", ""));
        }
        ("POST", "/eraseUser") => erasure::begin(network, user()?, input.id("erasureId", "erasure")?)?,
        ("GET", "/erasure") => {
            reply = match erasure::state(network, input.id("erasureId", "erasure")?)? {
                State::Data { progress } => json!({ "stepsDone": 1, "progress": progress }),
                State::Ids { progress } => json!({ "stepsDone": 2, "progress": progress }),
                State::Done { receipt } => json!({ "stepsDone": 3, "receipt": receipt }),
            }
        }
        (method, path) => return Err(Problem::Missing(format!("There is no route {method} {path}."))),
    }
    Ok(response(StatusCode::OK, "application/json", reply.to_string()))
}

/// Returns the reason to refuse a request that may come from another site's page, or `None` to serve it.
fn refusal(request: &Request<Body>, hosts: &[String]) -> Option<&'static str> {
    // Guards against DNS rebinding: another site can point its own name at this address, and browsers then take this
    // server for that site.
    let host = request.uri().host().unwrap_or_default();
    let is_ours = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || hosts.iter().map(String::as_str).chain(["localhost"]).any(|name| name.eq_ignore_ascii_case(host));
    if !is_ours {
        return Some("This host name is not known here. Start the server with --http-host NAME.");
    }
    // Guards against CSRF: browsers send JSON across sites only after a CORS preflight, which this server never allows.
    let kind = request.headers().get("content-type").map(HeaderValue::as_bytes).unwrap_or_default();
    (request.method() != "GET" && !kind.starts_with(b"application/json"))
        .then_some("Send JSON, with Content-Type: application/json.")
}

/// The fields of a POST's JSON, or of a GET's query. A query has only ids, which need no decoding.
struct Input(Value);

impl Input {
    fn of(request: &mut Request<Body>) -> Result<Self, Problem> {
        if request.method() != "POST" {
            let pairs = request.uri().query().unwrap_or_default().split('&');
            return Ok(Self(pairs.filter_map(|pair| pair.split_once('=')).collect()));
        }
        serde_json::from_reader(request.body_mut().take(BODY_BYTES_MAX)).map(Self).map_err(|error| {
            Problem::Invalid(format!("The body must be JSON of up to {BODY_BYTES_MAX} bytes: {error}."))
        })
    }

    fn text(&self, field: &str) -> Result<&str, Problem> {
        self.0[field].as_str().ok_or_else(|| Problem::Invalid(format!("{field} must be a string.")))
    }

    fn id(&self, field: &str, kind: &str) -> Result<&str, Problem> {
        let id = self.0[field].as_str().filter(|id| is_id(id, kind));
        id.ok_or_else(|| Problem::Invalid(format!("{field} must be like {kind}_13.")))
    }
}

fn nodes(network: &Network) -> Result<Value, Error> {
    let status = network.store.with(network::status)?;
    let nodes = status.nodes.iter().map(|node| {
        let is_up = matches!(node.health, Health::Up | Health::Suspected);
        json!({ "node": node.node.0, "address": node.addr, "up": is_up, "shards": node.sectors.0 })
    });
    Ok(json!({ "nodes": nodes.collect::<Vec<_>>() }))
}

fn users(network: &Network, ids: &[String]) -> Result<Vec<Value>, Error> {
    placed(network, &network.read(ids)?, "userId", "userName")
}

fn posts_by(network: &Network, user: &str) -> Result<Vec<Value>, Error> {
    placed(network, &network.read(&network.list(&posts_of(user))?)?, "postId", "postContent")
}

fn profile(network: &Network, user: &str) -> Result<Value, Problem> {
    let found = users(network, &[user.to_owned()])?.pop();
    let mut profile = found.ok_or_else(|| Problem::Missing(format!("There is no {user}.")))?;
    profile["follows"] = network.list(&follows_of(user))?.into();
    profile["followers"] = network.list(&followers_of(user))?.into();
    Ok(profile)
}

fn timeline(network: &Network, user: &str) -> Result<Vec<Value>, Error> {
    let (authors, posts): (Vec<_>, Vec<_>) = network.timeline(user)?.into_iter().unzip();
    let names = network.read(&authors)?;
    let mut posts = placed(network, &posts, "postId", "postContent")?;
    for (post, author) in posts.iter_mut().zip(authors) {
        post["userName"] =
            names.iter().find(|name| name.id == author).map_or(&author, |name| &name.text)[..].into();
        post["userId"] = author.into();
    }
    Ok(posts)
}

/// Users or posts as JSON, each with its shard and the nodes that hold it.
fn placed(network: &Network, records: &[Record], id: &str, text: &str) -> Result<Vec<Value>, Error> {
    let owners = network.store.with(|store| store.owners(records.iter().map(|record| &record.id)))?;
    let each = records.iter().zip(owners).map(|(record, owners)| {
        let (shard, nodes) = (owners.sector.0, owners.nodes.iter().map(|node| node.0).collect::<Vec<_>>());
        json!({ id: record.id, text: record.text, "writtenMs": record.written_ms, "shard": shard, "nodes": nodes })
    });
    Ok(each.collect())
}

/// Turns a problem into an HTTP response. Status 503 tells the client to send the same request again.
fn explain(problem: Problem) -> Response<Body> {
    match problem {
        Problem::Invalid(text) => failure(StatusCode::BAD_REQUEST, &text),
        Problem::Missing(text) => failure(StatusCode::NOT_FOUND, &text),
        Problem::Clash(text) => failure(StatusCode::CONFLICT, &text),
        Problem::Store(error) => match error.kind {
            ErrorKind::Refused | ErrorKind::Usage => failure(StatusCode::INTERNAL_SERVER_ERROR, &error.text),
            ErrorKind::Failed | ErrorKind::Unknown | ErrorKind::Conflict | ErrorKind::Timeout => {
                failure(StatusCode::SERVICE_UNAVAILABLE, &error.text)
            }
        },
    }
}

fn failure(status: StatusCode, text: &str) -> Response<Body> {
    response(status, "application/json", json!({ "error": text }).to_string())
}

fn response(status: StatusCode, kind: &'static str, body: impl Into<Body>) -> Response<Body> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    // HTTP/1.0 makes the client close the connection; oxhttp would drop a `Connection: close` header. On a connection
    // left idle for `SILENCE_MAX`, oxhttp sends a 500, which a browser can take for the response to its next request.
    *response.version_mut() = Version::HTTP_10;
    for (name, value) in [
        ("content-type", kind),
        ("content-security-policy", POLICY),
        ("cross-origin-resource-policy", "same-origin"),
        ("x-content-type-options", "nosniff"),
        ("cache-control", "no-store"),
    ] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}
