//! `/v1/kv`, `/v1/siblings`, `/v1/owners`, `/v1/trace`: one key.

use super::ask::ask_table;
use super::http::{Header, Method, Request, Response};
use super::params::{Params, Terms, Use};
use super::problem::{failed, not_found, problem, wrong};
use super::{Answered, Next, upload};
use crate::client::{Answer, Call, Context, Entry, Error, ErrorKind, Provenance, Version, Written};
use crate::report::json::{json_owners, json_provenance, json_siblings, json_steps, object};
use crate::text::{context_from_hex, context_hex, json_bytes, quoted};
use crate::types::{Key, Now};
use bytes::Bytes;
use serde_json::Value;
use std::time::Duration;

/// The media type of values.
const RAW: &str = "application/octet-stream";

/// `GET`, `PUT` or `DELETE` of `/v1/kv/KEY`.
pub(super) fn kv(request: &Request, key: Key, mut params: Params) -> Answered {
    let terms = params.terms(match request.method {
        Method::Get | Method::Head => Use::Reads,
        Method::Put => Use::Writes,
        Method::Delete | Method::Post | Method::Other => Use::Both,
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
            let ttl = params.number("ttl", 1, u32::MAX)?;
            params.finish()?;
            has_no_condition(request)?;
            let value = upload::body(request)?.clone();
            let mut item = terms.to_write(key.clone());
            item.ttl_ms = ttl.map(|seconds| u64::from(seconds) * 1000);
            let call = Call::Put { item, value, context: context(request)? };
            Next::ask(call, terms.timeout_ms, move |_, _, outcome| {
                let written = outcome.and_then(written).map_err(|error| failed(&error))?;
                Ok(Next::Respond(told_written("stored", &key, &written)))
            })
        }
        Method::Delete => {
            params.finish()?;
            has_no_condition(request)?;
            delete(key, terms, context(request)?, told_deleted)
        }
        Method::Post | Method::Other => {
            let refused = problem(405, "method_not_allowed", "a key is read, put or deleted");
            Err(refused.with("Allow", "GET, HEAD, PUT, DELETE"))
        }
    }
}

/// Rejects conditional writes. They are unsupported, and must not silently become unconditional.
fn has_no_condition(request: &Request) -> Result<(), Response> {
    if [Header::IfMatch, Header::IfNoneMatch].into_iter().any(|header| request.header(header).is_some()) {
        return Err(wrong("there is no compare-and-swap: say what you saw with X-GTStore-Context"));
    }
    Ok(())
}

/// The outcome of a delete.
pub(super) enum Deleted {
    /// The key was deleted.
    Done(Written),
    /// The preceding read found no value.
    Missing(Entry),
    /// The delete failed, or its outcome is unknown.
    Failed(Error),
}

/// Deletes a key. Without a context the key is read first, so that a missing key is reported as such.
pub(super) fn delete(
    key: Key,
    terms: Terms,
    context: Option<Context>,
    tell: fn(&Key, Deleted) -> Response,
) -> Answered {
    let Some(context) = context else {
        let item = terms.to_read(key.clone());
        return Next::ask(Call::Get { item }, terms.timeout_ms, move |_, _, outcome| {
            match outcome.and_then(entry) {
                Ok(found) if found.values.is_empty() => Err(tell(&key, Deleted::Missing(found))),
                Ok(found) => delete(key, terms, Some(found.context), tell),
                Err(error) => Err(tell(&key, Deleted::Failed(not_deleted(error)))),
            }
        });
    };
    let item = terms.to_write(key.clone());
    Next::ask(Call::Delete { item, context: Some(context) }, terms.timeout_ms, move |_, _, outcome| {
        let deleted = outcome.and_then(written).map_or_else(Deleted::Failed, Deleted::Done);
        Ok(Next::Respond(tell(&key, deleted)))
    })
}

/// The error for a failed read before a delete: nothing was deleted.
pub(super) fn not_deleted(error: Error) -> Error {
    Error { text: format!("nothing was deleted: {}", error.text), ..error }
}

fn told_deleted(key: &Key, deleted: Deleted) -> Response {
    match deleted {
        Deleted::Done(written) => told_written("deleted", key, &written),
        Deleted::Missing(found) => missing(&found),
        Deleted::Failed(error) => failed(&error),
    }
}

fn read(request: &Request, key: Key, terms: &Terms, latest: bool) -> Answered {
    let known = request.header(Header::IfNoneMatch);
    let item = terms.to_read(key.clone());
    Next::ask(Call::Get { item }, terms.timeout_ms, move |_, _, outcome| {
        let entry = outcome.and_then(entry).map_err(|error| failed(&error))?;
        let tag = tag(&entry.values);
        let response = match &entry.values[..] {
            [] => return Err(missing(&entry)),
            _ if known.is_some_and(|known| names(&known, &tag)) => {
                Response { status: 304, ..Response::default() }
            }
            [one] => Response::new(200, RAW, one.value.clone()),
            [.., last] if latest => Response::new(200, RAW, last.value.clone()),
            [..] => json(300, json_siblings(&key, &in_order(entry.clone()))),
        };
        Ok(Next::Respond(known_by(response.with("ETag", &tag), &entry.by, &entry.context)))
    })
}

/// Sorts the versions by dot, so that every client sees the same order.
fn in_order(mut entry: Entry) -> Entry {
    entry.values.sort_by_key(|version| version.dot);
    entry
}

/// An entity tag made of the dots of the current versions.
fn tag(values: &[Version]) -> String {
    if let [one] = values {
        return format!("\"{}\"", one.dot);
    }
    let mut dots: Vec<_> = values.iter().map(|version| version.dot).collect();
    dots.sort_unstable();
    let dots: Vec<String> = dots.iter().map(ToString::to_string).collect();
    format!("\"{}\"", dots.join("+"))
}

/// Whether a list of entity tags names this one.
pub(super) fn names(list: &Bytes, tag: &str) -> bool {
    let mut tags = list.split(|&byte| byte == b',').map(<[u8]>::trim_ascii);
    tags.any(|listed| listed == b"*" || listed.strip_prefix(b"W/").unwrap_or(listed) == tag.as_bytes())
}

/// The causal context from `X-GTStore-Context`, if sent.
fn context(request: &Request) -> Result<Option<Context>, Response> {
    let Some(text) = request.header(Header::Context) else { return Ok(None) };
    let context = std::str::from_utf8(&text).ok().and_then(context_from_hex);
    context.map(Some).ok_or_else(|| wrong("X-GTStore-Context is not one that was given out here"))
}

fn missing(entry: &Entry) -> Response {
    known_by(not_found(&entry.by), &entry.by, &entry.context)
}

/// Adds the headers of every response about a key: the fallback count and the context for the next write.
fn known_by(response: Response, by: &Provenance, context: &Context) -> Response {
    response
        .with("X-GTStore-Fallbacks", &by.fallbacks.to_string())
        .with("X-GTStore-Context", &context_hex(context))
}

/// A write's result, in the JSON form of the command line.
fn told_written(verb: &str, key: &Key, written: &Written) -> Response {
    let mut line = object([("result", verb.into())]);
    json_bytes(&mut line, "key", key);
    json_provenance(&mut line, &written.by, &written.context);
    known_by(json(200, line), &written.by, &written.context)
}

/// `GET /v1/siblings/KEY`.
pub(super) fn siblings(key: Key, mut params: Params) -> Answered {
    let terms = params.terms(Use::Reads)?;
    params.finish()?;
    let item = terms.to_read(key.clone());
    Next::ask(Call::Get { item }, terms.timeout_ms, move |_, _, outcome| {
        let entry = outcome.and_then(entry).map_err(|error| failed(&error))?;
        Ok(Next::Respond(json(200, json_siblings(&key, &in_order(entry)))))
    })
}

/// `GET /v1/owners/KEY`.
pub(super) fn owners(key: Key, mut params: Params) -> Answered {
    let name: String = params.parsed("keyspace")?.unwrap_or_default();
    params.finish()?;
    ask_table(move |_, _, table| {
        let Some((_, keyspace)) = table.keyspace(&name) else {
            return Err(problem(404, "unknown_keyspace", "there is no such keyspace"));
        };
        Ok(Next::Respond(json(200, json_owners(&table, keyspace.settings.n, &key))))
    })
}

/// `GET /v1/trace/KEY`: a read that says what each node did.
pub(super) fn trace(now: Now, key: Key, mut params: Params) -> Answered {
    let terms = params.terms(Use::Reads)?;
    params.finish()?;
    let mut item = terms.to_read(key.clone());
    item.trace = true;
    let began = now.mono;
    Next::ask(Call::Get { item }, terms.timeout_ms, move |_, now, outcome| {
        let took = Duration::from_micros(now.mono.micros_since(began));
        let entry = outcome.and_then(entry).map_err(|error| failed(&error))?;
        let said = match &entry.values[..] {
            [] => "not found".to_owned(),
            [one] => format!("value {}", quoted(&one.value)),
            many => format!("{} concurrent values", many.len()),
        };
        let mut line = json_steps(&format!("get {}", quoted(&key)), &said, &entry.by.trace, took);
        json_provenance(&mut line, &entry.by, &entry.context);
        Ok(Next::Respond(json(200, line)))
    })
}

/// A JSON response. It ends with a newline for the sake of terminals.
pub(super) fn json(status: u16, body: impl Into<Value>) -> Response {
    Response::new(status, "application/json", format!("{}\n", body.into()))
}

/// The result of a read, with its values sorted by stamp.
pub(super) fn entry(answer: Answer) -> Result<Entry, Error> {
    match answer {
        Answer::Found { mut values, context, by } => {
            values.sort_by_key(|version| (version.stamp, version.dot));
            Ok(Entry { values, context, by })
        }
        Answer::Missing { context, by } => Ok(Entry { values: Vec::new(), context, by }),
        Answer::Stored { .. } | Answer::Told(_) => Err(other_answer()),
    }
}

/// The result of a write.
pub(super) fn written(answer: Answer) -> Result<Written, Error> {
    match answer {
        Answer::Stored { context, by } => Ok(Written { written: true, context, by }),
        Answer::Missing { context, by } => Ok(Written { written: false, context, by }),
        Answer::Found { .. } | Answer::Told(_) => Err(other_answer()),
    }
}

fn other_answer() -> Error {
    Error::new(ErrorKind::Unknown, "the answer fits no question")
}
