//! Commands about transactions. This file has `mput`, `mget --all` and `txn`.
//!
//! `syntax` reads the text of a transaction, and `prepared` has the `tx` commands.

pub(super) mod prepared;
mod syntax;

use super::ask::name_keyspace;
use super::exit::{CommandResult, Exit, Failure};
use super::keys::strong::lifetime;
use super::keys::{print_pair, read_input};
use super::options::Format;
use super::output::{Output, cells, object, plain, table};
use crate::limits::SCRIPT_BYTES_MAX;
use gtstore_client::{
    Action, Key, Op, OpResult, Results, Store, Transaction, TransactionCall, TransactionReply,
};
use gtstore_protocol::text::{counted, escaped, json_bytes, quoted};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{self, Write};

/// `mput KEY VALUE...`.
pub(super) fn put_all(store: &mut Store, out: &mut Output<'_>, pairs: &[(Key, String)]) -> CommandResult {
    let version = store.put_all(pairs.iter().cloned()).map_err(|error| Failure::of("mput", &error))?;
    let keys = pairs.iter().map(|(key, _)| key).collect::<BTreeSet<_>>().len();
    let text = format!("OK, stored {}, version {version}\n", counted(keys as u64, "key"));
    let json = [("result", "stored".into()), ("keys", keys.into()), ("version", version.to_string().into())];
    out.report(&text, &[cells(&[&"OK", &keys, &version])], object(json))
}

/// `mget --all KEY...`: reads all keys at one instant, and prints no values if any key is missing.
pub(super) fn get_all(store: &mut Store, out: &mut Output<'_>, keys: &[Key]) -> CommandResult {
    let reads = keys.iter().map(Op::get).fold(Transaction::new(), Transaction::then);
    let results = store.commit(reads).map_err(|error| Failure::of("mget --all", &error))?;
    let (found, missing): (Vec<_>, Vec<_>) =
        keys.iter().zip(&results.ops).partition(|(_, read)| read.existed);
    for (key, read) in if missing.is_empty() { &found } else { &missing } {
        match (out.format, &read.value) {
            (Format::Json, _) => out.json(json_read(key, read))?,
            (Format::Table | Format::Plain, Some(value)) => print_pair(out, key, value)?,
            (Format::Table | Format::Plain, None) => {}
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let names: Vec<String> = missing.iter().map(|(key, _)| quoted(key)).collect();
    let text = format!("{} of {} keys not found: {}", names.len(), keys.len(), names.join(", "));
    Err(Failure::new(Exit::NotFound, text))
}

/// A JSON line like that of `mget`, limited to the fields that a transaction's result has.
fn json_read(key: &[u8], read: &OpResult) -> Value {
    let values = read.value.iter().map(|value| {
        let mut version = object([]);
        json_bytes(&mut version, "value", value);
        version
    });
    let version = read.version.to_string().into();
    let mut line = object([("found", read.existed.into())]);
    json_bytes(&mut line, "key", key);
    line.append(&mut object([("values", values.collect()), ("version", version)]));
    line.into()
}

/// `txn`: runs or prepares a transaction. `source` is the transaction's text, a file, or `-` for standard input.
pub(super) fn run(store: &mut Store, out: &mut Output<'_>, source: &str, prepares: bool) -> CommandResult {
    let transaction = read(source)?;
    let call = if prepares { TransactionCall::Prepare } else { TransactionCall::Run };
    let reply = store.transaction_call(call(transaction.clone()));
    let is_prepared = matches!(reply, Ok(TransactionReply::Prepared(_)));
    let what =
        reply.as_ref().ok().and_then(|reply| rejected(&transaction, reply)).unwrap_or("txn".to_owned());
    let results = reply.and_then(TransactionReply::results).map_err(|error| {
        let mut failure = Failure::of(&what, &error);
        if prepares && failure.exit == Exit::Unknown {
            failure.text += "\nIt may be prepared, and hold its keys: see 'gtstore tx list'.";
        }
        let usual = store.options().keyspace.clone();
        let names = transaction.keys().map(|(name, _)| if name.is_empty() { usual.as_str() } else { name });
        name_keyspace(store, &names.collect::<Vec<_>>(), failure)
    })?;
    match out.format {
        Format::Table => print_text(out, &transaction, &results, is_prepared)?,
        Format::Plain => out.text(&plain(&plain_rows(&transaction, &results, is_prepared)))?,
        Format::Json => {
            let mut line = gtstore_admin::transaction::results(&transaction, &results);
            if is_prepared {
                line["id"] = results.id.to_string().into();
            }
            out.json(line)?;
        }
    }
    if results.succeeded {
        return Ok(());
    }
    out.flush()?;
    let text = match (out.format, is_prepared) {
        (Format::Json, _) => "",
        (_, true) => {
            "txn: the comparisons do not hold, but the keys are held until it is committed or aborted"
        }
        (_, false) if results.version == 0 => "txn: the comparisons do not hold; nothing was changed",
        (_, false) => "txn: the comparisons do not hold; the operations after 'else' were applied",
    };
    Err(Failure::new(Exit::Conflict, text))
}

fn read(source: &str) -> Result<Transaction, Failure> {
    let wrong = |why: &str| Failure::usage_of("txn", &format!("txn: {why}"));
    if syntax::is_transaction(source) {
        return syntax::parse(source).map_err(|why| wrong(&why));
    }
    let bytes = read_input(source, "transaction", SCRIPT_BYTES_MAX).map_err(|failure| {
        if source.contains(char::is_whitespace) {
            wrong(&format!(
                "{failure}\nIf that is no file: a transaction begins with 'if' or with an operation."
            ))
        } else {
            failure
        }
    })?;
    if bytes.len() > SCRIPT_BYTES_MAX {
        return Err(wrong(&format!("the text is over the limit of {SCRIPT_BYTES_MAX} bytes")));
    }
    let text = str::from_utf8(&bytes).map_err(|_| {
        wrong("the text is not UTF-8; other bytes go in JSON, as key_base64 and value_base64")
    })?;
    syntax::parse(text).map_err(|why| wrong(&why))
}

/// Names the operation that a reply rejects, if any.
fn rejected(transaction: &Transaction, reply: &TransactionReply) -> Option<String> {
    let TransactionReply::Rejected { succeeded, op, .. } = *reply else { return None };
    let op = branch(transaction, succeeded).get(usize::from(op))?;
    Some(format!("txn: {} {}", name(op), quoted(&op.key)))
}

fn branch(transaction: &Transaction, succeeded: bool) -> &[Op] {
    if succeeded { &transaction.then } else { &transaction.otherwise }
}

fn print_text(
    out: &mut dyn Write,
    transaction: &Transaction,
    results: &Results,
    is_prepared: bool,
) -> io::Result<()> {
    let row = |(op, result): (&Op, &OpResult)| {
        let keyspace = if op.keyspace.is_empty() { String::new() } else { format!("@{} ", op.keyspace) };
        vec![name(op).to_owned(), keyspace + &escaped(&op.key), outcome(op, result)]
    };
    let rows: Vec<_> = branch(transaction, results.succeeded).iter().zip(&results.ops).map(row).collect();
    if !rows.is_empty() {
        out.write_all(table(&["Operation", "Key", "Result"], &[], rows).as_bytes())?;
    }
    let ok = if results.succeeded { "OK, prepared" } else { "Prepared" };
    match (is_prepared, results.succeeded, results.version) {
        (true, ..) => {
            writeln!(out, "{ok} {}; 'tx commit ID' or 'tx abort ID' releases its keys", results.id)
        }
        (false, true, 0) => writeln!(out, "OK, nothing was written"),
        (false, true, version) => writeln!(out, "OK, committed, version {version}"),
        (false, false, _) => Ok(()),
    }
}

/// What an operation has found or done, for people.
#[deny(clippy::wildcard_enum_match_arm)]
fn outcome(op: &Op, result: &OpResult) -> String {
    const MISSING: &str = "(not found)";
    let Some(action) = &op.action else { return result.value.as_deref().map_or(MISSING.to_owned(), escaped) };
    match action {
        Action::Put(_) | Action::Lease { .. } | Action::Redis { .. } | Action::Restore { .. } => {
            "stored".to_owned()
        }
        Action::Add(_) => result.number.to_string(),
        Action::Append(_) => format!("{} bytes", result.number),
        _ if !result.existed => MISSING.to_owned(),
        Action::Delete => "deleted".to_owned(),
        Action::Expire(_) => "TTL set".to_owned(),
        Action::Persist => "TTL removed".to_owned(),
        Action::Ttl => lifetime(result.number),
        _ => "done".to_owned(),
    }
}

/// Plain output. The first field is the kind of row.
fn plain_rows(transaction: &Transaction, results: &Results, is_prepared: bool) -> Vec<Vec<String>> {
    let state = if is_prepared { "prepared" } else { "committed" };
    let chosen = if results.succeeded { "then" } else { "else" };
    let head = cells(&[&state, &results.id, &chosen, &results.version]);
    let row = |(op, result): (&Op, &OpResult)| {
        let figure = match op.action {
            None => escaped(result.value.as_deref().unwrap_or_default()),
            Some(Action::Add(_) | Action::Append(_)) => result.number.to_string(),
            Some(Action::Ttl) if result.existed => result.number.to_string(),
            Some(_) => String::new(),
        };
        let found = if result.existed { "found" } else { "missing" };
        cells(&[&name(op), &op.keyspace, &escaped(&op.key), &found, &result.version, &figure])
    };
    let rows = branch(transaction, results.succeeded).iter().zip(&results.ops).map(row);
    std::iter::once(head).chain(rows).collect()
}

fn name(op: &Op) -> &'static str {
    op.action.as_ref().map_or("get", super::keys::strong::action_name)
}
