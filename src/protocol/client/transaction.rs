//! Turns requests about transactions into calls, and their replies into results or errors.

use super::error::{Error, ErrorKind, Intent};
use super::io::{Answer, Call, Item};
use crate::limits::{PREPARED_MAX, VALUE_BYTES_MAX};
use crate::ring::Keyspace;
use crate::wire::client::{
    DataReply, KeyResult, Provenance, Rejection, Results, Transaction, TransactionCall, TransactionReply,
};
use std::collections::BTreeSet;

impl TransactionCall {
    /// The call that makes this request. Keys without a keyspace are in `keyspace`, which is empty for `default`.
    /// [`Answer::transaction`] gives the reply.
    ///
    /// # Errors
    /// [`ErrorKind::Usage`] if the transaction is over a limit.
    pub fn call(mut self, keyspace: &str) -> Result<Call, Error> {
        let refused = |reason| Error::refused(Intent::WriteUnapplied, reason, &Provenance::default());
        // The transaction is sent as a put, which needs a key and a keyspace. The key only selects the node to send it
        // to, and the keyspace only selects the clock for the timestamp.
        let mut item = Item::new(keyspace, "-");
        if let Self::Run(transaction) | Self::Prepare(transaction) | Self::Vote(transaction) = &mut self {
            let compared = transaction.compare.iter_mut().map(|comparison| &mut comparison.keyspace);
            let used =
                transaction.then.iter_mut().chain(&mut transaction.otherwise).map(|op| &mut op.keyspace);
            compared.chain(used).filter(|name| name.is_empty()).for_each(|name| name.push_str(keyspace));
            transaction.check().map_err(refused)?;
            if let Some((keyspace, key)) = transaction.keys().next() {
                item = Item::new(keyspace, key.clone());
            }
        }
        let value = self.encoded();
        if value.len() > VALUE_BYTES_MAX {
            return Err(refused(Rejection::TransactionTooLarge));
        }
        Ok(Call::command(item, value))
    }
}

impl Error {
    /// Adds the names of a transaction's keyspaces to an error about one of them, because a node's reply does not say
    /// which it is. `transaction` is called only for such errors. `usual` is the keyspace of keys that name none.
    #[doc(hidden)]
    pub fn naming_keyspaces(
        mut self,
        usual: &str,
        transaction: impl FnOnce() -> Option<Transaction>,
    ) -> Self {
        if !matches!(
            self.reason.map(Rejection::from),
            Some(Rejection::UnknownKeyspace | Rejection::NotStrong)
        ) {
            return self;
        }
        let Some(transaction) = transaction() else { return self };
        let named =
            |name| [name, usual].into_iter().find(|name| !name.is_empty()).unwrap_or(Keyspace::DEFAULT);
        let names: BTreeSet<String> =
            transaction.keys().map(|(name, _)| format!("{:?}", named(name))).collect();
        if !names.is_empty() {
            self.text = format!("keyspace {}: {}", Vec::from_iter(names).join(" or "), self.text);
        }
        self
    }

    /// Rewords the unknown outcome of a commit or abort by id. The usual advice, to read the key, would not help there.
    #[doc(hidden)]
    pub fn of_decision(mut self) -> Self {
        if self.kind == ErrorKind::Unknown {
            let text = "the decision was not confirmed in time, and may or may not be stored; it is safe to repeat it";
            text.clone_into(&mut self.text);
        }
        self
    }
}

impl Answer {
    /// The reply to a [`TransactionCall`].
    ///
    /// # Errors
    /// The answer belongs to another kind of call.
    pub fn transaction(&self) -> Result<TransactionReply, Error> {
        let Answer::Found { values, .. } = self else { return Err(mismatch()) };
        let KeyResult::Transaction(reply) = KeyResult::of_values(values) else { return Err(mismatch()) };
        Ok(reply)
    }
}

impl TransactionReply {
    /// The results of a transaction that was applied or prepared.
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`], with the reason why nothing was changed.
    pub fn results(self) -> Result<Results, Error> {
        let why = match self {
            Self::Applied(results) | Self::Prepared(results) => return Ok(results),
            Self::Rejected { succeeded, op, status } => {
                format!("operation {} of `{}`: {status}", op + 1, if succeeded { "then" } else { "else" })
            }
            Self::ResultsTooLarge => {
                format!("the values that it reads are over the limit of {VALUE_BYTES_MAX} bytes together")
            }
            Self::Blocked(id) => {
                let by = DataReply::held(Provenance::default(), Some(id)).by;
                return Err(Error::refused(Intent::WriteUnapplied, Rejection::Held, &by));
            }
            Self::TooManyPrepared => {
                format!(
                    "the keyspace has its limit of {PREPARED_MAX} prepared transactions; see `gtstore tx list`"
                )
            }
            Self::Committed | Self::Aborted | Self::NotPrepared | Self::Listed(_) => return Err(mismatch()),
        };
        Err(Error::new(ErrorKind::Conflict, format!("{why}; nothing was changed")))
    }

    /// Checks that this reply confirms the requested decision: a commit if `commit` is true, and otherwise an abort.
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`] if the transaction was decided the other way. [`ErrorKind::Refused`] if it is unknown.
    pub fn confirms(&self, commit: bool) -> Result<(), Error> {
        let (kind, text) = match (self, commit) {
            (Self::Committed, true) | (Self::Aborted, false) => return Ok(()),
            (Self::Committed, false) => (ErrorKind::Conflict, "the transaction is committed already"),
            (Self::Aborted, true) => (ErrorKind::Conflict, "the transaction is aborted already"),
            (Self::NotPrepared, _) => (
                ErrorKind::Refused,
                "no such transaction is prepared; it may have been decided earlier; see `gtstore tx list`",
            ),
            _ => return Err(mismatch()),
        };
        Err(Error::new(kind, text))
    }
}

/// The error for a reply that does not fit its transaction call.
pub fn mismatch() -> Error {
    Error::new(ErrorKind::Unknown, "the server's reply does not match the request about a transaction")
}
