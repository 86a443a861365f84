//! The dots of the most recent client writes, so that a retry is recognised and not applied twice.

use crate::limits::REPLY_TABLE_MAX;
use crate::lookup::Lookup;
use crate::node::pending::RowId;
use crate::types::{Dot, KeyspaceId, OpId};
use twox_hash::XxHash3_64;

/// The last [`REPLY_TABLE_MAX`] writes that this node coordinated or stored.
#[derive(Debug)]
pub struct RecentWrites(Lookup<WriteName, Applied>);

/// The client's id for a write, with a hash of keyspace and key: a client that uses one id for two keys must not lose
/// the second write.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct WriteName {
    pub op: OpId,
    key_hash: u64,
}

/// A write that was given a dot.
#[derive(Clone, Copy, Debug)]
pub struct Applied {
    pub dot: Dot,
    /// Its row, if this node is the coordinator.
    pub row: Option<RowId>,
}

impl WriteName {
    pub fn new(op: OpId, keyspace: KeyspaceId, key: &[u8]) -> Self {
        Self { op, key_hash: XxHash3_64::oneshot_with_seed(u64::from(keyspace.0), key) }
    }
}

impl Default for RecentWrites {
    fn default() -> Self {
        Self(Lookup::new(REPLY_TABLE_MAX))
    }
}

impl RecentWrites {
    /// Remembers a write that this node coordinates.
    pub fn note_own(&mut self, name: WriteName, dot: Dot, row: RowId) {
        self.0.insert(name, Applied { dot, row: Some(row) });
    }

    /// Remembers a write that a peer coordinates. Returns an attempt at the same write by another coordinator.
    pub(super) fn note_stored(&mut self, name: WriteName, dot: Dot) -> Option<Applied> {
        let new = Applied { dot, row: None };
        let known = self.0.insert_new(name, new)?;
        if known.dot.actor != dot.actor {
            return Some(*known);
        }
        // The same coordinator sent it again, perhaps with a raised stamp.
        *known = new;
        None
    }

    pub fn find(&self, name: WriteName) -> Option<Applied> {
        self.0.get(&name).copied()
    }

    /// The table itself, for prefetching.
    pub fn table(&self) -> &Lookup<WriteName, Applied> {
        &self.0
    }
}
