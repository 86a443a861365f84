//! The dots of the most recent client writes, so that a retry is recognised and not applied twice.

use crate::limits::{REPLY_TABLE_MAX, REPLY_TABLE_MS};
use crate::pending::RowId;
use gtstore_engine::HashedKey;
use gtstore_engine::lookup::Lookup;
use gtstore_protocol::memory::Budget;
use gtstore_protocol::types::{Dot, Instant, OpId};
use std::hash::{Hash, Hasher};

/// The writes that this node has coordinated or stored in the last [`REPLY_TABLE_MS`], up to [`REPLY_TABLE_MAX`] of
/// them. Below a memory budget of 1 GiB they are fewer, so that they take about a fortieth of it.
#[derive(Debug)]
pub struct RecentWrites {
    writes: Lookup<WriteName, Applied>,
    forget_at: Instant,
}

/// The client's id for a write, with a hash of keyspace and key: a client that uses one id for two keys must not lose
/// the second write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WriteName {
    /// The client's id in two halves, because a `u128` would pad every entry of the table.
    client: [u64; 2],
    seq: u64,
    key_hash: u64,
}

/// A write that was given a dot.
#[derive(Clone, Copy, Debug)]
pub struct Applied {
    pub dot: Dot,
    /// The write's pending row, if this node is the coordinator.
    pub row: Option<RowId>,
}

impl WriteName {
    pub fn new(OpId { client, seq }: OpId, key: HashedKey<'_>) -> Self {
        let key_hash = key.hash ^ u64::from(key.shard.0.0);
        Self { client: [client.0 as u64, (client.0 >> 64) as u64], seq, key_hash }
    }
}

impl Hash for WriteName {
    /// Hashes just one word, because every write is hashed on every owner.
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.key_hash ^ self.seq ^ (self.client[0] ^ self.client[1]).rotate_left(32));
    }
}

impl RecentWrites {
    pub(super) fn new(budget: Budget) -> Self {
        Self { writes: Lookup::new(capacity(budget)), forget_at: Instant(0) }
    }

    pub(super) fn set_budget(&mut self, budget: Budget) {
        self.writes.set_capacity(capacity(budget));
    }

    /// Forgets the writes that no client retries any more. It needs no deadline, because a later call only keeps them
    /// longer.
    pub fn tick(&mut self, now: Instant) {
        if now >= self.forget_at {
            self.forget_at = now.after_ms(REPLY_TABLE_MS);
            self.writes.forget_old();
        }
    }

    /// Remembers a write that this node coordinates.
    pub fn note_own(&mut self, name: WriteName, dot: Dot, row: RowId) {
        self.writes.insert(name, Applied { dot, row: Some(row) });
    }

    /// Remembers a write that a peer coordinates. Returns an attempt at the same write by another coordinator.
    pub(super) fn note_stored(&mut self, name: WriteName, dot: Dot) -> Option<Applied> {
        let new = Applied { dot, row: None };
        let known = self.writes.insert_new(name, new)?;
        if known.dot.actor != dot.actor {
            return Some(*known);
        }
        // The same coordinator sent it again, perhaps with a raised stamp.
        *known = new;
        None
    }

    pub fn find(&self, name: WriteName) -> Option<Applied> {
        self.writes.get(&name).copied()
    }

    /// Prefetches the memory that a group of writes will touch.
    pub fn prefetch(&self, names: impl Iterator<Item = WriteName>) {
        self.writes.prefetch(names);
    }
}

fn capacity(budget: Budget) -> usize {
    budget.scale(4 * REPLY_TABLE_MAX).min(REPLY_TABLE_MAX)
}
