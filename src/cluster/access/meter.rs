//! A user's requests and bytes at one server, measured against its limits.
//!
//! Each limit is a clock that runs ahead by what the user has spent (the generic cell rate algorithm). A request is
//! admitted while both clocks are less than a second ahead. It is charged afterwards, so a request larger than a
//! second's allowance still passes, and delays the next ones.

use super::rights::Limits;
use crate::limits::LIMIT_BURST_MS;
use gtstore_protocol::types::Instant;

const NS_PER_US: u64 = 1000;
const NS_PER_S: u64 = 1_000_000_000;

#[derive(Debug, Default)]
pub(super) struct Meter {
    /// One virtual clock for requests and one for bytes, in nanoseconds. Each is the time at which the user's usage so
    /// far will be paid off at the permitted rate.
    paid_until_ns: [u64; 2],
}

impl Meter {
    /// Charges `requests` and `bytes` to the user: each clock advances by the time that this amount takes at its rate
    /// limit.
    pub(super) fn charge(&mut self, now: Instant, limits: Limits, requests: usize, bytes: usize) {
        let spent = [(requests, limits.requests_per_s.map(u64::from)), (bytes, limits.bytes_per_s)];
        for (until_ns, (count, per_s)) in self.paid_until_ns.iter_mut().zip(spent) {
            let cost_ns =
                (count as u64).saturating_mul(NS_PER_S).checked_div(per_s.unwrap_or(0)).unwrap_or(0);
            *until_ns = (*until_ns).max(now.0.saturating_mul(NS_PER_US)).saturating_add(cost_ns);
        }
    }

    /// When the user may ask again, if not now.
    pub(super) fn wait(&self, now: Instant) -> Option<Instant> {
        let until_us = self.paid_until_ns[0].max(self.paid_until_ns[1]) / NS_PER_US;
        Some(Instant((until_us + 1).saturating_sub(LIMIT_BURST_MS * 1000))).filter(|&at| at > now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The requests that pass in ten seconds, if one is tried every 100 µs.
    fn passed(limits: Limits, bytes: usize) -> usize {
        let mut meter = Meter::default();
        let times = (0..100_000).map(|step| Instant(5_000_000 + step * 100));
        times
            .filter(|&now| meter.wait(now).is_none() && (meter.charge(now, limits, 1, bytes), true).1)
            .count()
    }

    #[test]
    fn a_user_gets_its_rate_and_one_second_ahead() {
        let limits = |requests_per_s, bytes_per_s| Limits { requests_per_s, bytes_per_s };
        assert_eq!(passed(limits(Some(100), None), 1000), 1100);
        assert_eq!(passed(limits(Some(100), Some(10_000)), 1000), 110);
        assert_eq!(passed(limits(None, Some(1000)), 5000), 3, "a request over a second's bytes is paid off");
        assert_eq!(passed(limits(None, None), 1000), 100_000);
    }
}
