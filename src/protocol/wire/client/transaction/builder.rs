//! Builds transactions, and checks them against their limits.

use super::{Comparison, Op, Relation, Test, Transaction};
use crate::limits::TRANSACTION_OPS_MAX;
use crate::types::Key;
use crate::wire::client::{Action, IntoValue, Rejection};
use std::time::Duration;

impl Transaction {
    /// A transaction that compares nothing and does nothing.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a comparison.
    #[must_use]
    pub fn when(mut self, comparison: Comparison) -> Self {
        self.compare.push(comparison);
        self
    }

    /// Adds an operation that runs if all comparisons hold.
    #[must_use]
    pub fn then(mut self, op: Op) -> Self {
        self.then.push(op);
        self
    }

    /// Adds an operation that runs if any comparison fails.
    #[must_use]
    pub fn or_else(mut self, op: Op) -> Self {
        self.otherwise.push(op);
        self
    }

    /// The keyspace and key of each comparison and operation.
    #[doc(hidden)]
    pub fn keys(&self) -> impl Iterator<Item = (&str, &Key)> {
        let compared = self.compare.iter().map(|comparison| (comparison.keyspace.as_str(), &comparison.key));
        compared.chain(self.then.iter().chain(&self.otherwise).map(|op| (op.keyspace.as_str(), &op.key)))
    }

    /// Rejects a transaction that a node could not decode. The node checks the other limits.
    pub(crate) fn check(&self) -> Result<(), Rejection> {
        if self.compare.len().max(self.then.len()).max(self.otherwise.len()) > TRANSACTION_OPS_MAX {
            return Err(Rejection::TransactionTooLarge);
        }
        self.keys().find_map(|(keyspace, key)| Rejection::of_key(keyspace, key)).map_or(Ok(()), Err)
    }
}

impl Comparison {
    /// A comparison that applies `test` to a key.
    pub fn new(key: impl AsRef<[u8]>, test: Test) -> Self {
        Self { keyspace: String::new(), key: Key::copy_from_slice(key.as_ref()), test }
    }

    /// The key has a value.
    pub fn exists(key: impl AsRef<[u8]>) -> Self {
        Self::new(key, Test::Exists(true))
    }

    /// The key has no value.
    pub fn absent(key: impl AsRef<[u8]>) -> Self {
        Self::new(key, Test::Exists(false))
    }

    /// See [`Test::Version`].
    pub fn version(key: impl AsRef<[u8]>, relation: Relation, version: u64) -> Self {
        Self::new(key, Test::Version { relation, version })
    }

    /// See [`Test::Value`].
    pub fn value(key: impl AsRef<[u8]>, relation: Relation, value: impl IntoValue) -> Self {
        Self::new(key, Test::Value { relation, value: value.into_value() })
    }

    /// See [`Test::Number`].
    pub fn number(key: impl AsRef<[u8]>, relation: Relation, number: i64) -> Self {
        Self::new(key, Test::Number { relation, number })
    }

    /// Takes the key from another strong keyspace than the call's.
    #[must_use]
    pub fn in_keyspace(self, keyspace: &str) -> Self {
        Self { keyspace: keyspace.to_owned(), ..self }
    }
}

impl Op {
    /// An operation that applies `action` to a key.
    pub fn new(key: impl AsRef<[u8]>, action: Action) -> Self {
        Self { action: Some(action), ..Self::get(key) }
    }

    /// Reads a key.
    pub fn get(key: impl AsRef<[u8]>) -> Self {
        Self { keyspace: String::new(), key: Key::copy_from_slice(key.as_ref()), action: None, ttl_ms: None }
    }

    /// See [`Action::Put`].
    pub fn put(key: impl AsRef<[u8]>, value: impl IntoValue) -> Self {
        Self::new(key, Action::Put(value.into_value()))
    }

    /// See [`Action::Delete`].
    pub fn delete(key: impl AsRef<[u8]>) -> Self {
        Self::new(key, Action::Delete)
    }

    /// See [`Action::Add`].
    pub fn increment(key: impl AsRef<[u8]>, by: i64) -> Self {
        Self::new(key, Action::Add(by))
    }

    /// See [`Action::Append`].
    pub fn append(key: impl AsRef<[u8]>, suffix: impl IntoValue) -> Self {
        Self::new(key, Action::Append(suffix.into_value()))
    }

    /// Takes the key from another strong keyspace than the call's.
    #[must_use]
    pub fn in_keyspace(self, keyspace: &str) -> Self {
        Self { keyspace: keyspace.to_owned(), ..self }
    }

    /// Sets the TTL of the value that the operation creates.
    #[must_use]
    pub fn with_ttl(self, ttl: Duration) -> Self {
        Self { ttl_ms: Some(u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX).max(1)), ..self }
    }

    /// Whether the operation never changes its key.
    pub(crate) fn is_read(&self) -> bool {
        self.action.as_ref().is_none_or(Action::is_read)
    }
}

impl std::str::FromStr for Relation {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "=" => Ok(Self::Equal),
            "!=" => Ok(Self::NotEqual),
            "<" => Ok(Self::Less),
            "<=" => Ok(Self::AtMost),
            ">" => Ok(Self::Greater),
            ">=" => Ok(Self::AtLeast),
            other => Err(format!("a relation is =, !=, <, <=, > or >=, not {other:?}")),
        }
    }
}
