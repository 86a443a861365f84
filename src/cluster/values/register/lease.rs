//! The lease of a key that clients use as a distributed lock. It is a length of time, counted by the monotonic clock of
//! the key's leader, so that no wall clock can end or prolong it.
//!
//! The register stores the remaining time, and which leader's clock has measured it. A new leader cannot know how much
//! time has passed since then, so it counts down from the stored remainder. So a lease never ends early, and a change
//! of leader prolongs it by the time since it was last written. The key's expiry only shows the lease to readers.

use super::{Register, Rules};
use crate::limits::LEASE_COUNTED_MS;
use gtstore_protocol::mutant::Mutant;
use gtstore_protocol::types::{Actor, Instant, WallMs};
use gtstore_protocol::wire::layout::structs;

/// A reading of one process's monotonic clock.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LeaderClock {
    /// The incarnation of the node whose clock was read.
    pub id: Actor,
    pub now: Instant,
}

/// The time that remained of a lease when a leader last updated it, and that leader's clock reading at that moment.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Lease {
    counted: LeaderClock,
    left_ms: u32,
}

impl Register {
    /// Counts the lease down, and deletes the value when the lease is over. Returns whether the register has changed.
    pub fn count_lease(&mut self, rules: &Rules) -> bool {
        let Some(Lease { counted, left_ms }) = self.lease.filter(|_| self.lock().is_none()) else {
            return false;
        };
        let is_own = counted.id == rules.clock.id;
        let passed_ms = if is_own { rules.clock.now.micros_since(counted.now) / 1000 } else { 0 };
        let Some(left_ms @ 1..) = u64::from(left_ms).checked_sub(passed_ms) else {
            self.delete();
            return true;
        };
        let is_shown = |expiry: WallMs| expiry.0.abs_diff(rules.time.latest.0 + left_ms) < LEASE_COUNTED_MS;
        let shown = self.expiry.filter(|&expiry| is_shown(expiry));
        if is_own && passed_ms < LEASE_COUNTED_MS && shown.is_some() {
            return false;
        }
        self.start_lease(left_ms as u32, rules);
        self.expiry = shown.or(self.expiry);
        true
    }

    /// Gives the value a lease of this many milliseconds from now.
    pub(super) fn start_lease(&mut self, left_ms: u32, rules: &Rules) {
        self.lease =
            (!rules.planted.is(Mutant::LeaseByWallClock)).then_some(Lease { counted: rules.clock, left_ms });
        self.expiry = Some(WallMs(rules.time.latest.0.saturating_add(left_ms.into())));
    }
}

structs! {
    LeaderClock { id, now }
    Lease { counted, left_ms }
}
