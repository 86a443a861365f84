//! `tx list`, `tx commit` and `tx abort`: prepared transactions, decided by hand.

use crate::ask::ask_labels;
use crate::exit::{CommandResult, Exit, Failure};
use crate::options::Format;
use crate::output::{Output, cells, object, plain, table};
use gtstore_admin::transaction::in_doubt;
use gtstore_client::{InDoubt, Store, TransactionCall, TransactionId, TransactionReply};
use gtstore_protocol::text::{escaped, human_span, quoted};
use std::io::Write;

/// How many keys of each transaction the table output shows.
const KEYS_SHOWN: usize = 4;

pub(crate) fn list(store: &mut Store, out: &mut Output<'_>) -> CommandResult {
    let prepared = store.prepared().map_err(|error| Failure::of("tx list", &error))?;
    match out.format {
        Format::Json => out.json(object([("transactions", prepared.iter().map(in_doubt).collect())]))?,
        Format::Plain => out.text(&plain(&prepared.iter().map(plain_row).collect::<Vec<_>>()))?,
        Format::Table if prepared.is_empty() => writeln!(out, "No transaction is prepared.")?,
        Format::Table => {
            let rows =
                ask_labels(store, out.format).label_rows(prepared.iter().map(text_row).collect(), &[2]);
            out.text(&table(&["Id", "Age", "Node", "Keys"], &[1, 2], rows))?;
        }
    }
    Ok(())
}

fn text_row(prepared: &InDoubt) -> Vec<String> {
    let shown = prepared.keys.iter().take(KEYS_SHOWN);
    let mut keys: Vec<String> = shown.map(|(keyspace, key)| format!("@{keyspace} {}", quoted(key))).collect();
    if usize::from(prepared.key_count) > keys.len() {
        keys.push(format!("... ({} in all)", prepared.key_count));
    }
    cells(&[&prepared.id, &human_span(prepared.age_ms / 1000), &prepared.node, &keys.join(", ")])
}

fn plain_row(prepared: &InDoubt) -> Vec<String> {
    let InDoubt { id, age_ms, node, key_count, keys, .. } = prepared;
    let keys = keys.iter().flat_map(|(keyspace, key)| [keyspace.clone(), escaped(key)]);
    cells(&[id, age_ms, node, key_count]).into_iter().chain(keys).collect()
}

/// `tx commit ID`, or else `tx abort ID`.
pub(crate) fn decide(store: &mut Store, out: &mut Output<'_>, prefix: &str, commits: bool) -> CommandResult {
    let (verb, done) = if commits { ("commit", "committed") } else { ("abort", "aborted") };
    let what = format!("tx {verb} {prefix}");
    let failed = |error| Failure::of(&what, &error);
    let id = match prefix.parse() {
        Ok(id) => id,
        Err(_) => only(store.prepared().map_err(failed)?.iter().map(|prepared| prepared.id), prefix)?,
    };
    let call = if commits { TransactionCall::Commit(id) } else { TransactionCall::Abort(id) };
    let reply = store.transaction_call(call).map_err(|error| failed(error.of_decision()))?;
    if reply == TransactionReply::NotPrepared {
        return Err(not_prepared(prefix));
    }
    reply.confirms(commits).map_err(failed)?;
    let json = object([("result", done.into()), ("id", id.to_string().into())]);
    out.report(&format!("OK, {done} {id}\n"), &[cells(&[&"OK", &id])], json)
}

/// The one id that begins with `prefix`.
fn only(ids: impl Iterator<Item = TransactionId>, prefix: &str) -> Result<TransactionId, Failure> {
    match ids.filter(|id| id.to_string().starts_with(prefix)).collect::<Vec<_>>()[..] {
        [id] => Ok(id),
        [] => Err(not_prepared(prefix)),
        ref several => {
            let text = format!("the ids of {} prepared transactions begin with {prefix}", several.len());
            Err(Failure::new(Exit::Usage, text + "; give more digits, from 'gtstore tx list'"))
        }
    }
}

fn not_prepared(prefix: &str) -> Failure {
    let text =
        format!("no transaction {prefix} is prepared; it may have been decided; see 'gtstore tx list'");
    Failure::new(Exit::NotFound, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_must_fit_exactly_one_id() {
        let ids = [0xabcd1 << 108, 0xabcd2 << 108].map(TransactionId::from_bits);
        let found = |prefix| only(ids.into_iter(), prefix).map_err(|failure| failure.exit);
        assert_eq!(found("abcd2"), Ok(ids[1]));
        assert_eq!((found("abcd"), found("bcd1")), (Err(Exit::Usage), Err(Exit::NotFound)));
    }
}
