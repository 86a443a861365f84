//! `/v1/kv/KEY`: turns a method, its parameters and its conditions into a read, a write or a command.

use super::keys::{context, delete, deleted_response, read, ttl_ms, written, written_response};
use super::late::Sent;
use super::params::{KeyOptions, Params, Use};
use super::problem::{failed, other_method, wrong};
use super::{Answered, Next, strong, upload};
use gtstore_protocol::client::{Call, Item};
use gtstore_protocol::http::{Method, Request};
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::wire::client::{Action, Command};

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
            let sent = Sent::of(request, &options, now)?;
            let (condition, context) = (strong::condition(request)?, context(request)?);
            sent.then(key, options, move |key, options, read| match condition {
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
    let sent = Sent::of(request, &options, now)?;
    let (condition, context) = (strong::condition(request)?, context(request)?);
    // The client has not seen the values that were read, so the put must not replace them by their context.
    sent.then(key, options, move |key, options, _| {
        let item = Item { ttl_ms, ..options.to_write(key.clone()) };
        if let Some(condition) = condition {
            return strong::execute(Command::new(condition, Action::Put(value)), item, &options);
        }
        let call = Call::Put { item, value, context };
        Next::ask(call, options.timeout_ms, move |_, _, outcome| {
            let written = outcome.and_then(written).map_err(|error| failed(&error))?;
            Ok(Next::Respond(written_response("stored", &key, &written, warning)))
        })
    })
}
