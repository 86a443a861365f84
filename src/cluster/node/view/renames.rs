//! When this node learned that a name of a strong keyspace may have passed on.
//!
//! A client names keyspaces, and its receipts and records are kept under their ids. So a retry whose first attempt is
//! older than such a change may not find them, and must not be applied. Without them its outcome is unknown.

use crate::limits::{FLUSH_GRACE_MS, STRONG_STAMP_AHEAD_MS};
use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Instant, KeyspaceId, Stamp, WallMs};
use std::collections::BTreeMap;

/// By strong keyspace: when it was new or changed in this node's table, or began to drain there.
#[derive(Debug, Default)]
pub struct Renames(BTreeMap<KeyspaceId, Instant>);

impl Renames {
    /// The node goes from one table to the next, or starts with a table whose age it does not know. A change of
    /// durability counts too, because it can move a transaction's record. One of N does not.
    pub fn follow(&mut self, before: Option<&Table>, table: &Table, now: Instant) {
        // No client repeats a write for longer.
        self.0.retain(|_, seen| now < seen.after_ms(REQUEST_TTL_MS_MAX.into()));
        let Some((&first, _)) = table.revisions.range(KeyspaceId::FIRST_STRONG..).next() else { return };
        // Ids rise, so a lower one has had its name since before any was given up.
        for (&id, keyspace) in table.keyspaces.range(first..) {
            // A node that starts may have reported a deletion before, so it gives no new grace.
            let is_old = before.is_none() && keyspace.is_draining();
            let is_same = before.and_then(|before| before.keyspaces.get(&id)).is_some_and(|was| {
                was.name == keyspace.name && was.settings.durability == keyspace.settings.durability
            });
            if !is_same && !is_old {
                self.0.insert(id, now);
            }
        }
    }

    /// Whether a keyspace that drains has done so for longer than the writes in flight are given.
    pub fn is_past_grace(&self, keyspace: KeyspaceId, now: Instant) -> bool {
        self.0.get(&keyspace).is_none_or(|seen| now >= seen.after_ms(FLUSH_GRACE_MS))
    }

    /// Whether a write with this stamp may be older than the keyspace's name. `time` is the cluster's at `now`.
    pub fn is_since(&self, keyspace: KeyspaceId, stamp: Stamp, now: Instant, time: WallMs) -> bool {
        let age_ms = self.0.get(&keyspace).map(|&seen| now.micros_since(seen) / 1000);
        age_ms.is_some_and(|age_ms| {
            age_ms < REQUEST_TTL_MS_MAX.into() && stamp.wall().0 + age_ms <= time.0 + STRONG_STAMP_AHEAD_MS
        })
    }
}
