//! The Dynamo clone: `/get`, `/put`, `/health`, `/addNode`, `/kill` and `/revive`.
//!
//! Its clients read `message` and `error`. The other fields are GTStore's own.

use super::member_at;
use crate::gateway::ask::{ask_status, ask_table};
use crate::gateway::keys::{entry, json, respond, written};
use crate::gateway::params::{KeyOptions, Params};
use crate::gateway::problem::{failed, other_method, problem, wrong};
use crate::gateway::{Answered, Gateway, Next, body, upload};
use gtstore_admin::json::object;
use gtstore_admin::standing::is_served;
use gtstore_admin::survey::{self, REPLY_TIMEOUT_MS};
use gtstore_protocol::client::{Call, Entry, Error, ErrorKind, Target};
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::text::{context_hex, json_bytes};
use gtstore_protocol::types::{Actor, NodeId};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{ClusterStatus, Reason, Version};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

const NO_KEY: &str = "Key Value store does not exist in the database";
const NO_QUORUM: &str = "Does not satisfy quorum";
const TIMED_OUT: &str = "timed out waiting for replica";
const DEAD: &str = "Node is dead";

/// A killed node drops the messages of all members, and of this id, which no member has. That distinguishes a kill from
/// a partition.
pub(in crate::gateway) const KILLED: NodeId = NodeId(0);

/// Adds `error` to a problem: `text`, or else the problem's detail.
fn with_error(mut problem: Response, text: Option<&str>) -> Response {
    if let Ok(Value::Object(mut fields)) = serde_json::from_slice(&problem.body) {
        let error = text.map(Value::from).or_else(|| fields.get("detail").cloned());
        fields.insert("error".to_owned(), error.into());
        problem.body = format!("{}\n", Value::from(fields)).into();
    }
    problem
}

fn plain(problem: Response) -> Response {
    with_error(problem, None)
}

fn failure(why: &Error) -> Response {
    let text = match (why.kind, why.reason) {
        (ErrorKind::Unknown | ErrorKind::Timeout, _) => Some(TIMED_OUT),
        (_, Some(Reason::NoQuorum | Reason::NotServing { .. } | Reason::HintsFull)) => Some(NO_QUORUM),
        _ => None,
    };
    with_error(failed(why), text)
}

fn only(request: &Request, method: Method, name: &str) -> Result<(), Response> {
    if request.method == method {
        return Ok(());
    }
    Err(plain(other_method(&format!("this is a {name}"), name)))
}

fn message(text: &str) -> Answered {
    respond(object([("message", text.into())]))
}

/// Continues unless this node has been killed.
fn if_alive(then: impl FnOnce(&mut Gateway) -> Answered + Send + 'static) -> Answered {
    let question = survey::dropped();
    Next::ask(question.call(Target::Any), 0, move |gateway, _, outcome| {
        if question.read(outcome).is_ok_and(|peers| peers.contains(&KILLED)) {
            return Err(plain(problem(500, "killed", DEAD)));
        }
        then(gateway)
    })
}

/// `GET /get?key=K`.
pub(in crate::gateway) fn get(mut params: Params) -> Answered {
    let key = params.take("key").ok_or_else(|| plain(wrong("there is no key=K")))?;
    params.finish().map_err(plain)?;
    if_alive(|gateway| {
        let item = KeyOptions::of(&gateway.options.compat.keyspace).to_read(key.clone());
        Next::ask(Call::Get { item }, 0, move |_, _, outcome| {
            Ok(Next::Respond(found_response(
                &key,
                &outcome.and_then(entry).map_err(|error| failure(&error))?,
            )))
        })
    })
}

fn found_response(key: &[u8], found: &Entry) -> Response {
    let sibling = |version: &Version| {
        let mut value = Map::new();
        json_bytes(&mut value, "value", &version.value);
        value.insert("version".to_owned(), version.dot.to_string().into());
        value
    };
    let mut line = Map::new();
    json_bytes(&mut line, "key", key);
    line.insert("siblings".to_owned(), found.values.iter().map(sibling).collect());
    line.append(&mut clock(&found.context));
    if found.values.is_empty() {
        line.insert("error".to_owned(), NO_KEY.into());
        return json(404, line);
    }
    let replica = |version: &Version| {
        let value = String::from_utf8_lossy(&version.value).into();
        Value::from(object([("Value", value), ("VectorClock", vector_clock(found, version))]))
    };
    let message = object([
        ("Key", String::from_utf8_lossy(key).into()),
        ("ReplicaResponse", found.values.iter().map(replica).collect()),
        ("Hashvalue", hash_value(key).into()),
    ]);
    line.insert("message".to_owned(), message.into());
    json(200, line)
}

/// The Dynamo clone's `Hashvalue`: the first four bytes of the key's MD5, big-endian. GTStore does not use it to place
/// keys.
fn hash_value(key: &[u8]) -> u32 {
    let [a, b, c, d, ..] = md5::compute(key).0;
    u32::from_be_bytes([a, b, c, d])
}

/// One value's vector clock, by node: the key's version vector without the writes that are concurrent with the value.
fn vector_clock(found: &Entry, version: &Version) -> Value {
    let mut counts: BTreeMap<NodeId, u64> = BTreeMap::new();
    for &(actor, seq) in found.context.vector.entries() {
        let concurrent = found.values.iter().filter(|other| other.dot.actor == actor);
        let before = concurrent.map(|other| other.dot.seq.saturating_sub(1)).min();
        let seen = if actor == version.dot.actor { version.dot.seq } else { before.unwrap_or(seq) };
        let count = counts.entry(actor.node).or_default();
        *count = count.saturating_add(seen);
    }
    counts
        .into_iter()
        .filter(|&(_, count)| count > 0)
        .map(|(node, count)| (node.to_string(), count))
        .collect()
}

/// `PUT /put?key=K&value=V`.
pub(in crate::gateway) fn put(request: &Request, mut params: Params) -> Answered {
    only(request, Method::Put, "PUT")?;
    let (Some(key), Some(value)) = (params.take("key"), params.take("value")) else {
        return Err(plain(wrong("key=K and value=V are needed")));
    };
    params.finish().map_err(plain)?;
    if_alive(|gateway| {
        let item = KeyOptions::of(&gateway.options.compat.keyspace).to_write(key.clone());
        Next::ask(Call::Put { item, value, context: None }, 0, move |_, _, outcome| {
            let written = outcome.and_then(written).map_err(|error| failure(&error))?;
            let mut line = Map::new();
            json_bytes(&mut line, "key", &key);
            line.append(&mut clock(&written.context));
            line.insert("message".to_owned(), "Write Successful!".into());
            respond(line)
        })
    })
}

/// The version vector keyed by `node.incarnation`, and the context in hex for the next write.
fn clock(context: &Context) -> Map<String, Value> {
    let entry =
        |(actor, seq): &(Actor, u64)| (format!("{}.{}", actor.node, actor.incarnation.0), (*seq).into());
    let clock: Map<String, Value> = context.vector.entries().iter().map(entry).collect();
    object([("clock", clock.into()), ("context", context_hex(context).into())])
}

/// `GET /health`: whether enough nodes are up for reads and writes.
pub(in crate::gateway) fn health(params: Params) -> Answered {
    params.finish().map_err(plain)?;
    ask_status(|_, _, status| {
        if !status.serving {
            return Ok(health_response(&status, false));
        }
        ask_table(move |_, _, table| Ok(health_response(&status, is_served(&status, &table))))
    })
}

fn health_response(status: &ClusterStatus, serves: bool) -> Next {
    let up = status.nodes.iter().filter(|node| node.health.is_up()).count();
    let line = object([
        ("status", if serves { "ok" } else { "not serving" }.into()),
        ("node", status.observer.0.into()),
        ("nodes", status.nodes.len().into()),
        ("up", up.into()),
        if serves { ("message", "ok".into()) } else { ("error", NO_QUORUM.into()) },
    ]);
    Next::Respond(json(if serves { 200 } else { 503 }, line))
}

/// `GET /addNode?address=HOST:PORT`: names the manager, which a new node asks in order to join. It changes nothing.
pub(in crate::gateway) fn add_node(gateway: &Gateway, mut params: Params) -> Answered {
    params.take("address").ok_or_else(|| plain(wrong("there is no address=HOST:PORT")))?;
    params.finish().map_err(plain)?;
    message(gateway.options.seeds.first().map_or("", String::as_str))
}

/// `POST /kill` cuts a member off from all others, and `POST /revive` reconnects it. An address that is not a member's
/// is never dialled.
pub(in crate::gateway) fn kill_or_revive(request: &Request, params: Params, kills: bool) -> Answered {
    only(request, Method::Post, "POST")?;
    params.finish().map_err(plain)?;
    let body = upload::body(request).and_then(|text| body::json(text)).map_err(plain)?;
    // The clone's JSON decoder ignores the case of names.
    let field = body.as_object().into_iter().flatten().find(|field| field.0.eq_ignore_ascii_case("address"));
    let addr = field.and_then(|field| field.1.as_str()).map(str::to_owned);
    let addr = addr.ok_or_else(|| plain(wrong("the body is {\"Address\":\"HOST:PORT\"}")))?;
    ask_status(move |_, _, status| {
        let unknown =
            || plain(problem(500, "unknown_node", "no node of this cluster listens at that address"));
        let node = member_at(&status, addr.as_bytes()).ok_or_else(unknown)?;
        let all = status.nodes.iter().map(|node| node.node).chain([KILLED]);
        let question = survey::drop_from(all.filter(|_| kills).collect());
        Next::ask(question.call(Target::Addr(node.addr.clone())), REPLY_TIMEOUT_MS, move |_, _, outcome| {
            question.read(outcome).map_err(|why| plain(problem(500, "refused", &why)))?;
            message(&format!("{} node at address: {addr}", if kills { "Killed" } else { "Revive" }))
        })
    })
}
