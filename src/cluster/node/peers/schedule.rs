//! When a node next checks on its peers, and when it next gossips.

use crate::limits::{GOSSIP_MS, WATCH_MS};
use gtstore_protocol::types::Instant;

#[derive(Debug, Default)]
pub struct Schedule {
    /// When the peers' failure detectors are next checked; `None` before the first check.
    check_at: Option<Instant>,
    gossip_at: Instant,
}

impl Schedule {
    /// Brings the next check forward.
    pub fn check_soon(&mut self, now: Instant) {
        self.check_at = self.check_at.map(|planned| planned.min(now.after_ms(WATCH_MS)));
    }

    /// Plans the next check for the earliest time that is wanted, but at least [`WATCH_MS`] from now.
    pub fn plan(&mut self, now: Instant, wanted: impl Iterator<Item = Instant>) {
        self.check_at = Some(wanted.fold(self.gossip_at, Instant::min).max(now.after_ms(WATCH_MS)));
    }

    /// Returns true once every [`GOSSIP_MS`].
    pub fn take_gossip_turn(&mut self, now: Instant) -> bool {
        let is_due = now >= self.gossip_at;
        if is_due {
            self.gossip_at = now.after_ms(GOSSIP_MS);
        }
        is_due
    }

    /// How late the check is; none if it is not due.
    pub fn overdue_us(&self, now: Instant) -> Option<u64> {
        now.0.checked_sub(self.check_at.unwrap_or(now).0)
    }

    pub fn wake(&self) -> Instant {
        self.check_at.unwrap_or_default()
    }
}
