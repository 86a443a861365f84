//! The names of the loans in the index (`docs/design/loans.md`), so that they are found without a walk of all keys.

use gtstore_protocol::types::KeyspaceId;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

/// A loan's keyspace and key.
pub type LoanName = (KeyspaceId, Box<[u8]>);

#[derive(Debug, Default)]
pub(super) struct Loans {
    /// How many entries with a value have each name. A dropped shard is cleared in steps, so its entry may still be
    /// counted when the name is stored anew.
    counts: BTreeMap<LoanName, u32>,
    bytes: usize,
}

impl Loans {
    /// Notes that a loan has got its value, or has lost it.
    pub(super) fn note(&mut self, (keyspace, key): (KeyspaceId, &[u8]), has_value: bool) {
        let (name, bytes) = ((keyspace, Box::from(key)), 2 * size_of::<(LoanName, u32)>() + key.len());
        if has_value {
            *self.counts.entry(name).or_default() += 1;
            self.bytes += bytes;
        } else if let Some(count) = self.counts.remove(&name) {
            self.counts.extend((count > 1).then_some((name, count - 1)));
            self.bytes -= bytes;
        }
    }

    pub(super) fn after(&self, name: Option<&LoanName>) -> impl Iterator<Item = &LoanName> + use<'_> {
        self.counts.range::<LoanName, _>((name.map_or(Unbounded, Excluded), Unbounded)).map(|(name, _)| name)
    }

    /// An estimate of the memory used, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}
