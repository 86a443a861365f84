//! `/v1/kv/KEY`: turns a method, its parameters and its conditions into a read, a write or a command.

use super::http::{Method, Request};
use super::keys::{context, delete, read, told_deleted, told_written, ttl_ms, written};
use super::params::{Params, Use};
use super::problem::{failed, problem, wrong};
use super::{Answered, Next, strong, upload};
use crate::client::{Call, Item};
use crate::types::Key;
use crate::wire::client::{Action, Command};

/// `GET`, `PUT`, `POST` or `DELETE` of `/v1/kv/KEY`.
pub(super) fn kv(request: &Request, key: Key, mut params: Params) -> Answered {
    let terms = params.terms(match request.method {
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
            read(request, key, &terms, latest)
        }
        Method::Put => {
            let item = Item { ttl_ms: ttl_ms(&mut params)?, ..terms.to_write(key.clone()) };
            params.finish()?;
            let (value, warning) = upload::value(request)?;
            let value = value.clone();
            if let Some(condition) = strong::condition(request)? {
                return strong::execute(Command::new(condition, Action::Put(value)), item, &terms);
            }
            let call = Call::Put { item, value, context: context(request)? };
            Next::ask(call, terms.timeout_ms, move |_, _, outcome| {
                let written = outcome.and_then(written).map_err(|error| failed(&error))?;
                Ok(Next::Respond(told_written("stored", &key, &written, warning)))
            })
        }
        Method::Delete => {
            params.finish()?;
            if let Some(condition) = strong::condition(request)? {
                return strong::execute(Command::new(condition, Action::Delete), terms.to_write(key), &terms);
            }
            delete(key, terms, context(request)?, told_deleted)
        }
        Method::Post => strong::post(request, key, &terms, params),
        Method::Options | Method::Other => {
            let refused = problem(405, "method_not_allowed", "a key is read, put, deleted, or posted an op");
            Err(refused.with("Allow", "GET, HEAD, PUT, DELETE, POST"))
        }
    }
}
