//! Measures for how long the disk has not finished a sync, and for how long reaping has had a backlog.
//!
//! Both are sampled with each report to the manager. They go into the node's report on itself. A stall also undoes
//! the node's join.

use super::Node;
use gtstore_engine::Ticket;
use gtstore_protocol::limits::members::REPORT_MS;
use gtstore_protocol::types::{Instant, Room};

/// A write that is unsynced for this long is a stall, in milliseconds. Even a write that needs no sync gets one within
/// a second.
const DISK_STALL_MS: u64 = 5000;
/// Most time that one sample adds, in milliseconds. A longer gap means that the process was paused.
const STEP_MS_MAX: u64 = 2 * REPORT_MS;

#[derive(Debug, Default)]
pub(super) struct Lasting {
    sampled_at: Instant,
    /// The oldest disk request that is not synced. `unsynced_ms` is how long it has been the oldest.
    unsynced: Option<Ticket>,
    unsynced_ms: u64,
    pub(super) backlog_ms: u64,
}

impl Lasting {
    /// For how many milliseconds the disk has been stalled; 0 if it is not.
    pub(super) fn disk_stall_ms(&self) -> u64 {
        if self.unsynced_ms >= DISK_STALL_MS { self.unsynced_ms } else { 0 }
    }

    fn sample(&mut self, now: Instant, unsynced: Option<Ticket>, has_backlog: bool) {
        let step_ms =
            (now.micros_since(std::mem::replace(&mut self.sampled_at, now)) / 1000).min(STEP_MS_MAX);
        let stalled_ms = self.disk_stall_ms();
        let is_same = std::mem::replace(&mut self.unsynced, unsynced) == unsynced && unsynced.is_some();
        self.unsynced_ms = if is_same { self.unsynced_ms + step_ms } else { 0 };
        self.backlog_ms = if has_backlog { self.backlog_ms + step_ms } else { 0 };
        match (stalled_ms, self.disk_stall_ms()) {
            (0, ms @ 1..) => log::error!(
                "the disk is stalled: no sync has finished for {} s, so this node acknowledges no durable write; \
                 check the disk",
                ms / 1000
            ),
            (ms @ 1.., 0) => log::warn!("the disk is no longer stalled, after {} s", ms / 1000),
            _ => {}
        }
    }
}

impl Node {
    pub(super) fn sample_lasting(&mut self) {
        // A full disk holds writes up, too, and is reported as full.
        let unsynced = self.engine().oldest_unsynced().filter(|_| self.env.replica.room() != Room::Full);
        let has_backlog = self.backlog().waiting > 0;
        self.lasting.sample(self.env.now(), unsynced, has_backlog);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The stall after samples at these times, in milliseconds, each with the oldest unsynced ticket.
    fn stall_ms(samples: impl IntoIterator<Item = (u64, u64)>) -> u64 {
        let mut lasting = Lasting::default();
        for (at_ms, ticket) in samples {
            lasting.sample(Instant(0).after_ms(at_ms), Some(Ticket(ticket)), false);
        }
        lasting.disk_stall_ms()
    }

    #[test]
    fn neither_a_slow_disk_nor_a_paused_process_is_a_stall() {
        let times = || (0..=60_000).step_by(500);
        assert_eq!(stall_ms(times().map(|at_ms| (at_ms, 7))), 60_000);
        assert_eq!(stall_ms(times().map(|at_ms| (at_ms, at_ms / 3100))), 0);
        assert_eq!(stall_ms([(0, 7), (60_000, 7)]), 0);
    }
}
