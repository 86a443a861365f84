//! Splits a transaction into one part for each key, and joins the trials of those parts into its results. No messages.

use crate::node::requests::check::check_key;
use crate::register::is_reserved;
use bytes::Bytes;
use gtstore_protocol::limits::{TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::ring::{Durability, Table};
use gtstore_protocol::types::{Key, Stamp};
use gtstore_protocol::wire::client::{
    Action, Op, OpResult, Rejection, Results, Transaction, TransactionId, TransactionReply,
};
use gtstore_protocol::wire::field::Field;
use gtstore_protocol::wire::peer::{Address, Branch, Commit, Part, PartOp, Trial};
use smallvec::SmallVec;
use std::sync::Arc;

/// An encoded result without the bytes of its value. A reply has spare room for [`TRANSACTION_OPS_MAX`] of these.
const RESULT_BYTES: usize = <OpResult as Field>::BYTES_MIN + 4;

#[derive(Debug)]
pub(super) struct Plan {
    /// In the order in which locks are waited for.
    pub(super) keys: Vec<Address>,
    pub(super) parts: Vec<Arc<Part>>,
    /// The record lives in this key's shard, so that it needs no other owners: the first key of the safest keyspace.
    pub(super) home: Option<Address>,
    /// The position of the key of each operation of the two branches.
    then: Vec<u16>,
    otherwise: Vec<u16>,
}

impl Plan {
    /// One that `commits_at_once` may have more keys if it is a Redis MULTI: one batch of commands for each key.
    pub(super) fn new(
        transaction: Transaction,
        commits_at_once: bool,
        table: &Table,
    ) -> Result<Self, Rejection> {
        let used = transaction.keys().map(|(keyspace, key)| address(keyspace, key, table));
        let used = used.collect::<Result<Vec<Address>, Rejection>>()?;
        let mut keys = used.clone();
        keys.sort_unstable();
        keys.dedup();
        let batches = transaction.then.iter().filter(|op| matches!(op.action, Some(Action::Redis { .. })));
        let is_large = keys.len() > TRANSACTION_KEYS_MAX || transaction.then.len() > TRANSACTION_OPS_MAX;
        if is_large && !(commits_at_once && batches.count() == used.len() && keys.len() == used.len()) {
            return Err(Rejection::TransactionTooLarge);
        }
        let safety = |address: &&Address| {
            let settings = table.keyspaces.get(&address.keyspace).map(|keyspace| keyspace.settings);
            settings.map(|settings| (settings.durability == Durability::Sync, settings.n))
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
        Ok(Self { keys, parts: parts.into_iter().map(Arc::new).collect(), home, then, otherwise })
    }

    /// The results of the branch that the trials choose, with its commit; or the reply that rejects the transaction.
    pub(super) fn results(
        &self,
        id: TransactionId,
        trials: &[&Trial],
    ) -> Result<(Results, Commit), TransactionReply> {
        let succeeded = trials.iter().all(|trial| trial.holds);
        let version = trials.iter().map(|trial| trial.stamp).fold(Stamp(0), Stamp::max).next();
        let positions = if succeeded { &self.then } else { &self.otherwise };
        let mut taken = SmallVec::<[u16; TRANSACTION_KEYS_MAX]>::from_elem(0, trials.len());
        let mut ops = Vec::with_capacity(positions.len());
        let mut read_bytes = positions.len().saturating_sub(TRANSACTION_OPS_MAX) * RESULT_BYTES;
        for (op, at) in (0..).zip(positions.iter().copied().map(usize::from)) {
            let branch = if succeeded { &trials[at].then } else { &trials[at].otherwise };
            let mut result = match (branch.results.get(usize::from(taken[at])), branch.failure) {
                (Some(result), _) => result.clone(),
                (None, Some(status)) => return Err(TransactionReply::Rejected { succeeded, op, status }),
                (None, None) => return Err(TransactionReply::ResultsTooLarge),
            };
            taken[at] += 1;
            read_bytes += result.value.as_ref().map_or(0, Bytes::len);
            if result.version == Branch::NEW_VERSION.0 {
                result.version = version.0;
            }
            ops.push(result);
        }
        if read_bytes > VALUE_BYTES_MAX {
            return Err(TransactionReply::ResultsTooLarge);
        }
        let writes = self.parts.iter().any(|part| part.branch(succeeded).iter().any(PartOp::writes));
        Ok((
            Results::new(id, succeeded, if writes { version.0 } else { 0 }, ops),
            Commit { version, succeeded, at: None },
        ))
    }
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
