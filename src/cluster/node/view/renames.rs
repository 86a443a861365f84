//! When this node learned that the name of a strong keyspace may have passed to another keyspace.
//!
//! A client addresses keyspaces by name, but its receipts and transaction records are kept under the keyspaces' ids. So
//! a retry whose first attempt is older than such a change may not find them, and must not be applied. Without them its
//! outcome is unknown.

use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use gtstore_protocol::limits::members::FENCE_GRACE_MS;
use gtstore_protocol::ring::Table;
use gtstore_protocol::types::{Instant, KeyspaceId, Stamp, WallMs};
use gtstore_values::limits::STRONG_STAMP_AHEAD_MS;
use std::collections::BTreeMap;

/// When this node's table first showed the recent changes of strong keyspaces.
#[derive(Debug, Default)]
pub struct Renames {
    /// The keyspaces that are new, renamed or being deleted.
    names: BTreeMap<KeyspaceId, Instant>,
    /// Those with another durability, by which a transaction chooses the keyspace of its record.
    durabilities: BTreeMap<KeyspaceId, Instant>,
}

impl Renames {
    /// Follows the change from the table `before` to `table`. `before` is `None` at a start, when the table's age is
    /// unknown. A change of N does not count, because a retry still finds the stored result of its first attempt.
    pub fn follow(&mut self, before: Option<&Table>, table: &Table, now: Instant) {
        // No client repeats a write for longer than this.
        for changes in [&mut self.names, &mut self.durabilities] {
            changes.retain(|_, seen| now < seen.after_ms(REQUEST_TTL_MS_MAX.into()));
        }
        let Some((&first, _)) = table.revisions.range(KeyspaceId::FIRST_STRONG..).next() else { return };
        // `first` is the lowest strong keyspace that was ever changed or deleted. Ids are given out in order, so a
        // keyspace with a lower id is older, and cannot have taken over another's name.
        for (&id, keyspace) in table.keyspaces.range(first..) {
            // Before its restart, this node may have told the manager that a deleted keyspace has no open transactions.
            // So a start begins no new grace period for that keyspace's writes.
            let is_old = before.is_none() && keyspace.is_draining();
            let was = before.and_then(|before| before.keyspaces.get(&id));
            if !is_old && was.is_none_or(|was| was.name != keyspace.name) {
                self.names.insert(id, now);
            }
            // A node that was away may have missed a change and its reversal.
            let has_changed = before.is_some_and(|before| {
                table.is_revised_since(id, before.epoch) && table.resize.epoch > before.epoch
            });
            if has_changed {
                self.durabilities.insert(id, now);
            }
        }
    }

    /// Whether a keyspace has been marked for deletion for longer than the grace that writes in flight are given.
    pub fn is_past_grace(&self, keyspace: KeyspaceId, now: Instant) -> bool {
        self.names.get(&keyspace).is_none_or(|seen| now >= seen.after_ms(FENCE_GRACE_MS))
    }

    /// Whether a write with this stamp may have been first sent before the keyspace got its present name. `time` is the
    /// cluster's time at the instant `now`.
    pub fn is_since(&self, keyspace: KeyspaceId, stamp: Stamp, now: Instant, time: WallMs) -> bool {
        self.names.get(&keyspace).is_some_and(|&seen| may_precede(stamp, seen, now, time))
    }

    /// Whether a write with this stamp may have been first sent before the keyspace's durability was last changed.
    pub fn has_other_durability_since(
        &self,
        keyspace: KeyspaceId,
        stamp: Stamp,
        now: Instant,
        time: WallMs,
    ) -> bool {
        self.durabilities.get(&keyspace).is_some_and(|&seen| may_precede(stamp, seen, now, time))
    }
}

fn may_precede(stamp: Stamp, seen: Instant, now: Instant, time: WallMs) -> bool {
    let age_ms = now.micros_since(seen) / 1000;
    age_ms < REQUEST_TTL_MS_MAX.into() && stamp.wall().0 + age_ms <= time.0 + STRONG_STAMP_AHEAD_MS
}
