//! The routes of two earlier key-value stores, so that their clients keep working.
//!
//! The first takes keys in the query of `/`, reports errors as status 500 with one of six texts, and joins
//! storage nodes through `/register`. Its `/commit` and `/abort` need transactions and are not implemented.
//! Methods it never had get status 405. The second has `/get`, `/put` and `/health`, and returns siblings and
//! their clocks as JSON. The usual browser rules apply: GET never changes anything.

use super::ask::{ask_status, ask_table};
use super::http::{Method, Request, Response};
use super::keys::{Deleted, delete, entry, json, written};
use super::params::{Params, Terms};
use super::problem::{failed, wrong};
use super::{Answered, Next};
use crate::client::{Answer, Call, Context, Error, Reason, Target, Version};
use crate::report::json::object;
use crate::report::quorum::is_served;
use crate::report::survey::presence;
use crate::ring::{Change, MemberState};
use crate::text::{context_hex, json_bytes};
use crate::types::{Actor, Key, NodeId};
use crate::wire::client::{ClientReply, ClientRequest, ClusterCommand, ClusterStatus};
use serde_json::{Map, Value};

const TEXT: &str = "text/plain; charset=utf-8";

const NO_KEY: &str = "error: no key";
const KEY_LENGTH: &str = "error: improper key length";
const VALUE_LENGTH: &str = "error: value too long";
const INVALID: &str = "error: invalid request";
const UNABLE: &str = "error: unable to process request";
const NOT_IMPLEMENTED: &str = "error: not implemented";

fn error(text: &'static str) -> Response {
    Response::new(500, TEXT, text)
}

/// The route has no such method.
fn other_method(allowed: &str) -> Response {
    Response { status: 405, ..error(INVALID) }.with("Allow", allowed)
}

fn failure(why: &Error) -> Response {
    error(match why.reason {
        Some(Reason::EmptyKey | Reason::KeyTooLong { .. }) => KEY_LENGTH,
        Some(Reason::ValueTooLarge { .. }) => VALUE_LENGTH,
        Some(_) | None => UNABLE,
    })
}

/// A required parameter.
fn needed(params: &mut Params, name: &str) -> Result<bytes::Bytes, Response> {
    params.take(name).ok_or_else(|| error(INVALID))
}

/// `/?key=K`, `/?key=K&val=V`.
pub(super) fn root(request: &Request, params: Result<Params, Response>) -> Answered {
    let asked = params.map_err(|_| error(INVALID)).and_then(|mut params| {
        let key: Key = needed(&mut params, "key")?;
        Ok((key, params))
    });
    let terms = Terms::default();
    match request.method {
        Method::Get | Method::Head => {
            let (key, params) = asked?;
            params.finish().map_err(|_| error(INVALID))?;
            Next::ask(Call::Get { item: terms.to_read(key) }, 0, |_, _, outcome| {
                let found = outcome.and_then(entry).map_err(|error| failure(&error))?;
                let value = found.value().ok_or_else(|| error(NO_KEY))?;
                Ok(Next::Respond(Response::new(200, TEXT, value.clone())))
            })
        }
        Method::Put => {
            let (key, mut params) = asked?;
            let value = needed(&mut params, "val")?;
            params.finish().map_err(|_| error(INVALID))?;
            Next::ask(Call::Put { item: terms.to_write(key), value, context: None }, 0, |_, _, outcome| {
                outcome.and_then(written).map_err(|error| failure(&error))?;
                Ok(Next::Respond(Response { status: 201, ..Response::default() }))
            })
        }
        Method::Delete => {
            let (key, params) = asked?;
            params.finish().map_err(|_| error(INVALID))?;
            delete(key, terms, None, |_, deleted| match deleted {
                Deleted::Done(_) => Response { status: 201, ..Response::default() },
                Deleted::Missing(_) => error(NO_KEY),
                Deleted::Failed(why) => failure(&why),
            })
        }
        Method::Post | Method::Other => Err(other_method("GET, HEAD, PUT, DELETE")),
    }
}

/// `POST /commit` and `/abort`.
pub(super) fn transactions(request: &Request) -> Answered {
    Err(if request.method == Method::Post { error(NOT_IMPLEMENTED) } else { other_method("POST") })
}

/// `POST /register?key=HOST&val=PORT`: joins the node at that address. Idempotent. The node must already be
/// running and known to the manager.
pub(super) fn register(request: &Request, params: Result<Params, Response>) -> Answered {
    if request.method != Method::Post {
        return Err(other_method("POST"));
    }
    let mut params = params.map_err(|_| error(INVALID))?;
    let (host, port) = (needed(&mut params, "key")?, needed(&mut params, "val")?);
    params.finish().map_err(|_| error(INVALID))?;
    let addr = [&host[..], b":", &port[..]].concat();
    ask_status(move |_, _, status| {
        let there = status.nodes.iter().filter(|node| by_number(node.addr.as_bytes()) == by_number(&addr));
        let node = there.max_by_key(|node| presence(node)).ok_or_else(|| error(UNABLE))?;
        match node.state {
            MemberState::Joining | MemberState::Normal => Ok(registered()),
            MemberState::Waiting => stage(node.node),
            MemberState::Leaving | MemberState::Left | MemberState::Lost | MemberState::Removed => {
                Err(error(UNABLE))
            }
        }
    })
}

/// Replaces `localhost` with `127.0.0.1`, so that addresses can be compared.
fn by_number(addr: &[u8]) -> Vec<u8> {
    let port = addr.strip_prefix(b"localhost:");
    port.map_or_else(|| addr.to_vec(), |port| [b"127.0.0.1:", port].concat())
}

fn registered() -> Next {
    Next::Respond(Response { status: 201, ..Response::default() })
}

fn stage(node: NodeId) -> Answered {
    let command = |command| Call::Ask { to: Target::Manager, request: ClientRequest::Cluster(command) };
    Next::ask(command(ClusterCommand::Stage(Change::Join(node))), 0, move |_, _, outcome| {
        let Ok(Answer::Told(ClientReply::Plan(plan))) = outcome else { return Err(error(UNABLE)) };
        if plan.staged != [Change::Join(node)] {
            // An operator has staged other changes. Leave it to them to apply those, and this join with them.
            return Err(error(UNABLE));
        }
        Next::ask(command(ClusterCommand::Apply { epoch: plan.epoch }), 0, |_, _, outcome| match outcome {
            Ok(_) => Ok(registered()),
            Err(_) => Err(error(UNABLE)),
        })
    })
}

/// `GET /get?key=K`.
pub(super) fn get(mut params: Params) -> Answered {
    let key = params.take("key").ok_or_else(|| wrong("there is no key=K"))?;
    params.finish()?;
    Next::ask(Call::Get { item: Terms::default().to_read(key.clone()) }, 0, move |_, _, outcome| {
        let found = outcome.and_then(entry).map_err(|error| failed(&error))?;
        let status = if found.values.is_empty() { 404 } else { 200 };
        let value = |version: &Version| -> Value {
            let mut value = Map::new();
            json_bytes(&mut value, "value", &version.value);
            value.insert("version".to_owned(), version.dot.to_string().into());
            value.into()
        };
        let mut line = Map::new();
        json_bytes(&mut line, "key", &key);
        line.insert("siblings".to_owned(), found.values.iter().map(value).collect::<Vec<_>>().into());
        line.append(&mut clock(&found.context));
        Ok(Next::Respond(json(status, line)))
    })
}

/// `PUT /put?key=K&value=V`.
pub(super) fn put(request: &Request, mut params: Params) -> Answered {
    if request.method != Method::Put {
        return Err(super::problem::problem(405, "method_not_allowed", "this is a PUT").with("Allow", "PUT"));
    }
    let (key, value) = (params.take("key"), params.take("value"));
    let (Some(key), Some(value)) = (key, value) else { return Err(wrong("key=K and value=V are needed")) };
    params.finish()?;
    let call = Call::Put { item: Terms::default().to_write(key.clone()), value, context: None };
    Next::ask(call, 0, move |_, _, outcome| {
        let written = outcome.and_then(written).map_err(|error| failed(&error))?;
        let mut line = Map::new();
        json_bytes(&mut line, "key", &key);
        line.append(&mut clock(&written.context));
        Ok(Next::Respond(json(200, line)))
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
pub(super) fn health(params: Params) -> Answered {
    params.finish()?;
    ask_status(|_, _, status| {
        if !status.serving {
            return Ok(tell_health(&status, false));
        }
        ask_table(move |_, _, table| Ok(tell_health(&status, is_served(&status, &table))))
    })
}

fn tell_health(status: &ClusterStatus, serves: bool) -> Next {
    let up = status.nodes.iter().filter(|node| node.health.is_up()).count();
    let line = object([
        ("status", if serves { "ok" } else { "not serving" }.into()),
        ("node", status.observer.0.into()),
        ("nodes", status.nodes.len().into()),
        ("up", up.into()),
    ]);
    Next::Respond(json(if serves { 200 } else { 503 }, line))
}
