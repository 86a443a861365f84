//! How long this node's work has lately taken. Timeouts follow it, so that a slow disk or a far peer is not taken for a
//! failure, and is given no work twice.

use crate::limits::{
    BULK_TIMED_MAX, BULK_WAIT_MS_MAX, BULK_WAIT_MS_MIN, LATENCY_KEPT_MS, LATENCY_WINDOW_MS,
    RESERVE_MARGIN_MS_MAX,
};
use gtstore_protocol::types::{Instant, RequestId};

/// The kinds of work that are timed.
#[derive(Debug, Default)]
pub struct Latencies {
    /// The latency of a proposal for a strong shard, until a majority has it on disk.
    pub rounds: Longest,
    /// The latency of a transaction's phase that waits for no lock.
    pub phases: Longest,
    /// The latency of a transaction's verdict, which waits for no other request.
    pub verdicts: Longest,
    /// The latency of a forwarded request to an eventual keyspace.
    pub forwards: Longest,
    /// The latency of a message of a move, a hint delivery or a repair.
    bulk: Longest,
    /// Bulk messages that await a reply. They stay after their timeout, because a late reply shows that the timeout is
    /// too short.
    bulk_sent: Vec<(RequestId, Instant)>,
}

/// The longest latency in the last two windows that had any. A stall is thus forgotten soon after it has ended.
#[derive(Clone, Copy, Debug, Default)]
pub struct Longest {
    window_began: Instant,
    current_ms: u64,
    previous_ms: u64,
    /// A moving average, in microseconds.
    usual_us: u64,
}

impl Latencies {
    /// Notes that a bulk message is sent. Returns how long to wait for its reply, in milliseconds.
    pub fn bulk_sent(&mut self, request: RequestId, now: Instant) -> u64 {
        self.bulk_sent.retain(|&(_, sent)| now < sent.after_ms(BULK_WAIT_MS_MAX));
        self.bulk_sent.extend((self.bulk_sent.len() < BULK_TIMED_MAX).then_some((request, now)));
        (2 * self.bulk.ms(now)).clamp(BULK_WAIT_MS_MIN, BULK_WAIT_MS_MAX)
    }

    /// Notes a peer's reply to a request of any kind, and records its latency if the request was a timed bulk message.
    pub fn replied(&mut self, request: RequestId, now: Instant) {
        if let Some(at) = self.bulk_sent.iter().position(|sent| sent.0 == request) {
            self.bulk.note(self.bulk_sent.swap_remove(at).1, now);
        }
    }
}

impl Longest {
    /// Records work that began at `began` and ends now.
    pub fn note(&mut self, began: Instant, now: Instant) {
        if now >= self.window_began.after_ms(LATENCY_WINDOW_MS) {
            let (previous_ms, usual_us) =
                if self.is_stale(now) { (0, 0) } else { (self.current_ms, self.usual_us) };
            *self = Self { window_began: now, current_ms: 0, previous_ms, usual_us };
        }
        let took_us = now.micros_since(began);
        self.current_ms = self.current_ms.max(took_us / 1000);
        self.usual_us = if self.usual_us == 0 { took_us } else { (3 * self.usual_us + took_us) / 4 };
    }

    /// The longest recent latency in milliseconds; 0 if there was no such work lately.
    pub fn ms(&self, now: Instant) -> u64 {
        if self.is_stale(now) { 0 } else { self.current_ms.max(self.previous_ms) }
    }

    /// The usual latency in milliseconds, for guesses that cost little if they are wrong.
    pub fn usual_ms(&self, now: Instant) -> u64 {
        (self.usual_us / 1000).min(self.ms(now))
    }

    /// The last part of a request's timeout, in milliseconds, in which such work is no longer begun because its outcome
    /// would be unknown at the deadline. It exceeds the latest latency, since a sync may wait for the one before it. It
    /// is at most half of the timeout, so that new requests are always tried, and are measured.
    pub fn reserve_ms(&self, timeout_ms: u64, now: Instant) -> u64 {
        (self.ms(now) * 3 / 2 + (timeout_ms / 10).min(RESERVE_MARGIN_MS_MAX)).min(timeout_ms / 2)
    }

    fn is_stale(&self, now: Instant) -> bool {
        now >= self.window_began.after_ms(LATENCY_KEPT_MS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Instant {
        Instant(0).after_ms(ms)
    }

    #[test]
    fn a_stall_is_forgotten_within_two_windows_of_quick_work() {
        let mut longest = Longest::default();
        longest.note(at(0), at(5000));
        assert_eq!(longest.reserve_ms(2000, at(5000)), 1000);
        (5000..=5000 + 2 * LATENCY_WINDOW_MS).for_each(|ms| longest.note(at(ms - 8), at(ms)));
        assert_eq!(longest.ms(at(7000)), 8);
        assert_eq!(longest.ms(at(7000 + LATENCY_KEPT_MS)), 0);
    }

    #[test]
    fn a_reply_after_the_timeout_lengthens_the_next_wait() {
        let mut latencies = Latencies::default();
        assert_eq!(latencies.bulk_sent(RequestId(1), at(0)), 1000);
        assert_eq!(latencies.bulk_sent(RequestId(2), at(1000)), 1000);
        latencies.replied(RequestId(1), at(1500));
        assert_eq!(latencies.bulk_sent(RequestId(3), at(2000)), 3000);
    }
}
