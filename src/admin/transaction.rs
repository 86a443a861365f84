//! JSON for transactions, shared by the command line and HTTP. It uses the words of `/v1/batch`.
//!
//! ```text
//! {"compare":[{"key":"a","value":"1"}],"then":[{"op":"put","key":"a","value":"2"}],"else":[{"op":"get","key":"a"}]}
//! {"succeeded":true,"results":[{"status":200,"result":"stored","key":"a","version":"117"}]}
//! ```

use super::json::{applied, object};
use bytes::Bytes;
use gtstore_protocol::text::{bytes_of_json, json_bytes};
use gtstore_protocol::wire::client::{
    Action, Comparison, InDoubt, Op, OpResult, Relation, Results, Test, Transaction,
};
use serde_json::{Map, Value};
use std::str::FromStr;

type Fields = Map<String, Value>;

/// Reads a transaction. Each of its three lists may be left out. The error names the item and the field.
pub fn parse(json: &Value) -> Result<Transaction, String> {
    let fields = json.as_object().ok_or("a transaction is an object with compare, then and else")?;
    if let Some(name) = fields.keys().find(|name| !["compare", "then", "else"].contains(&name.as_str())) {
        return Err(format!("there is no field {name:?}: a transaction has compare, then and else"));
    }
    let mut transaction = Transaction::new();
    transaction.compare = list(fields, "compare", comparison)?;
    transaction.then = list(fields, "then", op)?;
    transaction.otherwise = list(fields, "else", op)?;
    Ok(transaction)
}

fn list<T>(fields: &Fields, name: &str, read: fn(&Fields) -> Result<T, String>) -> Result<Vec<T>, String> {
    let items = match fields.get(name) {
        None | Some(Value::Null) => return Ok(Vec::new()),
        Some(items) => items.as_array().ok_or_else(|| format!("{name:?} is not a list"))?,
    };
    let item = |(at, item): (usize, &Value)| {
        let fields = item.as_object().ok_or_else(|| "it is no object".to_owned());
        fields.and_then(read).map_err(|why| format!("{name}[{at}]: {why}"))
    };
    items.iter().enumerate().map(item).collect()
}

fn comparison(fields: &Fields) -> Result<Comparison, String> {
    const TESTS: [&str; 5] = ["value", "value_base64", "version", "exists", "number"];
    refuse_unknown(fields, "relation", &TESTS)?;
    let relation = match fields.get("relation") {
        None => Relation::Equal,
        Some(relation) => relation.as_str().ok_or("\"relation\" is not a string")?.parse()?,
    };
    let named: Vec<_> = TESTS.iter().filter_map(|&name| Some((name, fields.get(name)?))).collect();
    let test = match named[..] {
        [("exists", _)] if fields.contains_key("relation") => {
            return Err("exists takes no relation".to_owned());
        }
        [("exists", exists)] => Test::Exists(exists.as_bool().ok_or("its exists is true or false")?),
        [("version", version)] => {
            let version = integer(version).ok_or("its version is a string of digits, \"0\" for no value")?;
            Test::Version { relation, version }
        }
        [("number", number)] => {
            Test::Number { relation, number: integer(number).ok_or("its number is no 64-bit integer")? }
        }
        [_] => Test::Value { relation, value: bytes_of_json(fields, "value")?.into() },
        _ => return Err("it names exactly one of value, version, exists and number".to_owned()),
    };
    let keyspace = keyspace(fields)?;
    Ok(Comparison::new(bytes_of_json(fields, "key")?, test).in_keyspace(&keyspace))
}

fn op(fields: &Fields) -> Result<Op, String> {
    const VALUE: &[&str] = &["value", "value_base64", "ttl_ms"];
    let value = || bytes_of_json(fields, "value").map(Bytes::from);
    let by = || fields.get("by").map_or(Some(1), integer).ok_or("its by is no 64-bit integer".to_owned());
    let mut ttl_ms = ttl_ms(fields)?;
    let (own, action): (&[&str], _) = match fields.get("op").and_then(Value::as_str).unwrap_or_default() {
        "get" => (&[], None),
        "put" => (VALUE, Some(value().map(Action::Put))),
        "delete" => (&[], Some(Ok(Action::Delete))),
        "incr" => (&["by", "ttl_ms"], Some(by().map(Action::Add))),
        "append" => (VALUE, Some(value().map(Action::Append))),
        "expire" => {
            (&["ttl_ms"], Some(ttl_ms.take().map(Action::Expire).ok_or("it needs ttl_ms".to_owned())))
        }
        "persist" => (&[], Some(Ok(Action::Persist))),
        "ttl" => (&[], Some(Ok(Action::Ttl))),
        _ => return Err("its op is get, put, delete, incr, append, expire, persist or ttl".to_owned()),
    };
    refuse_unknown(fields, "op", own)?;
    let key = bytes_of_json(fields, "key")?.into();
    Ok(Op::from_parts(keyspace(fields)?, key, action.transpose()?, ttl_ms))
}

/// Refuses a field that is neither part of the item's key, nor `head`, nor in `own`.
fn refuse_unknown(fields: &Fields, head: &str, own: &[&str]) -> Result<(), String> {
    let is_known =
        |name: &str| ["keyspace", "key", "key_base64", head].contains(&name) || own.contains(&name);
    fields
        .keys()
        .find(|name| !is_known(name))
        .map_or(Ok(()), |name| Err(format!("there is no field {name:?}")))
}

fn keyspace(fields: &Fields) -> Result<String, &'static str> {
    let Some(name) = fields.get("keyspace") else { return Ok(String::new()) };
    name.as_str()
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .ok_or("\"keyspace\" is empty, or not a string")
}

/// An integer, or a string that holds one: many programs round numbers above 2^53.
fn integer<T: FromStr>(json: &Value) -> Option<T> {
    json.as_str().map_or_else(|| json.as_number()?.to_string().parse().ok(), |text| text.parse().ok())
}

/// The TTL that an operation gives its value.
pub fn ttl_ms(fields: &Fields) -> Result<Option<u64>, &'static str> {
    match fields.get("ttl_ms") {
        None | Some(Value::Null) => Ok(None),
        Some(ms) => ms.as_u64().filter(|&ms| ms > 0).map(Some).ok_or("its ttl_ms is no time"),
    }
}

/// Whether the comparisons held, and one row for each operation of the chosen branch.
pub fn results(transaction: &Transaction, results: &Results) -> Value {
    let ops = if results.succeeded { &transaction.then } else { &transaction.otherwise };
    let rows = ops.iter().zip(&results.ops).map(|(op, result)| row(op, result)).collect();
    object([("succeeded", results.succeeded.into()), ("results", rows)]).into()
}

fn row(op: &Op, result: &OpResult) -> Value {
    let needs_value = !matches!(op.action, Some(Action::Put(_) | Action::Add(_) | Action::Append(_)));
    let is_missing = needs_value && !result.existed;
    let mut row = object([("status", if is_missing { 404 } else { 200 }.into())]);
    if let Some(action) = op.action.as_ref().filter(|_| !is_missing) {
        let (word, figure) = applied(action, result.number);
        row.insert("result".to_owned(), word.into());
        row.extend(figure.map(|(name, value)| (name.to_owned(), value)));
    } else {
        let version = |value: &Bytes| {
            let mut version = Map::new();
            json_bytes(&mut version, "value", value);
            Value::from(version)
        };
        row.insert("found".to_owned(), result.existed.into());
        row.insert("values".to_owned(), result.value.iter().map(version).collect());
    }
    if !op.keyspace.is_empty() {
        row.insert("keyspace".to_owned(), op.keyspace.clone().into());
    }
    json_bytes(&mut row, "key", &op.key);
    row.insert("version".to_owned(), result.version.to_string().into());
    row.into()
}

/// A prepared transaction that waits for its decision.
pub fn in_doubt(prepared: &InDoubt) -> Value {
    let key = |(keyspace, key): &(String, Bytes)| {
        let mut held = object([("keyspace", keyspace.clone().into())]);
        json_bytes(&mut held, "key", key);
        Value::from(held)
    };
    object([
        ("id", prepared.id.to_string().into()),
        ("age_ms", prepared.age_ms.into()),
        ("node", prepared.node.0.into()),
        ("voters", prepared.voters.iter().map(|voter| voter.0).collect()),
        ("key_count", prepared.key_count.into()),
        ("keys", prepared.keys.iter().map(key).collect()),
    ])
    .into()
}
