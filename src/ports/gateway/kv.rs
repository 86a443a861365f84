//! `/v1/kv/KEY`: turns a method, its parameters and its conditions into a read, a write or a command.

use super::keys::{context, delete, deleted_response, read, ttl_ms, written, written_response};
use super::late::Expected;
use super::params::{KeyOptions, Params, Use};
use super::problem::{failed, other_method, wrong};
use super::{Answered, Next, strong, upload};
use gtstore_protocol::client::{Call, Item};
use gtstore_protocol::http::{Method, Request, Response};
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{Action, Command, Condition};

/// `GET`, `PUT`, `POST` or `DELETE` of `/v1/kv/KEY`.
pub(super) fn kv(request: &Request, key: Key, mut params: Params, now: WallMs) -> Answered {
    let options = params.key_options(match request.method {
        Method::Get | Method::Head => Use::Reads,
        Method::Put | Method::Post => Use::Writes,
        Method::Delete | Method::Options | Method::Other => Use::Both,
    })?;
    match request.method {
        Method::Get | Method::Head => {
            let latest = match params.take("resolve").as_deref() {
                None => false,
                Some(b"lww") => true,
                Some(_) => return Err(wrong("resolve is lww")),
            };
            params.finish()?;
            read(request, key, &options, latest)
        }
        Method::Put => {
            let ttl_ms = ttl_ms(&mut params)?;
            params.finish()?;
            put(request, key, options, ttl_ms, now)
        }
        Method::Delete => {
            params.finish()?;
            let (expected, condition, context) = conditions(request, &options, now)?;
            expected.then(key, options, move |key, options, read| match condition {
                Some(condition) => {
                    strong::execute(Command::new(condition, Action::Delete), options.to_write(key), &options)
                }
                None => delete(key, options, context.or(read), deleted_response),
            })
        }
        Method::Post => strong::post(request, key, &options, params),
        Method::Options | Method::Other => {
            Err(other_method("a key is read, put, deleted, or posted an op", "GET, HEAD, PUT, DELETE, POST"))
        }
    }
}

fn put(request: &Request, key: Key, options: KeyOptions, ttl_ms: Option<u64>, now: WallMs) -> Answered {
    let (value, warning) = upload::value(request)?;
    let value = value.clone();
    let (expected, condition, context) = conditions(request, &options, now)?;
    // The precondition check reads the key's current values, but only an `If-Match` tag proves that the client has seen
    // them. Without a tag, the write must not use their causal context, which would overwrite them.
    let has_seen = expected.has_tags();
    expected.then(key, options, move |key, options, read| {
        let item = Item { ttl_ms, ..options.to_write(key.clone()) };
        if let Some(condition) = condition {
            return strong::execute(Command::new(condition, Action::Put(value)), item, &options);
        }
        let call = Call::Put { item, value, context: context.or(read.filter(|_| has_seen)) };
        Next::ask(call, options.timeout_ms, move |_, _, outcome| {
            let written = outcome.and_then(written).map_err(|error| failed(&error))?;
            Ok(Next::Respond(written_response("stored", &key, &written, warning)))
        })
    })
}

/// Reads a write's headers: the check that the gateway makes itself, the condition for a strong keyspace, and the
/// causal context.
fn conditions(
    request: &Request,
    options: &KeyOptions,
    now: WallMs,
) -> Result<(Expected, Option<Condition>, Option<Context>), Response> {
    let expected = Expected::of(request, options, now)?;
    let condition = if expected.has_tags() { None } else { strong::condition(request)? };
    Ok((expected, condition, context(request)?))
}
