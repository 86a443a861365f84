//! The methods of [`Store`] for transactions, and the closure that is run again after a conflict.

use super::Store;
use crate::limits::{CLOSURE_PAUSE_MS, CLOSURE_RUNS_MAX};
use crate::{
    Bytes, Call, Comparison, Error, ErrorKind, InDoubt, IntoValue, Key, Op, Relation, Results, Transaction,
    TransactionCall, TransactionId, TransactionReply,
};
use gtstore_net::random;
use gtstore_protocol::client::mismatch;
use std::collections::BTreeMap;
use std::time::Duration;

/// # Transactions
/// They work on the keys of strong keyspaces. Each is applied as a whole, at one instant, and at most once.
impl Store {
    /// Runs a transaction. [`Results::succeeded`] says which branch was applied.
    ///
    /// # Errors
    /// [`ErrorKind::Unknown`] if it may have been applied and the cluster could not tell before the timeout. With any
    /// other kind nothing was changed: [`ErrorKind::Conflict`] if an operation cannot be applied or a prepared
    /// transaction holds a key, [`ErrorKind::Usage`] for an eventual keyspace or a limit.
    pub fn commit(&mut self, transaction: Transaction) -> Result<Results, Error> {
        self.transaction_call(TransactionCall::Run(transaction))?.results()
    }

    /// Writes all pairs or none, and returns their common version.
    ///
    /// # Errors
    /// As for [`commit`](Self::commit).
    pub fn put_all<K: AsRef<[u8]>, V: IntoValue>(
        &mut self,
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<u64, Error> {
        let ttl_ms = self.options.ttl_ms;
        let put = |(key, value)| {
            let op = Op::put(key, value);
            Op::from_parts(op.keyspace, op.key, op.action, ttl_ms)
        };
        Ok(self.commit(pairs.into_iter().map(put).fold(Transaction::new(), Transaction::then))?.version)
    }

    /// Reads the values that the keys had at one instant; `None` for a missing key.
    ///
    /// # Errors
    /// As for [`commit`](Self::commit).
    pub fn get_all<K: AsRef<[u8]>>(
        &mut self,
        keys: impl IntoIterator<Item = K>,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        let results =
            self.commit(keys.into_iter().map(Op::get).fold(Transaction::new(), Transaction::then))?;
        Ok(results.ops.into_iter().map(|result| result.value).collect())
    }

    /// Runs a closure that reads and writes keys, and commits its writes if nothing that it read has changed.
    /// Otherwise the closure is run again, so it should have no other effects.
    ///
    /// One attempt of the closure may see values from different instants. Its result is then discarded, even if it is
    /// an error.
    ///
    /// ```no_run
    /// # fn main() -> Result<(), gtstore::client::Error> {
    /// # let mut store = gtstore::client::Store::connect("127.0.0.1:7400")?;
    /// let moved = store.transact(|keys| {
    ///     let Some(value) = keys.get("draft")? else { return Ok(false) };
    ///     keys.put("published", value);
    ///     keys.delete("draft");
    ///     Ok::<_, gtstore::client::Error>(true)
    /// })?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The closure's own error, after which nothing is written. [`ErrorKind::Conflict`] after 64 runs. Otherwise as
    /// for [`commit`](Self::commit).
    pub fn transact<T, E: From<Error>>(
        &mut self,
        mut work: impl FnMut(&mut Draft<'_>) -> Result<T, E>,
    ) -> Result<T, E> {
        let (mut pause_ms, longest_ms) = CLOSURE_PAUSE_MS;
        for _ in 0..CLOSURE_RUNS_MAX {
            let keyspace = self.options.keyspace.clone();
            let mut draft = Draft { store: self, keyspace, keys: BTreeMap::new() };
            let result = work(&mut draft);
            let transaction = draft.into_transaction(result.is_ok());
            if transaction == Transaction::new() || self.commit(transaction)?.succeeded {
                return result;
            }
            // Pause for a random time, so that competing transactions do not conflict again.
            let chance = random::id().unwrap_or_default() as u64;
            std::thread::sleep(Duration::from_micros(chance % (pause_ms * 1000)));
            pause_ms = longest_ms.min(2 * pause_ms);
        }
        let text = format!("others changed its keys in each of {CLOSURE_RUNS_MAX} runs; nothing was changed");
        Err(Error::new(ErrorKind::Conflict, text).into())
    }

    /// Prepares a transaction: runs it without committing. It keeps its keys locked, even across restarts, until
    /// [`commit_prepared`](Self::commit_prepared) or [`abort_prepared`](Self::abort_prepared) is called with its id.
    ///
    /// # Errors
    /// As for [`commit`](Self::commit). After [`ErrorKind::Unknown`], look for it with [`prepared`](Self::prepared).
    pub fn prepare(&mut self, transaction: Transaction) -> Result<Results, Error> {
        self.transaction_call(TransactionCall::Prepare(transaction))?.results()
    }

    /// Commits a prepared transaction. The call is safe to repeat.
    ///
    /// # Errors
    /// [`ErrorKind::Conflict`] if it was aborted. [`ErrorKind::Refused`] if there is no such transaction, or it was
    /// decided over ten seconds ago.
    pub fn commit_prepared(&mut self, id: TransactionId) -> Result<(), Error> {
        self.transaction_call(TransactionCall::Commit(id)).map_err(Error::of_decision)?.confirms(true)
    }

    /// Aborts a prepared transaction. The call is safe to repeat.
    ///
    /// # Errors
    /// As for [`commit_prepared`](Self::commit_prepared), with a conflict if it was committed.
    pub fn abort_prepared(&mut self, id: TransactionId) -> Result<(), Error> {
        self.transaction_call(TransactionCall::Abort(id)).map_err(Error::of_decision)?.confirms(false)
    }

    /// The prepared transactions of all keyspaces, oldest first.
    ///
    /// # Errors
    /// As for [`get`](Self::get).
    pub fn prepared(&mut self) -> Result<Vec<InDoubt>, Error> {
        let TransactionReply::Listed(prepared) = self.transaction_call(TransactionCall::List)? else {
            return Err(mismatch());
        };
        Ok(prepared)
    }

    #[doc(hidden)]
    pub fn transaction_call(&mut self, call: TransactionCall) -> Result<TransactionReply, Error> {
        let call = call.call(&self.options.keyspace)?;
        // The clone shares the encoded bytes. They are decoded only if an error's text needs the keyspace names.
        let sent = if let Call::Put { value, .. } = &call { value.clone() } else { Bytes::new() };
        let decoded = || match TransactionCall::decode(sent) {
            Ok(TransactionCall::Run(transaction) | TransactionCall::Prepare(transaction)) => {
                Some(transaction)
            }
            Ok(_) | Err(_) => None,
        };
        self.call(call).map_err(|error| error.naming_keyspaces("", decoded))?.transaction()
    }
}

/// The reads and writes of one attempt of [`Store::transact`]. Writes are buffered here until the closure has returned.
#[derive(Debug)]
pub struct Draft<'a> {
    store: &'a mut Store,
    keyspace: String,
    keys: BTreeMap<(String, Key), Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// The version that was read, if the key was read before it was written.
    version: Option<u64>,
    value: Option<Bytes>,
    is_written: bool,
}

impl Draft<'_> {
    /// Reads a key. If this attempt has already read or written the key, returns that value; otherwise asks the
    /// cluster.
    ///
    /// # Errors
    /// As for [`Store::get`].
    pub fn get(&mut self, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, Error> {
        let name = self.name(&key);
        if let Some(known) = self.keys.get(&name) {
            return Ok(known.value.clone());
        }
        let read = Transaction::new().then(Op::get(key).in_keyspace(&self.keyspace));
        let found = self.store.commit(read)?.ops.pop().ok_or_else(mismatch)?;
        self.keys.insert(
            name,
            Known { version: Some(found.version), value: found.value.clone(), is_written: false },
        );
        Ok(found.value)
    }

    /// Writes a value at the commit.
    pub fn put(&mut self, key: impl AsRef<[u8]>, value: impl IntoValue) {
        self.write(key, Some(value.into_value()));
    }

    /// Deletes a key at the commit.
    pub fn delete(&mut self, key: impl AsRef<[u8]>) {
        self.write(key, None);
    }

    /// Makes further calls use this strong keyspace. Each attempt begins in the store's keyspace.
    pub fn use_keyspace(&mut self, keyspace: &str) -> &mut Self {
        keyspace.clone_into(&mut self.keyspace);
        self
    }

    fn write(&mut self, key: impl AsRef<[u8]>, value: Option<Bytes>) {
        let known = self.keys.entry(self.name(&key)).or_default();
        (known.value, known.is_written) = (value, true);
    }

    fn name(&self, key: &impl AsRef<[u8]>) -> (String, Key) {
        (self.keyspace.clone(), Key::copy_from_slice(key.as_ref()))
    }

    fn into_transaction(self, with_writes: bool) -> Transaction {
        let (mut transaction, ttl_ms) = (Transaction::new(), self.store.options.ttl_ms);
        for ((keyspace, key), Known { version, value, is_written }) in self.keys {
            let unchanged = version.map(|version| Comparison::version(&key, Relation::Equal, version));
            transaction.compare.extend(unchanged.map(|comparison| comparison.in_keyspace(&keyspace)));
            if is_written && with_writes {
                let op = value.map_or_else(|| Op::delete(&key), |value| Op::put(&key, value));
                transaction.then.push(Op::from_parts(keyspace, op.key, op.action, ttl_ms));
            }
        }
        transaction
    }
}
