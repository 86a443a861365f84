//! Sizes the batches (rounds) of calls that a mirror sends together, and their timeouts, by the measured speed of the
//! link.
//!
//! All calls of a round leave at once and share a timeout. So a round must cross the link well within that, or a narrow
//! link would carry nothing but calls that time out.

use crate::limits::{ROUND_BYTES_FIRST, ROUND_BYTES_MAX, ROUND_BYTES_MIN, ROUND_CALLS_MAX, ROUND_MS};
use gtstore_protocol::limits::REQUEST_TTL_MS_MAX;
use std::collections::VecDeque;

/// What is known of the speed of a link. A restore paces its writes by it too.
#[derive(Debug)]
pub struct Link {
    /// The number of bytes that cross the link in about [`ROUND_MS`].
    round_bytes: usize,
    /// The timeout, in milliseconds, of a batch of calls that moves at most `round_bytes`.
    timeout_ms: u32,
    /// A factor on timeouts. It doubles when a round of a single call times out, since that call's reply may be far
    /// larger than expected.
    stretch: u32,
    /// The shortest time that a round has taken.
    round_trip_ms: u64,
}

/// The items that are sent together in one round, and their estimated size.
pub(crate) struct Round<T> {
    pub(crate) items: Vec<T>,
    pub(crate) bytes: usize,
}

/// The measurements of one finished round.
#[derive(Clone, Copy, Debug)]
pub struct Trip {
    pub calls: usize,
    pub bytes: usize,
    pub took_ms: u64,
    /// A call has timed out, or was refused for overload.
    pub is_congested: bool,
}

impl Link {
    /// A link of unknown speed. `timeout_ms` is for a batch of calls that suits it.
    #[must_use]
    pub fn new(timeout_ms: u32) -> Self {
        Self { round_bytes: ROUND_BYTES_FIRST, timeout_ms, stretch: 1, round_trip_ms: u64::MAX }
    }

    /// The bytes that should be in flight at once.
    #[must_use]
    pub fn round_bytes(&self) -> usize {
        self.round_bytes
    }

    /// Takes off a queue as many items as should be sent together, given the link's speed.
    pub(crate) fn take<T>(&self, queue: &mut VecDeque<T>, weigh: impl Fn(&T) -> usize) -> Round<T> {
        Round::take(queue, ROUND_CALLS_MAX, self.round_bytes, weigh)
    }

    /// The timeout, in milliseconds, of a batch of calls that moves `bytes`.
    #[must_use]
    pub fn timeout_ms(&self, bytes: usize) -> u32 {
        let rounds = u32::try_from(bytes.div_ceil(self.round_bytes)).unwrap_or(u32::MAX);
        self.timeout_ms.saturating_mul(rounds.max(self.stretch)).min(REQUEST_TTL_MS_MAX)
    }

    /// Takes the measurements of a finished round.
    pub fn learn(&mut self, Trip { calls, bytes, took_ms, is_congested }: Trip) {
        if is_congested {
            if calls == 1 && took_ms >= u64::from(self.timeout_ms(bytes)) / 2 {
                self.stretch = (2 * self.stretch).min(REQUEST_TTL_MS_MAX / self.timeout_ms.max(1)).max(1);
            }
            self.round_bytes = (self.round_bytes / 2).max(ROUND_BYTES_MIN);
            return;
        }
        self.round_trip_ms = self.round_trip_ms.min(took_ms);
        self.stretch =
            if took_ms <= u64::from(self.timeout_ms) { self.stretch.div_ceil(2) } else { self.stretch };
        // All rounds so far may have been large, which would overstate the round-trip time. So at most `ROUND_MS` is
        // subtracted for it.
        let busy_ms = (took_ms - self.round_trip_ms.min(ROUND_MS)).max(1);
        let carried = (bytes as u64 * ROUND_MS / busy_ms) as usize;
        let round_bytes = match busy_ms <= ROUND_MS {
            true => self.round_bytes.max(carried.min(2 * bytes)),
            false => carried.max(self.round_bytes / 2).min(self.round_bytes),
        };
        self.round_bytes = round_bytes.clamp(ROUND_BYTES_MIN, ROUND_BYTES_MAX);
    }
}

impl<T> Round<T> {
    /// Takes items off a queue up to a limit on their number and their bytes, but at least one if it has any.
    pub(crate) fn take(
        queue: &mut VecDeque<T>,
        count_max: usize,
        bytes_max: usize,
        weigh: impl Fn(&T) -> usize,
    ) -> Self {
        let mut round = Self { items: Vec::new(), bytes: 0 };
        while let Some(bytes) = queue.front().map(&weigh)
            && (round.items.is_empty() || (round.items.len() < count_max && round.bytes + bytes <= bytes_max))
        {
            round.items.extend(queue.pop_front());
            round.bytes += bytes;
        }
        round
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the milliseconds that `count` values of this size take to cross a link, including retries.
    fn time_to_send(count: usize, value_bytes: usize, bytes_a_second: u64, round_trip_ms: u64) -> u64 {
        let (mut link, mut queue, mut total_ms) =
            (Link::new(2000), VecDeque::from(vec![value_bytes; count]), 0);
        while !queue.is_empty() {
            let Round { items, bytes } = link.take(&mut queue, |&bytes| bytes);
            let needed_ms = round_trip_ms + bytes as u64 * 1000 / bytes_a_second;
            let took_ms = needed_ms.min(link.timeout_ms(bytes).into());
            link.learn(Trip { calls: items.len(), bytes, took_ms, is_congested: took_ms < needed_ms });
            queue.extend(items.into_iter().filter(|_| took_ms < needed_ms));
            total_ms += took_ms;
            assert!(total_ms < 3_600_000, "it does not end");
        }
        total_ms
    }

    #[test]
    fn most_of_any_link_is_used() {
        for (count, value_bytes, bytes_a_second, round_trip_ms) in [
            (1500, 1000, 125_000, 1),
            (1500, 1000, 8000, 100),
            (4, 1 << 20, 32_000, 100),
            (100_000, 10_000, 12_000_000, 100),
        ] {
            let least_ms = (count * value_bytes) as u64 * 1000 / bytes_a_second;
            let took_ms = time_to_send(count, value_bytes, bytes_a_second, round_trip_ms);
            assert!(took_ms < least_ms * 3 / 2, "{took_ms} ms at {bytes_a_second} B/s, not {least_ms}");
        }
    }

    #[test]
    fn a_call_that_times_out_alone_gets_more_time_until_replies_are_prompt_again() {
        let mut link = Link::new(2000);
        for timeout_ms in [2000, 4000, 8000] {
            assert_eq!(link.timeout_ms(100), timeout_ms);
            link.learn(Trip { calls: 1, bytes: 100, took_ms: timeout_ms.into(), is_congested: true });
        }
        (0..3).for_each(|_| link.learn(Trip { calls: 1, bytes: 100, took_ms: 1, is_congested: false }));
        assert_eq!(link.timeout_ms(100), 2000);
    }
}
