//! Splits a transaction into one part for each key. No messages.

use crate::requests::check::check_key;
use gtstore_protocol::limits::{TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX};
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::Key;
use gtstore_protocol::wire::client::{Action, Op, Rejection, Transaction};
use gtstore_protocol::wire::peer::{Address, Part, PartOp, Plan};
use gtstore_values::register::is_reserved;
use std::sync::Arc;

/// Splits a transaction by key. One that `commits_at_once` may exceed the usual number of keys if it is a Redis MULTI,
/// which has one batch of commands for each key.
///
/// Also returns the transaction's home: the first key of its safest keyspace, judged by durability and then by N. The
/// record that keeps the commit decision lives in that key's shard, so that it needs no other owners. All attempts must
/// find the same record, so the keyspace's original N is used, whatever it is now.
pub(super) fn split(
    transaction: Transaction,
    commits_at_once: bool,
    table: &Table,
) -> Result<(Plan, Option<Address>), Rejection> {
    let used = transaction.keys().map(|(keyspace, key)| address(keyspace, key, table));
    let used = used.collect::<Result<Vec<Address>, Rejection>>()?;
    let mut keys = used.clone();
    keys.sort_unstable();
    keys.dedup();
    let mut ops = transaction.then.iter().chain(&transaction.otherwise);
    if ops.any(|op| {
        matches!(op.action, Some(Action::Restore { .. } | Action::Mirror { .. } | Action::Bundle { .. }))
    }) {
        return Err(Rejection::BadCommand);
    }
    let batches = transaction.then.iter().filter(|op| matches!(op.action, Some(Action::Redis { .. })));
    let is_large = keys.len() > TRANSACTION_KEYS_MAX || transaction.then.len() > TRANSACTION_OPS_MAX;
    if is_large && !(commits_at_once && batches.count() == used.len() && keys.len() == used.len()) {
        return Err(Rejection::TransactionTooLarge);
    }
    let safety = |address: &&Address| {
        let settings = table.keyspaces.get(&address.keyspace).map(|keyspace| keyspace.settings);
        settings.map(|settings| (settings.durability == Durability::Sync, table.first_n(address.keyspace)))
    };
    let home = used.iter().rev().max_by_key(safety).cloned();
    let mut positions = used.iter().map(|address| keys.partition_point(|other| other < address));
    let mut parts = vec![Part::default(); keys.len()];
    for (comparison, at) in transaction.compare.into_iter().zip(&mut positions) {
        parts[at].tests.push(comparison.test);
    }
    let mut split = |ops: Vec<Op>, branch: fn(&mut Part) -> &mut Vec<PartOp>| {
        let place = |(Op { action, ttl_ms, .. }, at): (Op, usize)| {
            branch(&mut parts[at]).push(PartOp { action, ttl_ms });
            at as u16
        };
        ops.into_iter().zip(&mut positions).map(place).collect()
    };
    let then = split(transaction.then, |part| &mut part.then);
    let otherwise = split(transaction.otherwise, |part| &mut part.otherwise);
    Ok((Plan { keys, parts: parts.into_iter().map(Arc::new).collect(), then, otherwise }, home))
}

fn address(keyspace: &str, key: &Key, table: &Table) -> Result<Address, Rejection> {
    check_key(key, table.profile)?;
    let (keyspace, _) = table.keyspace(keyspace).ok_or(Rejection::UnknownKeyspace)?;
    match (keyspace.is_strong(), is_reserved(key)) {
        (false, _) => Err(Rejection::NotStrong),
        (true, true) => Err(Rejection::ReservedKey),
        (true, false) => Ok(Address { keyspace, key: key.clone() }),
    }
}
