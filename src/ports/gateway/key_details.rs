//! The details of a key that a listing lacks: its type, its expiry, and the size of a collection. Each key costs a
//! read. The size of a collection is the estimate of `MEMORY USAGE`, since its exact size would take a walk of the
//! shard.

use super::ask::{ask_all, ask_table};
use super::keys::{entry, other_answer, respond};
use super::params::Params;
use super::problem::{failed, status_of, wrong};
use super::{Answered, body, upload};
use crate::limits::BATCH_OPERATIONS_MAX;
use bytes::Bytes;
use gtstore_admin::json::object;
use gtstore_protocol::client::{Answer, Call, Error, Item, KeyspaceInfo};
use gtstore_protocol::http::Request;
use gtstore_protocol::text::{bytes_of_json, json_bytes};
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::{Command, Condition, KeyResult};
use gtstore_values::call::Call as RedisCall;
use gtstore_values::reply::Reply;
use gtstore_values::single_key::{Head, decode_replies};
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// The fields of one key in a response.
pub(super) type Row = Map<String, Value>;

/// `POST /v1/keys/details`.
pub(super) fn named(request: &Request, mut params: Params) -> Answered {
    let body = upload::body(request)?;
    let keyspace: String = params.parsed("keyspace")?.unwrap_or_default();
    params.finish()?;
    let names = body::list(body, "keys")?;
    if names.len() > BATCH_OPERATIONS_MAX {
        return Err(wrong(&format!("at most {BATCH_OPERATIONS_MAX} keys are described at once")));
    }
    let mut rows = Vec::new();
    for (at, name) in names.iter().enumerate() {
        let key = key_of(name).map_err(|why| wrong(&format!("key {at}: {why}")))?;
        rows.push((key.clone(), row_of(&key)));
    }
    ask_table(move |_, _, table| {
        let id = KeyspaceInfo::named(&table, &keyspace).map_err(|error| failed(&error))?.id;
        describe(&keyspace, id.is_strong(), rows, Map::new())
    })
}

fn key_of(name: &Value) -> Result<Key, String> {
    Ok(bytes_of_json(name.as_object().ok_or("it is no object")?, "key")?.into())
}

/// A row that only names its key.
pub(super) fn row_of(key: &[u8]) -> Row {
    let mut row = Map::new();
    json_bytes(&mut row, "key", key);
    row
}

/// Reads the keys, and responds with their completed rows as `keys`, beside the other fields of `page`.
pub(super) fn describe(
    keyspace: &str,
    is_strong: bool,
    rows: Vec<(Key, Row)>,
    mut page: Map<String, Value>,
) -> Answered {
    let items = rows.iter().map(|(key, _)| Item::new(keyspace, key.clone()));
    let calls = items.map(|item| if is_strong { strong_call(item) } else { Call::Get { item } }).collect();
    ask_all(calls, 0, move |_, _, outcomes| {
        let rows = rows.into_iter().zip(outcomes).map(|((key, mut row), outcome)| {
            let read = outcome.and_then(|it| if is_strong { of_strong(&key, it) } else { of_eventual(it) });
            row.extend(read.unwrap_or_else(|error| {
                object([("code", status_of(&error).1.into()), ("detail", error.text.into())])
            }));
            row
        });
        page.insert("keys".to_owned(), rows.collect());
        respond(page)
    })
}

/// Reads strong keys, and continues with those that do not exist. A key whose read fails is not among them.
pub(super) fn find_missing(
    keyspace: &str,
    keys: Vec<Key>,
    then: impl FnOnce(BTreeSet<Key>) -> Answered + Send + 'static,
) -> Answered {
    let calls = keys.iter().map(|key| strong_call(Item::new(keyspace, key.clone()))).collect();
    ask_all(calls, 0, move |_, _, outcomes| {
        let missing = keys.into_iter().zip(outcomes).filter_map(|(key, outcome)| {
            let row = outcome.and_then(|answer| of_strong(&key, answer)).ok()?;
            (row.get("type")? == "none").then_some(key)
        });
        then(missing.collect())
    })
}

/// The call for the details of a strong key. It runs Redis commands at the key's leader, so the value is not
/// transferred.
fn strong_call(item: Item) -> Call {
    let parse = |name: &'static str| {
        RedisCall::parse(name.split(' ').map(Bytes::from).chain([item.key.clone()]).collect::<Vec<_>>()).ok()
    };
    let calls: Vec<_> = ["TYPE", "PEXPIRETIME", "MEMORY USAGE"].into_iter().filter_map(parse).collect();
    Command::new(Condition::Always, Head::default().run_all(&calls, 1)).call(item)
}

fn of_strong(key: &[u8], answer: Answer) -> Result<Row, Error> {
    let Answer::Found { values, .. } = answer else { return Err(other_answer()) };
    let KeyResult::Redis(replies) = KeyResult::of_values(&values) else { return Err(other_answer()) };
    match decode_replies(replies.encoded()).collect::<Vec<_>>()[..] {
        [Reply::Status(kind), Reply::Integer(expiry_ms), Reply::Integer(bytes)] => Ok(details(
            kind,
            bytes.unsigned_abs().saturating_sub(key.len() as u64),
            expiry_ms.try_into().ok(),
        )),
        [Reply::Status(kind), _, Reply::Nil] => Ok(details(kind, 0, None)),
        _ => Err(other_answer()),
    }
}

/// The details of an eventual key. A key with siblings expires when its last sibling does.
fn of_eventual(answer: Answer) -> Result<Row, Error> {
    let values = entry(answer)?.values;
    let expiry_ms = values.iter().try_fold(0, |last: u64, it| Some(last.max(it.expiry?.0)));
    let bytes = values.iter().map(|it| it.value.len() as u64).sum();
    Ok(if values.is_empty() { details("none", 0, None) } else { details("string", bytes, expiry_ms) })
}

fn details(kind: &str, bytes: u64, expiry_ms: Option<u64>) -> Row {
    object([("type", kind.into()), ("total_bytes", bytes.into()), ("expires_ms", expiry_ms.into())])
}
