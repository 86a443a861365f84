//! The results of reads and writes, as the blocking client returns them and reports print them.

use crate::version::Context;
use crate::wire::client::{Provenance, Version};
use bytes::Bytes;
use std::time::Duration;

/// The result of a read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Entry {
    /// The key's values; empty if the key does not exist. A `siblings` keyspace can return several concurrent
    /// values, ordered by stamp. Write with the context to replace them all.
    pub values: Vec<Version>,
    /// The causal context: the versions that this read has seen. Pass it to the next write of this key, to replace
    /// them.
    pub context: Context,
    /// The coordinator, and how many replicas replied.
    pub by: Provenance,
}

/// The result of a successful write or delete.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Written {
    /// Whether anything was written: `false` only when deleting a key that did not exist.
    pub written: bool,
    /// The causal context to pass to the next write of this key, so that it replaces this one.
    pub context: Context,
    /// The coordinator, and how many replicas replied.
    pub by: Provenance,
}

/// The remaining TTL of a value in a strong keyspace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lifetime {
    /// The value never expires.
    Unlimited,
    /// The value expires after this time.
    Left(Duration),
}

impl Written {
    /// The key's new version if its keyspace is strong. It is 0 after a delete.
    #[must_use]
    pub fn version(&self) -> Option<u64> {
        self.context.version()
    }
}

impl Entry {
    /// The key's version if its keyspace is strong. It is 0 if the key does not exist.
    #[must_use]
    pub fn version(&self) -> Option<u64> {
        self.context.version()
    }

    /// The value, or `None` if the key does not exist. Among concurrent values, the one with the latest stamp.
    #[must_use]
    pub fn value(&self) -> Option<&Bytes> {
        self.values.last().map(|version| &version.value)
    }
}
