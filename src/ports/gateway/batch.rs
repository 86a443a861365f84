//! `/v1/batch`: many independent operations in one request. It is not a transaction: each has its own result.

use super::ask::ask_all;
use super::keys::{Deleted, delete_after, entry, not_deleted, respond, written};
use super::params::{KeyOptions, Params, Use};
use super::problem::{status_of, wrong};
use super::strong::{self, Executed};
use super::{Answered, access, upload};
use crate::limits::BATCH_OPERATIONS_MAX;
use bytes::Bytes;
use gtstore_admin::json::{json_provenance, json_version, object};
use gtstore_admin::transaction::ttl_ms;
use gtstore_protocol::client::{Call, Entry, Error, Item, Outcome, Written};
use gtstore_protocol::http::Request;
use gtstore_protocol::text::{bytes_of_json, context_from_hex, json_bytes};
use gtstore_protocol::types::{Key, WallMs};
use gtstore_protocol::wire::client::{Action, Command, Condition};
use serde_json::{Map, Value};

#[derive(PartialEq, Eq)]
enum Kind {
    Get,
    Put,
    Delete,
    /// A delete without a context, which reads the key first.
    DeleteUnseen,
    /// A command for a strong key.
    Command(Action),
}

/// `POST /v1/batch`.
pub(super) fn batch(request: &Request, mut params: Params) -> Answered {
    let body = upload::body(request)?;
    let options = params.key_options(Use::Both)?;
    params.finish()?;
    let operations = super::body::list(body, "operations")?;
    if operations.len() > BATCH_OPERATIONS_MAX {
        return Err(wrong(&format!("a batch has at most {BATCH_OPERATIONS_MAX} operations")));
    }
    let (mut calls, mut kinds) = (Vec::new(), Vec::new());
    for (at, operation) in operations.iter().enumerate() {
        let (kind, key, call) =
            read(operation, &options).map_err(|why| wrong(&format!("operation {at}: {why}")))?;
        calls.push(call);
        kinds.push((kind, key));
    }
    let unseen = kinds.iter().filter(|(kind, _)| *kind == Kind::DeleteUnseen);
    let deleted = unseen.map(|(_, key)| options.to_write(key.clone())).collect();
    let first = ask_all(calls, options.timeout_ms, move |_, _, outcomes| {
        let (mut rows, mut places, mut deletes) = (Vec::new(), Vec::new(), Vec::new());
        for ((kind, key), outcome) in kinds.into_iter().zip(outcomes) {
            let seen = if kind == Kind::DeleteUnseen { outcome.clone().and_then(entry).ok() } else { None };
            if let Some(call) = seen.and_then(|seen| delete_after(&seen, options.to_write(key.clone()))) {
                places.push((rows.len(), key.clone()));
                deletes.push(call);
            }
            rows.push(row(kind, &key, outcome));
        }
        ask_all(deletes, options.timeout_ms, move |_, _, outcomes| {
            for ((at, key), outcome) in places.into_iter().zip(outcomes) {
                if let Some(slot) = rows.get_mut(at) {
                    *slot = row(Kind::Delete, &key, outcome);
                }
            }
            respond(object([("results", rows.into())]))
        })
    });
    access::before_writing(deleted, first?)
}

fn read(operation: &Value, options: &KeyOptions) -> Result<(Kind, Key, Call), String> {
    let fields = operation.as_object().ok_or("it is no object")?;
    let op = fields.get("op").and_then(Value::as_str).unwrap_or_default();
    let own: &[&str] = match op {
        "get" => &["value", "value_base64", "context", "ttl_ms"],
        "put" => &["value", "value_base64", "context", "ttl_ms", "expires_ms", "if_version"],
        "delete" => &["value", "value_base64", "context", "ttl_ms", "if_version"],
        "incr" => &["by", "ttl_ms", "if_version"],
        "append" => &["value", "value_base64", "ttl_ms", "if_version"],
        "cas" => &["old", "old_base64", "value", "value_base64", "ttl_ms"],
        "expire" => &["ttl_ms", "if_version"],
        "persist" | "ttl" => &["if_version"],
        _ => return Err("its op is get, put, delete, incr, append, cas, expire, persist or ttl".to_owned()),
    };
    let is_known = |name: &str| ["op", "key", "key_base64"].contains(&name) || own.contains(&name);
    if let Some(name) = fields.keys().find(|name| !is_known(name)) {
        return Err(format!("there is no field {name:?}"));
    }
    let key = Key::from(bytes_of_json(fields, "key")?);
    let context = match fields.get("context") {
        None | Some(Value::Null) => None,
        Some(text) => Some(text.as_str().and_then(context_from_hex).ok_or("its context is malformed")?),
    };
    let item = || expiry(fields).map(|ttl_ms| Item { ttl_ms, ..options.to_write(key.clone()) });
    let (kind, call) = match (command(op, fields)?, op) {
        (Some(_), _) if context.is_some() => return Err("it has both a context and if_version".to_owned()),
        (Some(command), _) => {
            let call = strong::call(&command, item()?).map_err(|error| error.text)?;
            (Kind::Command(command.action), call)
        }
        (None, "get") => (Kind::Get, Call::Get { item: options.to_read(key.clone()) }),
        (None, "put") => {
            (Kind::Put, Call::Put { item: item()?, value: bytes_of_json(fields, "value")?.into(), context })
        }
        (None, _) if context.is_some() => {
            (Kind::Delete, Call::Delete { item: options.to_write(key.clone()), context })
        }
        (None, _) => (Kind::DeleteUnseen, Call::Get { item: options.to_read(key.clone()) }),
    };
    Ok((kind, key, call))
}

/// The `ttl_ms` of a write. An absolute `expires_ms` is encoded in the same number.
fn expiry(fields: &Map<String, Value>) -> Result<Option<u64>, &'static str> {
    match (fields.get("expires_ms"), ttl_ms(fields)?) {
        (None, ttl_ms) => Ok(ttl_ms),
        (Some(_), Some(_)) => Err("it has both ttl_ms and expires_ms"),
        (Some(ms), None) => {
            ms.as_u64().map(|ms| Some(WallMs(ms).as_ttl_ms())).ok_or("its expires_ms is no time")
        }
    }
}

/// The command of an operation, if it needs a strong keyspace.
fn command(op: &str, fields: &Map<String, Value>) -> Result<Option<Command>, String> {
    let bytes = |name| bytes_of_json(fields, name).map(Bytes::from);
    let condition = match fields.get("if_version") {
        Some(version) => {
            let version = version.as_str().and_then(|text| text.parse().ok());
            Condition::Version(version.ok_or("its if_version is a string of digits, \"0\" for no value")?)
        }
        None if op == "cas" => Condition::Value(bytes("old")?),
        None => Condition::Always,
    };
    let action = match op {
        "put" | "cas" if condition != Condition::Always => Action::Put(bytes("value")?),
        "delete" if condition != Condition::Always => Action::Delete,
        "incr" => {
            Action::Add(fields.get("by").map_or(Some(1), Value::as_i64).ok_or("its by is no 64-bit integer")?)
        }
        "append" => Action::Append(bytes("value")?),
        "expire" => Action::Expire(ttl_ms(fields)?.ok_or("it needs ttl_ms")?),
        "persist" => Action::Persist,
        "ttl" => Action::Ttl,
        _ => return Ok(None),
    };
    Ok(Some(Command::new(condition, action)))
}

/// One operation's result, with the status that its single-key route would give.
fn row(kind: Kind, key: &Key, outcome: Outcome) -> Value {
    let told = match kind {
        Kind::Get => outcome.and_then(entry).map(|entry| read_row(key, &entry)),
        Kind::DeleteUnseen => outcome.map_err(not_deleted).and_then(entry).map(|entry| read_row(key, &entry)),
        Kind::Put => outcome.and_then(written).map(|written| written_row("stored", key, &written)),
        Kind::Delete => match Deleted::of(outcome) {
            Deleted::Done(written) => Ok(written_row("deleted", key, &written)),
            Deleted::Missing(entry) => Ok(read_row(key, &entry)),
            Deleted::Failed(error) => Err(error),
        },
        Kind::Command(action) => outcome.and_then(Executed::of).map(|done| done.row(key, &action)),
    };
    told.unwrap_or_else(|error| refused(key, &error)).into()
}

fn read_row(key: &Key, entry: &Entry) -> Map<String, Value> {
    let status = if entry.values.is_empty() { 404 } else { 200 };
    let mut line = object([("status", status.into()), ("found", (status == 200).into())]);
    json_bytes(&mut line, "key", key);
    line.insert("values".to_owned(), entry.values.iter().map(json_version).collect());
    json_provenance(&mut line, &entry.by, &entry.context);
    line
}

fn written_row(result: &str, key: &Key, written: &Written) -> Map<String, Value> {
    let mut line = object([("status", 200.into()), ("result", result.into())]);
    json_bytes(&mut line, "key", key);
    json_provenance(&mut line, &written.by, &written.context);
    line
}

fn refused(key: &Key, error: &Error) -> Map<String, Value> {
    let (status, code) = status_of(error);
    let mut line =
        object([("status", status.into()), ("code", code.into()), ("detail", error.text.clone().into())]);
    json_bytes(&mut line, "key", key);
    line
}
