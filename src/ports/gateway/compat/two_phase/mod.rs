//! The two-phase-commit store: `/?key=K&val=V`, and `/register` at a leader.
//!
//! That store's programs send `key` and `val` with every request, empty if unused. They know the statuses 200, 201,
//! 202, 204 and 500, and have 40 bytes for an error's text, so details go into a header. Methods that the store never
//! had get status 405.

pub(in crate::gateway) mod follower;

use super::{Role, member_at};
use crate::gateway::ask::ask_status;
use crate::gateway::keys::{Deleted, delete, entry, written};
use crate::gateway::params::{KeyOptions, Params};
use crate::gateway::{Answered, Gateway, Next};
use bytes::Bytes;
use gtstore_protocol::client::{Answer, Call, Error, Target};
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::ring::{Change, MemberState};
use gtstore_protocol::text::escaped;
use gtstore_protocol::types::{Key, NodeId};
use gtstore_protocol::wire::client::{ClientReply, ClientRequest, ClusterCommand, Rejection};

const TEXT: &str = "text/plain; charset=utf-8";

const NO_KEY: &str = "error: no key";
const INVALID: &str = "error: invalid request";
const UNABLE: &str = "error: unable to process request";
const NOT_IMPLEMENTED: &str = "error: not implemented";
const KEY_LENGTH: &str = "error: improper key length";
const VALUE_LENGTH: &str = "error: value too long";
const NOT_FULL: &str = "error: follower_capacity not yet full";

/// The parameters of a request. They are copied, because they outlive the receive buffer.
struct Pair {
    key: Option<Key>,
    val: Option<Bytes>,
}

impl Pair {
    fn of(params: Result<Params, Response>) -> Result<Self, Response> {
        let mut params = params.map_err(|_| error(INVALID))?;
        let mut take = |name| params.take(name).map(|bytes| Bytes::copy_from_slice(&bytes));
        let pair = Self { key: take("key"), val: take("val") };
        params.finish().map_err(|_| error(INVALID))?;
        Ok(pair)
    }
}

fn error(text: &'static str) -> Response {
    Response::new(500, TEXT, text)
}

/// An error with a reason for people.
fn explained(text: &'static str, why: &str) -> Response {
    error(text).with("X-GTStore-Reason", &escaped(why.as_bytes()))
}

fn empty(status: u16) -> Response {
    Response { status, ..Response::default() }
}

/// The response to a method that the route does not have.
fn other_method(allowed: &str) -> Response {
    Response { status: 405, ..error(INVALID) }.with("Allow", allowed)
}

fn failure(why: &Error) -> Response {
    let text = match why.reason.map(Rejection::from) {
        Some(Rejection::ReservedKey) => INVALID,
        Some(Rejection::EmptyKey | Rejection::KeyTooLong { .. }) => KEY_LENGTH,
        Some(Rejection::ValueTooLarge { .. } | Rejection::TransactionTooLarge) => VALUE_LENGTH,
        Some(Rejection::NotServing { .. }) => NOT_FULL,
        Some(_) | None => UNABLE,
    };
    explained(text, &why.text)
}

/// `/?key=K`, `/?key=K&val=V`.
pub(in crate::gateway) fn root(
    gateway: &mut Gateway,
    request: &Request,
    params: Result<Params, Response>,
) -> Answered {
    let method = request.method;
    if matches!(method, Method::Post | Method::Options | Method::Other) {
        return Err(other_method("GET, HEAD, PUT, DELETE"));
    }
    let Pair { key, val } = Pair::of(params)?;
    let key = key.filter(|_| method != Method::Put || val.is_some()).ok_or_else(|| error(INVALID))?;
    let val = val.unwrap_or_default();
    let options = KeyOptions::of(&gateway.options.compat.keyspace);
    match (gateway.options.compat.role, method) {
        (Role::Leader, Method::Put) => Next::ask(
            Call::Put { item: options.to_write(key), value: val, context: None },
            0,
            |_, _, outcome| {
                outcome.and_then(written).map_err(|error| failure(&error))?;
                Ok(Next::Respond(empty(201)))
            },
        ),
        (Role::Leader, Method::Delete) => delete(key, options, None, |_, deleted| match deleted {
            Deleted::Done(_) => empty(201),
            Deleted::Missing(_) => error(NO_KEY),
            Deleted::Failed(why) => failure(&why),
        }),
        (Role::Leader, _) => read(&options, key),
        (Role::Follower, Method::Put | Method::Delete) => follower::vote(gateway, method, key, val),
        (Role::Follower, _) => {
            follower::in_keyspace(gateway, |keyspace| read(&KeyOptions::of(keyspace), key))
        }
    }
}

fn read(options: &KeyOptions, key: Key) -> Answered {
    Next::ask(Call::Get { item: options.to_read(key) }, 0, |_, _, outcome| {
        let found = outcome.and_then(entry).map_err(|error| failure(&error))?;
        let value = found.value().ok_or_else(|| error(NO_KEY))?;
        Ok(Next::Respond(Response::new(200, TEXT, value.clone())))
    })
}

/// `POST /register?key=HOST&val=PORT`: joins the node at that address. Idempotent. The node must already be
/// running and known to the manager.
pub(in crate::gateway) fn register(
    gateway: &mut Gateway,
    request: &Request,
    params: Result<Params, Response>,
) -> Answered {
    if request.method != Method::Post {
        return Err(other_method("POST"));
    }
    if gateway.options.compat.role == Role::Follower {
        return Err(explained(NOT_IMPLEMENTED, "this is a follower; nodes register with a leader"));
    }
    let Pair { key: Some(host), val: Some(port) } = Pair::of(params)? else { return Err(error(INVALID)) };
    let addr = [&host[..], b":", &port[..]].concat();
    ask_status(move |_, _, status| {
        let unknown = || explained(UNABLE, "no gtstore-storage of this cluster listens at that address");
        let node = member_at(&status, &addr).ok_or_else(unknown)?;
        match node.state {
            MemberState::Joining | MemberState::Normal => Ok(Next::Respond(empty(201))),
            MemberState::Waiting => stage(node.node),
            MemberState::Leaving | MemberState::Left | MemberState::Lost | MemberState::Removed => {
                Err(error(UNABLE))
            }
        }
    })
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
            Ok(_) => Ok(Next::Respond(empty(201))),
            Err(_) => Err(error(UNABLE)),
        })
    })
}
