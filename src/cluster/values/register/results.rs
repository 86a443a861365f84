//! Combines the dry runs (trials) of a transaction on each of its keys into the results of the whole transaction.

use bytes::Bytes;
use gtstore_protocol::limits::{TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX, VALUE_BYTES_MAX};
use gtstore_protocol::types::Stamp;
use gtstore_protocol::wire::client::{OpResult, Results, TransactionId, TransactionReply};
use gtstore_protocol::wire::field::Field;
use gtstore_protocol::wire::peer::{Branch, Commit, PartOp, Plan, Trial};
use smallvec::SmallVec;

/// The bytes of an encoded result without its value. A reply has spare room for [`TRANSACTION_OPS_MAX`] such results.
const RESULT_BYTES: usize = <OpResult as Field>::BYTES_MIN + 4;

/// Combines the outcomes from all keys of a transaction. Returns whether all comparisons hold, and the version for the
/// new values.
pub fn choose<'a>(trials: impl Iterator<Item = &'a Trial>) -> (bool, Stamp) {
    let (holds, stamp) =
        trials.fold((true, Stamp(0)), |(holds, stamp), it| (holds && it.holds, stamp.max(it.stamp)));
    (holds, stamp.next())
}

/// The results of the transaction's branch that its comparisons select, with the data for its commit. There must be one
/// trial (dry run) for each key of the plan.
///
/// # Errors
/// The reply that rejects the transaction.
pub fn results(
    plan: &Plan,
    id: TransactionId,
    trials: &[&Trial],
) -> Result<(Results, Commit), TransactionReply> {
    let (succeeded, version) = choose(trials.iter().copied());
    let positions = if succeeded { &plan.then } else { &plan.otherwise };
    // Only a comparison that could not read its string fails a branch in which its key has no operation.
    let mut idle = plan.parts.iter().zip(trials).filter(|(part, _)| part.branch(succeeded).is_empty());
    let failure = |trial: &Trial| if succeeded { trial.then.failure } else { trial.otherwise.failure };
    if let Some(status) = idle.find_map(|(_, trial)| failure(trial)) {
        return Err(TransactionReply::Rejected { succeeded, op: 0, status });
    }
    let mut taken: SmallVec<u16, TRANSACTION_KEYS_MAX> = trials.iter().map(|_| 0).collect();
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
    let writes = plan.parts.iter().any(|part| part.branch(succeeded).iter().any(PartOp::writes));
    Ok((
        Results::new(id, succeeded, if writes { version.0 } else { 0 }, ops),
        Commit { version, succeeded, at: None },
    ))
}
