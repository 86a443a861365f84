//! `/v1/batch`: many independent operations in one request. It is not a transaction: each has its own result.

use super::http::Response;
use super::keys::{entry, json, not_deleted, written};
use super::params::{Params, Terms, Use};
use super::problem::{status_of, wrong};
use super::{Answered, Next};
use crate::client::{Call, Context, Entry, Error, Outcome};
use crate::limits::BATCH_OPERATIONS_MAX;
use crate::report::json::{json_provenance, json_version, object};
use crate::text::{bytes_of_json, context_from_hex, json_bytes};
use crate::types::Key;
use bytes::Bytes;
use serde_json::{Map, Value};

/// The kind of one operation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Get,
    Put,
    Delete,
    /// A delete without a context, which reads the key first.
    DeleteUnseen,
}

/// `POST /v1/batch`.
pub(super) fn batch(body: &Bytes, mut params: Params) -> Answered {
    let terms = params.terms(Use::Both)?;
    params.finish()?;
    let operations = super::body::list(body, "operations")?;
    if operations.len() > BATCH_OPERATIONS_MAX {
        return Err(wrong(&format!("a batch has at most {BATCH_OPERATIONS_MAX} operations")));
    }
    let (mut calls, mut kinds) = (Vec::new(), Vec::new());
    for (at, operation) in operations.iter().enumerate() {
        let (kind, key, call) =
            read(operation, &terms).map_err(|why| wrong(&format!("operation {at}: {why}")))?;
        calls.push(call);
        kinds.push((kind, key));
    }
    let timeout_ms = terms.timeout_ms;
    Ok(Next::Ask(
        calls,
        timeout_ms,
        Box::new(move |_, _, outcomes| {
            let mut rows = Vec::new();
            let mut deletes = Vec::new();
            for ((kind, key), outcome) in kinds.into_iter().zip(outcomes) {
                let seen =
                    if kind == Kind::DeleteUnseen { outcome.clone().and_then(entry).ok() } else { None };
                if let Some(Entry { context, .. }) = seen.filter(|seen| !seen.values.is_empty()) {
                    let item = terms.to_write(key.clone());
                    deletes.push((rows.len(), key.clone(), Call::Delete { item, context: Some(context) }));
                }
                rows.push(row(kind, &key, outcome));
            }
            if deletes.is_empty() {
                return Ok(Next::Respond(tell(rows)));
            }
            let places: Vec<(usize, Key)> = deletes.iter().map(|(at, key, _)| (*at, key.clone())).collect();
            let calls = deletes.into_iter().map(|(_, _, call)| call).collect();
            let then = move |outcomes: Vec<Outcome>| {
                for ((at, key), outcome) in places.into_iter().zip(outcomes) {
                    if let Some(slot) = rows.get_mut(at) {
                        *slot = row(Kind::Delete, &key, outcome);
                    }
                }
                Ok(Next::Respond(tell(rows)))
            };
            Ok(Next::Ask(calls, timeout_ms, Box::new(move |_, _, outcomes| then(outcomes))))
        }),
    ))
}

fn tell(rows: Vec<Value>) -> Response {
    json(200, object([("results", rows.into())]))
}

fn read(operation: &Value, terms: &Terms) -> Result<(Kind, Key, Call), String> {
    let fields = operation.as_object().ok_or("it is no object")?;
    const NAMES: [&str; 7] = ["op", "key", "key_base64", "value", "value_base64", "context", "ttl_ms"];
    if let Some(name) = fields.keys().find(|name| !NAMES.contains(&name.as_str())) {
        return Err(format!("there is no field {name:?}"));
    }
    let key = Key::from(bytes_of_json(fields, "key")?);
    let context: Option<Context> = match fields.get("context") {
        None | Some(Value::Null) => None,
        Some(text) => Some(text.as_str().and_then(context_from_hex).ok_or("its context is none")?),
    };
    let (kind, call) = match fields.get("op").and_then(Value::as_str) {
        Some("get") => (Kind::Get, Call::Get { item: terms.to_read(key.clone()) }),
        Some("put") => {
            let mut item = terms.to_write(key.clone());
            item.ttl_ms = match fields.get("ttl_ms") {
                None | Some(Value::Null) => None,
                Some(ms) => Some(ms.as_u64().filter(|&ms| ms > 0).ok_or("its ttl_ms is no time")?),
            };
            (Kind::Put, Call::Put { item, value: bytes_of_json(fields, "value")?.into(), context })
        }
        Some("delete") if context.is_some() => {
            (Kind::Delete, Call::Delete { item: terms.to_write(key.clone()), context })
        }
        Some("delete") => (Kind::DeleteUnseen, Call::Get { item: terms.to_read(key.clone()) }),
        Some(_) | None => return Err("its op is get, put or delete".to_owned()),
    };
    Ok((kind, key, call))
}

/// One operation's result, with the status that its single-key route would give.
fn row(kind: Kind, key: &Key, outcome: Outcome) -> Value {
    let outcome = if kind == Kind::DeleteUnseen { outcome.map_err(not_deleted) } else { outcome };
    let told = match kind {
        Kind::Get | Kind::DeleteUnseen => outcome.and_then(entry).map(|entry| {
            let status = if entry.values.is_empty() { 404 } else { 200 };
            let mut line = object([("status", status.into()), ("found", (status == 200).into())]);
            json_bytes(&mut line, "key", key);
            let values: Vec<Value> = entry.values.iter().map(json_version).collect();
            line.insert("values".to_owned(), values.into());
            json_provenance(&mut line, &entry.by, &entry.context);
            line
        }),
        Kind::Put | Kind::Delete => outcome.and_then(written).map(|written| {
            let result = if kind == Kind::Put { "stored" } else { "deleted" };
            let mut line = object([("status", 200.into()), ("result", result.into())]);
            json_bytes(&mut line, "key", key);
            json_provenance(&mut line, &written.by, &written.context);
            line
        }),
    };
    told.unwrap_or_else(|error| refused(key, &error)).into()
}

fn refused(key: &Key, error: &Error) -> Map<String, Value> {
    let (status, code) = status_of(error);
    let mut line =
        object([("status", status.into()), ("code", code.into()), ("detail", error.text.clone().into())]);
    json_bytes(&mut line, "key", key);
    line
}
