//! `/v1/kv`, `/v1/siblings`, `/v1/owners`, `/v1/trace`: one key.

use super::ask::ask_table;
use super::params::{KeyOptions, Params, Use};
use super::problem::{failed, no_keyspace, not_found, wrong};
use super::tags::{self, Conditions};
use super::{Answered, Next, access};
use gtstore_admin::json::{json_owners, json_provenance, json_siblings, json_steps, object};
use gtstore_protocol::client::{Answer, Call, Entry, Error, ErrorKind, Item, Outcome, Written};
use gtstore_protocol::http::{Header, Request, Response};
use gtstore_protocol::text::{context_from_hex, context_hex, json_bytes, quoted};
use gtstore_protocol::types::{Key, Now};
use gtstore_protocol::version::Context;
use gtstore_protocol::wire::client::{Action, Command, Condition, Provenance, Status};
use serde_json::Value;
use std::time::Duration;

/// The media type of values.
const RAW: &str = "application/octet-stream";

/// Takes the parameter `ttl`, which is in seconds.
pub(super) fn ttl_ms(params: &mut Params) -> Result<Option<u64>, Response> {
    Ok(params.number("ttl", 1, u32::MAX)?.map(|seconds| u64::from(seconds) * 1000))
}

/// The outcome of a delete.
pub(super) enum Deleted {
    Done(Written),
    /// The key had no value.
    Missing(Entry),
    /// The delete failed, or its outcome is unknown.
    Failed(Error),
}

/// Deletes a key. Without a context the key is read first, so that a missing key is reported as such.
pub(super) fn delete(
    key: Key,
    options: KeyOptions,
    context: Option<Context>,
    response_for: fn(&Key, Deleted) -> Response,
) -> Answered {
    let timeout_ms = options.timeout_ms;
    let (to_read, item) = (options.to_read(key.clone()), options.to_write(key.clone()));
    let finish = move |key: Key, call| {
        Next::ask(call, timeout_ms, move |_, _, outcome| {
            Ok(Next::Respond(response_for(&key, Deleted::of(outcome))))
        })
    };
    if context.is_some() {
        return finish(key, Call::Delete { item, context });
    }
    let written = vec![item.clone()];
    let read = Next::ask(Call::Get { item: to_read }, timeout_ms, move |_, _, outcome| {
        match outcome.and_then(entry) {
            Ok(found) => match delete_after(&found, item) {
                Some(call) => finish(key, call),
                None => Err(response_for(&key, Deleted::Missing(found))),
            },
            Err(error) => Err(response_for(&key, Deleted::Failed(not_deleted(error)))),
        }
    });
    access::before_writing(written, read?)
}

/// The delete that follows a read, if one is needed.
pub(super) fn delete_after(found: &Entry, item: Item) -> Option<Call> {
    if found.context.version().is_some() {
        // For a strong key the context would act as a condition, which fails if another client writes meanwhile.
        return Some(Command::new(Condition::Exists, Action::Delete).call(item));
    }
    (!found.values.is_empty()).then(|| Call::Delete { item, context: Some(found.context.clone()) })
}

impl Deleted {
    /// Reads the outcome of a delete, or of the command from [`delete_after`].
    pub(super) fn of(outcome: Outcome) -> Self {
        let effect = outcome.as_ref().ok().and_then(Answer::effect);
        let Ok(Answer::Found { context, by, .. }) = outcome else {
            return outcome.and_then(written).map_or_else(Self::Failed, Self::Done);
        };
        match effect.map(|effect| effect.status == Status::Applied) {
            Some(true) => Self::Done(Written { written: true, context, by }),
            Some(false) => Self::Missing(Entry { values: Vec::new(), context, by }),
            None => Self::Failed(other_answer()),
        }
    }
}

/// The error for a failed read before a delete: nothing was deleted.
pub(super) fn not_deleted(error: Error) -> Error {
    Error { text: format!("nothing was deleted: {}", error.text), ..error }
}

pub(super) fn deleted_response(key: &Key, deleted: Deleted) -> Response {
    match deleted {
        Deleted::Done(written) => written_response("deleted", key, &written, None),
        Deleted::Missing(found) => known_by(not_found(&found.by), &found.by, &found.context),
        Deleted::Failed(error) => failed(&error),
    }
}

pub(super) fn read(request: &Request, key: Key, options: &KeyOptions, latest: bool) -> Answered {
    let conditions = Conditions::of(request);
    let item = options.to_read(key.clone());
    Next::ask(Call::Get { item }, options.timeout_ms, move |_, _, outcome| {
        let entry = outcome.and_then(entry).map_err(|error| failed(&error))?;
        let version = entry.context.version();
        let tag = tags::of_entry(&entry);
        let response = match (&entry.values[..], conditions.instead(&tag)) {
            ([], _) => not_found(&entry.by),
            (_, Some(instead)) => instead,
            ([one], None) => Response::new(200, RAW, one.value.clone()),
            ([.., last], None) if latest => Response::new(200, RAW, last.value.clone()),
            ([..], None) => json(300, json_siblings(&key, &in_order(entry.clone()))),
        };
        let response = match version {
            None if !entry.values.is_empty() => response.with("ETag", &tag),
            Some(_) if entry.by.needed <= entry.by.slots / 2 => response.with("X-GTStore-Read", "local"),
            Some(_) | None => response,
        };
        Ok(Next::Respond(known_by(response, &entry.by, &entry.context)))
    })
}

/// Sorts the versions by dot, so that every client sees the same order.
fn in_order(mut entry: Entry) -> Entry {
    entry.values.sort_by_key(|version| version.dot);
    entry
}

/// The causal context from `X-GTStore-Context`, if sent.
pub(super) fn context(request: &Request) -> Result<Option<Context>, Response> {
    let Some(text) = request.header(Header::Context) else { return Ok(None) };
    let context = std::str::from_utf8(&text).ok().and_then(context_from_hex);
    context.map(Some).ok_or_else(|| wrong("X-GTStore-Context is not one that was given out here"))
}

/// Adds the headers of every response about a key: the fallback count, the context for the next write, and the
/// version of a strong key that has a value.
pub(super) fn known_by(mut response: Response, by: &Provenance, context: &Context) -> Response {
    if let Some(version @ 1..) = context.version() {
        response = response.with("ETag", &tags::of_version(version));
    }
    response
        .with("X-GTStore-Fallbacks", &by.fallbacks.to_string())
        .with("X-GTStore-Context", &context_hex(context))
}

/// A write's result, in the JSON form of the command line.
pub(super) fn written_response(verb: &str, key: &Key, written: &Written, warning: Option<&str>) -> Response {
    let mut line = object([("result", verb.into())]);
    json_bytes(&mut line, "key", key);
    json_provenance(&mut line, &written.by, &written.context);
    line.extend(warning.map(|text| ("warning".to_owned(), text.into())));
    known_by(json(200, line), &written.by, &written.context)
}

/// `GET /v1/siblings/KEY`.
pub(super) fn siblings(key: Key, mut params: Params) -> Answered {
    let options = params.key_options(Use::Reads)?;
    params.finish()?;
    let item = options.to_read(key.clone());
    Next::ask(Call::Get { item }, options.timeout_ms, move |_, _, outcome| {
        let entry = outcome.and_then(entry).map_err(|error| failed(&error))?;
        respond(json_siblings(&key, &in_order(entry)))
    })
}

/// `GET /v1/owners/KEY`.
pub(super) fn owners(key: Key, mut params: Params) -> Answered {
    let name: String = params.parsed("keyspace")?.unwrap_or_default();
    params.finish()?;
    ask_table(move |_, _, table| {
        let Some((id, _)) = table.keyspace(&name) else {
            return Err(no_keyspace());
        };
        respond(json_owners(&table, id, &key))
    })
}

/// `GET /v1/trace/KEY`: a read that says what each node did.
pub(super) fn trace(now: Now, key: Key, mut params: Params) -> Answered {
    let options = params.key_options(Use::Reads)?;
    params.finish()?;
    let item = Item { trace: true, ..options.to_read(key.clone()) };
    let began = now.mono;
    Next::ask(Call::Get { item }, options.timeout_ms, move |_, now, outcome| {
        let took = Duration::from_micros(now.mono.micros_since(began));
        let entry = outcome.and_then(entry).map_err(|error| failed(&error))?;
        let said = match &entry.values[..] {
            [] => "not found".to_owned(),
            [one] => format!("value {}", quoted(&one.value)),
            many => format!("{} concurrent values", many.len()),
        };
        let mut line = json_steps(&format!("get {}", quoted(&key)), &said, &entry.by.trace, took);
        json_provenance(&mut line, &entry.by, &entry.context);
        respond(line)
    })
}

/// A JSON response. It ends with a newline for the sake of terminals.
pub(super) fn json(status: u16, body: impl Into<Value>) -> Response {
    Response::new(status, "application/json", format!("{}\n", body.into()))
}

/// Responds with status 200 and this JSON.
pub(super) fn respond(body: impl Into<Value>) -> Answered {
    Ok(Next::Respond(json(200, body)))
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

pub(super) fn other_answer() -> Error {
    Error::new(ErrorKind::Unknown, "the reply does not match the request")
}
